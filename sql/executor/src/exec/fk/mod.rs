//! Foreign keys.
//!
//! While a statement runs, its writes only leave notes: child rows whose parent must exist, parent keys that vanished. At the end of the
//! statement the notes are worked off: actions (CASCADE, SET NULL, SET DEFAULT) first, round after round until they leave no more parent keys, then
//! the checks. So rows of one statement may refer to each other in any order, as in PostgreSQL. The actions and checks of rows that have AFTER
//! triggers take turns with those triggers row by row ([`in_turn`]). NO ACTION and RESTRICT are checked in the round of their parent.
//!
//! * A child's check is a batched locking read (`KEY SHARE`) of the parent's unique key and row: it sees everything written so far and keeps the parent
//!   there until commit ([`parents`]).
//! * A parent's check or action first asks which keys anybody refers to ([`children`]): mostly that is nobody.
//! * Unique constraints that can be put off are checked along with them ([`unique`]), and exclusion constraints ([`exclude`]).
//! * Unique keys of rows that name their region hold over all regions ([`regional`]).
//! * A foreign key can give its rows their region ([`region_key`]). Parents in `GLOBAL` tables are locked at the gateways ([`global_parents`]).
//! * A foreign key with a PERIOD asks for parents that cover it ([`temporal`]).
//! * A foreign key to one partition sees only that partition's rows ([`partition`]).
//! * Deferred checks go to [`DeferredChecks`] and are made by the session before it commits, or on SET CONSTRAINTS … IMMEDIATE.
//! * Many checks spill, those of a statement and deferred ones alike ([`check_log`], [`spilled_checks`]).

mod actions;
mod check_log;
mod children;
mod combined_children;
pub(crate) mod equality;
pub mod exclude;
pub(in crate::exec) mod global_parents;
mod in_turn;
mod parent_changes;
mod parent_locks;
mod parent_regions;
mod parents;
mod partition;
pub(in crate::exec) mod region_key;
mod region_moves;
pub mod regional;
pub(in crate::exec) mod regional_conflicts;
mod spilled_checks;
pub(crate) mod temporal;
mod unchecked_keys;
mod unique;

use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_clock::thresholds::FOREIGN_KEY_BATCH;
use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use check_log::{CheckLog, CheckQueue};
use exclude::Excluding;
pub(crate) use in_turn::ChecksInTurn;
use in_turn::Turns;
use parent_changes::{ChangeLog, ChangeQueue};
use parents::Parents;
pub(crate) use parents::{check_many_early, check_parents_early, distant_parents};
use spilled_checks::{Deferral, make_for_statement, make_logged, take_due};
use unchecked_keys::UncheckedKeys;
pub(in crate::exec) use unchecked_keys::note_unchecked_key;
pub use unique::UniqueKey;

use super::context::{ExecContext, table_of};
use super::dml::describe::columns_text;
use super::dml::reentry::note_nested_change;
use super::eval::eval;
use super::trigger::{self, TransactionTriggers};
use super::value;
use crate::catalog::descriptor::{Deferrable, ForeignKeyDescriptor, Oid, ReferentialAction, RelationDescriptor, TableDescriptor};
use crate::catalog::partition::{as_table, holder, lineage, reference_name};
use crate::catalog::trigger::TriggerConstraint;
use crate::error::{Result, SqlError, SqlState};
use crate::types::Datum;

/// Rounds of actions that change keys in one statement: a cycle of cascades ends here. Deletions end by themselves.
const ROUNDS_MAX: usize = 1000;

/// A foreign key together with the table that has it.
#[derive(Clone, Debug)]
pub(crate) struct ForeignKey {
    /// The child.
    pub child: Arc<RelationDescriptor>,
    /// Place in the child's list.
    pub index: usize,
}

impl ForeignKey {
    /// The descriptor.
    pub fn descriptor(&self) -> Result<&ForeignKeyDescriptor> {
        table_of(&self.child)?.foreign_keys.get(self.index).ok_or_else(|| SqlError::internal("a foreign key is gone"))
    }

    fn has_period(&self) -> bool {
        self.descriptor().is_ok_and(|key| self.child.options_of_key(key.oid).period)
    }

    /// Whether the child's rows take their region from it.
    fn gives_region(&self) -> bool {
        self.child.region_key().is_some_and(|(index, _)| index == self.index)
    }

