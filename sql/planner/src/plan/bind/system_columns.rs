//! The system columns `ctid`, `xmin` and `xmax`, as expressions over a table's columns.
//!
//! | | a row that is read | in RETURNING |
//! |---|---|---|
//! | `ctid` | the encoded primary key and a checksum of the columns (`functions::ctid`) | the same |
//! | `xmin` | the ID stored in the row (`catalog::xmin`) | this transaction's ID; for DELETE the stored one |
//! | `xmax` | refused | 0 for a new row; this transaction's ID for a row that is deleted, or that ON CONFLICT updates |

use std::sync::Arc;

use meridian_clock::controls::Control;
use sqlparser::tokenizer::Span;

use super::Binder;
use super::expr::call_expr;
use super::scope::RelEntry;
use super::select::filter;
use crate::catalog::descriptor::{RelationDescriptor, RelationKind};
use crate::catalog::xmin::XMIN_COLUMN;
use crate::error::{Result, SqlState};
use crate::functions::ctid::CTID;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::plan::system_column::{CURRENT_XID, REQUIRE_UNCHANGED, ROW_CHECKSUM, UNRECORDED_XMIN, UNTRACKED_XMIN};
use crate::rights::Privileges;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// Which version of a row a relation in scope stands for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RowVersion {
    /// One that a scan reads, with the column of its stored ID if the table records any.
    Stored(Option<ColId>),
    /// The same in the RETURNING of DELETE.
    Deleted(Option<ColId>),
    /// One that INSERT has written. With `DO UPDATE`, the column tells whether it has replaced another.
    Inserted(Option<ColId>),
    /// One that UPDATE has written.
    Updated,
    /// One that MERGE or ON CONFLICT has found. Those read no stored ID.
    Matched,
}

/// What the system columns of a relation in scope are made of.
#[derive(Clone, Debug)]
pub(crate) struct SystemRow {
    table: Arc<RelationDescriptor>,
    /// The columns of the primary key, in its order.
    key: Vec<ColId>,
    /// The visible columns that are not in the key.
    others: Vec<ColId>,
    version: RowVersion,
    /// The statement has named its `ctid`.
    uses_ctid: bool,
    /// It has done so in a condition.
    tests_ctid: bool,
    /// The condition under which the row exists, for `old` and `new` in RETURNING.
    exists: Option<Expr>,
}

/// The table at the bottom of some filters.
fn scanned_table(rel: &mut Rel) -> Option<&mut TableRel> {
    match rel {
        Rel::Table(table) => Some(table),
        Rel::Filter { input, .. } => scanned_table(input),
        _ => None,
    }
}

fn xid(value: u32) -> Expr {
    Expr::Const { value: Datum::Oid(value), ty: DataType::XID }
}

fn current_xid() -> Expr {
    call_expr(&CURRENT_XID, Vec::new(), DataType::XID)
}

/// Replaces `xmax = 0` and `xmax <> 0` of an upsert by its flag, so that the transaction needs no ID.
pub(super) fn simplify_xmax_tests(expr: &mut Expr) {
    if let Expr::Call { function, args, .. } = expr
        && let [Expr::Case { branches, otherwise: Some(otherwise), .. }, Expr::Const { value: Datum::Oid(0) | Datum::Int4(0), .. }] =
            &args[..]
        && let ([(updated @ Expr::Column { .. }, Expr::ExecutorCall { function: then, .. })], Expr::Const { value: Datum::Oid(0), .. }) =
            (&branches[..], &**otherwise)
        && *then == FunctionRef(&CURRENT_XID)
    {
        match function.0.name {
            "xideq" | "xideqint4" => *expr = Expr::IsBool { input: Box::new(updated.clone()), value: Some(true), negated: true },
            "xidneq" | "xidneqint4" => *expr = Expr::IsBool { input: Box::new(updated.clone()), value: Some(true), negated: false },
            _ => {}
        }
    }
    children_mut(expr, &mut simplify_xmax_tests);
}

