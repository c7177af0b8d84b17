//! From plan to rows.
//!
//! ```text
//!   context        what an execution is lent and what it remembers; hooks to system tables, session functions, the binder
//!   compiled       what follows from a plan alone, derived once
//!   point          statements about one row, which run without operators
//!   batch memory spill                   rows in bulk, limits, rows on disk
//!   monitor        wait events, uses of tables and progress, for the statistics views
//!   settle         what is the same for every row, computed once
//!   setting_order  set_config and SET between the rows of a statement
//!   subquery       expressions with subqueries: the asynchronous driver of the evaluator (`plan::eval`)
//!   columns        rows by column: values by type, expressions and joins over thousands of rows at a time
//!   program        scan programs: filter, projection and partial aggregates as bytes, run at the leaseholder
//!   scan           reading an index: key ranges, points, pages, primary rows
//!   relational     everything between scans and the client: sort, limit, aggregate, window, joins, set operations, CTEs
//!   dml            INSERT, UPDATE, DELETE: constraints, indexes, ON CONFLICT
//!   large_values   values that are stored apart from their rows
//!   fk             foreign keys: checks, actions, deferral
//!   trigger        triggers: firing, the queue of AFTER events, transition tables
//!   sequence       nextval and friends
//!   advisory_locks the locks of a batch of rows, taken together
//!   transaction_id transaction IDs, and the xmin of written rows
//!   view_functions functions that read a system view
//!   routine        calls of users' functions, which the session runs
//!   snapshot       snapshots that sessions share
//!   backfill copy  index building and validation; bulk loading
//!   check          compares tables with their indexes and constraints
//! ```
//! An [`Operator`] is pure state. The plan node that it runs is handed to each `next` together with the context, so a cached plan is never
//! copied, and a portal can be suspended between two calls with nothing borrowed.
//!
//! A statement that writes runs to its end on the first call (PostgreSQL does the same for RETURNING and data-modifying CTEs): its rows are
//! kept, foreign keys are checked, and only then is the first row handed out.

mod advisory_locks;
pub mod backfill;
pub mod batch;
mod check;
pub mod columns;
mod compiled;
pub mod context;
pub mod copy;
pub mod dml;
pub mod fk;
mod fragment;
mod ingest;
mod json_casts;
pub mod large_values;
pub mod memory;
pub mod monitor;
mod point;
pub mod program;
mod read_scope;
pub mod relational;
pub mod routine;
pub mod scan;
pub mod sequence;
pub mod setting_order;
mod settle;
mod shared_log;
mod sizes;
pub mod snapshot;
pub mod spill;
pub mod subquery;
pub mod transaction_id;
pub mod trigger;
mod view_functions;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;
use meridian_txn::api::Isolation;

pub use batch::RowBatch;
pub use compiled::CompiledPlan;
pub use context::{ExecContext, ExecState, ExecutorFunctions, NodeStats, SystemTables, TableExpressions, node_id};
pub use fragment::{FragmentEnvelope, FragmentWorker, SETTING as DISTSQL_SETTING};
pub use memory::MemoryBudget;
pub use relational::system_scan::Asked;
pub use spill::SpillArea;

pub use crate::cancel::CancelToken;
use crate::error::Result;
use crate::plan::node::{Node, Plan};
// Modules that stand above this one, under the names by which all operators use them.
use crate::plan::{eval, walk, weight};
use crate::types::Datum;
use crate::{cancel, value};
use columns::{Batch, Rest};
use dml::reentry::Reentry;
use spill::RowStore;

/// The state of one plan node in one execution.
#[async_trait]
pub(crate) trait Operator: Send {
    /// The next rows of `plan`, which is always the node that this operator was opened for. `None`: no more, ever. Batches may be empty.
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>>;
    /// The same for whoever understands columns: the next rows in whatever form they are there.
    async fn next_batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        Ok(self.next(plan, cx).await?.map(Batch::Rows))
    }
    /// Whether `next` certainly has nothing more, so that nobody goes through everything once more to hear so.
    fn exhausted(&self) -> bool {
        false
    }
    /// A hint of the consumer, before the first `next`: rows whose `column` has none of these values are of no use to it. Such rows may come all the same.
    fn narrow(&mut self, _plan: &Plan, _column: usize, _values: &Arc<[Datum]>) {}
    /// Said at the end, by a recursion that runs `plan` again over another work table. What does not depend on that table may be kept. `false`: the operator has to be
    /// opened again.
    fn begin_again(&mut self, _plan: &Plan) -> bool {
        false
    }
    /// The scan whose rows this operator locks or changes, if it holds none of them.
    fn source_scan(&mut self) -> Option<&mut scan::ScanOperator> {
        None
    }
}

