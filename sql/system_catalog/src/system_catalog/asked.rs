//! Which relations a system table must list, derived from the statement's conditions on its columns.
//!
//! Rows of most system tables are made relation by relation. A condition on the OID or name of a relation, or of its index or constraint, names the few
//! relations that can have matching rows. So a question about one table costs the same among ten tables and among twenty thousand.

use std::collections::BTreeSet;

use meridian_sql_catalog::dependency::{self, Used};

use super::attributes::default_table;
use super::view::{Class, View};
use super::{fixed, toast};
use crate::catalog::descriptor::Oid;
use crate::catalog::system::SEQUENCE_STATES;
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
    let (of_schemas, others): (Vec<_>, Vec<_>) = asked
        .iter()
        .filter_map(|asked| Some((about(table, columns.get(asked.column)?.0)?, &*asked.values)))
        .partition(|(about, _)| matches!(about, About::Schema | About::Namespace));
    let schemas = intersection(of_schemas.into_iter().filter_map(|(about, values)| schemas(view, about, values)));
    // The row of a TOAST table is in another schema than its table.
    let searched = schemas.as_ref().filter(|schemas| !schemas.contains(&toast::SCHEMA.0));
    let Some(mut found) = intersection(others.into_iter().filter_map(|(about, values)| named(view, about, values, searched))) else {
        return schemas.map(|schemas| view.relations_in(&schemas));
    };
    if let Some(schemas) = searched {
        found.retain(|oid| view.catalog.relations.get(oid).is_none_or(|relation| schemas.contains(&relation.schema)));
    }
    Some(found)
}

fn intersection(sets: impl Iterator<Item = BTreeSet<Oid>>) -> Option<BTreeSet<Oid>> {
    sets.reduce(|first, second| &first & &second)
}

/// The schemas that have one of these names or OIDs; `None` if that is not known.
fn schemas(view: &View, about: About, values: &[Datum]) -> Option<BTreeSet<Oid>> {
    let mut found = BTreeSet::new();
    for value in values {
        match (about, value) {
            (_, Datum::Null) => {}
            (About::Schema, Datum::Text(name)) if **name == *toast::SCHEMA.1 => _ = found.insert(toast::SCHEMA.0),
            (About::Schema, Datum::Text(name)) => found.extend(view.catalog.schema_named(view.database, name)),
            (About::Schema, _) => return None,
            (_, value) => _ = found.insert(value.as_oid()?),
        }
    }
    Some(found)
}

/// The relations that rows with one of these values are about; `None` if that is not known. Names are looked up in `schemas`, or in all.
fn named(view: &View, about: About, values: &[Datum], schemas: Option<&BTreeSet<Oid>>) -> Option<BTreeSet<Oid>> {
    let mut found = BTreeSet::new();
    for value in values {
        match (about, value) {
            (_, Datum::Null) => {}
            (About::Name, Datum::Text(name)) => view.relations_named(name, schemas, &mut found),
            (About::TypeName, Datum::Text(name)) => {
                view.relations_named(name, schemas, &mut found);
                view.relations_named(name.trim_start_matches('_'), schemas, &mut found);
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
                    (About::DependedOn, None) if view.routine(oid).is_some() || view.catalog.types.contains_key(&oid) => {
                        dependents(view, oid, &mut found);
                    }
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

/// Adds the relations that may depend on one.
fn dependents(view: &View, on: Oid, found: &mut BTreeSet<Oid>) {
    if let Some(Class::Relation(relation)) = view.class(on)
        && let Some(table) = relation.table()
    {
        found.extend(&table.referenced_by);
        found.extend(crate::catalog::partition::referring_relations(&view.catalog, relation));
    }
    found.extend(dependency::users(&view.catalog.relations, &[Used::Object(on), Used::SequenceName]).iter().map(|user| user.id));
}
