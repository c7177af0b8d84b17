//! The steps of placement, and those of them that are running.

use std::collections::BTreeMap;

use meridian_storage::Key;
use parking_lot::Mutex;

use crate::allocator::Action;
use crate::allocator::balance::Footprint;
use crate::api::RangeId;
use crate::store_usage::SMALL_RANGE_BYTES;

/// Slow steps go on beside new ones, up to this many times the queue's concurrency.
const RUNNING_PER_SLOT: usize = 4;

/// What is done about one range.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// What the allocator says.
    Place(Action),
    /// It is split here, since tables want different things on both sides.
    Border(Key),
    /// It is split here, since that halves its load.
    Halve(Key),
    /// It becomes a part of its left neighbour.
    Merge,
}

/// A step for a range.
#[derive(Clone, Debug)]
pub(super) struct Planned {
    pub range: RangeId,
    pub step: Step,
    pub footprint: Footprint,
}

impl Planned {
    /// Whether it sends a snapshot that takes long.
    pub(crate) fn is_large_copy(&self) -> bool {
        self.footprint.bytes > SMALL_RANGE_BYTES && matches!(self.step, Step::Place(action) if action.changed_nodes().0.is_some())
    }
}

/// The steps that have begun and not ended.
#[derive(Debug, Default)]
pub(super) struct Running(Mutex<BTreeMap<RangeId, Planned>>);

impl Running {
    /// Adds a step, unless too many are running or its range has one.
    pub fn insert(&self, planned: &Planned, concurrency: usize) -> bool {
        let mut running = self.0.lock();
        let is_free = running.len() < concurrency * RUNNING_PER_SLOT && !running.contains_key(&planned.range);
        if is_free {
            running.insert(planned.range, planned.clone());
        }
        is_free
    }

    pub fn remove(&self, range: RangeId) {
        self.0.lock().remove(&range);
    }

    pub fn all(&self) -> BTreeMap<RangeId, Planned> {
        self.0.lock().clone()
    }

    pub fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    pub(crate) fn large_copies(&self) -> usize {
        self.0.lock().values().filter(|planned| planned.is_large_copy()).count()
    }
}
