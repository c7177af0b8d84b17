//! The order in which the relations of one group are joined.
//!
//! For up to [`EXHAUSTIVE`] relations, dynamic programming over sets finds the best left-deep order by estimated cost. For more relations, each step
//! takes the cheapest of the next few that have a condition in common with those already joined. The cost of a look-up in an index depends only on the
//! conditions whose other columns are available. So it is computed once for each such set of conditions.

use rustc_hash::FxHashMap;

use super::classes::{pair, without_repetitions};
use super::cost;
use super::lower::Lowerer;
use super::pushdown::comparison;
use super::values::{runs_for_each, table_of};
use crate::cancel::hurry_or_unwind;
use crate::functions::registry::ComparisonKind;
use crate::plan::expr::Expr;
use crate::plan::logical::*;

/// Relations in one group up to which every order is tried.
const EXHAUSTIVE: usize = 8;
/// Relations that are compared in each step, if there are more.
const COMPARED: usize = 16;

/// A relation of a group.
pub(super) struct Member<'r> {
    pub rel: &'r Rel,
    pub cols: ColSet,
    /// Other members that it needs (LATERAL).
    after: Vec<usize>,
    pub rows: f64,
    /// What reading all of it costs.
    read: f64,
    /// Conditions that concern it.
    preds: Vec<usize>,
    /// Of those that compare one of its columns with one of another member: the first that does so with the same column. To an index they are all the same.
    alike: FxHashMap<usize, usize>,
}

impl Member<'_> {
    /// Whether it needs no other member.
    pub(crate) fn is_independent(&self) -> bool {
        self.after.is_empty()
    }
}

/// A group of relations and the conditions between them.
pub(super) struct Group<'r> {
    pub members: Vec<Member<'r>>,
    pub preds: Vec<Expr>,
    /// The members that each condition concerns.
    concerns: Vec<Vec<usize>>,
    /// What a look-up for one row costs, by member and the conditions that are ready; `None`: no index answers any of them.
    lookups: FxHashMap<(usize, Vec<usize>), Option<f64>>,
}

impl Group<'_> {
    /// Conditions that can be looked at once `new` is there beside `have`, and could not before.
    pub fn ready(&self, have: &[bool], new: usize) -> Vec<usize> {
        let first = !have.contains(&true);
        let there = |n: &usize| self.concerns[*n].iter().all(|m| *m == new || have[*m]);
        let mut ready: Vec<usize> = self.members[new].preds.iter().copied().filter(there).collect();
        if first {
            // Those that look at no member at all.
            ready.extend((0..self.preds.len()).filter(|n| self.concerns[*n].is_empty()));
        }
        ready
    }

    /// The conditions that are looked at with each member in this order, and those that are left.
    pub(crate) fn conditions_by_step(&self, order: &[usize]) -> (Vec<Vec<Expr>>, Vec<Expr>) {
        let (mut have, mut done) = (vec![false; self.members.len()], vec![false; self.preds.len()]);
        let mut steps = Vec::with_capacity(order.len());
        for member in order {
            let ready = self.ready(&have, *member).into_iter().filter(|n| !std::mem::replace(&mut done[*n], true));
            steps.push(without_repetitions(ready.map(|n| self.preds[n].clone()).collect(), &self.members[*member].cols, &self.preds));
            have[*member] = true;
        }
        (steps, self.preds.iter().zip(done).filter(|(_, done)| !done).map(|(p, _)| p.clone()).collect())
    }

    fn may_follow(&self, have: &[bool], new: usize) -> bool {
        !have[new] && self.members[new].after.iter().all(|m| have[*m])
    }
}

