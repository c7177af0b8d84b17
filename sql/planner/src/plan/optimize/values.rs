//! Conditions that compare a table's columns with the value of a subquery.
//!
//! ```text
//!   WHERE id = (SELECT id FROM job … LIMIT 1 FOR UPDATE SKIP LOCKED)      an index is asked for the value
//!   WHERE total > (SELECT avg(total) FROM orders)                        the value goes along with the scan's filter
//! ```
//! A subquery that does not look at the table's rows has one value for all of them (PostgreSQL's InitPlan). The scan has it computed before it reads, once, and then it is as good as
//! a parameter's. What has effects, a lock or a number of a sequence, is asked for in this way only if an index needs it: as part of a filter it waits for a row that gets so far.

use super::access::OrderCol;
use super::cost;
use super::join::plain;
use super::lower::{Lowerer, Phys};
use crate::error::Result;
use crate::plan::expr::{Expr, SubqueryKind};
use crate::plan::logical::*;
use crate::plan::node::{Node, Plan};
use crate::plan::walk;

/// Whether an expression has a value before rows with `own` columns are read, although there are subqueries in it.
pub(super) fn has_one_value(e: &Expr, subqueries: &[Subquery], own: &ColSet) -> bool {
    let blocks = |x: &Expr| match x {
        Expr::ExecutorCall { .. } => true,
        Expr::Subquery { plan, kind, .. } => {
            let is_value = matches!(kind, SubqueryKind::Scalar | SubqueryKind::Array { .. });
            !is_value || subqueries.get(subquery_ref(plan)).is_none_or(|subquery| subquery.free.iter().any(|c| own.contains(c)))
        }
        _ => false,
    };
    !any(e, &|x| is_volatile_call(x) || blocks(x))
}

/// Whether nobody can tell how often a tree is run.
pub(super) fn is_quiet(rel: &Rel, subqueries: &[Subquery]) -> bool {
    let mut quiet = !matches!(rel, Rel::Insert(_) | Rel::Update(_) | Rel::Delete(_) | Rel::Merge(_) | Rel::Lock { .. });
    quiet &= !rel.has_volatile_set();
    rel.exprs(&mut |e| quiet = quiet && !volatile(e) && are_quiet(e, subqueries));
    rel.inputs(&mut |input| quiet = quiet && is_quiet(input, subqueries));
    quiet
}

/// The same of all subqueries in an expression.
fn are_quiet(e: &Expr, subqueries: &[Subquery]) -> bool {
    !any(e, &|x| match x {
        Expr::Subquery { plan, .. } => subqueries.get(subquery_ref(plan)).is_none_or(|subquery| !is_quiet(&subquery.rel, subqueries)),
        _ => false,
    })
}

/// Whether the plan of a table has a call outside its subqueries, or searches an inverted index, which tests its conditions again.
fn may_call_in_scan(plan: &Plan) -> bool {
    let mut found = matches!(&plan.node, Node::Scan(scan) if scan.search.is_some());
    walk::for_each_expr(plan, &mut |e| found |= any(e, &|x| matches!(x, Expr::ExecutorCall { .. })));
    found || walk::inputs(plan).into_iter().any(|(input, _)| may_call_in_scan(input))
}

/// What running a subquery for each row is taken to cost, as long as nobody has planned it.
const RUN: f64 = 2.0 * cost::ROUND;

/// What it costs to look at conditions of which some run a subquery for each row of a table.
pub(super) fn runs_for_each(t: &TableRel, preds: &[Expr], subqueries: &[Subquery]) -> f64 {
    if !preds.iter().any(has_subquery) {
        return 0.0;
    }
    let own: ColSet = t.cols.iter().map(|c| c.0).collect();
    preds.iter().filter(|p| has_subquery(p) && !has_one_value(p, subqueries, &own)).count() as f64 * RUN
}

