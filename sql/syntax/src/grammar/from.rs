//! FROM: tables, functions, subqueries, joins, samples, aliases.

use std::borrow::Cow;

use sqlparser::ast::{
    ColumnDef, ColumnOption, ColumnOptionDef, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Join, JoinConstraint,
    JoinOperator, ObjectName, Query, SetExpr, TableAlias, TableAliasColumnDef, TableFactor, TableFunctionArgs, TableInheritance,
    TableSampleKind, TableWithJoins,
};
use sqlparser::tokenizer::Token;

use super::ast_extensions::{RowsFrom, RowsFromFunction, Sample};
use super::call::{function, is_variadic};
use super::keywords::Class;
use super::names::object;
use super::parser::{Parser, keyword};
use crate::error::Result;

/// What a parenthesis in FROM holds.
enum Opened {
    Query(Box<Query>),
    Join(Box<TableWithJoins>),
}

/// How a join begins.
struct JoinWords {
    natural: bool,
    cross: bool,
    operator: fn(JoinConstraint) -> JoinOperator,
}

impl Parser<'_> {
    pub(super) fn sources(&mut self) -> Result<Vec<TableWithJoins>> {
        self.list(Self::table_with_joins)
    }

    pub(super) fn table_with_joins(&mut self) -> Result<TableWithJoins> {
        let relation = self.table_factor()?;
        self.joins(relation)
    }

    /// The joins after a table.
    fn joins(&mut self, relation: TableFactor) -> Result<TableWithJoins> {
        let mut joins = Vec::new();
        while let Some(words) = self.join_words()? {
            joins.push(self.join(words)?);
        }
        Ok(TableWithJoins { relation, joins })
    }

    /// `[NATURAL] [CROSS | INNER | LEFT | RIGHT | FULL [OUTER]] JOIN`
    fn join_words(&mut self) -> Result<Option<JoinWords>> {
        let natural = self.word() == "natural";
        if !natural && !matches!(self.word(), "join" | "cross" | "inner" | "left" | "right" | "full") {
            return Ok(None);
        }
        self.at += usize::from(natural);
        let word = self.word();
        let operator: fn(JoinConstraint) -> JoinOperator = match (word, self.word_at(1) == "outer") {
            ("join", _) => JoinOperator::Join,
            ("inner", _) => JoinOperator::Inner,
            ("cross", _) if !natural => JoinOperator::CrossJoin,
            ("left", false) => JoinOperator::Left,
            ("left", true) => JoinOperator::LeftOuter,
            ("right", false) => JoinOperator::Right,
            ("right", true) => JoinOperator::RightOuter,
            ("full", _) => JoinOperator::FullOuter,
            _ => return self.error(),
        };
        if word != "join" {
            self.at += 1;
            if matches!(word, "left" | "right" | "full") {
                self.accept(&["outer"]);
            }
        }
        self.expect(&["join"])?;
        Ok(Some(JoinWords { natural, cross: word == "cross", operator }))
    }

    fn join(&mut self, words: JoinWords) -> Result<Join> {
        let mut relation = self.table_factor()?;
        let constraint = if words.natural {
            JoinConstraint::Natural
        } else if words.cross {
            JoinConstraint::None
        } else {
            // `a JOIN b JOIN c ON … ON …`: the second join is the first one's right side.
            let mut joins = Vec::new();
            while !matches!(self.word(), "on" | "using") {
                match self.join_words()? {
                    Some(inner) => joins.push(self.nested(|p| p.join(inner))?),
                    None => return self.error(),
                }
            }
            if !joins.is_empty() {
                relation = TableFactor::NestedJoin { table_with_joins: Box::new(TableWithJoins { relation, joins }), alias: None };
            }
            self.join_constraint()?
        };
        Ok(Join { relation, global: false, join_operator: (words.operator)(constraint) })
    }

    fn join_constraint(&mut self) -> Result<JoinConstraint> {
        if self.accept(&["on"]) {
            return self.expr().map(JoinConstraint::On);
        }
        self.expect(&["using"])?;
        let names = self.names_in_parens()?.into_iter().map(object).collect();
        if !self.sees_system_time() && self.accept(&["as"]) {
            return Ok(JoinConstraint::UsingAlias(names, self.name()?));
        }
        Ok(JoinConstraint::Using(names))
    }

    /// One item of FROM with its alias.
    pub(super) fn table_factor(&mut self) -> Result<TableFactor> {
        let lateral = self.accept(&["lateral"]);
        if self.is(&Token::LParen) {
            return match self.open_table()? {
                Opened::Query(query) => self.derived(lateral, query),
                Opened::Join(_) if lateral => {
                    self.at -= 1;
                    self.error()
                }
                Opened::Join(table) => Ok(TableFactor::NestedJoin { table_with_joins: table, alias: self.alias()? }),
            };
        }
        if self.sees(&["rows", "from"]) && self.peek_at(2) == Some(&Token::LParen) {
            return self.rows_from(lateral);
        }
        match self.class_at(0) {
            Some(Class::Free | Class::Column) if !self.begins_call() && !lateral => self.table(),
            Some(Class::Reserved) if self.word() == "only" => self.table(),
            // So the tree prints an expression that stands for a function.
            Some(Class::Reserved) if self.word() == "table" && self.peek_at(1) == Some(&Token::LParen) => {
                self.at += 2;
                let expr = self.nested(Self::expr)?;
                self.expect_token(&Token::RParen)?;
                Ok(TableFactor::TableFunction { expr, alias: self.alias()? })
            }
            Some(_) => self.function_factor(lateral),
            None => self.error(),
        }
    }

    /// Whether a name with `(` after it comes next.
    fn begins_call(&self) -> bool {
        let mut n = 1;
        while self.peek_at(n) == Some(&Token::Period) {
            n += 2;
        }
        self.peek_at(n) == Some(&Token::LParen)
    }

    /// `t`, `t *`, `ONLY t`, `ONLY (t)`
    pub(super) fn relation(&mut self) -> Result<TableFactor> {
        let only = self.accept(&["only"]);
        let parenthesized = only && self.accept_token(&Token::LParen);
        let name = self.qualified_name()?;
        if parenthesized {
            self.expect_token(&Token::RParen)?;
        }
        let inheritance = if only {
            Some(TableInheritance::Only { parenthesized })
        } else if self.accept_token(&Token::Mul) {
            Some(TableInheritance::IncludeDescendants)
        } else {
            None
        };
        Ok(table(name, inheritance))
    }

    fn table(&mut self) -> Result<TableFactor> {
        let mut relation = self.relation()?;
        if let TableFactor::Table { alias, sample, .. } = &mut relation {
            *alias = self.alias()?;
            if self.accept(&["tablesample"]) {
                *sample = Some(TableSampleKind::AfterTableAlias(Box::new(self.sample()?)));
            }
        }
        Ok(relation)
    }

    fn sample(&mut self) -> Result<sqlparser::ast::TableSample> {
        let mut name = vec![self.function_name()?];
        while self.accept_token(&Token::Period) {
            name.push(self.label()?);
        }
        let (method, arguments) = (super::names::object_of(name), self.arguments()?);
        let seed = if self.accept(&["repeatable"]) {
            self.expect_token(&Token::LParen)?;
            let seed = self.nested(Self::expr)?;
            self.expect_token(&Token::RParen)?;
            Some(seed)
        } else if self.accept(&["filter"]) {
            // Stored texts have seeds that are no constants here.
            self.expect_token(&Token::LParen)?;
            self.expect(&["where"])?;
            let seed = self.nested(Self::expr)?;
            self.expect_token(&Token::RParen)?;
            Some(seed)
        } else {
            None
        };
        Ok(Sample { method: &method, arguments: Cow::Owned(arguments), seed: seed.map(Cow::Owned) }.into_sample())
    }

    /// A table that UPDATE, DELETE or MERGE changes, with its alias.
    pub(super) fn target(&mut self) -> Result<TableFactor> {
        let mut relation = self.relation()?;
        if let TableFactor::Table { alias, .. } = &mut relation {
            let explicit = self.accept(&["as"]);
            if explicit || self.is_name_at(0) && self.word() != "set" {
                *alias = Some(TableAlias { explicit, name: self.name()?, columns: Vec::new(), at: None });
            }
        }
        Ok(relation)
    }

    fn open_table(&mut self) -> Result<Opened> {
        self.expect_token(&Token::LParen)?;
        let opened = self.nested(|p| {
            if p.begins_query_at(0) {
                return p.query().map(|q| Opened::Query(Box::new(q)));
            }
            if !p.is(&Token::LParen) {
                let table = p.table_with_joins()?;
                // A table alone does not stand in parentheses.
                return if table.joins.is_empty() { p.error() } else { Ok(Opened::Join(Box::new(table))) };
            }
            let relation = match p.open_table()? {
                Opened::Query(query) if p.continues_query() => {
                    return p.query_of(None, SetExpr::Query(query)).map(|q| Opened::Query(Box::new(q)));
                }
                Opened::Query(query) if p.is(&Token::RParen) => return Ok(Opened::Query(query)),
                Opened::Query(query) => p.derived(false, query)?,
                Opened::Join(table) => TableFactor::NestedJoin { table_with_joins: table, alias: p.alias()? },
            };
            p.joins(relation).map(|t| Opened::Join(Box::new(t)))
        })?;
        self.expect_token(&Token::RParen)?;
        Ok(opened)
    }

    fn derived(&mut self, lateral: bool, subquery: Box<Query>) -> Result<TableFactor> {
        let alias = self.alias()?;
        Ok(TableFactor::Derived { lateral, subquery, alias, sample: None })
    }

    /// `[AS] name [(columns)]`, `AS (column type, …)`
    fn alias(&mut self) -> Result<Option<TableAlias>> {
        let (alias, collated) = self.alias_or_definitions()?;
        if collated.is_empty() { Ok(alias) } else { Err(crate::error::SqlError::unsupported("COLLATE in the columns of this alias")) }
    }

    /// An alias has no place for COLLATE. If a column has that clause, the columns are answered apart from the alias.
    fn alias_or_definitions(&mut self) -> Result<(Option<TableAlias>, Vec<ColumnDef>)> {
        let explicit = !self.sees_system_time() && self.accept(&["as"]);
        if !explicit && (!self.is_name_at(0) || self.sees_settings()) {
            return Ok((None, Vec::new()));
        }
        let name = if explicit && self.is(&Token::LParen) { keyword("", self.span()) } else { self.name()? };
        let start = self.at;
        let columns = if self.is(&Token::LParen) { self.parens(Self::alias_column)? } else { Vec::new() };
        if columns.iter().all(|(_, has_collation)| !has_collation) {
            let columns = columns.into_iter().map(|(column, _)| column).collect();
            return Ok((Some(TableAlias { explicit, name, columns, at: None }), Vec::new()));
        }
        self.at = start;
        let alias = (!name.value.is_empty()).then_some(TableAlias { explicit, name, columns: Vec::new(), at: None });
        Ok((alias, self.parens(Self::defined_column)?))
    }

    /// A column of an alias, and whether it has COLLATE.
    fn alias_column(&mut self) -> Result<(TableAliasColumnDef, bool)> {
        let name = self.name()?;
        let plain = matches!(self.peek(), Some(Token::Comma | Token::RParen));
        let data_type = if plain { None } else { Some(self.data_type()?) };
        let has_collation = data_type.is_some() && self.accept(&["collate"]);
        if has_collation {
            self.qualified_name()?;
        }
        Ok((TableAliasColumnDef { name, data_type }, has_collation))
    }

    fn ordinality(&mut self) -> bool {
        self.accept(&["with", "ordinality"])
    }

    /// A function, or an expression that looks like one.
    fn function_factor(&mut self, lateral: bool) -> Result<TableFactor> {
        let start = self.span();
        if self.sees_json_table() {
            let Function { name, args, .. } = self.json_table()?;
            let args = if let FunctionArguments::List(list) = args { list.args } else { Vec::new() };
            return Ok(function_table(lateral, name, args, false, self.alias()?));
        }
        let call = match self.primary()? {
            Expr::Function(call) if call.over.is_none() && call.filter.is_none() && call.within_group.is_empty() => call,
            expr @ (Expr::Cast { .. }
            | Expr::Extract { .. }
            | Expr::Substring { .. }
            | Expr::Trim { .. }
            | Expr::Overlay { .. }
            | Expr::Position { .. }) => {
                return Ok(TableFactor::TableFunction { expr, alias: self.alias()? });
            }
            _ => return Err(self.source.near("syntax error", self.source.slice(start), start.start)),
        };
        let with_ordinality = self.ordinality();
        let (alias, collated) = self.alias_or_definitions()?;
        if !collated.is_empty() {
            // `f() AS t (a text COLLATE "C")` means `ROWS FROM (f() AS (a text COLLATE "C")) AS t`.
            let functions = vec![RowsFromFunction { call: Expr::Function(call), columns: collated.into() }];
            let (name, args) = RowsFrom { functions }.into_call(start);
            return Ok(function_table(lateral, name, args, with_ordinality, alias));
        }
        let Function { name, args, .. } = call;
        match args {
            FunctionArguments::List(list) if list.clauses.is_empty() && list.duplicate_treatment.is_none() => {
                Ok(function_table(lateral, name, list.args, with_ordinality, alias))
            }
            args => Ok(TableFactor::TableFunction { expr: Expr::Function(function(name, args)), alias }),
        }
    }

    /// `ROWS FROM (f(…), g(…) AS (a int)) [WITH ORDINALITY]`
    fn rows_from(&mut self, lateral: bool) -> Result<TableFactor> {
        let span = self.span();
        self.at += 2;
        let (name, args) = RowsFrom { functions: self.parens(Self::rows_from_function)? }.into_call(span);
        let with_ordinality = self.ordinality();
        let alias = self.alias()?;
        Ok(function_table(lateral, name, args, with_ordinality, alias))
    }

    fn rows_from_function(&mut self) -> Result<RowsFromFunction<'static, Expr>> {
        let span = self.span();
        // Stored texts have `CAST(f() AS TABLE(a int))`.
        let stored = self.word() == "cast";
        self.at += if stored { 2 } else { 0 };
        let call = self.primary()?;
        if stored {
            self.expect(&["as", "table"])?;
            let columns = self.parens(Self::defined_column)?;
            self.expect_token(&Token::RParen)?;
            return Ok(RowsFromFunction { call, columns: columns.into() });
        }
        if !matches!(call, Expr::Function(_)) {
            return Err(self.source.near("syntax error", self.source.slice(span), span.start));
        }
        let columns = if self.accept(&["as"]) { self.parens(Self::defined_column)? } else { Vec::new() };
        Ok(RowsFromFunction { call, columns: columns.into() })
    }

    fn defined_column(&mut self) -> Result<ColumnDef> {
        let (name, data_type) = (self.name()?, self.data_type()?);
        let options = if self.accept(&["collate"]) {
            vec![ColumnOptionDef { name: None, option: ColumnOption::Collation(self.qualified_name()?) }]
        } else {
            Vec::new()
        };
        Ok(ColumnDef { name, data_type, options })
    }
}

