//! An equality join in columns: the right side as a table by key, and the pairs that a batch of left rows finds there.
//!
//! A pair consists of two row numbers. Conditions beside the equality are evaluated over many pairs at once. The output shares the values of both sides.
//! It has the same rows in the same order as a join row by row.
//!
//! One match is enough for a semi join. So it first examines a few pairs for each of many rows, and then more pairs for the rows that are still without a
//! match. Where a condition fails, it examines the pairs one by one.

use std::ops::Range;
use std::sync::Arc;

use meridian_clock::thresholds::{self, Threshold};

use super::keys::{Keys, WordMap, Words};
use super::operand::{Operand, ordinals, select};
use super::{Builder, ColumnBatch, NONE};
use crate::error::{Result, SqlError};
use crate::exec::cancel;
use crate::exec::eval::{EvalCx, eval_bool};
use crate::plan::expr::Expr;
use crate::plan::node::JoinKind;
use crate::types::Datum;

const JOIN_PAIRS: Threshold<usize> = thresholds::JOIN_PAIRS.lowered_if(cfg!(test));
const SEMI_JOIN_FIRST_PAIRS: Threshold<usize> = thresholds::SEMI_JOIN_FIRST_PAIRS.lowered_if(cfg!(test));

/// In which order the matches of a row come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// As they came.
    Oldest,
    /// The other way round.
    Newest,
}

/// The right side while it is read.
pub(crate) struct Building {
    keys: Keys,
    map: WordMap,
    /// First row of each key.
    first: Vec<u32>,
    /// Last row of each key, where rows come as they came.
    last: Vec<u32>,
    /// Next row of the same key.
    next: Vec<u32>,
    order: Order,
    batches: Vec<ColumnBatch>,
}

impl Building {
    /// Nothing yet.
    pub fn new(keys: Keys, order: Order) -> Self {
        let map = WordMap::new(keys.width());
        Building { keys, map, first: Vec::new(), last: Vec::new(), next: Vec::new(), order, batches: Vec::new() }
    }

    /// Adds rows whose keys are `by`.
    pub fn add(&mut self, batch: ColumnBatch, by: &[Operand<'_>]) {
        let selected: Vec<u32> = (0..batch.len as u32).collect();
        let words = self.keys.add(by, &selected);
        for row in 0..batch.len {
            let number = self.next.len() as u32;
            self.next.push(NONE);
            // A NULL matches nothing.
            let Some(key) = words.get(row) else { continue };
            let (at, is_new) = self.map.insert(key);
            match (is_new, self.order) {
                (true, Order::Newest) => self.first.push(number),
                (true, Order::Oldest) => {
                    self.first.push(number);
                    self.last.push(number);
                }
                (false, Order::Newest) => self.next[number as usize] = std::mem::replace(&mut self.first[at], number),
                (false, Order::Oldest) => {
                    let before = std::mem::replace(&mut self.last[at], number);
                    self.next[before as usize] = number;
                }
            }
        }
        self.batches.push(batch.compact());
    }

    /// Memory of the table. The rows' memory is reserved by the operator that gives them.
    pub fn bytes(&self) -> usize {
        self.keys.bytes() + self.map.bytes() + 4 * (self.first.capacity() + self.last.capacity() + self.next.capacity())
    }

    /// The rows so far. Called if there is no room for more.
    pub(crate) fn into_batches(self) -> Vec<ColumnBatch> {
        self.batches
    }

    /// The table. Of its columns only those that are `needed` can be looked at.
    ///
    /// # Errors
    /// The statement is to stop.
    pub fn finish(self, width: usize, needed: impl Fn(usize) -> bool) -> Result<Matches> {
        let Building { keys, map, first, next, batches, .. } = self;
        let mut columns = Vec::with_capacity(width);
        for ordinal in 0..width {
            let (mut builder, read) = (Builder::default(), if needed(ordinal) { &batches[..] } else { &[] });
            for batch in read {
                cancel::check()?;
                builder.append(&batch.slots[ordinal].column, &batch.slots[ordinal].rows);
            }
            columns.push(Arc::new(builder.finish().into_dictionary()));
        }
        let rows = ColumnBatch::new(next.len(), columns);
        Ok(Matches { keys, map, first, next, rows })
    }
}

/// The right side by key.
pub(crate) struct Matches {
    keys: Keys,
    map: WordMap,
    first: Vec<u32>,
    next: Vec<u32>,
    rows: ColumnBatch,
}

impl Matches {
    /// Whether there is no row that could match.
    pub fn is_empty(&self) -> bool {
        self.map.is_empty()
    }

