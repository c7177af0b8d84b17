//! What a seed stands for in a run that checks availability.

use meridian_clock::{Entropy, Rng};
use rand::Rng as _;
use rand::seq::IndexedRandom as _;

/// The ranges of the probed table in most runs, and in those with many.
const FEW_RANGES: usize = 3;
const MANY_RANGES: usize = 300;

/// A fault that lasts, and that the placement promises to survive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// As many nodes are lost as the probed table can spare. They are voters of a system range.
    Nodes,
    /// One region is lost.
    Region,
    /// Two regions do not reach each other, and both reach the third. With one region, two nodes do not.
    Link,
    /// The node with most leases pauses for a little longer than a promise lasts.
    Pause,
}

impl Outage {
    const ALL: [Outage; 4] = [Outage::Nodes, Outage::Region, Outage::Link, Outage::Pause];

    /// The outage named so, in any case.
    pub fn named(name: &str) -> Option<Outage> {
        Outage::ALL.into_iter().find(|outage| format!("{outage:?}").eq_ignore_ascii_case(name))
    }
}

/// Where the probed table wants its replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// So many voters, as far apart as they can be.
    Spread(usize),
    /// Three voters in this region.
    Home(usize),
}

/// The shape of a cluster, and what happens to it.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    pub nodes: usize,
    pub regions: usize,
    pub placement: Placement,
    pub outage: Outage,
    /// Ranges of the probed table.
    pub ranges: usize,
}

impl Scenario {
    /// The scenario of `seed`, except for what the caller prescribes.
    pub fn draw(seed: u64, nodes: Option<usize>, outage: Option<Outage>, ranges: Option<usize>) -> Self {
        let rng = &mut Entropy::seeded(seed).fork("plan, availability").rng();
        let nodes = nodes.unwrap_or(pick(rng, &[3, 5, 9]));
        let outage =
            outage.unwrap_or(pick(rng, &[Outage::Nodes, Outage::Nodes, Outage::Region, Outage::Link, Outage::Link, Outage::Pause]));
        let regions = if rng.random_bool(0.5) || nodes >= 9 || outage == Outage::Region { 3 } else { 1 };
        let mut placements: Vec<Placement> = [3, 5, 7].into_iter().filter(|voters| *voters <= nodes).map(Placement::Spread).collect();
        placements.extend((nodes >= 9).then(|| [Placement::Home(rng.random_range(0..regions)); 2]).into_iter().flatten());
        let ranges = ranges.unwrap_or(if rng.random_bool(0.05) && nodes == 3 { MANY_RANGES } else { FEW_RANGES });
        Scenario { nodes, regions, placement: placements.choose(rng).copied().unwrap_or(Placement::Spread(nodes)), outage, ranges }
    }

    /// The voters of each range of the probed table.
    pub fn voters(&self) -> usize {
        match self.placement {
            Placement::Spread(voters) => voters,
            Placement::Home(_) => 3,
        }
    }

    /// Whether Raft's work takes time in this run.
    pub fn has_many_ranges(&self) -> bool {
        self.ranges > FEW_RANGES
    }
}

fn pick<T: Copy, const N: usize>(rng: &mut Rng, choices: &[T; N]) -> T {
    choices[rng.random_range(0..N)]
}
