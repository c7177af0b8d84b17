//! The stages through which changes pass. They get from routines and from other nodes what the rules in [`super::effects`] need.
//!
//! ```text
//!   complete   the parent's region, policies, generated columns, NOT NULL and CHECK
//!   compute    index expressions and predicates, and from them the effects
//!   lock       companions, stronger row locks, and one round for the unique keys and distant parents of all changes
//!   apply      the effects go to a sink
//! ```
//! Most drivers call [`RowRules::write`]. One that has work between two stages calls them one by one.

use bytes::Bytes;
use meridian_txn::api::LockStrength;

use super::checks::{check_constraints, check_policies};
use super::effects::{Change, Driver, Needs, RowRules};
use super::entry_arena::EntryArena;
use super::key_locks::KeyLocks;
use super::sink::Sink;
use super::writer::{Entry, UniqueKeys};
use crate::error::{Result, SqlError};
use crate::exec::context::ExecContext;
use crate::exec::fk;
use crate::plan::node::{INSERT_POLICY, UPDATE_POLICY};
use crate::types::Datum;

/// The rows up to which a statement locks distant parents together with its unique keys.
const EARLY_PARENT_ROWS_MAX: usize = 64;

/// The keys that a driver has locked already.
#[derive(Default)]
pub(crate) struct LockedKeys {
    /// Unique keys with their present values.
    pub known: UniqueKeys,
    /// Unique keys and companions with their values when they were locked. Nested statements may have written them since.
    pub ahead: UniqueKeys,
    /// [`RowRules::try_lock_new_row`] has sent its round.
    pub has_tried_parents: bool,
    /// The error of that round. The row's own violations come before it.
    pub early_error: Option<SqlError>,
}

