//! Schema changes: what CREATE, ALTER, DROP, COMMENT and TRUNCATE do to the catalog.
//!
//! A statement changes descriptors in the transaction's [`CatalogChanges`] and answers with the work on rows that has to follow in
//! the same transaction ([`Job`]): filling an index, checking rows against a new constraint, rewriting a table. The session runs those,
//! since they are ordinary statements. So all DDL is transactional, inside savepoints too.
//!
//! ```text
//!   names        possibly qualified names → schema and name; choosing constraint and index names as PostgreSQL does
//!   table        CREATE TABLE
//!   storage      WITH (…) of tables and indexes
//!   column       columns, and the hidden ones that stand for expressions in indexes
//!   collation    collations of columns, and those of users
//!   constraint   keys, checks, foreign keys: for CREATE TABLE and ALTER TABLE alike
//!   exclusion    EXCLUDE constraints
//!   like         CREATE TABLE (LIKE …)
//!   alter        ALTER TABLE
//!   partition    partitioned tables and their partitions
//!   rename       what is stored by name follows a relation or column to its new name
//!   pinned       what is stored by id follows ATTACH and DETACH PARTITION; renaming collations
//!   index        CREATE INDEX
//!   method       access methods other than btree
//!   reindex      REINDEX
//!   sort_keys    which keys of a new index are in the order of a collation
//!   colocation   which tables and indexes lie in buckets
//!   sharding     which indexes may be hash-sharded
//!   view         views, and refreshing materialized ones
//!   extension    the extensions that are built in
//!   sequence     sequences, serial, identity
//!   remove       DROP, TRUNCATE and their CASCADE
//!   absent       DROP of kinds of objects that there are none of
//!   comment      comments on parts of tables, and on roles
//!   types        types and domains
//!   routine      functions, procedures, aggregates
//!   object       schemas, databases, comments
//!   templates    template0 and template1 stay empty
//!   rights       roles, privileges, policies; what every statement asks for
//!   trigger      triggers
//!   event_trigger  event triggers
//!   statistics   extended statistics
//!   regions      regions of databases, localities of tables, zones
//!   inherit      INHERITS, and what goes on to heirs
//!   inherited_checks  checks that a table shares with its parents
//! ```

pub use alter::{duplicates, pass};
pub use event_trigger::NamedObjects;
pub use names::{object_name, quote};
pub use rename::sequence_text;
pub use rights::{SCRAM_ITERATIONS, md5_answer, scram_verifier};
pub use sequence::may_stand_at;

mod absent;
mod advice;
mod alter;
mod collation;
mod colocation;
mod column;
mod comment;
mod constraint;
mod event_trigger;
mod exclusion;
mod extension;
mod generated;
mod index;
mod inherit;
mod inherited_checks;
mod like;
mod locale;
mod method;
mod names;
mod not_null;
mod object;
mod partition;
mod pinned;
pub(crate) mod regions;
mod reindex;
mod remove;
mod rename;
pub(crate) mod replication;
pub(crate) mod rights;
mod routine;
pub(crate) mod row_ttl;
mod sequence;
mod sharding;
mod sort_keys;
mod statistics;
mod storage;
mod table;
mod templates;
mod temporal;
mod trigger;
mod typed;
pub(crate) mod types;
mod unlogged;
mod user_objects;
mod users;
pub(crate) mod vector_index;
mod view;

use sqlparser::ast;

use crate::catalog::descriptor::*;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::{CatalogChanges, CatalogStore};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{CollationStatement, Ddl, ObjectWord, Parsed, RegionStatement, RelationWord};
use crate::plan::bind::table_expressions::CollationEffect;
use crate::types::DataType;
use remove::dependents;

/// Most columns a table may have (PostgreSQL: 1600).
pub(crate) const MAX_COLUMNS: usize = 1600;
/// Most key columns of an index (PostgreSQL: 32).
pub(crate) const MAX_INDEX_COLUMNS: usize = 32;

