//! Bulk loading (COPY FROM, and INSERT of many rows): rows written in batches with the checks of INSERT and its foreign key notes.
//!
//! A load that fits one batch is written as an INSERT would: one batched locking read of its unique keys, then the buffer. A longer one is laid early
//! (`Txn::lay`): its rows become index entries as they come, batch after batch goes out as intents that must be new, while the next one is parsed. So an
//! error may come a few batches after the row that is to blame; the entries of the last batches are kept to name it.
//!
//! A large load into new storage writes no intents (`ingest`).

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::thresholds;
use meridian_storage::Span;
use meridian_storage::row::{ColumnValue, references};
use meridian_txn::api::KvError;

use super::context::{ExecContext, kv_error, table_of};
use super::dml::checks::check_row;
use super::dml::writer::{Pack, PackWriter, TableWriter, UniqueKeys};
use super::ingest::{HeldRows, SortedLoad, storage_prefix};
use super::large_values::with_values;
use super::{fk, value};
use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::keys::index_prefix;
use crate::catalog::large_values;
use crate::error::{Result, SqlError};
use crate::exec::monitor::{TableAccess, count_written};
use crate::plan::node::RowChecks;
use crate::types::Datum;

/// Bytes of a batch in memory, about.
const BATCH_BYTES: usize = 4 << 20;
/// Bytes of entries that are laid in one request at most, and after which a batch that is laid goes out.
const PORTION_BYTES: usize = 1 << 20;
const LAID_BYTES: usize = 512 << 10;
/// Batches kept to name the row that an error is about: more than can be on their way.
const RECENT_BATCHES: usize = 6;

/// The line of a row in the input, if it has one.
type Line = Option<u64>;

/// A load in progress. Rows given to [`BulkWriter::push`] are buffered; [`BulkWriter::finish`] writes the rest.
pub(crate) struct BulkWriter {
    writer: TableWriter,
    checks: Arc<RowChecks>,
    /// Where the entries of each index lie, and the chunks of large values.
    spans: Vec<Span>,
    /// For each row of this batch, the line that it comes from.
    lines: Vec<Line>,
    /// The rows themselves, until it is known that there are many.
    rows: Vec<Vec<Datum>>,
    /// If the table has a region key: the rows whose parents have not been looked up yet, with their lines and their bytes.
    unplaced: Option<(Vec<Line>, Vec<Vec<Datum>>, usize)>,
    /// From then on their entries, by index.
    packs: Vec<PackWriter>,
    bytes: usize,
    written: u64,
    laying: bool,
    /// Primary entries of the last batches.
    recent: VecDeque<(Vec<Line>, Pack)>,
    held: Option<HeldRows>,
    sorted: Option<Box<SortedLoad>>,
}

impl BulkWriter {
    /// For a table.
    pub fn new(relation: &Arc<RelationDescriptor>, checks: Arc<RowChecks>) -> Result<Self> {
        let writer = TableWriter::new(relation)?;
        let table = table_of(relation)?;
        let mut spans: Vec<Span> = writer.layouts.iter().map(|l| Span::prefix(l.common_prefix().to_vec())).collect();
        if !writer.large_columns.is_empty() {
            let own = Span::prefix(index_prefix(table.storage_id, large_values::INDEX));
            spans.push(if writer.layouts[0].has_buckets() { spans[0].clone() } else { own });
        }
        let (lines, rows, recent) = (Vec::new(), Vec::new(), VecDeque::new());
        let packs = spans.iter().map(|_| PackWriter::default()).collect();
        Ok(BulkWriter {
            writer,
            checks,
            spans,
            lines,
            rows,
            unplaced: relation.region_key().map(|_| Default::default()),
            packs,
            bytes: 0,
            written: 0,
            laying: false,
            recent,
            held: None,
            sorted: None,
        })
    }

    /// Lets the load be ingested. Its statement must write the table nowhere else.
    pub(super) fn with_ingestion(self, cx: &ExecContext<'_>) -> Self {
        BulkWriter { held: HeldRows::for_table(&self.writer, cx), ..self }
    }

    /// Decides whether the load is ingested, and writes the rows that have waited for that.
    async fn release_held(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        let Some(held) = self.held.take() else { return Ok(()) };
        // The session may have given the table new storage.
        let present = cx.relation(self.writer.relation.id)?;
        if held.is_large() && present.partition.is_none() && storage_prefix(&present)? != storage_prefix(&self.writer.relation)? {
            *self = BulkWriter::new(&present, self.checks.clone())?;
        }
        if held.is_large() && cx.txn.can_ingest(&storage_prefix(&self.writer.relation)?) {
            self.writer.prepare(cx).await?;
            self.sorted = Some(Box::new(SortedLoad::begin(&self.writer, self.packs.len(), cx).await?));
        }
        for (line, mut row) in held.rows {
            if self.add_checked(line, &mut row, cx).map_err(|error| self.at_line(error, line))? {
                self.flush_batch(cx).await?;
            }
        }
        Ok(())
    }

