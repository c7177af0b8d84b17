//! Aggregates fed from columns: each call over all rows before the next.
//!
//! Accumulators are those of [`Groups`] and get their rows in order, so that floats are added in the same order as row by row. Of several failures the one counts that
//! row by row comes first: the earliest row's, and there the earliest call's. So each call runs only over the rows in front of the failure that is known.

use std::cmp::Ordering;
use std::ops::Range;

use super::column::{Column, Integers, Kind, Values, compare};
use super::operand::{Failure, Operand};
use super::vector::{Lanes, Vector};
use crate::error::Result;
use crate::exec::relational::group::{CallSpec, Groups};
use crate::functions::Takes;
use crate::types::Datum;

/// No row yet.
const NONE: u32 = u32::MAX;
/// What is counted for each group first must not take longer than that for each row.
const GROUPS_A_ROW: usize = 4;

/// Some of the selected rows of a batch, and the group of each.
pub struct Rows<'s> {
    /// All selected rows.
    pub selected: &'s [u32],
    /// Which of them.
    pub places: Range<usize>,
    /// Their groups.
    pub ids: &'s [u32],
}

/// Digits behind the point; `None`: these are no numbers that anybody adds up.
fn scale(kind: Kind) -> Option<u32> {
    match kind {
        Kind::Int2 | Kind::Int4 | Kind::Int8 => Some(0),
        Kind::Decimal(scale) => Some(scale),
        Kind::Date | Kind::Time | Kind::Timestamp | Kind::TimestampTz => None,
    }
}

