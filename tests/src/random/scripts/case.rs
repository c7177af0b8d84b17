//! Cases: short scripts of one session, a step on each line. `server` describes the steps that are not plain SQL.
//!
//! A case leaves the schema as it found it, unless it says otherwise: it ends in a rollback, or works on the table `scratch`.

use std::collections::BTreeSet;

use super::generator::{Generator, Scope, Value};
use super::relation::table_scope;
use super::schema::{TIME_ZONES, Table};
use super::types::{Class, TYPES, Type, quoted};
use super::write::{Target, contents};
use crate::random::piece::{Piece, all};

#[derive(Clone, Debug)]
pub struct Case {
    /// The production that the case comes from.
    pub family: &'static str,
    pub script: Piece,
}

impl Case {
    /// Whether the schema has to be created again afterwards.
    pub fn changes_schema(&self) -> bool {
        self.family == "dump"
    }
}

/// What describes the restored schema in the catalog.
const CATALOG_QUERIES: [&str; 4] = [
    "select c.relname, c.relkind, a.attname, format_type(a.atttypid, a.atttypmod), a.attnotnull, a.attidentity, a.attgenerated, \
     rank() over (partition by c.oid order by a.attnum), (select collname from pg_collation where oid = a.attcollation), \
     (select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = c.oid and adnum = a.attnum), col_description(c.oid, a.attnum) \
     from pg_class c join pg_attribute a on a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped \
     where c.relnamespace = 's'::regnamespace and c.relkind in ('r', 'p', 'v', 'm')",
    "select indexdef from pg_indexes where schemaname = 's'",
    "select conrelid::regclass, conname, pg_get_constraintdef(oid) from pg_constraint \
     where connamespace = 's'::regnamespace and (conparentid = 0 or contype <> 'f')",
    "select relname, relrowsecurity, pg_get_expr(relpartbound, oid), (select count(*) from pg_policy where polrelid = c.oid) \
     from pg_class c where relnamespace = 's'::regnamespace and relkind in ('r', 'p')",
];

/// Whether a query refers to a whole row: by `x1.*`, or by an alias that it has both declared and used without a column.
pub fn has_whole_row(query: &str) -> bool {
    let outside_literals = query.split('\'').step_by(2);
    let tokens = outside_literals.flat_map(|text| text.split(|c: char| c.is_whitespace() || "(),:[]".contains(c)));
    let is_alias = |word: &str| word.strip_prefix('x').is_some_and(|number| number.parse::<u32>().is_ok());
    let mut aliases = BTreeSet::new();
    for token in tokens {
        if token.ends_with(".*") || is_alias(token) && !aliases.insert(token) {
            return true;
        }
    }
    false
}

/// Steps of which the shrinker may remove any.
fn steps(steps: Vec<Piece>) -> Piece {
    Piece::List(steps, "\n")
}

