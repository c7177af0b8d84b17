//! Restores one database of a backup into a running cluster.
//!
//! OIDs are unique in a cluster, and the original may still exist. So every object gets a new OID, and roles are matched by name.
//!
//! ```text
//!   publish      the transactions: note the new storage, then publish the descriptors or leave the rows to the garbage job
//!   rows         keys and values in the new storage
//!   references   every OID in a descriptor
//!   text         every OID in a stored query or expression
//!   source       the database's descriptors in the backup
//!   numbering    old OID → new OID
//!   shapes       which types have OIDs in their values
//! ```

mod numbering;
mod publish;
mod references;
mod rows;
mod shapes;
mod source;
mod text;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use meridian_storage::Key;
use meridian_storage::key::{BUCKET_PREFIX, bucket_of};
use meridian_txn::api::span_config::borders::border_key;
use meridian_txn::api::span_config::span_config_key;

use self::numbering::{Class, NUMBER_BITS, Numbering};
use self::references::References;
use self::rows::TableMove;
use self::shapes::Shapes;
use self::source::SourceDatabase;
use super::backup::CatalogImage;
use super::colocation::{area, ordinary_key};
use super::descriptor::{FIRST_USER_OID, Oid, RelationDescriptor};
use super::keys::table_prefix;
use super::locality::regional_sequence::Counters;
use super::locality::{of_area, of_relation};
use super::not_null::not_null_oids;
use super::snapshot::CatalogSnapshot;
use super::statistics::TableStatistics;
use super::store::{CatalogStore, Descriptor};
use super::temporary::Home;
use crate::error::{Result, SqlError, SqlState};
use crate::front::MAX_IDENTIFIER;
use crate::privileges::StoredSetting;

/// A database of a backup, with the OIDs that it gets in the running cluster.
#[derive(Debug)]
pub struct DatabaseRestore {
    /// The new name.
    name: String,
    /// The OID that the database has in the backup.
    database: Oid,
    /// The catalog of the backup.
    source: CatalogSnapshot,
    numbering: Numbering,
    /// By old storage id. The new ones ascend too.
    tables: BTreeMap<Oid, TableMove>,
    /// With new OIDs; the database's own comes first.
    descriptors: Vec<Descriptor>,
    /// The names of the roles that it needs, by their OIDs in the running cluster.
    roles: BTreeMap<Oid, String>,
    role_settings: BTreeMap<Oid, RoleSettings>,
    /// The states of sequences, and the range borders that users have asked for.
    other_rows: Vec<(Key, Bytes)>,
    statistics: Vec<TableStatistics>,
    /// Where its storage is noted, if a job does the restore.
    job_home: Option<Home>,
}

/// What `ALTER ROLE … IN DATABASE … SET` has stored with one role.
#[derive(Debug)]
struct RoleSettings {
    own: Vec<StoredSetting>,
    /// Of `ALTER ROLE ALL`.
    of_all: Vec<StoredSetting>,
}

fn name_taken(name: &str) -> SqlError {
    SqlError::new(SqlState::DUPLICATE_DATABASE, format!("database \"{name}\" already exists")).hint("Choose another name with --as.")
}

fn with_workaround(error: SqlError) -> SqlError {
    if error.code != SqlState::FEATURE_NOT_SUPPORTED {
        return error;
    }
    error.hint("Restore the whole cluster to a spare node, and copy the database from there with pg_dump.")
}

impl CatalogStore {
    /// Reserves OIDs for the database `name` of a backup, which is to be called `new_name`. Writes nothing else.
    ///
    /// # Errors
    /// `42P04` if the new name is taken, `3D000` if the backup lacks the database, `42704` if this cluster lacks one of its roles or regions, and `0A000` if new
    /// OIDs would change a key.
    pub async fn plan_database_restore(&self, image: &CatalogImage, name: &str, new_name: &str) -> Result<DatabaseRestore> {
        self.plan_with_oids(image, name, new_name, None).await
    }

