//! The catalog in KV, and its cache.
//!
//! ```text
//!   CATALOG ‖ 'v'                       → version, raised by every transaction that changes the catalog
//!   CATALOG ‖ 'v' ‖ …                   → the gateways that hold leases (`meridian_txn`)
//!   CATALOG ‖ 'l'                       → what changed with the last versions (`log`)
//!   CATALOG ‖ 'd' ‖ kind ‖ be32 oid     → descriptor
//!   CATALOG ‖ 'n' ‖ kind ‖ be32 where ‖ name   → the object of this name in a schema, in a database, or (0) in the cluster
//!   CATALOG ‖ 'o'                       → next free OID (taken in blocks, outside transactions), and the name of an unfinished restore (`backup`)
//!   CATALOG ‖ 'k'                       → a secret for logins (`login_secret`)
//!   CATALOG ‖ 'k' ‖ …                   → replication slots, the positions of subscriptions (`replication::state`), jobs, and the lags of regions
//!   CATALOG ‖ 's' ‖ be32 oid            → rows of a table, as ANALYZE counted them
//!   CATALOG ‖ 't' ‖ be32 oid            → what ANALYZE found out about its columns
//!   CATALOG ‖ 'c' ‖ be32 oid            → how much was written to it since
//!   CATALOG ‖ 'a'                       → of which tables ANALYZE found something out last
//!   CATALOG ‖ 'e' ‖ …                   → rows of temporary tables (`temporary`)
//!   CATALOG ‖ 'g' ‖ be32 storage id [‖ be32 index id]   → rows nobody refers to any more, to be deleted (`garbage`)
//! ```
//! **Forms.** A descriptor is written in a form that every node of the cluster keeps: what a release adds is refused until the cluster's active version is there
//! (`codec.rs`).
//!
//! **Following.** A transaction looks at the version at its own snapshot, which the gateway's lease answers without a message. If it is another than the gateway
//! has, the gateway reads what changed since, once for all sessions.
//!
//! **Consistency.** Locks keep schema changes and writers apart ([`super::object_locks`]). The argument is in `docs/decisions/0008-catalog.md`.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Expect, Fingerprint, Get, Got, Known, KvError, LockWait, TxnOptions};
use meridian_txn::{Kv, KvRead, Txn};
use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};

pub use super::changes::CatalogChanges;
use super::descriptor::*;
use super::follow::Cache;
use super::garbage::Garbage;
use super::keys::{CATALOG_STORAGE, table_prefix};
use super::log::ChangeLog;
use super::objects::{Described, Kind};
use super::predefined;
use super::routine::Overloads;
use super::snapshot::CatalogSnapshot;
pub use super::statistics::TableStatistics;
use super::temporary::Home;
use super::types::TypeDescriptor;
use super::user_objects::UserObjects;
use crate::catalog::constraint::constraints;
use crate::error::{Result, SqlError, SqlState};
use crate::privileges::{AclItem, Grants, PUBLIC, Privileges};
use crate::types::DataType;

/// OIDs taken from the counter at once.
const OID_BLOCK: u32 = 256;
/// Tries of an internal transaction before its error is shown.
pub(super) const INTERNAL_RETRIES: usize = 20;

/// One stored descriptor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "few descriptors are in this form at a time")]
pub enum Descriptor {
    /// A database.
    Database(DatabaseDescriptor),
    /// A schema.
    Schema(SchemaDescriptor),
    /// A relation.
    Relation(Box<RelationDescriptor>),
    /// A role.
    Role(RoleDescriptor),
    /// A comment on something that has no place for it.
    Comment(CommentDescriptor),
    /// A type that a user has made.
    Type(Box<TypeDescriptor>),
    /// The functions and procedures of one name.
    Routines(Overloads),
    /// The operators, casts and text search objects of one database.
    UserObjects(UserObjects),
}

impl Descriptor {
    /// What it describes.
    pub(super) fn object(&self) -> (Kind, Oid) {
        match self {
            Descriptor::Database(d) => (Kind::Database, d.id),
            Descriptor::Schema(d) => (Kind::Schema, d.id),
            Descriptor::Relation(d) => (Kind::Relation, d.id),
            Descriptor::Role(d) => (Kind::Role, d.id),
            Descriptor::Comment(d) => (Kind::Comment, d.object),
            Descriptor::Type(d) => (Kind::Type, d.ty.0),
            Descriptor::Routines(d) => (Kind::Routines, d.id),
            Descriptor::UserObjects(d) => (Kind::UserObjects, d.database),
        }
    }

