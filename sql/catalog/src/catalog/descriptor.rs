//! Descriptors: the catalog's definition of each object.
//!
//! Expressions (defaults, checks, views, generated columns) are stored as SQL text that refers to objects by id
//! ([`super::pinned`]): text survives changes of the plan format.
//!
//! `codec.rs` defines how databases, schemas, roles, relations, columns and indexes are stored, so the order of their fields here does not
//! matter. A type that derives `Serialize` is stored as postcard, which has no names: such a struct keeps its fields, in their order,
//! and such an enum only grows at its end.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::advice::{ColumnAdvice, ReplicaIdentity};
use super::collation::CollationDescriptor;
use super::locality::local_reads::LocalReads;
use super::locality::{Regions, TableLocality, Zone};
pub use super::partition::descriptor::{Division, OnlyOf, OwnIndex, Part, PartRows, PartitionBound, PartitionOf, Partitioned, RangeBound};
use super::trigger::Triggers;
pub use crate::front::statement::{OnCommit, PartitionBy};
pub use crate::privileges::ROOT_ROLE_OID;
use crate::privileges::{AclItem, DefaultGrants, Grants, Membership, Policy, RowSecurity, StoredSetting};
use crate::types::DataType;
pub use crate::types::{FIRST_USER_OID, Oid};

/// First character of the names of what no statement can name.
pub const MARKER: char = '\u{1}';
/// The hidden column of a partitioned table with the number of each row's partition: the first of its columns, and of the keys of all its indexes.
pub const PARTITION_NUMBER: u32 = 0;
/// The system column that shows the hidden key of a table without a primary key.
pub const ROWID_NAME: &str = "meridian_rowid";
/// `pg_catalog`
pub const PG_CATALOG_OID: Oid = 11;
/// `public` of the default database.
pub const PUBLIC_SCHEMA_OID: Oid = 2200;
/// `information_schema`
pub const INFORMATION_SCHEMA_OID: Oid = 13000;
/// `defaultdb`
pub const DEFAULT_DATABASE_OID: Oid = 5;
/// `postgres`
pub const POSTGRES_DATABASE_OID: Oid = 6;

/// A database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DatabaseDescriptor {
    /// OID.
    pub id: Oid,
    /// Name.
    pub name: String,
    /// Owning role.
    pub owner: Oid,
    /// `COMMENT ON`.
    pub comment: Option<String>,
    /// Extensions that were created in it.
    pub extensions: Vec<ExtensionDescriptor>,
    /// The access control list of the object.
    pub grants: Grants,
    /// `CONNECTION LIMIT`
    pub connection_limit: Option<i32>,
    /// `ALTER DATABASE … SET`
    pub settings: Vec<StoredSetting>,
    /// `ALTER DEFAULT PRIVILEGES`
    pub default_grants: Vec<DefaultGrants>,
    /// Privileges on functions that were granted or revoked, by the functions' OIDs.
    pub functions: BTreeMap<Oid, Vec<AclItem>>,
    /// Privileges on system relations that were granted or revoked, by OID.
    pub system: BTreeMap<Oid, Vec<AclItem>>,
    /// The regions that it is spread over.
    pub regions: Option<Regions>,
    /// `SET local_reads`. It is off in a database without regions.
    pub local_reads: LocalReads,
    /// `CONFIGURE ZONE`
    pub zone: Option<Box<Zone>>,
    /// Privileges on columns of system relations, by relation and column number.
    pub system_columns: BTreeMap<(Oid, u32), Vec<AclItem>>,
    /// `CREATE COLLATION`
    pub collations: Vec<CollationDescriptor>,
    /// Collations and operator classes of its types, by the types' OIDs.
    pub type_options: BTreeMap<Oid, super::types::TypeOptions>,
    /// Its locale, unless that is the default one.
    pub locale: Option<super::locale::DatabaseLocale>,
    /// `citext` folds cases character by character. False in a database created before cluster version 8, whose keys rely on the full mapping.
    pub has_simple_citext_folding: bool,
    /// `IS_TEMPLATE false` of `template0` or `template1`, which can then be dropped.
    pub is_unmarked_template: bool,
    /// An earlier release created it with `ENCODING 'SQL_ASCII'`. Its texts are UTF-8 like those of any database.
    pub is_sql_ascii: bool,
    /// `CREATE EVENT TRIGGER`
    pub event_triggers: Vec<super::event_trigger::EventTrigger>,
    /// `CREATE PUBLICATION` and `CREATE SUBSCRIPTION`
    pub replication: super::replication::Definitions,
}

