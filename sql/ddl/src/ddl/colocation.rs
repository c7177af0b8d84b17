//! Decides which indexes are co-located ([`crate::catalog::colocation`]).
//!
//! As with sort keys, that happens at the end of each statement, for the indexes that have no entries yet. A change of a table's parameters rewrites the
//! table, so its copy gets the new layout.

use std::collections::BTreeSet;

use super::DdlRun;
use super::constraint::undefined_column;
use super::names::quote;
use crate::catalog::colocation::{Buckets, COLUMN_OPTION, COUNT_DEFAULT, COUNT_OPTION, supports};
use crate::catalog::descriptor::*;
use crate::catalog::locality::TableLocality;
use crate::catalog::sharding::Shards;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::quote_literal;

/// Whether a storage parameter is one of co-location.
pub(super) fn is_parameter(name: &str) -> bool {
    name == COLUMN_OPTION || name == COUNT_OPTION
}

fn parameter<'r>(relation: &'r RelationDescriptor, name: &str) -> Option<&'r str> {
    relation.options.iter().find(|option| option.0 == name).map(|option| option.1.as_str())
}

/// The column and the number of buckets that a relation asks for.
fn wanted(relation: &RelationDescriptor) -> Option<(&str, u16)> {
    let count = parameter(relation, COUNT_OPTION).and_then(|count| count.parse::<f64>().ok());
    Some((parameter(relation, COLUMN_OPTION)?, count.map_or(COUNT_DEFAULT, |count| count.round() as u16)))
}

/// The column that a stored table is co-located by.
fn column_of(table: &TableDescriptor) -> Option<u32> {
    table.primary.buckets.and(table.primary.declared().first()).map(|key| key.column)
}

/// `0A000` if a relation is co-located, for something that such a table cannot be or have.
pub(super) fn refuse(relation: &RelationDescriptor, what: &str) -> Result<()> {
    match wanted(relation) {
        Some(_) => Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("co-located table \"{}\" cannot {what}", relation.name))),
        None => Ok(()),
    }
}

/// `0A000` for the column that a table is co-located by.
pub(super) fn refuse_drop(relation: &RelationDescriptor, column: &str) -> Result<()> {
    if parameter(relation, COLUMN_OPTION) != Some(column) {
        return Ok(());
    }
    let hint = format!("Run ALTER TABLE {} RESET ({COLUMN_OPTION}) first.", quote(&relation.name));
    refuse(relation, &format!("drop column \"{column}\"")).map_err(|error| error.hint(hint))
}

