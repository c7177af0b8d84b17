//! Syntax nodes of schema changes. All names in them are case-folded already.

use serde::{Deserialize, Serialize};
use sqlparser::ast;

pub use super::absent::{AbsentForm, AbsentKind, AbsentObject, DropAbsent};
pub use super::advice::{Advice, Identifying, Kept};
pub use super::collation::{CollationAction, CollationStatement};
pub use super::column::ForeignClauses;
pub use super::constraint_nodes::{ConstraintDefinition, ExclusionDefinition, ForeignDefinition, KeyDefinition, Rule};
pub use super::event_trigger::{EventTriggerAction, EventTriggerStatement};
pub use super::region::{LocalityClause, RegionChange, RegionStatement, RegionsShown, ZoneChange, ZoneTarget};
pub use super::replication::{ListChange, PublicationChange, PublicationMember, ReplicationStatement, SubscriptionChange};
pub use super::rights::{
    GrantTarget, PolicyDefinition, PrivilegeChange, RightsStatement, RoleGrant, RoleGrantOptions, SettingOf, SettingValue,
};
pub use super::routine::{
    AggregateOption, CreateRoutine, ParameterDefinition, ParameterType, RoutineAction, RoutineBody, RoutineName, RoutineOption,
    RoutineStatement, RoutineWord,
};
pub use super::statistics::{StatisticsAction, StatisticsStatement};
pub use super::trigger::{
    CreateTrigger, TransitionName, TriggerConstraintClause, TriggerEvent, TriggerFiring, TriggerSelection, TriggerStatement, TriggerTiming,
};
pub use super::types::{AttributeAction, AttributeDefinition, DomainClause, TypeAction, TypeStatement};
pub use super::user_objects::{Attribute, AttributeValue, CastDefinition, MappingChange, ObjectAction, ObjectChange, ObjectStatement};
use crate::front::statement::Parsed;

