//! `meridian check`: runs `meridian_check()` on every table, at one snapshot, and prints the findings as a psql script.
//!
//! One session exports a snapshot and holds it. Each table is checked in a transaction of its own that imports the snapshot, so a table that
//! cannot be read does not end the check. Findings go to standard output and progress to standard error.

use std::collections::BTreeSet;
use std::io::Write;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use meridian_client::gateway::{Gateway, explain};
use tokio_postgres::{Client, IsolationLevel, Row, Transaction};

use crate::advice::unreached;

/// The least time between two progress lines about one table.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// Rows that are fetched at once while findings keep coming.
const FETCH_ROWS_MAX: i32 = 1024;
/// The repairs of this step change rows, and are printed with their finding. Later steps follow at the end of the database.
const FIRST_STEP: i32 = 1;

/// Names come out schema-qualified, and no timeout of the role ends a long check.
const SESSION_SETTINGS: &str =
    "SET search_path = pg_catalog; SET check_function_bodies = off; SET statement_timeout = 0; SET idle_in_transaction_session_timeout = 0";

/// A partition is checked with its table, unless it is asked for by name.
const TABLES: &str = "SELECT c.oid, c.oid::regclass::text FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    WHERE c.relkind IN ('r', 'p', 'm') AND c.relpersistence <> 't' AND n.nspname NOT IN ('pg_catalog', 'information_schema') \
    AND CASE WHEN $1::text IS NULL THEN NOT c.relispartition ELSE $1 IN (c.relname::text, n.nspname || '.' || c.relname) END ORDER BY 2";

/// Flags of `meridian check`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct CheckOptions {
    /// Connection URL, as for `meridian sql`. The role must be a superuser, or have EXECUTE on meridian_check and SELECT on the tables.
    #[arg(long)]
    pub url: Option<String>,
    /// Database to check; may be repeated. The default is all databases.
    #[arg(long)]
    pub database: Vec<String>,
    /// Table to check, given as name or schema.name without quotes; may be repeated. The default is all tables.
    #[arg(long)]
    pub table: Vec<String>,
    /// Hides progress messages.
    #[arg(long)]
    pub quiet: bool,
}

/// Runs the check. Returns whether every table was checked and had no findings.
pub(crate) async fn run(options: &CheckOptions) -> Result<bool> {
    let gateway = options.url.as_deref().map_or_else(Gateway::of_environment, str::parse).map_err(|error| anyhow!("{error}"))?;
    let mut holder = connect(&gateway).await?;
    let held = holder.build_transaction().isolation_level(IsolationLevel::RepeatableRead).read_only(true).start().await?;
    let snapshot: String = held.query_one("SELECT pg_export_snapshot()", &[]).await?.try_get(0)?;
    let databases = held.query("SELECT datname::text FROM pg_database WHERE datallowconn AND NOT datistemplate ORDER BY 1", &[]).await?;
    let mut databases = databases.iter().map(|row| row.try_get(0)).collect::<Result<Vec<String>, _>>()?;
    if let Some(unknown) = options.database.iter().find(|name| !databases.contains(name)) {
        bail!("database \"{unknown}\" does not exist");
    }
    databases.retain(|name| options.database.is_empty() || options.database.contains(name));

    let mut check = Check { options, snapshot, unmatched: options.table.iter().cloned().collect(), tables: 0, findings: 0, failures: 0 };
    for database in &databases {
        match connect(&gateway.clone().in_database(database)).await {
            Ok(mut client) => check.database(&mut client, database).await?,
            Err(error) => check.fail(&format!("database {database}"), &error.to_string()),
        }
    }
    for name in std::mem::take(&mut check.unmatched) {
        check.fail(&format!("table {name}"), "it does not exist");
    }
    let failures = if check.failures > 0 { format!(", not checked: {}", check.failures) } else { String::new() };
    eprintln!("databases: {}, tables checked: {}, findings: {}{failures}", databases.len(), check.tables, check.findings);
    Ok(check.findings == 0 && check.failures == 0)
}

async fn connect(gateway: &Gateway) -> Result<Client> {
    let (client, _) = gateway.dial().await.map_err(|error| anyhow!("connecting to {gateway}: {}", unreached(&error)))?;
    client.batch_execute(SESSION_SETTINGS).await?;
    Ok(client)
}

struct Check<'o> {
    options: &'o CheckOptions,
    snapshot: String,
    /// The values of `--table` that have named no table so far.
    unmatched: BTreeSet<String>,
    tables: u64,
    findings: u64,
    failures: u64,
}