/// An extension. What it brings is built in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtensionDescriptor {
    /// OID.
    pub id: Oid,
    /// Name.
    pub name: String,
    /// The schema that it was created in.
    pub schema: Oid,
    /// Owning role.
    pub owner: Oid,
    /// Version.
    pub version: String,
    /// `COMMENT ON`.
    pub comment: Option<String>,
}

/// A schema.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchemaDescriptor {
    /// OID.
    pub id: Oid,
    /// Its database.
    pub database: Oid,
    /// Name.
    pub name: String,
    /// Owning role.
    pub owner: Oid,
    /// `COMMENT ON`.
    pub comment: Option<String>,
    /// The access control list of the object.
    pub grants: Grants,
}

/// A role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleDescriptor {
    /// OID.
    pub id: Oid,
    /// Name.
    pub name: String,
    /// `SUPERUSER`
    pub superuser: bool,
    /// `CREATEDB`
    pub create_db: bool,
    /// `CREATEROLE`
    pub create_role: bool,
    /// `LOGIN`
    pub login: bool,
    /// SCRAM-SHA-256 verifier in PostgreSQL's form `SCRAM-SHA-256$iter:salt$StoredKey:ServerKey`.
    pub verifier: Option<String>,
    /// `CONNECTION LIMIT`, −1 for none.
    pub connection_limit: i32,
    /// `NOINHERIT`
    pub no_inherit: bool,
    /// `REPLICATION`
    pub replication: bool,
    /// `BYPASSRLS`
    pub bypass_rls: bool,
    /// `VALID UNTIL`, in microseconds since 2000-01-01 UTC.
    pub valid_until: Option<i64>,
    /// The roles that it is a member of.
    pub memberships: Vec<Membership>,
    /// The options of those memberships that have any, by the other role.
    pub membership_options: BTreeMap<Oid, super::options::MembershipOptions>,
    /// `ALTER ROLE … SET`
    pub settings: Vec<StoredSetting>,
    /// `ALTER ROLE ALL SET`: stored with the role `root`, which always exists.
    pub settings_of_all: Vec<StoredSetting>,
    /// `ALTER SYSTEM SET`: also stored with the role `root`.
    pub settings_of_system: Vec<StoredSetting>,
}

impl Default for RoleDescriptor {
    /// A role without attributes and without a connection limit.
    fn default() -> Self {
        Self {
            id: 0,
            name: String::new(),
            superuser: false,
            create_db: false,
            create_role: false,
            login: false,
            verifier: None,
            connection_limit: -1,
            no_inherit: false,
            replication: false,
            bypass_rls: false,
            valid_until: None,
            memberships: Vec::new(),
            membership_options: BTreeMap::new(),
            settings: Vec::new(),
            settings_of_all: Vec::new(),
            settings_of_system: Vec::new(),
        }
    }
}

/// `COMMENT ON` what is part of another object, or has no place for it in its own descriptor. Exists since version 7.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommentDescriptor {
    /// OID of the object.
    pub object: Oid,
    /// What it is.
    pub on: Commented,
    /// The comment.
    pub text: String,
}

/// What a [`CommentDescriptor`] is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Commented {
    /// An index of this table.
    Index(Oid),
    /// A constraint of this table.
    Constraint(Oid),
    /// A role.
    Role,
    /// A policy of this table. This variant and those below need `Version::MORE_COMMENTS`.
    Policy(Oid),
    /// A statistics object of this table.
    Statistics(Oid),
    /// A collation of this database.
    Collation(Oid),
    /// A publication of this database.
    Publication(Oid),
    /// A subscription of this database.
    Subscription(Oid),
}

