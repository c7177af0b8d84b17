//! Set-returning functions: in FROM, and in a select list.
//!
//! A series is computed as far as rows are wanted and never held ([`crate::functions::lazy_rows`]); the rows of every other function come all at
//! once: in FROM they are kept where they may spill, in a select list under the query's memory limit.

use std::sync::Arc;

use async_trait::async_trait;

use super::basic::mismatch;
use crate::error::{Result, SqlError};
use crate::exec::batch::{BATCH_ROWS, RowBatch};
use crate::exec::check::functions::TableFindings;
use crate::exec::context::ExecContext;
use crate::exec::memory::Reservation;
use crate::exec::spill::RowStore;
use crate::exec::{Operator, sequence, subquery, walk};
use crate::functions::{EACH_ROW, FunctionBody, FunctionDef, LazyRows, MERIDIAN_CHECK_OID, ORDINALITY, lazy_rows, reads_slot_changes};
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan, ProjectSetExpr};
use crate::types::{Array, DataType, Datum, Record};

/// Calls a function as a set: `emit` gets each row, in columns. A scalar function is a set of one.
async fn call_set(
    function: &'static FunctionDef,
    args: &[Datum],
    cx: &mut ExecContext<'_>,
    emit: &mut (dyn FnMut(Vec<Datum>) -> Result<()> + Send),
) -> Result<()> {
    if crate::plan::routine::is_routine(function) {
        return Box::pin(crate::exec::routine::call_set(args, cx, emit)).await;
    }
    let null = function.strict && args.iter().any(|a| matches!(a, Datum::Null));
    match function.body {
        FunctionBody::Set { .. } if reads_slot_changes(function) => {
            // A transaction that began again at another node would find the slot moved.
            cx.txn.routing().probe_leaseholder(false);
            let cancel = cx.cancel.clone();
            cancel.run(cx.functions.call_set(function, args, cx.session.clone(), emit)).await?
        }
        FunctionBody::Set { .. } if let Some(view) = crate::functions::view_of_set(function) => {
            Box::pin(crate::exec::view_functions::set(function, view, cx)).await?.into_iter().try_for_each(emit)
        }
        FunctionBody::Set { rows, .. } => {
            if null {
                return Ok(());
            }
            let cancel = cx.cancel.clone();
            let mut count = 0u64;
            rows(&mut cx.eval().functions, args, &mut |row| {
                count += 1;
                if count.is_multiple_of(BATCH_ROWS as u64) {
                    cancel.check()?;
                }
                emit(row)
            })
        }
        FunctionBody::Scalar(body) => {
            let value = if null { Datum::Null } else { body(&mut cx.eval().functions, args)? };
            emit(vec![value])
        }
        FunctionBody::Executor => {
            let value = if null { Datum::Null } else { sequence::call(function, args, cx).await? };
            emit(vec![value])
        }
        _ => Err(SqlError::unsupported(format!("calling {}() in FROM", function.name))),
    }
}

/// The rows of a series; `None` for any other function.
fn lazy(function: &'static FunctionDef, args: &[Datum], cx: &ExecContext<'_>) -> Result<Option<LazyRows>> {
    if !matches!(function.body, FunctionBody::Set { .. }) || args.iter().any(|a| matches!(a, Datum::Null)) {
        return Ok(None);
    }
    lazy_rows(function, args, &cx.session.timezone)
}

/// Makes a row of `width` columns: a single record value is taken apart when more are wanted.
fn spread(mut row: Vec<Datum>, width: usize) -> Vec<Datum> {
    if row.len() == 1
        && width > 1
        && let Datum::Record(fields) = &row[0]
    {
        row = fields.to_vec();
    }
    row.resize(width, Datum::Null);
    row
}