    /// Begins with some left rows, whose keys are `by`.
    pub fn probe(&self, left: ColumnBatch, by: &[Operand<'_>]) -> Probe {
        let selected: Vec<u32> = (0..left.len as u32).collect();
        Probe { words: self.keys.find(by, &selected), left, row: 0, candidate: None, matched: false, open: None, failed: None }
    }

    #[inline]
    fn find(&self, key: Option<&[u64]>) -> u32 {
        key.and_then(|key| self.map.find(key)).map_or(NONE, |at| self.first[at])
    }
}

/// What a join wants of pairs.
pub(crate) struct Wanted<'p> {
    /// Which kind of join; not FULL.
    pub kind: JoinKind,
    /// A condition over `left ++ right`.
    pub residual: Option<&'p Expr>,
}

/// Left rows being matched.
pub(crate) struct Probe {
    left: ColumnBatch,
    words: Words,
    row: usize,
    /// Next candidate of the row at hand; `None`: not looked up yet.
    candidate: Option<u32>,
    /// The row at hand has had a match.
    matched: bool,
    /// Rows of a semi join, from the one at hand on, that are looked at together.
    open: Option<Open>,
    /// How the condition fails behind the rows that have gone out.
    failed: Option<SqlError>,
}

/// Left rows of which it is asked whether they have a match.
struct Open {
    /// Next candidate of each.
    next: Vec<u32>,
    /// Which have one.
    matched: Vec<bool>,
    /// The places of those that have neither a match nor come to an end.
    left: Vec<u32>,
}

/// Pairs that may match.
#[derive(Default)]
struct Pairs {
    left: Vec<u32>,
    right: Vec<u32>,
    /// How many there were at the end of each left row that has no more.
    ends: Vec<usize>,
}

impl Probe {
    /// Whether all rows are through.
    pub fn is_done(&self) -> bool {
        self.row >= self.left.len && self.failed.is_none()
    }

    /// The next rows of the join. There may be none although more are to come.
    ///
    /// # Errors
    /// Those of the condition.
    pub fn next(&mut self, table: &Matches, wanted: &Wanted<'_>, cx: &mut EvalCx<'_>) -> Result<ColumnBatch> {
        if let Some(error) = self.failed.take() {
            return Err(error);
        }
        let is_pair = matches!(wanted.kind, JoinKind::Inner | JoinKind::Left | JoinKind::Full);
        let (left, right) = match wanted.residual {
            None if is_pair => self.matching(table, wanted.kind == JoinKind::Left),
            None => (self.existing(table, wanted.kind == JoinKind::Semi), Vec::new()),
            Some(residual) if is_pair => self.passing(table, wanted.kind == JoinKind::Left, residual, cx),
            Some(residual) => (self.deciding(table, wanted.kind == JoinKind::Semi, residual, cx)?, Vec::new()),
        };
        let rows = self.left.select(&Arc::new(left));
        Ok(if is_pair { rows.beside(table.rows.select(&Arc::new(right))) } else { rows })
    }

    /// Pairs where the keys alone decide.
    fn matching(&mut self, table: &Matches, pads: bool) -> (Vec<u32>, Vec<u32>) {
        let (mut left, mut right) = (Vec::with_capacity(JOIN_PAIRS.get()), Vec::with_capacity(JOIN_PAIRS.get()));
        while self.row < self.left.len && left.len() < JOIN_PAIRS.get() {
            let row = self.row as u32;
            let mut candidate = match self.candidate.take() {
                Some(candidate) => candidate,
                None => {
                    let found = table.find(self.words.get(self.row));
                    if found == NONE && pads {
                        left.push(row);
                        right.push(NONE);
                    }
                    found
                }
            };
            while candidate != NONE && left.len() < JOIN_PAIRS.get() {
                left.push(row);
                right.push(candidate);
                candidate = table.next[candidate as usize];
            }
            if candidate != NONE {
                self.candidate = Some(candidate);
                break;
            }
            self.row += 1;
        }
        (left, right)
    }

    /// All rows that have a match, or all that have none.
    fn existing(&mut self, table: &Matches, exists: bool) -> Vec<u32> {
        let rows = self.row..self.left.len;
        self.row = self.left.len;
        rows.filter(|row| (table.find(self.words.get(*row)) != NONE) == exists).map(|row| row as u32).collect()
    }

    /// The next pairs with equal keys.
    fn pairs(&mut self, table: &Matches) -> Pairs {
        let mut pairs = Pairs::default();
        while self.row < self.left.len && pairs.left.len() < JOIN_PAIRS.get() {
            let mut candidate = self.candidate.take().unwrap_or_else(|| table.find(self.words.get(self.row)));
            while candidate != NONE && pairs.left.len() < JOIN_PAIRS.get() {
                pairs.left.push(self.row as u32);
                pairs.right.push(candidate);
                candidate = table.next[candidate as usize];
            }
            if candidate != NONE {
                self.candidate = Some(candidate);
                break;
            }
            pairs.ends.push(pairs.left.len());
            self.row += 1;
        }
        pairs
    }

