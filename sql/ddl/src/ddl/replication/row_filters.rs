//! Row filters of publications: `FOR TABLE t WHERE (condition)`.
//!
//! As in PostgreSQL, a filter uses only built-in immutable functions, types and collations. So it depends on its columns alone.

use meridian_sql_catalog::row_filter;
use sqlparser::ast::Expr;

use super::error;
use crate::catalog::descriptor::{ColumnDescriptor, FIRST_USER_OID, Oid, RelationDescriptor};
use crate::catalog::pinned::Definition;
use crate::catalog::pinned::user_objects::has_pins;
use crate::catalog::replication::Publication;
use crate::ddl::DdlRun;
use crate::ddl::pinned::uses_collation;
use crate::ddl::remove::dependents;
use crate::dependency::{called_extensions, of_definition};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{ListChange, PublicationChange};
use crate::rights::check::columns;
use crate::types::{DataType, NO_TYPMOD};

const NO_FUNCTIONS: &str = "User-defined or built-in mutable functions are not allowed.";

/// A table of a publication whose filter reads a column.
struct DependentFilter {
    publication: Oid,
    table: Oid,
    /// What messages call it.
    shown: String,
}

fn invalid_filter(detail: &str) -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "invalid publication WHERE expression").detail(detail)
}

/// The binder checks a filter as the predicate of an index, and its errors say so.
fn in_row_filter(error: SqlError) -> SqlError {
    if error.code == SqlState::INVALID_OBJECT_DEFINITION {
        return invalid_filter(NO_FUNCTIONS);
    }
    if error.message.starts_with("cannot use subquery") {
        return invalid_filter("Subqueries are not allowed.");
    }
    let message = error.message.replace("argument of WHERE", "argument of PUBLICATION WHERE").replace("in index predicates", "in WHERE");
    SqlError { message, ..error }
}

/// The OIDs that a pinned text has behind `marker`.
fn oids_after(pinned: &str, marker: &str) -> impl Iterator<Item = Oid> {
    pinned.split(marker).skip(1).filter_map(|rest| rest.split_once('"')?.0.parse().ok())
}

/// Whether a pinned text has a user's text search configuration or dictionary as a constant.
fn has_text_search_object(pinned: &str) -> bool {
    let has = |oid: Oid, ty: DataType| pinned.contains(&format!("'{oid}'::\"@{}\"", ty.0));
    let mut oids = of_definition(pinned).into_iter().filter(|oid| *oid >= FIRST_USER_OID);
    oids.any(|oid| has(oid, DataType::REGCONFIG) || has(oid, DataType::REGDICTIONARY))
}

