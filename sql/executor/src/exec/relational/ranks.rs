//! `row_number`, `rank` and `dense_rank` over sorted input. They need no more of a partition than its last row, so that rows go through as they come, in columns.

use std::sync::Arc;

use async_trait::async_trait;

use super::basic::mismatch;
use super::sort::{Order, compare_orders};
use crate::error::Result;
use crate::exec::columns::column::{Column, Kind};
use crate::exec::columns::operand::Operand;
use crate::exec::columns::{Batch, ColumnBatch, Rest, is_plain, operand};
use crate::exec::context::ExecContext;
use crate::exec::{Columnar, Operator, value};
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan, SortKey, WindowCall};
use crate::types::{DataType, Datum};

/// Whether all calls are of this kind. (Blanks at the end of a `char` may make two texts one rank.)
pub(crate) fn are_ranks(partition: &[Expr], order: &[SortKey], calls: &[WindowCall]) -> bool {
    let is_rank = |call: &WindowCall| {
        matches!(call.function.0.name, "row_number" | "rank" | "dense_rank") && call.args.is_empty() && call.filter.is_none()
    };
    let mut keys = partition.iter().chain(order.iter().map(|key| &key.expr));
    calls.iter().all(is_rank) && keys.all(|key| is_plain(key) && key.ty() != DataType::BPCHAR)
}

/// What a row gets.
#[derive(Clone, Copy, Default)]
pub(super) struct Numbers {
    row: i64,
    rank: i64,
    dense: i64,
}

impl Numbers {
    /// Those of the next row, which may be of the same partition and equal in order.
    pub(super) fn next(self, is_within: bool, is_equal: bool) -> Numbers {
        let row = self.row + 1;
        match (is_within, is_equal) {
            (false, _) => Numbers { row: 1, rank: 1, dense: 1 },
            (true, true) => Numbers { row, ..self },
            (true, false) => Numbers { row, rank: row, dense: self.dense + 1 },
        }
    }

    pub(super) fn of(self, function: &str) -> i64 {
        match function {
            "row_number" => self.row,
            "rank" => self.rank,
            _ => self.dense,
        }
    }
}

/// State of a `Window` that gives nothing but ranks.
pub(crate) struct Ranks {
    input: Box<dyn Operator>,
    /// Keys and numbers of the last row.
    last: Option<(Vec<Datum>, Numbers)>,
    rest: Rest,
}

/// Whether a key is the same in two rows.
pub(crate) fn is_same(key: &Operand<'_>, a: usize, b: usize) -> bool {
    match key {
        Operand::Column(column) => column.compare(a, b).is_eq(),
        key => value::equal_rows(&[key.datum(a, a)], &[key.datum(b, b)]),
    }
}

impl Ranks {
    /// Over a sorted input.
    pub fn new(input: Box<dyn Operator>) -> Self {
        Ranks { input, last: None, rest: Rest::default() }
    }

    /// The rows of a batch with their numbers.
    fn number(&mut self, columns: ColumnBatch, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<ColumnBatch> {
        let Node::Window { partition, order, calls, .. } = &plan.node else { return Err(mismatch()) };
        let exprs: Vec<&Expr> = partition.iter().chain(order.iter().map(|key| &key.expr)).collect();
        let lined = columns.lined(exprs.iter().copied());
        let keys = operand::all(&exprs, &mut lined.view(), &mut cx.eval())?;
        let (of_partition, of_order) = keys.split_at(partition.len());
        let keys_of = |row: usize| keys.iter().map(|key| key.datum(row, row)).collect::<Vec<Datum>>();
        let mut numbers: Vec<Numbers> = Vec::with_capacity(columns.len);
        for row in 0..columns.len {
            let next = match (numbers.last(), &self.last) {
                (Some(before), _) => {
                    let is_same = |keys: &[Operand<'_>]| keys.iter().all(|key| is_same(key, row - 1, row));
                    before.next(is_same(of_partition), is_same(of_order))
                }
                (None, Some((before, numbers))) => {
                    let (first, orders) = (keys_of(row), order.iter().map(Order::of).collect::<Vec<_>>());
                    let ((a, x), (b, y)) = (before.split_at(partition.len()), first.split_at(partition.len()));
                    numbers.next(value::equal_rows(a, b), compare_orders(&orders, x, y).is_eq())
                }
                (None, None) => Numbers::default().next(false, false),
            };
            numbers.push(next);
        }
        if let Some(last) = numbers.last() {
            self.last = Some((keys_of(numbers.len() - 1), *last));
        }
        let column = |call: &WindowCall| {
            let values = numbers.iter().map(|numbers| numbers.of(call.function.0.name)).collect();
            Arc::new(Column::of_integers(Kind::Int8, values, Vec::new()))
        };
        let numbered = ColumnBatch::new(columns.len, calls.iter().map(column));
        Ok(columns.beside(numbered))
    }
}

#[async_trait]
impl Columnar for Ranks {
    async fn batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let Node::Window { input, .. } = &plan.node else { return Err(mismatch()) };
        cx.cancel.go_on().await?;
        match self.input.next_batch(input, cx).await? {
            Some(batch) => Ok(Some(Batch::Columns(self.number(batch.into_columns(), plan, cx)?))),
            None => Ok(None),
        }
    }

    fn rest(&mut self) -> &mut Rest {
        &mut self.rest
    }
}