    /// Adds a full row: all columns in descriptor order, defaults filled in. It may be left empty. `true`: [`BulkWriter::flush`] is due.
    pub fn push(&mut self, line: Line, row: &mut Vec<Datum>, cx: &mut ExecContext<'_>) -> Result<bool> {
        let Some((lines, rows, bytes)) = &mut self.unplaced else { return self.add(line, row, cx) };
        *bytes += value::row_size(row);
        lines.push(line);
        rows.push(std::mem::take(row));
        Ok(rows.len() >= thresholds::BULK_LOAD_ROWS.get() || *bytes >= BATCH_BYTES)
    }

    /// Gives the waiting rows the regions of their parents, and adds them. `true`: a batch is full.
    async fn place(&mut self, cx: &mut ExecContext<'_>) -> Result<bool> {
        let Some((lines, mut rows, _)) = self.unplaced.as_mut().map(std::mem::take) else { return Ok(true) };
        fk::region_key::place_new(&self.writer.relation, &mut rows, cx).await?;
        let mut is_full = false;
        for (line, mut row) in lines.into_iter().zip(rows) {
            is_full |= self.add(line, &mut row, cx).map_err(|error| self.at_line(error, line))?;
        }
        Ok(is_full)
    }

    fn add(&mut self, line: Line, row: &mut Vec<Datum>, cx: &mut ExecContext<'_>) -> Result<bool> {
        check_row(&self.writer.relation, &self.checks, row, cx)?;
        match &mut self.held {
            Some(held) => Ok(held.push(line, std::mem::take(row))),
            None => self.add_checked(line, row, cx),
        }
    }

    fn add_checked(&mut self, line: Line, row: &mut Vec<Datum>, cx: &mut ExecContext<'_>) -> Result<bool> {
        fk::note_insert(&self.writer.relation, row, cx)?;
        self.lines.push(line);
        if let Some(sorted) = &mut self.sorted {
            self.writer.pack(row, &self.checks, &mut self.packs, cx)?;
            return Ok(sorted.push(line, &self.writer, &mut self.packs)? || self.lines.len() >= thresholds::BULK_LOAD_ROWS.get());
        }
        if self.laying {
            self.writer.pack(row, &self.checks, &mut self.packs, cx)?;
            return Ok(self.packs.iter().any(|pack| pack.size() >= LAID_BYTES));
        }
        self.bytes += value::row_size(row);
        self.rows.push(std::mem::take(row));
        Ok(self.rows.len() >= thresholds::BULK_LOAD_ROWS.get() || self.bytes >= BATCH_BYTES)
    }

    /// Writes what is buffered, of a load that goes on.
    pub async fn flush(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        let Some(held) = &mut self.held else { return self.flush_batch(cx).await };
        if held.must_wait(&self.writer.relation, cx).await? { Ok(()) } else { Box::pin(self.release_held(cx)).await }
    }

    async fn flush_batch(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        // Any step may wait for the portions that are on their way, and learn of a duplicate among them.
        self.write_batch(cx).await.map_err(|error| match error.kv() {
            Some(KvError::KeyExists { key }) => self.exists(key, cx),
            _ => error,
        })
    }

    async fn write_batch(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        if !self.place(cx).await? {
            return Ok(());
        }
        self.writer.prepare(cx).await?;
        if !self.laying && self.sorted.is_none() && !self.writer.has_companions() && self.spans.iter().all(|span| cx.txn.can_lay(span)) {
            self.laying = true;
            for row in std::mem::take(&mut self.rows) {
                self.writer.pack(&row, &self.checks, &mut self.packs, cx)?;
            }
        }
        // Rows of COPY have lines. The source of an INSERT is still being read, and must not see what was written.
        let copies = self.lines.iter().any(Option::is_some);
        self.write_out(cx).await?;
        fk::check_early(copies, cx).await
    }

    async fn write_out(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        cx.cancel.go_on().await?;
        self.bytes = 0;
        let lines = std::mem::take(&mut self.lines);
        self.written += lines.len() as u64;
        if let Some(sorted) = &mut self.sorted {
            count_written(self.writer.relation.id, TableAccess::Insert, lines.len(), cx);
            return Box::pin(sorted.flush(&self.writer, cx)).await;
        }
        if self.laying { self.lay(lines, cx).await } else { self.write(lines, cx).await }
    }