    pub(super) fn key(&self) -> Key {
        let (kind, oid) = self.object();
        descriptor_key(kind, oid)
    }

    /// The role that must be there for as long as the object is.
    pub(super) fn owner(&self) -> Option<Oid> {
        match self {
            Descriptor::Database(d) => Some(d.owner),
            Descriptor::Schema(d) => Some(d.owner),
            Descriptor::Relation(d) => Some(d.owner),
            Descriptor::Type(d) => Some(d.owner),
            Descriptor::Role(_) | Descriptor::Comment(_) | Descriptor::Routines(_) | Descriptor::UserObjects(_) => None,
        }
    }
}

pub(super) fn catalog_key(tail: &[u8]) -> Key {
    let mut key = table_prefix(CATALOG_STORAGE);
    key.extend_from_slice(tail);
    key.into()
}

/// Where an object's descriptor is.
pub(super) fn descriptor_key(kind: Kind, oid: Oid) -> Key {
    let mut tail = vec![b'd', kind.letter()];
    tail.extend_from_slice(&oid.to_be_bytes());
    catalog_key(&tail)
}

/// The object whose descriptor is there, if it is the key of one.
pub fn described_there(key: &[u8]) -> Option<(Kind, Oid)> {
    let tail = key.strip_prefix(&table_prefix(CATALOG_STORAGE)[..])?.strip_prefix(b"d")?;
    let (letter, oid) = tail.split_first()?;
    let kind = Kind::of_letter(*letter)?;
    Some((kind, u32::from_be_bytes(oid.try_into().ok()?)))
}

/// Where it stands which object has a name.
pub(super) fn name_key(kind: Kind, within: Oid, name: &str) -> Key {
    let mut tail = vec![b'n', kind.letter()];
    tail.extend_from_slice(&within.to_be_bytes());
    tail.extend_from_slice(name.as_bytes());
    catalog_key(&tail)
}

/// The knowledge that the catalog is at this version, so that nothing in it has changed.
pub(super) fn known_version(version: u64) -> Known {
    // A number always encodes.
    let value = encode(&version).unwrap_or_default();
    Known { key: VERSION_KEY.clone(), value: Some(Fingerprint::of(Some(&value))) }
}

/// Where the descriptors of relations are. Used to read a store on which no node runs.
pub fn relation_span() -> Span {
    Span::prefix(catalog_key(b"dr"))
}

/// The name of the table that this stored descriptor describes, if it is one, and where its keys lie.
pub fn stored_table_spans(bytes: &[u8]) -> Option<(String, Vec<Span>)> {
    let Descriptor::Relation(relation) = Descriptor::from_stored(bytes).ok()? else { return None };
    Some((relation.name.clone(), super::colocation::table_spans(relation.table()?)))
}

/// Looked at by every transaction.
pub(super) static VERSION_KEY: LazyLock<Key> = LazyLock::new(|| catalog_key(b"v"));
/// The [`ChangeLog`] beside it.
pub(super) static LOG_KEY: LazyLock<Key> = LazyLock::new(|| catalog_key(b"l"));
/// Where the notes of rows to be deleted stand.
pub(super) fn garbage_prefix() -> Key {
    catalog_key(b"g")
}

pub(super) fn garbage_key(garbage: Garbage) -> Key {
    let mut tail = vec![b'g'];
    tail.extend(garbage.note());
    catalog_key(&tail)
}

pub(super) fn decode<'a, T: Deserialize<'a>>(what: &str, bytes: &'a [u8]) -> Result<T> {
    postcard::from_bytes(bytes).map_err(|e| SqlError::new(SqlState::DATA_CORRUPTED, format!("stored {what} does not decode: {e}")))
}

pub(super) fn encode<T: Serialize>(value: &T) -> Result<Bytes> {
    postcard::to_stdvec(value).map(Bytes::from).map_err(|e| SqlError::internal(format!("encoding for the catalog: {e}")))
}

