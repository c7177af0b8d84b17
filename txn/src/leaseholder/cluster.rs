//! What a leaseholder needs from other nodes. The router implements it.

use futures::future::BoxFuture;
use meridian_clock::Timestamp;
use meridian_replication::api::{NodeId, NodeInfo};
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;

use crate::api::KvError;
use crate::request::Fate;

/// The coordinators and records of other transactions, wherever they are.
pub(crate) trait Cluster: Send + Sync {
    /// All known nodes.
    fn nodes(&self) -> Vec<NodeInfo>;
    /// Whether the cluster has reached this version.
    fn has_version(&self, version: meridian_storage::Version) -> bool;
    /// Whether the coordinator of `attempt` still runs it; `None` if the coordinator cannot be reached.
    fn alive(&self, attempt: AttemptId) -> BoxFuture<'_, Option<bool>>;
    /// Which of `attempts` are still run by `node`; `None` if it cannot be reached.
    fn all_alive<'a>(&'a self, node: NodeId, attempts: &'a [AttemptId]) -> BoxFuture<'a, Option<Vec<bool>>>;
    /// Tells the waiter's coordinator which attempts it waits for.
    fn report_wait<'a>(&'a self, waiter: AttemptId, holders: Vec<AttemptId>, key: &'a Key) -> BoxFuture<'a, ()>;
    /// Tells the waiter's coordinator how long a wait has taken.
    fn report_wait_time(&self, waiter: AttemptId, time: std::time::Duration);
    /// Pushes `target` at its record, recovers it if it is abandoned, and answers what became of it (C6, C7).
    fn settle<'a>(
        &'a self,
        target: AttemptId,
        anchor: &'a Key,
        to: Option<Timestamp>,
        force: bool,
        suspect: bool,
    ) -> BoxFuture<'a, Result<Fate, KvError>>;
}
