"""Queries that lock rows. Each sorts by a unique key, so two servers that lock and choose alike give the same answer."""

from random import Random

from .schema import code_of
from .script import Key, Statement

# The jobs that conditions and updates name.
NAMED_JOBS = 6


def owner_key(owner: int) -> Key:
    return Key("owner", owner, f"id = {owner}", is_primary=True)


def code_key(owner: int) -> Key:
    return Key("owner", owner, f"code = {code_of(owner)}", is_primary=False)


def job_key(job: int) -> Key:
    return Key("job", job, f"id = {job}", is_primary=True)


def _lock(random: Random, *tables: str, always_of: bool = False) -> str:
    strength = random.choice(["update", "update", "update", "no key update", "share", "key share"])
    of = f" of {random.choice(tables)}" if tables and (always_of or random.random() < 0.6) else ""
    return f"for {strength}{of}{random.choice(['', '', ' skip locked', ' skip locked', ' nowait'])}"


def _condition(random: Random, prefix: str) -> tuple[str, tuple[Key, ...]]:
    """A condition on `job`, and the keys that it names."""
    job = random.randint(1, NAMED_JOBS - 3)
    size = random.randint(1, 4)
    condition, named = random.choice(
        [
            (f"@id = {job}", [job]),
            (f"@id in ({job}, {job + 1}, {job + 3})", [job, job + 1, job + 3]),
            (f"@size > {size}", []),
            ("@kind = 'new'", []),
            (f"@kind = 'new' and @size > {size}", []),
            (f"@id > {job} and @kind <> 'done'", []),
            ("true", []),
        ]
    )
    return condition.replace("@", prefix), tuple(map(job_key, named))


def _limit(random: Random) -> str:
    plain = f" limit {random.randint(1, 3)}"
    return random.choice(["", f" limit {random.randint(1, 2)} offset 1", " fetch first 1 row only", plain, plain])


def _order(random: Random, prefix: str) -> str:
    return random.choice(["@id", "@size, @id", "@size desc, @id", "@id desc"]).replace("@", prefix)


def lock_jobs(random: Random) -> Statement:
    condition, keys = _condition(random, "")
    order = _order(random, "")
    limit = _limit(random)
    jobs = f"select id, size from job where {condition} order by {order}{limit}"
    computed = f"select id, size + 1 as more from job where {condition}"
    first_rank = "exists (select from owner o where o.id = j.owner and o.rank = 1)"
    sql, keys = random.choice(
        [
            (f"{jobs} {_lock(random, 'job')}", keys),
            (f"{jobs} {_lock(random, 'job')}", keys),
            (f"select * from ({jobs} {_lock(random)}) s order by id", keys),
            (f"select * from ({computed}) s where id > 2 order by id{limit} {_lock(random, 's')}", keys),
            (f"with c as ({jobs} {_lock(random)}) select * from c order by id", keys),
            (f"select * from open_job order by {order}{limit} {_lock(random, 'open_job')}", ()),
            (f"select * from first_job order by id {_lock(random)}", ()),
            (f"select id from job j where {first_rank} order by id{limit} {_lock(random, 'j')}", ()),
        ]
    )
    return Statement(sql, tables=("job",), keys=keys)


def lock_join(random: Random) -> Statement:
    condition, keys = _condition(random, "j.")
    join, lock = random.choice([("join", _lock(random, "j", "o")), ("left join", _lock(random, "j", always_of=True))])
    rows = f"select j.id, j.size, o.rank from job j {join} owner o on o.id = j.owner where {condition}"
    return Statement(f"{rows} order by {_order(random, 'j.')}{_limit(random)} {lock}", tables=("job", "owner"), keys=keys)


def lock_by_cursor(random: Random) -> Statement:
    declare = f"declare c cursor for select id from job order by size, id {_lock(random)}"
    return Statement(f"{declare}; fetch {random.randint(1, 2)} from c; close c", tables=("job",))


def lock_owner(random: Random, owner: int) -> Statement:
    key = random.choice([owner_key, owner_key, code_key])(owner)
    strength = random.choice(["update", "update", "no key update", "share", "key share", "key share"])
    wait = random.choice(["", "", "", "", " skip locked", " nowait"])
    return Statement(f"select id, code, rank, badge from owner where {key.condition} for {strength}{wait}", tables=("owner",), keys=(key,))


def lock_owners(random: Random, owner: int) -> Statement:
    condition = random.choice(["true", "true", f"id <> {owner}", "rank = 1"])
    rows = f"select id from owner where {condition} order by id{random.choice(['', '', ' desc'])}{random.choice(['', '', '', ' limit 2'])}"
    return Statement(f"select count(*), sum(id) from ({rows} {_lock(random)}) s", tables=("owner",), locks_many=True)


def read(random: Random, owner: int) -> Statement:
    """A query without locks, which never waits."""
    queries = [
        "select count(*), sum(code), sum(rank) from owner",
        f"select id, size, kind from job where owner = {owner} order by id",
        f"select o.id, n.tag, n.size from owner o join note n using (code) where o.id = {owner} order by n.tag",
    ]
    return Statement(random.choice(queries))
