//! Cursors: DECLARE, FETCH, MOVE, CLOSE.
//!
//! A cursor pulls rows from its plan as they are fetched, and keeps those it has seen to go back over them: a SCROLL or WITH HOLD cursor all
//! of them, on disk where they are many; one that says neither while they are few; NO SCROLL none. WITH HOLD reads the rest by the
//! commit, and lives on after the transaction. A cursor that locks rows (FOR UPDATE and its like) locks those that are fetched, and goes forward only.

use std::sync::Arc;

use meridian_clock::controls::Control;
use meridian_clock::thresholds::CURSOR_SORT_ROWS;

use super::Session;
use super::api::{Executed, Field, Format, ResultSink};
use super::extended::{Portal, PortalState, plannable};
use super::plan_cache::Planned;
use super::portal::current_row::{RowKey, with_row_key};
use super::run::Commit;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::RowBatch;
use crate::exec::setting_order::depends_on_time;
use crate::exec::spill::BatchLog;
use crate::front::{Declare, Fetch, FetchDirection, Parsed};
use crate::plan::node::{Extent, Node, Plan, RowLock};
use crate::system_catalog::extras::Cursor;
use crate::types::{DataType, Datum};

/// A FETCH of more rows hands them on in portions.
const PORTION: i64 = 10_000;

/// Rows that a cursor can go back to.
struct Seen {
    batches: BatchLog,
    /// The number of each batch's last row.
    ends: Vec<usize>,
    /// The batch that was looked at last, and the number of its first row.
    last: Option<(usize, Arc<RowBatch>)>,
}

impl Seen {
    fn push(&mut self, batch: RowBatch) -> Result<()> {
        self.ends.push(self.ends.last().map_or(0, |end| *end) + batch.len);
        self.batches.push(batch)
    }

    /// A row by its number, of which the first is 1.
    fn row(&mut self, position: usize) -> Result<Option<&[Datum]>> {
        if !self.last.as_ref().is_some_and(|(first, batch)| (*first..first + batch.len).contains(&position)) {
            let at = self.ends.partition_point(|end| *end < position);
            let Some(batch) = self.batches.get(at)? else { return Ok(None) };
            self.last = Some((self.ends[at] + 1 - batch.len, batch));
        }
        Ok(self.last.as_ref().map(|(first, batch)| batch.row(position - first)))
    }
}

/// What a cursor remembers beyond a portal.
pub(crate) struct CursorState {
    hold: bool,
    /// The transaction that declared it has committed.
    settled: bool,
    /// NO SCROLL: it never goes back, whatever it keeps.
    forward_only: bool,
    /// A FETCH from it has failed, so that nobody knows where it stands.
    failed: bool,
    /// It was promised to go back; otherwise it stops keeping rows when they get many.
    must_scroll: bool,
    /// All rows so far, if it can go back.
    seen: Option<Seen>,
    seen_bytes: usize,
    width: usize,
    /// The row it stands on, for WHERE CURRENT OF.
    pub(super) key: RowKey,
    /// Rows pulled from the plan so far.
    pulled: usize,
    /// Position: 0 is before the first row, n is on row n.
    position: usize,
    /// The row up to which the present FETCH wants rows.
    wanted: usize,
    /// Rows of the current batch not yet given, if it cannot go back.
    pending: Vec<Datum>,
    exhausted: bool,
    /// Its row of `pg_cursors`.
    pub(super) listed: Cursor,
}

/// Where a cursor stood.
pub(super) struct CursorPosition {
    position: usize,
    pulled: usize,
    failed: bool,
    key: RowKey,
}

impl CursorState {
    pub(super) fn mark(&self) -> CursorPosition {
        CursorPosition { position: self.position, pulled: self.pulled, failed: self.failed, key: self.key.clone() }
    }

    /// Whether it still has the rows since `mark`, and computing them has done nothing that a retry takes back.
    pub(super) fn can_return_to(&self, mark: &CursorPosition, has_side_effects: impl FnOnce() -> bool) -> bool {
        let has_rows = self.seen.is_some() || self.position == mark.position;
        let is_untouched = (self.position, self.pulled) == (mark.position, mark.pulled);
        self.failed == mark.failed && has_rows && (is_untouched || self.settled || !has_side_effects())
    }

    pub(super) fn return_to(&mut self, mark: &CursorPosition) {
        (self.position, self.key) = (mark.position, mark.key.clone());
    }

