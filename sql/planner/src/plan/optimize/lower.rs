//! Logical nodes → physical nodes.
//!
//! Going down: the columns that are needed, the order that is wanted, and how many rows will be taken. Coming up: a plan, the
//! numbers of its columns in order (`layout`), and the order in which its rows come.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::access::{self, OrderCol, Path, Range, Request};
use super::cost;
use super::estimate::Estimates;
use super::group::where_kept;
use super::nearest::Nearest;
use super::properties;
use super::prune::Partitions;
use super::pushdown::Rewriter;
use super::regions;
use super::scalar::runs;
use super::terms::Found;
use crate::cancel::hurry_or_unwind;
use crate::error::{Result, SqlError};
use crate::plan::expr::{Expr, SubqueryKind};
use crate::plan::logical::*;
use crate::plan::node::*;
use crate::plan::{PlanContext, walk};
use crate::types::{DataType, Datum};

/// A lowered tree.
#[derive(Clone)]
pub(super) struct Phys {
    pub plan: Plan,
    pub layout: Vec<ColId>,
    pub order: Vec<OrderCol>,
}

/// A lowered subquery.
struct Subplan {
    plan: Arc<Plan>,
    /// Layouts of the enclosing rows that it was made for; empty if it is not correlated.
    outer: Vec<Vec<ColId>>,
    /// Its nodes, those of its subqueries included. Each use counts them again, because walks over the plan visit each use.
    steps: usize,
}

/// Lowers one statement.
pub(super) struct Lowerer<'a> {
    pub cx: &'a PlanContext<'a>,
    pub cols: Vec<ColInfo>,
    pub subqueries: Vec<Subquery>,
    /// Layouts of the rows around, innermost last.
    pub outer: Vec<Vec<ColId>>,
    /// The last plan of each subquery. Copies of its expression share the plan, and so its run.
    subplans: FxHashMap<usize, Subplan>,
    /// How many more nodes may be lowered (see [`super::limits`]).
    pub(super) steps_left: usize,
    /// How often the right side of a join was also planned as a lateral one.
    pub lateral_trials: usize,
    /// The statement writes or locks rows.
    pub writes: bool,
    /// Triggers or volatile functions may run other statements while it does.
    pub is_reentrant: bool,
    /// Scalar subqueries that are joins in the tree that is being lowered.
    pub joined_subqueries: Vec<usize>,
    /// Rows of common table expressions that are planned.
    ctes: FxHashMap<usize, f64>,
    /// How often something was planned both ways.
    pub trials: usize,
    /// A table is being looked up in several of its indexes.
    pub in_either: bool,
    /// What is lowered next is sorted by the wanted order, and no more than so many rows are taken of that. Whoever does not hand rows on one for one forgets it.
    top: Option<Expr>,
    /// The read of a vector index that the tree which is being lowered begins with, until that table is reached.
    pub nearest: Option<Nearest>,
}

impl<'a> Lowerer<'a> {
    pub fn new(cx: &'a PlanContext<'a>, cols: Vec<ColInfo>, subqueries: Vec<Subquery>, steps_left: usize) -> Self {
        Lowerer {
            cx,
            cols,
            subqueries,
            outer: Vec::new(),
            subplans: FxHashMap::default(),
            steps_left,
            lateral_trials: 0,
            writes: false,
            is_reentrant: false,
            joined_subqueries: Vec::new(),
            ctes: FxHashMap::default(),
            trials: 0,
            in_either: false,
            top: None,
            nearest: None,
        }
    }

