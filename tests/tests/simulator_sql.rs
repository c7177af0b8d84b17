//! SQL sessions in the simulator: the slice that runs in CI. Longer campaigns: `scripts/verify simulate-sql`.
#![cfg(feature = "sql")]

use meridian_clock::controls::Control;
use meridian_tests::sim::{Damage, Fault, Level, Overrides, Plan, Report, run, watch_panics};

/// Seeds of the slice, unless `MERIDIAN_SIM_SEEDS` says otherwise: two for each scenario.
const SEEDS: u64 = 24;

fn sql() -> Overrides {
    Overrides { sql: true, ..Overrides::default() }
}

/// Two clusters at once, so that state which they share within the process shows as a difference.
#[test]
fn the_same_seed_gives_the_same_trace() {
    let faults = Some(vec![Fault::Crash, Fault::Split, Fault::LeaseMove]);
    for (seed, scenarios) in [(1, ["migrations", "snapshots"]), (2, ["constraints", "catalog"])] {
        let scenarios = Some(scenarios.map(String::from).into());
        let plan = Plan::with(seed, Overrides { scenarios, faults: faults.clone(), millis: Some(2000), ..sql() });
        let (one, two) = std::thread::scope(|scope| {
            let other = scope.spawn(|| run(plan.clone(), true));
            (run(plan.clone(), true), other.join().unwrap())
        });
        let differs = one.trace.iter().zip(&two.trace).position(|(a, b)| a != b);
        assert_eq!(differs.map(|at| (&one.trace[at], &two.trace[at])), None, "seed {seed}");
        assert_eq!(one.trace_hash, two.trace_hash, "seed {seed}");
        assert!(one.attempts.0 > 20, "{one}");
    }
}

fn damaged(scenario: &str, damage: Damage) -> Report {
    watch_panics();
    let (scenarios, faults, level) = (Some(vec![scenario.to_owned()]), Some(Vec::new()), Some(Level::Serializable));
    run(Plan::with(1, Overrides { scenarios, faults, level, millis: Some(1500), damage: Some(damage), ..sql() }), false)
}

#[test]
fn planted_damage_is_found() {
    let report = damaged("constraints", Damage::IndexEntries("item"));
    // By counting the entries, and by a query that uses the index.
    assert!(report.kinds().contains(&"IndexMismatch"), "{report}");
    assert!(report.kinds().contains(&"IndexMismatch in constraints: audit of an index"), "{report}");
    let report = damaged("foreign_keys", Damage::Rows("parent"));
    assert!(report.kinds().contains(&"BrokenConstraint in foreign_keys: audit for orphans"), "{report}");
    let report = damaged("partition_references", Damage::Rows("referenced"));
    assert!(report.kinds().contains(&"BrokenConstraint in partition_references: audit for orphans"), "{report}");
    let report = damaged("derived", Damage::Rows("source"));
    assert!(report.kinds().contains(&"LostWrite in derived: audit of writes"), "{report}");
}

/// Every node dies after each step of the migrations, and one index cannot be rebuilt at first.
#[test]
fn the_upgrade_resumes_and_retries() {
    watch_panics();
    let report = run(Plan::with(1, Overrides { scenarios: Some(vec!["upgrade".into()]), ..sql() }), false);
    assert!(report.wrong.is_empty(), "{report}");
}

/// Each seed passes under faults, and one of the first seeds fails without a rule. `NotificationLoss` needs longer runs: see the test `controls`.
#[test]
fn notifications_arrive_once_and_in_order_or_end_their_listener() {
    watch_panics();
    let cases = [
        (Control::NotificationOrder, vec![Fault::Replay, Fault::Loss], "Notification"),
        (Control::NotificationLease, vec![Fault::Pause, Fault::Isolate], "LostNotification"),
    ];
    for (control, faults, kind) in cases {
        let overrides = Overrides { scenarios: Some(vec!["notifications".into()]), faults: Some(faults), ..sql() };
        let is_missed = (2..=12).any(|seed| {
            let (whole, without) = std::thread::scope(|scope| {
                let plan = Plan::with(seed, Overrides { controls: vec![control], ..overrides.clone() });
                let without = scope.spawn(move || run(plan, false));
                (run(Plan::with(seed, overrides.clone()), false), without.join().unwrap())
            });
            assert!(whole.wrong.is_empty(), "{whole}\n  replay: {}", whole.plan.replay());
            // Release builds have no switches.
            !cfg!(debug_assertions) || without.kinds().iter().any(|found| found.contains(kind))
        });
        assert!(is_missed, "no seed notices that {control:?} is off");
    }
}

#[test]
fn temporal_keys_and_optimistic_locks_hold_under_faults() {
    watch_panics();
    for (scenario, seed) in ["periods", "optimistic_locks"].into_iter().flat_map(|scenario| (1..=3).map(move |seed| (scenario, seed))) {
        let faults = Some(vec![Fault::Crash, Fault::IsolateLeader, Fault::LeaseMove]);
        let report = run(Plan::with(seed, Overrides { scenarios: Some(vec![scenario.into()]), faults, ..sql() }), false);
        assert!(report.wrong.is_empty(), "{report}\n  replay: {}", report.plan.replay());
    }
}

