//! Which layers restore an instant: the newest full backup before it, and increments without a gap from there on.
//!
//! Increments belong to no particular full backup, and may overlap. They hold versions with their commit timestamps, so two that overlap agree.
//!
//! **(B4) A layer has every version of its spans and its period.** A *partial* layer lists its spans; all others have all keys. So each key has a
//! chain of its own, and an instant can be restored if the chains of all keys that are needed reach it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use futures::stream::{self, StreamExt};
use meridian_clock::Timestamp;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_storage::Span;

use super::layer::{Extent, Layer, LayerId, PARALLEL_MANIFESTS};
use super::spans::{SpanMap, SpanSet};
use super::target::Target;
use super::time::{Millis, format_time};

/// The layers of a target.
#[derive(Clone, Debug, Default)]
pub(super) struct Listing {
    /// Oldest first.
    pub layers: Vec<LayerId>,
    /// Those of the partial layers whose manifests can be read.
    pub extents: BTreeMap<LayerId, Extent>,
}

impl Listing {
    pub async fn read(target: &Target) -> Result<Listing> {
        let mut listing = Listing { layers: LayerId::list(target).await?, ..Listing::default() };
        let partial: Vec<LayerId> = listing.layers.iter().copied().filter(|id| id.is_partial).collect();
        let mut manifests = stream::iter(partial).map(|id| Layer::read(target, id)).buffered(PARALLEL_MANIFESTS).boxed();
        while let Some(layer) = manifests.next().await {
            match layer {
                Ok(Layer { id, manifest, .. }) => listing.extents.extend(manifest.extent.map(|extent| (id, extent))),
                Err(error) if [SqlState::UNDEFINED_FILE, SqlState::DATA_CORRUPTED].contains(&error.code) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(listing)
    }

    pub fn fulls(&self) -> impl DoubleEndedIterator<Item = LayerId> + '_ {
        fulls(&self.layers)
    }

    /// Whether a layer has the catalog of its period.
    pub(crate) fn has_metadata(&self, id: &LayerId) -> bool {
        !id.is_partial || self.extents.get(id).is_some_and(|extent| extent.spans.covers(&SpanSet::metadata()))
    }

    /// The end of the newest layer that has the catalog.
    pub fn newest(&self) -> Result<Millis> {
        let newest = self.layers.iter().rfind(|id| self.has_metadata(id));
        newest.map(|id| id.to).ok_or_else(|| SqlError::new(SqlState::UNDEFINED_FILE, "the target holds no backup"))
    }

    /// The newest increment that has the catalog.
    pub(crate) fn last_increment(&self) -> Option<LayerId> {
        self.layers.iter().copied().rfind(|id| id.from.is_some() && self.has_metadata(id))
    }

    /// The increments by their start. Of those with the same start, one that contains another comes first.
    pub fn increments(&self) -> Vec<LayerId> {
        let mut increments: Vec<LayerId> = self.layers.iter().copied().filter(|id| id.from.is_some()).collect();
        increments.sort_by_key(|id| (id.from, Reverse(id.to), id.is_partial));
        increments
    }

    /// The first and last instant of each period in which the whole cluster can be restored.
    pub fn periods(&self) -> Vec<(Millis, Millis)> {
        let (increments, all, mut periods) = (self.increments(), SpanSet::all(), Vec::<(Millis, Millis)>::new());
        let ends = self.fulls().skip(1).map(|next| next.to).chain([Millis(u64::MAX)]);
        for (full, end) in self.fulls().zip(ends) {
            let limit = if end.0 == u64::MAX { Timestamp::MAX } else { end.timestamp() };
            let mut chain = Chain::extend(full, &increments, self, limit);
            let (mut first, reach) = (full.to, chain.reach_of(&all).min(end));
            chain.gaps.sort_unstable();
            for (last, next) in chain.gaps.into_iter().chain([(reach, reach)]) {
                periods.extend(Some((first, last.min(reach))).filter(|(first, last)| first <= last));
                first = first.max(next);
            }
        }
        periods.dedup_by(|next, kept| {
            let joins = next.0 <= kept.1;
            kept.1 = if joins { kept.1.max(next.1) } else { kept.1 };
            joins
        });
        periods
    }

    /// The error for an instant that the chains do not reach.
    fn missing(&self, at: Timestamp, reach: Millis) -> SqlError {
        let next = self.layers.iter().filter(|id| id.to > reach && !id.is_partial).map(|id| id.from.unwrap_or(id.to)).min();
        match next {
            _ if self.layers.iter().any(|id| id.is_partial && id.to > reach && id.from <= Some(reach)) => {
                cannot_restore(at, &format!("the changes of some tables after {reach} are missing"))
            }
            Some(next) => cannot_restore(at, &format!("the changes from {reach} to {next} are missing")),
            None => cannot_restore(at, &format!("the backups end at {reach}")),
        }
    }
}

fn cannot_restore(at: Timestamp, why: &str) -> SqlError {
    let error = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("cannot restore to {}: {why}", format_time(at)));
    error.hint("meridian backup list shows what can be restored.")
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Chain {
    pub full: LayerId,
    /// By their start.
    pub increments: Vec<LayerId>,
    /// The last instant that it restores of each key.
    pub reach: SpanMap<Millis>,
    /// Some table lacks its changes between these instants, and was dropped at the second.
    gaps: Vec<(Millis, Millis)>,
}

impl Chain {
    /// The chain for `at`. Fails unless it reaches that instant in all of `needed`.
    pub fn to(listing: &Listing, at: Timestamp, needed: &SpanSet) -> Result<Chain> {
        let Some(full) = listing.fulls().rfind(|full| full.to.timestamp() <= at) else {
            return Err(cannot_restore(at, "there is no full backup from before that time"));
        };
        let chain = Chain::extend(full, &listing.increments(), listing, at);
        chain.require(listing, at, needed).map(|()| chain)
    }

