//! Functions in the FROM of a query that is printed: calls, `ROWS FROM` and `JSON_TABLE`.

use sqlparser::ast::{self, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, ObjectNamePart, TableFactor};

use super::query::QueryPrinter;
use crate::catalog::pinned;
use crate::deparse::Printer;
use crate::deparse::json_table::json_table_columns;
use crate::deparse::scope::{Scope, ScopeColumn, ScopeRelation};
use crate::functions::{FunctionBody, functions_named, quote_ident};
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::json::JsonNode;
use crate::grammar::ast_extensions::{RowsFrom, RowsFromFunction, collation_of};
use crate::types::DataType;

const UNNEST: &str = "unnest";
const JSON_TABLE: &str = "json_table";

/// A function in FROM.
struct TableFunction {
    call: ast::Function,
    has_ordinality: bool,
    alias: Option<ast::TableAlias>,
}

fn call(name: ast::ObjectName, args: Vec<FunctionArg>) -> ast::Function {
    ast::Function {
        name,
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(ast::FunctionArgumentList { duplicate_treatment: None, args, clauses: vec![] }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: vec![],
    }
}

fn arguments(call: &ast::Function) -> &[FunctionArg] {
    if let FunctionArguments::List(list) = &call.args { &list.args } else { &[] }
}

fn last_name(call: &ast::Function) -> &str {
    call.name.0.last().and_then(ObjectNamePart::as_ident).map_or("", |ident| &ident.value)
}

/// The arrays of a call of the built-in `unnest`.
fn unnested(call: &ast::Function) -> Option<Vec<&Expr>> {
    let plain = arguments(call).iter().map(|arg| if let FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) = arg { Some(e) } else { None });
    (call.name.0.len() == 1 && last_name(call) == UNNEST).then(|| plain.collect()).flatten()
}

impl TableFunction {
    fn of(factor: &TableFactor) -> Option<TableFunction> {
        let mut factor = factor.clone_tree();
        pinned::function::show(&mut factor);
        let (name, args, has_ordinality, alias) = match factor {
            TableFactor::Table { name, alias, args: Some(args), with_ordinality, .. } => (name, args.args, with_ordinality, alias),
            TableFactor::Function { name, args, with_ordinality, alias, .. } => (name, args, with_ordinality, alias),
            TableFactor::UNNEST { alias, array_exprs, with_ordinality, .. } => {
                let args = array_exprs.into_iter().map(|e| FunctionArg::Unnamed(FunctionArgExpr::Expr(e)));
                (ast::ObjectName::from(vec![ast::Ident::new(UNNEST)]), args.collect(), with_ordinality, alias)
            }
            _ => return None,
        };
        let has_definitions = alias.iter().flat_map(|alias| &alias.columns).any(|column| column.data_type.is_some());
        (!has_definitions).then(|| TableFunction { call: call(name, args), has_ordinality, alias })
    }

    fn rows_from(&self) -> Option<RowsFrom<'_>> {
        RowsFrom::of(&self.call.name, arguments(&self.call))
    }

    /// Whether it joins the rows of several calls.
    fn is_several(&self) -> bool {
        self.rows_from().is_some() || unnested(&self.call).is_some_and(|arrays| arrays.len() > 1)
    }
}

