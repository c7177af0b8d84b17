//! Messages between the SQL layers of two nodes, over the links that requests to ranges use.

use async_trait::async_trait;

/// The receiver of [`super::Kv::call`].
#[async_trait]
pub trait CallHandler: Send + Sync {
    /// The answer to a message. An empty one says that nothing was done.
    async fn answer(self: std::sync::Arc<Self>, body: Vec<u8>) -> Vec<u8>;
}

/// Why [`super::Kv::call`] has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallFailure {
    /// No handler has acted on the message, or ever will.
    NotDelivered,
    /// The handler may have acted on it.
    NoAnswer,
}
