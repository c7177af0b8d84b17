//! A [`Course`] that many threads read without waiting.
//!
//! A reading costs one look at the monotonic clock. The present stretch is in a few cells, under a version that is odd while they change. Once a
//! millisecond one of the readers looks at the host's time of day as well, and the others go on meanwhile.
//!
//! **Time never goes back between threads.** A thread that changes the stretch makes the version odd first. Then it reads the monotonic clock, and begins
//! the new stretch there. A reader looks at the version again after the monotonic clock. So a reading of the old stretch was taken before the new one
//! began, or is taken again.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering, fence};

use parking_lot::Mutex;

use crate::course::{Course, Event, Keeping, Look, Stretch};
use crate::mark::{Mark, Marks};
use crate::{ClockError, PhysicalClock, PhysicalReading};

/// Readings of two clocks side by side: the closest of so many counts.
const TRIES: usize = 3;
/// Closer than this (in nanoseconds) is not needed.
const CLOSE: u64 = 100;

/// The time of a node whose host has a monotonic clock.
#[derive(Debug)]
pub(crate) struct Steady {
    /// Odd while the cells below change.
    version: AtomicU64,
    from: AtomicU64,
    unix_nanos: AtomicU64,
    speed: AtomicU64,
    error_nanos: AtomicU64,
    growth: AtomicU64,
    /// When to look at the host's clock again.
    next: AtomicU64,
    /// The host's clock minus the monotonic one, when somebody last looked.
    host_offset: AtomicI64,
    course: Mutex<Course>,
    marks: Mutex<Marks>,
    boot: u64,
    /// What the store had seen before this process, in nanoseconds since the Unix epoch.
    floor: u64,
}

impl Steady {
    /// Time begins, if the source has a monotonic clock. Fails if it has no reading.
    pub fn start(source: &dyn PhysicalClock, keeping: Keeping, mark: Option<Mark>) -> Result<Option<Self>, ClockError> {
        let Some(monotonic) = source.monotonic() else { return Ok(None) };
        let look = look(source)?;
        let boot = source.boot();
        let floor = mark.map_or(0, |mark| mark.floor(boot, monotonic));
        let course = Course::start(keeping, monotonic, look, floor);
        let steady = Steady {
            version: AtomicU64::new(0),
            from: AtomicU64::new(0),
            unix_nanos: AtomicU64::new(0),
            speed: AtomicU64::new(0),
            error_nanos: AtomicU64::new(0),
            growth: AtomicU64::new(0),
            next: AtomicU64::new(monotonic),
            host_offset: AtomicI64::new(look.offset),
            course: Mutex::new(course.clone()),
            marks: Mutex::default(),
            boot,
            floor,
        };
        steady.store(&course.stretch());
        Ok(Some(steady))
    }

    /// The present reading.
    #[inline]
    pub fn read(&self, source: &dyn PhysicalClock) -> PhysicalReading {
        let version = self.version.load(Ordering::Acquire);
        let stretch = self.load();
        let monotonic = source.monotonic().unwrap_or_default();
        fence(Ordering::Acquire);
        let unchanged = version.is_multiple_of(2) && self.version.load(Ordering::Relaxed) == version;
        if unchanged && monotonic < self.next.load(Ordering::Relaxed) {
            return stretch.at(monotonic);
        }
        self.read_looking(source, unchanged.then(|| stretch.at(monotonic)))
    }

    /// The same, for the caller that finds it time to read the host's clock. `standing`: a good reading, to be used if another thread reads the host's clock
    /// already.
    #[cold]
    fn read_looking(&self, source: &dyn PhysicalClock, standing: Option<PhysicalReading>) -> PhysicalReading {
        let mut course = match (self.course.try_lock(), standing) {
            (Some(course), _) => course,
            (None, Some(reading)) => return reading,
            (None, None) => self.course.lock(),
        };
        if source.monotonic().unwrap_or_default() >= course.next {
            self.look(&mut course, source);
        }
        course.stretch().at(source.monotonic().unwrap_or_default())
    }

    /// Reads the host's clock although that is not due.
    #[cold]
    pub fn look_now(&self, source: &dyn PhysicalClock) {
        self.look(&mut self.course.lock(), source);
    }

