//! Recovery may bound an open large transaction by the closed timestamp of its anchor, and needs each of the rules for that.

use meridian_model::closed_record::{ClosedRecord, Rule};
use stateright::{Checker, Model};

#[test]
fn recovery_misses_a_commit_only_without_a_rule() {
    ClosedRecord(None).checker().spawn_bfs().join().assert_properties();
    for rule in [Rule::CommitAboveClosed, Rule::ValidateAboveClosed, Rule::RecordKept, Rule::NearbyAnchor] {
        let checker = ClosedRecord(Some(rule)).checker().spawn_bfs().join();
        assert!(checker.discovery("no commit up to the instant is missing").is_some(), "{rule:?}");
    }
}
