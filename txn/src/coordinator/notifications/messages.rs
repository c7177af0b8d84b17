//! What gateways tell each other about notifications. Every message may be lost, late or repeated.

use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_storage::mvcc::AttemptId;
use serde::{Deserialize, Serialize};

use super::queues::{Announcement, Outcome};
use super::with_queues;
use crate::api::KvError;
use crate::coordinator::Gateway;
use crate::coordinator::object_locks::{Answer, Member, Question, ask_or_fence};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::coordinator) enum Request {
    /// From a sender, before its commit. Answered with [`Reply::Floor`].
    Announce(Announcement),
    /// From a sender, after its commit.
    Finish(AttemptId, Outcome),
    /// To a sender: which of these publications will it still finish?
    Unfinished(Vec<AttemptId>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::coordinator) enum Reply {
    /// The transaction must commit above this timestamp.
    Floor(Timestamp),
    Finished,
    Unfinished(Vec<AttemptId>),
}

/// Answers a gateway, which may be this one.
pub(in crate::coordinator) fn serve(gateway: &Gateway, from: Member, request: Request) -> Reply {
    match request {
        Request::Announce(announcement) => {
            Reply::Floor(with_queues(gateway, |queues| queues.announce(from, announcement, gateway.clock.now().earliest)))
        }
        Request::Finish(id, outcome) => {
            with_queues(gateway, |queues| queues.finish(id, outcome));
            Reply::Finished
        }
        Request::Unfinished(mut ids) => {
            let unfinished = gateway.notifications.unfinished.lock();
            ids.retain(|id| unfinished.contains(id));
            Reply::Unfinished(ids)
        }
    }
}

/// Asks a gateway until it answers. `None`: it is fenced.
pub(super) async fn ask(gateway: &Arc<Gateway>, to: Member, request: Request) -> Result<Option<Reply>, KvError> {
    if to.node == gateway.router.node {
        return Ok(Some(serve(gateway, to, request)));
    }
    match ask_or_fence(gateway, to, &Question::Notifications(request)).await? {
        Some(Answer::Notifications(reply)) => Ok(Some(reply)),
        Some(other) => Err(KvError::Internal(format!("unexpected answer about notifications: {other:?}"))),
        None => Ok(None),
    }
}
