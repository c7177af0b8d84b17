//! The bound logical tree: what the binder makes and the optimizer rewrites.
//!
//! Every column that any node produces has a number of its own within the statement ([`ColId`]); expressions are
//! [`Expr`]s whose `Column { ordinal }` is such a number. So a correlated reference is simply a column that the tree around
//! it does not produce, and moving expressions about never renumbers anything. Numbers become ordinals when the tree is
//! lowered to physical nodes.
//!
//! Subqueries in expressions live in a table beside the tree ([`Subquery`]); until lowering, an `Expr::Subquery` carries
//! its index there as a `CteScan` placeholder plan (`subquery_ref`), whose cost is the subquery's size (`plan::size`).

use std::collections::BTreeSet;
use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::expr::{Expr, FunctionRef, SubqueryKind};
use super::node::*;
pub use super::same::same;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::types::DataType;

/// A column's number in the statement.
pub type ColId = usize;
/// A set of columns.
pub(crate) type ColSet = FxHashSet<ColId>;

/// What is known of a column.
#[derive(Clone, Debug)]
pub struct ColInfo {
    /// Name.
    pub(crate) name: String,
    /// Type.
    pub(crate) ty: DataType,
    /// Modifier.
    pub(crate) typmod: i32,
    /// Table column it is.
    pub(crate) origin: Option<(Oid, i16)>,
    /// Never NULL where it is produced (outer joins above may still pad it).
    pub(crate) not_null: bool,
}

/// A table in FROM, or a DML target.
#[derive(Clone, Debug)]
pub struct TableRel {
    /// Which.
    pub(crate) table: Arc<RelationDescriptor>,
    /// Alias, for EXPLAIN.
    pub(crate) alias: String,
    /// All columns in descriptor order: number and column id.
    pub(crate) cols: Vec<(ColId, u32)>,
    /// Conditions on them.
    pub(crate) filter: Vec<Expr>,
    /// Lock what passes.
    pub(crate) lock: Option<RowLock>,
}

/// Grouping.
#[derive(Clone, Debug)]
pub struct AggregateRel {
    /// What to group.
    pub(crate) input: Rel,
    /// Group columns. A plain column keeps its number unless there are grouping sets.
    pub(crate) groups: Vec<(ColId, Expr)>,
    /// Grouping sets over `groups`.
    pub(crate) sets: Vec<Vec<usize>>,
    /// Aggregates.
    pub(crate) calls: Vec<(ColId, AggregateCall)>,
    /// `GROUPING()` uses.
    pub(crate) grouping: Vec<(ColId, Vec<usize>)>,
}

/// A common table expression.
#[derive(Clone, Debug)]
pub struct CteRel {
    /// Unique in the statement.
    pub(crate) id: usize,
    /// Name.
    pub(crate) name: String,
    /// Its tree.
    pub(crate) rel: Rel,
    /// Its output.
    pub(crate) cols: Vec<ColId>,
    /// Data-modifying.
    pub(crate) modifies: bool,
    /// MATERIALIZED (true), NOT MATERIALIZED (false).
    pub(crate) materialized: Option<bool>,
}

/// In the place of a column id: the `tableoid` of a row of an inheritance parent. A lock with this column concerns only the rows of its own table.
pub const TABLEOID_COLUMN: u32 = u32::MAX;

/// A table locked by FOR UPDATE and its like.
#[derive(Clone, Debug)]
pub struct LockRel {
    /// Which.
    pub(crate) table: Arc<RelationDescriptor>,
    /// Its columns in the input.
    pub(crate) cols: Vec<(ColId, u32)>,
    /// How.
    pub(crate) lock: RowLock,
    /// The query around asks for it, and it may be taken there.
    pub(crate) pushed: bool,
}

/// INSERT.
#[derive(Clone, Debug)]
pub struct InsertRel {
    /// Target.
    pub(crate) table: Arc<RelationDescriptor>,
    /// Source and its columns, in the order of `columns`.
    pub(crate) source: Rel,
    /// The columns of `source`.
    pub(crate) source_cols: Vec<ColId>,
    /// Target column ids.
    pub(crate) columns: Vec<u32>,
    /// The new row, all columns in descriptor order: what checks and RETURNING see, and `excluded`. With both `DO UPDATE` and RETURNING, one
    /// more column tells whether the row was updated.
    pub(crate) new_row: Vec<ColId>,
    /// The row in the way, for ON CONFLICT.
    pub(crate) existing: Vec<ColId>,
    /// Checks over `new_row`.
    pub(crate) checks: RowChecks,
    /// ON CONFLICT; expressions over `existing` and `new_row`.
    pub(crate) conflict: Option<OnConflict>,
    /// RETURNING over `new_row`.
    pub(crate) returning: Option<Vec<(ColId, Expr)>>,
}

