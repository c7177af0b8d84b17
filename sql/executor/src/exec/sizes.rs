//! `pg_relation_size` and its relatives: the bytes of the keys and values that a relation has, before compression, without old versions and for one replica.
//!
//! Ranges and files are shared between tables, and recent writes are in no file yet, so the storage engine cannot tell. The entries are read instead, from
//! their leaseholders, in the statement's transaction but outside its read set. After [`MEASURED_BYTES_MAX`] the rest of an index is extrapolated to the
//! row count of the last `ANALYZE`, if there is one.
//!
//! Rows lie in the primary index. Their keys count for the primary key if the table has one, so that the parts add up to the total.

use std::sync::Arc;

use meridian_storage::Span;
use meridian_storage::mvcc::Direction;
use meridian_storage::row::references;
use meridian_txn::api::{Columns, Scan, Validation};

use super::context::ExecContext;
use crate::catalog::colocation::index_spans;
use crate::catalog::descriptor::{IndexDescriptor, Oid, PartRows, RelationDescriptor, RelationKind};
use crate::catalog::keys::{partition_prefix, sequence_key};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::system;
use crate::error::{Result, SqlError, SqlState};
use crate::rights::{Privileges, Rights, predefined};
use crate::types::Datum;

/// Bytes of one index that are read before the rest is extrapolated.
const MEASURED_BYTES_MAX: u64 = 256 << 10;
/// The timestamp that is stored with each entry.
const TIMESTAMP_BYTES: u64 = 8;
/// `pg_default`, which has all databases, and `pg_global`, which has nothing.
const TABLESPACES: [(Oid, &str); 2] = [(1663, "pg_default"), (1664, "pg_global")];

/// The entries of one index of a table or partition.
struct Entries {
    /// The index that the system catalog shows for them; `None`: the hidden key of a table, or a sequence.
    index: Option<Oid>,
    /// Whether the values are the relation's rows.
    holds_rows: bool,
    spans: Vec<Span>,
    /// How many there were at the last `ANALYZE`, if that is known.
    estimate: Option<u64>,
}

/// Bytes that count for a table, and bytes that count for its indexes.
#[derive(Clone, Copy, Default)]
struct Size {
    table: u64,
    indexes: u64,
}

impl Size {
    fn total(self) -> u64 {
        self.table.saturating_add(self.indexes)
    }
}

/// Whether [`call`] evaluates the function of this name.
pub(crate) fn is_size_function(name: &str) -> bool {
    matches!(
        name,
        "pg_relation_size" | "pg_table_size" | "pg_indexes_size" | "pg_total_relation_size" | "pg_database_size" | "pg_tablespace_size"
    )
}

/// The size of an object; NULL for an OID that names none. `fork` is the second argument of `pg_relation_size`.
pub(crate) async fn call(name: &str, object: &Datum, fork: Option<&Datum>, cx: &mut ExecContext<'_>) -> Result<Datum> {
    let bytes = match name {
        "pg_database_size" => database_size(object, cx).await?,
        "pg_tablespace_size" => tablespace_size(object, cx).await?,
        _ => relation_size(name, object.as_oid().unwrap_or(0), fork.and_then(Datum::as_str), cx).await?,
    };
    Ok(bytes.map_or(Datum::Null, |bytes| Datum::Int8(i64::try_from(bytes).unwrap_or(i64::MAX))))
}

async fn relation_size(name: &str, oid: Oid, fork: Option<&str>, cx: &mut ExecContext<'_>) -> Result<Option<u64>> {
    let catalog = cx.catalog.clone();
    let Some(relation) = catalog.relations.get(&oid).or_else(|| catalog.table_of_index(oid)) else {
        // System relations are computed when they are read.
        return Ok(system::relation_by_oid(oid).map(|_| 0));
    };
    match fork {
        None | Some("main") => {}
        Some("fsm" | "vm" | "init") => return Ok(Some(0)),
        Some(_) => {
            let error = SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "invalid fork name");
            return Err(error.hint("Valid fork names are \"main\", \"fsm\", \"vm\", and \"init\"."));
        }
    }
    let mut all = entries_of(&catalog, relation);
    if relation.id != oid {
        all.retain(|entries| entries.index == Some(oid) && name != "pg_indexes_size");
        return Ok(Some(measure(&all, cx).await?.indexes));
    }
    Ok(Some(match name {
        "pg_total_relation_size" => measure(&all, cx).await?.total(),
        "pg_indexes_size" => measure(&all, cx).await?.indexes,
        _ => {
            all.retain(|entries| entries.holds_rows);
            measure(&all, cx).await?.table
        }
    }))
}

async fn database_size(which: &Datum, cx: &mut ExecContext<'_>) -> Result<Option<u64>> {
    let catalog = cx.catalog.clone();
    let database = match which {
        Datum::Text(name) => {
            let missing = || SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"));
            Some(catalog.database_named(name).ok_or_else(missing)?)
        }
        oid => oid.as_oid().and_then(|oid| catalog.databases.get(&oid)),
    };
    let Some(database) = database else { return Ok(None) };
    let rights = Rights::new(&catalog, database.id, catalog.role_named(&cx.session.user).map_or(0, |role| role.id));
    if rights.on_database(database, Privileges::CONNECT).is_empty() && !rights.has(predefined::READ_ALL_STATS) {
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("permission denied for database {}", database.name)));
    }
    total_of(&catalog, |relation| relation.database == database.id, cx).await.map(Some)
}

