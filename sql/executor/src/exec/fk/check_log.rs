//! Checks in order, each with the trigger event that it follows. Beyond [`CHECKS_IN_MEMORY`] of them, the older ones wait in a temporary file.

use std::collections::VecDeque;
use std::sync::Arc;

use meridian_clock::thresholds::CHECKS_IN_MEMORY;

use super::Check;
use crate::cancel::CancelToken;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::error::{Result, SqlError};
use crate::exec::batch::RowBatch;
use crate::exec::shared_log::SharedLog;
use crate::exec::spill::SpillArea;
use crate::exec::value;
use crate::types::Datum;

/// A check in the file: its turn, the place of its constraint, and its values.
const WIDTH: usize = 3;
/// Wide checks spill at so many bytes, however few they are.
pub(super) const BYTES_IN_MEMORY: usize = 16 << 20;
/// The turn of a check that follows all events.
pub(super) const LAST_TURN: i64 = i64::MAX;

/// The kinds of checks, in the order in which they are made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Unique,
    Elsewhere,
    Exclude,
    ParentExists,
    NoChildren,
}

/// Checks that are made together: those of all unique keys, or those of one other constraint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Group(Kind, Option<(Oid, usize)>);

impl Check {
    /// The kind, the table, and the constraint within that table.
    fn constraint(&self) -> (Kind, &Arc<RelationDescriptor>, usize) {
        match self {
            Check::Unique { key, .. } => (Kind::Unique, &key.relation, key.index as usize),
            Check::Elsewhere { key, .. } => (Kind::Elsewhere, &key.relation, key.index as usize),
            Check::Exclude { by, .. } => (Kind::Exclude, &by.relation, by.index as usize),
            Check::ParentExists { key, .. } => (Kind::ParentExists, &key.child, key.index),
            Check::NoChildren { key, .. } => (Kind::NoChildren, &key.child, key.index),
        }
    }

    /// Whether the two differ only in their values. They must have the same version of the table.
    fn is_like(&self, other: &Check) -> bool {
        let ((kind, table, index), theirs) = (self.constraint(), other.constraint());
        kind == theirs.0 && index == theirs.2 && Arc::ptr_eq(table, theirs.1)
    }

    pub(super) fn group(&self) -> Group {
        let (kind, table, index) = self.constraint();
        Group(kind, (!matches!(kind, Kind::Unique | Kind::Elsewhere)).then_some((table.id, index)))
    }

    fn values(&self) -> &[Datum] {
        match self {
            Check::ParentExists { values, .. }
            | Check::NoChildren { values, .. }
            | Check::Unique { values, .. }
            | Check::Elsewhere { values, .. }
            | Check::Exclude { row: values, .. } => values,
        }
    }

    fn with_values(&self, values: Vec<Datum>) -> Check {
        match self {
            Check::ParentExists { key, .. } => Check::ParentExists { key: key.clone(), values },
            Check::NoChildren { key, .. } => Check::NoChildren { key: key.clone(), values },
            Check::Unique { key, .. } => Check::Unique { key: key.clone(), values },
            Check::Elsewhere { key, .. } => Check::Elsewhere { key: key.clone(), values },
            Check::Exclude { by, .. } => Check::Exclude { by: by.clone(), row: values },
        }
    }

    /// The memory that its values take.
    pub(super) fn bytes(&self) -> usize {
        value::row_size(self.values())
    }
}

/// The checks while they are added to. Copies are cheap and independent: a savepoint takes one.
#[derive(Clone, Debug, Default)]
pub(super) struct CheckLog {
    spilled: Option<Arc<Spilled>>,
    newest: imbl::Vector<(i64, Check)>,
    newest_bytes: usize,
}

#[derive(Clone, Debug)]
struct Spilled {
    log: SharedLog,
    /// The numbers of this copy's batches in the log.
    batches: Vec<usize>,
    /// A check without values for each constraint, in the order of their first checks.
    constraints: Vec<Check>,
    len: usize,
}

impl CheckLog {
    pub fn len(&self) -> usize {
        self.newest.len() + self.spilled.as_ref().map_or(0, |spilled| spilled.len)
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn has_spilled(&self) -> bool {
        self.spilled.is_some()
    }

    /// Appends a check in memory. [`Self::spill_if_due`] must follow before long.
    pub fn push(&mut self, turn: i64, check: Check) {
        self.newest_bytes += check.bytes();
        self.newest.push_back((turn, check));
    }

    /// [`Self::push`] for checks that follow all events.
    pub fn extend(&mut self, checks: impl IntoIterator<Item = Check>) {
        for check in checks {
            self.push(LAST_TURN, check);
        }
    }

    pub fn spill_if_due(&mut self, area: &SpillArea) -> Result<()> {
        let is_due = self.newest.len() >= CHECKS_IN_MEMORY.get() || self.newest_bytes >= BYTES_IN_MEMORY;
        if is_due { self.spill(area) } else { Ok(()) }
    }

    /// Moves all checks to the file.
    pub fn spill(&mut self, area: &SpillArea) -> Result<()> {
        let new = || Arc::new(Spilled { log: SharedLog::new(WIDTH, area), batches: Vec::new(), constraints: Vec::new(), len: 0 });
        let spilled = Arc::make_mut(self.spilled.get_or_insert_with(new));
        let mut batch = RowBatch::new(WIDTH);
        for (at, (turn, check)) in self.newest.iter().enumerate() {
            let place = spilled.place_of(check);
            batch.push_owned([Datum::Int8(*turn), Datum::Int8(place as i64), Datum::Record(check.values().into())]);
            if batch.is_full() || at + 1 == self.newest.len() {
                let number = spilled.log.push(std::mem::replace(&mut batch, RowBatch::new(WIDTH)))?;
                spilled.batches.push(number);
            }
        }
        spilled.len += self.newest.len();
        (self.newest, self.newest_bytes) = (imbl::Vector::new(), 0);
        Ok(())
    }

    /// At least one check of each constraint, in the order of their first checks.
    fn samples(&self) -> impl Iterator<Item = &Check> {
        self.spilled.iter().flat_map(|spilled| &spilled.constraints).chain(self.newest.iter().map(|(_, check)| check))
    }

    /// Whether one of the checks looks for children.
    pub(crate) fn seeks_children(&self) -> bool {
        self.samples().any(|check| matches!(check, Check::NoChildren { .. }))
    }

    /// The groups of the checks, in the order in which they are made.
    pub fn groups(&self) -> Vec<Group> {
        let mut groups = Vec::new();
        for group in self.samples().map(Check::group) {
            if !groups.contains(&group) {
                groups.push(group);
            }
        }
        groups.sort_by_key(|group| group.0);
        groups
    }

    pub(crate) fn into_queue(self) -> CheckQueue {
        CheckQueue { first: VecDeque::new(), spilled: self.spilled, next_batch: 0, newest: self.newest }
    }
}

impl Spilled {
    fn place_of(&mut self, check: &Check) -> usize {
        self.constraints.iter().rposition(|known| known.is_like(check)).unwrap_or_else(|| {
            self.constraints.push(check.with_values(Vec::new()));
            self.constraints.len() - 1
        })
    }

