//! Plan fragments: the input of a top-N sort, a DISTINCT or an aggregate runs at the nodes that lead its largest table.
//!
//! ```text
//!   SELECT kind, sum(amount) FROM orders JOIN lines USING (id) GROUP BY kind
//!
//!   gateway     final aggregate ◀── gather
//!   each node                         ▲── partial aggregate ◀── hash join ◀── the ranges of `lines` that it leads
//!                                                                         ◀── the spans of `orders` with the same ids
//!
//!   shape      which plans qualify                          dispatch        sends fragments, and watches them
//!   compile    their stages, as steps without a catalog     gather          runs the stages, and returns their rows
//!   placement  the spans and the node of each fragment      exchange        repartitions rows between two stages
//!   pipeline   the operators of those steps                 outputs         keeps those rows at their producer
//!   worker     runs the fragments of any gateway            index_entries   fragments of an index build
//! ```
//! A fragment reads through a leaf transaction (E1 to E3, `txn/src/coordinator/snapshots/leaf.rs`), and answers with all of its rows or none.
//!
//! **(E4) The gateway runs every fragment that has no complete answer**, in the statement's own transaction. With exchanges it runs the whole plan. That
//! covers lost nodes, spans with own writes, large results and errors, so a client gets the errors that it would get without fragments.

mod compile;
mod dispatch;
mod exchange;
mod gather;
mod index_entries;
mod message;
mod outputs;
mod partial_aggregate;
mod peers;
mod pipeline;
mod placement;
mod shape;
mod worker;

use std::sync::Arc;

use async_trait::async_trait;
use meridian_clock::thresholds::{AUTO_FRAGMENT_ROWS, CORE_FRAGMENT_ROWS, EXCHANGE_FRAGMENTS_MIN, FRAGMENT_ROWS, REMOTE_FRAGMENTS};

use self::compile::{LargeJoins, Role, Source, Strategy};
pub(super) use self::dispatch::Progress;
pub(super) use self::index_entries::{DistributedBuild, MergedEntries, Popped};
use self::placement::Division;
pub use self::worker::FragmentWorker;
use super::batch::RowBatch;
use super::columns::Batch;
use super::{ExecContext, Operator};
use crate::error::Result;
use crate::plan::node::{Node, Plan};
use crate::types::Datum;

/// The setting that allows fragments: `auto`, `on` or `off`.
pub const SETTING: &str = "distsql";

/// Groups must be so many times fewer than the rows of the largest scan.
const REDUCTION_MIN: f64 = 4.0;

/// Makes the body of a `Kv::call` of a message for a [`FragmentWorker`].
pub type FragmentEnvelope = fn(Vec<u8>) -> Vec<u8>;

/// `operator`, or one that first tries to distribute the input of `plan`.
pub(super) fn wrap(plan: &Plan, operator: Box<dyn Operator>) -> Box<dyn Operator> {
    match shape::partitioned_scan(plan) {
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

fn setting<'c>(cx: &'c ExecContext<'_>) -> &'c str {
    cx.session.settings.get(SETTING).map_or("auto", String::as_str)
}

fn has_workers(cx: &ExecContext<'_>) -> bool {
    placement::cores(cx) > 1 || cx.kv.node_count() > REMOTE_FRAGMENTS.get()
}

/// `None`: the plan runs here. Otherwise, whether it is distributed whatever its estimates say.
fn mode(plan: &Plan, cx: &ExecContext<'_>) -> Option<bool> {
    let (setting, rows) = (setting(cx), shape::partitioned_scan(plan)?.rows);
    let is_forced = setting == "on" || setting == "auto" && AUTO_FRAGMENT_ROWS.get() == 0.0;
    let is_reduced = matches!(plan.node, Node::Sort { .. }) || plan.rows * REDUCTION_MIN <= rows;
    let is_large = is_forced || setting == "auto" && rows >= AUTO_FRAGMENT_ROWS.get() && is_reduced;
    let needs_session = cx.state.setting_order.can_change() || cx.state.reentry.is_possible || cx.state.written.large.unused.is_some();
    (is_large && !needs_session && has_workers(cx)).then_some(is_forced)
}

/// The ways to distribute a plan whose largest scan has so many `rows` on so many `nodes`, the best first.
fn strategies(nodes: usize, rows: f64, is_forced: bool, cx: &ExecContext<'_>) -> Vec<Strategy> {
    let cores = ((rows / nodes as f64 / CORE_FRAGMENT_ROWS.get()) as usize).clamp(1, placement::cores(cx));
    let may_exchange = nodes > 1 || cores >= EXCHANGE_FRAGMENTS_MIN.get() || is_forced && cores > 1;
    let candidates = [
        (cores > 1).then_some((cores, LargeJoins::Refused)),
        (nodes > 1).then_some((1, LargeJoins::Refused)),
        may_exchange.then_some((cores, LargeJoins::Exchanged)),
        (is_forced || nodes == 1).then_some((1, LargeJoins::Broadcast)),
    ];
    candidates.into_iter().flatten().map(|(cores, large_joins)| Strategy { nodes, cores, large_joins, is_forced }).collect()
}

/// The operator that replaces that of `plan`.
async fn distribute(plan: &Plan, is_forced: bool, cx: &mut ExecContext<'_>) -> Result<Option<Box<dyn Operator>>> {
    let Some(envelope) = cx.functions.fragment_envelope() else { return Ok(None) };
    let Some(largest) = shape::partitioned_scan(plan).and_then(|scan| Source::of(scan, Role::Partitioned, cx)) else { return Ok(None) };
    let Some(division) = Division::of(&largest.spans, cx).await? else { return Ok(None) };
    for strategy in strategies(division.nodes().len(), largest.plan.rows, is_forced, cx) {
        let Some((compiled, consumer)) = compile::compile(plan, strategy, cx) else { continue };
        let Some(fragments) = placement::place(&compiled, &division, strategy, cx).await? else { continue };
        let gather = gather::run(plan, &compiled, fragments, envelope, cx).await?;
        return gather.map(|gather| pipeline::consumer(consumer, Box::new(gather))).transpose();
    }
    Ok(None)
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
