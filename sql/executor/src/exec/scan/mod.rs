//! Reading a table through one of its indexes.
//!
//! ```text
//!   bounds → spans ──┬ points: one batched get for as many as stand in a row
//!                    └ ranges: page by page; filter, projection, limit and partial aggregate go along as a program
//!   entries ── not covering? → batched gets of primary rows → filter
//! ```
//! A page is requested only when the consumer wants more rows. A covering read or a read of the primary index takes its locks itself. A read of a
//! secondary index locks the primary row. Since a lock reads the newest version, filter and bounds are checked again on it.
//!
//! Where all rows are wanted and other nodes lead them, their ranges are read at the same time ([`spread`]).
//!
//! An inverted index gives the keys of rows ([`terms`]). These rows are then read, locked and checked as points of the primary index. A vector
//! index gives such keys a few at a time ([`nearest`]).

pub(super) mod aligned_spans;
pub mod bound;
mod bucket_merge;
mod buckets;
mod distance_threshold;
pub(super) mod far_locks;
pub mod layout;
pub(super) mod locked;
mod nearest;
pub(super) mod other_regions;
mod pieces;
pub(super) mod program_scan;
pub mod ranges;
pub(super) mod row_prefetch;
mod skip_scan;
pub(super) mod span_pages;
mod spread;
mod terms;
pub(super) mod unlocked_pages;
mod values;

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::thresholds::{
    self, BATCH_ROWS, BATCHED_POINTS_MAX, BATCHED_POINTS_MIN, BATCHED_SPANS, PAGES_BEFORE_COLUMNS, PARALLEL_SCAN_ROWS, Threshold,
};
use meridian_storage::key::{Key, Span};
use meridian_storage::mvcc::Direction;
use meridian_txn::api::{Columns, Get, Got, LockWait, Locking};

use self::bucket_merge::BucketMerge;
use self::layout::{EntryReader, IndexLayout, index_of};
use self::nearest::Nearest;
use self::pieces::Pieces;
use self::ranges::Stretch;
use super::batch::RowBatch;
use super::columns::{Batch, Rest};
use super::context::{ExecContext, table_of};
use super::dml::reentry::WaitingRows;
use super::dml::written_rows::{may_be_written_later, written_later};
use super::fk::global_parents::{self, ParentWriter};
use super::fk::region_key;
use super::program::{self, ScanProgram};
use super::relational::limit::count_of;
use super::{Columnar, setting_order, subquery, walk};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::scan::span_pages::SpanPages;
use crate::plan::expr::Expr;
use crate::plan::node::{Extent, IndexRange, Node, Plan, Scan};
use crate::plan::region_key::region_of;
use crate::types::Datum;

/// The sizes of the pages that come from another region.
const FAR_PAGE_BYTES_MIN: u64 = 1 << 20;
const FAR_PAGE_BYTES_MAX: u64 = 8 << 20;
const COLUMN_SCAN_ROWS: Threshold<f64> = thresholds::COLUMN_SCAN_ROWS.lowered_if(cfg!(test));
/// Rows that are read at first for somebody who locks only some of them.
const AHEAD_ROWS: u64 = 16;

/// State of a `Scan`.
pub(crate) struct ScanOperator {
    state: Option<Box<Started>>,
    filter_suspends: bool,
    waiting: WaitingRows,
    /// Rows whose filter reads a setting that can still change, and the first one that has not been tested.
    untested: Option<(RowBatch, usize)>,
    /// The rest of a batch in columns, for a consumer that takes rows.
    rest: Rest,
}

/// What a scan reads, with layouts resolved.
pub(crate) struct Access {
    /// The index.
    pub layout: IndexLayout,
    /// From entries to output rows (or to the primary key, when rows are fetched).
    pub reader: EntryReader,
    /// When rows are fetched: primary layout, and from primary entries to output rows; and to full rows, for re-checking bounds.
    pub primary: Option<(IndexLayout, EntryReader)>,
}

struct Started {
    access: Arc<Access>,
    stretches: VecDeque<Stretch>,
    /// All stretches, ascending, to check locked rows against; only kept for locking reads through a secondary index.
    bounds: Vec<Stretch>,
    program: Option<PushedProgram>,
    /// The program of later pages, and how many come before them.
    later: Option<(PushedProgram, u32)>,
    /// The filter still to be applied here.
    filter_here: bool,
    /// What a search has left of it, in its place.
    unanswered: Option<Expr>,
    lock: Option<Locking>,
    /// The points are those of rows that an inverted index has found, and not keys that the statement names.
    searched: bool,
    /// The snapshot of a parent decides which regions are locked, so a row that has moved since is not followed.
    may_skip_regions: bool,
    direction: Direction,
    /// Rows still wanted.
    left: Option<u64>,
    /// Rows of a page without a program; 0: as many as there is room for.
    page_rows: u64,
    /// All entries are wanted, and nothing else is read for them. So once a page has come from another region, only bytes limit the next ones.
    fills_far_pages: bool,
    /// Doubles with each such page. 0: the default.
    page_bytes: u64,
    /// Rows of the page under way while the consumer wants only a few, and then `None`.
    small_page: Option<u64>,
    /// Rows that may be locked for the batch under way.
    lock_rows: u64,
    /// All stretches are read at the same time, and their rows come in no order.
    in_parts: bool,
    /// Where the rows may be that are not found in `stretches`, and how many of those are left to be found.
    elsewhere: Vec<Stretch>,
    missing: usize,
    /// How many rows are left at most. Unlike `missing` it does not count a key that `SKIP LOCKED` has skipped as a row.
    rows_max: usize,
    /// `stretches` are now those of `elsewhere`.
    in_other_regions: bool,
    /// The absent keys that this scan has locked while it looks for rows in several regions.
    absent_keys: Vec<Key>,
    /// This many stretches are requested together. Their rows come in order.
    together: usize,
    /// One of the stretches that were requested together had more than a page.
    has_long_stretch: bool,
    /// Set if the locked rows are parents that children lock at their gateways.
    global_parent: Option<ParentWriter>,
    /// What programs on this node have handed over, in order.
    handed: VecDeque<Batch>,
    /// In place of the stretches: rows come in order, although several tasks read.
    pieces: Option<Pieces>,
    /// In place of the stretches, if their entries must come in one order.
    merge: Option<Box<BucketMerge>>,
    /// What may be left out.
    part: Part,
    /// Entries to read before the next skip.
    step: u64,
    /// The scan with values in place of its filter's subqueries.
    with_values: Option<Arc<Scan>>,
    /// Where further points come from.
    nearest: Option<Box<Nearest>>,
    /// Entries whose rows did not fit the last batch with their large values.
    unfetched: Vec<(Key, Bytes)>,
    /// Rows that are read by key at a time. It follows what has fitted.
    fetched_max: usize,
}