/// Work on rows that a schema change leaves to the session, to be done in the same transaction, in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Job {
    /// Write the entries of an index for the rows that are there.
    Backfill { table: Oid, index: u32 },
    /// No two rows may exclude each other by the constraint that an index is of.
    CheckExclusion { table: Oid, index: u32 },
    /// This query must give no row, else `error`.
    MustBeEmpty { query: String, error: Box<JobError> },
    /// Run a statement of ours.
    Run(String),
    /// The same with the rights of a role: it has a query of a user in it.
    RunAs {
        /// The statement.
        sql: String,
        /// The role.
        role: Oid,
    },
    /// Fill the copy of a table that is being rewritten; errors tell of `table`.
    Rewrite {
        /// The statement.
        sql: String,
        /// The table.
        table: Oid,
        /// Its copy.
        scratch: Oid,
        /// With whose rights, if the statement has a query of a user in it.
        role: Option<Oid>,
    },
    /// `scratch` has been filled by the `Run` before: `table` takes over its rows and definition.
    Adopt { table: Oid, scratch: Oid },
    /// Another table holds copies of the rows of `table`, as those of a partition: `table` becomes that partition.
    BecomePartition {
        /// The table.
        table: Oid,
        /// The partitioned table that takes the rows.
        parent: Oid,
    },
    /// `copy` holds copies of a partition's rows: the partition takes it over, and is a table of its own.
    LeaveTable {
        /// The partition.
        partition: Oid,
        /// The copy.
        copy: Oid,
    },
    /// DROP REGION has found no row of the region: the rest of it.
    Regions(Box<RegionStatement>),
    /// Set a sequence's state: value and whether it was used (`None`: never used, next is START).
    ResetSequence { sequence: Oid, last: Option<i64> },
    /// A sequence has other parameters: it stays where it stands, which they must allow. One that was never used stands at the START that it had.
    KeepSequence { sequence: Oid, start: i64 },
    /// Compile the body of a new routine, which follows `before` characters of the statement.
    CheckRoutine { routine: Oid, before: Option<u32> },
}

impl Job {
    /// Whether it reads or writes rows of tables, rather than the catalog or a sequence.
    pub fn reads_rows(&self) -> bool {
        !matches!(
            self,
            Job::Adopt { .. }
                | Job::BecomePartition { .. }
                | Job::LeaveTable { .. }
                | Job::ResetSequence { .. }
                | Job::KeepSequence { .. }
                | Job::CheckRoutine { .. }
        )
    }
}

/// Stands in a [`JobError`]'s DETAIL for the values that the query gave.
pub const VALUES: &str = "{values}";

/// The error of a failed check of existing rows.
#[derive(Clone, Debug, PartialEq)]
pub struct JobError {
    /// SQLSTATE.
    pub code: SqlState,
    /// Message.
    pub message: String,
    /// DETAIL.
    pub detail: Option<String>,
    /// Table, for the error's fields.
    pub table: Oid,
    /// Constraint.
    pub constraint: Option<String>,
    /// Column.
    pub column: Option<String>,
}

/// What binding must tell DDL. Implemented by the session over the planner, against the catalog as changed so far.
pub trait Analyzer: Sync {
    /// The same with another search path.
    fn within(&self, search_path: &[String]) -> Box<dyn Analyzer + Send + '_>;
    /// Whether only a superuser may store a value of this setting, or remove one.
    fn is_stored_by_superusers(&self, setting: &str) -> bool;
    /// The schemas that the setting `search_path` names, without those that are searched anyway.
    fn named_search_path(&self) -> Vec<String>;
    /// A type name: type and modifier.
    fn data_type(&self, catalog: &CatalogSnapshot, ty: &ast::DataType) -> Result<(DataType, i32)>;
    /// Checks an expression over the columns of `table` (none for a DEFAULT) and gives it back as text with every name qualified.
    /// `what` names the clause for error messages; `expected` is what it must be assignable to.
    fn expression(
        &self,
        catalog: &CatalogSnapshot,
        table: Option<&RelationDescriptor>,
        expr: &ast::Expr,
        expected: DataType,
        typmod: i32,
        what: &str,
    ) -> Result<String>;
    /// The constant value of an expression in text form, `None` if it is NULL; `Err(None)` if it is not constant.
    fn constant(&self, catalog: &CatalogSnapshot, expr: &ast::Expr, ty: DataType, typmod: i32) -> Result<Constant>;
    /// Checks an expression that is to be a key of an index of `table`.
    fn index_expression(&self, catalog: &CatalogSnapshot, table: &RelationDescriptor, expr: &ast::Expr) -> Result<IndexExpression>;
    /// What collations mean for a stored expression of `table`.
    fn collation_effect(&self, catalog: &CatalogSnapshot, table: &TableDescriptor, text: &str) -> Result<CollationEffect>;
    /// The columns of a query, its text with every name qualified, and the relations it reads.
    fn query(&self, catalog: &CatalogSnapshot, query: &Parsed) -> Result<QueryShape>;
    /// The collation of each column of a query. A column with `None`, or without an entry, has the default one.
    fn collations(&self, catalog: &CatalogSnapshot, query: &Parsed) -> Result<Vec<Option<String>>>;
    /// The same for a table that is filled with the query's rows, whose columns may have more modifiers than a view's.
    fn executed_query(&self, catalog: &CatalogSnapshot, query: &Parsed) -> Result<QueryShape>;
    /// Checks the `WHEN` condition of a trigger of `relation`, and returns its pinned text.
    fn trigger_condition(
        &self,
        catalog: &CatalogSnapshot,
        relation: &RelationDescriptor,
        source: &crate::front::Source,
        condition: &ast::Expr,
    ) -> Result<String>;
}

