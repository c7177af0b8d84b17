//! Queries: set operations, SELECT, VALUES, TABLE, and what follows them (ORDER BY, LIMIT, locking clauses).

use sqlparser::ast::{
    Distinct, Expr, Fetch, GroupByExpr, LimitClause, NonBlock, Offset, OffsetRows, OrderBy, OrderByKind, Parens, Query, Select,
    SelectFlavor, SelectInto, SelectItem, SelectItemQualifiedWildcardKind, SetExpr, SetOperator, SetQuantifier, Value, Values,
    WildcardAdditionalOptions, With,
};
use sqlparser::tokenizer::{Span, Token};

use super::ast_extensions::{ExprNode, Locking, Strength};
use super::keywords::needs_as;
use super::parser::Parser;
use super::set_chain;
use super::{MAX_DEPTH, too_deep};
use crate::error::{Result, SqlError, SqlState};

impl Parser<'_> {
    /// A query, with or without WITH.
    pub(crate) fn query(&mut self) -> Result<Query> {
        let with = if self.word() == "with" { Some(self.with()?) } else { None };
        self.query_after(with)
    }

    /// What follows WITH when it is a query.
    pub(super) fn query_after(&mut self, with: Option<With>) -> Result<Query> {
        let body = self.set_operand()?;
        self.query_of(with, body)
    }

    /// The query that its first operand begins: what that is combined with, and the tail.
    pub(super) fn query_of(&mut self, with: Option<With>, body: SetExpr) -> Result<Query> {
        let body = Box::new(self.set_operations(body, false)?);
        let mut query = bare(with, body);
        self.tail(&mut query)?;
        Ok(query)
    }

    /// UNION and EXCEPT group to the left; INTERSECT binds more tightly. A chain of one kind of UNION is balanced.
    fn set_operations(&mut self, mut left: SetExpr, inner: bool) -> Result<SetExpr> {
        let mut depth = 0;
        let mut next = self.set_operator(inner);
        while let Some((op, set_quantifier)) = next {
            depth += 1;
            if depth > 2 * MAX_DEPTH {
                return Err(too_deep());
            }
            let mut operands = vec![left];
            while next == Some((op, set_quantifier)) && (op == SetOperator::Union || operands.len() == 1) {
                let operand = self.set_operand()?;
                operands.push(if op == SetOperator::Intersect { operand } else { self.set_operations(operand, true)? });
                next = self.set_operator(inner);
            }
            left = set_chain::of(operands, op, set_quantifier).ok_or_else(|| SqlError::internal("a set operation without operands"))?;
        }
        Ok(left)
    }

    /// `inner`: only INTERSECT is accepted.
    fn set_operator(&mut self, inner: bool) -> Option<(SetOperator, SetQuantifier)> {
        let op = match self.word() {
            "intersect" => SetOperator::Intersect,
            "union" if !inner => SetOperator::Union,
            "except" if !inner => SetOperator::Except,
            _ => return None,
        };
        self.at += 1;
        let quantifier = if self.accept(&["all"]) {
            SetQuantifier::All
        } else if self.accept(&["distinct"]) {
            SetQuantifier::Distinct
        } else {
            SetQuantifier::None
        };
        Some((op, quantifier))
    }

    fn set_operand(&mut self) -> Result<SetExpr> {
        match self.word() {
            "select" => self.select(),
            "values" => self.values().map(SetExpr::Values),
            "table" => self.table_command(),
            _ if self.is(&Token::LParen) => {
                self.at += 1;
                if !self.is(&Token::LParen) && !self.begins_query_at(0) {
                    return self.error();
                }
                let query = Box::new(self.nested(Self::query)?);
                self.expect_token(&Token::RParen)?;
                Ok(SetExpr::Query(query))
            }
            _ => self.error(),
        }
    }

    /// `VALUES (…), (…)`
    pub(super) fn values(&mut self) -> Result<Values> {
        self.expect(&["values"])?;
        let rows = self.list(|p| {
            let opening_token = p.attached();
            let content = p.parens(Self::expr)?;
            Ok(Parens { opening_token, content, closing_token: p.attached_last() })
        })?;
        Ok(Values { explicit_row: false, value_keyword: false, rows })
    }

    /// `TABLE t` is `SELECT * FROM t`.
    fn table_command(&mut self) -> Result<SetExpr> {
        let mut select = empty_select(self);
        select.projection = vec![star(self)];
        self.at += 1;
        select.from = vec![sqlparser::ast::TableWithJoins { relation: self.relation()?, joins: Vec::new() }];
        Ok(SetExpr::Select(Box::new(select)))
    }

    fn select(&mut self) -> Result<SetExpr> {
        let mut select = Box::new(empty_select(self));
        self.at += 1;
        let needs_list = self.distinct(&mut select)?;
        if needs_list || self.begins_select_list() {
            select.projection = self.select_list()?;
        }
        self.system_time()?;
        if self.accept(&["into"]) {
            select.into = Some(self.new_table()?);
        }
        if self.accept(&["from"]) {
            select.from = self.sources()?;
            self.system_time()?;
        }
        if self.accept(&["where"]) {
            select.selection = Some(self.expr()?);
            self.system_time()?;
        }
        if self.accept(&["group", "by"]) {
            select.group_by = self.group_by()?;
        }
        if self.accept(&["having"]) {
            select.having = Some(self.expr()?);
        }
        if self.accept(&["window"]) {
            select.named_window = self.window_clause()?;
        }
        Ok(SetExpr::Select(select))
    }

    /// ALL, DISTINCT, DISTINCT ON; true if a select list must follow.
    fn distinct(&mut self, select: &mut Select) -> Result<bool> {
        if self.accept(&["all"]) {
            select.distinct = Some(Distinct::All);
        } else if self.accept(&["distinct", "on"]) {
            select.distinct = Some(Distinct::On(self.parens(Self::expr)?));
            return Ok(true);
        } else if self.accept(&["distinct"]) {
            select.distinct = Some(Distinct::Distinct);
            return Ok(true);
        }
        Ok(false)
    }

    /// A SELECT may have no list at all.
    fn begins_select_list(&self) -> bool {
        match self.peek() {
            None | Some(Token::RParen) => false,
            _ => !matches!(
                self.word(),
                "from"
                    | "into"
                    | "where"
                    | "group"
                    | "having"
                    | "window"
                    | "union"
                    | "intersect"
                    | "except"
                    | "order"
                    | "limit"
                    | "offset"
                    | "fetch"
                    | "for"
            ),
        }
    }

    /// `a, b AS c, t.*, *`: a select list, or that of RETURNING.
    pub(super) fn select_list(&mut self) -> Result<Vec<SelectItem>> {
        self.list(Self::select_item)
    }

    fn select_item(&mut self) -> Result<SelectItem> {
        if self.is(&Token::Mul) {
            let item = star(self);
            self.at += 1;
            return Ok(item);
        }
        let expr = match self.expr()? {
            Expr::QualifiedWildcard(name, token) => {
                let options = WildcardAdditionalOptions { wildcard_token: token, ..WildcardAdditionalOptions::default() };
                return Ok(SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), options));
            }
            Expr::CompoundFieldAccess { root, mut access_chain } => match access_chain.pop() {
                Some(sqlparser::ast::AccessExpr::Dot(Expr::Wildcard(token))) => {
                    let expr = if access_chain.is_empty() { *root } else { Expr::CompoundFieldAccess { root, access_chain } };
                    let options = WildcardAdditionalOptions { wildcard_token: token, ..WildcardAdditionalOptions::default() };
                    return Ok(SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::Expr(expr), options));
                }
                last => {
                    access_chain.extend(last);
                    Expr::CompoundFieldAccess { root, access_chain }
                }
            },
            expr => expr,
        };
        if !self.sees_system_time() && self.accept(&["as"]) {
            return Ok(SelectItem::ExprWithAlias { expr, alias: self.label()? });
        }
        match self.peek() {
            Some(Token::Word(w)) if w.quote_style.is_some() || !needs_as(&w.value) && !self.sees_settings() => {
                Ok(SelectItem::ExprWithAlias { expr, alias: self.label()? })
            }
            _ => Ok(SelectItem::UnnamedExpr(expr)),
        }
    }

    /// `INTO [TEMPORARY | UNLOGGED] [TABLE] name`
    fn new_table(&mut self) -> Result<SelectInto> {
        if matches!(self.word(), "local" | "global") && matches!(self.word_at(1), "temp" | "temporary") {
            self.at += 1;
        }
        let named = |p: &Self| {
            !matches!(p.peek_at(1), Some(Token::Word(_))) || matches!(p.word_at(1), "from" | "where" | "group" | "order" | "limit")
        };
        let temporary = matches!(self.word(), "temp" | "temporary") && !named(self);
        self.at += usize::from(temporary);
        let unlogged = !temporary && self.word() == "unlogged" && !named(self);
        self.at += usize::from(unlogged);
        let table = self.accept(&["table"]);
        let name = self.qualified_name()?;
        let mut parts: Vec<_> = name.0.iter().filter_map(|p| p.as_ident().cloned()).collect();
        let target = if parts.len() == 1 { Expr::Identifier(parts.remove(0)) } else { Expr::CompoundIdentifier(parts) };
        Ok(SelectInto { temporary, unlogged, table, targets: vec![target] })
    }

    fn group_by(&mut self) -> Result<GroupByExpr> {
        let span = self.span();
        let distinct = self.accept(&["distinct"]);
        if !distinct {
            self.accept(&["all"]);
        }
        let mut items = self.nested(|p| p.list(Self::group_item))?;
        if distinct {
            let first = items.remove(0);
            items.insert(0, ExprNode::DistinctGrouping { first }.into_expr(span));
        }
        Ok(GroupByExpr::Expressions(items, Vec::new()))
    }

    fn group_item(&mut self) -> Result<Expr> {
        // `(a, b)` is one element of two expressions, `(a)` one of one.
        let set = |e: Expr| match e {
            Expr::Tuple(list) => list,
            Expr::Nested(inner) => vec![*inner],
            e => vec![e],
        };
        let sets = |p: &mut Self| -> Result<Vec<Vec<Expr>>> { Ok(p.parens(Self::group_item)?.into_iter().map(set).collect()) };
        let call = self.peek_at(1) == Some(&Token::LParen);
        match self.word() {
            "rollup" if call => {
                self.at += 1;
                Ok(Expr::Rollup(sets(self)?))
            }
            "cube" if call => {
                self.at += 1;
                Ok(Expr::Cube(sets(self)?))
            }
            "grouping" if self.word_at(1) == "sets" => {
                self.at += 2;
                Ok(Expr::GroupingSets(sets(self)?))
            }
            _ if self.is(&Token::LParen) && call_is_empty(self) => {
                self.at += 2;
                Ok(Expr::Tuple(Vec::new()))
            }
            // The tree prints a set within sets in parentheses.
            "" if self.is(&Token::LParen)
                && (matches!(self.word_at(1), "rollup" | "cube") && self.peek_at(2) == Some(&Token::LParen)
                    || self.word_at(1) == "grouping" && self.word_at(2) == "sets") =>
            {
                self.at += 1;
                let inner = self.group_item()?;
                self.expect_token(&Token::RParen)?;
                Ok(inner)
            }
            _ => self.expr(),
        }
    }

    /// ORDER BY, LIMIT, OFFSET, FETCH and the locking clauses.
    fn tail(&mut self, query: &mut Query) -> Result<()> {
        // A query in parentheses brings its own: it must not have both.
        let inner = match &*query.body {
            SetExpr::Query(inner) => Some(&**inner),
            _ => None,
        };
        let (ordered, limited) = inner.map_or((false, false), |q| (q.order_by.is_some(), q.limit_clause.is_some() || q.fetch.is_some()));
        let has_with = query.with.is_some() && inner.is_some_and(|q| q.with.is_some());
        if has_with {
            return self.fail(query.with.as_ref().map_or_else(Span::empty, |w| w.with_token.0.span), "multiple WITH clauses not allowed");
        }
        self.system_time()?;
        if self.word() == "order" {
            if ordered {
                return self.fail(self.span(), "multiple ORDER BY clauses not allowed");
            }
            let kind = OrderByKind::Expressions(self.order_by()?);
            query.order_by = Some(OrderBy { kind, interpolate: None });
        }
        let (mut limit, mut offset) = (None, None);
        loop {
            let span = self.span();
            match self.word() {
                "limit" | "fetch" if limit.is_some() || query.fetch.is_some() => return self.error(),
                "limit" | "fetch" if limited => return self.fail(span, "multiple LIMIT clauses not allowed"),
                "limit" => limit = Some(self.limit()?),
                "fetch" => query.fetch = Some(self.fetch()?),
                "offset" if offset.is_some() => return self.error(),
                "offset" => offset = Some(self.offset()?),
                "for" if self.accept(&["for", "read", "only"]) => {}
                "for" => query.locks.extend(self.locking()?),
                "settings" => self.stored_cte_clauses(query)?,
                _ => break,
            }
        }
        self.system_time()?;
        if limit.is_some() || offset.is_some() {
            query.limit_clause = Some(LimitClause::LimitOffset { limit, offset, limit_by: Vec::new() });
        }
        if query.fetch.as_ref().is_some_and(|f| f.with_ties) && query.order_by.is_none() {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "WITH TIES cannot be specified without ORDER BY clause"));
        }
        Ok(())
    }

    /// LIMIT ALL is LIMIT NULL.
    fn limit(&mut self) -> Result<Expr> {
        let span = self.span();
        self.at += 1;
        let limit = if self.accept(&["all"]) { Expr::Value(Value::Null.with_span(span)) } else { self.expr()? };
        if self.is(&Token::Comma) {
            let error =
                SqlError::new(SqlState::SYNTAX_ERROR, "LIMIT #,# syntax is not supported").hint("Use separate LIMIT and OFFSET clauses.");
            return Err(self.source.at(error, span));
        }
        Ok(limit)
    }

    fn offset(&mut self) -> Result<Offset> {
        self.at += 1;
        let value = self.expr()?;
        let rows = if self.accept(&["rows"]) {
            OffsetRows::Rows
        } else if self.accept(&["row"]) {
            OffsetRows::Row
        } else {
            OffsetRows::None
        };
        Ok(Offset { value, rows })
    }

    /// `FETCH FIRST n ROWS ONLY | WITH TIES`
    fn fetch(&mut self) -> Result<Fetch> {
        self.at += 1;
        self.one_of(&[("first", ()), ("next", ())])?;
        let quantity = match self.word() {
            "row" | "rows" => None,
            _ if matches!(self.peek(), Some(Token::Plus | Token::Minus)) => {
                Some(self.climb(super::expr::binding::SIGN, super::expr::Form::Full)?)
            }
            _ => Some(self.primary()?),
        };
        self.one_of(&[("row", ()), ("rows", ())])?;
        let with_ties = self.accept(&["with", "ties"]);
        if !with_ties {
            self.expect(&["only"])?;
        }
        Ok(Fetch { with_ties, percent: false, quantity })
    }

    /// Whether the settings of a stored text come next, and no name.
    pub(super) fn sees_settings(&self) -> bool {
        self.word() == "settings" && matches!(self.word_at(1), "search" | "cycle")
    }

    fn locking(&mut self) -> Result<Vec<sqlparser::ast::LockClause>> {
        let span = self.span();
        self.at += 1;
        let mut strength = if self.accept(&["update"]) {
            Strength::Update
        } else if self.accept(&["share"]) {
            Strength::Share
        } else if self.accept(&["no", "key", "update"]) {
            Strength::NoKeyUpdate
        } else {
            self.expect(&["key", "share"])?;
            Strength::KeyShare
        };
        let mut relations = Vec::new();
        if self.accept(&["of"]) {
            // Stored texts have `FOR UPDATE OF NO KEY UPDATE.t`.
            let stored = if self.accept(&["no", "key", "update"]) {
                Some(Strength::NoKeyUpdate)
            } else {
                self.accept(&["key", "share"]).then_some(Strength::KeyShare)
            };
            strength = stored.unwrap_or(strength);
            if stored.is_none() || self.accept_token(&Token::Period) {
                relations = self.list(Self::locked_relation)?;
            }
        }
        let nonblock = if self.accept(&["nowait"]) {
            Some(NonBlock::Nowait)
        } else if self.accept(&["skip", "locked"]) {
            Some(NonBlock::SkipLocked)
        } else {
            None
        };
        let clause = |relation| Locking { strength, relation, nonblock }.into_clause(span);
        Ok(if relations.is_empty() { vec![clause(None)] } else { relations.iter().map(Some).map(clause).collect() })
    }

    fn locked_relation(&mut self) -> Result<sqlparser::ast::Ident> {
        let name = self.name()?;
        if self.is(&Token::Period) {
            let message = "FOR UPDATE must specify unqualified relation names";
            return self.fail(name.span, message);
        }
        Ok(name)
    }

    /// Whether `AS OF SYSTEM TIME` comes next.
    pub(super) fn sees_system_time(&self) -> bool {
        self.word() == "as" && self.sees(&["as", "of", "system", "time"])
    }

    /// Takes `AS OF SYSTEM TIME expression` out of the query.
    pub(super) fn system_time(&mut self) -> Result<()> {
        if !self.sees_system_time() {
            return Ok(());
        }
        if self.as_of.is_some() {
            return self.error();
        }
        self.at += 4;
        self.as_of = Some(self.expr()?);
        Ok(())
    }
}

