//! Turns the input of a plan node into stages of fragments, and the node into what combines the outputs of the last stage.
//!
//! Every row of a stage comes from exactly one of its fragments. So a stage reads either one *partitioned* scan or one partition of exchanges, and that
//! input lies on the left of all joins above it that are not inner ones. A fragment reads the other sides whole, or the part that is aligned with its own.

use std::sync::Arc;

use meridian_clock::thresholds::AUTO_FRAGMENT_ROWS;
use meridian_storage::Span;

use super::message::{Operation, Step, WireSortKey};
use super::pipeline::placeholder;
use super::shape::{Join, largest_scan, origin, partitioned_scan, reduced_input};
use crate::exec::context::{ExecContext, node_id};
use crate::exec::eval::eval;
use crate::exec::program::wire::{Needs, WireExpr, to_wire};
use crate::exec::program::{ScanProgram, wire_aggregate};
use crate::exec::scan::Access;
use crate::exec::scan::ranges::{self, Stretch};
use crate::exec::walk;
use crate::functions::FunctionBody;
use crate::plan::expr::Expr;
use crate::plan::node::{Aggregate, AggregateCall, AggregatePhase, IndexRange, Node, Plan, SortKey};
use crate::types::{DataType, Datum};

/// The most rows of a top-N sort that is distributed.
const TOP_ROWS_MAX: i64 = 10_000;
/// A copy of a join's small side for another core counts as so many for other nodes, since a scan uses all cores anyway.
const CORE_COPY_WEIGHT: f64 = 4.0;

/// How a plan is to be distributed.
#[derive(Clone, Copy)]
pub(super) struct Strategy {
    /// The nodes that lead its largest scan, and the fragments on each.
    pub nodes: usize,
    pub cores: usize,
    pub large_joins: LargeJoins,
    /// Other estimates do not count.
    pub is_forced: bool,
}

/// What becomes of a join whose other side is too large for each fragment to read it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LargeJoins {
    Refused,
    /// Aggregates below other operators are exchanged too.
    Exchanged,
    Broadcast,
}

pub(super) struct Compiled<'p> {
    /// Each stands behind those that it reads.
    pub stages: Vec<Stage<'p>>,
    pub needs_session: bool,
}

/// The operators between two exchanges.
#[derive(Default)]
pub(super) struct Stage<'p> {
    pub steps: Vec<Step>,
    /// One for each step.
    pub owners: Vec<Owner<'p>>,
    /// The scans, and the numbers of the stages that it receives, each in the order of the steps.
    pub sources: Vec<Source<'p>>,
    pub inputs: Vec<usize>,
    /// What its rows are partitioned by. `None`: they go to the gateway.
    pub keys: Option<Vec<WireExpr>>,
}

