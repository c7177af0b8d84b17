//! INSERT, UPDATE, DELETE, MERGE and row locks.
//!
//! A scan locks as it reads when it locks just what it yields, in the order that is asked for: a single table, no condition beyond its range, no sort.
//! Otherwise `LockRows` locks what comes out at the end, as it is asked for, refreshes and re-checks it, or leaves that to the scan where it is no harm.

use meridian_txn::api::LockWait;

use super::access::OrderCol;
use super::cost;
use super::lower::{Lowerer, Phys};
use super::properties::order;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::trigger::TriggerEvent;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::Volatility;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::plan::node::*;
use crate::plan::routine;
use crate::plan::walk::any_node;

impl Lowerer<'_> {
    pub(super) fn lock(&mut self, input: &Rel, targets: &[LockRel], need: &ColSet, want: &[OrderCol], limit: Option<f64>) -> Result<Phys> {
        check_nullable(input, targets)?;
        if targets.is_empty() {
            return self.lower(input, need, want, limit);
        }
        // One table with nothing but a sort above it.
        let alone = match (targets, super::join::plain(input)) {
            ([target], Rel::Table(t)) => is_target(t, target).then(|| Rel::Table(locked(t, target))),
            ([target], Rel::Sort { input, keys }) => match super::join::plain(input) {
                Rel::Table(t) if is_target(t, target) => {
                    Some(Rel::Sort { input: Box::new(Rel::Table(locked(t, target))), keys: keys.clone() })
                }
                _ => None,
            },
            ([target], Rel::Filter { input, preds }) => match super::join::plain(input) {
                Rel::Table(t) if is_target(t, target) => {
                    let all = self.with_values(&locked(t, target), preds, need, want, limit).filter(|(_, above)| above.is_empty());
                    all.map(|(table, _)| Rel::Table(Box::new(table)))
                }
                _ => None,
            },
            _ => None,
        };
        // After nested statements a locking scan would see their rows, so a re-entrant statement decides when it runs.
        if let Some(alone) = alone.as_ref().filter(|_| !self.is_reentrant) {
            let phys = self.lower(alone, need, want, limit)?;
            if matches!(&phys.plan.node, Node::Scan(scan) if scan.filter.is_none() && !scan.extent.merges_buckets()) {
                return Ok(Phys { order: order::after_lock(targets, &phys.order), ..phys });
            }
        }
        let by_index_union = match &alone {
            Some(Rel::Table(t)) if t.filter.iter().any(|p| matches!(p, Expr::Or(_))) && waits(targets) => {
                Some(self.lock_input(input, targets, need, want, limit)?).filter(|(phys, _)| joins(&phys.plan))
            }
            _ => None,
        };
        // Rows that several indexes find are locked once they are together.
        let alone = alone.filter(|_| by_index_union.is_none());
        let (mut phys, seen) = match by_index_union {
            Some(found) => found,
            None => self.lock_input(alone.as_ref().unwrap_or(input), targets, need, want, limit)?,
        };
        let lowered = targets.iter().map(|t| self.lock_target(t, &phys.layout, &seen)).collect::<Result<Vec<_>>>()?;
        let below = match &phys.plan.node {
            Node::Scan(scan) if alone.is_some() && locks_exactly(scan) => ScanLocks::Exactly,
            _ if alone.is_some() => ScanLocks::Roughly,
            _ => ScanLocks::Never,
        };
        if below == ScanLocks::Roughly && !waits(targets) {
            unlock(&mut phys.plan);
        }
        let (rows, cost) = (phys.plan.rows, phys.plan.cost + cost::ROUND + phys.plan.rows * cost::FETCH);
        let node = Node::LockRows { input: Box::new(phys.plan), targets: lowered, below };
        Ok(Phys { plan: self.plan(node, &phys.layout, rows, cost), layout: phys.layout, order: order::after_lock(targets, &phys.order) })
    }

    /// Rows to lock, with what it takes to find and to judge them.
    fn lock_input(
        &mut self,
        input: &Rel,
        targets: &[LockRel],
        need: &ColSet,
        want: &[OrderCol],
        limit: Option<f64>,
    ) -> Result<(Phys, Conditions)> {
        let mut inner = need.clone();
        for target in targets {
            let table = target.table.table().ok_or_else(|| SqlError::internal("a lock on no table"))?;
            inner.extend(target.cols.iter().filter(|c| c.1 == TABLEOID_COLUMN).map(|c| c.0));
            for key in &table.primary.keys {
                inner.extend(target.cols.iter().filter(|c| c.1 == key.column).map(|c| c.0));
            }
        }
        let mut seen = Conditions::default();
        seen.collect(input, &self.subqueries);
        let there: ColSet = input.outputs().into_iter().collect();
        // A condition of a subquery that does not give its columns away was decided there.
        seen.again.retain(|p| columns(p, &self.subqueries).is_subset(&there));
        seen.of_members.retain(|(table, p)| targets.iter().any(|t| t.table.id == *table) && columns(p, &self.subqueries).is_subset(&there));
        seen.of_members.iter().for_each(|(_, p)| columns_of(p, &self.subqueries, &mut inner));
        seen.decisive.retain(|c| there.contains(c));
        seen.again.iter().for_each(|p| columns_of(p, &self.subqueries, &mut inner));
        inner.extend(seen.decisive.iter().copied().filter(|c| targets.iter().any(|t| t.cols.iter().any(|own| own.0 == *c))));
        Ok((self.lower(input, &inner, want, limit)?, seen))
    }

    fn lock_target(&mut self, target: &LockRel, layout: &[ColId], seen: &Conditions) -> Result<LockTarget> {
        let table = target.table.table().ok_or_else(|| SqlError::internal("a lock on no table"))?;
        let place = |id: ColId| layout.iter().position(|c| *c == id);
        let mut key = Vec::new();
        for k in &table.primary.keys {
            let at = target.cols.iter().find(|c| c.1 == k.column).and_then(|c| place(c.0));
            key.push(at.ok_or_else(|| SqlError::internal("a lock without its key"))?);
        }
        let fetched: Vec<(usize, u32)> = target.cols.iter().filter_map(|c| place(c.0).map(|at| (at, c.1))).collect();
        let own: ColSet = target.cols.iter().map(|c| c.0).collect();
        let of_member = seen.of_members.iter().filter(|(table, _)| *table == target.table.id).map(|(_, p)| p);
        let mine: Vec<Expr> =
            seen.again.iter().chain(of_member).filter(|p| !columns(p, &self.subqueries).is_disjoint(&own)).cloned().collect();
        let recheck = self.predicate(&mine, layout)?;
        let decisive = seen.decisive.iter().filter(|c| own.contains(c)).filter_map(|c| place(*c)).collect();
        Ok(LockTarget { table: target.table.clone(), key, columns: fetched, recheck, decisive, lock: target.lock })
    }

    fn checks(&mut self, checks: &RowChecks, row: &[ColId]) -> Result<RowChecks> {
        let mut out = RowChecks::default();
        for (n, e) in &checks.generated {
            out.generated.push((*n, self.expr(&super::fold::fold(e.clone(), self.cx), row)?));
        }
        for (name, e) in &checks.checks {
            out.checks.push((name.clone(), self.expr(&super::fold::fold(e.clone(), self.cx), row)?));
        }
        for (id, e) in &checks.predicates {
            out.predicates.push((*id, self.expr(&super::fold::fold(e.clone(), self.cx), row)?));
        }
        Ok(out)
    }

    fn returning(&mut self, returning: Option<&Vec<(ColId, Expr)>>, row: &[ColId]) -> Result<(Option<Vec<Expr>>, Vec<ColId>)> {
        match returning {
            None => Ok((None, Vec::new())),
            Some(list) => {
                let exprs = list.iter().map(|(_, e)| self.expr(&super::fold::fold(e.clone(), self.cx), row)).collect::<Result<Vec<_>>>()?;
                Ok((Some(exprs), list.iter().map(|r| r.0).collect()))
            }
        }
    }

    pub(super) fn insert(&mut self, i: &InsertRel) -> Result<Phys> {
        let need: ColSet = i.source_cols.iter().copied().collect();
        let source = self.lower(&i.source, &need, &[], None)?;
        let mut source = self.exactly(source, &i.source_cols);
        if let Node::Values { rows } = &mut source.node {
            for e in rows.iter_mut().flatten() {
                super::fold::fold_in_place(e, self.cx);
            }
        }
        let checks = self.checks(&i.checks, &i.new_row)?;
        let both: Vec<ColId> = i.existing.iter().chain(&i.new_row).copied().collect();
        let conflict = match &i.conflict {
            None => None,
            Some(OnConflict { arbiters, update }) => {
                let update = match update {
                    None => None,
                    Some(u) => {
                        let assignments =
                            u.assignments.iter().map(|(id, e)| Ok((*id, self.expr(e, &both)?))).collect::<Result<Vec<_>>>()?;
                        Some(ConflictUpdate { assignments, predicate: self.option(u.predicate.as_ref(), &both)? })
                    }
                };
                Some(OnConflict { arbiters: arbiters.clone(), update })
            }
        };
        let returned: Vec<ColId> = i.new_row.iter().chain(&i.existing).copied().collect();
        let (returning, layout) = self.returning(i.returning.as_ref(), &returned)?;
        let (rows, cost) = (source.rows, source.cost + cost::ROUND + source.rows * cost::FETCH);
        let node = Node::Insert(Box::new(Insert {
            table: i.table.clone(),
            source,
            columns: i.columns.clone(),
            checks,
            conflict,
            returning,
            derived: Derived::default(),
        }));
        Ok(Phys { plan: self.plan(node, &layout, rows, cost), layout, order: Vec::new() })
    }

    pub(super) fn update(&mut self, u: &UpdateRel) -> Result<Phys> {
        let mut used = ColSet::default();
        u.assignments.iter().for_each(|a| columns_of(&a.1, &self.subqueries, &mut used));
        u.returning.iter().flatten().for_each(|r| columns_of(&r.1, &self.subqueries, &mut used));
        let others: Vec<ColId> = u.others.iter().copied().filter(|c| used.contains(c)).collect();
        let row: Vec<ColId> = u.target.iter().chain(&others).copied().collect();
        let need: ColSet = row.iter().copied().collect();
        let source = self.lower(&u.source, &need, &[], None)?;
        let source = self.exactly(source, &row);
        let assignments = u
            .assignments
            .iter()
            .map(|(id, e)| Ok((*id, self.expr(&super::fold::fold(e.clone(), self.cx), &row)?)))
            .collect::<Result<Vec<_>>>()?;
        let checks = self.checks(&u.checks, &u.new_row)?;
        let returned: Vec<ColId> = u.new_row.iter().chain(&others).copied().collect();
        let (returning, layout) = self.returning(u.returning.as_ref(), &returned)?;
        let (rows, cost) = (source.rows, source.cost + cost::ROUND + source.rows * cost::FETCH);
        let node =
            Node::Update(Box::new(Update { table: u.table.clone(), source, assignments, checks, returning, derived: Derived::default() }));
        Ok(Phys { plan: self.plan(node, &layout, rows, cost), layout, order: Vec::new() })
    }

    pub(super) fn delete(&mut self, d: &DeleteRel) -> Result<Phys> {
        let mut used = ColSet::default();
        d.returning.iter().flatten().for_each(|r| columns_of(&r.1, &self.subqueries, &mut used));
        let others: Vec<ColId> = d.others.iter().copied().filter(|c| used.contains(c)).collect();
        let row: Vec<ColId> = d.target.iter().chain(&others).copied().collect();
        let need: ColSet = row.iter().copied().collect();
        let source = self.lower(&d.source, &need, &[], None)?;
        let source = self.exactly(source, &row);
        let (returning, layout) = self.returning(d.returning.as_ref(), &row)?;
        let (rows, cost) = (source.rows, source.cost + cost::ROUND + source.rows * cost::FETCH);
        let node = Node::Delete(Box::new(Delete { table: d.table.clone(), source, returning, derived: Derived::default() }));
        Ok(Phys { plan: self.plan(node, &layout, rows, cost), layout, order: Vec::new() })
    }
}

