//! Window functions that need little of the rows to come (the next few of them, where their peers or their partition end): rows go through, and a partition need not
//! fit into memory.
//!
//! ```text
//!   row ──▶ waits for the end of its peers ──▶ waits for the end of its partition ──▶ out
//!                only if a call's frame ends there          (spills)
//! ```
//! These are aggregates and `first_value`, `last_value` over frames that begin with the partition and end with the row, its peers or the partition, aggregates over a few
//! rows up to the row, ranks and shares of them, and `lag` and `lead` by a constant. All others have a partition collected (`window.rs`).

use std::collections::VecDeque;

use async_trait::async_trait;
use meridian_clock::thresholds::{self, STREAMED_WINDOW_OFFSET, Threshold};

use super::basic::mismatch;
use super::ranks::Numbers;
use super::sliding::SlidingAggregate;
use super::sort::{Order, compare_orders};
use super::window::{Layout, layout, tile};
use crate::error::{Result, SqlError};
use crate::exec::batch::{BATCH_ROWS, RowBatch};
use crate::exec::context::ExecContext;
use crate::exec::memory::Reservation;
use crate::exec::spill::RowStore;
use crate::exec::{Operator, cancel, subquery, value, walk};
use crate::functions::{Accumulator, FunctionBody};
use crate::plan::expr::Expr;
use crate::plan::node::{FrameBound, FrameUnit, Node, Plan, SortKey, WindowCall};
use crate::types::{DataType, Datum};

const WINDOW_LATE_ROWS: Threshold<usize> = thresholds::WINDOW_LATE_ROWS.lowered_if(cfg!(test));
const WINDOW_WAITING_ROWS: Threshold<usize> = thresholds::WINDOW_WAITING_ROWS.lowered_if(cfg!(test));

/// Up to where a call looks, and so when its value is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Row,
    Peers,
    Partition,
}

/// What a call does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    /// `row_number`, `rank`, `dense_rank`.
    Rank,
    Lag(usize),
    Lead(usize),
    First,
    Last(End),
    Aggregate(End),
    /// An aggregate over so many rows before the row, and the row.
    Moving(usize),
    /// `percent_rank`. This and the next two are made of numbers, once the rows of the partition are counted.
    PercentRank,
    /// `cume_dist`.
    CumeDist,
    /// `ntile`.
    Tile(i64),
}

/// A constant number of rows.
fn count(expr: &Expr) -> Option<usize> {
    let Expr::Const { value, .. } = expr else { return None };
    usize::try_from(value.as_i64()?).ok().filter(|rows| *rows <= STREAMED_WINDOW_OFFSET.get())
}

impl Way {
    /// `None`: it is none of these. `is_ordered`: there is an ORDER BY, without which all rows of a partition are peers.
    fn of(call: &WindowCall, is_ordered: bool) -> Option<Way> {
        let frame = &call.frame;
        let end = match (&frame.start, &frame.end, frame.unit) {
            _ if frame.exclude.is_some() => None,
            (FrameBound::UnboundedPreceding, FrameBound::UnboundedFollowing, _) => Some(End::Partition),
            (FrameBound::UnboundedPreceding, FrameBound::CurrentRow, FrameUnit::Rows) => Some(End::Row),
            (FrameBound::UnboundedPreceding, FrameBound::CurrentRow, _) => Some(if is_ordered { End::Peers } else { End::Partition }),
            _ => None,
        };
        match (call.function.0.body, call.function.0.name) {
            // Aggregates that keep their rows need a partition that is counted against memory.
            (FunctionBody::Aggregate { partial: [], .. }, _) => None,
            (FunctionBody::Aggregate { .. }, _) => match (&frame.start, &frame.end, frame.unit) {
                (FrameBound::Preceding(rows), FrameBound::CurrentRow, FrameUnit::Rows) if frame.exclude.is_none() => {
                    count(rows).map(Way::Moving)
                }
                _ => end.map(Way::Aggregate),
            },
            (_, "row_number" | "rank" | "dense_rank") => Some(Way::Rank),
            (_, "percent_rank") => Some(Way::PercentRank),
            (_, "cume_dist") => Some(Way::CumeDist),
            (_, "ntile") => match call.args.first() {
                Some(Expr::Const { value, .. }) => value.as_i64().filter(|tiles| *tiles > 0).map(Way::Tile),
                _ => None,
            },
            (_, "first_value") => end.map(|_| Way::First),
            (_, "last_value") => end.map(Way::Last),
            (_, "lag") => call.args.get(1).map_or(Some(1), count).map(Way::Lag),
            (_, "lead") => call.args.get(1).map_or(Some(1), count).map(Way::Lead),
            _ => None,
        }
    }

