//! Lookup join: for a batch of left rows, the matching entries of an index.
//!
//! The bounds of the lookup are evaluated over each left row (its columns are `Column`s there). Equal stretches are read once; all points go in one batched
//! get, all spans in one round of scans, all primary rows in another batched get. Rows that may be in another region are looked for there if they are not found here.
//! Where there turn out to be many left rows, the whole table is read instead (`whole_table.rs`). Rows with large values are joined a few at a time
//! (`wide_lookup.rs`).

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::thresholds::{EXISTENCE_ENTRIES, LOOKUP_BATCH_ROWS};
use meridian_storage::Key;
use meridian_storage::mvcc::Direction;
use meridian_txn::api::{Get, Got, Locking};
use rustc_hash::{FxHashMap, FxHashSet};

use super::basic::mismatch;
use super::first_rows::Kept;
use super::hash_join::passes;
use super::whole_table::WholeTable;
use super::wide_lookup::WideLookup;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::columns::{Batch, Rest};
use crate::exec::context::ExecContext;
use crate::exec::fk::region_key::only_region;
use crate::exec::scan::layout::EntryReader;
use crate::exec::scan::ranges::{self, Stretch};
use crate::exec::scan::span_pages::SpanPages;
use crate::exec::scan::{Access, get_rows, primary_keys, row_prefetch};
use crate::exec::{Columnar, Operator, walk};
use crate::plan::node::{JoinKind, Node, Plan, Scan};
use crate::plan::region_key::region_of;

/// State of a `LookupJoin`.
pub(crate) struct LookupJoin {
    left: Box<dyn Operator>,
    filter_suspends: bool,
    current: Option<Current>,
    /// The rest of a batch whose rows do not fit memory with their large values.
    wide: Option<Box<WideLookup>>,
    /// Left rows whose turn comes later.
    later: Option<RowBatch>,
    /// Look-ups so far: one for each left row, and one for each row that an entry of an index has led to.
    looked_up: u64,
    /// Left rows of the last batch while the consumer wants only a few, and then `None`.
    step: Option<u64>,
    whole: Option<WholeTable>,
    /// It has been thought about whether to read the whole table.
    decided: bool,
    rest: Rest,
}

/// Stretches to be read, each once.
#[derive(Default)]
struct Asked {
    numbers: FxHashMap<Stretch, usize>,
    stretches: Vec<Stretch>,
}

impl Asked {
    fn number(&mut self, stretch: Stretch) -> usize {
        *self.numbers.entry(stretch.clone()).or_insert_with(|| {
            self.stretches.push(stretch);
            self.stretches.len() - 1
        })
    }
}

/// Left rows with what was found for them, as it is stored.
pub(super) struct Stored {
    pub left: RowBatch,
    /// Stretch numbers of each left row.
    pub wanted: Vec<Vec<usize>>,
    pub stretches: usize,
    /// Rows, each with the number of its stretch.
    pub rows: Vec<(usize, Key, Bytes)>,
    /// The first left row has had a match in an earlier portion.
    pub matched: bool,
    /// The last left row has more rows in the next portion.
    pub continues: bool,
}

/// The same, decoded, and how far the join has come.
struct Current {
    left: RowBatch,
    wanted: Vec<Vec<usize>>,
    continues: bool,
    /// Rows of each stretch.
    found: Vec<RowBatch>,
    row: usize,
    /// Next stretch of the row at hand and next row in it.
    stretch: usize,
    at: usize,
    matched: bool,
}

impl LookupJoin {
    /// Over a left side.
    pub fn new(left: Box<dyn Operator>, lookup: &Scan) -> Self {
        let filter_suspends = lookup.filter.as_ref().is_some_and(walk::suspends);
        LookupJoin {
            left,
            filter_suspends,
            current: None,
            wide: None,
            later: None,
            looked_up: 0,
            step: Some(0),
            whole: None,
            decided: false,
            rest: Rest::default(),
        }
    }

