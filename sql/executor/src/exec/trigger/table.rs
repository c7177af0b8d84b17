//! The triggers of the table that a statement writes.
//!
//! Statement triggers are those of the relation that the statement names. Row triggers are those of the relation that holds the row, which may be a
//! partition or an inheritance child. Rows come and go with all columns of the table, hidden ones included.

use std::sync::{Arc, OnceLock};

use rustc_hash::FxHashMap;

use super::ignored_columns::ignored_columns;
use super::transition::{self, TransitionTables};
use super::{Firing, queue};
use crate::catalog::descriptor::{Oid, RelationDescriptor, TableDescriptor};
use crate::catalog::names::columns_used;
use crate::catalog::partition::division;
use crate::catalog::trigger::{Trigger, TriggerEvent, TriggerTiming, row_columns};
use crate::error::{Result, SqlError};
use crate::exec::context::{ExecContext, table_of};
use crate::types::Datum;

/// The triggers of one target of one statement.
pub(crate) struct TableTriggers {
    table: Arc<RelationDescriptor>,
    /// The names of the columns that the statement sets.
    assigned: Vec<String>,
    named: Arc<Holder>,
    /// The relation of every row, unless rows lie in several partitions.
    only: Option<Arc<Holder>>,
    partitions: FxHashMap<Oid, Arc<Holder>>,
}

/// A relation with triggers, and how its rows lie in those of the table.
pub(crate) struct Holder {
    pub relation: Arc<RelationDescriptor>,
    /// The position of each of its visible columns.
    positions: Vec<usize>,
    /// The positions of virtual columns, which are NULL to triggers.
    virtual_columns: Vec<usize>,
    /// For each trigger, whether its `UPDATE OF` list lets the statement fire it.
    is_concerned: Vec<bool>,
    /// For each event, the columns that its triggers do not read.
    ignored: [OnceLock<Vec<String>>; TriggerEvent::ALL.len()],
}

/// What BEFORE or INSTEAD OF triggers made of a row.
pub(crate) enum Verdict<'h> {
    /// A trigger returned NULL.
    Skip,
    /// The change goes on, with the last trigger that fired.
    Proceed(Option<&'h Trigger>),
}

impl Holder {
    fn new(relation: Arc<RelationDescriptor>, table: &RelationDescriptor, assigned: &[String]) -> Result<Arc<Self>> {
        let stored = table_of(table)?;
        let position = |name: &str| stored.columns.iter().position(|column| column.name == name);
        let positions = match relation.id == table.id {
            true => (0..stored.columns.len()).filter(|at| !stored.columns[*at].hidden).collect(),
            false => row_columns(&relation).filter_map(|column| position(&column.name)).collect(),
        };
        let recomputes_all = relation.triggers.list.iter().any(|t| t.for_each_row && t.is(TriggerTiming::Before, TriggerEvent::Update));
        let is_updated = |name: &String| assigned.contains(name) || is_recomputed(stored, name, assigned, recomputes_all);
        let is_concerned = relation.triggers.list.iter().map(|t| t.columns.is_empty() || t.columns.iter().any(is_updated)).collect();
        let virtual_columns = (0..stored.columns.len()).filter(|at| stored.columns[*at].is_virtual).collect();
        Ok(Arc::new(Holder { relation, positions, virtual_columns, is_concerned, ignored: Default::default() }))
    }

    fn triggers(&self, timing: TriggerTiming, event: TriggerEvent, for_each_row: bool) -> impl Iterator<Item = &Trigger> + Send {
        let all = self.relation.triggers.list.iter().zip(&self.is_concerned);
        all.filter_map(move |(trigger, is_concerned)| {
            let fits = trigger.for_each_row == for_each_row && trigger.is(timing, event);
            (fits && (*is_concerned || event != TriggerEvent::Update)).then_some(trigger)
        })
    }

    /// Whether it has a BEFORE ROW trigger for the event.
    pub(crate) fn has_before_row(&self, event: TriggerEvent) -> bool {
        self.triggers(TriggerTiming::Before, event, true).next().is_some()
    }

