//! Settings of what the server does by itself: ALTER SYSTEM and ALTER DATABASE say them, and no session can for itself.

use std::time::Duration;

use super::{Settings, millis};
use crate::rights::settings::is_limit;
use crate::statistics::DEFAULT_TARGET;

/// The settings, by name.
const OF_SERVER: [&str; 5] = [
    crate::session::access::cut_off::SETTING,
    "autovacuum",
    "autovacuum_analyze_scale_factor",
    "autovacuum_analyze_threshold",
    "autovacuum_naptime",
];

/// Whether the server reads this setting from what is stored, and no session has its own value.
pub(super) fn is_of_server(name: &str) -> bool {
    OF_SERVER.contains(&name) || name.starts_with("cron.") || is_limit(name)
}

impl Settings {
    /// A setting that is a time.
    pub fn millis(&self, name: &str) -> Duration {
        Duration::from_millis(self.get(name).ok().and_then(|value| millis(&value)).unwrap_or(0))
    }

    /// `default_statistics_target`
    pub fn statistics_target(&self) -> usize {
        self.get("default_statistics_target").ok().and_then(|value| value.parse().ok()).unwrap_or(DEFAULT_TARGET)
    }
}

#[cfg(test)]
mod tests {
    use super::super::check_set;
    use super::*;

    #[test]
    fn the_servers_own_settings_are_there_and_not_for_sessions() {
        let settings = Settings::default();
        for name in OF_SERVER {
            settings.get(name).unwrap();
            assert_eq!(check_set(name, true).unwrap_err().message, format!("parameter \"{name}\" cannot be changed now"));
        }
        check_set("work_mem", false).unwrap();
        assert_eq!(settings.get("autovacuum_naptime").unwrap(), "1min");
        assert_eq!((settings.millis("autovacuum_naptime"), settings.statistics_target()), (Duration::from_secs(60), 100));
    }
}
