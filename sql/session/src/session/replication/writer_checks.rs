//! Refuses the transactions that a stream would publish wrongly. It sees only what a transaction has left, and not the order of its statements.

use std::collections::BTreeMap;

use meridian_sql_logical_replication::reader;
use rustc_hash::FxHashSet;

use crate::catalog::descriptor::Oid;
use crate::catalog::replication::{Definitions, Publication, PublishedTable, markers, published_tables, state};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::session::Session;

impl Session {
    /// Returns the error of one of the checks below, unless all slots of the database get new changes from the change log.
    pub(in crate::session) async fn refuse_unless_recorded(&mut self, refusal: SqlError) -> Result<()> {
        if Definitions::in_database(&self.db.catalog.latest(), self.database).recording.is_none() {
            return Err(refusal);
        }
        let slots = state::slots(&mut reader(&self.db.kv, None)).await?;
        if slots.values().any(|slot| slot.database == self.database && slot.start.is_none()) { Err(refusal) } else { Ok(()) }
    }

    /// What a publication has of the `written` tables, by OID.
    fn published_among(
        &self,
        catalog: &CatalogSnapshot,
        publication: &Publication,
        written: &FxHashSet<Oid>,
    ) -> Result<BTreeMap<Oid, PublishedTable>> {
        let all = published_tables(catalog, self.database, &[publication])?.into_iter();
        Ok(all.filter(|table| written.contains(&table.holder.id)).map(|table| (table.id, table)).collect())
    }

    /// Fails if a statement changes how a table is published whose rows the transaction has written. A table may still be published for the first time.
    pub(in crate::session) fn check_altered_publications(&self, before: &CatalogSnapshot, after: &CatalogSnapshot) -> Result<()> {
        let written = self.env.functions.statistics.monitor().written();
        if written.is_empty() || !markers::are_needed(after, self.database) {
            return Ok(());
        }
        let [committed, before, altered] =
            [&*self.db.catalog.latest(), before, after].map(|catalog| Definitions::in_database(catalog, self.database));
        let (committed, before) = (committed.publications, before.publications);
        for publication in altered.publications.iter().filter(|publication| !before.contains(publication)) {
            let [Some(first), Some(last)] = [&committed, &before].map(|all| all.iter().find(|old| old.id == publication.id)) else {
                continue;
            };
            let [first, last, next] = [first, last, publication].map(|version| self.published_among(after, version, &written));
            let (first, last, next) = (first?, last?, next?);
            let form = |table: &PublishedTable| (table.shown_as.id, table.operations, table.column_list.clone(), table.row_filter.clone());
            let is_changed = |table: &&PublishedTable| last.get(&table.id).map(form) != next.get(&table.id).map(form);
            if let Some(table) = first.values().chain(last.values()).find(is_changed) {
                let (name, table) = (&publication.name, &table.holder.name);
                let message = format!("cannot alter publication \"{name}\" after a write to table \"{table}\" in the same transaction");
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint("Commit the write first."));
            }
        }
        Ok(())
    }

    /// Fails if a TRUNCATE discards storage that the transaction has created and may have written, and a consumer needs those writes.
    pub(in crate::session) fn check_published_truncation(&self, before: &CatalogSnapshot, after: &CatalogSnapshot) -> Result<()> {
        let written = self.env.functions.statistics.monitor().written();
        if written.is_empty() || !markers::are_needed(after, self.database) {
            return Ok(());
        }
        let committed = self.db.catalog.latest();
        let storage = |table: &PublishedTable| (table.holder.table().map(|stored| stored.storage_id), table.partition);
        for publication in Definitions::in_database(after, self.database).publications.iter().filter(|of| !of.operations.truncate) {
            let [first, last, next] = [&*committed, before, after].map(|catalog| self.published_among(catalog, publication, &written));
            let (first, last, next) = (first?, last?, next?);
            let has_other_storage = |all: &BTreeMap<Oid, PublishedTable>, table: &PublishedTable| {
                all.get(&table.id).is_some_and(|other| storage(other) != storage(table))
            };
            if let Some(table) = last.values().find(|table| has_other_storage(&first, table) && has_other_storage(&next, table)) {
                let name = &table.holder.name;
                let message =
                    format!("cannot truncate table \"{name}\" after both writing and truncating or rewriting it in one transaction");
                let detail = format!("Publication \"{}\" does not publish TRUNCATE.", publication.name);
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).detail(detail).hint("Commit first, or use DELETE."));
            }
        }
        Ok(())
    }

    /// Fails if the transaction has written rows that ATTACH or DETACH PARTITION has brought under another row filter.
    fn check_filtered_partitions(&self, before: &CatalogSnapshot, after: &CatalogSnapshot, written: &FxHashSet<Oid>) -> Result<()> {
        if written.is_empty() || !markers::are_needed(after, self.database) {
            return Ok(());
        }
        let former_holder = |id: Oid| before.relations.get(&id).map(|old| old.partition.as_ref().map_or(id, |of| of.table));
        for publication in Definitions::in_database(after, self.database).publications.iter().filter(|of| !of.row_filters.is_empty()) {
            let old = published_tables(before, self.database, &[publication])?;
            for table in published_tables(after, self.database, &[publication])? {
                let Some(former) = former_holder(table.id).filter(|former| *former != table.holder.id) else { continue };
                let is_filtered = table.row_filter.is_some() || old.iter().any(|old| old.id == table.id && old.row_filter.is_some());
                if is_filtered && (written.contains(&former) || written.contains(&table.holder.id)) {
                    let message = "cannot both attach or detach a partition and change its table's rows in one transaction";
                    let detail = format!("Publication \"{}\" has a row filter for it.", publication.name);
                    return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).detail(detail).hint("Use two transactions."));
                }
            }
        }
        Ok(())
    }

    /// Fails if the transaction has both rewritten a table and written its rows, and a consumer can get neither the whole table nor the difference.
    pub(in crate::session) fn check_published_rewrites(&self) -> Result<()> {
        let Some(changes) = self.txn.as_ref().and_then(|txn| txn.changes.as_ref()) else { return Ok(()) };
        let (before, after) = (self.db.catalog.latest(), changes.snapshot());
        let storage = |catalog: &CatalogSnapshot, id: &Oid| Some(catalog.relations.get(id)?.table()?.storage_id);
        let mut written = self.env.functions.statistics.monitor().written();
        self.check_filtered_partitions(&before, after, &written)?;
        written.retain(|id| storage(&before, id).zip(storage(after, id)).is_some_and(|(old, new)| old != new));
        // A load into an empty table is published as its inserts.
        written.retain(|id| self.txn.as_ref().is_none_or(|txn| txn.kv.status().own_write(&markers::of_load(*id)).is_none()));
        if written.is_empty() || !markers::are_needed(after, self.database) {
            return Ok(());
        }
        for publication in Definitions::in_database(after, self.database).publications.iter().filter(|of| !of.operations.truncate) {
            let old = self.published_among(&before, publication, &written)?;
            for (id, table) in self.published_among(after, publication, &written)? {
                if old.get(&id).is_some_and(|old| table.has_unmatched_rows(old))
                    && !table.lineage(after).any(|id| changes.has_truncated(id))
                {
                    let message = format!("cannot both rewrite table \"{}\" and change its rows in one transaction", table.holder.name);
                    let detail =
                        format!("Publication \"{}\" does not publish TRUNCATE, and the table keeps no primary key.", publication.name);
                    return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).detail(detail).hint("Use two transactions."));
                }
            }
        }
        Ok(())
    }
}
