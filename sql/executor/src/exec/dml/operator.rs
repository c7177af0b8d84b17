//! The operator of INSERT, UPDATE, DELETE and MERGE. It chooses between batches and [`super::row_by_row`], and computes RETURNING.

use std::collections::VecDeque;

use async_trait::async_trait;
use smallvec::SmallVec;

use super::row_by_row::Running;
use super::row_writer::is_view;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::ExecContext;
use crate::exec::relational::basic::mismatch;
use crate::exec::scan::ScanOperator;
use crate::exec::{Operator, sequence, subquery, walk};
use crate::plan::expr::Expr;
use crate::plan::node::{Derived, MergeClause, Node, Plan};

/// Writes the rows of one kind of statement in batches.
pub(in crate::exec) trait BatchDriver: Send + 'static {
    /// Writes the next rows of `source`, and returns what RETURNING sees of them.
    fn write_next(
        &mut self,
        source: &mut Source,
        plan: &Plan,
        cx: &mut ExecContext<'_>,
    ) -> impl Future<Output = Result<Option<RowBatch>>> + Send;

    /// Whether it may have taken rows from the source that it has not written yet.
    fn holds_rows(&self) -> bool;
}

/// What all four nodes have. `returning` is empty if the statement has no such clause.
pub(super) struct Parts<'p> {
    pub source: &'p Plan,
    pub returning: SmallVec<[&'p Expr; 4]>,
    pub derived: &'p Derived,
}

impl<'p> Parts<'p> {
    pub fn of(plan: &'p Plan) -> Result<Self> {
        let listed = |returning: &'p Option<Vec<Expr>>| returning.iter().flatten().collect();
        let (source, returning, derived) = match &plan.node {
            Node::Insert(node) => (&node.source, listed(&node.returning), &node.derived),
            Node::Update(node) => (&node.source, listed(&node.returning), &node.derived),
            Node::Delete(node) => (&node.source, listed(&node.returning), &node.derived),
            Node::Merge(node) => {
                (&node.source, MergeClause::returning(&node.clauses).into_iter().flatten().map(|r| &r.1).collect(), &node.derived)
            }
            _ => return Err(mismatch()),
        };
        Ok(Parts { source, returning, derived })
    }
}

/// The input of a [`BatchDriver`].
pub(in crate::exec) struct Source {
    pub operator: Box<dyn Operator>,
    /// RETURNING must see the sequences as each row left them.
    pub has_single_rows: bool,
    waiting: VecDeque<RowBatch>,
}

impl Source {
    pub async fn next(&mut self, source: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        while self.waiting.is_empty() {
            match self.operator.next(source, cx).await? {
                Some(batch) if self.has_single_rows => self.waiting.extend(batch.rows().map(RowBatch::of_row)),
                whole => return Ok(whole),
            }
        }
        Ok(self.waiting.pop_front())
    }
}

struct WriteOperator<D> {
    source: Source,
    batches: D,
    by_row: Option<Box<Running>>,
}

pub(in crate::exec) fn open(source: Box<dyn Operator>, batches: impl BatchDriver) -> Box<dyn Operator> {
    Box::new(WriteOperator { source: Source { operator: source, has_single_rows: false, waiting: VecDeque::new() }, batches, by_row: None })
}

#[async_trait]
impl<D: BatchDriver> Operator for WriteOperator<D> {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if cx.state.reentry.is_possible || matches!(&plan.node, Node::Merge(merge) if is_view(&merge.table)) {
            return Running::next_of(&mut self.by_row, &mut *self.source.operator, plan, cx).await;
        }
        let returning = Parts::of(plan)?.returning;
        self.source.has_single_rows = sequence::is_used_in(returning.iter().copied());
        match self.batches.write_next(&mut self.source, plan, cx).await? {
            Some(_) if returning.is_empty() => Ok(Some(RowBatch::new(0))),
            Some(rows) => subquery::project(&returning, walk::any_suspends(returning.iter().copied()), &rows, cx).await.map(Some),
            None => Ok(None),
        }
    }

    /// A statement that writes row by row has its statement triggers to fire, even if the source has no more rows.
    fn exhausted(&self) -> bool {
        self.by_row.is_none() && self.source.waiting.is_empty() && !self.batches.holds_rows() && self.source.operator.exhausted()
    }

    fn source_scan(&mut self) -> Option<&mut ScanOperator> {
        self.source.operator.source_scan().filter(|_| self.source.waiting.is_empty() && !self.batches.holds_rows())
    }
}
