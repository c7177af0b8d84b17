//! Grouping: partial aggregation in the scan, streaming over sorted input, min and max from the end of an index.

use super::access::OrderCol;
use super::barrier::may_pass;
use super::cost;
use super::lower::{Lowerer, Phys};
use super::properties::order;
use crate::error::Result;
use crate::functions::FunctionBody;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::*;
use crate::types::DataType;

/// Ends of indexes that are read one by one. Each adds a level to the plan.
const EXTREMES_MAX: usize = 128;

impl Lowerer<'_> {
    pub(super) fn aggregate(&mut self, a: &AggregateRel, need: &ColSet) -> Result<Phys> {
        let mut inner = ColSet::default();
        a.groups.iter().for_each(|g| columns_of(&g.1, &self.subqueries, &mut inner));
        // An unused aggregate is not computed, unless its arguments are volatile; groups are always needed.
        let has_effects = |call: &AggregateCall| call.args.iter().chain(call.order.iter().map(|key| &key.expr)).any(volatile);
        let calls: Vec<&(ColId, AggregateCall)> = a.calls.iter().filter(|c| need.contains(&c.0) || has_effects(&c.1)).collect();
        for (_, call) in &calls {
            call.args.iter().chain(&call.filter).for_each(|e| columns_of(e, &self.subqueries, &mut inner));
            call.order.iter().for_each(|k| columns_of(&k.expr, &self.subqueries, &mut inner));
        }
        if let Some(each) = self.extremes(a, &calls)? {
            return Ok(each);
        }
        let few = match self.extreme(a, &calls, &inner)? {
            Some(phys) => Some(phys),
            None => self.firsts_for(a, &calls, &inner)?,
        };
        let phys = match few {
            Some(phys) => phys,
            None => self.lower(&a.input, &inner, &[], None)?,
        };
        let layout: Vec<ColId> =
            a.groups.iter().map(|g| g.0).chain(calls.iter().map(|c| c.0)).chain(a.grouping.iter().map(|g| g.0)).collect();
        let groups = a.groups.iter().map(|g| self.expr(&g.1, &phys.layout)).collect::<Result<Vec<_>>>()?;
        let mut lowered = Vec::new();
        for (_, call) in &calls {
            lowered.push(AggregateCall {
                function: call.function,
                args: self.exprs(&where_kept(&call.args, call.filter.as_ref()), &phys.layout)?,
                distinct: call.distinct,
                order: self.sort_keys(&call.order, &phys.layout)?,
                filter: self.option(call.filter.as_ref(), &phys.layout)?,
                ty: call.ty,
            });
        }
        let input_rows = phys.plan.rows;
        let rows = self.estimates().groups(a.groups.iter().map(|g| &g.1), input_rows) * a.sets.len().max(1) as f64;
        let mut cost = phys.plan.cost + input_rows * cost::ROW * (1 + lowered.len()) as f64;
        let mut input = phys.plan;
        let mut phase = AggregatePhase::Complete;
        let mut final_groups = groups.clone();
        let pushed = a.sets.is_empty() && lowered.iter().all(partial) && groups.iter().all(pushable);
        let in_columns = matches!(&input.node, Node::Scan(scan) if !scan.fetch_primary && scan.lock.is_none());
        if pushed && in_columns && input_rows >= cost::COLUMNS_FROM {
            cost = input.cost + cost::columns(input_rows) * (1 + lowered.len()) as f64;
        }
        if pushed
            && let Node::Scan(scan) = &mut input.node
            && scan.limit.is_none()
            && scan.lock.is_none()
            && scan.aggregate.is_none()
            && !matches!(scan.extent, Extent::Firsts(_))
        {
            let mut columns: Vec<OutputColumn> = a.groups.iter().map(|g| self.output(g.0)).collect();
            for (id, call) in calls.iter().copied() {
                let FunctionBody::Aggregate { partial, .. } = call.function.0.body else { continue };
                let name = &self.cols[*id].name;
                columns.extend(partial.iter().map(|ty| OutputColumn {
                    name: format!("partial {name}"),
                    ty: *ty,
                    typmod: -1,
                    origin: None,
                }));
            }
            scan.aggregate = Some(PartialAggregate { groups: groups.clone(), calls: lowered.clone() });
            input.columns = columns;
            input.guarantees = None;
            input.rows = rows;
            input.cost = cost;
            cost += rows * cost::ROW;
            phase = AggregatePhase::Final;
            // Groups come first in what the scan yields now. Arguments stay as they were: the final phase uses only their types.
            final_groups = a.groups.iter().enumerate().map(|(n, g)| Expr::Column { ordinal: n, ty: g.1.ty() }).collect();
        }
        let sorted = phase == AggregatePhase::Complete && a.sets.is_empty() && order::is_grouped(&a.groups, &phys.order);
        let order = if sorted { order::after_projection(&a.groups, &phys.order, &[]) } else { Vec::new() };
        let node = Node::Aggregate(Box::new(Aggregate {
            input,
            groups: final_groups,
            sets: a.sets.clone(),
            calls: lowered,
            grouping: a.grouping.iter().map(|g| g.1.clone()).collect(),
            sorted,
            phase,
        }));
        Ok(Phys { plan: self.plan(node, &layout, rows, cost), layout, order })
    }

    /// Several of `min` and `max`: each by itself, if that is cheaper than to read everything once.
    fn extremes(&mut self, a: &AggregateRel, calls: &[&(ColId, AggregateCall)]) -> Result<Option<Phys>> {
        if !(2..=EXTREMES_MAX).contains(&calls.len()) || !a.groups.is_empty() || !matches!(a.input, Rel::Table(_)) {
            return Ok(None);
        }
        let mut all: Option<Phys> = None;
        for (id, call) in calls.iter().copied() {
            let need = ColSet::from_iter([*id]);
            let mut inner = ColSet::default();
            call.args.iter().for_each(|e| columns_of(e, &self.subqueries, &mut inner));
            let alone = AggregateRel { calls: vec![(*id, call.clone())], ..a.clone() };
            if self.extreme(&alone, &[&(*id, call.clone())], &inner)?.is_none() {
                return Ok(None);
            }
            let one = self.aggregate(&alone, &need)?;
            all = Some(match all {
                None => one,
                Some(left) => {
                    let layout: Vec<ColId> = left.layout.iter().chain(&one.layout).copied().collect();
                    let cost = left.plan.cost + one.plan.cost;
                    let (left, right) = (Box::new(left.plan), Box::new(one.plan));
                    let node = Node::NestedLoop { left, right, kind: JoinKind::Inner, predicate: None, lateral: false };
                    Phys { plan: self.plan(node, &layout, 1.0, cost), layout, order: Vec::new() }
                }
            });
        }
        let mut inner = ColSet::default();
        calls.iter().flat_map(|(_, call)| &call.args).for_each(|e| columns_of(e, &self.subqueries, &mut inner));
        let whole = self.lower(&a.input, &inner, &[], None)?;
        Ok(all.filter(|all| all.plan.cost < whole.plan.cost))
    }

    /// `min(c)` / `max(c)` over a table with an index on c: the first entry in order.
    fn extreme(&mut self, a: &AggregateRel, calls: &[&(ColId, AggregateCall)], need: &ColSet) -> Result<Option<Phys>> {
        let [(_, call)] = calls else { return Ok(None) };
        let descending = match call.function.0.name {
            "min" => false,
            "max" => true,
            _ => return Ok(None),
        };
        let ([Expr::Column { ordinal, ty }], Rel::Table(t)) = (&call.args[..], &a.input) else { return Ok(None) };
        if !a.groups.is_empty() || !a.sets.is_empty() || call.filter.is_some() || call.distinct || *ty == DataType::BPCHAR {
            return Ok(None);
        }
        if !super::access::has_key_order(*ty) {
            return Ok(None);
        }
        let not_null = Expr::IsNull { input: Box::new(call.args[0].clone()), negated: true };
        let key = OrderCol { col: *ordinal, descending, nulls_first: descending, locale: None };
        let extra = if self.cols[*ordinal].not_null { Vec::new() } else { vec![not_null] };
        let mut phys = self.table(t, &extra, need, std::slice::from_ref(&key), Some(1.0))?;
        if phys.order.first() != Some(&key) {
            return Ok(None);
        }
        let one = Expr::Const { value: crate::types::Datum::Int8(1), ty: DataType::INT8 };
        if let Node::Scan(scan) = &mut phys.plan.node {
            scan.limit = Some(one.clone());
        }
        let (cost, layout) = (phys.plan.cost, phys.layout.clone());
        let node = Node::Limit { input: Box::new(phys.plan), limit: Some(one), offset: None, with_ties: None };
        let plan = self.plan(node, &layout, 1.0, cost);
        Ok(Some(Phys { plan, layout, order: Vec::new() }))
    }
}

