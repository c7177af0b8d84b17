//! What decides where to go on: IF, CASE, loops, EXIT and CONTINUE, RETURN, COMMIT and ROLLBACK.

use sqlparser::tokenizer::Token;

use super::Parser;
use super::sql::{As, End};
use crate::error::{Result, SqlState};
use crate::front::variables::Named;
use crate::procedural::code::{Place, Query, Receiver, Step, Target};
use crate::types::DataType;

/// What stands between FOR and IN.
pub(super) struct LoopVariable {
    pub name: String,
    pub span: sqlparser::tokenizer::Span,
    /// Variables that there are already.
    pub receiver: Option<Receiver>,
}

impl Parser<'_> {
    /// `IF … THEN … ELSIF … THEN … ELSE … END IF;`
    pub(super) fn branches(&mut self) -> Result<()> {
        let place = self.here("at IF");
        let mut ends = vec![];
        self.at += 1;
        loop {
            let condition = self.expression(End::Word("then"), "THEN")?;
            self.place = place;
            let unless = self.emit(Step::Unless { condition, to: 0 });
            self.statements(&["elsif", "elseif", "else", "end"])?;
            ends.push(self.emit(Step::Jump(0)));
            self.lands_here([unless]);
            if !self.accept(&["elsif"]) && !self.accept(&["elseif"]) {
                break;
            }
        }
        if self.accept(&["else"]) {
            self.statements(&["end"])?;
        }
        self.expect(&["end", "if"])?;
        self.lands_here(ends);
        self.expect_token(&Token::SemiColon)
    }

    /// `CASE [value] WHEN … THEN … ELSE … END CASE;`
    pub(super) fn cases(&mut self) -> Result<()> {
        let (place, around) = (self.here("at CASE"), self.sight);
        let mut ends = vec![];
        self.at += 1;
        let compared = if self.accept(&["when"]) {
            None
        } else {
            let value = self.expression(End::Word("when"), "WHEN")?;
            let name = format!("__Case__Variable_{}__", self.code.variables.len());
            let slot = self.own_variable(&name, DataType::INT4)?;
            self.place = place;
            self.emit(Step::Compare { value, slot });
            Some(name)
        };
        loop {
            let (piece, _) = self.until(&[End::Word("then")], "THEN", true)?;
            let condition = match &compared {
                Some(name) => self.branch(piece, name)?,
                None => self.piece(piece, As::Expression)?,
            };
            self.place = place;
            let unless = self.emit(Step::Unless { condition, to: 0 });
            self.statements(&["when", "else", "end"])?;
            ends.push(self.emit(Step::Jump(0)));
            self.lands_here([unless]);
            if !self.accept(&["when"]) {
                break;
            }
        }
        if self.accept(&["else"]) {
            self.statements(&["end"])?;
        } else {
            self.place = place;
            self.emit(Step::NoCase);
        }
        self.expect(&["end", "case"])?;
        self.lands_here(ends);
        self.sight = around;
        self.expect_token(&Token::SemiColon)
    }

    pub(super) fn a_loop(&mut self, label: Option<String>) -> Result<()> {
        let around = self.sight;
        self.sight = self.names.add(around, label.as_deref().unwrap_or_default(), Named::Loop);
        let outside = self.depth;
        let (start, kind) = (self.at, self.word().to_owned());
        self.at += 1;
        let first = match kind.as_str() {
            "loop" => {
                self.place = self.place_at(start, "at LOOP");
                None
            }
            "while" => {
                let place = self.place_at(start, "at WHILE");
                let condition = self.expression(End::Word("loop"), "LOOP")?;
                self.place = place;
                Some(self.emit(Step::Unless { condition, to: 0 }))
            }
            "for" => Some(self.for_loop(start)?),
            _ => Some(self.foreach_loop(start)?),
        };
        // A loop without a head begins with its body.
        let (again, head) = (first.unwrap_or(self.next_step()), self.place);
        self.enter(label.clone(), true, outside, again);
        self.statements(&["end"])?;
        self.place = head;
        self.emit(Step::Jump(again));
        self.expect(&["end", "loop"])?;
        self.end_label(label.as_deref())?;
        let exits = self.scopes.pop().map(|scope| scope.exits).unwrap_or_default();
        self.lands_here(exits.into_iter().chain(first));
        self.depth = outside;
        self.sight = around;
        self.expect_token(&Token::SemiColon)
    }

    /// The step that begins a loop over something, and the one that every round begins with.
    pub(super) fn over(&mut self, place: Place, step: Step) -> usize {
        self.place = place;
        self.emit(step);
        self.depth += 1;
        self.emit(Step::Next { end: 0 })
    }

    fn loop_variable(&mut self) -> Result<LoopVariable> {
        let (span, name) = (self.span(), self.name_at(0).map(str::to_owned));
        let Some(name) = name else { return self.syntax_error() };
        let receiver = match self.variable() {
            Some((target, length)) if !self.is_record(&target) && self.peek_at(length) != Some(&Token::Comma) => {
                self.at += length;
                Some(Receiver::Values(vec![target]))
            }
            Some(_) => Some(self.receiver()?),
            None if matches!(self.peek_at(1), Some(Token::Comma | Token::Period)) => return self.not_a_variable(),
            None => {
                self.at += 1;
                None
            }
        };
        Ok(LoopVariable { name, span, receiver })
    }

    fn for_loop(&mut self, start: usize) -> Result<usize> {
        let variable = self.loop_variable()?;
        self.expect(&["in"])?;
        if self.accept(&["execute"]) {
            let (text, end) = self.expression_until(&[End::Word("loop"), End::Word("using")], "LOOP or USING")?;
            let using = match end {
                End::Word("using") => self.expressions(&[End::Word("loop")], ", or LOOP")?.0,
                _ => vec![],
            };
            let into = self.rows_into(variable, SqlState::DATATYPE_MISMATCH)?;
            let place = self.place_at(start, "at FOR over EXECUTE statement");
            return Ok(self.over(place, Step::Rows { query: Query::Dynamic(text, using), into }));
        }
        if self.comes_cursor() {
            return self.cursor_loop(start, variable);
        }
        let reversed = self.span();
        let reverse = self.accept(&["reverse"]);
        let (piece, end) = self.until(&[End::Range, End::Word("loop")], "LOOP", true)?;
        if end == End::Range {
            let from = self.piece(piece, As::Expression)?;
            return self.counting(start, variable, from, reverse);
        }
        if reverse {
            return self.fail(SqlState::SYNTAX_ERROR, "cannot specify REVERSE in query FOR loop", reversed);
        }
        let query = Query::Static(self.piece(piece, As::Statement)?);
        let into = self.rows_into(variable, SqlState::SYNTAX_ERROR)?;
        let place = self.place_at(start, "at FOR over SELECT rows");
        Ok(self.over(place, Step::Rows { query, into }))
    }

    fn counting(&mut self, start: usize, variable: LoopVariable, from: crate::procedural::code::SqlId, reverse: bool) -> Result<usize> {
        let (to, end) = self.expression_until(&[End::Word("loop"), End::Word("by")], "LOOP")?;
        let by = if end == End::Word("by") { Some(self.expression(End::Word("loop"), "LOOP")?) } else { None };
        if matches!(&variable.receiver, Some(Receiver::Values(values)) if values.len() > 1) {
            return self.fail(SqlState::SYNTAX_ERROR, "integer FOR loop must have only one target variable", variable.span);
        }
        // The counter is a variable of the loop's own, whatever else has its name.
        let slot = self.own_variable(&variable.name, DataType::INT4)?;
        let place = self.place_at(start, "at FOR with integer loop variable");
        Ok(self.over(place, Step::Count { slot, from, to, by, reverse }))
    }

    fn rows_into(&self, variable: LoopVariable, code: SqlState) -> Result<Receiver> {
        let Some(receiver) = variable.receiver else {
            let message = "loop variable of loop over rows must be a record variable or list of scalar variables";
            return self.fail(code, message, variable.span);
        };
        let first = match &receiver {
            Receiver::Row(slot) => Target { slot: *slot, field: None },
            Receiver::Values(values) => values[0].clone(),
        };
        self.check_assignable(&first, variable.span)?;
        Ok(receiver)
    }

    /// `FOREACH x [SLICE n] IN ARRAY value LOOP`
    fn foreach_loop(&mut self, start: usize) -> Result<usize> {
        let variable = self.loop_variable()?;
        let mut slice = 0;
        if self.accept(&["slice"]) {
            slice = match self.peek() {
                Some(Token::Number(digits, _)) => digits.parse().unwrap_or(usize::MAX),
                _ => return self.syntax_error(),
            };
            self.at += 1;
        }
        self.expect(&["in", "array"])?;
        let array = self.expression(End::Word("loop"), "LOOP")?;
        let Some(into) = variable.receiver else {
            let message = "loop variable of FOREACH must be a known variable or list of variables";
            return self.fail(SqlState::SYNTAX_ERROR, message, variable.span);
        };
        let place = self.place_at(start, "at FOREACH over array");
        Ok(self.over(place, Step::Elements { array, slice, into }))
    }

    /// `EXIT [label] [WHEN condition];` and CONTINUE
    pub(super) fn leave(&mut self) -> Result<()> {
        let (start, exits) = (self.span(), self.word() == "exit");
        let place = self.here(if exits { "at EXIT" } else { "at CONTINUE" });
        self.at += 1;
        let (span, label) = (self.span(), self.name_at(0).map(str::to_owned));
        let found = match &label {
            Some(label) => self.scopes.iter().rposition(|scope| scope.label.as_ref() == Some(label)),
            None => self.scopes.iter().rposition(|scope| scope.is_loop),
        };
        let Some(found) = found else {
            return match &label {
                Some(label) => {
                    let message = format!("there is no label \"{label}\" attached to any block or loop enclosing this statement");
                    self.fail(SqlState::SYNTAX_ERROR, message, span)
                }
                None if exits => self.fail(SqlState::SYNTAX_ERROR, "EXIT cannot be used outside a loop, unless it has a label", start),
                None => self.fail(SqlState::SYNTAX_ERROR, "CONTINUE cannot be used outside a loop", start),
            };
        };
        if let Some(label) = &label {
            if !exits && !self.scopes[found].is_loop {
                return self.fail(SqlState::SYNTAX_ERROR, format!("block label \"{label}\" cannot be used in CONTINUE"), span);
            }
            self.at += 1;
        }
        let unless = if self.accept(&["when"]) {
            let condition = self.expression(End::Semicolon, ";")?;
            self.place = place;
            Some(self.emit(Step::Unless { condition, to: 0 }))
        } else {
            self.expect_token(&Token::SemiColon)?;
            self.place = place;
            None
        };
        let scope = &self.scopes[found];
        let step = match exits {
            true => Step::Leave { depth: scope.outside, to: 0 },
            false => Step::Leave { depth: scope.inside, to: scope.again },
        };
        let step = self.emit(step);
        if exits {
            self.scopes[found].exits.push(step);
        }
        self.lands_here(unless);
        Ok(())
    }

    /// `RETURN;`: a block gives nothing back.
    pub(super) fn give_back(&mut self) -> Result<()> {
        let (start, place) = (self.span(), self.here("at RETURN"));
        self.at += 1;
        let wrong = match self.word() {
            "next" => Some(("cannot use RETURN NEXT in a non-SETOF function", start)),
            "query" => Some(("cannot use RETURN QUERY in a non-SETOF function", start)),
            _ if self.peek().is_none() => return self.error("unexpected end of function definition"),
            _ if !self.is(&Token::SemiColon) => Some(("RETURN cannot have a parameter in function returning void", self.span())),
            _ => None,
        };
        if let Some((message, span)) = wrong {
            return self.fail(SqlState::DATATYPE_MISMATCH, message, span);
        }
        self.at += 1;
        self.place = place;
        self.emit(Step::Return);
        Ok(())
    }

    /// `COMMIT [AND [NO] CHAIN];` and ROLLBACK
    pub(super) fn end_transaction(&mut self) -> Result<()> {
        let commit = self.word() == "commit";
        self.place = self.here(if commit { "at COMMIT" } else { "at ROLLBACK" });
        self.at += 1;
        let chain = self.accept(&["and", "chain"]);
        if !chain {
            self.accept(&["and", "no", "chain"]);
        }
        self.expect_token(&Token::SemiColon)?;
        self.emit(Step::End { commit, chain });
        Ok(())
    }
}
