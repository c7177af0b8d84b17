//! Texts that a collation of ICU orders: what compares and sorts them gets their sort keys instead.
//!
//! ```text
//!   ORDER BY name                    ORDER BY sort_key(name, 'sv')
//!   name < 'ö' COLLATE "sv-x-icu"    sort_key(name, 'sv') < sort_key('ö', 'sv')
//!   max(name)                        (array_agg(name ORDER BY sort_key(name, 'sv') DESC))[1]
//!   upper(name COLLATE "tr-x-icu")   upper(turkic(name, 'upper'))
//! ```
//! The binder leaves COLLATE standing as a call ([`COLLATED`]). Here each column learns its collation, from its table or from what it is made of, as PostgreSQL derives it. Under a
//! deterministic collation only the same bytes are equal: joins, groups, keys and indexes are as ever. Under others equality is that of keys, and what would need more than a
//! comparison is refused.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::PlanContext;
use super::bind::Finished;
use super::expr::{Expr, FunctionRef, SubqueryKind};
use super::logical::*;
use super::node::{AggregateCall, MergeAction, OnConflict, RowChecks, SetOpKind, SortKey};
use crate::catalog::collation::{Order, order};
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::collation::{COLLATED, SORT_KEY, TURKIC, is_turkic};
use crate::functions::registry::function_by_oid;
use crate::types::{DataType, Datum};

/// The comparisons of keys, each with the same of `text`, `character`, `name`, `name` with `text`, and `text` with `name`: OIDs in `pg_proc`.
const COMPARISONS: [(Oid, [Oid; 5]); 6] = [
    (1948, [67, 1048, 62, 240, 247]),
    (1953, [157, 1053, 659, 245, 252]),
    (1949, [740, 1049, 655, 241, 248]),
    (1950, [741, 1050, 656, 242, 249]),
    (1951, [742, 1051, 657, 244, 251]),
    (1952, [743, 1052, 658, 243, 250]),
];
/// So many of them come first that ask for equality or its contrary.
const EQUALITIES: usize = 2;
/// Functions that look for one text within another.
const SEARCHES: [&str; 7] = ["position", "strpos", "replace", "split_part", "starts_with", "string_to_array", "string_to_table"];
/// `array_agg(anynonarray)`
const COLLECT: Oid = 2335;

/// What an expression's texts are ordered by.
#[derive(Clone, Default)]
struct Collated {
    /// `None`: their bytes.
    order: Option<Arc<Order>>,
    /// COLLATE says so.
    explicit: bool,
}

impl Collated {
    fn or(self, other: Collated) -> Collated {
        let first = self.explicit || (self.order.is_some() && !other.explicit);
        if first { self } else { other }
    }
}

/// Rewrites a bound statement.
///
/// # Errors
/// `0A000` for what is not done with such texts.
pub fn resolve(rel: &mut Rel, finished: &mut Finished, cx: &PlanContext<'_>) -> Result<()> {
    let mut subqueries = std::mem::take(&mut finished.subqueries);
    let outputs = subqueries.iter().map(|s| s.cols.clone()).collect();
    let mut pass = Pass { cx, infos: &mut finished.cols, of_columns: FxHashMap::default(), outputs, ctes: FxHashMap::default() };
    // Subqueries see columns of what is around them, and the other way round.
    let mut known = usize::MAX;
    while known != pass.of_columns.len() {
        known = pass.of_columns.len();
        pass.learn(rel);
        subqueries.iter().for_each(|subquery| pass.learn(&subquery.rel));
    }
    pass.rel(rel)?;
    for subquery in &mut subqueries {
        pass.rel(&mut subquery.rel)?;
    }
    finished.subqueries = subqueries;
    Ok(())
}

struct Pass<'a> {
    cx: &'a PlanContext<'a>,
    infos: &'a mut Vec<ColInfo>,
    of_columns: FxHashMap<ColId, Arc<Order>>,
    /// Columns of the subqueries of expressions.
    outputs: Vec<Vec<ColId>>,
    /// Columns of common table expressions, and (`true`) of the first part of recursive ones.
    ctes: FxHashMap<(usize, bool), Vec<ColId>>,
}

