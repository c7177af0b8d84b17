//! Lets a large statement finish beside steady writers.
//!
//! A statement that changes many rows conflicts with some writer in each of its tries: at REPEATABLE READ with one that updates a row, at SERIALIZABLE
//! also with one that inserts. So after some tries it locks its tables before it takes its snapshot, and the writers wait.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_txn::api::{Isolation, LockMode, ObjectLock, Queueing};
use tokio::time::Instant;

use crate::catalog::object_locks;
use crate::error::Result;
use crate::plan::node::Node;
use crate::plan::walk;
use crate::session::Session;
use crate::session::plan_cache::Planned;

/// A statement is starved after so many failed tries, if this much time has passed since the first has failed.
const TRIES_MIN: u32 = 3;
const WAIT_MIN: Duration = Duration::from_secs(5);
/// A statement whose scans all expect fewer rows waits for a hot row, and gains nothing by a table lock.
const SCANNED_ROWS_MIN: f64 = 16.0;

/// Whether a statement whose first try failed at `since` should lock its tables for the next one.
pub(in crate::session) fn is_starved(planned: &Planned, tries: u32, since: Instant) -> bool {
    let is_large =
        || walk::any_node(&planned.prepared.plan, &mut |plan| matches!(plan.node, Node::Scan(_)) && plan.rows >= SCANNED_ROWS_MIN);
    tries >= TRIES_MIN && since.elapsed() >= WAIT_MIN && !planned.prepared.read_only && is_large()
}

impl Session {
    /// Blocks the writers of the tables that a restarted statement writes, and at SERIALIZABLE of those that it reads.
    pub(in crate::session) async fn lock_out_writers(&mut self, planned: &Planned) -> Result<()> {
        let catalog = self.catalog().await?;
        let txn = self.transaction();
        let mut modes = BTreeMap::new();
        for relation in planned.in_use.iter().filter_map(|oid| catalog.relations.get(oid)) {
            let oid = relation.partition.as_ref().map_or(relation.id, |partition| partition.table);
            let is_table = catalog.relations.get(&oid).is_some_and(|relation| relation.table().is_some());
            let is_written = planned.prepared.object_locks().contains(&object_locks::on_relation(oid, LockMode::RowExclusive));
            if is_table && (is_written || txn.isolation == Isolation::Serializable) {
                modes.insert(oid, if is_written { LockMode::ShareRowExclusive } else { LockMode::Share });
            }
        }
        let locks: Vec<ObjectLock> = modes.into_iter().map(|(table, mode)| object_locks::on_relation(table, mode)).collect();
        self.lock_objects(&locks, self.lock_wait(), Queueing::Fair).await.map(drop)
    }
}