impl Check<'_> {
    fn fail(&mut self, what: &str, why: &str) {
        self.failures += 1;
        eprintln!("meridian: could not check {what}: {why}");
    }

    async fn begin<'c>(&self, client: &'c mut Client) -> Result<Transaction<'c>> {
        let transaction = client.build_transaction().isolation_level(IsolationLevel::RepeatableRead).read_only(true).start().await?;
        transaction.batch_execute(&format!("SET TRANSACTION SNAPSHOT '{}'", self.snapshot)).await?;
        Ok(transaction)
    }

    /// Names and OIDs of the tables to check in a database.
    async fn list_tables(&mut self, client: &mut Client) -> Result<BTreeSet<(String, u32)>> {
        let (transaction, mut tables) = (self.begin(client).await?, BTreeSet::new());
        let all = self.options.table.is_empty().then_some(None);
        for wanted in self.options.table.iter().map(Some).chain(all) {
            for row in transaction.query(TABLES, &[&wanted]).await? {
                self.unmatched.retain(|name| Some(name) != wanted);
                tables.insert((row.try_get(1)?, row.try_get(0)?));
            }
        }
        transaction.rollback().await?;
        Ok(tables)
    }

    async fn database(&mut self, client: &mut Client, database: &str) -> Result<()> {
        let tables = self.list_tables(client).await.with_context(|| format!("listing the tables of {database}"))?;
        let mut script = Script::new(database);
        for (number, (name, oid)) in (1..).zip(&tables) {
            let label = format!("{database} [{number}/{}] {name}", tables.len());
            let Err(error) = self.table(client, *oid, &label, &mut script).await else {
                self.tables += 1;
                continue;
            };
            match error.downcast_ref::<tokio_postgres::Error>() {
                Some(error) if error.code().is_some() => self.fail(&format!("table {name} of {database}"), &explain(error)),
                _ => return Err(error.context(format!("checking table {name} of {database}; the output is incomplete"))),
            }
        }
        script.finish()
    }

    async fn table(&mut self, client: &mut Client, oid: u32, label: &str, script: &mut Script<'_>) -> Result<()> {
        if !self.options.quiet {
            eprintln!("{label}");
        }
        let transaction = self.begin(client).await?;
        let portal = transaction.bind("SELECT * FROM meridian_check($1::oid::regclass, true)", &[&oid]).await?;
        // One row at a time shows progress as it is made. Runs of findings are fetched in growing batches.
        let (mut wanted, mut last_progress) = (1, Instant::now());
        loop {
            let rows = transaction.query_portal(&portal, wanted).await?;
            if rows.is_empty() {
                return Ok(transaction.rollback().await?);
            }
            let is_last = rows.len() < usize::try_from(wanted)?;
            for row in &rows {
                if row.try_get::<_, &str>("kind")? != "progress" {
                    self.findings += 1;
                    wanted = (wanted + 1).min(FETCH_ROWS_MAX);
                    script.add(row)?;
                    continue;
                }
                wanted = 1;
                if !self.options.quiet && last_progress.elapsed() >= PROGRESS_INTERVAL {
                    eprintln!("{label}: {}: {}", row.try_get::<_, &str>("object")?, row.try_get::<_, &str>("detail")?);
                    last_progress = Instant::now();
                }
            }
            if is_last {
                return Ok(transaction.rollback().await?);
            }
        }
    }
}

/// The part of the output that concerns one database.
struct Script<'d> {
    /// The database, until `\connect` has been printed.
    unconnected: Option<&'d str>,
    /// The last repair that was printed. A materialized view has the same one for all its rows.
    last: String,
    /// Repairs that follow all changes of rows, by step. Their number is bounded by that of the indexes and constraints.
    later: BTreeSet<(i32, String)>,
}

impl<'d> Script<'d> {
    fn new(database: &'d str) -> Self {
        Script { unconnected: Some(database), last: String::new(), later: BTreeSet::new() }
    }

    fn add(&mut self, finding: &Row) -> Result<()> {
        let mut out = std::io::stdout().lock();
        if let Some(database) = self.unconnected.take() {
            writeln!(out, "{}", connect_command(database))?;
        }
        let text = |column: &str| finding.try_get::<_, &str>(column);
        let row = finding.try_get::<_, Option<&str>>("row_key")?.map(|row| format!(", row {row}")).unwrap_or_default();
        writeln!(out, "{}", comment(&format!("{}: {}, {}{row}: {}", text("kind")?, text("relation")?, text("object")?, text("detail")?)))?;
        let (step, repair): (i32, _) = (finding.try_get("step")?, text("repair")?);
        if step != FIRST_STEP {
            writeln!(out, "{}", comment(&format!("  repaired below: {repair}")))?;
            self.later.insert((step, repair.to_owned()));
        } else if self.last != repair {
            writeln!(out, "{repair}")?;
            repair.clone_into(&mut self.last);
        }
        Ok(())
    }

    fn finish(self) -> Result<()> {
        let mut out = std::io::stdout().lock();
        Ok(self.later.iter().try_for_each(|(_, repair)| writeln!(out, "{repair}"))?)
    }
}

/// A SQL comment on one line. A line break in a name or a value would end it, and the rest would run as SQL.
fn comment(text: &str) -> String {
    let escaped = |c: char| if c.is_control() { c.escape_default().to_string() } else { c.to_string() };
    format!("-- {}", text.chars().map(escaped).collect::<String>())
}

/// psql's command that changes to a database of any name.
fn connect_command(database: &str) -> String {
    if database.starts_with(|c: char| c.is_ascii_lowercase()) && database.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '_')) {
        return format!("\\connect {database}");
    }
    // The name is quoted for a connection string, and the connection string for psql.
    let words = format!("dbname='{}'", database.replace('\\', "\\\\").replace('\'', "\\'"));
    let escaped = |c: char| match c {
        '\'' => "''".to_owned(),
        c if c.is_ascii_control() || matches!(c, '\\' | '"') => format!("\\{:03o}", u32::from(c)),
        c => c.to_string(),
    };
    format!("\\connect -reuse-previous=on '{}'", words.chars().map(escaped).collect::<String>())
}