/// An input without rows, so that operators can derive their initial state. It allocates nothing.
impl Default for Box<dyn Operator> {
    fn default() -> Self {
        Box::new(relational::basic::Empty)
    }
}

/// An operator that yields rows or columns, whichever it has at the moment. What one who wants rows has not taken of a batch in columns is kept for him.
#[async_trait]
pub(crate) trait Columnar: Send {
    /// The next rows of `plan` in whatever form they are there. `None`: no more, ever.
    async fn batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>>;
    /// Where the rest of a batch is kept.
    fn rest(&mut self) -> &mut Rest;
    /// [`Operator::exhausted`]
    fn exhausted(&self) -> bool {
        false
    }
    /// [`Operator::narrow`]
    fn narrow(&mut self, _plan: &Plan, _column: usize, _values: &Arc<[Datum]>) {}
    /// [`Operator::begin_again`]
    fn begin_again(&mut self, _plan: &Plan) -> bool {
        false
    }
    /// [`Operator::source_scan`]
    fn source_scan(&mut self) -> Option<&mut scan::ScanOperator> {
        None
    }
}

#[async_trait]
impl<T: Columnar> Operator for T {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if let Some(rows) = self.rest().take() {
            return Ok(Some(rows));
        }
        let batch = self.batch(plan, cx).await?;
        monitor::count_batch(plan, batch.as_ref().map(Batch::len), cx);
        Ok(batch.map(|batch| self.rest().unpack(batch)))
    }

    async fn next_batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        match self.rest().take() {
            Some(rows) => Ok(Some(Batch::Rows(rows))),
            None => self.batch(plan, cx).await.inspect(|batch| monitor::count_batch(plan, batch.as_ref().map(Batch::len), cx)),
        }
    }

    fn exhausted(&self) -> bool {
        Columnar::exhausted(self)
    }

    fn narrow(&mut self, plan: &Plan, column: usize, values: &Arc<[Datum]>) {
        Columnar::narrow(self, plan, column, values);
    }

    fn begin_again(&mut self, plan: &Plan) -> bool {
        Columnar::begin_again(self, plan)
    }

    fn source_scan(&mut self) -> Option<&mut scan::ScanOperator> {
        Columnar::source_scan(self)
    }
}

/// One run of one plan.
pub struct Execution {
    compiled: Arc<CompiledPlan>,
    /// `None`: the run is that of the point plan.
    operators: Option<Box<Operators>>,
    affected: u64,
    done: bool,
}

/// A run by a tree of operators.
struct Operators {
    /// The compiled plan, or a copy with the values of this run.
    plan: Arc<Plan>,
    root: Box<dyn Operator>,
    state: ExecState,
    /// It has been asked for rows.
    begun: bool,
    /// The rows of a statement that writes, once it has run.
    finished: Option<RowStore>,
}

/// Begins to run a plan. Nothing happens until the first `next`.
#[cfg(test)]
pub(crate) fn open(plan: &Arc<Plan>) -> Execution {
    open_with(plan, false)
}

/// Begins to run a plan, keeping figures of every node for `EXPLAIN ANALYZE` if `analyze`.
#[cfg(test)]
pub(crate) fn open_with(plan: &Arc<Plan>, analyze: bool) -> Execution {
    open_compiled(&Arc::new(CompiledPlan::for_operators(plan)), analyze)
}

/// [`open_with`] for a plan that runs many times. Each call of [`Execution::next`] needs a context with a new [`ExecState`].
pub fn open_compiled(compiled: &Arc<CompiledPlan>, analyze: bool) -> Execution {
    let operators = (analyze || compiled.point.is_none()).then(|| Operators::open(compiled, analyze));
    Execution { compiled: compiled.clone(), operators, affected: 0, done: false }
}

impl Execution {
    /// The next rows; `None` at the end. Empty batches are not handed out.
    pub async fn next(&mut self, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if self.done {
            return Ok(None);
        }
        let compiled = &*self.compiled;
        // The locks of a query are there to protect what the client does next.
        cx.reads.unbroken_locks = !compiled.writes();
        let in_use = cx.deferred.triggers.in_use.len();
        let result = match (&mut self.operators, &compiled.point) {
            (Some(operators), _) => {
                operators.begin(compiled, cx);
                std::mem::swap(&mut cx.state, &mut operators.state);
                operators.step(compiled.writes(), cx).await
            }
            (None, Some(point)) => {
                compiled.initialize(&mut cx.state);
                point.run(&compiled.plan, cx).await
            }
            (None, None) => Err(relational::basic::mismatch()),
        };
        cx.deferred.triggers.in_use.truncate(in_use);
        Reentry::end_watch(cx);
        cx.reads.unbroken_locks = false;
        (self.affected, self.done) = (cx.state.affected, true);
        if let Some(operators) = &mut self.operators {
            std::mem::swap(&mut cx.state, &mut operators.state);
            self.done = !matches!(result, Ok(Some(_))) || (operators.finished.is_none() && operators.root.exhausted());
        }
        result
    }

