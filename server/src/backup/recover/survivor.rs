//! The store of a node that has survived, with its logs replayed.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use meridian_clock::Timestamp;
use meridian_replication::store::StoreIdent;
use meridian_replication::store::replay::{ReplayedRange, replay};
use meridian_storage::encryption::Keyring;
use meridian_storage::rocks::{ScratchCopy, examine_with};
use meridian_storage::{ActiveVersion, RocksEngine, Version};

use crate::serve::retention;

pub(super) struct Survivor {
    pub dir: PathBuf,
    pub ident: StoreIdent,
    pub version: Version,
    /// By key.
    pub ranges: Vec<ReplayedRange>,
    pub last_contact: Timestamp,
    /// Garbage collection may have removed versions that a read below this timestamp needs.
    pub collected_below: Timestamp,
    /// It is dropped before the copy that it has open.
    pub engine: RocksEngine,
    pub copy: ScratchCopy,
}

impl Survivor {
    pub fn open(dir: &Path, keys: &Keyring) -> Result<Survivor> {
        let copy = ScratchCopy::of(dir)?;
        // An error about a missing key then names a file of the original.
        examine_with(dir, keys)?;
        let engine = copy.open(keys)?;
        let ident = StoreIdent::read(&engine)?.context("this node never belonged to a cluster")?;
        let (version, ranges) = (ActiveVersion::of_store(copy.path())?.get(), replay(&engine)?);
        let last_contact = ranges.iter().map(|range| range.last_contact).max().context("this node has no replica")?;
        let collected_below = retention::oldest_readable(&engine, last_contact)?;
        Ok(Survivor { dir: dir.to_owned(), ident, version, ranges, last_contact, collected_below, engine, copy })
    }

    /// How far the range with this key is complete here; `None` without a replica.
    pub(crate) fn closed_at(&self, key: &[u8]) -> Option<Timestamp> {
        let range = self.ranges[..self.ranges.partition_point(|range| range.span.start[..] <= *key)].last()?;
        (range.span.contains(key) && range.closed > Timestamp::ZERO).then_some(range.closed)
    }
}
