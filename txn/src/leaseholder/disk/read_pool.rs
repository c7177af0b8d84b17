//! The threads that load the blocks which evaluations have missed.
//!
//! They do nothing else. A thread of the main runtime's blocking pool also takes turns as a worker, and then keeps allocator pages of every size:
//! several MiB for each thread, outside the memory budget.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use meridian_clock::heavy;
use meridian_storage::Engine;
use meridian_storage::disk_reads::{self, DiskReads};
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;

use super::misses::Miss;

/// Reads that a node has in flight. Further ones wait in a queue.
const THREADS_MAX: usize = 128;
/// Reads that one request has in flight.
const THREADS_PER_LOAD: usize = 32;

/// A runtime without tasks. Its blocking pool has the threads, and ends them when they are idle.
static THREADS: Mutex<Option<Runtime>> = Mutex::new(None);

/// Dropping this waits for the loads in flight, so that the process does not exit in the middle of a read.
#[derive(Debug)]
pub struct DiskReadGuard;

impl Drop for DiskReadGuard {
    fn drop(&mut self) {
        let threads = THREADS.lock().take();
        drop(threads);
    }
}

fn threads() -> std::io::Result<Handle> {
    let mut threads = THREADS.lock();
    let runtime = match &mut *threads {
        Some(runtime) => runtime,
        none => none.insert(Builder::new_current_thread().max_blocking_threads(THREADS_MAX).thread_name("disk-read").build()?),
    };
    Ok(runtime.handle().clone())
}

#[derive(Default)]
pub(in crate::leaseholder) struct ReadPool {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// A load is here once for each thread that may work on it.
    queue: VecDeque<Arc<Load>>,
    threads: usize,
}

/// The misses of one request. It reports when the last thread drops it.
struct Load {
    engine: Arc<dyn Engine>,
    misses: Vec<Miss>,
    next: AtomicUsize,
    reads: Mutex<DiskReads>,
    report: Option<Report>,
}

enum Report {
    Task(oneshot::Sender<DiskReads>),
    Thread(std::sync::mpsc::Sender<DiskReads>),
}

impl ReadPool {
    /// Returns when the blocks are in the cache. Errors are left to the evaluation, which meets them again.
    pub async fn load(self: &Arc<Self>, engine: &Arc<dyn Engine>, misses: Vec<Miss>) {
        let (report, done) = oneshot::channel();
        self.submit(engine, misses, Report::Task(report));
        done.await.unwrap_or_default().add_to_thread();
    }

    /// [`ReadPool::load`] for a caller that cannot await.
    pub(crate) fn load_blocking(self: &Arc<Self>, engine: &Arc<dyn Engine>, misses: Vec<Miss>) {
        let (report, done) = std::sync::mpsc::channel();
        self.submit(engine, misses, Report::Thread(report));
        disk_reads::blocking(|| done.recv()).unwrap_or_default().add_to_thread();
    }

    fn submit(self: &Arc<Self>, engine: &Arc<dyn Engine>, misses: Vec<Miss>, report: Report) {
        let Ok(runtime) = Handle::try_current() else { return };
        let wanted = misses.len().min(THREADS_PER_LOAD);
        let load = Load { engine: engine.clone(), misses, next: AtomicUsize::new(0), reads: Mutex::default(), report: Some(report) };
        let started = {
            let mut state = self.state.lock();
            state.queue.extend(std::iter::repeat_n(Arc::new(load), wanted));
            let started = wanted.min(THREADS_MAX - state.threads);
            state.threads += started;
            started
        };
        let workers: Vec<Worker> = (0..started).map(|_| Worker(Some(self.clone()))).collect();
        let start = move || match threads() {
            Ok(threads) => workers.into_iter().for_each(|worker| drop(threads.spawn_blocking(|| worker.run()))),
            Err(error) => tracing::warn!(%error, "no threads for disk reads: each request reads its blocks itself"),
        };
        if heavy::is_heavy() {
            // A new thread would inherit this one's low priority.
            runtime.spawn(async move { start() });
        } else {
            start();
        }
    }
}

impl std::fmt::Debug for ReadPool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ReadPool({} threads)", self.state.lock().threads)
    }
}

/// One of the pool's counted threads. `None`: it has ended in the ordinary way.
struct Worker(Option<Arc<ReadPool>>);

impl Worker {
    fn run(mut self) {
        while let Some(load) = self.next_load() {
            load.work();
        }
    }

    fn next_load(&mut self) -> Option<Arc<Load>> {
        let mut state = self.0.as_ref()?.state.lock();
        let load = state.queue.pop_front();
        if load.is_none() {
            state.threads -= 1;
            drop(state);
            self.0 = None;
        }
        load
    }
}

impl Drop for Worker {
    /// The runtime is shutting down, or a read has panicked. No request may be left waiting.
    fn drop(&mut self) {
        if let Some(pool) = &self.0 {
            let mut state = pool.state.lock();
            state.threads -= 1;
            state.queue.clear();
        }
    }
}

impl Load {
    fn work(&self) {
        let is_wanted = || !matches!(&self.report, Some(Report::Task(report)) if report.is_closed());
        let ((), reads) = DiskReads::during(|| {
            while let Some(miss) = self.misses.get(self.next.fetch_add(1, Ordering::Relaxed)).filter(|_| is_wanted()) {
                _ = miss.load(&*self.engine);
            }
        });
        let mut sum = self.reads.lock();
        *sum = sum.plus(reads);
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        let reads = *self.reads.get_mut();
        match self.report.take() {
            Some(Report::Task(report)) => _ = report.send(reads),
            Some(Report::Thread(report)) => _ = report.send(reads),
            None => {}
        }
    }
}
