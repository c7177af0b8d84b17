//! Takes or releases the advisory locks of a batch of rows with one call to the session.
//!
//! Nothing else in these expressions reads or waits, so nothing can tell that the calls were made after the last row. `pg_try_…` is never batched.

use super::batch::RowBatch;
use super::context::{ExecContext, kv_error};
use super::eval::eval;
use super::walk;
use crate::error::Result;
use crate::functions::FunctionDef;
use crate::plan::expr::Expr;
use crate::types::Datum;

/// Whether the function waits for an advisory lock.
fn is_blocking(function: &FunctionDef) -> bool {
    matches!(function.name, "pg_advisory_lock" | "pg_advisory_lock_shared" | "pg_advisory_xact_lock" | "pg_advisory_xact_lock_shared")
}

/// The one expression of a projection that takes or releases a lock.
pub(super) struct LockColumn<'e> {
    position: usize,
    function: &'static FunctionDef,
    args: &'e [Expr],
}

impl<'e> LockColumn<'e> {
    /// `None` unless that call is all that suspends the evaluation.
    pub fn of(exprs: &[&'e Expr]) -> Option<Self> {
        let column = exprs.iter().enumerate().find_map(|(position, expr)| match expr {
            Expr::ExecutorCall { function, args, .. } => Some(LockColumn { position, function: function.0, args }),
            _ => None,
        })?;
        let is_lock = is_blocking(column.function) || matches!(column.function.name, "pg_advisory_unlock" | "pg_advisory_unlock_shared");
        let others = exprs.iter().enumerate().filter(|(position, _)| *position != column.position).map(|(_, expr)| *expr);
        (is_lock && !walk::any_suspends(others.chain(column.args))).then_some(column)
    }

    /// Evaluates `exprs` over the rows until the output `is_enough`. After an error the calls before it are still made, since session locks outlast it.
    pub async fn project(
        &self,
        exprs: &[&Expr],
        input: &RowBatch,
        is_enough: impl Fn(&RowBatch) -> bool,
        cx: &mut ExecContext<'_>,
    ) -> Result<RowBatch> {
        let mut out = RowBatch::with_capacity(exprs.len(), input.len);
        let (mut calls, mut positions) = (Vec::new(), Vec::new());
        let mut evaluate = || -> Result<()> {
            let mut ecx = cx.eval();
            for row in input.rows() {
                crate::cancel::check()?;
                for (position, expr) in exprs.iter().enumerate() {
                    if position != self.position {
                        out.datums.push(eval(expr, row, &mut ecx)?);
                        continue;
                    }
                    let args = self.args.iter().map(|arg| eval(arg, row, &mut ecx)).collect::<Result<Vec<Datum>>>()?;
                    if !args.iter().any(Datum::is_null) {
                        calls.push(args);
                        positions.push(out.datums.len());
                    }
                    out.datums.push(Datum::Null);
                }
                out.len += 1;
                if is_enough(&out) {
                    break;
                }
            }
            Ok(())
        };
        let evaluated = evaluate();
        if !calls.is_empty() {
            cx.txn.routing().probe_leaseholder(false);
            let results = cx.cancel.clone().run(cx.functions.call_advisory(self.function, &calls)).await??;
            positions.into_iter().zip(results).for_each(|(position, result)| out.datums[position] = result);
            after_call(self.function, cx).await?;
        }
        evaluated.map(|()| out)
    }
}

/// After a wait for a lock, the transaction must see what the previous holder did. Its snapshot may be older than the wait.
pub(super) async fn after_call(function: &FunctionDef, cx: &mut ExecContext<'_>) -> Result<()> {
    if is_blocking(function) {
        cx.cancel.clone().run(cx.txn.snapshot().advance()).await?.map_err(kv_error)?;
    }
    Ok(())
}
