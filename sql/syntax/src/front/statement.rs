//! What a statement is.
//!
//! Queries, DML and most DDL carry sqlparser's tree inside an [`Ast`]; everything else has a shape of its own here. Names in all of
//! them are folded already.

use std::ops::{Deref, Range};
use std::sync::Arc;

use sqlparser::ast;

use super::Source;
pub use super::schema::nodes::*;
use super::variables::Variables;
use crate::error::SqlError;

/// A syntax tree that is dropped on a stack large enough for its depth. Clones share it.
#[derive(Clone, Debug)]
pub struct Ast<T> {
    inner: Option<Arc<T>>,
    weight: usize,
}

impl<T> Ast<T> {
    /// Wraps a tree; `weight` as [`super::lex::weight`] measures it.
    pub fn new(inner: T, weight: usize) -> Self {
        Ast { inner: Some(Arc::new(inner)), weight }
    }
}

impl<T> Deref for Ast<T> {
    type Target = T;
    fn deref(&self) -> &T {
        // Invariant: only Drop empties it.
        match &self.inner {
            Some(inner) => inner,
            None => unreachable!("a tree in use"),
        }
    }
}

impl<T> Drop for Ast<T> {
    fn drop(&mut self) {
        let inner = self.inner.take();
        if self.weight > 16 {
            super::with_stack(self.weight / 8, move || drop(inner));
        }
    }
}

/// A parsed statement with where it came from.
#[derive(Clone, Debug)]
pub struct Parsed {
    /// What it says.
    pub statement: Statement,
    /// The whole query string (error positions count in it).
    pub source: Source,
    /// The bytes of `source` that are this statement.
    pub range: Range<usize>,
    /// The highest `$n` it uses.
    pub parameters: usize,
    /// How deep its tree may be; binders run inside [`super::with_stack`] with it.
    pub depth: usize,
    /// Notices of the front: truncated identifiers.
    pub notices: Vec<SqlError>,
    /// Variables that it may name beside columns: it stands in a procedural block.
    pub variables: Option<Arc<Variables>>,
}

meridian_clock::impl_auto_traits!(Send, Sync for Parsed { statement, source, range, parameters, depth, notices, variables });

impl Parsed {
    /// The statement's own text.
    pub fn text(&self) -> &str {
        self.source.text().get(self.range.clone()).unwrap_or("")
    }
    /// An inner statement (of PREPARE, DECLARE, EXPLAIN, COPY (…)) that shares this text.
    pub(crate) fn inner(source: &Source, tokens: &[sqlparser::tokenizer::TokenWithSpan], statement: Statement) -> Box<Parsed> {
        Box::new(Parsed {
            statement,
            source: source.clone(),
            range: source.byte_range(tokens),
            parameters: super::lex::parameters(tokens),
            depth: super::lex::weight(tokens),
            notices: Vec::new(),
            variables: None,
        })
    }
}

