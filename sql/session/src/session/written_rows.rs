//! Counts the rows that statements write, for automatic `ANALYZE` and for the planner's estimates.

use parking_lot::Mutex;
use rustc_hash::FxHashMap;

use super::{Database, Session};
use crate::catalog::descriptor::Oid;
use crate::plan::node::{Node, Plan};

/// Net inserted rows of a table that a gateway collects before it tells the catalog, which takes a lock for that.
const GROWTH_STEP: u64 = 500;

/// What was written to one table.
#[derive(Clone, Copy, Debug, Default)]
struct Written {
    rows: u64,
    /// Inserted rows less deleted ones.
    growth: i64,
}

impl Written {
    fn add(&mut self, more: Written) {
        self.rows += more.rows;
        self.growth += more.growth;
    }
}

/// Rows that a transaction or this gateway has written, by table.
#[derive(Debug, Default)]
pub struct Changes(Mutex<FxHashMap<Oid, Written>>);

impl Changes {
    /// Rows of a table were written.
    pub fn add(&self, table: Oid, rows: u64) {
        self.count(table, Written { rows, growth: 0 });
    }

    /// A client has analyzed the table, so the rows that were written until now cause no automatic ANALYZE.
    pub(in crate::session) fn reset(&self, table: Oid) {
        if let Some(written) = self.0.lock().get_mut(&table) {
            written.rows = 0;
        }
    }

    fn count(&self, table: Oid, more: Written) {
        if more.rows > 0 {
            self.0.lock().entry(table).or_default().add(more);
        }
    }

    /// Adds the counts of a committed transaction to those of its gateway.
    pub(in crate::session) fn commit_to(&self, database: &Database) {
        self.0.lock().drain().for_each(|(table, more)| count_committed(database, table, more));
    }

    /// What was counted since the last time.
    pub fn take(&self) -> Vec<(Oid, u64)> {
        let mut all: Vec<(Oid, u64)> = self.0.lock().drain().map(|(table, written)| (table, written.rows)).collect();
        all.sort_unstable();
        all
    }
}

fn count_committed(database: &Database, table: Oid, more: Written) {
    let due = {
        let mut tables = database.changes.0.lock();
        let written = tables.entry(table).or_default();
        written.add(more);
        (written.growth.unsigned_abs() >= GROWTH_STEP).then(|| std::mem::take(&mut written.growth))
    };
    if let Some(growth) = due {
        database.catalog.count_growth(table, growth);
    }
}

impl Session {
    /// Counts the rows that a statement has written.
    pub(in crate::session) fn count_written(&self, plan: &Plan, rows: u64) {
        if let Some((table, sign)) = written(plan) {
            self.count_change(table, Written { rows, growth: sign * rows.cast_signed() });
        }
    }

    /// Counts the rows that COPY has loaded.
    pub(in crate::session) fn count_loaded(&self, table: Oid, rows: u64) {
        self.count_change(table, Written { rows, growth: rows.cast_signed() });
    }

    fn count_change(&self, table: Oid, more: Written) {
        match &self.txn {
            Some(txn) => txn.written.count(table, more),
            None if more.rows > 0 => count_committed(&self.db, table, more),
            None => {}
        }
    }
}

/// The table that a plan writes, if that is what it is for, and by how many rows it grows for each written one. Upserts count as updates.
fn written(plan: &Plan) -> Option<(Oid, i64)> {
    match &plan.node {
        Node::Insert(insert) => {
            Some((insert.table.id, i64::from(insert.conflict.as_ref().is_none_or(|conflict| conflict.update.is_none()))))
        }
        Node::Update(update) => Some((update.table.id, 0)),
        Node::Delete(delete) => Some((delete.table.id, -1)),
        Node::Merge(merge) => Some((merge.table.id, 0)),
        Node::Project { input, .. } => written(input),
        Node::With { body, .. } => written(body),
        _ => None,
    }
}
