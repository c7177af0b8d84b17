//! Keeps the counters of a regional sequence close together, so that its values ascend across regions.
//!
//! **(S6) After a draw, the gateway raises the other regions' counters past the one that it drew from.** It does so in the background, so
//! `nextval` takes no trip and a region that is cut off delays nobody.
//!
//! ```text
//!   draw ─▶ pending ─▶ read the leader's position as of t ─▶ Raise { past, as_of: t } to the follower ─▶ pause ─▶ drawn again?
//! ```
//! Only draws start this, and a raise is not a draw. So idle sequences cause no traffic, and counters cannot drive each other up. A raise is
//! covered by the follower's row, so it lasts however long that region is quiet. A gateway that fails loses the raises that it has not sent,
//! until the next draw in its region.
//!
//! The read at `t` closes the past of the leader's row (C2). A transaction that sets the sequence writes that row, so either the position
//! shows its effect, or it commits above `t` and the follower refuses the raise (S7).

use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;
use meridian_storage::{Key, Version};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::counters::ask;
use crate::api::{FollowingCounter, KvError, SessionId, Trips};
use crate::coordinator::Gateway;
use crate::counter::CountRule;
use crate::request::{PointGet, Raise, Request, Response};
use crate::router::unexpected;

/// The pause between two raises of one counter by one gateway. With two trips it must stay well below a second.
const RAISE_INTERVAL: Duration = Duration::from_millis(100);
/// A failed raise keeps its permit for so long, which limits the traffic towards a region that is cut off.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Raises in flight to one group of followers.
const IN_FLIGHT_MAX: usize = 256;
/// A node that stops waits so long for its raises.
const FLUSH_MAX: Duration = Duration::from_secs(1);

/// The last draw from a counter.
#[derive(Clone, Copy, Debug)]
struct Draw {
    rule: CountRule,
    /// Above the last time that the counter was set before the draw.
    at: Timestamp,
}

/// The keys of a leading counter and of one follower.
type Pair = (Key, Key);

/// The raises that a gateway has to send.
#[derive(Debug, Default)]
pub(crate) struct PendingRaises(Mutex<Pending>);

#[derive(Debug, Default)]
struct Pending {
    /// Each pair has a task. `None`: nothing was drawn since that task last read the leader.
    draws: FxHashMap<Pair, Option<Draw>>,
    /// By [`FollowingCounter::group`], while a task uses them.
    permits: FxHashMap<u64, Arc<Semaphore>>,
}

impl PendingRaises {
    fn take_draw(&self, pair: &Pair) -> Option<Draw> {
        self.0.lock().draws.get_mut(pair)?.take()
    }

    /// A later draw takes precedence.
    fn put_back(&self, pair: &Pair, draw: Draw) {
        if let Some(pending) = self.0.lock().draws.get_mut(pair) {
            pending.get_or_insert(draw);
        }
    }

    /// Removes a pair unless it has a new draw. Its task still holds the permits of `group`.
    fn finish(&self, pair: &Pair, group: u64) -> bool {
        let mut pending = self.0.lock();
        if pending.draws.get(pair).is_some_and(Option::is_some) {
            return false;
        }
        pending.draws.remove(pair);
        if pending.permits.get(&group).is_some_and(|permits| Arc::strong_count(permits) <= 2) {
            pending.permits.remove(&group);
        }
        true
    }

    /// Waits until the raises are sent, or for [`FLUSH_MAX`].
    pub(crate) async fn flush(&self) {
        let deadline = Instant::now() + FLUSH_MAX;
        while Instant::now() < deadline && !self.is_empty() {
            sleep(RAISE_INTERVAL).await;
        }
    }

    fn is_empty(&self) -> bool {
        self.0.lock().draws.is_empty()
    }
}

fn is_enabled(gateway: &Gateway) -> bool {
    gateway.router.all_know(Version::LOCAL_READS) && !Control::CounterFollowing.is_off()
}

/// See `Kv::announce_draw`.
pub(crate) fn announce_draw(gateway: &Arc<Gateway>, key: &Key, rule: &CountRule, followers: Vec<FollowingCounter>) {
    if !is_enabled(gateway) {
        return;
    }
    let draw = Some(Draw { rule: *rule, at: gateway.clock.now().latest });
    for FollowingCounter { key: follower, group } in followers {
        let mut pending = gateway.pending_raises.0.lock();
        let pair = match pending.draws.entry((key.clone(), follower)) {
            Entry::Occupied(mut running) => {
                running.insert(draw);
                continue;
            }
            Entry::Vacant(idle) => idle.insert_entry(draw).key().clone(),
        };
        let permits = pending.permits.entry(group).or_insert_with(|| Arc::new(Semaphore::new(IN_FLIGHT_MAX))).clone();
        drop(pending);
        gateway.router.tasks.spawn(follow(gateway.clone(), pair, group, permits));
    }
}

async fn follow(gateway: Arc<Gateway>, pair: Pair, group: u64, permits: Arc<Semaphore>) {
    let pending = &gateway.pending_raises;
    loop {
        let permit = permits.acquire().await;
        if let Some(draw) = pending.take_draw(&pair) {
            match raise_follower(&gateway, &pair, draw).await {
                Ok(true) => {}
                Ok(false) => pending.put_back(&pair, draw),
                Err(error) => {
                    tracing::debug!(%error, "a regional counter is raised later");
                    pending.put_back(&pair, draw);
                    sleep(RETRY_INTERVAL).await;
                }
            }
        }
        drop(permit);
        sleep(RAISE_INTERVAL).await;
        if pending.finish(&pair, group) {
            return;
        }
    }
}

/// `false`: the follower has refused a stale position.
async fn raise_follower(gateway: &Arc<Gateway>, (leader, follower): &Pair, draw: Draw) -> Result<bool, KvError> {
    let as_of = gateway.clock.now().latest;
    ask(gateway, SessionId::NONE, leader, Request::Get { gets: vec![PointGet { key: leader.clone(), lock: None }] }).await?;
    let (_, response) = ask(gateway, SessionId::NONE, leader, Request::Standing { key: leader.clone() }).await?;
    let Response::Standing(standing) = response else { return Err(unexpected(&response)) };
    // A transaction that has set the sequence since the draw has set the follower too, and may have changed the rule.
    let is_current = standing.seen <= draw.at || Control::StaleRaises.is_off();
    let Some(state) = standing.state.filter(|state| state.called && is_current) else { return Ok(true) };
    send(gateway, SessionId::NONE, Raise { key: follower.clone(), rule: draw.rule, past: state.last, as_of }).await
}

/// See `Kv::raise_counter`.
pub(crate) async fn raise(gateway: &Arc<Gateway>, session: SessionId, key: &Key, rule: &CountRule, past: i64) -> Result<Trips, KvError> {
    if !is_enabled(gateway) {
        return Ok(Trips::default());
    }
    send(gateway, session, Raise { key: key.clone(), rule: *rule, past, as_of: gateway.clock.now().latest }).await?;
    Ok(gateway.router.distance_of(key))
}

async fn send(gateway: &Arc<Gateway>, session: SessionId, raise: Raise) -> Result<bool, KvError> {
    let key = raise.key.clone();
    match ask(gateway, session, &key, Request::Raise(Box::new(raise))).await?.1 {
        Response::Done | Response::Counted(_) => Ok(true),
        Response::Declined => Ok(false),
        other => Err(unexpected(&other)),
    }
}
