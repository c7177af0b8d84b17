//! The columns that a statement only tests for NULL, or that the source of an UPDATE or DELETE reads only because it yields whole rows. Their large values
//! are not loaded.
//!
//! Where the analysis is in doubt, a column counts as used. CTEs are outside of it, and load all values that they read.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::catalog::backup::storage_of;
use crate::catalog::descriptor::{IndexDescriptor, Oid, TableDescriptor};
use crate::catalog::large_values;
use crate::catalog::names::columns_used;
use crate::exec::walk;
use crate::plan::expr::Expr;
use crate::plan::node::{Delete, JoinKind, Node, Plan, RowChecks, Scan, Update};

/// Columns, each with the storage of its table.
#[derive(Debug)]
pub(crate) struct Unused(Vec<(Oid, u32)>);

/// For each position of a row, the column of the table whose value stands there.
type Origins = Vec<Option<u32>>;

/// What a statement computes from a row of its source.
struct Computed<'p> {
    old: Vec<&'p Expr>,
    /// These see new values in the positions that are `assigned`.
    new: Vec<&'p Expr>,
    assigned: &'p [usize],
}

impl Unused {
    pub(super) fn contains(&self, key: &[u8], column: u32) -> bool {
        storage_of(key).is_some_and(|storage| self.0.contains(&(storage, column)))
    }

    /// For a plan that writes nothing.
    pub fn of_query(plan: &Plan) -> Option<Arc<Unused>> {
        let mut candidates = BTreeSet::new();
        if walk::any_node(plan, &mut tests_for_null) {
            walk::any_node(plan, &mut |part| {
                if let Node::Scan(scan) | Node::LookupJoin { lookup: scan, .. } = &part.node
                    && let Some(table) = scan.table.table()
                {
                    let large = large_values::columns(table).into_iter().filter(|id| scan.columns.contains(id));
                    candidates.extend(large.map(|id| (table.storage_id, id)));
                }
                false
            });
        }
        let (candidates, mut unused) = (Vec::from_iter(candidates), Vec::new());
        for of_table in candidates.chunk_by(|a, b| a.0 == b.0) {
            let mut flow = Flow { storage: of_table[0].0, used: BTreeSet::new(), outer: BTreeSet::new() };
            // The first pass finds the positions that subqueries and lateral inputs read.
            for _ in 0..2 {
                let output = flow.plan(plan);
                flow.used.extend(output.into_iter().flatten());
            }
            unused.extend(of_table.iter().filter(|(_, id)| !flow.used.contains(id)));
        }
        (!unused.is_empty()).then(|| Arc::new(Unused(unused)))
    }

    /// `ordinals`: the columns that are set. `touched`: for each kept index, whether its entries may change.
    pub fn of_update(update: &Update, ordinals: &[usize], touched: &[bool]) -> Option<Arc<Unused>> {
        Self::of_assignments(update, ordinals, ordinals, touched)
    }

    /// For an UPDATE or DELETE that writes row by row. `is_ignored`: whether the triggers do without the column of this name.
    pub(crate) fn of_row_writer(plan: &Plan, is_ignored: impl Fn(&str) -> bool) -> Option<Arc<Unused>> {
        let (table, unused) = match &plan.node {
            Node::Update(update) => {
                let table = update.table.table()?;
                let is_set = |at: &usize| update.assignments.iter().any(|(id, _)| *id == table.columns[*at].id);
                let ordinals: Vec<usize> = (0..table.columns.len()).filter(is_set).collect();
                // A trigger can change any indexed column, and undo any assignment.
                (table, Self::of_assignments(update, &ordinals, &[], &vec![true; table.kept_indexes().count()])?)
            }
            Node::Delete(delete) => (delete.table.table()?, Self::of_delete(delete)?),
            _ => return None,
        };
        let columns = unused.0.iter().filter_map(|(_, id)| table.column(*id));
        Self::of_columns(table, columns.filter(|column| is_ignored(&column.name)).map(|column| column.id))
    }

    /// For a reader of keys.
    pub fn all(table: &TableDescriptor) -> Option<Arc<Unused>> {
        Self::of_columns(table, large_values::columns(table).into_iter())
    }

    /// The columns that the table's indexes, checks and generated columns read.
    pub(crate) fn used_by_writer(table: &TableDescriptor, checks: &RowChecks) -> BTreeSet<u32> {
        let used = table.kept_indexes().flat_map(|index| index_columns(table, index)).collect();
        let mut flow = Flow { storage: table.storage_id, used, outer: BTreeSet::new() };
        let exprs = checks.generated.iter().map(|(_, expr)| expr).chain(checks.predicates.iter().map(|(_, expr)| expr));
        let exprs: Vec<&Expr> = exprs.chain(checks.checks.iter().map(|(_, expr)| expr)).collect();
        flow.read(&exprs, &[&table.columns.iter().map(|column| Some(column.id)).collect()]);
        flow.used
    }

