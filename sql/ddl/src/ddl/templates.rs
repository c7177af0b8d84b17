//! Keeps `template0` and `template1` empty ([`crate::catalog::templates`]), and checks the template of a new database.

use super::DdlRun;
use crate::catalog::descriptor::{DatabaseDescriptor, Oid};
use crate::catalog::objects::Kind;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::Descriptor;
use crate::catalog::templates::{TEMPLATE0_OID, TEMPLATE1_OID, is_template};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::Ddl;

impl DdlRun<'_> {
    /// Checks `TEMPLATE name` of CREATE DATABASE.
    pub(super) fn must_be_empty_template(&self, name: &str) -> Result<()> {
        // In an upgraded cluster these names have no databases until the migration adds them.
        if ["template0", "template1", "default"].iter().any(|known| name.eq_ignore_ascii_case(known)) {
            return Ok(());
        }
        if self.catalog().database_named(name).is_none() {
            return Err(SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("template database \"{name}\" does not exist")));
        }
        Err(SqlError::unsupported(format!("CREATE DATABASE … TEMPLATE = {name}"))
            .hint("Create an empty database, and restore a dump of the other one into it."))
    }

    /// Whether the template with this OID has been dropped.
    pub(super) fn is_dropped_template(&self, database: Oid) -> bool {
        !self.catalog().databases.contains_key(&database)
    }

    /// The options of CREATE DATABASE, with the locale of its template where they name none.
    pub(super) fn with_template_locale(&self, options: &[(String, String)]) -> Vec<(String, String)> {
        let given = |name: &str| options.iter().find(|(option, _)| option == name).map(|(_, value)| value.as_str());
        let template = if given("template") == Some("template0") { TEMPLATE0_OID } else { TEMPLATE1_OID };
        let mut all = options.to_vec();
        let Some(locale) = crate::catalog::locale::of(self.catalog(), template) else { return all };
        // The first option of a name counts.
        let mut inherit = |option: &str, value: &str| all.push((option.to_owned(), value.to_owned()));
        if given("locale").is_none() {
            inherit("lc_collate", &locale.collate);
            inherit("lc_ctype", &locale.ctype);
        }
        if let Some(icu) = locale.icu.as_ref().filter(|_| given("locale_provider").is_none_or(|provider| provider == "icu")) {
            inherit("locale_provider", "icu");
            inherit("icu_locale", icu);
        }
        all
    }

    /// `ALTER DATABASE … IS_TEMPLATE`, or the UPDATE of `pg_database` that `pg_dump` writes for it.
    pub(super) fn mark_template(&mut self, name: &str, is_marked: bool, is_update: bool) -> Result<()> {
        if is_update && !self.rights().is_superuser() {
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, "permission denied for table pg_database"));
        }
        let Some(database) = self.catalog().database_named(name).cloned() else {
            return Err(SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist")));
        };
        self.must_own_database(&database)?;
        if is_template(database.id) {
            self.changes.put(Descriptor::Database(DatabaseDescriptor { is_unmarked_template: !is_marked, ..database.as_ref().clone() }));
        } else if is_marked {
            return Err(SqlError::unsupported("a template database other than template0 and template1"));
        }
        Ok(())
    }

    /// Refuses a statement that has changed anything of a template that PostgreSQL would copy into a new database.
    pub(super) fn templates_must_stay_empty(&self, ddl: &Ddl, before: &CatalogSnapshot) -> Result<()> {
        if matches!(ddl, Ddl::CreateDatabase { .. } | Ddl::DropDatabase { .. }) {
            return Ok(());
        }
        let is_inside = is_template(self.database);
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
    let DatabaseDescriptor { owner, comment, grants, connection_limit, settings, replication, is_unmarked_template, .. } =
        DatabaseDescriptor::default();
    let whole = catalog.databases.get(&database)?.as_ref().clone();
    Some(DatabaseDescriptor { owner, comment, grants, connection_limit, settings, replication, is_unmarked_template, ..whole })
}
