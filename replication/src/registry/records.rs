//! What the registry keeps in ranges, and what nodes say to each other about it.
//!
//! ```text
//!   0x02 ‖ 'c'               the cluster: its id and the version that founded it
//!   0x02 ‖ 'i' ‖ "node"      the last node id given out (u32); absent: only node 1, the founder, has one
//!   0x02 ‖ 'k'               the copysets, each a list of node ids; only in a large cluster
//!   0x02 ‖ 'n' ‖ id u32      a node: NodeRecord, and behind it what its binary and flags are, and what is wanted of it (Abilities)
//!   0x02 ‖ 'v'               the active version (u32); absent: the oldest
//! ```
//! Values are postcard. What was added later stands behind them (`meridian_storage::grown`), where older binaries do not look. An older binary that
//! writes its record anew leaves that part out. So the record of a node always tells what the binary can do that runs now.
//!
//! Ids are given out by compare-and-set on the counter. So a repeated call wastes an id and never gives one twice.

use bytes::{BufMut, Bytes, BytesMut};
use meridian_storage::grown::{self, Fields, Writer};
use meridian_storage::key::CLUSTER_PREFIX;
use meridian_storage::{Key, Span, Version};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::duty::{Member, Order};
use super::overlay::Changes;
use crate::api::{Locality, NodeId, RangeDescriptor};
use crate::node_status::{Duty, NodeLoad};
use crate::store_usage::StoreUsage;

/// The version of what is in this file.
pub(super) const VERSION: u32 = 1;
/// Most nodes that a message may name.
pub(super) const NODES_MAX: usize = 4096;

fn cluster_key_of(kind: u8, rest: &[u8]) -> Key {
    let mut key = BytesMut::with_capacity(2 + rest.len());
    key.put_u8(CLUSTER_PREFIX);
    key.put_u8(kind);
    key.put_slice(rest);
    key.freeze()
}

/// Where the cluster's own record is.
pub fn cluster_key() -> Key {
    cluster_key_of(b'c', &[])
}

/// Where the last node id given out is.
pub fn last_node_key() -> Key {
    cluster_key_of(b'i', b"node")
}

/// Where the record of a node is.
pub fn node_key(node: NodeId) -> Key {
    cluster_key_of(b'n', &node.0.to_be_bytes())
}

/// Where all node records are.
pub fn node_span() -> Span {
    Span::prefix(cluster_key_of(b'n', &[]))
}

/// Where the copysets are.
pub(super) fn copysets_key() -> Key {
    cluster_key_of(b'k', &[])
}

/// Where the active version is.
pub(crate) fn version_key() -> Key {
    cluster_key_of(b'v', &[])
}

/// The identity of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Its id.
    pub node: NodeId,
    /// The cluster to which it belongs.
    pub cluster: u128,
}

/// Where a node is reached.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addresses {
    /// Its node-to-node port.
    pub rpc: String,
    /// Its SQL port.
    pub sql: String,
    /// Its HTTP port.
    pub http: String,
}

/// The cluster, as its founder wrote it down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterRecord {
    /// Random, given out once.
    pub(crate) id: u128,
    /// Version of the registry's records.
    pub(crate) version: u32,
}

/// A node, as it wrote itself down. Of two records the one with the higher incarnation is newer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    /// Its id.
    pub(crate) id: NodeId,
    /// Where it is reached.
    pub(crate) addresses: Addresses,
    /// Where it stands.
    pub(crate) locality: Locality,
    /// Raised at every start and at every other change of the record.
    pub(crate) incarnation: u64,
    /// It was taken out of the cluster and may not come back: its replicas are replaced at once.
    pub(crate) removed: bool,
}

/// What stands behind a node's record in ranges: what the node can do, as it says itself, and what an operator wants of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Abilities {
    /// The newest version that its binary speaks; `None`: it knows no versions, and speaks the oldest alone.
    pub newest: Option<Version>,
    /// Its `--gc-ttl`, if it said.
    pub gc_ttl_ms: Option<u64>,
    /// What an operator wants of it. Only written once the cluster is at [`Version::NEGOTIATED`].
    pub duty: Duty,
}

