//! A client: runs one script after the other in a session of its gateway, and records every statement.
//!
//! The session is a task of the gateway's process, so a crash stops it at any await. The client connects again when the process is back.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{Entropy, Rng, Timestamp};
use parking_lot::Mutex;
use rand::Rng as _;
use rand::seq::IndexedRandom as _;
use tokio::time::{Instant, sleep};

use super::gateway::Connection;
use super::history::{Answer, Failure, Record};
use super::scenarios::{Draw, Scenario};
use super::script::{Claim, Fate, Script, Step};
use crate::sim::cluster::Cluster;
use crate::sim::node::Process;
use crate::sim::plan::{Fault, Level};
use crate::sim::signal::Watcher;

/// Added to the plan's time between two transactions: a statement costs far more processor time than a key-value request.
const THINK_MIN: Duration = Duration::from_millis(40);
/// Mean time between two audits.
const AUDIT_EVERY: Duration = Duration::from_millis(150);
/// Share of scripts after which the client logs in anew, with another level and protocol.
const RECONNECT_SHARE: f64 = 0.08;
/// A transaction that begins so long after the healing has no fault to blame: a stalled stream has drained and leases have settled.
const FAULTS_LINGER: Duration = Duration::from_secs(10);
/// Faults that lose no message, lock or lease, and so excuse no error.
const HARMLESS: [Fault; 3] = [Fault::Skew, Fault::Jump, Fault::Freeze];

/// Which scripts a client runs.
#[derive(Clone, Copy, Debug)]
pub enum Job {
    /// Those of the scenario's session with this number.
    Work(usize),
    Audit,
}

pub struct Client {
    cluster: Arc<Cluster>,
    gateway: usize,
    name: &'static str,
    scenario: Arc<dyn Scenario>,
    job: Job,
    levels: Vec<Level>,
    last_commit: Mutex<Option<Instant>>,
    /// Ends with "commits" during a commit, which is what the aimed faults wait for.
    doing: Arc<Mutex<String>>,
}

impl Client {
    pub fn new(
        cluster: &Arc<Cluster>,
        gateway: usize,
        name: &'static str,
        scenario: Arc<dyn Scenario>,
        job: Job,
        levels: Vec<Level>,
    ) -> Arc<Client> {
        let doing: Arc<Mutex<String>> = Arc::default();
        cluster.doing.lock().push((gateway, doing.clone()));
        Arc::new(Client { cluster: cluster.clone(), gateway, name, scenario, job, levels, last_commit: Mutex::default(), doing })
    }

    pub fn has_committed_since(&self, since: Instant) -> bool {
        self.last_commit.lock().is_some_and(|at| at >= since)
    }

    pub fn describe(&self) -> String {
        format!("{} {:?} at node {}: {}", self.name, self.job, self.gateway + 1, self.doing.lock())
    }

    /// Works on each process that its machine runs, until `stop`.
    pub async fn supervise(self: Arc<Self>, mut stop: Watcher<bool>) {
        let mut seeds = Entropy::seeded(self.cluster.plan.seed).fork(&format!("sql client {} {:?}", self.name, self.job)).rng();
        let mut up = self.cluster.up(self.gateway);
        while !stop.get() {
            up.take();
            if let Some(process) = self.cluster.process(self.gateway) {
                let work = self.clone().work(process.clone(), Entropy::seeded(seeds.random()).rng(), stop.clone());
                let _ = process.tasks().spawn(Box::pin(work)).await;
            }
            *self.doing.lock() = "waits for its gateway to start".into();
            if !stop.get() {
                tokio::select! { biased; _ = stop.changed() => {}, _ = up.changed() => {} }
            }
        }
    }

    async fn work(self: Arc<Self>, process: Arc<Process>, mut rng: Rng, stop: Watcher<bool>) {
        let mut turn = 0;
        while !stop.get() {
            let Some(mut connection) = self.connect(&process, &mut rng).await else {
                sleep(AUDIT_EVERY).await;
                continue;
            };
            while !stop.get() {
                let (script, think) = self.next(turn, connection.level, &mut rng);
                turn += 1;
                sleep(script.delay).await;
                let usable = self.run(&mut connection, &script).await.is_some();
                sleep(think.mul_f64(rng.random_range(0.0..2.0))).await;
                if !usable || script.disconnects || rng.random_bool(RECONNECT_SHARE) {
                    break;
                }
            }
            connection.close().await;
        }
    }

    /// Logs in. A refusal is recorded, and judged like the error of a statement.
    async fn connect(&self, process: &Process, rng: &mut Rng) -> Option<Connection> {
        let level = *self.levels.choose(rng)?;
        *self.doing.lock() = "logs in".into();
        let since = (self.cluster.notes.truth)();
        let id = self.begin(&Script::autocommit("login", [Step::new("-- login")]).independent(), level);
        self.cluster.sql.send(id);
        let connection = process.sql().ok()?.connect(level, rng.random_bool(0.3)).await;
        self.reply(id, since, connection.as_ref().map(|_| Answer::default()).map_err(Failure::clone));
        connection.ok()
    }