    fn end(self) -> End {
        match self {
            Way::Rank | Way::Lag(_) | Way::Lead(_) | Way::First | Way::Moving(_) => End::Row,
            Way::Last(end) | Way::Aggregate(end) => end,
            Way::PercentRank | Way::CumeDist | Way::Tile(_) => End::Partition,
        }
    }

    /// Whether its value changes there.
    fn ends_at(self, end: End) -> bool {
        self.end() == end || (self == Way::CumeDist && end == End::Peers)
    }

    /// Its value by what a row has so far and by the partition's rows; `None`: it does not depend on these.
    fn of_total(self, so_far: &Datum, total: i64) -> Option<Datum> {
        let number = so_far.as_i64().unwrap_or(0);
        match self {
            Way::PercentRank => Some(Datum::Float8(if total <= 1 { 0.0 } else { (number - 1) as f64 / (total - 1) as f64 })),
            Way::CumeDist => Some(Datum::Float8(number as f64 / total as f64)),
            Way::Tile(tiles) => Some(tile(number - 1, total, tiles)),
            _ => None,
        }
    }
}

/// Whether all calls of a window are of this kind. Rows do not wait for later ones and for the end of their peers at once.
pub(crate) fn are_running(order: &[SortKey], calls: &[WindowCall]) -> bool {
    let ways: Option<Vec<Way>> = calls.iter().map(|call| Way::of(call, !order.is_empty())).collect();
    ways.is_some_and(|ways| !ways.iter().any(|way| matches!(way, Way::Lead(_))) || !ways.iter().any(|way| way.ends_at(End::Peers)))
}

/// What a call has seen of a partition.
enum State {
    Nothing,
    Value(Datum),
    Values(VecDeque<Datum>),
    Frame(Box<MovingFrame>),
    Accumulator(Box<dyn Accumulator>),
}

/// An aggregate over the last rows.
struct MovingFrame {
    /// Their arguments; `None`: the filter leaves the row out.
    rows: VecDeque<Option<Vec<Datum>>>,
    /// The position of the first in its partition.
    first: usize,
    aggregate: SlidingAggregate,
}

/// One call and its place in the computed row.
struct Running<'p> {
    way: Way,
    call: &'p WindowCall,
    first: usize,
    count: usize,
    filter: Option<usize>,
}

