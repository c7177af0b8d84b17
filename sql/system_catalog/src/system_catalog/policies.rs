//! Row security: `pg_policy`, `pg_policies`.

use super::Cx;
use super::cells::{Row, array, row};
use super::query::{Innermost, QueryPrinter};
use crate::catalog::descriptor::*;
use crate::deparse::Printer;
use crate::deparse::scope::{Scope, ScopeColumn, ScopeRelation};
use crate::rights::{PUBLIC, Policy};
use crate::types::DataType;

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    let each = |make: fn(&Cx<'_>, &RelationDescriptor, &Policy) -> Row| {
        let mut out = vec![];
        for relation in cx.relations() {
            out.extend(relation.policies.iter().map(|policy| make(cx, relation, policy)));
        }
        Some(out)
    };
    match table {
        "pg_policy" => each(stored),
        "pg_policies" => each(shown),
        _ => None,
    }
}

/// A condition as PostgreSQL prints it.
fn printed(cx: &Cx<'_>, relation: &RelationDescriptor, policy: &Policy, text: Option<&String>) -> Option<String> {
    let columns = relation.table().map_or(&[][..], |table| &table.columns);
    let called = |c: &ColumnDescriptor| policy.called.get(&c.id).unwrap_or(&c.name).clone();
    let named =
        columns.iter().filter(|c| !c.hidden).map(|c| ScopeColumn { name: called(c), shown: c.name.clone(), ty: Some(c.ty) }).collect();
    let table = ScopeRelation { name: policy.table.clone(), shown: relation.name.clone(), columns: named, schema: None, listed: false };
    let around = Scope { relations: vec![table], ..Scope::default() };
    let queries = Innermost(QueryPrinter { view: &cx.view, pretty: false });
    let print = |printer: &Printer<'_>, text: &String| {
        let printer = Printer { queries: Some(&queries), around: Some(&around), ..Printer::new(columns, false, printer.relation) };
        printer.expression(text)
    };
    text.map(|text| cx.view.print(columns, false, |printer| print(printer, text)))
}

fn stored(cx: &Cx<'_>, relation: &RelationDescriptor, policy: &Policy) -> Row {
    row![
        policy.id,
        &policy.name,
        relation.id,
        policy.command.letter(),
        policy.permissive,
        array(DataType::OID, policy.roles.iter().copied()),
        printed(cx, relation, policy, policy.using.as_ref()),
        printed(cx, relation, policy, policy.check.as_ref())
    ]
}

fn shown(cx: &Cx<'_>, relation: &RelationDescriptor, policy: &Policy) -> Row {
    let role = |role: &Oid| if *role == PUBLIC { "public" } else { cx.view.role_name(*role).unwrap_or_default() };
    row![
        cx.view.schema_name(relation.schema),
        &relation.name,
        &policy.name,
        if policy.permissive { "PERMISSIVE" } else { "RESTRICTIVE" },
        array(DataType::NAME, policy.roles.iter().map(role)),
        policy.command.word(),
        printed(cx, relation, policy, policy.using.as_ref()),
        printed(cx, relation, policy, policy.check.as_ref())
    ]
}
