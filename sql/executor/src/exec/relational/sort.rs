//! ORDER BY: in memory while it fits, otherwise as sorted runs on disk that are merged at the end. With a limit, only the best rows are kept.
//!
//! Every row carries its computed keys in front, so that keys are evaluated once and travel with the row to disk. Sorting is stable: rows with equal keys
//! keep their order, across runs too (earlier runs win ties).
//!
//! Rows that come in columns are sorted by their numbers (`columns/order.rs`) while all of them fit into memory. With a limit, a row is taken out of its
//! columns only if it is better than the last of the rows kept so far.

use std::cmp::Ordering;
use std::sync::Arc;

use async_trait::async_trait;
use meridian_clock::thresholds::{self, ABBREVIATED_SORT_ROWS, MERGED_RUNS, TOP_SORT_ROWS, Threshold};

use super::abbreviated_keys::sorted_numbers;
use super::basic::mismatch;
use super::limit::count_of;
use super::merge_runs::Merge;
use crate::error::{Result, SqlError};
use crate::exec::batch::{BATCH_ROWS, RowBatch};
use crate::exec::columns::batch::Slot;
use crate::exec::columns::order::{InOrder, Sorting, not_behind};
use crate::exec::columns::{Batch, ColumnBatch, Rest, is_plain, operand};
use crate::exec::context::ExecContext;
use crate::exec::memory::Reservation;
use crate::exec::scan::bound::Bounded;
use crate::exec::spill::{SpillReader, SpillWriter};
use crate::exec::{Columnar, Operator, spill, subquery, value, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan, SortKey};
use crate::types::{DataType, Datum, ordering};

const SORTED_COLUMN_ROWS: Threshold<usize> = thresholds::SORTED_COLUMN_ROWS.lowered_if(cfg!(test));

/// Direction and NULL placement of one key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Order {
    /// DESC.
    pub descending: bool,
    /// NULLS FIRST.
    pub nulls_first: bool,
    /// Whether trailing blanks do not count.
    pub blank_padded: bool,
}

impl Order {
    /// The order of a sort key.
    pub fn of(key: &SortKey) -> Self {
        Order { descending: key.descending, nulls_first: key.nulls_first, blank_padded: key.expr.ty().base() == DataType::BPCHAR }
    }

    /// Compares two values.
    #[inline]
    pub fn compare(&self, a: &Datum, b: &Datum) -> Ordering {
        match (a, b) {
            (Datum::Null, Datum::Null) => Ordering::Equal,
            (Datum::Null, _) => {
                if self.nulls_first {
                    Ordering::Less
                } else {
                    Ordering::Greater
                }
            }
            (_, Datum::Null) => {
                if self.nulls_first {
                    Ordering::Greater
                } else {
                    Ordering::Less
                }
            }
            _ => {
                let ordering = match self.blank_padded {
                    true => crate::types::compare_typed(DataType::BPCHAR, a, b),
                    false => value::compare(a, b),
                };
                if self.descending { ordering.reverse() } else { ordering }
            }
        }
    }
}

/// Compares two rows by their leading keys.
pub(crate) fn compare_orders(orders: &[Order], a: &[Datum], b: &[Datum]) -> Ordering {
    orders.iter().zip(a.iter().zip(b)).map(|(o, (x, y))| o.compare(x, y)).find(|o| o.is_ne()).unwrap_or(Ordering::Equal)
}

/// Compares computed keys.
pub(crate) fn compare_keys(keys: &[SortKey], a: &[Datum], b: &[Datum]) -> Ordering {
    keys.iter().zip(a.iter().zip(b)).map(|(k, (x, y))| Order::of(k).compare(x, y)).find(|o| o.is_ne()).unwrap_or(Ordering::Equal)
}

/// The keys of a row.
pub(crate) async fn key_exprs(keys: &[SortKey], row: &[Datum], cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
    let mut out = Vec::with_capacity(keys.len());
    for key in keys {
        out.push(subquery::eval_suspending(&key.expr, row, cx).await?);
    }
    Ok(out)
}

/// A run of this many bytes is spilled however few rows it has.
const RUN_BYTES_MIN: usize = 32 << 20;
/// A merge holds one row of each run. Of wide rows, fewer runs are merged at once, so that those take about this much.
const MERGED_ROWS_BYTES: usize = 32 << 20;

/// Rows of up to this many bytes are copied into columns, if their neighbours come in columns.
const NARROW_ROW_BYTES: usize = 1024;

/// Sorts rows that are `keys ++ payload`, in bounded memory.
pub(crate) struct Sorter {
    orders: Arc<[Order]>,
    width: usize,
    rows: Vec<Box<[Datum]>>,
    reservation: Reservation,
    runs: Vec<Run>,
    fan_in: usize,
    limit: Option<usize>,
    /// With a limit, the last row of those wanted so far: no later one that is not better belongs to them.
    worst: Option<Box<[Datum]>>,
    area: crate::exec::SpillArea,
}

