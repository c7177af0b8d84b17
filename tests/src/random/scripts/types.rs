//! Types with their edge values, and the classes of types that can be mixed in one expression.
//!
//! The grammar tracks classes, not types: an expression of class `Decimal` may be any integer type or `numeric`. The servers resolve the
//! mixture, and the comparison checks that they resolve it alike.

/// How equality of values relates to their text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Equality {
    /// Equal values print alike.
    Exact,
    /// Equal values print alike after this expression, in which `#` stands for the value.
    Canonical(&'static str),
    /// Values are never compared, sorted or grouped.
    Missing,
}
use Equality::{Canonical, Exact, Missing};

/// Types that unify with each other.
#[derive(Debug, PartialEq, Eq)]
pub struct Class {
    pub name: &'static str,
    /// A class whose expressions can stand for this one's.
    pub includes: Option<&'static str>,
    pub equality: Equality,
    /// What the shrinker puts in the place of an expression.
    pub simplest: &'static str,
    /// Productions, none of which can fail (D1). `$Name` is an expression of that class, `$Any` one of any class, `$Row` a whole row.
    pub rules: &'static [&'static str],
}

/// A column type.
#[derive(Debug, PartialEq, Eq)]
pub struct Type {
    pub name: &'static str,
    class: &'static str,
    /// Values, separated by `|`: ordinary ones first, edge values last.
    values: &'static str,
}

const fn class(name: &'static str, equality: Equality, simplest: &'static str, rules: &'static [&'static str]) -> Class {
    Class { name, includes: None, equality, simplest, rules }
}

const fn including(narrower: &'static str, class: Class) -> Class {
    Class { includes: Some(narrower), ..class }
}

