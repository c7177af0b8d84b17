//! The statistics of one node: a slot for each session, and the totals that slots are drained into.
//!
//! Locking order: `totals`, `slots`, then the locks of one slot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::describe::Description;
use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::exec::monitor::{AccessCounts, SessionMonitor, TableAccess, WaitEvent};
use crate::system_catalog::report::{
    CommandReport, DatabaseCounts, Report, StatementCounts, StatementKey, StatementReport, Topic, millis, nanos,
};

/// Statements that a node keeps.
const STATEMENTS_MAX: usize = 2000;
/// Statements that one eviction removes.
const EVICTED_AT_ONCE: usize = STATEMENTS_MAX / 20;
/// Each eviction multiplies the weights of the others by this, so a statement that no longer runs goes in the end.
const WEIGHT_DECAY: f64 = 0.95;
/// This much execution time weighs as much as one execution.
const MILLIS_PER_WEIGHT: f64 = 10.0;
/// Counters of tables from which on a node looks for those of dropped tables.
const PRUNE_ACCESSES_FROM: usize = 20_000;

/// One statement, in a slot or in the totals.
#[derive(Debug)]
pub(super) struct Entry {
    pub description: Arc<Description>,
    pub counts: StatementCounts,
    pub last_micros: i64,
    /// When a changed plan last replaced the description.
    pub replanned: Option<Instant>,
    /// The lightest entries are evicted first.
    weight: f64,
}

impl Entry {
    pub(super) fn new(description: Arc<Description>) -> Self {
        Entry { description, counts: StatementCounts::default(), last_micros: 0, replanned: None, weight: 0.0 }
    }
}

/// What a session has counted since its slot was last drained.
#[derive(Debug)]
pub(super) struct Pending {
    pub statements: FxHashMap<StatementKey, Entry>,
    pub database: DatabaseCounts,
    /// The session's time is counted up to here.
    drained: Instant,
    /// The reports that the running statement has read. It sees the same figures each time.
    pub snapshots: Vec<(Topic, Arc<Report>)>,
    /// The nodes that were missing from them, until the client is warned.
    pub missing_nodes: BTreeSet<u32>,
}

/// What a session shares with the readers of the views.
#[derive(Debug)]
pub(super) struct Slot {
    pub pid: i32,
    /// The role that has logged in.
    pub role: Oid,
    pub database: Oid,
    pub monitor: SessionMonitor,
    pub pending: Mutex<Pending>,
    pub has_missing_nodes: AtomicBool,
    /// The running statement's waits for table locks and advisory locks.
    pub lock_wait_nanos: AtomicU64,
}

/// What is to be set to zero.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Reset {
    /// The statements that match. 0 matches all.
    Statements(StatementKey),
    /// A database and its tables.
    Database(Oid),
    /// A table without its indexes, or the index of it that has this id.
    Table(Oid, Option<u32>),
}

#[derive(Debug, Default)]
struct Totals {
    statements: BTreeMap<StatementKey, Entry>,
    evictions: u64,
    statements_since: i64,
    databases: BTreeMap<Oid, DatabaseCounts>,
    /// By database, table and access.
    accesses: BTreeMap<(Oid, Oid, TableAccess), AccessCounts>,
    /// The number of `accesses` after they were last pruned.
    accesses_kept: usize,
}

impl Totals {
    fn drain(&mut self, slot: &Slot) {
        let mut pending = slot.pending.lock();
        let (statements, mut counts) = (std::mem::take(&mut pending.statements), std::mem::take(&mut pending.database));
        counts.session_nanos = nanos(std::mem::replace(&mut pending.drained, Instant::now()).elapsed());
        drop(pending);
        for ((table, access), used) in slot.monitor.take_accesses() {
            counts.add_access(access, &used);
            self.accesses.entry((slot.database, table, access)).or_default().add(&used);
        }
        self.databases.entry(slot.database).or_default().add(&counts);
        statements.into_iter().for_each(|(key, entry)| self.add_statement(key, entry));
    }

