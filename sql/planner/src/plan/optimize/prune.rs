//! Which partitions of a table a query reads.
//!
//! Every index of a partitioned table begins with the number of the partition, so a read names numbers before its own bounds. Conditions leave some of them out:
//!
//! ```text
//!   at >= '2024-03-01'      constants: while the query is planned
//!   at >= $1                what is known when the read begins: the number is CASE WHEN $1 < '2024-04-01' THEN 3 END, and NULL reads nothing
//!   at = e.at AND id = $1   all columns of the partition key: the number is computed as for a new row
//! ```

use std::cmp::Ordering;
use std::sync::Arc;

use super::access::{Request, Sarg, Test, has_key_order};
use super::regions;
use crate::catalog::collation::Order;
use crate::catalog::descriptor::*;
use crate::catalog::partition::{collated_key, compare, compare_values, in_order, position, read, route};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::functions::{hash_remainder, quote_ident, resolve_operator};
use crate::plan::bind::stored::{Purpose, bind_text, columns_of};
use crate::plan::bind::table_expressions::bind_route;
use crate::plan::collation::sort_key;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::substitute;
use crate::types::{Array, DataType, Datum, compare_typed};

/// Partitions that EXPLAIN names.
const NAMED_MAX: usize = 10;

/// The partitions to read.
#[derive(Clone, Debug, Default)]
pub(super) struct Partitions {
    /// Their numbers, in the order of their bounds; empty for a table that has no partitions.
    pub numbers: Vec<Expr>,
    /// Those that they may be.
    pub leaves: Vec<i32>,
    /// Partitions of the table.
    total: usize,
    /// The column by which the rows of one partition come before those of the next.
    pub ordered_by: Option<u32>,
    /// The locale of that order; `None`: the order of the column's type.
    pub locale: Option<String>,
    /// Conditions on the number alone: what is read satisfies them.
    pub answered: Vec<usize>,
    /// The partitions are regions, and the first is that of this gateway.
    pub home_first: bool,
    /// Conditions fix the table's region key, so the other regions are read only if the parent is not at home.
    pub follows_parent: bool,
}

impl Partitions {
    /// How many at most.
    pub fn count(&self) -> f64 {
        self.numbers.len().max(1) as f64
    }

