//! Logical rewrites: subqueries in conditions become semi and anti joins, conditions move down to where their columns are, outer joins
//! whose padding is thrown away become inner, common table expressions used once are inlined.
//!
//! `push(rel, preds)` answers a tree that yields the rows of `rel` that pass `preds`. A condition moves
//! below a node only if it means the same there: past a projection by substitution, past grouping only over group columns, never past
//! LIMIT, window functions or DISTINCT ON; a volatile condition stays where it is.

use crate::cancel::hurry_or_unwind;
use crate::functions::registry::{ComparisonKind, operators_named};
use crate::plan::PlanContext;
use crate::plan::expr::{Expr, FunctionRef, SubqueryKind};
use crate::plan::logical::*;
use crate::plan::node::{JoinKind, SetOpKind};
use crate::types::{DataType, Datum};
use rustc_hash::{FxHashMap, FxHashSet};

use super::deferred::has_deferrable;
use super::fold::fold_in_place;
use super::limits::{CONDITION_COPIES_MAX, COPIES_MAX};
use super::properties::{at_most_one_row, rejects_nulls};
use crate::plan::size::{can_inline, inline};

/// What the rewrites need.
pub(super) struct Rewriter<'a> {
    pub cx: &'a PlanContext<'a>,
    pub cols: &'a mut Vec<ColInfo>,
    pub subqueries: &'a mut Vec<Subquery>,
}

/// Takes a projection off rows that are to be locked: what it computes must come from the versions found under the locks.
fn above_lock(rel: Rel) -> (Rel, Vec<(ColId, Expr)>) {
    match rel {
        Rel::Project { input, exprs } if !exprs.iter().any(|(_, e)| volatile(e) || has_subquery(e)) => (*input, exprs),
        Rel::Sort { input, mut keys } if !keys.iter().any(|k| has_subquery(&k.expr)) => {
            let (input, exprs) = above_lock(*input);
            if !keys.iter().all(|key| can_inline(&key.expr, &exprs, COPIES_MAX)) {
                let input = Box::new(Rel::Project { input: Box::new(input), exprs });
                return (Rel::Sort { input, keys }, Vec::new());
            }
            keys.iter_mut().for_each(|key| _ = inline(&mut key.expr, &exprs, COPIES_MAX));
            (Rel::Sort { input: Box::new(input), keys }, exprs)
        }
        other => (other, Vec::new()),
    }
}

