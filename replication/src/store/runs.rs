//! Runs of puts, as a load and its resolution write them: keys are neighbours, and values begin alike (who wrote them, and when). Each put says only what
//! differs from the one before, which halves the log of a load, on every node and on the way there.
//!
//! ```text
//!   run   := count ‖ bytes of all keys and values ‖ put*        numbers are LEB128
//!   put   := shared ‖ len rest-of-key ‖ shared ‖ len rest-of-value
//! ```
//! A value begins with its checksum, which it shares with nobody: what is shared stands behind that.

use bytes::{Buf as _, BufMut, Bytes, BytesMut};
use meridian_storage::StorageError;

use super::codec::{corrupt, put_bytes, put_number, take_number};

/// At least this many puts in a row are written as a run.
pub(super) const RUN_MIN: usize = 16;
/// Bytes at the beginning of a value that are its own.
const OWN: usize = 4;
/// At most this many bytes are shared, so that nothing decodes to many times its length.
const SHARED_MAX: usize = 64;

pub(super) fn put_run<'a>(out: &mut BytesMut, puts: impl ExactSizeIterator<Item = (&'a [u8], &'a [u8])> + Clone) {
    put_number(out, puts.len() as u64);
    put_number(out, puts.clone().map(|(key, value)| key.len() + value.len()).sum::<usize>() as u64);
    let (mut last_key, mut last_value): (&[u8], &[u8]) = (&[], &[]);
    for (key, value) in puts {
        let shared = common(last_key, key);
        put_number(out, shared as u64);
        put_bytes(out, &key[shared..]);
        let (own, body) = value.split_at(value.len().min(OWN));
        let shared = common(last_value.get(OWN..).unwrap_or_default(), body);
        put_number(out, shared as u64);
        put_number(out, (value.len() - shared) as u64);
        out.put_slice(own);
        out.put_slice(&body[shared..]);
        (last_key, last_value) = (key, value);
    }
}

/// Gives each put of a run to `take`; all of them share one piece of memory.
pub(super) fn take_run(input: &mut Bytes, mut take: impl FnMut(Bytes, Bytes)) -> Result<(), StorageError> {
    let (count, size) = (take_number(input)?, take_number(input)?);
    // Every put takes four bytes at least, and shares twice.
    if count > input.len() as u64 / 4 || size > (input.len() * (1 + SHARED_MAX / 2)) as u64 {
        return Err(corrupt("command: a run longer than its bytes"));
    }
    let (mut out, mut ends) = (Vec::with_capacity(size as usize), Vec::with_capacity(count as usize));
    let (mut last_key, mut last_value) = (0..0, 0..0);
    let unread = &mut &input[..];
    for _ in 0..count {
        let start = out.len();
        let (shared, rest) = take_part(unread)?;
        if shared > last_key.len().min(SHARED_MAX) {
            return Err(corrupt("command: a run shares what is not there"));
        }
        out.extend_from_within(last_key.start..last_key.start + shared);
        out.extend_from_slice(rest);
        let key_end = out.len();
        let (shared, rest) = take_part(unread)?;
        let (own, rest) = rest.split_at(rest.len().min(OWN));
        if shared > 0 && (own.len() < OWN || shared > last_value.len().saturating_sub(OWN).min(SHARED_MAX)) {
            return Err(corrupt("command: a run shares what is not there"));
        }
        out.extend_from_slice(own);
        if shared > 0 {
            out.extend_from_within(last_value.start + OWN..last_value.start + OWN + shared);
        }
        out.extend_from_slice(rest);
        (last_key, last_value) = (start..key_end, key_end..out.len());
        ends.push((key_end, out.len()));
    }
    input.advance(input.len() - unread.len());
    let (bytes, mut start) = (Bytes::from(out), 0);
    for (key_end, end) in ends {
        take(bytes.slice(start..key_end), bytes.slice(key_end..end));
        start = end;
    }
    Ok(())
}

/// The bytes that a key or a value shares, and its rest.
fn take_part<'a>(input: &mut &'a [u8]) -> Result<(usize, &'a [u8]), StorageError> {
    let (shared, length) = (take_number(input)? as usize, take_number(input)? as usize);
    Ok((shared, input.split_off(..length).ok_or_else(|| corrupt("command: cut short"))?))
}

/// Length of what both begin with, as far as it is shared.
fn common(a: &[u8], b: &[u8]) -> usize {
    let (a, b, mut at) = (&a[..a.len().min(SHARED_MAX)], &b[..b.len().min(SHARED_MAX)], 0);
    for (a, b) in a.chunks_exact(8).zip(b.chunks_exact(8)) {
        if a != b {
            break;
        }
        at += 8;
    }
    at + a[at..].iter().zip(&b[at..]).take_while(|(a, b)| a == b).count()
}
