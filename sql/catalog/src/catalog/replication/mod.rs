//! The definitions of publications and subscriptions. [`state`] has what changes while they run.

pub mod log;
pub mod markers;
mod published;
pub mod recording;
pub mod state;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use self::published::{PublishedTable, is_publishable, published_table, published_tables};
use super::descriptor::Oid;
use super::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};

/// The publications and subscriptions of one database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definitions {
    /// `CREATE PUBLICATION`
    pub publications: Vec<Publication>,
    /// `CREATE SUBSCRIPTION`
    pub subscriptions: Vec<Subscription>,
    /// Set once writers record the changes of published tables. It is stored behind the row filters.
    #[serde(skip)]
    pub recording: Option<recording::SlotTables>,
}

/// A publication. The OIDs of dropped tables, columns and schemas stay in it, and mean nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication {
    /// OID.
    pub id: Oid,
    /// Name.
    pub name: String,
    /// Owning role.
    pub owner: Oid,
    /// `FOR ALL TABLES`
    pub has_all_tables: bool,
    /// `TABLES IN SCHEMA`
    pub schemas: BTreeSet<Oid>,
    /// `TABLE`, each with the ids of its column list.
    pub tables: BTreeMap<Oid, Option<Vec<u32>>>,
    /// `publish`
    pub operations: Operations,
    /// `publish_via_partition_root`
    pub is_via_root: bool,
    /// The `WHERE` conditions of `tables`, which name columns by id. They are stored behind the [`Definitions`], if there are any.
    #[serde(skip)]
    pub row_filters: BTreeMap<Oid, String>,
}

/// The kinds of changes that are published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operations {
    /// `INSERT`
    pub insert: bool,
    /// `UPDATE`
    pub update: bool,
    /// `DELETE`
    pub delete: bool,
    /// `TRUNCATE`
    pub truncate: bool,
}

impl Default for Operations {
    fn default() -> Self {
        Operations { insert: true, update: true, delete: true, truncate: true }
    }
}

/// A subscription.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// OID.
    pub id: Oid,
    /// Name.
    pub name: String,
    /// Owning role, which applies the changes.
    pub owner: Oid,
    /// Raised by every ALTER.
    pub revision: u64,
    /// The connection string.
    pub connection: String,
    /// The same without its password.
    pub shown_connection: String,
    /// The publications at the publisher.
    pub publications: Vec<String>,
    /// The slot at the publisher.
    pub slot: Option<String>,
    /// `ENABLE`
    pub is_enabled: bool,
    /// `disable_on_error`
    pub disables_on_error: bool,
    /// `SKIP`: the commit LSN of a transaction to leave out.
    pub skip: Option<u64>,
}

impl std::fmt::Debug for Subscription {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Subscription").field("name", &self.name).field("revision", &self.revision).finish_non_exhaustive()
    }
}

impl Definitions {
    /// Those of a database; none if it does not exist.
    pub fn in_database(catalog: &CatalogSnapshot, database: Oid) -> Self {
        catalog.databases.get(&database).map(|database| database.replication.clone()).unwrap_or_default()
    }

    /// `42704` if there is none of this name.
    pub fn publication(&self, name: &str) -> Result<&Publication> {
        let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("publication \"{name}\" does not exist"));
        self.publications.iter().find(|publication| publication.name == name).ok_or_else(missing)
    }

    /// `42704` if there is none of this name.
    pub fn subscription(&self, name: &str) -> Result<&Subscription> {
        let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("subscription \"{name}\" does not exist"));
        self.subscriptions.iter().find(|subscription| subscription.name == name).ok_or_else(missing)
    }
}

/// The subscriptions of the cluster, each with its database.
pub fn all_subscriptions(catalog: &CatalogSnapshot) -> Vec<(Oid, Subscription)> {
    let mut all = Vec::new();
    for database in catalog.databases.values() {
        all.extend(database.replication.subscriptions.iter().map(|subscription| (database.id, subscription.clone())));
    }
    all
}
