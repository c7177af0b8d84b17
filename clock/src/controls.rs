//! Control switches: each takes one mechanism of the protocol out, so that tests can show that its absence is noticed.
//!
//! A checker that finds nothing proves something only if it would have found something. So every rule has a switch, and a test that runs with the rule
//! switched off and demands an anomaly. `tests/tests/controls.rs` has the workload and the seed of each.
//!
//! Switches are per thread, since a simulated cluster lives on one thread. They exist in debug builds only. In a release build [`Control::is_off`] is the constant
//! `false`, nothing could set a switch, and the branches that ask vanish.

use strum::{Display, EnumString, VariantArray};

/// A mechanism that can be taken out. Its name parses in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Display, EnumString, VariantArray)]
#[strum(ascii_case_insensitive)]
pub enum Control {
    /// T1, C1: a transaction reads at `now().latest` of its start. Off: at `now().earliest`.
    StartAtLatest,
    /// T2: a read waits for intents at or below its timestamp. Off: it looks past them.
    ReadIntents,
    /// T3: no answer before its timestamps have passed. Off: at once.
    ReplyRule,
    /// C2: reads raise the timestamp cache. Off: they do not.
    TimestampCache,
    /// C3: every read that is not written is valid at the commit timestamp. Off: nobody looks.
    Validation,
    /// C3, of what was read under a lock and not written. Off: the lock is trusted.
    LockValidation,
    /// C4: a landing checks that the newest version is the one read. Off: it does not.
    NewestVersion,
    /// C5: the COMMITTED record is durable before intents are resolved. Off: it comes last.
    RecordFirst,
    /// C6: recovery decides the very staging that it asked about. Off: whatever stands there.
    RecoveryCas,
    /// C6: what recovery did not find never lands later. Off: it may.
    Prevention,
    /// C7: a push writes `min_ts` into the record. Off: the reader just goes on.
    PushRecord,
    /// C8: a replayed landing recognises its own work. Off: it does not.
    Replay,
    /// C10: the reply waits for every version looked at. Off: only for what was written.
    SeenVersions,
    /// L1: a leader serves only below its voters' promises. Off: for as long as it believes to lead.
    LeasePromise,
    /// L1: a promise forbids to vote and to campaign. Off: it does not, and neither does Raft's own stickiness.
    VotePromise,
    /// L2: a new lease starts with its low-water mark under the timestamp cache. Off: with nothing.
    LowWater,
    /// L3: a planned move hands the timestamp cache over. Off: it arrives empty.
    HandOver,
    /// G2: writers take table locks. Off: only schema changes do.
    TableLocks,
    /// G3: a transaction with table locks commits only within its gateway's lease. Off: whenever it gets there.
    GatewayLease,
    /// G5: a change of the catalog is announced to all gateways before it commits. Off: they notice it when they renew their leases.
    CatalogAnnouncement,
    /// A transaction that has changed the catalog sees the changes of others. Off: its catalog stays as it was.
    CatalogRebase,
    /// The log writer acknowledges after a sync. Off: before.
    LogSync,
    /// Nothing is written at or below a closed timestamp. Off: it is.
    ClosedTimestamp,
    /// A split leaves the right half bound to the promises of the left. Off: it is born free.
    SplitBinding,
    /// Checksums of versions are verified when read. Off: they are not.
    Checksums,
    /// Collection spares what open transactions read. Off: it looks at the TTL alone.
    Protection,
    /// Time never goes back, whatever becomes of the host's clock. Off: a node takes that clock at its word.
    SteadyTime,
    /// A store whose synced log is damaged is given up. Off: it opens with what is left.
    LogDamage,
    /// S1: the row of a counter covers every number before it is given out. Off: the row says where the counter stood.
    CounterRow,
    /// A1: what a committed entry has closed binds every later leaseholder. Off: only its own low-water mark does.
    ClosedStays,
    /// A4: a range is in the feed of closed timestamps only while no write is in flight. Off: it rejoins when any write ends.
    FeedAfterWrites,
    /// A5: the feed closes timestamps only within the lease. Off: as far as the lead asks.
    FeedWithinLease,
    /// M2: every replica has all of a range on its disk before the range to the left takes it in. Off: a majority has.
    MergeTogether,
    /// Followers replace a leader whose disk is stalled or much slower than theirs. Off: it keeps its leases.
    DiskFailover,
    /// R1: a commit checks that the row locks that it depends on were never lost. Off: it compares the locked rows only.
    UnbrokenLocks,
    /// R2: a READ COMMITTED snapshot includes the commits of the previous holders of the transaction's locks. Off: it follows the gateway's clock.
    SnapshotAfterLock,
    /// R3: a READ COMMITTED statement runs again if a row that it locks has moved to another key. Off: the row counts as deleted.
    MovedRows,
    /// R4: a READ COMMITTED statement locks only rows of its snapshot. Off: also rows that were inserted later.
    StatementSnapshot,
    /// R5: point reads that enforce a constraint are validated at every isolation level. Off: only scans are.
    ConstraintPointReads,
    /// F2: in a unique index that is being built, a writer changes only the entries of its own row. Off: whichever entry has the key.
    IndexEntryOwner,
    /// Q3: a statement never writes from the image of a row that a nested statement has changed since. Off: it does.
    NestedWrites,
    /// EX1: a new row waits for the uncommitted rows that it would exclude. Off: it is compared with committed rows only.
    ExclusionClaims,
    /// One statement changes a row at most once. Off: each of its parts changes the row again.
    SingleChange,
    /// An index that the upgrade finds to disagree with its table is closed to readers until it is rebuilt. Off: queries keep reading it.
    InvalidIndexes,
    /// N3: a notification waits for the transactions that may still commit before it. Off: it is delivered when its outcome arrives.
    NotificationOrder,
    /// N4: listeners end when the outcome of a notifying transaction is unknown. Off: it counts as aborted.
    NotificationLoss,
    /// N5: listeners end when their gateway is evicted. Off: they go on without a subscription.
    NotificationLease,
    /// P1: the writer of a child with a `PERIOD` locks the parents that cover it. Off: it only reads them.
    PeriodLocks,
    /// A parent that moves out of a partition is deleted for the foreign keys to that partition. Off: it counts as unchanged.
    PartitionExits,
    /// XM1: a table begins to record `xmin` only when its open writers have ended. Off: at once.
    XminWaitsForWriters,
    /// A row's `ctid` changes with its values. Off: it is the key alone.
    CtidChecksum,
    /// A transaction restarts inside the server only if the retry repeats all that it has read. Off: the reads of a routine's cursor do not count.
    RestartReads,
    /// PS1: a statement reads only indexes and storage that its snapshot has. Off: a stable function plans with the newest catalog.
    PlanSnapshot,
    /// W1: a transaction reads the writes that it has spilled. Off: it reads the committed rows.
    SpilledReads,
    /// W2: a rollback to a savepoint takes back spilled writes too. Off: only buffered ones.
    SpilledRollback,
    /// W3: a spilled intent keeps other lockers out, like the lock that it replaces. Off: they pass it.
    SpilledLocks,
    /// W5: a reader takes the unresolved intents of a committed transaction for versions. Off: it skips them.
    CommittedIntents,
    /// B1: reading changes closes the past of its span. Off: writes may still commit below what was read.
    ExportedPast,
    /// B2: a restore writes only under keys without a version. Off: an older layer replaces what a newer one has written.
    FirstIngested,
    /// A forwarded call whose answer is lost runs again only if it cannot write. Off: every such call does.
    ForwardOnce,
    /// A scan of a co-located index reads all buckets, unless it names one. Off: it leaves the last one out.
    AllBuckets,
    /// Each request of a combined message has its own answer. Off: all get that of the first.
    CombinedAnswers,
    /// LV1: a reader takes only the chunks of the value that its row refers to. Off: it takes those of its snapshot.
    ChunkTags,
    /// X1: a transaction that ended after a snapshot counts as open in it.
    EndedIds,
    /// A child's writer locks the row of a parent that it finds in a secondary index. Off: it locks only the index entry.
    ParentRowLock,
    /// An online index build waits for a lock only while it holds no other. Off: it waits with its rows locked.
    IndexBuildYields,
    /// The deadlock detector separates an attempt from its session once its outcome is decided. Off: only once its intents are resolved.
    DecidedAttempts,
    /// System ranges have as many voters as the most replicated table, and five on five nodes. Off: they have the default number.
    SystemReplication,
    /// A request to an unreachable node goes through any node that reaches it. Off: only through a voter of its range.
    Relays,
    /// Raft's workers bound their rounds and pace elections, and heartbeats do not wait for them. Off: none of this.
    ElectionPacing,
    /// A read mark that the timestamp cache evicts raises the low-water mark. Off: the cache forgets the read.
    EvictedReads,
    /// A leaseholder loads a block that is not in the cache, and evaluates the request again. Off: a point read takes a miss for "no row".
    MissedReads,
    /// H1: a writer that replaces the intent of a committed transaction writes that intent's version. Off: the version is lost.
    RowHandover,
    /// The node that runs a delegated commit validates its reads first. Off: it only writes.
    DelegatedValidation,
    /// RF1: rows move with the parent that gives them their region. Off: they stay behind.
    RowsFollowParent,
    /// RS1: a row outside the region that owns its key keeps a claim there. Off: it writes none.
    KeyClaims,
    /// The remover of a row of a GLOBAL table waits for the writers of its children at all gateways. Off: it does not.
    GlobalParentLocks,
    /// A commit above the snapshot of a unique check in another region validates that key. Off: it relies on the lock alone.
    AbsentKeyValidation,
    /// J1: the commits of a job validate its owner. Off: a former owner commits until it notices.
    JobFence,
    /// B4: a layer of a backup names the spans that it has, and the archiver copies the others later. Off: it claims all of them.
    LayerCoverage,
    /// O3: a poll for commit entries ends below one whose transaction is undecided. Off: it skips that entry.
    UndecidedEntries,
    /// E1: a leaf transaction reads at the snapshot of its root. Off: it takes a snapshot of its own.
    LeafSnapshot,
    /// E2: the root validates the reads of its leaves. Off: it forgets them.
    LeafReads,
    /// E3: the root itself reads the spans that it has written. Off: a leaf does.
    LeafOwnWrites,
    /// E4: the gateway runs a fragment whose node has not answered. Off: it goes without those rows.
    FragmentRetry,
    /// Y1: a replica flushes the mark of a snapshot, and a checksum entry, before it ingests a file. Off: the file may be durable without them.
    FlushBeforeIngest,
    /// Y2: ingested rows lie above the closed timestamp and all reads. Off: they get the timestamp at which their transaction began.
    IngestTimestamp,
    /// Y3: a transaction reads its ingested rows above its snapshot. Off: at its snapshot.
    IngestedReads,
    /// Y4: the leaseholder refuses an ingested key that has a version. Off: it writes another version.
    IngestedDuplicates,
    /// Y5: a commit deletes the owner record of its new storage, unless cleanup has changed that. Off: it deletes it in any state.
    StorageOwner,
    /// W6: a page is written only if nothing in its span has changed since it was read. Off: over newer versions too.
    PageUnchanged,
    /// W7: the gateway fences a page that is not confirmed, and then looks whether it was written. Off: it takes the page for refused.
    PageFence,
    /// E5: the reader of an exchange fails unless it gets the last chunk of every output. Off: it takes a lost output for an empty one.
    ExchangeEnd,
    /// R7: a READ COMMITTED statement validates the rows under the buffered writes that it reads. Off: only the commit does.
    OverlaidRows,
    /// G6: weak locks move from the fast path into the lock table before a global lock enters it. Off: that lock does not see them.
    FastPathLocks,
    /// G7: a relayed read extends a gateway's lease from the timestamp of that read. Off: from its arrival.
    RelayedTimestamp,
    /// The gateways of a large cluster renew their leases through relays. Off: each reads the rows of all members itself.
    LeaseRelays,
    /// The nodes of a large cluster pass changes of status on to a few neighbours. Off: each sends heartbeats to all others.
    StatusOverlay,
    /// The replicas of a range stay within one copyset. Off: they go to any node.
    Copysets,
    /// S2: a caller shares only a request for numbers that has not been sent. Off: it also shares the one in flight.
    UnsentCounts,
    /// A call waits while its node confirms the lease. Off: it times out, however long the request needs.
    LeaseProbes,
    /// R8: an insert waits for the writer of the row that has its unique key. Off: a taken key is the final answer.
    KeyWriters,
    /// A writer removes the index entries that the row's companion lists. Off: those that it computes.
    IndexCompanions,
    /// A transaction with several confinements commits by its record alone, at a public key. Off: it stages, at a written key.
    DetachedAnchors,
    /// RL1: a lagged snapshot includes the newest change of the catalog. Off: it follows the clock and the lag alone.
    CatalogFloor,
    /// RL2: an answer waits until the snapshots of its region include what it depends on. Off: it waits for the clock alone.
    RegionReply,
    /// RL3: that wait takes the lag from a catalog that is at least as new as the answer. Off: from the transaction's catalog.
    CurrentLag,
    /// RL4: table locks and advisory locks raise the session's lagged snapshots. Off: they keep lagging.
    LockFloor,
    /// RL5: a notification waits until the snapshots of its listener's region include its commit. Off: it is sent at once.
    NotificationLag,
    /// S6: the counters of a regional sequence follow each other. Off: each counts alone.
    CounterFollowing,
    /// S7: a counter refuses a raise that was read before the counter was set. Off: it accepts every raise.
    StaleRaises,
    /// A lookup in several regions returns early only with all its rows. Off: the first answer ends it.
    CompleteLookups,
    /// A follower replica moves to the gateway of its region that reads it. Off: it stays, and that gateway reads at its neighbour.
    ReplicasFollowReaders,
}

