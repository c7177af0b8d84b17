//! The asynchronous side of expression evaluation: runs subqueries and executor calls that `eval` stopped for.
//!
//! A subquery that refers to nothing around it runs once per execution (PostgreSQL's InitPlan). A correlated one runs per outer row, unless the
//! outer columns that it reads are those of its last run.

use std::sync::Arc;

use super::advisory_locks::LockColumn;
use super::batch::RowBatch;
use super::context::{ExecContext, node_id};
use super::eval::{EvalCx, Pending, Slot, SubRows, eval};
use super::relational::lock_rows::Pace;
use super::{open_node, sequence, value, walk};
use crate::error::Result;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::node::{Node, Plan, ProjectSetExpr};
use crate::types::Datum;

/// Rows that expressions are evaluated over between two looks at whether the statement may go on, and where.
const ROWS_AT_ONCE: usize = 64;

/// What is remembered of a subquery.
pub(crate) struct SubqueryState {
    /// The outer columns that it reads: (depth, ordinal), 1 being the row it is evaluated over.
    reads: Vec<(usize, usize)>,
    /// CTEs of a WITH around it that it reads.
    ctes: Vec<usize>,
    /// Whether its rows may be used again for equal outer columns.
    reusable: bool,
    /// The outer columns of the last run, with the rounds of the CTEs, and its rows.
    last: Option<(Vec<Datum>, Arc<SubRows>)>,
}

impl SubqueryState {
    fn new(plan: &Plan, correlated: bool) -> Self {
        let mut reads = Vec::new();
        if correlated {
            walk::outer_references(plan, 0, &mut reads);
        }
        // A work table changes under the subquery; volatile calls and executor calls are to be made every time.
        let reusable = !walk::any_node(plan, &mut |p| match &p.node {
            Node::WorkTable { .. } => true,
            _ if correlated => {
                let mut volatile = has_volatile_set(&p.node);
                walk::for_each_expr(p, &mut |e| volatile |= walk::any(e, &mut is_volatile));
                volatile
            }
            _ => false,
        });
        let (mut ctes, mut own) = (Vec::new(), Vec::new());
        walk::any_node(plan, &mut |p| {
            match &p.node {
                Node::CteScan { cte } => ctes.push(*cte),
                Node::With { ctes, .. } => own.extend(ctes.iter().map(|cte| cte.id)),
                _ => {}
            }
            false
        });
        ctes.retain(|cte| !own.contains(cte));
        SubqueryState { reads, ctes, reusable, last: None }
    }
}

/// Whether a node takes its rows from a volatile function.
fn has_volatile_set(node: &Node) -> bool {
    let is_volatile = |function: &FunctionRef| function.0.volatility == crate::functions::Volatility::Volatile;
    match node {
        Node::FunctionScan { function, .. } => is_volatile(function),
        Node::ProjectSet { exprs, .. } => exprs.iter().any(|e| matches!(e, ProjectSetExpr::Set { function, .. } if is_volatile(function))),
        _ => false,
    }
}

fn is_volatile(expr: &Expr) -> bool {
    match expr {
        Expr::ExecutorCall { .. } => true,
        Expr::Call { function, .. } => function.0.volatility == crate::functions::Volatility::Volatile,
        _ => false,
    }
}

/// The value of an expression that may contain subqueries and executor calls.
pub async fn eval_suspending(expr: &Expr, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    SubqueryResults::default().eval(expr, row, cx).await
}

/// [`eval_suspending`] if nothing in the expression has to be awaited for this row.
pub(crate) fn try_eval(expr: &Expr, row: &[Datum], cx: &mut ExecContext<'_>) -> Option<Result<Datum>> {
    let mut ecx = cx.eval();
    ecx.resumable = true;
    let value = eval(expr, row, &mut ecx);
    ecx.pending.is_none().then_some(value)
}

/// The subqueries that have run for one row. Expressions that are evaluated with it share them: the columns of
/// `SET (a, b) = (SELECT …)` come from one run.
#[derive(Default)]
pub(crate) struct SubqueryResults(Vec<(usize, Slot)>);