impl Running<'_> {
    fn accumulator(&self) -> Result<Box<dyn Accumulator>> {
        let FunctionBody::Aggregate { new, .. } = self.call.function.0.body else { return Err(SqlError::internal("not an aggregate")) };
        let types: Vec<DataType> = self.call.args.iter().map(Expr::ty).collect();
        Ok(new(&types))
    }

    fn start(&self) -> Result<State> {
        Ok(match self.way {
            Way::Aggregate(_) => State::Accumulator(self.accumulator()?),
            Way::Moving(_) => {
                State::Frame(Box::new(MovingFrame { rows: VecDeque::new(), first: 0, aggregate: SlidingAggregate::new(self.call)? }))
            }
            Way::Lag(_) => State::Values(VecDeque::new()),
            _ => State::Nothing,
        })
    }

    /// Takes in a row; answers its value, which is NULL if it is not known yet.
    fn feed(&self, state: &mut State, row: &[Datum], numbers: Numbers) -> Result<Datum> {
        let args = &row[self.first..self.first + self.count];
        let passes = || self.filter.is_none_or(|filter| matches!(row[filter], Datum::Bool(true)));
        let arg = |n: usize| args.get(n).cloned().unwrap_or(Datum::Null);
        Ok(match (self.way, state) {
            (Way::PercentRank, _) => Datum::Int8(numbers.of("rank")),
            (Way::Tile(_), _) => Datum::Int8(numbers.of("row_number")),
            (Way::CumeDist, _) => Datum::Null,
            (Way::Rank, _) => Datum::Int8(numbers.of(self.call.function.0.name)),
            (Way::Lag(0) | Way::Lead(0), _) => arg(0),
            // Until a later row of the partition comes (`RunningWindow::look_back`).
            (Way::Lead(_), _) => arg(2),
            (Way::Lag(rows), State::Values(values)) => {
                let found = if values.len() == rows { values.pop_front() } else { None };
                values.push_back(arg(0));
                found.unwrap_or_else(|| arg(2))
            }
            (Way::First, State::Value(value)) => value.clone(),
            (Way::First, state) => {
                *state = State::Value(arg(0));
                arg(0)
            }
            (Way::Last(end), state) => {
                *state = State::Value(arg(0));
                if end == End::Row { arg(0) } else { Datum::Null }
            }
            (Way::Aggregate(end), State::Accumulator(accumulator)) => {
                if passes() {
                    accumulator.update(args)?;
                }
                if end == End::Row { accumulator.finish()? } else { Datum::Null }
            }
            (Way::Moving(before), State::Frame(frame)) => {
                let MovingFrame { rows, first, aggregate } = &mut **frame;
                if rows.len() > before {
                    rows.pop_front();
                    *first += 1;
                }
                rows.push_back(passes().then(|| args.to_vec()));
                let feed = |accumulator: &mut dyn Accumulator, at: usize| {
                    rows[at - *first].as_ref().map_or(Ok(()), |args| accumulator.update(args))
                };
                aggregate.move_to((*first, *first + rows.len()), &feed)?;
                aggregate.finish()?
            }
            (Way::Lag(_) | Way::Aggregate(_) | Way::Moving(_), _) => return Err(SqlError::internal("a window function without its state")),
        })
    }

    /// The value as of the last row.
    fn finish(&self, state: &State) -> Result<Datum> {
        match state {
            State::Accumulator(accumulator) => accumulator.finish(),
            State::Value(value) => Ok(value.clone()),
            State::Nothing | State::Values(_) | State::Frame(_) => Ok(Datum::Null),
        }
    }
}

/// Input read beyond the row at hand: rows, what was computed over them, and the next one.
type Ahead = (RowBatch, RowBatch, usize);

/// State of such a `Window`.
pub(crate) struct RunningWindow {
    input: Box<dyn Operator>,
    ahead: Option<Ahead>,
    /// Partition and order keys of the last row.
    last: Option<Vec<Datum>>,
    numbers: Numbers,
    states: Vec<State>,
    /// Rows whose peers go on, or to which later rows give values, with a value for each call.
    open: RowBatch,
    held: Option<Reservation>,
    /// Rows whose partition goes on, those of `waiting` aside.
    store: Option<RowStore>,
    waiting: RowBatch,
    /// Rows of a partition that is over, and what its calls give for the whole of it.
    closed: Option<(RowStore, Vec<Datum>)>,
    out: RowBatch,
    done: bool,
}

/// What does not change while a window is computed.
struct WindowLayout<'p> {
    layout: Layout<'p>,
    orders: Vec<Order>,
    calls: Vec<Running<'p>>,
    /// Columns of the input.
    width: usize,
    /// Some call looks up to there.
    to_peers: bool,
    to_partition: bool,
    /// Later rows that some call looks at.
    late: usize,
}

impl<'p> WindowLayout<'p> {
    fn new(plan: &'p Plan) -> Result<(Self, &'p Plan)> {
        let Node::Window { input, partition, order, calls } = &plan.node else { return Err(mismatch()) };
        let layout = layout(partition, order, calls);
        let running = |(call, (first, count, filter)): (&'p WindowCall, &(usize, usize, Option<usize>))| {
            let way = Way::of(call, !order.is_empty()).ok_or_else(mismatch)?;
            Ok(Running { way, call, first: *first, count: *count, filter: *filter })
        };
        let calls = calls.iter().zip(&layout.calls).map(running).collect::<Result<Vec<_>>>()?;
        let ends = |end: End| calls.iter().any(|call| call.way.ends_at(end));
        let (to_peers, to_partition) = (ends(End::Peers), ends(End::Partition));
        let late = calls.iter().map(|call| if let Way::Lead(rows) = call.way { rows } else { 0 }).max().unwrap_or(0);
        let orders = order.iter().map(Order::of).collect();
        let shape = WindowLayout { orders, width: input.columns.len(), to_peers, to_partition, late, layout, calls };
        Ok((shape, &**input))
    }