    /// Whether there is certainly nothing more.
    pub fn is_done(&self) -> bool {
        self.done
    }

    /// The state of the operators, which run the plan from now on.
    fn operator_state(&mut self) -> &mut ExecState {
        &mut self.operators.get_or_insert_with(|| Operators::open(&self.compiled, false)).state
    }

    /// The state of a statement that can be a load. With [`ExecState::allow_storage_request`], [`Self::next`] returns an empty batch when it asks.
    pub fn load_state(&mut self) -> Option<&mut ExecState> {
        self.operators.as_mut().filter(|operators| matches!(operators.plan.node, Node::Insert(_))).map(|operators| &mut operators.state)
    }

    /// Declares that other statements may change the settings between its batches.
    pub fn follow_settings(&mut self) {
        // A point plan has one batch.
        if let Some(operators) = &mut self.operators {
            operators.state.setting_order.is_cursor = true;
        }
    }

    /// Declares that the statement is part of a schema change, and fires no trigger.
    pub fn fire_no_triggers(&mut self) {
        self.operator_state().triggers.is_internal = true;
    }

    /// Rows that the statement proper inserted, updated or deleted, for the command tag.
    pub fn affected(&self) -> u64 {
        self.affected
    }
    /// The plan.
    pub fn plan(&self) -> &Arc<Plan> {
        self.operators.as_ref().map_or(&self.compiled.plan, |operators| &operators.plan)
    }
    /// Figures of a node of the plan (by [`node_id`]), when the execution was opened to keep them.
    pub fn stats(&self, node: &Plan) -> Option<NodeStats> {
        self.operators.as_ref()?.state.stats.as_ref()?.get(&node_id(node)).copied()
    }
}

impl Operators {
    fn open(compiled: &CompiledPlan, analyze: bool) -> Box<Self> {
        let mut state = ExecState { stats: analyze.then(Default::default), ..ExecState::default() };
        compiled.initialize(&mut state);
        Box::new(Operators { plan: compiled.plan.clone(), root: open_node(&compiled.plan, analyze), state, begun: false, finished: None })
    }

    /// Does what precedes the first batch, once.
    fn begin(&mut self, compiled: &CompiledPlan, cx: &mut ExecContext<'_>) {
        if std::mem::replace(&mut self.begun, true) {
            return;
        }
        self.state.several_reads = compiled.has_several_reads && cx.pace.isolation == Isolation::ReadCommitted;
        // Figures are kept by nodes of the plan that was opened.
        if compiled.can_settle && self.state.stats.is_none() && !self.state.setting_order.is_cursor {
            self.plan = settle::settled(&self.plan, cx);
        }
    }

    async fn step(&mut self, writes: bool, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if writes && self.finished.is_none() {
            let entered = Reentry::enter(cx)?;
            // It runs to its end, however few rows the client wants to see.
            let asked = std::mem::replace(&mut cx.pace.wanted, u64::MAX);
            let mut store = RowStore::new(self.plan.columns.len(), &cx.memory, &cx.spill);
            while let Some(batch) = self.root.next(&self.plan, cx).await? {
                if !batch.is_empty() {
                    store.push(batch)?;
                }
                if cx.state.has_storage_request() {
                    // A load returns no rows, so `store` is empty.
                    return Ok(Some(RowBatch::new(0)));
                }
                if self.root.exhausted() {
                    break;
                }
            }
            cx.pace.wanted = asked;
            Reentry::end_batches(entered, cx);
            trigger::finish_statement(cx).await?;
            store.rewind()?;
            self.finished = Some(store);
        }
        loop {
            let next = match &mut self.finished {
                Some(store) => store.take_next()?,
                None => {
                    cx.cancel.go_on().await?;
                    self.root.next(&self.plan, cx).await?
                }
            };
            match next {
                Some(batch) if batch.is_empty() => {}
                other => return Ok(other),
            }
        }
    }
}

/// The state for a node and its inputs.
pub(crate) fn open_node(plan: &Plan, analyze: bool) -> Box<dyn Operator> {
    open_operator(plan, analyze, false)
}