    pub(super) fn of_columns(table: &TableDescriptor, ids: impl Iterator<Item = u32>) -> Option<Arc<Unused>> {
        let columns: Vec<_> = ids.map(|id| (table.storage_id, id)).collect();
        (!columns.is_empty()).then(|| Arc::new(Unused(columns)))
    }

    /// `replaced`: those of `ordinals` whose old values the new row cannot have.
    fn of_assignments(update: &Update, ordinals: &[usize], replaced: &[usize], touched: &[bool]) -> Option<Arc<Unused>> {
        let table = update.table.table()?;
        // A row that moves takes its values along.
        if may_move(update, table, ordinals) {
            return None;
        }
        let checks = &update.checks;
        let of_old = update.assignments.iter().chain(&checks.predicates).map(|(_, expr)| expr);
        let old = of_old.chain(checks.generated.iter().map(|(_, expr)| expr)).collect();
        let new = update.returning.iter().flatten().chain(checks.checks.iter().map(|(_, expr)| expr)).collect();
        let indexes = table.kept_indexes().zip(touched).filter(|(index, touched)| **touched || !is_plain(index));
        Self::of(
            table,
            &update.source,
            Computed { old, new, assigned: replaced },
            indexes.flat_map(|(index, _)| index_columns(table, index)).collect(),
        )
    }

    pub fn of_delete(delete: &Delete) -> Option<Arc<Unused>> {
        let table = delete.table.table()?;
        let computed = table.columns.iter().filter(|column| column.index_expression).filter_map(|column| column.generated.as_ref());
        let texts = computed.chain(table.indexes.iter().filter_map(|index| index.predicate.as_ref()));
        // An expression may name the whole row.
        let named = texts.map(|text| Some(columns_used(text, &table.columns)).filter(|_| !names_row(text, &delete.table.name)));
        let named: Vec<Vec<u32>> = named.collect::<Option<_>>()?;
        let used = table.kept_indexes().flat_map(|index| index_columns(table, index)).chain(named.into_iter().flatten());
        let computed = Computed { old: delete.returning.iter().flatten().collect(), new: Vec::new(), assigned: &[] };
        Self::of(table, &delete.source, computed, used.collect())
    }

    fn of(table: &TableDescriptor, source: &Plan, computed: Computed<'_>, used: BTreeSet<u32>) -> Option<Arc<Unused>> {
        let mut columns = Some(large_values::columns(table)).filter(|columns| !columns.is_empty())?;
        let mut flow = Flow { storage: table.storage_id, used, outer: BTreeSet::new() };
        // The first pass finds the positions that subqueries and lateral inputs read.
        for _ in 0..2 {
            let row = flow.plan(source);
            flow.read(&computed.old, &[&row]);
            let new_row = row.iter().enumerate().map(|(at, origin)| origin.filter(|_| !computed.assigned.contains(&at))).collect();
            flow.read(&computed.new, &[&new_row]);
            let is_in_place = |id: u32| table.columns.iter().zip(&row).any(|(column, origin)| column.id == id && *origin == Some(id));
            columns.retain(|id| is_in_place(*id) && !flow.used.contains(id));
        }
        Self::of_columns(table, columns.into_iter())
    }
}

/// Whether a node tests a column of variable length for NULL.
fn tests_for_null(plan: &Plan) -> bool {
    let is_test = |part: &Expr| matches!(part, Expr::IsNull { input, .. } if matches!(**input, Expr::Column { ty, .. } if ty.len() < 0));
    let mut found = false;
    walk::for_each_expr(plan, &mut |expr| found |= walk::any(expr, &mut |part| is_test(part)));
    found
}

fn names_row(text: &str, table: &str) -> bool {
    text.contains('*') || text.contains(table)
}

/// Whether an index serves no constraint, which might compare old and new values.
fn is_plain(index: &IndexDescriptor) -> bool {
    !index.unique && index.exclusion.is_none() && index.deferrable.is_none()
}

fn index_columns<'t>(table: &TableDescriptor, index: &'t IndexDescriptor) -> impl Iterator<Item = u32> + 't {
    let is_primary = index.id == table.primary.id;
    let values = index.include.iter().chain(index.exclusion.iter().flat_map(|exclusion| &exclusion.beside));
    index.keys.iter().map(|key| key.column).chain(index.beside.iter().chain(values.filter(move |_| !is_primary)).copied())
}

/// Whether an update may give a row another primary key.
fn may_move(update: &Update, table: &TableDescriptor, ordinals: &[usize]) -> bool {
    let mut changed = ordinals.to_vec();
    for _ in &update.checks.generated {
        for (ordinal, expr) in &update.checks.generated {
            let is_changed = |part: &Expr| matches!(part, Expr::Column { ordinal, .. } if changed.contains(ordinal));
            if !changed.contains(ordinal) && walk::any(expr, &mut |part| is_changed(part)) {
                changed.push(*ordinal);
            }
        }
    }
    let region_key = update.table.region_key().map_or(&[][..], |(_, key)| &key.columns);
    changed
        .iter()
        .filter_map(|ordinal| table.columns.get(*ordinal))
        .any(|column| region_key.contains(&column.id) || table.primary.keys.iter().any(|key| key.column == column.id))
}