    /// Which, for EXPLAIN; `None` if the relation has no others.
    pub fn shown(&self, catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> Option<Arc<str>> {
        if let Some(by_row) = relation.by_row() {
            return regions::shown(relation, by_row, self);
        }
        let partitioned = relation.partitioned.as_ref()?;
        if matches!(&relation.within[..], [_]) {
            return None;
        }
        let name = |number: &i32| catalog.relations.get(&partitioned.leaf(*number)?.relation).map(|part| part.name.as_str());
        let mut names: Vec<&str> = self.leaves.iter().take(NAMED_MAX).filter_map(name).collect();
        if self.leaves.len() > NAMED_MAX {
            names.push("…");
        }
        let (left, total) = (self.leaves.len(), self.total);
        let constant = self.numbers.iter().all(|number| matches!(number, Expr::Const { .. }));
        Some(match left {
            0 => "none".into(),
            _ if !constant && self.numbers.len() == 1 => format!("one of {total}").into(),
            _ if !constant => format!("{} (at most {left} of {total})", names.join(", ")).into(),
            _ if left == total => format!("all {total}").into(),
            _ => format!("{} ({left} of {total})", names.join(", ")).into(),
        })
    }
}

/// What `sargs` leave of a table's partitions.
pub(super) fn partitions(request: &Request<'_>, table: &TableDescriptor, sargs: &[Sarg]) -> Partitions {
    let Some(partitioned) = request.table.table.divided() else { return Partitions::default() };
    let is_usable = |sarg: &&Sarg| fits_bounds(table, sarg) && !may_be_misrouted(table, partitioned, sarg.column);
    let sargs = &sargs.iter().filter(is_usable).cloned().collect::<Vec<Sarg>>()[..];
    let mut wanted: Vec<i32> = partitioned.leaves().into_iter().map(|(number, _)| number).collect();
    let total = wanted.len();
    let mut answered = vec![];
    for sarg in sargs.iter().filter(|s| s.column == PARTITION_NUMBER) {
        if let Some(numbers) = numbers_of(&sarg.test) {
            wanted.retain(|number| numbers.contains(number));
            answered.push(sarg.pred);
        }
    }
    let followed = request.table.table.by_row().and_then(|by_row| regions::followed(request, table, by_row, sargs));
    if wanted.len() > 1
        && let Some(number) = followed.or_else(|| computed(request, table, partitioned, sargs))
    {
        // The number may be that of a partition that is not wanted: conditions on it are looked at.
        return Partitions { numbers: vec![number], leaves: wanted, total, ..Partitions::default() };
    }
    let mut pruner = Pruner { table, sargs, wanted: &wanted, numbers: vec![], leaves: vec![] };
    pruner.divide(&partitioned.division, &[]);
    let Pruner { mut numbers, mut leaves, .. } = pruner;
    let by_row = request.table.table.by_row();
    let home_first = by_row.is_some_and(|by_row| regions::begin_at_home(request.cx, table, by_row, &mut numbers, &mut leaves));
    let key = ordered_by(&partitioned.division, &leaves).filter(|id| !may_be_misrouted(table, partitioned, *id));
    let key = key.and_then(|id| table.column(id)).filter(|column| has_current_order(column));
    let (ordered_by, locale) = (key.map(|column| column.id), key.and_then(|column| column.bound_locale()).map(str::to_owned));
    if numbers.is_empty() {
        // NULL equals nothing.
        numbers.push(constant(Datum::Null));
    }
    Partitions {
        numbers,
        leaves,
        total,
        ordered_by,
        locale,
        answered,
        home_first,
        follows_parent: regions::fixes_region_key(request, sargs),
    }
}

/// Whether this node orders the bounds over a column as the nodes did that routed the rows.
fn has_current_order(column: &ColumnDescriptor) -> bool {
    column.bound_order.as_ref().is_none_or(|order| order.is_current())
}

/// Whether a column is a range key of a type that earlier releases ordered by its keys. Rows that they routed may lie outside their bounds.
fn may_be_misrouted(table: &TableDescriptor, partitioned: &Partitioned, id: u32) -> bool {
    table.column(id).is_some_and(|column| !has_key_order(column.ty)) && partitioned.has_range_key(id)
}

/// Whether a condition compares its column in the order of the bounds.
fn fits_bounds(table: &TableDescriptor, sarg: &Sarg) -> bool {
    let Some(column) = table.column(sarg.column).filter(|column| column.bound_order.is_some()) else { return sarg.locale.is_none() };
    has_current_order(column)
        && match &sarg.test {
            // The bounds of a LIKE are sort keys, not texts.
            Test::Lower(bound, _) | Test::Upper(bound, _) => {
                sarg.locale.as_deref() == column.bound_locale() && bound.ty() != DataType::BYTEA
            }
            Test::Equal(_) | Test::In(_) | Test::Null => true,
        }
}

fn constant(value: Datum) -> Expr {
    Expr::Const { value, ty: DataType::INT4 }
}

/// The value of a constant.
fn known(e: &Expr) -> Option<&Datum> {
    if let Expr::Const { value, .. } = e { Some(value) } else { None }
}

/// The elements of a constant array, NULLs aside: nothing equals them.
fn elements(array: &Expr) -> Option<Vec<&Datum>> {
    match known(array)? {
        Datum::Array(array) => Some(array.elements.iter().filter(|e| !e.is_null()).collect()),
        Datum::Null => Some(vec![]),
        _ => None,
    }
}

fn numbers_of(test: &Test) -> Option<Vec<i32>> {
    let values = match test {
        Test::Equal(e) => vec![known(e)?],
        Test::In(array) => elements(array)?,
        _ => return None,
    };
    values.into_iter().map(|value| if let Datum::Int4(number) = value { Some(*number) } else { None }).collect()
}

/// The number as it follows from values for all columns of the partition key, of which some are not known yet.
fn computed(request: &Request<'_>, table: &TableDescriptor, partitioned: &Partitioned, sargs: &[Sarg]) -> Option<Expr> {
    let mut values: Vec<(u32, &Expr)> = vec![];
    for id in partitioned.key() {
        let equal = sargs.iter().find_map(|s| if let (true, Test::Equal(e)) = (s.column == id, &s.test) { Some(e) } else { None });
        values.push((id, equal?));
    }
    if values.iter().all(|(_, value)| known(value).is_some()) {
        return None;
    }
    let key = || values.iter().filter_map(|(id, _)| table.column(*id));
    let mut number = if key().all(|column| column.bound_order.is_none()) {
        let text = route(table, partitioned, &|column| quote_ident(&column.name));
        bind_text(request.cx, &text, &columns_of(table), Purpose::Generated, None).ok()?
    } else if key().any(|column| column.index_expression) {
        // The hidden column of an expression does not have the expression's collation.
        return None;
    } else {
        let text = route(table, partitioned, &|column| collated_key(table, partitioned, column, quote_ident(&column.name)));
        bind_route(request.cx, table, &text).ok()?
    };
    let value = |at: usize| {
        let column = table.columns.get(at)?;
        values.iter().find(|(id, _)| *id == column.id).map(|(_, value)| (*value).clone())
    };
    substitute(&mut number, &value);
    Some(super::fold::fold(number, request.cx))
}

/// The column by which the leaves lie one above the other, if they do: ranges of one column, whose partitions are not divided.
fn ordered_by(division: &Division, leaves: &[i32]) -> Option<u32> {
    let [column] = division.key[..] else { return None };
    let of = |part: &&Part| part.numbers().iter().any(|number| leaves.contains(number));
    let plain = |part: &Part| matches!((&part.bound, &part.rows), (PartitionBound::Range { .. }, PartRows::Numbered(_)));
    (division.by == PartitionBy::Range && division.parts.iter().filter(of).all(plain)).then_some(column)
}

struct Pruner<'p> {
    table: &'p TableDescriptor,
    sargs: &'p [Sarg],
    wanted: &'p [i32],
    numbers: Vec<Expr>,
    leaves: Vec<i32>,
}

