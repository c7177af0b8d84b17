//! What a run came to; panics and virtual time, for whoever reads along.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::sync::Once;
use std::time::Duration;

use tokio::time::Instant;

use super::cluster::Cluster;
use super::plan::{Fault, Plan};
use super::{Scenario, checker, tally};

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    static START: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Notes panics of tasks, which the runtime would swallow, for the run on this thread.
pub fn watch_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            PANICS.with_borrow_mut(|panics| panics.push(info.to_string()));
            before(info);
        }));
    });
}

/// The panics on this thread since the last call.
pub fn panics() -> Vec<String> {
    PANICS.take()
}

/// Whether there are any.
pub(super) fn has_panicked() -> bool {
    PANICS.with_borrow(|panics| !panics.is_empty())
}

pub(super) fn start_of_time() {
    START.set(Some(Instant::now()));
}

/// Virtual time since the start of the run on this thread, for log lines.
pub fn simulated_millis() -> u128 {
    let now = tokio::runtime::Handle::try_current().is_ok().then(Instant::now);
    now.zip(START.get()).map_or(0, |(now, start)| now.duration_since(start).as_millis())
}

/// What a run came to.
#[derive(Clone, Debug)]
pub struct Report {
    /// What was run.
    pub plan: Plan,
    /// Everything that was wrong; empty is good.
    pub wrong: Vec<String>,
    /// Simulated time.
    pub simulated: Duration,
    /// Attempts that were acknowledged, whose outcome stayed unknown, and that did not commit.
    pub attempts: (usize, usize, usize),
    /// What the nemesis did, by number.
    pub strikes: Vec<(u64, Fault)>,
    /// Reads in the past.
    pub pasts: usize,
    /// Versions that were collected, and transactions that were open for longer than the TTL and committed.
    pub collected: (usize, usize),
    /// Leases seen.
    pub leases: u64,
    /// Ranges that became part of their neighbours.
    pub merges: usize,
    /// What a run about scale has measured.
    #[cfg(feature = "sql")]
    pub costs: Option<super::sql::scale::Costs>,
    /// Of everything that the network did and every client saw.
    pub trace_hash: u64,
    /// Each packet, if asked for.
    pub trace: Vec<String>,
}

impl Report {
    pub(super) fn failed(plan: Plan, what: String) -> Self {
        Report {
            plan,
            wrong: vec![what],
            simulated: Duration::ZERO,
            attempts: (0, 0, 0),
            strikes: Vec::new(),
            pasts: 0,
            collected: (0, 0),
            leases: 0,
            merges: 0,
            #[cfg(feature = "sql")]
            costs: None,
            trace_hash: 0,
            trace: Vec::new(),
        }
    }

    pub(super) fn of(cluster: &Cluster) -> Self {
        let mut trace_hash = cluster.network.trace_hash();
        for record in cluster.history.records() {
            let line = format!("{} {:?}", checker::story(&record), record.ops);
            trace_hash = hashed(trace_hash, &line);
        }
        #[cfg(feature = "sql")]
        let statements = cluster.sql.lines();
        #[cfg(not(feature = "sql"))]
        let statements: Vec<String> = Vec::new();
        let trace_hash = statements.iter().fold(trace_hash, |hash, line| hashed(hash, line));
        let mut trace = cluster.network.trace();
        if !trace.is_empty() {
            trace.extend(statements);
        }
        let (leases, merges) = {
            let observer = cluster.observer.lock();
            (observer.leases_seen, observer.merges())
        };
        Report {
            plan: cluster.plan.clone(),
            wrong: cluster.wrong.lock().clone(),
            simulated: cluster.origin.elapsed(),
            attempts: tally(cluster),
            strikes: cluster.strikes.lock().clone(),
            pasts: cluster.notes.pasts(),
            collected: (cluster.collected(), cluster.plan.ttl.map_or(0, |ttl| cluster.history.longer_than(ttl))),
            leases,
            merges,
            #[cfg(feature = "sql")]
            costs: *cluster.costs.lock(),
            trace_hash,
            trace,
        }
    }

    /// The kinds of violation that the SQL checkers found, each with the script that met it; `other` for anything else that was wrong.
    pub fn kinds(&self) -> Vec<&str> {
        let kinds: Vec<&str> = self.wrong.iter().filter_map(|what| Some(what.strip_prefix('[')?.split_once(']')?.0)).collect();
        if kinds.is_empty() && !self.wrong.is_empty() { vec!["other"] } else { kinds }
    }
}

fn hashed(hash: u64, line: &str) -> u64 {
    line.bytes().fold(hash, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3))
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (committed, unknown, failed) = self.attempts;
        let seed = self.plan.seed;
        write!(
            f,
            "seed {seed}: {} nodes, {:?}, {:.1} s, {committed} committed, {unknown} unknown, {failed} not, {} looks back, {} leases, {} strikes, trace {:016x}",
            self.plan.nodes,
            self.plan.faults,
            self.simulated.as_secs_f64(),
            self.pasts,
            self.leases,
            self.strikes.len(),
            self.trace_hash
        )?;
        if let Some(ttl) = self.plan.ttl {
            let (versions, outlived) = self.collected;
            write!(f, ", TTL {} ms: {versions} versions collected, {outlived} transactions outlived it", ttl.as_millis())?;
        }
        if let Some(Scenario { regions, placement, outage, ranges, .. }) = self.plan.availability {
            write!(f, ", outage {outage:?} in {regions} regions with {ranges} ranges placed {placement:?}")?;
        }
        if self.merges > 0 {
            write!(f, ", {} merges", self.merges)?;
        }
        for what in &self.wrong {
            write!(f, "\n  ✗ {what}")?;
        }
        Ok(())
    }
}
