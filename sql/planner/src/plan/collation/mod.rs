//! Texts that a collation of ICU orders: what compares and sorts them gets their sort keys instead.
//!
//! ```text
//!   ORDER BY name                    ORDER BY sort_key(name, 'sv')
//!   name < 'ö' COLLATE "sv-x-icu"    sort_key(name, 'sv') < sort_key('ö', 'sv')
//!   max(name)                        (max(ARRAY[ROW(sort_key(name, 'sv'), name)]))[1].f2
//!   upper(name COLLATE "tr-x-icu")   upper(turkic(name, 'upper'))
//! ```
//! The binder leaves COLLATE standing as a call ([`COLLATED`]). Here each column learns its collation, from its table or from what it is made of, as PostgreSQL derives it. Under a
//! deterministic collation only the same bytes are equal: joins, groups, keys and indexes are as ever. Under others equality is that of keys, and what would need more than a
//! comparison is refused.

mod derive;
mod keys;

use std::cell::RefCell;
use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use self::derive::{Collated, SET_COLLATION};
use self::keys::{by_key, function, is_equality, keyed, keys_for, of_keys, search_of, value_of_keyed};
use super::PlanContext;
use super::bind::{Bound, Finished};
use super::expr::{Expr, FunctionRef, SubqueryKind};
use super::logical::*;
use super::node::{MergeAction, OnConflict, RowChecks, SetOpKind, SortKey};
use crate::catalog::descriptor::Oid;
use crate::catalog::pinned;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::collation::{ASCII_CASE, ASCII_PATTERN, COLLATED, FULL_INITCAP, FULL_LOWER, FULL_UPPER, TURKIC, is_turkic};
use crate::types::{DataType, Datum};

/// `max(anyarray)` and `min(anyarray)`
const MAX_OF_ARRAYS: Oid = 2050;
const MIN_OF_ARRAYS: Oid = 2051;
/// Functions other than operators that depend on the order of texts.
const ORDERING: [&str; 10] = [
    "array_larger",
    "array_smaller",
    "bpchar_larger",
    "bpchar_smaller",
    "bpcharcmp",
    "btarraycmp",
    "bttextcmp",
    "text_larger",
    "text_smaller",
    "width_bucket",
];
/// Functions that compare a text with the elements of an array.
const ARRAY_SEARCHES: [&str; 4] = ["array_position", "array_positions", "array_remove", "array_replace"];
/// `textlike` and `textnlike`
const LIKE: Oid = 850;
const NOT_LIKE: Oid = 851;

/// Rewrites a bound statement.
///
/// # Errors
/// `0A000` for what is not done with such texts.
pub fn resolve(rel: &mut Rel, finished: &mut Finished, cx: &PlanContext<'_>) -> Result<()> {
    let mut subqueries = std::mem::take(&mut finished.subqueries);
    let mut pass = Pass::over(rel, &subqueries, &mut finished.cols, cx);
    pass.rel(rel)?;
    for subquery in &mut subqueries {
        pass.rel(&mut subquery.rel)?;
    }
    for (index, collations) in pass.keyed_subqueries.take() {
        pass.key_subquery(&mut subqueries[index], &collations)?;
    }
    finished.subqueries = subqueries;
    Ok(())
}

/// The collations of a query's output columns, by name.
pub fn of_output(bound: &Bound, finished: &mut Finished, cx: &PlanContext<'_>) -> Result<Vec<Option<String>>> {
    let pass = Pass::over(&bound.rel, &finished.subqueries, &mut finished.cols, cx);
    let of = |(id, column): &(ColId, String)| {
        let collated = pass.of_column(*id).determined(|_, _| {
            let message = format!("no collation was derived for column \"{column}\" with collatable type {}", pass.infos[*id].ty.name());
            SqlError::new(SqlState::of("42P22"), message).hint(SET_COLLATION)
        })?;
        Ok(collated.name.map(|name| name.to_string()))
    };
    bound.output.iter().map(of).collect()
}

