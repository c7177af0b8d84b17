//! What a block's text becomes: a flat list of steps that jump, so that running it needs neither recursion nor a stack of its own for each nesting.
//!
//! Loops over something and blocks with handlers leave an entry on the machine's stack ([`super::machine`]); a step that goes out of them says how many entries
//! there are where it goes to.

use std::sync::Arc;

use super::conditions::Condition;
use super::signature::{ResultStep, Signature};
use crate::error::{Result, SqlError, SqlState};
use crate::front::Parsed;
use crate::front::variables::{Conflict, Field, Names, Sight};
use crate::types::DataType;

/// A compiled block.
#[derive(Debug, Default)]
pub struct Code {
    /// Steps; the first begins.
    pub steps: Vec<Step>,
    /// Where each step stands in the text.
    pub(crate) places: Vec<Place>,
    /// Variables by number.
    pub variables: Vec<Variable>,
    /// Their names.
    pub names: Arc<Names>,
    /// What holds for all of it.
    pub options: Options,
    /// The result, if it is the body of a routine.
    pub signature: Option<Signature>,
    /// A report of each declaration that hides another variable.
    pub shadowed: Vec<SqlError>,
}

/// What a block's own words, or the settings `plpgsql.…` of its session, say about all of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Options {
    /// `variable_conflict`: what a name means that is a column, too.
    pub conflict: Conflict,
    /// `print_strict_params`: errors about the number of rows show what the query was asked with.
    pub shows_parameters: bool,
    /// `check_asserts`
    pub asserts: bool,
}

impl Default for Options {
    fn default() -> Self {
        Options { conflict: Conflict::Error, shows_parameters: false, asserts: true }
    }
}

/// Numbers of variables that every block has.
pub mod slot {
    /// `FOUND`
    pub(crate) const FOUND: usize = 0;
}

/// Where a step stands, as errors tell it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Place {
    /// Line of the text, from 1.
    pub line: u32,
    /// `at assignment`, `during statement block entry`, …
    pub doing: &'static str,
}

/// A variable.
#[derive(Clone, Debug)]
pub struct Variable {
    /// Name.
    pub name: Arc<str>,
    /// Type.
    pub(crate) ty: VariableType,
    /// CONSTANT.
    pub(crate) constant: bool,
    /// NOT NULL.
    pub(crate) not_null: bool,
}

/// What a variable can hold.
#[derive(Clone, Debug)]
pub enum VariableType {
    /// A value of a type, with its modifier.
    Value(DataType, i32),
    /// RECORD: any row.
    Record,
    /// A row with these fields; the composite type, if it has one.
    Row(Arc<[Field]>, Option<DataType>),
}

/// A piece of SQL in the text, by number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SqlId(pub usize);

/// A piece of SQL in the text.
#[derive(Debug)]
pub struct Sql {
    /// What it says. What is not supported is an error only when it is reached.
    pub parsed: std::result::Result<Parsed, SqlError>,
    /// It, as errors show it.
    pub text: String,
    /// How many characters stand before it.
    pub before: u32,
    /// What it is.
    pub form: Form,
    /// Which variables it may name.
    pub sight: Sight,
}

/// What a piece of SQL is, as errors call it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// An expression.
    Expression,
    /// A statement.
    Statement,
    /// An expression with what it is assigned to.
    Assignment,
    /// A statement of a routine in SQL.
    Body,
}

/// What is assigned to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The variable.
    pub slot: usize,
    /// A field of it.
    pub field: Option<String>,
}

/// What rows are put into.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Receiver {
    /// A record.
    Row(usize),
    /// One value each.
    Values(Vec<Target>),
}

/// INTO with what it says about the number of rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IntoClause {
    /// What gets the row.
    pub(crate) into: Receiver,
    /// STRICT.
    pub(crate) strict: bool,
}

/// Where the rows of a loop come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// A query in the text.
    Static(SqlId),
    /// EXECUTE text USING values.
    Dynamic(SqlId, Vec<SqlId>),
}

/// Which way FETCH goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// NEXT, FORWARD
    Forward,
    /// PRIOR, BACKWARD
    Backward,
    /// FIRST, LAST, ABSOLUTE
    Absolute,
    /// RELATIVE
    Relative,
}

/// How far FETCH goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Count {
    /// As its words say; `i64::MAX`: ALL.
    Fixed(i64),
    /// An expression.
    Given(SqlId),
}

