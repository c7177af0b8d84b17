//! Cursors: those that are declared with a query, OPEN, FETCH, MOVE, CLOSE, FOR over one.

use sqlparser::tokenizer::Token;

use super::Parser;
use super::control::LoopVariable;
use super::sql::{As, End};
use crate::error::{Result, SqlState};
use crate::front::variables::Named;
use crate::procedural::code::{Count, Place, Query, Receiver, SqlId, Step, Target, VariableType, Way};
use crate::types::{DataType, NO_TYPMOD};

/// A cursor that is declared with its query.
#[derive(Clone, Debug)]
pub(super) struct Bound {
    name: String,
    query: SqlId,
    scroll: Option<bool>,
    /// The variables that its arguments go into.
    arguments: Vec<usize>,
}

impl Parser<'_> {
    fn scroll(&mut self) -> Option<bool> {
        if self.accept(&["no", "scroll"]) {
            return Some(false);
        }
        self.accept(&["scroll"]).then_some(true)
    }

    /// `[[NO] SCROLL] CURSOR [(name type, …)] FOR query;`, if that comes next.
    pub(super) fn declared_cursor(&mut self, name: &str, place: Place) -> Result<bool> {
        let start = self.at;
        let scroll = self.scroll();
        if !self.accept(&["cursor"]) {
            self.at = start;
            return Ok(false);
        }
        let around = self.sight;
        self.sight = self.names.add(around, name, Named::Block);
        let mut arguments = vec![];
        if self.accept_token(&Token::LParen) {
            loop {
                let argument = self.name()?;
                let (ty, collation) = self.declared_type(true)?;
                arguments.push(self.declare(&argument, ty, false, false)?);
                if let Some(collation) = collation {
                    self.names.collate_last(collation);
                }
                if self.accept_token(&Token::RParen) {
                    break;
                }
                self.expect_token(&Token::Comma)?;
            }
        }
        if !self.accept(&["for"]) {
            self.expect(&["is"])?;
        }
        let (piece, _) = self.until(&[End::Semicolon], ";", false)?;
        let query = self.piece(piece, As::Statement)?;
        self.sight = around;
        let slot = self.declare(name, VariableType::Value(DataType::REFCURSOR, NO_TYPMOD), false, false)?;
        self.place = place;
        self.emit(Step::Named(slot));
        self.bound.insert(slot, Bound { name: name.to_owned(), query, scroll, arguments });
        Ok(true)
    }

    fn is_cursor(&self, target: &Target) -> bool {
        target.field.is_none() && matches!(self.code.variables[target.slot].ty, VariableType::Value(DataType::REFCURSOR, _))
    }

    /// Whether FOR is about a cursor.
    pub(super) fn comes_cursor(&self) -> bool {
        self.variable().is_some_and(|(target, length)| {
            self.is_cursor(&target) && (self.word_at(length) == "loop" || self.peek_at(length) == Some(&Token::LParen))
        })
    }

    /// A variable that stands for a cursor.
    fn cursor(&mut self) -> Result<usize> {
        let span = self.span();
        let Some((target, length)) = self.variable() else { return self.not_a_variable() };
        if target.field.is_some() || self.is_record(&target) || self.peek_at(length) == Some(&Token::LBracket) {
            return self.fail(SqlState::DATATYPE_MISMATCH, "cursor variable must be a simple variable", span);
        }
        if !self.is_cursor(&target) {
            let message = format!("variable \"{}\" must be of type cursor or refcursor", self.code.variables[target.slot].name);
            return self.fail(SqlState::DATATYPE_MISMATCH, message, span);
        }
        self.at += length;
        Ok(target.slot)
    }

    /// `(value, name := value, …)`: steps that give a cursor its arguments.
    fn cursor_arguments(&mut self, bound: &Bound, place: Place) -> Result<()> {
        let (name, span) = (&bound.name, self.span());
        let wrong = |parser: &Self, message: String| parser.fail(SqlState::SYNTAX_ERROR, message, span);
        match (self.accept_token(&Token::LParen), bound.arguments.is_empty()) {
            (false, true) => return Ok(()),
            (false, false) => return wrong(self, format!("cursor \"{name}\" has arguments")),
            (true, true) => return wrong(self, format!("cursor \"{name}\" has no arguments")),
            (true, false) => {}
        }
        let mut given: Vec<Option<SqlId>> = vec![None; bound.arguments.len()];
        for position in 0.. {
            let mut at = position;
            if matches!(self.peek_at(1), Some(Token::Assignment | Token::RArrow)) {
                let argument = self.name()?;
                let Some(found) = bound.arguments.iter().position(|slot| *self.code.variables[*slot].name == *argument) else {
                    return wrong(self, format!("cursor \"{name}\" has no argument named \"{argument}\""));
                };
                at = found;
                self.at += 1;
            }
            if at >= given.len() {
                return wrong(self, format!("too many arguments for cursor \"{name}\""));
            }
            if given[at].is_some() {
                let argument = &self.code.variables[bound.arguments[at]].name;
                return wrong(self, format!("value for parameter \"{argument}\" of cursor \"{name}\" specified more than once"));
            }
            let (value, end) = self.expression_until(&[End::Comma, End::Parenthesis], ",\" or \")")?;
            given[at] = Some(value);
            if end == End::Parenthesis {
                break;
            }
        }
        self.place = place;
        for (slot, value) in bound.arguments.iter().zip(given) {
            let Some(value) = value else { return wrong(self, format!("not enough arguments for cursor \"{name}\"")) };
            self.emit(Step::Assign { target: Target { slot: *slot, field: None }, value });
        }
        Ok(())
    }

    /// `OPEN cursor [(values)];` or `OPEN cursor [[NO] SCROLL] FOR {query | EXECUTE text [USING …]};`
    pub(super) fn open(&mut self) -> Result<()> {
        let place = self.here("at OPEN");
        self.at += 1;
        let cursor = self.cursor()?;
        let (query, scroll) = if let Some(bound) = self.bound.get(&cursor).cloned() {
            self.cursor_arguments(&bound, place)?;
            self.expect_token(&Token::SemiColon)?;
            (Query::Static(bound.query), bound.scroll)
        } else {
            let scroll = self.scroll();
            if !self.accept(&["for"]) {
                return self.error("syntax error, expected \"FOR\"");
            }
            (self.opened_query()?, scroll)
        };
        self.place = place;
        self.emit(Step::Open { cursor, query, scroll });
        Ok(())
    }

    fn opened_query(&mut self) -> Result<Query> {
        if !self.accept(&["execute"]) {
            let (piece, _) = self.until(&[End::Semicolon], ";", false)?;
            return self.piece(piece, As::Statement).map(Query::Static);
        }
        let (text, end) = self.expression_until(&[End::Word("using"), End::Semicolon], "USING or ;")?;
        let using = if end == End::Semicolon { vec![] } else { self.expressions(&[End::Semicolon], ", or ;")?.0 };
        Ok(Query::Dynamic(text, using))
    }

    /// `FETCH [direction {FROM | IN}] cursor INTO …;` and MOVE
    pub(super) fn fetch(&mut self) -> Result<()> {
        let moves = self.word() == "move";
        let place = self.here(if moves { "at MOVE" } else { "at FETCH" });
        let start = self.span();
        self.at += 1;
        let (way, count, several) = self.direction()?;
        let cursor = self.cursor()?;
        let into: Option<Receiver> = if moves {
            None
        } else {
            self.expect(&["into"])?;
            Some(self.receiver()?)
        };
        self.expect_token(&Token::SemiColon)?;
        if several && !moves {
            return self.fail(SqlState::FEATURE_NOT_SUPPORTED, "FETCH statement cannot return multiple rows", start);
        }
        self.place = place;
        self.emit(Step::Fetch { cursor, way, count, into });
        Ok(())
    }

    fn accepts_from(&mut self) -> bool {
        self.accept(&["from"]) || self.accept(&["in"])
    }

    /// Which way, how far, and whether that may be several rows.
    fn direction(&mut self) -> Result<(Way, Count, bool)> {
        const WORDS: [(&str, Way, i64); 5] = [
            ("next", Way::Forward, 1),
            ("prior", Way::Backward, 1),
            ("first", Way::Absolute, 1),
            ("last", Way::Absolute, -1),
            ("all", Way::Forward, i64::MAX),
        ];
        let said = WORDS.into_iter().find(|(word, ..)| self.accept(&[*word]));
        if let Some((_, way, count)) = said {
            return self.before_cursor((way, Count::Fixed(count), count == i64::MAX));
        }
        let way = match self.word() {
            "absolute" => Some(Way::Absolute),
            "relative" => Some(Way::Relative),
            "forward" => Some(Way::Forward),
            "backward" => Some(Way::Backward),
            _ => None,
        };
        self.at += usize::from(way.is_some());
        let one = matches!(way, Some(Way::Absolute | Way::Relative));
        if !one && self.accepts_from() || way.is_none() && self.variable().is_some() {
            return Ok((way.unwrap_or(Way::Forward), Count::Fixed(1), false));
        }
        if !one && self.accept(&["all"]) {
            return self.before_cursor((way.unwrap_or(Way::Forward), Count::Fixed(i64::MAX), true));
        }
        let (count, _) = self.expression_until(&[End::Word("from"), End::Word("in")], "FROM or IN")?;
        Ok((way.unwrap_or(Way::Forward), Count::Given(count), !one))
    }

    fn before_cursor<T>(&mut self, said: T) -> Result<T> {
        if self.accepts_from() { Ok(said) } else { self.error("expected FROM or IN") }
    }

    /// `CLOSE cursor;`
    pub(super) fn close(&mut self) -> Result<()> {
        let place = self.here("at CLOSE");
        self.at += 1;
        let cursor = self.cursor()?;
        self.expect_token(&Token::SemiColon)?;
        self.place = place;
        self.emit(Step::Close(cursor));
        Ok(())
    }

    /// `FOR row IN cursor [(values)] LOOP`: the row is a record of the loop's own.
    pub(super) fn cursor_loop(&mut self, start: usize, variable: LoopVariable) -> Result<usize> {
        let span = self.span();
        let cursor = self.cursor()?;
        let place = self.place_at(start, "at FOR over cursor");
        if matches!(&variable.receiver, Some(Receiver::Values(values)) if values.len() > 1) {
            return self.fail(SqlState::SYNTAX_ERROR, "cursor FOR loop must have only one target variable", variable.span);
        }
        let Some(bound) = self.bound.get(&cursor).cloned() else {
            return self.fail(SqlState::SYNTAX_ERROR, "cursor FOR loop must use a bound cursor variable", span);
        };
        self.cursor_arguments(&bound, place)?;
        self.expect(&["loop"])?;
        let into = self.declare(&variable.name, VariableType::Record, false, false)?;
        Ok(self.over(place, Step::Through { cursor, query: bound.query, scroll: bound.scroll, into }))
    }
}
