//! Names in DDL: where an unqualified name goes, and the names PostgreSQL makes up.

use sqlparser::ast;

use super::DdlRun;
use crate::catalog::descriptor::*;
pub use crate::catalog::names::object_name;
use crate::catalog::partition;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::Persistence;
pub use crate::functions::quote_ident as quote;

/// The parts of a name; the front has folded them already.
pub(crate) fn parts(name: &ast::ObjectName) -> Result<Vec<String>> {
    name.0
        .iter()
        .map(|p| match p {
            ast::ObjectNamePart::Identifier(ident) => Ok(ident.value.clone()),
            ast::ObjectNamePart::Function(_) => Err(SqlError::unsupported("a computed object name")),
        })
        .collect()
}

/// The name as the user wrote it, for messages.
pub(crate) fn display(name: &ast::ObjectName) -> String {
    parts(name).map(|p| p.join(".")).unwrap_or_else(|_| name.to_string())
}

impl DdlRun<'_> {
    /// Schema (if given) and last part of a name, checking the database part.
    pub(super) fn split_name(&self, name: &ast::ObjectName) -> Result<(Option<String>, String)> {
        let mut parts = parts(name)?;
        let last = parts.pop().ok_or_else(|| SqlError::new(SqlState::SYNTAX_ERROR, "empty object name"))?;
        let schema = parts.pop();
        if let Some(database) = parts.pop() {
            let current = self.catalog().databases.get(&self.database).map(|d| d.name.clone()).unwrap_or_default();
            if database != current {
                let message = format!("cross-database references are not implemented: \"{}\"", display(name));
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
        }
        Ok((schema, last))
    }

    /// Where a new object of this name goes: schema OID and name.
    pub(super) async fn creation_target(&mut self, name: &ast::ObjectName, persistence: Persistence) -> Result<(Oid, String)> {
        let (schema, last) = self.split_name(name)?;
        let own = self.temporary_schema().map(|oid| self.schema_name(oid));
        let in_temporary = schema.as_ref().map_or_else(|| self.creates_temporary(), |s| s == "pg_temp" || Some(s) == own.as_ref());
        if in_temporary || persistence == Persistence::Temporary {
            if schema.is_some() && !in_temporary {
                let message = "cannot create temporary relation in non-temporary schema";
                return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
            }
            return Ok((self.changes.temporary_schema(self.store, self.database).await?, last));
        }
        let oid = match schema {
            Some(schema) => self.schema_oid(&schema)?,
            None => self.creation_schema()?,
        };
        if matches!(oid, PG_CATALOG_OID | INFORMATION_SCHEMA_OID) {
            let message = format!("permission denied to create \"{}\"", display(name));
            return Err(
                SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message).detail("System catalog modifications are currently disallowed.")
            );
        }
        Ok((oid, last))
    }

    /// Whether objects whose names say no schema are temporary: `search_path` names `pg_temp` before any schema that exists.
    pub(super) fn creates_temporary(&self) -> bool {
        let is_temporary = |name: &String| name.starts_with("pg_temp");
        let exists = |name: &String| self.catalog().schema_named(self.database, name).is_some();
        // The effective path begins with the temporary schema also if the setting does not name it. `CREATE SCHEMA` puts another first.
        let effective = self.search_path.iter().find(|name| *name != "pg_catalog" && (is_temporary(name) || exists(name)));
        effective.is_some_and(is_temporary)
            && self.analyzer.named_search_path().iter().find(|name| is_temporary(name) || exists(name)).is_some_and(is_temporary)
    }

    /// Where other objects go whose names say no schema.
    pub(super) fn creation_schema(&self) -> Result<Oid> {
        let mut schemas = self.search_path.iter().filter_map(|s| self.catalog().schema_named(self.database, s));
        let first = schemas.find(|oid| *oid != PG_CATALOG_OID && Some(*oid) != self.temporary_schema());
        first.ok_or_else(|| SqlError::new(SqlState::INVALID_SCHEMA_NAME, "no schema has been selected to create in"))
    }

    /// The schema of the session's temporary objects, if there are any.
    fn temporary_schema(&self) -> Option<Oid> {
        self.catalog().temporary().schema().map(|schema| schema.id)
    }

    /// Whether a relation is of this session alone.
    pub(super) fn is_temporary(&self, relation: &RelationDescriptor) -> bool {
        Some(relation.schema) == self.temporary_schema()
    }

    /// The relation that has a name in a schema; a table has those of its indexes too.
    pub(super) fn owner_of_name(&self, schema: Oid, name: &str) -> Option<Oid> {
        self.catalog().by_name.find(schema, name).copied()
    }

    /// A relation's name with its schema, as SQL text.
    pub(super) fn qualified(&self, relation: &RelationDescriptor) -> String {
        format!("{}.{}", quote(&self.schema_name(relation.schema)), quote(&relation.name))
    }

    /// A schema's OID by name.
    pub(super) fn schema_oid(&self, name: &str) -> Result<Oid> {
        self.catalog()
            .schema_named(self.database, name)
            .ok_or_else(|| SqlError::new(SqlState::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist")))
    }

    /// A schema's name by OID.
    pub(super) fn schema_name(&self, oid: Oid) -> String {
        match oid {
            PG_CATALOG_OID => "pg_catalog".into(),
            INFORMATION_SCHEMA_OID => "information_schema".into(),
            _ => self.catalog().schemas.get(&oid).map(|s| s.name.clone()).unwrap_or_default(),
        }
    }

    /// The relation that owns `name` (a table also owns its indexes' names), looking along the search path.
    pub(super) fn find(&self, name: &ast::ObjectName) -> Result<Option<Oid>> {
        let (schema, last) = self.split_name(name)?;
        let lookup = |schema: &str| {
            let schema = self.catalog().schema_named(self.database, schema)?;
            self.owner_of_name(schema, &last)
        };
        Ok(match schema {
            Some(schema) => lookup(&schema),
            None => {
                // The session's own schema comes first, also when it is this statement that has made it.
                let own = self.temporary_schema().map(|oid| self.schema_name(oid));
                let said = self.search_path.iter().any(|s| s == "pg_temp" || Some(s) == own.as_ref());
                let first = if said { None } else { lookup("pg_temp") };
                first.or_else(|| self.search_path.iter().find_map(|s| lookup(s)))
            }
        })
    }

    /// A relation by its own name; `42P01` if there is none.
    pub(super) fn relation(&self, name: &ast::ObjectName) -> Result<RelationDescriptor> {
        let (_, last) = self.split_name(name)?;
        match self.find(name)?.and_then(|oid| self.catalog().relations.get(&oid)) {
            Some(relation) if relation.name == last => {
                let mut relation = relation.as_ref().clone();
                partition::unlead(&mut relation);
                Ok(relation)
            }
            Some(_) => Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{last}\" is an index"))),
            None => Err(SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", display(name)))),
        }
    }

    /// A table by name, and its descriptor's parts.
    pub(super) fn table(&self, name: &ast::ObjectName) -> Result<(RelationDescriptor, TableDescriptor)> {
        let mut relation = self.relation(name)?;
        if relation.partition.is_some() {
            relation = self.as_shown(relation);
        }
        match relation.table().cloned() {
            Some(table) => Ok((relation, table)),
            None => Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", relation.name))),
        }
    }

    /// `42P07` if the name is taken in the schema.
    pub(super) fn must_be_free(&self, schema: Oid, name: &str) -> Result<()> {
        if self.owner_of_name(schema, name).is_some() {
            return Err(SqlError::new(SqlState::DUPLICATE_TABLE, format!("relation \"{name}\" already exists")));
        }
        Ok(())
    }

    /// PostgreSQL's `ChooseRelationName`: `name1_name2_label`, shortened to fit, numbered until free.
    pub(super) fn choose_name(&self, schema: Oid, table: &str, columns: &str, label: &str, also_taken: &[String]) -> String {
        first_free_name(table, columns, label, |name| self.owner_of_name(schema, name).is_some() || also_taken.contains(name))
    }
}

/// `table_columns_label`, shortened to fit, and numbered until it is free.
pub(super) fn first_free_name(table: &str, columns: &str, label: &str, is_taken: impl Fn(&String) -> bool) -> String {
    for attempt in 0_u32.. {
        let label = if attempt == 0 { label.to_owned() } else { format!("{label}{attempt}") };
        let name = object_name(table, columns, &label);
        if !is_taken(&name) {
            return name;
        }
    }
    unreachable!("there are more names than objects")
}
