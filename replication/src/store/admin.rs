//! Range administration from other nodes: [`Service::Admin`].

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_storage::{Key, StorageError};
use serde::{Deserialize, Serialize};

use super::Store;
use super::codec::{from_bytes, to_bytes};
use super::merge::steps::{self, Neighbour};
use crate::api::{AdminError, HotRange, NodeId, NotLeaseholder, ProposeError, RangeAdmin as _, RangeDescriptor, RangeHost as _, RangeId};
use crate::consistency::ChecksumReport;
use crate::transport::{Handler, Service, TrafficClass, Transport, TransportError};

/// What can be asked of the node that leads a range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdminRequest {
    /// [`crate::api::RangeReplica::split`]
    Split { range: RangeId, key: Key },
    /// [`crate::api::RangeReplica::transfer_lease`]
    TransferLease { range: RangeId, to: NodeId },
    /// [`crate::api::RangeAdmin::change_replicas`]
    ChangeReplicas { range: RangeId, add: Option<NodeId>, remove: Option<NodeId> },
    /// [`Store::check_replicas`]
    Checksum { range: RangeId },
    /// [`crate::api::RangeHost::hot_ranges`]
    HotRanges,
    /// [`crate::api::RangeHost::look_at_wishes`]
    LookAtWishes,
    /// [`steps::confirm`]
    Confirm { range: RangeId, generation: u64 },
    /// [`steps::decline`]
    Decline { start: Key, generation: u64 },
    /// [`steps::neighbour`]
    Neighbour { start: Key },
    /// [`steps::finish`]
    Merge { range: RangeId, left: RangeDescriptor },
}

/// What came of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdminReply {
    /// Done.
    Done,
    /// The answer to [`AdminRequest::Checksum`].
    Checksum(ChecksumReport),
    /// Ask `leader`.
    NotLeaseholder(NotLeaseholder),
    /// [`AdminError::Invalid`]
    Invalid(String),
    /// [`ProposeError::Ambiguous`]
    Ambiguous(RangeId),
    /// [`ProposeError::Overloaded`]
    Overloaded(RangeId),
    /// [`StorageError::DiskFull`]
    DiskFull(String),
    /// Any other failure of the store there.
    Storage(String),
    /// The answer to [`AdminRequest::HotRanges`].
    HotRanges(Vec<HotRange>),
    /// The answer to [`AdminRequest::Neighbour`].
    Neighbour(Neighbour),
}

impl From<AdminError> for AdminReply {
    fn from(error: AdminError) -> Self {
        match error {
            AdminError::NotLeaseholder(e) | AdminError::Propose(ProposeError::NotLeaseholder(e)) => AdminReply::NotLeaseholder(e),
            AdminError::Invalid(why) => AdminReply::Invalid(why),
            AdminError::Propose(ProposeError::Ambiguous(range)) => AdminReply::Ambiguous(range),
            AdminError::Propose(ProposeError::Overloaded(range)) => AdminReply::Overloaded(range),
            AdminError::Propose(ProposeError::Storage(StorageError::DiskFull(what))) => AdminReply::DiskFull(what),
            AdminError::Propose(ProposeError::Storage(error)) => AdminReply::Storage(error.to_string()),
        }
    }
}

