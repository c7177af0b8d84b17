//! A follower may believe the timestamps that are closed ahead, and needs each of the rules for that.

use meridian_model::closed_feed::{ClosedFeed, Rule};
use stateright::{Checker, Model};

#[test]
fn a_follower_has_every_write_up_to_its_closed_timestamp() {
    ClosedFeed(None).checker().spawn_bfs().join().assert_properties();
}

#[test]
fn a_follower_misses_a_write_without_any_one_rule() {
    use Rule::*;
    let of_feed = [NoEvaluatedWrite, NoUnappliedWrite, WriteAbovePublished, WithinLease, SoleVoterNotAhead, FollowerApplies];
    for rule in of_feed.into_iter().chain([HandOver, PromisesOutlastMove, BelowEvaluatedWrites, ClosedStays]) {
        let checker = ClosedFeed(Some(rule)).checker().spawn_bfs().join();
        assert!(checker.discovery("the follower has every write up to its closed timestamp").is_some(), "{rule:?}");
    }
}
