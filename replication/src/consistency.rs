//! The result of comparing the replicas of a range by checksum. `store::consistency` runs the comparison.

use crate::api::{NodeId, RangeId};

/// What a comparison found.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ChecksumReport {
    /// The range.
    pub range: RangeId,
    /// The log index at which the states were compared.
    pub index: u64,
    /// The checksum of each replica that answered.
    pub sums: Vec<(NodeId, u64)>,
    /// The nodes whose replica differs from the majority of those that answered.
    pub differing: Vec<NodeId>,
    /// Nodes that did not answer in time.
    pub missing: Vec<NodeId>,
}
