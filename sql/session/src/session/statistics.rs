//! ANALYZE (and VACUUM ANALYZE): has what the planner knows of a table's rows found out anew ([`crate::statistics`]).

use std::sync::Arc;

use meridian_sql_jobs::{JobId, JobKind};
use sqlparser::ast;

use super::Session;
use super::api::ResultSink;
use super::ddl::index_job::find_index;
use super::environment::Names;
use super::index_job::submit_vector_rebuild;
use crate::catalog::descriptor::{Oid, RelationDescriptor, TableDescriptor};
use crate::catalog::locality::is_confined;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::TableStatistics;
use crate::catalog::system_18;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::monitor::{AccessCounts, LongCommand, TableAccess};
use crate::front::AnalyzedTable;
use crate::rights::{Privileges, Rights};
use crate::statistics::gather::Gatherer;
use crate::types::release::Release;

type Notices = Vec<(&'static str, SqlError)>;

/// Columns that are named must be there, once. All of them are looked at anyway.
fn check_columns(relation: &RelationDescriptor, names: &[String]) -> Result<()> {
    for (at, name) in names.iter().enumerate() {
        let of_relation = format!("column \"{name}\" of relation \"{}\"", relation.name);
        if relation.table().is_some_and(|table| table.column_named(name).is_none_or(|column| column.hidden)) {
            return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, format!("{of_relation} does not exist")));
        }
        if names[..at].contains(name) {
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, format!("{of_relation} appears more than once")));
        }
    }
    Ok(())
}

fn is_system_relation(name: &ast::ObjectName) -> bool {
    let parts: Vec<&str> = name.0.iter().filter_map(|part| Some(part.as_ident()?.value.as_str())).collect();
    match parts[..] {
        [relation] => system_18::find("pg_catalog", relation).is_some(),
        [.., schema, relation] => system_18::find(schema, relation).is_some(),
        [] => false,
    }
}