/// UPDATE.
#[derive(Clone, Debug)]
pub struct UpdateRel {
    /// Target.
    pub(crate) table: Arc<RelationDescriptor>,
    /// Yields `target` and `others`.
    pub(crate) source: Rel,
    /// The target's columns before.
    pub(crate) target: Vec<ColId>,
    /// Columns of FROM.
    pub(crate) others: Vec<ColId>,
    /// Assignments over the source.
    pub(crate) assignments: Vec<(u32, Expr)>,
    /// The target's columns after.
    pub(crate) new_row: Vec<ColId>,
    /// Checks over `new_row`.
    pub(crate) checks: RowChecks,
    /// RETURNING over `new_row` and `others`.
    pub(crate) returning: Option<Vec<(ColId, Expr)>>,
}

/// DELETE.
#[derive(Clone, Debug)]
pub struct DeleteRel {
    /// Target.
    pub(crate) table: Arc<RelationDescriptor>,
    /// Yields `target` and `others`.
    pub(crate) source: Rel,
    /// The target's columns.
    pub(crate) target: Vec<ColId>,
    /// Columns of USING.
    pub(crate) others: Vec<ColId>,
    /// RETURNING over the source.
    pub(crate) returning: Option<Vec<(ColId, Expr)>>,
}

/// MERGE.
#[derive(Clone, Debug)]
pub struct MergeRel {
    /// Target.
    pub(crate) table: Arc<RelationDescriptor>,
    /// Yields `target` (NULL without a match) and `others`.
    pub(crate) source: Rel,
    /// The target's columns.
    pub(crate) target: Vec<ColId>,
    /// Columns of the data source.
    pub(crate) others: Vec<ColId>,
    /// WHEN clauses over the source.
    pub(crate) clauses: Vec<MergeClause>,
    /// A new row's columns. With RETURNING, three more describe the action.
    pub(crate) new_row: Vec<ColId>,
    /// Checks over `new_row`.
    pub(crate) checks: RowChecks,
}