/// The catalog of one gateway. Shared by all its sessions.
#[derive(Debug)]
pub struct CatalogStore {
    pub(super) kv: Arc<Kv>,
    pub(super) cache: RwLock<Cache>,
    /// Held while the changes of the catalog are read, so that one session reads them for all.
    pub(super) following: tokio::sync::Mutex<()>,
    /// `[next, end)` of the OID block in hand.
    oids: Mutex<(Oid, Oid)>,
    /// Where temporary tables of this gateway have their rows from.
    pub(super) home: Home,
    /// Rows that this gateway has added to each table since its last ANALYZE.
    pub(super) added_rows: Mutex<std::collections::BTreeMap<Oid, i64>>,
}

impl CatalogStore {
    /// A catalog over `kv`; nothing is read until it is used.
    pub fn new(kv: Arc<Kv>) -> Self {
        let home = Home::new(&kv);
        kv.watch(VERSION_KEY.clone());
        let (cache, following, added_rows) = Default::default();
        CatalogStore { kv, cache, following, oids: Mutex::new((0, 0)), home, added_rows }
    }

    /// The store below.
    pub fn kv(&self) -> &Arc<Kv> {
        &self.kv
    }

    /// Writes the objects that every cluster begins with, if they are not there. Safe to run on every node at every start.
    pub async fn bootstrap(&self) -> Result<()> {
        let version = self.kv.version().get();
        self.internal(|txn| {
            Box::pin(async move {
                if read(txn, VERSION_KEY.clone()).await?.is_some() {
                    return Ok(());
                }
                let templates = super::templates::descriptors(|_| true);
                for descriptor in initial_descriptors().into_iter().chain(templates) {
                    txn.put(descriptor.key(), descriptor.to_stored(version)?, Expect::AsRead)?;
                }
                txn.put(catalog_key(b"o"), encode(&FIRST_USER_OID)?, Expect::AsRead)?;
                txn.put(VERSION_KEY.clone(), encode(&1_u64)?, Expect::AsRead)?;
                txn.put(LOG_KEY.clone(), encode(&ChangeLog::empty(true))?, Expect::AsRead)?;
                Ok(())
            })
        })
        .await
    }

    /// A fresh OID. Never given out twice; gaps are normal.
    pub async fn allocate_oid(&self) -> Result<Oid> {
        loop {
            {
                let mut block = self.oids.lock();
                if block.0 < block.1 {
                    block.0 += 1;
                    return Ok(block.0 - 1);
                }
            }
            let start = self.reserve_oids(OID_BLOCK, Oid::MAX).await?;
            *self.oids.lock() = (start, start + OID_BLOCK);
        }
    }

    /// Reserves this gateway's next OIDs before a statement needs them, which would take it several trips in a far region.
    pub(super) async fn reserve_oids_ahead(&self) -> Result<()> {
        let (next, end) = *self.oids.lock();
        if end - next < OID_BLOCK / 4 {
            let start = self.reserve_oids(OID_BLOCK, Oid::MAX).await?;
            let mut block = self.oids.lock();
            // The OIDs of a gateway ascend, and a statement may have reserved later ones meanwhile.
            *block = (*block).max((start, start + OID_BLOCK));
        }
        Ok(())
    }

