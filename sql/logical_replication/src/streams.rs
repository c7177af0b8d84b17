//! What the streams and subscriptions of one node share.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use meridian_txn::Kv;

use crate::catalog::descriptor::Oid;
use crate::catalog::replication::Definitions;
use crate::catalog::store::CatalogStore;
use crate::error::Result;
use crate::exec::spill::SpillArea;
use crate::metrics::{ReplicationGauges, count_stopped_subscriptions};
use crate::outbound::protect_slots;
use crate::publisher::Connector;

/// How often a node reads the slots.
const MAINTAIN_EVERY: Duration = Duration::from_secs(5);

/// A node's state of logical replication.
#[derive(Debug)]
pub struct Streams {
    pub(crate) kv: Arc<Kv>,
    pub(crate) catalog: Arc<CatalogStore>,
    pub(crate) spill: SpillArea,
    /// How subscriptions reach their publishers.
    pub connector: OnceLock<Arc<dyn Connector>>,
    /// The values of the metrics.
    pub gauges: ReplicationGauges,
    /// Held for a round of the change log, so that the callers on this node share rounds.
    pub(crate) change_log_round: tokio::sync::Mutex<()>,
}

impl Streams {
    /// Streams sort large transactions in `spill`.
    pub fn new(kv: Arc<Kv>, catalog: Arc<CatalogStore>, spill: SpillArea) -> Self {
        Streams { kv, catalog, spill, connector: OnceLock::new(), gauges: Default::default(), change_log_round: Default::default() }
    }

    /// Protects the positions of slots from garbage collection, and refreshes the metrics. Never returns.
    pub async fn maintain(self: Arc<Self>) {
        let mut protections = Vec::new();
        loop {
            tokio::time::sleep(MAINTAIN_EVERY).await;
            let protected = protect_slots(&self, &mut protections).await;
            if let Err(error) = protected.and(count_stopped_subscriptions(&self).await) {
                tracing::debug!(%error, "the state of logical replication could not be read");
            }
        }
    }

    /// The publications and recorded tables that a database has now.
    pub async fn present_definitions(&self, database: Oid) -> Result<Definitions> {
        Ok(Definitions::in_database(&*self.catalog.present().await?, database))
    }
}