impl Lowerer<'_> {
    /// The rows of a table that pass `preds`, if some of these are for its scan; `None`: there is nothing special about them.
    pub(super) fn by_values(
        &mut self,
        input: &Rel,
        preds: &[Expr],
        need: &ColSet,
        want: &[OrderCol],
        limit: Option<f64>,
    ) -> Result<Option<Phys>> {
        let Rel::Table(t) = plain(input) else { return Ok(None) };
        if let Some(found) = self.by_indexed_calls(t, preds, need, want, limit)? {
            return Ok(Some(found));
        }
        let Some((table, above)) = self.with_values(t, preds, need, want, limit) else { return Ok(None) };
        let mut inner = need.clone();
        above.iter().for_each(|p| columns_of(p, &self.subqueries, &mut inner));
        let pass = self.estimates().all(&above).max(1e-6);
        let phys = self.lower(&Rel::Table(Box::new(table)), &inner, want, limit.map(|n| n / pass))?;
        self.filtered(phys, &above).map(Some)
    }

    /// The same if an index answers conditions that call functions of users. A scan cannot call one, so it gets no others.
    fn by_indexed_calls(
        &mut self,
        t: &TableRel,
        preds: &[Expr],
        need: &ColSet,
        want: &[OrderCol],
        limit: Option<f64>,
    ) -> Result<Option<Phys>> {
        let is_call = |e: &Expr| matches!(e, Expr::ExecutorCall { .. });
        let is_candidate = |p: &Expr| any(p, &is_call) && !volatile(p);
        if t.lock.is_some() || !preds.iter().any(is_candidate) {
            return Ok(None);
        }
        let (candidates, mut above): (Vec<Expr>, Vec<Expr>) = preds.iter().cloned().partition(is_candidate);
        let mut table = TableRel { filter: t.filter.iter().chain(&candidates).cloned().collect(), ..t.clone() };
        let Some((path, _)) = self.path(&table, &table.filter, need, want, limit) else { return Ok(None) };
        table.filter.truncate(t.filter.len());
        for (at, candidate) in candidates.into_iter().enumerate() {
            if path.used.contains(&(t.filter.len() + at)) { table.filter.push(candidate) } else { above.push(candidate) }
        }
        if table.filter.len() == t.filter.len() {
            return Ok(None);
        }
        let mut inner = need.clone();
        above.iter().for_each(|p| columns_of(p, &self.subqueries, &mut inner));
        let pass = self.estimates().all(&above).max(1e-6);
        let phys = self.lower(&Rel::Table(Box::new(table)), &inner, want, limit.map(|n| n / pass))?;
        // A bound of the index may call a function too, and the final path may differ from the first.
        if may_call_in_scan(&phys.plan) { Ok(None) } else { self.filtered(phys, &above).map(Some) }
    }

    /// A table with those of `preds` that its scan can take on, and the others.
    pub(super) fn with_values(
        &self,
        t: &TableRel,
        preds: &[Expr],
        need: &ColSet,
        want: &[OrderCol],
        limit: Option<f64>,
    ) -> Option<(TableRel, Vec<Expr>)> {
        if !preds.iter().any(has_subquery) {
            return None;
        }
        let own: ColSet = t.cols.iter().map(|c| c.0).collect();
        let is_for_scan = |p: &Expr| has_subquery(p) && has_one_value(p, &self.subqueries, &own);
        let (mut taken, mut above): (Vec<Expr>, Vec<Expr>) = preds.iter().cloned().partition(is_for_scan);
        while !taken.is_empty() {
            let table = TableRel { filter: t.filter.iter().chain(&taken).cloned().collect(), ..t.clone() };
            let (path, _) = self.path(&table, &table.filter, need, want, limit)?;
            let answered = |n: usize| path.used.contains(&(t.filter.len() + n));
            // A row that is locked is looked at in its newest version, and that by conditions over the row alone.
            let stays = |n: usize| answered(n) || t.lock.is_none() && are_quiet(&taken[n], &self.subqueries);
            let waits = (0..taken.len()).find(|n| !stays(*n));
            match waits {
                None => return Some((table, above)),
                Some(n) => above.push(taken.remove(n)),
            }
        }
        None
    }
}

/// A table, and conditions with subqueries above it that may be looked at any number of times.
pub(super) fn table_of<'r>(rel: &'r Rel, subqueries: &[Subquery]) -> Option<(&'r TableRel, &'r [Expr])> {
    match rel {
        Rel::Table(t) => Some((&**t, &[])),
        Rel::Filter { input, preds } => {
            let Rel::Table(t) = plain(input) else { return None };
            if preds.iter().all(|p| !volatile(p) && are_quiet(p, subqueries)) { Some((&**t, &preds[..])) } else { None }
        }
        _ => None,
    }
}