/// A logical node.
#[derive(Clone, Debug)]
pub enum Rel {
    /// One row, no columns.
    OneRow,
    /// No rows; these columns.
    Empty { cols: Vec<ColId> },
    /// Literal rows.
    Values { cols: Vec<ColId>, rows: Vec<Vec<Expr>> },
    /// A table.
    Table(Box<TableRel>),
    /// A system table.
    System { table: &'static str, cols: Vec<(ColId, usize)>, filter: Vec<Expr> },
    /// A function in FROM.
    Function { function: FunctionRef, args: Vec<Expr>, cols: Vec<ColId>, ordinality: bool },
    /// Rows that pass all.
    Filter { input: Box<Rel>, preds: Vec<Expr> },
    /// Exactly these columns.
    Project { input: Box<Rel>, exprs: Vec<(ColId, Expr)> },
    /// Input columns and set-returning calls.
    ProjectSet { input: Box<Rel>, sets: Vec<(ColId, FunctionRef, Vec<Expr>, DataType)> },
    /// A join. A right side that refers to the left is lateral.
    Join { left: Box<Rel>, right: Box<Rel>, kind: JoinKind, on: Vec<Expr> },
    /// Grouping.
    Aggregate(Box<AggregateRel>),
    /// Input columns and window calls.
    Window { input: Box<Rel>, partition: Vec<Expr>, order: Vec<SortKey>, calls: Vec<(ColId, WindowCall)> },
    /// Sorted rows.
    Sort { input: Box<Rel>, keys: Vec<SortKey> },
    /// LIMIT / OFFSET.
    Limit { input: Box<Rel>, limit: Option<Expr>, offset: Option<Expr>, with_ties: Option<Vec<SortKey>> },
    /// DISTINCT over these columns, which are all there are.
    Distinct { input: Box<Rel>, cols: Vec<ColId> },
    /// DISTINCT ON over sorted input.
    DistinctOn { input: Box<Rel>, keys: Vec<Expr> },
    /// UNION, INTERSECT, EXCEPT.
    SetOp { kind: SetOpKind, all: bool, cols: Vec<ColId>, left: Box<Rel>, left_cols: Vec<ColId>, right: Box<Rel>, right_cols: Vec<ColId> },
    /// WITH.
    With { ctes: Vec<CteRel>, body: Box<Rel> },
    /// A CTE's rows, by position.
    CteScan { cte: usize, cols: Vec<ColId> },
    /// A recursive CTE.
    Recursive { id: usize, cols: Vec<ColId>, base: Box<Rel>, base_cols: Vec<ColId>, step: Box<Rel>, step_cols: Vec<ColId>, distinct: bool },
    /// The rows of the previous round.
    WorkTable { id: usize, cols: Vec<ColId> },
    /// FOR UPDATE.
    Lock { input: Box<Rel>, targets: Vec<LockRel> },
    /// INSERT.
    Insert(Box<InsertRel>),
    /// UPDATE.
    Update(Box<UpdateRel>),
    /// DELETE.
    Delete(Box<DeleteRel>),
    /// MERGE.
    Merge(Box<MergeRel>),
}

/// A subquery of an expression.
#[derive(Clone, Debug)]
pub struct Subquery {
    /// Its tree.
    pub rel: Rel,
    /// Its output columns.
    pub cols: Vec<ColId>,
    /// Columns of enclosing queries that it uses.
    pub free: Vec<ColId>,
}

impl Subquery {
    /// An expression that stands for this subquery, which has this index in the table.
    pub(crate) fn reference(&self, index: usize, kind: SubqueryKind, ty: DataType) -> Expr {
        let mut expr = subquery_expr(index, kind, !self.free.is_empty(), ty);
        if let Expr::Subquery { plan, volatile, .. } = &mut expr {
            Arc::make_mut(plan).cost = super::size::of_tree(&self.rel) as f64;
            *volatile = self.rel.calls_volatile();
        }
        expr
    }
}

/// A placeholder for a subquery of the table, without its size and volatility. [`Subquery::reference`] adds them.
pub(crate) fn subquery_expr(index: usize, kind: SubqueryKind, correlated: bool, ty: DataType) -> Expr {
    let plan = Plan { node: Node::CteScan { cte: index }, columns: Vec::new(), rows: 0.0, cost: 0.0, guarantees: None };
    Expr::Subquery { plan: Arc::new(plan), kind, correlated, volatile: false, ty }
}

/// The index of a subquery placeholder.
pub(crate) fn subquery_ref(plan: &Plan) -> usize {
    match plan.node {
        Node::CteScan { cte } => cte,
        _ => usize::MAX,
    }
}

/// Calls `f` on each direct child expression.
pub(crate) fn children<'a>(expr: &'a Expr, f: &mut dyn FnMut(&'a Expr)) {
    match expr {
        Expr::Const { .. } | Expr::Column { .. } | Expr::Outer { .. } | Expr::Param { .. } | Expr::Bound { .. } => {}
        Expr::Call { args, .. } | Expr::ExecutorCall { args, .. } | Expr::Coalesce { args, .. } | Expr::MinMax { args, .. } => {
            args.iter().for_each(f)
        }
        Expr::And(args) | Expr::Or(args) => args.iter().for_each(f),
        Expr::Cast { input, .. }
        | Expr::Domain { input, .. }
        | Expr::Not(input)
        | Expr::IsNull { input, .. }
        | Expr::IsBool { input, .. }
        | Expr::Field { input, .. } => f(input),
        Expr::IsDistinct { left, right, .. } | Expr::Let { value: left, body: right, .. } => {
            f(left);
            f(right);
        }
        Expr::Case { branches, otherwise, .. } => {
            for (when, then) in branches {
                f(when);
                f(then);
            }
            if let Some(e) = otherwise {
                f(e);
            }
        }
        Expr::AnyAll { left, array, .. } => {
            f(left);
            f(array);
        }
        Expr::Array { elements, .. } => elements.iter().for_each(f),
        Expr::Subscript { input, indices, .. } => {
            f(input);
            for (a, b, _) in indices {
                a.iter().for_each(&mut *f);
                b.iter().for_each(&mut *f);
            }
        }
        Expr::Row { fields } => fields.iter().for_each(f),
        Expr::Subquery { kind, .. } => match kind {
            SubqueryKind::AnyAll { left, .. } => f(left),
            SubqueryKind::RowIn { left, .. } => left.iter().for_each(f),
            _ => {}
        },
    }
}

/// Calls `f` on each direct child expression, to change it.
pub fn children_mut(expr: &mut Expr, f: &mut dyn FnMut(&mut Expr)) {
    match expr {
        Expr::Const { .. } | Expr::Column { .. } | Expr::Outer { .. } | Expr::Param { .. } | Expr::Bound { .. } => {}
        Expr::Call { args, .. } | Expr::ExecutorCall { args, .. } | Expr::Coalesce { args, .. } | Expr::MinMax { args, .. } => {
            args.iter_mut().for_each(f)
        }
        Expr::And(args) | Expr::Or(args) => args.iter_mut().for_each(f),
        Expr::Cast { input, .. }
        | Expr::Domain { input, .. }
        | Expr::Not(input)
        | Expr::IsNull { input, .. }
        | Expr::IsBool { input, .. }
        | Expr::Field { input, .. } => f(input),
        Expr::IsDistinct { left, right, .. } | Expr::Let { value: left, body: right, .. } => {
            f(left);
            f(right);
        }
        Expr::Case { branches, otherwise, .. } => {
            for (when, then) in branches {
                f(when);
                f(then);
            }
            if let Some(e) = otherwise {
                f(e);
            }
        }
        Expr::AnyAll { left, array, .. } => {
            f(left);
            f(array);
        }
        Expr::Array { elements, .. } => elements.iter_mut().for_each(f),
        Expr::Subscript { input, indices, .. } => {
            f(input);
            for (a, b, _) in indices {
                a.iter_mut().for_each(&mut *f);
                b.iter_mut().for_each(&mut *f);
            }
        }
        Expr::Row { fields } => fields.iter_mut().for_each(f),
        Expr::Subquery { kind, .. } => match kind {
            SubqueryKind::AnyAll { left, .. } => f(left),
            SubqueryKind::RowIn { left, .. } => left.iter_mut().for_each(f),
            _ => {}
        },
    }
}

/// Adds every column an expression uses, those that its subqueries take from outside included.
pub(crate) fn columns_of(expr: &Expr, subqueries: &[Subquery], out: &mut ColSet) {
    match expr {
        Expr::Column { ordinal, .. } => {
            out.insert(*ordinal);
        }
        Expr::Subquery { plan, .. } => {
            if let Some(subquery) = subqueries.get(subquery_ref(plan)) {
                out.extend(subquery.free.iter().copied());
            }
        }
        _ => {}
    }
    children(expr, &mut |e| columns_of(e, subqueries, out));
}

/// The columns of one expression.
pub(crate) fn columns(expr: &Expr, subqueries: &[Subquery]) -> ColSet {
    let mut out = ColSet::default();
    columns_of(expr, subqueries, &mut out);
    out
}

/// Whether `f` holds for the expression or anything in it (not inside subqueries).
pub fn any(expr: &Expr, f: &dyn Fn(&Expr) -> bool) -> bool {
    if f(expr) {
        return true;
    }
    let mut found = false;
    children(expr, &mut |e| found = found || any(e, f));
    found
}

/// Whether this node itself is a call of a volatile function.
pub(crate) fn is_volatile_call(expr: &Expr) -> bool {
    match expr {
        Expr::Call { function, .. } | Expr::ExecutorCall { function, .. } => {
            function.0.volatility == crate::functions::Volatility::Volatile
        }
        _ => false,
    }
}

/// Whether two evaluations over the same row can differ in value or effect. An uncorrelated subquery runs once for the
/// statement, so its value is stable whatever it calls.
pub fn volatile(expr: &Expr) -> bool {
    any(expr, &|e| is_volatile_call(e) || matches!(e, Expr::Subquery { correlated: true, volatile: true, .. }))
}

/// Whether it calls a volatile function, also in an uncorrelated subquery. It is then computed even if its value is not used.
pub fn has_effects(expr: &Expr) -> bool {
    any(expr, &|e| is_volatile_call(e) || matches!(e, Expr::Subquery { volatile: true, .. }))
}

/// Whether it has a subquery.
pub fn has_subquery(expr: &Expr) -> bool {
    any(expr, &|e| matches!(e, Expr::Subquery { .. }))
}

/// Replaces columns by expressions, where `f` has one.
pub fn substitute(expr: &mut Expr, f: &dyn Fn(ColId) -> Option<Expr>) {
    if let Expr::Column { ordinal, .. } = expr {
        if let Some(new) = f(*ordinal) {
            *expr = new;
        }
        return;
    }
    children_mut(expr, &mut |e| substitute(e, f));
}

/// Splits conjunctions. What every branch of an OR asks for is a condition of its own: `(a AND x) OR (a AND y)` is `a AND (x OR y)`, in three-valued
/// logic too, and `a` may be what joins two tables.
pub(crate) fn conjuncts(expr: Expr, out: &mut Vec<Expr>) {
    match expr {
        Expr::And(args) => args.into_iter().for_each(|a| conjuncts(a, out)),
        Expr::Or(branches) if branches.len() > 1 && branches.iter().any(|b| matches!(b, Expr::And(_))) => factor(branches, out),
        other => out.push(other),
    }
}

/// Takes out what all of `branches` have in common.
fn factor(branches: Vec<Expr>, out: &mut Vec<Expr>) {
    let mut split: Vec<Vec<Expr>> = Vec::with_capacity(branches.len());
    for branch in branches {
        let mut parts = Vec::new();
        conjuncts(branch, &mut parts);
        split.push(parts);
    }
    let mut common: BTreeSet<String> = split[0].iter().filter(|e| !volatile(e) && !has_subquery(e)).map(|e| format!("{e:?}")).collect();
    for branch in &split[1..] {
        if common.is_empty() {
            break;
        }
        let here: BTreeSet<String> = branch.iter().map(|e| format!("{e:?}")).collect();
        common.retain(|e| here.contains(e));
    }
    if common.is_empty() {
        out.push(Expr::Or(split.into_iter().filter_map(conjunction).collect()));
        return;
    }
    let mut once = common.clone();
    let mut rest = Vec::with_capacity(split.len());
    for branch in split {
        let (shared, own): (Vec<Expr>, Vec<Expr>) = branch.into_iter().partition(|e| common.contains(&format!("{e:?}")));
        out.extend(shared.into_iter().filter(|e| once.remove(&format!("{e:?}"))));
        rest.push(own);
    }
    // A branch that asks for nothing more makes the others idle.
    if rest.iter().all(|own| !own.is_empty()) {
        out.push(Expr::Or(rest.into_iter().filter_map(conjunction).collect()));
    }
}

/// Puts conditions together; `None` for none.
pub fn conjunction(mut preds: Vec<Expr>) -> Option<Expr> {
    match preds.len() {
        0 => None,
        1 => preds.pop(),
        _ => Some(Expr::And(preds)),
    }
}

impl Rel {
    /// Keeps the conditions around from being looked at before those inside, unless they give nothing away (`optimize::barrier`): for rows that not everybody may
    /// see. It is a LIMIT that limits nothing.
    pub(crate) fn guarded(self) -> Rel {
        Rel::Limit { input: Box::new(self), limit: None, offset: None, with_ties: None }
    }

