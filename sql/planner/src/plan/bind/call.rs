//! Function calls.
//!
//! Aggregate, window and set-returning calls are taken out of the expression: they are collected in the scope of the query
//! that computes them, and a column of that query's Aggregate, Window or ProjectSet node stands in their place.

use sqlparser::ast::{self, FunctionArgumentClause, FunctionArguments, Spanned};
use sqlparser::tokenizer::Span;

use super::arguments::Args;
use super::expr::call_expr;
use super::overloads::{Candidates, Given};
use super::scope::{PendingWindow, Scope, SetCall, idents, name_span};
use super::special::in_pg_catalog;
use super::whole_row::RecordFields;
use super::{Binder, sort_operator};
use crate::catalog::routine::{Routine, RoutineKind};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::registry::{functions_named, hiding_functions_named};
use crate::functions::resolve::{ResolvedCall, resolve_function};
use crate::functions::{FunctionBody, FunctionDef, json_aggregate_wrapper, spread};
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::json::JsonNode;
use crate::grammar::ast_extensions::{Exclusion, FrameEnd};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::plan::node::*;
use crate::plan::same::all_same;
use crate::types::casts::CastContext;
use crate::types::{DataType, Datum};

/// The place that refuses window and set-returning calls with words of its own.
const AGGREGATE_ARGUMENTS: &str = "aggregate arguments";
const WINDOW_ARGUMENTS: &str = "window function arguments";

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Scalar,
    Aggregate,
    Window,
    Set,
}

fn kind_of(def: &FunctionDef) -> Kind {
    match def.body {
        FunctionBody::Aggregate { .. } => Kind::Aggregate,
        FunctionBody::Window => Kind::Window,
        FunctionBody::Set { .. } => Kind::Set,
        FunctionBody::Scalar(_) | FunctionBody::Typed(_) | FunctionBody::Executor => Kind::Scalar,
    }
}

/// Whether a name before parentheses is a keyword of an expression.
pub(super) fn is_syntax(name: &ast::ObjectName) -> bool {
    let is_keyword = |word: &str| matches!(word, "coalesce" | "greatest" | "least" | "nullif" | "row" | "grouping");
    matches!(idents(name)[..], [name] if name.quote_style.is_none() && is_keyword(&name.value))
}

/// Whether a user's routine may stand in for a built-in aggregate that PostgreSQL 15 lacks.
fn may_precede_built_in(candidates: &Candidates, name: &str) -> bool {
    let is_new = |ty: DataType| matches!(ty, DataType::BYTEA | DataType::RECORD) || ty.base().is_composite();
    let takes_new = |routine: &Routine| routine.parameters.iter().any(|parameter| is_new(parameter.ty));
    hiding_functions_named(name).is_empty()
        || (matches!(name, "min" | "max") && candidates.routines.iter().any(|(_, routine)| takes_new(routine)))
}

fn is_ordered_set(aggregate: &str) -> bool {
    matches!(aggregate, "mode" | "percentile_cont" | "percentile_disc")
}

/// The helper functions that PostgreSQL keeps in information_schema, and that are found there only.
pub(super) fn in_information_schema(schema: &str, name: &str) -> bool {
    schema == "information_schema" && name.starts_with("_pg_")
}

/// Whether a schema has functions of this name.
pub(super) fn is_in_schema(schema: &str, name: &str) -> bool {
    schema == "pg_catalog" || in_information_schema(schema, name) || crate::catalog::extension::has_function(schema, name)
}

/// The output columns of a set-returning function that has several, with the types that they have in this call.
pub(super) fn set_columns(call: &ResolvedCall) -> Vec<(&'static str, DataType)> {
    let FunctionBody::Set { columns, .. } = call.def.body else { return Vec::new() };
    let element = call.arg_types.first().and_then(|ty| ty.element());
    let concrete = |ty: DataType| if ty == DataType::ANYELEMENT { element.unwrap_or(ty) } else { ty };
    columns.iter().map(|(name, ty)| (*name, concrete(*ty))).collect()
}

