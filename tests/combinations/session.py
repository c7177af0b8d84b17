"""A session in a database of its own, which is dropped afterwards. Answers keep the server's text for each value."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field

import psycopg
from psycopg.conninfo import make_conninfo
from psycopg.pq.abc import PGresult

Row = tuple[str | None, ...]

STATEMENT_TIMEOUT = "120s"
# Stands for the SQLSTATE if the client lost its connection.
CONNECTION_FAILURE = "08006"


@dataclass(frozen=True)
class Answer:
    """What a client sees of a statement. A failed one has no firings, since it may fail at any of its rows."""

    tag: str | None = None
    rows: list[Row] = field(default_factory=list)
    firings: list[str] = field(default_factory=list)
    sqlstate: str | None = None
    message: str = field(default="", compare=False)


class Session:
    def __init__(self, connection: psycopg.Connection[Row]) -> None:
        self._connection = connection
        self._firings: list[str] = []
        connection.add_notice_handler(self._note)
        connection.execute(f"SET statement_timeout = '{STATEMENT_TIMEOUT}'")

    def run(self, sql: str, copy_data: str | None = None, is_ordered: bool = False) -> Answer:
        self._firings.clear()
        try:
            with self._connection.cursor() as cursor:
                if copy_data is None:
                    cursor.execute(sql)
                    tag, rows = cursor.statusmessage, _text_rows(cursor.pgresult)
                else:
                    with cursor.copy(sql) as copy:
                        copy.write(copy_data)
                    tag, rows = f"COPY {cursor.rowcount}", []
        except psycopg.Error as error:
            return Answer(sqlstate=error.sqlstate or CONNECTION_FAILURE, message=str(error))
        return Answer(tag, rows if is_ordered else sorted(rows, key=repr), sorted(self._firings))

    def _note(self, notice: psycopg.errors.Diagnostic) -> None:
        if notice.message_primary and notice.message_primary.startswith("fired "):
            self._firings.append(notice.message_primary)


def _text_rows(result: PGresult | None) -> list[Row]:
    if result is None:
        return []
    columns = range(result.nfields)
    rows = ([result.get_value(row, column) for column in columns] for row in range(result.ntuples))
    return [tuple(None if value is None else value.decode() for value in row) for row in rows]


def connect(url: str) -> psycopg.Connection[Row]:
    return psycopg.connect(url, autocommit=True, prepare_threshold=None, client_encoding="UTF8")


@contextmanager
def fresh_database(url: str, name: str, options: str) -> Iterator[Session]:
    with connect(url) as administrator:
        administrator.execute(f"CREATE DATABASE {name} {options}")
        try:
            # The connection's own context manager would commit a transaction that a mismatch has left open.
            with closing(connect(make_conninfo(url, dbname=name))) as connection:
                yield Session(connection)
        finally:
            administrator.execute(f"DROP DATABASE {name} WITH (FORCE)")
