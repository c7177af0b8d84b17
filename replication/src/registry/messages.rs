//! The receiving side of the registry.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use bytes::Bytes;
use tokio::time::Instant;

use super::Registry;
use super::init::NO_CLUSTER;
use super::overlay::Reason;
use super::records::{Answer, Call, Gossip, Identity, Question, Said, VERSION, encode};
use crate::api::NodeId;
use crate::transport::{Handler, NOBODY, Service, TrafficClass};

/// Hands what arrives to the registry, as long as there is one.
pub(super) struct Receiver(pub Weak<Registry>);

#[async_trait]
impl Handler for Receiver {
    fn message(&self, from: NodeId, body: Bytes) {
        let Some(registry) = self.0.upgrade() else { return };
        match Said::decode(&body) {
            Ok(said) if from != NOBODY => registry.hear(from, said),
            Ok(_) => {}
            Err(error) => tracing::warn!(peer = %from, "{error}"),
        }
    }

    async fn call(&self, _from: NodeId, body: Bytes) -> Result<Bytes, String> {
        let registry = self.0.upgrade().ok_or("this node is going down")?;
        let answer = registry.answer(Call::decode(&body)?).await?;
        Ok(encode(&answer))
    }
}

impl Registry {
    pub(super) fn tell(&self, peer: NodeId, message: Bytes) {
        // A peer that cannot be reached now is told again in a moment.
        let _ = self.transport.send(peer, TrafficClass::Control, Service::Registry, message);
    }

    fn hear(&self, from: NodeId, said: Said) {
        match said.gossip {
            Gossip::Heartbeat { record, load, digest, first_generation } => {
                if record.id != from {
                    return tracing::warn!(peer = %from, "a heartbeat in the name of {}", record.id);
                }
                // All nodes get an announcement, and one answer is enough.
                let is_announcement = said.changes.as_ref().is_some_and(|changes| changes.reason == Reason::Announcement);
                let (news, reply) = {
                    let mut table = self.table.lock();
                    if table.record(from).is_some_and(|known| known.removed) {
                        drop(table);
                        return self.tell(from, encode(&Gossip::YouAreRemoved));
                    }
                    let now = Instant::now();
                    let news = table.merge_record(record, now);
                    table.heard(from, load, said.requests, now);
                    table.set_usage(from, said.usage);
                    let we_know_more =
                        table.digest() != digest || table.first_range().is_some_and(|first| first.generation > first_generation);
                    if self.overlay.lock().receive(from, said.changes, now) {
                        self.heartbeat_now.notify_one();
                    }
                    (news, (we_know_more && !is_announcement).then(|| encode(&Gossip::Knowledge(table.knowledge()))))
                };
                if news {
                    self.connect_all();
                    if let Err(error) = self.changed() {
                        tracing::warn!("could not keep what is known of the cluster: {error}");
                    }
                }
                if let Some(reply) = reply {
                    self.tell(from, reply);
                }
            }
            Gossip::Knowledge(knowledge) => {
                if let Err(error) = self.learn(knowledge) {
                    tracing::warn!("could not keep what is known of the cluster: {error}");
                }
            }
            Gossip::YouAreRemoved => self.keep_removed(),
            Gossip::Look => self.look.notify_one(),
        }
    }

    async fn answer(self: &Arc<Self>, call: Call) -> Result<Answer, String> {
        if call.question == Question::Init {
            return self.init(call.alone).await;
        }
        if let Some(claim) = &call.claim {
            // Under one lock with the look at the identity: a vote is not given while this node founds.
            let mut founding = self.founding.lock();
            if self.identity.get().is_none() {
                return Ok(Answer::Vote { voter: founding.id(), rival: founding.asked(claim, Instant::now()) });
            }
        }
        // Likewise: whoever hears that there is no cluster here may vote for somebody else.
        let identity = self.identity.get().or_else(|| {
            let _founding = self.founding.lock();
            self.identity.get()
        });
        let us = identity.ok_or_else(|| format!("{NO_CLUSTER}; run `meridian init` against one node"))?;
        match call.question {
            Question::Join { version } if version != VERSION => {
                Err(format!("the new node has version {version} of the registry, this cluster version {VERSION}"))
            }
            Question::Join { .. } => {
                let node = self.allocate().await.map_err(|error| error.to_string())?;
                tracing::info!(%node, "a node joins");
                Ok(Answer::Welcome { identity: Identity { node, cluster: us.cluster }, knowledge: self.table.lock().knowledge() })
            }
            Question::Nodes => Ok(Answer::Nodes { cluster: us.cluster, knowledge: self.table.lock().knowledge() }),
            Question::Upgrade { finish, without } => {
                self.answer_upgrade(finish, without).await.map(Answer::Upgrade).map_err(|error| error.to_string())
            }
            Question::Manage { order, nodes } => {
                self.answer_manage(order, &nodes).await.map(Answer::Members).map_err(|error| error.to_string())
            }
            Question::PeerFaults => Ok(Answer::PeerFaults(self.peer_faults())),
            Question::Init => Err("already answered".into()),
        }
    }
}