/// An [`Extent`] whose figures are known.
#[derive(Clone, Copy)]
enum Part {
    Whole,
    Tops(u64),
    Firsts(usize),
}

struct PushedProgram {
    bytes: Bytes,
    width: usize,
}

impl PushedProgram {
    fn new(program: &ScanProgram) -> Result<Self> {
        Ok(PushedProgram { width: program.output_width(), bytes: program.encode()? })
    }
}

impl Access {
    /// Resolves a scan against its table.
    pub fn new(scan: &Scan) -> Result<Self> {
        let table = table_of(&scan.table)?;
        let layout = IndexLayout::new(table, index_of(table, scan.index)?)?;
        if !scan.fetch_primary || layout.primary {
            let reader = layout.reader(table, &scan.columns)?;
            return Ok(Access { layout, reader, primary: None });
        }
        let key: Vec<u32> = table.primary.keys.iter().map(|k| k.column).collect();
        let reader = layout.reader(table, &key)?;
        let primary = IndexLayout::new(table, &table.primary)?;
        let mut columns = scan.columns.clone();
        if scan.lock.is_some() {
            // To compute the index key of the locked version.
            columns.extend(layout.keys.iter().chain(&layout.suffix).map(|k| k.column));
        }
        let primary_reader = primary.reader(table, &columns)?;
        Ok(Access { layout, reader, primary: Some((primary, primary_reader)) })
    }
}

impl ScanOperator {
    /// Nothing read yet.
    pub fn new(scan: &Scan) -> Self {
        ScanOperator {
            state: None,
            filter_suspends: scan.filter.as_ref().is_some_and(walk::suspends),
            waiting: WaitingRows::default(),
            untested: None,
            rest: Rest::default(),
        }
    }

    /// Yields only these rows, which the transaction has just locked and read. `scan` is of the primary index.
    pub(super) async fn of_rows(scan: &Scan, rows: Vec<(Key, Got)>, cx: &mut ExecContext<'_>) -> Result<Self> {
        let (operator, (keys, mut got)): (_, (Vec<Key>, Vec<Got>)) = (Self::new(scan), rows.into_iter().unzip());
        let mut state = operator.start_reading(scan, Some(Vec::new()), 0.0, cx).await?;
        cx.load_answers(&keys, &mut got, &state.access.reader, true).await?;
        let entry = |(key, got)| if let Got::Value(Some(value)) = got { Some((key, value)) } else { None };
        state.unfetched = keys.into_iter().zip(got).filter_map(entry).collect();
        Ok(ScanOperator { state: Some(state), ..operator })
    }

    async fn start(&self, scan: &Scan, estimate: f64, cx: &mut ExecContext<'_>) -> Result<Box<Started>> {
        super::monitor::count_scan(scan, 1, 0, cx);
        let Some(search) = &scan.search else { return self.start_reading(scan, None, estimate, cx).await };
        let of_table = scan.derived.get(|| Ok(Scan { index: table_of(&scan.table)?.primary.id, search: None, ..scan.clone() }))?;
        if let Some(nearest) = Box::pin(Nearest::start(scan, search, cx)).await? {
            let mut started = self.start_reading(&of_table, Some(Vec::new()), estimate, cx).await?;
            started.nearest = Some(nearest);
            return Ok(started);
        }
        let found = Box::pin(terms::find(scan, search, cx)).await?;
        let is_sure = scan.lock.is_none() && !self.filter_suspends && found.as_ref().is_some_and(|found| found.is_sure);
        let unanswered = if is_sure { terms::unanswered(scan.filter.as_ref(), search) } else { None };
        let mut started = self.start_reading(&of_table, found.map(|found| found.points), estimate, cx).await?;
        if let Some(left) = unanswered {
            started.filter_here = left.is_some();
            started.unanswered = left;
        }
        Ok(started)
    }

