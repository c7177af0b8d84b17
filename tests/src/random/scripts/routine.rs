//! Functions, procedures and triggers whose bodies come from the same grammar as plain statements.
//!
//! A trigger's log is read as a multiset, so the order in which a statement meets its rows does not matter (D4).

use super::generator::{Generator, Scope, Value};
use super::relation::table_scope;
use super::schema::{Column, Table};
use super::types::Type;
use super::write::{Target, contents};
use crate::random::piece::{Piece, all};

/// The parameters of a routine, and the scope in which its body sees them.
struct Parameters {
    types: Vec<&'static Type>,
    declaration: String,
    scope: Scope,
}

impl Generator<'_> {
    /// A routine, and statements that use it.
    pub fn routine(&self) -> Piece {
        let table = self.small_table();
        match self.dice.below(5) {
            0..=2 => self.scalar_function(&table),
            3 => self.set_function(&table),
            _ => self.writing_routine(&table),
        }
    }

    /// Parameters for which the rows of `caller` have values.
    fn parameters(&self, caller: &Table) -> Parameters {
        let types = self.some(3, || self.dice.pick(&caller.columns).of);
        let values: Vec<Value> = types.iter().map(|of| Value { text: self.name("arg"), class: of.class(), of: Some(of) }).collect();
        let declaration: Vec<String> = values.iter().zip(&types).map(|(value, of)| format!("{} {}", value.text, of.name)).collect();
        Parameters {
            types,
            declaration: declaration.join(", "),
            scope: Scope { values, size: caller.size().max(1) * 4, ..Scope::default() },
        }
    }

    fn call(&self, parameters: &Parameters, scope: &Scope) -> String {
        let argument = |of: &&'static Type| match self.dice.among(scope.values.iter().filter(|value| value.of == Some(*of))) {
            Some(value) if self.dice.chance(0.8) => value.text.clone(),
            _ => format!("({})::{}", of.literal(self.dice.value(of)), of.name),
        };
        format!("s.f({})", parameters.types.iter().map(argument).collect::<Vec<_>>().join(", "))
    }

    fn routine_options(&self) -> String {
        let volatility = self.dice.pick(&["stable", "stable", "volatile"]);
        format!("{volatility}{}{}", self.dice.pick(&["", "", " strict"]), self.dice.pick(&["", "", "", " security definer"]))
    }

    /// One body in each of the forms that are inlined, bound at creation, or interpreted.
    fn scalar_function(&self, table: &Table) -> Piece {
        let parameters = self.parameters(table);
        let result = self.dice.among(self.schema.types.iter().copied().filter(|of| of.holds_its_class())).unwrap_or(Type::named("text"));
        let value = || all!["(", self.expression(result.class(), &parameters.scope, 1), format!(")::{}", result.name)];
        let body = match self.dice.below(6) {
            0 | 1 => all!["language sql as $f$ select ", value(), " $f$"],
            2 => all!["return ", value()],
            3 => all!["begin atomic select ", value(), "; end"],
            4 => all!["language plpgsql as $f$ begin return ", value(), "; end $f$"],
            _ => {
                let start = all![format!("language plpgsql as $f$ declare kept {} := ", result.name), value(), "; begin if ("];
                let branch = all![self.condition(&parameters.scope, 1), ") then select ", value(), " into kept; end if;"];
                all![start, branch, " return kept; end $f$"]
            }
        };
        let create = format!("create function f({}) returns {} {} ", parameters.declaration, result.name, self.routine_options());
        let (from, mut scope) = self.scan(table);
        let call = Value { text: self.call(&parameters, &scope), class: result.class(), of: Some(result) };
        let select = format!("\nselect {}, {}, ", scope.total_order(), call.text);
        scope.values.extend([call.clone(), call]);
        let scope = scope.without_subqueries();
        all![create, body, select, self.expression(result.class(), &scope, 1), " from ", from, " where ", self.condition(&scope, 1)]
    }

    fn set_function(&self, caller: &Table) -> Piece {
        let (parameters, table) = (self.parameters(caller), self.table(20).expect("every schema has small tables"));
        let inner = table_scope(&table, &self.name("x"));
        let condition = self.condition(&inner.with(&parameters.scope).without_subqueries(), 1);
        let query = all![format!("select * from {} {} where ", table.name, inner.rows[0].alias), condition];
        let body = match self.dice.below(3) {
            0 => all!["language sql as $f$ ", query, " $f$"],
            1 => all!["language plpgsql as $f$ begin return query ", query, "; end $f$"],
            _ => {
                let start = format!("language plpgsql as $f$ declare found_row {}; begin for found_row in ", table.name);
                all![start, query, " loop return next found_row; end loop; end $f$"]
            }
        };
        let create = format!("create function f({}) returns setof {} {} ", parameters.declaration, table.name, self.routine_options());
        let (from, scope) = self.scan(caller);
        let (id, call) = (scope.total_order(), self.call(&parameters, &scope));
        let select = match self.dice.below(3) {
            0 => all![format!("select {id}, {call} from "), from],
            1 => all![format!("select {id}, r.* from "), from, format!(", {call} r")],
            _ => all![format!("select {id}, r from "), from, format!(" left join {call} r on r.id <> {id}")],
        };
        all![create, body, "\n", select]
    }

    fn writing_routine(&self, table: &Table) -> Piece {
        let write = |step: u32| self.write(Target { table, step }, 1);
        let body = match self.dice.below(3) {
            0 => all!["language sql as $f$ ", write(0), "; ", write(1), "; select null $f$"],
            1 => all!["begin atomic ", write(0), "; ", write(1), "; select null; end"],
            _ => {
                let undone = self.perhaps(0.5, || " raise sqlstate 'U0001';".into());
                let handled = all![" begin execute $q$", write(1), "$q$;", undone, " exception when sqlstate 'U0001' then null; end;"];
                all!["language plpgsql as $f$ begin execute $q$", write(0), "$q$;", handled, " end $f$"]
            }
        };
        all!["create procedure f() ", body, "\ncall f()\n", contents(table)]
    }

    /// Triggers that log, change and skip rows, then writes that fire them.
    pub fn triggers(&self) -> Piece {
        let table = self.small_table();
        let mut script = self.some(4, || self.trigger(&table));
        script.extend((0..=self.dice.below(2) as u32).map(|step| self.write(Target { table: &table, step }, 1)));
        script.extend([contents(&table), "table log".into()]);
        all!["create table log (name text, operation text, before text, after text)\n", Piece::List(script, "\n")]
    }

    fn trigger(&self, table: &Table) -> Piece {
        let (name, event) = (self.name("g"), self.dice.pick(&["insert", "update", "update", "delete"]));
        let version = if event == "delete" { "old" } else { "new" };
        // A partition's own rows have its own column order, so the rows are used by column.
        let row = Scope { rows: Vec::new(), ..table_scope(table, version).without_subqueries() };
        let log = "insert into log select tg_name, tg_op, ";
        let when = self.perhaps(0.4, || all![" when (", self.condition(&row, 1), ")"]);
        let on = format!("{event} on {}", table.name);
        let (timing, body) = match self.dice.below(5) {
            0 if event != "delete" => {
                // The key of a partition stays, since a BEFORE trigger cannot move a row.
                let column = self.dice.among(table.columns[1..].iter().filter(|column| !table.is_partitioned_by(column)));
                let change = |column: &Column| all![format!("new.{} := ", column.name), self.assigned(column, &row, 1), "; "];
                (all![format!("before {on} for each row"), when], all![column.map_or("".into(), change), "return new;"])
            }
            1 => {
                let skip = all!["if (", self.condition(&row, 1), format!(") then return null; end if; return {version};")];
                (all![format!("before {on} for each row"), when], skip)
            }
            2 => {
                let timing = format!("after {on} referencing {version} table as changed for each statement");
                (timing.into(), format!("{log}null, to_jsonb(changed)::text from changed; return null;").into())
            }
            3 => (format!("{} {on}", self.dice.pick(&["before", "after"])).into(), format!("{log}null, null; return null;").into()),
            _ => (all![format!("after {on} for each row"), when], format!("{log}to_jsonb(old), to_jsonb(new); return null;").into()),
        };
        let function = all![format!("create function {name}() returns trigger language plpgsql as $f$ begin "), body, " end $f$"];
        all![function, format!("\ncreate trigger {name} "), timing, format!(" execute function {name}()")]
    }
}