fn call_is_empty(p: &Parser<'_>) -> bool {
    p.peek_at(1) == Some(&Token::RParen)
}

fn star(p: &Parser<'_>) -> SelectItem {
    SelectItem::Wildcard(WildcardAdditionalOptions { wildcard_token: p.attached(), ..WildcardAdditionalOptions::default() })
}

/// A query of a body alone.
pub(super) fn bare(with: Option<With>, body: Box<SetExpr>) -> Query {
    Query {
        with,
        body,
        order_by: None,
        limit_clause: None,
        fetch: None,
        locks: Vec::new(),
        for_clause: None,
        settings: None,
        format_clause: None,
        pipe_operators: Vec::new(),
    }
}

pub(super) fn empty_select(p: &Parser<'_>) -> Select {
    Select {
        select_token: p.attached(),
        optimizer_hints: Vec::new(),
        distinct: None,
        select_modifiers: None,
        top: None,
        top_before_distinct: false,
        projection: Vec::new(),
        exclude: None,
        into: None,
        from: Vec::new(),
        lateral_views: Vec::new(),
        prewhere: None,
        selection: None,
        connect_by: Vec::new(),
        group_by: GroupByExpr::Expressions(Vec::new(), Vec::new()),
        cluster_by: Vec::new(),
        distribute_by: Vec::new(),
        sort_by: Vec::new(),
        having: None,
        named_window: Vec::new(),
        qualify: None,
        window_before_qualify: false,
        value_table_mode: None,
        flavor: SelectFlavor::Standard,
    }
}
