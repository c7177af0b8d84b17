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

use std::cell::RefCell;
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::PlanContext;
use super::bind::{Bound, Finished};
use super::expr::{Expr, FunctionRef, SubqueryKind};
use super::logical::*;
use super::node::{AggregateCall, MergeAction, OnConflict, RowChecks, SetOpKind, SortKey};
use crate::catalog::collation::{Order, order};
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::collation::{COLLATED, SORT_KEY, TURKIC, is_turkic};
use crate::functions::records::{NAMED_ROW, WITHOUT_DROPPED};
use crate::functions::registry::function_by_oid;
use crate::types::own::{OwnKind, attributes};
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
#[derive(Clone, Default, PartialEq)]
struct Collated {
    /// `None`: the default collation.
    name: Option<Arc<str>>,
    /// `None`: their bytes.
    order: Option<Arc<Order>>,
    /// COLLATE says so.
    explicit: bool,
    /// A second collation that applies with the same right.
    conflict: Option<Arc<str>>,
    /// Of a row that holds texts with a collation: each field's type and collation.
    fields: Option<Arc<[(DataType, Collated)]>>,
}

impl Collated {
    /// The collation of what is made of both.
    fn or(self, other: Collated) -> Collated {
        match (&self.name, &other.name) {
            _ if self.explicit != other.explicit => [other, self].into_iter().find(|one| one.explicit).unwrap_or_default(),
            (Some(a), Some(b)) if a != b => Collated { conflict: other.name, ..self },
            (None, _) if self.fields.is_none() => other,
            _ => Collated { conflict: self.conflict.or(other.conflict), ..self },
        }
    }

    /// Whether values are not ordered by their bytes, or a field is not.
    fn has_order(&self) -> bool {
        self.any_order(&|_| true)
    }

    fn any_order(&self, test: &dyn Fn(&Order) -> bool) -> bool {
        self.order.as_deref().is_some_and(test) || self.fields.iter().flat_map(|all| all.iter()).any(|field| field.1.any_order(test))
    }

    fn is_nondeterministic(&self) -> bool {
        self.any_order(&|order| !order.deterministic)
    }

    fn of_fields(fields: Vec<(DataType, Collated)>) -> Collated {
        let is_collated = fields.iter().any(|field| field.1 != Collated::default());
        Collated { fields: is_collated.then(|| fields.into()), ..Collated::default() }
    }

    /// Itself, unless two collations apply. `implicit` describes the place, for those that no COLLATE names.
    fn determined(self, implicit: impl FnOnce(&str, &str) -> SqlError) -> Result<Collated> {
        let (Some(a), Some(b)) = (&self.name, &self.conflict) else { return Ok(self) };
        if self.explicit {
            let message = format!("collation mismatch between explicit collations \"{a}\" and \"{b}\"");
            return Err(SqlError::new(SqlState::of("42P21"), message));
        }
        Err(implicit(a, b))
    }

    fn for_comparison(self) -> Result<Collated> {
        self.determined(|_, _| {
            SqlError::new(SqlState::of("42P22"), "could not determine which collation to use for string comparison").hint(SET_COLLATION)
        })
    }

    fn for_sorting(self) -> Result<Collated> {
        self.determined(|a, b| {
            SqlError::new(SqlState::of("42P21"), format!("collation mismatch between implicit collations \"{a}\" and \"{b}\""))
                .hint("You can choose the collation by applying the COLLATE clause to one or both expressions.")
        })
    }
}

const SET_COLLATION: &str = "Use the COLLATE clause to set the collation explicitly.";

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
    /// Columns of the subqueries of expressions.
    outputs: Vec<Vec<ColId>>,
    /// Columns of common table expressions, and (`true`) of the first part of recursive ones.
    ctes: FxHashMap<(usize, bool), Vec<ColId>>,
}

fn is_text(ty: DataType) -> bool {
    matches!(ty.stored(), DataType::TEXT | DataType::VARCHAR | DataType::BPCHAR | DataType::NAME)
}

fn is_row(ty: DataType) -> bool {
    ty == DataType::RECORD || ty.is_composite()
}

fn refuse<T>(what: &str) -> Result<T> {
    Err(SqlError::unsupported(what)
        .hint("An expression like lower(column), or a column of type citext, can be used where case is not to matter."))
}

