//! Keeps an earlier snapshot of a READ COMMITTED transaction readable.

use std::sync::Arc;

/// While this exists, and its transaction is open, the versions that a [`super::View`] reads are not collected.
#[derive(Clone, Debug, Default)]
pub struct SnapshotHold {
    /// The transaction counts the references.
    _token: Option<Arc<()>>,
}

impl SnapshotHold {
    pub(crate) fn new(token: &Arc<()>) -> Self {
        SnapshotHold { _token: Some(token.clone()) }
    }
}
