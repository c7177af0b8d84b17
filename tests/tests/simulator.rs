//! Whole clusters under faults, from seeds: the slice that runs in CI. Longer campaigns: `scripts/verify simulate`.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use meridian_tests::sim::seeds::regressions;
use meridian_tests::sim::{Fault, Overrides, Plan, run, watch_panics};

/// Seeds of the slice, unless `MERIDIAN_SIM_SEEDS` says otherwise.
const SEEDS: u64 = 150;
/// Where the slice begins.
const FIRST: u64 = 1;

/// Runs all plans, two at a time, and panics with what was wrong.
fn all_right(plans: Vec<Plan>) {
    watch_panics();
    let (next, failures) = (AtomicU64::new(0), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while let Some(plan) = plans.get(next.fetch_add(1, Ordering::Relaxed) as usize) {
                    let report = run(plan.clone(), false);
                    if !report.wrong.is_empty() {
                        failures.lock().unwrap().push(format!("{report}\n  replay: {}", plan.replay()));
                    }
                }
            });
        }
    });
    let failures = failures.into_inner().unwrap();
    assert!(failures.is_empty(), "{} of {} seeds failed:\n{}", failures.len(), plans.len(), failures.join("\n"));
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    for seed in [3, 9, 14, 69] {
        let (one, two) = (run(Plan::of(seed), true), run(Plan::of(seed), true));
        let differs = one.trace.iter().zip(&two.trace).position(|(a, b)| a != b);
        assert_eq!(differs.map(|at| (&one.trace[at], &two.trace[at])), None, "seed {seed}");
        assert_eq!(one.trace_hash, two.trace_hash, "seed {seed}");
        assert!(one.trace.len() > 1000);
    }
}

#[test]
fn seeds_that_once_failed() {
    all_right(regressions().into_iter().map(|regression| Plan::with(regression.seed, regression.overrides)).collect());
}

/// Old versions are collected while ranges split and move: by who leads a range now, from what he knows of it.
#[test]
fn collection_beside_splits_and_moves() {
    let faults = vec![Fault::Split, Fault::Membership, Fault::LeaseStorm, Fault::StalledSplit, Fault::Crash];
    let overrides = Overrides { ttl: Some(800), faults: Some(faults), ..Overrides::default() };
    all_right((1..=5).map(|seed| Plan::with(seed, overrides.clone())).collect());
}

/// Neighbouring ranges become one while they split, move and lose members, and old versions are collected.
#[test]
fn ranges_become_one_under_load() {
    let faults = vec![Fault::Merge, Fault::Split, Fault::Membership, Fault::LeaseStorm, Fault::Crash, Fault::StalledSplit];
    let overrides = Overrides { ttl: Some(800), faults: Some(faults), ..Overrides::default() };
    all_right((1..=4).map(|seed| Plan::with(seed, overrides.clone())).collect());
}

/// One disk loses a part of its synced log: the node comes back as another, and nobody's answer was wrong.
#[test]
fn a_damaged_log_takes_nothing_along() {
    let overrides = Overrides { faults: Some(vec![Fault::Rot, Fault::Crash]), ..Overrides::default() };
    all_right((1..=6).map(|seed| Plan::with(seed, overrides.clone())).collect());
}

/// The leases of a node with a stalled or slow disk move in time, and no answer is wrong, also beside other faults.
#[test]
fn leases_leave_an_impaired_disk() {
    let beside = vec![Fault::DiskHang, Fault::DiskSlow, Fault::Crash, Fault::Split, Fault::LeaseMove, Fault::OneWay];
    let plans = [vec![Fault::DiskHang], vec![Fault::DiskSlow], beside].into_iter().flat_map(|faults| {
        let overrides = Overrides { faults: Some(faults), millis: Some(9000), clients: Some(1), ..Overrides::default() };
        (1..=2).map(move |seed| Plan::with(seed, overrides.clone()))
    });
    all_right(plans.collect());
}

/// Sequences: leaseholders count in memory, and whoever takes over goes on behind what they gave out.
#[test]
fn counters_give_no_number_twice() {
    let overrides = Overrides { counters: true, clients: Some(1), ..Overrides::default() };
    all_right((1..=5).map(|seed| Plan::with(seed, overrides.clone())).collect());
}

/// Tables want their ranges elsewhere again and again: borders, replicas of both kinds and leases move under load and faults, and all is as it was when nobody wants anything
/// any more.
#[test]
fn ranges_go_where_tables_want_them() {
    let overrides = Overrides { wishes: true, ..Overrides::default() };
    all_right((1..=8).map(|seed| Plan::with(seed, overrides.clone())).collect());
}