    /// What is known of rows.
    pub fn estimates(&self) -> Estimates<'_> {
        Estimates { cx: self.cx, cols: &self.cols }
    }

    pub fn output(&self, id: ColId) -> OutputColumn {
        let info = &self.cols[id];
        OutputColumn { name: info.name.clone(), ty: info.ty, typmod: info.typmod, origin: info.origin }
    }

    pub fn outputs(&self, ids: &[ColId]) -> Vec<OutputColumn> {
        ids.iter().map(|id| self.output(*id)).collect()
    }

    pub fn plan(&self, node: Node, layout: &[ColId], rows: f64, cost: f64) -> Plan {
        Plan { node, columns: self.outputs(layout), rows, cost, guarantees: None }
    }

    /// The same rows with exactly these columns in this order.
    pub fn exactly(&self, phys: Phys, ids: &[ColId]) -> Plan {
        if phys.layout == ids {
            return phys.plan;
        }
        // Two projections in a row are one, unless a volatile value is picked twice or not at all.
        let Phys { plan, layout, .. } = phys;
        let place = |id: &ColId| layout.iter().position(|c| c == id);
        let repeats_volatile = |exprs: &[Expr]| {
            ids.iter().enumerate().any(|(at, id)| place(id).is_some_and(|n| volatile(&exprs[n])) && ids[..at].contains(id))
        };
        let drops_effects = |exprs: &[Expr]| layout.iter().zip(exprs).any(|(id, e)| has_effects(e) && !ids.contains(id));
        if matches!(&plan.node, Node::Project { exprs, .. } if !repeats_volatile(exprs) && !drops_effects(exprs))
            && let Node::Project { input, exprs } = plan.node
        {
            let exprs = ids.iter().filter_map(|id| place(id).map(|n| exprs[n].clone())).collect();
            return self.plan(Node::Project { input, exprs }, ids, plan.rows, plan.cost);
        }
        let exprs = ids.iter().filter_map(|id| place(id).map(|n| Expr::Column { ordinal: n, ty: self.cols[*id].ty })).collect();
        let (rows, cost) = (plan.rows, plan.cost + plan.rows * cost::ROW * 0.1);
        self.plan(Node::Project { input: Box::new(plan), exprs }, ids, rows, cost)
    }

    /// An expression over rows of this layout.
    pub fn expr(&mut self, e: &Expr, layout: &[ColId]) -> Result<Expr> {
        hurry_or_unwind();
        let mut out = e.clone();
        super::fold::fold_in_place(&mut out, self.cx);
        self.place(&mut out, layout)?;
        Ok(out)
    }

    pub fn exprs<'e>(&mut self, list: impl IntoIterator<Item = &'e Expr>, layout: &[ColId]) -> Result<Vec<Expr>> {
        list.into_iter().map(|e| self.expr(e, layout)).collect()
    }

    pub fn option(&mut self, e: Option<&Expr>, layout: &[ColId]) -> Result<Option<Expr>> {
        e.map(|e| self.expr(e, layout)).transpose()
    }

    pub fn predicate(&mut self, preds: &[Expr], layout: &[ColId]) -> Result<Option<Expr>> {
        Ok(conjunction(self.exprs(preds, layout)?))
    }

    fn place(&mut self, e: &mut Expr, layout: &[ColId]) -> Result<()> {
        match e {
            Expr::Column { ordinal, ty } => {
                if let Some(n) = layout.iter().position(|c| c == ordinal) {
                    *ordinal = n;
                    return Ok(());
                }
                for (depth, row) in self.outer.iter().rev().enumerate() {
                    if let Some(n) = row.iter().position(|c| c == ordinal) {
                        *e = Expr::Outer { depth: depth + 1, ordinal: n, ty: *ty };
                        return Ok(());
                    }
                }
                Err(SqlError::internal(format!("column {} ({}) is not available here", *ordinal, self.cols[*ordinal].name)))
            }
            Expr::Subquery { plan, kind, correlated, .. } => {
                match kind {
                    SubqueryKind::AnyAll { left, .. } => self.place(left, layout)?,
                    SubqueryKind::RowIn { left, .. } => left.iter_mut().try_for_each(|l| self.place(l, layout))?,
                    _ => {}
                }
                let index = subquery_ref(plan);
                *correlated = self.subqueries.get(index).is_some_and(|s| !s.free.is_empty());
                *plan = self.shared_subplan(index, layout, *correlated, matches!(kind, SubqueryKind::Exists))?;
                Ok(())
            }
            other => {
                let mut result = Ok(());
                children_mut(other, &mut |c| {
                    if result.is_ok() {
                        result = self.place(c, layout);
                    }
                });
                result
            }
        }
    }

    fn shared_subplan(&mut self, index: usize, layout: &[ColId], correlated: bool, exists: bool) -> Result<Arc<Plan>> {
        let outer = if correlated { self.outer.iter().cloned().chain([layout.to_vec()]).collect() } else { Vec::new() };
        if let Some(known) = self.subplans.get(&index).filter(|known| known.outer == outer) {
            let plan = known.plan.clone();
            self.spend(known.steps)?;
            return Ok(plan);
        }
        let plan = Arc::new(self.subplan(index, layout, exists)?);
        let mut steps = 0;
        walk::any_node(&plan, &mut |_| {
            steps += 1;
            false
        });
        self.subplans.insert(index, Subplan { plan: plan.clone(), outer, steps });
        Ok(plan)
    }

    fn spend(&mut self, steps: usize) -> Result<()> {
        hurry_or_unwind();
        self.steps_left = self.steps_left.checked_sub(steps).ok_or_else(super::limits::too_complex)?;
        Ok(())
    }

    fn subplan(&mut self, index: usize, layout: &[ColId], exists: bool) -> Result<Plan> {
        let Some(subquery) = self.subqueries.get(index).cloned() else { return Err(SqlError::internal("a subquery without a tree")) };
        let rel = Rewriter { cx: self.cx, cols: &mut self.cols, subqueries: &mut self.subqueries }.rewrite(subquery.rel);
        self.outer.push(layout.to_vec());
        let need: ColSet = if exists { ColSet::default() } else { subquery.cols.iter().copied().collect() };
        let phys = self.lower(&rel, &need, &[], exists.then_some(1.0));
        self.outer.pop();
        let phys = phys?;
        Ok(if exists { phys.plan } else { self.exactly(phys, &subquery.cols) })
    }

    /// Lowers a tree.
    pub fn lower(&mut self, rel: &Rel, need: &ColSet, want: &[OrderCol], limit: Option<f64>) -> Result<Phys> {
        self.spend(1)?;
        stacker::maybe_grow(256 << 10, 4 << 20, || {
            let mut phys = self.lower_inner(rel, need, want, limit)?;
            // Internal statements look for the rows that violate a new constraint.
            if cfg!(debug_assertions) && self.cx.role.is_some() {
                phys.plan.guarantees = properties::guarantees(rel, &phys, &self.cols, self.writes).map(Arc::new).or(phys.plan.guarantees);
            }
            Ok(phys)
        })
    }

    fn lower_inner(&mut self, rel: &Rel, need: &ColSet, want: &[OrderCol], limit: Option<f64>) -> Result<Phys> {
        self.top = self.top.take().filter(|_| match rel {
            Rel::Table(_) => true,
            Rel::Project { exprs, .. } => !exprs.iter().any(|e| has_subquery(&e.1)),
            _ => false,
        });
        match rel {
            Rel::OneRow => Ok(Phys { plan: self.plan(Node::OneRow, &[], 1.0, 0.01), layout: Vec::new(), order: Vec::new() }),
            Rel::Empty { cols } => {
                let layout: Vec<ColId> = cols.iter().copied().filter(|c| need.contains(c)).collect();
                Ok(Phys { plan: self.plan(Node::Empty, &layout, 0.0, 0.0), layout, order: Vec::new() })
            }
            Rel::Values { cols, rows } => {
                let rows = rows.iter().map(|row| self.exprs(row, &[])).collect::<Result<Vec<_>>>()?;
                let count = rows.len() as f64;
                Ok(Phys { plan: self.plan(Node::Values { rows }, cols, count, count * cost::ROW), layout: cols.clone(), order: Vec::new() })
            }
            Rel::Table(t) => self.table(t, &[], need, want, limit),
            Rel::System { table, cols, filter } => self.system(table, cols, filter, need),
            Rel::Function { function, args, cols, ordinality } => {
                let args = self.exprs(args, &[])?;
                let node = Node::FunctionScan { function: *function, args, ordinality: *ordinality };
                Ok(Phys { plan: self.plan(node, cols, 100.0, 1.0), layout: cols.clone(), order: Vec::new() })
            }
            Rel::Filter { input, preds } => self.filter(input, preds, need, want, limit),
            Rel::Project { input, exprs } => self.project(input, exprs, need, want, limit),
            Rel::ProjectSet { input, sets } => self.project_set(input, sets, need),
            Rel::Join { .. } => self.joins_with_goal(rel, need, want, limit),
            Rel::Aggregate(a) => self.aggregate(a, need),
            Rel::Window { input, partition, order, calls } => self.window(input, partition, order, calls, need),
            Rel::Sort { input, keys } => self.sort(input, keys, need, limit, None),
            // A barrier: conditions have been kept apart, and stay so.
            Rel::Limit { input, limit: None, offset: None, with_ties: None } => self.lower(input, need, want, limit),
            Rel::Limit { input, limit: count, offset, with_ties } => {
                self.limit(input, count.as_ref(), offset.as_ref(), with_ties.as_deref(), need)
            }
            Rel::Distinct { input, cols } => {
                let all: ColSet = cols.iter().copied().collect();
                let phys = match self.firsts(input, cols, &all, &[], None)? {
                    Some(firsts) => firsts,
                    None => self.lower(input, &all, &[], None)?,
                };
                let plan = self.exactly(phys, cols);
                let (rows, cost) = (self.estimates().different(cols, plan.rows), plan.cost + plan.rows * cost::ROW * 2.0);
                Ok(Phys {
                    plan: self.plan(Node::Distinct { input: Box::new(plan) }, cols, rows, cost),
                    layout: cols.clone(),
                    order: Vec::new(),
                })
            }
            Rel::DistinctOn { input, keys } => {
                let mut inner = need.clone();
                keys.iter().for_each(|k| columns_of(k, &self.subqueries, &mut inner));
                let phys = match self.first_of_each(input, keys, &inner)? {
                    Some(firsts) => firsts,
                    None => self.lower(input, &inner, &[], None)?,
                };
                let keys = self.exprs(keys, &phys.layout)?;
                let (rows, cost) = ((phys.plan.rows * 0.3).max(1.0), phys.plan.cost + phys.plan.rows * cost::ROW);
                let node = Node::DistinctOn { input: Box::new(phys.plan), keys };
                Ok(Phys { plan: self.plan(node, &phys.layout, rows, cost), layout: phys.layout, order: phys.order })
            }
            Rel::SetOp { kind, all, cols, left, left_cols, right, right_cols } => {
                // UNION ALL compares nothing, so it computes only the columns that are needed.
                let is_pruned = *kind == SetOpKind::Union && *all && cols.iter().any(|c| !need.contains(c)) && !rel.calls_volatile();
                let kept = |ids: &[ColId]| -> Vec<ColId> {
                    cols.iter().zip(ids).filter(|(col, _)| !is_pruned || need.contains(*col)).map(|(_, id)| *id).collect()
                };
                self.set_op(*kind, *all, &kept(cols), (left, &kept(left_cols)), (right, &kept(right_cols)))
            }
            Rel::With { ctes, body } => self.with(ctes, body, need, want, limit),
            Rel::CteScan { cte, cols } => {
                let rows = self.ctes.get(cte).copied().unwrap_or(100.0);
                Ok(Phys { plan: self.plan(Node::CteScan { cte: *cte }, cols, rows, 1.0), layout: cols.clone(), order: Vec::new() })
            }
            Rel::WorkTable { id, cols } => {
                Ok(Phys { plan: self.plan(Node::WorkTable { id: *id }, cols, 10.0, 0.1), layout: cols.clone(), order: Vec::new() })
            }
            Rel::Recursive { id, cols, base, base_cols, step, step_cols, distinct } => {
                let base_need: ColSet = base_cols.iter().copied().collect();
                let base = self.lower(base, &base_need, &[], None)?;
                let base = self.exactly(base, base_cols);
                let step_need: ColSet = step_cols.iter().copied().collect();
                let step = self.lower(step, &step_need, &[], None)?;
                let step = self.exactly(step, step_cols);
                let (rows, cost) = (base.rows + step.rows * 10.0, base.cost + step.cost * 10.0);
                let node = Node::RecursiveUnion { id: *id, base: Box::new(base), step: Box::new(step), distinct: *distinct };
                Ok(Phys { plan: self.plan(node, cols, rows, cost), layout: cols.clone(), order: Vec::new() })
            }
            Rel::Lock { input, targets } => self.lock(input, targets, need, want, limit),
            Rel::Insert(i) => self.insert(i),
            Rel::Update(u) => self.update(u),
            Rel::Delete(d) => self.delete(d),
            Rel::Merge(m) => self.merge(m),
        }
    }

    /// The input of DISTINCT ON, if a skip scan can go from each first row to the next.
    fn first_of_each(&mut self, input: &Rel, keys: &[Expr], need: &ColSet) -> Result<Option<Phys>> {
        let Rel::Sort { input, keys: order } = input else { return Ok(None) };
        let column = |e: &Expr| if let Expr::Column { ordinal, .. } = e { Some(*ordinal) } else { None };
        let (want, Some(groups)) = (Self::wanted(order), keys.iter().map(column).collect::<Option<Vec<ColId>>>()) else { return Ok(None) };
        let mut inner = need.clone();
        inner.extend(want.iter().map(|w| w.col));
        if want.is_empty() { Ok(None) } else { self.firsts(input, &groups, &inner, &want, None) }
    }

    /// A read of a table, with `extra` conditions beside its own.
    pub fn table(&mut self, t: &TableRel, extra: &[Expr], need: &ColSet, want: &[OrderCol], limit: Option<f64>) -> Result<Phys> {
        let mut preds = t.filter.clone();
        preds.extend_from_slice(extra);
        if let Some(nearest) = self.nearest.take_if(|nearest| t.cols.iter().any(|column| column.0 == nearest.column)) {
            return self.nearest_scan(t, &preds, nearest, need, limit);
        }
        let found = self.path(t, &preds, need, want, limit);
        let top = self.top.take();
        let Some((path, needed)) = found else { return Err(SqlError::internal("not a table")) };
        if extra.is_empty()
            && let Some(found) = self.by_index_union(t, &path, need)?
        {
            return Ok(found);
        }
        let (mut scan, layout) = self.scan(t, &preds, &path, &needed, &[])?;
        if path.tops
            && let Some(top) = &top
        {
            scan.extent = Extent::Top(self.expr(top, &[])?);
        }
        if path.merges_buckets {
            scan.extent = Extent::merged_buckets();
        }
        let order = if path.ordered { want.to_vec() } else { path.order.clone() };
        let plan = self.plan(Node::Scan(Box::new(scan)), &layout, path.rows, path.cost);
        Ok(Phys { plan, layout, order })
    }

    /// The best path for these conditions, and the columns (number and id) that the scan must yield.
    pub fn path(
        &self,
        t: &TableRel,
        preds: &[Expr],
        need: &ColSet,
        want: &[OrderCol],
        limit: Option<f64>,
    ) -> Option<(Path, Vec<(ColId, u32)>)> {
        let mut all = need.clone();
        preds.iter().for_each(|p| columns_of(p, &self.subqueries, &mut all));
        // A first look decides which conditions the index answers: their columns need not be read.
        let wanted: Vec<u32> = t.cols.iter().filter(|c| need.contains(&c.0)).map(|c| c.1).collect();
        let request = |needed: &[u32]| {
            access::best(&Request {
                cx: self.cx,
                cols: &self.cols,
                subqueries: &self.subqueries,
                table: t,
                preds,
                needed,
                wanted: &wanted,
                want,
                limit,
                whole_row: t.lock.is_some(),
                terms: preds.len() == t.filter.len(),
                sorted_above: self.top.is_some(),
            })
        };
        let needed_ids: Vec<u32> = t.cols.iter().filter(|c| all.contains(&c.0)).map(|c| c.1).collect();
        let path = request(&needed_ids)?;
        let mut fewer = need.clone();
        preds.iter().enumerate().filter(|(n, _)| !path.used.contains(n)).for_each(|(_, p)| columns_of(p, &self.subqueries, &mut fewer));
        let needed = t.cols.iter().copied().filter(|c| fewer.contains(&c.0)).collect();
        Some((path, needed))
    }

    /// The scan of a path; bounds see rows of `left` (a lookup join's left side, else nothing).
    pub fn scan(
        &mut self,
        t: &TableRel,
        preds: &[Expr],
        path: &Path,
        needed: &[(ColId, u32)],
        left: &[ColId],
    ) -> Result<(Scan, Vec<ColId>)> {
        let layout: Vec<ColId> = needed.iter().map(|c| c.0).collect();
        let rest: Vec<Expr> = preds.iter().enumerate().filter(|(n, _)| !path.used.contains(n)).map(|(_, p)| p.clone()).collect();
        let filter = self.predicate(&rest, &layout)?;
        let ranges = match &path.range {
            // Terms are looked up in each partition, and each has an order of its own. Regions are read side by side, since each is a trip.
            None if (path.search.is_some() || path.tops || t.table.by_row().is_some()) && !path.partitions.numbers.is_empty() => {
                vec![IndexRange::default()]
            }
            None => Vec::new(),
            Some(range) => vec![self.range(range, left)?],
        };
        let mut ranges = self.in_partitions(&path.partitions, ranges, left)?;
        regions::home_first(path, &mut ranges);
        let search = path.search.as_ref().map(|found| self.search(found, preds, &layout)).transpose()?;
        // What the index alone gives back after the answered conditions have gone.
        let table = t.table.table().ok_or_else(|| SqlError::internal("not a table"))?;
        let covered = path.covering
            || path.index == table.primary.id
            || (t.lock.is_none() && search.is_none() && table.indexes.iter().any(|i| i.id == path.index && covers_all(table, i, needed)));
        let scan = Scan {
            table: t.table.clone(),
            index: path.index,
            ranges,
            reverse: path.reverse,
            columns: needed.iter().map(|c| c.1).collect(),
            fetch_primary: !covered,
            filter,
            limit: None,
            aggregate: None,
            lock: t.lock,
            partitions: path.partitions.shown(self.cx.catalog, &t.table),
            search,
            extent: path.under.map_or(Extent::Whole, Extent::Under),
            derived: Derived::default(),
        };
        Ok((scan, layout))
    }

    /// What an inverted index is asked, and the conditions that it comes from over the scan's rows.
    fn search(&mut self, found: &Found, preds: &[Expr], layout: &[ColId]) -> Result<Box<Search>> {
        let conditions: Vec<Expr> = found.preds.iter().map(|n| preds[*n].clone()).collect();
        Ok(Box::new(Search { asked: self.asked(&found.asked)?, condition: self.predicate(&conditions, layout)? }))
    }

    fn asked(&mut self, asked: &Asked) -> Result<Asked> {
        let mut each = |parts: &[Asked]| parts.iter().map(|part| self.asked(part)).collect::<Result<Vec<_>>>();
        Ok(match asked {
            Asked::All(all) => Asked::All(each(all)?),
            Asked::Any(any) => Asked::Any(each(any)?),
            Asked::Key { place, question, value } => Asked::Key { place: *place, question: *question, value: self.expr(value, &[])? },
        })
    }

    /// The ranges within each partition that is read; neighbours that are read as a whole are read together.
    fn in_partitions(&mut self, partitions: &Partitions, ranges: Vec<IndexRange>, left: &[ColId]) -> Result<Vec<IndexRange>> {
        if partitions.numbers.is_empty() {
            return Ok(ranges);
        }
        let numbers = self.exprs(&partitions.numbers, left)?;
        if let [range] = &ranges[..] {
            return Ok(numbers.iter().map(|number| range.within(number)).collect());
        }
        let known = |e: &Expr| if let Expr::Const { value: Datum::Int4(n), .. } = e { Some(*n) } else { None };
        let mut whole: Vec<IndexRange> = Vec::new();
        let mut last = None;
        for number in numbers {
            let next = known(&number);
            let follows = next.is_some() && next == last.map(|n: i32| n + 1);
            last = next;
            match whole.last_mut().filter(|_| follows) {
                Some(range) => range.upper = Some((number, true)),
                None => {
                    whole.push(IndexRange { lower: Some((number.clone(), true)), upper: Some((number, true)), ..IndexRange::default() })
                }
            }
        }
        Ok(whole)
    }

    fn range(&mut self, range: &Range, left: &[ColId]) -> Result<IndexRange> {
        let bound = |this: &mut Self, b: &Option<(Expr, bool)>| {
            b.as_ref().map(|(e, inclusive)| this.expr(e, left).map(|e| (e, *inclusive))).transpose()
        };
        Ok(IndexRange {
            equal: self.exprs(&range.equal, left)?,
            lower: bound(self, &range.lower)?,
            upper: bound(self, &range.upper)?,
            null_equal: range.null_equal.clone(),
            lists_from: range.lists_from,
            elsewhere: false,
        })
    }

    fn system(&mut self, table: &'static str, cols: &[(ColId, usize)], filter: &[Expr], need: &ColSet) -> Result<Phys> {
        let mut all = need.clone();
        filter.iter().for_each(|p| columns_of(p, &self.subqueries, &mut all));
        let kept: Vec<(ColId, usize)> = cols.iter().copied().filter(|c| all.contains(&c.0)).collect();
        let layout: Vec<ColId> = kept.iter().map(|c| c.0).collect();
        let filter_expr = self.predicate(filter, &layout)?;
        let rows = (100.0 * self.estimates().all(filter)).max(1.0);
        let node = Node::SystemScan { table, columns: kept.iter().map(|c| c.1).collect(), filter: filter_expr };
        Ok(Phys { plan: self.plan(node, &layout, rows, 1.0), layout, order: Vec::new() })
    }

    fn filter(&mut self, input: &Rel, preds: &[Expr], need: &ColSet, want: &[OrderCol], limit: Option<f64>) -> Result<Phys> {
        let taken = limit.map(|l| l / self.estimates().all(preds).max(1e-6));
        self.with_scalars(input, preds, taken, &mut |this, input, preds| this.filter_as_is(input, preds, need, want, limit))
    }

    fn filter_as_is(&mut self, input: &Rel, preds: &[Expr], need: &ColSet, want: &[OrderCol], limit: Option<f64>) -> Result<Phys> {
        if let Some(found) = self.by_values(input, preds, need, want, limit)? {
            return Ok(found);
        }
        let mut inner = need.clone();
        preds.iter().for_each(|p| columns_of(p, &self.subqueries, &mut inner));
        let pass: f64 = self.estimates().all(preds);
        let phys = self.lower(input, &inner, want, limit.map(|l| l / pass.max(1e-6)))?;
        self.filtered(phys, preds)
    }

    /// A filter over a lowered input.
    pub fn filtered(&mut self, phys: Phys, preds: &[Expr]) -> Result<Phys> {
        // What is dear is asked last.
        let (dear, cheap): (Vec<Expr>, Vec<Expr>) = preds.iter().cloned().partition(has_subquery);
        let pass: f64 = self.estimates().all(preds);
        let asked = phys.plan.rows * self.estimates().all(&cheap);
        let Some(predicate) = self.predicate(&[cheap, dear].concat(), &phys.layout)? else { return Ok(phys) };
        let rows = (phys.plan.rows * pass).max(1.0);
        let cost = phys.plan.cost + phys.plan.rows * cost::CONDITION * preds.len() as f64 + asked * runs(&predicate);
        let plan = self.plan(Node::Filter { input: Box::new(phys.plan), predicate }, &phys.layout, rows, cost);
        Ok(Phys { plan, layout: phys.layout, order: phys.order })
    }

    fn project(&mut self, input: &Rel, exprs: &[(ColId, Expr)], need: &ColSet, want: &[OrderCol], limit: Option<f64>) -> Result<Phys> {
        let (ids, kept): (Vec<ColId>, Vec<Expr>) = exprs.iter().filter(|e| need.contains(&e.0) || has_effects(&e.1)).cloned().unzip();
        self.with_scalars(input, &kept, limit, &mut |this, input, kept| {
            let exprs: Vec<(ColId, Expr)> = ids.iter().copied().zip(kept.iter().cloned()).collect();
            this.project_as_is(input, &exprs, want, limit)
        })
    }

    fn project_as_is(&mut self, input: &Rel, exprs: &[(ColId, Expr)], want: &[OrderCol], limit: Option<f64>) -> Result<Phys> {
        let kept: Vec<&(ColId, Expr)> = exprs.iter().collect();
        let mut inner = ColSet::default();
        kept.iter().for_each(|e| columns_of(&e.1, &self.subqueries, &mut inner));
        // The wanted order in terms of the input, as far as it is of plain columns.
        let translate = |id: ColId| {
            exprs.iter().find(|e| e.0 == id).and_then(|e| match &e.1 {
                Expr::Column { ordinal, .. } => Some(*ordinal),
                _ => None,
            })
        };
        let inner_want: Vec<OrderCol> = want.iter().map_while(|o| translate(o.col).map(|col| OrderCol { col, ..o.clone() })).collect();
        // A volatile expression runs before the sort above it, so for all rows and in the input's own order.
        let is_passed_down = inner_want.len() == want.len() && !kept.iter().any(|e| volatile(&e.1));
        let inner_want = if is_passed_down { inner_want } else { Vec::new() };
        let phys = self.lower(input, &inner, &inner_want, limit)?;
        let ids: Vec<ColId> = kept.iter().map(|e| e.0).collect();
        let order = properties::order::after_projection(exprs, &phys.order, want);
        if kept.iter().all(|e| matches!(&e.1, Expr::Column { ordinal, .. } if *ordinal == e.0)) {
            // Nothing is computed: the parent picks by number.
            return Ok(Phys { order, ..phys });
        }
        let lowered = kept.iter().map(|e| self.expr(&e.1, &phys.layout)).collect::<Result<Vec<_>>>()?;
        if super::is_identity(&lowered) && lowered.len() == phys.layout.len() {
            let mut plan = phys.plan;
            plan.columns = self.outputs(&ids);
            return Ok(Phys { plan, layout: ids, order });
        }
        let (rows, cost) = (phys.plan.rows, phys.plan.cost + phys.plan.rows * cost::ROW * 0.5);
        let plan = self.plan(Node::Project { input: Box::new(phys.plan), exprs: lowered }, &ids, rows, cost);
        Ok(Phys { plan, layout: ids, order })
    }

    fn project_set(
        &mut self,
        input: &Rel,
        sets: &[(ColId, crate::plan::expr::FunctionRef, Vec<Expr>, DataType)],
        need: &ColSet,
    ) -> Result<Phys> {
        let mut inner: ColSet = need.iter().copied().filter(|c| !sets.iter().any(|s| s.0 == *c)).collect();
        sets.iter().flat_map(|s| &s.2).for_each(|e| columns_of(e, &self.subqueries, &mut inner));
        let phys = self.lower(input, &inner, &[], None)?;
        let mut layout = phys.layout.clone();
        let mut exprs: Vec<ProjectSetExpr> = phys
            .layout
            .iter()
            .enumerate()
            .map(|(n, c)| ProjectSetExpr::Scalar(Expr::Column { ordinal: n, ty: self.cols[*c].ty }))
            .collect();
        for (id, function, args, ty) in sets {
            exprs.push(ProjectSetExpr::Set { function: *function, args: self.exprs(args, &phys.layout)?, ty: *ty });
            layout.push(*id);
        }
        let (rows, cost) = (phys.plan.rows * 10.0, phys.plan.cost + phys.plan.rows * cost::ROW * 10.0);
        let plan = self.plan(Node::ProjectSet { input: Box::new(phys.plan), exprs }, &layout, rows, cost);
        Ok(Phys { plan, layout, order: Vec::new() })
    }

    pub fn sort_keys(&mut self, keys: &[SortKey], layout: &[ColId]) -> Result<Vec<SortKey>> {
        keys.iter().map(|k| Ok(SortKey { expr: sortable(self.expr(&k.expr, layout)?), ..k.clone() })).collect()
    }

    /// Sort keys that are plain columns, under a collation or not, as a wanted order; empty if any is not.
    pub fn wanted(keys: &[SortKey]) -> Vec<OrderCol> {
        let column = |k: &SortKey| {
            let (value, locale) = super::collated::ordered_text(&k.expr).map_or((&k.expr, None), |(text, locale)| (text, Some(locale)));
            let Expr::Column { ordinal, ty } = value else { return None };
            let col = OrderCol { col: *ordinal, descending: k.descending, nulls_first: k.nulls_first, locale };
            access::has_key_order(*ty).then_some(col)
        };
        keys.iter().map(column).collect::<Option<_>>().unwrap_or_default()
    }

    fn sort(&mut self, input: &Rel, keys: &[SortKey], need: &ColSet, limit: Option<f64>, top: Option<&Expr>) -> Result<Phys> {
        // Constants and repetitions order nothing.
        let mut useful: Vec<SortKey> = Vec::new();
        for key in keys {
            let constant = matches!(key.expr, Expr::Const { .. } | Expr::Param { .. });
            if !constant && !useful.iter().any(|k| same(&k.expr, &key.expr)) {
                useful.push(key.clone());
            }
        }
        let mut inner = need.clone();
        useful.iter().for_each(|k| columns_of(&k.expr, &self.subqueries, &mut inner));
        let want = Self::wanted(&useful);
        self.top = top.filter(|_| !want.is_empty()).cloned();
        let phys = self.lower(input, &inner, &want, limit)?;
        if useful.is_empty() || (!want.is_empty() && phys.order.starts_with(&want)) {
            return Ok(phys);
        }
        self.sorted(phys, &useful, top)
    }

    /// A sort over a lowered input.
    pub fn sorted(&mut self, phys: Phys, keys: &[SortKey], top: Option<&Expr>) -> Result<Phys> {
        let order = Self::wanted(keys);
        let lowered = self.sort_keys(keys, &phys.layout)?;
        let limit = top.map(|e| self.expr(e, &[])).transpose()?;
        let (rows, cost) = (phys.plan.rows, phys.plan.cost + cost::sort(phys.plan.rows));
        let plan = self.plan(Node::Sort { input: Box::new(phys.plan), keys: lowered, limit }, &phys.layout, rows, cost);
        Ok(Phys { plan, layout: phys.layout, order })
    }

    fn limit(&mut self, input: &Rel, limit: Option<&Expr>, offset: Option<&Expr>, ties: Option<&[SortKey]>, need: &ColSet) -> Result<Phys> {
        let folded = |e: Option<&Expr>| e.map(|e| super::fold::fold(e.clone(), self.cx));
        let (limit, offset) = (folded(limit), folded(offset));
        let (limit, offset) = (limit.as_ref(), offset.as_ref());
        let planned_for = |e: &Expr| Some(Expr::Const { value: self.estimates().value(e)?, ty: e.ty() });
        let number = |e: Option<&Expr>| e.and_then(|e| cost::constant_count(e).or_else(|| cost::constant_count(&planned_for(e)?)));
        let take = match (limit, offset) {
            (None, _) => None,
            (Some(_), None) => Some(number(limit).unwrap_or(100.0)),
            (Some(_), Some(_)) => Some(number(limit).unwrap_or(100.0) + number(offset).unwrap_or(0.0)),
        };
        // How many rows anything below has to make: exact only without ties.
        let cap = match (limit, offset) {
            (Some(l), None) if ties.is_none() => Some(l.clone()),
            (Some(Expr::Const { value: Datum::Int8(l), ty }), Some(Expr::Const { value: Datum::Int8(o), .. })) if ties.is_none() => {
                l.checked_add(*o).map(|n| Expr::Const { value: Datum::Int8(n), ty: *ty })
            }
            _ => None,
        };
        let cap = cap.filter(|e| matches!(e, Expr::Const { .. } | Expr::Param { .. }));
        let mut inner = need.clone();
        ties.iter().copied().flatten().for_each(|k| columns_of(&k.expr, &self.subqueries, &mut inner));
        let hint = if ties.is_some() { None } else { take };
        let mut phys = match input {
            Rel::Sort { input, keys } => {
                let early = cap.as_ref().and_then(|cap| self.taken_early(input, keys, cap));
                let exact = self.sort(early.as_ref().unwrap_or(input), keys, &inner, hint, cap.as_ref())?;
                match limit.zip(hint).filter(|(limit, _)| [Some(*limit), offset].into_iter().flatten().all(|e| !volatile(e))) {
                    Some((limit, taken)) => {
                        self.by_vector_index((input, keys), (limit, offset), taken, &inner, &exact.plan)?.unwrap_or(exact)
                    }
                    None => exact,
                }
            }
            other => self.lower(other, &inner, &[], hint)?,
        };
        if let Some(cap) = &cap {
            let negative = matches!(cap, Expr::Const { value: Datum::Int8(n), .. } if *n < 0);
            if !negative {
                push_limit(&mut phys.plan, cap);
            }
        }
        let with_ties = ties.map(|k| self.sort_keys(k, &phys.layout)).transpose()?;
        let (limit, offset) = (self.option(limit, &[])?, self.option(offset, &[])?);
        let rows = take.map_or(phys.plan.rows, |n| phys.plan.rows.min(n));
        let cost = phys.plan.cost;
        let plan = self.plan(Node::Limit { input: Box::new(phys.plan), limit, offset, with_ties }, &phys.layout, rows, cost);
        Ok(Phys { plan, layout: phys.layout, order: phys.order })
    }

    fn set_op(&mut self, kind: SetOpKind, all: bool, cols: &[ColId], left: (&Rel, &[ColId]), right: (&Rel, &[ColId])) -> Result<Phys> {
        let mut side = |(rel, ids): (&Rel, &[ColId])| -> Result<Plan> {
            let need: ColSet = ids.iter().copied().collect();
            let phys = self.lower(rel, &need, &[], None)?;
            Ok(self.exactly(phys, ids))
        };
        let (l, r) = (side(left)?, side(right)?);
        let (rows, cost) = (l.rows + r.rows, l.cost + r.cost);
        let node = if kind == SetOpKind::Union && all {
            let mut inputs = Vec::new();
            for plan in [l, r] {
                match plan.node {
                    Node::Append { inputs: more } => inputs.extend(more),
                    _ => inputs.push(plan),
                }
            }
            Node::Append { inputs }
        } else {
            Node::SetOp { left: Box::new(l), right: Box::new(r), kind, all }
        };
        let rows = match kind {
            SetOpKind::Union if all => rows,
            _ => (rows * 0.5).max(1.0),
        };
        Ok(Phys { plan: self.plan(node, cols, rows, cost + rows * cost::ROW), layout: cols.to_vec(), order: Vec::new() })
    }

    fn with(&mut self, ctes: &[CteRel], body: &Rel, need: &ColSet, want: &[OrderCol], limit: Option<f64>) -> Result<Phys> {
        let mut lowered = Vec::new();
        for cte in ctes {
            let all: ColSet = cte.cols.iter().copied().collect();
            let phys = self.lower(&cte.rel, &all, &[], None)?;
            let plan = if cte.cols.is_empty() { phys.plan } else { self.exactly(phys, &cte.cols) };
            self.ctes.insert(cte.id, plan.rows);
            lowered.push(Cte { id: cte.id, name: cte.name.clone(), plan, modifies: cte.modifies });
        }
        let phys = self.lower(body, need, want, limit)?;
        let (rows, cost) = (phys.plan.rows, phys.plan.cost + lowered.iter().map(|c| c.plan.cost).sum::<f64>());
        let plan = self.plan(Node::With { ctes: lowered, body: Box::new(phys.plan) }, &phys.layout, rows, cost);
        Ok(Phys { plan, layout: phys.layout, order: phys.order })
    }

    fn window(&mut self, input: &Rel, partition: &[Expr], order: &[SortKey], calls: &[(ColId, WindowCall)], need: &ColSet) -> Result<Phys> {
        let mut inner: ColSet = need.iter().copied().filter(|c| !calls.iter().any(|w| w.0 == *c)).collect();
        let mut add = |e: &Expr| columns_of(e, &self.subqueries, &mut inner);
        partition.iter().for_each(&mut add);
        order.iter().for_each(|k| add(&k.expr));
        for (_, call) in calls {
            call.args.iter().chain(&call.filter).for_each(&mut add);
        }
        let mut keys: Vec<SortKey> = partition.iter().map(|e| SortKey { expr: e.clone(), descending: false, nulls_first: false }).collect();
        keys.extend(order.iter().cloned());
        let phys = if keys.is_empty() { self.lower(input, &inner, &[], None)? } else { self.sort(input, &keys, &inner, None, None)? };
        let mut layout = phys.layout.clone();
        let mut lowered = Vec::new();
        for (id, call) in calls {
            let bound = |this: &mut Self, b: &FrameBound| -> Result<FrameBound> {
                Ok(match b {
                    FrameBound::Preceding(e) => FrameBound::Preceding(this.expr(e, &phys.layout)?),
                    FrameBound::Following(e) => FrameBound::Following(this.expr(e, &phys.layout)?),
                    other => other.clone(),
                })
            };
            let (start, end) = (bound(self, &call.frame.start)?, bound(self, &call.frame.end)?);
            let frame = Frame { unit: call.frame.unit, start, end, exclude: call.frame.exclude };
            let args = self.exprs(&where_kept(&call.args, call.filter.as_ref()), &phys.layout)?;
            let filter = self.option(call.filter.as_ref(), &phys.layout)?;
            lowered.push(WindowCall { function: call.function, args, filter, frame, ty: call.ty });
            layout.push(*id);
        }
        let partition = self.exprs(partition, &phys.layout)?;
        let order_keys = self.sort_keys(order, &phys.layout)?;
        let (rows, cost) = (phys.plan.rows, phys.plan.cost + phys.plan.rows * cost::ROW * calls.len() as f64);
        let node = Node::Window { input: Box::new(phys.plan), partition, order: order_keys, calls: lowered };
        Ok(Phys { plan: self.plan(node, &layout, rows, cost), layout, order: phys.order })
    }
}

