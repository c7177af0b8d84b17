//! Finds tasks that keep the others of their thread waiting.
//!
//! All tasks of a node share a few threads, and a thread runs one poll at a time. So a poll that works for long holds up every task behind it. Builds
//! with debug assertions measure each poll of a [`watched`] task. What took more than `POLL_CPU_MAX` is reported in the log, with the words [`HELD`].
//! The processor time of the thread counts, not the time that passed: a machine that is busy with something else makes no task guilty.
//!
//! * A thread that nobody else needs says so once ([`this_thread_is_nobody_elses`]), and what runs there may take as long as it likes.
//! * A task that does many things says what it is at ([`working_on`]), and the report repeats it.
//! * Freeing what a task held is part of the task: it runs on the same thread.
//! * The simulator runs everything on one thread, and asks for that thread's reports ([`reports_of_this_thread`]).
//!
//! A release build measures nothing, and [`watched`] gives back the future that it was given.

use std::fmt::Display;
use std::time::Duration;

/// Longest that a poll may work, in processor time: 10 ms. Code that is not optimised takes about ten times as long for the same, and is to be told from code that is
/// slow for its users.
#[cfg(debug_assertions)]
const POLL_CPU_MAX: Duration = Duration::from_millis(if cfg!(unoptimised) { 100 } else { 10 });

/// The message of each report: what tests look for in a node's log.
pub const HELD: &str = "a task held a thread that others need";

/// The task `name`, watched.
#[cfg(debug_assertions)]
pub fn watched<F: Future>(name: impl Display, task: F) -> impl Future<Output = F::Output> {
    watching::Watched::new(name, task)
}

/// The task itself: only builds with debug assertions watch.
#[cfg(not(debug_assertions))]
pub fn watched<F: Future>(_: impl Display, task: F) -> F {
    task
}

/// Says what the running task is at, for its report. Kept until it says something else.
pub fn working_on(_what: &str) {
    #[cfg(debug_assertions)]
    watching::working_on(_what);
}

/// Exempts this thread for as long as it lives: what runs here keeps nobody waiting.
pub(crate) fn this_thread_is_nobody_elses() {
    #[cfg(debug_assertions)]
    watching::exempt();
}

/// The reports of this thread since somebody last asked on it, the first few of them; none in a release build.
pub fn reports_of_this_thread() -> Vec<String> {
    #[cfg(debug_assertions)]
    return watching::take_reports();
    #[cfg(not(debug_assertions))]
    vec![]
}

/// Processor time that this thread has used.
#[allow(unsafe_code)]
pub(crate) fn thread_cpu() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the kernel only writes into the struct that it is given.
    let answer = unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &mut time) };
    debug_assert_eq!(answer, 0, "every Linux has a processor clock a thread");
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

#[cfg(debug_assertions)]
mod watching {
    use std::cell::{Cell, RefCell};
    use std::fmt::Display;
    use std::pin::Pin;
    use std::task::{Context, Poll};
    use std::time::{Duration, Instant};

    use super::{HELD, POLL_CPU_MAX, thread_cpu};

    /// How many reports a thread keeps for tests. A real node's threads are never asked.
    const REPORTS_MAX: usize = 20;
    /// How many characters of a task's description go into a report.
    const WORK_CHARS_MAX: usize = 200;
    /// A reading of the processor time serves for so long. It costs a call of the kernel, which is more than most polls take.
    const READING_AGE_MAX: Duration = Duration::from_micros(500);