impl Binder<'_> {
    /// A call, as the syntax has it.
    pub(super) fn function(&mut self, f: &ast::Function) -> Result<Expr> {
        if let Some(node) = JsonNode::of_call(f) {
            return self.sql_json_call(f, &node);
        }
        if let [database, schema, name] = idents(&f.name)[..] {
            if database.value != self.cx.session.database {
                return self.unsupported(database.span, "a reference to another database");
            }
            // What is recorded of a call is found by the position of its name.
            let schema = ast::Ident { span: database.span, ..schema.clone() };
            return self.function(&ast::Function { name: vec![schema, name.clone()].into(), ..f.clone_tree() });
        }
        match self.function_by_name(f) {
            Err(no_function) if no_function.code == SqlState::UNDEFINED_FUNCTION => self.field_in_place_of_call(f, no_function),
            value => value,
        }
    }

    fn function_by_name(&mut self, f: &ast::Function) -> Result<Expr> {
        let is_call = matches!(f.args, FunctionArguments::List(_)) && !is_syntax(&f.name);
        match if is_call { self.candidates(&f.name)? } else { None } {
            Some(candidates) => self.function_among(&candidates, f),
            None if super::returning::is_merge_action(f) => self.merge_action_call(name_span(&f.name)),
            None => self.built_in_function(f).or_else(|error| self.json_constructor_instead(f, error)),
        }
    }

    /// A call by a name that users' routines have.
    pub(super) fn function_among(&mut self, candidates: &Candidates, f: &ast::Function) -> Result<Expr> {
        let span = name_span(&f.name);
        let name = idents(&f.name).last().map_or("", |name| name.value.as_str());
        let built_in = functions_named(name).first().filter(|_| candidates.includes_built_in).map(kind_of);
        if built_in == Some(Kind::Aggregate) && may_precede_built_in(candidates, name) {
            let only_users = Candidates { name: candidates.name.clone(), routines: candidates.routines.clone(), includes_built_in: false };
            match self.function_among(&only_users, f) {
                Err(error) if error.code == SqlState::UNDEFINED_FUNCTION => {}
                outcome => return outcome,
            }
        }
        if matches!(built_in, Some(Kind::Aggregate | Kind::Window)) && !self.is_overridden(candidates, f, span)? {
            match self.built_in_function(f) {
                Err(error) if error.code == SqlState::UNDEFINED_FUNCTION => {}
                outcome => return outcome,
            }
        }
        let args = self.arguments(f, span)?;
        let is_plain =
            f.over.is_none() && f.filter.is_none() && f.within_group.is_empty() && !args.distinct && !args.star && args.order.is_empty();
        let is_aggregate = |routine: &Routine| routine.kind == RoutineKind::Aggregate && routine.parameters.len() == args.exprs.len();
        if !is_plain || candidates.routines.iter().any(|(_, routine)| is_aggregate(routine)) {
            return self.user_aggregate(candidates, f, &args, span);
        }
        let bound = args.exprs.iter().map(|e| self.expr(e)).collect::<Result<Vec<_>>>()?;
        if let Some(call) = self.routine_call(candidates, &args, &bound, span)? {
            return self.routine_value(call, span);
        }
        let bound = self.in_order(name, bound, &args, span)?;
        self.call_variadic(name, bound, args.variadic, span)
    }

    /// Whether a user's routine fits a call better than the built-in aggregate or window function of its name.
    fn is_overridden(&mut self, candidates: &Candidates, f: &ast::Function, span: Span) -> Result<bool> {
        let args = self.arguments(f, span)?;
        if args.star || !f.within_group.is_empty() {
            return Ok(false);
        }
        let given = Given { types: self.types_of(&args.exprs)?, names: &args.names, variadic: args.variadic };
        Ok(matches!(self.choose(candidates, &given, "function", span), Ok(Some(_))))
    }

    /// The types of expressions that will be bound again. The calls in them are not left in the scopes.
    fn types_of(&mut self, exprs: &[&ast::Expr]) -> Result<Vec<DataType>> {
        let state = |s: &Scope| ([s.aggregates.len(), s.grouping.len(), s.windows.len(), s.sets.len()], s.written_subqueries.clone());
        let before: Vec<_> = self.scopes.iter().map(state).collect();
        let types = exprs.iter().map(|e| Ok(self.expr(e)?.ty())).collect();
        for (scope, ([aggregates, groupings, windows, sets], subqueries)) in self.scopes.iter_mut().zip(before) {
            scope.aggregates.truncate(aggregates);
            scope.grouping.truncate(groupings);
            scope.windows.truncate(windows);
            scope.sets.truncate(sets);
            scope.written_subqueries = subqueries;
        }
        types
    }

    fn built_in_function(&mut self, f: &ast::Function) -> Result<Expr> {
        let parts = idents(&f.name);
        let span = name_span(&f.name);
        let name = match parts[..] {
            [name] => name.value.as_str(),
            [schema, name] if is_in_schema(&schema.value, &name.value) => name.value.as_str(),
            [schema, name] => {
                if crate::types::own::find_type(Some(&schema.value), &name.value).is_some() {
                    let args = self.arguments(f, span)?;
                    let bound = args.exprs.iter().map(|e| self.expr(e)).collect::<Result<Vec<_>>>()?;
                    if let Some(range) = self.range_constructor(Some(&schema.value), &name.value, &bound, span)? {
                        return Ok(range);
                    }
                }
                return self.undefined_function(f, &schema.value, span);
            }
            _ => return self.fail(span, SqlState::SYNTAX_ERROR, "improper qualified name"),
        };
        if parts.len() == 1 && in_information_schema("information_schema", name) {
            return self.fail(span, SqlState::UNDEFINED_FUNCTION, format!("function {name}() does not exist"));
        }
        if let FunctionArguments::Subquery(query) = &f.args {
            return if name == "array" { self.array_subquery(query, span) } else { self.unsupported(span, "a query as an argument") };
        }
        if f.null_treatment.is_some() {
            return self.unsupported(span, "RESPECT NULLS / IGNORE NULLS");
        }
        if matches!(f.args, FunctionArguments::None) && parts.len() == 1 {
            return self.value_function(name, span);
        }
        let args = self.arguments(f, span)?;
        let plain = f.over.is_none() && f.filter.is_none() && f.within_group.is_empty() && args.is_plain();
        if plain && parts.len() == 1 {
            if let Some(expr) = self.pseudo_function(name, &args.exprs, span)? {
                return Ok(expr);
            }
            match name {
                "row" => return self.row(&args.exprs),
                "grouping" => return self.grouping_call(&args.exprs, span),
                "current_timestamp" | "localtimestamp" | "current_time" | "localtime" if args.exprs.len() == 1 => {
                    let precision = args.exprs[0].to_string().parse::<i32>().ok().filter(|p| (0..=6).contains(p));
                    let (value, precision) = (self.value_function_call(name, span)?, precision.unwrap_or(6));
                    let ty = value.ty();
                    let value = self.cast(value, ty, precision, span)?;
                    return Ok(self.matched_by_key(format!("{name}({precision})"), value));
                }
                _ => {}
            }
        }
        let kind = functions_named(name).first().map_or(Kind::Scalar, kind_of);
        if f.over.is_some() {
            return self.window_call(name, f, &args, kind, span);
        }
        match kind {
            Kind::Aggregate => self.aggregate_call(name, f, &args, span),
            Kind::Window if !f.within_group.is_empty() => self.hypothetical(name, f, &args, span),
            Kind::Window => self.fail(span, SqlState::WRONG_OBJECT_TYPE, format!("window function {name} requires an OVER clause")),
            _ => {
                let not_aggregate = |what: &str| format!("{what} specified, but {name} is not an aggregate function");
                if args.distinct {
                    return self.fail(span, SqlState::WRONG_OBJECT_TYPE, not_aggregate("DISTINCT"));
                }
                if args.star && !functions_named(name).is_empty() {
                    return self.fail(
                        span,
                        SqlState::WRONG_OBJECT_TYPE,
                        format!("{name}(*) specified, but {name} is not an aggregate function"),
                    );
                }
                if !args.order.is_empty() {
                    return self.fail(span, SqlState::WRONG_OBJECT_TYPE, not_aggregate("ORDER BY"));
                }
                if !f.within_group.is_empty() {
                    return self.fail(span, SqlState::WRONG_OBJECT_TYPE, not_aggregate("WITHIN GROUP"));
                }
                if f.filter.is_some() {
                    return self.fail(span, SqlState::WRONG_OBJECT_TYPE, not_aggregate("FILTER"));
                }
                let bound = args.exprs.iter().map(|e| self.expr(e)).collect::<Result<Vec<_>>>()?;
                if let ("ts_rewrite", [_, Expr::Const { value: Datum::Text(rules), .. }]) = (name, &bound[..]) {
                    return self.rewritten_by(args.exprs[0], rules);
                }
                if let Some(value) = self.call_of_hiding_type(&parts, &bound, span)? {
                    return Ok(value);
                }
                if functions_named(name).is_empty()
                    && let Some(range) = self.range_constructor(None, name, &bound, span)?
                {
                    return Ok(range);
                }
                let bound = self.in_order(name, bound, &args, span)?;
                let call = self.call_variadic(name, bound, args.variadic, span);
                if parts.len() == 2 { call.map_err(in_pg_catalog) } else { call }
            }
        }
    }

    pub(super) fn arguments<'e>(&self, f: &'e ast::Function, span: Span) -> Result<Args<'e>> {
        let mut out = Args::default();
        if let FunctionArguments::List(list) = &f.args {
            out = self.args(&list.args, span)?;
            out.distinct = matches!(list.duplicate_treatment, Some(ast::DuplicateTreatment::Distinct));
            for clause in &list.clauses {
                match clause {
                    FunctionArgumentClause::OrderBy(keys) => out.order.extend(keys),
                    other => return self.unsupported(span, format!("{other} in a function call")),
                }
            }
        }
        if out.exprs.len() > 100 && functions_named(&f.name.to_string()).is_empty() {
            return self.fail(span, SqlState::TOO_MANY_ARGUMENTS, "cannot pass more than 100 arguments to a function");
        }
        Ok(out)
    }

    /// The error for a qualified name that no function has.
    fn undefined_function(&mut self, f: &ast::Function, schema: &str, span: Span) -> Result<Expr> {
        if schema != "pg_temp" && self.cx.catalog.schema_named(self.cx.database, schema).is_none() {
            return self.fail(span, SqlState::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist"));
        }
        let args = self.arguments(f, span)?;
        let bound = args.exprs.iter().map(|e| self.expr(e)).collect::<Result<Vec<_>>>()?;
        let none = Candidates { name: super::scope::shown(&f.name), routines: vec![], includes_built_in: false };
        self.routine_call(&none, &args, &bound, span)?;
        Err(SqlError::internal("a function was chosen among none"))
    }

    /// CURRENT_DATE and the others that are called without parentheses.
    fn value_function(&mut self, name: &str, span: Span) -> Result<Expr> {
        let value = self.value_function_call(name, span)?;
        Ok(self.matched_by_key(name.to_owned(), value))
    }

    /// The ordinary call that computes one of them.
    fn value_function_call(&mut self, name: &str, span: Span) -> Result<Expr> {
        let to = match name {
            "current_timestamp" => return self.call_bound("now", Vec::new(), span),
            "current_date" => DataType::DATE,
            "current_time" => DataType::TIMETZ,
            "localtime" => DataType::TIME,
            "localtimestamp" => DataType::TIMESTAMP,
            "user" | "current_role" => return self.call_bound("current_user", Vec::new(), span),
            "current_catalog" => return self.call_bound("current_database", Vec::new(), span),
            other => return self.call_bound(other, Vec::new(), span),
        };
        let now = self.call_bound("now", Vec::new(), span)?;
        self.cast(now, to, -1, span)
    }

    /// A call of an ordinary or set-returning function over bound arguments.
    pub(super) fn call_bound(&mut self, name: &str, args: Vec<Expr>, span: Span) -> Result<Expr> {
        self.call_variadic(name, args, false, span)
    }

    /// The same; `variadic`: the last argument is an array of arguments.
    pub(super) fn call_variadic(&mut self, name: &str, args: Vec<Expr>, variadic: bool, span: Span) -> Result<Expr> {
        let of_array = format!("{}{name}", spread::PREFIX);
        let (name, variadic) = if variadic && is_spread_later(&of_array, &args) { (of_array.as_str(), false) } else { (name, variadic) };
        let (args, variadic) = self.spread(name, args, variadic, span)?;
        let args = match self.recordset_value(name, args, span)? {
            Ok(value) => return Ok(value),
            Err(args) => args,
        };
        let args = if super::json_casts::writes_json(name) { self.with_json_casts(args, span)? } else { args };
        let args = self.citext_arguments(name, args)?;
        let types: Vec<DataType> = args.iter().map(Expr::ty).collect();
        if name == "pg_collation_for" && types == [DataType::UNKNOWN] {
            // An untyped literal has a collation only under COLLATE, which the binder keeps as a call once it knows that it matters.
            self.has_case = true;
            if !matches!(args[0], Expr::Call { .. }) {
                return Ok(Self::null(DataType::TEXT));
            }
            let text = self.settle(args[0].clone())?;
            return self.call_bound(name, vec![text], span);
        }
        // A type's name before a literal reads it, even where a function of that name takes another type: `cidr('10.0.0.0/8')`.
        if let ([DataType::UNKNOWN], Some(ty)) = (&types[..], DataType::from_call_name(name))
            && let Some(value) = self.try_coerce(args[0].clone(), ty, -1, CastContext::Explicit, span)?
        {
            return Ok(value);
        }
        if let ([arg], Some(ty)) = (&args[..], DataType::from_typname(name))
            && !functions_named(name).iter().any(|function| function.args == types)
            && let Some(value) = self.cast_by_name(arg, ty, span)?
        {
            return Ok(value);
        }
        let call = match resolve_function(name, &types, variadic) {
            Ok(call) => call,
            Err(error) => {
                // `name(row)` selects a field, also where a type has that name.
                if let ([row], SqlState::UNDEFINED_FUNCTION) = (&args[..], error.code)
                    && DataType::from_call_name(name).is_some()
                    && let Some((_, field)) = self.composite_fields(row).into_iter().flatten().find(|field| field.0 == name)
                {
                    return Ok(field);
                }
                // `int4(x)`, `date(x)`: a type's name is a cast.
                if error.code == SqlState::UNDEFINED_FUNCTION
                    && args.len() == 1
                    && let Some(ty) = DataType::from_call_name(name)
                    && let Some(arg) = args.into_iter().next()
                    && let Some(cast) = self.try_coerce(arg, ty, -1, CastContext::Explicit, span)?
                {
                    return Ok(cast);
                }
                return Err(self.at(span, error));
            }
        };
        self.asked.calls(call.def.oid);
        self.has_case |= crate::plan::collation::classifies_letters(call.def.name) || call.def.name == "pg_collation_for";
        // `hstore` of a NULL row has the fields of its type, so the row keeps that type.
        let keeps_type = call.def.name == "hstore" && call.def.args == [DataType::RECORD];
        let args = if keeps_type { args } else { self.call_args(&call, args, span)? };
        match kind_of(call.def) {
            Kind::Set => self.set_call(&call, args, span),
            Kind::Aggregate | Kind::Window => self.fail(span, SqlState::WRONG_OBJECT_TYPE, format!("{name} cannot be called here")),
            Kind::Scalar => Ok(call_expr(self.of_release(call.def, &args), args, call.returns)),
        }
    }

    /// Coerces arguments; packs variadic ones into an array.
    pub(super) fn call_args(&mut self, call: &ResolvedCall, args: Vec<Expr>, span: Span) -> Result<Vec<Expr>> {
        let mut out = Vec::with_capacity(args.len());
        for (arg, ty) in args.into_iter().zip(&call.arg_types) {
            out.push(self.argument_of(call.def, arg, *ty, span)?);
        }
        if let Some(from) = call.pack_from
            && from <= out.len()
        {
            let elements = out.split_off(from);
            let element = call.arg_types.get(from).copied().unwrap_or(DataType::TEXT);
            out.push(Expr::Array { elements, element, nested: false });
        }
        Ok(out)
    }

    /// Coerces one argument of a built-in function or operator.
    pub(super) fn argument_of(&mut self, function: &FunctionDef, arg: Expr, ty: DataType, span: Span) -> Result<Expr> {
        // PostgreSQL defines these by a cast to `text`.
        let casts_to_text = matches!(function.name, "textanycat" | "anytextcat" | "quote_literal" | "quote_nullable");
        // Unlike its output function, the cast of an `inet` always shows the length of the mask.
        if casts_to_text
            && ty != DataType::TEXT
            && (arg.ty().base() == DataType::INET || self.user_cast(arg.ty(), DataType::TEXT).is_some())
        {
            return self.cast(arg, DataType::TEXT, -1, span);
        }
        let arg = self.with_field_modifiers(function, arg);
        self.coerce(arg, ty, span)
    }

    fn set_call(&mut self, call: &ResolvedCall, args: Vec<Expr>, span: Span) -> Result<Expr> {
        let result = match call.def.body {
            FunctionBody::Set { columns: [_, _, ..], .. } => (DataType::RECORD, Some(super::whole_row::fields_named(&set_columns(call)))),
            _ => (call.returns, None),
        };
        self.set_column(FunctionRef(self.of_release(call.def, &args)), call.def.name, args, result, span)
    }

    /// The column that a set-returning call in a select list fills with values of a type, or with records of these fields.
    pub(super) fn set_column(
        &mut self,
        function: FunctionRef,
        name: &str,
        args: Vec<Expr>,
        (ty, fields): (DataType, Option<RecordFields>),
        span: Span,
    ) -> Result<Expr> {
        let Some(scope) = self.scopes.last() else {
            return self.fail(span, SqlState::FEATURE_NOT_SUPPORTED, "set-returning functions are not allowed here");
        };
        if let Some(place) = scope.no_sets {
            if place == "CASE/WHEN" {
                return self.fail(span, SqlState::DATATYPE_MISMATCH, "argument of CASE/WHEN must not return a set");
            }
            let message = match place {
                AGGREGATE_ARGUMENTS => "aggregate function calls cannot contain set-returning function calls".to_owned(),
                WINDOW_ARGUMENTS => "window function calls cannot contain set-returning function calls".to_owned(),
                _ => format!("set-returning functions are not allowed in {place}"),
            };
            return self.fail(span, SqlState::FEATURE_NOT_SUPPORTED, message);
        }
        // The same call twice goes through its rows in step: GROUP BY and ORDER BY mean that of the select list.
        let is_same = |set: &&SetCall| {
            set.1 == function && set.2.len() == args.len() && set.2.iter().zip(&args).all(|(a, b)| same(a, b) && !volatile(a))
        };
        if let Some(id) = scope.sets.iter().find(is_same).map(|set| set.0) {
            return Ok(self.column_expr(id));
        }
        let id = self.column(name, ty, -1);
        self.records.extend(fields.map(|fields| (id, fields)));
        if let Some(scope) = self.scopes.last_mut() {
            scope.sets.push((id, function, args, ty));
        }
        Ok(self.column_expr(id))
    }

    /// A call of an aggregate, with or without OVER.
    pub(super) fn aggregate_or_window(&mut self, name: &str, f: &ast::Function, args: &Args<'_>, span: Span) -> Result<Expr> {
        if f.over.is_some() { self.window_call(name, f, args, Kind::Aggregate, span) } else { self.aggregate_call(name, f, args, span) }
    }

    fn aggregate_call(&mut self, name: &str, f: &ast::Function, args: &Args<'_>, span: Span) -> Result<Expr> {
        let Some(level) = self.scopes.len().checked_sub(1) else {
            return self.fail(span, SqlState::GROUPING_ERROR, "aggregate functions are not allowed here");
        };
        let was_in_aggregate = std::mem::replace(&mut self.scopes[level].in_aggregate, true);
        let saved_windows = self.scopes[level].no_windows.replace(AGGREGATE_ARGUMENTS);
        let saved_sets = self.scopes[level].no_sets.replace(AGGREGATE_ARGUMENTS);
        let named_before = self.named_columns.len();
        let call = self.aggregate_parts(name, f, args, span);
        let scope = &mut self.scopes[level];
        scope.in_aggregate = was_in_aggregate;
        scope.no_windows = saved_windows;
        scope.no_sets = saved_sets;
        let call = call?;
        // It belongs to the innermost query whose columns it uses.
        let mut used: ColSet = self.named_columns.drain(named_before..).collect();
        for e in call.args.iter().chain(&call.filter).chain(call.order.iter().map(|k| &k.expr)) {
            columns_of(e, &self.subqueries, &mut used);
        }
        let of_inner_call = self.scopes.iter().rposition(|scope| scope.aggregates.iter().any(|inner| used.contains(&inner.0)));
        let of_columns = self.scopes.iter().rposition(|scope| used.iter().any(|id| scope.owns(*id)));
        let owner = of_columns.max(of_inner_call).unwrap_or(level);
        if self.scopes[owner].in_aggregate || of_inner_call == Some(owner) {
            return self.fail(span, SqlState::GROUPING_ERROR, "aggregate function calls cannot be nested");
        }
        if !f.within_group.is_empty() {
            let mut sorted = ColSet::default();
            call.order.iter().map(|key| &key.expr).chain(&call.filter).for_each(|e| columns_of(e, &self.subqueries, &mut sorted));
            if self.owner_of(&sorted).is_some_and(|outer| outer < owner) {
                let message = "outer-level aggregate cannot contain a lower-level variable in its direct arguments";
                return self.fail(span, SqlState::GROUPING_ERROR, message);
            }
            self.scopes[owner].direct_arguments.extend(call.args.iter().take(args.exprs.len()).cloned());
        }
        if let Some(place) = self.scopes[owner].no_aggregates {
            let code = if place == super::recursion::TERM { SqlState::INVALID_RECURSION } else { SqlState::GROUPING_ERROR };
            return self.fail(span, code, format!("aggregate functions are not allowed in {place}"));
        }
        // The same aggregate twice is computed once, unless its arguments differ each time.
        let is_stable = !call.args.iter().chain(&call.filter).chain(call.order.iter().map(|key| &key.expr)).any(volatile);
        // Printing is slow, so only calls with the same arguments are compared in full.
        let is_same = |other: &AggregateCall| {
            all_same(&other.args, &call.args)
                && all_same(other.filter.as_slice(), call.filter.as_slice())
                && format!("{other:?}") == format!("{call:?}")
        };
        if let Some((id, _)) = self.scopes[owner].aggregates.iter().find(|(_, c)| is_stable && is_same(c)) {
            let id = *id;
            return Ok(self.column_expr(id));
        }
        let id = self.column(name, call.ty, -1);
        self.scopes[owner].aggregates.push((id, call));
        Ok(self.column_expr(id))
    }

    fn aggregate_parts(&mut self, name: &str, f: &ast::Function, args: &Args<'_>, span: Span) -> Result<AggregateCall> {
        if let Some(call) = self.hypothetical_parts(name, f, args, span)? {
            return Ok(call);
        }
        let bound = args.exprs.iter().map(|e| self.expr(e)).collect::<Result<Vec<_>>>()?;
        let (name, bound) = self.chosen_aggregate(name, f, bound)?;
        let name = name.as_str();
        let bound = self.in_order(name, bound, args, span)?;
        let mut bound = self.citext_arguments(name, bound)?;
        let mut order_asts: Vec<&ast::OrderByExpr> = args.order.clone();
        let within = !f.within_group.is_empty();
        if within {
            order_asts = f.within_group.iter().collect();
        }
        let early_filter = if self.options.parameter_order { self.call_filter(f)? } else { None };
        let mut order = Vec::new();
        for key in &order_asts {
            let expr = self.expr(&key.expr)?;
            let expr = self.settle(expr)?;
            if within {
                bound.push(expr.clone());
            }
            order.push(self.sort_key(expr, &key.options, key.expr.span())?);
        }
        if args.star && name != "count" {
            return self.fail(span, SqlState::UNDEFINED_FUNCTION, format!("function {name}() does not exist"));
        }
        let types: Vec<DataType> = bound.iter().map(Expr::ty).collect();
        if !args.star && types.is_empty() && name == "count" {
            return self.fail(span, SqlState::WRONG_OBJECT_TYPE, "count(*) must be used to call a parameterless aggregate function");
        }
        let call = resolve_function(name, &types, args.variadic).map_err(|e| self.at(span, e))?;
        self.asked.calls(call.def.oid);
        let ordered = is_ordered_set(name);
        if within && ordered && f.within_group.len() != 1 {
            return self.fail(span, SqlState::UNDEFINED_FUNCTION, format!("function {name} takes one ordering column"));
        }
        if within != ordered {
            let message = if ordered {
                format!("WITHIN GROUP is required for ordered-set aggregate {name}")
            } else {
                format!("{name} is not an ordered-set aggregate, so it cannot have WITHIN GROUP")
            };
            return self.fail(span, SqlState::WRONG_OBJECT_TYPE, message);
        }
        let bound = self.call_args(&call, bound, span)?;
        if within {
            // The sort keys see the coerced values.
            let direct = bound.len() - order.len();
            for ((key, arg), written) in order.iter_mut().zip(&bound[direct..]).zip(&order_asts) {
                key.expr = sort_operator::sorted_value(arg.clone(), &written.options);
            }
        }
        if args.distinct {
            // An argument that is converted to what the function takes is still the one that ORDER BY names.
            for key in &mut order {
                if let Some(arg) = bound.iter().find(|a| same(given(a), &key.expr)) {
                    key.expr = arg.clone();
                }
            }
        }
        // A user's aggregate collects its arguments as one row, which is also its last sort key.
        let fields = match &bound[..] {
            [row @ Expr::Row { fields }] if order.last().is_some_and(|key| same(row, &key.expr)) => &fields[..],
            _ => &[],
        };
        let is_listed = |(key, written): (&SortKey, &&ast::OrderByExpr)| {
            let sorted = |field: &Expr| sort_operator::sorted_value(field.clone(), &written.options);
            bound.iter().any(|arg| same(arg, &key.expr)) || fields.iter().any(|field| same(&sorted(field), &key.expr))
        };
        if args.distinct && !order.iter().zip(&order_asts).all(is_listed) {
            let message = "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list";
            return self.fail(span, SqlState::INVALID_COLUMN_REFERENCE, message);
        }
        let bound = self.json_aggregate_args(call.def, bound, args.distinct, span)?;
        let filter = if early_filter.is_some() { early_filter } else { self.call_filter(f)? };
        Ok(AggregateCall { function: FunctionRef(call.def), args: bound, distinct: args.distinct, order, filter, ty: call.returns })
    }

    fn call_filter(&mut self, f: &ast::Function) -> Result<Option<Expr>> {
        let Some(filter) = &f.filter else { return Ok(None) };
        let bound = self.expr(filter)?;
        self.boolean(bound, "FILTER", filter.span()).map(Some)
    }

    /// Converts the arguments of a JSON aggregate whose form depends on the session. DISTINCT still compares the unconverted ones.
    fn json_aggregate_args(&mut self, def: &FunctionDef, args: Vec<Expr>, distinct: bool, span: Span) -> Result<Vec<Expr>> {
        if args.iter().all(|arg| json_aggregate_wrapper(def, arg.ty()).is_none()) {
            return Ok(args);
        }
        let mut out = if distinct { args.clone() } else { Vec::new() };
        let has_key = args.len() == 2;
        for (at, arg) in args.into_iter().enumerate() {
            let ty = arg.ty().base();
            let is_structured = ty == DataType::RECORD || ty.is_composite() || ty.is_array();
            let is_key = has_key && at == 0;
            out.push(match json_aggregate_wrapper(def, ty) {
                // The accumulator refuses a structured key.
                Some(_) if is_key && is_structured => arg,
                Some(wrapper) if is_key && self.json_cast(ty).is_some() => self.call_bound(wrapper, vec![arg], span)?,
                Some(_) if is_key => {
                    let json = self.call_bound("to_json", vec![arg], span)?;
                    let root = self.literal("{}", DataType::TEXT_ARRAY, -1, span)?;
                    self.operator("#>>", json, root, span, span)?
                }
                Some(wrapper) => self.call_bound(wrapper, vec![arg], span)?,
                None => arg,
            });
            if matches!(def.name, "json_agg" | "json_agg_strict") {
                out.push(Expr::Const { value: Datum::Bool(is_structured), ty: DataType::BOOL });
            }
        }
        Ok(out)
    }

    /// The innermost query that has one of these columns, or the innermost of all.
    fn owner_of(&self, used: &ColSet) -> Option<usize> {
        let has = |scope: &Scope| used.iter().any(|id| scope.owns(*id));
        self.scopes.iter().rposition(has).or_else(|| self.scopes.len().checked_sub(1))
    }

    fn grouping_call(&mut self, args: &[&ast::Expr], span: Span) -> Result<Expr> {
        let bound = args.iter().map(|e| self.expr(e)).collect::<Result<Vec<_>>>()?;
        let id = self.column("grouping", DataType::INT4, -1);
        let mut used = ColSet::default();
        bound.iter().for_each(|e| columns_of(e, &self.subqueries, &mut used));
        let owner = self.owner_of(&used);
        let is_same = |(_, other): &&(ColId, Vec<Expr>)| other.len() == bound.len() && other.iter().zip(&bound).all(|(a, b)| same(a, b));
        if let Some((id, _)) = owner.and_then(|owner| self.scopes[owner].grouping.iter().find(is_same)) {
            return Ok(self.column_expr(*id));
        }
        match owner.and_then(|owner| self.scopes.get_mut(owner)) {
            Some(scope) if scope.no_aggregates.is_none() => scope.grouping.push((id, bound)),
            _ => return self.fail(span, SqlState::GROUPING_ERROR, "grouping operations are not allowed here"),
        }
        Ok(self.column_expr(id))
    }

    fn window_call(&mut self, name: &str, f: &ast::Function, args: &Args<'_>, kind: Kind, span: Span) -> Result<Expr> {
        let Some(level) = self.scopes.len().checked_sub(1) else {
            return self.fail(span, SqlState::WINDOWING_ERROR, "window functions are not allowed here");
        };
        if let Some(place) = self.scopes[level].no_windows {
            if place == AGGREGATE_ARGUMENTS {
                return self.fail(span, SqlState::GROUPING_ERROR, "aggregate function calls cannot contain window function calls");
            }
            return self.fail(span, SqlState::WINDOWING_ERROR, format!("window functions are not allowed in {place}"));
        }
        if !matches!(kind, Kind::Window | Kind::Aggregate) {
            if functions_named(name).is_empty() {
                let bound = args.exprs.iter().map(|e| self.expr(e)).collect::<Result<Vec<_>>>()?;
                return self.call_bound(name, bound, span);
            }
            let message = format!("OVER specified, but {name} is not a window function nor an aggregate function");
            return self.fail(span, SqlState::WRONG_OBJECT_TYPE, message);
        }
        if name == "count" && !args.star && args.exprs.is_empty() {
            return self.fail(span, SqlState::WRONG_OBJECT_TYPE, "count(*) must be used to call a parameterless aggregate function");
        }
        if is_ordered_set(name) && f.within_group.is_empty() {
            return self.fail(span, SqlState::WRONG_OBJECT_TYPE, format!("WITHIN GROUP is required for ordered-set aggregate {name}"));
        }
        if args.distinct {
            return self.fail(span, SqlState::FEATURE_NOT_SUPPORTED, "DISTINCT is not implemented for window functions");
        }
        if !args.order.is_empty() || !f.within_group.is_empty() {
            return self.unsupported(span, "aggregate ORDER BY for window functions");
        }
        if f.filter.is_some() && kind == Kind::Window {
            return self.unsupported(span, "FILTER for non-aggregate window functions");
        }
        let saved = self.scopes[level].no_windows.replace(WINDOW_ARGUMENTS);
        let result = self.window_parts(name, f, args, span);
        self.scopes[level].no_windows = saved;
        let (partition, order, call) = result?;
        Ok(self.window_column(name, (partition, order, call)))
    }

    /// The column of a window call. The same call twice is one column, which DISTINCT and ORDER BY can share.
    pub(super) fn window_column(&mut self, name: &str, (partition, order, call): (Vec<Expr>, Vec<SortKey>, WindowCall)) -> Expr {
        let printed = format!("{partition:?}{order:?}{call:?}");
        let is_same = |w: &&PendingWindow| {
            w.call.function == call.function
                && all_same(&w.call.args, &call.args)
                && all_same(&w.partition, &partition)
                && format!("{:?}{:?}{:?}", w.partition, w.order, w.call) == printed
        };
        let is_repeatable = !call.args.iter().chain(&call.filter).any(volatile);
        if let Some(col) = self.top().windows.iter().find(is_same).filter(|_| is_repeatable).map(|window| window.col) {
            return self.column_expr(col);
        }
        let col = self.column(name, call.ty, -1);
        self.top().windows.push(PendingWindow { col, partition, order, call });
        self.column_expr(col)
    }

    fn window_parts(
        &mut self,
        name: &str,
        f: &ast::Function,
        args: &Args<'_>,
        span: Span,
    ) -> Result<(Vec<Expr>, Vec<SortKey>, WindowCall)> {
        let saved = self.scope()?.no_sets.replace(WINDOW_ARGUMENTS);
        let bound = args.exprs.iter().map(|e| self.expr(e)).collect::<Result<Vec<_>>>();
        self.scope()?.no_sets = saved;
        let (name, bound) = self.chosen_aggregate(name, f, bound?)?;
        let bound = self.in_order(&name, bound, args, span)?;
        let bound = self.citext_arguments(&name, bound)?;
        let types: Vec<DataType> = bound.iter().map(Expr::ty).collect();
        let call = resolve_function(&name, &types, false).map_err(|e| self.at(span, e))?;
        self.asked.calls(call.def.oid);
        let bound = self.call_args(&call, bound, span)?;
        let bound = self.json_aggregate_args(call.def, bound, false, span)?;
        let filter = self.call_filter(f)?;
        let spec = match &f.over {
            Some(ast::WindowType::WindowSpec(spec)) => spec.clone_tree(),
            Some(ast::WindowType::NamedWindow(ident)) => self.named_window(ident, true)?,
            None => return Err(SqlError::internal("no OVER")),
        };
        let spec = self.inherit_window(spec)?;
        let mut partition = Vec::new();
        for e in &spec.partition_by {
            let bound = self.expr(e)?;
            let bound = self.settle(bound)?;
            partition.push(if self.modifiers().has_uneven_padding(&bound) { crate::plan::padding::unpadded(bound) } else { bound });
        }
        let mut order = Vec::new();
        for key in &spec.order_by {
            let bound = self.expr(&key.expr)?;
            let bound = self.settle(bound)?;
            order.push(self.sort_key(bound, &key.options, key.expr.span())?);
        }
        let frame = self.frame(spec.window_frame.as_ref(), &order, span)?;
        Ok((partition, order, WindowCall { function: FunctionRef(call.def), args: bound, filter, frame, ty: call.returns }))
    }

    fn named_window(&mut self, ident: &ast::Ident, _whole: bool) -> Result<ast::WindowSpec> {
        self.scope()?.used_windows.insert(ident.value.clone());
        let found = self.scopes.last().and_then(|s| s.named_windows.iter().find(|w| w.0 == ident.value));
        match found {
            Some((_, spec)) => Ok(spec.clone_tree()),
            None => self.fail(ident.span, SqlState::UNDEFINED_OBJECT, format!("window \"{}\" does not exist", ident.value)),
        }
    }

    /// `OVER (w ORDER BY …)`: the base window's clauses.
    fn inherit_window(&mut self, mut spec: ast::WindowSpec) -> Result<ast::WindowSpec> {
        let mut limit = 0;
        while let Some(base) = spec.window_name.take() {
            limit += 1;
            let parent = self.named_window(&base, false)?;
            if limit > 32 {
                return self.fail(base.span, SqlState::WINDOWING_ERROR, "windows refer to each other");
            }
            if !spec.partition_by.is_empty() {
                return self.fail(
                    base.span,
                    SqlState::WINDOWING_ERROR,
                    format!("cannot override PARTITION BY clause of window \"{}\"", base.value),
                );
            }
            if !spec.order_by.is_empty() && !parent.order_by.is_empty() {
                return self.fail(
                    base.span,
                    SqlState::WINDOWING_ERROR,
                    format!("cannot override ORDER BY clause of window \"{}\"", base.value),
                );
            }
            if parent.window_frame.is_some() {
                let message = format!("cannot copy window \"{}\" because it has a frame clause", base.value);
                return self.fail(base.span, SqlState::WINDOWING_ERROR, message);
            }
            spec.partition_by = parent.partition_by;
            if spec.order_by.is_empty() {
                spec.order_by = parent.order_by;
            }
            spec.window_name = parent.window_name;
        }
        Ok(spec)
    }

    fn frame(&mut self, frame: Option<&ast::WindowFrame>, order: &[SortKey], span: Span) -> Result<Frame> {
        let Some(frame) = frame else {
            return Ok(Frame { unit: FrameUnit::Range, start: FrameBound::UnboundedPreceding, end: FrameBound::CurrentRow, exclude: None });
        };
        let unit = match frame.units {
            ast::WindowFrameUnits::Rows => FrameUnit::Rows,
            ast::WindowFrameUnits::Range => FrameUnit::Range,
            ast::WindowFrameUnits::Groups => FrameUnit::Groups,
        };
        if unit == FrameUnit::Groups && order.is_empty() {
            return self.fail(span, SqlState::WINDOWING_ERROR, "GROUPS mode requires an ORDER BY clause");
        }
        let FrameEnd { bound: end, exclusion } = FrameEnd::of(frame);
        let start = self.bound(&frame.start_bound, unit, order, span)?;
        let end = match &end {
            Some(bound) => self.bound(bound, unit, order, span)?,
            None => FrameBound::CurrentRow,
        };
        let exclude = exclusion.map(|e| match e {
            Exclusion::CurrentRow => FrameExclusion::CurrentRow,
            Exclusion::Group => FrameExclusion::Group,
            Exclusion::Ties => FrameExclusion::Ties,
        });
        Ok(Frame { unit, start, end, exclude })
    }

    fn bound(&mut self, bound: &ast::WindowFrameBound, unit: FrameUnit, order: &[SortKey], span: Span) -> Result<FrameBound> {
        let (offset, preceding) = match bound {
            ast::WindowFrameBound::CurrentRow => return Ok(FrameBound::CurrentRow),
            ast::WindowFrameBound::Preceding(None) => return Ok(FrameBound::UnboundedPreceding),
            ast::WindowFrameBound::Following(None) => return Ok(FrameBound::UnboundedFollowing),
            ast::WindowFrameBound::Preceding(Some(e)) => (e, true),
            ast::WindowFrameBound::Following(Some(e)) => (e, false),
        };
        let place = match unit {
            FrameUnit::Rows => "window ROWS",
            FrameUnit::Range => "window RANGE",
            FrameUnit::Groups => "window GROUPS",
        };
        let expr = self.restricted(place, |b| b.expr(offset))?;
        let ty = match unit {
            FrameUnit::Rows | FrameUnit::Groups => DataType::INT8,
            FrameUnit::Range => {
                let [key] = order else {
                    let message = "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column";
                    return self.fail(span, SqlState::WINDOWING_ERROR, message);
                };
                match key.expr.ty().base() {
                    DataType::INT2 | DataType::INT4 | DataType::INT8 => DataType::INT8,
                    DataType::FLOAT4 | DataType::FLOAT8 => DataType::FLOAT8,
                    DataType::NUMERIC => DataType::NUMERIC,
                    DataType::DATE
                    | DataType::TIME
                    | DataType::TIMETZ
                    | DataType::TIMESTAMP
                    | DataType::TIMESTAMPTZ
                    | DataType::INTERVAL => DataType::INTERVAL,
                    other => {
                        let message = format!("RANGE with offset PRECEDING/FOLLOWING is not supported for column type {}", other.name());
                        return self.fail(span, SqlState::FEATURE_NOT_SUPPORTED, message);
                    }
                }
            }
        };
        let from = expr.ty();
        let context = if unit == FrameUnit::Range { CastContext::Implicit } else { CastContext::Assignment };
        let Some(expr) = self.try_coerce(expr, ty, -1, context, offset.span())? else {
            if let (FrameUnit::Range, [key]) = (unit, order) {
                let (column, offset_type) = (key.expr.ty().base().name(), from.name());
                let message = format!(
                    "RANGE with offset PRECEDING/FOLLOWING is not supported for column type {column} and offset type {offset_type}"
                );
                let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint("Cast the offset value to an appropriate type.");
                return Err(self.at(offset.span(), error));
            }
            let message = format!("argument of {} must be type bigint, not type {}", format!("{unit:?}").to_uppercase(), from.name());
            return self.fail(offset.span(), SqlState::DATATYPE_MISMATCH, message);
        };
        if self.has_own_columns(&expr) {
            let message = format!("argument of {} must not contain variables", format!("{unit:?}").to_uppercase());
            return self.fail(offset.span(), SqlState::INVALID_COLUMN_REFERENCE, message);
        }
        Ok(if preceding { FrameBound::Preceding(expr) } else { FrameBound::Following(expr) })
    }

    /// A sort key from an expression and its options.
    pub(super) fn sort_key(&mut self, expr: Expr, options: &ast::OrderByOptions, span: Span) -> Result<SortKey> {
        if let Some(ast::OrderBySort::Using(operator)) = &options.sort {
            self.check_sort_operator(operator, expr.ty())?;
        }
        let descending = sort_operator::is_descending(options);
        let expr = sort_operator::sorted_value(expr, options);
        if matches!(expr.ty(), DataType::JSON) {
            let error = SqlError::new(
                SqlState::UNDEFINED_FUNCTION,
                format!("could not identify an ordering operator for type {}", expr.ty().name()),
            )
            .hint("Use an explicit ordering operator or modify the query.");
            return Err(self.at(span, error));
        }
        Ok(SortKey { expr, descending, nulls_first: options.nulls_first.unwrap_or(descending) })
    }

    /// A NULL of a type.
    pub(super) fn null(ty: DataType) -> Expr {
        Expr::Const { value: Datum::Null, ty }
    }
}

/// Whether the last argument is an array whose elements are known only when the call runs, and there is a function for that.
fn is_spread_later(of_array: &str, args: &[Expr]) -> bool {
    let is_listed = |last: &Expr| matches!(last, Expr::Array { nested: false, elements, .. } if !elements.is_empty());
    let computed = |last: &Expr| last.ty().element().is_some() && !is_listed(last);
    args.last().is_some_and(computed) && functions_named(of_array).iter().any(|function| function.args.len() == args.len())
}

/// An argument before it was converted without being asked to.
fn given(mut arg: &Expr) -> &Expr {
    while let Expr::Cast { input, explicit: false, .. } = arg {
        arg = input;
    }
    arg
}
