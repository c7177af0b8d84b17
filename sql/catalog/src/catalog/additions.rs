//! What descriptors say beyond their first structs.
//!
//! A stored struct keeps its fields for ever (see [`super::descriptor`]). Later additions stand in a part of their own, the struct's field `more`, which
//! is not among the old bytes. All parts of one descriptor are gathered into [`Parts`] and written behind it as one numbered field
//! (`meridian_storage::grown`). A part with default values takes no bytes. So a table that uses no addition is stored as before, and every release reads
//! it.
//!
//! ```text
//!   relation descriptor ‖ 1 ‖ Parts { the relation's, columns by id, indexes by id }
//!   database, schema, role descriptor ‖ 1 ‖ DatabaseMore, SchemaMore, RoleMore
//! ```
//! To add something, give a part a field with a default. That is allowed until the version that the parts belong to is released. The release after it
//! writes parts of its own under the next number.

use std::collections::BTreeMap;

use meridian_storage::Version;
use meridian_storage::grown::{Fields, TooEarly, Writer};
use serde::{Deserialize, Serialize};

use super::advice::{ColumnAdvice, ReplicaIdentity};
use super::collation::CollationDescriptor;
use super::descriptor::{CheckDescriptor, Oid, RelationDescriptor, RelationKind};
use super::locality::{Regions, TableLocality, Zone};
use super::store::Descriptor;
pub use crate::front::statement::{OnCommit, PartitionBy};
use crate::privileges::{AclItem, DefaultGrants, Grants, Membership, Policy, RowSecurity, StoredSetting};

/// The number of the parts behind a descriptor.
const PARTS: u32 = 1;

/// A parameter in `WITH (…)` as it is shown: name and value.
pub type StorageOption = (String, String);

/// More of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseMore {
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
    /// The same of relations of the system.
    pub system: BTreeMap<Oid, Vec<AclItem>>,
    /// The regions that it is spread over.
    pub regions: Option<Regions>,
    /// `CONFIGURE ZONE`
    pub zone: Option<Box<Zone>>,
    /// The same of single columns of these, by relation and number.
    pub system_columns: BTreeMap<(Oid, u32), Vec<AclItem>>,
    /// `CREATE COLLATION`
    pub collations: Vec<CollationDescriptor>,
}

/// More of a schema.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaMore {
    /// The access control list of the object.
    pub grants: Grants,
}

/// More of a role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleMore {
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
    /// `ALTER ROLE … SET`
    pub settings: Vec<StoredSetting>,
    /// `ALTER ROLE ALL SET`: stored with the role `root`, which always exists.
    pub settings_of_all: Vec<StoredSetting>,
    /// `ALTER SYSTEM SET`: these too.
    pub settings_of_system: Vec<StoredSetting>,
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

/// More of a relation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelationMore {
    /// `UNLOGGED`: only shown, since every row is as durable as any other.
    pub unlogged: bool,
    /// Writers take the table's locks first ([`super::table_locks`]).
    pub lockable: bool,
    /// `CREATE TABLE … OF`: the composite type that the columns are from.
    pub of_type: Option<Oid>,
    /// `WITH (…)`: of tables only shown; of views also `check_option`, `security_barrier`, `security_invoker`.
    pub options: Vec<StorageOption>,
    /// The table holds the rows of a materialized view.
    pub materialized: Option<MaterializedQuery>,
    /// `PARTITION BY`
    pub partitioned: Option<Partitioned>,
    /// `PARTITION OF`: the relation is a window on the rows of another, and has none of its own.
    pub partition: Option<PartitionOf>,
    /// The numbers that rows may have, where the table stands for one of its partitions ([`super::partition::with_rows`]). Never stored.
    #[serde(skip)]
    pub within: Vec<i32>,
    /// The access control list of the object.
    pub grants: Grants,
    /// `ROW LEVEL SECURITY`
    pub row_security: RowSecurity,
    /// `CREATE POLICY`
    pub policies: Vec<Policy>,
    /// `ON DELETE SET NULL (columns)` and `SET DEFAULT (columns)`, by the OIDs of foreign keys that do not set all of their columns.
    pub set_on_delete: BTreeMap<Oid, Vec<u32>>,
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
    /// `REPLICA IDENTITY`: only shown.
    pub replica_identity: ReplicaIdentity,
    /// What becomes of a temporary table with a commit. Never stored: such tables are not.
    #[serde(skip)]
    pub on_commit: OnCommit,
}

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

/// How the rows of a table are divided. See [`super::partition`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partitioned {
    /// By what, and into what.
    pub division: Division,
    /// The number that the next partition gets: none is given out twice.
    pub next: i32,
}

