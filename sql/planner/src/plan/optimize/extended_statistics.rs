//! Estimates from statistics objects (`CREATE STATISTICS`), by the model that PostgreSQL documents.
//!
//! | kind | estimates |
//! |---|---|
//! | an expression | conditions on it and groups by it, as for a column |
//! | `mcv` | comparisons with constants, NULL tests and their combinations, over two or more elements ([`super::common_combinations`]) |
//! | `dependencies` | the equalities and `IN` lists that are left |
//! | `ndistinct` | groups by several elements |
//!
//! A table without such objects costs one lookup.

use std::cmp::Reverse;

use super::common_combinations::Clause;
use super::estimate::Estimates;
use super::pushdown::comparison;
use crate::catalog::descriptor::Oid;
use crate::catalog::distribution::Known;
use crate::catalog::extended_statistics::{Dependency, Element, ElementSet, ObjectStatistics, positions};
use crate::functions::registry::ComparisonKind;
use crate::plan::expr::Expr;
use crate::plan::logical::{any, children, volatile};
use crate::plan::same::same;
use crate::plan::signature::signature;

/// The share of its input that a grouping is assumed to yield where no statistics say more.
const GROUPS_SHARE: f64 = 0.1;

/// A statistics object of one reference to a table in the statement.
#[derive(Clone, Copy)]
pub(super) struct Object<'a> {
    pub statistics: &'a ObjectStatistics,
    table: Oid,
    /// The number of the reference's first column in the statement.
    instance: usize,
}

fn columns_in<'e>(expr: &'e Expr, out: &mut Vec<&'e Expr>) {
    match expr {
        Expr::Column { .. } => out.push(expr),
        _ => children(expr, &mut |operand| columns_in(operand, out)),
    }
}

fn first_column(expr: &Expr) -> Option<usize> {
    if let Expr::Column { ordinal, .. } = expr {
        return Some(*ordinal);
    }
    let mut found = None;
    children(expr, &mut |operand| found = found.or_else(|| first_column(operand)));
    found
}

impl<'a> Estimates<'a> {
    /// The table reference that a column of the statement belongs to, and its id there. `None` unless the table has statistics objects.
    fn reference_of(&self, ordinal: usize) -> Option<((Oid, usize), u32)> {
        let (table, id) = self.cols.get(ordinal)?.origin?;
        let relation = self.cx.catalog.relations.get(&table).filter(|relation| !relation.statistics.is_empty())?;
        let id = u32::try_from(id).ok()?;
        let place = relation.table()?.columns.iter().position(|column| column.id == id)?;
        Some(((table, ordinal.wrapping_sub(place)), id))
    }