/// The names of a function's output columns, if it has several.
fn column_names(function: &FunctionDef) -> Option<Arc<Array>> {
    let FunctionBody::Set { columns: columns @ [_, _, ..], .. } = function.body else { return None };
    let elements = columns.iter().map(|column| Datum::text(column.0)).collect();
    Some(Arc::new(Array { element: DataType::TEXT, dims: vec![(columns.len() as i32, 1)], elements }))
}

/// A row of a function's output columns as one value.
fn record(row: Vec<Datum>, names: &Option<Arc<Array>>) -> Datum {
    let types: Vec<DataType> = row.iter().map(Datum::natural_type).collect();
    Datum::Record(Record::anonymous(row, types, names.clone()))
}

/// A function in FROM.
pub(crate) struct FunctionScan {
    rows: Option<FunctionRows>,
    suspends: bool,
}

enum FunctionRows {
    Stored(Box<RowStore>),
    /// A series, and how many of its rows were given.
    Lazy(LazyRows, i64),
    /// `meridian_check()`, and how many of its rows were given.
    Findings(Box<TableFindings>, i64),
}

impl FunctionScan {
    /// Not called yet.
    pub fn new(args: &[Expr]) -> Self {
        FunctionScan { rows: None, suspends: walk::any_suspends(args) }
    }

    async fn call(suspends: bool, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<FunctionRows> {
        let Node::FunctionScan { function, args, ordinality } = &plan.node else { return Err(mismatch()) };
        let exprs: Vec<&Expr> = args.iter().collect();
        let unit = RowBatch { width: 0, len: 1, datums: Vec::new() };
        let values = subquery::project(&exprs, suspends, &unit, cx).await?.datums;
        if let Some(series) = lazy(function.0, &values, cx)? {
            return Ok(FunctionRows::Lazy(series, 0));
        }
        if function.0.oid == MERIDIAN_CHECK_OID && !values.iter().any(Datum::is_null) {
            return Ok(FunctionRows::Findings(Box::new(TableFindings::begin(&values, cx)?), 0));
        }
        let width = plan.columns.len();
        let outputs = width - usize::from(*ordinality);
        let mut store = RowStore::new(width, &cx.memory, &cx.spill);
        let mut batch = RowBatch::new(width);
        let mut count = 0;
        call_set(function.0, &values, cx, &mut |row| {
            count += 1;
            let row = spread(row, outputs);
            batch.push_owned(row.into_iter().chain(ordinality.then_some(Datum::Int8(count))));
            if batch.is_full() {
                store.push(std::mem::replace(&mut batch, RowBatch::new(width)))?;
            }
            Ok(())
        })
        .await?;
        store.push(batch)?;
        store.rewind()?;
        Ok(FunctionRows::Stored(Box::new(store)))
    }
}

#[async_trait]
impl Operator for FunctionScan {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::FunctionScan { ordinality, .. } = &plan.node else { return Err(mismatch()) };
        if self.rows.is_none() {
            self.rows = Some(Self::call(self.suspends, plan, cx).await?);
        }
        match &mut self.rows {
            None => Ok(None),
            Some(FunctionRows::Stored(rows)) => rows.take_next(),
            Some(FunctionRows::Findings(findings, given)) => {
                let Some(rows) = findings.next(cx).await? else { return Ok(None) };
                let mut batch = RowBatch::new(plan.columns.len());
                for row in rows {
                    *given += 1;
                    batch.push_owned(row.into_iter().chain(ordinality.then_some(Datum::Int8(*given))));
                }
                Ok(Some(batch))
            }
            Some(FunctionRows::Lazy(series, given)) => {
                cx.cancel.go_on().await?;
                let mut batch = RowBatch::new(plan.columns.len());
                while !batch.is_full()
                    && let Some(value) = series.next()
                {
                    *given += 1;
                    batch.push_owned([value?].into_iter().chain(ordinality.then_some(Datum::Int8(*given))));
                }
                Ok((!batch.is_empty()).then_some(batch))
            }
        }
    }
}