impl Rewriter<'_> {
    /// Rewrites a whole tree.
    pub fn rewrite(&mut self, rel: Rel) -> Rel {
        let rel = self.inline_ctes(rel);
        self.push(rel, Vec::new())
    }

    fn columns(&self, e: &Expr) -> ColSet {
        hurry_or_unwind();
        columns(e, self.subqueries)
    }

    /// Whether none of the columns is one of `cols`.
    fn avoids(&self, e: &Expr, cols: &ColSet) -> bool {
        self.columns(e).is_disjoint(cols)
    }

    pub(super) fn filter(&self, rel: Rel, preds: Vec<Expr>) -> Rel {
        if preds.is_empty() {
            return rel;
        }
        match rel {
            Rel::Filter { input, preds: mut below } => {
                below.extend(preds);
                Rel::Filter { input, preds: below }
            }
            rel => Rel::Filter { input: Box::new(rel), preds },
        }
    }

    fn push(&mut self, rel: Rel, preds: Vec<Expr>) -> Rel {
        hurry_or_unwind();
        stacker::maybe_grow(256 << 10, 4 << 20, || self.push_inner(rel, preds))
    }

    fn push_inner(&mut self, rel: Rel, mut preds: Vec<Expr>) -> Rel {
        match rel {
            Rel::Filter { input, preds: own } => {
                // What stands inside is asked first: conditions around it may count on it.
                let around = std::mem::take(&mut preds);
                for mut p in own {
                    fold_in_place(&mut p, self.cx);
                    conjuncts(p, &mut preds);
                }
                preds.extend(around);
                if preds.iter().any(|p| matches!(p, Expr::Const { value: Datum::Bool(false) | Datum::Null, .. })) {
                    return Rel::Empty { cols: input.outputs() };
                }
                preds.retain(|p| !matches!(p, Expr::Const { value: Datum::Bool(true), .. }));
                // Copies of one EXISTS would become two joins with the same column numbers.
                let mut seen = FxHashSet::default();
                preds.retain(|p| !matches!(p, Expr::Subquery { plan, kind: SubqueryKind::Exists, .. } if !seen.insert(subquery_ref(plan))));
                let mut input = *input;
                let mut rest = Vec::new();
                for p in preds {
                    match self.unnest(input, p) {
                        (rel, None) => input = rel,
                        (rel, Some(p)) => {
                            input = rel;
                            rest.push(p);
                        }
                    }
                }
                self.push(input, rest)
            }
            Rel::Project { input, exprs } => self.push_project(*input, exprs, preds),
            Rel::Join { left, right, kind, on } => self.push_join(*left, *right, kind, on, preds),
            Rel::Table(mut t) => {
                for f in &mut t.filter {
                    fold_in_place(f, self.cx);
                }
                let (down, up): (Vec<Expr>, Vec<Expr>) =
                    preds.into_iter().partition(|p| !volatile(p) && !has_subquery(p) && !has_executor_call(p));
                t.filter.extend(down);
                self.filter(Rel::Table(t), up)
            }
            Rel::System { table, cols, mut filter } => {
                let (down, up): (Vec<Expr>, Vec<Expr>) = preds.into_iter().partition(|p| !volatile(p) && !has_subquery(p));
                filter.extend(down);
                self.filter(Rel::System { table, cols, filter }, up)
            }
            Rel::Aggregate(mut a) => {
                let plain = a.sets.is_empty() && !a.groups.is_empty();
                let groups: ColSet = a.groups.iter().map(|g| g.0).collect();
                let outputs: ColSet =
                    a.groups.iter().map(|g| g.0).chain(a.calls.iter().map(|c| c.0)).chain(a.grouping.iter().map(|g| g.0)).collect();
                let (mut down, mut up) = (Vec::new(), Vec::new());
                for mut p in preds {
                    let own: ColSet = self.columns(&p).intersection(&outputs).copied().collect();
                    let is_stable = |g: &(ColId, Expr)| !own.contains(&g.0) || !volatile(&g.1);
                    let movable = plain && own.is_subset(&groups) && !own.is_empty() && a.groups.iter().all(is_stable);
                    if movable
                        && !volatile(&p)
                        && !has_subquery(&p)
                        && !compares_images(&p)
                        && inline(&mut p, &a.groups, CONDITION_COPIES_MAX)
                    {
                        down.push(p);
                    } else {
                        up.push(p);
                    }
                }
                a.input = self.push(a.input, down);
                self.compute_in_aggregates(&mut a);
                self.filter(Rel::Aggregate(a), up)
            }
            Rel::Distinct { input, cols } => {
                let (down, up): (Vec<Expr>, Vec<Expr>) = preds.into_iter().partition(|p| !volatile(p) && !compares_images(p));
                let input = Box::new(self.push(*input, down));
                self.filter(Rel::Distinct { input, cols }, up)
            }
            Rel::Sort { input, keys } => Rel::Sort { input: Box::new(self.push(*input, preds)), keys },
            // What does not pass is not locked.
            Rel::Lock { input, targets } => {
                let (down, up): (Vec<Expr>, Vec<Expr>) = preds.into_iter().partition(|p| !volatile(p) && !has_subquery(p));
                let (input, exprs) = above_lock(self.push(*input, down));
                let locked = Rel::Lock { input: Box::new(input), targets };
                self.filter(if exprs.is_empty() { locked } else { Rel::Project { input: Box::new(locked), exprs } }, up)
            }
            Rel::SetOp { kind, all, cols, left, left_cols, right, right_cols } => {
                // Below EXCEPT a condition would see the rows that are removed: it must not fail on them or tell equal values apart.
                let movable = |p: &Expr| match kind {
                    _ if compares_images(p) && !(kind == SetOpKind::Union && all) => false,
                    SetOpKind::Except => super::barrier::may_pass(p),
                    _ => !volatile(p) && !has_subquery(p),
                };
                let (down, up): (Vec<Expr>, Vec<Expr>) = preds.into_iter().partition(movable);
                let to = |side: &[ColId], infos: &[ColInfo], p: &Expr| {
                    let mut p = p.clone();
                    substitute(&mut p, &|c| {
                        cols.iter().position(|x| *x == c).map(|n| Expr::Column { ordinal: side[n], ty: infos[side[n]].ty })
                    });
                    p
                };
                let l: Vec<Expr> = down.iter().map(|p| to(&left_cols, self.cols, p)).collect();
                let r: Vec<Expr> = down.iter().map(|p| to(&right_cols, self.cols, p)).collect();
                let left = Box::new(self.push(*left, l));
                let right = Box::new(self.push(*right, r));
                self.filter(Rel::SetOp { kind, all, cols, left, left_cols, right, right_cols }, up)
            }
            // Only what gives nothing away passes a barrier.
            Rel::Limit { input, limit: None, offset: None, with_ties: None } => {
                let (down, up): (Vec<Expr>, Vec<Expr>) = preds.into_iter().partition(super::barrier::may_pass);
                let inner = Rel::Filter { input, preds: down };
                let inner = self.push(inner, Vec::new());
                self.filter(inner.guarded(), up)
            }
            Rel::With { ctes, body } => {
                let ctes = ctes.into_iter().map(|mut c| {
                    c.rel = self.push(c.rel, Vec::new());
                    c
                });
                let ctes = ctes.collect();
                Rel::With { ctes, body: Box::new(self.push(*body, preds)) }
            }
            // Whole partitions may go before anything is computed over them.
            Rel::Window { input, partition, order, calls } => {
                let by: ColSet =
                    partition.iter().filter_map(|e| if let Expr::Column { ordinal, .. } = e { Some(*ordinal) } else { None }).collect();
                let own: ColSet = input.outputs().into_iter().chain(calls.iter().map(|c| c.0)).collect();
                let (down, up): (Vec<Expr>, Vec<Expr>) = preds.into_iter().partition(|p| {
                    let used: ColSet = self.columns(p).intersection(&own).copied().collect();
                    !used.is_empty() && used.is_subset(&by) && !volatile(p) && !has_subquery(p) && !compares_images(p)
                });
                let input = Box::new(self.push(*input, down));
                self.filter(Rel::Window { input, partition, order, calls }, up)
            }
            other => {
                let rel = self.push_children(other);
                self.filter(rel, preds)
            }
        }
    }

    /// Nodes that conditions do not pass.
    fn push_children(&mut self, rel: Rel) -> Rel {
        match rel {
            Rel::ProjectSet { input, sets } => Rel::ProjectSet { input: Box::new(self.push(*input, Vec::new())), sets },
            Rel::Limit { input, mut limit, mut offset, with_ties } => {
                limit.iter_mut().chain(&mut offset).for_each(|count| fold_in_place(count, self.cx));
                Rel::Limit { input: Box::new(self.push(*input, Vec::new())), limit, offset, with_ties }
            }
            Rel::DistinctOn { input, keys } => Rel::DistinctOn { input: Box::new(self.push(*input, Vec::new())), keys },
            Rel::Recursive { id, cols, base, base_cols, step, step_cols, distinct } => {
                let base = Box::new(self.push(*base, Vec::new()));
                let step = Box::new(self.push(*step, Vec::new()));
                Rel::Recursive { id, cols, base, base_cols, step, step_cols, distinct }
            }
            Rel::Insert(mut i) => {
                i.source = self.push(i.source, Vec::new());
                Rel::Insert(i)
            }
            Rel::Update(mut u) => {
                u.source = self.push(u.source, Vec::new());
                Rel::Update(u)
            }
            Rel::Delete(mut d) => {
                d.source = self.push(d.source, Vec::new());
                Rel::Delete(d)
            }
            Rel::Merge(mut m) => {
                m.source = self.push(m.source, Vec::new());
                Rel::Merge(m)
            }
            leaf => leaf,
        }
    }

    /// Two projections become one where that computes little twice and leaves out nothing that has effects.
    fn merge_projects(&self, input: Rel, exprs: &mut [(ColId, Expr)]) -> Rel {
        let Rel::Project { input: inner, exprs: below } = input else { return input };
        let mut uses: FxHashMap<ColId, usize> = FxHashMap::default();
        for (_, e) in exprs.iter() {
            self.columns(e).into_iter().for_each(|c| *uses.entry(c).or_default() += 1);
        }
        let simple = below.iter().all(|(c, e)| {
            matches!(e, Expr::Column { .. } | Expr::Const { .. } | Expr::Param { .. })
                || (!volatile(e) && !has_subquery(e) && uses.get(c).is_none_or(|n| *n <= 1))
        });
        if !simple || exprs.iter().any(|(_, e)| has_subquery(e) || !can_inline(e, &below, COPIES_MAX)) {
            return Rel::Project { input: inner, exprs: below };
        }
        let below: FxHashMap<ColId, Expr> = below.into_iter().collect();
        for (_, e) in exprs.iter_mut() {
            substitute(e, &|c| below.get(&c).cloned());
        }
        self.merge_projects(*inner, exprs)
    }

    fn push_project(&mut self, input: Rel, mut exprs: Vec<(ColId, Expr)>, preds: Vec<Expr>) -> Rel {
        let input = self.merge_projects(input, &mut exprs);
        for (_, e) in &mut exprs {
            fold_in_place(e, self.cx);
        }
        let (mut down, mut up) = (Vec::new(), Vec::new());
        for mut p in preds {
            let used = self.columns(&p);
            let movable = exprs.iter().all(|(c, e)| !used.contains(c) || (!volatile(e) && !has_subquery(e)));
            // A subquery's own references to this projection cannot be rewritten in place; plain columns keep their number.
            let through_subquery = has_subquery(&p)
                && exprs.iter().any(|(c, e)| used.contains(c) && !matches!(e, Expr::Column { ordinal, .. } if ordinal == c));
            if movable && !through_subquery && !volatile(&p) && inline(&mut p, &exprs, CONDITION_COPIES_MAX) {
                fold_in_place(&mut p, self.cx);
                conjuncts(p, &mut down);
            } else {
                up.push(p);
            }
        }
        let input = if down.is_empty() {
            self.push(input, down)
        } else {
            self.push(Rel::Filter { input: Box::new(input), preds: down }, Vec::new())
        };
        let input = if has_deferrable(&input) { self.merge_projects(input, &mut exprs) } else { input };
        self.filter(Rel::Project { input: Box::new(input), exprs }, up)
    }

    fn push_join(&mut self, left: Rel, right: Rel, kind: JoinKind, on: Vec<Expr>, preds: Vec<Expr>) -> Rel {
        let mut kind = kind;
        let lcols: ColSet = left.outputs().into_iter().collect();
        let rcols: ColSet = right.outputs().into_iter().collect();
        let mut conditions = Vec::new();
        for mut p in on {
            fold_in_place(&mut p, self.cx);
            conjuncts(p, &mut conditions);
        }
        conditions.retain(|p| !matches!(p, Expr::Const { value: Datum::Bool(true), .. }));
        if kind == JoinKind::Left && preds.iter().any(|p| rejects_nulls(p, &rcols)) {
            kind = JoinKind::Inner;
        }
        if kind == JoinKind::Left
            && !conditions.iter().any(volatile)
            && let Some(at) = preds.iter().position(|p| self.wants_no_partner(p, &right, &rcols, &conditions))
        {
            let mut preds = preds;
            preds.remove(at);
            return self.push(self.without_partner(left, right, conditions), preds);
        }
        let (mut to_left, mut to_right, mut here, mut above) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        match kind {
            JoinKind::Inner => {
                for p in conditions.into_iter().chain(preds) {
                    // Subqueries in ON may be unnested too once they are plain conditions.
                    if volatile(&p) {
                        above.push(p);
                    } else if self.avoids(&p, &rcols) {
                        to_left.push(p);
                    } else if self.avoids(&p, &lcols) {
                        to_right.push(p);
                    } else {
                        here.push(p);
                    }
                }
                self.close_equalities(&here, &mut to_left, &mut to_right, &lcols, &rcols);
                for p in &here {
                    self.branches_say(p, &rcols, &mut to_left);
                    self.branches_say(p, &lcols, &mut to_right);
                }
            }
            JoinKind::Left => {
                for p in conditions {
                    if !volatile(&p) && self.avoids(&p, &lcols) { to_right.push(p) } else { here.push(p) }
                }
                for p in preds {
                    if !volatile(&p) && self.avoids(&p, &rcols) { to_left.push(p) } else { above.push(p) }
                }
                // A constant that the left column must equal holds for the right one too.
                let mut ignored = Vec::new();
                let mut known = to_left.clone();
                self.close_equalities(&here, &mut known, &mut ignored, &lcols, &rcols);
                to_right.extend(ignored);
            }
            JoinKind::Semi => {
                for p in conditions {
                    if self.avoids(&p, &rcols) {
                        to_left.push(p);
                    } else if self.avoids(&p, &lcols) {
                        to_right.push(p);
                    } else {
                        here.push(p);
                    }
                }
                to_left.extend(preds);
            }
            JoinKind::Anti => {
                for p in conditions {
                    if self.avoids(&p, &lcols) && !self.avoids(&p, &rcols) { to_right.push(p) } else { here.push(p) }
                }
                to_left.extend(preds);
            }
            JoinKind::Full => {
                here = conditions;
                above = preds;
            }
        }
        let wrap = |rel: Rel, preds: Vec<Expr>| if preds.is_empty() { rel } else { Rel::Filter { input: Box::new(rel), preds } };
        let left = self.push(wrap(left, to_left), Vec::new());
        let right = self.push(wrap(right, to_right), Vec::new());
        self.join_then_compute(left, right, kind, here, above)
    }

    /// Whether a condition above a left join holds for rows without a partner only: `o.id IS NULL`, where no order is without an id.
    fn wants_no_partner(&self, p: &Expr, right: &Rel, rcols: &ColSet, on: &[Expr]) -> bool {
        let Expr::IsNull { input, negated: false } = p else { return false };
        let Expr::Column { ordinal, .. } = &**input else { return false };
        let only: ColSet = std::iter::once(*ordinal).collect();
        rcols.contains(ordinal) && (right.not_null(*ordinal, self.cols) || on.iter().any(|condition| rejects_nulls(condition, &only)))
    }

    /// Left rows without a partner, and NULL in the place of one.
    fn without_partner(&self, left: Rel, right: Rel, on: Vec<Expr>) -> Rel {
        let column = |c: ColId| (c, Expr::Column { ordinal: c, ty: self.cols[c].ty });
        let null = |c: ColId| (c, Expr::Const { value: Datum::Null, ty: self.cols[c].ty });
        let exprs = left.outputs().into_iter().map(column).chain(right.outputs().into_iter().map(null)).collect();
        let input = Box::new(Rel::Join { left: Box::new(left), right: Box::new(right), kind: JoinKind::Anti, on });
        Rel::Project { input, exprs }
    }

    /// What every branch of an OR over both sides says about one side alone, as a condition of that side. The OR itself stays.
    fn branches_say(&self, p: &Expr, other: &ColSet, to: &mut Vec<Expr>) {
        let Expr::Or(branches) = p else { return };
        if volatile(p) || has_subquery(p) {
            return;
        }
        let mut said = Vec::with_capacity(branches.len());
        for branch in branches {
            let mut parts = Vec::new();
            conjuncts(branch.clone(), &mut parts);
            parts.retain(|part| self.avoids(part, other) && !self.columns(part).is_empty());
            match conjunction(parts) {
                Some(part) => said.push(part),
                None => return,
            }
        }
        let said = Expr::Or(said);
        if !to.iter().any(|known| same(known, &said)) {
            to.push(said);
        }
    }

    /// `a = b` here and `a = 1` on one side give `b = 1` on the other.
    fn close_equalities(&self, here: &[Expr], to_left: &mut Vec<Expr>, to_right: &mut Vec<Expr>, lcols: &ColSet, rcols: &ColSet) {
        let mut new_left = Vec::new();
        let mut new_right = Vec::new();
        for p in here {
            let Some((a, b, ty, _)) = super::classes::pair(p) else { continue };
            let Some((l, r)) = [(a, b), (b, a)].into_iter().find(|(l, r)| lcols.contains(l) && rcols.contains(r)) else { continue };
            let copy = |preds: &[Expr], from: ColId, to: ColId, out: &mut Vec<Expr>| {
                for q in preds {
                    if let Some((c, f, value)) = equals_constant(q)
                        && c == from
                    {
                        let column = Expr::Column { ordinal: to, ty };
                        out.push(Expr::Call { function: f, args: vec![column, value.clone()], ty: DataType::BOOL });
                    }
                }
            };
            copy(to_left, l, r, &mut new_right);
            copy(to_right, r, l, &mut new_left);
        }
        let add = |to: &mut Vec<Expr>, new: Vec<Expr>| {
            for p in new {
                if !to.iter().any(|q| same(q, &p)) {
                    to.push(p);
                }
            }
        };
        add(to_left, new_left);
        add(to_right, new_right);
    }

    /// A subquery condition over `rel` as a semi or anti join; other conditions are given back.
    fn unnest(&mut self, rel: Rel, p: Expr) -> (Rel, Option<Expr>) {
        if let Some((sub, on)) = self.single_value(&rel, &p) {
            return (Rel::Join { left: Box::new(rel), right: Box::new(sub), kind: JoinKind::Inner, on: vec![on] }, None);
        }
        let (test, negated) = match &p {
            Expr::Not(inner) => (&**inner, true),
            other => (other, false),
        };
        let Expr::Subquery { plan, kind, correlated, volatile: calls_volatile, .. } = test else { return (rel, Some(p)) };
        // A join would change how often volatile calls run. The list of an uncorrelated IN is read once either way.
        if *calls_volatile && (*correlated || matches!(kind, SubqueryKind::Exists)) {
            return (rel, Some(p));
        }
        let index = subquery_ref(plan);
        let Some(subquery) = self.subqueries.get(index) else { return (rel, Some(p)) };
        let outputs: ColSet = rel.outputs().into_iter().collect();
        let mut on: Vec<Expr> = Vec::new();
        match kind {
            SubqueryKind::Exists => {}
            SubqueryKind::AnyAll { left, function, all: false } if comparison(*function) == Some(ComparisonKind::Eq) || !negated => {
                if has_subquery(left) || volatile(left) {
                    return (rel, Some(p));
                }
                let col = subquery.cols[0];
                // NOT IN is an anti join only where neither side can be NULL.
                if negated {
                    let left_ok = matches!(&**left, Expr::Column { ordinal, .. } if rel.not_null(*ordinal, self.cols));
                    if !left_ok || !subquery.rel.not_null(col, self.cols) {
                        return (rel, Some(p));
                    }
                }
                let right = Expr::Column { ordinal: col, ty: self.cols[col].ty };
                on.push(Expr::Call { function: *function, args: vec![(**left).clone(), right], ty: DataType::BOOL });
            }
            SubqueryKind::RowIn { left, functions } if !negated => {
                if left.iter().any(|l| has_subquery(l) || volatile(l)) {
                    return (rel, Some(p));
                }
                for ((l, f), col) in left.iter().zip(functions).zip(&subquery.cols) {
                    let right = Expr::Column { ordinal: *col, ty: self.cols[*col].ty };
                    on.push(Expr::Call { function: *f, args: vec![l.clone(), right], ty: DataType::BOOL });
                }
            }
            _ => return (rel, Some(p)),
        }
        let exists = matches!(kind, SubqueryKind::Exists);
        // Whole-query aggregates yield a row always; LIMIT and the like decide by their own rules: the lateral join below keeps their meaning.
        let mut inner = subquery.rel.clone();
        let mut pulled = Vec::new();
        let correlated: ColSet = subquery.free.iter().copied().filter(|c| outputs.contains(c)).collect();
        if exists {
            inner = drop_projection(inner);
        }
        if !correlated.is_empty() {
            inner = self.pull(inner, &correlated, &mut pulled);
        }
        on.extend(pulled);
        let kind = if negated { JoinKind::Anti } else { JoinKind::Semi };
        (Rel::Join { left: Box::new(rel), right: Box::new(inner), kind, on }, None)
    }

    /// `column = (SELECT max(x) …)`: an uncorrelated subquery of at most one row is joined instead, so that whatever makes the other rows makes only those that match. (A stored
    /// table's scan asks for the value itself: see [`super::values`].)
    fn single_value(&self, rel: &Rel, p: &Expr) -> Option<(Rel, Expr)> {
        let Expr::Call { function, args, ty } = p else { return None };
        comparison(*function)?;
        let at = args.iter().position(|a| scalar(a).is_some())?;
        let [Expr::Column { ordinal, .. }] =
            &args.iter().enumerate().filter(|(n, _)| *n != at).map(|(_, a)| a.clone()).collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let subquery = self.subqueries.get(scalar(&args[at])?)?;
        if !subquery.free.is_empty() || !at_most_one_row(&subquery.rel) || !rel.outputs().contains(ordinal) || is_stored(rel, *ordinal) {
            return None;
        }
        if !super::scalar::is_safe(&subquery.rel) {
            return None;
        }
        let col = subquery.cols[0];
        let mut args = args.clone();
        replace_scalar(&mut args[at], &Expr::Column { ordinal: col, ty: self.cols[col].ty });
        Some((subquery.rel.clone(), Expr::Call { function: *function, args, ty: *ty }))
    }

    /// Takes conditions that use `outer` columns out of a tree, where they can be evaluated above it just as well.
    pub(super) fn pull(&mut self, rel: Rel, outer: &ColSet, out: &mut Vec<Expr>) -> Rel {
        match rel {
            Rel::Filter { input, preds } => {
                let input = self.pull(*input, outer, out);
                let (mut keep, mut take) = (Vec::new(), Vec::new());
                for p in preds {
                    if self.avoids(&p, outer) || volatile(&p) || has_subquery(&p) { keep.push(p) } else { take.push(p) }
                }
                // A condition that can fail must not see the rows that the pulled ones exclude.
                let is_guarded = !take.is_empty();
                let (guarded, keep): (Vec<Expr>, Vec<Expr>) =
                    keep.into_iter().partition(|p| is_guarded && needs_guard(p) && !volatile(p) && !has_subquery(p));
                out.extend(take.into_iter().chain(guarded));
                self.filter(input, keep)
            }
            Rel::Project { input, mut exprs } if !exprs.iter().any(|e| needs_guard(&e.1)) => {
                let before = out.len();
                let input = self.pull(*input, outer, out);
                let available: ColSet = input.outputs().into_iter().collect();
                // The columns that pulled conditions use must come out.
                let mut needed = ColSet::default();
                for p in &out[before..] {
                    columns_of(p, self.subqueries, &mut needed);
                }
                let mut needed: Vec<ColId> = needed.into_iter().filter(|c| available.contains(c)).collect();
                needed.sort_unstable();
                for c in needed {
                    if !exprs.iter().any(|e| e.0 == c) {
                        exprs.push((c, Expr::Column { ordinal: c, ty: self.cols[c].ty }));
                    }
                }
                Rel::Project { input: Box::new(input), exprs }
            }
            Rel::Join { left, right, kind: JoinKind::Inner, on } => {
                let left = Box::new(self.pull(*left, outer, out));
                let right = Box::new(self.pull(*right, outer, out));
                let (mut keep, mut take) = (Vec::new(), Vec::new());
                for p in on {
                    if self.avoids(&p, outer) || volatile(&p) || has_subquery(&p) { keep.push(p) } else { take.push(p) }
                }
                out.extend(take);
                Rel::Join { left, right, kind: JoinKind::Inner, on: keep }
            }
            Rel::Sort { input, .. } => self.pull(*input, outer, out),
            other => other,
        }
    }
}

