//! Chooses the instant that a recovery goes back to, and the source of each part of the key space.

use anyhow::{Result, bail, ensure};
use meridian_clock::Timestamp;
use meridian_replication::store::CLOSED_LAG;
use meridian_sql::catalog::backup::{counter_spans, metadata_spans, table_span};
use meridian_sql::catalog::replication::state::catalog_version_key;
use meridian_storage::{Key, Span, Version, mvcc};
use meridian_txn::offline::{Replica, resolve_intents};

use super::survivor::Survivor;
use crate::backup::time::Millis;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// By its position in the list.
    Survivor(usize),
    Archive,
    Lost,
}

pub(super) struct Plan {
    pub at: Millis,
    /// The part that allows no later instant, and why.
    pub limit: (Span, &'static str),
    /// They cover what a backup holds, and none crosses the border of a surviving range.
    pub parts: Vec<(Span, Origin)>,
}

impl Plan {
    /// Also turns committed intents into versions. `archive_end` is the newest instant in the archive.
    pub fn make(survivors: &[Survivor], archive_end: Option<Timestamp>) -> Result<Plan> {
        let candidates: Vec<(Span, Option<(usize, Timestamp)>)> =
            cut(survivors).map(|span| (span.clone(), newest(survivors, &span))).collect();
        let reach = |best: &Option<(usize, Timestamp)>| best.map(|(_, complete)| complete).max(archive_end);
        let lowest = candidates.iter().filter_map(|(span, best)| Some((reach(best)?, span))).min_by_key(|(complete, _)| *complete);
        let Some((limit, span)) = lowest else { bail!("these stores hold no replica") };
        let mut cause =
            (span.clone(), if Some(limit) == archive_end { "the archive ends there" } else { "no replica is complete beyond it" });

        let replica_of = |key: &[u8]| {
            let survivor = &survivors[newest(survivors, &Span::point(Key::copy_from_slice(key)))?.0];
            Some(Replica::new(&survivor.engine, survivor.closed_at(key).filter(|_| survivor.version >= Version::LARGE_CLUSTERS)))
        };
        let usable = |best: Option<(usize, Timestamp)>| best.filter(|(_, complete)| *complete >= limit).map(|(survivor, _)| survivor);
        let mut complete = limit;
        for (span, best) in &candidates {
            let Some(survivor) = usable(*best) else { continue };
            let decided = resolve_intents(&survivors[survivor].engine, span, limit, &replica_of)?;
            if decided < complete {
                (complete, cause) = (decided, (span.clone(), "no survivor knows the outcome of a transaction"));
            }
        }

        let (at, mut parts) = (Millis::before(complete), Vec::new());
        for (span, best) in candidates {
            let origin = match usable(best) {
                Some(survivor) if survivors[survivor].collected_below <= at.timestamp() => Origin::Survivor(survivor),
                _ if archive_end.is_some() => Origin::Archive,
                Some(survivor) => bail!(
                    "the newest instant that all surviving ranges have complete is {at}, and {} has collected versions that are older than {}: name \
                     backups with --archive",
                    survivors[survivor].dir.display(),
                    Millis::before(survivors[survivor].collected_below)
                ),
                None if span.start < table_span().start => bail!("no replica of the catalog has survived: name backups with --archive"),
                None => Origin::Lost,
            };
            if let (Origin::Survivor(survivor), true) = (origin, span.contains(&catalog_version_key())) {
                let version = mvcc::get(&survivors[survivor].engine, &catalog_version_key(), at.timestamp())?;
                ensure!(
                    version.is_some(),
                    "the newest instant that all surviving ranges have complete is {at}, before the cluster had a catalog"
                );
            }
            parts.push((span, origin));
        }
        Ok(Plan { at, limit: cause, parts })
    }

    /// The parts from `origin`, with neighbours joined.
    pub(crate) fn spans_from(&self, origin: Origin) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        for (span, _) in self.parts.iter().filter(|(_, from)| *from == origin) {
            match spans.last_mut().filter(|last| last.end == span.start) {
                Some(last) => last.end = span.end.clone(),
                None => spans.push(span.clone()),
            }
        }
        spans
    }
}

/// The keys of a backup, cut at every border of a surviving range.
fn cut(survivors: &[Survivor]) -> impl Iterator<Item = Span> {
    let ranges = survivors.iter().flat_map(|survivor| &survivor.ranges);
    let mut borders: Vec<Key> = ranges.flat_map(|range| [range.span.start.clone(), range.span.end.clone()]).collect();
    borders.sort_unstable();
    borders.dedup();
    let mut spans = [metadata_spans(), vec![table_span()]].concat();
    spans.sort_by(|a, b| a.start.cmp(&b.start));
    spans.into_iter().flat_map(move |span| {
        let inside = borders.iter().filter(|border| span.start < **border && **border < span.end).cloned();
        let ends: Vec<Key> = [span.start.clone()].into_iter().chain(inside).chain([span.end.clone()]).collect();
        ends.windows(2).map(|pair| Span::new(pair[0].clone(), pair[1].clone())).collect::<Vec<_>>()
    })
}

/// The survivor that has most of `span`, and the instant up to which its copy serves.
fn newest(survivors: &[Survivor], span: &Span) -> Option<(usize, Timestamp)> {
    let copies = survivors.iter().enumerate().filter_map(|(number, survivor)| Some((number, survivor.closed_at(&span.start)?)));
    let (survivor, closed) = copies.max_by_key(|(_, closed)| *closed)?;
    // A transaction can commit below the version of the counter that covers its numbers, by the lag of closed timestamps at most.
    let has_counters = counter_spans().iter().any(|counters| counters.overlaps(span));
    Some((survivor, if has_counters { closed.minus(CLOSED_LAG) } else { closed }))
}
