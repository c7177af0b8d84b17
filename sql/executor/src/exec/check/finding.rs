//! Turns damage, which names rows by their stored keys, into findings that a user can read and act on.

use meridian_storage::Key;
use meridian_txn::api::{Columns, Get, Got};

use super::repair::{self, Repair, qualified};
use super::table::CheckedTable;
use crate::catalog::descriptor::ColumnDescriptor;
use crate::catalog::partition::{NOT_NULL, holder, index_name};
use crate::deparse::column_text;
use crate::error::{Result, SqlError};
use crate::exec::context::ExecContext;
use crate::exec::scan::layout::IndexLayout;
use crate::exec::value;
use crate::types::Datum;

/// Rows that are fetched at once to describe findings.
const DESCRIBED_AT_ONCE: usize = 64;

/// What a pass has found.
pub(super) struct Damage {
    pub problem: Problem,
    /// The key of the row. For [`Problem::UnreadableEntry`], the key of the entry.
    pub row: Key,
}

/// What is wrong with a row. `at` is a position in the table's list of such constraints, and `kept` the other row of a conflict.
pub(super) enum Problem {
    MissingEntry { index: u32 },
    DanglingEntry { index: u32 },
    WrongEntry { index: u32 },
    UnreadableEntry { index: u32 },
    Duplicate { index: u32, kept: Key },
    Excluded { index: u32, kept: Key },
    Orphan { at: usize },
    ApartFromParent { at: usize, region: i32 },
    Check { at: usize },
    Null { ordinal: usize },
    Misplaced,
    MissingChunk { column: u32 },
    OrphanedChunk { column: u32 },
}

/// Damage as the user sees it.
pub(super) struct Finding {
    pub kind: &'static str,
    /// The table or partition that has the row.
    pub relation: String,
    /// The index, constraint or column.
    pub object: String,
    /// `(id)=(7)`
    pub row: Option<String>,
    pub detail: String,
    pub repair: Repair,
}

/// A row that damage names.
pub(super) struct NamedRow {
    /// All columns. Of a row that does not exist only the primary key is known.
    pub values: Vec<Datum>,
    pub exists: bool,
}

/// Describes damage of one table.
pub(super) async fn describe(table: &CheckedTable, damage: &[Damage], cx: &mut ExecContext<'_>) -> Result<Vec<Finding>> {
    let mut findings = Vec::with_capacity(damage.len());
    for some in damage.chunks(DESCRIBED_AT_ONCE) {
        let other = |damage: &Damage| match &damage.problem {
            Problem::Duplicate { kept, .. } | Problem::Excluded { kept, .. } => Some(kept.clone()),
            _ => None,
        };
        let keys: Vec<Key> = some.iter().flat_map(|damage| [damage.row.clone()].into_iter().chain(other(damage))).collect();
        let mut stored = cx.get(keys.iter().map(|key| Get { key: key.clone(), columns: Columns::All, lock: None }).collect()).await?;
        for (key, got) in keys.iter().zip(&mut stored) {
            if let (Got::Value(Some(row)), true) = (got, table.primary.has_key(key)) {
                super::large_values::load(table, key, row, cx).await?;
            }
        }
        let mut rows = keys.iter().zip(stored).map(|(key, got)| named_row(table, key, got));
        for damage in some {
            let row = rows.next().flatten();
            let kept = other(damage).and_then(|_| rows.next().flatten());
            findings.push(match (&damage.problem, row) {
                (Problem::UnreadableEntry { index }, _) | (Problem::DanglingEntry { index }, None) => {
                    unreadable_entry(table, *index, &damage.row, cx)?
                }
                (problem, Some(row)) => Describer { table, row, kept }.describe(problem, cx)?,
                (_, None) => return Err(SqlError::internal("a row that was just read cannot be decoded")),
            });
        }
    }
    Ok(findings)
}

