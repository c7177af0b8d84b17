//! The first pages of many scans at once.
//!
//! Three callers have different needs:
//!
//! * A lookup join asks for a few rows each of hundreds of spans. Those of one range travel in one request, instead of a round each.
//! * An aggregation over a large table asks for a few long parts of one span ([`crate::Topology::scan_pieces`]). Each part is a task of its own, so that as many cores
//!   read as there are parts.
//! * A scan of ranges that other nodes lead asks for a part of each ([`Txn::ranges_of`]). All of them read at the same time, and share one trip.
//!
//! Each page is taken into the read set like a page of a single scan. Some scans do not fit in here: those with locks, with own writes in between, of the
//! past, and of ranges that have moved meanwhile. They are read one by one.

use std::pin::pin;

use futures::future::join_all;
use meridian_clock::thresholds::{PAGE_BYTES, REQUEST_READ_BYTES, SCANS_PER_REQUEST};
use meridian_storage::Span;

use super::Txn;
use super::distance::trips::send_read;
use super::fetch::{LockedRows, range_scan};
use super::isolation::row_locks::LockCheck;
use crate::api::{KvError, Page, Scan};
use crate::leaseholder::{covered, span_of};
use crate::request::{Header, RangeScan, Request, Response, ScanReply};
use crate::router::{ReadAhead, Route, SendError, unexpected};
use meridian_clock::{Timestamp, heavy, stop, trace};
use meridian_storage::disk_reads::DiskReads;

impl Txn {
    /// See `Topology::scan_pieces`.
    pub(in crate::coordinator) fn scan_pieces(&self, span: &Span, pieces: usize) -> Vec<Span> {
        let (router, mut ranges, mut left) = (&self.gateway.router, Vec::new(), span.clone());
        while !left.is_empty() && self.is_plain(span) {
            let here = router.route_now(&left.start).filter(Route::is_local);
            let Some(part) = here.and_then(|route| route.span.intersect(&left)) else { break };
            left.start = part.end.clone();
            ranges.push(part);
        }
        if !left.is_empty() || ranges.is_empty() {
            return vec![span.clone()];
        }
        let each = pieces / ranges.len();
        let mut found = Vec::with_capacity(pieces);
        for Span { mut start, end } in ranges {
            if each > 1 {
                for cut in router.leaseholders().cuts(&Span { start: start.clone(), end: end.clone() }, each) {
                    found.push(Span { start: std::mem::replace(&mut start, cut.clone()), end: cut });
                }
            }
            found.push(Span { start, end });
        }
        found
    }

    /// See `Topology::is_elsewhere`.
    pub(in crate::coordinator) fn is_elsewhere(&self, span: &Span) -> bool {
        let mut from = span.start.clone();
        while from < span.end {
            match self.gateway.router.leaseholders().serving(&from).map(|state| span_of(&state).end) {
                Some(end) if end > from => from = end,
                _ => return self.is_plain(span),
            }
        }
        false
    }

    /// See `Routing::scan_ranges`.
    pub(super) async fn ranges_of(&mut self, mut left: Span, most: usize) -> Result<Vec<Span>, KvError> {
        let (mut parts, mut routes) = (Vec::new(), ReadAhead::default());
        while parts.len() + 1 < most {
            let Route { span: Span { end, .. }, looked_up, .. } = routes.route(&self.gateway.router, &left.start).await?;
            self.also_waited(looked_up);
            if end <= left.start || end >= left.end {
                break;
            }
            parts.push(Span { start: std::mem::replace(&mut left.start, end.clone()), end });
        }
        parts.push(left);
        Ok(parts)
    }

    /// Whether a scan of `span` without a lock gives just what the leaseholders answer.
    pub(super) fn is_plain(&self, span: &Span) -> bool {
        self.options.as_of.is_none()
            && self.forced_lock().is_none()
            && self.private_span(&span.start).is_none()
            && !self.buffer.overlaps(span, false)
            && !self.may_read_spilled(span, false)
    }

    /// Whether a scan begins on this node. What is read elsewhere is waited for, and not computed.
    fn is_here(&self, span: &Span) -> bool {
        self.gateway.router.route_now(&span.start).is_some_and(|route| route.is_local())
    }

    pub(super) async fn fetch_pages(&mut self, scans: Vec<Scan>) -> Result<Vec<Page>, KvError> {
        let header = scans.first().map_or_else(|| self.header(), |first| self.header_for(&first.span.start));
        let together = scans.len() > 1 && scans.iter().all(|s| s.lock.is_none() && self.header_for(&s.span.start) == header);
        let found = match (together, scans.iter().all(|s| s.program.is_some() && self.is_here(&s.span))) {
            (false, _) => Vec::new(),
            (true, true) => self.in_parallel(header, &scans).await?,
            (true, false) => self.in_batches(header, &scans).await?,
        };
        let mut pages = Vec::with_capacity(scans.len());
        let mut found = found.into_iter();
        for scan in scans {
            pages.push(match found.next().flatten() {
                Some(page) => page,
                None => self.fetch_page(scan, LockedRows::Present).await?,
            });
        }
        Ok(pages)
    }

