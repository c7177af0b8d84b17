//! The published tables at one time: where their rows are, and how to decode them.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_storage::Span;

use super::super::pgoutput::{Column, FULL_IDENTITY, Relation};
use super::row_filter::RowFilter;
use super::unique_keys::UniqueKey;
use crate::catalog::advice::ReplicaIdentity;
use crate::catalog::colocation::{Buckets, ordinary_key};
use crate::catalog::descriptor::{ColumnDescriptor, Oid, TableDescriptor};
use crate::catalog::keys::{index_prefix, partition_prefix};
use crate::catalog::replication::{Definitions, Publication, PublishedTable, published_tables};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError};
use crate::exec::scan::layout::{EntryReader, IndexLayout};

/// The tables that a consumer asks for.
#[derive(Debug)]
pub(super) enum Selection {
    Publications(Vec<String>),
    AllTables,
    /// All tables, with the changes of partitions under the name of their root.
    AllRoots,
}

/// A table or partition with rows.
pub(super) struct Source {
    pub table: PublishedTable,
    /// What its keys begin with, after their bucket.
    pub prefix: Vec<u8>,
    pub spans: Vec<Span>,
    pub relation: Relation,
    /// The ids of the columns of `relation`.
    pub columns: Vec<u32>,
    pub reader: EntryReader,
    pub unique_keys: Vec<UniqueKey>,
    pub filter: Option<RowFilter>,
}

fn schema_name<'c>(catalog: &'c CatalogSnapshot, table: &PublishedTable) -> &'c str {
    catalog.schemas.get(&table.shown_as.schema).map_or("", |schema| &schema.name)
}

/// The kind of the replica identity, and its columns. Where PostgreSQL would refuse updates for lack of one, it is the whole row.
fn identity(table: &PublishedTable, stored: &TableDescriptor, columns: &[u32]) -> (u8, Vec<u32>) {
    let own_oid = |oid: Oid| table.shown_as.partition.as_ref().and_then(|of| of.indexes.get(&oid)).map_or(oid, |own| own.oid);
    let (kind, index) = match table.shown_as.replica_identity {
        ReplicaIdentity::Default => (b'd', stored.primary_key().filter(|index| index.deferrable.is_none())),
        ReplicaIdentity::Index(oid) => (b'i', stored.all_indexes().find(|index| own_oid(index.oid) == oid)),
        ReplicaIdentity::Full | ReplicaIdentity::Nothing => (FULL_IDENTITY, None),
    };
    let key = index.map(|index| index.declared().iter().map(|key| key.column).collect::<Vec<_>>());
    key.filter(|key| key.iter().all(|column| columns.contains(column))).map_or((FULL_IDENTITY, columns.to_vec()), |key| (kind, key))
}

impl Source {
    fn new(catalog: &CatalogSnapshot, table: PublishedTable) -> Result<Self> {
        let stored = table.holder.table().ok_or_else(|| SqlError::internal("a published table has no rows"))?;
        let (storage, primary) = (stored.storage_id, &stored.primary);
        let prefix =
            table.partition.map_or_else(|| index_prefix(storage, primary.id), |number| partition_prefix(storage, primary.id, number));
        let spans = Buckets::of(primary).map_or_else(|| vec![Span::prefix(prefix.clone())], |buckets| buckets.spans(&prefix));
        let mut shown: Vec<&ColumnDescriptor> = table.columns().collect();
        shown.sort_by_key(|column| table.shown_as.attnum(column.id));
        let columns: Vec<u32> = shown.iter().map(|column| column.id).collect();
        let (identity, key) = identity(&table, stored, &columns);
        let describe =
            |of: &&ColumnDescriptor| Column { is_key: key.contains(&of.id), name: of.name.clone(), ty: of.ty.0, typmod: of.typmod };
        let (schema, name) = (schema_name(catalog, &table).to_owned(), table.shown_as.name.clone());
        let relation = Relation { id: table.shown_as.id, schema, name, identity, columns: shown.iter().map(describe).collect() };
        let reader = IndexLayout::new(stored, primary)?.reader(stored, &columns)?;
        let unique_keys = if table.operations.update { UniqueKey::all_of(stored) } else { Vec::new() };
        let filter = table.row_filter.as_ref().map(|text| RowFilter::bind(catalog, table.holder.database, stored, text)).transpose()?;
        Ok(Source { table, prefix, spans, relation, columns, reader, unique_keys, filter })
    }

    fn is_valid_for(&self, catalog: &CatalogSnapshot, table: &PublishedTable) -> bool {
        let versions =
            |of: &PublishedTable| (of.holder.id, of.holder.version, of.shown_as.id, of.shown_as.version, of.partition, of.operations);
        versions(&self.table) == versions(table)
            && self.table.column_list == table.column_list
            && self.table.row_filter == table.row_filter
            && self.relation.schema == schema_name(catalog, table)
    }
}

/// What a stream publishes under one catalog.
pub(super) struct Sources {
    pub catalog: Arc<CatalogSnapshot>,
    /// By OID.
    pub all: Vec<Arc<Source>>,
    by_prefix: BTreeMap<Vec<u8>, usize>,
}

impl Sources {
    /// Shares what has not changed with `before`. A publication that does not exist yet has no tables.
    pub fn of(catalog: Arc<CatalogSnapshot>, database: Oid, selection: &Selection, before: Option<&Sources>) -> Result<Self> {
        let (definitions, mut everything) = (Definitions::in_database(&catalog, database)?, Publication::default());
        (everything.has_all_tables, everything.is_via_root) = (true, matches!(selection, Selection::AllRoots));
        let publications: Vec<&Publication> = match selection {
            Selection::Publications(names) => names.iter().filter_map(|name| definitions.publication(name).ok()).collect(),
            Selection::AllTables | Selection::AllRoots => vec![&everything],
        };
        let source = |table: PublishedTable| match before.and_then(|before| before.find(table.id)) {
            Some(known) if known.is_valid_for(&catalog, &table) => Ok(known.clone()),
            _ => Source::new(&catalog, table).map(Arc::new),
        };
        let all = published_tables(&catalog, database, &publications)?.into_iter().map(source).collect::<Result<Vec<_>>>()?;
        let by_prefix = all.iter().enumerate().map(|(at, source)| (source.prefix.clone(), at)).collect();
        Ok(Sources { catalog, all, by_prefix })
    }

    pub fn find(&self, id: Oid) -> Option<&Arc<Source>> {
        self.all.binary_search_by_key(&id, |source| source.table.id).ok().map(|at| &self.all[at])
    }

    /// The place in `all` of the source that has this key.
    pub fn place_of(&self, key: &[u8]) -> Option<usize> {
        use std::ops::Bound::{Included, Unbounded};
        let key = ordinary_key(key);
        let (prefix, at) = self.by_prefix.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        key.starts_with(prefix).then_some(*at)
    }

    /// Whether both decode the same rows in the same way.
    pub fn is_same(&self, other: &Sources) -> bool {
        self.all.len() == other.all.len() && self.all.iter().zip(&other.all).all(|(a, b)| Arc::ptr_eq(a, b))
    }
}
