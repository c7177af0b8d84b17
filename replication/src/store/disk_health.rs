//! Decides from sync latencies whether this node's disk is impaired. A pure state machine that takes one sample every [`SAMPLE_INTERVAL`].
//!
//! A disk is *slow* when every sample of two seconds is above a fixed latency. It is *impaired* when in all those samples most live peers were also several
//! times faster. So no disk is impaired on a single node, or when all disks are equally slow. The detector counts samples and not time, so a process that
//! was paused or starved of CPU does not mistake one late sample for a stall.
//!
//! A disk that is fast again stays impaired for a hold-down time, so that leases do not flap. That time is cut short when the other nodes are no healthy
//! majority. Otherwise stalls that hit the nodes in turn would leave all of them not ready.

use std::time::Duration;

/// The time between two samples.
pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// A sync that takes at least this long is slow.
pub(super) const SLOW_SYNC: Duration = Duration::from_millis(250);
/// A disk is impaired only if the disks of most peers are this many times faster.
pub(super) const SLOWDOWN_MIN: u32 = 4;
/// Consecutive samples after which a disk is slow or impaired.
const DETECTION_SAMPLES: u32 = 20;
/// Good samples after which a disk has recovered. Each relapse doubles the number, up to the maximum.
const RECOVERY_SAMPLES_MIN: u32 = 50;
const RECOVERY_SAMPLES_MAX: u32 = 3200;
/// Good samples after which a disk has recovered if the cluster needs its node. Fewer than a peer takes to become impaired.
const RECOVERY_SAMPLES_NEEDED_NODE: u32 = 10;
/// A bad sample during recovery cancels this many good ones.
const BAD_SAMPLE_WEIGHT: u32 = 10;
/// An impairment within this many samples of the last one is a relapse.
const RELAPSE_SAMPLES: u32 = 6000;
/// The node asks its followers to replace it again after this many samples.
const ROUND_SAMPLES: u32 = 150;

/// The state of this node's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum DiskState {
    #[default]
    Healthy,
    /// Slow, but the node keeps its leases, since too few peers are faster.
    Slow,
    /// Other nodes take this node's leases.
    Impaired,
}

/// What a live peer has reported.
#[derive(Clone, Copy, Debug)]
pub(super) struct PeerDisk {
    pub latency: Duration,
    pub is_impaired: bool,
}

#[derive(Debug, Default)]
pub(super) struct Detector {
    state: DiskState,
    /// Consecutive slow samples, and consecutive samples that were also much slower than the peers'.
    slow: u32,
    outlying: u32,
    /// Progress of the recovery, and the progress that ends an impairment.
    good: u32,
    good_needed: u32,
    /// Samples since the last impairment began or ended.
    age: u32,
}

impl Detector {
    /// Takes this node's latency and the reports of its live peers.
    pub fn sample(&mut self, own: Duration, peers: &[PeerDisk]) -> DiskState {
        let most_are_faster =
            |factor: u32| peers.iter().filter(|peer| peer.latency.saturating_mul(factor) <= own).count() * 2 > peers.len();
        let count = |samples: u32, holds: bool| if holds { samples.saturating_add(1) } else { 0 };
        self.slow = count(self.slow, own >= SLOW_SYNC);
        self.outlying = count(self.outlying, own >= SLOW_SYNC && most_are_faster(SLOWDOWN_MIN));
        self.age = self.age.saturating_add(1);
        // Recovery has stricter limits than detection, so a disk near a limit keeps its state.
        let is_bad = own >= SLOW_SYNC / 2 && (self.state == DiskState::Slow || most_are_faster(SLOWDOWN_MIN / 2));
        self.good = if is_bad { self.good.saturating_sub(BAD_SAMPLE_WEIGHT) } else { self.good.saturating_add(1) };
        let healthy_peers = peers.iter().filter(|peer| !peer.is_impaired && peer.latency < SLOW_SYNC).count();
        let is_needed = own < SLOW_SYNC / 2 && healthy_peers * 2 <= peers.len() + 1;
        let good_needed = if is_needed { RECOVERY_SAMPLES_NEEDED_NODE } else { self.good_needed };
        match self.state {
            DiskState::Healthy | DiskState::Slow if self.outlying >= DETECTION_SAMPLES => self.impair(),
            DiskState::Healthy if self.slow >= DETECTION_SAMPLES => (self.state, self.good) = (DiskState::Slow, 0),
            DiskState::Slow if self.good >= RECOVERY_SAMPLES_MIN => self.state = DiskState::Healthy,
            DiskState::Impaired if self.good >= good_needed => (self.state, self.age) = (DiskState::Healthy, 0),
            _ => {}
        }
        self.state
    }

