//! The primary keys that a cursor returns behind its own columns, for `WHERE CURRENT OF`.
//!
//! A cursor that locks rows has a key for each table that it locks. Any other has one if it reads a single table, and one for each table of an
//! inheritance parent. Each key is preceded by a header column. Its name has the OID of the table, and its value is the OID of the row's table.

use super::Binder;
use super::scope::RowSource;
use super::select::Item;
use crate::catalog::descriptor::Oid;
use crate::grammar::ast_extensions::ROW_KEY_COLUMN;
use crate::plan::expr::Expr;
use crate::plan::logical::{ColId, TABLEOID_COLUMN};
use crate::types::{DataType, Datum};

/// The table whose key follows the output column of this name. `None`: the column is no header.
pub fn table_of_header(name: &str) -> Option<Oid> {
    name.strip_prefix(ROW_KEY_COLUMN)?.parse().ok()
}

/// The columns of a table's primary key, in its order.
pub(super) fn primary_key((relation, cols): &RowSource) -> impl Iterator<Item = ColId> {
    let keys = relation.table().map_or(&[][..], |table| &table.primary.keys);
    keys.iter().filter_map(|key| cols.iter().find(|col| col.1 == key.column)).map(|col| col.0)
}

impl Binder<'_> {
    /// The header and the key of each table.
    pub(super) fn cursor_keys(&self, sources: &[RowSource]) -> Vec<Item> {
        let mut items = Vec::new();
        for source in sources {
            let (table, cols) = source;
            let tableoid = match cols.first() {
                Some((id, TABLEOID_COLUMN)) => self.column_expr(*id),
                _ => Expr::Const { value: Datum::Oid(table.id), ty: DataType::OID },
            };
            items.push(Item { expr: tableoid, name: format!("{ROW_KEY_COLUMN}{}", table.id) });
            items.extend(primary_key(source).map(|id| Item { expr: self.column_expr(id), name: ROW_KEY_COLUMN.to_owned() }));
        }
        items
    }

    /// The keys of a query that locks nothing. There are none unless it belongs to a cursor.
    pub(super) fn unlocked_cursor_keys(&self) -> Vec<Item> {
        let Some(scope) = self.scopes.last() else { return Vec::new() };
        match (&scope.cursor_members, &scope.entries[..]) {
            (Some(members), [entry]) if members.is_empty() => self.cursor_keys(entry.table.as_slice()),
            (Some(members), [_]) => self.cursor_keys(members),
            _ => Vec::new(),
        }
    }
}
