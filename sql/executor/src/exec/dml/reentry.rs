//! Statements that run other statements while they write: through triggers, volatile functions, or functions in CHECK constraints and indexes.
//!
//! A nested statement can read and write the table that the outer one is changing. The outer statement is then *re-entrant*:
//!
//! | | rule |
//! |---|---|
//! | Q1 | It writes row by row ([`super::row_by_row`]), so every earlier row is in the transaction's buffer, with its index entries, before a call |
//! | Q2 | Its source has the rows of its snapshot. A locking scan sees later writes too, so it is used only to read the whole source before the first call |
//! | Q3 | It never writes from an image of a row that a nested statement has changed since: `27000` |
//!
//! A function that is declared STABLE or IMMUTABLE does not make its caller re-entrant. If it writes all the same, through a volatile function, it may
//! not write the caller's tables.

use std::collections::VecDeque;

use bytes::Bytes;
use meridian_clock::controls::Control;
use smallvec::SmallVec;

use super::checks::calls_functions;
use super::index_calls::indexes_name_routines;
use super::writer::TableWriter;
use super::written_rows::key_set::KeySet;
use crate::catalog::descriptor::{Oid, RelationDescriptor, TableDescriptor};
use crate::catalog::trigger::TriggerEvent;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::fk::values_of;
use crate::exec::trigger::TableInUse;
use crate::exec::{value, walk};
use crate::functions::Volatility;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::node::{MergeAction, Node, Plan, ProjectSetExpr, RowChecks};
use crate::plan::routine::is_routine;
use crate::types::Datum;

/// Whether a statement that writes is re-entrant, and where its writer stands.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reentry {
    /// The statement is re-entrant.
    pub(crate) is_possible: bool,
    /// It calls a volatile function.
    pub(crate) calls_volatile: bool,
    /// It calls any function of a user.
    pub(crate) calls_routines: bool,
    /// The tables that it writes.
    pub(crate) tables: SmallVec<[Oid; 2]>,
    /// Q2: the writer is reading its whole source, and no nested statement can run meanwhile.
    pub(crate) is_draining: bool,
    /// The input of the `LockRows` that locks the rows which the writer is about to change, and the kind of change.
    pub(crate) target: Option<(usize, TriggerEvent)>,
    /// The position of its own [`NestedChanges`], while it changes rows.
    watch: Option<usize>,
    /// It changes rows that exist.
    changes_rows: bool,
}

/// The rows of a re-entrant statement's tables that nested statements have updated or deleted. The image of such a row can be the same as before.
#[derive(Clone, Debug)]
pub(crate) struct NestedChanges {
    tables: SmallVec<[Oid; 2]>,
    /// Tables and primary keys.
    rows: KeySet,
}

/// Notes an updated or deleted row for the outer statements that write its table.
pub(crate) fn note_nested_change(relation: &RelationDescriptor, old: &[Datum], cx: &mut ExecContext<'_>) -> Result<()> {
    let outer = cx.deferred.triggers.nested_changes.iter_mut().take(cx.state.reentry.watch.unwrap_or(usize::MAX));
    for changes in outer.filter(|changes| changes.tables.contains(&relation.id)) {
        changes.rows.insert(identity(relation, old));
        changes.rows.spill_if_due(&cx.spill)?;
    }
    Ok(())
}

fn identity(relation: &RelationDescriptor, row: &[Datum]) -> Bytes {
    let key = |table: &TableDescriptor| values_of(table, &table.primary.keys.iter().map(|key| key.column).collect::<Vec<_>>(), row);
    let mut encoded = relation.id.to_be_bytes().to_vec();
    value::encode_spill(&relation.table().map(key).unwrap_or_default(), &mut encoded);
    encoded.into()
}

