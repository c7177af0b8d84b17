//! Tells a slow request from one that will get no answer.
//!
//! A scan with an expensive filter, a long validation or a read behind a large commit can take any time. Sending it again would only add work. So the
//! caller keeps waiting while probes show that the node holds the lease. A lost message ends its call by itself, because it breaks the stream.

use std::time::Duration;

use meridian_clock::controls::Control;
use meridian_replication::api::{NodeId, RangeId};
use tokio::time::{Instant, sleep_until};

use super::{CALL_TIMEOUT, Router};
use crate::request::{Batch, Envelope, Reads, Refusal, Request, Response};

/// A probe is sent this long before the call would time out.
const PROBE_TIMEOUT: Duration = Duration::from_millis(2500);

/// How long a call waits for its answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CallWait {
    /// `forward`: the node may have passed the request on, and does the same with probes.
    WhileLeaseholder { forward: bool },
    /// For requests that may wait for locks. A retry would lose their place in the queue.
    WhileReachable,
}

impl CallWait {
    pub(super) fn of<'r>(requests: impl IntoIterator<Item = &'r Request>, forward: bool) -> Self {
        if requests.into_iter().any(Request::may_wait_for_locks) {
            CallWait::WhileReachable
        } else {
            CallWait::WhileLeaseholder { forward }
        }
    }
}

impl Router {
    /// Ends when `node` has not confirmed the lease of `range` for [`CALL_TIMEOUT`], if `wait` depends on that.
    pub(super) async fn until_lease_unconfirmed(&self, node: NodeId, range: RangeId, wait: CallWait) {
        let CallWait::WhileLeaseholder { forward } = wait else { return std::future::pending().await };
        loop {
            let deadline = Instant::now() + CALL_TIMEOUT;
            sleep_until(deadline - PROBE_TIMEOUT).await;
            if Control::LeaseProbes.is_off() || !Box::pin(self.probe_lease(node, range, forward)).await {
                return sleep_until(deadline).await;
            }
        }
    }

    /// A validation without reads checks only that the lease covers its timestamp. Every release answers it.
    async fn probe_lease(&self, node: NodeId, range: RangeId, forward: bool) -> bool {
        let header = self.system_header();
        let request = Request::Validate { reads: Reads::default(), at: header.read_ts };
        let Ok(body) = postcard::to_stdvec(&Envelope::Batch(Batch { range, header, request, forward })) else { return false };
        let answer = self.call_or_relay(node, range, body, PROBE_TIMEOUT).await;
        answer.is_ok_and(|answer| matches!(postcard::from_bytes::<Result<Response, Refusal>>(&answer), Ok(Ok(_))))
    }
}