    pub fn require(&self, listing: &Listing, at: Timestamp, needed: &SpanSet) -> Result<()> {
        Some(self.reach_of(needed)).filter(|reach| reach.timestamp() < at).map_or(Ok(()), |reach| Err(listing.missing(at, reach)))
    }

    /// Adds those of `increments`, which are [`Listing::increments`], that take some key closer to `at`.
    pub fn extend(full: LayerId, increments: &[LayerId], listing: &Listing, at: Timestamp) -> Chain {
        let mut chain = Chain { full, increments: Vec::new(), reach: SpanMap::new(full.to), gaps: Vec::new() };
        let whole = Extent { spans: Span::all().into(), is_dropped: false };
        for id in increments.iter().filter(|id| id.to > full.to) {
            let Some(from) = id.from.filter(|from| from.timestamp() <= at) else { break };
            let Some(extent) = (if id.is_partial { listing.extents.get(id) } else { Some(&whole) }) else { continue };
            let mut is_needed = false;
            for span in extent.spans.iter() {
                chain.reach.update(span, |reach| {
                    if *reach < id.to && reach.timestamp() < at && (from <= *reach || extent.is_dropped) {
                        chain.gaps.extend((*reach < from).then_some((*reach, from)));
                        (*reach, is_needed) = (id.to, true);
                    }
                });
            }
            chain.increments.extend(is_needed.then_some(*id));
        }
        chain
    }

    /// The last instant that it restores of all these keys.
    pub(crate) fn reach_of(&self, spans: &SpanSet) -> Millis {
        spans.iter().flat_map(|span| self.reach.parts(span)).map(|(_, reach)| *reach).min().unwrap_or(self.full.to)
    }

    pub(crate) fn layers(&self) -> impl Iterator<Item = LayerId> + '_ {
        std::iter::once(self.full).chain(self.increments.iter().copied())
    }
}

pub(super) fn fulls(layers: &[LayerId]) -> impl DoubleEndedIterator<Item = LayerId> + '_ {
    layers.iter().copied().filter(|layer| layer.from.is_none())
}

/// Layers that end before this are needed for no instant from `oldest` on.
pub(super) fn expired_before(layers: &[LayerId], oldest: Millis) -> Option<Millis> {
    fulls(layers).rfind(|full| full.to <= oldest).map(|full| full.to)
}

#[cfg(test)]
pub(super) mod tests {
    use meridian_sql::catalog::keys::table_prefix;

    use super::*;

    pub(crate) fn at(second: u64) -> Millis {
        Millis(1_800_000_000_000 + 1000 * second)
    }

