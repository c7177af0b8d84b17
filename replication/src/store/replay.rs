//! Applies the committed entries of a store's logs without a node, for recovery from a lost majority.
//!
//! It follows the rules of `apply`, but writes only what commands write. The store is no use to a node afterwards, so the caller works on a copy.

use std::collections::BTreeMap;

use meridian_clock::Timestamp;
use meridian_storage::engine::{Batch, Space, StorageError};
use meridian_storage::{Engine, Span};
use raft::prelude::{ConfChangeV2, Entry, EntryType, HardState};

use super::closed_record::{self, ClosedAt, ClosedRecord};
use super::codec::{self, AdminCommand, MembershipChange, Payload, RaftMessage as _};
use super::layout::{self, Applied};
use super::merge::Stage;
use super::raft_log::parse_record;
use super::requests::RequestWindow;
use super::{CLOSED_LAG, loss, snapshot};
use crate::api::{INITIAL_TERM, RangeDescriptor, RangeId, ReplicaId, RequestId};

type Result<T> = std::result::Result<T, StorageError>;

/// What a store has of one range.
#[derive(Clone, Debug)]
pub struct ReplayedRange {
    /// Its keys.
    pub span: Span,
    /// The store has every write at or below this timestamp, as a version or as an intent.
    pub closed: Timestamp,
    /// About when the replica last learned of a commit, or that there was none.
    pub last_contact: Timestamp,
}

/// Replays all logs. Returns the ranges by key.
pub fn replay(engine: &dyn Engine) -> Result<Vec<ReplayedRange>> {
    snapshot::clean_up(engine)?;
    let mut replicas = loss::replicas_in(engine)?;
    // From right to left, so that a range is finished before its neighbour merges it.
    replicas.sort_by(|(_, a), (_, b)| b.span.start.cmp(&a.span.start));
    let mut replay = Replay { engine, record: closed_record::read(engine)?, finished: BTreeMap::new() };
    for (replica, descriptor) in replicas {
        replay.run(Range::load(engine, replica, descriptor)?)?;
    }
    // A range's only voter has every write that the range will ever have. Its timestamp is therefore one above the store's last commit and counter.
    let after_all = replay.finished.values().map(|range| range.applied.closed).max().unwrap_or_default().plus(3 * CLOSED_LAG);
    let replayed = |range: Range| ReplayedRange {
        closed: if range.is_only_voter() && !range.has_stopped_early { after_all } else { range.applied.closed },
        last_contact: range.applied.closed.plus(CLOSED_LAG),
        span: range.descriptor.span,
    };
    let mut ranges: Vec<_> = replay.finished.into_values().map(replayed).collect();
    ranges.sort_by(|a, b| a.span.start.cmp(&b.span.start));
    Ok(ranges)
}

struct Range {
    replica: ReplicaId,
    descriptor: RangeDescriptor,
    applied: Applied,
    requests: RequestWindow,
    stage: Option<Stage>,
    has_stopped_early: bool,
}

impl Range {
    fn load(engine: &dyn Engine, replica: ReplicaId, descriptor: RangeDescriptor) -> Result<Range> {
        let applied = layout::read_applied(engine, descriptor.id)?;
        let (requests, stage) = (RequestWindow::load(engine, descriptor.id, &applied)?, layout::read_stage(engine, descriptor.id)?);
        Ok(Range { replica, descriptor, applied, requests, stage, has_stopped_early: false })
    }

    fn is_only_voter(&self) -> bool {
        let members = codec::conf_state(&self.descriptor);
        members.voters == [self.replica.0] && members.voters_outgoing.is_empty()
    }

    fn is_fresh(&mut self, request: RequestId) -> bool {
        let is_fresh = !self.requests.contains(request);
        if is_fresh {
            self.requests.insert(self.descriptor.id, request, &mut self.applied, &mut Batch::new());
        }
        is_fresh
    }
}

struct Replay<'a> {
    engine: &'a dyn Engine,
    record: ClosedRecord,
    finished: BTreeMap<RangeId, Range>,
}

