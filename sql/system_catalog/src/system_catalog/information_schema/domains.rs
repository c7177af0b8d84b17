//! Types that users make, as the standard divides them: domains, structured types and their attributes.

use super::{cells, data_type, digits, exact_data_type, sparse, type_facts};
use crate::catalog::types::{DomainDescriptor, TypeDescriptor};
use crate::system_catalog::Cx;
use crate::system_catalog::cells::{Row, row, yes_no};
use crate::system_catalog::user_types::{domain_clause, domain_default};
use crate::system_catalog::view::shown_columns;
use crate::types::{DataType, Datum};

/// Rows of the views of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    let database = cx.view.database_name();
    let schema = |oid| cx.view.schema_name(oid);
    Some(match table {
        "domains" => domains(cx),
        "domain_constraints" => {
            let of = |(ty, domain): (&TypeDescriptor, &DomainDescriptor)| {
                let place = schema(ty.schema);
                let row = |name: &String| row![database, place, name, database, place, &ty.name, "NO", "NO"];
                domain.checks.iter().map(|check| row(&check.name)).collect::<Vec<_>>()
            };
            cx.view.domains().flat_map(of).collect()
        }
        "domain_udt_usage" => {
            let usage = |(ty, domain): (&TypeDescriptor, &DomainDescriptor)| {
                let (of, name) = place(cx, domain.base);
                row![database, of, name, database, schema(ty.schema), &ty.name]
            };
            cx.view.domains().map(usage).collect()
        }
        "column_domain_usage" => {
            let mut out = vec![];
            for relation in cx.relations() {
                for column in shown_columns(relation).iter().filter(|c| c.ty.is_domain()) {
                    let (of, name) = place(cx, column.ty);
                    out.push(row![database, of, name, database, schema(relation.schema), &relation.name, &column.name]);
                }
            }
            out
        }
        "user_defined_types" => {
            let structured = cx.view.composites().map(|(ty, _)| {
                sparse(
                    "user_defined_types",
                    cells! {
                        user_defined_type_catalog: database,
                        user_defined_type_schema: schema(ty.schema),
                        user_defined_type_name: &ty.name,
                        user_defined_type_category: "STRUCTURED",
                        is_instantiable: "YES",
                    },
                )
            });
            structured.collect()
        }
        "attributes" => attributes(cx),
        _ => return None,
    })
}

/// Schema and name of a type.
pub(super) fn place<'c>(cx: &'c Cx<'_>, ty: DataType) -> (Option<&'c str>, Option<String>) {
    let found = cx.view.type_place(ty);
    (found.as_ref().and_then(|(schema, _)| cx.view.schema_name(*schema)), found.map(|(_, name)| name))
}

/// `udt_schema` and `udt_name`: of a domain those of its base type.
pub(crate) fn udt<'c>(cx: &'c Cx<'_>, ty: DataType) -> (Option<&'c str>, Option<String>) {
    place(cx, super::below_domain(ty, -1).0)
}

/// `domain_catalog`, `domain_schema` and `domain_name` of a column of a domain.
pub(crate) fn domain_of(cx: &Cx<'_>, ty: DataType) -> Vec<(&'static str, Datum)> {
    if !ty.is_domain() {
        return vec![];
    }
    let (schema, name) = place(cx, ty);
    cells! { domain_catalog: cx.view.database_name(), domain_schema: schema, domain_name: name }
}

fn domains(cx: &Cx<'_>) -> Vec<Row> {
    let database = cx.view.database_name();
    let domain = |(ty, domain): (&TypeDescriptor, &DomainDescriptor)| {
        let (of, name) = place(cx, domain.base);
        let mut cells = cells! {
            domain_catalog: database,
            domain_schema: cx.view.schema_name(ty.schema),
            domain_name: &ty.name,
            data_type: match domain.base {
                base if base.is_array() => base.name(),
                base if base.is_domain() => "USER-DEFINED".into(),
                base => data_type(base),
            },
            domain_default: domain_default(&cx.view, domain),
            udt_catalog: database,
            udt_schema: of,
            udt_name: name,
            dtd_identifier: "1",
        };
        cells.extend(type_facts(domain.base, domain.typmod));
        cells.extend(super::columns::collation_facts(cx, cx.view.catalog.domain_collation(ty.ty)));
        sparse("domains", cells)
    };
    cx.view.domains().map(domain).collect()
}

fn attributes(cx: &Cx<'_>) -> Vec<Row> {
    let database = cx.view.database_name();
    let mut out = vec![];
    for (ty, composite) in cx.view.composites() {
        for (attribute, number) in composite.attributes.iter().zip(1_u32..) {
            let Some(attribute) = attribute else { continue };
            let (of, name) = place(cx, attribute.ty);
            let mut cells = cells! {
                udt_catalog: database,
                udt_schema: cx.view.schema_name(ty.schema),
                udt_name: &ty.name,
                attribute_name: &*attribute.name,
                ordinal_position: number as i32,
                is_nullable: yes_no(true),
                data_type: exact_data_type(attribute.ty),
                attribute_udt_catalog: database,
                attribute_udt_schema: of,
                attribute_udt_name: name,
                dtd_identifier: digits(number),
                is_derived_reference_attribute: "NO",
            };
            let (base, typmod) = super::below_domain(attribute.ty, attribute.typmod);
            cells.extend(type_facts(base, typmod));
            cells.extend(super::columns::collation_facts(cx, cx.view.catalog.field_collation(ty.ty, &attribute.name)));
            out.push(sparse("attributes", cells));
        }
    }
    out
}

/// Constraints of domains, for `check_constraints`.
pub(crate) fn checks(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    for (ty, domain) in cx.view.domains() {
        for check in &domain.checks {
            let clause = format!("({}){}", domain_clause(&cx.view, domain, check, false), if check.validated { "" } else { " NOT VALID" });
            out.push(row![cx.view.database_name(), cx.view.schema_name(ty.schema), &check.name, super::constraints::check_clause(&clause)]);
        }
    }
    out
}