/// Schema changes.
#[derive(Clone, Debug)]
pub enum Ddl {
    /// CREATE TABLE with columns.
    CreateTable(Box<CreateTable>),
    /// CREATE TABLE … PARTITION OF.
    CreatePartition(Box<CreatePartition>),
    /// CREATE TABLE AS, SELECT INTO, CREATE MATERIALIZED VIEW.
    CreateTableAs(Box<CreateTableAs>),
    /// CREATE INDEX.
    CreateIndex(Box<CreateIndex>),
    /// CREATE, ALTER and DROP TRIGGER.
    Trigger(Box<TriggerStatement>),
    /// CREATE, ALTER, DROP and COMMENT ON EVENT TRIGGER.
    EventTrigger(Box<EventTriggerStatement>),
    /// CREATE VIEW.
    CreateView(Box<CreateView>),
    /// Operators, casts, text search configurations and dictionaries.
    UserObjects(Box<ObjectStatement>),
    /// Publications and subscriptions.
    Replication {
        /// The command tag.
        tag: &'static str,
        /// What it does.
        statement: Box<ReplicationStatement>,
    },
    /// CREATE SEQUENCE.
    CreateSequence(Box<CreateSequence>),
    /// Functions, procedures and aggregates.
    Routines(Box<RoutineStatement>),
    /// CREATE SCHEMA.
    CreateSchema(Box<CreateSchema>),
    /// CREATE EXTENSION.
    CreateExtension(Box<CreateExtension>),
    /// CREATE EXTENSION … CASCADE.
    CreateExtensionCascade(Box<CreateExtension>),
    /// ALTER EXTENSION.
    AlterExtension {
        /// Name.
        name: String,
        /// What to do.
        action: ExtensionAction,
    },
    /// DROP of all that is in schemas, schemas themselves, and extensions.
    Drop(Box<DropObjects>),
    /// DROP of a kind of objects that there are none of.
    DropAbsent(Box<DropAbsent>),
    /// TRUNCATE.
    Truncate(Box<Truncate>),
    /// REFRESH MATERIALIZED VIEW.
    Refresh(Box<Refresh>),
    /// REINDEX.
    Reindex {
        /// What kind of thing the name is of.
        of: Reindexed,
        /// Which.
        name: ast::ObjectName,
    },
    /// `ALTER TABLE [IF EXISTS] [ONLY] name action, …`; also `ALTER VIEW/SEQUENCE/INDEX name RENAME TO / SET SCHEMA / OWNER TO` (`object` tells).
    AlterTable {
        /// What kind of relation the statement names.
        object: RelationWord,
        /// IF EXISTS.
        if_exists: bool,
        /// ONLY: without partitions.
        only: bool,
        /// Which.
        name: ast::ObjectName,
        /// What to do.
        actions: Vec<AlterAction>,
    },
    /// `ALTER SEQUENCE`
    AlterSequence {
        /// IF EXISTS.
        if_exists: bool,
        /// Which.
        name: ast::ObjectName,
        /// Options in order.
        options: Vec<SequenceOption>,
    },
    /// CREATE ROLE/USER.
    CreateRole {
        /// CREATE USER: LOGIN by default.
        user: bool,
        /// Name.
        name: String,
        /// Options.
        options: Vec<RoleOption>,
    },
    /// ALTER ROLE/USER … options.
    AlterRole {
        /// Name.
        name: String,
        /// Options.
        options: Vec<RoleOption>,
    },
    /// ALTER ROLE … RENAME TO.
    RenameRole {
        /// Old name.
        name: String,
        /// New name.
        to: String,
    },
    /// DROP ROLE/USER.
    DropRole {
        /// IF EXISTS.
        if_exists: bool,
        /// Names.
        names: Vec<String>,
    },
    /// CREATE DATABASE.
    CreateDatabase {
        /// Name.
        name: String,
        /// IF NOT EXISTS (an extension of ours).
        if_not_exists: bool,
        /// Options by lower-case name, as text.
        options: Vec<(String, String)>,
    },
    /// DROP DATABASE.
    DropDatabase {
        /// IF EXISTS.
        if_exists: bool,
        /// Name.
        name: String,
        /// WITH (FORCE).
        force: bool,
    },
    /// ALTER DATABASE … RENAME TO / OWNER TO.
    AlterDatabase {
        /// Name.
        name: String,
        /// What to do.
        action: NameAction,
    },
    /// ALTER SCHEMA … RENAME TO / OWNER TO.
    AlterSchema {
        /// Name.
        name: String,
        /// What to do.
        action: NameAction,
    },
    /// COMMENT ON.
    Comment {
        /// `table`, `column`, `index`, `view`, `materialized view`, `sequence`, `schema`, `database`, `constraint`, `role`, `extension`, ….
        object: String,
        /// Its name.
        name: ast::ObjectName,
        /// `ON table` of a constraint.
        on: Option<ast::ObjectName>,
        /// The text; NULL removes.
        comment: Option<String>,
    },
    /// Privileges and roles.
    Rights(Box<RightsStatement>),
    /// CREATE, ALTER, DROP of types and domains.
    Types(Box<TypeStatement>),
    /// CREATE, ALTER, DROP of extended statistics.
    Statistics(Box<StatisticsStatement>),
    /// CREATE and ALTER of collations.
    Collation(Box<CollationStatement>),
    /// Regions of databases, and zones.
    Regions(Box<RegionStatement>),
    /// `ALTER TABLE t SPLIT AT VALUES (…), …`, `ALTER INDEX [t@]i SPLIT AT VALUES …`, and the same with `UNSPLIT AT VALUES …` or `UNSPLIT ALL`.
    SplitAt {
        /// Table, or index name when `index` is set and the table unknown.
        relation: ast::ObjectName,
        /// It names an index: `ALTER INDEX i`, or `ALTER INDEX t@i` (then `relation` is t).
        index: Option<IndexName>,
        /// What becomes of the borders.
        change: BorderChange,
        /// Rows of key prefixes; none: all borders there are.
        rows: Vec<Vec<ast::Expr>>,
    },
}

