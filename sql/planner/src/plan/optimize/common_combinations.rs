//! Estimates conditions from the most common combinations of a statistics object.
//!
//! Rows with a listed combination are counted exactly. For the other rows the conditions are assumed to be independent. Only built-in
//! comparisons are evaluated, so no function of a user sees the values.

use super::estimate::Estimates;
use super::extended_statistics::Object;
use super::pushdown::comparison;
use super::selectivity::either;
use crate::catalog::distribution::{Value, order};
use crate::catalog::extended_statistics::{ElementSet, ObjectStatistics};
use crate::functions::registry::ComparisonKind;
use crate::plan::expr::Expr;
use crate::types::Datum;

/// Elements of an array that are compared with each combination at most.
const LIST_MAX: usize = 1_000;

/// A condition that was evaluated for the common combinations.
pub(super) struct Clause<'e> {
    pub expr: &'e Expr,
    /// The elements that it reads.
    pub elements: ElementSet,
    /// Whether each combination passes.
    passes: Vec<bool>,
}

impl Estimates<'_> {
    /// `None` if the condition reads anything but the object's elements, or cannot be evaluated while planning.
    pub fn clause<'e>(&self, object: Object<'_>, expr: &'e Expr) -> Option<Clause<'e>> {
        let test = |subject: &Expr, test: &dyn Fn(&Datum) -> Option<bool>| {
            let at = self.element(object, subject)?;
            let passes = object.statistics.common.iter().map(|common| common.values.get(at).and_then(|Value(value)| test(value)));
            Some(Clause { expr, elements: 1 << at, passes: passes.collect::<Option<_>>()? })
        };
        match expr {
            Expr::And(operands) | Expr::Or(operands) => {
                let is_and = matches!(expr, Expr::And(_));
                let start = Clause { expr, elements: 0, passes: vec![is_and; object.statistics.common.len()] };
                operands.iter().try_fold(start, |so_far, operand| {
                    let next = self.clause(object, operand)?;
                    let passes = merged(&so_far.passes, &next.passes, is_and);
                    Some(Clause { expr, elements: so_far.elements | next.elements, passes })
                })
            }
            Expr::Not(flag) => test(flag, &|value| Some(matches!(value, Datum::Bool(false)))),
            Expr::IsNull { input, negated } => test(input, &|value| Some(value.is_null() != *negated)),
            Expr::AnyAll { left, array, function, all } => {
                let (kind, Datum::Array(list)) = (comparison(*function)?, self.value(array)?) else { return None };
                let list = Some(&list.elements).filter(|list| list.len() <= LIST_MAX)?;
                test(left, &|value| {
                    let passed = list.iter().try_fold(0, |passed, other| Some(passed + usize::from(holds(value, kind, other)?)))?;
                    Some(if *all { passed == list.len() } else { passed > 0 })
                })
            }
            Expr::Call { function, args, .. } if let (Some(kind), [a, b]) = (comparison(*function), &args[..]) => match self.value(b) {
                Some(constant) => test(a, &|value| holds(value, kind, &constant)),
                None => self.value(a).and_then(|constant| test(b, &|value| holds(&constant, kind, value))),
            },
            flag => test(flag, &|value| Some(matches!(value, Datum::Bool(true)))),
        }
    }

    /// The share of rows that pass all clauses.
    pub(crate) fn conjunction_by_combinations(&self, statistics: &ObjectStatistics, clauses: &[Clause<'_>]) -> f64 {
        let passes = clauses.iter().fold(vec![true; statistics.common.len()], |so_far, clause| merged(&so_far, &clause.passes, true));
        corrected(statistics, &passes, clauses.iter().map(|clause| self.independent(clause.expr)).product())
    }

    /// The share of rows that pass any clause. Each one adds its rows, less those that it has in common with the clauses before it.
    pub(crate) fn disjunction_by_combinations(&self, statistics: &ObjectStatistics, clauses: &[Clause<'_>]) -> f64 {
        let (mut share, mut independent, mut passes) = (0.0f64, 0.0, vec![false; statistics.common.len()]);
        for clause in clauses {
            let alone = self.independent(clause.expr);
            // For a single element, its own statistics are the more precise ones.
            let own = if clause.elements.count_ones() == 1 { alone } else { corrected(statistics, &clause.passes, alone) };
            let overlap = corrected(statistics, &merged(&passes, &clause.passes, true), independent * alone);
            share = (share + own - overlap).clamp(0.0, 1.0);
            (independent, passes) = (either(independent, alone), merged(&passes, &clause.passes, false));
        }
        share
    }

    /// The share of rows that pass a condition if its parts are independent.
    fn independent(&self, p: &Expr) -> f64 {
        match p {
            Expr::And(operands) => operands.iter().map(|p| self.independent(p)).product(),
            Expr::Or(operands) => operands.iter().map(|p| self.independent(p)).fold(0.0, either),
            _ => self.selectivity(p),
        }
    }
}

fn merged(a: &[bool], b: &[bool], is_and: bool) -> Vec<bool> {
    a.iter().zip(b).map(|(a, b)| if is_and { *a && *b } else { *a || *b }).collect()
}

/// Replaces the part of an estimate that assumes independence and falls on listed combinations by their real share.
fn corrected(statistics: &ObjectStatistics, passes: &[bool], independent: f64) -> f64 {
    let passing = || statistics.common.iter().zip(passes).filter(|(_, passes)| **passes).map(|(common, _)| common);
    let unlisted = (1.0 - statistics.common.iter().map(|common| common.share).sum::<f64>()).max(0.0);
    let others = (independent - passing().map(|common| common.independent_share).sum::<f64>()).clamp(0.0, unlisted);
    (passing().map(|common| common.share).sum::<f64>() + others).min(1.0)
}

/// Whether a comparison is true; `None` if the values cannot be compared here.
fn holds(a: &Datum, kind: ComparisonKind, b: &Datum) -> Option<bool> {
    if a.is_null() || b.is_null() {
        return Some(false);
    }
    let ordering = order(a, b)?;
    Some(match kind {
        ComparisonKind::Eq => ordering.is_eq(),
        ComparisonKind::Ne => ordering.is_ne(),
        ComparisonKind::Lt => ordering.is_lt(),
        ComparisonKind::Le => ordering.is_le(),
        ComparisonKind::Gt => ordering.is_gt(),
        ComparisonKind::Ge => ordering.is_ge(),
    })
}
