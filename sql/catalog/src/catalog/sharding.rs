//! Hash-sharded indexes: ascending keys are spread over several ranges.
//!
//! ```text
//!   index prefix ‖ be16 shard ‖ the key columns, as an ordinary index has them
//! ```
//! The shard is a hash of the encoded key columns. So equal keys share a shard, which keeps uniqueness and point reads at one request. Any wider read has
//! one span in each shard. The keys stay inside the span of their index, so placement, backups and garbage collection need not know of shards.
//!
//! The storage parameter [`PARAMETER`] holds the number of shards. It cannot change while the index has its entries.

use bytes::Bytes;
use meridian_storage::Key;
use meridian_txn::api::span_config::borders::border_key;

use super::colocation::hash_bytes;
use super::descriptor::{IndexDescriptor, TableDescriptor};
use super::keys::index_prefix;

/// The storage parameter with the number of shards. The manual calls them buckets, as CockroachDB does.
pub const PARAMETER: &str = "bucket_count";
/// The most shards of an index.
pub const COUNT_MAX: u16 = 2048;
/// The length of a shard's number in a key.
pub const SHARD_BYTES: usize = size_of::<u16>();

/// The number of shards of an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Shards(std::num::NonZeroU16);

impl Shards {
    /// `None`: the index is not sharded.
    pub fn of(index: &IndexDescriptor) -> Option<Shards> {
        let (_, count) = index.options.iter().find(|(name, _)| name == PARAMETER).filter(|_| index.method.is_none())?;
        std::num::NonZeroU16::new(count.parse::<f64>().ok()?.round() as u16).map(Shards)
    }

    /// How many there are.
    pub fn count(self) -> u16 {
        self.0.get()
    }

    /// The shard of the entry with these encoded key columns. Stored keys rest on this function, so it must not change.
    pub fn of_key(self, columns: &[u8]) -> u16 {
        (hash_bytes(columns) % u64::from(self.count())) as u16
    }

    /// The prefixes of all shards of the index with this prefix, ascending.
    pub fn prefixes(self, index: Vec<u8>) -> impl Iterator<Item = Vec<u8>> {
        (0..self.count()).map(move |shard| [&index[..], &shard.to_be_bytes()].concat())
    }
}

/// Where ranges begin, so that each shard of a table has its own.
pub(crate) fn range_boundaries(table: &TableDescriptor) -> impl Iterator<Item = Key> {
    let of_index = |index: &IndexDescriptor| Some(Shards::of(index)?.prefixes(index_prefix(table.storage_id, index.id)));
    table.all_indexes().filter_map(of_index).flatten().map(Key::from)
}

/// The row that makes a range begin at `key`.
pub(crate) fn boundary_row(key: &Key) -> (Key, Bytes) {
    (border_key(key), Bytes::from_static(&[1]))
}
