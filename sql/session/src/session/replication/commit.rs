//! What the commit of a transaction with change records needs, and the records of `TRUNCATE`.

use std::collections::BTreeSet;

use meridian_sql_logical_replication::outbound::change_log::{Change, commit_lock, levels_within, record, seal};
use meridian_txn::api::{LockMode, LockWait, Queueing};

use crate::catalog::descriptor::Oid;
use crate::catalog::replication::markers;
use crate::error::Result;
use crate::exec::transaction_id;
use crate::front::statement::Truncate;
use crate::session::Session;

impl Session {
    /// Call before the commit of a transaction that has records.
    pub(in crate::session) async fn prepare_recorded_commit(&mut self) -> Result<()> {
        let Some(txn) = &mut self.txn else { return Ok(()) };
        let id = transaction_id::assigned(&self.env.sequences, txn.kv.as_ref()).map(|id| id as u32);
        seal(txn.kv.as_mut(), (self.database, id))?;
        // O4.
        let lock = [commit_lock(self.database, LockMode::RowExclusive)];
        if txn.locks.try_acquire(&lock).is_none() {
            self.cancel.run(txn.locks.acquire(&lock, LockWait::Block(None), Queueing::Fair)).await??;
        }
        Ok(())
    }

    /// Records each published table and partition with rows that a TRUNCATE has emptied.
    pub(in crate::session) async fn record_truncate(&mut self, truncate: &Truncate) -> Result<()> {
        let (catalog, newer, database) = (self.catalog().await?, self.newer_catalog(), self.database);
        if !markers::are_needed(newer.as_ref().unwrap_or(&catalog), database) {
            return Ok(());
        }
        let relations = self.truncated_relations(truncate).await?;
        let descriptors = || relations.iter().filter_map(|id| catalog.relations.get(id));
        let parents: BTreeSet<Oid> = descriptors().filter_map(|relation| Some(relation.partition.as_ref()?.parent)).collect();
        let (all, mut leaves) = (BTreeSet::from_iter(relations.iter().copied()), Vec::new());
        for relation in descriptors().filter(|relation| relation.partitioned.is_none() && !parents.contains(&relation.id)) {
            let holder = relation.partition.as_ref().map_or(relation.id, |of| of.table);
            if let Some(recorder) = self.env.functions.recorders.of_table(&catalog, newer.as_ref(), holder)? {
                leaves.extend(
                    recorder.leaf(&catalog, relation.id)?.map(|leaf| (leaf.encoded_header, levels_within(&catalog, relation.id, &all))),
                );
            }
        }
        for (place, (header, level)) in leaves.iter().enumerate() {
            let change = Change::Truncate {
                level: *level,
                cascades: truncate.cascade,
                restarts: truncate.restart,
                is_last: place + 1 == leaves.len(),
            };
            record(self.transaction().kv.as_mut(), database, header, &change)?;
        }
        Ok(())
    }
}