    /// The partition that it refers to, unless it refers to a whole table.
    fn referenced_partition(&self) -> Option<Oid> {
        self.child.options_of_key(self.descriptor().ok()?.oid).referenced_partition
    }

    fn timing(&self) -> Option<Timing> {
        let key = self.descriptor().ok()?;
        Some(Timing { oid: key.oid, deferrable: key.deferrable, initially_deferred: key.initially_deferred })
    }
}

/// A check still to be made.
#[derive(Clone, Debug)]
pub(crate) enum Check {
    /// The parent of a child row with these foreign key values must exist.
    ParentExists { key: ForeignKey, values: Vec<Datum> },
    /// No child may refer to these parent key values, unless a parent has them (again).
    NoChildren { key: ForeignKey, values: Vec<Datum> },
    /// No two rows may have these values in the columns of a unique constraint that can be put off.
    Unique { key: UniqueKey, values: Vec<Datum> },
    /// No row in another region may have these values in the columns of a unique index.
    Elsewhere { key: UniqueKey, values: Vec<Datum> },
    /// No other row may exclude this one, of which there are the columns that the constraint needs.
    Exclude { by: Excluding, row: Vec<Datum> },
}

/// A constraint as SET CONSTRAINTS knows it.
struct Timing {
    oid: Oid,
    deferrable: bool,
    initially_deferred: bool,
}

impl Check {
    fn timing(&self) -> Option<Timing> {
        match self {
            Check::ParentExists { key, .. } | Check::NoChildren { key, .. } => key.timing(),
            Check::Unique { key, .. } | Check::Elsewhere { key, .. } => key.timing(),
            Check::Exclude { by, .. } => by.timing(),
        }
    }
}

/// A parent row that was deleted or got another key.
#[derive(Clone, Debug)]
struct ParentChange {
    parent: Arc<RelationDescriptor>,
    old: Vec<Datum>,
    new: Option<Vec<Datum>>,
    /// The number of the last trigger event that precedes its actions.
    after_event: i64,
}

/// Notes of the statement that is running.
#[derive(Debug, Default)]
pub(crate) struct StatementChecks {
    checks: Vec<Check>,
    turns: Turns,
    parents: Parents,
    /// The checks and parents that came before those in memory.
    spilled: CheckLog,
    changes: ChangeLog,
    /// One of `changes` has a new key.
    has_new_keys: bool,
    known: regional::Known,
    /// By foreign key: all the rows that its next action changes, if they are locked already.
    locked_children: FxHashMap<Oid, Vec<(meridian_storage::Key, meridian_txn::api::Got)>>,
    locked_parents: Option<Box<region_key::LockedParents>>,
    /// Rounds of actions that have changed keys.
    rounds: usize,
    /// The last of `changes` is that of the row that was written last.
    is_last_row_changed: bool,
    /// An action has changed or deleted rows, perhaps some that the statement has written.
    has_changed_children: bool,
    unchecked: UncheckedKeys,
}

impl StatementChecks {
    /// Whether the statement has left no work.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.checks.is_empty() && self.parents.is_empty() && self.spilled.is_empty()
    }

    /// The checks that have no turn yet follow this trigger event.
    pub(crate) fn assign_turns(&mut self, event: i64) {
        if !self.checks.is_empty() {
            self.turns.assign(event, self.checks.len());
        }
        self.parents.assign_turns(event);
    }

    /// The actions of the row that was written last wait for this event of it.
    pub(crate) fn put_actions_after(&mut self, event: i64) {
        if let Some(change) = self.changes.last_mut().filter(|_| self.is_last_row_changed) {
            change.after_event = event;
        }
    }

    /// Whether parent keys have changed whose actions have not run.
    pub(crate) fn has_actions(&self) -> bool {
        !self.changes.is_empty()
    }
}

/// Checks put off to the end of the transaction, and what SET CONSTRAINTS said.
/// A savepoint keeps a copy: what is taken back may have made checks that are to be made again.
#[derive(Clone, Debug, Default)]
pub struct DeferredChecks {
    checks: CheckLog,
    /// SET CONSTRAINTS ALL.
    all: Option<bool>,
    /// SET CONSTRAINTS name, by constraint OID.
    named: FxHashMap<Oid, bool>,
    separation: region_key::Separation,
    /// Deferred trigger events, and what running triggers share.
    pub triggers: TransactionTriggers,
}

