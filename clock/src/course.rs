//! How a node's time runs over the clocks of its host: a pure function of what was read.
//!
//! A host has two clocks: the time of day, which people and their programs set, and a monotonic one that nobody can set. A node's time is a straight
//! [`Stretch`] over the monotonic clock. Now and then a reader looks how far apart the two clocks are ([`Look`]). As long as that stays the same the
//! stretch goes on. A step of the time of day shows there and nowhere else. What follows from a step depends on who relies on the node's time
//! ([`Keeping`]):
//!
//! ```text
//!                  set forward                  set back, within the bound    set back by more
//!   Alone          runs at double speed         runs at half speed            runs at half speed
//!   Together       follows at once              (the bound is zero)           runs at half speed
//!   Apart          follows at once              follows at once               goes on as before, less certain by 500 ppm
//! ```
//! **Alone** is a node without peers. Nobody compares its time with another clock, so it only has to come near the host's clock again. It never goes back
//! and never jumps: leases of locks and heartbeats of transactions are measured in it. Before it hurries, the store must know that it does ([`Mark`]).
//!
//! **Together** are nodes on one host. They see the same step, each within the time since it last looked, and do the same. That time is their error
//! meanwhile.
//!
//! **Apart** are nodes that rely on each other's bounds.
//!
//! * Readings that share an instant are both right, so the newer one holds.
//! * After a step back beyond the bound one of two readings is wrong. The older one agreed with the peers, so the monotonic clock carries it on for as
//!   long as an undisciplined oscillator can be trusted ([`CARRY_MAX`]). An operator's mistake is put right within that time. Beyond it the node stands
//!   down ([`Course::verdict`]).
//! * A virtual machine that was paused or moved sees a step forward. There the time from before is wrong. Should it be right after all, peers refuse this
//!   node's messages, and it takes itself out.
//! * A leap second is a step back that all nodes make. It is walked off as on one host.

use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;

use crate::PhysicalReading;

/// Two clocks cannot be read at the same instant: differences up to this many nanoseconds are none.
pub(crate) const GRAIN: u64 = 1_000;
/// A lone node's time may differ from its host's clock by this many nanoseconds without being led back.
const TOLERANCE: u64 = 1_000_000;
/// Between two looks, in nanoseconds.
pub(crate) const LOOK_EVERY: u64 = 1_000_000;
/// Speeds are fractions of this.
const ONE: u64 = 1 << 32;
const HALF: u64 = ONE / 2;
const DOUBLE: u64 = ONE * 2;
/// What Linux assumes of an oscillator that nobody disciplines: one part in so many, 500 ppm.
const DRIFTS_ONE_IN: u64 = 2_000;
/// How much uncertainty (in nanoseconds) a reading may gain while the monotonic clock carries it on although the host's clock says otherwise. That takes 500 s.
const CARRY_MAX: u64 = 250_000_000;

/// Changes between a node's time and its host's clock that are remembered, so that moments on the one are found on the other.
const PASSAGES: usize = 64;

const SECOND: u64 = 1_000_000_000;
const DAY: u64 = 86_400 * SECOND;

/// The nodes that rely on a node's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keeping {
    /// Only the node itself.
    Alone,
    /// Nodes that read the same clock.
    Together,
    /// Nodes with other clocks, each within its bound.
    Apart,
}

/// Time as a straight line over the monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stretch {
    /// Where it begins, on the monotonic clock.
    pub from: u64,
    /// What is read there.
    pub unix_nanos: u64,
    /// How fast it runs, in fractions of 2³².
    pub speed: u64,
    /// The bound on its error where it begins.
    pub error_nanos: u64,
    /// By how much that grows, in the same fractions.
    pub growth: u64,
}

impl Stretch {
    /// The reading at a moment of the monotonic clock.
    pub fn at(&self, monotonic: u64) -> PhysicalReading {
        let elapsed = monotonic.saturating_sub(self.from);
        PhysicalReading {
            unix_nanos: self.unix_nanos.saturating_add(part(elapsed, self.speed)),
            error_nanos: self.error_nanos.saturating_add(part(elapsed, self.growth)),
        }
    }
}

/// `of` times a fraction of 2³².
fn part(of: u64, fraction: u64) -> u64 {
    ((u128::from(of) * u128::from(fraction)) >> 32) as u64
}

