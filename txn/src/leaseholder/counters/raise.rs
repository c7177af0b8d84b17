//! Raises a counter past a number that another counter has given out (S6, `coordinator::sequences::following_counters`).
//!
//! A raise takes the numbers up to there and discards them. So S1 to S4 hold as for any other request, and the counter keeps its increment.
//! It also ends the last taker's right to give numbers back (S5), which could return the counter below that number.
//!
//! **(S7) A raise never undoes a `setval` or a RESTART.** It names a timestamp as of which its number was read. A counter that a transaction
//! has set after that refuses it.

use std::sync::Arc;

use meridian_clock::Timestamp;
use meridian_clock::controls::Control;

use super::Counters;
use crate::attempt::NOBODY;
use crate::counter::{CountState, Numbers};
use crate::leaseholder::Leaseholders;
use crate::leaseholder::range::{Blocked, RangeState};
use crate::leaseholder::write::Outcome;
use crate::request::{Header, LANDING_LOCK, Raise, Response};

impl Raise {
    /// S7. `set_at`: when a transaction last set the counter.
    fn is_stale(&self, set_at: Timestamp) -> bool {
        set_at > self.as_of && !Control::StaleRaises.is_off()
    }

    /// The numbers to discard. `None`: the next one is high enough.
    fn skipped(&self, from: CountState) -> Option<Numbers> {
        let next = self.rule.numbers(from, 1).filter(|next| next.first <= self.past && self.rule.increment > 0)?;
        self.rule.numbers(from, (self.past.abs_diff(next.first) / self.rule.increment.unsigned_abs()).saturating_add(1))
    }
}

impl Counters {
    /// `None`: the row must be read or written first.
    fn raise(&mut self, raise: &Raise) -> Option<Response> {
        let counter = self.by_key.get_mut(&raise.key).filter(|counter| counter.sure && counter.rule == raise.rule)?;
        if raise.is_stale(counter.seen) {
            return Some(Response::Declined);
        }
        counter.taker = (NOBODY, 0);
        if let Some(skipped) = raise.skipped(CountState { last: counter.last, called: true }) {
            counter.ahead = counter.ahead.checked_sub(skipped.count)?;
            (counter.last, counter.asked) = (raise.rule.after(&skipped).last, tokio::time::Instant::now());
        }
        Some(Response::Done)
    }
}

impl Leaseholders {
    /// Answers `Declined` if the raise is stale. A counter without a row has been dropped, and gets none.
    pub(in crate::leaseholder) fn try_raise(&self, state: &Arc<RangeState>, header: &Header, raise: &Raise) -> Result<Outcome, Blocked> {
        let key = &raise.key;
        let raised = self.in_memory(state, header, key, |counters| Some((counters.raise(raise)?, counters.runs_low(key))))?;
        if let Some((response, runs_low)) = raised {
            if runs_low {
                self.extend_counter(state, key);
            }
            return Ok(Outcome::Answer(response));
        }
        let latched = self.latch_counter(state, header, key, LANDING_LOCK.wait)?;
        let before = {
            let counters = &mut state.lock().counters;
            if let Some(response) = counters.raise(raise) {
                return Ok(Outcome::Answer(response));
            }
            counters.rewrite(key)
        };
        let position = latched.position(before)?;
        if raise.is_stale(position.seen) {
            return Ok(Outcome::Answer(Response::Declined));
        }
        match position.state.and_then(|from| raise.skipped(from)) {
            Some(skipped) => latched.cover(key, header.attempt, &position, &raise.rule, skipped),
            None => Ok(Outcome::Answer(Response::Done)),
        }
    }
}
