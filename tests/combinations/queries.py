"""Queries with one right answer. An order ends in `n`, and a value that stands for a group is folded."""

from dataclasses import dataclass
from random import Random

from .filters import any_filter, misjudged
from .rows import visible_columns
from .schema import Table
from .script import Step

# A query of a larger table returns a summary of its rows.
LISTED_ROWS_MAX = 300


@dataclass(frozen=True)
class Join:
    """Two tables with the aliases `a` and `b`. A row has few partners."""

    left: Table
    right: Table
    pairs: list[tuple[str, str]]

    @property
    def condition(self) -> str:
        return " AND ".join(f"a.{left} = b.{right}" for left, right in self.pairs)

    @property
    def is_large(self) -> bool:
        return max(self.left.rows, self.right.rows) > LISTED_ROWS_MAX


def parent_joins(table: Table) -> list[Join]:
    """The joins in which a row of the table has at most one partner."""
    joins = [Join(table, each.parent, list(zip(each.columns, each.key.columns, strict=True))) for each in table.references]
    return joins or [Join(table, table, [(column, column) for column in table.id.columns + ["n"]])]


def choose_join(rng: Random, tables: list[Table]) -> Join:
    table = rng.choice([table for table in tables if table.references] or tables)
    choice = rng.random()
    if choice < 0.2:
        table = rng.choice(tables)
        return Join(table, table, [(column, column) for column in rng.choice([table.id, table.code]).columns])
    join = rng.choice(parent_joins(table))
    return join if choice < 0.75 else Join(join.right, join.left, [(right, left) for left, right in join.pairs])


def query(rng: Random, tables: list[Table]) -> Step:
    if rng.random() < 0.5:
        join = choose_join(rng, tables)
        return rng.choice([_join, _join, _join, _semi_join, _semi_join, _lateral, _set_operation])(rng, join)
    return rng.choice([_filtered, _filtered, _top, _top, _grouped, _distinct, _window])(rng, rng.choice(tables))


def ordered_rows(rng: Random, table: Table) -> str:
    """A query whose rows have a total order."""
    where = rng.choice(["", f" WHERE {any_filter(rng, table, 'a')}"])
    return f"SELECT {visible_columns(table, 'a')} FROM {table.name} a{where} ORDER BY {_order(rng, table)}"


def _order(rng: Random, table: Table) -> str:
    columns = rng.choice([table.id.columns, table.code.columns, rng.sample(list(table.kinds), rng.randint(1, 2))])
    direction = rng.choice(["", "", " DESC", " NULLS FIRST"])
    return ", ".join(f"a.{column}{direction}" for column in [*columns, "n"])


def _left_filter(rng: Random, join: Join) -> str:
    return rng.choice([misjudged, misjudged, any_filter])(rng, join.left, "a")


def _join(rng: Random, join: Join) -> Step:
    kind = rng.choice(["JOIN", "JOIN", "JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"])
    extra = f" AND {any_filter(rng, join.right, 'b')}" if kind != "FULL JOIN" and rng.random() < 0.25 else ""
    source = f"{join.left.name} a {kind} {join.right.name} b ON {join.condition}{extra}"
    source += f" WHERE {_left_filter(rng, join)}" if rng.random() < 0.85 else ""
    choice = rng.random()
    if choice < 0.2 and join.right.id.is_unique:
        key = ", ".join(f"b.{column}" for column in join.right.id.columns)
        groups = f"SELECT b.n, b.label, count(*), sum(a.qty) FROM {source} GROUP BY {key}"
        return Step(f"{groups} ORDER BY b.n LIMIT 60", is_ordered=True)
    if choice < 0.4:
        order = f"{_order(rng, join.left)}, b.n"
        return Step(f"SELECT a.n, b.n, b.id FROM {source} ORDER BY {order} LIMIT {rng.randint(1, 30)}", is_ordered=True)
    if join.is_large or choice < 0.6:
        return Step(f"SELECT count(*), sum(a.n), sum(b.n), count(b.label) FROM {source}")
    return Step(f"SELECT a.n, a.{join.pairs[-1][0]}, {visible_columns(join.right, 'b')} FROM {source}")


def partner_test(rng: Random, join: Join) -> str:
    """A condition on `a`: it has a partner, or it has none."""
    inner = rng.choice(["true", "true", any_filter(rng, join.right, "b")])
    if rng.random() < 0.65:
        exists = rng.choice(["EXISTS", "NOT EXISTS"])
        return f"{exists} (SELECT FROM {join.right.name} b WHERE {join.condition} AND {inner})"
    left = ", ".join(f"a.{column}" for column, _ in join.pairs)
    right = ", ".join(f"b.{column}" for _, column in join.pairs)
    return f"({left}) {rng.choice(['IN', 'IN', 'NOT IN'])} (SELECT {right} FROM {join.right.name} b WHERE {inner})"


