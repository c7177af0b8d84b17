//! Work that a transaction divides among ranges and nodes.

use super::*;

/// Finds the nodes that should do the work of a transaction, and accounts for that work.
#[must_use]
pub struct Routing<'a> {
    pub(in crate::coordinator) txn: &'a mut Txn,
}

impl<'a> Routing<'a> {
    /// A span cut at the borders of its ranges, in order, into `most` parts at most: the last one has what is left.
    pub fn scan_ranges(self, span: Span, most: usize) -> BoxFuture<'a, Result<Vec<Span>, KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            let outcome = self.txn.ranges_of(span, most).await;
            self.txn.settle(outcome)
        })
    }

    /// `spans` cut at the borders of their ranges, each part with its leaseholder as far as this gateway knows it. `None`: any node may read that part.
    pub fn leaseholders(self, spans: Vec<Span>) -> BoxFuture<'a, Result<Vec<(Span, Option<NodeId>)>, KvError>> {
        Box::pin(async move {
            self.txn.check_open()?;
            let outcome = self.txn.find_leaseholders(spans).await;
            self.txn.settle(outcome)
        })
    }

    /// While `on`, the next read of a table decides where the transaction should run. If this node leads those rows, it goes on. Otherwise the read is not
    /// sent: it fails with [`KvError::Retry`], and [`Topology::better_gateway`] names their leaseholder.
    pub fn probe_leaseholder(self, on: bool) {
        if !matches!(self.txn.probe, Probe::Found(_)) {
            self.txn.probe = if on && self.txn.options.as_of.is_none() { Probe::On } else { Probe::Off };
        }
    }

    /// Awaits `work`, in which leaves read at `nodes`. Fails if the transaction has to give up meanwhile, as in a deadlock.
    pub fn wait_for_leaves(self, nodes: &'a [NodeId], work: BoxFuture<'a, ()>) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move { self.txn.await_leaves(nodes, work).await })
    }

    /// Makes the reads of a leaf those of this transaction. Call it before any row of the leaf is used, and before the next read.
    pub fn add_leaf_reads(self, reads: &[u8]) -> Result<(), KvError> {
        self.txn.add_leaf_reads(reads)
    }

    /// On behalf of the transaction something outside of it was waited for, such as numbers of a counter.
    pub fn count_trips(self, trips: Trips) {
        self.txn.also_waited(trips)
    }
}