/// Ranges that every replica reads at the present, whoever leads them; and gateways that take what they know for granted.
#[test]
fn replicas_answer_where_timestamps_are_closed_ahead() {
    let overrides = Overrides { ahead: true, ..Overrides::default() };
    all_right((1..=12).map(|seed| Plan::with(seed, overrides.clone())).collect());
}

/// The same while those ranges change between all modes of `local_reads`.
#[test]
fn replicas_answer_while_local_reads_change() {
    let overrides = Overrides { local_reads: true, ..Overrides::default() };
    all_right((1..=12).map(|seed| Plan::with(seed, overrides.clone())).collect());
}

/// Transactions that spill their writes and locks after a few rows, with key-value clients and with SQL sessions.
#[test]
fn transactions_spill() {
    let overrides = |sql| Overrides { spill: true, sql, ..Overrides::default() };
    all_right(
        (1..=12).chain([30, 445]).flat_map(|seed| [false, cfg!(feature = "sql")].map(|sql| Plan::with(seed, overrides(sql)))).collect(),
    );
}

/// The runs are long enough for leaseholders to answer from their change buffers.
#[test]
fn polls_for_changes_miss_nothing() {
    let overrides = |spill| Overrides { changes: true, spill, clients: Some(1), millis: Some(16_000), ..Overrides::default() };
    all_right((1..=6).map(|seed| Plan::with(seed, overrides(seed % 2 == 0))).collect());
}

#[test]
fn a_slice_of_seeds() {
    let seeds = std::env::var("MERIDIAN_SIM_SEEDS").ok().and_then(|n| n.parse().ok()).unwrap_or(SEEDS);
    all_right((FIRST..FIRST + seeds).map(Plan::of).collect());
}

/// Clusters of 3, 5 and 9 nodes lose nodes, a region or a link, and every client that reaches a majority commits within ten seconds.
#[test]
fn clients_commit_during_outages() {
    all_right((1..=16).map(|seed| Plan::with(seed, Overrides { availability: true, ..Overrides::default() })).collect());
}

/// The timestamp caches are so small that they evict the marks of running transactions.
#[test]
fn evicted_reads_still_push_writers() {
    all_right((1..=4).map(|seed| Plan::with(seed, Overrides { evict: true, ..Overrides::default() })).collect());
}

/// Every first read misses the cache, so leases move and others write while requests wait for the disk.
#[test]
fn requests_survive_their_cache_misses() {
    all_right((1..=12).map(|seed| Plan::with(seed, Overrides { cold: true, spill: seed % 3 == 0, ..Overrides::default() })).collect());
}

/// The seed passes, and fails without the mechanism with a message that contains `words`.
#[cfg(debug_assertions)]
fn assert_needs(mechanism: meridian_clock::controls::Control, seed: u64, overrides: Overrides, words: &str) {
    all_right(vec![Plan::with(seed, overrides.clone())]);
    let report = run(Plan::with(seed, Overrides { controls: vec![mechanism], ..overrides }), false);
    assert!(report.wrong.iter().any(|what| what.contains(words)), "{report}\n  replay: {}", report.plan.replay());
}

#[cfg(debug_assertions)]
mod controls_of_large_clusters {
    use meridian_clock::controls::Control;
    use meridian_tests::sim::Outage;

    use super::*;

    #[test]
    fn fast_path_locks() {
        assert_needs(Control::FastPathLocks, 1, Overrides { sql: true, ..Overrides::default() }, "index_builds");
    }

    #[test]
    fn combined_requests_for_numbers_keep_their_order_under_faults() {
        let overrides = Overrides { counters: true, large_cluster: true, ..Overrides::default() };
        all_right((1..=4).map(|seed| Plan::with(seed, overrides.clone())).collect());
    }

    /// In seeds 3 to 5, an urgent poll once made the leaseholder renew without a pause.
    #[cfg(feature = "sql")]
    #[test]
    fn relays_the_overlay_and_copysets_hold_under_faults() {
        let overrides = Overrides { sql: true, large_cluster: true, nodes: Some(7), ..Overrides::default() };
        all_right((3..=8).map(|seed| Plan::with(seed, overrides.clone())).collect());
    }

