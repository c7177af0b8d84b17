//! `pg_get_indexdef`, `pg_get_constraintdef`, `pg_get_viewdef`, `pg_get_functiondef`, ….
//!
//! A name of a function ending in `_ext` is its pretty form: fewer parentheses, names qualified only where they must be.

use super::fixed::{self, ProcRow};
use super::view::{Class, Constraint, View, column_name, shown_columns};
use super::{extension_classes, query, user_types};
use crate::catalog::collation;
use crate::catalog::descriptor::*;
use crate::catalog::types::references::shown_query;
use crate::functions::{FunctionBody, FunctionDef, Volatility, function_by_oid, ordered_set_direct_arguments, quote_ident, quote_literal};
use crate::types::{DataType, Datum};

/// The text that `what` gives for an object, `None` if there is no such object.
pub(crate) fn definition(view: &View, what: &str, oid: Oid, column: i32) -> Option<String> {
    let (what, pretty) = match what.strip_suffix("_ext") {
        Some(plain) => (plain, true),
        None => (what, false),
    };
    match what {
        "pg_get_indexdef" => match view.class(oid)? {
            Class::Index(relation, table, index) => index_definition(view, relation, table, index, column, pretty),
            _ => None,
        },
        "pg_get_triggerdef" => super::triggers::definition(view, oid, pretty),
        "pg_get_constraintdef" => {
            let Some((_, table, constraint)) = view.constraint(oid) else {
                let other =
                    user_types::constraint_definition(view, oid, pretty).or_else(|| super::triggers::constraint_definition(view, oid));
                return other.or_else(|| super::not_null::constraint_definition(view, oid));
            };
            Some(constraint_definition(view, table, constraint, pretty))
        }
        "pg_get_viewdef" => match view.class(oid)? {
            Class::Relation(r) => view_definition(view, r, pretty),
            _ => None,
        },
        "pg_get_ruledef" => match view.class(oid)? {
            Class::Relation(r) => {
                let name = view.qualified_name(&Class::Relation(r));
                let query = view_definition(view, r, pretty)?;
                Some(format!("CREATE RULE \"_RETURN\" AS\n    ON SELECT TO {name} DO INSTEAD {query}"))
            }
            _ => None,
        },
        "pg_get_functiondef" => view.routine(oid).map_or_else(|| function_definition(oid), |routine| view.routine_definition(routine)),
        _ => None,
    }
}

/// The query of a view or materialized view as PostgreSQL prints it: ` SELECT …;`.
pub(crate) fn view_definition(view: &View, relation: &RelationDescriptor, pretty: bool) -> Option<String> {
    let query = match (&relation.kind, &relation.materialized) {
        (RelationKind::View(v), _) => &v.query,
        (_, Some(materialized)) => &materialized.query,
        _ => return None,
    };
    let names: Vec<String> = shown_columns(relation).into_iter().map(|c| c.name).collect();
    let calls = super::view_usage::extension_calls(view, query);
    // The printer finds the operator of an extension only where it knows the types of the operands.
    let printed = query::printed(view, query, &names, pretty).filter(|text| text.matches("OPERATOR(").count() >= calls.operators());
    let printed = printed.or_else(|| query::as_written(view, query, &names, &calls));
    Some(printed.map_or_else(|| stored_query(query), |text| text + ";"))
}

/// A query in the catalog's own words.
fn stored_query(query: &str) -> String {
    format!(" {};", shown_query(query.trim().trim_end_matches(';')))
}

/// `CREATE INDEX …`, or the definition of one column, from 1.
pub(crate) fn index_definition(
    view: &View,
    relation: &RelationDescriptor,
    table: &TableDescriptor,
    index: &IndexDescriptor,
    column: i32,
    pretty: bool,
) -> Option<String> {
    if column != 0 {
        let found = index.keys.iter().map(|k| k.column).chain(index.included()).zip(1..).find(|(_, position)| *position == column);
        return Some(found.map(|(id, _)| key_text(view, table, id, pretty)).unwrap_or_default());
    }
    let class = Class::Relation(relation);
    let name = if pretty && view.is_visible(&class, relation.id) { quote_ident(&relation.name) } else { view.qualified_name(&class) };
    let keys = shown_keys(view, table, index, pretty, None);
    let method = index.method.as_deref().unwrap_or("btree");
    let unique =
        if index.unique || index.without_overlaps || index.deferrable.is_some() && index.exclusion.is_none() { "UNIQUE " } else { "" };
    // Partitions say themselves which of their indexes belong to it.
    let only = if relation.partitioned.is_some() { "ONLY " } else { "" };
    let text = format!("CREATE {unique}INDEX {} ON {only}{name} USING {method} ({keys})", quote_ident(&index.name));
    let predicate = index.predicate.as_ref().map(|predicate| view.print(&table.columns, pretty, |p| p.expression(predicate)));
    Some(text + &rest_of_index(table, index) + &predicate.map(|text| format!(" WHERE {text}")).unwrap_or_default())
}

