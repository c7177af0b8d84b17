//! A large UPDATE or DELETE locks and writes whole pages at their leaseholders (W6 and W7, `txn/src/coordinator/large/page_writes.rs`).
//!
//! ```text
//!   first rows     the ordinary operator: each row is locked, and its writes are buffered
//!   then           read page n + 1 ─▶ compute its writes ─▶ was page n written? ─▶ send page n + 1 ─▶ note the rows of page n
//!   at the end     the secondary entries of all pages, sorted
//! ```
//! A page has no effect until it is known to be written. So the ordinary operator can take over at the start of any page: if another transaction has
//! touched it, if it has large values or rows that change their key, and after an error, which that operator then reports.

use async_trait::async_trait;
use meridian_clock::thresholds::PAGE_WRITE_ROWS;
use meridian_storage::Span;
use meridian_txn::api::{KvError, LockWait};

use super::page_changes::{PageChange, PageWriter};
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, kv_error, node_id};
use crate::exec::scan::unlocked_pages::PageFormat;
use crate::exec::{Operator, monitor};
use crate::plan::node::{Node, Plan, Scan, ScanLocks};

/// The most batches that the ordinary operator runs before pages are tried again.
const BACKOFF_BATCHES_MAX: u32 = 256;

/// The source of an UPDATE or a DELETE without RETURNING.
fn source_of(plan: &Plan) -> Option<&Plan> {
    match &plan.node {
        Node::Update(update) if update.returning.is_none() => Some(&update.source),
        Node::Delete(delete) if delete.returning.is_none() => Some(&delete.source),
        _ => None,
    }
}

/// The scan that finds the rows of `source`, if nothing else decides about them.
fn scan_of(source: &Plan) -> Option<(&Plan, &Scan)> {
    let plan = match &source.node {
        Node::LockRows { input, below, .. } if *below != ScanLocks::Never => input,
        _ => source,
    };
    let Node::Scan(scan) = &plan.node else { return None };
    let waits = scan.lock.is_some_and(|lock| matches!(lock.wait, LockWait::Block(_)));
    (waits && scan.table.table().is_some_and(|table| table.primary.id == scan.index)).then_some((plan, &**scan))
}

/// `operator`, or one that writes pages once `operator` has changed many rows.
pub(in crate::exec) fn wrap(plan: &Plan, operator: Box<dyn Operator>) -> Box<dyn Operator> {
    match source_of(plan).and_then(scan_of) {
        Some(_) => Box::new(PageWrites { operator, locked_rows: 0, mode: Mode::Undecided }),
        None => operator,
    }
}

struct PageWrites {
    operator: Box<dyn Operator>,
    /// The rows that `operator` has changed.
    locked_rows: u64,
    mode: Mode,
}

enum Mode {
    Undecided,
    RowsOnly,
    Pages(Box<Pages>),
}

struct Pages {
    writer: PageWriter,
    /// The batches that the ordinary operator runs next, and those after the next page that fails.
    batches_due: u32,
    backoff: u32,
}

#[async_trait]
impl Operator for PageWrites {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        if matches!(self.mode, Mode::Undecided) && self.locked_rows >= PAGE_WRITE_ROWS.get() {
            let writer = source_of(plan).and_then(scan_of).map(|(_, scan)| PageWriter::new(plan, scan, cx)).transpose()?.flatten();
            self.mode = writer.map_or(Mode::RowsOnly, |writer| Mode::Pages(Box::new(Pages { writer, batches_due: 0, backoff: 1 })));
        }
        if let Mode::Pages(pages) = &mut self.mode {
            Box::pin(pages.write_spans(&mut *self.operator, plan, cx)).await?;
        }
        let before = cx.state.affected;
        let batch = self.operator.next(plan, cx).await?;
        self.locked_rows += cx.state.affected.saturating_sub(before);
        if batch.is_none()
            && let Mode::Pages(pages) = std::mem::replace(&mut self.mode, Mode::RowsOnly)
        {
            Box::pin(pages.writer.finish(cx)).await?;
        }
        Ok(batch)
    }

    fn exhausted(&self) -> bool {
        !matches!(self.mode, Mode::Pages(_)) && self.operator.exhausted()
    }
}