impl<'a> Pass<'a> {
    /// One that knows the collations of all columns.
    fn over(rel: &Rel, subqueries: &[Subquery], infos: &'a mut Vec<ColInfo>, cx: &'a PlanContext<'a>) -> Self {
        let outputs = subqueries.iter().map(|s| s.cols.clone()).collect();
        let mut pass =
            Pass { cx, infos, of_columns: FxHashMap::default(), shared: RefCell::default(), outputs, ctes: FxHashMap::default() };
        // Subqueries see columns of what is around them, and the other way round. Each round settles one more level.
        for _ in 0..=2 * subqueries.len() + 1 {
            let known = pass.of_columns.clone();
            pass.learn(rel);
            subqueries.iter().for_each(|subquery| pass.learn(&subquery.rel));
            if known == pass.of_columns {
                break;
            }
        }
        pass
    }

    fn named(&self, name: &str, explicit: bool) -> Collated {
        let order = order(self.cx.catalog, self.cx.database, name);
        Collated { name: (name != "default").then(|| name.into()), order, explicit, ..Collated::default() }
    }

    fn of_column(&self, id: ColId) -> Collated {
        self.of_columns.get(&id).cloned().unwrap_or_default()
    }

    /// The fields of a table's row type have the collations of its columns.
    fn of_row_type(&self, ty: DataType) -> Collated {
        let (Some(OwnKind::Row(relation)), Some(attributes)) = (ty.own_kind(), attributes(ty)) else { return Collated::default() };
        let columns = self.cx.catalog.relations.get(&relation).and_then(|relation| relation.table()).map_or(&[][..], |t| &t.columns[..]);
        let field = |attribute: &Option<crate::types::own::Attribute>| {
            let Some(attribute) = attribute else { return (DataType::TEXT, Collated::default()) };
            let name = columns.iter().find(|column| *column.name == *attribute.name).and_then(|column| column.collation.as_deref());
            (attribute.ty, name.map_or_else(|| self.of_row_type(attribute.ty), |name| self.named(name, false)))
        };
        Collated::of_fields(attributes.iter().map(field).collect())
    }

    /// The collation of an expression's value.
    fn of(&self, e: &Expr) -> Collated {
        let part = e.ty().stored().element().unwrap_or(e.ty().base());
        if !is_text(part) && !is_row(part) {
            return Collated::default();
        }
        let of_fields = |fields: &[Expr]| Collated::of_fields(fields.iter().map(|field| (field.ty(), self.of(field))).collect());
        let found = match e {
            Expr::Column { ordinal, .. } => self.of_column(*ordinal),
            Expr::Call { function, args, .. } if *function == FunctionRef(&COLLATED) => match args.get(1) {
                Some(Expr::Const { value, .. }) => self.named(value.as_str().unwrap_or_default(), true),
                _ => Collated::default(),
            },
            Expr::Call { function, args, .. } if *function == FunctionRef(&NAMED_ROW) => of_fields(&args[1..]),
            Expr::Call { function, args, .. } if *function == FunctionRef(&WITHOUT_DROPPED) => {
                let (fields, attributes) = (self.of(&args[0]).fields.unwrap_or_default(), attributes(args[0].ty()).unwrap_or_default());
                Collated::of_fields(fields.iter().zip(attributes.iter()).filter(|(_, a)| a.is_some()).map(|(f, _)| f.clone()).collect())
            }
            Expr::Row { fields } => of_fields(fields),
            Expr::Let { slot, value, body } => self.with_shared(*slot, self.of(value), || self.of(body)),
            Expr::Bound { slot, .. } => {
                self.shared.borrow().iter().rfind(|one| one.0 == *slot).map(|one| one.1.clone()).unwrap_or_default()
            }
            Expr::Field { input, index, .. } => {
                self.of(input).fields.and_then(|fields| Some(fields.get(*index)?.1.clone())).unwrap_or_default()
            }
            Expr::Subquery { plan, kind: SubqueryKind::Scalar | SubqueryKind::Array { .. }, .. } => {
                self.outputs.get(subquery_ref(plan)).and_then(|cols| cols.first()).map(|id| self.of_column(*id)).unwrap_or_default()
            }
            _ => {
                let mut found = Collated::default();
                children(e, &mut |child| found = std::mem::take(&mut found).or(self.of(child)));
                found
            }
        };
        self.as_type(found, part)
    }

