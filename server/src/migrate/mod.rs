//! `meridian migrate`: moves a database from PostgreSQL while it is in use.
//!
//! ```text
//!   check           what cannot be moved                   schema        definitions, by pg_dump
//!   rights          moves and compares the facts           definitions   finds what has changed in the source's schema
//!   source_tables   the tables, and their obstacles        tables        publishes them, and follows those that come and go
//!   follow          the subscription's progress            compare       finds the rows that differ
//!   table_changes   drops, renames and moves of tables     cut_over      the last step
//!   state           what runs remember                     side          a connection
//!   facts           roles, rights and stored settings      locale        compares the locales
//! ```
//! The schema commits together with the subscription, and each later step looks at what exists. So the command can be interrupted and run again at
//! any point.

mod check;
mod compare;
mod cut_over;
mod definitions;
mod facts;
mod follow;
mod locale;
mod rights;
mod schema;
mod side;
mod source_tables;
mod state;
mod table_changes;
mod tables;

use std::path::PathBuf;

use anyhow::{Result, anyhow, bail};
use meridian_client::gateway::Gateway;
use meridian_sql::functions::quote_literal;

use self::rights::Comparison;
use self::schema::Schema;
use self::side::Side;
use self::state::State;

/// Flags of `meridian migrate`.
#[derive(Debug, clap::Args)]
pub(crate) struct MigrateOptions {
    /// libpq URL of the source database, with a role that has REPLICATION and owns the tables. The nodes connect with the same URL. Needs
    /// PostgreSQL 15 or later, with wal_level=logical.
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
    /// Cuts over even if the rows of this table differ. Name it as the comparison does. May be repeated.
    #[arg(long, requires = "cut_over", value_name = "TABLE")]
    accept_differences: Vec<String>,
    /// Cuts over even if roles, rights on the database or stored settings differ.
    #[arg(long, requires = "cut_over")]
    accept_rights: bool,
    /// Migrates into a database with another locale, in which text sorts and compares differently, or from one with the encoding `SQL_ASCII`.
    #[arg(long)]
    accept_locale: bool,
    /// Stops replication, and removes the slot and the publication from PostgreSQL. The copied data stays.
    #[arg(long)]
    cancel: bool,
    /// The pg_dump program that reads the schema. It must not be older than the source server.
    #[arg(long, default_value = "pg_dump", value_name = "PATH")]
    pg_dump: PathBuf,
}

struct Migration {
    source: Side,
    target: Side,
    /// Of the subscription, the publication and the slot. Slots are shared by the databases of a server, so it has the database's OID.
    name: String,
    pg_dump: PathBuf,
}

/// Returns whether all went well. Otherwise it has said why.
pub(crate) async fn run(options: &MigrateOptions) -> Result<bool> {
    let target = options.url.as_deref().map_or_else(Gateway::of_environment, str::parse).map_err(|error| anyhow!("--url: {error}"))?;
    let source = Side::connect(Some(options.from.clone()), options.from.parse().map_err(|error| anyhow!("--from: {error}"))?).await?;
    let database = source.column("SELECT oid FROM pg_database WHERE datname = current_database()").await?.concat();
    let (target, name) = (Side::connect(options.url.clone(), target).await?, format!("meridian_migrate_{}", database.parse::<u32>()?));
    let migration = Migration { source, target, name, pg_dump: options.pg_dump.clone() };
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
    migration.follow_tables().await?;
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
        let mut report = check::source_report(&self.source).await?;
        if !options.accept_locale {
            report.blockers.extend(locale::mismatches(&self.source, &self.target).await?);
        }
        let dump = match schema::dump(&self.source, &self.pg_dump, &[]).await {
            // Without the right to read a table, `pg_dump` fails too.
            Err(error) if !report.blockers.is_empty() => {
                report.print();
                return Err(error);
            }
            dump => dump?,
        };
        let mut state = State {
            checksum: definitions::checksum(&dump),
            statements: definitions::hashes(&dump),
            roles: rights::used_roles(&self.source).await?,
            accepts_locale: options.accept_locale,
            ..State::default()
        };
        let rights = Comparison::read(&self.source, &self.target, &state).await?;
        report.notes = rights.notes(&self.source).await?;
        let mut schema = Schema::new(&rights, dump);
        let report = check::report(self, &mut schema, report, options.check).await?;
        report.print();
        if !report.blockers.is_empty() || !report.unsupported.is_empty() && !options.skip_unsupported {
            return Ok(false);
        }
        if !options.check {
            let (name, from) = (&self.name, quote_literal(&options.from));
            self.source.run(&format!("DROP PUBLICATION IF EXISTS {name}; CREATE PUBLICATION {name}")).await?;
            self.store_state(&state).await?;
            let subscription = format!("CREATE SUBSCRIPTION {name} CONNECTION {from} PUBLICATION {name} WITH (connect = false)");
            schema.create(&self.target, subscription).await?;
            let set = schema.before.into_iter().chain(schema.after).map(|(description, _)| description).collect();
            self.record_rights(&set, &mut state).await?;
        }
        Ok(true)
    }

    /// The slot must be younger than the publication, and the copy younger than the slot.
    async fn subscribe(&self) -> Result<()> {
        let (name, progress) = (&self.name, self.progress().await?);
        if progress.tables == 0 && progress.state == "disabled" && !self.has_slot().await? {
            eprintln!("creating the replication slot, which waits for the transactions that are open in PostgreSQL");
            self.source.run(&format!("SELECT pg_create_logical_replication_slot('{name}', 'pgoutput')")).await?;
        }
        if progress.state == "disabled" { self.target.run(&format!("ALTER SUBSCRIPTION {name} ENABLE")).await } else { Ok(()) }
    }

    /// Removes the subscription, the slot and the publication.
    async fn clean_up(&self) -> Result<()> {
        let (name, has_subscription) = (&self.name, self.has_subscription().await?);
        if has_subscription {
            self.target.run(&format!("DROP SUBSCRIPTION {name}")).await?;
        }
        if self.has_slot().await? {
            self.source.run(&format!("SELECT pg_drop_replication_slot('{name}')")).await?;
        }
        self.source.run(&format!("DROP PUBLICATION IF EXISTS {name}")).await
    }
}
