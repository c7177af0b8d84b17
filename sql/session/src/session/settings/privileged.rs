//! Values of settings that only a superuser may choose.

use crate::error::Result;
use crate::rights::check::refused;

/// `42501` if another role asks for the replica role, under which foreign keys and triggers are off, or sets `event_triggers`.
pub fn must_be_allowed(name: &str, value: &str, is_superuser: bool) -> Result<()> {
    if !is_superuser && name.eq_ignore_ascii_case("event_triggers") {
        return Err(refused("permission denied to set parameter \"event_triggers\""));
    }
    if is_superuser || !name.eq_ignore_ascii_case("session_replication_role") || !value.trim().eq_ignore_ascii_case("replica") {
        return Ok(());
    }
    Err(refused("permission denied to set parameter \"session_replication_role\""))
}
