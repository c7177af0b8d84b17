//! The values that both the definition of a subscription and the replication protocol have.

use std::fmt;
use std::str::FromStr;

use crate::error::{Result, SqlError, SqlState};

/// The subscriptions of a cluster: `max_logical_replication_workers`.
pub const SUBSCRIPTIONS_MAX: usize = 32;

/// A position in a stream of changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lsn(pub u64);

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 as u32)
    }
}

impl FromStr for Lsn {
    type Err = SqlError;

    fn from_str(text: &str) -> Result<Self> {
        let half = |digits: &str| u32::from_str_radix(digits, 16).ok().map(u64::from);
        let found = text.split_once('/').and_then(|(high, low)| Some(Lsn(half(high)? << 32 | half(low)?)));
        found.ok_or_else(|| {
            SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("invalid input syntax for type pg_lsn: \"{text}\""))
        })
    }
}

/// `42602` unless PostgreSQL allows the name.
pub fn check_slot_name(name: &str) -> Result<()> {
    if (1..64).contains(&name.len()) && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_')) {
        return Ok(());
    }
    let hint = "Replication slot names may only contain up to 63 lower case letters, numbers, and the underscore character.";
    Err(SqlError::new(SqlState::INVALID_NAME, format!("replication slot name \"{name}\" is invalid")).hint(hint))
}