/// `PARTITION BY`, and the partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Division {
    /// By what.
    pub by: PartitionBy,
    /// The columns that decide. One that stands for an expression is hidden.
    pub key: Vec<u32>,
    /// `COLLATE`, by place in the key. For show, as in an index.
    pub collations: BTreeMap<u32, String>,
    /// Operator classes other than the default, by place in the key.
    pub classes: BTreeMap<u32, String>,
    /// The partitions, in the order in which they came.
    pub parts: Vec<Part>,
}

/// A partition, as the table with its rows knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The relation of its name.
    pub relation: Oid,
    /// Which rows are in it.
    pub bound: PartitionBound,
    /// How they are known.
    pub rows: PartRows,
    /// Constraints that the table does not have.
    pub checks: Vec<CheckDescriptor>,
    /// Columns that may be NULL elsewhere.
    pub not_null: Vec<u32>,
}

/// How the rows of a partition are known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartRows {
    /// By this number.
    Numbered(i32),
    /// The partition is partitioned itself.
    Divided(Division),
}

/// `FOR VALUES …`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionBound {
    /// DEFAULT: the rows that no other has.
    Default,
    /// `IN (…)`: values as text; `None` is NULL.
    List(Vec<Option<String>>),
    /// `FROM (…) TO (…)`
    Range {
        /// The least row.
        from: Vec<RangeBound>,
        /// What is above all rows.
        to: Vec<RangeBound>,
    },
    /// `WITH (MODULUS …, REMAINDER …)`
    Hash {
        /// What the hash is divided by.
        modulus: i32,
        /// What is left of it.
        remainder: i32,
    },
}

/// A column's bound of a range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RangeBound {
    /// MINVALUE
    Min,
    /// A value as text.
    Value(String),
    /// MAXVALUE
    Max,
}

/// A partition, as its own relation knows it. That is kept as a view without a query, whose columns have the partition's own defaults and comments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionOf {
    /// The table that has the rows.
    pub table: Oid,
    /// The relation that was partitioned: that table, or one of its partitions.
    pub parent: Oid,
    /// What stands for the table's indexes here, by their OIDs there.
    pub indexes: BTreeMap<Oid, OwnIndex>,
    /// OIDs of what stands for its checks and foreign keys.
    pub constraints: BTreeMap<Oid, Oid>,
}

/// What stands for a table's index in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnIndex {
    /// Its OID.
    pub oid: Oid,
    /// Its name.
    pub name: String,
    /// The OID of its constraint, if it has one.
    pub constraint: Option<Oid>,
    /// It waits for `ALTER INDEX … ATTACH PARTITION`.
    pub loose: bool,
}

/// More of a column.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnMore {
    /// The column is an expression that an index has as a key: hidden, computed (`generated`) whenever an entry is written, and never stored in the row.
    pub index_expression: bool,
    /// The same of an expression that a partition key has.
    pub partition_key: bool,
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
}

/// More of an index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexMore {
    /// `NULLS NOT DISTINCT`
    pub nulls_not_distinct: bool,
    /// Operator classes other than the default, by place in the key. They are for show: keys are in byte order, which all of them ask for.
    pub classes: BTreeMap<u32, String>,
    /// `COLLATE`, by place in the key.
    pub collations: BTreeMap<u32, String>,
    /// `USING`, if it is not `btree`.
    pub method: Option<String>,
    /// `WITH (…)`, which is only shown.
    pub options: Vec<StorageOption>,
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
    /// `CONFIGURE ZONE`
    pub zone: Option<Box<Zone>>,
    /// INCLUDE, of the key whose index holds the rows: only shown.
    pub beside: Vec<u32>,
    /// `CLUSTER ON`: only shown.
    pub clustered: bool,
}

/// The partition to which an index belongs. Its `predicate` says so, too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OnlyOf {
    /// The partition.
    pub relation: Oid,
    /// The predicate that was declared.
    pub predicate: Option<String>,
}