/// Sorted rows on disk.
struct Run {
    /// How often its rows have been merged.
    level: u32,
    rows: SpillReader,
}

impl Sorter {
    /// For rows of `width` datums of which the first `orders.len()` are keys; with `limit`, only that many rows are wanted.
    pub fn new(orders: Arc<[Order]>, width: usize, limit: Option<u64>, cx: &ExecContext<'_>) -> Self {
        let limit = limit.filter(|l| *l <= TOP_SORT_ROWS.get()).map(|l| l as usize);
        let (reservation, fan_in) = (cx.memory.reservation(), spill::merge_fan_in(MERGED_RUNS.get()));
        Sorter { orders, width, rows: Vec::new(), reservation, runs: Vec::new(), fan_in, limit, worst: None, area: cx.spill.clone() }
    }

    /// Whether there is no row.
    fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.runs.is_empty()
    }

    /// Adds rows in columns.
    pub(crate) fn push_columns(&mut self, batch: &ColumnBatch) -> Result<()> {
        // Most rows are out by their first key, which need not be copied for that.
        let rows = match (&self.worst, batch.slots.first(), self.orders.first()) {
            (Some(worst), Some(slot), Some(order)) => not_behind(slot, batch.len, &worst[0], order),
            _ => (0..batch.len).collect(),
        };
        for row in rows {
            let mut keyed = Vec::with_capacity(self.width);
            batch.put_row(row, &mut keyed);
            self.push(keyed)?;
        }
        Ok(())
    }

    /// Adds a row.
    pub fn push(&mut self, row: Vec<Datum>) -> Result<()> {
        if let Some(worst) = &self.worst
            && compare_orders(&self.orders, &row, worst).is_ge()
        {
            return Ok(());
        }
        let bytes = value::row_size(&row) + 32;
        if bytes * self.fan_in > MERGED_ROWS_BYTES {
            self.fan_in = (MERGED_ROWS_BYTES / bytes).max(2);
        }
        let fits = self.reservation.grow(bytes);
        self.rows.push(row.into());
        if let Some(limit) = self.limit
            && self.rows.len() >= limit * 2 + BATCH_ROWS
        {
            self.cut(limit)?;
        }
        if !fits && (self.rows.len() > 16 || self.reservation.held() >= RUN_BYTES_MIN) {
            self.spill_run()?;
        }
        Ok(())
    }

    /// Takes rows that came in columns, for those that come behind them one by one.
    fn push_all(&mut self, sorting: Sorting) -> Result<()> {
        sorting.into_batches().iter().try_for_each(|batch| self.push_columns(batch))
    }

    /// Hands the rows so far to a sort in columns, unless they are wide or some have spilled.
    fn begin_columns(&mut self, cx: &ExecContext<'_>) -> Sorting {
        let mut sorting = Sorting::new(self.orders.clone(), cx.memory.reservation());
        if self.runs.is_empty() && !self.rows.is_empty() && self.rows.iter().all(|row| value::row_size(row) <= NARROW_ROW_BYTES) {
            let mut rows = RowBatch::with_capacity(self.width, self.rows.len());
            std::mem::take(&mut self.rows).into_iter().for_each(|row| rows.push_owned(row.into_vec()));
            self.reservation.release();
            // The next batch finds out whether there is room.
            sorting.push(ColumnBatch::from_rows(rows));
        }
        sorting
    }

    /// Writes a run of rows that came in columns.
    fn spill_columns(&mut self, sorting: Sorting) -> Result<()> {
        if !self.rows.is_empty() {
            self.spill_run()?;
        }
        let (mut writer, mut rows) = (self.area.create(self.width)?, sorting.finish_with_keys()?);
        while let Some(part) = rows.next(SORTED_COLUMN_ROWS.get()) {
            (0..part.len).try_for_each(|row| writer.push_with(|frame| part.encode_row(row, frame)))?;
        }
        self.add_run(writer)
    }

    fn sort_rows(&mut self) -> Result<()> {
        if self.rows.len() < ABBREVIATED_SORT_ROWS.get() {
            let (orders, rows) = (&self.orders, &mut self.rows);
            let may_cycle = ordering::may_cycle(rows.iter().flat_map(|row| row.iter().take(orders.len())));
            return ordering::sort_by(rows, may_cycle, |a, b| compare_orders(orders, a, b));
        }
        let numbers = sorted_numbers(&self.orders, self.rows.len(), |number| &self.rows[number as usize][..])?;
        self.rows = numbers.into_iter().map(|number| std::mem::take(&mut self.rows[number as usize])).collect();
        Ok(())
    }

    fn cut(&mut self, limit: usize) -> Result<()> {
        self.sort_rows()?;
        self.rows.truncate(limit);
        self.worst = self.rows.last().cloned();
        self.reservation.release();
        let bytes = self.rows.iter().map(|r| value::row_size(r) + 32).sum();
        self.reservation.grow(bytes);
        Ok(())
    }

    fn spill_run(&mut self) -> Result<()> {
        self.sort_rows()?;
        let mut writer = self.area.create(self.width)?;
        for row in self.rows.drain(..) {
            writer.push(&row)?;
        }
        self.reservation.release();
        self.add_run(writer)
    }

    fn add_run(&mut self, writer: SpillWriter) -> Result<()> {
        self.runs.push(Run { level: 0, rows: writer.finish()? });
        // Each is an open file. Of equal ones there are never more than are merged at once, so that a row is written once a level.
        while self.runs.len() >= self.fan_in && self.runs[self.runs.len() - self.fan_in].level == self.runs[self.runs.len() - 1].level {
            self.merge_last()?;
        }
        Ok(())
    }

    /// Makes one run of the last few.
    fn merge_last(&mut self) -> Result<()> {
        let group = self.runs.split_off(self.runs.len() - self.fan_in);
        let level = group.iter().map(|run| run.level).max().unwrap_or(0) + 1;
        let mut merge = Merge::new(self.orders.clone(), group.into_iter().map(|run| run.rows).collect())?;
        let mut writer: SpillWriter = self.area.create(self.width)?;
        let mut row = Vec::with_capacity(self.width);
        while merge.next_into(0, &mut row)? {
            writer.push(&row)?;
            row.clear();
        }
        // In the place of those that it is made of: ties go to earlier runs.
        self.runs.push(Run { level, rows: writer.finish()? });
        Ok(())
    }

    /// Ends input.
    pub fn finish(mut self) -> Result<Sorted> {
        if self.runs.is_empty() {
            self.sort_rows()?;
            if let Some(limit) = self.limit {
                self.rows.truncate(limit);
            }
            let rows = std::mem::take(&mut self.rows);
            return Ok(Sorted::Memory { rows: rows.into_iter(), _reservation: self.reservation });
        }
        if !self.rows.is_empty() {
            self.spill_run()?;
        }
        while self.runs.len() > self.fan_in {
            self.merge_last()?;
        }
        let runs = self.runs.into_iter().map(|run| run.rows).collect();
        Ok(Sorted::Merge(Merge::new(self.orders.clone(), runs)?))
    }
}