#[rustfmt::skip]
static CLASSES: &[Class] = &[
    class("Bool", Exact, "'t'::bool", &[
        "($Bool and $Bool)", "($Bool or $Bool)", "(not $Bool)", "($Bool is not true)", "($Any is null)", "($Any is not null)",
        "($Row is null)", "($Row is not null)", "($Text like 'a%')", "($Text ilike '%B%')", "($Char like 'a_%')", "($Text ~ '^[a-z]+')",
        "($Text collate \"sv-x-icu\" < $Text)", "($Text collate \"C\" >= $Text)", "($Citext like 'A%')", "($Jsonb @> $Jsonb)",
        "($Jsonb ? 'a')", "($Integers && $Integers)", "($Integers @> $Integers)", "($Integers <@ $Integers)", "($Integer = any ($Integers))",
        "($Float < all ($Integers))", "($Texts @> $Texts)", "($Text = any ($Texts))", "($Range && $Range)", "($Range @> ($Integer % 9)::int4)",
        "($Range -|- $Range)", "($Period @> $Moment::timestamptz)", "($Period && $Period)", "($Multirange @> $Range)", "($Inet <<= $Inet)",
        "($Tsvector @@ 'cat | dog'::tsquery)", "($Hstore ? 'a')", "($Hstore @> $Hstore)", "($Point <@ box '(0,0),(2,2)')",
    ]),
    class("Integer", Exact, "'1'::int4", &[
        "($Integer % 3)", "($Integer % 100 + $Integer % 100)", "($Integer % 100 - $Integer % 100)", "(($Integer % 100) * ($Integer % 100))",
        "(($Integer % 100) / nullif($Integer, 0))", "($Integer & 5)", "$Bool::int4", "length($Text)", "length($Char)", "octet_length($Char)",
        "strpos($Text, $Text)", "cardinality($Integers)", "($Integers)[2]", "array_lower($Integers, 1)", "($Pair).n", "lower($Range)",
        "masklen($Inet)", "length($Bytea)", "length($Bits)", "num_nulls($Any, $Any)",
    ]),
    including("Integer", class("Decimal", Canonical("trim_scale(#)"), "'1.5'::numeric", &[
        "($Decimal + 0.5)", "($Decimal * 2.50)", "($Decimal::numeric - $Decimal)", "round($Decimal::numeric, 1)", "abs($Decimal::numeric)",
        "(7 / nullif($Decimal, 0.0))", "($Decimal / 4)", "extract(epoch from $Moment)", "extract(hour from $Moment::timestamptz)",
        "extract(epoch from $Interval)", "$Money::numeric",
    ])),
    including("Decimal", class("Float", Canonical("(#::float8 + 0)"), "'1.5'::float8", &[
        "($Float::float8 + $Float)", "(- $Float::float8)", "($Float / 2)", "(7 / nullif($Float, 0::float8))", "floor($Float::float8)",
        "($Point)[0]",
    ])),
    class("Text", Exact, "'a'::text", &[
        "($Text || $Text)", "lower($Text)", "upper($Text)", "left($Text, 2)", "btrim($Text)", "$Text::varchar(2)", "$Any::text",
        "concat($Any, '|')", "format('%L', $Any)", "pg_typeof($Any)::text", "to_json($Any)::text", "to_jsonb($Any)::text", "$Row::text",
        "to_json($Row)::text", "to_jsonb($Row)::text", "row_to_json($Row)::text", "json_build_object('r', $Row, 'v', $Any)::text",
        "to_jsonb(array[$Row])::text", "row($Any, $Any)::text", "to_json(row($Any, $Row))::text", "array[$Any]::text", "($Char || '|')",
        "($Jsonb ->> 'a')", "($Json ->> 'a')", "($Texts)[1]", "array_to_string($Texts, ',', '-')", "($Pair).s", "($Hstore -> 'a')",
        "to_char($Moment, 'YYYY-MM-DD HH24:MI TZ')", "host($Inet)", "encode($Bytea, 'hex')",
    ]),
    including("Text", class("Char", Canonical("rtrim(#::text)"), "'a'::char(3)", &["$Char::char(4)", "$Char::bpchar"])),
    class("Citext", Canonical("lower(#::text)::citext"), "'a'::citext", &[]),
    class("Name", Exact, "'a'::name", &[]),
    class("Moment", Exact, "'2024-01-01'::date", &[
        "($Moment + $Interval)", "($Moment - interval '1 day')", "$Moment::date", "$Moment::timestamp", "$Moment::timestamptz",
        "date_trunc('day', $Moment)", "($Moment::timestamptz at time zone 'Asia/Tokyo')", "lower($Period)",
    ]),
    class("Time", Exact, "'12:00'::time", &["($Time + $Interval)"]),
    class("Timetz", Exact, "'12:00+00'::timetz", &["($Timetz + $Interval)"]),
    class("Interval", Canonical("justify_interval(#)"), "'1 day'::interval", &[
        "($Interval + $Interval)", "(- $Interval)", "($Interval * 2)", "justify_hours($Interval)", "($Time - $Time)",
    ]),
    class("Uuid", Exact, "'00000000-0000-0000-0000-000000000000'::uuid", &["md5($Text)::uuid"]),
    class("Bytea", Exact, "'a'::bytea", &["($Bytea || $Bytea)", "substr($Bytea, 2)"]),
    class("Bits", Exact, "'1'::varbit", &["($Bits || $Bits)", "(~ $Bits)"]),
    class("Json", Missing, "'1'::json", &["to_json($Any)", "to_json($Row)", "($Json -> 'a')", "json_build_array($Any, $Row)"]),
    class("Jsonb", Exact, "'1'::jsonb", &[
        "($Jsonb -> 'a')", "($Jsonb || $Jsonb)", "jsonb_strip_nulls($Jsonb)", "to_jsonb($Integers)", "to_jsonb($Moment)",
        "jsonb_build_object('a', $Integer, 'b', $Text)",
    ]),
    class("Integers", Exact, "'{1}'::int4[]", &[
        "array[($Integer % 9)::int4, 2]", "($Integers)[1:2]", "array_remove($Integers, 1)", "array_append($Integers, 7)",
    ]),
    class("Texts", Exact, "'{a}'::text[]", &["array[$Text::text, 'b']", "string_to_array($Text, ' ')", "($Texts)[2:]"]),
    class("Range", Exact, "'[1,2)'::int4range", &["($Range * $Range)", "range_merge($Range, $Range)", "range_merge($Multirange)"]),
    class("Period", Exact, "'empty'::tstzrange", &["($Period * $Period)", "tstzrange($Moment::timestamptz, null)"]),
    class("Multirange", Exact, "'{}'::int4multirange", &["($Multirange + $Multirange)", "($Multirange - $Multirange)", "multirange($Range)"]),
    class("Inet", Exact, "'10.0.0.1'::inet", &["network($Inet)", "broadcast($Inet)"]),
    class("Macaddr", Exact, "'00:00:00:00:00:00'::macaddr", &["trunc($Macaddr)"]),
    class("Money", Exact, "'1'::money", &["($Money + $Money)", "($Money * 2)"]),
    class("Enum", Exact, "'sad'::mood", &[]),
    class("Pair", Exact, "'(1,a)'::pair", &["row(($Integer % 9)::int4, $Text::text)::pair"]),
    class("Oid", Exact, "'1'::oid", &[]),
    class("Lsn", Exact, "'0/1'::pg_lsn", &[]),
    class("Tsvector", Missing, "'cat'::tsvector", &["($Tsvector || $Tsvector)", "strip($Tsvector)"]),
    class("Hstore", Missing, "'a=>1'::hstore", &["($Hstore || $Hstore)"]),
    class("Point", Missing, "'(0,0)'::point", &["($Point + $Point)"]),
];