/// Follows the table's columns through a plan.
struct Flow {
    storage: Oid,
    used: BTreeSet<u32>,
    /// The positions that any expression reads of an outer row.
    outer: BTreeSet<usize>,
}

impl Flow {
    fn scan(&mut self, scan: &Scan) -> Origins {
        let table = scan.table.table().filter(|table| table.storage_id == self.storage);
        // The executor may compare the bounds with the row itself: after a lock, or in a join that changes its method.
        let indexes = table.iter().flat_map(|table| &table.indexes).filter(|index| index.id == scan.index && !scan.ranges.is_empty());
        self.used.extend(indexes.flat_map(|index| &index.keys).map(|key| key.column));
        scan.columns.iter().map(|column| table.map(|_| *column)).collect()
    }

    /// Notes that `exprs` are evaluated over one of `rows`.
    fn read(&mut self, exprs: &[&Expr], rows: &[&Origins]) {
        let (mut ordinals, mut subqueries) = (Vec::new(), Vec::new());
        for expr in exprs {
            let mut is_tested = false;
            walk::any(expr, &mut |part| {
                // The operand comes right after its test, and a placeholder is not NULL either.
                let is_operand = std::mem::replace(&mut is_tested, matches!(part, Expr::IsNull { .. }));
                match part {
                    Expr::Column { ordinal, .. } if !is_operand => ordinals.push(*ordinal),
                    Expr::Outer { ordinal, .. } => _ = self.outer.insert(*ordinal),
                    Expr::Subquery { plan, .. } => subqueries.push(plan.clone()),
                    _ => {}
                }
                false
            });
        }
        for plan in subqueries {
            let output = self.plan(&plan);
            self.used.extend(output.into_iter().flatten());
        }
        let read = ordinals.iter().chain(&self.outer).flat_map(|ordinal| rows.iter().filter_map(|row| *row.get(*ordinal)?));
        self.used.extend(read);
    }

    /// The origins of a plan's output.
    fn plan(&mut self, plan: &Plan) -> Origins {
        let inputs = walk::inputs(plan).into_iter().map(|(input, _)| stacker::maybe_grow(128 << 10, 1 << 20, || self.plan(input)));
        let mut inputs: Vec<Origins> = inputs.collect();
        if let Node::Scan(scan) | Node::LookupJoin { lookup: scan, .. } = &plan.node {
            inputs.push(self.scan(scan));
        }
        let mut row = inputs.concat();
        if let Node::LockRows { targets, .. } = &plan.node {
            for target in targets.iter().filter(|target| target.table.table().is_some_and(|table| table.storage_id == self.storage)) {
                target.columns.iter().for_each(|(ordinal, id)| row.get_mut(*ordinal).into_iter().for_each(|origin| *origin = Some(*id)));
                self.used.extend(target.decisive.iter().filter_map(|ordinal| *row.get(*ordinal)?));
            }
        }
        let mut exprs = Vec::new();
        walk::for_each_expr(plan, &mut |expr| exprs.push(expr));
        exprs.retain(|expr| !matches!((&plan.node, expr), (Node::Project { .. }, Expr::Column { .. })));
        self.read(&exprs, &inputs.iter().chain([&row]).collect::<Vec<_>>());
        self.output(plan, inputs, row)
    }

    /// `row`: the concatenation of the node's `inputs`.
    fn output(&mut self, plan: &Plan, inputs: Vec<Origins>, row: Origins) -> Origins {
        match &plan.node {
            Node::Project { exprs, .. } => {
                exprs.iter().map(|expr| if let Expr::Column { ordinal, .. } = expr { *row.get(*ordinal)? } else { None }).collect()
            }
            Node::Scan(scan) if scan.aggregate.is_none() => row,
            // They read their input only through their expressions.
            Node::Scan(_) | Node::Aggregate(_) => vec![None; plan.columns.len()],
            Node::Filter { .. } | Node::Sort { .. } | Node::Limit { .. } | Node::LockRows { .. } => row,
            Node::HashJoin { kind, .. } | Node::MergeJoin { kind, .. } | Node::LookupJoin { kind, .. } | Node::NestedLoop { kind, .. } => {
                if matches!(kind, JoinKind::Semi | JoinKind::Anti) {
                    inputs.into_iter().next().unwrap_or_default()
                } else {
                    row
                }
            }
            _ => {
                self.used.extend(row.into_iter().flatten());
                vec![None; plan.columns.len()]
            }
        }
    }
}
