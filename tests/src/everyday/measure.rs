//! Both servers in turns.
//!
//! A piece runs once on each server first: that tells whether the answers agree, and warms both up. What is quick runs once more, to show how many runs make a round that can be
//! measured: the first time, plans are made and caches filled. Then as many rounds follow as were asked for and time allows. What takes so long that there is no time for a second run is taken as it was.

use std::ops::Range;
use std::time::{Duration, Instant, SystemTime};

use super::client::{Answer, Failure};
use super::list::Piece;
use super::server::Server;
use super::text::Numbers;
use crate::heavy::neighbours::{Neighbours, Times, Wish};

/// How long a round should take on the quicker server; beside neighbours, whose slow answers are few, it takes longer.
const ROUND: Duration = Duration::from_millis(100);
const ROUND_BESIDE: Duration = Duration::from_millis(500);
/// A round takes so many times as long on the slower server at most, unless it has a single run.
const SLOWER_MAX: f64 = 4.0;
/// Runs of a round.
const RUNS_MAX: f64 = 1_000.0;

/// How to measure.
#[derive(Clone, Debug)]
pub struct Options {
    /// Rounds after the first run.
    pub rounds: usize,
    /// A piece that takes longer is ended.
    pub limit: Duration,
    /// Whether somebody reads rows beside it.
    pub neighbours: bool,
}

/// What a piece took on one server.
#[derive(Clone, Debug, Default)]
pub struct Taken {
    /// Seconds of a run in each round.
    pub rounds: Vec<f64>,
    /// How long the neighbour waited for his rows meanwhile.
    pub waits: Times,
    /// When the timed work of the rounds ran, for a profile.
    pub periods: Vec<Range<SystemTime>>,
    /// Why there is no time, or only the limit.
    pub failure: Option<Failure>,
}

impl Taken {
    fn add(&mut self, round: Round) {
        self.rounds.push(round.seconds);
        self.waits.add(round.waits);
        self.periods.extend(round.periods);
    }

    /// Seconds of a run: the median of the rounds, or the limit if it took longer.
    pub fn seconds(&self) -> Option<f64> {
        match &self.failure {
            Some(Failure::TooLong(limit)) => Some(limit.as_secs_f64()),
            Some(_) => None,
            None => {
                let mut rounds = self.rounds.clone();
                rounds.sort_by(f64::total_cmp);
                rounds.get(rounds.len() / 2).copied()
            }
        }
    }

    /// Whether it was ended.
    pub fn ended(&self) -> bool {
        matches!(self.failure, Some(Failure::TooLong(_)))
    }
}

/// What a piece took on both servers, PostgreSQL first.
#[derive(Clone, Debug)]
pub struct Measured {
    /// Times.
    pub taken: [Taken; 2],
    /// In what the answers differ.
    pub difference: Option<String>,
}

struct Round {
    /// Seconds of a run.
    seconds: f64,
    /// Of a run, with what comes before and after it.
    whole: f64,
    answer: Answer,
    waits: Times,
    periods: Vec<Range<SystemTime>>,
}

/// Measures a piece; after so much `time` no further round begins.
pub fn measure(servers: &mut [Server; 2], piece: &Piece, numbers: &Numbers, options: &Options, time: Duration) -> Measured {
    measure_with_first_run(servers, piece, numbers, options, time).0
}

