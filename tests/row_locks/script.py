"""A script and its steps. Any subset of the steps is a script too, since a session begins a transaction when it needs one."""

from dataclasses import dataclass
from enum import Enum

from .schema import Load, Schema

READ_COMMITTED = "read committed"
REPEATABLE_READ = "repeatable read"


@dataclass(frozen=True)
class Key:
    """One value of a primary or unique key, as a condition on its table. The two keys of an owner have the same `row`."""

    table: str
    row: int
    condition: str
    is_primary: bool


@dataclass(frozen=True)
class Statement:
    """SQL, and what the comparison must know about its locks. Semicolons separate parts that run one after the other."""

    sql: str
    # The tables whose rows it may lock.
    tables: tuple[str, ...] = ()
    # Those in which it locks several rows, in an order that the server chooses.
    unordered: tuple[str, ...] = ()
    # The keys that it looks up or writes.
    keys: tuple[Key, ...] = ()
    # The tables in which it may delete or change a unique key.
    frees_keys: tuple[str, ...] = ()
    # Whether it is a query that may lock every row of a large table.
    locks_many: bool = False
    # Whether it moves a row with its children to another region.
    moves_children: bool = False
    meridian_sql: str | None = None

    @property
    def for_meridian(self) -> str:
        return self.meridian_sql or self.sql


class Control(Enum):
    COMMIT = "commit"
    ROLLBACK = "rollback"
    SAVEPOINT = "savepoint s"
    ROLLBACK_TO = "rollback to s"
    RELEASE = "release s"


@dataclass(frozen=True)
class Step:
    """With `autocommit`, a statement runs outside a block unless its session has one open."""

    session: str
    action: Statement | Control
    autocommit: bool = False


@dataclass(frozen=True)
class Client:
    level: str
    region: str


@dataclass(frozen=True)
class Script:
    seed: int
    schema: Schema
    low_thresholds: bool
    # The first rows of the largest table.
    rows: int
    loads: list[Load]
    clients: dict[str, Client]
    steps: list[Step]
