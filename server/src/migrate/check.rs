//! What cannot be moved. The schema is tried in a database of its own, so the report is what Meridian answers to each statement.

use anyhow::Result;
use meridian_client::gateway::explain;
use meridian_sql::ddl::quote;

use super::facts::Statement;
use super::schema::{Schema, summary};
use super::side::Side;
use super::source_tables::{IS_OF_EXTENSION, source_tables};
use super::{Migration, locale};

/// The relations of users, as `c`.
const RELATIONS: &str =
    "FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE nspname !~ '^pg_' AND nspname <> 'information_schema'";

/// What the source and its role lack. Amazon RDS grants replication through a role, in place of the attribute.
const SOURCE_BLOCKERS: &str = "SELECT 'set wal_level = logical in PostgreSQL, and restart it' WHERE current_setting('wal_level') <> 'logical' \
    UNION ALL SELECT format('role %I needs the attribute REPLICATION in PostgreSQL', rolname) FROM pg_roles WHERE rolname = current_user \
        AND NOT rolsuper AND NOT rolreplication AND NOT coalesce(pg_has_role(to_regrole('rds_replication'), 'USAGE'), false) \
    UNION ALL SELECT format('role %I needs CREATE on the database in PostgreSQL', current_user) \
        WHERE NOT has_database_privilege(current_database(), 'CREATE')";

const REPLICATION_NOTES: &str = "SELECT format('the publication %I is not moved', pubname) FROM pg_publication WHERE pubname !~ '^meridian_migrate_' \
    UNION ALL SELECT format('the subscription %I is not moved', subname) FROM pg_subscription JOIN pg_database d ON d.oid = subdbid \
        WHERE datname = current_database()";

#[derive(Default)]
pub(super) struct Report {
    /// These must be fixed first.
    pub blockers: Vec<String>,
    /// `--skip-unsupported` leaves these behind.
    pub unsupported: Vec<String>,
    pub notes: Vec<String>,
}

impl Report {
    pub fn print(&self) {
        let sections = [("blocker", &self.blockers), ("unsupported", &self.unsupported), ("note", &self.notes)];
        sections.iter().for_each(|(kind, lines)| lines.iter().for_each(|line| println!("{kind}: {line}")));
        println!("blockers: {}, unsupported: {}", self.blockers.len(), self.unsupported.len());
    }
}

/// What must be fixed at the source. `pg_dump` would fail on some of it.
pub(super) async fn source_report(source: &Side) -> Result<Report> {
    let too_old = "SELECT 'PostgreSQL must be release 15 or later' WHERE current_setting('server_version_num')::int < 150000";
    let mut blockers = source.column(&format!("{too_old} UNION ALL {SOURCE_BLOCKERS}")).await?;
    blockers.extend(source_tables(source).await?.into_iter().filter_map(|table| table.obstacle));
    let unreadable = format!(
        "SELECT format('the sequence %s cannot be read; run: GRANT SELECT ON %1$s TO %I', c.oid::regclass, current_user) {RELATIONS} \
        AND relkind = 'S' AND NOT has_table_privilege(c.oid, 'SELECT') AND NOT {IS_OF_EXTENSION}"
    );
    blockers.extend(source.column(&unreadable).await?);
    Ok(Report { blockers, ..Report::default() })
}

/// Completes the report, and takes the statements that fail out of `schema`.
pub(super) async fn report(migration: &Migration, schema: &mut Schema, mut report: Report, only_checks: bool) -> Result<Report> {
    let (source, target) = (&migration.source, &migration.target);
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
    let of_extensions = format!(
        "SELECT format('the rows of %s, a table of an extension', c.oid::regclass) {RELATIONS} AND relkind = 'r' AND {IS_OF_EXTENSION}"
    );
    report.unsupported.extend(source.column(&of_extensions).await?);
    report.unsupported.extend(source.column("SELECT count(*) || ' large objects' FROM pg_largeobject_metadata HAVING count(*) > 0").await?);
    report.unsupported.extend(try_schema(migration, schema).await?);
    report.notes.extend(source.column(REPLICATION_NOTES).await?);
    report.notes.extend(locale::note(source).await?);
    Ok(report)
}

/// Roles belong to the whole cluster, so those that the trial needs are dropped again with its database.
async fn try_schema(migration: &Migration, schema: &mut Schema) -> Result<Vec<String>> {
    let (target, scratch) = (&migration.target, format!("{}_check", migration.name));
    target.run(&format!("DROP DATABASE IF EXISTS {scratch} WITH (FORCE)")).await?;
    target.run(&format!("CREATE DATABASE {scratch} TEMPLATE template0")).await?;
    let (trial, mut failures) = (Side::connect(None, target.gateway.clone().in_database(&scratch)).await?, Vec::new());
    let in_scratch = |(_, statement): &(String, Statement)| statement.for_database(&scratch);
    keep_working(&trial, &mut schema.before, in_scratch, &mut failures).await?;
    keep_working(&trial, &mut schema.statements, String::clone, &mut failures).await?;
    keep_working(&trial, &mut schema.after, in_scratch, &mut failures).await?;
    drop(trial);
    target.run(&format!("DROP DATABASE {scratch} WITH (FORCE)")).await?;
    for role in &schema.role_names {
        target.run(&format!("DROP ROLE IF EXISTS {}", quote(role))).await?;
    }
    Ok(failures)
}

/// Runs each statement. Those that fail move from `statements` to `failures`.
async fn keep_working<T>(trial: &Side, statements: &mut Vec<T>, sql: impl Fn(&T) -> String, failures: &mut Vec<String>) -> Result<()> {
    for statement in std::mem::take(statements) {
        match trial.client.batch_execute(&sql(&statement)).await {
            Ok(()) => statements.push(statement),
            Err(error) if error.as_db_error().is_some() && !trial.client.is_closed() => {
                failures.push(format!("{}: {}", summary(&sql(&statement)), explain(&error)));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}
