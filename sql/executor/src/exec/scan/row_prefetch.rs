//! Lets another region send rows along with the index entries that refer to them, which saves the second trip.

use bytes::Bytes;
use meridian_storage::Key;
use serde::{Deserialize, Serialize};

use super::Access;
use super::layout::{EntryReader, IndexLayout, KeyPart};
use crate::catalog::colocation::Buckets;
use crate::catalog::sharding::Shards;
use crate::exec::context::ExecContext;

/// How the entries of a secondary index give primary keys. A wrong key would cost a trip and nothing else, since the gateway computes its own.
#[derive(Serialize, Deserialize)]
struct Mapping {
    entries: EntryReader,
    prefix: Vec<u8>,
    parts: Vec<KeyPart>,
    buckets: Option<(u32, u16, u16)>,
    shards: Option<Shards>,
}

/// The `ReadOptions::row_mapping` of a scan without locks, if it fetches rows, and the `keys` that it reads next lead to another region.
pub(in crate::exec) fn mapping<'k>(access: &Access, keys: impl IntoIterator<Item = &'k Key>, cx: &ExecContext<'_>) -> Option<Bytes> {
    let (primary, _) = access.primary.as_ref()?;
    if !crate::exec::fk::regional::has_regions(cx) || !keys.into_iter().any(|key| cx.txn.topology().is_in_other_region(key)) {
        return None;
    }
    let buckets = primary.buckets.map(|buckets| (buckets.database, buckets.count, buckets.regions));
    let mapping = Mapping {
        entries: access.reader.clone(),
        prefix: primary.prefix.clone(),
        parts: primary.keys.clone(),
        buckets,
        shards: primary.shards,
    };
    postcard::to_stdvec(&mapping).ok().map(Bytes::from)
}

/// See `ProgramEvaluator::row_keys`.
pub(in crate::exec) fn row_keys(mapping: &[u8], entries: &[(&Key, &Bytes)]) -> Vec<Key> {
    let Ok(Mapping { entries: reader, prefix, parts, buckets, shards }) = postcard::from_bytes(mapping) else { return Vec::new() };
    let primary =
        IndexLayout::of_keys(prefix, parts, buckets.map(|(database, count, regions)| Buckets::new(database, count, regions)), shards);
    super::primary_keys(&reader, &primary, entries.iter().copied()).unwrap_or_default()
}
