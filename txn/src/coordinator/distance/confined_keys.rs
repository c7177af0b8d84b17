//! Keeps the keys of confined rows off the disks of other regions.
//!
//! A commit copies keys in three ways: every intent names the anchor, a staging record lists all keys, and the change log names the key of each
//! piece. So a transaction that writes under several confinements commits by its record alone, at a key that holds no value of a row. Pieces
//! of confined rows are stored at such a key too.

use meridian_clock::controls::Control;
use meridian_replication::span_config::Wishes;
use meridian_storage::Key;

use crate::api::KvError;
use crate::coordinator::Txn;
use crate::request::Write;
use crate::router::Router;

/// `key`, unless it is confined. Then the start of its range, which every node knows anyway, or that of its confined span if that is higher.
pub(in crate::coordinator) async fn public_key_beside(router: &Router, key: &Key) -> Result<Key, KvError> {
    let Some(start) = router.span_configs().confined_start(key).cloned() else { return Ok(key.clone()) };
    Ok(router.route(key).await?.span.start.clone().max(start))
}

fn differ_in_confinement(configs: &Wishes, writes: &[Write]) -> bool {
    let mut all = writes.iter().map(|write| configs.at(&write.key));
    all.next().is_some_and(|first| all.any(|other| !std::ptr::eq(first, other) && !other.bans().eq(first.bans())))
}

impl Txn {
    /// The anchor of a commit whose record must not list its keys. `None`: all of them may be stored in the same places.
    pub(in crate::coordinator) async fn detached_anchor(&self, writes: &[Write]) -> Result<Option<Key>, KvError> {
        let router = &self.gateway.router;
        if writes.len() < 2 || !differ_in_confinement(&router.span_configs(), writes) || Control::DetachedAnchors.is_off() {
            return Ok(None);
        }
        let near = writes.iter().find(|write| !self.is_in_other_region(&write.key)).unwrap_or(&writes[0]);
        Box::pin(public_key_beside(router, &near.key)).await.map(Some)
    }

    /// Whether the write buffer has a confined key.
    pub(in crate::coordinator) fn writes_confined_key(&self) -> bool {
        let configs = self.gateway.router.span_configs();
        !configs.is_empty() && self.buffer.finals().any(|(key, ..)| configs.confined_start(key).is_some())
    }
}
