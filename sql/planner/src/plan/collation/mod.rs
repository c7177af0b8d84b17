//! Texts that a collation of ICU orders: what compares and sorts them gets their sort keys instead.
//!
//! ```text
//!   ORDER BY name                    ORDER BY sort_key(name, 'sv')
//!   name < 'ö' COLLATE "sv-x-icu"    sort_key(name, 'sv') < sort_key('ö', 'sv')
//!   max(name)                        (max(ARRAY[ROW(sort_key(name, 'sv'), name)]))[1].f2
//!   upper(name COLLATE "tr-x-icu")   icu_case(name, 'upper', 'tr')
//!   name ~ '\w' COLLATE "C"          name ~ pattern_locale('\w', 'C')
//! ```
//! The binder leaves COLLATE standing as a call ([`COLLATED`]). Here each column learns its collation, from its table or from what it is made of, as PostgreSQL derives it. Under a
//! deterministic collation only the same bytes are equal: joins, groups, keys and indexes are as ever. Under others equality is that of keys, and searches within texts are
//! refused.

mod case;
mod derive;
mod keys;
pub(super) mod stored;

use std::cell::RefCell;
use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

pub(super) use self::case::classifies_letters;
use self::derive::{Collated, SET_COLLATION};
pub(super) use self::keys::sort_key;
use self::keys::{by_key, function, is_equality, key_of, keyed, keys_for, of_keys, search_of, value_of_keyed};
use super::PlanContext;
use super::asked::OutputCollation;
use super::bind::{Bound, Finished};
use super::expr::{Expr, FunctionRef, SubqueryKind};
use super::grouping_keys::Rewriter;
use super::logical::*;
use super::node::{FrameBound, MergeAction, OnConflict, SetOpKind, SortKey};
use crate::catalog::descriptor::Oid;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::collation::{COLLATED, COLLATED_ARRAY_SORT};
use crate::functions::ordered_set::HYPOTHETICAL;
use crate::plan::routine::Callee;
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
/// Functions that compare texts with the elements of an array, and yield none of them.
const ARRAY_SEARCHES: [&str; 5] = ["array_position", "array_positions", "arraycontained", "arraycontains", "arrayoverlap"];
/// Those that yield elements.
const ARRAY_EDITS: [&str; 2] = ["array_remove", "array_replace"];
/// Functions that hash the bytes of a text, and must give equal texts the same hash.
const HASHES: [&str; 4] = ["hashbpchar", "hashbpcharextended", "hashtext", "hashtextextended"];

/// Rewrites a bound statement.
///
/// # Errors
/// `0A000` for what is not done with such texts.
pub(crate) fn resolve(rel: &mut Rel, finished: &mut Finished, cx: &PlanContext<'_>) -> Result<()> {
    let mut subqueries = std::mem::take(&mut finished.subqueries);
    let mut pass = Pass::over(rel, &subqueries, &mut finished.cols, cx);
    pass.rel(rel)?;
    for subquery in &mut subqueries {
        pass.rel(&mut subquery.rel)?;
    }
    for (index, collations) in pass.keyed_subqueries.take() {
        pass.map_subquery(&mut subqueries[index], |at, value| key_of(value, &collations[at]))?;
    }
    for (index, locale) in pass.marked_subqueries.take() {
        pass.map_subquery(&mut subqueries[index], |_, pattern| Ok(case::marked(pattern, &locale)))?;
    }
    finished.subqueries = subqueries;
    Ok(())
}

/// The collations of a query's output columns, by name.
pub(crate) fn of_output(bound: &Bound, finished: &mut Finished, cx: &PlanContext<'_>) -> Result<Vec<Option<String>>> {
    let pass = Pass::over(&bound.rel, &finished.subqueries, &mut finished.cols, cx);
    let of = |(id, column): &(ColId, String)| {
        let collated = pass.of_column(*id).determined(|_, _| {
            let message = format!("no collation was derived for column \"{column}\" with collatable type {}", pass.infos[*id].ty.name());
            SqlError::new(SqlState::of("42P22"), message).hint(SET_COLLATION)
        })?;
        let name = collated.name.map(|name| name.to_string());
        // A `name` column that records no collation has `C`, so it has to record the default one.
        Ok(match scalar_type(pass.infos[*id].ty) {
            DataType::NAME if collated.of_type => None,
            DataType::NAME => name.or_else(|| Some("default".to_owned())),
            _ => name,
        })
    };
    bound.output.iter().map(of).collect()
}

