"""Statements that change rows.

An update of a key always changes its value, because Meridian chooses the lock's strength by the columns that are set
(docs/sql/consistency.md). No result depends on the order in which a server visits rows.
"""

from random import Random

from .queries import NAMED_JOBS, code_key, job_key, owner_key
from .schema import JOBS, REGIONS, TABLES, Placement, code_of
from .script import Key, Statement

CHILDREN = ("job", "note")
# The owners that get a job in one statement. A transaction locks about 500 parents in a GLOBAL table at its gateway.
BULK_JOBS_MAX = 700


def take_job() -> Statement:
    free = "select id from job where kind <> 'done' order by size, id limit 1 for update skip locked"
    return Statement(f"update job set kind = 'done' where id = ({free}) returning id", tables=("job",))


def delete_done_jobs() -> Statement:
    done = f"select id from job where kind = 'done' and id > {NAMED_JOBS} order by id limit 2 for update skip locked"
    return Statement(f"delete from job where id in ({done})", tables=("job",), frees_keys=("job",))


def update_job(random: Random) -> Statement:
    key = job_key(random.randint(1, NAMED_JOBS))
    change = random.choice([f"size = size + 2 where {key.condition}", f"kind = 'old' where {key.condition} and kind = 'new'"])
    return Statement(f"update job set {change}", tables=("job",), keys=(key,))


def delete_job(random: Random) -> Statement:
    key = job_key(random.randint(NAMED_JOBS, JOBS))
    return Statement(f"delete from job where {key.condition}", tables=("job",), keys=(key,), frees_keys=("job",))


def reassign_job(random: Random, owner: int) -> Statement:
    key = job_key(random.randint(1, NAMED_JOBS))
    return Statement(f"update job set owner = {owner} where {key.condition}", tables=("job", "owner"), keys=(key, owner_key(owner)))


def insert_job(random: Random, owner: int) -> Statement:
    job = random.randint(JOBS, JOBS + 6)
    sql = f"insert into job values ({job}, {random.randint(1, 5)}, 'new', {owner})"
    return Statement(sql, tables=("job", "owner"), keys=(job_key(job), owner_key(owner)))


def upsert_job(random: Random, owner: int) -> Statement:
    job = random.randint(JOBS - 1, JOBS + 2)
    action = random.choice(["nothing", "update set size = job.size + 1", "update set owner = excluded.owner"])
    return Statement(
        f"insert into job values ({job}, 1, 'new', {owner}) on conflict (id) do {action} returning id, size, owner",
        tables=("job", "owner"),
        keys=(job_key(job), owner_key(owner)),
    )


def insert_note(random: Random, owner: int) -> Statement:
    tag = random.randint(1, 4)
    key = Key("note", code_of(owner) + tag, f"code = {code_of(owner)} and tag = {tag}", is_primary=False)
    conflict = random.choice(["", "", " on conflict do nothing", " on conflict (code, tag) do update set size = note.size + 1"])
    return Statement(
        f"insert into note (code, tag, size) values ({code_of(owner)}, {tag}, 0){conflict} returning size",
        tables=("note", "owner"),
        keys=(key, code_key(owner)),
    )


def delete_children(random: Random, owner: int) -> Statement:
    table, condition = random.choice([("job", f"owner = {owner}"), ("note", f"code = {code_of(owner)}")])
    return Statement(f"delete from {table} where {condition}", tables=(table,), unordered=(table,), frees_keys=(table,))


def update_owner(random: Random, owner: int) -> Statement:
    key = random.choice([owner_key, owner_key, code_key])(owner)
    returning = "" if key.is_primary else " returning rank"
    return Statement(f"update owner set rank = rank + 1 where {key.condition}{returning}", tables=("owner",), keys=(key,))


def delete_owner(random: Random, owner: int) -> Statement:
    key = random.choice([owner_key, owner_key, code_key])(owner)
    return Statement(f"delete from owner where {key.condition}", tables=TABLES, unordered=CHILDREN, keys=(key,), frees_keys=TABLES)


def change_owner_key(random: Random, owner: int, other: int) -> Statement:
    """Gives `owner` a key of `other`, which may be free."""
    key = random.choice([owner_key, code_key])
    return Statement(
        f"update owner set {key(other).condition} where {key(owner).condition}",
        tables=TABLES,
        unordered=CHILDREN,
        keys=(key(owner), key(other)),
        frees_keys=("owner", "note"),
    )


def insert_owner(random: Random, owner: int, other: int) -> Statement:
    """An insert or upsert with the id of `owner`, and its code or that of `other`."""
    coded = random.choice([owner, owner, other])
    keys = (owner_key(owner), code_key(coded))
    update = "do update set rank = owner.rank + 1"
    on_id = f" on conflict (id) {update}"
    conflict = random.choice(["", " on conflict do nothing", on_id, f"{on_id} where owner.rank = 1", f" on conflict (code) {update}"])
    sql = f"insert into owner values ({owner}, {code_of(coded)}, 1){conflict} returning id, code, rank"
    return Statement(sql, tables=("owner",), keys=keys)


def move_owner(random: Random, owner: int, placement: Placement) -> Statement:
    """Sets the region. PostgreSQL has none, so both servers first lock and update the rows that Meridian may move."""
    moved = [("owner", f"id = {owner}", "rank")]
    if placement.has_region_keys:
        moved += [("job", f"owner = {owner}", "size"), ("note", f"code = (select code from owner where id = {owner})", "size")]
    parts = [
        f"select from {table} where {rows} for update; update {table} set {column} = {column} + 1 where {rows}"
        for table, rows, column in moved
    ]
    return Statement(
        "; ".join([*parts, f"update owner set rank = rank where id = {owner}"]),
        tables=TABLES,
        unordered=CHILDREN,
        keys=(owner_key(owner),),
        moves_children=placement.has_region_keys,
        meridian_sql="; ".join([*parts, f"update owner set crdb_region = '{random.choice(REGIONS)}' where id = {owner}"]),
    )


def change_owners(random: Random, owner: int) -> Statement:
    rows = random.choice(["", "", f" where id <> {owner}"])
    rank = Statement(f"update owner set rank = rank + 1{rows}", tables=("owner",), unordered=("owner",))
    # Codes are multiples of 10 at first, so a new code rarely meets an old one.
    codes = Statement(f"update owner set code = code + 1{rows}", tables=TABLES, unordered=TABLES, frees_keys=("owner", "note"))
    badges = Statement("update owner set badge = -badge where badge is not null", tables=("owner",), unordered=("owner",))
    childless = "id not in (select owner from job where owner is not null) and code not in (select code from note where code is not null)"
    delete = Statement(f"delete from owner where {random.choice(['id % 2 = 0', childless])}", TABLES, TABLES, frees_keys=TABLES)
    return random.choice([rank, codes, badges, badges, delete])


def change_jobs(random: Random) -> Statement:
    update = Statement(f"update job set size = size + 1{random.choice(['', ' where size > 2'])}", tables=("job",), unordered=("job",))
    delete = Statement(f"delete from job where id > {NAMED_JOBS}", tables=("job",), unordered=("job",), frees_keys=("job",))
    rows = f"select {random.randint(1, 9)}00000 + id, 6, 'old', id from owner order by id limit {BULK_JOBS_MAX}"
    insert = Statement(f"insert into job {rows}", tables=("job", "owner"), unordered=("job", "owner"))
    return random.choice([update, delete, insert])
