//! A table's rows under a new definition: they are written beside the table, which then takes over the copy's storage.

use crate::catalog::descriptor::*;
use crate::catalog::operator_class::has_terms;
use crate::ddl::names::quote;
use crate::ddl::{DdlRun, Job};
use crate::error::{Result, SqlError};

impl DdlRun<'_> {
    /// Fills a copy with the new definition from the old table, and lets that adopt it. `casts`: columns' new values.
    pub(in crate::ddl) async fn rewrite(
        &mut self,
        old: &RelationDescriptor,
        mut new: RelationDescriptor,
        casts: &[(&str, String)],
    ) -> Result<()> {
        if self.demote_folded_primary(&mut new) {
            self.add_hidden_key(&mut new).await?;
        }
        let columns = new.table().map(|t| &t.columns[..]).unwrap_or_default();
        let visible: Vec<&ColumnDescriptor> = columns.iter().filter(|c| c.has_name() && c.generated.is_none()).collect();
        let targets: Vec<String> = visible.iter().map(|c| quote(&c.name)).collect();
        let value = |c: &&ColumnDescriptor| {
            let cast = casts.iter().find(|(column, _)| *column == c.name);
            cast.map_or_else(|| quote(&c.name), |(_, expression)| expression.clone())
        };
        let values: Vec<String> = visible.iter().map(value).collect();
        let source = format!("SELECT {} FROM {}", values.join(", "), self.own_rows(old));
        let insert = match targets.is_empty() {
            // Rows without columns are rows all the same.
            true => format!(" {source}"),
            false => format!(" ({}) OVERRIDING SYSTEM VALUE {source}", targets.join(", ")),
        };
        self.fill_anew(new, &insert).await
    }

    /// Fills a copy of `relation` by `INSERT INTO copy` and `insert`, and lets the relation adopt it.
    pub(in crate::ddl) async fn fill_anew(&mut self, relation: RelationDescriptor, insert: &str) -> Result<()> {
        // Before the copy has another name.
        self.check_colocated(&relation)?;
        self.check_sharded(&relation)?;
        let scratch = self.allocate_storage().await?;
        let table = relation.id;
        // A materialized view reads what its owner may.
        let role = relation.materialized.is_some().then_some(relation.owner);
        let mut copy = relation;
        copy.id = scratch;
        copy.name = format!("meridian_rewrite_{scratch}");
        copy.materialized = None;
        copy.parents.clear();
        copy.heirs.clear();
        copy.triggers = Default::default();
        if let RelationKind::Table(table) = &mut copy.kind {
            table.storage_id = scratch;
            table.foreign_keys.clear();
            table.referenced_by.clear();
            let frozen = table.clone();
            for index in std::iter::once(&mut table.primary).chain(&mut table.indexes) {
                index.name = format!("{}_{scratch}", index.name);
                (index.state, index.damaged) = (IndexState::Public, false);
                // One that was only noted has entries from here on.
                index.inverted = has_terms(&frozen, index);
            }
        }
        let sql = format!("INSERT INTO {}{insert}", self.qualified(&copy));
        self.changes.put_relation(copy);
        self.jobs.push(Job::Rewrite { sql, table, scratch, role });
        self.jobs.push(Job::Adopt { table, scratch });
        Ok(())
    }

    /// After a rewrite: the table takes over columns, indexes and storage of the copy, and keeps its names and references.
    pub(crate) fn adopt(&mut self, table: Oid, scratch: Oid) -> Result<()> {
        let copy = self.current(scratch)?;
        let mut relation = self.current(table)?;
        let (RelationKind::Table(own), RelationKind::Table(new)) = (&mut relation.kind, copy.kind) else {
            return Err(SqlError::internal("a rewrite of no table"));
        };
        let old_storage = own.storage_id;
        let suffix = format!("_{scratch}");
        let rename = |mut index: IndexDescriptor| {
            if let Some(name) = index.name.strip_suffix(&suffix) {
                index.name = name.to_owned();
            }
            index
        };
        own.columns = new.columns;
        own.next_column = new.next_column;
        own.primary = rename(new.primary);
        own.indexes = new.indexes.into_iter().map(rename).collect();
        own.next_index = new.next_index;
        own.checks = new.checks;
        own.storage_id = new.storage_id;
        relation.locality = copy.locality;
        crate::ddl::colocation::take_over(&mut relation, &copy.options);
        if let Some(materialized) = &mut relation.materialized {
            materialized.populated = true;
        }
        self.changes.forget_relation(scratch);
        self.changes.discard_storage(old_storage);
        self.changes.put_relation(relation);
        Ok(())
    }

    /// The rows of a table whose primary key is gone move to hidden keys.
    pub(super) async fn without_primary(&mut self, old: &RelationDescriptor, mut new: RelationDescriptor) -> Result<()> {
        if let RelationKind::Table(table) = &mut new.kind {
            // The index loses its keys, its constraint and the options of that constraint.
            let IndexDescriptor { id, oid, name, unique, include, predicate, state, .. } = std::mem::take(&mut table.primary);
            table.primary = IndexDescriptor { id, oid, name, unique, include, predicate, state, ..IndexDescriptor::default() };
        }
        self.finish_primary(&mut new, &[]).await?;
        // The table keeps its own foreign keys through a rewrite: those that are gone go now.
        let mut meanwhile = old.clone();
        if let (RelationKind::Table(now), RelationKind::Table(next)) = (&mut meanwhile.kind, &new.kind) {
            now.foreign_keys.retain(|key| next.foreign_keys.contains(key));
        }
        self.changes.put_relation(meanwhile);
        self.rewrite(old, new, &crate::ddl::types::conform::conforming_casts(old)).await
    }
}
