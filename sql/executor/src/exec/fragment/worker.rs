//! Runs the fragments that gateways send to this node.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::{Rng, heavy};
use meridian_txn::Kv;
use meridian_txn::api::{Isolation, ReadOptions};
use parking_lot::Mutex;
use rand::SeedableRng as _;
use tokio::time::Instant;

use super::exchange::{self, Receive};
use super::message::{Answer, Chunk, ChunkId, Destination, Figures, Operation, Request, RunId, Task};
use super::outputs::Outputs;
use super::peers::Peers;
use super::pipeline::{self, Pipeline};
use super::{FragmentEnvelope, index_entries};
use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::batch::BATCH_ROWS;
use crate::exec::relational::lock_rows::Pace;
use crate::exec::{Asked, CancelToken, ExecContext, ExecutorFunctions, MemoryBudget, SpillArea, SystemTables, TableExpressions, value};
use crate::functions::{FunctionDef, NoCatalog, SessionView};
use crate::plan::expr::Expr;
use crate::plan::node::RowChecks;
use crate::types::Datum;

/// The fragments that run on a node at a time. Their gateways run further ones.
const RUNNING_MAX: usize = 64;
/// A fragment ends when its gateway has sent no heartbeat for so long.
const ABANDONED_AFTER: Duration = Duration::from_secs(5);

struct Running {
    id: RunId,
    cancel: CancelToken,
    heard: Mutex<Instant>,
    /// Those of its first step.
    figures: Arc<Mutex<Figures>>,
}

/// Answers the messages that a [`FragmentEnvelope`] has wrapped.
pub struct FragmentWorker {
    kv: Arc<Kv>,
    spill: SpillArea,
    envelope: FragmentEnvelope,
    running: Mutex<Vec<Weak<Running>>>,
    outputs: Outputs,
    scanned_rows: Arc<AtomicU64>,
}

impl FragmentWorker {
    /// Fragments read `kv`, spill to the directory of `spill`, and reach other workers through `envelope`. They add to `scanned_rows`.
    pub fn new(kv: Arc<Kv>, spill: SpillArea, envelope: FragmentEnvelope, scanned_rows: Arc<AtomicU64>) -> Self {
        FragmentWorker { kv, spill, envelope, running: Mutex::default(), outputs: Outputs::default(), scanned_rows }
    }

    /// The answer to a message. It is empty if the message is unknown.
    pub async fn answer(&self, message: &[u8]) -> Vec<u8> {
        let answer = match postcard::from_bytes(message) {
            Ok(Request::Run(id, task)) => postcard::to_stdvec(&self.run(id, *task).await),
            Ok(Request::Heartbeat(id)) => postcard::to_stdvec(&self.visit(id, |running| *running.heard.lock() = Instant::now())),
            Ok(Request::Cancel(id)) => postcard::to_stdvec(&self.cancel(id)),
            Ok(Request::KeepOutputs(id)) => postcard::to_stdvec(&self.keep_outputs(id)),
            Ok(Request::Fetch(id, chunk, bytes)) => postcard::to_stdvec(&self.fetch(id, chunk, bytes).await),
            Err(error) => Err(error),
        };
        answer.unwrap_or_default()
    }

    /// Cancels the fragments whose gateways are silent, and frees their outputs. Call it every few seconds.
    pub fn cancel_abandoned(&self) {
        let is_abandoned = |running: &Arc<Running>| running.heard.lock().elapsed() >= ABANDONED_AFTER;
        self.running.lock().iter().filter_map(Weak::upgrade).filter(is_abandoned).for_each(|running| running.cancel.cancel());
        self.outputs.free_abandoned();
    }

    fn cancel(&self, id: RunId) -> bool {
        let was_running = self.visit(id, |running| running.cancel.cancel());
        self.outputs.free(id);
        was_running
    }

    /// Returns the rows that the run has scanned here.
    fn keep_outputs(&self, id: RunId) -> u64 {
        let mut rows = self.outputs.renew(id);
        self.visit(id, |running| rows += running.figures.lock().rows);
        rows
    }

    async fn fetch(&self, id: RunId, chunk: ChunkId, bytes_max: usize) -> Option<Chunk> {
        // The output may be on the disk.
        heavy::enter().await;
        let chunk = self.outputs.read(id, chunk, bytes_max);
        heavy::leave();
        chunk
    }

    /// Returns whether any fragment has this id.
    fn visit(&self, id: RunId, visit: impl FnMut(&Arc<Running>)) -> bool {
        let found: Vec<Arc<Running>> = self.running.lock().iter().filter_map(Weak::upgrade).filter(|running| running.id == id).collect();
        found.iter().for_each(visit);
        !found.is_empty()
    }

    fn admit(&self, id: RunId, figures: Arc<Mutex<Figures>>) -> Option<Arc<Running>> {
        let mut all = self.running.lock();
        all.retain(|running| running.strong_count() > 0);
        let running = (all.len() < RUNNING_MAX)
            .then(|| Arc::new(Running { id, cancel: CancelToken::default(), heard: Mutex::new(Instant::now()), figures }))?;
        all.push(Arc::downgrade(&running));
        Some(running)
    }

