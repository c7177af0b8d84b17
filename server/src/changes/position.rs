//! A position of `--from` or `--until` in both of its kinds. A stream has commit timestamps without a slot, and mostly LSNs of the change log with one.

use anyhow::Result;
use meridian_sql::catalog::replication::log::is_lsn;
use meridian_sql::error::SqlState;
use meridian_sql::logical_replication::Publisher;
use meridian_sql::logical_replication::pgoutput::Lsn;

use super::client::ReplicationClient;

const END: Lsn = Lsn(u64::MAX);

#[derive(Clone, Copy)]
pub(super) struct Position {
    given: Lsn,
    /// `None`: it lies in the future.
    translated: Option<Lsn>,
}

impl Position {
    pub const NEVER: Position = Position { given: END, translated: Some(END) };

    pub async fn new(client: &mut ReplicationClient, given: Lsn) -> Result<Self> {
        let translated = match client.query(&format!("TRANSLATE_POSITION {given}")).await {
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
