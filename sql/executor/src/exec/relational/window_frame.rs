//! Window frames: for each row of a partition, the stretch of rows that its call sees.

use std::sync::Arc;

use super::sort::{Order, compare_orders};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::eval::invoke;
use crate::exec::{cancel, subquery};
use crate::functions::resolve_operator;
use crate::plan::node::{Frame, FrameBound, FrameExclusion, FrameUnit, SortKey};
use crate::types::{DataType, Datum, Interval, Numeric};

/// Groups of rows with equal order keys.
pub(crate) struct Peers {
    /// First row of each group, and the number of rows at the end.
    starts: Vec<usize>,
    /// Group of each row.
    groups: Vec<usize>,
}

impl Peers {
    /// The peers of a partition. Without order keys all rows are peers.
    pub fn of(computed: &RowBatch, partition: usize, order: &[SortKey]) -> Self {
        let orders: Vec<Order> = order.iter().map(Order::of).collect();
        let mut peers = Peers { starts: Vec::new(), groups: Vec::with_capacity(computed.len) };
        for row in 0..computed.len {
            let keys = |row: usize| &computed.row(row)[partition..partition + orders.len()];
            if row == 0 || compare_orders(&orders, keys(row - 1), keys(row)).is_ne() {
                peers.starts.push(row);
            }
            peers.groups.push(peers.starts.len() - 1);
        }
        peers.starts.push(computed.len);
        peers
    }
    /// The group of a row.
    pub fn group(&self, row: usize) -> usize {
        self.groups[row]
    }
    /// First row of the group of a row, and first row past it.
    pub fn range(&self, row: usize) -> (usize, usize) {
        let group = self.groups[row];
        (self.starts[group], self.starts[group + 1])
    }
    fn count(&self) -> usize {
        self.starts.len() - 1
    }
}

/// Rows from the first to before the second; none if they are equal.
pub type Stretch = (usize, usize);

/// The frame of each row.
#[derive(Default)]
pub struct Bounds {
    frames: Vec<Stretch>,
    /// With EXCLUDE: what is left of each frame.
    parts: Option<Vec<[Stretch; 3]>>,
}

impl Bounds {
    /// The stretches of a row's frame, in order.
    pub fn stretches(&self, row: usize) -> &[Stretch] {
        match &self.parts {
            Some(parts) => &parts[row],
            None => std::slice::from_ref(&self.frames[row]),
        }
    }

    /// The `n`th row of a row's frame, counted from 0.
    pub fn nth(&self, row: usize, mut n: usize) -> Option<usize> {
        for (from, to) in self.stretches(row) {
            if n < to - from {
                return Some(from + n);
            }
            n -= to - from;
        }
        None
    }

    /// The last row of a row's frame.
    pub fn last(&self, row: usize) -> Option<usize> {
        self.stretches(row).iter().rev().find(|(from, to)| from < to).map(|(_, to)| to - 1)
    }
}

/// A frame without the rows that are excluded.
fn without(exclude: FrameExclusion, (from, to): Stretch, row: usize, (first, past): Stretch) -> [Stretch; 3] {
    let (first, past) = if exclude == FrameExclusion::CurrentRow { (row, row + 1) } else { (first, past) };
    let inside = |a: usize, b: usize| {
        let (a, b) = (a.max(from), b.min(to));
        (a, b.max(a))
    };
    let current = if exclude == FrameExclusion::Ties { inside(row, row + 1) } else { (row, row) };
    [inside(from, first), current, inside(past, to)]
}

/// A bound with its offset computed.
enum Bound {
    UnboundedPreceding,
    Preceding(Datum, DataType),
    CurrentRow,
    Following(Datum, DataType),
    UnboundedFollowing,
}

async fn settle(bound: &FrameBound, start: bool, unit: FrameUnit, cx: &mut ExecContext<'_>) -> Result<Bound> {
    let which = if start { "starting" } else { "ending" };
    Ok(match bound {
        FrameBound::UnboundedPreceding => Bound::UnboundedPreceding,
        FrameBound::UnboundedFollowing => Bound::UnboundedFollowing,
        FrameBound::CurrentRow => Bound::CurrentRow,
        FrameBound::Preceding(expr) | FrameBound::Following(expr) => {
            let offset = subquery::eval_suspending(expr, &[], cx).await?;
            if matches!(offset, Datum::Null) {
                return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, format!("frame {which} offset must not be null")));
            }
            let negative = match &offset {
                Datum::Int2(v) => *v < 0,
                Datum::Int4(v) => *v < 0,
                Datum::Int8(v) => *v < 0,
                Datum::Float8(v) => *v < 0.0 || v.is_nan(),
                Datum::Numeric(v) => v.signum() < 0 || v.is_nan(),
                Datum::Interval(_) => offset.compare(&Datum::Interval(Interval::default())).is_lt(),
                _ => false,
            };
            if negative {
                let message = match unit {
                    FrameUnit::Range => "invalid preceding or following size in window function".to_owned(),
                    _ => format!("frame {which} offset must not be negative"),
                };
                return Err(SqlError::new(SqlState::of("22013"), message));
            }
            match bound {
                FrameBound::Preceding(_) => Bound::Preceding(offset, expr.ty()),
                _ => Bound::Following(offset, expr.ty()),
            }
        }
    })
}