async fn tablespace_size(which: &Datum, cx: &mut ExecContext<'_>) -> Result<Option<u64>> {
    let found = TABLESPACES.iter().position(|(oid, name)| which.as_oid() == Some(*oid) || which.as_str() == Some(name));
    match (found, which) {
        (Some(0), _) => total_of(&cx.catalog.clone(), |_| true, cx).await.map(Some),
        (Some(_), _) => Ok(Some(0)),
        (None, Datum::Text(name)) => Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("tablespace \"{name}\" does not exist"))),
        (None, _) => Ok(None),
    }
}

async fn total_of(catalog: &Arc<CatalogSnapshot>, counts: impl Fn(&RelationDescriptor) -> bool, cx: &mut ExecContext<'_>) -> Result<u64> {
    let relations = catalog.relations.values().filter(|relation| counts(relation));
    let all: Vec<Entries> = relations.flat_map(|relation| entries_of(catalog, relation)).collect();
    Ok(measure(&all, cx).await?.total())
}

/// What a relation stores. As in PostgreSQL, the rows of a partitioned table count for its partitions.
fn entries_of(catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> Vec<Entries> {
    let rows = catalog.row_counts.get(&relation.id).copied();
    let entries = |index: &IndexDescriptor, primary: &IndexDescriptor, shown: Option<Oid>, spans: Vec<Span>| Entries {
        index: shown.filter(|_| index.id != primary.id || index.constraint.is_some()),
        holds_rows: index.id == primary.id,
        spans,
        estimate: rows.filter(|_| (index.predicate.is_none() || index.only.is_some()) && !index.inverted),
    };
    if let Some(of) = &relation.partition {
        let Some(whole) = catalog.relations.get(&of.table) else { return vec![] };
        let rows = whole.partitioned.as_ref().and_then(|partitioned| partitioned.part(relation.id)).map(|part| &part.rows);
        let (Some(table), Some(PartRows::Numbered(number))) = (whole.table(), rows) else { return vec![] };
        let part = |index: &IndexDescriptor| {
            let prefix = partition_prefix(table.storage_id, index.id, *number);
            entries(index, &table.primary, of.indexes.get(&index.oid).map(|own| own.oid), vec![Span::prefix(prefix)])
        };
        return table.kept_indexes().map(part).collect();
    }
    match &relation.kind {
        RelationKind::Table(table) if relation.partitioned.is_none() => {
            let whole = |index: &IndexDescriptor| entries(index, &table.primary, Some(index.oid), index_spans(table, index));
            table.kept_indexes().map(whole).collect()
        }
        RelationKind::Sequence(_) => {
            vec![Entries { index: None, holds_rows: true, spans: vec![Span::point(sequence_key(relation.id))], estimate: None }]
        }
        _ => vec![],
    }
}

async fn measure(all: &[Entries], cx: &mut ExecContext<'_>) -> Result<Size> {
    let mut size = Size::default();
    for entries in all {
        let (keys, values) = key_and_value_bytes(entries, &mut cx.validating(Validation::Never)).await?;
        let for_table = match (entries.holds_rows, entries.index) {
            (true, Some(_)) => values,
            (true, None) => keys + values,
            (false, _) => 0,
        };
        size = Size { table: size.table + for_table, indexes: size.indexes + (keys + values - for_table) };
    }
    Ok(size)
}

async fn key_and_value_bytes(entries: &Entries, cx: &mut ExecContext<'_>) -> Result<(u64, u64)> {
    let (mut count, mut keys, mut values) = (0_u64, 0_u64, 0_u64);
    let mut rest = entries.spans.clone();
    while let Some(span) = rest.pop() {
        if let Some(estimate) = entries.estimate.filter(|estimate| keys + values >= MEASURED_BYTES_MAX && *estimate > count) {
            let scaled = |bytes: u64| (bytes as f64 * estimate as f64 / count as f64) as u64;
            return Ok((scaled(keys), scaled(values)));
        }
        let limit_bytes = if keys + values < MEASURED_BYTES_MAX { MEASURED_BYTES_MAX } else { 0 };
        let scan =
            Scan { span, direction: Direction::Forward, columns: Columns::All, limit_rows: 0, limit_bytes, program: None, lock: None };
        let page = cx.scan(scan).await?;
        for (key, value) in &page.rows {
            count += 1;
            keys += key.len() as u64;
            values += value.len() as u64 + TIMESTAMP_BYTES;
            // Large values count with their size before compression. The state of a sequence is no row.
            values += references(value).unwrap_or_default().iter().map(|(_, reference)| u64::from(reference.length)).sum::<u64>();
        }
        rest.extend(page.resume);
    }
    Ok((keys, values))
}
