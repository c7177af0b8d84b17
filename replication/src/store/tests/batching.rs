//! Proposals of one round share a `MsgAppend`, which must hold consecutive entries.

use raft::prelude::{Message, MessageType};
use tokio::sync::oneshot;

use super::*;
use crate::store::codec::{Packet, PacketBody, RaftMessage as _};
use crate::store::membership::Change;
use crate::store::worker::{Request, WorkerMessage};

const TABLES: RangeId = RangeId(3);

/// A follower's answer to a heartbeat. While entries are in flight to that follower, the leader replies with an empty `MsgAppend`.
fn heartbeat_response(follower: &ReplicaDescriptor, leader: ReplicaId, term: Term) -> WorkerMessage {
    let mut message = Message { from: follower.id.0, to: leader.0, term: term.0, ..Message::default() };
    message.set_msg_type(MessageType::MsgHeartbeatResponse);
    let body = PacketBody::Raft { message: message.bytes().into(), stamp: 0, release: None, start: Bytes::new() };
    WorkerMessage::Packets { from: follower.node, packets: vec![Packet { range: TABLES, from: follower.id, to: leader, body }] }
}

/// One round queues an empty `MsgAppend`, a membership change and three commands. If the commands joined the empty message, it would skip the
/// change, and both followers would stop on the gap.
#[tokio::test(start_paused = true)]
async fn commands_behind_a_membership_change_leave_no_gap() {
    let mut world = World::replicated(1, 4).await;
    world.put("\x10settled", "0").await;
    let (leader, lease) = world.leaseholder(TABLES).unwrap();
    let store = world.store(leader.0).clone();
    let replica = store.replica(TABLES).unwrap();
    let descriptor = replica.descriptor();
    let leader_id = descriptor.replica_on(leader).unwrap().id;

    let mut proposals = vec![replica.propose(&lease, world.command("\x10in flight", "1"))];
    // The worker sends that entry. No follower can have synced it yet.
    world.run(MS).await;

    // Nothing yields from here to the last proposal, so the worker takes all of it in one round.
    let worker = &store.ctx.worker(TABLES).requests;
    for follower in descriptor.replicas.iter().filter(|replica| replica.node != leader) {
        assert!(worker.try_send(heartbeat_response(follower, leader_id, lease.term)).is_ok());
    }
    let (done, changed) = oneshot::channel();
    let request = Request::Change { change: Change::AddNonVoter(NodeId(4)), done };
    assert!(worker.try_send(WorkerMessage::Request { range: TABLES, request }).is_ok());
    let keys = ["\x10a", "\x10b", "\x10c"];
    proposals.extend(keys.map(|key| replica.propose(&lease, world.command(key, "2"))));

    world.run(Duration::from_secs(2)).await;
    for node in 1..=4 {
        for key in keys {
            assert_eq!(world.get(node, key).as_deref(), Some("2"), "{key:?} on node {node}");
        }
    }
    changed.await.unwrap().unwrap();
    futures::future::try_join_all(proposals).await.unwrap();
}
