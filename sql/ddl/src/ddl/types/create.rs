//! CREATE TYPE.

use std::collections::BTreeMap;
use std::sync::Arc;

use sqlparser::ast;

use crate::catalog::descriptor::Oid;
use crate::catalog::types::{CompositeDescriptor, RangeDescriptor, TypeKind, TypeOptions};
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};
use crate::front::MAX_IDENTIFIER;
use crate::front::statement::{AttributeDefinition, Persistence};
use crate::system_catalog::is_default_btree_class;
use crate::types::own::{Attribute, Label, OwnKind};
use crate::types::{DataType, Position, enums};

/// `42602` for a text that cannot be a label.
pub(super) fn check_label(label: &str) -> Result<()> {
    if label.len() > MAX_IDENTIFIER {
        return Err(
            SqlError::new(SqlState::of("42602"), format!("invalid enum label \"{label}\"")).detail("Labels must be 63 bytes or less.")
        );
    }
    if label.starts_with(enums::POSITION_MARK) {
        return Err(SqlError::unsupported("an enum label that begins with the control character U+0001"));
    }
    Ok(())
}

/// No position is left where a label is to stand.
pub(super) fn no_room() -> SqlError {
    SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "there is no room for another label at this place")
        .hint("Make a new type with all the labels, and give it to the columns.")
}

