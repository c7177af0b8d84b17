//! Counts the trips between nodes that a transaction waits for, and chooses the replica that answers a read.
//!
//! Requests that leave together count as one trip, the longest of them. A request that waits for their answers begins the next.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use bytes::Bytes;
use futures::future::{join, join_all};
use meridian_clock::Timestamp;
use meridian_storage::Key;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::api::Trips;
use crate::coordinator::Txn;
use crate::request::{Header, PointReply, Reads, Request, Response};
use crate::router::{Route, Router, SendError, first_key, is_plain};

/// The trips of requests that are sent together.
#[derive(Debug, Default)]
pub(in crate::coordinator) struct ParallelTrips {
    /// Meant for other nodes, and answered by a replica here.
    here: AtomicU64,
    nodes: AtomicU32,
    regions: AtomicU32,
    sent: Option<Instant>,
    /// Set if other regions are to send rows along with index entries.
    mapping: Option<Bytes>,
    rows: Mutex<Vec<(Key, PointReply)>>,
}

impl ParallelTrips {
    fn took(&self, trips: Trips) {
        self.nodes.fetch_max(trips.nodes, Ordering::Relaxed);
        self.regions.fetch_max(trips.regions, Ordering::Relaxed);
    }

    /// For some of the requests, which count only if [`Self::include`] adds them.
    pub(in crate::coordinator) fn for_part(&self) -> ParallelTrips {
        ParallelTrips { mapping: self.mapping.clone(), ..ParallelTrips::default() }
    }

    /// Adds requests that were sent at the same time.
    pub(in crate::coordinator) fn include(&mut self, other: ParallelTrips) {
        self.took(Trips { nodes: other.nodes.into_inner(), regions: other.regions.into_inner() });
        *self.here.get_mut() += other.here.into_inner();
        self.rows.get_mut().extend(other.rows.into_inner());
    }
}

impl Txn {
    /// For reads that are about to be sent.
    pub(in crate::coordinator) fn parallel_reads(&self) -> ParallelTrips {
        let can_prefetch = |_: &Bytes| self.bulk.is_none() && self.gateway.router.all_know(meridian_storage::Version::LARGE_CLUSTERS);
        let mapping = self.read.row_mapping.clone().filter(can_prefetch);
        ParallelTrips { mapping, sent: Some(Instant::now()), ..ParallelTrips::default() }
    }

    /// The answers are here.
    pub(in crate::coordinator) fn count_parallel_trips(&mut self, parallel: &ParallelTrips) {
        if let Some(sent) = parallel.sent.filter(|_| parallel.regions.load(Ordering::Relaxed) > 0) {
            self.far_delay = Some(sent.elapsed().min(self.far_delay.unwrap_or(std::time::Duration::MAX)));
        }
        let at = self.header().read_ts;
        if parallel.mapping.is_some() {
            self.prefetched.get_or_insert_default().add(at, std::mem::take(&mut parallel.rows.lock()));
        }
        let here = parallel.here.load(Ordering::Relaxed);
        self.stats.remote_batches -= here;
        self.stats.local_batches += here;
        self.also_waited(Trips { nodes: parallel.nodes.load(Ordering::Relaxed), regions: parallel.regions.load(Ordering::Relaxed) });
    }

    /// Requests have gone along these routes at the same time.
    pub(in crate::coordinator) fn went<'a>(&mut self, routes: impl IntoIterator<Item = &'a Route>) {
        let router = &self.gateway.router;
        let longest = routes.into_iter().fold(Trips::default(), |longest, route| longest.beside(router.distance(route)));
        self.also_waited(longest);
    }

    /// No client waits for the transaction, so its trips are not counted.
    pub(crate) fn run_in_background(&mut self) {
        self.background = true;
    }

    /// See `Routing::count_trips`.
    pub(in crate::coordinator) fn also_waited(&mut self, trips: Trips) {
        if trips == Trips::default() || self.background {
            return;
        }
        self.stats.trips = self.stats.trips.and(trips);
        self.gateway.waits.count_trips(trips);
    }
}