    thread_local! {
        /// When the processor time of this thread was last read, and what it was.
        static READING: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) };
        static EXEMPT: Cell<bool> = const { Cell::new(false) };
        /// What the task that is being polled says that it is at.
        static WORK: RefCell<String> = const { RefCell::new(String::new()) };
        static REPORTS: RefCell<Vec<String>> = const { RefCell::new(vec![]) };
    }

    /// The present, and the most processor time that this thread can have used until then.
    fn used_so_far() -> (Instant, Duration) {
        let now = Instant::now();
        let (read, used) = READING.get().filter(|(read, _)| now - *read < READING_AGE_MAX).unwrap_or_else(|| (now, thread_cpu()));
        READING.set(Some((read, used)));
        (now, used + (now - read))
    }

    /// A task whose polls are measured.
    pub(super) struct Watched<N: Display, F: Future> {
        name: N,
        /// Between polls; while one runs it is in [`WORK`].
        work: String,
        /// `None` once it has ended. In a box, so that it can be dropped under the clock.
        task: Option<Pin<Box<F>>>,
    }

    // The task is in a box, and nothing else here cares where it stands.
    impl<N: Display, F: Future> Unpin for Watched<N, F> {}

    impl<N: Display, F: Future> Watched<N, F> {
        pub(super) fn new(name: N, task: F) -> Self {
            Watched { name, work: String::new(), task: Some(Box::pin(task)) }
        }

        fn measured<T>(&mut self, step: impl FnOnce(&mut Option<Pin<Box<F>>>) -> T) -> T {
            let (began, used) = used_so_far();
            let outer = WORK.replace(std::mem::take(&mut self.work));
            let result = step(&mut self.task);
            self.work = WORK.replace(outer);
            if began.elapsed() > POLL_CPU_MAX && !EXEMPT.get() {
                let took = thread_cpu().saturating_sub(used);
                if took > POLL_CPU_MAX {
                    report(&self.name, took, &self.work);
                }
            }
            result
        }
    }

    impl<N: Display, F: Future> Future for Watched<N, F> {
        type Output = F::Output;

        fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
            self.measured(|task| {
                let Some(running) = task else { return Poll::Pending };
                let polled = running.as_mut().poll(cx);
                if polled.is_ready() {
                    *task = None;
                }
                polled
            })
        }
    }

    impl<N: Display, F: Future> Drop for Watched<N, F> {
        fn drop(&mut self) {
            if self.task.is_some() {
                self.measured(|task| *task = None);
            }
        }
    }

    pub(super) fn working_on(what: &str) {
        WORK.with_borrow_mut(|work| {
            work.clear();
            work.extend(what.chars().take(WORK_CHARS_MAX));
        });
    }

    pub(super) fn exempt() {
        EXEMPT.set(true);
    }

    pub(super) fn take_reports() -> Vec<String> {
        REPORTS.take()
    }

    fn report(name: &impl Display, took: Duration, work: &str) {
        let cpu_ms = took.as_millis() as u64;
        tracing::warn!(task = %name, cpu_ms, work, "{HELD}");
        REPORTS.with_borrow_mut(|reports| {
            if reports.len() < REPORTS_MAX {
                reports.push(format!("{name}: {cpu_ms} ms: {work}"));
            }
        });
    }

    #[cfg(test)]
    mod tests {
        use super::super::{reports_of_this_thread, this_thread_is_nobody_elses, watched, working_on};
        use super::*;

        fn work_for(time: Duration) {
            let until = thread_cpu() + time;
            while thread_cpu() < until {}
        }

        /// Works for as long when it is dropped.
        struct Heap(Duration);
        impl Drop for Heap {
            fn drop(&mut self) {
                work_for(self.0);
            }
        }

        #[tokio::test]
        async fn a_long_poll_is_reported_with_its_task_and_its_work() {
            watched("short", async { work_for(POLL_CPU_MAX / 10) }).await;
            // Waiting is no work, and many short polls are none that is long.
            watched("patient", async {
                for _ in 0..5 {
                    std::thread::sleep(POLL_CPU_MAX / 2);
                    work_for(POLL_CPU_MAX / 4);
                    tokio::task::yield_now().await;
                }
            })
            .await;
            assert_eq!(reports_of_this_thread(), Vec::<String>::new());
            watched("long", async {
                working_on("a sort");
                tokio::task::yield_now().await;
                work_for(POLL_CPU_MAX * 2);
            })
            .await;
            let reports = reports_of_this_thread();
            assert!(reports.len() == 1 && reports[0].starts_with("long: ") && reports[0].ends_with(": a sort"), "{reports:?}");
        }

        #[tokio::test]
        async fn freeing_what_a_task_held_counts() {
            let heap = Heap(POLL_CPU_MAX * 2);
            watched("ends", async move { _ = std::hint::black_box(&heap) }).await;
            let heap = Heap(POLL_CPU_MAX * 2);
            drop(watched("dropped", async move { _ = std::hint::black_box(&heap) }));
            let reports = reports_of_this_thread();
            assert!(reports.len() == 2 && reports[0].starts_with("ends: ") && reports[1].starts_with("dropped: "), "{reports:?}");
        }

        #[test]
        fn a_thread_that_nobody_else_needs_is_exempt() {
            let reports = std::thread::spawn(|| {
                this_thread_is_nobody_elses();
                drop(watched("heavy", Box::pin(std::future::pending::<()>())));
                let heap = Heap(POLL_CPU_MAX * 2);
                drop(watched("heavy", async move { _ = std::hint::black_box(&heap) }));
                reports_of_this_thread()
            });
            assert_eq!(reports.join().unwrap(), Vec::<String>::new());
        }
    }
}
