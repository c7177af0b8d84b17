"""Chooses the tables of a seed: their sizes, keys, layouts and foreign keys.

Every table has the columns `n`, `tenant`, `id`, `code`, `qty`, `label` and `doc`. No two rows of a table share `n`
and no statement changes it, so it completes every sort order. Apart from self-references, at most one path of
foreign keys connects two tables: with two paths, the order of the parent rows would decide which action comes first.
"""

from dataclasses import dataclass, field
from enum import Enum, auto
from random import Random

from .values import INTEGER, KEY_KINDS, TENANT_KINDS, TEXT_KINDS, Kind


class Layout(Enum):
    PLAIN = auto()
    COLOCATED = auto()
    REGIONAL = auto()
    REGIONAL_COLOCATED = auto()
    GLOBAL = auto()
    PARTITIONED = auto()
    INHERITED = auto()


LAYOUT_WEIGHTS = {
    Layout.PLAIN: 8,
    Layout.COLOCATED: 4,
    Layout.REGIONAL: 2,
    Layout.REGIONAL_COLOCATED: 1,
    # Each commit to such a table waits some tenths of a second.
    Layout.GLOBAL: 0.3,
    Layout.PARTITIONED: 5,
    Layout.INHERITED: 2,
}
ACTIONS = ["CASCADE"] * 5 + ["SET NULL"] * 2 + ["SET DEFAULT", "RESTRICT", "NO ACTION"]


@dataclass
class Key:
    """The column `id` or `code`, alone or after `tenant`."""

    column: str
    kind: Kind
    per_tenant: bool
    is_unique: bool

    @property
    def columns(self) -> list[str]:
        return ["tenant", self.column] if self.per_tenant else [self.column]


@dataclass
class Reference:
    """A foreign key. Its type may be wider than the parent's. The children of one tenant share `spread` parents."""

    column: str
    kind: Kind
    parent: "Table"
    key: Key
    on_delete: str
    on_update: str
    is_deferred: bool
    spread: int
    spelling: int

    @property
    def columns(self) -> list[str]:
        return ["tenant", self.column] if self.key.per_tenant else [self.column]


