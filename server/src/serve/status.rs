//! What the HTTP port tells of a node, from its start on.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use meridian_replication::api::RangeHost as _;
use meridian_replication::transport::Transport;
use meridian_sql::job_handlers::{invalid_indexes, migration_failures};
use meridian_storage::Engine;
use parking_lot::Mutex;

use super::memory::MemoryPlan;
use super::security::Security;
use super::{PROBE_INTERVAL, clients, cluster, greeting, security, store, time, watchdogs};
use crate::http::{HistogramMetric, Metric, NodeStatus, ReplicaCheck};
use crate::node::Node;
use crate::wire::listener::SqlListener;

/// What HTTP tells of the node.
pub(super) struct Status {
    pub node: Mutex<Option<(Arc<Node>, Arc<SqlListener>)>>,
    pub not_ready: Mutex<Option<String>>,
    pub engine: Arc<dyn Engine>,
    pub memory: MemoryPlan,
    pub transport: Arc<dyn Transport>,
    pub security: Security,
    #[cfg(debug_assertions)]
    pub faults: crate::faults::Faults,
}

/// Finds out, again and again, whether SQL can be served. The first time that it can, `greeting` is said.
pub(super) async fn probe(status: Arc<Status>, node: Arc<Node>, root_password: Option<String>, greeting: String) {
    let mut greeting = Some(greeting);
    if let Some(password) = root_password {
        *status.not_ready.lock() = Some("root's password is not set yet".into());
        security::set_first_password(&node, &password).await;
    }
    loop {
        let outcome = tokio::time::timeout(Duration::from_secs(5), node.database.probe()).await;
        let verdict = match outcome {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(format!("the catalog cannot be read: {error}")),
            Err(_) => Some("the catalog cannot be read: no answer".to_owned()),
        };
        let verdict = verdict.map(|why| [why].into_iter().chain(watchdogs::lost_majority(&node)).collect::<Vec<_>>().join("; "));
        let ready = verdict.is_none();
        {
            let mut slot = status.not_ready.lock();
            if slot.as_deref() == Some("draining") {
                return;
            }
            *slot = verdict;
        }
        if ready && let Some(text) = greeting.take() {
            greeting::say(&text);
        }
        tokio::time::sleep(if ready { 10 * PROBE_INTERVAL } else { PROBE_INTERVAL }).await;
    }
}

impl Status {
    /// Why the disk makes this node not ready, if it does.
    fn impaired_disk(&self) -> Option<String> {
        let (node, _) = self.node.lock().clone()?;
        let latency_ms = node.store.sync_latency().as_millis();
        let why = || format!("the disk is stalled or slow, or has only just recovered: the latest sync takes {latency_ms} ms");
        node.store.has_impaired_disk(node.id()).then(why)
    }
}

/// Figures of the disk's health.
fn disk(node: &Node) -> [Metric; 2] {
    let impaired = "1 while other nodes take this node's leases because its disk is stalled or slow.";
    [
        Metric::gauge("disk_impaired", impaired, u64::from(node.store.has_impaired_disk(node.id()))),
        Metric::gauge(
            "disk_stalled_seconds",
            "How long the latest sync of the log has taken, in whole seconds.",
            node.store.sync_latency().as_secs(),
        ),
    ]
}

impl NodeStatus for Status {
    fn not_ready(&self) -> Option<String> {
        let probed = self.not_ready.lock().clone();
        let reasons: Vec<String> = probed.into_iter().chain(self.impaired_disk()).collect();
        (!reasons.is_empty()).then(|| [reasons, self.transport.troubles()].concat().join("; "))
    }

    fn histograms(&self) -> Vec<HistogramMetric> {
        super::metrics::histograms(self.node.lock().as_ref().map(|(node, _)| &**node))
    }

