//! Requests that a gateway sends to all other nodes: for their hot ranges, and to reload the span configurations.

use std::cmp::Reverse;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use meridian_replication::api::{Directory, NodeId, RangeHost};
use meridian_replication::store::{AdminRequest, HotRange, admin_call, hot_ranges};
use meridian_replication::transport::Transport;

/// How long a node has to answer: one that was stopped a moment ago still counts as up.
const ANSWER_WITHIN: Duration = Duration::from_millis(700);

/// The nodes of the cluster, for questions to all of them.
pub(crate) struct Broadcast {
    pub host: Arc<dyn RangeHost>,
    pub transport: Arc<dyn Transport>,
    pub directory: Arc<dyn Directory>,
}

impl fmt::Debug for Broadcast {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Broadcast")
    }
}

impl Broadcast {
    /// Those that are up.
    fn live(&self) -> Vec<NodeId> {
        let here = self.host.node();
        self.directory.nodes().into_iter().filter(|node| node.live && node.id != here).map(|node| node.id).collect()
    }

    /// Every node, this one too, reads what tables want of their ranges now rather than in some seconds. Nodes that do not answer read it then. `false`: replicas are where they
    /// are.
    pub async fn have_all_look(&self) -> bool {
        if !self.host.look_at_wishes() {
            return false;
        }
        let (others, request) = (self.live(), AdminRequest::LookAtWishes);
        let answers = join_all(others.iter().map(|node| admin_call(&*self.transport, *node, &request, ANSWER_WITHIN))).await;
        for (node, answer) in others.into_iter().zip(answers) {
            if let Err(error) = answer {
                tracing::debug!(%node, %error, "looks later at what tables want of their ranges");
            }
        }
        true
    }

    /// The hot ranges of all nodes that answer, each with its leaseholder, the hottest first.
    pub async fn hot_ranges(&self) -> Vec<(NodeId, HotRange)> {
        let here = self.host.node();
        let others = self.live();
        let answers = join_all(others.iter().map(|node| hot_ranges(&*self.transport, *node, ANSWER_WITHIN))).await;
        let mut hot: Vec<(NodeId, HotRange)> = self.host.hot_ranges().into_iter().map(|range| (here, range)).collect();
        for (node, answer) in others.into_iter().zip(answers) {
            match answer {
                Ok(ranges) => hot.extend(ranges.into_iter().map(|range| (node, range))),
                Err(error) => tracing::debug!(%node, %error, "no word about hot ranges"),
            }
        }
        hot.sort_by_key(|(node, hot)| (Reverse(hot.requests), hot.range, *node));
        hot
    }
}
