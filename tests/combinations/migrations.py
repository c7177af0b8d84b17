"""Schema changes between other statements. Later statements are valid whether or not a change succeeds."""

from random import Random

from .definitions import create_index, splits
from .rows import visible_columns
from .schema import Layout, Table
from .script import Step, only_meridian


def migration(rng: Random, tables: list[Table]) -> list[Step]:
    makers = [_index, _index, _column_type, _column_type, _added_column, _placement, _maintenance, splits]
    table = rng.choice(tables)
    return rng.choice(makers + ([_reattachment] * 3 if table.partition_bounds else []))(rng, table)


def _index(rng: Random, table: Table) -> list[Step]:
    return [create_index(rng, table)]


def _column_type(rng: Random, table: Table) -> list[Step]:
    # The type of a partition key cannot change, nor that of a column which a generated column may read.
    fixed = ["n", "qty"] + ([table.leading_column] if table.layout is Layout.PARTITIONED else [])
    column = rng.choice([column for column in table.kinds if column not in fixed])
    # PostgreSQL keeps the old types in a session's compiled trigger functions until those are altered.
    recompile = [Step(f"ALTER FUNCTION {name}() COST 100") for name in table.trigger_functions]
    return [Step(f"ALTER TABLE {table.name} ALTER {column} TYPE {table.kinds[column].widened.declaration}"), *recompile]


def _added_column(rng: Random, table: Table) -> list[Step]:
    name = f"added{rng.randrange(1_000_000)}"
    default = rng.choice(["'x'", "repeat('added', 2000)" if table.rows < 100 else "NULL"])
    steps = [
        Step(f"ALTER TABLE {table.name} ADD {name} text DEFAULT {default}"),
        Step(f"SELECT count(*), sum(length({name})) FROM {table.name}"),
    ]
    return steps + rng.choice([[], [Step(f"ALTER TABLE {table.name} DROP {name}")]])


def _reattachment(rng: Random, table: Table) -> list[Step]:
    name, bound = rng.choice(list(table.partition_bounds.items()))
    return [
        Step(f"ALTER TABLE {table.name} DETACH PARTITION {name}"),
        Step(f"SELECT {visible_columns(table, 'a')} FROM {name} a ORDER BY a.n LIMIT 60", is_ordered=True),
        Step(f"ALTER TABLE {table.name} ATTACH PARTITION {name} {bound}"),
    ]


def _placement(rng: Random, table: Table) -> list[Step]:
    """Changes where Meridian stores the rows, which no answer may show."""
    if table.layout is Layout.COLOCATED:
        table.layout = Layout.PLAIN
        return [only_meridian(f"ALTER TABLE {table.name} RESET (colocate_by)")]
    if table.layout is not Layout.PLAIN:
        return []
    if table.kinds[table.leading_column].can_colocate and rng.random() < 0.6:
        table.layout = Layout.COLOCATED
        return [only_meridian(f"ALTER TABLE {table.name} SET (colocate_by = {table.leading_column})")]
    table.layout = Layout.REGIONAL
    return [only_meridian(f"ALTER TABLE {table.name} SET LOCALITY REGIONAL BY ROW")]


def _maintenance(rng: Random, table: Table) -> list[Step]:
    return [Step(f"{rng.choice(['ANALYZE', 'ANALYZE', 'REINDEX TABLE'])} {table.name}")]
