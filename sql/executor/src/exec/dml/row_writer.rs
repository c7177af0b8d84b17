//! Changes one row at a time, with its triggers: for re-entrant statements, COPY and foreign key actions.
//!
//! Code of users runs first: BEFORE triggers, policies, checks, index expressions. Only then are the unique keys read and the row's image compared (Q3),
//! and nothing runs between that and the write.

use std::borrow::Cow;
use std::sync::Arc;

use meridian_txn::api::LockStrength;

use super::checks::{check_constraints, check_views, must_stay_in_partition};
use super::effects::{Change, Driver, RowRules};
use super::key_locks::KeyLocks;
use super::pipeline::LockedKeys;
use super::reentry::must_be_unchanged;
use super::writer::TableWriter;
use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::partition::with_rows;
use crate::catalog::trigger::Trigger;
use crate::catalog::trigger::TriggerEvent::{self, Delete, Insert, Update};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::ExecContext;
use crate::exec::trigger::{Holder, TableTriggers, Verdict};
use crate::exec::{fk, subquery};
use crate::plan::node::RowChecks;
use crate::plan::update_lock::UpdatedBy;
use crate::types::Datum;

/// Writes the rows of one target of one statement.
pub(crate) struct RowWriter {
    pub relation: Arc<RelationDescriptor>,
    /// `None` for a view, whose INSTEAD OF triggers take the rows.
    pub table: Option<Arc<TableWriter>>,
    pub triggers: TableTriggers,
    locked: LockedKeys,
}

/// Whether the relation is a view that stands for a table ([`crate::catalog::trigger::view_as_target`]).
pub(crate) fn is_view(relation: &RelationDescriptor) -> bool {
    TriggerEvent::ALL.into_iter().any(|event| relation.triggers.replaces(event))
}

impl RowWriter {
    /// `assigned`: the ids of the columns that the statement sets.
    pub fn new(
        relation: &Arc<RelationDescriptor>,
        table: Option<Arc<TableWriter>>,
        assigned: &[u32],
        cx: &ExecContext<'_>,
    ) -> Result<Self> {
        let triggers = TableTriggers::new(relation, assigned, cx)?;
        Ok(RowWriter { relation: relation.clone(), table, triggers, locked: LockedKeys::default() })
    }

    /// Locks the unique keys of the next new rows in one round, instead of one round for each row.
    pub(crate) async fn lock_ahead(&mut self, rows: &[&[Datum]], cx: &mut ExecContext<'_>) -> Result<()> {
        self.locked.ahead.clear();
        if rows.len() < 2 {
            return Ok(());
        }
        let Some(writer) = self.table.as_ref().filter(|_| !self.relation.triggers.may_change_rows(Insert)) else { return Ok(()) };
        if self.relation.region_key().is_some() {
            // This locks the parents, so that each row finds its own without a request.
            fk::region_key::place_new(&self.relation, &mut rows.iter().map(|row| row.to_vec()).collect::<Vec<_>>(), cx).await?;
        }
        let mut keys = Vec::new();
        for row in rows {
            let unique = writer.layouts.iter().filter(|layout| layout.is_arbiter(row) && !(layout.primary && writer.hidden_key));
            // A key that is not computed yet, or is too long, is left to its row.
            let complete = unique.filter(|layout| layout.keys.iter().all(|key| !row[key.ordinal].is_null()));
            keys.extend(complete.filter_map(|layout| layout.key(row).ok()));
        }
        KeyLocks { writer, strength: LockStrength::NoKeyUpdate, arbiters: &[] }.take(keys, &mut self.locked.ahead, cx).await.map(drop)
    }

    /// The same for the companions of the rows that are changed next.
    pub(crate) async fn lock_companions_ahead(&mut self, rows: Vec<&[Datum]>, cx: &mut ExecContext<'_>) -> Result<()> {
        if let Some(writer) = &self.table {
            self.locked.ahead = writer.lock_companions(rows, cx).await?;
        }
        Ok(())
    }

