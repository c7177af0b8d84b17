//! The model of spilled writes, explored to its end; and every rule taken out, found missing.

use meridian_model::spill::{Rule, SAFE, Spill};
use stateright::{Checker as _, Model as _};

/// The steps to the first violation, if there is one.
fn explore(model: Spill) -> Option<String> {
    let checker = model.checker().spawn_bfs().join();
    println!("{model:?}: {} states", checker.unique_state_count());
    checker.discovery(SAFE).map(|path| format!("{:?}", path.into_actions()))
}

#[test]
fn spilled_writes_are_safe_in_every_state() {
    assert_eq!(explore(Spill::default()), None);
}

#[test]
fn every_rule_is_needed() {
    for rule in Rule::ALL {
        assert!(explore(Spill::without(*rule)).is_some(), "nothing breaks without {rule:?}");
    }
}
