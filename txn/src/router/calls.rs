//! Carries the messages of `Kv::call`, and keeps the routes for them fresh.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_replication::api::NodeId;
use meridian_replication::transport::TransportError;
use meridian_storage::Key;

use super::{Route, Router, Target};
use crate::api::{CallFailure, CallHandler, KvError};
use crate::attempt;
use crate::request::{Batch, Envelope, Header, Request};

/// A call may take as long as any statement. Its sender watches the other node instead.
const DEADLINE: Duration = Duration::from_secs(30 * 24 * 3600);
/// How often a gateway asks whether the node that it forwards calls to still leads their range.
const CONFIRM_EVERY: Duration = Duration::from_secs(2);

impl Router {
    /// The route to `key` for a gateway that sends no request along it, and so gets no redirect. A request without effect takes the place of one.
    pub(crate) async fn confirmed_route(self: &Arc<Self>, key: &Key) -> Result<Route, KvError> {
        let route = self.route(key).await?;
        let is_guess = !route.is_local() && self.cache.read().is_guess(route.range);
        if is_guess {
            self.ask_leaseholder(key, &route).await;
            let looked_up = route.looked_up.and(self.distance(&route));
            return Ok(Route { looked_up, ..self.route(key).await? });
        }
        if !route.is_local() && self.confirmed.is_due(route.range, CONFIRM_EVERY) {
            let (router, key, route) = (self.clone(), key.clone(), route.clone());
            self.tasks.spawn(async move { router.ask_leaseholder(&key, &route).await });
        }
        Ok(route)
    }

    /// Updates the cache by what the node of a route says.
    async fn ask_leaseholder(&self, key: &Key, route: &Route) {
        let Target::Remote(node) = route.target else { return };
        // No transaction has this id, so the request only checks the lease and the bounds of the range.
        let header = Header::new(attempt::make(self.node, Timestamp::ZERO, 0), Timestamp::ZERO);
        let batch = Batch { range: route.range, header, request: Request::Release { key: key.clone() }, forward: false };
        let answer = self.call_replica(node, batch).await;
        let is_guess = self.cache.read().is_guess(route.range);
        match answer {
            Ok(Ok(_)) if is_guess => self.cache.write().redirect(route.range, Some(node)),
            Ok(Ok(_)) => {}
            Ok(Err(refusal)) => _ = self.refused(route, &header, refusal).await,
            Err(error) => _ = self.not_reached(route, error),
        }
    }

    pub(crate) fn serve_calls(&self, handler: Weak<dyn CallHandler>) {
        *self.call_handler.lock() = Some(handler);
    }

    pub(super) async fn answer_call(&self, body: Vec<u8>) -> Vec<u8> {
        let handler = self.call_handler.lock().as_ref().and_then(Weak::upgrade);
        match handler {
            Some(handler) => handler.answer(body).await,
            None => Vec::new(),
        }
    }

    pub(crate) async fn call_handler_of(self: &Arc<Self>, node: NodeId, body: Vec<u8>) -> Result<Bytes, CallFailure> {
        if node == self.node {
            let router = self.clone();
            let answer = self.tasks.spawn(async move { router.answer_call(body).await }).await.map_err(|_| CallFailure::NoAnswer)?;
            return if answer.is_empty() { Err(CallFailure::NotDelivered) } else { Ok(answer.into()) };
        }
        let body = postcard::to_stdvec(&Envelope::Call(body)).map_err(|_| CallFailure::NotDelivered)?;
        self.remote_requests.fetch_add(1, Ordering::Relaxed);
        match self.links.watched_call(node, body.into(), DEADLINE).await {
            Ok(answer) if answer.is_empty() => Err(CallFailure::NotDelivered),
            Ok(answer) => Ok(answer),
            Err(TransportError::Unreachable(_) | TransportError::Full(_)) => Err(CallFailure::NotDelivered),
            // An answer can be refused too.
            Err(TransportError::NoAnswer(_) | TransportError::Refused(..)) => Err(CallFailure::NoAnswer),
        }
    }
}