/// The kinds of statement.
#[derive(Clone, Debug)]
pub enum Statement {
    /// SELECT, VALUES, TABLE, WITH …; `as_of`: AS OF SYSTEM TIME.
    Query {
        /// `ast::Statement::Query`.
        ast: Ast<ast::Statement>,
        /// The expression of `AS OF SYSTEM TIME`.
        as_of: Option<Box<ast::Expr>>,
    },
    /// INSERT, UPDATE, DELETE (with or without WITH).
    Dml(Ast<ast::Statement>),
    /// Schema changes.
    Ddl(Ast<Ddl>),
    /// BEGIN, COMMIT, SAVEPOINT, ….
    Transaction(Transaction),
    /// SET, SHOW, RESET, DISCARD.
    Session(Session),
    /// `PREPARE name (types) AS statement`
    Prepare {
        /// Name.
        name: String,
        /// Declared parameter types.
        types: Vec<ast::DataType>,
        /// What to prepare.
        statement: Box<Parsed>,
    },
    /// `EXECUTE name (args)`
    Execute {
        /// Name.
        name: String,
        /// Arguments.
        args: Vec<ast::Expr>,
    },
    /// `DEALLOCATE name | ALL`
    Deallocate(Option<String>),
    /// `DECLARE name … CURSOR … FOR query`
    Declare(Declare),
    /// FETCH or MOVE.
    Fetch(Fetch),
    /// `CLOSE name | ALL`
    Close(Option<String>),
    /// COPY.
    Copy(Box<Copy>),
    /// EXPLAIN.
    Explain(ExplainOptions, Box<Parsed>),
    /// `LOCK TABLE a, b IN … MODE`
    LockTable {
        /// Tables.
        tables: Vec<LockedTable>,
        /// `access share` … `access exclusive`.
        mode: String,
        /// NOWAIT.
        nowait: bool,
    },
    /// VACUUM [ANALYZE] [tables]: nothing to do here but statistics.
    Vacuum {
        /// With ANALYZE.
        analyze: bool,
        /// Tables; empty: all.
        tables: Vec<AnalyzedTable>,
    },
    /// ANALYZE [tables].
    Analyze {
        /// Tables; empty: all.
        tables: Vec<AnalyzedTable>,
    },
    /// `SHOW CREATE TABLE t`
    ShowCreateTable(ast::ObjectName),
    /// `SHOW RANGES [FROM TABLE t | FROM INDEX t@i]`
    ShowRanges {
        /// Table.
        table: Option<ast::ObjectName>,
        /// Index; `None`: all of the table's.
        index: Option<String>,
    },
    /// SHOW REGIONS, SHOW SURVIVAL GOAL, SHOW ZONE CONFIGURATION.
    ShowRegions(Box<RegionsShown>),
    /// `SHOW HOT RANGES`
    ShowHotRanges,
    /// CLUSTER: rows are in the order of their primary key.
    Cluster {
        /// Which table; `None`: all that were clustered before.
        table: Option<ast::ObjectName>,
        /// By which index.
        index: Option<String>,
    },
    /// `CHECKPOINT`: nothing to do.
    Checkpoint,
    /// `UNLISTEN *`
    Unlisten,
    /// LISTEN, UNLISTEN or NOTIFY with a channel.
    Notification(NotificationStatement),
    /// `DO [LANGUAGE language] 'code'`
    Do(Box<DoBlock>),
    /// `CALL p(…)`, as the query that computes the arguments.
    Call(Box<Parsed>),
}

/// The alias that tells the query of a [`Statement::Call`] from others. No statement can contain it.
pub const CALL_ALIAS: &str = "\0call";

/// A statement about one notification channel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotificationStatement {
    /// `LISTEN channel`
    Listen(String),
    /// `UNLISTEN channel`
    Unlisten(String),
    /// `NOTIFY channel [, 'payload']`
    Notify {
        /// The channel.
        channel: String,
        /// Empty if none is given.
        payload: String,
    },
}

/// DO.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DoBlock {
    /// LANGUAGE, if it is said.
    pub language: Option<String>,
    /// The code.
    pub code: String,
    /// How many characters of the statement's text stand before the code; `None`: it is written there in another way, with quotes in it.
    pub before: Option<u32>,
}

/// Transaction control.
#[derive(Clone, Debug)]
pub enum Transaction {
    /// BEGIN / START TRANSACTION.
    Begin(Box<TransactionModes>),
    /// COMMIT / END.
    Commit {
        /// AND CHAIN.
        chain: bool,
    },
    /// ROLLBACK / ABORT.
    Rollback {
        /// AND CHAIN.
        chain: bool,
    },
    /// SAVEPOINT.
    Savepoint(String),
    /// RELEASE.
    Release(String),
    /// ROLLBACK TO.
    RollbackTo(String),
    /// SET TRANSACTION.
    Set(Box<TransactionModes>),
    /// SET SESSION CHARACTERISTICS AS TRANSACTION.
    SetDefaults(Box<TransactionModes>),
    /// SET CONSTRAINTS; empty: ALL.
    SetConstraints {
        /// Which.
        names: Vec<ast::ObjectName>,
        /// DEFERRED.
        deferred: bool,
    },
}

/// Isolation levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// READ UNCOMMITTED
    ReadUncommitted,
    /// READ COMMITTED
    ReadCommitted,
    /// REPEATABLE READ
    RepeatableRead,
    /// SERIALIZABLE
    Serializable,
}

/// Modes of BEGIN and SET TRANSACTION.
#[derive(Clone, Debug, Default)]
pub struct TransactionModes {
    /// START TRANSACTION, which answers with its own tag.
    pub start: bool,
    /// ISOLATION LEVEL
    pub isolation: Option<Isolation>,
    /// READ ONLY / READ WRITE
    pub read_only: Option<bool>,
    /// [NOT] DEFERRABLE
    pub deferrable: Option<bool>,
    /// AS OF SYSTEM TIME
    pub as_of: Option<ast::Expr>,
    /// SET TRANSACTION SNAPSHOT
    pub snapshot: Option<String>,
}

/// Settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Session {
    /// SET name = values; `None`: DEFAULT. `search_path`, `timezone` and so on by their setting names.
    Set {
        /// Lower-case name.
        name: String,
        /// The value: lists are joined by ", " with identifiers quoted where they need it, as PostgreSQL stores them.
        value: Option<String>,
        /// The list's items, unquoted.
        items: Vec<String>,
        /// SET LOCAL.
        local: bool,
    },
    /// SHOW name.
    Show(String),
    /// SHOW ALL.
    ShowAll,
    /// RESET name.
    Reset(String),
    /// RESET ALL.
    ResetAll,
    /// DISCARD ALL/PLANS/SEQUENCES/TEMP, lower case.
    Discard(String),
}

/// DECLARE.
#[derive(Clone, Debug)]
pub struct Declare {
    /// Cursor name.
    pub name: String,
    /// BINARY.
    pub binary: bool,
    /// SCROLL (true), NO SCROLL (false).
    pub scroll: Option<bool>,
    /// WITH HOLD.
    pub hold: bool,
    /// Its query.
    pub query: Box<Parsed>,
}

/// Where FETCH goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchDirection {
    /// n rows forward; 0: the current row again. `i64::MAX`: ALL.
    Forward(i64),
    /// n rows backward; `i64::MAX`: ALL.
    Backward(i64),
    /// ABSOLUTE n (FIRST is 1, LAST is −1)
    Absolute(i64),
    /// RELATIVE n
    Relative(i64),
}

/// FETCH or MOVE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// Cursor.
    pub cursor: String,
    /// Where to.
    pub direction: FetchDirection,
    /// MOVE: rows are not returned.
    pub move_only: bool,
}

/// A table in VACUUM or ANALYZE.
#[derive(Clone, Debug)]
pub struct AnalyzedTable {
    /// Name.
    pub name: ast::ObjectName,
    /// Columns; empty: all.
    pub columns: Vec<String>,
}

/// COPY's other side.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyEnd {
    /// STDIN or STDOUT
    Client,
    /// A file on the server.
    File(String),
    /// PROGRAM '…'
    Program(String),
}

/// COPY.
#[derive(Clone, Debug)]
pub struct Copy {
    /// What.
    pub source: CopySource,
    /// FROM (true) or TO.
    pub from: bool,
    /// The other side.
    pub end: CopyEnd,
    /// Options, in their order.
    pub options: Vec<CopyOption>,
    /// WHERE of COPY FROM, and the text that it stands in.
    pub filter: Option<(Source, ast::Expr)>,
}

/// What is copied.
#[derive(Clone, Debug)]
pub enum CopySource {
    /// A table and columns; empty: all.
    Table(ast::ObjectName, Vec<String>),
    /// A query.
    Query(Box<Parsed>),
}

/// An option of COPY as it is written. The old syntax gives the names of the new one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyOption {
    /// Its name, folded like an identifier.
    pub name: String,
    /// What follows the name.
    pub value: CopyValue,
    /// Where it stands: characters in the text, from 1.
    pub position: Option<u32>,
}

/// What an option of COPY is set to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyValue {
    /// Nothing.
    Absent,
    /// A word or a string.
    Text(String),
    /// A number, as PostgreSQL writes it.
    Number(String),
    /// `*`
    All,
    /// Words or strings in parentheses.
    List(Vec<String>),
}

/// EXPLAIN's options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExplainOptions {
    /// ANALYZE
    pub analyze: bool,
    /// VERBOSE
    pub verbose: bool,
    /// COSTS
    pub costs: bool,
    /// TIMING
    pub timing: bool,
    /// SUMMARY
    pub summary: Option<bool>,
    /// BUFFERS: disk reads are shown.
    pub buffers: bool,
    /// SETTINGS
    pub settings: bool,
    /// FORMAT
    pub format: ExplainFormat,
}

/// FORMAT of EXPLAIN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExplainFormat {
    /// TEXT
    Text,
    /// JSON
    Json,
    /// XML
    Xml,
    /// YAML
    Yaml,
}

impl Default for ExplainOptions {
    fn default() -> Self {
        let format = ExplainFormat::Text;
        ExplainOptions { analyze: false, verbose: false, costs: true, timing: true, summary: None, buffers: false, settings: false, format }
    }
}

/// A relation that `LOCK TABLE` names.
#[derive(Clone, Debug)]
pub struct LockedTable {
    pub name: ast::ObjectName,
    /// `ONLY`: without the tables that inherit from it.
    pub only: bool,
}
