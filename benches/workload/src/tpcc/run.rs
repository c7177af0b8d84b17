//! A measured run.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Result, ensure};

use super::audit::Input;
use super::deferred::workers;
use super::deliveries::{Mode, Results};
use super::figures::{Counted, Setup};
use super::pace::Mix;
use super::places::Places;
use super::procedures::{self, Style};
use super::terminal::{Deliveries, Homes, Terminal};
use super::{DEFERRED, DISTRICTS, KINDS, schema};
use crate::frame::client::{Client, seed_of};
use crate::frame::connect::Session;
use crate::frame::gateway::Gateway;
use crate::frame::outcome::{Outcome, server_name};
use crate::frame::pool::Pool;
use crate::frame::run::{Course, Task, run};
use crate::frame::stats::Stats;

/// Terminals of a warehouse whose users type and think (4.2.2).
pub(crate) const TERMINALS: i32 = 10;

/// How to run.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    /// Gateways; warehouses are dealt to them in turn.
    pub urls: Vec<Gateway>,
    /// Warehouses of the data set.
    pub warehouses: i32,
    /// Those with terminals: the first, and how many.
    pub active: (i32, i32),
    /// Terminals, dealt to warehouses in turn.
    pub terminals: usize,
    /// Connections, which terminals and queued deliveries share.
    pub connections: usize,
    /// Ramp and measurement.
    pub course: Course,
    /// Of the specification's keying and think times; 0 is without waiting.
    pub wait: f64,
    /// Transactions by kind.
    pub mix: Mix,
    /// Who runs deliveries.
    pub deliveries: Mode,
    /// Randomness.
    pub seed: u64,
    /// Where the results of deliveries go.
    pub delivery_log: Option<PathBuf>,
    /// Whether New-Orders are told apart by gateway and region.
    pub by_region: bool,
}

impl Options {
    /// Refuses what would give a figure that means nothing.
    pub fn check(&self) -> Result<()> {
        let (first, active) = self.active;
        let (warehouses, terminals) = (self.warehouses, self.terminals);
        ensure!(warehouses >= 1 && first >= 1 && active >= 1 && self.connections >= 1 && terminals >= 1, "there is nothing to run");
        ensure!(
            first.checked_add(active - 1).is_some_and(|last| last <= warehouses),
            "terminals at {active} warehouses from {first} on, but there are {warehouses}"
        );
        let most = (active as usize).saturating_mul(TERMINALS as usize);
        if self.wait > 0.0 {
            ensure!(
                self.connections <= most,
                "{active} warehouses have {most} terminals whose users type and think (4.2.2), so {} connections would not all be used, and more \
                 terminals would report more than is possible: use more warehouses, or --no-wait",
                self.connections
            );
            ensure!(terminals == most, "{active} warehouses have {most} terminals whose users type and think (4.2.2), not {terminals}");
        }
        Ok(())
    }

    /// The gateway of a warehouse, which is the `n`th with terminals.
    fn gateway(&self, n: usize) -> usize {
        n % self.urls.len().min(self.connections)
    }

    /// Connections to each gateway, as many as its share of the terminals.
    async fn connect(&self, style: Style) -> Result<Vec<Pool>> {
        let mut at = vec![0; self.urls.len()];
        (0..self.connections).for_each(|n| at[self.gateway(n % self.terminals % self.active.1 as usize)] += 1);
        let mut pools = Vec::new();
        for (gateway, count) in at.into_iter().enumerate() {
            pools.push(Pool::open(&self.urls, std::iter::repeat_n(gateway, count), &style.statements()).await?);
        }
        Ok(pools)
    }
}

/// Runs the mix.
#[cfg(test)]
pub(crate) async fn measure(options: &Options) -> Result<Outcome> {
    measure_in_style(options, Style::Statements).await
}

/// Runs the mix as statements or as procedures.
pub(crate) async fn measure_in_style(options: &Options, style: Style) -> Result<Outcome> {
    options.check()?;
    let session = Session::connect(&options.urls[0]).await?;
    let loaded: i64 = session.client.query_one("select count(*) from warehouse", &[]).await?.get(0);
    ensure!(loaded >= i64::from(options.warehouses), "{loaded} warehouses are loaded, {} were asked for", options.warehouses);
    let (server, setup) = (server_name(&session).await?, setup(options, &session).await?);
    let names = if options.deliveries == Mode::Deferred { &KINDS[..] } else { &KINDS[..DEFERRED] };
    let stats = Stats::new(names);
    let input = Arc::new(Mutex::new(Input::default()));
    if style == Style::Procedures {
        procedures::create(&session).await?;
    }
    let pools = options.connect(style).await?;
    let results = Results::new(options.delivery_log.as_deref(), &stats)?.with_style(style);
    let places = if options.by_region { Some(Places::of(&options.urls).await?) } else { None };
    let counters = Counters { stats: stats.clone(), results: results.clone(), input: input.clone(), places: places.clone() };
    let tasks = tasks(options, style, &pools, &counters);
    let course = Course { grace: setup.grace(), ..options.course };
    let summary = run(&stats, course, names, tasks).await?;
    let input = *input.lock().unwrap_or_else(PoisonError::into_inner);
    let (connections, gateways) = (options.connections, options.urls.len());
    let mut outcome = Counted { server, connections, gateways, setup, input, skipped: results.finish()?, summary }.judged();
    if let (Some(figures), Some(places)) = (&mut outcome.tpcc, places) {
        figures.places = places.figures();
    }
    if style == Style::Procedures {
        outcome.settings += procedures::SETTINGS_SUFFIX;
    }
    Ok(outcome)
}

async fn setup(options: &Options, session: &Session) -> Result<Setup> {
    Ok(Setup {
        warehouses: options.warehouses,
        first_warehouse: options.active.0,
        active_warehouses: options.active.1,
        terminals: options.terminals,
        wait: options.wait,
        mix: options.mix,
        deliveries: options.deliveries,
        foreign_keys: schema::foreign_keys(session).await?.len() as i64,
        isolation: session.client.query_one("show transaction_isolation", &[]).await?.get(0),
        ramp_seconds: options.course.ramp.as_secs_f64(),
    })
}

/// What all terminals count in.
struct Counters {
    stats: Stats,
    results: Results,
    input: Arc<Mutex<Input>>,
    places: Option<Places>,
}

/// All terminals, and who runs what they queue.
fn tasks(options: &Options, style: Style, pools: &[Pool], counters: &Counters) -> Vec<Task> {
    let Counters { stats, results, input, places } = counters;
    let (first, active) = options.active;
    let (deliveries, mut tasks) = match options.deliveries {
        Mode::Synchronous => (Deliveries::Here(results.clone()), Vec::new()),
        Mode::Deferred => {
            let (queues, tasks) = workers(options.active, |n| pools[options.gateway(n)].clone(), stats, results);
            (Deliveries::Queued(queues), tasks)
        }
    };
    for n in 0..options.terminals {
        let user = Terminal {
            homes: Homes::of(n, options.terminals, first, active),
            district: (n / active as usize) as i32 % DISTRICTS + 1,
            warehouses: options.warehouses,
            mix: options.mix,
            wait: options.wait,
            pace: None,
            deliveries: deliveries.clone(),
            input: input.clone(),
            places: places.clone(),
            style,
            stats: stats.clone(),
        };
        let connections = pools[options.gateway(n % active as usize)].clone();
        // Load generators with terminals at other warehouses send something else.
        let seed = seed_of(options.seed, (first - 1) as usize * TERMINALS as usize + n);
        tasks.push(Client { connections, user, seed }.task(stats.clone()));
    }
    tasks
}
