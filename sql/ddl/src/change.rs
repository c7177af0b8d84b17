//! The changes of the catalog that a session asks for: statements, and the steps that follow their work on rows.

use std::sync::Arc;

use futures::future::BoxFuture;

use crate::catalog::companion::CompanionState;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::locality::regional_sequence::KeyOwnership;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::Descriptor;
use crate::catalog::xmin::XminTracking;
use crate::ddl::DdlRun;
use crate::error::Result;
use crate::front::Ddl;
use crate::{Altered, CodebookChange};

/// What changes the catalog.
#[derive(Clone)]
pub enum Change<'a> {
    /// A statement.
    Statement(&'a Ddl),
    /// The end of a rewrite.
    Adopt { table: Oid, scratch: Oid },
    /// The end of ATTACH PARTITION.
    BecomePartition { table: Oid, parent: Oid },
    /// The end of DETACH PARTITION.
    LeaveTable { partition: Oid, copy: Oid },
    /// An index that is about to be ingested gets an id that is never used again.
    Renumber { table: Oid, index: u32, id: u32 },
    /// An index has been filled.
    Publish { table: Oid, index: u32 },
    /// An index disagrees with its table.
    Invalidate { table: Oid, index: u32 },
    /// An index gets a companion, or that is complete.
    Companion { table: Oid, index: u32, state: CompanionState },
    /// Filling an index has failed.
    RemoveUnfilled { table: Oid, index: u32 },
    /// A statement has named the `xmin` of a table. `initial`: that of its present rows.
    TrackXmin { table: Oid, initial: u32, writer: Option<u32> },
    /// The composite values of a table get the marks of their trailing blanks.
    MarkPadded { table: Oid },
    /// A vector index of a table gets other centroids.
    Codebook(Oid, CodebookChange),
    /// The end of a statement that has changed these relations.
    RegionKeys(&'a Altered),
    /// A sequence gets counters in these regions.
    CounterRegions(Oid, Vec<i32>),
    /// The keys of a table get owners, or lose them.
    KeyOwnership(Oid, Option<KeyOwnership>),
    /// All temporary objects go, and what depends on them.
    DiscardTemporary,
    /// These go without a word, and what depends on them.
    Discard(Vec<Oid>),
    /// Pins the definitions of an earlier release. The function returns the new descriptor.
    Pin(Arc<dyn Fn(&Arc<CatalogSnapshot>) -> Result<Option<Descriptor>> + Send + Sync>),
}

impl Change<'_> {
    /// Carries it out, and returns the command tag of a statement.
    pub fn apply<'r>(self, run: &'r mut DdlRun<'_>) -> BoxFuture<'r, Result<String>>
    where
        Self: 'r,
    {
        Box::pin(run.carry_out(self))
    }
}

impl DdlRun<'_> {
    async fn carry_out(&mut self, change: Change<'_>) -> Result<String> {
        match change {
            Change::Statement(ddl) => {
                return Box::pin(self.execute(ddl)).await;
            }
            Change::Adopt { table, scratch } => {
                self.adopt(table, scratch)?;
                Box::pin(self.settle_partitions(table)).await?;
            }
            Change::BecomePartition { table, parent } => {
                let before = self.changes.snapshot().clone();
                Box::pin(self.become_partition(table, parent)).await?;
                self.renumber_pinned_columns(&before, table)?;
            }
            Change::LeaveTable { partition, copy } => {
                let before = self.changes.snapshot().clone();
                self.leave_table(partition, copy)?;
                self.renumber_pinned_columns(&before, partition)?;
            }
            Change::Pin(pinned) => match pinned(&Arc::new(self.changes.snapshot().clone()))? {
                Some(Descriptor::Relation(relation)) => self.changes.put_relation(*relation),
                Some(other) => self.changes.put(other),
                None => {}
            },
            Change::TrackXmin { table, initial, writer } => self.track_xmin(table, initial, writer),
            Change::Renumber { table, index, id } => self.renumber_index(table, index, id)?,
            Change::Publish { table, index } => self.publish_index(table, index),
            Change::Invalidate { table, index } => self.invalidate_index(table, index),
            Change::Companion { table, index, state } => self.set_companion(table, index, state),
            Change::RemoveUnfilled { table, index } => self.remove_unfilled_index(table, index),
            Change::MarkPadded { table } => Box::pin(self.conform_padded_columns(table)).await?,
            Change::Codebook(table, change) => Box::pin(self.change_codebook(table, change)).await?,
            Change::RegionKeys(altered) => self.settle_region_keys(altered)?,
            Change::CounterRegions(id, counter_regions) => {
                let sequence = RelationDescriptor { counter_regions, ..self.current(id)? };
                self.changes.put_relation(sequence);
            }
            Change::KeyOwnership(id, key_ownership) => {
                let table = RelationDescriptor { key_ownership, ..self.current(id)? };
                self.changes.put_relation(table);
            }
            Change::DiscardTemporary => {
                let before = self.changes.snapshot().clone();
                self.discard_temporary_schema()?;
                Box::pin(self.drop_orphans(&before)).await?;
            }
            Change::Discard(relations) => {
                let before = self.changes.snapshot().clone();
                self.discard(&relations)?;
                Box::pin(self.drop_orphans(&before)).await?;
            }
        }
        Ok(String::new())
    }

    fn track_xmin(&mut self, table: Oid, initial: u32, writer: Option<u32>) {
        let Some(relation) = self.changes.snapshot().relations.get(&table).filter(|relation| relation.initial_xmin().is_none()) else {
            return;
        };
        let mut relation = (**relation).clone();
        relation.xmin_tracking = relation.table().map(|table| XminTracking { storage: table.storage_id, initial, writer });
        self.changes.put_relation(relation);
    }
}