def _semi_join(rng: Random, join: Join) -> Step:
    output = "count(*), sum(a.n)" if join.is_large else "a.n, a.id"
    return Step(f"SELECT {output} FROM {join.left.name} a WHERE {_left_filter(rng, join)} AND {partner_test(rng, join)}")


def _lateral(rng: Random, join: Join) -> Step:
    # Without an index, each outer row costs a scan.
    where = f"{_left_filter(rng, join)} AND a.n % {max(1, join.left.rows * join.right.rows // 20_000)} = 0"
    partners = f"FROM {join.right.name} b WHERE {join.condition}"
    if rng.random() < 0.4:
        return Step(f"SELECT a.n, (SELECT sum(b.n) {partners}) FROM {join.left.name} a WHERE {where}")
    lateral = f"LATERAL (SELECT b.n, b.id {partners} ORDER BY b.qty, b.n LIMIT 2) c"
    kind = rng.choice(["JOIN", "LEFT JOIN"])
    return Step(f"SELECT a.n, c.n, c.id FROM {join.left.name} a {kind} {lateral} ON true WHERE {where}")


def _set_operation(rng: Random, join: Join) -> Step:
    left, right = join.pairs[-1]
    operator = rng.choice(["UNION", "INTERSECT", "EXCEPT", "INTERSECT ALL", "EXCEPT ALL"])
    rows = (
        f"SELECT a.{left} AS v FROM {join.left.name} a WHERE {_left_filter(rng, join)}"
        f" {operator} SELECT b.{right} FROM {join.right.name} b WHERE {any_filter(rng, join.right, 'b')}"
    )
    return Step(f"SELECT {'count(*)' if join.is_large else join.left.kinds[left].folded('v')} FROM ({rows}) s")


def _filtered(rng: Random, table: Table) -> Step:
    outputs = ["count(*), sum(a.n), sum(a.qty)"]
    if table.rows <= LISTED_ROWS_MAX:
        outputs += [visible_columns(table, "a"), f"a.{rng.choice(list(table.kinds))}"]
    column, kind = rng.choice(list(table.kinds.items()))
    if kind.family != "uuid":
        outputs.append(", ".join(kind.folded(f"{extreme}(a.{column})") for extreme in ("min", "max")))
    source = rng.choice([table.name, table.name, table.only])
    return Step(f"SELECT {rng.choice(outputs)} FROM {source} a WHERE {any_filter(rng, table, 'a')}")


def _top(rng: Random, table: Table) -> Step:
    limit = f"LIMIT {rng.choice([1, 3, 10, 50])} OFFSET {rng.choice([0, 0, 2, table.rows // 2])}"
    lock = rng.choice(["", "", "", " FOR UPDATE", " FOR KEY SHARE"])
    return Step(f"{ordered_rows(rng, table)} {limit}{lock}", is_ordered=True)


def _grouped(rng: Random, table: Table) -> Step:
    columns = rng.sample(list(table.kinds), rng.randint(1, 2))
    keys = ", ".join(f"a.{column}" for column in columns)
    folded = ", ".join(table.kinds[column].folded(f"a.{column}") for column in columns)
    aggregates = f"count(*), sum(a.qty), count(DISTINCT a.{rng.choice(list(table.kinds))})"
    groups = rng.choice([keys, keys, keys, f"ROLLUP ({keys})"])
    source = f"{table.name} a WHERE {any_filter(rng, table, 'a')}"
    order = "ORDER BY min(a.n), count(*), GROUPING(" + keys + ")"
    return Step(f"SELECT {folded}, {aggregates} FROM {source} GROUP BY {groups} {order} LIMIT 60", is_ordered=True)


def _distinct(rng: Random, table: Table) -> Step:
    column, kind = rng.choice(list(table.kinds.items()))
    source = f"{table.name} a WHERE {any_filter(rng, table, 'a')}"
    if rng.random() < 0.5:
        firsts = f"SELECT DISTINCT ON (a.{column}) a.{column}, a.n FROM {source}"
        return Step(f"{firsts} ORDER BY a.{column}, a.n DESC LIMIT 60", is_ordered=True)
    values = f"SELECT DISTINCT a.{column} AS v FROM {source}"
    return Step(f"SELECT {kind.folded('v')} FROM ({values}) s ORDER BY s.v LIMIT 60", is_ordered=True)


def _window(rng: Random, table: Table) -> Step:
    partition, order = rng.sample(list(table.kinds), 2)
    peers = f"(PARTITION BY a.{partition} ORDER BY a.{order})"
    total = f"(PARTITION BY a.{partition} ORDER BY {_order(rng, table)})"
    calls = [f"rank() OVER {peers}", f"sum(a.qty) OVER {peers}", f"row_number() OVER {total}", f"lag(a.n) OVER {total}"]
    source = f"{table.name} a WHERE {any_filter(rng, table, 'a')}"
    return Step(f"SELECT a.n, {', '.join(rng.sample(calls, 2))} FROM {source} ORDER BY a.n LIMIT 60", is_ordered=True)