struct Pass<'a> {
    cx: &'a PlanContext<'a>,
    infos: &'a mut Vec<ColInfo>,
    of_columns: FxHashMap<ColId, Collated>,
    /// The values of the enclosing `Let`s, by slot; the nearest last.
    shared: RefCell<Vec<(usize, Collated)>>,
    /// Subqueries whose columns are compared by their keys.
    keyed_subqueries: RefCell<BTreeMap<usize, Vec<Collated>>>,
    /// Columns of the subqueries of expressions.
    outputs: Vec<Vec<ColId>>,
    /// Columns of common table expressions, and (`true`) of the first part of recursive ones.
    ctes: FxHashMap<(usize, bool), Vec<ColId>>,
}

fn is_text(ty: DataType) -> bool {
    matches!(ty.stored(), DataType::TEXT | DataType::VARCHAR | DataType::BPCHAR | DataType::NAME)
}

/// Whether a function changes or ignores the case of letters.
fn has_case(function: &str) -> bool {
    matches!(function, "lower" | "upper" | "initcap") || function.ends_with("iclike") || function.ends_with("icnlike")
}

/// Whether a function's second argument is a regular expression, provided that it is a text.
fn takes_pattern(function: &str) -> bool {
    function.contains("regex") || function == "substring"
}

/// Whether a call's result depends on which characters are letters.
pub(super) fn classifies_letters(function: &str) -> bool {
    has_case(function) || takes_pattern(function)
}

/// A text, or an array of texts, with the case of its ASCII letters changed as `function` does it.
fn in_ascii_case(texts: &Expr, function: &str) -> Expr {
    let ty = if texts.ty().is_array() { DataType::TEXT_ARRAY } else { DataType::TEXT };
    let args = vec![texts.clone(), Expr::Const { value: Datum::text(function), ty: DataType::TEXT }];
    Expr::Call { function: FunctionRef(&ASCII_CASE), args, ty }
}

/// LIKE for ILIKE, and NOT LIKE for NOT ILIKE.
fn like_of(ilike: &FunctionRef) -> Result<FunctionRef> {
    function(if ilike.0.name.ends_with("nlike") { NOT_LIKE } else { LIKE })
}

fn is_row(ty: DataType) -> bool {
    ty == DataType::RECORD || ty.is_composite()
}

fn refuse<T>(what: &str) -> Result<T> {
    Err(SqlError::unsupported(what)
        .hint("An expression like lower(column), or a column of type citext, can be used where case is not to matter."))
}

