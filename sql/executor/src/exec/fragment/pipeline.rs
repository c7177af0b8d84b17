//! Builds the ordinary operators for the steps of a fragment.
//!
//! An operator takes its parameters from a plan node. So each gets a node of its own, whose inputs are placeholders with the right columns.

use std::sync::Arc;

use async_trait::async_trait;
use meridian_storage::Span;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::compile::group_columns;
use super::exchange::Receive;
use super::message::{Figures, Operation, Step, WireSortKey};
use super::partial_aggregate::PartialAggregate;
use crate::error::{Result, SqlError};
use crate::exec::batch::RowBatch;
use crate::exec::columns::Batch;
use crate::exec::program::wire::{WireExpr, from_wire};
use crate::exec::relational::aggregate;
use crate::exec::relational::basic::{Filter, Project};
use crate::exec::relational::distinct::Distinct;
use crate::exec::relational::hash_join::HashJoin;
use crate::exec::relational::sort::Sort;
use crate::exec::scan::program_scan::ProgramScan;
use crate::exec::{ExecContext, Operator};
use crate::plan::expr::Expr;
use crate::plan::node::{Aggregate, AggregatePhase, Node, OutputColumn, Plan, SortKey};
use crate::types::{DataType, Datum, NO_TYPMOD};

/// A plan that only describes the rows of an input.
pub(super) fn placeholder(types: &[DataType], rows: f64) -> Plan {
    let columns = types.iter().map(|ty| OutputColumn { name: String::new(), ty: *ty, typmod: NO_TYPMOD, origin: None }).collect();
    Plan { node: Node::Empty, columns, rows, cost: 0.0, guarantees: None }
}

/// An operator with its plan node.
struct Counted {
    plan: Plan,
    operator: Box<dyn Operator>,
    figures: Arc<Mutex<Figures>>,
}

impl Counted {
    fn count(&self, began: Instant, rows: Option<usize>) {
        let mut figures = self.figures.lock();
        figures.rows += rows.unwrap_or(0) as u64;
        figures.micros += began.elapsed().as_micros() as u64;
    }
}

#[async_trait]
impl Operator for Counted {
    async fn next(&mut self, _: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        let (began, batch) = (Instant::now(), self.operator.next(&self.plan, cx).await?);
        self.count(began, batch.as_ref().map(|batch| batch.len));
        Ok(batch)
    }

    async fn next_batch(&mut self, _: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        let (began, batch) = (Instant::now(), self.operator.next_batch(&self.plan, cx).await?);
        self.count(began, batch.as_ref().map(Batch::len));
        Ok(batch)
    }
}

/// The operator of the node that combines the rows of all fragments.
pub(super) fn consumer(plan: Plan, input: Box<dyn Operator>) -> Result<Box<dyn Operator>> {
    let operator: Box<dyn Operator> = match &plan.node {
        Node::Sort { .. } => Box::new(Sort::new(input)),
        Node::Distinct { .. } => Box::new(Distinct::new(input)),
        Node::Aggregate(node) => aggregate::open(input, node),
        _ => return Err(malformed()),
    };
    Ok(Box::new(Counted { plan, operator, figures: Arc::default() }))
}

/// An operator, and a placeholder for its rows.
type Input = (Box<dyn Operator>, Box<Plan>);

/// One run of a fragment.
pub(super) struct Pipeline {
    root: Input,
    figures: Vec<Arc<Mutex<Figures>>>,
}

