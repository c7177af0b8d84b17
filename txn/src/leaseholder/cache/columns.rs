//! Neighbouring rows as blocks of columns: what programs that aggregate long spans read instead of rows, which the engine would walk again each time.
//!
//! ```text
//!   first scan     *claims* what nobody knows, packs the newest versions there into blocks of some thousand rows (`column_scan.rs`), and runs over those
//!   meanwhile      other scans that begin in that claim read from the engine, and keep nothing
//!   from then on   blocks
//!   any write      cuts the stretches and claims that its latches touch: the next scan packs anew there
//! ```
//! A block has the newest version of every key of its stretch, and the newest of all, tombstones included, is `newest`. It is kept only if its stretch, or the claim that it lies in, is
//! still there under the number that it had before the rows were looked at. A reader at or above `newest` may read the block in peace: what lands later lands above it. Others pack their own.
//!
//! Where a scan had to read rows, what it read is only noted, and the next one packs it. What nobody has read for long goes, and as long as there is no room nothing new is kept.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use meridian_clock::{Timestamp, heavy};
use meridian_storage::{Key, Span};

use super::budget::Budget;
use crate::api::Block;

/// What a stretch takes beside its block.
const STRETCH_OVERHEAD: usize = 256;
/// With fewer a part, the engine's estimate of sizes is as good.
const STRETCHES_A_PART: usize = 4;
/// Stretches that one request looks at: more are another page.
const PIECES_MAX: usize = 256;
/// Claims of scans under way; older ones are given up.
const CLAIMS_MAX: usize = 32;
/// A stretch that nobody reads goes after it was tended so often, even if there is room.
const UNREAD_MAX: u8 = 30;

/// What columns give up when memory is short, from the least loss to the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Spare {
    /// Stretches that were not read between two calls of [`Columns::sweep`].
    Unread,
    /// The rows that blocks keep beside their columns.
    Rows,
    /// Any stretch.
    Anything,
}

/// A block and its newest version.
#[derive(Clone, Debug)]
pub struct Packed {
    pub block: Block,
    pub newest: Timestamp,
}

#[derive(Debug)]
struct Stretch {
    end: Key,
    number: u64,
    packed: Option<Packed>,
    /// How often it was tended since it was last read.
    unread: u8,
}

impl Stretch {
    fn cost(&self) -> usize {
        STRETCH_OVERHEAD + self.packed.as_ref().map_or(0, |packed| packed.block.bytes)
    }
}

/// What is known of a piece of a scan's span.
#[derive(Debug)]
pub enum Known {
    /// Nothing. What is packed of it may be kept under this number.
    New(u64),
    /// It was read before, under this number, and has not changed since; and its block, if it has one that the reader may use.
    Read(u64, Option<Packed>),
    /// It is to be read from the engine, and nothing is to be noted: it is part of a longer stretch, say.
    Rows,
}

/// A part of a scan's span.
#[derive(Debug)]
pub(crate) struct Piece {
    pub span: Span,
    pub known: Known,
    /// If the piece is claimed: while this lives, other scans leave the packing to this one.
    pub packing: Option<Arc<()>>,
}

/// The pieces of a scan that ends at `end` instead.
pub(crate) fn up_to(mut pieces: Vec<Piece>, end: &Key) -> Vec<Piece> {
    pieces.retain(|piece| piece.span.start < *end);
    if let Some(last) = pieces.last_mut().filter(|last| last.span.end > *end) {
        last.span.end = end.clone();
        // Only a part of this stretch is wanted now, so the scan does not use its block.
        if !matches!(last.known, Known::New(_)) {
            last.known = Known::Rows;
        }
    }
    pieces
}

/// A span of which nothing was known, and which a scan is packing.
#[derive(Debug)]
struct Claim {
    number: u64,
    span: Span,
    /// [`Piece::packing`]
    packing: Weak<()>,
}

/// The stretches of one range, by their first key; they do not overlap.
#[derive(Debug)]
pub struct Columns {
    stretches: BTreeMap<Key, Stretch>,
    claims: Vec<Claim>,
    next: u64,
    bytes: usize,
    budget: Arc<Budget>,
}

impl Columns {
    /// Nothing, yet.
    pub(crate) fn new(budget: Arc<Budget>) -> Self {
        Columns { stretches: BTreeMap::new(), claims: Vec::new(), next: 0, bytes: 0, budget }
    }

