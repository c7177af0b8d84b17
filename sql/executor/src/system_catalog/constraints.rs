//! `pg_constraint`, and `pg_depend` as far as clients use it: which column owns a sequence, which relations a view reads, which index a
//! constraint has.

use std::collections::BTreeSet;

use super::Cx;
use super::attributes::default_oid;
use super::cells::{Row, array, column_numbers, row};
use super::definitions::check_clause;
use super::fixed;
use super::user_types;
use super::view::{Constraint, constraints};
use crate::catalog::descriptor::*;
use crate::catalog::names::columns_used;
use crate::functions::operators_named;
use crate::types::{DataType, Datum};

/// Rows of the tables of this topic.
pub fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    match table {
        "pg_constraint" => Some(pg_constraint(cx)),
        "pg_depend" => Some(pg_depend(cx)),
        _ => None,
    }
}

fn action_letter(action: ReferentialAction) -> char {
    match action {
        ReferentialAction::NoAction => 'a',
        ReferentialAction::Restrict => 'r',
        ReferentialAction::Cascade => 'c',
        ReferentialAction::SetNull => 'n',
        ReferentialAction::SetDefault => 'd',
    }
}

/// The equality operator between two types, 0 if there is none.
fn equality(a: DataType, b: DataType) -> Oid {
    let stand_in = |t: DataType| match t {
        DataType::VARCHAR => DataType::TEXT,
        _ if t.is_array() => DataType::ANYARRAY,
        _ if t.is_reg() => DataType::OID,
        _ => t,
    };
    operators_named("=").iter().find(|o| o.left == Some(stand_in(a)) && o.right == stand_in(b)).map_or(0, |o| o.oid)
}

fn pg_constraint(cx: &Cx<'_>) -> Vec<Row> {
    let of_tables = cx.tables().flat_map(|(r, t)| constraints(t).map(move |c| constraint_row(cx, r, t, c)));
    of_tables.chain(user_types::constraints(cx)).collect()
}

fn constraint_row(cx: &Cx<'_>, relation: &RelationDescriptor, table: &TableDescriptor, constraint: Constraint<'_>) -> Row {
    let none =
        || (false, false, true, 0_u32, 0_u32, (' ', ' ', ' '), true, Datum::Null, Datum::Null, [(); 3].map(|()| Datum::Null), Datum::Null);
    let (kind, (deferrable, deferred, validated, index, referenced, actions, no_inherit, key, other_key, operators, expression)) =
        match constraint {
            Constraint::Key(_, index, primary) => {
                // Expressions have no number.
                let number = |id: u32| if table.column(id).is_some_and(|c| c.index_expression) { 0 } else { id };
                let keys: Vec<u32> = index.keys.iter().map(|k| number(k.column)).collect();
                let mut cells = none();
                (cells.3, cells.7) = (index.oid, column_numbers(&keys));
                if let Some(deferrable) = index.deferrable {
                    (cells.0, cells.1) = (true, deferrable.initially_deferred);
                }
                let kind = match (&index.exclusion, primary) {
                    (Some(_), _) => 'x',
                    (None, true) => 'p',
                    (None, false) => 'u',
                };
                (kind, cells)
            }
            Constraint::Check(check) => {
                let mut cells = none();
                (cells.2, cells.6) = (check.validated, relation.private_checks.contains(&check.oid));
                cells.7 = column_numbers(&columns_used(&check.expression, &table.columns));
                cells.10 = Datum::text(check_clause(&cx.view, table, check, false));
                ('c', cells)
            }
            Constraint::Foreign(key) => {
                let mut cells = none();
                (cells.0, cells.1, cells.2) = (key.deferrable, key.initially_deferred, key.validated);
                cells.3 = cx.view.referenced_index(key).map_or(0, |i| i.oid);
                cells.4 = key.referenced_table;
                cells.5 = (action_letter(key.on_update), action_letter(key.on_delete), if key.match_full { 'f' } else { 's' });
                (cells.7, cells.8) = (column_numbers(&key.columns), column_numbers(&key.referenced_columns));
                cells.9 = foreign_operators(cx, table, key);
                ('f', cells)
            }
        };
    let [primary_foreign, primary_primary, foreign_foreign] = operators;
    // A check of a partition is inherited by its name alone.
    let above = cx.view.constraint_above(relation, constraint.oid());
    let parent = above.filter(|_| !matches!(constraint, Constraint::Check(_))).unwrap_or(0);
    let inherited = match constraint {
        Constraint::Check(check) if relation.partition.is_none() => {
            cx.view.inherited(relation, |parent| parent.checks.iter().any(|other| other.name == check.name))
        }
        _ => i32::from(above.is_some()),
    };
    let excluding = match constraint {
        Constraint::Key(_, IndexDescriptor { exclusion: Some(exclusion), .. }, _) => {
            array(DataType::OID, exclusion.operators.iter().map(|(_, oid)| *oid))
        }
        _ => Datum::Null,
    };
    row![
        constraint.oid(),
        constraint.name(),
        relation.schema,
        kind,
        deferrable,
        deferred,
        validated,
        relation.id,
        0_u32,
        index,
        parent,
        referenced,
        actions.0,
        actions.1,
        actions.2,
        inherited == 0,
        inherited,
        no_inherit,
        key,
        other_key,
        primary_foreign,
        primary_primary,
        foreign_foreign,
        relation.set_on_delete.get(&constraint.oid()).map_or(Datum::Null, |set| column_numbers(set)),
        excluding,
        expression
    ]
}

