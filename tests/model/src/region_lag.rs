//! The lag of a region under `local_reads = regional` (RL1 to RL3, `sql/session/src/session/isolation/region_lag.rs`).
//!
//! One transaction gives an answer while the catalog changes twice. A change sets the mode or the lag, and commits above every timestamp at which the
//! catalog was read (G5). The answer depends on any timestamp up to the upper bound of a clock, as a commit or a locked version does. Every snapshot that
//! a gateway of the region could take after the answer must include that timestamp.

use stateright::{Model, Property};

const TIME_MAX: u8 = 6;
/// The width of a clock's interval.
const CLOCK_WIDTH: u8 = 1;
const LAG_MAX: u8 = 2;
const CHANGES_MAX: usize = 2;

/// A rule that can be taken out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// RL1: a snapshot includes the newest change of the catalog.
    CatalogFloor,
    /// RL2: the answer waits for the lag.
    RegionReply,
    /// RL3: the lag is that of a catalog at or above the timestamp that the answer depends on.
    CurrentLag,
    /// T3: the commit of that catalog is past, too.
    CatalogIsPast,
    /// Without such a catalog the answer waits for the longest lag.
    LongestLag,
}

/// The model, with at most one rule taken out.
#[derive(Clone, Copy, Debug)]
pub struct RegionLag(pub Option<Rule>);

/// One version of the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Catalog {
    committed: u8,
    is_regional: bool,
    stored_lag: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Transaction {
    NotBegun,
    Running { first_lag: u8 },
    Waiting { depends_on: u8, until: u8 },
    Answered { depends_on: u8 },
}

/// One state of the catalog and of the transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    now: u8,
    /// Ascending. The first has committed at 0.
    catalogs: Vec<Catalog>,
    /// The latest timestamp at which the catalog was read.
    catalog_read: u8,
    transaction: Transaction,
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Time passes.
    Tick,
    /// The mode or the lag changes.
    Change(Catalog),
    /// The transaction takes its snapshot.
    Begin,
    /// It has its answer, and begins to wait.
    Finish {
        /// The newest timestamp that the answer depends on.
        depends_on: u8,
        /// Where it reads the catalog. `None`: the catalog does not answer.
        catalog_at: Option<u8>,
    },
    /// The answer leaves.
    Answer,
}

impl Catalog {
    fn lag(self) -> u8 {
        if self.is_regional { self.stored_lag } else { 0 }
    }

    /// One for each mode and lag.
    fn all_at(committed: u8) -> impl Iterator<Item = Catalog> {
        (0..=LAG_MAX).flat_map(move |stored_lag| [false, true].map(|is_regional| Catalog { committed, is_regional, stored_lag }))
    }
}

impl State {
    fn catalog_at(&self, at: u8) -> Catalog {
        self.catalogs[self.catalogs.partition_point(|catalog| catalog.committed <= at) - 1]
    }

    fn read_catalog(&mut self, at: u8) -> Catalog {
        self.catalog_read = self.catalog_read.max(at);
        self.catalog_at(at)
    }

    /// Whether `catalog` differs from the newest one in the mode or in the lag, and may commit.
    fn may_follow(&self, catalog: Catalog) -> bool {
        let newest = self.catalog_at(u8::MAX);
        let is_one_change = (catalog.is_regional != newest.is_regional) != (catalog.stored_lag != newest.stored_lag);
        is_one_change && self.catalogs.len() <= CHANGES_MAX && catalog.committed > self.catalog_read.max(newest.committed)
    }
}

impl RegionLag {
    fn has(self, rule: Rule) -> bool {
        self.0 != Some(rule)
    }

    /// The snapshot of a gateway whose clock has this upper bound.
    fn snapshot(self, state: &State, latest: u8) -> u8 {
        let catalog = state.catalog_at(latest);
        let floor = if self.has(Rule::CatalogFloor) { catalog.committed } else { 0 };
        latest.saturating_sub(catalog.lag()).max(floor)
    }

    /// The timestamp that must be past before the answer leaves.
    fn wait_until(self, state: &mut State, first_lag: u8, depends_on: u8, catalog_at: Option<u8>) -> u8 {
        if !self.has(Rule::RegionReply) {
            return depends_on;
        }
        let Some(catalog) = catalog_at.map(|at| state.read_catalog(at)) else {
            return depends_on + if self.has(Rule::LongestLag) { LAG_MAX } else { first_lag };
        };
        let lag = if self.has(Rule::CurrentLag) { catalog.lag() } else { first_lag };
        (depends_on + lag).max(if self.has(Rule::CatalogIsPast) { catalog.committed } else { 0 })
    }

    /// `None`: the step is not possible now.
    fn step(self, state: &mut State, action: Action) -> Option<()> {
        match (action, state.transaction) {
            (Action::Tick, _) if state.now < TIME_MAX => state.now += 1,
            (Action::Change(catalog), _) if state.may_follow(catalog) => state.catalogs.push(catalog),
            (Action::Begin, Transaction::NotBegun) => {
                let now = state.now;
                state.transaction = Transaction::Running { first_lag: state.read_catalog(now).lag() };
            }
            (Action::Finish { depends_on, catalog_at }, Transaction::Running { first_lag }) => {
                let until = self.wait_until(state, first_lag, depends_on, catalog_at);
                state.transaction = Transaction::Waiting { depends_on, until };
            }
            (Action::Answer, Transaction::Waiting { depends_on, until }) if state.now > until => {
                state.transaction = Transaction::Answered { depends_on };
            }
            _ => return None,
        }
        Some(())
    }
}

impl Model for RegionLag {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let begin_with = |catalog| State { now: 0, catalogs: vec![catalog], catalog_read: 0, transaction: Transaction::NotBegun };
        Catalog::all_at(0).map(begin_with).collect()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let latest = state.now + CLOCK_WIDTH;
        actions.extend([Action::Tick, Action::Begin, Action::Answer]);
        if state.catalogs.len() <= CHANGES_MAX {
            actions.extend((state.catalog_read + 1..=latest).flat_map(Catalog::all_at).map(Action::Change));
        }
        if matches!(state.transaction, Transaction::Running { .. }) {
            for depends_on in state.now.saturating_sub(LAG_MAX)..=latest {
                let reads = (depends_on..=latest).map(Some).chain([None]);
                actions.extend(reads.map(|catalog_at| Action::Finish { depends_on, catalog_at }));
            }
        }
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        self.step(&mut state, action).map(|()| state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("later snapshots of the region include the answer", |model: &Self, state: &State| {
                let Transaction::Answered { depends_on } = state.transaction else { return true };
                (state.now..=state.now + CLOCK_WIDTH).all(|latest| model.snapshot(state, latest) >= depends_on)
            }),
            Property::sometimes("a snapshot lags in full after a change", |model: &Self, state: &State| {
                state.catalog_at(state.now).committed > 0 && model.snapshot(state, state.now) + LAG_MAX == state.now
            }),
        ]
    }
}
