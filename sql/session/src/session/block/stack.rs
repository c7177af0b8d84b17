//! Grows the stack for deeply nested calls.
//!
//! A stack segment lasts for one poll. If every wait unwound the segments, a recursion that waits at each level would take quadratic time in page faults.
//! So a statement that has a thread of its own does short waits on the segment.

use std::pin::Pin;
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use meridian_clock::heavy;

/// Stack that is left when an inner block gets a new piece, and the size of a piece: unoptimised, a statement's futures need megabytes.
const RED_ZONE: usize = 4 << 20;
const STACK: usize = 16 << 20;
/// After this time on a segment, a wait unwinds it, so that the enclosing futures are polled too.
const SEGMENT_TIME_MAX: Duration = Duration::from_millis(100);

/// Does work that may be far down on the stack already: blocks run blocks.
#[inline(always)]
pub(in crate::session) fn on_enough_stack<F: Future>(work: impl FnOnce() -> F) -> impl Future<Output = F::Output> {
    let mut work = crate::session::boxed::in_place(work);
    std::future::poll_fn(move |cx| {
        if stacker::remaining_stack().is_some_and(|left| left >= RED_ZONE) {
            return work.as_mut().poll(cx);
        }
        stacker::grow(STACK, || if heavy::is_heavy() { poll_blocking(work.as_mut(), cx, SEGMENT_TIME_MAX) } else { work.as_mut().poll(cx) })
    })
}

/// Polls `work` whenever another thread wakes it, for at most `limit`. A future that wakes itself is yielding, which ends this at once.
fn poll_blocking<T>(mut work: Pin<&mut (dyn Future<Output = T> + '_)>, cx: &Context<'_>, limit: Duration) -> Poll<T> {
    let (wakes, woken) = mpsc::channel();
    let waker = Waker::from(Arc::new(ReportingWaker { task: cx.waker().clone(), wakes }));
    let deadline = Instant::now() + limit;
    loop {
        let poll = work.as_mut().poll(&mut Context::from_waker(&waker));
        let time_left = deadline.checked_duration_since(Instant::now()).filter(|_| poll.is_pending());
        if time_left.and_then(|left| woken.recv_timeout(left).ok()).is_none_or(|waking| waking == thread::current().id()) {
            return poll;
        }
    }
}

/// Wakes a task, and reports the thread that does so.
struct ReportingWaker {
    task: Waker,
    wakes: mpsc::Sender<ThreadId>,
}

impl Wake for ReportingWaker {
    fn wake(self: Arc<Self>) {
        self.task.wake_by_ref();
        _ = self.wakes.send(thread::current().id());
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn a_short_wait_stays_in_one_poll_but_a_yield_or_a_long_wait_ends_it() {
        let (cx, minute) = (Context::from_waker(Waker::noop()), Duration::from_secs(60));
        let (send, receive) = oneshot::channel();
        thread::spawn(move || {
            thread::sleep(Duration::from_millis(20));
            send.send(7)
        });
        assert_eq!(poll_blocking(pin!(receive), &cx, minute), Poll::Ready(Ok(7)));
        assert!(poll_blocking(pin!(tokio::task::yield_now()), &cx, minute).is_pending());
        assert!(poll_blocking(pin!(std::future::pending::<()>()), &cx, Duration::from_millis(1)).is_pending());
    }
}