    /// `found`: the rows are at these points, the stretches of the scan aside.
    async fn start_reading(
        &self,
        scan: &Scan,
        found: Option<Vec<Stretch>>,
        estimate: f64,
        cx: &mut ExecContext<'_>,
    ) -> Result<Box<Started>> {
        let access = scan.derived.get(|| Access::new(scan))?;
        let mut searched = found.is_some();
        let (mut stretches, elsewhere) = match found {
            Some(points) => (points, Vec::new()),
            None if let Extent::Under(values) = scan.extent => {
                (skip_scan::under(&access.layout, &scan.ranges, values, cx).await?, Vec::new())
            }
            None => stretches_of(scan, &access.layout, cx).await?,
        };
        if elsewhere.is_empty() && far_locks::saves_trips(scan, estimate, &access, &stretches, cx) {
            (stretches, searched) = (Box::pin(far_locks::as_points(stretches, cx)).await?, true);
        }
        if scan.reverse {
            stretches.reverse();
        }
        let in_points = searched
            || scan.lock.is_none()
                && stretches.len() >= BATCHED_POINTS_MIN.get()
                && stretches.iter().all(|s| matches!(s, Stretch::Point(_)));
        let left = match &scan.limit {
            Some(limit) => count_of(limit, cx).await?,
            None => None,
        };
        let lock = scan.lock.filter(|_| !cx.pace.locked_above).map(|l| Locking { strength: l.strength, wait: cx.lock_wait(l.wait) });
        let rows = cx.catalog.expected_rows(scan.table.id).unwrap_or(0);
        // A program does not report rows that it filters out. So none is sent where it matters whether there was a row.
        let without =
            in_points || filters_lazily(scan, cx) || !elsewhere.is_empty() || matches!(scan.extent, Extent::Firsts(_) | Extent::Under(_));
        let with_values = if self.filter_suspends { Box::pin(values::with_values(scan, cx)).await?.map(Arc::new) } else { None };
        let filtered = with_values.as_deref().unwrap_or(scan);
        let compiled = if without { None } else { self.program(filtered, &access, estimate / stretches.len() as f64, cx)? };
        let is_plain =
            scan.lock.is_none() && scan.aggregate.is_none() && (matches!(scan.extent, Extent::Whole) || scan.extent.merges_buckets());
        let starts_small = is_plain && cx.pace.next_step(0).is_some() && !crosses_regions(scan);
        let mut program = compiled.as_ref().map(PushedProgram::new).transpose()?;
        // A program reads far ahead, unless it yields single rows. One without conditions is sent for its columns alone.
        let merges = scan.extent.merges_buckets() && scan.aggregate.is_none();
        let is_ahead =
            !merges && cx.pace.wanted < u64::MAX && scan.aggregate.is_none() && (scan.filter.is_none() || starts_small && left.is_none());
        let later = if is_ahead { program.take().map(|program| (program, PAGES_BEFORE_COLUMNS.get())) } else { None };
        if let Some(compiled) = compiled.filter(|_| is_ahead && scan.filter.is_some()) {
            program = Some(PushedProgram::new(&compiled.in_single_rows())?);
        }
        let filter_here = scan.filter.is_some() && program.is_none();
        let part = match &scan.extent {
            Extent::Top(most) if !filter_here && elsewhere.is_empty() => count_of(most, cx).await?.map_or(Part::Whole, Part::Tops),
            Extent::Firsts(columns) if !filter_here => Part::Firsts(*columns),
            _ => Part::Whole,
        };
        let mut bounds = if lock.is_some() && access.primary.is_some() { stretches.clone() } else { Vec::new() };
        if !bounds.is_empty() {
            bounds.extend_from_slice(&elsewhere);
            bounds = ranges::sorted_and_merged(bounds);
        }
        if merges && lock.is_some() {
            return Err(SqlError::internal("a merge of buckets cannot lock rows"));
        }
        let merge = merges.then(|| Box::new(BucketMerge::new(std::mem::take(&mut stretches), access.layout.prefix.len())));
        let missing = stretches.len();
        // What is read to its end anyway needs no latch that says up to where it was.
        let is_short = !scan.ranges.is_empty() && estimate < BATCH_ROWS.get() as f64 && cx.pace.wanted == u64::MAX;
        let page_rows = if is_short && lock.is_none() && left.is_none() { 0 } else { BATCH_ROWS.get() as u64 };
        // The regions of a table are read side by side: each is a trip.
        let in_parts = lock.is_none() && left.is_none() && crosses_regions(scan);
        // A consumer that wants only a few rows must not cause others to be read.
        let all = scan.aggregate.is_some() || !scan.reverse && scan.ranges.is_empty() && cx.pace.wanted == u64::MAX;
        let direction = if scan.reverse { Direction::Reverse } else { Direction::Forward };
        let to_the_end = (scan.aggregate.is_some() || cx.pace.wanted == u64::MAX) && lock.is_none() && left.is_none();
        let is_spread =
            to_the_end && matches!(part, Part::Whole) && elsewhere.is_empty() && spread::is_worth_it(&stretches, program.is_some(), cx);
        if is_spread {
            stretches = Box::pin(spread::by_range(stretches, direction, cx)).await?;
        }
        let is_long = all && program.is_some() && lock.is_none() && left.is_none() && rows >= PARALLEL_SCAN_ROWS.get();
        let pieces = match &stretches[..] {
            [_, _, ..] if is_spread && program.is_some() => Some(Pieces::of_ranges(&stretches)),
            [Stretch::Span(span)] if is_long => Pieces::new(span, rows, scan.aggregate.is_some(), cx),
            [_, _, ..] if is_long && access.layout.crosses_buckets(0) && matches!(part, Part::Whole) => Pieces::of_buckets(&stretches, cx),
            _ => None,
        };
        // On this node a program goes to each stretch by itself. A consumer that wants only a few rows must not cause others to be read.
        let together = if program.is_none() && lock.is_none() && left.is_none() { BATCHED_SPANS.get() } else { 1 };
        let fills_far_pages = to_the_end && page_rows > 0 && access.primary.is_none();
        Ok(Box::new(Started {
            access,
            stretches: stretches.into(),
            bounds,
            program,
            later,
            filter_here,
            unanswered: None,
            lock,
            searched,
            may_skip_regions: lock.is_some() && crate::plan::region_key::values(scan).is_some(),
            direction,
            left,
            page_rows,
            fills_far_pages,
            page_bytes: 0,
            small_page: starts_small.then_some(0),
            lock_rows: u64::MAX,
            in_parts,
            elsewhere,
            missing,
            rows_max: missing,
            in_other_regions: false,
            absent_keys: Vec::new(),
            together,
            has_long_stretch: false,
            global_parent: ParentWriter::of(&scan.table, lock),
            handed: VecDeque::new(),
            part,
            step: 1,
            with_values,
            nearest: None,
            unfetched: Vec::new(),
            fetched_max: usize::MAX,
            pieces,
            merge,
        }))
    }

