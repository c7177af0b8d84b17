//! The consistency check: compares a table with its indexes and verifies its constraints. `meridian check` and `amcheck` run it.
//!
//! ```text
//!   table         reads the rows and index entries of one table, page by page
//!   rows          NOT NULL, CHECK, and the partition that a row is stored in
//!   entries       index entries: missing, dangling, wrong
//!   unique        duplicate keys
//!   exclusion     rows that exclude each other
//!   foreign_key   orphans
//!   large_values  missing and orphaned chunks
//!   finding       describes damage for the user
//!   repair        the SQL that repairs it
//!   functions     meridian_check(), bt_index_check(), bt_index_parent_check()
//! ```
//! A check is a series of passes. Each pass reads all rows, derives sort records from them, and goes through the records in order:
//!
//! ```text
//!   rows ──▶ records ──▶ external sort ──▶ compared with each other, or with the stored index ──▶ damage
//! ```
//! * **Constraints are verified from the rows alone.** An index may be damaged too, so no pass looks a row up through one.
//! * **One snapshot, no locks.** All reads are plain reads of the caller's statement.
//! * **Bounded memory.** One pass runs at a time, and its sort spills beyond `work_mem`. Findings are handed out step by step.

mod entries;
mod exclusion;
mod finding;
mod foreign_key;
pub mod functions;
mod large_values;
mod repair;
mod rows;
mod table;
mod unique;

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use meridian_clock::thresholds::CHECK_STEP_ROWS;
use meridian_storage::Key;

use self::finding::{Damage, Problem};
use self::table::{CheckedTable, Pages};
use super::backfill::sorted::{EntrySorter, SortedEntries};
use super::context::ExecContext;
use super::dml::index_calls::computes_with_calls;
use crate::catalog::descriptor::{IndexDescriptor, IndexState};
use crate::error::Result;
use crate::types::Datum;

/// One pass over a table.
#[async_trait]
trait Pass: Send {
    /// Takes one row, which is stored under `key`. Expression columns are NULL in it until the pass computes them.
    fn read_row(&mut self, key: &Key, row: &mut [Datum], out: Output<'_>, cx: &mut ExecContext<'_>) -> Result<()>;

    /// Called when all rows of a table have been read. Returns another table whose rows the pass needs.
    fn next_input(&mut self) -> Option<Arc<CheckedTable>> {
        None
    }

    /// Goes through the next [`CHECK_STEP_ROWS`] sorted records. Returns whether more work is left.
    async fn compare(&mut self, sorted: &mut SortedEntries, found: &mut Vec<Damage>, cx: &mut ExecContext<'_>) -> Result<bool>;
}

/// Where a pass puts what it derives from a row.
struct Output<'a> {
    sorter: &'a mut EntrySorter,
    found: &'a mut Vec<Damage>,
}

/// Adds a sort record. Its key and its value are the concatenations of these parts.
fn push_record(sorter: &mut EntrySorter, key: &[&[u8]], value: &[&[u8]]) -> Result<()> {
    sorter.push(|out| {
        key.iter().for_each(|part| out.extend_from_slice(part));
        let key_end = out.len();
        value.iter().for_each(|part| out.extend_from_slice(part));
        Ok(key_end)
    })
}

/// What one pass verifies. Indexes are named by id, foreign keys by their position in the table's list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Task {
    /// Every row can be decoded.
    Readable,
    Rows,
    Entries(u32),
    Unique(u32),
    Exclusion(u32),
    ForeignKey(usize),
    Chunks,
}

impl Task {
    /// The index whose keys it computes.
    fn index(self) -> Option<u32> {
        match self {
            Task::Entries(index) | Task::Unique(index) | Task::Exclusion(index) => Some(index),
            Task::Readable | Task::Rows | Task::ForeignKey(_) | Task::Chunks => None,
        }
    }

    /// The tasks for an index and for the constraint that it implements.
    fn of_index(table: &CheckedTable, index: &IndexDescriptor) -> Vec<Task> {
        if index.id == table.primary.id {
            // The key-value layer cannot hold a key twice. Two partitions or regions can.
            return vec![if table.is_divided() { Task::Unique(index.id) } else { Task::Readable }];
        }
        let constraint = match &index.exclusion {
            Some(_) => Some(Task::Exclusion(index.id)),
            None => (index.unique || index.deferrable.is_some()).then_some(Task::Unique(index.id)),
        };
        [Task::Entries(index.id)].into_iter().chain(constraint).collect()
    }