    /// Takes `count` OIDs below `limit` from the counter. Returns the first.
    pub(super) async fn reserve_oids(&self, count: u32, limit: Oid) -> Result<Oid> {
        self.internal(|txn| {
            Box::pin(async move {
                let next: Oid = match read(txn, catalog_key(b"o")).await? {
                    Some(bytes) => super::backup::next_free_oid(&bytes)?,
                    None => FIRST_USER_OID,
                };
                let used_up = || SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "there are no OIDs left");
                let end = next.checked_add(count).filter(|end| *end <= limit).ok_or_else(used_up)?;
                txn.put(catalog_key(b"o"), encode(&end)?, Expect::AsRead)?;
                Ok(next)
            })
        })
        .await
    }

    /// Sets a role's password verifier.
    pub async fn set_verifier(&self, user: &str, verifier: String) -> Result<()> {
        let mut tries = 0;
        loop {
            let mut txn = self.kv.begin(TxnOptions::default());
            let outcome = self.set_verifier_in(txn.as_mut(), user, verifier.clone()).await;
            txn.rollback().await;
            match outcome {
                Err(error) if tries < INTERNAL_RETRIES && matches!(error.kv(), Some(KvError::Retry { .. } | KvError::Deadlock { .. })) => {
                    tries += 1;
                }
                outcome => return outcome,
            }
        }
    }

    async fn set_verifier_in(&self, txn: &mut Txn, user: &str, verifier: String) -> Result<()> {
        let catalog = self.snapshot(txn).await?;
        let Some(role) = catalog.role_named(user) else {
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("role \"{user}\" does not exist")));
        };
        let mut changes = CatalogChanges::new(&catalog);
        changes.put(Descriptor::Role(RoleDescriptor { verifier: Some(verifier), ..role.as_ref().clone() }));
        self.commit_changes(txn, &catalog, changes).await
    }

    /// Commits changes of `catalog` that no session has made.
    pub(super) async fn commit_changes(&self, txn: &mut Txn, catalog: &CatalogSnapshot, mut changes: CatalogChanges) -> Result<()> {
        let at = txn.read_timestamp();
        txn.declare().known_values(&changes.take_relied(), catalog.stored.whole(), at);
        changes.flush(txn).await?;
        let sealed = changes.seal(txn, LockWait::Block(None)).await?;
        crate::fence::apply(txn);
        txn.commit().await?;
        sealed.into_iter().for_each(|committed| self.adopt(committed));
        Ok(())
    }

    /// Runs a transaction of our own, again while it meets retryable errors.
    pub async fn internal<T, F>(&self, mut work: F) -> Result<T>
    where
        F: for<'a> FnMut(&'a mut Txn) -> futures::future::BoxFuture<'a, Result<T>> + Send,
        T: Send,
    {
        let mut txn = self.kv.begin(TxnOptions::default());
        let mut tries = 0;
        loop {
            let outcome = match work(txn.as_mut()).await {
                Ok(value) => {
                    crate::fence::apply(txn.as_mut());
                    txn.commit().await.map(|_| value).map_err(SqlError::from)
                }
                Err(error) => Err(error),
            };
            match outcome {
                Ok(value) => return Ok(value),
                Err(error) => {
                    tries += 1;
                    let again = matches!(error.kv(), Some(KvError::Retry { .. } | KvError::Deadlock { .. }));
                    if !again || tries > INTERNAL_RETRIES {
                        txn.rollback().await;
                        return Err(error);
                    }
                    txn.restart();
                }
            }
        }
    }
}

pub(super) async fn read(txn: &mut dyn KvRead, key: Key) -> Result<Option<Bytes>> {
    match txn.get(vec![Get { key, columns: Columns::All, lock: None }]).await?.pop() {
        Some(Got::Value(value)) => Ok(value),
        _ => Err(SqlError::internal("a read without a lock was skipped")),
    }
}

/// The databases, schemas and role of a new cluster.
fn initial_descriptors() -> Vec<Descriptor> {
    let database = |id, name: &str| {
        Descriptor::Database(DatabaseDescriptor {
            id,
            name: name.into(),
            owner: ROOT_ROLE_OID,
            grants: Grants::Standard,
            has_simple_citext_folding: true,
            ..DatabaseDescriptor::default()
        })
    };
    let schema = |id, database, name: &str, comment: &str| {
        let (owner, grants) = public_schema_access();
        Descriptor::Schema(SchemaDescriptor { id, database, name: name.into(), owner, comment: Some(comment.into()), grants })
    };
    vec![
        database(DEFAULT_DATABASE_OID, "defaultdb"),
        database(POSTGRES_DATABASE_OID, "postgres"),
        schema(PUBLIC_SCHEMA_OID, DEFAULT_DATABASE_OID, "public", "standard public schema"),
        schema(PUBLIC_SCHEMA_OID + 1, POSTGRES_DATABASE_OID, "public", "standard public schema"),
        Descriptor::Role(RoleDescriptor {
            id: ROOT_ROLE_OID,
            name: "root".into(),
            superuser: true,
            create_db: true,
            create_role: true,
            login: true,
            verifier: None,
            connection_limit: -1,
            ..RoleDescriptor::default()
        }),
    ]
}

