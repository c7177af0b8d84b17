//! Text of a block → [`Code`], in one pass.
//!
//! ```text
//!   tokens     looking ahead, errors and lines
//!   sql        pieces of SQL, variables as targets
//!   declare    DECLARE
//!   cursor     cursors: declared with a query, OPEN, FETCH, CLOSE, FOR over one
//!   control    IF, CASE, loops, EXIT, RETURN
//!   routine    parameters, results, CALL
//!   tell       RAISE, ASSERT, GET DIAGNOSTICS, EXECUTE
//! ```
//! The grammar is PL/pgSQL's, with its words for what is wrong. A step that jumps forward is patched when its goal is known.

mod control;
mod cursor;
mod declare;
mod routine;
mod sql;
mod tell;
#[cfg(test)]
mod tests;
mod tokens;

use std::collections::BTreeMap;
use std::sync::Arc;

use sqlparser::tokenizer::{Token, TokenWithSpan};

pub use declare::{Declared, Types};

use cursor::Bound;

use super::code::{Code, Handlers, Options, Place, Sql, Step, slot};
use super::conditions::{Condition, conditions};
use super::signature::Header;
use crate::error::{Result, SqlError, SqlState};
use crate::front::variables::{Conflict, Named, Names, Sight};
use crate::front::{Source, too_deep};
use crate::grammar::lexer;
use crate::types::DataType;

/// Statements within statements.
const NESTING_MAX: usize = 500;
/// Stack that is left when a nested statement gets a new piece, and the size of a piece.
const RED_ZONE: usize = 256 << 10;
const STACK: usize = 2 << 20;

/// A block or loop around the present place.
struct Scope {
    label: Option<String>,
    is_loop: bool,
    /// Entries on the machine's stack outside of it, and within.
    outside: usize,
    inside: usize,
    /// Where CONTINUE goes on.
    again: usize,
    /// Steps that leave for its end.
    exits: Vec<usize>,
}

/// What reads a block.
pub(super) struct Parser<'a> {
    source: &'a Source,
    tokens: Vec<TokenWithSpan>,
    at: usize,
    /// Characters of the text.
    length: u32,
    lines: Vec<usize>,
    types: &'a dyn Types,
    code: Code,
    sql: Vec<Sql>,
    names: Names,
    sight: Sight,
    /// Cursors that are declared with a query, by variable.
    bound: BTreeMap<usize, Bound>,
    scopes: Vec<Scope>,
    depth: usize,
    nesting: usize,
    place: Place,
}

/// Compiles the text of a DO block. `name`: what it is called, as the label of its outermost block. `options`: unless it says something else.
///
/// # Errors
/// As PL/pgSQL has them, with positions in `source`.
pub fn compile(source: &Source, name: &str, types: &dyn Types, options: Options) -> std::result::Result<(Code, Vec<Sql>), Failure> {
    compile_text(source, name, None, types, options)
}

/// Compiles the body of a routine.
///
/// # Errors
/// As [`compile`].
pub fn compile_routine(
    source: &Source,
    header: &Header,
    types: &dyn Types,
    options: Options,
) -> std::result::Result<(Code, Vec<Sql>), Failure> {
    compile_text(source, &header.name, Some(header), types, options)
}

fn compile_text(
    source: &Source,
    name: &str,
    header: Option<&Header>,
    types: &dyn Types,
    options: Options,
) -> std::result::Result<(Code, Vec<Sql>), Failure> {
    let tokens = lexer::tokens(source, &mut Vec::new()).map_err(|error| Failure { error, line: 1 })?;
    let mut parser = Parser {
        source,
        tokens,
        at: 0,
        length: source.text().chars().count() as u32,
        lines: tokens::lines(source.text()),
        types,
        code: Code { options, ..Code::default() },
        sql: vec![],
        names: Names::default(),
        sight: Sight::default(),
        bound: BTreeMap::new(),
        scopes: vec![],
        depth: 0,
        nesting: 0,
        place: Place::default(),
    };
    match parser.whole(name, header) {
        Ok(()) => Ok((parser.code, parser.sql)),
        Err(error) => Err(Failure { error, line: parser.here("").line }),
    }
}

/// Why a block does not compile, and in which line.
#[derive(Debug)]
pub struct Failure {
    /// The error.
    pub error: SqlError,
    /// The line that had been reached.
    pub line: u32,
}