    /// The relation whose triggers fire for a new version of a row.
    async fn destination(&mut self, row: &[Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<Option<Arc<Holder>>> {
        let number = match checks.generated.first().filter(|_| self.triggers.differ_by_partition()) {
            Some((_, number)) => Some(subquery::eval_suspending(number, row, cx).await?),
            None => None,
        };
        self.triggers.holder(number.as_ref(), cx)
    }

    /// Inserts a row, and leaves it as it was written. `false`: a trigger has skipped it.
    pub async fn insert(&mut self, row: &mut [Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<bool> {
        if !self.propose(row, checks, cx).await? {
            return Ok(false);
        }
        self.write_new(row, checks, cx).await.map(|()| true)
    }

    /// The first half of [`Self::insert`]: BEFORE triggers, policies, generated columns and checks.
    pub async fn propose(&mut self, row: &mut [Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<bool> {
        if let Some(holder) = self.destination(row, checks, cx).await?
            && !self.before_insert(&holder, row, checks, cx).await?
        {
            return Ok(false);
        }
        if let Some(writer) = &self.table {
            RowRules::new(writer, checks, Driver::RowByRow).complete(&mut [Change::insert(row)], cx).await?;
        }
        Ok(true)
    }

    async fn before_insert(&mut self, holder: &Holder, row: &mut [Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<bool> {
        match self.triggers.before_row(holder, Insert, None, Some(row), cx).await? {
            Verdict::Skip => Ok(false),
            Verdict::Proceed(Some(last)) if holder.relation.partition.is_some() => {
                must_stay_in(holder, last, row, checks, cx).await.map(|()| true)
            }
            Verdict::Proceed(_) => Ok(true),
        }
    }

    /// The second half of [`Self::insert`].
    pub(crate) async fn write_new(&mut self, row: &mut [Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<()> {
        self.store(Change::insert(row), checks, cx).await?;
        self.inserted(row, checks, cx).await
    }

    /// Writes a complete change. The functions of indexes run first, and nothing runs between the comparison of the row's image and the write.
    async fn store(&mut self, change: Change<'_>, checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<()> {
        let Some(writer) = &self.table else { return Ok(()) };
        let (rules, changes) = (RowRules::new(writer, checks, Driver::RowByRow), &mut [change]);
        rules.compute(changes, None, cx).await?;
        if let Some(old) = changes[0].old {
            must_be_unchanged(writer, old, if changes[0].new.is_some() { "updated" } else { "deleted" }, cx).await?;
        }
        self.locked.known.clear();
        rules.store(changes, &mut self.locked, cx).await
    }

    /// What follows the entries of a new row.
    pub async fn inserted(&mut self, row: &[Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<()> {
        self.triggers.capture(Insert, None, Some(row), cx)?;
        if let Some(holder) = self.triggers.holder(row.first(), cx)? {
            holder.after_row(Insert, None, Some(row), cx).await?;
        }
        check_views(&self.relation, checks, row, cx).await
    }

    /// Fires the BEFORE or INSTEAD OF triggers for a change of a row that exists. `false`: a trigger has skipped it.
    async fn before_change(
        &self,
        holder: Option<&Holder>,
        event: TriggerEvent,
        old: &[Datum],
        new: Option<&mut [Datum]>,
        cx: &mut ExecContext<'_>,
    ) -> Result<bool> {
        let Some(holder) = holder else { return Ok(true) };
        if let Some(writer) = self.table.as_ref().filter(|_| holder.has_before_row(event)) {
            must_be_unchanged(writer, old, "updated", cx).await?;
        }
        Ok(matches!(self.triggers.before_row(holder, event, Some(old), new, cx).await?, Verdict::Proceed(_)))
    }

    /// Whether the row lacks a large value that the triggers of its `holder` read.
    fn lacks_value_for(&self, holder: Option<&Holder>, event: TriggerEvent, row: &[Datum], cx: &ExecContext<'_>) -> bool {
        let mut unloaded = self.table.iter().flat_map(|writer| writer.unloaded_columns(row, cx));
        unloaded.any(|column| !self.triggers.ignore(&column.name, holder, event, cx))
    }

    /// Loads the large values that a row lacks, also into its `new` version, which is empty for a deletion.
    async fn load_values(&self, old: &mut Cow<'_, [Datum]>, new: &mut [Datum], cx: &mut ExecContext<'_>) -> Result<()> {
        let Some(writer) = self.table.as_ref().filter(|writer| !writer.unloaded_columns(old, cx).is_empty()) else { return Ok(()) };
        must_be_unchanged(writer, old, if new.is_empty() { "deleted" } else { "updated" }, cx).await?;
        writer.load_placeholders(old.to_mut(), new, cx).await
    }

    /// Replaces the locked row `old`, and leaves `new` as it was written. `false`: a trigger has skipped it.
    pub async fn update(
        &mut self,
        old: &[Datum],
        new: &mut [Datum],
        by: UpdatedBy,
        checks: &RowChecks,
        cx: &mut ExecContext<'_>,
    ) -> Result<bool> {
        let (source, old) = (self.triggers.holder(old.first(), cx)?, &mut Cow::Borrowed(old));
        if self.lacks_value_for(source.as_deref(), Update, old, cx) {
            Box::pin(self.load_values(old, new, cx)).await?;
        }
        if !self.before_change(source.as_deref(), Update, old, Some(new), cx).await? {
            return Ok(false);
        }
        if by == UpdatedBy::Conflict {
            must_stay_in_partition(&self.relation, checks, new, cx)?;
        }
        let destination = self.destination(new, checks, cx).await?;
        match (source, destination) {
            (Some(source), Some(destination)) if source.relation.id != destination.relation.id => {
                Box::pin(self.load_values(old, new, cx)).await?;
                if !Box::pin(self.move_row([&source, &destination], old, new, by, checks, cx)).await? {
                    return Ok(false);
                }
            }
            (holder, _) => {
                self.write_change(old, new, checks, cx).await?;
                if let Some(holder) = holder {
                    holder.after_row(Update, Some(old), Some(new), cx).await?;
                }
            }
        }
        // As in PostgreSQL, a row that MERGE moves to another partition is in the transition tables of DELETE and INSERT.
        if by == UpdatedBy::Merge && self.table.as_ref().is_some_and(|writer| writer.changes_partition(old, new)) {
            self.triggers.capture(Delete, Some(old), None, cx)?;
            self.triggers.capture(Insert, None, Some(new), cx)?;
        } else {
            self.triggers.capture(Update, Some(old), Some(new), cx)?;
        }
        check_views(&self.relation, checks, new, cx).await.map(|()| true)
    }

    /// A row that changes its partition fires the DELETE triggers of one, and the INSERT triggers of the other.
    async fn move_row(
        &mut self,
        [source, destination]: [&Holder; 2],
        old: &[Datum],
        new: &mut [Datum],
        by: UpdatedBy,
        checks: &RowChecks,
        cx: &mut ExecContext<'_>,
    ) -> Result<bool> {
        if !self.before_change(Some(source), Delete, old, None, cx).await? {
            return Ok(false);
        }
        let arrives = self.before_insert(destination, new, checks, cx).await?;
        if arrives {
            self.write_change(old, new, checks, cx).await?;
        } else {
            self.remove(old, checks, cx).await?;
            self.triggers.capture(if by == UpdatedBy::Merge { Delete } else { Update }, Some(old), None, cx)?;
        }
        source.after_row(Delete, Some(old), None, cx).await?;
        if arrives {
            destination.after_row(Insert, None, Some(new), cx).await?;
        }
        Ok(arrives)
    }

    async fn write_change(&mut self, old: &[Datum], new: &mut [Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<()> {
        let Some(writer) = &self.table else { return Ok(()) };
        RowRules::new(writer, checks, Driver::RowByRow).complete(&mut [Change::update(old, new)], cx).await?;
        let old = &mut Cow::Borrowed(old);
        // A row that moves takes its values along.
        if cx.state.written.large.has_placeholders
            && (writer.records_old_values(cx) || writer.primary_key(old)? != writer.primary_key(new)?)
        {
            Box::pin(self.load_values(old, new, cx)).await?;
        }
        self.store(Change::update(old, new), checks, cx).await
    }

    /// Deletes the locked row `old`. `false`: a trigger has skipped it.
    pub async fn delete(&mut self, old: &[Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<bool> {
        let (holder, old) = (self.triggers.holder(old.first(), cx)?, &mut Cow::Borrowed(old));
        if self.lacks_value_for(holder.as_deref(), Delete, old, cx) {
            Box::pin(self.load_values(old, &mut [], cx)).await?;
        }
        if !self.before_change(holder.as_deref(), Delete, old, None, cx).await? {
            return Ok(false);
        }
        self.remove(old, checks, cx).await?;
        self.triggers.capture(Delete, Some(old), None, cx)?;
        if let Some(holder) = holder {
            holder.after_row(Delete, Some(old), None, cx).await?;
        }
        Ok(true)
    }

    async fn remove(&mut self, old: &[Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<()> {
        let old = &mut Cow::Borrowed(old);
        if self.table.as_ref().is_some_and(|writer| writer.needs_deleted_values(cx)) {
            Box::pin(self.load_values(old, &mut [], cx)).await?;
        }
        self.store(Change::delete(old), checks, cx).await
    }
}

/// Fails if the BEFORE INSERT triggers of a partition, `last` the last of them, have moved the row out of it.
async fn must_stay_in(holder: &Holder, last: &Trigger, row: &mut [Datum], checks: &RowChecks, cx: &mut ExecContext<'_>) -> Result<()> {
    let (partition, Some((_, number))) = (&holder.relation, checks.generated.first()) else { return Ok(()) };
    let number = subquery::eval_suspending(number, row, cx).await?;
    let table = partition.partition.as_ref().map(|of| cx.relation(of.table)).transpose()?;
    if table.is_none_or(|table| crate::catalog::partition::holder(&cx.catalog, &table, Some(&number)).id == partition.id) {
        return Ok(());
    }
    if last.parent.is_none() {
        let partition = with_rows(&cx.catalog, partition);
        return check_constraints(&partition, checks, row, cx).await;
    }
    let schema = cx.catalog.schemas.get(&partition.schema).map_or("", |schema| &schema.name);
    Err(SqlError::new(
        SqlState::FEATURE_NOT_SUPPORTED,
        "moving row to another partition during a BEFORE FOR EACH ROW trigger is not supported",
    )
    .detail(format!("Before executing trigger \"{}\", the row was to be in partition \"{schema}.{}\".", last.name, partition.name)))
}
