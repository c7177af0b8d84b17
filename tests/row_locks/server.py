"""The sessions of a script on one server. Each runs its statements on a thread of its own, so that it can wait."""

import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass

from combinations.session import Answer, Session, connect

# A statement that neither ends nor waits for a session within this time is stuck.
STUCK_SECONDS = 150
# The pause before each call of pg_blocking_pids doubles from the first value to the second.
POLL_SECONDS_MIN = 0.02
POLL_SECONDS_MAX = 0.2


class Stuck(Exception):
    pass


@dataclass(frozen=True)
class Waiting:
    """`blockers` are the sessions at the end of the chain of waits. A deadlock has none."""

    blockers: frozenset[str]


Outcome = Answer | Waiting


def error_of(outcome: Outcome) -> str | None:
    return outcome.sqlstate if isinstance(outcome, Answer) else None


def succeeded(outcome: Outcome) -> bool:
    return isinstance(outcome, Answer) and not outcome.sqlstate


def require(session: Session, sql: str) -> Answer:
    answer = session.run(sql, is_ordered=True)
    if answer.sqlstate:
        raise RuntimeError(f"{sql}: {answer.sqlstate} {answer.message}")
    return answer


def _run_parts(session: Session, sql: str) -> Answer:
    """The first error, or the tags and rows of all parts."""
    answers = []
    for part in sql.split("; "):
        answer = session.run(part, is_ordered=True)
        if answer.sqlstate:
            return answer
        answers.append(answer)
    return Answer("; ".join(answer.tag or "" for answer in answers), [row for answer in answers for row in answer.rows])


class Server:
    def __init__(self, observer: Session, sessions: dict[str, Session], threads: ThreadPoolExecutor) -> None:
        self.observer = observer
        self._sessions = sessions
        self._threads = threads
        self._pids = {name: require(session, "select pg_backend_pid()").rows[0][0] for name, session in sessions.items()}
        self._sent: dict[str, Future[Answer]] = {}

    def send(self, name: str, sql: str) -> None:
        self._sent[name] = self._threads.submit(_run_parts, self._sessions[name], sql)

    def run(self, name: str, sql: str) -> Answer:
        """For statements that wait for no other session."""
        self.send(name, sql)
        return self._sent[name].result(STUCK_SECONDS)

    def outcome(self, name: str) -> Outcome:
        """The answer to the session's last statement, or the sessions that it waits for."""
        sent = self._sent[name]
        deadline = time.monotonic() + STUCK_SECONDS
        pause = POLL_SECONDS_MIN
        while not wait([sent], pause).done:
            waiting = self._waiting(name)
            if waiting and not sent.done():
                return waiting
            if time.monotonic() > deadline:
                raise Stuck(f"session {name} neither answers nor waits for another session")
            pause = min(2 * pause, POLL_SECONDS_MAX)
        return sent.result()

    def is_running(self, name: str) -> bool:
        return name in self._sent and not self._sent[name].done()

    def cancel(self, name: str) -> Answer:
        """Ends the session's last statement if it is still running, and returns its answer."""
        deadline = time.monotonic() + STUCK_SECONDS
        while self.is_running(name):
            if time.monotonic() > deadline:
                raise Stuck(f"session {name} cannot be cancelled")
            require(self.observer, f"select pg_cancel_backend({self._pids[name]})")
            wait([self._sent[name]], 1)
        return self._sent[name].result()

    def roll_back_all(self) -> None:
        for name in self._sent:
            self.cancel(name)
        for name in self._sessions:
            self.run(name, "rollback")

    def _waiting(self, name: str) -> Waiting | None:
        running = [other for other in self._sessions if self.is_running(other)]
        if name not in running:
            return None
        calls = ", ".join(f"array_to_string(pg_blocking_pids({self._pids[other]}), ',')" for other in running)
        blockers = {
            waiter: {other for other, pid in self._pids.items() if pid in (pids or "").split(",")}
            for waiter, pids in zip(running, require(self.observer, f"select {calls}").rows[0], strict=True)
        }
        reached = set(blockers[name])
        for _ in running:
            reached = reached.union(*(blockers.get(other, ()) for other in reached))
        # A running session that waits for nobody is about to answer or to wait.
        if not reached or any(blockers.get(other) == set() for other in reached):
            return None
        return Waiting(frozenset() if name in reached else frozenset(reached - set(running)))


@contextmanager
def open_server(observer: Session, urls: dict[str, str]) -> Iterator[Server]:
    """Opens a session for each name in `urls`."""
    with ExitStack() as stack:
        sessions = {name: Session(stack.enter_context(closing(connect(url)))) for name, url in urls.items()}
        server = Server(observer, sessions, stack.enter_context(ThreadPoolExecutor(len(urls))))
        stack.callback(server.roll_back_all)
        yield server
