//! Which layers restore an instant: the newest full backup before it, and increments without a gap from there on.
//!
//! Increments belong to no particular full backup, and may overlap. They hold versions with their commit timestamps, so two that overlap agree.

use meridian_clock::Timestamp;
use meridian_sql::error::{Result, SqlError, SqlState};

use super::layer::LayerId;
use super::time::{Millis, format_time};

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Chain {
    pub full: LayerId,
    /// Oldest first.
    pub increments: Vec<LayerId>,
}

impl Chain {
    /// The chain for `at`. `layers` ascend.
    pub fn to(layers: &[LayerId], at: Timestamp) -> Result<Chain> {
        let refuse = |why: String| {
            let error = SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("cannot restore to {}: {why}", format_time(at)));
            Err(error.hint("meridian backup list shows what can be restored."))
        };
        let Some(full) = fulls(layers).rfind(|full| full.to.timestamp() <= at) else {
            return refuse("there is no full backup from before that time".into());
        };
        let chain = Chain::extend(full, &increments_by_start(layers), at);
        let reach = chain.reach();
        match layers.iter().filter(|layer| layer.to > reach).map(|layer| layer.from.unwrap_or(layer.to)).min() {
            _ if reach.timestamp() >= at => Ok(chain),
            Some(next) => refuse(format!("the changes from {reach} to {next} are missing")),
            None => refuse(format!("the backups end at {reach}")),
        }
    }

    /// Adds increments to a full backup until they reach `at`, or a gap.
    fn extend(full: LayerId, by_start: &[LayerId], at: Timestamp) -> Chain {
        let (mut chain, mut rest) = (Chain { full, increments: Vec::new() }, by_start);
        while chain.reach().timestamp() < at {
            let reach = chain.reach();
            let (begun, later) = rest.split_at(rest.partition_point(|layer| layer.from <= Some(reach)));
            let Some(furthest) = begun.iter().max().filter(|layer| layer.to > reach) else { break };
            chain.increments.push(*furthest);
            rest = later;
        }
        chain
    }

    /// The last instant that it restores.
    pub fn reach(&self) -> Millis {
        self.increments.last().unwrap_or(&self.full).to
    }

    pub fn layers(&self) -> impl Iterator<Item = LayerId> + '_ {
        std::iter::once(self.full).chain(self.increments.iter().copied())
    }
}

pub(super) fn fulls(layers: &[LayerId]) -> impl DoubleEndedIterator<Item = LayerId> + '_ {
    layers.iter().copied().filter(|layer| layer.from.is_none())
}

fn increments_by_start(layers: &[LayerId]) -> Vec<LayerId> {
    let mut increments: Vec<LayerId> = layers.iter().copied().filter(|layer| layer.from.is_some()).collect();
    increments.sort_by_key(|layer| layer.from);
    increments
}

/// The end of the newest layer.
pub(super) fn newest(layers: &[LayerId]) -> Result<Millis> {
    layers.last().map(|layer| layer.to).ok_or_else(|| SqlError::new(SqlState::UNDEFINED_FILE, "the target holds no backup"))
}

/// The first and last instant of each period that can be restored.
pub(super) fn periods(layers: &[LayerId]) -> Vec<(Millis, Millis)> {
    let (by_start, mut periods) = (increments_by_start(layers), Vec::<(Millis, Millis)>::new());
    for full in fulls(layers) {
        if periods.last().is_none_or(|(_, last)| *last < full.to) {
            periods.push((full.to, Chain::extend(full, &by_start, Timestamp::MAX).reach()));
        }
    }
    periods
}

/// Layers that end before this are needed for no instant from `oldest` on.
pub(super) fn expired_before(layers: &[LayerId], oldest: Millis) -> Option<Millis> {
    fulls(layers).rfind(|full| full.to <= oldest).map(|full| full.to)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: u64) -> Millis {
        Millis(1_800_000_000_000 + 1000 * second)
    }

    fn layer(from: Option<u64>, to: u64) -> LayerId {
        LayerId { to: at(to), from: from.map(at), nonce: 0 }
    }

    /// A second full backup beside the increments, two archivers that overlap, a gap, and a third full backup.
    fn target() -> Vec<LayerId> {
        let increments =
            [(8, 12), (12, 22), (22, 24), (22, 26), (24, 25), (26, 30), (32, 34), (40, 41)].map(|(from, to)| layer(Some(from), to));
        let mut layers = [&increments[..], &[10, 20, 40].map(|to| layer(None, to))].concat();
        layers.sort_unstable();
        layers
    }

    #[test]
    fn a_chain_begins_at_the_newest_full_backup() {
        let chain = |second| Chain::to(&target(), at(second).timestamp()).unwrap().layers().collect::<Vec<_>>();
        assert_eq!(chain(10), [layer(None, 10)]);
        assert_eq!(chain(19), [layer(None, 10), layer(Some(8), 12), layer(Some(12), 22)]);
        assert_eq!(chain(27), [layer(None, 20), layer(Some(12), 22), layer(Some(22), 26), layer(Some(26), 30)]);
        assert_eq!(periods(&target()), [(at(10), at(30)), (at(40), at(41))]);
        assert_eq!([9, 10, 39].map(|second| expired_before(&target(), at(second))), [None, Some(at(10)), Some(at(20))]);
    }

    #[test]
    fn an_instant_without_a_chain_is_refused_with_the_reason() {
        let why = |second| Chain::to(&target(), at(second).timestamp()).unwrap_err().message;
        assert!(why(9).ends_with("no full backup from before that time"));
        assert!(why(33).ends_with("the changes from 2027-01-15T08:00:30.000Z to 2027-01-15T08:00:32.000Z are missing"), "{}", why(33));
        assert!(why(42).ends_with("the backups end at 2027-01-15T08:00:41.000Z"));
    }
}