const fn column_type(name: &'static str, class: &'static str, values: &'static str) -> Type {
    Type { name, class, values }
}

#[rustfmt::skip]
pub static TYPES: &[Type] = &[
    column_type("bool", "Bool", "t|f"),
    column_type("int4", "Integer", "1|0|2|3|4|-1|7|16777217|2147483647|-2147483648"),
    column_type("int2", "Integer", "1|0|2|3|-1|32767|-32768"),
    column_type("int8", "Integer", "1|2|0|3|-1|2147483648|9007199254740993|9007199254740992|9223372036854775807|-9223372036854775808"),
    column_type("quantity", "Integer", "1|0|2|5|2147483647"),
    column_type("numeric", "Decimal", "1|1.0|2.50|0.0|3|1.00|0.1|-1.5|9007199254740993|9223372036854775808|NaN|Infinity|-Infinity"),
    column_type("numeric(8,2)", "Decimal", "1|2.5|0|0.1|3|-1.005|999999.99|NaN"),
    column_type("float8", "Float", "1|2.5|0|-0|3|0.1|9007199254740992|1e-20|1e30|NaN|Infinity|-Infinity"),
    column_type("float4", "Float", "1|2.5|0|-0|0.1|16777216|1e-20|NaN|Infinity"),
    column_type("text", "Text", "a|B|b|Z|ä||a |A|ab c|zebra|1|o'x|a\"b,\\|ß|😀"),
    column_type("varchar(5)", "Text", "a|B|a |Z|ä||abcde"),
    column_type("char(3)", "Char", "a|B|b||ä|abc| a"),
    column_type("char(5)", "Char", "a|B|b||Z|abc|abcde"),
    column_type("citext", "Citext", "a|A|b|Ab|aB||Ä|ä"),
    column_type("name", "Name", "a|B|b||ä"),
    column_type("date", "Moment", "2024-03-30|2024-03-31|2024-04-01|2024-02-29|1999-12-31|0044-03-15 BC|9999-12-31|infinity|-infinity"),
    column_type("timestamp", "Moment",
        "2024-03-31|2024-03-30 12:00|2024-04-01|2024-03-31 02:30|2024-10-27 02:30|1999-12-31 23:59:59.999999|1900-01-01|infinity|-infinity"),
    column_type("timestamp(0)", "Moment", "2024-03-31|2024-03-30 23:59:59.5|2024-04-01 00:00:00.4|infinity"),
    column_type("timestamptz", "Moment",
        "2024-03-31 00:00+00|2024-03-30 23:00+00|2024-04-01 00:00-04|2024-10-27 00:30+00|2024-10-27 01:30+00|1969-12-31 23:59:59.5+00|infinity"),
    column_type("time", "Time", "12:00|00:00|12:30|23:59:59.999999|24:00"),
    column_type("timetz", "Timetz", "12:00+00|13:00+01|00:00-08|23:59:59+05:30"),
    column_type("interval", "Interval", "1 day|24 hours|12 hours|0|1 mon|30 days|-1 day|1 day -1 hour|0.000001 sec|10 years"),
    column_type("uuid", "Uuid", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11|00000000-0000-0000-0000-000000000000|ffffffff-ffff-ffff-ffff-ffffffffffff"),
    column_type("bytea", "Bytea", "a|\\x00||\\x6100|\\xff00ff"),
    column_type("varbit", "Bits", "1|10|0||100000001"),
    column_type("bit(3)", "Bits", "101|000|100"),
    column_type("json", "Json", "{\"a\": 1}|[1,  2]|null|{\"b\":1,\"a\":{\"a\":2},\"b\":3}|\"a\""),
    column_type("jsonb", "Jsonb", "{\"a\": 1}|{\"a\": {\"a\": [1, 2]}, \"b\": null}|[1, \"a\", null]|1|\"a\"|null|{}|[]|true|[[]]"),
    column_type("int4[]", "Integers", "{1}|{1,2}|{2,1,1}|{}|{1,NULL}|{NULL}|[0:1]={1,2}"),
    column_type("text[]", "Texts", "{a}|{a,B}|{b,Z,a}|{}|{\"\",NULL}|{\"a b\",\"NULL\"}"),
    column_type("int4range", "Range", "[1,3)|[3,5)|(0,2]|empty|[2,)|(,)"),
    column_type("tstzrange", "Period", "[2024-03-30 00:00+00,2024-03-31 00:00+00)|[2024-03-31 00:00+00,)|empty|(,infinity]"),
    column_type("int4multirange", "Multirange", "{[1,3)}|{[1,2),[4,6)}|{}|{(,)}"),
    column_type("inet", "Inet", "10.0.0.1|10.0.0.1/8|10.0.0.0/8|::1|0.0.0.0/0|::ffff:10.0.0.1"),
    column_type("cidr", "Inet", "10.0.0.0/8|10.0.0.1/32|::/0"),
    column_type("macaddr", "Macaddr", "08:00:2b:01:02:03|00:00:00:00:00:00|ff:ff:ff:ff:ff:ff"),
    column_type("money", "Money", "1|0|-2.50|1000000.01"),
    column_type("mood", "Enum", "sad|ok|happy"),
    column_type("pair", "Pair", "(1,a)|(1,)|(2,B)|(,)|(,\"\")"),
    column_type("oid", "Oid", "1|0|2147483648|4294967295"),
    column_type("pg_lsn", "Lsn", "0/1|1/0|FFFFFFFF/FFFFFFFF"),
    column_type("tsvector", "Tsvector", "cat|cat:1 dog:2A|bird|"),
    column_type("hstore", "Hstore", "a=>1|a=>1,b=>NULL|b=>2|"),
    column_type("point", "Point", "(1,1)|(0,0)|(2.5,-1)"),
];

/// Statements that create types and operator classes, each with the word by which a script uses it.
pub const PRELUDE: [(&str, &str); 6] = [
    ("citext", "create extension citext"),
    ("hstore", "create extension hstore"),
    ("trgm", "create extension pg_trgm"),
    ("mood", "create type mood as enum ('sad', 'ok', 'happy')"),
    ("pair", "create type pair as (n int4, s text)"),
    ("quantity", "create domain quantity as int4 check (value >= 0)"),
];

/// A string literal.
pub fn quoted(value: &str) -> String {
    format!("'{}'", value.replace('\'', "''"))
}

impl Class {
    /// The class with this name, if there is one.
    pub fn find(name: &str) -> Option<&'static Class> {
        CLASSES.iter().find(|class| class.name == name)
    }

    /// The class with this name, which the grammar itself spells.
    pub fn named(name: &str) -> &'static Class {
        Class::find(name).unwrap_or_else(|| panic!("the grammar names an unknown class: {name}"))
    }

    /// Whether an expression of `other` is also one of this class.
    pub fn accepts(&self, other: &Class) -> bool {
        self.name == other.name || self.includes.is_some_and(|narrower| Class::named(narrower).accepts(other))
    }

    /// Whether values can be compared, sorted and grouped.
    pub fn is_comparable(&self) -> bool {
        self.equality != Missing
    }

    /// Whether a value that a server chose among equal ones can be used without its canonical form (D2).
    pub fn is_exact(&self) -> bool {
        !matches!(self.equality, Canonical(_))
    }

    /// Whether it is one of these, given as names separated by spaces.
    pub fn is_among(&self, names: &str) -> bool {
        names.split(' ').any(|name| name == self.name)
    }

    /// What stands before and after a value to make it canonical (D2).
    pub fn canonical(&self) -> (&'static str, &'static str) {
        match self.equality {
            Canonical(form) => form.split_once('#').unwrap_or_default(),
            Exact | Missing => ("", ""),
        }
    }
}

impl Type {
    /// The type with this name, which the grammar itself spells.
    pub fn named(name: &str) -> &'static Type {
        TYPES.iter().find(|of| of.name == name).unwrap_or_else(|| panic!("the grammar names an unknown type: {name}"))
    }

    pub fn class(&self) -> &'static Class {
        Class::named(self.class)
    }

    pub fn values(&self) -> Vec<&'static str> {
        self.values.split('|').collect()
    }

    /// A typed literal.
    pub fn literal(&self, value: &str) -> String {
        format!("{}::{}", quoted(value), self.name)
    }

    /// Whether every expression of its class can be assigned to it without an error.
    pub fn holds_its_class(&self) -> bool {
        matches!(self.name, "int8" | "numeric" | "float8" | "text") || !self.class().is_among(BOUNDED_CLASSES)
    }
}

/// Classes in which some types cannot hold all values.
const BOUNDED_CLASSES: &str = "Integer Decimal Float Text Char Bits";
