//! Transaction IDs as readers see them.

/// The transactions whose writes a snapshot may lack. It has those of all others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenIds {
    /// The IDs below [`OpenIds::below`] that had not ended, in ascending order.
    pub open: Vec<u64>,
    /// This ID and the higher ones had not been given out.
    pub below: u64,
}
