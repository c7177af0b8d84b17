//! `meridian migrate`: moves a database from PostgreSQL while it is in use.
//!
//! ```text
//!   check      what cannot be moved               schema     roles and definitions, by pg_dump
//!   follow     the subscription's progress        cut_over   compares both sides, and sets the sequences
//! ```
//! The command keeps no state. The schema commits together with the subscription, and each later step looks at what exists. So it can be
//! interrupted and run again at any point.

mod check;
mod cut_over;
mod follow;
mod schema;

use std::path::PathBuf;

use anyhow::{Result, anyhow, bail};
use meridian_client::gateway::{Gateway, explain};
use meridian_sql::functions::quote_literal;
use tokio_postgres::{Client, SimpleQueryMessage};

use self::schema::Schema;
use crate::advice::unreached;

/// Both sides print values alike, names come with their schemas, and no timeout ends a long step.
const SETTINGS: &str = "SET search_path = pg_catalog; SET DateStyle = ISO; SET IntervalStyle = postgres; SET TimeZone = UTC; \
    SET extra_float_digits = 1; SET bytea_output = hex; SET statement_timeout = 0; SET idle_in_transaction_session_timeout = 0; \
    SET row_security = off; SET standard_conforming_strings = on; SET client_min_messages = warning";

/// Flags of `meridian migrate`.
#[derive(Debug, clap::Args)]
pub(crate) struct MigrateOptions {
    /// libpq URL of the source database, with a superuser. The nodes connect with the same URL. Needs PostgreSQL 15 or later, with
    /// wal_level=logical.
    #[arg(long, value_name = "URL", env = "MERIDIAN_MIGRATE_FROM", hide_env_values = true)]
    from: String,
    /// Connection URL of the empty target database, as for `meridian sql`. The role must be a superuser.
    #[arg(long)]
    url: Option<String>,
    /// Only reports what cannot be migrated.
    #[arg(long, conflicts_with_all = ["cut_over", "cancel"])]
    check: bool,
    /// Skips the objects that the report lists as unsupported.
    #[arg(long)]
    skip_unsupported: bool,
    /// Finishes the migration: waits for the last changes, compares all tables, sets the sequences and stops replication. Stop the
    /// application's writes first.
    #[arg(long, conflicts_with = "cancel")]
    cut_over: bool,
    /// Cuts over even if the source schema has changed since the migration began. Make the same changes in Meridian first.
    #[arg(long, requires = "cut_over")]
    accept_schema_changes: bool,
    /// Stops replication, and removes the slot and the publication from PostgreSQL. The copied data stays.
    #[arg(long)]
    cancel: bool,
    /// The pg_dump program that reads the schema. It must not be older than the source server.
    #[arg(long, default_value = "pg_dump", value_name = "PATH")]
    pg_dump: PathBuf,
}

/// A connection to one side.
struct Side {
    gateway: Gateway,
    client: Client,
}

impl Side {
    async fn connect(gateway: Gateway) -> Result<Side> {
        let (client, _) = gateway.dial().await.map_err(|error| anyhow!("connecting to {gateway}: {}", unreached(&error)))?;
        let side = Side { gateway, client };
        side.rows(SETTINGS).await.map(|_| side)
    }

    /// Runs SQL. NULL is an empty text.
    async fn rows(&self, sql: &str) -> Result<Vec<Vec<String>>> {
        let messages = self.client.simple_query(sql).await.map_err(|error| anyhow!("{}: {}", self.gateway, explain(&error)))?;
        let rows = messages.iter().filter_map(|message| if let SimpleQueryMessage::Row(row) = message { Some(row) } else { None });
        Ok(rows.map(|row| (0..row.len()).map(|at| row.get(at).unwrap_or_default().to_owned()).collect()).collect())
    }

    /// The first column of a result.
    async fn column(&self, sql: &str) -> Result<Vec<String>> {
        Ok(self.rows(sql).await?.into_iter().filter_map(|row| row.into_iter().next()).collect())
    }

    async fn has_rows(&self, sql: &str) -> Result<bool> {
        Ok(!self.rows(sql).await?.is_empty())
    }
}

struct Migration {
    source: Side,
    target: Side,
    /// Of the subscription, the publication and the slot. Slots are shared by the databases of a server, so it has the database's OID.
    name: String,
}

