//! Descriptors: what the catalog says of each object.
//!
//! Expressions (defaults, checks, views, generated columns) are stored as SQL text, fully qualified, and bound when used:
//! text survives changes of the plan format.
//!
//! Descriptors are stored as postcard, which has no names: a struct here keeps its fields, in their order, for ever, and an enum only grows at its end. What a
//! release adds goes into a new kind of descriptor ([`CommentDescriptor`]), or behind the old bytes, into the parts called `more`: see [`super::additions`].

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

pub use super::additions::{
    ColumnMore, DatabaseMore, Deferrable, Division, Exclusion, ExtensionDescriptor, IndexMore, MaterializedQuery, OnCommit, OnlyOf,
    OwnIndex, Part, PartRows, PartitionBound, PartitionBy, PartitionOf, Partitioned, RangeBound, RelationMore, RoleMore, SchemaMore,
    StorageOption,
};
pub use crate::privileges::ROOT_ROLE_OID;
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseDescriptor {
    /// OID.
    pub id: Oid,
    /// Name.
    pub name: String,
    /// Owning role.
    pub owner: Oid,
    /// `COMMENT ON`.
    pub comment: Option<String>,
    /// What later releases know of it.
    #[serde(skip)]
    pub more: DatabaseMore,
}

/// A schema.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    /// What later releases know of it.
    #[serde(skip)]
    pub more: SchemaMore,
}

/// A role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    /// What later releases know of it.
    #[serde(skip)]
    pub more: RoleMore,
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
}

/// Something in a schema: what `pg_class` has a row for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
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
    /// What later releases know of it.
    #[serde(skip)]
    pub more: RelationMore,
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    /// `GENERATED ALWAYS AS (…) STORED` expression.
    pub generated: Option<String>,
    /// The sequence that this column owns (serial, identity).
    pub owned_sequence: Option<Oid>,
    /// What rows written before `ALTER TABLE ADD COLUMN … DEFAULT` read: the value in text form. Rows with the column present do not use it.
    pub missing_value: Option<String>,
    /// Not shown to users (`rowid`).
    pub hidden: bool,
    /// `COMMENT ON COLUMN`.
    pub comment: Option<String>,
    /// What later releases know of it.
    #[serde(skip)]
    pub more: ColumnMore,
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    /// What later releases know of it.
    #[serde(skip)]
    pub more: IndexMore,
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
    /// UNIQUE, with the constraint's OID; or EXCLUDE, if [`IndexMore::exclusion`] says so.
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
        if self.more.heirs.is_empty() { "" } else { "ONLY " }
    }
}

impl IndexDescriptor {
    /// Its keys in the order in which entries have them. Of an exclusion constraint those come first that must be equal, so that rows which may be in each other's way lie together; keys without an
    /// order are no part of it.
    pub fn stored_keys(&self) -> Cow<'_, [IndexKey]> {
        let Some(exclusion) = &self.more.exclusion else { return Cow::Borrowed(&self.keys) };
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
        !self.hidden || self.more.unlisted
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
        self.all_indexes().find(|i| matches!(i.constraint, Some(ConstraintKind::Primary(_))) && i.more.only.is_none())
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
        self.all_indexes().filter(|i| !i.more.is_noted())
    }
    /// Those of them whose entries are in the order of their keys, so that rows are found by the values of leading keys.
    pub fn ordered_indexes(&self) -> impl Iterator<Item = &IndexDescriptor> {
        self.kept_indexes().filter(|i| !i.more.inverted)
    }
    /// Whether writers compute a generated column: that of an index's expression only for an index with entries.
    pub fn computes(&self, column: &ColumnDescriptor) -> bool {
        !column.more.index_expression
            || column.more.partition_key
            || self.kept_indexes().any(|i| i.keys.iter().any(|k| k.column == column.id))
    }
    /// The primary index and the secondary ones.
    pub fn all_indexes(&self) -> impl Iterator<Item = &IndexDescriptor> {
        std::iter::once(&self.primary).chain(&self.indexes)
    }
}
