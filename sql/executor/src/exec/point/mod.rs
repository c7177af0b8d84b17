//! Point plans: statements about one row, which run without operators.
//!
//! ```text
//!   source                                  steps                  action
//!   one row of VALUES, or no table     ─▶   projections,     ─▶    return the row, or
//!   the row with a whole unique key         LIMIT                  insert, upsert, update or delete it, and compute RETURNING
//!   the first row of a range
//! ```
//! Such a plan has no subquery, trigger or routine. It shares the operators' code for expressions, constraints, index entries and foreign keys.

mod early_locks;
mod read;

use std::sync::Arc;

use futures::future::BoxFuture;
use smallvec::SmallVec;

use self::early_locks::DrawnColumn;
use self::read::TableRead;
use super::batch::RowBatch;
use super::context::ExecContext;
use super::dml::checks::has_view_checks;
use super::dml::pipeline::LockedKeys;
use super::dml::reentry::Reentry;
use super::dml::update::Writing;
use super::dml::{TableWriter, delete, insert};
use super::eval::eval;
use super::large_values::Unused;
use super::relational::basic::mismatch;
use super::relational::limit::count_of;
use super::{subquery, trigger, walk};
use crate::error::Result;
use crate::plan::expr::Expr;
use crate::plan::node::{Insert, Node, Plan};
use crate::types::Datum;

/// What a run needs beside the plan's own expressions.
pub(super) struct PointPlan {
    /// `None`: the source is no table.
    read: Option<TableRead>,
    action: Action,
    /// The source or a projection calls `nextval`.
    calls_nextval: bool,
    drawn: Option<DrawnColumn>,
}

enum Action {
    Return,
    /// `ordinals`: the position of each source column in the table's row.
    Insert {
        writer: TableWriter,
        ordinals: Vec<usize>,
    },
    Update(Writing),
    Delete(TableWriter, Option<Arc<Unused>>),
}

/// The nodes below the action: the source, and the steps from the last to the first.
struct Chain<'p> {
    source: &'p Plan,
    steps: SmallVec<[&'p Node; 4]>,
}

impl<'p> Chain<'p> {
    fn of(plan: &'p Plan) -> Self {
        let mut source = match &plan.node {
            Node::Insert(insert) => &insert.source,
            Node::Update(update) => &update.source,
            Node::Delete(delete) => &delete.source,
            _ => plan,
        };
        let mut steps = SmallVec::new();
        while let Node::Project { input, .. } | Node::Limit { input, offset: None, with_ties: None, .. } = &source.node {
            steps.push(&source.node);
            source = input;
        }
        Chain { source, steps }
    }

    /// The expressions that compute its rows.
    fn values(&self) -> impl Iterator<Item = &'p Expr> {
        self.steps.iter().copied().chain([&self.source.node]).flat_map(|node| match node {
            Node::Project { exprs, .. } => &exprs[..],
            Node::Values { rows } => rows.first().map_or(&[][..], Vec::as_slice),
            _ => &[],
        })
    }

    /// The expressions of its row, if the chain has no others.
    fn only_values(&self) -> Option<&'p [Expr]> {
        match (&self.steps[..], &self.source.node) {
            ([], Node::Values { rows }) => rows.first().map(Vec::as_slice),
            ([Node::Project { exprs, .. }], Node::OneRow) => Some(exprs),
            _ => None,
        }
    }

    fn limits(&self) -> impl Iterator<Item = &'p Expr> {
        self.steps.iter().copied().chain([&self.source.node]).filter_map(|node| match node {
            Node::Limit { limit, .. } => limit.as_ref(),
            Node::Scan(scan) => scan.limit.as_ref(),
            _ => None,
        })
    }
}

/// The test switch of debug builds: with `MERIDIAN_NO_POINT_PLANS`, operators run every plan.
fn is_switched_off() -> bool {
    static IS_SET: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| std::env::var_os("MERIDIAN_NO_POINT_PLANS").is_some());
    cfg!(debug_assertions) && *IS_SET
}

/// Whether evaluation may stop for anything but `nextval`.
fn needs_operators(expr: &Expr) -> bool {
    walk::any(expr, &mut |part| match part {
        Expr::ExecutorCall { function, .. } => function.0.name != "nextval" || crate::plan::routine::is_routine(function.0),
        Expr::Subquery { .. } => true,
        Expr::Domain { .. } => walk::suspends(part),
        _ => false,
    })
}

fn conflict_suspends(insert: &Insert) -> bool {
    let update = insert.conflict.as_ref().and_then(|conflict| conflict.update.as_ref());
    update.is_some_and(|update| walk::any_suspends(update.assignments.iter().map(|(_, value)| value).chain(&update.predicate)))
}

fn returning(plan: &Plan) -> Option<&[Expr]> {
    match &plan.node {
        Node::Insert(insert) => insert.returning.as_deref(),
        Node::Update(update) => update.returning.as_deref(),
        Node::Delete(delete) => delete.returning.as_deref(),
        _ => None,
    }
}

impl Action {
    /// `is_locked`: whether the source locks its row; `None` if the source is no table.
    fn of(plan: &Plan, is_locked: Option<bool>) -> Option<Action> {
        match (&plan.node, is_locked) {
            (Node::Insert(insert), None) if !conflict_suspends(insert) && !has_view_checks(&insert.checks) => {
                Some(Action::Insert { writer: TableWriter::new(&insert.table).ok()?, ordinals: insert::source_ordinals(insert).ok()? })
            }
            (Node::Update(update), Some(true)) => {
                let is_plain = !has_view_checks(&update.checks) && !walk::any_suspends(update.assignments.iter().map(|(_, value)| value));
                is_plain.then(|| Writing::new(update).ok().map(Action::Update))?
            }
            (Node::Delete(delete), Some(true)) => Some(Action::Delete(TableWriter::new(&delete.table).ok()?, Unused::of_delete(delete))),
            (Node::Insert(_) | Node::Update(_) | Node::Delete(_), _) => None,
            _ => Some(Action::Return),
        }
    }
}

