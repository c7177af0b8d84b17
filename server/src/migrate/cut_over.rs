//! The last step: both sides are compared, and what logical replication does not carry is brought over.

use anyhow::{Result, bail};
use meridian_sql::functions::quote_literal;

use super::schema::Schema;
use super::{MigrateOptions, Migration};

/// Each published table with its columns. Tables that were created after the migration began are among them.
const TABLES: &str = "SELECT c.oid::regclass, coalesce(string_agg(quote_ident(attname), ', ' ORDER BY attnum), '') FROM pg_class c \
    JOIN pg_namespace n ON n.oid = relnamespace LEFT JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped \
    WHERE relkind = 'r' AND relpersistence = 'p' AND nspname !~ '^pg_' AND nspname <> 'information_schema' GROUP BY c.oid ORDER BY 1";

const SEQUENCES: &str = "SELECT oid::regclass FROM pg_class WHERE relkind = 'S' AND relpersistence <> 't' ORDER BY 1";
/// A view may read an older one.
const MATERIALIZED_VIEWS: &str = "SELECT oid::regclass FROM pg_class WHERE relkind = 'm' AND relispopulated ORDER BY oid";

/// The number of rows, and a sum of their hashes, which does not depend on their order.
fn checksum(table: &str, columns: &str) -> String {
    format!(
        "SELECT count(*), coalesce(sum(('x' || left(md5(convert_to(ROW({columns})::text, 'UTF8')), 15))::bit(60)::bigint), 0) FROM ONLY {table}"
    )
}

impl Migration {
    /// Returns whether the sides were equal. If not, nothing has changed, and the subscription goes on.
    pub(super) async fn cut_over(&self, options: &MigrateOptions) -> Result<bool> {
        let schema = Schema::read(&self.source, &self.target, options).await?;
        let noted = format!("SELECT obj_description(oid, 'pg_publication') FROM pg_publication WHERE pubname = '{}'", self.name);
        if !options.accept_schema_changes && self.source.column(&noted).await?.concat() != schema.checksum {
            println!(
                "Definitions in PostgreSQL have changed since the migration began. Make the same changes in Meridian, and add --accept-schema-changes."
            );
            return Ok(false);
        }
        let before = self.applied_position().await?;
        let differences = self.compare().await?;
        self.catch_up().await?;
        if self.applied_position().await? != before {
            println!("PostgreSQL is still being written to. Stop the application's writes, and run the command again.");
            return Ok(false);
        }
        if differences > 0 {
            println!("{differences} tables differ, so the migration is not finished.");
            return Ok(false);
        }
        schema.finish(&self.target, options.skip_unsupported).await?;
        self.set_sequences().await?;
        self.refresh_views().await?;
        self.target.rows("ANALYZE").await?;
        self.clean_up().await?;
        println!("The migration is complete. Point the application at Meridian.");
        Ok(true)
    }

    async fn applied_position(&self) -> Result<Vec<String>> {
        self.target.column(&format!("SELECT latest_end_lsn FROM pg_stat_subscription WHERE subname = '{}'", self.name)).await
    }

    /// Prints the tables that differ, and returns their number.
    async fn compare(&self) -> Result<usize> {
        let (tables, mut differences) = (self.source.rows(TABLES).await?, 0);
        for row in &tables {
            let [table, columns] = &row[..] else { continue };
            let query = checksum(table, columns);
            let (there, here) = tokio::join!(self.source.rows(&query), self.target.rows(&query));
            let (there, here) = (there?.concat(), here.map(|rows| rows.concat()));
            match (&there[..], here.as_deref()) {
                (there, Ok(here)) if there == here => continue,
                ([there, _], Ok([here, _])) if there != here => {
                    println!("differs: {table} has {there} rows in PostgreSQL, and {here} in Meridian")
                }
                (_, Ok(_)) => println!("differs: {table} has other values in Meridian"),
                (_, Err(error)) => println!("differs: {table} cannot be read: {error}"),
            }
            differences += 1;
        }
        println!("tables compared: {}, different: {differences}", tables.len());
        Ok(differences)
    }

    async fn set_sequences(&self) -> Result<()> {
        let sequences = self.source.column(SEQUENCES).await?;
        for sequence in &sequences {
            let [last, is_called] = &self.source.rows(&format!("SELECT last_value, is_called FROM {sequence}")).await?.concat()[..] else {
                bail!("the sequence {sequence} has no state");
            };
            self.target
                .rows(&format!("SELECT setval({}, '{}', {})", quote_literal(sequence), last.parse::<i64>()?, is_called == "t"))
                .await?;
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
