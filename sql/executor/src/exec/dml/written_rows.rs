//! The rows that a statement has written, so that it changes each row at most once.
//!
//! Plain reads see the statement's snapshot, but locking reads see its own writes too. That matters where one statement reaches a table at several
//! places: in several writing CTEs, or with a writer and `FOR UPDATE`. As in PostgreSQL, the first change of a row wins:
//!
//! | the statement reaches a row that it has written | result |
//! |---|---|
//! | UPDATE, DELETE, `FOR UPDATE` | the row is skipped |
//! | `ON CONFLICT DO UPDATE`, MERGE | `21000` |
//!
//! A statement that reaches each table at one place records nothing here. Many keys spill ([`key_set`]).
//!
//! A cursor or portal with `FOR UPDATE` likewise skips the rows that later statements of its transaction have written ([`written_later`]).

pub(super) mod key_set;

use std::sync::OnceLock;

use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_txn::api::{Columns, Get, Got, Validation};
use rustc_hash::FxHashSet;
use smallvec::SmallVec;

use self::key_set::KeySet;
use super::writer::TableWriter;
use crate::catalog::descriptor::Oid;
use crate::error::{Result, SqlError};
use crate::exec::context::ExecContext;
use crate::exec::ingest::StorageRequest;
use crate::exec::large_values::LargeValues;
use crate::exec::spill::SpillArea;
use crate::exec::walk;
use crate::plan::node::{Node, Plan, ScanLocks};
use crate::types::Datum;

/// The primary keys of the rows that the statement has inserted, updated or deleted, in the tables that it reaches at several places.
#[derive(Clone, Debug, Default)]
pub(crate) struct WrittenRows {
    tables: Vec<Oid>,
    keys: KeySet,
    /// The first error of [`Self::contains`], which cannot return it.
    read_error: OnceLock<Box<SqlError>>,
    /// The large values of the rows that it is about to write.
    pub(crate) large: LargeValues,
    pub(crate) new_storage: StorageRequest,
}

impl WrittenRows {
    /// An empty set for one execution of `plan`.
    pub fn of(plan: &Plan) -> Self {
        if Control::SingleChange.is_off() {
            return WrittenRows::default();
        }
        let (mut written, mut places) = (SmallVec::<[Oid; 4]>::new(), SmallVec::<[Oid; 4]>::new());
        walk::any_node(plan, &mut |plan| {
            match &plan.node {
                // The lock in the source counts as their place.
                Node::Update(update) => written.push(update.table.id),
                Node::Delete(delete) => written.push(delete.table.id),
                Node::Insert(_) | Node::Merge(_) => {
                    let table = super::reentry::target_of(plan).map(|(table, _)| table.id);
                    written.extend(table);
                    places.extend(table);
                }
                Node::Scan(scan) if scan.lock.is_some() => places.push(scan.table.id),
                Node::LockRows { input, targets, below } if *below == ScanLocks::Never || !has_locking_scan(input) => {
                    places.extend(targets.iter().map(|target| target.table.id));
                }
                _ => {}
            }
            false
        });
        let is_shared = |table: &Oid| places.iter().filter(|place| *place == table).count() > 1;
        WrittenRows { tables: written.into_iter().filter(is_shared).collect(), ..WrittenRows::default() }
    }

    /// An empty set for a re-entrant statement, which must tell its own changes of these tables from those of nested statements.
    pub fn of_tables(tables: &[Oid]) -> Self {
        WrittenRows { tables: tables.to_vec(), ..WrittenRows::default() }
    }

    /// Stops recording, and forgets what was recorded.
    pub(crate) fn clear(&mut self) {
        (self.tables, self.keys) = Default::default();
    }

    /// Whether the written rows of this table are recorded.
    pub(crate) fn tracks(&self, table: Oid) -> bool {
        self.tables.contains(&table)
    }

    /// Whether no row has been recorded yet.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Whether the statement has written the row with this primary key.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.keys.contains(key).unwrap_or_else(|error| {
            // The row is left alone until `check_reads` fails the statement.
            _ = self.read_error.set(Box::new(error));
            true
        })
    }

    /// Fails if [`Self::contains`] could not read spilled keys. Every statement that writes asks before it ends.
    pub(crate) fn check_reads(&self) -> Result<()> {
        self.read_error.get().map_or(Ok(()), |error| Err(SqlError::clone(error)))
    }

    /// Spills the keys, if they are many.
    pub(crate) fn spill_if_due(&mut self, area: &SpillArea) -> Result<()> {
        self.keys.spill_if_due(area)
    }

    /// Whether the statement has written this row.
    pub(crate) fn contains_row(&self, writer: &TableWriter, row: &[Datum]) -> Result<bool> {
        Ok(!self.keys.is_empty() && self.keys.contains(&writer.primary_key(row)?)?)
    }

    /// Records a version of a row that the statement writes or replaces.
    pub fn record(&mut self, writer: &TableWriter, row: &[Datum]) -> Result<()> {
        if self.tracks(writer.relation.id) {
            self.keys.insert(writer.primary_key(row)?);
        }
        Ok(())
    }
}

/// Those of `keys` whose rows the transaction has written since the snapshot of a locking query.
pub(crate) async fn written_later(keys: Vec<Bytes>, cx: &mut ExecContext<'_>) -> Result<FxHashSet<Bytes>> {
    let mut written = Vec::new();
    for key in keys {
        written.extend(cx.own_write(&key).await?.map(|value| (key, Got::Value(value))));
    }
    let gets = written.iter().map(|(key, _)| Get { key: key.clone(), columns: Columns::All, lock: None }).collect();
    let in_snapshot = cx.validating(Validation::Never).get(gets).await?;
    Ok(written.into_iter().zip(in_snapshot).filter(|((_, now), then)| now != then).map(|((key, _), _)| key).collect())
}

/// Whether a locking read has to ask [`written_later`].
pub(crate) fn may_be_written_later(cx: &ExecContext<'_>) -> bool {
    cx.state.only_reads && cx.txn.has_writes()
}

/// Whether the scan that a `LockRows` stands on has the lock too. The two are one place then.
fn has_locking_scan(input: &Plan) -> bool {
    match &input.node {
        Node::Scan(scan) => scan.lock.is_some(),
        Node::Sort { input, .. } | Node::Project { input, .. } => has_locking_scan(input),
        _ => false,
    }
}
