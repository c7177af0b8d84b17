//! The schema of a seed: session settings and three tables with rows, partitions, indexes and statistics.
//!
//! A seed draws its column types from a few classes only, so that columns that can be compared and mixed meet often.

use super::generator::Dice;
use super::types::{Class, Equality, TYPES, Type, quoted};
use crate::random::piece::fewer;

/// Rows of the first table, by seed in turn. The other tables have 5 to 12.
const FIRST_TABLE_ROWS: [u64; 12] = [5, 8, 300, 6, 40, 12, 3_000, 7, 100, 9, 20, 30_000];
/// Up to this many rows are written as `VALUES`; more are computed from a series.
const LISTED_ROWS_MAX: u64 = 20;

pub const TIME_ZONES: [&str; 5] = ["UTC", "Europe/Berlin", "America/New_York", "Asia/Kolkata", "Australia/Lord_Howe"];

#[derive(Clone, Debug)]
pub struct Column {
    pub name: String,
    pub of: &'static Type,
    /// Collation and constraints.
    pub options: String,
    /// Its value in computed rows, in terms of the row number `g`.
    formula: String,
}

#[derive(Clone, Debug)]
pub struct Partition {
    pub name: String,
    bound: String,
    /// If it is created on its own and then attached: how far its columns are rotated.
    rotation: Option<usize>,
}

#[derive(Clone, Debug)]
pub struct Table {
    pub name: String,
    /// The first is `id`, which is unique whether or not a constraint says so.
    pub columns: Vec<Column>,
    pub has_primary_key: bool,
    partition_key: String,
    pub partitions: Vec<Partition>,
    indexes: Vec<String>,
    listed_rows: Vec<Vec<String>>,
    computed_rows: u64,
    analyzed: bool,
}

#[derive(Clone, Debug)]
pub struct Schema {
    settings: Vec<String>,
    /// The types that columns and literals have.
    pub types: Vec<&'static Type>,
    pub tables: Vec<Table>,
}

impl Schema {
    pub fn new(seed: u64) -> Schema {
        let dice = Dice::new(seed, "schema");
        let mut classes = vec![Class::named("Integer"), Class::named("Text")];
        classes.push(Class::named(dice.pick(&["Float", "Float", "Char", "Char", "Moment", "Moment", "Integers", "Jsonb"])));
        classes.extend((0..2).map(|_| dice.pick(&TYPES.iter().collect::<Vec<_>>()).class()));
        let types: Vec<&Type> = TYPES.iter().filter(|of| classes.iter().any(|class| class.accepts(of.class()))).collect();
        // Two implicit collations in one comparison fail only when it is evaluated (D1), and `name` has the collation "C".
        let collation =
            if classes.contains(&Class::named("Name")) { "C" } else { dice.pick(&["default", "de-x-icu", "sv-x-icu", "en-x-icu"]) };
        let table = |n: usize| {
            let rows = if n == 0 { FIRST_TABLE_ROWS[seed as usize % FIRST_TABLE_ROWS.len()] } else { 5 + dice.below(8) };
            let mut chosen = vec![Type::named("int4")];
            for class in classes.iter().chain(&classes[2..3]).chain(&classes[2..3]) {
                let own = dice.chance(0.7);
                let fits = |of: &&Type| if own { of.class() == *class } else { class.accepts(of.class()) };
                chosen.push(dice.pick(&types.iter().copied().filter(fits).collect::<Vec<_>>()));
            }
            Table::new(&dice, n, &chosen, collation, rows)
        };
        let tables = (0..3).map(table).collect();
        let settings = vec![
            format!("set timezone = '{}'", dice.pick(&TIME_ZONES)),
            format!("set work_mem = '{}'", dice.pick(&["64kB", "256kB", "4MB"])),
        ];
        Schema { settings, types, tables }
    }

    /// Statements that create it in a session with default settings, whatever the last one left.
    pub fn setup(&self) -> Vec<String> {
        let start = ["drop schema if exists s cascade", "create schema s", "set search_path = s, public"].map(String::from);
        start.into_iter().chain(self.settings.iter().cloned()).chain(self.tables.iter().flat_map(Table::setup)).collect()
    }

    /// Smaller schemas in which `script` may still run.
    pub fn smaller(&self, script: &str) -> Vec<Schema> {
        let used: Vec<Table> = self.tables.iter().filter(|table| script.contains(&table.name)).cloned().collect();
        if used.len() < self.tables.len() {
            return vec![Schema { tables: used, ..self.clone() }];
        }
        let plain = used.iter().map(|table| table.with_columns_of(script).plain()).collect();
        let mut found = vec![Schema { tables: plain, ..self.clone() }, Schema { settings: Vec::new(), ..self.clone() }];
        for (n, table) in self.tables.iter().enumerate() {
            for smaller in table.smaller(script) {
                let mut schema = self.clone();
                schema.tables[n] = smaller;
                found.push(schema);
            }
        }
        found
    }
}

