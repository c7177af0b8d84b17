//! Scans of what other nodes lead: all ranges, and all stretches in them, are asked at the same time.
//!
//! One after the other, each of them would be a trip. So the stretches are cut at the borders of ranges, and many of the parts go out in one round.

use meridian_storage::key::Span;
use meridian_storage::mvcc::Direction;

use super::ranges::Stretch;
use crate::error::Result;
use crate::exec::context::ExecContext;

/// Parts that are asked for in one round. A stretch is cut into no more than these.
pub(crate) const PARTS_AT_ONCE: usize = 128;

/// Whether another node leads some of these stretches, and it may take more than one request to read them. Points without a program are one request anyway.
pub(crate) fn is_worth_it(stretches: &[Stretch], has_program: bool, cx: &ExecContext<'_>) -> bool {
    let is_far = |stretch: &Stretch| match stretch {
        Stretch::Span(span) => cx.txn.topology().is_elsewhere(span),
        Stretch::Point(key) => has_program && stretches.len() > 1 && cx.txn.topology().is_elsewhere(&Span::point(key.clone())),
    };
    stretches.iter().any(is_far)
}

/// The same stretches in the same order, each within one range.
pub(crate) async fn by_range(stretches: Vec<Stretch>, direction: Direction, cx: &mut ExecContext<'_>) -> Result<Vec<Stretch>> {
    let mut parts = Vec::with_capacity(stretches.len());
    for stretch in stretches {
        let Stretch::Span(span) = stretch else {
            parts.push(stretch);
            continue;
        };
        let mut of_ranges = cx.scan_ranges(span, PARTS_AT_ONCE).await?;
        if direction == Direction::Reverse {
            of_ranges.reverse();
        }
        parts.extend(of_ranges.into_iter().map(Stretch::Span));
    }
    Ok(parts)
}