impl Commented {
    /// The table that has the object, if it is part of one.
    pub fn table(self) -> Option<Oid> {
        match self {
            Commented::Index(table) | Commented::Constraint(table) | Commented::Policy(table) | Commented::Statistics(table) => Some(table),
            Commented::Role | Commented::Collation(_) | Commented::Publication(_) | Commented::Subscription(_) => None,
        }
    }
}

/// Something in a schema: what `pg_class` has a row for.
#[derive(Clone, Debug, PartialEq)]
pub struct RelationDescriptor {
    /// OID.
    pub id: Oid,
    /// Its database.
    pub database: Oid,
    /// Its schema.
    pub schema: Oid,
    /// Name.
    pub name: String,
    /// Owning role.
    pub owner: Oid,
    /// Raised by every change.
    pub version: u64,
    /// `COMMENT ON TABLE`.
    pub comment: Option<String>,
    /// What it is.
    pub kind: RelationKind,
    /// `UNLOGGED`: change streams skip the table. Its rows are as durable as any other.
    pub unlogged: bool,
    /// Releases before cluster version 8 marked a table for LOCK TABLE with it. It is only stored.
    pub lockable: bool,
    /// `CREATE TABLE … OF`: the composite type that the columns are from.
    pub of_type: Option<Oid>,
    /// `WITH (…)`: of tables only shown; of views also `check_option`, `security_barrier`, `security_invoker`.
    pub options: Vec<StorageOption>,
    /// The pinned form of the parameter `ttl_expiration_expression`.
    pub ttl_expression: Option<String>,
    /// Of a regional sequence: the numbers of the regions that have a counter.
    pub counter_regions: Vec<i32>,
    /// Which regions own the values of the primary key. It may be outdated: read it through `KeyOwners::of`.
    pub key_ownership: Option<super::locality::regional_sequence::KeyOwnership>,
    /// The table holds the rows of a materialized view.
    pub materialized: Option<MaterializedQuery>,
    /// `PARTITION BY`
    pub partitioned: Option<Partitioned>,
    /// `PARTITION OF`: the relation is a window on the rows of another, and has none of its own.
    pub partition: Option<PartitionOf>,
    /// For a partition that numbers its columns differently from its table: the id of the column with each `attnum`, 0 where there is none.
    /// Empty: ids are `attnum`s.
    pub column_order: Vec<u32>,
    /// The numbers that rows may have, where the table stands for one of its partitions ([`super::partition::with_rows`]). Never stored.
    pub within: Vec<i32>,
    /// The access control list of the object.
    pub grants: Grants,
    /// `ROW LEVEL SECURITY`
    pub row_security: RowSecurity,
    /// `CREATE POLICY`
    pub policies: Vec<Policy>,
    /// `CREATE TRIGGER`
    pub triggers: Triggers,
    /// `ON DELETE SET NULL (columns)` and `SET DEFAULT (columns)`, by the OIDs of foreign keys that do not set all of their columns.
    pub set_on_delete: BTreeMap<Oid, Vec<u32>>,
    /// The options of the foreign keys that have any, by OID.
    pub key_options: BTreeMap<Oid, super::options::ForeignKeyOptions>,
    /// The options of the checks that have any, by OID. A partitioned table also has those of its partitions' own checks.
    pub check_options: BTreeMap<Oid, super::options::CheckOptions>,
    /// `CREATE STATISTICS`
    pub statistics: Vec<StatisticsObject>,
    /// `INHERITS`: the tables that it has columns and checks of.
    pub parents: Vec<Oid>,
    /// The tables that inherit from it.
    pub heirs: Vec<Oid>,
    /// Checks that are `NO INHERIT`, by OID.
    pub private_checks: Vec<Oid>,
    /// `LOCALITY`
    pub locality: Option<TableLocality>,
    /// `CONFIGURE ZONE`
    pub zone: Option<Box<Zone>>,
    /// `REPLICA IDENTITY`
    pub replica_identity: ReplicaIdentity,
    /// See [`RelationDescriptor::initial_xmin`].
    pub xmin_tracking: Option<super::xmin::XminTracking>,
    /// `ON COMMIT` of a temporary table. Never stored, like the table itself.
    pub on_commit: OnCommit,
}

