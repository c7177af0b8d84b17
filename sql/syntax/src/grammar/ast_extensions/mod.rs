//! Typed nodes for the PostgreSQL syntax that sqlparser's tree has no place for.
//!
//! sqlparser's enums are closed, so a node travels inside a node of that tree, its carrier. Only the private module `carrier` knows the
//! encoding. The grammar builds a node and converts it with its `into_…` or `attach` method. The binder and the printers read it with `of`.
//!
//! Invariants, each tested in `tests.rs`:
//!
//! * **AX1** `of` returns the node that was stored.
//! * **AX2** SQL text cannot forge a node: the grammar creates a carrier only from a typed node, and no identifier is read as a carrier's tag.
//! * **AX3** sqlparser's visitors reach every subexpression of a node.
//! * **AX4** The text that a carrier prints is a stored format, because the catalog keeps views and expressions as printed text.
//!
//! A parameter `E` is the type of a subexpression: `Expr` in a node that is being built, `&Expr` in one that is read. Neither direction
//! copies the subexpression. `Cow` fields serve the same purpose.
//!
//! The SQL/JSON functions have a node and a carrier of their own in [`json`]. Like a pinned name, that carrier can be written as SQL.
//!
//! To add an expression, add a variant to [`ExprNode`]. The compiler then asks for its encoding and for its case in the binder.

mod carrier;
pub mod json;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use sqlparser::ast::{ColumnDef, ColumnOption, Expr, FunctionArguments, Ident, InsertOverriding, NonBlock, ObjectName, WindowFrameBound};
use sqlparser::tokenizer::Span;

/// The name of the output columns of [`ExprNode::RowKey`]. It is too long for an identifier, so no other column has it.
pub const ROW_KEY_COLUMN: &str = "primary key of the row that the cursor is on, hidden from the client";
const _: () = assert!(ROW_KEY_COLUMN.len() > super::MAX_IDENTIFIER);

/// A node in the position of an expression.
#[derive(Clone, Debug, PartialEq)]
pub enum ExprNode<'a, E = &'a Expr> {
    /// `@#@ operand` or `OPERATOR(schema.-) operand`. The name is `@#@` or `schema.-`.
    PrefixOperator { name: &'a str, operand: E },
    /// The lower bound of `BETWEEN SYMMETRIC`.
    SymmetricBound { low: E },
    /// `VARIADIC argument` in a call.
    Variadic { argument: E },
    /// The first element of `GROUP BY DISTINCT`.
    DistinctGrouping { first: E },
    /// The condition of `WHERE CURRENT OF cursor`.
    CurrentOf { cursor: &'a Ident },
    /// What the session replaces `CurrentOf` with: the primary key, as text, of the cursor's row in the table with this OID.
    CurrentRow { cursor: &'a str, table: u32, key: Vec<&'a str> },
    /// A select item for the primary key of the query's table, hidden columns included. The session adds it to a cursor's query.
    RowKey,
    /// `a[1] := value` in procedural code: the variable with that part replaced. [`AssignmentPath::of`] reads the target.
    Assignment { target: Cow<'a, ObjectName>, value: E },
}

/// `ROWS FROM (f(…), g(…) AS (a int))`
#[derive(Clone, Debug, PartialEq)]
pub struct RowsFrom<'a, E = &'a Expr> {
    pub functions: Vec<RowsFromFunction<'a, E>>,
}

/// One function of [`RowsFrom`].
#[derive(Clone, Debug, PartialEq)]
pub struct RowsFromFunction<'a, E = &'a Expr> {
    pub call: E,
    /// Its column definition list; empty if it has none.
    pub columns: Cow<'a, [ColumnDef]>,
}

/// What COLLATE names in an entry of a column definition list.
pub fn collation_of(column: &ColumnDef) -> Option<&ObjectName> {
    column.options.iter().find_map(|option| if let ColumnOption::Collation(name) = &option.option { Some(name) } else { None })
}

/// The end of a window frame and its EXCLUDE clause.
#[derive(Clone, Debug, PartialEq)]
pub struct FrameEnd {
    /// `None`: the frame has no BETWEEN. With an exclusion, that reads back as the equivalent CURRENT ROW.
    pub bound: Option<WindowFrameBound>,
    pub exclusion: Option<Exclusion>,
}

/// Rows that a window frame leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exclusion {
    /// EXCLUDE CURRENT ROW
    CurrentRow,
    /// EXCLUDE GROUP
    Group,
    /// EXCLUDE TIES
    Ties,
}

impl Exclusion {
    /// The clause as SQL.
    pub fn words(self) -> &'static str {
        match self {
            Exclusion::CurrentRow => "EXCLUDE CURRENT ROW",
            Exclusion::Group => "EXCLUDE GROUP",
            Exclusion::Ties => "EXCLUDE TIES",
        }
    }
}

/// `SEARCH BREADTH | DEPTH FIRST BY columns SET column` after a CTE.
#[derive(Clone, Debug, PartialEq)]
pub struct Search {
    pub order: SearchOrder,
    pub by: Vec<Ident>,
    pub set: Ident,
    pub span: Span,
}

/// The order of a [`Search`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchOrder {
    BreadthFirst,
    DepthFirst,
}

