//! Keeps `template0` and `template1` empty ([`crate::catalog::templates`]), and checks the template of a new database.

use super::DdlRun;
use crate::catalog::descriptor::{DatabaseDescriptor, Oid};
use crate::catalog::objects::Kind;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::templates::is_template;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::Ddl;

impl DdlRun<'_> {
    /// Checks `TEMPLATE name` of CREATE DATABASE.
    pub(super) fn must_be_empty_template(&self, name: &str) -> Result<()> {
        // Before cluster version 8 these names have no databases.
        if ["template0", "template1", "default"].iter().any(|known| name.eq_ignore_ascii_case(known)) {
            return Ok(());
        }
        if self.catalog().database_named(name).is_none() {
            return Err(SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("template database \"{name}\" does not exist")));
        }
        Err(SqlError::unsupported(format!("CREATE DATABASE … TEMPLATE = {name}"))
            .hint("Create an empty database, and restore a dump of the other one into it."))
    }

    /// Refuses a statement that has changed anything of a template that PostgreSQL would copy into a new database.
    pub(super) fn templates_must_stay_empty(&self, ddl: &Ddl, before: &CatalogSnapshot) -> Result<()> {
        let is_inside = is_template(self.database) && !matches!(ddl, Ddl::CreateDatabase { .. } | Ddl::DropDatabase { .. });
        let changes_template = |(kind, oid): (Kind, Oid)| match kind {
            Kind::Role | Kind::Comment => false,
            Kind::Database => is_template(oid) && contents(before, oid) != contents(self.catalog(), oid),
            _ => is_inside,
        };
        if !self.changes.touched().any(changes_template) {
            return Ok(());
        }
        Err(SqlError::unsupported("changing a template database")
            .detail("New databases are always empty.")
            .hint("Run the statement in each database that needs it."))
    }
}

/// A database without the properties that a copy would not get.
fn contents(catalog: &CatalogSnapshot, database: Oid) -> Option<DatabaseDescriptor> {
    let DatabaseDescriptor { owner, comment, grants, connection_limit, settings, .. } = DatabaseDescriptor::default();
    Some(DatabaseDescriptor { owner, comment, grants, connection_limit, settings, ..catalog.databases.get(&database)?.as_ref().clone() })
}
