//! Tables below SQL: where their ranges split, how many entries their indexes have, and damage that the checkers must find.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Rng;
use meridian_replication::addressing::address_key;
use meridian_replication::api::RangeAdmin as _;
use meridian_sql::catalog::descriptor::{IndexState, Oid, RelationDescriptor};
use meridian_sql::catalog::{colocation, keys, partition};
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::Txn;
use meridian_txn::api::{Columns, KvError, Scan, TxnOptions};
use rand::Rng as _;
use rand::seq::IndexedRandom as _;

use super::check::{Kind, Violation};
use super::gateway::Connection;
use crate::sim::cluster::Cluster;
use crate::sim::node::Process;
use crate::sim::plan::Damage;

/// Splits after the schema is created, at most.
const FIRST_SPLITS_MAX: usize = 4;
/// A commit whose outcome is unknown can land between two counts. A real difference is still there after this time.
const RECOUNT_AFTER: Duration = Duration::from_secs(5);

/// An index that readers may use, as one gateway knows it.
struct Index {
    schema: String,
    table: String,
    name: String,
    storage: Oid,
    id: u32,
    primary: bool,
    /// One, or one in each bucket.
    spans: Vec<Span>,
    /// The rows that have exactly one entry; `None` for an inverted index.
    covers: Option<String>,
}

fn indexes(process: &Process) -> Vec<Index> {
    let Ok(gateway) = process.sql() else { return Vec::new() };
    let catalog = gateway.database.catalog.latest();
    let mut all = Vec::new();
    for relation in catalog.relations.values() {
        // The rows of a partition are stored with those of its table.
        let Some(table) = relation.table().filter(|_| relation.partition.is_none()) else { continue };
        all.extend(table.all_indexes().filter(|index| index.state == IndexState::Public).map(|index| Index {
            schema: catalog.schemas.get(&relation.schema).map(|schema| schema.name.clone()).unwrap_or_default(),
            table: relation.name.clone(),
            name: index.name.clone(),
            storage: table.storage_id,
            id: index.id,
            primary: index.id == table.primary.id,
            spans: colocation::index_spans(table, index),
            covers: (!index.inverted).then(|| index.predicate.as_ref().map_or_else(|| "true".into(), |text| by_table_oid(relation, text))),
        }));
    }
    all
}

/// The predicate of one partition's index names a hidden column. SQL finds the partition by `tableoid`, which [`difference`] reads as `leaf`.
fn by_table_oid(relation: &RelationDescriptor, predicate: &str) -> String {
    let Some(partitioned) = &relation.partitioned else { return predicate.to_owned() };
    let cases: Vec<String> = partitioned.leaves().iter().map(|(number, part)| format!("WHEN {} THEN {number}", part.relation)).collect();
    predicate.replace(&format!("\"{}\"", partition::number_name()), &format!("(CASE leaf {} END)", cases.join(" ")))
}

/// The start of an index, or a place within it. A large cluster also splits range addressing.
pub fn split_key(cluster: &Cluster, rng: &mut Rng) -> Key {
    let key = key_in_table(cluster, rng);
    if cluster.plan.overrides.large_cluster && rng.random_bool(0.5) { address_key(&key) } else { key }
}

fn key_in_table(cluster: &Cluster, rng: &mut Rng) -> Key {
    let indexes = cluster.processes().choose(rng).map(|process| indexes(process)).unwrap_or_default();
    let Some(index) = indexes.choose(rng) else { return keys::catalog_end() };
    if index.spans.len() > 1 {
        return index.spans[rng.random_range(0..index.spans.len())].start.clone();
    }
    match rng.random_range(0..3) {
        0 => keys::index_prefix(index.storage, index.id).into(),
        1 => keys::partition_prefix(index.storage, index.id, rng.random_range(0..8)).into(),
        _ => keys::partition_prefix(index.storage, index.id, rng.random_range(1000..1300)).into(),
    }
}