impl<'p> Pruner<'p> {
    /// Appends the partitions that may have rows. `if_true`: what must hold for those above them.
    fn divide(&mut self, division: &'p Division, if_true: &[Expr]) {
        let key = division.columns(self.table);
        let mut left: Vec<(&Part, Vec<Expr>)> = vec![];
        for part in &division.parts {
            if let Some(conditions) = self.conditions(division, &key, part) {
                left.push((part, conditions));
            }
        }
        let order: Vec<Oid> =
            if left.len() > 1 { in_order(self.table, division).iter().map(|part| part.relation).collect() } else { vec![] };
        left.sort_by_cached_key(|(part, _)| order.iter().position(|relation| *relation == part.relation));
        for (part, conditions) in left {
            let all: Vec<Expr> = if_true.iter().cloned().chain(conditions).collect();
            match &part.rows {
                PartRows::Divided(division) => self.divide(division, &all),
                PartRows::Numbered(number) if !self.wanted.contains(number) => {}
                PartRows::Numbered(number) => {
                    let own = constant(Datum::Int4(*number));
                    self.leaves.push(*number);
                    self.numbers.push(match all.is_empty() {
                        true => own,
                        false => Expr::Case { branches: vec![(Expr::And(all), own)], otherwise: None, ty: DataType::INT4 },
                    });
                }
            }
        }
    }