impl SubqueryResults {
    /// The value of an expression over `row`, which is the same row in every call.
    pub async fn eval(&mut self, expr: &Expr, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
        self.0.retain(|(_, slot)| matches!(slot, Slot::Rows(_)));
        loop {
            let pending = {
                let mut ecx: EvalCx<'_> = cx.eval();
                ecx.resumable = true;
                ecx.slots = std::mem::take(&mut self.0);
                let result = eval(expr, row, &mut ecx);
                self.0 = std::mem::take(&mut ecx.slots);
                match ecx.pending.take() {
                    None => return result,
                    Some(pending) => pending,
                }
            };
            self.0.push(resolve(pending, row, cx).await?);
        }
    }
}

async fn resolve(pending: Pending, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<(usize, Slot)> {
    match pending {
        Pending::Call { slot, function, args } if crate::plan::routine::is_routine(function) => {
            Ok((slot, Slot::Value(Box::pin(super::routine::call(&args, cx)).await?)))
        }
        Pending::Call { slot, function, args } => Ok((slot, Slot::Value(sequence::call(function, &args, cx).await?))),
        Pending::Subquery { slot, plan, correlated, rows_max, hashed } => {
            let rows = subquery_rows(&plan, correlated, rows_max, hashed, row, cx).await?;
            Ok((slot, Slot::Rows(rows)))
        }
    }
}

async fn subquery_rows(
    plan: &Arc<Plan>,
    correlated: bool,
    rows_max: usize,
    hashed: bool,
    row: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Arc<SubRows>> {
    let id = node_id(plan);
    let state = cx.state.subqueries.entry(id).or_insert_with(|| SubqueryState::new(plan, correlated));
    let rounds = state.ctes.iter().map(|cte| Datum::Int8(cx.state.ctes.get(cte).map_or(0, |cte| cte.round)));
    let reads: Vec<Datum> = state
        .reads
        .iter()
        .map(|(depth, ordinal)| match depth {
            1 => row.get(*ordinal).cloned().unwrap_or(Datum::Null),
            // The nearest row of `outer` is one further away once `row` is put before it.
            _ => cx.state.outer.len().checked_sub(depth - 1).and_then(|i| cx.state.outer[i].get(*ordinal)).cloned().unwrap_or(Datum::Null),
        })
        .chain(rounds)
        .collect();
    if state.reusable
        && !(correlated && cx.state.setting_order.can_change())
        && let Some((last, rows)) = &state.last
        && value::identical_rows(last, &reads)
    {
        return Ok(rows.clone());
    }
    let rows = Arc::new(run(plan, rows_max, hashed, row, cx).await?);
    if let Some(state) = cx.state.subqueries.get_mut(&id) {
        state.last = Some((reads, rows.clone()));
    }
    Ok(rows)
}

async fn run(plan: &Plan, rows_max: usize, hashed: bool, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<SubRows> {
    cx.state.outer.push(row.to_vec().into());
    let result = collect(plan, rows_max, cx).await;
    cx.state.outer.pop();
    let mut rows = result?;
    if hashed && rows.len > 8 {
        rows.set = Some(hash(&mut rows.datums, plan));
    }
    Ok(rows)
}

/// Builds [`SubRows::set`], and moves the rows that have a NULL to the front.
fn hash(datums: &mut [Datum], plan: &Plan) -> (value::DatumSet, bool) {
    let (mut set, mut with_null, width) = (value::DatumSet::default(), 0, plan.columns.len().max(1));
    for start in (0..datums.len()).step_by(width) {
        match &datums[start..start + width] {
            row if row.iter().any(Datum::is_null) => {
                (0..width).for_each(|column| datums.swap(with_null * width + column, start + column));
                with_null += 1;
            }
            [one] => _ = set.insert(value::as_member(one, plan.columns[0].ty)),
            row => _ = set.insert(value::row_as_member(row, plan.columns.iter().map(|column| column.ty))),
        }
    }
    (set, with_null > 0)
}

/// Runs a plan and keeps at most `rows_max` rows.
async fn collect(plan: &Plan, rows_max: usize, cx: &mut ExecContext<'_>) -> Result<SubRows> {
    let mut operator = open_node(plan, cx.state.stats.is_some());
    let mut rows = SubRows { width: plan.columns.len(), ..SubRows::default() };
    let mut memory = cx.memory.reservation();
    let around = cx.pace;
    while rows.len < rows_max {
        let wanted = if rows_max == usize::MAX { u64::MAX } else { (rows_max - rows.len) as u64 };
        cx.pace = Pace { wanted, ..Pace::all(around.isolation) };
        let next = operator.next(plan, cx).await;
        cx.pace = around;
        let Some(mut batch) = next? else { break };
        batch.truncate(rows_max - rows.len);
        memory.require(batch.datums.iter().map(value::size).sum(), "A subquery")?;
        rows.len += batch.len;
        rows.datums.append(&mut batch.datums);
    }
    Ok(rows)
}

/// Evaluates `exprs` over every row of a batch. `suspending` says whether any of them may stop for a subquery.
pub(crate) async fn project(exprs: &[&Expr], suspending: bool, input: &RowBatch, cx: &mut ExecContext<'_>) -> Result<RowBatch> {
    project_until(exprs, suspending, input, |_| false, cx).await
}

/// As [`project`], but stops early if the results are wide. The rows that are left are returned too.
pub(crate) async fn project_part(
    exprs: &[&Expr],
    suspending: bool,
    mut input: RowBatch,
    cx: &mut ExecContext<'_>,
) -> Result<(RowBatch, Option<RowBatch>)> {
    let out = project_until(exprs, suspending, &input, RowBatch::is_wide, cx).await?;
    if out.len == input.len {
        return Ok((out, None));
    }
    input.skip(out.len);
    Ok((out, Some(input)))
}

/// As [`project`], but stops as soon as the output `is_enough`.
pub(super) async fn project_until(
    exprs: &[&Expr],
    suspending: bool,
    input: &RowBatch,
    is_enough: impl Fn(&RowBatch) -> bool,
    cx: &mut ExecContext<'_>,
) -> Result<RowBatch> {
    if suspending {
        if let Some(column) = (input.len > 1).then(|| LockColumn::of(exprs)).flatten() {
            return Box::pin(column.project(exprs, input, is_enough, cx)).await;
        }
        let around = cx.state.rows_to_come;
        let outcome = project_suspending(exprs, input, around, is_enough, cx).await;
        cx.state.rows_to_come = around;
        if around == 0 {
            sequence::give_back(cx).await;
        }
        return outcome;
    }
    let mut out = RowBatch::with_capacity(exprs.len(), input.len);
    for begin in (0..input.len).step_by(ROWS_AT_ONCE) {
        if begin > 0 {
            cx.cancel.go_on().await?;
        }
        let mut ecx = cx.eval();
        for at in begin..input.len.min(begin + ROWS_AT_ONCE) {
            for expr in exprs {
                out.datums.push(eval(expr, input.row(at), &mut ecx)?);
            }
            out.len += 1;
            if out.len < input.len && is_enough(&out) {
                return Ok(out);
            }
        }
    }
    Ok(out)
}

async fn project_suspending(
    exprs: &[&Expr],
    input: &RowBatch,
    around: u64,
    is_enough: impl Fn(&RowBatch) -> bool,
    cx: &mut ExecContext<'_>,
) -> Result<RowBatch> {
    let mut out = RowBatch::with_capacity(exprs.len(), input.len);
    for (at, row) in input.rows().enumerate() {
        cx.state.rows_to_come = around + (input.len - at - 1) as u64;
        let mut results = SubqueryResults::default();
        for expr in exprs {
            let value = results.eval(expr, row, cx).await?;
            out.datums.push(value);
        }
        out.len += 1;
        if is_enough(&out) {
            break;
        }
    }
    Ok(out)
}

/// Keeps the rows of a batch for which `predicate` is true.
pub(crate) async fn filter(predicate: &Expr, suspending: bool, batch: &mut RowBatch, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut keep = Vec::with_capacity(batch.len);
    if let Some(column) = (suspending && batch.len > 1).then(|| LockColumn::of(&[predicate])).flatten() {
        let results = Box::pin(column.project(&[predicate], batch, |_| false, cx)).await?;
        keep.extend(results.datums.iter().map(|result| matches!(result, Datum::Bool(true))));
    } else if suspending {
        for row in batch.rows() {
            keep.push(matches!(eval_suspending(predicate, row, cx).await?, Datum::Bool(true)));
        }
    } else {
        for begin in (0..batch.len).step_by(ROWS_AT_ONCE) {
            if begin > 0 {
                cx.cancel.go_on().await?;
            }
            let mut ecx = cx.eval();
            for at in begin..batch.len.min(begin + ROWS_AT_ONCE) {
                keep.push(super::eval::eval_bool(predicate, batch.row(at), &mut ecx)?);
            }
        }
    }
    if keep.iter().any(|k| !k) {
        batch.retain(&keep);
    }
    Ok(())
}
