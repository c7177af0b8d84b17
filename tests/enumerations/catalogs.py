"""Builds a schema with every kind of object, and compares each column of each relation of `pg_catalog` and `information_schema`.

The functions that describe objects are compared like relations. Rows are paired by the shortest prefix of their columns that is unique.
The items in the list of differences are:

    RELATION.COLUMN        a value differs in a row about an object of the schema
    RELATION-, RELATION+   Meridian lacks such a row, or has one more
    SUBJECT:ITEM           the same for rows about something else: see `SUBJECTS`; also `builtin` and `extension`
    key:CATALOG            a primary key or unique constraint does not hold, or `GROUP BY` does not know the primary key
    reference:CATALOG.COLUMN   an OID refers to no row
"""

import re
import subprocess
from collections import Counter, defaultdict
from pathlib import Path

from . import known
from .object_names import FIRST_USER_OID, NAMES, ObjectNames
from .server import Answer, Row, Session

HERE = Path(__file__).parent
SCHEMA_FILES = [HERE / "../clients/pg_dump/everything.sql", HERE / "catalogs.sql"]

# What marks a row as one about something that Meridian has no rows for, in the order of precedence.
SUBJECTS = {
    "toast": re.compile("pg_toast"),
    "keytrigger": re.compile("_ConstraintTrigger"),
    "systemcolumn": re.compile(r"> (ctid|[xc]min|[xc]max|tableoid) "),
    "partitionkey": re.compile("mention_id_day_kind_fkey[1-9]"),
    "rangeconstructor": re.compile(r"<pg_cast app\.(floats|texts|code_range) |app[. ](floats|texts|many_texts|code_range|floats_multirange|code_multirange)(\(|_<| RETURNS)"),
}
SYSTEM_SCHEMA = re.compile(r"(\w+ \w+ )?(catalogs )?(pg_catalog|information_schema)\b")
USER_NAME = re.compile(r"(?<![-\w])(app|odd name|public|dump_reader|dump_writer|of_tables|of_schema|on_drop|^idle|^found|^held)\b|<pg_database catalogs>")
EXTENSION_MEMBERS = """
WITH RECURSIVE member (oid) AS (
    SELECT objid FROM pg_depend WHERE deptype = 'e'
    UNION SELECT objid FROM pg_depend JOIN member ON refobjid = oid
    WHERE deptype = 'i' OR classid::regclass::text IN ('pg_amop', 'pg_amproc') OR classid = 'pg_constraint'::regclass AND deptype = 'a')
SELECT oid FROM member
"""

RELATIONS = """
SELECT c.oid::regclass FROM pg_class c
WHERE c.relnamespace IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace) AND c.relkind IN ('r', 'v') ORDER BY c.relname
"""
KEYS = """
SELECT conrelid::regclass, contype, string_agg(attname, ', ') FROM pg_constraint JOIN pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
WHERE connamespace = 'pg_catalog'::regnamespace GROUP BY pg_constraint.oid, 1, 2
"""
REFERENCES = "SELECT fktable, fkcols[1], pktable, pkcols[1] FROM pg_get_catalog_foreign_keys() WHERE cardinality(fkcols) = 1 AND NOT is_array"