/// Sends a read. One in the past, and one of the present where timestamps are closed ahead, is answered from the replica on this node if that can, or from one in this region.
pub(in crate::coordinator) async fn send_read(
    router: &Router,
    past: bool,
    route: &Route,
    header: &Header,
    request: Request,
    parallel: &ParallelTrips,
) -> Result<Response, SendError> {
    if route.is_local() {
        return router.send(route, header, request).await;
    }
    let (key, is_plain) = (first_key(&request).filter(|_| !past).cloned(), is_plain(&request));
    let response = send_remote_read(router, past, route, header, request, parallel).await?;
    key.inspect(|key| router.note_answer(route, key, is_plain, &response));
    Ok(response)
}

async fn send_remote_read(
    router: &Router,
    past: bool,
    route: &Route,
    header: &Header,
    request: Request,
    parallel: &ParallelTrips,
) -> Result<Response, SendError> {
    if past || router.may_be_near(route, header, &request) {
        if let Some(answer) = router.wait_for_nearby(header, &request).await {
            parallel.here.fetch_add(1, Ordering::Relaxed);
            return answer.map_err(SendError::Kv);
        }
        if let Some(response) = Box::pin(router.read_in_region(route, header, &request)).await {
            parallel.took(Trips { nodes: 1, regions: 0 });
            return Ok(response);
        }
    }
    parallel.took(router.distance(route));
    if let Some(mapping) = parallel.mapping.as_ref().filter(|_| !request.may_wait_for_locks())
        && let Some(node) = router.far_leaseholder(route)
    {
        let (response, rows) = Box::pin(router.send_with_rows(node, route, header, request, mapping.clone())).await?;
        parallel.rows.lock().extend(rows);
        return Ok(response);
    }
    router.send(route, header, request).await
}

/// Asks whether the reads of several ranges hold at `at`. The requests that only leaseholders can answer share a message for each node.
pub(in crate::coordinator) async fn send_validations(
    router: &Router,
    header: &Header,
    parts: &[(Route, Reads)],
    at: Timestamp,
    parallel: &ParallelTrips,
) -> Vec<Result<Response, SendError>> {
    let needs_leaseholder =
        |(route, reads): &(Route, Reads)| !route.is_local() && !router.is_remote_global(route) && router.valid_near(reads, at).is_none();
    let is_combined: Vec<bool> = parts.iter().map(|part| parts.len() > 1 && needs_leaseholder(part)).collect();
    let (mut combined, mut single) = (Vec::new(), Vec::new());
    for ((route, reads), is_combined) in parts.iter().zip(&is_combined) {
        if *is_combined {
            parallel.took(router.distance(route));
            combined.push((route, Request::Validate { reads: reads.clone(), at }));
        } else {
            single.push(send_validation(router, route, header, reads, at, parallel));
        }
    }
    let (combined, single) = join(router.send_combined(header, combined), join_all(single)).await;
    let (mut combined, mut single) = (combined.into_iter(), single.into_iter());
    is_combined.into_iter().filter_map(|is_combined| if is_combined { combined.next() } else { single.next() }).collect()
}

/// Asks whether reads hold at `at`, a replica on this node or in this region if it can say so.
async fn send_validation(
    router: &Router,
    route: &Route,
    header: &Header,
    reads: &Reads,
    at: Timestamp,
    parallel: &ParallelTrips,
) -> Result<Response, SendError> {
    if !route.is_local()
        && let Some(newest) = router.valid_near(reads, at)
    {
        parallel.here.fetch_add(1, Ordering::Relaxed);
        return Ok(Response::Valid(newest));
    }
    if router.is_remote_global(route)
        && let Some(newest) = Box::pin(router.valid_in_region(route, header, reads, at)).await
    {
        parallel.took(Trips { nodes: 1, regions: 0 });
        return Ok(Response::Valid(newest));
    }
    parallel.took(router.distance(route));
    router.send(route, header, Request::Validate { reads: reads.clone(), at }).await
}
