//! Joins of inputs that come in columns: what all of them do as long as the right side fits into memory. Nested loops are joins without keys here.
//!
//! The right side is read first and becomes a table by key (`columns/matches.rs`); left rows go past it as they come, so that the order of the left side is that of the
//! join. Where the right side is too large, what was read of it is given back, and the join goes on as it would have begun.

use std::collections::VecDeque;

use meridian_clock::thresholds::{self, Threshold};

use crate::error::Result;
use crate::exec::Operator;
use crate::exec::batch::RowBatch;
use crate::exec::columns::keys::Keys;
use crate::exec::columns::matches::{Building, Matches, Order, Probe, Wanted};
use crate::exec::columns::{Batch, ColumnBatch, Rest, is_plain, operand};
use crate::exec::context::ExecContext;
use crate::exec::memory::Reservation;
use crate::exec::scan::bound::KEYS_MAX;
use crate::plan::expr::Expr;
use crate::plan::node::{JoinKind, Plan};
use crate::types::Datum;

const COLUMN_JOIN_ROWS: Threshold<usize> = thresholds::COLUMN_JOIN_ROWS.lowered_if(cfg!(test));
const COLUMN_LOOP_ROWS: Threshold<usize> = thresholds::COLUMN_LOOP_ROWS.lowered_if(cfg!(test));

/// A join, as far as it does not change while it runs.
pub struct Join<'p> {
    /// Which kind.
    pub kind: JoinKind,
    /// The side that is read row after row.
    pub left: &'p Plan,
    /// The side that is kept.
    pub right: &'p Plan,
    /// What must be equal, on the left.
    pub left_keys: Vec<&'p Expr>,
    /// The same on the right.
    pub right_keys: Vec<&'p Expr>,
    /// What else must hold, over `left ++ right`.
    pub residual: Option<&'p Expr>,
}

impl Join<'_> {
    /// The keys, if the join can be done in columns.
    fn keys(&self) -> Option<Keys> {
        let mut exprs = self.left_keys.iter().chain(&self.right_keys).copied().chain(self.residual);
        if self.kind == JoinKind::Full || !exprs.all(is_plain) {
            return None;
        }
        Keys::of_join(self.right_keys.iter().map(|key| key.ty()))
    }

    /// Whether a column of the right side is looked at once the table is there.
    fn needs(&self, ordinal: usize) -> bool {
        let column = self.left.columns.len() + ordinal;
        !matches!(self.kind, JoinKind::Semi | JoinKind::Anti)
            || self.residual.is_some_and(|residual| operand::ordinals(residual).contains(&column))
    }
}

/// A join under way.
pub(crate) struct ColumnJoin {
    table: Matches,
    probe: Option<Probe>,
    /// Values of the first key on the right, if there are few rows and it is a column; whoever tells them takes them.
    pub keys: Option<Vec<Datum>>,
    _reservation: Reservation,
}

/// What a right side does that does not fit into memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Room {
    /// It is given back.
    Budget,
    /// It is taken all the same.
    Needed,
}

/// What has come of reading the right side.
pub(crate) enum Built {
    /// It is there.
    Table(Box<ColumnJoin>),
    /// The join has to be done row by row.
    Rows(Read),
}

/// The part of an input that was read before it was clear that the join cannot use columns.
#[derive(Debug, Default)]
pub(crate) struct Read {
    /// Its first rows.
    pub batches: VecDeque<Batch>,
    /// These are all rows of the input.
    pub is_all: bool,
}

impl Read {
    /// The next rows of the input: those that were read, and then those of its `operator`. `rest` keeps what is left of a batch in columns.
    pub async fn next(
        &mut self,
        rest: &mut Rest,
        operator: &mut dyn Operator,
        plan: &Plan,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<RowBatch>> {
        match rest.take().or_else(|| self.batches.pop_front().map(|batch| rest.unpack(batch))) {
            None if !self.is_all => operator.next(plan, cx).await,
            rows => Ok(rows),
        }
    }
}

impl ColumnJoin {
    /// Reads the right side.
    pub async fn build(join: &Join<'_>, right: &mut dyn Operator, order: Order, cx: &mut ExecContext<'_>) -> Result<Built> {
        let least = if join.right_keys.is_empty() { COLUMN_LOOP_ROWS.get() } else { COLUMN_JOIN_ROWS.get() };
        let many_left = join.left.rows >= least as f64;
        Self::build_from(join, right, order, (if many_left { 0 } else { least }, Room::Budget), cx).await
    }

