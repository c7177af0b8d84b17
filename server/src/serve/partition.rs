//! Network partitions for trials on one machine: `meridian cluster partition` writes a file, and each node cuts its own connections by it.
//!
//! Each line of the file lists the ids of the nodes on one side. A missing file means no partition.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use meridian_replication::api::NodeId;
use meridian_replication::transport::Transport;
use meridian_replication::transport::grpc::GrpcTransport;

/// The long name of the flag.
pub(crate) const FLAG: &str = "partition-file";
/// How often a node reads the file.
pub(crate) const POLL: Duration = Duration::from_millis(200);

/// The nodes on other lines than `node`. None if it is on no line.
fn cut_off(text: &str, node: NodeId) -> BTreeSet<NodeId> {
    let side = |line: &str| -> BTreeSet<NodeId> { line.split_whitespace().filter_map(|id| id.parse().ok().map(NodeId)).collect() };
    let (own, others): (Vec<BTreeSet<NodeId>>, Vec<BTreeSet<NodeId>>) = text.lines().map(side).partition(|side| side.contains(&node));
    if own.is_empty() { BTreeSet::new() } else { others.into_iter().flatten().collect() }
}

/// Follows the file for as long as the node runs.
pub(super) async fn follow(file: PathBuf, transport: Arc<GrpcTransport>) {
    let mut blocked = BTreeSet::new();
    loop {
        let wanted = cut_off(&tokio::fs::read_to_string(&file).await.unwrap_or_default(), transport.local());
        for peer in wanted.symmetric_difference(&blocked) {
            let is_cut = wanted.contains(peer);
            tracing::warn!(%peer, is_cut, "the partition file has changed a connection");
            transport.block(*peer, is_cut, is_cut);
        }
        blocked = wanted;
        tokio::time::sleep(POLL).await;
    }
}