    fn check_replicas(&self) -> BoxFuture<'_, Option<ReplicaCheck>> {
        async move {
            let (node, _) = self.node.lock().clone()?;
            let mut check = ReplicaCheck::default();
            for descriptor in meridian_replication::api::RangeAdmin::leaseholder_ranges(&*node.store) {
                match node.store.check_replicas(descriptor.id).await {
                    Ok(report) => check.ranges.push(report),
                    Err(error) => check.unchecked.push((descriptor.id, error.to_string())),
                }
            }
            Some(check)
        }
        .boxed()
    }

    #[cfg(debug_assertions)]
    fn fault<'a>(&'a self, what: &'a str, query: &'a str) -> BoxFuture<'a, std::result::Result<String, String>> {
        let node = self.node.lock().as_ref().map(|(node, _)| node.clone());
        self.faults.carry_out(node, what, query).boxed()
    }

    fn metrics(&self) -> Vec<Metric> {
        let mut metrics = store::metrics(&*self.engine);
        let owners = self.node.lock().as_ref().map(|(node, _)| {
            let row_cache = node.kv.row_cache_bytes() + node.kv.column_cache_bytes();
            (row_cache, node.database.compiled_routine_bytes(), node.database.prepared_statement_bytes())
        });
        let (row_cache, routines, prepared) = owners.unwrap_or_default();
        metrics.extend(self.memory.metrics(row_cache, routines, prepared));
        metrics.extend(crate::otlp::metrics());
        metrics.extend(self.security.metrics());
        metrics.extend(crate::logging::metrics());
        let Some((node, listener)) = self.node.lock().clone() else { return metrics };
        metrics.extend(time::metrics(&node));
        metrics.extend(disk(&node));
        metrics.extend(cluster::metrics(&node));
        metrics.extend(transactions(&node));
        metrics.extend(super::metrics::of_node(&node));
        metrics.extend(clients::metrics(&listener));
        metrics.extend(clients::limit_metrics(&node.database));
        metrics.extend(statements(&node));
        metrics.extend(listener.backups().into_iter().flat_map(|backups| backups.archive_metrics()));
        metrics
    }
}

/// Figures of transactions.
fn transactions(node: &Node) -> Vec<Metric> {
    let mut metrics = vec![];
    let follower_reads = node.kv.follower_reads();
    metrics.push(Metric::counter("kv_follower_reads_total", "Reads answered here without the leaseholder.", follower_reads));
    let remote = node.kv.remote_requests();
    metrics.push(Metric::counter(
        "kv_remote_requests_total",
        "Requests to other nodes that lead ranges. Those in one message count once.",
        remote,
    ));
    let help = "Calls of routines that were sent to the node that leads their rows.";
    metrics.push(Metric::counter("sql_forwarded_calls_total", help, node.database.forwarded_calls()));
    let help = "Rows that fragments of queries and index builds have scanned on this node.";
    metrics.push(Metric::counter("sql_fragment_rows_total", help, node.database.fragment_rows()));
    let (trips, far) = node.kv.trips();
    let help = "Trips to other nodes that transactions waited for, one after the other.";
    metrics.push(Metric::counter("txn_trips_total", help, trips));
    metrics.push(Metric::counter("txn_trips_between_regions_total", "Those of them that went to another region.", far));
    let (replies, reply_micros) = node.kv.reply_waits();
    metrics.push(Metric::counter("txn_reply_waits_total", "Answers held back for the clock by the reply rule.", replies));
    metrics.push(Metric::seconds(
        "txn_reply_wait_seconds_total",
        "Time that the reply rule held answers back.",
        std::time::Duration::from_micros(reply_micros),
    ));
    let (validations, validation_micros) = node.kv.validations();
    let help = "Times that the reads of a transaction were validated at a later timestamp.";
    metrics.push(Metric::counter("txn_validations_total", help, validations));
    metrics.push(Metric::seconds(
        "txn_validation_seconds_total",
        "Time that validating reads took.",
        std::time::Duration::from_micros(validation_micros),
    ));
    let help = "Commits that ended with an unknown outcome (40003), the node's own among them.";
    metrics.push(Metric::counter("txn_unknown_commits_total", help, node.kv.unknown_commits()));
    let help = "Leases that this node has taken without a handover. The row locks of their ranges were lost.";
    metrics.push(Metric::counter("leases_failovers_total", help, node.kv.lease_failovers()));
    let age = "Age of the oldest snapshot for which this node holds back the collection of old versions; 0: it does not.";
    metrics.push(Metric::gauge("txn_protected_age_seconds", age, node.kv.protected_age().as_secs()));
    let rows = "Memory that rows kept by leaseholders of this node take.";
    metrics.push(Metric::gauge("txn_row_cache_bytes", rows, node.kv.row_cache_bytes() as u64));
    let columns = "Memory that rows kept in columns by leaseholders of this node take.";
    metrics.push(Metric::gauge("txn_column_cache_bytes", columns, node.kv.column_cache_bytes() as u64));
    if let Some(age) = node.kv.collection_horizon_age() {
        let help = "How far back the horizon of this node's last collection of old versions lies: the TTL, or more where a node protects something.";
        metrics.push(Metric::gauge("gc_horizon_age_seconds", help, age.as_secs()));
    }
    metrics.push(Metric::gauge("txn_live", "Transactions others may be waiting for.", node.kv.live_transactions() as u64));
    metrics
}

