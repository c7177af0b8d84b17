//! Ramp, measurement, what is still under way at its end, and the view on the terminal.

use std::io::{IsTerminal, Write};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail};
use futures::future::BoxFuture;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::page::{self, PageAddress};
use super::stats::{Stats, Summary};

/// Whoever waits longer for the end of a run is told why.
const TOLD_AFTER: Duration = Duration::from_secs(1);

/// How long a run is, and who may look at it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Course {
    /// Before anything counts.
    pub ramp: Duration,
    /// What counts.
    pub duration: Duration,
    /// How long after the end the server may take to answer what is under way. What is not answered then is given up, and reported.
    pub grace: Duration,
    /// Where the figures can be read while it runs.
    pub page: Option<PageAddress>,
}

/// What works during a run: told when to stop, it comes to an end.
pub(crate) type Task = Box<dyn FnOnce(Stop) -> BoxFuture<'static, Result<()>> + Send>;

/// Told to terminals when the run is over.
pub(crate) type Stop = watch::Receiver<bool>;

/// Whether the run is over.
pub(crate) fn stopped(stop: &Stop) -> bool {
    *stop.borrow()
}

/// Sleeps, but not beyond the end of the run.
pub(crate) async fn pause(stop: &mut Stop, time: Duration) {
    if time.is_zero() {
        return;
    }
    tokio::select! {
        biased;
        _ = stop.wait_for(|over| *over) => {}
        () = sleep(time) => {}
    }
}

/// Runs tasks for the length of `course`, or until this process is interrupted (SIGINT); each is told when to stop. Answers the figures, of what was
/// measured. A second interrupt gives up at once what is under way.
pub(crate) async fn run(stats: &Stats, course: Course, names: &[&'static str], tasks: Vec<Task>) -> Result<Summary> {
    let (over, stop) = watch::channel(false);
    if let Some(address) = course.page {
        let listener = TcpListener::bind(address.0).await.with_context(|| format!("the page of the figures at {}", address.0))?;
        tokio::spawn(page::serve(listener, stats.clone(), stop.clone()));
    }
    stats.start();
    let mut working: JoinSet<Result<()>> = JoinSet::new();
    for task in tasks {
        working.spawn(task(stop.clone()));
    }
    let view = tokio::spawn(view(stats.clone(), course, names.iter().map(|n| (*n).to_owned()).collect(), stop));
    let mut interrupted = Box::pin(tokio::signal::ctrl_c());
    tokio::select! { biased; _ = &mut interrupted => bail!("interrupted before anything was measured"), () = sleep(course.ramp) => {} }
    let began_unix_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
    stats.measure();
    let began = Instant::now();
    tokio::select! { biased; _ = &mut interrupted => {}, () = sleep_until(began + course.duration) => {} }
    let measured = began.elapsed();
    stats.end();
    let _ = over.send(true);
    let _ = view.await;
    let mut outcomes = Vec::new();
    let finish = async {
        while let Some(outcome) = working.join_next().await {
            outcomes.push(outcome);
        }
    };
    let told = async {
        sleep(TOLD_AFTER.min(course.grace)).await;
        eprintln!("{} transactions under way: the server has {} s to answer", stats.under_way(), course.grace.as_secs());
        sleep(course.grace.saturating_sub(TOLD_AFTER)).await;
    };
    tokio::select! {
        () = finish => {}
        () = told => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    let mut summary = stats.summary(measured);
    summary.began_unix_ms = began_unix_ms;
    summary.after_seconds = (began.elapsed() - measured).as_secs_f64();
    // What still works is given up with the set.
    for outcome in outcomes {
        outcome??;
    }
    Ok(summary)
}

/// One line a second on a terminal (rewritten), one in ten seconds otherwise.
async fn view(stats: Stats, course: Course, names: Vec<String>, mut stop: Stop) {
    let live = std::io::stderr().is_terminal();
    let total = (course.ramp + course.duration).as_secs().max(1);
    let every = if live { 1 } else { 10 };
    let mut next = every;
    while !stopped(&stop) {
        pause(&mut stop, Duration::from_secs(1)).await;
        let second = stats.elapsed().as_secs();
        if second < next {
            continue;
        }
        next = second + every;
        let summary = stats.summary(stats.elapsed().saturating_sub(course.ramp).max(Duration::from_millis(1)));
        let rates = stats.last_second();
        let (errors, retries) = summary.kinds.iter().fold((0, 0), |(e, r), k| (e + k.failures(), r + k.restarts()));
        let parts: Vec<String> = names
            .iter()
            .zip(&rates)
            .zip(&summary.kinds)
            .map(|((name, rate), kind)| format!("{name} {rate}/s p50 {:.1} p99 {:.1} ms", kind.p50_ms, kind.p99_ms))
            .collect();
        let done = (second * 20 / total).min(20) as usize;
        let bar = format!("{}{}", "█".repeat(done), "░".repeat(20 - done));
        let phase = if second < course.ramp.as_secs() { "ramp" } else { "run " };
        let line = format!("{phase} {bar} {second:>4} s │ {} │ errors {errors}, retries {retries}", parts.join(" │ "));
        if live {
            eprint!("\r\x1b[2K{line}");
            let _ = std::io::stderr().flush();
        } else {
            eprintln!("{line}");
        }
    }
    if live {
        eprintln!();
    }
}
