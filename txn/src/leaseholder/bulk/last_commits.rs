//! The timestamps of a range's last commits. They tell a load whether it delays other writers (`coordinator::loads::ingest`).

use std::time::Duration;

use meridian_clock::Timestamp;

/// So many commits show a steady writer. The few other loads of a parallel import make fewer.
const COMMITS: usize = 8;
/// Commits from this long before a load count too. Once its batches are in the log, each further commit waits for them.
const LOOKBACK: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct LastCommits {
    /// The newest last.
    timestamps: [Timestamp; COMMITS],
}

impl Default for LastCommits {
    fn default() -> Self {
        LastCommits { timestamps: [Timestamp::ZERO; COMMITS] }
    }
}

impl LastCommits {
    pub fn note(&mut self, at: Timestamp) {
        self.timestamps.copy_within(1.., 0);
        self.timestamps[COMMITS - 1] = at;
    }

    /// Whether a steady writer has committed after `since`.
    pub(crate) fn has_steady_writer(&self, since: Timestamp) -> bool {
        self.timestamps.iter().any(|at| *at > since) && self.timestamps.iter().all(|at| at.plus(LOOKBACK) > since)
    }
}
