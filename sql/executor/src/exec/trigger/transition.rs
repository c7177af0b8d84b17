//! Transition tables: the old and new rows of a statement, for triggers with `REFERENCING`.
//!
//! The rows have the columns of the relation that the statement names, also those of its partitions and inheritance children. A plan reads a transition
//! table as a CTE with a reserved id.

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

/// The transition tables of a finished statement.
#[derive(Default)]
pub(super) struct Transitions(Vec<(Oid, TriggerEvent, TransitionTables)>);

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
    pub fn of(captures: Vec<TransitionCapture>) -> Result<Self> {
        let finish = |capture: TransitionCapture| {
            let tables = TransitionTables(Some(Arc::new((capture.old.finish()?, capture.new.finish()?))));
            Ok((capture.relation, capture.event, tables))
        };
        captures.into_iter().map(finish).collect::<Result<_>>().map(Transitions)
    }

    /// Those of a relation and event. They are empty if the statement has changed no such row.
    pub fn get(&self, relation: Oid, event: TriggerEvent, cx: &ExecContext<'_>) -> TransitionTables {
        let empty = || BatchLog::new(0, &cx.memory, &cx.spill);
        let found = self.0.iter().find(|(of, by, _)| (*of, *by) == (relation, event));
        found.map_or_else(|| TransitionTables(Some(Arc::new((empty(), empty())))), |(.., tables)| tables.clone())
    }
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