/// The keys of an index, each with the operator of its exclusion constraint if there is one.
fn shown_keys(view: &View, table: &TableDescriptor, index: &IndexDescriptor, pretty: bool, exclusion: Option<&Exclusion>) -> String {
    let keys = index.keys.iter().zip(0..).map(|(k, place)| {
        let order = match (k.descending, k.nulls_first) {
            (false, false) => "",
            (false, true) => " NULLS FIRST",
            (true, true) => " DESC",
            (true, false) => " DESC NULLS LAST",
        };
        let collation = index.collations.get(&place).map(|c| format!(" COLLATE {}", collation::shown_name(c))).unwrap_or_default();
        let class = index
            .classes
            .get(&place)
            .map(|c| format!(" {}", extension_classes::shown_name(view, index.method.as_deref(), c)))
            .unwrap_or_default();
        let operator = exclusion.and_then(|e| e.operators.get(place as usize)).map(|(symbol, _)| format!(" WITH {symbol}"));
        key_text(view, table, k.column, pretty) + &collation + &class + order + &operator.unwrap_or_default()
    });
    keys.collect::<Vec<String>>().join(", ")
}

/// What stands between the keys of an index and its predicate.
fn rest_of_index(table: &TableDescriptor, index: &IndexDescriptor) -> String {
    let mut text = include(table, index);
    if index.nulls_not_distinct {
        text += " NULLS NOT DISTINCT";
    }
    if !index.options.is_empty() {
        let value = |value: &String| if quote_ident(value) == *value { value.clone() } else { quote_literal(value) };
        let options: Vec<String> = index.options.iter().map(|(name, set)| format!("{name}={}", value(set))).collect();
        text += &format!(" WITH ({})", options.join(", "));
    }
    text
}

/// A key of an index: a column's name, or an expression.
pub(super) fn key_text(view: &View, table: &TableDescriptor, id: u32, pretty: bool) -> String {
    let Some(column) = table.column(id).filter(|c| c.index_expression) else { return column_name(table, id) };
    let text = column.generated.as_deref().unwrap_or_default();
    view.print(&table.columns, pretty, |p| p.key(text))
}

fn include(table: &TableDescriptor, index: &IndexDescriptor) -> String {
    let included: Vec<u32> = index.included().collect();
    if included.is_empty() { String::new() } else { format!(" INCLUDE ({})", names(table, &included)) }
}

fn names(table: &TableDescriptor, ids: &[u32]) -> String {
    ids.iter().map(|id| column_name(table, *id)).collect::<Vec<_>>().join(", ")
}

/// The action's keywords.
pub(crate) fn action_words(action: ReferentialAction) -> &'static str {
    match action {
        ReferentialAction::NoAction => "NO ACTION",
        ReferentialAction::Restrict => "RESTRICT",
        ReferentialAction::Cascade => "CASCADE",
        ReferentialAction::SetNull => "SET NULL",
        ReferentialAction::SetDefault => "SET DEFAULT",
    }
}

/// When the constraint of an index is looked at.
fn timing(index: &IndexDescriptor) -> &'static str {
    match index.deferrable {
        Some(Deferrable { initially_deferred: true }) => " DEFERRABLE INITIALLY DEFERRED",
        Some(_) => " DEFERRABLE",
        None => "",
    }
}