    /// The columns it yields. The order means nothing but for reading.
    pub(crate) fn outputs(&self) -> Vec<ColId> {
        match self {
            Rel::OneRow => Vec::new(),
            Rel::Empty { cols }
            | Rel::Values { cols, .. }
            | Rel::Distinct { cols, .. }
            | Rel::SetOp { cols, .. }
            | Rel::CteScan { cols, .. } => cols.clone(),
            Rel::Recursive { cols, .. } | Rel::WorkTable { cols, .. } | Rel::Function { cols, .. } => cols.clone(),
            Rel::Table(t) => t.cols.iter().map(|c| c.0).collect(),
            Rel::System { cols, .. } => cols.iter().map(|c| c.0).collect(),
            Rel::Filter { input, .. }
            | Rel::Sort { input, .. }
            | Rel::Limit { input, .. }
            | Rel::DistinctOn { input, .. }
            | Rel::Lock { input, .. } => input.outputs(),
            Rel::Project { exprs, .. } => exprs.iter().map(|e| e.0).collect(),
            Rel::ProjectSet { input, sets } => input.outputs().into_iter().chain(sets.iter().map(|s| s.0)).collect(),
            Rel::Join { left, right, kind, .. } => match kind {
                JoinKind::Semi | JoinKind::Anti => left.outputs(),
                _ => left.outputs().into_iter().chain(right.outputs()).collect(),
            },
            Rel::Aggregate(a) => {
                a.groups.iter().map(|g| g.0).chain(a.calls.iter().map(|c| c.0)).chain(a.grouping.iter().map(|g| g.0)).collect()
            }
            Rel::Window { input, calls, .. } => input.outputs().into_iter().chain(calls.iter().map(|c| c.0)).collect(),
            Rel::With { body, .. } => body.outputs(),
            Rel::Insert(i) => i.returning.iter().flatten().map(|r| r.0).collect(),
            Rel::Update(u) => u.returning.iter().flatten().map(|r| r.0).collect(),
            Rel::Delete(d) => d.returning.iter().flatten().map(|r| r.0).collect(),
            Rel::Merge(m) => MergeClause::returning(&m.clauses).into_iter().flatten().map(|r| r.0).collect(),
        }
    }