/// What a step is in the plan.
#[derive(Clone, Copy)]
pub(super) enum Owner<'p> {
    Node(&'p Plan),
    /// The exchange below this node.
    InputOf(&'p Plan),
    None,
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

impl<'p> Source<'p> {
    /// `None`: the scan runs at the gateway.
    pub fn of(plan: &'p Plan, role: Role, cx: &mut ExecContext<'_>) -> Option<Self> {
        let (Node::Scan(scan), mut suspends) = (&plan.node, false) else { return None };
        walk::for_each_expr(plan, &mut |expr| suspends |= walk::suspends(expr));
        let may_skip_regions = scan.ranges.iter().any(|range| range.elsewhere) || crate::plan::region_key::values(scan).is_some();
        if suspends || may_skip_regions || scan.columns.is_empty() {
            return None;
        }
        let (access, whole, mut stretches) = (scan.derived.get(|| Access::new(scan)).ok()?, [IndexRange::default()], Vec::new());
        for range in if scan.ranges.is_empty() { &whole[..] } else { &scan.ranges } {
            ranges::stretches(&access.layout, range, &[], &mut cx.eval(), &mut stretches).ok()?;
        }
        Some(Source { plan, access, spans: stretches.into_iter().map(Stretch::into_span).collect(), role })
    }
}

impl<'p> Stage<'p> {
    fn push(mut self, operation: Operation, plan: &'p Plan) -> Self {
        self.steps.push(Step { operation, types: plan.columns.iter().map(|column| column.ty).collect(), estimated_rows: plan.rows });
        self.owners.push(Owner::Node(plan));
        self
    }

    /// Appends a step that has no plan node. Without `types` it keeps its columns.
    fn reduce(&mut self, operation: Operation, types: Option<Vec<DataType>>) -> Option<()> {
        let last = self.steps.last()?;
        self.steps.push(Step { operation, types: types.unwrap_or_else(|| last.types.clone()), estimated_rows: last.estimated_rows });
        self.owners.push(Owner::None);
        Some(())
    }

    /// A plan that stands for its rows. `None`: they cannot travel. The spill codec cannot count rows without columns, and records stay where they are.
    fn output(&self) -> Option<Plan> {
        let Step { types, estimated_rows, .. } = self.steps.last()?;
        let can_travel = !types.is_empty() && !types.iter().any(|ty| matches!(*ty, DataType::RECORD | DataType::RECORD_ARRAY));
        can_travel.then(|| placeholder(types, *estimated_rows))
    }

    /// Both sides of a join.
    fn beside(mut self, right: Stage<'p>) -> Self {
        self.steps.extend(right.steps);
        self.owners.extend(right.owners);
        self.sources.extend(right.sources);
        self.inputs.extend(right.inputs);
        self
    }
}

/// Whether a join that compares these two columns makes a source aligned: if both lead their indexes, and a fragment has only some values of one, it
/// needs no others of the other. `own` is of the side that the fragments divide. Returns the position of that source in `other`.
fn aligned_source(own: (&Stage<'_>, Option<(&Plan, u32)>), other: (&Stage<'_>, Option<(&Plan, u32)>)) -> Option<usize> {
    let source_of = |(stage, column): (&Stage<'_>, Option<(&Plan, u32)>)| {
        let (scan, id) = column?;
        let leads = |source: &Source<'_>| source.access.layout.keys.first().is_some_and(|key| key.column == id);
        stage.sources.iter().position(|source| node_id(source.plan) == node_id(scan) && leads(source))
    };
    let (divided, at) = (&own.0.sources[source_of(own)?], source_of(other)?);
    (divided.role != Role::Broadcast && divided.access.layout.is_aligned_with(&other.0.sources[at].access.layout)).then_some(at)
}

/// The stages, and the node at the gateway. `None`: a part of the plan must run there, or the estimates speak against this strategy.
pub(super) fn compile<'p>(plan: &'p Plan, strategy: Strategy, cx: &mut ExecContext<'_>) -> Option<(Compiled<'p>, Plan)> {
    let mut compiler = Compiler::new(partitioned_scan(plan)?, strategy, cx);
    let mut last = compiler.input(reduced_input(plan)?, Role::Partitioned)?;
    let node = match &plan.node {
        Node::Sort { keys, limit: Some(limit), .. } => compiler.top(&mut last, keys, limit)?,
        Node::Aggregate(aggregate) => Node::Aggregate(Box::new(compiler.combined_aggregate(&mut last, aggregate)?)),
        // It returns its first rows at once, which a fragment cannot.
        Node::Distinct { .. } if compiler.cx.pace.wanted == u64::MAX => {
            last.reduce(Operation::Distinct, None)?;
            Node::Distinct { input: Box::new(last.output()?) }
        }
        _ => return None,
    };
    Some((compiler.finish(last), Plan { node, columns: plan.columns.clone(), rows: plan.rows, cost: plan.cost, guarantees: None }))
}

/// One stage that returns the rows of `plan`, which has a single scan.
pub(super) fn compile_rows<'p>(plan: &'p Plan, cx: &mut ExecContext<'_>) -> Option<Compiled<'p>> {
    let strategy = Strategy { nodes: 1, cores: 1, large_joins: LargeJoins::Refused, is_forced: false };
    let mut compiler = Compiler::new(largest_scan(plan)?, strategy, cx);
    let stage = compiler.input(plan, Role::Partitioned)?;
    Some(compiler.finish(stage))
}

struct Compiler<'p, 'c, 'x> {
    cx: &'c mut ExecContext<'x>,
    needs: Needs,
    largest: &'p Plan,
    strategy: Strategy,
    /// The stages that end in an exchange.
    stages: Vec<Stage<'p>>,
}

impl<'p, 'c, 'x> Compiler<'p, 'c, 'x> {
    fn new(largest: &'p Plan, strategy: Strategy, cx: &'c mut ExecContext<'x>) -> Self {
        Compiler { needs: Needs::default(), cx, largest, strategy, stages: Vec::new() }
    }

