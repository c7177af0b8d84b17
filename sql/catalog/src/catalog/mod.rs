//! The catalog: what objects exist.
//!
//! ```text
//!   descriptor     what an object is: databases, schemas, tables with columns, indexes and constraints, views, sequences, roles
//!   codec          the stored form of descriptors, by cluster version
//!   snapshot       all descriptors at one moment, immutable, shared by every statement planned at that moment
//!   constraint     the constraints of a table, of whatever kind
//!   names          names that PostgreSQL makes up, and names in stored expressions
//!   pinned         stored queries and expressions that refer to objects by id
//!   operator_class access methods other than btree
//!   terms          the keys of inverted indexes
//!   vector_index   indexes for nearest-neighbor search
//!   system         which relations the system has
//!   objects        the maps of a snapshot: copies share what they have in common
//!   uses           what was looked at in a snapshot, which plans and transactions depend on
//!   store          descriptors in KV: layout, versions
//!   log            what changed last
//!   follow         how a gateway comes by the catalog: everything once, then what changes
//!   changes        what a transaction changes, up to its commit
//!   compatibility  whether what a transaction has read holds under a newer catalog
//!   object_locks   which tables and other objects a statement locks
//!   predefined     the roles that PostgreSQL brings: pg_monitor, …
//!   statistics     what ANALYZE found out
//!   growth         row estimates for tables that have outgrown their statistics
//!   distribution   what estimates ask of that
//!   keys           where rows and index entries of a table live in the key space
//!   login_secret   what keeps salts from telling which users exist
//!   garbage        rows that nobody refers to any more are deleted
//!   new_storage    storage that a transaction loads before its commit publishes it
//!   backup         the catalog in backups, and how a restore replaces it
//!   database_restore  one database of a backup, under new OIDs
//!   templates      the databases template0 and template1
//!   temporary      what sessions make for themselves, outside of the shared catalog
//!   locality       where data lives: regions, localities of tables, zones
//!   colocation     tables whose rows lie side by side
//!   companion      the hidden index from rows to their entries in an index that calls routines
//!   collation      orders of texts
//!   sort_keys      indexes in the order of a collation
//!   trigger        triggers of tables and views
//!   xmin           tables that record which transaction wrote each row
//!   types          types that users make
//!   routine        functions and procedures of users
//! user_objects  operators, casts and text search objects of users
//! ```

pub mod advice;
pub mod backup;
pub mod changes;
mod codec;
pub mod collation;
pub mod colocation;
pub mod companion;
mod compatibility;
pub mod constraint;
pub mod database_restore;
pub mod dependencies;
pub mod descriptor;
pub mod distribution;
pub mod event_trigger;
pub mod extended_statistics;
pub mod extension;
mod follow;
pub mod garbage;
pub mod growth;
pub mod keys;
pub mod large_values;
pub mod locale;
pub mod locality;
mod log;
pub mod login_secret;
mod migrations;
pub mod names;
pub mod new_storage;
pub mod not_null;
pub mod object_locks;
pub mod objects;
pub mod operator_class;
pub mod options;
pub mod partition;
pub mod pinned;
pub mod predefined;
pub mod replication;
pub mod restore_pauses;
pub mod routine;
pub mod row_ttl;
pub mod sharding;
pub mod snapshot;
pub mod sort_keys;
pub mod statement_views;
pub mod statistics;
pub mod store;
pub mod system;
pub mod system_18;
pub mod templates;
pub mod temporary;
pub mod terms;
pub mod trigger;
pub mod types;
pub mod user_objects;
pub mod uses;
pub mod vector_index;
mod wall_clock;
pub mod xmin;

pub use wall_clock::{kv_micros, postgres_micros};