impl DdlRun<'_> {
    pub(super) async fn create_enum(&mut self, name: &ast::ObjectName, labels: &[String]) -> Result<()> {
        let (schema, name) = self.creation_target(name, Persistence::Permanent).await?;
        if self.names_regions(schema, &name) {
            // Dumps have the type, and the database has its own.
            self.notice(SqlState::DUPLICATE_OBJECT, format!("type \"{name}\" already exists, skipping"));
            return Ok(());
        }
        self.no_type_named(schema, &name)?;
        let ty = self.new_type(OwnKind::Enum).await?;
        let mut all: Vec<Label> = Vec::with_capacity(labels.len());
        for label in labels {
            check_label(label)?;
            if all.iter().any(|known| *known.name == **label) {
                let message = "duplicate key value violates unique constraint \"pg_enum_typid_label_index\"";
                return Err(SqlError::new(SqlState::UNIQUE_VIOLATION, message)
                    .detail(format!("Key (enumtypid, enumlabel)=({}, {label}) already exists.", ty.0))
                    .table("pg_catalog", "pg_enum")
                    .constraint("pg_enum_typid_label_index"));
            }
            let position = Position::between(all.last().map(|last| last.position), None).ok_or_else(no_room)?;
            all.push(Label { position, name: label.as_str().into() });
        }
        let descriptor = self.described_type(ty, schema, name, TypeKind::Enum(all.into()));
        self.put_type(descriptor);
        Ok(())
    }

    /// An attribute's name and type.
    pub(super) fn attribute(&self, definition: &AttributeDefinition) -> Result<Attribute> {
        let (ty, typmod) = self.analyzer.data_type(self.catalog(), definition.type_and_collation().0)?;
        if ty.is_pseudo() {
            let message = format!("column \"{}\" has pseudo-type {}", definition.name, ty.name());
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
        }
        Ok(Attribute { name: definition.name.as_str().into(), ty, typmod })
    }

    /// Notes the collation of the attribute at this place, unless it is that of the attribute's type.
    pub(super) fn collate_attribute(&self, options: &mut TypeOptions, at: usize, definition: &AttributeDefinition) -> Result<()> {
        let (number, ty) = (at as u32 + 1, self.attribute(definition)?.ty);
        options.attribute_collations.remove(&number);
        let Some(name) = definition.type_and_collation().1 else { return Ok(()) };
        let name = self.collation(name, ty)?.unwrap_or_else(|| "default".to_owned());
        if name != self.catalog().type_collation(ty).unwrap_or("default") {
            options.attribute_collations.insert(number, name);
        }
        Ok(())
    }

    pub(super) async fn create_composite(&mut self, name: &ast::ObjectName, attributes: &[AttributeDefinition]) -> Result<()> {
        let (schema, name) = self.creation_target(name, Persistence::Permanent).await?;
        self.must_be_free(schema, &name)?;
        self.no_type_named(schema, &name)?;
        let mut all: Vec<Option<Attribute>> = Vec::with_capacity(attributes.len());
        let mut options = TypeOptions::default();
        for definition in attributes {
            if all.iter().flatten().any(|known| *known.name == *definition.name) {
                let message = format!("column \"{}\" specified more than once", definition.name);
                return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
            }
            self.collate_attribute(&mut options, all.len(), definition)?;
            all.push(Some(self.attribute(definition)?));
        }
        let (ty, relation) = (self.new_type(OwnKind::Composite).await?, self.store.allocate_oid().await?);
        let composite = CompositeDescriptor { relation, attributes: Arc::from(all), comments: BTreeMap::new() };
        let descriptor = self.described_type(ty, schema, name, TypeKind::Composite(composite));
        self.put_type_options(&descriptor, options)?;
        self.put_type(descriptor);
        Ok(())
    }

    pub(super) async fn create_range(&mut self, name: &ast::ObjectName, options: &[(String, ast::DataType)]) -> Result<()> {
        let (schema, name) = self.creation_target(name, Persistence::Permanent).await?;
        self.no_type_named(schema, &name)?;
        let (mut subtype, mut multirange, mut difference) = (None, None, None);
        let (mut collation, mut class) = (None, None);
        for (option, value) in options {
            match option.as_str() {
                "subtype" => subtype = Some(self.analyzer.data_type(self.catalog(), value)?.0),
                "multirange_type_name" => multirange = Some(self.multirange_named(value, schema)?),
                "subtype_diff" => difference = Some(last_name(value)),
                // Keys are in the order of the type's own class and of collation C.
                "collation" if !matches!(last_name(value).trim_matches('"'), "C" | "POSIX" | "default" | "ucs_basic") => {
                    return Err(SqlError::unsupported("a range type whose bounds a language orders"));
                }
                "collation" => {
                    collation = Some(ast::ObjectName::from(vec![ast::Ident::with_quote('"', last_name(value).trim_matches('"'))]))
                }
                "subtype_opclass" => class = Some(last_name(value)),
                "canonical" => return Err(SqlError::unsupported("a range type with a canonical function of its own")),
                _ => {
                    let message = format!("type attribute \"{option}\" not recognized");
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
                }
            }
        }
        let subtype: DataType = subtype.ok_or_else(|| SqlError::new(SqlState::SYNTAX_ERROR, "type attribute \"subtype\" is required"))?;
        if subtype.is_pseudo() {
            let message = format!("range subtype cannot be {}", subtype.name());
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        self.may_use(subtype)?;
        if let Some(name) = difference.as_deref() {
            let is_of_user = self.visible_routines(&ast::ObjectName::from(vec![ast::Ident::new(name)])).is_ok_and(|all| !all.is_empty());
            if !is_of_user && !crate::functions::functions_named(name).is_empty() {
                crate::functions::resolve_function(name, &[subtype.base(); 2], false)?;
            }
        }
        let options = self.range_options(subtype, collation.as_ref(), class)?;
        let multirange = multirange.unwrap_or_else(|| multirange_name(&name));
        self.no_type_named(schema, &multirange)?;
        let ty = self.new_type(OwnKind::Range).await?;
        let range = RangeDescriptor { subtype, multirange, difference };
        let descriptor = self.described_type(ty, schema, name, TypeKind::Range(range));
        self.put_type_options(&descriptor, options)?;
        self.put_type(descriptor);
        Ok(())
    }

    /// The name that `MULTIRANGE_TYPE_NAME` gives, for a range type in `schema`.
    fn multirange_named(&self, value: &ast::DataType, schema: Oid) -> Result<String> {
        if let ast::DataType::Custom(name, _) = value
            && let (Some(named), _) = self.split_name(name)?
        {
            self.may_create(name, Persistence::Permanent)?;
            if named == "pg_temp" && !self.is_temporary_schema(schema) {
                return Err(SqlError::unsupported("a temporary multirange type over a permanent range type"));
            }
            if self.schema_oid(&named)? != schema {
                return Err(SqlError::unsupported("a multirange type in another schema than its range type"));
            }
        }
        Ok(last_name(value))
    }

    /// Checks `COLLATION` and `SUBTYPE_OPCLASS`. An index takes the same classes: those that order as the type's default class does.
    fn range_options(&self, subtype: DataType, collation: Option<&ast::ObjectName>, class: Option<String>) -> Result<TypeOptions> {
        let operator_class = class.filter(|class| !is_default_btree_class(class, subtype));
        if let Some(class) = &operator_class {
            crate::ddl::index::operator_class(class, subtype.base())?;
        }
        if collation.is_some() && subtype.info().is_some_and(|info| info.collation == 0) {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, "range collation specified but subtype does not support collation"));
        }
        let collation = collation.map(|name| self.collation(name, subtype)).transpose()?.flatten();
        let effective = collation.as_deref().or_else(|| self.catalog().type_collation(subtype)).unwrap_or("default");
        if subtype.is_collatable() && crate::catalog::collation::order(self.catalog(), self.database, effective).is_some() {
            return Err(SqlError::unsupported("a range type whose bounds a language orders").hint("Give it COLLATION = \"C\"."));
        }
        Ok(TypeOptions { collation, operator_class, ..TypeOptions::default() })
    }
}

/// The name in an option's value, without its schema: multirange types are where their range types are.
fn last_name(value: &ast::DataType) -> String {
    match value {
        ast::DataType::Custom(name, _) => {
            name.0.last().and_then(|part| part.as_ident()).map(|ident| ident.value.clone()).unwrap_or_default()
        }
        other => other.to_string().to_lowercase(),
    }
}

/// PostgreSQL's name for the multirange type over a range type: `floatrange` gives `floatmultirange`.
fn multirange_name(range: &str) -> String {
    match range.rfind("range") {
        Some(at) => format!("{}multirange{}", &range[..at], &range[at + 5..]),
        None => format!("{range}_multirange"),
    }
}

#[cfg(test)]
mod tests {
    use super::multirange_name;

    #[test]
    fn multiranges_are_named_after_their_ranges() {
        assert_eq!(multirange_name("floatrange"), "floatmultirange");
        assert_eq!(multirange_name("span"), "span_multirange");
    }
}