/// Arguments that are not looked at in rows that FILTER leaves out: they could fail there.
pub(super) fn where_kept(args: &[Expr], filter: Option<&Expr>) -> Vec<Expr> {
    let Some(filter) = filter.filter(|filter| !volatile(filter)) else { return args.to_vec() };
    let kept = |arg: &Expr| match may_pass(arg) {
        true => arg.clone(),
        false => Expr::Case { branches: vec![(filter.clone(), arg.clone())], otherwise: None, ty: arg.ty() },
    };
    args.iter().map(kept).collect()
}

/// Whether the call has a partial form and may run at the leaseholder.
fn partial(call: &AggregateCall) -> bool {
    let has_partial = matches!(call.function.0.body, FunctionBody::Aggregate { partial, .. } if !partial.is_empty());
    has_partial && !call.distinct && call.order.is_empty() && call.args.iter().chain(&call.filter).all(pushable)
}

/// Whether it can be evaluated at the leaseholder, as far as the planner can tell.
pub(super) fn pushable(e: &Expr) -> bool {
    let stays = |x: &Expr| {
        matches!(x, Expr::Outer { .. } | Expr::Subquery { .. } | Expr::ExecutorCall { .. } | Expr::Row { .. } | Expr::Let { .. })
    };
    !any(e, &stays) && !volatile(e)
}
