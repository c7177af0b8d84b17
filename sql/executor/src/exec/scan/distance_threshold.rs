//! Ends a vector search once it has passed a bound on its own distance.
//!
//! ```sql
//! SELECT id FROM item WHERE 1 - (v <=> $1) > 0.9 ORDER BY v <=> $1 LIMIT 10
//! ```
//! If fewer than ten rows are that near, the search would otherwise fetch the whole table. The filter still tests every row that is returned.

use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::eval::{eval, eval_bool};
use crate::exec::subquery::eval_suspending;
use crate::exec::walk;
use crate::functions::Volatility;
use crate::plan::expr::Expr;
use crate::plan::node::Scan;
use crate::plan::same::same;
use crate::types::Datum;

/// The search ends after so many consecutive rows beyond the bound, and at least as many as came before them. Its order is only approximate.
const MISSES_MIN: usize = 40;

/// The conditions of a search that bound its distance, and what they have found.
#[derive(Default)]
pub(super) struct Threshold {
    conditions: Option<Vec<Expr>>,
    rows: usize,
    misses: usize,
}

impl Threshold {
    pub fn is_passed(&self) -> bool {
        self.misses >= MISSES_MIN.max(self.rows - self.misses)
    }

    /// Tests the next rows of the search, before its filter.
    pub async fn observe(&mut self, scan: &Scan, batch: &RowBatch, cx: &mut ExecContext<'_>) -> Result<()> {
        let conditions = match &mut self.conditions {
            Some(conditions) => conditions,
            unknown => unknown.insert(upper_bounds(scan, cx).await?),
        };
        for row in batch.rows() {
            // Row security may hide the row, so only the filter reports errors.
            let is_beyond = conditions.iter().any(|condition| matches!(eval_bool(condition, row, &mut cx.eval()), Ok(false)));
            (self.rows, self.misses) = (self.rows + 1, if is_beyond { self.misses + 1 } else { 0 });
        }
        Ok(())
    }
}

/// The conditions of the filter that fail for a row if they fail for a nearer one.
async fn upper_bounds(scan: &Scan, cx: &mut ExecContext<'_>) -> Result<Vec<Expr>> {
    let (Some(filter), Some(search)) = (&scan.filter, &scan.search) else { return Ok(Vec::new()) };
    let (Some(Expr::Call { function, args, .. }), [query]) = (&search.condition, &search.asked.values()[..]) else { return Ok(Vec::new()) };
    let Some(key) = args.iter().find(|arg| walk::any(arg, &mut |part| matches!(part, Expr::Column { .. }))) else { return Ok(Vec::new()) };
    let distance = Distance { function: function.0.name, key, query: eval_suspending(query, &[], cx).await? };
    let conditions = if let Expr::And(all) = filter { &all[..] } else { std::slice::from_ref(filter) };
    Ok(conditions.iter().filter(|condition| distance.rises(condition, cx) == Some(false)).cloned().collect())
}

struct Distance<'s> {
    function: &'static str,
    key: &'s Expr,
    query: Datum,
}

impl Distance<'_> {
    /// Whether `expr` rises or falls with the distance, where true is above false. `None`: it is no such function.
    fn rises(&self, expr: &Expr, cx: &mut ExecContext<'_>) -> Option<bool> {
        let Expr::Call { function, args, .. } = expr else { return None };
        let operation = ["float84", "float48", "float8"].iter().find_map(|prefix| function.0.name.strip_prefix(prefix));
        let (inner, constant, is_left) = match &args[..] {
            [inner] if operation == Some("um") => return self.rises(inner, cx).map(|rises| !rises),
            [left, right] => match value_of(right, cx) {
                Some(constant) => (left, constant, true),
                None => (right, value_of(left, cx)?, false),
            },
            _ => return None,
        };
        if function.0.name == self.function {
            return (same(inner, self.key) && constant == self.query).then_some(true);
        }
        let keeps_direction = match (operation?, constant) {
            ("pl", _) => true,
            ("mi" | "gt" | "ge", _) => is_left,
            ("lt" | "le", _) => !is_left,
            ("mul", Datum::Float8(factor)) => factor > 0.0,
            ("div", Datum::Float8(divisor)) if is_left => divisor > 0.0,
            _ => return None,
        };
        Some(self.rises(inner, cx)? == keeps_direction)
    }
}

/// The value of an expression that is the same for all rows.
fn value_of(expr: &Expr, cx: &mut ExecContext<'_>) -> Option<Datum> {
    let mut varies = |part: &Expr| match part {
        Expr::Call { function, .. } => function.0.volatility == Volatility::Volatile,
        _ => matches!(part, Expr::Column { .. }),
    };
    if walk::suspends(expr) || walk::any(expr, &mut varies) { None } else { eval(expr, &[], &mut cx.eval()).ok() }
}
