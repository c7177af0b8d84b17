//! Instants in file names and messages.

use std::fmt;
use std::time::Duration;

use meridian_clock::Timestamp;
use meridian_txn::Kv;
use serde::{Deserialize, Serialize};

const NANOS_PER_MILLI: u64 = 1_000_000;

/// Milliseconds since 1970. Layers begin and end at whole milliseconds, so a time that is printed can be given to `--at`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Millis(pub u64);

impl Millis {
    /// The last whole millisecond at or before `at`.
    pub fn before(at: Timestamp) -> Self {
        Millis(at.unix_nanos() / NANOS_PER_MILLI)
    }

    /// An instant above every commit that has been answered. Waits until it can be read.
    pub async fn present(kv: &Kv) -> Self {
        let next = Millis(Millis::before(kv.now()).0 + 1);
        while kv.now() < next.timestamp() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        next
    }

    pub fn timestamp(self) -> Timestamp {
        Timestamp::from_unix_nanos(self.0.saturating_mul(NANOS_PER_MILLI))
    }
}

impl fmt::Display for Millis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_nanos(i128::from(self.0) * i128::from(NANOS_PER_MILLI)))
    }
}

/// A time as `--at` takes it, to the nearest microsecond.
pub(super) fn format_time(at: Timestamp) -> String {
    format_nanos(i128::from((at.unix_nanos() + 500) / 1000 * 1000))
}

fn format_nanos(unix_nanos: i128) -> String {
    let digits = if unix_nanos % i128::from(NANOS_PER_MILLI) == 0 { 3 } else { 6 };
    jiff::Timestamp::from_nanosecond(unix_nanos).map_or_else(|_| format!("{unix_nanos} ns after 1970"), |time| format!("{time:.digits$}"))
}
