//! Plan fragments: the input of a top-N sort, a DISTINCT or an aggregate runs at the nodes that lead its largest table.
//!
//! ```text
//!   SELECT kind, sum(amount) FROM orders JOIN lines USING (id) GROUP BY kind
//!
//!   gateway     final aggregate ◀── gather
//!   each node                         ▲── partial aggregate ◀── hash join ◀── the ranges of `lines` that it leads
//!                                                                         ◀── the spans of `orders` with the same ids
//!
//!   compile     which plans qualify, as steps that need no catalog     placement   the spans and the node of each fragment
//!   pipeline    the operators of those steps                           exchange    sends fragments, and gathers their rows
//!   message     what travels                                           worker      runs the fragments of any gateway
//! ```
//! A fragment reads through a leaf transaction (E1 to E3, `txn/src/coordinator/leaf.rs`), and answers with all of its rows or none.
//!
//! **(E4) The gateway runs every fragment that has no complete answer**, in the statement's own transaction. That covers lost nodes, spans with own
//! writes, large results and errors, so a client gets the errors that it would get without fragments.

mod compile;
mod exchange;
mod message;
mod partial_aggregate;
mod pipeline;
mod placement;
mod worker;

use std::sync::Arc;

use async_trait::async_trait;
use meridian_clock::thresholds::{AUTO_FRAGMENT_ROWS, FRAGMENT_ROWS, REMOTE_FRAGMENTS};
use meridian_storage::Version;

pub use self::worker::FragmentWorker;
use super::batch::RowBatch;
use super::columns::Batch;
use super::{ExecContext, Operator};
use crate::error::Result;
use crate::plan::node::Plan;
use crate::types::Datum;

/// The setting that allows fragments: `auto`, `on` or `off`.
pub const SETTING: &str = "distsql";

/// Makes the body of a `Kv::call` of a message for a [`FragmentWorker`].
pub type FragmentEnvelope = fn(Vec<u8>) -> Vec<u8>;

/// `operator`, or one that first tries to distribute the input of `plan`.
pub(super) fn wrap(plan: &Plan, operator: Box<dyn Operator>) -> Box<dyn Operator> {
    match compile::partitioned_scan(plan) {
        Some(scan) if scan.rows >= FRAGMENT_ROWS.get() => Box::new(Distributable { operator, is_decided: false }),
        _ => operator,
    }
}

struct Distributable {
    operator: Box<dyn Operator>,
    is_decided: bool,
}

impl Distributable {
    async fn decided(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<&mut Box<dyn Operator>> {
        if !std::mem::replace(&mut self.is_decided, true)
            && let Some(is_forced) = mode(plan, cx)
            && let Some(distributed) = Box::pin(distribute(plan, is_forced, cx)).await?
        {
            self.operator = distributed;
        }
        Ok(&mut self.operator)
    }
}

/// `None`: the plan runs here. Otherwise, whether it is distributed whatever its estimates say.
fn mode(plan: &Plan, cx: &ExecContext<'_>) -> Option<bool> {
    let setting = cx.session.settings.get(SETTING).map_or("auto", String::as_str);
    let is_large = setting == "on" || setting == "auto" && compile::partitioned_scan(plan)?.rows >= AUTO_FRAGMENT_ROWS.get();
    let needs_session = cx.state.setting_order.can_change() || cx.state.reentry.is_possible || cx.state.written.large.unused.is_some();
    let has_workers = || cx.kv.version().allows(Version::LARGE_CLUSTERS) && cx.kv.nodes().len() > REMOTE_FRAGMENTS.get();
    (is_large && !needs_session && has_workers()).then(|| setting == "on" || AUTO_FRAGMENT_ROWS.get() == 0.0)
}

/// The operator that replaces that of `plan`.
async fn distribute(plan: &Plan, is_forced: bool, cx: &mut ExecContext<'_>) -> Result<Option<Box<dyn Operator>>> {
    let Some(envelope) = cx.functions.fragment_envelope() else { return Ok(None) };
    let Some(compiled) = compile::compile(plan, is_forced, cx) else { return Ok(None) };
    let Some(fragments) = placement::place(&compiled, is_forced, cx).await? else { return Ok(None) };
    let gather = exchange::run(plan, &compiled, fragments, envelope, cx).await?;
    pipeline::consumer(compiled.consumer, Box::new(gather)).map(Some)
}

#[async_trait]
impl Operator for Distributable {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        self.decided(plan, cx).await?.next(plan, cx).await
    }

    async fn next_batch(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        self.decided(plan, cx).await?.next_batch(plan, cx).await
    }

    fn exhausted(&self) -> bool {
        self.operator.exhausted()
    }

    fn narrow(&mut self, plan: &Plan, column: usize, values: &Arc<[Datum]>) {
        self.operator.narrow(plan, column, values);
    }

    fn begin_again(&mut self, plan: &Plan) -> bool {
        self.operator.begin_again(plan)
    }
}
