//! INSERT, UPDATE, DELETE.

use sqlparser::ast::{
    Assignment, AssignmentTarget, Delete, DoUpdate, Expr, FromTable, Insert, InsertOverriding, ObjectName, ObjectNamePart, OnConflict,
    OnConflictAction, OnInsert, SelectItem, Subscript, TableAliasWithoutColumns, TableObject, TableWithJoins, Update, UpdateTableFromKind,
};
use sqlparser::tokenizer::Token;

use super::ast_extensions::{Arbiter, ArbiterKey, ExprNode, ReturnedRow, ReturningAliases, Step};
use super::parser::Parser;
use crate::error::Result;

impl Parser<'_> {
    /// `INSERT INTO t [AS a] [(columns)] [OVERRIDING …] … [ON CONFLICT …] [RETURNING …]`
    pub(super) fn insert(&mut self) -> Result<Insert> {
        let insert_token = self.attached();
        self.at += 1;
        self.expect(&["into"])?;
        let table = TableObject::TableName(self.qualified_name()?);
        let table_alias = if self.accept(&["as"]) { Some(TableAliasWithoutColumns { explicit: true, alias: self.name()? }) } else { None };
        let columns = if self.is(&Token::LParen) && !self.query_in_parens() { self.parens(Self::assigned_name)? } else { Vec::new() };
        let overriding = self.overriding()?;
        let source = if overriding.is_none() && columns.is_empty() && self.accept(&["default", "values"]) {
            None
        } else {
            Some(Box::new(self.query()?))
        };
        let on = if self.accept(&["on", "conflict"]) { Some(OnInsert::OnConflict(self.on_conflict()?)) } else { None };
        let returning = self.returning()?;
        Ok(Insert {
            insert_token,
            optimizer_hints: Vec::new(),
            or: None,
            ignore: false,
            into: true,
            table,
            table_alias,
            columns,
            by_name: false,
            overwrite: false,
            source,
            assignments: Vec::new(),
            partitioned: None,
            after_columns: Vec::new(),
            overriding,
            has_table_keyword: false,
            on,
            returning,
            output: None,
            replace_into: false,
            priority: None,
            insert_alias: None,
            settings: None,
            format_clause: None,
            multi_table_insert_type: None,
            multi_table_into_clauses: Vec::new(),
            multi_table_when_clauses: Vec::new(),
            multi_table_else_clause: None,
        })
    }

    /// Whether the parenthesis that comes next holds a query and no column names.
    fn query_in_parens(&self) -> bool {
        let parens = (0..).take_while(|n| self.peek_at(*n) == Some(&Token::LParen)).count();
        self.begins_query_at(parens)
    }

    /// `OVERRIDING SYSTEM | USER VALUE`
    pub(super) fn overriding(&mut self) -> Result<Option<InsertOverriding>> {
        if !self.accept(&["overriding"]) {
            return Ok(None);
        }
        let kind = self.one_of(&[("system", true), ("user", false)])?;
        self.expect(&["value"])?;
        Ok(Some(if kind { InsertOverriding::System } else { InsertOverriding::User }))
    }

    pub(super) fn returning(&mut self) -> Result<Option<Vec<SelectItem>>> {
        if !self.accept(&["returning"]) {
            return Ok(None);
        }
        let span = self.span();
        if !self.accept(&["with"]) {
            return self.select_list().map(Some);
        }
        let aliases = self.parens(|p| {
            let row = p.one_of(&[("old", ReturnedRow::Old), ("new", ReturnedRow::New)])?;
            p.expect(&["as"])?;
            Ok((row, p.name()?))
        })?;
        Ok(Some(std::iter::once(ReturningAliases { aliases }.into_item(span)).chain(self.select_list()?).collect()))
    }

    fn on_conflict(&mut self) -> Result<OnConflict> {
        let conflict_target = if self.accept(&["on", "constraint"]) {
            Some(Arbiter::Constraint { name: &super::names::object(self.name()?) }.into_target())
        } else if self.is(&Token::LParen) {
            let elements = self.parens(Self::index_element)?;
            let predicate = if self.accept(&["where"]) { Some(self.expr()?) } else { None };
            Some(Arbiter::Index { elements: elements.into(), predicate }.into_target())
        } else {
            None
        };
        self.expect(&["do"])?;
        if self.accept(&["nothing"]) {
            return Ok(OnConflict { conflict_target, action: OnConflictAction::DoNothing });
        }
        self.expect(&["update", "set"])?;
        let assignments = self.assignments()?;
        let selection = if self.accept(&["where"]) { Some(self.expr()?) } else { None };
        Ok(OnConflict { conflict_target, action: OnConflictAction::DoUpdate(DoUpdate { assignments, selection }) })
    }

    /// A column, a call, or an expression in parentheses, with its collation and operator class.
    fn index_element(&mut self) -> Result<Expr> {
        let (span, mut element) = (self.span(), self.primary()?);
        if self.accept(&["collate"]) {
            element = Expr::Collate { expr: Box::new(element), collation: self.qualified_name()? };
        }
        let has_class = matches!(self.peek(), Some(Token::Word(_))) && !matches!(self.word(), "asc" | "desc" | "nulls");
        let class = if has_class { self.qualified_name()?.0.pop().and_then(|part| part.as_ident().cloned()) } else { None };
        let _ = self.accept(&["asc"]) || self.accept(&["desc"]);
        let _ = self.accept(&["nulls", "first"]) || self.accept(&["nulls", "last"]);
        Ok(ArbiterKey { element, class: class.as_ref() }.into_expr(span))
    }

    /// The column that is assigned to, with subscripts and fields.
    pub fn assigned_name(&mut self) -> Result<ObjectName> {
        let mut parts = vec![ObjectNamePart::Identifier(self.name()?)];
        loop {
            let span = self.span();
            match self.peek() {
                Some(Token::Period) => {
                    self.at += 1;
                    parts.push(Step::Field { name: &self.label()? }.into_part(span));
                }
                Some(Token::LBracket) => {
                    let step = match self.subscript()? {
                        Subscript::Index { index } => Step::Element { index },
                        Subscript::Slice { lower_bound, upper_bound, .. } => Step::Slice { lower: lower_bound, upper: upper_bound },
                    };
                    parts.push(step.into_part(span));
                }
                _ => return Ok(ObjectName(parts)),
            }
        }
    }

    /// `a = 1, (b, c) = (2, 3), …`
    pub(super) fn assignments(&mut self) -> Result<Vec<Assignment>> {
        self.list(|p| {
            let target = if p.is(&Token::LParen) {
                AssignmentTarget::Tuple(p.parens(Self::assigned_name)?)
            } else {
                AssignmentTarget::ColumnName(p.assigned_name()?)
            };
            p.expect_token(&Token::Eq)?;
            Ok(Assignment { target, value: p.expr()? })
        })
    }

    /// `WHERE …`, `WHERE CURRENT OF cursor`
    fn where_or_current(&mut self) -> Result<Option<Expr>> {
        if !self.accept(&["where"]) {
            return Ok(None);
        }
        let span = self.span();
        if self.accept(&["current", "of"]) {
            return Ok(Some(ExprNode::CurrentOf { cursor: &self.name()? }.into_expr(span)));
        }
        self.expr().map(Some)
    }

    /// `UPDATE t SET … [FROM …] [WHERE …] [RETURNING …]`
    pub(super) fn update(&mut self) -> Result<Update> {
        let update_token = self.attached();
        self.at += 1;
        let table = TableWithJoins { relation: self.target()?, joins: Vec::new() };
        self.expect(&["set"])?;
        let assignments = self.assignments()?;
        let from = if self.accept(&["from"]) { Some(UpdateTableFromKind::AfterSet(self.sources()?)) } else { None };
        let selection = self.where_or_current()?;
        Ok(Update {
            update_token,
            optimizer_hints: Vec::new(),
            table,
            on_cluster: None,
            assignments,
            from,
            selection,
            returning: self.returning()?,
            output: None,
            or: None,
            order_by: Vec::new(),
            limit: None,
            settings: None,
        })
    }

    /// `DELETE FROM t [USING …] [WHERE …] [RETURNING …]`
    pub(super) fn delete(&mut self) -> Result<Delete> {
        let delete_token = self.attached();
        self.at += 1;
        self.expect(&["from"])?;
        let table = TableWithJoins { relation: self.target()?, joins: Vec::new() };
        let using = if self.accept(&["using"]) { Some(self.sources()?) } else { None };
        let selection = self.where_or_current()?;
        Ok(Delete {
            delete_token,
            optimizer_hints: Vec::new(),
            tables: Vec::new(),
            from: FromTable::WithFromKeyword(vec![table]),
            on_cluster: None,
            using,
            selection,
            returning: self.returning()?,
            output: None,
            order_by: Vec::new(),
            limit: None,
            settings: None,
        })
    }
}
