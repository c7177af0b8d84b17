"""Conditions on one table. None of them can raise an error, so the plan cannot decide whether a statement fails."""

from random import Random

from .rows import LABELS, QUANTITIES, key_value, key_values, reference_value, tenant_value
from .schema import Table

# Bounds the cost of a write, above all where PostgreSQL scans the children once for each parent.
WRITTEN_ROWS_MAX = 350


def any_filter(rng: Random, table: Table, alias: str) -> str:
    first, second = (rng.choice([_by_key, _by_list, _by_range, _by_value, misjudged])(rng, table, alias) for _ in "12")
    return rng.choice([first, first, first, f"{first} AND {second}", f"({first} OR {second})"])


def write_filter(rng: Random, table: Table, alias: str) -> str:
    """A condition that usually leaves most rows alone."""
    count = min(rng.choice([2, 4, table.rows // 8, table.rows // 3]), WRITTEN_ROWS_MAX)
    first = rng.randrange(table.rows)
    span = f"{alias}.n BETWEEN {first} AND {first + count}"
    choice = rng.random()
    if choice < 0.25:
        return _by_key(rng, table, alias)
    if choice < 0.45:
        return _in_list(rng, table, alias, count + 1)
    if choice < 0.7:
        return span
    return f"{any_filter(rng, table, alias)} AND {alias}.n % {max(2, table.rows // 100)} = 1"


def misjudged(rng: Random, table: Table, alias: str) -> str:
    """Most rows pass, but a planner expects few, and so chooses lookups."""
    first, second = f"{alias}.doc ->> 'state' = 'open'", f"{alias}.n / {table.rows} = 0"
    # With both conditions a planner expects one row, and may join large tables in quadratic time.
    return rng.choice([first, second, f"{first} AND {second}" if table.rows <= 300 else first])


def _by_key(rng: Random, table: Table, alias: str) -> str:
    key = rng.choice([table.id, table.id, table.code])
    values = key_values(table, key, rng.randrange(table.rows), rng.randrange(3))
    return " AND ".join(f"{alias}.{column} = {value}" for column, value in values.items())


def _by_list(rng: Random, table: Table, alias: str) -> str:
    return _in_list(rng, table, alias, rng.choice([2, 5, 12, 40, min(table.rows, 400)]))


def _in_list(rng: Random, table: Table, alias: str, length: int) -> str:
    """The list may repeat a value, also in another spelling, and may name rows that do not exist."""
    key = rng.choice([table.id, table.id, table.code])
    numbers = [rng.randrange(table.rows + 5) for _ in range(length)]
    if key.per_tenant and length <= 40 and rng.random() < 0.3:
        pairs = (", ".join(key_values(table, key, number, rng.randrange(3)).values()) for number in numbers)
        return f"({alias}.tenant, {alias}.{key.column}) IN ({', '.join(f'({pair})' for pair in pairs)})"
    values = [key_value(table, key, number, rng.randrange(3)) for number in numbers] + rng.choice([[], [], ["NULL"]])
    elements = ",".join(value.strip("'") for value in values)
    condition = f"{alias}.{key.column} " + rng.choice([f"IN ({', '.join(values)})", f"= ANY ('{{{elements}}}')"])
    if key.per_tenant and rng.random() < 0.7:
        tenants = ", ".join(tenant_value(table, number, rng.randrange(3)) for number in numbers[: rng.randint(1, 2)])
        return f"{alias}.tenant IN ({tenants}) AND {condition}"
    return condition


def _by_range(rng: Random, table: Table, alias: str) -> str:
    key, number = rng.choice([table.id, table.code]), rng.randrange(table.rows)
    operator = rng.choice(["<", "<=", ">", ">=", "<>"])
    value, tenant = key_value(table, key, number, rng.randrange(3)), tenant_value(table, number, rng.randrange(3))
    choices = [
        f"{alias}.{key.column} {operator} {value}",
        f"{alias}.tenant = {tenant} AND {alias}.{key.column} {operator} {value}",
        f"({alias}.tenant, {alias}.{key.column}) {operator} ({tenant}, {value})",
    ]
    # PostgreSQL 15 has no LIKE under a nondeterministic collation.
    if key.kind.family == "text" and key.kind.collation != "ci":
        choices.append(f"{alias}.{key.column} LIKE {value[:3]}%'")
    return rng.choice(choices)


def _by_value(rng: Random, table: Table, alias: str) -> str:
    number = rng.randrange(table.rows)
    choices = [
        f"{alias}.tenant = {tenant_value(table, number, rng.randrange(3))}",
        f"{alias}.label = {table.label_kind.value(number % LABELS, rng.randrange(3))}",
        f"lower({alias}.label) = {table.label_kind.value(number % LABELS).lower()}",
        f"{alias}.doc @> " + rng.choice(["""'{"state": "done"}'""", """'{"seen": true}'"""]),
        f"{alias}.qty {rng.choice(['=', '>', '<'])} {number % QUANTITIES}",
        f"{alias}.{rng.choice(list(table.kinds))} IS {rng.choice(['', 'NOT '])}NULL",
    ]
    choices += [f"{alias}.{each.column} = {reference_value(table, each, number)}" for each in table.references]
    choices += [f"length({alias}.body) > 8000"] if table.has_body else []
    return rng.choice(choices)