impl DeferredChecks {
    /// SET CONSTRAINTS ALL DEFERRED (`true`) or IMMEDIATE. The caller runs the checks after IMMEDIATE.
    pub fn set_all(&mut self, deferred: bool) {
        self.all = Some(deferred);
        self.named.clear();
    }
    /// SET CONSTRAINTS … for one constraint.
    pub fn set(&mut self, constraint: Oid, deferred: bool) {
        self.named.insert(constraint, deferred);
    }
    fn is_deferred(&self, check: &Check) -> bool {
        self.puts_off(check.timing())
    }
    fn puts_off(&self, timing: Option<Timing>) -> bool {
        timing.is_some_and(|of| of.deferrable && self.named.get(&of.oid).copied().or(self.all).unwrap_or(of.initially_deferred))
    }
    /// Whether the events of a constraint trigger are deferred at present.
    pub(crate) fn defers_trigger(&self, constraint: &TriggerConstraint) -> bool {
        let timing = |of: Deferrable| Timing { oid: constraint.id, deferrable: true, initially_deferred: of.initially_deferred };
        self.puts_off(constraint.deferrable.map(timing))
    }
    /// Whether anything is put off.
    pub fn is_empty(&self) -> bool {
        self.checks.is_empty() && !self.triggers.has_deferred()
    }
    /// How many checks of keys and exclusion constraints are put off.
    pub(crate) fn key_checks(&self) -> usize {
        self.checks.len()
    }
}

/// Makes all deferred checks (`only_immediate`: those of constraints that are no longer deferred). Called before commit and by SET CONSTRAINTS … IMMEDIATE.
pub async fn run_deferred(only_immediate: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    while !cx.deferred.is_empty() {
        if !cx.deferred.triggers.has_deferred() {
            run_deferred_checks(only_immediate, cx).await?;
        } else {
            cx.txn.begin_statement();
        }
        // Triggers may defer more checks and events.
        let triggers: BoxFuture<'_, Result<()>> = Box::pin(trigger::fire_deferred(!only_immediate, cx));
        triggers.await?;
        if only_immediate {
            break;
        }
    }
    Ok(())
}

async fn run_deferred_checks(only_immediate: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut now = std::mem::take(&mut cx.deferred.checks);
    if only_immediate {
        now = take_due(&mut now.into_queue(), usize::MAX, Deferral::Allowed, cx).await?;
    }
    cx.txn.begin_statement();
    // A child that vanished in the meantime needs no parent: what is checked is the state now.
    let checks: BoxFuture<'_, Result<()>> = Box::pin(make_logged(now, true, cx));
    checks.await?;
    finish_moves(cx).await
}

/// A deferred check may have moved rows to their parent's region. This moves their children, and checks the rest.
async fn finish_moves(cx: &mut ExecContext<'_>) -> Result<()> {
    if cx.state.checks.is_empty() {
        return Ok(());
    }
    let rest: BoxFuture<'_, Result<()>> = Box::pin(trigger::finish_statement(cx));
    rest.await
}

/// The deferred checks of a transaction, which deferred triggers take turns with.
pub(crate) struct DueChecks {
    rest: CheckQueue,
    total: usize,
    made: usize,
    deferral: Deferral,
}

impl DueChecks {
    pub fn take(is_commit: bool, cx: &mut ExecContext<'_>) -> Self {
        let (all, deferral) = (std::mem::take(&mut cx.deferred.checks), if is_commit { Deferral::Over } else { Deferral::Allowed });
        DueChecks { total: all.len(), rest: all.into_queue(), made: 0, deferral }
    }

    /// Makes those of the first `count` checks that are not made yet. Before the commit, those that are still deferred go back to the transaction.
    pub(crate) async fn make_first(&mut self, count: usize, cx: &mut ExecContext<'_>) -> Result<()> {
        let due = count.min(self.total).saturating_sub(self.made);
        if due == 0 {
            return Ok(());
        }
        self.made += due;
        let checks = take_due(&mut self.rest, due, self.deferral, cx).await?;
        cx.txn.begin_statement();
        make_logged(checks, true, cx).await?;
        finish_moves(cx).await
    }
}

/// The notes of another row begin. The events of the last one are all queued.
fn begin_row(cx: &mut ExecContext<'_>) -> Result<()> {
    cx.state.checks.is_last_row_changed = false;
    cx.state.checks.assign_turns(cx.state.triggers.queued_events());
    cx.state.written.spill_if_due(&cx.spill)?;
    spilled_checks::spill_if_due(cx)
}

