//! The gateway's side of a forwarded call while it runs.
//!
//! One request carries the call and gets its outcome. If that takes long, polls go beside it. They fetch notices, pass on a cancellation, and tell the proxy
//! that its client is still there.

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use meridian_txn::Kv;
use meridian_txn::api::{CallFailure, NodeId};
use tokio::time::{Instant, sleep, timeout};

use super::message::{BYTES_MAX, Call, CallId, Notices, Outcome, Request, Signal};
use super::output::ClientOutput;
use crate::cancel::CancelToken;
use crate::error::Result;
use crate::session::Session;

const POLL_EVERY: Duration = Duration::from_millis(250);
/// The pause before a signal is sent again.
const SIGNAL_EVERY: Duration = Duration::from_millis(20);
const POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// A call is lost when its node has not confirmed it for so long.
const LOST_AFTER: Duration = Duration::from_secs(5);

/// The outcome of a call. `None`: it was declined.
type Answer = std::result::Result<Option<Outcome>, CallFailure>;

struct Poller<'a> {
    kv: &'a Kv,
    node: NodeId,
    id: CallId,
    cancel: &'a CancelToken,
    /// The last signal that the proxy has received.
    received: Option<Signal>,
}

impl Poller<'_> {
    fn due_signal(&self) -> Option<Signal> {
        let signal = if self.cancel.is_ended() { Some(Signal::End) } else { self.cancel.check().err().map(|_| Signal::Cancel) };
        signal.filter(|_| signal != self.received)
    }

    /// Waits until a poll is due, and sends it. `None`: the call was not confirmed.
    async fn poll(&mut self, delivered: usize) -> Option<Notices> {
        match (self.due_signal(), self.received) {
            (Some(_), _) => sleep(SIGNAL_EVERY).await,
            (None, Some(_)) => sleep(POLL_EVERY).await,
            (None, None) => _ = self.cancel.run(sleep(POLL_EVERY)).await,
        }
        let signal = self.due_signal();
        let request = postcard::to_stdvec(&Request::Poll { id: self.id, delivered, signal }).ok()?;
        let answer = timeout(POLL_TIMEOUT, self.kv.call(self.node, request, false)).await.ok()?.ok()?;
        let notices = postcard::from_bytes::<Option<Notices>>(&answer).ok()??;
        self.received = signal.or(self.received);
        Some(notices)
    }
}

impl Session {
    /// Has `node` run a call, and gives its notices to the client. An error is one of the client's connection.
    pub(super) async fn exchange(&mut self, node: NodeId, call: Call, output: &mut ClientOutput<'_>) -> Result<Answer> {
        let mut poller = Poller { kv: &self.db.kv, node, id: call.id, cancel: &self.cancel, received: None };
        let Some(request) = postcard::to_stdvec(&Request::Run(Box::new(call))).ok().filter(|request| request.len() <= BYTES_MAX) else {
            return Ok(Err(CallFailure::NotDelivered));
        };
        self.db.forwarded_calls.fetch_add(1, Ordering::Relaxed);
        let (mut running, mut confirmed) = (pin!(self.db.kv.call(node, request, true)), Instant::now());
        let answer = loop {
            let polled = tokio::select! {
                biased;
                answer = &mut running => break answer,
                polled = poller.poll(output.notices_of_run()) => polled,
            };
            match polled {
                Some(notices) => {
                    output.relay(notices).await?;
                    confirmed = Instant::now();
                }
                None if confirmed.elapsed() >= LOST_AFTER => break Err(CallFailure::NoAnswer),
                None => {}
            }
        };
        let mut answer: Answer = answer.and_then(|answer| postcard::from_bytes(&answer).map_err(|_| CallFailure::NoAnswer));
        if let Ok(Some(outcome)) = &mut answer {
            output.relay(std::mem::take(&mut outcome.notices)).await?;
        }
        Ok(answer)
    }
}