    /// The pairs for which a condition holds.
    fn passing(&mut self, table: &Matches, pads: bool, residual: &Expr, cx: &mut EvalCx<'_>) -> (Vec<u32>, Vec<u32>) {
        let begun = self.row;
        let Pairs { left, right, ends } = self.pairs(table);
        let (left, right) = (Arc::new(left), Arc::new(right));
        let both = self.left.select(&left).beside(table.rows.select(&right));
        let lined = both.lined([residual]);
        let (passed, failed) = select(Some(residual), &mut lined.view(), cx);
        let looked_at = failed.as_ref().map_or(left.len(), |(pair, _)| *pair as usize);
        let (mut out, mut at) = ((Vec::with_capacity(passed.len()), Vec::with_capacity(passed.len())), 0);
        // Rows without candidates end where those before them do.
        for (row, end) in (begun..).zip(ends.iter().copied().map(Some).chain([None])) {
            let from = at;
            while at < passed.len() && end.is_none_or(|end| (passed[at] as usize) < end) {
                at += 1;
            }
            out.0.extend(passed[from..at].iter().map(|pair| left[*pair as usize]));
            out.1.extend(passed[from..at].iter().map(|pair| right[*pair as usize]));
            self.matched |= at > from;
            if end.is_none_or(|end| end > looked_at) {
                break;
            }
            if pads && !self.matched {
                out.0.push(row as u32);
                out.1.push(NONE);
            }
            self.matched = false;
        }
        self.failed = failed.map(|(_, error)| error);
        out
    }

    /// The next rows that have a match for which a condition holds, or that have none.
    fn deciding(&mut self, table: &Matches, exists: bool, residual: &Expr, cx: &mut EvalCx<'_>) -> Result<Vec<u32>> {
        let begun = self.row;
        let (mut open, most) = match self.open.take() {
            Some(open) => (open, JOIN_PAIRS.get()),
            None => (self.begin(table), SEMI_JOIN_FIRST_PAIRS.get()),
        };
        let share = (JOIN_PAIRS.get() / open.left.len().max(1)).clamp(1, most);
        let (mut left, mut right) = (Vec::new(), Vec::new());
        for place in &open.left {
            let next = &mut open.next[*place as usize];
            for _ in 0..share {
                if *next == NONE {
                    break;
                }
                left.push(begun as u32 + place);
                right.push(*next);
                *next = table.next[*next as usize];
            }
        }
        let (left, right) = (Arc::new(left), Arc::new(right));
        let both = self.left.select(&left).beside(table.rows.select(&right));
        let lined = both.lined([residual]);
        let (passed, failed) = select(Some(residual), &mut lined.view(), cx);
        if failed.is_some() {
            // Row by row it may never come to that, or fail before.
            return self.one_by_one(table, begun..begun + open.next.len(), exists, residual, cx);
        }
        passed.iter().for_each(|pair| open.matched[left[*pair as usize] as usize - begun] = true);
        let Open { next, matched, left: undecided } = &mut open;
        undecided.retain(|place| !matched[*place as usize] && next[*place as usize] != NONE);
        if !undecided.is_empty() {
            self.open = Some(open);
            return Ok(Vec::new());
        }
        self.row += open.next.len();
        Ok((begun as u32..).zip(&open.matched).filter(|(_, matched)| **matched == exists).map(|(row, _)| row).collect())
    }

    /// The rows at hand, with their first candidates.
    fn begin(&self, table: &Matches) -> Open {
        let rows = self.row..self.left.len.min(self.row + JOIN_PAIRS.get() / SEMI_JOIN_FIRST_PAIRS.get());
        let next: Vec<u32> = rows.map(|row| table.find(self.words.get(row))).collect();
        let left = (0..next.len() as u32).filter(|place| next[*place as usize] != NONE).collect();
        Open { matched: vec![false; next.len()], next, left }
    }

    /// The same with one pair after the other.
    fn one_by_one(&mut self, table: &Matches, rows: Range<usize>, exists: bool, residual: &Expr, cx: &mut EvalCx<'_>) -> Result<Vec<u32>> {
        let (width, reads, mut out) = (self.left.slots.len(), ordinals(residual), Vec::new());
        let mut values = vec![Datum::Null; width + table.rows.slots.len()];
        for row in rows {
            let (mut candidate, mut matched) = (table.find(self.words.get(row)), false);
            while candidate != NONE && !matched {
                cancel::check()?;
                for ordinal in &reads {
                    values[*ordinal] = match ordinal.checked_sub(width) {
                        None => self.left.slots[*ordinal].datum(row),
                        Some(ordinal) => table.rows.slots[ordinal].datum(candidate as usize),
                    };
                }
                match eval_bool(residual, &values, cx) {
                    Ok(holds) => matched = holds,
                    Err(error) => {
                        self.failed = Some(error);
                        return Ok(out);
                    }
                }
                candidate = table.next[candidate as usize];
            }
            if matched == exists {
                out.push(row as u32);
            }
            self.row = row + 1;
        }
        Ok(out)
    }
}