    fn read(&self, number: usize) -> Result<VecDeque<(i64, Check)>> {
        let batch = self.log.get(number)?;
        let checks: Option<VecDeque<_>> = batch.rows().map(|row| self.decode(row)).collect();
        checks.ok_or_else(|| SqlError::internal("a damaged check of a constraint"))
    }

    fn decode(&self, row: &[Datum]) -> Option<(i64, Check)> {
        let [Datum::Int8(turn), Datum::Int8(place), Datum::Record(values)] = row else { return None };
        Some((*turn, self.constraints.get(usize::try_from(*place).ok()?)?.with_values(values.to_vec())))
    }
}

/// The checks while they are taken out, with one batch of the file in memory.
#[derive(Default)]
pub(super) struct CheckQueue {
    first: VecDeque<(i64, Check)>,
    spilled: Option<Arc<Spilled>>,
    next_batch: usize,
    newest: imbl::Vector<(i64, Check)>,
}

impl CheckQueue {
    pub fn is_empty(&self) -> bool {
        self.first.is_empty() && self.newest.is_empty() && self.unread_batch().is_none()
    }

    fn unread_batch(&self) -> Option<(&Spilled, usize)> {
        let spilled = self.spilled.as_deref()?;
        Some((spilled, *spilled.batches.get(self.next_batch)?))
    }

    /// Takes the next check, unless its turn is after `last_turn`.
    pub async fn pop(&mut self, last_turn: i64, cancel: &CancelToken) -> Result<Option<(i64, Check)>> {
        if self.first.is_empty()
            && let Some((spilled, number)) = self.unread_batch()
        {
            self.first = spilled.read(number)?;
            self.next_batch += 1;
            cancel.go_on().await?;
        }
        if self.first.front().or(self.newest.front()).is_none_or(|(turn, _)| *turn > last_turn) {
            return Ok(None);
        }
        Ok(self.first.pop_front().or_else(|| self.newest.pop_front()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exec::fk::{ForeignKey, UniqueKey};

    /// Checks of two foreign keys and a unique key take turns.
    fn check(table: &Arc<RelationDescriptor>, number: i64) -> Check {
        let values = vec![Datum::Int8(number), Datum::Null];
        match number % 3 {
            2 => Check::Unique { key: UniqueKey { relation: table.clone(), index: 2 }, values },
            rest => Check::ParentExists { key: ForeignKey { child: table.clone(), index: 1 - rest as usize }, values },
        }
    }

    async fn turns(queue: &mut CheckQueue, last_turn: i64, table: &Arc<RelationDescriptor>) -> Result<Vec<i64>> {
        let (mut turns, cancel) = (Vec::new(), CancelToken::default());
        while let Some((turn, found)) = queue.pop(last_turn, &cancel).await? {
            let wanted = check(table, turn);
            assert!(found.is_like(&wanted) && value::identical_rows(found.values(), wanted.values()), "{turn}");
            turns.push(turn);
        }
        Ok(turns)
    }

    #[tokio::test]
    async fn spilled_checks_keep_their_order_and_copies_stay_apart() -> Result<()> {
        let (area, table) = (SpillArea::new(std::env::temp_dir(), 1 << 30), Arc::new(RelationDescriptor::default()));
        let (mut log, mut copy) = (CheckLog::default(), CheckLog::default());
        for number in 0..5_100 {
            log.push(number, check(&table, number));
            if number % 2_500 == 2_499 {
                log.spill(&area)?;
            }
            if number == 2_999 {
                copy = log.clone();
            }
        }
        copy.spill(&area)?;
        assert_eq!((log.len(), copy.len(), area.take_totals().0), (5_100, 3_000, 1));
        assert_eq!(log.groups(), [2, 0, 1].map(|number| check(&table, number).group()));

        let mut queue = log.into_queue();
        assert_eq!(turns(&mut queue, 1_999, &table).await?, (0..2_000).collect::<Vec<i64>>());
        assert!(!queue.is_empty());
        assert_eq!(turns(&mut queue, LAST_TURN, &table).await?, (2_000..5_100).collect::<Vec<i64>>());
        assert!(queue.is_empty());
        assert_eq!(turns(&mut copy.into_queue(), LAST_TURN, &table).await?, (0..3_000).collect::<Vec<i64>>());
        Ok(())
    }
}
