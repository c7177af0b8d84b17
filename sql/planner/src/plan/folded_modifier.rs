//! The modifiers that output columns gain when constants are folded: `coalesce(NULL, code)` has that of `code`, and
//! a UNION ALL in FROM has those of its only branch that can have rows.
//!
//! PostgreSQL describes the rows of a running query by its plan, and so does `CREATE TABLE AS`. Views and prepared statements are described
//! as they are written ([`super::modifier`]).

use std::cell::{OnceCell, RefCell};

use rustc_hash::FxHashMap;
use sqlparser::ast;

use super::PlanContext;
use super::bind::{Bound, Finished};
use super::expr::{Expr, SubqueryKind};
use super::logical::{ColId, CteRel, Rel, subquery_ref, substitute, volatile};
use super::modifier::Modifiers;
use super::node::SetOpKind;
use super::optimize::fold::fold;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// The output columns that have a modifier only after folding: position and modifier.
pub(super) fn of_output(statement: &ast::Statement, bound: &Bound, finished: &Finished, cx: &PlanContext<'_>) -> Vec<(usize, i32)> {
    let has_order_by = matches!(statement, ast::Statement::Query(query) if query.order_by.is_some());
    let written = Modifiers { cols: &finished.cols, subqueries: &finished.subqueries };
    let folded = Folded { written, cx, root: &bound.rel, inlined_ctes: OnceCell::new(), known: RefCell::default() };
    let gained = |(at, (id, _)): (usize, &(ColId, String))| {
        let col = &finished.cols[*id];
        let may_gain = col.typmod == NO_TYPMOD && takes_modifier(col.ty);
        let rel = || if has_order_by { with_sort_columns(&bound.rel, *id) } else { &bound.rel };
        may_gain.then(|| (at, folded.of_query(rel(), *id))).filter(|(_, typmod)| *typmod != NO_TYPMOD)
    };
    bound.output.iter().enumerate().filter_map(gained).collect()
}

fn is_passed_on((id, value): &(ColId, Expr)) -> bool {
    matches!(value, Expr::Column { ordinal, .. } if ordinal == id)
}

fn is_sorted(rel: &Rel) -> bool {
    match rel {
        Rel::Limit { input, .. } | Rel::DistinctOn { input, .. } | Rel::ProjectSet { input, .. } => is_sorted(input),
        _ => matches!(rel, Rel::Sort { .. }),
    }
}

/// The part of a sorted query that computes a column. The projection above it removes the columns which only ORDER BY needs.
fn with_sort_columns(rel: &Rel, id: ColId) -> &Rel {
    match rel {
        Rel::With { body, .. } => with_sort_columns(body, id),
        Rel::Project { input, exprs } if is_sorted(input) && exprs.iter().any(|expr| expr.0 == id && is_passed_on(expr)) => input,
        _ => rel,
    }
}

fn takes_modifier(ty: DataType) -> bool {
    use DataType as T;
    let ty = ty.element().unwrap_or(ty);
    [T::VARCHAR, T::BPCHAR, T::NUMERIC, T::TIME, T::TIMETZ, T::TIMESTAMP, T::TIMESTAMPTZ, T::INTERVAL, T::BIT, T::VARBIT].contains(&ty)
}

fn below_filter(rel: &Rel) -> &Rel {
    if let Rel::Filter { input, .. } = rel { input } else { rel }
}

/// Whether PostgreSQL merges a subquery in FROM, which computes `exprs` over `input`, into the query around it.
fn is_merged(input: &Rel, exprs: &[(ColId, Expr)]) -> bool {
    let is_plain = !matches!(below_filter(input), Rel::Aggregate(_) | Rel::Window { .. } | Rel::ProjectSet { .. });
    is_plain && !exprs.iter().any(|(_, value)| volatile(value))
}

