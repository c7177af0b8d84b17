//! Joins: the method of each.
//!
//! Inner joins that stand together form one group of relations and conditions, whose order [`super::order`] finds. Each step then chooses among a
//! lookup in an index of the next table for every row, hashing, merging two sorted inputs, and a nested loop.
//! Outer, semi and anti joins keep their place; their sides are planned in the same way. A left join whose right side nobody looks at, and which has one partner at most for each
//! row, is none.

use rustc_hash::FxHashMap;

use super::access::OrderCol;
use super::classes;
use super::cost;
use super::each::{Best, may_hold};
use super::lower::{Lowerer, Phys};
use super::order::Group;
use super::properties::{one_partner, order};
use super::pushdown::{Rewriter, comparison};
use super::scalar::runs;
use super::semi::is_inner;
use super::values::{is_quiet, table_of};
use crate::error::Result;
use crate::functions::registry::ComparisonKind;
use crate::functions::{EvalContext, FunctionBody, FunctionDef, TypedFn, Volatility};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::plan::node::*;
use crate::types::casts::{CastContext, apply_cast, find_cast};
use crate::types::{DataType, Datum, NO_TYPMOD};

/// Left rows up to which running the right side once for each of them is thought about.
const FEW: f64 = 100.0;
/// How often a statement tries that. Each trial plans the right side again, with all joins inside it.
const LATERAL_TRIALS_MAX: usize = 64;

/// By so much looking rows up one by one must be cheaper than reading everything: if there are more of them than was thought, only the former costs more.
pub(super) const RISK: f64 = 1.25;

/// An equality between the two sides of a join.
pub(super) struct Equality {
    left: Expr,
    right: Expr,
}