/// Notes the checks and actions that the change of a row calls for, and keeps its claim in step. An insert has no `old` row, a delete no `new` one.
pub(in crate::exec) fn note_change(
    relation: &Arc<RelationDescriptor>,
    old: Option<&[Datum]>,
    new: Option<&[Datum]>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let table = table_of(relation)?;
    begin_row(cx)?;
    if old.is_none() && relation.by_row().is_some() && cx.deferred.separation.deleted_from.contains(&relation.id) {
        cx.deferred.separation.is_possible = true;
    }
    regional::update_claim(relation, old, new, cx)?;
    if let Some(new) = new {
        changed_references(relation, table, old, new).into_iter().try_for_each(|index| note_child(relation, table, index, new, cx))?;
        unique::note(relation, table, old, new, cx);
        regional::note(relation, table, old, new, cx)?;
        note_excluding(relation, table, old, new, cx)?;
    }
    let Some(old) = old else { return Ok(()) };
    note_nested_change(relation, old, cx)?;
    if let Some(log) = cx.functions.key_changes() {
        log.note(relation, old, new);
    }
    match new {
        _ if table.referenced_by.is_empty() => Ok(()),
        Some(new) => note_updated_parent(relation, table, old, new, cx),
        None => {
            cx.deferred.separation.deleted_from.extend(relation.by_row().map(|_| relation.id));
            note_parent(relation, keys_of(table, old), None, cx)
        }
    }
}

/// The places of the foreign keys whose parent the `new` version of a row may lack.
fn changed_references(
    relation: &RelationDescriptor,
    table: &TableDescriptor,
    old: Option<&[Datum]>,
    new: &[Datum],
) -> SmallVec<[usize; 8]> {
    let (mut before, mut after) = (RowPartitions::default(), RowPartitions::default());
    let is_changed = |index: &usize| {
        let key = &table.foreign_keys[*index];
        let stays = |old: &[Datum]| {
            let leaves_parent = old.first() != new.first() && relation.region_key().is_some_and(|(at, _)| at == *index);
            let is_same = value::equal_rows(&values_of(table, &key.columns, old), &values_of(table, &key.columns, new));
            is_same && !leaves_parent && before.has_key(relation, old, key)
        };
        after.has_key(relation, new, key) && !old.is_some_and(stays)
    };
    (0..table.foreign_keys.len()).filter(is_changed).collect()
}

/// The partitions that one row is in, looked up when the first foreign key of a single partition asks.
#[derive(Default)]
struct RowPartitions(Option<Vec<Oid>>);

impl RowPartitions {
    /// Whether `key` constrains `row`.
    fn has_key(&mut self, relation: &RelationDescriptor, row: &[Datum], key: &ForeignKeyDescriptor) -> bool {
        let find = || match (&relation.partitioned, row.first()) {
            (Some(partitioned), Some(Datum::Int4(number))) => partitioned.leaf(*number).map(|leaf| lineage(relation, leaf.relation)),
            _ => None,
        };
        key.partition().is_none_or(|only| self.0.get_or_insert_with(|| find().unwrap_or_default()).contains(&only))
    }
}

fn note_excluding(
    relation: &Arc<RelationDescriptor>,
    table: &TableDescriptor,
    old: Option<&[Datum]>,
    new: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    temporal::refuse_empty_period(relation, table, new, cx)?;
    let notes = exclude::notes(relation, table, old, new);
    cx.state.checks.checks.extend(notes.into_iter().map(|(by, row)| Check::Exclude { by, row }));
    Ok(())
}

/// Whether a foreign key checks or acts when `row` of `relation` changes. As in PostgreSQL, DISABLE TRIGGER ALL and the replica role switch that off.
fn is_enforced(key: &ForeignKeyDescriptor, relation: &RelationDescriptor, row: &[Datum], cx: &mut ExecContext<'_>) -> bool {
    let holder = if relation.triggers.in_partitions { holder(&cx.catalog, relation, row.first()) } else { relation };
    let is_disabled = holder.triggers.disabled_keys.contains(&key.oid) && !cx.state.triggers.is_internal;
    !is_disabled && !trigger::is_replica(cx)
}

/// Whether a foreign key checks a new `row` of `relation`. A schema change that copies rows keeps those that a NOT VALID key has let stay.
fn needs_parent(key: &ForeignKeyDescriptor, relation: &RelationDescriptor, row: &[Datum], cx: &mut ExecContext<'_>) -> bool {
    let is_exempt = relation.options_of_key(key.oid).not_enforced || cx.state.triggers.is_internal && !key.validated;
    !is_exempt && is_enforced(key, relation, row, cx)
}

