//! A join in columns whose right side does not fit into memory: both sides are split by hash of the key over files, and each pair of parts is joined by itself
//! (`column_join.rs`), split again if its right side is still too large.
//!
//! Rows go to disk as their columns have them, and come back as rows.

use std::collections::VecDeque;

use async_trait::async_trait;

use super::column_join::{Built, ColumnJoin, Join, Room};
use super::partition::Partitions;
use crate::error::Result;
use crate::exec::columns::matches::Order;
use crate::exec::columns::{Batch, ColumnBatch, operand};
use crate::exec::context::ExecContext;
use crate::exec::spill::SpillReader;
use crate::exec::{Operator, RowBatch, value};
use crate::plan::expr::Expr;
use crate::plan::node::Plan;
use crate::types::Datum;

/// Splits of splits. A part that is still too large mostly has rows of one key.
const LEVELS_MAX: u32 = 3;

/// The rows of a part.
struct Part(Option<SpillReader>);

#[async_trait]
impl Operator for Part {
    async fn next(&mut self, _: &Plan, _: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        self.0.as_mut().map_or(Ok(None), SpillReader::next)
    }
}

/// Parts that belong together, and how often their rows have been split.
struct Pair {
    left: Option<SpillReader>,
    right: Option<SpillReader>,
    level: u32,
}

/// Such a join under way.
pub(crate) struct SplitJoin {
    pairs: Vec<Pair>,
    running: Option<(Box<ColumnJoin>, Part)>,
    /// The left and right parts that splitting cannot make fit. The caller joins them in blocks.
    pub oversized: Vec<(SpillReader, SpillReader)>,
}

/// Puts rows with their parts.
fn split(parts: &mut Partitions, keys: &[&Expr], batch: &ColumnBatch, cx: &mut ExecContext<'_>) -> Result<()> {
    let lined = batch.lined(keys.iter().copied());
    let by = operand::all(keys, &mut lined.view(), &mut cx.eval())?;
    let mut key: Vec<Datum> = Vec::with_capacity(by.len());
    for row in 0..batch.len {
        key.clear();
        key.extend(by.iter().map(|key| key.datum(row, row)));
        parts.push_with(value::hash_row(&key, u64::from(parts.level - 1)), |frame| batch.encode_row(row, frame))?;
    }
    Ok(())
}

/// Splits all rows of one side.
async fn split_side(
    plan: &Plan,
    keys: &[&Expr],
    ahead: &mut VecDeque<Batch>,
    side: &mut dyn Operator,
    level: u32,
    cx: &mut ExecContext<'_>,
) -> Result<Partitions> {
    let mut parts = Partitions::new(plan.columns.len(), level, &cx.spill);
    loop {
        cx.cancel.go_on().await?;
        let batch = match ahead.pop_front() {
            Some(batch) => Some(batch),
            None => side.next_batch(plan, cx).await?,
        };
        let Some(batch) = batch else { return Ok(parts) };
        if !batch.is_empty() {
            split(&mut parts, keys, &batch.into_columns(), cx)?;
        }
    }
}

impl SplitJoin {
    /// Splits both sides, of which some rows may have been read before.
    pub async fn new(
        join: &Join<'_>,
        (left_ahead, left): (&mut VecDeque<Batch>, &mut dyn Operator),
        (right_ahead, right): (&mut VecDeque<Batch>, &mut dyn Operator),
        cx: &mut ExecContext<'_>,
    ) -> Result<Self> {
        let mut split = SplitJoin { pairs: Vec::new(), running: None, oversized: Vec::new() };
        split.add(join, (left_ahead, left), (right_ahead, right), 1, cx).await?;
        Ok(split)
    }

    async fn add(
        &mut self,
        join: &Join<'_>,
        (left_ahead, left): (&mut VecDeque<Batch>, &mut dyn Operator),
        (right_ahead, right): (&mut VecDeque<Batch>, &mut dyn Operator),
        level: u32,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let right = split_side(join.right, &join.right_keys, right_ahead, right, level, cx).await?.finish()?;
        let left = split_side(join.left, &join.left_keys, left_ahead, left, level, cx).await?.finish()?;
        // No kind of join that comes here yields rows of the right side alone.
        let pairs = left.into_iter().zip(right).filter(|(left, _)| left.is_some());
        self.pairs.extend(pairs.map(|(left, right)| Pair { left, right, level }));
        Ok(())
    }

    /// The next rows; `None` at the end.
    pub async fn next(&mut self, join: &Join<'_>, cx: &mut ExecContext<'_>) -> Result<Option<ColumnBatch>> {
        loop {
            if let Some((table, left)) = &mut self.running {
                match table.next(join, &mut VecDeque::new(), left, cx).await? {
                    Some(rows) => return Ok(Some(rows)),
                    None => self.running = None,
                }
            }
            let Some(Pair { left, right, level }) = self.pairs.pop() else { return Ok(None) };
            let room = if right.as_ref().is_none_or(SpillReader::is_one_batch) { Room::Needed } else { Room::Budget };
            let (mut left, mut right) = (Part(left), Part(right));
            match ColumnJoin::build_large(join, &mut right, Order::Newest, room, cx).await? {
                Built::Table(table) => self.running = Some((table, left)),
                Built::Rows(_) if level >= LEVELS_MAX => self.oversized.extend(left.0.zip(right.0)),
                Built::Rows(mut read) => {
                    Box::pin(self.add(join, (&mut VecDeque::new(), &mut left), (&mut read.batches, &mut right), level + 1, cx)).await?;
                }
            }
        }
    }
}
