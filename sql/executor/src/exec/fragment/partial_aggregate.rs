//! The first phase of an aggregate: it returns `groups ++ partial states`. When memory is short it returns what it has, and begins again.

use async_trait::async_trait;

use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::columns::Batch;
use crate::exec::relational::group::{GroupSpec, Groups};
use crate::exec::{ExecContext, Operator};
use crate::plan::expr::Expr;
use crate::plan::node::{AggregateCall, AggregatePhase, Plan};

/// Groups may take so much although the joins below have used up the budget.
const GROUP_BYTES_MIN: usize = 1 << 20;

pub(super) struct PartialAggregate {
    /// `None` at the end.
    input: Option<Box<dyn Operator>>,
    input_plan: Box<Plan>,
    groups: Vec<Expr>,
    calls: Vec<AggregateCall>,
}

impl PartialAggregate {
    pub fn new(input: Box<dyn Operator>, input_plan: Box<Plan>, (groups, calls): (Vec<Expr>, Vec<AggregateCall>)) -> Self {
        PartialAggregate { input: Some(input), input_plan, groups, calls }
    }
}

#[async_trait]
impl Operator for PartialAggregate {
    async fn next(&mut self, _: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let Some(mut input) = self.input.take() else { return Ok(None) };
        let spec = GroupSpec::new(&self.groups, &self.calls, AggregatePhase::Complete)?;
        let (mut groups, mut by_words, mut memory) = (Groups::new(spec.groups), None, cx.memory.reservation());
        while let Some(batch) = input.next_batch(&self.input_plan, cx).await? {
            cx.cancel.go_on().await?;
            let bytes = match batch {
                Batch::Columns(columns) if spec.takes_columns() => spec.feed(&columns, &mut groups, &mut by_words, &mut cx.eval())?.0,
                batch => spec.feed_rows(&batch.into_rows(), &mut groups, &mut cx.eval())?,
            };
            if !memory.grow(bytes) && memory.held() > GROUP_BYTES_MIN {
                self.input = Some(input);
                break;
            }
        }
        spec.partial_states(groups).map(Some)
    }
}
