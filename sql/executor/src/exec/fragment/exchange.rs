//! The gateway's side: sends all fragments at once, waits for their answers, and runs those without one itself (E4).

use std::collections::VecDeque;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use meridian_clock::controls::Mechanism;
use meridian_txn::api::{Kv, NodeId};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, timeout};

use super::FragmentEnvelope;
use super::compile::Compiled;
use super::message::{Answer, Figures, Request, RunId, Task};
use super::pipeline::Pipeline;
use super::placement::Fragment;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, kv_error, node_id};
use crate::exec::memory::Reservation;
use crate::exec::program::ScanProgram;
use crate::exec::{Operator, monitor};
use crate::plan::node::{Node, Plan, Scan};

/// The bytes of rows in one answer, and in all answers together.
const ANSWER_BYTES_MAX: usize = 16 << 20;
const ALL_ANSWERS_BYTES_MAX: usize = 64 << 20;
const HEARTBEAT_EVERY: Duration = Duration::from_millis(500);
/// A fragment is lost when its node has not confirmed it for so long.
const LOST_AFTER: Duration = Duration::from_secs(3);
/// How long a statement that has been stopped waits to tell the nodes. The others miss their heartbeats.
const CANCEL_TIMEOUT: Duration = Duration::from_millis(20);

struct Peers<'a> {
    kv: &'a dyn Kv,
    envelope: FragmentEnvelope,
    id: RunId,
}

impl Peers<'_> {
    async fn call<T: DeserializeOwned>(&self, node: NodeId, request: Request) -> Option<T> {
        let body = (self.envelope)(postcard::to_stdvec(&request).ok()?);
        postcard::from_bytes(&self.kv.call(node, body, false).await.ok()?).ok()
    }

    async fn run(&self, node: NodeId, task: Option<Box<Task>>) -> Option<Answer> {
        let request = Request::Run(self.id, task?);
        tokio::select! {
            biased;
            answer = self.call::<Option<Answer>>(node, request) => answer?,
            () = self.until_lost(node) => None,
        }
    }

    async fn until_lost(&self, node: NodeId) {
        let mut confirmed = Instant::now();
        while confirmed.elapsed() < LOST_AFTER {
            sleep(HEARTBEAT_EVERY).await;
            if timeout(LOST_AFTER, self.call(node, Request::Heartbeat(self.id))).await == Ok(Some(true)) {
                confirmed = Instant::now();
            }
        }
    }

    async fn cancel(&self, nodes: &[NodeId]) {
        let calls: Vec<_> = nodes.iter().map(|node| self.call::<bool>(*node, Request::Cancel(self.id))).collect();
        let _ = timeout(CANCEL_TIMEOUT, join_all(calls)).await;
    }
}

fn task(compiled: &Compiled<'_>, fragment: &Fragment, fragments: usize, cx: &ExecContext<'_>) -> Option<Box<Task>> {
    Some(Box::new(Task {
        leaf: fragment.leaf.clone()?,
        steps: compiled.steps.clone(),
        spans: fragment.spans.clone(),
        session: compiled.needs_session.then(|| cx.session.clone()),
        transaction_micros: cx.transaction_micros,
        statement_micros: cx.statement_micros,
        work_mem_bytes: cx.memory.limit,
        spill_bytes_max: cx.spill.limit,
        answer_bytes_max: ANSWER_BYTES_MAX.min(ALL_ANSWERS_BYTES_MAX / fragments),
    }))
}

/// One entry for each fragment.
async fn answers(
    compiled: &Compiled<'_>,
    fragments: &[Fragment],
    envelope: FragmentEnvelope,
    cx: &mut ExecContext<'_>,
) -> Result<Vec<Option<Answer>>> {
    let kv = cx.kv.clone();
    let peers = Peers { kv: &*kv, envelope, id: RunId { gateway: kv.node(), pid: cx.session.backend_pid, started: kv.now().as_raw() } };
    let nodes: Vec<NodeId> = fragments.iter().filter(|fragment| fragment.leaf.is_some()).map(|fragment| fragment.node).collect();
    let runs: Vec<_> = fragments.iter().map(|fragment| peers.run(fragment.node, task(compiled, fragment, fragments.len(), cx))).collect();
    let mut answers = Vec::new();
    let waiting = cx.txn.wait_for_leaves(&nodes, Box::pin(async { answers = join_all(runs).await }));
    let outcome = cx.cancel.run(monitor::reading(cx.functions.monitor(), waiting)).await.and_then(|outcome| outcome.map_err(kv_error));
    if outcome.is_err() {
        peers.cancel(&nodes).await;
    }
    outcome.map(|()| answers)
}