/// Whether a statement yields values that have collations, or rows that may hold such.
pub(crate) fn has_collatable_output(bound: &Bound, cols: &[ColInfo]) -> bool {
    bound.output.iter().map(|(id, _)| scalar_type(cols[*id].ty)).any(|ty| is_collatable(ty) || ty == DataType::RECORD)
}

/// The collations of a statement's output columns, for the records of procedural code.
pub(crate) fn of_result(bound: &Bound, finished: &mut Finished, cx: &PlanContext<'_>) -> Vec<OutputCollation> {
    let pass = Pass::over(&bound.rel, &finished.subqueries, &mut finished.cols, cx);
    let name = |collated: &Collated| collated.name.as_deref().filter(|_| collated.conflict.is_none()).map(str::to_owned);
    let of = |(id, _): &(ColId, String)| {
        let collated = pass.of_column(*id);
        let fields = collated.fields.as_ref().map(|fields| fields.iter().map(|field| name(&field.1)).collect());
        OutputCollation { name: name(&collated), fields }
    };
    bound.output.iter().map(of).collect()
}

struct Pass<'a> {
    cx: &'a PlanContext<'a>,
    /// The order of the database's default collation, unless that is byte order.
    default_order: Option<std::sync::Arc<crate::catalog::collation::Order>>,
    infos: &'a mut Vec<ColInfo>,
    of_columns: FxHashMap<ColId, Collated>,
    /// The values of the enclosing `Let`s, by slot; the nearest last.
    shared: RefCell<Vec<(usize, Collated)>>,
    /// Subqueries whose columns are compared by their keys.
    keyed_subqueries: RefCell<BTreeMap<usize, Vec<Collated>>>,
    /// Subqueries that yield patterns, with the locale to mark them with.
    marked_subqueries: RefCell<BTreeMap<usize, String>>,
    /// Columns of the subqueries of expressions.
    outputs: Vec<Vec<ColId>>,
    /// Columns of common table expressions, and (`true`) of the first part of recursive ones.
    ctes: FxHashMap<(usize, bool), Vec<ColId>>,
}

fn is_text(ty: DataType) -> bool {
    matches!(ty.stored(), DataType::TEXT | DataType::VARCHAR | DataType::BPCHAR | DataType::NAME)
}

fn is_collatable(ty: DataType) -> bool {
    is_text(ty) || ty.stored() == DataType::CITEXT
}