impl Lowerer<'_> {
    /// A tree of joins, of which all rows are wanted.
    pub(super) fn join_tree(&mut self, rel: &Rel, need: &ColSet, want: &[OrderCol]) -> Result<Phys> {
        let Rel::Join { left, right, kind, on } = rel else { return self.lower(rel, need, want, None) };
        if !is_inner(*kind, right, on) {
            if self.is_unused(right, *kind, on, need) {
                return self.lower(left, need, want, None);
            }
            let inner = self.needed_below(right, on, need);
            let keep = matches!(kind, JoinKind::Left | JoinKind::Semi | JoinKind::Anti);
            let mut as_is = |this: &mut Self| {
                let l = this.lower(left, &inner, if keep { want } else { &[] }, None)?;
                this.join(l, right, *kind, on, need)
            };
            return if *kind == JoinKind::Semi { self.semi((left, right, on), need, want, &mut as_is) } else { as_is(self) };
        }
        let (mut rels, mut preds) = (Vec::new(), Vec::new());
        flatten(rel, &mut rels, &mut preds);
        classes::close(&mut preds);
        let mut group = self.group(&rels, preds);
        let order = self.order(&mut group);
        self.build(&group, &order, need, want)
    }

    /// Whether a join yields its left rows and nothing else that is needed.
    pub(super) fn is_unused(&self, right: &Rel, kind: JoinKind, on: &[Expr], need: &ColSet) -> bool {
        kind == JoinKind::Left && right.outputs().iter().all(|c| !need.contains(c)) && one_partner(right, on) && !right.calls_volatile()
    }

    /// The columns that the left side of a join must yield.
    pub(super) fn needed_below(&self, right: &Rel, on: &[Expr], need: &ColSet) -> ColSet {
        let mut inner = need.clone();
        on.iter().for_each(|p| columns_of(p, &self.subqueries, &mut inner));
        inner.extend(right.free(&self.subqueries));
        inner
    }

    /// The same for the members of a group.
    pub(super) fn needed_in_group(&self, group: &Group<'_>, need: &ColSet) -> ColSet {
        let mut inner = need.clone();
        group.preds.iter().for_each(|p| columns_of(p, &self.subqueries, &mut inner));
        group.members.iter().for_each(|m| inner.extend(m.rel.free(&self.subqueries)));
        inner
    }

    fn build(&mut self, group: &Group<'_>, order: &[usize], need: &ColSet, want: &[OrderCol]) -> Result<Phys> {
        let inner = self.needed_in_group(group, need);
        let (steps, rest) = group.conditions_by_step(order);
        let mut current: Option<Phys> = None;
        for (i, on) in order.iter().zip(steps) {
            let m = &group.members[*i];
            current = Some(match current {
                None => {
                    let first_want = if want.iter().all(|w| m.cols.contains(&w.col)) { want } else { &[] };
                    let phys = self.lower(m.rel, &inner, first_want, None)?;
                    if on.is_empty() { phys } else { self.filtered(phys, &on)? }
                }
                Some(left) => self.join(left, m.rel, JoinKind::Inner, &on, &inner)?,
            });
        }
        match current {
            Some(phys) => self.filtered(phys, &rest),
            None => self.lower(&Rel::OneRow, need, &[], None),
        }
    }

    /// One join of a lowered left side with a logical right side.
    pub(super) fn join(&mut self, left: Phys, right: &Rel, kind: JoinKind, on: &[Expr], need: &ColSet) -> Result<Phys> {
        let lcols: ColSet = left.layout.iter().copied().collect();
        let right = plain(right);
        let rcols: ColSet = right.outputs().into_iter().collect();
        let mut inner: ColSet = need.clone();
        on.iter().for_each(|p| columns_of(p, &self.subqueries, &mut inner));
        let lateral = right.free(&self.subqueries).iter().any(|c| lcols.contains(c));
        if lateral {
            let each = self.first_of_each_row(&left, right, kind, on, need)?;
            let nested = self.lateral(left, right, kind, on, &inner)?;
            return Ok(each.filter(|each| each.plan.cost < nested.plan.cost).unwrap_or(nested));
        }
        let (equal, residual) = self.equalities(on, &lcols, &rcols);
        let lookup = self.lookup(&left, right, kind, on, need, None)?;
        let whole = self.lower(right, &inner, &[], None)?;
        let hash_cost = left.plan.cost + whole.plan.cost + cost::hash(left.plan.rows, whole.plan.rows, kind == JoinKind::Inner);
        // What the left side costs, it costs either way.
        let own = |cost: f64| cost - left.plan.cost;
        if let Some(lookup) = lookup
            && (own(lookup.plan.cost) * RISK < own(hash_cost) || (equal.is_empty() && kind != JoinKind::Full))
        {
            return Ok(lookup);
        }
        if equal.is_empty() {
            return self.nested(left, whole, kind, on, false);
        }
        // A few left rows and a right side of more than one table: the conditions may do more inside of it.
        if left.plan.rows <= FEW
            && let Some(lateral) = self.for_each_row(&left, right, kind, on, need)?.filter(|lateral| lateral.plan.cost < hash_cost)
        {
            return Ok(lateral);
        }
        self.hash(left, whole, kind, &equal, &residual)
    }

    /// A nested loop that runs its right side for each left row, with the conditions inside of it.
    pub(super) fn for_each_row(&mut self, left: &Phys, right: &Rel, kind: JoinKind, on: &[Expr], need: &ColSet) -> Result<Option<Phys>> {
        // What locks rows is run once. Of a system table hashing makes no more rows than have a partner, and makes them once.
        let may_repeat = !matches!(right, Rel::Table(_) | Rel::System { .. }) && is_quiet(right, &self.subqueries);
        if kind == JoinKind::Full || !may_repeat || self.lateral_trials >= LATERAL_TRIALS_MAX {
            return Ok(None);
        }
        self.lateral_trials += 1;
        let filtered = Rel::Filter { input: Box::new(right.clone()), preds: on.to_vec() };
        let pushed = Rewriter { cx: self.cx, cols: &mut self.cols, subqueries: &mut self.subqueries }.rewrite(filtered);
        self.lateral(left.clone(), &pushed, kind, &[], need).map(Some)
    }

    fn hash(&mut self, left: Phys, right: Phys, kind: JoinKind, equal: &[Equality], residual: &[Expr]) -> Result<Phys> {
        let layout = joined(&left.layout, &right.layout, kind);
        let both: Vec<ColId> = left.layout.iter().chain(&right.layout).copied().collect();
        let left_keys = equal.iter().map(|e| self.expr(&e.left, &left.layout)).collect::<Result<Vec<_>>>()?;
        let right_keys = equal.iter().map(|e| self.expr(&e.right, &right.layout)).collect::<Result<Vec<_>>>()?;
        let (l, r) = (left.plan.rows, right.plan.rows);
        let pairs = self.estimates().equal_pairs(equal.iter().map(|e| (&e.left, &e.right)), l, r);
        let matched = match equal {
            [only] if residual.is_empty() => self.estimates().with_partner(&only.left, &only.right, r),
            _ => 0.5,
        };
        let rest = self.estimates().all(residual);
        let residual = self.predicate(residual, &both)?;
        let rows = match kind {
            JoinKind::Semi => (l * matched).max(1.0),
            JoinKind::Anti => (l * (1.0 - matched)).max(1.0),
            JoinKind::Left => (l * r * pairs).max(l),
            JoinKind::Full => l + r,
            JoinKind::Inner => (l * r * pairs * rest).max(1.0),
        };
        // An inner join may be turned around.
        let turned = kind == JoinKind::Inner && residual.is_none() && cost::turns(l, r);
        let merge = merge_keys(&left, &right, equal);
        // A merge makes the right side a table, too, if there is room.
        if let Some(keys) = merge
            && kind != JoinKind::Full
            && !turned
        {
            let sort = |e: &Expr, o: &OrderCol| SortKey { expr: e.clone(), descending: o.descending, nulls_first: o.nulls_first };
            let lk: Vec<SortKey> = keys.iter().map(|(n, o)| sort(&left_keys[*n], o)).collect();
            let rk: Vec<SortKey> = keys.iter().map(|(n, o)| sort(&right_keys[*n], o)).collect();
            let cost = left.plan.cost + right.plan.cost + cost::hash(l, r, false) + rows * cost::ROW;
            let order = order::after_join(kind, &left.order);
            let node =
                Node::MergeJoin { left: Box::new(left.plan), right: Box::new(right.plan), kind, left_keys: lk, right_keys: rk, residual };
            return Ok(Phys { plan: self.plan(node, &layout, rows, cost), layout, order });
        }
        let cost = left.plan.cost + right.plan.cost + cost::hash(l, r, turned) + rows * cost::ROW;
        let (node, layout) = if turned {
            let layout = joined(&right.layout, &left.layout, kind);
            let node = Node::HashJoin {
                left: Box::new(right.plan),
                right: Box::new(left.plan),
                kind,
                left_keys: right_keys,
                right_keys: left_keys,
                residual: None,
            };
            (node, layout)
        } else {
            (Node::HashJoin { left: Box::new(left.plan), right: Box::new(right.plan), kind, left_keys, right_keys, residual }, layout)
        };
        Ok(Phys { plan: self.plan(node, &layout, rows, cost), layout, order: Vec::new() })
    }

    /// A nested loop that runs its right side for each left row.
    fn lateral(&mut self, left: Phys, right: &Rel, kind: JoinKind, on: &[Expr], need: &ColSet) -> Result<Phys> {
        self.outer.push(left.layout.clone());
        let lowered = self.lower(right, need, &[], None);
        self.outer.pop();
        self.nested(left, lowered?, kind, on, true)
    }

    fn nested(&mut self, left: Phys, right: Phys, kind: JoinKind, on: &[Expr], lateral: bool) -> Result<Phys> {
        let layout = joined(&left.layout, &right.layout, kind);
        let both: Vec<ColId> = left.layout.iter().chain(&right.layout).copied().collect();
        let predicate = self.predicate(on, &both)?;
        let (l, r) = (left.plan.rows, right.plan.rows);
        let pass = self.estimates().all(on);
        let rows = match kind {
            JoinKind::Semi | JoinKind::Anti => (l * 0.5).max(1.0),
            _ => (l * r * pass).max(1.0),
        };
        let runs = if lateral { l.max(1.0) } else { 1.0 };
        let cost = left.plan.cost + right.plan.cost * runs + l * r * cost::CONDITION + rows * cost::ROW;
        let order = order::after_join(kind, &left.order);
        let node = Node::NestedLoop { left: Box::new(left.plan), right: Box::new(right.plan), kind, predicate, lateral };
        Ok(Phys { plan: self.plan(node, &layout, rows, cost), layout, order })
    }

    /// A lookup in an index of the right side for each left row. `best`: of what is found for one, only the first rows are wanted.
    pub(super) fn lookup(
        &mut self,
        left: &Phys,
        right: &Rel,
        kind: JoinKind,
        on: &[Expr],
        need: &ColSet,
        best: Option<&Best<'_>>,
    ) -> Result<Option<Phys>> {
        if kind == JoinKind::Full {
            return Ok(None);
        }
        let Some((t, values)) = table_of(right, &self.subqueries) else { return Ok(None) };
        if t.lock.is_some() {
            return Ok(None);
        }
        let own: ColSet = t.cols.iter().map(|c| c.0).collect();
        let mut preds = t.filter.clone();
        let first_join = preds.len();
        preds.extend_from_slice(on);
        // Subqueries are looked at for each pair.
        preds.extend_from_slice(values);
        // Semi and anti joins need no columns but those of the conditions.
        let wanted: ColSet = if matches!(kind, JoinKind::Semi | JoinKind::Anti) { ColSet::default() } else { need.clone() };
        let (want, most) = best.map_or((&[][..], None), |best| (best.want, Some(cost::constant_count(best.most).unwrap_or(10.0))));
        let Some((path, _)) = self.path(t, &preds, &wanted, want, most) else { return Ok(None) };
        let joins = path.used.iter().any(|n| *n >= first_join);
        if path.range.is_none() || !joins {
            return Ok(None);
        }
        // What concerns only the table filters in the scan; the rest is looked at over both rows.
        let mut used = path.used.clone();
        let (mut scan_preds, mut residual) = (Vec::new(), Vec::new());
        for (n, p) in preds.iter().enumerate() {
            if used.contains(&n) {
                continue;
            }
            let cols = columns(p, &self.subqueries);
            if n < first_join || (cols.is_subset(&own) && !has_subquery(p)) { scan_preds.push(p.clone()) } else { residual.push(p.clone()) }
        }
        let mut all = wanted.clone();
        scan_preds.iter().chain(&residual).for_each(|p| columns_of(p, &self.subqueries, &mut all));
        let needed: Vec<(ColId, u32)> = t.cols.iter().copied().filter(|c| all.contains(&c.0)).collect();
        used.clear();
        let bare = super::access::Path { used, ..path.clone() };
        let (mut scan, right_layout) = self.scan(t, &scan_preds, &bare, &needed, &left.layout)?;
        let both: Vec<ColId> = left.layout.iter().chain(&right_layout).copied().collect();
        let residual = self.predicate(&residual, &both)?;
        let layout = joined(&left.layout, &right_layout, kind);
        let l = left.plan.rows;
        let index = t.table.table().and_then(|table| table.all_indexes().find(|index| index.id == path.index));
        let buckets = index.zip(path.range.as_ref()).map_or(1.0, |(index, range)| super::access::buckets_read(index, range));
        let each = buckets * cost::lookup(path.unique) + path.scanned * (cost::ENTRY + if scan.fetch_primary { cost::FETCH } else { 0.0 });
        let per_left = most.map_or(path.rows, |most| path.rows.min(most));
        if let Some(best) = best {
            // All of them lie in one stretch, which alone decides which ones are the first.
            let is_one = matches!(&scan.ranges[..], [range] if !range.has_lists()) && buckets <= 1.0;
            let in_order = path.ordered || best.want.is_empty();
            // Whoever reads in order until enough have passed need not hold the others.
            let holds_more = if in_order { scan.filter.is_some() } else { !may_hold(left.plan.rows, path.scanned) };
            if !is_one || residual.is_some() || holds_more {
                return Ok(None);
            }
            let column = |w: &OrderCol| Expr::Column { ordinal: w.col, ty: self.cols[w.col].ty };
            let key = |w: &OrderCol| SortKey { expr: column(w), descending: w.descending, nulls_first: w.nulls_first };
            let keys: Vec<SortKey> = best.want.iter().map(key).collect();
            let (keys, most) = (self.sort_keys(&keys, &right_layout)?, self.expr(best.most, &[])?);
            scan.extent = Extent::Best(Box::new(FirstRows { keys, most, in_order }));
        }
        let rows = match kind {
            JoinKind::Semi | JoinKind::Anti => (l * 0.5).max(1.0),
            JoinKind::Left => (l * per_left).max(l),
            _ => (l * per_left).max(1.0),
        };
        let each = each + path.rows * residual.as_ref().map_or(0.0, runs);
        // The trip is as certain as that of a scan, so the margin for lookups does not apply to it.
        let round = cost::ROUND + super::regions::trip_cost(&path) / RISK;
        let cost = left.plan.cost + round * (1.0 + l / 1000.0) + l * each + rows * cost::ROW;
        let order = order::after_join(kind, &left.order);
        let node = Node::LookupJoin { left: Box::new(left.plan.clone()), kind, lookup: Box::new(scan), residual };
        Ok(Some(Phys { plan: self.plan(node, &layout, rows, cost), layout, order }))
    }

    /// Splits conditions into hashable equalities and the rest.
    fn equalities(&self, on: &[Expr], lcols: &ColSet, rcols: &ColSet) -> (Vec<Equality>, Vec<Expr>) {
        let (mut equal, mut rest) = (Vec::new(), Vec::new());
        for p in on {
            match self.equality(p, lcols, rcols) {
                Some(e) => equal.push(e),
                None => rest.push(p.clone()),
            }
        }
        (equal, rest)
    }

    pub(super) fn equality(&self, p: &Expr, lcols: &ColSet, rcols: &ColSet) -> Option<Equality> {
        let Expr::Call { function, args, .. } = p else { return None };
        let [a, b] = &args[..] else { return None };
        if comparison(*function) != Some(ComparisonKind::Eq) || volatile(p) || has_subquery(p) {
            return None;
        }
        let (ca, cb) = (columns(a, &self.subqueries), columns(b, &self.subqueries));
        let on_left = |c: &ColSet| c.is_disjoint(rcols) && !c.is_disjoint(lcols);
        let on_right = |c: &ColSet| c.is_disjoint(lcols) && !c.is_disjoint(rcols);
        let (left, right) = if on_left(&ca) && on_right(&cb) {
            (a, b)
        } else if on_left(&cb) && on_right(&ca) {
            (b, a)
        } else {
            return None;
        };
        let (left, right) = same_type(left.clone(), right.clone())?;
        Some(Equality { left, right })
    }
}

