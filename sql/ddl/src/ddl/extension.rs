//! Extensions: those that are built in have a name, a version and nothing to install.

use meridian_sql_catalog::pg_cron;
use sqlparser::ast;

use super::DdlRun;
use super::names::display;
use super::remove::dependents;
use crate::catalog::descriptor::*;
use crate::catalog::extension::{EXTENSIONS, must_be_created, required_by};
use crate::catalog::store::Descriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{CreateExtension, DropObjects, ExtensionAction};
use crate::functions::{all_functions, extension_of};
use crate::rights::check::refused;
use crate::types::DataType;

impl DdlRun<'_> {
    /// Creates the extension that this one needs first, in the same schema.
    pub(super) async fn create_extension_cascade(&mut self, create: &CreateExtension) -> Result<()> {
        if let Some(required) = required_by(&create.name).filter(|required| !self.has_extension(required)) {
            self.notice(SqlState::SUCCESS, format!("installing required extension \"{required}\""));
            self.create_extension(&CreateExtension { name: required.into(), version: None, ..create.clone() }).await?;
        }
        self.create_extension(create).await
    }

    pub(super) async fn create_extension(&mut self, create: &CreateExtension) -> Result<()> {
        let (name, mut database) = (&create.name, self.current_database()?);
        // Earlier releases kept an extension when its schema was dropped.
        database
            .extensions
            .retain(|e| e.schema < FIRST_USER_OID && e.schema != PUBLIC_SCHEMA_OID || self.catalog().schemas.contains_key(&e.schema));
        if name == "plpgsql" || database.extensions.iter().any(|e| e.name == *name) {
            let message = format!("extension \"{name}\" already exists");
            if create.if_not_exists {
                self.notice(SqlState::DUPLICATE_OBJECT, format!("{message}, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        let Some(extension) = EXTENSIONS.iter().find(|e| e.name == name) else {
            let known: Vec<&str> = EXTENSIONS.iter().map(|e| e.name).filter(|name| *name != "plpgsql").collect();
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("extension \"{name}\" is not available"))
                .hint(format!("These are built in: {}.", known.join(", "))));
        };
        if let Some(version) = create.version.as_ref().filter(|v| *v != extension.version) {
            let message = format!("extension \"{name}\" has no installation script nor update path for version \"{version}\"");
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        let schema = match &create.schema {
            schema if name == pg_cron::EXTENSION => self.schema_of_pg_cron(schema.as_deref())?,
            Some(schema) => self.schema_oid(schema)?,
            None => self.creation_schema()?,
        };
        if self.is_temporary_schema(schema) {
            return Err(SqlError::new(SqlState::INVALID_SCHEMA_NAME, "schema \"pg_temp\" does not exist"));
        }
        self.check_prerequisites(name)?;
        self.names_must_be_free(name, schema)?;
        let id = self.store.allocate_oid().await?;
        database.extensions.push(ExtensionDescriptor {
            id,
            name: name.clone(),
            schema,
            owner: self.role,
            version: extension.version.into(),
            comment: Some(extension.comment.into()),
        });
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }

    /// The owner of its tables can run statements as any role.
    fn schema_of_pg_cron(&self, named: Option<&str>) -> Result<Oid> {
        if !self.rights().is_superuser() {
            return Err(refused("permission denied to create extension \"pg_cron\"").hint("Must be superuser to create this extension."));
        }
        let misplaced = "extension \"pg_cron\" must be installed in schema \"pg_catalog\"";
        if matches!(named, None | Some("pg_catalog")) {
            Ok(PG_CATALOG_OID)
        } else {
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, misplaced))
        }
    }

    fn check_prerequisites(&self, name: &str) -> Result<()> {
        let Some(missing) = required_by(name).filter(|required| !self.has_extension(required)) else { return Ok(()) };
        Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("required extension \"{missing}\" is not installed"))
            .hint("Use CREATE EXTENSION ... CASCADE to install required extensions too."))
    }

    /// Refuses to put an extension into a schema that has a type or a function like one of its own.
    fn names_must_be_free(&self, name: &str, schema: Oid) -> Result<()> {
        if !must_be_created(name) {
            return Ok(());
        }
        for ty in DataType::of_extension(name).filter(|ty| !ty.is_array()) {
            self.no_type_named(schema, self.catalog().own_type(ty).map_or(ty.typname(), |domain| domain.name.as_str()))?;
        }
        for function in all_functions().filter(|function| extension_of(function.oid) == Some(name)) {
            if self.catalog().routines_named(schema, function.name).iter().any(|routine| routine.input_types() == function.args) {
                let message = format!("function \"{}\" already exists with same argument types", function.name);
                return Err(SqlError::new(SqlState::DUPLICATE_FUNCTION, message));
            }
        }
        Ok(())
    }

    /// There is one version of each, so UPDATE finds it installed.
    pub(super) fn alter_extension(&mut self, name: &str, action: &ExtensionAction) -> Result<()> {
        let mut database = self.current_database()?;
        let at = database.extensions.iter().position(|e| e.name == name);
        let built_in = EXTENSIONS.iter().find(|e| e.name == name && (at.is_some() || name == "plpgsql"));
        let Some(built_in) = built_in else { return self.no_extension(name, false) };
        match (action, at) {
            (ExtensionAction::Update(Some(version)), _) if version != built_in.version => {
                let message =
                    format!("extension \"{name}\" has no update path from version \"{}\" to version \"{version}\"", built_in.version);
                return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
            (ExtensionAction::Update(_), _) => {
                let message = format!("version \"{}\" of extension \"{name}\" is already installed", built_in.version);
                self.notice(SqlState::SUCCESS, message);
            }
            (ExtensionAction::SetSchema(schema), Some(at)) if name != pg_cron::EXTENSION => {
                let schema = self.schema_oid(schema)?;
                if std::mem::replace(&mut database.extensions[at].schema, schema) != schema {
                    self.names_must_be_free(name, schema)?;
                }
                self.changes.put(Descriptor::Database(database));
            }
            (ExtensionAction::SetSchema(_), _) => {
                let message = format!("extension \"{name}\" does not support SET SCHEMA");
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
        }
        Ok(())
    }

    pub(super) fn drop_extensions(&mut self, drop: &DropObjects) -> Result<()> {
        let mut names: Vec<String> = vec![];
        for name in drop.names.iter().map(display) {
            if self.has_extension(&name) {
                names.push(name);
            } else {
                self.no_extension(&name, drop.if_exists)?;
            }
        }
        let what = if let [only] = &names[..] { format!("extension {only}") } else { "desired object(s)".into() };
        self.remove_extensions(names, &what, drop.cascade)
    }

    /// Extensions go with their schema, which is called `name`. Those that are usable without being created do not keep it.
    pub(super) fn drop_extensions_in(&mut self, schema: Oid, name: &str, cascade: bool) -> Result<()> {
        let inside = self.current_database()?.extensions.into_iter().filter(|extension| extension.schema == schema);
        let (names, what): (Vec<String>, String) = (inside.map(|extension| extension.name).collect(), format!("schema {name}"));
        let keeping = names.iter().filter(|extension| must_be_created(extension));
        let lines: Vec<String> = keeping.map(|extension| format!("extension {extension} depends on {what}")).collect();
        if !cascade && !lines.is_empty() {
            return Err(dependents(&what, &lines.join("\n")));
        }
        self.remove_extensions(names, &what, cascade)
    }

    /// Removes extensions and, with `cascade`, what depends on them. Messages call the dropped object `what`.
    fn remove_extensions(&mut self, mut names: Vec<String>, what: &str, cascade: bool) -> Result<()> {
        // An extension goes before the one that it needs.
        names.sort_by_key(|name| required_by(name).is_none());
        for name in &names {
            let needs_it = |other: &&str| required_by(other) == Some(name.as_str()) && self.has_extension(other);
            let requiring: Vec<&str> = EXTENSIONS.iter().map(|other| other.name).filter(needs_it).collect();
            if name == "unaccent" {
                self.drop_unaccent_users(what, cascade)?;
            }
            if must_be_created(name) {
                self.drop_extension_users(name, &requiring, what, cascade)?;
            }
            let mut database = self.current_database()?;
            database.extensions.retain(|other| other.name != *name && !requiring.contains(&other.name.as_str()));
            self.changes.put(Descriptor::Database(database));
        }
        Ok(())
    }

    pub(super) fn comment_on_extension(&mut self, name: &ast::ObjectName, comment: Option<String>) -> Result<()> {
        let (name, mut database) = (display(name), self.current_database()?);
        match database.extensions.iter_mut().find(|e| e.name == name) {
            Some(extension) => extension.comment = comment,
            // Every database has it, and it says so everywhere.
            None if name == "plpgsql" => return Ok(()),
            None => return self.no_extension(&name, false),
        }
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }

    fn no_extension(&mut self, name: &str, if_exists: bool) -> Result<()> {
        let message = format!("extension \"{name}\" does not exist");
        if if_exists {
            self.notice(SqlState::SUCCESS, format!("{message}, skipping"));
            return Ok(());
        }
        Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
    }

    pub(super) fn current_database(&self) -> Result<DatabaseDescriptor> {
        let found = self.catalog().databases.get(&self.database);
        found.map(|d| d.as_ref().clone()).ok_or_else(|| SqlError::internal("the current database is gone"))
    }
}