    fn finish(mut self, last: Stage<'p>) -> Compiled<'p> {
        self.stages.push(last);
        Compiled { stages: self.stages, needs_session: self.needs.session }
    }

    fn expr(&mut self, expr: &Expr) -> Option<WireExpr> {
        to_wire(expr, &mut self.cx.eval(), &mut self.needs).ok()?
    }

    fn exprs<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>) -> Option<Vec<WireExpr>> {
        exprs.into_iter().map(|expr| self.expr(expr)).collect()
    }

    /// The unfinished stage that returns the rows of `plan`: divided among its fragments, or with `Role::Broadcast` all of them in each.
    fn input(&mut self, plan: &'p Plan, role: Role) -> Option<Stage<'p>> {
        let (stage, operation) = match &plan.node {
            Node::Scan(scan) => {
                let source = Source::of(plan, role, self.cx)?;
                let program = ScanProgram::compile(scan, &source.access.layout, self.cx).ok()??.encode().ok()?;
                (Stage { sources: vec![source], ..Stage::default() }, Operation::Scan(program))
            }
            Node::Filter { input, predicate } => (self.input(input, role)?, Operation::Filter(self.expr(predicate)?)),
            Node::Project { input, exprs } => (self.input(input, role)?, Operation::Project(self.exprs(exprs)?)),
            Node::Aggregate(aggregate) if role == Role::Partitioned => self.exchanged_aggregate(plan, aggregate)?,
            _ => self.join(plan, &Join::of(plan)?, role)?,
        };
        Some(stage.push(operation, plan))
    }

    /// Whether an exchange is worth its cost for an operator that would otherwise hold so many rows in one place.
    fn may_exchange(&self, rows: f64) -> bool {
        self.strategy.large_joins == LargeJoins::Exchanged && (self.strategy.is_forced || rows >= AUTO_FRAGMENT_ROWS.get())
    }

    /// Ends `stage`, and begins one that receives its rows for `consumer`.
    fn exchange(&mut self, stage: Stage<'p>, keys: Vec<WireExpr>, consumer: &'p Plan) -> Option<Stage<'p>> {
        stage.output()?;
        let steps = vec![Step { operation: Operation::Receive, ..stage.steps.last()?.clone() }];
        self.stages.push(Stage { keys: Some(keys), ..stage });
        Some(Stage { steps, owners: vec![Owner::InputOf(consumer)], inputs: vec![self.stages.len() - 1], ..Stage::default() })
    }

    fn join(&mut self, plan: &'p Plan, join: &Join<'p>, role: Role) -> Option<(Stage<'p>, Operation)> {
        if !self.strategy.is_forced && join.may_look_up(self.cx) {
            return None;
        }
        let (left_keys, right_keys) = (self.exprs(join.keys[0].iter().copied())?, self.exprs(join.keys[1].iter().copied())?);
        let divided = join.divided_side()?;
        let own = self.input(join.sides[divided], role)?;
        let mut sides = match self.other_side(join, &own, role) {
            Some(other) => [own, other],
            None if role == Role::Partitioned && self.may_exchange(join.sides[0].rows.min(join.sides[1].rows)) => {
                let (other, keys) = (self.input(join.sides[1 - divided], role)?, [&left_keys, &right_keys]);
                [self.exchange(own, keys[divided].clone(), plan)?, self.exchange(other, keys[1 - divided].clone(), plan)?]
            }
            None => return None,
        };
        sides.rotate_left(divided);
        let ([left, right], residual) = (sides, self.exprs(join.residual)?.pop());
        Some((left.beside(right), Operation::Join { kind: join.kind, left_keys, right_keys, residual }))
    }