    #[cfg(feature = "sql")]
    #[test]
    fn relays_the_overlay_and_copysets_lower_the_traffic() {
        let measure = |controls: Vec<Control>| {
            let (scenarios, nodes) = (Some(vec!["scale".into()]), Some(12));
            let report =
                run(Plan::with(1, Overrides { sql: true, large_cluster: true, scenarios, nodes, controls, ..Overrides::default() }), false);
            assert!(report.wrong.is_empty(), "{report}\n  replay: {}", report.plan.replay());
            report.costs.unwrap()
        };
        let (with, without) = (measure(Vec::new()), measure(vec![Control::LeaseRelays, Control::StatusOverlay, Control::Copysets]));
        assert!(with.peers < without.peers, "{with:?}\n{without:?}");
        assert!(4 * with.status_messages <= 3 * without.status_messages, "{with:?}\n{without:?}");
        assert!(4 * with.lease_messages <= 3 * without.lease_messages, "{with:?}\n{without:?}");
    }

    fn outage(nodes: usize, outage: Outage, ranges: usize) -> Overrides {
        Overrides { availability: true, nodes: Some(nodes), outage: Some(outage), ranges: Some(ranges), ..Overrides::default() }
    }

    #[test]
    fn system_replication() {
        assert_needs(Control::SystemReplication, 1, outage(5, Outage::Nodes, 3), "[availability]");
    }

    #[test]
    fn relays() {
        assert_needs(Control::Relays, 2, outage(9, Outage::Link, 3), "[availability]");
    }

    #[test]
    fn election_pacing() {
        assert_needs(Control::ElectionPacing, 1, outage(3, Outage::Nodes, 300), "[availability]");
    }

    #[test]
    fn missed_reads() {
        assert_needs(Control::MissedReads, 1, Overrides { cold: true, faults: Some(Vec::new()), ..Overrides::default() }, "");
    }

    #[test]
    fn evicted_reads() {
        assert_needs(Control::EvictedReads, 2, Overrides { evict: true, faults: Some(Vec::new()), ..Overrides::default() }, "");
    }
}

#[cfg(all(debug_assertions, feature = "sql"))]
mod controls_of_fragments {
    use meridian_clock::controls::Control;
    use meridian_tests::sim::{Fault, Level};

    use super::*;

    fn fragments(faults: Vec<Fault>) -> Overrides {
        let (scenarios, level) = (Some(vec!["fragments".into()]), Some(Level::Serializable));
        Overrides { sql: true, scenarios, level, faults: Some(faults), ..Overrides::default() }
    }

    #[test]
    fn leaf_snapshot() {
        assert_needs(Control::LeafSnapshot, 2, fragments(Vec::new()), "");
    }

    #[test]
    fn leaf_reads() {
        assert_needs(Control::LeafReads, 1, fragments(Vec::new()), "audit of reservations");
    }

    #[test]
    fn leaf_own_writes() {
        assert_needs(Control::LeafOwnWrites, 1, fragments(Vec::new()), "transfer");
    }

    #[test]
    fn fragment_retry() {
        assert_needs(Control::FragmentRetry, 12, fragments(vec![Fault::Crash]), "transfer");
    }
}

#[cfg(all(debug_assertions, feature = "sql"))]
mod controls_of_large_work {
    use meridian_clock::controls::Control;
    use meridian_tests::sim::{Fault, Level};

    use super::*;

    fn scenario(name: &str, faults: Vec<Fault>) -> Overrides {
        let (scenarios, level) = (Some(vec![name.into()]), Some(Level::ReadCommitted));
        Overrides { sql: true, scenarios, level, faults: Some(faults), ..Overrides::default() }
    }

    #[test]
    fn page_unchanged() {
        assert_needs(Control::PageUnchanged, 1, scenario("bulk_writes", Vec::new()), "in bulk_writes");
    }

    #[test]
    fn page_fence() {
        assert_needs(Control::PageFence, 2, scenario("bulk_writes", vec![Fault::Loss, Fault::Replay]), "in bulk_writes");
    }

    #[test]
    fn ingested_reads() {
        let overrides = Overrides { level: Some(Level::RepeatableRead), ..scenario("bulk_writes", Vec::new()) };
        assert_needs(Control::IngestedReads, 1, overrides, "load and read");
    }

    #[test]
    fn ingested_duplicates() {
        assert_needs(Control::IngestedDuplicates, 2, scenario("bulk_writes", Vec::new()), "load a duplicate");
    }

    #[test]
    fn ingest_timestamp() {
        assert_needs(Control::IngestTimestamp, 3, scenario("backups_of_loads", Vec::new()), "differs from defaultdb");
    }

    #[test]
    fn exchange_end() {
        assert_needs(Control::ExchangeEnd, 11, scenario("exchanges", vec![Fault::Crash, Fault::Loss]), "in exchanges");
    }

    #[test]
    fn steady_writers_do_not_starve_a_large_statement() {
        let of_update = Overrides { level: None, faults: None, ..scenario("bulk_writes", Vec::new()) };
        let of_delete = Overrides { sql: true, low_thresholds: true, ..Overrides::default() };
        all_right(vec![Plan::with(388, of_update), Plan::with(102, of_delete)]);
    }

