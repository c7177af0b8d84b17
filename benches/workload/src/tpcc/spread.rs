//! Tables cut into ranges and spread over the nodes of a cluster before they are loaded: `alter table … split at`, as Meridian and CockroachDB have
//! it. A server with one machine's tables has nothing to split, and says so.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::time::{Instant, sleep};
use tokio_postgres::SimpleQueryMessage;
use tokio_postgres::error::SqlState;

use super::schema::TABLES;
use crate::frame::connect::Session;

/// Tables that are large enough for a range of their own in each warehouse.
const LARGE: [&str; 4] = ["customer", "orders", "order_line", "stock"];
/// Split points of one statement.
const POINTS: usize = 50;
/// How long leases may take to be spread, and how long they must have rested to be called so.
const SPREAD_LIMIT: Duration = Duration::from_secs(120);
const RESTED: Duration = Duration::from_secs(10);

/// Splits every table with a key off the others, and the large ones by warehouse.
pub(crate) async fn split(session: &Session, warehouses: i32) -> Result<()> {
    for table in TABLES.into_iter().filter(|table| *table != "history") {
        let last = if LARGE.contains(&table) { warehouses } else { 1 };
        let points: Vec<String> = (1..=last).map(|warehouse| format!("({warehouse})")).collect();
        for points in points.chunks(POINTS) {
            let statement = format!("alter table {table} split at values {}", points.join(", "));
            match session.client.batch_execute(&statement).await {
                Err(error) if error.code() == Some(&SqlState::SYNTAX_ERROR) => bail!("--split: this server's tables have no ranges"),
                other => other.with_context(|| format!("splitting {table}"))?,
            }
        }
    }
    Ok(())
}

/// Spreads the ranges over the nodes. Where the server does so by itself it is given the time for it. Answers how many ranges each node leads.
pub(crate) async fn scatter(session: &Session) -> Result<BTreeMap<String, usize>> {
    for table in TABLES {
        match session.client.batch_execute(&format!("alter table {table} scatter")).await {
            Ok(()) => {}
            Err(error) if error.code().is_some() => break,
            Err(error) => return Err(error).context("scattering"),
        }
    }
    let (began, mut since, mut leases) = (Instant::now(), Instant::now(), BTreeMap::new());
    loop {
        let now = leaseholders(session).await?;
        if now != leases {
            (leases, since) = (now, Instant::now());
        }
        if since.elapsed() >= RESTED || began.elapsed() >= SPREAD_LIMIT {
            return Ok(leases);
        }
        sleep(Duration::from_secs(1)).await;
    }
}

async fn leaseholders(session: &Session) -> Result<BTreeMap<String, usize>> {
    let mut all = BTreeMap::new();
    for table in TABLES {
        let rows = match session.client.simple_query(&format!("show ranges from table {table}")).await {
            Err(error) if error.code() == Some(&SqlState::SYNTAX_ERROR) => bail!("--scatter: this server's tables have no ranges"),
            other => other.context("looking for the ranges")?,
        };
        for row in rows {
            if let SimpleQueryMessage::Row(row) = row {
                let at = row.columns().iter().position(|column| column.name() == "leaseholder" || column.name() == "lease_holder");
                let node = at.and_then(|at| row.get(at)).unwrap_or("?").to_owned();
                *all.entry(node).or_default() += 1;
            }
        }
    }
    Ok(all)
}
