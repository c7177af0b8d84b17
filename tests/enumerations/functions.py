"""Calls every function and operator of PostgreSQL's catalog with sample arguments and with NULL.

PostgreSQL chooses the calls: arguments are drawn from a seed until it has accepted `ACCEPTED` calls. Calls that it refuses for one
argument are added. Meridian must give the same values and types, or the same SQLSTATE. Functions that PostgreSQL 15 lacks are compared with
the recorded answers of release 18. The items in the list of differences are:

    NAME                      Meridian lacks the function or operator, or one of its overloads
    NAME/uncallable           the same, although Meridian's catalog lists it
    NAME/THEIRS/OURS          the outcomes differ; each is `value` or a SQLSTATE
"""

import json
import math
import random
import re
from collections import defaultdict
from collections.abc import Iterator
from itertools import product
from pathlib import Path
from typing import NamedTuple

from . import known
from .object_names import FIRST_USER_OID
from .samples import BINDINGS, OBJECT_OIDS, SCHEMA, WORDS, bound, samples
from .server import Answer, Session

ACCEPTED = 8
DRAWS = 1000
# How many samples replace each argument in the search for errors.
VARIANTS = 9
RECORDED = Path(__file__).parent / "functions-18.jsonl"

# These wait, could stop a session of the test, or would take seconds with the largest integer.
FIXED_ARGUMENTS = {
    "pg_sleep": [["0.001::float8"]],
    "pg_sleep_for": [["interval '1 ms'"]],
    "pg_sleep_until": [["timestamptz '2000-01-01'"]],
    "pg_cancel_backend": [["2147483647"]],
    "pg_terminate_backend": [["2147483647"], ["0::int8", "10::int8"]],
    "repeat": [WORDS, ["0", "3", "-2"]],
}
# These change the whole server, or the session beyond a transaction.
NOT_CALLED = "pg_promote pg_backup_start pg_backup_stop pg_reload_conf pg_import_system_collations pg_stop_making_pinned_objects".split()
# The functions whose OID arguments name objects.
LOOKS_UP = re.compile(r"_?pg_|has_|format_type|\w+_description|row_security_active|record_in")
# Only the types and errors of these are compared, as for volatile functions. Their values depend on the time, the server or its OIDs.
VARYING = re.compile(
    r"now|(statement|transaction)_timestamp|version|pg_backend_pid|inet_(client|server)_port|pg_(postmaster_start|conf_load)_time"
    r"|txid_current|pg_current_xact_id|(txid|pg)_current_snapshot|pg_stat_get_\w+|pg_get_userbyid|pg_relation_filenode"
    r"|pg_get_object_address|pg_get_catalog_foreign_keys|mxid_age|reg(class|config|dictionary|namespace|procedure|type)send"
)
MISSING = re.compile(r"function [\w.]+(\(.*\))? (does not exist|is not supported)|operator does not exist: \S+ \W+ ")
# These promise only the sign of their result.
THREE_WAY = re.compile(r"\w*cmp\w*|gin_compare_jsonb")

SIGNATURES = """
SELECT p.proname, n.nspname, p.prokind, coalesce(a.aggkind, 'n'), coalesce(a.aggnumdirectargs, 0), p.provolatile = 'v', p.provariadic <> 0, p.proargtypes
FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace LEFT JOIN pg_aggregate a ON a.aggfnoid = p.oid
WHERE n.nspname IN ('pg_catalog', 'information_schema') ORDER BY p.oid
"""
OPERATORS = """
SELECT o.oprname, concat_ws(',', l.typname, r.typname) FROM pg_operator o LEFT JOIN pg_type l ON l.oid = o.oprleft JOIN pg_type r ON r.oid = o.oprright
WHERE o.oprnamespace = 'pg_catalog'::regnamespace ORDER BY 1, 2
"""


