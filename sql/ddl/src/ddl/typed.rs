//! CREATE TABLE … OF: tables whose columns are the attributes of a composite type, and stay that.

use sqlparser::ast;

use super::DdlRun;
use super::names::display;
use crate::catalog::descriptor::*;
use crate::catalog::types::TypeKind;
use crate::dependency::Used;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{AlterAction, AttributeAction, ColumnChange, ColumnDefinition, TableElement, TypeAction};
use crate::grammar::CloneTree;
use crate::types::DataType;

impl DdlRun<'_> {
    /// Gives a new table the columns of a type, with what the statement says of them.
    pub(super) async fn typed_columns(
        &mut self,
        relation: &mut RelationDescriptor,
        name: &ast::ObjectName,
        elements: &[TableElement],
    ) -> Result<()> {
        let (ty, _) = self.analyzer.data_type(self.changes.snapshot(), &ast::DataType::Custom(name.clone(), vec![]))?;
        let described = self.catalog().types.get(&ty.0).cloned();
        let Some(TypeKind::Composite(composite)) = described.as_ref().map(|ty| &ty.kind) else {
            let message = format!("type {} is not a composite type", display(name));
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        };
        let said: Vec<&ColumnDefinition> =
            elements.iter().filter_map(|element| if let TableElement::Column(column) = element { Some(column) } else { None }).collect();
        for (at, column) in said.iter().enumerate() {
            if !composite.attributes.iter().flatten().any(|attribute| *attribute.name == *column.name) {
                return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, format!("column \"{}\" does not exist", column.name)));
            }
            if column.properties.iter().any(|property| matches!(property, crate::front::statement::ColumnProperty::Virtual(_))) {
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "generated columns are not supported on typed tables"));
            }
            if said[..at].iter().any(|other| other.name == column.name) {
                let message = format!("column \"{}\" specified more than once", column.name);
                return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
            }
        }
        for attribute in composite.attributes.iter().flatten() {
            let name = attribute.name.to_string();
            let plain = ColumnDefinition { name, ty: ast::DataType::Unspecified, collation: None, properties: vec![] };
            let mut definition = said.iter().copied().find(|column| column.name == plain.name).unwrap_or(&plain).clone();
            let collation = self.catalog().recorded_field_collation(ty, &attribute.name);
            definition.collation = collation.map(|name| ast::ObjectName::from(vec![ast::Ident::with_quote('"', name)]));
            self.add_column_as(relation, &definition, (attribute.ty, attribute.typmod), false).await?;
        }
        relation.of_type = Some(ty.0);
        Ok(())
    }

    /// Refuses actions by which a table would not be of its type any more.
    pub(super) fn refuse_on_typed(&self, table: Oid, action: &AlterAction) -> Result<()> {
        let what = match action {
            AlterAction::AddColumn { .. } => "add column to",
            AlterAction::DropColumn { .. } => "drop column from",
            AlterAction::RenameColumn { .. } => "rename column of",
            AlterAction::AlterColumn { change: ColumnChange::Type { .. }, .. } => "alter column type of",
            AlterAction::Inherit(_) => "change inheritance of",
            _ => return Ok(()),
        };
        if self.catalog().relations.get(&table).is_none_or(|relation| relation.of_type.is_none()) {
            return Ok(());
        }
        Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("cannot {what} typed table")))
    }

    /// Changes the tables of a type as `action` changes its attributes, if it says CASCADE.
    pub(super) async fn alter_typed_tables(&mut self, ty: DataType, name: &str, action: &TypeAction) -> Result<()> {
        let tables: Vec<Oid> =
            self.relations_using(&[Used::Object(ty.0)]).filter(|table| table.of_type == Some(ty.0)).map(|table| table.id).collect();
        if tables.is_empty() {
            return Ok(());
        }
        let TypeAction::Cascaded(action) = action else {
            let message = format!("cannot alter type \"{name}\" because it is the type of a typed table");
            let error = SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message);
            return Err(error.hint("Use ALTER ... CASCADE to alter the typed tables too."));
        };
        let action = match &**action {
            TypeAction::RenameAttribute { from, to } => AlterAction::RenameColumn { from: from.clone(), to: to.clone() },
            TypeAction::Attributes(actions) if let [action] = &actions[..] => column_action(action),
            _ => return Err(SqlError::unsupported("ALTER TYPE with several actions on the type of a typed table")),
        };
        for table in tables {
            Box::pin(self.alter_typed_table(table, &action)).await?;
        }
        Ok(())
    }
}

/// What ALTER TABLE does to a column for this change of an attribute.
fn column_action(action: &AttributeAction) -> AlterAction {
    match action {
        AttributeAction::Add(attribute) => {
            let (ty, collation) = attribute.type_and_collation();
            let column =
                ColumnDefinition { name: attribute.name.clone(), ty: ty.clone_tree(), collation: collation.cloned(), properties: vec![] };
            AlterAction::AddColumn { if_not_exists: false, column: Box::new(column) }
        }
        AttributeAction::Drop { name, if_exists, cascade } => {
            AlterAction::DropColumn { if_exists: *if_exists, name: name.clone(), cascade: *cascade }
        }
        AttributeAction::Retype(attribute) => {
            let (ty, collation) = attribute.type_and_collation();
            let change = ColumnChange::Type { ty: ty.clone_tree(), collation: collation.cloned(), using: None };
            AlterAction::AlterColumn { name: attribute.name.clone(), change }
        }
    }
}
