//! Bulk loading (COPY FROM, and INSERT of many rows): rows written in batches with the checks of INSERT and its foreign key notes.
//!
//! A load that fits one batch is written as an INSERT would: one batched locking read of its unique keys, then the buffer. A longer one is laid early
//! (`BulkWrites::write_intents`): its rows become index entries as they come, batch after batch goes out as intents that must be new, while the next one is parsed. So an
//! error may come a few batches after the row that is to blame; the entries of the last batches are kept to name it.
//!
//! A large load into new storage writes no intents (`ingest`).

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::thresholds::{BULK_LOAD_ROWS, INGEST_LOAD_BYTES};
use meridian_storage::Key;
use meridian_storage::row::{ColumnValue, references};
use meridian_txn::api::{KvError, LoadMethod, LoadSize, LoadTarget};

use super::context::{ExecContext, kv_error};
use super::dml::checks::check_views;
use super::dml::effects::{Change, Driver, RowRules};
use super::dml::entry_arena::EntryArena;
use super::dml::pipeline::LockedKeys;
use super::dml::sink::{EntryList, Sink};
use super::dml::writer::TableWriter;
use super::ingest::{SortedLoad, may_get_storage, request_storage, storage_of};
use super::large_values::with_values;
use super::{fk, value};
use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::large_values;
use crate::error::{Result, SqlError};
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
/// The lines of some rows, and their primary entries.
type SentRows = (Vec<Line>, Vec<(Key, Bytes)>);

/// Rows that are not written yet.
#[derive(Default)]
struct Rows {
    lines: Vec<Line>,
    rows: Vec<Vec<Datum>>,
    bytes: usize,
}

impl Rows {
    fn push(&mut self, line: Line, row: &mut Vec<Datum>) {
        self.bytes += value::row_size(row);
        self.lines.push(line);
        self.rows.push(std::mem::take(row));
    }

    fn is_full_batch(&self) -> bool {
        self.rows.len() >= BULK_LOAD_ROWS.get() || self.bytes >= BATCH_BYTES
    }

    fn size(&self) -> LoadSize {
        if self.bytes >= INGEST_LOAD_BYTES.get() { LoadSize::Large } else { LoadSize::Small }
    }
}

enum Method {
    /// The rows wait until it is known whether they are enough for files. `has_storage`: the table has new storage, or may get some.
    Undecided {
        has_storage: bool,
    },
    Buffer,
    Intents,
    Files(Box<SortedLoad>),
}

/// A load in progress. Rows given to [`BulkWriter::push`] are buffered; [`BulkWriter::finish`] writes the rest.
pub(crate) struct BulkWriter {
    writer: TableWriter,
    checks: Arc<RowChecks>,
    target: LoadTarget,
    method: Method,
    /// If the table has a region key: the rows whose parents have not been looked up yet.
    unplaced: Option<Rows>,
    /// Checked rows that wait for the method, or for the buffer.
    waiting: Rows,
    /// With the other methods: the lines of the present batch, and its entries by index.
    lines: Vec<Line>,
    entries: Vec<EntryList>,
    arena: EntryArena,
    recent: VecDeque<SentRows>,
    written: u64,
    /// Rows of COPY have lines. The source of an INSERT is still being read, and must not see what was written.
    copies: bool,
}

impl BulkWriter {
    /// For a table.
    pub fn new(relation: &Arc<RelationDescriptor>, checks: Arc<RowChecks>) -> Result<Self> {
        let writer = TableWriter::new(relation)?;
        Ok(BulkWriter {
            entries: (0..=writer.layouts.len()).map(|_| EntryList::default()).collect(),
            writer,
            checks,
            target: storage_of(relation)?,
            method: Method::Buffer,
            unplaced: relation.region_key().map(|_| Rows::default()),
            waiting: Rows::default(),
            lines: Vec::new(),
            arena: EntryArena::default(),
            recent: VecDeque::new(),
            written: 0,
            copies: false,
        })
    }

    /// Lets the load be ingested. Its statement must write the table nowhere else.
    pub(super) fn with_ingestion(self) -> Self {
        if self.writer.has_companions() { self } else { BulkWriter { method: Method::Undecided { has_storage: false }, ..self } }
    }