    fn with_shared<T>(&self, slot: usize, collated: Collated, work: impl FnOnce() -> T) -> T {
        self.shared.borrow_mut().push((slot, collated));
        let result = work();
        self.shared.borrow_mut().pop();
        result
    }

    /// What holds of a collation for values, or elements, of this type.
    fn as_type(&self, found: Collated, ty: DataType) -> Collated {
        match found.fields {
            _ if is_text(ty) => Collated { fields: None, ..found },
            Some(fields) if is_row(ty) => Collated { fields: Some(fields), ..Collated::default() },
            _ => self.of_row_type(ty),
        }
    }

    fn of_all<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> Collated {
        exprs.into_iter().fold(Collated::default(), |found, e| found.or(self.of(e)))
    }

    fn note(&mut self, id: ColId, collated: Collated) {
        let ty = self.infos[id].ty;
        let collated = self.as_type(Collated { explicit: false, ..collated }, ty.stored().element().unwrap_or(ty.base()));
        if collated == Collated::default() {
            self.of_columns.remove(&id);
        } else {
            self.of_columns.insert(id, collated);
        }
    }

    fn follow(&mut self, to: &[ColId], from: &[ColId]) {
        for (to, from) in to.iter().zip(from) {
            self.note(*to, self.of_column(*from));
        }
    }

    /// The collation of an operand of a set operation, where COLLATE in its select list still counts as explicit.
    fn of_operand(&self, rel: &Rel, id: ColId) -> Collated {
        let made = if let Rel::Project { exprs, .. } = rel { exprs.iter().find(|e| e.0 == id) } else { None };
        made.map_or_else(|| self.of_column(id), |(_, e)| self.of(e))
    }