/// What one look at the host's clocks found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Look {
    /// The host's clock minus the monotonic one.
    pub offset: i64,
    /// How exactly that is known.
    pub slack: u64,
    /// The bound on the error of the host's clock.
    pub error_nanos: u64,
}

impl Look {
    /// The host's clock at a moment of the monotonic one.
    fn host(&self, monotonic: u64) -> u64 {
        monotonic.saturating_add_signed(self.offset)
    }
}

/// What a look led to, for the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// The host's clock was set forward, and this node's time is behind it or followed it.
    Forward { by: Duration, follows: bool },
    /// The host's clock was set back, and this node's time runs slower until they meet.
    Back { by: Duration },
    /// The host's clock was set back by more than the bound allows, and is not believed.
    Disbelieved { by: Duration, rest: Duration },
    /// The host's clock cannot be read, or has no bound any more.
    Fails,
    /// Both agree again.
    Agrees,
}

/// A length of time as people read it.
pub(crate) struct Span(pub Duration);

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_secs() {
            0..7_200 => write!(f, "{:.3?}", self.0),
            seconds @ 7_200..172_800 => write!(f, "{:.1}h", seconds as f64 / 3600.0),
            seconds => write!(f, "{} days", seconds / 86_400),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Event::Forward { by, follows: true } => write!(f, "the host's clock was set forward by {}; this node follows it", Span(by)),
            Event::Forward { by, follows: false } => write!(
                f,
                "the host's clock is {} ahead of the database's time, which runs at double speed for as long and then agrees again",
                Span(by)
            ),
            Event::Back { by } => write!(
                f,
                "the host's clock is {} behind the database's time, which never goes back: it runs at half speed for {} and then agrees again",
                Span(by),
                Span(by * 2)
            ),
            Event::Disbelieved { by, rest } => write!(
                f,
                "the host's clock was set back by {}, more than its bound allows: this node goes on with the time from before. \
                 Set the clock right within {rest:.0?}, or the node stops serving",
                Span(by)
            ),
            Event::Fails => write!(f, "the host's clock gives no reading: its last one is carried on with a growing error bound"),
            Event::Agrees => write!(f, "the database's time and the host's clock agree again"),
        }
    }
}

/// How a node's time and its host's clock belonged together from a moment on.
#[derive(Clone, Copy, Debug)]
struct Passage {
    from: u64,
    /// The host's clock minus the monotonic one.
    offset: i64,
    stretch: Stretch,
}

impl Passage {
    /// The node's time minus the host's clock where the passage begins, and how fast that changes.
    fn difference(&self) -> (i64, u64) {
        (self.stretch.at(self.from).unix_nanos.wrapping_sub(self.from.wrapping_add_signed(self.offset)) as i64, self.stretch.speed)
    }
}

/// On what the present stretch rests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Footing {
    /// The host's clock.
    Host,
    /// The way back to it.
    Walking,
    /// The monotonic clock, since the source failed.
    Failing,
    /// The monotonic clock, since the host's clock was set back by this many nanoseconds; the error was the second figure then.
    Disbelief(u64, u64),
}

/// A node's time and what is known of the host's clocks.
#[derive(Clone, Debug)]
pub(crate) struct Course {
    keeping: Keeping,
    stretch: Stretch,
    footing: Footing,
    /// When somebody last looked.
    looked: u64,
    /// When to look again.
    pub next: u64,
    /// Whether the store knows that time may run at double speed.
    pub may_hurry: bool,
    /// Whether it would, if it might.
    pub wants_hurry: bool,
    /// Oldest first.
    passages: VecDeque<Passage>,
}

impl Course {
    /// Time begins. `floor`: below this a lone node must not begin, since its store has seen it.
    pub fn start(keeping: Keeping, monotonic: u64, look: Look, floor: u64) -> Self {
        let host = look.host(monotonic);
        let unix_nanos = if keeping == Keeping::Alone { host.max(floor) } else { host };
        let stretch = Stretch { from: monotonic, unix_nanos, speed: ONE, error_nanos: own_error(keeping, &look), growth: 0 };
        let passages = VecDeque::from([Passage { from: monotonic, offset: look.offset, stretch }]);
        Course {
            keeping,
            stretch,
            footing: Footing::Host,
            looked: monotonic,
            next: monotonic,
            may_hurry: false,
            wants_hurry: false,
            passages,
        }
    }

    /// The present stretch.
    pub fn stretch(&self) -> Stretch {
        self.stretch
    }

