"""Runs a script on both servers, step by step, until they differ.

At most one session waits from one step to the next, because neither server promises which of two continues first. A
second statement that waits is compared, and then cancelled. The steps of a waiting session are put off.
"""

import time
from collections import Counter
from dataclasses import dataclass

from . import differences
from .databases import Database
from .schema import CONTENTS, INVARIANTS
from .script import Control, Script, Statement, Step
from .server import Stuck, Waiting, error_of
from .sessions import Mismatch, Outcomes, Sessions
from .transcript import Entry

DEADLOCK_SECONDS = 30
# After these errors a client gives up its whole transaction, even if it has a savepoint.
RETRY_ERRORS = ("40001", "40P01")


@dataclass(frozen=True)
class Result:
    """`counts` has the statements, the waits, the errors and each kind of accepted difference."""

    entries: list[Entry]
    has_mismatch: bool
    counts: Counter[str]


def compare(databases: tuple[Database, Database], script: Script) -> Result:
    """`databases` are those of PostgreSQL and of Meridian."""
    with databases[0].start(script) as postgres, databases[1].start(script) as meridian:
        sessions = Sessions(script, postgres, meridian)
        execution = _Execution(sessions)
        try:
            execution.run(script.steps)
        except Mismatch:
            return Result(sessions.entries, True, execution.counts)
        except Stuck as error:
            sessions.note(str(error))
            return Result(sessions.entries, True, execution.counts)
        return Result(sessions.entries, False, execution.counts)


class _Execution:
    def __init__(self, sessions: Sessions) -> None:
        self._sessions = sessions
        self.counts: Counter[str] = Counter()

    def run(self, steps: list[Step]) -> None:
        sessions = self._sessions
        remaining = list(steps)
        while (remaining or sessions.open) and sessions.have_same_rows:
            waiter = sessions.waiter()
            step = next((step for step in remaining if step.session != waiter), None)
            if step:
                remaining.remove(step)
            else:
                step = Step(next(name for name in sessions.open if name != waiter), Control.COMMIT)
            if isinstance(step.action, Control):
                self._control(step.session, step.action)
            elif not self._is_left_out(step.action):
                self._statement(step.session, step.action, step.autocommit)
            if waiter and waiter == sessions.waiter() and sessions.have_same_rows:
                self._look_at_waiter(waiter)
        sessions.meridian.roll_back_all()
        for sql in INVARIANTS:
            sessions.require_no_rows(sql)
        for sql in CONTENTS if sessions.have_same_rows else ():
            sessions.compare(sql)

    def _is_left_out(self, statement: Statement) -> bool:
        waiter = self._sessions.waiter()
        return waiter is not None and differences.depends_on_lock_order(self._sessions, self._sessions.open[waiter].statements[-1], statement)

    def _control(self, name: str, control: Control) -> None:
        sessions = self._sessions
        transaction = sessions.open.get(name)
        if control is Control.SAVEPOINT:
            transaction = transaction or sessions.begin(name, autocommit=False)
        if transaction is None:
            return
        if control in (Control.COMMIT, Control.ROLLBACK):
            sessions.end(name, control)
        elif control is Control.SAVEPOINT or transaction.savepoints:
            sessions.note(f"{name} {control.value}")
            sessions.run(name, control.value)
            transaction.savepoints += {Control.SAVEPOINT: 1, Control.RELEASE: -1}.get(control, 0)
            if control is Control.ROLLBACK_TO and differences.may_keep_locks(sessions.script, transaction):
                sessions.end(name, Control.COMMIT)

    def _statement(self, name: str, statement: Statement, autocommit: bool) -> None:
        sessions = self._sessions
        self.counts["statements"] += 1
        sessions.start(name, statement, autocommit)
        title = f"{name} {statement.for_meridian}{'  -- outside a block' if sessions.open[name].autocommit else ''}"
        outcomes = self._outcomes(name, title)
        sessions.note(title, outcomes)
        self.counts["waits"] += isinstance(outcomes.postgres, Waiting)
        self._judge(name, outcomes)

    def _look_at_waiter(self, name: str) -> None:
        sessions = self._sessions
        title = f"{name} … {sessions.open[name].statements[-1].for_meridian}"
        outcomes = self._outcomes(name, title)
        if not (isinstance(outcomes.postgres, Waiting) and sessions.agree(name, outcomes)):
            sessions.note(title, outcomes)
            sessions.open[name].is_waiting = False
            self._judge(name, outcomes)

    def _outcomes(self, name: str, title: str) -> Outcomes:
        try:
            return self._sessions.outcomes(name)
        except Stuck:
            self._sessions.note(title)
            raise

    def _judge(self, name: str, outcomes: Outcomes) -> None:
        sessions = self._sessions
        transaction = sessions.open[name]
        if outcomes.postgres == Waiting(frozenset()):
            self._resolve_deadlock(name)
        elif not sessions.agree(name, outcomes):
            self.counts[f"accepted: {differences.accept(sessions, name, outcomes)}"] += 1
        elif not isinstance(outcomes.postgres, Waiting):
            self._conclude(name, error_of(outcomes.postgres))
        elif sessions.waiter():
            cancelled = sessions.cancel(name)
            sessions.note(f"{name} is cancelled", cancelled)
            if cancelled.postgres != cancelled.meridian:
                raise Mismatch
            self._conclude(name, error_of(cancelled.postgres))
        else:
            transaction.is_waiting = transaction.has_waited = True

    def _conclude(self, name: str, error: str | None) -> None:
        """Continues as a client would after this answer."""
        transaction = self._sessions.open[name]
        self.counts["errors"] += error is not None
        if error and transaction.savepoints and error not in RETRY_ERRORS:
            self._control(name, Control.ROLLBACK_TO)
        elif error:
            self._sessions.end(name, Control.ROLLBACK)
        elif transaction.autocommit:
            self._sessions.end(name, Control.COMMIT)

    def _resolve_deadlock(self, name: str) -> None:
        """Meridian must end one of the two waits. Which one is its choice, so both transactions are then rolled back."""
        sessions = self._sessions
        self.counts["deadlocks"] += 1
        members = [member for member, transaction in sessions.open.items() if member == name or transaction.is_waiting]
        deadline = time.monotonic() + DEADLOCK_SECONDS
        while all(isinstance(sessions.meridian.outcome(member), Waiting) for member in members):
            if time.monotonic() > deadline:
                raise Stuck("Meridian does not resolve the deadlock")
        # A transaction's first statement is run again instead of failing.
        may_be_retried = any(len(sessions.open[member].statements) == 1 for member in members)
        outcomes = [sessions.meridian.outcome(member) for member in members]
        if not may_be_retried and not any(error_of(outcome) for outcome in outcomes):
            raise Mismatch
        for member in members:
            sessions.abandon(member)
