//! A position of `--from` or `--until` in both of its kinds. A stream has commit timestamps without a slot, and mostly LSNs of the change log with one.

use anyhow::Result;
use meridian_sql::catalog::replication::log::is_lsn;
use meridian_sql::error::SqlState;
use meridian_sql::session::logical_replication::Publisher;
use meridian_sql::session::logical_replication::pgoutput::Lsn;

use super::client::ReplicationClient;

const END: Lsn = Lsn(u64::MAX);

#[derive(Clone, Copy)]
pub(super) struct Position {
    given: Lsn,
    /// `None`: it lies in the future, or the cluster has no change log.
    translated: Option<Lsn>,
}

/// Whether the server is newer than 1b53b990, and so has `TRANSLATE_POSITION` and the option `tables`.
pub(super) async fn knows_change_log(client: &mut ReplicationClient) -> Result<bool> {
    match client.query(&format!("TRANSLATE_POSITION {END}")).await {
        Err(error) if error.code == SqlState::SYNTAX_ERROR => Ok(false),
        outcome => Ok(outcome.map(|_| true)?),
    }
}

impl Position {
    pub const NEVER: Position = Position { given: END, translated: Some(END) };

    pub async fn new(client: &mut ReplicationClient, given: Lsn) -> Result<Self> {
        let translated = match client.query(&format!("TRANSLATE_POSITION {given}")).await {
            Err(error) if error.code == SqlState::SYNTAX_ERROR => None,
            // It is older than all versions.
            Err(error) if error.code == SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE => Some(Lsn(1)),
            outcome => outcome?.concat().pop().flatten().map(|text| text.parse()).transpose()?,
        };
        Ok(Position { given, translated })
    }

    /// The same position in the kind of `other`.
    pub fn like(self, other: Lsn) -> Option<Lsn> {
        if is_lsn(self.given.0) == is_lsn(other.0) { Some(self.given) } else { self.translated }
    }
}
