//! What cannot be moved. The schema is tried in a database of its own, so the report is what Meridian answers to each statement.

use anyhow::Result;
use meridian_client::gateway::explain;
use meridian_sql::ddl::quote;

use super::schema::{Schema, summary};
use super::{Migration, Side};

/// The relations of users, as `c`.
const RELATIONS: &str =
    "FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE nspname !~ '^pg_' AND nspname <> 'information_schema'";

/// PostgreSQL refuses UPDATE and DELETE on a published table without a replica identity.
const LACKS_IDENTITY: &str =
    "relkind = 'r' AND relpersistence = 'p' AND relreplident <> 'f' AND pg_get_replica_identity_index(c.oid) IS NULL";

#[derive(Default)]
pub(super) struct Report {
    /// These must be fixed first.
    pub blockers: Vec<String>,
    /// `--skip-unsupported` leaves these behind.
    pub unsupported: Vec<String>,
    notes: Vec<String>,
}

impl Report {
    pub fn print(&self) {
        let sections = [("blocker", &self.blockers), ("unsupported", &self.unsupported), ("note", &self.notes)];
        sections.iter().for_each(|(kind, lines)| lines.iter().for_each(|line| println!("{kind}: {line}")));
        println!("blockers: {}, unsupported: {}", self.blockers.len(), self.unsupported.len());
    }
}

/// Takes the statements that fail out of `schema`.
pub(super) async fn report(migration: &Migration, schema: &mut Schema, only_checks: bool) -> Result<Report> {
    let (source, target, mut report) = (&migration.source, &migration.target, Report::default());
    let of_source = [
        "SELECT 'PostgreSQL must be release 15 or later' WHERE current_setting('server_version_num')::int < 150000".to_owned(),
        "SELECT 'set wal_level = logical in PostgreSQL, and restart it' WHERE current_setting('wal_level') <> 'logical'".to_owned(),
        format!(
            "SELECT format('%s has no primary key; run: ALTER TABLE %1$s REPLICA IDENTITY FULL', c.oid::regclass) {RELATIONS} AND {LACKS_IDENTITY}"
        ),
    ];
    for query in of_source {
        report.blockers.extend(source.column(&query).await?);
    }
    if !(only_checks && migration.has_subscription().await?) {
        report.blockers.extend(target.column(&format!("SELECT 'the database in Meridian is not empty' {RELATIONS} LIMIT 1")).await?);
        report
            .blockers
            .extend(migration.has_slot().await?.then(|| format!("another migration of this database has the slot {}", migration.name)));
    }
    let unlogged = format!(
        "SELECT format('the rows of the unlogged table %s', c.oid::regclass) {RELATIONS} AND relkind = 'r' AND relpersistence = 'u'"
    );
    report.unsupported.extend(source.column(&unlogged).await?);
    report.unsupported.extend(source.column("SELECT count(*) || ' large objects' FROM pg_largeobject_metadata HAVING count(*) > 0").await?);
    report.unsupported.extend(try_schema(migration, schema).await?);
    report.notes = notes(source, target).await?;
    Ok(report)
}

async fn notes(source: &Side, target: &Side) -> Result<Vec<String>> {
    let mut notes = source.column("SELECT format('role %I is a superuser in PostgreSQL; the migration does not make it one', rolname) FROM pg_roles WHERE rolsuper").await?;
    let stored = "SELECT format('the stored settings %s are not moved', setconfig) FROM pg_db_role_setting \
        WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))";
    notes.extend(source.column(stored).await?);
    let order = "SELECT datcollate FROM pg_database WHERE datname = current_database()";
    let (there, here) = (source.column(order).await?.concat(), target.column(order).await?.concat());
    let is_by_bytes = |locale: &str| locale == "POSIX" || locale == "C" || locale.starts_with("C.");
    if there != here && !(is_by_bytes(&there) && is_by_bytes(&here)) {
        notes.push(format!("text is ordered by the locale {there} in PostgreSQL, and by {here} in Meridian"));
    }
    Ok(notes)
}

/// Roles belong to the whole cluster, so those that the trial needs are dropped again with its database.
async fn try_schema(migration: &Migration, schema: &mut Schema) -> Result<Vec<String>> {
    let (target, scratch) = (&migration.target, format!("{}_check", migration.name));
    target.rows(&format!("DROP DATABASE IF EXISTS {scratch} WITH (FORCE)")).await?;
    target.rows(&format!("CREATE DATABASE {scratch} TEMPLATE template0")).await?;
    let (trial, mut failures) = (Side::connect(target.gateway.clone().in_database(&scratch)).await?, Vec::new());
    for statements in [&mut schema.roles, &mut schema.statements] {
        for statement in std::mem::take(statements) {
            match trial.client.batch_execute(&statement).await {
                Ok(()) => statements.push(statement),
                Err(error) if error.as_db_error().is_some() && !trial.client.is_closed() => {
                    failures.push(format!("{}: {}", summary(&statement), explain(&error)));
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
    drop(trial);
    target.rows(&format!("DROP DATABASE {scratch} WITH (FORCE)")).await?;
    for role in &schema.role_names {
        target.rows(&format!("DROP ROLE IF EXISTS {}", quote(role))).await?;
    }
    Ok(failures)
}
