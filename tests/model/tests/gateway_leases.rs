//! The model of gateway leases, explored to its end; and every rule taken out, found missing.

use meridian_model::gateway_lease::{Leases, Rule, SAFE};
use stateright::{Checker as _, Model as _};

/// The steps to the first violation, if there is one.
fn explore(model: Leases) -> Option<String> {
    let checker = model.checker().spawn_bfs().join();
    println!("without {:?}: {} states", model.without, checker.unique_state_count());
    checker.discovery(SAFE).map(|path| format!("{:?}", path.into_actions()))
}

#[test]
fn writers_and_caches_are_safe_in_every_state() {
    assert_eq!(explore(Leases::default()), None);
}

#[test]
fn every_rule_is_needed() {
    for rule in Rule::ALL {
        assert!(explore(Leases { without: Some(rule) }).is_some(), "nothing breaks without {rule:?}");
    }
}
