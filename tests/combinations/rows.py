"""Derives the values of a row from its number, so that statements can name rows and parents that were loaded."""

from .schema import Key, Reference, Table
from .values import Computed, Number, unless_zero

SERIES = Computed("g")
# One row in so many has no `code`. No loaded child refers to such a row.
NULL_CODE_PERIOD = 11
LABELS = 7
QUANTITIES = 13


def tenant_value(table: Table, number: Number, spelling: int = 0) -> str:
    return table.tenant_kind.value(number % table.tenants, spelling)


def key_value(table: Table, key: Key, number: Number, spelling: int = 0) -> str:
    """The last column of the key. Tenants have the same values in it if the key includes the tenant."""
    return key.kind.value(number // table.tenants if key.per_tenant else number, spelling)


def key_values(table: Table, key: Key, number: Number, spelling: int = 0) -> dict[str, str]:
    tenant = {"tenant": tenant_value(table, number, spelling)} if key.per_tenant else {}
    return tenant | {key.column: key_value(table, key, number, spelling)}


def reference_value(table: Table, reference: Reference, number: Number) -> str:
    """The key of a loaded parent of the same tenant, or NULL. Self-references form a tree."""
    position = number // table.tenants // (3 if reference.parent is table else 1)
    parent = position % reference.spread * table.tenants + number % table.tenants
    value = key_value(reference.parent, reference.key, parent, reference.spelling)
    return unless_zero((parent + 1) % NULL_CODE_PERIOD, value)


def body_value(table: Table, number: Number) -> str:
    """Up to about ten of the loaded rows get a value above 8 KiB, which Meridian stores apart."""
    digest = f"md5({number}::text)"
    return unless_zero(number % max(3, table.rows // 10), digest, f"repeat({digest}, 300)")


def row_values(table: Table, number: Number) -> dict[str, str]:
    values = {
        "n": str(number),
        "tenant": tenant_value(table, number),
        "id": key_value(table, table.id, number),
        "code": unless_zero((number + 1) % NULL_CODE_PERIOD, key_value(table, table.code, number)),
        "qty": unless_zero((number + 1) % 17, str(number * 5 % QUANTITIES)),
        "label": unless_zero((number + 1) % 19, _label(table, number)),
        "doc": unless_zero((number + 1) % 8, """'{"state": "open"}'::jsonb""", """'{"state": "done"}'::jsonb"""),
    }
    values |= {reference.column: reference_value(table, reference, number) for reference in table.references}
    return values | ({"body": body_value(table, number)} if table.has_body else {})


def _label(table: Table, number: Number) -> str:
    first, second = (table.label_kind.value(number % LABELS, spelling) for spelling in (1, 2))
    return first if first == second else unless_zero(number % 2, first, second)


def series(first: int, count: int) -> str:
    return f"generate_series({first}, {first + count - 1}) g"


def insert_series(target: str, values: dict[str, str], first: int, count: int) -> str:
    return f"INSERT INTO {target} ({', '.join(values)}) SELECT {', '.join(values.values())} FROM {series(first, count)}"


def visible_columns(table: Table, alias: str) -> str:
    """A select list with the whole row, in which a digest stands for the large value."""
    columns = [f"{alias}.{column}" for column in [*table.kinds, "doc"]]
    columns += [f"{alias}.twice"] if table.has_generated else []
    columns += [f"md5({alias}.body)"] if table.has_body else []
    return ", ".join(columns)
