//! ALTER TYPE, and what ALTER DOMAIN has in common with it.

use std::sync::Arc;

use sqlparser::ast;

use super::create::{check_label, no_room};
use crate::catalog::types::{TypeDescriptor, TypeKind, TypeOptions};
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{AttributeAction, TypeAction};
use crate::types::Position;
use crate::types::own::Label;

impl DdlRun<'_> {
    pub(super) async fn alter_type(&mut self, domain: bool, name: &ast::ObjectName, action: &TypeAction) -> Result<()> {
        let mut ty = self.own_type(name)?;
        if domain && ty.domain().is_none() {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("{} is not a domain", ty.name)));
        }
        // Every dump sets the owner.
        if !matches!(action, TypeAction::Owner(_)) {
            self.refuse_region_type(ty.ty)?;
        }
        match action.without_cascade() {
            TypeAction::Rename(to) => {
                self.no_type_named(ty.schema, to)?;
                ty.name.clone_from(to);
            }
            TypeAction::SetSchema(schema) => {
                let schema = self.schema_oid(schema)?;
                if schema != ty.schema {
                    self.no_type_named(schema, &ty.name)?;
                }
                ty.schema = schema;
            }
            TypeAction::Owner(owner) => self.set_type_owner(&mut ty, owner)?,
            TypeAction::AddValue { label, if_not_exists, place } => {
                check_label(label)?;
                let mut labels = labels_of(&ty)?.to_vec();
                if labels.iter().any(|known| *known.name == **label) {
                    let message = format!("enum label \"{label}\" already exists");
                    if *if_not_exists {
                        self.notice(SqlState::DUPLICATE_OBJECT, format!("{message}, skipping"));
                        return Ok(());
                    }
                    return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
                }
                add_label(&mut labels, label, place.as_ref())?;
                ty.kind = TypeKind::Enum(labels.into());
            }
            TypeAction::RenameValue { from, to } => {
                check_label(to)?;
                let mut labels = labels_of(&ty)?.to_vec();
                let at = position_of(&labels, from)?;
                if labels.iter().any(|known| *known.name == **to) {
                    return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, format!("enum label \"{to}\" already exists")));
                }
                labels[at].name = to.as_str().into();
                ty.kind = TypeKind::Enum(labels.into());
            }
            TypeAction::RenameAttribute { from, to } => {
                rename_attribute(&mut ty, from, to)?;
                self.alter_typed_tables(ty.ty, &ty.name, action).await?;
            }
            TypeAction::Attributes(actions) => {
                self.alter_typed_tables(ty.ty, &ty.name, action).await?;
                let mut options = self.catalog().type_options(ty.ty).cloned().unwrap_or_default();
                for action in actions {
                    self.alter_attribute(&mut ty, &mut options, action)?;
                }
                self.put_type_options(&ty, options)?;
                let (of, before) = (ty.ty, self.catalog().clone());
                self.put_type(ty);
                return self.conform_to_type(before, of).await;
            }
            of_domain => return self.alter_domain(ty, of_domain).await,
        }
        self.put_type(ty);
        Ok(())
    }

    fn alter_attribute(&mut self, ty: &mut TypeDescriptor, options: &mut TypeOptions, action: &AttributeAction) -> Result<()> {
        let (of, name) = (ty.ty, ty.name.clone());
        let TypeKind::Composite(composite) = &mut ty.kind else { return Err(not_composite(&name)) };
        let mut attributes = composite.attributes.to_vec();
        let find = |wanted: &str| attributes.iter().position(|a| a.as_ref().is_some_and(|a| *a.name == *wanted));
        let missing = |wanted: &str| format!("column \"{wanted}\" of relation \"{name}\" does not exist");
        match action {
            AttributeAction::Add(definition) => {
                if find(&definition.name).is_some() {
                    let message = format!("column \"{}\" of relation \"{name}\" already exists", definition.name);
                    return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
                }
                let attribute = self.attribute(definition)?;
                if self.contains(attribute.ty, of, 0) {
                    return Err(SqlError::new(
                        SqlState::INVALID_TABLE_DEFINITION,
                        format!("composite type {name} cannot be made a member of itself"),
                    ));
                }
                self.collate_attribute(options, attributes.len(), definition)?;
                attributes.push(Some(attribute));
            }
            AttributeAction::Drop { name: wanted, if_exists, cascade } => match find(wanted) {
                Some(at) => {
                    self.drop_field_users(of, at as u32 + 1, &format!("column {wanted} of composite type {}", of.name()), *cascade)?;
                    options.attribute_collations.remove(&(at as u32 + 1));
                    attributes[at] = None;
                }
                None if *if_exists => {
                    self.notice(SqlState::SUCCESS, format!("{}, skipping", missing(wanted)));
                    return Ok(());
                }
                None => return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, missing(wanted))),
            },
            AttributeAction::Retype(definition) => {
                let at = find(&definition.name).ok_or_else(|| SqlError::new(SqlState::UNDEFINED_COLUMN, missing(&definition.name)))?;
                // Values that are stored have the old type inside.
                let users = self.columns_with(of);
                if let Some((table, column, _)) = users.iter().find(|(.., whole)| !whole).or(users.first()) {
                    let message = format!("cannot alter type \"{name}\" because column \"{}.{}\" uses it", table.name, column.name);
                    return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
                }
                self.refuse_retype_under_expressions(of, at as u32 + 1, &name)?;
                self.collate_attribute(options, at, definition)?;
                attributes[at] = Some(self.attribute(definition)?);
            }
        }
        composite.attributes = Arc::from(attributes);
        Ok(())
    }
}

