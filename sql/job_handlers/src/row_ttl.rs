//! Deletes expired rows ([`crate::catalog::row_ttl`]) on each table's schedule.
//!
//! A job is a session of the table's owner. It reads the keys of the expired rows
//! into a cursor, and deletes them in small transactions. Each `DELETE` tests the expiry again, under the row's lock.

use std::sync::Arc;
use std::time::Duration;

use meridian_sql_jobs::{JobKind, JobSpec, Run, Schedule};
use tokio::time::Instant;

use crate::catalog::descriptor::{Oid, ROWID_NAME, RelationDescriptor};
use crate::catalog::pinned::user_objects::PINNED_BODY;
use crate::catalog::row_ttl::{self, RowTtl};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::ddl::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::quote_literal;
use crate::session::internal::TextRows;
use crate::session::internal::{storable_error, table_name};
use crate::session::{Database, Session};

/// A job skips a row that stays locked for so long.
const LOCK_TIMEOUT: &str = "1s";

pub(super) fn definitions(catalog: &CatalogSnapshot) -> Vec<JobSpec> {
    let spec = |table: &Arc<RelationDescriptor>| {
        let ttl = RowTtl::of(table).filter(|ttl| !ttl.is_paused)?;
        let description = format!("delete the expired rows of {}", table_name(catalog, table));
        Some(
            JobSpec::new(JobKind::RowTtl, table.id, (table.owner, table.database), &description)
                .with_schedule(Schedule::Cron(ttl.schedule)),
        )
    };
    catalog.relations.values().filter_map(spec).collect()
}

pub(super) async fn run(database: &Arc<Database>, run: &Run) -> Result<()> {
    let (catalog, table) = (database.catalog.present().await?, run.job.spec.oid());
    let Some(relation) = catalog.relations.get(&table).filter(|table| RowTtl::of(table).is_some_and(|ttl| !ttl.is_paused)) else {
        return Ok(());
    };
    let Some(target) = Target::of(&catalog, relation) else { return Ok(()) };
    let settings = [
        ("application_name", "row TTL"),
        ("default_transaction_isolation", "read committed"),
        ("extra_float_digits", "1"),
        ("DateStyle", "ISO"),
        ("lock_timeout", LOCK_TIMEOUT),
    ];
    let mut session = Session::open_for_job((database, run), &catalog, (target.owner, relation.database), &settings)?;
    session.expire_rows_of(table);
    let mut job = Job { run, session, target, cutoff: String::new(), skipped: 0, last_refusal: None };
    let outcome = job.run().await;
    job.session.close().await;
    if let Some(SqlError { code, message, .. }) = job.last_refusal.map(|error| storable_error(database, table, error)) {
        tracing::warn!(table = relation.name, rows = job.skipped, %code, "a row TTL job could not evaluate or delete some rows");
        run.set_error(Some(&SqlError::new(code, message).detail(format!("Rows skipped: {}.", job.skipped))));
    }
    outcome
}

/// What a job needs of a table. The job ends when any of it changes.
#[derive(PartialEq)]
struct Target {
    id: Oid,
    owner: Oid,
    schema: String,
    name: String,
    /// A table that others inherit from loses only its own rows.
    only: &'static str,
    key: Vec<String>,
    ttl: RowTtl,
    /// Whether the expression is from before cluster version 10, and finds its objects by name.
    is_unpinned: bool,
}

impl Target {
    fn of(catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> Option<Target> {
        let (table, mut ttl) = (relation.table()?, RowTtl::of(relation).filter(|ttl| !ttl.is_paused)?);
        let key = match table.primary_key() {
            Some(key) => {
                key.declared().iter().map(|key| table.column(key.column).map(|column| quote(&column.name))).collect::<Option<_>>()?
            }
            None => vec![ROWID_NAME.to_owned()],
        };
        let pinned = relation.ttl_expression.as_deref();
        let is_unpinned = pinned.is_none() && row_ttl::parameter(relation, row_ttl::EXPRESSION).is_some();
        ttl.expiration = pinned.map_or(ttl.expiration, str::to_owned);
        let schema = quote(&catalog.schemas.get(&relation.schema)?.name);
        let name = format!("{schema}.{}", quote(&relation.name));
        let only = if relation.partitioned.is_some() { "" } else { "ONLY " };
        Some(Target { id: relation.id, owner: relation.owner, schema, name, only, key, ttl, is_unpinned })
    }
}

struct Job<'r> {
    run: &'r Run,
    session: Session,
    target: Target,
    /// The job's start, as SQL.
    cutoff: String,
    skipped: u64,
    last_refusal: Option<SqlError>,
}

