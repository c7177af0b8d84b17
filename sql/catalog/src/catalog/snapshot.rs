//! All descriptors at one moment.
//!
//! A statement is planned against one immutable snapshot. A transaction that did DDL sees one of its own. Snapshots share what they have in common
//! ([`super::objects`]), so that there may be many.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use imbl::{OrdMap, OrdSet};
use meridian_storage::ActiveVersion;
use meridian_txn::api::{Fingerprint, Known};
use serde::{Deserialize, Serialize};

use super::descriptor::*;
use super::distribution::StoredDetail;
use super::locality::lags::Lags;
use super::objects::{Kind, Names, Objects, Statistics};
use super::predefined;
use super::routine::Overloads;
use super::store::{descriptor_key, known_version, name_key};
use super::temporary::Temporary;
use super::types::TypeDescriptor;
use super::user_objects::UserObjects;
use super::uses::{self, Use, Uses};
use crate::error::NamesRelations;
use crate::types::DataType;

/// What ANALYZE found out about a column. Estimates: plans depend on them, answers never.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct ColumnStatistics {
    /// How many different values it has, NULL aside.
    pub distinct: u64,
    /// The share of NULLs, 0 to 1.
    pub null_share: f32,
}

/// The whole catalog. Immutable; maps are by OID.
#[derive(Clone, Debug, Default)]
pub struct CatalogSnapshot {
    /// Tells apart all catalogs that this process has seen.
    pub version: u64,
    /// Databases.
    pub databases: Objects<DatabaseDescriptor>,
    /// Schemas of all databases.
    pub schemas: Objects<SchemaDescriptor>,
    /// Relations of all databases.
    pub relations: Objects<RelationDescriptor>,
    /// Roles.
    pub roles: Objects<RoleDescriptor>,
    /// Types that users have made, by OID (`pg_type`'s, which is none of the other objects').
    pub types: Objects<TypeDescriptor>,
    /// (schema, name) → type.
    pub type_names: Names<TypeDescriptor, DataType>,
    /// Functions and procedures of users, grouped by schema and name.
    pub routines: Objects<Overloads>,
    /// Routine → its group in `routines`.
    pub routine_groups: OrdMap<Oid, Oid>,
    /// Operators, casts and text search objects of users, by database.
    pub user_objects: Objects<UserObjects>,
    /// Comments that are descriptors of their own, by the object they are on.
    pub comments: Objects<CommentDescriptor>,
    /// (schema, name) → relation. Indexes are here too, naming their table's OID.
    pub by_name: Names<RelationDescriptor>,
    /// Index → its table.
    pub index_owners: OrdMap<Oid, Oid>,
    /// Table statistics for the planner: row counts by table.
    pub row_counts: Statistics<u64>,
    /// Table statistics for the planner: columns by table and column id.
    pub column_statistics: Statistics<BTreeMap<u32, ColumnStatistics>>,
    /// Table statistics for the planner: what came later.
    pub details: Statistics<StoredDetail>,
    /// In which forms descriptors may be written.
    pub forms: ActiveVersion,
    /// How it stands in the store.
    pub stored: Stored,
}

meridian_clock::impl_auto_traits!(Send, Sync for CatalogSnapshot {
    version, databases, schemas, relations, roles, types, type_names, routines, routine_groups, user_objects, comments, by_name,
    index_owners, row_counts, column_statistics, details, forms, stored,
});

/// How a snapshot stands in the store: for those who follow it there, and for transactions that rely on it.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    /// The version in the store that it is, or that a transaction's own catalog began with.
    pub version: u64,
    /// The same as it stands there: as long as it does, nothing has changed.
    pub(super) whole: Option<Known>,
    /// Every name has its key in the store, so a transaction can rely on single objects ([`super::log::ChangeLog::names_kept`]).
    pub names_kept: bool,
    /// Up to where the log of statistics is in it.
    pub statistics: u64,
    /// What is stored of each object.
    pub(super) fingerprints: OrdMap<(Kind, Oid), Fingerprint>,
    /// The same of what ANALYZE found out about tables.
    pub(super) analyzed: OrdMap<Oid, Fingerprint>,
    /// This gateway's row estimates for tables that have outgrown that ([`super::growth`]).
    pub(super) grown: OrdMap<Oid, u64>,
    /// What only this session sees: what its transaction has changed, and its temporary objects.
    pub(super) own: OrdSet<Use>,
    pub(super) temporary: Temporary,
    /// The lags of regions, which belong to this version like the descriptors.
    pub(super) lags: Arc<Lags>,
}

/// A number for the next catalog of this process.
pub(super) fn next_version() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

impl Stored {
    /// It is this version in the store.
    pub(super) fn is_version(&mut self, version: u64, names_kept: bool) {
        (self.version, self.names_kept) = (version, names_kept);
        self.whole = Some(known_version(version));
    }

    /// What stays as it is for as long as nothing in the catalog changes.
    pub fn whole(&self) -> Option<&Known> {
        self.whole.as_ref()
    }
}

impl CatalogSnapshot {
    /// A schema by name in a database. `pg_catalog` and `information_schema` are in every database.
    pub fn schema_named(&self, database: Oid, name: &str) -> Option<Oid> {
        match name {
            "pg_catalog" => Some(PG_CATALOG_OID),
            "information_schema" => Some(INFORMATION_SCHEMA_OID),
            "pg_temp" => self.stored.temporary.schema().map(|s| s.id),
            _ => self.schemas.named(database, name).map(|s| s.id),
        }
    }

