//! What an execution is given, and what it remembers.
//!
//! Operators hold neither the plan nor the transaction. Both are handed to each `next`, so that a portal can be suspended between two Execute messages,
//! and any number of executions can share a plan. [`ExecContext`] is what the session lends for one call. [`ExecState`] belongs to the execution and
//! outlives the call.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt as _;
use meridian_clock::Rng;
pub use meridian_sql_catalog::system_tables::SystemTables;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Expect, Get, Got, KvError, LockWait, Page, ReadOptions, Scan};
use meridian_txn::{Kv, KvRead as _, Txn};
use rustc_hash::FxHashMap;

use super::cancel::CancelToken;
use super::dml::key_changes::KeyChanges;
use super::dml::reentry::Reentry;
use super::dml::written_rows::WrittenRows;
use super::eval::EvalCx;
use super::fk::{DeferredChecks, StatementChecks};
use super::large_values::{is_incomplete, may_have_references};
use super::memory::MemoryBudget;
use super::monitor::{SessionMonitor, reading};
use super::relational::cte::CteBuffer;
use super::relational::lock_rows::Pace;
use super::routine::{Borrowed, Returned, RoutineCall};
use super::scan::bound::Bound;
use super::sequence::Sequences;
use super::setting_order::SettingOrder;
use super::spill::SpillArea;
use super::subquery::SubqueryState;
use super::trigger::StatementTriggers;
use crate::catalog::descriptor::{Oid, RelationDescriptor, TableDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::trigger::Trigger;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::scan::span_pages::SpanPages;
use crate::functions::{CatalogLookup, EvalContext, FunctionDef, SessionView};
use crate::plan::expr::Expr;
use crate::plan::node::{Plan, RowChecks};
use crate::types::Datum;

/// Bytes of rows that are gone through where others wait.
const LIGHT_BYTES: usize = 256 << 10;
/// The same in rows, where they come as they are.
const LIGHT_ROWS: usize = 4096;

/// Functions with a body of `FunctionBody::Executor` that are not sequences: implemented by the session.
#[async_trait]
pub trait ExecutorFunctions: Send {
    /// Calls `function`; strictness has been seen to.
    async fn call(&mut self, function: &'static FunctionDef, args: &[Datum]) -> Result<Datum>;

    /// Calls an advisory lock `function` with each list of arguments, in order.
    async fn call_advisory(&mut self, function: &'static FunctionDef, _calls: &[Vec<Datum>]) -> Result<Vec<Datum>> {
        Err(SqlError::unsupported(format!("{}() here", function.name)))
    }

    /// Calls a set-returning `function` under the settings in `view`, and passes each row to `emit`.
    async fn call_set(
        &mut self,
        function: &'static FunctionDef,
        _args: &[Datum],
        _view: Arc<SessionView>,
        _emit: &mut (dyn FnMut(Vec<Datum>) -> Result<()> + Send),
    ) -> Result<()> {
        Err(SqlError::unsupported(format!("{}() here", function.name)))
    }

    /// Runs a user's function. Its statements need the transaction, which the executor has borrowed and hands back in `borrowed`.
    async fn call_routine(&mut self, _call: RoutineCall<'_>, _borrowed: Borrowed<'_>) -> Result<Returned> {
        Err(SqlError::unsupported("a call of a user-defined function here"))
    }

    /// The settings as the calls so far have left them, if they are others than `seen`.
    fn changed_settings(&mut self, _seen: &Arc<SessionView>) -> Option<Arc<SessionView>> {
        None
    }

    /// Takes wait events, uses of tables and progress, if the session shows them.
    fn monitor(&self) -> Option<&SessionMonitor> {
        None
    }

    /// The newest catalog, if the statement runs with that of an older snapshot. Privileges are checked against it.
    fn newer_catalog(&self) -> Option<&Arc<CatalogSnapshot>> {
        None
    }

    /// What records the changes of a table. `None`: it is not published.
    fn table_recorder(
        &self,
        _catalog: &Arc<CatalogSnapshot>,
        _table: Oid,
    ) -> Result<Option<Arc<dyn super::dml::recording::TableRecorder>>> {
        Ok(None)
    }

    /// Lets other sessions import the snapshot `at` until the transaction ends, and returns its name.
    fn export_snapshot(&mut self, _at: meridian_clock::Timestamp) -> Result<String> {
        Err(SqlError::unsupported("pg_export_snapshot() here"))
    }

    /// `pg_logical_emit_message`, called in `txn`.
    async fn emit_message(&mut self, _args: &[Datum], _txn: &mut Txn) -> Result<Datum> {
        Err(SqlError::unsupported("pg_logical_emit_message() here"))
    }

    /// How messages reach the [`FragmentWorker`](super::FragmentWorker) of a node. `None`: statements run at their gateway.
    fn fragment_envelope(&self) -> Option<super::FragmentEnvelope> {
        None
    }

    /// The catalog that system tables show. `current`: the statement's.
    fn catalog_to_scan(&mut self, current: &Arc<CatalogSnapshot>) -> Arc<CatalogSnapshot> {
        current.clone()
    }

    /// The log of changed primary keys that open cursors follow, if the session keeps one.
    fn key_changes(&mut self) -> Option<&mut KeyChanges> {
        None
    }

    /// The transaction's locks at the gateways, if the session lends them.
    fn object_locks(&mut self) -> Option<&mut meridian_txn::ObjectLocks> {
        None
    }

    /// A timestamp from which on the rows satisfy the constraints of the statement's catalog. `None`: the transaction has changed that catalog.
    fn validated_since(&self) -> Option<meridian_clock::Timestamp> {
        None
    }

    /// Takes the lock on a sequence that `nextval` or `setval` is about to change, if that needs no wait. `false`: call [`Self::lock_sequence`].
    fn try_lock_sequence(&mut self, _sequence: Oid) -> bool {
        true
    }

    /// Waits for that lock. Fails with a retry error if the sequence was altered after the statement's snapshot.
    async fn lock_sequence(&mut self, _sequence: Oid) -> Result<()> {
        Ok(())
    }
}

/// Bound expressions of tables that the statement does not name: foreign key actions write such tables. Implemented over the binder.
pub trait TableExpressions: Send + Sync {
    /// What every new version of a row of `table` must pass.
    fn row_checks(&self, table: &RelationDescriptor) -> Result<Arc<RowChecks>>;
    /// The default of a column, over no row; `NULL` if it has none.
    fn column_default(&self, table: &RelationDescriptor, column: u32) -> Result<Expr>;
    /// An expression of one of the table's statistics objects, over its row.
    fn statistics_expression(&self, _table: &crate::catalog::descriptor::TableDescriptor, _text: &str) -> Result<Expr> {
        Err(SqlError::unsupported("statistics on an expression here"))
    }
    /// The `WHEN` condition of a trigger of `relation`, over `OLD ++ NEW`.
    fn trigger_condition(&self, _relation: &RelationDescriptor, _trigger: &Trigger) -> Result<Arc<Expr>> {
        Err(SqlError::unsupported("a trigger with a condition here"))
    }
}

/// What the session lends for one call of `next`.
pub struct ExecContext<'a> {
    /// The transaction.
    pub txn: &'a mut Txn,
    /// The store, for what lives outside the transaction (sequences).
    pub kv: Arc<Kv>,
    /// Values of `$1`, `$2`, ….
    pub params: Arc<[Datum]>,
    /// Settings that functions see.
    pub session: Arc<SessionView>,
    /// The catalog that the plan was made from.
    pub catalog: Arc<CatalogSnapshot>,
    /// `catalog` for functions and casts.
    pub lookup: Arc<dyn CatalogLookup>,
    /// Virtual tables.
    pub system: Arc<dyn SystemTables>,
    /// `pg_sleep`, `set_config`, advisory locks.
    pub functions: &'a mut dyn ExecutorFunctions,
    /// Binds what foreign key actions need.
    pub expressions: Arc<dyn TableExpressions>,
    /// The session's cached sequence values.
    pub sequences: &'a mut Sequences,
    /// Constraint checks put off to commit.
    pub deferred: &'a mut DeferredChecks,
    /// Randomness.
    pub rng: &'a mut Rng,
    /// Whether to stop.
    pub cancel: CancelToken,
    /// Memory.
    pub memory: MemoryBudget,
    /// Where operators spill.
    pub spill: SpillArea,
    /// `now()`.
    pub transaction_micros: i64,
    /// `statement_timestamp()`.
    pub statement_micros: i64,
    /// `lock_timeout`.
    pub lock_timeout: Option<Duration>,
    /// The statement is the whole transaction and commits right after: inserts may leave the uniqueness check to the commit.
    pub autocommit: bool,
    /// The transaction was begun to read only.
    pub read_only: bool,
    /// How many rows are wanted of the next batch, for what locks them.
    pub pace: Pace,
    /// The options of reads. [`Self::with_reads`] changes them for some operators.
    pub reads: ReadOptions,
    /// What the execution remembers; swapped in by [`super::Execution`].
    pub state: ExecState,
}

/// What an execution remembers between calls.
#[derive(Default)]
pub struct ExecState {
    /// Rows of enclosing queries; the nearest is last.
    pub(crate) outer: Vec<Arc<[Datum]>>,
    /// Results of subqueries, by the address of their plan.
    pub(crate) subqueries: FxHashMap<usize, SubqueryState>,
    /// CTEs by id.
    pub(crate) ctes: FxHashMap<usize, CteBuffer>,
    /// Work tables of recursive unions by id.
    pub(crate) work_tables: FxHashMap<usize, Arc<Vec<super::batch::RowBatch>>>,
    /// Foreign key work of this statement.
    pub(crate) checks: StatementChecks,
    /// Those that [`ExecContext::row_checks`] has bound.
    pub(crate) row_checks: Vec<(Arc<RelationDescriptor>, Arc<RowChecks>)>,
    /// Its triggers.
    pub(crate) triggers: StatementTriggers,
    /// Whether other statements may run while it writes.
    pub(crate) reentry: Reentry,
    /// When its settings can change.
    pub(crate) setting_order: SettingOrder,
    /// The statement changes rows at one place only.
    pub(crate) writes_once: bool,
    /// The rows that it has changed, of tables that it reaches at several places.
    pub(crate) written: WrittenRows,
    /// The statement changes no rows.
    pub(crate) only_reads: bool,
    /// READ COMMITTED: the statement reads tables at several places, all of which must see the same rows.
    pub(crate) several_reads: bool,
    /// Rows inserted, updated or deleted by the statement proper.
    pub(crate) affected: u64,
    /// Rows in hand for which expressions will be computed after the one at hand: each may want a number of a sequence.
    pub rows_to_come: u64,
    /// How many calls of users' functions have begun, triggers included.
    pub(crate) routine_calls: u64,
    /// The role that these calls run as, if it is not the session's: in a referential action, the owner of the child table.
    pub(crate) routine_role: Option<Oid>,
    /// What scans need not read any more, by the address of their node.
    pub(crate) bounds: FxHashMap<usize, Bound>,
    /// Figures by the address of the plan node, when asked for (`EXPLAIN ANALYZE`).
    pub(crate) stats: Option<FxHashMap<usize, NodeStats>>,
    /// Nodes of copied plans (CTEs) and the nodes they are copies of.
    pub(crate) aliases: FxHashMap<usize, usize>,
}

/// What `EXPLAIN ANALYZE` shows of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeStats {
    /// Rows it yielded, over all loops.
    pub rows: u64,
    /// How often it was started.
    pub loops: u64,
    /// Microseconds inside it and its inputs.
    pub micros: u64,
    /// The same until the first row.
    pub first_micros: u64,
    /// Bytes that it and its inputs held at most.
    pub memory: u64,
    /// Bytes that they wrote to disk.
    pub spilled: u64,
    /// KV batches to leaseholders on this node, by it and its inputs.
    pub local_batches: u64,
    /// KV batches over the network, by it and its inputs.
    pub remote_batches: u64,
    /// Distinct ranges the transaction had touched when it was done.
    pub ranges: u64,
}

