//! Skip scans: use an index whose leading columns have few distinct values.
//!
//! ```text
//!   under    WHERE b = 5, index (a, b): b = 5 under each value of a
//!   firsts   DISTINCT a; min(b) GROUP BY a; DISTINCT ON (a) … ORDER BY a, b: the first entry under each value of a
//! ```
//! Each value costs one request, so both forms are considered only where ANALYZE has counted the values. If the count was too low, the executor
//! falls back to reading sequentially.

use meridian_clock::thresholds::SKIP_SCAN_ROWS;

use super::access::{OrderCol, Path, Request, Sargs, buckets_read, covers, implied, path, sargs};
use super::cost;
use super::estimate::Estimates;
use super::lower::{Lowerer, Phys};
use super::properties::order;
use super::prune::{Partitions, partitions};
use crate::catalog::descriptor::{IndexDescriptor, IndexState, TableDescriptor};
use crate::catalog::sharding::Shards;
use crate::error::Result;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::{AggregateCall, Extent, Node};
use crate::types::DataType;

/// A skip scan must be this many times cheaper than a full scan.
const SKIP_SCAN_SPEEDUP_MIN: f64 = 1.5;

/// The path by conditions on the keys behind the first, of which nothing is said.
pub(super) fn under(
    request: &Request<'_>,
    table: &TableDescriptor,
    index: &IndexDescriptor,
    sargs: &Sargs,
    partitions: &Partitions,
    answered: &[usize],
) -> Option<Path> {
    let [first, behind @ ..] = &index.keys[..] else { return None };
    let is_asked = |column: u32| sargs.iter().any(|s| s.column == column);
    let has_buckets = index.buckets.is_some() || Shards::of(index).is_some();
    let plain = !index.inverted && index.exclusion.is_none() && partitions.numbers.is_empty() && !has_buckets;
    // A join would do all of it for each row of its other side.
    if !plain
        || index.has_folded_key()
        || request.whole_row
        || !request.terms
        || is_asked(first.column)
        || !is_asked(behind.first()?.column)
    {
        return None;
    }
    // These bounds are worked out again for each value, and by nobody who could run a subquery.
    if sargs.iter().any(|s| s.test.value().is_some_and(has_subquery)) {
        return None;
    }
    let estimates = Estimates { cx: request.cx, cols: request.cols };
    let of = request.table.table.id;
    if !estimates.is_counted(of, first.column) || estimates.table_rows(of) < SKIP_SCAN_ROWS.get() {
        return None;
    }
    let values = estimates.column(of, first.column)?.numbers.distinct as f64 + 1.0;
    let without = IndexDescriptor { keys: behind.to_vec(), unique: false, ..index.clone() };
    let found = path(request, table, &without, sargs, partitions, answered);
    let range = found.range.as_ref()?;
    let lists = range.first_list().map_or(1.0, cost::array_length);
    let scanned = if found.unique { values * found.scanned } else { found.scanned };
    let rows = if found.unique { scanned } else { found.rows };
    let covering = index.id == table.primary.id || covers(request, table, index);
    let mut total = cost::ROUND * (1.0 + values) + values * lists.min(found.scanned.max(1.0)) * cost::LOOKUP_SPAN;
    total += scanned * (cost::ENTRY + cost::CONDITION * request.preds.len() as f64);
    if !covering {
        total += cost::ROUND + scanned * cost::FETCH;
    }
    if !request.want.is_empty() {
        total += cost::sort(rows);
    }
    Some(Path {
        // Whatever is behind too many values is read as it is.
        used: answered.to_vec(),
        unique: false,
        scanned,
        rows,
        cost: total * SKIP_SCAN_SPEEDUP_MIN,
        covering,
        reverse: false,
        ordered: false,
        order: Vec::new(),
        tops: false,
        under: Some(values as usize),
        ..found
    })
}

