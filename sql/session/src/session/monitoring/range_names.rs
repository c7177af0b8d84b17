//! The columns of `SHOW RANGES` that name a range's table and index, and print its bounds as values.
//!
//! ```text
//!   /Table/public.orders/orders_pkey/42/'abc'      /Bucket/shop/0/42      /Catalog      /Sequences      /System      /Min      /Max
//! ```
//! Bytes that are no whole value follow in hexadecimal. Keys are parts of rows, so only superusers may see them.

use std::collections::BTreeMap;

use meridian_storage::Span;
use meridian_storage::key::{BUCKET_PREFIX, KEY_MAX, TABLE_PREFIX};

use crate::catalog::colocation::index_spans;
use crate::catalog::descriptor::{IndexDescriptor, Oid, PARTITION_NUMBER, RelationDescriptor, TableDescriptor};
use crate::catalog::keys::{CATALOG_STORAGE, SEQUENCE_STORAGE, table_prefix};
use crate::catalog::partition::holder;
use crate::catalog::sharding::Shards;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::functions::{quote_ident, quote_literal};
use crate::session::show::text;
use crate::types::{DataType, Datum};
use crate::value;

/// Names keys by the tables of a catalog.
pub(in crate::session) struct RangeNames<'c> {
    catalog: &'c CatalogSnapshot,
    /// The session's database. Tables of others are named with theirs.
    database: Oid,
    by_storage: BTreeMap<Oid, (&'c RelationDescriptor, &'c TableDescriptor)>,
}

/// Takes a big-endian id off the front of a key.
fn take_id(key: &mut &[u8]) -> Option<u32> {
    let (id, rest) = key.split_first_chunk::<4>()?;
    *key = rest;
    Some(u32::from_be_bytes(*id))
}

impl<'c> RangeNames<'c> {
    pub(in crate::session) fn new(catalog: &'c CatalogSnapshot, database: Oid) -> Self {
        let tables =
            catalog.relations.values().filter_map(|relation| relation.table().map(|table| (table.storage_id, (&**relation, table))));
        RangeNames { catalog, database, by_storage: tables.collect() }
    }

    /// `table_name`, `index_name`, `start_key_text` and `end_key_text`. The names are of the first index that lies in both the range and `asked`.
    pub(in crate::session) fn columns(&self, range: &Span, asked: &Span) -> [Datum; 4] {
        let shared = Span { start: range.start.clone().max(asked.start.clone()), end: range.end.clone().min(asked.end.clone()) };
        let (table, index) = match self.first_index(&shared) {
            Some((relation, index)) => (text(self.table_name(relation)), text(&index.name)),
            None => (Datum::Null, Datum::Null),
        };
        [table, index, text(self.key_text(&range.start)), text(self.key_text(&range.end))]
    }

    fn first_index(&self, span: &Span) -> Option<(&'c RelationDescriptor, &'c IndexDescriptor)> {
        let first = span.start.strip_prefix(&[TABLE_PREFIX]).and_then(|mut rest| take_id(&mut rest)).unwrap_or(0);
        let ordinary = self.by_storage.range(first..).take_while(|(storage, _)| table_prefix(**storage)[..] < span.end[..]);
        let before = self.by_storage.range(..first).take_while(|_| span.end[..] > [BUCKET_PREFIX][..]);
        ordinary.chain(before).find_map(|(_, &(relation, table))| {
            let overlaps = |index: &&IndexDescriptor| index_spans(table, index).iter().any(|own| own.overlaps(span));
            Some((relation, table.all_indexes().filter(overlaps).min_by_key(|index| index.id)?))
        })
    }

    fn table_name(&self, relation: &RelationDescriptor) -> String {
        let database = self.catalog.databases.get(&relation.database).filter(|database| database.id != self.database);
        let schema = self.catalog.schemas.get(&relation.schema);
        let names = database.map(|database| &database.name).into_iter().chain(schema.map(|schema| &schema.name)).chain([&relation.name]);
        names.map(|name| quote_ident(name)).collect::<Vec<_>>().join(".")
    }

