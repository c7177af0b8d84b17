//! Sorting rows in columns: what moves are row numbers, each with the first eight bytes of its first key in a form that compares as a number.
//!
//! ```text
//!   integers, dates, times, numeric of one scale   the value, so that equal words are equal keys
//!   floats                                         their bits, turned so that they ascend; NaN above all
//!   values of a dictionary                         their rank in it
//!   other text                                     its first bytes: where they are equal, the strings are compared
//! ```
//! The order is that of [`Order::compare`], and rows with equal keys stay as they came.

use std::cmp::Ordering;
use std::sync::Arc;

use meridian_clock::thresholds::{self, Threshold};

use super::batch::Slot;
use super::column::{Column, Kind, Values};
use super::{Builder, ColumnBatch, NONE};
use crate::error::Result;
use crate::exec::cancel;
use crate::exec::memory::Reservation;
use crate::exec::relational::abbreviated_keys::first_bytes;
use crate::exec::relational::sort::Order;
use crate::types::{Datum, ordering};

const SORTED_TOGETHER_ROWS: Threshold<usize> = thresholds::SORTED_TOGETHER_ROWS.lowered_if(cfg!(test));

/// Rows that are `keys ++ payload`, as long as they fit into memory.
pub(crate) struct Sorting {
    orders: Arc<[Order]>,
    batches: Vec<ColumnBatch>,
    reservation: Reservation,
}

impl Sorting {
    /// For rows of which the first `orders.len()` columns are keys.
    pub fn new(orders: Arc<[Order]>, reservation: Reservation) -> Self {
        Sorting { orders, batches: Vec::new(), reservation }
    }

    /// Adds rows; answers whether there is room for more.
    pub fn push(&mut self, batch: ColumnBatch) -> bool {
        // Memory for the copies that are made in the end, and for the row numbers that are sorted.
        let fits = self.reservation.grow(batch.size() + 16 * batch.len);
        self.batches.push(batch.compact());
        fits || self.batches.iter().map(|batch| batch.len).sum::<usize>() < SORTED_TOGETHER_ROWS.get()
    }

    /// The rows as they came.
    pub(crate) fn into_batches(self) -> Vec<ColumnBatch> {
        self.batches
    }

    /// The payload in order.
    ///
    /// # Errors
    /// The statement is to stop.
    pub fn finish(self) -> Result<InOrder> {
        let keys = self.orders.len();
        let mut rows = self.finish_with_keys()?;
        rows.columns.slots.drain(..keys);
        Ok(rows)
    }

    /// The same with the keys in front.
    ///
    /// # Errors
    /// As before.
    pub(crate) fn finish_with_keys(self) -> Result<InOrder> {
        let Sorting { orders, mut batches, reservation } = self;
        let columns = if batches.len() == 1 { batches.remove(0) } else { joined(&batches)? };
        drop(batches);
        let keys: Vec<Arc<Column>> = columns.slots[..orders.len()].iter().map(Slot::lined).collect();
        let order = sorted(&orders, &keys, columns.len)?;
        Ok(InOrder { columns, order, at: 0, _reservation: reservation })
    }
}

/// All rows of some batches as one.
fn joined(batches: &[ColumnBatch]) -> Result<ColumnBatch> {
    let width = batches.first().map_or(0, |batch| batch.slots.len());
    let mut columns = Vec::with_capacity(width);
    for ordinal in 0..width {
        let mut builder = Builder::default();
        for batch in batches {
            cancel::check()?;
            builder.append(&batch.slots[ordinal].column, &batch.slots[ordinal].rows);
        }
        columns.push(Arc::new(builder.finish()));
    }
    Ok(ColumnBatch::new(batches.iter().map(|batch| batch.len).sum(), columns))
}

/// Rows in order, handed out a part at a time.
pub(crate) struct InOrder {
    columns: ColumnBatch,
    order: Vec<u32>,
    at: usize,
    _reservation: Reservation,
}

impl InOrder {
    /// The next rows, `most` at most; `None` at the end.
    pub fn next(&mut self, most: usize) -> Option<ColumnBatch> {
        let end = self.order.len().min(self.at.saturating_add(most));
        if self.at >= end {
            return None;
        }
        let part = Arc::new(self.order[self.at..end].to_vec());
        self.at = end;
        Some(self.columns.select(&part))
    }
}

/// The numbers of all rows in order.
fn sorted(orders: &[Order], keys: &[Arc<Column>], rows: usize) -> Result<Vec<u32>> {
    let (Some(first), Some(order)) = (keys.first(), orders.first()) else { return Ok((0..rows as u32).collect()) };
    let words = Words::of(first, order);
    let (mut known, mut absent): (Vec<(u64, u32)>, Vec<(u64, u32)>) = (Vec::with_capacity(rows), Vec::new());
    for row in 0..rows as u32 {
        match words.get(row as usize) {
            Some(word) => known.push((word, row)),
            None => absent.push((0, row)),
        }
    }
    // What the first key has decided need not be looked at again.
    let rest = if words.decide() { 1 } else { 0 };
    let both = |from: usize, a: &(u64, u32), b: &(u64, u32)| {
        let later = || keys.iter().zip(orders).skip(from).map(|(key, order)| compare(key, order, a.1 as usize, b.1 as usize));
        a.0.cmp(&b.0).then_with(|| later().find(|o| o.is_ne()).unwrap_or(Ordering::Equal))
    };
    let may_cycle = keys.iter().any(|key| match &key.values {
        Values::Coded { values, .. } => ordering::may_cycle(values.iter()),
        Values::Datums(values) => ordering::may_cycle(values.iter()),
        _ => false,
    });
    ordering::sort_by(&mut known, may_cycle, |a, b| both(rest, a, b))?;
    ordering::sort_by(&mut absent, may_cycle, |a, b| both(1, a, b))?;
    let (before, behind) = if order.nulls_first { (absent, known) } else { (known, absent) };
    Ok(before.into_iter().chain(behind).map(|(_, row)| row).collect())
}