/// `CYCLE columns SET mark [TO value DEFAULT value] USING path` after a CTE.
#[derive(Clone, Debug, PartialEq)]
pub struct Cycle {
    pub columns: Vec<Ident>,
    pub mark: Ident,
    /// `None`: the mark is a boolean.
    pub values: Option<MarkValues>,
    pub path: Ident,
    pub span: Span,
}

/// `TO cycle DEFAULT default`: the values of the mark column of a [`Cycle`].
#[derive(Clone, Debug, PartialEq)]
pub struct MarkValues {
    /// For a row that closes a cycle.
    pub cycle: Expr,
    /// For every other row.
    pub default: Expr,
}

/// `FOR strength [OF relation] [NOWAIT | SKIP LOCKED]`. A clause that lists several relations is one node for each.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Locking<'a> {
    pub strength: Strength,
    pub relation: Option<&'a Ident>,
    pub nonblock: Option<NonBlock>,
}

/// The lock mode of a [`Locking`] clause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strength {
    /// FOR KEY SHARE
    KeyShare,
    /// FOR SHARE
    Share,
    /// FOR NO KEY UPDATE
    NoKeyUpdate,
    /// FOR UPDATE
    Update,
}

/// The target of `SET a[1].b = …`, of `INSERT INTO t (a[1])` or of a procedural assignment.
#[derive(Clone, Debug, PartialEq)]
pub struct AssignmentPath<'a> {
    /// The column or variable.
    pub name: &'a Ident,
    pub steps: Vec<Step<'a>>,
}

/// A field selection or subscript in an [`AssignmentPath`].
#[derive(Clone, Debug, PartialEq)]
pub enum Step<'a, E = &'a Expr> {
    /// `.name`
    Field { name: &'a Ident },
    /// `[index]`
    Element { index: E },
    /// `[lower:upper]`
    Slice { lower: Option<E>, upper: Option<E> },
}

/// The target of ON CONFLICT.
#[derive(Clone, Debug, PartialEq)]
pub enum Arbiter<'a, E = &'a Expr> {
    /// `ON CONSTRAINT name`
    Constraint { name: &'a ObjectName },
    /// `(a, lower(b)) [WHERE predicate]`
    Index { elements: Cow<'a, [Expr]>, predicate: Option<E> },
}

/// An element of [`Arbiter::Index`]: `name COLLATE "C" text_pattern_ops`.
#[derive(Clone, Debug, PartialEq)]
pub struct ArbiterKey<'a, E = &'a Expr> {
    /// The column or expression, with its COLLATE clause.
    pub element: E,
    /// The operator class, without its schema.
    pub class: Option<&'a Ident>,
}

/// `TABLESAMPLE method (arguments) [REPEATABLE (seed)]`
#[derive(Clone, Debug, PartialEq)]
pub struct Sample<'a> {
    pub method: &'a ObjectName,
    pub arguments: Cow<'a, FunctionArguments>,
    pub seed: Option<Cow<'a, Expr>>,
}

/// `OVERRIDING SYSTEM | USER VALUE` in the INSERT action of MERGE.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct MergeOverriding {
    pub kind: InsertOverriding,
}

/// `WITH (OLD AS o, NEW AS n)` at the start of a RETURNING list.
#[derive(Clone, Debug, PartialEq)]
pub struct ReturningAliases {
    /// In the order in which they are written.
    pub aliases: Vec<(ReturnedRow, Ident)>,
}

/// The versions of a changed row that RETURNING can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReturnedRow {
    /// OLD
    Old,
    /// NEW
    New,
}