/// What becomes of borders between ranges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BorderChange {
    /// SPLIT AT
    Split,
    /// UNSPLIT
    Unsplit,
}

/// How long a relation lives, and how safe its rows are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Persistence {
    /// Nothing said.
    #[default]
    Permanent,
    /// UNLOGGED
    Unlogged,
    /// TEMPORARY
    Temporary,
}

/// `name = value` in `WITH (…)`.
pub type Parameter = (String, String);

/// What may stand behind the columns of CREATE TABLE.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableOptions {
    /// USING
    pub method: Option<String>,
    /// `WITH (…)`
    pub with: Vec<Parameter>,
    /// ON COMMIT
    pub on_commit: Option<OnCommit>,
    /// TABLESPACE
    pub tablespace: Option<String>,
    /// LOCALITY
    pub locality: Option<LocalityClause>,
}

/// CREATE TABLE.
#[derive(Clone, Debug)]
pub struct CreateTable {
    /// Name.
    pub name: ast::ObjectName,
    /// TEMPORARY, UNLOGGED.
    pub persistence: Persistence,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// OF type: the columns are its attributes, and `elements` say more of them.
    pub of_type: Option<ast::ObjectName>,
    /// Columns, constraints, LIKE clauses, in order.
    pub elements: Vec<TableElement>,
    /// INHERITS.
    pub inherits: Vec<ast::ObjectName>,
    /// PARTITION BY.
    pub partition_key: Option<PartitionKey>,
    /// What stands behind them.
    pub options: TableOptions,
}

/// PARTITION BY.
#[derive(Clone, Debug)]
pub struct PartitionKey {
    /// RANGE, LIST or HASH.
    pub by: PartitionBy,
    /// Columns and expressions.
    pub elements: Vec<IndexElement>,
}

/// CREATE TABLE … PARTITION OF.
#[derive(Clone, Debug)]
pub struct CreatePartition {
    /// Name.
    pub name: ast::ObjectName,
    /// TEMPORARY, UNLOGGED.
    pub persistence: Persistence,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// The table that is divided.
    pub parent: ast::ObjectName,
    /// What it has beyond that table: columns without types, and constraints.
    pub elements: Vec<TableElement>,
    /// Which rows are in it.
    pub bound: BoundDefinition,
    /// PARTITION BY: it is divided in turn.
    pub partition_key: Option<PartitionKey>,
    /// What stands behind it.
    pub options: TableOptions,
}

/// `FOR VALUES …`
#[derive(Clone, Debug)]
pub enum BoundDefinition {
    /// DEFAULT
    Default,
    /// `IN (…)`
    List(Vec<Limit>),
    /// `FROM (…) TO (…)`
    Range {
        /// FROM
        from: Vec<Limit>,
        /// TO
        to: Vec<Limit>,
    },
    /// `WITH (MODULUS …, REMAINDER …)`
    Hash {
        /// MODULUS
        modulus: i32,
        /// REMAINDER
        remainder: i32,
    },
}

/// How DETACH PARTITION goes about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detach {
    /// In the transaction.
    AtOnce,
    /// CONCURRENTLY
    Concurrently,
    /// FINALIZE: the rest of one that was broken off.
    Finalize,
}

/// A value of a bound.
#[derive(Clone, Debug)]
pub enum Limit {
    /// MINVALUE
    Min,
    /// MAXVALUE
    Max,
    /// An expression.
    Value(Box<ast::Expr>),
}

/// An element of CREATE TABLE's list.
#[derive(Clone, Debug)]
pub enum TableElement {
    /// A column.
    Column(ColumnDefinition),
    /// A table constraint.
    Constraint(ConstraintDefinition),
    /// LIKE.
    Like(LikeClause),
}

