//! Transition tables: the old and new rows of a statement, for triggers with `REFERENCING`.
//!
//! The rows have the columns of the relation that the statement names, also those of its partitions and inheritance children. A plan reads a transition
//! table as a CTE with a reserved id.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::row_log::RowLog;
use crate::catalog::descriptor::Oid;
use crate::catalog::trigger::TriggerEvent;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::spill::BatchLog;
use crate::plan::bind::trigger::NEW_TABLE;
use crate::types::Datum;

/// The rows of one relation and event that a statement has changed so far.
pub(super) struct TransitionCapture {
    relation: Oid,
    event: TriggerEvent,
    old: RowLog,
    new: RowLog,
}

/// What a trigger reads as its transition tables.
#[derive(Clone, Default)]
pub(super) struct TransitionTables(Option<Arc<(BatchLog, BatchLog)>>);

/// The transition tables that the triggers of a statement have asked for, by generation.
#[derive(Default)]
pub(super) struct Transitions(BTreeMap<(Oid, TriggerEvent), Vec<TransitionTables>>);

/// Adds a changed row of `relation` to its transition tables.
pub(super) fn capture(relation: Oid, event: TriggerEvent, rows: [Option<Vec<Datum>>; 2], cx: &mut ExecContext<'_>) -> Result<()> {
    let Some(width) = rows.iter().flatten().next().map(Vec::len) else { return Ok(()) };
    let found = cx.state.triggers.captures.iter().position(|capture| (capture.relation, capture.event) == (relation, event));
    let at = found.unwrap_or(cx.state.triggers.captures.len());
    if found.is_none() {
        let capture = TransitionCapture { relation, event, old: RowLog::new(width, cx), new: RowLog::new(width, cx) };
        cx.state.triggers.captures.push(capture);
    }
    let (capture, [old, new]) = (&mut cx.state.triggers.captures[at], rows);
    old.map_or(Ok(()), |old| capture.old.push(old))?;
    new.map_or(Ok(()), |new| capture.new.push(new))
}

impl Transitions {
    /// The generation of the tables that changes of this relation and event go to now.
    pub fn generation(&self, relation: Oid, event: TriggerEvent) -> usize {
        self.0.get(&(relation, event)).map_or(0, Vec::len)
    }
}

/// The transition tables of an event. They are empty if the statement has changed no such row. As in PostgreSQL, the first trigger that gets
/// them ends their capture: the rows that later foreign key actions change go to the next generation.
pub(super) fn tables(relation: Oid, event: TriggerEvent, generation: usize, cx: &mut ExecContext<'_>) -> Result<TransitionTables> {
    let triggers = &mut cx.state.triggers;
    let finished = triggers.transitions.0.entry((relation, event)).or_default();
    if let Some(tables) = finished.get(generation) {
        return Ok(tables.clone());
    }
    let empty = || BatchLog::new(0, &cx.memory, &cx.spill);
    let logs = match triggers.captures.iter().position(|capture| (capture.relation, capture.event) == (relation, event)) {
        Some(at) => {
            let capture = triggers.captures.swap_remove(at);
            (capture.old.finish()?, capture.new.finish()?)
        }
        None => (empty(), empty()),
    };
    let tables = TransitionTables(Some(Arc::new(logs)));
    finished.push(tables.clone());
    Ok(tables)
}

/// A batch of the running trigger's transition table that has the CTE id `table`.
pub(crate) fn transition_batch(table: usize, index: usize, cx: &ExecContext<'_>) -> Result<Option<Arc<RowBatch>>> {
    let Some((old, new)) = cx.deferred.triggers.transition.0.as_deref() else {
        return Err(SqlError::new(
            SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
            "a transition table can be read only while its trigger runs",
        ));
    };
    if table == NEW_TABLE { new.get(index) } else { old.get(index) }
}
