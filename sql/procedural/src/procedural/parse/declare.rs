//! DECLARE: variables, their types and first values.

use std::sync::Arc;

use sqlparser::ast;
use sqlparser::tokenizer::{Span, Token};

use super::Parser;
use super::sql::End;
use crate::error::{Result, SqlError, SqlState};
use crate::front::variables::Named;
use crate::grammar;
use crate::procedural::code::{Place, SqlId, Step, Variable, VariableType};
use crate::types::{NO_TYPMOD, own};

/// Variables of one block's text.
const VARIABLES_MAX: usize = 10_000;

/// How a type is named.
#[derive(Clone, Debug)]
pub enum Declared {
    /// As SQL names types.
    Named(ast::DataType),
    /// `table.column%TYPE`
    OfColumn(Vec<String>),
    /// `table%ROWTYPE`
    OfRow(Vec<String>),
}

/// What knows the types that a declaration names.
pub trait Types {
    /// The type. `None`: there is no such column.
    ///
    /// # Errors
    /// `42704`, `42P01`
    fn find(&self, declared: &Declared) -> Result<Option<VariableType>>;

    /// The collation of the column in `table.column%TYPE`; `None`: that of its type.
    fn column_collation(&self, _names: &[String]) -> Option<String> {
        None
    }
}