fn note_child(
    relation: &Arc<RelationDescriptor>,
    table: &TableDescriptor,
    index: usize,
    row: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let key = &table.foreign_keys[index];
    let is_off = !needs_parent(key, relation, row, cx);
    let gives_region = relation.region_key().is_some_and(|(at, _)| at == index);
    if gives_region && region_key::is_with_parent(relation, row, cx)? || is_off && !gives_region {
        return Ok(());
    }
    let values: SmallVec<[Datum; 2]> = key.columns.iter().map(|id| value_of(table, *id, row)).collect();
    let nulls = values.iter().filter(|v| matches!(v, Datum::Null)).count();
    if nulls > 0 {
        if key.match_full && !is_off && nulls < values.len() {
            let holder = holder(&cx.catalog, relation, row.first());
            return Err(violates(holder, key)
                .detail("MATCH FULL does not allow mixing of null and nonnull key values.")
                .of_relation(&cx.catalog, holder));
        }
        return Ok(());
    }
    cx.deferred.separation.is_possible |= gives_region;
    if is_off {
        // RF1 holds even then.
        let key = ForeignKey { child: relation.clone(), index };
        cx.deferred.checks.extend([Check::ParentExists { key, values: values.into_vec() }]);
    } else {
        cx.state.checks.parents.add(relation, index, &values);
    }
    Ok(())
}

/// Notes an updated row of a table that foreign keys refer to, if its children may have to follow it.
fn note_updated_parent(
    relation: &Arc<RelationDescriptor>,
    table: &TableDescriptor,
    old: &[Datum],
    new: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let keys = referencing(relation, cx)?;
    let moved = keys.iter().any(|key| {
        key.descriptor().is_ok_and(|d| {
            !value::identical_rows(&values_of(table, &d.referenced_columns, old), &values_of(table, &d.referenced_columns, new))
        })
    });
    let changes_region = relation.by_row().is_some() && old.first() != new.first();
    let leaves_children = (changes_region || moved) && keys.iter().any(ForeignKey::gives_region);
    cx.deferred.separation.is_possible |= leaves_children;
    // A child's lock at its gateway names the primary key, whichever key it refers to.
    let is_primary = |column: &crate::catalog::descriptor::ColumnDescriptor| table.primary.keys.iter().any(|key| key.column == column.id);
    let leaves_lock = global_parents::is_global_parent(relation)
        && table.columns.iter().zip(old.iter().zip(new)).any(|(column, (old, new))| is_primary(column) && old != new);
    if partition::leaves_referenced(relation, &keys, old, new, cx)? || moved || leaves_children || leaves_lock {
        note_parent(relation, keys_of(table, old), Some(keys_of(table, new)), cx)?;
    }
    Ok(())
}

fn note_parent(parent: &Arc<RelationDescriptor>, old: Vec<Datum>, new: Option<Vec<Datum>>, cx: &mut ExecContext<'_>) -> Result<()> {
    let after_event = cx.state.triggers.queued_events();
    cx.state.checks.has_new_keys |= new.is_some();
    cx.state.checks.is_last_row_changed = true;
    cx.state.checks.changes.push(ParentChange { parent: parent.clone(), old, new, after_event }, &cx.spill)
}

/// Of a parent that changes only keys are asked about, and a statement may have millions of them.
fn keys_of(table: &TableDescriptor, row: &[Datum]) -> Vec<Datum> {
    let is_key = |id: u32| table.all_indexes().any(|index| index.keys.iter().any(|key| key.column == id));
    table.columns.iter().zip(row).map(|(c, value)| if is_key(c.id) { value.clone() } else { Datum::Null }).collect()
}

/// The foreign keys that refer to a table.
pub(crate) fn referencing(parent: &RelationDescriptor, cx: &ExecContext<'_>) -> Result<Vec<ForeignKey>> {
    let mut keys = Vec::new();
    let mut children: Vec<Oid> = table_of(parent)?.referenced_by.clone();
    children.sort_unstable();
    children.dedup();
    for oid in children {
        let Some(child) = cx.catalog.relations.get(&oid) else { continue };
        for (index, key) in table_of(child)?.foreign_keys.iter().enumerate() {
            if key.referenced_table == parent.id && !child.options_of_key(key.oid).not_enforced {
                keys.push(ForeignKey { child: child.clone(), index });
            }
        }
    }
    Ok(keys)
}

