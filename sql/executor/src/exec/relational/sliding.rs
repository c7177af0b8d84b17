//! An aggregate over a frame that moves forwards, at a constant cost for each row.
//!
//! ```text
//!   start              split               end
//!     │ a partial state  │ one running state │
//!     │ for each suffix  │                   │
//! ```
//! The result merges the longest suffix with the running state. A row that leaves the frame takes its suffix along. When none is left, all rows of the
//! frame become suffixes, from the last to the first. So each row is fed twice, and no inverse function is needed: `max` slides like `sum`.
//!
//! This needs an [associative](Accumulator::is_associative) aggregate. Others are computed anew whenever the frame loses a row.

use crate::error::{Result, SqlError};
use crate::exec::cancel;
use crate::functions::{Accumulator, FunctionBody};
use crate::plan::expr::Expr;
use crate::plan::node::WindowCall;
use crate::types::{DataType, Datum};

/// Feeding up to this many rows again costs less than merging.
const FED_AGAIN_MAX: usize = 4;

/// Gives an accumulator the arguments of the row at a position, unless FILTER leaves the row out.
pub(super) type Feed<'a> = &'a dyn Fn(&mut dyn Accumulator, usize) -> Result<()>;

/// The state of one call over a span of a partition's rows.
pub(super) struct SlidingAggregate {
    new: fn(&[DataType]) -> Box<dyn Accumulator>,
    types: Vec<DataType>,
    /// The partial states of the rows before `split`, longest last.
    suffixes: Vec<Vec<Datum>>,
    /// The state of the rows from `split` to `end`.
    rest: Box<dyn Accumulator>,
    split: usize,
    end: usize,
}

impl SlidingAggregate {
    /// Over no rows.
    pub fn new(call: &WindowCall) -> Result<Self> {
        let FunctionBody::Aggregate { new, .. } = call.function.0.body else { return Err(SqlError::internal("not an aggregate")) };
        let types: Vec<DataType> = call.args.iter().map(Expr::ty).collect();
        Ok(SlidingAggregate { new, rest: new(&types), types, suffixes: Vec::new(), split: 0, end: 0 })
    }

    /// An accumulator of the same aggregate, without rows.
    pub fn empty(&self) -> Box<dyn Accumulator> {
        (self.new)(&self.types)
    }

    /// Makes the rows from `from` to before `to` the frame. Only those are fed.
    pub fn move_to(&mut self, (from, to): (usize, usize), feed: Feed<'_>) -> Result<()> {
        let is_forwards = from + self.suffixes.len() >= self.split && to >= self.end;
        if is_forwards && from <= self.split {
            self.suffixes.truncate(self.split - from);
        } else {
            self.suffixes.clear();
            self.rest = self.empty();
            self.split = if to - from > FED_AGAIN_MAX && self.rest.is_associative() { to } else { from };
            self.end = self.split;
            for at in (from..self.split).rev() {
                cancel::check()?;
                let mut suffix = self.empty();
                feed(&mut *suffix, at)?;
                self.suffixes.last().map_or(Ok(()), |later| suffix.merge(later))?;
                self.suffixes.push(suffix.partial()?);
            }
        }
        for at in self.end..to {
            cancel::check()?;
            feed(&mut *self.rest, at)?;
        }
        self.end = to;
        Ok(())
    }

    /// Adds the frame's rows to an accumulator. The aggregate must be associative.
    pub fn merge_into(&self, accumulator: &mut dyn Accumulator) -> Result<()> {
        self.suffixes.last().map_or(Ok(()), |first| accumulator.merge(first))?;
        accumulator.merge(&self.rest.partial()?)
    }

    /// The aggregate's value over the frame.
    pub fn finish(&self) -> Result<Datum> {
        if self.suffixes.is_empty() {
            return self.rest.finish();
        }
        let mut whole = self.empty();
        self.merge_into(&mut *whole)?;
        whole.finish()
    }
}
