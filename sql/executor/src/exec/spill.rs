//! Rows on disk: what does not fit a query's memory, in unlinked temporary files.
//!
//! ```text
//!   file   = frame*
//!   frame  = u32 length ‖ rows of one batch in the spill codec
//! ```
//! Files have no name (they vanish with the process), are written once in order, and read back in order.

use std::io::{BufRead, BufReader, BufWriter, Read, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use meridian_storage::encryption::TemporaryFile;
use meridian_storage::engine::{Engine, StorageError};

use super::batch::{BATCH_BYTES, BATCH_ROWS, RowBatch};
use super::{cancel, value};
use crate::error::{Result, SqlError, SqlState};
use crate::types::Datum;

/// A limit for a [`SpillArea`] whose caller knows no better one. Sessions take `temp_file_limit`.
#[cfg(test)]
pub(crate) const DEFAULT_SPILL_BYTES: u64 = 16 * 1024 * 1024 * 1024;

/// Temporary files that all queries of this process have open, and may have: they count against its limit of open files.
static FILES_OPEN: AtomicUsize = AtomicUsize::new(0);
static FILES_MAX: AtomicUsize = AtomicUsize::new(4096);

/// Allows so many temporary files at a time, to all queries of this process together.
pub fn set_files_max(files: usize) {
    FILES_MAX.store(files, Ordering::Relaxed);
}

/// How many files one sort merges at a time, `most` at most: some queries at once must find room.
pub(crate) fn merge_fan_in(most: usize) -> usize {
    (FILES_MAX.load(Ordering::Relaxed) / 8).clamp(4, most)
}

/// One of these files, counted as long as it is open.
#[derive(Debug)]
struct Counted;

impl Counted {
    fn new() -> Result<Self> {
        let max = FILES_MAX.load(Ordering::Relaxed);
        match FILES_OPEN.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |open| (open < max).then_some(open + 1)) {
            Ok(_) => Ok(Counted),
            Err(_) => Err(SqlError::new(
                SqlState::INSUFFICIENT_RESOURCES,
                format!("queries have {max} temporary files open, which is all they may"),
            )
            .hint("Queries that have more work_mem need fewer; a higher limit of open files (LimitNOFILE) allows more.")),
        }
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        FILES_OPEN.fetch_sub(1, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
struct Usage {
    /// Bytes in files that are open.
    held: AtomicU64,
    /// Files created and bytes written, until statistics take them.
    files: AtomicU64,
    bytes: AtomicU64,
}

/// Where temporary files lie.
#[derive(Debug)]
struct Place {
    directory: PathBuf,
    /// The store on the same disk.
    store: OnceLock<Weak<dyn Engine>>,
}

/// Is told of a query's temporary files.
pub trait SpillObserver: std::fmt::Debug + Send + Sync {
    /// A file of this size is complete.
    fn file_written(&self, bytes: u64);
}

/// Where a query spills, and how much it may.
#[derive(Clone, Debug)]
pub struct SpillArea {
    place: Arc<Place>,
    used: Arc<Usage>,
    /// Bytes at most.
    pub limit: u64,
    /// Who is told of its files.
    pub observer: Option<Arc<dyn SpillObserver>>,
}

impl SpillArea {
    /// Spilling into `directory`, at most `limit` bytes.
    pub fn new(directory: impl Into<PathBuf>, limit: u64) -> Self {
        SpillArea {
            place: Arc::new(Place { directory: directory.into(), store: OnceLock::new() }),
            used: Arc::default(),
            observer: None,
            limit,
        }
    }

    /// Has this area and its copies fail with `53100` where `store` would refuse a write, so that they leave its disk's reserve free.
    pub fn keep_reserve_of(&self, store: &Arc<dyn Engine>) {
        let _ = self.place.store.set(Arc::downgrade(store));
    }

    /// The same directory and limit for another query.
    pub fn anew(&self) -> Self {
        SpillArea { used: Arc::default(), ..self.clone() }
    }

    /// Bytes that the query has written so far.
    pub(crate) fn written(&self) -> u64 {
        self.used.held.load(Ordering::Relaxed)
    }

    /// The files created and the bytes written since the last call.
    pub fn take_totals(&self) -> (u64, u64) {
        let take = |total: &AtomicU64| if total.load(Ordering::Relaxed) == 0 { 0 } else { total.swap(0, Ordering::Relaxed) };
        (take(&self.used.files), take(&self.used.bytes))
    }

    /// A new file for rows of `width` datums.
    pub(crate) fn create(&self, width: usize) -> Result<SpillWriter> {
        let counted = Counted::new()?;
        self.used.files.fetch_add(1, Ordering::Relaxed);
        let file = BufWriter::new(self.new_file()?);
        Ok(SpillWriter { area: self.clone(), file, counted, width, frame: Vec::new(), frame_rows: 0, rows: 0, bytes: 0 })
    }

    fn new_file(&self) -> Result<TemporaryFile> {
        tempfile::tempfile_in(&self.place.directory).and_then(TemporaryFile::new).map_err(io_error)
    }

    fn charge(&self, bytes: u64) -> Result<()> {
        self.used.bytes.fetch_add(bytes, Ordering::Relaxed);
        if self.used.held.fetch_add(bytes, Ordering::Relaxed) + bytes > self.limit {
            return Err(SqlError::new(
                SqlState::CONFIGURATION_LIMIT_EXCEEDED,
                format!("temporary file size exceeds temp_file_limit ({}kB)", self.limit / 1024),
            ));
        }
        match self.place.store.get().and_then(Weak::upgrade).map(|store| store.admit_proposal(bytes)) {
            Some(Err(StorageError::DiskFull(why))) => {
                Err(SqlError::new(SqlState::DISK_FULL, "could not write to a temporary file: the disk is nearly full").detail(why))
            }
            // Any other fault of the store is for its writers to report.
            _ => Ok(()),
        }
    }
}

fn io_error(error: std::io::Error) -> SqlError {
    let code = if error.kind() == std::io::ErrorKind::StorageFull { SqlState::DISK_FULL } else { SqlState::IO_ERROR };
    SqlError::new(code, format!("could not use a temporary file: {error}"))
}

/// A file being written.
#[derive(Debug)]
pub(crate) struct SpillWriter {
    area: SpillArea,
    file: BufWriter<TemporaryFile>,
    counted: Counted,
    width: usize,
    frame: Vec<u8>,
    frame_rows: usize,
    rows: u64,
    bytes: u64,
}

impl SpillWriter {
    /// Appends a row.
    pub fn push(&mut self, row: &[Datum]) -> Result<()> {
        self.push_with(|frame| value::encode_spill(row, frame))
    }
    /// Appends a row that `encode` writes.
    pub(crate) fn push_with(&mut self, encode: impl FnOnce(&mut Vec<u8>)) -> Result<()> {
        encode(&mut self.frame);
        self.frame_rows += 1;
        self.rows += 1;
        if self.frame_rows >= BATCH_ROWS || self.frame.len() >= BATCH_BYTES {
            self.flush_frame()?;
        }
        Ok(())
    }
    fn flush_frame(&mut self) -> Result<()> {
        if self.frame_rows == 0 {
            return Ok(());
        }
        cancel::check()?;
        let bytes = 8 + self.frame.len() as u64;
        self.area.charge(bytes)?;
        self.bytes += bytes;
        self.file.write_all(&(self.frame.len() as u32).to_le_bytes()).map_err(io_error)?;
        self.file.write_all(&(self.frame_rows as u32).to_le_bytes()).map_err(io_error)?;
        self.file.write_all(&self.frame).map_err(io_error)?;
        self.frame.clear();
        self.frame_rows = 0;
        Ok(())
    }
    /// Ends writing and reads from the start.
    pub fn finish(mut self) -> Result<SpillReader> {
        self.flush_frame()?;
        self.area.observer.iter().for_each(|observer| observer.file_written(self.bytes));
        let file = self.file.into_inner().map_err(|e| io_error(e.into_error()))?;
        Ok(SpillReader {
            area: self.area,
            file: BufReader::new(file),
            _counted: self.counted,
            width: self.width,
            left: self.bytes,
            bytes: self.bytes,
            rows: self.rows,
        })
    }
}

/// A file being read.
#[derive(Debug)]
pub(crate) struct SpillReader {
    area: SpillArea,
    file: BufReader<TemporaryFile>,
    _counted: Counted,
    width: usize,
    left: u64,
    bytes: u64,
    rows: u64,
}

impl SpillReader {
    /// The next batch.
    pub fn next(&mut self) -> Result<Option<RowBatch>> {
        let Some((frame, rows)) = self.next_frame()? else { return Ok(None) };
        let mut batch = RowBatch::with_capacity(self.width, rows);
        let mut input = frame.as_slice();
        for _ in 0..rows {
            value::decode_spill(&mut input, self.width, &mut batch.datums)?;
            batch.len += 1;
        }
        Ok(Some(batch))
    }
    /// The next rows as [`SpillWriter::push_with`] has written them, and their number.
    pub(super) fn next_frame(&mut self) -> Result<Option<(Vec<u8>, usize)>> {
        if self.left == 0 {
            return Ok(None);
        }
        cancel::check()?;
        let mut word = [0u8; 4];
        self.file.read_exact(&mut word).map_err(io_error)?;
        let length = u32::from_le_bytes(word) as usize;
        self.file.read_exact(&mut word).map_err(io_error)?;
        let rows = u32::from_le_bytes(word) as usize;
        let mut frame = vec![0; length];
        self.file.read_exact(&mut frame).map_err(io_error)?;
        self.left = self.left.saturating_sub(8 + length as u64);
        Ok(Some((frame, rows)))
    }
    /// Starts over.
    pub fn rewind(&mut self) -> Result<()> {
        self.file.consume(self.file.buffer().len());
        self.file.get_mut().rewind();
        self.left = self.bytes;
        Ok(())
    }
    /// Whether the file is no larger than one batch, which takes memory however it is read.
    pub(crate) fn is_one_batch(&self) -> bool {
        self.rows <= BATCH_ROWS as u64 && self.bytes <= BATCH_BYTES as u64
    }
    /// Rows in all.
    pub fn rows(&self) -> u64 {
        self.rows
    }
}

impl Drop for SpillReader {
    fn drop(&mut self) {
        self.area.used.held.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// A queue of rows that keeps what fits in memory and spills the rest: written once, then read (any number of times).
#[derive(Debug)]
pub struct RowStore {
    width: usize,
    memory: Vec<RowBatch>,
    reservation: super::memory::Reservation,
    overflow: Option<SpillWriter>,
    area: SpillArea,
    reader: Option<SpillReader>,
    position: usize,
    rows: u64,
}

impl RowStore {
    /// An empty store of rows of `width` datums.
    pub fn new(width: usize, memory: &super::memory::MemoryBudget, area: &SpillArea) -> Self {
        RowStore {
            width,
            memory: Vec::new(),
            reservation: memory.reservation(),
            overflow: None,
            area: area.clone(),
            reader: None,
            position: 0,
            rows: 0,
        }
    }
    /// Appends a batch.
    pub fn push(&mut self, batch: RowBatch) -> Result<()> {
        self.rows += batch.len as u64;
        if self.overflow.is_none() {
            if self.reservation.grow(batch.datums.iter().map(value::size).sum::<usize>() + 64) {
                self.memory.push(batch);
                return Ok(());
            }
            self.overflow = Some(self.area.create(self.width)?);
        }
        if let Some(writer) = &mut self.overflow {
            for row in batch.rows() {
                writer.push(row)?;
            }
        }
        Ok(())
    }
    /// Rows pushed.
    pub fn rows(&self) -> u64 {
        self.rows
    }
    /// Begins reading at the first row.
    pub fn rewind(&mut self) -> Result<()> {
        self.position = 0;
        if let Some(writer) = self.overflow.take() {
            self.reader = Some(writer.finish()?);
        }
        if let Some(reader) = &mut self.reader {
            reader.rewind()?;
        }
        Ok(())
    }
    /// The next batch, a copy: the rows stay for another reading.
    pub(crate) fn next(&mut self) -> Result<Option<RowBatch>> {
        if let Some(batch) = self.memory.get(self.position) {
            self.position += 1;
            return Ok(Some(batch.clone()));
        }
        match &mut self.reader {
            Some(reader) => reader.next(),
            None => Ok(None),
        }
    }
    /// The next batch, taken out.
    pub fn take_next(&mut self) -> Result<Option<RowBatch>> {
        if let Some(batch) = self.memory.get_mut(self.position) {
            self.position += 1;
            return Ok(Some(std::mem::take(batch)));
        }
        self.memory.clear();
        self.position = 0;
        self.reservation.release();
        match &mut self.reader {
            Some(reader) => reader.next(),
            None => Ok(None),
        }
    }
}

/// Batches by number, read in any order and any number of times: in memory while the query has some, then on disk.
#[derive(Debug)]
pub struct BatchLog {
    width: usize,
    slots: Vec<LogSlot>,
    file: Option<TemporaryFile>,
    counted: Option<Counted>,
    area: SpillArea,
    reservation: super::memory::Reservation,
}

#[derive(Debug)]
enum LogSlot {
    Memory(Arc<RowBatch>),
    Disk { offset: u64, bytes: usize, rows: usize },
}

impl BatchLog {
    /// An empty log of rows of `width` datums.
    pub fn new(width: usize, memory: &super::memory::MemoryBudget, area: &SpillArea) -> Self {
        BatchLog { width, slots: Vec::new(), file: None, counted: None, area: area.clone(), reservation: memory.reservation() }
    }
    /// Batches so far.
    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }
    /// Appends a batch.
    pub fn push(&mut self, batch: RowBatch) -> Result<()> {
        if self.file.is_none() {
            if self.reservation.grow(value::row_size(&batch.datums) + 64) {
                self.slots.push(LogSlot::Memory(Arc::new(batch)));
                return Ok(());
            }
            self.counted = Some(Counted::new()?);
            self.area.used.files.fetch_add(1, Ordering::Relaxed);
            self.file = Some(self.area.new_file()?);
        }
        let Some(file) = &mut self.file else { return Ok(()) };
        let mut bytes = Vec::new();
        for row in batch.rows() {
            value::encode_spill(row, &mut bytes);
        }
        self.area.charge(bytes.len() as u64)?;
        let offset = file.length();
        file.write_all(&bytes).map_err(io_error)?;
        self.slots.push(LogSlot::Disk { offset, bytes: bytes.len(), rows: batch.len });
        Ok(())
    }
    /// A batch by number.
    pub fn get(&self, index: usize) -> Result<Option<Arc<RowBatch>>> {
        match (self.slots.get(index), &self.file) {
            (Some(LogSlot::Memory(batch)), _) => Ok(Some(batch.clone())),
            (Some(LogSlot::Disk { offset, bytes, rows }), Some(file)) => {
                let mut buffer = vec![0; *bytes];
                file.read_exact_at(&mut buffer, *offset).map_err(io_error)?;
                let mut batch = RowBatch::with_capacity(self.width, *rows);
                let mut input = buffer.as_slice();
                for _ in 0..*rows {
                    value::decode_spill(&mut input, self.width, &mut batch.datums)?;
                    batch.len += 1;
                }
                Ok(Some(Arc::new(batch)))
            }
            _ => Ok(None),
        }
    }
}

impl Drop for BatchLog {
    fn drop(&mut self) {
        if let Some(file) = &self.file {
            self.area.used.held.fetch_sub(file.length(), Ordering::Relaxed);
        }
    }
}
