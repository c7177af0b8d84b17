//! What the activities of one archiver share.

use meridian_storage::Span;

use super::holes::{Hole, Holes};
use super::keys::KeyId;
use super::layer::LayerId;
use super::spans::SpanSet;
use super::time::Millis;

#[derive(Debug, Default)]
pub(super) struct Tenure {
    /// The last increment that this archiver has written.
    pub written: Option<LayerId>,
    /// It continues no earlier increment, so its first full backup is the newest instant.
    pub is_new: bool,
    /// The key that it encrypts with.
    pub key: Option<KeyId>,
    /// The newest full backup from which the catalog's increments have no gap.
    pub base: Option<LayerId>,
    pub holes: Holes,
    /// The spans that had no leaseholder at the last poll, or no store.
    pub unreachable: SpanSet,
    /// Only a full backup can close some hole.
    pub needs_full: bool,
    /// Why a check has last discarded the base.
    pub loss: Option<String>,
    /// Why the last full backup or deletion has failed.
    pub error: Option<String>,
    /// Why the last poll has failed, as a whole or for some spans.
    pub poll_error: Option<String>,
}

impl Tenure {
    /// The newest instant of the spans without holes, and its full backup.
    pub fn newest(&self) -> Option<(Millis, LayerId)> {
        let base = self.base?;
        self.written.map(|written| written.to.max(base.to)).or(self.is_new.then_some(base.to)).map(|newest| (newest, base))
    }

    /// Whether it has written a layer or failed to. Until then the error of its predecessor stays.
    pub(crate) fn has_outcome(&self) -> bool {
        self.written.is_some() || self.newest().is_some() || self.poll_error.is_some()
    }

    /// The newest instant to which the whole cluster can be restored.
    pub fn restorable(&self) -> Option<Millis> {
        self.newest().map(|(newest, base)| self.holes.limit(&Span::all(), base.to).unwrap_or(newest))
    }

    /// The versions at the start of a hole have been collected. Returns whether the hole has become smaller.
    pub fn give_up(&mut self, hole: Hole, spans: &SpanSet) -> bool {
        let until = if hole.is_dropped { Some(hole.to) } else { self.base.map(|base| base.to).filter(|base| *base > hole.from) };
        self.needs_full |= until.is_none();
        until.inspect(|until| self.holes.fill(spans, *until)).is_some()
    }
}
