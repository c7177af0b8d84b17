//! The SQL in a block: where a piece of it ends, and what it says.
//!
//! A piece is cut out by its tokens and read by the grammar of SQL at once, so that a wrong one is an error before anything runs.

use sqlparser::ast;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::Parser;
use crate::error::{Result, SqlError, SqlState};
use crate::front::{self, Ast, Parsed, Statement};
use crate::grammar::CloneTree;
use crate::grammar::{self, ast_extensions::ExprNode};
use crate::procedural::code::{Form, IntoClause, Receiver, Sql, SqlId, Target, VariableType};

/// What ends a piece of SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Semicolon,
    Comma,
    /// `)`
    Parenthesis,
    /// `..`
    Range,
    Word(&'static str),
}

/// What a piece is read as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum As {
    /// What may follow SELECT.
    Expression,
    /// The same; its first word stands for SELECT.
    Perform,
    /// A statement.
    Statement,
}

impl Parser<'_> {
    fn ends_here(&self, ends: &[End]) -> Option<End> {
        ends.iter().copied().find(|end| match end {
            End::Semicolon => self.is(&Token::SemiColon),
            End::Comma => self.is(&Token::Comma),
            End::Parenthesis => self.is(&Token::RParen),
            End::Range => self.is_range_at(0),
            End::Word(word) => self.word() == *word,
        })
    }

    /// Goes on to the first of `ends` that is not in parentheses, and takes it. Answers with the tokens before it, and which it was.
    pub(super) fn until(&mut self, ends: &[End], expected: &str, is_expression: bool) -> Result<(std::ops::Range<usize>, End)> {
        let (start, mut depth) = (self.at, 0usize);
        loop {
            if depth == 0
                && let Some(end) = self.ends_here(ends)
            {
                let piece = start..self.at;
                if piece.is_empty() {
                    return self.error(if is_expression { "missing expression" } else { "missing SQL statement" });
                }
                self.at += if end == End::Range { 2 } else { 1 };
                return Ok((piece, end));
            }
            match self.peek() {
                Some(Token::LParen | Token::LBracket) => depth += 1,
                Some(Token::RParen | Token::RBracket) if depth == 0 => return self.error("mismatched parentheses"),
                Some(Token::RParen | Token::RBracket) => depth -= 1,
                None | Some(Token::SemiColon) if depth > 0 => return self.error("mismatched parentheses"),
                None | Some(Token::SemiColon) => {
                    let what = if is_expression { "expression" } else { "statement" };
                    let message = format!("missing \"{expected}\" at end of SQL {what}");
                    return self.fail(SqlState::SYNTAX_ERROR, message, self.span());
                }
                _ => {}
            }
            self.at += 1;
        }
    }

    /// An expression up to one of `ends`.
    pub(super) fn expression_until(&mut self, ends: &[End], expected: &str) -> Result<(SqlId, End)> {
        let (piece, end) = self.until(ends, expected, true)?;
        Ok((self.piece(piece, As::Expression)?, end))
    }

    /// An expression up to the one thing that can end it.
    pub(super) fn expression(&mut self, end: End, expected: &str) -> Result<SqlId> {
        self.expression_until(&[end], expected).map(|(sql, _)| sql)
    }

    /// Expressions between commas, up to one of `ends`.
    pub(super) fn expressions(&mut self, ends: &[End], expected: &str) -> Result<(Vec<SqlId>, End)> {
        let all: Vec<End> = std::iter::once(End::Comma).chain(ends.iter().copied()).collect();
        let mut list = vec![];
        loop {
            let (sql, end) = self.expression_until(&all, expected)?;
            list.push(sql);
            if end != End::Comma {
                return Ok((list, end));
            }
        }
    }

    /// A piece of the text as SQL.
    pub(super) fn piece(&mut self, piece: std::ops::Range<usize>, read_as: As) -> Result<SqlId> {
        let tokens = self.tokens[piece].to_vec();
        self.tokens_as(&tokens, read_as, None)
    }

    /// The same from tokens. `hole`: what was cut out between them.
    pub(super) fn tokens_as(&mut self, tokens: &[TokenWithSpan], read_as: As, hole: Option<Span>) -> Result<SqlId> {
        let Some(first) = tokens.first().map(|token| token.span) else { return self.syntax_error() };
        let range = self.source.byte_range(tokens);
        let mut text = self.source.text().get(range.clone()).unwrap_or_default().to_owned();
        if let Some(hole) = hole {
            let (from, to) = (self.source.byte(hole.start) - range.start, self.source.byte(hole.end) - range.start);
            let blanks = " ".repeat(text.get(from..to).map_or(0, |part| part.chars().count()));
            text.replace_range(from..to, &blanks);
            text.truncate(text.trim_end().len());
        }
        let select = TokenWithSpan { token: Token::make_word("select", None), span: Span { start: first.start, end: first.start } };
        let whole: Vec<TokenWithSpan> = match read_as {
            As::Statement => tokens.to_vec(),
            As::Expression => std::iter::once(select).chain(tokens.iter().cloned()).collect(),
            As::Perform => {
                text = format!("SELECT{}", text.get("perform".len()..).unwrap_or_default());
                std::iter::once(select).chain(tokens[1..].iter().cloned()).collect()
            }
        };
        let parsed = match front::parse_tokens(self.source, &whole) {
            // It may never be reached.
            Err(error) if error.code == SqlState::FEATURE_NOT_SUPPORTED => Err(error),
            Err(error) => return Err(self.within(error, tokens)),
            Ok(parsed) => Ok(parsed),
        };
        let form = if read_as == As::Expression { Form::Expression } else { Form::Statement };
        let id = self.add(parsed, text, first, form);
        // SELECT is one letter shorter.
        self.sql[id.0].before += u32::from(read_as == As::Perform);
        Ok(id)
    }

    fn add(&mut self, parsed: std::result::Result<Parsed, SqlError>, text: String, first: Span, form: Form) -> SqlId {
        let before = self.source.position(first.start).map_or(0, |position| position - 1);
        // `$1` is a variable here, which gets the number of a parameter when the piece is planned.
        let parsed = parsed.map(|parsed| Parsed { parameters: 0, ..parsed });
        self.sql.push(Sql { parsed, text, before, form, sight: self.sight });
        SqlId(self.sql.len() - 1)
    }

    /// An error at the end of a piece stands there, and not at the end of the whole text.
    fn within(&self, mut error: SqlError, tokens: &[TokenWithSpan]) -> SqlError {
        let end = tokens.last().and_then(|token| self.source.position(token.span.end));
        if let (Some(end), Some(more)) = (end, &mut error.more)
            && more.position.is_some_and(|position| position > end)
        {
            more.position = Some(end);
        }
        error
    }

    /// `x IN (…)` for a branch of CASE: `x` is the value that the branches compare with.
    pub(super) fn branch(&mut self, piece: std::ops::Range<usize>, compared: &str) -> Result<SqlId> {
        let tokens = self.tokens[piece].to_vec();
        let (Some(first), Some(last)) = (tokens.first(), tokens.last()) else { return self.syntax_error() };
        let at = |token, span| TokenWithSpan { token, span };
        let (start, end) = (Span { start: first.span.start, end: first.span.start }, Span { start: last.span.end, end: last.span.end });
        let mut whole = vec![
            at(Token::make_word("select", None), start),
            at(Token::make_word(compared, Some('"')), start),
            at(Token::make_word("in", None), start),
            at(Token::LParen, start),
        ];
        whole.extend(tokens.iter().cloned());
        whole.push(at(Token::RParen, end));
        let parsed = front::parse_tokens(self.source, &whole).map_err(|error| self.within(error, &tokens))?;
        let text = self.source.text().get(self.source.byte_range(&tokens)).unwrap_or_default();
        let text = format!("\"{compared}\" IN ({text})");
        Ok(self.add(Ok(parsed), text, first.span, Form::Expression))
    }

    /// The variable that the next tokens name, and how many they are.
    pub(super) fn variable(&self) -> Option<(Target, usize)> {
        let mut names = vec![self.name_at(0)?];
        while names.len() < 3
            && self.peek_at(2 * names.len() - 1) == Some(&Token::Period)
            && let Some(Token::Word(next)) = self.peek_at(2 * names.len())
        {
            names.push(&next.value);
        }
        // The longest name that leads somewhere.
        let (slot, taken) = self.names.find(self.sight, &names)?;
        let field = match (&self.code.variables[slot].ty, names.get(taken)) {
            (VariableType::Value(..), _) | (_, None) => None,
            (_, Some(field)) => Some((*field).to_owned()),
        };
        let used = taken + usize::from(field.is_some());
        Some((Target { slot, field }, 2 * used - 1))
    }

    /// Whether the variable is a record as a whole.
    pub(super) fn is_record(&self, target: &Target) -> bool {
        target.field.is_none() && !matches!(self.code.variables[target.slot].ty, VariableType::Value(..))
    }

    /// Refuses assignments to a constant.
    pub(super) fn check_assignable(&self, target: &Target, span: Span) -> Result<()> {
        let variable = &self.code.variables[target.slot];
        if !variable.constant {
            return Ok(());
        }
        self.fail(SqlState::of("22005"), format!("variable \"{}\" is declared CONSTANT", variable.name), span)
    }

    /// The complaint about a name that should be a variable's.
    pub(super) fn not_a_variable<T>(&self) -> Result<T> {
        let Some(first) = self.name_at(0) else { return self.syntax_error() };
        let mut name = first.to_owned();
        let mut ahead = 1;
        while ahead < 5
            && self.peek_at(ahead) == Some(&Token::Period)
            && let Some(Token::Word(next)) = self.peek_at(ahead + 1)
        {
            name.push('.');
            name.push_str(&next.value);
            ahead += 2;
        }
        self.fail(SqlState::SYNTAX_ERROR, format!("\"{name}\" is not a known variable"), self.span())
    }

    /// One variable that can be assigned to.
    pub(super) fn target(&mut self) -> Result<Target> {
        let Some((target, length)) = self.variable() else { return self.not_a_variable() };
        self.check_assignable(&target, self.span())?;
        self.at += length;
        Ok(target)
    }

    /// What follows INTO: a record, or values between commas.
    pub(super) fn receiver(&mut self) -> Result<Receiver> {
        let first = self.target()?;
        if self.is_record(&first) {
            if self.is(&Token::Comma) {
                let message = "record variable cannot be part of multiple-item INTO list";
                return self.fail(SqlState::SYNTAX_ERROR, message, self.span());
            }
            return Ok(Receiver::Row(first.slot));
        }
        let mut values = vec![first];
        while self.accept_token(&Token::Comma) {
            let (start, span) = (self.at, self.span());
            let target = self.target()?;
            if self.is_record(&target) {
                let name = self.source.slice(Span { start: span.start, end: self.tokens[self.at - 1].span.end }).to_owned();
                self.at = start;
                return self.fail(SqlState::SYNTAX_ERROR, format!("\"{name}\" is not a scalar variable"), span);
            }
            values.push(target);
        }
        Ok(Receiver::Values(values))
    }

    pub(super) fn clause_of_into(&mut self) -> Result<IntoClause> {
        let strict = self.accept(&["strict"]);
        Ok(IntoClause { into: self.receiver()?, strict })
    }

    /// An SQL statement up to its semicolon, with the INTO that is not SQL's.
    pub(super) fn sql_statement(&mut self) -> Result<(SqlId, Option<IntoClause>)> {
        let (start, mut depth, mut into) = (self.at, 0usize, None);
        let mut kept: Vec<TokenWithSpan> = vec![];
        let mut hole = None;
        while !(depth == 0 && self.is(&Token::SemiColon)) {
            match self.peek() {
                None => return self.error("unexpected end of function definition"),
                Some(Token::LParen) => depth += 1,
                Some(Token::RParen) => depth = depth.saturating_sub(1),
                _ => {}
            }
            let before = self.at.checked_sub(1).filter(|at| *at >= start).map_or("", |at| self.unquoted(at));
            if self.word() == "into" && !matches!(before, "insert" | "merge") && self.unquoted(start) != "import" {
                if into.is_some() {
                    return self.error("INTO specified more than once");
                }
                let from = self.span().start;
                self.at += 1;
                into = Some(self.clause_of_into()?);
                let to = self.token(self.at).map_or(from, |next| next.span.start);
                hole = Some(Span { start: from, end: to });
                continue;
            }
            kept.extend(self.token(self.at).cloned());
            self.at += 1;
        }
        self.at += 1;
        // What was cut out at the very end leaves no hole.
        let end = kept.last().map_or(0, |token| token.span.end.line);
        let sql = self.tokens_as(&kept, As::Statement, hole.filter(|hole| hole.start.line < end))?;
        Ok((sql, into))
    }

    fn unquoted(&self, at: usize) -> &str {
        match self.token(at).map(|token| &token.token) {
            Some(Token::Word(word)) if word.quote_style.is_none() => &word.value,
            _ => "",
        }
    }

    /// An expression is assigned to something: these are the tokens of both.
    pub(super) fn is_assignment(&mut self, value: SqlId, tokens: &[TokenWithSpan]) {
        let sql = &mut self.sql[value.0];
        sql.form = Form::Assignment;
        sql.text = self.source.text().get(self.source.byte_range(tokens)).unwrap_or_default().to_owned();
        sql.before = tokens.first().and_then(|first| self.source.position(first.span.start)).map_or(0, |position| position - 1);
    }

    /// `a[1].b := value;` from its first token on, as the new value of the whole variable.
    pub(super) fn partial_assignment(&mut self) -> Result<SqlId> {
        let (piece, _) = self.until(&[End::Semicolon], ";", true)?;
        let tokens = self.tokens[piece].to_vec();
        let mut parser = grammar::Parser::new(self.source, &tokens, 0);
        let target = parser.assigned_name()?;
        let sign = parser.at;
        if !matches!(tokens.get(sign).map(|token| &token.token), Some(Token::Assignment | Token::Eq)) {
            return Err(self.source.syntax_error(tokens.get(sign)));
        }
        let value = &tokens[sign + 1..];
        if value.is_empty() {
            self.at -= 1;
            return self.syntax_error();
        }
        let span = tokens[0].span;
        let id = self.tokens_as(value, As::Expression, None)?;
        self.is_assignment(id, &tokens);
        let sql = &mut self.sql[id.0];
        if let Ok(parsed) = &mut sql.parsed {
            let assigned = match &parsed.statement {
                Statement::Query { ast: tree, as_of: None } => assigned_query(tree, target, span),
                _ => None,
            };
            match assigned {
                Some(tree) => parsed.statement = Statement::Query { ast: Ast::new(tree, parsed.depth + 8), as_of: None },
                None => sql.parsed = Err(SqlError::unsupported("an assignment to a part of a variable from such a query")),
            }
        }
        Ok(id)
    }
}

/// `SELECT value …` with the value put into the target.
fn assigned_query(tree: &ast::Statement, target: ast::ObjectName, span: Span) -> Option<ast::Statement> {
    let ast::Statement::Query(query) = tree else { return None };
    let mut query = query.clone_tree();
    let ast::SetExpr::Select(select) = &mut *query.body else { return None };
    let [ast::SelectItem::UnnamedExpr(value)] = &mut select.projection[..] else { return None };
    let given = std::mem::replace(value, ast::Expr::Value(ast::Value::Null.with_empty_span()));
    *value = ExprNode::Assignment { target: std::borrow::Cow::Owned(target), value: given }.into_expr(span);
    Some(ast::Statement::Query(query))
}
