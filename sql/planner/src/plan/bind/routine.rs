//! Calls of users' functions, aggregates and procedures.

use sqlparser::ast;
use sqlparser::tokenizer::Span;

use super::arguments::Args;
use super::from::FromItem;
use super::overloads::{Candidates, Given, Match, shown_call, variadic_element};
use super::records::Defined;
use super::scope::{RelEntry, RelKind, Scope, ScopeCol, name_span, shown};
use super::whole_row::RecordFields;
use super::{Binder, Bound};
use crate::catalog::routine::{Mode, Routine, RoutineKind};
use crate::error::{Result, SqlError, SqlState};
use crate::front::CALL_ALIAS;
use crate::functions::Volatility;
use crate::functions::coerce::{is_polymorphic, solve_polymorphic};
use crate::grammar::CloneTree;
use crate::plan::Command;
use crate::plan::expr::{Expr, FunctionRef, SubqueryKind};
use crate::plan::logical::{Rel, Subquery, any, volatile};
use crate::plan::routine::{self, Callee};
use crate::types::casts::CastContext;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// A resolved call.
pub(super) struct Call {
    pub routine: std::sync::Arc<Routine>,
    pub callee: Callee,
    /// One for each input parameter.
    pub args: Vec<Expr>,
}

impl Call {
    pub fn function(&self) -> FunctionRef {
        routine::function(self.routine.volatility(), self.routine.returns_set)
    }

    /// The arguments as the executor takes them.
    pub(crate) fn into_args(self) -> Vec<Expr> {
        std::iter::once(self.callee.to_expr()).chain(self.args).collect()
    }
}

/// The fields of the record that a routine returns, if they are known.
pub(super) fn result_fields(callee: &Callee) -> Option<RecordFields> {
    (!callee.columns.is_empty()).then(|| callee.columns.iter().map(|(name, ty, _)| (name.clone(), *ty)).collect())
}

/// A parameter of type `record` learns the names of its fields from the value, and a value of a composite type has none.
fn with_field_names(value: Expr, parameter: DataType) -> Expr {
    if parameter != DataType::RECORD || !value.ty().base().is_composite() {
        return value;
    }
    Expr::Call { function: FunctionRef(&crate::functions::records::WITHOUT_DROPPED), args: vec![value], ty: DataType::RECORD }
}

/// The call in the query that stands for `CALL`.
pub(super) fn called_procedure(query: &ast::Query) -> Option<&ast::Function> {
    let ast::SetExpr::Select(select) = &*query.body else { return None };
    match &select.projection[..] {
        [ast::SelectItem::ExprWithAlias { expr: ast::Expr::Function(call), alias }] if alias.value == CALL_ALIAS => Some(call),
        _ => None,
    }
}

