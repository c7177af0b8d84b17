//! Volatile items of a select list beside set-returning calls.
//!
//! PostgreSQL computes such an item whenever it asks the sets for a row, also the last time, when they have none. So
//! `SELECT nextval('s'), generate_series(1, 2)` takes three numbers. That is not so if an item computes with the value of a set.

use super::Binder;
use super::select::Item;
use crate::functions::EACH_ROW;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::{ColSet, Rel, columns, volatile};

impl Binder<'_> {
    /// [`Self::compute_beside_sets`] before a sort. `sorted` has the positions of its keys among the items, if the others are computed after it.
    pub(super) fn compute_items_beside_sets(&mut self, rel: &mut Rel, own_sets: &ColSet, items: &mut [Item], sorted: Option<&[usize]>) {
        let items = items.iter_mut().enumerate().map(|(at, item)| (&mut item.expr, sorted.is_none_or(|keys| keys.contains(&at))));
        self.compute_beside_sets(rel, own_sets, items.collect());
    }

    /// Moves the volatile `items` into the set-returning calls at the top of `rel`, if those are among the select list's `own_sets`, and
    /// leaves columns in their places. An item with `false` stays.
    pub(super) fn compute_beside_sets(&mut self, rel: &mut Rel, own_sets: &ColSet, items: Vec<(&mut Expr, bool)>) {
        let Rel::ProjectSet { sets, .. } = rel else { return };
        let made: ColSet = sets.iter().map(|set| set.0).collect();
        let computes_with_set = |item: &Expr| !matches!(item, Expr::Column { .. }) && !columns(item, &self.subqueries).is_disjoint(&made);
        if made.is_disjoint(own_sets) || items.iter().any(|(item, _)| computes_with_set(item)) {
            return;
        }
        for (item, _) in items.into_iter().filter(|(item, is_due)| *is_due && volatile(item)) {
            let (id, ty) = (self.column_for("?value?", item), item.ty());
            let value = std::mem::replace(item, Expr::Column { ordinal: id, ty });
            sets.push((id, FunctionRef(&EACH_ROW), vec![self.as_output(value)], ty));
        }
    }
}