    async fn run(&self, id: RunId, mut task: Task) -> Option<Answer> {
        let peers = Peers { kv: self.kv.clone(), envelope: self.envelope, id };
        let exchanges = task.producers.iter().map(|producers| Receive::new(peers.clone(), producers, task.partition)).collect();
        let is_scan: Vec<bool> = task.steps.iter().map(|step| matches!(step.operation, Operation::Scan(_))).collect();
        let pipeline = Pipeline::open(std::mem::take(&mut task.steps), std::mem::take(&mut task.spans), exchanges).ok()?;
        let running = self.admit(id, pipeline.first_figures())?;
        running.cancel.attach();
        running.cancel.enter().await;
        let outcome = Box::pin(self.execute(task, pipeline, &running)).await;
        heavy::leave();
        let answer = outcome.ok()?;
        let scans = answer.figures.iter().zip(is_scan).filter(|(_, is_scan)| *is_scan);
        self.scanned_rows.fetch_add(scans.map(|(figures, _)| figures.rows).sum(), Ordering::Relaxed);
        Some(answer)
    }

    async fn execute(&self, task: Task, pipeline: Pipeline, running: &Running) -> Result<Answer> {
        let (mut txn, mut spill) = (self.kv.begin_leaf(&task.leaf)?, self.spill.anew());
        spill.limit = task.spill_bytes_max;
        let mut cx = ExecContext {
            txn: txn.as_mut(),
            kv: self.kv.clone(),
            params: Arc::from([]),
            session: task.session.unwrap_or_else(|| Arc::new(value::neutral_session().clone())),
            catalog: Arc::default(),
            lookup: Arc::new(NoCatalog),
            system: Arc::new(NoSession),
            functions: &mut NoSession,
            expressions: Arc::new(NoSession),
            sequences: &mut Default::default(),
            deferred: &mut Default::default(),
            rng: &mut Rng::seed_from_u64(0),
            cancel: running.cancel.clone(),
            memory: MemoryBudget::within(self.kv.memory(), task.work_mem_bytes),
            spill,
            transaction_micros: task.transaction_micros,
            statement_micros: task.statement_micros,
            lock_timeout: None,
            autocommit: false,
            read_only: true,
            pace: Pace::all(Isolation::Serializable),
            reads: ReadOptions::DEFAULT,
            state: Default::default(),
        };
        self.deliver(pipeline, task.destination, running, &mut cx).await
    }

    /// Runs `pipeline` to its end.
    async fn deliver(&self, mut pipeline: Pipeline, to: Destination, running: &Running, cx: &mut ExecContext<'_>) -> Result<Answer> {
        let (mut batches, mut entries) = (Vec::new(), [0; 2]);
        let output = match to {
            Destination::Gateway { bytes_max } => {
                batches = encode_output(&mut pipeline, bytes_max, cx).await?;
                None
            }
            Destination::Exchange { hash, .. } if hash != exchange::hash_fingerprint() => {
                return Err(SqlError::internal("the gateway has another hash function"));
            }
            Destination::Exchange { output, keys, partitions, .. } => {
                Some((output, exchange::produce(&mut pipeline, &pipeline::resolve(keys)?, partitions, cx).await?))
            }
            Destination::Index(index) => {
                let (number, (output, counts)) = (index.output, index_entries::produce(&mut pipeline, *index, cx).await?);
                entries = counts;
                Some((number, output))
            }
        };
        cx.cancel.check()?;
        let answer = Answer { batches, reads: cx.txn.status().leaf_reads()?, figures: pipeline.figures(), entries };
        if let Some((number, output)) = output {
            self.outputs.keep(running.id, number, output, std::mem::take(&mut running.figures.lock().rows));
        }
        Ok(answer)
    }
}

async fn encode_output(pipeline: &mut Pipeline, bytes_max: usize, cx: &mut ExecContext<'_>) -> Result<Vec<Bytes>> {
    let (mut batches, mut memory) = (Vec::new(), cx.memory.reservation());
    while let Some(batch) = pipeline.next(cx).await? {
        for first in (0..batch.len).step_by(BATCH_ROWS) {
            let mut bytes = Vec::new();
            (first..batch.len).take(BATCH_ROWS).for_each(|row| value::encode_spill(batch.row(row), &mut bytes));
            memory.require(bytes.len(), "A fragment")?;
            if memory.held() > bytes_max {
                return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "the rows of a fragment do not fit its answer"));
            }
            batches.push(bytes.into());
        }
    }
    Ok(batches)
}

/// Refuses what only a session can do. No step needs it.
struct NoSession;

fn needs_session<T>() -> Result<T> {
    Err(SqlError::internal("a fragment has no session"))
}

#[async_trait]
impl ExecutorFunctions for NoSession {
    async fn call(&mut self, _: &'static FunctionDef, _: &[Datum]) -> Result<Datum> {
        needs_session()
    }
}

#[async_trait]
impl SystemTables for NoSession {
    async fn rows(&self, _: &'static str, _: &[Asked], _: &Arc<CatalogSnapshot>, _: &SessionView) -> Result<Vec<Vec<Datum>>> {
        needs_session()
    }
}

impl TableExpressions for NoSession {
    fn row_checks(&self, _: &RelationDescriptor) -> Result<Arc<RowChecks>> {
        needs_session()
    }

    fn column_default(&self, _: &RelationDescriptor, _: u32) -> Result<Expr> {
        needs_session()
    }
}