    /// Calls `f` on each child node.
    pub(crate) fn inputs<'a>(&'a self, f: &mut dyn FnMut(&'a Rel)) {
        match self {
            Rel::OneRow | Rel::Empty { .. } | Rel::Values { .. } | Rel::Table(_) | Rel::System { .. } | Rel::Function { .. } => {}
            Rel::CteScan { .. } | Rel::WorkTable { .. } => {}
            Rel::Filter { input, .. }
            | Rel::Project { input, .. }
            | Rel::ProjectSet { input, .. }
            | Rel::Window { input, .. }
            | Rel::Sort { input, .. }
            | Rel::Limit { input, .. }
            | Rel::Distinct { input, .. }
            | Rel::DistinctOn { input, .. }
            | Rel::Lock { input, .. } => f(input),
            Rel::Join { left, right, .. } | Rel::SetOp { left, right, .. } => {
                f(left);
                f(right);
            }
            Rel::Recursive { base, step, .. } => {
                f(base);
                f(step);
            }
            Rel::Aggregate(a) => f(&a.input),
            Rel::With { ctes, body } => {
                ctes.iter().for_each(|c| f(&c.rel));
                f(body);
            }
            Rel::Insert(i) => f(&i.source),
            Rel::Update(u) => f(&u.source),
            Rel::Delete(d) => f(&d.source),
            Rel::Merge(m) => f(&m.source),
        }
    }

