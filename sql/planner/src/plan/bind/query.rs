//! Queries: WITH, VALUES, ORDER BY, LIMIT, locking clauses.

use std::ops::ControlFlow;

use sqlparser::ast::{self, LimitClause, OrderByKind, Query, SetExpr, SetOperator, SetQuantifier, Spanned};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::locking::LockingClause;
use super::scope::{CteEntry, Scope};
use super::whole_row::RecordFields;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::coerce::select_common_type;
use crate::grammar::walk;
use crate::plan::Command;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::SortKey;
use crate::plan::optimize::limits::CteDepths;
use crate::types::casts::CastContext;
use crate::types::{DataType, Datum};

/// Output columns of a query, in order; a column may be there twice.
pub(super) type Output = Vec<(ColId, String)>;

/// What follows a query's body.
#[derive(Default)]
pub(super) struct Tail<'q> {
    pub order: Vec<&'q ast::OrderByExpr>,
    /// LIMIT and OFFSET as written, until [`Binder::bind_limits`].
    pub limit_clause: Option<(&'q ast::Expr, &'static str)>,
    pub offset_clause: Option<&'q ast::Expr>,
    pub limit: Option<Expr>,
    pub offset: Option<Expr>,
    pub with_ties: bool,
    pub locks: Vec<LockingClause>,
}

impl<'q> Tail<'q> {
    /// Whether both have a clause of the same kind.
    fn overlaps(&self, other: &Tail<'q>) -> bool {
        let kinds =
            |tail: &Tail<'q>| [!tail.order.is_empty(), tail.limit.is_some() || tail.limit_clause.is_some(), tail.offset_clause.is_some()];
        kinds(self).into_iter().zip(kinds(other)).any(|(one, other)| one && other)
    }

    /// Adds the clauses of `other`, which does not overlap it, but for the locks.
    fn add(&mut self, other: Tail<'q>) {
        self.order.extend(other.order);
        self.limit_clause = self.limit_clause.or(other.limit_clause);
        self.offset_clause = self.offset_clause.or(other.offset_clause);
        self.limit = self.limit.take().or(other.limit);
        self.with_ties |= other.with_ties;
    }

    fn is_empty(&self) -> bool {
        let limits = self.limit.is_some() || self.limit_clause.is_some() || self.offset_clause.is_some();
        self.order.is_empty() && self.locks.is_empty() && !limits
    }
}