impl Reentry {
    /// For a plan that writes.
    pub fn of(plan: &Plan) -> Self {
        let mut found = Reentry::default();
        walk::any_node(plan, &mut |node| {
            each_routine(node, &mut |function| {
                found.calls_routines = true;
                found.calls_volatile |= function.0.volatility == Volatility::Volatile;
            });
            if checks_of(node).is_some_and(calls_functions) {
                (found.calls_routines, found.is_possible) = (true, true);
            }
            if let Some((table, events)) = target_of(node) {
                found.tables.push(table.id);
                found.changes_rows |= !matches!(node.node, Node::Insert(_));
                found.calls_routines |= indexes_name_routines(table);
                found.is_possible |= events.iter().any(|event| table.triggers.may_fire(*event));
            }
            false
        });
        found.is_possible |= found.calls_volatile;
        found
    }

    /// Declares the statement's tables in use. The caller truncates the list to its former length when the statement ends.
    pub(crate) fn enter(cx: &mut ExecContext<'_>) -> Result<usize> {
        let (reentry, entered) = (&cx.state.reentry, cx.deferred.triggers.in_use.len());
        reentry.tables.iter().try_for_each(|table| refuse_if_batched(*table, cx))?;
        if reentry.is_possible || reentry.calls_routines {
            let is_batched = !reentry.is_possible;
            cx.deferred.triggers.in_use.extend(reentry.tables.iter().map(|table| TableInUse { table: *table, is_batched }));
        }
        if reentry.is_possible && reentry.changes_rows {
            let watches = &mut cx.deferred.triggers.nested_changes;
            watches.push(NestedChanges { tables: reentry.tables.clone(), rows: KeySet::default() });
            cx.state.reentry.watch = Some(watches.len() - 1);
        }
        Ok(entered)
    }

    /// The statement has written its batches, so the triggers of its foreign key actions may write its tables. `entered` is from [`Self::enter`].
    pub(crate) fn end_batches(entered: usize, cx: &mut ExecContext<'_>) {
        cx.deferred.triggers.in_use.iter_mut().skip(entered).for_each(|used| used.is_batched = false);
        Reentry::end_watch(cx);
    }

    /// The statement changes no more rows of its snapshot.
    pub(crate) fn end_watch(cx: &mut ExecContext<'_>) {
        if let Some(watch) = cx.state.reentry.watch.take() {
            cx.deferred.triggers.nested_changes.truncate(watch);
        }
    }
}

/// Calls `visit` with each function of a user that a node itself calls.
fn each_routine(node: &Plan, visit: &mut dyn FnMut(FunctionRef)) {
    let mut note = |function: FunctionRef| {
        if is_routine(function.0) {
            visit(function);
        }
    };
    match &node.node {
        Node::FunctionScan { function, .. } => note(*function),
        Node::Window { calls, .. } => calls.iter().for_each(|call| note(call.function)),
        Node::ProjectSet { exprs, .. } => {
            for expr in exprs {
                if let ProjectSetExpr::Set { function, .. } = expr {
                    note(*function);
                }
            }
        }
        _ => {}
    }
    walk::for_each_expr(node, &mut |expr| {
        walk::any(expr, &mut |part| {
            if let Expr::ExecutorCall { function, .. } = part {
                note(*function);
            }
            false
        });
    });
}

fn checks_of(node: &Plan) -> Option<&RowChecks> {
    match &node.node {
        Node::Insert(insert) => Some(&insert.checks),
        Node::Update(update) => Some(&update.checks),
        Node::Merge(merge) => Some(&merge.checks),
        _ => None,
    }
}

/// Whether a plan calls a volatile function of a user.
pub(super) fn calls_volatile(plan: &Plan) -> bool {
    walk::any_node(plan, &mut |node| {
        let mut found = false;
        each_routine(node, &mut |function| found |= function.0.volatility == Volatility::Volatile);
        found
    })
}