/// The path that skips from each value of `groups` to the next, and over how many key columns. `then`: the column of which the first entry has the least value (or the
/// greatest, if `true`). `values`: how many groups there are.
fn firsts(request: &Request<'_>, groups: &[u32], then: Option<(u32, bool)>, values: f64) -> Option<(Path, usize)> {
    let table = request.table.table.table()?;
    let sargs = sargs(request, table);
    let partitions = partitions(request, table, &sargs);
    if !partitions.numbers.is_empty() {
        return None;
    }
    let mut best: Option<(Path, usize)> = None;
    let plain = |index: &&IndexDescriptor| index.state == IndexState::Public && !index.inverted && index.exclusion.is_none();
    for index in table.kept_indexes().filter(plain).filter(|index| !index.has_folded_key()) {
        let Some(answered) = implied(request, table, index, &partitions) else { continue };
        let mut path = path(request, table, index, &sargs, &partitions, &answered);
        let range = path.range.clone().unwrap_or_default();
        let is_answered = (0..request.preds.len()).all(|n| path.used.contains(&n));
        if !is_answered || range.lists_from.is_some() || (!request.want.is_empty() && !path.ordered) {
            continue;
        }
        let (given, behind) = index.keys.split_at(range.equal.len());
        let open: Vec<u32> = groups.iter().copied().filter(|group| !given.iter().any(|k| k.column == *group)).collect();
        if behind.len() < open.len() || !behind[..open.len()].iter().all(|k| open.contains(&k.column)) {
            continue;
        }
        if let Some((column, greatest)) = then {
            let is_in_byte_order = index.locale_of_key(given.len() + open.len()).is_none();
            let Some(next) = behind.get(open.len()).filter(|k| k.column == column && is_in_byte_order) else { continue };
            path.reverse = next.descending != greatest;
            path.order = Vec::new();
            // NULL is neither.
            if table.column(column).is_none_or(|c| !c.not_null) && next.nulls_first != path.reverse {
                continue;
            }
        }
        // Each bucket gives a first entry of its own. A hash-sharded index may have each value in each bucket.
        let buckets = buckets_read(index, &range);
        let values = if Shards::of(index).is_some() { values * buckets } else { values.max(buckets) };
        path.rows = values;
        path.cost = cost::ROUND * (1.0 + values) + if path.covering { 0.0 } else { cost::ROUND * values };
        if best.as_ref().is_none_or(|(b, _)| path.cost < b.cost) {
            best = Some((path, given.len() + open.len()));
        }
    }
    best
}

