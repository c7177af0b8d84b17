//! The order in which a statement changes settings and reads them.
//!
//! PostgreSQL computes one row at a time, and operators here compute batches. `set_config`, a volatile routine, or a `SET` between two fetches can
//! tell the two apart:
//!
//! | the settings change | then |
//! |---|---|
//! | once, in a one-row member of a join or in a condition without columns | that runs before the scans beside it ([`SettersFirst`]) |
//! | for each row | operators that change or read settings take one row at a time |
//! | between the fetches of a cursor | operators that read settings take no more rows than are fetched |

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use rustc_hash::FxHashMap;

use super::batch::RowBatch;
use super::columns::Batch;
use super::context::{ExecContext, node_id};
use super::relational::cte;
use super::{Operator, open_node, subquery, walk};
use crate::error::Result;
use crate::functions::Volatility;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::node::{Node, Plan};
use crate::plan::routine::is_volatile_call;
use crate::types::{DataType, Datum};

/// When the settings of one execution can change.
#[derive(Default)]
pub(crate) struct SettingOrder {
    /// For each row, and another operator reads them.
    pub(super) is_interleaved: bool,
    /// Between fetches.
    pub(super) is_cursor: bool,
    /// The rows of setters that have run early, by node. A row is valid while the [`SettersFirst`] that computed it lives.
    early: FxHashMap<usize, (Weak<()>, Option<RowBatch>)>,
}

impl SettingOrder {
    pub(super) fn of(plan: &Plan) -> Self {
        let (mut setter, mut tests_sequence) = (None, false);
        walk::any_node(plan, &mut |node| {
            tests_sequence |= matches!(node.node, Node::Filter { .. } | Node::Merge(_)) && has_expr(node, |e| is_call(e, "nextval"));
            let repeats = match &node.node {
                Node::Values { rows } => rows.len() > 1,
                _ => !is_one_row(node),
            };
            setter = (repeats && has_expr(node, is_setter)).then(|| (node_id(node), has_expr(node, is_set_config)));
            setter.is_some()
        });
        // A routine seldom changes a setting, so its statement keeps its batches unless it names one.
        let is_read = |setter: usize| walk::any_node(plan, &mut |node| node_id(node) != setter && has_expr(node, names_setting));
        // `currval` reads what a condition's `nextval` has left in the session, as if it were a setting.
        let reads_sequence = || walk::any_node(plan, &mut |node| has_expr(node, |e| is_call(e, "currval") || is_call(e, "lastval")));
        let is_interleaved = setter.is_some_and(|(node, is_direct)| is_direct || is_read(node)) || tests_sequence && reads_sequence();
        SettingOrder { is_interleaved, ..SettingOrder::default() }
    }

    /// Whether the settings can change between two rows.
    pub(super) fn can_change(&self) -> bool {
        self.is_interleaved || self.is_cursor
    }
}

/// The most rows for which an operator may evaluate `exprs` before it hands them on.
pub(super) fn rows_at_once<'e>(exprs: impl IntoIterator<Item = &'e Expr>, cx: &ExecContext<'_>) -> usize {
    let order = &cx.state.setting_order;
    if !order.can_change() || !exprs.into_iter().any(|expr| walk::any(expr, &mut is_mutable)) {
        return usize::MAX;
    }
    if order.is_interleaved { 1 } else { usize::try_from(cx.pace.wanted).unwrap_or(usize::MAX).max(1) }
}

/// Whether the rows of a plan can depend on when they are computed.
pub fn depends_on_time(plan: &Plan) -> bool {
    walk::any_node(plan, &mut |node| has_expr(node, is_mutable))
}

fn has_expr(node: &Plan, mut test: fn(&Expr) -> bool) -> bool {
    let mut found = false;
    walk::for_each_expr(node, &mut |expr| found = found || walk::any(expr, &mut test));
    found
}

fn is_call(expr: &Expr, name: &str) -> bool {
    matches!(expr, Expr::ExecutorCall { function, .. } if function.0.name == name)
}

fn is_set_config(expr: &Expr) -> bool {
    is_call(expr, "set_config")
}

fn is_setter(expr: &Expr) -> bool {
    is_set_config(expr) || is_volatile_call(expr)
}

/// Whether this node itself reads a setting by its name.
fn names_setting(expr: &Expr) -> bool {
    let reads = |function: &FunctionRef| matches!(function.0.name, "current_setting" | "current_user" | "current_role" | "user");
    matches!(expr, Expr::Call { function, .. } if reads(function))
}

/// Whether this node itself reads a setting by its name, or computes with the session's time zone.
pub(super) fn reads_setting(expr: &Expr) -> bool {
    let is_zoned = |ty: &DataType| *ty == DataType::TIMESTAMPTZ;
    match expr {
        _ if names_setting(expr) => true,
        Expr::Call { function, args, .. } => {
            let has_zoned = function.0.args.iter().any(is_zoned) || (is_zoned(&function.0.returns) && !args.is_empty());
            function.0.volatility == Volatility::Stable && has_zoned
        }
        Expr::Cast { from, to, .. } => is_zoned(from) != is_zoned(to),
        _ => false,
    }
}

/// Whether this node itself may read or change a setting.
fn is_mutable(expr: &Expr) -> bool {
    match expr {
        Expr::Call { function, .. } | Expr::AnyAll { function, .. } => function.0.volatility != Volatility::Immutable,
        Expr::Cast { from, to, .. } => from.category() != 'N' || to.category() != 'N',
        Expr::ExecutorCall { .. } | Expr::Subquery { .. } => true,
        _ => false,
    }
}

fn is_one_row(plan: &Plan) -> bool {
    match &plan.node {
        Node::OneRow => true,
        Node::Project { input, .. } | Node::Filter { input, .. } => is_one_row(input),
        _ => false,
    }
}