impl Binder<'_> {
    /// Resolves a call over bound arguments. `None`: it means a built-in function.
    pub(super) fn routine_call(&mut self, candidates: &Candidates, args: &Args<'_>, bound: &[Expr], span: Span) -> Result<Option<Call>> {
        let given = Given { types: bound.iter().map(Expr::ty).collect(), names: &args.names, variadic: args.variadic };
        let Some(found) = self.choose(candidates, &given, "function", span)? else { return Ok(None) };
        bound.iter().zip(found.types()).for_each(|(argument, ty)| self.record_argument(argument, ty));
        let error = match found.routine.kind {
            RoutineKind::Function => return self.resolved(found, bound.to_vec(), span).map(Some),
            RoutineKind::Aggregate => SqlError::new(SqlState::GROUPING_ERROR, "aggregate functions are not allowed here"),
            RoutineKind::Procedure => {
                let message = format!("{} is a procedure", shown_call(&candidates.name, &given));
                SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).hint("To call a procedure, use CALL.")
            }
        };
        Err(self.at(span, error))
    }

    /// Adds the defaults, determines the polymorphic types, and coerces the arguments.
    fn resolved(&mut self, found: Match, bound: Vec<Expr>, span: Span) -> Result<Call> {
        let (mut declared, mut positions, mut values) = (found.types(), found.positions.clone(), bound);
        let routine = found.routine;
        for (at, parameter) in routine.parameters.iter().enumerate().filter(|(at, _)| !found.positions.contains(at)) {
            if let Some(default) = &parameter.default {
                values.push(self.default_argument(default, parameter.ty, routine.id)?);
                declared.push(parameter.ty);
                positions.push(at);
            }
        }
        let given: Vec<DataType> = values.iter().map(Expr::ty).collect();
        let callee = callee(&routine, &given, &declared).map_err(|error| self.at(span, error))?;
        let mut args = vec![];
        for (at, parameter) in routine.parameters.iter().enumerate() {
            let (ty, packs) = (callee.parameters[at], parameter.mode == Mode::Variadic && found.packs);
            let element = if packs { variadic_element(ty).unwrap_or(ty) } else { ty };
            let own = values.iter().zip(&positions).filter(|(_, position)| **position == at);
            let mut elements =
                own.map(|(value, _)| self.coerce(with_field_names(value.clone(), element), element, span)).collect::<Result<Vec<_>>>()?;
            if parameter.mode.is_input() {
                args.extend(if packs { Some(Expr::Array { elements, element, nested: false }) } else { elements.pop() });
            }
        }
        self.asked.calls(routine.id);
        self.has_case |= args.iter().any(|arg| arg.ty().is_collatable());
        self.record_routine(span, routine.id);
        Ok(Call { routine, callee, args })
    }

    fn default_argument(&mut self, text: &str, ty: DataType, routine: u32) -> Result<Expr> {
        // A replaced function can call itself in its own default.
        if self.view_depth >= super::MAX_VIEW_DEPTH {
            return Err(crate::front::too_deep().detail(format!("The defaults of the function with OID {routine} are recursive.")));
        }
        let (value, _) = self.stored(text, None)?;
        if is_polymorphic(ty) {
            return Ok(value);
        }
        Ok(self.try_coerce(value.clone(), ty, NO_TYPMOD, CastContext::Assignment, Span::empty())?.unwrap_or(value))
    }

    /// The expression for a call. That of a set-returning function is the column that it fills.
    pub(super) fn routine_value(&mut self, call: Call, span: Span) -> Result<Expr> {
        let (function, ty) = (call.function(), call.callee.returns);
        if call.routine.returns_set {
            let (name, fields) = (call.routine.name.clone(), result_fields(&call.callee));
            return self.set_column(function, &name, call.into_args(), (ty, fields), span);
        }
        if let Some(body) = self.inlined(&call) {
            return Ok(body);
        }
        let value = Expr::ExecutorCall { function, args: call.into_args(), ty };
        Ok(if self.is_computed_once(&value, function) { self.init_plan(value) } else { value })
    }

    /// Whether a call in a condition has one value for the statement. Computed once, it can bound an index scan.
    fn is_computed_once(&self, value: &Expr, function: FunctionRef) -> bool {
        let place = self.scopes.last().and_then(|scope| scope.no_aggregates);
        let varies = |e: &Expr| matches!(e, Expr::Column { .. } | Expr::Outer { .. } | Expr::Bound { .. } | Expr::Subquery { .. });
        matches!(place, Some("WHERE" | "JOIN conditions" | "policy expressions"))
            && function.0.volatility != Volatility::Volatile
            && value.ty() != DataType::RECORD
            && !volatile(value)
            && !any(value, &varies)
    }

    /// A subquery that computes a value without columns.
    pub(super) fn init_plan(&mut self, value: Expr) -> Expr {
        let (id, ty) = (self.column_for("?value?", &value), value.ty());
        let subquery =
            Subquery { rel: Rel::Project { input: Box::new(Rel::OneRow), exprs: vec![(id, value)] }, cols: vec![id], free: vec![] };
        let reference = subquery.reference(self.subqueries.len(), SubqueryKind::Scalar, ty);
        self.subqueries.push(subquery);
        reference
    }

    /// Gives a call in FROM the columns of its definition list.
    pub(super) fn define_columns(&mut self, call: &mut Call, defined: &[Defined<'_>], span: Span) -> Result<()> {
        let returns = call.callee.returns;
        let problem = match (defined.is_empty(), returns == DataType::RECORD, call.callee.columns.is_empty()) {
            (true, true, true) => "a column definition list is required for functions returning \"record\"",
            (true, ..) => return Ok(()),
            (false, true, false) => "a column definition list is redundant for a function with OUT parameters",
            (false, false, _) if returns.base().is_composite() => {
                "a column definition list is redundant for a function returning a named composite type"
            }
            (false, false, _) => "a column definition list is only allowed for functions returning \"record\"",
            (false, true, true) => "",
        };
        if !problem.is_empty() {
            return self.fail(span, SqlState::SYNTAX_ERROR, problem);
        }
        for (name, ty) in defined {
            if call.callee.columns.iter().any(|column| column.0 == name.value) {
                return self.fail(
                    name.span,
                    SqlState::DUPLICATE_COLUMN,
                    format!("column name \"{}\" specified more than once", name.value),
                );
            }
            let (ty, typmod) = self.named_type(ty).map_err(|error| self.at(name.span, error))?;
            call.callee.columns.push((name.value.clone(), ty, typmod));
        }
        Ok(())
    }

    /// A function in FROM. `alias`: the relation's name, if it has another than the function.
    pub(super) fn routine_item(&mut self, call: Call, ordinality: bool, alias: Option<&str>) -> FromItem {
        let name = alias.unwrap_or(&call.routine.name).to_owned();
        let own = call.routine.outputs().next().map(|output| output.name.clone()).filter(|name| !name.is_empty());
        let own = own.unwrap_or_else(|| name.clone());
        let mut cols = vec![ScopeCol { id: self.result_column(&own, &call.callee), name: own }];
        if ordinality {
            cols.push(ScopeCol { name: "ordinality".into(), id: self.column("ordinality", DataType::INT8, NO_TYPMOD) });
        }
        // A function scan calls a function of one value once too, however many of its fields are read.
        let function = routine::function(call.routine.volatility(), true);
        let modifiers: Vec<i32> = call.callee.columns.iter().map(|(_, _, typmod)| *typmod).collect();
        let rel = Rel::Function { function, args: call.into_args(), cols: cols.iter().map(|col| col.id).collect(), ordinality };
        let (rel, cols, is_composite) = self.with_fields(rel, cols);
        for (col, typmod) in cols.iter().zip(modifiers).filter(|_| is_composite) {
            self.cols[col.id].typmod = typmod;
        }
        FromItem::of(rel, RelEntry { scalar: !is_composite && !ordinality, ..RelEntry::new(name, cols, RelKind::Function) })
    }

    /// A column for the results of a call.
    pub(super) fn result_column(&mut self, name: &str, callee: &Callee) -> usize {
        let id = self.column(name, callee.returns, NO_TYPMOD);
        self.records.extend(result_fields(callee).map(|fields| (id, fields)));
        id
    }

    /// A user's aggregate. `array_agg` collects the argument rows of the group, and a call folds them. A window calls the aggregate itself.
    pub(super) fn user_aggregate(&mut self, candidates: &Candidates, f: &ast::Function, args: &Args<'_>, span: Span) -> Result<Expr> {
        if args.names.iter().any(Option::is_some) {
            return self.fail(span, SqlState::FEATURE_NOT_SUPPORTED, "aggregates cannot use named arguments");
        }
        if args.variadic || !f.within_group.is_empty() {
            return self.unsupported(span, "VARIADIC or WITHIN GROUP with a user-defined aggregate");
        }
        let windows_before = self.scopes.last().map_or(0, |scope| scope.windows.len());
        let rows = self.function(&collecting_call(f, args))?;
        let given =
            Given { types: self.collected_types(&rows).ok_or_else(|| SqlError::internal("no rows to fold"))?, names: &[], variadic: false };
        let only_users = Candidates { name: candidates.name.clone(), routines: candidates.routines.clone(), includes_built_in: false };
        let found = self.choose(&only_users, &given, "function", span)?.filter(|found| found.routine.kind == RoutineKind::Aggregate);
        let Some(found) = found else {
            return self.fail(
                span,
                SqlState::WRONG_OBJECT_TYPE,
                format!("{} is not an aggregate function", shown_call(&candidates.name, &given)),
            );
        };
        let callee = callee(&found.routine, &given.types, &found.types()).map_err(|error| self.at(span, error))?;
        // DISTINCT has compared the values before their conversion.
        let keeps_values = |(from, to): (&DataType, &DataType)| {
            let is_exact = |ty: DataType| matches!(ty.base(), DataType::INT2 | DataType::INT4 | DataType::INT8 | DataType::NUMERIC);
            let is_text = |ty: DataType| matches!(ty.base(), DataType::TEXT | DataType::VARCHAR);
            from.base() == to.base() || *from == DataType::UNKNOWN || is_exact(*from) && is_exact(*to) || is_text(*from) && is_text(*to)
        };
        if args.distinct && !given.types.iter().zip(&callee.parameters).all(keeps_values) {
            let error = SqlError::unsupported("DISTINCT in a user-defined aggregate whose arguments need a conversion");
            return Err(self.at(span, error.hint("Cast the arguments to the types of the aggregate's parameters.")));
        }
        self.asked.calls(found.routine.id);
        self.has_case |= given.types.iter().any(|ty| ty.is_collatable());
        self.record_routine(span, found.routine.id);
        let function = routine::function(Volatility::Stable, false);
        if f.over.is_none() {
            return Ok(Expr::ExecutorCall { function, ty: callee.returns, args: vec![callee.to_expr(), rows] });
        }
        let windows = &mut self.scope()?.windows;
        let position = windows.iter().position(|window| matches!(rows, Expr::Column { ordinal, .. } if ordinal == window.col));
        let position = position.ok_or_else(|| SqlError::internal("no window to fold"))?;
        // An earlier call may use the same collected rows.
        let mut window = if position < windows_before { windows[position].clone() } else { windows.remove(position) };
        window.call.args.insert(0, callee.to_expr());
        (window.call.function, window.call.ty) = (function, callee.returns);
        Ok(self.window_column(&callee.name, (window.partition, window.order, window.call)))
    }

    /// The types of the fields of the rows that an aggregate or window column collects.
    fn collected_types(&self, rows: &Expr) -> Option<Vec<DataType>> {
        let Expr::Column { ordinal, .. } = rows else { return None };
        let of_scope = |scope: &'_ Scope| {
            let aggregate = scope.aggregates.iter().find(|(id, _)| id == ordinal).map(|(_, call)| &call.args);
            match aggregate
                .or_else(|| scope.windows.iter().find(|window| window.col == *ordinal).map(|window| &window.call.args))?
                .first()?
            {
                Expr::Row { fields } => Some(fields.iter().map(Expr::ty).collect()),
                _ => None,
            }
        };
        self.scopes.iter().find_map(of_scope)
    }

    /// `CALL`, as the query that computes its arguments. Its one row has, in columns without names, the [`Callee`], the position of the argument
    /// of each output parameter, and the input values. Then it has a named NULL for each output parameter.
    pub(super) fn procedure_call(&mut self, f: &ast::Function) -> Result<Bound> {
        let span = name_span(&f.name);
        let args = self.arguments(f, span)?;
        let place = Some("CALL arguments");
        self.scopes.push(Scope { no_aggregates: place, no_windows: place, no_sets: place, ..Scope::default() });
        let bound = args.exprs.iter().map(|e| self.expr(e)).collect::<Result<Vec<_>>>()?;
        if bound.iter().any(crate::plan::logical::has_subquery) {
            return self.fail(span, SqlState::FEATURE_NOT_SUPPORTED, "cannot use subquery in CALL argument");
        }
        let found = self.procedure(f, &args, &bound, span)?;
        let position =
            |at: usize| found.positions.iter().position(|position| *position == at).map_or(Datum::Null, |n| Datum::Int4(n as i32));
        let outputs = (0..found.routine.parameters.len()).filter(|at| found.routine.parameters[*at].mode.is_output());
        let positions = Expr::Const { value: Datum::Record(outputs.map(position).collect()), ty: DataType::RECORD };
        let call = self.resolved(found, bound, span)?;
        self.scopes.pop();
        let results = call.callee.columns.iter().map(|(name, ty, _)| (name.clone(), Self::null(*ty)));
        let inputs = [call.callee.to_expr(), positions].into_iter().chain(call.args).map(|value| (String::new(), value));
        let (mut exprs, mut output) = (vec![], vec![]);
        for (name, value) in inputs.chain(results) {
            let id = self.column(name.clone(), value.ty(), NO_TYPMOD);
            exprs.push((id, value));
            output.push((id, name));
        }
        Ok(Bound { rel: Rel::Project { input: Box::new(Rel::OneRow), exprs }, output, command: Command::Select, returns_rows: true })
    }

    fn procedure(&mut self, f: &ast::Function, args: &Args<'_>, bound: &[Expr], span: Span) -> Result<Match> {
        let given = Given { types: bound.iter().map(Expr::ty).collect(), names: &args.names, variadic: args.variadic };
        let none = || Candidates { name: shown(&f.name), routines: vec![], includes_built_in: false };
        let candidates = self.candidates(&f.name)?.unwrap_or_else(none);
        let is_built_in =
            candidates.routines.is_empty() && crate::functions::resolve_function(&candidates.name, &given.types, false).is_ok();
        let found = if is_built_in { None } else { self.choose(&candidates, &given, "procedure", span)? };
        let is_plain = !args.star && !args.distinct && args.order.is_empty() && f.over.is_none() && f.filter.is_none();
        found.filter(|found| is_plain && found.routine.kind == RoutineKind::Procedure).ok_or_else(|| {
            let message = format!("{} is not a procedure", shown_call(&candidates.name, &given));
            self.at(span, SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).hint("To call a function, use SELECT."))
        })
    }
}