/// Runs the fragments of the input of `plan`.
pub(super) async fn run(
    plan: &Plan,
    compiled: &Compiled<'_>,
    fragments: Vec<Fragment>,
    envelope: FragmentEnvelope,
    cx: &mut ExecContext<'_>,
) -> Result<Gather> {
    let answers = answers(compiled, &fragments, envelope, cx).await?;
    let mut gather =
        Gather { outputs: VecDeque::new(), statistics: Statistics::begin(plan, compiled, cx), memory: cx.memory.reservation() };
    for (fragment, answer) in fragments.into_iter().zip(answers) {
        match answer {
            Some(Answer { batches, reads, figures }) => {
                cx.txn.add_leaf_reads(&reads).map_err(kv_error)?;
                gather.statistics.add(fragment.node, &figures, cx);
                gather.memory.grow(batches.iter().map(Bytes::len).sum());
                gather.outputs.extend(batches.into_iter().map(Output::Received));
            }
            None if fragment.leaf.is_some() && Mechanism::FragmentRetry.is_off() => {}
            None => gather.outputs.push_back(Output::Local(Pipeline::open(compiled.steps.clone(), fragment.spans)?)),
        }
    }
    Ok(gather)
}

enum Output {
    Received(Bytes),
    Local(Pipeline),
}

/// The rows of all fragments, one fragment after the other.
pub(super) struct Gather {
    outputs: VecDeque<Output>,
    statistics: Statistics,
    memory: Reservation,
}

#[async_trait]
impl Operator for Gather {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        while let Some(output) = self.outputs.pop_front() {
            let mut pipeline = match output {
                Output::Local(pipeline) => pipeline,
                Output::Received(bytes) => {
                    let mut batch = RowBatch::new(plan.columns.len());
                    return ScanProgram::decode(&bytes, &mut batch).map(|()| Some(batch));
                }
            };
            if let Some(batch) = pipeline.next(cx).await? {
                self.outputs.push_front(Output::Local(pipeline));
                return Ok(Some(batch));
            }
            self.statistics.add(cx.kv.node(), &pipeline.figures(), cx);
        }
        self.memory.release();
        Ok(None)
    }
}

/// Adds the figures of fragments to `EXPLAIN ANALYZE` and to the statistics of tables.
struct Statistics {
    consumer: usize,
    /// For each of the first steps: its plan node, and its scan if it is one.
    nodes: Vec<(usize, Option<Box<Scan>>)>,
}

impl Statistics {
    fn begin(consumer: &Plan, compiled: &Compiled<'_>, cx: &mut ExecContext<'_>) -> Self {
        let id = |plan: &Plan| cx.state.aliases.get(&node_id(plan)).copied().unwrap_or(node_id(plan));
        let scan = |plan: &Plan| if let Node::Scan(scan) = &plan.node { Some(scan.clone()) } else { None };
        let statistics = Statistics { consumer: id(consumer), nodes: compiled.nodes.iter().map(|plan| (id(plan), scan(plan))).collect() };
        for (id, scan) in &statistics.nodes {
            scan.iter().for_each(|scan| monitor::count_scan(scan, 1, 0, cx));
            cx.state.stats.iter_mut().for_each(|stats| stats.entry(*id).or_default().loops += 1);
        }
        statistics
    }

    fn add(&self, node: NodeId, figures: &[Figures], cx: &mut ExecContext<'_>) {
        for ((id, scan), figures) in self.nodes.iter().zip(figures) {
            scan.iter().for_each(|scan| monitor::count_scan(scan, 0, figures.rows as usize, cx));
            let Some(stats) = cx.state.stats.as_mut().map(|stats| stats.entry(*id).or_default()) else { continue };
            stats.rows += figures.rows;
            stats.micros = stats.micros.max(figures.micros);
            stats.first_micros = stats.micros;
            if let Some(monitor) = cx.functions.monitor().filter(|_| scan.is_some()) {
                monitor.count_fragment(self.consumer, node, figures.rows);
            }
        }
    }
}
