//! Moves memory between the block cache and the row cache, to the one that answers more reads with it.
//!
//! Rows answer a read twenty times faster, so they begin with most of the memory. Blocks hold the same data more densely, and the indexes and filters
//! without which every miss reads the disk three times.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::memory::heap;
use meridian_storage::rocks::BlockCache;

const ROUND: Duration = Duration::from_secs(1);
/// One round moves this share of the whole cache.
const STEP_DIVISOR: usize = 32;
/// The block cache has at most so many times its first capacity, which is a quarter of the whole cache.
const GROWTH_MAX: usize = 3;
/// A cache that loads fewer blocks in a round needs no more memory.
const LOADS_MIN: u64 = 100;
/// Between two full caches, memory moves only to one with this many times the hits for each byte.
const ADVANTAGE: f64 = 2.0;

/// One cache in one round.
#[derive(Clone, Copy, Debug)]
struct Demand {
    /// It would use more memory.
    is_short: bool,
    hits_per_byte: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Winner {
    Blocks,
    Rows,
}

fn winner(blocks: Demand, rows: Demand) -> Option<Winner> {
    match (blocks.is_short, rows.is_short) {
        (false, false) => None,
        (true, false) => Some(Winner::Blocks),
        (false, true) => Some(Winner::Rows),
        (true, true) if blocks.hits_per_byte > ADVANTAGE * rows.hits_per_byte => Some(Winner::Blocks),
        (true, true) => (rows.hits_per_byte > ADVANTAGE * blocks.hits_per_byte).then_some(Winner::Rows),
    }
}

/// Runs for ever. `cache_bytes`: the whole cache.
pub(super) async fn run(blocks: BlockCache, kv: Arc<meridian_txn::Kv>, cache_bytes: usize) {
    let (mut blocks_before, mut rows_before) = (blocks.usage(), kv.row_cache_usage());
    let (least, step, heap_limit) = (blocks.capacity(), cache_bytes / STEP_DIVISOR, heap::limit());
    let shared = least + rows_before.capacity;
    let mut wanted = least;
    loop {
        tokio::time::sleep(ROUND).await;
        let (blocks_now, rows_now) = (blocks.usage(), kv.row_cache_usage());
        let (data_loads, metadata_loads) =
            (blocks_now.data_loads - blocks_before.data_loads, blocks_now.metadata_loads - blocks_before.metadata_loads);
        // A request that has missed a block finds it at its second try, which is no gain. A missed index or filter is one that more memory would bring.
        let block_hits = (blocks_now.data_hits - blocks_before.data_hits).saturating_sub(data_loads) + metadata_loads;
        let of_blocks = Demand {
            is_short: data_loads + metadata_loads >= LOADS_MIN && blocks_now.bytes + step > wanted,
            hits_per_byte: block_hits as f64 / blocks_now.bytes.max(1) as f64,
        };
        let of_rows = Demand {
            // Columns borrow only up to a step below the limit.
            is_short: rows_now.bytes + 2 * step > shared - wanted,
            hits_per_byte: (rows_now.hits - rows_before.hits) as f64 / rows_now.bytes.max(1) as f64,
        };
        wanted = match winner(of_blocks, of_rows) {
            Some(Winner::Blocks) => (wanted + step).min(GROWTH_MAX * least),
            Some(Winner::Rows) => wanted.saturating_sub(step).max(least),
            None => wanted,
        };
        // Each cache shrinks only as it replaces entries. The other gets the memory once it is free.
        let capacity = wanted.min(shared.saturating_sub(rows_now.bytes)).max(least);
        let of_blocks = capacity.max(blocks_now.bytes.min(GROWTH_MAX * least));
        blocks.resize(capacity);
        kv.resize_row_cache(shared - wanted.max(of_blocks));
        heap::set_limit(heap_limit + least - of_blocks);
        (blocks_before, rows_before) = (blocks_now, rows_now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_goes_to_the_cache_that_needs_it_and_then_to_the_one_that_uses_it_better() {
        let (short, content) = (|hits_per_byte| Demand { is_short: true, hits_per_byte }, Demand { is_short: false, hits_per_byte: 9.0 });
        assert_eq!(winner(content, content), None);
        assert_eq!((winner(short(0.0), content), winner(content, short(0.0))), (Some(Winner::Blocks), Some(Winner::Rows)));
        assert_eq!([1.0, 3.0, 9.0].map(|hits| winner(short(hits), short(3.0))), [Some(Winner::Rows), None, Some(Winner::Blocks)]);
    }
}
