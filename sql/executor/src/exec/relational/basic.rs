//! The plain ones: one row, no row, literal rows, filter, project, append; and the wrapper that keeps figures.

use std::pin::pin;
use std::sync::Arc;

use async_trait::async_trait;
use meridian_storage::disk_reads::DiskReads;
use meridian_txn::api::TxnStats;
use tokio::time::Instant;

use super::system_scan::plain_column;
use crate::error::{Result, SqlError};
use crate::exec::batch::{BATCH_ROWS, RowBatch};
use crate::exec::columns::batch::Slot;
use crate::exec::columns::{Batch, ColumnBatch, Rest, is_plain, operand};
use crate::exec::context::{ExecContext, node_id};
use crate::exec::dml::reentry::WaitingRows;
use crate::exec::eval::EvalCx;
use crate::exec::scan::ScanOperator;
use crate::exec::{Columnar, Operator, sequence, setting_order, subquery, walk};
use crate::functions::Volatility;
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan};
use crate::types::Datum;

/// A plan node that its operator was not opened for: a bug.
pub(crate) fn mismatch() -> SqlError {
    SqlError::internal("an operator was given another plan node than it was opened for")
}

/// One row without columns.
#[derive(Default)]
pub(crate) struct OneRow {
    done: bool,
}

#[async_trait]
impl Operator for OneRow {
    async fn next(&mut self, _: &Plan, _: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if std::mem::replace(&mut self.done, true) {
            return Ok(None);
        }
        Ok(Some(RowBatch { width: 0, len: 1, datums: Vec::new() }))
    }

    fn exhausted(&self) -> bool {
        self.done
    }
}

/// No row.
pub(crate) struct Empty;

#[async_trait]
impl Operator for Empty {
    async fn next(&mut self, _: &Plan, _: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        Ok(None)
    }

    fn exhausted(&self) -> bool {
        true
    }
}

/// Literal rows.
pub struct Values {
    position: usize,
    end: usize,
    suspends: bool,
}

impl Values {
    /// At the first row.
    pub(crate) fn new(rows: &[Vec<Expr>]) -> Self {
        Values { position: 0, end: rows.len(), suspends: walk::any_suspends(rows.iter().flatten()) }
    }
}

#[async_trait]
impl Operator for Values {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::Values { rows } = &plan.node else { return Err(mismatch()) };
        let rows = &rows[self.position..];
        if rows.is_empty() {
            return Ok(None);
        }
        // A row may call `nextval`, so no more are computed than are wanted.
        let wanted = if self.suspends { cx.pace.wanted.clamp(1, BATCH_ROWS as u64) as usize } else { BATCH_ROWS };
        let rows = &rows[..rows.len().min(wanted)];
        let rows = &rows[..rows.len().min(setting_order::rows_at_once(rows.iter().flatten(), cx))];
        self.position += rows.len();
        let mut out = RowBatch::with_capacity(plan.columns.len(), rows.len());
        let unit = RowBatch { width: 0, len: 1, datums: Vec::new() };
        let around = cx.state.rows_to_come;
        for (at, row) in rows.iter().enumerate() {
            let exprs: Vec<&Expr> = row.iter().collect();
            cx.state.rows_to_come = around + (rows.len() - at - 1) as u64;
            let computed = subquery::project(&exprs, self.suspends, &unit, cx).await;
            cx.state.rows_to_come = around;
            if computed.is_err() && around == 0 {
                sequence::give_back(cx).await;
            }
            out.datums.append(&mut computed?.datums);
            out.len += 1;
        }
        Ok(Some(out))
    }

    fn exhausted(&self) -> bool {
        self.position == self.end
    }
}

/// Rows that pass.
pub(crate) struct Filter {
    input: Box<dyn Operator>,
    suspends: bool,
    /// It calls volatile functions of the session: for no more rows than it takes to find the wanted ones.
    acts: bool,
    /// Input rows, and the first one that has not been tested.
    untested: Option<(RowBatch, usize)>,
    waiting: WaitingRows,
    rest: Rest,
    /// How it fails behind the rows that have gone out.
    failed: Option<SqlError>,
}

