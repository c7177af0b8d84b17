//! May the role make this schema change?
//!
//! Asked before anything is changed, of every statement by its kind. What does not exist is no business of ours: the statement itself says so, in its own words. Statements about
//! roles and privileges ask for themselves.

use sqlparser::ast;

use crate::catalog::descriptor::*;
use crate::ddl::DdlRun;
use crate::error::Result;
use crate::front::statement::*;
use crate::rights::Privileges;
use crate::rights::check::{denied, not_owner, refused, word};
use crate::types::DataType;

impl DdlRun<'_> {
    /// `42501` unless the role may carry out the statement.
    pub(in crate::ddl) fn authorize(&self, ddl: &Ddl) -> Result<()> {
        if self.rights().is_superuser() {
            return Ok(());
        }
        match ddl {
            Ddl::CreateTable(create) => {
                self.may_create(&create.name, create.persistence)?;
                create.inherits.iter().try_for_each(|parent| self.must_own(parent))?;
                let of_type = create.of_type.as_ref().and_then(|name| self.find_type(name).ok().flatten());
                of_type.map_or(Ok(()), |ty| self.may_use(ty))?;
                create.elements.iter().try_for_each(|element| self.may_have(element))
            }
            Ddl::CreatePartition(create) => {
                self.may_create(&create.name, create.persistence)?;
                self.must_own(&create.parent)?;
                create.elements.iter().try_for_each(|element| self.may_have(element))
            }
            Ddl::CreateTableAs(create) => self.may_create(&create.name, create.persistence),
            Ddl::CreateSequence(create) => self.may_create(&create.name, create.persistence),
            Ddl::CreateView(create) => {
                self.may_create(&create.name, if create.temporary { Persistence::Temporary } else { Persistence::Permanent })?;
                if create.or_replace { self.may_replace(create) } else { Ok(()) }
            }
            Ddl::CreateIndex(create) => self.must_own(&create.table),
            Ddl::CreateSchema(create) => self.may_create_schema(create),
            // One that is there is told of before anybody is asked for rights.
            Ddl::CreateExtension(create) | Ddl::CreateExtensionCascade(create)
                if create.name == "plpgsql" || self.has_extension(&create.name) =>
            {
                Ok(())
            }
            Ddl::CreateExtension(create) | Ddl::CreateExtensionCascade(create) => self.may_create_schemas().map_err(|_| {
                refused(format!("permission denied to create extension \"{}\"", create.name))
                    .hint("Must have CREATE privilege on current database to create this extension.")
            }),
            Ddl::AlterExtension { name, .. } => self.must_own_extension(name),
            Ddl::Drop(drop) => drop.names.iter().try_for_each(|name| self.may_drop(drop.kind, name)),
            Ddl::Truncate(truncate) => {
                truncate.tables.iter().try_for_each(|name| self.may_truncate(name, truncate.cascade, truncate.restart))
            }
            Ddl::Refresh(refresh) => self.may_maintain(&refresh.name),
            Ddl::Reindex { of: Reindexed::Index | Reindexed::Table, name } => self.may_maintain(name),
            Ddl::Reindex { .. } if self.rights().has(crate::catalog::predefined::MAINTAIN) => Ok(()),
            Ddl::Reindex { of: Reindexed::Schema, name } => self.must_own_schema(&self.split_name(name)?.1),
            Ddl::Reindex { of: Reindexed::Database | Reindexed::System, .. } => {
                let database = self.catalog().databases.get(&self.database);
                database.map_or(Ok(()), |database| self.must_own_database(database))
            }
            Ddl::AlterTable { name, actions, .. } => {
                self.must_own(name)?;
                actions.iter().try_for_each(|action| self.may_alter(name, action))
            }
            Ddl::AlterSequence { name, .. } => self.must_own(name),
            Ddl::CreateDatabase { name: _, options, .. } => self.may_create_database(options),
            Ddl::DropDatabase { name, .. } | Ddl::AlterDatabase { name, action: NameAction::Rename(_) } => {
                let Some(database) = self.catalog().database_named(name) else { return Ok(()) };
                self.must_own_database(database)?;
                let renames = matches!(ddl, Ddl::AlterDatabase { .. });
                if renames && !self.creates_databases() { Err(refused("permission denied to rename database")) } else { Ok(()) }
            }
            Ddl::AlterSchema { name, action: NameAction::Rename(_) } => {
                self.must_own_schema(name)?;
                self.may_create_schemas()
            }
            Ddl::Comment { object, name, on, .. } => self.may_comment(object, name, on.as_ref()),
            Ddl::Types(statement) => self.may_change_type(statement),
            Ddl::Statistics(statement) => match &**statement {
                StatisticsStatement::Create { table, .. } => self.must_own(table),
                _ => Ok(()),
            },
            Ddl::Collation(statement) => match &**statement {
                CollationStatement::Create { name, .. } => self.may_create(name, Persistence::Permanent),
                CollationStatement::Alter { .. } => Ok(()),
            },
            Ddl::Regions(statement) => match &**statement {
                RegionStatement::Database { name, .. } | RegionStatement::Zone { of: ZoneTarget::Database(name), .. } => {
                    self.catalog().database_named(name).map_or(Ok(()), |database| self.must_own_database(database))
                }
                RegionStatement::Zone {
                    of: ZoneTarget::Table(name) | ZoneTarget::Index { name, .. } | ZoneTarget::Partition { name, .. },
                    ..
                } => self.must_own(name),
            },
            Ddl::DropAbsent(_) | Ddl::UserObjects(_) | Ddl::Replication { .. } => Ok(()),
            // These statements check rights where they are carried out.
            Ddl::EventTrigger(_) => Ok(()),
            Ddl::AlterDatabase { .. } | Ddl::AlterSchema { .. } | Ddl::Routines(_) | Ddl::Trigger(_) => Ok(()),
            Ddl::CreateRole { .. } | Ddl::AlterRole { .. } | Ddl::RenameRole { .. } | Ddl::DropRole { .. } | Ddl::Rights(_) => Ok(()),
            Ddl::SplitAt { .. } => Err(refused("must be superuser to split ranges")),
        }
    }

    pub(super) fn creates_databases(&self) -> bool {
        self.catalog().role(self.role).is_some_and(|role| role.create_db)
    }

    /// Where a new object of this name would go, and whether the role may create there.
    pub(in crate::ddl) fn may_create(&self, name: &ast::ObjectName, persistence: Persistence) -> Result<()> {
        let (schema, _) = self.split_name(name)?;
        if persistence == Persistence::Temporary || schema.as_deref().map_or_else(|| self.creates_temporary(), |name| name == "pg_temp") {
            let Some(database) = self.catalog().databases.get(&self.database) else { return Ok(()) };
            if self.rights().on_database(database, Privileges::TEMPORARY).is_empty() {
                return Err(refused(format!("permission denied to create temporary tables in database \"{}\"", database.name)));
            }
            return Ok(());
        }
        let place = match schema {
            Some(schema) => self.catalog().schema_named(self.database, &schema),
            None => self.creation_schema().ok(),
        };
        // Creating in a system schema is refused elsewhere, with another message.
        place
            .filter(|schema| !matches!(*schema, PG_CATALOG_OID | INFORMATION_SCHEMA_OID))
            .map_or(Ok(()), |schema| self.rights().create_in(schema))
    }

    /// A relation by the name of a statement, if there is one; with it whether the name is that of an index.
    fn named(&self, name: &ast::ObjectName) -> Option<(RelationDescriptor, bool)> {
        let (_, last) = self.split_name(name).ok()?;
        let relation = self.catalog().relations.get(&self.find(name).ok()??)?;
        Some((relation.as_ref().clone(), relation.name != last))
    }

    /// `42501` if a name has a schema that the role may not use.
    pub(in crate::ddl) fn must_see(&self, name: &ast::ObjectName) -> Result<()> {
        let schema = self.split_name(name)?.0.and_then(|schema| self.catalog().schema_named(self.database, &schema));
        schema.map_or(Ok(()), |schema| self.rights().use_schema(schema))
    }

    fn must_own(&self, name: &ast::ObjectName) -> Result<()> {
        self.must_see(name)?;
        match self.named(name) {
            Some((relation, is_index)) if !self.rights().has(relation.owner) => {
                let last = self.split_name(name)?.1;
                Err(if is_index { not_owner("index", &last) } else { not_owner(word(&relation), &last) })
            }
            _ => Ok(()),
        }
    }

    /// REFRESH and REINDEX are for the owner, and for roles with MAINTAIN.
    fn may_maintain(&self, name: &ast::ObjectName) -> Result<()> {
        self.must_see(name)?;
        match self.named(name) {
            Some((relation, _)) if self.rights().maintains(&relation) => Ok(()),
            Some((relation, is_index)) if crate::types::release::Release::is_18() => {
                Err(denied(if is_index { "index" } else { word(&relation) }, &self.split_name(name)?.1))
            }
            _ => self.must_own(name),
        }
    }

    /// Only a view where the new one goes is replaced, not another that the search path leads to.
    fn may_replace(&self, create: &CreateView) -> Result<()> {
        let (schema, last) = self.split_name(&create.name)?;
        let place = match schema {
            Some(schema) => self.catalog().schema_named(self.database, &schema),
            None if create.temporary => self.catalog().temporary().schema().map(|schema| schema.id),
            None => self.creation_schema().ok(),
        };
        match place.and_then(|schema| self.catalog().relation_named(schema, &last)) {
            Some(there) if !self.rights().has(there.owner) => Err(not_owner(word(there), &last)),
            _ => Ok(()),
        }
    }

    fn may_use_type(&self, ty: &ast::DataType) -> Result<()> {
        let Ok((ty, _)) = self.analyzer.data_type(self.catalog(), ty) else { return Ok(()) };
        self.may_use(ty)
    }

    pub(in crate::ddl) fn may_use(&self, ty: DataType) -> Result<()> {
        let ty = ty.element().unwrap_or(ty);
        match self.catalog().own_type(ty).filter(|_| ty.is_own()) {
            Some(own) if !self.rights().on_type(own) => Err(denied("type", &self.shown_type(own.ty))),
            _ => Ok(()),
        }
    }

    /// What a new table is made of.
    fn may_have(&self, element: &TableElement) -> Result<()> {
        match element {
            TableElement::Column(column) => {
                self.may_use_type(&column.ty)?;
                column.properties.iter().try_for_each(|property| match property {
                    ColumnProperty::Constraint(constraint) => self.may_constrain(constraint),
                    _ => Ok(()),
                })
            }
            TableElement::Constraint(constraint) => self.may_constrain(constraint),
            TableElement::Like(like) => {
                self.named(&like.source).map_or(Ok(()), |(source, _)| self.rights().need(&source, Privileges::SELECT))
            }
        }
    }

    /// A foreign key asks for REFERENCES on the columns that it is onto.
    fn may_constrain(&self, constraint: &ConstraintDefinition) -> Result<()> {
        let (Rule::Foreign(foreign) | Rule::ForeignWith(foreign, _)) = &constraint.rule else { return Ok(()) };
        let Some((target, _)) = self.named(&foreign.target) else { return Ok(()) };
        let (rights, target) = (self.rights(), self.as_shown(target));
        if rights.on_relation(&target, Privileges::REFERENCES).has(Privileges::REFERENCES) {
            return Ok(());
        }
        let Some(table) = target.table() else { return Ok(()) };
        let named: Vec<u32> = foreign.referenced.iter().filter_map(|name| table.column_named(name).map(|c| c.id)).collect();
        let columns = if named.is_empty() {
            table.primary_key().unwrap_or(&table.primary).declared().iter().map(|k| k.column).collect()
        } else {
            named
        };
        let by_column = columns.iter().all(|column| !rights.on_column(&target, *column, Privileges::REFERENCES).is_empty());
        if by_column { Ok(()) } else { Err(denied(word(&target), &target.name)) }
    }

    fn may_alter(&self, name: &ast::ObjectName, action: &AlterAction) -> Result<()> {
        match action {
            AlterAction::AddColumn { column, .. } => self.may_have(&TableElement::Column((**column).clone())),
            AlterAction::AlterColumn { change: ColumnChange::Type { ty, .. }, .. } => self.may_use_type(ty),
            AlterAction::AddConstraint(constraint) => self.may_constrain(constraint),
            AlterAction::RenameTo(_) => self.named(name).map_or(Ok(()), |(relation, _)| self.rights().create_in(relation.schema)),
            AlterAction::SetSchema(schema) => {
                self.catalog().schema_named(self.database, schema).map_or(Ok(()), |schema| self.rights().create_in(schema))
            }
            AlterAction::AttachPartition { name, .. }
            | AlterAction::DetachPartition { name, .. }
            | AlterAction::AttachIndex(name)
            | AlterAction::Inherit(name)
            | AlterAction::NoInherit(name) => self.must_own(name),
            _ => Ok(()),
        }
    }

    fn may_create_schema(&self, create: &CreateSchema) -> Result<()> {
        self.may_create_schemas()?;
        let Some(owner) = &create.owner else { return Ok(()) };
        let owner = self.role_oid(owner)?;
        if self.rights().members.can_set_role(self.role, owner) {
            return Ok(());
        }
        Err(refused(format!("must be member of role \"{}\"", self.role_name(owner))))
    }

    fn may_create_database(&self, options: &[(String, String)]) -> Result<()> {
        if !self.creates_databases() {
            return Err(refused("permission denied to create database"));
        }
        match options.iter().find(|(option, _)| option == "owner") {
            Some((_, owner)) if !self.rights().members.can_set_role(self.role, self.role_oid(owner)?) => {
                Err(refused(format!("must be member of role \"{owner}\"")))
            }
            _ => Ok(()),
        }
    }

    fn must_own_schema(&self, name: &str) -> Result<()> {
        match self.catalog().schemas.named(self.database, name) {
            Some(schema) if !self.rights().has(schema.owner) => Err(not_owner("schema", name)),
            _ => Ok(()),
        }
    }

    fn must_own_extension(&self, name: &str) -> Result<()> {
        let database = self.catalog().databases.get(&self.database);
        let owner = database.and_then(|d| d.extensions.iter().find(|e| e.name == name)).map(|e| e.owner);
        if owner.is_some_and(|owner| !self.rights().has(owner)) { Err(not_owner("extension", name)) } else { Ok(()) }
    }

    fn may_drop(&self, kind: ObjectWord, name: &ast::ObjectName) -> Result<()> {
        let last = self.split_name(name)?.1;
        match kind {
            ObjectWord::Schema => self.must_own_schema(&last),
            ObjectWord::Extension => self.must_own_extension(&last),
            _ => {
                self.must_see(name)?;
                // The owner of a schema may drop all that is in it.
                let Some((relation, _)) = self.named(name) else { return Ok(()) };
                let of_schema = self.catalog().schemas.get(&relation.schema).is_some_and(|schema| self.rights().has(schema.owner));
                if of_schema { Ok(()) } else { self.must_own(name) }
            }
        }
    }

    fn may_truncate(&self, name: &ast::ObjectName, cascade: bool, restart: bool) -> Result<()> {
        self.must_see(name)?;
        let Some((relation, _)) = self.named(name) else { return Ok(()) };
        let mut all = vec![relation.id];
        let mut at = 0;
        while let Some(relation) = all.get(at).and_then(|id| self.catalog().relations.get(id)) {
            at += 1;
            self.rights().need(relation, Privileges::TRUNCATE)?;
            for sequence in self.sequences_owned_by(relation.id).iter().filter(|_| restart) {
                self.catalog().relations.get(sequence).map_or(Ok(()), |sequence| self.rights().own(sequence))?;
            }
            let others = if cascade { crate::catalog::partition::referring_relations(self.catalog(), relation) } else { Vec::new() };
            for other in others {
                if !all.contains(&other) {
                    all.push(other);
                }
            }
        }
        Ok(())
    }

    fn may_comment(&self, object: &str, name: &ast::ObjectName, on: Option<&ast::ObjectName>) -> Result<()> {
        // A column's name has one part more than `split_name` takes.
        let last = if object == "column" { String::new() } else { self.split_name(name)?.1 };
        match object {
            "column" => {
                let mut owner = name.clone();
                owner.0.pop();
                self.must_see(&owner)?;
                match self.named(&owner) {
                    Some((relation, _)) if !self.rights().has(relation.owner) => Err(not_owner("relation", &relation.name)),
                    _ => Ok(()),
                }
            }
            "constraint" => on.map_or(Ok(()), |table| self.must_own(table)),
            // Their owners are checked where they are looked up.
            "trigger" | "policy" | "statistics" | "collation" | "publication" | "subscription" => Ok(()),
            "schema" => self.must_own_schema(&last),
            "database" => self.catalog().database_named(&last).map_or(Ok(()), |database| self.must_own_database(database)),
            "role" => {
                let Some(role) = self.catalog().role_named(&last) else { return Ok(()) };
                if role.superuser {
                    return Err(refused("must be superuser"));
                }
                if self.catalog().role(self.role).is_some_and(|role| role.create_role) {
                    Ok(())
                } else {
                    Err(refused("must have CREATEROLE privilege"))
                }
            }
            "extension" => self.may_drop(ObjectWord::Extension, name),
            "type" | "domain" => self.must_own_type(name),
            "domain constraint" => on.map_or(Ok(()), |domain| self.must_own_type(domain)),
            _ => self.must_own(name),
        }
    }

    fn must_own_type(&self, name: &ast::ObjectName) -> Result<()> {
        let found = self.find_type(name).ok().flatten().and_then(|ty| self.catalog().own_type(ty));
        match found {
            Some(ty) if !self.rights().has(ty.owner) => Err(not_owner("type", &self.shown_type(ty.ty))),
            _ => Ok(()),
        }
    }

    fn may_change_type(&self, statement: &TypeStatement) -> Result<()> {
        match statement {
            TypeStatement::CreateEnum { name, .. } | TypeStatement::CreateRange { name, .. } => {
                self.may_create(name, Persistence::Permanent)
            }
            TypeStatement::CreateComposite { name, attributes } => {
                self.may_create(name, Persistence::Permanent)?;
                attributes.iter().try_for_each(|attribute| self.may_use_type(attribute.type_and_collation().0))
            }
            TypeStatement::CreateDomain { name, ty, .. } => {
                self.may_create(name, Persistence::Permanent)?;
                self.may_use_type(ty)
            }
            TypeStatement::Alter { name, action, .. } => {
                self.must_own_type(name)?;
                let TypeAction::Attributes(actions) = action.without_cascade() else { return Ok(()) };
                actions.iter().try_for_each(|action| match action {
                    AttributeAction::Add(attribute) | AttributeAction::Retype(attribute) => {
                        self.may_use_type(attribute.type_and_collation().0)
                    }
                    AttributeAction::Drop { .. } => Ok(()),
                })
            }
            TypeStatement::Drop { names, .. } => names.iter().try_for_each(|name| self.must_own_type(name)),
        }
    }
}