    /// The same for a part of large inputs, however few its rows are.
    pub(crate) async fn build_large(
        join: &Join<'_>,
        right: &mut dyn Operator,
        order: Order,
        room: Room,
        cx: &mut ExecContext<'_>,
    ) -> Result<Built> {
        Self::build_from(join, right, order, (0, room), cx).await
    }

    /// Reads the right side if it has at least so many rows.
    async fn build_from(
        join: &Join<'_>,
        right: &mut dyn Operator,
        order: Order,
        (least, room): (usize, Room),
        cx: &mut ExecContext<'_>,
    ) -> Result<Built> {
        let Some(keys) = join.keys() else { return Ok(Built::Rows(Read::default())) };
        let mut reservation = cx.memory.reservation();
        let (mut building, mut few, mut rows) = (Building::new(keys, order), VecDeque::new(), 0);
        let mut first_keys = Some(Vec::new());
        while let Some(batch) = right.next_batch(join.right, cx).await? {
            cx.cancel.go_on().await?;
            rows += batch.len();
            if batch.is_empty() {
                continue;
            }
            few.push_back(batch);
            if rows < least {
                continue;
            }
            while let Some(batch) = few.pop_front() {
                let batch = batch.into_columns();
                first_keys = first_keys.and_then(|keys| with_keys(keys, join, &batch));
                if !add(join, &mut building, batch, &mut reservation, cx)? && room == Room::Budget {
                    let batches = building.into_batches().into_iter().map(Batch::Columns).chain(few).collect();
                    return Ok(Built::Rows(Read { batches, is_all: false }));
                }
            }
        }
        if !few.is_empty() {
            return Ok(Built::Rows(Read { batches: few, is_all: true }));
        }
        let table = building.finish(join.right.columns.len(), |ordinal| join.needs(ordinal))?;
        Ok(Built::Table(Box::new(ColumnJoin { table, probe: None, keys: first_keys, _reservation: reservation })))
    }

    /// The next rows; `None` at the end. `ahead`: left rows that were read before.
    pub async fn next(
        &mut self,
        join: &Join<'_>,
        ahead: &mut VecDeque<Batch>,
        left: &mut dyn Operator,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<ColumnBatch>> {
        // Without rows on the right, an inner or semi join has no result.
        if self.table.is_empty() && matches!(join.kind, JoinKind::Inner | JoinKind::Semi) {
            return Ok(None);
        }
        let wanted = Wanted { kind: join.kind, residual: join.residual };
        loop {
            cx.cancel.go_on().await?;
            if let Some(probe) = &mut self.probe {
                let rows = probe.next(&self.table, &wanted, &mut cx.eval())?;
                if probe.is_done() {
                    self.probe = None;
                }
                if !rows.is_empty() {
                    return Ok(Some(rows));
                }
                continue;
            }
            let batch = match ahead.pop_front() {
                Some(batch) => batch,
                None => match left.next_batch(join.left, cx).await? {
                    Some(batch) => batch,
                    None => return Ok(None),
                },
            };
            if !batch.is_empty() {
                let batch = batch.into_columns();
                let lined = batch.lined(join.left_keys.iter().copied());
                let by = operand::all(&join.left_keys, &mut lined.view(), &mut cx.eval())?;
                self.probe = Some(self.table.probe(batch, &by));
            }
        }
    }
}

/// The values of the first key in a batch beside those before; `None`: there are too many.
fn with_keys(mut keys: Vec<Datum>, join: &Join<'_>, batch: &ColumnBatch) -> Option<Vec<Datum>> {
    let Expr::Column { ordinal, .. } = join.right_keys.first()? else { return None };
    if keys.len() + batch.len > KEYS_MAX {
        return None;
    }
    let slot = batch.slots.get(*ordinal)?;
    keys.extend((0..batch.len).map(|row| slot.datum(row)).filter(|key| !key.is_null()));
    Some(keys)
}

/// Adds right rows; answers whether there is room for more.
fn add(
    join: &Join<'_>,
    building: &mut Building,
    batch: ColumnBatch,
    reservation: &mut Reservation,
    cx: &mut ExecContext<'_>,
) -> Result<bool> {
    let (lined, size, before) = (batch.lined(join.right_keys.iter().copied()), batch.size(), building.bytes());
    let by = operand::all(&join.right_keys, &mut lined.view(), &mut cx.eval())?;
    building.add(batch, &by);
    Ok(reservation.grow(size + building.bytes() - before))
}
