//! `INSERT`, `UPDATE`, `DELETE`, `MERGE` and writes under `WITH` (D6).

use super::generator::{Generator, Scope, WORK_MAX};
use super::query::checksum;
use super::relation::table_scope;
use super::schema::{Column, Table};
use crate::random::piece::{Piece, all};

/// Above the `id` of every row that a schema starts with.
const FIRST_NEW_ID: u64 = 100_000;

/// The table that a statement writes, and the statement's place in its script.
#[derive(Clone, Copy)]
pub struct Target<'t> {
    pub table: &'t Table,
    pub step: u32,
}

impl Target<'_> {
    /// Added to an existing `id`, this gives one that no earlier step can have written.
    fn id_offset(self) -> u64 {
        FIRST_NEW_ID << self.step
    }
}

/// A query for all rows of a table.
pub fn contents(table: &Table) -> Piece {
    let query = format!("select * from {}", table.name);
    if table.size() > 300 { checksum(query) } else { query.into() }
}

impl Generator<'_> {
    pub fn write(&self, target: Target, depth: u32) -> Piece {
        let alias = self.name("x");
        let scope = table_scope(target.table, &alias);
        let statement = match self.dice.below(12) {
            0 | 1 => return self.merge(target, depth),
            2..=4 => return self.chained_writes(target, depth),
            5..=7 => all![self.update(target, &alias, &scope, depth), self.selection(" from ", &scope, depth)],
            8 | 9 => all![format!("delete from {} {alias}", target.table.name), self.selection(" using ", &scope, depth)],
            _ => self.insert(target, &alias, &scope, depth),
        };
        let returned = || match self.dice.below(3) {
            0 => format!("{alias}.*").into(),
            1 => "1".into(),
            _ => Piece::List(self.outputs(&scope.without_subqueries(), 1).into_iter().map(|output| output.0).collect(), ", "),
        };
        all![statement, self.perhaps(if scope.size > 300 { 0.0 } else { 0.4 }, || all![" returning ", returned()])]
    }

    /// A value that the column's type can hold.
    pub fn assigned(&self, column: &Column, scope: &Scope, depth: u32) -> Piece {
        let same_type = self.dice.among(scope.values.iter().filter(|value| value.of == Some(column.of)));
        match (self.dice.below(3), same_type) {
            (0, Some(value)) => value.text.as_str().into(),
            (1, _) if column.of.holds_its_class() && !column.options.contains("not null") => {
                self.expression(column.of.class(), scope, depth)
            }
            _ => format!("{}::{}", column.value(&self.dice), column.of.name).into(),
        }
    }

    fn assignments(&self, table: &Table, scope: &Scope, depth: u32) -> Vec<Piece> {
        let others: Vec<&Column> = table.columns.iter().filter(|column| column.name != "id").collect();
        let first = self.dice.below(others.len() as u64) as usize;
        let chosen = others.iter().cycle().skip(first).take(1 + self.dice.below(2) as usize);
        chosen.map(|column| all![column.name.as_str(), " = ", self.assigned(column, scope, depth)]).collect()
    }

    /// `UPDATE … SET`, with values that depend on the updated row alone.
    fn update(&self, target: Target, alias: &str, scope: &Scope, depth: u32) -> Piece {
        let mut assignments = self.assignments(target.table, scope, depth);
        assignments.extend(self.dice.chance(0.15).then(|| Piece::from(format!("id = {alias}.id + {}", target.id_offset()))));
        all![format!("update {} {alias} set ", target.table.name), Piece::List(assignments, ", ")]
    }

    /// The clauses that choose the rows to update or delete.
    fn selection(&self, keyword: &str, scope: &Scope, depth: u32) -> Piece {
        match self.dice.below(10) {
            0 if scope.size <= 3_000 => "".into(),
            1 | 4 if scope.size <= 3_000 => self.dice.pick(&[" where true", " where 1 = 1"]).into(),
            2 | 3 if scope.size <= WORK_MAX / 20 => {
                let (from, other) = self.relation(&Scope { size: scope.size, ..Scope::default() }, 0);
                all![keyword, from, " where ", self.join_condition(&other, scope, depth)]
            }
            _ => all![" where ", self.few_rows(scope, depth)],
        }
    }

    /// A condition that leaves at most some hundred rows.
    fn few_rows(&self, scope: &Scope, depth: u32) -> Piece {
        let sample = if scope.size > 300 { format!("{} % 97 = 1 and ", scope.total_order()) } else { String::new() };
        all![sample, self.condition(scope, depth)]
    }

    /// A value for each column, in the table's order.
    fn new_row(&self, table: &Table, id: &str, scope: &Scope, depth: u32) -> Piece {
        let mut parts = Vec::new();
        for (n, column) in table.columns.iter().enumerate() {
            parts.push(if n == 0 { "" } else { ", " }.into());
            parts.push(if column.name == "id" { id.into() } else { self.assigned(column, scope, depth) });
        }
        Piece::All(parts)
    }

    fn insert(&self, target: Target, alias: &str, scope: &Scope, depth: u32) -> Piece {
        let table = target.table;
        let is_upsert = table.has_primary_key && self.dice.chance(0.6);
        let offset = if is_upsert { self.dice.below(4) } else { target.id_offset() };
        let rows = match self.table(300).filter(|_| self.dice.chance(0.5)) {
            Some(source) => {
                let (from, source) = self.scan(&source);
                let id = format!("{} + {offset}", source.total_order());
                all!["select ", self.new_row(table, &id, &source, depth), " from ", from, " where ", self.condition(&source, depth)]
            }
            None => {
                let row = |n: u64| all!["(", self.new_row(table, &(n + offset).to_string(), &Scope::default(), 0), ")"];
                all!["values ", Piece::List((1..=1 + self.dice.below(3)).map(row).collect(), ", ")]
            }
        };
        let conflict = if is_upsert { self.on_conflict(table, scope) } else { "".into() };
        all![format!("insert into {} as {alias} ", table.name), rows, conflict]
    }

    fn on_conflict(&self, table: &Table, scope: &Scope) -> Piece {
        if self.dice.chance(0.25) {
            return " on conflict do nothing".into();
        }
        let both = scope.with(&table_scope(table, "excluded")).without_subqueries();
        let condition = || self.row_comparison(&both, 0).filter(|_| self.dice.chance(0.5)).unwrap_or_else(|| self.condition(&both, 1));
        let filter = self.perhaps(0.6, || all![" where ", condition()]);
        all![" on conflict (id) do update set ", Piece::List(self.assignments(table, &both, 1), ", "), filter]
    }

    fn merge(&self, target: Target, depth: u32) -> Piece {
        let (table, alias) = (target.table, self.name("x"));
        let (from, source) = self.scan(&self.table(300).expect("every schema has small tables"));
        let (scope, source) = (table_scope(table, &alias), source.without_subqueries());
        let (both, id) = (scope.with(&source), source.total_order());
        // With the remainder several source rows match one row, which is an error in any order if two of them act.
        let key = format!("{id}{}", self.dice.pick(&["", "", " + 3", " * 2", " % 4"]));
        let guard = |scope: &Scope| self.perhaps(0.5, || all![" and ", self.condition(scope, depth)]);
        let update = all![" then update set ", Piece::List(self.assignments(table, &both, depth), ", ")];
        let row = self.new_row(table, &format!("{id} + {}", target.id_offset()), &source, depth);
        let mut clauses = vec![
            all![" when matched and ", self.condition(&both, depth), self.dice.pick(&[" then delete", " then do nothing"])],
            all![" when matched", guard(&both), update],
            all![" when not matched", guard(&source), " then insert values (", row, ")"],
        ];
        if self.dice.chance(0.6) {
            clauses.remove(self.dice.below(3) as usize);
        }
        all![format!("merge into {} {alias} using ", table.name), from, format!(" on {alias}.id = {key}"), Piece::List(clauses, "")]
    }

    /// A write under `WITH`, and a statement that reads or writes exactly the rows that it returned.
    fn chained_writes(&self, target: Target, depth: u32) -> Piece {
        let (table, name) = (target.table, self.name("w"));
        let [first, second] = [(); 2].map(|()| self.name("x"));
        let (scope, again) = (table_scope(table, &first), table_scope(table, &second));
        let set = |scope: &Scope| Piece::List(self.assignments(table, scope, depth), ", ");
        let deletes = self.dice.chance(0.35);
        let start: Piece = if deletes {
            format!("delete from {} {first}", table.name).into()
        } else {
            all![format!("update {} {first} set ", table.name), set(&scope)]
        };
        let returned = format!(" where {second}.id in (select id from {name})");
        let main = match self.dice.below(5) {
            0 => format!("delete from {} {second}{returned}", table.name).into(),
            1 if deletes => format!("insert into {} select * from {name}", table.name).into(),
            1 if table.has_primary_key => {
                all![format!("insert into {} as {second} select * from {name} on conflict (id) do update set ", table.name), set(&again)]
            }
            2 => format!("select * from {name} join {} using (id)", table.name).into(),
            _ => all![format!("update {} {second} set ", table.name), set(&again), returned],
        };
        all!["with ", name, " as (", start, " where ", self.few_rows(&scope, depth), " returning *) ", main]
    }
}
