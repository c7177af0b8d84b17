//! Window functions over input sorted by partition and order keys: a partition is collected, every call computed over it, and its rows handed on with
//! one more column per call. Where no call looks ahead, rows go through instead (`running.rs`).

use async_trait::async_trait;

use super::basic::mismatch;
use super::sliding::SlidingAggregate;
use super::window_frame::{Bounds, Peers, frames};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::memory::Reservation;
use crate::exec::routine::{self, WindowPartition};
use crate::exec::{Operator, cancel, subquery, value, walk};
use crate::functions::{Accumulator, FunctionBody};
use crate::plan::expr::Expr;
use crate::plan::logical::volatile;
use crate::plan::node::{FrameBound, Node, Plan, SortKey, WindowCall};
use crate::plan::routine::Callee;
use crate::types::Datum;

/// What needs the memory, as an error names it.
const PARTITION: &str = "A window partition";
/// Smaller results take memory in proportion to the rows, which are charged. Larger ones, such as arrays, may grow with their frames.
const SMALL_RESULT_BYTES: usize = 256;

/// State of a `Window`.
pub(crate) struct Window {
    input: Box<dyn Operator>,
    /// Rows of the partition at hand, and what was computed over them.
    rows: RowBatch,
    computed: RowBatch,
    /// Input read beyond it.
    ahead: Option<(RowBatch, RowBatch, usize)>,
    reservation: Option<Reservation>,
    output: std::vec::IntoIter<RowBatch>,
    /// Rows of short partitions that go out together.
    gathered: RowBatch,
    done: bool,
}

/// Where in the computed row things stand: `partition ++ order ++ (args ++ filter) of each call`.
pub(super) struct Layout<'p> {
    pub exprs: Vec<&'p Expr>,
    /// How many of them are partition keys.
    pub partition: usize,
    /// First argument of each call, number of arguments, filter.
    pub calls: Vec<(usize, usize, Option<usize>)>,
}

pub(super) fn layout<'p>(partition: &'p [Expr], order: &'p [SortKey], calls: &'p [WindowCall]) -> Layout<'p> {
    let mut exprs: Vec<&Expr> = partition.iter().chain(order.iter().map(|k| &k.expr)).collect();
    let mut places = Vec::with_capacity(calls.len());
    for call in calls {
        let first = exprs.len();
        exprs.extend(call.args.iter().chain(&call.filter));
        places.push((first, call.args.len(), call.filter.as_ref().map(|_| first + call.args.len())));
    }
    Layout { exprs, partition: partition.len(), calls: places }
}

impl Window {
    /// Over a sorted input.
    pub fn new(input: Box<dyn Operator>) -> Self {
        Window {
            input,
            rows: RowBatch::new(0),
            computed: RowBatch::new(0),
            ahead: None,
            reservation: None,
            output: Vec::new().into_iter(),
            gathered: RowBatch::new(0),
            done: false,
        }
    }

    /// Collects the next partition; answers whether there is one.
    async fn collect(&mut self, input: &Plan, layout: &Layout<'_>, cx: &mut ExecContext<'_>) -> Result<bool> {
        let suspends = walk::any_suspends(layout.exprs.iter().copied());
        let mut reservation = cx.memory.reservation();
        self.rows = RowBatch::new(input.columns.len());
        self.computed = RowBatch::new(layout.exprs.len());
        loop {
            let (batch, computed, mut at) = match self.ahead.take() {
                Some(ahead) => ahead,
                None => match self.input.next(input, cx).await? {
                    None => break,
                    Some(batch) => {
                        let computed = subquery::project(&layout.exprs, suspends, &batch, cx).await?;
                        (batch, computed, 0)
                    }
                },
            };
            while at < batch.len {
                let row = computed.row(at);
                if self.computed.len > 0 && !value::equal_rows(&self.computed.row(0)[..layout.partition], &row[..layout.partition]) {
                    self.ahead = Some((batch, computed, at));
                    self.reservation = Some(reservation);
                    return Ok(true);
                }
                reservation.require(value::row_size(row) + value::row_size(batch.row(at)), PARTITION)?;
                self.rows.push(batch.row(at));
                self.computed.push(row);
                at += 1;
            }
            cx.cancel.go_on().await?;
        }
        self.reservation = Some(reservation);
        Ok(self.rows.len > 0)
    }

