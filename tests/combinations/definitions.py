"""Creates and fills the tables. Each optional feature is a statement of its own, which the shrinker can remove."""

from random import Random

from .rows import SERIES, insert_series, key_value, row_values
from .schema import Layout, Reference, Table
from .script import Step, only_meridian
from .values import CITEXT

COLLATIONS = [
    Step("CREATE COLLATION ci (provider = icu, locale = 'und-u-ks-level2', deterministic = false)"),
    Step("CREATE COLLATION english (provider = icu, locale = 'en')"),
]


def prerequisites(tables: list[Table]) -> list[Step]:
    uses_citext = any(CITEXT in table.kinds.values() for table in tables)
    return COLLATIONS + ([Step("CREATE EXTENSION citext")] if uses_citext else [])


def create_table(rng: Random, table: Table) -> list[Step]:
    elements = _columns(table) + ([f"PRIMARY KEY ({', '.join(table.id.columns)})"] if table.id.is_unique else [])
    head = f"CREATE TABLE {table.name} ({', '.join(elements)}"
    if table.layout is Layout.PARTITIONED:
        method = rng.choice(["RANGE", "LIST", "HASH"])
        steps = [Step(f"{head}) PARTITION BY {method} ({table.leading_column})"), *_partitions(rng, table, method)]
    else:
        steps = [Step(f"{head})", _with_placement(rng, table, head))]
    if table.layout is Layout.INHERITED:
        steps.append(Step(f"CREATE TABLE {table.name}_heir (extra int DEFAULT 1) INHERITS ({table.name})"))
    if table.code.is_unique:
        steps.append(_unique_code(rng, table))
    return steps


def _columns(table: Table) -> list[str]:
    columns = {name: kind.declaration for name, kind in table.kinds.items()} | {"doc": "jsonb"}
    for reference in table.references:
        if "SET DEFAULT" in (reference.on_delete, reference.on_update):
            columns[reference.column] += f" DEFAULT {reference.key.kind.value(0)}"
    if table.has_body:
        columns["body"] = "text DEFAULT repeat('default', 1200)"
    if table.has_generated:
        columns["twice"] = "bigint GENERATED ALWAYS AS (qty * 2 + n) STORED"
    return [f"{name} {declaration}" for name, declaration in columns.items()]


def _with_placement(rng: Random, table: Table, head: str) -> str | None:
    """Meridian's form of the statement, if it has its own."""
    options = f" WITH (colocate_by = {table.leading_column}, colocate_buckets = {rng.choice([1, 4, 4, 64])})"
    if table.layout is Layout.COLOCATED:
        return f"{head}){options}"
    if table.layout is Layout.GLOBAL:
        return f"{head}) LOCALITY GLOBAL"
    if table.layout not in (Layout.REGIONAL, Layout.REGIONAL_COLOCATED):
        return None
    options = options if table.layout is Layout.REGIONAL_COLOCATED else ""
    if rng.random() < 0.5:
        return f"{head}){options} LOCALITY REGIONAL BY ROW"
    region = "CASE WHEN qty < 6 THEN :'region0'::crdb_internal_region ELSE :'region1'::crdb_internal_region END"
    home = f"home crdb_internal_region NOT NULL GENERATED ALWAYS AS ({region}) STORED"
    return f"{head}, {home}){options} LOCALITY REGIONAL BY ROW AS home"


def _partitions(rng: Random, table: Table, method: str) -> list[Step]:
    steps = []
    for number, bound in enumerate(_bounds(rng, table, method)):
        name = f"{table.name}_p{number}"
        table.partition_bounds[name] = bound
        if rng.random() < 0.7:
            steps.append(Step(f"CREATE TABLE {name} PARTITION OF {table.name} {bound}"))
            continue
        keys = table.id.columns if table.id.is_unique else []
        columns = [column + (" NOT NULL" if column.split()[0] in keys else "") for column in _columns(table)]
        rng.shuffle(columns)
        steps.append(Step(f"CREATE TABLE {name} ({', '.join(columns)})"))
        steps.append(Step(f"ALTER TABLE {table.name} ATTACH PARTITION {name} {bound}"))
    return steps


