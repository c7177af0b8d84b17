//! A commit at the snapshot of its unique check is safe, and needs each of its rules for that.

use meridian_model::absent_keys::{AbsentKeys, Rule};
use stateright::{Checker, Model};

fn violations(without: Option<Rule>) -> Vec<&'static str> {
    AbsentKeys(without).checker().spawn_bfs().join().discoveries().into_keys().collect()
}

#[test]
fn a_property_fails_only_without_its_rule() {
    assert_eq!(violations(None), [""; 0]);
    assert_eq!(violations(Some(Rule::ReadAtSnapshot)), ["the value is unique"]);
    assert_eq!(violations(Some(Rule::ValidateAbove)), ["the value is unique"]);
    assert_eq!(violations(Some(Rule::NothingNewerSeen)), ["a commit follows what it has read"]);
}
