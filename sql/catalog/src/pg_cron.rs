//! The extension `pg_cron`. Its tables and functions are ordinary objects, which `CREATE EXTENSION` creates in the schema `cron`.

use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::routine::Body;
use crate::catalog::snapshot::CatalogSnapshot;

/// The name of the extension.
pub const EXTENSION: &str = "pg_cron";
/// The statements that create its objects.
pub const INSTALL: &str = concat!(
    include_str!("pg_cron.sql"),
    include_str!("pg_cron_functions.sql"),
    "CREATE TRIGGER check_job AFTER INSERT OR UPDATE OR DELETE ON cron.job FOR EACH ROW EXECUTE FUNCTION cron.check_job();
     ALTER TABLE cron.job ENABLE ALWAYS TRIGGER check_job"
);
/// The statements that update an installation which [`is_outdated`].
pub const UPDATE: &str = include_str!("pg_cron_functions.sql");
/// The statements that drop them.
pub const UNINSTALL: [&str; 3] = [
    "DROP TABLE IF EXISTS cron.job, cron.job_run_details",
    "DROP FUNCTION IF EXISTS cron.schedule(text, text), cron.schedule(text, text, text), cron.schedule_in_database, cron.alter_job, \
     cron.unschedule(bigint), cron.unschedule(text), cron.check_job",
    "DROP SCHEMA IF EXISTS cron",
];
/// Its tables and sequences. Dumps include their contents.
pub const RELATIONS: [&str; 4] = ["job", "jobid_seq", "job_run_details", "runid_seq"];
/// The names of its functions.
pub const FUNCTIONS: [&str; 5] = ["schedule", "schedule_in_database", "alter_job", "unschedule", "check_job"];
/// Every `jobid` is below this.
pub const JOB_ID_LIMIT: i64 = 10_000_000;

/// Whether a database has the extension.
pub fn is_installed(catalog: &CatalogSnapshot, database: Oid) -> bool {
    catalog.databases.get(&database).is_some_and(|database| database.extensions.iter().any(|extension| extension.name == EXTENSION))
}

/// The extension's schema, if the database has the extension.
pub fn schema(catalog: &CatalogSnapshot, database: Oid) -> Option<Oid> {
    is_installed(catalog, database).then(|| catalog.schema_named(database, "cron"))?
}

/// Whether a database has the extension as cluster version 10 installed it, where every role could call all of its functions.
pub fn is_outdated(catalog: &CatalogSnapshot, database: Oid) -> bool {
    let overloads = schema(catalog, database).map_or(&[][..], |schema| catalog.routines_named(schema, "schedule"));
    overloads
        .iter()
        .any(|routine| matches!(&routine.body, Body::Source(text) if text.starts_with("SELECT cron.schedule_in_database($1, $2, $3, ")))
}

/// One of the [`RELATIONS`].
pub fn relation<'c>(catalog: &'c CatalogSnapshot, database: Oid, name: &str) -> Option<&'c RelationDescriptor> {
    catalog.relations.get(catalog.by_name.find(schema(catalog, database)?, name)?).map(|relation| &**relation)
}
