//! The seam to a publisher, and what it is asked.

use std::collections::BTreeMap;
use std::fmt;

use async_trait::async_trait;
use bytes::Bytes;

use crate::Streams;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::replication::Subscription;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::quote_literal;

/// A row of a result; `None` is NULL.
pub type TextRow = Vec<Option<String>>;

/// Opens replication connections.
#[async_trait]
pub trait Connector: Send + Sync + fmt::Debug {
    /// Fails if `connection` is no valid connection string. Connects nowhere.
    fn check(&self, connection: &str) -> Result<()>;
    /// Logs in with `replication=database`, and in UTF-8.
    async fn connect(&self, connection: &str, application: &str) -> Result<Box<dyn Publisher>>;
}

/// A replication connection.
#[async_trait]
pub trait Publisher: Send {
    /// Runs a simple query.
    async fn query(&mut self, sql: &str) -> Result<Vec<TextRow>>;
    /// Runs `COPY … TO STDOUT` or `START_REPLICATION` until the data begins.
    async fn start_copy(&mut self, sql: &str) -> Result<()>;
    /// The next CopyData message; `None` at the end. Dropping the future loses nothing.
    async fn receive(&mut self) -> Result<Option<Bytes>>;
    /// Sends a CopyData message.
    async fn send(&mut self, data: Bytes) -> Result<()>;
}

/// Values come in forms that any session reads exactly, no timeout ends a copy, and row security hides nothing without an error.
const SETTINGS: &str = "SET search_path = pg_catalog; SET DateStyle = ISO; SET IntervalStyle = postgres; SET extra_float_digits = 3; \
    SET statement_timeout = 0; SET idle_in_transaction_session_timeout = 0; SET row_security = off; SET standard_conforming_strings = on";

/// One row for each column of each table in each publication. PostgreSQL 18 is the first that can publish generated columns.
const TABLES: &str = "SELECT t.schemaname, t.tablename, t.pubname, c.relkind, t.rowfilter, a.attname FROM pg_publication_tables t \
    JOIN pg_namespace n ON n.nspname = t.schemaname JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = t.tablename \
    LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND a.attname = ANY (t.attnames) AND NOT a.attisdropped \
    AND (a.attgenerated = '' OR current_setting('server_version_num')::int >= 180000) WHERE t.pubname IN";

pub fn connector(streams: &Streams) -> Result<&dyn Connector> {
    streams.connector.get().map(|connector| &**connector).ok_or_else(|| SqlError::unsupported("a subscription without a network"))
}

pub async fn connect(streams: &Streams, subscription: &Subscription) -> Result<Box<dyn Publisher>> {
    let failed = |error: SqlError| SqlError::new(SqlState::of("08001"), format!("could not connect to the publisher: {}", error.message));
    let mut publisher = connector(streams)?.connect(&subscription.connection, &subscription.name).await.map_err(failed)?;
    publisher.query(SETTINGS).await?;
    Ok(publisher)
}

/// A table of the publisher.
#[derive(Default)]
pub struct RemoteTable {
    pub schema: String,
    pub name: String,
    is_partitioned: bool,
    pub columns: Vec<String>,
    /// The row filter in each publication.
    filters: BTreeMap<String, Option<String>>,
}

impl RemoteTable {
    /// The statement that sends these columns of its published rows.
    pub fn copy_out(&self, columns: &[&str]) -> String {
        // A later version of PostgreSQL may reserve more words, such as `system_user`.
        let quote = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
        let columns = columns.iter().map(|name| quote(name)).collect::<Vec<_>>().join(", ");
        let filters: Option<Vec<String>> = self.filters.values().map(|filter| Some(format!("({})", filter.as_ref()?))).collect();
        let (filter, only) =
            (filters.map_or_else(|| "true".into(), |all| all.join(" OR ")), if self.is_partitioned { "" } else { "ONLY " });
        format!("COPY (SELECT {columns} FROM {only}{}.{} WHERE {filter}) TO STDOUT", quote(&self.schema), quote(&self.name))
    }
}

/// The tables of a subscription's publications. Fails if one of those does not exist.
pub async fn remote_tables(publisher: &mut dyn Publisher, subscription: &Subscription) -> Result<Vec<RemoteTable>> {
    let names = subscription.publications.iter().map(|name| quote_literal(name)).collect::<Vec<_>>().join(", ");
    let found = publisher.query(&format!("SELECT pubname FROM pg_publication WHERE pubname IN ({names})")).await?.concat();
    if let Some(missing) = subscription.publications.iter().find(|name| !found.contains(&Some(name.to_string()))) {
        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("publication \"{missing}\" does not exist on the publisher")));
    }
    let mut tables: BTreeMap<(String, String), RemoteTable> = BTreeMap::new();
    for row in publisher.query(&format!("{TABLES} ({names}) ORDER BY a.attnum")).await? {
        let Ok([Some(schema), Some(name), Some(publication), Some(kind), filter, column]) = <[_; 6]>::try_from(row) else {
            return Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, "the publisher has sent an invalid list of tables"));
        };
        let table = tables.entry((schema.clone(), name.clone())).or_default();
        (table.schema, table.name, table.is_partitioned) = (schema, name, kind == "p");
        table.filters.insert(publication, filter);
        table.columns.extend(column.filter(|column| !table.columns.contains(column)));
    }
    Ok(tables.into_values().collect())
}

/// The table here that has the name of one at the publisher.
pub fn local_table<'c>(catalog: &'c CatalogSnapshot, database: Oid, schema: &str, name: &str) -> Result<&'c RelationDescriptor> {
    let found = catalog.schema_named(database, schema).and_then(|schema| catalog.relation_named(schema, name));
    let missing = || format!("logical replication target table \"{schema}.{name}\" does not exist");
    let is_table = |found: &&RelationDescriptor| found.partition.is_some() || found.table().is_some() && found.materialized.is_none();
    found.map(|found| &**found).filter(is_table).ok_or_else(|| SqlError::new(SqlState::UNDEFINED_TABLE, missing()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_quoted_for_the_publisher() {
        let table = RemoteTable { schema: "s".into(), name: "a\"b".into(), filters: [("p".into(), None)].into(), ..RemoteTable::default() };
        assert_eq!(table.copy_out(&["system_user"]), r#"COPY (SELECT "system_user" FROM ONLY "s"."a""b" WHERE true) TO STDOUT"#);
    }
}