fn not_composite(name: &str) -> SqlError {
    SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a composite type"))
}

fn labels_of(ty: &TypeDescriptor) -> Result<&Arc<[Label]>> {
    match &ty.kind {
        TypeKind::Enum(labels) => Ok(labels),
        _ => Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("{} is not an enum", ty.name))),
    }
}

fn position_of(labels: &[Label], wanted: &str) -> Result<usize> {
    let found = labels.iter().position(|label| *label.name == *wanted);
    found.ok_or_else(|| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("\"{wanted}\" is not an existing enum label")))
}

/// Adds a label at the end, or beside another one.
fn add_label(labels: &mut Vec<Label>, name: &str, place: Option<&(String, bool)>) -> Result<()> {
    let at = match place {
        None => labels.len(),
        Some((neighbour, before)) => position_of(labels, neighbour)? + usize::from(!before),
    };
    let before = at.checked_sub(1).map(|at| labels[at].position);
    let position = Position::between(before, labels.get(at).map(|label| label.position)).ok_or_else(no_room)?;
    labels.insert(at, Label { position, name: name.into() });
    Ok(())
}

fn rename_attribute(ty: &mut TypeDescriptor, from: &str, to: &str) -> Result<()> {
    let TypeKind::Composite(composite) = &mut ty.kind else { return Err(not_composite(&ty.name)) };
    let mut attributes = composite.attributes.to_vec();
    let taken = attributes.iter().flatten().any(|a| *a.name == *to);
    let found = attributes.iter_mut().flatten().find(|a| *a.name == *from);
    let attribute = found.ok_or_else(|| SqlError::new(SqlState::UNDEFINED_COLUMN, format!("column \"{from}\" does not exist")))?;
    if taken {
        let message = format!("column \"{to}\" of relation \"{}\" already exists", ty.name);
        return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
    }
    attribute.name = to.into();
    composite.attributes = Arc::from(attributes);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_stand_where_they_are_put() {
        let mut labels = vec![];
        for (name, place) in [("b", None), ("d", None), ("a", Some(("b", true))), ("c", Some(("b", false))), ("e", Some(("d", false)))] {
            add_label(&mut labels, name, place.map(|(neighbour, before): (&str, bool)| (neighbour.to_owned(), before)).as_ref()).unwrap();
        }
        assert_eq!(labels.iter().map(|label| &*label.name).collect::<String>(), "abcde");
        assert!(labels.is_sorted_by_key(|label| label.position));
    }
}
