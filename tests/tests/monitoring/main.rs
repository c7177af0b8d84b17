//! Metrics, alert rules, the dashboard, traces and `SHOW CREATE TABLE`, against real nodes, Debian's Prometheus and a mock collector.

mod collector;
mod disk_reads;
mod metrics;
mod prometheus;
mod replication;
mod show_create;
mod traces;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::process::{Server, ServerOptions, binary, http_get, rpc_address, wait_replicated};
use meridian_tests::wire::{self, Raw};

/// How long a test waits for a condition.
const DEADLINE: Duration = Duration::from_secs(90);

/// Runs a simple query that must succeed.
fn run(client: &mut Raw, sql: &str) -> Result<()> {
    let outcome = client.outcome(&wire::query(sql.as_bytes()))?;
    ensure!(outcome.code.is_empty() && !outcome.closed, "{sql}: {outcome:?}");
    Ok(())
}

/// The value of one series on a node's `/metrics`.
fn sample(server: &Server, series: &str) -> Result<f64> {
    let (_, page) = http_get(server.http_port(), "/metrics")?;
    page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok()).with_context(|| format!("no {series}"))
}

/// Starts a cluster with these SQL ports, and waits until every node has every range.
fn start_cluster(directory: &Path, ports: [u16; 3], configure: impl Fn(ServerOptions) -> ServerOptions) -> Result<Vec<Server>> {
    let mut servers = Vec::new();
    for port in ports {
        let own = directory.join(port.to_string());
        std::fs::create_dir_all(&own)?;
        let others: Vec<u16> = ports.into_iter().filter(|other| *other != port).collect();
        servers.push(Server::start(configure(ServerOptions::member(&own, port, &others)))?);
    }
    let init = Command::new(binary()).args(["init", "--host", &rpc_address(ports[0])]).output()?;
    ensure!(init.status.success(), "{}", String::from_utf8_lossy(&init.stderr));
    for server in &mut servers {
        server.wait_ready(DEADLINE)?;
    }
    wait_replicated(&servers, DEADLINE)?;
    Ok(servers)
}