COLUMNS = "pg_attribute JOIN pg_class ON oid = attrelid WHERE oid >= 16384 AND attnum > 0 AND NOT attisdropped"
OBJECTS = " UNION ALL ".join(
    [f"SELECT '{catalog}'::regclass::oid AS class, oid, 0 AS part FROM {catalog} WHERE oid >= 16384" for catalog in NAMES if catalog != "pg_enum"]
    + [f"SELECT 'pg_class'::regclass::oid, oid, attnum FROM {COLUMNS} AND relkind NOT IN ('i', 'I', 't')"]
    + ["SELECT 'pg_namespace'::regclass::oid, oid, 0 FROM pg_namespace WHERE oid < 16384"]
)
# Calls by the name of their pseudo-relation: the key, the calls, and the rows.
DESCRIPTIONS = {
    "pg_get_constraintdef": ("oid", "pg_get_constraintdef(oid) AS plain, pg_get_constraintdef(oid, true) AS pretty", "pg_constraint"),
    "pg_get_indexdef": (
        "indexrelid",
        "pg_get_indexdef(indexrelid) AS plain, pg_get_indexdef(indexrelid, 0, true) AS pretty, pg_get_indexdef(indexrelid, 2, true) AS second",
        "pg_index",
    ),
    "pg_get_triggerdef": ("oid", "pg_get_triggerdef(oid) AS plain, pg_get_triggerdef(oid, true) AS pretty", "pg_trigger"),
    "pg_get_ruledef": ("oid", "pg_get_ruledef(oid) AS plain, pg_get_ruledef(oid, true) AS pretty", "pg_rewrite WHERE ev_class >= 16384"),
    "pg_get_viewdef": ("oid", "pg_get_viewdef(oid) AS plain, pg_get_viewdef(oid, true) AS pretty, pg_get_viewdef(oid, 30) AS wrapped", "pg_class WHERE oid >= 16384"),
    "pg_get_functiondef": ("oid", "pg_get_functiondef(oid) AS plain, pg_get_function_sqlbody(oid) AS body", "pg_proc WHERE prokind <> 'a' AND pronamespace = 'app'::regnamespace"),
    "pg_get_function": (
        "oid",
        """pg_get_function_arguments(oid) AS arguments, pg_get_function_identity_arguments(oid) AS identity, pg_get_function_result(oid) AS result,
           pg_get_function_arg_default(oid, 1) AS first_default, pg_get_expr(proargdefaults, 0) AS defaults""",
        "pg_proc",
    ),
    "pg_get_partition": (
        "oid",
        "pg_get_partkeydef(oid) AS key, pg_get_partition_constraintdef(oid) AS condition, pg_get_expr(relpartbound, oid) AS bound",
        "pg_class WHERE oid >= 16384",
    ),
    "pg_get_replica_identity_index": ("oid", "pg_get_replica_identity_index(oid) AS index", "pg_class WHERE oid >= 16384 AND relkind = 'r'"),
    "pg_get_serial_sequence": ("oid, attname", "pg_get_serial_sequence(oid::regclass::text, attname) AS sequence", f"{COLUMNS} AND relkind IN ('r', 'p')"),
    "pg_get_statisticsobjdef": (
        "oid",
        "pg_get_statisticsobjdef(oid) AS plain, pg_get_statisticsobjdef_columns(oid) AS columns, pg_get_statisticsobjdef_expressions(oid) AS expressions",
        "pg_statistic_ext",
    ),
    "pg_get_expr:default": ("oid", "pg_get_expr(adbin, adrelid) AS plain, pg_get_expr(adbin, adrelid, true) AS pretty", "pg_attrdef"),
    "pg_get_expr:check": ("oid", "pg_get_expr(conbin, conrelid) AS plain", "pg_constraint"),
    "pg_get_expr:domain": ("oid", "pg_get_expr(typdefaultbin, 0) AS plain", "pg_type WHERE typtype = 'd'"),
    "pg_get_expr:index": ("indexrelid", "pg_get_expr(indexprs, indrelid) AS keys, pg_get_expr(indpred, indrelid) AS predicate", "pg_index"),
    "pg_get_expr:policy": ("oid", "pg_get_expr(polqual, polrelid) AS visible, pg_get_expr(polwithcheck, polrelid) AS checked", "pg_policy"),
    "pg_get_expr:publication": ("oid", "pg_get_expr(prqual, prrelid) AS plain", "pg_publication_rel"),
    "pg_get_expr:partition": ("partrelid", "pg_get_expr(partexprs, partrelid) AS keys", "pg_partitioned_table"),
    "pg_get_userbyid": ("oid", "pg_get_userbyid(oid) AS name", "pg_authid"),
    "pg_get_keywords": ("word", "catcode, barelabel, catdesc, baredesc", "pg_get_keywords()"),
    "pg_get_catalog_foreign_keys": ("fktable, fkcols", "pktable, pkcols, is_array, is_opt", "pg_get_catalog_foreign_keys()"),
    "pg_identify_object": ("o.oid, i.type, i.identity", "i.schema, i.name", f"({OBJECTS}) o, pg_identify_object(class, oid, part) i"),
    "pg_describe_object": ("oid, (SELECT attname FROM pg_attribute WHERE attrelid = oid AND attnum = part)", "pg_describe_object(class, oid, part)", f"({OBJECTS}) o"),
    "pg_identify_object_as_address": (
        "o.oid, a.object_names",
        "a.type, a.object_args, "
        "CASE WHEN a.type !~ '^toast|^composite|(view|sequence) column|access method' AND (a.type <> 'operator' OR cardinality(a.object_args) = 2) THEN "
        "pg_get_object_address(a.type, a.object_names, a.object_args)::text = (class, oid, part)::text END AS back",
        f"({OBJECTS}) o, pg_identify_object_as_address(class, oid, part) a",
    ),
}
# A node tree is PostgreSQL's internal form of an expression; what `pg_get_expr` makes of it is compared. Times differ between the servers.
MASKED_TYPES = {194: "a node tree", 1184: "a time"}


