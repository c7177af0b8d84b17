//! Positions from the hybrid clock order a change stream, and each of the rules is needed for that.

use meridian_model::stream_positions::{CORRECT, Rule, StreamPositions};
use stateright::{Checker, Model};

#[test]
fn the_stream_is_complete_and_in_order() {
    let checker = StreamPositions(None).checker().spawn_bfs().join();
    println!("{} states", checker.unique_state_count());
    checker.assert_properties();
}

#[test]
fn the_stream_is_wrong_without_any_one_rule() {
    use Rule::*;
    let stamps = [StampAtLatest, StampAtTimestamp, Causality, RestartWaits, PushUnreadWrites, ReplayKeepsStamp];
    for rule in stamps.into_iter().chain([ReplyWaits, RoundInPast, AwaitProposals, AwaitOutcome]) {
        assert!(StreamPositions(Some(rule)).checker().spawn_bfs().join().discovery(CORRECT).is_some(), "{rule:?}");
    }
}