    fn key_text(&self, key: &[u8]) -> String {
        let (mut parts, mut rest) = (vec![], key);
        match key.split_first() {
            None => return "/Min".to_owned(),
            Some(_) if key == KEY_MAX => return "/Max".to_owned(),
            Some((&TABLE_PREFIX, after)) => {
                rest = after;
                self.decode_table_key(&mut rest, &mut parts);
            }
            Some((&BUCKET_PREFIX, after)) => {
                rest = after;
                self.decode_bucket_key(&mut rest, &mut parts);
            }
            Some(_) => parts.push("System".to_owned()),
        }
        if !rest.is_empty() {
            parts.push(format!("0x{}", hex::encode(rest)));
        }
        format!("/{}", parts.join("/"))
    }

    /// The database, the numbers of the region and of the bucket, and then the key of a table.
    fn decode_bucket_key(&self, key: &mut &[u8], parts: &mut Vec<String>) {
        parts.push("Bucket".to_owned());
        let Some(id) = take_id(key) else { return };
        parts.push(self.catalog.databases.get(&id).map_or_else(|| id.to_string(), |database| quote_ident(&database.name)));
        for _ in ["region", "bucket"] {
            let Some((number, rest)) = key.split_first_chunk() else { return };
            parts.push(u16::from_be_bytes(*number).to_string());
            *key = rest;
        }
        if let Some(rest) = key.strip_prefix(&[TABLE_PREFIX]) {
            *key = rest;
            self.decode_table_key(key, parts);
        }
    }

    /// Moves as much of `key` as can be decoded to `parts`. A table or index that was dropped is shown by its id.
    fn decode_table_key(&self, key: &mut &[u8], parts: &mut Vec<String>) {
        let storage = take_id(key);
        match storage {
            Some(CATALOG_STORAGE) => return parts.push("Catalog".to_owned()),
            Some(SEQUENCE_STORAGE) => return parts.push("Sequences".to_owned()),
            _ => parts.push("Table".to_owned()),
        }
        let Some(storage) = storage else { return };
        let Some(&(relation, table)) = self.by_storage.get(&storage) else { return parts.push(storage.to_string()) };
        parts.push(self.table_name(relation));
        let Some(id) = take_id(key) else { return };
        let Some(index) = table.all_indexes().find(|index| index.id == id) else { return parts.push(id.to_string()) };
        parts.push(quote_ident(&index.name));
        if Shards::of(index).is_some() {
            let Some((shard, rest)) = key.split_first_chunk() else { return };
            parts.push(format!("Bucket {}", u16::from_be_bytes(*shard)));
            *key = rest;
        }
        // The keys of an inverted index are terms, and not values of its columns.
        for (at, part) in index.stored_keys().iter().enumerate().filter(|_| !index.inverted) {
            let Some(column) = table.column(part.column).filter(|_| !key.is_empty()) else { return };
            // A sort key is shown only if its text does not follow.
            if index.folding_of_key(at).is_some() {
                return;
            }
            if index.locale_of_key(at).is_some() {
                let mut text = *key;
                if value::decode_key(&mut text, DataType::BYTEA, part.descending).is_err() || text.is_empty() {
                    return;
                }
                *key = text;
            }
            let Ok(datum) = value::decode_key(key, column.ty, part.descending) else { return };
            let shown = || value::to_text(&datum, column.ty, value::neutral_session());
            parts.push(match &datum {
                Datum::Int4(number) if column.id == PARTITION_NUMBER => self.partition_name(relation, table, *number),
                Datum::Null => "NULL".to_owned(),
                Datum::Int2(_) | Datum::Int4(_) | Datum::Int8(_) | Datum::Numeric(_) => shown(),
                _ => quote_literal(&shown()),
            });
        }
    }

    /// The region or partition with this number.
    fn partition_name(&self, relation: &RelationDescriptor, table: &TableDescriptor, number: i32) -> String {
        let regions = relation.by_row().map(|by_row| by_row.regions(table)).unwrap_or_default();
        let partition = holder(self.catalog, relation, Some(&Datum::Int4(number)));
        match regions.iter().find(|(of, _)| *of == number) {
            Some((_, region)) => quote_ident(region),
            None if partition.id != relation.id => quote_ident(&partition.name),
            None => number.to_string(),
        }
    }
}
