//! The published tables at one time: where their rows are, and how to decode them.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_storage::Span;

use super::super::consumer::Selection;
use super::super::relation::{describe, schema_name};
use super::super::row_filter::RowFilter;
use super::unique_keys::UniqueKey;
use crate::catalog::colocation::ordinary_key;
use crate::catalog::descriptor::Oid;
use crate::catalog::keys::{index_prefix, partition_prefix};
use crate::catalog::replication::{Definitions, Publication, PublishedTable, published_tables};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError};
use crate::exec::scan::layout::{EntryReader, IndexLayout};
use crate::pgoutput::Relation;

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

impl Source {
    fn new(catalog: &CatalogSnapshot, table: PublishedTable) -> Result<Self> {
        let stored = table.holder.table().ok_or_else(|| SqlError::internal("a published table has no rows"))?;
        let (storage, primary) = (stored.storage_id, &stored.primary);
        let prefix =
            table.partition.map_or_else(|| index_prefix(storage, primary.id), |number| partition_prefix(storage, primary.id, number));
        let spans = primary.buckets.map_or_else(|| vec![Span::prefix(prefix.clone())], |buckets| buckets.spans(&prefix));
        let (relation, columns) = describe(catalog, &table, stored);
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
        let (definitions, mut everything) = (Definitions::in_database(&catalog, database), Publication::default());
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