impl IndexMore {
    /// Whether the index is only noted: it has no entries, and no query reads it.
    pub fn is_noted(&self) -> bool {
        !self.inverted && self.exclusion.is_none() && matches!(self.method.as_deref(), Some("gin" | "gist" | "spgist"))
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

/// All parts of one relation's descriptor.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Parts {
    relation: RelationMore,
    columns: BTreeMap<u32, ColumnMore>,
    indexes: BTreeMap<u32, IndexMore>,
}

/// Writes what a descriptor says beyond its old bytes.
///
/// # Errors
/// It says something, and not every node of the cluster would keep it.
pub(super) fn write(descriptor: &Descriptor, writer: &mut Writer) -> Result<(), TooEarly> {
    let relation = match descriptor {
        Descriptor::Database(database) => return writer.field(Version::NEGOTIATED, PARTS, &database.more),
        Descriptor::Schema(schema) => return writer.field(Version::NEGOTIATED, PARTS, &schema.more),
        Descriptor::Role(role) => return writer.field(Version::NEGOTIATED, PARTS, &role.more),
        Descriptor::Relation(relation) => relation,
        Descriptor::Comment(_) | Descriptor::Type(_) => return Ok(()),
    };
    let mut parts = Parts { relation: relation.more.clone(), ..Parts::default() };
    let columns = match &relation.kind {
        RelationKind::Table(table) => {
            let said = table.all_indexes().filter(|index| index.more != IndexMore::default());
            parts.indexes = said.map(|index| (index.id, index.more.clone())).collect();
            &table.columns[..]
        }
        RelationKind::View(view) => &view.columns[..],
        RelationKind::Sequence(_) => &[],
    };
    parts.columns = columns.iter().filter(|c| c.more != ColumnMore::default()).map(|c| (c.id, c.more.clone())).collect();
    writer.field(Version::NEGOTIATED, PARTS, &parts)
}

/// Reads it again.
pub(super) fn read(descriptor: &mut Descriptor, fields: &mut Fields) -> postcard::Result<()> {
    let relation = match descriptor {
        Descriptor::Database(database) => {
            database.more = fields.take(PARTS)?;
            return Ok(());
        }
        Descriptor::Schema(schema) => {
            schema.more = fields.take(PARTS)?;
            return Ok(());
        }
        Descriptor::Role(role) => {
            role.more = fields.take(PARTS)?;
            return Ok(());
        }
        Descriptor::Relation(relation) => relation,
        Descriptor::Comment(_) | Descriptor::Type(_) => return Ok(()),
    };
    let Parts { relation: own, mut columns, mut indexes } = fields.take(PARTS)?;
    let RelationDescriptor { more, kind, .. } = &mut **relation;
    *more = own;
    let described = match kind {
        RelationKind::Table(table) => {
            for index in std::iter::once(&mut table.primary).chain(&mut table.indexes) {
                index.more = indexes.remove(&index.id).unwrap_or_default();
            }
            &mut table.columns[..]
        }
        RelationKind::View(view) => &mut view.columns[..],
        RelationKind::Sequence(_) => &mut [],
    };
    for column in described {
        column.more = columns.remove(&column.id).unwrap_or_default();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::descriptor::*;
    use crate::types::DataType;

    fn table(collation: Option<&str>) -> Descriptor {
        let more = ColumnMore { collation: collation.map(str::to_owned), ..ColumnMore::default() };
        let column = ColumnDescriptor {
            id: 3,
            name: "a".into(),
            ty: DataType::TEXT,
            typmod: -1,
            not_null: false,
            default: None,
            identity: None,
            generated: None,
            owned_sequence: None,
            missing_value: None,
            hidden: false,
            comment: None,
            more,
        };
        let view = ViewDescriptor { columns: vec![column], query: "SELECT a FROM public.t".into(), depends_on: vec![] };
        Descriptor::Relation(Box::new(RelationDescriptor {
            id: 16_400,
            database: 5,
            schema: 2200,
            name: "v".into(),
            owner: 10,
            version: 1,
            comment: None,
            kind: RelationKind::View(view),
            more: RelationMore::default(),
        }))
    }

    #[test]
    fn parts_come_back_to_where_they_were() {
        for descriptor in [table(None), table(Some("C"))] {
            let mut writer = Writer::new(&descriptor, Version::NEGOTIATED).unwrap();
            write(&descriptor, &mut writer).unwrap();
            let (mut read_back, mut fields) = meridian_storage::grown::read::<Descriptor>(&writer.finish()).unwrap();
            read(&mut read_back, &mut fields).unwrap();
            assert!(fields.all_taken());
            assert_eq!(read_back, descriptor);
        }
    }

    #[test]
    fn a_relation_that_uses_nothing_new_is_stored_as_ever() {
        let stored = |descriptor: &Descriptor| {
            let mut writer = Writer::new(descriptor, Version::OLDEST).unwrap();
            write(descriptor, &mut writer).map(|()| writer.finish())
        };
        assert_eq!(stored(&table(None)).unwrap(), postcard::to_stdvec(&table(None)).unwrap());
        assert!(stored(&table(Some("C"))).is_err(), "older nodes would write it back without the collation");
    }
}