impl Job<'_> {
    async fn run(&mut self) -> Result<()> {
        self.run.set_progress("finding expired rows", 0, 0);
        self.set_up().await?;
        // If the expression fails for some row, the cursor takes all keys, and each page is tested apart.
        let (total, has_all_keys) = match self.open_cursor(&self.is_expired()).await {
            Err(error) if concerns_rows(&error) => (self.open_cursor("true").await?, true),
            opened => (opened?, false),
        };
        let (ttl, started, mut deleted, mut kept) = (self.target.ttl.clone(), Instant::now(), 0u64, 0u64);
        loop {
            self.run.set_progress("deleting expired rows", deleted + kept, total);
            let page = self.query(&format!("FETCH {} FROM expired", ttl.select_batch)).await?.rows;
            let fetched = page.len();
            if fetched == 0 || self.is_outdated().await? {
                return Ok(());
            }
            let keys = if has_all_keys { self.expired_among(&page).await? } else { page };
            kept += fetched.saturating_sub(keys.len()) as u64;
            for batch in keys.chunks(ttl.delete_batch.max(1) as usize) {
                if ttl.rate_limit > 0 {
                    self.run.cancel_token().run(tokio::time::sleep_until(started + Duration::from_secs(deleted) / ttl.rate_limit)).await?;
                }
                if self.is_outdated().await? {
                    return Ok(());
                }
                self.run.set_progress("deleting expired rows", deleted + kept, total);
                // Release 1b53b990 documented this name.
                self.query(&format!("SET application_name = 'row TTL: {} of {total}'", deleted + kept)).await?;
                self.for_rows("DELETE", batch).await?;
                deleted += batch.len() as u64;
            }
        }
    }

    /// Takes the cutoff, and puts the table's schema before the owner's search path, which triggers need.
    async fn set_up(&mut self) -> Result<()> {
        let path = format!("concat_ws(', ', {}, nullif(current_setting('search_path'), ''))", quote_literal(&self.target.schema));
        self.query(&format!("{PINNED_BODY}SELECT set_config('search_path', {path}, false)")).await?;
        let now = self.query(&format!("{PINNED_BODY}SELECT now()::text")).await?.rows.concat().concat();
        self.cutoff = format!("{}::timestamptz", quote_literal(&now));
        Ok(())
    }

    async fn is_outdated(&mut self) -> Result<bool> {
        let catalog = self.session.gateway().catalog.present().await?;
        Ok(catalog.relations.get(&self.target.id).and_then(|now| Target::of(&catalog, now)).as_ref() != Some(&self.target))
    }

    /// Reads the keys of the rows that pass `condition`, and returns their number. The cursor holds no transaction open.
    async fn open_cursor(&mut self, condition: &str) -> Result<u64> {
        self.query("CLOSE ALL").await?;
        self.on_table(&format!("DECLARE expired SCROLL CURSOR WITH HOLD FOR {}", self.select_keys()), condition).await?;
        let total = self.query("MOVE FORWARD ALL IN expired").await?.count;
        self.query("MOVE ABSOLUTE 0 IN expired").await?;
        Ok(total)
    }

    /// Selects each column of the key as a typed literal.
    fn select_keys(&self) -> String {
        let literal = |column| format!("pg_catalog.format('%L::%s', {column}, pg_catalog.format_type(pg_catalog.pg_typeof({column}), -1))");
        format!("SELECT {}", self.target.key.iter().map(literal).collect::<Vec<_>>().join(", "))
    }

    fn is_expired(&self) -> String {
        format!("({}\n)::timestamptz <= {}", self.target.ttl.expiration, self.cutoff)
    }

    async fn expired_among(&mut self, keys: &[Vec<String>]) -> Result<Vec<Vec<String>>> {
        let (select, mut expired) = (self.select_keys(), Vec::new());
        for batch in keys.chunks(self.target.ttl.delete_batch.max(1) as usize) {
            expired.extend(self.for_rows(&select, batch).await?);
        }
        Ok(expired)
    }

    /// Runs `command` on those of `keys` that have expired. If one row fails it, the others go one at a time, and that row is skipped.
    async fn for_rows(&mut self, command: &str, keys: &[Vec<String>]) -> Result<Vec<Vec<String>>> {
        match self.on_table(command, &format!("{} AND {}", self.is_among(keys), self.is_expired())).await {
            Err(error) if concerns_rows(&error) => {}
            outcome => return outcome,
        }
        let mut rows = Vec::new();
        for key in keys.chunks(1) {
            // A plan that scans the table must not evaluate the expression for other rows.
            let condition = format!("{0} AND CASE WHEN {0} THEN {1} END", self.is_among(key), self.is_expired());
            match self.on_table(command, &condition).await {
                // A row that an application is changing is no failure of the job.
                Err(error) if error.code == SqlState::LOCK_NOT_AVAILABLE || error.code.as_str().starts_with("40") => self.skipped += 1,
                Err(error) if concerns_rows(&error) => (self.skipped, self.last_refusal) = (self.skipped + 1, Some(error)),
                outcome => rows.extend(outcome?),
            }
        }
        Ok(rows)
    }

    fn is_among(&self, keys: &[Vec<String>]) -> String {
        let rows: Vec<String> = keys.iter().map(|key| format!("({})", key.join(", "))).collect();
        format!("({}) IN ({})", self.target.key.join(", "), rows.join(", "))
    }

    /// Runs `command FROM table WHERE condition`. Another table may have taken the name since the catalog was read.
    async fn on_table(&mut self, command: &str, condition: &str) -> Result<Vec<Vec<String>>> {
        let Target { id, name, only, is_unpinned, .. } = &self.target;
        let is_same_table = format!("{}::regclass::oid = {id}::oid", quote_literal(name));
        let mark = if *is_unpinned { crate::plan::bind::GENERATED_SQL } else { PINNED_BODY };
        let sql = format!("{mark}{command} FROM {only}{name} WHERE {condition} AND {is_same_table}");
        Ok(self.query(&sql).await?.rows)
    }

    async fn query(&mut self, sql: &str) -> Result<TextRows> {
        let mut rows = TextRows::default();
        self.session.simple_query(sql, &mut rows).await.map(|()| rows)
    }
}

/// Invalid data, constraints, conflicts, locks, and errors that triggers raise.
fn concerns_rows(error: &SqlError) -> bool {
    error.code == SqlState::LOCK_NOT_AVAILABLE || ["22", "23", "40", "P0"].iter().any(|class| error.code.as_str().starts_with(class))
}
