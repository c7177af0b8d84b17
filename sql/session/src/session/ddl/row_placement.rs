//! The last step of a schema change that concerns region keys or regional sequences: it brings rows, counters and key owners in line with the catalog.

use std::collections::BTreeSet;

use meridian_sql_ddl::has_row_placement;
use meridian_txn::api::LockMode;

use super::{Change, Changed, Notices};
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::locality::regional_sequence::{KeyOwners, KeyOwnership, PARAMETER, wanted_regions};
use crate::catalog::store::CatalogChanges;
use crate::ddl::{Job, quote};
use crate::error::{Result, SqlError, SqlState};
use crate::session::Session;

fn sequences_of(table: &RelationDescriptor) -> impl Iterator<Item = Oid> + '_ {
    table.table().into_iter().flat_map(|table| &table.columns).filter_map(|column| column.owned_sequence)
}

impl Session {
    /// Records the relations of one step for [`Session::settle_row_placement`]. `changes` is not flushed yet.
    pub(super) fn note_altered(&mut self, step: &Changed, changes: &CatalogChanges) {
        let Some(altered) = &mut self.altered else { return };
        let rewritten = step.jobs.iter().filter_map(|job| if let Job::Rewrite { table, .. } = job { Some(*table) } else { None });
        for id in changes.changed_relations().map(|relation| relation.id).chain(rewritten) {
            let mut versions =
                [&*step.before, changes.snapshot()].into_iter().filter_map(|catalog| Some((catalog, catalog.relations.get(&id)?)));
            if versions.any(|(catalog, relation)| has_row_placement(catalog, relation)) {
                altered.entry(id).or_insert_with(|| step.before.relations.get(&id).cloned());
            }
        }
    }

    /// Whether the running statement needs [`Session::settle_row_placement`].
    pub(super) fn alters_row_placement(&self) -> bool {
        self.altered.as_ref().is_some_and(|altered| !altered.is_empty())
    }

    pub(super) async fn settle_row_placement(&mut self, notices: &mut Notices) -> Result<()> {
        let (altered, locking) = (self.altered.take().unwrap_or_default(), self.transaction().ddl);
        // No row may be written, and no value drawn, under the old rules from here on.
        let stronger = &mut self.transaction().ddl;
        (stronger.tables, stronger.named) = (locking.tables.max(Some(LockMode::ShareRowExclusive)), None);
        let settled = self.change_catalog(Change::RegionKeys(&altered)).await?;
        notices.extend(settled.notices);
        let (catalog, mut sequences) = (self.catalog().await?, BTreeSet::new());
        for (new, old) in altered.iter().filter_map(|(id, old)| Some((catalog.relations.get(id)?, old.as_deref()))) {
            if new.database == self.database {
                sequences.extend(sequences_of(new).chain([new.id]));
                self.assign_key_owners(new, old).await?;
            } else if sequences_of(new).next().is_some() && old.map(wanted_regions) != Some(wanted_regions(new)) {
                let notice =
                    SqlError::new(SqlState::SUCCESS, format!("the sequences of table \"{}\" have no counter in the new region", new.name));
                notices.push((
                    "NOTICE",
                    notice.hint(format!("Connect to its database, and run ALTER TABLE ... SET ({PARAMETER} = on) again.")),
                ));
            }
        }
        for sequence in sequences {
            self.assign_counters(sequence).await?;
        }
        for job in settled.jobs {
            self.job(job).await?;
        }
        self.transaction().ddl = locking;
        Ok(())
    }

    /// RS1 holds at once for new owners, because no row lies above their floor.
    async fn assign_key_owners(&mut self, relation: &RelationDescriptor, old: Option<&RelationDescriptor>) -> Result<()> {
        let (Some(table), regions, former) = (relation.table(), wanted_regions(relation), old.and_then(KeyOwners::of)) else {
            return Ok(());
        };
        let column = KeyOwners::key_column(relation).and_then(|id| table.column(id));
        let Some(column) = column.filter(|column| column.owned_sequence.is_some() && !regions.is_empty()) else {
            if former.is_some() {
                self.change_catalog(Change::KeyOwnership(relation.id, None)).await?;
            }
            return Ok(());
        };
        // The table may have had another key or locality in an earlier step, and no claims then. So a rewrite assigns the owners again.
        let is_rewritten = old.and_then(RelationDescriptor::table).is_none_or(|old| old.storage_id != table.storage_id);
        if !is_rewritten && former.is_some_and(|former| former.column == column.id && former.regions == regions) {
            return Ok(());
        }
        let catalog = self.catalog().await?;
        let query = format!("SELECT pg_catalog.max({}) FROM {}", quote(&column.name), self.qualified_name(&catalog, relation));
        let floor = self.first_row(&query).await?.and_then(|row| row.first()?.as_i64()).unwrap_or(i64::MIN);
        let ownership = KeyOwnership { column: column.id, floor, regions: regions.clone() };
        self.change_catalog(Change::KeyOwnership(relation.id, Some(ownership))).await?;
        // A region that has drawn few values would go on below the floor.
        match column.owned_sequence {
            Some(sequence) => self.replace_counters(sequence, &regions).await,
            None => Ok(()),
        }
    }
}