impl Column {
    fn new(dice: &Dice, name: String, of: &'static Type, collation: &str) -> Column {
        let collated = of.class().is_among("Text Char") && collation != "default" && dice.chance(0.6);
        let mut options = if collated { format!(" collate \"{collation}\"") } else { String::new() };
        let mut values: Vec<String> = of.values().into_iter().map(quoted).collect();
        if dice.chance(0.15) {
            options.push_str(" not null");
        } else {
            values.push("null".to_owned());
        }
        let distinct = dice.pick(&[7, 101, 10_007]);
        let formula = match of.name {
            "int4" | "int8" | "numeric" | "float8" if dice.chance(0.6) => format!("g * 31 % {distinct}"),
            "text" if dice.chance(0.6) => format!("md5((g % {distinct})::text)"),
            "date" | "timestamp" | "timestamptz" if dice.chance(0.6) => format!("date '2024-03-01' + g % {distinct}"),
            _ => format!("(array[{}])[1 + g / {} % {}]::{}", values.join(", "), 1 + dice.below(5), values.len(), of.name),
        };
        Column { name, of, options, formula }
    }

    pub fn definition(&self) -> String {
        format!("{} {}{}", self.name, self.of.name, self.options)
    }

    /// A value that the column can hold, as an untyped literal.
    pub fn value(&self, dice: &Dice) -> String {
        if !self.options.contains("not null") && dice.chance(0.2) { "null".to_owned() } else { quoted(dice.value(self.of)) }
    }

    /// What stands behind `create index on table`.
    fn index(&self, dice: &Dice, other: &Column) -> String {
        let mut forms = match self.of.class().name {
            "Jsonb" => vec!["using gin (#)", "using gin (# jsonb_path_ops)", "((# -> 'a'))"],
            "Integers" | "Texts" | "Hstore" => vec!["using gin (#)"],
            "Tsvector" => vec!["using gin (#)", "using gist (#)"],
            "Range" | "Period" | "Point" => vec!["using gist (#)", "using spgist (#)"],
            "Multirange" => vec!["using gist (#)"],
            "Inet" => vec!["using gist (# inet_ops)", "using spgist (#)"],
            "Text" => vec!["using gin (# gin_trgm_ops)", "(lower(#))", "(# text_pattern_ops)", "using hash (#)", "(# collate \"C\")"],
            "Integer" => vec!["((# % 3))", "using hash (#)", "using brin (#)", "(#) where # > 1"],
            "Decimal" | "Float" | "Char" | "Moment" | "Interval" | "Uuid" => vec!["using hash (#)", "using brin (#)"],
            _ => vec!["(id) include (#)"],
        };
        if self.of.class().is_comparable() {
            forms.extend(["(#)", "(# desc)", "(# nulls first, id)", "(#) where # is not null"]);
            forms.push(if other.of.class().is_comparable() { "(#, @ desc)" } else { "(#) include (@)" });
        }
        dice.pick(&forms).replace('#', &self.name).replace('@', &other.name)
    }
}

