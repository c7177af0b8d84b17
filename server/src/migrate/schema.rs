//! The source's definitions as statements: the roles that the database uses, and what `pg_dump --schema-only` prints.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use anyhow::{Context, Result, bail};
use meridian_client::gateway::explain;
use meridian_sql::front::script::whole_statements;
use sha2::{Digest, Sha256};
use tokio_postgres::error::SqlState;

use super::{MigrateOptions, SETTINGS, Side};

/// The roles that own or may use something in the database, and all that are connected to them by memberships.
const USED_ROLES: &str = "WITH RECURSIVE used (id) AS (SELECT refobjid FROM pg_shdepend, pg_database d WHERE datname = current_database() \
    AND refclassid = 'pg_authid'::regclass AND (dbid = d.oid OR classid = 'pg_database'::regclass AND objid = d.oid) UNION SELECT 10::oid \
    UNION SELECT CASE id WHEN roleid THEN member ELSE roleid END FROM used JOIN pg_auth_members ON id IN (roleid, member) WHERE id >= 16384)";

/// Name and statement. No role becomes a superuser here.
const ROLES: &str = "SELECT rolname, format('CREATE ROLE %I %sLOGIN %sINHERIT %sCREATEDB %sBYPASSRLS CONNECTION LIMIT %s PASSWORD %L%s', rolname, \
    CASE WHEN NOT rolcanlogin THEN 'NO' END, CASE WHEN NOT rolinherit THEN 'NO' END, CASE WHEN NOT rolcreatedb THEN 'NO' END, \
    CASE WHEN NOT rolbypassrls THEN 'NO' END, rolconnlimit, rolpassword, ' VALID UNTIL ' || quote_literal(rolvaliduntil)) \
    FROM pg_authid WHERE oid IN (TABLE used) AND rolname !~ '^pg_' ORDER BY 1";

/// Member and statement.
const MEMBERSHIPS: &str = "SELECT DISTINCT pg_get_userbyid(member), format('GRANT %s TO %s', roleid::regrole, member::regrole) \
    FROM pg_auth_members WHERE member IN (TABLE used) AND member >= 16384 ORDER BY 2";

pub(super) struct Schema {
    /// The roles that the target lacks, and the statements that create them.
    pub role_names: Vec<String>,
    pub roles: Vec<String>,
    pub statements: Vec<String>,
    /// Of all statements of the dump.
    pub checksum: String,
}

impl Schema {
    pub async fn read(source: &Side, target: &Side, options: &MigrateOptions) -> Result<Schema> {
        let existing = target.column("SELECT rolname FROM pg_roles").await?;
        let mut missing = Vec::new();
        for query in [ROLES, MEMBERSHIPS] {
            let rows = source.rows(&format!("{USED_ROLES} {query}")).await.context("reading the roles, which needs a superuser")?;
            missing
                .extend(rows.into_iter().filter_map(|row| <[String; 2]>::try_from(row).ok()).filter(|[name, _]| !existing.contains(name)));
        }
        let (role_names, roles) = missing.into_iter().map(|[name, statement]| (name, statement)).unzip();
        let script = dump(source, options).await?;
        // psql's own commands stand before the first statement and after the last.
        let is_sql = |line: &&str| !line.starts_with("\\restrict ") && !line.starts_with("\\unrestrict ");
        let script: String = script.split_inclusive('\n').filter(is_sql).collect();
        let statements = whole_statements(&script).context("the output of pg_dump is cut off")?;
        let checksum = statements.iter().fold(Sha256::new(), |hash, statement| hash.chain_update(without_comments(statement))).finalize();
        let checksum = checksum.iter().map(|byte| format!("{byte:02x}")).collect();
        Ok(Schema { role_names, roles, statements: statements.into_iter().map(str::to_owned).collect(), checksum })
    }

    /// Runs `last` and all statements that need not wait for the rows, in one transaction.
    pub async fn create(&self, target: &Side, last: &[String]) -> Result<()> {
        eprintln!("creating the schema: {} statements", self.roles.len() + self.statements.len());
        target.rows("BEGIN ISOLATION LEVEL READ COMMITTED").await?;
        for statement in self.roles.iter().chain(self.statements.iter().filter(|statement| !waits_for_rows(statement))).chain(last) {
            if let Err(error) = target.client.batch_execute(statement).await {
                bail!("{}: {}", summary(statement), explain(&error));
            }
        }
        target.rows(&format!("COMMIT; RESET ALL; {SETTINGS}")).await.map(|_| ())
    }

    /// Runs the statements that have waited for the rows. A cut-over that was interrupted has run some of them already.
    pub async fn finish(&self, target: &Side, skips_unsupported: bool) -> Result<()> {
        for statement in self.statements.iter().filter(|statement| waits_for_rows(statement)) {
            match target.client.batch_execute(statement).await {
                Err(error) if error.code() == Some(&SqlState::DUPLICATE_OBJECT) => {}
                Err(error) if skips_unsupported && error.as_db_error().is_some() => {
                    println!("unsupported: {}: {}", summary(statement), explain(&error))
                }
                Err(error) => bail!("{}: {}. --skip-unsupported goes on without it", summary(statement), explain(&error)),
                Ok(()) => {}
            }
        }
        Ok(())
    }
}

/// A statement without the comment lines that `pg_dump` writes before it.
fn without_comments(mut statement: &str) -> &str {
    while let Some(comment) = statement.trim_start().strip_prefix("--") {
        statement = comment.split_once('\n').map_or("", |(_, rest)| rest);
    }
    statement.trim().trim_end_matches(';')
}

/// Old rows may violate a constraint that is NOT VALID, and the effects of a trigger that fires on replicas are replicated themselves.
fn waits_for_rows(statement: &str) -> bool {
    let statement = without_comments(statement);
    let fires_on_replicas = [" ENABLE ALWAYS TRIGGER ", " ENABLE REPLICA TRIGGER "].iter().any(|words| statement.contains(words));
    statement.starts_with("ALTER ") && (statement.ends_with(" NOT VALID") || fires_on_replicas)
        || statement.starts_with("COMMENT ON CONSTRAINT ")
}

/// The beginning of a statement in one line, without passwords.
pub(super) fn summary(statement: &str) -> String {
    let line = statement.split_whitespace().take(40).collect::<Vec<_>>().join(" ");
    meridian_sql::session::redact::shown(&line, 120)
}

/// The password reaches `pg_dump` through its environment, since arguments are visible to all users of the machine.
async fn dump(source: &Side, options: &MigrateOptions) -> Result<String> {
    let mut command = tokio::process::Command::new(&options.pg_dump);
    command.args(["--schema-only", "--no-publications", "--no-subscriptions", "--no-tablespaces", "--encoding=UTF8", "--no-password"]);
    command.arg("--dbname").arg(meridian_sql::session::logical_replication::without_password(&options.from)).kill_on_drop(true);
    command.envs(source.gateway.config().get_password().map(|password| ("PGPASSWORD", OsStr::from_bytes(password))));
    let hint = || format!("running {}; install PostgreSQL's client programs, or name it with --pg-dump", options.pg_dump.display());
    let output = command.output().await.with_context(hint)?;
    if !output.status.success() {
        bail!("pg_dump has failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    }
    String::from_utf8(output.stdout).context("the output of pg_dump is not UTF-8")
}