meridian_clock::impl_auto_traits!(Send, Sync for RelationDescriptor {
    id, database, schema, name, owner, version, comment, kind, unlogged, lockable, of_type, options, ttl_expression, counter_regions,
    key_ownership, materialized, partitioned, partition, column_order, within, grants, row_security, policies, triggers, set_on_delete,
    key_options, check_options, statistics, parents, heirs, private_checks, locality, zone, replica_identity, xmin_tracking, on_commit,
});

impl Default for RelationDescriptor {
    /// An unnamed view without columns.
    fn default() -> Self {
        Self {
            id: 0,
            database: 0,
            schema: 0,
            name: String::new(),
            owner: 0,
            version: 0,
            comment: None,
            kind: RelationKind::View(ViewDescriptor::default()),
            unlogged: false,
            lockable: false,
            of_type: None,
            options: Vec::new(),
            ttl_expression: None,
            counter_regions: Vec::new(),
            key_ownership: None,
            materialized: None,
            partitioned: None,
            partition: None,
            grants: Grants::default(),
            row_security: RowSecurity::default(),
            policies: Vec::new(),
            triggers: Triggers::default(),
            set_on_delete: BTreeMap::new(),
            key_options: BTreeMap::new(),
            check_options: BTreeMap::new(),
            statistics: Vec::new(),
            parents: Vec::new(),
            heirs: Vec::new(),
            private_checks: Vec::new(),
            locality: None,
            zone: None,
            replica_identity: ReplicaIdentity::default(),
            column_order: Vec::new(),
            within: Vec::new(),
            xmin_tracking: None,
            on_commit: OnCommit::default(),
        }
    }
}

/// A parameter in `WITH (…)`: name and value.
pub type StorageOption = (String, String);

/// Extended statistics of a table: what ANALYZE is to look at together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatisticsObject {
    /// OID.
    pub id: Oid,
    /// The schema of its name.
    pub schema: Oid,
    /// Name.
    pub name: String,
    /// `d` for ndistinct, `f` for dependencies, `m` for mcv, `e` for expressions.
    pub kinds: String,
    /// Columns.
    pub columns: Vec<u32>,
    /// Expressions as text.
    pub expressions: Vec<String>,
    /// `SET STATISTICS`
    pub target: i32,
}

/// What a materialized view is made from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaterializedQuery {
    /// The query, as views have it.
    pub query: String,
    /// Relations it reads.
    pub depends_on: Vec<Oid>,
    /// Whether it has been run: `WITH NO DATA` leaves that to REFRESH.
    pub populated: bool,
}

/// The kinds of relation. Most are tables, so that there is little to gain from keeping those elsewhere.
#[allow(clippy::large_enum_variant)]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum RelationKind {
    /// An ordinary table.
    Table(TableDescriptor),
    /// A view.
    View(ViewDescriptor),
    /// A sequence.
    Sequence(SequenceDescriptor),
}

/// A table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TableDescriptor {
    /// Columns that exist, in `attnum` order; dropped ones are gone from here, their ids are never reused.
    pub columns: Vec<ColumnDescriptor>,
    /// The id that the next column gets (`attnum`, from 1).
    pub next_column: u32,
    /// The index that holds the rows. Its key is the primary key, or a hidden `rowid` column (`hidden`, default `unique_rowid()`) if the
    /// user gave none.
    pub primary: IndexDescriptor,
    /// Secondary indexes, those being built included.
    pub indexes: Vec<IndexDescriptor>,
    /// The id that the next index of this table gets (1 is the first primary).
    pub next_index: u32,
    /// CHECK constraints.
    pub checks: Vec<CheckDescriptor>,
    /// Foreign keys of this table.
    pub foreign_keys: Vec<ForeignKeyDescriptor>,
    /// OIDs of tables with foreign keys to this one.
    pub referenced_by: Vec<Oid>,
    /// Rewritten (TRUNCATE): rows live under this id, which changes; the OID stays.
    pub storage_id: Oid,
}

