//! Where keys are, as far as the gateway knows without a request.

use super::*;

/// The distance from a transaction to its keys.
#[derive(Clone, Copy)]
pub struct Topology<'a> {
    pub(in crate::coordinator) txn: &'a Txn,
}

impl Topology<'_> {
    /// Whether a read with [`ReadOptions::optimistic`] would take `key` from a nearby replica, without its lock.
    pub fn can_read_optimistically(self, key: &Key) -> bool {
        self.txn.is_single_statement && self.txn.is_in_other_region(key)
    }

    /// See [`Routing::probe_leaseholder`].
    pub fn better_gateway(self) -> Option<NodeId> {
        if let Probe::Found(node) = self.txn.probe { Some(node) } else { None }
    }

    /// How many scans with a program one [`Reader::scan_many`] reads at the same time.
    pub fn scan_tasks(self) -> usize {
        self.txn.gateway.config.scan_tasks
    }

    /// Whether another region leads `key`, as far as this gateway knows, and no replica here can answer for it. `local_reads` makes no
    /// difference: locks and writes still go to the leaseholder, and must save the same trips as without it.
    pub fn is_in_other_region(self, key: &Key) -> bool {
        self.txn.is_in_other_region(key)
    }

    /// Whether other nodes serve some of a span, and would answer a scan without a lock all by themselves. Then each request is a trip, and those of one
    /// [`Reader::scan_many`] share it.
    pub fn is_elsewhere(self, span: &Span) -> bool {
        self.txn.is_elsewhere(span)
    }

    /// About so many pieces of a span, in order, each to be read by a scan of its own; the span alone if it had better be read in one piece.
    /// For scans of many rows without a lock or a limit.
    pub fn scan_pieces(self, span: &Span, pieces: usize) -> Vec<Span> {
        self.txn.scan_pieces(span, pieces)
    }
}
