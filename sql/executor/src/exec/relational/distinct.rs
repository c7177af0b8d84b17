//! DISTINCT by hashing, and DISTINCT ON over sorted input.
//!
//! Rows are told apart by the words of their values (`columns/keys.rs`). Where these say all, nothing else is kept of a row, and the new rows of a batch go on in columns.
//! Where equal values may have different words, such as `1.0` and `1.00`, only the rows that are new by their words are made and looked at.

use std::sync::Arc;

use async_trait::async_trait;

use super::basic::mismatch;
use super::partition::Partitions;
use super::ranks::is_same;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::columns::keys::{Keys, WordMap, are_exact};
use crate::exec::columns::operand::{self, Operand};
use crate::exec::columns::{Batch, ColumnBatch, Rest, is_plain};
use crate::exec::context::ExecContext;
use crate::exec::memory::Reservation;
use crate::exec::spill::SpillReader;
use crate::exec::{Columnar, Operator, subquery, value, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan};
use crate::types::Datum;

/// Rows seen so far; past the budget, rows not yet seen are put aside on disk.
pub(crate) struct DistinctSet {
    seen: value::KeyMap,
    reservation: Reservation,
    overflow: Option<Partitions>,
    level: u32,
    /// Must answer at once for every row: nothing is put aside.
    in_memory: bool,
}

impl DistinctSet {
    /// Nothing seen, and never spilling: past the limit of `Reservation::require` it is `53200`.
    pub fn in_memory(width: usize, cx: &ExecContext<'_>) -> Self {
        DistinctSet { in_memory: true, ..DistinctSet::new(width, 0, cx) }
    }
    /// Nothing seen.
    pub fn new(width: usize, level: u32, cx: &ExecContext<'_>) -> Self {
        DistinctSet { seen: value::KeyMap::new(width), reservation: cx.memory.reservation(), overflow: None, level, in_memory: false }
    }

    /// Whether the row is new and to be handed on now.
    pub fn insert(&mut self, row: &[Datum], cx: &ExecContext<'_>) -> Result<bool> {
        let hash = value::hash_row(row, u64::from(self.level));
        if self.seen.find(hash, row).is_some() {
            return Ok(false);
        }
        if let Some(overflow) = &mut self.overflow {
            overflow.push(hash, row)?;
            return Ok(false);
        }
        self.seen.add(hash, row);
        if self.in_memory {
            self.reservation.require(value::row_size(row) + 32, "A recursive query")?;
        } else if !self.reservation.grow(value::row_size(row) + 32) && self.seen.len() > 16 {
            self.overflow = Some(Partitions::new(row.len(), self.level + 1, &cx.spill));
        }
        Ok(true)
    }

    /// The parts put aside, with their level.
    pub fn finish(self) -> Result<Vec<(SpillReader, u32)>> {
        let level = self.level + 1;
        match self.overflow {
            None => Ok(Vec::new()),
            Some(overflow) => Ok(overflow.finish()?.into_iter().flatten().map(|part| (part, level)).collect()),
        }
    }
}

/// Rows seen, by their words. Equal rows may have different ones.
struct Seen {
    keys: Keys,
    map: WordMap,
}

impl Seen {
    /// The rows of a batch whose words are new.
    fn new_rows(&mut self, columns: &ColumnBatch) -> RowBatch {
        let lined: Vec<_> = columns.slots.iter().map(|slot| slot.lined()).collect();
        let by: Vec<Operand<'_>> = lined.iter().map(|column| Operand::Column(column)).collect();
        let selected: Vec<u32> = (0..columns.len as u32).collect();
        let words = self.keys.add(&by, &selected);
        let mut rows = RowBatch::new(columns.slots.len());
        for row in 0..columns.len {
            if self.map.insert(words.all(row)).1 {
                columns.put_row(row, &mut rows.datums);
                rows.len += 1;
            }
        }
        rows
    }
}

/// Rows whose words say all. Once they take more memory than there is, rows that are not among them are put aside.
struct Exact {
    seen: Seen,
    reservation: Reservation,
    aside: Option<Partitions>,
}