fn count(offset: &Datum) -> usize {
    let count = match offset {
        Datum::Int2(v) => i64::from(*v),
        Datum::Int4(v) => i64::from(*v),
        Datum::Int8(v) => *v,
        _ => 0,
    };
    usize::try_from(count).unwrap_or(0)
}

/// The frames of all rows of a partition.
pub(crate) async fn frames(
    frame: &Frame,
    computed: &RowBatch,
    partition: usize,
    order: &[SortKey],
    peers: &Peers,
    cx: &mut ExecContext<'_>,
) -> Result<Bounds> {
    let start = settle(&frame.start, true, frame.unit, cx).await?;
    let end = settle(&frame.end, false, frame.unit, cx).await?;
    let mut out = Vec::with_capacity(computed.len);
    for row in 0..computed.len {
        cancel::check()?;
        let (from, to) = match frame.unit {
            FrameUnit::Rows => (rows_bound(&start, row, computed.len, true), rows_bound(&end, row, computed.len, false)),
            FrameUnit::Groups => (groups_bound(&start, row, peers, true), groups_bound(&end, row, peers, false)),
            FrameUnit::Range => (
                range_bound(&start, row, computed, partition, order, peers, true, cx)?,
                range_bound(&end, row, computed, partition, order, peers, false, cx)?,
            ),
        };
        let from = from.min(computed.len);
        out.push((from, to.min(computed.len).max(from)));
    }
    let parts = frame
        .exclude
        .map(|exclude| out.iter().enumerate().map(|(row, stretch)| without(exclude, *stretch, row, peers.range(row))).collect());
    Ok(Bounds { frames: out, parts })
}

fn rows_bound(bound: &Bound, row: usize, rows: usize, start: bool) -> usize {
    let past = usize::from(!start);
    match bound {
        Bound::UnboundedPreceding => 0,
        Bound::UnboundedFollowing => rows,
        Bound::CurrentRow => row + past,
        Bound::Preceding(n, _) => (row + past).saturating_sub(count(n)),
        Bound::Following(n, _) => (row + past).saturating_add(count(n)),
    }
}

fn groups_bound(bound: &Bound, row: usize, peers: &Peers, start: bool) -> usize {
    let group = peers.group(row);
    let edge = |group: Option<usize>| match group {
        // Before the first group: nothing of it is inside.
        None => 0,
        Some(group) if group >= peers.count() => peers.starts[peers.count()],
        Some(group) => peers.starts[if start { group } else { group + 1 }],
    };
    match bound {
        Bound::UnboundedPreceding => 0,
        Bound::UnboundedFollowing => peers.starts[peers.count()],
        Bound::CurrentRow => edge(Some(group)),
        Bound::Preceding(n, _) => edge(group.checked_sub(count(n))),
        Bound::Following(n, _) => edge(group.checked_add(count(n))),
    }
}

