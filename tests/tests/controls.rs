//! Every mechanism of the protocol taken out, and noticed: what the simulator does not find missing, it does not prove present.
//!
//! Each control names the faults and the workload shape in which its absence shows soonest; seeds run from 1 until one of them finds something wrong. The
//! figures in `docs/verification.md` are what `scripts/verify controls` prints. The model (`tests/model`) has switches of the same names.
#![cfg(debug_assertions)]

use std::sync::Mutex;

use meridian_clock::controls::Control;
use meridian_tests::sim::{Fault, Level, Overrides, Plan, run, watch_panics};

/// Seeds after which an absence counts as unnoticed, unless `MERIDIAN_SEEDS` says otherwise.
const SEEDS_MAX: u64 = 200;

/// Late first seeds from `docs/verification.md`. Without `MERIDIAN_CONTROL` the search begins there, so an outdated one only costs time.
const RECORDED_SEEDS: &[(Control, u64)] = &[
    (Control::LockValidation, 4),
    (Control::RecoveryCas, 8),
    (Control::Prevention, 5),
    (Control::SeenVersions, 4),
    (Control::LowWater, 4),
    (Control::ClosedTimestamp, 5),
    (Control::GatewayLease, 4),
    (Control::ConstraintPointReads, 16),
    (Control::IndexEntryOwner, 4),
    (Control::ExclusionClaims, 5),
    (Control::NotificationLoss, 12),
];

/// How to see that a mechanism is gone.
struct Case {
    control: Control,
    overrides: Overrides,
}

fn case(control: Control, change: impl FnOnce(&mut Overrides)) -> Case {
    // No collection but where it is what counts.
    let mut overrides = Overrides { controls: vec![control], ttl: Some(0), ..Overrides::default() };
    change(&mut overrides);
    Case { control, overrides }
}

fn with(faults: &[Fault]) -> impl FnOnce(&mut Overrides) {
    let faults = faults.to_vec();
    move |overrides| overrides.faults = Some(faults)
}

/// Only the clients that this fault is aimed at.
fn held_commits(overrides: &mut Overrides) {
    overrides.faults = Some(vec![Fault::HeldCommit]);
    (overrides.clients, overrides.millis) = (Some(0), Some(12_000));
}

fn cases() -> Vec<Case> {
    let plain = |_: &mut Overrides| {};
    vec![
        case(Control::StartAtLatest, plain),
        case(Control::ReadIntents, plain),
        case(Control::ReplyRule, plain),
        case(Control::TimestampCache, plain),
        case(Control::Validation, plain),
        case(Control::LockValidation, plain),
        case(Control::NewestVersion, plain),
        case(Control::PushRecord, with(&[Fault::StreamStall])),
        case(Control::LogSync, plain),
        case(Control::LeasePromise, plain),
        case(Control::VotePromise, plain),
        case(Control::SeenVersions, |o| {
            o.faults = Some(vec![Fault::Skew, Fault::Jump]);
            (o.clock_error, o.keys, o.clients) = (Some(60), Some(2), Some(3));
        }),
        case(Control::Checksums, with(&[Fault::Corrupt])),
        case(Control::Replay, with(&[Fault::IsolateLeader, Fault::Replay])),
        case(Control::Prevention, held_commits),
        case(Control::RecordFirst, with(&[Fault::CrashResolving])),
        case(Control::RecoveryCas, held_commits),
        case(Control::SplitBinding, with(&[Fault::StalledSplit])),
        case(Control::LowWater, |o| {
            o.faults = Some(vec![Fault::IsolateLeader]);
            o.slow = Some(0.4);
        }),
        case(Control::HandOver, |o| {
            o.faults = Some(vec![Fault::LeaseStorm, Fault::LeaseMove]);
            o.slow = Some(0.3);
        }),
        case(Control::ClosedTimestamp, |o| {
            o.faults = Some(vec![Fault::StreamStall]);
            (o.slow, o.millis) = (Some(0.3), Some(12_000));
        }),
        case(Control::LogDamage, with(&[Fault::Rot])),
        case(Control::CounterRow, |o| (o.counters, o.faults) = (true, Some(vec![Fault::Crash, Fault::IsolateLeader]))),
        case(Control::ClosedStays, |o| {
            // A replica that is cut off goes on answering by what it has heard, while the lease moves among the others.
            (o.ahead, o.faults) = (true, Some(vec![Fault::Isolate, Fault::LeaseStorm]));
            (o.clients, o.keys, o.millis) = (Some(5), Some(2), Some(25_000));
        }),
        case(Control::MergeTogether, |o| {
            o.faults = Some(vec![Fault::Merge, Fault::Split]);
            (o.clients, o.millis) = (Some(3), Some(12_000));
        }),
        case(Control::DiskFailover, |o| (o.faults, o.millis) = (Some(vec![Fault::DiskHang]), Some(9000))),
        case(Control::Protection, |o| {
            o.faults = Some(Vec::new());
            (o.ttl, o.slow) = (Some(1000), Some(0.3));
        }),
        case(Control::SteadyTime, |o| {
            (o.nodes, o.faults) = (Some(1), Some(vec![Fault::Step]));
        }),
    ]
}

/// A rule whose absence shows in SQL: one scenario at one level, under these faults.
fn sql_case(control: Control, scenario: &str, level: Level, faults: &[Fault]) -> Case {
    case(control, |o| {
        (o.sql, o.scenarios, o.level, o.faults) = (true, Some(vec![scenario.to_owned()]), Some(level), Some(faults.to_vec()));
        o.millis = faults.is_empty().then_some(3000);
    })
}