    fn ignores(&self, column: &str, event: TriggerEvent, cx: &ExecContext<'_>) -> bool {
        self.ignored[event as usize].get_or_init(|| ignored_columns(&self.relation, event, &cx.catalog)).iter().any(|name| name == column)
    }

    fn visible(&self, row: &[Datum]) -> Vec<Datum> {
        self.positions.iter().map(|at| if self.virtual_columns.contains(at) { Datum::Null } else { row[*at].clone() }).collect()
    }

    /// Queues the AFTER ROW triggers for a row that was written.
    pub(crate) async fn after_row(
        &self,
        event: TriggerEvent,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let mut rows = None;
        for trigger in self.triggers(TriggerTiming::After, event, true) {
            let (old, new) = rows.get_or_insert_with(|| (old.map(|row| self.visible(row)), new.map(|row| self.visible(row))));
            let firing = Firing { relation: &self.relation, trigger, event, old: old.as_deref(), new: new.as_deref() };
            if firing.is_due(cx).await? {
                queue::push(&firing, cx)?;
            }
        }
        Ok(())
    }
}

/// Whether an UPDATE computes the generated column `name` anew. `all`: a BEFORE trigger may change any of its inputs.
fn is_recomputed(table: &TableDescriptor, name: &str, assigned: &[String], all: bool) -> bool {
    let is_assigned = |id: &u32| table.column(*id).is_some_and(|column| assigned.contains(&column.name));
    let generated = table.column_named(name).and_then(|column| column.generated.as_deref());
    generated.is_some_and(|text| all || columns_used(text, &table.columns).iter().any(is_assigned))
}

impl TableTriggers {
    /// For the target of a statement that sets the columns with the ids `assigned`.
    pub fn new(table: &Arc<RelationDescriptor>, assigned: &[u32], cx: &ExecContext<'_>) -> Result<Self> {
        let stored = table_of(table)?;
        let assigned: Vec<String> = assigned.iter().filter_map(|id| stored.column(*id)).map(|column| column.name.clone()).collect();
        let holder = |id: Oid| Holder::new(cx.catalog.relations.get(&id).unwrap_or(table).clone(), table, &assigned);
        let named = holder(table.triggers.named.unwrap_or(table.id))?;
        let only = match &table.partitioned {
            Some(_) => (named.relation.id != table.id && division(table, named.relation.id).is_none()).then(|| named.clone()),
            None if named.relation.id == table.id => Some(named.clone()),
            None => Some(holder(table.id)?),
        };
        Ok(TableTriggers { table: table.clone(), assigned, named, only, partitions: FxHashMap::default() })
    }

    /// Whether the triggers of the named relation, and those of a row's `holder`, do not read a column.
    pub fn ignore(&self, column: &str, holder: Option<&Holder>, event: TriggerEvent, cx: &ExecContext<'_>) -> bool {
        [&*self.named].into_iter().chain(holder.or(self.only.as_deref())).all(|holder| holder.ignores(column, event, cx))
    }

    /// Whether the triggers of a row depend on the number of its partition.
    pub(crate) fn differ_by_partition(&self) -> bool {
        self.only.is_none() && self.table.triggers.in_partitions
    }

    /// The relation whose row triggers fire for a row in the partition `number`. `None`: no trigger fires.
    pub fn holder(&mut self, number: Option<&Datum>, cx: &ExecContext<'_>) -> Result<Option<Arc<Holder>>> {
        let (Some(partitioned), Some(Datum::Int4(number))) =
            (self.table.partitioned.as_ref().filter(|_| self.differ_by_partition()), number)
        else {
            return Ok(self.only.clone());
        };
        let is_accepted = self.table.within.is_empty() || self.table.within.contains(number);
        let Some(part) = partitioned.leaf(*number).filter(|_| is_accepted) else { return Ok(None) };
        if !self.partitions.contains_key(&part.relation) {
            self.partitions.insert(part.relation, Holder::new(cx.relation(part.relation)?, &self.table, &self.assigned)?);
        }
        Ok(self.partitions.get(&part.relation).cloned())
    }

