"""Sample arguments for each type, and the objects that they name."""

from functools import cache

SCHEMA = """
CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy');
CREATE TYPE pair AS (a int, b text);
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE TABLE t (a serial PRIMARY KEY, b text DEFAULT 'x' CONSTRAINT filled CHECK (b <> ''));
CREATE INDEX i ON t (b DESC);
CREATE STATISTICS st ON a, b FROM t;
CREATE TABLE p (a int) PARTITION BY RANGE (a);
CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (1) TO (10);
CREATE VIEW v AS SELECT a, b FROM t WHERE a > 1;
CREATE SEQUENCE s;
CREATE FUNCTION f(x int DEFAULT 1) RETURNS int RETURN x + 1;
CREATE TRIGGER g BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
COMMENT ON TABLE t IS 'a table';
COMMENT ON COLUMN t.a IS 'a column';
INSERT INTO t (b) VALUES ('one'), ('two')
"""


def literals(values: str) -> list[str]:
    """Two blanks separate the values."""
    return ["'" + value.replace("'", "''") + "'" for value in values.strip().replace("\n", "  ").split("  ")]


WORDS = ["''", *literals("abc  l  Hello, World  äÖ日本  %b_  (a|l)+  12  it's a fat cat")]
# Texts that mean something to some functions. A function gets them only until PostgreSQL has accepted enough calls.
KEYWORDS = literals("""
day  hour  epoch  UTC  Europe/Berlin  hex  base64  escape  UTF8  LATIN1  NFC  g  i  999D99  YYYY-MM-DD HH24:MI  2024-02-29 13:05  10kB
t  a  v  s  public  root  functions  plpgsql  f(int)  int4  pg_class  TimeZone  DateStyle  english  default  table  SELECT  USAGE  EXECUTE  CREATE
SET  MEMBER  []  (]  orderable  desc  can_order  {"a": 1}  t_a_seq  delete_key  SELECT 'fat cat'::tsvector  fat & cat
""")

# Texts that input functions accept.
FORMS = {
    "bool": "true  false",
    "int2": "0  1  3  -2  32767  -32768",
    "int4": "0  1  2  3  10  -2  2147483647  -2147483648",
    "int8": "0  1  3  -2  5000000000  9223372036854775807  -9223372036854775808",
    "float4": "0  1  0.5  -2.5  1e30  NaN  Infinity",
    "float8": "0  1  0.5  -2.5  30  1e300  NaN  -Infinity",
    "numeric": "0  1  0.50  -2.5  12345.678  NaN  Infinity",
    "money": "0  1.50  -1234.56",
    "char": "a  r  Z",
    "bytea": r"\x  abc  \x00ff10  \x62",
    "bit": "1  1010  0110  00001111",
    "varbit": "1  1010  0110  00001111",
    "date": "2024-02-29  1999-12-31  0044-03-15 BC  infinity",
    "time": "00:00  13:05:07.25  24:00",
    "timetz": "00:00+00  13:05:07.25+05:30  23:00-08",
    "timestamp": "2024-02-29 13:05:07.25  1999-12-31 00:00  0044-03-15 12:00 BC  -infinity",
    "timestamptz": "2024-02-29 13:05:07.25+01  1999-12-31 00:00+00  2024-03-31 00:30+00  infinity",
    "interval": "0  1 day  1 year 2 mons 3 days 04:05:06.5  -90 minutes  30 days  1 mon",
    "uuid": "00000000-0000-0000-0000-000000000000  018f3a2b-7c4d-7e5f-8a6b-1c2d3e4f5a6b  a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
    "json": '{"a": {"b": [1, null]}, "b": "x", "abc": null}  [1, "b", {"a": 2}]  "abc"  1.50  true  null  {}  [{"a": 1, "b": "x"}]',
    "jsonb": '{"a": {"b": [1, null]}, "b": "x", "abc": null}  [1, "b", {"a": 2}]  "abc"  1.50  true  null  {}  [{"a": 1, "b": "x"}]',
    "jsonpath": "$  $.a.b[*]  $[*] ? (@ > 0)  strict $.b == \"x\"",
    "inet": "192.168.1.5/24  10.0.0.1  192.168.0.0/16  2001:db8::1/64",
    "cidr": "192.168.1.0/24  10.0.0.0/8  2001:db8::/32",
    "macaddr": "08:00:2b:01:02:03  ff:00:00:00:00:01",
    "macaddr8": "08:00:2b:01:02:03:04:05  08:00:2b:ff:fe:01:02:03",
    "point": "(0,0)  (1,2)  (-3.5,2)",
    "lseg": "[(0,0),(2,2)]  [(0,2),(2,0)]  [(1,5),(4,5)]",
    "line": "{1,-1,0}  {0,1,-2}  {1,0,3}",
    "box": "(2,2),(0,0)  (3,4),(1,1)  (-1,-1),(-2,-5)",
    "path": "[(0,0),(1,1),(2,0)]  ((0,0),(0,3),(4,0))",
    "polygon": "((0,0),(0,3),(4,0))  ((1,1),(1,2),(2,2),(2,1))  ((5,5),(6,7),(7,5))",
    "circle": "<(0,0),2>  <(1,2),0.5>  <(9,9),1>",
    "tsvector": "fat:2 cat:3A rat:5  a b  cat:1",
    "tsquery": "fat & cat  !rat | ca:*  fat <-> cat  cat",
    "pg_lsn": "0/0  16/B374D848  FFFFFFFF/FFFFFFFF",
    "oid": "0  23  1259  4294967295",
    "xid": "0  3  4294967295",
    "xid8": "0  12  5000000000",
    "cid": "0  7",
    "tid": "(0,0)",
    "pg_snapshot": "10:20:10,14,15  3:3:",
    "txid_snapshot": "10:20:10,14,15  3:3:",
    "aclitem": "root=r/root  =r*w/root",
    "int2vector": "1 2  3",
    "oidvector": "23 25  16",
    "regclass": "t  s  v  i  p  p1  pg_class",
    "regtype": "int4  text[]  mood",
    "regproc": "int4pl  pg_backend_pid",
    "regprocedure": "abs(int4)  f(int)",
    "regoper": "||/",
    "regoperator": "+(int4,int4)",
    "regconfig": "english  simple",
    "regdictionary": "english_stem  simple",
    "regnamespace": "public",
    "regrole": "root",
    "regcollation": '"C"',
    "refcursor": "abc",
    "xml": "<a>b</a>",
    "int4range": "[1,5)  [3,10)  [10,)  empty",
    "int8range": "[1,5)  (,3]  empty",
    "numrange": "[1.5,2.5]  (2.5,4)  (,)",
    "daterange": "[2024-01-01,2024-02-01)  empty",
    "tsrange": "[2024-01-01,2024-02-01)  empty",
    "tstzrange": "[2024-01-01,2024-02-01)  empty",
    "int4multirange": "{[1,3),[5,8)}  {[3,5)}  {[10,)}  {}",
    "nummultirange": "{[1.5,2.5],(3,4)}  {}",
    "mood": "sad  ok  happy",
    "pair": "(1,a)  (1,)  (2,b)",
    "_int4": "{1,2,3}  {}  {3,NULL,1}  {{1,2},{3,4}}  [0:1]={2,1}  {2}",
    "_int2": "{1,2}  {}",
    "_int8": "{2,7}  {0,0}  {}",
    "_float4": "{0.1,0.2,0.4,1}  {}",
    "_float8": "{0.25,0.5}  {3,6,2}  {0,0,0}  {3,6,2,9,8,3}  {0,0,0,0,0,0}  {}",
    "_interval": '{"3 days","2 secs"}  {0,0}',
    "_text": "{a,b}  {}  {b}  {a,NULL}  {0}  {{a,1},{b,2}}  {public,t}",
    "_name": "{a,b}  {}",
    "_oid": "{23,25}  {}",
    "_char": "{a,b}  {}",
    "_aclitem": "{root=rw/root,=r/root}  {root=r/root}",
    "_cstring": "{10}  {10,2}  {3}  {}",
    "_int4range": '{"[1,3)","[5,8)"}  {}',
    "_int8range": '{"[1,3)"}',
    "_numrange": '{"[1,3)"}',
    "_daterange": '{"[2024-01-01,2024-02-01)"}',
    "_tsrange": '{"[2024-01-01,2024-02-01)"}',
    "_tstzrange": '{"[2024-01-01,2024-02-01)"}',
}

