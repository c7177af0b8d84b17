//! Skip scans: reads that seek over most of an index ([`Extent`](crate::plan::node::Extent)).
//!
//! ```text
//!   tops     a IN (1, 2, 3) ORDER BY b LIMIT 10, index (a, b): the first ten of each stretch
//!   firsts   DISTINCT a, index (a, …): an entry, then the first one behind all that have its value
//!   under    b = 5, index (a, b): the same to learn which values a has, then b = 5 under each
//! ```
//! If there are more distinct values than estimated, the scan reads ever larger pages, so it is never much slower than a full scan.

use bytes::Bytes;
use meridian_clock::thresholds::SKIP_SCAN_VALUES;
use meridian_storage::key::{Key, Span, prefix_end};
use meridian_storage::mvcc::Direction;
use meridian_txn::api::{Columns, Scan};

use super::layout::{IndexLayout, KeyPart};
use super::ranges::{self, Stretch};
use super::{BATCHED_SPANS, Started};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::ExecContext;
use crate::exec::scan::span_pages::SpanPages;
use crate::exec::value;
use crate::plan::node::IndexRange;

/// Entries that are read at once where each has another value.
const STEP_MAX: u64 = 1024;

impl Started {
    /// The first `most` rows of each of the next stretches.
    pub(super) async fn tops(&mut self, most: u64, cx: &mut ExecContext<'_>) -> Result<Vec<(Key, Bytes)>> {
        let count = self.stretches.len().min(BATCHED_SPANS.get());
        let asked: Vec<Stretch> = self.stretches.drain(..count).filter(|_| most > 0).collect();
        let mut pages = SpanPages::firsts(asked.into_iter().map(|stretch| Scan { limit_rows: most, ..self.scan_of(stretch) }).enumerate());
        let mut rows = Vec::new();
        while let Some((_, page)) = pages.next(cx).await? {
            rows.extend(page.rows);
        }
        Ok(rows)
    }

    /// The first entry for each of the next values of so many leading key columns.
    pub(super) async fn firsts(&mut self, columns: usize, cx: &mut ExecContext<'_>) -> Result<Vec<(Key, Bytes)>> {
        let Some(stretch) = self.stretches.pop_front() else { return Ok(Vec::new()) };
        let page = cx.scan(Scan { limit_rows: self.step, ..self.scan_of(stretch) }).await?;
        let read = page.rows.len();
        let mut firsts: Vec<(Key, Bytes)> = Vec::new();
        let mut last: Option<usize> = None;
        for (key, value) in page.rows {
            let known = last.is_some_and(|length| firsts.last().is_some_and(|(of, _)| key.starts_with(&of[..length])));
            if !known {
                last = Some(self.access.layout.leading(&key, columns)?);
                firsts.push((key, value));
            }
        }
        // Few values among many entries are leapt over, many are read through.
        self.step = if 4 * firsts.len() >= read { (2 * self.step).min(STEP_MAX) } else { (self.step / 2).max(1) };
        if let Some(rest) = page.resume {
            let rest = match (firsts.last(), last, self.direction) {
                (Some((key, _)), Some(length), Direction::Forward) => {
                    Span { start: prefix_end(&key[..length]).max(rest.start), end: rest.end }
                }
                (Some((key, _)), Some(length), Direction::Reverse) => Span { start: rest.start, end: key.slice(..length).min(rest.end) },
                _ => rest,
            };
            if !rest.is_empty() {
                self.stretches.push_front(Stretch::Span(rest));
            }
        }
        Ok(firsts)
    }
}

/// The stretches of `ranges`, which are of the key columns behind the first, under each value of the first. `values`: how many the planner expects.
pub(super) async fn under(layout: &IndexLayout, ranges: &[IndexRange], values: usize, cx: &mut ExecContext<'_>) -> Result<Vec<Stretch>> {
    let mut behind = layout.clone();
    behind.keys.remove(0);
    // Entries with NULL in the first column have the row's own key behind them: no point finds those.
    behind.unique = layout.primary;
    let mut rest = Span::prefix(layout.prefix.clone());
    let mut stretches = Vec::new();
    for _ in 0..SKIP_SCAN_VALUES.get().saturating_add(values.saturating_mul(2)) {
        cx.cancel.go_on().await?;
        let first = Scan {
            span: rest.clone(),
            direction: Direction::Forward,
            columns: Columns::Existence,
            limit_rows: 1,
            limit_bytes: 0,
            program: None,
            lock: None,
        };
        let pages = cx.scan_firsts(vec![first]).await?;
        let Some((key, _)) = pages.first().and_then(|page| page.rows.first()) else { return Ok(stretches) };
        behind.prefix = key[..layout.leading(key, 1)?].to_vec();
        for range in ranges {
            ranges::stretches(&behind, range, &[], &mut cx.eval(), &mut stretches)?;
        }
        rest.start = prefix_end(&behind.prefix);
        if rest.is_empty() {
            return Ok(stretches);
        }
    }
    stretches.push(Stretch::Span(rest));
    Ok(stretches)
}

impl IndexLayout {
    /// Up to where the key of an entry has its first `columns` key columns.
    fn leading(&self, key: &[u8], columns: usize) -> Result<usize> {
        let short = || SqlError::new(SqlState::DATA_CORRUPTED, "an index key is too short");
        let mut rest = key.get(self.prefix.len()..).ok_or_else(short)?;
        for part in self.keys.iter().take(columns).flat_map(KeyPart::stored) {
            value::decode_key(&mut rest, part.ty, part.descending)?;
        }
        Ok(key.len() - rest.len())
    }
}
