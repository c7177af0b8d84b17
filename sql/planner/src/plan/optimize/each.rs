//! The first rows of a table for each row of another.
//!
//! ```text
//!   FROM customers c LEFT JOIN LATERAL (SELECT … FROM orders WHERE customer_id = c.id ORDER BY placed DESC LIMIT 1) o ON true
//!     → one look-up join that keeps the best order of each customer
//! ```
//! As a lateral subquery it is run for each row, and each run has rounds of its own.

use super::access::OrderCol;
use super::fold::fold;
use super::join::plain;
use super::lower::{Lowerer, Phys};
use crate::error::Result;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::JoinKind;

/// Rows that a batch of a look-up join may hold, to be cut down to the first ones.
const HELD_MAX: f64 = 50_000.0;
/// Left rows of a batch.
const BATCH: f64 = 1_000.0;

/// Which rows of each look-up are wanted.
pub(super) struct Best<'r> {
    /// The first in this order.
    pub want: &'r [OrderCol],
    /// So many.
    pub most: &'r Expr,
}

/// A projection that only picks columns, below which the numbers are others: the new ones with the old.
fn picked(rel: &Rel) -> Option<(&Rel, Vec<(ColId, ColId)>)> {
    let Rel::Project { input, exprs } = rel else { return Some((rel, Vec::new())) };
    let mut names: Vec<(ColId, ColId)> = Vec::with_capacity(exprs.len());
    for (new, e) in exprs {
        let Expr::Column { ordinal, .. } = e else { return None };
        if names.iter().any(|(_, old)| old == ordinal) {
            return None;
        }
        names.push((*new, *ordinal));
    }
    Some((plain(input), names))
}

impl Lowerer<'_> {
    /// A lateral join with the first rows of a table as a look-up; `None`: it is something else, or a look-up would hold too much.
    pub(super) fn first_of_each_row(
        &mut self,
        left: &Phys,
        right: &Rel,
        kind: JoinKind,
        on: &[Expr],
        need: &ColSet,
    ) -> Result<Option<Phys>> {
        let (true, Some((limited, names))) = (on.is_empty() && matches!(kind, JoinKind::Inner | JoinKind::Left), picked(right)) else {
            return Ok(None);
        };
        let Rel::Limit { input, limit: Some(most), offset: None, with_ties: None } = limited else { return Ok(None) };
        let most = &fold(most.clone(), self.cx);
        if !matches!(most, Expr::Const { .. } | Expr::Param { .. }) {
            return Ok(None);
        }
        let (input, keys) = match plain(input) {
            Rel::Sort { input, keys } => (plain(input), &keys[..]),
            other => (other, &[][..]),
        };
        let (Rel::Table(t), want) = (input, Self::wanted(keys)) else { return Ok(None) };
        // A lookup join orders the partners of a row by plain columns only.
        if t.lock.is_some() || want.len() != keys.len() || want.iter().any(|w| w.locale.is_some()) {
            return Ok(None);
        }
        let around: ColSet = left.layout.iter().copied().collect();
        let joins = |p: &Expr| !columns(p, &self.subqueries).is_disjoint(&around);
        let (on, filter): (Vec<Expr>, Vec<Expr>) = t.filter.iter().cloned().partition(joins);
        if on.is_empty() {
            return Ok(None);
        }
        let table = Rel::Table(Box::new(TableRel { filter, ..(**t).clone() }));
        let below = |id: ColId| names.iter().find(|(new, _)| *new == id).map_or(id, |(_, old)| *old);
        let mut inner: ColSet = need.iter().map(|id| below(*id)).collect();
        inner.extend(want.iter().map(|w| w.col));
        let Some(mut found) = self.lookup(left, &table, kind, &on, &inner, Some(&Best { want: &want, most }))? else {
            return Ok(None);
        };
        for id in &mut found.layout[left.layout.len()..] {
            *id = names.iter().find(|(_, old)| old == id).map_or(*id, |(new, _)| *new);
        }
        found.plan.columns = self.outputs(&found.layout);
        Ok(Some(found))
    }
}

/// Whether so many left rows may each have so many partners in memory at a time.
pub(super) fn may_hold(left: f64, each: f64) -> bool {
    left.min(BATCH) * each <= HELD_MAX
}