    fn add_statement(&mut self, key: StatementKey, new: Entry) {
        if self.statements.len() >= STATEMENTS_MAX && !self.statements.contains_key(&key) {
            self.evict();
        }
        let entry = self.statements.entry(key).or_insert_with(|| Entry::new(new.description.clone()));
        let StatementCounts { calls, errors, total_nanos, error_nanos, .. } = new.counts;
        entry.weight += (calls + errors) as f64 + (millis(total_nanos) + millis(error_nanos)) / MILLIS_PER_WEIGHT;
        entry.counts.add(&new.counts);
        if new.last_micros >= entry.last_micros && new.description.shape.is_some() {
            entry.description = new.description;
        }
        entry.last_micros = entry.last_micros.max(new.last_micros);
    }

    fn evict(&mut self) {
        let mut by_weight: Vec<_> = self.statements.iter().map(|(key, entry)| (entry.weight, entry.last_micros, *key)).collect();
        by_weight.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
        for (.., key) in by_weight.iter().take(EVICTED_AT_ONCE) {
            self.statements.remove(key);
        }
        self.statements.values_mut().for_each(|entry| entry.weight *= WEIGHT_DECAY);
        self.evictions += 1;
    }

    /// Forgets dropped tables and databases, whenever the counters have doubled. Temporary tables are not in `catalog`, and lose theirs.
    fn prune(&mut self, catalog: &CatalogSnapshot) {
        if self.accesses.len() + self.databases.len() > PRUNE_ACCESSES_FROM.max(2 * self.accesses_kept) {
            self.accesses.retain(|(_, table, _), _| catalog.relations.contains_key(table));
            self.databases.retain(|database, _| catalog.databases.contains_key(database));
            self.accesses_kept = self.accesses.len() + self.databases.len();
        }
    }
}

/// See the module's description.
#[derive(Debug)]
pub(crate) struct NodeStatistics {
    totals: Mutex<Totals>,
    slots: Mutex<BTreeMap<i32, Arc<Slot>>>,
}

impl NodeStatistics {
    /// Begins to count at this time, in microseconds since 2000-01-01 UTC.
    pub fn new(now_micros: i64) -> Self {
        NodeStatistics { totals: Mutex::new(Totals { statements_since: now_micros, ..Totals::default() }), slots: Mutex::default() }
    }

    pub(super) fn open_slot(&self, pid: i32, role: Oid, database: Oid) -> Arc<Slot> {
        let pending = Pending {
            statements: FxHashMap::default(),
            database: DatabaseCounts { sessions: 1, ..DatabaseCounts::default() },
            drained: Instant::now(),
            snapshots: vec![],
            missing_nodes: BTreeSet::new(),
        };
        let (monitor, has_missing_nodes, lock_wait_nanos) = Default::default();
        let slot = Arc::new(Slot { pid, role, database, monitor, pending: Mutex::new(pending), has_missing_nodes, lock_wait_nanos });
        self.slots.lock().insert(pid, slot.clone());
        slot
    }

    pub(super) fn close_slot(&self, slot: &Slot, catalog: &CatalogSnapshot) {
        self.drain(slot, catalog);
        self.slots.lock().remove(&slot.pid);
    }

    pub(super) fn slot(&self, pid: i32) -> Option<Arc<Slot>> {
        self.slots.lock().get(&pid).cloned()
    }

    /// Moves the counters of one session into the totals.
    pub(super) fn drain(&self, slot: &Slot, catalog: &CatalogSnapshot) {
        let mut totals = self.totals.lock();
        totals.drain(slot);
        totals.prune(catalog);
    }

