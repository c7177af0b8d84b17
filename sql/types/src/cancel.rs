//! Cancellation: one token a session. It ends waits, and it ends computing at any depth, because everything whose cost grows with data or with a value calls
//! [`check`] as it goes.
//!
//! ```text
//!   a wait                    CancelToken::run gives the work up
//!   between two batches       CancelToken::go_on
//!   inside a batch            check(): a row, a call of a function, some thousand steps within one
//! ```
//! `check` finds the token through the running task (`meridian_clock::stop`). The moment at which `statement_timeout` strikes is seen by waits themselves;
//! for whoever computes a timer asks ([`CancelToken::enter`]).

use std::cmp::Ordering;
use std::future::Future;
use std::num::NonZeroU8;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering as Memory};
use std::task::Poll;

use meridian_clock::heavy;
use meridian_clock::stop::{self, Stop};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::error::{Result, SqlError, SqlState};

/// Why a statement is to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Somebody asked (a CancelRequest, `pg_cancel_backend`).
    Request,
    /// `statement_timeout`
    Timeout,
    /// The whole session is to end: its node does, or an administrator wants it.
    Shutdown,
}

impl Reason {
    const ALL: [Reason; 3] = [Reason::Request, Reason::Timeout, Reason::Shutdown];

    fn code(self) -> NonZeroU8 {
        NonZeroU8::MIN.saturating_add(self as u8)
    }

    fn error(self) -> SqlError {
        match self {
            Reason::Request => SqlError::new(SqlState::QUERY_CANCELED, "canceling statement due to user request"),
            Reason::Timeout => SqlError::new(SqlState::QUERY_CANCELED, "canceling statement due to statement timeout"),
            Reason::Shutdown => SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to administrator command"),
        }
    }
}

fn outcome(asked: Option<NonZeroU8>) -> Result<()> {
    match asked {
        None => Ok(()),
        Some(stop::OUT_OF_MEMORY) => Err(crate::types::limits::out_of_memory("this statement")),
        Some(code) => Err(Reason::ALL.into_iter().find(|reason| reason.code() == code).unwrap_or(Reason::Request).error()),
    }
}

/// An error if the statement that this thread is computing for is to stop. Costs a few nanoseconds.
///
/// # Errors
/// `57014`; `57P01` if the session is to end; `53200` if the statement has taken the node over its memory budget.
#[inline]
pub fn check() -> Result<()> {
    match stop::asked() {
        None => Ok(()),
        asked => outcome(asked),
    }
}

/// The same for code that cannot answer with an error, such as the comparison of a sort: leaves it by unwinding, up to [`catch`].
#[inline]
pub fn check_or_unwind() {
    if stop::asked().is_some() {
        std::panic::resume_unwind(Box::new(Cancelled));
    }
}

/// The same for planning, which is also left where it holds up others for too long: it is done again on a thread of its own ([`heavy::was_put_off`]).
#[inline]
pub fn hurry_or_unwind() {
    if stop::asked().is_some() || heavy::is_overdue() && heavy::put_off() {
        std::panic::resume_unwind(Box::new(Cancelled));
    }
}

/// The items, with [`check_or_unwind`] before each: for the outer loop of a function whose time is the product of two lengths.
pub fn checked<T>(items: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    items.into_iter().inspect(|_| check_or_unwind())
}

/// What unwinds from [`check_or_unwind`].
struct Cancelled;

/// Runs `work` that calls [`check_or_unwind`] and nothing that must not be left half-way.
///
/// # Errors
/// As [`check`].
pub fn catch<T>(work: impl FnOnce() -> T) -> Result<T> {
    match std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)) {
        Ok(value) => Ok(value),
        Err(payload) if payload.is::<Cancelled>() => Err(check().err().unwrap_or_else(|| Reason::Request.error())),
        Err(payload) => std::panic::resume_unwind(payload),
    }
}

