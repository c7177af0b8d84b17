//! The modifiers that output columns gain when constants are folded: `coalesce(NULL, code)` has that of `code`, and
//! a UNION ALL in FROM has those of its only branch that can have rows.
//!
//! PostgreSQL describes the rows of a running query by its plan, and so does `CREATE TABLE AS`. Views and prepared statements are described
//! as they are written ([`super::modifier`]).

use sqlparser::ast;

use super::PlanContext;
use super::bind::{Bound, Finished};
use super::expr::Expr;
use super::logical::{ColId, Rel, substitute};
use super::modifier::Modifiers;
use super::node::SetOpKind;
use super::optimize::fold::fold;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// The output columns that have a modifier only after folding: position and modifier.
pub(super) fn of_output(statement: &ast::Statement, bound: &Bound, finished: &Finished, cx: &PlanContext<'_>) -> Vec<(usize, i32)> {
    let rel = with_sort_columns(statement, &bound.rel);
    let written = Modifiers { cols: &finished.cols, subqueries: &finished.subqueries };
    let gained = |(at, (id, _)): (usize, &(ColId, String))| {
        let col = &finished.cols[*id];
        let may_gain = col.typmod == NO_TYPMOD && takes_modifier(col.ty);
        may_gain.then(|| (at, Folded { written, cx }.of_column(rel, *id))).filter(|(_, typmod)| *typmod != NO_TYPMOD)
    };
    bound.output.iter().enumerate().filter_map(gained).collect()
}

/// The query below the projection that removes the columns which only its own ORDER BY needs.
fn with_sort_columns<'a>(statement: &ast::Statement, rel: &'a Rel) -> &'a Rel {
    let is_kept = |(id, value): &(ColId, Expr)| matches!(value, Expr::Column { ordinal, .. } if ordinal == id);
    match (statement, rel) {
        (ast::Statement::Query(query), Rel::Project { input, exprs }) if query.order_by.is_some() && exprs.iter().all(is_kept) => input,
        _ => rel,
    }
}

fn takes_modifier(ty: DataType) -> bool {
    use DataType as T;
    let ty = ty.element().unwrap_or(ty);
    [T::VARCHAR, T::BPCHAR, T::NUMERIC, T::TIME, T::TIMETZ, T::TIMESTAMP, T::TIMESTAMPTZ, T::INTERVAL, T::BIT, T::VARBIT].contains(&ty)
}

/// The expression that computes a column, and its input. It may be in a subquery that is merged into the query.
fn definition(rel: &Rel, id: ColId, is_top: bool) -> Option<(&Expr, &Rel)> {
    match rel {
        Rel::Project { input, exprs } => match &exprs.iter().find(|expr| expr.0 == id)?.1 {
            Expr::Column { ordinal, .. } if *ordinal == id => definition(input, id, false),
            value => Some((value, input)),
        },
        Rel::Join { left, right, .. } => definition(left, id, false).or_else(|| definition(right, id, false)),
        Rel::Filter { input, .. } | Rel::With { body: input, .. } => definition(input, id, is_top),
        Rel::Sort { input, .. } | Rel::Limit { input, .. } | Rel::Distinct { input, .. } | Rel::DistinctOn { input, .. } if is_top => {
            definition(input, id, true)
        }
        _ => None,
    }
}

/// Whether a query only filters the rows of a UNION ALL and picks columns.
fn reads_union(rel: &Rel) -> bool {
    match rel {
        Rel::Project { exprs, .. } if exprs.iter().any(|expr| !matches!(expr.1, Expr::Column { .. })) => false,
        Rel::Project { input, .. } | Rel::Filter { input, .. } => {
            matches!(**input, Rel::SetOp { kind: SetOpKind::Union, all: true, .. }) || reads_union(input)
        }
        _ => false,
    }
}

struct Folded<'a> {
    written: Modifiers<'a>,
    cx: &'a PlanContext<'a>,
}