/// A sort key whose values have the order of `key` whatever their type. Only an array knows that its element is an `oidvector`.
fn sortable(key: Expr) -> Expr {
    if key.ty().base() != DataType::OIDVECTOR {
        return key;
    }
    let value = Expr::Bound { slot: 0, ty: key.ty() };
    let is_there = Expr::IsNull { input: Box::new(value.clone()), negated: true };
    let array = Expr::Array { elements: vec![value], element: DataType::OIDVECTOR, nested: false };
    let body = Expr::Case { branches: vec![(is_there, array)], otherwise: None, ty: DataType::OIDVECTOR_ARRAY };
    Expr::Let { slot: 0, value: Box::new(key), body: Box::new(body) }
}

fn covers_all(
    table: &crate::catalog::descriptor::TableDescriptor,
    index: &crate::catalog::descriptor::IndexDescriptor,
    needed: &[(ColId, u32)],
) -> bool {
    needed.iter().all(|(_, id)| {
        let in_key = index.keys.iter().any(|k| k.column == *id) || table.primary.keys.iter().any(|k| k.column == *id);
        index.include.contains(id) || (in_key && table.column(*id).is_some_and(|c| crate::types::codec::key_is_lossless(c.ty)))
    })
}

/// Lets the scan below stop early, past nodes that keep rows one for one.
fn push_limit(plan: &mut Plan, cap: &Expr) {
    match &mut plan.node {
        Node::Scan(scan) if scan.aggregate.is_none() => scan.limit = Some(cap.clone()),
        Node::Project { input, .. } => push_limit(input, cap),
        Node::Append { inputs } => inputs.iter_mut().for_each(|i| push_limit(i, cap)),
        _ => {}
    }
}
