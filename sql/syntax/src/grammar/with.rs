//! WITH: queries with names, SEARCH and CYCLE.

use sqlparser::ast::{Cte, CteAsMaterialized, Expr, Query, SetExpr, Statement, TableAlias, TableAliasColumnDef, Value, With};
use sqlparser::tokenizer::Token;

use super::ast_extensions::{Cycle, MarkValues, Search, SearchOrder};
use super::parser::Parser;
use super::query::bare;
use crate::error::Result;

impl Parser<'_> {
    /// `WITH [RECURSIVE] …`
    pub(super) fn with(&mut self) -> Result<With> {
        let with_token = self.attached();
        self.at += 1;
        let recursive = self.accept(&["recursive"]);
        Ok(With { with_token, recursive, cte_tables: self.list(Self::cte)? })
    }

    fn cte(&mut self) -> Result<Cte> {
        let name = self.name()?;
        let columns = if self.is(&Token::LParen) { self.names_in_parens()? } else { Vec::new() };
        self.expect(&["as"])?;
        let materialized = if self.accept(&["materialized"]) {
            Some(CteAsMaterialized::Materialized)
        } else if self.accept(&["not", "materialized"]) {
            Some(CteAsMaterialized::NotMaterialized)
        } else {
            None
        };
        self.expect_token(&Token::LParen)?;
        let mut query = Box::new(self.nested(Self::preparable)?);
        let closing_paren_token = self.attached();
        self.expect_token(&Token::RParen)?;
        self.search(&mut query)?;
        self.cycle(&mut query)?;
        let columns = columns.into_iter().map(|name| TableAliasColumnDef { name, data_type: None }).collect();
        Ok(Cte { alias: TableAlias { explicit: false, name, columns, at: None }, query, from: None, materialized, closing_paren_token })
    }

    /// A query, or a statement that modifies data, as one.
    fn preparable(&mut self) -> Result<Query> {
        let with = if self.word() == "with" { Some(self.with()?) } else { None };
        match self.word() {
            "insert" | "update" | "delete" | "merge" => Ok(bare(with, Box::new(self.modification()?))),
            _ => self.query_after(with),
        }
    }

    /// INSERT, UPDATE, DELETE or MERGE as the body of a query.
    pub(super) fn modification(&mut self) -> Result<SetExpr> {
        Ok(match self.word() {
            "insert" => SetExpr::Insert(Statement::Insert(self.insert()?)),
            "update" => SetExpr::Update(Statement::Update(self.update()?)),
            "delete" => SetExpr::Delete(Statement::Delete(self.delete()?)),
            "merge" => SetExpr::Merge(Statement::Merge(self.merge()?)),
            _ => return self.error(),
        })
    }

    /// `SEARCH BREADTH | DEPTH FIRST BY columns SET column`
    fn search(&mut self, query: &mut Query) -> Result<()> {
        let span = self.span();
        if !self.accept(&["search"]) {
            return Ok(());
        }
        let order = self.search_order()?;
        self.expect(&["first", "by"])?;
        let by = self.list(Self::name)?;
        self.expect(&["set"])?;
        Search { order, by, set: self.name()?, span }.attach(query);
        Ok(())
    }

    fn search_order(&mut self) -> Result<SearchOrder> {
        self.one_of(&[("breadth", SearchOrder::BreadthFirst), ("depth", SearchOrder::DepthFirst)])
    }

    /// `CYCLE columns SET mark [TO value DEFAULT value] USING path`
    fn cycle(&mut self, query: &mut Query) -> Result<()> {
        let span = self.span();
        if !self.accept(&["cycle"]) {
            return Ok(());
        }
        let columns = self.list(Self::name)?;
        self.expect(&["set"])?;
        let mark = self.name()?;
        let values = if self.accept(&["to"]) {
            let cycle = self.mark_value()?;
            self.expect(&["default"])?;
            Some(MarkValues { cycle, default: self.mark_value()? })
        } else {
            None
        };
        self.expect(&["using"])?;
        Cycle { columns, mark, values, path: self.name()?, span }.attach(query);
        Ok(())
    }

    /// `SETTINGS SEARCH DEPTH = (…), CYCLE = (…)`, as stored texts have SEARCH and CYCLE at the end of the CTE's query.
    pub(super) fn stored_cte_clauses(&mut self, query: &mut Query) -> Result<()> {
        self.at += 1;
        self.list(|p| {
            if p.word() == "search" {
                p.stored_search()?.attach(query);
            } else {
                p.stored_cycle()?.attach(query);
            }
            Ok(())
        })?;
        Ok(())
    }

    /// `SEARCH BREADTH | DEPTH = ((columns), column)`
    fn stored_search(&mut self) -> Result<Search> {
        let span = self.span();
        self.expect(&["search"])?;
        let order = self.search_order()?;
        self.expect_token(&Token::Eq)?;
        self.expect_token(&Token::LParen)?;
        let by = self.names_in_parens()?;
        let set = self.after_comma(Self::name)?;
        self.expect_token(&Token::RParen)?;
        Ok(Search { order, by, set, span })
    }

    /// `CYCLE = ((columns), mark, path [, value, value])`
    fn stored_cycle(&mut self) -> Result<Cycle> {
        let span = self.span();
        self.expect(&["cycle"])?;
        self.expect_token(&Token::Eq)?;
        self.expect_token(&Token::LParen)?;
        let columns = self.names_in_parens()?;
        let (mark, path) = (self.after_comma(Self::name)?, self.after_comma(Self::name)?);
        let values = if self.is(&Token::Comma) {
            Some(MarkValues { cycle: self.after_comma(Self::expr)?, default: self.after_comma(Self::expr)? })
        } else {
            None
        };
        self.expect_token(&Token::RParen)?;
        Ok(Cycle { columns, mark, values, path, span })
    }

    fn after_comma<T>(&mut self, item: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.expect_token(&Token::Comma)?;
        self.nested(item)
    }

    fn mark_value(&mut self) -> Result<Expr> {
        let start = self.at;
        match self.primary()? {
            Expr::Value(v) if matches!(v.value, Value::Placeholder(_)) => {
                self.at = start;
                self.error()
            }
            value @ (Expr::Value(_) | Expr::TypedString(_) | Expr::Interval(_)) => Ok(value),
            _ => {
                self.at = start;
                self.error()
            }
        }
    }
}
