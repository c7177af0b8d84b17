//! Splitting rows over files by hash, so that each part fits in memory: for aggregation, DISTINCT, set operations and hash joins.

use crate::error::Result;
use crate::exec::spill::{SpillArea, SpillReader, SpillWriter};
use crate::exec::value;
use crate::types::Datum;

/// Parts of one split.
pub(crate) const PARTITIONS: usize = 16;
/// How often a join or a set operation splits its rows. Among 16⁶ parts, one that is still too large has rows of one key.
pub(crate) const LEVELS_MAX: u32 = 6;

/// Rows being split.
pub(crate) struct Partitions {
    writers: Vec<Option<SpillWriter>>,
    width: usize,
    area: SpillArea,
    /// How many splits the rows have been through, this one included.
    pub level: u32,
}

impl Partitions {
    /// The split number `level`, for rows of `width` datums.
    pub fn new(width: usize, level: u32, area: &SpillArea) -> Self {
        Partitions { writers: (0..PARTITIONS).map(|_| None).collect(), width, area: area.clone(), level }
    }

    /// Adds a row to the part of its hash, which must come from a hash function of this level.
    pub fn push(&mut self, hash: u64, row: &[Datum]) -> Result<()> {
        self.push_with(hash, |frame| value::encode_spill(row, frame))
    }

    /// The same for a row that `encode` writes.
    pub(crate) fn push_with(&mut self, hash: u64, encode: impl FnOnce(&mut Vec<u8>)) -> Result<()> {
        let part = part_of(hash, self.level);
        let writer = match &mut self.writers[part] {
            Some(writer) => writer,
            empty => empty.insert(self.area.create(self.width)?),
        };
        writer.push_with(encode)
    }

    /// The parts, in order.
    pub fn finish(self) -> Result<Vec<Option<SpillReader>>> {
        self.writers.into_iter().map(|w| w.map(SpillWriter::finish).transpose()).collect()
    }
}

/// The same bits of hashes with different seeds are correlated, so every level takes its part from all bits (SplitMix64's finalizer).
fn part_of(hash: u64, level: u32) -> usize {
    let mixed = hash.wrapping_add(u64::from(level).wrapping_mul(0x9E37_79B9_7F4A_7C15));
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    (mixed >> 32) as usize % PARTITIONS
}
