//! One database in the catalog of a backup.

use std::collections::BTreeSet;

use super::numbering::Class;
use crate::catalog::backup::CatalogImage;
use crate::catalog::descriptor::{Commented, DatabaseDescriptor, Oid};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::statistics::{TableStatistics, column_statistics_key, statistics_key};
use crate::catalog::store::{Descriptor, decode};
use crate::error::{Result, SqlError, SqlState};

/// The descriptors of a database, under the OIDs of the backup.
pub(super) struct SourceDatabase {
    pub database: DatabaseDescriptor,
    /// The whole catalog of the backup.
    pub catalog: CatalogSnapshot,
    /// The database's own descriptor, and then those of its objects.
    pub descriptors: Vec<Descriptor>,
}

impl SourceDatabase {
    /// `3D000` if the backup has no database of this name.
    pub fn read(image: &CatalogImage, name: &str) -> Result<Self> {
        let mut descriptors = image.descriptors()?;
        let mut catalog = CatalogSnapshot::default();
        descriptors.iter().for_each(|descriptor| catalog.insert(descriptor.clone()));
        let Some(database) = catalog.database_named(name).map(|database| DatabaseDescriptor::clone(database)) else {
            let names: Vec<&str> = catalog.databases.values().map(|database| database.name.as_str()).collect();
            let error = SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{name}\" did not exist at that time"));
            return Err(error.hint(format!("The backup has {}.", names.join(", "))));
        };
        descriptors.retain(|descriptor| database_of(descriptor, &catalog) == Some(database.id));
        descriptors.sort_by_key(|descriptor| !matches!(descriptor, Descriptor::Database(_)));
        Ok(SourceDatabase { database, catalog, descriptors })
    }

    /// See [`super::numbering::Numbering::new`].
    pub fn listed(&self) -> BTreeSet<(Class, Oid)> {
        let id = self.database.id;
        let schemas = self.catalog.schemas.values().filter(|schema| schema.database == id).map(|schema| (Class::Schema, schema.id));
        let objects = self.catalog.user_objects_of(id).iter().map(|object| object.id);
        let objects = objects.chain(self.database.collations.iter().map(|collation| collation.id));
        schemas.chain(objects.map(|oid| (Class::UserObject, oid))).chain([(Class::Database, id)]).collect()
    }
}

fn database_of(descriptor: &Descriptor, catalog: &CatalogSnapshot) -> Option<Oid> {
    match descriptor {
        Descriptor::Database(database) => Some(database.id),
        Descriptor::Schema(schema) => Some(schema.database),
        Descriptor::Relation(relation) => Some(relation.database),
        Descriptor::Type(ty) => Some(ty.database),
        Descriptor::Routines(overloads) => overloads.routines.first().map(|routine| routine.database),
        Descriptor::UserObjects(objects) => Some(objects.database),
        // A copy of a database has no publications and no subscriptions.
        Descriptor::Comment(comment) if matches!(comment.on, Commented::Publication(_) | Commented::Subscription(_)) => None,
        Descriptor::Comment(comment) => catalog.database_of_comment(comment),
        Descriptor::Role(_) => None,
    }
}

/// What ANALYZE had found out about a table.
pub(super) fn statistics(image: &CatalogImage, table: Oid) -> Result<Option<TableStatistics>> {
    let Some(rows) = image.catalog_row(&statistics_key(table)) else { return Ok(None) };
    let mut found = TableStatistics { table, rows: decode("statistics", rows)?, ..TableStatistics::default() };
    if let Some(columns) = image.catalog_row(&column_statistics_key(table)) {
        found.read_columns(columns)?;
    }
    Ok(Some(found))
}