    /// The same plan again, on any node, for a job. `first_oid` is [`DatabaseRestore::first_oid`]. The storage of this plan belongs to no node, so
    /// only [`CatalogStore::abandon_restore_job`] gives it up.
    pub async fn plan_restore_job(&self, image: &CatalogImage, name: &str, new_name: &str, first_oid: Oid) -> Result<DatabaseRestore> {
        let plan = self.plan_with_oids(image, name, new_name, Some(first_oid)).await?;
        Ok(DatabaseRestore { job_home: Some(Home::of_restore(first_oid)), ..plan })
    }

    async fn plan_with_oids(&self, image: &CatalogImage, name: &str, new_name: &str, first_oid: Option<Oid>) -> Result<DatabaseRestore> {
        if new_name.is_empty() || new_name.len() > MAX_IDENTIFIER || new_name.contains('\0') {
            return Err(SqlError::new(
                SqlState::INVALID_NAME,
                format!("the name of a database must have 1 to {MAX_IDENTIFIER} bytes, and no NUL"),
            ));
        }
        let (mut source, running) = (SourceDatabase::read(image, name)?, self.snapshot_at(self.kv.now()).await?);
        if running.database_named(new_name).is_some() {
            return Err(name_taken(new_name));
        }
        self.check_regions(&source)?;
        let (mut numbering, used_roles) = collect_oids(&mut source).map_err(with_workaround)?;
        let roles = match_roles(&source, &running, used_roles, &mut numbering)?;
        match first_oid {
            Some(first) => numbering.assign(first),
            None => numbering.assign(self.reserve_for_restore(&source, numbering.count()).await?),
        }
        DatabaseRestore::new(image, source, numbering, roles, new_name).map_err(with_workaround)
    }

    /// Reserves `count` OIDs, and returns the first. Indexes keep their ids, so the counter also passes the OIDs in those.
    async fn reserve_for_restore(&self, source: &SourceDatabase, count: usize) -> Result<Oid> {
        let first = self.reserve_oids(Oid::try_from(count).unwrap_or(Oid::MAX), NUMBER_BITS).await?;
        let tables = source.catalog.relations.values().filter(|relation| relation.database == source.database.id);
        let indexes = tables.filter_map(|relation| relation.table()).flat_map(|table| &table.indexes);
        let highest = indexes.filter_map(|index| super::new_storage::oid_of_index_id(index.id)).max();
        if let Some(missing) = highest.and_then(|highest| highest.checked_sub(first)) {
            self.reserve_oids(missing + 1, NUMBER_BITS).await?;
        }
        Ok(first)
    }

    /// As in CREATE DATABASE, each region needs a node: the catalog's own replicas follow the regions of all databases.
    fn check_regions(&self, source: &SourceDatabase) -> Result<()> {
        let nodes = self.kv.nodes();
        let mut regions = source.database.regions.iter().flat_map(|regions| &regions.all).map(|region| region.name.as_str());
        let Some(region) = regions.find(|region| nodes.iter().all(|node| node.locality.tier("region") != Some(region))) else {
            return Ok(());
        };
        let error = SqlError::new(SqlState::UNDEFINED_OBJECT, format!("the database has the region \"{region}\", and no node is there"));
        Err(error.hint("Start nodes with that --locality."))
    }
}

/// The OIDs that need new numbers, and the roles that the descriptors name.
fn collect_oids(source: &mut SourceDatabase) -> Result<(Numbering, BTreeSet<Oid>)> {
    let (mut numbering, mut roles) = (Numbering::new(source.listed()), BTreeSet::new());
    let mut collect = |class: Class, oid: Oid| {
        numbering.add(class, oid);
        roles.extend((class == Class::Role).then_some(oid));
        oid
    };
    let mut references = References { visit: &mut collect, shapes: Shapes(&source.catalog) };
    source.descriptors.iter_mut().try_for_each(|descriptor| references.descriptor(descriptor))?;
    Ok((numbering, roles))
}

