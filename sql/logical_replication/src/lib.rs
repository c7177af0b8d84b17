//! PostgreSQL's logical replication, without what needs a session.
//!
//! ```text
//!   pgoutput    the messages
//!   outbound    slots, the change log, and the stream of changes
//!   publisher   a subscriber's connection to its publisher
//!   streams     what all of them share on a node
//!   metrics     how far slots and subscriptions lag
//! ```
//! The commands and statements are in `session::replication`. The jobs of the change log and of subscriptions are in `job_handlers`.
//!
//! A position is an LSN of the change log, or a commit timestamp. A position `p` means that all transactions below `p` have been consumed.

// A proof of `Send` descends through nested futures and then through a syntax tree.
#![recursion_limit = "256"]

pub mod metrics;
pub mod outbound;
pub mod pgoutput;
pub mod publisher;
mod streams;

use meridian_clock::Timestamp;
pub use meridian_sql_ddl::connection_string::without_password;
use meridian_txn::api::{KvError, LockMode, LockWait, ObjectLock, Queueing, SessionId, TxnOptions};
use meridian_txn::{Kv, ObjectLocks, Txn};

pub use self::metrics::ReplicationMetrics;
pub use self::outbound::ChangeStream;
pub use self::publisher::{Connector, Publisher, TextRow};
pub use self::streams::Streams;
use crate::error::Result;

// Modules of lower crates, so that `crate::` paths reach them.
use meridian_sql_catalog::{catalog, rights};
use meridian_sql_executor::exec;
use meridian_sql_functions::functions;
use meridian_sql_planner::plan;
use meridian_sql_system_catalog::system_catalog;
use meridian_sql_types::{cancel, error, types, value};

/// The startup parameter that asks for a replication connection.
pub const REPLICATION_PARAMETER: &str = "replication";

/// A read-only transaction; in the past if `at` is given. While it is open, the versions that it reads are kept.
pub fn reader(kv: &Kv, at: Option<Timestamp>) -> Box<Txn> {
    kv.begin(TxnOptions { read_only: true, as_of: at, ..TxnOptions::default() })
}

/// Locks a slot or a subscription until the value is dropped. `None`: another session has it.
pub async fn claim(kv: &Kv, object: Vec<u8>, pid: i32, wait: LockWait) -> Result<Option<ObjectLocks>> {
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