impl Lowerer<'_> {
    pub(super) fn merge(&mut self, m: &MergeRel) -> Result<Phys> {
        let mut used = ColSet::default();
        m.clauses.iter().flat_map(MergeClause::exprs).for_each(|e| columns_of(e, &self.subqueries, &mut used));
        let others: Vec<ColId> = m.others.iter().copied().filter(|c| used.contains(c)).collect();
        let row: Vec<ColId> = m.target.iter().chain(&others).copied().collect();
        let need: ColSet = row.iter().copied().collect();
        let source = self.lower(&m.source, &need, &[], None)?;
        let source = self.exactly(source, &row);
        let (mut clauses, mut layout) = (Vec::with_capacity(m.clauses.len()), Vec::new());
        for clause in &m.clauses {
            let mut values = |list: &[(u32, Expr)]| -> Result<Vec<(u32, Expr)>> {
                list.iter().map(|(id, e)| Ok((*id, self.expr(&super::fold::fold(e.clone(), self.cx), &row)?))).collect()
            };
            let action = match &clause.action {
                MergeAction::Nothing => MergeAction::Nothing,
                MergeAction::Delete => MergeAction::Delete,
                MergeAction::Update(list) => MergeAction::Update(values(list)?),
                MergeAction::Insert(list) => MergeAction::Insert(values(list)?),
                MergeAction::Returning(list) => {
                    let returned: Vec<ColId> = m.new_row.iter().chain(&row).copied().collect();
                    let (exprs, columns) = self.returning(Some(list), &returned)?;
                    layout = columns;
                    MergeAction::Returning(exprs.into_iter().flatten().enumerate().collect())
                }
            };
            clauses.push(MergeClause { matched: clause.matched, predicate: self.option(clause.predicate.as_ref(), &row)?, action });
        }
        let checks = self.checks(&m.checks, &m.new_row)?;
        let (rows, cost) = (source.rows, source.cost + cost::ROUND + source.rows * cost::FETCH);
        let node = Node::Merge(Box::new(Merge { table: m.table.clone(), source, clauses, checks, derived: Derived::default() }));
        Ok(Phys { plan: self.plan(node, &layout, rows, cost), layout, order: Vec::new() })
    }
}

