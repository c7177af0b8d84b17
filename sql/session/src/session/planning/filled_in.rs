//! Queries that are kept as text, and so have values where they were written with parameters or variables: CREATE TABLE AS EXECUTE, and CREATE TABLE AS in a
//! procedural block. Likewise statements that contain a query and have its parameters: DECLARE, EXPLAIN and CREATE TABLE AS of the extended protocol.

use std::ops::ControlFlow;

use sqlparser::ast::{self, Value, VisitorMut};

use crate::catalog::types::references::lasting_text;
use crate::error::{Result, SqlError, SqlState};
use crate::front::{Ast, CreateTableAs, Ddl, Declare, Parsed, Statement, parse_expression};
use crate::functions::quote_literal;
use crate::grammar::CloneTree;
use crate::grammar::walk;
use crate::plan::bind::name_of;
use crate::session::Session;
use crate::session::extended::plannable;
use crate::types::{DataType, Datum, NO_TYPMOD, format_typed};

/// The value of a parameter or variable, and how that is declared.
pub(in crate::session) struct Argument {
    pub value: Datum,
    pub ty: DataType,
    pub typmod: i32,
    pub collation: Option<String>,
}

/// A copy of a query with a value in the place of every variable or parameter that `value` has one for. The output columns keep their names.
pub(in crate::session) fn with_variables(query: &Parsed, value: impl Fn(&ast::Expr) -> Option<Argument>) -> Result<Parsed> {
    rewritten(query, |tree| {
        let _ = walk::visit_mut(tree, &mut KeepNames(&|expr| value(expr).is_some()));
        fill(tree, &value)
    })
}

fn rewritten(query: &Parsed, edit: impl FnOnce(&mut ast::Statement) -> Result<()>) -> Result<Parsed> {
    let (Statement::Query { ast: tree, .. } | Statement::Dml(tree)) = &query.statement else {
        return Err(SqlError::internal("a statement without a tree has no place for values"));
    };
    let mut tree: ast::Statement = (**tree).clone_tree();
    edit(&mut tree)?;
    let tree = Ast::new(tree, query.depth + 8);
    let statement = match &query.statement {
        Statement::Query { as_of, .. } => Statement::Query { ast: tree, as_of: as_of.clone_tree() },
        _ => Statement::Dml(tree),
    };
    Ok(Parsed { statement, parameters: 0, variables: None, ..query.clone() })
}

fn fill(tree: &mut ast::Statement, value: impl Fn(&ast::Expr) -> Option<Argument>) -> Result<()> {
    let filled = walk::visit_expressions_mut(tree, |expr| match value(expr).map(|argument| literal(&argument)) {
        None => ControlFlow::Continue(()),
        Some(Ok(literal)) => {
            *expr = literal;
            ControlFlow::Continue(())
        }
        Some(Err(error)) => ControlFlow::Break(error),
    });
    filled.break_value().map_or(Ok(()), Err)
}

/// Gives each select item that contains a variable its present name as an alias. It holds the test for a variable.
struct KeepNames<'a>(&'a dyn Fn(&ast::Expr) -> bool);

impl VisitorMut for KeepNames<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        let find = |expr: &ast::Expr| if (self.0)(expr) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
        for item in &mut select.projection {
            if let ast::SelectItem::UnnamedExpr(expr) = &*item
                && walk::visit_expressions(expr, find).is_break()
            {
                let name = name_of(expr).map_or_else(|| "?column?".to_owned(), |name| name.0);
                *item = ast::SelectItem::ExprWithAlias { expr: expr.clone_tree(), alias: ast::Ident::with_quote('"', name) };
            }
        }
        ControlFlow::Continue(())
    }
}

/// A constant in parentheses, so that a subscript or a field can follow it.
fn literal(Argument { value, ty, typmod, collation }: &Argument) -> Result<ast::Expr> {
    let text = if value.is_null() { "NULL".to_owned() } else { quote_literal(&lasting_text(value, *ty)) };
    let collate = collation.as_ref().map(|name| format!(" COLLATE {}", ast::Ident::with_quote('"', name))).unwrap_or_default();
    parse_expression(&format!("(CAST({text} AS {}){collate})", format_typed(*ty, *typmod))).map(|parsed| parsed.1)
}

