//! Turns the changes of a table's rows into records. The writer evaluates row filters, but their errors reach only the consumer.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::row::RowWriter;
use parking_lot::Mutex;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::super::relation::{describe, describe_type};
use super::super::row_filter::RowFilter;
use super::format::{self, Audience, Change, FilterResult, Membership, RecordedColumn, Shape, TableHeader};
use crate::catalog::advice::ReplicaIdentity;
use crate::catalog::descriptor::{Oid, RelationDescriptor, TableDescriptor};
use crate::catalog::locality;
use crate::catalog::replication::recording::is_named;
use crate::catalog::replication::{Definitions, Publication, PublishedTable, published_table};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError};
use crate::exec::ExecContext;
use crate::exec::dml::recording::{RowChange, TableRecorder};
use crate::exec::large_values::is_placeholder;
use crate::types::{DataType, Datum, Io};
use crate::value::neutral_session;

/// A session keeps the recorders of so many tables.
const TABLES_MAX: usize = 256;
/// Most rows fit a buffer of this size, which then never grows.
const ROW_BYTES: usize = 768;

/// The recorders of one session.
#[derive(Default)]
pub struct Recorders {
    cache: Mutex<Cache>,
    /// The copy that the last rewrite fills.
    pub scratch_table: Option<Oid>,
}

#[derive(Default)]
struct Cache {
    /// Of the statement's catalog, and of the newest one.
    versions: Option<(u64, u64)>,
    definitions: Arc<Definitions>,
    tables: FxHashMap<Oid, Option<Arc<Recorder>>>,
}

impl Recorders {
    /// The recorder of the table that has the rows of `table`. The newest publications count, also in an older snapshot.
    pub fn of_table(
        &self,
        catalog: &Arc<CatalogSnapshot>,
        newer: Option<&Arc<CatalogSnapshot>>,
        table: Oid,
    ) -> Result<Option<Arc<Recorder>>> {
        let (newest, cache) = (newer.unwrap_or(catalog), &mut *self.cache.lock());
        let versions = Some((catalog.version, newest.version));
        if let Some(known) = cache.tables.get(&table).filter(|_| cache.versions == versions) {
            return Ok(known.clone());
        }
        let holder =
            catalog.relations.get(&table).and_then(|of| catalog.relations.get(&of.partition.as_ref().map_or(table, |of| of.table)));
        let Some(holder) = holder.filter(|holder| Some(holder.id) != self.scratch_table) else { return Ok(None) };
        if cache.versions != versions || cache.tables.len() >= TABLES_MAX {
            *cache = Cache { versions, definitions: Definitions::in_database(newest, holder.database).into(), ..Cache::default() };
        }
        let recorder = Recorder::new(catalog, holder, &cache.definitions)?.map(Arc::new);
        cache.tables.insert(table, recorder.clone());
        Ok(recorder)
    }
}

/// Records the rows of one table, with all its partitions.
pub struct Recorder {
    holder: Arc<RelationDescriptor>,
    definitions: Arc<Definitions>,
    needs_old_values: bool,
    /// For a table that is confined to regions: a hash of the constraints of each of its spans, by the span's start.
    placements: Option<BTreeMap<Vec<u8>, u64>>,
    /// By the number of the partition.
    leaves: Mutex<FxHashMap<Option<i32>, Option<Arc<Leaf>>>>,
}

/// A table without partitions, or a partition with rows.
#[derive(Default)]
pub struct Leaf {
    header: TableHeader,
    pub encoded_header: Bytes,
    /// For each column of the header: its position in the table, and whether records have its old value.
    sources: Vec<(usize, bool)>,
    filters: Vec<Result<RowFilter>>,
}

fn lineage(catalog: &CatalogSnapshot, id: Oid) -> impl Iterator<Item = &Arc<RelationDescriptor>> {
    std::iter::successors(catalog.relations.get(&id), |below| catalog.relations.get(&below.partition.as_ref()?.parent))
}

fn includes(publication: &Publication, relation: &RelationDescriptor) -> bool {
    publication.has_all_tables || publication.schemas.contains(&relation.schema) || publication.tables.contains_key(&relation.id)
}

