//! Finds the newest versions of many ascending keys. Where they lie close together, one scan costs far less than a point read for each.

use meridian_clock::Timestamp;
use meridian_storage::mvcc::{self, AttemptId, Direction};
use meridian_storage::{Key, Reader, Span, StorageError};

/// The scan may pass this many stored keys for each wanted one. Point reads find the rest.
const SCANNED_PER_KEY: usize = 4;

/// The newest version of a key, without its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::leaseholder) struct Stored {
    pub ts: Timestamp,
    pub writer: AttemptId,
    pub is_tombstone: bool,
}

impl From<mvcc::Version> for Stored {
    fn from(version: mvcc::Version) -> Self {
        Stored { ts: version.ts, writer: version.writer, is_tombstone: version.value.is_none() }
    }
}

/// The positions of the keys that have versions, ascending.
pub(in crate::leaseholder) fn stored_versions(reader: &dyn Reader, keys: &[&[u8]]) -> Result<Vec<(usize, Stored)>, StorageError> {
    let (Some(first), Some(last)) = (keys.first(), keys.last()) else { return Ok(Vec::new()) };
    let span = Span { start: Key::copy_from_slice(first), end: Span::point(Key::copy_from_slice(last)).end };
    let (mut found, mut next, mut steps_left) = (Vec::new(), 0, SCANNED_PER_KEY * keys.len());
    mvcc::scan(reader, &span, Timestamp::MAX, Direction::Forward, &mut |key, version| {
        while let Some(other) = keys.get(next).filter(|other| **other <= key) {
            let stored = Stored { ts: version.ts, writer: version.writer, is_tombstone: version.value.is_none() };
            found.extend((*other == key).then_some((next, stored)));
            next += 1;
        }
        steps_left -= 1;
        steps_left > 0
    })?;
    if steps_left == 0 {
        let rest = mvcc::get_many(reader, keys[next..].iter().copied(), Timestamp::MAX)?;
        found.extend((next..).zip(rest).filter_map(|(position, version)| Some((position, version?.into()))));
    }
    Ok(found)
}