/// Whether an expression parses a text or divides by a column: queries keep the rows for which that fails away from it by a condition.
fn needs_guard(e: &Expr) -> bool {
    any(e, &|e| match e {
        Expr::Cast { input, from, to, .. } => {
            from.is_string() && !to.is_string() && !matches!(**input, Expr::Const { .. } | Expr::Param { .. })
        }
        Expr::Call { function, args, .. } => function.0.name.ends_with("div") && !matches!(args.last(), Some(Expr::Const { .. })),
        _ => false,
    })
}

/// Whether a column comes from a stored table as it is.
fn is_stored(rel: &Rel, col: ColId) -> bool {
    match rel {
        Rel::Table(t) => t.cols.iter().any(|c| c.0 == col),
        Rel::Filter { input, .. } | Rel::Sort { input, .. } => is_stored(input, col),
        Rel::Project { input, exprs } => {
            exprs.iter().any(|(c, e)| *c == col && matches!(e, Expr::Column { ordinal, .. } if is_stored(input, *ordinal)))
        }
        Rel::Join { left, right, .. } => is_stored(left, col) || is_stored(right, col),
        _ => false,
    }
}

/// The subquery that an expression is, casts aside, if it calls nothing volatile.
fn scalar(e: &Expr) -> Option<usize> {
    match e {
        Expr::Subquery { plan, kind: SubqueryKind::Scalar, volatile: false, .. } => Some(subquery_ref(plan)),
        Expr::Cast { input, .. } => scalar(input),
        _ => None,
    }
}

