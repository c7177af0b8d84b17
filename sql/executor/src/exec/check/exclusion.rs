//! Finds rows that violate an exclusion constraint.
//!
//! The sort records are the entries that the constraint's index should have. Rows whose `=` columns agree are adjacent there and form a group.
//! Within a group each row is compared with the rows kept so far. A row that conflicts with one is a finding and is not kept, so deleting all
//! reported rows leaves no conflict.
//!
//! With `&&` on one range column, or with one `<>`, the last kept row stands for all: kept ranges are disjoint and sorted, and kept values are
//! equal. Other operators need every kept row. When those fill their share of memory, the rest of the group is put aside for another round.

use std::sync::Arc;

use async_trait::async_trait;
use meridian_storage::Key;

use super::finding::{Damage, Problem};
use super::table::CheckedTable;
use super::{CHECK_STEP_ROWS, Output, Pass, push_record};
use crate::error::{Result, SqlError};
use crate::exec::backfill::sorted::{EntrySorter, SortedEntries};
use crate::exec::context::ExecContext;
use crate::exec::eval::eval_bool;
use crate::exec::scan::layout::{EntryReader, IndexLayout};
use crate::exec::value;
use crate::functions::operators_named;
use crate::plan::expr::{Expr, FunctionRef};
use crate::types::{DataType, Datum};

/// The kept rows of a group take at most this fraction of `work_mem`.
const KEPT_MEMORY_DIVISOR: usize = 4;

/// A row as the constraint sees it.
struct Member {
    /// The constraint's columns, in declared order.
    values: Vec<Datum>,
    row: Key,
}

pub(super) struct ExclusionPass {
    table: Arc<CheckedTable>,
    layout: IndexLayout,
    /// Reads the constraint's columns from an entry, then the primary key.
    reader: EntryReader,
    width: usize,
    /// Positions and types of the `=` columns.
    equal: Vec<(usize, DataType)>,
    /// The other operators, as conditions over the values of two members side by side.
    conditions: Vec<Expr>,
    last_kept_suffices: bool,
    group: Vec<u8>,
    kept: Vec<Member>,
    kept_bytes: usize,
    kept_bytes_max: usize,
    next_round: Option<EntrySorter>,
}

impl ExclusionPass {
    pub fn new(table: &Arc<CheckedTable>, index: u32, cx: &ExecContext<'_>) -> Result<Self> {
        let (descriptor, index) = (table.descriptor(), table.index(index)?);
        let exclusion = index.exclusion.as_ref().ok_or_else(|| SqlError::internal("the index has no exclusion constraint"))?;
        let layout = IndexLayout::new(descriptor, index)?;
        let columns: Vec<u32> = index.keys.iter().chain(&descriptor.primary.keys).map(|key| key.column).collect();
        let reader = layout.reader(descriptor, &columns)?;
        let (width, mut equal, mut conditions, mut last_kept_suffices) = (index.keys.len(), Vec::new(), Vec::new(), true);
        for (at, (symbol, oid)) in exclusion.operators.iter().enumerate() {
            let column = descriptor.column(columns[at]).ok_or_else(|| SqlError::internal("a column of a constraint is gone"))?;
            let ty = column.ty.stored();
            if exclusion.is_equal(at) {
                equal.push((at, ty));
                continue;
            }
            let operator = operators_named(symbol).iter().find(|operator| operator.oid == *oid);
            let operator = operator.ok_or_else(|| SqlError::internal("an operator of a constraint is gone"))?;
            last_kept_suffices = conditions.is_empty() && (symbol == "<>" || symbol == "&&" && ty.is_range());
            let args = vec![Expr::Column { ordinal: at, ty }, Expr::Column { ordinal: width + at, ty }];
            conditions.push(Expr::Call { function: FunctionRef(operator.function), args, ty: DataType::BOOL });
        }
        Ok(ExclusionPass {
            table: table.clone(),
            layout,
            reader,
            width,
            equal,
            conditions,
            last_kept_suffices,
            group: Vec::new(),
            kept: Vec::new(),
            kept_bytes: 0,
            kept_bytes_max: cx.memory.limit / KEPT_MEMORY_DIVISOR,
            next_round: None,
        })
    }

    /// The first kept row that conflicts with `member`.
    fn conflict(&self, member: &Member, cx: &mut ExecContext<'_>) -> Result<Option<Key>> {
        'kept: for kept in &self.kept {
            cx.cancel.check()?;
            let pair = [&kept.values[..], &member.values[..]].concat();
            for condition in &self.conditions {
                if !eval_bool(condition, &pair, &mut cx.eval())? {
                    continue 'kept;
                }
            }
            return Ok(Some(kept.row.clone()));
        }
        Ok(None)
    }

    fn forget_kept(&mut self) {
        self.kept.clear();
        self.kept_bytes = 0;
    }

    /// Takes the next sort record.
    fn take(&mut self, key: &[u8], entry: &[u8], cx: &mut ExecContext<'_>) -> Result<Option<Damage>> {
        let mut values = Vec::with_capacity(self.reader.width);
        self.reader.read(key, entry, &mut values)?;
        let row = self.table.primary.key_of_values(&values.split_off(self.width))?;
        if values.iter().any(Datum::is_null) {
            return Ok(None);
        }
        let mut group = Vec::new();
        self.equal.iter().try_for_each(|(at, ty)| value::encode_key(&values[*at], *ty, false, false, &mut group))?;
        if group != self.group {
            self.group = group;
            self.forget_kept();
        }
        let member = Member { values, row };
        if let Some(kept) = self.conflict(&member, cx)? {
            return Ok(Some(Damage { problem: Problem::Excluded { index: self.layout.id, kept }, row: member.row }));
        }
        if self.last_kept_suffices {
            self.forget_kept();
        }
        if self.kept_bytes > self.kept_bytes_max {
            push_record(self.next_round.get_or_insert_with(|| EntrySorter::new(0, cx)), &[key], &[entry])?;
        } else {
            self.kept_bytes += size_of::<Member>() + value::row_size(&member.values) + member.row.len();
            self.kept.push(member);
        }
        Ok(None)
    }
}

#[async_trait]
impl Pass for ExclusionPass {
    fn read_row(&mut self, _: &Key, row: &mut [Datum], out: Output<'_>, cx: &mut ExecContext<'_>) -> Result<()> {
        if !self.table.prepare_for(&self.layout, row, cx)? {
            return Ok(());
        }
        push_record(out.sorter, &[&self.layout.key(row)?], &[&self.layout.value(row)])
    }

    async fn compare(&mut self, sorted: &mut SortedEntries, found: &mut Vec<Damage>, cx: &mut ExecContext<'_>) -> Result<bool> {
        for _ in 0..CHECK_STEP_ROWS.get() {
            let Some((key, entry)) = sorted.next()? else {
                let Some(next_round) = self.next_round.take() else { return Ok(false) };
                self.forget_kept();
                *sorted = next_round.finish()?;
                return Ok(true);
            };
            found.extend(self.take(&key, &entry, cx)?);
        }
        Ok(true)
    }
}
