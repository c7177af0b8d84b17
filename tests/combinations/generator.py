"""Builds the script of a seed: a schema with rows, statements and transactions, then a read of every table."""

from random import Random

from . import definitions, sharding
from .migrations import migration
from .queries import ordered_rows, query
from .rows import visible_columns
from .schema import Table, choose_tables
from .script import Script, Step
from .triggers import CREATE_AUDIT, READ_AUDIT, create_triggers
from .writes import write

# Each round is one statement, one transaction or one schema change.
ROUNDS = 24
LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]


def generate(seed: int) -> Script:
    rng = Random(seed)
    tables = choose_tables(rng)
    writes_audit = rng.random() < 0.5
    setup = _setup(rng, tables, writes_audit)
    audit = [READ_AUDIT] if writes_audit else []
    work: list[Step] = []
    for _ in range(ROUNDS):
        work += _round(rng, tables, audit)
    # These meet their cached plans after the data and the schema have changed.
    queries = [step for step in work if step.for_meridian.startswith("SELECT")]
    work += rng.sample(queries, min(3, len(queries)))
    work += [Step(f"SELECT a.tableoid::regclass, {visible_columns(table, 'a')} FROM {table.name} a") for table in tables]
    for table in tables if seed >= sharding.FIRST_SEED else []:
        setup = sharding.shard(rng, table, setup, work)
    return Script(seed, setup, work)


def _setup(rng: Random, tables: list[Table], writes_audit: bool) -> list[Step]:
    steps = [Step(f"SET default_transaction_isolation = '{rng.choice(LEVELS)}'"), *definitions.prerequisites(tables)]
    steps += [CREATE_AUDIT] if writes_audit else []
    for table in tables:
        steps += definitions.create_table(rng, table)
        additions = [step for each in table.references for step in definitions.foreign_key(rng, table, each)]
        additions += [definitions.create_index(rng, table) for _ in range(rng.choice([0, 1, 1, 2]))]
        additions += definitions.splits(rng, table) if rng.random() < 0.2 else []
        # The server maintains some of these during the load, and builds the others from existing rows.
        early = rng.randint(0, len(additions))
        steps += additions[:early] + definitions.load(table) + additions[early:]
        steps += create_triggers(rng, table, writes_audit)
        steps += [Step(f"ANALYZE {table.name}")] if rng.random() < 0.8 else []
    steps += [Step("SET work_mem = '64kB'")] if rng.random() < 0.2 else []
    return steps


def _round(rng: Random, tables: list[Table], audit: list[Step]) -> list[Step]:
    choice = rng.random()
    if choice < 0.48:
        return [query(rng, tables)]
    if choice < 0.78:
        return [write(rng, tables), *audit]
    if choice < 0.93:
        return _transaction(rng, tables, audit)
    return migration(rng, tables)


def _transaction(rng: Random, tables: list[Table], audit: list[Step]) -> list[Step]:
    steps = [Step(f"BEGIN ISOLATION LEVEL {rng.choice(LEVELS)}")]
    for _ in range(rng.randint(1, 3)):
        steps += rng.choice([_write_and_read, _write_and_read, _savepoint, _cursor])(rng, tables, audit)
    steps += [Step("SET CONSTRAINTS ALL IMMEDIATE")] if rng.random() < 0.15 else []
    return [*steps, Step(rng.choice(["COMMIT", "COMMIT", "ROLLBACK"])), *audit]


def _write_and_read(rng: Random, tables: list[Table], audit: list[Step]) -> list[Step]:
    return [write(rng, tables), *audit, query(rng, tables)]


def _savepoint(rng: Random, tables: list[Table], audit: list[Step]) -> list[Step]:
    ending = rng.choice(["ROLLBACK TO s", "ROLLBACK TO s", "RELEASE s"])
    return [Step("SAVEPOINT s"), write(rng, tables), *audit, Step(ending), query(rng, tables)]


def _cursor(rng: Random, tables: list[Table], audit: list[Step]) -> list[Step]:
    """A cursor keeps its snapshot while its transaction writes."""
    table = rng.choice(tables)
    return [
        Step(f"DECLARE c CURSOR FOR {ordered_rows(rng, table)}"),
        Step(f"FETCH {rng.randint(1, 5)} FROM c", is_ordered=True),
        write(rng, tables),
        *audit,
        Step(f"MOVE {rng.choice([1, table.rows // 2])} IN c"),
        Step("FETCH 40 FROM c", is_ordered=True),
        Step("CLOSE c"),
    ]