# For the functions that look an OID up.
OBJECT_OIDS = [
    "0::oid",
    "23::oid",
    *(f"'{name}'::regclass::oid" for name in ("t", "i", "v", "s", "p", "p1", "pg_class")),
    *(f"'{name}'::regtype::oid" for name in ("mood", "positive", "pair", "int4range", "int4multirange")),
    *(f"'{name}'::regclass::oid" for name in ("pg_type", "pg_proc")),
    "'f'::regproc::oid",
    "'root'::regrole::oid",
    "'public'::regnamespace::oid",
    "(SELECT oid FROM pg_constraint WHERE conname = 'filled')",
    "(SELECT oid FROM pg_trigger WHERE tgname = 'g')",
    "(SELECT oid FROM pg_statistic_ext)",
    "(SELECT oid FROM pg_database WHERE datname = current_database())",
]

# The types that stand for the polymorphic ones in a call.
BINDINGS = [
    {"element": "int4", "array": "_int4", "range": "int4range", "multirange": "int4multirange"},
    {"element": "text", "array": "_text"},
    {"element": "numeric", "range": "numrange", "multirange": "nummultirange"},
    {"element": "pair"},
]


def bound(name: str, binding: dict[str, str]) -> str | None:
    """The concrete type for a parameter's type, or None if the binding has none."""
    if not name.startswith("any"):
        return "pair" if name == "record" else name
    kind = name.removeprefix("any").removeprefix("compatible")
    return "mood" if kind == "enum" else binding.get("element" if kind in ("", "nonarray") else kind)


@cache
def samples(name: str) -> list[str]:
    """Expressions of a type, the common ones first. The list is empty if SQL cannot write a value of the type."""
    if name == "pg_node_tree":
        return ["(SELECT conbin FROM pg_constraint WHERE conname = 'filled')"]
    if name == "cstring":
        values = WORDS + [value for form in FORMS.values() for value in literals(form)[:2]]
    elif name in ("text", "name", "varchar", "bpchar"):
        values = WORDS + ["'abc  '"] + KEYWORDS
    else:
        values = literals(FORMS[name]) if name in FORMS else []
    return [f'{value}::"{name}"' for value in dict.fromkeys(values)]
