//! The records of one transaction as a byte string: its stored chunks, and the rest in memory. No I/O. `api::change_log` has the format.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;

use crate::api::ChangeChunk;
use crate::api::change_log::{NEW_HEADER, PieceId};

/// Consecutive records with the same placement.
#[derive(Debug)]
struct Run {
    start: u64,
    placement: Option<u64>,
    /// The row of the first one.
    row: Key,
}

#[derive(Debug, Default)]
pub(in crate::coordinator) struct ChangeRecords {
    pub chunks: Vec<ChangeChunk>,
    /// The length of `chunks`.
    stored: u64,
    unstored: BytesMut,
    /// They cover `unstored`.
    runs: VecDeque<Run>,
    /// The number and the offset of each header.
    headers: BTreeMap<Bytes, (u32, u64)>,
    /// The length at each savepoint. One that is missing is older than the first record.
    savepoints: BTreeMap<u64, u64>,
    next_piece: u32,
}

impl ChangeRecords {
    pub fn len(&self) -> u64 {
        self.stored + self.unstored.len() as u64
    }

    pub(crate) fn unstored_bytes(&self) -> usize {
        self.unstored.len()
    }

    /// The rows at which the unstored records with a placement would be stored.
    pub(crate) fn placed_rows(&self) -> impl Iterator<Item = &Key> {
        self.runs.iter().filter(|run| run.placement.is_some()).map(|run| &run.row)
    }

    /// Header and body must each be shorter than 4 GiB.
    pub fn push(&mut self, row: &Key, placement: Option<u64>, header: &Bytes, body: &[u8]) {
        let (start, next) = (self.len(), self.headers.len() as u32);
        if self.runs.back().is_none_or(|last| last.placement != placement) {
            self.runs.push_back(Run { start, placement, row: Key::copy_from_slice(row) });
        }
        let (number, _) = *self.headers.entry(header.clone()).or_insert((next, start));
        if number == next {
            put_frame(&mut self.unstored, NEW_HEADER, header);
        }
        put_frame(&mut self.unstored, number, body);
    }

    pub fn savepoint(&mut self, savepoint: u64) {
        self.savepoints.insert(savepoint, self.len());
    }

    pub fn release(&mut self, savepoint: u64) {
        self.savepoints.remove(&savepoint);
    }

    /// A chunk that becomes empty stays in the list, so that its pieces are removed with the others.
    pub fn rollback_to(&mut self, savepoint: u64) {
        let length = self.savepoints.get(&savepoint).copied().unwrap_or(0);
        self.savepoints.split_off(&(savepoint + 1));
        self.headers.retain(|_, (_, offset)| *offset < length);
        self.unstored.truncate(length.saturating_sub(self.stored) as usize);
        while self.runs.pop_back_if(|run| run.start >= length || self.unstored.is_empty()).is_some() {}
        for chunk in self.chunks.iter_mut().rev() {
            if self.stored <= length {
                break;
            }
            let excess = (self.stored - length).min(chunk.bytes());
            (chunk.length, self.stored) = (chunk.length - excess as u32, self.stored - excess);
        }
    }

    /// Makes a chunk of the unstored bytes in `part`. Records without a placement go to `anchor`, if there is one.
    pub fn pack(&mut self, part: std::ops::Range<usize>, attempt: AttemptId, anchor: Option<&Key>) -> (ChangeChunk, Vec<(PieceId, Bytes)>) {
        let mut by_placement = BTreeMap::<Option<u64>, (&Key, BytesMut)>::new();
        let start_of = |run: &Run| run.start.saturating_sub(self.stored) as usize;
        for (run, end) in self.runs.iter().zip(self.runs.iter().skip(1).map(start_of).chain([part.end])) {
            let shared = start_of(run).max(part.start)..end.min(part.end);
            if !shared.is_empty() {
                let key = anchor.filter(|_| run.placement.is_none()).unwrap_or(&run.row);
                let (_, piece) = by_placement.entry(run.placement).or_insert((key, BytesMut::new()));
                put_frame(piece, (shared.start - part.start) as u32, &self.unstored[shared]);
            }
        }
        let numbered = by_placement.into_values().zip(self.next_piece..);
        let pieces: Vec<_> = numbered.map(|((key, piece), number)| ((key.clone(), attempt, number), piece.freeze())).collect();
        self.next_piece += pieces.len() as u32;
        let stored_length = pieces.iter().map(|(_, piece)| piece.len() as u32).sum();
        (ChangeChunk { length: part.len() as u32, stored_length, pieces: pieces.iter().map(|(id, _)| id.clone()).collect() }, pieces)
    }

    /// Replaces the first unstored bytes by their chunk.
    pub fn advance(&mut self, chunk: ChangeChunk) {
        self.unstored.advance(chunk.length as usize);
        self.stored += chunk.bytes();
        self.chunks.push(chunk);
        while self.runs.get(1).is_some_and(|second| second.start <= self.stored) {
            self.runs.pop_front();
        }
        if self.unstored.is_empty() {
            (self.unstored, self.runs) = Default::default();
        }
    }
}

fn put_frame(out: &mut BytesMut, number: u32, bytes: &[u8]) {
    out.put_u32(number);
    out.put_u32(bytes.len() as u32);
    out.put_slice(bytes);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::api::RecordReader;
    use crate::api::change_log::unpack_piece;

    fn store(records: &mut ChangeRecords, bytes: usize, pieces: &mut BTreeMap<PieceId, Bytes>) {
        let (chunk, new) = records.pack(0..bytes.min(records.unstored_bytes()), AttemptId(1), None);
        records.advance(chunk);
        pieces.extend(new);
    }

    proptest! {
        #[test]
        fn records_survive_spills_and_savepoints_and_keep_their_placement(steps in prop::collection::vec((0..7u8, 0..60u8), 0..60)) {
            let (mut records, mut pieces, mut expected, mut savepoints) = (ChangeRecords::default(), BTreeMap::new(), vec![], vec![]);
            for (number, (step, n)) in (1..).zip(steps) {
                match step {
                    0 => store(&mut records, n.into(), &mut pieces),
                    1 => {
                        records.savepoint(number);
                        savepoints.push((number, expected.len()));
                    }
                    2 if !savepoints.is_empty() => {
                        savepoints.truncate(usize::from(n) % savepoints.len() + 1);
                        records.rollback_to(savepoints.last().unwrap().0);
                        expected.truncate(savepoints.last().unwrap().1);
                    }
                    _ => {
                        let (header, body) = (Bytes::from(vec![n % 4]), Bytes::from(vec![200 + step; n.into()]));
                        records.push(&vec![200 + step].into(), Some(step.into()), &header, &body);
                        expected.push((header, body));
                    }
                }
            }
            store(&mut records, usize::MAX, &mut pieces);
            let (mut reader, mut found) = (RecordReader::default(), vec![]);
            for chunk in &records.chunks {
                let mut bytes = vec![0; chunk.length as usize];
                for id in &chunk.pieces {
                    let mut alone = vec![0; bytes.len()];
                    [&mut alone, &mut bytes].into_iter().for_each(|target| unpack_piece(&pieces[id], target));
                    prop_assert!(alone.iter().all(|byte| !(200..210).contains(byte) || *byte == id.0[0]));
                }
                reader.push(&bytes);
                found.extend(std::iter::from_fn(|| reader.next_record().unwrap()).map(|(_, header, body)| (header, body)));
            }
            prop_assert_eq!(found, expected);
        }
    }
}