/// Splits the new tables and scatters the leases, so that transactions span ranges and nodes also in a run without faults.
pub async fn spread(cluster: &Arc<Cluster>, rng: &mut Rng) {
    let Some(process) = cluster.process(0) else { return };
    for _ in 0..rng.random_range(0..=FIRST_SPLITS_MAX) {
        let outcome = process.kv.split_at(split_key(cluster, rng)).await;
        tracing::info!(?outcome, "a table is split before the clients start");
    }
    for (range, holder) in cluster.served().unwrap_or_default() {
        if let Some(to) = range.replicas.choose(rng).filter(|replica| replica.node != holder.id()) {
            let outcome = holder.store.transfer_lease(range.id, to.node).await;
            tracing::info!(?outcome, "a lease is moved before the clients start");
        }
    }
}

async fn entries(txn: &mut Txn, index: &Index) -> Result<Vec<Key>, KvError> {
    let (mut keys, mut left) = (Vec::new(), index.spans.clone());
    while let Some(span) = left.pop() {
        let (direction, columns) = (Direction::Forward, Columns::All);
        let page = txn.scan(Scan { span, direction, columns, limit_rows: 0, limit_bytes: 0, program: None, lock: None }).await?;
        keys.extend(page.rows.into_iter().map(|(key, _)| key));
        left.extend(page.resume);
    }
    Ok(keys)
}

/// The keys of a table's rows.
pub(super) async fn row_keys(process: &Process, table: &str) -> Result<Vec<Key>, String> {
    let index = indexes(process).into_iter().find(|index| index.primary && index.table == table).ok_or(format!("there is no {table}"))?;
    entries(&mut process.kv.begin(TxnOptions::default()), &index).await.map_err(|error| format!("reading {table}: {error}"))
}

/// Compares the number of entries of every index with the rows that it covers. This needs no plan that uses the index.
pub async fn count_entries(process: &Process, connection: &mut Connection) -> Result<Vec<Violation>, String> {
    // Brings the catalog of this gateway up to date.
    connection.run("SELECT count(*) FROM pg_namespace").await.map_err(|error| format!("reading the catalog: {error}"))?;
    let mut violations = Vec::new();
    for index in indexes(process).iter().filter(|index| !index.primary) {
        if difference(process, connection, index).await.is_ok_and(|difference| difference.is_none()) {
            continue;
        }
        tokio::time::sleep(RECOUNT_AFTER).await;
        violations.extend(difference(process, connection, index).await?.map(|what| Violation::new(Kind::IndexMismatch, what, [])));
    }
    Ok(violations)
}

async fn difference(process: &Process, connection: &mut Connection, index: &Index) -> Result<Option<String>, String> {
    let Index { schema, table, name, covers: Some(covers), .. } = index else { return Ok(None) };
    let leaf = if covers.contains("CASE leaf") { ", tableoid::int8 AS leaf" } else { "" };
    let query = format!("WITH whole AS MATERIALIZED (SELECT *{leaf} FROM {schema}.{table}) SELECT * FROM whole WHERE {covers}");
    let rows = connection.run(&query).await.map_err(|error| format!("{query}: {error}"))?.rows.len();
    let mut txn = process.kv.begin(TxnOptions { read_only: true, ..TxnOptions::default() });
    let found = entries(txn.as_mut(), index).await;
    txn.rollback().await;
    let found = found.map_err(|error| format!("reading the index {name}: {error}"))?.len();
    Ok((found != rows).then(|| format!("the index {name} has {found} entries for {rows} rows of {table}")))
}

/// Deletes entries behind the back of SQL.
pub async fn plant(process: &Process, damage: &Damage) -> Result<(), String> {
    let wanted = |index: &&Index| match damage {
        Damage::Rows(table) => index.primary && index.table == *table,
        Damage::IndexEntries(table) => !index.primary && index.table == *table,
    };
    let failed = |error: KvError| format!("planting damage: {error}");
    let mut txn = process.kv.begin(TxnOptions::default());
    for index in indexes(process).iter().filter(wanted) {
        for key in entries(txn.as_mut(), index).await.map_err(failed)? {
            txn.delete(key).map_err(failed)?;
        }
    }
    txn.commit().await.map(|_| ()).map_err(failed)
}
