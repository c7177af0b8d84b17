//! What a look-up join turns to when it has looked up many rows: the whole table, read once and joined in columns.
//!
//! A row that is looked up costs as much as dozens that are read in columns, and how many it would be was an estimate. So before the look-ups come to one in [`ROWS_A_LOOKUP`] of the table's rows,
//! the rest of the left side is joined with all of them, and whatever is right, it costs at most about twice as much. Only a statement that writes nothing does so.
//! A serializable transaction that may write later depends on all that it has read, so it waits until [`ROWS_A_VALIDATED_LOOKUP`].

use std::collections::VecDeque;

use meridian_clock::thresholds::{self, Threshold};
use meridian_txn::api::Isolation;

use super::basic::mismatch;
use super::column_join::{Built, ColumnJoin, Join, Room};
use crate::error::{Result, SqlError};
use crate::exec::columns::matches::Order;
use crate::exec::columns::{Batch, ColumnBatch};
use crate::exec::context::{ExecContext, table_of};
use crate::exec::scan::layout::{IndexLayout, index_of};
use crate::exec::{Operator, open_node, setting_order, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Derived, Extent, IndexRange, Node, OutputColumn, Plan, Scan};
use crate::types::DataType;

/// Rows that are read in columns while one is looked up.
const ROWS_A_LOOKUP: u64 = if cfg!(test) { 4 } else { 32 };
/// The same where the commit validates what was read.
const ROWS_A_VALIDATED_LOOKUP: u64 = 2;
const LOOKUPS_MIN: Threshold<u64> = thresholds::LOOKUPS_MIN.lowered_if(cfg!(test));

/// A look-up join that has turned to the whole table.
pub(crate) struct WholeTable {
    plan: Plan,
    /// What must be equal, over its rows.
    keys: Vec<Expr>,
    join: Box<ColumnJoin>,
    /// Left rows that were read and not looked up.
    ahead: VecDeque<Batch>,
}

/// All of the table that rows are looked up in, with the columns of the key behind those that are wanted; `None`: a look-up is more than an equality.
fn whole(lookup: &Scan, rows: u64) -> Result<Option<(Plan, Vec<Expr>)>> {
    let table = table_of(&lookup.table)?;
    let index = index_of(table, lookup.index)?;
    let layout = IndexLayout::new(table, index)?;
    let [IndexRange { equal, lower: None, upper: None, null_equal, lists_from: None, elsewhere: false }] = &lookup.ranges[..] else {
        return Ok(None);
    };
    let is_plain = null_equal.is_empty()
        && !equal.is_empty()
        && equal.len() <= layout.keys.len()
        && index.predicate.is_none()
        && !layout.computed
        && layout.terms.is_empty()
        && lookup.table.divided().is_none()
        && lookup.lock.is_none()
        && lookup.limit.is_none()
        && lookup.aggregate.is_none()
        && lookup.search.is_none()
        && matches!(lookup.extent, Extent::Whole);
    if !is_plain {
        return Ok(None);
    }
    let (mut columns, mut keys) = (lookup.columns.clone(), Vec::with_capacity(equal.len()));
    for (part, bound) in layout.keys.iter().zip(equal) {
        let ordinal = columns.iter().position(|column| *column == part.column).unwrap_or(columns.len());
        if ordinal == columns.len() {
            columns.push(part.column);
        }
        let key = part.compared(Expr::Column { ordinal, ty: part.ty });
        if !have_one_form(key.ty(), bound.ty()) {
            return Ok(None);
        }
        keys.push(key);
    }
    let missing = || SqlError::internal("a table has no such column");
    let output = |id: &u32| {
        let found = table.column(*id);
        found
            .map(|column| OutputColumn { name: column.name.clone(), ty: column.ty, typmod: column.typmod, origin: None })
            .ok_or_else(missing)
    };
    let output = columns.iter().map(output).collect::<Result<Vec<_>>>()?;
    let scan = Scan {
        index: table.primary.id,
        ranges: Vec::new(),
        reverse: false,
        columns,
        fetch_primary: false,
        derived: Derived::default(),
        ..lookup.clone()
    };
    Ok(Some((Plan { node: Node::Scan(Box::new(scan)), columns: output, rows: rows as f64, cost: 0.0, guarantees: None }, keys)))
}

