//! The forwarded calls that run on this node.
//!
//! A gateway whose call gets no answer must report `40003`. So a node that stops in order first declines new calls and answers the running ones.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::message::CallId;
use super::proxy::ProxyCall;
use crate::cancel::Reason;
use crate::session::Database;

/// How often a stopping node looks whether its calls have ended.
const DRAIN_POLL: Duration = Duration::from_millis(20);
/// How long a stopping node waits for calls that it has cancelled.
const CANCEL_LIMIT: Duration = Duration::from_secs(2);

#[derive(Default)]
struct State {
    calls: BTreeMap<CallId, Arc<ProxyCall>>,
    is_draining: bool,
}

/// The running calls, by id.
#[derive(Default)]
pub(in crate::session) struct RunningCalls(Mutex<State>);

/// Lists a call until it is dropped.
pub(super) struct Entry<'a>(&'a RunningCalls, CallId);

impl RunningCalls {
    /// `None`: the node is draining, and the gateway must run the call.
    pub(super) fn enter(&self, id: CallId, call: Arc<ProxyCall>) -> Option<Entry<'_>> {
        let mut state = self.0.lock();
        if state.is_draining {
            return None;
        }
        state.calls.insert(id, call);
        Some(Entry(self, id))
    }

    pub(super) fn get(&self, id: CallId) -> Option<Arc<ProxyCall>> {
        self.0.lock().calls.get(&id).cloned()
    }

    /// Cancels calls. One that has not committed counts as declined.
    pub(super) fn stop(&self, is_chosen: impl Fn(&ProxyCall) -> bool) {
        self.0.lock().calls.values().filter(|call| is_chosen(call)).for_each(|call| call.cancel.stop(Reason::Shutdown));
    }

    async fn until_empty(&self) {
        while !self.0.lock().calls.is_empty() {
            sleep(DRAIN_POLL).await;
        }
    }
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        self.0.0.lock().calls.remove(&self.1);
    }
}

impl fmt::Debug for RunningCalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} running calls", self.0.lock().calls.len())
    }
}

impl Database {
    /// Declines all further calls that other nodes forward, and waits for the running ones. After `limit` it cancels those, and their gateways
    /// run them again.
    pub async fn drain_forwarded_calls(&self, limit: Duration) {
        self.proxy_calls.0.lock().is_draining = true;
        if timeout(limit, self.proxy_calls.until_empty()).await.is_err() {
            self.proxy_calls.stop(|_| true);
            let _ = timeout(CANCEL_LIMIT, self.proxy_calls.until_empty()).await;
        }
    }
}
