//! Dependent requests that one node of another region sends for a gateway, so that together they take one trip between regions.
//!
//! There are two kinds: the validations of a commit followed by its writes, and a read of index entries followed by the reads of their rows.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures::future::join_all;
use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_replication::api::NodeId;
use meridian_storage::Key;

use super::moved::first_key;
use super::{CallWait, Route, Router, SendError, Target};
use crate::api::KvError;
use crate::request::{Batch, Delegated, Envelope, Header, PointGet, PointReply, Refusal, Request, Response};

/// How often a delegate follows a redirect before it leaves the request to the gateway.
const TRIES_MAX: usize = 3;
/// The rows that come with one answer, and their bytes. The gateway reads the others itself.
const ROWS_MAX: usize = 1024;
const ROW_BYTES_MAX: usize = 4 << 20;

/// Rows by their keys, as of the snapshot of the request that they came with.
pub(crate) type Rows = Vec<(Key, PointReply)>;

impl Router {
    /// The leaseholder of `route`, if it is in another region and can be reached.
    pub(crate) fn far_leaseholder(&self, route: &Route) -> Option<NodeId> {
        self.reachable_leaseholder(route).filter(|node| self.links.is_far(*node))
    }

    /// Whether another node in the region of `node` leads the range of `route`, or `node` itself.
    pub(crate) fn is_led_beside(&self, route: &Route, node: NodeId) -> bool {
        let Target::Remote(leader) = route.target else { return false };
        leader == node || {
            let region = |id: NodeId| self.directory.node(id).map(|info| info.locality.tier("region").map(str::to_owned));
            region(leader) == region(node)
        }
    }

    /// Sends a round of a commit to `node`, which leads `route`.
    pub(crate) async fn delegate_commit(
        &self,
        node: NodeId,
        route: &Route,
        header: Header,
        validations: Vec<Request>,
        writes: Vec<Request>,
    ) -> Delegated {
        let Ok(body) = postcard::to_stdvec(&Envelope::DelegatedCommit { header, validations, writes }) else {
            return Delegated::Incomplete;
        };
        self.remote_requests.fetch_add(1, Ordering::Relaxed);
        self.call_node(node, route.range, body, CallWait::WhileReachable).await.unwrap_or(Delegated::Incomplete)
    }

    /// Answers [`Envelope::DelegatedCommit`].
    pub(super) async fn serve_commit(&self, header: &Header, validations: &[Request], writes: &[Request]) -> Delegated {
        let in_order = async {
            let mut newest = Timestamp::ZERO;
            for answer in self.send_all(header, if Control::DelegatedValidation.is_off() { &[] } else { validations }).await? {
                let Response::Valid(compared) = answer else { return Ok(Delegated::Incomplete) };
                newest = newest.max(compared);
            }
            self.send_all(header, writes).await.map(|answers| Delegated::Written { newest, answers })
        };
        match in_order.await {
            Ok(outcome) => outcome,
            Err(SendError::Kv(error)) if !matches!(error, KvError::Overloaded(_) | KvError::Unavailable(_)) => Delegated::Failed(error),
            Err(_) => Delegated::Incomplete,
        }
    }

    async fn send_all(&self, header: &Header, requests: &[Request]) -> Result<Vec<Response>, SendError> {
        join_all(requests.iter().map(|request| self.send_in_region(header, request))).await.into_iter().collect()
    }

    /// Sends a request to its range, unless another region leads that.
    async fn send_in_region(&self, header: &Header, request: &Request) -> Result<Response, SendError> {
        for _ in 0..TRIES_MAX {
            let route = self.route(first_key(request).ok_or(SendError::Stale)?).await.map_err(SendError::Kv)?;
            if self.distance(&route).regions > 0 {
                // The route may be outdated, and no other request of this node may ever correct it.
                self.renew_behind(&route);
                break;
            }
            match self.send(&route, header, request.clone()).await {
                Err(SendError::Stale) => {}
                answer => return answer,
            }
        }
        Err(SendError::Stale)
    }

    /// [`Router::send`] for a plain read of index entries that `node` leads. `mapping`: see `ProgramEvaluator::row_keys`.
    pub(crate) async fn send_with_rows(
        &self,
        node: NodeId,
        route: &Route,
        header: &Header,
        request: Request,
        mapping: Bytes,
    ) -> Result<(Response, Rows), SendError> {
        if self.cache.read().is_guess(route.range) {
            return Ok((self.send(route, header, request).await?, Vec::new()));
        }
        let batch = Batch { range: route.range, header: *header, request, forward: false };
        let body = postcard::to_stdvec(&Envelope::BatchWithRows { batch, mapping })
            .map_err(|error| SendError::Kv(KvError::Internal(format!("encoding a request: {error}"))))?;
        self.remote_requests.fetch_add(1, Ordering::Relaxed);
        match self
            .call_node::<Result<(Response, Rows), Refusal>>(node, route.range, body, CallWait::WhileLeaseholder { forward: false })
            .await
        {
            Ok(Ok(answer)) => {
                self.lost.forget(route.range);
                Ok(answer)
            }
            Ok(Err(refusal)) => Err(self.refused(route, header, refusal).await),
            Err(error) => Err(self.not_reached(route, error)),
        }
    }

    /// Answers [`Envelope::BatchWithRows`].
    pub(super) async fn serve_with_rows(&self, batch: Batch, mapping: &[u8]) -> Result<(Response, Rows), Refusal> {
        let response = self.serve_one(batch.clone()).await?;
        let keys = self.leaseholders.row_keys(mapping, &entries(&batch.request, &response));
        let groups = self.group(&keys.iter().collect::<Vec<_>>()).await.unwrap_or_default();
        let get =
            |of_range: &[usize]| Request::Get { gets: of_range.iter().map(|at| PointGet { key: keys[*at].clone(), lock: None }).collect() };
        let requests: Vec<Request> = groups.iter().map(|(_, of_range)| get(of_range)).collect();
        let answers = join_all(requests.iter().map(|request| self.send_in_region(&batch.header, request))).await;
        let (mut rows, mut bytes) = (Vec::with_capacity(keys.len()), 0);
        for ((_, of_range), answer) in groups.into_iter().zip(answers) {
            let Ok(Response::Points(replies)) = answer else { continue };
            for (at, reply) in of_range.into_iter().zip(replies) {
                bytes += reply.value.as_ref().map_or(0, Bytes::len);
                rows.extend((bytes <= ROW_BYTES_MAX).then(|| (keys[at].clone(), reply)));
            }
        }
        Ok((response, rows))
    }
}

/// The first entries that a read has found.
fn entries<'r>(request: &'r Request, response: &'r Response) -> Vec<(&'r Key, &'r Bytes)> {
    let pages = match (request, response) {
        (Request::Get { gets }, Response::Points(replies)) => {
            return gets.iter().zip(replies).filter_map(|(get, reply)| Some((&get.key, reply.value.as_ref()?))).take(ROWS_MAX).collect();
        }
        (_, Response::Page(page)) => std::slice::from_ref(page),
        (_, Response::Pages(pages)) => pages,
        _ => &[],
    };
    pages.iter().flat_map(|page| &page.rows).map(|(key, value)| (key, value)).take(ROWS_MAX).collect()
}