/// Rows in order.
pub(crate) enum Sorted {
    /// In columns, without their keys.
    Columns(InOrder),
    /// Never left memory.
    Memory {
        /// The rows.
        rows: std::vec::IntoIter<Box<[Datum]>>,
        /// Their memory.
        _reservation: Reservation,
    },
    /// Merged from runs.
    Merge(Merge),
}

impl Sorted {
    /// The next row.
    pub fn next(&mut self) -> Result<Option<Box<[Datum]>>> {
        match self {
            Sorted::Memory { rows, .. } => Ok(rows.next()),
            Sorted::Merge(merge) => {
                let mut row = Vec::new();
                Ok(merge.next_into(0, &mut row)?.then(|| row.into()))
            }
            Sorted::Columns(_) => Err(SqlError::internal("rows in columns were asked for one by one")),
        }
    }
}

/// State of a `Sort`.
pub(crate) struct Sort {
    input: Box<dyn Operator>,
    sorted: Option<Sorted>,
    left: Option<u64>,
    rest: Rest,
}

/// The keys of rows in columns, and behind them the rows.
fn keyed(exprs: &[&Expr], columns: ColumnBatch, cx: &mut ExecContext<'_>) -> Result<ColumnBatch> {
    let lined = columns.lined(exprs.iter().copied().filter(|expr| !matches!(expr, Expr::Column { .. })));
    let computed: Vec<&Expr> = exprs.iter().copied().filter(|expr| !matches!(expr, Expr::Column { .. })).collect();
    let selected: Vec<u32> = if computed.is_empty() { Vec::new() } else { (0..columns.len as u32).collect() };
    let mut operands = operand::all(&computed, &mut lined.view(), &mut cx.eval())?.into_iter();
    let mut slots = Vec::with_capacity(exprs.len() + columns.slots.len());
    for expr in exprs {
        slots.extend(match expr {
            Expr::Column { ordinal, .. } => Some(columns.slots[*ordinal].clone()),
            _ => operands.next().map(|operand| Slot { column: Arc::new(operand.into_column(&selected)), rows: None }),
        });
    }
    slots.extend(columns.slots);
    Ok(ColumnBatch { len: columns.len, slots })
}

