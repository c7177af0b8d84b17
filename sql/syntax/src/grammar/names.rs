//! Names: PostgreSQL's `ColId`, `ColLabel`, `type_function_name`, qualified names, operators' names.

use sqlparser::ast::{Ident, ObjectName, ObjectNamePart};
use sqlparser::tokenizer::Token;

use super::keywords::{Class, class};
use super::operators;
use super::parser::Parser;
use crate::error::Result;

impl Parser<'_> {
    /// The class of the word `n` tokens ahead; quoted words are free. `None`: no word.
    pub(crate) fn class_at(&self, n: usize) -> Option<Class> {
        match self.peek_at(n) {
            Some(Token::Word(w)) => Some(if w.quote_style.is_some() { Class::Free } else { class(&w.value) }),
            _ => None,
        }
    }

    /// Whether the word `n` tokens ahead can name a column or table.
    pub(crate) fn is_name_at(&self, n: usize) -> bool {
        matches!(self.class_at(n), Some(Class::Free | Class::Column))
    }

    fn take_ident(&mut self) -> Result<Ident> {
        match self.tokens.get(self.at) {
            Some(token) => match &token.token {
                Token::Word(w) => {
                    self.at += 1;
                    Ok(Ident { value: w.value.clone(), quote_style: w.quote_style, span: token.span })
                }
                _ => self.error(),
            },
            None => self.error(),
        }
    }

    /// The name of a column, table, alias, …
    pub(crate) fn name(&mut self) -> Result<Ident> {
        if self.is_name_at(0) { self.take_ident() } else { self.error() }
    }

    /// Any word at all: after AS, and after a dot.
    pub(crate) fn label(&mut self) -> Result<Ident> {
        self.take_ident()
    }

    /// The name of a function or type.
    pub(crate) fn function_name(&mut self) -> Result<Ident> {
        if matches!(self.class_at(0), Some(Class::Free | Class::TypeOrFunction)) { self.take_ident() } else { self.error() }
    }

    /// `(a, b, …)`
    pub(crate) fn names_in_parens(&mut self) -> Result<Vec<Ident>> {
        self.parens(Self::name)
    }

    /// `a`, `s.a`, `d.s.a`
    pub(crate) fn qualified_name(&mut self) -> Result<ObjectName> {
        let mut parts = vec![ObjectNamePart::Identifier(self.name()?)];
        while self.accept_token(&Token::Period) {
            parts.push(ObjectNamePart::Identifier(self.label()?));
        }
        Ok(ObjectName(parts))
    }

    /// `+`, or within `OPERATOR( … )` also `schema.+`: the parts of its name.
    pub(crate) fn operator_name(&mut self) -> Result<Vec<String>> {
        let mut parts = Vec::new();
        while matches!(self.peek_at(1), Some(Token::Period)) {
            parts.push(self.name()?.value);
            self.at += 1;
        }
        match self.peek().and_then(operators::name) {
            Some(name) => {
                self.at += 1;
                parts.push(name.to_owned());
                Ok(parts)
            }
            None => self.error(),
        }
    }

    /// `OPERATOR(schema.+)`, whose first word has been seen.
    pub(crate) fn qualified_operator(&mut self) -> Result<Vec<String>> {
        self.expect(&["operator"])?;
        self.expect_token(&Token::LParen)?;
        let parts = self.operator_name()?;
        self.expect_token(&Token::RParen)?;
        Ok(parts)
    }
}

pub(super) fn object(ident: Ident) -> ObjectName {
    ObjectName(vec![ObjectNamePart::Identifier(ident)])
}

pub(super) fn object_of(idents: Vec<Ident>) -> ObjectName {
    ObjectName(idents.into_iter().map(ObjectNamePart::Identifier).collect())
}