impl DdlRun<'_> {
    /// Stores a relation with new storage parameters. If they change its co-location, its rows move.
    pub(super) async fn store_parameters(&mut self, mut new: RelationDescriptor) -> Result<()> {
        let old = self.current(new.id)?;
        if wanted(&new).is_none() && wanted(&old).is_some() {
            new.options.retain(|(name, _)| !is_parameter(name));
        }
        if wanted(&new) == wanted(&old) {
            self.changes.put_relation(new);
            return Ok(());
        }
        self.check_colocated(&new)?;
        let nullable = wanted(&new).and_then(|(name, _)| new.table()?.column_named(name)).filter(|column| !column.not_null);
        let check = nullable.map(|column| self.not_null_rows(&old, &column.name));
        self.jobs.extend(check);
        let mut meanwhile = new.clone();
        take_over(&mut meanwhile, &old.options);
        self.changes.put_relation(meanwhile);
        self.rewrite(&old, new, &[]).await
    }

    /// Gives the changed tables and their new indexes the buckets that their parameters ask for.
    pub(super) fn assign_buckets(&mut self, before: &CatalogSnapshot) -> Result<()> {
        let is_concerned = |relation: &RelationDescriptor| {
            let has_buckets = |table: &TableDescriptor| table.all_indexes().any(|index| index.buckets.is_some());
            relation.options.iter().any(|(name, _)| is_parameter(name)) || relation.table().is_some_and(has_buckets)
        };
        let changed: BTreeSet<Oid> = self.changes.changed_relations().filter(|relation| is_concerned(relation)).map(|r| r.id).collect();
        for id in changed {
            let Some(stored) = self.catalog().relations.get(&id).cloned() else { continue };
            let storage = stored.table().map(|table| table.storage_id);
            let old = before.relations.get(&id).and_then(|old| old.table()).filter(|old| Some(old.storage_id) == storage);
            let mut relation = stored.as_ref().clone();
            follow_rename(&mut relation, old);
            self.check_colocated(&relation)?;
            assign(&mut relation, old)?;
            if relation != *stored {
                self.changes.put_relation(relation);
            }
        }
        Ok(())
    }

    /// Refuses what a table with these parameters cannot be.
    pub(super) fn check_colocated(&self, relation: &RelationDescriptor) -> Result<()> {
        let Some((name, _)) = wanted(relation) else {
            let message = format!("parameter \"{COUNT_OPTION}\" needs parameter \"{COLUMN_OPTION}\"");
            return parameter(relation, COUNT_OPTION).map_or(Ok(()), |_| Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)));
        };
        let Some(table) = relation.table().filter(|_| relation.partitioned.is_none()) else {
            return refuse(relation, "be partitioned, or be a partition");
        };
        if relation.materialized.is_some() || self.is_temporary(relation) {
            return refuse(relation, "be temporary, or be a materialized view");
        }
        let has_zone = relation.zone.is_some() || table.primary.zone.is_some();
        if has_zone || matches!(relation.locality, Some(TableLocality::Global | TableLocality::ByTable(Some(_)))) {
            return refuse(relation, "have a placement of its own")
                .map_err(|error| error.hint("Configure the database, or use REGIONAL BY ROW."));
        }
        let column = table.column_named(name).filter(|column| !column.hidden).ok_or_else(|| {
            undefined_column(name, &relation.name).detail(format!("Parameter \"{COLUMN_OPTION}\" of the table names it."))
        })?;
        if !supports(column.ty) || column.is_virtual {
            let error = SqlError::unsupported(format!("co-location by column \"{name}\""));
            return Err(error.hint("Use a stored column of an integer type, uuid, text or varchar."));
        }
        if table.primary.constraint.is_some() && table.primary.declared().first().is_none_or(|key| key.column != column.id) {
            let message = format!("the primary key of a table that is co-located by \"{name}\" must begin with that column");
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
        }
        Ok(())
    }

    /// In a cluster of several nodes, proposes co-location where a foreign key joins the beginnings of two primary keys.
    pub(super) fn suggest_colocation(&mut self, child: &RelationDescriptor, parent: &RelationDescriptor, key: &ForeignKeyDescriptor) {
        let first = |relation: &RelationDescriptor, columns: &[u32]| {
            let table = relation.table().filter(|table| table.primary.constraint.is_some() && wanted(relation).is_none());
            let column = table.and_then(|table| table.column(table.primary.declared().first()?.column))?;
            let mut colocated = relation.clone();
            colocated.options.push((COLUMN_OPTION.to_owned(), column.name.clone()));
            let place = columns.iter().position(|id| *id == column.id).filter(|_| self.check_colocated(&colocated).is_ok())?;
            Some((place, format!("ALTER TABLE {} SET ({COLUMN_OPTION} = {})", quote(&relation.name), quote_literal(&column.name))))
        };
        let has_own_key = child.table().is_some_and(|table| table.primary.declared().len() > 1);
        if child.id == parent.id || !has_own_key || self.store.kv().node_count() < 2 {
            return;
        }
        let (Some((place, of_child)), of_parent) = (first(child, &key.columns), first(parent, &key.referenced_columns)) else { return };
        let statements = match (of_parent, parent.table().and_then(column_of)) {
            (Some((same, of_parent)), _) if same == place => format!("{of_parent}; {of_child}"),
            (None, Some(column)) if key.referenced_columns.get(place) == Some(&column) => of_child,
            _ => return,
        };
        let message = format!("transactions on \"{}\" and \"{}\" commit faster if the tables are co-located", parent.name, child.name);
        self.notices.push(("NOTICE", SqlError::new(SqlState::SUCCESS, message).hint(statements)));
    }
}