impl Lowerer<'_> {
    /// Rows of which those with equal `groups` are wanted but once: the first by `want`, or the one with the least or greatest value of a column. `None`: all are read.
    pub(super) fn firsts(
        &mut self,
        rel: &Rel,
        groups: &[ColId],
        need: &ColSet,
        want: &[OrderCol],
        then: Option<(ColId, bool)>,
    ) -> Result<Option<Phys>> {
        match rel {
            Rel::Project { input, exprs } => {
                let below = |id: ColId| match exprs.iter().find(|e| e.0 == id) {
                    Some((_, Expr::Column { ordinal, .. })) => Some(*ordinal),
                    _ => None,
                };
                let kept: Vec<&(ColId, Expr)> = exprs.iter().filter(|e| need.contains(&e.0)).collect();
                let (Some(groups), Some(needed)) = (
                    groups.iter().map(|id| below(*id)).collect::<Option<Vec<ColId>>>(),
                    kept.iter().map(|e| below(e.0)).collect::<Option<ColSet>>(),
                ) else {
                    return Ok(None);
                };
                let then = match then {
                    Some((id, greatest)) => match below(id) {
                        Some(id) => Some((id, greatest)),
                        None => return Ok(None),
                    },
                    None => None,
                };
                // An order would have to be translated there and back.
                if !want.is_empty() && kept.iter().any(|e| below(e.0) != Some(e.0)) {
                    return Ok(None);
                }
                let Some(found) = self.firsts(input, &groups, &needed, want, then)? else { return Ok(None) };
                let layout: Vec<ColId> = kept.iter().map(|e| e.0).collect();
                let lowered = kept.iter().map(|e| self.expr(&e.1, &found.layout)).collect::<Result<Vec<_>>>()?;
                let (rows, cost) = (found.plan.rows, found.plan.cost);
                let plan = self.plan(Node::Project { input: Box::new(found.plan), exprs: lowered }, &layout, rows, cost);
                Ok(Some(Phys { plan, layout, order: order::after_projection(exprs, &found.order, &[]) }))
            }
            Rel::Table(t) => self.firsts_of(t, groups, need, want, then),
            _ => Ok(None),
        }
    }

    fn firsts_of(
        &mut self,
        t: &TableRel,
        groups: &[ColId],
        need: &ColSet,
        want: &[OrderCol],
        then: Option<(ColId, bool)>,
    ) -> Result<Option<Phys>> {
        let id_of = |col: ColId| t.cols.iter().find(|c| c.0 == col).map(|c| c.1);
        let Some(mut ids) = groups.iter().map(|col| id_of(*col)).collect::<Option<Vec<u32>>>() else { return Ok(None) };
        ids.sort_unstable();
        ids.dedup();
        let (estimates, of) = (self.estimates(), t.table.id);
        let rows = estimates.table_rows(of);
        if t.lock.is_some() || rows < SKIP_SCAN_ROWS.get() || !ids.iter().all(|id| estimates.is_counted(of, *id)) {
            return Ok(None);
        }
        let exprs: Vec<Expr> = groups.iter().map(|col| Expr::Column { ordinal: *col, ty: self.cols[*col].ty }).collect();
        if !exprs.iter().all(|group| super::access::has_key_equality(group.ty())) {
            return Ok(None);
        }
        let values = estimates.groups(exprs.iter(), rows) + 1.0;
        let then = match then {
            Some((col, greatest)) => match id_of(col) {
                Some(id) => Some((id, greatest)),
                None => return Ok(None),
            },
            None => None,
        };
        let mut all = need.clone();
        t.filter.iter().for_each(|p| columns_of(p, &self.subqueries, &mut all));
        let needed: Vec<u32> = t.cols.iter().filter(|c| all.contains(&c.0)).map(|c| c.1).collect();
        let found = firsts(
            &Request {
                cx: self.cx,
                cols: &self.cols,
                subqueries: &self.subqueries,
                table: t,
                preds: &t.filter,
                needed: &needed,
                wanted: &needed,
                want,
                limit: None,
                whole_row: false,
                terms: false,
                sorted_above: false,
            },
            &ids,
            then,
            values,
        );
        let (Some((path, columns)), Some((whole, _))) = (found, self.path(t, &t.filter, need, want, None)) else { return Ok(None) };
        if path.cost * SKIP_SCAN_SPEEDUP_MIN > whole.cost {
            return Ok(None);
        }
        let needed: Vec<(ColId, u32)> = t.cols.iter().copied().filter(|c| need.contains(&c.0)).collect();
        let (mut scan, layout) = self.scan(t, &t.filter, &path, &needed, &[])?;
        scan.extent = Extent::Firsts(columns);
        let order = if path.ordered { want.to_vec() } else { path.order };
        let plan = self.plan(Node::Scan(Box::new(scan)), &layout, path.rows, path.cost);
        Ok(Some(Phys { plan, layout, order }))
    }

    /// The input of an aggregation that needs one row of each group, or of each value that it counts.
    pub(super) fn firsts_for(&mut self, a: &AggregateRel, calls: &[&(ColId, AggregateCall)], need: &ColSet) -> Result<Option<Phys>> {
        let column = |e: &Expr| if let Expr::Column { ordinal, .. } = e { Some(*ordinal) } else { None };
        let Some(mut groups) = a.groups.iter().map(|g| column(&g.1)).collect::<Option<Vec<ColId>>>() else { return Ok(None) };
        if !a.sets.is_empty() || (groups.is_empty() && calls.is_empty()) {
            return Ok(None);
        }
        let mut then = None;
        for (n, (_, call)) in calls.iter().enumerate() {
            let ([arg], None) = (&call.args[..], &call.filter) else { return Ok(None) };
            let Some(arg) = column(arg).filter(|_| arg.ty() != DataType::BPCHAR && super::access::has_key_order(arg.ty())) else {
                return Ok(None);
            };
            let greatest = match call.function.0.name {
                "min" => Some(false),
                "max" => Some(true),
                _ => None,
            };
            match greatest {
                // One end of one column, with all its values next to each other.
                Some(greatest) if n == 0 || then == Some((arg, greatest)) => then = Some((arg, greatest)),
                None if call.distinct && then.is_none() && (n == 0 || groups.last() == Some(&arg)) => {
                    if n == 0 {
                        groups.push(arg);
                    }
                }
                _ => return Ok(None),
            }
        }
        self.firsts(&a.input, &groups, need, &[], then)
    }
}