    /// The program to send along, if it spares rows or bytes and everything in it can be evaluated at the leaseholder. `estimate`: rows of a stretch.
    fn program(&self, scan: &Scan, access: &Access, estimate: f64, cx: &mut ExecContext<'_>) -> Result<Option<ScanProgram>> {
        let many = || scan.lock.is_none() && scan.limit.is_none() && !scan.reverse && estimate >= COLUMN_SCAN_ROWS.get();
        let suspends = self.filter_suspends && scan.filter.as_ref().is_some_and(walk::suspends);
        if access.primary.is_some() || suspends || (scan.filter.is_none() && scan.aggregate.is_none() && !many()) {
            return Ok(None);
        }
        ScanProgram::compile(scan, &access.layout, cx)
    }
}

/// Whether a scan tests each row only when it is wanted, because its filter reads a setting that can change until then.
fn filters_lazily(scan: &Scan, cx: &ExecContext<'_>) -> bool {
    let is_paced = cx.state.setting_order.is_interleaved || cx.state.setting_order.is_cursor && cx.pace.wanted < u64::MAX;
    let names_setting = |filter: &Expr| walk::any(filter, &mut setting_order::reads_setting);
    is_paced && (scan.lock.is_none() || cx.pace.locked_above) && scan.aggregate.is_none() && scan.filter.as_ref().is_some_and(names_setting)
}

/// Whether a scan reads rows of several regions, through which no order goes.
fn crosses_regions(scan: &Scan) -> bool {
    let mut numbers = scan.ranges.iter().map(region_of);
    let first = numbers.next().flatten();
    scan.table.by_row().is_some() && first.is_some() && numbers.any(|number| number != first)
}

/// The stretches of the index that a scan reads, and those for what is not found there.
async fn stretches_of(scan: &Scan, layout: &IndexLayout, cx: &mut ExecContext<'_>) -> Result<(Vec<Stretch>, Vec<Stretch>)> {
    let (mut stretches, mut elsewhere) = (Vec::new(), Vec::new());
    // A lookup by a unique key asks for the parent only if it finds nothing at home.
    let has_parent = scan.table.region_key().is_some() && !scan.ranges.iter().any(|range| range.elsewhere);
    let only = if has_parent { Box::pin(region_key::only_region(scan, &[&[]], cx)).await? } else { None };
    let is_skipped = |range: &IndexRange| only.is_some() && region_of(range) != only;
    if scan.ranges.is_empty() {
        ranges::stretches(layout, &IndexRange::default(), &[], &mut cx.eval(), &mut stretches)?;
    } else if scan.ranges.iter().any(|r| walk::any_suspends(r.equal.iter().chain(r.lower.iter().chain(&r.upper).map(|b| &b.0)))) {
        for range in scan.ranges.iter().filter(|range| !is_skipped(range)).collect::<Vec<_>>() {
            let settled = settle_range(range, cx).await?;
            let out = if range.elsewhere { &mut elsewhere } else { &mut stretches };
            ranges::stretches(layout, &settled, &[], &mut cx.eval(), out)?;
        }
    } else {
        let mut ecx = cx.eval();
        for range in scan.ranges.iter().filter(|range| !is_skipped(range)) {
            ranges::stretches(layout, range, &[], &mut ecx, if range.elsewhere { &mut elsewhere } else { &mut stretches })?;
        }
    }
    Ok((stretches, elsewhere))
}

/// A range whose expressions are replaced by their values: they contain subqueries.
async fn settle_range(range: &IndexRange, cx: &mut ExecContext<'_>) -> Result<IndexRange> {
    let mut settled = range.clone();
    for expr in settled.equal.iter_mut().chain(settled.lower.iter_mut().chain(&mut settled.upper).map(|b| &mut b.0)) {
        let value = subquery::eval_suspending(expr, &[], cx).await?;
        *expr = Expr::Const { ty: expr.ty(), value };
    }
    Ok(settled)
}

