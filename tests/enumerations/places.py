"""Puts each form of name and expression in `forms.txt` into each place that takes one.

A place is a script: it defines something with the expression, prints the definition, and makes the server evaluate it. Each step must give
PostgreSQL's rows or its SQLSTATE, up to the first error. The items in the list of differences are `PLACE/FORM`, or `PLACE/FORM/printed` if
only the text of the definition differs.
"""

from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from . import known
from .server import Answer, Session

COLUMNS = "a int, b text, c int[], d s.pair, e jsonb, f timestamp"
FIRST = """1, 'one', '{1,2}', '(1,one)', '{"k": 1}', '2024-01-02'"""
SECOND = """3, 'Two', '{4}', '(2,)', '[]', '2020-05-06 07:08'"""
CONSTANTS = {"a": "3", "b": "'one'::text", "c": "'{1,2}'::int[]", "d": "'(1,one)'::s.pair", "e": """'{"k": 1}'::jsonb""", "f": "timestamp '2024-01-02'"}

SCHEMA = f"""
DROP ROLE IF EXISTS places_reader;
CREATE ROLE places_reader;
CREATE SCHEMA s;
CREATE TYPE s.pair AS (x int, y text);
CREATE TYPE s.mood AS ENUM ('sad', 'ok');
CREATE DOMAIN s.positive AS int CHECK (VALUE > 0);
CREATE SEQUENCE s.numbers;
CREATE TABLE s.t ({COLUMNS}, result text, UNIQUE (a));
CREATE TABLE s.other (n int);
INSERT INTO s.t VALUES ({FIRST}), ({SECOND});
INSERT INTO s.other VALUES (1), (2);
CREATE FUNCTION s.label(s.t) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT $1.b';
CREATE FUNCTION public.doubled(s.t) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1.a * 2';
CREATE FUNCTION s.plus(x int, y int DEFAULT 10) RETURNS int IMMUTABLE RETURN x + y;
CREATE FUNCTION s.twice(x int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN x * 2; END';
CREATE FUNCTION s.first(VARIADIC x int[]) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT x[1]';
CREATE FUNCTION s.same(anyelement) RETURNS anyelement IMMUTABLE LANGUAGE sql AS 'SELECT $1';
CREATE FUNCTION s.difference(int, int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 - $2';
CREATE OPERATOR s.### (LEFTARG = int, RIGHTARG = int, FUNCTION = s.difference);
CREATE FUNCTION s.mark() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN NEW.result := 'fired'; RETURN NEW; END$$;
GRANT USAGE ON SCHEMA s TO places_reader;
GRANT ALL ON s.t, s.other, s.numbers TO places_reader
"""


class Place(NamedTuple):
    """In `steps`, `<bare>` is the expression, `<value>` its text and `<condition>` a test of that. A step with `?` prints a definition."""

    steps: list[str]
    # The name of the row, if there is one, and what must stand before a column.
    row: str | None = "t"
    qualifier: str = ""