    /// Whether what was seen changes nothing but the time of the next look.
    pub(crate) fn is_kept_by(&mut self, monotonic: u64, look: Option<&Look>) -> bool {
        let Some(look) = look else {
            (self.looked, self.next) = (monotonic, monotonic + LOOK_EVERY);
            return self.footing == Footing::Failing;
        };
        let apart = self.stretch.at(monotonic).unix_nanos.abs_diff(look.host(monotonic));
        let tolerance = if self.keeping == Keeping::Alone { TOLERANCE } else { GRAIN + look.slack };
        let kept = self.footing == Footing::Host && apart <= tolerance && self.stretch.error_nanos == own_error(self.keeping, look);
        if kept {
            (self.looked, self.next) = (monotonic, monotonic + LOOK_EVERY);
        }
        kept
    }

    /// Takes a look into account, or its failure: from `monotonic` on another stretch may hold.
    pub(crate) fn steer(&mut self, monotonic: u64, look: Option<&Look>) -> Option<Event> {
        let since = monotonic.saturating_sub(self.looked);
        (self.looked, self.next) = (monotonic, monotonic + LOOK_EVERY);
        let Some(look) = look else {
            return self.carry_on(monotonic, Footing::Failing);
        };
        let event = match self.keeping {
            Keeping::Alone => self.steer_alone(monotonic, look),
            Keeping::Together => self.steer_together(monotonic, look, since),
            Keeping::Apart => self.steer_apart(monotonic, look, since),
        };
        self.note(Passage { from: monotonic, offset: look.offset, stretch: self.stretch });
        event
    }

    /// Remembers how the two clocks belong together, if that has changed.
    fn note(&mut self, passage: Passage) {
        let Some(last) = self.passages.back().copied() else { return };
        // Where the one before would be by now.
        let last = Passage { from: passage.from, ..last };
        let ((before, old_speed), (now, speed)) = (last.difference(), passage.difference());
        if old_speed == speed && before.abs_diff(now) < TOLERANCE {
            return;
        }
        if self.passages.len() == PASSAGES {
            self.passages.pop_front();
        }
        self.passages.push_back(passage);
    }

    /// What this node's time was when its host's clock last showed `host`.
    pub(crate) fn at_host(&self, host: u64) -> u64 {
        let moment = |passage: &Passage| i128::from(host) - i128::from(passage.offset);
        let covers = |passage: &&Passage| moment(passage) >= i128::from(passage.from);
        let Some(passage) = self.passages.iter().rev().find(covers).or(self.passages.front()) else { return host };
        match u64::try_from(moment(passage)) {
            Ok(monotonic) if monotonic >= passage.from => passage.stretch.at(monotonic).unix_nanos,
            // From before this process.
            _ => host.saturating_add_signed(passage.difference().0),
        }
    }

    /// Why this node must stop serving, if it has gone on for too long against its host's clock.
    pub fn verdict(&self, monotonic: u64) -> Option<String> {
        let Footing::Disbelief(by, error) = self.footing else { return None };
        let grown = self.stretch.at(monotonic).error_nanos.saturating_sub(error);
        (grown > CARRY_MAX).then(|| {
            let by = Span(Duration::from_nanos(by));
            format!("the clock of this host was set back by {by}, more than its bound allows, and was not set right since")
        })
    }

    fn steer_alone(&mut self, monotonic: u64, look: &Look) -> Option<Event> {
        let (here, host) = (self.stretch.at(monotonic).unix_nanos, look.host(monotonic));
        let apart = here.abs_diff(host);
        // Once on the way it goes on to the end, which is less than the tolerance.
        let near = if self.footing == Footing::Walking { 10 * GRAIN } else { TOLERANCE };
        let on_the_way = self.footing == Footing::Walking;
        self.wants_hurry = host > here && apart > near;
        let speed = match apart > near {
            false => ONE,
            true if here > host => HALF,
            true if self.may_hurry => DOUBLE,
            true => ONE,
        };
        if speed != ONE {
            // There after twice the way at half speed, and after the way itself at double speed.
            self.next = monotonic + LOOK_EVERY.min(if speed == HALF { apart * 2 } else { apart });
        }
        if speed != self.stretch.speed {
            // Cores may disagree about the monotonic clock by nanoseconds, and none may see time go back.
            let unix_nanos = if speed < self.stretch.speed { here + GRAIN } else { here };
            self.stretch = Stretch { from: monotonic, unix_nanos, speed, ..self.stretch };
        }
        self.footing = if apart > near { Footing::Walking } else { Footing::Host };
        let by = Duration::from_nanos(apart);
        match (on_the_way, self.footing == Footing::Walking) {
            (false, true) if here > host => Some(Event::Back { by }),
            (false, true) => Some(Event::Forward { by, follows: false }),
            (true, false) => Some(Event::Agrees),
            _ => None,
        }
    }

