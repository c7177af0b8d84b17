//! Merging of ranges, explored to the end; and every rule taken out, found missing. `scripts/test --no-capture merging::` prints the states.
//! With `MERIDIAN_MODEL_WHOLE` in larger worlds (`scripts/verify model`).

use std::time::Instant;

use meridian_model::merge::{Merging, Rule};
use stateright::{Checker as _, HasDiscoveries, Model as _};

/// Explores a world; the steps to the first violation, if there is one.
fn explore(world: Merging) -> Option<String> {
    let started = Instant::now();
    let enough = if world.without.is_some() { HasDiscoveries::AnyFailures } else { HasDiscoveries::All };
    let checker = world.checker().threads(2).finish_when(enough).spawn_bfs().join();
    println!("{world:?}: {} states in {:.1} s", checker.unique_state_count(), started.elapsed().as_secs_f64());
    if world.without.is_none() {
        for reached in ["everybody has merged", "a range that was declined goes on"] {
            assert!(checker.discovery(reached).is_some(), "{world:?}: never reached: {reached}");
        }
    }
    let path = checker.discovery("nothing is broken")?;
    let last = path.last_state().clone();
    let steps: Vec<String> = path.into_actions().iter().map(|step| format!("    {step:?}")).collect();
    Some(format!("{}\n  {last:?}", steps.join("\n")))
}

fn whole() -> bool {
    std::env::var_os("MERIDIAN_MODEL_WHOLE").is_some()
}

#[test]
fn two_ranges_become_one_or_stay_two() {
    let worlds = [
        Merging { crashes: 1, freezes: 1, ..Merging::default() },
        Merging { leaves: 1, freezes: 1, ..Merging::default() },
        Merging { leaves: 2, splits: 1, freezes: 1, ..Merging::default() },
        Merging { freezes: 2, ..Merging::default() },
    ];
    for world in worlds.into_iter().take(if whole() { 4 } else { 1 }) {
        if let Some(story) = explore(world) {
            panic!("{world:?}:\n{story}");
        }
    }
}

#[test]
fn every_rule_of_merging_is_missed_when_it_is_gone() {
    // The last two take worlds of half a million states to be missed.
    for rule in Rule::ALL.into_iter().take(if whole() { 5 } else { 3 }) {
        let world = Merging { freezes: 1, without: Some(rule), ..Merging::default() };
        let world = match rule {
            Rule::Everybody | Rule::Past => world,
            Rule::Durable => Merging { crashes: 1, ..world },
            Rule::Settled => Merging { leaves: 2, splits: 1, ..world },
            Rule::Waits => Merging { leaves: 1, ..world },
        };
        assert!(explore(world).is_some(), "nothing noticed the absence of {rule:?}");
    }
}