/// Whether a tree writes a table with triggers, or calls a volatile routine.
pub(super) fn may_run_statements(rel: &Rel) -> bool {
    let fires = |table: &RelationDescriptor, events: &[TriggerEvent]| events.iter().any(|event| table.triggers.may_fire(*event));
    let is_volatile = |function: FunctionRef| routine::is_routine(function.0) && function.0.volatility == Volatility::Volatile;
    let mut found = match rel {
        Rel::Insert(insert) => fires(&insert.table, &[TriggerEvent::Insert, TriggerEvent::Update]),
        Rel::Update(update) => fires(&update.table, &[TriggerEvent::Update]),
        Rel::Delete(delete) => fires(&delete.table, &[TriggerEvent::Delete]),
        Rel::Merge(merge) => fires(&merge.table, &TriggerEvent::ALL),
        Rel::Function { function, .. } => is_volatile(*function),
        Rel::ProjectSet { sets, .. } => sets.iter().any(|set| is_volatile(set.1)),
        _ => false,
    };
    rel.exprs(&mut |expr| found = found || any(expr, &routine::is_volatile_call));
    rel.inputs(&mut |input| found = found || may_run_statements(input));
    found
}

fn is_target(table: &TableRel, target: &LockRel) -> bool {
    table.cols.first().map(|c| c.0) == target.cols.first().map(|c| c.0)
}

