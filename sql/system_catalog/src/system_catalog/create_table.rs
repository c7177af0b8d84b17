//! `SHOW CREATE TABLE`: the statements that create a table again, with its sequences, indexes, comments, locality and zones.

use super::Lookup;
use super::definitions::{constraint_definition, index_definition};
use super::view::{Class, Constraint, View, constraints, shown_columns, shown_indexes};
use crate::catalog::collation;
use crate::catalog::descriptor::*;
use crate::catalog::locality::{Zone, locality_words, zone_words};
use crate::catalog::sharding::{self, Shards};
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
            let Some((owned, options)) = owned_sequence(view, column) else { continue };
            let (sequence, ty) = (name_of(view, owned), format_type(options.ty, NO_TYPMOD));
            before.push(format!("CREATE {}SEQUENCE {sequence} AS {ty} {}", persistence(view, owned), sequence_options(options)));
            after.push(format!("ALTER SEQUENCE {sequence} OWNED BY {name}.{}", quote_ident(&column.name)));
        }
        for index in shown_indexes(table).filter(|index| index.constraint.is_none() && index.state == IndexState::Public) {
            after.extend(index_definition(view, relation, table, index, 0, false));
        }
        for constraint in own_constraints(view, stored, table).filter(|constraint| is_added_later(constraint, stored)) {
            after.push(format!("ALTER TABLE {name} ADD {}", constraint_clause(view, table, constraint)));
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

fn persistence(view: &View, relation: &RelationDescriptor) -> &'static str {
    match (view.is_temporary(relation), relation.unlogged) {
        (true, _) => "TEMPORARY ",
        (false, true) => "UNLOGGED ",
        (false, false) => "",
    }
}

/// The tables that `INHERITS` names.
fn parents<'v>(view: &'v View, stored: &'v RelationDescriptor) -> impl Iterator<Item = &'v RelationDescriptor> {
    stored.parents.iter().filter_map(|parent| view.catalog.relations.get(parent)).map(|parent| &**parent)
}

/// Whether `INHERITS` gives the table this column exactly as it is.
fn is_inherited(view: &View, stored: &RelationDescriptor, table: &TableDescriptor, column: &ColumnDescriptor) -> bool {
    let has_same = |parent: &TableDescriptor| {
        let theirs = parent.columns.iter().find(|theirs| theirs.name == column.name);
        theirs.is_some_and(|theirs| column_definition(view, parent, theirs) == column_definition(view, table, column))
    };
    !column.declared && parents(view, stored).filter_map(RelationDescriptor::table).any(has_same)
}

/// The constraints of a table, without the checks that it inherits.
fn own_constraints<'v>(view: &'v View, stored: &'v RelationDescriptor, table: &'v TableDescriptor) -> impl Iterator<Item = Constraint<'v>> {
    let passes_on = |parent: &RelationDescriptor, name: &str| {
        let mut checks = parent.table().into_iter().flat_map(|table| &table.checks);
        checks.any(|check| check.name == name && !parent.private_checks.contains(&check.oid))
    };
    constraints(table).filter(move |constraint| match constraint {
        Constraint::Check(check) => !parents(view, stored).any(|parent| passes_on(parent, &check.name)),
        _ => true,
    })
}

/// `CREATE TABLE` ignores `NOT VALID`, and a foreign key to the table itself may need one of its indexes.
fn is_added_later(constraint: &Constraint<'_>, stored: &RelationDescriptor) -> bool {
    match constraint {
        Constraint::Key(..) => false,
        Constraint::Check(check) => !check.validated,
        Constraint::Foreign(key) => !key.validated || key.referenced_table == stored.id,
    }
}

fn constraint_clause(view: &View, table: &TableDescriptor, constraint: Constraint<'_>) -> String {
    let shards = if let Constraint::Key(_, index, _) = &constraint { Shards::of(index) } else { None };
    let parameters = shards.map(|shards| format!(" WITH ({} = {})", sharding::PARAMETER, shards.count())).unwrap_or_default();
    format!("CONSTRAINT {} {}{parameters}", quote_ident(constraint.name()), constraint_definition(view, table, constraint, false))
}

/// `table` and `columns` are as the system catalog shows them, without the hidden number of the partition or region.
fn create_table(view: &View, stored: &RelationDescriptor, table: &TableDescriptor, columns: &[ColumnDescriptor]) -> String {
    let columns = columns.iter().filter(|column| !is_inherited(view, stored, table, column));
    let constraints = own_constraints(view, stored, table).filter(|constraint| !is_added_later(constraint, stored));
    let lines: Vec<String> = columns
        .map(|column| column_definition(view, table, column))
        .chain(constraints.map(|constraint| constraint_clause(view, table, constraint)))
        .collect();
    let mut text = format!("CREATE {}TABLE {} (\n    {}\n)", persistence(view, stored), name_of(view, stored), lines.join(",\n    "));
    let parents: Vec<String> = parents(view, stored).map(|parent| name_of(view, parent)).collect();
    if !parents.is_empty() {
        text += &format!(" INHERITS ({})", parents.join(", "));
    }
    if let Some(key) = view.partition_key(stored.id) {
        text += &format!(" PARTITION BY {key}");
    }
    let options = super::classes::with_present_names(view, stored);
    let options: Vec<String> = options.iter().map(|(name, value)| format!("{name} = {}", quote_literal(value))).collect();
    if !options.is_empty() {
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

/// The sequence that a column owns, and its options.
fn owned_sequence<'v>(view: &'v View, column: &ColumnDescriptor) -> Option<(&'v RelationDescriptor, &'v SequenceDescriptor)> {
    let relation = view.catalog.relations.get(&column.owned_sequence?)?;
    let RelationKind::Sequence(options) = &relation.kind else { return None };
    Some((relation, options))
}

fn sequence_options(sequence: &SequenceDescriptor) -> String {
    let SequenceDescriptor { start, increment, min, max, cache, cycle, .. } = sequence;
    format!("START {start} INCREMENT {increment} MINVALUE {min} MAXVALUE {max} CACHE {cache}{}", if *cycle { " CYCLE" } else { "" })
}

fn configure_zone(target: &str, zone: &Zone) -> Option<String> {
    let words = zone_words(zone);
    (!words.is_empty()).then(|| format!("ALTER {target} CONFIGURE ZONE USING\n    {}", words.join(",\n    ")))
}