    fn rules(&self) -> RowRules<'_> {
        RowRules::new(&self.writer, &self.checks, Driver::Batches)
    }

    /// Adds a full row: all columns in descriptor order, defaults filled in. It may be left empty.
    pub async fn push(&mut self, line: Line, row: &mut Vec<Datum>, cx: &mut ExecContext<'_>) -> Result<()> {
        (self.written, self.copies) = (self.written + 1, line.is_some());
        let is_due = match &mut self.unplaced {
            Some(unplaced) => {
                unplaced.push(line, row);
                unplaced.is_full_batch()
            }
            None => self.add(line, row, cx).await?,
        };
        if is_due && let Err(error) = Box::pin(self.flush(cx)).await {
            return Err(Box::pin(self.with_row(error, cx)).await);
        }
        Ok(())
    }

    /// Checks and adds a row that has its region. `true`: a batch is full.
    async fn add(&mut self, line: Line, row: &mut Vec<Datum>, cx: &mut ExecContext<'_>) -> Result<bool> {
        self.rules().check(&mut Change::insert(row), cx).await?;
        check_views(&self.writer.relation, &self.checks, row, cx).await?;
        match self.method {
            Method::Intents | Method::Files(_) => return self.encode(line, row, cx).await,
            _ => self.waiting.push(line, row),
        }
        Ok(match self.method {
            Method::Undecided { has_storage } => self.waiting.size() == LoadSize::Large || !has_storage && self.waiting.is_full_batch(),
            _ => self.waiting.is_full_batch(),
        })
    }

    /// Adds the entries of a checked row to the batch. `true`: it is full.
    async fn encode(&mut self, line: Line, row: &mut [Datum], cx: &mut ExecContext<'_>) -> Result<bool> {
        let (rules, changes) = (RowRules::new(&self.writer, &self.checks, Driver::Batches), &mut [Change::insert(row)]);
        rules.compute(changes, Some(&mut self.arena), cx).await?;
        rules.apply(&mut changes[0], &mut Sink::Load(&mut self.entries), cx)?;
        self.lines.push(line);
        Ok(match &mut self.method {
            Method::Files(files) => files.push(line, &self.writer, &mut self.entries)? || self.lines.len() >= BULK_LOAD_ROWS.get(),
            _ => self.entries.iter().any(|list| list.bytes >= LAID_BYTES),
        })
    }

    /// Gives the rows that wait for it the regions of their parents, and adds them. `true`: a batch is full.
    async fn place(&mut self, cx: &mut ExecContext<'_>) -> Result<bool> {
        let Some(Rows { lines, mut rows, .. }) = self.unplaced.as_mut().map(std::mem::take) else { return Ok(true) };
        fk::region_key::place_new(&self.writer.relation, &mut rows, cx).await?;
        let mut is_full = false;
        for (line, mut row) in lines.into_iter().zip(rows) {
            is_full |= self.add(line, &mut row, cx).await.map_err(|error| at_line(error, &self.writer.relation, line))?;
        }
        Ok(is_full)
    }

    /// Writes a full batch of a load that goes on.
    async fn flush(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        if !self.place(cx).await? || self.waits_for_files(cx).await? {
            return Ok(());
        }
        self.choose_method(cx).await?;
        if matches!(self.method, Method::Buffer) && !self.waiting.is_full_batch() {
            return Ok(());
        }
        self.write(cx).await?;
        fk::check_parents_early(self.copies, cx).await?;
        // Files cannot be read until the load is complete.
        if matches!(self.method, Method::Files(_)) { Ok(()) } else { fk::regional::check_early(cx).await }
    }

    /// Whether the load may still be written as files, once it has more rows or the session has given its table new storage.
    async fn waits_for_files(&mut self, cx: &mut ExecContext<'_>) -> Result<bool> {
        let Method::Undecided { has_storage } = self.method else { return Ok(false) };
        let (relation, is_large) = (&self.writer.relation, self.waiting.size() == LoadSize::Large);
        let waits = match self.rules().load_method(&self.target, LoadSize::Large, cx) {
            LoadMethod::Files => !is_large,
            _ if is_large && (has_storage || may_get_storage(relation, cx).await?) => request_storage(relation, cx),
            _ => !is_large && may_get_storage(relation, cx).await?,
        };
        self.method = Method::Undecided { has_storage: waits };
        Ok(waits)
    }

    async fn choose_method(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        let size = match self.method {
            Method::Undecided { .. } => self.waiting.size(),
            Method::Buffer => LoadSize::Small,
            Method::Intents | Method::Files(_) => return Ok(()),
        };
        // The session may have given the table new storage.
        if let Some(present) = cx.catalog.relations.get(&self.writer.relation.id).filter(|_| size == LoadSize::Large)
            && present.partition.is_none()
            && storage_of(present)?.prefix != self.target.prefix
        {
            (self.writer, self.target) = (TableWriter::new(present)?, storage_of(present)?);
        }
        self.method = match self.rules().load_method(&self.target, size, cx) {
            LoadMethod::Files => Method::Files(Box::new(SortedLoad::begin(&self.writer, &self.target, cx).await?)),
            LoadMethod::Intents if self.waiting.is_full_batch() => Method::Intents,
            _ => Method::Buffer,
        };
        Ok(())
    }

    /// Writes the waiting rows and the present batch.
    async fn write(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        let Rows { lines, mut rows, .. } = std::mem::take(&mut self.waiting);
        if matches!(self.method, Method::Buffer) {
            for (lines, rows) in lines.chunks(BULK_LOAD_ROWS.get()).zip(rows.chunks_mut(BULK_LOAD_ROWS.get())) {
                self.write_to_buffer(lines, rows, cx).await?;
            }
            return Ok(());
        }
        self.writer.prepare(cx).await?;
        for (line, mut row) in lines.into_iter().zip(rows) {
            if self.encode(line, &mut row, cx).await.map_err(|error| at_line(error, &self.writer.relation, line))? {
                self.send(cx).await?;
            }
        }
        self.send(cx).await
    }

    async fn write_to_buffer(&self, lines: &[Line], rows: &mut [Vec<Datum>], cx: &mut ExecContext<'_>) -> Result<()> {
        cx.cancel.go_on().await?;
        let (rules, mut locked) = (self.rules(), LockedKeys::default());
        let mut changes: Vec<Change<'_>> = rows.iter_mut().map(|row| Change::insert(row)).collect();
        rules.compute(&mut changes, None, cx).await?;
        rules.lock(&mut changes, &mut locked, cx).await?;
        for (line, change) in lines.iter().zip(&mut changes) {
            rules.apply(change, &mut Sink::Buffer(&mut locked.known), cx).map_err(|error| at_line(error, &self.writer.relation, *line))?;
        }
        Ok(())
    }

    /// Sends the present batch, as files or as intents.
    async fn send(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        cx.cancel.go_on().await?;
        let lines = std::mem::take(&mut self.lines);
        if let Method::Files(files) = &mut self.method {
            return Box::pin(files.flush(&self.writer, cx)).await;
        }
        self.recent.truncate(RECENT_BATCHES - 1);
        self.recent.push_front((lines, self.entries[0].entries.clone()));
        for list in &mut self.entries {
            let mut entries = std::mem::take(list).entries;
            if !entries.is_sorted_by(|a, b| a.0 < b.0) {
                entries.sort_by(|a, b| a.0.cmp(&b.0));
                if let Some(twice) = entries.windows(2).find(|pair| pair[0].0 == pair[1].0) {
                    return Err(kv_error(KvError::KeyExists { key: twice[0].0.clone() }));
                }
            }
            for portion in portions(entries) {
                cx.cancel.run(cx.txn.bulk_writes().write_intents(portion)).await?.map_err(kv_error)?;
            }
        }
        Ok(())
    }

    /// Turns a duplicate key into `23505` about the last row that has it. Any step may wait for the portions that are on their way, and learn of one.
    async fn with_row(&self, error: SqlError, cx: &mut ExecContext<'_>) -> SqlError {
        let Some(KvError::KeyExists { key }) = error.kv() else { return error };
        let of_chunk = self.writer.relation.table().and_then(|table| large_values::parse_chunk_key(table, key));
        let key = of_chunk.map_or(key.clone(), |(row, ..)| row);
        for (lines, rows) in &self.recent {
            for (line, (primary, value)) in lines.iter().zip(rows).rev() {
                // A key that needs a large value is not found then, and the session names it without the line.
                let unknown = references(value).unwrap_or_default().into_iter().map(|(column, _)| (column, ColumnValue::Null));
                let Ok(row) = with_values(value, unknown).and_then(|value| self.writer.decode(primary, &value)) else { continue };
                let entries = self.rules().entries_of(&row, cx).await.unwrap_or_default();
                if let Some(entry) = entries.iter().find(|entry| entry.key == key) {
                    return at_line(self.writer.violation(entry, &row, cx), &self.writer.relation, *line);
                }
            }
        }
        kv_error(KvError::KeyExists { key })
    }

    /// Writes what is buffered, and waits for what is on its way. Answers the number of rows. Foreign keys are checked when the statement ends.
    pub async fn finish(mut self, cx: &mut ExecContext<'_>) -> Result<u64> {
        match Box::pin(self.write_rest(cx)).await {
            Ok(()) => Ok(self.written),
            Err(error) => Err(Box::pin(self.with_row(error, cx)).await),
        }
    }

    async fn write_rest(&mut self, cx: &mut ExecContext<'_>) -> Result<()> {
        self.place(cx).await?;
        self.choose_method(cx).await?;
        self.write(cx).await?;
        if let Method::Files(files) = &mut self.method {
            files.finish(&self.writer, cx).await?;
        }
        cx.cancel.run(cx.txn.bulk_writes().flush_intents()).await?.map_err(kv_error)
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