    /// The next script, and the mean pause after it.
    fn next(&self, turn: usize, level: Level, rng: &mut Rng) -> (Script, Duration) {
        match self.job {
            Job::Work(session) => {
                let script = self.scenario.next(&mut Draw::new(session, turn, level, rng, &self.cluster.sql));
                (script, THINK_MIN + self.cluster.plan.think / 2)
            }
            Job::Audit => {
                let mut audits = self.scenario.audits(false);
                (audits.swap_remove(rng.random_range(0..audits.len())), AUDIT_EVERY)
            }
        }
    }

    /// Runs a script up to `attempts` times, and returns whether it ran to its end.
    pub async fn run_until_committed(&self, connection: &mut Connection, script: &Script, attempts: usize) -> bool {
        for _ in 0..attempts {
            if self.run(connection, script).await == Some(true) {
                return true;
            }
            sleep(Duration::from_secs(1)).await;
        }
        false
    }

    /// Runs a script, and returns whether it ran to its end; `None` if the session cannot be used again.
    async fn run(&self, connection: &mut Connection, script: &Script) -> Option<bool> {
        if let Some(role) = script.role {
            self.run_steps(connection, &Script::autocommit("set role", [Step::new(format!("SET ROLE {role}"))])).await.ok()?;
        }
        let outcome = self.run_steps(connection, script).await;
        if outcome.is_ok() {
            *self.last_commit.lock() = Some(Instant::now());
        }
        // A script of several transactions may have left session state behind, such as an advisory lock.
        if outcome.as_ref().is_err_and(|failure| failure.code == "57P01" || (!script.block && script.steps.len() > 1)) {
            return None;
        }
        if connection.in_block() {
            connection.run("ROLLBACK").await.ok()?;
        }
        if script.role.is_some() {
            connection.run("RESET ROLE").await.ok()?;
        }
        Some(outcome.is_ok())
    }

    async fn run_steps(&self, connection: &mut Connection, script: &Script) -> Result<(), Failure> {
        let since = (self.cluster.notes.truth)();
        let id = self.begin(script, connection.level);
        // An idle session that the server has ended hears of it as the reply to its next statement.
        let mut ended = Ok(());
        for (place, step) in script.steps.iter().enumerate() {
            let commits = place + 1 == script.steps.len() && !matches!(self.job, Job::Audit);
            *self.doing.lock() = format!("T{id} {}{}", step.sql, if commits { " commits" } else { "" });
            tracing::info!("T{id} node {} {:?}: {}", self.gateway + 1, connection.level, step.sql);
            self.cluster.sql.send(id);
            let reply = match ended {
                Ok(()) => connection.run(&step.sql).await,
                Err(failure) => Err(failure),
            };
            tracing::info!("T{id} -> {reply:?}");
            self.reply(id, since, reply.clone());
            *self.doing.lock() = format!("T{id} has its reply");
            match reply {
                Err(failure) if step.fate == Fate::Kept || !script.expected.contains(&failure.code.as_str()) => return Err(failure),
                _ if step.pause.is_zero() => ended = Ok(()),
                _ if step.claims.contains(&Claim::AwaitsNotification) => ended = connection.await_notification(step.pause).await,
                _ => ended = connection.idle(step.pause).await,
            }
        }
        Ok(())
    }

    fn begin(&self, script: &Script, level: Level) -> usize {
        let plan = &self.cluster.plan;
        // A snapshot may be older than the versions that are kept; a flipped bit is reported.
        let excused = [plan.ttl.map(|_| "55000"), plan.faults.contains(&Fault::Corrupt).then_some("XX001")];
        self.cluster.sql.begin(Record {
            id: 0,
            scenario: self.name,
            script: script.clone(),
            gateway: self.gateway,
            region: self.gateway % plan.regions,
            level,
            sent: Vec::new(),
            disturbed: false,
            wrong_clock: self.cluster.notes.lies(self.gateway),
            excused: excused.into_iter().flatten().collect(),
        })
    }

    fn reply(&self, id: usize, since: Timestamp, reply: Result<Answer, Failure>) {
        let cluster = &self.cluster;
        let struck = cluster.strikes.lock().iter().any(|(_, fault)| !HARMLESS.contains(fault));
        let calm_from = cluster.sql.healed_millis().map_or(u64::MAX, |healed| healed + FAULTS_LINGER.as_millis() as u64);
        cluster.sql.reply(id, reply, |record| {
            record.disturbed = struck && record.sent.first().is_some_and(|first| first.at.millis < calm_from);
            record.wrong_clock = cluster.notes.has_lied(self.gateway, since);
        });
    }
}