impl Started {
    /// Reads the next entries; `None` when every stretch is read.
    async fn entries(&mut self, scan: &Scan, cx: &mut ExecContext<'_>) -> Result<Option<Vec<(Key, Bytes)>>> {
        if !self.unfetched.is_empty() {
            return Ok(Some(std::mem::take(&mut self.unfetched)));
        }
        if self.stretches.is_empty() && self.missing > 0 && !self.elsewhere.is_empty() {
            let elsewhere = std::mem::take(&mut self.elsewhere);
            if Box::pin(region_key::only_region(scan, &[&[]], cx)).await?.is_none() {
                (self.stretches, self.in_other_regions) = (elsewhere.into(), true);
            }
        }
        let starts = || [self.stretches.front(), self.stretches.back()].into_iter().flatten().map(Stretch::start);
        let row_mapping = if self.lock.is_none() { row_prefetch::mapping(&self.access, starts(), cx) } else { None };
        self.read_entries(&mut cx.prefetching(row_mapping)).await
    }

    async fn read_entries(&mut self, cx: &mut ExecContext<'_>) -> Result<Option<Vec<(Key, Bytes)>>> {
        if let Some(mut merge) = self.merge.take() {
            self.small_page = self.small_page.and_then(|last| cx.pace.next_step(last));
            let entries = Box::pin(merge.next(&self.scan_of(Stretch::Span(Span::all())), cx)).await?;
            self.merge = entries.is_some().then_some(merge);
            return Ok(entries);
        }
        match self.part {
            Part::Tops(most) if !self.stretches.is_empty() => return self.tops(most, cx).await.map(Some),
            Part::Firsts(columns) if !self.stretches.is_empty() => return self.firsts(columns, cx).await.map(Some),
            _ => {}
        }
        if let Some(nearest) = self.nearest.as_mut().filter(|_| self.stretches.is_empty()) {
            self.stretches = Box::pin(nearest.next(cx)).await?.into();
        }
        match self.stretches.front() {
            None => Ok(None),
            Some(Stretch::Point(_)) if self.program.is_none() => self.points(cx).await.map(Some),
            Some(_) if self.in_parts && self.stretches.len() > 1 => self.pages(cx).await.map(Some),
            Some(_) if self.together > 1 && self.stretches.len() > 1 => {
                let count = self.stretches.iter().take(self.together).take_while(|s| matches!(s, Stretch::Span(_))).count();
                self.pages_in_order(count, cx).await.map(Some)
            }
            Some(_) if let count @ 2.. = self.far_stretches(cx) => Box::pin(self.pages_in_order(count, cx)).await.map(Some),
            Some(_) => self.page(cx).await.map(Some),
        }
    }

    /// How many of the next stretches share one trip to other regions. That is worth reading entries that a limit may leave unused.
    fn far_stretches(&self, cx: &ExecContext<'_>) -> usize {
        if self.has_long_stretch || self.stretches.len() < 2 || self.lock.is_some() && self.access.primary.is_none() {
            return 0;
        }
        self.stretches.iter().take(BATCHED_SPANS.get()).take_while(|stretch| cx.txn.topology().is_in_other_region(stretch.start())).count()
    }

    async fn points(&mut self, cx: &mut ExecContext<'_>) -> Result<Vec<(Key, Bytes)>> {
        let lock = if self.access.primary.is_none() { self.lock } else { None };
        let columns = self.access.reader.dependency();
        let most = usize::try_from(self.lock_rows).unwrap_or(usize::MAX).min(self.fetched_max);
        // The keys of other regions hold no more rows than are missing, so a limit of that many rows does not divide them.
        let most = BATCHED_POINTS_MAX.get().min(if self.in_other_regions && self.rows_max <= most { usize::MAX } else { most });
        let mut keys = Vec::new();
        while let Some(Stretch::Point(key)) = self.stretches.front()
            && keys.len() < most
        {
            keys.push(key.clone());
            self.stretches.pop_front();
        }
        let (mut keys, mut got) = match lock.filter(|lock| lock.wait != LockWait::SkipLocked) {
            Some(lock) if self.in_other_regions => {
                let lookup = other_regions::Lookup { columns: &columns, lock, rows: self.missing, is_check: false };
                Box::pin(lookup.lock(keys, &mut self.absent_keys, cx)).await?
            }
            None if self.in_other_regions => {
                let got = Box::pin(other_regions::get(keys.clone(), &columns, lock, self.rows_max, cx)).await?;
                (keys, got)
            }
            waiting => {
                let goes_on = waiting.is_some() && !self.elsewhere.is_empty();
                let is_new: Vec<bool> = keys.iter().filter(|_| goes_on).map(|key| cx.txn.status().lock_strength(key).is_none()).collect();
                let gets = keys.iter().map(|key| Get { key: key.clone(), columns: columns.clone(), lock }).collect();
                let got = global_parents::get(self.global_parent.filter(|_| lock.is_some()), gets, cx).await?;
                let absent = keys.iter().zip(&got).zip(is_new).filter(|((_, got), is_new)| *is_new && **got == Got::Value(None));
                self.absent_keys.extend(absent.map(|((key, _), _)| key.clone()));
                (keys, got)
            }
        };
        if self.access.primary.is_none() && !self.in_other_regions {
            let fit = cx.answers_that_fit(&keys, &got, &self.access.reader)?;
            self.fetched_max = next_fetch(self.fetched_max, fit, got.len());
            got.truncate(fit);
            keys.drain(fit..).rev().for_each(|key| self.stretches.push_front(Stretch::Point(key)));
        }
        if locked::follows_rows(lock, cx) {
            if self.may_skip_regions {
                Box::pin(cx.check_not_moved(&keys)).await?;
            }
            Box::pin(locked::check_points(&keys, &got, self.searched, cx)).await?;
        }
        cx.load_answers(&keys, &mut got, &self.access.reader, lock.is_some()).await?;
        // A row that this statement has written came from another key.
        let is_stored =
            |key: &Key| lock.is_none() || self.elsewhere.is_empty() && !self.in_other_regions || !cx.state.written.contains(key);
        let rows = keys.iter().zip(&got).filter(|(key, got)| matches!(got, Got::Value(Some(_))) && is_stored(key)).count();
        // What is locked by somebody else is there.
        self.missing = self.missing.saturating_sub(rows + got.iter().filter(|got| **got == Got::Skipped).count());
        self.rows_max = self.rows_max.saturating_sub(rows);
        if self.in_other_regions && self.rows_max == 0 {
            self.stretches.clear();
        }
        Ok(keys
            .into_iter()
            .zip(got)
            .filter_map(|(key, got)| match got {
                Got::Value(Some(value)) => Some((key, value)),
                Got::Value(None) | Got::Skipped => None,
            })
            .collect())
    }

