//! The format of RocksDB's logs, read without RocksDB: the write-ahead log and the manifest share it.
//!
//! ```text
//!   file      block of 32 KiB, block, …, the last one short
//!   block     fragment, fragment, …, up to six zero bytes where no header fits any more
//!   fragment  masked CRC-32C of what follows the length (4) ‖ length (2) ‖ type (1) ‖ payload
//!   record    one FULL fragment, or FIRST MIDDLE … LAST
//! ```
//! RocksDB's own reader steps over a zeroed page without a word, and over anything else that is damaged with no more than a line in its log. This one reports
//! every byte that is not a record, and then goes on at the next block: what is still legible behind a damaged place tells how old the damage is.

use std::borrow::Cow;

pub(super) const BLOCK_BYTES: usize = 32 << 10;
const HEADER_BYTES: usize = 7;
/// Headers of recycled files also name their log. We do not recycle, but the type says how long the header is.
const RECYCLED_HEADER_BYTES: usize = 11;
/// Readers may skip types with this bit that they do not know.
const IGNORABLE: u8 = 1 << 7;

/// What stands at one place of a log.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Piece<'a> {
    /// A whole record, with its place in the file (padding before it included).
    Record { start: usize, end: usize, payload: Cow<'a, [u8]> },
    /// From here to the next legible record nothing can be read.
    Bad { start: usize, why: &'static str },
}

/// Reads a log from its first byte.
pub(super) fn pieces(file: &[u8]) -> Pieces<'_> {
    Pieces { file, at: 0, lost: false }
}

/// Reads a log from `at`, where a record has ended. `blocks` may begin at any block of the file, and places count from there.
pub(super) fn pieces_from(blocks: &[u8], at: usize) -> Pieces<'_> {
    Pieces { file: blocks, at: at.min(blocks.len()), lost: false }
}

pub(super) struct Pieces<'a> {
    file: &'a [u8],
    at: usize,
    /// Behind a damaged place: fragments whose record began in it are part of the damage.
    lost: bool,
}

