//! The changed parent rows whose foreign key actions have not run, in order. Beyond [`PARENT_CHANGES_IN_MEMORY`] of them, the older ones wait in a temporary file.

use std::collections::VecDeque;
use std::sync::Arc;

use meridian_clock::thresholds::PARENT_CHANGES_IN_MEMORY;

use super::ParentChange;
use crate::catalog::descriptor::RelationDescriptor;
use crate::error::{Result, SqlError};
use crate::exec::spill::{SpillArea, SpillReader, SpillWriter};
use crate::types::Datum;

/// A change in the file: the place of its table, its event, the old row and the new row.
const WIDTH: usize = 4;

/// The changes while a statement adds to them.
#[derive(Debug, Default)]
pub(super) struct ChangeLog {
    spilled: Option<Box<SpillWriter>>,
    tables: Vec<Arc<RelationDescriptor>>,
    /// Never empty if any are spilled.
    newest: Vec<ParentChange>,
}

/// The changes while their actions run.
pub(super) struct ChangeQueue {
    first: VecDeque<ParentChange>,
    spilled: Option<Box<SpillReader>>,
    tables: Vec<Arc<RelationDescriptor>>,
    newest: Vec<ParentChange>,
}

impl ChangeLog {
    pub fn is_empty(&self) -> bool {
        self.newest.is_empty()
    }

    pub fn last_mut(&mut self) -> Option<&mut ParentChange> {
        self.newest.last_mut()
    }

    pub fn push(&mut self, change: ParentChange, area: &SpillArea) -> Result<()> {
        if self.newest.len() == PARENT_CHANGES_IN_MEMORY.get() {
            self.spill(area)?;
        }
        self.newest.push(change);
        Ok(())
    }

    fn spill(&mut self, area: &SpillArea) -> Result<()> {
        let file = match &mut self.spilled {
            Some(file) => file,
            none => none.insert(Box::new(area.create(WIDTH)?)),
        };
        for ParentChange { parent, old, new, after_event } in self.newest.drain(..) {
            let table = self.tables.iter().position(|table| Arc::ptr_eq(table, &parent)).unwrap_or_else(|| {
                self.tables.push(parent);
                self.tables.len() - 1
            });
            let record = |row: Vec<Datum>| Datum::Record(row.into());
            file.push(&[Datum::Int8(table as i64), Datum::Int8(after_event), record(old), new.map_or(Datum::Null, record)])?;
        }
        Ok(())
    }

    pub(crate) fn into_queue(self) -> Result<ChangeQueue> {
        let spilled = self.spilled.map(|file| file.finish().map(Box::new)).transpose()?;
        let mut queue = ChangeQueue { first: VecDeque::new(), spilled, tables: self.tables, newest: self.newest };
        queue.refill()?;
        Ok(queue)
    }
}

impl ChangeQueue {
    pub fn is_empty(&self) -> bool {
        self.first.is_empty()
    }

    /// Takes some of the changes that precede the trigger event with this number. None, if there are no more.
    pub(crate) fn take_before(&mut self, event: i64) -> Result<Vec<ParentChange>> {
        let due = self.first.iter().take_while(|change| change.after_event < event).count();
        let changes = self.first.drain(..due).collect();
        if self.first.is_empty() {
            self.refill()?;
        }
        Ok(changes)
    }

    fn refill(&mut self) -> Result<()> {
        while let Some(file) = self.spilled.as_mut().filter(|_| self.first.len() < PARENT_CHANGES_IN_MEMORY.get()) {
            let Some(batch) = file.next()? else {
                self.spilled = None;
                break;
            };
            for row in batch.rows() {
                self.first.push_back(decode(row, &self.tables).ok_or_else(|| SqlError::internal("a damaged change of a parent row"))?);
            }
        }
        if self.first.is_empty() {
            self.first = std::mem::take(&mut self.newest).into();
        }
        Ok(())
    }
}

fn decode(row: &[Datum], tables: &[Arc<RelationDescriptor>]) -> Option<ParentChange> {
    let [Datum::Int8(table), Datum::Int8(after_event), Datum::Record(old), new] = row else { return None };
    let new = if let Datum::Record(new) = new { Some(new.to_vec()) } else { None };
    Some(ParentChange { parent: tables.get(usize::try_from(*table).ok()?)?.clone(), old: old.to_vec(), new, after_event: *after_event })
}