    /// Calls `f` on each child node, to change it.
    pub(crate) fn inputs_mut(&mut self, f: &mut dyn FnMut(&mut Rel)) {
        match self {
            Rel::OneRow | Rel::Empty { .. } | Rel::Values { .. } | Rel::Table(_) | Rel::System { .. } | Rel::Function { .. } => {}
            Rel::CteScan { .. } | Rel::WorkTable { .. } => {}
            Rel::Filter { input, .. }
            | Rel::Project { input, .. }
            | Rel::ProjectSet { input, .. }
            | Rel::Window { input, .. }
            | Rel::Sort { input, .. }
            | Rel::Limit { input, .. }
            | Rel::Distinct { input, .. }
            | Rel::DistinctOn { input, .. }
            | Rel::Lock { input, .. } => f(input),
            Rel::Join { left, right, .. } | Rel::SetOp { left, right, .. } | Rel::Recursive { base: left, step: right, .. } => {
                f(left);
                f(right);
            }
            Rel::Aggregate(a) => f(&mut a.input),
            Rel::With { ctes, body } => {
                ctes.iter_mut().for_each(|c| f(&mut c.rel));
                f(body);
            }
            Rel::Insert(i) => f(&mut i.source),
            Rel::Update(u) => f(&mut u.source),
            Rel::Delete(d) => f(&mut d.source),
            Rel::Merge(m) => f(&mut m.source),
        }
    }