/// A column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnDescriptor {
    /// `attnum`; also the column id in the stored row.
    pub id: u32,
    /// Name.
    pub name: String,
    /// Type.
    pub ty: DataType,
    /// Type modifier, −1 for none.
    pub typmod: i32,
    /// NOT NULL.
    pub not_null: bool,
    /// DEFAULT expression as SQL text.
    pub default: Option<String>,
    /// `GENERATED … AS IDENTITY`.
    pub identity: Option<Identity>,
    /// `GENERATED ALWAYS AS (…)` expression.
    pub generated: Option<String>,
    /// `VIRTUAL`: rows are stored without the generated column, and a statement that reads it computes it.
    pub is_virtual: bool,
    /// The name and the options of its NOT NULL constraint.
    pub not_null_options: super::not_null::NotNullOptions,
    /// The sequence that this column owns (serial, identity).
    pub owned_sequence: Option<Oid>,
    /// What rows written before `ALTER TABLE ADD COLUMN … DEFAULT` read: the value in text form. Rows with the column present do not use it.
    pub missing_value: Option<String>,
    /// Not shown to users (`rowid`).
    pub hidden: bool,
    /// `COMMENT ON COLUMN`.
    pub comment: Option<String>,
    /// The column is an expression that an index has as a key: hidden, computed (`generated`) whenever an entry is written, and never stored in the row.
    pub index_expression: bool,
    /// The column is an expression in a partition key.
    pub partition_key: bool,
    /// The column is in the key of a `PARTITION BY RANGE` whose bounds a collation of ICU orders.
    pub bound_order: Option<super::partition::BoundOrder>,
    /// `COLLATE`, if it was given.
    pub collation: Option<String>,
    /// Privileges on this column alone.
    pub grants: Vec<AclItem>,
    /// The column is inherited, and declared for this table too.
    pub declared: bool,
    /// A hidden column whose values come from users, who can name it: the region of a row.
    pub unlisted: bool,
    /// `SET STATISTICS`: how many values ANALYZE remembers of the column.
    pub statistics_target: Option<u16>,
    /// `SET STORAGE` and the like: only shown.
    pub advice: ColumnAdvice,
    /// `SET (n_distinct = …, n_distinct_inherited = …)`
    pub options: Vec<StorageOption>,
}

impl Default for ColumnDescriptor {
    /// An unnamed, nullable column of type `text`.
    fn default() -> Self {
        Self {
            id: 0,
            name: String::new(),
            ty: DataType::TEXT,
            typmod: -1,
            not_null: false,
            default: None,
            identity: None,
            generated: None,
            is_virtual: false,
            not_null_options: Default::default(),
            owned_sequence: None,
            missing_value: None,
            hidden: false,
            comment: None,
            index_expression: false,
            partition_key: false,
            bound_order: None,
            collation: None,
            grants: Vec::new(),
            declared: false,
            unlisted: false,
            statistics_target: None,
            advice: ColumnAdvice::default(),
            options: Vec::new(),
        }
    }
}

/// `GENERATED … AS IDENTITY`
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Identity {
    /// `ALWAYS`
    Always,
    /// `BY DEFAULT`
    ByDefault,
}

