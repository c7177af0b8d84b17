//! What SQL and the node's backups need of each other. Their messages share the node's one call handler with forwarded calls.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use bytes::Bytes;
use meridian_txn::api::NodeId;
use meridian_txn::api::span_config::SpanConfig;

use super::message::Request;
use crate::error::Result;
use crate::exec::spill::SpillArea;
use crate::session::Database;

/// The backups of one node.
#[async_trait]
pub trait Backups: Send + Sync {
    /// Answers [`Database::call_backups`]. An empty answer counts as none.
    async fn answer(self: Arc<Self>, message: Bytes) -> Vec<u8>;
    /// Fails if the archive could not store rows with one of these placements.
    async fn check_placement(&self, configs: &[SpanConfig]) -> Result<()>;
}

impl Database {
    /// Connects the node's backups, for as long as they live. Only the first call does anything.
    pub fn attach_backups(&self, backups: Weak<dyn Backups>) {
        _ = self.backups.set(backups);
    }

    /// Sends a message to the [`Backups`] of another node, and waits for as long as that node can be reached.
    pub async fn call_backups(&self, node: NodeId, message: Bytes) -> Option<Bytes> {
        self.kv.call(node, postcard::to_stdvec(&Request::Backup(message)).ok()?, false).await.ok()
    }

    /// Room for the temporary files of one piece of work.
    pub fn spill_area(&self) -> SpillArea {
        self.spill.anew()
    }

    pub(super) async fn answer_backup_message(&self, message: Bytes) -> Vec<u8> {
        match self.backups.get().and_then(Weak::upgrade) {
            Some(backups) => backups.answer(message).await,
            None => Vec::new(),
        }
    }

    /// See [`Backups::check_placement`].
    pub(in crate::session) async fn check_archive_stores(&self, configs: &[SpanConfig]) -> Result<()> {
        match self.backups.get().filter(|_| !configs.is_empty()).and_then(Weak::upgrade) {
            Some(backups) => backups.check_placement(configs).await,
            None => Ok(()),
        }
    }
}