impl DdlRun<'_> {
    /// `is_repeated`: the statement has listed the table before.
    pub(super) fn change_row_filter(
        &self,
        publication: &mut Publication,
        change: ListChange,
        relation: &RelationDescriptor,
        condition: Option<&Expr>,
        is_repeated: bool,
    ) -> Result<()> {
        let former = publication.row_filters.remove(&relation.id);
        if is_repeated && (former.is_some() || condition.is_some()) {
            return error(SqlState::DUPLICATE_OBJECT, format!("conflicting or redundant WHERE clauses for table \"{}\"", relation.name));
        }
        let Some(condition) = condition else { return Ok(()) };
        if change == ListChange::Drop {
            return error(SqlState::SYNTAX_ERROR, "cannot use a WHERE clause when removing a table from a publication");
        }
        publication.row_filters.insert(relation.id, self.stored_row_filter(relation, condition)?);
        Ok(())
    }

    fn stored_row_filter(&self, relation: &RelationDescriptor, condition: &Expr) -> Result<String> {
        let mut table = self.holder_of(relation).clone();
        table.name.clone_from(&relation.name);
        let bound = self.analyzer.expression(self.catalog(), Some(&table), condition, DataType::BOOL, NO_TYPMOD, "WHERE");
        let pinned = bound.map_err(in_row_filter)?;
        self.may_use_types_in(&pinned)?;
        let stored = row_filter::with_ids(&pinned, columns(&table))?;
        let ids = row_filter::column_ids(&stored)?;
        let used: Vec<&ColumnDescriptor> = columns(&table).iter().filter(|column| ids.contains(&column.id)).collect();
        self.refuse_user_objects(&pinned, &used).map(|()| stored)
    }

    fn refuse_user_objects(&self, pinned: &str, used: &[&ColumnDescriptor]) -> Result<()> {
        let has_collation = |name: &str| {
            uses_collation(Definition::Condition, pinned, name) || used.iter().any(|column| column.collation.as_deref() == Some(name))
        };
        let mut types = oids_after(pinned, "\"@").map(DataType).chain(used.iter().map(|column| column.ty));
        let detail = if types.any(|ty| ty.is_own() || ty.extension().is_some()) {
            "User-defined types are not allowed."
        } else if has_pins(pinned) {
            "User-defined operators and casts are not allowed."
        } else if oids_after(pinned, "\"@f").next().is_some() || called_extensions(pinned).next().is_some() {
            NO_FUNCTIONS
        } else if has_text_search_object(pinned) {
            "User-defined text search configurations and dictionaries are not allowed."
        } else if self.current_database()?.collations.iter().any(|collation| has_collation(&collation.name)) {
            "User-defined collations are not allowed."
        } else if used.iter().any(|column| column.is_virtual || column.hidden) {
            "System columns and virtual generated columns are not allowed."
        } else {
            return Ok(());
        };
        Err(invalid_filter(detail))
    }

    /// Refuses the filter of a partitioned table whose partitions are published under their own names.
    pub(super) fn check_row_filters(&self, publication: &Publication, changes: &[PublicationChange]) -> Result<()> {
        let mut filtered = publication.row_filters.keys().filter_map(|table| self.catalog().relations.get(table));
        let Some(table) = filtered.find(|table| !publication.is_via_root && self.has_partition_key(table)) else { return Ok(()) };
        let message = match changes {
            [PublicationChange::Options(_)] => {
                format!("cannot set parameter \"publish_via_partition_root\" to false for publication \"{}\"", publication.name)
            }
            _ => format!("cannot use publication WHERE clause for relation \"{}\"", table.name),
        };
        let detail = "WHERE clause cannot be used for a partitioned table when publish_via_partition_root is false.";
        Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message).detail(detail))
    }

    /// The filters of a table and of its partitions that read a column.
    fn row_filters_of_column(&self, table: &RelationDescriptor, name: &str) -> Result<Vec<DependentFilter>> {
        let (mut found, all) = (Vec::new(), self.replication());
        let Some(column) = columns(table).iter().find(|column| column.name == name) else { return Ok(found) };
        for publication in all.publications.iter().filter(|publication| !publication.row_filters.is_empty()) {
            for id in self.partitions_below(table.id)?.into_iter().chain([table.id]) {
                if let Some(filter) = publication.row_filters.get(&id)
                    && row_filter::column_ids(filter)?.contains(&column.id)
                {
                    let shown = format!("publication of table {} in publication {}", self.shown(&self.current(id)?), publication.name);
                    found.push(DependentFilter { publication: publication.id, table: id, shown });
                }
            }
        }
        Ok(found)
    }

    pub(in crate::ddl) fn refuse_retype_under_row_filter(&self, table: &RelationDescriptor, column: &str) -> Result<()> {
        let Some(filter) = self.row_filters_of_column(table, column)?.into_iter().next() else { return Ok(()) };
        let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot alter type of a column used by a publication WHERE clause");
        Err(error.detail(format!("{} depends on column \"{column}\"", filter.shown)))
    }

    /// Before a column is dropped: with CASCADE, its table leaves the publications whose filters read it.
    pub(in crate::ddl) fn drop_column_row_filters(&mut self, table: &RelationDescriptor, column: &str, cascade: bool) -> Result<()> {
        let found = self.row_filters_of_column(table, column)?;
        if found.is_empty() {
            return Ok(());
        }
        if !cascade {
            let what = format!("column {column} of table {}", self.shown(table));
            let lines: Vec<String> = found.iter().map(|filter| format!("{} depends on {what}", filter.shown)).collect();
            let mut error = dependents(&what, &lines.join("\n"));
            // PostgreSQL counts the column of each partition as an object.
            if !self.partitions_below(table.id)?.is_empty() {
                error.message = "cannot drop desired object(s) because other objects depend on them".into();
            }
            return Err(error);
        }
        let mut all = self.replication();
        for publication in &mut all.publications {
            for filter in found.iter().filter(|filter| filter.publication == publication.id) {
                publication.tables.remove(&filter.table);
                publication.row_filters.remove(&filter.table);
            }
        }
        self.tell_cascade(found.into_iter().map(|filter| filter.shown).collect());
        self.store_replication(&all)
    }
}