impl Exact {
    /// `None`: words do not say all of rows with these columns.
    fn new(plan: &Plan, cx: &ExecContext<'_>) -> Option<Exact> {
        let types = || plan.columns.iter().map(|column| column.ty);
        let keys = Keys::of_groups(types()).filter(|_| are_exact(types()))?;
        let seen = Seen { map: WordMap::new(keys.width()), keys };
        Some(Exact { seen, reservation: cx.memory.reservation(), aside: None })
    }

    /// The rows of a batch that are new.
    fn new_rows(&mut self, columns: &ColumnBatch, cx: &ExecContext<'_>) -> Result<Vec<u32>> {
        let Seen { keys, map } = &mut self.seen;
        let lined: Vec<_> = columns.slots.iter().map(|slot| slot.lined()).collect();
        let by: Vec<Operand<'_>> = lined.iter().map(|column| Operand::Column(column)).collect();
        let selected: Vec<u32> = (0..columns.len as u32).collect();
        if let Some(aside) = &mut self.aside {
            let (words, mut row) = (keys.find(&by, &selected), Vec::with_capacity(by.len()));
            for at in (0..columns.len).filter(|at| map.find(words.all(*at)).is_none()) {
                row.clear();
                columns.put_row(at, &mut row);
                aside.push(value::hash_row(&row, 0), &row)?;
            }
            return Ok(Vec::new());
        }
        let (before, words) = (keys.bytes() + map.bytes(), keys.add(&by, &selected));
        let new = selected.into_iter().filter(|row| map.insert(words.all(*row as usize)).1).collect();
        if !self.reservation.grow(keys.bytes() + map.bytes() - before) && map.len() > 16 {
            self.aside = Some(Partitions::new(by.len(), 1, &cx.spill));
        }
        Ok(new)
    }
}

/// State of a `Distinct`.
#[derive(Default)]
pub(crate) struct Distinct {
    input: Box<dyn Operator>,
    rest: Rest,
    begun: bool,
    exact: Option<Exact>,
    /// As long as all rows are in memory.
    words: Option<Seen>,
    set: Option<DistinctSet>,
    part: Option<SpillReader>,
    pending: Vec<(SpillReader, u32)>,
    input_done: bool,
}

impl Distinct {
    /// Over an input.
    pub fn new(input: Box<dyn Operator>) -> Self {
        Distinct { input, ..Distinct::default() }
    }

    /// The rows of a batch that may be new.
    fn unseen(&mut self, plan: &Plan, columns: ColumnBatch) -> RowBatch {
        if self.set.as_ref().is_some_and(|set| set.overflow.is_some()) {
            self.words = None;
            return Batch::Columns(columns).into_rows();
        }
        if self.words.is_none() {
            let keys = Keys::of_groups(plan.columns.iter().map(|column| column.ty));
            self.words = keys.map(|keys| Seen { map: WordMap::new(keys.width()), keys });
        }
        match &mut self.words {
            Some(words) => words.new_rows(&columns),
            None => Batch::Columns(columns).into_rows(),
        }
    }
}