/// A column.
#[derive(Clone, Debug)]
pub struct ColumnDefinition {
    /// Name.
    pub name: String,
    /// Type.
    pub ty: ast::DataType,
    /// COLLATE.
    pub collation: Option<ast::ObjectName>,
    /// What follows, in order.
    pub properties: Vec<ColumnProperty>,
}

/// What follows a column's type.
#[derive(Clone, Debug)]
pub enum ColumnProperty {
    /// NOT NULL
    NotNull,
    /// NULL
    Null,
    /// DEFAULT
    Default(Box<ast::Expr>),
    /// `GENERATED … AS IDENTITY (…)`
    Identity {
        /// ALWAYS rather than BY DEFAULT.
        always: bool,
        /// Options of its sequence.
        options: Vec<SequenceOption>,
    },
    /// `GENERATED ALWAYS AS (…) STORED`
    Generated(Box<ast::Expr>),
    /// `GENERATED ALWAYS AS (…) [VIRTUAL]`
    Virtual(Box<ast::Expr>),
    /// A constraint of this column.
    Constraint(ConstraintDefinition),
    /// STORAGE and COMPRESSION.
    Harmless(Advice),
}

/// `LIKE table [INCLUDING …]` among the columns of CREATE TABLE.
#[derive(Clone, Debug)]
pub struct LikeClause {
    /// The table whose columns are copied.
    pub source: ast::ObjectName,
    /// What is copied besides names, types and NOT NULL: lower-case words, without those excluded again.
    pub(crate) including: Vec<String>,
}

impl LikeClause {
    /// Whether an INCLUDING option is on.
    pub fn includes(&self, what: &str) -> bool {
        self.including.iter().any(|w| w == what)
    }
}

/// CREATE TABLE AS and its relatives.
#[derive(Clone, Debug)]
pub struct CreateTableAs {
    /// Name.
    pub name: ast::ObjectName,
    /// TEMPORARY, UNLOGGED.
    pub persistence: Persistence,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// New names for the first columns.
    pub columns: Vec<String>,
    /// What stands between columns and query.
    pub options: TableOptions,
    /// The query.
    pub query: Box<Parsed>,
    /// Not WITH NO DATA.
    pub with_data: bool,
    /// CREATE MATERIALIZED VIEW.
    pub materialized: bool,
}

/// CREATE INDEX.
#[derive(Clone, Debug)]
pub struct CreateIndex {
    /// Name; `None`: it is given one.
    pub name: Option<String>,
    /// UNIQUE.
    pub unique: bool,
    /// CONCURRENTLY.
    pub concurrently: bool,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// ONLY: without those of partitions.
    pub only: bool,
    /// The table.
    pub table: ast::ObjectName,
    /// USING.
    pub method: Option<String>,
    /// Keys.
    pub keys: Vec<IndexElement>,
    /// INCLUDE.
    pub include: Vec<String>,
    /// NULLS NOT DISTINCT.
    pub nulls_not_distinct: bool,
    /// `WITH (…)`
    pub with: Vec<Parameter>,
    /// TABLESPACE.
    pub tablespace: Option<String>,
    /// WHERE.
    pub predicate: Option<Box<ast::Expr>>,
}

/// A key of an index.
#[derive(Clone, Debug)]
pub struct IndexElement {
    /// What is indexed.
    pub target: IndexTarget,
    /// COLLATE.
    pub collation: Option<ast::ObjectName>,
    /// Operator class.
    pub class: Option<ast::ObjectName>,
    /// DESC.
    pub descending: bool,
    /// NULLS FIRST or LAST.
    pub nulls_first: Option<bool>,
}

/// What a key of an index is made of.
#[derive(Clone, Debug)]
pub enum IndexTarget {
    /// A column.
    Column(String),
    /// An expression.
    Expression(Box<ast::Expr>),
}