/// A plan node's identity within an execution: its address, fixed as long as the plan is shared.
pub fn node_id(plan: &Plan) -> usize {
    std::ptr::from_ref(plan) as usize
}

impl ExecContext<'_> {
    /// What pure expressions are evaluated with.
    pub fn eval(&mut self) -> EvalCx<'_> {
        EvalCx::new(
            EvalContext {
                transaction_micros: self.transaction_micros,
                statement_micros: self.statement_micros,
                session: &self.session,
                rng: self.rng,
                catalog: &*self.lookup,
            },
            &self.params,
            &self.state.outer,
        )
    }

    /// Has the rest of the statement see the settings that a call has changed.
    pub(crate) fn refresh_settings(&mut self) {
        if let Some(changed) = self.functions.changed_settings(&self.session) {
            self.session = changed;
            self.state.triggers.forget_settings();
        }
    }

    /// The catalog that decides the privileges on `relation`, and the relation as that catalog has it.
    pub(crate) fn for_privileges(&self, relation: &Arc<RelationDescriptor>) -> (Arc<CatalogSnapshot>, Arc<RelationDescriptor>) {
        let catalog = self.functions.newer_catalog().unwrap_or(&self.catalog);
        (catalog.clone(), catalog.relations.get(&relation.id).unwrap_or(relation).clone())
    }

    /// What the store answered. A read that was given up because the statement is to stop has that as its error.
    fn outcome<T>(&self, outcome: Result<T, KvError>) -> Result<T> {
        outcome.or_else(|error| self.cancel.check().and(Err(kv_error(error))))
    }

    /// `Txn::get`, given up on cancellation.
    pub async fn get(&mut self, gets: Vec<Get>) -> Result<Vec<Got>> {
        self.get_at_most(gets, usize::MAX).await
    }

    /// `Reader::get_at_most`, given up on cancellation.
    pub(crate) async fn get_at_most(&mut self, gets: Vec<Get>, rows: usize) -> Result<Vec<Got>> {
        if gets.is_empty() {
            return Ok(Vec::new());
        }
        let outcome =
            self.cancel.run(reading(self.functions.monitor(), self.txn.reader(self.reads.clone()).get_at_most(gets, rows))).await?;
        let found = self.outcome(outcome)?;
        let bytes = found.iter().map(|got| if let Got::Value(Some(value)) = got { value.len() } else { 0 });
        if bytes.sum::<usize>() > LIGHT_BYTES {
            self.cancel.enter().await;
        }
        Ok(found)
    }

    /// [`Self::get`] of one key. Where this node can answer at once, it needs no list and no boxed future.
    pub(crate) async fn get_one(&mut self, get: &Get) -> Result<Got> {
        let Some(outcome) = self.txn.reader(self.reads.clone()).try_get(get) else {
            let found = Box::pin(self.get(vec![get.clone()])).await?.pop();
            return found.ok_or_else(|| SqlError::internal("a read without an answer"));
        };
        let got = self.outcome(outcome)?;
        if matches!(&got, Got::Value(Some(value)) if value.len() > LIGHT_BYTES) {
            self.cancel.enter().await;
        }
        Ok(got)
    }

    /// `Txn::scan`, given up on cancellation. Large values of the columns that the scan names are in its rows.
    pub(crate) async fn scan(&mut self, scan: Scan) -> Result<Page> {
        self.scan_page(scan, false).await
    }

    async fn scan_page(&mut self, scan: Scan, of_snapshot: bool) -> Result<Page> {
        let asked = may_have_references(&scan).then(|| scan.clone());
        let outcome = self.scan_stored(scan, of_snapshot).await?;
        match asked.filter(|asked| is_incomplete(asked, outcome.as_ref(), self)) {
            Some(asked) => self.complete_page(asked, outcome, of_snapshot).boxed().await,
            None => self.page(outcome).await,
        }
    }

    /// What `Txn::scan` answers, or `Reader::scan_snapshot_rows` if `of_snapshot`.
    pub(super) async fn scan_stored(&mut self, scan: Scan, of_snapshot: bool) -> Result<Result<Page, KvError>> {
        let mut reader = self.txn.reader(self.reads.clone());
        let read = if of_snapshot { reader.scan_snapshot_rows(scan) } else { reader.scan(scan) };
        self.cancel.run(reading(self.functions.monitor(), read)).await
    }

    /// The outcome of a scan. A large page is processed on a thread of its own.
    pub(super) async fn page(&mut self, outcome: Result<Page, KvError>) -> Result<Page> {
        let page = self.outcome(outcome)?;
        let handed = page.handed.as_ref().map_or(0, |handed| handed.rows);
        if handed > LIGHT_ROWS || page.rows.iter().map(|(_, value)| value.len()).sum::<usize>() > LIGHT_BYTES {
            self.cancel.enter().await;
        }
        Ok(page)
    }

    /// `Reader::scan_snapshot_rows`, given up on cancellation.
    pub(crate) async fn scan_snapshot_rows(&mut self, scan: Scan) -> Result<Page> {
        self.scan_page(scan, true).await
    }

    /// `RowIdentity::check_not_moved`, given up on cancellation.
    pub(crate) async fn check_not_moved(&mut self, keys: &[Key]) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        let outcome = self.cancel.run(self.txn.row_identity().check_not_moved(keys)).await?;
        self.outcome(outcome)
    }

    /// See `Reader::lock_absent`.
    pub(crate) async fn lock_absent(&mut self, keys: &[Key], lock: meridian_txn::api::Locking) -> Result<Vec<Got>> {
        let outcome =
            self.cancel.run(reading(self.functions.monitor(), self.txn.reader(self.reads.clone()).lock_absent(keys, lock))).await?;
        self.outcome(outcome)
    }

    /// `RowLocks::locked_by_others`, given up on cancellation.
    pub(crate) async fn locked_by_others(&mut self, span: Span) -> Result<Option<Vec<Key>>> {
        let outcome = self.cancel.run(self.txn.row_locks().locked_by_others(span)).await?;
        self.outcome(outcome)
    }

    /// `Reader::scan_many`, given up on cancellation.
    pub(crate) async fn scan_many(&mut self, scans: Vec<Scan>) -> Result<Vec<Page>> {
        let asked = if scans.iter().any(may_have_references) { scans.clone() } else { Vec::new() };
        let outcome = self.cancel.run(reading(self.functions.monitor(), self.txn.reader(self.reads.clone()).scan_many(scans))).await?;
        let outcome_of = |at: usize| outcome.as_ref().map(|pages| &pages[at]);
        if asked.iter().enumerate().any(|(at, scan)| is_incomplete(scan, outcome_of(at), self)) {
            return self.complete_pages(asked, outcome.ok()).boxed().await;
        }
        let pages = self.outcome(outcome)?;
        if pages.iter().flat_map(|page| &page.handed).map(|handed| handed.rows).sum::<usize>() > LIGHT_ROWS {
            self.cancel.enter().await;
        }
        Ok(pages)
    }

    /// [`Self::scan_many`] for single rows whose large values the caller loads later, with [`Self::complete_rows`].
    pub(in crate::exec) async fn scan_many_stored(&mut self, scans: Vec<Scan>) -> Result<Vec<Page>> {
        let outcome =
            self.cancel.run(reading(self.functions.monitor(), self.txn.reader(self.reads.clone()).scan_many(scans.clone()))).await?;
        match outcome {
            Err(error) if super::program::deferred::failed_row(&error).is_some() => self.complete_pages(scans, None).boxed().await,
            outcome => self.outcome(outcome),
        }
    }

    /// Puts large values into the pages of scans. `None`: a program has failed on a reference, so each scan is read again by itself.
    async fn complete_pages(&mut self, scans: Vec<Scan>, read: Option<Vec<Page>>) -> Result<Vec<Page>> {
        let (mut read, mut pages) = (read.into_iter().flatten(), Vec::with_capacity(scans.len()));
        for scan in scans {
            pages.push(match read.next() {
                Some(page) => self.complete_page(scan, Ok(page), false).await?,
                None => self.scan(scan).await?,
            });
        }
        Ok(pages)
    }

    /// `Routing::scan_ranges`, given up on cancellation.
    pub(crate) async fn scan_ranges(&mut self, span: Span, most: usize) -> Result<Vec<Span>> {
        let outcome = self.cancel.run(self.txn.routing().scan_ranges(span, most)).await?;
        self.outcome(outcome)
    }

    /// The first rows of each scan, as many as its limit says. A page may end before them, among rows that are dead.
    pub(crate) async fn scan_firsts(&mut self, scans: Vec<Scan>) -> Result<Vec<Page>> {
        let (mut unread, mut pages) = (SpanPages::firsts(scans.into_iter().enumerate()), Vec::<Page>::new());
        while let Some((at, more)) = unread.next(self).await? {
            match pages.get_mut(at) {
                Some(page) => {
                    page.rows.extend(more.rows);
                    page.resume = more.resume;
                }
                None => pages.push(more),
            }
        }
        Ok(pages)
    }

    /// Whether a lock on `key` would be answered by a nearby replica instead of being taken.
    pub(crate) fn reads_optimistically(&self, key: &Key) -> bool {
        self.reads.optimistic && self.txn.topology().can_read_optimistically(key)
    }

    /// How long to wait for a lock that the plan leaves to the session.
    pub fn lock_wait(&self, wait: LockWait) -> LockWait {
        match wait {
            LockWait::Block(None) => LockWait::Block(self.lock_timeout),
            other => other,
        }
    }

    /// [`TableExpressions::row_checks`], bound once in a statement.
    pub(crate) fn row_checks(&mut self, relation: &Arc<RelationDescriptor>) -> Result<Arc<RowChecks>> {
        if let Some((_, checks)) = self.state.row_checks.iter().find(|(bound, _)| Arc::ptr_eq(bound, relation)) {
            return Ok(checks.clone());
        }
        let checks = self.expressions.row_checks(relation)?;
        self.state.row_checks.retain(|(bound, _)| bound.id != relation.id);
        self.state.row_checks.push((relation.clone(), checks.clone()));
        Ok(checks)
    }

    /// A relation by OID, which the catalog must have.
    pub(crate) fn relation(&self, oid: u32) -> Result<Arc<RelationDescriptor>> {
        self.catalog
            .relations
            .get(&oid)
            .cloned()
            .ok_or_else(|| SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation with OID {oid} does not exist")))
    }
}