    /// A relation by schema and name.
    pub fn relation_named(&self, schema: Oid, name: &str) -> Option<&Arc<RelationDescriptor>> {
        // Nobody can create a relation there, so its absence is no dependency.
        if matches!(schema, PG_CATALOG_OID | INFORMATION_SCHEMA_OID) {
            return None;
        }
        self.by_name.find(schema, name).and_then(|oid| self.relations.get(oid)).filter(|r| r.name == name)
    }

    /// The table that has an index.
    pub fn table_of_index(&self, index: Oid) -> Option<&Arc<RelationDescriptor>> {
        let table = self.index_owners.get(&index);
        if table.is_none() {
            // One that comes later has no name here that could be noted.
            uses::everything();
        }
        self.relations.get(table?)
    }

    /// A role by name, one of PostgreSQL's own included.
    pub fn role_named(&self, name: &str) -> Option<&Arc<RoleDescriptor>> {
        self.roles.named(0, name).or_else(|| predefined::named(name))
    }

    /// A role by OID, the same.
    pub fn role(&self, oid: Oid) -> Option<&Arc<RoleDescriptor>> {
        self.roles.get(&oid).or_else(|| predefined::role(oid))
    }

    /// All roles, PostgreSQL's own last.
    pub fn all_roles(&self) -> impl Iterator<Item = &Arc<RoleDescriptor>> {
        let has_member = |id: Oid| self.roles.values().flat_map(|role| &role.memberships).any(|membership| membership.role == id);
        let is_listed = move |id: Oid| !self.roles.contains_key(&id) && (id != predefined::READ_HISTORY || has_member(id));
        let own = predefined::all().iter().filter(move |role| is_listed(role.id));
        self.roles.values().chain(own)
    }

    /// A database by name.
    pub fn database_named(&self, name: &str) -> Option<&Arc<DatabaseDescriptor>> {
        self.databases.named(0, name)
    }

    /// Whether there is something in it that nobody else sees.
    pub fn is_own(&self) -> bool {
        !self.stored.own.is_empty()
    }

    /// What a plan rests on that looked at `uses` here.
    pub fn basis(&self, uses: &Uses) -> Basis {
        let own = &self.stored.own;
        let private = !own.is_empty() && (uses.everything() || uses.iter().any(|one| own.contains(one)));
        let looked = uses.iter().map(|one| (one.clone(), self.fingerprint(one))).collect();
        Basis { everything: uses.everything() || !self.stored.names_kept, private, looked }
    }

    /// Whether all that a plan rests on is the same here as where it was made.
    pub fn supports(&self, basis: &Basis) -> bool {
        let stands = |(one, then): &(Use, Option<Fingerprint>)| match one {
            Use::Object(..) => self.fingerprint(one) == *then && !self.stored.own.contains(one),
            Use::NoSuchName(kind, within, name) => self.is_free(*kind, *within, name),
        };
        !basis.everything && !basis.private && basis.looked.iter().all(stands)
    }

    pub(super) fn fingerprint(&self, one: &Use) -> Option<Fingerprint> {
        match one {
            Use::Object(Kind::Statistics, table) => self.estimate_fingerprint(*table),
            Use::Object(kind, oid) => self.stored.fingerprints.get(&(*kind, *oid)).copied(),
            Use::NoSuchName(..) => None,
        }
    }

    /// Whether no object has this name.
    pub(super) fn is_free(&self, kind: Kind, within: Oid, name: &str) -> bool {
        match kind {
            Kind::Relation => self.by_name.find(within, name).is_none(),
            Kind::Schema => self.schemas.named(within, name).is_none(),
            Kind::Database => self.databases.named(within, name).is_none(),
            Kind::Role => self.roles.named(within, name).is_none(),
            Kind::Type => self.type_names.find(within, name).is_none(),
            Kind::Routines => self.routines.named(within, name).is_none(),
            Kind::UserObjects => self.user_objects.named(within, name).is_none(),
            Kind::Comment | Kind::Statistics => true,
        }
    }

    /// What must not have changed where a transaction commits that has acted on `uses`: the objects, and the names that stood for nothing.
    pub fn known(&self, uses: &Uses) -> Arc<[Known]> {
        if uses.is_empty() {
            return Arc::from([]);
        }
        if uses.everything() || !self.stored.names_kept {
            return self.stored.whole.iter().cloned().collect();
        }
        let others = uses.iter().filter(|one| !self.stored.own.contains(*one));
        let known = others.filter_map(|one| match one {
            // The callers ask about tables and their placement, which depend on none of these.
            Use::Object(Kind::Statistics | Kind::UserObjects, _) | Use::NoSuchName(Kind::Routines, ..) => None,
            Use::Object(kind, oid) => Some(Known { key: descriptor_key(*kind, *oid), value: self.fingerprint(one) }),
            Use::NoSuchName(kind, within, name) => Some(Known { key: name_key(*kind, *within, name), value: None }),
        });
        known.collect()
    }
}

/// What a plan rests on: all that was looked at to make it, as it was.
#[derive(Clone, Debug, Default)]
pub struct Basis {
    /// The whole catalog.
    everything: bool,
    /// Something that only the session sees: the plan is of no use to others, nor after the next change.
    pub private: bool,
    looked: Vec<(Use, Option<Fingerprint>)>,
}

impl NamesRelations for CatalogSnapshot {
    type Relation = RelationDescriptor;

    fn schema_and_name(&self, relation: &RelationDescriptor) -> (String, String) {
        (self.schemas.get(&relation.schema).map(|schema| schema.name.clone()).unwrap_or_default(), relation.name.clone())
    }
}