enum Fragment<'a> {
    Full(&'a [u8]),
    First(&'a [u8]),
    Middle(&'a [u8]),
    Last(&'a [u8]),
    /// Something about the log itself.
    Aside,
    End,
}

impl<'a> Pieces<'a> {
    /// The fragment at `at`, which moves behind it.
    fn fragment(&mut self) -> Result<Fragment<'a>, &'static str> {
        let left = BLOCK_BYTES - self.at % BLOCK_BYTES;
        if left < HEADER_BYTES {
            self.at = (self.at + left).min(self.file.len());
        }
        let block_end = (self.at / BLOCK_BYTES + 1) * BLOCK_BYTES;
        let block = &self.file[self.at..block_end.min(self.file.len())];
        if block.is_empty() {
            return Ok(Fragment::End);
        }
        let Some((header, _)) = block.split_first_chunk::<HEADER_BYTES>() else { return Err("the file ends in a header") };
        let crc = u32::from_le_bytes([header[0], header[1], header[2], header[3]]);
        let (length, kind) = (usize::from(u16::from_le_bytes([header[4], header[5]])), header[6]);
        let from = if matches!(kind, 5..=8 | 11 | 131) { RECYCLED_HEADER_BYTES } else { HEADER_BYTES };
        if kind == 0 && length == 0 {
            return Err("zeroes where a record should be");
        }
        let Some(payload) = block.get(from..from + length) else {
            return Err(if block_end > self.file.len() { "the file ends in a record" } else { "a length that does not fit" });
        };
        if unmask(crc) != crc32c::crc32c(&block[6..from + length]) {
            return Err("a checksum does not hold");
        }
        self.at += from + length;
        match kind {
            1 | 5 => Ok(Fragment::Full(payload)),
            2 | 6 => Ok(Fragment::First(payload)),
            3 | 7 => Ok(Fragment::Middle(payload)),
            4 | 8 => Ok(Fragment::Last(payload)),
            9..=11 => Ok(Fragment::Aside),
            _ if kind & IGNORABLE != 0 => Ok(Fragment::Aside),
            _ => Err("a fragment of no known type"),
        }
    }

    /// Everything from `start` on is bad, at least up to the next block.
    fn bad(&mut self, start: usize, why: &'static str) -> Piece<'a> {
        self.at = ((self.at / BLOCK_BYTES + 1) * BLOCK_BYTES).min(self.file.len());
        self.lost = true;
        Piece::Bad { start, why }
    }
}

impl<'a> Iterator for Pieces<'a> {
    type Item = Piece<'a>;

    fn next(&mut self) -> Option<Piece<'a>> {
        let mut begun: Option<(usize, Vec<u8>)> = None;
        loop {
            let here = self.at;
            let start = begun.as_ref().map_or(here, |(start, _)| *start);
            match (self.fragment(), &mut begun) {
                (Err(why), _) => return Some(self.bad(start, why)),
                (Ok(Fragment::Aside), _) => {}
                (Ok(Fragment::End), None) => return None,
                (Ok(Fragment::End), Some(_)) => return Some(self.bad(start, "the file ends in a record")),
                (Ok(Fragment::Full(payload)), None) => {
                    self.lost = false;
                    return Some(Piece::Record { start: here, end: self.at, payload: payload.into() });
                }
                (Ok(Fragment::First(payload)), None) => {
                    self.lost = false;
                    begun = Some((here, payload.to_vec()));
                }
                (Ok(Fragment::Middle(payload)), Some((_, record))) => record.extend(payload),
                (Ok(Fragment::Last(payload)), Some((start, record))) => {
                    record.extend(payload);
                    return Some(Piece::Record { start: *start, end: self.at, payload: std::mem::take(record).into() });
                }
                (Ok(Fragment::Middle(_) | Fragment::Last(_)), None) if self.lost => {}
                (Ok(Fragment::Middle(_) | Fragment::Last(_)), None) => {
                    self.lost = true;
                    return Some(Piece::Bad { start: here, why: "a record without its beginning" });
                }
                (Ok(Fragment::Full(_) | Fragment::First(_)), Some(_)) => {
                    // What has just been read is a record of its own, and is read again.
                    self.at = here;
                    self.lost = true;
                    return Some(Piece::Bad { start, why: "a record without its end" });
                }
            }
        }
    }
}

/// Logs hold checksums of data that holds checksums; RocksDB masks them against that.
fn unmask(masked: u32) -> u32 {
    masked.wrapping_sub(0xa282_ead8).rotate_left(15)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Writes records as RocksDB does.
    pub(crate) fn write(records: &[Vec<u8>]) -> Vec<u8> {
        let mut file = Vec::new();
        for record in records {
            let (mut rest, mut first) = (record.as_slice(), true);
            loop {
                let left = BLOCK_BYTES - file.len() % BLOCK_BYTES;
                if left < HEADER_BYTES {
                    file.resize(file.len() + left, 0);
                    continue;
                }
                let (now, later) = rest.split_at(rest.len().min(left - HEADER_BYTES));
                let kind = match (first, later.is_empty()) {
                    (true, true) => 1,
                    (true, false) => 2,
                    (false, false) => 3,
                    (false, true) => 4,
                };
                let mut summed = vec![kind];
                summed.extend(now);
                file.extend(crc32c::crc32c(&summed).rotate_right(15).wrapping_add(0xa282_ead8).to_le_bytes());
                file.extend((now.len() as u16).to_le_bytes());
                file.extend(summed);
                (rest, first) = (later, false);
                if rest.is_empty() {
                    break;
                }
            }
        }
        file
    }

    fn records() -> Vec<Vec<u8>> {
        (0..60_usize).map(|n| vec![n as u8; [0, 13, 700, 32_761, 5000, 90_000][n % 6] + n]).collect()
    }

    fn legible(file: &[u8]) -> (Vec<Vec<u8>>, Vec<usize>) {
        let (mut good, mut bad) = (Vec::new(), Vec::new());
        for piece in pieces(file) {
            match piece {
                Piece::Record { payload, .. } => good.push(payload.into_owned()),
                Piece::Bad { start, .. } => bad.push(start),
            }
        }
        (good, bad)
    }

    #[test]
    fn what_was_written_is_read_and_every_damage_is_seen() {
        let (records, file) = (records(), write(&records()));
        assert_eq!(legible(&file), (records.clone(), vec![]));
        let mut ends = vec![0];
        ends.extend(pieces(&file).map(|piece| match piece {
            Piece::Record { end, .. } => end,
            Piece::Bad { .. } => unreachable!(),
        }));
        for at in (0..file.len()).step_by(9973) {
            let before = ends.iter().rposition(|end| *end <= at).unwrap();
            let mut flipped = file.clone();
            flipped[at] ^= 0x10;
            let (good, bad) = legible(&flipped);
            if bad.is_empty() {
                // The padding at the end of a block is nobody's.
                assert!(BLOCK_BYTES - at % BLOCK_BYTES < HEADER_BYTES && good == records, "a flip at {at} is not seen");
            } else {
                assert_eq!((bad[0], &good[..before]), (ends[before], &records[..before]), "flip at {at}");
                assert!(good.len() < records.len());
            }
            let mut zeroed = file.clone();
            let page = at / 4096 * 4096;
            let end = (page + 4096).min(file.len());
            zeroed[page..end].fill(0);
            assert!(!legible(&zeroed).1.is_empty(), "a zeroed page at {page} is not seen");
            let (good, bad) = legible(&file[..at]);
            assert_eq!(good[..], records[..before], "cut at {at}");
            assert!(bad.is_empty() || bad == [ends[before]], "cut at {at}");
        }
    }
}