    pub(crate) fn layer(from: Option<u64>, to: u64) -> LayerId {
        LayerId { to: at(to), from: from.map(at), nonce: 0, is_partial: false }
    }

    pub(crate) fn table(storage: u32) -> SpanSet {
        Span::prefix(table_prefix(storage)).into()
    }

    impl Listing {
        pub fn with(mut self, from: Option<u64>, to: u64) -> Self {
            self.layers.push(layer(from, to));
            self.layers.sort_unstable();
            self
        }

        pub(crate) fn with_partial(mut self, (from, to): (u64, u64), spans: &SpanSet, is_dropped: bool) -> Self {
            let id = LayerId { is_partial: true, nonce: self.layers.len() as u32, ..layer(Some(from), to) };
            self.extents.insert(id, Extent { spans: spans.clone(), is_dropped });
            self.layers.push(id);
            self.layers.sort_unstable();
            self
        }
    }

    /// A second full backup beside the increments, two archivers that overlap, a gap, and a third full backup.
    fn target() -> Listing {
        let increments = [(8, 12), (12, 22), (22, 24), (22, 26), (24, 25), (26, 30), (32, 34), (40, 41)];
        let listing = increments.into_iter().fold(Listing::default(), |listing, (from, to)| listing.with(Some(from), to));
        listing.with(None, 10).with(None, 20).with(None, 40)
    }

    #[test]
    fn a_chain_begins_at_the_newest_full_backup() {
        let chain = |second| Chain::to(&target(), at(second).timestamp(), &SpanSet::all()).unwrap().layers().collect::<Vec<_>>();
        assert_eq!(chain(10), [layer(None, 10)]);
        assert_eq!(chain(19), [layer(None, 10), layer(Some(8), 12), layer(Some(12), 22)]);
        assert_eq!(chain(27), [layer(None, 20), layer(Some(12), 22), layer(Some(22), 26), layer(Some(26), 30)]);
        assert_eq!(target().periods(), [(at(10), at(30)), (at(40), at(41))]);
        assert_eq!([9, 10, 39].map(|second| expired_before(&target().layers, at(second))), [None, Some(at(10)), Some(at(20))]);
    }

    #[test]
    fn an_instant_without_a_chain_is_refused_with_the_reason() {
        let why = |second| Chain::to(&target(), at(second).timestamp(), &SpanSet::all()).unwrap_err().message;
        assert!(why(9).ends_with("there is no full backup from before that time"));
        assert!(why(33).ends_with("the changes from 2027-01-15T08:00:30.000Z to 2027-01-15T08:00:32.000Z are missing"), "{}", why(33));
        assert!(why(42).ends_with("the backups end at 2027-01-15T08:00:41.000Z"));
    }

    #[test]
    fn each_span_has_a_chain_of_its_own() {
        let others = SpanSet::all().minus(&table(100));
        let lagging = Listing::default().with(None, 10).with(Some(10), 12).with_partial((12, 20), &others, false).with(Some(20), 30);
        let reaches = |listing: &Listing, second, spans: &SpanSet| Chain::to(listing, at(second).timestamp(), spans).is_ok();
        assert!(reaches(&lagging, 25, &others) && reaches(&lagging, 12, &table(100)) && !reaches(&lagging, 25, &table(100)));
        assert_eq!(lagging.periods(), [(at(10), at(12))]);

        let dropped = lagging.with_partial((17, 20), &table(100), true);
        assert_eq!([12, 13, 17].map(|second| reaches(&dropped, second, &SpanSet::all())), [true, false, true]);
        assert_eq!(dropped.periods(), [(at(10), at(12)), (at(17), at(30))]);
        assert_eq!(dropped.with_partial((12, 20), &table(100), false).periods(), [(at(10), at(30))]);
    }

    #[test]
    fn a_partial_layer_does_not_hide_the_whole_one_of_another_archiver() {
        let others = SpanSet::all().minus(&table(100));
        let listing = Listing::default().with(None, 10).with_partial((10, 12), &others, false).with(Some(10), 11).with(Some(11), 13);
        let chain = Chain::to(&listing, at(13).timestamp(), &SpanSet::all()).unwrap();
        assert!(chain.increments.contains(&layer(Some(10), 11)));
    }
}