/// Does `work`, which nobody can tell to stop, so that the statement can be stopped meanwhile ([`heavy::apart`]). Work that asks for types of users takes
/// along what the statement sees ([`crate::types::own::carried`]).
///
/// # Errors
/// As [`check`].
pub fn apart<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    heavy::apart(work).ok_or_else(|| check().err().unwrap_or_else(|| Reason::Request.error()))
}

/// For loops of very small steps: one of them is to ask [`check`] only once in a while.
#[derive(Debug, Default)]
pub struct Steps(u32);

impl Steps {
    /// Steps between two looks.
    const APART: u32 = 4096;

    /// One more step.
    ///
    /// # Errors
    /// As [`check`].
    #[inline]
    pub fn one(&mut self) -> Result<()> {
        self.0 = self.0.wrapping_add(1);
        if self.0.is_multiple_of(Self::APART) { check() } else { Ok(()) }
    }
}

/// Comparisons of a sort between two looks.
const COMPARISONS: u32 = 256;

/// `sort_by` that ends when the statement is to stop; what is sorted is then in any order.
///
/// # Errors
/// As [`check`].
pub fn sort_by<T>(items: &mut [T], mut compare: impl FnMut(&T, &T) -> Ordering) -> Result<()> {
    let mut compared = 0u32;
    catch(|| {
        items.sort_by(|a, b| {
            compared = compared.wrapping_add(1);
            if compared.is_multiple_of(COMPARISONS) {
                check_or_unwind();
            }
            compare(a, b)
        });
    })
}

/// Says whether a statement is to stop, and why. Clones share the flag.
#[derive(Clone, Debug, Default)]
pub struct CancelToken {
    shared: Arc<Shared>,
    /// `statement_timeout`, as the moment it strikes.
    deadline: Option<Instant>,
}

#[derive(Debug, Default)]
struct Shared {
    stop: Arc<Stop>,
    notify: Notify,
    timer: Mutex<Option<Timer>>,
    /// Whether there is a timer.
    timed: AtomicBool,
    /// The session is to end: no later statement runs either.
    ends: AtomicBool,
}

/// Has `statement_timeout` strike while the statement computes. Ends with the statement.
#[derive(Debug)]
struct Timer(tokio::task::AbortHandle);

impl Drop for Timer {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl CancelToken {
    /// Whether the statement waits for a disk read on this node.
    pub fn waits_for_disk(&self) -> bool {
        self.shared.stop.waits_for_disk()
    }