class Side:
    """One server with the schema."""

    def __init__(self, url: str) -> None:
        self.session = Session(url, "catalogs", "-c jit=off")
        self.session.run("DROP ROLE IF EXISTS dump_reader, dump_writer")
        subprocess.run(["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-o", "/dev/null", "-f", SCHEMA_FILES[0], self.session.url], check=True, capture_output=True)
        for statement in SCHEMA_FILES[1].read_text().splitlines()[1:]:
            self.session.run(statement)
        self.names = ObjectNames(self.session)

    def table(self, sql: str) -> Answer:
        answer = self.session.ask(sql)
        rows = (tuple(value and self.cell(value, oid) for value, oid in zip(row, answer.types, strict=True)) for row in answer.rows)
        return answer._replace(rows=tuple(rows))

    def cell(self, value: str, type_oid: int) -> str:
        return MASKED_TYPES.get(type_oid) or self.names.replace(value, type_oid)


class Subjects:
    """Tells what a row is about, by the first object that it names."""

    def __init__(self, postgres: Side) -> None:
        names = postgres.names.names
        self.created = {name for oid, name in names.items() if int(oid) >= FIRST_USER_OID}
        self.members = {names.get(oid) for [oid] in postgres.session.texts(EXTENSION_MEMBERS)}

    def prefix(self, row: Row) -> str:
        text = " ".join(filter(None, row))
        if marked := [name for name, mark in SUBJECTS.items() if mark.search(text)]:
            return f"{marked[0]}:"
        if row[0] and row[0].isdigit() and "<pg_" not in " ".join(filter(None, row[:2])):
            return "builtin:"
        first = next((cell[cell.index("<pg_") :] for cell in row if cell and "<pg_" in cell and "<pg_database" not in cell), None)
        if SYSTEM_SCHEMA.match(text) or (first is None and not USER_NAME.search(text)):
            return "builtin:"
        if first in self.members:
            return "extension:"
        return "" if first is None or first in self.created or "_not_null" in first or first == "<pg_namespace public>" else "builtin:"


def key_length(answer: Answer) -> int:
    """The number of leading columns that identify a row."""
    widths = range(1, len(answer.names) + 1)
    return next((width for width in widths if len({row[:width] for row in answer.rows}) == len(set(answer.rows))), len(answer.names))


def compare_rows(name: str, theirs: Answer, ours: Answer, subjects: Subjects, differences: known.Differences) -> None:
    if theirs.sqlstate:
        raise RuntimeError(f"{name}: {theirs}")
    if ours.sqlstate or theirs.names != ours.names:
        differences[name].append(known.example("the whole relation", theirs.names, ours.sqlstate and ours or ours.names))
        return
    width = key_length(theirs)
    their_rows, our_rows = Counter(theirs.rows), Counter(ours.rows)
    unpaired: dict[Row, list[Row]] = defaultdict(list)
    for row in (our_rows - their_rows).elements():
        unpaired[row[:width]].append(row)
    for row in (their_rows - our_rows).elements():
        if not unpaired[row[:width]]:
            differences[f"{subjects.prefix(row)}{name}-"].append(f"    {row}")
            continue
        for column, their_value, our_value in zip(theirs.names, row, unpaired[row[:width]].pop(), strict=True):
            if their_value != our_value:
                differences[f"{subjects.prefix(row)}{name}.{column}"].append(known.example(str(row[: max(width, 2)]), their_value, our_value))
    for row in (row for rows in unpaired.values() for row in rows):
        differences[f"{subjects.prefix(row)}{name}+"].append(f"    {row}")


def check_keys(postgres: Session, meridian: Session, differences: known.Differences) -> None:
    for catalog, kind, columns in postgres.texts(KEYS):
        shown = "*" if kind == "p" else columns
        answer = meridian.ask(f"SELECT {shown} FROM {catalog} GROUP BY {columns} HAVING count(*) > 1")
        if answer.sqlstate or answer.rows:
            differences[f"key:{catalog}"].append(f"    {columns}: {answer}")
    for catalog, column, target, key in postgres.texts(REFERENCES):
        answer = meridian.ask(f"SELECT {column}::oid FROM {catalog} WHERE {column} <> 0 EXCEPT SELECT {key} FROM {target}")
        if answer.sqlstate or answer.rows:
            differences[f"reference:{catalog}.{column}"].append(f"    {answer}")


def compare(postgres_url: str, meridian_url: str) -> tuple[known.Differences, int]:
    postgres, meridian = Side(postgres_url), Side(meridian_url)
    queries = {name: f"SELECT * FROM {name}" for [name] in postgres.session.texts(RELATIONS)}
    for name, (key, calls, rows) in DESCRIPTIONS.items():
        queries[name] = f"SELECT {key}, {calls} FROM {rows}"
    differences: known.Differences = defaultdict(list)
    subjects, cells = Subjects(postgres), 0
    for name, sql in queries.items():
        theirs = postgres.table(sql)
        cells += len(theirs.rows) * len(theirs.names)
        compare_rows(name.removeprefix("information_schema."), theirs, meridian.table(sql), subjects, differences)
    check_keys(postgres.session, meridian.session, differences)
    for side in postgres, meridian:
        side.session.run("DROP SUBSCRIPTION idle")
    return differences, cells
