//! Extensions: those that are built in have a name, a version and nothing to install.

use sqlparser::ast;

use super::DdlRun;
use super::names::display;
use crate::catalog::descriptor::*;
use crate::catalog::extension::EXTENSIONS;
use crate::catalog::store::Descriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{CreateExtension, ExtensionAction};

impl DdlRun<'_> {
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
            Some(schema) => self.schema_oid(schema)?,
            None => self.creation_schema()?,
        };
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
            (ExtensionAction::SetSchema(schema), Some(at)) => {
                database.extensions[at].schema = self.schema_oid(schema)?;
                self.changes.put(Descriptor::Database(database));
            }
            (ExtensionAction::SetSchema(_), None) => {
                let message = format!("extension \"{name}\" does not support SET SCHEMA");
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
        }
        Ok(())
    }

    pub(super) fn drop_extension(&mut self, name: &ast::ObjectName, if_exists: bool) -> Result<()> {
        let (name, mut database) = (display(name), self.current_database()?);
        let Some(at) = database.extensions.iter().position(|e| e.name == name) else {
            return self.no_extension(&name, if_exists);
        };
        database.extensions.remove(at);
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }

    /// Extensions go with their schema. What they bring is built in, so no other object is affected.
    pub(super) fn drop_extensions_in(&mut self, schema: Oid) -> Result<()> {
        let mut database = self.current_database()?;
        if database.extensions.iter().any(|extension| extension.schema == schema) {
            database.extensions.retain(|extension| extension.schema != schema);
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
