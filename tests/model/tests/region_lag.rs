//! The clients of one region see each other's answers while its lag changes, and need each of the rules for that.

use meridian_model::region_lag::{RegionLag, Rule};
use stateright::{Checker, Model};

#[test]
fn later_snapshots_of_a_region_include_its_answers() {
    RegionLag(None).checker().spawn_bfs().join().assert_properties();
}

#[test]
fn a_snapshot_misses_an_answer_without_any_one_rule() {
    for rule in [Rule::CatalogFloor, Rule::RegionReply, Rule::CurrentLag, Rule::CatalogIsPast, Rule::LongestLag] {
        let checker = RegionLag(Some(rule)).checker().spawn_bfs().join();
        assert!(checker.discovery("later snapshots of the region include the answer").is_some(), "{rule:?}");
    }
}