impl QueryPrinter<'_> {
    /// The relation that a function in FROM yields.
    pub(super) fn function_relation(&self, factor: &TableFactor, scope: &Scope<'_>) -> Option<ScopeRelation> {
        let function = TableFunction::of(factor)?;
        let json = JsonNode::of_call(&function.call);
        let own_name = if json.is_some() { JSON_TABLE } else { last_name(&function.call) };
        let name = function.alias.as_ref().map_or(own_name, |alias| &alias.name.value).to_owned();
        let aliases = function.alias.as_ref().map_or(&[][..], |alias| &alias.columns);
        let mut columns = match &json {
            Some(node) => json_table_columns(node),
            None if function.is_several() => Vec::new(),
            None => self.known_columns(&function, &name, scope),
        };
        // The columns of a user's function are not known here. The query can use those that the alias names.
        if aliases.len() > columns.len() {
            columns = aliases.iter().map(|_| ScopeColumn::new("", None)).collect();
        }
        for (column, alias) in columns.iter_mut().zip(aliases) {
            *column = ScopeColumn::new(&alias.name.value, column.ty);
        }
        (!columns.is_empty()).then(|| ScopeRelation { shown: name.clone(), name, columns, schema: None, listed: !aliases.is_empty() })
    }

    fn known_columns(&self, function: &TableFunction, name: &str, scope: &Scope<'_>) -> Vec<ScopeColumn> {
        let fields = functions_named(last_name(&function.call)).first().map_or(&[][..], |def| match def.body {
            FunctionBody::Set { columns, .. } => columns,
            _ => &[],
        });
        let mut columns: Vec<ScopeColumn> = fields.iter().map(|(name, ty)| ScopeColumn::new(*name, Some(*ty))).collect();
        if columns.is_empty() {
            let call = Expr::Function(function.call.clone_tree());
            let ty = self.view.print_in(scope, self.pretty, self, |printer: &Printer<'_>| printer.type_of(&call)).0;
            let is_expanded = ty.is_some_and(|ty| ty.base().is_composite());
            columns.push(ScopeColumn::new(name, ty.filter(|_| !is_expanded)));
        }
        // Unless the columns before it are certain, an alias at this position may name another one.
        let is_last = columns.iter().all(|column| column.ty.is_some());
        columns.extend(function.has_ordinality.then(|| ScopeColumn::new("ordinality", is_last.then_some(DataType::INT8))));
        columns
    }

    /// A function in FROM with its alias. `columns` is the list of its columns' names, in parentheses.
    pub(super) fn table_function(
        &self,
        factor: &TableFactor,
        relation: &ScopeRelation,
        columns: &str,
        scope: &Scope<'_>,
    ) -> Option<String> {
        let function = TableFunction::of(factor)?;
        let lateral = if matches!(factor, TableFactor::Function { lateral: true, .. }) { "LATERAL " } else { "" };
        let shown = quote_ident(&relation.shown);
        if JsonNode::of_call(&function.call).is_some() {
            let (table, is_sure) = self.view.print_in(scope, self.pretty, self, |printer| printer.json_table(&function.call));
            let lateral = if scope.relations.iter().any(|before| !before.name.is_empty()) { "LATERAL " } else { lateral };
            let alias = match relation.listed {
                true => format!(" {shown}{columns}"),
                false if function.alias.is_some() || relation.shown != JSON_TABLE => format!(" {shown}"),
                false => String::new(),
            };
            return Some(format!("{lateral}{}{alias}", table.filter(|_| is_sure)?));
        }
        let call = Expr::Function(function.call.clone_tree());
        let text = match function.rows_from() {
            Some(rows) => self.rows_from(&rows.functions, scope)?,
            None if function.is_several() => self.rows_from(&[RowsFromFunction { call: &call, columns: Vec::new().into() }], scope)?,
            None => self.expression(&call, scope)?,
        };
        Some(format!("{lateral}{text}{} {shown}{columns}", if function.has_ordinality { " WITH ORDINALITY" } else { "" }))
    }

    /// `unnest` of several arrays stands for one call for each.
    fn rows_from(&self, functions: &[RowsFromFunction<'_>], scope: &Scope<'_>) -> Option<String> {
        let (mut calls, mut arrays) = (Vec::new(), Vec::new());
        for function in functions {
            let unnested = if let Expr::Function(call) = function.call { unnested(call) } else { None };
            if let Some(unnested) = unnested.filter(|_| function.columns.is_empty()) {
                let printed: Vec<String> = unnested.iter().map(|array| self.expression(array, scope)).collect::<Option<_>>()?;
                calls.extend(printed.iter().map(|array| format!("{UNNEST}({array})")));
                arrays.extend(printed);
                continue;
            }
            let definition = |column: &ast::ColumnDef| {
                let ty = Printer::type_text(&column.data_type);
                collation_of(column).is_none().then(|| format!("{} {ty}", quote_ident(&column.name.value)))
            };
            let definitions: Vec<String> = function.columns.iter().map(definition).collect::<Option<_>>()?;
            let definitions = if definitions.is_empty() { String::new() } else { format!(" AS ({})", definitions.join(", ")) };
            calls.push(self.expression(function.call, scope)? + &definitions);
        }
        Some(if arrays.len() > 1 && arrays.len() == calls.len() {
            format!("UNNEST({})", arrays.join(", "))
        } else {
            format!("ROWS FROM({})", calls.join(", "))
        })
    }
}