impl Lowerer<'_> {
    pub(super) fn group<'r>(&self, rels: &[&'r Rel], preds: Vec<Expr>) -> Group<'r> {
        let mut members = Vec::with_capacity(rels.len());
        let mut owner: FxHashMap<ColId, usize> = FxHashMap::default();
        for (n, rel) in rels.iter().enumerate() {
            let cols: ColSet = rel.outputs().into_iter().collect();
            cols.iter().for_each(|c| _ = owner.insert(*c, n));
            let rows = self.estimates().rows(rel);
            let read = match table_of(rel, &self.subqueries) {
                Some((t, [])) => self.path(t, &t.filter, &cols, &[], None).map_or(rows, |p| p.0.cost),
                Some((t, above)) => {
                    let all = TableRel { filter: t.filter.iter().chain(above).cloned().collect(), ..t.clone() };
                    let read = self.path(&all, &all.filter, &cols, &[], None).map_or(rows, |p| p.0.cost);
                    let asked = self.estimates().table_rows(t.table.id) * self.estimates().all(&t.filter);
                    read + asked * runs_for_each(t, above, &self.subqueries)
                }
                None => cost::ROUND + rows * cost::ROW,
            };
            members.push(Member { rel, cols, after: vec![], rows, read, preds: vec![], alike: FxHashMap::default() });
        }
        let members_of = |cols: &mut dyn Iterator<Item = ColId>| -> Vec<usize> {
            let mut found: Vec<usize> = cols.filter_map(|c| owner.get(&c).copied()).collect();
            found.sort_unstable();
            found.dedup();
            found
        };
        let concerns: Vec<Vec<usize>> = preds.iter().map(|p| members_of(&mut columns(p, &self.subqueries).into_iter())).collect();
        for (n, of) in concerns.iter().enumerate() {
            of.iter().for_each(|m| members[*m].preds.push(n));
        }
        let mut first: FxHashMap<ColId, usize> = FxHashMap::default();
        for (n, (a, b, ..)) in preds.iter().enumerate().filter_map(|(n, p)| Some((n, pair(p)?))) {
            for column in [a, b].into_iter().filter(|_| concerns[n].len() == 2) {
                if let Some(of) = owner.get(&column) {
                    members[*of].alike.insert(n, *first.entry(column).or_insert(n));
                }
            }
        }
        for member in &mut members {
            member.after = members_of(&mut member.rel.free(&self.subqueries).into_iter());
        }
        Group { members, preds, concerns, lookups: FxHashMap::default() }
    }

    /// The order in which to join.
    pub(super) fn order(&self, group: &mut Group<'_>) -> Vec<usize> {
        if group.members.len() <= EXHAUSTIVE { self.exhaustive(group) } else { self.greedy(group, Vec::new(), 0.0) }
    }

    /// The order in which to join the others to `rows` rows of `first`, and the rows of the join for each of those.
    pub(super) fn order_from(&self, group: &mut Group<'_>, first: usize, rows: f64) -> (Vec<usize>, f64) {
        let order = self.greedy(group, vec![first], rows.max(1.0));
        // With all rows, since estimates are rounded up to one.
        let (all, mut have) = (group.members[first].rows.max(1.0), vec![false; order.len()]);
        let mut joined = all;
        for pair in order.windows(2) {
            have[pair[0]] = true;
            joined = self.step(joined, 0.0, &have, pair[1], group).0;
        }
        (order, joined / all)
    }

    /// Estimated rows and cost of adding a member to `rows` rows.
    fn step(&self, rows: f64, so_far: f64, have: &[bool], new: usize, group: &mut Group<'_>) -> (f64, f64) {
        hurry_or_unwind();
        if rows == 0.0 {
            // The first: what it takes to read it.
            return (group.members[new].rows, group.members[new].read);
        }
        let ready = group.ready(have, new);
        let (pairs, share) = {
            let m = &group.members[new];
            let estimates = self.estimates();
            let pairs: Vec<(&Expr, &Expr)> = ready.iter().filter_map(|n| self.pair(&group.preds[*n], &m.cols)).collect();
            let rest = ready.iter().map(|n| &group.preds[*n]).filter(|p| self.pair(p, &m.cols).is_none());
            let rest: f64 = rest.map(|p| estimates.selectivity(p)).product();
            (pairs.len(), rest * estimates.equal_pairs(pairs.into_iter(), rows, m.rows))
        };
        let each = if pairs > 0 { self.each_lookup(ready, new, group) } else { None };
        let m = &group.members[new];
        let out = (rows * m.rows * share).max(1.0);
        let whole = match m.rel {
            Rel::Table(_) | Rel::Filter { .. } => m.read + cost::hash(rows, m.rows, true),
            _ => cost::ROUND + m.rows * cost::ROW + cost::hash(rows, m.rows, true),
        };
        // The better of a lookup for each row and one read of everything.
        let base = each.map_or(whole, |each| (cost::ROUND * (1.0 + rows / 1000.0) + rows * each).min(whole));
        let loops = if pairs > 0 || !m.after.is_empty() { 0.0 } else { rows * m.rows * cost::CONDITION };
        let lateral = if m.after.is_empty() { 0.0 } else { rows * base };
        (out, so_far + base + out * cost::ROW + loops + lateral)
    }

    /// What it costs to look one row's partners up in an index of a new member.
    fn each_lookup(&self, ready: Vec<usize>, new: usize, group: &mut Group<'_>) -> Option<f64> {
        let rel: &Rel = group.members[new].rel;
        let (t, above) = table_of(rel, &self.subqueries)?;
        let alike = &group.members[new].alike;
        let mut ready: Vec<usize> = ready.into_iter().map(|n| alike.get(&n).copied().unwrap_or(n)).collect();
        ready.sort_unstable();
        ready.dedup();
        if let Some(known) = group.lookups.get(&(new, ready.clone())) {
            return *known;
        }
        let with: Vec<Expr> = t.filter.iter().cloned().chain(ready.iter().map(|n| group.preds[*n].clone())).collect();
        let found = self.path(t, &with, &group.members[new].cols, &[], None);
        let by_join = found.filter(|(path, _)| path.range.is_some() && path.used.iter().any(|n| *n >= t.filter.len()));
        let each = by_join.map(|(path, _)| {
            let fetched = if path.covering { 0.0 } else { cost::FETCH };
            cost::lookup(path.unique) + path.scanned * (cost::ENTRY + fetched) + path.rows * runs_for_each(t, above, &self.subqueries)
        });
        group.lookups.insert((new, ready), each);
        each
    }

    /// The sides of an equality between what is there and a new member: the member's last. `None` for any other condition.
    fn pair<'e>(&self, p: &'e Expr, member: &ColSet) -> Option<(&'e Expr, &'e Expr)> {
        let Expr::Call { function, args, .. } = p else { return None };
        let [a, b] = &args[..] else { return None };
        if comparison(*function) != Some(ComparisonKind::Eq) {
            return None;
        }
        let (of_a, of_b) = (columns(a, &self.subqueries), columns(b, &self.subqueries));
        if of_a.is_empty() || of_b.is_empty() {
            return None;
        }
        match (of_a.is_subset(member), of_b.is_subset(member)) {
            (false, true) => Some((a, b)),
            (true, false) => Some((b, a)),
            _ => None,
        }
    }

    fn exhaustive(&self, group: &mut Group<'_>) -> Vec<usize> {
        let n = group.members.len();
        // Best (cost, rows, last member) for each set.
        let mut best: Vec<Option<(f64, f64, usize)>> = vec![None; 1 << n];
        best[0] = Some((0.0, 0.0, usize::MAX));
        for mask in 0..(1usize << n) {
            let Some((so_far, rows, _)) = best[mask] else { continue };
            let have: Vec<bool> = (0..n).map(|i| mask >> i & 1 == 1).collect();
            for i in 0..n {
                if !group.may_follow(&have, i) {
                    continue;
                }
                let (out, total) = self.step(rows, so_far, &have, i, group);
                let next = mask | 1 << i;
                if best[next].is_none_or(|b| total < b.0) {
                    best[next] = Some((total, out.max(1.0), i));
                }
            }
        }
        let mut order = Vec::new();
        let mut mask = (1usize << n) - 1;
        while mask != 0 {
            let Some((_, _, last)) = best[mask] else { return (0..n).collect() };
            order.push(last);
            mask &= !(1 << last);
        }
        order.reverse();
        order
    }

    /// Completes an order whose members so far give `rows` rows.
    fn greedy(&self, group: &mut Group<'_>, mut order: Vec<usize>, mut rows: f64) -> Vec<usize> {
        let n = group.members.len();
        let mut have: Vec<bool> = (0..n).map(|member| order.contains(&member)).collect();
        let mut total = 0.0;
        while order.len() < n {
            let next: Vec<usize> = (0..n).filter(|i| group.may_follow(&have, *i)).collect();
            let joined = |i: &usize| !group.ready(&have, *i).is_empty();
            let mut compared: Vec<usize> = match order.is_empty() {
                true => next.clone(),
                false => next.iter().copied().filter(joined).take(COMPARED).collect(),
            };
            if compared.is_empty() {
                compared = next.into_iter().take(COMPARED).collect();
            }
            let mut best: Option<(usize, f64, f64)> = None;
            for i in compared {
                let (out, cost) = self.step(rows, total, &have, i, group);
                if best.is_none_or(|b| cost + out * cost::ROW < b.2 + b.1 * cost::ROW) {
                    best = Some((i, out.max(1.0), cost));
                }
            }
            // Relations that need each other in a circle cannot be: the first that is left ends it.
            let first_left = have.iter().position(|there| !there).unwrap_or(0);
            let (i, out, cost) = best.unwrap_or((first_left, rows.max(1.0), total));
            have[i] = true;
            order.push(i);
            (rows, total) = (out, cost);
        }
        order
    }
}
