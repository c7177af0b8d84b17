//! Admission control: while the node's processors are overloaded, new transactions queue by priority, and open ones go first.
//!
//! A transaction that waits for a processor holds its locks and its memory longer, so more transactions at once finish fewer. The signal of overload is the
//! scheduling delay: how long a task that yields waits for its next turn. Transactions that wait for a client, a lock or another region do not raise it.
//!
//! [`AdmissionControl::run`] admits one batch in each of its turns. The batch grows after a short delay and halves after a long one. An admitted transaction
//! holds no permit, and a batch is never empty, so the queue cannot take part in a deadlock.
//!
//! An admitted statement runs on the controller's thread first, so a single long one delays the controller. That is no overload while another thread is idle.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::error::{Result, SqlError, SqlState};
use crate::exec::monitor::WaitEvent;
use crate::session::Session;

/// The setting with a session's priority.
pub(in crate::session) const PRIORITY_SETTING: &str = "default_transaction_quality_of_service";
/// Its values, the most urgent first.
pub(in crate::session) const PRIORITIES: [&str; 3] = ["critical", "regular", "background"];

/// A longer scheduling delay means overload.
const DELAY_TARGET: Duration = Duration::from_millis(2);
/// How often the delay is measured while nothing is queued.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);
/// After this time another thread takes the controller's turn, because its own may be blocked in a sync.
const YIELD_MAX: Duration = Duration::from_millis(10);
/// For so long after [`Load::Uneven`], a batch has at least one transaction for each thread.
const UNEVEN_HOLD: Duration = Duration::from_millis(100);
/// A transaction that has waited this long is refused.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// The queue of one node's new transactions. It admits all of them at once unless [`Self::run`] is running.
#[derive(Debug, Default)]
pub struct AdmissionControl {
    /// Mirrors whether `queues` is `Some`, for readers that take no lock.
    overloaded: AtomicBool,
    /// The waiters of each priority, while the node is overloaded.
    queues: Mutex<Option<[VecDeque<oneshot::Sender<()>>; PRIORITIES.len()]>>,
    waits: AtomicU64,
    refusals: AtomicU64,
}

impl AdmissionControl {
    /// Transactions that have waited in the queue.
    pub fn waits(&self) -> u64 {
        self.waits.load(Ordering::Relaxed)
    }

    /// Transactions that were refused after the longest wait.
    pub fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }

    /// Transactions in the queue now.
    pub fn queued(&self) -> u64 {
        self.queues.lock().iter().flatten().flatten().filter(|waiter| !waiter.is_closed()).count() as u64
    }

    /// Detects overload and paces admissions. Never returns.
    pub async fn run(&self) {
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            // One long delay may be the kernel's.
            if measure_load().await == Load::High && measure_load().await == Load::High {
                self.pace().await;
            }
        }
    }

    /// Queues new transactions until the queue is empty and the delay is short.
    async fn pace(&self) {
        let _queueing = self.start_queueing();
        let threads = Handle::current().metrics().num_workers();
        let (mut batch, mut uneven_until) = (1, Instant::now());
        loop {
            let (load, now) = (measure_load().await, Instant::now());
            if load == Load::Uneven {
                uneven_until = now + UNEVEN_HOLD;
            }
            let least = if now < uneven_until { threads } else { 1 };
            batch = least.max(if load == Load::High { batch / 2 } else { batch + 1 });
            let admitted = self.admit(batch);
            if admitted == 0 && load != Load::High {
                return;
            }
            batch = batch.min(admitted + 1);
        }
    }

    fn start_queueing(&self) -> Queueing<'_> {
        *self.queues.lock() = Some(Default::default());
        self.overloaded.store(true, Ordering::Relaxed);
        Queueing(self)
    }

    /// Wakes up to `batch` waiters, by priority and then in order of arrival. Returns how many.
    fn admit(&self, batch: usize) -> usize {
        let mut queues = self.queues.lock();
        let waiters = queues.iter_mut().flatten().flat_map(|queue| std::iter::from_fn(|| queue.pop_front()));
        waiters.filter_map(|waiter| waiter.send(()).ok()).take(batch).count()
    }

    /// `priority`: an index of [`PRIORITIES`].
    async fn wait(&self, priority: usize) -> Result<()> {
        let (waiter, admitted) = oneshot::channel();
        match self.queues.lock().as_mut().and_then(|queues| queues.get_mut(priority)) {
            Some(queue) => {
                // Bounds a starved queue, whose waiters leave by timeout.
                while queue.front().is_some_and(oneshot::Sender::is_closed) {
                    queue.pop_front();
                }
                queue.push_back(waiter);
            }
            None => return Ok(()),
        }
        self.waits.fetch_add(1, Ordering::Relaxed);
        tokio::time::timeout(WAIT_MAX, admitted).await.map(drop).map_err(|_| {
            self.refusals.fetch_add(1, Ordering::Relaxed);
            SqlError::new(SqlState::INSUFFICIENT_RESOURCES, "the node is overloaded")
                .detail(format!("The transaction waited {} seconds for admission, and has not begun.", WAIT_MAX.as_secs()))
                .hint("Try again later, or at another node.")
        })
    }
}

