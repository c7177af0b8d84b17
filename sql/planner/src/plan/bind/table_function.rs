//! Functions in FROM.

use sqlparser::ast::{self, Spanned};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::arguments::Args;
use super::call::{in_information_schema, is_in_schema, is_syntax, set_columns};
use super::citext::Qualifier;
use super::from::FromItem;
use super::records::{self, Defined};
use super::routine::Call;
use super::scope::{RelEntry, RelKind, ScopeCol, SetCall, idents, name_span, shown};
use crate::catalog::routine::Routine;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::resolve::resolve_function;
use crate::functions::{FunctionBody, ORDINALITY, functions_named, runs_queries};
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::json::{JsonForm, JsonNode};
use crate::grammar::ast_extensions::{RowsFrom, RowsFromFunction, collation_of};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::plan::routine::Callee;
use crate::types::{DataType, NO_TYPMOD};

/// The view that shows what a function without arguments returns.
fn shown_by(function: &str) -> Option<&'static str> {
    Some(match function {
        "pg_config" => "pg_config",
        "pg_cursor" => "pg_cursors",
        "pg_hba_file_rules" => "pg_hba_file_rules",
        "pg_ident_file_mappings" => "pg_ident_file_mappings",
        "pg_lock_status" => "pg_locks",
        "pg_prepared_statement" => "pg_prepared_statements",
        "pg_show_all_file_settings" => "pg_file_settings",
        "pg_show_all_settings" => "pg_settings",
        "pg_timezone_abbrevs" => "pg_timezone_abbrevs",
        "pg_timezone_names" => "pg_timezone_names",
        _ => return None,
    })
}

/// One of the functions whose rows stand side by side.
enum Member {
    BuiltIn(String, Vec<Expr>),
    /// With the collations in its column definition list.
    Routine(Call, Vec<Option<String>>),
}

fn definitions(columns: &[ast::ColumnDef]) -> Vec<Defined<'_>> {
    columns.iter().map(|column| (&column.name, &column.data_type)).collect()
}

fn collations(columns: &[ast::ColumnDef]) -> Vec<Option<String>> {
    columns.iter().map(|column| Some(idents(collation_of(column)?).last()?.value.clone())).collect()
}

/// `unnest` of several arrays is as many functions.
fn unnested(arrays: Vec<Expr>) -> Vec<Member> {
    arrays.into_iter().map(|array| Member::BuiltIn("unnest".to_owned(), vec![array])).collect()
}

