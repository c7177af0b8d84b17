//! Timestamps of the store as PostgreSQL counts time.

use meridian_clock::Timestamp;
use meridian_txn::Kv;

/// 2000-01-01 UTC, in microseconds since 1970.
const POSTGRES_EPOCH_MICROS: i64 = 946_684_800_000_000;

/// Microseconds since 2000-01-01 UTC.
pub fn postgres_micros(at: Timestamp) -> i64 {
    (at.unix_nanos() / 1000) as i64 - POSTGRES_EPOCH_MICROS
}

/// The wall clock of a node, in [`postgres_micros`].
pub fn kv_micros(kv: &Kv) -> i64 {
    postgres_micros(kv.wall())
}