    /// A row that has been pulled.
    fn row(&mut self, position: usize) -> Result<Option<&[Datum]>> {
        if let Some(seen) = &mut self.seen {
            return seen.row(position);
        }
        let first = self.pulled + 1 - self.pending.len() / self.width.max(1);
        let at = position.saturating_sub(first) * self.width;
        Ok(self.pending.get(at..at + self.width))
    }

    /// Whether it is still there after the end of a transaction: WITH HOLD, and if that transaction declared it, only after a commit.
    pub(super) fn outlives(&mut self, committed: bool) -> bool {
        self.key.outlive();
        self.settled |= committed;
        self.hold && self.exhausted && self.settled
    }
}

impl Session {
    pub(super) async fn declare(&mut self, declare: &Declare, text: &str, sink: &mut dyn ResultSink) -> Result<()> {
        if !declare.hold && !self.is_in_block() {
            return Err(SqlError::new(SqlState::NO_ACTIVE_SQL_TRANSACTION, "DECLARE CURSOR can only be used in transaction blocks"));
        }
        self.open_cursor(declare, text, &[], &|| Arc::from([])).await?;
        sink.complete("DECLARE CURSOR").await
    }

    /// Plans the query of a cursor again for `cursor_tuple_fraction` of its rows, if `planned` sorts many rows before it yields the first.
    async fn plan_for_first_rows(&mut self, query: &Parsed, planned: Arc<Planned>) -> Result<Arc<Planned>> {
        let fraction =
            self.env.settings.get("cursor_tuple_fraction").ok().and_then(|text| text.parse().ok()).filter(|part: &f64| *part < 1.0);
        let plan = &planned.prepared.plan;
        let starts_slowly =
            crate::plan::walk::any_node(plan, &mut |part| matches!(part.node, Node::Sort { .. }) && part.rows >= CURSOR_SORT_ROWS.get());
        if fraction.is_none() || !starts_slowly || locks(plan).is_some() {
            return Ok(planned);
        }
        let (catalog, types) = (self.catalog().await?, planned.parameters.iter().copied().map(Some).collect::<Vec<_>>());
        self.cancel.enter().await;
        self.plan_against(&catalog, query, &types, Some(self.env.role), (&[], fraction)).map(Arc::new)
    }

    /// Opens a cursor. `types` and `values`: of its query's parameters; the latter are asked for when the query has a plan.
    pub(super) async fn open_cursor(
        &mut self,
        declare: &Declare,
        text: &str,
        types: &[Option<DataType>],
        values: &(dyn Fn() -> Arc<[Datum]> + Send + Sync),
    ) -> Result<()> {
        if self.portals.contains_key(&declare.name) {
            return Err(SqlError::new(SqlState::DUPLICATE_CURSOR, format!("cursor \"{}\" already exists", declare.name)));
        }
        self.check_portal_limit()?;
        if !plannable(&declare.query) {
            return Err(SqlError::new(SqlState::INVALID_CURSOR_DEFINITION, "a cursor needs a query"));
        }
        self.enter_past(&declare.query, false).await?;
        // With the key of its rows if they are rows of a table, and have one in this query.
        let keyed = match with_row_key(&declare.query) {
            Some(query) if self.plan(&query, types, false).await.is_ok_and(|planned| planned.prepared.denied.is_none()) => Some(query),
            _ => None,
        };
        let planned = loop {
            let query = keyed.as_ref().unwrap_or(&declare.query);
            let planned = self.plan_and_lock(query, types).await?;
            let planned = if declare.hold { planned } else { self.plan_for_first_rows(query, planned).await? };
            self.may_run(&planned.prepared)?;
            if self.begin_locked(&planned).await? {
                break planned;
            }
        };
        let Some(fields) = &planned.fields else {
            return Err(SqlError::new(SqlState::INVALID_CURSOR_DEFINITION, "a cursor needs a query that returns rows"));
        };
        let locks = locks(&planned.prepared.plan);
        if let Some(lock) = locks {
            check_locking(declare, lock)?;
        }
        let format = if declare.binary { Format::Binary } else { Format::Text };
        let (width, mut key) = (fields.len(), RowKey::new(fields, &mut self.transaction().key_changes));
        let fields: Arc<[Field]> = fields[..key.visible].iter().map(|f| Field { format, ..f.clone() }).collect();
        if let Some(txn) = &mut self.txn {
            if !Control::RestartReads.is_off() {
                txn.note_statement();
            }
            if locks.is_none() {
                key.reads_in(txn.kv.view());
            }
        }
        let keeps = (declare.scroll != Some(false) || declare.hold) && locks.is_none();
        let (memory, spill) = (self.memory_budget(), self.spill_area());
        let batches = || BatchLog::new(width, &memory, &spill);
        let cursor = CursorState {
            hold: declare.hold,
            settled: false,
            forward_only: declare.scroll == Some(false),
            failed: false,
            must_scroll: declare.scroll == Some(true) || declare.hold,
            seen: keeps.then(|| Seen { batches: batches(), ends: vec![], last: None }),
            seen_bytes: 0,
            width,
            key,
            pulled: 0,
            position: 0,
            wanted: 0,
            pending: vec![],
            exhausted: false,
            listed: Cursor {
                name: declare.name.clone(),
                statement: text.to_owned(),
                hold: declare.hold,
                binary: declare.binary,
                scroll: declare.scroll.unwrap_or_else(|| locks.is_none() && goes_back(&planned.prepared.plan)),
                created: Some(self.env.statement_micros),
            },
        };
        let mut running = self.running_from_now(&planned);
        running.execution.follow_settings();
        let portal = Portal {
            parsed: None,
            planned: Some(planned.clone()),
            params: values(),
            fields: Some(fields),
            state: PortalState::Running(Box::new(running)),
            cursor: Some(cursor),
            snapshot: None,
            snapshot_hold: Default::default(),
            identity: Arc::default(),
        };
        self.portals.insert(declare.name.clone(), portal);
        if declare.hold && !(self.is_in_block() && depends_on_time(&planned.prepared.plan)) {
            // The rows would be the same at the commit.
            let Some(mut portal) = self.portals.remove(&declare.name) else { return Ok(()) };
            while self.pull_cursor(&mut portal).await? {}
            self.portals.insert(declare.name.clone(), portal);
        }
        self.list_cursors();
        Ok(())
    }

