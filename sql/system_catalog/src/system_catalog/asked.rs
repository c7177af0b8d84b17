//! Which relations a system table must list, derived from the statement's conditions on its columns.
//!
//! Rows of most system tables are made relation by relation. A condition on the OID or name of a relation, or of its index or constraint, names the few
//! relations that can have matching rows. So a question about one table costs the same among ten tables and among twenty thousand.

use std::collections::BTreeSet;

use super::attributes::default_table;
use super::dependencies::relations_in_default;
use super::fixed;
use super::view::{Class, View, shown_columns};
use crate::catalog::descriptor::{Oid, RelationDescriptor, RelationKind};
use crate::catalog::pinned;
use crate::catalog::system::SEQUENCE_STATES;
use crate::catalog::types::references;
use crate::system_tables::Asked;
use crate::types::own::OwnKind;
use crate::types::{DataType, Datum};

/// How a column says which relation its row is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum About {
    /// By the OID of a relation, or of an index, constraint or default of it.
    Object,
    /// By the OID of an index that other tables' foreign keys may refer to.
    ReferencedIndex,
    /// By the OID of something that the row's own object depends on.
    DependedOn,
    /// By the OID of the type of its rows, or of an array of them.
    Type,
    /// By the name of a relation or index.
    Name,
    /// By that of a type: a relation's, or with an underscore that of the array of it.
    TypeName,
    /// By the name of its schema.
    Schema,
    /// By the OID of its schema.
    Namespace,
}

fn about(table: &str, column: &str) -> Option<About> {
    use About::*;
    Some(match (table, column) {
        ("pg_class" | "pg_rewrite", "oid")
        | ("pg_attribute", "attrelid")
        | ("pg_attrdef", "oid" | "adrelid")
        | ("pg_constraint", "oid" | "conrelid")
        | ("pg_description", "objoid")
        | ("pg_depend", "objid")
        | ("pg_index", "indexrelid" | "indrelid")
        | ("pg_inherits", "inhrelid")
        | ("pg_partitioned_table", "partrelid")
        | ("pg_rewrite", "ev_class")
        | ("pg_sequence" | "pg_sequence_state", "seqrelid")
        | ("pg_trigger", "oid" | "tgrelid")
        | ("pg_type", "typrelid") => Object,
        ("pg_type", "oid") => Type,
        ("pg_type", "typname") => TypeName,
        (table, "relid" | "indexrelid") if table.starts_with("pg_stat") => Object,
        ("pg_constraint", "conindid") => ReferencedIndex,
        ("pg_depend", "refobjid") => DependedOn,
        ("pg_class", "relname") | ("pg_tables" | "pg_indexes", "tablename") | ("pg_indexes", "indexname") => Name,
        ("pg_views", "viewname") | ("pg_sequences", "sequencename") | ("sequences", "sequence_name") => Name,
        (table, "relname" | "indexrelname") if table.starts_with("pg_stat") => Name,
        ("pg_class", "relnamespace") => Namespace,
        ("pg_tables" | "pg_views" | "pg_indexes" | "pg_sequences" | "pg_matviews", "schemaname") | ("sequences", "sequence_schema") => {
            Schema
        }
        (table, "schemaname") if table.starts_with("pg_stat") => Schema,
        (
            "columns"
            | "tables"
            | "views"
            | "table_constraints"
            | "key_column_usage"
            | "table_privileges"
            | "column_privileges"
            | "role_table_grants"
            | "role_column_grants"
            | "column_udt_usage"
            | "column_column_usage",
            column @ ("table_name" | "table_schema"),
        ) => {
            if column == "table_name" {
                Name
            } else {
                Schema
            }
        }
        ("element_types", "object_name") => Name,
        _ => return None,
    })
}

/// The relations that a table's rows are wanted of; `None`: all.
pub fn relations(view: &View, table: &str, asked: &[Asked]) -> Option<BTreeSet<Oid>> {
    let columns = if table == SEQUENCE_STATES.name { SEQUENCE_STATES.columns } else { fixed::relation_named(table)?.columns };
    let mut found: Option<BTreeSet<Oid>> = None;
    for asked in asked {
        let Some(about) = columns.get(asked.column).and_then(|(column, _)| about(table, column)) else { continue };
        let Some(these) = named(view, about, &asked.values) else { continue };
        found = Some(match found {
            None => these,
            Some(before) => before.intersection(&these).copied().collect(),
        });
    }
    found
}