    /// Computes every call over the partition.
    async fn compute(
        &mut self,
        order: &[SortKey],
        calls: &[WindowCall],
        layout: &Layout<'_>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Vec<Vec<Datum>>> {
        let peers = Peers::of(&self.computed, layout.partition, order);
        let reservation = self.reservation.get_or_insert_with(|| cx.memory.reservation());
        let mut columns = Vec::with_capacity(calls.len());
        for (call, place) in calls.iter().zip(&layout.calls) {
            let column = match call.function.0.body {
                FunctionBody::Aggregate { .. } => {
                    let bounds = frames(&call.frame, &self.computed, layout.partition, order, &peers, cx).await?;
                    aggregate(call, &self.computed, *place, &bounds, reservation)?
                }
                FunctionBody::Executor => {
                    let bounds = frames(&call.frame, &self.computed, layout.partition, order, &peers, cx).await?;
                    Box::pin(user_aggregate(call, &self.computed, *place, &bounds, reservation, cx)).await?
                }
                _ => {
                    let needs_frame = matches!(call.function.0.name, "first_value" | "last_value" | "nth_value");
                    let bounds = match needs_frame {
                        true => frames(&call.frame, &self.computed, layout.partition, order, &peers, cx).await?,
                        false => Bounds::default(),
                    };
                    ranking(call, &self.computed, *place, &peers, &bounds)?
                }
            };
            columns.push(column);
        }
        Ok(columns)
    }
}

/// An aggregate over each row's frame.
fn aggregate(
    call: &WindowCall,
    computed: &RowBatch,
    (first, count, filter): (usize, usize, Option<usize>),
    bounds: &Bounds,
    reservation: &mut Reservation,
) -> Result<Vec<Datum>> {
    let feed = |accumulator: &mut dyn Accumulator, at: usize| -> Result<()> {
        let args = computed.row(at);
        let passes = filter.is_none_or(|f| matches!(args[f], Datum::Bool(true)));
        if passes { accumulator.update(&args[first..first + count]) } else { Ok(()) }
    };
    // EXCLUDE cuts a frame into parts, each of which moves forwards.
    let mut parts = bounds.stretches(0).iter().map(|_| SlidingAggregate::new(call)).collect::<Result<Vec<_>>>()?;
    let mut out: Vec<Datum> = Vec::with_capacity(computed.len);
    for row in 0..computed.len {
        cancel::check()?;
        let stretches = bounds.stretches(row);
        if row > 0 && stretches == bounds.stretches(row - 1) {
            out.push(out[row - 1].clone());
            continue;
        }
        let value = if let ([whole], [frame]) = (&mut parts[..], stretches) {
            whole.move_to(*frame, &feed)?;
            whole.finish()?
        } else {
            let mut accumulator = parts[0].empty();
            for (part, (from, to)) in parts.iter_mut().zip(stretches) {
                if accumulator.is_associative() {
                    part.move_to((*from, *to), &feed)?;
                    part.merge_into(&mut *accumulator)?;
                } else {
                    (*from..*to).try_for_each(|at| cancel::check().and_then(|()| feed(&mut *accumulator, at)))?;
                }
            }
            accumulator.finish()?
        };
        if value::size(&value) > SMALL_RESULT_BYTES {
            reservation.require(value::size(&value), PARTITION)?;
        }
        out.push(value);
    }
    Ok(out)
}

