//! Rows that name their region: where a query looks for them.
//!
//! Every index begins with the number of the region, as those of partitioned tables do with that of the partition. Whoever looks for rows by their whole key looks at home
//! first, and in the other regions, all at once, only for what is not there. Where conditions say from what the region follows, there is one place to look.

use std::sync::Arc;

use super::access::{Path, Request, Sarg, Test};
use super::prune::Partitions;
use crate::catalog::descriptor::*;
use crate::catalog::locality::{ByRow, list};
use crate::plan::PlanContext;
use crate::plan::bind::stored::{Purpose, bind_text, columns_of};
use crate::plan::expr::Expr;
use crate::plan::logical::substitute;
use crate::plan::node::IndexRange;
use crate::types::Datum;

/// The number of the region that follows from `sargs`.
pub(super) fn followed(request: &Request<'_>, table: &TableDescriptor, by_row: &ByRow, sargs: &[Sarg]) -> Option<Expr> {
    let equal =
        |id: u32| sargs.iter().find_map(|s| if let (true, Test::Equal(value)) = (s.column == id, &s.test) { Some(value) } else { None });
    if !by_row.decided_by.iter().all(|id| equal(*id).is_some()) {
        return None;
    }
    let text = table.column(PARTITION_NUMBER)?.generated.as_deref()?;
    let mut number = bind_text(request.cx, text, &columns_of(table), Purpose::Generated, None).ok()?;
    substitute(&mut number, &|at| equal(table.columns.get(at)?.id).cloned());
    Some(super::fold::fold(number, request.cx))
}

/// Puts the region of this gateway first. `false`: the table has none there.
pub(super) fn begin_at_home(
    cx: &PlanContext<'_>,
    table: &TableDescriptor,
    by_row: &ByRow,
    numbers: &mut [Expr],
    leaves: &mut [i32],
) -> bool {
    let Some(home) = cx.session.region() else { return false };
    let home = by_row.regions(table).into_iter().find(|(_, name)| name == home).map(|(number, _)| number);
    let Some(at) = leaves.iter().position(|number| Some(*number) == home) else { return false };
    numbers[..=at].rotate_right(1);
    leaves[..=at].rotate_right(1);
    true
}

/// Leaves the ranges of other regions for what is not found at home.
pub(super) fn home_first(path: &Path, ranges: &mut [IndexRange]) {
    if path.partitions.home_first && path.unique {
        ranges.iter_mut().skip(1).for_each(|range| range.elsewhere = true);
    }
}

/// Whether `sargs` give each column of the table's region key a value or a list.
pub(super) fn fixes_region_key(request: &Request<'_>, sargs: &[Sarg]) -> bool {
    let is_fixed = |column: &u32| sargs.iter().any(|sarg| sarg.column == *column && matches!(sarg.test, Test::Equal(_) | Test::In(_)));
    request.table.table.region_key().is_some_and(|(_, key)| key.columns.iter().all(is_fixed))
}

/// What a path pays for reading other regions. The planner assumes that a row that is looked up by its key or its parent is at home.
pub(super) fn trip_cost(path: &Path) -> f64 {
    let stays_at_home = path.unique || path.partitions.follows_parent && path.search.is_none();
    if path.partitions.home_first && path.partitions.numbers.len() > 1 && !stays_at_home { super::cost::TRIP } else { 0.0 }
}

/// Where is looked, for EXPLAIN.
pub(super) fn shown(relation: &RelationDescriptor, by_row: &ByRow, partitions: &Partitions) -> Option<Arc<str>> {
    let all = by_row.regions(relation.table()?);
    let name = |number: &i32| all.iter().find(|(n, _)| n == number).map(|(_, name)| name.as_str());
    Some(match &partitions.numbers[..] {
        [Expr::Const { value: Datum::Int4(one), .. }] => name(one).unwrap_or("none").into(),
        [_] => format!("one of {}", all.len()).into(),
        _ => list(&partitions.leaves.iter().filter_map(name).collect::<Vec<_>>()).into(),
    })
}
