//! Builds the companions of indexes ([`crate::catalog::companion`]): as the last part of an index build, and after the upgrade.

use std::sync::Arc;

use futures::FutureExt as _;
use meridian_storage::Span;

use super::index_job::find_index;
use super::{Change, Job, Step};
use crate::catalog::colocation::index_spans;
use crate::catalog::companion::CompanionState;
use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::exec::backfill::{IndexWriters, build_companions};
use crate::session::Session;
use crate::session::run::Commit;

/// The spans of an index. None if it has no companion.
fn spans_with_companion(catalog: &CatalogSnapshot, table: Oid, index: u32) -> Vec<Span> {
    let index = find_index(catalog, table, |own| own.id == index && own.companion.is_some());
    let table = catalog.relations.get(&table).and_then(|relation| relation.table());
    table.zip(index).map(|(table, index)| index_spans(table, index)).unwrap_or_default()
}

impl Session {
    /// Builds the companion of an index that only the open transaction knows, if it has one.
    pub(super) async fn build_companion_inside(&mut self, table: Oid, index: u32) -> Result<()> {
        let mut spans = spans_with_companion(&*self.catalog().await?, table, index);
        while let Some(span) = spans.pop() {
            spans.extend(self.build_companion_part(table, index, span, IndexWriters::None).boxed().await?);
        }
        Ok(())
    }

    /// The same beside the writers, in transactions of its own.
    pub(super) async fn build_companion_online(&mut self, table: Oid, index: u32) -> Result<()> {
        let mut spans = spans_with_companion(&*self.db.catalog.present().await?, table, index);
        while let Some(span) = spans.pop() {
            spans.extend(self.in_own_transaction(&Step::Companions { table, index, span }).await?);
        }
        Ok(())
    }

    /// Handles the first entries in `span`, and returns what is left of it.
    pub(super) async fn build_companion_part(&mut self, table: Oid, index: u32, span: Span, writers: IndexWriters) -> Result<Option<Span>> {
        let relation = self.begin_chunk(table).await?;
        // The index may have been dropped or rebuilt meanwhile.
        if !spans_with_companion(&*self.catalog().await?, table, index).iter().any(|own| own.covers(&span)) {
            return Ok(None);
        }
        let (memory, spill) = (self.memory_budget(), self.spill_area());
        let mut lender = self.lender().await?;
        let mut cx = lender.context(Arc::from([]), Commit::Later, memory, spill)?;
        cx.cancel.go_on().await?;
        build_companions(&relation, index, span, writers, &mut cx).boxed().await
    }

    /// Gives an index of an earlier release its companion, beside readers and writers.
    pub async fn add_companion(&mut self, table: Oid, index: u32) -> Result<()> {
        self.in_own_transaction(&Step::BeginCompanion { table, index }).await?;
        let _locks = self.lock_for_build(&[Job::Backfill { table, index }]).await?;
        self.build_companion_online(table, index).await?;
        self.change_catalog_online(Change::Companion { table, index, state: CompanionState::Complete }).await
    }
}
