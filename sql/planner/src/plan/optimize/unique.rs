//! Where a condition leaves one row of a table at most.

use super::pushdown::comparison;
use crate::catalog::descriptor::{IndexState, PARTITION_NUMBER};
use crate::functions::registry::ComparisonKind;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::types::DataType;

/// Whether the right side of a join has one row at most for each row of the left side, as the conditions have it.
pub(super) fn one_partner(right: &Rel, on: &[Expr]) -> bool {
    match right {
        Rel::Table(t) => is_by_key(t, on),
        Rel::Filter { input, preds } => match &**input {
            Rel::Table(t) => {
                let all: Vec<Expr> = on.iter().chain(preds).cloned().collect();
                is_by_key(t, &all)
            }
            other => one_partner(other, on),
        },
        // Columns keep their numbers where they are only picked.
        Rel::Project { input, .. } => one_partner(input, on),
        // One row for each group, if every group column is given.
        Rel::Aggregate(a) if a.sets.is_empty() => {
            let outputs = right.outputs();
            a.groups.iter().all(|(col, _)| on.iter().any(|p| is_fixed(p, *col, &|c| outputs.contains(&c))))
        }
        _ => false,
    }
}

/// Whether conditions give every key column of a unique index a value that does not come from the table.
pub(super) fn is_by_key(t: &TableRel, on: &[Expr]) -> bool {
    let Some(table) = t.table.table().filter(|_| t.lock.is_none()) else { return false };
    let own = |col: ColId| t.cols.iter().any(|c| c.0 == col);
    let fixed =
        |id: u32| t.cols.iter().find(|c| c.1 == id).is_some_and(|(col, _)| t.filter.iter().chain(on).any(|p| is_fixed(p, *col, &own)));
    table
        .all_indexes()
        .filter(|i| (i.unique || i.id == table.primary.id) && i.predicate.is_none() && i.state == IndexState::Public)
        .filter(|i| i.only.is_none() && !i.nulls_not_distinct)
        .any(|i| !i.declared().is_empty() && i.declared().iter().all(|k| k.column != PARTITION_NUMBER && fixed(k.column)))
}

/// Whether a condition is `column = something` with something that has none of the table's `own` columns.
fn is_fixed(p: &Expr, column: ColId, own: &dyn Fn(ColId) -> bool) -> bool {
    let Expr::Call { function, args, .. } = p else { return false };
    let [a, b] = &args[..] else { return false };
    if comparison(*function) != Some(ComparisonKind::Eq) || volatile(p) || has_subquery(p) {
        return false;
    }
    let free = |e: &Expr| !any(e, &|x| matches!(x, Expr::Column { ordinal, .. } if *ordinal == column || own(*ordinal)));
    is_column(a, column) && free(b) || is_column(b, column) && free(a)
}

/// A column by itself, or under another name of its type: two values that are equal as one are equal as the other.
fn is_column(e: &Expr, column: ColId) -> bool {
    match e {
        Expr::Column { ordinal, .. } => *ordinal == column,
        Expr::Cast { input, from, to, typmod: -1, .. } => {
            let widened = matches!(
                (*from, *to),
                (DataType::VARCHAR, DataType::TEXT)
                    | (DataType::INT2, DataType::INT4 | DataType::INT8 | DataType::NUMERIC)
                    | (DataType::INT4, DataType::INT8 | DataType::NUMERIC)
                    | (DataType::INT8, DataType::NUMERIC)
            );
            widened && is_column(input, column)
        }
        _ => false,
    }
}
