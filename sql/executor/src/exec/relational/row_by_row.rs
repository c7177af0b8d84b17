//! Sequence functions at two levels of a plan see each other's effects in the order of the rows.
//!
//! In `INSERT INTO t (x) SELECT currval('t_id_seq') FROM …` the select list reads what the default of the previous row has taken. Operators
//! compute a batch at a time, so such a chain of them gets its input in batches of one row.

use async_trait::async_trait;

use crate::catalog::descriptor::Oid;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::{Operator, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan};
use crate::types::Datum;

/// A call of a sequence function.
struct Call {
    /// `None`: any.
    sequence: Option<Oid>,
    advances: bool,
}

impl Call {
    fn depends_on(&self, other: &Call) -> bool {
        (self.advances || other.advances) && self.sequence.zip(other.sequence).is_none_or(|(a, b)| a == b)
    }
}

fn calls(plan: &Plan) -> Vec<Call> {
    let mut calls = Vec::new();
    walk::for_each_expr(plan, &mut |expr| {
        walk::any(expr, &mut |part| {
            if let Expr::ExecutorCall { function, args, .. } = part
                && let name @ ("currval" | "lastval" | "nextval" | "setval") = function.0.name
            {
                let sequence = if let Some(Expr::Const { value: Datum::Oid(oid), .. }) = args.first() { Some(*oid) } else { None };
                calls.push(Call { sequence, advances: matches!(name, "nextval" | "setval") });
            }
            false
        });
    });
    calls
}

/// Whether a node yields one row at most for each batch of one row that it gets.
pub(crate) fn passes_rows(plan: &Plan) -> bool {
    matches!(plan.node, Node::Project { .. } | Node::Filter { .. } | Node::Limit { .. } | Node::Append { .. })
}

/// Whether a node and the chain below it call the same sequence.
pub(crate) fn must_interleave(plan: &Plan) -> bool {
    fn is_called_below(plan: &Plan, above: &[Call]) -> bool {
        walk::inputs(plan).into_iter().any(|(input, _)| {
            let streams = passes_rows(input) || matches!(input.node, Node::Values { .. });
            streams && (calls(input).iter().any(|call| above.iter().any(|other| call.depends_on(other))) || is_called_below(input, above))
        })
    }
    if !matches!(plan.node, Node::Project { .. } | Node::Filter { .. }) {
        return false;
    }
    let own = calls(plan);
    !own.is_empty() && is_called_below(plan, &own)
}

/// The rows of an operator, one in each batch.
pub(crate) struct RowByRow {
    input: Box<dyn Operator>,
    batch: RowBatch,
    next: usize,
}

impl RowByRow {
    /// Over an operator.
    pub fn new(input: Box<dyn Operator>) -> Self {
        RowByRow { input, batch: RowBatch::default(), next: 0 }
    }
}

#[async_trait]
impl Operator for RowByRow {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        while self.next == self.batch.len {
            let asked = cx.pace;
            if matches!(plan.node, Node::Values { .. }) {
                cx.pace.wanted = 1;
            }
            let batch = self.input.next(plan, cx).await;
            cx.pace = asked;
            let Some(batch) = batch? else { return Ok(None) };
            (self.batch, self.next) = (batch, 0);
        }
        let mut one = RowBatch::with_capacity(self.batch.width, 1);
        one.push(self.batch.row(self.next));
        self.next += 1;
        Ok(Some(one))
    }

    fn exhausted(&self) -> bool {
        self.next == self.batch.len && self.input.exhausted()
    }
}
