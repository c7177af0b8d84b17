"""The differences from PostgreSQL that a script avoids or tolerates. Each has a line in docs/sql/consistency.md.

A rule first recognizes its difference. It then continues the transactions to verify that the difference is harmless,
and ends the one that differs, so that the servers are in the same state again.
"""

from collections.abc import Callable

from combinations.session import Answer

from .generator import MOST_ROWS
from .script import READ_COMMITTED, REPEATABLE_READ, Control, Key, Script, Statement
from .server import Outcome, Waiting, error_of, require, succeeded
from .sessions import SERIALIZATION_FAILURE, Mismatch, Outcomes, Sessions, Transaction

LOCK_NOT_AVAILABLE = "55P03"
FOREIGN_KEY_VIOLATION = "23503"
UNIQUE_VIOLATION = "23505"
VIOLATIONS = {FOREIGN_KEY_VIOLATION, UNIQUE_VIOLATION}


def depends_on_lock_order(sessions: Sessions, waiting: Statement, statement: Statement) -> bool:
    """Whether the statement may meet a row or a new key that the waiting one has locked so far on one server only."""
    if set(statement.tables) & set(waiting.unordered):
        return True
    shared = set(statement.keys) & set(waiting.keys)
    return len(waiting.keys) > 1 and not all(_is_committed(sessions, key) for key in shared)


def may_keep_locks(script: Script, transaction: Transaction) -> bool:
    """Whether the transaction may be large. ROLLBACK TO then keeps the locks of spilled rows, so the script commits after it."""
    has_many_rows = any(statement.unordered or statement.locks_many for statement in transaction.statements)
    return (script.low_thresholds or script.rows == MOST_ROWS) and has_many_rows


def accept(sessions: Sessions, name: str, outcomes: Outcomes) -> str:
    """Returns the name of the rule that covers the difference. Raises Mismatch if there is none."""
    for title, rule in RULES.items():
        if rule(sessions, name, outcomes):
            return title
    raise Mismatch


def _lock_of_absent_key(sessions: Sessions, name: str, outcomes: Outcomes) -> bool:
    """Both sessions name a key that has no committed row. Once the other has rolled back, the answers must be equal."""
    expected, actual = outcomes.postgres, outcomes.meridian
    if not (isinstance(actual, Waiting) or error_of(actual) == LOCK_NOT_AVAILABLE):
        return False
    theirs = {(key.table, key.row) for other in sessions.others(name).values() for earlier in other.statements for key in earlier.keys}
    if not any((key.table, key.row) in theirs and not _is_committed(sessions, key) for key in sessions.open[name].statements[-1].keys):
        return False
    if isinstance(actual, Waiting) and isinstance(expected, Answer):
        later = _without_others(sessions, name, Control.ROLLBACK)
        _verify(later.postgres == later.meridian or (_has_failed(later.postgres) and _has_failed(later.meridian)))
        _end_alike(sessions, name, later)
    else:
        sessions.abandon(name)
    return True


def _fair_queue(sessions: Sessions, name: str, outcomes: Outcomes) -> bool:
    """A lock that its holders allow waits behind an earlier request. Once that is cancelled, the answers must be equal."""
    waiter = sessions.waiter()
    actual = outcomes.meridian
    if not (waiter and isinstance(outcomes.postgres, Answer) and isinstance(actual, Waiting) and actual.blockers):
        return False
    sessions.abandon(waiter)
    later = sessions.outcomes(name)
    sessions.note(f"{name} … {sessions.open[name].statements[-1].for_meridian}", later)
    if later.postgres == later.meridian:
        _end_alike(sessions, name, later)
    else:
        accept(sessions, name, later)
    return True


def _failure_before_wait(sessions: Sessions, name: str, outcomes: Outcomes) -> bool:
    """One server fails at once and the other waits. That one must fail too, whether the lock's holder commits or not."""
    both = (outcomes.postgres, outcomes.meridian)
    if not (any(map(_has_failed, both)) and any(isinstance(outcome, Waiting) for outcome in both)):
        return False
    later = _without_others(sessions, name, Control.COMMIT if sessions.script.seed % 2 else Control.ROLLBACK)
    if later.postgres == later.meridian:
        sessions.abandon(name)
    else:
        accept(sessions, name, later)
    return True


def _other_error(sessions: Sessions, name: str, outcomes: Outcomes) -> bool:
    """A statement has two reasons to fail, or at REPEATABLE READ violates a constraint because of a row that is newer than its snapshot."""
    errors = {error_of(outcomes.postgres), error_of(outcomes.meridian)}
    if not errors <= VIOLATIONS | ({SERIALIZATION_FAILURE} if sessions.level(name) == REPEATABLE_READ else set()):
        return False
    sessions.abandon(name)
    return True


