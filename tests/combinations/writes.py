"""Writes whose outcome does not depend on the order of rows.

A new or changed key takes a value that no row has had, or one that is equal to its old value, so no row waits for
another to free a key. A target row has at most one source row.
"""

from random import Random

from .filters import WRITTEN_ROWS_MAX, write_filter
from .queries import choose_join, parent_joins, partner_test
from .rows import (
    LABELS,
    SERIES,
    body_value,
    insert_series,
    key_values,
    reference_value,
    row_values,
    series,
    tenant_value,
    visible_columns,
)
from .schema import Key, Table
from .script import Step
from .values import Computed

ROW_NUMBER = Computed("a.n")
# Above every row number. A changed key is the row's number plus a random multiple of this.
KEY_SHIFT = 100_000


def write(rng: Random, tables: list[Table]) -> Step:
    if rng.random() < 0.06:
        return _delete_by_partner(rng, tables)
    makers = [_insert, _insert_many, _copy, _upsert, _upsert, _merge, _merge, _update_from, _writing_cte]
    makers += [_update] * 2 + [_update_key] * 3 + [_delete] * 3
    return rng.choice(makers)(rng, rng.choice(tables))


def _count(rng: Random, table: Table) -> int:
    return min(rng.choice([1, 3, 8, table.rows // 3]), WRITTEN_ROWS_MAX)


def _returning(rng: Random, table: Table) -> str:
    return rng.choice(["", "", " RETURNING a.n", f" RETURNING {visible_columns(table, 'a')}"])


def _insert(rng: Random, table: Table) -> Step:
    count = rng.choice([1, 1, 3])
    first = table.reserve_numbers(count + table.tenants) + rng.randrange(table.tenants)
    rows = [row_values(table, first + offset) for offset in range(count)]
    if table.unique_keys and count == 1 and rng.random() < 0.2:
        # Probably a duplicate, in another spelling.
        rows[0] |= key_values(table, rng.choice(table.unique_keys), rng.randrange(table.rows), 1)
    values = ", ".join(f"({', '.join(row.values())})" for row in rows)
    return Step(f"INSERT INTO {table.name} AS a ({', '.join(rows[0])}) VALUES {values}{_returning(rng, table)}")


def _new_rows(table: Table, number: Computed) -> dict[str, str]:
    """The values of new rows, with NULL in place of a parent that is gone."""
    values = row_values(table, number)
    for reference in table.references:
        wanted = {"tenant": values["tenant"], reference.key.column: values[reference.column]}
        match = " AND ".join(f"p.{column} = {wanted[column]}" for column in reference.key.columns)
        exists = f"EXISTS (SELECT FROM {reference.parent.only} p WHERE {match})"
        values[reference.column] = f"CASE WHEN {exists} THEN {values[reference.column]} END"
    return values


def _insert_many(rng: Random, table: Table) -> Step:
    count = _count(rng, table)
    return Step(insert_series(table.name, _new_rows(table, SERIES), table.reserve_numbers(count), count))


def _copy(rng: Random, table: Table) -> Step:
    count = _count(rng, table)
    first = table.reserve_numbers(count)
    rows = [row_values(table, first + offset) for offset in range(count)]
    omitted = ["body"] + [reference.column for reference in table.references if rng.random() < 0.5]
    columns = [column for column in rows[0] if column not in omitted]
    lines = ("\t".join(row[column].removesuffix("::jsonb").strip("'") for column in columns) for row in rows)
    statement = f"COPY {table.name} ({', '.join(columns)}) FROM STDIN (NULL 'NULL')"
    return Step(statement, copy_data="".join(f"{line}\n" for line in lines))


def _overlapping_rows(rng: Random, table: Table, key: Key) -> tuple[dict[str, str], int, int]:
    """New rows that take this key from loaded rows, with the start and the length of their series."""
    count = _count(rng, table)
    first = rng.randrange(table.rows - count + 1)
    offset = table.reserve_numbers(count + table.tenants) - first + first % table.tenants
    return _new_rows(table, SERIES + offset) | key_values(table, key, SERIES, rng.randrange(3)), first, count


def _upsert(rng: Random, table: Table) -> Step:
    if not table.unique_keys:
        return _insert_many(rng, table)
    key = rng.choice(table.unique_keys)
    values, first, count = _overlapping_rows(rng, table, key)
    copied = rng.sample([column for column in values if column not in ("n", "tenant", "qty")], 2)
    assignments = ", ".join(["qty = a.qty + excluded.qty"] + [f"{column} = excluded.{column}" for column in copied])
    target = f"({', '.join(key.columns)})"
    update = f"{target} DO UPDATE SET {assignments}"
    action = rng.choice(["DO NOTHING", f"{target} DO NOTHING", update, update, f"{update} WHERE a.qty > 3"])
    insert = insert_series(f"{table.name} AS a", values, first, count)
    return Step(f"{insert} ON CONFLICT {action}{_returning(rng, table)}")


def _merge(rng: Random, table: Table) -> Step:
    key = rng.choice(table.unique_keys or [table.id])
    values, first, count = _overlapping_rows(rng, table, key)
    source = f"SELECT {', '.join(f'{value} AS {column}' for column, value in values.items())} FROM {series(first, count)}"
    match = " AND ".join(f"a.{column} = s.{column}" for column in key.columns)
    inserted = ", ".join(f"s.{column}" for column in values)
    clauses = [
        f"WHEN MATCHED AND a.n % 3 = 0 THEN {rng.choice(['DELETE', 'DO NOTHING'])}",
        f"WHEN MATCHED THEN UPDATE SET {_assignments(rng, table)}",
        f"WHEN NOT MATCHED THEN INSERT ({', '.join(values)}) VALUES ({inserted})",
    ]
    # With a self-reference, the order of rows decides whether an action or a check meets a row first.
    if table.refers_to_itself:
        clauses = [rng.choice(clauses)]
    return Step(f"MERGE INTO {table.name} a USING ({source}) s ON {match} {' '.join(clauses)}")


def _assignments(rng: Random, table: Table) -> str:
    choices = [
        f"qty = {rng.choice(['a.qty + 1', '12 - a.qty', 'NULL', 'a.qty'])}",
        f"label = {table.label_kind.value(rng.randrange(LABELS), rng.randrange(3))}",
        """doc = a.doc || '{"seen": true}'""",
    ]
    if table.has_body:
        bodies = ["a.body || 'x'", "left(a.body, 10)", "DEFAULT", body_value(table, ROW_NUMBER + 1)]
        choices.append(f"body = {rng.choice(bodies)}")
    return ", ".join(rng.sample(choices, rng.randint(1, 2)))


def _update(rng: Random, table: Table) -> Step:
    assignments = _assignments(rng, table)
    if table.references and rng.random() < 0.4:
        reference = rng.choice(table.references)
        other_parent = reference_value(table, reference, ROW_NUMBER + table.tenants * rng.randint(1, 5))
        assignments += f", {reference.column} = {other_parent}"
    where = write_filter(rng, table, "a")
    return Step(f"UPDATE {table.name} a SET {assignments} WHERE {where}{_returning(rng, table)}")


def _update_key(rng: Random, table: Table) -> Step:
    key, where = rng.choice(table.unique_keys or [table.id]), write_filter(rng, table, "a")
    unused = key.kind.value(ROW_NUMBER + KEY_SHIFT * rng.randrange(1, 20_000))
    assignment = f"{key.column} = {rng.choice([unused, unused, key.kind.respelled(f'a.{key.column}')])}"
    if rng.random() < 0.12:
        assignment = f"tenant = {tenant_value(table, rng.randrange(table.tenants), 1)}, {key.column} = {unused}"
        # One row, because a cascade that changes `tenant` can violate several constraints.
        where = f"a.n = {rng.randrange(table.rows)}"
    return Step(f"UPDATE {table.name} a SET {assignment} WHERE {where}{_returning(rng, table)}")


def _update_from(rng: Random, table: Table) -> Step:
    join = rng.choice(parent_joins(table))
    where = f"{join.condition} AND {write_filter(rng, table, 'a')}"
    return Step(f"UPDATE {table.name} a SET qty = b.qty FROM {join.right.only} b WHERE {where}{_returning(rng, table)}")


def _delete(rng: Random, table: Table) -> Step:
    target = rng.choice([table.name, table.name, table.only])
    return Step(f"DELETE FROM {target} a WHERE {write_filter(rng, table, 'a')}{_returning(rng, table)}")


def _delete_by_partner(rng: Random, tables: list[Table]) -> Step:
    join = choose_join(rng, tables)
    where = write_filter(rng, join.left, "a")
    if rng.random() < 0.5:
        return Step(f"DELETE FROM {join.left.name} a USING {join.right.name} b WHERE {join.condition} AND {where}")
    return Step(f"DELETE FROM {join.left.name} a WHERE {where} AND {partner_test(rng, join)}")


def _writing_cte(rng: Random, table: Table) -> Step:
    where, columns = write_filter(rng, table, "a"), ", ".join(row_values(table, 0))
    delete = f"DELETE FROM {table.only} a WHERE {where} RETURNING {columns}"
    # With a self-reference, the order of rows would decide whether a cascade or a check meets a row first.
    if rng.random() < 0.35 and not table.refers_to_itself:
        return Step(f"WITH gone AS ({delete}) INSERT INTO {table.name} ({columns}) SELECT {columns} FROM gone")
    update = f"UPDATE {table.name} a SET {_assignments(rng, table)} WHERE {where} RETURNING {columns}"
    join = rng.choice(parent_joins(table))
    partners = f"SELECT a.n, a.qty, b.n, b.qty FROM changed a LEFT JOIN {join.right.name} b ON {join.condition}"
    return Step(f"WITH changed AS ({rng.choice([delete, update])}) {partners}")