static TIMESTAMP_KEY: FunctionDef =
    key_function("timestamp", DataType::TIMESTAMP, |cx, types, x| Ok(in_range(cx, &x[0], types[0], DataType::TIMESTAMP)));
static TIMESTAMPTZ_KEY: FunctionDef =
    key_function("timestamptz", DataType::TIMESTAMPTZ, |cx, types, x| Ok(in_range(cx, &x[0], types[0], DataType::TIMESTAMPTZ)));

/// Whether a function is a cast of a join's key.
pub(super) fn is_key_conversion(function: FunctionRef) -> bool {
    [&TIMESTAMP_KEY, &TIMESTAMPTZ_KEY].map(FunctionRef).contains(&function)
}

const fn key_function(name: &'static str, returns: DataType, body: TypedFn) -> FunctionDef {
    let (volatility, body) = (Volatility::Stable, FunctionBody::Typed(body));
    FunctionDef { oid: 0, name, args: &[DataType::ANY], variadic: false, optional: 0, returns, strict: true, volatility, body }
}

/// A date or timestamp as a key of another type. Outside that type's range it equals no value, so the key is NULL.
fn in_range(cx: &mut EvalContext<'_>, value: &Datum, from: DataType, to: DataType) -> Datum {
    let cast = find_cast(from, to, CastContext::Implicit);
    cast.and_then(|cast| apply_cast(&cast, value.clone(), NO_TYPMOD, false, cx).ok()).unwrap_or(Datum::Null)
}