/// Whether a default can be filled in without touching rows.
#[derive(Clone, Debug, PartialEq)]
pub enum Constant {
    /// The same value for every row, in text form.
    Value(Option<String>),
    /// Differs by row (volatile).
    Varies,
}

/// A key of an index that is no column.
#[derive(Clone, Debug)]
pub struct IndexExpression {
    /// As text, with names as they are stored.
    pub text: String,
    /// Its type.
    pub ty: DataType,
    /// The type's modifier.
    pub typmod: i32,
    /// What PostgreSQL calls it: the function's name, or `expr`.
    pub name: String,
}

/// What a query yields.
#[derive(Clone, Debug)]
pub struct QueryShape {
    /// Column names, types, modifiers.
    pub columns: Vec<(String, DataType, i32)>,
    /// The text with names qualified.
    pub text: String,
    /// Relations it reads.
    pub depends_on: Vec<Oid>,
}

/// One DDL statement at work.
pub struct DdlRun<'a> {
    /// The catalog being changed.
    pub changes: &'a mut CatalogChanges,
    /// Gives OIDs.
    pub store: &'a CatalogStore,
    /// Binds expressions.
    pub analyzer: &'a dyn Analyzer,
    /// Current database.
    pub database: Oid,
    /// Effective search path: schema names.
    pub search_path: &'a [String],
    /// Current role.
    pub role: Oid,
    /// The session's own, whatever SET ROLE says.
    pub session_role: Oid,
    /// What the client is told besides the tag: severity and notice.
    pub notices: Vec<(&'static str, SqlError)>,
    /// What remains to be done.
    pub jobs: Vec<Job>,
    /// IF EXISTS found nothing.
    pub skipped: bool,
    /// ALTER TABLE ONLY: partitions are left out.
    pub only: bool,
    /// Columns whose type is gone: they go when the statement is through, since that may rewrite their table. An attribute of a
    /// composite type goes at once, and is listed under that type's OID because its values must follow.
    pub orphans: Vec<(Oid, String)>,
}

