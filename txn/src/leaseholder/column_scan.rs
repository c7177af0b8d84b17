//! A scan whose program reads blocks of columns ([`super::cache::columns`]). Where there are no blocks yet, it makes them of rows. Where the cache
//! cannot serve or keep a block, the scan packs one of its own snapshot and drops it afterwards.
//!
//! The program gets the same rows in the same order either way, and its output is digested as it comes. So validation (C3), which reads rows, finds the
//! same. A gateway on this node takes the program's output as it is.

use bytes::Bytes;
use meridian_clock::Timestamp;
use meridian_clock::thresholds::REQUEST_VISITS;
use meridian_storage::mvcc::{self, Direction};
use meridian_storage::{Key, Span};
use tokio::time::Instant;

use super::Leaseholders;
use super::cache::columns::{Known, Packed, Piece};
use super::disk::paced::gives_up;
use super::range::RangeState;
use super::stretch::{PAGE_TIME_MAX, Stretch, TIMED_ROWS, hash_output, rest};
use crate::api::{KvError, Needs, Packer, Program};
use crate::digest::Hasher;
use crate::request::{RangeScan, storage_error};

/// Before any rows are packed, one in so many of a block's is read by itself: most scans that nobody knows anything of are short.
const SHORT: usize = 32;
/// Blocks of a scan are not kept if it had fewer than one in so many of a block's rows.
const KEPT: usize = 8;
/// Bytes of rows that a block is made of, about.
const BLOCK_BYTES: usize = 8 << 20;
/// Packing this many bytes counts as visiting one row.
const VISIT_BYTES: usize = 256;

/// What has come of a scan so far.
struct Progress<'s> {
    scan: &'s RangeScan,
    program: Box<dyn Program>,
    /// What comes out is taken as it is; bytes are only digested.
    hands_over: bool,
    out: Vec<(Key, Bytes)>,
    hasher: Hasher,
    newest: Timestamp,
    bytes: u64,
    /// Bytes of the rows that this page has packed. Rows that are handed over keep their blocks in memory, and no cache may have these.
    packed_bytes: u64,
    /// Rows looked at, and the work of blocks in rows.
    visits: usize,
    begun: Instant,
    /// The page has taken [`PAGE_TIME_MAX`]. Only set after rows were read, so every page advances.
    is_late: bool,
    /// Rows read and not packed before.
    rows: usize,
    /// There is room for all that the rows have.
    is_roomy: bool,
    /// What is read need not be little.
    is_long: bool,
    /// Stretches read as rows of which nothing was known.
    read: Vec<Span>,
    /// Blocks that were made under the number of a claim.
    packed: Vec<(u64, Vec<(Span, Packed)>)>,
}

impl Progress<'_> {
    /// Takes in what the program has put out since there were `before` rows of it.
    fn digest(&mut self, before: usize) {
        let new = &self.out[before..];
        self.bytes += match self.scan.recorded {
            true => hash_output(&mut self.hasher, new),
            false => new.iter().map(|(key, value)| (key.len() + value.len()) as u64).sum(),
        };
        if self.hands_over {
            self.out.truncate(before);
        }
    }

    fn hands_rows(&self) -> bool {
        self.program.handed_bytes() > 0
    }

    fn is_enough(&self) -> bool {
        let held = if self.hands_rows() { self.program.handed_bytes().max(self.packed_bytes) } else { 0 };
        self.bytes.max(held) >= self.scan.limit_bytes || self.visits >= REQUEST_VISITS.get() || self.is_late
    }

    fn check_time(&mut self) {
        self.is_late |= self.begun.elapsed() >= PAGE_TIME_MAX;
    }

    fn run_block(&mut self, packed: &Packed) -> Result<(), KvError> {
        let before = self.out.len();
        if let Some(program) = self.program.over_blocks() {
            self.visits += program.block(&packed.block, &mut self.out).map_err(KvError::Program)?;
        }
        self.newest = self.newest.max(packed.newest);
        self.digest(before);
        self.check_time();
        Ok(())
    }
}

impl Piece {
    /// The number under which the scan has claimed this piece, if nothing was known of it.
    pub(super) fn claim(&self) -> Option<u64> {
        if let Known::New(number) = self.known { Some(number) } else { None }
    }
}

fn given_up() -> KvError {
    KvError::Unavailable("an evaluation was given up half-way".into())
}

