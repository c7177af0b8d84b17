//! Constructs that are bound to other constructs, in a query with grouping sets.
//!
//! An expression that equals a group is NULL in the grouping sets without that group. So `a NOT IN (1, 2)` must not contain
//! `a IN (1, 2)` there, and `CURRENT_DATE` must not contain `now()`.

use super::Binder;
use crate::functions::registry::{ComparisonKind, operators_named};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::optimize::comparison;
use crate::types::other::is_shape;

impl Binder<'_> {
    /// Whether the select list or a later clause of a query with grouping sets is being bound.
    pub(super) fn has_grouping_sets(&self) -> bool {
        self.scopes.last().is_some_and(|scope| scope.has_grouping_sets)
    }

    /// `NOT IN` or `NOT BETWEEN`, from the test without `NOT`.
    pub(super) fn negated_test(&self, test: Expr) -> Expr {
        if self.has_grouping_sets() { with_opposite_operators(test) } else { Expr::Not(Box::new(test)) }
    }

    /// A value without columns that equals only the other values with this key, and is no constant.
    pub(super) fn matched_by_key(&mut self, key: String, value: Expr) -> Expr {
        if !self.has_grouping_sets() {
            return value;
        }
        let value = self.init_plan(value);
        match self.scopes.last_mut().and_then(|scope| scope.written_subqueries.as_mut()) {
            Some(written) => written.entry(key).or_insert(value).clone(),
            None => value,
        }
    }
}

/// The negation of comparisons that AND and OR join.
fn with_opposite_operators(test: Expr) -> Expr {
    let each = |parts: Vec<Expr>| parts.into_iter().map(with_opposite_operators).collect();
    match test {
        Expr::And(parts) => Expr::Or(each(parts)),
        Expr::Or(parts) => Expr::And(each(parts)),
        Expr::Let { slot, value, body } => Expr::Let { slot, value, body: Box::new(with_opposite_operators(*body)) },
        Expr::Call { function, args, ty } if let Some(opposite) = negator(function) => Expr::Call { function: opposite, args, ty },
        Expr::AnyAll { left, array, function, all } if let Some(opposite) = negator(function) => {
            Expr::AnyAll { left, array, function: opposite, all: !all }
        }
        other => Expr::Not(Box::new(other)),
    }
}

/// The comparison that is true where this one is false.
fn negator(function: FunctionRef) -> Option<FunctionRef> {
    let symbol = match comparison(function)? {
        ComparisonKind::Eq => "<>",
        ComparisonKind::Ne => "=",
        ComparisonKind::Lt => ">=",
        ComparisonKind::Le => ">",
        ComparisonKind::Gt => "<=",
        ComparisonKind::Ge => "<",
    };
    let found = operators_named(symbol).iter().find(|other| other.comparison.is_some() && other.function.args == function.0.args)?;
    (!function.0.args.iter().any(|ty| is_shape(*ty))).then_some(FunctionRef(found.function))
}