impl DdlRun<'_> {
    /// Carries out `ddl`; answers with the command tag.
    pub(crate) async fn execute(&mut self, ddl: &Ddl) -> Result<String> {
        let before = Box::new(self.catalog().clone());
        let tag = self.change(ddl).await?;
        self.may_use_added_types(&before)?;
        Box::pin(self.drop_orphans(&before)).await?;
        self.apply_row_ttl(&before).await?;
        self.templates_must_stay_empty(ddl, &before)?;
        self.pin_sort_keys(&before);
        self.collations_must_fit(&before)?;
        self.shards_must_fit(&before)?;
        self.assign_buckets(&before)?;
        Ok(tag)
    }

    /// Drops the columns whose types were dropped since `before`, and rewrites the composite values that have lost attributes.
    pub(crate) async fn drop_orphans(&mut self, before: &CatalogSnapshot) -> Result<()> {
        let mut changed = vec![];
        while let Some(&(table, _)) = self.orphans.last() {
            let mut columns: Vec<String> = self.orphans.extract_if(.., |(of, _)| *of == table).map(|(_, column)| column).collect();
            columns.reverse();
            changed.push(DataType(table));
            if self.catalog().relations.contains_key(&table) {
                // What goes with them has been told of.
                let told = self.notices.len();
                self.use_base_types(table, &columns, before)?;
                Box::pin(self.drop_columns(table, &columns, true, true)).await?;
                self.notices.truncate(told);
            }
        }
        Box::pin(self.conform_after_cascade(before, changed)).await
    }

    /// Gives these columns the base types of their dropped domains. A rewrite needs them to decode the table's keys.
    fn use_base_types(&mut self, table: Oid, columns: &[String], before: &CatalogSnapshot) -> Result<()> {
        let mut relation = self.current(table)?;
        let RelationKind::Table(stored) = &mut relation.kind else { return Ok(()) };
        for column in stored.columns.iter_mut().filter(|column| columns.contains(&column.name)) {
            let base_of = |ty: DataType| Some(before.types.get(&ty.0)?.domain()?.base);
            while let Some(base) = base_of(column.ty).or_else(|| base_of(column.ty.element()?)?.array_type()) {
                column.ty = base;
            }
        }
        self.changes.put_relation(relation);
        Ok(())
    }

    async fn change(&mut self, ddl: &Ddl) -> Result<String> {
        self.authorize(ddl)?;
        // Apart, each of them: the future of any statement would be as large as that of the largest, and it is moved on its way here.
        match ddl {
            Ddl::CreateTable(create) => return Box::pin(self.create_table(create)).await,
            Ddl::CreatePartition(create) => Box::pin(self.create_partition(create)).await?,
            Ddl::CreateTableAs(create) => return Box::pin(self.create_table_as(create)).await,
            Ddl::CreateIndex(create) => Box::pin(self.create_index(create)).await?,
            Ddl::CreateView(create) => Box::pin(self.create_view(create)).await?,
            Ddl::CreateSequence(create) => Box::pin(self.create_sequence(create)).await?,
            Ddl::CreateSchema(create) => Box::pin(self.create_schema(create)).await?,
            Ddl::CreateExtension(create) => Box::pin(self.create_extension(create)).await?,
            Ddl::CreateExtensionCascade(create) => Box::pin(self.create_extension_cascade(create)).await?,
            Ddl::AlterExtension { name, action } => self.alter_extension(name, action)?,
            Ddl::Drop(drop) => return self.drop_objects(drop),
            Ddl::DropAbsent(drop) => {
                self.drop_absent(drop)?;
                return Ok(format!("DROP {}", drop.kind.words.to_ascii_uppercase()));
            }
            Ddl::Truncate(truncate) => Box::pin(self.truncate(truncate)).await?,
            Ddl::Refresh(refresh) => Box::pin(self.refresh(refresh)).await?,
            Ddl::Reindex { of, name } => self.reindex(*of, name)?,
            Ddl::AlterTable { object, if_exists, only, name, actions } => {
                Box::pin(self.alter_relation(*object, *if_exists, *only, name, actions)).await?;
            }
            Ddl::AlterSequence { if_exists, name, options } => self.alter_sequence(*if_exists, name, options)?,
            Ddl::CreateRole { user, name, options } => Box::pin(self.create_role(*user, name, options)).await?,
            Ddl::AlterRole { name, options } => self.alter_role(name, options)?,
            Ddl::RenameRole { name, to } => self.rename_role(name, to)?,
            Ddl::DropRole { if_exists, names } => self.drop_roles(*if_exists, names)?,
            Ddl::CreateDatabase { name, if_not_exists, options } => Box::pin(self.create_database(name, *if_not_exists, options)).await?,
            Ddl::DropDatabase { if_exists, name, .. } => self.drop_database(*if_exists, name)?,
            Ddl::AlterDatabase { name, action } => self.alter_database(name, action)?,
            Ddl::AlterSchema { name, action } => self.alter_schema(name, action)?,
            Ddl::Comment { object, name, on, comment } => self.comment(object, name, on.as_ref(), comment.clone())?,
            Ddl::Types(statement) => return Box::pin(self.change_type_or_domain(statement)).await,
            Ddl::Routines(statement) => Box::pin(self.change_routines(statement)).await?,
            Ddl::Statistics(statement) => Box::pin(self.change_statistics(statement)).await?,
            Ddl::Trigger(statement) => Box::pin(self.change_trigger(statement)).await?,
            Ddl::EventTrigger(statement) => Box::pin(self.change_event_trigger(statement)).await?,
            Ddl::Collation(statement) => Box::pin(self.change_collation(statement)).await?,
            Ddl::UserObjects(statement) => Box::pin(self.change_user_objects(statement)).await?,
            Ddl::Replication { statement, .. } => Box::pin(self.change_replication(statement)).await?,
            Ddl::Regions(statement) => Box::pin(self.change_regions(statement)).await?,
            Ddl::Rights(statement) => Box::pin(self.change_rights(statement)).await?,
            Ddl::SplitAt { .. } => return Err(SqlError::internal("SPLIT AT is not a catalog change")),
        }
        Ok(command_tag(ddl).into())
    }

    /// The catalog as changed so far.
    fn catalog(&self) -> &CatalogSnapshot {
        self.changes.snapshot()
    }

    /// Tells the client something. As in PostgreSQL, what is skipped because it is not there comes without a code of its own.
    fn notice(&mut self, code: SqlState, message: String) {
        let absent = message.ends_with("does not exist, skipping") || message.ends_with("is not an identity column, skipping");
        let code = if absent { SqlState::SUCCESS } else { code };
        self.notices.push(("NOTICE", SqlError::new(code, message)));
    }
}

