//! Constraints, as the standard divides them.

use crate::catalog::descriptor::*;
use crate::catalog::names::columns_used;
use crate::system_catalog::Cx;
use crate::system_catalog::cells::{Row, row, yes_no};
use crate::system_catalog::definitions::{action_words, constraint_definition};
use crate::system_catalog::view::{Constraint, constraints};
use crate::types::release::Release;

/// `check_clause` of a definition `CHECK (condition) options`. PostgreSQL 18 has only the condition.
pub(super) fn check_clause(definition: &str) -> &str {
    let clause = definition.trim_start_matches("CHECK ");
    let condition = || Some(clause.strip_prefix('(')?.rsplit_once(')')?.0);
    condition().filter(|_| Release::is_18()).unwrap_or(clause)
}

/// Rows of the views of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    match table {
        "table_constraints" => Some(table_constraints(cx)),
        "key_column_usage" => Some(key_column_usage(cx)),
        "constraint_column_usage" => Some(constraint_column_usage(cx)),
        "constraint_table_usage" => Some(constraint_table_usage(cx)),
        "referential_constraints" => Some(referential_constraints(cx)),
        "check_constraints" => Some(check_constraints(cx)),
        _ => None,
    }
}

/// Every constraint with its table. The standard does not know those that exclude.
fn all<'c>(cx: &'c Cx<'_>) -> impl Iterator<Item = (&'c RelationDescriptor, &'c TableDescriptor, Constraint<'c>)> {
    let standard = |c: &Constraint<'_>| !matches!(c, Constraint::Key(_, index, _) if index.exclusion.is_some() && !index.without_overlaps);
    cx.tables().flat_map(move |(r, t)| constraints(t).filter(standard).map(move |c| (r, t, c)))
}

/// NOT NULL is a CHECK to the standard: its made-up name, and its column.
fn not_nulls<'c>(cx: &'c Cx<'_>) -> impl Iterator<Item = (&'c RelationDescriptor, String, &'c ColumnDescriptor)> {
    cx.tables().filter(|(r, _)| r.materialized.is_none()).flat_map(|(r, t)| {
        let named = crate::system_catalog::not_null::shown(&cx.view, r);
        t.columns.iter().filter(|c| c.refuses_null() && !c.hidden).map(move |c| {
            let name = named.iter().find(|own| own.column.id == c.id).map(|own| own.name.clone());
            (r, name.unwrap_or_else(|| format!("{}_{}_{}_not_null", r.schema, r.id, c.id)), c)
        })
    })
}

fn table_constraints(cx: &Cx<'_>) -> Vec<Row> {
    let (database, schema) = (cx.view.database_name(), |r: &RelationDescriptor| cx.view.schema_name(r.schema));
    let listed = all(cx).map(|(r, _, c)| {
        let (kind, deferrable, deferred) = match c {
            Constraint::Key(_, index, primary) => {
                let deferrable = index.deferrable;
                (if primary { "PRIMARY KEY" } else { "UNIQUE" }, deferrable.is_some(), deferrable.is_some_and(|d| d.initially_deferred))
            }
            Constraint::Check(_) => ("CHECK", false, false),
            Constraint::Foreign(f) => ("FOREIGN KEY", f.deferrable, f.initially_deferred),
        };
        let nulls = match c {
            Constraint::Key(_, index, false) => Some(yes_no(!index.nulls_not_distinct)),
            _ => None,
        };
        let (deferrable, deferred) = (yes_no(deferrable), yes_no(deferred));
        row![database, schema(r), c.name(), database, schema(r), &r.name, kind, deferrable, deferred, yes_no(r.is_enforced(c.oid())), nulls]
    });
    let not_null =
        not_nulls(cx).map(|(r, name, _)| row![database, schema(r), name, database, schema(r), &r.name, "CHECK", "NO", "NO", "YES", ()]);
    listed.chain(not_null).collect()
}