    async fn page(&mut self, cx: &mut ExecContext<'_>) -> Result<Vec<(Key, Bytes)>> {
        let Some(stretch) = self.stretches.pop_front() else { return Ok(Vec::new()) };
        self.small_page = self.small_page.and_then(|last| cx.pace.next_step(last));
        match &mut self.later {
            Some((_, pages @ 1..)) if self.program.is_none() || self.small_page.is_some() => *pages -= 1,
            Some(_) => (self.program, self.small_page) = (self.later.take().map(|(program, _)| program), None),
            None => {}
        }
        // A statement that reads a single key and nothing else may as well have begun when it got the lock.
        let of_snapshot = self.lock.is_some()
            && (self.searched || self.may_skip_regions || cx.state.several_reads || matches!(stretch, Stretch::Span(_)));
        let scan = self.scan_of(stretch);
        let trips = self.fills_far_pages.then(|| cx.txn.status().stats().trips.regions);
        let page = match self.global_parent.filter(|_| scan.lock.is_some()) {
            Some(writer) => Box::pin(writer.scan(scan, of_snapshot, cx)).await?,
            None if of_snapshot => cx.scan_snapshot_rows(scan).await?,
            None => cx.scan(scan).await?,
        };
        if let Some(resume) = page.resume {
            if trips.is_some_and(|before| cx.txn.status().stats().trips.regions > before) {
                (self.page_rows, self.page_bytes) = (0, (2 * self.page_bytes).clamp(FAR_PAGE_BYTES_MIN, FAR_PAGE_BYTES_MAX));
            }
            self.stretches.push_front(Stretch::Span(resume));
        }
        if let Some(handed) = page.handed {
            self.handed.extend(program::taken(handed)?);
        }
        Ok(page.rows)
    }

    /// A page of each stretch.
    async fn pages(&mut self, cx: &mut ExecContext<'_>) -> Result<Vec<(Key, Bytes)>> {
        let mut pages = SpanPages::first_pages(std::mem::take(&mut self.stretches).into_iter().map(|stretch| self.scan_of(stretch)));
        let mut rows = Vec::new();
        while let Some((_, page)) = pages.next(cx).await? {
            rows.extend(page.rows);
            self.stretches.extend(page.resume.map(Stretch::Span));
            if let Some(handed) = page.handed {
                self.handed.extend(program::taken(handed)?);
            }
        }
        Ok(rows)
    }

    /// The next `count` stretches, up to the first that has more than a page.
    async fn pages_in_order(&mut self, count: usize, cx: &mut ExecContext<'_>) -> Result<Vec<(Key, Bytes)>> {
        let mut asked: VecDeque<Stretch> = self.stretches.drain(..count).collect();
        let mut pages = SpanPages::first_pages(asked.iter().map(|stretch| self.scan_of(stretch.clone())));
        let mut rows = Vec::new();
        while let Some((_, page)) = pages.next(cx).await? {
            rows.extend(page.rows);
            asked.pop_front();
            self.handed.extend(page.handed.map(program::taken).transpose()?.into_iter().flatten());
            if let Some(resume) = page.resume {
                // Long ones are read one by one; what was read behind this one is read again in its turn.
                (self.together, self.has_long_stretch) = (1, true);
                asked.push_front(Stretch::Span(resume));
                break;
            }
            if !self.handed.is_empty() {
                break;
            }
        }
        asked.into_iter().rev().for_each(|stretch| self.stretches.push_front(stretch));
        Ok(rows)
    }

    fn scan_of(&self, stretch: Stretch) -> meridian_txn::api::Scan {
        // A limit counts rows that pass; where the filter runs here, pages are only kept small.
        let limit_rows = match self.left {
            Some(left) if !self.filter_here => left,
            _ if let Some(rows @ 1..) = self.small_page => rows,
            _ if self.program.is_none() => self.page_rows,
            _ => 0,
        };
        let limit_rows = match (self.lock_rows, limit_rows) {
            (u64::MAX, rows) => rows,
            (most, 0) => most,
            (most, rows) => rows.min(most),
        };
        meridian_txn::api::Scan {
            span: stretch.into_span(),
            direction: self.direction,
            columns: if self.program.is_some() { Columns::All } else { self.access.reader.dependency() },
            limit_rows,
            limit_bytes: self.page_bytes,
            program: self.program.as_ref().map(|p| p.bytes.clone()),
            lock: if self.access.primary.is_none() { self.lock } else { None },
        }
    }

