//! Completes the pages of scans over rows with references.
//!
//! A leaseholder cannot load a value, since another range may have its chunks. So the gateway runs a scan's program over such rows:
//!
//! | the leaseholder's program | the gateway |
//! |---|---|
//! | only tests the value for NULL, and aggregates the row or filters it out | has nothing to do |
//! | puts out single rows, and its filter can decide | gets the stored row in place of the output |
//! | needs a value otherwise, and fails with the row's key | asks for the rows before that one again, and then reads a page without the program |
//!
//! A page ends early when its values take [`PAGE_BYTES`].

use std::collections::VecDeque;

use bytes::Bytes;
use meridian_storage::mvcc::Direction;
use meridian_storage::row::has_references;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Get, Got, KvError, Locking, Page, Scan};

use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::exec::program::deferred::{GatewayRun, deferred_row, failed_row};
use crate::exec::scan::layout::EntryReader;
use crate::exec::scan::locked::follows_rows;

/// Bytes of large values in one page, about.
pub(in crate::exec) const PAGE_BYTES: usize = 4 << 20;
/// Rows of a page that the gateway filters.
const PAGE_ROWS: u64 = 1024;

/// Whether the caller of a scan decodes columns that may be references. With [`Columns::All`] it gets the rows as they are stored.
pub(in crate::exec) fn may_have_references(scan: &Scan) -> bool {
    scan.program.is_some() || matches!(scan.columns, Columns::Some(_))
}

/// Whether the outcome of such a scan has to go through [`ExecContext::complete_page`].
pub(in crate::exec) fn is_incomplete(scan: &Scan, outcome: Result<&Page, &KvError>, cx: &ExecContext<'_>) -> bool {
    let (large, is_locked) = (&cx.state.written.large, scan.lock.is_some());
    match (outcome, &scan.program) {
        (Err(error), _) => failed_row(error).is_some(),
        (Ok(page), None) => large.concern(page.rows.iter().map(|(_, row)| row), is_locked),
        (Ok(page), Some(_)) => page.rows.iter().any(|(_, output)| deferred_row(output).is_some()) || is_locked && !large.locked.is_empty(),
    }
}

/// The part of a scan's span that comes before `key`, and the rest.
fn split_before(scan: &Scan, key: &Key) -> (Span, Span) {
    let Span { start, end } = scan.span.clone();
    match scan.direction {
        Direction::Forward => (Span { start, end: key.clone() }, Span { start: key.clone(), end }),
        Direction::Reverse => {
            let border = Span::point(key.clone()).end;
            (Span { start: border.clone(), end }, Span { start, end: border })
        }
    }
}

/// Keeps so many rows of a page, and leaves the others to the next one.
fn truncate(page: &mut Page, rows: usize, scan: &Scan) {
    if let Some((key, _)) = page.rows.get(rows) {
        page.resume = Some(split_before(scan, key).1);
        page.rows.truncate(rows);
    }
}

