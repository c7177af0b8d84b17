//! `ORDER BY embedding <-> $1 LIMIT n` through a vector index.
//!
//! ```text
//!   Sort (exact distances, first n) ◀── Limit (candidates) ◀── filters, lookup joins ◀── scan of the index, roughly by distance
//! ```
//! The scan has no end of its own, so the query gets `n` rows whatever the filters and joins drop.

use super::access::{self, Own, Path, Request};
use super::cost;
use super::limits::COPIES_MAX;
use super::lower::{Lowerer, Phys};
use super::prune::partitions;
use super::terms::Found;
use crate::catalog::descriptor::{IndexDescriptor, IndexState};
use crate::catalog::vector_index::Metric;
use crate::error::Result;
use crate::functions::terms::Question;
use crate::functions::{FunctionBody, FunctionDef, SessionView, Volatility};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::plan::node::{Asked, JoinKind, Node, Plan, SortKey};
use crate::plan::size::inline;
use crate::types::{DataType, Datum};

/// The default of `hnsw.ef_search`, and how much of it makes one list.
const EF_SEARCH: usize = 40;
const EF_SEARCH_PER_LIST: usize = 2;

fn setting(session: &SessionView, name: &str) -> Option<usize> {
    session.settings.get(name)?.parse().ok()
}

/// The fewest rows whose exact distance a search computes.
pub fn candidates_min(session: &SessionView) -> usize {
    setting(session, "hnsw.ef_search").unwrap_or(EF_SEARCH).clamp(1, EF_SEARCH).div_ceil(2)
}

/// The lists that a search without a filter reads.
pub fn probes(index: &IndexDescriptor, session: &SessionView) -> usize {
    match index.declared_lists() {
        Some(_) => setting(session, "ivfflat.probes").unwrap_or(1),
        None => {
            let lists = setting(session, "hnsw.ef_search").unwrap_or(EF_SEARCH).div_ceil(EF_SEARCH_PER_LIST);
            (lists as f64 * index.search_effort()).ceil() as usize
        }
    }
}

/// The rows whose exact distance is computed if `wanted` are returned. The margin covers the error of the index's estimates.
pub fn candidates(wanted: i64, session: &SessionView) -> i64 {
    wanted.saturating_mul(2).max(candidates_min(session) as i64)
}

/// [`candidates`] for a LIMIT and an OFFSET.
static CANDIDATES: FunctionDef = FunctionDef {
    oid: 0,
    name: "vector_candidates",
    args: &[DataType::INT8, DataType::INT8],
    variadic: false,
    optional: 0,
    returns: DataType::INT8,
    strict: false,
    volatility: Volatility::Stable,
    body: FunctionBody::Scalar(|cx, x| {
        let wanted = x[0].as_i64().map(|limit| limit.saturating_add(x[1].as_i64().unwrap_or(0)));
        Ok(wanted.map_or(Datum::Null, |wanted| Datum::Int8(candidates(wanted, cx.session))))
    }),
};

/// The LIMIT and the OFFSET of a query, if `plan` yields the candidates of its search.
pub fn page_of(plan: &Plan) -> Option<(&Expr, &Expr)> {
    let Node::Limit { limit: Some(Expr::Call { function, args, .. }), .. } = &plan.node else { return None };
    args.first().zip(args.last()).filter(|_| std::ptr::eq(function.0, &raw const CANDIDATES))
}

/// A read of a table by distance that the tree which is being lowered must begin with.
pub(super) struct Nearest {
    /// A column of the table.
    pub column: ColId,
    distance: Expr,
    path: Path,
    dimensions: usize,
    /// Lists that are probed, and the entries of one.
    lists: (f64, f64),
}

/// The table that a sort key is computed from, and the key in terms of its columns.
fn source<'r>(rel: &'r Rel, mut key: Expr, subqueries: &[Subquery]) -> Option<(&'r TableRel, Expr)> {
    match rel {
        Rel::Table(table) => Some((table, key)),
        Rel::Project { input, exprs } => inline(&mut key, exprs, COPIES_MAX).then(|| source(input, key, subqueries))?,
        Rel::Filter { input, .. } | Rel::Limit { input, limit: None, offset: None, with_ties: None } => source(input, key, subqueries),
        Rel::Join { left, right, kind, .. } if *kind != JoinKind::Full => {
            let used = columns(&key, subqueries);
            let is_used = |side: &Rel| side.outputs().iter().any(|column| used.contains(column));
            match (is_used(left), is_used(right)) {
                (true, false) => source(left, key, subqueries),
                (false, true) if *kind == JoinKind::Inner => source(right, key, subqueries),
                _ => None,
            }
        }
        _ => None,
    }
}

/// Whether the rows of a plan come in the order of a vector index.
fn is_by_distance(plan: &Plan) -> bool {
    match &plan.node {
        Node::Scan(scan) => scan.vector_index().is_some(),
        Node::Project { input, .. } | Node::Filter { input, .. } => is_by_distance(input),
        Node::LookupJoin { left, kind, .. } | Node::NestedLoop { left, kind, .. } => *kind != JoinKind::Full && is_by_distance(left),
        _ => false,
    }
}

