//! Data residency: places the ranges of a table whose rows must stay in a region, before the first row is written.
//!
//! A new table begins in a range that it shares with others, and that range has replicas anywhere. So a schema change after which there may be such rows
//! prepares the table's ranges first:
//!
//! 1. It writes down what is wished for them, in a transaction of its own.
//! 2. It splits them off while they are empty, and waits until their replicas have moved.
//! 3. Then the schema change goes on.
//!
//! If the schema change is rolled back, an empty range and its wishes are left.
//!
//! A load does the same for any new storage that has a placement, so that its files do not have to move after the commit.

use std::time::Duration;

use meridian_storage::{Key, Span};
use tokio::time::{Instant, sleep};

use crate::api::span_config::{SpanConfig, span_config_key};
use crate::api::{Expect, KvError, TxnOptions};
use crate::{Kv, Txn};

/// Between two looks at where replicas are.
const LOOK: Duration = Duration::from_millis(50);

/// Gives each of these stretches, by where it begins, ranges of its own without a replica where none may be. [`KvError::Unavailable`] if that takes longer than `limit`.
pub async fn prepare(kv: &Kv, stretches: &[(Key, SpanConfig)], limit: Duration) -> Result<(), KvError> {
    write_down(kv, stretches).await?;
    if !kv.tell_of_wishes().await {
        return Ok(());
    }
    let deadline = Instant::now() + limit;
    for (start, wish) in stretches {
        let span = Span::new(start.clone(), wish.end.clone());
        loop {
            match is_home(kv, &span, wish).await {
                Ok(true) => break,
                Ok(false) => {}
                Err(error) => tracing::debug!(%error, "ranges of a new table are not ready yet"),
            }
            if Instant::now() >= deadline {
                let why = "the rows of a table may not be everywhere, and no replicas are ready where they may be";
                return Err(KvError::Unavailable(format!("{why} within {limit:?}")));
            }
            sleep(LOOK).await;
        }
    }
    Ok(())
}

async fn write_down(kv: &Kv, stretches: &[(Key, SpanConfig)]) -> Result<(), KvError> {
    let mut txn = kv.begin(TxnOptions::default());
    loop {
        match put_all(txn.as_mut(), stretches).await {
            Err(KvError::Retry { .. } | KvError::Deadlock { .. }) => txn.restart(),
            outcome => return outcome,
        }
    }
}

async fn put_all(txn: &mut Txn, stretches: &[(Key, SpanConfig)]) -> Result<(), KvError> {
    for (start, wish) in stretches {
        txn.put(span_config_key(start), wish.to_stored(), Expect::AsRead)?;
    }
    txn.commit().await.map(|_| ())
}

/// Whether a stretch has ranges of its own, and no replica of them is where none may be. Has them split off if not.
async fn is_home(kv: &Kv, stretch: &Span, wish: &SpanConfig) -> Result<bool, KvError> {
    let ranges = kv.ranges(stretch.clone()).await?;
    for range in &ranges {
        let span = &range.descriptor.span;
        for border in [&stretch.start, &stretch.end] {
            if span.start < *border && span.contains(border) {
                kv.split_at(border.clone()).await?;
                return Ok(false);
            }
        }
    }
    let nodes = kv.nodes();
    let allowed = |id| nodes.iter().any(|node| node.id == id && wish.allows(&node.locality));
    let mut replicas = ranges.iter().flat_map(|range| &range.descriptor.replicas);
    Ok(!ranges.is_empty() && replicas.all(|replica| allowed(replica.node)))
}
