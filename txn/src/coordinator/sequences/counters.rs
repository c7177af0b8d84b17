//! Asks leaseholders for numbers of counters. That happens outside of all transactions, whichever statement wants the number.

use std::sync::Arc;

use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;

use crate::api::{Grant, KvError, SessionId, Standing, Trips};
use crate::coordinator::{Gateway, next_attempt, snapshot};
use crate::counter::CountRule;
use crate::request::{Counted, Header, Request, Response};
use crate::router::unexpected;

/// Tries of a request that was sent away from a queue.
const TRIES_MAX: u32 = 100;

/// The next numbers of a counter; `None`: it is at its end.
pub(crate) async fn count(
    gateway: &Arc<Gateway>,
    session: SessionId,
    key: &Key,
    rule: &CountRule,
    wanted: u64,
) -> Result<Option<Grant>, KvError> {
    let (header, request) = (new_header(gateway), Request::Count { key: key.clone(), rule: *rule, wanted });
    match gateway.router.count_here(key, &header, &request) {
        Some(counted) => Ok(grant(gateway, header.attempt, counted, Trips::default()).await),
        None => Box::pin(count_by_request(gateway, session, key, rule, wanted)).await,
    }
}

async fn count_by_request(
    gateway: &Arc<Gateway>,
    session: SessionId,
    key: &Key,
    rule: &CountRule,
    wanted: u64,
) -> Result<Option<Grant>, KvError> {
    let request = |wanted| request_numbers(gateway, session, key, rule, wanted);
    if wanted == 1
        && gateway.router.leaseholders().serving(key).is_none()
        && let Some(grant) = Box::pin(gateway.count_queues.next(key, rule, request)).await?
    {
        return Ok(Some(grant));
    }
    request(wanted).await
}

async fn request_numbers(
    gateway: &Arc<Gateway>,
    session: SessionId,
    key: &Key,
    rule: &CountRule,
    wanted: u64,
) -> Result<Option<Grant>, KvError> {
    let (taker, response) = ask(gateway, session, key, Request::Count { key: key.clone(), rule: *rule, wanted }).await?;
    let trips = gateway.router.distance_of(key);
    let Response::Counted(counted) = response else { return Err(unexpected(&response)) };
    Ok(grant(gateway, taker, counted, trips).await)
}

/// T3: waits until the counter's timestamp has passed.
async fn grant(gateway: &Gateway, taker: AttemptId, counted: Counted, trips: Trips) -> Option<Grant> {
    gateway.wait_past(counted.seen).await;
    counted.numbers.map(|numbers| Grant { numbers, taker, trips })
}

fn new_header(gateway: &Arc<Gateway>) -> Header {
    let now = snapshot(&gateway.clock);
    Header::new(next_attempt(gateway, now), now)
}

/// Gives the last `unused` numbers of a grant back. Whether that comes in time nobody needs to know.
pub(crate) async fn give_back(gateway: &Arc<Gateway>, key: &Key, grant: &Grant, unused: u64) {
    let header = Header::new(grant.taker, gateway.clock.now().latest);
    if let Err(error) = gateway.router.ask(key, &header, &Request::GiveBack { key: key.clone(), unused }).await {
        tracing::debug!(%error, unused, "numbers that nobody uses are lost");
    }
}

/// Where a counter stands.
pub(crate) async fn standing(gateway: &Arc<Gateway>, session: SessionId, key: &Key) -> Result<Standing, KvError> {
    let (_, response) = ask(gateway, session, key, Request::Standing { key: key.clone() }).await?;
    let Response::Standing(standing) = response else { return Err(unexpected(&response)) };
    gateway.wait_past(standing.seen).await;
    Ok(Standing { state: standing.state, ahead: standing.ahead })
}

/// Sends the request under an attempt of its own, which belongs to the session. So a deadlock is found even if this request waits for a transaction that waits
/// for the session's own one.
pub(in crate::coordinator) async fn ask(
    gateway: &Arc<Gateway>,
    session: SessionId,
    key: &Key,
    request: Request,
) -> Result<(AttemptId, Response), KvError> {
    let (router, mut tries) = (&gateway.router, 0);
    loop {
        let header = new_header(gateway);
        let live = router.registry.enter(header.attempt, session);
        let _entered = Entered { gateway, attempt: header.attempt };
        let answer = tokio::select! {
            biased;
            verdict = live.condemned() => Err(verdict),
            answer = router.ask(key, &header, &request) => answer,
        };
        match answer {
            Err(KvError::Retry { .. }) if tries < TRIES_MAX => tries += 1,
            other => return other.map(|response| (header.attempt, response)),
        }
    }
}

/// An attempt in the registry, for as long as it asks.
struct Entered<'a> {
    gateway: &'a Gateway,
    attempt: AttemptId,
}

impl Drop for Entered<'_> {
    fn drop(&mut self) {
        self.gateway.router.registry.leave(self.attempt);
    }
}