/// Both sides as one type, so that equal values hash alike.
fn same_type(left: Expr, right: Expr) -> Option<(Expr, Expr)> {
    let (l, r) = (left.ty(), right.ty());
    // The `=` of geometric types compares areas or nearly equal numbers.
    if l == DataType::RECORD || r == DataType::RECORD || crate::types::other::is_shape(l) {
        return None;
    }
    let cast = |e: Expr, from, to| Expr::Cast { input: Box::new(e), from, to, typmod: -1, explicit: false };
    // Blanks at the end of a `char` do not count, and as `text` it has none.
    if l == DataType::BPCHAR && r == l {
        return Some((cast(left, l, DataType::TEXT), cast(right, r, DataType::TEXT)));
    }
    if l == r {
        return Some((left, right));
    }
    // A cast to `name` would cut a long text.
    if matches!((l, r), (DataType::TEXT, DataType::NAME)) {
        return Some((left, cast(right, r, l)));
    }
    // Zones make the conversion between the timestamp types depend on settings; it is still one value for the whole statement.
    let cast = |e: Expr, from, to| match (from, to) {
        (DataType::DATE | DataType::TIMESTAMP, DataType::TIMESTAMP | DataType::TIMESTAMPTZ) => {
            let function = if to == DataType::TIMESTAMP { &TIMESTAMP_KEY } else { &TIMESTAMPTZ_KEY };
            Expr::Call { function: FunctionRef(function), args: vec![e], ty: to }
        }
        _ => cast(e, from, to),
    };
    if find_cast(l, r, CastContext::Implicit).is_some() {
        return Some((cast(left, l, r), right));
    }
    if find_cast(r, l, CastContext::Implicit).is_some() {
        return Some((left, cast(right, r, l)));
    }
    None
}