/// An index. The primary index holds the rows: its value is all columns that its key does not hold exactly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexDescriptor {
    /// Number within the table; part of the key.
    pub id: u32,
    /// Its own OID in `pg_class`.
    pub oid: Oid,
    /// Name.
    pub name: String,
    /// Whether two rows may not share a key (NULLs are distinct).
    pub unique: bool,
    /// Key columns.
    pub keys: Vec<IndexKey>,
    /// INCLUDE columns, by column id.
    pub include: Vec<u32>,
    /// Partial index predicate as SQL text.
    pub predicate: Option<String>,
    /// What may be done with it.
    pub state: IndexState,
    /// The constraint it implements.
    pub constraint: Option<ConstraintKind>,
    /// `NULLS NOT DISTINCT`
    pub nulls_not_distinct: bool,
    /// Operator classes other than the default, by place in the key. Those of `btree` ask for byte order.
    pub classes: BTreeMap<u32, String>,
    /// `COLLATE`, by place in the key.
    pub collations: BTreeMap<u32, String>,
    /// Its sort keys, if a collation of ICU orders any of its keys.
    pub sort_keys: Option<super::sort_keys::SortKeys>,
    /// `USING`, if it is not `btree`.
    pub method: Option<String>,
    /// `WITH (…)`, which is only shown.
    pub options: Vec<StorageOption>,
    /// Where the entries of a co-located index are. Once it has entries, only the number of regions may change.
    pub buckets: Option<super::colocation::Buckets>,
    /// The centroids of a vector index; see [`IndexDescriptor::codebook`].
    pub encoded_codebook: Option<super::vector_index::EncodedCodebook>,
    /// `None`: it has no companion.
    pub companion: Option<super::companion::CompanionState>,
    /// The index is of a unique constraint that may be violated for a while: its entries are those of an index that is not unique, and `unique` is not set.
    pub deferrable: Option<Deferrable>,
    /// `ON ONLY` a partitioned table: it counts as invalid until an index of each partition is attached.
    pub alone: bool,
    /// The index is of one partition only.
    pub only: Option<OnlyOf>,
    /// A row has an entry for each term of each key ([`crate::functions::terms`]). `gin` indexes from before there were such entries have none until REINDEX.
    pub inverted: bool,
    /// The index is of an exclusion constraint: an ordinary one, whatever its method is called. `constraint` says `Unique` then, and `unique` is not set.
    pub exclusion: Option<Exclusion>,
    /// The exclusion constraint is a primary key or unique constraint whose last column has `WITHOUT OVERLAPS`.
    pub without_overlaps: bool,
    /// `CONFIGURE ZONE`
    pub zone: Option<Box<Zone>>,
    /// INCLUDE, of the key whose index holds the rows: only shown.
    pub beside: Vec<u32>,
    /// `CLUSTER ON`: only shown.
    pub clustered: bool,
    /// Its entries disagree with its table. It is write-only until it is rebuilt.
    pub damaged: bool,
}

impl Default for IndexDescriptor {
    /// An unnamed, public B-tree index without keys.
    fn default() -> Self {
        Self {
            id: 0,
            oid: 0,
            name: String::new(),
            unique: false,
            keys: Vec::new(),
            include: Vec::new(),
            predicate: None,
            state: IndexState::Public,
            constraint: None,
            nulls_not_distinct: false,
            classes: BTreeMap::new(),
            collations: BTreeMap::new(),
            sort_keys: None,
            method: None,
            options: Vec::new(),
            buckets: None,
            encoded_codebook: None,
            companion: None,
            deferrable: None,
            alone: false,
            only: None,
            inverted: false,
            exclusion: None,
            without_overlaps: false,
            zone: None,
            beside: Vec::new(),
            clustered: false,
            damaged: false,
        }
    }
}

/// `EXCLUDE`: no two rows may have keys that all operators find true of each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exclusion {
    /// By place in the key: symbol, and OID in `pg_operator`.
    pub operators: Vec<(String, Oid)>,
    /// Columns of the key whose type has no order (`circle`): entries have them as values.
    pub beside: Vec<u32>,
}

impl Exclusion {
    /// Whether the operator of a key is an equality.
    pub fn is_equal(&self, place: usize) -> bool {
        self.operators.get(place).is_some_and(|(symbol, _)| symbol == "=")
    }
}

/// `DEFERRABLE`
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deferrable {
    /// `INITIALLY DEFERRED`
    pub initially_deferred: bool,
}

/// One key column of an index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexKey {
    /// Column id.
    pub column: u32,
    /// Descending.
    pub descending: bool,
    /// NULLS FIRST (PostgreSQL's default: with DESC).
    pub nulls_first: bool,
}

