//! Extended statistics: `pg_statistic_ext`, and how its objects are defined.

use super::Cx;
use super::cells::{Row, array, row, vector};
use super::view::{View, column_name};
use crate::catalog::descriptor::StatisticsObject;
use crate::catalog::descriptor::*;
use crate::functions::quote_ident;
use crate::types::{DataType, Datum};

/// Rows of the table of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    if table != "pg_statistic_ext" {
        return None;
    }
    let mut out = vec![];
    for relation in cx.relations() {
        // Earlier releases kept an object when its schema was dropped.
        out.extend(
            objects_of(relation)
                .filter(|object| cx.view.schema_name(object.schema).is_some())
                .map(|object| object_row(cx, relation, object)),
        );
    }
    Some(out)
}

fn objects_of(relation: &RelationDescriptor) -> impl Iterator<Item = &StatisticsObject> {
    relation.statistics.iter()
}

fn object_row(cx: &Cx<'_>, relation: &RelationDescriptor, object: &StatisticsObject) -> Row {
    let expressions = expressions(&cx.view, relation, object, false).join(", ");
    row![
        object.id,
        relation.id,
        &object.name,
        object.schema,
        relation.owner,
        object.target,
        vector(DataType::INT2, object.columns.iter().map(|id| *id as i16)),
        array(DataType::CHAR_INTERNAL, object.kinds.bytes().map(Datum::Char)),
        if expressions.is_empty() { Datum::Null } else { Datum::text(expressions) }
    ]
}

/// `listed`: as they stand among columns.
fn expressions(view: &View, relation: &RelationDescriptor, object: &StatisticsObject, listed: bool) -> Vec<String> {
    let columns = relation.table().map_or(&[][..], |table| &table.columns[..]);
    object
        .expressions
        .iter()
        .map(|text| view.print(columns, listed, |printer| if listed { printer.key(text) } else { printer.expression(text) }))
        .collect()
}

fn find(view: &View, oid: Oid) -> Option<(&RelationDescriptor, &StatisticsObject)> {
    let own = view.catalog.relations.values().filter(|relation| relation.database == view.database);
    own.flat_map(|relation| objects_of(relation).map(move |object| (relation.as_ref(), object))).find(|(_, object)| object.id == oid)
}

/// Whether the object is found without its schema.
pub(crate) fn is_visible(view: &View, oid: Oid) -> Option<bool> {
    let schema = view.schema_name(find(view, oid)?.1.schema)?;
    Some(view.search_path.iter().any(|name| name == schema))
}

/// `pg_get_statisticsobjdef` and its kin.
pub(crate) fn definition(view: &View, what: &str, oid: Oid) -> Option<Datum> {
    let (relation, object) = find(view, oid)?;
    let expressions = expressions(view, relation, object, what != "pg_get_statisticsobjdef_expressions");
    if what == "pg_get_statisticsobjdef_expressions" {
        return (!expressions.is_empty()).then(|| array(DataType::TEXT, expressions));
    }
    let table = relation.table()?;
    let columns = object.columns.iter().map(|id| column_name(table, *id));
    let elements: Vec<String> = columns.chain(expressions).collect();
    let elements = elements.join(", ");
    if what == "pg_get_statisticsobjdef_columns" {
        return Some(Datum::text(elements));
    }
    let named = [('d', "ndistinct"), ('f', "dependencies"), ('m', "mcv")];
    let kinds: Vec<&str> = named.iter().filter(|kind| object.kinds.contains(kind.0)).map(|kind| kind.1).collect();
    // All of them, or none of a single expression, is what is said by nothing.
    let kinds = if matches!(kinds.len(), 0 | 3) { String::new() } else { format!(" ({})", kinds.join(", ")) };
    let name = format!("{}.{}", quote_ident(view.schema_name(object.schema).unwrap_or_default()), quote_ident(&object.name));
    let table = view.shown_name(relation.id)?;
    Some(Datum::text(format!("CREATE STATISTICS {name}{kinds} ON {elements} FROM {table}")))
}