impl Parser<'_> {
    fn whole(&mut self, name: &str, header: Option<&Header>) -> Result<()> {
        self.sight = self.names.add(self.sight, name, Named::Block);
        header.and_then(|header| header.collation.clone()).into_iter().for_each(|collation| self.names.collate_last(collation));
        let found = self.own_variable("found", DataType::BOOL)?;
        debug_assert_eq!(found, slot::FOUND);
        header.into_iter().try_for_each(|header| self.parameters(header))?;
        self.options()?;
        let label = self.label()?;
        if !matches!(self.word(), "declare" | "begin") {
            return self.syntax_error();
        }
        self.block(label)?;
        self.accept_token(&Token::SemiColon);
        if self.peek().is_some() {
            return self.syntax_error();
        }
        self.implicit_return();
        self.emit(Step::Return);
        self.code.names = Arc::new(std::mem::take(&mut self.names));
        Ok(())
    }

    /// `#variable_conflict use_column` and its like.
    fn options(&mut self) -> Result<()> {
        while self.accept_token(&Token::Sharp) {
            if self.accept(&["variable_conflict"]) {
                self.code.options.conflict = match self.word() {
                    "error" => Conflict::Error,
                    "use_variable" => Conflict::Variable,
                    "use_column" => Conflict::Column,
                    _ => return self.syntax_error(),
                };
            } else if self.accept(&["print_strict_params"]) {
                self.code.options.shows_parameters = match self.word() {
                    "on" => true,
                    "off" => false,
                    _ => return self.syntax_error(),
                };
            } else if !self.accept(&["option"]) || self.word() != "dump" {
                return self.syntax_error();
            }
            self.at += 1;
        }
        Ok(())
    }

    pub(super) fn emit(&mut self, step: Step) -> usize {
        self.code.steps.push(step);
        self.code.places.push(self.place);
        self.code.steps.len() - 1
    }

    fn next_step(&self) -> usize {
        self.code.steps.len()
    }

    /// The goal of steps that jump is the next one.
    fn lands_here(&mut self, steps: impl IntoIterator<Item = usize>) {
        let here = self.next_step();
        for at in steps {
            match &mut self.code.steps[at] {
                Step::Jump(to) | Step::Unless { to, .. } | Step::Leave { to, .. } | Step::Next { end: to } => *to = here,
                _ => {}
            }
        }
    }

    /// `<<label>>`
    fn label(&mut self) -> Result<Option<String>> {
        if !self.accept_token(&Token::ShiftLeft) {
            return Ok(None);
        }
        let label = self.name()?;
        self.expect_token(&Token::ShiftRight)?;
        Ok(Some(label))
    }

    /// The label after END, which must be that of the beginning.
    fn end_label(&mut self, label: Option<&str>) -> Result<()> {
        let Some(end) = self.name_at(0).map(str::to_owned) else { return Ok(()) };
        let message = match label {
            Some(label) if label == end => {
                self.at += 1;
                return Ok(());
            }
            Some(label) => format!("end label \"{end}\" differs from block's label \"{label}\""),
            None => format!("end label \"{end}\" specified for unlabeled block"),
        };
        self.fail(SqlState::SYNTAX_ERROR, message, self.span())
    }

    fn enter(&mut self, label: Option<String>, is_loop: bool, outside: usize, again: usize) {
        self.scopes.push(Scope { label, is_loop, outside, inside: self.depth, again, exits: vec![] });
    }

    /// `[DECLARE …] BEGIN … [EXCEPTION …] END [label]`
    fn block(&mut self, label: Option<String>) -> Result<()> {
        let around = self.sight;
        self.sight = self.names.add(around, label.as_deref().unwrap_or_default(), Named::Block);
        if self.accept(&["declare"]) {
            self.declarations()?;
        }
        let entry = self.here("during statement block entry");
        let exit = Place { doing: "during statement block exit", ..entry };
        self.expect(&["begin"])?;
        let outside = self.depth;
        self.place = entry;
        let guard = self.emit(Step::Guard(Box::default()));
        self.depth += 1;
        self.enter(label.clone(), false, outside, 0);
        self.statements(&["end", "exception"])?;
        self.place = exit;
        let mut ends = vec![self.emit(Step::Leave { depth: outside, to: 0 })];
        if self.accept(&["exception"]) {
            let handlers = self.handlers(outside, &mut ends)?;
            self.code.steps[guard] = Step::Guard(Box::new(handlers));
        }
        self.expect(&["end"])?;
        self.end_label(label.as_deref())?;
        ends.extend(self.scopes.pop().map(|scope| scope.exits).unwrap_or_default());
        self.lands_here(ends);
        self.depth = outside;
        self.sight = around;
        Ok(())
    }

    /// `WHEN condition [OR condition] THEN statements`, one or more.
    fn handlers(&mut self, outside: usize, ends: &mut Vec<usize>) -> Result<Handlers> {
        let state = self.own_variable("sqlstate", DataType::TEXT)?;
        let message = self.own_variable("sqlerrm", DataType::TEXT)?;
        for own in [state, message] {
            self.code.variables[own].constant = true;
        }
        let mut list = vec![];
        self.expect(&["when"])?;
        loop {
            let mut caught = self.condition()?;
            while self.accept(&["or"]) {
                caught.extend(self.condition()?);
            }
            self.expect(&["then"])?;
            list.push((caught, self.next_step()));
            self.statements(&["end", "when"])?;
            ends.push(self.emit(Step::Leave { depth: outside, to: 0 }));
            if !self.accept(&["when"]) {
                return Ok(Handlers { state, message, list });
            }
        }
    }

    fn condition(&mut self) -> Result<Vec<Condition>> {
        let name = self.name()?;
        if name != "sqlstate" {
            return conditions(&name);
        }
        Ok(vec![Condition::State(self.code_literal()?)])
    }

    /// The string after SQLSTATE.
    fn code_literal(&mut self) -> Result<SqlState> {
        let Some(code) = self.string() else { return self.syntax_error() };
        match SqlState::parse(&code) {
            Some(state) => Ok(state),
            None => {
                self.at -= 1;
                self.error("invalid SQLSTATE code")
            }
        }
    }

    /// Statements up to a word that belongs to what is around them.
    fn statements(&mut self, ends: &[&str]) -> Result<()> {
        while !ends.contains(&self.word()) {
            self.nesting += 1;
            if self.nesting > NESTING_MAX {
                return Err(too_deep());
            }
            stacker::maybe_grow(RED_ZONE, STACK, || self.statement())?;
            self.nesting -= 1;
        }
        Ok(())
    }

    fn statement(&mut self) -> Result<()> {
        if matches!(self.peek_at(1), Some(Token::Assignment | Token::Eq | Token::LBracket | Token::Period))
            && self.name_at(0).is_some()
            && (self.word() != "return" || matches!(self.peek_at(1), Some(Token::Assignment | Token::Eq)))
        {
            return self.assignment();
        }
        let label = self.label()?;
        match self.word() {
            "declare" | "begin" => {
                self.block(label)?;
                return self.expect_token(&Token::SemiColon);
            }
            "loop" | "while" | "for" | "foreach" => return self.a_loop(label),
            _ if label.is_some() => return self.syntax_error(),
            _ => {}
        }
        match self.word() {
            "if" => self.branches(),
            "case" => self.cases(),
            "exit" | "continue" => self.leave(),
            "return" => match self.code.signature.clone() {
                Some(signature) => self.return_from(&signature),
                None => self.give_back(),
            },
            "call" => self.call(),
            "raise" => self.raise(),
            "assert" => self.assert(),
            "perform" => self.perform(),
            "execute" => self.execute(),
            "get" => self.diagnose(),
            "commit" | "rollback" => self.end_transaction(),
            "null" => {
                self.at += 1;
                self.expect_token(&Token::SemiColon)
            }
            "open" => self.open(),
            "fetch" | "move" => self.fetch(),
            "close" => self.close(),
            _ if self.name_at(0).is_some() => {
                self.place = self.here("at SQL statement");
                let (sql, into) = self.sql_statement()?;
                self.emit(Step::Run { sql, into });
                Ok(())
            }
            _ => self.syntax_error(),
        }
    }

    /// `a := …;`, `r.f = …;`, `a[1] := …;`
    fn assignment(&mut self) -> Result<()> {
        let (start, place) = (self.at, self.here("at assignment"));
        let Some((target, length)) = self.variable() else { return self.not_a_variable() };
        self.check_assignable(&target, self.span())?;
        let is_whole = matches!(self.peek_at(length), Some(Token::Assignment | Token::Eq));
        let value = if is_whole {
            self.at += length + 1;
            if let Some(from) = self.other_record(&target) {
                self.place = place;
                self.emit(Step::Copy { slot: target.slot, from });
                return Ok(());
            }
            let value = self.expression(sql::End::Semicolon, ";")?;
            let tokens = self.tokens[start..self.at - 1].to_vec();
            self.is_assignment(value, &tokens);
            value
        } else {
            self.partial_assignment()?
        };
        self.place = place;
        self.emit(Step::Assign { target, value });
        Ok(())
    }

    /// The record that is assigned to a record, if the value is nothing but its name.
    fn other_record(&mut self, target: &super::code::Target) -> Option<usize> {
        let (other, length) = self.variable()?;
        let alone = self.peek_at(length) == Some(&Token::SemiColon);
        if !alone || !self.is_record(target) || !self.is_record(&other) {
            return None;
        }
        self.at += length + 1;
        Some(other.slot)
    }
}