    async fn look_up(&mut self, scan: &Scan, left: RowBatch, one: bool, cx: &mut ExecContext<'_>) -> Result<Current> {
        let (access, kept) = (scan.derived.get(|| Access::new(scan))?, Kept::of(scan, cx).await?);
        let most = kept.as_ref().and_then(Kept::entries).or(one.then_some((EXISTENCE_ENTRIES.get(), Direction::Forward)));
        let mut stored = self.read(scan, &access, left, most, cx).await?;
        if WideLookup::is_needed(&stored, row_reader(&access), cx)? {
            // The first rows of a stretch are chosen among all of them.
            let wide = WideLookup::new(stored, row_reader(&access), kept.is_none(), cx)?;
            stored = self.wide.insert(Box::new(wide)).next_portion(false);
        }
        self.decode(scan, &access, stored, kept, cx).await
    }

    /// The next portion of a wide batch. `matched`: as [`Stored::matched`].
    async fn next_portion(&mut self, scan: &Scan, matched: bool, cx: &mut ExecContext<'_>) -> Result<Option<Current>> {
        let Some(mut wide) = self.wide.take().filter(|wide| !wide.is_done()) else { return Ok(None) };
        let stored = wide.next_portion(matched);
        self.wide = Some(wide);
        let (access, kept) = (scan.derived.get(|| Access::new(scan))?, Kept::of(scan, cx).await?);
        self.decode(scan, &access, stored, kept, cx).await.map(Some)
    }