fn replace_scalar(e: &mut Expr, by: &Expr) {
    match e {
        Expr::Cast { input, .. } => replace_scalar(input, by),
        other => *other = by.clone(),
    }
}

/// Whether a condition uses `*=` or a relative. These tell equal values apart, so below a grouping they would keep only part of a group.
fn compares_images(e: &Expr) -> bool {
    any(e, &|e| matches!(e, Expr::Call { function, .. } | Expr::AnyAll { function, .. } if function.0.name.starts_with("record_image_")))
}

fn has_executor_call(e: &Expr) -> bool {
    any(e, &|x| matches!(x, Expr::ExecutorCall { .. }))
}

fn drop_projection(rel: Rel) -> Rel {
    match rel {
        Rel::Project { input, .. } => drop_projection(*input),
        Rel::Sort { input, .. } => drop_projection(*input),
        Rel::Distinct { input, .. } => drop_projection(*input),
        other => other,
    }
}

/// `column = value` with a value that no column is in. The same function serves any other column of the same type.
fn equals_constant(p: &Expr) -> Option<(ColId, FunctionRef, &Expr)> {
    let Expr::Call { function, args, .. } = p else { return None };
    let [Expr::Column { ordinal, .. }, value @ (Expr::Const { .. } | Expr::Param { .. })] = &args[..] else { return None };
    (comparison(*function) == Some(ComparisonKind::Eq)).then_some((*ordinal, *function, value))
}

/// What a comparison function asks, by its OID.
pub fn comparison(function: FunctionRef) -> Option<ComparisonKind> {
    use std::sync::LazyLock;
    static KINDS: LazyLock<FxHashMap<u32, ComparisonKind>> = LazyLock::new(|| {
        ["=", "<>", "<", "<=", ">", ">="]
            .iter()
            .flat_map(|name| operators_named(name))
            .filter(|o| o.left.is_some())
            .filter_map(|o| o.comparison.map(|k| (o.function.oid, k)))
            .collect()
    });
    KINDS.get(&function.0.oid).copied()
}
