//! Turns the input of a plan node into the steps of a fragment, and the node into what combines their outputs.
//!
//! One scan is *partitioned*: each fragment reads a part of it. Every output row must come from exactly one of its rows, so it lies on the left of
//! all joins above it that are not inner ones.

use std::sync::Arc;

use meridian_storage::Span;

use super::message::{Operation, Step, WireSortKey};
use super::pipeline::placeholder;
use crate::exec::context::{ExecContext, node_id};
use crate::exec::eval::eval;
use crate::exec::program::wire::{Needs, WireExpr, to_wire};
use crate::exec::program::{ScanProgram, wire_aggregate};
use crate::exec::scan::Access;
use crate::exec::scan::ranges::{self, Stretch};
use crate::exec::walk;
use crate::functions::FunctionBody;
use crate::plan::expr::Expr;
use crate::plan::node::{Aggregate, AggregateCall, AggregatePhase, Extent, IndexRange, JoinKind, Node, Plan, Scan, SortKey};
use crate::plan::optimize::KeyLookup;
use crate::types::{DataType, Datum};

/// The most rows of a top-N sort that is distributed.
const TOP_ROWS_MAX: i64 = 10_000;
/// The deepest input that is distributed.
const DEPTH_MAX: usize = 32;
/// Groups must be so many times fewer than the rows of the partitioned scan.
const REDUCTION_MIN: f64 = 4.0;

pub(super) struct Compiled<'p> {
    pub steps: Vec<Step>,
    /// The plan node of each of the first steps.
    pub nodes: Vec<&'p Plan>,
    /// The scans, in the order of the steps.
    pub sources: Vec<Source<'p>>,
    pub needs_session: bool,
    /// The node at the gateway, over the outputs of all fragments.
    pub consumer: Plan,
}

pub(super) struct Source<'p> {
    pub plan: &'p Plan,
    pub access: Arc<Access>,
    pub spans: Vec<Span>,
    pub role: Role,
}

/// What one fragment reads of a scan.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// The ranges that its node leads.
    Partitioned,
    /// The rows whose first key column has the values of those ranges.
    Aligned,
    /// All rows.
    Broadcast,
}

