"""One session at a server, and its answers in a form that can be compared."""

from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import psycopg
from psycopg.conninfo import make_conninfo

Row = tuple[str | None, ...]


class Answer(NamedTuple):
    """The result of a statement, or of the last of several."""

    sqlstate: str = ""
    message: str = ""
    names: tuple[str, ...] = ()
    types: tuple[int, ...] = ()
    rows: tuple[Row, ...] = ()

    def __str__(self) -> str:
        return f"{self.sqlstate} {self.message}" if self.sqlstate else f"{list(self.rows)} of {list(self.types)}"[:400]


class Session:
    """A session in a new database. It connects again if the server ends the connection."""

    def __init__(self, url: str, database: str, settings: str = "") -> None:
        with psycopg.connect(url, autocommit=True) as admin:
            admin.execute(f"DROP DATABASE IF EXISTS {database}".encode())
            admin.execute(f"CREATE DATABASE {database}".encode())
        self.url = make_conninfo(url, dbname=database, options=f"-c statement_timeout=60s {settings}")
        self.connection = psycopg.connect(self.url, autocommit=True)

    def ask(self, sql: str) -> Answer:
        try:
            result = self.connection.pgconn.exec_(sql.encode())
        except psycopg.OperationalError as error:
            return self.reconnect(str(error))
        if self.connection.closed:
            return self.reconnect(result.error_message.decode(errors="replace"))
        if sqlstate := result.error_field(psycopg.pq.DiagnosticField.SQLSTATE):
            return Answer(sqlstate.decode(), text(result.error_field(psycopg.pq.DiagnosticField.MESSAGE_PRIMARY)) or "")
        columns = range(result.nfields)
        return Answer(
            names=tuple(text(result.fname(column)) or "" for column in columns),
            types=tuple(result.ftype(column) for column in columns),
            rows=tuple(tuple(text(result.get_value(row, column)) for column in columns) for row in range(result.ntuples)),
        )

    def reconnect(self, message: str) -> Answer:
        self.connection = psycopg.connect(self.url, autocommit=True)
        return Answer("08006", message)

    def run(self, sql: str) -> tuple[Row, ...]:
        """Returns the rows of a statement that must succeed."""
        answer = self.ask(sql)
        if answer.sqlstate:
            raise RuntimeError(f"{answer}\n{sql}")
        return answer.rows

    def texts(self, sql: str) -> list[list[str]]:
        """As `run`, with an empty text for NULL."""
        return [[value or "" for value in row] for row in self.run(sql)]


def text(value: bytes | None) -> str | None:
    return None if value is None else bytes(value).decode(errors="replace")


def ask_both(theirs: Session, ours: Session, statements: Iterable[str]) -> list[tuple[Answer, Answer]]:
    """Sends the statements to both servers at the same time."""
    queue = list(statements)
    with ThreadPoolExecutor() as pool:
        answers = pool.map(lambda session: [session.ask(sql) for sql in queue], (theirs, ours))
        return list(zip(*answers, strict=True))