impl Lowerer<'_> {
    /// A plan that reads a vector index in the place of `exact`, the sorted input of a LIMIT, if there is one that costs less.
    /// `count`: the LIMIT and the OFFSET. `taken`: their estimated sum.
    pub(super) fn by_vector_index(
        &mut self,
        (input, keys): (&Rel, &[SortKey]),
        count: (&Expr, Option<&Expr>),
        taken: f64,
        need: &ColSet,
        exact: &Plan,
    ) -> Result<Option<Phys>> {
        let Some(nearest) = keys.first().and_then(|key| self.find_nearest(input, key)) else { return Ok(None) };
        let rows = self.estimates().rows(input);
        let exact_cost =
            exact.cost - cost::sort(exact.rows) + cost::first_of_sorted(rows, taken) + rows * cost::distance(nearest.dimensions);
        let goal = candidates(taken as i64, self.cx.session) as f64;
        let mut inner = need.clone();
        keys.iter().for_each(|key| columns_of(&key.expr, &self.subqueries, &mut inner));
        let outer = self.nearest.replace(nearest);
        let lowered = self.lower(input, &inner, &[], Some(goal));
        self.nearest = outer;
        let Some(phys) = Some(lowered?).filter(|phys| is_by_distance(&phys.plan) && phys.plan.cost < exact_cost) else { return Ok(None) };
        let args = [count.0.clone(), count.1.cloned().unwrap_or(Expr::Const { value: Datum::Int8(0), ty: DataType::INT8 })];
        let args = args.iter().map(|arg| self.expr(arg, &[])).collect::<Result<_>>()?;
        let limit = Some(Expr::Call { function: FunctionRef(&CANDIDATES), args, ty: DataType::INT8 });
        let (rows, cost) = (phys.plan.rows.min(goal), phys.plan.cost);
        let plan = self.plan(Node::Limit { input: Box::new(phys.plan), limit, offset: None, with_ties: None }, &phys.layout, rows, cost);
        self.sorted(Phys { plan, layout: phys.layout, order: Vec::new() }, keys, None).map(Some)
    }

    fn find_nearest(&self, input: &Rel, key: &SortKey) -> Option<Nearest> {
        if key.descending || key.nulls_first || key.expr.ty() != DataType::FLOAT8 {
            return None;
        }
        let (t, distance) = source(input, key.expr.clone(), &self.subqueries).filter(|(t, _)| t.lock.is_none())?;
        let Expr::Call { function, args, .. } = &distance else { return None };
        let (metric, [a, b], table) = (Metric::of_operator(function.0.name)?, &args[..], t.table.table()?) else { return None };
        if self.cx.session.settings.get("enable_indexscan").is_some_and(|value| value == "off") {
            return None;
        }
        let request = self.request(t, &t.filter);
        let (own, partitions) = (Own::new(&request, table), partitions(&request, table, &access::sargs(&request, table)));
        let usable = table.indexes.iter().filter(|index| index.state == IndexState::Public && index.metric() == Some(metric));
        usable.into_iter().find_map(|index| {
            let (codebook, (column, dimensions)) = (index.searchable_codebook(table)?, index.vector_column(table)?);
            let is_key = |e: &Expr| own.column(e).is_some_and(|(id, _)| id == column.id);
            let (_, query) = [(a, b), (b, a)].into_iter().find(|(key, query)| is_key(key) && own.is_known(query))?;
            let answered = access::implied(&request, table, index, &partitions)?;
            let share = |n: &usize| self.estimates().selectivity(&t.filter[*n]);
            let indexed = self.estimates().table_rows(t.table.id) * answered.iter().chain(&partitions.answered).map(share).product::<f64>();
            let asked = Asked::Key { place: 0, question: Question::Equals, value: query.clone() };
            let path = Path::of_search(index.id, &partitions, Found { asked, preds: Vec::new() }, indexed.max(1.0));
            let lists = (probes(index, self.cx.session).min(codebook.lists()) as f64, 2.0 * indexed / codebook.lists() as f64);
            Some(Nearest { column: t.cols.first()?.0, distance: distance.clone(), path, dimensions, lists })
        })
    }

    fn request<'r>(&'r self, table: &'r TableRel, preds: &'r [Expr]) -> Request<'r> {
        let (cx, cols, subqueries) = (self.cx, &self.cols[..], &self.subqueries[..]);
        Request {
            cx,
            cols,
            subqueries,
            table,
            preds,
            needed: &[],
            wanted: &[],
            want: &[],
            limit: None,
            whole_row: false,
            terms: true,
            sorted_above: false,
        }
    }

    /// The scan of the index, of which `goal` rows that pass the conditions are expected to be taken.
    pub(super) fn nearest_scan(
        &mut self,
        t: &TableRel,
        preds: &[Expr],
        nearest: Nearest,
        need: &ColSet,
        goal: Option<f64>,
    ) -> Result<Phys> {
        let mut all = need.clone();
        preds.iter().chain([&nearest.distance]).for_each(|e| columns_of(e, &self.subqueries, &mut all));
        let needed: Vec<(ColId, u32)> = t.cols.iter().copied().filter(|column| all.contains(&column.0)).collect();
        let (mut scan, layout) = self.scan(t, preds, &nearest.path, &needed, &[])?;
        scan.fetch_primary = true;
        let distance = self.expr(&nearest.distance, &layout)?;
        scan.search.iter_mut().for_each(|search| search.condition = Some(distance.clone()));
        let indexed = nearest.path.scanned;
        let passing = (self.estimates().table_rows(t.table.id) * self.estimates().all(preds)).clamp(1.0, indexed);
        let rows = goal.unwrap_or(passing).min(passing);
        let fetched = rows * indexed / passing;
        let lists = nearest.lists.0 * (fetched / EF_SEARCH as f64).sqrt().max(1.0);
        let entries = (lists * nearest.lists.1).min(indexed) * cost::ENTRY + lists * nearest.path.partitions.count() * cost::LOOKUP_SPAN;
        let cost = 2.0 * cost::ROUND + entries + fetched * (cost::FETCH + cost::distance(nearest.dimensions));
        Ok(Phys { plan: self.plan(Node::Scan(Box::new(scan)), &layout, rows, cost), layout, order: Vec::new() })
    }
}
