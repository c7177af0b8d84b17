//! The snapshot of a query's portal, which PostgreSQL takes at Bind.
//!
//! Where Execute follows Bind directly, no client can tell the two moments apart, and the snapshot is taken at Execute as for any other
//! statement. Otherwise the server calls [`Session::take_portal_snapshot`] after Bind.

use std::pin::pin;

use meridian_storage::mvcc::Direction;
use meridian_txn::api::{Columns, Isolation, ReadOptions, Scan, View};

use crate::catalog::colocation::index_spans;
use crate::error::Result;
use crate::front::Statement;
use crate::plan::node::Node;
use crate::plan::{Command, walk};
use crate::session::Session;
use crate::session::extended::{Portal, PortalState};
use crate::types::own;

/// What a portal saw at Bind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PortalSnapshot {
    pub(in crate::session) view: View,
    /// The statements that its transaction had run by then.
    pub(in crate::session) statements: u64,
}

impl Session {
    pub(in crate::session) async fn on_portal_snapshot(&mut self, name: &str) -> Result<()> {
        let types = self.env.types.clone();
        own::within(&types, pin!(self.lock_and_take_snapshot(name))).await
    }

    async fn lock_and_take_snapshot(&mut self, name: &str) -> Result<()> {
        let Some(Portal { parsed: Some(statement), planned: Some(planned), .. }) = self.portals.get(name) else { return Ok(()) };
        let is_query = planned.prepared.command == Command::Select && !walk::modifies(&planned.prepared.plan);
        let statement = statement.clone();
        let Some(parsed) = &statement.parsed else { return Ok(()) };
        if !is_query || !matches!(parsed.statement, Statement::Query { as_of: None, .. }) {
            return Ok(());
        }
        self.enter_past(parsed, false).await?;
        self.look_anew();
        let planned = loop {
            let planned = self.planned(&statement).await?;
            if self.may_run(&planned.prepared).is_err() {
                // Execute reports it.
                return Ok(());
            }
            if self.begin_locked(&planned).await? {
                break planned;
            }
        };
        let txn = self.transaction();
        let snapshot = PortalSnapshot { view: txn.kv.view(), statements: txn.statements };
        let hold = txn.kv.snapshot().hold(snapshot.view);
        if let Some(portal) = self.portals.get_mut(name) {
            (portal.planned, portal.snapshot, portal.snapshot_hold) = (Some(planned), Some(snapshot), hold);
        }
        Ok(())
    }

    /// REPEATABLE READ: counts the tables of unfinished cursors and portals as read, so that the snapshot moves only if their rows stay the same.
    pub(in crate::session) async fn read_tables_of_portals(&mut self) -> Result<()> {
        let Some(txn) = self.txn.as_mut().filter(|txn| txn.isolation == Isolation::RepeatableRead) else { return Ok(()) };
        let is_unfinished = |portal: &&Portal| portal.snapshot.is_some() || matches!(portal.state, PortalState::Running(_));
        let mut spans = Vec::new();
        for planned in self.portals.values().filter(is_unfinished).filter_map(|portal| portal.planned.as_ref()) {
            walk::any_node(&planned.prepared.plan, &mut |part| {
                if let Node::Scan(scan) | Node::LookupJoin { lookup: scan, .. } = &part.node {
                    spans.extend(scan.table.table().into_iter().flat_map(|table| index_spans(table, &table.primary)));
                }
                false
            });
        }
        spans.sort_unstable();
        spans.dedup();
        // At this level a scan counts with its whole span, however few rows it returns.
        let (direction, columns) = (Direction::Forward, Columns::Existence);
        let first_row = |span| Scan { span, direction, columns: columns.clone(), limit_rows: 1, limit_bytes: 0, program: None, lock: None };
        if !spans.is_empty() {
            self.cancel.run(txn.kv.reader(ReadOptions::DEFAULT).scan_many(spans.into_iter().map(first_row).collect())).await??;
        }
        Ok(())
    }

    /// The snapshot that a portal starts with. It has none if the transaction has altered its tables since Bind, because a rewritten table is
    /// empty in an older snapshot.
    pub(in crate::session) async fn snapshot_of(&mut self, portal: &mut Portal) -> Result<Option<PortalSnapshot>> {
        let Some(planned) = &portal.planned else { return Ok(None) };
        let has_altered = self.transaction().changes.is_some() && !planned.fits(&*self.catalog().await?);
        Ok(portal.snapshot.take().filter(|_| !has_altered))
    }
}
