//! The snapshot of a transaction with bounded staleness: the newest one that the region's replicas can serve.
//!
//! A transaction has one timestamp. A block takes the minimum over the ranges of its database and the catalog. A single statement is planned there,
//! and then reads at the minimum over its own tables and the catalog. Replicas that are older than the bound do not count: their leaseholders answer.

use meridian_clock::Timestamp;
use meridian_storage::Span;

use crate::catalog::colocation::table_spans;
use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::uses;
use crate::error::Result;
use crate::session::Session;
use crate::session::access::cut_off::catalog_span;
use crate::session::plan_cache::Planned;

/// The state of a transaction that may choose its snapshot.
#[derive(Clone, Copy, Debug)]
pub(in crate::session) struct Staleness {
    /// The oldest snapshot that the client accepts.
    pub bound: Timestamp,
    /// The snapshot for the whole database is chosen.
    pub is_chosen: bool,
}

/// The spans of the session's database, and the version of the catalog that they are from.
#[derive(Debug, Default)]
pub(in crate::session) struct DatabaseSpans {
    version: Option<u64>,
    spans: Vec<Span>,
}

/// The spans of some tables and of the catalog, in key order.
fn spans_of<'c>(relations: impl Iterator<Item = &'c RelationDescriptor>) -> Vec<Span> {
    let mut spans: Vec<Span> = relations.filter_map(RelationDescriptor::table).flat_map(table_spans).chain([catalog_span()]).collect();
    spans.sort_unstable();
    spans
}

/// The newest timestamp from `bound` to `now` at which the `ranges` that overlap `spans` are readable. `ranges` has the oldest first.
fn newest_readable(ranges: &[(Span, Timestamp)], spans: &[Span], bound: Timestamp, now: Timestamp) -> Timestamp {
    let is_read = |range: &Span| spans.get(spans.partition_point(|span| span.end <= range.start)).is_some_and(|span| span.overlaps(range));
    let mut within = ranges.iter().skip_while(|(_, closed)| *closed < bound).take_while(|(_, closed)| *closed < now);
    within.find(|(range, _)| is_read(range)).map_or(now, |(_, closed)| *closed)
}

impl Session {
    /// Chooses the snapshot, before the transaction's first read.
    pub(in crate::session) async fn choose_stale_snapshot(&mut self) {
        let (catalog, ranges, known) = (self.db.catalog.latest(), self.db.kv.readable_in_region().await, &mut self.database_spans);
        if known.version.replace(catalog.version) != Some(catalog.version) {
            known.spans = uses::unnoted(|| {
                spans_of(catalog.relations.values().map(|table| &**table).filter(|table| table.database == self.database))
            });
        }
        if let Some(txn) = &mut self.txn
            && let Some(staleness) = &mut txn.staleness
        {
            staleness.is_chosen = true;
            txn.kv.snapshot().move_in_past(newest_readable(&ranges, &known.spans, staleness.bound, self.db.kv.now()));
        }
    }

    /// Moves the snapshot forward for a statement that is the whole transaction. Returns whether it did.
    pub(in crate::session) async fn freshen_for(&mut self, planned: &Planned) -> Result<bool> {
        let (catalog, ranges, now) = (self.catalog().await?, self.db.kv.readable_in_region().await, self.db.kv.now());
        let txn = self.transaction();
        // A routine may read any table.
        let is_alone = txn.is_new_implicit() && !planned.prepared.asked.calls_routines();
        let Some(Staleness { bound, .. }) = txn.staleness.take().filter(|_| is_alone) else { return Ok(false) };
        let spans = spans_of(planned.relations.iter().filter_map(|table| catalog.relations.get(table)).map(|table| &**table));
        let at = newest_readable(&ranges, &spans, bound, now);
        let moves = at > txn.kv.read_timestamp() && planned.fits(&*self.cancel.run(self.db.catalog.snapshot_at(at)).await??);
        if moves {
            self.transaction().kv.snapshot().move_in_past(at);
        }
        Ok(moves)
    }
}