impl Parser<'_> {
    /// DECLARE and what it declares, up to BEGIN.
    pub(super) fn declarations(&mut self) -> Result<()> {
        while !matches!(self.word(), "begin") {
            if self.accept(&["declare"]) {
                continue;
            }
            if self.is(&Token::ShiftLeft) {
                let message = "block label must be placed before DECLARE, not after";
                return self.fail(SqlState::SYNTAX_ERROR, message, self.span());
            }
            self.declaration()?;
        }
        Ok(())
    }

    fn declaration(&mut self) -> Result<()> {
        let place = self.here("during statement block local variable initialization");
        let Some(name) = self.name_at(0).map(str::to_owned) else { return self.syntax_error() };
        if self.names.is_declared(self.sight, &name) {
            return self.error("duplicate declaration");
        }
        if self.names.find(self.sight, &[name.as_str()]).is_some() {
            let error = SqlError::new(SqlState::of("42712"), format!("variable \"{name}\" shadows a previously defined variable"));
            let error = self.source.at(error, self.span());
            self.code.shadowed.push(error);
        }
        self.at += 1;
        if self.accept(&["alias", "for"]) {
            return self.alias(&name);
        }
        if self.declared_cursor(&name, place)? {
            return Ok(());
        }
        let constant = self.accept(&["constant"]);
        let (ty, of_type) = self.declared_type(false)?;
        if let VariableType::Value(ty, _) = &ty
            && ty.info().is_some_and(|info| info.kind == 'p')
        {
            let message = format!("variable \"{name}\" has pseudo-type {}", ty.name());
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let mut collation = if self.accept(&["collate"]) { Some(self.name()?) } else { None };
        while collation.is_some() && self.accept_token(&Token::Period) {
            collation = Some(self.name()?);
        }
        if let (VariableType::Value(ty, _), Some(_)) = (&ty, &collation)
            && !ty.is_collatable()
        {
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, format!("collations are not supported by type {}", ty.name())));
        }
        let span = self.span();
        let not_null = self.accept(&["not", "null"]);
        let value = if self.accept_token(&Token::SemiColon) {
            None
        } else if self.assignment_sign() || self.accept(&["default"]) {
            Some(self.expression(End::Semicolon, ";")?)
        } else {
            return self.syntax_error();
        };
        if not_null && value.is_none() {
            let message = format!("variable \"{name}\" must have a default value, since it's declared NOT NULL");
            return self.fail(SqlState::NULL_VALUE_NOT_ALLOWED, message, span);
        }
        let slot = self.declare(&name, ty, constant, not_null)?;
        if let Some(collation) = collation.or(of_type) {
            self.names.collate_last(collation);
        }
        self.first_value(slot, value, place);
        Ok(())
    }

    fn first_value(&mut self, slot: usize, value: Option<SqlId>, place: Place) {
        self.place = place;
        self.emit(Step::Declare { slot, value });
    }

    /// `name ALIAS FOR variable;`
    fn alias(&mut self, name: &str) -> Result<()> {
        let (span, known) = (self.span(), self.variable());
        let Some((target, length)) = known.filter(|(target, _)| target.field.is_none()) else {
            let named = self.source.slice(span).to_owned();
            return self.fail(SqlState::UNDEFINED_OBJECT, format!("variable \"{named}\" does not exist"), span);
        };
        self.at += length;
        let has_fields = self.is_record(&target);
        self.sight = self.names.add(self.sight, name, Named::Variable(target.slot, has_fields));
        self.expect_token(&Token::SemiColon)
    }

    /// One more variable, in sight from here on.
    pub(super) fn declare(&mut self, name: &str, ty: VariableType, constant: bool, not_null: bool) -> Result<usize> {
        let slot = self.code.variables.len();
        if slot >= VARIABLES_MAX {
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("a block has more than {VARIABLES_MAX} variables")));
        }
        let has_fields = !matches!(ty, VariableType::Value(..));
        self.code.variables.push(Variable { name: Arc::from(name), ty, constant, not_null });
        self.sight = self.names.add(self.sight, name, Named::Variable(slot, has_fields));
        Ok(slot)
    }

    /// A type, and the collation that `%TYPE` takes along. `listed`: it stands in a list in parentheses, and ends there too.
    pub(super) fn declared_type(&mut self, listed: bool) -> Result<(VariableType, Option<String>)> {
        let start = self.at;
        if let Some((ty, collation)) = self.type_of_something()? {
            let is_collatable = matches!(ty, VariableType::Value(ty, _) if ty.is_collatable());
            return Ok((ty, collation.filter(|_| is_collatable)));
        }
        self.at = start;
        Ok((self.named_type(listed)?, None))
    }

    fn named_type(&mut self, listed: bool) -> Result<VariableType> {
        let start = self.at;
        let mut depth = 0usize;
        loop {
            match self.peek() {
                None if depth > 0 => return self.error("mismatched parentheses"),
                None => return self.error("incomplete data type declaration"),
                Some(Token::SemiColon | Token::Assignment | Token::Eq) => break,
                Some(Token::Comma | Token::RParen) if listed && depth == 0 => break,
                Some(Token::LParen) => depth += 1,
                Some(Token::RParen) => depth = depth.saturating_sub(1),
                _ if matches!(self.word(), "collate" | "not" | "default") => break,
                _ => {}
            }
            self.at += 1;
        }
        if self.at == start {
            return self.error("missing data type declaration");
        }
        let (source, tokens) = (self.source, self.tokens[start..self.at].to_vec());
        if let [only] = &tokens[..]
            && matches!(&only.token, Token::Word(word) if word.value == "record")
        {
            return Ok(VariableType::Record);
        }
        let mut parser = grammar::Parser::new(source, &tokens, 0);
        let ty = parser.data_type()?;
        if parser.at < tokens.len() {
            return Err(source.syntax_error(tokens.get(parser.at)));
        }
        let found = self.types.find(&Declared::Named(ty)).map_err(|error| source.at(error, tokens[0].span))?;
        found.ok_or_else(|| source.syntax_error(tokens.first()))
    }

    /// `x%TYPE`, `t.c%TYPE`, `t%ROWTYPE`; `None`: it is none of them.
    fn type_of_something(&mut self) -> Result<Option<(VariableType, Option<String>)>> {
        let mut names = vec![];
        loop {
            let Some(Token::Word(sqlparser::tokenizer::Word { value: name, .. }) | Token::Placeholder(name)) = self.peek() else {
                return Ok(None);
            };
            names.push(name.clone());
            self.at += 1;
            if !self.accept_token(&Token::Period) {
                break;
            }
        }
        let sign = self.at;
        if !self.accept_token(&Token::Mod) {
            return Ok(None);
        }
        let span = Span { start: self.source_start(sign), end: self.source_start(sign) };
        let found = if self.accept(&["rowtype"]) {
            self.types.find(&Declared::OfRow(names)).map_err(|error| self.source.at(error, span))?.map(|ty| (ty, None))
        } else if self.accept(&["type"]) {
            match self.type_of_variable(&names) {
                Some(ty) => Some(ty),
                None => self.types.find(&Declared::OfColumn(names.clone()))?.map(|ty| (ty, self.types.column_collation(&names))),
            }
        } else {
            None
        };
        match found {
            Some(ty) => Ok(Some(ty)),
            None => {
                self.at = sign;
                self.syntax_error()
            }
        }
    }

    fn source_start(&self, at: usize) -> sqlparser::tokenizer::Location {
        self.token(at).map_or(Span::empty().start, |token| token.span.start)
    }

    fn type_of_variable(&self, names: &[String]) -> Option<(VariableType, Option<String>)> {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let (slot, taken) = self.names.find(self.sight, &names)?;
        match (&self.code.variables[slot].ty, names.get(taken)) {
            (ty, None) => Some((ty.clone(), self.names.collation(slot).map(str::to_owned))),
            (VariableType::Row(fields, row), Some(name)) => {
                let field = fields.iter().find(|field| field.name == **name)?;
                Some((VariableType::Value(field.ty, field.typmod), row.and_then(|row| own::field_collation(row, name))))
            }
            _ => None,
        }
    }

    /// A variable that only the block itself uses, such as the counter of a loop.
    pub(super) fn own_variable(&mut self, name: &str, ty: crate::types::DataType) -> Result<usize> {
        self.declare(name, VariableType::Value(ty, NO_TYPMOD), false, false)
    }
}