    /// The pieces of `span` in order, for a reader at `at` who holds the mutex, has met no write latch in `span`, and has raised the timestamp cache. They may end
    /// before the span does.
    pub(crate) fn plan(&mut self, span: &Span, at: Timestamp) -> Vec<Piece> {
        let mut pieces = self.pieces(span, at);
        for piece in &mut pieces {
            if matches!(piece.known, Known::New(_)) && self.is_being_packed(&piece.span.start) {
                // Otherwise each concurrent scan would hold a whole block of its own.
                piece.known = Known::Rows;
            }
            if let Known::New(number) = &mut piece.known {
                self.next += 1;
                *number = self.next;
                if self.claims.len() == CLAIMS_MAX {
                    self.claims.remove(0);
                }
                let packing = Arc::downgrade(piece.packing.insert(Arc::default()));
                self.claims.push(Claim { number: self.next, span: piece.span.clone(), packing });
            }
        }
        pieces
    }

    /// Whether another scan that is under way has claimed this key.
    fn is_being_packed(&self, key: &Key) -> bool {
        self.claims.iter().any(|claim| claim.span.contains(key) && claim.packing.strong_count() > 0)
    }

    /// Whether there is room for more than what is asked for.
    pub(crate) fn is_roomy(&self) -> bool {
        let (used, max) = self.budget.usage();
        used < max / 2
    }

    fn pieces(&mut self, span: &Span, at: Timestamp) -> Vec<Piece> {
        let (used, max) = self.budget.usage();
        let room = used < max - max / 16;
        let mut pieces = Vec::new();
        if span.is_empty() {
            return pieces;
        }
        let mut from = span.start.clone();
        if let Some((_, before)) = self.stretches.range::<Key, _>(..&span.start).next_back()
            && before.end > span.start
        {
            let end = before.end.clone().min(span.end.clone());
            pieces.push(Piece { span: Span { start: from, end: end.clone() }, known: Known::Rows, packing: None });
            from = end;
        }
        for (start, stretch) in self.stretches.range_mut::<Key, _>(&from..&span.end) {
            if pieces.len() >= PIECES_MAX {
                return pieces;
            }
            if from < *start {
                pieces.push(Piece { span: Span { start: from, end: start.clone() }, known: Known::New(0), packing: None });
            }
            stretch.unread = 0;
            from = stretch.end.clone().min(span.end.clone());
            let usable = stretch.packed.as_ref().is_none_or(|packed| packed.newest <= at) && (room || stretch.packed.is_some());
            let known = if usable && stretch.end <= span.end { Known::Read(stretch.number, stretch.packed.clone()) } else { Known::Rows };
            pieces.push(Piece { span: Span { start: start.clone(), end: from.clone() }, known, packing: None });
        }
        if from < span.end {
            pieces.push(Piece { span: Span { start: from, end: span.end.clone() }, known: Known::New(0), packing: None });
        }
        pieces
    }

    /// Notes that a stretch was read.
    pub(crate) fn note(&mut self, span: Span) {
        self.add(span, None);
    }

    /// Ends a claim, and keeps what was packed of it, if it is still there.
    pub(crate) fn keep_new(&mut self, number: u64, packed: Vec<(Span, Packed)>) {
        let Some(at) = self.claims.iter().position(|claim| claim.number == number) else { return };
        let claimed = self.claims.swap_remove(at).span;
        for (span, packed) in packed {
            debug_assert!(claimed.covers(&span));
            self.add(span, Some(packed));
        }
    }

    /// Adds a stretch, if nothing is known there and there is room.
    fn add(&mut self, span: Span, packed: Option<Packed>) {
        let overlaps = self.stretches.range::<Key, _>(..&span.end).next_back().is_some_and(|(_, before)| before.end > span.start);
        self.next += 1;
        let Span { start, end } = span;
        let stretch = Stretch { end, number: self.next, packed, unread: 0 };
        if start < stretch.end && !overlaps && self.take(stretch.cost()) {
            self.stretches.insert(start, stretch);
        }
    }

    /// Keeps what was packed of the stretch that begins at `start`, if it is still the one with this number.
    pub(crate) fn keep(&mut self, start: &Key, number: u64, packed: Packed) {
        let Some(mut stretch) = self.remove(start) else { return };
        if stretch.number == number {
            stretch.packed = Some(packed);
        }
        // Where there is no room it goes altogether, so that it is not packed in vain each time.
        if self.take(stretch.cost()) {
            self.stretches.insert(start.clone(), stretch);
        }
    }

    /// `keys` and what lies in `span` is about to change.
    pub(crate) fn forget(&mut self, keys: &[Key], span: Option<&Span>) {
        self.claims.retain(|Claim { span: claimed, .. }| {
            !keys.iter().any(|key| claimed.contains(key)) && !span.is_some_and(|span| span.overlaps(claimed))
        });
        if self.stretches.is_empty() {
            return;
        }
        for key in keys {
            if let Some((start, stretch)) = self.stretches.range::<Key, _>(..=key).next_back()
                && stretch.end > *key
            {
                let start = start.clone();
                self.remove(&start);
            }
        }
        if let Some(span) = span {
            let overlapping = self.stretches.range::<Key, _>(..&span.end).rev().take_while(|(_, stretch)| stretch.end > span.start);
            for start in overlapping.map(|(start, _)| start.clone()).collect::<Vec<_>>() {
                self.remove(&start);
            }
        }
    }

