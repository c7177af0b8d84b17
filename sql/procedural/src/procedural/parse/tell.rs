//! RAISE, ASSERT, GET DIAGNOSTICS; PERFORM and EXECUTE.

use sqlparser::tokenizer::Token;

use super::Parser;
use super::sql::{As, End};
use crate::error::{Result, SqlError, SqlState};
use crate::procedural::code::{Diagnostic, IntoClause, Level, Raise, RaiseOption, Step};
use crate::procedural::conditions;

/// How many values a format of RAISE asks for: `%%` is a percent sign.
pub(in crate::procedural) fn placeholders(format: &str) -> usize {
    format.replace("%%", "").matches('%').count()
}

impl Parser<'_> {
    pub(super) fn perform(&mut self) -> Result<()> {
        let place = self.here("at PERFORM");
        let (piece, _) = self.until(&[End::Semicolon], ";", false)?;
        if piece.len() == 1 {
            self.at -= 1;
            return self.syntax_error();
        }
        let sql = self.piece(piece, As::Perform)?;
        self.place = place;
        self.emit(Step::Perform(sql));
        Ok(())
    }

    /// `EXECUTE text [INTO …] [USING …];`, the clauses in any order
    pub(super) fn execute(&mut self) -> Result<()> {
        let place = self.here("at EXECUTE");
        self.at += 1;
        let (text, mut end) = self.expression_until(&[End::Word("into"), End::Word("using"), End::Semicolon], "INTO or USING or ;")?;
        let (mut using, mut into): (Vec<_>, Option<IntoClause>) = (vec![], None);
        while end != End::Semicolon {
            if end == End::Word("into") && into.is_none() {
                into = Some(self.clause_of_into()?);
                end = match self.peek() {
                    Some(Token::SemiColon) => End::Semicolon,
                    _ if self.word() == "using" => End::Word("using"),
                    _ => return self.syntax_error(),
                };
                self.at += 1;
            } else if end == End::Word("using") && using.is_empty() {
                (using, end) = self.expressions(&[End::Semicolon, End::Word("into")], ", or ; or INTO")?;
            } else {
                self.at -= 1;
                return self.syntax_error();
            }
        }
        self.place = place;
        self.emit(Step::Execute { text, using, into });
        Ok(())
    }

    /// `RAISE [level] [format, values | condition | SQLSTATE code] [USING option = value, …];`
    pub(super) fn raise(&mut self) -> Result<()> {
        let place = self.here("at RAISE");
        self.at += 1;
        let mut raise = Raise { level: Level::Exception, condition: None, message: None, parameters: vec![], options: vec![] };
        if !self.accept_token(&Token::SemiColon) {
            let level = match self.word() {
                "exception" => Some(Level::Exception),
                "warning" => Some(Level::Warning),
                "notice" => Some(Level::Notice),
                "info" => Some(Level::Info),
                "log" => Some(Level::Log),
                "debug" => Some(Level::Debug),
                _ => None,
            };
            if let Some(level) = level {
                raise.level = level;
                self.at += 1;
            }
            if self.peek().is_none() {
                return self.error("unexpected end of function definition");
            }
            self.what_is_raised(&mut raise)?;
        }
        if let Some(message) = &raise.message {
            let (wanted, given) = (placeholders(message), raise.parameters.len());
            if wanted != given {
                let much = if wanted < given { "many" } else { "few" };
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("too {much} parameters specified for RAISE")));
            }
        }
        self.place = place;
        self.emit(Step::Raise(Box::new(raise)));
        Ok(())
    }

    fn what_is_raised(&mut self, raise: &mut Raise) -> Result<()> {
        let mut options = self.accept(&["using"]);
        if !options {
            if let Some(message) = self.string() {
                raise.message = Some(message);
                if self.accept_token(&Token::Comma) {
                    let (parameters, end) = self.expressions(&[End::Semicolon, End::Word("using")], ", or ; or USING")?;
                    raise.parameters = parameters;
                    if end == End::Semicolon {
                        return Ok(());
                    }
                    options = true;
                }
            } else if self.accept(&["sqlstate"]) {
                raise.condition = Some(self.code_literal()?.to_string());
            } else {
                let name = self.name()?;
                conditions::state(&name)?;
                raise.condition = Some(name);
            }
            options = options || self.accept(&["using"]);
        }
        if options { self.raise_options(raise) } else { self.expect_token(&Token::SemiColon) }
    }

    fn raise_options(&mut self, raise: &mut Raise) -> Result<()> {
        loop {
            if self.peek().is_none() {
                return self.error("unexpected end of function definition");
            }
            let Some(option) = RaiseOption::named(self.word()) else { return self.error("unrecognized RAISE statement option") };
            self.at += 1;
            if !self.assignment_sign() {
                return self.error("syntax error, expected \"=\"");
            }
            let (value, end) = self.expression_until(&[End::Comma, End::Semicolon], ", or ;")?;
            raise.options.push((option, value));
            if end == End::Semicolon {
                return Ok(());
            }
        }
    }

    /// `ASSERT condition [, message];`
    pub(super) fn assert(&mut self) -> Result<()> {
        let place = self.here("at ASSERT");
        self.at += 1;
        let (condition, end) = self.expression_until(&[End::Comma, End::Semicolon], ", or ;")?;
        let message = if end == End::Comma { Some(self.expression(End::Semicolon, ";")?) } else { None };
        self.place = place;
        self.emit(Step::Assert { condition, message });
        Ok(())
    }

    /// `GET [CURRENT | STACKED] DIAGNOSTICS variable = item, …;`
    pub(super) fn diagnose(&mut self) -> Result<()> {
        let start = self.span();
        self.at += 1;
        let stacked = self.accept(&["stacked"]);
        if !stacked {
            self.accept(&["current"]);
        }
        self.place = self.place_at(self.at - 1, if stacked { "at GET STACKED DIAGNOSTICS" } else { "at GET DIAGNOSTICS" });
        let place = self.place;
        self.expect(&["diagnostics"])?;
        let mut items = vec![];
        loop {
            let span = self.span();
            let target = self.target()?;
            if self.is_record(&target) || self.is(&Token::LBracket) {
                let name = self.source.slice(span).to_owned();
                return self.fail(SqlState::SYNTAX_ERROR, format!("\"{name}\" is not a scalar variable"), span);
            }
            if !self.assignment_sign() {
                return self.syntax_error();
            }
            let Some(item) = Diagnostic::named(self.word()) else { return self.error("unrecognized GET DIAGNOSTICS item") };
            self.at += 1;
            items.push((target, item));
            if !self.accept_token(&Token::Comma) {
                break;
            }
        }
        self.expect_token(&Token::SemiColon)?;
        for (_, item) in &items {
            item.check(stacked).map_err(|error| self.source.at(error, start))?;
        }
        self.place = place;
        self.emit(Step::Diagnose { stacked, items });
        Ok(())
    }
}
