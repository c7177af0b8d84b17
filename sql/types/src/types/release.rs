//! The release of PostgreSQL that a session is told it talks to (`postgresql_version`).
//!
//! The SQL of all releases is accepted at every one. The release decides only where they contradict each other: the shape of the catalogs, messages, a few
//! defaults of schema changes, and whether input such as `'0x1F'::int` is refused. The result of an immutable function never depends on it.

use super::context::SessionView;
use super::own;

/// The setting that chooses the release.
pub const RELEASE_SETTING: &str = "postgresql_version";

/// A major release of PostgreSQL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    /// The default.
    #[default]
    Pg15,
    /// PostgreSQL 18.
    Pg18,
}

impl Release {
    /// The release for a value of [`RELEASE_SETTING`].
    pub fn of_setting(value: Option<&str>) -> Release {
        if value == Some("18") { Release::Pg18 } else { Release::Pg15 }
    }

    /// The release of the session whose statement is running; the default outside a session.
    pub fn current() -> Release {
        own::seen_release()
    }

    /// Whether [`Self::current`] is 18 or later.
    pub fn is_18() -> bool {
        Release::current() >= Release::Pg18
    }

    /// `server_version`
    pub fn version(self) -> &'static str {
        match self {
            Release::Pg15 => "15.0",
            Release::Pg18 => "18.0",
        }
    }

    /// `server_version_num`
    pub fn version_number(self) -> &'static str {
        match self {
            Release::Pg15 => "150000",
            Release::Pg18 => "180000",
        }
    }
}

impl SessionView {
    /// The session's release.
    pub fn release(&self) -> Release {
        Release::of_setting(self.settings.get(RELEASE_SETTING).map(String::as_str))
    }
}