/// Set-returning calls in a select list, and `ROWS FROM`: as many rows as the longest set, the others padded with NULL.
pub(crate) struct ProjectSet {
    input: Box<dyn Operator>,
    current: Option<(RowBatch, usize)>,
    /// The present input row, taken apart.
    expanding: Option<Expanding>,
    suspends: bool,
    /// There is an [`EACH_ROW`] column.
    repeats: bool,
    /// The call of a set may have effects, which must follow those of the [`EACH_ROW`] columns of earlier rows.
    has_effects: bool,
}

/// One input row's columns, as far as their sets have been read.
struct Expanding {
    columns: Vec<Column>,
    /// Without a set the row stands for itself, once.
    once: bool,
    given: i64,
    /// What the collected sets take of the query's memory.
    _memory: Reservation,
}

enum Column {
    Scalar(Datum),
    Collected(std::vec::IntoIter<Datum>),
    Lazy(LazyRows),
    /// The number of the row (`WITH ORDINALITY` over several functions).
    Ordinality,
}

impl Expanding {
    /// The next output row, and whether a set has a value in it.
    fn next(&mut self) -> Result<(Vec<Datum>, bool)> {
        let mut any = std::mem::take(&mut self.once);
        self.given += 1;
        let mut row = Vec::with_capacity(self.columns.len());
        for column in &mut self.columns {
            let value = match column {
                Column::Scalar(value) => Some(value.clone()),
                Column::Ordinality => Some(Datum::Int8(self.given)),
                Column::Collected(values) => values.next().inspect(|_| any = true),
                Column::Lazy(series) => series.next().transpose()?.inspect(|_| any = true),
            };
            row.push(value.unwrap_or(Datum::Null));
        }
        Ok((row, any))
    }
}

/// The argument of an [`EACH_ROW`] column.
fn repeated(expr: &ProjectSetExpr) -> Option<&Expr> {
    match expr {
        ProjectSetExpr::Set { function, args, .. } if std::ptr::eq(function.0, &EACH_ROW) => args.first(),
        _ => None,
    }
}

impl ProjectSet {
    /// Over an input.
    pub fn new(input: Box<dyn Operator>, exprs: &[ProjectSetExpr]) -> Self {
        let suspends = exprs.iter().any(|e| match e {
            ProjectSetExpr::Scalar(e) => walk::suspends(e),
            ProjectSetExpr::Set { args, .. } => walk::any_suspends(args),
        });
        let repeats = exprs.iter().any(|expr| repeated(expr).is_some());
        let has_effects = exprs.iter().filter(|expr| repeated(expr).is_none()).any(|expr| match expr {
            ProjectSetExpr::Scalar(_) => false,
            ProjectSetExpr::Set { function, args, .. } => crate::plan::routine::is_routine(function.0) || walk::any_suspends(args),
        });
        ProjectSet { input, current: None, expanding: None, suspends, repeats, has_effects }
    }

    /// Computes the [`EACH_ROW`] columns, and removes the rows at `ends`, which only stand for the ends of sets.
    async fn fill_repeated(
        suspends: bool,
        exprs: &[ProjectSetExpr],
        out: &mut RowBatch,
        ends: &[usize],
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        // The columns of the input come first, so an output row can stand for its input row.
        let (places, repeated): (Vec<usize>, Vec<&Expr>) = exprs.iter().enumerate().filter_map(|(at, e)| Some((at, repeated(e)?))).unzip();
        let values = subquery::project(&repeated, suspends, out, cx).await?;
        for (number, value) in values.datums.into_iter().enumerate() {
            out.datums[number / places.len() * exprs.len() + places[number % places.len()]] = value;
        }
        out.retain(&(0..out.len).map(|at| ends.binary_search(&at).is_err()).collect::<Vec<_>>());
        Ok(())
    }

