//! Key checks that take turns with the AFTER ROW triggers of their statement.
//!
//! PostgreSQL checks a row after its triggers whose names sort before `RI_ConstraintTrigger`, and before all later events. A check that passes
//! before the first event stays true, because every write of a trigger has checks of its own. So all checks are tried at once, and only if one
//! fails is each made at its turn, when a trigger may have repaired it.

use std::collections::VecDeque;

use super::parents::Parents;
use super::{Check, make_checks};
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
        self.0.get(self.0.partition_point(|run| run.1 <= at)).map_or(i64::MAX, |run| run.0)
    }
}

/// The checks of one level of a statement that are not made yet, in the order of their turns.
pub(crate) struct ChecksInTurn {
    waiting: VecDeque<(i64, Check)>,
    is_tried: bool,
}

impl ChecksInTurn {
    /// Takes the checks that are noted so far, and hands the deferred ones to the transaction.
    pub fn take(cx: &mut ExecContext<'_>) -> Self {
        cx.state.checks.assign_turns(cx.state.triggers.queued_events());
        let noted = &mut cx.state.checks;
        let (checks, turns) = (std::mem::take(&mut noted.checks), std::mem::take(&mut noted.turns));
        let mut all = std::mem::take(&mut noted.parents).with_turns();
        all.extend(checks.into_iter().enumerate().map(|(at, check)| (turns.of(at), check)));
        all.sort_by_key(|(turn, _)| *turn);
        let (deferred, now): (Vec<_>, Vec<_>) = all.into_iter().partition(|(_, check)| cx.deferred.is_deferred(check));
        cx.deferred.checks.extend(deferred.into_iter().map(|(_, check)| check));
        ChecksInTurn { waiting: now.into(), is_tried: false }
    }

    /// Makes the checks that precede the event with this number.
    pub async fn make_before(&mut self, event: i64, cx: &mut ExecContext<'_>) -> Result<()> {
        let due = self.waiting.iter().take_while(|(turn, _)| *turn < event || event == i64::MAX).count();
        if due == 0 {
            return Ok(());
        }
        cx.state.written.clear();
        if !std::mem::replace(&mut self.is_tried, true) && due < self.waiting.len() {
            match make(self.waiting.iter().map(|(_, check)| check.clone()).collect(), cx).await {
                Err(error) if error.code.as_str().starts_with(INTEGRITY_VIOLATION) => {}
                outcome => return outcome.map(|()| self.waiting.clear()),
            }
        }
        make(self.waiting.drain(..due).map(|(_, check)| check).collect(), cx).await
    }
}

async fn make(checks: Vec<Check>, cx: &mut ExecContext<'_>) -> Result<()> {
    // Actions and nested statements may have changed or deleted the rows that the checks are about.
    let may_be_gone = cx.state.routine_calls > 0 || cx.state.checks.has_changed_children;
    if may_be_gone || checks.iter().any(|check| matches!(check, Check::NoChildren { .. })) {
        cx.txn.begin_statement();
    }
    make_checks(checks, Parents::default(), may_be_gone, cx).await
}