/// The type of a value, or of its elements if it is an array.
fn scalar_type(ty: DataType) -> DataType {
    ty.stored().element().unwrap_or(ty.base())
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
        let groups: Vec<Collated> =
            if let Rel::Aggregate(a) = rel { a.groups.iter().map(|group| self.of(&group.1)).collect() } else { vec![] };
        match rel {
            Rel::OneRow | Rel::Empty { .. } | Rel::CteScan { .. } | Rel::WorkTable { .. } => {}
            Rel::Values { rows, .. } => self.all(rows.iter_mut().flatten())?,
            Rel::Table(t) => self.all(&mut t.filter)?,
            Rel::System { filter, .. } => self.all(filter)?,
            Rel::Function { function, args, .. } => {
                self.mark_pattern(function, args)?;
                self.pass_to_routine(*function, args);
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
                sets.iter_mut().try_for_each(|set| self.mark_pattern(&set.1, &mut set.2))?;
                sets.iter_mut().for_each(|set| self.pass_to_routine(set.1, &mut set.2));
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
                self.equality_keys(partition)?;
                self.keys(order)?;
                for (id, call) in calls {
                    if let Some(routine_call) = call.as_routine_call() {
                        self.compares_by(&routine_call)?;
                        self.pass_to_routine(call.function, &mut call.args);
                    }
                    let collated = self.of_all(&call.args);
                    self.all(&mut call.args)?;
                    self.all(&mut call.filter)?;
                    for bound in [&mut call.frame.start, &mut call.frame.end] {
                        if let FrameBound::Preceding(offset) | FrameBound::Following(offset) = bound {
                            self.expr(offset)?;
                        }
                    }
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
            Rel::Distinct { input, .. } => self.rel(input)?,
            Rel::DistinctOn { input, keys } => {
                self.rel(input)?;
                self.equality_keys(keys)?;
            }
            Rel::SetOp { left, right, .. } => {
                self.rel(left)?;
                self.rel(right)?;
            }
            Rel::With { ctes, body } => {
                ctes.iter_mut().try_for_each(|cte| self.rel(&mut cte.rel))?;
                self.rel(body)?;
            }
            Rel::Recursive { base, step, cols, distinct, .. } => {
                self.rel(base)?;
                self.rel(step)?;
                if *distinct {
                    self.columns_must_be_bytes(cols, "recursive UNION")?;
                }
            }
            Rel::Lock { input, .. } => self.rel(input)?,
            Rel::Insert(i) => {
                self.rel(&mut i.source)?;
                self.checks(&i.table, &mut i.checks)?;
                self.all(i.returning.iter_mut().flatten().map(|r| &mut r.1))?;
                if let Some(OnConflict { update: Some(update), .. }) = &mut i.conflict {
                    self.all(update.assignments.iter_mut().map(|a| &mut a.1).chain(&mut update.predicate))?;
                }
            }
            Rel::Update(u) => {
                self.rel(&mut u.source)?;
                self.checks(&u.table, &mut u.checks)?;
                self.all(u.assignments.iter_mut().map(|a| &mut a.1))?;
                self.all(u.returning.iter_mut().flatten().map(|r| &mut r.1))?;
            }
            Rel::Delete(d) => {
                self.rel(&mut d.source)?;
                self.all(d.returning.iter_mut().flatten().map(|r| &mut r.1))?;
            }
            Rel::Merge(m) => {
                self.rel(&mut m.source)?;
                self.checks(&m.table, &mut m.checks)?;
                for clause in &mut m.clauses {
                    self.all(&mut clause.predicate)?;
                    if let MergeAction::Update(values) | MergeAction::Insert(values) = &mut clause.action {
                        self.all(values.iter_mut().map(|v| &mut v.1))?;
                    } else if let MergeAction::Returning(list) = &mut clause.action {
                        self.all(list.iter_mut().map(|r| &mut r.1))?;
                    }
                }
            }
        }
        self.group_by_keys(rel, &groups)?;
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

    /// Has an operator that removes duplicates compare keys, where different bytes can be equal. `groups`: the collations of an aggregate's groups.
    fn group_by_keys(&mut self, rel: &mut Rel, groups: &[Collated]) -> Result<()> {
        let cols: &[ColId] = match rel {
            Rel::SetOp { kind: SetOpKind::Union, all: true, .. } => &[],
            Rel::Distinct { cols, .. } | Rel::SetOp { cols, .. } => cols,
            _ => &[],
        };
        if cols.iter().any(|id| self.of_column(*id).is_nondeterministic()) {
            let mut keys: Vec<Expr> = cols.iter().map(|id| Expr::Column { ordinal: *id, ty: self.infos[*id].ty }).collect();
            self.equality_keys(&mut keys)?;
            *rel = Rewriter(self.infos).without_duplicates(std::mem::replace(rel, Rel::OneRow), keys)?;
        }
        let keyed: Vec<usize> = (0..groups.len()).filter(|at| groups[*at].is_nondeterministic()).collect();
        if !keyed.is_empty()
            && let Rel::Aggregate(aggregate) = std::mem::replace(rel, Rel::OneRow)
        {
            *rel = Rewriter(self.infos).aggregate(*aggregate, &keyed, |at, value| match is_text(value.ty()) {
                true => key_of(value, &groups[at]),
                false => refuse("GROUP BY with arrays or rows of texts whose collation is nondeterministic"),
            })?;
        }
        Ok(())
    }

    /// Rewrites values that are only tested for equality.
    fn equality_keys(&self, values: &mut [Expr]) -> Result<()> {
        for value in values {
            let collated = self.of(value);
            self.expr(value)?;
            if collated.is_nondeterministic() {
                by_key(value, &collated)?;
            }
        }
        Ok(())
    }

    /// Answers which columns are to be taken from which keyed values.
    fn aggregate(&mut self, a: &mut AggregateRel) -> Result<Vec<(ColId, ColId)>> {
        self.rel(&mut a.input)?;
        self.all(a.groups.iter_mut().map(|group| &mut group.1))?;
        let mut firsts = vec![];
        for (id, call) in &mut a.calls {
            let collated = self.of_all(&call.args);
            let counts_distinct = call.distinct && call.function.0.name == "count";
            if call.distinct && !counts_distinct {
                // The values come sorted.
                if call.order.is_empty() && collated.has_order() {
                    let args = call.args.iter().take(call.function.0.args.len());
                    call.order = args.map(|arg| SortKey { expr: arg.clone(), descending: false, nulls_first: false }).collect();
                }
                self.must_be_bytes(collated.clone(), "DISTINCT in this aggregate")?;
            }
            if call.function.0.name == "mode" {
                self.must_be_bytes(self.of_all(call.order.iter().map(|key| &key.expr)), "mode()")?;
            }
            if counts_distinct {
                self.equality_keys(&mut call.args)?;
            } else {
                self.all(&mut call.args)?;
            }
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

    /// Has a subquery yield keys or marked patterns, for the comparisons that were rewritten to take them.
    fn map_subquery(&mut self, subquery: &mut Subquery, map: impl Fn(usize, Expr) -> Result<Expr>) -> Result<()> {
        let mut exprs = Vec::new();
        for (at, id) in subquery.cols.iter_mut().enumerate() {
            let value = map(at, Expr::Column { ordinal: *id, ty: self.infos[*id].ty })?;
            *id = self.new_column(value.ty());
            exprs.push((*id, value));
        }
        subquery.rel = Rel::Project { input: Box::new(std::mem::replace(&mut subquery.rel, Rel::OneRow)), exprs };
        Ok(())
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
        self.classify_letters(e)?;
        self.sort_array(e)?;
        self.name_collation(e);
        if let Expr::ExecutorCall { function, args, .. } = e {
            self.pass_to_routine(*function, args);
        }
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
                    // The third argument of `array_position` is a subscript.
                    args.iter_mut().take(2).try_for_each(|arg| by_key(arg, &order))?;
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

    /// Has `array_sort` compare sort keys.
    fn sort_array(&self, e: &mut Expr) -> Result<()> {
        let Expr::Call { function, args, .. } = e else { return Ok(()) };
        if function.0.name != "array_sort" {
            return Ok(());
        }
        let collated = self.of_all(&*args).for_comparison()?;
        if let Some(order) = &collated.order {
            let locale = Expr::Const { value: Datum::text(&order.locale), ty: DataType::TEXT };
            args.splice(0..0, [locale, Expr::Const { value: Datum::Bool(!order.deterministic), ty: DataType::BOOL }]);
            *function = FunctionRef(&COLLATED_ARRAY_SORT);
        } else if collated.has_order() {
            return refuse("array_sort() of rows with texts that a language orders");
        }
        Ok(())
    }

    /// Tells a user's function the collation of its arguments.
    fn pass_to_routine(&self, function: FunctionRef, args: &mut [Expr]) {
        if let Some(callee) = Callee::of_call(function, args)
            && let Collated { name: collation @ Some(_), conflict: None, .. } = self.of_routine_arguments(function, args)
        {
            args[0] = Callee { collation, ..callee }.to_expr();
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
                    let is_hypothetical = HYPOTHETICAL.iter().any(|rank| FunctionRef(rank) == *function);
                    if is_hypothetical && args.iter().any(|arg| self.of(arg).has_order()) {
                        return refuse(&format!("{name}() of texts that a language orders, with a volatile argument,"));
                    }
                    if ORDERING.contains(&name) && self.of_all(args).has_order() {
                        return refuse(&format!("{name}() of texts that a language orders"));
                    }
                    if HASHES.contains(&name) {
                        self.must_be_bytes(self.of_all(args), &format!("{name}()"))?;
                    }
                    if ARRAY_SEARCHES.contains(&name) {
                        return Ok(Some(self.of_all(args)).filter(Collated::is_nondeterministic));
                    }
                    if ARRAY_EDITS.contains(&name) || e.ty() == DataType::BOOL && args.iter().any(|arg| arg.ty().is_array()) {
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
            Expr::ExecutorCall { function, args, .. } => {
                let transition = self.user_aggregate(*function, args).and_then(|own| crate::functions::function_by_oid(own.transition));
                return match transition.filter(|def| ORDERING.contains(&def.name) && self.of_routine_arguments(*function, args).has_order())
                {
                    Some(def) => refuse(&format!("{}() of texts that a language orders", def.name)),
                    None => Ok(None),
                };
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
            let collated = self.of(left).or(self.of_column(*right));
            if let Some(pattern) = search_of(function) {
                self.must_be_bytes(collated.clone(), pattern)?;
            }
            collations.push(keys_for(function, collated)?.unwrap_or_default());
        }
        Ok(collations.iter().any(Collated::has_order).then_some(collations))
    }
}