    /// The tasks for a whole table. An index that is still being built and a constraint that is `NOT VALID` promise nothing about existing rows.
    fn of_table(table: &CheckedTable) -> Vec<Task> {
        let indexes = table.descriptor().kept_indexes().filter(|index| index.state == IndexState::Public || index.needs_rebuild());
        let indexes = indexes.flat_map(|index| Task::of_index(table, index)).filter(|task| *task != Task::Readable);
        let keys =
            table.descriptor().foreign_keys.iter().enumerate().filter(|key| key.1.validated || table.relation.region_key() == Some(*key));
        [Task::Rows, Task::Chunks].into_iter().chain(indexes).chain(keys.map(|(at, _)| Task::ForeignKey(at))).collect()
    }

    fn begin(self, table: &Arc<CheckedTable>, cx: &ExecContext<'_>) -> Result<Box<dyn Pass>> {
        Ok(match self {
            Task::Readable => Box::new(rows::RowsPass::without_constraints(table)),
            Task::Rows => Box::new(rows::RowsPass::new(table)),
            Task::Chunks => Box::new(large_values::ChunksPass::new(table)),
            Task::Entries(index) => Box::new(entries::EntriesPass::new(table, index)?),
            Task::Unique(index) => Box::new(unique::UniquePass::new(table, index)?),
            Task::Exclusion(index) => Box::new(exclusion::ExclusionPass::new(table, index, cx)?),
            Task::ForeignKey(at) => Box::new(foreign_key::ForeignKeyPass::new(table, at, cx)?),
        })
    }
}

/// A pass that has begun.
struct Running {
    task: Task,
    pass: Box<dyn Pass>,
    phase: Phase,
    rows_read: u64,
    found_damage: bool,
}

enum Phase {
    Reading { input: Arc<CheckedTable>, pages: Pages, sorter: EntrySorter },
    Comparing(SortedEntries),
}

impl Running {
    /// Reads one page of rows, or compares as many records. Returns whether more work is left.
    async fn step(&mut self, found: &mut Vec<Damage>, cx: &mut ExecContext<'_>) -> Result<bool> {
        Ok(match &mut self.phase {
            Phase::Comparing(sorted) => self.pass.compare(sorted, found, cx).await?,
            Phase::Reading { input, pages, sorter } => {
                if let Some(page) = pages.next(cx).await? {
                    self.rows_read += page.len() as u64;
                    let calling = self.task.index().filter(|_| computes_with_calls(&input.checks));
                    for (key, mut value) in page {
                        cx.cancel.check()?;
                        let missing = large_values::load(input, &key, &mut value, cx).await?;
                        if !missing.is_empty() && matches!(self.task, Task::Rows | Task::Readable) {
                            found.extend(
                                missing.into_iter().map(|column| Damage { problem: Problem::MissingChunk { column }, row: key.clone() }),
                            );
                            continue;
                        }
                        let mut row = input.decode(&key, &value)?;
                        if let Some(index) = calling
                            && !input.call_functions(index, &mut row, cx).await?
                        {
                            continue;
                        }
                        self.pass.read_row(&key, &mut row, Output { sorter, found }, cx)?;
                    }
                } else if let Some(next) = self.pass.next_input() {
                    (*pages, *input) = (next.rows(), next);
                } else {
                    let all = std::mem::replace(sorter, EntrySorter::new(0, cx));
                    self.phase = Phase::Comparing(all.finish()?);
                }
                true
            }
        })
    }
}

/// A check of one table that advances step by step.
struct Check {
    table: Arc<CheckedTable>,
    tasks: VecDeque<Task>,
    running: Option<Running>,
}

impl Check {
    fn new(table: Arc<CheckedTable>, tasks: Vec<Task>) -> Self {
        Check { table, tasks: tasks.into(), running: None }
    }

    /// Does a bounded amount of work and returns the damage that it found. Returns `None` when the check is complete.
    async fn step(&mut self, cx: &mut ExecContext<'_>) -> Result<Option<Vec<Damage>>> {
        cx.cancel.enter().await;
        cx.cancel.go_on().await?;
        let running = match &mut self.running {
            Some(running) => running,
            None => {
                let Some(task) = self.tasks.pop_front() else { return Ok(None) };
                let phase = match (task, EntrySorter::new(0, cx)) {
                    (Task::Chunks, sorter) => Phase::Comparing(sorter.finish()?),
                    (_, sorter) => Phase::Reading { input: self.table.clone(), pages: self.table.rows(), sorter },
                };
                self.running.insert(Running { task, pass: task.begin(&self.table, cx)?, phase, rows_read: 0, found_damage: false })
            }
        };
        let mut found = Vec::new();
        let more = running.step(&mut found, cx).await?;
        running.found_damage |= !found.is_empty();
        if !more {
            if let (Task::Entries(index), false) = (running.task, running.found_damage)
                && self.table.index(index)?.unique
                && !self.table.is_divided()
            {
                // Each row has its own entry under its unique key, so no two rows share a key.
                self.tasks.retain(|task| *task != Task::Unique(index));
            }
            self.running = None;
        }
        Ok(Some(found))
    }
}