/// `single_rows`: each batch must have one row at most.
fn open_operator(plan: &Plan, analyze: bool, single_rows: bool) -> Box<dyn Operator> {
    use relational::*;
    let passes_single_rows = single_rows && row_by_row::passes_rows(plan) || row_by_row::must_interleave(plan);
    let open = |plan: &Plan| open_operator(plan, analyze, passes_single_rows);
    let whole = |plan: &Plan| lock_rows::Paced::input(plan, lock_rows::Takes::All, open(plan));
    let singly = |plan: &Plan| lock_rows::Paced::input(plan, lock_rows::Takes::Singly, open(plan));
    let operator: Box<dyn Operator> = match &plan.node {
        Node::OneRow => Box::new(basic::OneRow::default()),
        Node::Empty => Box::new(basic::Empty),
        Node::Values { rows } => Box::new(basic::Values::new(rows)),
        Node::Scan(scan) => Box::new(scan::ScanOperator::new(scan)),
        Node::SystemScan { filter, .. } => Box::new(system_scan::SystemScan::new(filter.as_ref())),
        Node::FunctionScan { args, .. } => Box::new(sets::FunctionScan::new(args)),
        Node::Filter { input, predicate } => Box::new(basic::Filter::new(open(input), predicate)),
        Node::Project { input, exprs } => Box::new(basic::Project::new(open(input), exprs)),
        Node::ProjectSet { input, exprs } => Box::new(sets::ProjectSet::new(open(input), exprs)),
        Node::Sort { input, .. } if crate::plan::optimize::nearest::page_of(input).is_some() => Box::new(rerank::Rerank::new(whole(input))),
        Node::Sort { input, .. } => Box::new(sort::Sort::new(whole(input))),
        Node::Limit { input, .. } => Box::new(limit::Limit::new(open(input))),
        Node::Distinct { input } => Box::new(distinct::Distinct::new(open(input))),
        Node::DistinctOn { input, .. } => Box::new(distinct::DistinctOn::new(open(input))),
        Node::Aggregate(aggregate) => aggregate::open(whole(&aggregate.input), aggregate),
        Node::Window { input, partition, order, calls } if ranks::are_ranks(partition, order, calls) => {
            Box::new(ranks::Ranks::new(whole(input)))
        }
        Node::Window { input, order, calls, .. } if running::are_running(order, calls) => {
            Box::new(running::RunningWindow::new(whole(input), plan))
        }
        Node::Window { input, calls, .. } if counted_window::have_parameters(calls) => {
            Box::new(counted_window::CountedWindow::new(whole(input)))
        }
        Node::Window { input, .. } => Box::new(window::Window::new(whole(input))),
        Node::HashJoin { left, right, .. } => Box::new(adaptive_join::AdaptiveJoin::new(singly(left), whole(right))),
        Node::MergeJoin { left, right, .. } => Box::new(adaptive_join::AdaptiveJoin::new(singly(left), singly(right))),
        Node::LookupJoin { left, lookup, .. } => Box::new(lookup_join::LookupJoin::new(singly(left), lookup)),
        Node::NestedLoop { left, .. } => Box::new(nested_loop::NestedLoop::new(singly(left), analyze)),
        Node::Append { inputs } => Box::new(basic::Append::new(inputs.iter().map(open).collect())),
        Node::SetOp { left, right, .. } => Box::new(set_op::SetOp::new(whole(left), whole(right))),
        Node::With { body, .. } => Box::new(cte::With::new(open(body))),
        Node::CteScan { .. } => Box::new(cte::CteScan::default()),
        Node::RecursiveUnion { base, .. } => Box::new(cte::RecursiveUnion::new(open(base), analyze)),
        Node::WorkTable { .. } => Box::new(cte::WorkTable::default()),
        Node::LockRows { input, .. } => Box::new(lock_rows::LockRows::new(open(input))),
        Node::Insert(insert) => dml::operator::open(open(&insert.source), dml::insert::InsertDriver::default()),
        Node::Update(update) => dml::operator::open(open(&update.source), dml::update::UpdateDriver::new(update)),
        Node::Delete(delete) => dml::operator::open(open(&delete.source), dml::delete::DeleteDriver::new(delete)),
        Node::Merge(merge) => dml::operator::open(open(&merge.source), dml::merge::MergeDriver::default()),
    };
    let operator = setting_order::wrap(plan, fragment::wrap(plan, dml::page_writes::wrap(plan, operator)));
    let operator = if single_rows && !passes_single_rows { Box::new(row_by_row::RowByRow::new(operator)) } else { operator };
    let operator = if plan.guarantees.is_some() { Box::new(guarantees::Checked::new(operator)) } else { operator };
    if analyze { Box::new(basic::Instrumented::new(operator)) } else { operator }
}