    /// Decodes entries to output rows, fetching primary rows where needed.
    async fn rows(&mut self, width: usize, mut entries: Vec<(Key, Bytes)>, cx: &mut ExecContext<'_>) -> Result<RowBatch> {
        let skips_written = self.lock.is_some() && !cx.state.written.is_empty();
        if skips_written {
            entries.retain(|(key, _)| !cx.state.written.contains(key));
        }
        let checks_later = self.lock.is_some() && may_be_written_later(cx);
        if checks_later && self.access.primary.is_none() {
            let later = Box::pin(written_later(entries.iter().map(|(key, _)| key.clone()).collect(), cx)).await?;
            entries.retain(|(key, _)| !later.contains(key));
        }
        if let Some(program) = &self.program {
            return program::decoded(&entries, program.width);
        }
        let mut batch = RowBatch::with_capacity(width, entries.len());
        match &self.access.primary {
            None => {
                for (key, value) in &entries {
                    self.access.reader.read(key, value, &mut batch.datums)?;
                    batch.len += 1;
                }
            }
            Some((primary, reader)) => {
                let wanted = self.lock_rows.min(self.left.filter(|_| !self.filter_here).unwrap_or(u64::MAX));
                let most = self.fetched_max.min(usize::try_from(wanted).unwrap_or(usize::MAX));
                let mut keys = primary_keys(&self.access.reader, primary, entries.iter().take(most).map(|(key, value)| (key, value)))?;
                let rows = fetch_rows(reader, &keys, self.lock, self.global_parent, cx).await?;
                self.fetched_max = next_fetch(self.fetched_max, rows.len(), keys.len());
                keys.truncate(rows.len());
                self.unfetched = entries.drain(rows.len()..).collect();
                let later = if checks_later { Box::pin(written_later(keys.clone(), cx)).await? } else { Default::default() };
                let (follows, mut changed) = (locked::follows_rows(self.lock, cx), Vec::new());
                // The row that has a unique key now is the right one, whichever had its primary key before.
                let by_unique_key = follows && !self.access.layout.computed && self.bounds.iter().all(|b| matches!(b, Stretch::Point(_)));
                for (key, row) in keys.into_iter().zip(&rows) {
                    if skips_written && cx.state.written.contains(&key) || later.contains(&key) {
                        continue;
                    }
                    let row = match row {
                        Some(row) if self.lock.is_none() || self.within_bounds(&row[width..])? => Some(row),
                        _ => None,
                    };
                    if follows && !(by_unique_key && row.is_some()) && cx.txn.status().is_newer_than_snapshot(&key) {
                        changed.push(key);
                    }
                    if let Some(row) = row {
                        batch.push(&row[..width]);
                    }
                }
                cx.check_not_moved(&changed).await?;
            }
        }
        Ok(batch)
    }

    /// Whether the locked version of a row, of which `key` are the index key columns, still belongs to this scan.
    fn within_bounds(&self, key: &[Datum]) -> Result<bool> {
        let layout = &self.access.layout;
        // Conditions on expressions are left to the filter where rows are locked.
        if layout.computed {
            return Ok(true);
        }
        let mut encoded = layout.prefix.clone();
        for (part, datum) in layout.keys.iter().zip(key) {
            part.encode(datum, &mut encoded)?;
        }
        layout.set_bucket(&mut encoded)?;
        let null = key[..layout.keys.len()].iter().any(|d| matches!(d, Datum::Null));
        if !layout.unique || null {
            for (part, datum) in layout.suffix.iter().zip(&key[layout.keys.len()..]) {
                super::value::encode_key(datum, part.ty, false, false, &mut encoded)?;
            }
        }
        let after = self.bounds.partition_point(|bound| bound.start()[..] <= encoded[..]);
        Ok(self.bounds[..after].last().is_some_and(|bound| bound.contains(&encoded)))
    }
}

/// How many rows to read by key next, if so many of those that were `asked` for have fitted a batch.
fn next_fetch(most: usize, fit: usize, asked: usize) -> usize {
    if fit < asked { fit + 1 } else { most.saturating_mul(2) }
}

/// The primary keys that secondary entries point to.
pub(super) fn primary_keys<'e>(
    key_reader: &EntryReader,
    primary: &IndexLayout,
    entries: impl ExactSizeIterator<Item = (&'e Key, &'e Bytes)>,
) -> Result<Vec<Key>> {
    let mut keys = Vec::with_capacity(entries.len());
    let mut pk = Vec::new();
    for (key, value) in entries {
        pk.clear();
        key_reader.read(key, value, &mut pk)?;
        keys.push(primary.key_of_values(&pk)?);
    }
    Ok(keys)
}

/// The stored rows with these primary keys, for `reader`.
pub(super) async fn get_rows(reader: &EntryReader, keys: &[Key], lock: Option<Locking>, cx: &mut ExecContext<'_>) -> Result<Vec<Got>> {
    cx.get(row_gets(reader, keys, lock)).await
}

fn row_gets(reader: &EntryReader, keys: &[Key], lock: Option<Locking>) -> Vec<Get> {
    let columns = if lock.is_some() { Columns::All } else { reader.dependency() };
    keys.iter().map(|key| Get { key: key.clone(), columns: columns.clone(), lock }).collect()
}