@dataclass(eq=False)
class Table:
    """`rows` rows are loaded, numbered from 0. `id` is the primary key if it is unique."""

    name: str
    rows: int
    tenants: int
    tenant_kind: Kind
    id: Key
    code: Key
    label_kind: Kind
    has_body: bool
    has_generated: bool
    layout: Layout = Layout.PLAIN
    references: list[Reference] = field(default_factory=list)
    partition_bounds: dict[str, str] = field(default_factory=dict)
    trigger_functions: list[str] = field(default_factory=list)
    numbers_used: int = 0

    @property
    def unique_keys(self) -> list[Key]:
        return [key for key in (self.id, self.code) if key.is_unique]

    @property
    def kinds(self) -> dict[str, Kind]:
        """The columns that statements compare, sort and index."""
        own = {"n": INTEGER, "tenant": self.tenant_kind, "id": self.id.kind, "code": self.code.kind}
        references = {reference.column: reference.kind for reference in self.references}
        return own | {"qty": INTEGER, "label": self.label_kind} | references

    @property
    def refers_to_itself(self) -> bool:
        return any(reference.parent is self for reference in self.references)

    @property
    def leading_column(self) -> str:
        """The column by which the table can be partitioned or co-located."""
        return self.id.columns[0]

    @property
    def only(self) -> str:
        """The rows that the table's constraints cover."""
        return f"ONLY {self.name}" if self.layout is Layout.INHERITED else self.name

    def reserve_numbers(self, count: int) -> int:
        """The first of `count` unused row numbers. It belongs to tenant 0."""
        first = self.numbers_used
        self.numbers_used += -(-count // self.tenants) * self.tenants
        return first


def choose_tables(rng: Random) -> list[Table]:
    """Two to four tables, parents before their children."""
    tenants, tenant_kind = rng.choice([1, 2, 3, 3, 5]), rng.choice(TENANT_KINDS)
    tables: list[Table] = []
    for number, rows in enumerate(_sizes(rng)):
        table = _table(rng, f"t{number}", rows - rows % tenants, tenants, tenant_kind)
        _choose_layout(rng, table)
        _choose_references(rng, table, tables)
        tables.append(table)
    return tables


def _sizes(rng: Random) -> list[int]:
    scale = rng.random()
    if scale < 0.12:
        return [rng.randint(1000, 2500), rng.randint(600, 2000), *[rng.randint(10, 60)] * rng.randint(0, 1)]
    most = 250 if scale < 0.27 else 45
    return [rng.randint(10, most) for _ in range(rng.choice([2, 2, 3, 3, 4]))]


def _table(rng: Random, name: str, rows: int, tenants: int, tenant_kind: Kind) -> Table:
    per_tenant = rng.random() < 0.5
    has_primary_key = rng.random() < 0.85
    return Table(
        name=name,
        rows=rows,
        tenants=tenants,
        tenant_kind=tenant_kind,
        id=Key("id", rng.choice(KEY_KINDS), per_tenant, has_primary_key),
        code=Key("code", rng.choice(KEY_KINDS), per_tenant and rng.random() < 0.6, rng.random() < 0.55),
        label_kind=rng.choice(TEXT_KINDS),
        has_body=rng.random() < 0.3,
        has_generated=rng.random() < 0.3,
        numbers_used=rows,
    )


def _choose_layout(rng: Random, table: Table) -> None:
    layout = rng.choices(list(LAYOUT_WEIGHTS), list(LAYOUT_WEIGHTS.values()))[0]
    kind = table.kinds[table.leading_column]
    if layout in (Layout.COLOCATED, Layout.REGIONAL_COLOCATED) and not kind.can_colocate:
        return
    if layout is Layout.PARTITIONED:
        if not kind.can_partition:
            return
        # A unique key must contain the partition key.
        table.code.is_unique &= table.code.per_tenant
    table.layout = layout


def _choose_references(rng: Random, table: Table, earlier: list[Table]) -> None:
    for attempt in range(2):
        joined = {other for reference in table.references for other in _connected(reference.parent, earlier)}
        parents = [parent for parent in earlier if parent.unique_keys and parent not in joined]
        if parents and rng.random() < (0.9, 0.7)[attempt]:
            table.references.append(_reference(rng, f"ref{attempt}", rng.choice(parents)))
    # Some minor releases of PostgreSQL 15 do not enforce a self-reference of a partitioned table.
    is_possible = bool(table.unique_keys) and table.layout is not Layout.PARTITIONED
    if rng.random() < 0.2 and is_possible and not _has_recursive_ancestor(table):
        table.references.append(_reference(rng, "up", table))


def _has_recursive_ancestor(table: Table) -> bool:
    """Such an ancestor deletes rows in several rounds, whose order would matter to a self-reference."""
    parents = [reference.parent for reference in table.references if reference.parent is not table]
    return any(parent.refers_to_itself or _has_recursive_ancestor(parent) for parent in parents)


def _connected(start: Table, tables: list[Table]) -> set[Table]:
    edges = [{table, reference.parent} for table in tables for reference in table.references]
    found = {start}
    for _ in tables:
        found = found.union(*(edge for edge in edges if edge & found))
    return found


def _reference(rng: Random, column: str, parent: Table) -> Reference:
    key = rng.choice(parent.unique_keys)
    on_update = rng.choice(ACTIONS)
    # ON UPDATE takes no column list, so these actions would clear `tenant` and always fail.
    if key.per_tenant and on_update.startswith("SET"):
        on_update = "CASCADE"
    per_tenant = parent.rows // parent.tenants
    return Reference(
        column=column,
        kind=key.kind.widened if rng.random() < 0.2 else key.kind,
        parent=parent,
        key=key,
        on_delete=rng.choice(ACTIONS),
        on_update=on_update,
        is_deferred=rng.random() < 0.2,
        spread=max(1, per_tenant // rng.choice([1, 1, 2, 4])),
        spelling=rng.randrange(3),
    )
