//! A page changes its rows once, and that needs each of the rules.

use meridian_model::page_writes::{PageWrites, Rule};
use stateright::{Checker, Model};

#[test]
fn an_update_is_lost_or_repeated_only_without_a_rule() {
    PageWrites(None).checker().spawn_bfs().join().assert_properties();
    for rule in [Rule::Unlocked, Rule::Unchanged, Rule::Fence, Rule::Find] {
        assert!(PageWrites(Some(rule)).checker().spawn_bfs().join().discovery("each commit counts once").is_some(), "{rule:?}");
    }
}
