//! `columns` and its relatives.

use super::domains::{domain_of, udt};
use super::{cells, data_type, digits, is_table_or_view, sparse, type_facts};
use crate::catalog::collation;
use crate::catalog::descriptor::*;
use crate::catalog::names::columns_used;
use crate::system_catalog::Cx;
use crate::system_catalog::cells::{Row, row, yes_no};
use crate::system_catalog::view::shown_columns;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// Rows of the views of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    match table {
        "columns" => Some(columns(cx)),
        "element_types" => Some(element_types(cx)),
        "column_udt_usage" => Some(column_udt_usage(cx)),
        "column_column_usage" => Some(column_column_usage(cx)),
        _ => None,
    }
}

/// What `columns` tells of a column of any relation.
struct Column<'a> {
    schema: Oid,
    relation: &'a str,
    name: &'a str,
    number: u32,
    ty: DataType,
    typmod: i32,
    nullable: bool,
    default: Option<String>,
    updatable: bool,
}

fn column_row(cx: &Cx<'_>, column: Column<'_>, more: Vec<(&'static str, Datum)>) -> Row {
    let database = cx.view.database_name();
    let ty = column.ty;
    let (udt_schema, udt_name) = udt(cx, ty);
    let mut cells = cells! {
        table_catalog: database,
        table_schema: cx.view.schema_name(column.schema),
        table_name: column.relation,
        column_name: column.name,
        ordinal_position: column.number as i32,
        column_default: column.default,
        is_nullable: yes_no(column.nullable),
        data_type: data_type(ty),
        udt_catalog: database,
        udt_schema: udt_schema,
        udt_name: udt_name,
        dtd_identifier: digits(column.number),
        is_self_referencing: "NO",
        is_identity: "NO",
        identity_cycle: "NO",
        is_generated: "NEVER",
        is_updatable: yes_no(column.updatable),
    };
    // Only a collation that is not the default is told.
    if ty == DataType::NAME {
        cells.extend(cells! { collation_catalog: database, collation_schema: "pg_catalog", collation_name: "C" });
    }
    let (base, typmod) = super::below_domain(ty, column.typmod);
    cells.extend(type_facts(base, typmod));
    cells.extend(domain_of(cx, ty));
    cells.extend(more);
    sparse("columns", cells)
}

/// What identity and generated columns add.
fn extra_facts(cx: &Cx<'_>, table: &TableDescriptor, column: &ColumnDescriptor) -> Vec<(&'static str, Datum)> {
    let mut more = vec![];
    if let Some(identity) = column.identity {
        let generation = if identity == Identity::Always { "ALWAYS" } else { "BY DEFAULT" };
        more.extend(cells! { is_identity: "YES", identity_generation: generation });
        let sequence = column.owned_sequence.and_then(|oid| cx.view.catalog.relations.get(&oid));
        if let Some(RelationKind::Sequence(s)) = sequence.map(|r| &r.kind) {
            more.extend(cells! {
                identity_start: digits(s.start),
                identity_increment: digits(s.increment),
                identity_maximum: digits(s.max),
                identity_minimum: digits(s.min),
                identity_cycle: yes_no(s.cycle),
            });
        }
    }
    if column.generated.is_some() {
        more.extend(cells! { is_generated: "ALWAYS", generation_expression: cx.view.default_text(table, column) });
    }
    more
}

/// The cells for the collation of a column, an attribute or a domain. The default one has none.
pub(super) fn collation_facts(cx: &Cx<'_>, collation: Option<&str>) -> Vec<(&'static str, Datum)> {
    let Some(name) = collation.filter(|name| *name != "default") else { return vec![] };
    let own = collation::own(&cx.view.catalog, cx.view.database, |collation| collation.name == name);
    let schema = cx.view.schema_name(own.map_or(PG_CATALOG_OID, |collation| collation.schema));
    cells! { collation_catalog: cx.view.database_name(), collation_schema: schema, collation_name: name }
}

fn columns(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    for relation in cx.system_relations() {
        for (((name, ty), not_null), number) in relation.columns.iter().zip(&relation.not_null).zip(1..) {
            let column = Column {
                schema: relation.schema,
                relation: relation.name,
                name,
                number,
                ty: *ty,
                typmod: NO_TYPMOD,
                nullable: !not_null,
                default: None,
                updatable: false,
            };
            out.push(column_row(cx, column, vec![]));
        }
    }
    for relation in cx.relations().filter(|r| is_table_or_view(r)) {
        let writable = cx.view.writable_columns(relation.id).unwrap_or_default();
        for column in shown_columns(relation) {
            let table = relation.table();
            let default = cx.view.plain_default(&column);
            let mut more = table.map(|t| extra_facts(cx, t, &column)).unwrap_or_default();
            more.extend(collation_facts(cx, column.collation.as_deref()));
            let facts = Column {
                schema: relation.schema,
                relation: &relation.name,
                name: &column.name,
                number: column.id,
                ty: column.ty,
                typmod: column.typmod,
                nullable: !column.not_null && !cx.view.catalog.own_type(column.ty).and_then(|ty| ty.domain()).is_some_and(|d| d.not_null),
                default,
                updatable: writable.contains(&column.name),
            };
            out.push(column_row(cx, facts, more));
        }
    }
    out
}

/// Tables and views with their columns: for views about columns.
fn each_column(cx: &Cx<'_>, mut visit: impl FnMut(&RelationDescriptor, &ColumnDescriptor)) {
    for relation in cx.relations().filter(|r| is_table_or_view(r)) {
        shown_columns(relation).iter().for_each(|c| visit(relation, c));
    }
}

fn element_types(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    let database = cx.view.database_name();
    let mut add = |schema: Oid, object: &str, kind: &str, number: u32, ty: DataType| {
        let Some(element) = ty.element() else { return };
        let (udt_schema, udt_name) = udt(cx, element);
        out.push(sparse(
            "element_types",
            cells! {
                object_catalog: database,
                object_schema: cx.view.schema_name(schema),
                object_name: object,
                object_type: kind,
                collection_type_identifier: digits(number),
                data_type: data_type(element),
                udt_catalog: database,
                udt_schema: udt_schema,
                udt_name: udt_name,
                dtd_identifier: format!("a{number}"),
            },
        ));
    };
    each_column(cx, |relation, column| add(relation.schema, &relation.name, "TABLE", column.id, column.ty));
    cx.view.domains().for_each(|(ty, domain)| add(ty.schema, &ty.name, "DOMAIN", 1, domain.base));
    for (ty, composite) in cx.view.composites() {
        let attributes = composite.attributes.iter().zip(1..).filter_map(|(attribute, number)| Some((attribute.as_ref()?, number)));
        attributes.for_each(|(attribute, number)| add(ty.schema, &ty.name, "USER-DEFINED TYPE", number, attribute.ty));
    }
    for routine in cx.view.routines().filter(|routine| cx.rights().on_function(routine.id)) {
        let types = std::iter::once(routine.returns).chain(routine.parameters.iter().map(|parameter| parameter.ty));
        types.zip(0..).for_each(|(ty, number)| add(routine.schema, &format!("{}_{}", routine.name, routine.id), "ROUTINE", number, ty));
    }
    out
}

fn column_udt_usage(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    let database = cx.view.database_name();
    each_column(cx, |relation, column| {
        let schema = cx.view.schema_name(relation.schema);
        let (udt_schema, udt_name) = udt(cx, column.ty);
        out.push(row![database, udt_schema, udt_name, database, schema, &relation.name, &column.name]);
    });
    out
}

fn column_column_usage(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    for (relation, table) in cx.tables() {
        for dependent in table.columns.iter().filter(|column| !column.hidden) {
            let Some(expression) = &dependent.generated else { continue };
            for used in columns_used(expression, &table.columns).into_iter().filter_map(|id| table.column(id)) {
                let schema = cx.view.schema_name(relation.schema);
                out.push(row![cx.view.database_name(), schema, &relation.name, &used.name, &dependent.name]);
            }
        }
    }
    out
}
