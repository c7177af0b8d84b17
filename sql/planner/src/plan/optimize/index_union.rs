//! Index union and intersection: OR and AND over columns that each have their own index.
//!
//! ```text
//!   WHERE email = 'a' OR phone = '5'                  WHERE city = 'Rome' AND plan = 'free'
//!     keys by the one index ─┐                          keys by the one index ─┐
//!                            ├─ each once ─┐                                   ├─ those in both ─┐
//!     keys by the other ─────┘             │            keys by the other ─────┘                 │
//!                                          └─▶ rows by their keys ─▶ other conditions ◀──────────┘
//! ```
//! The plan is built from ordinary nodes: index scans, UNION, and joins on the primary key. Branches of one shape share a scan.

use std::collections::BTreeMap;

use itertools::Itertools;

use super::access::Path;
use super::cost;
use super::lower::{Lowerer, Phys};
use crate::catalog::descriptor::TableDescriptor;
use crate::error::Result;
use crate::functions::resolve::resolve_operator;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::plan::node::{JoinKind, SetOpKind};
use crate::types::DataType;

/// Planning steps that each scan of a union may take, beyond those of the statement's own nodes.
const STEPS_PER_SCAN: usize = 8;
/// Several indexes must be this many times cheaper than the best single access path.
const INDEX_UNION_SPEEDUP_MIN: f64 = 1.5;

