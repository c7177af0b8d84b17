//! Which clock a node trusts, and what it does while that clock is wrong.

use std::sync::Arc;
#[cfg(debug_assertions)]
use std::sync::atomic::AtomicI64;
use std::time::Duration;

#[cfg(debug_assertions)]
use anyhow::bail;
use anyhow::{Context as _, Result};
use meridian_clock::{BoundedClock, Clock, KernelClock, PhysicalClock, SharedHostClock};
use meridian_replication::store::time_mark;
use meridian_storage::Engine;
use parking_lot::Mutex;

use super::flags;
use crate::http::Metric;
use crate::node::Node;

/// Waits shorter than this are not worth a word.
const WORTH_SAYING: Duration = Duration::from_secs(1);
/// Between two looks at the clock's state.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Between two lines in the log about the same state.
const SAY_EVERY: Duration = Duration::from_secs(3600);
/// A node that waits for its clock says so more often.
const SAY_WAITING_EVERY: Duration = Duration::from_secs(30);
/// A difference between the database's time and the host's clock that people may stumble over.
const FAR: Duration = Duration::from_secs(60);

/// Flags about time, of a node that has peers.
#[derive(Clone, Debug, clap::Args)]
pub struct ClockFlags {
    /// Maximum error of this host's clock, for example 5ms. By default the node uses the kernel's error bound, which chrony maintains.
    #[arg(long, value_parser = flags::duration)]
    pub(crate) clock_bound: Option<Duration>,
    /// Declares that all nodes run on this host and share its clock.
    #[arg(long, conflicts_with = "clock_bound")]
    pub(crate) shared_host_clock: bool,
}

/// A wrong clock, for tests.
#[cfg(debug_assertions)]
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SkewFlags {
    /// Offsets the clock for tests, for example by -3ms. In a cluster, the offset must be within the clock bound.
    #[arg(long, value_parser = flags::skew, default_value = "0ms", allow_hyphen_values = true)]
    pub clock_skew: i64,
}

/// The clock that the flags name. A single node has no flags about time: it has one clock and waits for nobody.
pub(super) fn source(flags: Option<&ClockFlags>) -> Arc<dyn PhysicalClock> {
    match flags {
        None => Arc::new(SharedHostClock),
        Some(ClockFlags { clock_bound: Some(bound), .. }) => Arc::new(BoundedClock::new(*bound)),
        Some(ClockFlags { shared_host_clock: true, .. }) => Arc::new(SharedHostClock),
        Some(_) => Arc::new(KernelClock),
    }
}

/// The clock with the skew of `--clock-skew`, the skew, and how far it may go.
#[cfg(debug_assertions)]
pub(super) fn skewed(
    source: Arc<dyn PhysicalClock>,
    skew: &SkewFlags,
    flags: Option<&ClockFlags>,
) -> Result<(Arc<dyn PhysicalClock>, Arc<AtomicI64>, Option<Duration>)> {
    let bound = flags.map(|flags| flags.clock_bound.unwrap_or_default());
    if bound.is_some_and(|bound| !crate::faults::within(skew.clock_skew, bound)) {
        bail!("--clock-skew lies beyond --clock-bound: such a cluster promises nothing");
    }
    let skew_nanos = Arc::new(AtomicI64::new(skew.clock_skew));
    Ok((Arc::new(crate::faults::SkewedClock::new(source, skew_nanos.clone())), skew_nanos, bound))
}

/// Refuses a clock that gives no reading or no bound, before anything is made for it.
pub(super) fn check(source: &dyn PhysicalClock) -> Result<()> {
    source.read().map(drop).map_err(anyhow::Error::new)
}

/// Starts the node's time, above what its store has seen.
pub(super) fn start(source: Arc<dyn PhysicalClock>, single: bool, engine: &dyn Engine) -> Result<Clock> {
    let mark = time_mark(engine).context("reading what the store remembers of the node's time")?;
    let clock = if single { Clock::alone(source, mark) } else { Clock::among_peers(source, mark) };
    clock.map_err(anyhow::Error::new)
}

/// Waits until the clock has passed what the node's store has seen of it. A node that took part before would break promises that it gave.
pub(super) async fn catch_up(clock: &Clock, not_ready: &Mutex<Option<String>>) {
    let mut said: Option<tokio::time::Instant> = None;
    while let Some(rest) = clock.behind() {
        if rest >= WORTH_SAYING {
            let why = format!(
                "the clock of this host is {rest:.1?} behind what this node has served already: it waits for as long, or until the clock is set right"
            );
            if said.is_none_or(|at| at.elapsed() >= SAY_WAITING_EVERY) {
                tracing::warn!("{why}");
                said = Some(tokio::time::Instant::now());
            }
            *not_ready.lock() = Some(why);
        }
        tokio::time::sleep(rest.min(LOOK_EVERY)).await;
    }
}

/// Watches a running node's clock; answers why the node must stop serving, if ever.
pub(super) async fn watch(clock: &Clock) -> String {
    let mut said: Option<tokio::time::Instant> = None;
    loop {
        if let Some(why) = clock.verdict() {
            return why;
        }
        let (own, host) = (clock.now().latest, clock.wall());
        if own.since(host) >= FAR && said.is_none_or(|at| at.elapsed() >= SAY_EVERY) {
            let (ahead, rest) = (own.since(host), own.since(host) * 2);
            tracing::warn!(
                ahead_seconds = ahead.as_secs(),
                rest_seconds = rest.as_secs(),
                "the store holds timestamps ahead of the host's clock: the database's time runs at half speed until they meet"
            );
            said = Some(tokio::time::Instant::now());
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Figures of the clock.
pub(super) fn metrics(node: &Node) -> Vec<Metric> {
    let clock = node.store.clock();
    let host = clock.wall();
    let own = clock.at_wall(host);
    vec![
        Metric::seconds(
            "clock_error_seconds",
            "The present bound on the error of this node's clock.",
            Duration::from_nanos(clock.error_nanos()),
        ),
        Metric::seconds("clock_ahead_seconds", "By how much the database's time is ahead of the host's clock.", own.since(host)),
        Metric::seconds("clock_behind_seconds", "By how much it is behind.", host.since(own)),
    ]
}