    async fn write(&mut self, lines: Vec<Line>, cx: &mut ExecContext<'_>) -> Result<()> {
        let rows = std::mem::take(&mut self.rows);
        let mut entries = Vec::with_capacity(rows.len());
        let mut keys = Vec::new();
        for row in &rows {
            let of_row = self.writer.entries(row, &self.checks, cx)?;
            keys.extend(of_row.iter().filter(|e| e.unique && !(e.layout == 0 && self.writer.hidden_key)).map(|e| e.key.clone()));
            entries.push(of_row);
        }
        let mut known = UniqueKeys::default();
        self.writer.prepare(cx).await?;
        self.writer.learn(keys, &mut known, cx).await?;
        for ((line, row), entries) in lines.into_iter().zip(rows).zip(entries) {
            self.writer.insert(&row, entries, &mut known, cx).map_err(|e| self.at_line(e, line))?;
        }
        Ok(())
    }

    async fn lay(&mut self, lines: Vec<Line>, cx: &mut ExecContext<'_>) -> Result<()> {
        count_written(self.writer.relation.id, TableAccess::Insert, lines.len(), cx);
        let packs: Vec<Pack> = self.packs.iter_mut().map(PackWriter::finish).collect();
        if let Some(primary) = packs.first() {
            self.recent.push_back((lines, primary.clone()));
        }
        if self.recent.len() > RECENT_BATCHES {
            self.recent.pop_front();
        }
        for pack in packs {
            let mut entries: Vec<(Bytes, Bytes)> = pack.entries().collect();
            if !entries.is_sorted_by(|a, b| a.0 < b.0) {
                entries.sort_by(|a, b| a.0.cmp(&b.0));
                if let Some(twice) = entries.windows(2).find(|pair| pair[0].0 == pair[1].0) {
                    return Err(self.exists(&twice[0].0, cx));
                }
            }
            for portion in portions(entries) {
                if let Err(error) = cx.cancel.run(cx.txn.lay(portion)).await? {
                    return Err(self.failed(error, cx));
                }
            }
        }
        Ok(())
    }

    fn failed(&self, error: KvError, cx: &mut ExecContext<'_>) -> SqlError {
        match error {
            KvError::KeyExists { key } => self.exists(&key, cx),
            other => kv_error(other),
        }
    }

    /// `23505`, about the last row that has this key.
    fn exists(&self, key: &Bytes, cx: &mut ExecContext<'_>) -> SqlError {
        let of_chunk = self.writer.relation.table().and_then(|table| large_values::parse_chunk_key(table, key));
        let key = of_chunk.as_ref().map_or(key, |(row, ..)| row);
        for (line, (primary, value)) in self.recent.iter().rev().flat_map(|(lines, pack)| lines.iter().zip(pack.entries()).rev()) {
            // A key that needs a large value is not found then, and the session names it without the line.
            let unknown = references(&value).unwrap_or_default().into_iter().map(|(column, _)| (column, ColumnValue::Null));
            let Ok(value) = with_values(&value, unknown) else { continue };
            let Ok(row) = self.writer.decode(&primary, &value) else { continue };
            let entries = self.writer.entries(&row, &self.checks, cx).unwrap_or_default();
            if let Some(entry) = entries.iter().find(|e| e.key == *key) {
                return self.at_line(self.writer.violation(entry, &row, cx), *line);
            }
        }
        kv_error(KvError::KeyExists { key: key.clone() })
    }

    fn at_line(&self, error: SqlError, line: Line) -> SqlError {
        at_line(error, &self.writer.relation, line)
    }

    /// Writes what is buffered, and waits for what is on its way. Answers the number of rows. Foreign keys are checked when the statement ends.
    pub async fn finish(mut self, cx: &mut ExecContext<'_>) -> Result<u64> {
        Box::pin(self.release_held(cx)).await?;
        self.place(cx).await?;
        self.write_out(cx).await?;
        if let Some(sorted) = &mut self.sorted {
            Box::pin(sorted.finish(&self.writer, cx)).await?;
        }
        if let Err(error) = cx.cancel.run(cx.txn.settle_laid()).await? {
            return Err(self.failed(error, cx));
        }
        Ok(self.written)
    }
}

/// Adds the line of the input to an error about its row.
pub(crate) fn at_line(mut error: SqlError, relation: &RelationDescriptor, line: Line) -> SqlError {
    if let Some(line) = line.filter(|_| error.kv().is_none()) {
        error.more.get_or_insert_default().context.get_or_insert(format!("COPY {}, line {line}", relation.name));
    }
    error
}

/// Entries in portions that fit a request.
fn portions(entries: Vec<(Bytes, Bytes)>) -> Vec<Vec<(Bytes, Bytes)>> {
    let (mut all, mut portion, mut bytes) = (Vec::new(), Vec::new(), 0);
    for entry in entries {
        let size = entry.0.len() + entry.1.len();
        if bytes + size > PORTION_BYTES && !portion.is_empty() {
            all.push(std::mem::take(&mut portion));
            bytes = 0;
        }
        bytes += size;
        portion.push(entry);
    }
    if !portion.is_empty() {
        all.push(portion);
    }
    all
}