/// The gauges count the whole cluster on the node that schedules jobs, and are zero on the others.
fn jobs(node: &Node) -> Vec<Metric> {
    let (counts, failed_runs) = (node.database.jobs().counts(), node.database.jobs().failed_runs());
    vec![
        Metric::gauge("jobs_running", "Jobs that run; only the scheduler's node counts them.", counts.running),
        Metric::gauge("jobs_paused", "Jobs that a user has paused; only the scheduler's node counts them.", counts.paused),
        Metric::gauge("jobs_failing", "Unfinished jobs whose last run failed; only the scheduler's node counts them.", counts.failing),
        Metric::gauge("jobs_overdue", "Jobs that have been due for five minutes; only the scheduler's node counts them.", counts.overdue),
        Metric::counter("jobs_failed_runs_total", "Runs of jobs that ended with an error on this node.", failed_runs),
    ]
}

fn logical_replication(node: &Node) -> Vec<Metric> {
    let state = node.database.streams.metrics();
    let (slot_lag, subscription_lag) = (state.slot_lag.as_secs(), state.subscription_lag.as_secs());
    vec![
        Metric::gauge("replication_slots", "Logical replication slots of the cluster.", state.slots),
        Metric::gauge("replication_slots_lost", "Slots whose changes this node can no longer read.", state.lost_slots),
        Metric::gauge("replication_slot_lag_seconds", "Age of the oldest confirmed position of a slot that is not lost.", slot_lag),
        Metric::gauge("subscriptions_stopped", "Subscriptions that disable_on_error has disabled.", state.stopped_subscriptions),
        Metric::gauge("subscription_lag_seconds", "Age of the oldest transaction that this node's subscriptions apply.", subscription_lag),
    ]
}

/// Figures of statements.
fn statements(node: &Node) -> Vec<Metric> {
    let mut metrics = jobs(node);
    metrics.extend(logical_replication(node));
    metrics.push(Metric::gauge("sql_cached_plans", "Plans in the cache.", node.database.cached_plans() as u64));
    let help = "Objects that the migration after an upgrade has left, and tries again; only the scheduler's node counts them.";
    metrics.push(Metric::gauge("sql_migration_failures", help, migration_failures(&node.database) as u64));
    let help = "Indexes that disagree with their tables, and that no query reads until they are rebuilt.";
    metrics.push(Metric::gauge("sql_invalid_indexes", help, invalid_indexes(&node.database.catalog.latest()) as u64));
    let heavy = meridian_clock::heavy::figures();
    metrics.push(Metric::gauge("sql_heavy_running", "Statements that compute on threads of their own.", heavy.busy as u64));
    metrics.push(Metric::gauge("sql_heavy_waiting", "Statements that would, and find no thread.", heavy.waiting as u64));
    metrics.push(Metric::counter("sql_heavy_total", "Times that a statement has gone to a thread of its own.", heavy.entered));
    let sql = &node.database.counters;
    for (name, help, counter) in [
        ("sql_statements_total", "Statements begun.", &sql.statements),
        ("sql_errors_total", "Statements that ended in an error.", &sql.errors),
        ("sql_retries_total", "Statements run again inside the server.", &sql.retries),
        ("sql_serialization_failures_total", "Serialization failures shown to clients.", &sql.serialization_failures),
        ("sql_out_of_memory_total", "Statements that failed for lack of memory (53200).", &sql.out_of_memory),
        ("sql_plans_total", "Statements planned anew.", &sql.plans),
        ("sql_commits_total", "Transactions committed.", &sql.commits),
        ("sql_rollbacks_total", "Transactions rolled back.", &sql.rollbacks),
    ] {
        metrics.push(Metric::counter(name, help, counter.load(Ordering::Relaxed)));
    }
    for (cause, count) in sql.retries_by_cause.all() {
        let help = "Statements run again inside the server, by what called for it.";
        metrics.push(Metric::labelled("sql_retries_by_cause_total", help, ("cause", cause), count));
    }
    for (cause, count) in sql.conflicts_by_cause.all() {
        let help = "Serialization failures and deadlocks shown to clients, by cause.";
        metrics.push(Metric::labelled("sql_conflicts_by_cause_total", help, ("cause", cause), count));
    }
    metrics
}
