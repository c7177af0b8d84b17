//! Memory of one query: a budget that operators reserve from before they buffer, and that tells them when to spill.
//!
//! Reservations are charged to the node too (`meridian_clock::memory`). When the node is short of memory, operators spill before `work_mem` is reached.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use meridian_clock::memory::{Budget, Charge, Level};
use meridian_clock::thresholds::WORK_MEM_CAP;

use crate::error::{Result, SqlError, SqlState};
use crate::types::limits;

/// Bytes a query may hold before its operators spill.
pub(crate) const DEFAULT_WORK_MEM_BYTES: usize = 64 * 1024 * 1024;
/// An operator that holds less does not spill for the node's sake: merging shorter runs would take more memory than it saves.
const NODE_SPILL_BYTES_MIN: usize = 4 << 20;

/// What the operators of a query share.
#[derive(Debug)]
struct Shared {
    used: AtomicUsize,
    node: Option<Arc<Budget>>,
}

/// One query's budget, shared by its operators.
#[derive(Clone, Debug)]
pub struct MemoryBudget {
    shared: Arc<Shared>,
    /// Bytes at which operators begin to spill.
    pub limit: usize,
}

impl Default for MemoryBudget {
    fn default() -> Self {
        MemoryBudget::new(DEFAULT_WORK_MEM_BYTES)
    }
}

impl MemoryBudget {
    /// A budget of `limit` bytes.
    pub(crate) fn new(limit: usize) -> Self {
        MemoryBudget { shared: Arc::new(Shared { used: AtomicUsize::new(0), node: None }), limit }
    }
    /// A budget of `limit` bytes that is part of a node's.
    pub fn within(node: Arc<Budget>, limit: usize) -> Self {
        let limit = limit.min(WORK_MEM_CAP.get());
        MemoryBudget { shared: Arc::new(Shared { used: AtomicUsize::new(0), node: Some(node) }), limit }
    }
    /// Bytes that are held now.
    pub(crate) fn used(&self) -> usize {
        self.shared.used.load(Ordering::Relaxed)
    }
    /// A reservation of nothing, to grow.
    pub fn reservation(&self) -> Reservation {
        Reservation { budget: self.clone(), held: 0, charge: Charge::default() }
    }
}

/// What one operator holds of a budget. Given back when dropped.
#[derive(Debug)]
pub struct Reservation {
    budget: MemoryBudget,
    held: usize,
    charge: Charge,
}

impl Reservation {
    /// Adds `bytes`. Returns what the query holds now, and whether the charge to the node has risen and left it above `level`.
    fn add(&mut self, bytes: usize, level: Level) -> (usize, bool) {
        self.held += bytes;
        let Shared { used, node } = &*self.budget.shared;
        let is_above = node.as_ref().is_some_and(|node| self.charge.set(node, self.held) && node.exceeds(level));
        (used.fetch_add(bytes, Ordering::Relaxed) + bytes, is_above)
    }
    /// Adds `bytes`; answers whether the query is still within its budget. Past it the caller spills.
    pub(crate) fn grow(&mut self, bytes: usize) -> bool {
        let (used, node_is_short) = self.add(bytes, Level::Spill);
        used <= self.budget.limit && !(node_is_short && self.held >= NODE_SPILL_BYTES_MIN)
    }
    /// Adds `bytes` that cannot be spilled. `53200` at four times the budget or its default, whichever is more, or when the node is full.
    pub(crate) fn require(&mut self, bytes: usize, what: &str) -> Result<()> {
        let (used, node_is_full) = self.add(bytes, Level::Full);
        let limit = self.budget.limit.max(DEFAULT_WORK_MEM_BYTES).saturating_mul(4);
        if used > limit {
            return Err(SqlError::new(SqlState::OUT_OF_MEMORY, "out of memory")
                .detail(format!("{what} cannot spill, and needs more than {limit} bytes."))
                .hint("Raise work_mem, or make the query touch fewer rows at once."));
        }
        if node_is_full {
            return Err(limits::out_of_memory(&what.to_lowercase()));
        }
        Ok(())
    }
    /// Gives everything back.
    pub(crate) fn release(&mut self) {
        self.budget.shared.used.fetch_sub(self.held, Ordering::Relaxed);
        (self.held, self.charge) = (0, Charge::default());
    }
    /// Bytes held.
    pub(crate) fn held(&self) -> usize {
        self.held
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release();
    }
}