struct Join<'p> {
    sides: [&'p Plan; 2],
    kind: JoinKind,
    keys: [Vec<&'p Expr>; 2],
    residual: Option<&'p Expr>,
}

impl<'p> Join<'p> {
    fn of(plan: &'p Plan) -> Option<Self> {
        let (left, right, kind, residual, keys) = match &plan.node {
            Node::HashJoin { left, right, kind, left_keys, right_keys, residual } => {
                (left, right, kind, residual, [left_keys, right_keys].map(|keys| keys.iter().collect()))
            }
            Node::MergeJoin { left, right, kind, left_keys, right_keys, residual } => {
                (left, right, kind, residual, [left_keys, right_keys].map(|keys| keys.iter().map(|key| &key.expr).collect()))
            }
            _ => return None,
        };
        Some(Join { sides: [&**left, &**right], kind: *kind, keys, residual: residual.as_ref() })
    }

    /// Whether a filter may leave so few rows of one side that the gateway would look their partners up, instead of scanning the other side.
    fn may_look_up(&self, cx: &ExecContext<'_>) -> bool {
        [(0, 1), (1, 0)].into_iter().any(|(scanned, other)| {
            let is_filtered = &mut |plan: &Plan| matches!(&plan.node, Node::Scan(scan) if scan.filter.is_some() || !scan.ranges.is_empty());
            let lookup = KeyLookup::find(self.sides[scanned], &self.keys[scanned], false, &cx.catalog);
            lookup.is_some_and(|lookup| self.sides[other].rows <= 10.0 * lookup.keys_max(self.sides[scanned]) as f64)
                && walk::any_node(self.sides[other], is_filtered)
        })
    }
}

/// The input of a node that reduces its rows and can do so in two phases.
fn reduced_input(plan: &Plan) -> Option<&Plan> {
    match &plan.node {
        Node::Sort { input, limit: Some(_), .. } | Node::Distinct { input } => Some(input),
        Node::Aggregate(aggregate) if aggregate.phase == AggregatePhase::Complete && aggregate.sets.is_empty() && !aggregate.sorted => {
            Some(&aggregate.input)
        }
        _ => None,
    }
}

/// The scan that would be partitioned, if the shape of `plan` allows fragments. It allocates nothing.
pub(super) fn partitioned_scan(plan: &Plan) -> Option<&Plan> {
    largest_scan(reduced_input(plan)?, DEPTH_MAX)
}

fn largest_scan(plan: &Plan, depth: usize) -> Option<&Plan> {
    let depth = depth.checked_sub(1)?;
    match &plan.node {
        Node::Scan(scan) => {
            let is_plain = scan.lock.is_none() && scan.limit.is_none() && scan.aggregate.is_none() && scan.search.is_none();
            (is_plain && !scan.fetch_primary && matches!(scan.extent, Extent::Whole)).then_some(plan)
        }
        Node::Filter { input, .. } | Node::Project { input, .. } => largest_scan(input, depth),
        Node::HashJoin { left, right, kind, .. } | Node::MergeJoin { left, right, kind, .. } if *kind != JoinKind::Full => {
            let (left, right) = (largest_scan(left, depth)?, largest_scan(right, depth)?);
            Some(if *kind == JoinKind::Inner && right.rows > left.rows { right } else { left })
        }
        _ => None,
    }
}

/// The scan whose column an expression over `plan` is, and that column's id. No outer join pads it.
fn origin<'p>(plan: &'p Plan, expr: &Expr) -> Option<(&'p Plan, u32)> {
    use DataType as T;
    let (ordinal, ty) = match expr {
        Expr::Column { ordinal, ty } => (*ordinal, *ty),
        Expr::Cast { input, from: T::INT2 | T::INT4, to: T::INT4 | T::INT8, .. }
        | Expr::Cast { input, from: T::VARCHAR, to: T::TEXT, typmod: -1, .. } => return origin(plan, input),
        _ => return None,
    };
    match &plan.node {
        Node::Scan(scan) => Some((plan, *scan.columns.get(ordinal)?)),
        Node::Filter { input, .. } => origin(input, expr),
        Node::Project { input, exprs } => origin(input, exprs.get(ordinal)?),
        _ => {
            let Join { sides: [left, right], kind, .. } = Join::of(plan)?;
            match ordinal.checked_sub(left.columns.len()) {
                None => origin(left, expr),
                Some(ordinal) => origin(right, &Expr::Column { ordinal, ty }).filter(|_| kind == JoinKind::Inner),
            }
        }
    }
}

/// `None`: a part of the plan must run at the gateway, or the estimates speak against fragments and `is_forced` is false.
pub(super) fn compile<'p>(plan: &'p Plan, is_forced: bool, cx: &mut ExecContext<'_>) -> Option<Compiled<'p>> {
    let (input, partitioned) = (reduced_input(plan)?, partitioned_scan(plan)?);
    if !is_forced && !matches!(plan.node, Node::Sort { .. }) && plan.rows * REDUCTION_MIN > partitioned.rows {
        return None;
    }
    let needs = Needs { active: cx.kv.version(), ..Needs::default() };
    let mut compiler = Compiler { cx, needs, partitioned, is_forced, steps: Vec::new(), nodes: Vec::new(), sources: Vec::new() };
    compiler.input(input)?;
    let node = match &plan.node {
        Node::Sort { keys, limit: Some(limit), .. } => compiler.top(keys, limit)?,
        Node::Aggregate(aggregate) => Node::Aggregate(Box::new(compiler.aggregate(aggregate)?)),
        // It returns its first rows at once, which a fragment cannot.
        Node::Distinct { .. } if compiler.cx.pace.wanted == u64::MAX => {
            Node::Distinct { input: Box::new(compiler.reduce(Operation::Distinct, None)?) }
        }
        _ => return None,
    };
    let consumer = Plan { node, columns: plan.columns.clone(), rows: plan.rows, cost: plan.cost, guarantees: None };
    let Compiler { steps, nodes, sources, needs, .. } = compiler;
    Some(Compiled { steps, nodes, sources, needs_session: needs.session, consumer })
}

