//! A listener gets each committed notification once and in commit order, or its session ends.
//!
//! Commit order shows in three ways: a channel's counter rises by one, a commit that was acknowledged comes before one that was sent later, and all
//! listeners agree. A loss shows as a gap in that order, or as a notification that is still missing after [`PATIENCE`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Kind, Violation};
use crate::sim::sql::history::{Answer, Moment, Outcome, Record};
use crate::sim::sql::script::{Claim, Token};

/// A listener whose statements succeed gets a notification within this idle time. It covers the eviction of a sender that has died.
const PATIENCE: Duration = Duration::from_secs(6);
/// A commit that is sent so many milliseconds after another one's acknowledgement cannot hold up that one's delivery, whatever the clocks read.
const OVERLAP_MILLIS: u64 = 500;

/// A notification that a statement has sent.
struct Sent {
    channel: &'static str,
    record: usize,
    outcome: Outcome,
    /// When the commit was sent and answered.
    commit: Option<(Moment, Option<Moment>)>,
}

/// What one listener got on one channel.
struct Stream<'a> {
    record: &'a Record,
    channel: &'static str,
    /// When its LISTEN was answered.
    since: Moment,
    received: Vec<Received<'a>>,
}

struct Received<'a> {
    token: Token,
    counter: Option<u64>,
    /// The answer to the listener's next statement.
    read: &'a Answer,
}

pub fn check(records: &[Record]) -> Vec<Violation> {
    // Leases, on which the delivery rests, promise nothing while a clock is outside its bound.
    if records.iter().any(|record| record.wrong_clock) {
        return Vec::new();
    }
    let (mut sent, mut streams) = (BTreeMap::new(), Vec::new());
    for record in records {
        for (claim, step, statement) in record.claims() {
            match (claim, statement.replied()) {
                (Claim::Notifies(channel, token), _) => {
                    let commit = record.commit().map(|commit| (commit.at, commit.replied()));
                    sent.insert(*token, Sent { channel, record: record.id, outcome: record.outcome_of(step), commit });
                }
                (Claim::Listens(channel), Some(since)) => {
                    streams.push(Stream { record, channel, since, received: received(record, channel) })
                }
                _ => {}
            }
        }
    }
    let mut violations = Vec::new();
    for (at, stream) in streams.iter().enumerate() {
        violations.extend(stream.check_each(&sent).or_else(|| stream.check_counters()).or_else(|| stream.check_complete(&sent)));
        violations.extend(streams[..at].iter().find_map(|other| stream.check_agrees(other)));
    }
    violations
}

fn received<'a>(record: &'a Record, channel: &str) -> Vec<Received<'a>> {
    let mut all = Vec::new();
    for read in record.sent.iter().filter_map(|sent| sent.answer()) {
        for (_, payload) in read.notifications.iter().filter(|(name, _)| name == channel) {
            let mut numbers = payload.split(' ').map(|number| number.parse().unwrap_or(0));
            all.push(Received { token: numbers.next().unwrap_or(0), counter: numbers.next(), read });
        }
    }
    all
}

impl Stream<'_> {
    fn violation(&self, kind: Kind, what: String, cause: Option<usize>) -> Option<Violation> {
        Some(Violation::new(kind, format!("on {}: {what}", self.channel), [self.record.id].into_iter().chain(cause)))
    }

    /// Each notification comes once, from a commit that a read on receipt sees.
    fn check_each(&self, sent: &BTreeMap<Token, Sent>) -> Option<Violation> {
        let mut seen = BTreeSet::new();
        self.received.iter().find_map(|Received { token, counter, read }| {
            let origin = sent.get(token).filter(|origin| origin.channel == self.channel);
            let shown = read.rows.iter().find(|row| row[0] == self.channel).and_then(|row| row[1].parse::<u64>().ok());
            let what = if origin.is_none_or(|origin| origin.outcome == Outcome::Aborted) {
                "was not committed"
            } else if !seen.insert(*token) {
                "came twice"
            } else if shown.zip(*counter).is_some_and(|(shown, counter)| shown < counter) {
                "came before its commit could be read"
            } else {
                return None;
            };
            self.violation(Kind::PhantomNotification, format!("{token} {what}"), origin.map(|origin| origin.record))
        })
    }

    fn check_counters(&self) -> Option<Violation> {
        let counters: Vec<u64> = self.received.iter().filter_map(|received| received.counter).collect();
        let pair = counters.windows(2).find(|pair| pair[1] != pair[0] + 1)?;
        let kind = if counters.is_sorted() { Kind::LostNotification } else { Kind::NotificationOrder };
        self.violation(kind, format!("the counter went from {} to {}", pair[0], pair[1]), None)
    }

    /// Every acknowledged commit since the LISTEN comes before the commits that were sent after its acknowledgement, and in time.
    fn check_complete(&self, sent: &BTreeMap<Token, Sent>) -> Option<Violation> {
        sent.iter().filter(|(_, origin)| origin.channel == self.channel).find_map(|(token, origin)| {
            let Outcome::Committed(acknowledged) = origin.outcome else { return None };
            origin.commit.filter(|(at, _)| *at > self.since)?;
            let is_later =
                |other: &Received| sent.get(&other.token).and_then(|other| other.commit).is_some_and(|(at, _)| at > acknowledged);
            let place = self.received.iter().position(|received| received.token == *token);
            let (kind, what) = match (place, self.received.iter().position(is_later)) {
                (Some(place), Some(later)) if later < place => (Kind::NotificationOrder, "came after a later commit"),
                (None, Some(_)) => (Kind::LostNotification, "is missing before a later commit"),
                (None, None) if self.idle_since(unblocked(acknowledged, sent)) >= PATIENCE => (Kind::LostNotification, "never came"),
                _ => return None,
            };
            self.violation(kind, format!("{token} {what}"), Some(origin.record))
        })
    }

    /// The full pauses that the listener has made after that time, and survived.
    fn idle_since(&self, millis: u64) -> Duration {
        let steps = self.record.steps().zip(self.record.sent.iter().skip(1));
        let survived = steps.filter(|((step, sent), next)| step.claims.is_empty() && sent.at.millis > millis && next.answer().is_some());
        survived.map(|((step, _), _)| step.pause).sum()
    }

    fn check_agrees(&self, other: &Stream) -> Option<Violation> {
        let place = |received: &Received| other.received.iter().position(|theirs| theirs.token == received.token);
        if self.received.iter().filter_map(place).is_sorted() {
            return None;
        }
        self.violation(Kind::NotificationOrder, format!("T{} got another order", other.record.id), Some(other.record.id))
    }
}

/// When the last commit was answered that a notification with this acknowledgement may have had to wait for.
fn unblocked(acknowledged: Moment, sent: &BTreeMap<Token, Sent>) -> u64 {
    let beside = sent.values().filter_map(|other| other.commit).filter(|(at, _)| at.millis <= acknowledged.millis + OVERLAP_MILLIS);
    beside.filter_map(|(_, replied)| replied).fold(acknowledged.millis, |last, replied| last.max(replied.millis))
}