    fn start(&self) -> Result<Vec<State>> {
        self.calls.iter().map(Running::start).collect()
    }

    /// Puts the values of calls that look up to `end` into some rows.
    fn fill(&self, end: End, values: &[Datum], rows: &mut RowBatch) {
        let places: Vec<usize> = (0..self.calls.len()).filter(|at| self.calls[*at].way.ends_at(end)).collect();
        for row in rows.datums.chunks_exact_mut(self.width + self.calls.len()) {
            for at in &places {
                let (value, so_far) = (&values[*at], &mut row[self.width + at]);
                let total = value.as_i64().filter(|_| end == End::Partition);
                let counted = total.and_then(|total| self.calls[*at].way.of_total(so_far, total));
                *so_far = counted.unwrap_or_else(|| value.clone());
            }
        }
    }

    /// Those values, and NULL for the other calls. `rows`: of the partition so far.
    fn values(&self, end: End, states: &[State], rows: i64) -> Result<Vec<Datum>> {
        let value = |(call, state): (&Running<'_>, &State)| match call.way {
            way if !way.ends_at(end) => Ok(Datum::Null),
            Way::PercentRank | Way::CumeDist | Way::Tile(_) => Ok(Datum::Int8(rows)),
            _ => call.finish(state),
        };
        self.calls.iter().zip(states).map(value).collect()
    }
}

impl RunningWindow {
    /// Over a sorted input.
    pub fn new(input: Box<dyn Operator>, plan: &Plan) -> Self {
        let rows = || RowBatch::new(plan.columns.len());
        RunningWindow {
            input,
            ahead: None,
            last: None,
            numbers: Numbers::default(),
            states: Vec::new(),
            open: rows(),
            held: None,
            store: None,
            waiting: rows(),
            closed: None,
            out: rows(),
            done: false,
        }
    }

    /// Goes on with rows until they are through, a partition is over, or enough are complete.
    fn take(&mut self, (rows, computed, mut at): Ahead, shape: &WindowLayout<'_>, cx: &ExecContext<'_>) -> Result<()> {
        let of_partition = shape.layout.partition;
        let of_keys = of_partition + shape.orders.len();
        while at < rows.len {
            let row = computed.row(at);
            let (is_within, is_peer) = match &self.last {
                None => (false, false),
                Some(last) => {
                    let is_within = value::equal_rows(&last[..of_partition], &row[..of_partition]);
                    (is_within, is_within && compare_orders(&shape.orders, &last[of_partition..], &row[of_partition..of_keys]).is_eq())
                }
            };
            if self.last.is_some() && !is_within {
                self.end_partition(shape, cx)?;
                self.ahead = Some((rows, computed, at));
                return Ok(());
            }
            if !is_peer {
                if shape.to_peers {
                    self.end_peers(shape, cx)?;
                }
                self.last = Some(row[..of_keys].to_vec());
            }
            if self.states.is_empty() {
                self.states = shape.start()?;
            }
            self.numbers = self.numbers.next(is_within, is_peer);
            self.look_back(row, shape);
            self.open.datums.extend_from_slice(rows.row(at));
            for (call, state) in shape.calls.iter().zip(&mut self.states) {
                self.open.datums.push(call.feed(state, row, self.numbers)?);
            }
            self.open.len += 1;
            at += 1;
            if shape.to_peers {
                let bytes = value::row_size(rows.row(at - 1));
                self.held.get_or_insert_with(|| cx.memory.reservation()).require(bytes, "The peers of a window's row")?;
            } else if shape.late == 0 || self.open.len >= WINDOW_LATE_ROWS.get() + 2 * shape.late {
                self.pass_on(shape.late, shape, cx)?;
            }
            if self.out.is_full() {
                break;
            }
        }
        self.ahead = (at < rows.len).then_some((rows, computed, at));
        Ok(())
    }