impl Pages {
    /// Writes the spans that the scan below `operator` has left, until one needs row locks.
    async fn write_spans(&mut self, operator: &mut dyn Operator, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<()> {
        self.batches_due = self.batches_due.saturating_sub(1);
        let Some(scan) = operator.source_scan() else { return Ok(()) };
        while self.batches_due == 0
            && let Some((span, format)) = scan.take_span()
        {
            if let Some(rest) = self.write_span(span, &format, plan, cx).await? {
                scan.put_back(rest);
                (self.batches_due, self.backoff) = (self.backoff, (2 * self.backoff).min(BACKOFF_BATCHES_MAX));
            }
        }
        Ok(())
    }

    /// Returns the part of `span` that begins with the first page which is not written.
    async fn write_span(&mut self, span: Span, format: &PageFormat, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<Span>> {
        let (mut unread, mut in_flight): (_, Option<(Span, PageChange)>) = (Some(span), None);
        loop {
            cx.cancel.go_on().await?;
            let next = match &unread {
                Some(span) => self.read(span.clone(), format, plan, cx).await?,
                None => None,
            };
            let written = match in_flight.take() {
                Some((span, _)) if !cx.cancel.run(cx.txn.bulk_writes().is_page_written()).await?.map_err(kv_error)? => {
                    return Ok(Some(span));
                }
                sent => sent.map(|(_, change)| change),
            };
            if let Some((mut change, rest)) = next {
                cx.txn.bulk_writes().write_page(std::mem::take(&mut change.writes), self.writer.strength).map_err(kv_error)?;
                in_flight = std::mem::replace(&mut unread, rest).map(|span| (span, change));
            }
            if let Some(change) = written {
                self.backoff = 1;
                count_source_rows(plan, change.rows, cx);
                self.writer.note_written(change, cx).await?;
            }
            if in_flight.is_none() {
                return Ok(unread);
            }
        }
    }

    /// The change of the first page of `span`, and the rest of that span. `None`: the page is left to the ordinary operator.
    async fn read(
        &mut self,
        span: Span,
        format: &PageFormat,
        plan: &Plan,
        cx: &mut ExecContext<'_>,
    ) -> Result<Option<(PageChange, Option<Span>)>> {
        let Some((_, scan)) = source_of(plan).and_then(scan_of) else { return Ok(None) };
        self.writer.prepare(cx).await?;
        cx.cancel.enter().await;
        let mut reader = cx.txn.reader(cx.reads.clone());
        let read = reader.read_page(format.request(span, self.writer.page_rows_max));
        let page = match cx.cancel.run(monitor::reading(cx.functions.monitor(), read)).await? {
            Ok(Some(page)) => page,
            Ok(None) | Err(KvError::Program(_)) => return Ok(None),
            Err(error) => return Err(kv_error(error)),
        };
        drop(reader);
        let filter = scan.filter.as_ref().filter(|_| format.is_unfiltered);
        Ok(self.writer.change(page.rows, format, filter, plan, cx).await.ok().flatten().map(|change| (change, page.resume)))
    }
}

/// Counts the rows of a page as if the source had returned them.
fn count_source_rows(plan: &Plan, rows: usize, cx: &mut ExecContext<'_>) {
    let Some((source, (scan, _))) = source_of(plan).and_then(|source| Some((source, scan_of(source)?))) else { return };
    monitor::count_batch(scan, Some(rows), cx);
    let Some(stats) = &mut cx.state.stats else { return };
    for id in [node_id(source)].into_iter().chain((node_id(scan) != node_id(source)).then(|| node_id(scan))) {
        stats.entry(cx.state.aliases.get(&id).copied().unwrap_or(id)).or_default().rows += rows as u64;
    }
}