/// Why a request to another node has no answer.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AdminCallError {
    /// The node could not be asked, or did not answer.
    #[error(transparent)]
    Transport(#[from] TransportError),
    /// It answered with an error.
    #[error(transparent)]
    Admin(#[from] AdminError),
}

/// Asks `node` to carry out `request`. `Ok(None)` unless it was a checksum.
pub async fn call(
    transport: &dyn Transport,
    node: NodeId,
    request: &AdminRequest,
    deadline: Duration,
) -> Result<Option<ChecksumReport>, AdminCallError> {
    let answer = transport.call(node, TrafficClass::Control, Service::Admin, to_bytes(request).into(), deadline).await?;
    let reply: AdminReply = from_bytes(&answer, "admin reply").map_err(|e| TransportError::Refused(node, e.to_string()))?;
    let error = match reply {
        AdminReply::Done => return Ok(None),
        AdminReply::Checksum(report) => return Ok(Some(report)),
        AdminReply::HotRanges(_) | AdminReply::Neighbour(_) => {
            return Err(TransportError::Refused(node, "an answer to another question".into()).into());
        }
        AdminReply::NotLeaseholder(e) => AdminError::NotLeaseholder(e),
        AdminReply::Invalid(why) => AdminError::Invalid(why),
        AdminReply::Ambiguous(range) => AdminError::Propose(ProposeError::Ambiguous(range)),
        AdminReply::Overloaded(range) => AdminError::Propose(ProposeError::Overloaded(range)),
        AdminReply::DiskFull(what) => AdminError::Propose(ProposeError::Storage(StorageError::DiskFull(what))),
        AdminReply::Storage(what) => AdminError::Propose(ProposeError::Storage(StorageError::Io(what))),
    };
    Err(error.into())
}

/// Asks `node` which of the ranges that it leads are asked for most. A node of the release before refuses.
pub async fn hot_ranges(transport: &dyn Transport, node: NodeId, deadline: Duration) -> Result<Vec<HotRange>, TransportError> {
    let question = to_bytes(&AdminRequest::HotRanges).into();
    let answer = transport.call(node, TrafficClass::Control, Service::Admin, question, deadline).await?;
    match from_bytes(&answer, "admin reply") {
        Ok(AdminReply::HotRanges(ranges)) => Ok(ranges),
        Ok(other) => Err(TransportError::Refused(node, format!("unexpected answer: {other:?}"))),
        Err(error) => Err(TransportError::Refused(node, error.to_string())),
    }
}

/// Asks `node` what the range that ends at `start` is like. `None`: it does not lead it.
pub(crate) async fn neighbour(transport: &dyn Transport, node: NodeId, start: &Key, deadline: Duration) -> Option<Neighbour> {
    let question = to_bytes(&AdminRequest::Neighbour { start: start.clone() }).into();
    let answer = transport.call(node, TrafficClass::Control, Service::Admin, question, deadline).await.ok()?;
    match from_bytes(&answer, "admin reply") {
        Ok(AdminReply::Neighbour(neighbour)) => Some(neighbour),
        _ => None,
    }
}

/// The receiving side.
pub(crate) struct AdminHandler(pub Arc<Store>);

#[async_trait]
impl Handler for AdminHandler {
    fn message(&self, _: NodeId, _: Bytes) {}

    async fn call(&self, _: NodeId, body: Bytes) -> Result<Bytes, String> {
        let request: AdminRequest = from_bytes(&body, "admin request").map_err(|e| e.to_string())?;
        let reply = self.carry_out(request).await.unwrap_or_else(AdminReply::from);
        Ok(to_bytes(&reply).into())
    }
}

impl AdminHandler {
    async fn carry_out(&self, request: AdminRequest) -> Result<AdminReply, AdminError> {
        match request {
            AdminRequest::Split { range, key } => {
                let replica = self.0.replica(range).ok_or(NotLeaseholder { range, leader: None })?;
                replica.split(key).await?;
            }
            AdminRequest::TransferLease { range, to } => self.0.transfer_lease(range, to).await?,
            AdminRequest::ChangeReplicas { range, add, remove } => self.0.change_replicas(range, add, remove).await?,
            AdminRequest::Checksum { range } => return self.0.check_replicas(range).await.map(AdminReply::Checksum),
            AdminRequest::LookAtWishes => _ = self.0.look_at_wishes(),
            AdminRequest::Confirm { range, generation } => steps::confirm(&self.0.ctx, range, generation).await?,
            AdminRequest::Decline { start, generation } => steps::decline(&self.0.ctx, &start, generation).await?,
            AdminRequest::Neighbour { start } => return steps::neighbour(&self.0.ctx, &start).map(AdminReply::Neighbour),
            AdminRequest::Merge { range, left } => steps::finish(&self.0.ctx, range, &left).await?,
            AdminRequest::HotRanges => return Ok(AdminReply::HotRanges(self.0.hot_ranges())),
        }
        Ok(AdminReply::Done)
    }
}