/// A user's aggregate over each row's frame. Its arguments are the routine and a row of values.
async fn user_aggregate(
    call: &WindowCall,
    computed: &RowBatch,
    (first, _, filter): (usize, usize, Option<usize>),
    frames: &Bounds,
    reservation: &mut Reservation,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Datum>> {
    let callee = Callee::of_call(call.function, &call.args).ok_or_else(|| SqlError::internal("a call without its aggregate"))?;
    let arguments =
        |row: &[Datum]| if filter.is_none_or(|f| matches!(row[f], Datum::Bool(true))) { row[first + 1].clone() } else { Datum::Null };
    let rows: Vec<Datum> = computed.rows().map(arguments).collect();
    // As in PostgreSQL, which would evaluate the arguments again to remove a row.
    let is_repeatable = |e: &Expr| !volatile(e) && !walk::any(e, &mut |part| matches!(part, Expr::Subquery { .. }));
    let may_remove_rows =
        !matches!(call.frame.start, FrameBound::UnboundedPreceding) && call.args.iter().chain(&call.filter).all(is_repeatable);
    let mut out = Vec::with_capacity(rows.len());
    let mut keep = |row: Vec<Datum>| reservation.require(value::row_size(&row), PARTITION).map(|()| out.extend(row));
    routine::fold_frames(&callee, &WindowPartition { rows: &rows, frames, may_remove_rows }, cx, &mut keep).await?;
    Ok(out)
}

fn integer(datum: &Datum) -> Option<i64> {
    match datum {
        Datum::Int2(v) => Some(i64::from(*v)),
        Datum::Int4(v) => Some(i64::from(*v)),
        Datum::Int8(v) => Some(*v),
        _ => None,
    }
}

/// In which of `n` parts of so many rows a row is, which is counted from 0.
pub(super) fn tile(row: i64, rows: i64, n: i64) -> Datum {
    let (size, larger) = (rows / n, rows % n);
    let tile = if row < larger * (size + 1) { row / (size + 1) } else { larger + (row - larger * (size + 1)) / size.max(1) };
    Datum::Int4((tile + 1) as i32)
}

/// The window functions proper.
fn ranking(
    call: &WindowCall,
    computed: &RowBatch,
    (first, count, _): (usize, usize, Option<usize>),
    peers: &Peers,
    bounds: &Bounds,
) -> Result<Vec<Datum>> {
    let rows = computed.len;
    let arg = |row: usize, n: usize| if n < count { computed.row(row)[first + n].clone() } else { Datum::Null };
    let total = rows as f64;
    let mut out = Vec::with_capacity(rows);
    for row in 0..rows {
        cancel::check()?;
        let (peer_start, peer_end) = peers.range(row);
        out.push(match call.function.0.name {
            "row_number" => Datum::Int8(row as i64 + 1),
            "rank" => Datum::Int8(peer_start as i64 + 1),
            "dense_rank" => Datum::Int8(peers.group(row) as i64 + 1),
            "percent_rank" => Datum::Float8(if rows <= 1 { 0.0 } else { peer_start as f64 / (total - 1.0) }),
            "cume_dist" => Datum::Float8(peer_end as f64 / total),
            "ntile" => match integer(&arg(0, 0)) {
                None => Datum::Null,
                Some(n) if n <= 0 => {
                    return Err(SqlError::new(SqlState::of("22014"), "argument of ntile must be greater than zero"));
                }
                Some(n) => tile(row as i64, rows as i64, n),
            },
            name @ ("lag" | "lead") => {
                let offset = if count > 1 { integer(&arg(row, 1)) } else { Some(1) };
                match offset {
                    None => Datum::Null,
                    Some(offset) => {
                        let offset = if name == "lag" { offset.checked_neg() } else { Some(offset) };
                        let at = offset
                            .and_then(|o| (row as i64).checked_add(o))
                            .and_then(|at| usize::try_from(at).ok())
                            .filter(|at| *at < rows);
                        at.map_or_else(|| arg(row, 2), |at| arg(at, 0))
                    }
                }
            }
            name @ ("first_value" | "last_value" | "nth_value") => {
                let at = match name {
                    "first_value" => bounds.nth(row, 0),
                    "last_value" => bounds.last(row),
                    _ => match integer(&arg(row, 1)) {
                        None => None,
                        Some(n) if n <= 0 => {
                            return Err(SqlError::new(SqlState::of("22016"), "argument of nth_value must be greater than zero"));
                        }
                        Some(n) => bounds.nth(row, n as usize - 1),
                    },
                };
                at.map_or(Datum::Null, |at| arg(at, 0))
            }
            other => return Err(SqlError::unsupported(format!("window function {other}()"))),
        });
    }
    Ok(out)
}

#[async_trait]
impl Operator for Window {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::Window { input, partition, order, calls } = &plan.node else { return Err(mismatch()) };
        loop {
            if let Some(batch) = self.output.next() {
                return Ok(Some(batch));
            }
            let mut batch = std::mem::replace(&mut self.gathered, RowBatch::new(plan.columns.len()));
            batch.width = plan.columns.len();
            if self.done || batch.len as u64 >= cx.pace.wanted.max(1) {
                return Ok((!batch.is_empty()).then_some(batch));
            }
            let layout = layout(partition, order, calls);
            if !self.collect(input, &layout, cx).await? {
                self.done = true;
                self.gathered = batch;
                continue;
            }
            let columns = self.compute(order, calls, &layout, cx).await?;
            let mut batches = Vec::new();
            for (at, row) in self.rows.rows().enumerate() {
                batch.push_owned(row.iter().cloned().chain(columns.iter().map(|c| c[at].clone())));
                if batch.is_full() {
                    batches.push(std::mem::replace(&mut batch, RowBatch::new(plan.columns.len())));
                }
            }
            self.gathered = batch;
            self.output = batches.into_iter();
        }
    }
}