/// Online schema change: what a statement may do with an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexState {
    /// Readers and writers use it.
    Public,
    /// Being built: every writer maintains it, no reader uses it, uniqueness is enforced for new rows.
    WriteOnly,
}

/// Which constraint an index stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConstraintKind {
    /// PRIMARY KEY, with the constraint's OID.
    Primary(Oid),
    /// UNIQUE, with the constraint's OID; or EXCLUDE, if [`IndexDescriptor::exclusion`] says so.
    Unique(Oid),
}

/// A CHECK constraint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckDescriptor {
    /// OID.
    pub oid: Oid,
    /// Name.
    pub name: String,
    /// Boolean expression as SQL text.
    pub expression: String,
    /// Whether existing rows are known to satisfy it.
    pub validated: bool,
}

/// A foreign key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignKeyDescriptor {
    /// OID.
    pub oid: Oid,
    /// Name.
    pub name: String,
    /// Referencing column ids.
    pub columns: Vec<u32>,
    /// Referenced table.
    pub referenced_table: Oid,
    /// Referenced column ids, in the order of `columns`.
    pub referenced_columns: Vec<u32>,
    /// ON DELETE.
    pub on_delete: ReferentialAction,
    /// ON UPDATE.
    pub on_update: ReferentialAction,
    /// MATCH FULL instead of SIMPLE.
    pub match_full: bool,
    /// DEFERRABLE.
    pub deferrable: bool,
    /// INITIALLY DEFERRED.
    pub initially_deferred: bool,
    /// Whether existing rows are known to satisfy it.
    pub validated: bool,
}

/// What happens to referencing rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReferentialAction {
    /// Error, checked at the end of the statement (or transaction if deferred).
    NoAction,
    /// Error at once.
    Restrict,
    /// Delete or update them too.
    Cascade,
    /// Set the columns to NULL.
    SetNull,
    /// Set the columns to their defaults.
    SetDefault,
}

/// A view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewDescriptor {
    /// Column names and types (`ColumnDescriptor` with neither default nor constraint).
    pub columns: Vec<ColumnDescriptor>,
    /// The query as SQL text with every name qualified.
    pub query: String,
    /// Relations it reads: these may not be dropped without CASCADE.
    pub depends_on: Vec<Oid>,
}

/// A sequence. Its state is a key of its own, changed outside transactions as in PostgreSQL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SequenceDescriptor {
    /// int2, int4 or int8.
    pub ty: DataType,
    /// START.
    pub start: i64,
    /// INCREMENT.
    pub increment: i64,
    /// MINVALUE.
    pub min: i64,
    /// MAXVALUE.
    pub max: i64,
    /// CACHE: values a session takes at once.
    pub cache: i64,
    /// CYCLE.
    pub cycle: bool,
    /// OWNED BY: table and column id.
    pub owned_by: Option<(Oid, u32)>,
}

impl CommentDescriptor {
    /// The system table that has the object.
    pub fn class(&self) -> &'static str {
        match self.on {
            Commented::Index(_) => "pg_class",
            Commented::Constraint(_) => "pg_constraint",
            Commented::Role => "pg_authid",
            Commented::Policy(_) => "pg_policy",
            Commented::Statistics(_) => "pg_statistic_ext",
            Commented::Collation(_) => "pg_collation",
            Commented::Publication(_) => "pg_publication",
            Commented::Subscription(_) => "pg_subscription",
        }
    }
}

impl RelationDescriptor {
    /// The table, if it is one.
    pub fn table(&self) -> Option<&TableDescriptor> {
        match &self.kind {
            RelationKind::Table(table) => Some(table),
            _ => None,
        }
    }

    /// What stands before its name in queries of the server that are about no rows but its own.
    pub fn only(&self) -> &'static str {
        if self.heirs.is_empty() { "" } else { "ONLY " }
    }
}

impl IndexDescriptor {
    /// Whether it is closed to readers because of damage, and not because it is still being built.
    pub fn needs_rebuild(&self) -> bool {
        self.damaged && self.state != IndexState::Public
    }