    /// Reads the rest of a cursor, so that it lives on after the transaction.
    pub(super) async fn hold_cursor(&mut self, name: &str) -> Result<()> {
        let Some(mut portal) = self.portals.remove(name) else { return Ok(()) };
        if let Some(cursor) = &mut portal.cursor {
            (cursor.hold, cursor.must_scroll, cursor.settled) = (true, cursor.seen.is_some(), true);
        }
        let outcome = self.end(&mut portal).await;
        self.portals.insert(name.to_owned(), portal);
        outcome.map(|_| ())
    }

    /// The first cursor WITH HOLD whose rest must be read before the commit.
    pub(super) fn unread_held_cursor(&self) -> Option<String> {
        let is_unread = |portal: &Portal| {
            matches!(portal.state, PortalState::Running(_)) && portal.cursor.as_ref().is_some_and(|c| c.hold && !c.failed)
        };
        self.portals.iter().filter(|(_, portal)| is_unread(portal)).map(|(name, _)| name).min().cloned()
    }

    /// Reads the rest of a cursor WITH HOLD. Its functions may defer more checks.
    pub(super) fn read_held_cursor(&mut self, name: String) -> futures::future::BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let Some(mut portal) = self.portals.remove(&name) else { return Ok(()) };
            self.end(&mut portal).await?;
            self.portals.insert(name, portal);
            self.run_deferred_checks(false).await
        })
    }

    /// Tells `pg_cursors` what cursors there are.
    pub(super) fn list_cursors(&mut self) {
        let listed = self.portals.listed().clone();
        if let Some(entry) = self.db.sessions.lock().get_mut(&self.pid) {
            entry.cursors = listed;
        }
    }

    pub(super) async fn fetch(&mut self, fetch: &Fetch, sink: &mut dyn ResultSink) -> Result<()> {
        let missing = || SqlError::new(SqlState::INVALID_CURSOR_NAME, format!("cursor \"{}\" does not exist", fetch.cursor));
        let mut portal = self.portals.remove(&fetch.cursor).ok_or_else(missing)?;
        let failed = portal.cursor.as_ref().is_some_and(|cursor| cursor.failed);
        let outcome = if failed { Err(cannot_run(&fetch.cursor)) } else { self.fetch_from(&mut portal, fetch, sink).await };
        if let (Err(_), Some(cursor)) = (&outcome, &mut portal.cursor) {
            // Its execution is over with any error: another FETCH would find no rows.
            cursor.failed = true;
        }
        self.portals.insert(fetch.cursor.clone(), portal);
        let rows = outcome?;
        self.note_rows(rows as u64);
        let word = if fetch.move_only { "MOVE" } else { "FETCH" };
        sink.complete(&format!("{word} {rows}")).await
    }

    /// The protocol's Execute of a cursor made by DECLARE: the rows from where it stands, all of them (`max_rows` 0) or so many.
    pub(super) async fn execute_cursor(&mut self, name: &str, max_rows: u32, sink: &mut dyn ResultSink) -> Result<Executed> {
        self.check_usable()?;
        let missing = || SqlError::new(SqlState::INVALID_CURSOR_NAME, format!("portal \"{name}\" does not exist"));
        let mut portal = self.portals.remove(name).ok_or_else(missing)?;
        let count = if max_rows == 0 { i64::MAX } else { i64::from(max_rows) };
        let fetch = Fetch { cursor: name.to_owned(), direction: FetchDirection::Forward(count), move_only: false };
        let outcome = self.fetch_from(&mut portal, &fetch, sink).await;
        self.portals.insert(name.to_owned(), portal);
        let rows = outcome?;
        if max_rows > 0 && rows as u64 >= u64::from(max_rows) {
            return Ok(Executed::Suspended);
        }
        sink.complete(&format!("SELECT {rows}")).await?;
        Ok(Executed::Complete)
    }

    async fn fetch_from(&mut self, portal: &mut Portal, fetch: &Fetch, sink: &mut dyn ResultSink) -> Result<usize> {
        let fields = portal.fields.clone().unwrap_or_else(|| Arc::from([]));
        if !fetch.move_only {
            sink.begin(&fields).await?;
        }
        if portal.cursor.is_none() {
            // It cannot go back, so no checkpoint can restore it.
            portal.identity = Arc::default();
            return self.fetch_from_portal(portal, fetch, sink).await;
        }
        let FetchDirection::Forward(mut left @ 1..) = fetch.direction else {
            return self.fetch_portion(portal, fetch.direction, fetch.move_only, sink).await;
        };
        if let Some(cursor) = &mut portal.cursor {
            cursor.wanted = cursor.position.saturating_add(usize::try_from(left).unwrap_or(usize::MAX));
        }
        let mut count = 0;
        while left > 0 {
            let portion = left.min(PORTION);
            let rows = self.fetch_portion(portal, FetchDirection::Forward(portion), fetch.move_only, sink).await?;
            count += rows;
            left -= portion;
            if (rows as i64) < portion {
                break;
            }
        }
        Ok(count)
    }

    async fn fetch_portion(
        &mut self,
        portal: &mut Portal,
        direction: FetchDirection,
        move_only: bool,
        sink: &mut dyn ResultSink,
    ) -> Result<usize> {
        let positions = self.positions(portal, direction).await?;
        let Some(cursor) = &mut portal.cursor else { return Ok(0) };
        let width = cursor.key.visible;
        let (mut count, mut rows) = (0, RowBatch::new(width));
        for position in &positions {
            if *position == 0 || *position > cursor.pulled {
                break;
            }
            let Some(row) = cursor.row(*position)? else { break };
            count += 1;
            if !move_only {
                rows.push(&row[..width]);
            }
            if rows.is_full() {
                self.give(&std::mem::replace(&mut rows, RowBatch::new(width)), sink).await?;
            }
        }
        if !rows.is_empty() {
            self.give(&rows, sink).await?;
        }
        // A cursor that has run past an end of its rows stands on none.
        let last = if count > 0 && positions[count - 1] == cursor.position {
            cursor.row(positions[count - 1])?.map(<[Datum]>::to_vec)
        } else {
            None
        };
        cursor.key.stands_on(last.as_deref());
        Ok(count)
    }

    /// FETCH or MOVE on a portal that the protocol made with Bind: forward only, going on where the last Execute stopped.
    async fn fetch_from_portal(&mut self, portal: &mut Portal, fetch: &Fetch, sink: &mut dyn ResultSink) -> Result<usize> {
        let wanted = match fetch.direction {
            FetchDirection::Forward(n) | FetchDirection::Relative(n) if n > 0 => n.unsigned_abs(),
            _ => return Err(forward_only()),
        };
        let (Some(planned), state) = (portal.planned.clone(), std::mem::replace(&mut portal.state, PortalState::Done)) else {
            return Err(SqlError::new(SqlState::INVALID_CURSOR_STATE, format!("portal \"{}\" returns no rows", fetch.cursor)));
        };
        let mut running = match state {
            PortalState::Done => return Ok(0),
            PortalState::Running(running) => running,
            PortalState::Ready if planned.prepared.command == crate::plan::Command::Select => {
                self.may_run(&planned.prepared)?;
                self.begin_statement();
                let mut running = self.running(&planned, false);
                running.view = Box::pin(self.snapshot_of(portal)).await?.map(|snapshot| snapshot.view);
                Box::new(running)
            }
            PortalState::Ready => return Err(SqlError::unsupported("FETCH from a portal of a statement that writes")),
        };
        let mut count = 0;
        while count < wanted {
            let batch = self.next_rows(&mut running, portal.params.clone(), wanted - count, Commit::Later).await?;
            let Some(batch) = batch else { return Ok(count as usize) };
            count += batch.len as u64;
            if !fetch.move_only {
                self.give(&batch, sink).await?;
            }
        }
        portal.state = PortalState::Running(running);
        Ok(count as usize)
    }

    /// The rows (from 1) that a direction visits, and where the cursor stands afterwards.
    async fn positions(&mut self, portal: &mut Portal, direction: FetchDirection) -> Result<Vec<usize>> {
        let Some(cursor) = &portal.cursor else { return Err(SqlError::internal("a portal without a cursor")) };
        let here = cursor.position;
        let step = |by: i64| usize::try_from(here as i64 + by).unwrap_or(0);
        let backward = match direction {
            FetchDirection::Forward(n) => n < 0,
            FetchDirection::Backward(n) => n >= 0,
            FetchDirection::Absolute(n) => n <= here as i64,
            FetchDirection::Relative(n) => n <= 0,
        };
        if backward && (cursor.seen.is_none() || cursor.forward_only) {
            return Err(forward_only());
        }
        match direction {
            FetchDirection::Forward(0) | FetchDirection::Backward(0) | FetchDirection::Relative(0) => Ok(vec![here]),
            FetchDirection::Forward(n) if n > 0 => self.forward(portal, n).await,
            FetchDirection::Forward(n) | FetchDirection::Backward(n) => {
                let n = usize::try_from(n.unsigned_abs()).unwrap_or(usize::MAX);
                let low = here.saturating_sub(n);
                let visited: Vec<usize> = (low.max(1)..here).rev().collect();
                if let Some(cursor) = &mut portal.cursor {
                    cursor.position = low;
                }
                Ok(visited)
            }
            FetchDirection::Absolute(n) if n < 0 => {
                let end = self.end(portal).await?;
                self.go_to(portal, (end + 1).saturating_sub(n.unsigned_abs() as usize)).await
            }
            FetchDirection::Absolute(n) => self.go_to(portal, n as usize).await,
            FetchDirection::Relative(n) => self.go_to(portal, step(n)).await,
        }
    }

    async fn forward(&mut self, portal: &mut Portal, n: i64) -> Result<Vec<usize>> {
        let here = portal.cursor.as_ref().map_or(0, |c| c.position);
        let wanted = here.saturating_add(usize::try_from(n).unwrap_or(usize::MAX));
        if let Some(cursor) = &mut portal.cursor {
            cursor.wanted = cursor.wanted.max(wanted);
        }
        self.has_row(portal, wanted).await?;
        let last = portal.cursor.as_ref().map_or(here, |cursor| cursor.pulled.min(wanted));
        let visited: Vec<usize> = (here + 1..=last).collect();
        if let Some(cursor) = &mut portal.cursor {
            // Beyond the last row when fewer came than asked for.
            let last = last.max(here);
            cursor.position = if (visited.len() as i64) < n { (last + 1).min(cursor.pulled + 1) } else { last };
        }
        Ok(visited)
    }

    async fn go_to(&mut self, portal: &mut Portal, position: usize) -> Result<Vec<usize>> {
        let there = position > 0 && self.has_row(portal, position).await?;
        if let Some(cursor) = &mut portal.cursor {
            cursor.position = position.min(cursor.pulled + 1);
        }
        Ok(if there { vec![position] } else { vec![] })
    }

    async fn end(&mut self, portal: &mut Portal) -> Result<usize> {
        while self.pull_cursor(portal).await? {}
        Ok(portal.cursor.as_ref().map_or(0, |c| c.pulled))
    }

    async fn has_row(&mut self, portal: &mut Portal, position: usize) -> Result<bool> {
        while portal.cursor.as_ref().is_some_and(|c| c.pulled < position) {
            if !self.pull_cursor(portal).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// One more batch from the plan; `false` at the end.
    async fn pull_cursor(&mut self, portal: &mut Portal) -> Result<bool> {
        let PortalState::Running(execution) = &mut portal.state else { return Ok(false) };
        let wanted = portal.cursor.as_ref().map_or(0, |c| c.wanted.saturating_sub(c.pulled)).max(1);
        let batch = self.next_wanted(execution, portal.params.clone(), wanted as u64, Commit::Later).await?;
        let limit = self.env.settings.ready().work_mem_bytes;
        let Some(cursor) = &mut portal.cursor else { return Ok(false) };
        let Some(batch) = batch else {
            cursor.exhausted = true;
            portal.state = PortalState::Done;
            return Ok(false);
        };
        let before = cursor.pulled;
        cursor.pulled += batch.len;
        if let Some(seen) = &mut cursor.seen {
            cursor.seen_bytes += batch.datums.len() * size_of::<Datum>();
            if cursor.must_scroll || cursor.seen_bytes <= limit / 8 {
                seen.push(batch)?;
                return Ok(true);
            }
            // From here on forward only, as PostgreSQL's cursors over plans that cannot run backward.
            for position in cursor.position + 1..=before {
                cursor.pending.extend_from_slice(seen.row(position)?.unwrap_or_default());
            }
            cursor.pending.extend_from_slice(&batch.datums);
            cursor.seen = None;
        } else {
            // Rows before the position are never asked for again.
            let first = cursor.pulled - batch.len + 1 - cursor.pending.len() / cursor.width.max(1);
            let keep_from = (cursor.position + 1).saturating_sub(first) * cursor.width;
            cursor.pending.drain(..keep_from.min(cursor.pending.len()));
            cursor.pending.extend_from_slice(&batch.datums);
        }
        Ok(true)
    }

    pub(super) async fn close_cursor(&mut self, name: Option<&str>, sink: &mut dyn ResultSink) -> Result<()> {
        match name {
            None => {
                let cursors: Vec<String> = self.portals.iter().filter(|(_, p)| p.cursor.is_some()).map(|(name, _)| name.clone()).collect();
                cursors.iter().for_each(|name| _ = self.close_in_statement(name));
                self.list_cursors();
                sink.complete("CLOSE CURSOR ALL").await
            }
            Some(name) => {
                if !self.close_in_statement(name) {
                    return Err(SqlError::new(SqlState::INVALID_CURSOR_NAME, format!("cursor \"{name}\" does not exist")));
                }
                self.list_cursors();
                sink.complete("CLOSE CURSOR").await
            }
        }
    }
}

/// Whether PostgreSQL lets a cursor go back that says nothing of it: over rows that are read and not computed from many.
fn goes_back(plan: &Plan) -> bool {
    match &plan.node {
        Node::Scan(_)
        | Node::SystemScan { .. }
        | Node::FunctionScan { .. }
        | Node::Values { .. }
        | Node::CteScan { .. }
        | Node::Sort { .. } => true,
        Node::Filter { input, .. } | Node::Project { input, .. } | Node::Limit { input, .. } => goes_back(input),
        // The late read of wide columns, which PostgreSQL has no node for.
        Node::LookupJoin { left, lookup, .. } if matches!(lookup.extent, Extent::Top(_)) => goes_back(left),
        Node::Append { inputs } => inputs.iter().all(goes_back),
        _ => false,
    }
}

fn cannot_run(name: &str) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("portal \"{name}\" cannot be run"))
}

/// How the query itself locks rows; subqueries that do are their own business.
fn locks(plan: &Plan) -> Option<RowLock> {
    match &plan.node {
        Node::LockRows { targets, .. } => targets.first().map(|t| t.lock),
        Node::Scan(scan) => scan.lock,
        Node::Project { input, .. } | Node::Limit { input, .. } | Node::Sort { input, .. } => locks(input),
        _ => None,
    }
}

/// Rows that are locked as they are fetched cannot be gone back to.
fn check_locking(declare: &Declare, lock: RowLock) -> Result<()> {
    let clause = lock.clause();
    let refused = |message: String, detail: &str| Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).detail(detail));
    if declare.hold {
        return refused(format!("DECLARE CURSOR WITH HOLD ... {clause} is not supported"), "Holdable cursors must be READ ONLY.");
    }
    if declare.scroll == Some(true) {
        return refused(format!("DECLARE SCROLL CURSOR ... {clause} is not supported"), "Scrollable cursors must be READ ONLY.");
    }
    Ok(())
}

fn forward_only() -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "cursor can only scan forward")
        .hint("Declare it with SCROLL option to enable backward scan.")
}