/// CREATE VIEW.
#[derive(Clone, Debug)]
pub struct CreateView {
    /// Name.
    pub name: ast::ObjectName,
    /// OR REPLACE.
    pub or_replace: bool,
    /// TEMPORARY.
    pub temporary: bool,
    /// New names for the first columns.
    pub columns: Vec<String>,
    /// `WITH (…)`, and `check_option` where `WITH CHECK OPTION` stands behind the query.
    pub with: Vec<Parameter>,
    /// The query.
    pub query: Box<Parsed>,
}

/// CREATE SEQUENCE.
#[derive(Clone, Debug)]
pub struct CreateSequence {
    /// Name.
    pub name: ast::ObjectName,
    /// TEMPORARY, UNLOGGED.
    pub persistence: Persistence,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// Options in order.
    pub options: Vec<SequenceOption>,
}

/// CREATE SCHEMA.
#[derive(Clone, Debug)]
pub struct CreateSchema {
    /// Name; `None`: the owner's.
    pub name: Option<String>,
    /// AUTHORIZATION.
    pub owner: Option<String>,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// What is created in it.
    pub elements: Vec<Ddl>,
}

/// CREATE EXTENSION.
#[derive(Clone, Debug)]
pub struct CreateExtension {
    /// Name.
    pub name: String,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// SCHEMA.
    pub schema: Option<String>,
    /// VERSION.
    pub version: Option<String>,
}

/// What ALTER EXTENSION changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExtensionAction {
    /// `UPDATE [TO version]`
    Update(Option<String>),
    /// `SET SCHEMA`
    SetSchema(String),
}

/// DROP.
#[derive(Clone, Debug)]
pub struct DropObjects {
    /// What kind of object.
    pub kind: ObjectWord,
    /// IF EXISTS.
    pub if_exists: bool,
    /// Which.
    pub names: Vec<ast::ObjectName>,
    /// CASCADE.
    pub cascade: bool,
}

/// What DROP removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectWord {
    /// TABLE
    Table,
    /// VIEW
    View,
    /// MATERIALIZED VIEW
    MaterializedView,
    /// SEQUENCE
    Sequence,
    /// INDEX
    Index,
    /// SCHEMA
    Schema,
    /// EXTENSION
    Extension,
}

impl ObjectWord {
    /// As messages have it.
    pub fn word(self) -> &'static str {
        match self {
            ObjectWord::Table => "table",
            ObjectWord::View => "view",
            ObjectWord::MaterializedView => "materialized view",
            ObjectWord::Sequence => "sequence",
            ObjectWord::Index => "index",
            ObjectWord::Schema => "schema",
            ObjectWord::Extension => "extension",
        }
    }
}

/// TRUNCATE.
#[derive(Clone, Debug)]
pub struct Truncate {
    /// Which.
    pub tables: Vec<ast::ObjectName>,
    /// Whether ONLY stands before each.
    pub only: Vec<bool>,
    /// RESTART IDENTITY.
    pub restart: bool,
    /// CASCADE.
    pub cascade: bool,
}

/// REFRESH MATERIALIZED VIEW.
#[derive(Clone, Debug)]
pub struct Refresh {
    /// Which.
    pub name: ast::ObjectName,
    /// CONCURRENTLY.
    pub concurrently: bool,
    /// Not WITH NO DATA.
    pub with_data: bool,
}

/// The objects whose indexes REINDEX rebuilds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reindexed {
    /// This index.
    Index,
    /// Those of a table.
    Table,
    /// Those of all tables in a schema.
    Schema,
    /// Those of all tables in the database.
    Database,
    /// Those of the system catalog, which has none here.
    System,
}

/// How ALTER INDEX … SPLIT AT names its index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IndexName {
    /// `ALTER INDEX i`: the relation is the index itself.
    Itself,
    /// `ALTER INDEX t@i`
    OfTable(String),
}