/// Whether a join can compare values of these types as they are. An index key may convert its bound, and a join does not.
fn have_one_form(a: DataType, b: DataType) -> bool {
    let both = |types: &[DataType]| types.contains(&a) && types.contains(&b);
    a == b || both(&[DataType::INT2, DataType::INT4, DataType::INT8]) || both(&[DataType::TEXT, DataType::VARCHAR, DataType::NAME])
}

fn join<'p>(plan: &'p Plan, right: &'p Plan, keys: &'p [Expr]) -> Result<Join<'p>> {
    let Node::LookupJoin { left, kind, lookup, residual } = &plan.node else { return Err(mismatch()) };
    Ok(Join {
        kind: *kind,
        left,
        right,
        left_keys: lookup.ranges.iter().flat_map(|range| &range.equal).collect(),
        right_keys: keys.iter().collect(),
        residual: residual.as_ref(),
    })
}

impl WholeTable {
    /// Whether so many look-ups are enough.
    pub fn is_due(lookup: &Scan, looked_up: u64, cx: &ExecContext<'_>) -> bool {
        let rows = cx.catalog.expected_rows(lookup.table.id).unwrap_or(0);
        let is_validated = cx.pace.isolation == Isolation::Serializable && !cx.autocommit && !cx.read_only;
        let enough =
            rows > 0 && looked_up >= (rows / if is_validated { ROWS_A_VALIDATED_LOOKUP } else { ROWS_A_LOOKUP }).max(LOOKUPS_MIN.get());
        enough && cx.state.only_reads
    }

    /// Whether the table and the left side may be read further than the consumer asks, without a visible effect.
    pub(super) fn may_read_ahead(left: &Plan, lookup: &Scan, cx: &ExecContext<'_>) -> bool {
        let follows_settings = cx.state.setting_order.is_interleaved
            || cx.state.setting_order.is_cursor && lookup.filter.iter().any(|filter| walk::any(filter, &mut setting_order::reads_setting));
        cx.pace.wanted == u64::MAX || !follows_settings && !super::adaptive_join::is_affected_by_reading_ahead(left, false)
    }

    /// Reads the table of a look-up join; `None`: it has to go on as it is.
    pub async fn read(plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Self>> {
        let Node::LookupJoin { lookup, .. } = &plan.node else { return Err(mismatch()) };
        let rows = cx.catalog.expected_rows(lookup.table.id).unwrap_or(0);
        let Some((right, keys)) = whole(lookup, rows)? else { return Ok(None) };
        let mut operator = open_node(&right, false);
        // The left side is large by now, whatever the plan says of it, and however few rows the table's filter lets through.
        let built = ColumnJoin::build_large(&join(plan, &right, &keys)?, &mut *operator, Order::Oldest, Room::Budget, cx).await;
        match built {
            Ok(Built::Table(join)) => Ok(Some(WholeTable { plan: right, keys, join, ahead: VecDeque::new() })),
            Ok(Built::Rows(_)) => Ok(None),
            // The filter has failed on a row that the lookups may never meet.
            Err(error) if error.code.as_str().starts_with("22") => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Takes left rows that come before those which the left side has yet to give.
    pub(crate) fn begin_with(&mut self, left: Batch) {
        self.ahead.push_back(left);
    }

    /// The next rows of the join; `None` at the end.
    pub async fn next(&mut self, plan: &Plan, left: &mut dyn Operator, cx: &mut ExecContext<'_>) -> Result<Option<ColumnBatch>> {
        let join = join(plan, &self.plan, &self.keys)?;
        let mut batch = self.join.next(&join, &mut self.ahead, left, cx).await?;
        if let Some(batch) = &mut batch {
            // Without the key, if nobody else wants it.
            batch.slots.truncate(plan.columns.len());
        }
        Ok(batch)
    }
}
