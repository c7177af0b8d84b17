//! The SQL port as the flags want it, and its clients when the node leaves.

use std::sync::atomic::Ordering;
use std::time::Duration;

use meridian_sql::session::Database;

use super::flags;
use super::security::Security;
use crate::http::Metric;
use crate::limits::FileBudget;
use crate::wire::listener::{SqlListener, WireConfig};

/// After the time for finishing what still runs is cancelled, and the sessions get this long to notice.
const CANCEL_LIMIT: Duration = Duration::from_secs(2);
/// Longest message of a client, in bytes.
const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// Flags about SQL clients.
#[derive(Clone, Debug, clap::Args)]
pub struct ClientFlags {
    /// Address for SQL connections.
    #[arg(long, default_value = "127.0.0.1:26257", help_heading = "Addresses")]
    pub(crate) listen: String,
    /// Maximum number of SQL connections.
    #[arg(long, default_value_t = 1000)]
    pub(crate) max_connections: usize,
    /// Connections within --max-connections that are reserved for superusers. At most a quarter of --max-connections.
    #[arg(long, default_value_t = 3)]
    pub(crate) superuser_reserved_connections: usize,
    /// Time that open transactions get to finish at shutdown, before the node cancels them.
    #[arg(long, value_parser = flags::duration, default_value = "10s")]
    pub(crate) drain_time: Duration,
    /// Time before draining during which the node reports that it is not ready but still accepts clients. Set it to the time that the load
    /// balancer needs to notice. A second signal ends the delay.
    #[arg(long, value_parser = flags::duration, default_value = "0s")]
    pub(crate) shutdown_delay: Duration,
}

/// Metrics of admission control and of the limits by role.
pub(super) fn limit_metrics(database: &Database) -> Vec<Metric> {
    let (admission, queues) = (&database.admission, &database.role_queues);
    vec![
        Metric::gauge("sql_admission_queued", "New transactions that wait because the node is overloaded.", admission.queued()),
        Metric::counter("sql_admission_waits_total", "Transactions that waited for admission.", admission.waits()),
        Metric::counter("sql_admission_refusals_total", "Transactions that failed after such a wait (53000).", admission.refusals()),
        Metric::counter("sql_role_limit_waits_total", "Statements that waited for a limit of their role.", queues.waits()),
        Metric::counter("sql_role_limit_refusals_total", "Statements that failed after such a wait (53400).", queues.refusals()),
    ]
}

/// Lets clients finish what they have begun, and ends them when that takes too long.
pub(super) async fn wait(listener: &SqlListener, drain_time: Duration) {
    let began = tokio::time::Instant::now();
    let mut ending = false;
    while listener.counters.connections.load(Ordering::Relaxed) > 0 && began.elapsed() < drain_time + CANCEL_LIMIT {
        if began.elapsed() >= drain_time {
            if !std::mem::replace(&mut ending, true) {
                let sessions = listener.counters.connections.load(Ordering::Relaxed);
                tracing::warn!(sessions, "the time for finishing is over: what still runs is cancelled");
            }
            listener.end_sessions();
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// How the SQL port behaves.
pub(super) fn wire_config(files: &FileBudget, flags: &ClientFlags, security: &Security) -> WireConfig {
    let max_connections = files.sessions as usize;
    WireConfig {
        max_connections,
        reserved_connections: flags.superuser_reserved_connections.min(max_connections / 4),
        lobby_places: files.lobby as usize,
        max_message_bytes: MESSAGE_BYTES_MAX,
        keys: security.keys.clone(),
        door: security.door.clone(),
        audit: security.audit.clone(),
    }
}

/// Figures of the SQL port.
pub(super) fn metrics(listener: &SqlListener) -> Vec<Metric> {
    let mut metrics = vec![];
    let wire = &listener.counters;
    metrics.push(Metric::gauge("sql_connections", "SQL clients now.", wire.connections.load(Ordering::Relaxed) as u64));
    metrics.push(Metric::gauge("sql_connections_waiting", "Clients that have not logged in yet.", listener.guests() as u64));
    metrics.push(Metric::counter("sql_connections_total", "SQL clients accepted.", wire.accepted.load(Ordering::Relaxed)));
    metrics.push(Metric::counter("sql_connections_refused_total", "SQL clients refused.", wire.refused.load(Ordering::Relaxed)));
    let dismissed = wire.dismissed.load(Ordering::Relaxed);
    metrics.push(Metric::counter(
        "sql_connections_dismissed_total",
        "Silent clients that gave way to others before they had logged in.",
        dismissed,
    ));
    let failures = wire.authentication_failures.load(Ordering::Relaxed);
    metrics.push(Metric::counter("sql_authentication_failures_total", "Failed authentications.", failures));
    let delayed = wire.delayed.load(Ordering::Relaxed);
    metrics.push(Metric::counter(
        "sql_logins_delayed_total",
        "Logins that had to wait because others of the same user and address had failed.",
        delayed,
    ));
    metrics
}