impl PointPlan {
    /// `None`: the plan has another shape, or a fault that its operators will report. The caller has ruled out triggers and routines.
    pub(super) fn of(plan: &Arc<Plan>) -> Option<Self> {
        let chain = Chain::of(plan);
        let (read, is_locked) = match &chain.source.node {
            _ if is_switched_off() => return None,
            Node::Scan(scan) => (Some(TableRead::of(scan)?), Some(scan.lock.is_some())),
            Node::Values { rows } if rows.len() == 1 => (None, None),
            Node::OneRow => (None, None),
            _ => return None,
        };
        if chain.values().any(needs_operators) || walk::any_suspends(chain.limits().chain(returning(plan).unwrap_or_default())) {
            return None;
        }
        let drawn = match &plan.node {
            Node::Insert(insert) => chain.only_values().and_then(|values| DrawnColumn::of(insert, values)),
            _ => None,
        };
        Some(PointPlan { read, action: Action::of(plan, is_locked)?, calls_nextval: walk::any_suspends(chain.values()), drawn })
    }

    /// Runs `plan` to its end, and returns its row if it has one. The box keeps this code, and its futures' types, out of the calling crate.
    #[inline(never)]
    pub(super) fn run<'a>(&'a self, plan: &'a Plan, cx: &'a mut ExecContext<'_>) -> BoxFuture<'a, Result<Option<RowBatch>>> {
        Box::pin(async move {
            cx.cancel.go_on().await?;
            let row = match self.action {
                Action::Return => self.source_row(plan, cx).await?,
                _ => self.write(plan, cx).await?,
            };
            Ok(row.map(|datums| RowBatch { width: datums.len(), len: 1, datums }))
        })
    }

    /// The row that the action gets.
    async fn source_row(&self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
        let chain = Chain::of(plan);
        let limits: SmallVec<[&Expr; 2]> = chain.limits().collect();
        for limit in limits {
            if Box::pin(count_of(limit, cx)).await? == Some(0) {
                return Ok(None);
            }
        }
        let mut row = match (&chain.source.node, &self.read) {
            (Node::Scan(scan), Some(read)) => match read.row(chain.source, scan, cx).await? {
                Some(row) => row,
                None => return Ok(None),
            },
            (Node::Values { rows }, _) => self.project(rows.first().ok_or_else(mismatch)?, Vec::new(), cx).await?,
            _ => Vec::new(),
        };
        for step in chain.steps.iter().rev() {
            if let Node::Project { exprs, .. } = step {
                row = self.project(exprs, row, cx).await?;
            }
        }
        Ok(Some(row))
    }

    async fn project(&self, exprs: &[Expr], row: Vec<Datum>, cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
        if !self.calls_nextval {
            return evaluate(exprs, &row, cx);
        }
        let (exprs, input): (Vec<&Expr>, _) = (exprs.iter().collect(), RowBatch { width: row.len(), len: 1, datums: row });
        Ok(Box::pin(subquery::project(&exprs, true, &input, cx)).await?.datums)
    }

    /// Changes the row, and ends the statement with its foreign keys. Returns the row of RETURNING.
    async fn write(&self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Datum>>> {
        Reentry::enter(cx)?;
        if let (Action::Insert { writer, .. }, Node::Insert(insert)) = (&self.action, &plan.node) {
            insert::begin(insert, writer, cx).await?;
        }
        cx.state.written.large.unused = match &self.action {
            Action::Update(writing) => writing.unused(cx),
            Action::Delete(writer, unused) => unused.clone().filter(|_| !writer.needs_deleted_values(cx)),
            _ => None,
        };
        let (mut locked, mut source) = (LockedKeys::default(), Ok(None));
        if let (Some(drawn), Action::Insert { writer, ordinals }, Node::Insert(node)) = (&self.drawn, &self.action, &plan.node)
            && let Some(values) = Chain::of(plan).only_values().filter(|_| cx.kv.node_count() > 1)
        {
            source = Box::pin(drawn.row((node, writer, ordinals), values, &mut locked, cx)).await;
        }
        if matches!(source, Ok(None)) {
            source = self.source_row(plan, cx).await;
        }
        cx.state.written.large.unused = None;
        let Some(source) = source? else { return Ok(None) };
        let written = match (&self.action, &plan.node) {
            (Action::Insert { writer, ordinals }, Node::Insert(node)) => {
                insert::insert_row(node, writer, ordinals, source, &mut locked, cx).await?
            }
            (Action::Update(writing), Node::Update(node)) => Some(writing.update_row(node, source, cx).await?),
            (Action::Delete(writer, _), Node::Delete(node)) => {
                delete::delete_rows(node, writer, &[&source], cx).await.map(|()| Some(source))?
            }
            _ => return Err(mismatch()),
        };
        let returned = returning(plan).zip(written).map(|(exprs, row)| evaluate(exprs, &row, cx)).transpose()?;
        trigger::finish_statement(cx).await?;
        Ok(returned)
    }
}

fn evaluate(exprs: &[Expr], row: &[Datum], cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
    let (mut values, mut cx) = (Vec::with_capacity(exprs.len()), cx.eval());
    for expr in exprs {
        values.push(eval(expr, row, &mut cx)?);
    }
    Ok(values)
}