    /// Reads the rows for `left`. `most`: as for [`read_stretches`].
    async fn read(
        &mut self,
        scan: &Scan,
        access: &Access,
        left: RowBatch,
        most: Option<(u64, Direction)>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Stored> {
        let mut asked = Asked::default();
        let mut wanted: Vec<Vec<usize>> = Vec::with_capacity(left.len);
        let mut elsewhere: Vec<(usize, Vec<Stretch>)> = Vec::new();
        let has_parent = scan.table.region_key().is_some();
        let only = if has_parent { Box::pin(only_region(scan, &left.rows().collect::<Vec<_>>(), cx)).await? } else { None };
        {
            let mut ecx = cx.eval();
            let (mut of_row, mut others) = (Vec::new(), Vec::new());
            for row in left.rows() {
                for range in scan.ranges.iter().filter(|range| only.is_none() || region_of(range) == only) {
                    let out = if range.elsewhere { &mut others } else { &mut of_row };
                    ranges::stretches(&access.layout, range, row, &mut ecx, out)?;
                }
                if !others.is_empty() {
                    elsewhere.push((wanted.len(), std::mem::take(&mut others)));
                }
                wanted.push(of_row.drain(..).map(|stretch| asked.number(stretch)).collect());
            }
        }
        let lock = scan.lock.map(|l| Locking { strength: l.strength, wait: cx.lock_wait(l.wait) });
        let of_first_row = asked.stretches.iter().take(scan.ranges.len()).chain(elsewhere.first().and_then(|(_, others)| others.first()));
        let row_mapping = if lock.is_none() { row_prefetch::mapping(access, of_first_row.map(Stretch::start), cx) } else { None };
        let mut entries = read_stretches(access, &asked.stretches, most, lock, None, &mut cx.prefetching(row_mapping.clone())).await?;
        if !elsewhere.is_empty() {
            let there: FxHashSet<usize> = entries.iter().map(|(number, ..)| *number).collect();
            let first = asked.stretches.len();
            let missing = first - there.len();
            for (row, stretches) in elsewhere {
                if !wanted[row].iter().all(|number| there.contains(number)) {
                    wanted[row].extend(stretches.into_iter().map(|stretch| asked.number(stretch)));
                }
            }
            let more =
                read_stretches(access, &asked.stretches[first..], most, lock, Some(missing), &mut cx.prefetching(row_mapping)).await?;
            entries.extend(more.into_iter().map(|(number, key, value)| (first + number, key, value)));
        }
        crate::exec::monitor::count_scan(scan, left.len, entries.len(), cx);
        self.looked_up += (left.len + if scan.fetch_primary { entries.len() } else { 0 }) as u64;
        if let Some((primary, reader)) = &access.primary {
            let keys = primary_keys(&access.reader, primary, entries.iter().map(|(_, key, value)| (key, value)))?;
            let fetched = get_rows(reader, &keys, lock, cx).await?;
            let rows = entries.into_iter().zip(keys.into_iter().zip(fetched));
            entries = rows
                .filter_map(|(entry, (key, got))| if let Got::Value(Some(row)) = got { Some((entry.0, key, row)) } else { None })
                .collect();
        }
        Ok(Stored { left, wanted, stretches: asked.stretches.len(), rows: entries, matched: false, continues: false })
    }

    /// Loads the large values of stored rows, decodes them and filters them.
    async fn decode(
        &mut self,
        scan: &Scan,
        access: &Access,
        stored: Stored,
        kept: Option<Kept>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Current> {
        let (Stored { left, wanted, stretches, mut rows, matched, continues }, reader) = (stored, row_reader(access));
        cx.load_rows(&mut rows, reader, scan.lock.is_some()).await?;
        let (width, mut row) = (scan.columns.len(), Vec::with_capacity(reader.width));
        let mut found: Vec<RowBatch> = (0..stretches).map(|_| RowBatch::new(width)).collect();
        for (stretch, key, value) in rows {
            row.clear();
            reader.read(&key, &value, &mut row)?;
            if let Some(filter) = &scan.filter
                && !passes(filter, self.filter_suspends, &row[..width], cx).await?
            {
                continue;
            }
            found[stretch].push(&row[..width]);
        }
        if let Some(kept) = kept {
            found.iter_mut().for_each(|rows| kept.cut(rows));
        }
        Ok(Current { left, wanted, continues, found, row: 0, stretch: 0, at: 0, matched })
    }
}

/// The reader of the rows that a lookup yields.
fn row_reader(access: &Access) -> &EntryReader {
    access.primary.as_ref().map_or(&access.reader, |(_, reader)| reader)
}

/// The entries of all stretches, each with the number of its stretch, and without their large values. `most`: of each no more are wanted, from this end.
/// `missing`: the stretches are the places in other regions of so many rows.
async fn read_stretches(
    access: &Access,
    stretches: &[Stretch],
    most: Option<(u64, Direction)>,
    lock: Option<Locking>,
    missing: Option<usize>,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<(usize, Key, Bytes)>> {
    let columns = access.reader.dependency();
    let lock = if access.primary.is_none() { lock } else { None };
    let mut entries = Vec::new();
    let points: Vec<(usize, &Bytes)> = stretches
        .iter()
        .enumerate()
        .filter_map(|(number, stretch)| match stretch {
            Stretch::Point(key) => Some((number, key)),
            Stretch::Span(_) => None,
        })
        .collect();
    let keys: Vec<Key> = points.iter().map(|(_, key)| (*key).clone()).collect();
    let got = match missing {
        Some(rows) => Box::pin(crate::exec::scan::other_regions::get(keys, &columns, lock, rows, cx)).await?,
        None => cx.get(keys.into_iter().map(|key| Get { key, columns: columns.clone(), lock }).collect()).await?,
    };
    for ((number, key), got) in points.iter().zip(got) {
        if let Got::Value(Some(value)) = got {
            entries.push((*number, (*key).clone(), value));
        }
    }
    // 0: all.
    let (most, direction) = most.unwrap_or((0, Direction::Forward));
    let mut pages = SpanPages::firsts(stretches.iter().enumerate().filter_map(|(number, stretch)| {
        let Stretch::Span(span) = stretch else { return None };
        let (span, columns) = (span.clone(), columns.clone());
        Some((number, meridian_txn::api::Scan { span, direction, columns, limit_rows: most, limit_bytes: 0, program: None, lock }))
    }));
    let mut memory = cx.memory.reservation();
    loop {
        cx.state.written.large.defers = true;
        let next = pages.next(cx).await;
        cx.state.written.large.defers = false;
        let Some((number, page)) = next? else { break };
        for (key, value) in page.rows {
            memory.require(key.len() + value.len() + 64, "A lookup join's batch")?;
            entries.push((number, key, value));
        }
    }
    Ok(entries)
}

impl Current {
    /// Joins until the output is full or the left rows are through.
    async fn join(
        &mut self,
        kind: JoinKind,
        residual: Option<(&crate::plan::expr::Expr, bool)>,
        right_width: usize,
        out: &mut RowBatch,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let mut scratch = Vec::new();
        while self.row < self.left.len && !out.is_full() {
            let left = self.left.row(self.row);
            while let Some(number) = self.wanted[self.row].get(self.stretch) {
                let found = &self.found[*number];
                while self.at < found.len && !out.is_full() {
                    let right = found.row(self.at);
                    self.at += 1;
                    if let Some((residual, suspends)) = residual {
                        scratch.clear();
                        scratch.extend_from_slice(left);
                        scratch.extend_from_slice(right);
                        if !passes(residual, suspends, &scratch, cx).await? {
                            continue;
                        }
                    }
                    self.matched = true;
                    if matches!(kind, JoinKind::Inner | JoinKind::Left) {
                        out.push_pair(left, right);
                    } else {
                        break;
                    }
                }
                if self.matched && matches!(kind, JoinKind::Semi | JoinKind::Anti) {
                    break;
                }
                if self.at < found.len {
                    return Ok(());
                }
                self.stretch += 1;
                self.at = 0;
            }
            if self.continues && self.row + 1 == self.left.len {
                self.row += 1;
                break;
            }
            match kind {
                JoinKind::Left if !self.matched => out.push_padded(left, right_width),
                JoinKind::Semi if self.matched => out.push(left),
                JoinKind::Anti if !self.matched => out.push(left),
                _ => {}
            }
            self.row += 1;
            (self.stretch, self.at, self.matched) = (0, 0, false);
        }
        Ok(())
    }
}

#[async_trait]
impl Columnar for LookupJoin {
    async fn batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let Node::LookupJoin { left, kind, lookup, residual } = &plan.node else { return Err(mismatch()) };
        let residual = residual.as_ref().map(|r| (r, walk::suspends(r)));
        // Of a row that only has to be there, one is enough.
        let plain = lookup.filter.is_none() && !lookup.fetch_primary && lookup.lock.is_none();
        let one = matches!(kind, JoinKind::Semi | JoinKind::Anti) && residual.is_none() && plain;
        let mut out = RowBatch::new(plan.columns.len());
        loop {
            cx.cancel.go_on().await?;
            if let Some(whole) = &mut self.whole {
                return Ok(whole.next(plan, &mut *self.left, cx).await?.map(Batch::Columns));
            }
            let mut current = match self.current.take() {
                Some(current) => current,
                None => {
                    let next = match self.later.take() {
                        Some(rows) => Some(rows),
                        None => self.left.next(left, cx).await?,
                    };
                    let Some(mut batch) = next else { return Ok(None) };
                    let found_a_row = (plan.rows / left.rows.max(1.0)).max(1.0);
                    self.step = self.step.and_then(|last| cx.pace.next_step(last));
                    let step = self.step.map_or(usize::MAX, |step| step as usize);
                    let coming = batch.len.min(step) as f64 * if lookup.fetch_primary { 1.0 + found_a_row } else { 1.0 };
                    if !self.decided
                        && WholeTable::is_due(lookup, self.looked_up.saturating_add(coming as u64), cx)
                        && WholeTable::may_read_ahead(left, lookup, cx)
                    {
                        self.decided = true;
                        self.whole = Box::pin(WholeTable::read(plan, cx)).await?;
                        if let Some(whole) = &mut self.whole {
                            whole.begin_with(Batch::Rows(batch));
                            continue;
                        }
                    }
                    let most = ((LOOKUP_BATCH_ROWS.get() / found_a_row) as usize).clamp(1, step);
                    if batch.len > most {
                        let mut later = batch.clone();
                        later.skip(most);
                        batch.truncate(most);
                        self.later = Some(later);
                    }
                    self.look_up(lookup, batch, one, cx).await?
                }
            };
            current.join(*kind, residual, lookup.columns.len(), &mut out, cx).await?;
            if current.row < current.left.len {
                self.current = Some(current);
            } else if self.wide.is_some() {
                self.current = Box::pin(self.next_portion(lookup, current.matched, cx)).await?;
            }
            if !out.is_empty() {
                return Ok(Some(Batch::Rows(out)));
            }
        }
    }

    fn rest(&mut self) -> &mut Rest {
        &mut self.rest
    }

    fn begin_again(&mut self, plan: &Plan) -> bool {
        matches!(&plan.node, Node::LookupJoin { left, .. } if self.left.begin_again(left))
    }
}
