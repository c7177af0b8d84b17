//! Shows the subscription's progress until it has caught up.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use super::Migration;

const LOOK_EVERY: Duration = Duration::from_millis(500);
const PRINT_EVERY: Duration = Duration::from_secs(2);
/// The command ends when the subscription has failed for so long. The subscription goes on trying.
const FAILING_MAX: Duration = Duration::from_secs(30);

/// A row of `SHOW SUBSCRIPTIONS`.
pub(super) struct Progress {
    pub state: String,
    pub tables: u64,
    pub copied: u64,
    error: String,
}

impl Migration {
    pub(super) async fn progress(&self) -> Result<Progress> {
        let rows = self.target.rows("SHOW SUBSCRIPTIONS").await?;
        let row = rows.into_iter().find(|row| row.first() == Some(&self.name)).context("the subscription has been dropped")?;
        let [_, state, tables, copied, _, _, error, ..] = &row[..] else { bail!("--url does not name a Meridian cluster") };
        Ok(Progress { state: state.clone(), tables: tables.parse()?, copied: copied.parse()?, error: error.clone() })
    }

    /// Waits until all tables are copied, and all that had committed by then is applied.
    pub(super) async fn catch_up(&self) -> Result<()> {
        let (mut goal, mut printed, mut healthy) = (None, None::<Instant>, Instant::now());
        loop {
            let Progress { state, tables, copied, error } = self.progress().await?;
            if goal.is_none() && copied == tables {
                goal = Some(self.present_position().await?);
            }
            let slot = format!(
                "SELECT pg_size_pretty(pg_current_wal_lsn() - confirmed_flush_lsn), confirmed_flush_lsn >= '{}' FROM pg_replication_slots WHERE slot_name = '{}'",
                goal.as_deref().unwrap_or("FFFFFFFF/FFFFFFFF"),
                self.name
            );
            let [lag, has_caught_up] = &self.source.rows(&slot).await?.concat()[..] else {
                bail!("PostgreSQL no longer has the slot {}", self.name)
            };
            if has_caught_up == "t" || printed.is_none_or(|printed| printed.elapsed() >= PRINT_EVERY) {
                eprintln!(
                    "{state}: {copied} of {tables} tables copied, {lag} of WAL behind{}{error}",
                    if error.is_empty() { "" } else { "; " }
                );
                printed = Some(Instant::now());
            }
            match state.as_str() {
                _ if has_caught_up == "t" => return Ok(()),
                "failing" | "disabled" if healthy.elapsed() >= FAILING_MAX => bail!("the subscription is stopped: {error}"),
                "failing" | "disabled" => {}
                _ => healthy = Instant::now(),
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// A position after all that has committed, also asynchronously. The commit of the message makes PostgreSQL flush its log up to there.
    async fn present_position(&self) -> Result<String> {
        Ok(self.source.column("SELECT pg_logical_emit_message(true, 'meridian', '')").await?.concat())
    }
}
