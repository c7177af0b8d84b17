//! Released metric names that break Prometheus' conventions, and their successors.
//!
//! `NodeStatus::metrics` reports these metrics under their released names, whose values are integers. The page shows both names.

/// Whether `/metrics` shows the deprecated names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeprecatedNames {
    Include,
    Omit,
}

impl DeprecatedNames {
    /// Reads the parameter `deprecated` of a query string. Other parameters are ignored.
    pub(super) fn from_query(query: &str) -> Result<Self, &'static str> {
        match query.split('&').find_map(|parameter| parameter.strip_prefix("deprecated=")) {
            None | Some("true") => Ok(DeprecatedNames::Include),
            Some("false") => Ok(DeprecatedNames::Omit),
            Some(_) => Err("the parameter \"deprecated\" must be true or false\n"),
        }
    }
}

const MICROS_PER_SECOND: f64 = 1e6;

/// The deprecated name, its successor, and how many old units make a new one.
const RENAMED: [(&str, &str, f64); 20] = [
    ("clock_ahead_micros", "clock_ahead_seconds", MICROS_PER_SECOND),
    ("clock_behind_micros", "clock_behind_seconds", MICROS_PER_SECOND),
    ("clock_error_micros", "clock_error_seconds", MICROS_PER_SECOND),
    ("storage_background_errors", "storage_background_errors_total", 1.0),
    ("storage_block_cache_hits", "storage_block_cache_hits_total", 1.0),
    ("storage_block_cache_misses", "storage_block_cache_misses_total", 1.0),
    ("storage_bytes_appended", "storage_appended_bytes_total", 1.0),
    ("storage_bytes_applied", "storage_applied_bytes_total", 1.0),
    ("storage_compaction_bytes_written", "storage_compaction_written_bytes_total", 1.0),
    ("storage_filter_skips", "storage_filter_skips_total", 1.0),
    ("storage_flush_bytes_written", "storage_flush_written_bytes_total", 1.0),
    ("storage_flushes", "storage_flushes_total", 1.0),
    ("storage_scrub_rounds", "storage_scrub_rounds_total", 1.0),
    ("storage_scrubbed_bytes", "storage_scrubbed_bytes_total", 1.0),
    ("storage_syncs", "storage_syncs_total", 1.0),
    ("storage_wal_bytes_written", "storage_wal_written_bytes_total", 1.0),
    ("storage_write_stall_micros", "storage_write_stall_seconds_total", MICROS_PER_SECOND),
    ("storage_writes_refused", "storage_writes_refused_total", 1.0),
    ("txn_reply_wait_microseconds_total", "txn_reply_wait_seconds_total", MICROS_PER_SECOND),
    ("txn_validation_microseconds_total", "txn_validation_seconds_total", MICROS_PER_SECOND),
];

/// The successor of a deprecated metric.
pub(super) struct Renamed {
    pub name: String,
    pub counter: bool,
    /// The old value divided by this is the new one.
    pub divisor: f64,
}

/// The successor of the metric with this full name, if it is deprecated.
pub(super) fn find(name: &str) -> Option<Renamed> {
    let name = name.strip_prefix("meridian_")?;
    let (_, new, divisor) = RENAMED.iter().find(|(old, ..)| *old == name)?;
    Some(Renamed { name: format!("meridian_{new}"), counter: new.ends_with("_total"), divisor: *divisor })
}