/// The settings that a role has for one database.
fn settings_in(database: Oid, settings: &[StoredSetting]) -> impl Iterator<Item = &StoredSetting> {
    settings.iter().filter(move |setting| setting.database == Some(database))
}

/// Maps the roles of the backup to their namesakes. Returns the names of those that the database needs, by new OID.
fn match_roles(
    source: &SourceDatabase,
    running: &CatalogSnapshot,
    used: BTreeSet<Oid>,
    numbering: &mut Numbering,
) -> Result<BTreeMap<Oid, String>> {
    let (mut needed, mut missing) = (BTreeMap::new(), Vec::new());
    for role in source.catalog.roles.values() {
        let has_settings = [&role.settings, &role.settings_of_all].iter().any(|all| settings_in(source.database.id, all).next().is_some());
        let is_needed = has_settings || used.contains(&role.id);
        let namesake = if role.id < FIRST_USER_OID { running.role(role.id) } else { running.role_named(&role.name) };
        match namesake {
            Some(namesake) => {
                numbering.roles.insert(role.id, namesake.id);
                needed.extend(is_needed.then(|| (namesake.id, namesake.name.clone())));
            }
            None if is_needed => missing.push(format!("\"{}\"", role.name)),
            None => {}
        }
    }
    if missing.is_empty() {
        return Ok(needed);
    }
    let message = format!("the database has objects, privileges or settings of roles that do not exist here: {}", missing.join(", "));
    Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message).hint("Create these roles first."))
}

impl DatabaseRestore {
    fn new(image: &CatalogImage, source: SourceDatabase, numbering: Numbering, roles: BTreeMap<Oid, String>, name: &str) -> Result<Self> {
        let SourceDatabase { database, catalog, descriptors } = source;
        let mut restore = DatabaseRestore {
            name: name.to_owned(),
            database: database.id,
            role_settings: role_settings(&catalog, database.id, &numbering),
            source: catalog,
            numbering,
            tables: BTreeMap::new(),
            descriptors,
            roles,
            other_rows: Vec::new(),
            statistics: Vec::new(),
            job_home: None,
        };
        let relations: Vec<_> = restore.source.relations.values().filter(|relation| relation.database == database.id).cloned().collect();
        relations.iter().try_for_each(|relation| restore.add_contents(image, relation))?;
        for (row, value) in image.placement_rows() {
            let border = row.strip_prefix(&border_key(&[])[..]).and_then(|border| restore.key(border));
            restore.other_rows.extend(border.map(|border| (border_key(&border), value)));
        }
        restore.renumber_descriptors()?;
        Ok(restore)
    }

    /// Adds the storage, the sequence state and the statistics of a relation.
    fn add_contents(&mut self, image: &CatalogImage, relation: &RelationDescriptor) -> Result<()> {
        let (id, shapes) = (self.numbering.get(Class::Object, relation.id), Shapes(&self.source));
        let old = Counters::of(relation);
        let new = Counters { sequence: id, database: self.numbering.get(Class::Database, old.database), ..old.clone() };
        self.other_rows.extend(old.keys().iter().zip(new.keys()).filter_map(|(old, new)| Some((new, image.catalog_row(old)?.clone()))));
        if let Some(table) = relation.table() {
            self.tables.insert(table.storage_id, TableMove::new(relation, table, shapes, &self.numbering)?);
        }
        if let Some(mut statistics) = source::statistics(image, relation.id)? {
            // Sampled values and extended statistics name OIDs. The counts of rows, NULLs and distinct values do not.
            let is_plain =
                relation.table().is_some_and(|table| table.columns.iter().all(|c| !c.ty.is_own() && !shapes.has_references(c.ty)));
            if !is_plain || !relation.statistics.is_empty() {
                statistics.detail = Bytes::new();
            }
            self.statistics.push(TableStatistics { table: id, ..statistics });
        }
        Ok(())
    }

