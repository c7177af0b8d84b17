//! The timestamps of a range's last commits. They tell a load whether it delays other writers (`coordinator::ingest`).

use meridian_clock::Timestamp;

/// A steady writer makes so many commits during one batch of a load. The few other loads of a parallel import do not.
const COMMITS: usize = 8;

#[derive(Debug)]
pub struct LastCommits {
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

    pub fn are_all_above(&self, since: Timestamp) -> bool {
        self.timestamps.iter().all(|at| *at > since)
    }
}