/// The columns of a row, by id.
pub(crate) fn values_of(table: &TableDescriptor, columns: &[u32], row: &[Datum]) -> Vec<Datum> {
    columns.iter().map(|id| value_of(table, *id, row)).collect()
}

fn value_of(table: &TableDescriptor, column: u32, row: &[Datum]) -> Datum {
    table.columns.iter().zip(row).find(|(found, _)| found.id == column).map_or(Datum::Null, |(_, value)| value.clone())
}

/// Works off the notes of a statement.
pub async fn finish_statement(cx: &mut ExecContext<'_>) -> Result<()> {
    // A check that moves rows to their parent's region leaves new notes.
    while !cx.state.checks.is_empty() {
        let checks: BoxFuture<'_, Result<()>> = Box::pin(finish_checks(cx));
        checks.await?;
    }
    Ok(())
}

async fn finish_checks(cx: &mut ExecContext<'_>) -> Result<()> {
    while cx.state.checks.has_actions() {
        run_actions(cx).await?;
    }
    cx.state.checks.rounds = 0;
    let unchecked = std::mem::take(&mut cx.state.checks.unchecked);
    match run_checks(cx).await {
        Err(error) if error.code == SqlState::FOREIGN_KEY_VIOLATION => Err(Box::pin(unchecked.duplicate(cx)).await?.unwrap_or(error)),
        outcome => outcome,
    }
}

/// Runs one round of actions: those of the parent keys that have changed so far.
pub(crate) async fn run_actions(cx: &mut ExecContext<'_>) -> Result<()> {
    Round::take(cx)?.run_before(i64::MAX, cx).await
}

/// The parent changes of one round whose actions have not run, in the order of their rows.
pub(crate) struct Round(ChangeQueue);

impl Round {
    pub fn take(cx: &mut ExecContext<'_>) -> Result<Self> {
        let changes = std::mem::take(&mut cx.state.checks.changes);
        if !changes.is_empty() && cx.state.checks.rounds == ROUNDS_MAX {
            return Err(SqlError::new(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                format!("foreign key actions did not end within {ROUNDS_MAX} rounds"),
            ));
        }
        cx.state.checks.rounds += usize::from(std::mem::take(&mut cx.state.checks.has_new_keys));
        changes.into_queue().map(Round)
    }

    pub fn is_done(&self) -> bool {
        self.0.is_empty()
    }

    /// Runs the actions that precede the trigger event with this number.
    pub async fn run_before(&mut self, event: i64, cx: &mut ExecContext<'_>) -> Result<()> {
        loop {
            let due = self.0.take_before(event)?;
            if due.is_empty() {
                return Ok(());
            }
            cx.cancel.go_on().await?;
            // Actions are statements of their own: they also reach the rows that this one has written.
            cx.state.written.clear();
            // The children are read by plain reads, which must see what the statement wrote.
            cx.txn.begin_statement();
            let affected = cx.state.affected;
            actions::run(due, cx).await?;
            cx.state.affected = affected;
            spilled_checks::spill_if_due(cx)?;
        }
    }
}

/// Makes the checks that are noted so far, or hands them to the transaction.
async fn run_checks(cx: &mut ExecContext<'_>) -> Result<()> {
    if !cx.state.checks.spilled.is_empty() {
        return Box::pin(run_spilled_checks(cx)).await;
    }
    cx.state.checks.turns = Turns::default();
    let (checks, mut parents) = (std::mem::take(&mut cx.state.checks.checks), std::mem::take(&mut cx.state.checks.parents));
    if checks.is_empty() && parents.is_empty() {
        return Ok(());
    }
    cx.state.written.clear();
    let put_off = parents.put_off(cx);
    cx.deferred.checks.extend(put_off.into_iter().map(|(key, values)| Check::ParentExists { key, values }));
    let (deferred, now): (Vec<Check>, Vec<Check>) = checks.into_iter().partition(|check| cx.deferred.is_deferred(check));
    cx.deferred.checks.extend(deferred);
    cx.deferred.checks.spill_if_due(&cx.spill)?;
    // Actions and nested statements may have changed or deleted the rows that the checks are about.
    let may_be_gone = cx.state.routine_calls > 0 || cx.state.checks.has_changed_children;
    if may_be_gone || now.iter().any(|c| matches!(c, Check::NoChildren { .. })) {
        cx.txn.begin_statement();
    }
    make_checks(now, parents, may_be_gone, cx).await
}