    /// Ascending keys that cut `span` between stretches into `parts` parts with as many of them, if it has enough.
    pub(crate) fn cuts(&self, span: &Span, parts: usize) -> Option<Vec<Key>> {
        if span.is_empty() {
            return None;
        }
        let starts: Vec<&Key> = self.stretches.range::<Key, _>(&span.start..&span.end).map(|(start, _)| start).collect();
        (starts.len() >= parts * STRETCHES_A_PART).then(|| (1..parts).map(|part| starts[starts.len() * part / parts].clone()).collect())
    }

    /// Where to cut a span near `key` so that no stretch is cut.
    pub(crate) fn boundary(&self, key: Key) -> Key {
        match self.stretches.range::<Key, _>(..=&key).next_back() {
            Some((start, stretch)) if stretch.end > key => start.clone(),
            _ => key,
        }
    }

    /// Forgets what nobody has read for long, and claims of scans that never began.
    pub(crate) fn sweep(&mut self) {
        self.claims.clear();
        self.stretches.values_mut().for_each(|stretch| stretch.unread += 1);
        self.remove_until(0, |stretch| stretch.unread > UNREAD_MAX);
    }

    /// Gives up this kind of memory, until the columns of all ranges take no more than `enough` bytes.
    pub(crate) fn shed(&mut self, spare: Spare, enough: usize) {
        match spare {
            Spare::Unread => self.remove_until(enough, |stretch| stretch.unread > 1),
            Spare::Rows => self.make_lean(enough),
            Spare::Anything => self.remove_until(enough, |_| true),
        }
    }

    /// From the end, so that what stays is in one piece.
    fn remove_until(&mut self, enough: usize, goes: impl Fn(&Stretch) -> bool) {
        let starts: Vec<Key> = self.stretches.iter().rev().filter(|(_, stretch)| goes(stretch)).map(|(start, _)| start.clone()).collect();
        let mut gone = Vec::new();
        for start in &starts {
            if self.budget.usage().0 > enough {
                gone.extend(self.remove(start));
            }
        }
        if !gone.is_empty() {
            heavy::free(gone);
        }
    }

    fn make_lean(&mut self, enough: usize) {
        let mut gone = Vec::new();
        for Packed { block, .. } in self.stretches.values_mut().filter_map(|stretch| stretch.packed.as_mut()) {
            if self.budget.usage().0 > enough
                && let Some(lean) = block.lean.take_if(|lean| lean.bytes <= block.bytes)
            {
                self.bytes -= block.bytes - lean.bytes;
                self.budget.give(block.bytes - lean.bytes);
                gone.push(std::mem::replace(block, Block::clone(&lean)));
            }
        }
        if !gone.is_empty() {
            heavy::free(gone);
        }
    }

    fn remove(&mut self, start: &Key) -> Option<Stretch> {
        let stretch = self.stretches.remove(start)?;
        self.bytes -= stretch.cost();
        self.budget.give(stretch.cost());
        Some(stretch)
    }

    fn take(&mut self, bytes: usize) -> bool {
        let taken = self.budget.take(bytes);
        if taken {
            self.bytes += bytes;
        }
        taken
    }
}

