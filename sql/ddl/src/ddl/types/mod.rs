//! What CREATE, ALTER and DROP of types and domains do to the catalog.
//!
//! ```text
//!   create   CREATE TYPE
//!   alter    ALTER TYPE: names, labels, attributes
//!   domain   CREATE DOMAIN, ALTER DOMAIN
//!   remove   DROP TYPE, DROP DOMAIN, and what goes with them
//! ```
//! New labels rewrite no row (`types::enums`); for attributes see `conform`. Constraints of domains are checked against what is stored.

mod alter;
pub(crate) mod conform;
mod create;
mod domain;
mod remove;

use sqlparser::ast;

use super::DdlRun;
use super::names::{display, parts};
use crate::catalog::descriptor::*;
use crate::catalog::store::Descriptor;
use crate::catalog::types::{TypeDescriptor, TypeKind, TypeOptions};
use crate::dependency::Used;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::TypeStatement;
use crate::rights::ObjectKind;
use crate::types::DataType;
use crate::types::own::{Attribute, OwnKind};

impl DdlRun<'_> {
    /// Carries the statement out; answers with the command tag.
    pub(super) async fn change_type_or_domain(&mut self, statement: &TypeStatement) -> Result<String> {
        let tag = |verb: &str, domain: bool| format!("{verb} {}", if domain { "DOMAIN" } else { "TYPE" });
        match statement {
            TypeStatement::CreateEnum { name, labels } => self.create_enum(name, labels).await?,
            TypeStatement::CreateComposite { name, attributes } => self.create_composite(name, attributes).await?,
            TypeStatement::CreateRange { name, options } => self.create_range(name, options).await?,
            TypeStatement::CreateDomain { name, ty, clauses } => {
                self.create_domain(name, ty, clauses).await?;
                return Ok(tag("CREATE", true));
            }
            TypeStatement::Alter { domain, name, action } => {
                self.alter_type(*domain, name, action).await?;
                return Ok(tag("ALTER", *domain));
            }
            TypeStatement::Drop { domain, if_exists, names, cascade } => {
                self.drop_types(*domain, *if_exists, names, *cascade)?;
                return Ok(tag("DROP", *domain));
            }
        }
        Ok(tag("CREATE", false))
    }

    /// Adds or replaces a type.
    pub(super) fn put_type(&mut self, ty: TypeDescriptor) {
        self.changes.put(Descriptor::Type(Box::new(ty)));
    }

    /// Records the collations and the operator class of a type.
    fn put_type_options(&mut self, ty: &TypeDescriptor, options: TypeOptions) -> Result<()> {
        if options == self.catalog().type_options(ty.ty).cloned().unwrap_or_default() {
            return Ok(());
        }
        let is_temporary = self.catalog().temporary().schema().is_some_and(|schema| schema.id == ty.schema);
        if is_temporary {
            // The options of a range type are only shown.
            if !matches!(ty.kind, TypeKind::Range(_)) {
                return Err(SqlError::unsupported("a collation in a temporary type"));
            }
            self.no_effect(&format!("the collation or operator class of type \"{}\"", ty.name));
            return Ok(());
        }
        let mut database = self.current_database()?;
        database.type_options.insert(ty.ty.0, options);
        database.type_options.retain(|_, options| *options != TypeOptions::default());
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }

    /// The collation of a column or a domain of type `ty`: the one that is named, or that of the type if it is a domain.
    pub(super) fn column_collation(&self, named: Option<&ast::ObjectName>, ty: DataType) -> Result<Option<String>> {
        match named {
            Some(name) => self.collation(name, ty),
            None => Ok(self.catalog().domain_collation(ty).map(str::to_owned)),
        }
    }

    /// The OID of a new type.
    async fn new_type(&mut self, kind: OwnKind) -> Result<DataType> {
        let number = self.store.allocate_oid().await?;
        DataType::own(kind, number).ok_or_else(|| SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "there are no numbers left for types"))
    }

    /// A new type of the current role.
    fn described_type(&self, ty: DataType, schema: Oid, name: String, kind: TypeKind) -> TypeDescriptor {
        let grants = self.initial_grants(ObjectKind::Type, schema);
        TypeDescriptor { ty, database: self.database, schema, name, owner: self.role, comment: None, kind, grants }
    }

    /// Whether a schema has a type of this name that is neither an array nor a relation's row type.
    fn has_named_type(&self, schema: Oid, name: &str) -> bool {
        self.catalog().type_names.contains_key(&(schema, name.to_owned()))
            || self.extension_type(schema, name).is_some_and(|ty| !ty.is_array())
    }

    /// The type of this name that an extension has put into a schema.
    fn extension_type(&self, schema: Oid, name: &str) -> Option<DataType> {
        let (ty, extension) = DataType::from_extension_typname(name)?;
        let created = &self.catalog().databases.get(&self.database)?.extensions;
        created.iter().any(|other| other.name == extension && other.schema == schema).then_some(ty)
    }

    /// `42710` if a type has the name, be it that of a table's rows.
    pub(super) fn no_type_named(&self, schema: Oid, name: &str) -> Result<()> {
        let taken = SqlError::new(SqlState::DUPLICATE_OBJECT, format!("type \"{name}\" already exists"));
        if self.has_named_type(schema, name) {
            return Err(taken);
        }
        match self.catalog().relation_named(schema, name) {
            Some(relation) if !matches!(relation.kind, RelationKind::Sequence(_)) => Err(taken),
            _ => Ok(()),
        }
    }

    /// The same for a relation, whose rows are to have a type of its name.
    pub(super) fn row_type_must_be_free(&self, schema: Oid, name: &str) -> Result<()> {
        if !self.has_named_type(schema, name) {
            return Ok(());
        }
        Err(SqlError::new(SqlState::DUPLICATE_OBJECT, format!("type \"{name}\" already exists")).hint(
            "A relation has an associated type of the same name, so you must use a name that doesn't conflict with any existing type.",
        ))
    }

    /// A type by name, built in or not; None if there is none.
    pub(in crate::ddl) fn find_type(&self, name: &ast::ObjectName) -> Result<Option<DataType>> {
        let (schema, last) = self.split_name(name)?;
        let in_schema = |schema: &str| {
            let schema = self.catalog().schema_named(self.database, schema)?;
            if let Some(ty) = self.extension_type(schema, &last) {
                return Some(ty);
            }
            if schema == PG_CATALOG_OID {
                return DataType::from_typname(&last).or_else(|| DataType::from_name(&last));
            }
            let own = |name: &str| {
                let row = self.catalog().relation_named(schema, name).filter(|r| !matches!(r.kind, RelationKind::Sequence(_)));
                self.catalog().type_names.get(&(schema, name.to_owned())).copied().or(row.map(|r| DataType(r.id)))
            };
            own(&last).or_else(|| own(last.strip_prefix('_')?)?.array_type())
        };
        match schema {
            Some(schema) => {
                self.schema_oid(&schema)?;
                Ok(in_schema(&schema))
            }
            None => Ok(self.search_path.iter().find_map(|schema| in_schema(schema))),
        }
    }

    /// The descriptor of a type that a user has made.
    fn own_type(&self, name: &ast::ObjectName) -> Result<TypeDescriptor> {
        let shown = display(name);
        let ty = self.find_type(name)?.ok_or_else(|| undefined_type(&shown))?;
        if let Some(OwnKind::Row(_)) = ty.own_kind() {
            let message = format!("{} is a table's row type", parts(name)?.pop().unwrap_or_default());
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).hint("Use ALTER TABLE instead."));
        }
        match self.catalog().types.get(&ty.0) {
            Some(descriptor) => Ok(descriptor.as_ref().clone()),
            None if ty.is_array() => {
                let message = format!("cannot alter array type {}", self.shown_type(ty));
                let element = self.shown_type(ty.element().unwrap_or(ty));
                Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
                    .hint(format!("You can alter type {element}, which will alter the array type as well.")))
            }
            None => Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("must be owner of type {shown}"))),
        }
    }

    /// A type's name in messages, from the catalog as it is by now.
    pub(in crate::ddl) fn shown_type(&self, ty: DataType) -> String {
        if let Some(element) = ty.element().filter(|_| ty.is_own()) {
            return format!("{}[]", self.shown_type(element));
        }
        if let Some(OwnKind::Row(relation)) = ty.own_kind() {
            return self.catalog().relations.get(&relation).map(|r| self.shown(r)).unwrap_or_default();
        }
        let Some(descriptor) = self.catalog().own_type(ty).filter(|_| !ty.needs_extension()) else { return ty.name() };
        let name = match &descriptor.kind {
            TypeKind::Range(range) if ty.is_multirange() => &range.multirange,
            _ => &descriptor.name,
        };
        let found = self.search_path.iter().find_map(|schema| {
            let schema = self.catalog().schema_named(self.database, schema)?;
            self.catalog().type_names.get(&(schema, name.clone())).copied()
        });
        if found == Some(ty) { name.clone() } else { format!("{}.{name}", self.schema_name(descriptor.schema)) }
    }

    /// Columns of tables that hold values of a type, or contain such values, in order of their tables: table, column, and whether the column is of that very type.
    pub(super) fn columns_with(&self, ty: DataType) -> Vec<(RelationDescriptor, ColumnDescriptor, bool)> {
        let mut out = vec![];
        for relation in self.catalog().relations_using(self.types_containing(ty)) {
            let Some(table) = relation.table() else { continue };
            for column in table.columns.iter().filter(|c| self.contains(c.ty, ty, 0)) {
                out.push((relation.as_ref().clone(), column.clone(), self.is_over(column.ty, ty)));
            }
        }
        out
    }

    /// `ty`, and the types and row types that have values of it inside.
    fn types_containing(&self, ty: DataType) -> std::collections::BTreeSet<DataType> {
        let (mut found, mut pending) = (std::collections::BTreeSet::from([ty]), vec![ty]);
        while let Some(inner) = pending.pop() {
            let used = [Used::Object(inner.0)];
            let outer = self.types_using(&used).map(|outer| outer.ty).chain(self.relations_using(&used).map(|table| DataType(table.id)));
            pending.extend(outer.chain(inner.multirange_of()).filter(|outer| self.contains(*outer, ty, 0) && found.insert(*outer)));
        }
        found
    }

    /// Whether a type is the other one or a domain over it.
    fn is_over(&self, ty: DataType, other: DataType) -> bool {
        ty == other || self.catalog().types.get(&ty.0).and_then(|t| t.domain()).is_some_and(|domain| self.is_over(domain.base, other))
    }

    /// Whether values of a type may have values of another one inside.
    pub(super) fn contains(&self, ty: DataType, other: DataType, depth: usize) -> bool {
        const MOST_NESTED: usize = 100;
        if ty == other || !ty.is_own() || depth > MOST_NESTED {
            return ty == other;
        }
        let inside = |part: DataType| self.contains(part, other, depth + 1);
        if let Some(element) = ty.element() {
            return inside(element);
        }
        if let Some(OwnKind::Row(relation)) = ty.own_kind() {
            let table = self.catalog().relations.get(&relation).and_then(|r| r.table());
            return table.is_some_and(|table| table.columns.iter().any(|c| inside(c.ty)));
        }
        self.catalog().own_type(ty).is_some_and(|descriptor| descriptor.parts().into_iter().any(inside))
    }

    /// `COMMENT ON TYPE`, `COMMENT ON DOMAIN`.
    pub(super) fn comment_on_type(&mut self, domain: bool, name: &ast::ObjectName, comment: Option<String>) -> Result<()> {
        let mut ty = self.own_type(name)?;
        if domain && ty.domain().is_none() {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a domain", ty.name)));
        }
        ty.comment = comment;
        self.put_type(ty);
        Ok(())
    }
}

