//! Finds out whether the nodes at the join addresses belong to another cluster.
//!
//! Two clusters whose nodes name each other came about by mistake: by two foundings, or by a disk that was put into another machine. Clients would find
//! other rows at each of them. So a node does not serve if it hears nobody of its own cluster, and a member of another one at a join address. It says so,
//! and looks again until that has changed. A node that hears its own cluster goes on serving: then the other node is the one that is wrong.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::records::{Answer, Call, Question};
use super::rounds::jittered;
use super::{Health, Registry, RegistryError, Standing};

/// A restarted node waits at most so long to hear whose the join addresses are.
const LOOK_LIMIT: Duration = Duration::from_secs(1);

impl Registry {
    /// Returns when there is no reason not to serve.
    pub(super) async fn wait_out_strangers(self: &Arc<Self>) {
        let mut rng = self.entropy.fork("strangers").rng();
        while let Some(why) = self.among_strangers().await {
            tracing::error!("{why}. This node does not serve");
            tokio::time::sleep(jittered(self.options.retry * 4, &mut rng)).await;
        }
    }

    /// Asks the join addresses while nobody of this cluster is heard: after a restart everybody may have moved. Answers why this node must not serve, if so.
    pub(super) async fn among_strangers(self: &Arc<Self>) -> Option<String> {
        if self.hears_a_member() {
            return None;
        }
        let us = self.identity.get()?;
        let question = Call::of(Question::Nodes);
        let ask = |address: String| {
            let (registry, question) = (self.clone(), question.clone());
            async move { (registry.ask(&address, &question).await, address) }
        };
        let mut answers: FuturesUnordered<_> = self.others().into_iter().map(ask).collect();
        let mut stranger = None;
        let look = async {
            while let Some((answer, address)) = answers.next().await {
                match answer {
                    Ok(Answer::Nodes { cluster, knowledge }) if cluster == us.cluster => {
                        if let Err(error) = self.learn(knowledge) {
                            tracing::warn!("could not keep what is known of the cluster: {error}");
                        }
                        return true;
                    }
                    Ok(Answer::Nodes { cluster, .. }) => stranger = Some((address, format!("cluster {cluster:032x}"))),
                    Err(RegistryError::Peer { error, .. }) if error.is_other_cluster() => stranger = Some((address, error.to_string())),
                    _ => {}
                }
            }
            false
        };
        let at_home = tokio::time::timeout(LOOK_LIMIT, look).await.unwrap_or(false);
        let (address, how) = stranger.filter(|_| !at_home && !self.hears_a_member())?;
        Some(format!(
            "the node at {address} belongs to another cluster than the store of this one, and nobody of this one's answers ({how}). One of the two has to begin \
             anew with an empty data directory, or the --join addresses are wrong"
        ))
    }

    pub(super) fn hears_a_member(&self) -> bool {
        let us = self.transport.local();
        self.statuses().iter().any(|status| status.id != us && status.health == Health::Live)
    }

    /// A node that serves has found itself among strangers.
    pub(super) fn stop_serving(&self, why: String) {
        self.standing.send_if_modified(|standing| {
            let news = *standing == Standing::Member;
            if news {
                *standing = Standing::AmongStrangers(why);
            }
            news
        });
    }
}