class Signature(NamedTuple):
    name: str
    types: tuple[str, ...]
    # `f`, `a` and `w` as in `pg_proc.prokind`, `o` and `h` as in `pg_aggregate.aggkind`, or `operator`.
    kind: str
    schema: str = "pg_catalog"
    direct_arguments: int = 0
    is_volatile: bool = False
    is_variadic: bool = False

    @property
    def item(self) -> str:
        """Its name in the list of differences."""
        return f"{self.name}({','.join(self.types)})" if self.kind == "operator" else self.name

    def statement(self, arguments: tuple[str, ...], second_row: tuple[str, ...]) -> str:
        name, columns = f'{self.schema}."{self.name}"', [f"c{at}" for at in range(len(arguments))]
        if self.kind == "operator":
            return f"SELECT {' '.join(arguments[:-1])} {self.name} ({arguments[-1]})"
        if self.kind == "f":
            spread = ["VARIADIC " + arguments[-1]] if self.is_variadic and self.types[-1] != "any" else arguments[-1:]
            return f"SELECT {name}({', '.join([*arguments[:-1], *spread])}) LIMIT 20"
        rows = ", ".join(f"({', '.join((str(at), *row))})" for at, row in enumerate((arguments, second_row, arguments)))
        source = f"FROM (VALUES {rows}) v ({', '.join(['n', *columns])})"
        if self.kind == "o":
            return f"SELECT {name}({', '.join(arguments[: self.direct_arguments])}) WITHIN GROUP (ORDER BY {columns[-1]}) {source}"
        if self.kind == "h":
            return f"SELECT {name}({second_row[0]}) WITHIN GROUP (ORDER BY c0) {source}"
        if self.kind == "w":
            return f"SELECT {name}({', '.join(columns)}) OVER (ORDER BY n) {source} ORDER BY n"
        return f"SELECT {name}({', '.join(columns) or '*'}) {source}"


class Call(NamedTuple):
    item: str
    types: tuple[str, ...]
    sql: str
    varies: bool
    answer: Answer


def signatures(session: Session) -> list[Signature]:
    type_names = {oid: name for oid, name in session.texts("SELECT oid, typname FROM pg_type")}
    found = []
    for name, schema, kind, ordered, direct, volatile, variadic, oids in session.texts(SIGNATURES):
        types = tuple(type_names.get(oid, oid) for oid in oids.split())
        found.append(Signature(name, types, kind if ordered == "n" else ordered, schema, int(direct), volatile == "t", variadic == "t"))
    found += [Signature(name, tuple(types.split(",")), "operator") for name, types in session.texts(OPERATORS)]
    return [signature for signature in found if signature.name not in NOT_CALLED]


def concrete_types(signature: Signature) -> list[list[str]]:
    """The lists of argument types to try. There is none if SQL cannot write a value for a parameter, as for `internal`."""
    lists = dict.fromkeys(tuple(bound(name, binding) or "" for name in signature.types) for binding in BINDINGS)
    return [list(types) for types in lists if all(map(samples, types))]


def pools(signature: Signature, types: list[str]) -> list[list[str]]:
    """The arguments to draw from, for each parameter."""
    if signature.name in FIXED_ARGUMENTS:
        return FIXED_ARGUMENTS[signature.name][: len(types)]
    looks_up = LOOKS_UP.match(signature.name)
    return [OBJECT_OIDS if name == "oid" and looks_up else samples(name) for name in types]


def draws(seeded: random.Random, choices: list[list[str]]) -> list[tuple[str, ...]]:
    """Distinct lists of arguments. The first few take only the common samples."""
    if math.prod(map(len, choices)) <= DRAWS:
        every = list(product(*choices))
        seeded.shuffle(every)
    else:
        every = [tuple(map(seeded.choice, choices)) for _ in range(DRAWS)]
    return list(dict.fromkeys([tuple(seeded.choice(pool[: len(WORDS) + 1]) for pool in choices) for _ in range(ACCEPTED)] + every))


def ask(session: Session, sql: str, varies: bool) -> Answer:
    """Asks without leaving a change behind."""
    if not varies:
        return session.ask(sql)
    answer = session.ask(f"BEGIN; {sql}")
    session.ask("ROLLBACK; DISCARD SEQUENCES")
    return answer