#[test]
fn procedures_and_stable_functions_hold_under_faults() {
    watch_panics();
    for (scenario, seed) in ["procedures", "stable_functions"].into_iter().flat_map(|scenario| (1..=2).map(move |seed| (scenario, seed))) {
        let report = run(Plan::with(seed, Overrides { scenarios: Some(vec![scenario.into()]), ..sql() }), false);
        assert!(report.wrong.is_empty(), "{report}\n  replay: {}", report.plan.replay());
    }
}

#[test]
fn forwarded_calls_and_colocated_tables_hold_under_faults() {
    watch_panics();
    for (scenario, seed) in ["forwarded_calls", "colocated"].into_iter().flat_map(|scenario| (1..=2).map(move |seed| (scenario, seed))) {
        let report = run(Plan::with(seed, Overrides { scenarios: Some(vec![scenario.into()]), ..sql() }), false);
        assert!(report.wrong.is_empty(), "{report}\n  replay: {}", report.plan.replay());
    }
}

#[test]
fn outboxes_vector_indexes_and_row_ttl_hold_under_faults() {
    watch_panics();
    // The first TTL job starts after ten seconds.
    for (scenario, seed, millis) in [("outbox", 1, None), ("outbox", 2, None), ("vectors", 1, None), ("row_ttl", 1, Some(20_000))] {
        let report = run(Plan::with(seed, Overrides { scenarios: Some(vec![scenario.into()]), millis, ..sql() }), false);
        assert!(report.wrong.is_empty(), "{report}\n  replay: {}", report.plan.replay());
    }
}

#[test]
fn a_subscription_gets_every_change_once_and_in_order() {
    watch_panics();
    let overrides = Overrides { scenarios: Some(vec!["change_streams".into()]), ttl: Some(0), ..sql() };
    // In seed 26, all nodes ask for the subscription at the same moment.
    for seed in [1, 26] {
        let report = run(Plan::with(seed, overrides.clone()), false);
        assert!(report.wrong.is_empty(), "{report}\n  replay: {}", report.plan.replay());
    }
    // Without the rule, the log passes a transaction that commits later. Release builds have no switches.
    let without = Overrides { controls: vec![Control::UndecidedEntries], slow: Some(0.3), faults: Some(Vec::new()), ..overrides };
    let is_noticed = |seed| run(Plan::with(seed, without.clone()), false).kinds().iter().any(|kind| kind.contains("change_streams"));
    assert!(!cfg!(debug_assertions) || (1..=6).any(is_noticed), "no seed notices that `UndecidedEntries` is off");
}

#[test]
fn a_subscription_gets_deleted_events_and_rewritten_rows() {
    watch_panics();
    let report = run(Plan::with(1, Overrides { scenarios: Some(vec!["stream_events".into()]), ttl: Some(0), ..sql() }), false);
    assert!(report.wrong.is_empty(), "{report}\n  replay: {}", report.plan.replay());
}

#[test]
fn keys_to_one_partition_and_event_triggers_hold_under_faults() {
    watch_panics();
    for seed in 1..=2 {
        let (scenarios, faults) = (Some(vec!["partition_references".into()]), Some(vec![Fault::Crash, Fault::LeaseMove]));
        let report = run(Plan::with(seed, Overrides { scenarios, faults, millis: Some(4000), ..sql() }), false);
        assert!(report.wrong.is_empty(), "{report}\n  replay: {}", report.plan.replay());
    }
}

/// Runs the seeds on two threads, and panics with what was wrong.
fn all_right(seeds: &[u64]) {
    watch_panics();
    let failures = |start: usize| -> Vec<String> {
        let reports = seeds.iter().skip(start).step_by(2).map(|seed| run(Plan::with(*seed, sql()), false));
        reports.filter(|report| !report.wrong.is_empty()).map(|report| format!("{report}\n  replay: {}", report.plan.replay())).collect()
    };
    let failures = std::thread::scope(|scope| {
        let other = scope.spawn(|| failures(1));
        [failures(0), other.join().unwrap()].concat()
    });
    assert!(failures.is_empty(), "{} of {} seeds failed:\n{}", failures.len(), seeds.len(), failures.join("\n"));
}

/// Among them, 5 once showed a block that ignored new policies, and 7 two requests for a table lock that waited for each other for ever.
#[test]
fn a_slice_of_seeds() {
    let seeds = std::env::var("MERIDIAN_SIM_SEEDS").ok().and_then(|n| n.parse().ok()).unwrap_or(SEEDS);
    all_right(&(1..=seeds).collect::<Vec<_>>());
}

/// 44: Bind gave `42P01` for a table that was committed. 57: a block kept row security that had been disabled.
/// 151: sessions in two regions deadlocked over one row of a `REGIONAL BY ROW` table.
/// 113: the read locks of a restarted transaction caused a deadlock. 643: a lease move reordered a queue, which looked like a deadlock.
/// 1498: two commits that validated each other gave `40P01`. 1885: two `DROP INDEX` gave way to each other for ever.
/// 895: waiters for a row of a `GLOBAL` table lost their locks without a fault. 960: a distant client's bookings never committed.
/// 466: a routine's client stalled. 1918: a repeated lock request queued behind its own first copy.
#[test]
fn seeds_that_once_failed() {
    all_right(&[44, 57, 113, 151, 466, 643, 895, 960, 1498, 1885, 1918]);
}