    /// Calls `f` on each expression of this node (not of its children).
    pub(crate) fn exprs<'a>(&'a self, f: &mut dyn FnMut(&'a Expr)) {
        match self {
            Rel::OneRow | Rel::Empty { .. } | Rel::Distinct { .. } | Rel::SetOp { .. } | Rel::With { .. } | Rel::CteScan { .. } => {}
            Rel::Recursive { .. } | Rel::WorkTable { .. } | Rel::Lock { .. } => {}
            Rel::Values { rows, .. } => rows.iter().flatten().for_each(f),
            Rel::Table(t) => t.filter.iter().for_each(f),
            Rel::System { filter, .. } => filter.iter().for_each(f),
            Rel::Function { args, .. } => args.iter().for_each(f),
            Rel::Filter { preds, .. } => preds.iter().for_each(f),
            Rel::Project { exprs, .. } => exprs.iter().for_each(|e| f(&e.1)),
            Rel::ProjectSet { sets, .. } => sets.iter().flat_map(|s| &s.2).for_each(f),
            Rel::Join { on, .. } => on.iter().for_each(f),
            Rel::Aggregate(a) => {
                a.groups.iter().for_each(|g| f(&g.1));
                for (_, call) in &a.calls {
                    call.args.iter().for_each(&mut *f);
                    call.order.iter().for_each(|k| f(&k.expr));
                    call.filter.iter().for_each(&mut *f);
                }
            }
            Rel::Window { partition, order, calls, .. } => {
                partition.iter().for_each(&mut *f);
                order.iter().for_each(|k| f(&k.expr));
                for (_, call) in calls {
                    call.args.iter().for_each(&mut *f);
                    call.filter.iter().for_each(&mut *f);
                    for bound in [&call.frame.start, &call.frame.end] {
                        if let FrameBound::Preceding(e) | FrameBound::Following(e) = bound {
                            f(e);
                        }
                    }
                }
            }
            Rel::Sort { keys, .. } => keys.iter().for_each(|k| f(&k.expr)),
            Rel::Limit { limit, offset, with_ties, .. } => {
                limit.iter().for_each(&mut *f);
                offset.iter().for_each(&mut *f);
                with_ties.iter().flatten().for_each(|k| f(&k.expr));
            }
            Rel::DistinctOn { keys, .. } => keys.iter().for_each(f),
            Rel::Insert(i) => {
                i.returning.iter().flatten().for_each(|r| f(&r.1));
                if let Some(OnConflict { update: Some(u), .. }) = &i.conflict {
                    u.assignments.iter().for_each(|a| f(&a.1));
                    u.predicate.iter().for_each(f);
                }
            }
            Rel::Update(u) => {
                u.assignments.iter().for_each(|a| f(&a.1));
                u.returning.iter().flatten().for_each(|r| f(&r.1));
            }
            Rel::Delete(d) => d.returning.iter().flatten().for_each(|r| f(&r.1)),
            Rel::Merge(m) => m.clauses.iter().flat_map(MergeClause::exprs).for_each(f),
        }
    }

    /// Whether the tree calls a volatile function, in its subqueries and CTEs too.
    pub(crate) fn calls_volatile(&self) -> bool {
        let mut found = self.has_volatile_set();
        self.exprs(&mut |e| found = found || has_effects(e));
        self.inputs(&mut |input| found = found || input.calls_volatile());
        found
    }

    /// Whether this node takes its rows from a volatile function.
    pub(crate) fn has_volatile_set(&self) -> bool {
        let is_volatile = |function: &FunctionRef| function.0.volatility == crate::functions::Volatility::Volatile;
        match self {
            Rel::Function { function, .. } => is_volatile(function),
            Rel::ProjectSet { sets, .. } => sets.iter().any(|set| is_volatile(&set.1)),
            _ => false,
        }
    }

    fn defined(&self, out: &mut ColSet) {
        if !matches!(self, Rel::Filter { .. } | Rel::Join { .. } | Rel::Sort { .. } | Rel::Limit { .. } | Rel::With { .. }) {
            out.extend(self.outputs());
        }
        match self {
            Rel::Insert(i) => {
                out.extend(i.new_row.iter().copied());
                out.extend(i.existing.iter().copied());
            }
            Rel::Update(u) => out.extend(u.new_row.iter().copied()),
            Rel::Merge(m) => out.extend(m.new_row.iter().copied()),
            _ => {}
        }
        self.inputs(&mut |i| i.defined(out));
    }

    fn used(&self, subqueries: &[Subquery], out: &mut ColSet) {
        self.exprs(&mut |e| columns_of(e, subqueries, out));
        self.inputs(&mut |i| i.used(subqueries, out));
    }

    /// Columns it uses but does not produce: references to enclosing queries. Sorted.
    pub(crate) fn free(&self, subqueries: &[Subquery]) -> Vec<ColId> {
        let (mut used, mut defined) = (ColSet::default(), ColSet::default());
        self.used(subqueries, &mut used);
        if used.is_empty() {
            return Vec::new();
        }
        self.defined(&mut defined);
        let mut free: Vec<ColId> = used.into_iter().filter(|c| !defined.contains(c)).collect();
        free.sort_unstable();
        free
    }
}