impl Replay<'_> {
    fn run(&mut self, mut range: Range) -> Result<()> {
        let stored = self.record.get(&range.descriptor.id).copied().filter(|stored| stored.replica == range.replica);
        let committed = self.committed_index(&range, stored)?;
        loop {
            if let Some(stored) = stored.filter(|stored| stored.index <= range.applied.index) {
                range.applied.closed = range.applied.closed.max(stored.closed);
            }
            let next = range.applied.index + 1;
            let Some(entry) = self.entry(&range, next)? else { break };
            // What an only voter has stored is committed.
            if !committed.is_some_and(|committed| next <= committed || range.is_only_voter()) || !self.apply(&mut range, entry)? {
                range.has_stopped_early = true;
                break;
            }
            range.applied.index = next;
        }
        self.finished.insert(range.descriptor.id, range);
        Ok(())
    }

    fn entry(&self, range: &Range, index: u64) -> Result<Option<Entry>> {
        let stored = self.engine.get(Space::Log, &layout::entry_key(range.descriptor.id, range.replica, index))?;
        stored.map(|bytes| parse_record(&bytes).map(|(entry, _)| entry)).transpose()
    }

    /// How far the log is known to be committed. `None`: it does not continue the applied state.
    fn committed_index(&self, range: &Range, stored: Option<ClosedAt>) -> Result<Option<u64>> {
        // The log below a snapshot may be another leader's.
        if self.entry(range, range.applied.index)?.is_some_and(|entry| entry.term != range.applied.term) {
            return Ok(None);
        }
        let hard_state = self.engine.get(Space::Log, &layout::hard_state_key(range.descriptor.id, range.replica))?;
        let hard_state = hard_state.map(|bytes| HardState::parse(&bytes, "hard state")).transpose()?.unwrap_or_default();
        let (lower, upper) = layout::all_entries(range.descriptor.id, range.replica);
        let mut cursor = self.engine.cursor(Space::Log, &lower, &upper)?;
        cursor.seek_to_last();
        let by_last_entry = cursor.entry().map(|(_, record)| parse_record(record)).transpose()?.map_or(0, |(_, committed)| committed);
        cursor.status()?;
        Ok(Some(hard_state.commit.max(by_last_entry).max(stored.map_or(0, |stored| stored.index))))
    }

    /// Returns false if the replay of this range must end before the entry.
    fn apply(&mut self, range: &mut Range, entry: Entry) -> Result<bool> {
        if entry.get_entry_type() != EntryType::EntryNormal {
            let change = ConfChangeV2::parse(&entry.data, "membership change")?;
            let MembershipChange { at_generation, descriptor, .. } = codec::from_bytes(&change.context, "membership change")?;
            if range.descriptor.generation == at_generation {
                range.descriptor = descriptor;
            }
            return Ok(true);
        }
        match codec::decode_payload(entry.data)? {
            Payload::Command(command, span_epoch) if span_epoch == range.descriptor.span_epoch && range.is_fresh(command.request) => {
                self.engine.apply(&command.batch)?;
                range.applied.closed = range.applied.closed.max(command.closed);
            }
            Payload::Admin(command) if range.is_fresh(command.request()) => return self.apply_admin(range, *command),
            Payload::Empty | Payload::Command(..) | Payload::Admin(_) => {}
        }
        Ok(true)
    }

    fn apply_admin(&mut self, range: &mut Range, command: AdminCommand) -> Result<bool> {
        match command {
            AdminCommand::Split { at_generation, left, right, .. } if at_generation == range.descriptor.generation => {
                let mut batch = Batch::new();
                let mut applied =
                    Applied { index: layout::INITIAL_INDEX, term: INITIAL_TERM, closed: range.applied.closed, ..Applied::default() };
                range.requests.copy_to(right.id, &mut applied, &mut batch);
                layout::put_applied(&mut batch, right.id, &applied);
                self.engine.apply(&batch)?;
                range.descriptor = *left;
                self.run(Range::load(self.engine, range.replica, *right)?)?;
            }
            AdminCommand::Merge { at_generation, descriptor, stage, .. } if at_generation == range.descriptor.generation => {
                if let Some(Stage::Took { right }) = &stage {
                    let waits = Some(Stage::Waits { left: range.descriptor.id, generation: at_generation });
                    if self.finished.get(right).is_none_or(|right| right.stage != waits) {
                        return Ok(false);
                    }
                    self.finished.remove(right);
                }
                (range.descriptor, range.stage) = (*descriptor, stage);
            }
            AdminCommand::Split { .. } | AdminCommand::Merge { .. } | AdminCommand::Checksum { .. } => {}
        }
        Ok(true)
    }
}
