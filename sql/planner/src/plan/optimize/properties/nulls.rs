//! Nullability: columns that are never NULL, and conditions that no NULL passes.

use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::JoinKind;
use crate::types::Datum;

impl Rel {
    /// Whether no row of it has NULL in this column.
    pub(crate) fn not_null(&self, col: ColId, infos: &[ColInfo]) -> bool {
        not_null_columns(self, infos).contains(&col)
    }
}

/// The output columns that are never NULL. `ColInfo::not_null` counts only at the table: a join above it may pad the column.
pub(super) fn not_null_columns(rel: &Rel, infos: &[ColInfo]) -> ColSet {
    match rel {
        Rel::Table(t) => t.cols.iter().map(|c| c.0).filter(|col| infos[*col].not_null).collect(),
        Rel::Filter { input, .. } | Rel::Sort { input, .. } | Rel::Limit { input, .. } | Rel::Distinct { input, .. } => {
            not_null_columns(input, infos)
        }
        Rel::Project { input, exprs } => {
            let below = not_null_columns(input, infos);
            let is_never_null = |e: &Expr| match e {
                Expr::Column { ordinal, .. } => below.contains(ordinal),
                Expr::Const { value, .. } => !value.is_null(),
                _ => false,
            };
            exprs.iter().filter(|(_, e)| is_never_null(e)).map(|(id, _)| *id).collect()
        }
        Rel::Join { left, right, kind: JoinKind::Inner, .. } => {
            let mut both = not_null_columns(left, infos);
            both.extend(not_null_columns(right, infos));
            both
        }
        Rel::Join { left, kind: JoinKind::Left | JoinKind::Semi | JoinKind::Anti, .. } => not_null_columns(left, infos),
        _ => ColSet::default(),
    }
}

/// Whether a condition cannot be true when all of these columns are NULL.
pub(crate) fn rejects_nulls(pred: &Expr, cols: &ColSet) -> bool {
    match pred {
        Expr::And(args) => args.iter().any(|a| rejects_nulls(a, cols)),
        Expr::Or(args) => args.iter().all(|a| rejects_nulls(a, cols)),
        Expr::IsNull { input, negated: true, .. } | Expr::IsBool { input, value: Some(_), negated: false } => propagates_null(input, cols),
        Expr::AnyAll { left, function, all: false, .. } => function.0.strict && propagates_null(left, cols),
        _ => propagates_null(pred, cols),
    }
}

/// Whether an expression is NULL when all of these columns are.
fn propagates_null(e: &Expr, cols: &ColSet) -> bool {
    match e {
        Expr::Column { ordinal, .. } => cols.contains(ordinal),
        Expr::Call { function, args, .. } => function.0.strict && args.iter().any(|a| propagates_null(a, cols)),
        Expr::Cast { input, .. } | Expr::Not(input) => propagates_null(input, cols),
        // Without elements ANY is false and ALL is true, for NULL too.
        Expr::AnyAll { left, array, function, .. } => function.0.strict && has_elements(array) && propagates_null(left, cols),
        _ => false,
    }
}

fn has_elements(array: &Expr) -> bool {
    match array {
        Expr::Const { value: Datum::Array(array), .. } => !array.elements.is_empty(),
        Expr::Array { elements, nested: false, .. } => !elements.is_empty(),
        _ => false,
    }
}
