//! Runs the fragments that gateways send to this node.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::{Rng, heavy};
use meridian_txn::api::{Isolation, Kv};
use parking_lot::Mutex;
use rand::SeedableRng as _;
use tokio::time::Instant;

use super::message::{Answer, Request, RunId, Task};
use super::pipeline::Pipeline;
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
}

/// Answers the messages that a [`FragmentEnvelope`](super::FragmentEnvelope) has wrapped.
pub struct FragmentWorker {
    kv: Arc<dyn Kv>,
    spill: SpillArea,
    running: Mutex<Vec<Weak<Running>>>,
}

impl FragmentWorker {
    /// Fragments read `kv`, and spill to the directory of `spill`.
    pub fn new(kv: Arc<dyn Kv>, spill: SpillArea) -> Self {
        FragmentWorker { kv, spill, running: Mutex::default() }
    }

    /// The answer to a message. It is empty if the message is unknown.
    pub async fn answer(&self, message: &[u8]) -> Vec<u8> {
        let answer = match postcard::from_bytes(message) {
            Ok(Request::Run(id, task)) => postcard::to_stdvec(&self.run(id, *task).await),
            Ok(Request::Heartbeat(id)) => postcard::to_stdvec(&self.visit(id, |running| *running.heard.lock() = Instant::now())),
            Ok(Request::Cancel(id)) => postcard::to_stdvec(&self.visit(id, |running| running.cancel.cancel())),
            Err(error) => Err(error),
        };
        answer.unwrap_or_default()
    }

    /// Cancels the fragments whose gateways are silent. Call it every few seconds.
    pub fn cancel_abandoned(&self) {
        let is_abandoned = |running: &Arc<Running>| running.heard.lock().elapsed() >= ABANDONED_AFTER;
        self.running.lock().iter().filter_map(Weak::upgrade).filter(is_abandoned).for_each(|running| running.cancel.cancel());
    }

    /// Returns whether any fragment has this id.
    fn visit(&self, id: RunId, visit: impl Fn(&Arc<Running>)) -> bool {
        let found: Vec<Arc<Running>> = self.running.lock().iter().filter_map(Weak::upgrade).filter(|running| running.id == id).collect();
        found.iter().for_each(visit);
        !found.is_empty()
    }

    fn admit(&self, id: RunId) -> Option<Arc<Running>> {
        let mut all = self.running.lock();
        all.retain(|running| running.strong_count() > 0);
        let running = (all.len() < RUNNING_MAX)
            .then(|| Arc::new(Running { id, cancel: CancelToken::default(), heard: Mutex::new(Instant::now()) }))?;
        all.push(Arc::downgrade(&running));
        Some(running)
    }

    async fn run(&self, id: RunId, task: Task) -> Option<Answer> {
        let running = self.admit(id)?;
        running.cancel.attach();
        running.cancel.enter().await;
        let outcome = Box::pin(self.execute(task, running.cancel.clone())).await;
        heavy::leave();
        outcome.ok()
    }

    async fn execute(&self, task: Task, cancel: CancelToken) -> Result<Answer> {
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
            cancel,
            memory: MemoryBudget::within(self.kv.memory(), task.work_mem_bytes),
            spill,
            transaction_micros: task.transaction_micros,
            statement_micros: task.statement_micros,
            lock_timeout: None,
            autocommit: false,
            read_only: true,
            pace: Pace::all(Isolation::Serializable),
            state: Default::default(),
        };
        let mut pipeline = Pipeline::open(task.steps, task.spans)?;
        let batches = encode_output(&mut pipeline, task.answer_bytes_max, &mut cx).await?;
        Ok(Answer { batches, reads: cx.txn.leaf_reads()?, figures: pipeline.figures() })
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
