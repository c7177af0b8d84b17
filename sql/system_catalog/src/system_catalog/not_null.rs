//! NOT NULL constraints in `pg_constraint`. PostgreSQL has them there from release 18 on.

use super::Cx;
use super::cells::{Row, column_numbers, row};
use super::view::View;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::not_null::{NotNull, not_nulls};
use crate::functions::quote_ident;
use crate::types::release::Release;

/// The constraints of a relation that the session's release shows.
pub(super) fn shown<'r>(view: &View, relation: &'r RelationDescriptor) -> Vec<NotNull<'r>> {
    if Release::is_18() { not_nulls(&view.catalog, relation) } else { Vec::new() }
}

/// Their rows in `pg_constraint`.
pub(super) fn constraints(cx: &Cx<'_>) -> Vec<Row> {
    let of_table =
        |relation: &RelationDescriptor| shown(&cx.view, relation).iter().map(|own| constraint_row(relation, own)).collect::<Vec<_>>();
    cx.tables().flat_map(|(relation, _)| of_table(relation)).collect()
}

fn constraint_row(relation: &RelationDescriptor, constraint: &NotNull<'_>) -> Row {
    let (options, none) = (&constraint.column.not_null_options, 0_u32);
    row![
        constraint.oid,
        constraint.name.as_str(),
        relation.schema,
        'n',
        false,
        false,
        constraint.column.not_null,
        relation.id,
        none,
        none,
        none,
        none,
        ' ',
        ' ',
        ' ',
        constraint.is_local(),
        constraint.parents as i32,
        options.no_inherit,
        column_numbers(&[constraint.column.id]),
        (),
        (),
        (),
        (),
        (),
        (),
        ()
    ]
}

/// `pg_get_constraintdef`
pub(super) fn constraint_definition(view: &View, oid: Oid) -> Option<String> {
    let relation = view.shown(view.catalog.relations.get(&view.owner(oid)?)?);
    let column = shown(view, relation).into_iter().find(|constraint| constraint.oid == oid)?.column;
    let inherit = if column.not_null_options.no_inherit { " NO INHERIT" } else { "" };
    Some(format!("NOT NULL {}{inherit}{}", quote_ident(&column.name), if column.not_null { "" } else { " NOT VALID" }))
}
