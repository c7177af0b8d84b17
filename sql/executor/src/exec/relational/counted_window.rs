//! A window that counts rows by a parameter: `lag(x, $1)`, `ntile($1)`, `ROWS $1 PRECEDING`.
//!
//! Whether its rows can go through (`running.rs`) or a partition is collected (`window.rs`) depends on the value, so that is decided when it begins to run.
//! Literals of a text that comes again are parameters too.

use async_trait::async_trait;

use super::basic::mismatch;
use super::cte::alias;
use super::running::{RunningWindow, are_running};
use super::window::Window;
use crate::error::Result;
use crate::exec::Operator;
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::eval::eval;
use crate::plan::expr::Expr;
use crate::plan::node::{FrameBound, Node, Plan, WindowCall};

/// State of a `Window` with parameters.
pub(crate) struct CountedWindow {
    /// Until it begins.
    input: Option<Box<dyn Operator>>,
    /// The plan with values in place of the parameters, and what runs it.
    chosen: Option<(Box<Plan>, Box<dyn Operator>)>,
}

fn is_parameter(expr: &Expr) -> bool {
    match expr {
        Expr::Cast { input, .. } => is_parameter(input),
        other => matches!(other, Expr::Param { .. }),
    }
}

/// Whether an argument or the start of a frame is a parameter.
pub(crate) fn have_parameters(calls: &[WindowCall]) -> bool {
    let starts_by_one = |call: &WindowCall| matches!(&call.frame.start, FrameBound::Preceding(rows) if is_parameter(rows));
    calls.iter().any(|call| call.args.iter().any(is_parameter) || starts_by_one(call))
}

/// What fails stays as it is: perhaps no row ever asks for it.
fn put_values(call: &mut WindowCall, cx: &mut ExecContext<'_>) {
    let start = if let FrameBound::Preceding(rows) = &mut call.frame.start { Some(rows) } else { None };
    for expr in call.args.iter_mut().chain(start).filter(|expr| is_parameter(expr)) {
        if let Ok(value) = eval(expr, &[], &mut cx.eval()) {
            *expr = Expr::Const { ty: expr.ty(), value };
        }
    }
}

impl CountedWindow {
    /// Over an input in the window's order.
    pub fn new(input: Box<dyn Operator>) -> Self {
        CountedWindow { input: Some(input), chosen: None }
    }

    fn choose(plan: &Plan, input: Box<dyn Operator>, cx: &mut ExecContext<'_>) -> Result<(Box<Plan>, Box<dyn Operator>)> {
        let mut own = Box::new(plan.clone());
        let (Node::Window { input: below, .. }, Node::Window { input: copy, order, calls, .. }) = (&plan.node, &mut own.node) else {
            return Err(mismatch());
        };
        calls.iter_mut().for_each(|call| put_values(call, cx));
        if cx.state.stats.is_some() {
            let mut pairs = Vec::new();
            alias(below, copy, &mut pairs);
            cx.state.aliases.extend(pairs);
        }
        let operator: Box<dyn Operator> =
            if are_running(order, calls) { Box::new(RunningWindow::new(input, &own)) } else { Box::new(Window::new(input)) };
        Ok((own, operator))
    }
}

#[async_trait]
impl Operator for CountedWindow {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if let Some(input) = self.input.take() {
            self.chosen = Some(Self::choose(plan, input, cx)?);
        }
        match &mut self.chosen {
            Some((plan, operator)) => operator.next(plan, cx).await,
            None => Ok(None),
        }
    }
}
