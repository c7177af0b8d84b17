//! `JSON_TABLE`: a function that finds the items of all paths, and above it a projection that computes each column from its path's item.

use rustc_hash::FxHashSet;
use sqlparser::ast::{self, Spanned};

use super::query::PathOperands;
use super::{Node, constant, is_json};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::sql_json::{JSON_TABLE, Operation, TablePlan};
use crate::grammar::ast_extensions::json::{BehaviorKind, JsonForm, literal_text};
use crate::plan::bind::Binder;
use crate::plan::bind::from::FromItem;
use crate::plan::bind::scope::{RelEntry, RelKind, ScopeCol};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::{ColId, Rel};
use crate::types::json::write_string;
use crate::types::limits::deeper;
use crate::types::{DataType, Datum, NO_TYPMOD, parse_text};

/// Most columns of a table, as in PostgreSQL.
const COLUMNS_MAX: usize = 1664;

/// What has been bound of a table.
struct Parts<'n> {
    plan: TablePlan,
    /// The function's columns for the paths: an item and its number for each.
    found: Vec<ColId>,
    /// Its columns for the arguments of PASSING.
    variables: Vec<(&'n str, ColId)>,
    columns: Vec<(ScopeCol, Expr)>,
}

impl Binder<'_> {
    pub(in crate::plan::bind) fn json_table(&mut self, node: &Node<'_>, alias: Option<&ast::TableAlias>) -> Result<FromItem> {
        let on_error = node.on_error.as_ref().map(|behavior| (behavior.kind, behavior.span));
        if let Some((_, span)) = on_error.filter(|(kind, _)| !matches!(kind, BehaviorKind::Error | BehaviorKind::EmptyArray)) {
            let error = SqlError::new(SqlState::SYNTAX_ERROR, "invalid ON ERROR behavior");
            return Err(self.at(span, error.detail("Only EMPTY [ ARRAY ] or ERROR is allowed in the top-level ON ERROR clause.")));
        }
        let root = node.name.as_ref().map_or("json_table_path_0", |name| &name.value);
        self.check_table_names(&node.columns, &mut FxHashSet::from_iter([root]))?;
        let document = self.json_document(node)?;
        let (names, values): (Vec<&str>, Vec<Expr>) = self.json_variables(node)?.into_iter().unzip();
        let variables = names.iter().zip(&values).map(|(name, value)| (*name, self.column(*name, value.ty(), NO_TYPMOD))).collect();
        let plan = TablePlan { paths: Vec::new(), raises_errors: matches!(on_error, Some((BehaviorKind::Error, _))) };
        let mut parts = Parts { plan, found: Vec::new(), variables, columns: Vec::new() };
        self.table_path(node, 0, &mut parts)?;
        if parts.columns.len() > COLUMNS_MAX {
            return self.fail(node.span, SqlState::TOO_MANY_COLUMNS, format!("functions in FROM can return at most {COLUMNS_MAX} columns"));
        }
        if let Some(given) = alias.map(|alias| alias.columns.len()).filter(|given| *given > parts.columns.len()) {
            let message = format!("JSON_TABLE function has {} columns available but {given} columns specified", parts.columns.len());
            return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
        }
        let args = std::iter::once(document).chain(parts.plan.arguments(&names).into_iter().map(constant)).chain(values).collect();
        let cols = parts.found.into_iter().chain(parts.variables.into_iter().map(|(_, id)| id)).collect();
        let input = Box::new(Rel::Function { function: FunctionRef(&JSON_TABLE), args, cols, ordinality: false });
        let (cols, exprs): (Vec<ScopeCol>, _) = parts.columns.into_iter().map(|(col, value)| (col.clone(), (col.id, value))).unzip();
        let mut entry = RelEntry::new(node.form.words(), cols, RelKind::Function);
        if let Some(alias) = alias {
            self.rename(&mut entry, alias)?;
        }
        Ok(FromItem::of(Rel::Project { input, exprs }, entry))
    }

    /// Columns and paths share one set of names.
    fn check_table_names<'n>(&self, columns: &'n [Node<'_>], taken: &mut FxHashSet<&'n str>) -> Result<()> {
        for column in columns {
            if let Some(name) = column.name.as_ref().filter(|name| !taken.insert(&name.value)) {
                return self.fail(
                    name.span,
                    SqlState::DUPLICATE_ALIAS,
                    format!("duplicate JSON_TABLE column or path name: {}", name.value),
                );
            }
            deeper(|| self.check_table_names(&column.columns, taken))?;
        }
        Ok(())
    }

    /// The path of a table, a nested path or a column. Stored text keeps it a plain literal, which is all that PostgreSQL's grammar takes.
    fn written_path(&self, node: &Node<'_>) -> Result<Datum> {
        let (mut text, mut span) = (String::from("$."), node.span);
        match node.operands.last() {
            Some(path) => (text, span) = (literal_text(path.value).unwrap_or_default().to_owned(), path.value.span()),
            None => write_string(&mut text, node.name.as_ref().map_or("", |name| &name.value)),
        }
        parse_text(DataType::JSONPATH, NO_TYPMOD, &text, self.cx.session).map_err(|error| self.at(span, error))
    }

    /// Adds the root or a nested path, its own columns, and then those of the paths within it.
    fn table_path(&mut self, node: &Node<'_>, parent: usize, parts: &mut Parts<'_>) -> Result<()> {
        let position = parts.plan.paths.len();
        parts.plan.paths.push((self.written_path(node)?, parent));
        let (item, number) = (self.column("item", DataType::JSONB, NO_TYPMOD), self.column("ordinality", DataType::INT4, NO_TYPMOD));
        parts.found.extend([item, number]);
        let mut has_ordinality = false;
        for column in node.columns.iter().filter(|column| column.form != JsonForm::NestedPath) {
            let value = match column.form {
                JsonForm::OrdinalityColumn if std::mem::replace(&mut has_ordinality, true) => {
                    return self.fail(column.span, SqlState::SYNTAX_ERROR, "only one FOR ORDINALITY column is allowed");
                }
                JsonForm::OrdinalityColumn => self.column_expr(number),
                _ => self.table_column(column, item, &parts.variables)?,
            };
            let name = column.name.as_ref().map(|name| name.value.clone()).unwrap_or_default();
            parts.columns.push((ScopeCol { id: self.column_for(name.clone(), &value), name }, value));
        }
        let mut nested = node.columns.iter().filter(|column| column.form == JsonForm::NestedPath);
        nested.try_for_each(|path| deeper(|| self.table_path(path, position, parts)))
    }

    fn table_column(&mut self, column: &Node<'_>, item: ColId, variables: &[(&str, ColId)]) -> Result<Expr> {
        let ty = self.json_returning(column, false)?.map_or(DataType::TEXT, |(ty, _)| ty);
        let is_structured = is_json(ty.base()) || ty.base().is_array() || ty.base().is_composite();
        let is_formatted = column.returning_format.is_some() || column.wrapper.is_some() || column.quotes.is_some();
        let operation = match column.form {
            JsonForm::ExistsColumn => Operation::Exists,
            _ if is_structured || is_formatted => Operation::Query,
            _ => Operation::Value,
        };
        self.check_json_clauses(column, operation)?;
        let path = constant((self.written_path(column)?, DataType::JSONPATH));
        let variables = variables.iter().map(|(name, id)| (*name, self.column_expr(*id))).collect();
        let value = self.path_call(column, operation, PathOperands { document: self.column_expr(item), path, variables })?;
        if !ty.is_domain() {
            return Ok(value);
        }
        // Where a nested path has found nothing, its columns are NULL whatever their domains demand.
        let has_item = Expr::IsNull { input: Box::new(self.column_expr(item)), negated: true };
        Ok(Expr::Case { branches: vec![(has_item, value)], otherwise: None, ty })
    }
}
