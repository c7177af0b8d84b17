//! Limits that keep planning polynomial and its recursion bounded.
//!
//! The optimizer plans some subtrees in two ways and copies small subqueries. Each such rule has its own limit. The number of
//! steps is limited as well, in proportion to the statement, so that no combination of rules takes exponential time.
//!
//! A CTE that reads another one nests as a subquery in FROM does, but the parser cannot see that. Its depth is measured here.

use rustc_hash::FxHashMap;

use crate::error::{Result, SqlError, SqlState};
use crate::plan::expr::Expr;
use crate::plan::logical::*;

/// Nodes that any statement may lower, and how many more for each node that it has.
const STEPS_BASE: usize = 10_000;
const STEPS_PER_NODE: usize = 100;
/// Depth of a CTE's tree, together with the CTEs that it reads.
const CTE_DEPTH_MAX: usize = 3_000;
/// A subquery of an expression takes as much stack as this many nodes.
const SUBQUERY_DEPTH: usize = 8;

/// A subexpression is copied into a projection or a sort key up to this many nodes.
pub(super) const COPIES_MAX: usize = 256;
/// The limit for a condition is higher, because moving it down may let an index answer it.
pub(super) const CONDITION_COPIES_MAX: usize = 2_000;

/// The error of a statement that has used up its steps.
pub(super) fn too_complex() -> SqlError {
    SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "the statement is too complex to plan").hint("Nest fewer subqueries in each other.")
}

/// What planning a statement may take.
pub(super) struct Budget {
    /// Nodes that may be lowered.
    pub steps: usize,
    /// Depth of the tree once its CTEs are inlined.
    pub depth: usize,
}

/// Measures a bound statement.
///
/// # Errors
/// `54001` for a chain of CTEs that is too long.
pub(super) fn budget(rel: &Rel, subqueries: &[Subquery]) -> Result<Budget> {
    let mut measure = Measure { subqueries, nodes: 0, of_ctes: FxHashMap::default(), of_subqueries: FxHashMap::default() };
    let depth = measure.tree(rel);
    if measure.of_ctes.values().any(|depth| *depth > CTE_DEPTH_MAX) {
        return Err(chain_too_long());
    }
    Ok(Budget { steps: STEPS_BASE + STEPS_PER_NODE * measure.nodes, depth })
}

fn chain_too_long() -> SqlError {
    SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "WITH queries are nested too deeply")
        .hint("Shorten the chain of WITH queries that read each other.")
}

/// The depths of the CTEs of one WITH clause. With them the binder stops at the first CTE that [`budget`] would refuse.
#[derive(Default)]
pub(in crate::plan) struct CteDepths(FxHashMap<usize, usize>);

impl CteDepths {
    /// Measures the next CTE.
    ///
    /// # Errors
    /// `54001` if it makes a chain too long.
    pub fn add(&mut self, id: usize, rel: &Rel, subqueries: &[Subquery]) -> Result<()> {
        let mut measure = Measure { subqueries, nodes: 0, of_ctes: std::mem::take(&mut self.0), of_subqueries: FxHashMap::default() };
        let depth = measure.tree(rel);
        self.0 = measure.of_ctes;
        self.0.insert(id, depth);
        if depth > CTE_DEPTH_MAX { Err(chain_too_long()) } else { Ok(()) }
    }
}

struct Measure<'a> {
    subqueries: &'a [Subquery],
    nodes: usize,
    /// Depths, by id and by index.
    of_ctes: FxHashMap<usize, usize>,
    of_subqueries: FxHashMap<usize, usize>,
}

impl Measure<'_> {
    fn tree(&mut self, rel: &Rel) -> usize {
        self.nodes += 1;
        let mut below = 0;
        stacker::maybe_grow(128 << 10, 1 << 20, || match rel {
            Rel::CteScan { cte, .. } => below = self.of_ctes.get(cte).copied().unwrap_or(0),
            Rel::With { ctes, body } => {
                for cte in ctes {
                    let depth = self.tree(&cte.rel);
                    self.of_ctes.insert(cte.id, depth);
                    below = below.max(depth);
                }
                below = below.max(self.tree(body));
            }
            _ => {
                rel.inputs(&mut |input| below = below.max(self.tree(input)));
                rel.exprs(&mut |expr| below = below.max(self.expr(expr)));
            }
        });
        below + 1
    }

    /// The depth of the deepest subquery in an expression.
    fn expr(&mut self, expr: &Expr) -> usize {
        let mut deepest = match expr {
            Expr::Subquery { plan, .. } => self.subquery(subquery_ref(plan)) + SUBQUERY_DEPTH,
            _ => 0,
        };
        children(expr, &mut |child| deepest = deepest.max(self.expr(child)));
        deepest
    }

    fn subquery(&mut self, index: usize) -> usize {
        self.nodes += 1;
        if let Some(depth) = self.of_subqueries.get(&index) {
            return *depth;
        }
        let subqueries = self.subqueries;
        let depth = subqueries.get(index).map_or(0, |subquery| self.tree(&subquery.rel));
        self.of_subqueries.insert(index, depth);
        depth
    }
}