/// The rows with the first of these primary keys, as many as fit a batch with their large values; `None` where the row is gone or skipped.
async fn fetch_rows(
    reader: &EntryReader,
    keys: &[Key],
    lock: Option<Locking>,
    global_parent: Option<ParentWriter>,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Option<Vec<Datum>>>> {
    let mut got = global_parents::get(global_parent, row_gets(reader, keys, lock), cx).await?;
    got.truncate(cx.answers_that_fit(keys, &got, reader)?);
    cx.load_answers(keys, &mut got, reader, lock.is_some()).await?;
    let mut rows = Vec::with_capacity(got.len());
    for (key, got) in keys.iter().zip(got) {
        rows.push(match got {
            Got::Value(Some(value)) => {
                let mut row = Vec::with_capacity(reader.width);
                reader.read(key, &value, &mut row)?;
                Some(row)
            }
            Got::Value(None) | Got::Skipped => None,
        });
    }
    Ok(rows)
}

/// A row lock that was not waited for: the message names the table, as PostgreSQL's does.
pub(super) fn name_relation(mut error: SqlError, relation: &str) -> SqlError {
    if error.code == SqlState::LOCK_NOT_AVAILABLE && error.message == "could not obtain lock" {
        error.message = format!("could not obtain lock on row in relation \"{relation}\"");
    }
    error
}

#[async_trait]
impl Columnar for ScanOperator {
    async fn batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let Node::Scan(scan) = &plan.node else { return Err(SqlError::internal("not a scan")) };
        let mut state = match self.state.take() {
            Some(state) => state,
            None => self.start(scan, plan.rows, cx).await?,
        };
        let with_values = state.with_values.clone();
        let scan = with_values.as_deref().unwrap_or(scan);
        state.take_bound(plan, scan, cx)?;
        if let Some(mut pieces) = state.pieces.take() {
            let like = state.scan_of(Stretch::Span(Span::all()));
            let batch = pieces.next(&like, state.program.as_ref().map_or(0, |program| program.width), cx).await?;
            state.pieces = Some(pieces);
            self.state = Some(state);
            return Ok(batch);
        }
        loop {
            if let Some(batch) = state.handed.pop_front() {
                self.state = Some(state);
                return Ok(Some(batch));
            }
            if state.left == Some(0) {
                self.state = Some(state);
                return Ok(None);
            }
            cx.cancel.go_on().await?;
            if state.lock.is_some() {
                state.lock_rows = cx.pace.wanted.min(state.left.unwrap_or(u64::MAX)).max(1);
                let reads_setting = |filter: &Expr| walk::any(filter, &mut setting_order::reads_setting);
                if state.program.is_some() && cx.state.setting_order.can_change() && scan.filter.as_ref().is_some_and(reads_setting) {
                    // A program carries the values that the settings had when it was compiled.
                    state.program = self.program(scan, &state.access, 0.0, cx)?.as_ref().map(PushedProgram::new).transpose()?;
                    state.filter_here = state.program.is_none();
                }
            } else if cx.pace.locked_above && cx.pace.wanted < u64::MAX {
                // Whoever locks them may find some taken: each page is larger than the one before.
                let more = if state.lock_rows == u64::MAX { cx.pace.wanted.saturating_mul(2) } else { state.lock_rows.saturating_mul(4) };
                state.lock_rows = more.max(AHEAD_ROWS);
            }
            let (mut batch, first) = match self.waiting.next().map(|row| (row, 0)).or_else(|| self.untested.take()) {
                Some(rows) => rows,
                None => {
                    let Some(entries) = state.entries(scan, cx).await.map_err(|e| name_relation(e, &scan.table.name))? else {
                        self.state = Some(state);
                        return Ok(None);
                    };
                    let rows = state.rows(scan.columns.len(), entries, cx).await;
                    (rows.map_err(|e| name_relation(e, &scan.table.name))?, 0)
                }
            };
            if first > 0 || batch.len > 1 && state.filter_here && filters_lazily(scan, cx) {
                let part = batch.part(first, setting_order::rows_at_once(&scan.filter, cx));
                let rows = std::mem::replace(&mut batch, part);
                self.untested = (first + batch.len < rows.len).then_some((rows, first + batch.len));
            }
            if self.filter_suspends {
                self.waiting.keep_rest(&mut batch, cx);
            }
            if let Some(nearest) = &mut state.nearest {
                Box::pin(nearest.threshold.observe(scan, &batch, cx)).await?;
            }
            if let (Some(filter), true) = (state.unanswered.as_ref().or(scan.filter.as_ref()), state.filter_here) {
                subquery::filter(filter, self.filter_suspends && with_values.is_none(), &mut batch, cx).await?;
            }
            if let Some(left) = &mut state.left {
                batch.truncate(usize::try_from(*left).unwrap_or(usize::MAX));
                *left -= batch.len as u64;
            }
            if scan.aggregate.is_some() && state.program.is_none() {
                batch = program::aggregate_here(scan, &batch, cx)?;
            }
            if !batch.is_empty() {
                self.state = Some(state);
                return Ok(Some(Batch::Rows(batch)));
            }
        }
    }

    fn rest(&mut self) -> &mut Rest {
        &mut self.rest
    }

    fn source_scan(&mut self) -> Option<&mut ScanOperator> {
        Some(self)
    }

    fn exhausted(&self) -> bool {
        let nothing_left = |state: &Started| {
            state.stretches.is_empty()
                && state.merge.is_none()
                && state.nearest.is_none()
                && (state.missing == 0 || state.elsewhere.is_empty())
        };
        let is_read = |state: &Started| match &state.pieces {
            Some(pieces) => pieces.is_over(),
            None => state.handed.is_empty() && (state.unfetched.is_empty() && nothing_left(state) || state.left == Some(0)),
        };
        self.rest.is_empty()
            && self.waiting.is_empty()
            && self.untested.is_none()
            && self.state.as_ref().is_some_and(|state| is_read(state))
    }
}