    fn tests(&self, column: &ColumnDescriptor) -> impl Iterator<Item = &'p Test> {
        let id = column.id;
        self.sargs.iter().filter(move |s| s.column == id).map(|s| &s.test)
    }

    /// The constant that a column equals.
    fn equal(&self, column: &ColumnDescriptor) -> Option<&'p Datum> {
        self.tests(column).find_map(|test| if let Test::Equal(e) = test { known(e) } else { None })
    }

    /// What must be true for a partition to have rows, of values that are not known yet; `None` if it has none in any case.
    fn conditions(&self, division: &Division, key: &[&ColumnDescriptor], part: &Part) -> Option<Vec<Expr>> {
        if key.iter().any(|column| self.equal(column).is_some_and(Datum::is_null)) {
            return None;
        }
        let there = match &part.bound {
            PartitionBound::Range { from, to } => {
                if !self.meets_range(key, from, to) {
                    return None;
                }
                return Some(self.later_in_range(key, from, to));
            }
            PartitionBound::List(values) => {
                let column = key.first()?;
                if !self.meets_list(column, values) {
                    return None;
                }
                return Some(self.later_in_list(column, values));
            }
            PartitionBound::Hash { modulus, remainder } => self.meets_hash(key, *modulus, *remainder),
            PartitionBound::Default => match division.by {
                PartitionBy::Range => !self.is_within_ranges(key, division),
                _ => !key.first().is_some_and(|column| self.is_listed(column, division)),
            },
        };
        there.then(Vec::new)
    }

    /// Whether rows of a range may pass.
    fn meets_range(&self, key: &[&ColumnDescriptor], from: &[RangeBound], to: &[RangeBound]) -> bool {
        if key.iter().any(|column| self.tests(column).any(|test| matches!(test, Test::Null))) {
            return false;
        }
        // What leading columns equal, and what else is said of the next.
        let mut row: Vec<Datum> = key.iter().map_while(|column| self.equal(column).cloned()).collect();
        let ends_below = |row: &[Datum], beyond: bool| match position(key, row, to) {
            Ok(Ordering::Greater) => true,
            Ok(Ordering::Equal) => beyond || row.len() == key.len(),
            _ => false,
        };
        let begins_above = |row: &[Datum], beyond: bool| match position(key, row, from) {
            Ok(Ordering::Less) => true,
            Ok(Ordering::Equal) => beyond,
            _ => false,
        };
        let has = |row: &[Datum]| !ends_below(row, false) && !begins_above(row, false);
        if !has(&row) {
            return false;
        }
        let Some(next) = key.get(row.len()) else { return true };
        let mut with = |value: &Datum, test: &dyn Fn(&[Datum]) -> bool| {
            row.push(value.clone());
            let met = !value.is_null() && test(&row);
            row.pop();
            met
        };
        self.tests(next).all(|test| match test {
            Test::Lower(e, inclusive) => known(e).is_none_or(|value| with(value, &|row| !ends_below(row, !inclusive))),
            Test::Upper(e, inclusive) => known(e).is_none_or(|value| with(value, &|row| !begins_above(row, !inclusive))),
            Test::In(array) => elements(array).is_none_or(|all| all.into_iter().any(|value| with(value, &has))),
            Test::Equal(_) | Test::Null => true,
        })
    }

    /// What must be true of values for the first column of a range.
    fn later_in_range(&self, key: &[&ColumnDescriptor], from: &[RangeBound], to: &[RangeBound]) -> Vec<Expr> {
        let Some(column) = key.first() else { return vec![] };
        // Rows that equal the upper bound are in the range if more columns follow.
        let below = if key.len() == 1 { "<" } else { "<=" };
        let mut out = vec![];
        let mut must = |symbol: &str, value: &Expr, bound: Option<&RangeBound>| {
            if let (None, Some(RangeBound::Value(text))) = (known(value), bound) {
                out.extend(comparison(symbol, value, column, text));
            }
        };
        for test in self.tests(column) {
            match test {
                Test::Equal(value) => {
                    must(">=", value, from.first());
                    must(below, value, to.first());
                }
                Test::Lower(value, _) => must(below, value, to.first()),
                Test::Upper(value, inclusive) => must(if *inclusive || key.len() > 1 { ">=" } else { ">" }, value, from.first()),
                Test::In(_) | Test::Null => {}
            }
        }
        out
    }

    /// Whether all rows that may pass are in ranges, so that the default partition has none.
    fn is_within_ranges(&self, key: &[&ColumnDescriptor], division: &Division) -> bool {
        let ranges: Vec<(&[RangeBound], &[RangeBound])> = division
            .parts
            .iter()
            .filter_map(|part| if let PartitionBound::Range { from, to } = &part.bound { Some((&from[..], &to[..])) } else { None })
            .collect();
        let holds = |row: &[Datum], (from, to): &(&[RangeBound], &[RangeBound])| {
            position(key, row, from).is_ok_and(Ordering::is_ge) && position(key, row, to).is_ok_and(Ordering::is_lt)
        };
        let row: Vec<Datum> = key.iter().map_while(|column| self.equal(column).cloned()).collect();
        if row.len() == key.len() {
            return ranges.iter().any(|range| holds(&row, range));
        }
        let [column] = key else { return false };
        // NULL is in no range.
        if (!column.not_null || self.tests(column).next().is_some()) && self.tests(column).all(|test| matches!(test, Test::Null)) {
            return false;
        }
        let (mut lower, mut upper) = (None, None);
        for test in self.tests(column) {
            match test {
                Test::In(array) => {
                    let all = elements(array);
                    return all.is_some_and(|all| all.into_iter().all(|v| ranges.iter().any(|r| holds(std::slice::from_ref(v), r))));
                }
                Test::Lower(e, _) => lower = known(e).or(lower),
                Test::Upper(e, inclusive) => upper = known(e).map(|value| (value, *inclusive)).or(upper),
                Test::Equal(_) | Test::Null => {}
            }
        }
        // From the range with the least row on, each must begin where the one before it ends.
        let mut at = match lower {
            Some(value) => ranges.iter().find(|range| holds(std::slice::from_ref(value), range)),
            None => ranges.iter().find(|(from, _)| from.first() == Some(&RangeBound::Min)),
        };
        while let Some((_, end)) = at {
            let reached = match upper {
                Some((value, inclusive)) => match position(key, std::slice::from_ref(value), end) {
                    Ok(Ordering::Less) => true,
                    Ok(Ordering::Equal) => !inclusive,
                    _ => false,
                },
                None => end.first() == Some(&RangeBound::Max),
            };
            if reached {
                return true;
            }
            at = ranges.iter().find(|(from, _)| compare(key, from, end).is_ok_and(Ordering::is_eq));
        }
        false
    }

    /// Whether a list has values that may pass.
    fn meets_list(&self, column: &ColumnDescriptor, values: &[Option<String>]) -> bool {
        let listed: Vec<Datum> = values.iter().flatten().filter_map(|text| read(text, column).ok()).collect();
        let any = |value: &Datum, order: &dyn Fn(Ordering) -> bool| {
            listed.iter().any(|listed| compare_values(column, listed, value).ok().is_none_or(order))
        };
        self.tests(column).all(|test| match test {
            Test::Null => values.contains(&None),
            Test::Equal(e) => known(e).is_none_or(|value| any(value, &Ordering::is_eq)),
            Test::In(array) => elements(array).is_none_or(|all| all.into_iter().any(|value| any(value, &Ordering::is_eq))),
            Test::Lower(e, inclusive) => known(e).is_none_or(|value| any(value, &|order| order.is_gt() || *inclusive && order.is_eq())),
            Test::Upper(e, inclusive) => known(e).is_none_or(|value| any(value, &|order| order.is_lt() || *inclusive && order.is_eq())),
        })
    }

    /// What must be true of values that a listed column equals.
    fn later_in_list(&self, column: &ColumnDescriptor, values: &[Option<String>]) -> Vec<Expr> {
        let ty = column.ty.stored();
        let elements: Vec<Datum> = values.iter().flatten().filter_map(|text| read(text, column).ok()).collect();
        let (Ok(equal), Some(_)) = (resolve_operator("=", Some(ty), ty), ty.array_type()) else { return vec![] };
        let dims = if elements.is_empty() { vec![] } else { vec![(elements.len() as i32, 1)] };
        let listed = Expr::Const { value: Datum::Array(Arc::new(Array { element: ty, dims, elements })), ty: ty.array_of() };
        let is_listed = |value: &Expr| Expr::AnyAll {
            left: Box::new(value.clone()),
            array: Box::new(listed.clone()),
            function: FunctionRef(equal.operator.function),
            all: false,
        };
        let later = self.tests(column).filter_map(|test| if let Test::Equal(e) = test { Some(e) } else { None });
        later.filter(|value| known(value).is_none()).map(is_listed).collect()
    }

    /// Whether all values that may pass are in lists, so that the default partition has none of them.
    fn is_listed(&self, column: &ColumnDescriptor, division: &Division) -> bool {
        let lists =
            || division.parts.iter().filter_map(|part| if let PartitionBound::List(values) = &part.bound { Some(values) } else { None });
        let is = |value: &Datum| {
            let same = |text: &String| read(text, column).is_ok_and(|listed| compare_typed(column.ty.stored(), &listed, value).is_eq());
            lists().any(|values| values.iter().flatten().any(same))
        };
        self.tests(column).any(|test| match test {
            Test::Null => lists().any(|values| values.contains(&None)),
            Test::Equal(e) => known(e).is_some_and(is),
            Test::In(array) => elements(array).is_some_and(|all| all.into_iter().all(is)),
            Test::Lower(..) | Test::Upper(..) => false,
        })
    }

    /// Whether rows with this remainder may pass.
    fn meets_hash(&self, key: &[&ColumnDescriptor], modulus: i32, remainder: i32) -> bool {
        let meets = |row: &[&Datum]| {
            let row: Vec<(DataType, &Datum)> = key.iter().map(|column| column.ty).zip(row.iter().copied()).collect();
            hash_remainder(modulus, &row).is_ok_and(|left| left == remainder)
        };
        if let [column] = key
            && let Some(all) = self.tests(column).find_map(|test| if let Test::In(array) = test { elements(array) } else { None })
        {
            return all.into_iter().any(|value| meets(&[value]));
        }
        let value = |column: &&ColumnDescriptor| match self.tests(column).any(|test| matches!(test, Test::Null)) {
            true => Some(&Datum::Null),
            false => self.equal(column),
        };
        key.iter().map(value).collect::<Option<Vec<&Datum>>>().is_none_or(|row| meets(&row))
    }
}

/// `value < bound`
fn comparison(symbol: &str, value: &Expr, column: &ColumnDescriptor, bound: &str) -> Option<Expr> {
    let ty = column.ty.stored();
    let sides = [value.clone(), Expr::Const { value: read(bound, column).ok()?, ty }];
    let (ty, sides) = match column.bound_locale() {
        Some(locale) => (DataType::BYTEA, sides.map(|text| sort_key(text, &Order { locale: locale.to_owned(), deterministic: true }))),
        None => (ty, sides),
    };
    let function = FunctionRef(resolve_operator(symbol, Some(ty), ty).ok()?.operator.function);
    Some(Expr::Call { function, args: sides.into(), ty: DataType::BOOL })
}