/// [`measure`], and the seconds of the first run on each server if both have finished it.
pub fn measure_with_first_run(
    servers: &mut [Server; 2],
    piece: &Piece,
    numbers: &Numbers,
    options: &Options,
    time: Duration,
) -> (Measured, Option<[f64; 2]>) {
    let (began, mut taken, mut first) = (Instant::now(), [Taken::default(), Taken::default()], vec![]);
    for (server, taken) in servers.iter_mut().zip(&mut taken) {
        match server.begin(piece, numbers).and_then(|()| round(server, piece, numbers, options, 0..1)) {
            Ok(round) => first.push(round),
            Err(failure) => taken.failure = Some(failure),
        }
    }
    let (mut difference, mut first_run) = (None, None);
    if let [theirs, ours] = &first[..] {
        first_run = Some([theirs.seconds, ours.seconds]);
        difference = theirs.answer.difference(&ours.answer).filter(|_| piece.compared);
        let is_quick = first.iter().all(|round| round.whole < ROUND.as_secs_f64());
        let mut warm = vec![];
        for (server, taken) in servers.iter_mut().zip(&mut taken).filter(|_| is_quick) {
            match round(server, piece, numbers, options, 1..2) {
                Ok(round) => warm.push(round),
                Err(failure) => taken.failure = Some(failure),
            }
        }
        let one = if warm.len() == first.len() { &warm } else { &first };
        let runs = runs(one, options, time);
        let whole = Duration::from_secs_f64(one.iter().map(|round| round.whole).sum::<f64>() * runs as f64);
        for number in 0..options.rounds {
            if began.elapsed() + whole > time || taken.iter().any(|taken| taken.failure.is_some()) {
                break;
            }
            let from = 2 + number as i64 * runs;
            // Each server is the first one in every other round.
            for at in [number % 2, 1 - number % 2] {
                match round(&mut servers[at], piece, numbers, options, from..from + runs) {
                    Ok(round) => taken[at].add(round),
                    Err(failure) => taken[at].failure = Some(failure),
                }
            }
        }
    }
    let tried = taken.iter().any(|taken| !taken.rounds.is_empty());
    if !tried {
        let without_failure = taken.iter_mut().filter(|taken| taken.failure.is_none());
        for (taken, round) in without_failure.zip(first) {
            taken.add(round);
        }
    }
    for (server, taken) in servers.iter_mut().zip(&mut taken) {
        if let Err(failure) = server.end(piece) {
            taken.failure.get_or_insert(failure);
        }
    }
    (Measured { taken, difference }, first_run)
}

/// How many runs make a round.
fn runs(first: &[Round], options: &Options, time: Duration) -> i64 {
    let wanted = if options.neighbours { ROUND_BESIDE } else { ROUND }.as_secs_f64();
    let seconds = |of: fn(f64, f64) -> f64| first.iter().map(|round| round.seconds).reduce(of).unwrap_or(wanted).max(1e-6);
    let share = time.as_secs_f64() / options.rounds.max(1) as f64 / first.iter().map(|round| round.whole).sum::<f64>().max(1e-6);
    (wanted / seconds(f64::min)).min(wanted * SLOWER_MAX / seconds(f64::max)).min(share).clamp(1.0, RUNS_MAX) as i64
}

/// Runs a piece some times, with these numbers for `n`.
fn round(server: &mut Server, piece: &Piece, numbers: &Numbers, options: &Options, runs: Range<i64>) -> Result<Round, Failure> {
    let neighbours = options.neighbours.then(|| Neighbours::reading(server.port)).transpose()?;
    // Where something untimed stands between the runs, the neighbour is asked about each of them, else about all.
    let apart = !(piece.before.is_empty() && piece.after.is_empty());
    let (count, began) = ((runs.end - runs.start) as f64, Instant::now());
    let (mut took, mut answer, mut waits) = (Duration::ZERO, Answer::default(), Times::default());
    let mut periods = Vec::new();
    for n in runs.clone() {
        let numbers = numbers.with("n", n);
        server.prepare(&piece.before, &numbers)?;
        if let Some(neighbours) = neighbours.as_ref().filter(|_| apart || n == runs.start) {
            neighbours.take(Wish::Read);
        }
        let from = SystemTime::now();
        let done = server.work(piece, &numbers, options.limit)?;
        periods.push(from..SystemTime::now());
        if let Some(neighbours) = neighbours.as_ref().filter(|_| apart || n + 1 == runs.end) {
            waits.add(neighbours.take(Wish::Read));
        }
        server.prepare(&piece.after, &numbers)?;
        took += done.0;
        answer.add(done.1);
    }
    let whole = began.elapsed();
    if let Some(neighbours) = neighbours {
        neighbours.leave()?;
    }
    Ok(Round { seconds: took.as_secs_f64() / count, whole: whole.as_secs_f64() / count, answer, waits, periods })
}