/// How many of the relations above a partition are in `relations`, counted without a gap.
pub fn levels_within(catalog: &CatalogSnapshot, id: Oid, relations: &std::collections::BTreeSet<Oid>) -> usize {
    lineage(catalog, id).skip(1).take_while(|above| relations.contains(&above.id)).count()
}

impl Recorder {
    fn new(catalog: &CatalogSnapshot, holder: &Arc<RelationDescriptor>, definitions: &Arc<Definitions>) -> Result<Option<Self>> {
        let (Some(slots), Some(table)) = (&definitions.recording, holder.table()) else { return Ok(None) };
        let leaves = holder.partitioned.iter().flat_map(|partitioned| partitioned.leaves()).map(|(_, part)| part.relation);
        let (mut is_published, mut needs_old_values) = (false, table.primary_key().is_none_or(|key| key.id != table.primary.id));
        for relation in leaves.chain([holder.id]).flat_map(|id| lineage(catalog, id)) {
            is_published |= slots.values().any(|names| is_named(names, catalog, relation));
            needs_old_values |= relation.replica_identity != ReplicaIdentity::Default;
            for publication in &definitions.publications {
                let listed = publication.tables.get(&relation.id);
                is_published |= includes(publication, relation);
                let lacks_key = |list: &Vec<u32>| table.primary.declared().iter().any(|key| !list.contains(&key.column));
                needs_old_values |= publication.row_filters.contains_key(&relation.id) || listed.into_iter().flatten().any(lacks_key);
            }
        }
        if !is_published {
            return Ok(None);
        }
        let spans = locality::is_confined(catalog, holder.id).then(|| locality::of_relation(catalog, holder.id).into_iter());
        let placements =
            spans.map(|all| all.map(|(start, of)| Ok((start, FxBuildHasher.hash_one(format::encode(&of.placed)?)))).collect::<Result<_>>());
        let (holder, definitions) = (holder.clone(), definitions.clone());
        Ok(Some(Recorder { holder, definitions, needs_old_values, placements: placements.transpose()?, leaves: Mutex::default() }))
    }

    /// `None`: no consumer gets this table or partition.
    pub fn leaf(&self, catalog: &CatalogSnapshot, id: Oid) -> Result<Option<Leaf>> {
        let Some(stored) = self.holder.table() else { return Ok(None) };
        let lineage: Vec<_> = lineage(catalog, id).collect();
        let publications = self.definitions.publications.iter().filter(|one| lineage.iter().any(|relation| includes(one, relation)));
        let publications = publications.map(|one| (Audience::Publication(one.name.clone()), one));
        let mut slots = self.definitions.recording.iter().flat_map(|slots| slots.values());
        let is_of_slot = slots.any(|names| lineage.iter().any(|relation| is_named(names, catalog, relation)));
        let [mut tables, mut roots] = [(); 2].map(|()| Publication::default());
        (tables.has_all_tables, roots.has_all_tables, roots.is_via_root) = (is_of_slot, is_of_slot, true);
        let mut leaf = Leaf::default();
        for (audience, publication) in publications.chain([(Audience::AllTables, &tables), (Audience::AllRoots, &roots)]) {
            if let Some(table) = published_table(catalog, &self.holder, (id, None), &[publication])? {
                leaf.add(catalog, stored, audience, &table);
            }
        }
        leaf.encoded_header = format::encode(&leaf.header)?;
        Ok((!leaf.header.memberships.is_empty()).then_some(leaf))
    }

    fn leaf_of_row(&self, catalog: &CatalogSnapshot, row: &[Datum]) -> Result<Option<Arc<Leaf>>> {
        let number = if let (Some(_), Some(Datum::Int4(number))) = (&self.holder.partitioned, row.first()) { Some(*number) } else { None };
        let mut leaves = self.leaves.lock();
        if let Some(known) = leaves.get(&number) {
            return Ok(known.clone());
        }
        let leaf = self.leaf(catalog, crate::catalog::partition::holder(catalog, &self.holder, row.first()).id)?.map(Arc::new);
        leaves.insert(number, leaf.clone());
        Ok(leaf)
    }

    fn placement(&self, key: &[u8]) -> Option<u64> {
        let span = self.placements.as_ref()?.range::<[u8], _>((Unbounded, Included(key))).next_back();
        Some(span.map_or(self.holder.id.into(), |(_, placement)| *placement))
    }
}

