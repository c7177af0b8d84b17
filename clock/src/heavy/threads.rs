//! The threads for heavy work.
//!
//! There are as many as there are tasks that compute, up to a limit. Tasks that wait need none. Work that finds no thread stands in a queue, in which
//! each task is at most once. A thread may lower its priority and never raise it again, so these threads do nothing else in their lives.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::runtime::Handle;

/// Threads for heavy work at most: far more than processors, so that the kernel shares these between all who compute.
pub const THREADS_MAX: usize = 256;
/// Each thread owns a stack and partly filled pages, which the heap does not count. So there is at most one for so many bytes of the heap's limit.
const HEAP_BYTES_PER_THREAD: usize = 16 << 20;
/// The threads that may run however small that limit is.
const THREADS_MIN: usize = 16;
/// A thread without work ends after this time.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// Their priority, as `nice` counts: a third of the share of a light thread that wants the same processor. With much less, a heavy statement stands still on a
/// machine that has other work, too, and with it those who wait for what it has locked.
const NICENESS: libc::c_int = 5;

/// What a thread can run: one turn of a task.
pub(super) trait Work: Send + Sync {
    fn run(self: Arc<Self>);
}

struct Threads {
    runtime: Handle,
    stack_bytes: usize,
    queue: Mutex<Queue>,
    /// Told when a thread ends.
    gone: Condvar,
    /// Length of the queue.
    waiting: AtomicUsize,
    entered: AtomicU64,
}

#[derive(Default)]
struct Queue {
    work: VecDeque<Arc<dyn Work>>,
    idle: usize,
    /// The idle threads that no task has woken yet. The last one gets the next work, so surplus threads time out and release their memory.
    sleeping: Vec<Arc<Condvar>>,
    threads: usize,
    /// The process ends: so do the threads.
    ends: bool,
}

static THREADS: OnceLock<Threads> = OnceLock::new();

/// What the threads are at.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    /// Threads that compute.
    pub busy: usize,
    /// Tasks that would compute if there were more threads.
    pub waiting: usize,
    /// Times that a task has entered.
    pub entered: u64,
}

/// From now on the process has threads for heavy work, with stacks of `stack_bytes`. Called once, within the runtime whose tasks they run.
///
/// # Errors
/// No thread can be made.
pub fn start(stack_bytes: usize) -> std::io::Result<()> {
    let threads = Threads {
        runtime: Handle::current(),
        stack_bytes,
        queue: Mutex::default(),
        gone: Condvar::new(),
        waiting: AtomicUsize::new(0),
        entered: AtomicU64::new(0),
    };
    if THREADS.set(threads).is_err() {
        return Ok(());
    }
    let Some(threads) = THREADS.get() else { return Ok(()) };
    // The first one never ends, so that all work is done even where the system allows no further thread.
    threads.queue.lock().threads += 1;
    threads.spawn()
}

/// Has the threads end, and waits for that, `limit` at most: what they are at is of no use any more. A process is gone with its last thread only, and these have to wait for
/// a processor on a busy machine; until then nobody else can open its store.
pub fn end(limit: Duration) {
    let Some(threads) = THREADS.get() else { return };
    let mut queue = threads.queue.lock();
    queue.ends = true;
    queue.work.clear();
    queue.sleeping.drain(..).for_each(|thread| _ = thread.notify_one());
    let deadline = std::time::Instant::now() + limit;
    while queue.threads > 0 && !threads.gone.wait_until(&mut queue, deadline).timed_out() {}
}

pub(super) fn are_there() -> bool {
    THREADS.get().is_some()
}

/// Whether there is work without a thread.
pub(super) fn is_crowded() -> bool {
    THREADS.get().is_some_and(|threads| threads.waiting.load(Ordering::Relaxed) > 0)
}

/// What the threads are at; nothing where there are none.
pub fn figures() -> Figures {
    let Some(threads) = THREADS.get() else { return Figures::default() };
    let queue = threads.queue.lock();
    Figures { busy: queue.threads - queue.idle, waiting: queue.work.len(), entered: threads.entered.load(Ordering::Relaxed) }
}

/// Gives work to the next thread that is free. `enters`: it comes from a light one.
pub(super) fn push(work: Arc<dyn Work>, enters: bool) {
    let Some(threads) = THREADS.get() else { return };
    if enters {
        threads.entered.fetch_add(1, Ordering::Relaxed);
    }
    let mut queue = threads.queue.lock();
    queue.work.push_back(work);
    let allowed = (crate::memory::heap::limit() / HEAP_BYTES_PER_THREAD).clamp(THREADS_MIN, THREADS_MAX);
    let lacks = queue.work.len() > queue.idle && queue.threads < allowed;
    if lacks {
        queue.threads += 1;
    }
    threads.note(&queue);
    // A thread that is waking up takes this work. Waking a second one would make the two alternate from then on.
    let waking = queue.idle - queue.sleeping.len();
    let sleeping = if lacks || queue.work.len() <= waking { None } else { queue.sleeping.pop() };
    drop(queue);
    if let Some(thread) = sleeping {
        thread.notify_one();
    } else if lacks && let Err(error) = threads.spawn() {
        threads.queue.lock().threads -= 1;
        tracing::warn!(%error, "no further thread for heavy statements: they take turns on those that there are");
    }
}

/// What is only to be freed.
struct Unwanted<T>(Mutex<Option<T>>);

impl<T: Send> Work for Unwanted<T> {
    fn run(self: Arc<Self>) {
        let unwanted = self.0.lock().take();
        drop(unwanted);
    }
}

/// Frees `value` on a thread of its own: for what is large, or is given up under a lock.
pub fn free<T: Send + 'static>(value: T) {
    if are_there() {
        push(Arc::new(Unwanted(Mutex::new(Some(value)))), false);
    }
}

impl Threads {
    /// Work counts as waiting if no idle thread is about to take it.
    fn note(&self, queue: &Queue) {
        self.waiting.store(queue.work.len().saturating_sub(queue.idle), Ordering::Relaxed);
    }

    /// A thread, which is counted already.
    fn spawn(&'static self) -> std::io::Result<()> {
        std::thread::Builder::new().name("heavy".into()).stack_size(self.stack_bytes).spawn(|| self.serve()).map(|_| ())
    }

    fn serve(&self) {
        lower_priority();
        crate::polls::this_thread_is_nobody_elses();
        let _runtime = self.runtime.enter();
        let wake = Arc::new(Condvar::new());
        let mut queue = self.queue.lock();
        loop {
            if queue.ends {
                queue.threads -= 1;
                self.gone.notify_all();
                return;
            }
            if let Some(work) = queue.work.pop_front() {
                self.note(&queue);
                drop(queue);
                if catch_unwind(AssertUnwindSafe(|| work.run())).is_err() {
                    tracing::error!("freeing something panicked");
                }
                queue = self.queue.lock();
                continue;
            }
            queue.idle += 1;
            queue.sleeping.push(wake.clone());
            let waited = wake.wait_for(&mut queue, IDLE_MAX);
            queue.sleeping.retain(|other| !Arc::ptr_eq(other, &wake));
            queue.idle -= 1;
            if waited.timed_out() && queue.work.is_empty() && queue.threads > 1 {
                queue.threads -= 1;
                return;
            }
        }
    }
}

/// Lowers the priority of the calling thread alone: on Linux each thread has its own.
#[allow(unsafe_code)]
fn lower_priority() {
    // SAFETY: no memory is involved.
    if unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, NICENESS) } != 0 {
        tracing::warn!(error = %std::io::Error::last_os_error(), "heavy statements keep the priority of all others");
    }
}