    /// Gives a row's values to the rows before it that look ahead to it.
    fn look_back(&mut self, row: &[Datum], shape: &WindowLayout<'_>) {
        for (number, call) in shape.calls.iter().enumerate() {
            if let Way::Lead(rows @ 1..) = call.way
                && let Some(before) = self.open.len.checked_sub(rows)
            {
                self.open.datums[before * self.open.width + shape.width + number] = row[call.first].clone();
            }
        }
    }

    /// Hands on the open rows, but the last ones that are to `stay`.
    fn pass_on(&mut self, stay: usize, shape: &WindowLayout<'_>, cx: &ExecContext<'_>) -> Result<()> {
        let to = if shape.to_partition { &mut self.waiting } else { &mut self.out };
        let rows = self.open.len.saturating_sub(stay);
        to.datums.extend(self.open.datums.drain(..rows * self.open.width));
        to.len += rows;
        self.open.len -= rows;
        if self.waiting.len >= WINDOW_WAITING_ROWS.get() {
            let rows = std::mem::replace(&mut self.waiting, RowBatch::new(self.open.width));
            self.store.get_or_insert_with(|| RowStore::new(rows.width, &cx.memory, &cx.spill)).push(rows)?;
        }
        Ok(())
    }

    fn end_peers(&mut self, shape: &WindowLayout<'_>, cx: &ExecContext<'_>) -> Result<()> {
        if self.open.is_empty() {
            return Ok(());
        }
        cancel::check()?;
        let values = shape.values(End::Peers, &self.states, self.numbers.of("row_number"))?;
        shape.fill(End::Peers, &values, &mut self.open);
        self.held = None;
        self.pass_on(0, shape, cx)
    }

    fn end_partition(&mut self, shape: &WindowLayout<'_>, cx: &ExecContext<'_>) -> Result<()> {
        self.end_peers(shape, cx)?;
        self.last = None;
        let states = std::mem::take(&mut self.states);
        if !shape.to_partition || states.is_empty() {
            return Ok(());
        }
        let values = shape.values(End::Partition, &states, self.numbers.of("row_number"))?;
        let mut rest = std::mem::replace(&mut self.waiting, RowBatch::new(self.open.width));
        match self.store.take() {
            Some(mut store) => {
                store.push(rest)?;
                store.rewind()?;
                self.closed = Some((store, values));
            }
            None => {
                shape.fill(End::Partition, &values, &mut rest);
                self.out.datums.append(&mut rest.datums);
                self.out.len += rest.len;
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Operator for RunningWindow {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let (shape, input) = WindowLayout::new(plan)?;
        let suspends = walk::any_suspends(shape.layout.exprs.iter().copied());
        let enough = usize::try_from(cx.pace.wanted).unwrap_or(usize::MAX).clamp(1, BATCH_ROWS);
        loop {
            cx.cancel.go_on().await?;
            if self.out.len >= enough || (self.done && self.closed.is_none()) {
                let out = std::mem::replace(&mut self.out, RowBatch::new(plan.columns.len()));
                return Ok((!out.is_empty()).then_some(out));
            }
            if let Some((store, values)) = &mut self.closed {
                match store.take_next()? {
                    Some(mut rows) => {
                        shape.fill(End::Partition, values, &mut rows);
                        self.out.datums.append(&mut rows.datums);
                        self.out.len += rows.len;
                    }
                    None => self.closed = None,
                }
                continue;
            }
            let ahead = match self.ahead.take() {
                Some(ahead) => Some(ahead),
                None => match self.input.next(input, cx).await? {
                    Some(rows) => {
                        let computed = subquery::project(&shape.layout.exprs, suspends, &rows, cx).await?;
                        Some((rows, computed, 0))
                    }
                    None => None,
                },
            };
            match ahead {
                Some(ahead) => self.take(ahead, &shape, cx)?,
                None => {
                    self.end_partition(&shape, cx)?;
                    self.done = true;
                }
            }
        }
    }
}