    /// The analyzed objects of the tables that these expressions begin with.
    fn objects<'e>(&self, exprs: impl Iterator<Item = &'e Expr>) -> Vec<Object<'a>> {
        let mut references: Vec<(Oid, usize)> = exprs.filter_map(|expr| Some(self.reference_of(first_column(expr)?)?.0)).collect();
        references.sort_unstable();
        references.dedup();
        let (catalog, mut objects) = (self.cx.catalog, Vec::new());
        for (table, instance) in references {
            let (Some(relation), Some(detail)) = (catalog.relations.get(&table), catalog.details.get(&table)) else { continue };
            let exists = |found: &&ObjectStatistics| relation.statistics.iter().any(|object| object.id == found.id);
            objects.extend(detail.objects().iter().filter(exists).map(|statistics| Object { statistics, table, instance }));
        }
        objects
    }

    /// The position of the object's element that an expression is.
    pub fn element(&self, object: Object<'_>, expr: &Expr) -> Option<usize> {
        let column_id = |ordinal: usize| self.reference_of(ordinal).filter(|of| of.0 == (object.table, object.instance)).map(|of| of.1);
        let elements = &object.statistics.elements;
        if let Expr::Column { ordinal, .. } = expr {
            let column = Element::Column(column_id(*ordinal)?);
            return elements.iter().position(|element| *element == column);
        }
        first_column(expr)?;
        let own = signature(expr, &column_id)?;
        let found = elements.iter().position(|element| matches!(element, Element::Expression { signature, .. } if *signature == own));
        match expr {
            Expr::Cast { input, .. } => found.or_else(|| self.element(object, input)),
            _ => found,
        }
    }

    /// The statistics of an expression that an object has.
    pub(crate) fn known_expression(&self, expr: &Expr) -> Option<Known<'a>> {
        self.objects(std::iter::once(expr)).into_iter().find_map(|object| {
            match &object.statistics.elements[self.element(object, expr)?] {
                Element::Expression { numbers, distribution, .. } => {
                    Some(Known { rows: self.table_rows(object.table), numbers: *numbers, distribution: Some(distribution) })
                }
                Element::Column(_) => None,
            }
        })
    }

    /// The share of rows that pass all conditions, if a statistics object describes several of them together.
    pub(crate) fn conjunction_by_objects<'e>(&self, preds: impl Iterator<Item = &'e Expr> + Clone) -> Option<f64> {
        let objects = self.objects(preds.clone());
        if objects.is_empty() {
            return None;
        }
        let (mut left, mut shares): (Vec<&Expr>, Vec<f64>) = (preds.collect(), Vec::new());
        // A single OR is estimated by its alternatives.
        if left.len() < 2 {
            return None;
        }
        while let Some((object, clauses)) = self.take_covered(&objects, &mut left) {
            shares.push(self.conjunction_by_combinations(object.statistics, &clauses));
        }
        shares.extend(objects.iter().filter_map(|object| self.by_dependencies(*object, &mut left)));
        (!shares.is_empty()).then(|| shares.iter().product::<f64>() * self.without_objects(left.into_iter()))
    }

    /// The share of rows that pass any of the conditions.
    pub(crate) fn disjunction(&self, preds: &[Expr]) -> f64 {
        let objects = self.objects(preds.iter());
        let (mut left, mut shares): (Vec<&Expr>, Vec<f64>) = (preds.iter().collect(), Vec::new());
        while let Some((object, clauses)) = self.take_covered(&objects, &mut left) {
            shares.push(self.disjunction_by_combinations(object.statistics, &clauses));
        }
        shares.into_iter().chain(left.into_iter().map(|p| self.selectivity(p))).fold(0.0, super::selectivity::either)
    }

    /// Removes the conditions of the object whose common combinations cover the most elements, and at least two.
    fn take_covered<'e>(&self, objects: &[Object<'a>], left: &mut Vec<&'e Expr>) -> Option<(Object<'a>, Vec<Clause<'e>>)> {
        let covered = |clauses: &[Clause<'_>]| clauses.iter().fold(0, |set: ElementSet, clause| set | clause.elements).count_ones();
        let listed = objects.iter().filter(|object| !object.statistics.common.is_empty());
        let candidates = listed.map(|object| (*object, left.iter().filter_map(|p| self.clause(*object, p)).collect::<Vec<_>>()));
        let (object, clauses) = candidates
            .filter(|(_, clauses)| covered(clauses) > 1)
            .min_by_key(|(object, clauses)| (Reverse(covered(clauses)), object.statistics.elements.len()))?;
        left.retain(|p| !clauses.iter().any(|clause| std::ptr::eq(clause.expr, *p)));
        Some((object, clauses))
    }

    /// The element that a condition restricts to one or a few values.
    fn equated(&self, object: Object<'_>, p: &Expr) -> Option<usize> {
        let restricted = |subject: &Expr, value: &Expr| self.element(object, subject).filter(|_| first_column(value).is_none());
        match p {
            Expr::Call { function, args, .. } if comparison(*function) == Some(ComparisonKind::Eq) => {
                let [a, b] = &args[..] else { return None };
                restricted(a, b).or_else(|| restricted(b, a))
            }
            Expr::AnyAll { left, array, function, all: false } if comparison(*function) == Some(ComparisonKind::Eq) => {
                restricted(left, array)
            }
            Expr::Or(alternatives) => {
                let first = self.equated(object, alternatives.first()?)?;
                alternatives[1..].iter().all(|other| self.equated(object, other) == Some(first)).then_some(first)
            }
            Expr::Not(flag) => self.element(object, flag),
            flag => self.element(object, flag),
        }
    }

    /// Removes the equalities between whose elements the object knows dependencies, and returns the share of rows that pass them.
    fn by_dependencies(&self, object: Object<'_>, left: &mut Vec<&Expr>) -> Option<f64> {
        let mut open = left.iter().filter_map(|p| self.equated(object, p)).fold(0, |set: ElementSet, at| set | 1 << at);
        let (mut chosen, mut involved) = (Vec::new(), 0);
        let members = |dependency: &Dependency| dependency.from | 1 << dependency.to;
        let stronger = |a: &&Dependency, b: &&Dependency| a.from.count_ones().cmp(&b.from.count_ones()).then(a.degree.total_cmp(&b.degree));
        while let Some(strongest) = object.statistics.dependencies.iter().filter(|d| members(d) & !open == 0).max_by(stronger) {
            open &= !(1 << strongest.to);
            involved |= members(strongest);
            chosen.push(strongest);
        }
        let mut shares = [1.0; ElementSet::BITS as usize];
        left.retain(|p| {
            let Some(at) = self.equated(object, p).filter(|at| involved >> at & 1 == 1) else { return true };
            shares[at] *= self.selectivity(p);
            false
        });
        // Each dependent element's share becomes its share among the rows that pass the conditions on the determining ones.
        for dependency in chosen.iter().rev() {
            let (determining, own) = (positions(dependency.from).map(|at| shares[at]).product::<f64>(), shares[usize::from(dependency.to)]);
            let if_dependent = if determining <= own { 1.0 } else { own / determining };
            shares[usize::from(dependency.to)] = dependency.degree * if_dependent + (1.0 - dependency.degree) * own;
        }
        (!chosen.is_empty()).then(|| shares.iter().product())
    }

    /// The number of groups by keys that are not all columns. An expression has at most as many values as its columns have together.
    pub(crate) fn groups_by_expressions(&self, keys: &[&Expr], rows: f64) -> f64 {
        let guess = (rows * GROUPS_SHARE).max(1.0);
        let mut parts: Vec<&Expr> = Vec::new();
        for key in keys {
            match self.distinct(key) {
                Some(_) => parts.push(key),
                None if volatile(key) || any(key, &|e| matches!(e, Expr::Subquery { .. })) => return guess,
                None => columns_in(key, &mut parts),
            }
        }
        let is_first = |(at, part): &(usize, &&Expr)| !parts[..*at].iter().any(|earlier| same(earlier, part));
        let mut parts: Vec<&Expr> = parts.iter().enumerate().filter(is_first).map(|(_, part)| *part).collect();
        let (mut product, mut most) = (1.0, guess);
        for object in self.objects(keys.iter().copied()) {
            let set = parts.iter().filter_map(|part| self.element(object, part)).fold(0, |set: ElementSet, at| set | 1 << at);
            let Some((_, distinct)) = object.statistics.distinct.iter().find(|(counted, _)| *counted == set) else { continue };
            (product, most) = (product * *distinct as f64, most.max(*distinct as f64));
            parts.retain(|part| self.element(object, part).is_none());
        }
        for part in parts {
            let Some(distinct) = self.distinct(part) else { return most.min(rows).max(1.0) };
            product *= distinct;
            if self.origin(part).is_none() {
                most = most.max(distinct);
            }
        }
        product.min(most).min(rows).max(1.0)
    }
}