    #[test]
    fn all_hold_under_the_faults_and_levels_of_their_seeds() {
        let plan = |(name, seed): (&str, u64)| Plan::with(seed, Overrides { level: None, faults: None, ..scenario(name, Vec::new()) });
        all_right([("bulk_writes", 2), ("bulk_writes", 3), ("exchanges", 2), ("exchanges", 3)].map(plan).into());
    }
}

#[cfg(all(debug_assertions, feature = "sql"))]
mod controls_of_regions {
    use meridian_clock::controls::Control;
    use meridian_tests::sim::{Fault, Level};

    use super::*;

    fn scenario(name: &str, level: Level) -> Overrides {
        Overrides { sql: true, scenarios: Some(vec![name.into()]), level: Some(level), faults: Some(Vec::new()), ..Overrides::default() }
    }

    #[test]
    fn rows_follow_parent() {
        assert_needs(Control::RowsFollowParent, 3, scenario("regional_tenants", Level::ReadCommitted), "audit for orphans");
    }

    #[test]
    fn global_parent_locks() {
        assert_needs(Control::GlobalParentLocks, 15, scenario("regional_tenants", Level::ReadCommitted), "audit for orphans");
    }

    #[test]
    fn key_claims() {
        assert_needs(Control::KeyClaims, 2, scenario("regional_keys", Level::ReadCommitted), "audit of a constraint");
    }

    #[test]
    fn counter_following() {
        assert_needs(Control::CounterFollowing, 1, scenario("regional_order", Level::ReadCommitted), "audit of the order");
    }

    #[test]
    fn row_handover() {
        assert_needs(Control::RowHandover, 1, scenario("regional_payments", Level::ReadCommitted), "audit of");
    }

    #[test]
    fn delegated_validation() {
        assert_needs(Control::DelegatedValidation, 1, scenario("regional_payments", Level::Serializable), "audit of the slots");
    }

    #[test]
    fn each_mode_of_local_reads_keeps_its_guarantee_under_faults() {
        let overrides = Overrides { level: None, faults: None, millis: Some(12_000), ..scenario("regional_reads", Level::Serializable) };
        all_right((1..=3).map(|seed| Plan::with(seed, overrides.clone())).collect());
    }

    #[test]
    fn replicas_follow_readers() {
        let overrides = Overrides { nodes: Some(9), clock_error: Some(2), ..scenario("regional_readers", Level::ReadCommitted) };
        assert_needs(Control::ReplicasFollowReaders, 1, overrides, "does not follow its reader");
    }

    /// In this seed a READ COMMITTED block commits at the snapshot of its first statement, loses the answer, and sends the request again.
    #[test]
    fn a_repeated_commit_at_an_earlier_snapshot_finds_its_own_versions() {
        let overrides = Overrides { level: None, faults: None, millis: Some(12_000), ..scenario("regional_reads", Level::Serializable) };
        all_right(vec![Plan::with(972, overrides)]);
    }

    #[test]
    fn all_hold_while_regions_are_lost() {
        let faults = Some(vec![Fault::Partition, Fault::CrashCommitting, Fault::LeaseMove]);
        let plan = |name| Plan::with(2, Overrides { level: None, faults: faults.clone(), ..scenario(name, Level::Serializable) });
        all_right(["regional_tenants", "regional_keys", "regional_order", "regional_payments"].map(plan).into());
    }
}

#[cfg(debug_assertions)]
#[test]
fn jobs_outlive_their_owners_and_need_their_fence() {
    let overrides = Overrides { sql: true, scenarios: Some(vec!["jobs".into()]), ..Overrides::default() };
    assert_needs(meridian_clock::controls::Control::JobFence, 11, overrides, "runs of a scheduled command do not overlap");
}

#[cfg(debug_assertions)]
#[test]
fn restores_equal_their_source_and_need_the_spans_of_each_layer() {
    let overrides = Overrides { sql: true, scenarios: Some(vec!["backups".into()]), ..Overrides::default() };
    assert_needs(meridian_clock::controls::Control::LayerCoverage, 1, overrides, "one of its ranges was away");
}

/// In this seed the archive is stopped while it has a hole before its newest full backup.
#[cfg(feature = "sql")]
#[test]
fn the_last_increment_of_an_archive_closes_its_holes() {
    let overrides = Overrides { sql: true, scenarios: Some(vec!["backups".into()]), ..Overrides::default() };
    all_right(vec![Plan::with(381, overrides)]);
}
