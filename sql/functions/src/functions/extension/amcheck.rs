//! `amcheck`, and `meridian_check()`. They read tables, so the executor runs them (`exec::check`).

use crate::error::SqlError;
use crate::functions::FunctionBody;
use crate::functions::args::Entry;

/// The OID of `meridian_check()`.
pub const MERIDIAN_CHECK_OID: u32 = 60060;

/// Whether a function is one of these. As in PostgreSQL, `PUBLIC` may not execute them until that is granted.
pub fn is_check_function(oid: u32) -> bool {
    matches!(oid, MERIDIAN_CHECK_OID | 61152..=61156)
}

pub(super) const ENTRIES: &[Entry] = &[
    ("bt_index_check", FunctionBody::Executor),
    ("bt_index_parent_check", FunctionBody::Executor),
    // The function scan does not call this body, so it is reached from a select list or `ROWS FROM` only.
    ("meridian_check", FunctionBody::Set { rows: |_, _, _| Err(SqlError::unsupported("meridian_check() outside of FROM")), columns: &[] }),
];
