//! Carries the messages of the job scheduler. They share the node's one call handler with forwarded calls.

use async_trait::async_trait;
use meridian_sql_jobs::{Assignment, JobId, Peers};
use meridian_txn::Kv;
use meridian_txn::api::NodeId;

use super::message::Request;

pub struct JobPeers<'a>(pub &'a Kv);

#[async_trait]
impl Peers for JobPeers<'_> {
    async fn assign(&self, node: NodeId, assignment: &Assignment) -> Option<Vec<JobId>> {
        let body = postcard::to_stdvec(&Request::Jobs(assignment.clone())).ok()?;
        postcard::from_bytes(&self.0.call(node, body, false).await.ok()?).ok()
    }
}