/// The table of a relation that the planner or the catalog says is one.
pub(crate) fn table_of(relation: &RelationDescriptor) -> Result<&TableDescriptor> {
    relation.table().ok_or_else(|| SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", relation.name)))
}

/// A KV error as SQL reports it; a user error of a scan program becomes itself again.
pub(crate) fn kv_error(error: KvError) -> SqlError {
    match error {
        KvError::Program(program) => super::program::decode_error(&program),
        other => other.into(),
    }
}

impl ExecContext<'_> {
    /// Lets the transaction spill its writes if they are many. A writer calls this between rows or batches.
    pub(crate) async fn spill_writes(&mut self) -> Result<()> {
        if !self.txn.status().is_spill_due() {
            return Ok(());
        }
        let outcome = self.cancel.run(self.txn.bulk_writes().spill()).await?;
        self.outcome(outcome)
    }

    /// The transaction's last write of `key`, buffered or spilled: a value, or `None` for a delete.
    pub(crate) async fn own_write(&mut self, key: &Key) -> Result<Option<Option<Bytes>>> {
        match self.txn.status().own_write(key) {
            None if self.txn.status().may_have_spilled(key) => {
                let outcome = self.cancel.run(self.txn.bulk_writes().spilled_write(key)).await?;
                self.outcome(outcome)
            }
            buffered => Ok(buffered),
        }
    }

    /// Those of `keys` that the statement has written, in a transaction that has spilled.
    pub(crate) async fn written_by_statement(&mut self, keys: Vec<Key>) -> Result<Vec<Key>> {
        let outcome = self.cancel.run(self.txn.bulk_writes().written_by_statement(keys)).await?;
        self.outcome(outcome)
    }

    /// Buffers a write.
    pub(crate) fn put(&mut self, key: Key, value: Bytes, expect: Expect) -> Result<()> {
        self.txn.write(key, Some(value), expect).map_err(kv_error)
    }
    /// Buffers a delete. A row that the statement has locked takes its large values along.
    pub(crate) fn delete(&mut self, key: Key) -> Result<()> {
        self.delete_large_values(&key)?;
        self.txn.write(key, None, Expect::AsRead).map_err(kv_error)
    }
}