/// The relations that rows with one of these values are about; `None` if that is not known.
fn named(view: &View, about: About, values: &[Datum]) -> Option<BTreeSet<Oid>> {
    let mut found = BTreeSet::new();
    if matches!(about, About::Schema | About::Namespace) {
        // One pass for all values: a join tells the schema of each row of its other side.
        let (mut names, mut oids) = (BTreeSet::<&str>::new(), BTreeSet::<Oid>::new());
        for value in values {
            match (about, value) {
                (_, Datum::Null) => {}
                (About::Schema, Datum::Text(name)) => _ = names.insert(&**name),
                (About::Schema, _) => return None,
                (_, value) => _ = oids.insert(value.as_oid()?),
            }
        }
        let is_named = |schema: Oid| !names.is_empty() && view.schema_name(schema).is_some_and(|name| names.contains(name));
        view.relations_in(|schema| oids.contains(&schema) || is_named(schema), &mut found);
        return Some(found);
    }
    for value in values {
        match (about, value) {
            (_, Datum::Null) => {}
            (About::Name, Datum::Text(name)) => view.relations_named(name, &mut found),
            (About::TypeName, Datum::Text(name)) => {
                view.relations_named(name, &mut found);
                view.relations_named(name.trim_start_matches('_'), &mut found);
            }
            (About::Name | About::TypeName, _) => return None,
            (About::Type, value) => {
                let ty = DataType(value.as_oid()?);
                if let Some(OwnKind::Row(relation)) = ty.element().unwrap_or(ty).own_kind() {
                    found.insert(relation);
                }
            }
            (_, value) => {
                let oid = value.as_oid()?;
                // An array of a relation's rows is of the relation too.
                let of_array = || view.owner(DataType(oid).element()?.0);
                let of_default = || default_table(oid).filter(|table| view.catalog.relations.contains_key(table));
                let owner = view.owner(oid).or_else(of_array).or_else(of_default);
                match (about, owner) {
                    (About::DependedOn, None) => return None,
                    // Nothing of a relation: rows about other objects do not go by relations.
                    (_, None) => {}
                    (_, Some(owner)) => {
                        found.insert(owner);
                        if about != About::Object {
                            dependents(view, owner, &mut found);
                        }
                    }
                }
            }
        }
    }
    Some(found)
}

/// Adds the relations that depend on one: tables with foreign keys to it, views on it, sequences of its columns, its children, tables that use a sequence.
fn dependents(view: &View, on: Oid, found: &mut BTreeSet<Oid>) {
    if let Some(Class::Relation(relation)) = view.class(on) {
        match &relation.kind {
            RelationKind::Table(table) => {
                found.extend(&table.referenced_by);
                found.extend(crate::catalog::partition::referring_relations(&view.catalog, relation));
                found.extend(table.columns.iter().filter_map(|c| c.owned_sequence));
            }
            RelationKind::Sequence(_) => {
                let counts = |r: &&RelationDescriptor| shown_columns(r).iter().any(|c| relations_in_default(view, c).contains(&on));
                found.extend(view.relations().filter(counts).map(|r| r.id));
            }
            RelationKind::View(_) => {}
        }
    }
    found.extend(view.views().filter(|(_, v)| v.depends_on.contains(&on)).map(|(r, _)| r.id));
    let constant = references::relation_constant(on);
    let reads = |r: &RelationDescriptor| {
        pinned::has_in_query_or_condition(r, &constant)
            || r.policies.iter().any(|policy| policy.depends_on.contains(&on))
            || r.materialized.as_ref().is_some_and(|view| view.depends_on.contains(&on))
            || r.triggers.constraints().any(|constraint| constraint.referenced == Some(on))
            || r.parents.contains(&on)
            || r.partition.as_ref().is_some_and(|of| of.parent == on)
    };
    found.extend(view.catalog.relations.values().filter(|r| reads(r)).map(|r| r.id));
}