impl Pipeline {
    /// `spans` and `exchanges` have an entry for each step that scans and that receives.
    pub fn open(steps: Vec<Step>, spans: Vec<Vec<Span>>, exchanges: Vec<Receive>) -> Result<Self> {
        let mut exchanges = exchanges.into_iter();
        let (mut stack, mut figures, mut spans) = (Vec::<Input>::new(), Vec::new(), spans.into_iter());
        for Step { operation, types, estimated_rows } in steps {
            let (operator, node): (Box<dyn Operator>, Node) = match operation {
                Operation::Scan(program) => (Box::new(ProgramScan::new(spans.next().ok_or_else(malformed)?, program)), Node::Empty),
                Operation::Receive => (Box::new(exchanges.next().ok_or_else(malformed)?), Node::Empty),
                operation => open_step(operation, &mut stack)?,
            };
            let output = placeholder(&types, estimated_rows);
            let counted = Counted { plan: Plan { node, ..output.clone() }, operator, figures: Arc::default() };
            figures.push(counted.figures.clone());
            stack.push((Box::new(counted), Box::new(output)));
        }
        Ok(Pipeline { root: stack.pop().ok_or_else(malformed)?, figures })
    }

    pub async fn next(&mut self, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        cx.cancel.go_on().await?;
        let wanted = std::mem::replace(&mut cx.pace.wanted, u64::MAX);
        let batch = self.root.0.next(&self.root.1, cx).await;
        cx.pace.wanted = wanted;
        batch
    }

    /// [`Self::next`] in whatever form the rows are there. Only on a worker, where all rows are wanted.
    pub async fn next_batch(&mut self, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        cx.cancel.go_on().await?;
        self.root.0.next_batch(&self.root.1, cx).await
    }

    /// The figures of its first step, while it runs.
    pub(crate) fn first_figures(&self) -> Arc<Mutex<Figures>> {
        self.figures.first().cloned().unwrap_or_default()
    }

    pub fn figures(&self) -> Vec<Figures> {
        self.figures.iter().map(|figures| *figures.lock()).collect()
    }
}

/// The operator of a step whose inputs are on top of `stack`.
fn open_step(operation: Operation, stack: &mut Vec<Input>) -> Result<(Box<dyn Operator>, Node)> {
    let (below, input) = stack.pop().ok_or_else(malformed)?;
    Ok(match operation {
        Operation::Scan(_) | Operation::Receive => return Err(malformed()),
        Operation::Filter(predicate) => {
            let predicate = from_wire(predicate)?;
            (Box::new(Filter::new(below, &predicate)), Node::Filter { input, predicate })
        }
        Operation::Project(exprs) => {
            let exprs = resolve(exprs)?;
            (Box::new(Project::new(below, &exprs)), Node::Project { input, exprs })
        }
        Operation::Join { kind, left_keys, right_keys, residual } => {
            let (probe, left) = stack.pop().ok_or_else(malformed)?;
            let (left_keys, right_keys, residual) = (resolve(left_keys)?, resolve(right_keys)?, residual.map(from_wire).transpose()?);
            (Box::new(HashJoin::new(probe, below)), Node::HashJoin { left, right: input, kind, left_keys, right_keys, residual })
        }
        Operation::Top { keys, rows } => {
            let key = |WireSortKey { expr, descending, nulls_first }| Ok(SortKey { expr: from_wire(expr)?, descending, nulls_first });
            let limit = Some(Expr::Const { value: Datum::Int8(rows), ty: DataType::INT8 });
            (Box::new(Sort::new(below)), Node::Sort { input, keys: keys.into_iter().map(key).collect::<Result<_>>()?, limit })
        }
        Operation::Distinct => (Box::new(Distinct::new(below)), Node::Distinct { input }),
        Operation::PartialAggregate(wire) => (Box::new(PartialAggregate::new(below, input, wire.resolve()?)), Node::Empty),
        Operation::FinalAggregate(wire) => {
            let ((groups, calls), (sets, grouping)) = (wire.resolve()?, Default::default());
            let (groups, phase) = (group_columns(&groups), AggregatePhase::Final);
            let node = Aggregate { input: *input, groups, sets, calls, grouping, sorted: false, phase };
            (aggregate::open(below, &node), Node::Aggregate(Box::new(node)))
        }
    })
}

pub(super) fn resolve(exprs: Vec<WireExpr>) -> Result<Vec<Expr>> {
    exprs.into_iter().map(from_wire).collect()
}

fn malformed() -> SqlError {
    SqlError::internal("the steps of a fragment do not form a tree")
}