/// Owner and privileges of a new schema `public`: the database's owner has CREATE, and every role has USAGE.
pub fn public_schema_access() -> (Oid, Grants) {
    let owner = predefined::DATABASE_OWNER;
    let item = |grantee, held| AclItem { grantee, grantor: owner, held, grantable: Privileges::NONE };
    let items = vec![item(owner, Privileges::USAGE | Privileges::CREATE), item(PUBLIC, Privileges::USAGE)];
    (owner, Grants::Listed(items))
}

impl CatalogSnapshot {
    /// Adds or replaces a descriptor, keeping the name index true.
    pub fn insert(&mut self, descriptor: Descriptor) {
        match descriptor {
            Descriptor::Database(d) => drop(self.databases.insert(d.id, Arc::new(d))),
            Descriptor::Schema(d) => drop(self.schemas.insert(d.id, Arc::new(d))),
            Descriptor::Role(d) => drop(self.roles.insert(d.id, Arc::new(d))),
            Descriptor::Comment(d) => drop(self.comments.insert(d.object, Arc::new(d))),
            Descriptor::Type(d) => self.insert_type(*d),
            Descriptor::Routines(d) => self.insert_overloads(d),
            Descriptor::UserObjects(d) => drop(self.user_objects.insert(d.database, Arc::new(d))),
            Descriptor::Relation(d) => {
                self.remove_relation(d.id);
                relation_names(&d).for_each(|name| self.by_name.insert((d.schema, name.to_owned()), d.id));
                for index in index_oids(&d) {
                    self.index_owners.insert(index, d.id);
                }
                self.relations.insert(d.id, Arc::new(*d));
            }
        }
    }

    /// A copy of an object's descriptor.
    pub(super) fn descriptor(&self, kind: Kind, oid: Oid) -> Option<Descriptor> {
        Some(match kind {
            Kind::Database => Descriptor::Database(self.databases.get(&oid)?.as_ref().clone()),
            Kind::Schema => Descriptor::Schema(self.schemas.get(&oid)?.as_ref().clone()),
            Kind::Role => Descriptor::Role(self.roles.get(&oid)?.as_ref().clone()),
            Kind::Comment => Descriptor::Comment(self.comments.get(&oid)?.as_ref().clone()),
            Kind::Type => Descriptor::Type(Box::new(self.types.get(&oid)?.as_ref().clone())),
            Kind::Relation => Descriptor::Relation(Box::new(self.relations.get(&oid)?.as_ref().clone())),
            Kind::Routines => Descriptor::Routines(self.routines.get(&oid)?.as_ref().clone()),
            Kind::UserObjects => Descriptor::UserObjects(self.user_objects.get(&oid)?.as_ref().clone()),
            Kind::Statistics => return None,
        })
    }

    /// The same of stored bytes, which are remembered by their fingerprint.
    pub(super) fn insert_stored(&mut self, bytes: &Bytes) -> Result<()> {
        let descriptor = Descriptor::from_stored(bytes)?;
        self.stored.fingerprints.insert(descriptor.object(), Fingerprint::of(Some(bytes)));
        self.insert(descriptor);
        Ok(())
    }

    /// Removes an object, its names and its fingerprint.
    pub(super) fn remove(&mut self, kind: Kind, oid: Oid) {
        self.stored.fingerprints.remove(&(kind, oid));
        match kind {
            Kind::Database => drop(self.databases.remove(&oid)),
            Kind::Schema => drop(self.schemas.remove(&oid)),
            Kind::Role => drop(self.roles.remove(&oid)),
            Kind::Comment => drop(self.comments.remove(&oid)),
            Kind::Type => self.remove_type(DataType(oid)),
            Kind::Relation => self.remove_relation(oid),
            Kind::Routines => self.remove_overloads(oid),
            Kind::UserObjects => drop(self.user_objects.remove(&oid)),
            Kind::Statistics => {
                self.stored.analyzed.remove(&oid);
                self.row_counts.remove(oid);
                self.column_statistics.remove(oid);
                self.details.remove(oid);
            }
        }
    }