impl Generator<'_> {
    pub fn case(&self) -> Case {
        let depth = self.dice.pick(&[1, 1, 1, 2, 2]);
        let (family, script) = match self.dice.below(112) {
            0..=55 => ("query", self.statement(&Scope::default(), depth)),
            56 => ("collated index", self.transaction(self.collated_index())),
            57..=58 => ("notifications", self.notifications()),
            59..=70 => ("writes", self.transaction(self.writes())),
            71..=73 => ("policies", self.transaction(self.policies())),
            74..=78 => ("view", self.transaction(self.view())),
            79..=82 => ("copy", self.transaction(self.copy())),
            83..=84 => ("stored expression", self.transaction(self.stored_expression())),
            85..=87 => ("volatile", self.transaction(self.volatile())),
            88..=90 => ("prepared", self.transaction(self.prepared())),
            91..=92 => ("pipeline", self.pipeline()),
            93 => ("large value", self.transaction(self.large_value())),
            94..=99 => ("constant", self.constant()),
            100..=106 => ("routine", self.transaction(self.routine())),
            _ => ("triggers", self.transaction(self.triggers())),
        };
        Case { family, script }
    }

    fn transaction(&self, body: Piece) -> Piece {
        let level = self.dice.pick(&["read committed", "repeatable read", "serializable"]);
        all![format!("begin isolation level {level}\n"), body, "\nrollback"]
    }

    pub fn small_table(&self) -> Table {
        self.dice.among(self.schema.tables.iter().filter(|table| table.size() <= 300)).expect("every schema has small tables").clone()
    }

    /// Writes between savepoints, each followed by reads that may use an index.
    fn writes(&self) -> Piece {
        let table = self.table(u64::MAX).expect("every schema has tables");
        let mut script = Vec::new();
        for step in 0..=self.dice.below(3) as u32 {
            let write = self.write(Target { table: &table, step }, 1);
            script.push(match self.dice.below(5) {
                0 => all!["savepoint a\n", write, "\nrollback to a"],
                1 => all!["savepoint a\n", write, "\nrelease a"],
                _ => write,
            });
            let (from, scope) = self.scan(&table);
            script.push(all!["select count(*), sum(", scope.total_order(), ") from ", from, " where ", self.column_test(&scope)]);
        }
        script.push(contents(&table));
        steps(script)
    }

    fn policy(&self, table: &Table, command: &str) -> Piece {
        let scope = table_scope(table, &table.name).without_subqueries();
        let condition = || if self.dice.chance(0.4) { "true".into() } else { self.column_test(&scope) };
        let kind = self.dice.pick(&["", "", "", "", "", " as restrictive"]);
        let clause = if command == "insert" { " with check (" } else { " using (" };
        let check = self.perhaps(if matches!(command, "update" | "all") { 0.3 } else { 0.0 }, || all![" with check (", condition(), ")"]);
        all![format!("create policy {} on {}{kind} for {command}{clause}", self.name("p"), table.name), condition(), ")", check]
    }

    fn policies(&self) -> Piece {
        let table = self.small_table();
        let commands = ["select", "insert", "update", "delete", self.dice.pick(&["all", "select", "update"])];
        let start = format!(
            "create role reader\ngrant usage on schema s to reader\ngrant all on all tables in schema s to reader\n\
             alter table {} enable row level security\n",
            table.name
        );
        let policies = steps(commands.iter().map(|command| self.policy(&table, command)).collect());
        let mut script = vec![contents(&table)];
        script.extend((0..4).map(|step| {
            let write = self.write(Target { table: &table, step }, step % 2);
            all!["savepoint a\n", write, "\nreset role\n", contents(&table), "\nrollback to a"]
        }));
        all![start, policies, "\nset local role reader\n", steps(script)]
    }

    fn setting(&self) -> Piece {
        match self.dice.below(4) {
            0 => self.dice.pick(&["set local datestyle = 'SQL, DMY'", "set local datestyle = 'German'"]).into(),
            1 => self.dice.pick(&["set local intervalstyle = sql_standard", "set local bytea_output = escape"]).into(),
            _ => format!("set local timezone = '{}'", self.dice.pick(&TIME_ZONES)).into(),
        }
    }

    /// A schema change that must not alter what `definition` means. New names are taken from the definition, so that they collide.
    fn schema_change(&self, definition: &str) -> Piece {
        let words = definition.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let is_name = |word: &&str| word.starts_with(['x', 'o', 'w']) && word[1..].parse::<u32>().is_ok();
        let name = self.dice.among(words.filter(is_name)).unwrap_or("o1");
        let table = self.dice.among(self.schema.tables.iter().filter(|table| definition.contains(&table.name) && table.size() <= 300));
        let Some(Table { name: table, columns, .. }) = table else { return self.setting() };
        // Since 15.20, PostgreSQL refuses a default if a view depends on the row type, which an expression over whole rows can cause.
        let default = if has_whole_row(definition) { "" } else { " default 7" };
        match self.dice.below(9) {
            0..=3 => format!("alter table {table} add column {name} int4{default}").into(),
            4 => format!("alter table {table} rename column {} to {name}", self.dice.pick(columns).name).into(),
            5 => format!("alter table {table} rename to {}\ncreate table {table} (id int4)", self.name("renamed")).into(),
            6 => "set local search_path = public, pg_catalog".into(),
            _ => self.setting(),
        }
    }

    fn view(&self) -> Piece {
        if self.dice.chance(0.1) {
            let create = self.dice.pick(&["create view v as select nextval('q') as n", "create view v as select 'q'::regclass::text as n"]);
            let change = self.dice.pick(&["alter sequence q rename to q_old", "alter sequence q set schema public"]);
            return steps(["create sequence q", create, change, "create sequence q start 500", "table v"].map(Piece::from).to_vec());
        }
        let query = self.query(&Scope { size: 20, ..Scope::default() }, 1).piece;
        let changes = self.some(3, || self.schema_change(&query.text()));
        all!["create view v as ", query, "\n", steps(changes), "\ntable s.v"]
    }

    /// A query's result as a relation of its own, whose columns must keep their types and collations.
    fn copy(&self) -> Piece {
        let outer = Scope { size: 100, ..Scope::default() };
        let query = if self.dice.chance(0.5) { self.query(&outer, 1) } else { self.all_columns(&self.small_table()) };
        let alias = self.name("x");
        let scope = Scope::of_relation(&alias, "k", query.columns, query.size);
        let reads = (0..2).map(|_| self.sorted(format!("k {alias}").into(), &scope, &Scope::default(), 1)).collect();
        let kind = self.dice.pick(&["table", "table", "materialized view", "view"]);
        all![format!("create {kind} k as "), query.piece, "\n", steps(reads)]
    }

    /// Defaults, checks and index predicates are defined under one setting and used under another.
    fn stored_expression(&self) -> Piece {
        let of = self.dice.pick(&self.schema.types);
        let value = || quoted(self.dice.value(of));
        let default =
            if of.holds_its_class() { self.expression(of.class(), &Scope::default().without_subqueries(), 1) } else { value().into() };
        let mut script = vec![all![format!("create table k (id int4 primary key, v {} default (", of.name), default, "))"]];
        let test = if of.class().is_comparable() { format!("v >= {}::{}", value(), of.name) } else { "v is null".to_owned() };
        script.push(format!("alter table k add column passes bool generated always as ({test}) stored").into());
        script.push(format!("create index on k (id) where {test}").into());
        script.push(self.setting());
        script.push(format!("insert into k values (1, default), (2, {}), (3, {})", value(), value()).into());
        script.extend([Piece::from("table k"), format!("select id from k where {test}").into()]);
        steps(script)
    }

    /// A sequence counts how often a volatile expression runs. Which row gets which number is not determined, so the rows are counted by value.
    fn volatile(&self) -> Piece {
        let (from, scope) = self.scan(&self.small_table());
        let id = scope.total_order();
        let source = self.dice.pick(&[
            "nextval('q') % 3".to_owned(),
            format!("(select nextval('q') % 3 where {id} > 0)"),
            format!("(select nextval('q') % 3 from one where one.id <= {id})"),
            format!("(exists (select from one where one.id <= {id} and nextval('q') % 3 = 0))::int4"),
            format!("(1 in (select nextval('q') % 3 from one where one.id <= {id}))::int4"),
        ]);
        let forms = [
            "case # when 0 then 2 when 1 then 0 else 1 end",
            "nullif(#, 1)",
            "coalesce(#, 1)",
            "greatest(#, 1)",
            "((#) in (0, 2))::int4",
            "((#, 1) < (1, 2))::int4",
            "((#) is distinct from 1)::int4",
            "(array[#])[1]",
            "#",
        ];
        let value = self.dice.pick(&forms).replace('#', &source);
        let query = match self.dice.below(4) {
            0 => all!["select count(*) from ", from, format!(" where {value} = 1")],
            1 => all![
                "select count(*) from ",
                from,
                format!(" where exists (select from one where one.id <= {id} and nextval('q') % 2 = 0)")
            ],
            2 => all![format!("with w as (select {value} as v from "), from, ") select v + v, count(*) from w group by 1"],
            _ => all![format!("select v, v - v, count(*) from (select {value} as v from "), from, ") w group by 1, 2"],
        };
        all!["create sequence q\ncreate table one (id int4 primary key)\ninsert into one values (1)\n", query, "\nselect nextval('q')"]
    }

    /// One statement with a parameter, run with several values through `EXECUTE` or through the extended protocol.
    fn prepared(&self) -> Piece {
        let of = self.dice.pick(&self.schema.types);
        let parameter = Value { text: format!("$1::{}", of.name), class: of.class(), of: Some(of) };
        let query = self.statement(&Scope { values: vec![parameter; 4], size: 10, ..Scope::default() }, 1);
        if self.dice.chance(0.4) {
            return all!["\\pipeline ", query, " \\bind ", self.dice.value(of)];
        }
        let table = self.small_table();
        let step = |step: u32| match self.dice.below(8) {
            0 => self.write(Target { table: &table, step }, 0),
            1 => self.setting(),
            2 => "execute p (null)".into(),
            _ => format!("execute p ({})", quoted(self.dice.value(of))).into(),
        };
        all![format!("prepare p ({}) as ", of.name), query, "\n", steps((0..self.dice.pick(&[2, 3, 8])).map(step).collect())]
    }

    /// Messages sent without waiting for replies, among them errors and transaction control.
    fn pipeline(&self) -> Piece {
        let source = self.small_table();
        let mut table = source.plain();
        "scratch".clone_into(&mut table.name);
        let item = |step: u32| {
            let statement = match self.dice.below(10) {
                0 | 1 => self.dice.pick(&["select 1 / (count(*) - count(*)) from scratch", "select from missing", "selec"]).into(),
                2 | 3 => self.dice.pick(&["begin", "commit", "rollback", "savepoint a", "rollback to a"]).into(),
                4 => return "\\sync".into(),
                5 => contents(&table),
                _ => self.write(Target { table: &table, step }, 0),
            };
            all![if self.dice.chance(0.25) { "\\query " } else { "" }, statement]
        };
        let items = Piece::List((0..3 + self.dice.below(4) as u32).map(item).collect(), " \\; ");
        let start = format!("{}\ninsert into scratch select * from {}\n\\pipeline ", table.create(), source.name);
        all![start, items, "\ncommit\n", contents(&table)]
    }

    /// A value that is long or deeply nested is built, stored, read and deleted.
    fn large_value(&self) -> Piece {
        let (of, start, step) = self.dice.pick(&[
            ("jsonb", "'1'", "jsonb_build_array(v)"),
            ("jsonb", "'1'", "jsonb_build_object('a', v)"),
            ("json", "'1'", "json_build_array(v)"),
            ("jsonb", "'[]'", "v || to_jsonb(n)"),
            ("int4[]", "'{}'", "v || n"),
            ("text", "''", "v || md5(n::text)"),
            ("numeric", "1", "v * 7"),
        ]);
        let rounds = self.dice.pick(&[10, 300, 1_200, 2_000]);
        let build = format!(
            "do $$ declare v {of} := {start}; begin for n in 1..{rounds} loop v := {step}; end loop; insert into k values (1, v); end $$"
        );
        let uses = ["select id, md5(v::text) from k", "update k set id = 2", "delete from k where id > 0"].map(Piece::from);
        all![format!("create table k (id int4 primary key, v {of})\n"), build, "\n", steps(uses.to_vec())]
    }

    /// One operation that may fail, on constants (D1).
    fn constant(&self) -> Piece {
        let of = self.dice.pick(&self.schema.types);
        let literal = |of: &Type| of.literal(self.dice.pick(&of.values()));
        let other =
            if self.dice.chance(0.7) { self.dice.pick(&self.schema.types) } else { self.dice.pick(&TYPES.iter().collect::<Vec<_>>()) };
        let classes = [of.class().name, other.class().name];
        match self.dice.below(5) {
            // Meridian has these casts of PostgreSQL 18, whose answers are in `tests/differential/pg18`.
            0 if classes.contains(&"Integer") && classes.contains(&"Bytea") => self.json_record(of),
            0 => format!("select {}::{} as v", literal(of), other.name).into(),
            1 => {
                let number = || self.literal(Class::named(self.dice.pick(&["Float", "Integer"]))).text;
                format!("select {} {} {} as v", number(), self.dice.pick(&["+", "-", "*", "/"]), number()).into()
            }
            2 => format!("select {} {} {} as v", literal(of), self.dice.pick(&["+", "-", "=", "<", "||"]), literal(other)).into(),
            _ => self.json_record(of),
        }
    }

    fn json_record(&self, of: &Type) -> Piece {
        let text = serde_json::Value::from(self.dice.value(of)).to_string();
        let value = self.dice.pick(&[text.as_str(), text.as_str(), "null", "1", "1.5", "\"abcdefg\"", "[1, 2]", "{\"n\": 1}", "true"]);
        let object = if self.dice.chance(0.1) { value.to_owned() } else { format!("{{\"a\": {value}, \"b\": 1}}") };
        let (function, document) = self.dice.pick(&[("record", object.clone()), ("recordset", format!("[{object}, {{}}]"))]);
        let kind = self.dice.pick(&["json", "jsonb"]);
        format!("select a, a is null as missing from {kind}_to_{function}({}) as r (a {})", quoted(&document), of.name).into()
    }

    /// Whether a definition may compare `citext` values by a syntax that cannot name the operator's schema. A dump is restored with an empty
    /// search path, so PostgreSQL then compares them as `text`, also in its own dump (`tests/differential/KNOWN.txt`).
    fn loses_its_operator(&self, definition: &str) -> bool {
        let has_citext = definition.contains("citext") || self.schema.types.iter().any(|of| of.name == "citext");
        has_citext && ["distinct from", "nullif("].iter().any(|syntax| definition.contains(syntax))
    }

    /// More objects, then each server restores the other's dump. What either dump or restore loses shows as a difference.
    pub fn dump(&self) -> Case {
        let table = self.small_table();
        let (name, column) = (&table.name, self.dice.pick(&table.columns[1..]));
        let small = Scope { size: 200, ..Scope::default() };
        let unqualified = Scope { values: table_scope(&table, name).rows.remove(0).fields, ..Scope::default() };
        let mut objects = vec![
            all!["create view v as ", self.query(&small, 1).piece],
            all!["create materialized view m as ", self.query(&small, 1).piece],
            all![format!("alter table {name} add constraint checked check ("), self.column_test(&unqualified), " or id > 0)"],
            format!("alter table {name} alter {} set default {}", column.name, column.value(&self.dice)).into(),
            format!("comment on column {name}.{} is {}", column.name, quoted(self.dice.value(Type::named("text")))).into(),
            all![format!("alter table {name} enable row level security\n"), self.policy(&table, "all")],
            format!("create table child ({}, extra int4) inherits ({name})", column.definition()).into(),
            format!("create table counter (n int8 generated always as identity (start 5), m serial, up int4 references {name})").into(),
        ];
        objects.retain(|_| self.dice.chance(0.7));
        objects.retain(|object| !self.loses_its_operator(&object.text()));
        objects.push("create sequence q increment -2 minvalue -9 cycle\nselect nextval('q')".into());
        let mut checks: Vec<Piece> =
            CATALOG_QUERIES.into_iter().chain(["table v", "table m", "select nextval('q')"]).map(Piece::from).collect();
        checks.extend(self.schema.tables.iter().map(contents));
        Case { family: "dump", script: all![steps(objects), "\n\\exchange dumps\n", steps(checks)] }
    }
}