    /// Fires the BEFORE STATEMENT triggers, unless the statement has fired them for another of its targets.
    pub(crate) async fn before_statement(&self, event: TriggerEvent, cx: &mut ExecContext<'_>) -> Result<()> {
        let relation = &self.named.relation;
        let mut triggers = self.named.triggers(TriggerTiming::Before, event, false).peekable();
        if triggers.peek().is_none() || cx.state.triggers.begun.contains(&(relation.id, event)) {
            return Ok(());
        }
        cx.state.triggers.begun.push((relation.id, event));
        for trigger in triggers {
            let firing = Firing { relation, trigger, event, old: None, new: None };
            if firing.is_due(cx).await? {
                firing.call(&[], TransitionTables::default(), cx).await?;
            }
        }
        Ok(())
    }

    /// Queues the AFTER STATEMENT triggers.
    pub(crate) async fn after_statement(&self, event: TriggerEvent, cx: &mut ExecContext<'_>) -> Result<()> {
        for trigger in self.named.triggers(TriggerTiming::After, event, false) {
            let firing = Firing { relation: &self.named.relation, trigger, event, old: None, new: None };
            if firing.is_due(cx).await? {
                queue::push(&firing, cx)?;
            }
        }
        Ok(())
    }

    /// Fires the BEFORE ROW triggers of a table, or the INSTEAD OF triggers of a view. Each gets `new` as the one before has left it.
    pub(crate) async fn before_row<'h>(
        &self,
        holder: &'h Holder,
        event: TriggerEvent,
        old: Option<&[Datum]>,
        mut new: Option<&mut [Datum]>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Verdict<'h>> {
        let timing = if holder.relation.triggers.replaces(event) { TriggerTiming::InsteadOf } else { TriggerTiming::Before };
        let mut triggers = holder.triggers(timing, event, true).peekable();
        if triggers.peek().is_none() {
            return Ok(Verdict::Proceed(None));
        }
        let (old, mut last) = (old.map(|row| holder.visible(row)), None);
        for (at, trigger) in triggers.enumerate() {
            if let Some(new) = new.as_mut().filter(|_| at == 0 || event == TriggerEvent::Update) {
                // Generated columns are computed after the triggers. In an UPDATE, no trigger sees what another has put there.
                let columns = table_of(&self.table)?.columns.iter().zip(new.iter_mut());
                columns.filter(|(column, _)| column.generated.is_some() && !column.hidden).for_each(|(_, value)| *value = Datum::Null);
            }
            let proposed = new.as_deref().map(|row| holder.visible(row));
            let firing = Firing { relation: &holder.relation, trigger, event, old: old.as_deref(), new: proposed.as_deref() };
            if !firing.is_due(cx).await? {
                continue;
            }
            let Some(returned) = firing.call(&self.assigned, TransitionTables::default(), cx).await? else { return Ok(Verdict::Skip) };
            if let Some(new) = &mut new {
                if returned.len() != holder.positions.len() {
                    return Err(SqlError::internal("a trigger has returned a row of another relation"));
                }
                holder.positions.iter().zip(returned).for_each(|(at, value)| new[*at] = value);
            }
            last = Some(trigger);
        }
        Ok(Verdict::Proceed(last))
    }

    /// Adds a change to the transition tables that the triggers of the named relation ask for.
    pub fn capture(&self, event: TriggerEvent, old: Option<&[Datum]>, new: Option<&[Datum]>, cx: &mut ExecContext<'_>) -> Result<()> {
        let triggers = || self.named.relation.triggers.list.iter().filter(|trigger| trigger.events.contains(&event));
        let old = old.filter(|_| triggers().any(|trigger| trigger.old_table.is_some()));
        let new = new.filter(|_| triggers().any(|trigger| trigger.new_table.is_some()));
        transition::capture(self.named.relation.id, event, [old, new].map(|row| row.map(|row| self.named.visible(row))), cx)
    }
}
