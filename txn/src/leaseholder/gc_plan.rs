//! Which keys garbage collection visits in a range: those that were written at a timestamp that the horizon has just passed ([`ChangedKeys`]).
//!
//! * A new lease visits the changes of the last [`ROUNDS_KEPT`] rounds again, and trusts earlier leaseholders with the rest.
//! * The store does not know the versions from before it was opened. Until the horizon is well past that moment, the node scans each span once.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_storage::mvcc::{ChangedKeys, KeyPrefixes};
use meridian_storage::{Key, Span};

use super::range::RangeState;

/// Changes are remembered for so many rounds after they were due, and until the horizon is as many periods past them.
const ROUNDS_KEPT: u32 = 8;
/// Changes that are known only roughly are visited once in so many rounds.
const COARSE_ROUNDS: u32 = 4;

/// How far collection has come under one lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum GcProgress {
    #[default]
    NewLease,
    /// A scan of the whole range is due.
    Unscanned,
    /// The keys that were due at this horizon are done.
    Through(Timestamp),
}

/// What to visit in one range.
pub(super) enum Visit<'a> {
    Keys(Arc<KeyPrefixes>),
    /// Every key. The list learns which will have garbage later.
    All(Option<&'a ChangedKeys>),
}

pub(super) struct GcPlanner<'a> {
    changed: Option<&'a ChangedKeys>,
    period: Duration,
    /// The store may have unknown versions up to this.
    unknown_until: Timestamp,
    /// The ends of the spans that were scanned since the node started, by their starts. No two touch.
    scanned: BTreeMap<Key, Key>,
    previous_horizon: Timestamp,
    horizon: Timestamp,
    /// Those of the last rounds, oldest first. The horizon jumps when a protected timestamp goes.
    earlier_horizons: VecDeque<Timestamp>,
    /// The list of changes is complete from here on.
    kept_from: Timestamp,
    /// This round's keys, by the horizon after which they became due.
    due: BTreeMap<Timestamp, Arc<KeyPrefixes>>,
}

impl<'a> GcPlanner<'a> {
    pub fn new(changed: Option<&'a ChangedKeys>, period: Duration, now: Timestamp) -> Self {
        let unknown_until = if changed.is_some_and(ChangedKeys::lacks_earlier_versions) { now } else { Timestamp::ZERO };
        let (scanned, due, zero) = (BTreeMap::new(), BTreeMap::new(), Timestamp::ZERO);
        let earlier_horizons = VecDeque::from([zero; ROUNDS_KEPT as usize]);
        GcPlanner { changed, period, unknown_until, scanned, previous_horizon: zero, horizon: zero, earlier_horizons, kept_from: zero, due }
    }

    pub(crate) fn begin_round(&mut self, horizon: Timestamp) {
        self.previous_horizon = std::mem::replace(&mut self.horizon, horizon);
        self.earlier_horizons.push_back(self.previous_horizon);
        let oldest = self.earlier_horizons.pop_front().unwrap_or_default();
        self.kept_from = self.kept_from.max(oldest.min(self.previous_horizon.minus(self.period * ROUNDS_KEPT)));
        self.changed.inspect(|changed| changed.forget(self.kept_from));
        self.due.clear();
    }

    pub fn plan(&mut self, state: &RangeState) -> Visit<'a> {
        let Some(changed) = self.changed else { return Visit::All(None) };
        let mut inner = state.lock();
        let after = match inner.gc_progress {
            GcProgress::Through(done) if done == self.previous_horizon => done,
            GcProgress::Through(done) if done.minus(self.period * COARSE_ROUNDS) >= self.kept_from => Timestamp::ZERO,
            GcProgress::NewLease if self.unknown_until <= self.kept_from || self.was_scanned(&inner.span) => Timestamp::ZERO,
            _ => {
                inner.gc_progress = GcProgress::Unscanned;
                return Visit::All(Some(changed));
            }
        };
        drop(inner);
        let (horizon, coarse_step) = (self.horizon, self.period * COARSE_ROUNDS);
        Visit::Keys(self.due.entry(after).or_insert_with(|| Arc::new(changed.due(after, horizon, coarse_step))).clone())
    }

    /// The visit has reached the end of `span`.
    pub fn finish(&mut self, state: &RangeState, visit: &Visit<'_>, span: Span) {
        // After a scan, the next round takes all known changes: one that came behind the scan may lie below this horizon.
        let is_scan = matches!(visit, Visit::All(_));
        state.lock().gc_progress = GcProgress::Through(if is_scan { self.horizon.prev() } else { self.horizon });
        if is_scan {
            self.note_scanned(span);
        }
    }

    fn was_scanned(&self, span: &Span) -> bool {
        self.scanned.range::<Key, _>(..=&span.start).next_back().is_some_and(|(_, end)| *end >= span.end)
    }

    fn note_scanned(&mut self, mut span: Span) {
        while let Some((start, end)) = self.scanned.range::<Key, _>(..=&span.end).next_back().filter(|(_, end)| **end >= span.start) {
            let (start, end) = (start.clone(), end.clone());
            self.scanned.remove(&start);
            span = Span { start: span.start.min(start), end: span.end.max(end) };
        }
        self.scanned.insert(span.start, span.end);
    }
}
