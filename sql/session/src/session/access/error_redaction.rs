//! Error redaction: an error shows values of rows only to a role that may read all rows of their tables.

use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::SqlError;
use crate::exec::dml::describe::may_see_rows;
use crate::rights::Rights;

/// Gives an error the `DETAIL` that `role` may see. Both the transaction's catalog and the `newer` one must allow it.
///
/// An error may pass here again, with another role or after a rollback. A table that is gone by then keeps the earlier answer.
pub(in crate::session) fn reveal_row_values(
    mut error: SqlError,
    catalog: &CatalogSnapshot,
    newer: Option<&CatalogSnapshot>,
    database: Oid,
    role: Oid,
) -> SqlError {
    let Some(fields) = &mut error.more else { return error };
    let Some(rows) = &fields.row_detail else { return error };
    let was_revealed = fields.detail != rows.redacted;
    let may_see = |catalog: &CatalogSnapshot, table: Oid| may_see_rows(&Rights::new(catalog, database, role), table);
    let may_read = |table| may_see(catalog, table).unwrap_or(was_revealed) && newer.and_then(|newer| may_see(newer, table)) != Some(false);
    fields.detail = rows.values.reveal(may_read).map(str::to_owned).or_else(|| rows.redacted.clone());
    error
}