impl Drop for Columns {
    fn drop(&mut self) {
        self.budget.give(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const KEYS: u8 = 60;

    fn key(n: u8) -> Key {
        Key::copy_from_slice(&[n])
    }

    fn span(a: u8, b: u8) -> Span {
        Span { start: key(a.min(b)), end: key(a.max(b)) }
    }

    /// Key, when it was written and what: all that lies in a span.
    type Rows = Vec<(u8, u64)>;

    fn rows(truth: &BTreeMap<u8, u64>, span: &Span) -> Rows {
        truth.range(span.start[0]..span.end[0]).map(|(n, at)| (*n, *at)).collect()
    }

    fn packed(rows: &Rows) -> Packed {
        let newest = rows.iter().map(|(_, at)| *at).max().unwrap_or(0);
        let lean = Block { content: Arc::new(rows.clone()), bytes: 60, lean: None };
        Packed { block: Block { bytes: 100, lean: Some(Arc::new(lean.clone())), ..lean }, newest: Timestamp::from_raw(newest) }
    }

    #[test]
    fn one_scan_at_a_time_packs_a_span() {
        let mut columns = Columns::new(Arc::default());
        let mut plan = |from| columns.plan(&span(from, 50), Timestamp::from_raw(1));
        let first = plan(10);
        assert!(matches!((&first[0].known, &plan(20)[0].known), (Known::New(_), Known::Rows)));
        drop(first);
        assert!(matches!(plan(20)[0].known, Known::New(_)));
    }

    #[derive(Clone, Debug)]
    enum Step {
        /// A scan at the present, or in the past; of what it wants to pack, it has looked at the rows. What is new it packs, or notes only.
        Scan(u8, u8, bool, bool),
        /// One of those who have looked keeps it.
        Keep(u8),
        Write(u8),
        WriteSpan(u8, u8),
        Sweep,
        Shed(Spare, usize),
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            4 => (0..KEYS, 0..KEYS, any::<bool>(), any::<bool>()).prop_map(|(a, b, past, packs)| Step::Scan(a, b, past, packs)),
            3 => (0..8_u8).prop_map(Step::Keep),
            2 => (0..KEYS).prop_map(Step::Write),
            1 => (0..KEYS, 0..8_u8).prop_map(|(a, n)| Step::WriteSpan(a, a.saturating_add(n))),
            1 => Just(Step::Sweep),
            1 => (proptest::sample::select(&[Spare::Unread, Spare::Rows, Spare::Anything][..]), 0..3000_usize)
                .prop_map(|(spare, enough)| Step::Shed(spare, enough)),
        ]
    }

    proptest! {
        /// Scans that are slow to pack, writers in between: the pieces are the span, and a block has just what is there and its reader may see.
        #[test]
        fn a_block_is_what_is_there(steps in proptest::collection::vec(step(), 1..300), roomy in any::<bool>()) {
            let budget = Arc::new(Budget::default());
            budget.set(if roomy { 1 << 20 } else { 3000 });
            let mut columns = Columns::new(budget.clone());
            let mut truth: BTreeMap<u8, u64> = BTreeMap::new();
            // What was packed, of a stretch or of a claim.
            let mut looked: Vec<(Span, u64, bool, Packed)> = Vec::new();
            for (now, step) in (1_u64..).zip(steps) {
                match step {
                    Step::Scan(a, b, past, packs) => {
                        let (whole, at) = (span(a, b), if past { now / 2 } else { now });
                        let mut from = whole.start.clone();
                        for piece in columns.plan(&whole, Timestamp::from_raw(at)) {
                            prop_assert!(piece.span.start == from && !piece.span.is_empty());
                            from = piece.span.end.clone();
                            let there = rows(&truth, &piece.span);
                            match piece.known {
                                Known::New(number) if packs => looked.push((piece.span, number, true, packed(&there))),
                                Known::New(_) => columns.note(piece.span),
                                Known::Read(number, None) => looked.push((piece.span, number, false, packed(&there))),
                                Known::Read(_, Some(packed)) => {
                                    prop_assert_eq!(packed.block.content.downcast_ref::<Rows>(), Some(&there));
                                    prop_assert!(there.iter().all(|(_, written)| *written <= at));
                                }
                                Known::Rows => {}
                            }
                        }
                        prop_assert!(from == whole.end);
                        let cuts = columns.cuts(&whole, 2).unwrap_or_default();
                        prop_assert!(cuts.iter().all(|cut| *cut > whole.start && *cut < whole.end && columns.boundary(cut.clone()) == *cut));
                    }
                    Step::Keep(n) if !looked.is_empty() => {
                        let (span, number, is_claim, packed) = looked.remove(n as usize % looked.len());
                        if is_claim {
                            columns.keep_new(number, vec![(span, packed)]);
                        } else {
                            columns.keep(&span.start, number, packed);
                        }
                    }
                    Step::Keep(_) => {}
                    Step::Write(n) => {
                        columns.forget(&[key(n)], None);
                        truth.insert(n, now);
                    }
                    Step::WriteSpan(a, b) => {
                        columns.forget(&[], Some(&span(a, b)));
                        (a..b.min(KEYS)).for_each(|n| { truth.insert(n, now); });
                    }
                    Step::Sweep => columns.sweep(),
                    Step::Shed(spare, enough) => {
                        let (stretches, read) = (columns.stretches.len(), columns.stretches.values().filter(|s| s.unread <= 1).count());
                        columns.shed(spare, enough);
                        let mut left = columns.stretches.values();
                        let (is_done, stay) = match spare {
                            Spare::Unread => (left.all(|s| s.unread <= 1), read),
                            Spare::Rows => (left.all(|s| s.cost() <= STRETCH_OVERHEAD + 60), stretches),
                            Spare::Anything => (false, 0),
                        };
                        prop_assert!((is_done || columns.bytes <= enough) && columns.stretches.len() >= stay);
                    }
                }
                prop_assert_eq!(columns.bytes, columns.stretches.values().map(Stretch::cost).sum::<usize>());
                prop_assert_eq!(columns.bytes, budget.usage().0);
            }
        }
    }
}
