//! Snapshots that one session exports and others import, as `pg_dump --jobs` does.
//!
//! A name has the snapshot's timestamp, so sessions of any node can import it, and a random token, so that no role can guess it. The session that
//! exported it keeps its transaction open, and with it the versions that the snapshot shows.

use meridian_clock::{Rng, Timestamp};
use meridian_storage::Version;
use rand::Rng as _;

/// A new name for a snapshot. Older releases read only the token 1.
pub fn new_name(of: Timestamp, version: Version, rng: &mut Rng) -> String {
    name(of, if version >= Version::SNAPSHOT_TOKENS { rng.random() } else { 1 })
}

/// Like PostgreSQL's names of snapshots, it has three numbers.
fn name(of: Timestamp, token: u64) -> String {
    let raw = of.as_raw();
    format!("{:08X}-{:08X}-{token:X}", raw >> 32, raw & u64::from(u32::MAX))
}

/// The timestamp of the snapshot with this name. `None`: it is not such a name.
pub fn named(text: &str) -> Option<Timestamp> {
    let (time, token) = text.rsplit_once('-')?;
    let (high, low) = time.split_once('-')?;
    let part = |digits: &str| u32::from_str_radix(digits, 16).ok().map(u64::from);
    let found = Timestamp::from_raw((part(high)? << 32) | part(low)?);
    (name(found, u64::from_str_radix(token, 16).ok()?) == text).then_some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_they_are_given() {
        let at = Timestamp::from_raw(0x0123_4567_89AB_CDEF);
        assert_eq!(name(at, 1), "01234567-89ABCDEF-1");
        assert_eq!(named(&name(at, u64::MAX)), Some(at));
        assert_eq!(named("01234567-89ABCDEF-1"), Some(at));
        for wrong in ["", "1-1", "01234567-89ABCDEF-x", "01234567-89abcdef-1", "+1234567-89ABCDEF-1", "00000003-0000001B"] {
            assert_eq!(named(wrong), None, "{wrong}");
        }
    }
}