    fn impair(&mut self) {
        let doubled = if self.age < RELAPSE_SAMPLES { self.good_needed * 2 } else { 0 };
        self.good_needed = doubled.clamp(RECOVERY_SAMPLES_MIN, RECOVERY_SAMPLES_MAX);
        (self.state, self.good, self.age) = (DiskState::Impaired, 0, 0);
    }

    /// 0 unless the disk is impaired. Then it counts from 1, and followers make one failover attempt for each value.
    pub(crate) fn failover_round(&self) -> u32 {
        if self.state == DiskState::Impaired { 1 + self.age / ROUND_SAMPLES } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The state after `samples` equal samples, in milliseconds.
    fn feed(detector: &mut Detector, samples: u32, own: u64, peers: &[u64]) -> DiskState {
        let peers: Vec<PeerDisk> = peers.iter().map(|ms| PeerDisk { latency: Duration::from_millis(*ms), is_impaired: false }).collect();
        (0..samples).map(|_| detector.sample(Duration::from_millis(own), &peers)).last().unwrap()
    }

    #[test]
    fn only_a_disk_that_is_much_slower_than_most_others_is_impaired() {
        let after_a_minute = |own, peers: &[u64]| feed(&mut Detector::default(), 600, own, peers);
        assert_eq!(after_a_minute(700, &[0, 0]), DiskState::Impaired);
        assert_eq!(after_a_minute(100, &[0, 0]), DiskState::Healthy);
        assert_eq!(after_a_minute(700, &[600, 300]), DiskState::Slow);
        assert_eq!(after_a_minute(700, &[700, 0]), DiskState::Slow);
        assert_eq!(after_a_minute(60_000, &[]), DiskState::Slow);
    }

    #[test]
    fn short_stalls_change_nothing() {
        let mut detector = Detector::default();
        for _ in 0..10 {
            assert_eq!(feed(&mut detector, 15, 5000, &[0, 0]), DiskState::Healthy);
            assert_eq!(feed(&mut detector, 1, 1, &[0, 0]), DiskState::Healthy);
        }
    }

    #[test]
    fn a_disk_near_the_limit_stays_impaired() {
        let mut detector = Detector::default();
        assert_eq!(feed(&mut detector, 20, 260, &[0, 0]), DiskState::Impaired);
        assert_eq!(feed(&mut detector, 600, 240, &[0, 0]), DiskState::Impaired);
    }

    #[test]
    fn a_fast_disk_recovers_early_if_the_other_nodes_are_no_healthy_majority() {
        let peer = |ms, is_impaired| PeerDisk { latency: Duration::from_millis(ms), is_impaired };
        let (healthy, slow, impaired) = (peer(0, false), peer(700, false), peer(0, true));
        for (own, peers, expected) in [
            (1, vec![healthy, healthy], DiskState::Impaired),
            (1, vec![healthy, slow], DiskState::Healthy),
            (700, vec![healthy, slow], DiskState::Impaired),
            (1, vec![healthy], DiskState::Healthy),
            (1, vec![healthy, healthy, healthy, impaired], DiskState::Impaired),
            (1, vec![healthy, healthy, slow, impaired], DiskState::Healthy),
        ] {
            let mut detector = Detector::default();
            assert_eq!(feed(&mut detector, DETECTION_SAMPLES, 700, &[0, 0]), DiskState::Impaired);
            for _ in 0..RECOVERY_SAMPLES_NEEDED_NODE {
                detector.sample(Duration::from_millis(own), &peers);
            }
            assert_eq!(detector.state, expected, "{own} ms beside {peers:?}");
        }
    }

    #[test]
    fn each_relapse_doubles_the_time_to_recover() {
        let mut detector = Detector::default();
        for (healthy_before, recovery) in [(1, 50), (1, 100), (1, 200), (RELAPSE_SAMPLES, 50)] {
            feed(&mut detector, healthy_before, 1, &[0, 0]);
            assert_eq!(feed(&mut detector, 20, 700, &[0, 0]), DiskState::Impaired);
            assert_eq!(feed(&mut detector, recovery - 1, 1, &[0, 0]), DiskState::Impaired);
            assert_eq!(feed(&mut detector, 1, 1, &[0, 0]), DiskState::Healthy);
        }
    }
}
