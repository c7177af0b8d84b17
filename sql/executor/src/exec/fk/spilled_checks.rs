//! Moves the checks of a statement to a [`CheckLog`], and makes those of a log with a bounded number of them in memory.

use meridian_clock::thresholds::{CHECKS_IN_MEMORY, PARENT_KEYS_IN_MEMORY};

use super::check_log::{BYTES_IN_MEMORY, CheckLog, CheckQueue, Group, LAST_TURN};
use super::parents::Parents;
use super::{StatementChecks, make_checks};
use crate::error::Result;
use crate::exec::context::ExecContext;

impl StatementChecks {
    /// Whether the checks in memory are too many. Early checks come first: they get rid of keys without a file.
    fn is_large(&self) -> bool {
        let most = PARENT_KEYS_IN_MEMORY.get() + CHECKS_IN_MEMORY.get();
        let bytes = self.checks.last().map_or(0, |last| last.bytes().saturating_mul(self.checks.len()));
        self.checks.len() >= most || bytes >= BYTES_IN_MEMORY || self.parents.is_large(most)
    }

    /// Moves the checks in memory to the log, in the order of their turns. No turn in the log is later than theirs.
    fn move_to_log(&mut self) {
        let (checks, turns) = (std::mem::take(&mut self.checks), std::mem::take(&mut self.turns));
        let mut all = std::mem::take(&mut self.parents).with_turns();
        all.extend(checks.into_iter().enumerate().map(|(at, check)| (turns.of(at), check)));
        all.sort_by_key(|(turn, _)| *turn);
        for (turn, check) in all {
            self.spilled.push(turn, check);
        }
    }

    /// Takes all checks that are noted so far.
    pub(super) fn take_log(&mut self) -> CheckLog {
        self.move_to_log();
        std::mem::take(&mut self.spilled)
    }
}

/// Spills the checks that have become too many. It is called between rows, when the events of the last one are all queued.
pub(super) fn spill_if_due(cx: &mut ExecContext<'_>) -> Result<()> {
    if cx.state.checks.is_large() {
        cx.state.checks.assign_turns(cx.state.triggers.queued_events());
        cx.state.checks.move_to_log();
        cx.state.checks.spilled.spill(&cx.spill)?;
    }
    cx.deferred.checks.spill_if_due(&cx.spill)
}

/// Whether checks of deferred constraints can still wait.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Deferral {
    Allowed,
    /// The transaction commits.
    Over,
}

/// Takes up to `count` checks, hands those that wait to the transaction, and returns the others.
pub(super) async fn take_due(queue: &mut CheckQueue, count: usize, deferral: Deferral, cx: &mut ExecContext<'_>) -> Result<CheckLog> {
    let mut due = CheckLog::default();
    for _ in 0..count {
        let Some((turn, check)) = queue.pop(LAST_TURN, &cx.cancel).await? else { break };
        let waits = deferral == Deferral::Allowed && cx.deferred.is_deferred(&check);
        let log = if waits { &mut cx.deferred.checks } else { &mut due };
        log.push(turn, check);
        log.spill_if_due(&cx.spill)?;
    }
    Ok(due)
}

/// [`make_checks`] for a log. A spilled one is read once for each group, so that the first error is the same as in memory.
pub(super) async fn make_logged(log: CheckLog, may_be_gone: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    if !log.has_spilled() {
        return make_group(log.into_queue(), None, may_be_gone, cx).await;
    }
    for group in log.groups() {
        make_group(log.clone().into_queue(), Some(group), may_be_gone, cx).await?;
    }
    Ok(())
}

/// Makes the checks of one group, part by part. Without a group it makes all at once.
async fn make_group(mut queue: CheckQueue, group: Option<Group>, may_be_gone: bool, cx: &mut ExecContext<'_>) -> Result<()> {
    while !queue.is_empty() {
        let (mut part, mut bytes) = (Vec::new(), 0);
        while group.is_none() || part.len() < CHECKS_IN_MEMORY.get() && bytes < BYTES_IN_MEMORY {
            let Some((_, check)) = queue.pop(LAST_TURN, &cx.cancel).await? else { break };
            if group.is_none() || group == Some(check.group()) {
                bytes += check.bytes();
                part.push(check);
            }
        }
        make_checks(part, Parents::default(), may_be_gone, cx).await?;
    }
    Ok(())
}

/// Makes checks of the running statement.
pub(super) async fn make_for_statement(log: CheckLog, cx: &mut ExecContext<'_>) -> Result<()> {
    // Actions and nested statements may have changed or deleted the rows that the checks are about.
    let may_be_gone = cx.state.routine_calls > 0 || cx.state.checks.has_changed_children;
    if may_be_gone || log.seeks_children() {
        cx.txn.begin_statement();
    }
    make_logged(log, may_be_gone, cx).await
}
