//! What a migration remembers between runs. It is the comment of the publication, so it ends with the migration.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use meridian_sql::functions::quote_literal;
use serde::{Deserialize, Serialize};

use super::Migration;
use super::rights::Baseline;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct State {
    /// Of the source's dump, when the target last had all of it.
    pub checksum: String,
    /// A hash of each statement of the source that the target has followed. Empty if release 1b53b990 began the migration.
    pub statements: BTreeSet<String>,
    /// The OID of each table's copy, by the table's OID at the source.
    pub copies: BTreeMap<u32, u32>,
    /// The roles that the database used at the start.
    pub roles: BTreeSet<String>,
    /// Empty if release 1b254b77 began the migration.
    #[serde(default)]
    pub baseline: Baseline,
    /// The migration began with `--accept-locale`.
    #[serde(default)]
    pub accepts_locale: bool,
}

impl Migration {
    pub(super) async fn state(&self) -> Result<State> {
        let query = format!("SELECT obj_description(oid, 'pg_publication') FROM pg_publication WHERE pubname = '{}'", self.name);
        let comment = self.source.column(&query).await?.concat();
        // Release 1b53b990 stores only the checksum.
        Ok(serde_json::from_str(&comment).unwrap_or_else(|_| State { checksum: comment, ..State::default() }))
    }

    pub(super) async fn store_state(&self, state: &State) -> Result<()> {
        self.source.run(&format!("COMMENT ON PUBLICATION {} IS {}", self.name, quote_literal(&serde_json::to_string(state)?))).await
    }
}