impl Leaseholders {
    /// Runs a program over the pieces of a scan that were planned under the same hold of the mutex in which the scan has raised the timestamp cache.
    pub(super) fn run_in_columns(
        &self,
        state: &RangeState,
        scan: &RangeScan,
        pieces: Vec<Piece>,
        at: Timestamp,
        mut program: Box<dyn Program>,
    ) -> Result<Stretch, KvError> {
        let hands_over = scan.takes_over && program.hand_over(scan.recorded);
        let claims: Vec<u64> = pieces.iter().filter_map(Piece::claim).collect();
        let mut progress = Progress {
            scan,
            program,
            hands_over,
            out: Vec::new(),
            hasher: Hasher::default(),
            newest: Timestamp::ZERO,
            bytes: 0,
            packed_bytes: 0,
            visits: 0,
            begun: Instant::now(),
            is_late: false,
            rows: 0,
            is_roomy: state.lock().cache.columns.is_roomy(),
            // What is read in a moment need not be kept, but the end of something long should be, too.
            is_long: claims.len() < pieces.len(),
            read: Vec::new(),
            packed: Vec::new(),
        };
        let outcome = self.run_pieces(state, &mut progress, pieces, at);
        // However it ends, nobody goes on with its claims.
        let keeps = progress.is_long || progress.rows >= self.block_rows() / KEPT;
        if !claims.is_empty() {
            let mut inner = state.lock();
            for (number, packed) in progress.packed.drain(..).filter(|_| keeps) {
                inner.cache.columns.keep_new(number, packed);
            }
            claims.into_iter().for_each(|number| inner.cache.columns.keep_new(number, Vec::new()));
        }
        let done = outcome?;
        let before = progress.out.len();
        progress.program.finish(&mut progress.out).map_err(KvError::Program)?;
        progress.digest(before);
        let handed = if hands_over { progress.program.handed() } else { None };
        let Progress { out, hasher, newest, visits, rows, is_long, read, .. } = progress;
        if (is_long || rows >= self.block_rows()) && !read.is_empty() {
            let mut inner = state.lock();
            read.into_iter().for_each(|span| inner.cache.columns.note(span));
        }
        let left = Span { start: done, end: scan.span.end.clone() };
        let resume = (!left.is_empty()).then_some(left);
        Ok(Stretch { rows: out, handed, digest: hasher.finish(), newest, resume, visits, dead: Vec::new() })
    }

    /// Answers up to where.
    fn run_pieces(&self, state: &RangeState, progress: &mut Progress<'_>, pieces: Vec<Piece>, at: Timestamp) -> Result<Key, KvError> {
        let mut done = progress.scan.span.end.clone();
        for Piece { span, known, packing: _packing } in pieces {
            done = match known {
                Known::New(number) => self.run_new(progress, span, number, at)?,
                Known::Rows => self.run_uncached(progress, &span, at)?,
                Known::Read(number, packed) => match self.packed(state, progress, &span, number, packed)?.filter(|p| p.newest <= at) {
                    Some(packed) => progress.run_block(&packed).map(|()| span.end)?,
                    None => self.run_uncached(progress, &span, at)?,
                },
            };
            if progress.is_enough() {
                break;
            }
            if gives_up() {
                return Err(given_up());
            }
        }
        Ok(done)
    }

    /// Runs over a piece of which nothing is known: over a few rows one by one, and over blocks of the rest. Answers up to where.
    fn run_new(&self, progress: &mut Progress<'_>, span: Span, number: u64, at: Timestamp) -> Result<Key, KvError> {
        let Span { mut start, end } = span;
        let short = self.block_rows() / SHORT;
        if !progress.is_long && short > 0 {
            start = self.run_rows(progress, &Span { start, end: end.clone() }, at, short, false)?;
        }
        let mut made = Vec::new();
        let outcome = self.run_packing(progress, Span { start, end }, at, &mut made);
        // If the scan is given up half-way, the next try finds these blocks.
        progress.packed.push((number, made));
        outcome
    }

    /// Runs over blocks that are made on the way. Answers up to where.
    fn run_packing(&self, progress: &mut Progress<'_>, span: Span, at: Timestamp, made: &mut Vec<(Span, Packed)>) -> Result<Key, KvError> {
        let Span { mut start, end } = span;
        while start < end && !progress.is_enough() {
            if gives_up() {
                return Err(given_up());
            }
            let left = Span { start: start.clone(), end: end.clone() };
            let packer = match progress.program.over_blocks().map(|program| program.needs(None)) {
                Some(Needs::Packing(packer)) => packer,
                Some(Needs::Nothing | Needs::Made(_)) | None => return self.run_rows(progress, &left, at, usize::MAX, true),
            };
            if self.has_intent(&left)? {
                return self.run_uncached(progress, &left, at);
            }
            let before = progress.visits;
            let Some((packed, next)) = self.pack(&left, Timestamp::MAX, packer, self.block_rows(), progress)? else {
                return self.run_rows(progress, &left, at, usize::MAX, true);
            };
            progress.rows += progress.visits - before;
            let piece = Span { start, end: next };
            made.push((piece.clone(), packed.clone()));
            if packed.newest <= at {
                progress.run_block(&packed)?;
                start = piece.end;
            } else {
                start = self.run_uncached(progress, &piece, at)?;
                if start < piece.end {
                    break;
                }
            }
        }
        Ok(start)
    }

    /// Runs over a few rows one by one, and then over blocks of the snapshot that the scan drops afterwards. Answers up to where.
    fn run_uncached(&self, progress: &mut Progress<'_>, span: &Span, at: Timestamp) -> Result<Key, KvError> {
        let mut left = Span { start: self.run_rows(progress, span, at, (self.block_rows() / SHORT).max(1), false)?, end: span.end.clone() };
        while !left.is_empty() && !progress.is_enough() {
            if gives_up() {
                return Err(given_up());
            }
            let packed = match progress.program.over_blocks().map(|program| program.needs(None)) {
                Some(Needs::Packing(packer)) => self.pack(&left, at, packer, self.block_rows(), progress)?,
                Some(Needs::Nothing | Needs::Made(_)) | None => None,
            };
            let Some((packed, next)) = packed else { return self.run_rows(progress, &left, at, usize::MAX, false) };
            progress.run_block(&packed)?;
            left.start = next;
        }
        Ok(left.start)
    }