impl Binder<'_> {
    /// The statement's own query; it may be data modification under WITH.
    pub(super) fn top_query(&mut self, query: &Query) -> Result<(Rel, Output, Command)> {
        let command = match &*query.body {
            SetExpr::Insert(_) => Command::Insert,
            SetExpr::Update(_) => Command::Update,
            SetExpr::Delete(_) => Command::Delete,
            SetExpr::Merge(_) => Command::Merge,
            _ => Command::Select,
        };
        let (rel, output) = self.query(query)?;
        Ok((rel, output, command))
    }

    /// Binds a query; untyped literals in its output become text.
    pub(super) fn query(&mut self, query: &Query) -> Result<(Rel, Output)> {
        self.query_as(query, true)
    }

    /// As [`Binder::query`]; `resolve` false leaves untyped literals for the caller to type (set operations, INSERT).
    pub(super) fn query_as(&mut self, query: &Query, resolve: bool) -> Result<(Rel, Output)> {
        self.expr_depth += 8;
        let result = if self.expr_depth > super::MAX_EXPR_DEPTH * 4 {
            Err(crate::front::too_deep())
        } else {
            stacker::maybe_grow(512 << 10, 8 << 20, || self.query_inner(query, Tail::default(), resolve))
        };
        self.expr_depth -= 8;
        result
    }

    /// `around`: the clauses after the parentheses around the query.
    fn query_inner<'q>(&mut self, query: &'q Query, around: Tail<'q>, resolve: bool) -> Result<(Rel, Output)> {
        let pushed = std::mem::take(&mut self.pushed_locks);
        let visible = self.ctes.len();
        let ctes = match &query.with {
            Some(with) => self.with(with)?,
            None => Vec::new(),
        };
        let mut tail = Self::tail(query);
        tail.add(around);
        tail.locks = self.locking_clauses(&query.locks, pushed);
        let count = query.fetch.as_ref().and_then(|fetch| fetch.quantity.as_ref());
        if tail.with_ties && matches!(count, Some(ast::Expr::Value(count)) if count.value == ast::Value::Null) {
            return Err(SqlError::new(SqlState::of("2201W"), "row count cannot be null in FETCH FIRST ... WITH TIES clause"));
        }
        if tail.with_ties && tail.locks.iter().any(LockingClause::skips) {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "SKIP LOCKED and WITH TIES options cannot be used together"));
        }
        let result = self.body(&query.body, tail, resolve);
        self.ctes.truncate(visible);
        let (rel, output) = result?;
        Ok(if ctes.is_empty() { (rel, output) } else { (Rel::With { ctes, body: Box::new(rel) }, output) })
    }

    fn tail<'q>(query: &'q Query) -> Tail<'q> {
        let mut tail = Tail::default();
        if let Some(ast::OrderBy { kind: OrderByKind::Expressions(keys), .. }) = &query.order_by {
            tail.order = keys.iter().collect();
        }
        if let Some(LimitClause::LimitOffset { limit, offset, .. }) = &query.limit_clause {
            tail.limit_clause = limit.as_ref().map(|e| (e, "LIMIT"));
            tail.offset_clause = offset.as_ref().map(|o| &o.value);
        }
        if let Some(fetch) = &query.fetch {
            match &fetch.quantity {
                Some(e) => tail.limit_clause = Some((e, "LIMIT")),
                None => tail.limit = Some(Expr::Const { value: Datum::Int8(1), ty: DataType::INT8 }),
            }
            tail.with_ties = fetch.with_ties;
        }
        tail
    }

    /// Binds LIMIT and OFFSET in the scope on top. The query's own columns are in sight, as in PostgreSQL, and refused.
    pub(super) fn bind_limits(&mut self, tail: &mut Tail<'_>) -> Result<()> {
        if let Some(e) = tail.offset_clause.take() {
            tail.offset = self.limit_expr(e, "OFFSET")?;
        }
        if let Some((e, what)) = tail.limit_clause.take() {
            // LIMIT ALL and LIMIT NULL are no limit.
            tail.limit = self.limit_expr(e, what)?;
        }
        Ok(())
    }

    fn limit_expr(&mut self, e: &ast::Expr, what: &'static str) -> Result<Option<Expr>> {
        let bound = self.restricted(what, |b| b.expr(e))?;
        if let Expr::Const { value: Datum::Null, .. } = bound {
            return Ok(None);
        }
        let ty = bound.ty();
        let has_variables = self.has_own_columns(&bound);
        let Some(bound) = self.try_coerce(bound, DataType::INT8, -1, CastContext::Assignment, e.span())? else {
            let message = format!("argument of {what} must be type bigint, not type {}", ty.name());
            return self.fail(e.span(), SqlState::DATATYPE_MISMATCH, message);
        };
        if has_variables {
            return self.fail(e.span(), SqlState::INVALID_COLUMN_REFERENCE, format!("argument of {what} must not contain variables"));
        }
        Ok(Some(bound))
    }

    pub(super) fn body(&mut self, body: &SetExpr, tail: Tail<'_>, resolve: bool) -> Result<(Rel, Output)> {
        match body {
            SetExpr::Select(select) => self.select(select, tail, resolve),
            SetExpr::Query(inner) => {
                // What is locked around parentheses is locked inside them.
                let mut tail = tail;
                self.pushed_locks = std::mem::take(&mut tail.locks);
                if tail.is_empty() {
                    return self.query_as(inner, resolve);
                }
                // The clauses belong to the query in parentheses, beside its own, and see its FROM.
                if !tail.overlaps(&Self::tail(inner)) {
                    return self.query_inner(inner, tail, true);
                }
                let (rel, output) = self.query_as(inner, true)?;
                self.finish_tail(rel, output, tail)
            }
            SetExpr::SetOperation { op, set_quantifier, .. } => {
                if let Some(clause) = tail.locks.first() {
                    return clause.not_allowed_with("UNION/INTERSECT/EXCEPT");
                }
                let (rel, output) = self.set_operation(body, *op, *set_quantifier)?;
                self.finish_tail(rel, output, tail)
            }
            SetExpr::Values(values) => {
                tail.locks.iter().try_for_each(LockingClause::over_values)?;
                let (mut rel, output) = self.values(values, resolve || !tail.order.is_empty())?;
                let keys = self.values_order(&mut rel, &output, &tail.order)?;
                let has_extra_columns = rel.outputs().len() > output.len();
                rel = self.sorted_and_limited(rel, keys, tail)?;
                if has_extra_columns {
                    rel = Rel::Project { input: Box::new(rel), exprs: output.iter().map(|(id, _)| (*id, self.column_expr(*id))).collect() };
                }
                Ok((rel, output))
            }
            SetExpr::Insert(ast::Statement::Insert(insert)) => self.insert(insert),
            SetExpr::Update(ast::Statement::Update(update)) => self.update(update),
            SetExpr::Delete(ast::Statement::Delete(delete)) => self.delete(delete),
            SetExpr::Merge(ast::Statement::Merge(merge)) => self.merge(merge),
            other => self.unsupported(other.span(), "this query"),
        }
    }

    /// ORDER BY and LIMIT over a finished output: only its names and ordinals can be used.
    fn finish_tail(&mut self, rel: Rel, output: Output, tail: Tail<'_>) -> Result<(Rel, Output)> {
        let mut keys: Vec<SortKey> = Vec::new();
        for key in &tail.order {
            let column = match self.output_position(&key.expr, &output, "ORDER BY")? {
                Some(n) => output[n].0,
                None => match &key.expr {
                    ast::Expr::Identifier(ident) => {
                        return self.fail(ident.span, SqlState::UNDEFINED_COLUMN, format!("column \"{}\" does not exist", ident.value));
                    }
                    other => {
                        let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "invalid UNION/INTERSECT/EXCEPT ORDER BY clause")
                            .detail("Only result column names can be used, not expressions or functions.")
                            .hint("Add the expression/function to every SELECT, or move the UNION into a FROM clause.");
                        return Err(self.at(other.span(), error));
                    }
                },
            };
            let expr = self.column_expr(column);
            keys.push(self.sort_key(expr, &key.options, key.expr.span())?);
        }
        Ok((self.sorted_and_limited(rel, keys, tail)?, output))
    }

    fn sorted_and_limited(&mut self, mut rel: Rel, keys: Vec<SortKey>, mut tail: Tail<'_>) -> Result<Rel> {
        self.scopes.push(Scope::default());
        let limits = self.bind_limits(&mut tail);
        self.scopes.pop();
        limits?;
        if !keys.is_empty() {
            rel = Rel::Sort { input: Box::new(rel), keys: keys.clone() };
        }
        if tail.limit.is_some() || tail.offset.is_some() {
            let with_ties = tail.with_ties.then_some(keys);
            rel = Rel::Limit { input: Box::new(rel), limit: tail.limit, offset: tail.offset, with_ties };
        }
        Ok(rel)
    }

    /// An ordinal or an output name. Of two outputs with one name, they must be the same column.
    pub(super) fn output_position(&self, e: &ast::Expr, output: &[(ColId, String)], clause: &str) -> Result<Option<usize>> {
        match super::row_subquery::bare(e) {
            ast::Expr::Value(v) => match &v.value {
                ast::Value::Number(text, _) => match text.parse::<usize>() {
                    Ok(n) if (1..=output.len()).contains(&n) => Ok(Some(n - 1)),
                    Ok(n) => self.fail(v.span, SqlState::INVALID_COLUMN_REFERENCE, format!("{clause} position {n} is not in select list")),
                    Err(_) => self.fail(v.span, SqlState::SYNTAX_ERROR, format!("non-integer constant in {clause}")),
                },
                ast::Value::Null | ast::Value::Placeholder(_) => Ok(None),
                _ => self.fail(v.span, SqlState::SYNTAX_ERROR, format!("non-integer constant in {clause}")),
            },
            ast::Expr::Identifier(ident) => {
                let mut found = output.iter().enumerate().filter(|(_, o)| o.1 == ident.value);
                let Some((first, o)) = found.next() else { return Ok(None) };
                if found.any(|(_, other)| other.0 != o.0) {
                    return self.fail(ident.span, SqlState::AMBIGUOUS_COLUMN, format!("{clause} \"{}\" is ambiguous", ident.value));
                }
                Ok(Some(first))
            }
            _ => Ok(None),
        }
    }

    /// Gives output columns the types asked for: untyped literals are read as them in place, others are cast on top.
    pub(super) fn retype(&mut self, mut rel: Rel, types: &[(ColId, DataType)], mut out: Vec<ColId>) -> Result<(Rel, Vec<ColId>)> {
        for (col, ty) in types {
            if self.cols[*col].ty == DataType::UNKNOWN {
                self.type_literal(&mut rel, *col, *ty)?;
            }
        }
        let mut exprs: Vec<(ColId, Expr)> = Vec::new();
        let mut changed = false;
        for (col, ty) in types {
            let input = self.column_expr(*col);
            if input.ty() == *ty {
                if !exprs.iter().any(|e| e.0 == *col) {
                    exprs.push((*col, input));
                }
                out.push(*col);
            } else {
                changed = true;
                let name = self.cols[*col].name.clone();
                let cast = self.coerce(input, *ty, Span::empty())?;
                let id = self.column(name, *ty, -1);
                exprs.push((id, cast));
                out.push(id);
            }
        }
        if changed {
            rel = Rel::Project { input: Box::new(rel), exprs };
        }
        Ok((rel, out))
    }

    /// Types an `unknown` output column where it is made, if it is a literal or parameter there.
    fn type_literal(&mut self, rel: &mut Rel, col: ColId, ty: DataType) -> Result<()> {
        match rel {
            Rel::Project { exprs, .. } => {
                for (id, e) in exprs.iter_mut() {
                    if *id == col && e.ty() == DataType::UNKNOWN {
                        let literal = std::mem::replace(e, Self::null(ty));
                        *e = match self.cols[col].typmod {
                            ..0 => self.coerce(literal, ty, Span::empty())?,
                            typmod => self.assign(literal, &self.cols[col].name.clone(), ty, typmod, Span::empty())?,
                        };
                        self.cols[col].ty = ty;
                    }
                }
            }
            Rel::Values { cols, rows } => {
                if let Some(n) = cols.iter().position(|c| *c == col) {
                    for row in rows.iter_mut() {
                        let literal = std::mem::replace(&mut row[n], Self::null(ty));
                        row[n] = self.coerce(literal, ty, Span::empty())?;
                    }
                    self.cols[col].ty = ty;
                }
            }
            Rel::Sort { input, .. } | Rel::Limit { input, .. } | Rel::Filter { input, .. } | Rel::DistinctOn { input, .. } => {
                self.type_literal(input, col, ty)?
            }
            Rel::With { body, .. } => self.type_literal(body, col, ty)?,
            _ => {}
        }
        Ok(())
    }

    fn values(&mut self, values: &ast::Values, resolve: bool) -> Result<(Rel, Output)> {
        self.scopes.push(Scope { no_aggregates: Some("VALUES"), no_windows: Some("VALUES"), no_sets: Some("VALUES"), ..Scope::default() });
        let result = self.value_columns(values);
        self.scopes.pop();
        let mut columns = result?;
        let width = columns.len();
        let (mut cols, mut output) = (Vec::new(), Vec::new());
        for (n, column) in columns.iter_mut().enumerate() {
            let exprs = std::mem::take(column);
            let all_unknown = exprs.iter().all(|e| e.ty() == DataType::UNKNOWN);
            let ty = if all_unknown && !resolve {
                *column = exprs;
                DataType::UNKNOWN
            } else {
                let spans: Vec<Span> = values.rows.iter().filter_map(|r| r.content.get(n).map(Spanned::span)).collect();
                let (exprs, ty) = self.unify(exprs, "VALUES", &spans)?;
                *column = exprs;
                ty
            };
            let name = format!("column{}", n + 1);
            let id = self.column(name.clone(), ty, self.modifiers().common(column.iter()));
            cols.push(id);
            output.push((id, name));
        }
        let mut rows: Vec<Vec<Expr>> = (0..values.rows.len()).map(|_| Vec::with_capacity(width)).collect();
        for column in columns {
            for (row, e) in rows.iter_mut().zip(column) {
                row.push(self.as_output(e));
            }
        }
        Ok((Rel::Values { cols, rows }, output))
    }

    /// The rows by columns. `t.*` in a row is the table's columns.
    fn value_columns(&mut self, values: &ast::Values) -> Result<Vec<Vec<Expr>>> {
        let mut columns: Vec<Vec<Expr>> = vec![];
        for (number, row) in values.rows.iter().enumerate() {
            let mut width = 0;
            let mut add = |bound: Expr| {
                match columns.get_mut(width) {
                    Some(column) => column.push(bound),
                    None if number == 0 => {
                        columns.push(Vec::with_capacity(values.rows.len()));
                        columns[width].push(bound);
                    }
                    None => {}
                }
                width += 1;
            };
            for e in &row.content {
                if super::target::is_default(e) {
                    return self.fail(e.span(), SqlState::SYNTAX_ERROR, "DEFAULT is not allowed in this context");
                }
                match self.expanded(e)? {
                    Some(fields) => fields.into_iter().for_each(|field| add(field.1)),
                    None => add(self.expr(e)?),
                }
            }
            if width != columns.len() {
                let span = row.content.first().map_or_else(Span::empty, Spanned::span);
                return self.fail(span, SqlState::SYNTAX_ERROR, "VALUES lists must all be the same length");
            }
        }
        Ok(columns)
    }

    fn with(&mut self, with: &ast::With) -> Result<Vec<CteRel>> {
        let mut out: Vec<CteRel> = Vec::new();
        let mut defined = std::collections::BTreeSet::new();
        let tables = if with.recursive {
            match super::recursion::in_order(&with.cte_tables) {
                Ok(tables) => tables,
                Err(span) => {
                    return self.fail(span, SqlState::FEATURE_NOT_SUPPORTED, "mutual recursion between WITH items is not implemented");
                }
            }
        } else {
            with.cte_tables.iter().collect()
        };
        let mut depths = CteDepths::default();
        for cte in tables {
            let name = cte.alias.name.value.clone();
            if !defined.insert(name.clone()) {
                return self.fail(
                    cte.alias.name.span,
                    SqlState::DUPLICATE_ALIAS,
                    format!("WITH query name \"{name}\" specified more than once"),
                );
            }
            let modifies = matches!(&*cte.query.body, SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_));
            self.cte_count += 1;
            let id = self.cte_count;
            let recursive = with.recursive && refers_to(&cte.query, &name);
            let searched = self.searched(cte, recursive)?;
            let cte = searched.as_ref().unwrap_or(cte);
            let (rel, output) = if recursive { self.recursive(cte, id)? } else { self.query(&cte.query)? };
            depths.add(id, &rel, &self.subqueries)?;
            let mut names: Vec<String> = output.iter().map(|o| o.1.clone()).collect();
            if cte.alias.columns.len() > names.len() {
                let message = format!(
                    "WITH query \"{name}\" has {} columns available but {} columns specified",
                    names.len(),
                    cte.alias.columns.len()
                );
                return self.fail(cte.alias.name.span, SqlState::INVALID_COLUMN_REFERENCE, message);
            }
            for (to, from) in names.iter_mut().zip(&cte.alias.columns) {
                *to = from.name.value.clone();
            }
            let cols: Vec<ColId> = output.iter().map(|o| o.0).collect();
            let described = names.into_iter().zip(&cols).map(|(n, c)| (n, self.cols[*c].ty, self.cols[*c].typmod)).collect();
            self.ctes.push(CteEntry {
                name: name.clone(),
                id,
                cols: described,
                records: self.record_columns(&output),
                recursive: false,
                silent: modifies && output.is_empty(),
            });
            let materialized = match &cte.materialized {
                Some(ast::CteAsMaterialized::Materialized) => Some(true),
                Some(ast::CteAsMaterialized::NotMaterialized) => Some(false),
                None => None,
            };
            out.push(CteRel { id, name, rel, cols, modifies, materialized });
        }
        Ok(out)
    }

    fn recursive(&mut self, cte: &ast::Cte, id: usize) -> Result<(Rel, Output)> {
        let name = &cte.alias.name.value;
        let span = cte.alias.name.span;
        let SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier, right } = &*cte.query.body else {
            let message = format!("recursive query \"{name}\" does not have the form non-recursive-term UNION [ALL] recursive-term");
            return self.fail(span, SqlState::INVALID_RECURSION, message);
        };
        if let Some((span, place)) = super::recursion::refused(left, right, name) {
            let message = format!("recursive reference to query \"{name}\" must not appear {place}");
            return self.fail(span, SqlState::INVALID_RECURSION, message);
        }
        let offset = matches!(&cte.query.limit_clause, Some(LimitClause::LimitOffset { offset: Some(_), .. }));
        let refused = [
            (cte.query.order_by.is_some(), "ORDER BY"),
            (offset, "OFFSET"),
            (cte.query.limit_clause.is_some() || cte.query.fetch.is_some(), "LIMIT"),
            (!cte.query.locks.is_empty(), "FOR UPDATE/SHARE"),
        ];
        if let Some((_, what)) = refused.iter().find(|(there, _)| *there) {
            return self.fail(span, SqlState::FEATURE_NOT_SUPPORTED, format!("{what} in a recursive query is not implemented"));
        }
        let visible = self.ctes.len();
        let inner = match &cte.query.with {
            Some(with) => self.with(with)?,
            None => Vec::new(),
        };
        let (base, output) = self.body(left, Tail::default(), true)?;
        let base_cols: Vec<ColId> = output.iter().map(|o| o.0).collect();
        let mut described = Vec::new();
        for (n, (col, column)) in output.iter().enumerate() {
            let shown = cte.alias.columns.get(n).map_or(column.clone(), |c| c.name.value.clone());
            described.push((shown, self.cols[*col].ty, self.cols[*col].typmod));
        }
        let records = self.record_columns(&output);
        self.ctes.push(CteEntry { name: name.clone(), id, cols: described, records, recursive: true, silent: false });
        let (step, step_output) = self.body(right, Tail::default(), false)?;
        self.ctes.truncate(visible);
        if step_output.len() != output.len() {
            return self.fail(right.span(), SqlState::SYNTAX_ERROR, "each UNION query must have the same number of columns");
        }
        let mut types = Vec::new();
        for (n, ((b, _), (s, _))) in output.iter().zip(&step_output).enumerate() {
            let (want, have) = (self.cols[*b].ty, self.cols[*s].ty);
            let overall = select_common_type(&[want, have], "UNION").map_err(|e| self.at(right.span(), e))?;
            if overall != want {
                let message = format!(
                    "recursive query \"{name}\" column {} has type {} in non-recursive term but type {} overall",
                    n + 1,
                    want.name(),
                    overall.name()
                );
                let error = SqlError::new(SqlState::DATATYPE_MISMATCH, message)
                    .hint("Cast the output of the non-recursive term to the correct type.");
                return Err(self.at(left.span(), error));
            }
            types.push((*s, want));
        }
        let (step, step_cols) = self.retype(step, &types, Vec::new())?;
        let distinct = !matches!(set_quantifier, SetQuantifier::All);
        let mut cols = Vec::new();
        let mut out = Vec::new();
        for ((col, column), step) in output.iter().zip(&step_cols) {
            let typmod = if self.cols[*col].typmod == self.cols[*step].typmod { self.cols[*col].typmod } else { -1 };
            let fresh = self.column(column.clone(), self.cols[*col].ty, typmod);
            if let Some(fields) = self.records.get(col) {
                self.records.insert(fresh, fields.clone());
            }
            cols.push(fresh);
            out.push((fresh, column.clone()));
        }
        let rel = Rel::Recursive { id, cols, base: Box::new(base), base_cols, step: Box::new(step), step_cols, distinct };
        Ok(if inner.is_empty() { (rel, out) } else { (Rel::With { ctes: inner, body: Box::new(rel) }, out) })
    }

    /// The output columns that are anonymous records, by place, with their fields.
    fn record_columns(&self, output: &[(ColId, String)]) -> Vec<(usize, RecordFields)> {
        output.iter().enumerate().filter_map(|(at, (id, _))| Some((at, self.records.get(id)?.clone()))).collect()
    }
}