impl Rows<'_> {
    /// Feeds all calls, whose arguments are among `operands`. Answers bytes newly held.
    pub(crate) fn feed(mut self, operands: &[Operand<'_>], calls: &[CallSpec], groups: &mut Groups) -> Result<usize> {
        let (mut failed, mut bytes) = (None, 0);
        for (call, spec) in calls.iter().enumerate() {
            match self.feed_call(call, spec, operands, calls.len(), groups) {
                Ok(held) => bytes += held,
                Err((place, error)) => {
                    self.places.end = place;
                    failed = Some(error);
                }
            }
        }
        failed.map_or(Ok(bytes), Err)
    }

    fn feed_call(
        &self,
        call: usize,
        spec: &CallSpec,
        operands: &[Operand<'_>],
        calls: usize,
        groups: &mut Groups,
    ) -> std::result::Result<usize, Failure> {
        let (args, order) = (&operands[spec.args()], &operands[spec.order()]);
        let filter = spec.filter().map(|filter| &operands[filter]);
        let slot = |group: u32| group as usize * calls + call;
        let is_direct = spec.is_direct();
        if filter.is_none() && is_direct && self.at_once(slot, args, groups)? {
            return Ok(0);
        }
        match (args, filter) {
            ([Operand::Column(column)], None) if is_direct => match &column.values {
                Values::Floats(values) if column.nulls.is_empty() => self.each(slot, groups, |_, row| [Datum::Float8(values[row])]),
                _ => self.each(slot, groups, |_, row| [column.datum(row)]),
            },
            ([arg], None) if is_direct => self.each(slot, groups, |place, row| [arg.datum(place, row)]),
            _ => {
                let (mut row_args, mut row_order, mut bytes) = (Vec::with_capacity(args.len()), Vec::with_capacity(order.len()), 0);
                for (place, group) in self.places.clone().zip(self.ids) {
                    let row = self.selected[place] as usize;
                    if filter.is_some_and(|filter| filter.truth(place, row) != Some(true)) {
                        continue;
                    }
                    row_args.clear();
                    row_args.extend(args.iter().map(|arg| arg.datum(place, row)));
                    row_order.clear();
                    row_order.extend(order.iter().map(|key| key.datum(place, row)));
                    bytes += groups.take(slot(*group), spec, &row_order, &row_args).map_err(|e| (place, e))?;
                }
                Ok(bytes)
            }
        }
    }

    /// Feeds one call with arguments by place and row.
    #[inline]
    fn each<const N: usize>(
        &self,
        slot: impl Fn(u32) -> usize,
        groups: &mut Groups,
        args: impl Fn(usize, usize) -> [Datum; N],
    ) -> std::result::Result<usize, Failure> {
        for (place, group) in self.places.clone().zip(self.ids) {
            let args = args(place, self.selected[place] as usize);
            groups.accumulator(slot(*group)).update(&args).map_err(|e| (place, e))?;
        }
        Ok(0)
    }

    /// Feeds a call that needs no more than a figure of each group. `false`: it is another one.
    fn at_once(&self, slot: impl Fn(u32) -> usize, args: &[Operand<'_>], groups: &mut Groups) -> std::result::Result<bool, Failure> {
        let Some(first) = self.ids.first().filter(|_| groups.len() <= GROUPS_A_ROW * self.ids.len()) else { return Ok(false) };
        let accumulator = groups.accumulator(slot(*first));
        let (takes, keeps) = (accumulator.takes(), accumulator.keeps());
        match (takes, args) {
            (Takes::Count, []) => self.sum(slot, groups, 0, |_, _| Some(0)),
            (Takes::Count, [Operand::Column(column)]) => self.sum(slot, groups, 0, |_, row| (!column.has_null(row)).then_some(0)),
            (Takes::Count, [arg]) => self.sum(slot, groups, 0, |place, row| (!arg.datum(place, row).is_null()).then_some(0)),
            (Takes::Sum, [Operand::Column(Column { nulls, values: Values::Integers { kind, values, .. } })]) => {
                match (scale(*kind), values) {
                    (None, _) => Ok(false),
                    (Some(scale), Integers::Narrow(values)) if nulls.is_empty() => {
                        self.sum(slot, groups, scale, |_, row| Some(i64::from(values[row])))
                    }
                    (Some(scale), Integers::Wide(values)) if nulls.is_empty() => self.sum(slot, groups, scale, |_, row| Some(values[row])),
                    (Some(scale), values) => {
                        self.sum(slot, groups, scale, |_, row| (nulls.get(row) != Some(&true)).then(|| values.get(row)))
                    }
                }
            }
            (Takes::Sum, [Operand::Vector(Vector { nulls, lanes: Lanes::Integers(kind, values) })]) => match scale(*kind) {
                None => Ok(false),
                Some(scale) => self.sum(slot, groups, scale, |_, row| (nulls.get(row) != Some(&true)).then(|| values[row])),
            },
            (Takes::Sum, [Operand::Vector(Vector { nulls, lanes: Lanes::Scaled(values, scales) })]) => {
                let mut different = scales.clone();
                different.sort_unstable();
                different.dedup();
                for scale in different {
                    let is_one = |row: usize| scales[row] == scale && nulls.get(row) != Some(&true);
                    self.sum(&slot, groups, scale, |_, row| is_one(row).then(|| values[row]))?;
                }
                Ok(true)
            }
            (_, [Operand::Column(column)]) if keeps.is_some() => Ok(self.extreme(slot, column, keeps, groups)),
            _ => Ok(false),
        }
    }

    /// Counts and adds up the values of each group, which are exact, so that their order does not matter.
    fn sum(
        &self,
        slot: impl Fn(u32) -> usize,
        groups: &mut Groups,
        scale: u32,
        value: impl Fn(usize, usize) -> Option<i64>,
    ) -> std::result::Result<bool, Failure> {
        let mut sums = vec![(0_i64, 0_i128); groups.len()];
        for (place, group) in self.places.clone().zip(self.ids) {
            if let Some(value) = value(place, self.selected[place] as usize) {
                let (count, sum) = &mut sums[*group as usize];
                *count += 1;
                *sum += i128::from(value);
            }
        }
        for (group, (count, sum)) in (0_u32..).zip(sums).filter(|(_, (count, _))| *count > 0) {
            // Only `numeric` can fail, at some hundred thousand digits.
            groups.accumulator(slot(group)).add_sum(count, sum, scale).map_err(|e| (self.places.start, e))?;
        }
        Ok(true)
    }

    /// `min` and `max`: the first of the best of each group, which is all that its accumulator would keep. `false`: values of this form are compared one by one.
    fn extreme(&self, slot: impl Fn(u32) -> usize, column: &Column, keeps: Option<Ordering>, groups: &mut Groups) -> bool {
        let order = |a: usize, b: usize| match &column.values {
            Values::Texts(strings) => Some(compare(strings, a, b)),
            Values::Integers { values, .. } => Some(values.get(a).cmp(&values.get(b))),
            _ => None,
        };
        if order(0, 0).is_none() {
            return false;
        }
        let mut best = vec![NONE; groups.len()];
        let mut met = Vec::new();
        for (place, group) in self.places.clone().zip(self.ids) {
            let (row, best) = (self.selected[place], &mut best[*group as usize]);
            if column.is_null(row as usize) {
                continue;
            }
            if *best == NONE {
                met.push(*group);
                *best = row;
            } else if order(row as usize, *best as usize) == keeps {
                *best = row;
            }
        }
        met.into_iter().all(|group| {
            let value = column.datum(best[group as usize] as usize);
            groups.accumulator(slot(group)).update(&[value]).is_ok()
        })
    }
}