impl Filter {
    /// Over an input.
    pub fn new(input: Box<dyn Operator>, predicate: &Expr) -> Self {
        let suspends = walk::suspends(predicate);
        let is_volatile =
            |part: &Expr| matches!(part, Expr::ExecutorCall { function, .. } if function.0.volatility == Volatility::Volatile);
        let acts = suspends && walk::any(predicate, &mut |part| is_volatile(part));
        Filter { input, suspends, acts, untested: None, waiting: WaitingRows::default(), rest: Rest::default(), failed: None }
    }

    /// The next rows to test.
    async fn candidates(&mut self, input: &Plan, predicate: &Expr, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let wanted = if self.acts { usize::try_from(cx.pace.wanted).unwrap_or(usize::MAX).max(1) } else { usize::MAX };
        let wanted = wanted.min(setting_order::rows_at_once([predicate], cx));
        let (rows, first) = match self.untested.take() {
            Some(untested) => untested,
            None => match self.input.next_batch(input, cx).await? {
                Some(batch) if wanted < BATCH_ROWS => (batch.into_rows(), 0),
                whole => return Ok(whole),
            },
        };
        let end = rows.len.min(first.saturating_add(wanted));
        let mut part = RowBatch::with_capacity(rows.width, end - first);
        (first..end).for_each(|at| part.push(rows.row(at)));
        self.untested = (end < rows.len).then_some((rows, end));
        Ok(Some(Batch::Rows(part)))
    }
}

#[async_trait]
impl Columnar for Filter {
    async fn batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let Node::Filter { input, predicate } = &plan.node else { return Err(mismatch()) };
        loop {
            if let Some(error) = self.failed.take() {
                return Err(error);
            }
            let next = match self.waiting.next() {
                Some(row) => Some(Batch::Rows(row)),
                None => self.candidates(input, predicate, cx).await?,
            };
            let batch = match next {
                None => return Ok(None),
                Some(Batch::Columns(columns)) if is_plain(predicate) => {
                    let lined = columns.lined([predicate]);
                    let (passed, failed) = operand::select(Some(predicate), &mut lined.view(), &mut cx.eval());
                    self.failed = failed.map(|(_, error)| error);
                    Batch::Columns(if passed.len() == columns.len { columns } else { columns.select(&Arc::new(passed)) })
                }
                Some(batch) => {
                    let mut rows = batch.into_rows();
                    if self.suspends {
                        self.waiting.keep_rest(&mut rows, cx);
                    }
                    subquery::filter(predicate, self.suspends, &mut rows, cx).await?;
                    Batch::Rows(rows)
                }
            };
            if !batch.is_empty() {
                return Ok(Some(batch));
            }
            cx.cancel.go_on().await?;
        }
    }

    fn rest(&mut self) -> &mut Rest {
        &mut self.rest
    }

    fn exhausted(&self) -> bool {
        self.untested.is_none() && self.rest.is_empty() && self.waiting.is_empty() && self.failed.is_none() && self.input.exhausted()
    }

    fn narrow(&mut self, plan: &Plan, column: usize, values: &Arc<[Datum]>) {
        if let Node::Filter { input, .. } = &plan.node {
            self.input.narrow(input, column, values);
        }
    }

    fn begin_again(&mut self, plan: &Plan) -> bool {
        self.untested.is_none() && matches!(&plan.node, Node::Filter { input, .. } if self.input.begin_again(input))
    }
}

/// Computed columns.
pub(crate) struct Project {
    input: Box<dyn Operator>,
    suspends: bool,
    /// It calls functions that change something (`nextval`): for no more rows than are wanted.
    acts: bool,
    /// Input rows that were not wanted yet, or did not fit into the last batch, and the first one that is left of them.
    unwanted: Option<(RowBatch, usize)>,
    /// Each output is the input column of the same number.
    identity: bool,
    rest: Rest,
    /// How one of them fails behind the rows that have gone out.
    failed: Option<SqlError>,
}

impl Project {
    /// Over an input.
    pub fn new(input: Box<dyn Operator>, exprs: &[Expr]) -> Self {
        let identity = exprs.iter().enumerate().all(|(at, e)| matches!(e, Expr::Column { ordinal, .. } if *ordinal == at));
        let suspends = walk::any_suspends(exprs);
        let acts = suspends && exprs.iter().any(|e| walk::any(e, &mut |part| matches!(part, Expr::ExecutorCall { .. })));
        Project { input, suspends, acts, unwanted: None, identity, rest: Rest::default(), failed: None }
    }
}