/// Returns whether all went well. Otherwise it has said why.
pub(crate) async fn run(options: &MigrateOptions) -> Result<bool> {
    let target = options.url.as_deref().map_or_else(Gateway::of_environment, str::parse).map_err(|error| anyhow!("--url: {error}"))?;
    let source = Side::connect(options.from.parse().map_err(|error| anyhow!("--from: {error}"))?).await?;
    let database = source.column("SELECT oid FROM pg_database WHERE datname = current_database()").await?.concat();
    let migration =
        Migration { source, target: Side::connect(target).await?, name: format!("meridian_migrate_{}", database.parse::<u32>()?) };
    if options.cancel {
        return migration.clean_up().await.map(|()| true);
    }
    let has_begun = migration.has_subscription().await?;
    if options.cut_over && !has_begun {
        bail!("no migration into this database is in progress");
    }
    if (!has_begun || options.check) && !migration.begin(options).await? {
        return Ok(false);
    }
    if options.check {
        return Ok(true);
    }
    migration.subscribe().await?;
    migration.catch_up().await?;
    if options.cut_over {
        return migration.cut_over(options).await;
    }
    println!("Meridian has caught up and goes on following. Stop the application's writes, then run this command again with --cut-over.");
    Ok(true)
}

impl Migration {
    async fn has_subscription(&self) -> Result<bool> {
        Ok(self.target.column("SHOW SUBSCRIPTIONS").await?.contains(&self.name))
    }

    async fn has_slot(&self) -> Result<bool> {
        self.source.has_rows(&format!("SELECT 1 FROM pg_replication_slots WHERE slot_name = '{}'", self.name)).await
    }

    /// Reports what cannot be moved. Unless that stops it, or only the report is wanted, creates the schema.
    async fn begin(&self, options: &MigrateOptions) -> Result<bool> {
        let mut schema = Schema::read(&self.source, &self.target, options).await?;
        let report = check::report(self, &mut schema, options.check).await?;
        report.print();
        if !report.blockers.is_empty() || !report.unsupported.is_empty() && !options.skip_unsupported {
            return Ok(false);
        }
        if !options.check {
            let (name, from) = (&self.name, quote_literal(&options.from));
            // The cut-over compares the comment with the definitions at that time.
            let publication = format!("CREATE PUBLICATION {name} FOR ALL TABLES; COMMENT ON PUBLICATION {name} IS '{}'", schema.checksum);
            self.source.rows(&format!("DROP PUBLICATION IF EXISTS {name}; {publication}")).await?;
            let owner = self.source.column("SELECT datdba::regrole FROM pg_database WHERE datname = current_database()").await?.concat();
            let database = self.target.column("SELECT quote_ident(current_database())").await?.concat();
            let subscription = format!("CREATE SUBSCRIPTION {name} CONNECTION {from} PUBLICATION {name} WITH (connect = false)");
            schema.create(&self.target, &[format!("ALTER DATABASE {database} OWNER TO {owner}"), subscription]).await?;
        }
        Ok(true)
    }

    /// The slot must be younger than the publication, and the copy younger than the slot.
    async fn subscribe(&self) -> Result<()> {
        let (name, progress) = (&self.name, self.progress().await?);
        if progress.tables > 0 || progress.state != "disabled" {
            return self.target.rows(&format!("ALTER SUBSCRIPTION {name} ENABLE")).await.map(|_| ());
        }
        if !self.has_slot().await? {
            eprintln!("creating the replication slot, which waits for the transactions that are open in PostgreSQL");
            self.source.rows(&format!("SELECT pg_create_logical_replication_slot('{name}', 'pgoutput')")).await?;
        }
        self.target.rows(&format!("ALTER SUBSCRIPTION {name} REFRESH PUBLICATION; ALTER SUBSCRIPTION {name} ENABLE")).await.map(|_| ())
    }

    /// Removes the subscription, the slot and the publication.
    async fn clean_up(&self) -> Result<()> {
        let (name, has_subscription) = (&self.name, self.has_subscription().await?);
        if has_subscription {
            self.target.rows(&format!("DROP SUBSCRIPTION {name}")).await?;
        }
        if self.has_slot().await? {
            self.source.rows(&format!("SELECT pg_drop_replication_slot('{name}')")).await?;
        }
        self.source.rows(&format!("DROP PUBLICATION IF EXISTS {name}")).await.map(|_| ())
    }
}
