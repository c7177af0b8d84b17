//! `pg_constraint`.

use super::Cx;
use super::cells::{Row, array, column_numbers, row};
use super::definitions::check_clause;
use super::user_types;
use super::view::{Constraint, constraints};
use crate::catalog::descriptor::*;
use crate::catalog::names::columns_used;
use crate::functions::operators_named;
use crate::types::{DataType, Datum};

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    match table {
        "pg_constraint" => Some(pg_constraint(cx)),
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
    of_tables.chain(user_types::constraints(cx)).chain(super::triggers::constraints(cx)).chain(super::not_null::constraints(cx)).collect()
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
                    (Some(_), _) if !index.without_overlaps => 'x',
                    (_, true) => 'p',
                    (_, false) => 'u',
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
            let passes_on = |parent: &RelationDescriptor| {
                let mut checks = parent.table().into_iter().flat_map(|table| &table.checks);
                checks.any(|other| other.name == check.name && !parent.private_checks.contains(&other.oid))
            };
            relation.parents.iter().filter_map(|id| cx.view.catalog.relations.get(id)).filter(|parent| passes_on(parent)).count() as i32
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
        inherited == 0 || relation.partition.is_none() && relation.options_of_check(constraint.oid()).declared,
        inherited,
        no_inherit && above.is_none() && !(kind == 'f' && relation.partitioned.is_some()),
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
    let referenced = cx.view.catalog.relations.get(&key.referenced_table).and_then(|r| cx.view.shown(r).table());
    let pairs: Vec<(DataType, DataType)> =
        key.columns.iter().zip(&key.referenced_columns).map(|(f, p)| (ty(referenced, *p), ty(Some(table), *f))).collect();
    [
        array(DataType::OID, pairs.iter().map(|(p, f)| equality(*p, *f))),
        array(DataType::OID, pairs.iter().map(|(p, _)| equality(*p, *p))),
        array(DataType::OID, pairs.iter().map(|(_, f)| equality(*f, *f))),
    ]
}