impl TableRecorder for Recorder {
    fn needs_old_values(&self) -> bool {
        self.needs_old_values
    }

    fn record(&self, change: &RowChange<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
        let Some(leaf) = self.leaf_of_row(&cx.catalog, change.new.or(change.old).unwrap_or_default())? else { return Ok(()) };
        let (has_old, has_new) = (change.old.is_some(), change.new.is_some());
        if !leaf.header.memberships.iter().any(|membership| membership.publishes(has_old, has_new)) {
            return Ok(());
        }
        let body = format::encode_into(&leaf.encode(change, cx)?, Vec::with_capacity(ROW_BYTES))?;
        Ok(cx.txn.record_change(&change.key, self.placement(&change.key), &leaf.encoded_header, &body)?)
    }
}

impl Leaf {
    fn add(&mut self, catalog: &CatalogSnapshot, stored: &TableDescriptor, audience: Audience, table: &PublishedTable) {
        let (relation, ids) = describe(catalog, table, stored);
        let ordinals = ids.iter().filter_map(|id| stored.columns.iter().position(|column| column.id == *id));
        let mut columns = Vec::with_capacity(ids.len());
        for (ordinal, column) in ordinals.zip(relation.columns) {
            let place = self.sources.iter().position(|source| source.0 == ordinal).unwrap_or(self.sources.len());
            if place == self.sources.len() {
                let (stored_as, type_name) = (format::stored_type(DataType(column.ty)), describe_type(catalog, DataType(column.ty)));
                self.header.columns.push(RecordedColumn { name: column.name, ty: column.ty, typmod: column.typmod, stored_as, type_name });
                self.sources.push((ordinal, false));
            }
            self.sources[place].1 |= column.is_key;
            columns.push((place, column.is_key));
        }
        let level = table.lineage(catalog).take_while(|id| *id != relation.id).count();
        let new = Shape { id: relation.id, schema: relation.schema, name: relation.name, identity: relation.identity, level, columns };
        let shapes = &mut self.header.shapes;
        let shape = shapes.iter().position(|known| *known == new).unwrap_or(shapes.len());
        shapes.extend((shape == shapes.len()).then_some(new));
        let filter = table.row_filter.as_ref().map(|_| self.filters.len());
        self.filters.extend(table.row_filter.iter().map(|text| RowFilter::bind(catalog, table.holder.database, stored, text)));
        self.header.memberships.push(Membership { audience, shape, operations: table.operations, filter });
    }

    fn encode(&self, change: &RowChange<'_>, cx: &ExecContext<'_>) -> Result<Change> {
        let evaluate = |filter: &Result<RowFilter>| -> FilterResult {
            let recorded = |error: &SqlError| (error.code.as_str().to_owned(), error.message.clone());
            let filter = filter.as_ref().map_err(recorded)?;
            let passes =
                |row: Option<&[Datum]>| row.map_or(Ok(false), |row| filter.matches_row(row, &*cx.lookup)).map_err(|error| recorded(&error));
            Ok([passes(change.old)?, passes(change.new)?])
        };
        let filters: Vec<FilterResult> = self.filters.iter().map(evaluate).collect();
        // An update that takes a row into a filter becomes an insert, which gets its unchanged values from the old row.
        let enters = filters.contains(&Ok([false, true]));
        let io = Io { catalog: Some(&*cx.lookup), ..Io::from(neutral_session()) };
        let encode = |row: &[Datum], is_old: bool| -> Result<Bytes> {
            let mut out = RowWriter::with_capacity(ROW_BYTES);
            for (place, (column, &(ordinal, is_key))) in self.header.columns.iter().zip(&self.sources).enumerate() {
                let is_unchanged = change.unchanged.contains(&ordinal);
                if !is_old || is_key || enters && is_unchanged {
                    let value = row.get(ordinal).filter(|value| (is_old || !is_unchanged) && !is_placeholder(value, DataType(column.ty)));
                    column.put(&mut out, place, value, io)?;
                }
            }
            Ok(out.finish().into())
        };
        let (old, new) = (change.old.map(|row| encode(row, true)).transpose()?, change.new.map(|row| encode(row, false)).transpose()?);
        Ok(Change::Row { old, new, filters })
    }
}
