//! Finds and locks parents that may be in any region: first at home, and then in all other regions at once.
//!
//! A transaction that moves a parent holds its old key and waits for the new one. So a child's writer never waits for one key of a parent while it
//! holds another: it tries all keys without waiting, and releases the absent ones before it waits for a busy one.

use meridian_clock::thresholds::REGIONAL_KEY_BATCH;
use meridian_storage::Key;
use meridian_txn::api::LockStrength;

use super::parent_locks::{ParentLocks, try_lock};
use crate::error::Result;
use crate::exec::context::ExecContext;

/// The keys that one parent may have, each with the number of its region.
pub(super) type Candidates = Vec<(i32, Key)>;

/// The region of each parent; `None` if there is no such row. `home`: the gateway's region.
pub(super) async fn locate(
    parents: &[Candidates],
    home: Option<i32>,
    index: &ParentLocks,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Option<i32>>> {
    let mut regions = Vec::with_capacity(parents.len());
    for parents in parents.chunks(REGIONAL_KEY_BATCH.get()) {
        let mut search = Search { parents, index, regions: vec![None; parents.len()] };
        let mut awaited: Vec<(usize, usize)> =
            parents.iter().enumerate().filter_map(|(at, keys)| Some((at, likeliest(keys, home, cx)?))).collect();
        loop {
            cx.cancel.go_on().await?;
            search.lock(awaited, cx).await?;
            awaited = search.try_all_regions(cx).await?;
            if awaited.is_empty() {
                break;
            }
        }
        regions.extend(search.regions);
    }
    Ok(regions)
}

/// The key that the transaction holds already, or else the one at home.
fn likeliest(keys: &Candidates, home: Option<i32>, cx: &ExecContext<'_>) -> Option<usize> {
    keys.iter().position(|(_, key)| cx.txn.status().holds_row(key)).or_else(|| keys.iter().position(|(region, _)| Some(*region) == home))
}

/// A pair of numbers names a parent and one of its keys.
struct Search<'a> {
    parents: &'a [Candidates],
    index: &'a ParentLocks,
    regions: Vec<Option<i32>>,
}

impl Search<'_> {
    fn key(&self, (parent, candidate): (usize, usize)) -> Key {
        self.parents[parent][candidate].1.clone()
    }

    fn mark_found(&mut self, (parent, candidate): (usize, usize)) {
        self.regions[parent] = Some(self.parents[parent][candidate].0);
    }

    /// Waits for one key of each of some parents.
    async fn lock(&mut self, mut wanted: Vec<(usize, usize)>, cx: &mut ExecContext<'_>) -> Result<()> {
        wanted.sort_by_cached_key(|place| self.key(*place));
        let found = self.index.found(&wanted.iter().map(|place| self.key(*place)).collect::<Vec<_>>(), cx).await?;
        wanted.into_iter().zip(found).filter(|(_, exists)| *exists).for_each(|(place, _)| self.mark_found(place));
        Ok(())
    }

    /// Tries every key of the parents that are not found yet. Returns one busy key for each of them that has any.
    async fn try_all_regions(&mut self, cx: &mut ExecContext<'_>) -> Result<Vec<(usize, usize)>> {
        let missing = (0..self.parents.len()).filter(|parent| self.regions[*parent].is_none());
        let wanted: Vec<(usize, usize)> = missing.flat_map(|parent| (0..self.parents[parent].len()).map(move |at| (parent, at))).collect();
        let parents = self.regions.iter().filter(|region| region.is_none()).count();
        let answers =
            try_lock(&wanted.iter().map(|place| (self.index, self.key(*place))).collect::<Vec<_>>(), parents, |_, _| (), cx).await?;
        let with = |answer: Option<bool>| wanted.iter().zip(&answers).filter(move |(_, got)| **got == answer).map(|(place, _)| *place);
        with(Some(true)).for_each(|place| self.mark_found(place));
        let mut busy: Vec<(usize, usize)> = with(None).filter(|(parent, _)| self.regions[*parent].is_none()).collect();
        busy.dedup_by_key(|(parent, _)| *parent);
        let absent = with(Some(false)).filter(|(parent, _)| busy.binary_search_by_key(parent, |place| place.0).is_ok());
        release_absent(absent.map(|place| self.key(place)).collect(), cx).await;
        Ok(busy)
    }
}

/// Releases absent keys of parents, unless the transaction has locked them for another purpose.
pub(super) async fn release_absent(mut keys: Vec<Key>, cx: &mut ExecContext<'_>) {
    keys.retain(|key| cx.txn.status().lock_strength(key) <= Some(LockStrength::KeyShare));
    cx.txn.row_locks().unlock(&keys).await;
}