    /// A token that nobody has cancelled, for the next statement: same flag owner, another deadline.
    pub fn with_deadline(&self, deadline: Option<Instant>) -> Self {
        CancelToken { shared: self.shared.clone(), deadline }
    }
    /// Asks the statement to stop (a CancelRequest, `pg_cancel_backend`).
    pub fn cancel(&self) {
        self.stop(Reason::Request);
    }
    /// Asks the statement to stop. After [`Reason::Shutdown`] every later one is to stop, too.
    pub fn stop(&self, why: Reason) {
        if why == Reason::Shutdown {
            self.shared.ends.store(true, Memory::Release);
        }
        self.shared.stop.ask(why.code());
        self.shared.notify.notify_waiters();
    }
    /// What the stopped statement has left is taken away now, and that is not to be stopped.
    pub fn clean_up(&mut self) {
        self.set_deadline(None);
        self.shared.stop.begin();
    }
    /// The statement has freed its memory and runs again.
    pub fn withdraw_out_of_memory(&self) {
        self.shared.stop.withdraw_out_of_memory();
    }
    /// Whether the session is to end.
    pub fn is_ended(&self) -> bool {
        self.shared.ends.load(Memory::Acquire)
    }
    /// Resolves, with what to tell the client, once the session is to end.
    pub async fn ended(&self) -> SqlError {
        loop {
            let mut notified = pin!(self.shared.notify.notified());
            notified.as_mut().enable();
            if self.is_ended() {
                return Reason::Shutdown.error();
            }
            notified.await;
        }
    }
    /// The next statement begins: a cancellation that came too late for the last one is forgotten.
    pub fn reset(&self) {
        self.shared.stop.begin();
        if self.shared.ends.load(Memory::Acquire) {
            self.shared.stop.ask(Reason::Shutdown.code());
        }
    }
    /// From here on the statement is to stop at this moment, if at any.
    pub fn set_deadline(&mut self, deadline: Option<Instant>) {
        self.deadline = deadline;
        if self.shared.timed.swap(false, Memory::Relaxed) {
            *self.shared.timer.lock() = None;
        }
        if heavy::is_heavy() {
            self.time();
        }
    }
    /// Has the code that the running task calls find this token.
    pub fn attach(&self) {
        heavy::stops_with(&self.shared.stop);
    }
    /// An error if the statement is to stop.
    pub fn check(&self) -> Result<()> {
        outcome(self.shared.stop.asked())?;
        match self.deadline {
            Some(deadline) if Instant::now() >= deadline => Err(Reason::Timeout.error()),
            _ => Ok(()),
        }
    }
    /// Goes on on a thread of its own, where the statement may compute for as long as it likes.
    pub async fn enter(&self) {
        heavy::enter().await;
        self.time();
    }
    /// What every loop over rows awaits between two batches: ends a statement that is to stop, and takes one that turns out long to a thread of its own.
    pub async fn go_on(&self) -> Result<()> {
        self.check()?;
        if heavy::breathe().await {
            self.time();
        }
        Ok(())
    }
    /// For a statement that is going to compute: has its deadline, if there is one, strike there too.
    fn time(&self) {
        let Some(deadline) = self.deadline else { return };
        if self.shared.timed.swap(true, Memory::Relaxed) {
            return;
        }
        let (stop, piece) = (self.shared.stop.clone(), self.shared.stop.piece());
        let strikes = async move {
            tokio::time::sleep_until(deadline).await;
            stop.ask_piece(piece, Reason::Timeout.code());
        };
        *self.shared.timer.lock() = Some(Timer(tokio::spawn(strikes).abort_handle()));
    }
    /// Runs `work`, giving it up when the statement is to stop.
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        self.check()?;
        let mut work = pin!(work);
        // Most work waits for nothing, and then nobody has to be told how to reach it.
        if let Poll::Ready(value) = futures::poll!(work.as_mut()) {
            return Ok(value);
        }
        let notified = self.shared.notify.notified();
        tokio::pin!(notified);
        // Registered before the flag is read: a cancellation in between is not lost.
        notified.as_mut().enable();
        self.check()?;
        let stopped = || outcome(self.shared.stop.asked()).err().unwrap_or_else(|| Reason::Request.error());
        match self.deadline {
            None => tokio::select! {
                biased;
                value = work => Ok(value),
                () = notified => Err(stopped()),
            },
            Some(deadline) => tokio::select! {
                biased;
                value = work => Ok(value),
                () = notified => Err(stopped()),
                () = tokio::time::sleep_until(deadline) => Err(Reason::Timeout.error()),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn computing_code_finds_the_token_of_its_task_and_no_other() {
        let token = CancelToken::default();
        let sorts = |token: CancelToken| {
            heavy::movable(async move {
                token.attach();
                tokio::task::yield_now().await;
                catch(|| [3, 2, 1].sort_by(|a, b| (check_or_unwind(), a.cmp(b)).1))
            })
        };
        let (first, second) = (sorts(token.clone()), sorts(CancelToken::default()));
        token.stop(Reason::Timeout);
        let (first, second) = tokio::join!(first, second);
        assert_eq!(first.expect_err("asked to stop").message, "canceling statement due to statement timeout");
        second.expect("nobody asked it to stop");
        check().expect("outside of both nobody is asked");
        token.reset();
        sorts(token).await.expect("the next statement was not asked");
    }
}