impl Session {
    /// VACUUM: versions are collected by every node on its own; statistics and vector indexes are what is left to do.
    pub(super) async fn vacuum(&mut self, analyze: bool, tables: &[AnalyzedTable], alone: bool, sink: &mut dyn ResultSink) -> Result<()> {
        if !alone || self.txn.as_ref().is_some_and(|t| t.explicit) {
            return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, "VACUUM cannot run inside a transaction block"));
        }
        if !analyze && tables.iter().any(|table| !table.columns.is_empty()) {
            let message = "ANALYZE option must be specified when a column list is provided";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if analyze {
            self.gather_statistics(tables, "vacuum", sink).await?;
        } else {
            let (maintained, _) = self.maintained_tables(tables, "vacuum").await?;
            self.rebuild_vector_indexes(&maintained).await?;
        }
        sink.complete("VACUUM").await
    }

    /// CLUSTER: the order of rows is that of their primary key, whatever index is named.
    pub(super) async fn cluster(&mut self, table: Option<&ast::ObjectName>, index: Option<&str>, sink: &mut dyn ResultSink) -> Result<()> {
        let Some(table) = table else { return sink.complete("CLUSTER").await };
        let relation = self.relation(table).await?;
        let catalog = self.catalog_of_rights().await?;
        let (rights, present) =
            (Rights::new(&catalog, self.database, self.env.role), catalog.relations.get(&relation.id).unwrap_or(&relation));
        if !rights.maintains(present) {
            return if Release::is_18() { rights.need(present, Privileges::MAINTAIN) } else { rights.own(present) };
        }
        let Some(descriptor) = relation.table() else {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", relation.name)));
        };
        if let Some(index) = index.filter(|index| !descriptor.all_indexes().any(|i| i.name == **index)) {
            let message = format!("index \"{index}\" for table \"{}\" does not exist", relation.name);
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
        }
        let notice = SqlError::new(SqlState::WARNING, "CLUSTER has no effect here");
        self.send_notices(vec![("NOTICE", notice)], sink).await?;
        sink.complete("CLUSTER").await
    }

    /// ANALYZE.
    pub(super) async fn analyze(&mut self, tables: &[AnalyzedTable], sink: &mut dyn ResultSink) -> Result<()> {
        self.gather_statistics(tables, "analyze", sink).await?;
        sink.complete("ANALYZE").await
    }

    /// The relation of this name. `None`: a system catalog, which is computed when it is read and has no rows to vacuum or analyze.
    async fn stored_relation(&mut self, name: &ast::ObjectName) -> Result<Option<Arc<RelationDescriptor>>> {
        match self.relation(name).await {
            Err(error) if error.code == SqlState::UNDEFINED_TABLE && is_system_relation(name) => Ok(None),
            found => found.map(Some),
        }
    }

    /// The named tables, or all, that the role may maintain, and a warning for each of the others.
    async fn maintained_tables(&mut self, tables: &[AnalyzedTable], word: &str) -> Result<(Vec<Arc<RelationDescriptor>>, Notices)> {
        let catalog = self.catalog().await?;
        let mut wanted: Vec<Arc<RelationDescriptor>> = if tables.is_empty() {
            catalog.relations.values().filter(|r| r.database == self.database && r.table().is_some()).cloned().collect()
        } else {
            let mut found = vec![];
            for table in tables {
                let Some(relation) = self.stored_relation(&table.name).await? else { continue };
                check_columns(&relation, &table.columns)?;
                found.push(relation);
            }
            found
        };
        let present = self.catalog_of_rights().await?;
        let rights = Rights::new(&present, self.database, self.env.role);
        let owns_all = present.databases.get(&self.database).is_some_and(|database| rights.has(database.owner));
        let mut skipped = vec![];
        wanted.retain(|relation| {
            let may = owns_all || rights.maintains(present.relations.get(&relation.id).unwrap_or(relation));
            if !may {
                let message = match Release::is_18() {
                    true => format!("permission denied to {word} \"{}\", skipping it", relation.name),
                    false => format!("skipping \"{}\" --- only table or database owner can {word} it", relation.name),
                };
                skipped.push(("WARNING", SqlError::new(SqlState::WARNING, message)));
            }
            may
        });
        Ok((wanted, skipped))
    }

    async fn gather_statistics(&mut self, tables: &[AnalyzedTable], word: &str, sink: &mut dyn ResultSink) -> Result<()> {
        let (catalog, (wanted, skipped)) = (self.catalog().await?, self.maintained_tables(tables, word).await?);
        self.send_notices(skipped, sink).await?;
        let mut found = vec![];
        for relation in &wanted {
            if let Some(table) = relation.table() {
                found.push(self.table_statistics(&catalog, relation, table).await?);
            }
        }
        self.db.catalog.set_statistics(&found).await?;
        wanted.iter().for_each(|relation| self.db.changes.reset(relation.id));
        self.rebuild_vector_indexes(&wanted).await
    }

    /// Submits the rebuilds that are due, and waits for them unless they could be waiting for this transaction's locks.
    async fn rebuild_vector_indexes(&mut self, tables: &[Arc<RelationDescriptor>]) -> Result<()> {
        let (db, mut indexes) = (self.db.clone(), Vec::new());
        for relation in tables.iter().filter(|_| db.jobs.handles(JobKind::VectorRebuild)) {
            let all = relation.table().into_iter().flat_map(|table| &table.indexes);
            indexes.extend(all.filter(|index| index.metric().is_some()).map(|index| (relation.id, index.oid)));
        }
        for (table, index) in indexes {
            // An earlier rebuild may have trained on fewer rows.
            self.await_rebuild(index).await?;
            self.newest_shared().await?;
            let (own, catalog) = (self.catalog().await?, db.catalog.latest());
            let Some((relation, index)) = catalog.relations.get(&table).zip(find_index(&catalog, table, |own| own.oid == index)) else {
                continue;
            };
            if catalog.outgrown_codebook(relation, index).is_some() || self.gatherer(&own, table)?.has_drifted(relation, index).await? {
                submit_vector_rebuild(&db, &catalog, relation, index).await?;
                self.await_rebuild(index.oid).await?;
            }
        }
        Ok(())
    }

    async fn await_rebuild(&mut self, index: Oid) -> Result<()> {
        if self.transaction().locks.count() == 0 {
            let id = JobId::new(JobKind::VectorRebuild, index.into());
            self.cancel.run(self.db.jobs.wait(id, |job| job.is_paused || job.is_failing())).await??;
        }
        Ok(())
    }

    async fn table_statistics(
        &mut self,
        catalog: &Arc<CatalogSnapshot>,
        relation: &RelationDescriptor,
        table: &TableDescriptor,
    ) -> Result<TableStatistics> {
        let progress = self.show_progress(LongCommand::Analyze, relation.id);
        let found = self.gatherer(catalog, relation.id)?.table_with_progress(relation, table, progress.monitor()).await?;
        progress.monitor().count(relation.id, TableAccess::Analyze, AccessCounts::ONCE);
        Ok(found)
    }

    fn gatherer(&mut self, catalog: &Arc<CatalogSnapshot>, table: Oid) -> Result<Gatherer<'_>> {
        let Names { lookup, expressions, .. } = self.names(catalog);
        let at = self.env.now_micros(&self.db);
        let (session, target) = (self.env.view.clone(), self.env.settings.statistics_target());
        let (kv, cancel) = (self.db.kv.clone(), self.cancel.clone());
        self.transaction().kv.begin_statement();
        let Some(txn) = &mut self.txn else { return Err(SqlError::internal("no transaction")) };
        Ok(Gatherer {
            txn: txn.kv.as_mut(),
            kv,
            cancel,
            rng: &mut self.env.rng,
            session,
            lookup,
            expressions,
            target,
            at,
            by_itself: false,
            confined: is_confined(catalog, table),
        })
    }
}