async fn run_spilled_checks(cx: &mut ExecContext<'_>) -> Result<()> {
    cx.state.written.clear();
    let mut all = cx.state.checks.take_log().into_queue();
    let now = take_due(&mut all, usize::MAX, Deferral::Allowed, cx).await?;
    drop(all);
    make_for_statement(now, cx).await
}

/// Makes checks. `deferred`: child rows may have gone since the check was noted, so a missing parent is an error only if a child still refers to it.
///
/// The future says itself that it can move between threads: the compiler does not find out for that of a whole session, which has this in it.
fn make_checks<'a>(checks: Vec<Check>, parents: Parents, deferred: bool, cx: &'a mut ExecContext<'_>) -> BoxFuture<'a, Result<()>> {
    Box::pin(make_all_checks(checks, parents, deferred, cx))
}

async fn make_all_checks(checks: Vec<Check>, mut parents: Parents, deferred: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut orphans: Vec<(ForeignKey, Vec<Vec<Datum>>)> = Vec::new();
    let mut unique: Vec<(UniqueKey, Vec<Datum>)> = Vec::new();
    let mut regional: Vec<(UniqueKey, Vec<Datum>)> = Vec::new();
    let mut excluding: Vec<(Excluding, Vec<Vec<Datum>>)> = Vec::new();
    for check in checks {
        match check {
            // The key has been dropped with the table that it refers to.
            Check::ParentExists { key, .. } if deferred && !cx.catalog.relations.contains_key(&key.descriptor()?.referenced_table) => {}
            Check::ParentExists { key, values } => parents.add(&key.child, key.index, &values),
            Check::NoChildren { key, values } => match orphans.iter_mut().find(|(k, _)| k.child.id == key.child.id && k.index == key.index)
            {
                Some((_, all)) => all.push(values),
                None => orphans.push((key, vec![values])),
            },
            Check::Unique { key, values } => unique.push((key, values)),
            Check::Elsewhere { key, values } => regional.push((key, values)),
            Check::Exclude { by, row } => match excluding.iter_mut().find(|(other, _)| other.is(&by)) {
                Some((_, rows)) => rows.push(row),
                None => excluding.push((by, vec![row])),
            },
        }
    }
    for unique in unique.chunks(FOREIGN_KEY_BATCH.get()) {
        unique::check(unique, cx).await?;
    }
    regional::check(&regional, cx).await?;
    for (by, rows) in excluding {
        for rows in rows.chunks(FOREIGN_KEY_BATCH.get()) {
            exclude::check(&by, rows, cx).await?;
        }
    }
    parents.check(deferred, cx).await?;
    if orphans.len() > 1 && regional::has_regions(cx) {
        let asked =
            orphans.iter().map(|(key, values)| Ok((key.clone(), actions::to_child_types(key, values, cx)?))).collect::<Result<Vec<_>>>()?;
        let mut absent = Box::pin(combined_children::are_absent(&asked, false, cx)).await?.into_iter();
        orphans.retain(|_| absent.next() != Some(true));
    }
    for (key, values) in orphans {
        check_no_children(&key, &values, cx).await?;
    }
    Ok(())
}

