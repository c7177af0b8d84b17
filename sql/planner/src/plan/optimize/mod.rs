//! Logical tree → physical plan.
//!
//! ```text
//!   fold        constants
//!   inline      CTEs put where they are read
//!   pushdown    semi joins from subqueries, conditions moved down
//!   deferred    columns of subqueries that can fail, moved above joins
//!   barrier     conditions that may be looked at before those of row security
//!   access      which index of a table, and which stretch of it
//!   values      subqueries whose value a scan asks for
//!   scalar      subqueries that give one value for each row, as joins
//!   early       ORDER BY … LIMIT below joins; each: the first rows for each row of another table
//!   alternatives  an OR of like branches as one list of spans
//!   index_union OR and AND over several indexes
//!   skip_scan   indexes whose leading columns have few values
//!   terms       what an inverted index is asked
//!   prune       which partitions of a table; regions: where rows are looked for that name their region
//!   order       join order; classes: equalities that follow from others
//!   join        join method; row_goal: joins of which only the first rows are wanted
//!   nearest     ORDER BY a distance through a vector index
//!   key_lookup  index lookups that replace a scan below a join at run time
//!   semi        semi joins that begin at their other side
//!   collated    conditions and orders that an index with sort keys serves
//!   properties  keys, order and nullability of rows
//!   lower       nodes one by one: columns pruned, numbers turned into ordinals, sorts left out where an index gives the order
//!   late_fetch  wide columns are read after the LIMIT
//!   modify      INSERT, UPDATE, DELETE, row locks
//!   limits      how much planning may copy, repeat and nest
//!   estimate    rows
//!   selectivity which share of them passes a condition; range_width: a range whose bounds differ by a constant
//!   extended_statistics, common_combinations: both from statistics objects
//!   cost        figures
//! ```

mod access;
mod alternatives;
mod barrier;
mod classes;
mod collated;
mod common_combinations;
mod cost;
mod deferred;
mod each;
mod early;
mod estimate;
mod extended_statistics;
pub mod fold;
mod group;
mod index_union;
mod inline;
mod join;
mod key_lookup;
mod late_fetch;
pub(super) mod limits;
mod lower;
mod modify;
pub mod nearest;
mod order;
mod properties;
mod prune;
mod pushdown;
mod range_width;
mod regions;
mod row_goal;
mod scalar;
mod selectivity;
mod semi;
mod skip_scan;
mod terms;
mod values;

pub use key_lookup::KeyLookup;
pub use pushdown::comparison;

use super::bind::{Bound, Finished};
use super::logical::*;
use super::node::{OutputColumn, Plan};
use super::{PlanContext, expr::Expr};
use crate::cancel;
use crate::error::Result;

/// Nodes of a tree that take as much stack as one level of nested syntax.
const NODES_PER_LEVEL: usize = 8;

/// Makes a bound statement a plan whose columns are its output. `fraction`: the share of its rows that is likely to be fetched.
///
/// # Errors
/// What cannot be planned; what [`cancel::check`] says, for huge statements take their time.
pub(super) fn optimize(bound: Bound, finished: Finished, cx: &PlanContext<'_>, fraction: Option<f64>) -> Result<Plan> {
    let budget = limits::budget(&bound.rel, &finished.subqueries)?;
    // Rewrites have no errors of their own, and change nothing but the tree that they were given: they may be left by unwinding.
    crate::front::with_stack(budget.depth / NODES_PER_LEVEL, || {
        cancel::catch(|| rewrite_and_lower(bound, finished, cx, budget.steps, fraction))
    })?
}

fn rewrite_and_lower(bound: Bound, finished: Finished, cx: &PlanContext<'_>, steps: usize, fraction: Option<f64>) -> Result<Plan> {
    let Finished { mut cols, mut subqueries, writes, .. } = finished;
    let rel = pushdown::Rewriter { cx, cols: &mut cols, subqueries: &mut subqueries }.rewrite(bound.rel);
    let ids: Vec<ColId> = bound.output.iter().map(|o| o.0).collect();
    let is_reentrant = writes && subqueries.iter().map(|subquery| &subquery.rel).chain([&rel]).any(modify::may_run_statements);
    let mut lowerer = lower::Lowerer::new(cx, cols, subqueries, steps);
    lowerer.is_reentrant = is_reentrant;
    lowerer.writes = writes;
    let need: ColSet = ids.iter().copied().collect();
    let goal = fraction.map(|fraction| (lowerer.estimates().rows(&rel) * fraction).max(1.0));
    let phys = lowerer.lower(&rel, &need, &[], goal)?;
    let mut plan = if bound.returns_rows { lowerer.exactly(phys, &ids) } else { phys.plan };
    if !writes {
        late_fetch::rewrite(&mut plan, cx.catalog);
    }
    if bound.returns_rows {
        plan.columns = bound
            .output
            .iter()
            .map(|(id, name)| {
                let info = &lowerer.cols[*id];
                OutputColumn { name: name.clone(), ty: info.ty, typmod: info.typmod, origin: info.origin }
            })
            .collect();
    }
    Ok(plan)
}

/// Whether a plan is nothing but a column picked from its input.
pub(super) fn is_identity(exprs: &[Expr]) -> bool {
    exprs.iter().enumerate().all(|(n, e)| matches!(e, Expr::Column { ordinal, .. } if *ordinal == n))
}