/// How two rows compare by one key.
fn compare(key: &Column, order: &Order, a: usize, b: usize) -> Ordering {
    match (key.has_null(a), key.has_null(b)) {
        (true, true) => return Ordering::Equal,
        (true, false) => return if order.nulls_first { Ordering::Less } else { Ordering::Greater },
        (false, true) => return if order.nulls_first { Ordering::Greater } else { Ordering::Less },
        (false, false) => {}
    }
    let ordering = match (order.blank_padded, key.string(a), key.string(b)) {
        (true, Some(a), Some(b)) => without_blanks(a).cmp(without_blanks(b)),
        _ => key.compare(a, b),
    };
    if order.descending { ordering.reverse() } else { ordering }
}

fn without_blanks(string: &[u8]) -> &[u8] {
    let end = string.iter().rposition(|byte| *byte != b' ').map_or(0, |last| last + 1);
    &string[..end]
}

/// The rows, out of `len`, whose value does not come behind another one.
pub(crate) fn not_behind(slot: &Slot, len: usize, other: &Datum, order: &Order) -> Vec<usize> {
    let column = &slot.column;
    let at = |row: usize| slot.rows.as_ref().map_or(row as u32, |rows| rows[row]);
    if let (Values::Integers { kind, values, .. }, Some((of, bound))) = (&column.values, Kind::of(other))
        && *kind == of
    {
        let is_in = |row: &usize| match at(*row) {
            NONE => order.nulls_first,
            at if column.is_null(at as usize) => order.nulls_first,
            at if order.descending => values.get(at as usize) >= bound,
            at => values.get(at as usize) <= bound,
        };
        return (0..len).filter(is_in).collect();
    }
    (0..len).filter(|row| !compare_with(slot, *row, other, order).is_gt()).collect()
}

/// How the value of a row compares with another one by a key.
fn compare_with(slot: &Slot, row: usize, other: &Datum, order: &Order) -> Ordering {
    let at = slot.rows.as_ref().map_or(row as u32, |rows| rows[row]);
    if let Datum::Text(other) = other
        && !order.blank_padded
        && at != NONE
        && let Some(string) = slot.column.string(at as usize)
    {
        let ordering = string.cmp(other.as_bytes());
        return if order.descending { ordering.reverse() } else { ordering };
    }
    order.compare(&slot.datum(row), other)
}

/// The first key of each row as a number that ascends in the order asked for.
struct Words<'k> {
    key: &'k Column,
    descending: bool,
    blank_padded: bool,
    /// The rank of each value of a dictionary.
    ranks: Vec<u64>,
}

impl<'k> Words<'k> {
    fn of(key: &'k Column, order: &Order) -> Self {
        let ranks = match &key.values {
            Values::Coded { values, .. } => ranks(values, order),
            _ => Vec::new(),
        };
        Words { key, descending: order.descending, blank_padded: order.blank_padded, ranks }
    }

    /// Whether rows with equal words have equal keys.
    fn decide(&self) -> bool {
        matches!(self.key.values, Values::Integers { .. } | Values::Floats(_) | Values::Coded { .. })
    }

    /// `None` is NULL.
    #[inline]
    fn get(&self, row: usize) -> Option<u64> {
        if self.key.has_null(row) {
            return None;
        }
        let word = match &self.key.values {
            Values::Integers { values, .. } => values.get(row) as u64 ^ (1 << 63),
            Values::Floats(values) => ascending(values[row]),
            // The rank knows of the direction.
            Values::Coded { codes, .. } => return Some(self.ranks[codes[row] as usize]),
            Values::Texts(strings) => first_bytes(if self.blank_padded { without_blanks(strings.get(row)) } else { strings.get(row) }),
            Values::Datums(_) => return Some(0),
        };
        Some(if self.descending { !word } else { word })
    }
}

/// The bits of a float in an order that ascends with it: −0 as 0, NaN above all.
fn ascending(value: f64) -> u64 {
    if value.is_nan() {
        return u64::MAX;
    }
    let bits = (value + 0.0).to_bits();
    if bits >> 63 == 1 { !bits } else { bits | (1 << 63) }
}

/// The place of each value among all of them, the same for equal ones.
fn ranks(values: &[Datum], order: &Order) -> Vec<u64> {
    let mut sorted: Vec<usize> = (0..values.len()).collect();
    // The caller's next check reports a cancellation.
    let _ = ordering::sort_by(&mut sorted, ordering::may_cycle(values), |a, b| order.compare(&values[*a], &values[*b]));
    let (mut ranks, mut rank) = (vec![0; values.len()], 0);
    for (at, value) in sorted.iter().enumerate() {
        if at > 0 && order.compare(&values[sorted[at - 1]], &values[*value]).is_ne() {
            rank += 1;
        }
        ranks[*value] = rank;
    }
    ranks
}
