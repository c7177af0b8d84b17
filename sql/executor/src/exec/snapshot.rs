//! Snapshots that one session exports and others import, as `pg_dump --jobs` does.
//!
//! A snapshot is a timestamp, so its name says all of it, and sessions of any node can import it. The session that exported it keeps its transaction open, and with it the versions
//! that the snapshot shows.

use meridian_clock::Timestamp;

/// How PostgreSQL's names of snapshots look: two numbers of 32 bits, and a count.
pub fn name(of: Timestamp) -> String {
    let raw = of.as_raw();
    format!("{:08X}-{:08X}-1", raw >> 32, raw & u64::from(u32::MAX))
}

/// The snapshot of this name. `None`: [`name`] gives no such one.
pub fn named(text: &str) -> Option<Timestamp> {
    let (high, low) = text.strip_suffix("-1")?.split_once('-')?;
    let part = |digits: &str| u32::from_str_radix(digits, 16).ok().map(u64::from);
    let found = Timestamp::from_raw((part(high)? << 32) | part(low)?);
    (name(found) == text).then_some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_they_are_given() {
        let at = Timestamp::from_raw(0x0123_4567_89AB_CDEF);
        assert_eq!(name(at), "01234567-89ABCDEF-1");
        assert_eq!(named("01234567-89ABCDEF-1"), Some(at));
        for wrong in ["", "1-1", "01234567-89ABCDEF-2", "01234567-89abcdef-1", "+1234567-89ABCDEF-1", "00000003-0000001B"] {
            assert_eq!(named(wrong), None, "{wrong}");
        }
    }
}
