//! Co-located tables: rows of several tables with the same value in one column lie side by side, so that their transactions commit in one range.
//!
//! ```text
//!   BUCKET_PREFIX ‖ be32 database ‖ be16 region ‖ be16 bucket ‖ the key as an ordinary index has it
//! ```
//! The bucket follows from the first declared key column. The region is 0 unless the table is `REGIONAL BY ROW`. So one value of that column has one span in
//! an index, and any wider read has one span in each bucket.
//!
//! A table asks for this with the storage parameter [`COLUMN_OPTION`]. Its primary index is in buckets then, and so is each plain index that begins with the same
//! column. Other indexes stay at their ordinary place. An index keeps its [`Buckets`] for as long as it keeps its entries.

use bytes::Bytes;
use meridian_storage::Span;
use meridian_storage::key::{BUCKET_PREFIX, INDEX_PREFIX_BYTES, bucket_of};

use super::descriptor::{IndexDescriptor, Oid, TableDescriptor};
use super::keys::{index_prefix, table_prefix};
use crate::error::Result;
use crate::types::{DataType, Datum};
use crate::value;

/// The storage parameter that names the column.
pub const COLUMN_OPTION: &str = "colocate_by";
/// The storage parameter with the number of buckets.
pub const COUNT_OPTION: &str = "colocate_buckets";
/// The number of buckets of a table that names none.
pub const COUNT_DEFAULT: u16 = 64;
/// The most buckets of a table.
pub const COUNT_MAX: u16 = 1024;
/// The bytes that all buckets of a database begin with.
pub const AREA_PREFIX_BYTES: usize = 5;

/// The bytes in front of the ordinary key.
pub type BucketPrefix = [u8; INDEX_PREFIX_BYTES];

/// The buckets that an index has its entries in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Buckets {
    /// The database of its table.
    pub database: Oid,
    /// How many there are in each region.
    pub count: u16,
    /// The highest number that a region of the table has ever had; 0 unless it is `REGIONAL BY ROW`.
    pub regions: u16,
}

impl Buckets {
    /// See the fields.
    pub fn new(database: Oid, count: u16, regions: u16) -> Buckets {
        Buckets { database, count, regions }
    }

    pub(super) fn text(self) -> String {
        format!("{} {} {}", self.database, self.count, self.regions)
    }

    /// The value of a note about storage that may have buckets.
    pub(super) fn encode(buckets: Option<Buckets>) -> Bytes {
        buckets.map(Buckets::text).unwrap_or_default().into()
    }

    pub(super) fn decode(stored: &[u8]) -> Option<Buckets> {
        let mut words = std::str::from_utf8(stored).ok()?.split(' ');
        let (database, count, regions) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?, words.next()?.parse().ok()?);
        (count > 0).then_some(Buckets { database, count, regions })
    }

    /// The prefix of one bucket.
    pub fn prefix(self, region: u16, bucket: u16) -> BucketPrefix {
        let ([a, b, c, d], [e, f], [g, h]) = (self.database.to_be_bytes(), region.to_be_bytes(), bucket.to_be_bytes());
        [BUCKET_PREFIX, a, b, c, d, e, f, g, h]
    }

    /// The prefixes of all buckets of one region, or of all regions, ascending.
    pub fn prefixes(self, region: Option<u16>) -> impl Iterator<Item = BucketPrefix> {
        let regions = region.map_or(self.regions.min(1)..=self.regions, |region| region..=region);
        regions.flat_map(move |region| (0..self.count).map(move |bucket| self.prefix(region, bucket)))
    }

    /// The keys in all buckets whose ordinary key begins with `prefix`, ascending.
    pub fn spans(self, prefix: &[u8]) -> Vec<Span> {
        self.prefixes(None).map(|bucket| Span::prefix([&bucket[..], prefix].concat())).collect()
    }

    /// The bucket of a value. Stored keys rest on this function, so it must not change.
    pub fn of_value(self, datum: &Datum, ty: DataType) -> Result<u16> {
        let count = u64::from(self.count);
        let number = match datum {
            // The integers of each aligned block of `count` get different buckets. The hash spreads values that are far apart.
            Datum::Int2(_) | Datum::Int4(_) | Datum::Int8(_) => {
                let value = datum.as_i64().unwrap_or_default().cast_unsigned();
                value % count + mix(value / count) % count
            }
            Datum::Null => 0,
            _ => {
                let mut key = Vec::new();
                value::encode_key(datum, ty, false, false, &mut key)?;
                hash_bytes(&key)
            }
        };
        Ok((number % count) as u16)
    }
}

/// FNV-1a with a finalizer: a hash that no update of a library can change.
pub(super) fn hash_bytes(bytes: &[u8]) -> u64 {
    mix(bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3)))
}

/// The finalizer of SplitMix64.
fn mix(mut bits: u64) -> u64 {
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

/// Whether tables can be co-located by a column of this type. Equal values of these types have equal keys.
pub fn supports(ty: DataType) -> bool {
    matches!(ty.stored(), DataType::INT2 | DataType::INT4 | DataType::INT8 | DataType::UUID | DataType::TEXT | DataType::VARCHAR)
}

/// The prefix of all buckets of a database.
pub fn area(database: Oid) -> Vec<u8> {
    [&[BUCKET_PREFIX][..], &database.to_be_bytes()].concat()
}

/// A key without its bucket, if it has one.
pub fn ordinary_key(key: &[u8]) -> &[u8] {
    &key[bucket_of(key).map_or(0, <[u8]>::len)..]
}

/// Where the entries of an index lie, ascending.
pub fn index_spans(table: &TableDescriptor, index: &IndexDescriptor) -> Vec<Span> {
    let prefix = index_prefix(table.storage_id, index.id);
    match index.buckets {
        Some(buckets) => buckets.spans(&prefix),
        None => vec![Span::prefix(prefix)],
    }
}

/// Where the rows and index entries of a table lie, ascending.
pub fn table_spans(table: &TableDescriptor) -> Vec<Span> {
    let prefix = table_prefix(table.storage_id);
    let in_buckets = table.primary.buckets.map(|buckets| buckets.spans(&prefix)).unwrap_or_default();
    let has_ordinary = table.all_indexes().any(|index| index.buckets.is_none());
    has_ordinary.then(|| Span::prefix(prefix)).into_iter().chain(in_buckets).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn buckets_of(values: impl Iterator<Item = i64>) -> BTreeSet<u16> {
        values.map(|value| Buckets::new(1, 64, 0).of_value(&Datum::Int8(value), DataType::INT8).unwrap()).collect()
    }

    #[test]
    fn dense_integers_share_no_bucket_and_sparse_ones_are_spread() {
        assert_eq!(buckets_of(0..64).len(), 64);
        assert_eq!(buckets_of(-64..0).len(), 64);
        assert!(buckets_of((0..256).map(|n| n << 22)).len() > 56);
    }

    #[test]
    fn the_buckets_of_stored_keys_stay() {
        let of = |datum: Datum, ty| Buckets::new(1, 1000, 0).of_value(&datum, ty).unwrap();
        assert_eq!([of(Datum::Int2(7), DataType::INT2), of(Datum::Int8(7), DataType::INT8)], [7, 7]);
        assert_eq!(of(Datum::text("acme"), DataType::TEXT), of(Datum::text("acme"), DataType::VARCHAR));
        assert_eq!([of(Datum::Int4(1007), DataType::INT4), of(Datum::text("acme"), DataType::TEXT)], [796, 726]);
    }
}
