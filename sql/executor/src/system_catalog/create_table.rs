//! `SHOW CREATE TABLE`: the statements that create a table again, with its sequences, indexes, comments, locality and zones.

use super::Lookup;
use super::definitions::{constraint_definition, index_definition};
use super::view::{Class, View, constraints, shown_columns, shown_indexes};
use crate::catalog::collation;
use crate::catalog::descriptor::*;
use crate::catalog::locality::{Zone, locality_words, zone_words};
use crate::functions::{quote_ident, quote_literal};
use crate::types::{NO_TYPMOD, format_type, format_typed};

impl Lookup {
    /// The qualified name of a table or partition, and the statements that create it. `None` for any other relation.
    pub fn create_table_statements(&self, stored: &RelationDescriptor) -> Option<(String, String)> {
        let view = &self.view;
        let relation = view.shown(stored);
        let table = relation.table().filter(|_| relation.materialized.is_none())?;
        let (name, columns) = (name_of(view, relation), shown_columns(relation));
        let (mut before, mut after) = (vec![], vec![]);
        for column in columns.iter().filter(|column| column.identity.is_none()) {
            let Some((sequence, options)) = owned_sequence(view, column) else { continue };
            before.push(format!("CREATE SEQUENCE {} AS {} {}", sequence, format_type(options.ty, NO_TYPMOD), sequence_options(options)));
            after.push(format!("ALTER SEQUENCE {sequence} OWNED BY {name}.{}", quote_ident(&column.name)));
        }
        for index in shown_indexes(table).filter(|index| index.constraint.is_none() && index.state == IndexState::Public) {
            after.extend(index_definition(view, relation, table, index, 0, false));
        }
        if let Some((of, bound)) = stored.partition.as_ref().zip(view.partition_bound(stored.id)) {
            after.push(format!("ALTER TABLE {} ATTACH PARTITION {name} {bound}", name_of(view, view.catalog.relations.get(&of.parent)?)));
        }
        after.extend(stored.zone.as_deref().and_then(|zone| configure_zone(&format!("TABLE {name}"), zone)));
        for index in stored.table().into_iter().flat_map(TableDescriptor::all_indexes) {
            let target = format!("INDEX {name}@{}", quote_ident(&index.name));
            after.extend(index.zone.as_ref().and_then(|zone| configure_zone(&target, zone)));
        }
        after.extend(relation.comment.as_ref().map(|comment| format!("COMMENT ON TABLE {name} IS {}", quote_literal(comment))));
        for column in &columns {
            let target = format!("COLUMN {name}.{}", quote_ident(&column.name));
            after.extend(column.comment.as_ref().map(|comment| format!("COMMENT ON {target} IS {}", quote_literal(comment))));
        }
        let all: Vec<String> = before.into_iter().chain([create_table(view, stored, table, &columns)]).chain(after).collect();
        Some((name, all.join(";\n") + ";"))
    }
}

fn name_of(view: &View, relation: &RelationDescriptor) -> String {
    if view.is_temporary(relation) { quote_ident(&relation.name) } else { view.qualified_name(&Class::Relation(relation)) }
}

/// `table` and `columns` are as the system catalog shows them, without the hidden number of the partition or region.
fn create_table(view: &View, stored: &RelationDescriptor, table: &TableDescriptor, columns: &[ColumnDescriptor]) -> String {
    let keys =
        constraints(table).map(|key| format!("CONSTRAINT {} {}", quote_ident(key.name()), constraint_definition(view, table, key, false)));
    let lines: Vec<String> = columns.iter().map(|column| column_definition(view, table, column)).chain(keys).collect();
    let persistence = match (view.is_temporary(stored), stored.unlogged) {
        (true, _) => "TEMPORARY ",
        (false, true) => "UNLOGGED ",
        (false, false) => "",
    };
    let mut text = format!("CREATE {persistence}TABLE {} (\n    {}\n)", name_of(view, stored), lines.join(",\n    "));
    let parents = stored.parents.iter().filter_map(|parent| view.catalog.relations.get(parent));
    let parents: Vec<String> = parents.map(|parent| name_of(view, parent)).collect();
    if !parents.is_empty() {
        text += &format!(" INHERITS ({})", parents.join(", "));
    }
    if let Some(key) = view.partition_key(stored.id) {
        text += &format!(" PARTITION BY {key}");
    }
    if !stored.options.is_empty() {
        let options: Vec<String> = stored.options.iter().map(|(name, value)| format!("{name} = {}", quote_literal(value))).collect();
        text += &format!(" WITH ({})", options.join(", "));
    }
    if stored.on_commit == OnCommit::DeleteRows {
        text += " ON COMMIT DELETE ROWS";
    }
    if let Some((table, locality)) = stored.table().zip(stored.locality.as_ref()) {
        text += &format!(" LOCALITY {}", locality_words(table, locality));
    }
    text
}

fn column_definition(view: &View, table: &TableDescriptor, column: &ColumnDescriptor) -> String {
    let mut text = format!("{} {}", quote_ident(&column.name), format_typed(column.ty, column.typmod));
    if let Some(name) = &column.collation {
        text += &format!(" COLLATE {}", collation::shown_name(name));
    }
    match (column.identity, view.default_text(table, column)) {
        (Some(identity), _) => {
            text += if identity == Identity::Always { " GENERATED ALWAYS AS IDENTITY" } else { " GENERATED BY DEFAULT AS IDENTITY" };
            text.extend(owned_sequence(view, column).map(|(_, options)| format!(" ({})", sequence_options(options))));
        }
        (None, Some(expression)) if column.generated.is_some() => {
            text += &format!(" GENERATED ALWAYS AS ({expression}) {}", if column.is_virtual { "VIRTUAL" } else { "STORED" });
        }
        (None, Some(expression)) => text += &format!(" DEFAULT {expression}"),
        (None, None) => {}
    }
    if column.not_null { text + " NOT NULL" } else { text }
}

/// The name and options of the sequence that a column owns.
fn owned_sequence<'v>(view: &'v View, column: &ColumnDescriptor) -> Option<(String, &'v SequenceDescriptor)> {
    let relation = view.catalog.relations.get(&column.owned_sequence?)?;
    let RelationKind::Sequence(options) = &relation.kind else { return None };
    Some((name_of(view, relation), options))
}

fn sequence_options(sequence: &SequenceDescriptor) -> String {
    let SequenceDescriptor { start, increment, min, max, cache, cycle, .. } = sequence;
    format!("START {start} INCREMENT {increment} MINVALUE {min} MAXVALUE {max} CACHE {cache}{}", if *cycle { " CYCLE" } else { "" })
}

fn configure_zone(target: &str, zone: &Zone) -> Option<String> {
    let words = zone_words(zone);
    (!words.is_empty()).then(|| format!("ALTER {target} CONFIGURE ZONE USING\n    {}", words.join(",\n    ")))
}