    fn note_table(&mut self, table: &RelationDescriptor, cols: impl Iterator<Item = (ColId, u32)>) {
        for (id, column) in cols {
            let name = table.table().and_then(|t| t.column(column)).and_then(|c| c.collation.as_deref());
            self.note(id, name.map(|name| self.named(name, false)).unwrap_or_default());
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
                    self.note(*id, self.of_all(rows.iter().filter_map(|row| row.get(n))));
                }
            }
            Rel::Function { args, cols, .. } => cols.iter().for_each(|id| self.note(*id, self.of_all(args))),
            Rel::Project { exprs, .. } => exprs.iter().for_each(|(id, e)| self.note(*id, self.of(e))),
            Rel::ProjectSet { sets, .. } => sets.iter().for_each(|(id, _, args, _)| self.note(*id, self.of_all(args))),
            Rel::Aggregate(a) => {
                a.groups.iter().for_each(|(id, e)| self.note(*id, self.of(e)));
                a.calls.iter().for_each(|(id, call)| self.note(*id, self.of_all(&call.args)));
            }
            Rel::Window { calls, .. } => calls.iter().for_each(|(id, call)| self.note(*id, self.of_all(&call.args))),
            Rel::SetOp { cols, left, left_cols, right, right_cols, .. } => {
                for (id, (l, r)) in cols.iter().zip(left_cols.iter().zip(right_cols)) {
                    self.note(*id, self.of_operand(left, *l).or(self.of_operand(right, *r)));
                }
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
                    if matches!(call.function.0.name, "min" | "max") && self.of_all(&call.args).has_order() {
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
            if matches!(call.function.0.name, "min" | "max") && collated.clone().for_comparison()?.has_order() && !is_extreme {
                return refuse("min or max of arrays of texts that a language orders");
            }
            if call.distinct {
                // The values come sorted.
                if call.order.is_empty() && collated.has_order() && call.function.0.name != "count" {
                    let args = call.args.iter().take(call.function.0.args.len());
                    call.order = args.map(|arg| SortKey { expr: arg.clone(), descending: false, nulls_first: false }).collect();
                }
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
        let has_case = matches!(name, "lower" | "upper" | "initcap" | "texticlike" | "texticnlike");
        if has_case && self.of_all(&*args).order.is_some_and(|order| is_turkic(&order.locale)) {
            for arg in args.iter_mut().filter(|arg| is_text(arg.ty())) {
                let args = vec![std::mem::replace(arg, Expr::And(vec![])), Expr::Const { value: Datum::text(name), ty: DataType::TEXT }];
                *arg = Expr::Call { function: FunctionRef(&TURKIC), args, ty: DataType::TEXT };
            }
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
                    if e.ty() == DataType::BOOL && args.iter().any(|arg| arg.ty().is_array()) {
                        self.must_be_bytes(self.of_all(args), "a comparison of arrays")?;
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
            Expr::MinMax { args, .. } => {
                return if self.of_all(args).has_order() { refuse("GREATEST or LEAST of texts that a language orders") } else { Ok(None) };
            }
            Expr::Subquery { plan, kind, .. } => {
                let right = self.outputs.get(subquery_ref(plan)).map_or(&[][..], |cols| &cols[..]);
                match kind {
                    SubqueryKind::AnyAll { left, function, .. } if is_equality(function) == Some(false) => {
                        if self.of(left).has_order() || right.iter().any(|id| self.of_column(*id).has_order()) {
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
        Ok(match is_equality(function) {
            Some(true) => Some(collated).filter(Collated::is_nondeterministic),
            Some(false) => Some(collated.for_comparison()?).filter(Collated::has_order),
            None => None,
        })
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

/// Of a comparison of texts, arrays or rows: whether it asks for equality or its contrary, and not for order.
fn is_equality(function: &FunctionRef) -> Option<bool> {
    match function.0.name.strip_prefix("array_").or(function.0.name.strip_prefix("record_")) {
        Some("eq" | "ne") => Some(true),
        Some("lt" | "le" | "gt" | "ge") => Some(false),
        _ => place(function).map(|at| at < EQUALITIES),
    }
}

/// The same comparison for keys. Those of arrays and rows are arrays and rows.
fn of_keys(of_texts: &FunctionRef) -> Result<FunctionRef> {
    place(of_texts).map_or(Ok(*of_texts), |at| function(COMPARISONS[at].0))
}

fn function(oid: Oid) -> Result<FunctionRef> {
    function_by_oid(oid).map(FunctionRef).ok_or_else(|| SqlError::internal(format!("no function {oid}")))
}

/// Replaces a text, an array of texts or a row by its key.
fn by_key(value: &mut Expr, collated: &Collated) -> Result<()> {
    if !collated.has_order() {
        return Ok(());
    }
    let old = std::mem::replace(value, Expr::And(vec![]));
    *value = match (&collated.order, &collated.fields) {
        (Some(order), _) => sort_key(old, order),
        (None, Some(fields)) if !old.ty().is_array() && (matches!(old, Expr::Row { .. }) || !volatile(&old)) => row_key(old, fields)?,
        _ => return refuse("this comparison of rows with texts that a language orders"),
    };
    Ok(())
}

/// The row of the keys of a row's fields.
fn row_key(mut row: Expr, fields: &[(DataType, Collated)]) -> Result<Expr> {
    if let Expr::Row { fields: values } = &mut row {
        values.iter_mut().zip(fields).try_for_each(|(value, field)| by_key(value, &field.1))?;
        return Ok(row);
    }
    let field = |(index, field): (usize, &(DataType, Collated))| Expr::Field { input: Box::new(row.clone()), index, ty: field.0 };
    let keys = row_key(Expr::Row { fields: fields.iter().enumerate().map(field).collect() }, fields)?;
    Ok(Expr::Case { branches: vec![(Expr::IsNull { input: Box::new(row), negated: true }, keys)], otherwise: None, ty: DataType::RECORD })
}

fn sort_key(text: Expr, order: &Order) -> Expr {
    // Trailing blanks of `character` do not count.
    let ty = if text.ty().base().is_array() { DataType::BYTEA_ARRAY } else { DataType::BYTEA };
    let text = match text.ty().base() {
        from @ DataType::BPCHAR => Expr::Cast { input: Box::new(text), from, to: DataType::TEXT, typmod: -1, explicit: false },
        _ => text,
    };
    let locale = Expr::Const { value: Datum::text(&order.locale), ty: DataType::TEXT };
    let equal = Expr::Const { value: Datum::Bool(!order.deterministic), ty: DataType::BOOL };
    Expr::Call { function: FunctionRef(&SORT_KEY), args: vec![text, locale, equal], ty }
}