    fn renumber_descriptors(&mut self) -> Result<()> {
        let mut renumber = |class: Class, oid: Oid| self.numbering.get(class, oid);
        let mut references = References { visit: &mut renumber, shapes: Shapes(&self.source) };
        // The OID of a NOT NULL constraint is derived from its table's.
        let mut derived: BTreeMap<Oid, Oid> = BTreeMap::new();
        for descriptor in &mut self.descriptors {
            let old: Vec<Oid> = if let Descriptor::Relation(relation) = &*descriptor { not_null_oids(relation).collect() } else { vec![] };
            references.descriptor(descriptor)?;
            match descriptor {
                Descriptor::Database(database) => (database.name, database.is_unmarked_template) = (self.name.clone(), false),
                Descriptor::Relation(relation) => {
                    relation.xmin_tracking = None;
                    derived.extend(old.into_iter().zip(not_null_oids(relation)));
                }
                _ => {}
            }
        }
        for descriptor in &mut self.descriptors {
            if let Descriptor::Comment(comment) = descriptor {
                comment.object = derived.get(&comment.object).copied().unwrap_or(comment.object);
            }
        }
        Ok(())
    }

    /// The first of the OIDs that it has reserved.
    pub fn first_oid(&self) -> Oid {
        self.numbering.first
    }

    /// The OID that the database gets.
    pub fn new_oid(&self) -> Oid {
        self.numbering.get(Class::Database, self.database)
    }

    fn table_of<'k>(&self, key: &'k [u8]) -> Option<(&TableMove, &'k [u8])> {
        let (storage, rest) = ordinary_key(key).get(1..)?.split_first_chunk()?;
        Some((self.tables.get(&Oid::from_be_bytes(*storage))?, rest))
    }

    /// The place of a table's key in the running cluster. `None`: the key is of another database.
    pub fn key(&self, key: &[u8]) -> Option<Key> {
        let ordinary = || self.table_of(key).map(|(table, rest)| [&table_prefix(table.storage)[..], rest].concat());
        if key.first() != Some(&BUCKET_PREFIX) {
            return ordinary().map(Key::from);
        }
        let bucket = bucket_of(key)?.strip_prefix(&area(self.database)[..])?;
        // The border of a range may be a bucket alone.
        let rest = if ordinary_key(key).is_empty() { Vec::new() } else { ordinary()? };
        Some([&area(self.numbering.get(Class::Database, self.database))[..], bucket, &rest].concat().into())
    }

    /// The value to store for a key of the backup.
    ///
    /// # Errors
    /// `XX001` if it does not decode.
    pub fn value(&self, key: &[u8], stored: Bytes) -> Result<Bytes> {
        match self.table_of(key) {
            Some((table, _)) => table.value(stored, Shapes(&self.source), &self.numbering),
            None => Ok(stored),
        }
    }

    /// The rows that say where the ranges of its tables are placed.
    pub fn placement_rows(&self) -> Vec<(Key, Bytes)> {
        let mut catalog = CatalogSnapshot::default();
        self.descriptors.iter().for_each(|descriptor| catalog.insert(descriptor.clone()));
        let configs = catalog.relations.keys().flat_map(|relation| of_relation(&catalog, *relation));
        let has_buckets = self.tables.values().any(|table| table.buckets.is_some());
        let configs = configs.chain(catalog.databases.values().filter(|_| has_buckets).flat_map(|database| of_area(database)));
        configs.map(|(start, config)| (span_config_key(&start), config.to_stored())).collect()
    }
}

fn role_settings(source: &CatalogSnapshot, database: Oid, numbering: &Numbering) -> BTreeMap<Oid, RoleSettings> {
    let moved = |settings: &[StoredSetting]| -> Vec<StoredSetting> {
        let new = Some(numbering.get(Class::Database, database));
        settings_in(database, settings).map(|setting| StoredSetting { database: new, ..setting.clone() }).collect()
    };
    let of_roles = source.roles.values().map(|role| {
        (numbering.get(Class::Role, role.id), RoleSettings { own: moved(&role.settings), of_all: moved(&role.settings_of_all) })
    });
    of_roles.filter(|(_, settings)| !settings.own.is_empty() || !settings.of_all.is_empty()).collect()
}