/// What stands after `CONSTRAINT name`.
pub(crate) fn constraint_definition(view: &View, table: &TableDescriptor, constraint: Constraint<'_>, pretty: bool) -> String {
    match constraint {
        Constraint::Key(_, index, _) if index.exclusion.is_some() && !index.without_overlaps => {
            let method = index.method.as_deref().unwrap_or("btree");
            let keys = shown_keys(view, table, index, pretty, index.exclusion.as_ref());
            let predicate = index.predicate.as_ref().map(|predicate| view.print(&table.columns, pretty, |p| p.expression(predicate)));
            let predicate = predicate.map(|text| format!(" WHERE ({text})")).unwrap_or_default();
            format!("EXCLUDE USING {method} ({keys}){}{predicate}{}", rest_of_index(table, index), timing(index))
        }
        Constraint::Key(_, index, primary) => {
            let keys: Vec<u32> = index.keys.iter().map(|k| k.column).collect();
            let kind = match (primary, index.nulls_not_distinct) {
                (true, _) => "PRIMARY KEY",
                (false, true) => "UNIQUE NULLS NOT DISTINCT",
                (false, false) => "UNIQUE",
            };
            let overlaps = if index.without_overlaps { " WITHOUT OVERLAPS" } else { "" };
            format!("{kind} ({}{overlaps}){}{}", names(table, &keys), include(table, index), timing(index))
        }
        Constraint::Check(check) => {
            let text = check_clause(view, table, check, pretty);
            let relation = view.constraint(check.oid).map(|(relation, ..)| relation);
            let private = relation.is_some_and(|relation| relation.private_checks.contains(&check.oid));
            let inherit = if private { " NO INHERIT" } else { "" };
            format!("CHECK ({text}){inherit}{}", validity(relation.is_none_or(|relation| relation.is_enforced(check.oid)), check.validated))
        }
        Constraint::Foreign(key) => {
            let referenced = view.catalog.relations.get(&key.referenced_table).map(|r| view.shown(r));
            let target = view.shown_name(key.referenced_table).unwrap_or_default();
            let options = view.constraint(key.oid).map(|(relation, ..)| relation.options_of_key(key.oid)).unwrap_or_default();
            let listed = |table: &TableDescriptor, ids: &[u32]| match ids.split_last().filter(|_| options.period) {
                Some((period, rest)) => format!("{}, PERIOD {}", names(table, rest), column_name(table, *period)),
                None => names(table, ids),
            };
            let columns = referenced.and_then(|r| r.table()).map(|t| listed(t, &key.referenced_columns)).unwrap_or_default();
            let mut text = format!("FOREIGN KEY ({}) REFERENCES {target}({columns})", listed(table, &key.columns));
            if key.match_full {
                text += " MATCH FULL";
            }
            for (event, action) in [("UPDATE", key.on_update), ("DELETE", key.on_delete)] {
                if action != ReferentialAction::NoAction {
                    text += &format!(" ON {event} {}", action_words(action));
                }
            }
            if let Some(set) = view.constraint(key.oid).and_then(|(relation, ..)| relation.set_on_delete.get(&key.oid)) {
                text += &format!(" ({})", names(table, set));
            }
            for (there, words) in [(key.deferrable, " DEFERRABLE"), (key.initially_deferred, " INITIALLY DEFERRED")] {
                if there {
                    text += words;
                }
            }
            text + validity(!options.not_enforced, key.validated)
        }
    }
}

fn validity(is_enforced: bool, is_validated: bool) -> &'static str {
    match (is_enforced, is_validated) {
        (false, _) => " NOT ENFORCED",
        (true, false) => " NOT VALID",
        (true, true) => "",
    }
}

/// The expression of a CHECK.
pub(crate) fn check_clause(view: &View, table: &TableDescriptor, check: &CheckDescriptor, pretty: bool) -> String {
    view.print(&table.columns, pretty, |p| p.expression(&check.expression))
}

/// A function's arguments as `pg_proc` has them: mode, name, type.
fn arguments_of(def: Option<&FunctionDef>, row: Option<&ProcRow>) -> Vec<(u8, String, DataType)> {
    let items = |d: &Datum| match d {
        Datum::Array(a) => a.elements.clone(),
        _ => vec![],
    };
    let Some(row) = row else {
        let Some(def) = def else { return vec![] };
        let last = def.args.len().saturating_sub(1);
        return def
            .args
            .iter()
            .enumerate()
            .map(|(i, ty)| (if def.variadic && i == last { b'v' } else { b'i' }, String::new(), *ty))
            .collect();
    };
    let [input, all, modes, names] = [12, 13, 14, 15].map(|i| row.cells.get(i).map(items).unwrap_or_default());
    let variadic = row.cells.get(2).and_then(Datum::as_oid).unwrap_or(0) != 0;
    let types = if all.is_empty() { &input } else { &all };
    let mode = |i: usize| match modes.get(i) {
        Some(Datum::Char(c)) => *c,
        _ if variadic && i + 1 == types.len() => b'v',
        _ => b'i',
    };
    let name = |i: usize| names.get(i).and_then(Datum::as_str).unwrap_or_default().to_owned();
    types.iter().enumerate().map(|(i, ty)| (mode(i), name(i), DataType(ty.as_oid().unwrap_or(0)))).collect()
}

fn print_argument((mode, name, ty): &(u8, String, DataType)) -> String {
    let mode = match mode {
        b'o' => "OUT ",
        b'b' => "INOUT ",
        b'v' => "VARIADIC ",
        _ => "",
    };
    let name = if name.is_empty() { String::new() } else { format!("{} ", quote_ident(name)) };
    format!("{mode}{name}{}", ty.name())
}

