//! Transactions that run at another node than their client's: which node that should be (`Routing::probe_leaseholder`), and whose they are (`Declarations::origin`).

use meridian_replication::api::NodeId;
use meridian_storage::Key;

use crate::api::{KvError, RetryCause};
use crate::attempt;
use crate::coordinator::Txn;
use crate::coordinator::large::spill::TABLES_START;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::coordinator) enum Probe {
    #[default]
    Off,
    /// No table has been read yet.
    On,
    /// That node leads the first rows.
    Found(NodeId),
}

impl Txn {
    pub(in crate::coordinator) fn client_node(&self) -> NodeId {
        self.origin.unwrap_or(self.gateway.router.node)
    }

    /// Lets this node's leaseholders know the client's node of a new attempt.
    pub(in crate::coordinator) fn announce_origin(&mut self) {
        if let Some(origin) = self.origin {
            self.attempt.0 |= u128::from(attempt::FORWARDED);
            self.gateway.router.leaseholders().origins.lock().insert(self.attempt, origin);
        }
    }

    pub(in crate::coordinator) fn forget_origin(&self) {
        if self.origin.is_some() {
            self.gateway.router.leaseholders().origins.lock().remove(&self.attempt);
        }
    }

    /// Runs before a read of `key` while the probe is on.
    pub(in crate::coordinator) async fn probe_before_read(&mut self, key: &Key) -> Result<(), KvError> {
        let router = self.gateway.router.clone();
        if key[..] < *TABLES_START || router.is_global(key) {
            return Ok(());
        }
        self.probe = Probe::Off;
        let route = router.confirmed_route(key).await;
        let route = self.settle(route)?;
        self.also_waited(route.looked_up);
        let Some(node) = router.reachable_leaseholder(&route) else { return Ok(()) };
        self.probe = Probe::Found(node);
        self.settle(Err(RetryCause::ReadChanged.at(key.clone())))
    }
}