def calls_with(signature: Signature, types: list[str], wanted: int, postgres: Session) -> Iterator[Call]:
    """Up to `wanted` calls that PostgreSQL accepts. Then the first of them with NULL, and with a refused value, for each argument."""
    varies = signature.is_volatile or bool(VARYING.fullmatch(signature.name)) or (signature.name, len(types)) == ("age", 1)
    seeded, choices = random.Random(f"{signature.name} {types}"), pools(signature, types)

    def call(arguments: tuple[str, ...], second_row: tuple[str, ...]) -> Call:
        sql = signature.statement(arguments, second_row)
        return Call(signature.item, signature.types, sql, varies, ask(postgres, sql, varies))

    drawn, accepted = draws(seeded, choices), []
    for arguments, second_row in zip(drawn, drawn[1:] + drawn, strict=False):
        if not (made := call(arguments, second_row)).answer.sqlstate:
            accepted.append(arguments)
            yield made
        if len(accepted) == wanted:
            break
    base = (accepted or drawn)[0]
    if not accepted:
        yield call(base, base)
    for at, (name, pool) in enumerate(zip(types, choices, strict=True)):
        variants = [(*base[:at], value, *base[at + 1 :]) for value in (f'NULL::"{name}"', *pool[: VARIANTS if accepted else 0])]
        null, *others = (call(variant, base) for variant in variants)
        yield null
        yield from {made.answer.sqlstate: made for made in others if made.answer.sqlstate}.values()


def calls(signature: Signature, postgres: Session) -> Iterator[Call]:
    lists = concrete_types(signature)
    for types in lists:
        wanted = 3 if signature.kind == "operator" else max(3, ACCEPTED // len(lists))
        # An internal error is no behaviour to follow.
        yield from (call for call in calls_with(signature, types, wanted, postgres) if call.answer.sqlstate != "XX000")


def comparable(call: Call, answer: Answer) -> object:
    rows = [list(row) for row in answer.rows]
    if THREE_WAY.fullmatch(call.item):
        rows = [[value and re.sub(r"[1-9]\d*", "1", value) for value in row] for row in rows]
    # The OIDs of users' types differ between the servers.
    return answer.sqlstate, [min(oid, FIRST_USER_OID) for oid in answer.types], None if call.varies else rows


def session_with_samples(url: str, database: str, settings: str = "") -> Session:
    session = Session(url, database, settings)
    session.run(SCHEMA)
    return session


def record(url_15: str, url_18: str) -> None:
    """Writes the calls of the functions and operators that only release 18 has."""
    older = {signature[:2] for signature in signatures(Session(url_15, "functions"))}
    postgres = session_with_samples(url_18, "functions")
    made = [call for signature in signatures(postgres) if signature[:2] not in older for call in calls(signature, postgres)]
    brief = [(*call[:4], call.answer.sqlstate, call.answer.types, () if call.varies else call.answer.rows) for call in made]
    RECORDED.write_text("".join(json.dumps(call, ensure_ascii=False) + "\n" for call in brief))


def recorded() -> Iterator[Call]:
    for item, parameters, sql, varies, sqlstate, types, rows in map(json.loads, RECORDED.read_text().splitlines()):
        yield Call(item, tuple(parameters), sql, varies, Answer(sqlstate, types=types, rows=rows))


def compare(postgres_url: str, meridian_url: str) -> tuple[known.Differences, int]:
    postgres = session_with_samples(postgres_url, "functions")
    differences: known.Differences = defaultdict(list)
    compared = 0
    of_15 = (call for signature in signatures(postgres) for call in calls(signature, postgres))
    for release, expected in (15, of_15), (18, recorded()):
        meridian = session_with_samples(meridian_url, "functions", f"-c postgresql_version={release}")
        listed = {(signature.item, signature.types) for signature in signatures(meridian)}
        for call in expected:
            compared += 1
            answer = ask(meridian, call.sql, call.varies)
            if comparable(call, answer) != comparable(call, call.answer):
                differences[item_of(call, answer, listed)].append(known.example(call.sql, call.answer, answer))
        meridian.connection.close()
    return differences, compared


def item_of(call: Call, answer: Answer, listed: set[tuple[str, tuple[str, ...]]]) -> str:
    """The name of a difference in the list."""
    if answer.sqlstate in ("42883", "0A000") and MISSING.match(answer.message):
        return f"{call.item}/uncallable" if (call.item, call.types) in listed else call.item
    return f"{call.item}/{call.answer.sqlstate or 'value'}/{answer.sqlstate or 'value'}"
