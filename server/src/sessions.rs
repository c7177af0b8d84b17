//! Sessions across nodes: [`Service::Sql`], over which the roster of one node asks those of others.
//!
//! What is said is the roster's business (`meridian_sql::session::monitoring::peers`); here is who is asked, and for how long one waits.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use meridian_replication::api::NodeId;
use meridian_replication::registry::{Health, Registry};
use meridian_replication::transport::{Handler, Service, TrafficClass, Transport};
use meridian_sql::session::Database;
use meridian_sql::session::monitoring::peers::{OtherNodes, Reply};

use crate::node::Node;
use crate::wire::listener::SqlListener;
use crate::wire::sessions::node_of;

/// How long a node has to answer. One that was stopped a moment ago still counts as up.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);
/// Nodes whose ids differ by so many give the same process ids.
const NODES: u32 = 1024;

/// Lets the sessions of this node be seen and ended from others, and theirs from here.
/// The console's messages share the service, and go to `console`.
pub(crate) fn exchange(node: &Node, port: &Arc<SqlListener>, transport: Arc<dyn Transport>, console: Arc<dyn Handler>) {
    transport.serve(Service::Sql, Arc::new(Receiver(node.database.clone(), console, node.registry.clone())));
    node.database.meet(Arc::new(Others { transport, registry: node.registry.clone(), port: Arc::downgrade(port) }));
}

/// Answers other nodes.
struct Receiver(Arc<Database>, Arc<dyn Handler>, Arc<Registry>);

#[async_trait]
impl Handler for Receiver {
    fn message(&self, _from: NodeId, _body: Bytes) {}

    async fn call(&self, from: NodeId, body: Bytes) -> Result<Bytes, String> {
        if body.first() == Some(&crate::console::MESSAGE_TAG) {
            return self.1.call(from, body).await;
        }
        if body[..] == [crate::survival::MESSAGE_TAG] {
            return crate::survival::answer(&self.0, &self.2).await;
        }
        self.0.answer(&body).ok_or_else(|| "this node does not know this form of question about sessions".into())
    }
}

/// Asks other nodes.
struct Others {
    transport: Arc<dyn Transport>,
    registry: Arc<Registry>,
    port: Weak<SqlListener>,
}

impl fmt::Debug for Others {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Others")
    }
}

impl Others {
    /// The other nodes and how they do.
    fn nodes(&self) -> impl Iterator<Item = (NodeId, Health)> {
        let here = self.transport.local();
        self.registry.statuses().into_iter().map(|s| (s.id, s.health)).filter(move |(id, _)| *id != here)
    }

    async fn ask(&self, node: NodeId, question: Bytes) -> Option<Bytes> {
        let answer = self.transport.call(node, TrafficClass::Kv, Service::Sql, question, ANSWER_WITHIN).await;
        answer.inspect_err(|error| tracing::debug!(%node, %error, "no word about sessions")).ok()
    }
}

#[async_trait]
impl OtherNodes for Others {
    async fn ask_all(&self, question: Bytes) -> Vec<Bytes> {
        let up = self.nodes().filter(|(_, health)| *health == Health::Live);
        join_all(up.map(|(node, _)| self.ask(node, question.clone()))).await.into_iter().flatten().collect()
    }

    fn members(&self) -> Vec<u32> {
        self.nodes().filter(|(_, health)| *health != Health::Dead).map(|(id, _)| id.0).collect()
    }

    async fn ask_home(&self, pid: i32, question: Bytes) -> Reply {
        let gives = |id: NodeId| id.0.wrapping_sub(1) % NODES + 1 == node_of(pid);
        let homes: Vec<NodeId> = self.nodes().filter(|(id, health)| gives(*id) && *health != Health::Dead).map(|(id, _)| id).collect();
        // As a rule there is one; more share the number only in clusters of more than a thousand nodes.
        match homes[..] {
            [] => Reply::NoNode,
            [node] => self.ask(node, question).await.map_or(Reply::Silence, Reply::Said),
            _ => Reply::Silence,
        }
    }

    fn cancel_here(&self, pid: i32, secret: &[u8]) {
        if let Some(port) = self.port.upgrade() {
            port.cancel(pid, secret);
        }
    }
}
