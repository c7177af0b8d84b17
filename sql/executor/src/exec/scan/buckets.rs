//! The keys of co-located indexes ([`crate::catalog::colocation`]) and of hash-sharded ones ([`crate::catalog::sharding`]).
//!
//! The prefix of such a layout has room for a bucket or a shard. A key is built like any other, and [`IndexLayout::set_bucket`] then fills the bucket in.

use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_storage::Span;
use meridian_storage::key::INDEX_PREFIX_BYTES;

use super::layout::IndexLayout;
use crate::catalog::colocation::{AREA_PREFIX_BYTES, Buckets, ordinary_key};
use crate::catalog::sharding::{SHARD_BYTES, Shards};
use crate::error::{Result, SqlError};
use crate::exec::value;
use crate::types::DataType;

impl IndexLayout {
    /// Fills in the bucket of a key that has all columns up to the one that decides it, or the shard of one that has exactly the key columns.
    /// Leaves the keys of other indexes as they are.
    #[inline]
    pub(crate) fn set_bucket(&self, key: &mut [u8]) -> Result<()> {
        match (self.buckets, self.shards) {
            (None, None) => Ok(()),
            (Some(buckets), _) => self.write_bucket(buckets, key),
            (None, Some(shards)) => {
                let (shard, columns) = split_shard(key)?;
                *shard = shards.of_key(columns).to_be_bytes();
                Ok(())
            }
        }
    }

    fn write_bucket(&self, buckets: Buckets, key: &mut [u8]) -> Result<()> {
        let (region, mut rest) = self.region_of(buckets, key)?;
        let part = self.keys.get(usize::from(buckets.regions > 0)).ok_or_else(|| SqlError::internal("a co-located index without a key"))?;
        // A bound may be a wider integer than the column.
        let ty = if matches!(part.ty, DataType::INT2 | DataType::INT4) { DataType::INT8 } else { part.ty };
        let bucket = buckets.of_value(&value::decode_key(&mut rest, ty, part.descending)?, ty)?;
        key[..INDEX_PREFIX_BYTES].copy_from_slice(&buckets.prefix(region, bucket));
        Ok(())
    }

    /// The number of the region that a key names, or 0, and the columns behind it.
    fn region_of<'k>(&self, buckets: Buckets, key: &'k [u8]) -> Result<(u16, &'k [u8])> {
        let mut rest = key.get(self.prefix.len()..).ok_or_else(|| SqlError::internal("a key without its prefix"))?;
        if buckets.regions == 0 {
            return Ok((0, rest));
        }
        let number = value::decode_key(&mut rest, DataType::INT8, false)?.as_i64();
        Ok((number.and_then(|number| u16::try_from(number).ok()).unwrap_or(0), rest))
    }

    /// Whether the keys with the same first `columns` columns lie in several buckets.
    pub(in crate::exec) fn crosses_buckets(&self, columns: usize) -> bool {
        self.buckets.is_some_and(|buckets| columns <= usize::from(buckets.regions > 0))
            || self.shards.is_some() && columns != self.keys.len()
    }

    /// The same span in each bucket, ascending. `equal` is the beginning that all its keys share.
    pub(super) fn in_each_bucket(&self, span: Span, equal: &[u8]) -> Result<Vec<Span>> {
        let mut spans = match (self.buckets, self.shards) {
            (None, None) => return Ok(vec![span]),
            (None, Some(shards)) => in_each_shard(&span, shards)?,
            (Some(buckets), _) => {
                let region = if equal.len() > self.prefix.len() { Some(self.region_of(buckets, equal)?.0) } else { None };
                let (start, end) = (ordinary_key(&span.start), ordinary_key(&span.end));
                buckets.prefixes(region).map(|at| Span::new([&at[..], start].concat(), [&at[..], end].concat())).collect()
            }
        };
        if Control::AllBuckets.is_off() {
            spans.pop();
        }
        Ok(spans)
    }

    /// The key with these encoded columns.
    pub fn key_of_encoded(&self, columns: &[u8]) -> Result<Bytes> {
        let mut key = [&self.prefix[..], columns].concat();
        self.set_bucket(&mut key)?;
        Ok(key.into())
    }

    /// Whether a key is one of this index.
    pub(crate) fn has_key(&self, key: &[u8]) -> bool {
        ordinary_key(key).starts_with(ordinary_key(self.prefix_without_shard()))
    }

    /// Whether the index is co-located.
    pub(crate) fn has_buckets(&self) -> bool {
        self.buckets.is_some()
    }

    /// The bytes that all keys of the index begin with. Those of a co-located one share them with other indexes.
    pub(crate) fn common_prefix(&self) -> &[u8] {
        if self.has_buckets() { &self.prefix[..AREA_PREFIX_BYTES] } else { self.prefix_without_shard() }
    }

    pub(in crate::exec) fn prefix_without_shard(&self) -> &[u8] {
        if self.shards.is_some() { &self.prefix[..INDEX_PREFIX_BYTES] } else { &self.prefix }
    }
}

/// The shard of a key, and what follows it.
fn split_shard(key: &mut [u8]) -> Result<(&mut [u8; SHARD_BYTES], &mut [u8])> {
    key.get_mut(INDEX_PREFIX_BYTES..).and_then(<[u8]>::split_first_chunk_mut).ok_or_else(|| SqlError::internal("a key without its shard"))
}

/// A span of the first shard, in each shard. It may end where the next shard begins.
fn in_each_shard(span: &Span, shards: Shards) -> Result<Vec<Span>> {
    let moved = |key: &[u8], by: u16| -> Result<Vec<u8>> {
        let mut key = key.to_vec();
        let (shard, _) = split_shard(&mut key)?;
        *shard = (u16::from_be_bytes(*shard) + by).to_be_bytes();
        Ok(key)
    };
    (0..shards.count()).map(|shard| Ok(Span::new(moved(&span.start, shard)?, moved(&span.end, shard)?))).collect()
}