/// What a schema change answers with when it is done, and is called where it is refused.
pub fn command_tag(ddl: &Ddl) -> &'static str {
    match ddl {
        Ddl::CreateTable(_) | Ddl::CreatePartition(_) => "CREATE TABLE",
        Ddl::CreateTableAs(create) if create.materialized => "CREATE MATERIALIZED VIEW",
        Ddl::CreateTableAs(_) => "CREATE TABLE AS",
        Ddl::CreateIndex(_) => "CREATE INDEX",
        Ddl::CreateView(_) => "CREATE VIEW",
        Ddl::CreateSequence(_) => "CREATE SEQUENCE",
        Ddl::CreateSchema(_) => "CREATE SCHEMA",
        Ddl::CreateExtension(_) | Ddl::CreateExtensionCascade(_) => "CREATE EXTENSION",
        Ddl::AlterExtension { .. } => "ALTER EXTENSION",
        Ddl::Drop(drop) => match drop.kind {
            ObjectWord::Table => "DROP TABLE",
            ObjectWord::View => "DROP VIEW",
            ObjectWord::MaterializedView => "DROP MATERIALIZED VIEW",
            ObjectWord::Sequence => "DROP SEQUENCE",
            ObjectWord::Index => "DROP INDEX",
            ObjectWord::Schema => "DROP SCHEMA",
            ObjectWord::Extension => "DROP EXTENSION",
        },
        Ddl::DropAbsent(_) => "DROP",
        Ddl::Truncate(_) => "TRUNCATE TABLE",
        Ddl::Refresh(_) => "REFRESH MATERIALIZED VIEW",
        Ddl::Reindex { .. } => "REINDEX",
        Ddl::AlterTable { object, .. } => match object {
            RelationWord::Table => "ALTER TABLE",
            RelationWord::Index => "ALTER INDEX",
            RelationWord::View => "ALTER VIEW",
            RelationWord::MaterializedView => "ALTER MATERIALIZED VIEW",
            RelationWord::Sequence => "ALTER SEQUENCE",
        },
        Ddl::AlterSequence { .. } => "ALTER SEQUENCE",
        Ddl::CreateRole { .. } => "CREATE ROLE",
        Ddl::AlterRole { .. } | Ddl::RenameRole { .. } => "ALTER ROLE",
        Ddl::DropRole { .. } => "DROP ROLE",
        Ddl::CreateDatabase { .. } => "CREATE DATABASE",
        Ddl::DropDatabase { .. } => "DROP DATABASE",
        Ddl::AlterDatabase { .. } => "ALTER DATABASE",
        Ddl::AlterSchema { .. } => "ALTER SCHEMA",
        Ddl::Comment { .. } => "COMMENT",
        Ddl::Types(statement) => statement.words(),
        Ddl::Routines(statement) => statement.tag(),
        Ddl::Statistics(statement) => statement.tag(),
        Ddl::Trigger(statement) => statement.tag(),
        Ddl::EventTrigger(statement) => statement.tag(),
        Ddl::Collation(statement) => match **statement {
            CollationStatement::Create { .. } => "CREATE COLLATION",
            CollationStatement::Alter { .. } => "ALTER COLLATION",
        },
        Ddl::UserObjects(statement) => statement.tag,
        Ddl::Replication { tag, .. } => tag,
        Ddl::Regions(statement) => statement.tag(),
        Ddl::Rights(statement) => statement.tag(),
        Ddl::SplitAt { .. } => "a schema change",
    }
}
