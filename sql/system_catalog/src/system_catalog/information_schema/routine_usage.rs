//! What the definitions of routines use, and which views and checks use routines. Owners alone see these rows.

use std::collections::BTreeSet;

use crate::catalog::descriptor::{Oid, RelationDescriptor, RelationKind};
use crate::catalog::pinned::{self, Definition};
use crate::catalog::routine::{Routine, pinned_in};
use crate::catalog::types::references::relation_constants;
use crate::system_catalog::cells::{Row, row};
use crate::system_catalog::view::shown_columns;
use crate::system_catalog::{Cx, view_usage};

/// Rows of the views of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    let of_routines = |used: &dyn Fn(&Routine) -> Vec<Row>| -> Vec<Row> {
        let own = cx.view.catalog.all_routines().filter(|routine| routine.database == cx.view.database);
        own.flat_map(|routine| used(routine).into_iter().map(|used| [specific(cx, routine), used].concat())).collect()
    };
    let is_sequence = |relation: &RelationDescriptor| matches!(relation.kind, RelationKind::Sequence(_));
    Some(match table {
        "routine_routine_usage" => of_routines(&|routine| called(cx, routine.definitions())),
        "routine_table_usage" => of_routines(&|routine| relations(cx, routine, &|relation| !is_sequence(relation))),
        "routine_sequence_usage" => of_routines(&|routine| relations(cx, routine, &is_sequence)),
        "routine_column_usage" => of_routines(&|routine| columns(cx, routine)),
        "view_routine_usage" => cx.views().flat_map(|(r, view)| uses(cx, r.schema, &r.name, &view.query)).collect(),
        "check_constraint_routine_usage" => {
            let of_tables = cx.tables().flat_map(|(r, table)| table.checks.iter().map(|check| (r.schema, &check.name, &check.expression)));
            let domains = cx.view.domains();
            let of_domains = domains.flat_map(|(ty, domain)| domain.checks.iter().map(|check| (ty.schema, &check.name, &check.expression)));
            of_tables.chain(of_domains).flat_map(|(schema, name, text)| uses(cx, schema, name, text)).collect()
        }
        _ => return None,
    })
}

fn named(cx: &Cx<'_>, schema: Oid, name: &str) -> Row {
    row![cx.view.database_name(), cx.view.schema_name(schema), name]
}

fn specific(cx: &Cx<'_>, routine: &Routine) -> Row {
    named(cx, routine.schema, &format!("{}_{}", routine.name, routine.id))
}

fn called<'t>(cx: &Cx<'_>, texts: impl IntoIterator<Item = &'t String>) -> Vec<Row> {
    let oids: BTreeSet<Oid> = texts.into_iter().flat_map(|text| pinned_in(text)).collect();
    let owned = oids.into_iter().filter_map(|oid| cx.view.routine(oid)).filter(|routine| cx.rights().has(routine.owner));
    owned.map(|routine| specific(cx, routine)).collect()
}

/// A row for each routine that the definition of an object calls.
fn uses(cx: &Cx<'_>, schema: Oid, name: &str, text: &String) -> Vec<Row> {
    called(cx, [text]).into_iter().map(|routine| [named(cx, schema, name), routine].concat()).collect()
}

fn owned<'c>(cx: &'c Cx<'_>, oid: Oid) -> Option<&'c RelationDescriptor> {
    cx.view.catalog.relations.get(&oid).map(AsRef::as_ref).filter(|relation| cx.rights().has(relation.owner))
}

fn relations(cx: &Cx<'_>, routine: &Routine, is_wanted: &dyn Fn(&RelationDescriptor) -> bool) -> Vec<Row> {
    let mut oids = BTreeSet::new();
    for text in routine.definitions() {
        oids.extend(pinned::relations(Definition::Query, text).into_iter().map(|relation| relation.oid).chain(relation_constants(text)));
    }
    let wanted = oids.into_iter().filter_map(|oid| owned(cx, oid)).filter(|relation| is_wanted(relation));
    wanted.map(|relation| [named(cx, routine.schema, &routine.name), named(cx, relation.schema, &relation.name)].concat()).collect()
}

fn columns(cx: &Cx<'_>, routine: &Routine) -> Vec<Row> {
    let usage = |(relation, number): (Oid, u32)| {
        let relation = owned(cx, relation)?;
        let column = shown_columns(relation).into_iter().find(|column| column.id == number)?;
        Some([named(cx, routine.schema, &routine.name), named(cx, relation.schema, &relation.name), row![column.name]].concat())
    };
    view_usage::routine_columns(&cx.view, routine).into_iter().filter_map(usage).collect()
}
