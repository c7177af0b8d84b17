//! Has entries of a new index written, outside of all transactions (see `leaseholder::bulk::fill`).

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_storage::Key;

use crate::api::KvError;
use crate::coordinator::{Gateway, next_attempt, snapshot};
use crate::request::{Header, Request, Response};
use crate::router::{Backoff, SendError, unexpected};

/// Writes entries, which ascend by key; answers the places of those that were left out, ascending.
pub(crate) async fn fill(gateway: &Arc<Gateway>, since: Timestamp, entries: &[(Key, Bytes)]) -> Result<Vec<usize>, KvError> {
    let (router, now) = (&gateway.router, snapshot(&gateway.clock));
    gateway.check_kept(since, since)?;
    let header = Header::new(next_attempt(gateway, now), now);
    let (mut left_out, mut highest, mut backoff) = (Vec::new(), Timestamp::ZERO, None);
    let mut pending: Vec<usize> = (0..entries.len()).collect();
    loop {
        let groups = router.group(&pending.iter().map(|n| &entries[*n].0).collect::<Vec<_>>()).await?;
        let mut again = Vec::new();
        for (route, of_range) in groups {
            let of_range: Vec<usize> = of_range.into_iter().map(|at| pending[at]).collect();
            let part = of_range.iter().map(|n| entries[*n].clone()).collect();
            match router.send(&route, &header, Request::Fill { since, entries: part }).await {
                Ok(Response::Filled { at, left_out: places }) => {
                    highest = highest.max(at);
                    left_out.extend(places.into_iter().filter_map(|place| of_range.get(place as usize).copied()));
                }
                Ok(other) => return Err(unexpected(&other)),
                Err(SendError::Kv(KvError::Overloaded(_)) | SendError::Stale | SendError::Unknown(_) | SendError::NoAnswer(_)) => {
                    again.extend(of_range);
                }
                Err(SendError::Kv(e)) => return Err(e),
            }
        }
        if again.is_empty() {
            // Readers of the finished index must read above all of its entries.
            gateway.wait_past(highest).await;
            left_out.sort_unstable();
            return Ok(left_out);
        }
        pending = again;
        backoff.get_or_insert_with(Backoff::new).discount_long_try().pause(router, "a range does not answer").await?;
    }
}