/// `pg_get_function_arguments` and `pg_get_function_identity_arguments`.
pub(crate) fn function_arguments(oid: Oid, identity: bool) -> Option<String> {
    let (def, row) = (function_by_oid(oid), fixed::procs().get(&oid).copied());
    if def.is_none() && row.is_none() {
        return None;
    }
    if let Some(text) = row.and_then(|r| r.arguments.as_ref()).filter(|_| !identity) {
        return Some(text.clone());
    }
    let args: Vec<String> = arguments_of(def, row).iter().filter(|(mode, ..)| *mode != b't').map(print_argument).collect();
    Some(match def.and_then(ordered_set_direct_arguments) {
        Some(direct) if direct <= args.len() => {
            let (direct, ordered) = args.split_at(direct);
            let blank = if direct.is_empty() { "" } else { " " };
            format!("{}{blank}ORDER BY {}", direct.join(", "), ordered.join(", "))
        }
        _ => args.join(", "),
    })
}

/// `pg_get_function_arg_default`: the default of the argument with a number, from 1.
pub(crate) fn argument_default(oid: Oid, number: i64) -> Option<String> {
    let arguments = fixed::procs().get(&oid)?.arguments.as_ref()?;
    let argument = arguments.split(", ").nth(usize::try_from(number).ok()?.checked_sub(1)?)?;
    argument.split_once(" DEFAULT ").map(|(_, default)| default.to_owned())
}

/// `pg_get_function_result`.
pub(crate) fn function_result(oid: Oid) -> Option<String> {
    let (def, row) = (function_by_oid(oid), fixed::procs().get(&oid).copied());
    let returns = match (row, def) {
        (Some(row), _) => DataType(row.cells.get(11)?.as_oid()?),
        (None, Some(def)) => def.returns,
        (None, None) => return None,
    };
    let set = match row {
        Some(row) => row.cells.get(7).and_then(Datum::as_bool).unwrap_or(false),
        None => def.is_some_and(|d| matches!(d.body, FunctionBody::Set { .. })),
    };
    let table: Vec<String> = arguments_of(def, row).iter().filter(|(mode, ..)| *mode == b't').map(print_argument).collect();
    Some(match (set, table.is_empty()) {
        (_, false) => format!("TABLE({})", table.join(", ")),
        (true, true) => format!("SETOF {}", returns.name()),
        (false, true) => returns.name(),
    })
}

/// `CREATE FUNCTION` of a built-in function.
fn function_definition(oid: Oid) -> Option<String> {
    let (def, row) = (function_by_oid(oid), fixed::procs().get(&oid).copied());
    if def.is_some_and(|d| matches!(d.body, FunctionBody::Aggregate { .. })) {
        return None;
    }
    let flag = |i: usize, c: u8| row.is_some_and(|r| matches!(r.cells.get(i), Some(Datum::Char(x)) if *x == c));
    let name = fixed::proc_name(oid)?;
    let volatility = match def.map(|d| d.volatility) {
        Some(Volatility::Immutable) => " IMMUTABLE",
        Some(Volatility::Stable) => " STABLE",
        None if flag(8, b'i') => " IMMUTABLE",
        None if flag(8, b's') => " STABLE",
        _ => "",
    };
    let mut options = String::new();
    options += if matches!(def.map(|d| d.body), Some(FunctionBody::Window)) { " WINDOW" } else { "" };
    options += volatility;
    options += if flag(9, b's') {
        " PARALLEL SAFE"
    } else if flag(9, b'r') {
        " PARALLEL RESTRICTED"
    } else {
        ""
    };
    let strict = row.and_then(|r| r.cells.get(6)?.as_bool()).or(def.map(|d| d.strict)).unwrap_or(false);
    options += if strict { " STRICT" } else { "" };
    if row.and_then(|r| r.cells.get(5)?.as_bool()) == Some(true) {
        options += " LEAKPROOF";
    }
    let source = row.and_then(|r| r.cells.get(16)?.as_str()).unwrap_or(name);
    let options = if options.is_empty() { String::new() } else { format!("{options}\n") };
    Some(format!(
        "CREATE OR REPLACE FUNCTION pg_catalog.{}({})\n RETURNS {}\n LANGUAGE internal\n{options}AS $function${source}$function$\n",
        quote_ident(name),
        function_arguments(oid, false)?,
        function_result(oid)?
    ))
}

/// A function's arguments: mode (`i`, `o`, `b`, `v`, `t`), name, type.
pub(crate) fn arguments(oid: Oid) -> Vec<(u8, String, DataType)> {
    arguments_of(function_by_oid(oid), fixed::procs().get(&oid).copied())
}
