//! Which losses the cluster survives now: `meridian node survival`, and a panel of the console.
//!
//! The answer rests on where the voters of each range are and which of them are up, not on what tables ask for.

mod analysis;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use bytes::Bytes;
use meridian_replication::addressing::decode_descriptor;
use meridian_replication::api::{RangeDescriptor, SystemKv as _};
use meridian_replication::registry::Registry;
use meridian_replication::span_config::SYSTEM_END;
use meridian_replication::transport::{Service, Transport as _, TransportError};
use meridian_sql::catalog::colocation::table_spans;
use meridian_sql::catalog::descriptor::RelationDescriptor;
use meridian_sql::catalog::snapshot::CatalogSnapshot;
use meridian_sql::functions::quote_ident;
use meridian_sql::session::Database;
use meridian_storage::Span;
use meridian_storage::key::{KEY_MIN, META_PREFIX};
use meridian_txn::System;
use meridian_txn::api::TxnOptions;

pub(crate) use self::analysis::Finding;
use self::analysis::Subject;
use crate::upgrade::Asked;

/// The request for a report on [`Service::Sql`]. The answer is a list of [`Finding`] as JSON.
pub(crate) const MESSAGE_TAG: u8 = 0xC1;
/// How long a node tries to read the ranges and the catalog.
const READ_LIMIT: Duration = Duration::from_secs(8);

/// The findings, as this node sees the cluster.
pub(crate) async fn report(database: &Database, registry: &Registry) -> Result<Vec<Finding>> {
    let unavailable = || anyhow!("the system ranges do not answer, so the cluster has probably lost a majority; see `meridian node list`");
    let (ranges, catalog) = tokio::time::timeout(READ_LIMIT, read(database)).await.map_err(|_| unavailable())??;
    let system = Subject { name: "the system data".into(), is_table: false, spans: vec![Span::new(KEY_MIN, SYSTEM_END)] };
    let subjects: Vec<Subject> = tables(&catalog).chain([system]).collect();
    Ok(analysis::findings(&subjects, ranges, &registry.statuses()))
}

async fn read(database: &Database) -> Result<(Vec<RangeDescriptor>, Arc<CatalogSnapshot>)> {
    let rows = System::new(database.kv().clone()).scan(Span::prefix(vec![META_PREFIX])).await?;
    let ranges = rows.iter().map(|(_, value)| decode_descriptor(value)).collect::<Result<_, _>>()?;
    let mut txn = database.kv().begin(TxnOptions { read_only: true, ..TxnOptions::default() });
    let catalog = database.catalog.snapshot(txn.as_mut()).await;
    txn.rollback().await;
    Ok((ranges, catalog?))
}

fn tables(catalog: &CatalogSnapshot) -> impl Iterator<Item = Subject> + '_ {
    catalog.relations.values().filter_map(|relation| {
        Some(Subject { name: table_name(catalog, relation)?, is_table: true, spans: table_spans(relation.table()?) })
    })
}

/// How reports name a table: `table shop.public.orders`.
pub(crate) fn table_name(catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> Option<String> {
    let (database, schema) = (catalog.databases.get(&relation.database)?, catalog.schemas.get(&relation.schema)?);
    Some(format!("table {}", [&database.name, &schema.name, &relation.name].map(|part| quote_ident(part)).join(".")))
}

/// Answers the request of [`print`].
pub(crate) async fn answer(database: &Database, registry: &Registry) -> Result<Bytes, String> {
    let outcome = report(database, registry).await.map_err(|error| format!("{error:#}"));
    serde_json::to_vec(&outcome).map(Bytes::from).map_err(|error| error.to_string())
}

/// Asks a node for its report and prints it.
pub(crate) async fn print(asked: &Asked) -> Result<()> {
    let (transport, tasks) = crate::init::client(asked.certs_dir.as_deref().map(crate::serve::tls_paths)).await?;
    let answer = transport.call_address(&asked.host, Service::Sql, Bytes::from_static(&[MESSAGE_TAG]), READ_LIMIT * 2).await;
    tasks.abort_all();
    let answer = answer.map_err(|error| match error {
        TransportError::Refused(..) => {
            anyhow!("the node gives no report: it may be starting, run an older release, or need other certificates")
        }
        other => anyhow!(other),
    });
    let outcome: Result<Vec<Finding>, String> = serde_json::from_slice(&answer.with_context(|| format!("asking {}", asked.host))?)?;
    outcome.map_err(|why| anyhow!(why))?.iter().for_each(|finding| println!("{}", finding.text));
    Ok(())
}
