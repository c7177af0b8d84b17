//! What stands behind `FROM`: tables, partitions, subqueries, functions and joins.
//!
//! The size of the enclosing scope says how often a relation may be read, and so how large it may be.

use super::expression::typed;
use super::generator::{Generator, Scope, Value, WORK_MAX};
use super::query::Query;
use super::schema::Table;
use super::types::Class;
use crate::random::piece::{Kind, Piece, all};

fn marked(body: impl Into<Piece>) -> Piece {
    Piece::Whole(Kind::Relation, Box::new(body.into()))
}

/// The scope of a table under an alias.
pub fn table_scope(table: &Table, alias: &str) -> Scope {
    let fields = table.columns.iter().map(|column| Value { text: column.name.clone(), class: column.of.class(), of: Some(column.of) });
    let id = format!("{alias}.id");
    Scope { key: vec![id.clone()], unique: Some(id), ..Scope::of_relation(alias, &table.name, fields.collect(), table.size()) }
}

impl Generator<'_> {
    pub fn relation(&self, outer: &Scope, depth: u32) -> (Piece, Scope) {
        if depth > 0 && self.dice.chance(0.45) { self.join(outer, depth) } else { self.single_relation(outer, depth) }
    }

    pub fn single_relation(&self, outer: &Scope, depth: u32) -> (Piece, Scope) {
        match (self.dice.below(20), self.table(WORK_MAX / outer.size)) {
            (0..=3, _) if depth > 0 => self.derived(self.query(outer, depth - 1)),
            (4..=7 | 10 | 11, Some(table)) if depth > 0 => self.projection(&table, outer),
            (8, _) => self.function(outer),
            (9, _) | (_, None) => self.values(),
            (_, Some(table)) => self.scan(&table),
        }
    }

    /// A table or a partition with at most so many rows.
    pub fn table(&self, rows_max: u64) -> Option<Table> {
        let table = self.dice.among(self.schema.tables.iter().filter(|table| table.size() <= rows_max))?;
        let partition = self.dice.among(table.partitions.iter()).filter(|_| self.dice.chance(0.25));
        Some(partition.map_or_else(|| table.clone(), |partition| table.part(partition)))
    }

    pub fn scan(&self, table: &Table) -> (Piece, Scope) {
        let alias = self.name("x");
        let mut scope = table_scope(table, &alias);
        if table.columns[0].name != "id" || self.dice.chance(0.93) {
            return (marked(format!("{} {alias}", table.name)), scope);
        }
        // The alias renames a column; the row type keeps the table's names.
        let renamed = self.name("o");
        scope.values[0].text = format!("{alias}.{renamed}");
        scope.key = vec![scope.values[0].text.clone()];
        scope.unique = scope.key.first().cloned();
        scope.rows[0].fields[0].text.clone_from(&renamed);
        scope.rows[0].shape.clone_from(&alias);
        (marked(format!("{} {alias} ({renamed})", table.name)), scope)
    }

    /// A query in `FROM`.
    pub fn derived(&self, query: Query) -> (Piece, Scope) {
        let alias = self.name("x");
        let scope = Scope::of_relation(&alias, &alias, query.columns, query.size);
        (marked(all!["(", query.piece, ") ", alias]), scope)
    }

    fn values(&self) -> (Piece, Scope) {
        let alias = self.name("x");
        let columns = self.some(2, || Value { text: self.name("o"), class: self.class(&Scope::default()), of: None });
        let row = || format!("({})", columns.iter().map(|column| self.literal(column.class).text).collect::<Vec<_>>().join(", "));
        let rows = self.some(3, || Piece::from(row()));
        let names = columns.iter().map(|column| column.text.as_str()).collect::<Vec<_>>().join(", ");
        let scope = Scope::of_relation(&alias, &alias, columns, rows.len() as u64);
        (marked(all!["(values ", Piece::List(rows, ", "), format!(") {alias} ({names})")]), scope)
    }

    /// A call that returns a few rows.
    pub fn set_returning(&self, scope: &Scope) -> (Piece, &'static Class) {
        let argument = |class: &str| self.expression(Class::named(class), &scope.without_subqueries(), 1);
        let (call, class) = match self.dice.below(6) {
            0 => (all!["unnest(", argument("Integers"), ")"], "Integer"),
            1 => (all!["unnest(", argument("Texts"), ")"], "Text"),
            2 => (all!["regexp_split_to_table(left(", argument("Text"), ", 3), '')"], "Text"),
            3 => (all!["jsonb_array_elements(jsonb_build_array(", argument("Jsonb"), ", 1))"], "Jsonb"),
            _ => (all!["generate_series(0, ", argument("Integer"), " % 4)"], "Integer"),
        };
        (call, Class::named(class))
    }

    fn function(&self, outer: &Scope) -> (Piece, Scope) {
        let (alias, (call, class)) = (self.name("x"), self.set_returning(outer));
        let columns = [class, Class::named("Integer")].map(|class| Value { text: self.name("o"), class, of: None });
        let call = if self.dice.chance(0.2) { all!["rows from (", call, ")"] } else { call };
        let piece = all![call, format!(" with ordinality {alias} ({}, {})", columns[0].text, columns[1].text)];
        (marked(piece), Scope::of_relation(&alias, &alias, columns.to_vec(), 4))
    }

    fn join(&self, outer: &Scope, depth: u32) -> (Piece, Scope) {
        let (left_piece, left) = if self.dice.chance(0.25) { self.relation(outer, depth - 1) } else { self.single_relation(outer, depth) };
        let kind = self.dice.pick(&[
            " join ",
            " join ",
            " left join ",
            " left join ",
            " left join ",
            " right join ",
            " full join ",
            " full join ",
        ]);
        let repeated = Scope { size: outer.size.saturating_mul(left.size), ..outer.clone() };
        if let Some(joined) = self.key_join(&left, kind, &repeated).filter(|_| outer.size == 1) {
            return (marked(all![left_piece, joined.0]), joined.1);
        }
        let is_lateral = matches!(kind, " join " | " left join ") && self.dice.chance(0.25);
        let (right_piece, right) = match is_lateral {
            true if self.dice.chance(0.3) => self.function(&left.with(outer)),
            true => self.derived(self.query(&left.with(outer), depth - 1)),
            false => self.single_relation(&repeated, depth),
        };
        let condition = match kind {
            _ if self.dice.chance(0.12) => self.dice.pick(&["true", "false"]).into(),
            // PostgreSQL needs an equality for a full join.
            " full join " => self.equality(&left, &right).unwrap_or_else(|| "false".into()),
            _ => self.join_condition(&Scope { size: repeated.size, ..left.clone() }, &right, depth - 1),
        };
        let mut scope = left.with(&right);
        scope.size += 1;
        (marked(all![left_piece, kind, if is_lateral { "lateral " } else { "" }, right_piece, " on ", condition]), scope)
    }

    /// A join to a table's `id`, which keeps the result small however large both sides are.
    fn key_join(&self, left: &Scope, kind: &str, repeated: &Scope) -> Option<(Piece, Scope)> {
        if !self.dice.chance(if repeated.size > 100 { 0.6 } else { 0.15 }) {
            return None;
        }
        let (piece, right) = self.scan(&self.table(u64::MAX)?);
        let column = self.dice.among(left.values.iter().filter(|value| Class::named("Decimal").accepts(value.class)))?;
        let id = right.unique.as_deref()?;
        let using = left.rows.len() == 1 && column.text.ends_with(".id") && id.ends_with(".id");
        let condition = if using { " using (id)".to_owned() } else { format!(" on {} = {id}", column.text) };
        Some((all![kind, piece, condition], Scope { size: left.size + right.size, ..left.with(&right) }))
    }

    /// A column of each side, often of different types.
    fn equality(&self, left: &Scope, right: &Scope) -> Option<Piece> {
        let pairs = left.values.iter().flat_map(|first| right.values.iter().map(move |second| (first, second)));
        let fits = |(first, second): &(&Value, &Value)| {
            first.class.is_comparable() && (first.class.accepts(second.class) || second.class.accepts(first.class))
        };
        self.dice.among(pairs.filter(fits)).map(|(first, second)| format!("{} = {}", first.text, second.text).into())
    }

    /// A condition between two scopes, for `ON` and for correlated subqueries.
    pub fn join_condition(&self, left: &Scope, right: &Scope, depth: u32) -> Piece {
        let both = left.with(right);
        let integer = Class::named("Integer");
        let main = match (self.dice.below(10), &right.unique) {
            (0..=3, Some(key)) => {
                // The key equals an expression that may or may not depend on the key's own row.
                let operand = |scope: &Scope| all![self.expression(integer, scope, 0), " % 100"];
                let own = self.perhaps(0.6, || all![self.dice.pick(&[" + ", " - "]), operand(right)]);
                Some(all![key.as_str(), " = ", operand(left), own])
            }
            (0..=7, _) => self.equality(left, right),
            _ => None,
        };
        let Some(main) = main else { return self.condition(&both, depth) };
        let more = self.perhaps(0.25, || all![self.dice.pick(&[" and ", " and ", " or "]), self.condition(&both, depth)]);
        typed(Class::named("Bool"), all!["(", main, more, ")"])
    }
}