impl ExecContext<'_> {
    /// The page of a scan with all values that it wants. `of_snapshot`: as for [`Self::scan_stored`].
    pub(in crate::exec) async fn complete_page(
        &mut self,
        scan: Scan,
        mut outcome: Result<Page, KvError>,
        of_snapshot: bool,
    ) -> Result<Page> {
        let mut rest = None;
        while let Some(key) = outcome.as_ref().err().and_then(failed_row) {
            let (front, behind) = split_before(&scan, &key);
            rest = Some(behind);
            outcome = match front.is_empty() {
                true => Ok(Page::default()),
                false => self.scan_stored(Scan { span: front, ..scan.clone() }, of_snapshot).await?,
            };
        }
        let mut page = self.page(outcome).await?;
        if let Some(rest) = rest {
            let is_empty = page.rows.is_empty() && page.handed.as_ref().is_none_or(|handed| handed.rows == 0);
            page.resume = Some(match (page.resume.take(), scan.direction) {
                (None, _) if is_empty => return self.run_at_gateway(Scan { span: rest, ..scan }).await,
                (None, _) => rest,
                (Some(left), Direction::Forward) => Span { start: left.start, end: rest.end },
                (Some(left), Direction::Reverse) => Span { start: rest.start, end: left.end },
            });
        }
        match &scan.program {
            None => self.load_page(&mut page, &scan, &scan.columns, scan.lock.is_some()).await?,
            Some(program) => self.run_deferred_rows(&mut page, &scan, program).await?,
        }
        Ok(page)
    }

    /// Takes up to `most` of the stored `rows` of a scan without locks, as many as fit a page, and loads their values.
    pub(in crate::exec) async fn complete_rows(
        &mut self,
        scan: &Scan,
        rows: &mut VecDeque<(Key, Bytes)>,
        most: usize,
    ) -> Result<Vec<(Key, Bytes)>> {
        let mut page = Page { rows: rows.drain(..most.min(rows.len())).collect(), ..Page::default() };
        if !may_have_references(scan) || !is_incomplete(scan, Ok(&page), self) {
            return Ok(page.rows);
        }
        let fit = match &scan.program {
            None => self.rows_that_fit(page.rows.iter().map(|(key, row)| (key, Some(row.clone()))), &scan.columns)?,
            Some(program) => {
                let columns = GatewayRun::start(program)?.columns();
                self.rows_that_fit(page.rows.iter().map(|(key, output)| (key, deferred_row(output))), &columns)?
            }
        };
        page.rows.drain(fit..).rev().for_each(|row| rows.push_front(row));
        Ok(self.complete_page(scan.clone(), Ok(page), false).await?.rows)
    }

    /// How many of the first rows fit a page with their values. `None` stands for a row without references.
    fn rows_that_fit<'r>(&self, rows: impl Iterator<Item = (&'r Key, Option<Bytes>)>, columns: &Columns) -> Result<usize> {
        let (mut count, mut bytes) = (0, 0);
        for (key, row) in rows {
            if bytes >= PAGE_BYTES {
                break;
            }
            bytes += self.bytes_to_load(key, &row.unwrap_or_default(), columns)?;
            count += 1;
        }
        Ok(count)
    }

    /// How many of the first answers to gets of `keys` fit a page with the values that `reader` wants.
    #[inline]
    pub(in crate::exec) fn answers_that_fit(&self, keys: &[Key], answers: &[Got], reader: &EntryReader) -> Result<usize> {
        let row = |got: &Got| if let Got::Value(row) = got { row.clone().filter(|row| has_references(row)) } else { None };
        if answers.len() < 2 || !answers.iter().any(|got| matches!(got, Got::Value(Some(row)) if has_references(row))) {
            return Ok(answers.len());
        }
        self.rows_that_fit(keys.iter().zip(answers.iter().map(row)), &reader.dependency())
    }

    fn fit_page(&self, page: &mut Page, scan: &Scan, columns: &Columns) -> Result<()> {
        let rows = self.rows_that_fit(page.rows.iter().map(|(key, row)| (key, Some(row.clone()))), columns)?;
        truncate(page, rows, scan);
        Ok(())
    }

    async fn load_page(&mut self, page: &mut Page, scan: &Scan, columns: &Columns, is_locked: bool) -> Result<()> {
        self.fit_page(page, scan, columns)?;
        self.load(page.rows.iter_mut().map(|(key, row)| (key.clone(), row)).collect(), columns, is_locked).await
    }

    /// Replaces the stored rows in a program's output by the output for them.
    async fn run_deferred_rows(&mut self, page: &mut Page, scan: &Scan, program: &Bytes) -> Result<()> {
        let mut run = GatewayRun::start(program)?;
        let (columns, is_locked) = (run.columns(), scan.lock.is_some());
        let rows = self.rows_that_fit(page.rows.iter().map(|(key, output)| (key, deferred_row(output))), &columns)?;
        truncate(page, rows, scan);
        let mut stored: Vec<Option<Bytes>> = page.rows.iter().map(|(_, output)| deferred_row(output)).collect();
        for ((key, _), _) in page.rows.iter().zip(&stored).filter(|(_, stored)| is_locked && stored.is_none()) {
            self.note_locked(key, &[])?;
        }
        let deferred = page.rows.iter().zip(&mut stored).filter_map(|((key, _), row)| Some((key.clone(), row.as_mut()?))).collect();
        self.load(deferred, &columns, is_locked).await?;
        for ((key, output), stored) in std::mem::take(&mut page.rows).into_iter().zip(stored) {
            match stored {
                Some(row) => run.row(&key, &row, &mut page.rows)?,
                None => page.rows.push((key, output)),
            }
        }
        Ok(())
    }

    /// Reads a page of stored rows, and runs the scan's program over them. A locking scan locks only the rows that pass its filter in the snapshot.
    async fn run_at_gateway(&mut self, scan: Scan) -> Result<Page> {
        let mut run = GatewayRun::start(&scan.program.clone().unwrap_or_default())?;
        let columns = run.columns();
        let plain = Scan { columns: columns.clone(), limit_rows: PAGE_ROWS, limit_bytes: 0, program: None, lock: None, ..scan.clone() };
        let outcome = self.scan_stored(plain, false).await?;
        let mut page = self.page(outcome).await?;
        self.load_page(&mut page, &scan, &run.filter_columns(), false).await?;
        for (key, row) in std::mem::take(&mut page.rows) {
            if scan.limit_rows > 0 && page.rows.len() as u64 == scan.limit_rows {
                page.resume = Some(split_before(&scan, &key).1);
                break;
            }
            if run.passes(&key, &row)? {
                page.rows.push((key, row));
            }
        }
        if let Some(lock) = scan.lock {
            self.fit_page(&mut page, &scan, &columns)?;
            page.rows = self.lock_newest(page.rows.into_iter().map(|(key, _)| key).collect(), lock).await?;
        }
        self.load_page(&mut page, &scan, &columns, scan.lock.is_some()).await?;
        for (key, row) in std::mem::take(&mut page.rows) {
            run.row(&key, &row, &mut page.rows)?;
        }
        run.finish(&mut page.rows).map(|()| page)
    }

    /// Locks rows, and returns the newest versions of those that are there.
    async fn lock_newest(&mut self, keys: Vec<Key>, lock: Locking) -> Result<Vec<(Key, Bytes)>> {
        let answers = self.get(keys.iter().map(|key| Get { key: key.clone(), columns: Columns::All, lock: Some(lock) }).collect()).await?;
        if follows_rows(Some(lock), self) {
            self.check_not_moved(&keys).await?;
        }
        Ok(keys
            .into_iter()
            .zip(answers)
            .filter_map(|(key, got)| if let Got::Value(Some(row)) = got { Some((key, row)) } else { None })
            .collect())
    }
}