impl Binder<'_> {
    /// Gives `entry` system columns. `row` has all columns of the table, in the order of its descriptor.
    pub(super) fn add_system_columns(&mut self, entry: &RelEntry, table: &Arc<RelationDescriptor>, row: &[ColId], version: RowVersion) {
        let (Some(first), Some(stored)) = (entry.cols.first(), table.table()) else { return };
        let column = |id: u32| row.get(stored.columns.iter().position(|column| column.id == id)?).copied();
        let key: Option<Vec<ColId>> = stored.primary.keys.iter().map(|key| column(key.column)).collect();
        if let Some(key) = key.filter(|key| !key.is_empty()) {
            let others = stored
                .columns
                .iter()
                .zip(row)
                .filter(|(column, id)| !column.hidden && !column.is_virtual && !key.contains(id))
                .map(|(_, id)| *id)
                .collect();
            self.system_rows.insert(
                first.id,
                SystemRow { table: table.clone(), key, others, version, uses_ctid: false, tests_ctid: false, exists: None },
            );
        }
    }

    /// The same for the rows that `rel` scans. Returns the column that the scan gains for the stored ID, if the table records any.
    pub(super) fn add_scanned_system_columns(&mut self, rel: &mut Rel, entry: &RelEntry) -> Option<ColId> {
        let scan = scanned_table(rel)?;
        let row: Vec<ColId> = scan.cols.iter().map(|col| col.0).collect();
        let stored = scan.table.initial_xmin().map(|_| self.column("xmin", DataType::XID, NO_TYPMOD));
        scan.cols.extend(stored.map(|id| (id, XMIN_COLUMN)));
        self.add_system_columns(entry, &scan.table, &row, RowVersion::Stored(stored));
        stored
    }

    /// A table in FROM.
    pub(super) fn table_in_from(&mut self, relation: &Arc<RelationDescriptor>, schema: &str) -> Result<(Rel, RelEntry)> {
        let (mut rel, mut entry) = self.table(relation, schema)?;
        let computed = self.separate_virtual_columns(&mut entry);
        if let (Some(stored), Some((_, cols))) = (self.add_scanned_system_columns(&mut rel, &entry), &mut entry.table) {
            cols.push((stored, XMIN_COLUMN));
        }
        Ok((self.with_columns(rel, computed), entry))
    }

    fn system_row(&mut self, entry: &RelEntry) -> Option<&mut SystemRow> {
        self.system_rows.get_mut(&entry.cols.first()?.id)
    }

    /// Gives `entry` the system columns of `original` where `exists` holds, and NULL elsewhere.
    pub(super) fn add_optional_system_columns(&mut self, entry: &RelEntry, original: &RelEntry, exists: &Expr) {
        if let (Some(first), Some(row)) = (entry.cols.first(), self.system_row(original).cloned()) {
            self.system_rows.insert(first.id, SystemRow { exists: Some(exists.clone()), ..row });
        }
    }

    /// From here on `entry` stands for another version of its rows.
    pub(super) fn set_row_version(&mut self, entry: &RelEntry, version: RowVersion) {
        if let Some(row) = self.system_row(entry) {
            row.version = version;
        }
    }

    /// The locked rows of the target of UPDATE or DELETE. PostgreSQL does not change a row that it has found by `ctid` if another transaction has
    /// updated it since, because the new version has another `ctid`. Here an update to equal values keeps the `ctid`, so the statement runs again on a new snapshot.
    pub(super) fn unchanged_if_found_by_ctid(&mut self, locked: Rel, target: &RelEntry) -> Rel {
        let Some(row) = self.system_row(target).filter(|row| row.uses_ctid).cloned() else { return locked };
        filter(locked, call_expr(&REQUIRE_UNCHANGED, self.table_and_key(&row), DataType::BOOL))
    }

    /// The conditions that do the same for the rows that SELECT locks.
    pub(super) fn unchanged_conditions(&self, targets: &[LockRel]) -> Vec<Expr> {
        let row_of = |target: &LockRel| target.cols.iter().find_map(|(id, _)| self.system_rows.get(id)).filter(|row| row.tests_ctid);
        targets.iter().filter_map(row_of).map(|row| call_expr(&REQUIRE_UNCHANGED, self.table_and_key(row), DataType::BOOL)).collect()
    }

    /// Whether PostgreSQL has system columns for it: for every relation but a view.
    fn has_system_columns(&self, entry: &RelEntry) -> bool {
        let is_view = |relation: &Arc<RelationDescriptor>| matches!(relation.kind, RelationKind::View(_)) && relation.partition.is_none();
        entry.oid.is_some_and(|oid| !self.cx.catalog.relations.get(&oid).is_some_and(is_view))
    }

    /// `ctid`, `xmin`, `xmax`, `cmin` or `cmax` of one of `entries`. `None`: none of them has system columns.
    pub(super) fn tuple_column(&mut self, name: &str, entries: &[RelEntry], span: Span) -> Result<Option<Expr>> {
        let mut tables = entries.iter().filter(|entry| self.has_system_columns(entry));
        let Some(entry) = tables.next() else { return Ok(None) };
        if tables.any(|other| other.name != "excluded") {
            return self.fail(span, SqlState::AMBIGUOUS_COLUMN, format!("column reference \"{name}\" is ambiguous"));
        }
        if matches!(name, "cmin" | "cmax") {
            return self.unsupported(span, format!("system column {name}"));
        }
        let in_condition = self.is_binding_condition_over(entry);
        let Some(row) = self.system_row(entry) else { return self.unsupported(span, format!("system column {name} here")) };
        row.tests_ctid |= name == "ctid" && in_condition;
        row.uses_ctid |= name == "ctid";
        let row = row.clone();
        self.asked.also(row.key[0], Privileges::SELECT);
        let stored = if let RowVersion::Stored(stored) = row.version { stored } else { None };
        for id in row.key.iter().chain(row.others.iter().filter(|_| name == "ctid")).copied().chain(stored) {
            self.spans.entry(id).or_insert_with(|| (span, format!("{}.{name}", entry.name)));
        }
        let value = match name {
            _ if matches!(row.exists, Some(Expr::Const { value: Datum::Bool(false), .. })) => {
                Self::null(if name == "ctid" { DataType::TID } else { DataType::XID })
            }
            "ctid" => self.ctid(&row),
            "xmin" => self.xmin(&row, span)?,
            _ => self.xmax(&row, span)?,
        };
        Ok(Some(match row.exists {
            Some(exists) => super::returning::only_if(exists, value),
            None => value,
        }))
    }

    /// Whether the WHERE or a join condition of the query that has `entry` is being bound.
    fn is_binding_condition_over(&self, entry: &RelEntry) -> bool {
        let first = |entry: &RelEntry| entry.cols.first().map(|col| col.id);
        let mut scopes = self.scopes.iter().filter(|scope| scope.entries.iter().any(|other| first(other) == first(entry)));
        scopes.any(|scope| matches!(scope.no_aggregates, Some("WHERE" | "JOIN conditions")))
    }

    fn ctid(&mut self, row: &SystemRow) -> Expr {
        // It reveals the key, and tells whether a guess of the other values is right.
        row.key.iter().chain(&row.others).for_each(|id| self.asked.read(*id));
        self.has_ctid = true;
        let checksum = call_expr(&ROW_CHECKSUM, row.others.iter().map(|id| self.column_expr(*id)).collect(), DataType::INT8);
        let has_checksum = !row.others.is_empty() && !Control::CtidChecksum.is_off();
        let parts = row.key.iter().map(|id| self.column_expr(*id)).chain(has_checksum.then_some(checksum));
        call_expr(&CTID, parts.collect(), DataType::TID)
    }

    fn xmin(&mut self, row: &SystemRow, span: Span) -> Result<Expr> {
        let value = match (row.version, row.table.initial_xmin()) {
            (RowVersion::Matched, _) => return self.unsupported(span, "system column xmin here"),
            (RowVersion::Inserted(_) | RowVersion::Updated, Some(_)) => return Ok(current_xid()),
            (RowVersion::Stored(Some(stored)) | RowVersion::Deleted(Some(stored)), Some(initial)) => {
                Expr::Coalesce { args: vec![self.column_expr(stored), self.unrecorded_xmin(row, initial)], ty: DataType::XID }
            }
            _ => {
                self.untracked_xmin.push(row.table.id);
                self.cacheable = false;
                call_expr(&UNTRACKED_XMIN, vec![Expr::Const { value: Datum::text(&row.table.name), ty: DataType::TEXT }], DataType::XID)
            }
        };
        // An outer join may have found no row.
        let is_row = Expr::IsNull { input: Box::new(self.column_expr(row.key[0])), negated: true };
        Ok(Expr::Case { branches: vec![(is_row, value)], otherwise: None, ty: DataType::XID })
    }

    fn unrecorded_xmin(&self, row: &SystemRow, initial: u32) -> Expr {
        let Some(writer) = row.table.xmin_tracking.and_then(|mark| mark.writer) else { return xid(initial) };
        let args = [xid(initial), xid(writer)].into_iter().chain(self.table_and_key(row)).collect();
        call_expr(&UNRECORDED_XMIN, args, DataType::XID)
    }

    /// The arguments that identify a row to the executor.
    fn table_and_key(&self, row: &SystemRow) -> Vec<Expr> {
        let table = Expr::Const { value: Datum::Oid(row.table.id), ty: DataType::OID };
        std::iter::once(table).chain(row.key.iter().map(|id| self.column_expr(*id))).collect()
    }

    fn xmax(&self, row: &SystemRow, span: Span) -> Result<Expr> {
        match row.version {
            RowVersion::Inserted(None) => Ok(xid(0)),
            RowVersion::Inserted(Some(updated)) => {
                let branches = vec![(self.column_expr(updated), current_xid())];
                Ok(Expr::Case { branches, otherwise: Some(Box::new(xid(0))), ty: DataType::XID })
            }
            RowVersion::Deleted(_) => Ok(current_xid()),
            _ => self.unsupported(span, "system column xmax outside the RETURNING list of INSERT or DELETE"),
        }
    }
}