impl RowRules<'_> {
    /// All stages, into the transaction's buffer.
    pub async fn write(&self, changes: &mut [Change<'_>], cx: &mut ExecContext<'_>) -> Result<()> {
        self.complete(changes, cx).await?;
        self.compute(changes, None, cx).await?;
        self.store(changes, &mut LockedKeys::default(), cx).await
    }

    /// Completes and checks the new rows.
    pub async fn complete(&self, changes: &mut [Change<'_>], cx: &mut ExecContext<'_>) -> Result<()> {
        if self.driver != Driver::RegionMove && self.writer.relation.region_key().is_some() {
            let rows = changes.iter_mut().filter_map(|change| Some((change.old, change.new.as_deref_mut()?))).collect();
            Box::pin(fk::region_key::place(&self.writer.relation, rows, cx)).await?;
        }
        for change in changes {
            self.check(change, cx).await?;
        }
        Ok(())
    }

    /// [`Self::complete`] for a row that has its region.
    pub async fn check(&self, change: &mut Change<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
        let Some(row) = change.new.as_deref_mut() else { return Ok(()) };
        let policy = if change.old.is_some() { UPDATE_POLICY } else { INSERT_POLICY };
        if self.checks.checks.iter().any(|(name, _)| name == policy) {
            Box::pin(check_policies(policy, self.checks, row, cx)).await?;
        }
        check_constraints(&self.writer.relation, self.checks, row, cx).await
    }

    /// Gives complete changes their effects.
    pub async fn compute(&self, changes: &mut [Change<'_>], mut arena: Option<&mut EntryArena>, cx: &mut ExecContext<'_>) -> Result<()> {
        for change in changes {
            let mut rows = [None, None];
            for (indexed, row) in rows.iter_mut().zip([change.old, change.new.as_deref()]) {
                if let Some(row) = row {
                    *indexed = Some(self.indexed(row, cx).await?);
                }
            }
            change.effects = self.effects(rows[0].as_ref(), rows[1].as_ref(), arena.as_deref_mut())?;
        }
        Ok(())
    }

    /// The entries of a complete new row.
    pub async fn entries_of(&self, row: &[Datum], cx: &mut ExecContext<'_>) -> Result<Vec<Entry>> {
        Ok(self.effects(None, Some(&self.indexed(row, cx).await?), None)?.after)
    }

    /// Locks and applies changes that have their effects.
    pub async fn store(&self, changes: &mut [Change<'_>], locked: &mut LockedKeys, cx: &mut ExecContext<'_>) -> Result<()> {
        let mut sink = if self.may_leave_keys_to_commit(cx) {
            Sink::Unchecked
        } else {
            self.lock(changes, locked, cx).await?;
            Sink::Buffer(&mut locked.known)
        };
        changes.iter_mut().try_for_each(|change| self.apply(change, &mut sink, cx))
    }

    /// Meets the needs of changes that have their effects, and makes room for them in the transaction's buffer.
    pub async fn lock(&self, changes: &mut [Change<'_>], locked: &mut LockedKeys, cx: &mut ExecContext<'_>) -> Result<()> {
        let (writer, has_old_rows) = (self.writer, changes.iter().any(|change| change.old.is_some()));
        if writer.has_companions() && has_old_rows {
            let old = changes.iter_mut().filter(|change| change.old.is_some()).map(|change| &mut change.effects.before).collect();
            Box::pin(writer.use_stored_entries(old, &locked.ahead, cx)).await?;
        }
        let mut needs = Needs::default();
        changes.iter().try_for_each(|change| self.add_needs(change, &mut needs))?;
        if !needs.locks.is_empty() {
            Box::pin(needs.locks.take(writer, cx)).await?;
        }
        if !locked.ahead.is_empty() {
            Box::pin(refresh(&needs.keys, &locked.ahead, &mut locked.known, cx)).await?;
        }
        if !needs.keys.is_empty() {
            let strength = if has_old_rows { LockStrength::Update } else { LockStrength::NoKeyUpdate };
            let locks = KeyLocks { writer, strength, arbiters: &[] };
            if locked.known.is_empty() && !locked.has_tried_parents && self.may_lock_parents_early(changes, &needs.keys, cx) {
                let parents = fk::distant_parents(&writer.relation, changes, cx)?;
                if !parents.is_empty() {
                    Box::pin(locks.try_with_parents(&needs.keys, parents, &mut locked.known, cx)).await?;
                }
            }
            locks.take(needs.keys, &mut locked.known, cx).await?;
        }
        if changes.iter().any(|change| change.new.is_some()) { writer.prepare(cx).await } else { cx.spill_writes().await }
    }

    /// Locks the unique keys and distant parents of a new row before its stages, if all keys are free. Other columns may still be NULL.
    pub async fn try_lock_new_row(&self, row: &mut [Datum], locked: &mut LockedKeys, cx: &mut ExecContext<'_>) -> Result<()> {
        let (changes, mut needs) = (&mut [Change::insert(row)], Needs::default());
        // The stages report such an error, in its turn.
        if self.compute(changes, None, cx).await.and_then(|()| self.add_needs(&changes[0], &mut needs)).is_err() {
            return Ok(());
        }
        let is_distant = |key: &Bytes| cx.txn.topology().is_in_other_region(key) && !cx.reads_optimistically(key);
        if !needs.keys.iter().any(is_distant) {
            return Ok(());
        }
        let parents = fk::distant_parents(&self.writer.relation, changes, cx)?;
        let locks = KeyLocks { writer: self.writer, strength: LockStrength::NoKeyUpdate, arbiters: &[] };
        locked.has_tried_parents = true;
        locks.try_with_parents(&needs.keys, parents, &mut locked.known, cx).await
    }

    /// Whether the parents would take a trip after that of the unique `keys`, and the statement is unlikely to wait for anything in between.
    fn may_lock_parents_early(&self, changes: &[Change<'_>], keys: &[Bytes], cx: &ExecContext<'_>) -> bool {
        let has_parents = self.writer.relation.table().is_some_and(|table| !table.foreign_keys.is_empty());
        let is_first_batch = cx.state.writes_once && cx.state.affected == 0 && matches!(self.driver, Driver::Batches | Driver::WholeInsert);
        let is_small = changes.len() <= EARLY_PARENT_ROWS_MAX;
        has_parents
            && is_first_batch
            && is_small
            && keys.iter().any(|key| cx.txn.topology().is_in_other_region(key) && !cx.reads_optimistically(key))
    }
}

/// Adds those of `keys` that were locked `ahead` to `known`. Only this transaction can have changed them since.
pub(super) async fn refresh(keys: &[Bytes], ahead: &UniqueKeys, known: &mut UniqueKeys, cx: &mut ExecContext<'_>) -> Result<()> {
    for key in keys {
        if let Some(then) = ahead.get(key) {
            known.insert(key.clone(), cx.own_write(key).await?.unwrap_or_else(|| then.clone()));
        }
    }
    Ok(())
}
