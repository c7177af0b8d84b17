//! What a statement reserves of the node's memory before it runs, and when it waits for that (`meridian_clock::memory`).

use meridian_clock::heavy;
use meridian_clock::memory::{Admitted, Level};

use crate::error::{Result, SqlError, SqlState};
use crate::exec::monitor::WaitEvent;
use crate::plan::expr::Expr;
use crate::plan::node::{Aggregate, Node, Plan};
use crate::plan::walk;
use crate::session::Session;
use crate::session::database::Database;
use crate::session::isolation::retry::RetryPoint;
use crate::session::plan_cache::Planned;
use crate::types::{DataType, Datum};

/// A statement that needs less reserves nothing.
const RESERVED_BYTES_MIN: usize = 1 << 20;
/// A plan of a lower cost has too few rows for that.
const RESERVING_COST_MIN: f64 = 10.0;
/// The approximate memory of a buffered value, and of a row without its values.
const VALUE_BYTES: usize = 64;
/// An aggregate that collects its input holds it so many times: sorted, as its state, and as its result.
const COLLECTED_COPIES: usize = 4;
/// The rows that a limit is assumed to keep if it is no constant.
const UNKNOWN_LIMIT_ROWS: f64 = 1000.0;
/// How often a statement runs again after the node has run out of memory.
const RETRIES_MAX: u32 = 3;
/// Prepared statements and each cache of plans keep the budget divided by this, whatever the pressure.
const KEPT_PLANS_DIVISOR: usize = 16;

fn row_bytes(plan: &Plan) -> usize {
    (plan.columns.len() + 1) * VALUE_BYTES
}

fn bytes_of(plan: &Plan) -> usize {
    (plan.rows as usize).saturating_mul(row_bytes(plan))
}

/// The rows that a sort with this limit keeps.
fn rows_under(limit: &Expr) -> f64 {
    match limit {
        Expr::Const { value: Datum::Int8(rows), .. } => *rows as f64,
        _ => UNKNOWN_LIMIT_ROWS,
    }
}

/// Whether an aggregate's state grows with its input.
fn collects(aggregate: &Aggregate) -> bool {
    let is_collection = |ty: DataType| ty.element().is_some() || matches!(ty, DataType::JSON | DataType::JSONB | DataType::XML);
    aggregate.calls.iter().any(|call| !call.order.is_empty() || is_collection(call.ty) || call.function.0.name == "string_agg")
}

/// The estimated memory of a plan's operators. `None` if none of them buffers rows.
pub(in crate::session) fn buffered_bytes(root: &Plan) -> Option<usize> {
    let mut total = None;
    walk::any_node(root, &mut |part| {
        let bytes = match &part.node {
            Node::Aggregate(aggregate) if collects(aggregate) => bytes_of(&aggregate.input).saturating_mul(COLLECTED_COPIES),
            Node::Aggregate(aggregate) if aggregate.sorted => 0,
            Node::Sort { limit: Some(limit), .. } => (part.rows.min(rows_under(limit)) as usize).saturating_mul(row_bytes(part)),
            Node::Sort { .. } | Node::Aggregate(_) | Node::Distinct { .. } | Node::Window { .. } => bytes_of(part),
            Node::HashJoin { right, .. } | Node::SetOp { right, .. } => bytes_of(right),
            Node::With { ctes, .. } => ctes.iter().fold(0, |bytes, cte| bytes_of(&cte.plan).saturating_add(bytes)),
            _ => return false,
        };
        total = Some(bytes.saturating_add(total.unwrap_or(0)));
        false
    });
    total
}

impl Database {
    /// Evicts syntax trees and plans, oldest first, if operators would have to spill.
    pub(in crate::session) fn evict_under_pressure(&self) {
        let (is_short, kept_bytes) = (|| self.memory.exceeds(Level::Spill), self.memory.limit() / KEPT_PLANS_DIVISOR);
        while is_short() && self.named_statements.bytes() > kept_bytes && self.named_statements.evict_oldest() {}
        if is_short() {
            self.plans.shrink_to(kept_bytes);
        }
    }
}

impl Session {
    /// Whether a statement needs much memory, or may need some while the node has little.
    pub(in crate::session) fn needs_admission(&self, planned: &Planned) -> bool {
        planned.prepared.plan.cost >= RESERVING_COST_MIN && planned.buffered_bytes().is_some_and(|bytes| bytes >= RESERVED_BYTES_MIN)
            || self.db.memory.exceeds(Level::Queue) && (!planned.light || planned.buffered_bytes().is_some())
    }

    /// Whether the session has no locks and no memory that others may be waiting for.
    fn holds_nothing(&mut self) -> bool {
        self.transaction().is_unused() && self.env.routines.in_use.is_empty() && !self.env.functions.advisory.any()
    }

    /// Reserves the statement's memory. `failures`: how often it has run out of memory.
    pub(in crate::session) async fn admit(&mut self, planned: &Planned, failures: u32) -> Result<Admitted> {
        let memory = self.db.memory.clone();
        let work_mem = self.env.settings.ready().work_mem_bytes;
        let bytes = planned.buffered_bytes().unwrap_or(0).min(work_mem).max(RESERVED_BYTES_MIN);
        self.db.evict_under_pressure();
        if memory.exceeds(Level::Queue) || failures > 0 {
            self.db.routines.clear();
        }
        if !self.holds_nothing() {
            return Ok(memory.admit_now(bytes));
        }
        if let Some(admitted) = (failures == 0).then(|| memory.try_admit(bytes)).flatten() {
            return Ok(admitted);
        }
        let _waiting = self.env.functions.statistics.monitor().waits_for(WaitEvent::MemoryQueue);
        self.cancel.run(memory.admit(bytes, failures)).await
    }

    /// Whether a statement that has run out of memory beside others may release everything, wait, and run again from `point`.
    pub(in crate::session) fn may_wait_for_memory(
        &self,
        point: &RetryPoint,
        error: &SqlError,
        admitted: Option<&Admitted>,
        failures: u32,
    ) -> bool {
        error.code == SqlState::OUT_OF_MEMORY
            && failures < RETRIES_MAX
            && admitted.map_or_else(|| self.db.memory.reserved() > 0 || heavy::figures().busy > 1, |admitted| !admitted.was_alone())
            && point.restarts()
            && self.env.routines.in_use.is_empty()
            && self.can_return_to(point)
    }
}
