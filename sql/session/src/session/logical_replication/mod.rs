//! PostgreSQL's logical replication, in both directions.
//!
//! ```text
//!   pgoutput   the messages
//!   outbound   slots, the commands of replication connections, and the stream of changes
//!   inbound    subscriptions: their statements, and the workers that copy tables and apply changes
//!   metrics    how far both lag
//! ```
//! A position is an LSN of the change log, or a commit timestamp. A position `p` means that all transactions below `p` have been consumed.

mod inbound;
mod metrics;
mod outbound;
pub mod pgoutput;

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::{TaskGroup, Timestamp};
pub use meridian_sql_ddl::connection_string::without_password;
use meridian_sql_jobs::JobKind;
use meridian_txn::api::{KvError, LockMode, LockWait, ObjectLock, Queueing, SessionId, TxnOptions};
use meridian_txn::{Kv, ObjectLocks, Txn};

pub use self::inbound::{Connector, Publisher, SUBSCRIPTIONS_MAX, TextRow};
pub(super) use self::inbound::{run_subscription, subscription_fields, subscription_jobs, subscription_status};
pub(super) use self::metrics::ReplicationGauges;
pub use self::metrics::ReplicationMetrics;
pub use self::outbound::ChangeStream;
pub(super) use self::outbound::{
    Consumer, Recorders, ReplicationConnection, SentMessages, SlotMoves, call_function, change_log_jobs, current_position, emit_message,
    read_changes, remove_slots_of, run_change_log, slot_statuses,
};
use super::Database;
use crate::error::Result;

/// How often a node reads the slots.
const MAINTAIN_EVERY: Duration = Duration::from_secs(5);

/// The startup parameter that asks for a replication connection.
pub const REPLICATION_PARAMETER: &str = "replication";

/// Starts this node's share of the work on slots and subscriptions. Subscriptions reach their publishers through `connector`.
pub fn start(database: &Arc<Database>, connector: Arc<dyn Connector>, tasks: &TaskGroup) {
    if database.connector.set(connector).is_ok() {
        tasks.spawn(Box::pin(maintain(database.clone())));
        super::upkeep::serve_jobs(database, tasks, &[JobKind::Subscription, JobKind::ChangeLog]);
    }
}

/// Protects the positions of slots from garbage collection, and refreshes the metrics. Never returns.
async fn maintain(database: Arc<Database>) {
    let mut protections = Vec::new();
    loop {
        tokio::time::sleep(MAINTAIN_EVERY).await;
        let protected = outbound::protect_slots(&database, &mut protections).await;
        if let Err(error) = protected.and(metrics::count_stopped_subscriptions(&database).await) {
            tracing::debug!(%error, "the state of logical replication could not be read");
        }
    }
}

/// A read-only transaction; in the past if `at` is given. While it is open, the versions that it reads are kept.
fn reader(kv: &Kv, at: Option<Timestamp>) -> Box<Txn> {
    kv.begin(TxnOptions { read_only: true, as_of: at, ..TxnOptions::default() })
}

/// Locks a slot or a subscription until the value is dropped. `None`: another session has it.
async fn claim(kv: &Kv, object: Vec<u8>, pid: i32, wait: LockWait) -> Result<Option<ObjectLocks>> {
    let mut locks = kv.object_locks(SessionId(pid));
    match locks.acquire(&[ObjectLock { object: object.into(), mode: LockMode::Exclusive }], wait, Queueing::Fair).await {
        Ok(_) => Ok(Some(locks)),
        Err(KvError::LockNotAvailable { .. } | KvError::LockTimeout { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The claims in the cluster, each with its session.
async fn claims(kv: &Kv) -> std::collections::BTreeMap<Vec<u8>, i32> {
    kv.list_object_locks().await.into_iter().filter(|info| info.granted).map(|info| (info.lock.object.to_vec(), info.session.0)).collect()
}
