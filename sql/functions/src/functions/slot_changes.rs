//! The functions that return the changes of a replication slot. They wait for other nodes, so the session computes their rows.

use super::FunctionDef;
use super::args::Entry;
use super::sets::set;
use crate::error::SqlError;

/// Whether the executor must get the rows of this function from the session.
pub fn reads_slot_changes(function: &FunctionDef) -> bool {
    ENTRIES.iter().any(|(name, _)| *name == function.name)
}

const fn of_session(name: &'static str) -> Entry {
    set(name, |_, _, _| Err(SqlError::unsupported("reading a replication slot here")))
}

pub(super) const ENTRIES: &[Entry] = &[of_session("pg_logical_slot_get_binary_changes"), of_session("pg_logical_slot_peek_binary_changes")];