/// Ends the queueing when it is dropped, which admits every waiter.
struct Queueing<'a>(&'a AdmissionControl);

impl Drop for Queueing<'_> {
    fn drop(&mut self) {
        self.0.overloaded.store(false, Ordering::Relaxed);
        *self.0.queues.lock() = None;
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Load {
    /// The scheduling delay is short.
    Low,
    /// It is long on this thread, and another thread is idle.
    Uneven,
    /// It is long, and all threads are busy.
    High,
}

/// Lets the thread's other tasks run, and measures how long that takes.
async fn measure_load() -> Load {
    let began = Instant::now();
    let _ = tokio::time::timeout(YIELD_MAX, tokio::task::yield_now()).await;
    if began.elapsed() <= DELAY_TARGET {
        return Load::Low;
    }
    let runtime = Handle::current().metrics();
    // The count is odd while a worker is parked.
    let is_idle = |worker| runtime.worker_park_unpark_count(worker) % 2 == 1;
    if (0..runtime.num_workers()).any(is_idle) { Load::Uneven } else { Load::High }
}

impl Session {
    /// Waits for admission if the node is overloaded and this statement begins a transaction.
    ///
    /// # Errors
    /// `53000` after [`WAIT_MAX`]; `57014` if the statement is cancelled or times out first.
    pub(in crate::session) async fn await_admission(&mut self) -> Result<()> {
        let begins = self.begins_implicit();
        if !begins || !self.db.admission.overloaded.load(Ordering::Relaxed) {
            return Ok(());
        }
        let setting = self.env.settings.get(PRIORITY_SETTING).unwrap_or_default();
        let priority = PRIORITIES.iter().position(|name| *name == setting).unwrap_or(1);
        let _waiting = self.env.functions.statistics.monitor().waits_for(WaitEvent::AdmissionQueue);
        Box::pin(self.cancel.run(self.db.admission.wait(priority))).await?
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn waiters_are_admitted_by_priority_then_by_arrival_and_a_starved_one_is_refused() {
        let control = AdmissionControl::default();
        let _queueing = control.start_queueing();
        let mut waiters = [2, 1, 1, 0, 1].map(|priority| Box::pin(control.wait(priority)));
        assert!(waiters.iter_mut().all(|waiter| waiter.now_or_never().is_none()));
        let [background, cancelled, first, critical, mut second] = waiters;
        drop(cancelled);
        assert_eq!((control.queued(), control.admit(2)), (4, 2));
        assert!(critical.await.is_ok() && first.await.is_ok() && (&mut second).now_or_never().is_none());
        assert_eq!(control.admit(1), 1);
        assert!(second.await.is_ok());
        assert_eq!(background.await.unwrap_err().code, SqlState::INSUFFICIENT_RESOURCES);
        assert_eq!((control.waits(), control.refusals(), control.queued()), (5, 1, 0));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn long_statements_are_not_admitted_one_at_a_time() {
        let (control, running) = (Arc::new(AdmissionControl::default()), Arc::new(AtomicU64::new(0)));
        let pacing = control.clone();
        let statement = move |admitted: oneshot::Receiver<()>| {
            let running = running.clone();
            tokio::spawn(async move {
                admitted.await.unwrap();
                let others = running.fetch_add(1, Ordering::Relaxed);
                std::thread::sleep(DELAY_TARGET * 2);
                running.fetch_sub(1, Ordering::Relaxed);
                others
            })
        };
        let mut pace = Box::pin(async move { pacing.pace().await });
        assert!((&mut pace).now_or_never().is_none());
        let (waiters, admissions): (VecDeque<_>, Vec<_>) = (0..200).map(|_| oneshot::channel()).unzip();
        control.queues.lock().as_mut().unwrap()[1] = waiters;
        let statements: Vec<_> = admissions.into_iter().map(statement).collect();
        tokio::spawn(pace);
        let others = futures::future::try_join_all(statements).await.unwrap();
        assert!(others.iter().filter(|others| **others > 0).count() >= 50, "{others:?}");
    }

    #[tokio::test]
    async fn transactions_queue_only_while_tasks_wait_for_the_thread() {
        let control = Arc::new(AdmissionControl::default());
        assert!(control.wait(1).now_or_never().is_some());
        let running = control.clone();
        tokio::spawn(async move { running.run().await });
        let until_overloaded_is = async |expected: bool| {
            while control.overloaded.load(Ordering::Relaxed) != expected {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        let work = || async {
            loop {
                std::thread::sleep(DELAY_TARGET * 2);
                tokio::task::yield_now().await;
            }
        };
        let load = [tokio::spawn(work()), tokio::spawn(work()), tokio::spawn(work())];
        let queued_and_admitted = async {
            while control.waits() == 0 {
                until_overloaded_is(true).await;
                control.wait(2).await.unwrap();
            }
        };
        tokio::time::timeout(Duration::from_secs(60), queued_and_admitted).await.unwrap();
        load.iter().for_each(|task| task.abort());
        tokio::time::timeout(Duration::from_secs(60), until_overloaded_is(false)).await.unwrap();
    }
}