impl Lowerer<'_> {
    /// Rows of a table by several of its indexes, if one of its conditions is an OR for which that is much cheaper than `single`.
    pub(super) fn by_index_union(&mut self, t: &TableRel, single: &Path, need: &ColSet) -> Result<Option<Phys>> {
        if t.lock.is_some() || self.in_either || single.cost < 4.0 * cost::ROUND || t.filter.iter().any(has_subquery) {
            return Ok(None);
        }
        let Some(key) = t.table.table().and_then(|table| key_of(t, table)) else { return Ok(None) };
        // The table itself is read on the way.
        self.in_either = true;
        let found = match self.by_branches(t, single, &key, need) {
            Ok(None) => self.by_intersection(t, single, &key, need),
            other => other,
        };
        self.in_either = false;
        found
    }

    fn by_branches(&mut self, t: &TableRel, single: &Path, key: &[ColId], need: &ColSet) -> Result<Option<Phys>> {
        let wanted: ColSet = key.iter().copied().collect();
        for (position, condition) in t.filter.iter().enumerate() {
            let Expr::Or(branches) = condition else { continue };
            let Some(scans) = self.scans_of_branches(t, branches, &wanted) else { continue };
            let cost_of = |(_, path): &(Vec<Expr>, Path)| path.cost + path.rows * (cost::FETCH + 4.0 * cost::ROW);
            if (2.0 * cost::ROUND + scans.iter().map(cost_of).sum::<f64>()) * INDEX_UNION_SPEEDUP_MIN > single.cost {
                continue;
            }
            self.steps_left += scans.len() * STEPS_PER_SCAN;
            let (keys, cols) = self.keys_of_any(t, scans.into_iter().map(|(filter, _)| filter).collect(), key);
            // The scans have tested the OR. Testing it again would take each row through all branches.
            let mut rest = t.clone();
            rest.filter.remove(position);
            let found = self.rows_of(&rest, (keys, cols), key, need)?;
            if let Some(found) = found.filter(|found| found.plan.cost * INDEX_UNION_SPEEDUP_MIN < single.cost) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The conditions and the path of each scan that an OR takes. `None` if no index serves one of its branches.
    fn scans_of_branches(&self, t: &TableRel, branches: &[Expr], wanted: &ColSet) -> Option<Vec<(Vec<Expr>, Path)>> {
        let scan = |condition: Expr| {
            let mut filter = Vec::new();
            conjuncts(condition, &mut filter);
            let (path, _) = self.path(t, &filter, wanted, &[], None)?;
            (path.range.is_some() && path.search.is_none()).then_some((filter, path))
        };
        let (mut groups, mut positions) = (Vec::<Vec<Expr>>::new(), BTreeMap::new());
        for branch in branches {
            let position = *positions.entry(shape(branch)).or_insert(groups.len());
            groups.resize_with(groups.len().max(position + 1), Vec::new);
            groups[position].push(branch.clone());
        }
        let mut scans = Vec::new();
        for group in groups {
            let together = (group.len() > 1).then(|| scan(Expr::Or(group.clone()))).flatten();
            match together.filter(|(_, path)| path.range.as_ref().is_some_and(|range| range.lists_from.is_some())) {
                Some(together) => scans.push(together),
                None => scans.extend(group.into_iter().map(scan).collect::<Option<Vec<_>>>()?),
            }
        }
        Some(scans)
    }

    /// Rows that pass conditions on two columns with an index each, if either of them alone leaves many.
    fn by_intersection(&mut self, t: &TableRel, single: &Path, key: &[ColId], need: &ColSet) -> Result<Option<Phys>> {
        if single.covering || single.range.is_none() || single.unique || t.filter.len() < 2 {
            return Ok(None);
        }
        let wanted: ColSet = key.iter().copied().collect();
        let mut by_column: Vec<(ColId, Vec<Expr>)> = Vec::new();
        for p in t.filter.iter().filter(|p| !has_subquery(p)) {
            let own: Vec<ColId> = columns(p, &self.subqueries).into_iter().filter(|c| t.cols.iter().any(|own| own.0 == *c)).collect();
            let [column] = own[..] else { continue };
            match by_column.iter_mut().find(|(of, _)| *of == column) {
                Some((_, preds)) => preds.push(p.clone()),
                None => by_column.push((column, vec![p.clone()])),
            }
        }
        let mut ways: Vec<(Path, Vec<Expr>)> = Vec::new();
        for (_, preds) in by_column {
            match self.path(t, &preds, &wanted, &[], None) {
                Some((path, _)) if path.range.is_some() && path.search.is_none() && path.covering => ways.push((path, preds)),
                _ => {}
            }
        }
        ways.sort_by(|a, b| a.0.rows.total_cmp(&b.0.rows));
        let Some((first, of_first)) = ways.first() else { return Ok(None) };
        let Some((second, of_second)) = ways.iter().find(|(path, _)| path.index != first.index) else { return Ok(None) };
        let both: Vec<Expr> = of_first.iter().chain(of_second).cloned().collect();
        let rows = self.estimates().table_rows(t.table.id) * self.estimates().all(&both);
        let total = first.cost + second.cost + (first.rows + second.rows) * 2.0 * cost::ROW + cost::ROUND + rows * cost::FETCH;
        if total * INDEX_UNION_SPEEDUP_MIN > single.cost {
            return Ok(None);
        }
        let (left, cols) = self.keys_of(t, of_first.clone(), key);
        let (right, others) = self.keys_of(t, of_second.clone(), key);
        let Some(on) = cols.iter().zip(&others).map(|(a, b)| self.equal(*a, *b)).collect::<Option<Vec<Expr>>>() else { return Ok(None) };
        let keys = Rel::Join { left: Box::new(left), right: Box::new(right), kind: JoinKind::Inner, on };
        let found = self.rows_of(t, (keys, cols), key, need)?;
        Ok(found.filter(|found| found.plan.cost * INDEX_UNION_SPEEDUP_MIN < single.cost))
    }

    /// The rows with these keys.
    fn rows_of(&mut self, t: &TableRel, (keys, cols): (Rel, Vec<ColId>), key: &[ColId], need: &ColSet) -> Result<Option<Phys>> {
        let need_keys: ColSet = cols.iter().copied().collect();
        let left = self.lower(&keys, &need_keys, &[], None)?;
        let Some(on) = key.iter().zip(&cols).map(|(a, b)| self.equal(*a, *b)).collect::<Option<Vec<Expr>>>() else { return Ok(None) };
        self.join(left, &Rel::Table(Box::new(t.clone())), JoinKind::Inner, &on, need).map(Some)
    }

    /// The primary keys of rows that pass these conditions: a use of the table with columns of its own.
    fn keys_of(&mut self, t: &TableRel, mut filter: Vec<Expr>, key: &[ColId]) -> (Rel, Vec<ColId>) {
        let mut cols = Vec::with_capacity(t.cols.len());
        for (col, id) in &t.cols {
            cols.push((self.copied(*col), *id));
        }
        let renamed = |c: ColId| t.cols.iter().position(|own| own.0 == c).map(|at| cols[at].0);
        for condition in &mut filter {
            substitute(condition, &|c| renamed(c).map(|new| Expr::Column { ordinal: new, ty: self.cols[new].ty }));
        }
        let own: Vec<ColId> = key.iter().filter_map(|c| renamed(*c)).collect();
        (Rel::Table(Box::new(TableRel { cols: cols.clone(), filter, ..t.clone() })), own)
    }

    /// The primary keys of all rows that pass one of the filters, each once.
    fn keys_of_any(&mut self, t: &TableRel, filters: Vec<Vec<Expr>>, key: &[ColId]) -> (Rel, Vec<ColId>) {
        let scans: Vec<(Rel, Vec<ColId>)> = filters.into_iter().map(|filter| self.keys_of(t, filter, key)).collect();
        let all = scans.into_iter().tree_reduce(|(left, left_cols), (right, right_cols)| {
            let cols: Vec<ColId> = right_cols.iter().map(|c| self.copied(*c)).collect();
            let (left, right) = (Box::new(left), Box::new(right));
            (Rel::SetOp { kind: SetOpKind::Union, all: true, cols: cols.clone(), left, left_cols, right, right_cols }, cols)
        });
        let (rel, cols) = all.unwrap_or((Rel::Empty { cols: key.to_vec() }, key.to_vec()));
        (Rel::Distinct { input: Box::new(rel), cols: cols.clone() }, cols)
    }

    fn copied(&mut self, col: ColId) -> ColId {
        let info = self.cols[col].clone();
        self.cols.push(info);
        self.cols.len() - 1
    }

    fn equal(&self, a: ColId, b: ColId) -> Option<Expr> {
        let ty = self.cols[a].ty;
        let function = FunctionRef(resolve_operator("=", Some(ty), ty).ok()?.operator.function);
        let column = |c: ColId| Expr::Column { ordinal: c, ty: self.cols[c].ty };
        Some(Expr::Call { function, args: vec![column(a), column(b)], ty: DataType::BOOL })
    }
}

/// The functions and the columns of a condition, in order. Branches that differ only in their values have the same shape.
fn shape(condition: &Expr) -> Vec<(u32, ColId)> {
    match condition {
        Expr::Column { ordinal, .. } => vec![(0, *ordinal)],
        _ => {
            let mut found = if let Expr::Call { function, .. } = condition { vec![(function.0.oid, 0)] } else { Vec::new() };
            children(condition, &mut |child| found.extend(shape(child)));
            found
        }
    }
}

/// The columns of the primary key.
fn key_of(t: &TableRel, table: &TableDescriptor) -> Option<Vec<ColId>> {
    table.primary.keys.iter().map(|k| t.cols.iter().find(|c| c.1 == k.column).map(|c| c.0)).collect()
}