def _bounds(rng: Random, table: Table, method: str) -> list[str]:
    """Every value has a partition."""
    kind = table.kinds[table.leading_column]
    distinct = table.tenants + 2 if table.id.per_tenant else table.rows
    first, second, third = (kind.value(number) for number in rng.sample(range(distinct), 3))
    if method == "HASH":
        return [f"FOR VALUES WITH (MODULUS 3, REMAINDER {remainder})" for remainder in range(3)]
    if method == "LIST":
        return [f"FOR VALUES IN ({first})", f"FOR VALUES IN ({second}, {third})", "DEFAULT"]
    rest = rng.choice(["DEFAULT", f"FOR VALUES FROM ({first}) TO (MAXVALUE)"])
    return [f"FOR VALUES FROM (MINVALUE) TO ({first})", rest]


def _unique_code(rng: Random, table: Table) -> Step:
    columns = ", ".join(table.code.columns)
    # No migration changes these columns: PostgreSQL cannot rebuild an index that a foreign key uses for their sake.
    include = rng.choice(["", "", " INCLUDE (qty, n)"])
    if rng.random() < 0.6:
        return Step(f"ALTER TABLE {table.name} ADD UNIQUE ({columns}){include}")
    return Step(f"CREATE UNIQUE INDEX ON {table.name} ({columns}{rng.choice(['', ' DESC'])}){include}")


def load(table: Table) -> list[Step]:
    values = row_values(table, SERIES)
    steps = [Step(insert_series(table.name, values, 0, table.rows))]
    if table.layout is Layout.INHERITED:
        count = table.rows // 4
        steps.append(Step(insert_series(f"{table.name}_heir", values, table.reserve_numbers(count), count)))
    return steps


def foreign_key(rng: Random, table: Table, reference: Reference) -> list[Step]:
    """The constraint, with an index on all of its columns, on some, or on none."""
    columns, target = ", ".join(reference.columns), ", ".join(reference.key.columns)
    on_delete = reference.on_delete + (f" ({reference.column})" if reference.on_delete.startswith("SET") else "")
    constraint = (
        f"ALTER TABLE {table.name} ADD FOREIGN KEY ({columns}) REFERENCES {reference.parent.name} ({target})"
        f" ON DELETE {on_delete} ON UPDATE {reference.on_update}" + (" DEFERRABLE INITIALLY DEFERRED" if reference.is_deferred else "")
    )
    indexed = rng.choice([None, None, columns, columns, f"{reference.column} DESC", f"{reference.columns[0]}, qty"])
    return [Step(constraint)] + ([Step(f"CREATE INDEX ON {table.name} ({indexed})")] if indexed else [])


def create_index(rng: Random, table: Table) -> Step:
    """An index that no row violates: a unique one contains `n`."""
    if rng.random() < 0.08:
        return Step(f"CREATE INDEX ON {table.name} USING gin (doc)")
    parts = [column + rng.choice(["", "", " DESC", " NULLS FIRST"]) for column in rng.sample(list(table.kinds), 2)]
    expressions = ["(qty + n)", "lower(label)", "(doc ->> 'state')", 'label COLLATE "C"', "label COLLATE ci"]
    expressions += ["length(body)"] if table.has_body else []
    expressions += ["twice"] if table.has_generated else []
    if rng.random() < 0.25:
        parts[0] = rng.choice(expressions)
    parts = parts[: rng.randint(1, 2)]
    is_unique = table.layout is not Layout.PARTITIONED and rng.random() < 0.2
    # Meridian refuses a unique key over `citext` under a nondeterministic collation (0A000).
    is_unique &= table.label_kind != CITEXT or "label COLLATE ci" not in parts
    columns = ", ".join(parts + (["n"] if is_unique else []))
    include = rng.choice(["", "", "", " INCLUDE (n, label)", " INCLUDE (code, qty)"])
    predicate = rng.choice(["", "", "", " WHERE qty > 4", " WHERE code IS NOT NULL"])
    return Step(f"CREATE {'UNIQUE ' if is_unique else ''}INDEX ON {table.name} ({columns}){include}{predicate}")


def splits(rng: Random, table: Table) -> list[Step]:
    """A range boundary within the primary key, if that key orders the table's rows."""
    if not table.id.is_unique or table.layout not in (Layout.PLAIN, Layout.COLOCATED, Layout.INHERITED):
        return []
    if any(table.kinds[column].collation == "ci" for column in table.id.columns):
        return []
    number = rng.randrange(table.rows)
    values = [table.tenant_kind.value(number % table.tenants)] if table.id.per_tenant else []
    values.append(key_value(table, table.id, number))
    return [only_meridian(f"ALTER TABLE {table.name} SPLIT AT VALUES ({', '.join(values)})")]