/// `None`: the key is not that of a row.
fn named_row(table: &CheckedTable, key: &Key, got: Got) -> Option<NamedRow> {
    if let Got::Value(Some(value)) = got {
        return table.decode(key, &value).ok().map(|values| NamedRow { values, exists: true });
    }
    let mut values = vec![Datum::Null; table.descriptor().columns.len()];
    let mut rest = key.get(table.primary.prefix.len()..).filter(|_| table.primary.has_key(key))?;
    for part in &table.primary.keys {
        values[part.ordinal] = value::decode_key(&mut rest, part.ty, part.descending).ok()?;
    }
    Some(NamedRow { values, exists: false })
}

fn unreadable_entry(table: &CheckedTable, index: u32, key: &Key, cx: &ExecContext<'_>) -> Result<Finding> {
    let index = table.index(index)?;
    let hex: String = hex::encode(key);
    Ok(Finding {
        kind: "wrong entry",
        relation: qualified(&table.relation, &table.relation.name, cx),
        object: index.name.clone(),
        row: None,
        detail: format!("An entry cannot be decoded: key {hex}."),
        repair: repair::reindex(table, index, cx),
    })
}

/// `(a, b)=(1, 2)`
fn columns_text<'c>(table: &CheckedTable, row: &[Datum], columns: impl IntoIterator<Item = (usize, &'c ColumnDescriptor)>) -> String {
    let text = |(ordinal, column): (usize, &ColumnDescriptor)| {
        let name = if column.index_expression { column_text(table.descriptor(), column) } else { repair::column_name(column) };
        (name, value::to_text(&row[ordinal], column.ty, value::neutral_session()))
    };
    let (names, values): (Vec<String>, Vec<String>) = columns.into_iter().map(text).unzip();
    format!("({})=({})", names.join(", "), values.join(", "))
}

/// Describes the problems of one row.
struct Describer<'t> {
    table: &'t CheckedTable,
    row: NamedRow,
    kept: Option<NamedRow>,
}