    fn steer_together(&mut self, monotonic: u64, look: &Look, since: u64) -> Option<Event> {
        let (here, host) = (self.stretch.at(monotonic).unix_nanos, look.host(monotonic));
        if host.saturating_add(GRAIN + look.slack) >= here {
            return self.follow(monotonic, look);
        }
        self.walk_back(monotonic, here - host, since / 2 + GRAIN)
    }

    fn steer_apart(&mut self, monotonic: u64, look: &Look, since: u64) -> Option<Event> {
        let (here, host) = (self.stretch.at(monotonic), look.host(monotonic));
        let error = own_error(self.keeping, look);
        let behind = here.unix_nanos.saturating_sub(host);
        if behind <= here.error_nanos.saturating_add(error) {
            return self.follow(monotonic, look);
        }
        if self.footing == Footing::Walking || is_leap_second(behind, host, error) {
            // Each node sees midnight by its own clock.
            return self.walk_back(monotonic, behind, since / 2 + error * 2);
        }
        self.carry_on(monotonic, Footing::Disbelief(behind, here.error_nanos))
    }

    /// The host's clock holds from here on.
    fn follow(&mut self, monotonic: u64, look: &Look) -> Option<Event> {
        let (here, host) = (self.stretch.at(monotonic), look.host(monotonic));
        let before = std::mem::replace(&mut self.footing, Footing::Host);
        let error_nanos = own_error(self.keeping, look);
        self.stretch = Stretch { from: monotonic, unix_nanos: host, speed: ONE, error_nanos, growth: 0 };
        let by = host.saturating_sub(here.unix_nanos);
        if by > here.error_nanos.saturating_add(error_nanos).max(TOLERANCE) {
            return Some(Event::Forward { by: Duration::from_nanos(by), follows: true });
        }
        (before != Footing::Host).then_some(Event::Agrees)
    }

    /// Half speed until the host's clock has caught up.
    fn walk_back(&mut self, monotonic: u64, behind: u64, error_nanos: u64) -> Option<Event> {
        self.next = monotonic + LOOK_EVERY.min(behind * 2);
        if self.footing == Footing::Walking {
            return None;
        }
        self.footing = Footing::Walking;
        let here = self.stretch.at(monotonic);
        self.stretch = Stretch { from: monotonic, unix_nanos: here.unix_nanos, speed: HALF, error_nanos, growth: 0 };
        Some(Event::Back { by: Duration::from_nanos(behind) })
    }

    /// The monotonic clock carries the last good reading on.
    fn carry_on(&mut self, monotonic: u64, footing: Footing) -> Option<Event> {
        let disbelieves = matches!(self.footing, Footing::Disbelief(..));
        if disbelieves || self.footing == footing {
            return None;
        }
        self.footing = footing;
        let here = self.stretch.at(monotonic);
        // A lone node owes nobody a bound.
        let growth = if self.keeping == Keeping::Alone { 0 } else { ONE / DRIFTS_ONE_IN };
        self.stretch = Stretch { from: monotonic, unix_nanos: here.unix_nanos, speed: ONE, error_nanos: here.error_nanos, growth };
        match footing {
            Footing::Disbelief(by, _) => {
                let rest = Duration::from_nanos(CARRY_MAX * DRIFTS_ONE_IN);
                Some(Event::Disbelieved { by: Duration::from_nanos(by), rest })
            }
            _ => Some(Event::Fails),
        }
    }
}

/// The error of a node's own time while it follows the host's clock.
fn own_error(keeping: Keeping, look: &Look) -> u64 {
    match keeping {
        Keeping::Alone => 0,
        Keeping::Together => 2 * GRAIN,
        Keeping::Apart => look.error_nanos.saturating_add(2 * GRAIN),
    }
}

/// Whether a clock that now reads `host` went back by a second because midnight (UTC) came twice.
fn is_leap_second(behind: u64, host: u64, error: u64) -> bool {
    let to_midnight = (host % DAY).min(DAY - host % DAY);
    behind.abs_diff(SECOND) <= error.min(SECOND / 10) && to_midnight <= 2 * SECOND
}