fn table(name: ObjectName, inheritance: Option<TableInheritance>) -> TableFactor {
    TableFactor::Table {
        name,
        alias: None,
        args: None,
        with_hints: Vec::new(),
        version: None,
        with_ordinality: false,
        partitions: Vec::new(),
        json_path: None,
        sample: None,
        index_directives: Vec::new(),
        inheritance,
    }
}

fn function_table(
    lateral: bool,
    name: ObjectName,
    args: Vec<FunctionArg>,
    with_ordinality: bool,
    alias: Option<TableAlias>,
) -> TableFactor {
    if lateral {
        return TableFactor::Function { lateral, name, args, with_ordinality, alias };
    }
    let is_unnest = |name: &ObjectName| matches!(&name.0[..], [part] if part.as_ident() == Some(&Ident::new("unnest")));
    let plain = |a: &FunctionArg| matches!(a, FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) if !is_variadic(e));
    if is_unnest(&name) && args.iter().all(plain) {
        let expr = |a| if let FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) = a { Some(e) } else { None };
        let array_exprs = args.into_iter().filter_map(expr).collect();
        return TableFactor::UNNEST { alias, array_exprs, with_offset: false, with_offset_alias: None, with_ordinality };
    }
    let mut factor = table(name, None);
    if let TableFactor::Table { args: place, alias: as_name, with_ordinality: ordinality, .. } = &mut factor {
        *place = Some(TableFunctionArgs { args, settings: None });
        *as_name = alias;
        *ordinality = with_ordinality;
    }
    factor
}