fn is_text(ty: DataType) -> bool {
    matches!(ty.stored(), DataType::TEXT | DataType::VARCHAR | DataType::BPCHAR | DataType::NAME)
}

/// An array of texts hands their collation on.
fn has_collation(ty: DataType) -> bool {
    is_text(ty.stored().element().unwrap_or(ty))
}

fn refuse<T>(what: &str) -> Result<T> {
    Err(SqlError::unsupported(what)
        .hint("An expression like lower(column), or a column of type citext, can be used where case is not to matter."))
}

impl Pass<'_> {
    /// The collation of an expression's value.
    fn of(&self, e: &Expr) -> Collated {
        if !has_collation(e.ty()) {
            return Collated::default();
        }
        match e {
            Expr::Column { ordinal, .. } => Collated { order: self.of_columns.get(ordinal).cloned(), explicit: false },
            Expr::Call { function, args, .. } if *function == FunctionRef(&COLLATED) => {
                let name = match args.get(1) {
                    Some(Expr::Const { value, .. }) => value.as_str().unwrap_or_default(),
                    _ => "",
                };
                Collated { order: order(self.cx.catalog, self.cx.database, name), explicit: true }
            }
            Expr::Subquery { plan, kind: SubqueryKind::Scalar | SubqueryKind::Array { .. }, .. } => {
                let column = self.outputs.get(subquery_ref(plan)).and_then(|cols| cols.first());
                Collated { order: column.and_then(|id| self.of_columns.get(id)).cloned(), explicit: false }
            }
            _ => {
                let mut found = Collated::default();
                children(e, &mut |child| found = std::mem::take(&mut found).or(self.of(child)));
                found
            }
        }
    }

    fn of_all<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> Collated {
        exprs.into_iter().fold(Collated::default(), |found, e| found.or(self.of(e)))
    }

    fn note(&mut self, id: ColId, order: Option<Arc<Order>>) {
        if let Some(order) = order.filter(|_| has_collation(self.infos[id].ty)) {
            self.of_columns.entry(id).or_insert(order);
        }
    }

    fn follow(&mut self, to: &[ColId], from: &[ColId]) {
        for (to, from) in to.iter().zip(from) {
            self.note(*to, self.of_columns.get(from).cloned());
        }
    }

    fn note_table(&mut self, table: &RelationDescriptor, cols: impl Iterator<Item = (ColId, u32)>) {
        for (id, column) in cols {
            let name = table.table().and_then(|t| t.column(column)).and_then(|c| c.collation.as_deref());
            self.note(id, name.and_then(|name| order(self.cx.catalog, self.cx.database, name)));
        }
    }

    /// A version of a row of a table: all its columns.
    fn note_row(&mut self, table: &RelationDescriptor, row: &[ColId]) {
        let columns: Vec<u32> = table.table().into_iter().flat_map(|t| &t.columns).map(|c| c.id).collect();
        self.note_table(table, row.iter().copied().zip(columns));
    }

    /// Finds out the collations of the columns that are made here and below.
    fn learn(&mut self, rel: &Rel) {
        match rel {
            Rel::With { ctes, .. } => ctes.iter().for_each(|cte| _ = self.ctes.insert((cte.id, false), cte.cols.clone())),
            Rel::Recursive { id, base_cols, .. } => _ = self.ctes.insert((*id, true), base_cols.clone()),
            _ => {}
        }
        rel.inputs(&mut |input| self.learn(input));
        match rel {
            Rel::Table(t) => self.note_table(&t.table, t.cols.iter().copied()),
            Rel::Values { cols, rows } => {
                for (n, id) in cols.iter().enumerate() {
                    self.note(*id, self.of_all(rows.iter().filter_map(|row| row.get(n))).order);
                }
            }
            Rel::Function { args, cols, .. } => cols.iter().for_each(|id| self.note(*id, self.of_all(args).order)),
            Rel::Project { exprs, .. } => exprs.iter().for_each(|(id, e)| self.note(*id, self.of(e).order)),
            Rel::ProjectSet { sets, .. } => sets.iter().for_each(|(id, _, args, _)| self.note(*id, self.of_all(args).order)),
            Rel::Aggregate(a) => {
                a.groups.iter().for_each(|(id, e)| self.note(*id, self.of(e).order));
                a.calls.iter().for_each(|(id, call)| self.note(*id, self.of_all(&call.args).order));
            }
            Rel::Window { calls, .. } => calls.iter().for_each(|(id, call)| self.note(*id, self.of_all(&call.args).order)),
            Rel::SetOp { cols, left_cols, right_cols, .. } => {
                self.follow(cols, left_cols);
                self.follow(cols, right_cols);
            }
            Rel::Recursive { cols, base_cols, .. } => self.follow(cols, base_cols),
            Rel::CteScan { cte: id, cols } | Rel::WorkTable { id, cols } => {
                let from = self.ctes.get(&(*id, matches!(rel, Rel::WorkTable { .. }))).cloned().unwrap_or_default();
                self.follow(cols, &from);
            }
            Rel::Insert(i) => {
                self.note_row(&i.table, &i.new_row);
                self.note_row(&i.table, &i.existing);
            }
            Rel::Update(u) => self.note_row(&u.table, &u.new_row),
            Rel::Merge(m) => self.note_row(&m.table, &m.new_row),
            _ => {}
        }
    }

    /// Rewrites a node and what is below it.
    fn rel(&mut self, rel: &mut Rel) -> Result<()> {
        let mut firsts = vec![];
        match rel {
            Rel::OneRow | Rel::Empty { .. } | Rel::CteScan { .. } | Rel::WorkTable { .. } => {}
            Rel::Values { rows, .. } => self.all(rows.iter_mut().flatten())?,
            Rel::Table(t) => self.all(&mut t.filter)?,
            Rel::System { filter: exprs, .. } | Rel::Function { args: exprs, .. } => self.all(exprs)?,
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
                for (_, call) in calls {
                    if matches!(call.function.0.name, "min" | "max") && self.of_all(&call.args).order.is_some() {
                        return refuse("min or max as a window function, over texts that a language orders,");
                    }
                    self.all(&mut call.args)?;
                    self.all(&mut call.filter)?;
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
            let one = || Some(Expr::Const { value: Datum::Int4(1), ty: DataType::INT4 });
            let output = |id: ColId| match firsts.iter().find(|(_, collected)| *collected == id) {
                Some((first, _)) => {
                    let ty = self.infos[*first].ty;
                    (*first, Expr::Subscript { input: Box::new(column(id)), indices: vec![(None, one(), false)], ty })
                }
                None => (id, column(id)),
            };
            let exprs = rel.outputs().into_iter().map(output).collect();
            let input = Box::new(std::mem::replace(rel, Rel::OneRow));
            *rel = Rel::Project { input, exprs };
        }
        Ok(())
    }

    /// The least or greatest text is the first one in order. Answers which columns are to be the first elements of which.
    fn aggregate(&mut self, a: &mut AggregateRel) -> Result<Vec<(ColId, ColId)>> {
        self.rel(&mut a.input)?;
        for (_, group) in &mut a.groups {
            self.must_be_bytes(self.of(group), "GROUP BY")?;
            self.expr(group)?;
        }
        let mut firsts = vec![];
        for (id, call) in &mut a.calls {
            let collated = self.of_all(&call.args);
            let is_extreme = matches!(call.function.0.name, "min" | "max") && is_text(call.ty);
            let order = collated.order.clone().filter(|_| is_extreme);
            if call.distinct {
                self.must_be_bytes(collated, "DISTINCT")?;
            }
            self.all(&mut call.args)?;
            self.keys(&mut call.order)?;
            self.all(&mut call.filter)?;
            if let (Some(order), [text]) = (order, &call.args[..]) {
                let there = Expr::IsNull { input: Box::new(text.clone()), negated: true };
                let filter = Some(Expr::And(call.filter.take().into_iter().chain([there]).collect()));
                let key = SortKey { expr: sort_key(text.clone(), &order), descending: call.function.0.name == "max", nulls_first: false };
                let (args, ty) = (vec![text.clone()], text.ty().array_of());
                *call = AggregateCall { function: function(COLLECT)?, args, distinct: false, order: vec![key], filter, ty };
                self.infos.push(ColInfo { name: "?texts?".into(), ty, typmod: -1, origin: None, not_null: false });
                let collected = self.infos.len() - 1;
                firsts.push((std::mem::replace(id, collected), collected));
            }
        }
        Ok(firsts)
    }

    /// Only what a constraint asks: conditions of indexes and computed columns mean the order of bytes, which never changes.
    fn checks(&self, checks: &mut RowChecks) -> Result<()> {
        self.all(checks.checks.iter_mut().map(|check| &mut check.1))
    }

    fn keys(&self, keys: &mut [SortKey]) -> Result<()> {
        for key in keys {
            let order = self.of(&key.expr).order.filter(|_| is_text(key.expr.ty()));
            self.expr(&mut key.expr)?;
            if let Some(order) = order {
                by_key(&mut key.expr, &order);
            }
        }
        Ok(())
    }

    fn all<'e>(&self, exprs: impl IntoIterator<Item = &'e mut Expr>) -> Result<()> {
        exprs.into_iter().try_for_each(|e| self.expr(e))
    }

    fn must_be_bytes(&self, collated: Collated, place: &str) -> Result<()> {
        match collated.order {
            Some(order) if !order.deterministic => refuse(&format!("{place} with texts whose collation is nondeterministic")),
            _ => Ok(()),
        }
    }

    fn columns_must_be_bytes(&self, cols: &[ColId], place: &str) -> Result<()> {
        let collated = |id| Collated { order: self.of_columns.get(id).cloned(), explicit: false };
        cols.iter().try_for_each(|id| self.must_be_bytes(collated(id), place))
    }

    /// Rewrites an expression; COLLATE has done its work then.
    fn expr(&self, e: &mut Expr) -> Result<()> {
        let order = self.compares_by(e)?;
        self.keep_dots(e);
        let mut result = Ok(());
        children_mut(e, &mut |child| {
            if result.is_ok() {
                result = self.expr(child);
            }
        });
        result?;
        if let Some(order) = order {
            match e {
                Expr::Call { function, args, .. } => {
                    args.iter_mut().for_each(|arg| by_key(arg, &order));
                    *function = of_keys(function)?;
                }
                Expr::IsDistinct { left, right, .. } => {
                    by_key(left, &order);
                    by_key(right, &order);
                }
                Expr::AnyAll { left, array, function, .. } => {
                    let Expr::Array { elements, element, nested: false } = &mut **array else {
                        return refuse("a comparison by ANY or ALL with an array, under this collation,");
                    };
                    by_key(left, &order);
                    elements.iter_mut().for_each(|e| by_key(e, &order));
                    *element = DataType::BYTEA;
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
        let has_case = matches!(name, "lower" | "upper" | "initcap" | "texticlike" | "texticnlike");
        if has_case && self.of_all(&*args).order.is_some_and(|order| is_turkic(&order.locale)) {
            for arg in args.iter_mut().filter(|arg| is_text(arg.ty())) {
                let args = vec![std::mem::replace(arg, Expr::And(vec![])), Expr::Const { value: Datum::text(name), ty: DataType::TEXT }];
                *arg = Expr::Call { function: FunctionRef(&TURKIC), args, ty: DataType::TEXT };
            }
        }
    }

    /// What a comparison has to compare keys for.
    fn compares_by(&self, e: &Expr) -> Result<Option<Arc<Order>>> {
        let (collated, function) = match e {
            Expr::Call { function, args, .. } => {
                if let Some(pattern) = search_of(function) {
                    let nondeterministic = self.of_all(args).order.is_some_and(|order| !order.deterministic);
                    let message = format!("nondeterministic collations are not supported for {pattern}");
                    return if nondeterministic { Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)) } else { Ok(None) };
                }
                if e.ty() == DataType::BOOL && args.iter().any(|arg| arg.ty().is_array()) {
                    self.must_be_bytes(self.of_all(args), "a comparison of arrays")?;
                }
                if place(function).is_none() {
                    return Ok(None);
                }
                (self.of_all(args), function)
            }
            Expr::AnyAll { left, array, function, .. } => {
                let elements = if let Expr::Array { elements, .. } = &**array { &elements[..] } else { &[] };
                (self.of(left).or(self.of_all(elements)), function)
            }
            Expr::IsDistinct { left, right, .. } if is_text(left.ty()) => {
                let order = self.of(left).or(self.of(right)).order;
                return Ok(order.filter(|order| !order.deterministic));
            }
            Expr::MinMax { args, .. } => {
                return if self.of_all(args).order.is_some() {
                    refuse("GREATEST or LEAST of texts that a language orders")
                } else {
                    Ok(None)
                };
            }
            Expr::Subquery { plan, kind, .. } => {
                let right = self.outputs.get(subquery_ref(plan)).map_or(&[][..], |cols| &cols[..]);
                match kind {
                    SubqueryKind::AnyAll { left, function, .. } if place(function).is_some_and(|at| at >= EQUALITIES) => {
                        if self.of(left).order.is_some() || right.iter().any(|id| self.of_columns.contains_key(id)) {
                            return refuse("a comparison by ANY or ALL with a subquery, of texts that a language orders,");
                        }
                    }
                    SubqueryKind::AnyAll { left, .. } => self.must_be_bytes(self.of(left), "IN")?,
                    SubqueryKind::RowIn { left, .. } => self.must_be_bytes(self.of_all(left), "IN")?,
                    _ => return Ok(None),
                }
                self.columns_must_be_bytes(right, "IN")?;
                return Ok(None);
            }
            _ => return Ok(None),
        };
        let is_equality = place(function).is_some_and(|at| at < EQUALITIES);
        Ok(collated.order.filter(|order| place(function).is_some() && !(is_equality && order.deterministic)))
    }
}

