//! The last step: both sides are compared, and what logical replication does not carry is brought over.

use anyhow::{Result, bail};
use meridian_sql::functions::quote_literal;

use super::schema::{dump, finish};
use super::source_tables::IS_OF_EXTENSION;
use super::{MigrateOptions, Migration, locale};

const SEQUENCES: &str = "SELECT oid::regclass FROM pg_class c WHERE relkind = 'S' AND relpersistence <> 't'";
const SEQUENCES_AT_ONCE: usize = 200;
/// A view may read an older one.
const MATERIALIZED_VIEWS: &str = "SELECT oid::regclass FROM pg_class WHERE relkind = 'm' AND relispopulated ORDER BY oid";

impl Migration {
    /// Returns whether the sides were equal. If not, the subscription goes on.
    pub(super) async fn cut_over(&self, options: &MigrateOptions) -> Result<bool> {
        let (statements, state) = (dump(&self.source, &self.pg_dump, &[]).await?, self.state().await?);
        let mismatches = locale::mismatches(&self.source, &self.target).await?;
        if !mismatches.is_empty() && !state.accepts_locale && !options.accept_locale {
            mismatches.iter().for_each(|mismatch| println!("differs: {mismatch}"));
            return Ok(false);
        }
        // Before the long comparison of the rows, and again after it.
        if self.follow_rights(options).await?.is_none() {
            return Ok(false);
        }
        if self.report_changed_definitions(&state, &statements).await && !options.accept_schema_changes {
            println!(
                "Definitions in PostgreSQL have changed since the migration began. Make the same changes in Meridian, and add --accept-schema-changes."
            );
            return Ok(false);
        }
        let before = self.applied_position().await?;
        let differences = self.compare(&options.accept_differences).await?;
        self.catch_up().await?;
        if self.applied_position().await? != before {
            println!("PostgreSQL is still being written to. Stop the application's writes, and run the command again.");
            return Ok(false);
        }
        if differences > 0 {
            println!("{differences} tables differ, so the migration is not finished. Repair them, or add --accept-differences TABLE.");
            return Ok(false);
        }
        let Some(notes) = self.follow_rights(options).await? else { return Ok(false) };
        notes.iter().for_each(|note| println!("{note}"));
        self.set_sequences().await?;
        finish(&self.target, &statements, options.skip_unsupported).await?;
        self.refresh_views().await?;
        self.target.run("ANALYZE").await?;
        self.clean_up().await?;
        println!("The migration is complete. Point the application at Meridian.");
        Ok(true)
    }

    async fn applied_position(&self) -> Result<Vec<String>> {
        self.target.column(&format!("SELECT latest_end_lsn FROM pg_stat_subscription WHERE subname = '{}'", self.name)).await
    }

    async fn set_sequences(&self) -> Result<()> {
        let sequences = self.source.column(&format!("{SEQUENCES} AND NOT {IS_OF_EXTENSION}")).await?;
        for some in sequences.chunks(SEQUENCES_AT_ONCE) {
            let reads: Vec<String> = some.iter().map(|sequence| format!("SELECT last_value, is_called FROM {sequence}")).collect();
            let states = self.source.tuples(&reads.join("; ")).await?;
            if states.len() != some.len() {
                bail!("a sequence in PostgreSQL has no state");
            }
            let set = |(sequence, [last, is_called]): (&String, [String; 2])| {
                Ok(format!("SELECT setval({}, '{}', {})", quote_literal(sequence), last.parse::<i64>()?, is_called == "t"))
            };
            self.target.run(&some.iter().zip(states).map(set).collect::<Result<Vec<_>>>()?.join("; ")).await?;
        }
        println!("sequences set: {}", sequences.len());
        Ok(())
    }

    /// A view that reads one without rows fails, and is tried again after the others.
    async fn refresh_views(&self) -> Result<()> {
        let here = self.target.column("SELECT oid::regclass FROM pg_class WHERE relkind = 'm'").await?;
        let mut left = self.source.column(MATERIALIZED_VIEWS).await?;
        left.retain(|view| here.contains(view));
        while !left.is_empty() {
            let (tried, mut last_error) = (std::mem::take(&mut left), None);
            for view in &tried {
                if let Err(error) = self.target.rows(&format!("REFRESH MATERIALIZED VIEW {view}")).await {
                    left.push(view.clone());
                    last_error = Some(error);
                }
            }
            if let Some(error) = last_error.filter(|_| left.len() == tried.len()) {
                return Err(error.context("refreshing materialized views"));
            }
        }
        Ok(())
    }
}
