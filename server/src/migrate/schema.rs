//! The source's definitions as statements: roles, the database's rights and settings, and what `pg_dump --schema-only` prints.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use anyhow::{Context, Result, bail};
use meridian_client::gateway::explain;
use meridian_sql::front::script::whole_statements;
use meridian_sql::logical_replication::without_password;
use tokio_postgres::config::Host;
use tokio_postgres::error::SqlState;

use super::facts::{Kind, Statement};
use super::rights::Comparison;
use super::side::{SETTINGS, Side};

pub(super) struct Schema {
    /// The roles that the target lacks.
    pub role_names: Vec<String>,
    /// What runs before the dump and after it, each statement with the description of its fact.
    pub before: Vec<(String, Statement)>,
    pub after: Vec<(String, Statement)>,
    pub statements: Vec<String>,
}

impl Schema {
    pub fn new(rights: &Comparison, statements: Vec<String>) -> Schema {
        let mut schema = Schema { role_names: rights.new_roles(), before: Vec::new(), after: Vec::new(), statements };
        for (description, kind, statement) in rights.setup() {
            // A setting may name an object of the dump.
            let group = if kind <= Kind::Membership { &mut schema.before } else { &mut schema.after };
            group.push((description, statement));
        }
        schema
    }

    /// Runs `last` and all statements that need not wait for the rows, in one transaction.
    pub async fn create(&self, target: &Side, last: String) -> Result<()> {
        eprintln!("creating the schema: {} statements", self.before.len() + self.statements.len() + self.after.len());
        let name = target.quoted_database().await?;
        let [before, after] =
            [&self.before, &self.after].map(|group| group.iter().map(|(_, statement)| statement.for_database(&name)).collect::<Vec<_>>());
        let statements = self.statements.iter().filter(|statement| !waits_for_rows(statement));
        run_together(target, before.iter().chain(statements).chain(&after).chain([&last])).await
    }
}

/// Runs those of a dump's statements that have waited for the rows. A cut-over that was interrupted has run some of them already.
pub(super) async fn finish(target: &Side, statements: &[String], skips_unsupported: bool) -> Result<()> {
    for statement in statements.iter().filter(|statement| waits_for_rows(statement)) {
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

/// Runs statements in one transaction, and resets the settings that a dump changes.
pub(super) async fn run_together(target: &Side, statements: impl Iterator<Item = &String>) -> Result<()> {
    target.run("BEGIN ISOLATION LEVEL READ COMMITTED").await?;
    for statement in statements {
        if let Err(error) = target.client.batch_execute(statement).await {
            // The first error is the one to report, also if the connection is lost.
            _ = target.run("ROLLBACK").await;
            bail!("{}: {}", summary(statement), explain(&error));
        }
    }
    target.run(&format!("COMMIT; RESET ALL; {SETTINGS}")).await
}

/// A statement without the comment lines that `pg_dump` writes before it.
pub(super) fn without_comments(mut statement: &str) -> &str {
    while let Some(comment) = statement.trim_start().strip_prefix("--") {
        statement = comment.split_once('\n').map_or("", |(_, rest)| rest);
    }
    statement.trim().trim_end_matches(';')
}

/// Old rows may violate a constraint that is NOT VALID, and the effects of a trigger that fires on replicas are replicated themselves.
pub(super) fn waits_for_rows(statement: &str) -> bool {
    let statement = without_comments(statement);
    let fires_on_replicas = [" ENABLE ALWAYS TRIGGER ", " ENABLE REPLICA TRIGGER "].iter().any(|words| statement.contains(words));
    statement.starts_with("ALTER ") && (statement.ends_with(" NOT VALID") || fires_on_replicas)
        || statement.starts_with("COMMENT ON CONSTRAINT ")
}

/// The beginning of a statement in one line, without passwords.
pub(super) fn summary(statement: &str) -> String {
    let line = without_comments(statement).split_whitespace().take(40).collect::<Vec<_>>().join(" ");
    meridian_sql::session::access::redact::shown(&line, 120)
}

/// The statements that create `tables`, or all objects if there are none.
pub(super) async fn dump(side: &Side, pg_dump: &Path, tables: &[&str]) -> Result<Vec<String>> {
    let mut command = tokio::process::Command::new(pg_dump);
    command.args(["--schema-only", "--no-publications", "--no-subscriptions", "--no-tablespaces", "--encoding=UTF8", "--no-password"]);
    command.args(tables.iter().map(|table| format!("--table={table}"))).kill_on_drop(true);
    name_server(&mut command, side);
    let hint = || format!("running {}; install PostgreSQL's client programs, or name it with --pg-dump", pg_dump.display());
    let output = command.output().await.with_context(hint)?;
    if !output.status.success() {
        bail!("pg_dump has failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    }
    let script = String::from_utf8(output.stdout).context("the output of pg_dump is not UTF-8")?;
    // psql's own commands stand before the first statement and after the last.
    let is_sql = |line: &&str| !line.starts_with("\\restrict ") && !line.starts_with("\\unrestrict ");
    let script: String = script.split_inclusive('\n').filter(is_sql).collect();
    Ok(whole_statements(&script).context("the output of pg_dump is cut off")?.into_iter().map(str::to_owned).collect())
}

/// The password reaches `pg_dump` through its environment, since arguments are visible to all users of the machine.
fn name_server(command: &mut tokio::process::Command, side: &Side) {
    let config = side.gateway.config();
    command.envs(config.get_password().map(|password| ("PGPASSWORD", OsStr::from_bytes(password))));
    if let Some(url) = &side.url {
        command.arg("--dbname").arg(without_password(url));
        return;
    }
    // Meridian's defaults differ from libpq's.
    if let [Host::Tcp(host)] = config.get_hosts() {
        command.env("PGHOST", host);
    }
    if let [port] = config.get_ports() {
        command.env("PGPORT", port.to_string());
    }
    command.envs(config.get_user().map(|user| ("PGUSER", user))).envs(config.get_dbname().map(|name| ("PGDATABASE", name)));
}