/// `conpfeqop`, `conppeqop`, `conffeqop`.
fn foreign_operators(cx: &Cx<'_>, table: &TableDescriptor, key: &ForeignKeyDescriptor) -> [Datum; 3] {
    let ty = |t: Option<&TableDescriptor>, id: u32| t.and_then(|t| t.column(id)).map_or(DataType(0), |c| c.ty);
    let referenced = cx.view.catalog.relations.get(&key.referenced_table).and_then(|r| r.table());
    let pairs: Vec<(DataType, DataType)> =
        key.columns.iter().zip(&key.referenced_columns).map(|(f, p)| (ty(referenced, *p), ty(Some(table), *f))).collect();
    [
        array(DataType::OID, pairs.iter().map(|(p, f)| equality(*p, *f))),
        array(DataType::OID, pairs.iter().map(|(p, _)| equality(*p, *p))),
        array(DataType::OID, pairs.iter().map(|(_, f)| equality(*f, *f))),
    ]
}

fn pg_depend(cx: &Cx<'_>) -> Vec<Row> {
    let class = |name: &str| fixed::relation_named(name).map_or(0, |r| r.oid);
    let (pg_class, pg_attrdef, pg_rewrite, pg_constraint) =
        (class("pg_class"), class("pg_attrdef"), class("pg_rewrite"), class("pg_constraint"));
    let (pg_namespace, pg_policy) = (class("pg_namespace"), class("pg_policy"));
    let mut out: Vec<Row> = user_types::dependencies(cx);
    let mut depends = |from: (Oid, Oid, u32), on: (Oid, Oid, u32), kind: char| {
        out.push(row![from.0, from.1, from.2 as i32, on.0, on.1, on.2 as i32, kind]);
    };
    for relation in cx.relations() {
        depends((pg_class, relation.id, 0), (pg_namespace, relation.schema, 0), 'n');
        for policy in &relation.policies {
            depends((pg_policy, policy.id, 0), (pg_class, relation.id, 0), 'a');
            policy.depends_on.iter().for_each(|on| depends((pg_policy, policy.id, 0), (pg_class, *on, 0), 'n'));
        }
        match &relation.kind {
            RelationKind::Sequence(s) => {
                if let Some((table, column)) = s.owned_by {
                    // An identity column's sequence cannot be dropped on its own.
                    let identity = cx.view.catalog.relations.get(&table).and_then(|r| r.table()?.column(column)?.identity).is_some();
                    depends((pg_class, relation.id, 0), (pg_class, table, column), if identity { 'i' } else { 'a' });
                }
            }
            RelationKind::View(v) => {
                depends((pg_rewrite, relation.id, 0), (pg_class, relation.id, 0), 'i');
                v.depends_on.iter().for_each(|on| depends((pg_rewrite, relation.id, 0), (pg_class, *on, 0), 'n'));
            }
            RelationKind::Table(table) => {
                if let Some(materialized) = &relation.materialized {
                    depends((pg_rewrite, relation.id, 0), (pg_class, relation.id, 0), 'i');
                    materialized.depends_on.iter().for_each(|on| depends((pg_rewrite, relation.id, 0), (pg_class, *on, 0), 'n'));
                }
                for column in table.columns.iter().filter(|c| !c.hidden && (c.default.is_some() || c.generated.is_some())) {
                    if column.identity.is_some() {
                        continue;
                    }
                    let default = (pg_attrdef, default_oid(relation.id, column.id), 0);
                    depends(default, (pg_class, relation.id, column.id), 'a');
                    if let Some(sequence) = column.owned_sequence {
                        depends(default, (pg_class, sequence, 0), 'n');
                    }
                }
                for index in super::view::shown_indexes(table) {
                    match index.constraint {
                        Some(ConstraintKind::Primary(oid) | ConstraintKind::Unique(oid)) => {
                            depends((pg_class, index.oid, 0), (pg_constraint, oid, 0), 'i');
                        }
                        None => {
                            // An expression depends on the columns that it names.
                            let columns = |id: u32| match table.column(id).filter(|c| c.index_expression) {
                                Some(column) => columns_used(column.generated.as_deref().unwrap_or_default(), &table.columns),
                                None => vec![id],
                            };
                            let used: BTreeSet<u32> = index.keys.iter().flat_map(|k| columns(k.column)).collect();
                            used.into_iter().for_each(|c| depends((pg_class, index.oid, 0), (pg_class, relation.id, c), 'a'));
                        }
                    }
                }
                for constraint in constraints(table) {
                    let columns = match constraint {
                        Constraint::Key(_, index, _) => index.keys.iter().map(|k| k.column).collect(),
                        Constraint::Check(check) => columns_used(&check.expression, &table.columns),
                        Constraint::Foreign(key) => key.columns.clone(),
                    };
                    columns.into_iter().for_each(|c| depends((pg_constraint, constraint.oid(), 0), (pg_class, relation.id, c), 'a'));
                    if let Constraint::Foreign(key) = constraint {
                        key.referenced_columns.iter().for_each(|c| {
                            depends((pg_constraint, constraint.oid(), 0), (pg_class, key.referenced_table, *c), 'n');
                        });
                    }
                }
            }
        }
    }
    out
}