/// Whether a query reads the relation `name` of the scope around it.
fn refers_to(query: &Query, name: &str) -> bool {
    walk::visit(query, &mut References { name, hidden: 0 }).is_break()
}

struct References<'n> {
    name: &'n str,
    /// How many of the enclosing queries have a CTE of that name.
    hidden: usize,
}

impl References<'_> {
    /// The WITH clause of a query, if it defines the name, and the position of that definition.
    fn definition<'q>(&self, query: &'q Query) -> Option<(&'q ast::With, usize)> {
        let with = query.with.as_ref()?;
        Some((with, with.cte_tables.iter().position(|cte| cte.alias.name.value == self.name)?))
    }
}

impl ast::Visitor for References<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let Some((with, at)) = self.definition(query) else { return ControlFlow::Continue(()) };
        // Without RECURSIVE, a name is hidden only after its definition.
        if self.hidden == 0 && !with.recursive && with.cte_tables[..=at].iter().any(|cte| refers_to(&cte.query, self.name)) {
            return ControlFlow::Break(());
        }
        self.hidden += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        self.hidden -= usize::from(self.definition(query).is_some());
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &ast::TableFactor) -> ControlFlow<()> {
        let ast::TableFactor::Table { name, args: None, .. } = factor else { return ControlFlow::Continue(()) };
        match &name.0[..] {
            [ast::ObjectNamePart::Identifier(ident)] if self.hidden == 0 && ident.value == self.name => ControlFlow::Break(()),
            _ => ControlFlow::Continue(()),
        }
    }
}