impl NodeRecord {
    /// As it stands in ranges.
    pub(super) fn to_stored(&self, abilities: Abilities) -> Bytes {
        with_fields(self, |fields| {
            fields.field(Version::OLDEST, 1, &abilities.newest)?;
            fields.field(Version::OLDEST, 2, &abilities.gc_ttl_ms)?;
            fields.field(Version::OLDEST, 3, &abilities.duty)
        })
    }

    pub(super) fn from_stored(bytes: &[u8]) -> Result<(Self, Abilities), String> {
        let (record, mut fields) = read::<NodeRecord>(bytes)?;
        Ok((record, Abilities { newest: field(&mut fields, 1)?, gc_ttl_ms: field(&mut fields, 2)?, duty: field(&mut fields, 3)? }))
    }
}

/// All that a node knows of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Knowledge {
    pub records: Vec<NodeRecord>,
    pub first_range: Option<RangeDescriptor>,
}

/// One-way messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Gossip {
    /// I am here. `digest` covers the records that I know: if yours differs, tell me.
    Heartbeat { record: NodeRecord, load: NodeLoad, digest: u64, first_generation: u64 },
    /// What the sender knows.
    Knowledge(Knowledge),
    /// The receiver was removed from the cluster.
    YouAreRemoved,
    /// The records of nodes have changed in ranges: read them now.
    Look,
}

/// A message with what was added to it later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Said {
    pub gossip: Gossip,
    /// Of `Heartbeat`: the requests that the sender answers in a second, as leaseholder.
    pub requests: u64,
    /// Of `Heartbeat`, from cluster version 10.
    pub usage: Option<StoreUsage>,
    /// Of `Heartbeat` in a large cluster, from cluster version 10.
    pub changes: Option<Changes>,
}

impl Said {
    pub fn encode(&self) -> Bytes {
        with_fields(&self.gossip, |fields| {
            fields.field(Version::OLDEST, 1, &self.requests)?;
            fields.field(Version::OLDEST, 2, &self.usage)?;
            fields.field(Version::OLDEST, 3, &self.changes)
        })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (gossip, mut fields) = read::<Gossip>(bytes)?;
        Ok(Said { gossip, requests: field(&mut fields, 1)?, usage: field(&mut fields, 2)?, changes: field(&mut fields, 3)? })
    }
}

/// Calls. Binaries that know no versions know the first three.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Question {
    /// Give me an id.
    Join { version: u32 },
    /// Which nodes do you know?
    Nodes,
    /// Found the cluster (`meridian init`).
    Init,
    /// How far is the upgrade? `finish`: raise the active version if nothing holds it back. `without`: these nodes are gone for good.
    Upgrade { finish: bool, without: Vec<NodeId> },
    /// How do the nodes do? With an order to some of them, if there is one.
    Manage { order: Option<Order>, nodes: Vec<NodeId> },
    /// Which of the nodes that you share ranges with are in trouble? From cluster version 10 on.
    PeerFaults,
}

/// A call with what was added to it later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Call {
    pub question: Question,
    /// With `Nodes`: asks a process without a cluster for its vote.
    pub claim: Option<Claim>,
    /// Of `Init`: the caller understands that nothing may have to be founded. `true`: do not wait for the nodes that do not answer.
    pub alone: Option<bool>,
}

impl Call {
    pub fn of(question: Question) -> Self {
        Call { question, claim: None, alone: None }
    }

    pub fn encode(&self) -> Bytes {
        with_fields(&self.question, |fields| {
            fields.field(Version::OLDEST, 1, &self.claim)?;
            fields.field(Version::OLDEST, 2, &self.alone)
        })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (question, mut fields) = read::<Question>(bytes)?;
        Ok(Call { question, claim: field(&mut fields, 1)?, alone: field(&mut fields, 2)? })
    }
}

/// A node that wants to found the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Claim {
    /// Random, of its process. The lowest of those who want it at the same time has precedence.
    pub id: u128,
    /// Where it is reached.
    pub address: String,
}

/// Answers to calls.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Answer {
    /// To `Join`.
    Welcome { identity: Identity, knowledge: Knowledge },
    /// To `Nodes`.
    Nodes { cluster: u128, knowledge: Knowledge },
    /// To `Init`.
    Founded(Identity),
    /// To `Nodes` with a claim, by process `voter`, which has no cluster yet. `rival`: somebody else has its vote.
    Vote { voter: u128, rival: Option<String> },
    /// To `Init`: there was a cluster.
    Member { identity: Identity, joined_now: bool },
    /// To `Upgrade`.
    Upgrade(UpgradeStatus),
    /// To `Manage`.
    Members(Vec<Member>),
    /// To `PeerFaults`.
    PeerFaults(PeerFaults),
}