impl Binder<'_> {
    pub(super) fn function_item(
        &mut self,
        name: &ast::ObjectName,
        args: &[ast::FunctionArg],
        ordinality: bool,
        alias: Option<&ast::TableAlias>,
    ) -> Result<FromItem> {
        let span = name_span(name);
        if let Some(rows_from) = RowsFrom::of(name, args) {
            return self.rows_from(rows_from, ordinality, alias, span);
        }
        let columns = alias.map_or(&[][..], |a| &a.columns);
        let defined: Vec<Defined<'_>> = columns.iter().filter_map(|c| Some((&c.name, c.data_type.as_ref()?))).collect();
        self.call_item(name, args, &defined, ordinality, alias)
    }

    /// One call in FROM, with its column definition list.
    fn call_item(
        &mut self,
        name: &ast::ObjectName,
        args: &[ast::FunctionArg],
        defined: &[Defined<'_>],
        ordinality: bool,
        alias: Option<&ast::TableAlias>,
    ) -> Result<FromItem> {
        let span = name_span(name);
        if let Some(call) = self.routine_in_from(name, args, defined)? {
            let alias = alias.filter(|a| !a.name.value.is_empty());
            let item = self.routine_item(call, ordinality, alias.map(|a| a.name.value.as_str()));
            return self.named_item(item, alias);
        }
        if let Some(node) = JsonNode::of(name, args) {
            return self.sql_json_item(&node, ordinality, alias);
        }
        let parts = idents(name);
        let function = match parts[..] {
            [f] if !in_information_schema("information_schema", &f.value) => f.value.clone(),
            [schema, f] if is_in_schema(&schema.value, &f.value) => f.value.clone(),
            _ => return self.fail(span, SqlState::UNDEFINED_FUNCTION, format!("function {}() does not exist", shown(name))),
        };
        if let Some(view) = shown_by(&function).filter(|_| args.is_empty() && !ordinality)
            && let Some(table) = (self.cx.system)("pg_catalog", view)
        {
            return self.system_item(&table, "pg_catalog".to_owned(), &function, alias);
        }
        if function == "pg_available_extensions" && args.is_empty() && !ordinality {
            return self.available_extensions(alias);
        }
        if let ([_], "coalesce" | "greatest" | "least" | "nullif", false) = (&parts[..], function.as_str(), ordinality) {
            let args = self.args(args, span)?;
            if let Some(value) = self.in_function_arguments(|b| b.pseudo_function(&function, &args.exprs, span))? {
                if !defined.is_empty() {
                    return self.unsupported(span, "a column definition list for this built-in function");
                }
                return self.single_value(value, function, alias);
            }
        }
        let (bound, variadic) = self.bound_args(&function, args, span)?;
        let bound = self.with_qualifier(Qualifier::of_function(name), |b| b.citext_arguments(&function, bound))?;
        if let Some(call) = self.query_function(&function, &bound, defined, span)? {
            let alias = alias.filter(|a| !a.name.value.is_empty());
            let item = self.routine_item(call, ordinality, alias.map(|a| a.name.value.as_str()));
            return self.named_item(item, alias);
        }
        if records::makes_records(&function, &bound) {
            let item = self.record_item(&function, bound, defined, ordinality, span)?;
            return self.named_item(item, alias.filter(|a| !a.name.value.is_empty()));
        }
        if !defined.is_empty() && alias.is_none_or(|alias| alias.columns.iter().all(|column| column.data_type.is_none())) {
            return self.unsupported(span, "a column definition list for this built-in function");
        }
        if parts.len() == 1 && function == "unnest" && bound.len() > 1 && !variadic {
            return self.side_by_side(unnested(bound), ordinality, alias, span);
        }
        self.function_rel(&function, bound, variadic, ordinality, alias, span)
    }

    /// `JSON_TABLE`, or another SQL/JSON function as one row.
    fn sql_json_item(&mut self, node: &JsonNode<&ast::Expr>, ordinality: bool, alias: Option<&ast::TableAlias>) -> Result<FromItem> {
        if ordinality {
            return self.unsupported(node.span, "WITH ORDINALITY for an SQL/JSON function");
        }
        if node.form == JsonForm::Table {
            return self.in_function_arguments(|b| b.json_table(node, alias));
        }
        let value = self.in_function_arguments(|b| b.sql_json_value(node))?;
        self.single_value(value, node.form.words().to_owned(), alias)
    }

    /// `pg_available_extensions()`: the view of that name without `installed_version`.
    fn available_extensions(&mut self, alias: Option<&ast::TableAlias>) -> Result<FromItem> {
        let missing = || SqlError::internal("no view pg_available_extensions");
        let table = (self.cx.system)("pg_catalog", "pg_available_extensions").ok_or_else(missing)?;
        let mut item = self.system_item(&table, "pg_catalog".to_owned(), table.name, None)?;
        let mut entry = item.entries.pop().ok_or_else(missing)?;
        entry.cols.retain(|col| col.name != "installed_version");
        entry.oid = None;
        self.named_item(FromItem::of(item.rel, entry), alias)
    }

    /// The call of a user's function in FROM; `None` if the name means a built-in one.
    fn routine_in_from(&mut self, name: &ast::ObjectName, args: &[ast::FunctionArg], defined: &[Defined<'_>]) -> Result<Option<Call>> {
        if let Some(name) = super::sql_json::ordinary_name(name, args) {
            return match self.routine_in_from(&name, args, defined) {
                Err(error) if error.code == SqlState::UNDEFINED_FUNCTION => Ok(None),
                outcome => outcome,
            };
        }
        let span = name_span(name);
        let Some(candidates) = (if is_syntax(name) { None } else { self.candidates(name)? }) else { return Ok(None) };
        let args = self.args(args, span)?;
        let bound: Vec<Expr> = self.in_function_arguments(|b| args.exprs.iter().map(|e| b.expr(e)).collect())?;
        let Some(mut call) = self.routine_call(&candidates, &args, &bound, span)? else { return Ok(None) };
        self.define_columns(&mut call, defined, span)?;
        Ok(Some(call))
    }

    /// The call of a built-in function that runs queries, as that of a routine; `None` for any other function.
    fn query_function(&mut self, name: &str, bound: &[Expr], defined: &[Defined<'_>], span: Span) -> Result<Option<Call>> {
        if !functions_named(name).iter().any(runs_queries) {
            return Ok(None);
        }
        let types: Vec<DataType> = bound.iter().map(Expr::ty).collect();
        let resolved = resolve_function(name, &types, false).map_err(|e| self.at(span, e))?;
        let routine = Routine::of_built_in(resolved.def);
        let mut callee = Callee::new(&routine, resolved.arg_types.clone(), resolved.returns);
        callee.columns = set_columns(&resolved).into_iter().map(|(name, ty)| (name.to_owned(), ty, NO_TYPMOD)).collect();
        if !callee.columns.is_empty() && !defined.is_empty() {
            let message = "a column definition list is redundant for a function returning a named composite type";
            return self.fail(span, SqlState::SYNTAX_ERROR, message);
        }
        let mut call = Call { routine: routine.into(), callee, args: self.call_args(&resolved, bound.to_vec(), span)? };
        self.define_columns(&mut call, defined, span)?;
        self.asked.calls(resolved.def.oid);
        // The statement has nested statements, like one that calls a user's function.
        self.asked.calls(call.function().0.oid);
        Ok(Some(call))
    }

    /// An expression that stands in FROM like a function: one row of one column.
    pub(super) fn value_item(&mut self, e: &ast::Expr, alias: Option<&ast::TableAlias>) -> Result<FromItem> {
        let value = self.expr(e)?;
        let value = self.settle(value)?;
        self.single_value(value, super::names::name_of(e).map_or_else(|| "?column?".into(), |name| name.0), alias)
    }

    /// One row of one column, or of the fields of a composite value.
    fn single_value(&mut self, value: Expr, name: String, alias: Option<&ast::TableAlias>) -> Result<FromItem> {
        let name = alias.map_or(name, |alias| alias.name.value.clone());
        let id = self.column_for(name.clone(), &value);
        let rel = Rel::Project { input: Box::new(Rel::OneRow), exprs: vec![(id, value)] };
        let (rel, cols, is_composite) = self.with_fields(rel, vec![ScopeCol { name: name.clone(), id }]);
        self.named_item(FromItem::of(rel, RelEntry { scalar: !is_composite, ..RelEntry::new(name, cols, RelKind::Function) }), alias)
    }

    /// Gives a relation its alias.
    fn named_item(&mut self, mut item: FromItem, alias: Option<&ast::TableAlias>) -> Result<FromItem> {
        if let (Some(alias), Some(entry)) = (alias, item.entries.first_mut()) {
            // Columns that were defined have their names already.
            let alias = ast::TableAlias {
                columns: alias.columns.iter().filter(|c| c.data_type.is_none()).map(CloneTree::clone_tree).collect(),
                ..alias.clone_tree()
            };
            self.rename(entry, &alias)?;
            item.star = entry.cols.clone();
        }
        Ok(item)
    }

    /// Arguments of a function in FROM, and whether the last one is VARIADIC.
    fn bound_args(&mut self, function: &str, args: &[ast::FunctionArg], span: Span) -> Result<(Vec<Expr>, bool)> {
        let args = self.args(args, span)?;
        let bound = self.in_function_arguments(|b| args.exprs.iter().map(|e| b.expr(e)).collect())?;
        let bound = self.in_order(function, bound, &args, span)?;
        self.spread(function, bound, args.variadic, span)
    }

    fn in_function_arguments<T>(&mut self, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let scope = self.top();
        let saved = (
            scope.no_aggregates.replace("functions in FROM"),
            scope.no_windows.replace("functions in FROM"),
            scope.no_sets.replace("functions in FROM arguments"),
        );
        let bound = bind(self);
        let scope = self.top();
        (scope.no_aggregates, scope.no_windows, scope.no_sets) = saved;
        bound
    }

    /// `ROWS FROM (f(…), g(…))`: the functions' columns side by side, the shorter ones padded with NULL.
    fn rows_from(&mut self, node: RowsFrom<'_>, ordinality: bool, alias: Option<&ast::TableAlias>, span: Span) -> Result<FromItem> {
        if let [RowsFromFunction { call: ast::Expr::Function(f), columns }] = &node.functions[..]
            && let ast::FunctionArguments::List(list) = &f.args
            && !columns.is_empty()
        {
            let item = self.call_item(&f.name, &list.args, &definitions(columns), ordinality, alias)?;
            return self.collated_item(item, &collations(columns), span);
        }
        let mut members = Vec::new();
        for RowsFromFunction { call, columns } in node.functions {
            members.extend(self.members(call, &columns, span)?);
        }
        match <[Member; 1]>::try_from(members) {
            Ok([Member::BuiltIn(name, bound)]) => self.function_rel(&name, bound, false, ordinality, alias, span),
            Ok([Member::Routine(call, _)]) => {
                let item = self.routine_item(call, ordinality, alias.map(|a| a.name.value.as_str()));
                self.named_item(item, alias)
            }
            Err(members) => self.side_by_side(members, ordinality, alias, span),
        }
    }

    /// Gives the first columns of a function the collations of its column definition list.
    fn collated_item(&mut self, mut item: FromItem, collations: &[Option<String>], span: Span) -> Result<FromItem> {
        let Some(mut entry) = item.entries.pop() else { return Ok(item) };
        let rel = self.declare_collations(item.rel, &mut entry.cols, collations, span)?;
        Ok(FromItem::of(rel, entry))
    }

    /// What one call in ROWS FROM stands for.
    fn members(&mut self, call: &ast::Expr, columns: &[ast::ColumnDef], span: Span) -> Result<Vec<Member>> {
        let ast::Expr::Function(f) = call else { return Err(self.source.near("syntax error", &call.to_string(), call.span().start)) };
        let list = match &f.args {
            ast::FunctionArguments::List(list) if list.clauses.is_empty() => &list.args[..],
            ast::FunctionArguments::None => &[],
            _ => return self.unsupported(call.span(), "this call in ROWS FROM"),
        };
        if let Some(call) = self.routine_in_from(&f.name, list, &definitions(columns))? {
            return Ok(vec![Member::Routine(call, collations(columns))]);
        }
        if JsonForm::of(&f.name).is_some() {
            return self.unsupported(call.span(), "an SQL/JSON function in ROWS FROM");
        }
        let name = match idents(&f.name)[..] {
            [name] => name.value.clone(),
            [schema, name] if is_in_schema(&schema.value, &name.value) => name.value.clone(),
            _ => return self.fail(span, SqlState::UNDEFINED_FUNCTION, format!("function {}() does not exist", shown(&f.name))),
        };
        let (bound, variadic) = self.bound_args(&name, list, span)?;
        let bound = self.with_qualifier(Qualifier::of_function(&f.name), |b| b.citext_arguments(&name, bound))?;
        if let Some(call) = self.query_function(&name, &bound, &definitions(columns), span)? {
            return Ok(vec![Member::Routine(call, collations(columns))]);
        }
        if variadic || !columns.is_empty() {
            let what = if variadic { "VARIADIC" } else { "a column definition list" };
            return self.unsupported(call.span(), format!("{what} for a built-in function in ROWS FROM"));
        }
        Ok(if name == "unnest" && bound.len() > 1 { unnested(bound) } else { vec![Member::BuiltIn(name, bound)] })
    }

    /// The set that a member fills, and the columns that show it.
    fn member_set(&mut self, member: Member, span: Span) -> Result<(SetCall, Vec<(String, Expr)>)> {
        let (set, name) = match member {
            Member::Routine(call, _) => {
                let output = call.routine.outputs().next().map(|output| output.name.clone()).filter(|name| !name.is_empty());
                let name = output.unwrap_or_else(|| call.routine.name.clone());
                let (id, ty) = (self.result_column(&name, &call.callee), call.callee.returns);
                ((id, crate::plan::routine::function(call.routine.volatility(), true), call.into_args(), ty), name)
            }
            Member::BuiltIn(function, bound) => {
                let types: Vec<DataType> = bound.iter().map(Expr::ty).collect();
                let call = resolve_function(&function, &types, false).map_err(|e| self.at(span, e))?;
                self.asked.calls(call.def.oid);
                let (args, fields) = (self.call_args(&call, bound, span)?, set_columns(&call));
                if fields.len() > 1 {
                    let id = self.column(function, DataType::RECORD, -1);
                    let field = |(index, (name, ty)): (usize, (&str, DataType))| {
                        (name.to_owned(), Expr::Field { input: Box::new(self.column_expr(id)), index, ty })
                    };
                    return Ok(((id, FunctionRef(call.def), args, DataType::RECORD), fields.into_iter().enumerate().map(field).collect()));
                }
                let name = fields.first().map_or(function, |f| f.0.to_owned());
                ((self.column(name.clone(), call.returns, -1), FunctionRef(call.def), args, call.returns), name)
            }
        };
        let value = self.column_expr(set.0);
        Ok((set, self.fields_of(value.clone(), Span::empty()).unwrap_or_else(|_| vec![(name, value)])))
    }

    /// Several functions as one relation.
    fn side_by_side(&mut self, members: Vec<Member>, ordinality: bool, alias: Option<&ast::TableAlias>, span: Span) -> Result<FromItem> {
        let name = match members.first() {
            Some(Member::BuiltIn(name, _)) => name.clone(),
            Some(Member::Routine(call, _)) => call.routine.name.clone(),
            None => "unnest".to_owned(),
        };
        let (mut sets, mut exprs, mut cols) = (Vec::new(), Vec::new(), Vec::new());
        let mut declared = Vec::new();
        for member in members {
            declared.resize(cols.len(), None);
            if let Member::Routine(_, collations) = &member {
                declared.extend_from_slice(collations);
            }
            let (set, fields) = self.member_set(member, span)?;
            sets.push(set);
            for (name, field) in fields {
                let id = self.field_column(&name, &field);
                exprs.push((id, field));
                cols.push(ScopeCol { name, id });
            }
        }
        if ordinality {
            let id = self.column("ordinality", DataType::INT8, -1);
            sets.push((id, FunctionRef(&ORDINALITY), Vec::new(), DataType::INT8));
            exprs.push((id, self.column_expr(id)));
            cols.push(ScopeCol { name: "ordinality".into(), id });
        }
        let rel = Rel::ProjectSet { input: Box::new(Rel::OneRow), sets };
        let rel = self.declare_collations(Rel::Project { input: Box::new(rel), exprs }, &mut cols, &declared, span)?;
        let kind = RelKind::Function;
        let mut entry = RelEntry { name, schema: None, oid: None, cols, scalar: false, table: None, kind, presence: Default::default() };
        if let Some(alias) = alias {
            self.rename(&mut entry, alias)?;
        }
        Ok(FromItem::of(rel, entry))
    }

    fn function_rel(
        &mut self,
        name: &str,
        bound: Vec<Expr>,
        variadic: bool,
        ordinality: bool,
        alias: Option<&ast::TableAlias>,
        span: Span,
    ) -> Result<FromItem> {
        let types: Vec<DataType> = bound.iter().map(Expr::ty).collect();
        let shown = alias.map_or(name, |a| a.name.value.as_str()).to_owned();
        let recordset = self.recordset_rel(name, &bound, ordinality, span)?;
        let (rel, mut cols, scalar) = if let Some((rel, cols)) = recordset {
            (rel, cols, true)
        } else {
            match resolve_function(name, &types, variadic) {
                Ok(call) if matches!(call.def.body, FunctionBody::Set { .. }) => {
                    self.asked.calls(call.def.oid);
                    self.has_case |= crate::plan::collation::classifies_letters(call.def.name);
                    let args = self.call_args(&call, bound, span)?;
                    let columns = set_columns(&call);
                    let mut cols = Vec::new();
                    if columns.len() <= 1 {
                        // One column is named by the alias, unless the function names it itself.
                        let own = columns.first().map_or(shown.clone(), |c| c.0.to_owned());
                        let id = self.column(own.clone(), call.returns, -1);
                        cols.push(ScopeCol { name: own, id });
                    } else {
                        for (name, ty) in &columns {
                            let id = self.column(*name, *ty, -1);
                            cols.push(ScopeCol { name: (*name).to_owned(), id });
                        }
                    }
                    if call.returns == DataType::RECORD && columns.is_empty() {
                        let error = SqlError::new(
                            SqlState::SYNTAX_ERROR,
                            "a column definition list is required for functions returning \"record\"",
                        );
                        return Err(self.at(span, error));
                    }
                    if ordinality {
                        let id = self.column("ordinality", DataType::INT8, -1);
                        cols.push(ScopeCol { name: "ordinality".into(), id });
                    }
                    let ids: Vec<ColId> = cols.iter().map(|c| c.id).collect();
                    let scalar = columns.len() <= 1;
                    (Rel::Function { function: FunctionRef(self.of_release(call.def, &args)), args, cols: ids, ordinality }, cols, scalar)
                }
                _ => {
                    // The caller knows the qualifier, and has cast the `citext` arguments if they need it.
                    let value = self.with_qualifier(Qualifier::Other, |b| b.call_variadic(name, bound, variadic, span))?;
                    let id = self.column_for(shown.clone(), &value);
                    let mut exprs = vec![(id, value)];
                    let mut cols = vec![ScopeCol { name: shown.clone(), id }];
                    if ordinality {
                        let id = self.column("ordinality", DataType::INT8, -1);
                        exprs.push((id, Expr::Const { value: crate::types::Datum::Int8(1), ty: DataType::INT8 }));
                        cols.push(ScopeCol { name: "ordinality".into(), id });
                    }
                    (Rel::Project { input: Box::new(Rel::OneRow), exprs }, cols, true)
                }
            }
        };
        let (rel, scalar) = if scalar {
            let (rel, fields, composite) = self.with_fields(rel, cols);
            cols = fields;
            (rel, !composite)
        } else {
            (rel, false)
        };
        if let Some(alias) = alias
            && alias.columns.is_empty()
            && scalar
            && let Some(first) = cols.first_mut()
            && first.name == shown
        {
            first.name = alias.name.value.clone();
        }
        let (scalar, kind) = (scalar && !ordinality, RelKind::Function);
        let mut entry = RelEntry { name: shown, schema: None, oid: None, cols, scalar, table: None, kind, presence: Default::default() };
        if let Some(alias) = alias {
            self.rename(&mut entry, alias)?;
        }
        Ok(FromItem::of(rel, entry))
    }

    pub(super) fn unnest(
        &mut self,
        arrays: &[ast::Expr],
        ordinality: bool,
        alias: Option<&ast::TableAlias>,
        span: Span,
    ) -> Result<FromItem> {
        let bound: Vec<Expr> = self.in_function_arguments(|b| arrays.iter().map(|e| b.expr(e)).collect())?;
        if bound.len() != 1 {
            return self.side_by_side(unnested(bound), ordinality, alias, span);
        }
        let Some(mut call) = self.unnest_of_user(&bound, span)? else {
            return self.function_rel("unnest", bound, false, ordinality, alias, span);
        };
        let columns = alias.map_or(&[][..], |a| &a.columns);
        let defined: Vec<Defined<'_>> = columns.iter().filter_map(|c| Some((&c.name, c.data_type.as_ref()?))).collect();
        self.define_columns(&mut call, &defined, span)?;
        let alias = alias.filter(|a| !a.name.value.is_empty());
        let item = self.routine_item(call, ordinality, alias.map(|a| a.name.value.as_str()));
        self.named_item(item, alias)
    }

    /// The call of a user's function named `unnest`, if that fits best.
    fn unnest_of_user(&mut self, bound: &[Expr], span: Span) -> Result<Option<Call>> {
        let name = ast::ObjectName::from(vec![ast::Ident::new("unnest")]);
        let Some(candidates) = (if self.is_client_text() { self.candidates(&name)? } else { None }) else { return Ok(None) };
        let call = self.routine_call(&candidates, &Args::default(), bound, span)?;
        // This syntax has no name that the stored text could replace by an OID.
        if call.is_some() && self.recording.is_some() {
            let error = SqlError::unsupported("a user's function named unnest in FROM of a stored definition");
            return Err(self.at(span, error.hint("Qualify its name with the schema.")));
        }
        Ok(call)
    }
}