RESULTS = "SELECT a, result FROM s.t ORDER BY a"
ADD_ROW = f"INSERT INTO s.t VALUES (5, {FIRST.partition(', ')[2]})"
VIEW = "?SELECT pg_get_viewdef('s.v')"
PLACES = {
    "select": Place(["SELECT <value> FROM s.t ORDER BY 1"]),
    "where": Place(["SELECT a FROM s.t WHERE <condition> ORDER BY a"]),
    "group": Place(["SELECT <value>, count(*) FROM s.t GROUP BY <value> ORDER BY 1"]),
    "update": Place(["UPDATE s.t SET result = <value> WHERE <condition> OR a = 1", RESULTS]),
    "returning": Place(["DELETE FROM s.t WHERE a = 1 RETURNING <value>"]),
    "default": Place(
        [
            "ALTER TABLE s.t ALTER result SET DEFAULT <value>",
            "?SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 's.t'::regclass",
            f"{ADD_ROW} RETURNING result",
        ],
        row=None,
    ),
    "check": Place(
        [
            "ALTER TABLE s.t ADD CONSTRAINT k CHECK (<condition>) NOT VALID",
            "?SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 's.t'::regclass AND conname = 'k'",
            ADD_ROW,
            "ALTER TABLE s.t VALIDATE CONSTRAINT k",
        ]
    ),
    "domain": Place(
        [
            "CREATE DOMAIN s.d AS int CONSTRAINT k CHECK (<condition>)",
            "?SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE contypid = 's.d'::regtype",
            "SELECT 1::s.d",
        ],
        row=None,
    ),
    "generated": Place(
        [
            f"CREATE TABLE s.g ({COLUMNS}, result text GENERATED ALWAYS AS (<value>) STORED)",
            "?SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 's.g'::regclass",
            f"INSERT INTO s.g VALUES ({FIRST}), ({SECOND}) RETURNING result",
        ],
        row="g",
    ),
    "index": Place(["CREATE UNIQUE INDEX i ON s.t ((<value>))", "?SELECT pg_get_indexdef('s.i'::regclass)", ADD_ROW]),
    "predicate": Place(["CREATE UNIQUE INDEX i ON s.t (b) WHERE <condition>", "?SELECT pg_get_indexdef('s.i'::regclass)", ADD_ROW]),
    "using": Place(["ALTER TABLE s.t ALTER result TYPE varchar USING <value>", RESULTS]),
    "policy": Place(
        [
            "ALTER TABLE s.t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON s.t USING (<condition>)",
            "?SELECT pg_get_expr(polqual, polrelid) FROM pg_policy",
            f"SET LOCAL ROLE places_reader; {RESULTS}",
            ADD_ROW,
        ]
    ),
    "view": Place(["CREATE VIEW s.v AS SELECT <value> AS value FROM s.t", VIEW, "ALTER TABLE s.t RENAME a TO z; SELECT * FROM s.v ORDER BY 1"]),
    "check-option": Place(
        ["CREATE VIEW s.v AS SELECT * FROM s.t WHERE <condition> WITH CHECK OPTION", "UPDATE s.v SET result = 'x'", RESULTS, ADD_ROW.replace("s.t", "s.v")]
    ),
    "upsert": Place(
        [f"INSERT INTO s.t VALUES ({FIRST}), ({SECOND}) ON CONFLICT (a) DO UPDATE SET result = <value> WHERE <condition> OR t.a = 1", RESULTS],
        qualifier="t.",
    ),
    "excluded": Place(
        [f"INSERT INTO s.t VALUES ({FIRST}) ON CONFLICT (a) DO UPDATE SET result = <value>", RESULTS], row="excluded", qualifier="excluded."
    ),
    "merge": Place(
        [
            """MERGE INTO s.t USING (VALUES (1), (3)) source (k) ON a = k
               WHEN MATCHED AND (<condition> OR a = 1) THEN UPDATE SET result = <value>""",
            RESULTS,
        ]
    ),
    "trigger": Place(
        [
            "CREATE TRIGGER g BEFORE UPDATE ON s.t FOR EACH ROW WHEN (<condition>) EXECUTE FUNCTION s.mark()",
            "?SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgname = 'g'",
            "UPDATE s.t SET b = b",
            RESULTS,
        ],
        row="new",
        qualifier="new.",
    ),
    "publication": Place(
        ["CREATE PUBLICATION p FOR TABLE s.t WHERE (<bare> IS NOT NULL) WITH (publish = 'insert')", "?SELECT rowfilter FROM pg_publication_tables"]
    ),
    "partition": Place(
        [
            f"CREATE TABLE s.p ({COLUMNS}) PARTITION BY RANGE ((<value>))",
            "?SELECT pg_get_partkeydef('s.p'::regclass)",
            "CREATE TABLE s.low PARTITION OF s.p FOR VALUES FROM (MINVALUE) TO ('g'); CREATE TABLE s.rest PARTITION OF s.p DEFAULT",
            f"INSERT INTO s.p VALUES ({FIRST}), ({SECOND}); SELECT a, tableoid::regclass FROM s.p ORDER BY a",
        ],
        row="p",
    ),
    "sql": Place(["CREATE FUNCTION s.f() RETURNS SETOF text LANGUAGE sql AS $f$SELECT <value> FROM s.t$f$", "SELECT * FROM s.f() ORDER BY 1"]),
    "atomic": Place(
        [
            "CREATE FUNCTION s.f() RETURNS SETOF text BEGIN ATOMIC SELECT <value> AS value FROM s.t; END",
            "?SELECT pg_get_function_sqlbody('s.f'::regproc)",
            "SELECT * FROM s.f() ORDER BY 1",
        ]
    ),
    "plpgsql": Place(
        ["CREATE FUNCTION s.f(t s.t) RETURNS text LANGUAGE plpgsql AS $f$BEGIN RETURN <value>; END$f$", "SELECT s.f(t) FROM s.t ORDER BY a"],
        qualifier="t.",
    ),
    "argument": Place(
        ["CREATE FUNCTION s.f(x text DEFAULT <value>) RETURNS text RETURN x", "?SELECT pg_get_function_arguments('s.f'::regproc)", "SELECT s.f()"],
        row=None,
    ),
}


def forms() -> dict[str, str]:
    lines = (Path(__file__).parent / "forms.txt").read_text().splitlines()
    return {name: form for name, _, form in (line.partition(": ") for line in lines if not line.startswith("#"))}


def script(place: Place, form: str) -> list[str] | None:
    """The steps with the form in them, or None if the form needs a row and the place has none."""
    if place.row is None and "{row}" in form:
        return None
    columns = {name: place.qualifier + name if place.row else constant for name, constant in CONSTANTS.items()}
    bare = f"({form.format(row=place.row, **columns)})"
    value = f"{bare}::text"
    # The texts `1`, `false` and `Two` fail the condition; `3`, `true` and `one` pass it.
    condition = f"{value} NOT IN ('1', 'false', 'Two')"
    return [step.replace("<bare>", bare).replace("<value>", value).replace("<condition>", condition) for step in place.steps]


def run(session: Session, steps: list[str]) -> list[Answer]:
    """The answers up to the first error. Nothing stays of the script."""
    answers = []
    session.run("BEGIN")
    for step in steps:
        answers.append(session.ask(step.removeprefix("?")))
        if answers[-1].sqlstate:
            break
    session.ask("ROLLBACK")
    return answers


def compare(postgres_url: str, meridian_url: str) -> tuple[known.Differences, int]:
    scripts = {f"{name}/{label}": steps for name, place in PLACES.items() for label, form in forms().items() if (steps := script(place, form))}

    def answers_of(url: str) -> list[list[Answer]]:
        session = Session(url, "places")
        session.run(SCHEMA)
        return [run(session, steps) for steps in scripts.values()]

    with ThreadPoolExecutor() as pool:
        postgres, meridian = pool.map(answers_of, (postgres_url, meridian_url))
    differences: known.Differences = defaultdict(list)
    for (item, steps), their_answers, our_answers in zip(scripts.items(), postgres, meridian, strict=True):
        for step, theirs, ours in zip(steps, their_answers, our_answers, strict=False):
            if (theirs.sqlstate, theirs.rows) != (ours.sqlstate, ours.rows):
                only_text = step.startswith("?") and not theirs.sqlstate and not ours.sqlstate
                differences[f"{item}/printed" if only_text else item].append(known.example(step.removeprefix("?"), theirs, ours))
    return differences, len(scripts)
