//! Deletes the records of committed transactions, many at a time.
//!
//! A COMMITTED record is of no use once all its intents are resolved, and nobody waits for its deletion. Deleted alone, each would take a proposal of its
//! own: an entry in the log of every replica, a round of messages, a sync.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;

use super::Gateway;
use crate::record::LARGE_RECORD_KEPT;
use crate::request::{Header, Request};

/// How long the first of them waits for others. A coordinator that dies meanwhile leaves them where they are (see `leaseholder/gc.rs`).
const GATHER: Duration = Duration::from_millis(100);

impl Gateway {
    /// Has the record of `attempt` removed, soon. All its intents are resolved.
    pub(super) fn forget_behind(self: &Arc<Self>, anchor: Key, attempt: AttemptId) {
        let first = {
            let mut resolved = self.resolved.lock();
            resolved.push((anchor, attempt));
            resolved.len() == 1
        };
        if first {
            let gateway = self.clone();
            self.router.tasks.spawn(async move {
                tokio::time::sleep(GATHER).await;
                let records = std::mem::take(&mut *gateway.resolved.lock());
                gateway.forget(records).await;
            });
        }
    }

    /// The same after [`LARGE_RECORD_KEPT`].
    pub(super) fn forget_later(self: &Arc<Self>, anchor: Key, attempt: AttemptId) {
        // The anchor may be a slice of a large buffer.
        let (gateway, anchor) = (Arc::downgrade(self), Key::copy_from_slice(&anchor));
        self.router.tasks.spawn(async move {
            tokio::time::sleep(LARGE_RECORD_KEPT).await;
            gateway.upgrade().into_iter().for_each(|gateway| gateway.forget_behind(anchor.clone(), attempt));
        });
    }

    async fn forget(&self, records: Vec<(Key, AttemptId)>) {
        let Some((_, attempt)) = records.first() else { return };
        let header = Header::new(*attempt, Timestamp::ZERO);
        let mut of_anchor: BTreeMap<Key, Vec<AttemptId>> = BTreeMap::new();
        records.into_iter().for_each(|(anchor, attempt)| of_anchor.entry(anchor).or_default().push(attempt));
        let anchors: Vec<Key> = of_anchor.keys().cloned().collect();
        let forget = |anchors: Vec<Key>| {
            let of = |anchor: Key| {
                of_anchor.get(&anchor).into_iter().flatten().map(move |attempt| (anchor.clone(), *attempt)).collect::<Vec<_>>()
            };
            Request::Forget { records: anchors.into_iter().flat_map(of).collect() }
        };
        if let Err(error) = self.router.ask_all(&anchors, &header, &forget).await {
            tracing::warn!(%error, records = anchors.len(), "records of resolved transactions stay");
        }
    }
}