/// Evaluates over columns, up to the first row at which an expression fails. Plain columns are handed on.
fn project_columns(exprs: &[Expr], columns: ColumnBatch, cx: &mut EvalCx<'_>) -> (ColumnBatch, Option<SqlError>) {
    let lined = columns.lined(exprs.iter().filter(|expr| !matches!(expr, Expr::Column { .. })));
    let (mut view, mut failed) = (lined.view(), None);
    let mut selected: Vec<u32> = (0..columns.len as u32).collect();
    let mut operands = Vec::with_capacity(exprs.len());
    for expr in exprs {
        operands.push(match expr {
            Expr::Column { .. } => None,
            expr => {
                let (operand, failure) = operand::evaluate(expr, &mut view, &selected, cx);
                if let Some((place, error)) = failure {
                    selected.truncate(place);
                    failed = Some(error);
                }
                Some(operand)
            }
        });
    }
    let len = selected.len();
    let shown = if len == columns.len { columns } else { columns.select(&Arc::new(selected.clone())) };
    let slots = exprs.iter().zip(operands).map(|(expr, operand)| match (expr, operand) {
        (_, Some(operand)) => Slot { column: Arc::new(operand.into_column(&selected)), rows: None },
        (Expr::Column { ordinal, .. }, None) => shown.slots[*ordinal].clone(),
        (_, None) => unreachable!("it was evaluated above"),
    });
    (ColumnBatch { len, slots: slots.collect() }, failed)
}

#[async_trait]
impl Columnar for Project {
    async fn batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let Node::Project { input, exprs } = &plan.node else { return Err(mismatch()) };
        if let Some(error) = self.failed.take() {
            return Err(error);
        }
        let (batch, first) = match self.unwanted.take() {
            Some((unwanted, first)) => (Some(Batch::Rows(unwanted)), first),
            None => (self.input.next_batch(input, cx).await?, 0),
        };
        let wanted = if self.acts { usize::try_from(cx.pace.wanted).unwrap_or(usize::MAX).max(1) } else { usize::MAX };
        let wanted = wanted.min(setting_order::rows_at_once(exprs, cx));
        let rows = match batch {
            None => return Ok(None),
            Some(Batch::Columns(columns)) if columns.len <= wanted && exprs.iter().all(is_plain) => {
                let (columns, failed) = project_columns(exprs, columns, &mut cx.eval());
                self.failed = failed;
                return Ok(Some(Batch::Columns(columns)));
            }
            Some(batch) => batch.into_rows(),
        };
        if self.identity && rows.width == exprs.len() {
            return Ok(Some(Batch::Rows(rows)));
        }
        let exprs: Vec<&Expr> = exprs.iter().collect();
        if first == 0 && rows.len <= wanted {
            let (projected, left) = subquery::project_part(&exprs, self.suspends, rows, cx).await?;
            self.unwanted = left.map(|left| (left, 0));
            return Ok(Some(Batch::Rows(projected)));
        }
        let (projected, _) = subquery::project_part(&exprs, self.suspends, rows.part(first, wanted), cx).await?;
        let next = first + projected.len;
        self.unwanted = (next < rows.len).then_some((rows, next));
        Ok(Some(Batch::Rows(projected)))
    }

    fn rest(&mut self) -> &mut Rest {
        &mut self.rest
    }

    fn exhausted(&self) -> bool {
        self.unwanted.is_none() && self.rest.is_empty() && self.failed.is_none() && self.input.exhausted()
    }

    fn narrow(&mut self, plan: &Plan, column: usize, values: &Arc<[Datum]>) {
        if let Node::Project { input, exprs } = &plan.node
            && let Some(column) = exprs.get(column).and_then(plain_column)
        {
            self.input.narrow(input, column, values);
        }
    }

    fn begin_again(&mut self, plan: &Plan) -> bool {
        matches!(&plan.node, Node::Project { input, .. } if self.input.begin_again(input))
    }
}

/// All rows of all inputs.
pub(crate) struct Append {
    inputs: Vec<Box<dyn Operator>>,
    position: usize,
}