/// What a store has noticed of its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PeerFaults {
    pub lost: Vec<NodeId>,
    pub impaired_disks: Vec<NodeId>,
}

/// How far the upgrade of the cluster is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeStatus {
    /// In which version nodes write.
    pub active: Version,
    /// To which it can rise, or will once nothing holds it back; `None`: it is as new as the node that was asked.
    pub next: Option<Version>,
    /// Why it cannot rise now: a sentence for each reason.
    pub held_back: Vec<String>,
    /// How long nothing has held it back, and for how long that must be so before it rises by itself, in seconds.
    pub ready_secs: u64,
    /// See `ready_secs`.
    pub rises_after_secs: u64,
    /// Each member with the newest version that it speaks, and whether it is live.
    pub nodes: Vec<(NodeId, Version, bool)>,
}

/// Encodes; our own types always can be.
pub(super) fn encode<T: Serialize>(value: &T) -> Bytes {
    postcard::to_stdvec(value).expect("plain data has an encoding").into()
}

/// Decodes what a peer or a range holds.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    postcard::from_bytes(bytes).map_err(|error| format!("malformed registry record: {error}"))
}

fn with_fields<T: Serialize>(head: &T, add: impl FnOnce(&mut Writer) -> Result<(), grown::TooEarly>) -> Bytes {
    let mut writer = Writer::new(head, Version::OLDEST).expect("plain data has an encoding");
    add(&mut writer).expect("every field is there since the oldest version");
    writer.finish().into()
}

fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, Fields), String> {
    grown::read(bytes).map_err(|error| format!("malformed registry record: {error}"))
}

fn field<T: DeserializeOwned + Default>(fields: &mut Fields, number: u32) -> Result<T, String> {
    fields.take(number).map_err(|error| format!("malformed field {number} of a registry record: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_release_before_reads_what_nodes_say_of_each_other() {
        crate::forms::Shapes::new()
            .with::<Gossip>()
            .with::<Question>()
            .with::<Answer>()
            .with::<ClusterRecord>()
            .with::<crate::api::ReplicaRole>()
            .with::<Order>()
            .with::<Duty>()
            .with::<crate::registry::Health>()
            .check(std::path::Path::new("src/registry/forms.txt"));
    }

    /// What binaries that know no versions decode is what stood there before anything was added.
    #[test]
    fn binaries_that_know_no_versions_read_records_and_calls() {
        let record =
            NodeRecord { id: NodeId(3), addresses: Addresses::default(), locality: Locality::default(), incarnation: 2, removed: false };
        let abilities = Abilities { newest: Some(Version(7)), gc_ttl_ms: Some(60_000), duty: Duty::Leaving };
        let stored = record.to_stored(abilities);
        assert_eq!(decode::<NodeRecord>(&stored).unwrap(), record);
        assert_eq!(NodeRecord::from_stored(&stored).unwrap(), (record.clone(), abilities));
        assert_eq!(NodeRecord::from_stored(&encode(&record)).unwrap(), (record, Abilities::default()), "written by such a binary");

        let claim = Some(Claim { id: 5, address: "a:1".into() });
        let call = Call { claim, alone: Some(false), ..Call::of(Question::Init) };
        assert_eq!(decode::<Question>(&call.encode()).unwrap(), Question::Init);
        assert_eq!(Call::decode(&call.encode()).unwrap(), call);
        assert_eq!(Call::of(Question::Nodes).encode(), encode(&Question::Nodes), "nothing added, nothing changed");

        let said =
            Said { gossip: Gossip::YouAreRemoved, requests: 300, usage: Some(StoreUsage::of([(&b"a"[..], 7)], None)), changes: None };
        assert_eq!(decode::<Gossip>(&said.encode()).unwrap(), Gossip::YouAreRemoved);
        assert_eq!(Said::decode(&said.encode()).unwrap(), said);
        assert_eq!(Said::decode(&encode(&Gossip::Look)).unwrap().requests, 0);
    }
}