/// What a function does that needs more of texts than whether they are equal, in the words of PostgreSQL's error.
fn search_of(function: &FunctionRef) -> Option<&'static str> {
    match function.0.name {
        name if name.contains("like") => Some("LIKE"),
        name if name.contains("regex") => Some("regular expressions"),
        name => SEARCHES.contains(&name).then_some("substring searches"),
    }
}

/// Where a function is among the comparisons of texts.
fn place(function: &FunctionRef) -> Option<usize> {
    COMPARISONS.iter().position(|(_, of_texts)| of_texts.contains(&function.0.oid))
}

fn of_keys(of_texts: &FunctionRef) -> Result<FunctionRef> {
    let at = place(of_texts).ok_or_else(|| SqlError::internal("no comparison of texts"))?;
    function(COMPARISONS[at].0)
}

fn function(oid: Oid) -> Result<FunctionRef> {
    function_by_oid(oid).map(FunctionRef).ok_or_else(|| SqlError::internal(format!("no function {oid}")))
}

fn by_key(text: &mut Expr, order: &Order) {
    let old = std::mem::replace(text, Expr::And(vec![]));
    *text = sort_key(old, order);
}

fn sort_key(text: Expr, order: &Order) -> Expr {
    // Trailing blanks of `character` do not count.
    let text = match text.ty() {
        from @ DataType::BPCHAR => Expr::Cast { input: Box::new(text), from, to: DataType::TEXT, typmod: -1, explicit: false },
        _ => text,
    };
    let locale = Expr::Const { value: Datum::text(&order.locale), ty: DataType::TEXT };
    let equal = Expr::Const { value: Datum::Bool(!order.deterministic), ty: DataType::BOOL };
    Expr::Call { function: FunctionRef(&SORT_KEY), args: vec![text, locale, equal], ty: DataType::BYTEA }
}