fn key_column_usage(cx: &Cx<'_>) -> Vec<Row> {
    let database = cx.view.database_name();
    let mut out = vec![];
    for (r, t, c) in all(cx) {
        let (columns, positions): (Vec<u32>, Vec<Option<i32>>) = match c {
            Constraint::Key(_, index, _) => (index.keys.iter().map(|k| k.column).collect(), vec![]),
            Constraint::Foreign(key) => {
                let index = cx.view.referenced_index(key);
                let at = |column: &u32| index?.keys.iter().position(|k| k.column == *column).map(|i| i as i32 + 1);
                (key.columns.clone(), key.referenced_columns.iter().map(at).collect())
            }
            Constraint::Check(_) => continue,
        };
        for (i, id) in columns.iter().enumerate() {
            let schema = cx.view.schema_name(r.schema);
            let column = t.column(*id).map(|c| c.name.as_str());
            let position = positions.get(i).copied().flatten();
            out.push(row![database, schema, c.name(), database, schema, &r.name, column, i as i32 + 1, position]);
        }
    }
    out
}

fn constraint_column_usage(cx: &Cx<'_>) -> Vec<Row> {
    let database = cx.view.database_name();
    let mut out = vec![];
    for (r, t, c) in all(cx) {
        let referenced = match c {
            Constraint::Foreign(key) => {
                cx.view.catalog.relations.get(&key.referenced_table).map(|r| (cx.view.shown(r), &key.referenced_columns))
            }
            _ => None,
        };
        let (relation, columns) = match (c, referenced) {
            (Constraint::Key(_, index, _), _) => (r, index.keys.iter().map(|k| k.column).collect()),
            (Constraint::Check(check), _) => (r, columns_used(&check.expression, &t.columns)),
            (Constraint::Foreign(_), Some((relation, columns))) => (relation, columns.clone()),
            (Constraint::Foreign(_), None) => continue,
        };
        for column in columns.iter().filter_map(|id| relation.table()?.column(*id)) {
            let schema = cx.view.schema_name(relation.schema);
            out.push(row![database, schema, &relation.name, &column.name, database, cx.view.schema_name(r.schema), c.name()]);
        }
    }
    out
}

fn constraint_table_usage(cx: &Cx<'_>) -> Vec<Row> {
    let database = cx.view.database_name();
    let usage = |(r, _, c): (&RelationDescriptor, &TableDescriptor, Constraint<'_>)| {
        let used = match c {
            Constraint::Key(..) => r,
            Constraint::Foreign(key) => cx.view.catalog.relations.get(&key.referenced_table)?,
            Constraint::Check(_) => return None,
        };
        let schema = cx.view.schema_name(used.schema);
        Some(row![database, schema, &used.name, database, cx.view.schema_name(r.schema), c.name()])
    };
    all(cx).filter_map(usage).collect()
}

fn referential_constraints(cx: &Cx<'_>) -> Vec<Row> {
    let database = cx.view.database_name();
    let mut out = vec![];
    for (r, _, c) in all(cx) {
        let Constraint::Foreign(key) = c else { continue };
        // A unique index without a constraint has no name here.
        let unique = cx.view.referenced_index(key).filter(|i| i.constraint.is_some());
        let schema = cx.view.catalog.relations.get(&key.referenced_table).and_then(|r| cx.view.schema_name(r.schema));
        out.push(row![
            database,
            cx.view.schema_name(r.schema),
            &key.name,
            unique.map(|_| database),
            unique.and(schema),
            unique.map(|i| &i.name),
            if key.match_full { "FULL" } else { "NONE" },
            action_words(key.on_update),
            action_words(key.on_delete)
        ]);
    }
    out
}

fn check_constraints(cx: &Cx<'_>) -> Vec<Row> {
    let database = cx.view.database_name();
    let checks = all(cx).filter(|(.., c)| matches!(c, Constraint::Check(_))).map(|(r, t, c)| {
        row![database, cx.view.schema_name(r.schema), c.name(), check_clause(&constraint_definition(&cx.view, t, c, false))]
    });
    let not_null = not_nulls(cx).map(|(r, name, c)| row![database, cx.view.schema_name(r.schema), name, format!("{} IS NOT NULL", c.name)]);
    // Tables that inherit a check have it under the same name.
    let distinct: std::collections::BTreeSet<Row> = checks.chain(not_null).chain(super::domains::checks(cx)).collect();
    distinct.into_iter().collect()
}
