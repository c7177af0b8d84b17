//! The functions that return the changes of a replication slot. They wait for other nodes, so the session computes their rows.

use super::FunctionDef;
use super::args::Entry;
use super::sets::set;
use crate::error::SqlError;

const GET: &str = "pg_logical_slot_get_binary_changes";
const PEEK: &str = "pg_logical_slot_peek_binary_changes";

/// Whether the executor must get the rows of this function from the session.
pub fn reads_slot_changes(function: &FunctionDef) -> bool {
    matches!(function.name, GET | PEEK)
}

const fn of_session(name: &'static str) -> Entry {
    set(name, |_, _, _| Err(SqlError::unsupported("reading a replication slot here")))
}

/// `pgoutput` is the only plugin, and PostgreSQL refuses these functions for it too.
const fn as_text(name: &'static str) -> Entry {
    set(name, |_, _, _| Err(SqlError::unsupported("reading the output of pgoutput as text").hint(format!("Use {PEEK} or {GET}."))))
}

pub(super) const ENTRIES: &[Entry] =
    &[of_session(GET), of_session(PEEK), as_text("pg_logical_slot_get_changes"), as_text("pg_logical_slot_peek_changes")];
