//! REINDEX: an index gets a new number, and with it new entries, in the statement's transaction. Others read and keep the old ones until it commits.
//!
//! That is how `gin` indexes that were only noted come to have entries.

use super::DdlRun;
use super::index::discard;
use super::names::display;
use super::{Job, names};
use crate::catalog::descriptor::*;
use crate::catalog::operator_class::has_terms;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::Reindexed;

impl DdlRun<'_> {
    pub(super) fn reindex(&mut self, of: Reindexed, name: &sqlparser::ast::ObjectName) -> Result<()> {
        let every = |_: &IndexDescriptor| true;
        match of {
            Reindexed::Index => {
                let last = self.split_name(name)?.1;
                let missing = || SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", display(name)));
                let owner = self.find(name)?.ok_or_else(missing)?;
                if self.current(owner)?.name == last {
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{last}\" is not an index")));
                }
                match self.current(owner)?.partition {
                    // What a partition has of an index is rebuilt with the rest of it.
                    Some(of) => {
                        let whole = of.indexes.iter().find(|(_, own)| own.name == last).map(|(whole, _)| *whole);
                        self.rebuild(of.table, |index| Some(index.oid) == whole)
                    }
                    None => self.rebuild(owner, |index| index.name == last),
                }
            }
            Reindexed::Table => {
                let last = self.split_name(name)?.1;
                let no_table = |error: SqlError| match error.code {
                    SqlState::WRONG_OBJECT_TYPE => SqlError::new(error.code, format!("\"{last}\" is not a table or materialized view")),
                    _ => error,
                };
                let (relation, table) = self.table(name).map_err(no_table)?;
                if table.indexes.is_empty() && table.primary.constraint.is_none() {
                    self.notice(SqlState::SUCCESS, format!("table \"{}\" has no indexes to reindex", relation.name));
                }
                self.rebuild(relation.id, every)
            }
            Reindexed::Schema => {
                let schema = self.schema_oid(&self.split_name(name)?.1)?;
                self.rebuild_all(|relation| relation.schema == schema)
            }
            Reindexed::Database | Reindexed::System => {
                let database = self.database;
                let current = self.catalog().databases.get(&database).map(|d| d.name.clone());
                if names::parts(name)?.last() != current.as_ref() {
                    let message = "can only reindex the currently open database";
                    return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
                }
                if of == Reindexed::System { Ok(()) } else { self.rebuild_all(|relation| relation.database == database) }
            }
        }
    }

    /// Gives an index without entries an id from `new_storage::unique_index_id`.
    pub(crate) fn renumber_index(&mut self, table: Oid, index: u32, id: u32) -> Result<()> {
        let mut relation = self.current(table)?;
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("an index of no table")) };
        let index = table.indexes.iter_mut().find(|own| own.id == index).ok_or_else(|| SqlError::internal("the new index is gone"))?;
        discard(self.changes, table.storage_id, index);
        index.id = id;
        self.changes.note_new_storage(crate::catalog::keys::index_prefix(table.storage_id, id));
        self.changes.put_relation(relation);
        Ok(())
    }

    fn rebuild_all(&mut self, wanted: impl Fn(&RelationDescriptor) -> bool) -> Result<()> {
        let tables = self.catalog().relations.values().filter(|r| r.table().is_some() && r.partition.is_none() && wanted(r));
        let tables: Vec<Oid> = tables.map(|r| r.id).collect();
        tables.into_iter().try_for_each(|table| self.rebuild(table, |_| true))
    }

    /// The primary index holds the rows themselves, so there is nothing that it could be made from.
    fn rebuild(&mut self, table: Oid, wanted: impl Fn(&IndexDescriptor) -> bool) -> Result<()> {
        let id = self.current(table)?.partition.map_or(table, |of| of.table);
        self.revalidate_bounds(id)?;
        let mut relation = self.current(id)?;
        let RelationKind::Table(table) = &mut relation.kind else { return Ok(()) };
        let frozen = table.clone();
        let mut jobs = vec![];
        // The table cannot be written until all of its indexes have this node's sort keys.
        for index in table.indexes.iter_mut().filter(|i| wanted(i) || i.other_sort_key_version().is_some()) {
            index.inverted = has_terms(&frozen, index);
            if index.is_noted() {
                continue;
            }
            discard(self.changes, frozen.storage_id, index);
            (index.id, index.state) = (table.next_index, IndexState::WriteOnly);
            index.add_companion(&frozen, self.catalog().forms.get());
            table.next_index += 1;
            jobs.push(Job::Backfill { table: id, index: index.id });
        }
        if !jobs.is_empty() {
            self.changes.put_relation(relation);
            self.jobs.extend(jobs);
        }
        Ok(())
    }
}
