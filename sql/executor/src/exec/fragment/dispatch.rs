//! The gateway sends fragments, watches their nodes, and keeps their outputs alive.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use meridian_txn::api::NodeId;
use tokio::time::{Instant, sleep, timeout};

use super::FragmentEnvelope;
use super::message::{Answer, Destination, Request, RunId, Step, Task};
use super::peers::{LOST_AFTER, Peers};
use super::placement::Fragment;
use crate::error::Result;
use crate::exec::context::{ExecContext, kv_error};
use crate::exec::monitor;

const HEARTBEAT_EVERY: Duration = Duration::from_millis(500);
/// How long a statement waits to tell the nodes that a run is over. The others miss their heartbeats.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(20);

/// Gets the rows that the fragments of a run have scanned so far.
pub(in crate::exec) type Progress<'a> = &'a mut (dyn FnMut(u64) + Send);

/// The task of a fragment that reads no exchange. `None`: only the statement's own transaction can read its spans.
pub(super) fn task(
    steps: &[Step],
    fragment: &Fragment,
    destination: Destination,
    needs_session: bool,
    cx: &ExecContext<'_>,
) -> Option<Task> {
    Some(Task {
        leaf: fragment.leaf.clone()?,
        steps: steps.to_vec(),
        spans: fragment.spans.clone(),
        producers: Vec::new(),
        partition: 0,
        destination,
        session: needs_session.then(|| cx.session.clone()),
        transaction_micros: cx.transaction_micros,
        statement_micros: cx.statement_micros,
        work_mem_bytes: cx.memory.limit,
        spill_bytes_max: cx.spill.limit,
    })
}

/// All fragments of one run of an operator or of an index build.
pub(super) struct Run {
    pub peers: Peers,
    /// The nodes that have got a task, and those of them that keep an output.
    nodes: BTreeSet<NodeId>,
    holders: BTreeSet<NodeId>,
    kept_alive: Instant,
}

impl Run {
    pub fn begin(envelope: FragmentEnvelope, cx: &ExecContext<'_>) -> Self {
        let id = RunId { gateway: cx.kv.node(), pid: cx.session.backend_pid, started: cx.kv.now().as_raw() };
        Run {
            peers: Peers { kv: cx.kv.clone(), envelope, id },
            nodes: BTreeSet::new(),
            holders: BTreeSet::new(),
            kept_alive: Instant::now(),
        }
    }

    /// Runs tasks at the same time, and returns one entry for each. An error releases the run.
    pub async fn execute(
        &mut self,
        tasks: Vec<(NodeId, Option<Task>)>,
        progress: Progress<'_>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Vec<Option<Answer>>> {
        let sent = || tasks.iter().filter_map(|(node, task)| Some((*node, task.as_ref()?)));
        let nodes: Vec<NodeId> = sent().map(|(node, _)| node).collect();
        self.nodes.extend(&nodes);
        self.holders.extend(sent().filter(|(_, task)| !matches!(task.destination, Destination::Gateway { .. })).map(|(node, _)| node));
        let (run, mut answers) = (&*self, Vec::new());
        let runs: Vec<_> = tasks.into_iter().map(|(node, task)| run.run(node, task)).collect();
        let work = async {
            tokio::select! {
                biased;
                all = join_all(runs) => answers = all,
                () = run.watch_outputs(progress), if !run.holders.is_empty() => {}
            }
        };
        let waiting = cx.txn.routing().wait_for_leaves(&nodes, Box::pin(work));
        let outcome = cx.cancel.run(monitor::reading(cx.functions.monitor(), waiting)).await.and_then(|outcome| outcome.map_err(kv_error));
        if outcome.is_err() {
            self.release().await;
        }
        outcome.map(|()| answers)
    }

    async fn run(&self, node: NodeId, task: Option<Task>) -> Option<Answer> {
        let request = Request::Run(self.peers.id, Box::new(task?));
        tokio::select! {
            biased;
            answer = self.peers.call::<Option<Answer>>(node, request) => answer?,
            () = self.until_lost(node) => None,
        }
    }

    async fn until_lost(&self, node: NodeId) {
        let mut confirmed = Instant::now();
        while confirmed.elapsed() < LOST_AFTER {
            sleep(HEARTBEAT_EVERY).await;
            if timeout(LOST_AFTER, self.peers.call(node, Request::Heartbeat(self.peers.id))).await == Ok(Some(true)) {
                confirmed = Instant::now();
            }
        }
    }

    /// It never ends.
    async fn watch_outputs(&self, progress: Progress<'_>) {
        loop {
            sleep(HEARTBEAT_EVERY).await;
            progress(self.renew_outputs().await);
        }
    }

    /// Returns the rows that the nodes have scanned.
    async fn renew_outputs(&self) -> u64 {
        let renew = |node: &NodeId| timeout(HEARTBEAT_EVERY, self.peers.call::<u64>(*node, Request::KeepOutputs(self.peers.id)));
        join_all(self.holders.iter().map(renew).collect::<Vec<_>>()).await.into_iter().flatten().flatten().sum()
    }

    /// Call while the gateway reads outputs.
    pub(crate) async fn keep_outputs(&mut self) {
        if self.kept_alive.elapsed() >= LOST_AFTER {
            self.renew_outputs().await;
            self.kept_alive = Instant::now();
        }
    }

    /// Stops the fragments, and frees their outputs.
    pub async fn release(&self) {
        let calls: Vec<_> = self.nodes.iter().map(|node| self.peers.call::<bool>(*node, Request::Cancel(self.peers.id))).collect();
        let _ = timeout(RELEASE_TIMEOUT, join_all(calls)).await;
    }
}