/// RANGE: by value. Rows whose key is NULL are framed by their peers.
#[allow(clippy::too_many_arguments)]
fn range_bound(
    bound: &Bound,
    row: usize,
    computed: &RowBatch,
    partition: usize,
    order: &[SortKey],
    peers: &Peers,
    start: bool,
    cx: &mut ExecContext<'_>,
) -> Result<usize> {
    let (peer_start, peer_end) = peers.range(row);
    let (offset, offset_ty, preceding) = match bound {
        Bound::UnboundedPreceding => return Ok(0),
        Bound::UnboundedFollowing => return Ok(computed.len),
        Bound::CurrentRow => return Ok(if start { peer_start } else { peer_end }),
        Bound::Preceding(n, ty) => (n, *ty, true),
        Bound::Following(n, ty) => (n, *ty, false),
    };
    let Some(key) = order.first() else { return Err(SqlError::internal("RANGE with an offset needs an ORDER BY column")) };
    let value = &computed.row(row)[partition];
    if matches!(value, Datum::Null) {
        return Ok(if start { peer_start } else { peer_end });
    }
    let is_added = preceding == key.descending;
    if is_opposite_infinity(&widened(value), offset, is_added) {
        return Ok(if start { non_null_start(computed, partition) } else { non_null_end(computed, partition) });
    }
    // Preceding means smaller in an ascending order, greater in a descending one.
    let limit = moved(&widened(value), offset, offset_ty, is_added, cx);
    let limit = match limit {
        Ok(limit) => limit,
        // Past what the type holds: no row lies beyond.
        Err(e) if e.code == SqlState::NUMERIC_VALUE_OUT_OF_RANGE || e.code == SqlState::DATETIME_FIELD_OVERFLOW => {
            return Ok(if preceding { non_null_start(computed, partition) } else { non_null_end(computed, partition) });
        }
        Err(e) => return Err(e),
    };
    // An infinite distance from the infinite value on the other side: every row is as near.
    let limit = match (&limit, start == key.descending) {
        (Datum::Float8(v), up) if v.is_nan() && !is_nan(value) => Datum::Float8(if up { f64::INFINITY } else { f64::NEG_INFINITY }),
        (Datum::Numeric(v), up) if v.is_nan() && !is_nan(value) => {
            Datum::Numeric(Arc::new(if up { Numeric::Infinity } else { Numeric::NegInfinity }))
        }
        _ => limit,
    };
    let order = Order::of(key);
    let mut at = first_where(computed.len, |at| {
        let ordering = order.compare(&widened(&computed.row(at)[partition]), &limit);
        if start { ordering.is_ge() } else { ordering.is_gt() }
    });
    // NULLs are no values: a bound by value stops before them.
    at = at.clamp(non_null_start(computed, partition), non_null_end(computed, partition));
    Ok(at)
}

/// A key in the type in which offsets are added to it: half a day before a date is no date.
fn widened(value: &Datum) -> Datum {
    const DAY: i64 = 86_400_000_000;
    match value {
        Datum::Int2(n) => Datum::Int8(i64::from(*n)),
        Datum::Int4(n) => Datum::Int8(i64::from(*n)),
        Datum::Float4(f) => Datum::Float8(f64::from(*f)),
        // Infinite dates saturate to the infinite timestamps.
        Datum::Date(days) => Datum::Timestamp(i64::from(*days).saturating_mul(DAY)),
        other => other.clone(),
    }
}

/// A key plus or minus an offset.
fn moved(value: &Datum, offset: &Datum, offset_ty: DataType, is_added: bool, cx: &mut ExecContext<'_>) -> Result<Datum> {
    // A time of day does not wrap around at midnight here.
    let time = |at: i64, by: &Interval| if is_added { at.saturating_add(by.micros) } else { at.saturating_sub(by.micros) };
    match (value, offset) {
        (Datum::Time(at), Datum::Interval(by)) => Ok(Datum::Time(time(*at, by))),
        (Datum::TimeTz(at, zone), Datum::Interval(by)) => Ok(Datum::TimeTz(time(*at, by).clamp(i64::MIN / 2, i64::MAX / 2), *zone)),
        _ => {
            let function = resolve_operator(if is_added { "+" } else { "-" }, Some(value.natural_type()), offset_ty)?.call.def;
            invoke(function, &[value.clone(), offset.clone()], &mut cx.eval())
        }
    }
}

/// Whether an infinite interval leads away from an infinite key. Every row is then within that distance.
fn is_opposite_infinity(value: &Datum, offset: &Datum, is_added: bool) -> bool {
    matches!(offset, Datum::Interval(offset) if !offset.is_finite())
        && match value {
            Datum::Timestamp(t) | Datum::TimestampTz(t) => *t == if is_added { i64::MIN } else { i64::MAX },
            Datum::Interval(i) => *i == Interval::infinite(!is_added),
            _ => false,
        }
}

fn is_nan(value: &Datum) -> bool {
    match value {
        Datum::Float4(v) => v.is_nan(),
        Datum::Float8(v) => v.is_nan(),
        Datum::Numeric(v) => v.is_nan(),
        _ => false,
    }
}

/// The first row for which `test` holds, which then holds for all after it.
fn first_where(rows: usize, test: impl Fn(usize) -> bool) -> usize {
    let (mut low, mut high) = (0, rows);
    while low < high {
        let middle = (low + high) / 2;
        if test(middle) { high = middle } else { low = middle + 1 }
    }
    low
}

fn is_null(computed: &RowBatch, partition: usize, row: usize) -> bool {
    matches!(computed.row(row)[partition], Datum::Null)
}

fn non_null_start(computed: &RowBatch, partition: usize) -> usize {
    if computed.len == 0 || !is_null(computed, partition, 0) {
        0
    } else {
        first_where(computed.len, |at| !is_null(computed, partition, at))
    }
}

fn non_null_end(computed: &RowBatch, partition: usize) -> usize {
    if computed.len == 0 || !is_null(computed, partition, computed.len - 1) || is_null(computed, partition, 0) {
        computed.len
    } else {
        first_where(computed.len, |at| is_null(computed, partition, at))
    }
}
