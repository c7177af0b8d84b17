//! Sends requests for several ranges of one node in one message.
//!
//! The other node works on them side by side, and answers when all are done. So this suits callers that wait for all answers anyway: the phases of a commit.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use futures::future::join_all;
use meridian_clock::controls::Control;
use meridian_replication::api::NodeId;
use meridian_storage::Version;

use super::{CallWait, Route, Router, SendError, Target};
use crate::api::KvError;
use crate::request::{Batch, Envelope, Header, Refusal, Request, Response};

/// Larger requests travel alone, so that they do not wait for each other.
const MESSAGE_BYTES_MAX: usize = 1 << 20;

type Answer = Result<Response, SendError>;

impl Router {
    /// [`Router::send`] for each request, all at the same time. The answers are in the same order.
    pub(crate) async fn send_combined(&self, header: &Header, requests: Vec<(&Route, Request)>) -> Vec<Answer> {
        let may_combine = requests.len() > 1 && self.all_know(Version::SPILLED_WRITES);
        let (mut messages, mut by_node) = (Vec::<(Option<NodeId>, Vec<usize>, Vec<(&Route, Request)>)>::new(), BTreeMap::new());
        for (place, (route, request)) in requests.into_iter().enumerate() {
            let node = self.reachable_leaseholder(route).filter(|_| may_combine);
            let at = node.map_or(messages.len(), |node| *by_node.entry(node).or_insert(messages.len()));
            if at == messages.len() {
                messages.push((node, Vec::new(), Vec::new()));
            }
            messages[at].1.push(place);
            messages[at].2.push((route, request));
        }
        let sends = messages.into_iter().map(|(node, places, requests)| async move {
            let answers = match node {
                Some(node) if requests.len() > 1 => Box::pin(self.send_to_node(node, header, requests)).await,
                _ => self.send_each(header, requests).await,
            };
            places.into_iter().zip(answers)
        });
        let mut answers: Vec<(usize, Answer)> = join_all(sends).await.into_iter().flatten().collect();
        answers.sort_by_key(|(place, _)| *place);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }

    /// The other node that leads a route's range, unless the last call to it has failed.
    pub(crate) fn reachable_leaseholder(&self, route: &Route) -> Option<NodeId> {
        match route.target {
            Target::Remote(node) if !self.links.is_unreached(node) => Some(node),
            _ => None,
        }
    }

    async fn send_each(&self, header: &Header, requests: Vec<(&Route, Request)>) -> Vec<Answer> {
        join_all(requests.into_iter().map(|(route, request)| self.send(route, header, request))).await
    }

    async fn send_to_node(&self, node: NodeId, header: &Header, requests: Vec<(&Route, Request)>) -> Vec<Answer> {
        let wait = CallWait::of(requests.iter().map(|(_, request)| request), false);
        let batch =
            |(route, request): &(&Route, Request)| Batch { range: route.range, header: *header, request: request.clone(), forward: false };
        let body = postcard::to_stdvec(&Envelope::Batches(requests.iter().map(batch).collect()));
        let Some(body) = body.ok().filter(|body| body.len() <= MESSAGE_BYTES_MAX) else { return self.send_each(header, requests).await };
        let routes: Vec<&Route> = requests.into_iter().map(|(route, _)| route).collect();
        self.remote_requests.fetch_add(1, Ordering::Relaxed);
        let mut answers: Vec<Result<Response, Refusal>> = match self.call_node(node, routes[0].range, body, wait).await {
            Ok(answers) => answers,
            Err(error) => return routes.into_iter().map(|route| Err(self.not_reached(route, error.clone()))).collect(),
        };
        if answers.len() != routes.len() {
            let error = KvError::Internal(format!("{node} has answered {} of {} requests", answers.len(), routes.len()));
            return routes.iter().map(|_| Err(SendError::Kv(error.clone()))).collect();
        }
        if Control::CombinedAnswers.is_off() {
            answers = vec![answers[0].clone(); routes.len()];
        }
        let taken = routes.into_iter().zip(answers).map(|(route, answer)| async move {
            match answer {
                Ok(response) => {
                    self.lost.forget(route.range);
                    Ok(response)
                }
                Err(refusal) => Err(self.refused(route, header, refusal).await),
            }
        });
        join_all(taken).await
    }
}