impl Append {
    /// At the first input.
    pub fn new(inputs: Vec<Box<dyn Operator>>) -> Self {
        Append { inputs, position: 0 }
    }
}

#[async_trait]
impl Operator for Append {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::Append { inputs } = &plan.node else { return Err(mismatch()) };
        while let Some(operator) = self.inputs.get_mut(self.position) {
            if let Some(batch) = operator.next(&inputs[self.position], cx).await? {
                return Ok(Some(batch));
            }
            self.position += 1;
        }
        Ok(None)
    }

    async fn next_batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let Node::Append { inputs } = &plan.node else { return Err(mismatch()) };
        while let Some(operator) = self.inputs.get_mut(self.position) {
            if let Some(batch) = operator.next_batch(&inputs[self.position], cx).await? {
                return Ok(Some(batch));
            }
            self.position += 1;
        }
        Ok(None)
    }
}

/// Keeps the figures of a node for `EXPLAIN ANALYZE`.
pub(crate) struct Instrumented {
    inner: Box<dyn Operator>,
    started: bool,
    /// Memory that others held when it began.
    others: u64,
}

/// How things stood when a node was asked for rows.
struct Begun {
    txn: TxnStats,
    at: Instant,
    /// Bytes spilled.
    written: u64,
}

impl Instrumented {
    /// Around an operator.
    pub fn new(inner: Box<dyn Operator>) -> Self {
        Instrumented { inner, started: false, others: 0 }
    }

    fn begin(&mut self, cx: &ExecContext<'_>) -> Begun {
        if !self.started {
            self.others = cx.memory.used() as u64;
        }
        Begun { txn: cx.txn.status().stats(), at: Instant::now(), written: cx.spill.written() }
    }

    /// Notes what a call has cost, and how many rows it gave.
    fn end(&mut self, plan: &Plan, begun: &Begun, rows: usize, reads: DiskReads, cx: &mut ExecContext<'_>) {
        let after = cx.txn.status().stats();
        let first = !std::mem::replace(&mut self.started, true);
        let (memory, spilled) = ((cx.memory.used() as u64).saturating_sub(self.others), cx.spill.written().saturating_sub(begun.written));
        let id = cx.state.aliases.get(&node_id(plan)).copied().unwrap_or(node_id(plan));
        cx.functions.monitor().filter(|_| reads.count > 0).inspect(|monitor| monitor.count_disk_reads(id, reads));
        if let Some(stats) = &mut cx.state.stats {
            let stats = stats.entry(id).or_default();
            stats.loops += u64::from(first);
            stats.micros += begun.at.elapsed().as_micros() as u64;
            stats.local_batches += after.local_batches - begun.txn.local_batches;
            stats.remote_batches += after.remote_batches - begun.txn.remote_batches;
            stats.ranges = after.ranges;
            stats.memory = stats.memory.max(memory);
            stats.spilled += spilled;
            if stats.rows == 0 {
                stats.first_micros = stats.micros;
            }
            stats.rows += rows as u64;
        }
    }
}

#[async_trait]
impl Operator for Instrumented {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let begun = self.begin(cx);
        let (result, reads) = DiskReads::of(pin!(self.inner.next(plan, cx))).await;
        let rows = if let Ok(Some(batch)) = &result { batch.len } else { 0 };
        self.end(plan, &begun, rows, reads, cx);
        result
    }

    async fn next_batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let begun = self.begin(cx);
        let (result, reads) = DiskReads::of(pin!(self.inner.next_batch(plan, cx))).await;
        let rows = if let Ok(Some(batch)) = &result { batch.len() } else { 0 };
        self.end(plan, &begun, rows, reads, cx);
        result
    }

    fn exhausted(&self) -> bool {
        self.inner.exhausted()
    }

    fn narrow(&mut self, plan: &Plan, column: usize, values: &Arc<[Datum]>) {
        self.inner.narrow(plan, column, values);
    }

    fn begin_again(&mut self, plan: &Plan) -> bool {
        self.started = false;
        self.inner.begin_again(plan)
    }

    fn source_scan(&mut self) -> Option<&mut ScanOperator> {
        self.inner.source_scan()
    }
}
