//! Sample data for those who try a cluster: a small shop whose customers live in its regions.

use anyhow::{Error, Result, anyhow};
use meridian_sql::functions::quote_ident;
use meridian_workload::frame::gateway::{Gateway, explain};
use tokio_postgres::Client;

use super::state::ClusterState;

/// One statement ends where a line does.
const SAMPLE: &str = include_str!("sample.sql");

pub async fn connect(url: &str) -> Result<Client> {
    let gateway = url.parse::<Gateway>().map_err(Error::msg)?;
    Ok(gateway.dial().await.map_err(|error| anyhow!("connecting to {gateway}: {}", explain(&error)))?.0)
}

/// Gives the default database the cluster's regions, and loads the shop. Returns `false` if one is there already, which stays as it is.
pub async fn load(state: &ClusterState) -> Result<bool> {
    let client = connect(&state.sql_url(&state.nodes[0])).await?;
    let failed = |error: tokio_postgres::Error| anyhow!("loading sample data: {}", explain(&error));
    if client.query_one("SELECT to_regclass('customers') IS NOT NULL", &[]).await.map_err(failed)?.try_get(0)? {
        return Ok(false);
    }
    let add = |(at, region): (usize, &str)| match at {
        0 => format!("ALTER DATABASE defaultdb PRIMARY REGION {};\n", quote_ident(region)),
        _ => format!("ALTER DATABASE defaultdb ADD REGION IF NOT EXISTS {};\n", quote_ident(region)),
    };
    let regions: String = state.first_nodes().map(|node| node.region.as_str()).enumerate().map(add).collect();
    for statement in regions.split_inclusive(";\n").chain(SAMPLE.split_inclusive(";\n")) {
        client.batch_execute(statement).await.map_err(failed)?;
    }
    Ok(true)
}