/// The value of a parameter, if the expression is one.
fn parameter(expr: &ast::Expr, types: &[DataType], values: &[Datum]) -> Option<Argument> {
    let ast::Expr::Value(ast::ValueWithSpan { value: Value::Placeholder(parameter), .. }) = expr else { return None };
    let at = parameter.strip_prefix('$')?.parse::<usize>().ok()?.checked_sub(1)?;
    Some(Argument { value: values.get(at)?.clone(), ty: *types.get(at)?, typmod: NO_TYPMOD, collation: None })
}

/// The statement with a plan within one of another kind, if it has parameters: they are the whole statement's.
pub(in crate::session) fn contained(parsed: &Parsed) -> Option<&Parsed> {
    let inner: &Parsed =
        if let Statement::Explain(_, inner) | Statement::Call(inner) = &parsed.statement { inner } else { query_within(parsed)? };
    (inner.parameters > 0 && plannable(inner)).then_some(inner)
}

/// The query whose rows a cursor or a new table gets.
pub(in crate::session) fn query_within(parsed: &Parsed) -> Option<&Parsed> {
    match &parsed.statement {
        Statement::Declare(declare) => Some(&declare.query),
        Statement::Ddl(ddl) => match &**ddl {
            Ddl::CreateTableAs(create) => Some(&create.query),
            _ => None,
        },
        _ => None,
    }
}

/// The whole statement with values for the parameters of what it contains. `None`: it has none.
pub(in crate::session) fn with_values(parsed: &Parsed, types: &[DataType], values: &[Datum]) -> Result<Option<Parsed>> {
    let Some(inner) = contained(parsed) else { return Ok(None) };
    let inner = with_variables(inner, |expr| parameter(expr, types, values))?;
    let statement = match &parsed.statement {
        Statement::Declare(declare) => Statement::Declare(Declare { query: Box::new(inner), ..declare.clone() }),
        Statement::Explain(options, _) => Statement::Explain(*options, Box::new(inner)),
        Statement::Ddl(ddl) => match &**ddl {
            Ddl::CreateTableAs(create) => Statement::Ddl(Ast::new(of_query(create, inner), parsed.depth + 8)),
            _ => return Ok(None),
        },
        _ => return Ok(None),
    };
    Ok(Some(Parsed { statement, parameters: 0, ..parsed.clone() }))
}

/// CREATE TABLE AS with another query.
pub(in crate::session) fn of_query(create: &CreateTableAs, query: Parsed) -> Ddl {
    Ddl::CreateTableAs(Box::new(CreateTableAs { query: Box::new(query), ..create.clone() }))
}

impl Session {
    /// CREATE TABLE AS EXECUTE with the query that was prepared. `None`: it is another statement.
    pub(in crate::session) async fn with_prepared_query(&mut self, ddl: &Ddl) -> Result<Option<Ddl>> {
        let Ddl::CreateTableAs(create) = ddl else { return Ok(None) };
        let Statement::Execute { name, args } = &create.query.statement else { return Ok(None) };
        let statement = self.statement_named(name)?;
        let Some(parsed) = statement.parsed.as_ref().filter(|parsed| matches!(parsed.statement, Statement::Query { .. })) else {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, "prepared statement is not a SELECT"));
        };
        let planned = self.planned(&statement).await?;
        let values = self.arguments(name, &planned, args).await?;
        let catalog = self.catalog().await?;
        let present = self.with_present_literals(parsed, &statement.literals, &planned.parameters, &catalog);
        let query = with_variables(present.as_ref().unwrap_or(parsed), |expr| parameter(expr, &planned.parameters, &values))?;
        if create.with_data {
            return Ok(Some(of_query(create, query)));
        }
        // PostgreSQL starts a prepared query also for WITH NO DATA, so the table and the command tag are those of a query without rows.
        Ok(Some(of_query(&CreateTableAs { with_data: true, ..(**create).clone() }, without_rows(&query)?)))
    }
}

/// The query with `LIMIT 0` in the place of its own limits.
fn without_rows(query: &Parsed) -> Result<Parsed> {
    let limit = Some(parse_expression("0")?.1);
    rewritten(query, |tree| {
        if let ast::Statement::Query(query) = tree {
            (query.limit_clause, query.fetch) = (Some(ast::LimitClause::LimitOffset { limit, offset: None, limit_by: Vec::new() }), None);
        }
        Ok(())
    })
}