    /// The side of a join that each fragment of `own` reads for itself. `None`: that costs too much, or is impossible.
    fn other_side(&mut self, join: &Join<'p>, own: &Stage<'p>, role: Role) -> Option<Stage<'p>> {
        let divided = join.divided_side()?;
        let mut other = self.input(join.sides[1 - divided], Role::Broadcast)?;
        for keys in join.keys[divided].iter().zip(&join.keys[1 - divided]) {
            let columns = (origin(join.sides[divided], keys.0), origin(join.sides[1 - divided], keys.1));
            if let Some(at) = aligned_source((own, columns.0), (&other, columns.1)) {
                other.sources[at].role = Role::Aligned;
            }
        }
        let broadcast = own.sources.iter().chain(&other.sources).filter(|source| source.role == Role::Broadcast);
        let (rows, cost) = broadcast.fold((0.0, 0.0), |(rows, cost), source| (rows + source.plan.rows, cost + source.plan.cost));
        let Strategy { nodes, cores, large_joins, .. } = self.strategy;
        // The further copies must cost less than the largest scan does.
        let copies = (nodes - 1) as f64 + CORE_COPY_WEIGHT * (nodes * (cores - 1)) as f64;
        let is_cheap = rows * copies <= self.largest.rows && cost * copies <= self.largest.cost;
        (is_cheap || role == Role::Broadcast || large_joins == LargeJoins::Broadcast).then_some(other)
    }

    /// Partial states are partitioned by their groups, so that one fragment finishes each group.
    fn exchanged_aggregate(&mut self, plan: &'p Plan, aggregate: &'p Aggregate) -> Option<(Stage<'p>, Operation)> {
        let Aggregate { input, groups, calls, phase, .. } = aggregate;
        let wire = wire_aggregate(groups, calls, &mut self.cx.eval(), &mut self.needs).ok()?.filter(|_| self.may_exchange(plan.rows))?;
        let mut stage = self.input(input, Role::Partitioned)?;
        if *phase == AggregatePhase::Complete {
            self.partial_states(&mut stage, groups, calls)?;
        }
        let keys = self.exprs(&group_columns(groups))?;
        Some((self.exchange(stage, keys, plan)?, Operation::FinalAggregate(wire)))
    }

    fn top(&mut self, stage: &mut Stage<'p>, keys: &[SortKey], limit: &Expr) -> Option<Node> {
        let rows = eval(limit, &[], &mut self.cx.eval()).ok()?.as_i64().filter(|rows| (1..=TOP_ROWS_MAX).contains(rows))?;
        let wire =
            |key: &SortKey| Some(WireSortKey { expr: self.expr(&key.expr)?, descending: key.descending, nulls_first: key.nulls_first });
        stage.reduce(Operation::Top { keys: keys.iter().map(wire).collect::<Option<_>>()?, rows }, None)?;
        let limit = Some(Expr::Const { value: Datum::Int8(rows), ty: DataType::INT8 });
        Some(Node::Sort { input: Box::new(stage.output()?), keys: keys.to_vec(), limit })
    }

    /// The aggregate at the gateway, over what `stage` makes of its rows.
    fn combined_aggregate(&mut self, stage: &mut Stage<'p>, aggregate: &Aggregate) -> Option<Aggregate> {
        let Aggregate { groups, calls, grouping, .. } = aggregate;
        let (calls, phase) = match calls.iter().any(|call| call.distinct) {
            true => (self.distinct_arguments(stage, groups, calls)?, AggregatePhase::Complete),
            false => self.partial_states(stage, groups, calls).map(|()| (calls.clone(), AggregatePhase::Final))?,
        };
        let (input, groups) = (stage.output()?, group_columns(groups));
        Some(Aggregate { input, groups, sets: Vec::new(), calls, grouping: grouping.clone(), sorted: false, phase })
    }

    fn partial_states(&mut self, stage: &mut Stage<'p>, groups: &[Expr], calls: &[AggregateCall]) -> Option<()> {
        let mut types: Vec<DataType> = groups.iter().map(Expr::ty).collect();
        for call in calls {
            let FunctionBody::Aggregate { partial: partial @ [_, ..], .. } = call.function.0.body else { return None };
            types.extend_from_slice(partial);
        }
        let wire = wire_aggregate(groups, calls, &mut self.cx.eval(), &mut self.needs).ok()??;
        stage.reduce(Operation::PartialAggregate(wire), Some(types))
    }

    /// If all calls ignore duplicates, a fragment returns the distinct groups and arguments. Returns the calls over them.
    fn distinct_arguments(&mut self, stage: &mut Stage<'p>, groups: &[Expr], calls: &[AggregateCall]) -> Option<Vec<AggregateCall>> {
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
        stage.reduce(Operation::Project(self.exprs(&exprs)?), Some(exprs.iter().map(Expr::ty).collect()))?;
        stage.reduce(Operation::Distinct, None).map(|()| calls)
    }
}

/// The groups of an aggregate in the rows of its partial states.
pub(super) fn group_columns(groups: &[Expr]) -> Vec<Expr> {
    groups.iter().enumerate().map(|(ordinal, group)| Expr::Column { ordinal, ty: group.ty() }).collect()
}
