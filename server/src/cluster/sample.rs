//! Sample data for those who try a cluster: a small shop whose customers live in its regions.
//!
//! Loading is idempotent, so a failed attempt is repeated from the start on a new connection. The statements that add regions have no
//! effect the second time, and one transaction creates and fills all tables: if `customers` exists, the whole shop does.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Error, Result, anyhow};
use futures::TryFutureExt;
use meridian_client::gateway::{Gateway, explain};
use meridian_sql::functions::quote_ident;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use super::state::ClusterState;
use super::tour;

/// One statement ends where a line does.
const SAMPLE: &str = include_str!("sample.sql");
/// What `SAMPLE` creates. A table's locality overrides the zone of its database, so each needs a zone of its own.
const TABLES: [&str; 4] = ["TABLE customers", "TABLE products", "TABLE orders", "TABLE order_lines"];
/// The voters of a range in the default cluster: one in each region.
const VOTERS: usize = 3;
/// The driver logs every notice, such as the advice to co-locate two tables.
const NO_NOTICES: &str = "SET client_min_messages = error";
/// The deadline for all attempts to load the shop and to wait for its placement.
const LOAD_LIMIT: Duration = Duration::from_secs(300);
/// The shortest pause between two attempts. A random time up to the same length is added.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

fn gateway(url: &str) -> Result<Gateway> {
    url.parse::<Gateway>().map_err(Error::msg)
}

pub(crate) async fn connect(url: &str) -> Result<Client> {
    let gateway = gateway(url)?;
    Ok(gateway.dial().await.map_err(|error| anyhow!("connecting to {gateway}: {}", explain(&error)))?.0)
}

/// Gives the default database the cluster's regions, loads the shop, and waits for its placement. An existing shop stays as it is.
pub(crate) async fn load(state: &ClusterState) -> Result<()> {
    let deadline = Instant::now() + LOAD_LIMIT;
    let loader = Loader { state, gateway: gateway(&state.sql_url(&state.nodes[0]))?, attempts_begun: AtomicUsize::new(0) };
    retry(deadline, || loader.attempt().map_err(|error| loader.classify(&error))).await.context("loading sample data")?;
    if loader.attempts_begun.load(Ordering::Relaxed) > 0 {
        eprintln!("waiting until its rows are in their regions");
        // The tables exist and the wait only reads, so every failure is worth a retry.
        let placed = retry(deadline, || tour::wait_for_placement(state).map_err(Failure::Transient)).await;
        placed.context("waiting for the placement of the sample data")?;
    }
    Ok(())
}

struct Loader<'a> {
    state: &'a ClusterState,
    gateway: Gateway,
    /// The attempts that found no shop and began to create it.
    attempts_begun: AtomicUsize,
}

impl Loader<'_> {
    async fn attempt(&self) -> Result<(), tokio_postgres::Error> {
        let (client, _connection) = self.gateway.dial().await?;
        client.batch_execute(NO_NOTICES).await?;
        let is_loaded: bool = client.query_one("SELECT to_regclass('customers') IS NOT NULL", &[]).await?.try_get(0)?;
        if is_loaded {
            return Ok(());
        }
        self.attempts_begun.fetch_add(1, Ordering::Relaxed);
        let add = |(at, region): (usize, &str)| match at {
            0 => format!("ALTER DATABASE defaultdb PRIMARY REGION {};\n", quote_ident(region)),
            _ => format!("ALTER DATABASE defaultdb ADD REGION IF NOT EXISTS {};\n", quote_ident(region)),
        };
        let regions: String = self.state.first_nodes().map(|node| node.region.as_str()).enumerate().map(add).collect();
        let script = format!("{regions}{}BEGIN;\n{SAMPLE}{}COMMIT;\n", self.zones(&["DATABASE defaultdb"]), self.zones(&TABLES));
        for statement in script.split_inclusive(";\n") {
            client.batch_execute(statement).await?;
        }
        Ok(())
    }

    /// The statements that fit these objects to three regions of one node each. A locality alone asks for three nodes in a region.
    fn zones(&self, objects: &[&str]) -> String {
        if self.state.nodes.len() != VOTERS || self.state.first_nodes().count() != VOTERS {
            return String::new();
        }
        let zone = format!("num_replicas = {VOTERS}, num_voters = {VOTERS}, voter_constraints = '[]'");
        objects.iter().map(|object| format!("ALTER {object} CONFIGURE ZONE USING {zone};\n")).collect()
    }

    fn classify(&self, error: &tokio_postgres::Error) -> Failure {
        // An earlier attempt with an unknown outcome can commit after this one has looked for the shop.
        let has_raced = self.attempts_begun.load(Ordering::Relaxed) > 1 && error.code() == Some(&SqlState::DUPLICATE_TABLE);
        let message = Error::msg(explain(error));
        if has_raced || error.code().is_none_or(is_transient) { Failure::Transient(message) } else { Failure::Permanent(message) }
    }
}

/// Connection failures, rolled-back transactions, lack of resources, objects that are not ready, and unavailable ranges.
fn is_transient(code: &SqlState) -> bool {
    ["08", "40", "53", "55", "57", "58"].iter().any(|class| code.code().starts_with(*class))
}

enum Failure {
    Transient(Error),
    Permanent(Error),
}

/// Repeats `attempt` until it succeeds or fails permanently. At the deadline, returns the last error.
async fn retry<F: Future<Output = Result<(), Failure>>>(deadline: Instant, mut attempt: impl FnMut() -> F) -> Result<()> {
    let mut last_error = anyhow!("the cluster did not answer");
    while Instant::now() < deadline {
        match timeout_at(deadline, attempt()).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(Failure::Permanent(error))) => return Err(error),
            Ok(Err(Failure::Transient(error))) => last_error = error,
            Err(_) => break,
        }
        tracing::debug!(error = %last_error, "retrying the sample data");
        sleep(RETRY_PAUSE.mul_f64(1.0 + rand::random::<f64>())).await;
    }
    Err(last_error.context(format!("gave up after {} seconds", LOAD_LIMIT.as_secs())))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The outcome and the number of attempts, if the first `failures` attempts fail.
    async fn retried(failures: usize, failure: fn(Error) -> Failure) -> (Result<()>, usize) {
        let mut attempts = 0;
        let attempt = || {
            attempts += 1;
            std::future::ready(if attempts > failures { Ok(()) } else { Err(failure(anyhow!("busy"))) })
        };
        let outcome = retry(Instant::now() + LOAD_LIMIT, attempt).await;
        (outcome, attempts)
    }

    #[tokio::test(start_paused = true)]
    async fn only_transient_failures_are_retried() {
        assert!(matches!(retried(3, Failure::Transient).await, (Ok(()), 4)));
        assert!(matches!(retried(3, Failure::Permanent).await, (Err(_), 1)));
    }

    #[tokio::test(start_paused = true)]
    async fn retries_end_at_the_deadline_with_the_last_error() {
        let error = retried(usize::MAX, Failure::Transient).await.0.unwrap_err();
        assert_eq!(format!("{error:#}"), "gave up after 300 seconds: busy");
    }
}
