//! `range_agg` and `range_intersect_agg`.

use std::sync::Arc;

use super::agg;
use crate::error::{Result, SqlError};
use crate::functions::Accumulator;
use crate::functions::args::Entry;
use crate::types::{DataType, Datum, Multirange, Range};

/// What a group has in any of its ranges, or in all of them.
struct Gathered {
    /// Whether an intersection is asked for.
    common: bool,
    /// The common part of ranges is a range again.
    of_ranges: bool,
    ty: DataType,
    so_far: Option<Vec<Range>>,
}

/// Ranges that are merged at once: merging costs as much as there are.
const MERGED: usize = 1024;

impl Gathered {
    fn set(&self, ranges: Vec<Range>) -> Result<Multirange> {
        Multirange::new(self.ty, ranges)
    }
}

impl Accumulator for Gathered {
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        let new = match &args[0] {
            Datum::Null => return Ok(()),
            Datum::Range(range) => vec![Range::clone(range)],
            Datum::Multirange(set) => set.ranges.clone(),
            _ => return Err(SqlError::internal("an aggregate of ranges over something else")),
        };
        self.so_far = Some(match self.so_far.take() {
            None => new,
            Some(known) if self.common => self.set(known)?.intersect(&self.set(new)?)?.ranges,
            Some(mut known) => {
                known.extend(new);
                if known.len() >= MERGED && known.len().is_power_of_two() { self.set(known)?.ranges } else { known }
            }
        });
        Ok(())
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        Err(SqlError::internal("aggregates of ranges have no partial state"))
    }
    fn merge(&mut self, _partial: &[Datum]) -> Result<()> {
        Err(SqlError::internal("aggregates of ranges have no partial state"))
    }
    fn finish(&self) -> Result<Datum> {
        let Some(ranges) = self.so_far.clone() else { return Ok(Datum::Null) };
        let set = self.set(ranges)?;
        if self.common && self.of_ranges {
            let ty = self.ty.range_of().unwrap_or(self.ty);
            return Ok(Datum::Range(Arc::new(set.ranges.into_iter().next().unwrap_or_else(|| Range::empty(ty)))));
        }
        Ok(Datum::Multirange(Arc::new(set)))
    }
    fn size(&self) -> usize {
        // Asked for with every row, so they are not gone through.
        64 + 64 * self.so_far.as_ref().map_or(0, Vec::len)
    }
}

fn gather(types: &[DataType], common: bool) -> Box<dyn Accumulator> {
    let given = types.first().copied().unwrap_or(DataType::UNKNOWN);
    let of_ranges = given.is_range();
    let ty = given.multirange_of().unwrap_or(given);
    Box::new(Gathered { common, of_ranges, ty, so_far: None })
}

fn union(types: &[DataType]) -> Box<dyn Accumulator> {
    gather(types, false)
}

fn intersection(types: &[DataType]) -> Box<dyn Accumulator> {
    gather(types, true)
}

pub(super) const ENTRIES: &[Entry] = &[
    agg("range_agg(anyrange)", union, &[]),
    agg("range_agg(anymultirange)", union, &[]),
    agg("range_intersect_agg(anyrange)", intersection, &[]),
    agg("range_intersect_agg(anymultirange)", intersection, &[]),
];