/// Whether a plan is `SELECT set_config(…)` without a table.
fn is_one_row_setter(plan: &Plan) -> bool {
    is_one_row(plan) && walk::any_node(plan, &mut |node| has_expr(node, is_setter))
}

/// What may run before the scans of a join or a filter.
enum Candidate<'p> {
    Member(&'p Plan),
    Cte(usize),
    /// A condition that has a subquery and no column.
    Condition(&'p Expr),
}

fn add_conditions<'p>(condition: &'p Expr, found: &mut Vec<Candidate<'p>>) {
    if let Expr::And(parts) = condition {
        return parts.iter().for_each(|part| add_conditions(part, found));
    }
    let mut varies =
        |e: &Expr| matches!(e, Expr::Column { .. } | Expr::Outer { .. } | Expr::Subquery { correlated: true, .. }) || is_setter(e);
    if walk::any(condition, &mut |e| matches!(e, Expr::Subquery { .. })) && !walk::any(condition, &mut varies) {
        found.push(Candidate::Condition(condition));
    }
}

fn add_candidates<'p>(plan: &'p Plan, found: &mut Vec<Candidate<'p>>) {
    match &plan.node {
        Node::CteScan { cte } => return found.push(Candidate::Cte(*cte)),
        Node::Project { .. } if is_one_row_setter(plan) => return found.push(Candidate::Member(plan)),
        Node::Scan(scan) => scan.filter.iter().for_each(|filter| add_conditions(filter, found)),
        Node::Filter { predicate, .. } => add_conditions(predicate, found),
        Node::Project { .. } | Node::NestedLoop { .. } | Node::HashJoin { .. } | Node::MergeJoin { .. } | Node::LookupJoin { .. } => {}
        _ => return,
    }
    walk::inputs(plan).into_iter().filter(|(_, is_lateral)| !is_lateral).for_each(|(input, _)| add_candidates(input, found));
}

fn is_setter_cte(cte: usize, cx: &ExecContext<'_>) -> bool {
    cx.state.ctes.get(&cte).is_some_and(|buffer| is_one_row_setter(buffer.plan()))
}

/// Whether a subquery of a condition is a setter, or reads a CTE that is one.
fn has_setter_subquery(condition: &Expr, cx: &ExecContext<'_>) -> bool {
    let mut sets = |node: &Plan| is_one_row_setter(node) || matches!(node.node, Node::CteScan { cte } if is_setter_cte(cte, cx));
    walk::any(condition, &mut |e| matches!(e, Expr::Subquery { plan, .. } if walk::any_node(plan, &mut sets)))
}

/// Wraps the operator of a node that runs setters early, or is one.
pub(super) fn wrap(plan: &Plan, inner: Box<dyn Operator>) -> Box<dyn Operator> {
    let mut found = Vec::new();
    match &plan.node {
        Node::Project { .. } if is_one_row(plan) => add_candidates(plan, &mut found),
        Node::Scan(_) | Node::Filter { .. } => add_candidates(plan, &mut found),
        Node::NestedLoop { .. } | Node::HashJoin { .. } | Node::MergeJoin { .. } => add_candidates(plan, &mut found),
        _ => {}
    }
    match found.first() {
        None => inner,
        Some(Candidate::Member(member)) if node_id(member) == node_id(plan) => Box::new(Setter { inner, is_done: false }),
        Some(_) => Box::new(SettersFirst { inner, alive: None }),
    }
}

/// A join or a filter whose one-row setters run before anything else in it.
struct SettersFirst {
    inner: Box<dyn Operator>,
    /// Set once they have run.
    alive: Option<Arc<()>>,
}

impl SettersFirst {
    async fn start(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<()> {
        if self.alive.is_some() {
            return Ok(());
        }
        let (alive, mut found) = (Arc::downgrade(self.alive.insert(Arc::new(()))), Vec::new());
        add_candidates(plan, &mut found);
        for candidate in found {
            match candidate {
                Candidate::Cte(cte) if is_setter_cte(cte, cx) => cte::finish(cte, cx).await?,
                // The subquery keeps its rows for the filter.
                Candidate::Condition(test) if has_setter_subquery(test, cx) => drop(subquery::eval_suspending(test, &[], cx).await?),
                Candidate::Member(member) => {
                    let id = node_id(member);
                    if cx.state.setting_order.early.get(&id).is_none_or(|(owner, _)| owner.strong_count() == 0) {
                        let row = open_node(member, false).next(member, cx).await?;
                        cx.state.setting_order.early.insert(id, (alive.clone(), row));
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Operator for SettersFirst {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        self.start(plan, cx).await?;
        self.inner.next(plan, cx).await
    }

    async fn next_batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        self.start(plan, cx).await?;
        self.inner.next_batch(plan, cx).await
    }

    fn exhausted(&self) -> bool {
        self.inner.exhausted()
    }

    fn narrow(&mut self, plan: &Plan, column: usize, values: &Arc<[Datum]>) {
        self.inner.narrow(plan, column, values);
    }

    fn begin_again(&mut self, plan: &Plan) -> bool {
        self.inner.begin_again(plan)
    }
}

/// A one-row setter, which a [`SettersFirst`] above it may have run already.
struct Setter {
    inner: Box<dyn Operator>,
    is_done: bool,
}

#[async_trait]
impl Operator for Setter {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if std::mem::replace(&mut self.is_done, true) {
            return Ok(None);
        }
        match cx.state.setting_order.early.remove(&node_id(plan)) {
            Some((owner, row)) if owner.strong_count() > 0 => Ok(row),
            _ => self.inner.next(plan, cx).await,
        }
    }

    fn exhausted(&self) -> bool {
        self.is_done
    }
}