    /// The cache keeps no block of such a span. Intents are read before versions (see `range`).
    fn has_intent(&self, span: &Span) -> Result<bool, KvError> {
        Ok(mvcc::first_intent(self.reader(), span).map_err(storage_error)?.is_some())
    }

    /// The block of a stretch that was read before, packed if need be. `None`: rows have to do.
    fn packed(
        &self,
        state: &RangeState,
        progress: &mut Progress<'_>,
        span: &Span,
        number: u64,
        packed: Option<Packed>,
    ) -> Result<Option<Packed>, KvError> {
        let Some(program) = progress.program.over_blocks() else { return Ok(None) };
        let made = match program.needs(packed.as_ref().map(|packed| &packed.block)) {
            Needs::Nothing => return Ok(packed),
            Needs::Made(block) => packed.map(|before| Packed { block, newest: before.newest }),
            Needs::Packing(_) if self.has_intent(span)? => None,
            Needs::Packing(packer) => self.pack(span, Timestamp::MAX, packer, usize::MAX, progress)?.map(|(packed, _)| packed),
        };
        if let Some(packed) = &made {
            state.lock().cache.columns.keep(&span.start, number, packed.clone());
        }
        Ok(made)
    }

    /// A block of at most so many rows as of `at`, and where it ends; `None` if a row fits no block. The cache keeps those of `Timestamp::MAX`.
    fn pack(
        &self,
        span: &Span,
        at: Timestamp,
        mut packer: Box<dyn Packer>,
        most: usize,
        progress: &mut Progress<'_>,
    ) -> Result<Option<(Packed, Key)>, KvError> {
        let (reader, mut fits, mut newest) = (self.reader(), true, Timestamp::ZERO);
        if progress.is_roomy && at == Timestamp::MAX {
            packer.keep_all();
        }
        // A block of a snapshot serves only this page, so it need not be larger.
        let is_for_page = at < Timestamp::MAX && progress.hands_rows();
        let bytes_max = if is_for_page { progress.scan.limit_bytes.clamp(1, BLOCK_BYTES as u64) as usize } else { BLOCK_BYTES };
        let (mut rows, mut bytes, mut end) = (0, 0, None);
        mvcc::scan(reader, span, at, Direction::Forward, &mut |key, version| {
            if rows == most || (most < usize::MAX && bytes >= bytes_max) {
                end = Some(Key::copy_from_slice(key));
                return false;
            }
            rows += 1;
            newest = newest.max(version.ts);
            bytes += version.value.map_or(0, |value| value.len());
            // A stretch that was read before is packed as a whole or not at all.
            fits = (most < usize::MAX || bytes <= 2 * BLOCK_BYTES) && version.value.is_none_or(|value| packer.row(key, value));
            fits
        })
        .map_err(storage_error)?;
        progress.visits += rows.max(bytes / VISIT_BYTES);
        progress.packed_bytes += if fits { bytes as u64 } else { 0 };
        let end = end.unwrap_or_else(|| span.end.clone());
        Ok(fits.then(|| (Packed { block: packer.finish(), newest }, end)))
    }

    /// Runs over a piece row by row, `most` of them. Answers up to where. `notes`: the next scan may pack what was read.
    fn run_rows(&self, progress: &mut Progress<'_>, span: &Span, at: Timestamp, most: usize, notes: bool) -> Result<Key, KvError> {
        let block_rows = self.block_rows();
        let Span { mut start, end } = span.clone();
        let (mut rows, mut stopped, mut failed) = (0, None, None);
        mvcc::scan(self.reader(), span, at, Direction::Forward, &mut |key, version| {
            progress.newest = progress.newest.max(version.ts);
            progress.visits += 1;
            rows += 1;
            if let Some(value) = version.value {
                let before = progress.out.len();
                if let Err(error) = progress.program.row(key, value, &mut progress.out) {
                    failed = Some(KvError::Program(error));
                    return false;
                }
                if progress.out.len() > before {
                    progress.digest(before);
                }
            }
            if rows % TIMED_ROWS == 0 {
                progress.check_time();
            }
            if rows == most || progress.is_enough() {
                stopped = rest(span, Direction::Forward, key).map(|left| left.start);
                return false;
            }
            if notes && rows % block_rows == 0 {
                let next = Span::point(Key::copy_from_slice(key)).end;
                progress.read.push(Span { start: std::mem::replace(&mut start, next.clone()), end: next });
            }
            true
        })
        .map_err(storage_error)?;
        if let Some(error) = failed {
            return Err(error);
        }
        progress.rows += rows;
        let done = stopped.unwrap_or(end);
        if notes {
            progress.read.push(Span { start, end: done.clone() });
        }
        Ok(done)
    }
}