/// The word after ALTER.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelationWord {
    /// TABLE
    Table,
    /// INDEX
    Index,
    /// VIEW
    View,
    /// MATERIALIZED VIEW
    MaterializedView,
    /// SEQUENCE
    Sequence,
}

/// One ALTER TABLE action.
#[derive(Clone, Debug)]
pub enum AlterAction {
    /// ENABLE or DISABLE TRIGGER.
    TriggerFiring {
        /// Which triggers.
        triggers: TriggerSelection,
        /// When they fire from now on.
        firing: TriggerFiring,
    },
    /// ADD COLUMN.
    AddColumn {
        /// IF NOT EXISTS.
        if_not_exists: bool,
        /// The column.
        column: Box<ColumnDefinition>,
    },
    /// DROP COLUMN.
    DropColumn {
        /// IF EXISTS.
        if_exists: bool,
        /// Name.
        name: String,
        /// CASCADE.
        cascade: bool,
    },
    /// ALTER COLUMN.
    AlterColumn {
        /// Name.
        name: String,
        /// What changes.
        change: ColumnChange,
    },
    /// ADD CONSTRAINT.
    AddConstraint(Box<ConstraintDefinition>),
    /// DROP CONSTRAINT.
    DropConstraint {
        /// IF EXISTS.
        if_exists: bool,
        /// Name.
        name: String,
        /// CASCADE.
        cascade: bool,
    },
    /// VALIDATE CONSTRAINT.
    ValidateConstraint(String),
    /// ALTER CONSTRAINT with `[NOT] ENFORCED` or `[NO] INHERIT`.
    AlterConstraintOptions {
        /// Its name.
        name: String,
        /// DEFERRABLE and INITIALLY DEFERRED, if the statement says anything about them.
        timing: Option<(bool, bool)>,
        /// `[NOT] ENFORCED`
        enforced: Option<bool>,
        /// `[NO] INHERIT`
        inherit: Option<bool>,
    },
    /// INHERIT.
    Inherit(ast::ObjectName),
    /// NO INHERIT.
    NoInherit(ast::ObjectName),
    /// `ALTER CONSTRAINT name [DEFERRABLE …]`
    AlterConstraint {
        /// Name.
        name: String,
        /// DEFERRABLE.
        deferrable: bool,
        /// INITIALLY DEFERRED.
        initially_deferred: bool,
    },
    /// RENAME COLUMN.
    RenameColumn {
        /// Old name.
        from: String,
        /// New name.
        to: String,
    },
    /// RENAME CONSTRAINT.
    RenameConstraint {
        /// Old name.
        from: String,
        /// New name.
        to: String,
    },
    /// RENAME TO.
    RenameTo(String),
    /// SET SCHEMA.
    SetSchema(String),
    /// SET LOCALITY.
    SetLocality(LocalityClause),
    /// OWNER TO.
    OwnerTo(String),
    /// `SET (…)`
    SetParameters(Vec<Parameter>),
    /// `RESET (…)`
    ResetParameters(Vec<String>),
    /// SET LOGGED (true), SET UNLOGGED.
    SetLogged(bool),
    /// `ENABLE`, `DISABLE`, `FORCE`, `NO FORCE ROW LEVEL SECURITY`
    RowSecurity {
        /// Whether it is FORCE that is meant.
        force: bool,
        /// On or off.
        on: bool,
    },
    /// ATTACH PARTITION.
    AttachPartition {
        /// The table that becomes one.
        name: ast::ObjectName,
        /// Which rows are to be in it.
        bound: BoundDefinition,
    },
    /// DETACH PARTITION.
    DetachPartition {
        /// The partition.
        name: ast::ObjectName,
        /// CONCURRENTLY, FINALIZE.
        how: Detach,
    },
    /// ALTER INDEX … ATTACH PARTITION.
    AttachIndex(ast::ObjectName),
    /// `SET TABLESPACE`, `CLUSTER ON`, `REPLICA IDENTITY`, …: nothing to do here; a notice says so.
    Harmless(Advice),
}

