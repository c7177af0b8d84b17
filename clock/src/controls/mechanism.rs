//! The complete list of control switches.

use std::fmt;

use super::Control;

/// A mechanism that can be switched off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Mechanism {
    /// One of the released list.
    Control(Control),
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
    /// Below SERIALIZABLE, an insert waits for the writer of the row that has its unique key. Off: a taken key is the final answer.
    KeyWriters,
    /// A writer removes the index entries that the row's companion lists. Off: those that it computes.
    IndexCompanions,
    /// A transaction with several confinements commits by its record alone, at a public key. Off: it stages, at a written key.
    DetachedAnchors,
}

impl Mechanism {
    /// The variants other than [`Mechanism::Control`].
    const OWN: &[Mechanism] = &[
        Mechanism::ParentRowLock,
        Mechanism::IndexBuildYields,
        Mechanism::DecidedAttempts,
        Mechanism::SystemReplication,
        Mechanism::Relays,
        Mechanism::ElectionPacing,
        Mechanism::EvictedReads,
        Mechanism::MissedReads,
        Mechanism::RowHandover,
        Mechanism::DelegatedValidation,
        Mechanism::RowsFollowParent,
        Mechanism::KeyClaims,
        Mechanism::GlobalParentLocks,
        Mechanism::AbsentKeyValidation,
        Mechanism::JobFence,
        Mechanism::LayerCoverage,
        Mechanism::UndecidedEntries,
        Mechanism::LeafSnapshot,
        Mechanism::LeafReads,
        Mechanism::LeafOwnWrites,
        Mechanism::FragmentRetry,
        Mechanism::FlushBeforeIngest,
        Mechanism::IngestTimestamp,
        Mechanism::IngestedReads,
        Mechanism::IngestedDuplicates,
        Mechanism::StorageOwner,
        Mechanism::PageUnchanged,
        Mechanism::PageFence,
        Mechanism::ExchangeEnd,
        Mechanism::OverlaidRows,
        Mechanism::FastPathLocks,
        Mechanism::RelayedTimestamp,
        Mechanism::LeaseRelays,
        Mechanism::StatusOverlay,
        Mechanism::Copysets,
        Mechanism::UnsentCounts,
        Mechanism::LeaseProbes,
        Mechanism::KeyWriters,
        Mechanism::IndexCompanions,
        Mechanism::DetachedAnchors,
    ];

    /// All of them.
    pub fn all() -> impl Iterator<Item = Mechanism> {
        Control::ALL.into_iter().map(Mechanism::Control).chain(Self::OWN.iter().copied())
    }

    /// The mechanism with this name, as `Display` prints it, in any case.
    pub fn named(name: &str) -> Option<Mechanism> {
        Self::all().find(|mechanism| mechanism.to_string().eq_ignore_ascii_case(name))
    }

    /// Whether it is switched off on this thread: never, in a release build.
    #[inline]
    pub fn is_off(self) -> bool {
        #[cfg(debug_assertions)]
        return super::switches::is_off(self);
        #[cfg(not(debug_assertions))]
        false
    }
}

impl From<Control> for Mechanism {
    fn from(control: Control) -> Self {
        Mechanism::Control(control)
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mechanism::Control(control) => write!(f, "{control:?}"),
            own => write!(f, "{own:?}"),
        }
    }
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use super::*;
    use crate::controls::{off, switch_off_mechanisms};

    #[test]
    fn each_mechanism_has_its_own_name_and_switch() {
        assert!(Mechanism::all().count() > 64);
        for mechanism in Mechanism::all() {
            assert_eq!(Mechanism::named(&mechanism.to_string().to_lowercase()), Some(mechanism));
            let _guard = switch_off_mechanisms(&[mechanism]);
            assert_eq!(Mechanism::all().filter(|other| other.is_off()).collect::<Vec<_>>(), [mechanism]);
            assert_eq!(off(Control::ReplyRule), mechanism == Control::ReplyRule.into());
        }
    }
}