/// The equalities in an order that both inputs come in, if there is one that takes all of them.
fn merge_keys(left: &Phys, right: &Phys, equal: &[Equality]) -> Option<Vec<(usize, OrderCol)>> {
    if left.order.len() < equal.len() || right.order.len() < equal.len() || left.plan.rows + right.plan.rows < 2000.0 {
        return None;
    }
    let mut out = Vec::new();
    for (l, r) in left.order.iter().zip(&right.order).take(equal.len()) {
        let n = equal.iter().position(|e| {
            matches!((&e.left, &e.right), (Expr::Column { ordinal: a, .. }, Expr::Column { ordinal: b, .. }) if *a == l.col && *b == r.col)
        })?;
        // A merge join compares texts by their bytes.
        if (l.descending, l.nulls_first) != (r.descending, r.nulls_first) || l.locale.is_some() || r.locale.is_some() {
            return None;
        }
        out.push((n, l.clone()));
    }
    let unique: FxHashMap<usize, ()> = out.iter().map(|o| (o.0, ())).collect();
    (unique.len() == equal.len()).then_some(out)
}

fn joined(left: &[ColId], right: &[ColId], kind: JoinKind) -> Vec<ColId> {
    match kind {
        JoinKind::Semi | JoinKind::Anti => left.to_vec(),
        _ => left.iter().chain(right).copied().collect(),
    }
}

/// Without projections that only pick columns.
pub(super) fn plain(rel: &Rel) -> &Rel {
    match rel {
        Rel::Project { input, exprs } if exprs.iter().all(|(c, e)| matches!(e, Expr::Column { ordinal, .. } if ordinal == c)) => {
            plain(input)
        }
        other => other,
    }
}

/// The relations and conditions of inner joins that stand together.
pub(super) fn flatten<'r>(rel: &'r Rel, rels: &mut Vec<&'r Rel>, preds: &mut Vec<Expr>) {
    match plain(rel) {
        Rel::Join { left, right, kind, on } if is_inner(*kind, right, on) => {
            flatten(left, rels, preds);
            flatten(right, rels, preds);
            preds.extend(on.iter().cloned());
        }
        Rel::OneRow => {}
        other => rels.push(other),
    }
}
