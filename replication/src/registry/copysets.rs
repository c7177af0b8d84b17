//! Stores the copysets in one row. Its leaseholder keeps the row current, and the other nodes read it with the records.

use std::sync::Arc;

use meridian_clock::controls::Control;
use meridian_storage::Version;

use super::records::{NodeRecord, copysets_key, decode, encode};
use super::{Registry, RegistryError};
use crate::api::SystemError;
use crate::copysets::Copysets;

impl Registry {
    /// The copysets as this node has last read them.
    pub(crate) fn copysets(&self) -> Arc<Copysets> {
        self.copysets.lock().clone()
    }

    pub(super) fn keeps_copysets(&self) -> bool {
        self.host.get().and_then(|host| host.replica_for_key(&copysets_key())).is_some_and(|replica| replica.lease().is_ok())
    }

    pub(super) async fn refresh_copysets(&self, records: &[NodeRecord]) -> Result<(), RegistryError> {
        let nodes: Vec<_> = records.iter().filter(|record| !record.removed).map(|record| (record.id, &record.locality)).collect();
        let mut current = Copysets::default();
        if Copysets::count_for(&nodes) > 0 && self.version().allows(Version::LARGE_CLUSTERS) && !Control::Copysets.is_off() {
            let stored = self.kv()?.get(copysets_key()).await?;
            current = Copysets::new(stored.as_deref().map(decode).transpose().map_err(SystemError)?.unwrap_or_default());
            if let Some(next) = self.keeps_copysets().then(|| current.reassigned(&nodes)).filter(|next| *next != current)
                && self.kv()?.compare_and_set(copysets_key(), stored, Some(encode(&next.sets()))).await?
            {
                tracing::info!(copysets = ?next.sets(), "the copysets have changed");
                self.have_all_look();
                current = next;
            }
        }
        if *self.copysets() != current {
            *self.copysets.lock() = Arc::new(current);
            self.tell_news();
        }
        Ok(())
    }
}
