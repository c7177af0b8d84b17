//! Values of settings that only a superuser may choose.

use crate::error::Result;
use crate::rights::check::refused;

/// `42501` if another role asks for the replica role, under which foreign keys and triggers are off, or sets `event_triggers` or a setting of pg_cron.
pub fn must_be_allowed(name: &str, value: &str, is_superuser: bool) -> Result<()> {
    let is_privileged = |name: &&str| *name == "event_triggers" || name.starts_with("cron.");
    if let Some(name) = super::definition(name).map(|setting| setting.name).filter(is_privileged).filter(|_| !is_superuser) {
        return Err(refused(format!("permission denied to set parameter \"{name}\"")));
    }
    if is_superuser || !name.eq_ignore_ascii_case("session_replication_role") || !value.trim().eq_ignore_ascii_case("replica") {
        return Ok(());
    }
    Err(refused("permission denied to set parameter \"session_replication_role\""))
}