    /// One task a scan, each with a thread of its own: these are long. `None` where the long way is needed.
    async fn in_parallel(&mut self, header: Header, scans: &[Scan]) -> Result<Vec<Option<Page>>, KvError> {
        let router = self.gateway.router.clone();
        let mut asked = Vec::with_capacity(scans.len());
        let mut tasks = Vec::with_capacity(scans.len());
        for scan in scans.iter().take(self.gateway.config.scan_tasks) {
            let Some((route, request)) = self.whole(scan).filter(|(route, _)| route.is_local()) else { break };
            self.count(&route);
            asked.push(request.clone());
            let of_task = router.clone();
            let stop = stop::current();
            let span = trace::Span::child("parallel_scan", trace::SpanKind::Internal);
            tasks.push(router.tasks.spawn(async move {
                stop.iter().for_each(heavy::stops_with);
                heavy::enter().await;
                DiskReads::of(pin!(span.scope(pin!(of_task.send(&route, &header, Request::Scan(request)))))).await
            }));
        }
        let answers = self.guarded(pin!(async { Ok(join_all(tasks).await) })).await?;
        let mut pages = Vec::with_capacity(scans.len());
        for (request, answer) in asked.into_iter().zip(answers) {
            answer.iter().for_each(|(_, reads)| reads.add_to_thread());
            pages.push(match answer.map(|(answer, _)| answer) {
                Ok(Ok(Response::Page(reply))) => Some(self.page(&request, reply)?),
                Ok(Ok(other)) => return Err(unexpected(&other)),
                Ok(Err(SendError::Kv(e))) => return Err(e),
                Ok(Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_))) => None,
                Err(_) => return Err(KvError::Unavailable("the node is stopping".into())),
            });
        }
        Ok(pages)
    }

    /// One request a range and round. `None` where the long way is needed.
    async fn in_batches(&mut self, header: Header, scans: &[Scan]) -> Result<Vec<Option<Page>>, KvError> {
        let mut pages: Vec<Option<Page>> = vec![None; scans.len()];
        let mut groups: Vec<(Route, Vec<(usize, RangeScan)>)> = Vec::new();
        for (n, scan) in scans.iter().enumerate() {
            let mut whole = self.whole(scan);
            if whole.is_none() && self.is_plain(&scan.span) {
                // The route has not been used yet. It is looked up here, so that its range can be asked together with the others.
                let looked_up = self.gateway.router.route(&scan.span.start).await?.looked_up;
                self.also_waited(looked_up);
                whole = self.whole(scan);
            }
            let Some((route, request)) = whole else { continue };
            // Lookups mostly come sorted: the last group first.
            match groups.iter_mut().rev().find(|(of, _)| of.range == route.range) {
                Some((_, group)) => group.push((n, request)),
                None => groups.push((route, vec![(n, request)])),
            }
        }
        // What travels leaves first: a request to this node is evaluated as soon as it is sent.
        groups.sort_by_key(|(route, _)| route.is_local());
        while !groups.is_empty() {
            let (router, parallel) = (self.gateway.router.clone(), self.parallel_reads());
            groups.iter().for_each(|(route, _)| self.count(route));
            let sent = groups.iter().map(|(route, group)| (route, first_scans(group)));
            let answers = self
                .guarded(pin!(async {
                    Ok(join_all(sent.map(|(route, request)| send_read(&router, false, route, &header, request, &parallel))).await)
                }))
                .await?;
            self.count_parallel_trips(&parallel);
            let mut left = Vec::new();
            for ((route, mut group), answer) in groups.into_iter().zip(answers) {
                match answer {
                    Ok(Response::Pages(replies)) if !replies.is_empty() && replies.len() <= group.len() => {
                        let rest = group.split_off(replies.len());
                        for ((n, request), reply) in group.into_iter().zip(replies) {
                            pages[n] = Some(self.page(&request, reply)?);
                        }
                        if !rest.is_empty() {
                            left.push((route, rest));
                        }
                    }
                    Ok(other) => return Err(unexpected(&other)),
                    Err(SendError::Kv(e)) => return Err(e),
                    Err(SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {}
                }
            }
            groups = left;
        }
        Ok(pages)
    }

    /// What to ask for a scan, and where, if it is plain and one known range has all of it.
    fn whole(&self, scan: &Scan) -> Option<(Route, RangeScan)> {
        if !self.is_plain(&scan.span) {
            return None;
        }
        let route = self.gateway.router.route_now(&scan.span.start)?;
        let bytes = if scan.limit_bytes == 0 { PAGE_BYTES.get() } else { scan.limit_bytes };
        let request = RangeScan {
            recorded: self.records_reads() || self.is_constraint_read(),
            ..range_scan(scan, &scan.span, None, false, 0, bytes)
        };
        (!scan.span.is_empty() && route.span.covers(&scan.span)).then_some((route, request))
    }

    /// Takes an answer into the read set and makes it the page of its scan.
    fn page(&mut self, request: &RangeScan, mut reply: ScanReply) -> Result<Page, KvError> {
        let (resume, handed) = (reply.resume.clone(), reply.handed.take());
        let stretch = covered(&request.span, request.direction, resume.as_ref());
        // Without locks nothing moves the snapshot.
        let mut moved_to = Timestamp::ZERO;
        let rows = self.take_page(request, &stretch, reply, LockCheck::None, &mut moved_to)?;
        Ok(Page { rows, resume, handed })
    }
}

/// The request for as many of the first scans as fit into one, and for one at least.
fn first_scans(group: &[(usize, RangeScan)]) -> Request {
    let mut bytes = 0;
    let has_room = |scan: &&RangeScan| {
        let has_room = bytes < REQUEST_READ_BYTES.get();
        bytes += crate::request::scan_wire_bytes(&scan.span, scan.program.as_ref());
        has_room
    };
    Request::Scans { scans: group.iter().map(|(_, scan)| scan).take(SCANS_PER_REQUEST.get()).take_while(has_room).cloned().collect() }
}