/// Gives a relation the parameters of co-location that are among `options`.
pub(super) fn take_over(relation: &mut RelationDescriptor, options: &[StorageOption]) {
    relation.options.retain(|(name, _)| !is_parameter(name));
    relation.options.extend(options.iter().filter(|(name, _)| is_parameter(name)).cloned());
}

/// Makes the parameter name the column that the stored rows are co-located by.
fn follow_rename(relation: &mut RelationDescriptor, old: Option<&TableDescriptor>) {
    let renamed = old.and_then(column_of).and_then(|id| relation.table()?.column(id)).map(|column| column.name.clone());
    if let Some((option, name)) = relation.options.iter_mut().find(|option| option.0 == COLUMN_OPTION).zip(renamed) {
        option.1 = name;
    }
}

/// `old`: the table before the statement, if it has the same storage.
fn assign(relation: &mut RelationDescriptor, old: Option<&TableDescriptor>) -> Result<()> {
    let regions = relation.by_row().and_then(|by_row| by_row.numbers().into_iter().max()).unwrap_or(0);
    let regions = u16::try_from(regions).map_err(|_| SqlError::unsupported("co-location in a database that has had so many regions"))?;
    let asked = wanted(relation).and_then(|(name, count)| Some((relation.table()?.column_named(name)?.id, count)));
    let (database, frozen) = (relation.database, relation.clone());
    let RelationKind::Table(table) = &mut relation.kind else { return Ok(()) };
    let buckets = match old {
        Some(old) => old.primary.buckets.map(|old| Buckets::new(database, old.count, old.regions.max(regions))),
        None => {
            lead_with(table, asked.map(|(column, _)| column));
            asked.map(|(_, count)| Buckets::new(database, count, regions))
        }
    };
    table.primary.buckets = buckets;
    let column = column_of(table);
    if column.and_then(|id| table.column(id)).is_some_and(|column| !column.not_null) {
        return refuse(&frozen, "have NULL in that column");
    }
    for index in &mut table.indexes {
        let built = old.and_then(|old| old.indexes.iter().find(|other| other.id == index.id));
        let is_colocated = built.map_or_else(|| fits(index, column), |built| built.buckets.is_some());
        if is_colocated && index.zone.is_some() {
            refuse(&frozen, &format!("have a zone for index \"{}\"", index.name))?;
        }
        index.buckets = buckets.filter(|_| is_colocated);
    }
    Ok(())
}

/// Makes `column` NOT NULL in a table without rows, and the first column of its hidden key if it has one.
fn lead_with(table: &mut TableDescriptor, column: Option<u32>) {
    table.columns.iter_mut().filter(|other| Some(other.id) == column).for_each(|column| column.not_null = true);
    if table.primary.constraint.is_none() && !table.primary.declared().is_empty() {
        let keys = table.primary.keys.len();
        let before_row_id = keys - table.primary.declared().len()..keys - 1;
        table.primary.keys.splice(before_row_id, column.map(|column| IndexKey { column, descending: false, nulls_first: false }));
    }
}

/// Whether an index is a plain one that begins with `column`, in the order of its bytes.
fn fits(index: &IndexDescriptor, column: Option<u32>) -> bool {
    let is_plain =
        index.method.is_none() && !index.inverted && index.exclusion.is_none() && index.deferrable.is_none() && Shards::of(index).is_none();
    let first = index.keys.len() - index.declared().len();
    is_plain && index.declared().first().is_some_and(|key| Some(key.column) == column) && index.locale_of_key(first).is_none()
}
