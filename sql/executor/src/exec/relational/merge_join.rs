//! Merge join of two inputs sorted by their keys: right rows of one key are held while left rows of that key pass.
//!
//! Where all rows are wanted and the right side fits into memory, it becomes a table, and left rows go past it in their order (`column_join.rs`): the same rows come out in the
//! same order.

use async_trait::async_trait;

use super::basic::mismatch;
use super::column_join::{Built, ColumnJoin, Join, Read};
use super::hash_join::passes;
use super::sort::{Order, compare_orders};
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::columns::{Batch, Rest, matches};
use crate::exec::context::ExecContext;
use crate::exec::memory::Reservation;
use crate::exec::{Columnar, Operator, subquery, value, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{JoinKind, Node, Plan, SortKey};
use crate::types::Datum;

/// One input, row by row, with its keys.
#[derive(Default)]
struct Cursor {
    operator: Box<dyn Operator>,
    /// What was read before.
    ahead: Read,
    rest: Rest,
    rows: RowBatch,
    keys: RowBatch,
    at: usize,
    done: bool,
}

impl Cursor {
    fn new(operator: Box<dyn Operator>) -> Self {
        Cursor { operator, ..Cursor::default() }
    }

    /// Sees that a row is at hand; answers whether there is one.
    async fn fill(&mut self, plan: &Plan, keys: &[SortKey], cx: &mut ExecContext<'_>) -> Result<bool> {
        while !self.done && self.at >= self.rows.len {
            match self.ahead.next(&mut self.rest, &mut *self.operator, plan, cx).await? {
                None => self.done = true,
                Some(batch) => {
                    let exprs: Vec<&Expr> = keys.iter().map(|k| &k.expr).collect();
                    self.keys = subquery::project(&exprs, walk::any_suspends(exprs.iter().copied()), &batch, cx).await?;
                    self.rows = batch;
                    self.at = 0;
                }
            }
        }
        Ok(!self.done)
    }

    fn key(&self) -> &[Datum] {
        self.keys.row(self.at)
    }

    fn row(&self) -> &[Datum] {
        self.rows.row(self.at)
    }
}

/// State of a `MergeJoin`.
#[derive(Default)]
pub(crate) struct MergeJoin {
    left: Cursor,
    right: Cursor,
    started: bool,
    columns: Option<Box<ColumnJoin>>,
    rest: Rest,
    /// Key of the right rows held, the rows, and which have met a match.
    group_key: Option<Vec<Datum>>,
    group: RowBatch,
    matched: Vec<bool>,
    /// Next row of the group for the left row at hand.
    candidate: usize,
    left_matched: bool,
    reservation: Option<Reservation>,
}

impl MergeJoin {
    /// Over two sorted inputs.
    pub fn new(left: Box<dyn Operator>, right: Box<dyn Operator>) -> Self {
        MergeJoin { left: Cursor::new(left), right: Cursor::new(right), ..MergeJoin::default() }
    }

    /// Gives up the rows held; for FULL the unmatched among them go out.
    fn drop_group(&mut self, kind: JoinKind, left_width: usize, out: &mut RowBatch) {
        if kind == JoinKind::Full {
            for at in (0..self.group.len).filter(|at| !self.matched[*at]) {
                out.push_padded_left(left_width, self.group.row(at));
            }
        }
        self.group_key = None;
        self.group = RowBatch::new(0);
        self.matched.clear();
        self.reservation = None;
    }

    /// Holds all right rows that have the key of the one at hand.
    async fn load_group(&mut self, plan: &Plan, keys: &[SortKey], cx: &mut ExecContext<'_>) -> Result<()> {
        let key = self.right.key().to_vec();
        let mut reservation = cx.memory.reservation();
        self.group = RowBatch::new(plan.columns.len());
        while self.right.fill(plan, keys, cx).await? && value::equal_rows(self.right.key(), &key) {
            reservation.require(value::row_size(self.right.row()), "A merge join's group of equal rows")?;
            self.group.push(self.right.rows.row(self.right.at));
            self.right.at += 1;
        }
        self.matched = vec![false; self.group.len];
        self.group_key = Some(key);
        self.reservation = Some(reservation);
        self.candidate = 0;
        Ok(())
    }

    /// Ends the left row at hand.
    fn finish_left(&mut self, kind: JoinKind, right_width: usize, out: &mut RowBatch) {
        let row = self.left.row();
        match kind {
            JoinKind::Left | JoinKind::Full if !self.left_matched => out.push_padded(row, right_width),
            JoinKind::Semi if self.left_matched => out.push(row),
            JoinKind::Anti if !self.left_matched => out.push(row),
            _ => {}
        }
        self.left.at += 1;
        self.left_matched = false;
        self.candidate = 0;
    }
}

impl MergeJoin {
    /// The next rows, merged one by one.
    async fn merge(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Node::MergeJoin { left, right, kind, left_keys, right_keys, residual } = &plan.node else { return Err(mismatch()) };
        let orders: Vec<Order> = left_keys.iter().map(Order::of).collect();
        let suspends = residual.as_ref().is_some_and(walk::suspends);
        let (left_width, right_width) = (left.columns.len(), right.columns.len());
        let pairs = matches!(kind, JoinKind::Inner | JoinKind::Left | JoinKind::Full);
        let mut out = RowBatch::new(plan.columns.len());
        let mut scratch = Vec::with_capacity(left_width + right_width);
        while !out.is_full() {
            if !self.left.fill(left, left_keys, cx).await? {
                if self.group_key.is_some() {
                    self.drop_group(*kind, left_width, &mut out);
                    continue;
                }
                if *kind == JoinKind::Full && self.right.fill(right, right_keys, cx).await? {
                    out.push_padded_left(left_width, self.right.row());
                    self.right.at += 1;
                    continue;
                }
                break;
            }
            if self.left.key().iter().any(|k| matches!(k, Datum::Null)) {
                self.finish_left(*kind, right_width, &mut out);
                continue;
            }
            if let Some(key) = &self.group_key {
                if !value::equal_rows(key, self.left.key()) {
                    // The left side has moved past the rows held.
                    self.drop_group(*kind, left_width, &mut out);
                    continue;
                }
                while self.candidate < self.group.len && !out.is_full() {
                    let at = self.candidate;
                    self.candidate += 1;
                    if let Some(residual) = residual {
                        scratch.clear();
                        scratch.extend_from_slice(self.left.row());
                        scratch.extend_from_slice(self.group.row(at));
                        if !passes(residual, suspends, &scratch, cx).await? {
                            continue;
                        }
                    }
                    self.left_matched = true;
                    self.matched[at] = true;
                    if pairs {
                        out.push_pair(self.left.row(), self.group.row(at));
                    } else {
                        self.candidate = self.group.len;
                    }
                }
                if self.candidate >= self.group.len {
                    self.finish_left(*kind, right_width, &mut out);
                }
                continue;
            }
            if !self.right.fill(right, right_keys, cx).await? {
                self.finish_left(*kind, right_width, &mut out);
                continue;
            }
            let right_null = self.right.key().iter().any(|k| matches!(k, Datum::Null));
            match compare_orders(&orders, self.left.key(), self.right.key()) {
                std::cmp::Ordering::Equal if !right_null => self.load_group(right, right_keys, cx).await?,
                std::cmp::Ordering::Less => self.finish_left(*kind, right_width, &mut out),
                _ => {
                    if *kind == JoinKind::Full {
                        out.push_padded_left(left_width, self.right.row());
                    }
                    self.right.at += 1;
                }
            }
        }
        Ok((!out.is_empty()).then_some(out))
    }
}

#[async_trait]
impl Columnar for MergeJoin {
    async fn batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let Node::MergeJoin { left, right, kind, left_keys, right_keys, residual } = &plan.node else { return Err(mismatch()) };
        let join = Join {
            kind: *kind,
            left,
            right,
            left_keys: left_keys.iter().map(|key| &key.expr).collect(),
            right_keys: right_keys.iter().map(|key| &key.expr).collect(),
            residual: residual.as_ref(),
        };
        // A consumer that wants only a few rows gets them sooner if neither side is read to its end.
        if !std::mem::replace(&mut self.started, true) && cx.pace.wanted == u64::MAX {
            match ColumnJoin::build(&join, &mut *self.right.operator, matches::Order::Oldest, cx).await? {
                Built::Table(columns) => self.columns = Some(columns),
                Built::Rows(read) => self.right.ahead = read,
            }
        }
        match &mut self.columns {
            Some(columns) => Ok(columns.next(&join, &mut self.left.ahead.batches, &mut *self.left.operator, cx).await?.map(Batch::Columns)),
            None => Ok(self.merge(plan, cx).await?.map(Batch::Rows)),
        }
    }

    fn rest(&mut self) -> &mut Rest {
        &mut self.rest
    }
}
