//! Reads a vector index: yields the primary keys of its rows, roughly from the nearest to the farthest.
//!
//! ```text
//!   centroids by distance ──▶ the entries of the first lists ──▶ estimated distances in a heap ──▶ the best rows are fetched
//! ```
//! The scan goes on for as long as its consumer wants rows, and reads further lists as it does. So a filter or a join above it costs time, not
//! rows. A sort above puts the first rows in their exact order. The scan's order does not depend on how many rows are wanted, so all pages of a
//! query see the same candidates.

use std::cmp::{Ordering, Reverse};
use std::collections::{BinaryHeap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::key::{Key, Span};
use meridian_storage::mvcc::Direction;
use meridian_txn::api::Columns;

use super::distance_threshold::Threshold;
use super::layout::{IndexLayout, index_of};
use super::ranges::Stretch;
use crate::catalog::vector_index::{Codebook, Metric};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::memory::Reservation;
use crate::exec::subquery::eval_suspending;
use crate::plan::node::{Scan, Search};
use crate::plan::optimize::nearest::{candidates_min, probes};
use crate::types::{Datum, Other};

/// Rows of one batched get.
const BATCH_MAX: usize = 1024;
/// Spans that are requested together.
const SPANS_TOGETHER: usize = 64;
/// While the waiting candidates take this much memory, the scan reads no further entries.
const WAITING_BYTES_MAX: usize = 24 << 20;

/// An entry whose row has not been fetched.
struct Candidate {
    score: f32,
    /// The encoded primary key, in [`Nearest::keys`].
    key: (u32, u32),
}

impl Ord for Candidate {
    fn cmp(&self, other: &Self) -> Ordering {
        self.score.total_cmp(&other.score).then(self.key.cmp(&other.key))
    }
}

impl PartialOrd for Candidate {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Candidate {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Candidate {}

/// What is left of one list in one partition.
struct Unread {
    list: u16,
    span: Span,
    /// Bytes of each key before its code.
    prefix: usize,
}

/// The state of a search.
pub(super) struct Nearest {
    codebook: Arc<Codebook>,
    metric: Metric,
    query: Vec<f32>,
    primary: IndexLayout,
    /// What the keys of each partition have before their list.
    partitions: Vec<Vec<u8>>,
    /// All lists, the nearest first, and how many have been begun.
    lists: Vec<u16>,
    begun: usize,
    /// The place of each list in `lists`.
    places: Vec<u16>,
    unread: VecDeque<Unread>,
    /// Lists that the first batch is chosen from.
    probes: usize,
    /// Rows of the first batch, and rows so far.
    first_batch: usize,
    yielded: usize,
    /// Rows that are chosen, and not wanted yet.
    chosen: VecDeque<Stretch>,
    pub threshold: Threshold,
    waiting: BinaryHeap<Reverse<Candidate>>,
    keys: Vec<u8>,
    memory: Reservation,
}

impl Nearest {
    /// Begins a search. `None`: the scan's index is not a vector index.
    pub async fn start(scan: &Scan, search: &Search, cx: &mut ExecContext<'_>) -> Result<Option<Box<Nearest>>> {
        let table = table_of(&scan.table)?;
        let index = index_of(table, scan.index)?;
        let (Some(metric), Some(codebook), [value]) = (index.metric(), index.codebook()?, &search.asked.values()[..]) else {
            return Ok(None);
        };
        let query = query_point(&eval_suspending(value, &[], cx).await?, metric, codebook.dimensions())?;
        let layout = IndexLayout::new(table, index)?;
        let mut partitions = super::terms::partition_prefixes(scan, &layout, cx).await?;
        partitions.iter_mut().for_each(|prefix| layout.terms.iter().for_each(|key| key.put_prefix(&[], prefix)));
        let lists = codebook.lists_by_distance(&query, metric);
        let mut places = vec![0; lists.len()];
        lists.iter().zip(0..).for_each(|(list, place)| places[usize::from(*list)] = place);
        Ok(Some(Box::new(Nearest {
            lists,
            places,
            probes: probes(index, &cx.session),
            first_batch: candidates_min(&cx.session),
            chosen: VecDeque::new(),
            threshold: Threshold::default(),
            primary: IndexLayout::new(table, &table.primary)?,
            memory: cx.memory.reservation(),
            codebook,
            metric,
            query,
            partitions,
            begun: 0,
            unread: VecDeque::new(),
            yielded: 0,
            waiting: BinaryHeap::new(),
            keys: Vec::new(),
        })))
    }

    /// The next rows, as points of the primary index; none at the end.
    pub async fn next(&mut self, cx: &mut ExecContext<'_>) -> Result<Vec<Stretch>> {
        if self.threshold.is_passed() {
            return Ok(Vec::new());
        }
        let count = usize::try_from(cx.pace.wanted).unwrap_or(usize::MAX).max((self.yielded - self.chosen.len()) / 2).clamp(1, BATCH_MAX);
        while self.chosen.len() < count {
            let more = self.choose(cx).await?;
            if more.is_empty() {
                break;
            }
            self.chosen.extend(more);
        }
        Ok(self.chosen.drain(..count.min(self.chosen.len())).collect())
    }

    /// Widens the search by one step, and takes its best rows.
    async fn choose(&mut self, cx: &mut ExecContext<'_>) -> Result<Vec<Stretch>> {
        let count = (self.yielded / 2).clamp(self.first_batch, BATCH_MAX);
        // The neighborhood of the first n rows reaches into a number of lists that grows about as √n.
        let widening = ((self.yielded + count) as f64 / self.first_batch as f64).sqrt();
        let mut lists = ((self.probes as f64 * widening) as usize).max(self.probes);
        loop {
            self.begin_lists(lists);
            while !self.unread.is_empty() && (self.waiting.len() < count || self.memory.held() < WAITING_BYTES_MAX) {
                self.read(cx).await?;
            }
            if self.waiting.len() >= count || self.begun == self.lists.len() {
                break;
            }
            lists = self.begun + self.begun.div_ceil(2);
        }
        self.yielded += count;
        let best = std::iter::from_fn(|| self.waiting.pop()).take(count);
        let keys =
            best.map(|Reverse(Candidate { key: (start, end), .. })| self.primary.key_of_encoded(&self.keys[start as usize..end as usize]));
        let points = keys.map(|key| key.map(Stretch::Point)).collect();
        if self.waiting.is_empty() {
            self.keys.clear();
            self.memory.release();
        }
        points
    }

    /// Queues lists until `count` have been begun.
    fn begin_lists(&mut self, count: usize) {
        for list in self.lists.iter().take(count).skip(self.begun) {
            for partition in &self.partitions {
                let prefix = [&partition[..], &Codebook::list_prefix(*list)].concat();
                self.unread.push_back(Unread { list: *list, prefix: prefix.len(), span: Span::prefix(prefix) });
            }
        }
        self.begun = self.begun.max(count.min(self.lists.len()));
    }

    /// Reads a page of each of the first unread spans.
    async fn read(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        cx.cancel.go_on().await?;
        let asked: Vec<Unread> = self.unread.drain(..self.unread.len().min(SPANS_TOGETHER)).collect();
        let scan = |unread: &Unread| meridian_txn::api::Scan {
            span: unread.span.clone(),
            direction: Direction::Forward,
            columns: Columns::Existence,
            limit_rows: 0,
            limit_bytes: 0,
            program: None,
            lock: None,
        };
        let pages = cx.scan_many(asked.iter().map(scan).collect()).await?;
        for (unread, page) in asked.into_iter().zip(pages).rev() {
            self.score(&unread, &page.rows)?;
            if let Some(span) = page.resume {
                self.unread.push_front(Unread { span, ..unread });
            }
        }
        Ok(())
    }

    fn score(&mut self, unread: &Unread, entries: &[(Key, Bytes)]) -> Result<()> {
        let (scorer, before) = (self.codebook.scorer(&self.query, unread.list, self.metric), self.keys.len());
        let corrupt = || SqlError::new(SqlState::DATA_CORRUPTED, "an entry of a vector index is too short");
        for (entry, _) in entries {
            // One byte ends the term.
            let (code, row) =
                entry.get(unread.prefix..).and_then(|rest| rest.split_at_checked(self.codebook.code_bytes() + 1)).ok_or_else(corrupt)?;
            // Of a row's two entries, that in the earlier list counts.
            let other = Codebook::other_list(code).and_then(|other| self.places.get(usize::from(other))).ok_or_else(corrupt)?;
            if *other < self.places[usize::from(unread.list)] {
                continue;
            }
            let start = self.keys.len() as u32;
            self.keys.extend_from_slice(row);
            self.waiting.push(Reverse(Candidate { score: scorer.score(code).ok_or_else(corrupt)?, key: (start, self.keys.len() as u32) }));
        }
        self.memory.require(self.keys.len() - before + entries.len() * size_of::<Candidate>(), "A vector search")
    }
}

/// The point of a query. NULL and a zero vector are equally far from all rows, so any point serves for them.
fn query_point(value: &Datum, metric: Metric, dimensions: usize) -> Result<Vec<f32>> {
    let (what, found) = match value {
        Datum::Other(other) if let Other::Vector(vector) = &**other => {
            (format!("{} dimensions", vector.kind().name()), vector.dimensions())
        }
        Datum::Other(other) if let Other::Bits(bits) = &**other => ("bit lengths".to_owned(), bits.len()),
        _ => (String::new(), dimensions),
    };
    if found != dimensions {
        return Err(SqlError::new(SqlState::of("22000"), format!("different {what} {dimensions} and {found}")));
    }
    Ok(metric.point(value).map_or_else(|| vec![0.0; dimensions], |point| point.into_owned()))
}
