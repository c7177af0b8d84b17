//! Prevents writers from starving a request that needs whole spans free of them: a scan, a validation, the resolution of a bulk load.
//!
//! A write holds its latch until it is replicated. Where writes overlap in time, some latch is always held, and the moment that such a request waits for never
//! comes. So it looks for that moment for a short while only. Then it *claims* its spans: later writers wait, and those under way end. It gives the claim up
//! right before it tries again. A claim holds writers up for one round of replication, and no rule of the protocol rests on it.

use std::sync::Arc;
use std::time::Duration;

use meridian_storage::Span;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::leaseholder::Leaseholders;
use crate::leaseholder::latches::Latches;
use crate::leaseholder::range::{Blocked, RangeState};

/// A request that is older claims its spans.
const CLAIM_AFTER: Duration = Duration::from_millis(10);

/// What such a request waits for.
#[derive(Debug)]
pub(crate) struct Writers {
    /// The end of the first one that it has met.
    first: oneshot::Receiver<()>,
    spans: Vec<Span>,
}

/// What is in the way of a request that needs `spans` free of writers, if anything is.
pub(in crate::leaseholder) fn writers_in(latches: &mut Latches, spans: impl Iterator<Item = Span> + Clone) -> Option<Blocked> {
    let first = spans.clone().find_map(|span| latches.writer_in(&span))?;
    Some(Blocked::Writers(Box::new(Writers { first: latches.wait(first), spans: spans.collect() })))
}

impl Leaseholders {
    /// Waits until a request that has begun at `since` may try again.
    pub(in crate::leaseholder) async fn wait_for_turn(&self, state: &Arc<RangeState>, writers: Writers, since: Instant) {
        let Writers { first, spans } = writers;
        if since.elapsed() < CLAIM_AFTER {
            let _ = first.await;
            return;
        }
        let _claim = state.claim(self.next_id(), spans.clone());
        while let Some(writer) = state.next_writer(&spans) {
            let _ = writer.await;
        }
    }
}