impl DdlRun<'_> {
    /// `COMMENT ON COLUMN` of a composite type; false if it is none.
    pub(super) fn comment_on_attribute(&mut self, owner: &ast::ObjectName, attribute: &str, comment: Option<&str>) -> Result<bool> {
        let Some(ty) = self.find_type(owner)?.filter(|ty| ty.own_kind() == Some(OwnKind::Composite)) else { return Ok(false) };
        let Some(mut descriptor) = self.catalog().types.get(&ty.0).map(|ty| ty.as_ref().clone()) else { return Ok(false) };
        let TypeKind::Composite(composite) = &mut descriptor.kind else { return Ok(false) };
        let named = |a: &Option<Attribute>| a.as_ref().is_some_and(|a| *a.name == *attribute);
        let Some(at) = composite.attributes.iter().position(named) else {
            let message = format!("column \"{attribute}\" of relation \"{}\" does not exist", descriptor.name);
            return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
        };
        match comment {
            Some(text) => drop(composite.comments.insert(at as u32 + 1, text.to_owned())),
            None => drop(composite.comments.remove(&(at as u32 + 1))),
        }
        self.put_type(descriptor);
        Ok(true)
    }

    /// `COMMENT ON CONSTRAINT … ON DOMAIN`.
    pub(super) fn comment_on_domain_constraint(
        &mut self,
        name: &ast::ObjectName,
        on: Option<&ast::ObjectName>,
        comment: Option<String>,
    ) -> Result<()> {
        let on = on.ok_or_else(|| SqlError::internal("a constraint of no domain"))?;
        let (mut ty, wanted) = (self.own_type(on)?, self.split_name(name)?.1);
        let message = format!("constraint \"{wanted}\" for domain {} does not exist", ty.name);
        let TypeKind::Domain(domain) = &mut ty.kind else {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a domain", ty.name)));
        };
        match domain.checks.iter_mut().find(|check| check.name == wanted) {
            Some(check) => check.comment = comment,
            None => return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message)),
        }
        self.put_type(ty);
        Ok(())
    }
}

fn undefined_type(name: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("type \"{name}\" does not exist"))
}