    /// The totals, with everything that the sessions have counted so far.
    fn current_totals(&self) -> MutexGuard<'_, Totals> {
        let mut totals = self.totals.lock();
        self.slots.lock().values().for_each(|slot| totals.drain(slot));
        totals
    }

    /// The description of a statement that the node knows already.
    pub(super) fn description(&self, key: &StatementKey) -> Option<Arc<Description>> {
        self.totals.lock().statements.get(key).map(|entry| entry.description.clone())
    }

    /// Adds executions of a statement to the totals.
    pub(super) fn add_statement(&self, key: StatementKey, entry: Entry) {
        self.totals.lock().add_statement(key, entry);
    }

    /// Counts a run of the automatic `ANALYZE`.
    pub(crate) fn count_auto_analyze(&self, database: Oid, table: Oid) {
        self.totals.lock().accesses.entry((database, table, TableAccess::AutoAnalyze)).or_default().add(&AccessCounts::ONCE);
    }

    /// The sessions that show a wait event now.
    pub fn wait_events(&self) -> BTreeMap<i32, WaitEvent> {
        self.slots.lock().iter().filter_map(|(pid, slot)| Some((*pid, slot.monitor.wait_event()?))).collect()
    }

    pub(super) fn report(&self, topic: Topic) -> Report {
        match topic {
            Topic::Statements => {
                let totals = self.current_totals();
                let statement = |(key, entry): (&StatementKey, &Entry)| {
                    let (text, plan) = (entry.description.text.clone(), entry.description.plan.clone());
                    (*key, StatementReport { text, plan, last_micros: entry.last_micros, counts: entry.counts.clone() })
                };
                let statements = totals.statements.iter().map(statement).collect();
                Report { statements, evictions: totals.evictions, statements_since: totals.statements_since, ..Report::default() }
            }
            Topic::Databases => Report { databases: self.current_totals().databases.clone(), ..Report::default() },
            Topic::Tables(database) => {
                let totals = self.current_totals();
                let of_database = totals.accesses.iter().filter(|((of, ..), _)| *of == database);
                Report {
                    accesses: of_database.map(|((_, table, access), counts)| ((*table, *access), *counts)).collect(),
                    ..Report::default()
                }
            }
            Topic::Progress => {
                let running = |slot: &Arc<Slot>| {
                    let (command, progress) = slot.monitor.command()?;
                    Some(CommandReport { pid: slot.pid, role: slot.role, database: slot.database, command, progress })
                };
                Report { commands: self.slots.lock().values().filter_map(running).collect(), ..Report::default() }
            }
        }
    }

    pub(super) fn reset(&self, reset: Reset, now_micros: i64) {
        let mut totals = self.current_totals();
        match reset {
            Reset::Statements(StatementKey { role: 0, database: 0, query_id: 0 }) => {
                totals.statements.clear();
                (totals.evictions, totals.statements_since) = (0, now_micros);
            }
            Reset::Statements(StatementKey { role, database, query_id }) => totals.statements.retain(|key, _| {
                !([0, key.role].contains(&role) && [0, key.database].contains(&database) && [0, key.query_id].contains(&query_id))
            }),
            Reset::Database(database) => {
                totals.accesses.retain(|(of, ..), _| *of != database);
                totals.databases.insert(database, DatabaseCounts { since_micros: now_micros, ..DatabaseCounts::default() });
            }
            Reset::Table(table, index) => totals.accesses.retain(|(_, of, access), _| {
                let scanned = if let TableAccess::Index(id) = access { Some(*id) } else { None };
                (*of, scanned) != (table, index)
            }),
        }
    }
}

impl Slot {
    /// Has the client warned that the figures lack these nodes.
    pub(super) fn note_missing_nodes(&self, nodes: Vec<u32>) {
        if !nodes.is_empty() {
            self.pending.lock().missing_nodes.extend(nodes);
            self.has_missing_nodes.store(true, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_that_ran_once_do_not_evict_a_frequent_one() {
        let key = |query_id| StatementKey { role: 1, database: 1, query_id };
        let entry = |calls: u64| {
            let mut entry = Entry::new(Arc::new(Description { text: String::new(), plan: None, shape: None }));
            (0..calls).for_each(|_| entry.counts.add_call(1000));
            entry
        };
        let mut totals = Totals::default();
        totals.add_statement(key(0), entry(1000));
        (1..3 * STATEMENTS_MAX as i64).for_each(|id| totals.add_statement(key(id), entry(1)));
        assert!(totals.statements.len() <= STATEMENTS_MAX && totals.evictions > 0);
        assert_eq!(totals.statements[&key(0)].counts.calls, 1000);
    }
}
