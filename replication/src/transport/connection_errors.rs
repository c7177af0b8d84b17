//! Recent errors of connections to other nodes, for the log and for the readiness check.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The same trouble is written to the log this often.
const LOG_INTERVAL: Duration = Duration::from_secs(30);
/// A trouble that was not met again for this long is over.
const MEMORY: Duration = Duration::from_secs(10);
/// Parties that are remembered.
const PARTIES_MAX: usize = 64;

#[derive(Debug)]
struct ConnectionError {
    why: String,
    met: Instant,
    logged: Instant,
}

/// The last trouble with each party, by its name or address.
#[derive(Debug, Default)]
pub(crate) struct ConnectionErrors(Mutex<BTreeMap<String, ConnectionError>>);

impl ConnectionErrors {
    /// Something that an operator has to put right stands between this node and `party`.
    pub fn note(&self, party: &str, why: &str) {
        let now = Instant::now();
        let mut all = self.0.lock();
        all.retain(|_, trouble| trouble.met + LOG_INTERVAL > now);
        if all.len() >= PARTIES_MAX && !all.contains_key(party) {
            return;
        }
        let known = all.get(party).filter(|trouble| trouble.why == why && trouble.logged + LOG_INTERVAL > now);
        let logged = known.map_or(now, |trouble| trouble.logged);
        if known.is_none() {
            tracing::warn!(peer = party, "cannot live together: {why}");
        }
        all.insert(party.to_owned(), ConnectionError { why: why.to_owned(), met: now, logged });
    }

    /// The errors of the last seconds, one a party.
    pub fn recent(&self) -> Vec<String> {
        let now = Instant::now();
        self.0
            .lock()
            .iter()
            .filter(|(_, trouble)| trouble.met + MEMORY > now)
            .map(|(party, trouble)| format!("{party}: {}", trouble.why))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_trouble_is_over_when_it_is_not_met_any_more() {
        let errors = ConnectionErrors::default();
        errors.note("a:1", "no TLS");
        errors.note("a:1", "another authority");
        assert_eq!(errors.recent(), ["a:1: another authority"]);
        tokio::time::advance(MEMORY).await;
        assert!(errors.recent().is_empty());
        for n in 0..2 * PARTIES_MAX {
            errors.note(&format!("b:{n}"), "no TLS");
        }
        assert!(errors.recent().len() <= PARTIES_MAX);
    }
}