/// The types that a routine has when arguments of the `given` types meet parameters of the `declared` ones.
fn callee(routine: &Routine, given: &[DataType], declared: &[DataType]) -> Result<Callee> {
    let concrete = |ty: DataType| if is_polymorphic(ty) { solve_polymorphic(given, declared, ty).map(|solved| solved.1) } else { Ok(ty) };
    let parameters = routine.parameters.iter().map(|parameter| concrete(parameter.ty)).collect::<Result<Vec<_>>>()?;
    Ok(Callee::new(routine, parameters, concrete(routine.returns)?))
}

/// `f(a, b ORDER BY c)` as `array_agg(ROW(a, b) ORDER BY c)`.
fn collecting_call(f: &ast::Function, args: &Args<'_>) -> ast::Function {
    let name = |parts: &[&str]| ast::ObjectName::from(parts.iter().map(|part| ast::Ident::new(*part)).collect::<Vec<_>>());
    let argument = |value: ast::Expr| ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(value));
    let list = |args: Vec<ast::FunctionArg>| ast::FunctionArgumentList { duplicate_treatment: None, args, clauses: vec![] };
    let field = |value: &&ast::Expr| argument(super::access::one_value((*value).clone_tree()));
    let fields = ast::FunctionArguments::List(list(args.exprs.iter().map(field).collect()));
    let row = ast::Expr::Function(ast::Function { name: name(&["row"]), args: fields, filter: None, over: None, ..f.clone_tree() });
    let mut collected = list(vec![argument(row.clone_tree())]);
    if let ast::FunctionArguments::List(written) = &f.args {
        (collected.duplicate_treatment, collected.clauses) = (written.duplicate_treatment, written.clauses.clone());
    }
    // With DISTINCT, the arguments that ORDER BY leaves out are the last sort keys.
    if let ([ast::FunctionArgumentClause::OrderBy(keys)], true) = (&mut collected.clauses[..], args.distinct) {
        keys.push(ast::OrderByExpr { expr: row, options: ast::OrderByOptions::default(), with_fill: None });
    }
    ast::Function { name: name(&["pg_catalog", "array_agg"]), args: ast::FunctionArguments::List(collected), ..f.clone_tree() }
}