impl Control {
    /// All of them.
    pub const ALL: &[Control] = Control::VARIANTS;

    /// Whether it is switched off on this thread: never, in a release build.
    #[inline]
    pub fn is_off(self) -> bool {
        #[cfg(debug_assertions)]
        return switches::is_off(self);
        #[cfg(not(debug_assertions))]
        false
    }
}

#[cfg(debug_assertions)]
mod switches {
    use std::cell::RefCell;
    use std::marker::PhantomData;

    use super::Control;

    thread_local! {
        static OFF: RefCell<Vec<Control>> = const { RefCell::new(Vec::new()) };
    }

    pub(super) fn is_off(control: Control) -> bool {
        // A destructor may ask while its thread ends.
        OFF.try_with(|off| off.borrow().contains(&control)).unwrap_or(false)
    }

    /// Switches mechanisms off on this thread until the guard is dropped.
    pub fn switch_off(controls: &[Control]) -> SwitchedOff {
        let before = OFF.with_borrow(Vec::clone);
        OFF.with_borrow_mut(|off| off.extend(controls));
        SwitchedOff { before, _thread: PhantomData }
    }

    /// Switches everything on again as it was when dropped. Bound to its thread.
    #[derive(Debug)]
    pub struct SwitchedOff {
        before: Vec<Control>,
        _thread: PhantomData<*const ()>,
    }

    impl Drop for SwitchedOff {
        fn drop(&mut self) {
            let _ = OFF.try_with(|off| off.replace(std::mem::take(&mut self.before)));
        }
    }
}

#[cfg(debug_assertions)]
pub use switches::{SwitchedOff, switch_off};

#[cfg(all(test, debug_assertions))]
mod tests {
    use super::*;

    fn switched_off() -> Vec<Control> {
        Control::ALL.iter().copied().filter(|control| control.is_off()).collect()
    }

    #[test]
    fn a_switch_is_bound_to_its_thread_and_its_guard() {
        let guard = switch_off(&[Control::ReplyRule, Control::Checksums]);
        assert_eq!(switched_off(), [Control::ReplyRule, Control::Checksums]);
        assert_eq!(std::thread::spawn(switched_off).join().unwrap(), []);
        drop(guard);
        assert_eq!(switched_off(), []);
    }

    #[test]
    fn a_name_parses_in_any_case() {
        assert_eq!("pagefence".parse(), Ok(Control::PageFence));
    }
}