fn locked(table: &TableRel, target: &LockRel) -> Box<TableRel> {
    Box::new(TableRel { lock: Some(target.lock), ..table.clone() })
}

/// Whether there is one target whose locks are waited for.
fn waits(targets: &[LockRel]) -> bool {
    matches!(targets, [LockRel { lock: RowLock { wait: LockWait::Block(_), .. }, .. }])
}

/// Whether a plan of one table joins what several of its indexes have found.
fn joins(plan: &Plan) -> bool {
    any_node(plan, &mut |node| matches!(node.node, Node::HashJoin { .. } | Node::MergeJoin { .. } | Node::LookupJoin { .. }))
}

/// Leaves the lock of the one scan to the `LockRows` above it.
fn unlock(plan: &mut Plan) {
    match &mut plan.node {
        Node::Scan(scan) => scan.lock = None,
        Node::Sort { input, .. } | Node::Project { input, .. } => unlock(input),
        _ => {}
    }
}

/// Whether a scan that locks as it reads locks just what it yields: its conditions are looked at where the rows are.
fn locks_exactly(scan: &Scan) -> bool {
    match &scan.filter {
        None => true,
        // A lookup that may go on in other regions sends no condition along.
        Some(filter) => !scan.fetch_primary && super::group::pushable(filter) && !scan.ranges.iter().any(|range| range.elsewhere),
    }
}

/// The conditions that rows have passed on their way, as far as they matter for rows that have changed since.
#[derive(Default)]
struct Conditions {
    /// Can be looked at again over the row alone.
    again: Vec<Expr>,
    /// The same for the rows of one table in a union, in terms of the union's columns.
    of_members: Vec<(Oid, Expr)>,
    /// Columns that have decided in another way.
    decisive: ColSet,
}

impl Conditions {
    fn add(&mut self, preds: &[Expr], subqueries: &[Subquery]) {
        for p in preds {
            if has_subquery(p) || volatile(p) {
                columns_of(p, subqueries, &mut self.decisive);
            } else {
                self.again.push(p.clone());
            }
        }
    }

