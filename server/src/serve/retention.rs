//! How far back old versions reach after `--gc-ttl` was raised.
//!
//! What was collected under the shorter time does not come back. So the store remembers its TTL. When the node starts with a longer one, it notes below
//! which timestamp versions may be gone, and refuses reads there. All nodes stop for such a change, so each finds that out by itself.

use std::time::Duration;

use anyhow::{Context, Result};
use meridian_clock::Timestamp;
use meridian_storage::engine::{Batch, Engine, Space};

/// Where, in `Space::Meta`, a store keeps the TTL in milliseconds and that timestamp: eight bytes each.
const RETENTION_META_KEY: &[u8] = &[0x12];

/// The TTL that the store was last used with, and the timestamp below which an earlier TTL may have removed versions.
fn stored(engine: &dyn Engine) -> Result<Option<(Duration, Timestamp)>> {
    let number = |bytes: &[u8]| bytes.try_into().ok().map(u64::from_be_bytes);
    let read = |bytes: &[u8]| {
        let (millis, below) = bytes.split_at_checked(8)?;
        Some((Duration::from_millis(number(millis)?), Timestamp::from_raw(number(below)?)))
    };
    let stored = engine.get(Space::Meta, RETENTION_META_KEY)?;
    stored.map(|bytes| read(&bytes).context("the store's note of its --gc-ttl is illegible")).transpose()
}

/// The oldest timestamp at which a store that was last written at `last_write` can be read.
pub(crate) fn oldest_readable(engine: &dyn Engine, last_write: Timestamp) -> Result<Timestamp> {
    let (ttl, below) = stored(engine)?.context("the store has no note of its --gc-ttl")?;
    Ok(below.max(last_write.minus(ttl)))
}

/// Notes that the node runs with `ttl` from `now` on. Returns the timestamp below which versions may be gone, whatever that TTL says.
pub(super) fn collected_below(engine: &dyn Engine, ttl: Duration, now: Timestamp) -> Result<Timestamp> {
    let millis = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
    let below = match stored(engine)? {
        Some((former, below)) if former == Duration::from_millis(millis) => return Ok(below),
        Some((former, below)) => below.max(now.minus(former)),
        None => Timestamp::ZERO,
    };
    let mut batch = Batch::new();
    batch.put(Space::Meta, RETENTION_META_KEY, [millis, below.as_raw()].map(u64::to_be_bytes).concat());
    engine.apply(&batch)?;
    // Before anything is collected by the new time.
    engine.flush()?;
    Ok(below)
}

#[cfg(test)]
mod tests {
    use meridian_storage::memory::MemoryEngine;

    use super::*;

    #[test]
    fn a_longer_time_brings_nothing_back() {
        let engine = MemoryEngine::new();
        let hours = |n: u64| Duration::from_secs(n * 3600);
        let hour = |n| Timestamp::ZERO.plus(hours(n));
        let start = |ttl, now| collected_below(&engine, hours(ttl), hour(now)).unwrap();
        assert_eq!(start(1, 100), Timestamp::ZERO);
        assert_eq!(start(1, 110), Timestamp::ZERO);
        assert_eq!(start(24, 120), hour(119));
        assert_eq!(start(24, 121), hour(119), "a restart forgets nothing");
        assert_eq!(start(48, 122), hour(119), "nor does a second change");
        let mut cut = Batch::new();
        cut.put(Space::Meta, RETENTION_META_KEY, vec![1]);
        engine.apply(&cut).unwrap();
        assert!(collected_below(&engine, hours(48), hour(123)).is_err(), "an illegible note is not taken for none");
    }
}
