//! PostgreSQL's grammar: tokens → syntax trees.
//!
//! ```text
//!   source       the text, and positions in it
//!   lexer        text → tokens; literals: what stands between quotes; operators: where one ends
//!   keywords     what a word may name
//!   parser       a place in the tokens: looking ahead, errors, the limit of nesting
//!   names        names of columns, tables, functions, operators
//!   types        data types
//!   expr         operators by precedence
//!   primary      operands; parens: queries, rows, subscripts; call, special, sql_json: functions; window
//!   query        SELECT, VALUES, set operations and their tails; with: WITH; from: tables and joins
//!   dml          INSERT, UPDATE, DELETE; merge: MERGE
//!   template     a text without its literals: what plans are found by
//!   ast_extensions   typed nodes for the syntax that sqlparser's tree has no place for
//!   walk         visitors over the trees; clone: copies of them
//! ```
//! The parser is written by hand, top down, with one token of lookahead nearly everywhere; nothing is read twice, so its time grows with the
//! text alone. It builds sqlparser's tree, which the binder reads. `docs/decisions/0009-grammar.md` has the reasons.
//!
//! Promises: what PostgreSQL 15 parses is parsed, what it refuses is refused at the same token and in its words; nesting beyond
//! [`MAX_DEPTH`] is `54001`, however little stack there is; a long text can be cancelled.

pub mod ast_extensions;
mod call;
mod clone;
mod dml;
mod expr;
mod from;
pub mod lexer;
pub mod literals;
mod merge;
mod names;
pub(crate) mod operators;
mod parens;
mod parser;
mod primary;
mod query;
pub mod set_chain;
pub mod source;
mod special;
mod sql_json;
pub mod template;
mod types;
pub mod walk;
mod window;
mod with;

pub use clone::CloneTree;
pub use parser::Parser;
pub use source::Source;

pub(crate) use meridian_sql_types::keywords;
use sqlparser::ast::Statement;

use crate::error::{Result, SqlError, SqlState};

/// Nesting of parentheses, CASE, subqueries and the like above which a statement is refused.
pub const MAX_DEPTH: usize = 600;
/// Tokens in one statement above which it is refused.
pub const MAX_TOKENS: usize = 8_000_000;
/// Longest identifier, in bytes (PostgreSQL's NAMEDATALEN − 1).
pub const MAX_IDENTIFIER: usize = 63;

pub fn too_deep() -> SqlError {
    SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
        .hint("The statement is nested too deeply. Simplify it, for instance by replacing nested expressions by lists.")
}

impl Parser<'_> {
    /// SELECT, VALUES, TABLE, INSERT, UPDATE, DELETE or MERGE, with or without WITH.
    pub(crate) fn statement(&mut self) -> Result<Statement> {
        let with = if self.word() == "with" { Some(self.with()?) } else { None };
        match (self.word(), with) {
            ("insert", None) => Ok(Statement::Insert(self.insert()?)),
            ("update", None) => Ok(Statement::Update(self.update()?)),
            ("delete", None) => Ok(Statement::Delete(self.delete()?)),
            ("merge", None) => Ok(Statement::Merge(self.merge()?)),
            ("insert" | "update" | "delete" | "merge", with) => {
                let body = Box::new(self.modification()?);
                Ok(Statement::Query(Box::new(query::bare(with, body))))
            }
            (_, with) => Ok(Statement::Query(Box::new(self.query_after(with)?))),
        }
    }
}

#[cfg(test)]
mod tests;
