//! Resolves the host names of peers in the background, and remembers the answers.
//!
//! With a silent first name server every lookup takes five seconds, longer than a connection attempt may. So a lookup outlives the attempt that started
//! it, and a later attempt uses its answer. Every attempt still starts a lookup, so a name that has moved is followed.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use meridian_clock::TaskGroup;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

/// How long a caller waits for a new answer before it takes the previous one.
const FRESH_ANSWER_WAIT: Duration = Duration::from_millis(300);
/// A lookup that takes longer is logged.
const SLOW_LOOKUP: Duration = Duration::from_secs(2);
/// Names that are remembered.
const NAMES_MAX: usize = 8192;
/// IP addresses of one name that are tried.
const ADDRESSES_MAX: usize = 8;

/// Looks up `host:port`.
type Lookup = fn(String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>>;

pub(super) fn system_lookup(address: String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
    async move { Ok(tokio::net::lookup_host(address).await?.take(ADDRESSES_MAX).collect()) }.boxed()
}

/// What is known of one name.
#[derive(Default)]
struct Name {
    /// The last successful answer.
    addresses: Vec<SocketAddr>,
    /// Why the last lookup failed.
    error: Option<String>,
    was_slow: bool,
    in_flight: bool,
}

impl Name {
    /// Stores the result of a lookup, and logs a problem when it first appears.
    fn finish(&mut self, address: &str, result: io::Result<Vec<SocketAddr>>, took: Duration) {
        let is_slow = took > SLOW_LOOKUP;
        match result {
            Ok(addresses) => {
                if is_slow && !self.was_slow {
                    tracing::warn!(address, ?took, "resolving the name is slow: check the name servers in /etc/resolv.conf");
                }
                (self.addresses, self.error) = (addresses, None);
            }
            Err(error) => {
                if self.error.is_none() {
                    tracing::warn!(address, %error, "the name cannot be resolved");
                }
                self.error = Some(format!("resolving {address}: {error}"));
            }
        }
        (self.was_slow, self.in_flight) = (is_slow, false);
    }
}

pub(super) struct Resolver {
    lookup: Lookup,
    tasks: TaskGroup,
    names: Mutex<BTreeMap<String, Arc<watch::Sender<Name>>>>,
}

impl Resolver {
    pub fn new(lookup: Lookup, tasks: TaskGroup) -> Self {
        Resolver { lookup, tasks, names: Mutex::default() }
    }

    /// The IP addresses of `host:port`. At most one lookup of a name is in flight.
    pub async fn resolve(&self, address: &str) -> Result<Vec<SocketAddr>, String> {
        if let Ok(literal) = address.parse() {
            return Ok(vec![literal]);
        }
        let name = self.name(address);
        if name.send_if_modified(|name| !std::mem::replace(&mut name.in_flight, true)) {
            let (name, address, lookup) = (name.clone(), address.to_owned(), self.lookup);
            self.tasks.spawn(async move {
                let begun = Instant::now();
                let result = lookup(address.clone()).await;
                name.send_modify(|name| name.finish(&address, result, begun.elapsed()));
            });
        }
        let has_answer = !name.borrow().addresses.is_empty();
        let mut changes = name.subscribe();
        // `name` keeps the channel open, so the wait cannot fail.
        let finished = async { changes.wait_for(|name| !name.in_flight).await.is_ok() };
        if has_answer {
            let _ = tokio::time::timeout(FRESH_ANSWER_WAIT, finished).await;
        } else {
            finished.await;
        }
        let known = name.borrow();
        match &known.error {
            Some(error) if known.addresses.is_empty() => Err(error.clone()),
            _ => Ok(known.addresses.clone()),
        }
    }

    fn name(&self, address: &str) -> Arc<watch::Sender<Name>> {
        let mut names = self.names.lock();
        if names.len() >= NAMES_MAX && !names.contains_key(address) {
            names.clear();
        }
        names.entry(address.to_owned()).or_insert_with(|| Arc::new(watch::Sender::new(Name::default()))).clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU16, Ordering};

    use tokio::time::{sleep, timeout};

    use super::*;

    /// Takes five seconds. The first two lookups answer with ports 1 and 2, later ones fail.
    fn slow_lookup(_: String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        static LOOKUPS: AtomicU16 = AtomicU16::new(1);
        async {
            sleep(Duration::from_secs(5)).await;
            let port = LOOKUPS.fetch_add(1, Ordering::Relaxed);
            if port <= 2 { Ok(vec![SocketAddr::from(([127, 0, 0, 1], port))]) } else { Err(io::Error::other("no name server")) }
        }
        .boxed()
    }

    #[tokio::test(start_paused = true)]
    async fn an_attempt_uses_the_last_answer_of_a_slow_name_server() {
        let resolver = Resolver::new(slow_lookup, TaskGroup::new());
        let mut ports = Vec::new();
        for _ in 0..4 {
            let answer = timeout(Duration::from_secs(2), resolver.resolve("peer:1")).await;
            ports.push(answer.ok().map(|addresses| addresses.unwrap()[0].port()));
            sleep(Duration::from_secs(6)).await;
        }
        assert_eq!(ports, [None, Some(1), Some(2), Some(2)]);
    }
}