    async fn expand(suspends: bool, exprs: &[ProjectSetExpr], row: &[Datum], cx: &mut ExecContext<'_>) -> Result<Expanding> {
        let input = RowBatch { width: row.len(), len: 1, datums: row.to_vec() };
        let mut columns: Vec<Column> = Vec::with_capacity(exprs.len());
        let mut memory = cx.memory.reservation();
        for expr in exprs {
            match expr {
                ProjectSetExpr::Scalar(expr) => {
                    let value = subquery::project(&[expr], suspends, &input, cx).await?.datums.pop();
                    columns.push(Column::Scalar(value.unwrap_or(Datum::Null)));
                }
                ProjectSetExpr::Set { function, .. } if std::ptr::eq(function.0, &ORDINALITY) => columns.push(Column::Ordinality),
                ProjectSetExpr::Set { .. } if repeated(expr).is_some() => columns.push(Column::Scalar(Datum::Null)),
                ProjectSetExpr::Set { function, args, .. } => {
                    let args: Vec<&Expr> = args.iter().collect();
                    let args = subquery::project(&args, suspends, &input, cx).await?.datums;
                    if let Some(series) = lazy(function.0, &args, cx)? {
                        columns.push(Column::Lazy(series));
                        continue;
                    }
                    let (mut values, names) = (Vec::new(), column_names(function.0));
                    call_set(function.0, &args, cx, &mut |mut row| {
                        let value = if row.len() == 1 { row.swap_remove(0) } else { record(row, &names) };
                        memory.require(value.size(), "A set-returning function")?;
                        values.push(value);
                        Ok(())
                    })
                    .await?;
                    columns.push(Column::Collected(values.into_iter()));
                }
            }
        }
        let once = columns.iter().all(|c| matches!(c, Column::Scalar(_)));
        Ok(Expanding { columns, once, given: 0, _memory: memory })
    }
}

#[async_trait]
impl Operator for ProjectSet {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::ProjectSet { input, exprs } = &plan.node else { return Err(mismatch()) };
        loop {
            cx.cancel.go_on().await?;
            let (mut out, ends) = self.next_rows(input, exprs, cx).await?;
            if out.is_empty() {
                return Ok(None);
            }
            if self.repeats {
                Self::fill_repeated(self.suspends, exprs, &mut out, &ends, cx).await?;
            }
            if !out.is_empty() {
                return Ok(Some(out));
            }
        }
    }
}

impl ProjectSet {
    /// The next rows. With [`EACH_ROW`] columns, one more row follows the sets of each input row; the positions of those are returned too.
    async fn next_rows(&mut self, input: &Plan, exprs: &[ProjectSetExpr], cx: &mut ExecContext<'_>) -> Result<(RowBatch, Vec<usize>)> {
        let (mut out, mut ends) = (RowBatch::new(exprs.len()), Vec::new());
        let rows_max = if self.repeats { cx.pace.wanted.max(1) } else { u64::MAX };
        while !out.is_full() && ((out.len - ends.len()) as u64) < rows_max {
            if let Some(expanding) = &mut self.expanding {
                let (row, has_value) = expanding.next()?;
                if has_value {
                    out.push_owned(row);
                    continue;
                }
                self.expanding = None;
                if self.repeats {
                    ends.push(out.len);
                    out.push_owned(row);
                    if self.has_effects || out.is_full() {
                        break;
                    }
                }
            }
            // A user's function may write, so it is not called for rows that are not wanted.
            if cx.state.routine_calls > 0 && out.len as u64 >= cx.pace.wanted.max(1) {
                break;
            }
            let (batch, at) = match self.current.take() {
                Some((batch, at)) if at < batch.len => (batch, at),
                _ => match self.input.next(input, cx).await? {
                    Some(batch) if batch.is_empty() => continue,
                    Some(batch) => (batch, 0),
                    None => break,
                },
            };
            self.expanding = Some(Self::expand(self.suspends, exprs, batch.row(at), cx).await?);
            self.current = Some((batch, at + 1));
        }
        Ok((out, ends))
    }
}
