//! Decides which indexes may be hash-sharded ([`crate::catalog::sharding`]), and changes their number of shards.
//!
//! Many statements create or copy indexes, or change what a table is. So the check runs at the end of each statement.

use super::DdlRun;
use super::names::quote;
use crate::catalog::colocation::COLUMN_OPTION;
use crate::catalog::descriptor::*;
use crate::catalog::sharding::{PARAMETER, Shards};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};

impl DdlRun<'_> {
    /// Checks the tables that the statement has changed.
    pub(super) fn shards_must_fit(&self, before: &CatalogSnapshot) -> Result<()> {
        for relation in self.changes.changed_relations().filter_map(|changed| self.catalog().relations.get(&changed.id)) {
            self.check_sharded(relation)?;
            let Some((table, old)) = relation.table().zip(before.relations.get(&relation.id).and_then(|old| old.table())) else { continue };
            let has_changed =
                |index: &IndexDescriptor| old.all_indexes().any(|built| built.id == index.id && Shards::of(built) != Shards::of(index));
            if table.storage_id == old.storage_id && table.all_indexes().any(has_changed) {
                return Err(SqlError::unsupported(format!("a change of \"{PARAMETER}\" by this statement")));
            }
        }
        Ok(())
    }

    /// Refuses the sharded indexes that a table cannot have.
    pub(super) fn check_sharded(&self, relation: &RelationDescriptor) -> Result<()> {
        let Some(table) = relation.table() else { return Ok(()) };
        for index in table.all_indexes().filter(|index| Shards::of(index).is_some()) {
            let is_colocated = || relation.options.iter().any(|(name, _)| name == COLUMN_OPTION);
            if relation.divided().is_some() || relation.partition.is_some() {
                return Err(refusal(&index.name, DIVIDED));
            } else if index.deferrable.is_some() || index.exclusion.is_some() || index.without_overlaps {
                return Err(refusal(&index.name, "belong to a deferrable or exclusion constraint"));
            } else if index.id == table.primary.id && is_colocated() {
                return Err(refusal(&index.name, "be the primary key of a co-located table"));
            }
        }
        Ok(())
    }

    /// Stores a table one of whose indexes has been altered. Another number of shards rewrites it.
    pub(super) async fn store_altered_index(&mut self, new: RelationDescriptor) -> Result<()> {
        let old = self.current(new.id)?;
        let shards = |relation: &RelationDescriptor| relation.table().map(|table| table.all_indexes().map(Shards::of).collect::<Vec<_>>());
        if shards(&old) == shards(&new) {
            self.changes.put_relation(new);
            return Ok(());
        }
        if new.materialized.is_some() {
            let error = SqlError::unsupported(format!("a change of \"{PARAMETER}\" on a materialized view"));
            return Err(error.hint("Drop the index, and create it again."));
        }
        self.rewrite(&old, new, &[]).await
    }
}

/// The parameters that shard a new key like `index`.
pub(super) fn parameters_of(index: &IndexDescriptor) -> Vec<StorageOption> {
    index.options.iter().filter(|(name, _)| name == PARAMETER).cloned().collect()
}

const DIVIDED: &str = "belong to a partitioned or REGIONAL BY ROW table";

/// `0A000` if new parameters would shard the index of a partition.
pub(super) fn refuse_on_partition(index: &str, parameters: &[StorageOption]) -> Result<()> {
    if parameters.iter().any(|(name, _)| name == PARAMETER) { Err(refusal(index, DIVIDED)) } else { Ok(()) }
}

fn refusal(index: &str, what: &str) -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("hash-sharded index \"{index}\" cannot {what}"))
        .hint(format!("Omit USING HASH. For an existing index, run ALTER INDEX {} RESET ({PARAMETER}).", quote(index)))
}