impl Table {
    fn new(dice: &Dice, number: usize, types: &[&'static Type], collation: &str, rows: u64) -> Table {
        let id = Column { name: "id".to_owned(), of: types[0], options: " not null".to_owned(), formula: "g".to_owned() };
        let others = types.iter().enumerate().skip(1).map(|(n, of)| Column::new(dice, format!("c{number}{n}"), of, collation));
        let columns: Vec<Column> = [id].into_iter().chain(others).collect();
        let listed = if rows <= LISTED_ROWS_MAX { rows } else { 0 };
        let row = |id: u64| [id.to_string()].into_iter().chain(columns[1..].iter().map(|column| column.value(dice))).collect::<Vec<_>>();
        let mut table = Table {
            name: format!("t{number}"),
            has_primary_key: dice.chance(0.85),
            partition_key: String::new(),
            partitions: Vec::new(),
            indexes: (0..dice.below(4)).map(|_| dice.pick(&columns[1..]).index(dice, &dice.pick(&columns))).collect(),
            listed_rows: (1..=listed).map(row).collect(),
            computed_rows: rows - listed,
            analyzed: rows > LISTED_ROWS_MAX || dice.chance(0.5),
            columns,
        };
        if dice.chance(0.3) {
            table.partition(dice);
        }
        table
    }

    fn partition(&mut self, dice: &Dice) {
        let key = dice.pick(&self.columns);
        let by_value = key.name != "id" && key.of.class().equality == Equality::Exact && key.of.name != "pair" && dice.chance(0.5);
        let (value, middle) = (quoted(dice.value(key.of)), self.size() / 2 + 2);
        let (strategy, bounds) = match (by_value, dice.below(2)) {
            (true, 0) => ("list", vec![format!("for values in ({value}, null)"), "default".to_owned()]),
            (true, _) => ("range", vec![format!("for values from (minvalue) to ({value})"), "default".to_owned()]),
            (false, 0) => ("hash", (0..2).map(|n| format!("for values with (modulus 2, remainder {n})")).collect()),
            (false, _) => {
                ("range", vec!["for values from (minvalue) to (3)".into(), format!("for values from (3) to ({middle})"), "default".into()])
            }
        };
        self.has_primary_key &= !by_value;
        self.partition_key = format!(" partition by {strategy} ({})", if by_value { key.name.as_str() } else { "id" });
        for (n, bound) in bounds.into_iter().enumerate() {
            let rotation = dice.chance(0.5).then(|| dice.below(self.columns.len() as u64) as usize);
            self.partitions.push(Partition { name: format!("{}_p{n}", self.name), bound, rotation });
        }
    }

    pub fn is_partitioned_by(&self, column: &Column) -> bool {
        self.partition_key.contains(&column.name)
    }

    pub fn size(&self) -> u64 {
        self.listed_rows.len() as u64 + self.computed_rows
    }

    /// A partition as a table of its own, with its own column order.
    pub fn part(&self, partition: &Partition) -> Table {
        let mut part = Table { name: partition.name.clone(), ..self.plain() };
        part.columns.rotate_left(partition.rotation.unwrap_or(0) % self.columns.len());
        part
    }

    /// `CREATE TABLE` of this table alone.
    pub fn create(&self) -> String {
        let key = if self.has_primary_key { ", primary key (id)" } else { "" };
        format!("create table {} ({}{key}){}", self.name, self.column_definitions(), self.partition_key)
    }

    fn column_definitions(&self) -> String {
        self.columns.iter().map(Column::definition).collect::<Vec<_>>().join(", ")
    }

    fn setup(&self) -> Vec<String> {
        let name = &self.name;
        let mut statements = vec![self.create()];
        for partition in &self.partitions {
            let Partition { name: part, bound, rotation } = partition;
            if rotation.is_none() {
                statements.push(format!("create table {part} partition of {name} {bound}"));
                continue;
            }
            statements.push(format!("create table {part} ({})", self.part(partition).column_definitions()));
            statements.push(format!("alter table {name} attach partition {part} {bound}"));
        }
        if !self.listed_rows.is_empty() {
            let rows: Vec<String> = self.listed_rows.iter().map(|row| format!("({})", row.join(", "))).collect();
            statements.push(format!("insert into {name} values {}", rows.join(", ")));
        }
        statements.extend(self.indexes.iter().map(|index| format!("create index on {name} {index}")));
        if self.computed_rows > 0 {
            let formulas: Vec<&str> = self.columns.iter().map(|column| column.formula.as_str()).collect();
            statements.push(format!("insert into {name} select {} from generate_series(1, {}) g", formulas.join(", "), self.computed_rows));
        }
        statements.extend(self.analyzed.then(|| format!("analyze {name}")));
        statements
    }

    /// Without partitions, indexes and statistics.
    pub fn plain(&self) -> Table {
        Table { partition_key: String::new(), partitions: Vec::new(), indexes: Vec::new(), analyzed: false, ..self.clone() }
    }

    fn with_columns_of(&self, script: &str) -> Table {
        let needed = |name: &str| name == "id" || script.contains(name) || self.partition_key.contains(name);
        let mut table = self.clone();
        for (n, column) in self.columns.iter().enumerate().rev().filter(|(_, column)| !needed(&column.name)) {
            table.columns.remove(n);
            table.listed_rows.iter_mut().for_each(|row| drop(row.remove(n)));
            table.indexes.retain(|index| !index.contains(&column.name));
        }
        table
    }

    fn smaller(&self, script: &str) -> Vec<Table> {
        let mut found = vec![self.plain(), self.with_columns_of(script), Table { indexes: Vec::new(), ..self.clone() }];
        found.extend([100, 10, 2].map(|divisor| Table { computed_rows: self.computed_rows / divisor, ..self.clone() }));
        found.extend(fewer(&self.indexes).map(|indexes| Table { indexes, ..self.clone() }));
        found.extend(fewer(&self.listed_rows).map(|listed_rows| Table { listed_rows, ..self.clone() }));
        found
    }
}
