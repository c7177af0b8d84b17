//! Deferred execution of Delivery (2.7.2): a terminal queues the request and goes on; a worker of its warehouse runs it, in the order of queueing. Its
//! response time is counted from the queueing, and 90 % must be within 80 seconds (2.7.2.2).
//!
//! Workers take their connections from where the terminals have theirs: what they do is part of the load that these connections bear. There is one
//! worker a warehouse at most: deliveries of a warehouse take the oldest order of each district, so two of them at a time would only wait for each
//! other. When terminals stop, the workers go on with what is queued for as long as a delivery may take.

use anyhow::Result;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::DEFERRED;
use super::deliveries::Results;
use super::delivery::Delivery;
use crate::frame::client::until_through;
use crate::frame::connect::{CONNECT_PAUSE, NO_CONNECTION};
use crate::frame::pool::Pool;
use crate::frame::run::{Stop, Task, pause};
use crate::frame::stats::Stats;

/// Deliveries that wait for a worker at most. At the limit a terminal waits for room, which its response time shows.
const QUEUE_MAX: usize = 1024;
/// Workers at most.
const WORKERS_MAX: usize = 64;

/// A delivery and when it was queued.
type Request = (Delivery, Instant);

/// Where terminals leave their deliveries.
#[derive(Clone, Debug)]
pub(crate) struct Queues {
    /// Each is that of a worker; a warehouse always has the same.
    all: Vec<mpsc::Sender<Request>>,
    first_warehouse: i32,
    stats: Stats,
}

impl Queues {
    /// Queues a delivery.
    pub async fn push(&self, delivery: Delivery) {
        self.stats.begin(DEFERRED);
        // A worker ends before its terminals only by an error, which the run gives back at its end.
        let _ = self.all[(delivery.warehouse - self.first_warehouse) as usize % self.all.len()].send((delivery, Instant::now())).await;
    }
}

/// The queues of so many warehouses from the first on, and their workers. `connections` are those of the `n`th warehouse.
pub(crate) fn workers(
    (first_warehouse, warehouses): (i32, i32),
    connections: impl Fn(usize) -> Pool,
    stats: &Stats,
    results: &Results,
) -> (Queues, Vec<Task>) {
    let mut queues = Queues { all: Vec::new(), first_warehouse, stats: stats.clone() };
    let mut tasks: Vec<Task> = Vec::new();
    let count = warehouses.clamp(1, WORKERS_MAX as i32);
    for n in 0..count as usize {
        let (sender, receiver) = mpsc::channel(QUEUE_MAX);
        queues.all.push(sender);
        let (connections, stats, results) = (connections(n), stats.clone(), results.clone());
        tasks.push(Box::new(move |stop| Box::pin(work(connections, receiver, stats, results, stop))));
    }
    (queues, tasks)
}

/// Runs what is queued until no terminal is left and the queue is empty. A delivery that finds no connection, or loses it, has failed.
async fn work(connections: Pool, mut queue: mpsc::Receiver<Request>, stats: Stats, results: Results, mut stop: Stop) -> Result<()> {
    while let Some((delivery, queued)) = queue.recv().await {
        let mut lease = connections.take().await;
        let Some(session) = lease.session().await else {
            drop(lease);
            stats.failed(DEFERRED, NO_CONNECTION);
            pause(&mut stop, CONNECT_PAUSE).await;
            continue;
        };
        let outcome = until_through(session, &stats, DEFERRED, || results.run(&delivery, queued, session)).await;
        stats.record(DEFERRED, queued.elapsed(), outcome);
    }
    Ok(())
}
