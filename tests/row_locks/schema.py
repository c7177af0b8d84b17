"""The tables of a script. `job` refers to the primary key of `owner`, and `note` to its unique `code`.

Nothing refers to the unique `owner.badge`. Nothing refers to `item` at all, so a large UPDATE or DELETE of it writes whole pages.
"""

from dataclasses import dataclass, replace
from enum import Enum
from random import Random

REGIONS = ("a", "b", "c")
ACTIONS = ("no action", "restrict", "cascade", "set null")
JOBS = 8
# The tables that foreign keys connect.
TABLES = ("owner", "job", "note")

# The values of `note.id` come from a sequence, so they differ between the servers.
CONTENTS = (
    "select id, code, rank, badge from owner order by id",
    "select id, size, kind, owner from job order by id",
    "select code, tag, size from note order by code, tag, size",
    "select id, code, stock from item order by id",
)
CLEAR = "delete from note; delete from job; delete from owner; delete from item"
# Each of these returns no row. `+ 0` keeps a planner from relying on the constraint.
INVARIANTS = (
    "select id, owner from job where owner + 0 not in (select id from owner)",
    "select code, tag from note where code + 0 not in (select code from owner)",
    *(f"select kind, object, row_key, detail from meridian_check('{table}')" for table in (*TABLES, "item")),
)


class Placement(Enum):
    PLAIN = "plain"
    GLOBAL_PARENT = "GLOBAL parent"
    GLOBAL = "all GLOBAL"
    GLOBAL_READS = "parent with global_reads"
    BY_ROW = "by row"
    REGION_KEYS = "region keys"
    REGIONAL_SEQUENCES = "region keys and regional sequences"
    COLOCATED = "co-located"
    SHARDED = "hash-sharded"

    @property
    def has_region_keys(self) -> bool:
        return self in (Placement.REGION_KEYS, Placement.REGIONAL_SEQUENCES)

    @property
    def is_by_row(self) -> bool:
        return self is Placement.BY_ROW or self.has_region_keys


@dataclass(frozen=True)
class Schema:
    """`action` is that of both foreign keys, on delete and on update."""

    placement: Placement
    action: str

    def for_postgres(self) -> list[str]:
        return replace(self, placement=Placement.PLAIN).for_meridian()

    def for_meridian(self) -> list[str]:
        actions = f"on delete {self.action} on update {self.action}"
        hashed = " using hash with (bucket_count = 2)" if self.placement is Placement.SHARDED else ""
        key = f"id serial primary key{hashed}"
        statements = [
            f"create table owner ({key}, code int not null, rank int, badge int unique, unique (code){hashed}){self._options('owner')}",
            f"create table job ({key}, size int, kind text, owner int references owner {actions}){self._options('job')}",
            f"create table note ({key}, code int references owner (code) {actions}, tag int, size int, unique (code, tag))"
            + self._options("note"),
            f"create table item ({key}, code int, stock int, unique (code){hashed}){self._options('item')}",
            f"create index job_kind on job (kind, id){hashed}",
            "create view open_job as select id, size, kind as state from job where kind <> 'done'",
            "create view first_job as select id, size from job order by size, id limit 2",
        ]
        # Children are found by an index under two actions, and by a scan under the others.
        if self.action in ("restrict", "cascade"):
            statements.append("create index job_owner on job (owner)")
        if self.placement is Placement.GLOBAL_READS:
            statements += [f"alter table {table} configure zone using global_reads = true" for table in ("owner", "item")]
        return statements

    def _options(self, table: str) -> str:
        placement = self.placement
        if placement is Placement.GLOBAL or (placement is Placement.GLOBAL_PARENT and table == "owner"):
            return " locality global"
        if placement is Placement.COLOCATED:
            return " with (colocate_by = id, colocate_buckets = 4)"
        if not placement.is_by_row:
            return ""
        parameters = []
        if placement.has_region_keys and table in ("job", "note"):
            parameters.append(f"region_from = {'job_owner_fkey' if table == 'job' else 'note_code_fkey'}")
        if placement is Placement.REGIONAL_SEQUENCES:
            parameters.append("regional_sequences = on")
        return (f" with ({', '.join(parameters)})" if parameters else "") + " locality regional by row"


@dataclass(frozen=True)
class Load:
    """An insert of first rows. In a table by row, they stay in the region of its gateway."""

    region: str
    sql: str


def code_of(owner: int) -> int:
    return owner * 10


def first_items(random: Random, items: int) -> Load:
    return Load(random.choice(REGIONS), f"insert into item select i, i * 10, 0 from generate_series(1, {items}) i")


def first_rows(random: Random, owners: int, named_owners: list[int]) -> list[Load]:
    """The owners 1 to `owners`, with jobs and notes for some of the named ones."""
    regions = random.sample(REGIONS, len(REGIONS))
    loads = [
        Load(region, f"insert into owner select i, i * 10, 1 + i / 3 % 2, i from generate_series({first}, {owners}, {len(regions)}) i")
        for first, region in enumerate(regions, 1)
    ]
    # One owner has no children, so that it can be deleted under every action.
    parents = random.sample(named_owners, len(named_owners) - 1)
    for first, region in enumerate(random.sample(REGIONS, 2), 1):
        jobs = (
            f"({job}, {random.randint(1, 5)}, '{random.choice(['new', 'old', 'done'])}', {random.choice([*parents, 'null'])})"
            for job in range(first, JOBS + 1, 2)
        )
        loads.append(Load(region, f"insert into job values {', '.join(jobs)}"))
    notes = ", ".join(f"({code_of(owner)}, 1, 0)" for owner in parents)
    return [*loads, Load(random.choice(REGIONS), f"insert into note (code, tag, size) values {notes}")]