#[async_trait]
impl Columnar for Distinct {
    async fn batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let Node::Distinct { input } = &plan.node else { return Err(mismatch()) };
        let width = plan.columns.len();
        if !std::mem::replace(&mut self.begun, true) {
            self.exact = Exact::new(plan, cx);
        }
        while let Some(exact) = &mut self.exact {
            cx.cancel.go_on().await?;
            match self.input.next_batch(input, cx).await? {
                Some(batch) => {
                    let columns = batch.into_columns();
                    let new = exact.new_rows(&columns, cx)?;
                    if !new.is_empty() {
                        return Ok(Some(Batch::Columns(if new.len() == columns.len { columns } else { columns.select(&Arc::new(new)) })));
                    }
                }
                None => {
                    self.input_done = true;
                    if let Some(aside) = self.exact.take().and_then(|exact| exact.aside) {
                        self.pending.extend(aside.finish()?.into_iter().flatten().map(|part| (part, 1)));
                    }
                }
            }
        }
        loop {
            cx.cancel.go_on().await?;
            let batch = match (&mut self.part, self.input_done) {
                (Some(part), _) => part.next()?,
                (None, false) => match self.input.next_batch(input, cx).await? {
                    Some(Batch::Columns(columns)) => Some(self.unseen(plan, columns)),
                    other => other.map(Batch::into_rows),
                },
                (None, true) => None,
            };
            let Some(mut batch) = batch else {
                self.input_done = true;
                self.part = None;
                if let Some(set) = self.set.take() {
                    self.pending.extend(set.finish()?);
                }
                let Some((part, level)) = self.pending.pop() else { return Ok(None) };
                self.part = Some(part);
                self.set = Some(DistinctSet::new(width, level, cx));
                continue;
            };
            if self.set.is_none() {
                self.set = Some(DistinctSet::new(width, 0, cx));
            }
            let mut keep = Vec::with_capacity(batch.len);
            if let Some(set) = &mut self.set {
                for row in batch.rows() {
                    keep.push(set.insert(row, cx)?);
                }
            }
            batch.retain(&keep);
            if !batch.is_empty() {
                return Ok(Some(Batch::Rows(batch)));
            }
        }
    }

    fn rest(&mut self) -> &mut Rest {
        &mut self.rest
    }
}

/// State of a `DistinctOn`.
pub(crate) struct DistinctOn {
    input: Box<dyn Operator>,
    /// Keys of the last row.
    last: Option<Vec<Datum>>,
    rest: Rest,
}

impl DistinctOn {
    /// Over an input sorted by the keys.
    pub fn new(input: Box<dyn Operator>) -> Self {
        DistinctOn { input, last: None, rest: Rest::default() }
    }

    /// The rows of a batch with other keys than the row before.
    fn firsts(&mut self, exprs: &[&Expr], columns: &ColumnBatch, cx: &mut ExecContext<'_>) -> Result<Vec<u32>> {
        let lined = columns.lined(exprs.iter().copied());
        let keys = operand::all(exprs, &mut lined.view(), &mut cx.eval())?;
        let keys_of = |row: usize| keys.iter().map(|key| key.datum(row, row)).collect::<Vec<Datum>>();
        let Some(last) = columns.len.checked_sub(1) else { return Ok(Vec::new()) };
        let is_first = |row: &usize| match row.checked_sub(1) {
            Some(before) => !keys.iter().all(|key| is_same(key, before, *row)),
            None => !self.last.as_ref().is_some_and(|last| value::equal_rows(last, &keys_of(0))),
        };
        let firsts = (0..columns.len).filter(is_first).map(|row| row as u32).collect();
        self.last = Some(keys_of(last));
        Ok(firsts)
    }
}

#[async_trait]
impl Columnar for DistinctOn {
    async fn batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let Node::DistinctOn { input, keys } = &plan.node else { return Err(mismatch()) };
        let exprs: Vec<&Expr> = keys.iter().collect();
        let suspends = walk::any_suspends(keys);
        loop {
            cx.cancel.go_on().await?;
            let mut batch = match self.input.next_batch(input, cx).await? {
                None => return Ok(None),
                Some(Batch::Columns(columns)) if keys.iter().all(is_plain) => {
                    let firsts = self.firsts(&exprs, &columns, cx)?;
                    if firsts.is_empty() {
                        continue;
                    }
                    return Ok(Some(Batch::Columns(columns.select(&Arc::new(firsts)))));
                }
                Some(batch) => batch.into_rows(),
            };
            let computed = subquery::project(&exprs, suspends, &batch, cx).await?;
            let mut keep = Vec::with_capacity(batch.len);
            for key in computed.rows() {
                let first = !self.last.as_ref().is_some_and(|last| value::equal_rows(last, key));
                if first {
                    self.last = Some(key.to_vec());
                }
                keep.push(first);
            }
            batch.retain(&keep);
            if !batch.is_empty() {
                return Ok(Some(Batch::Rows(batch)));
            }
        }
    }

    fn rest(&mut self) -> &mut Rest {
        &mut self.rest
    }
}