    fn collect(&mut self, rel: &Rel, subqueries: &[Subquery]) {
        match rel {
            Rel::Filter { input, preds } => {
                self.add(preds, subqueries);
                self.collect(input, subqueries);
            }
            Rel::Table(t) => self.add(&t.filter, subqueries),
            Rel::Join { left, right, kind, on } => {
                self.collect(left, subqueries);
                if *kind == JoinKind::Inner {
                    self.add(on, subqueries);
                    self.collect(right, subqueries);
                } else {
                    on.iter().for_each(|p| columns_of(p, subqueries, &mut self.decisive));
                }
            }
            // What was computed from a row is not computed again here.
            Rel::Project { input, exprs } => {
                let computed = exprs.iter().filter(|(c, e)| !matches!(e, Expr::Column { ordinal, .. } if ordinal == c));
                computed.for_each(|(_, e)| columns_of(e, subqueries, &mut self.decisive));
                self.collect(input, subqueries);
            }
            Rel::Sort { input, .. } | Rel::Limit { input, limit: None, offset: None, with_ties: None } => self.collect(input, subqueries),
            Rel::SetOp { kind: SetOpKind::Union, all: true, cols, left, left_cols, right, right_cols } => {
                self.collect_branch(left, left_cols, cols, subqueries);
                self.collect_branch(right, right_cols, cols, subqueries);
            }
            _ => {}
        }
    }

    /// The conditions that were moved into a branch of an inheritance parent's union. `own` are the branch's columns.
    fn collect_branch(&mut self, branch: &Rel, own: &[ColId], union: &[ColId], subqueries: &[Subquery]) {
        let mut inner = Conditions::default();
        inner.collect(branch, subqueries);
        if let Some(table) = only_table(branch) {
            inner.of_members.extend(inner.again.into_iter().map(|p| (table, p)));
        }
        inner.of_members.iter_mut().for_each(|(_, p)| renumber(p, own, union));
        self.of_members.append(&mut inner.of_members);
    }
}

/// The table that a tree only filters and projects.
fn only_table(rel: &Rel) -> Option<Oid> {
    match rel {
        Rel::Table(t) => Some(t.table.id),
        Rel::Filter { input, .. } | Rel::Project { input, .. } => only_table(input),
        _ => None,
    }
}

/// Replaces each column of `from` by the one at its position in `to`.
fn renumber(e: &mut Expr, from: &[ColId], to: &[ColId]) {
    if let Expr::Column { ordinal, .. } = e {
        *ordinal = from.iter().position(|c| c == ordinal).map_or(*ordinal, |at| to[at]);
    }
    children_mut(e, &mut |child| renumber(child, from, to));
}

/// Refuses locks on rows that an outer join may have made up, as it stands after the conditions above have been heard.
fn check_nullable(rel: &Rel, targets: &[LockRel]) -> Result<()> {
    let Rel::Join { left, right, kind, .. } = rel else {
        // What a subquery locks by itself is its own business.
        if matches!(rel, Rel::Filter { .. } | Rel::Project { .. } | Rel::Sort { .. }) {
            let mut result = Ok(());
            rel.inputs(&mut |input| result = check_nullable(input, targets));
            return result;
        }
        return Ok(());
    };
    let padded: Vec<&Rel> = match kind {
        JoinKind::Left | JoinKind::Anti => vec![&**right],
        JoinKind::Full => vec![&**left, &**right],
        _ => Vec::new(),
    };
    for side in padded {
        let cols: ColSet = side.outputs().into_iter().collect();
        let here = targets.iter().find(|t| t.cols.first().is_some_and(|c| cols.contains(&c.0))).map(|t| t.lock);
        if let Some(lock) = here.or_else(|| pushed_lock(side)) {
            let message = format!("{} cannot be applied to the nullable side of an outer join", lock.clause());
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
    }
    check_nullable(left, targets)?;
    check_nullable(right, targets)
}

/// A lock that a subquery has from the query around it.
fn pushed_lock(rel: &Rel) -> Option<RowLock> {
    if let Rel::Lock { targets, .. } = rel {
        return targets.iter().find(|t| t.pushed).map(|t| t.lock);
    }
    let mut found = None;
    if !matches!(rel, Rel::Join { .. } | Rel::With { .. } | Rel::SetOp { .. }) {
        rel.inputs(&mut |input| found = found.or_else(|| pushed_lock(input)));
    }
    found
}
