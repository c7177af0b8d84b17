//! The rows of COPY FROM on their way to a table.
//!
//! They are loaded in bulk, unless the statement is re-entrant ([`super::reentry`]): its relation has triggers, or it calls volatile functions.

use std::sync::Arc;

use meridian_clock::thresholds::BATCH_ROWS;

use super::checks::calls_functions;
use super::row_writer::{RowWriter, is_view};
use super::writer::TableWriter;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::trigger::TriggerEvent;
use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::exec::copy::{BulkWriter, at_line};
use crate::exec::trigger::{self, TableInUse};
use crate::exec::{value, walk};
use crate::plan::expr::Expr;
use crate::plan::node::RowChecks;
use crate::plan::routine::is_volatile_call;
use crate::types::Datum;

/// Bytes of rows that wait for their unique keys at most.
const WAITING_BYTES_MAX: usize = 4 << 20;

/// A COPY FROM in progress.
pub struct Loader {
    table: Oid,
    method: Method,
}

enum Method {
    Bulk(Box<BulkWriter>),
    ByRow(Box<RowLoader>),
}

/// A load that writes row by row.
struct RowLoader {
    writer: RowWriter,
    checks: Arc<RowChecks>,
    /// A function that runs for one row may read the rows before it, so no row waits.
    writes_at_once: bool,
    /// Checked rows with their line numbers.
    waiting: Vec<(u64, Vec<Datum>)>,
    waiting_bytes: usize,
    written: u64,
}

impl Loader {
    /// Begins a load, and fires its BEFORE STATEMENT triggers. `per_row`: the defaults and the condition of the statement.
    pub async fn begin(
        relation: &Arc<RelationDescriptor>,
        checks: Arc<RowChecks>,
        per_row: &[&Expr],
        cx: &mut ExecContext<'_>,
    ) -> Result<Self> {
        let (table, calls_volatile) = (relation.id, calls(per_row, &checks, is_volatile_call) || calls_functions(&checks));
        if !calls_volatile && !relation.triggers.may_fire(TriggerEvent::Insert) {
            let bulk = BulkWriter::new(relation, checks)?.with_ingestion();
            return Ok(Loader { table, method: Method::Bulk(Box::new(bulk)) });
        }
        let stored = if is_view(relation) { None } else { Some(Arc::new(TableWriter::new(relation)?)) };
        let writes_at_once = calls_volatile || stored.is_none() || relation.triggers.may_change_rows(TriggerEvent::Insert);
        let writer = RowWriter::new(relation, stored, &[], cx)?;
        cx.deferred.triggers.in_use.push(TableInUse { table, is_batched: false });
        let fired = writer.triggers.before_statement(TriggerEvent::Insert, cx).await;
        cx.deferred.triggers.in_use.pop();
        let rows = RowLoader { writer, checks, writes_at_once, waiting: Vec::new(), waiting_bytes: 0, written: 0 };
        fired.map(|()| Loader { table, method: Method::ByRow(Box::new(rows)) })
    }

    /// Declares the table in use until [`Self::leave`]. Rows are added between the two.
    pub fn enter(&self, cx: &mut ExecContext<'_>) {
        cx.deferred.triggers.in_use.push(TableInUse { table: self.table, is_batched: matches!(self.method, Method::Bulk(_)) });
    }

    /// Undoes [`Self::enter`].
    pub fn leave(&self, cx: &mut ExecContext<'_>) {
        cx.deferred.triggers.in_use.pop();
    }

    /// Whether sequence numbers may be drawn ahead: no trigger or function runs between two rows.
    pub fn reads_ahead(&self) -> bool {
        !matches!(&self.method, Method::ByRow(rows) if rows.writes_at_once)
    }

    /// Adds a row with all columns of the table, from this line of the input. It may be left empty.
    pub async fn push(&mut self, line: u64, row: &mut Vec<Datum>, cx: &mut ExecContext<'_>) -> Result<()> {
        match &mut self.method {
            Method::ByRow(rows) => Box::pin(rows.push(line, row, cx)).await,
            Method::Bulk(bulk) => bulk.push(Some(line), row, cx).await,
        }
    }

    /// Writes the rest, checks constraints and fires AFTER triggers. Returns the number of rows.
    pub async fn finish(self, cx: &mut ExecContext<'_>) -> Result<u64> {
        self.enter(cx);
        let outcome = async {
            let written = match self.method {
                Method::Bulk(bulk) => bulk.finish(cx).await?,
                Method::ByRow(mut rows) => rows.finish(cx).await?,
            };
            trigger::finish_statement(cx).await.map(|()| written)
        };
        let outcome = outcome.await;
        cx.deferred.triggers.in_use.pop();
        outcome
    }
}

/// Whether the expressions of a load have such a call.
fn calls(per_row: &[&Expr], checks: &RowChecks, mut is_wanted: fn(&Expr) -> bool) -> bool {
    per_row.iter().copied().chain(checks.checks.iter().map(|(_, check)| check)).any(|expr| walk::any(expr, &mut is_wanted))
}

impl RowLoader {
    async fn push(&mut self, line: u64, row: &mut Vec<Datum>, cx: &mut ExecContext<'_>) -> Result<()> {
        if !self.writer.propose(row, &self.checks, cx).await? {
            return Ok(());
        }
        self.waiting_bytes += value::row_size(row);
        self.waiting.push((line, std::mem::take(row)));
        if self.writes_at_once || self.waiting.len() >= BATCH_ROWS.get() || self.waiting_bytes >= WAITING_BYTES_MAX {
            self.flush(cx).await?;
        }
        Ok(())
    }

    async fn flush(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        cx.cancel.go_on().await?;
        let rows = std::mem::take(&mut self.waiting);
        self.waiting_bytes = 0;
        self.writer.lock_ahead(&rows.iter().map(|(_, row)| row.as_slice()).collect::<Vec<_>>(), cx).await?;
        for (line, mut row) in rows {
            let written = self.writer.write_new(&mut row, &self.checks, cx).await;
            written.map_err(|error| at_line(error, &self.writer.relation, Some(line)))?;
            self.written += 1;
        }
        Ok(())
    }

    /// Writes the rest and queues the AFTER STATEMENT triggers. Returns the number of rows.
    async fn finish(&mut self, cx: &mut ExecContext<'_>) -> Result<u64> {
        self.flush(cx).await?;
        self.writer.triggers.after_statement(TriggerEvent::Insert, cx).await?;
        Ok(self.written)
    }
}