def _failure_at_commit(sessions: Sessions, name: str, outcomes: Outcomes) -> bool:
    """At REPEATABLE READ, a parent was deleted or re-keyed that has a child newer than the snapshot. The commit must fail."""
    is_about_children = error_of(outcomes.postgres) in (FOREIGN_KEY_VIOLATION, SERIALIZATION_FAILURE)
    removes_parent = "owner" in sessions.open[name].statements[-1].frees_keys
    if not (sessions.level(name) == REPEATABLE_READ and is_about_children and removes_parent and succeeded(outcomes.meridian)):
        return False
    sessions.end_others(name, Control.ROLLBACK)
    ends = Outcomes(sessions.postgres.run(name, "rollback"), sessions.meridian.run(name, "commit"))
    sessions.note(f"{name} commit, on Meridian only", ends)
    del sessions.open[name]
    _verify(error_of(ends.meridian) == SERIALIZATION_FAILURE)
    return True


def _parent_with_other_change(sessions: Sessions, name: str, outcomes: Outcomes) -> bool:
    """At REPEATABLE READ, a child's parent has changed but still has the key. The child commits, and must not be an orphan."""
    expected = outcomes.postgres
    is_about_parent = isinstance(expected, Answer) and expected.sqlstate == SERIALIZATION_FAILURE and "FOR KEY SHARE OF x" in expected.message
    if not (is_about_parent and succeeded(outcomes.meridian)):
        return False
    sessions.end_others(name, Control.ROLLBACK)
    sessions.note(f"{name} commit, on Meridian only", Outcomes(expected, sessions.meridian.run(name, "commit")))
    sessions.have_same_rows = False
    return True


def _key_share_of_updated_row(sessions: Sessions, name: str, outcomes: Outcomes) -> bool:
    """At REPEATABLE READ, FOR KEY SHARE fails after any update of the row. PostgreSQL must fail too if it asks for FOR SHARE."""
    query = sessions.open[name].statements[-1].sql
    has_failed_alone = error_of(outcomes.meridian) == SERIALIZATION_FAILURE and not _has_failed(outcomes.postgres)
    if not (sessions.level(name) == REPEATABLE_READ and has_failed_alone and "for key share" in query and isinstance(outcomes.postgres, Answer)):
        return False
    sessions.end_others(name, Control.ROLLBACK)
    _verify(error_of(sessions.postgres.run(name, query.replace("for key share", "for share"))) == SERIALIZATION_FAILURE)
    sessions.abandon(name)
    return True


def _statement_run_again(sessions: Sessions, name: str, outcomes: Outcomes) -> bool:
    """At READ COMMITTED, a statement that has waited ran again with a new snapshot. PostgreSQL must answer alike if it does so too."""
    if not (sessions.level(name) == READ_COMMITTED and sessions.open[name].has_waited):
        return False
    again = Outcomes(sessions.repeat_on_postgres(name), outcomes.meridian)
    if not sessions.agree(name, again):
        return False
    sessions.note(f"{name} runs its statement again, on PostgreSQL only", again)
    _end_alike(sessions, name, again)
    return True


RULES: dict[str, Callable[[Sessions, str, Outcomes], bool]] = {
    "lock of an absent key": _lock_of_absent_key,
    "another error": _other_error,
    "failure before a wait": _failure_before_wait,
    "fair queue": _fair_queue,
    "parent with another change": _parent_with_other_change,
    "failure at the commit": _failure_at_commit,
    "key share of an updated row": _key_share_of_updated_row,
    "statement run again": _statement_run_again,
}


def _is_committed(sessions: Sessions, key: Key) -> bool:
    return bool(require(sessions.postgres.observer, f"select from {key.table} where {key.condition}").rows)


def _has_failed(outcome: Outcome) -> bool:
    return error_of(outcome) in (*VIOLATIONS, SERIALIZATION_FAILURE)


def _verify(is_harmless: bool) -> None:
    if not is_harmless:
        raise Mismatch


def _without_others(sessions: Sessions, name: str, control: Control) -> Outcomes:
    """What becomes of the session's statement after the other transactions have ended."""
    sessions.end_others(name, control)
    later = sessions.outcomes(name)
    sessions.note(f"{name} … {sessions.open[name].statements[-1].for_meridian}", later)
    _verify(isinstance(later.postgres, Answer) and isinstance(later.meridian, Answer))
    return later


def _end_alike(sessions: Sessions, name: str, outcomes: Outcomes) -> None:
    """Commits if the statement has succeeded, so that the final tables show what it did."""
    if succeeded(outcomes.meridian):
        sessions.end(name, Control.COMMIT)
    else:
        sessions.abandon(name)