/// What ALTER COLUMN changes.
#[derive(Clone, Debug)]
pub enum ColumnChange {
    /// SET NOT NULL (true), DROP NOT NULL.
    NotNull(bool),
    /// SET DEFAULT; `None`: DROP DEFAULT.
    Default(Option<Box<ast::Expr>>),
    /// `[SET DATA] TYPE`
    Type {
        /// The new type.
        ty: ast::DataType,
        /// COLLATE.
        collation: Option<ast::ObjectName>,
        /// USING.
        using: Option<Box<ast::Expr>>,
    },
    /// `ADD GENERATED … AS IDENTITY (…)`
    AddIdentity {
        /// ALWAYS rather than BY DEFAULT.
        always: bool,
        /// Options of its sequence.
        options: Vec<SequenceOption>,
    },
    /// `SET GENERATED …`, `SET START …`, `RESTART`, any number of them.
    SetIdentity {
        /// ALWAYS or BY DEFAULT, if said.
        always: Option<bool>,
        /// Options of its sequence.
        options: Vec<SequenceOption>,
    },
    /// DROP IDENTITY.
    DropIdentity {
        /// IF EXISTS.
        if_exists: bool,
    },
    /// `SET EXPRESSION AS (…)`
    SetExpression(Box<ast::Expr>),
    /// DROP EXPRESSION.
    DropExpression {
        /// IF EXISTS.
        if_exists: bool,
    },
    /// SET STATISTICS; −1: what is usual.
    Statistics(i64),
    /// SET STORAGE, COMPRESSION, `SET (…)`: nothing to do here; a notice says so.
    Harmless(Advice),
}

/// RENAME TO or OWNER TO.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameAction {
    /// RENAME TO
    Rename(String),
    /// OWNER TO
    Owner(String),
}

/// Sequence options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SequenceOption {
    /// AS type
    As(ast::DataType),
    /// INCREMENT BY
    Increment(i64),
    /// MINVALUE; `None`: NO MINVALUE.
    Min(Option<i64>),
    /// MAXVALUE; `None`: NO MAXVALUE.
    Max(Option<i64>),
    /// START WITH
    Start(i64),
    /// RESTART [WITH]
    Restart(Option<i64>),
    /// CACHE
    Cache(i64),
    /// [NO] CYCLE
    Cycle(bool),
    /// OWNED BY table.column; `None`: NONE.
    OwnedBy(Option<ast::ObjectName>),
    /// SEQUENCE NAME, of an identity's sequence.
    Name(ast::ObjectName),
    /// LOGGED or UNLOGGED, of an identity's sequence that differs from its table in that.
    Logged(bool),
}

/// Role options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoleOption {
    /// [NO]SUPERUSER
    Superuser(bool),
    /// [NO]CREATEDB
    CreateDb(bool),
    /// [NO]CREATEROLE
    CreateRole(bool),
    /// [NO]LOGIN
    Login(bool),
    /// PASSWORD; `None`: NULL.
    Password(Option<String>),
    /// CONNECTION LIMIT
    ConnectionLimit(i32),
    /// [NO]INHERIT
    Inherit(bool),
    /// [NO]REPLICATION
    Replication(bool),
    /// [NO]BYPASSRLS
    BypassRls(bool),
    /// VALID UNTIL
    ValidUntil(String),
    /// SYSID
    SystemId,
    /// IN ROLE
    MemberOf(Vec<String>),
    /// ROLE, USER
    Members(Vec<String>),
    /// ADMIN
    Admins(Vec<String>),
}

/// `ON COMMIT`
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnCommit {
    /// `PRESERVE ROWS`
    #[default]
    PreserveRows,
    /// `DELETE ROWS`
    DeleteRows,
    /// `DROP`
    Drop,
}

/// By what a table is divided.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionBy {
    /// RANGE
    Range,
    /// LIST
    List,
    /// HASH
    Hash,
}