    /// Whether the index is only noted: it has no entries, and no query reads it.
    pub fn is_noted(&self) -> bool {
        !self.inverted && self.exclusion.is_none() && matches!(self.method.as_deref(), Some("gin" | "gist" | "spgist"))
    }

    /// Its keys in the order in which entries have them. Of an exclusion constraint those come first that must be equal, so that rows which may be in each other's way lie together; keys without an
    /// order are no part of it.
    pub fn stored_keys(&self) -> Cow<'_, [IndexKey]> {
        let Some(exclusion) = &self.exclusion else { return Cow::Borrowed(&self.keys) };
        let equal = |wanted: bool| {
            let keys = self.keys.iter().enumerate();
            let keys = keys.filter(move |(place, key)| exclusion.is_equal(*place) == wanted && !exclusion.beside.contains(&key.column));
            keys.map(|(_, key)| key.clone())
        };
        equal(true).chain(equal(false)).collect()
    }
}

impl ColumnDescriptor {
    /// The name as an index shows it: that of an expression has a mark in front, so that no statement can say it.
    pub fn shown_name(&self) -> &str {
        self.name.trim_start_matches(MARKER)
    }
    /// Whether statements can name it.
    pub fn has_name(&self) -> bool {
        !self.hidden || self.unlisted
    }
}

impl IndexDescriptor {
    /// The keys that it was declared over: without the number of the partition.
    pub fn declared(&self) -> &[IndexKey] {
        match &self.keys[..] {
            [first, rest @ ..] if first.column == PARTITION_NUMBER => rest,
            all => all,
        }
    }
}

impl TableDescriptor {
    /// The index of the primary key, if there is one. It holds the rows, unless the key can be put off: those lie under hidden keys then.
    pub fn primary_key(&self) -> Option<&IndexDescriptor> {
        self.all_indexes().find(|i| matches!(i.constraint, Some(ConstraintKind::Primary(_))) && i.only.is_none())
    }
    /// Removes the constraint of the primary key from its index, and returns the constraint's OID.
    pub fn take_primary_constraint(&mut self) -> Option<Oid> {
        let id = self.primary_key()?.id;
        let index = std::iter::once(&mut self.primary).chain(&mut self.indexes).find(|index| index.id == id)?;
        let (ConstraintKind::Primary(oid) | ConstraintKind::Unique(oid)) = index.constraint.take()?;
        Some(oid)
    }
    /// A column by id.
    pub fn column(&self, id: u32) -> Option<&ColumnDescriptor> {
        self.columns.iter().find(|c| c.id == id)
    }
    /// A column by name.
    pub fn column_named(&self, name: &str) -> Option<&ColumnDescriptor> {
        self.columns.iter().find(|c| c.name == name)
    }
    /// The indexes that have entries: all but those that are only noted.
    pub fn kept_indexes(&self) -> impl Iterator<Item = &IndexDescriptor> {
        self.all_indexes().filter(|i| !i.is_noted())
    }
    /// Those of them whose entries are in the order of their keys, so that rows are found by the values of leading keys.
    pub fn ordered_indexes(&self) -> impl Iterator<Item = &IndexDescriptor> {
        self.kept_indexes().filter(|i| !i.inverted)
    }
    /// Whether writers compute a generated column: that of an index's expression only for an index with entries, and a virtual one only for its constraints.
    pub fn computes(&self, column: &ColumnDescriptor) -> bool {
        if column.is_virtual {
            let is_checked = |check: &CheckDescriptor| super::names::columns_used(&check.expression, &self.columns).contains(&column.id);
            return column.refuses_null() || self.checks.iter().any(is_checked);
        }
        !column.index_expression || column.partition_key || self.kept_indexes().any(|i| i.keys.iter().any(|k| k.column == column.id))
    }
    /// The primary index and the secondary ones.
    pub fn all_indexes(&self) -> impl Iterator<Item = &IndexDescriptor> {
        std::iter::once(&self.primary).chain(&self.indexes)
    }
}