fn sql_cases() -> Vec<Case> {
    use Level::{ReadCommitted, RepeatableRead, Serializable};
    let mut after_lock = sql_case(Control::SnapshotAfterLock, "locks", ReadCommitted, &[Fault::Skew, Fault::Jump]);
    after_lock.overrides.clock_error = Some(60);
    // A sender must die between its commit and the delivery, while a listener on another node lives. The wait for the clock widens that window.
    let mut unknown_outcome = sql_case(Control::NotificationLoss, "notifications", ReadCommitted, &[Fault::CrashCommitting]);
    (unknown_outcome.overrides.clock_error, unknown_outcome.overrides.millis) = (Some(100), Some(20_000));
    (unknown_outcome.overrides.nodes, unknown_outcome.overrides.clients) = (Some(5), Some(3));
    vec![
        sql_case(Control::TableLocks, "migrations", ReadCommitted, &[]),
        sql_case(Control::GatewayLease, "migrations", ReadCommitted, &[Fault::Pause, Fault::Isolate]),
        sql_case(Control::CatalogAnnouncement, "privileges", ReadCommitted, &[]),
        sql_case(Control::CatalogRebase, "catalog", ReadCommitted, &[]),
        sql_case(Control::UnbrokenLocks, "locks", ReadCommitted, &[Fault::Crash, Fault::IsolateLeader]),
        after_lock,
        sql_case(Control::MovedRows, "moved_rows", ReadCommitted, &[]),
        sql_case(Control::StatementSnapshot, "snapshots", ReadCommitted, &[]),
        sql_case(Control::ConstraintPointReads, "foreign_keys", RepeatableRead, &[]),
        sql_case(Control::NestedWrites, "triggers", ReadCommitted, &[]),
        sql_case(Control::IndexEntryOwner, "index_builds", Serializable, &[]),
        sql_case(Control::ExclusionClaims, "constraints", ReadCommitted, &[]),
        sql_case(Control::SingleChange, "writing_ctes", ReadCommitted, &[]),
        sql_case(Control::InvalidIndexes, "upgrade", ReadCommitted, &[]),
        sql_case(Control::NotificationOrder, "notifications", ReadCommitted, &[]),
        sql_case(Control::PeriodLocks, "periods", ReadCommitted, &[]),
        sql_case(Control::PartitionExits, "partition_references", ReadCommitted, &[]),
        sql_case(Control::XminWaitsForWriters, "optimistic_locks", ReadCommitted, &[]),
        sql_case(Control::CtidChecksum, "optimistic_locks", ReadCommitted, &[]),
        unknown_outcome,
        sql_case(Control::NotificationLease, "notifications", ReadCommitted, &[Fault::Pause, Fault::Isolate]),
    ]
}

/// Whether a seed passes with every mechanism in place, so that its failure without one is due to that.
fn passes_otherwise(case: &Case, seed: u64) -> bool {
    run(Plan::with(seed, Overrides { controls: Vec::new(), ..case.overrides.clone() }), false).wrong.is_empty()
}

/// What a seed finds wrong, if that is due to the missing mechanism.
fn finding(case: &Case, seed: u64) -> Option<String> {
    let report = run(Plan::with(seed, case.overrides.clone()), false);
    let what = report.wrong.first().filter(|_| !case.overrides.sql || passes_otherwise(case, seed))?;
    Some(what.lines().next().unwrap_or_default().chars().take(110).collect())
}

/// Searches the seeds up to `seeds`, `first` before all others, and prints the one that notices.
fn is_noticed(case: &Case, first: u64, seeds: u64) -> bool {
    let mut order = [first].into_iter().chain((1..=seeds).filter(|seed| *seed != first));
    let Some((seed, what)) = order.find_map(|seed| Some((seed, finding(case, seed)?))) else { return false };
    println!("{:<16} seed {seed:>3} {}: {what}", format!("{:?}", case.control), case.overrides);
    true
}

#[test]
fn every_mechanism_is_missed_when_it_is_gone() {
    watch_panics();
    // The name of one, or `all`, as without it.
    let named = std::env::var("MERIDIAN_CONTROL").ok();
    let asked = named.clone().filter(|name| name != "all");
    let first_seed = |control: Control| {
        let recorded = RECORDED_SEEDS.iter().find(|(of, _)| *of == control && named.is_none());
        recorded.map_or(1, |(_, seed)| *seed)
    };
    let wanted = |control: Control| asked.as_deref().is_none_or(|name| Control::named(name) == Some(control));
    let seeds = std::env::var("MERIDIAN_SEEDS").map_or(SEEDS_MAX, |n| n.parse().expect("MERIDIAN_SEEDS is a number"));
    let cases: Vec<Case> = cases().into_iter().chain(sql_cases()).collect();
    // The slowest cases stand last.
    let queue = Mutex::new(cases.iter().rev().filter(|case| wanted(case.control) && (cfg!(feature = "sql") || !case.overrides.sql)));
    let work = || -> Vec<Control> {
        let taken = std::iter::from_fn(|| queue.lock().unwrap().next());
        taken.filter(|case| !is_noticed(case, first_seed(case.control), seeds)).map(|case| case.control).collect()
    };
    let unnoticed = std::thread::scope(|scope| [scope.spawn(work), scope.spawn(work)].map(|worker| worker.join().unwrap()).concat());
    assert!(unnoticed.is_empty(), "{seeds} seeds found nothing without {unnoticed:?}");
    let is_tested = |control: &Control| cases.iter().any(|case| case.control == *control);
    let missing: Vec<Control> = Control::ALL.into_iter().filter(|control| !is_tested(control)).collect();
    assert!(missing.is_empty(), "no test takes out {missing:?}");
    assert!(cases.iter().any(|case| wanted(case.control)), "there is no control {asked:?}");
}
