//! Keys: sets of columns such that no two rows have equal, non-NULL values in all of them. The empty key means one row at most.
//!
//! A key holds within one run of a tree. Columns of enclosing queries are constant for that long.

use crate::catalog::descriptor::{IndexDescriptor, IndexState};
use crate::functions::registry::ComparisonKind;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::optimize::pushdown::comparison;
use crate::types::DataType;
use crate::types::ordering::has_key_equality;
use crate::types::other::is_shape;

type Key = Vec<ColId>;

/// Whether a tree yields one row at most.
pub(crate) fn at_most_one_row(rel: &Rel) -> bool {
    one_partner(rel, &[])
}

/// Whether the right side of a join has one row at most that satisfies `on` for a given left row.
pub(crate) fn one_partner(right: &Rel, on: &[Expr]) -> bool {
    after_filter(keys(right), right, on).iter().any(Vec::is_empty)
}

/// The known keys of a tree.
pub(super) fn keys(rel: &Rel) -> Vec<Key> {
    match rel {
        Rel::OneRow => vec![Vec::new()],
        Rel::Values { rows, .. } if rows.len() <= 1 => vec![Vec::new()],
        Rel::Table(t) => after_filter(of_table(t), rel, &t.filter),
        Rel::Filter { input, preds } => after_filter(keys(input), input, preds),
        Rel::Sort { input, .. } => keys(input),
        Rel::Project { input, exprs } => {
            let output = |col: ColId| exprs.iter().find(|(_, e)| source_column(e) == Some(col)).map(|(id, _)| *id);
            keys(input).into_iter().filter_map(|key| key.into_iter().map(output).collect()).collect()
        }
        // Grouping sets can yield the same group twice.
        Rel::Aggregate(a) if a.sets.is_empty() => vec![a.groups.iter().map(|g| g.0).collect()],
        Rel::Distinct { cols, .. } => vec![cols.clone()],
        _ => Vec::new(),
    }
}

/// A table that others inherit from is a union of tables here, and has no keys.
fn of_table(t: &TableRel) -> Vec<Key> {
    // A scan that locks has an effect, so it is never left out or moved.
    let Some(table) = t.table.table().filter(|_| t.lock.is_none()) else { return Vec::new() };
    // The index of a deferrable constraint is not `unique`. One that is not public has not been validated.
    let covers_all_rows = |i: &&IndexDescriptor| {
        (i.unique || i.id == table.primary.id) && i.state == IndexState::Public && i.predicate.is_none() && i.only.is_none() && !i.alone
    };
    let is_exact = |id: u32| table.column(id).is_none_or(|column| has_key_equality(column.ty));
    let column = |id: u32| t.cols.iter().find(|c| c.1 == id && is_exact(id)).map(|c| c.0);
    let indexes = table.all_indexes().filter(covers_all_rows).filter(|i| !i.declared().is_empty());
    indexes.filter_map(|i| i.declared().iter().map(|k| column(k.column)).collect()).collect()
}

/// The keys of the rows of `rel` that pass `preds`: a column that has one value among them is not needed in a key.
fn after_filter(mut keys: Vec<Key>, rel: &Rel, preds: &[Expr]) -> Vec<Key> {
    if keys.is_empty() || preds.is_empty() {
        return keys;
    }
    let own: ColSet = rel.outputs().into_iter().collect();
    let fixed: ColSet = preds.iter().filter_map(|p| fixed_column(p, &own)).collect();
    keys.iter_mut().for_each(|key| key.retain(|col| !fixed.contains(col)));
    keys
}

/// The column that a condition restricts to one value: `column = value`, where no `own` column contributes to the value.
fn fixed_column(pred: &Expr, own: &ColSet) -> Option<ColId> {
    let Expr::Call { function, args, .. } = pred else { return None };
    let [a, b] = &args[..] else { return None };
    if comparison(*function) != Some(ComparisonKind::Eq) || volatile(pred) || has_subquery(pred) {
        return None;
    }
    [(a, b), (b, a)].into_iter().find_map(|(column, value)| {
        let is_constant = !any(value, &|e| matches!(e, Expr::Column { ordinal, .. } if own.contains(ordinal)));
        source_column(column).filter(|col| own.contains(col) && is_constant && equality_preserves_distinctness(column.ty(), value.ty()))
    })
}

/// The column that an expression is, under casts that keep different values different.
fn source_column(e: &Expr) -> Option<ColId> {
    use DataType as T;
    match e {
        Expr::Column { ordinal, .. } => Some(*ordinal),
        Expr::Cast { input, from, to, typmod: -1, .. } => match (*from, *to) {
            (T::VARCHAR, T::TEXT) | (T::INT2, T::INT4) | (T::INT2 | T::INT4, T::INT8) | (T::INT2 | T::INT4 | T::INT8, T::NUMERIC) => {
                source_column(input)
            }
            _ => None,
        },
        _ => None,
    }
}

/// Whether two different values of type `column` can never both be `=` to one value of type `other`.
///
/// That fails for geometric types, whose `=` is approximate, and for local times beside `timestamptz`: a time that daylight
/// saving skips is the same instant as the time an hour later.
pub(crate) fn equality_preserves_distinctness(column: DataType, other: DataType) -> bool {
    use DataType as T;
    match (column.stored(), other.stored()) {
        (a, b) if a == b => !is_shape(a),
        (T::INT2 | T::INT4 | T::INT8, T::INT2 | T::INT4 | T::INT8)
        | (T::FLOAT4 | T::FLOAT8, T::FLOAT4 | T::FLOAT8)
        | (T::TEXT | T::VARCHAR | T::NAME, T::TEXT | T::VARCHAR | T::NAME)
        | (T::DATE | T::TIMESTAMP | T::TIMESTAMPTZ, T::DATE | T::TIMESTAMP) => true,
        _ => false,
    }
}
