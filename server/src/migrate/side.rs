//! A connection to the source or to the target.

use anyhow::{Result, anyhow, bail};
use meridian_client::gateway::{Gateway, explain};
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::advice::unreached;

/// Both sides print values alike, names come with their schemas, and no timeout ends a long step. Operators often stop an application's writes
/// with `default_transaction_read_only`, and the command must still drop its publication.
pub(super) const SETTINGS: &str = "SET search_path = pg_catalog; SET DateStyle = ISO; SET IntervalStyle = postgres; SET TimeZone = UTC; \
    SET extra_float_digits = 1; SET bytea_output = hex; SET statement_timeout = 0; SET idle_in_transaction_session_timeout = 0; \
    SET row_security = off; SET standard_conforming_strings = on; SET client_min_messages = warning; SET default_transaction_read_only = off; \
    SET lock_timeout = 0; SET idle_session_timeout = 0; SET check_function_bodies = off";

pub(super) struct Side {
    /// `None`: libpq's environment variables name the server.
    pub url: Option<String>,
    pub gateway: Gateway,
    pub client: Client,
}

impl Side {
    pub async fn connect(url: Option<String>, gateway: Gateway) -> Result<Side> {
        let (client, _) = gateway.dial().await.map_err(|error| anyhow!("connecting to {gateway}: {}", unreached(&error)))?;
        let side = Side { url, gateway, client };
        side.run(SETTINGS).await.map(|()| side)
    }

    /// Runs SQL. NULL is an empty text.
    pub async fn rows(&self, sql: &str) -> Result<Vec<Vec<String>>> {
        let messages = self.client.simple_query(sql).await.map_err(|error| anyhow!("{}: {}", self.gateway, explain(&error)))?;
        let rows = messages.iter().filter_map(|message| if let SimpleQueryMessage::Row(row) = message { Some(row) } else { None });
        Ok(rows.map(|row| (0..row.len()).map(|at| row.get(at).unwrap_or_default().to_owned()).collect()).collect())
    }

    /// The rows of a query with `N` columns.
    pub async fn tuples<const N: usize>(&self, sql: &str) -> Result<Vec<[String; N]>> {
        match self.rows(sql).await?.into_iter().map(<[String; N]>::try_from).collect() {
            Ok(rows) => Ok(rows),
            Err(row) => bail!("{}: a result has {} columns instead of {N}", self.gateway, row.len()),
        }
    }

    pub async fn run(&self, sql: &str) -> Result<()> {
        self.rows(sql).await.map(|_| ())
    }

    /// The first column of a result.
    pub async fn column(&self, sql: &str) -> Result<Vec<String>> {
        Ok(self.rows(sql).await?.into_iter().filter_map(|row| row.into_iter().next()).collect())
    }

    pub(crate) async fn quoted_database(&self) -> Result<String> {
        Ok(self.column("SELECT quote_ident(current_database())").await?.concat())
    }

    pub async fn has_rows(&self, sql: &str) -> Result<bool> {
        Ok(!self.rows(sql).await?.is_empty())
    }
}
