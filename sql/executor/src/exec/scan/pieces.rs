//! A long scan in pieces, of which several are read at the same time; rows come in order all the same.
//!
//! ```text
//!   read A1 │ rest of A │ read B1 │ rest of B │ C │ D …        what is read goes out from the front;
//!                  └────── read next, together ──────┘          where the front is not, the next few are read
//! ```
//! What lies behind a rest waits in memory: columns that belong to the leaseholder's blocks, for the most part.

use std::collections::VecDeque;

use meridian_clock::thresholds::{GROUPED_PIECE_ROWS, SCAN_PIECE_ROWS};
use meridian_storage::key::Span;
use meridian_txn::api::{Page, Scan};

use super::ranges::Stretch;
use super::spread::PARTS_AT_ONCE;
use crate::error::Result;
use crate::exec::columns::Batch;
use crate::exec::context::ExecContext;
use crate::exec::{program, value};

/// Memory of rows that wait, from which on only the front is read.
const WAITING_BYTES: usize = 64 << 20;
/// What the pages of one round hold together, about, and what one of them does at most.
const ROUND_BYTES: u64 = 8 << 20;
const PAGE_BYTES: u64 = 1 << 20;

enum Piece {
    Left(Span),
    Read(VecDeque<Batch>),
}

impl Piece {
    fn bytes(&self) -> usize {
        let of = |batch: &Batch| match batch {
            Batch::Rows(rows) => value::row_size(&rows.datums),
            Batch::Columns(columns) => columns.size(),
        };
        match self {
            Piece::Left(_) => 0,
            Piece::Read(batches) => batches.iter().map(of).sum(),
        }
    }
}

/// See above.
pub(crate) struct Pieces {
    tasks: usize,
    queue: VecDeque<Piece>,
}

impl Pieces {
    /// Cuts a span of a table with `rows` rows, which may be grouped where they are read. `None`: the span is to be read in one piece.
    pub fn new(span: &Span, rows: u64, are_grouped: bool, cx: &ExecContext<'_>) -> Option<Pieces> {
        let tasks = cx.txn.topology().scan_tasks();
        if tasks < 2 {
            return None;
        }
        let pieces = rows.div_ceil(if are_grouped { GROUPED_PIECE_ROWS.get() } else { SCAN_PIECE_ROWS.get() }).min(256) as usize;
        // So that none of the tasks is idle at the end.
        let pieces = pieces.next_multiple_of(tasks);
        let queue: VecDeque<Piece> = cx.txn.topology().scan_pieces(span, pieces).into_iter().map(Piece::Left).collect();
        (queue.len() > 1).then_some(Pieces { tasks, queue })
    }

    /// Stretches of which other nodes lead some, each within one range.
    pub fn of_ranges(stretches: &[Stretch]) -> Pieces {
        Pieces { tasks: PARTS_AT_ONCE, queue: stretches.iter().map(|stretch| Piece::Left(stretch.clone().into_span())).collect() }
    }

    /// The buckets of a co-located index. `None`: they are to be read one by one.
    pub(crate) fn of_buckets(stretches: &[Stretch], cx: &ExecContext<'_>) -> Option<Pieces> {
        let tasks = cx.txn.topology().scan_tasks();
        (tasks > 1).then(|| Pieces { tasks, ..Pieces::of_ranges(stretches) })
    }

    /// Whether all is read and gone.
    pub fn is_over(&self) -> bool {
        self.queue.is_empty()
    }

    /// The next rows; `None` at the end. `like`: what to ask for any span; `width`: datums of a row.
    pub async fn next(&mut self, like: &Scan, width: usize, cx: &mut ExecContext<'_>) -> Result<Option<Batch>> {
        while let Some(front) = self.queue.front_mut() {
            if let Piece::Read(batches) = front {
                if let Some(batch) = batches.pop_front() {
                    return Ok(Some(batch));
                }
                self.queue.pop_front();
                continue;
            }
            self.read(like, width, cx).await?;
        }
        Ok(None)
    }

    /// Reads the next page of the next few pieces.
    async fn read(&mut self, like: &Scan, width: usize, cx: &mut ExecContext<'_>) -> Result<()> {
        cx.cancel.go_on().await?;
        let tasks = if self.queue.iter().map(Piece::bytes).sum::<usize>() > WAITING_BYTES { 1 } else { self.tasks };
        let (mut places, mut scans) = (Vec::new(), Vec::new());
        for (at, piece) in self.queue.iter().enumerate() {
            if let Piece::Left(span) = piece
                && scans.len() < tasks
            {
                places.push(at);
                scans.push(Scan { span: span.clone(), ..like.clone() });
            }
        }
        let limit_bytes = (ROUND_BYTES / scans.len().max(1) as u64).min(PAGE_BYTES);
        scans.iter_mut().for_each(|scan| scan.limit_bytes = limit_bytes);
        let pages = cx.scan_many(scans).await?;
        // From behind, so that places stay what they are.
        for (at, Page { rows, resume, handed }) in places.into_iter().zip(pages).rev() {
            let mut batches = VecDeque::new();
            if !rows.is_empty() {
                batches.push_back(Batch::Rows(program::decoded(&rows, width)?));
            }
            if let Some(handed) = handed {
                batches.extend(program::taken(handed)?);
            }
            self.queue[at] = Piece::Read(batches);
            if let Some(resume) = resume {
                self.queue.insert(at + 1, Piece::Left(resume));
            }
        }
        Ok(())
    }
}