/// The subquery of `SELECT * FROM (subquery)`. Its plan becomes that of the whole query, if it takes over the conditions.
fn only_subquery(rel: &Rel) -> Option<&Rel> {
    let Rel::Project { input, exprs } = rel else { return None };
    let subquery = below_filter(input);
    let is_filtered = matches!(**input, Rel::Filter { .. });
    let replaces_query = match subquery {
        Rel::Sort { .. } | Rel::Distinct { .. } => true,
        Rel::Project { input, .. } => !is_filtered || matches!(below_filter(input), Rel::Aggregate(_)),
        Rel::Limit { .. } | Rel::DistinctOn { .. } | Rel::With { .. } | Rel::SetOp { .. } | Rel::CteScan { .. } => !is_filtered,
        _ => false,
    };
    (replaces_query && exprs.iter().all(is_passed_on) && exprs.iter().map(|expr| expr.0).eq(subquery.outputs())).then_some(subquery)
}

/// Collects the CTEs of a tree, and counts how often each is read.
fn collect_ctes<'a>(rel: &'a Rel, all: &mut Vec<&'a CteRel>, reads: &mut FxHashMap<usize, usize>) {
    match rel {
        Rel::With { ctes, .. } => all.extend(ctes),
        Rel::CteScan { cte, .. } => *reads.entry(*cte).or_default() += 1,
        _ => {}
    }
    rel.inputs(&mut |input| deeper(|| collect_ctes(input, all, reads)));
}

fn deeper<T>(step: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(256 << 10, 1 << 20, step)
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
    root: &'a Rel,
    /// The CTEs that PostgreSQL plans as subqueries in FROM, by id.
    inlined_ctes: OnceCell<FxHashMap<usize, &'a CteRel>>,
    /// The modifiers of columns found so far. Without them, subqueries that use a column twice would take exponential time.
    known: RefCell<FxHashMap<ColId, i32>>,
}

impl<'a> Folded<'a> {
    /// The modifier of an output column of a query that has a plan of its own.
    fn of_query(&self, rel: &Rel, id: ColId) -> i32 {
        if reads_union(rel)
            && let [only] = self.of_branches(rel, id, Vec::new())[..]
        {
            return only;
        }
        let inner = match rel {
            Rel::With { body, .. } => Some((&**body, id)),
            Rel::CteScan { cte, cols } => self.in_cte(*cte, cols, id),
            _ => only_subquery(rel).map(|subquery| (subquery, id)),
        };
        inner.map_or_else(|| self.of_select_list(rel, id), |(rel, id)| deeper(|| self.of_query(rel, id)))
    }

    fn of_select_list(&self, rel: &Rel, id: ColId) -> i32 {
        match rel {
            Rel::Project { input, exprs } => exprs.iter().find(|expr| expr.0 == id).map_or(NO_TYPMOD, |(_, value)| self.of(value, input)),
            Rel::Sort { input, .. }
            | Rel::Limit { input, .. }
            | Rel::Distinct { input, .. }
            | Rel::DistinctOn { input, .. }
            | Rel::ProjectSet { input, .. } => deeper(|| self.of_select_list(input, id)),
            Rel::SetOp { kind: SetOpKind::Union, all: true, .. } => NO_TYPMOD,
            Rel::SetOp { cols, left, left_cols, right, right_cols, .. } => {
                let Some(at) = cols.iter().position(|col| *col == id) else { return NO_TYPMOD };
                common([(left, left_cols[at]), (right, right_cols[at])].into_iter().map(|(side, own)| deeper(|| self.of_query(side, own))))
            }
            _ => NO_TYPMOD,
        }
    }

