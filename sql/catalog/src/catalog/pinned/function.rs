//! The columns of a function in `FROM` that returns a composite type, pinned to the type's attributes.
//!
//! ```text
//!   written   SELECT p FROM unnest(pairs) WITH ORDINALITY u (p)
//!   stored    SELECT p FROM UNNEST(pairs) WITH ORDINALITY AS u (p "@oid.1", y "#@oid.2", ordinality "#")
//! ```
//! The query depends on an attribute only if its tag is a plain reference to it.

use sqlparser::ast::{self, Ident, ObjectName, TableAlias, TableAliasColumnDef, TableFactor};

use super::identifier;
use super::named::numbered;
use crate::catalog::types::references::{field_reference, referenced_field};
use crate::types::DataType;
use crate::types::own::attributes;

/// A column of a function in the FROM of a pinned query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FunctionColumn {
    /// The name by which the query calls it.
    pub name: String,
    /// The composite type and the number of the attribute that it is.
    pub attribute: Option<(DataType, u32)>,
    /// Whether the query depends on the attribute.
    pub used: bool,
}

/// The alias of an item of FROM that is a function.
pub fn alias_of(factor: &mut TableFactor) -> Option<&mut Option<TableAlias>> {
    match factor {
        TableFactor::Table { alias, args: Some(_), .. }
        | TableFactor::Function { alias, .. }
        | TableFactor::TableFunction { alias, .. }
        | TableFactor::UNNEST { alias, .. } => Some(alias),
        _ => None,
    }
}

/// The columns that an item of FROM pins, if it is such a function.
pub fn columns_of(factor: &TableFactor) -> Option<Vec<FunctionColumn>> {
    let (TableFactor::Table { alias, args: Some(_), .. }
    | TableFactor::Function { alias, .. }
    | TableFactor::TableFunction { alias, .. }
    | TableFactor::UNNEST { alias, .. }) = factor
    else {
        return None;
    };
    let column = |definition: &TableAliasColumnDef| {
        let ast::DataType::Custom(tag, _) = definition.data_type.as_ref()? else { return None };
        let tag = &tag.0.first()?.as_ident()?.value;
        let attribute = referenced_field(tag.strip_prefix('#').unwrap_or(tag));
        let used = !tag.starts_with('#');
        (attribute.is_some() || tag == "#").then(|| FunctionColumn { name: definition.name.value.clone(), attribute, used })
    };
    let columns: Vec<FunctionColumn> = alias.as_ref()?.columns.iter().map(column).collect::<Option<_>>()?;
    (!columns.is_empty()).then_some(columns)
}

/// The inverse of [`columns_of`]. `name` is the name by which the query calls the function.
pub fn write(factor: &mut TableFactor, name: &str, columns: &[FunctionColumn]) {
    let definition = |column: &FunctionColumn| {
        let reference = column.attribute.map(|(ty, number)| field_reference(ty, number).value).unwrap_or_default();
        let tag = if column.used && column.attribute.is_some() { reference } else { format!("#{reference}") };
        let tag = ast::DataType::Custom(ObjectName::from(vec![Ident::with_quote('"', tag)]), vec![]);
        TableAliasColumnDef { name: identifier(&column.name), data_type: Some(tag) }
    };
    if let Some(alias) = alias_of(factor) {
        *alias = Some(TableAlias { explicit: true, name: identifier(name), columns: columns.iter().map(definition).collect(), at: None });
    }
}

/// Replaces pinned columns by an ordinary alias, which has a name for each present attribute.
pub fn show(factor: &mut TableFactor) {
    let Some(columns) = columns_of(factor) else { return };
    let mut names: Vec<String> = Vec::new();
    let is_same_value = |a: &FunctionColumn, b: &FunctionColumn| a.attribute.zip(b.attribute).is_some_and(|(a, b)| a.0 == b.0 && a.1 < b.1);
    for value in columns.chunk_by(is_same_value) {
        let Some((ty, _)) = value[0].attribute else {
            names.push(value[0].name.clone());
            continue;
        };
        for (attribute, number) in attributes(ty).iter().flat_map(|all| all.iter()).zip(1..) {
            let Some(attribute) = attribute else { continue };
            let is_taken = |name: &str| columns.iter().any(|column| column.name == name);
            names.push(match value.iter().find(|column| column.attribute == Some((ty, number))) {
                Some(column) => column.name.clone(),
                None if is_taken(&attribute.name) => numbered(&attribute.name, is_taken),
                None => attribute.name.to_string(),
            });
        }
    }
    if let Some(Some(alias)) = alias_of(factor) {
        alias.columns = names.iter().map(|name| TableAliasColumnDef { name: identifier(name), data_type: None }).collect();
    }
}