impl Sort {
    /// Over an input.
    pub fn new(input: Box<dyn Operator>) -> Self {
        Sort { input, sorted: None, left: None, rest: Rest::default() }
    }

    async fn consume(&mut self, input: &Plan, keys: &[SortKey], cx: &mut ExecContext<'_>) -> Result<Sorted> {
        let orders: Arc<[Order]> = keys.iter().map(Order::of).collect();
        let exprs: Vec<&Expr> = keys.iter().map(|k| &k.expr).collect();
        let suspends = walk::any_suspends(exprs.iter().copied());
        let plain = exprs.iter().all(|expr| is_plain(expr));
        let width = keys.len() + input.columns.len();
        let mut sorter = Sorter::new(orders, width, self.left, cx);
        // With a limit, only the best rows are kept, and those as rows.
        let in_columns = plain && sorter.limit.is_none();
        let mut sorting: Option<Sorting> = None;
        let mut below = keys.first().filter(|_| sorter.limit.is_some()).and_then(|first| Bounded::new(input, first, cx));
        while let Some(batch) = self.input.next_batch(input, cx).await? {
            cx.cancel.go_on().await?;
            if let (Some(below), Some(worst)) = (&mut below, &sorter.worst) {
                below.tell(&worst[0], cx);
            }
            let batch = match batch {
                batch if batch.is_empty() => continue,
                // A scan without cached columns begins each page with a few rows.
                Batch::Rows(rows) if sorting.is_some() && value::row_size(&rows.datums) <= rows.len * NARROW_ROW_BYTES => {
                    Batch::Columns(ColumnBatch::from_rows(rows))
                }
                batch => batch,
            };
            let batch = match batch {
                Batch::Columns(columns) if plain => {
                    let keyed = keyed(&exprs, columns, cx)?;
                    if !in_columns {
                        sorter.push_columns(&keyed)?;
                        continue;
                    }
                    let mut chunk = sorting.take().unwrap_or_else(|| sorter.begin_columns(cx));
                    if chunk.push(keyed) {
                        sorting = Some(chunk);
                    } else {
                        sorter.spill_columns(chunk)?;
                    }
                    continue;
                }
                batch => batch.into_rows(),
            };
            if let Some(chunk) = sorting.take() {
                sorter.push_all(chunk)?;
            }
            if suspends {
                for row in batch.rows() {
                    let mut keyed = key_exprs(keys, row, cx).await?;
                    keyed.extend_from_slice(row);
                    sorter.push(keyed)?;
                }
                continue;
            }
            let mut ecx = cx.eval();
            for row in batch.rows() {
                let mut keyed = Vec::with_capacity(width);
                for expr in &exprs {
                    keyed.push(crate::exec::eval::eval(expr, row, &mut ecx)?);
                }
                keyed.extend_from_slice(row);
                sorter.push(keyed)?;
            }
        }
        match sorting {
            Some(all) if sorter.is_empty() => return all.finish().map(Sorted::Columns),
            Some(last) if sorter.runs.is_empty() => sorter.push_all(last)?,
            Some(last) => sorter.spill_columns(last)?,
            None => {}
        }
        sorter.finish()
    }
}

#[async_trait]
impl Columnar for Sort {
    async fn batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let Node::Sort { input, keys, limit } = &plan.node else { return Err(mismatch()) };
        if self.sorted.is_none() {
            if let Some(limit) = limit {
                self.left = count_of(limit, cx).await?;
            }
            self.sorted = Some(self.consume(input, keys, cx).await?);
        }
        let Some(sorted) = &mut self.sorted else { return Ok(None) };
        let wanted = self.left.map_or(usize::MAX, |left| usize::try_from(left).unwrap_or(usize::MAX));
        let batch = match sorted {
            Sorted::Columns(columns) => columns.next(wanted.min(SORTED_COLUMN_ROWS.get())).map(Batch::Columns),
            Sorted::Merge(merge) => {
                let mut batch = RowBatch::with_capacity(plan.columns.len(), wanted.min(BATCH_ROWS));
                while !batch.is_full() && batch.len < wanted && merge.next_into(keys.len(), &mut batch.datums)? {
                    batch.len += 1;
                }
                (!batch.is_empty()).then_some(Batch::Rows(batch))
            }
            rows => {
                let mut batch = RowBatch::with_capacity(plan.columns.len(), 64);
                while !batch.is_full() && batch.len < wanted {
                    let Some(row) = rows.next()? else { break };
                    batch.push_owned(row.into_iter().skip(keys.len()));
                }
                (!batch.is_empty()).then_some(Batch::Rows(batch))
            }
        };
        if let (Some(left), Some(batch)) = (&mut self.left, &batch) {
            *left -= batch.len() as u64;
        }
        Ok(batch)
    }

    fn rest(&mut self) -> &mut Rest {
        &mut self.rest
    }
}