    /// The modifier of a column that a select list reads from `rel`. `None` if no visible expression of `rel` computes it.
    fn of_input(&self, rel: &Rel, id: ColId) -> Option<i32> {
        deeper(|| match rel {
            Rel::Project { input, exprs } => {
                let (_, value) = exprs.iter().find(|expr| expr.0 == id)?;
                Some(if is_merged(input, exprs) { self.of(value, input) } else { NO_TYPMOD })
            }
            Rel::Join { left, right, .. } => self.of_input(left, id).or_else(|| self.of_input(right, id)),
            Rel::Filter { input, .. } | Rel::Window { input, .. } | Rel::ProjectSet { input, .. } => self.of_input(input, id),
            Rel::Aggregate(grouped) => grouped.groups.iter().find(|key| key.0 == id).map(|(_, key)| self.of(key, &grouped.input)),
            Rel::CteScan { cte, cols } => self.in_cte(*cte, cols, id).and_then(|(rel, id)| self.of_input(rel, id)),
            Rel::Values { cols, rows } if rows.len() == 1 => {
                cols.iter().position(|col| *col == id).map(|at| self.of(&rows[0][at], &Rel::OneRow))
            }
            _ => None,
        })
    }

    /// The query and its column that a column of a CTE's scan stands for, if the CTE is inlined.
    fn in_cte(&self, cte: usize, cols: &[ColId], id: ColId) -> Option<(&'a Rel, ColId)> {
        let at = cols.iter().position(|col| *col == id)?;
        let inlined = self.inlined_ctes.get_or_init(|| {
            let (mut all, mut reads) = (Vec::new(), FxHashMap::default());
            let trees = self.written.subqueries.iter().map(|subquery| &subquery.rel).chain([self.root]);
            trees.for_each(|tree| collect_ctes(tree, &mut all, &mut reads));
            let is_inlined = |cte: &&CteRel| {
                cte.materialized.map_or(reads.get(&cte.id) == Some(&1), |kept| !kept) && !cte.modifies && !cte.rel.calls_volatile()
            };
            all.into_iter().filter(is_inlined).map(|cte| (cte.id, cte)).collect()
        });
        let cte = *inlined.get(&cte)?;
        Some((&cte.rel, *cte.cols.get(at)?))
    }

    fn remembered(&self, id: ColId, find: impl FnOnce() -> Option<i32>) -> i32 {
        let known = self.known.borrow().get(&id).copied();
        known.or_else(|| find().inspect(|typmod| _ = self.known.borrow_mut().insert(id, *typmod))).unwrap_or(NO_TYPMOD)
    }

    /// The modifier of a column in each branch of a UNION ALL whose constants do not contradict the conditions above it.
    fn of_branches(&self, rel: &Rel, id: ColId, mut conditions: Vec<Expr>) -> Vec<i32> {
        let below = |rel: &Rel, id, conditions| deeper(|| self.of_branches(rel, id, conditions));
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
            Expr::Column { ordinal, .. } => return self.remembered(*ordinal, || self.of_input(input, *ordinal)),
            Expr::Subquery { plan, kind: SubqueryKind::Scalar | SubqueryKind::Array { .. }, .. } => {
                let Some(subquery) = self.written.subqueries.get(subquery_ref(plan)) else { return NO_TYPMOD };
                let of_column = |id: &ColId| self.remembered(*id, || Some(self.of_query(with_sort_columns(&subquery.rel, *id), *id)));
                return subquery.cols.first().map_or(NO_TYPMOD, of_column);
            }
            // The call of an inlined function.
            Expr::Cast { input: body, from, to, explicit: false, .. } if from == to => results.push(&**body),
            Expr::MinMax { args, .. } | Expr::Array { elements: args, .. } => results.extend(args),
            Expr::Subscript { input: value, .. } | Expr::Let { body: value, .. } => results.push(&**value),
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
        common(results.into_iter().map(|result| deeper(|| self.of(result, input))))
    }
}

/// The modifier that all have.
fn common(mut modifiers: impl Iterator<Item = i32>) -> i32 {
    modifiers.next().filter(|first| *first != NO_TYPMOD && modifiers.all(|other| other == *first)).unwrap_or(NO_TYPMOD)
}
