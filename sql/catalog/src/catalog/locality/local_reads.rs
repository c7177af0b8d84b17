//! The database setting `local_reads`. Every span configuration of the database's tables carries it.

pub use meridian_txn::api::span_config::LocalReads;

use crate::error::{Result, SqlError, SqlState};

/// The setting's name.
pub const SETTING: &str = "local_reads";

const MODES: [LocalReads; 4] = [LocalReads::Off, LocalReads::On, LocalReads::Auto, LocalReads::Regional];

/// The name of a mode in SQL.
pub fn name_of(mode: LocalReads) -> &'static str {
    match mode {
        LocalReads::Off => "off",
        LocalReads::On => "on",
        LocalReads::Auto => "auto",
        LocalReads::Regional => "regional",
    }
}

/// The mode of this name, in any case.
///
/// # Errors
/// `22023`
pub fn parse(name: &str) -> Result<LocalReads> {
    MODES.into_iter().find(|mode| name_of(*mode).eq_ignore_ascii_case(name)).ok_or_else(|| {
        SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid value for parameter \"{SETTING}\": \"{name}\""))
            .hint(format!("Available values: {}.", MODES.map(name_of).join(", ")))
    })
}
