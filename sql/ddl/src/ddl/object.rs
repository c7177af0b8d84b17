//! Schemas, databases and comments.

use sqlparser::ast;

use super::DdlRun;
use super::constraint::undefined_column;
use super::names::{parts, quote};
use super::remove::kind_word;
use super::rename::{StoredName, sequence_text};
use crate::catalog::descriptor::*;
use crate::catalog::store::{Descriptor, public_schema_access};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{CreateSchema, Ddl, NameAction};
use crate::rights::{Grants, ObjectKind};

impl DdlRun<'_> {
    pub(super) async fn create_schema(&mut self, create: &CreateSchema) -> Result<()> {
        let owner = create.owner.as_ref().map(|owner| self.role_oid(owner)).transpose()?.unwrap_or(self.role);
        let Some(name) = create.name.clone().or_else(|| self.catalog().roles.get(&owner).map(|r| r.name.clone())) else {
            return Err(SqlError::internal("a schema without a name"));
        };
        if name.starts_with("pg_") {
            return Err(SqlError::new(SqlState::RESERVED_NAME, format!("unacceptable schema name \"{name}\""))
                .detail("The prefix \"pg_\" is reserved for system schemas."));
        }
        if self.catalog().schema_named(self.database, &name).is_some() {
            if create.if_not_exists {
                self.notice(SqlState::DUPLICATE_SCHEMA, format!("schema \"{name}\" already exists, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(SqlState::DUPLICATE_SCHEMA, format!("schema \"{name}\" already exists")));
        }
        let id = self.store.allocate_oid().await?;
        let grants = self.initial_grants(ObjectKind::Schema, 0);
        self.changes.put(Descriptor::Schema(SchemaDescriptor {
            id,
            database: self.database,
            name: name.clone(),
            owner,
            comment: None,
            grants,
        }));
        // The schema comes first in the search path of what is created in it.
        let path: Vec<String> = std::iter::once(name).chain(self.search_path.iter().cloned()).collect();
        let analyzer = self.analyzer.within(&path);
        let mut elements: Vec<&Ddl> = create.elements.iter().collect();
        elements.sort_by_key(|element| turn(element));
        for element in elements {
            let mut inside = DdlRun {
                changes: &mut *self.changes,
                store: self.store,
                analyzer: &*analyzer,
                database: self.database,
                search_path: &path,
                role: owner,
                session_role: self.session_role,
                notices: vec![],
                jobs: vec![],
                skipped: false,
                only: false,
                orphans: vec![],
            };
            Box::pin(inside.execute(element)).await?;
            let (notices, jobs) = (inside.notices, inside.jobs);
            self.notices.extend(notices);
            self.jobs.extend(jobs);
        }
        Ok(())
    }

    pub(super) fn alter_schema(&mut self, name: &str, action: &NameAction) -> Result<()> {
        let found = self.catalog().schemas.named(self.database, name).cloned();
        let Some(schema) = found else {
            return Err(SqlError::new(SqlState::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist")));
        };
        let mut schema = schema.as_ref().clone();
        match action {
            NameAction::Rename(to) if self.catalog().schema_named(self.database, to).is_some() => {
                return Err(SqlError::new(SqlState::DUPLICATE_SCHEMA, format!("schema \"{to}\" already exists")));
            }
            NameAction::Rename(to) => {
                if to.starts_with("pg_") {
                    return Err(SqlError::new(SqlState::RESERVED_NAME, format!("unacceptable schema name \"{to}\""))
                        .detail("The prefix \"pg_\" is reserved for system schemas."));
                }
                let inside: Vec<RelationDescriptor> =
                    self.catalog().relations.values().filter(|r| r.schema == schema.id).map(|r| r.as_ref().clone()).collect();
                for relation in &inside {
                    let stored = |schema: &str| StoredName { schema: schema.to_owned(), name: relation.name.clone() };
                    self.retarget_queries(relation.id, &stored(name), &stored(to))?;
                }
                let text = |schema: &str, r: &RelationDescriptor| sequence_text(&format!("{}.{}", quote(schema), quote(&r.name)));
                for sequence in inside.iter().filter(|r| matches!(r.kind, RelationKind::Sequence(_))) {
                    self.retarget_defaults(&text(name, sequence), &text(to, sequence));
                }
                schema.name.clone_from(to);
            }
            NameAction::Owner(owner) => self.set_schema_owner(&mut schema, owner)?,
        }
        self.changes.put(Descriptor::Schema(schema));
        Ok(())
    }

    pub(super) async fn create_database(&mut self, name: &str, if_not_exists: bool, options: &[(String, String)]) -> Result<()> {
        let (mut owner, mut connection_limit) = (self.role, None);
        for (option, value) in options {
            match (option.as_str(), value.to_ascii_lowercase().as_str()) {
                ("owner", _) => owner = self.role_oid(value)?,
                ("encoding", _) => {}
                ("template", _) => self.must_be_empty_template(value)?,
                ("is_template", "false" | "default") | ("allow_connections", "true" | "default") => {}
                ("tablespace", "pg_default" | "default") => {}
                (option, _) if super::locale::OPTIONS.contains(&option) => {}
                // Once the database is there.
                ("primary region" | "region" | "survive" | "placement", _) => {}
                ("connection limit" | "connection_limit", limit) => connection_limit = limit.parse().ok().filter(|limit: &i32| *limit >= 0),
                _ => return Err(SqlError::unsupported(format!("CREATE DATABASE … {} = {value}", option.to_ascii_uppercase()))),
            }
        }
        if self.catalog().database_named(name).is_some() {
            if if_not_exists {
                self.notice(SqlState::DUPLICATE_DATABASE, format!("database \"{name}\" already exists, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(SqlState::DUPLICATE_DATABASE, format!("database \"{name}\" already exists")));
        }
        super::locale::check_encoding(options)?;
        let locale = self.database_locale(&self.with_template_locale(options))?;
        let template = crate::catalog::templates::oids_of(name).filter(|(id, _)| self.is_dropped_template(*id));
        let (id, public) = match template {
            Some(oids) => oids,
            None => (self.store.allocate_oid().await?, self.store.allocate_oid().await?),
        };
        let (public_owner, public_grants) = public_schema_access();
        self.changes.put(Descriptor::Database(DatabaseDescriptor {
            id,
            name: name.to_owned(),
            owner,
            comment: None,
            grants: Grants::Standard,
            has_simple_citext_folding: true,
            is_unmarked_template: template.is_some(),
            connection_limit,
            locale,
            ..DatabaseDescriptor::default()
        }));
        self.changes.put(Descriptor::Schema(SchemaDescriptor {
            id: public,
            database: id,
            name: "public".into(),
            owner: public_owner,
            comment: Some("standard public schema".into()),
            grants: public_grants,
        }));
        self.regions_of_new(name, options).await
    }

    pub(super) fn drop_database(&mut self, if_exists: bool, name: &str) -> Result<()> {
        let Some(database) = self.catalog().database_named(name).cloned() else {
            let message = format!("database \"{name}\" does not exist");
            if if_exists {
                self.notice(SqlState::INVALID_CATALOG_NAME, format!("{message}, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(SqlState::INVALID_CATALOG_NAME, message));
        };
        if database.is_marked_template() {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, "cannot drop a template database"));
        }
        if database.id == self.database {
            return Err(SqlError::new(SqlState::OBJECT_IN_USE, "cannot drop the currently open database"));
        }
        if !database.replication.subscriptions.is_empty() {
            let message = format!("database \"{name}\" is being used by logical replication subscription");
            return Err(SqlError::new(SqlState::OBJECT_IN_USE, message));
        }
        let relations: Vec<Oid> = self.catalog().relations.values().filter(|r| r.database == database.id).map(|r| r.id).collect();
        let schemas: Vec<Oid> = self.catalog().schemas.values().filter(|s| s.database == database.id).map(|s| s.id).collect();
        relations.into_iter().for_each(|r| self.changes.drop_relation(r));
        let types: Vec<_> = self.catalog().types.values().filter(|ty| ty.database == database.id).map(|ty| ty.ty).collect();
        types.into_iter().for_each(|ty| self.changes.drop_type(ty));
        let routines: Vec<Oid> = self.catalog().all_routines().filter(|r| r.database == database.id).map(|r| r.id).collect();
        routines.into_iter().for_each(|routine| self.changes.drop_routine(routine));
        schemas.into_iter().for_each(|s| self.changes.drop_schema(s));
        self.changes.drop_database(database.id);
        Ok(())
    }

    pub(super) fn alter_database(&mut self, name: &str, action: &NameAction) -> Result<()> {
        let Some(database) = self.catalog().database_named(name).cloned() else {
            return Err(SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist")));
        };
        let mut database = database.as_ref().clone();
        match action {
            NameAction::Rename(_) if database.id == self.database => {
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "current database cannot be renamed"));
            }
            NameAction::Rename(to) if self.catalog().database_named(to).is_some() => {
                return Err(SqlError::new(SqlState::DUPLICATE_DATABASE, format!("database \"{to}\" already exists")));
            }
            NameAction::Rename(to) => database.name.clone_from(to),
            NameAction::Owner(owner) => self.set_database_owner(&mut database, owner)?,
        }
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }

    pub(super) fn comment(
        &mut self,
        object: &str,
        name: &ast::ObjectName,
        on: Option<&ast::ObjectName>,
        comment: Option<String>,
    ) -> Result<()> {
        match object {
            "table" | "view" | "materialized view" | "sequence" => {
                let mut relation = self.relation(name)?;
                if kind_word(&relation) != object {
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a {object}", relation.name)));
                }
                relation.comment = comment;
                self.changes.put_relation(relation);
            }
            "column" => {
                let mut owner = name.clone();
                owner.0.pop();
                let column = parts(name)?.pop().unwrap_or_default();
                if self.comment_on_attribute(&owner, &column, comment.as_deref())? {
                    return Ok(());
                }
                let mut relation = self.relation(&owner)?;
                let relation_name = relation.name.clone();
                let columns = match &mut relation.kind {
                    RelationKind::Table(table) => &mut table.columns,
                    RelationKind::View(view) => &mut view.columns,
                    RelationKind::Sequence(_) => return Err(undefined_column(&column, &relation_name)),
                };
                match columns.iter_mut().find(|c| c.name == column && !c.hidden) {
                    Some(column) => column.comment = comment,
                    None => return Err(undefined_column(&column, &relation_name)),
                }
                self.changes.put_relation(relation);
            }
            "schema" => {
                let name = self.split_name(name)?.1;
                let found = self.catalog().schemas.named(self.database, &name).cloned();
                let Some(schema) = found else {
                    return Err(SqlError::new(SqlState::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist")));
                };
                self.changes.put(Descriptor::Schema(SchemaDescriptor { comment, ..schema.as_ref().clone() }));
            }
            "database" => {
                let name = self.split_name(name)?.1;
                let Some(database) = self.catalog().database_named(&name).cloned() else {
                    return Err(SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist")));
                };
                self.changes.put(Descriptor::Database(DatabaseDescriptor { comment, ..database.as_ref().clone() }));
            }
            "trigger" => self.comment_on_trigger(name, on, comment)?,
            "extension" => self.comment_on_extension(name, comment)?,
            "type" | "domain" => self.comment_on_type(object == "domain", name, comment)?,
            "domain constraint" => self.comment_on_domain_constraint(name, on, comment)?,
            part => self.comment_apart(part, name, on, comment)?,
        }
        Ok(())
    }
}

/// When something is created in a new schema: views and indexes may stand before the tables that they are on.
fn turn(element: &Ddl) -> u8 {
    match element {
        Ddl::CreateSequence(_) => 0,
        Ddl::CreateTable(_) | Ddl::CreatePartition(_) | Ddl::CreateTableAs(_) => 1,
        Ddl::CreateView(_) => 2,
        Ddl::CreateIndex(_) => 3,
        _ => 4,
    }
}