impl Pass<'_> {
    /// Rewrites a node and what is below it.
    fn rel(&mut self, rel: &mut Rel) -> Result<()> {
        let mut firsts = vec![];
        match rel {
            Rel::OneRow | Rel::Empty { .. } | Rel::CteScan { .. } | Rel::WorkTable { .. } => {}
            Rel::Values { rows, .. } => self.all(rows.iter_mut().flatten())?,
            Rel::Table(t) => self.all(&mut t.filter)?,
            Rel::System { filter, .. } => self.all(filter)?,
            Rel::Function { function, args, .. } => {
                self.ascii_pattern_of_call(function, args);
                self.all(args)?;
            }
            Rel::Filter { input, preds } => {
                self.rel(input)?;
                self.all(preds)?;
            }
            Rel::Project { input, exprs } => {
                self.rel(input)?;
                self.all(exprs.iter_mut().map(|e| &mut e.1))?;
            }
            Rel::ProjectSet { input, sets } => {
                self.rel(input)?;
                sets.iter_mut().for_each(|set| self.ascii_pattern_of_call(&set.1, &mut set.2));
                self.all(sets.iter_mut().flat_map(|set| &mut set.2))?;
            }
            Rel::Join { left, right, on, .. } => {
                self.rel(left)?;
                self.rel(right)?;
                self.all(on)?;
            }
            Rel::Aggregate(a) => firsts = self.aggregate(a)?,
            Rel::Window { input, partition, order, calls } => {
                self.rel(input)?;
                for e in partition.iter() {
                    self.must_be_bytes(self.of(e), "PARTITION BY")?;
                }
                self.all(partition)?;
                self.keys(order)?;
                for (id, call) in calls {
                    let collated = self.of_all(&call.args);
                    self.all(&mut call.args)?;
                    self.all(&mut call.filter)?;
                    firsts.extend(self.extreme(id, (&mut call.function, &mut call.args, &mut call.ty), collated)?);
                }
            }
            Rel::Sort { input, keys } => {
                self.rel(input)?;
                self.keys(keys)?;
            }
            Rel::Limit { input, limit, offset, with_ties } => {
                self.rel(input)?;
                self.all(limit.iter_mut().chain(offset))?;
                with_ties.iter_mut().try_for_each(|keys| self.keys(keys))?;
            }
            Rel::Distinct { input, cols } => {
                self.rel(input)?;
                self.columns_must_be_bytes(cols, "DISTINCT")?;
            }
            Rel::DistinctOn { input, keys } => {
                self.rel(input)?;
                for e in keys.iter() {
                    self.must_be_bytes(self.of(e), "DISTINCT ON")?;
                }
                self.all(keys)?;
            }
            Rel::SetOp { kind, all, cols, left, right, .. } => {
                self.rel(left)?;
                self.rel(right)?;
                if !(*all && matches!(kind, SetOpKind::Union)) {
                    self.columns_must_be_bytes(cols, "UNION, INTERSECT or EXCEPT")?;
                }
            }
            Rel::With { ctes, body } => {
                ctes.iter_mut().try_for_each(|cte| self.rel(&mut cte.rel))?;
                self.rel(body)?;
            }
            Rel::Recursive { base, step, cols, distinct, .. } => {
                self.rel(base)?;
                self.rel(step)?;
                if *distinct {
                    self.columns_must_be_bytes(cols, "UNION")?;
                }
            }
            Rel::Lock { input, .. } => self.rel(input)?,
            Rel::Insert(i) => {
                self.rel(&mut i.source)?;
                self.checks(&mut i.checks)?;
                self.all(i.returning.iter_mut().flatten().map(|r| &mut r.1))?;
                if let Some(OnConflict { update: Some(update), .. }) = &mut i.conflict {
                    self.all(update.assignments.iter_mut().map(|a| &mut a.1).chain(&mut update.predicate))?;
                }
            }
            Rel::Update(u) => {
                self.rel(&mut u.source)?;
                self.checks(&mut u.checks)?;
                self.all(u.assignments.iter_mut().map(|a| &mut a.1))?;
                self.all(u.returning.iter_mut().flatten().map(|r| &mut r.1))?;
            }
            Rel::Delete(d) => {
                self.rel(&mut d.source)?;
                self.all(d.returning.iter_mut().flatten().map(|r| &mut r.1))?;
            }
            Rel::Merge(m) => {
                self.rel(&mut m.source)?;
                self.checks(&mut m.checks)?;
                for clause in &mut m.clauses {
                    self.all(&mut clause.predicate)?;
                    if let MergeAction::Update(values) | MergeAction::Insert(values) = &mut clause.action {
                        self.all(values.iter_mut().map(|v| &mut v.1))?;
                    }
                }
            }
        }
        if !firsts.is_empty() {
            let column = |id: ColId| Expr::Column { ordinal: id, ty: self.infos[id].ty };
            let output = |id: ColId| match firsts.iter().find(|(_, keyed)| *keyed == id) {
                Some((value, _)) => (*value, value_of_keyed(column(id), self.infos[*value].ty)),
                None => (id, column(id)),
            };
            let exprs = rel.outputs().into_iter().map(output).collect();
            let input = Box::new(std::mem::replace(rel, Rel::OneRow));
            *rel = Rel::Project { input, exprs };
        }
        Ok(())
    }

    /// Answers which columns are to be taken from which keyed values.
    fn aggregate(&mut self, a: &mut AggregateRel) -> Result<Vec<(ColId, ColId)>> {
        self.rel(&mut a.input)?;
        for (_, group) in &mut a.groups {
            self.must_be_bytes(self.of(group), "GROUP BY")?;
            self.expr(group)?;
        }
        let mut firsts = vec![];
        for (id, call) in &mut a.calls {
            let collated = self.of_all(&call.args);
            if call.distinct {
                // The values come sorted.
                if call.order.is_empty() && collated.has_order() && call.function.0.name != "count" {
                    let args = call.args.iter().take(call.function.0.args.len());
                    call.order = args.map(|arg| SortKey { expr: arg.clone(), descending: false, nulls_first: false }).collect();
                }
                self.must_be_bytes(collated.clone(), "DISTINCT")?;
            }
            self.all(&mut call.args)?;
            self.keys(&mut call.order)?;
            self.all(&mut call.filter)?;
            firsts.extend(self.extreme(id, (&mut call.function, &mut call.args, &mut call.ty), collated)?);
        }
        Ok(firsts)
    }

    /// Has `min` or `max` compare keyed values, under a new column number. Answers the old number and the new one.
    fn extreme(
        &mut self,
        id: &mut ColId,
        (called, args, ty): (&mut FunctionRef, &mut [Expr], &mut DataType),
        collated: Collated,
    ) -> Result<Option<(ColId, ColId)>> {
        let (name @ ("min" | "max"), [value]) = (called.0.name, args) else { return Ok(None) };
        let collated = collated.for_comparison()?;
        if !collated.has_order() {
            return Ok(None);
        }
        *value = keyed(value.clone(), &collated)?;
        (*called, *ty) = (function(if name == "max" { MAX_OF_ARRAYS } else { MIN_OF_ARRAYS })?, value.ty());
        let keyed = self.new_column(*ty);
        Ok(Some((std::mem::replace(id, keyed), keyed)))
    }

    fn new_column(&mut self, ty: DataType) -> ColId {
        self.infos.push(ColInfo { name: "?key?".into(), ty, typmod: -1, origin: None, not_null: false });
        self.infos.len() - 1
    }

    /// Has a subquery yield the keys of its values, for the comparisons that were rewritten to take them.
    fn key_subquery(&mut self, subquery: &mut Subquery, collations: &[Collated]) -> Result<()> {
        let mut exprs = Vec::new();
        for (id, collated) in subquery.cols.iter_mut().zip(collations) {
            let mut key = Expr::Column { ordinal: *id, ty: self.infos[*id].ty };
            by_key(&mut key, collated)?;
            *id = self.new_column(key.ty());
            exprs.push((*id, key));
        }
        subquery.rel = Rel::Project { input: Box::new(std::mem::replace(&mut subquery.rel, Rel::OneRow)), exprs };
        Ok(())
    }

    /// Only what a constraint asks: conditions of indexes and computed columns mean the order of bytes, which never changes.
    fn checks(&self, checks: &mut RowChecks) -> Result<()> {
        self.all(checks.checks.iter_mut().map(|check| &mut check.1))
    }

    fn keys(&self, keys: &mut [SortKey]) -> Result<()> {
        for key in keys {
            let collated = self.of(&key.expr).for_sorting()?;
            self.expr(&mut key.expr)?;
            by_key(&mut key.expr, &collated)?;
        }
        Ok(())
    }

    fn all<'e>(&self, exprs: impl IntoIterator<Item = &'e mut Expr>) -> Result<()> {
        exprs.into_iter().try_for_each(|e| self.expr(e))
    }

    fn must_be_bytes(&self, collated: Collated, place: &str) -> Result<()> {
        if collated.is_nondeterministic() { refuse(&format!("{place} with texts whose collation is nondeterministic")) } else { Ok(()) }
    }

    fn columns_must_be_bytes(&self, cols: &[ColId], place: &str) -> Result<()> {
        cols.iter().try_for_each(|id| self.must_be_bytes(self.of_column(*id), place))
    }

    /// Rewrites an expression; COLLATE has done its work then.
    fn expr(&self, e: &mut Expr) -> Result<()> {
        if let Expr::Let { slot, value, body } = e {
            let collated = self.of(value);
            self.expr(value)?;
            return self.with_shared(*slot, collated, || self.expr(body));
        }
        let order = self.compares_by(e)?;
        let of_columns = self.subquery_compares_by(e)?;
        self.keep_dots(e);
        self.ascii_case(e)?;
        self.ascii_pattern(e);
        self.name_collation(e);
        let mut result = Ok(());
        children_mut(e, &mut |child| {
            if result.is_ok() {
                result = self.expr(child);
            }
        });
        result?;
        if let (Some(collations), Expr::Subquery { plan, kind, .. }) = (of_columns, &mut *e) {
            let (lefts, functions) = match kind {
                SubqueryKind::AnyAll { left, function, .. } => (std::slice::from_mut(&mut **left), std::slice::from_mut(function)),
                SubqueryKind::RowIn { left, functions } => (&mut left[..], &mut functions[..]),
                _ => return Err(SqlError::internal("keys of a subquery that is not compared")),
            };
            for ((left, function), collated) in lefts.iter_mut().zip(functions).zip(&collations).filter(|pair| pair.1.has_order()) {
                by_key(left, collated)?;
                *function = of_keys(function)?;
            }
            self.keyed_subqueries.borrow_mut().insert(subquery_ref(plan), collations);
        }
        if let Some(order) = order {
            match e {
                Expr::MinMax { args, greatest, ty } => {
                    let args = args.drain(..).map(|arg| keyed(arg, &order)).collect::<Result<_>>()?;
                    *e = value_of_keyed(Expr::MinMax { args, greatest: *greatest, ty: DataType::RECORD_ARRAY }, *ty);
                }
                Expr::Call { function, args, .. } => {
                    args.iter_mut().try_for_each(|arg| by_key(arg, &order))?;
                    *function = of_keys(function)?;
                }
                Expr::IsDistinct { left, right, .. } => {
                    by_key(left, &order)?;
                    by_key(right, &order)?;
                }
                Expr::AnyAll { left, array, function, .. } => {
                    by_key(left, &order)?;
                    by_key(array, &order)?;
                    *function = of_keys(function)?;
                }
                _ => {}
            }
        }
        if let Expr::Call { function, args, .. } = e
            && *function == FunctionRef(&COLLATED)
        {
            let text = args.swap_remove(0);
            *e = text;
        }
        Ok(())
    }

    /// Has a function that changes or ignores case treat i and ı as the language of its collation does.
    fn keep_dots(&self, e: &mut Expr) {
        let Expr::Call { function, args, .. } = e else { return };
        let name = function.0.name;
        if has_case(name) && self.of_all(&*args).order.is_some_and(|order| is_turkic(&order.locale)) {
            for arg in args.iter_mut().filter(|arg| is_text(arg.ty())) {
                let args = vec![std::mem::replace(arg, Expr::And(vec![])), Expr::Const { value: Datum::text(name), ty: DataType::TEXT }];
                *arg = Expr::Call { function: FunctionRef(&TURKIC), args, ty: DataType::TEXT };
            }
        }
    }

    /// `COLLATION FOR (x)`
    fn name_collation(&self, e: &mut Expr) {
        if let Expr::Call { function, args, .. } = e
            && function.0.name == "pg_collation_for"
            && let Collated { name: Some(name), conflict, .. } = self.of_all(&*args)
        {
            let value = if conflict.is_some() { Datum::Null } else { Datum::text(crate::front::quote_identifier(&name)) };
            *e = Expr::Const { value, ty: DataType::TEXT };
        }
    }

    /// Under `C` and `POSIX`, only the letters of ASCII have a case. Under ICU, a letter can become several.
    fn ascii_case(&self, e: &mut Expr) -> Result<()> {
        if let Expr::AnyAll { left, array, function: called, .. } = e
            && has_case(called.0.name)
            && self.of(left).or(self.of(array)).is_ascii()
        {
            [left, array].into_iter().for_each(|texts| **texts = in_ascii_case(texts, "lower"));
            *called = like_of(called)?;
        }
        let Expr::Call { function: called, args, .. } = e else { return Ok(()) };
        let name = called.0.name;
        if let ([text], "lower" | "upper" | "initcap") = (&args[..], name)
            && is_text(text.ty())
            && matches!(self.of(text), Collated { order: Some(_), keeps_unicode_case: false, .. })
        {
            *called = FunctionRef(match name {
                "upper" => &FULL_UPPER,
                "lower" => &FULL_LOWER,
                _ => &FULL_INITCAP,
            });
            return Ok(());
        }
        if !has_case(name) || !args.iter().all(|arg| is_text(arg.ty())) || !self.of_all(&*args).is_ascii() {
            return Ok(());
        }
        if let [text] = &args[..] {
            *e = in_ascii_case(text, name);
        } else {
            args.iter_mut().for_each(|arg| *arg = in_ascii_case(arg, "lower"));
            *called = like_of(called)?;
        }
        Ok(())
    }

    /// Marks a regular expression under `C` or `POSIX`.
    fn ascii_pattern(&self, e: &mut Expr) {
        match e {
            Expr::AnyAll { left, array, function, .. } if takes_pattern(function.0.name) => {
                self.mark_pattern(&self.of(left).or(self.of(array)), array)
            }
            Expr::Call { function, args, .. } => self.ascii_pattern_of_call(function, args),
            _ => {}
        }
    }

    fn ascii_pattern_of_call(&self, function: &FunctionRef, args: &mut [Expr]) {
        // PostgreSQL 15 runs `substring(… SIMILAR … ESCAPE …)` under the default collation.
        let is_similar = function.0.name == "substring" && args.len() > 2;
        if takes_pattern(function.0.name) && args.len() > 1 && !is_similar {
            self.mark_pattern(&self.of_all(&*args), &mut args[1]);
        }
    }

    fn mark_pattern(&self, collated: &Collated, pattern: &mut Expr) {
        let ty = pattern.ty();
        // The mark began with pinned definitions. An older node, which may run the pattern in a scan, would refuse it.
        if collated.is_c() && matches!(ty, DataType::TEXT | DataType::TEXT_ARRAY) && pinned::is_active(self.cx.catalog) {
            *pattern = Expr::Call { function: FunctionRef(&ASCII_PATTERN), args: vec![pattern.clone()], ty };
        }
    }

    /// What a comparison has to compare keys for.
    fn compares_by(&self, e: &Expr) -> Result<Option<Collated>> {
        let (collated, function) = match e {
            Expr::Call { function, args, .. } => {
                if let Some(pattern) = search_of(function) {
                    let nondeterministic = self.of_all(args).order.is_some_and(|order| !order.deterministic);
                    let message = format!("nondeterministic collations are not supported for {pattern}");
                    return if nondeterministic { Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)) } else { Ok(None) };
                }
                if is_equality(function).is_none() {
                    let name = function.0.name;
                    if ORDERING.contains(&name) && self.of_all(args).has_order() {
                        return refuse(&format!("{name}() of texts that a language orders"));
                    }
                    if ARRAY_SEARCHES.contains(&name) || e.ty() == DataType::BOOL && args.iter().any(|arg| arg.ty().is_array()) {
                        self.must_be_bytes(self.of_all(args), "a search in an array")?;
                    }
                    return Ok(None);
                }
                (self.of_all(args), function)
            }
            Expr::AnyAll { left, array, function, .. } => {
                if let Some(pattern) = search_of(function) {
                    self.must_be_bytes(self.of(left).or(self.of(array)), pattern)?;
                }
                (self.of(left).or(self.of(array)), function)
            }
            Expr::IsDistinct { left, right, .. } => return Ok(Some(self.of(left).or(self.of(right))).filter(Collated::is_nondeterministic)),
            Expr::MinMax { args, .. } => return Ok(Some(self.of_all(args).for_comparison()?).filter(Collated::has_order)),
            _ => return Ok(None),
        };
        keys_for(function, collated)
    }

    /// The same for each column of a subquery after IN, ANY or ALL; `None` if no column needs keys.
    fn subquery_compares_by(&self, e: &Expr) -> Result<Option<Vec<Collated>>> {
        let Expr::Subquery { plan, kind, .. } = e else { return Ok(None) };
        let (lefts, functions) = match kind {
            SubqueryKind::AnyAll { left, function, .. } => (std::slice::from_ref(&**left), std::slice::from_ref(function)),
            SubqueryKind::RowIn { left, functions } => (&left[..], &functions[..]),
            _ => return Ok(None),
        };
        let rights = self.outputs.get(subquery_ref(plan)).map_or(&[][..], |cols| &cols[..]);
        let mut collations = Vec::new();
        for ((left, function), right) in lefts.iter().zip(functions).zip(rights) {
            collations.push(keys_for(function, self.of(left).or(self.of_column(*right)))?.unwrap_or_default());
        }
        Ok(collations.iter().any(Collated::has_order).then_some(collations))
    }
}
