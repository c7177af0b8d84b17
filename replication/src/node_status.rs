//! The health, load and duty of a node: the registry tracks them, and the allocator decides by them.

use serde::{Deserialize, Serialize};

use crate::api::{Locality, NodeId};

/// A node, as placement and status pages look at it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// The node.
    pub id: NodeId,
    /// Where it stands.
    pub locality: Locality,
    /// How it does.
    pub health: Health,
    /// What it holds, by its last heartbeat.
    pub load: NodeLoad,
    /// Requests a second that it answers as leaseholder, likewise.
    pub requests: u64,
    /// What an operator wants of it.
    pub duty: Duty,
}

/// How a node does, seen from here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Health {
    /// Heard of within the liveness window.
    Live,
    /// Silent, but not for long enough to give up on it.
    Suspect,
    /// Silent for longer than `dead_after`, or removed: its replicas are to be replaced.
    Dead,
}

/// How much a node holds, for balance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeLoad {
    /// Replicas of whatever role.
    pub replicas: u64,
    /// Leases.
    pub leases: u64,
}

/// What is wanted of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Duty {
    /// To hold replicas and leases, and to serve clients.
    #[default]
    Serving,
    /// To give its leases away and to send its clients away. Its replicas stay: it will be back.
    Draining,
    /// The leases and clients of a draining node are gone.
    Drained,
    /// To give all that it has to the others, and to go.
    Leaving,
}

impl Duty {
    /// In a word, for lists.
    pub fn word(self) -> &'static str {
        match self {
            Duty::Serving => "serving",
            Duty::Draining => "draining",
            Duty::Drained => "drained",
            Duty::Leaving => "leaving",
        }
    }
}
