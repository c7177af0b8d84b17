//! Finds the definitions that have changed at the source since the migration began, and names those that the target has not followed.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use sha2::{Digest, Sha256};

use super::Migration;
use super::schema::{dump, summary, waits_for_rows, without_comments};
use super::state::State;

/// Statements that a report names at most.
const NAMED_MAX: usize = 50;

/// A short hash.
pub(super) fn digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..8])
}

fn hash(statement: &str) -> String {
    digest(without_comments(statement))
}

pub(super) fn hashes(statements: &[String]) -> BTreeSet<String> {
    statements.iter().map(|statement| hash(statement)).collect()
}

pub(super) fn checksum(statements: &[String]) -> String {
    hex::encode(statements.iter().fold(Sha256::new(), |hash, statement| hash.chain_update(without_comments(statement))).finalize())
}

impl Migration {
    /// Returns whether the source's dump has changed. If so, prints what the target has not followed.
    pub(super) async fn report_changed_definitions(&self, state: &State, statements: &[String]) -> bool {
        if state.checksum == checksum(statements) {
            return false;
        }
        match self.unfollowed(&state.statements, statements).await {
            Ok(lines) if lines.is_empty() => println!("The dumps of both sides show no change that Meridian lacks."),
            Ok(lines) => {
                lines.iter().take(NAMED_MAX).for_each(|line| println!("{line}"));
                if lines.len() > NAMED_MAX {
                    println!("and {} more statements", lines.len() - NAMED_MAX);
                }
            }
            Err(error) => println!("the changed definitions cannot be named: {error}"),
        }
        true
    }

    /// The hashes of the target's dump. `None`: `pg_dump` refuses the target, as one of release 15 does with `postgresql_version = 18`.
    pub(super) async fn target_hashes(&self) -> Option<BTreeSet<String>> {
        dump(&self.target, &self.pg_dump, &[]).await.ok().map(|statements| hashes(&statements))
    }

    /// Records what the command has changed in the target since its dump was `before`. If that explains every change at the source, the cut-over
    /// needs no `--accept-schema-changes`.
    pub(super) async fn record_followed(&self, state: &mut State, before: &BTreeSet<String>) -> Result<()> {
        let Some(after) = self.target_hashes().await.filter(|_| !state.statements.is_empty()) else { return Ok(()) };
        let statements = dump(&self.source, &self.pg_dump, &[]).await?;
        let source = hashes(&statements);
        state.statements.retain(|hash| source.contains(hash) || !before.contains(hash) || after.contains(hash));
        state.statements.extend(after.difference(before).filter(|hash| source.contains(*hash)).cloned());
        if state.statements == source {
            state.checksum = checksum(&statements);
        }
        Ok(())
    }

    /// Only changed statements count, since the two dumps spell some definitions differently.
    async fn unfollowed(&self, followed: &BTreeSet<String>, there: &[String]) -> Result<Vec<String>> {
        ensure!(!followed.is_empty(), "an older release began the migration");
        let here = dump(&self.target, &self.pg_dump, &[]).await?;
        let (source, target) = (hashes(there), hashes(&here));
        let is_missing = |hash: String| !followed.contains(&hash) && !target.contains(&hash);
        let is_outdated = |hash: String| followed.contains(&hash) && !source.contains(&hash);
        let missing = there.iter().filter(|statement| is_missing(hash(statement)) && !waits_for_rows(statement));
        let missing = missing.map(|statement| format!("missing in Meridian: {}", summary(statement)));
        let outdated = here.iter().filter(|statement| is_outdated(hash(statement)));
        Ok(missing.chain(outdated.map(|statement| format!("changed or dropped in PostgreSQL: {}", summary(statement)))).collect())
    }
}
