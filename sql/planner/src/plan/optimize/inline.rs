//! Common table expressions that are read once and have no effects are put where they are read, as PostgreSQL does.

use rustc_hash::FxHashMap;

use super::pushdown::Rewriter;
use crate::cancel::hurry_or_unwind;
use crate::plan::expr::Expr;
use crate::plan::logical::*;

impl Rewriter<'_> {
    /// CTEs that are read once and have no effects are put in the place where they are read, as PostgreSQL does.
    pub(super) fn inline_ctes(&mut self, rel: Rel) -> Rel {
        let rel = map_inputs(rel, &mut |r| self.inline_ctes(r));
        if !matches!(rel, Rel::With { .. }) {
            return rel;
        }
        hurry_or_unwind();
        let (mut reads, mut reads_in_subqueries) = (FxHashMap::default(), FxHashMap::default());
        count_scans(&rel, &mut reads);
        self.subqueries.iter().for_each(|s| count_scans(&s.rel, &mut reads_in_subqueries));
        let Rel::With { ctes, body } = rel else { return rel };
        let (mut kept, mut inlined) = (Vec::new(), FxHashMap::default());
        for mut cte in ctes {
            // A CTE that is read inside a subquery of an expression stays: it may run many times there.
            let must_stay = reads_in_subqueries.contains_key(&cte.id)
                || cte.modifies
                || matches!(cte.rel, Rel::Recursive { .. })
                || writes_or_locks(&cte.rel)
                || cte.rel.calls_volatile();
            cte.rel = replace_scans(cte.rel, &mut inlined, self.cols);
            match reads.get(&cte.id) {
                None if !must_stay => {}
                Some(1) if !must_stay && cte.materialized != Some(true) => _ = inlined.insert(cte.id, cte),
                _ => kept.push(cte),
            }
        }
        let body = replace_scans(*body, &mut inlined, self.cols);
        if kept.is_empty() { body } else { Rel::With { ctes: kept, body: Box::new(body) } }
    }
}

fn writes_or_locks(rel: &Rel) -> bool {
    let mut found = matches!(rel, Rel::Insert(_) | Rel::Update(_) | Rel::Delete(_) | Rel::Merge(_) | Rel::Lock { .. });
    rel.inputs(&mut |i| found = found || writes_or_locks(i));
    found
}

fn count_scans(rel: &Rel, counts: &mut FxHashMap<usize, usize>) {
    if let Rel::CteScan { cte, .. } = rel {
        *counts.entry(*cte).or_default() += 1;
    }
    rel.inputs(&mut |i| count_scans(i, counts));
}

/// Moves the CTEs that a tree reads out of `ctes` and into the tree.
fn replace_scans(rel: Rel, ctes: &mut FxHashMap<usize, CteRel>, infos: &[ColInfo]) -> Rel {
    if let Rel::CteScan { cte, cols } = &rel
        && let Some(cte) = ctes.remove(cte)
    {
        let exprs = cols.iter().zip(&cte.cols).map(|(to, from)| (*to, Expr::Column { ordinal: *from, ty: infos[*from].ty })).collect();
        return Rel::Project { input: Box::new(cte.rel), exprs };
    }
    map_inputs(rel, &mut |input| replace_scans(input, ctes, infos))
}

/// Rebuilds a node with its children changed.
pub(super) fn map_inputs(rel: Rel, f: &mut dyn FnMut(Rel) -> Rel) -> Rel {
    match rel {
        Rel::Filter { input, preds } => Rel::Filter { input: Box::new(f(*input)), preds },
        Rel::Project { input, exprs } => Rel::Project { input: Box::new(f(*input)), exprs },
        Rel::ProjectSet { input, sets } => Rel::ProjectSet { input: Box::new(f(*input)), sets },
        Rel::Join { left, right, kind, on } => {
            let left = Box::new(f(*left));
            Rel::Join { left, right: Box::new(f(*right)), kind, on }
        }
        Rel::Aggregate(mut a) => {
            a.input = f(a.input);
            Rel::Aggregate(a)
        }
        Rel::Window { input, partition, order, calls } => Rel::Window { input: Box::new(f(*input)), partition, order, calls },
        Rel::Sort { input, keys } => Rel::Sort { input: Box::new(f(*input)), keys },
        Rel::Limit { input, limit, offset, with_ties } => Rel::Limit { input: Box::new(f(*input)), limit, offset, with_ties },
        Rel::Distinct { input, cols } => Rel::Distinct { input: Box::new(f(*input)), cols },
        Rel::DistinctOn { input, keys } => Rel::DistinctOn { input: Box::new(f(*input)), keys },
        Rel::SetOp { kind, all, cols, left, left_cols, right, right_cols } => {
            let left = Box::new(f(*left));
            Rel::SetOp { kind, all, cols, left, left_cols, right: Box::new(f(*right)), right_cols }
        }
        Rel::With { ctes, body } => {
            let ctes = ctes
                .into_iter()
                .map(|mut c| {
                    c.rel = f(c.rel);
                    c
                })
                .collect();
            Rel::With { ctes, body: Box::new(f(*body)) }
        }
        Rel::Recursive { id, cols, base, base_cols, step, step_cols, distinct } => {
            let base = Box::new(f(*base));
            Rel::Recursive { id, cols, base, base_cols, step: Box::new(f(*step)), step_cols, distinct }
        }
        Rel::Lock { input, targets } => Rel::Lock { input: Box::new(f(*input)), targets },
        Rel::Insert(mut i) => {
            i.source = f(i.source);
            Rel::Insert(i)
        }
        Rel::Update(mut u) => {
            u.source = f(u.source);
            Rel::Update(u)
        }
        Rel::Delete(mut d) => {
            d.source = f(d.source);
            Rel::Delete(d)
        }
        Rel::Merge(mut m) => {
            m.source = f(m.source);
            Rel::Merge(m)
        }
        leaf => leaf,
    }
}
