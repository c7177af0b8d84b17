//! Slots for clients that have not logged in yet. They are separate from those of sessions, so that idle sockets cannot lock users out.
//!
//! When all slots are taken, the client that has been idle for longest is disconnected, if that is longer than [`IDLE_MIN`]. Otherwise the next client waits in
//! the kernel's accept queue. A client is idle while the server waits for its next message.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::socket::Line;

/// No client is called silent before this: the answer of a distant client takes its time.
const IDLE_MIN: Duration = Duration::from_secs(2);
/// How often a client that waits outside tries again.
const RETRY: Duration = Duration::from_millis(20);

struct PendingClient {
    line: Line,
    /// When something was last heard of it, or asked of it.
    heard: Instant,
    /// The server is at work for it.
    served: bool,
    leave: Arc<Notify>,
}

#[derive(Default)]
struct PendingClients {
    next: u64,
    present: BTreeMap<u64, PendingClient>,
}

/// The places.
pub(crate) struct LoginSlots {
    places: usize,
    clients: Mutex<PendingClients>,
}

/// A place, until it is dropped.
pub(crate) struct LoginSlot {
    slots: Arc<LoginSlots>,
    number: u64,
    leave: Arc<Notify>,
}

impl LoginSlots {
    /// With so many places.
    pub fn new(places: usize) -> Arc<Self> {
        Arc::new(LoginSlots { places, clients: Mutex::default() })
    }

    /// Clients here now.
    pub(crate) fn guests(&self) -> usize {
        self.clients.lock().present.len()
    }

    /// Takes a place for the client at the other end of `line`; waits until there is one. Answers also whether another client lost its place.
    pub async fn enter(self: &Arc<Self>, line: Line) -> (LoginSlot, bool) {
        loop {
            if let Some(entered) = self.try_enter(&line) {
                return entered;
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    fn try_enter(self: &Arc<Self>, line: &Line) -> Option<(LoginSlot, bool)> {
        let mut clients = self.clients.lock();
        let full = clients.present.len() >= self.places;
        if full && !clients.dismiss_one() {
            return None;
        }
        let (number, leave) = (clients.next, Arc::new(Notify::new()));
        clients.next += 1;
        clients.present.insert(number, PendingClient { line: line.clone(), heard: Instant::now(), served: false, leave: leave.clone() });
        Some((LoginSlot { slots: self.clone(), number, leave }, full))
    }
}

impl PendingClients {
    fn dismiss_one(&mut self) -> bool {
        let now = Instant::now();
        let silent = |client: &PendingClient| !client.served && now >= client.heard + IDLE_MIN && !client.line.has_input();
        let longest =
            self.present.iter().filter(|(_, client)| silent(client)).min_by_key(|(_, client)| client.heard).map(|(number, _)| *number);
        let Some(client) = longest.and_then(|number| self.present.remove(&number)) else { return false };
        client.leave.notify_one();
        true
    }
}

impl LoginSlot {
    /// Resolves when the place is wanted for another client.
    pub async fn wanted(&self) {
        self.leave.notified().await;
    }

    /// Does what the client waits for: meanwhile it is not silent.
    pub async fn serve<T>(&self, work: impl Future<Output = T>) -> T {
        self.note(true);
        let done = work.await;
        self.note(false);
        done
    }

    /// Something has come from the client.
    pub fn heard(&self) {
        self.note(false);
    }

    fn note(&self, served: bool) {
        if let Some(client) = self.slots.clients.lock().present.get_mut(&self.number) {
            (client.served, client.heard) = (served, Instant::now());
        }
    }
}

impl Drop for LoginSlot {
    fn drop(&mut self) {
        self.slots.clients.lock().present.remove(&self.number);
    }
}
