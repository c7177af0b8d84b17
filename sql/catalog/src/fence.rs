//! A key that every commit of the running task validates, at every isolation level. A job's task has the key that names the job's owner.

use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_txn::Txn;
use meridian_txn::api::Known;

tokio::task_local! {
    static FENCE: Arc<[Known]>;
}

/// Does `work` under `fence`, and under the fences that the task has already.
pub async fn scope<F: Future>(fence: Known, work: F) -> F::Output {
    let outer = FENCE.try_with(|outer| outer.to_vec()).unwrap_or_default();
    FENCE.scope(outer.into_iter().chain([fence]).collect(), work).await
}

/// Whether the running task has a fence.
pub fn is_set() -> bool {
    FENCE.try_with(|_| ()).is_ok()
}

/// Call right before the commit of `txn`.
pub fn apply(txn: &mut Txn) {
    if is_set() && !Control::JobFence.is_off() {
        FENCE.with(|fence| txn.declare().known_values(fence, None, Timestamp::ZERO));
    }
}
