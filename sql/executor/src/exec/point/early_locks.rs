//! An INSERT of one row locks its unique keys and parents while it waits for its sequence, if the drawn value is part of none of them.
//!
//! That round waits for no lock and reports no violation. The ordinary stages follow, so errors keep their order.

use super::evaluate;
use crate::catalog::descriptor::Oid;
use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::exec::dml::TableWriter;
use crate::exec::dml::effects::{Driver, RowRules};
use crate::exec::dml::pipeline::LockedKeys;
use crate::exec::sequence::RemoteDraw;
use crate::exec::{subquery, walk};
use crate::functions::FunctionDef;
use crate::plan::expr::Expr;
use crate::plan::node::Insert;
use crate::types::Datum;

/// The only value of an INSERT that calls `nextval`.
pub(super) struct DrawnColumn {
    /// Its position among the source's columns.
    at: usize,
    nextval: &'static FunctionDef,
    sequence: Oid,
}

impl DrawnColumn {
    /// `values` compute the source's row. `None`: the locks may depend on the drawn value.
    pub fn of(insert: &Insert, values: &[Expr]) -> Option<Self> {
        let at = values.iter().position(walk::suspends)?;
        let call = match &values[at] {
            Expr::Cast { input, .. } => input,
            call => call,
        };
        let Expr::ExecutorCall { function, args, .. } = call else { return None };
        let [Expr::Const { value: Datum::Oid(sequence), .. }] = &args[..] else { return None };
        let (table, column) = (insert.table.table()?, insert.columns.get(at)?);
        let mut unique_keys = table.indexes.iter().filter(|index| index.unique).chain([&table.primary]).flat_map(|index| &index.keys);
        let is_in_key = unique_keys.any(|key| key.column == *column) || table.foreign_keys.iter().any(|key| key.columns.contains(column));
        let has_derived_keys =
            !insert.checks.generated.is_empty() || !insert.checks.predicates.is_empty() || insert.table.region_key().is_some();
        let is_plain = insert.conflict.is_none()
            && !walk::any_suspends(values[at + 1..].iter().chain(insert.checks.checks.iter().map(|(_, check)| check)));
        (is_plain && !is_in_key && !has_derived_keys).then_some(DrawnColumn { at, nextval: function.0, sequence: *sequence })
    }

    /// Computes `values`, and adds the free unique keys to `locked`. `None`: that saves no trip, and nothing was computed.
    pub async fn row(
        &self,
        (insert, writer, ordinals): (&Insert, &TableWriter, &[usize]),
        values: &[Expr],
        locked: &mut LockedKeys,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<Vec<Datum>>> {
        let rules = RowRules::new(writer, &insert.checks, Driver::WholeInsert);
        if rules.may_leave_keys_to_commit(cx) {
            return Ok(None);
        }
        let Some(draw) = RemoteDraw::of(self.sequence, cx)? else { return Ok(None) };
        let (drawn, mut source) = (&values[self.at], evaluate(&values[..self.at], &[], cx)?);
        source.push(Datum::Null);
        match evaluate(&values[self.at + 1..], &[], cx) {
            Ok(later) => source.extend(later),
            // Values are computed from left to right, so the number is used.
            Err(error) => return subquery::eval_suspending(drawn, &[], cx).await.and(Err(error)),
        }
        let mut row = vec![Datum::Null; writer.reader.width];
        ordinals.iter().zip(&source).for_each(|(ordinal, value)| row[*ordinal] = value.clone());
        draw.check_and_lock(self.nextval, cx).await?;
        let before = cx.txn.status().stats().trips;
        let (grant, outcome) = futures::join!(draw.request(), rules.try_lock_new_row(&mut row, locked, cx));
        locked.early_error = outcome.err();
        draw.keep(grant?, cx.txn.status().stats().trips.since(before), cx);
        source[self.at] = subquery::eval_suspending(drawn, &[], cx).await?;
        Ok(Some(source))
    }
}