/// One step.
#[derive(Debug)]
pub enum Step {
    /// A variable gets its first value.
    Declare { slot: usize, value: Option<SqlId> },
    /// `target := value`
    Assign { target: Target, value: SqlId },
    /// `target := other`, both records.
    Copy { slot: usize, from: usize },
    /// Goes on elsewhere.
    Jump(usize),
    /// Goes on elsewhere unless the condition is true.
    Unless { condition: SqlId, to: usize },
    /// CASE with a value: what its branches compare with.
    Compare { value: SqlId, slot: usize },
    /// CASE without ELSE has come to its end.
    NoCase,
    /// PERFORM
    Perform(SqlId),
    /// An SQL statement.
    Run { sql: SqlId, into: Option<IntoClause> },
    /// EXECUTE
    Execute { text: SqlId, using: Vec<SqlId>, into: Option<IntoClause> },
    /// `FOR i IN from .. to BY by`: pushes the loop.
    Count { slot: usize, from: SqlId, to: SqlId, by: Option<SqlId>, reverse: bool },
    /// FOR over rows: pushes the loop.
    Rows { query: Query, into: Receiver },
    /// FOREACH: pushes the loop.
    Elements { array: SqlId, slice: usize, into: Receiver },
    /// A cursor that is declared with its query begins with its own name.
    Named(usize),
    /// OPEN
    Open { cursor: usize, query: Query, scroll: Option<bool> },
    /// FETCH, or MOVE without `into`
    Fetch { cursor: usize, way: Way, count: Count, into: Option<Receiver> },
    /// CLOSE
    Close(usize),
    /// FOR over a cursor: opens it and pushes the loop.
    Through { cursor: usize, query: SqlId, scroll: Option<bool>, into: usize },
    /// The next round of the loop on top of the stack, or its end.
    Next { end: usize },
    /// Goes on elsewhere, with so many entries left on the stack.
    Leave { depth: usize, to: usize },
    /// A block begins: pushes it. [`Step::Leave`] ends it.
    Guard(Box<Handlers>),
    /// RAISE
    Raise(Box<Raise>),
    /// ASSERT
    Assert { condition: SqlId, message: Option<SqlId> },
    /// GET DIAGNOSTICS
    Diagnose { stacked: bool, items: Vec<(Target, Diagnostic)> },
    /// COMMIT and ROLLBACK
    End { commit: bool, chain: bool },
    /// RETURN
    Return,
    /// Gives the result of a routine, or a part of it.
    Result(Box<ResultStep>),
    /// CALL, with the variable that each argument is.
    Call { sql: SqlId, arguments: Vec<Option<Target>> },
}

/// `EXCEPTION WHEN … THEN …`; without any a block has nothing to catch.
#[derive(Debug, Default)]
pub struct Handlers {
    /// SQLSTATE and SQLERRM.
    pub(crate) state: usize,
    /// See `state`.
    pub(crate) message: usize,
    /// What each catches, and where it begins.
    pub(crate) list: Vec<(Vec<Condition>, usize)>,
}

/// How loud RAISE is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Level {
    /// DEBUG
    Debug,
    /// LOG
    Log,
    /// INFO
    Info,
    /// NOTICE
    Notice,
    /// WARNING
    Warning,
    /// EXCEPTION
    Exception,
}

/// RAISE.
#[derive(Debug)]
pub struct Raise {
    /// How loud.
    pub(crate) level: Level,
    /// The condition by name or SQLSTATE.
    pub(crate) condition: Option<String>,
    /// The format.
    pub(crate) message: Option<String>,
    /// What stands for each `%`.
    pub(crate) parameters: Vec<SqlId>,
    /// USING.
    pub(crate) options: Vec<(RaiseOption, SqlId)>,
}

impl Raise {
    /// Whether it says nothing: the error that is being handled goes on.
    pub(crate) fn is_bare(&self) -> bool {
        self.condition.is_none() && self.message.is_none() && self.options.is_empty()
    }
}

macro_rules! words {
    ($(#[$about:meta])* $name:ident { $($(#[$said:meta])* $variant:ident = $word:literal,)* }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name { $($(#[$said])* $variant,)* }
        impl $name {
            /// By its word, in lower case.
            pub fn named(word: &str) -> Option<Self> {
                match word { $($word => Some($name::$variant),)* _ => None }
            }
            /// Its word, in upper case.
            pub fn word(self) -> String {
                match self { $($name::$variant => $word,)* }.to_ascii_uppercase()
            }
        }
    };
}

words! {
    /// What RAISE … USING sets.
    RaiseOption {
        /// SQLSTATE
        Errcode = "errcode",
        /// The message
        Message = "message",
        /// DETAIL
        Detail = "detail",
        /// HINT
        Hint = "hint",
        /// The column that the error is about.
        Column = "column",
        /// The constraint that the error is about.
        Constraint = "constraint",
        /// The type that the error is about.
        Datatype = "datatype",
        /// The table that the error is about.
        Table = "table",
        /// The schema that the error is about.
        Schema = "schema",
    }
}

words! {
    /// What GET DIAGNOSTICS tells.
    Diagnostic {
        /// Rows of the last statement.
        RowCount = "row_count",
        /// Where the code stands.
        Context = "pg_context",
        /// The caught error's detail
        Detail = "pg_exception_detail",
        /// Its hint
        Hint = "pg_exception_hint",
        /// Where it came from
        ErrorContext = "pg_exception_context",
        /// Its column
        Column = "column_name",
        /// Its constraint
        Constraint = "constraint_name",
        /// Its type
        Datatype = "pg_datatype_name",
        /// Its message
        Message = "message_text",
        /// Its table
        Table = "table_name",
        /// Its schema
        Schema = "schema_name",
        /// Its SQLSTATE
        State = "returned_sqlstate",
    }
}

impl Diagnostic {
    /// Whether it may be asked for, in GET STACKED DIAGNOSTICS or in the plain form.
    ///
    /// # Errors
    /// `42601`
    pub(crate) fn check(self, stacked: bool) -> Result<()> {
        if self == Diagnostic::Context || (self == Diagnostic::RowCount) != stacked {
            return Ok(());
        }
        let form = if stacked { "STACKED" } else { "CURRENT" };
        let message = format!("diagnostics item {} is not allowed in GET {form} DIAGNOSTICS", self.word());
        Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
    }
}
