//! An INSERT of one row locks its unique keys and parents while it waits for its sequence, if the drawn value is part of none of them.
//!
//! That round waits for no lock and reports no violation. The ordinary stages follow, so errors keep their order.

use crate::catalog::descriptor::Oid;
use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::exec::dml::TableWriter;
use crate::exec::dml::effects::{Driver, RowRules};
use crate::exec::dml::pipeline::LockedKeys;
use crate::exec::eval::eval;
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
        let is_plain = insert.conflict.is_none() && !walk::any_suspends(&values[at + 1..]);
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
        let Some(draw) = RemoteDraw::prepare(self.nextval, self.sequence, cx).await? else { return Ok(None) };
        let (mut source, mut row) = (Vec::with_capacity(values.len()), vec![Datum::Null; writer.reader.width]);
        for (at, (value, ordinal)) in values.iter().zip(ordinals).enumerate() {
            source.push(if at == self.at { Datum::Null } else { eval(value, &[], &mut cx.eval())? });
            row[*ordinal] = source[at].clone();
        }
        let before = cx.txn.status().stats().trips;
        let (grant, locks) = futures::join!(draw.request(), rules.try_lock_new_row(&mut row, locked, cx));
        draw.keep(grant?, cx.txn.status().stats().trips.since(before), cx);
        // The session must not keep the number after an error.
        source[self.at] = subquery::eval_suspending(&values[self.at], &[], cx).await?;
        locks.map(|()| Some(source))
    }
}