    /// The names that an object has, and where.
    pub(super) fn names_of(&self, kind: Kind, oid: Oid) -> BTreeSet<(Oid, String)> {
        fn one<T: Described>(object: Option<&Arc<T>>) -> BTreeSet<(Oid, String)> {
            object.and_then(|o| o.named()).map(|(within, name)| (within, name.to_owned())).into_iter().collect()
        }
        match kind {
            Kind::Database => one(self.databases.get(&oid)),
            Kind::Schema => one(self.schemas.get(&oid)),
            Kind::Role => one(self.roles.get(&oid)),
            Kind::Routines => one(self.routines.get(&oid)),
            Kind::UserObjects => one(self.user_objects.get(&oid)),
            Kind::Relation => {
                let relation = self.relations.get(&oid);
                relation.into_iter().flat_map(|r| relation_names(r).map(|name| (r.schema, name.to_owned()))).collect()
            }
            Kind::Type => {
                self.types.get(&oid).map(|ty| ty.names().map(|(name, _)| (ty.schema, name.to_owned())).collect()).unwrap_or_default()
            }
            Kind::Comment | Kind::Statistics => BTreeSet::new(),
        }
    }

    /// Whether the object of a comment is there.
    pub(super) fn has_commented(&self, comment: &CommentDescriptor) -> bool {
        let table = |id: &Oid| self.relations.get(id).and_then(|r| r.table());
        match &comment.on {
            Commented::Index(of) => self.relations.get(of).is_some_and(|r| index_oids(r).any(|oid| oid == comment.object)),
            // Those of a partition go with it.
            Commented::Constraint(of) => match table(of) {
                Some(table) => {
                    let mut not_nulls = self.relations.get(of).into_iter().flat_map(|relation| super::not_null::not_null_oids(relation));
                    constraints(table).any(|c| c.oid() == comment.object) || not_nulls.any(|oid| oid == comment.object)
                }
                None => self.relations.contains_key(of),
            },
            Commented::Role => self.roles.contains_key(&comment.object),
            Commented::Policy(of) => self.relations.get(of).is_some_and(|r| r.policies.iter().any(|own| own.id == comment.object)),
            Commented::Statistics(of) => self.relations.get(of).is_some_and(|r| r.statistics.iter().any(|own| own.id == comment.object)),
            Commented::Collation(of) | Commented::Publication(of) | Commented::Subscription(of) => {
                self.parts_of_database(*of).contains(&comment.object)
            }
        }
    }

    /// The collations, publications and subscriptions of a database.
    pub(super) fn parts_of_database(&self, oid: Oid) -> Vec<Oid> {
        let Some(database) = self.databases.get(&oid) else { return Vec::new() };
        let publications = database.replication.publications.iter().map(|own| own.id);
        let subscriptions = database.replication.subscriptions.iter().map(|own| own.id);
        database.collations.iter().map(|own| own.id).chain(publications).chain(subscriptions).collect()
    }

    /// The database that has the object of a comment. Roles belong to none.
    pub fn database_of_comment(&self, comment: &CommentDescriptor) -> Option<Oid> {
        match comment.on {
            Commented::Collation(database) | Commented::Publication(database) | Commented::Subscription(database) => Some(database),
            on => self.relations.get(&on.table()?).map(|table| table.database),
        }
    }

    /// Removes a relation and its names.
    pub(crate) fn remove_relation(&mut self, oid: Oid) {
        if let Some(relation) = self.relations.remove(&oid) {
            relation_names(&relation).for_each(|name| self.by_name.remove(relation.schema, name, oid));
            for index in index_oids(&relation) {
                if self.index_owners.get(&index) == Some(&oid) {
                    self.index_owners.remove(&index);
                }
            }
        }
    }
}

/// A relation's indexes: OID and name. Those of a partition are known to its own relation.
fn indexes(relation: &RelationDescriptor) -> impl Iterator<Item = (Oid, &str)> {
    let of_table = relation.table().into_iter().flat_map(|table| table.all_indexes()).filter(|index| index.only.is_none());
    let of_partition = relation.partition.iter().flat_map(|of| of.indexes.values());
    of_table.map(|index| (index.oid, index.name.as_str())).chain(of_partition.map(|index| (index.oid, index.name.as_str())))
}

fn index_oids(relation: &RelationDescriptor) -> impl Iterator<Item = Oid> + '_ {
    indexes(relation).map(|(oid, _)| oid)
}

/// Its own name, and those of its indexes.
fn relation_names(relation: &RelationDescriptor) -> impl Iterator<Item = &str> {
    std::iter::once(relation.name.as_str()).chain(indexes(relation).map(|(_, name)| name))
}