impl Describer<'_> {
    fn describe(&self, problem: &Problem, cx: &mut ExecContext<'_>) -> Result<Finding> {
        let catalog = cx.catalog.clone();
        let holder = holder(&catalog, &self.table.relation, self.row.values.first());
        let (kind, object, detail, repair) = match problem {
            Problem::MissingEntry { index }
            | Problem::DanglingEntry { index }
            | Problem::WrongEntry { index }
            | Problem::UnreadableEntry { index }
            | Problem::Duplicate { index, .. }
            | Problem::Excluded { index, .. } => {
                let (kind, detail, repair) = self.of_index(problem, *index, cx)?;
                (kind, index_name(holder, self.table.index(*index)?).to_owned(), detail, repair)
            }
            Problem::ApartFromParent { at, region } => self.apart_from_parent(*at, *region, cx)?,
            Problem::Orphan { at } => self.orphan(*at, cx)?,
            Problem::Check { at } => {
                let name = &self.table.descriptor().checks[*at].name;
                // The NOT NULL of one partition is stored as a CHECK constraint.
                match name.strip_prefix(NOT_NULL).and_then(|column| self.table.descriptor().column_named(column)) {
                    Some(column) => self.null(column, cx)?,
                    None => ("check", name.clone(), "The row fails the constraint.".into(), repair::delete(self.table, &self.row, cx)?),
                }
            }
            Problem::Null { ordinal } => self.null(&self.table.descriptor().columns[*ordinal], cx)?,
            Problem::MissingChunk { column } => {
                let column = self.table.descriptor().column(*column).ok_or_else(|| SqlError::internal("the damaged column is gone"))?;
                let detail = "A chunk of the large value is missing or damaged.";
                ("missing chunk", column.name.clone(), detail.into(), repair::lost_value(self.table, column, &self.row, cx)?)
            }
            Problem::OrphanedChunk { column } => {
                let name =
                    self.table.descriptor().column(*column).map_or_else(|| format!("column number {column}"), |column| column.name.clone());
                ("orphaned chunk", name, "The row does not refer to a chunk that is stored for it.".into(), repair::orphaned_chunk())
            }
            Problem::Misplaced => {
                let detail = "The row is stored in a partition or region that it does not belong in.";
                ("partition", holder.name.clone(), detail.into(), repair::relocate(self.table, &self.row, cx)?)
            }
        };
        Ok(Finding { kind, relation: qualified(holder, &holder.name, cx), object, row: Some(self.name(&self.row)), detail, repair })
    }

    fn name(&self, row: &NamedRow) -> String {
        columns_text(self.table, &row.values, repair::identifying_columns(self.table))
    }

    fn values_of(&self, row: &[Datum], ids: impl IntoIterator<Item = u32>) -> String {
        let columns = &self.table.descriptor().columns;
        columns_text(self.table, row, ids.into_iter().filter_map(|id| columns.iter().enumerate().find(|(_, column)| column.id == id)))
    }

    /// The values that a row has in the key columns of an index.
    fn index_key(&self, row: &NamedRow, index: u32, cx: &mut ExecContext<'_>) -> Result<String> {
        let (index, mut values) = (self.table.index(index)?, row.values.clone());
        self.table.prepare_for(&IndexLayout::new(self.table.descriptor(), index)?, &mut values, cx)?;
        Ok(self.values_of(&values, index.declared().iter().map(|key| key.column)))
    }

    fn of_index(&self, problem: &Problem, id: u32, cx: &mut ExecContext<'_>) -> Result<(&'static str, String, Repair)> {
        let index = self.table.index(id)?;
        let reindex = repair::reindex(self.table, index, cx);
        Ok(match (problem, &self.kept) {
            (Problem::Duplicate { .. }, Some(kept)) => {
                let detail = format!("Key {} is also that of row {}.", self.index_key(&self.row, id, cx)?, self.name(kept));
                ("duplicate", detail, repair::delete_duplicate(self.table, index, &self.row, cx)?)
            }
            (Problem::Excluded { .. }, Some(kept)) => {
                let (own, other) = (self.index_key(&self.row, id, cx)?, self.index_key(kept, id, cx)?);
                let detail = format!("Key {own} conflicts with key {other} of row {}.", self.name(kept));
                ("exclusion", detail, repair::delete(self.table, &self.row, cx)?)
            }
            (Problem::MissingEntry { .. }, _) if index.inverted => ("missing entry", "The index lacks a term of the row.".into(), reindex),
            (Problem::MissingEntry { .. }, _) => {
                ("missing entry", format!("The index has no entry for the row's key {}.", self.index_key(&self.row, id, cx)?), reindex)
            }
            (Problem::DanglingEntry { .. }, _) if self.row.exists => {
                ("dangling entry", "An entry points to the row, which does not have the entry's key.".into(), reindex)
            }
            (Problem::DanglingEntry { .. }, _) => ("dangling entry", "An entry points to a row that does not exist.".into(), reindex),
            _ => ("wrong entry", "The row's entry holds other values than the row.".into(), reindex),
        })
    }

    fn orphan(&self, at: usize, cx: &mut ExecContext<'_>) -> Result<(&'static str, String, String, Repair)> {
        let key = &self.table.descriptor().foreign_keys[at];
        let (values, parent) =
            (self.values_of(&self.row.values, key.columns.iter().copied()), cx.relation(self.table.relation.referenced_by_key(key))?);
        let detail = format!("Key {values} is not present in table {}.", qualified(&parent, &parent.name, cx));
        Ok(("orphan", key.shown_name().to_owned(), detail, repair::orphan(self.table, key, &self.row, cx)?))
    }

    fn apart_from_parent(&self, at: usize, region: i32, cx: &mut ExecContext<'_>) -> Result<(&'static str, String, String, Repair)> {
        let (table, by_row) = (self.table.descriptor(), self.table.relation.by_row());
        let name = by_row.and_then(|by_row| by_row.regions(table).into_iter().find(|(number, _)| *number == region));
        let Some(((_, name), column)) = name.zip(by_row.and_then(|by_row| table.column(by_row.column))) else { return self.orphan(at, cx) };
        let repair = repair::move_to(self.table, column, &name, &self.row, cx)?;
        Ok(("region", table.foreign_keys[at].shown_name().to_owned(), format!("The row's parent is in region \"{name}\"."), repair))
    }

    fn null(&self, column: &ColumnDescriptor, cx: &mut ExecContext<'_>) -> Result<(&'static str, String, String, Repair)> {
        Ok(("not null", column.name.clone(), "The column is NULL.".into(), repair::null(self.table, column, &self.row, cx)?))
    }
}