struct Compiler<'p, 'c, 'x> {
    cx: &'c mut ExecContext<'x>,
    needs: Needs,
    partitioned: &'p Plan,
    is_forced: bool,
    steps: Vec<Step>,
    nodes: Vec<&'p Plan>,
    sources: Vec<Source<'p>>,
}

impl<'p> Compiler<'p, '_, '_> {
    fn expr(&mut self, expr: &Expr) -> Option<WireExpr> {
        to_wire(expr, &mut self.cx.eval(), &mut self.needs).ok()?
    }

    fn exprs<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>) -> Option<Vec<WireExpr>> {
        exprs.into_iter().map(|expr| self.expr(expr)).collect()
    }

    fn input(&mut self, plan: &'p Plan) -> Option<()> {
        let operation = match &plan.node {
            Node::Scan(scan) => self.scan(plan, scan)?,
            Node::Filter { input, predicate } => self.input(input).and_then(|()| self.expr(predicate)).map(Operation::Filter)?,
            Node::Project { input, exprs } => self.input(input).and_then(|()| self.exprs(exprs)).map(Operation::Project)?,
            _ => self.join(&Join::of(plan)?)?,
        };
        self.steps.push(Step { operation, types: plan.columns.iter().map(|column| column.ty).collect(), estimated_rows: plan.rows });
        self.nodes.push(plan);
        Some(())
    }

    fn scan(&mut self, plan: &'p Plan, scan: &Scan) -> Option<Operation> {
        let mut suspends = false;
        walk::for_each_expr(plan, &mut |expr| suspends |= walk::suspends(expr));
        let may_skip_regions = scan.ranges.iter().any(|range| range.elsewhere) || crate::plan::region_key::values(scan).is_some();
        if suspends || may_skip_regions || scan.columns.is_empty() {
            return None;
        }
        let (access, whole, mut stretches) = (scan.derived.get(|| Access::new(scan)).ok()?, [IndexRange::default()], Vec::new());
        for range in if scan.ranges.is_empty() { &whole[..] } else { &scan.ranges } {
            ranges::stretches(&access.layout, range, &[], &mut self.cx.eval(), &mut stretches).ok()?;
        }
        let program = ScanProgram::compile(scan, &access.layout, self.cx).ok()??.encode().ok()?;
        let role = if node_id(plan) == node_id(self.partitioned) { Role::Partitioned } else { Role::Broadcast };
        self.sources.push(Source { plan, access, spans: stretches.into_iter().map(Stretch::into_span).collect(), role });
        Some(Operation::Scan(program))
    }

    fn join(&mut self, join: &Join<'p>) -> Option<Operation> {
        if !self.is_forced && join.may_look_up(self.cx) {
            return None;
        }
        join.sides.into_iter().try_for_each(|side| self.input(side))?;
        let [left_keys, right_keys] = &join.keys;
        for (left, right) in left_keys.iter().zip(right_keys) {
            self.align(join.kind, [origin(join.sides[0], left), origin(join.sides[1], right)]);
        }
        let residual = self.exprs(join.residual)?.pop();
        let (left_keys, right_keys) = (self.exprs(left_keys.iter().copied())?, self.exprs(right_keys.iter().copied())?);
        Some(Operation::Join { kind: join.kind, left_keys, right_keys, residual })
    }

    /// A join compares these two columns. If both lead their indexes, and a fragment has only some values of one, it needs no others of the other.
    fn align(&mut self, kind: JoinKind, columns: [Option<(&Plan, u32)>; 2]) {
        let source_of = |column: Option<(&Plan, u32)>| {
            let (scan, id) = column?;
            let leads = |source: &Source<'_>| source.access.layout.keys.first().is_some_and(|key| key.column == id);
            self.sources.iter().position(|source| node_id(source.plan) == node_id(scan) && leads(source))
        };
        let [Some(a), Some(b)] = columns.map(source_of) else { return };
        let other = match [a, b].map(|source| self.sources[source].role == Role::Broadcast) {
            [false, true] => b,
            [true, false] if kind == JoinKind::Inner => a,
            _ => return,
        };
        if self.sources[a].access.layout.is_aligned_with(&self.sources[b].access.layout) {
            self.sources[other].role = Role::Aligned;
        }
    }

    /// Appends a step that has no plan node. Without `types` it keeps its columns. Returns a plan that stands for its output.
    fn reduce(&mut self, operation: Operation, types: Option<Vec<DataType>>) -> Option<Plan> {
        let last = self.steps.last()?;
        let step = Step { operation, types: types.unwrap_or_else(|| last.types.clone()), estimated_rows: last.estimated_rows };
        // The spill codec cannot count rows without columns, and records stay at the gateway.
        let can_travel = !step.types.is_empty() && !step.types.iter().any(|ty| matches!(*ty, DataType::RECORD | DataType::RECORD_ARRAY));
        let output = can_travel.then(|| placeholder(&step.types, step.estimated_rows));
        self.steps.push(step);
        output
    }

    fn top(&mut self, keys: &[SortKey], limit: &Expr) -> Option<Node> {
        let rows = eval(limit, &[], &mut self.cx.eval()).ok()?.as_i64().filter(|rows| (1..=TOP_ROWS_MAX).contains(rows))?;
        let wire =
            |key: &SortKey| Some(WireSortKey { expr: self.expr(&key.expr)?, descending: key.descending, nulls_first: key.nulls_first });
        let operation = Operation::Top { keys: keys.iter().map(wire).collect::<Option<_>>()?, rows };
        let limit = Some(Expr::Const { value: Datum::Int8(rows), ty: DataType::INT8 });
        Some(Node::Sort { input: Box::new(self.reduce(operation, None)?), keys: keys.to_vec(), limit })
    }

    fn aggregate(&mut self, aggregate: &Aggregate) -> Option<Aggregate> {
        let Aggregate { groups, calls, grouping, .. } = aggregate;
        let (input, calls, phase) = match calls.iter().any(|call| call.distinct) {
            true => self.distinct_arguments(groups, calls).map(|(input, calls)| (input, calls, AggregatePhase::Complete))?,
            false => (self.partial_states(groups, calls)?, calls.clone(), AggregatePhase::Final),
        };
        let groups = groups.iter().enumerate().map(|(ordinal, group)| Expr::Column { ordinal, ty: group.ty() }).collect();
        Some(Aggregate { input, groups, sets: Vec::new(), calls, grouping: grouping.clone(), sorted: false, phase })
    }

    fn partial_states(&mut self, groups: &[Expr], calls: &[AggregateCall]) -> Option<Plan> {
        let mut types: Vec<DataType> = groups.iter().map(Expr::ty).collect();
        for call in calls {
            let FunctionBody::Aggregate { partial: partial @ [_, ..], .. } = call.function.0.body else { return None };
            types.extend_from_slice(partial);
        }
        let wire = wire_aggregate(groups, calls, &mut self.cx.eval(), &mut self.needs).ok()??;
        self.reduce(Operation::PartialAggregate(wire), Some(types))
    }

    /// If all calls ignore duplicates, a fragment returns the distinct groups and arguments. Returns those, and the calls over them.
    fn distinct_arguments(&mut self, groups: &[Expr], calls: &[AggregateCall]) -> Option<(Plan, Vec<AggregateCall>)> {
        let (mut exprs, mut calls) = (groups.to_vec(), calls.to_vec());
        for call in &mut calls {
            if !call.distinct || !call.order.is_empty() {
                return None;
            }
            for expr in call.args.iter_mut().chain(&mut call.filter) {
                let column = Expr::Column { ordinal: exprs.len(), ty: expr.ty() };
                exprs.push(std::mem::replace(expr, column));
            }
        }
        let project = Operation::Project(self.exprs(&exprs)?);
        self.reduce(project, Some(exprs.iter().map(Expr::ty).collect()))?;
        Some((self.reduce(Operation::Distinct, None)?, calls))
    }
}
