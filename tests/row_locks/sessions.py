"""The sessions of a script on both servers, and their open transactions.

PostgreSQL runs every statement in a block and after a savepoint of its own, so that the statement can be run again.
"""

import time
from dataclasses import dataclass, field

from combinations.session import Answer

from .script import REPEATABLE_READ, Control, Script, Statement
from .server import Outcome, Server, Waiting, error_of, succeeded
from .transcript import Entry

SERIALIZATION_FAILURE = "40001"
# Meridian releases locks after it has answered, so a wait that PostgreSQL lacks counts only if it lasts this long.
RELEASE_SECONDS = 2
# The first statement at REPEATABLE READ, which gives both servers the same snapshot. Otherwise Meridian could retry a
# first write with a newer one, or order an open transaction before it (docs/sql/consistency.md).
READ_ALL = "select (select sum(rank) from owner), (select sum(size) from job), (select sum(size) from note), (select sum(stock) from item)"


class Mismatch(Exception):
    """The last entry of the transcript shows a fault."""


@dataclass
class Transaction:
    autocommit: bool
    statements: list[Statement] = field(default_factory=list)
    savepoints: int = 0
    # Whether the last statement has waited, and whether it still does.
    has_waited: bool = False
    is_waiting: bool = False


@dataclass(frozen=True)
class Outcomes:
    postgres: Outcome
    meridian: Outcome


class Sessions:
    def __init__(self, script: Script, postgres: Server, meridian: Server) -> None:
        self.script = script
        self.postgres = postgres
        self.meridian = meridian
        self.open: dict[str, Transaction] = {}
        self.entries: list[Entry] = []
        # False once a statement outside a block may have committed on one server only.
        self.have_same_rows = True
        for name, client in script.clients.items():
            self.run(name, f"set default_transaction_isolation = '{client.level}'")
            # A deadlock stays until Meridian has been seen to resolve it.
            postgres.run(name, "set deadlock_timeout = '1h'")

    def level(self, name: str) -> str:
        return self.script.clients[name].level

    def others(self, name: str) -> dict[str, Transaction]:
        return {other: transaction for other, transaction in self.open.items() if other != name}

    def waiter(self) -> str | None:
        return next((name for name, transaction in self.open.items() if transaction.is_waiting), None)

    def note(self, title: str, outcomes: Outcomes | None = None) -> None:
        self.entries.append(Entry(title, outcomes.postgres, outcomes.meridian) if outcomes else Entry(title))

    def run(self, name: str, sql: str) -> None:
        """Runs a statement that must succeed on both servers without waiting."""
        outcomes = Outcomes(self.postgres.run(name, sql), self.meridian.run(name, sql))
        if not (succeeded(outcomes.postgres) and outcomes.postgres == outcomes.meridian):
            self.note(f"{name} {sql}", outcomes)
            raise Mismatch

    def start(self, name: str, statement: Statement, autocommit: bool) -> None:
        transaction = self.open.get(name) or self.begin(name, autocommit)
        transaction.statements.append(statement)
        transaction.has_waited = False
        self.postgres.run(name, "savepoint statement")
        self.postgres.send(name, statement.sql)
        self.meridian.send(name, statement.for_meridian)

    def begin(self, name: str, autocommit: bool) -> Transaction:
        self.open[name] = Transaction(autocommit)
        if autocommit:
            self.postgres.run(name, "begin")
        else:
            sql = f"begin; {READ_ALL}" if self.level(name) == REPEATABLE_READ else "begin"
            self.note(f"{name} {sql}")
            self.run(name, sql)
        return self.open[name]

    def repeat_on_postgres(self, name: str) -> Outcome:
        self.postgres.run(name, "rollback to statement")
        self.postgres.send(name, self.open[name].statements[-1].sql)
        return self.postgres.outcome(name)

    def outcomes(self, name: str) -> Outcomes:
        """What has become of the session's last statement."""
        expected = self.postgres.outcome(name)
        actual = self.meridian.outcome(name)
        deadline = time.monotonic() + RELEASE_SECONDS
        while isinstance(actual, Waiting) and not self.agree(name, Outcomes(expected, actual)) and time.monotonic() < deadline:
            actual = self.meridian.outcome(name)
        return Outcomes(expected, actual)

    def agree(self, name: str, outcomes: Outcomes) -> bool:
        expected, actual = outcomes.postgres, outcomes.meridian
        if not (isinstance(expected, Waiting) and isinstance(actual, Waiting) and expected.blockers and actual.blockers):
            return expected == actual
        # PostgreSQL names only one holder of a shared lock. Of several locked rows, each server may meet another first.
        is_unordered = bool(self.open[name].statements[-1].unordered)
        return bool(expected.blockers & actual.blockers) or (is_unordered and actual.blockers <= self.open.keys())

    def cancel(self, name: str) -> Outcomes:
        return Outcomes(self.postgres.cancel(name), self.meridian.cancel(name))

    def end(self, name: str, control: Control) -> None:
        """Commits or rolls back. On Meridian, a statement outside a block has done so already."""
        transaction = self.open.pop(name)
        if transaction.autocommit:
            self.postgres.run(name, control.value)
            return
        actual = self.meridian.run(name, control.value)
        # A move cannot take along a child that is newer than its snapshot (docs/sql/consistency.md). PostgreSQL moves nothing.
        may_fail = self.level(name) == REPEATABLE_READ and any(statement.moves_children for statement in transaction.statements)
        has_failed = may_fail and actual.sqlstate == SERIALIZATION_FAILURE
        outcomes = Outcomes(self.postgres.run(name, "rollback" if has_failed else control.value), actual)
        agree = outcomes.postgres == actual
        self.note(f"{name} {control.value}", None if agree else outcomes)
        if not (agree or has_failed):
            raise Mismatch

    def abandon(self, name: str) -> None:
        """Cancels the session's statement and rolls its transaction back."""
        actual = self.cancel(name).meridian
        if self.open[name].autocommit and not error_of(actual):
            self.have_same_rows = False
        self.end(name, Control.ROLLBACK)

    def end_others(self, name: str, control: Control) -> None:
        """Ends the other transactions. One that waits is rolled back."""
        waiter = self.waiter()
        if waiter and waiter != name:
            self.abandon(waiter)
        for other in self.others(name):
            self.end(other, control)

    def compare(self, sql: str) -> None:
        self._require_equal(sql, self.postgres.observer.run(sql, is_ordered=True), self.meridian.observer.run(sql, is_ordered=True))

    def require_no_rows(self, sql: str) -> None:
        self._require_equal(sql, Answer("SELECT 0"), self.meridian.observer.run(sql))

    def _require_equal(self, sql: str, expected: Answer, actual: Answer) -> None:
        if expected != actual:
            self.note(f"in the end: {sql}", Outcomes(expected, actual))
            raise Mismatch