/// [`Check::NoChildren`] for several keys.
async fn check_no_children(key: &ForeignKey, values: &[Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<()> {
    let child_values = actions::to_child_types(key, values, cx)?;
    if key.has_period() {
        return match Box::pin(temporal::still_needed(key, &child_values, cx)).await? {
            Some(at) => Err(still_referenced(key, &child_values[at], cx).await?),
            None => Ok(()),
        };
    }
    let referred = children::referred(key, &child_values, cx).await?;
    for some in referred.chunks(FOREIGN_KEY_BATCH.get()) {
        // The key may be there again, from another row.
        let some: Vec<Vec<Datum>> = some.iter().map(|at| child_values[*at].clone()).collect();
        if let Some(gone) = parents::missing_parents(key, &some, cx).await?.first() {
            return Err(still_referenced(key, &some[*gone], cx).await?);
        }
    }
    Ok(())
}

fn violates(child: &RelationDescriptor, key: &ForeignKeyDescriptor) -> SqlError {
    SqlError::new(
        SqlState::FOREIGN_KEY_VIOLATION,
        format!("insert or update on table \"{}\" violates foreign key constraint \"{}\"", child.name, key.shown_name()),
    )
    .constraint(key.shown_name())
}

/// The number of the partition that a child row with these values is in, for the error that it gets.
async fn number_of_child(key: &ForeignKey, values: &[Datum], cx: &mut ExecContext<'_>) -> Result<Option<Datum>> {
    if key.child.partitioned.is_none() {
        return Ok(None);
    }
    // The row is one that the statement wrote.
    cx.txn.begin_statement();
    let rows = children::rows(key, &[values.to_vec()], None, cx).await?;
    Ok(rows.into_iter().next().and_then(|row| row.into_iter().next()))
}

/// `23503` of the child's side. `number`: that of the child's partition, if it has any.
pub(crate) fn not_present(key: &ForeignKey, values: &[Datum], number: Option<&Datum>, cx: &ExecContext<'_>) -> Result<SqlError> {
    let descriptor = key.descriptor()?;
    let parent = cx.relation(key.child.referenced_by_key(descriptor))?;
    let child = holder(&cx.catalog, &key.child, number);
    let text = columns_text(child.id, table_of(&key.child)?, &descriptor.columns, values).also_of(parent.id);
    let absent = format!("is not present in table \"{}\".", parent.name);
    Ok(violates(child, descriptor).row_detail(text.map(|key| format!("Key {key} {absent}"))).of_relation(&cx.catalog, child))
}

/// `23503` of the parent's side. `values`: what a child refers to. It is told as the child has it.
async fn still_referenced(key: &ForeignKey, values: &[Datum], cx: &mut ExecContext<'_>) -> Result<SqlError> {
    let descriptor = key.descriptor()?;
    let child = children::rows(key, &[values.to_vec()], None, cx).await?.into_iter().next();
    let values = child.map_or(Ok(values.to_vec()), |row| Ok::<_, SqlError>(values_of(table_of(&key.child)?, &descriptor.columns, &row)))?;
    let parent = cx.relation(descriptor.referenced_table)?;
    let text = columns_text(parent.id, table_of(&parent)?, &descriptor.referenced_columns, &values);
    let number = number_of_parent(key, &parent, &values, cx)?;
    let mut holder = holder(&cx.catalog, &parent, number.as_ref());
    let partition = key.referenced_partition().and_then(|id| as_table(cx.catalog.relations.get(&id)?, &parent));
    let referenced = partition.as_ref().unwrap_or(&parent);
    // The key of a partition need not have the columns that lead to that partition.
    if !lineage(&parent, holder.id).contains(&referenced.id) && partition.is_some() {
        holder = referenced;
    }
    let child = descriptor.relation(&cx.catalog, &key.child);
    let name = if holder.id == referenced.id {
        descriptor.shown_name().to_owned()
    } else {
        reference_name(referenced, holder.id, &key.child, descriptor)
    };
    Ok(SqlError::new(
        SqlState::FOREIGN_KEY_VIOLATION,
        format!("update or delete on table \"{}\" violates foreign key constraint \"{name}\" on table \"{}\"", holder.name, child.name),
    )
    .row_detail(text.also_of(child.id).map(|key| format!("Key {key} is still referenced from table \"{}\".", child.name)))
    .of_relation(&cx.catalog, child)
    .constraint(name))
}

/// The number of the partition that the parent of a child row is in: its key has all columns that decide about it.
fn number_of_parent(
    key: &ForeignKey,
    parent: &Arc<RelationDescriptor>,
    values: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Option<Datum>> {
    if parent.partitioned.is_none() {
        return Ok(None);
    }
    let (descriptor, table, child) = (key.descriptor()?, table_of(parent)?, table_of(&key.child)?);
    let mut row = vec![Datum::Null; table.columns.len()];
    for ((referenced, own), value) in descriptor.referenced_columns.iter().zip(&descriptor.columns).zip(values) {
        if let Some(at) = table.columns.iter().position(|c| c.id == *referenced) {
            let to = table.columns[at].ty;
            let from = child.column(*own).map_or(to, |c| c.ty);
            row[at] = value::cast(value.clone(), from, to, -1, false, &mut cx.eval().functions)?;
        }
    }
    let checks = cx.row_checks(parent)?;
    checks.generated.first().map(|(_, number)| eval(number, &row, &mut cx.eval())).transpose()
}

/// Whether an action needs no rows to be changed.
pub(super) fn is_check(action: ReferentialAction) -> bool {
    matches!(action, ReferentialAction::NoAction | ReferentialAction::Restrict)
}