    fn look(&self, course: &mut Course, source: &dyn PhysicalClock) {
        let seen = look(source);
        if let Ok(look) = &seen {
            self.host_offset.store(look.offset, Ordering::Relaxed);
        }
        let (failure, seen) = (seen.as_ref().err().cloned(), seen.ok());
        if !course.is_kept_by(source.monotonic().unwrap_or_default(), seen.as_ref()) {
            let version = self.version.load(Ordering::Relaxed);
            self.version.store(version + 1, Ordering::Relaxed);
            fence(Ordering::SeqCst);
            let before = course.stretch();
            let event = course.steer(source.monotonic().unwrap_or_default(), seen.as_ref());
            if course.stretch() != before {
                self.store(&course.stretch());
            }
            self.version.store(version + 2, Ordering::Release);
            say(event, failure);
        }
        self.next.store(course.next, Ordering::Relaxed);
    }

    fn load(&self) -> Stretch {
        Stretch {
            from: self.from.load(Ordering::Relaxed),
            unix_nanos: self.unix_nanos.load(Ordering::Relaxed),
            speed: self.speed.load(Ordering::Relaxed),
            error_nanos: self.error_nanos.load(Ordering::Relaxed),
            growth: self.growth.load(Ordering::Relaxed),
        }
    }

    fn store(&self, stretch: &Stretch) {
        self.from.store(stretch.from, Ordering::Relaxed);
        self.unix_nanos.store(stretch.unix_nanos, Ordering::Relaxed);
        self.speed.store(stretch.speed, Ordering::Relaxed);
        self.error_nanos.store(stretch.error_nanos, Ordering::Relaxed);
        self.growth.store(stretch.growth, Ordering::Relaxed);
    }

    /// The host's own time of day.
    pub fn host(&self, source: &dyn PhysicalClock) -> u64 {
        source.monotonic().unwrap_or_default().saturating_add_signed(self.host_offset.load(Ordering::Relaxed))
    }

    /// What this node's time was when its host's clock last showed `host`.
    pub(crate) fn at_host(&self, host: u64) -> u64 {
        self.course.lock().at_host(host)
    }

    /// What the store had seen before this process.
    pub fn floor(&self) -> u64 {
        self.floor
    }

    /// See [`Course::verdict`].
    pub fn verdict(&self, source: &dyn PhysicalClock) -> Option<String> {
        self.course.lock().verdict(source.monotonic().unwrap_or_default())
    }

    /// The mark that the store must be given now, if any.
    pub(crate) fn mark_due(&self, source: &dyn PhysicalClock) -> Option<Mark> {
        let hurries = {
            let mut course = self.course.lock();
            // What is written now must hold for whatever comes after.
            course.may_hurry &= course.wants_hurry;
            course.wants_hurry
        };
        let monotonic = source.monotonic().unwrap_or_default();
        let reading = self.read(source);
        self.marks.lock().due(self.boot, monotonic, reading.unix_nanos.saturating_add(reading.error_nanos), hurries)
    }

    /// What became of it.
    pub(crate) fn mark_written(&self, source: &dyn PhysicalClock, mark: Mark, done: bool) {
        self.marks.lock().written(mark, done, source.monotonic().unwrap_or_default());
        if done {
            self.course.lock().may_hurry = mark.hurries;
        }
    }
}

/// How far the host's clock is ahead of its monotonic one.
fn look(source: &dyn PhysicalClock) -> Result<Look, ClockError> {
    let mut best: Option<Look> = None;
    for _ in 0..TRIES {
        let before = source.monotonic().unwrap_or_default();
        let reading = source.read()?;
        let slack = source.monotonic().unwrap_or_default().saturating_sub(before) / 2;
        if best.is_none_or(|best| slack < best.slack) {
            best = Some(Look { offset: reading.unix_nanos.wrapping_sub(before + slack) as i64, slack, error_nanos: reading.error_nanos });
        }
        if slack <= CLOSE {
            break;
        }
    }
    best.ok_or_else(|| ClockError::Source("no reading".into()))
}

fn say(event: Option<Event>, failure: Option<ClockError>) {
    match (event, failure) {
        (None, _) => {}
        (Some(event @ Event::Agrees), _) => tracing::info!("{event}"),
        (Some(event), None) => tracing::warn!("{event}"),
        (Some(event), Some(error)) => tracing::warn!(%error, "{event}"),
    }
}
