//! Every mechanism of the protocol taken out, and noticed: what the simulator does not find missing, it does not prove present.
//!
//! Each control names the faults and the workload shape in which its absence shows soonest, and a seed that finds something wrong.
//! `scripts/verify controls` searches for seeds. The model (`tests/model`) has switches of the same names.
#![cfg(debug_assertions)]

use std::sync::Mutex;

use meridian_clock::controls::Control;
use meridian_tests::sim::{Fault, Level, Overrides, Plan, run, watch_panics};

/// Seeds after which an absence counts as unnoticed, unless `MERIDIAN_SEEDS` says otherwise.
const SEEDS_MAX: u64 = 200;

/// One test for each control, with the seed that notices its absence. A control without a line here does not compile.
macro_rules! recorded_seeds {
    ([$($elsewhere:ident),*] $($test:ident: $control:ident, $seed:literal;)*) => {
        fn recorded_seed(control: Control) -> u64 {
            match control {
                $(Control::$control => $seed,)*
                $(Control::$elsewhere)|* => panic!("{control} has its test beside its feature"),
            }
        }
        $(
            #[test]
            fn $test() {
                assert_recorded_seed_notices(Control::$control);
            }
        )*
    };
}

recorded_seeds! {
    // These have their tests beside their features.
    [
        ParentRowLock, IndexBuildYields, DecidedAttempts, SystemReplication, Relays, ElectionPacing, EvictedReads, MissedReads,
        RowHandover, DelegatedValidation, RowsFollowParent, KeyClaims, GlobalParentLocks, AbsentKeyValidation, JobFence, LayerCoverage,
        UndecidedEntries, LeafSnapshot, LeafReads, LeafOwnWrites, FragmentRetry, FlushBeforeIngest, IngestTimestamp, IngestedReads,
        IngestedDuplicates, StorageOwner, PageUnchanged, PageFence, ExchangeEnd, OverlaidRows, FastPathLocks, RelayedTimestamp,
        LeaseRelays, StatusOverlay, Copysets, UnsentCounts, LeaseProbes, KeyWriters, IndexCompanions, DetachedAnchors,
        CatalogFloor, CurrentLag, CounterFollowing, StaleRaises, CompleteLookups, FeedWithinLease, ReplicasFollowReaders
    ]
    start_at_latest: StartAtLatest, 2;
    read_intents: ReadIntents, 1;
    reply_rule: ReplyRule, 2;
    timestamp_cache: TimestampCache, 1;
    validation: Validation, 1;
    lock_validation: LockValidation, 7;
    newest_version: NewestVersion, 2;
    record_first: RecordFirst, 1;
    recovery_cas: RecoveryCas, 5;
    prevention: Prevention, 6;
    push_record: PushRecord, 50;
    replay: Replay, 1;
    seen_versions: SeenVersions, 15;
    lease_promise: LeasePromise, 1;
    vote_promise: VotePromise, 1;
    low_water: LowWater, 4;
    hand_over: HandOver, 11;
    table_locks: TableLocks, 1;
    gateway_lease: GatewayLease, 74;
    catalog_announcement: CatalogAnnouncement, 1;
    catalog_rebase: CatalogRebase, 2;
    log_sync: LogSync, 3;
    closed_timestamp: ClosedTimestamp, 6;
    split_binding: SplitBinding, 1;
    checksums: Checksums, 19;
    protection: Protection, 1;
    steady_time: SteadyTime, 1;
    log_damage: LogDamage, 2;
    counter_row: CounterRow, 1;
    closed_stays: ClosedStays, 41;
    feed_after_writes: FeedAfterWrites, 25;
    merge_together: MergeTogether, 1;
    disk_failover: DiskFailover, 1;
    unbroken_locks: UnbrokenLocks, 2;
    snapshot_after_lock: SnapshotAfterLock, 2;
    moved_rows: MovedRows, 1;
    statement_snapshot: StatementSnapshot, 1;
    constraint_point_reads: ConstraintPointReads, 159;
    index_entry_owner: IndexEntryOwner, 4;
    nested_writes: NestedWrites, 1;
    exclusion_claims: ExclusionClaims, 46;
    single_change: SingleChange, 1;
    invalid_indexes: InvalidIndexes, 1;
    notification_order: NotificationOrder, 1;
    notification_loss: NotificationLoss, 13;
    notification_lease: NotificationLease, 2;
    period_locks: PeriodLocks, 4;
    partition_exits: PartitionExits, 2;
    xmin_waits_for_writers: XminWaitsForWriters, 5;
    ctid_checksum: CtidChecksum, 1;
    restart_reads: RestartReads, 1;
    plan_snapshot: PlanSnapshot, 1;
    spilled_reads: SpilledReads, 3;
    spilled_rollback: SpilledRollback, 4;
    spilled_locks: SpilledLocks, 4;
    committed_intents: CommittedIntents, 5;
    exported_past: ExportedPast, 1;
    first_ingested: FirstIngested, 1;
    forward_once: ForwardOnce, 2;
    all_buckets: AllBuckets, 1;
    combined_answers: CombinedAnswers, 2;
    chunk_tags: ChunkTags, 1;
    ended_ids: EndedIds, 1;
    region_reply: RegionReply, 1;
    lock_floor: LockFloor, 4;
    notification_lag: NotificationLag, 1;
}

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
        case(Control::FeedAfterWrites, |o| {
            (o.local_reads, o.faults) = (true, Some(vec![Fault::Slow, Fault::DiskStall]));
            (o.keys, o.millis) = (Some(4), Some(12_000));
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
        case(Control::CommittedIntents, |o| o.spill = true),
        case(Control::ExportedPast, |o| (o.changes, o.slow, o.faults) = (true, Some(0.3), Some(Vec::new()))),
        case(Control::FirstIngested, |o| (o.changes, o.faults) = (true, Some(Vec::new()))),
        case(Control::CombinedAnswers, plain),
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

/// The same with transactions that spill, and without faults.
fn spill_case(control: Control, scenario: &str) -> Case {
    let mut case = sql_case(control, scenario, Level::ReadCommitted, &[]);
    case.overrides.spill = true;
    case
}

/// These scenarios without faults, for long enough that the regions get their lags.
fn lag_case(control: Control, scenarios: &[&str]) -> Case {
    let mut case = sql_case(control, scenarios[0], Level::ReadCommitted, &[]);
    case.overrides.scenarios = Some(scenarios.iter().map(|name| (*name).to_owned()).collect());
    case.overrides.millis = Some(10_000);
    case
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
        sql_case(Control::RestartReads, "procedures", Serializable, &[]),
        sql_case(Control::PlanSnapshot, "stable_functions", ReadCommitted, &[]),
        sql_case(Control::ChunkTags, "large_values", ReadCommitted, &[]),
        sql_case(Control::EndedIds, "outbox", Serializable, &[]),
        sql_case(Control::AllBuckets, "colocated", ReadCommitted, &[]),
        sql_case(Control::ForwardOnce, "forwarded_calls", ReadCommitted, &[Fault::Crash, Fault::Isolate]),
        spill_case(Control::SpilledReads, "constraints"),
        spill_case(Control::SpilledRollback, "constraints"),
        spill_case(Control::SpilledLocks, "locks"),
        lag_case(Control::RegionReply, &["regional_reads"]),
        lag_case(Control::LockFloor, &["regional_reads"]),
        lag_case(Control::NotificationLag, &["regional_reads", "notifications"]),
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

fn all_cases() -> impl DoubleEndedIterator<Item = Case> {
    cases().into_iter().chain(sql_cases())
}

fn is_available(case: &Case) -> bool {
    cfg!(feature = "sql") || !case.overrides.sql
}

fn assert_recorded_seed_notices(control: Control) {
    watch_panics();
    let case = all_cases().find(|case| case.control == control).expect("every control has a case");
    let seed = recorded_seed(control);
    let is_noticed = !is_available(&case) || finding(&case, seed).is_some();
    assert!(
        is_noticed,
        "seed {seed} finds nothing without {control:?}: `scripts/verify controls {control:?}` searches for a seed to record"
    );
}

/// Searches the seeds up to `seeds`, and prints the first one that notices.
fn is_noticed(case: &Case, seeds: u64) -> bool {
    let Some((seed, what)) = (1..=seeds).find_map(|seed| Some((seed, finding(case, seed)?))) else { return false };
    println!("{:<16} seed {seed:>3} {}: {what}", format!("{:?}", case.control), case.overrides);
    true
}

/// `MERIDIAN_CONTROL` has the names of controls, separated by commas, or `all`.
#[test]
#[ignore = "a search for seeds to record: scripts/verify controls"]
fn search_for_seeds() {
    watch_panics();
    let names = std::env::var("MERIDIAN_CONTROL").ok().filter(|names| names != "all");
    let named = |name: &str| name.parse::<Control>().unwrap_or_else(|_| panic!("there is no control {name}"));
    let wanted: Vec<Control> = names.map_or(Control::ALL.to_vec(), |names| names.split(',').map(named).collect());
    let seeds = std::env::var("MERIDIAN_SEEDS").map_or(SEEDS_MAX, |n| n.parse().expect("MERIDIAN_SEEDS is a number"));
    // The slowest cases stand last.
    let queue = Mutex::new(all_cases().rev().filter(|case| wanted.contains(&case.control) && is_available(case)));
    let work = || -> Vec<Control> {
        let taken = std::iter::from_fn(|| queue.lock().unwrap().next());
        taken.filter(|case| !is_noticed(case, seeds)).map(|case| case.control).collect()
    };
    let unnoticed = std::thread::scope(|scope| [scope.spawn(work), scope.spawn(work)].map(|worker| worker.join().unwrap()).concat());
    assert!(unnoticed.is_empty(), "{seeds} seeds found nothing without {unnoticed:?}");
}