/// The table that a node writes, and its events in the order of their BEFORE STATEMENT triggers.
pub(in crate::exec) fn target_of(node: &Plan) -> Option<(&std::sync::Arc<RelationDescriptor>, SmallVec<[TriggerEvent; 3]>)> {
    use TriggerEvent::{Delete, Insert, Update};
    let (table, [inserts, updates, deletes]) = match &node.node {
        Node::Insert(insert) => (&insert.table, [true, insert.conflict.as_ref().is_some_and(|on| on.update.is_some()), false]),
        Node::Update(update) => (&update.table, [false, true, false]),
        Node::Delete(delete) => (&delete.table, [false, false, true]),
        Node::Merge(merge) => {
            let has = |wanted: fn(&MergeAction) -> bool| merge.clauses.iter().any(|clause| wanted(&clause.action));
            let (inserts, updates) = (has(|a| matches!(a, MergeAction::Insert(_))), has(|a| matches!(a, MergeAction::Update(_))));
            (&merge.table, [inserts, updates, has(|a| matches!(a, MergeAction::Delete))])
        }
        _ => return None,
    };
    let events = [(inserts, Insert), (updates, Update), (deletes, Delete)];
    Some((table, events.into_iter().filter_map(|(happens, event)| happens.then_some(event)).collect()))
}

/// Refuses to write a table that an outer statement is writing in batches.
pub(crate) fn refuse_if_batched(table: Oid, cx: &ExecContext<'_>) -> Result<()> {
    if !cx.deferred.triggers.in_use.iter().any(|used| used.table == table && used.is_batched) {
        return Ok(());
    }
    let message =
        format!("a non-volatile function cannot change table \"{}\" while the calling statement changes it", cx.relation(table)?.name);
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint("Declare the function VOLATILE."))
}

/// Q3: fails if a nested statement has changed the locked row `old`. Messages say that the row was to be `changed`.
pub(super) async fn must_be_unchanged(writer: &TableWriter, old: &[Datum], changed: &str, cx: &mut ExecContext<'_>) -> Result<()> {
    if cx.state.routine_calls == 0 || Control::NestedWrites.is_off() {
        return Ok(());
    }
    let (key, primary) = (writer.primary_key(old)?, &writer.layouts[0]);
    let Some(own) = cx.own_write(&key).await? else { return Ok(()) };
    let nested = cx.state.reentry.watch.and_then(|watch| cx.deferred.triggers.nested_changes.get(watch));
    let is_changed = nested.map_or(Ok(false), |nested| nested.rows.contains(&identity(&writer.relation, old)))?;
    let Some(row) = own.filter(|_| !is_changed) else { return Err(already_modified(changed)) };
    // Both are encoded anew, since a stored row lacks the columns that were added later.
    let is_same = !cx.state.written.large.have_changed(&key, &row)?
        && primary.value(&writer.decode_like(&key, row, old, cx).await?) == primary.value(old);
    if is_same { Ok(()) } else { Err(already_modified(changed)) }
}

/// `27000` for a row that was to be `changed`.
pub(crate) fn already_modified(changed: &str) -> SqlError {
    let message = format!("tuple to be {changed} was already modified by an operation triggered by the current command");
    SqlError::new(SqlState::of("27000"), message)
        .hint("Consider using an AFTER trigger instead of a BEFORE trigger to propagate changes to other rows.")
}

/// Rows that wait for a condition which calls a volatile function: each call must see what the statement has done with the rows before.
#[derive(Default)]
pub(crate) struct WaitingRows(VecDeque<RowBatch>);

impl WaitingRows {
    /// Leaves the first row in `batch` and keeps the others, if the statement calls a volatile function.
    pub(crate) fn keep_rest(&mut self, batch: &mut RowBatch, cx: &ExecContext<'_>) {
        if cx.state.reentry.calls_volatile && batch.len > 1 {
            self.0.extend(batch.rows().skip(1).map(RowBatch::of_row));
            batch.truncate(1);
        }
    }

    pub fn next(&mut self) -> Option<RowBatch> {
        self.0.pop_front()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