impl Folded<'_> {
    fn of_column(&self, rel: &Rel, id: ColId) -> i32 {
        if reads_union(rel)
            && let [only] = self.of_branches(rel, id, Vec::new())[..]
        {
            return only;
        }
        definition(rel, id, true).map_or(NO_TYPMOD, |(value, input)| self.of(value, input))
    }

    /// The modifier of a column in each branch of a UNION ALL whose constants do not contradict the conditions above it.
    fn of_branches(&self, rel: &Rel, id: ColId, mut conditions: Vec<Expr>) -> Vec<i32> {
        let below = |rel: &Rel, id, conditions| stacker::maybe_grow(256 << 10, 1 << 20, || self.of_branches(rel, id, conditions));
        let is_false = |condition: &Expr| matches!(self.constant(condition), Some(Datum::Null | Datum::Bool(false)));
        match rel {
            // PostgreSQL keeps a branch without FROM, whatever its own conditions are.
            Rel::Filter { input, .. } if matches!(**input, Rel::OneRow) => vec![NO_TYPMOD],
            Rel::Filter { preds, .. } if preds.iter().any(is_false) => Vec::new(),
            Rel::Filter { input, preds } => {
                conditions.extend_from_slice(preds);
                below(input, id, conditions)
            }
            Rel::Project { input, exprs } => {
                let value_of = |id: ColId| exprs.iter().find(|expr| expr.0 == id).map(|expr| &expr.1);
                let simple = |id| value_of(id).filter(|value| matches!(value, Expr::Const { .. } | Expr::Column { .. })).cloned();
                conditions.iter_mut().for_each(|condition| substitute(condition, &simple));
                match value_of(id) {
                    _ if conditions.iter().any(is_false) => Vec::new(),
                    Some(Expr::Column { ordinal, ty }) if self.written.cols[*ordinal].ty == *ty => below(input, *ordinal, conditions),
                    value => {
                        let modifier = value.map_or(NO_TYPMOD, |value| self.of(value, input));
                        below(input, id, conditions).into_iter().map(|_| modifier).collect()
                    }
                }
            }
            Rel::SetOp { kind: SetOpKind::Union, all: true, cols, left, left_cols, right, right_cols } => {
                let of_side = |(side, own): (&Rel, &[ColId])| {
                    let own_of = |id: ColId| cols.iter().position(|col| *col == id).map(|at| own[at]);
                    let column = |id| own_of(id).map(|ordinal| Expr::Column { ordinal, ty: self.written.cols[ordinal].ty });
                    let mut conditions = conditions.clone();
                    conditions.iter_mut().for_each(|condition| substitute(condition, &column));
                    below(side, own_of(id).unwrap_or(id), conditions)
                };
                [(&**left, &left_cols[..]), (&**right, &right_cols[..])].into_iter().flat_map(of_side).collect()
            }
            _ => vec![self.written.cols[id].typmod],
        }
    }

    fn constant(&self, e: &Expr) -> Option<Datum> {
        if let Expr::Const { value, .. } = fold(e.clone(), self.cx) { Some(value) } else { None }
    }

    fn of(&self, e: &Expr, input: &Rel) -> i32 {
        let mut results = Vec::new();
        match e {
            Expr::Column { ordinal, ty } if self.written.cols[*ordinal].ty != *ty => return NO_TYPMOD,
            _ if self.written.of(e) != NO_TYPMOD => return self.written.of(e),
            Expr::Column { ordinal, .. } => {
                let below = |(value, input)| stacker::maybe_grow(256 << 10, 1 << 20, || self.of(value, input));
                return definition(input, *ordinal, false).map_or(NO_TYPMOD, below);
            }
            Expr::Coalesce { args, .. } => {
                for (arg, value) in args.iter().map(|arg| (arg, self.constant(arg))).filter(|(_, value)| *value != Some(Datum::Null)) {
                    results.push(arg);
                    if value.is_some() {
                        break;
                    }
                }
            }
            Expr::Case { branches, otherwise, .. } => {
                let mut last = otherwise.as_deref();
                for (when, then) in branches {
                    match self.constant(when) {
                        None => results.push(then),
                        Some(Datum::Bool(true)) => {
                            last = Some(then);
                            break;
                        }
                        Some(_) => {}
                    }
                }
                let Some(last) = last else { return NO_TYPMOD };
                results.push(last);
            }
            _ => {}
        }
        // Several results are not followed into subqueries, which could take exponential time.
        match results[..] {
            [only] => self.of(only, input),
            _ => self.written.common(results),
        }
    }
}
