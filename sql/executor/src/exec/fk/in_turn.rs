//! Key checks that take turns with the AFTER ROW triggers of their statement.
//!
//! PostgreSQL checks a row after its triggers whose names sort before `RI_ConstraintTrigger`, and before all later events. A check that passes
//! before the first event stays true, because every write of a trigger has checks of its own. So all checks are tried at once, and only if one
//! fails is each made at its turn, when a trigger may have repaired it.

use super::check_log::{CheckLog, CheckQueue, LAST_TURN};
use super::spilled_checks::{Deferral, make_for_statement, take_due};
use crate::error::Result;
use crate::exec::context::ExecContext;

/// The class of the errors of violated constraints.
const INTEGRITY_VIOLATION: &str = "23";

/// For a growing list of checks: the number of the last event that precedes each. It is kept as runs, with the end of each run.
#[derive(Debug, Default)]
pub(super) struct Turns(Vec<(i64, usize)>);

impl Turns {
    /// The checks up to `end` that have no turn yet follow this event.
    pub fn assign(&mut self, event: i64, end: usize) {
        match self.0.last_mut() {
            Some(last) if last.1 >= end => {}
            Some(last) if last.0 == event => last.1 = end,
            _ => self.0.push((event, end)),
        }
    }

    /// The event that the check at this position follows. One without a turn follows all events.
    pub fn of(&self, at: usize) -> i64 {
        self.0.get(self.0.partition_point(|run| run.1 <= at)).map_or(LAST_TURN, |run| run.0)
    }
}

/// The checks of one level of a statement that are not made yet, in the order of their turns.
pub(crate) struct ChecksInTurn {
    waiting: CheckQueue,
    /// All of them, until the first one is due.
    untried: Option<CheckLog>,
}

impl ChecksInTurn {
    /// Takes the checks that are noted so far, and hands the deferred ones to the transaction.
    pub async fn take(cx: &mut ExecContext<'_>) -> Result<Self> {
        cx.state.checks.assign_turns(cx.state.triggers.queued_events());
        let mut noted = cx.state.checks.take_log().into_queue();
        let now = take_due(&mut noted, usize::MAX, Deferral::Allowed, cx).await?;
        Ok(ChecksInTurn { waiting: now.clone().into_queue(), untried: Some(now) })
    }

    /// Makes the checks that precede the event with this number.
    pub(crate) async fn make_before(&mut self, event: i64, cx: &mut ExecContext<'_>) -> Result<()> {
        let (last_turn, mut due) = (if event == i64::MAX { LAST_TURN } else { event - 1 }, CheckLog::default());
        while let Some((turn, check)) = self.waiting.pop(last_turn, &cx.cancel).await? {
            due.push(turn, check);
            due.spill_if_due(&cx.spill)?;
        }
        if due.is_empty() {
            return Ok(());
        }
        cx.state.written.clear();
        let untried = self.untried.take().filter(|_| !self.waiting.is_empty());
        if let Some(all) = untried {
            match make_for_statement(all, cx).await {
                Err(error) if error.code.as_str().starts_with(INTEGRITY_VIOLATION) => {}
                outcome => return outcome.map(|()| self.waiting = CheckQueue::default()),
            }
        }
        make_for_statement(due, cx).await
    }
}
