//! What a run of TPC-C is judged by: limits of response times, deliveries that are left, what is possible at all, and the shares of the input. Load
//! generators write down what they counted, so that several can be judged as one.

use std::fmt::Write as _;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

use super::audit::{Input, Share};
use super::deliveries::{Mode, Skipped};
use super::pace::Mix;
use super::places::{PlaceFigures, told};
use super::possible::{Possible, possible};
use super::{DEFERRED, KINDS, QUEUED};
use crate::frame::outcome::Outcome;
use crate::frame::stats::{KindSummary, Summary};

/// Stands wherever a figure stands.
pub(crate) const BASIS: &str = "derived from TPC-C, not audited, not comparable with published results";
/// New-Orders a minute and warehouse that users who type and think can reach with any mix that is allowed (4.2.2).
const PACED_TPMC_MAX: f64 = 12.86;
/// Limits of the 90th percentile in seconds, by kind (5.2.5.7; 2.7.2.2 for what is deferred).
const LIMITS_SECONDS: [u64; 6] = [5, 5, 5, 5, 20, 80];
/// A ramp that is long enough for users who type and think: three of their turns.
pub(crate) const PACED_RAMP_SECONDS: u64 = 60;
/// A run whose figure chance moves by more than this share is called short.
const SHORT: f64 = 0.1;
/// Measurements of several load generators that overlap by less than this share are no common measurement.
const OVERLAP: f64 = 0.95;

/// What a run was asked for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Setup {
    /// Warehouses of the data set.
    pub warehouses: i32,
    /// The first one with terminals.
    pub first_warehouse: i32,
    /// Warehouses with terminals, from the first on.
    pub active_warehouses: i32,
    /// Terminals.
    pub terminals: usize,
    /// Of the specification's keying and think times; 0 is without waiting.
    pub wait: f64,
    /// Transactions by kind.
    pub mix: Mix,
    /// Who runs deliveries.
    pub deliveries: Mode,
    /// Foreign keys between the tables: the schema has ten.
    pub foreign_keys: i64,
    /// The level at which transactions begin.
    pub isolation: String,
    /// Before the measurement.
    pub ramp_seconds: f64,
}

impl Setup {
    /// How long what is under way at the end is waited for: as long as it may take.
    pub fn grace(&self) -> Duration {
        let kinds = (0..KINDS.len()).filter(|kind| self.expects(*kind));
        Duration::from_secs(kinds.map(|kind| LIMITS_SECONDS[kind]).max().unwrap_or(0))
    }

    /// Whether there are transactions of this kind.
    pub(crate) fn expects(&self, kind: usize) -> bool {
        if kind == DEFERRED { self.deliveries == Mode::Deferred && self.mix.has(QUEUED) } else { self.mix.has(kind) }
    }

    fn words(&self) -> String {
        let mut words = format!("{} warehouses", self.warehouses);
        if self.active_warehouses != self.warehouses {
            let last = self.first_warehouse + self.active_warehouses - 1;
            let _ = write!(words, " (terminals at {} to {last})", self.first_warehouse);
        }
        match self.wait {
            0.0 => words += ", no wait",
            1.0 => words += ", keying and think times",
            factor => _ = write!(words, ", {factor} of the keying and think times"),
        }
        let _ = write!(words, ", {} terminals", self.terminals);
        if self.mix != Mix::STANDARD {
            let _ = write!(words, ", mix {}", self.mix);
        }
        words += if self.deliveries == Mode::Deferred { ", deliveries deferred" } else { ", deliveries synchronous" };
        match self.foreign_keys {
            0 => words += ", no foreign keys",
            count => _ = write!(words, ", {count} foreign keys"),
        }
        format!("{words}, {}", self.isolation)
    }
}

/// Whether a kind of transaction kept its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verdict {
    /// At least nine of ten did.
    Within,
    /// They did not.
    Beyond,
    /// There was not one, so nothing is shown.
    NoSamples,
}

impl Verdict {
    fn of(kind: &KindSummary, limit: Duration) -> Self {
        match kind.beyond(limit) {
            (_, 0) => Verdict::NoSamples,
            (beyond, all) if 10 * beyond > all => Verdict::Beyond,
            _ => Verdict::Within,
        }
    }
}

/// What only TPC-C has among its figures.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Figures {
    /// [`BASIS`].
    pub basis: String,
    /// What was asked for.
    pub setup: Setup,
    /// What was sent.
    pub input: Input,
    /// Deliveries that found nothing.
    pub skipped: Skipped,
    /// What a server without latency would reach; none without waiting.
    pub possible: Option<Possible>,
    /// By kind, as in the summary.
    pub verdicts: Vec<Verdict>,
    /// New-Orders by gateway, if they were told apart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub places: Vec<PlaceFigures>,
}

/// What a run was and what was counted in it.
#[derive(Clone, Debug)]
pub(crate) struct Counted {
    /// What the server calls itself.
    pub server: String,
    /// Connections, those for deliveries included.
    pub connections: usize,
    /// Gateways.
    pub gateways: usize,
    /// What was asked for.
    pub setup: Setup,
    /// What was sent.
    pub input: Input,
    /// Deliveries that found nothing.
    pub skipped: Skipped,
    /// Latencies, errors, what was left.
    pub summary: Summary,
}

impl Counted {
    /// The figures, with what is wrong about them.
    pub fn judged(self) -> Outcome {
        let Counted { server, connections, gateways, setup, input, skipped, summary } = self;
        let minutes = summary.seconds / 60.0;
        let tpmc = summary.kinds[0].rate * 60.0;
        let possible = possible(setup.mix, setup.wait, setup.terminals, minutes);
        let limits = summary.kinds.iter().zip(LIMITS_SECONDS);
        let verdicts: Vec<Verdict> = limits.map(|(kind, limit)| Verdict::of(kind, Duration::from_secs(limit))).collect();
        let judged = || (0..verdicts.len()).filter(|kind| setup.expects(*kind)).map(|kind| verdicts[kind]);
        let within = judged().all(|verdict| verdict == Verdict::Within);
        // A delivery counts once: when it is run, not when it is queued.
        let queued = |kind: usize| kind == QUEUED && setup.deliveries == Mode::Deferred;
        let rate = summary.kinds.iter().enumerate().filter(|(kind, _)| !queued(*kind)).map(|(_, k)| k.rate).sum();
        let efficiency = (setup.wait > 0.0).then(|| 100.0 * tpmc * setup.wait / (PACED_TPMC_MAX * f64::from(setup.active_warehouses)));
        let words = setup.words();
        let figures = Figures { basis: BASIS.to_owned(), setup, input, skipped, possible, verdicts, places: Vec::new() };
        let (faults, remarks) = (figures.faults(&summary, tpmc), figures.remarks());
        Outcome {
            rate,
            tpmc: Some(tpmc),
            efficiency,
            within_limits: Some(within),
            skipped_districts: Some(skipped.districts),
            tpcc: Some(figures),
            faults,
            remarks,
            ..Outcome::new("tpcc", server, words, connections, gateways, summary)
        }
    }

    /// What load generators wrote down that measured one data set at the same time, each with terminals at warehouses of its own.
    pub fn merged(all: &[Outcome]) -> Result<Self> {
        let figures: Vec<&Figures> = all.iter().filter_map(|run| run.tpcc.as_ref()).collect();
        ensure!(!all.is_empty() && figures.len() == all.len(), "only figures of `workload tpcc run --json` can be merged");
        let summaries: Vec<&Summary> = all.iter().map(|run| &run.summary).collect();
        let first = &figures[0].setup;
        for other in &figures {
            let same = Setup { first_warehouse: 0, active_warehouses: 0, terminals: 0, foreign_keys: 0, ..other.setup.clone() };
            let wanted = Setup { first_warehouse: 0, active_warehouses: 0, terminals: 0, foreign_keys: 0, ..first.clone() };
            ensure!(same == wanted, "the runs were asked for different things: {}; {}", first.words(), other.setup.words());
        }
        let mut places: Vec<(i32, i32)> = figures.iter().map(|f| (f.setup.first_warehouse, f.setup.active_warehouses)).collect();
        places.sort_unstable();
        ensure!(
            places.windows(2).all(|pair| pair[0].0 + pair[0].1 <= pair[1].0),
            "two runs had terminals at the same warehouses: give each its own with --first-warehouse and --active-warehouses"
        );
        let began = summaries.iter().map(|s| s.began_unix_ms).max().unwrap_or(0) as f64;
        let ended = summaries.iter().map(|s| s.began_unix_ms as f64 + 1000.0 * s.seconds).fold(f64::MAX, f64::min);
        let longest = summaries.iter().map(|s| 1000.0 * s.seconds).fold(0.0, f64::max);
        ensure!(
            ended - began >= OVERLAP * longest,
            "the runs measured together for {:.0} s of {:.0} s only: their sum is no throughput. Start them together, with the same --ramp and --duration",
            ((ended - began) / 1000.0).max(0.0),
            longest / 1000.0
        );
        let (mut input, mut skipped) = (Input::default(), Skipped::default());
        for figures in &figures {
            input.add(&figures.input);
            skipped.deliveries += figures.skipped.deliveries;
            skipped.districts += figures.skipped.districts;
        }
        let setup = Setup {
            first_warehouse: places[0].0,
            active_warehouses: figures.iter().map(|f| f.setup.active_warehouses).sum(),
            terminals: figures.iter().map(|f| f.setup.terminals).sum(),
            ..first.clone()
        };
        Ok(Counted {
            server: all[0].server.clone(),
            connections: all.iter().map(|run| run.connections).sum(),
            gateways: all.iter().map(|run| run.gateways).max().unwrap_or(1),
            setup,
            input,
            skipped,
            summary: Summary::merged(&summaries),
        })
    }
}

impl Figures {
    /// What makes the figures worthless, or says that the server did not do its work.
    fn faults(&self, summary: &Summary, tpmc: f64) -> Vec<String> {
        let mut faults = Vec::new();
        if let Some(possible) = self.possible.filter(|possible| tpmc > possible.most) {
            faults.push(format!(
                "{tpmc:.1} New-Orders a minute are more than {} terminals send to a server without latency ({:.1}, and {:.1} in one run of a thousand): \
                 the measurement is wrong",
                self.setup.terminals, possible.mean, possible.most
            ));
        }
        for (number, kind) in summary.kinds.iter().enumerate() {
            let limit = LIMITS_SECONDS[number];
            let (beyond, all) = kind.beyond(Duration::from_secs(limit));
            // Without waiting the limits of terminals are no rule, only a measure; those of queued deliveries are both.
            if self.verdicts[number] == Verdict::Beyond && (self.setup.wait > 0.0 || number == DEFERRED) {
                faults.push(format!("{}: {beyond} of {all} took longer than {limit} s, a tenth may", kind.name));
            } else if kind.unanswered > 0 {
                faults.push(format!("{}: {} had no answer {:.0} s after the end", kind.name, kind.unanswered, summary.after_seconds));
            }
        }
        let deliveries =
            summary.kinds.get(if self.setup.deliveries == Mode::Deferred { DEFERRED } else { QUEUED }).map_or(0, |kind| kind.count);
        if self.skipped.deliveries > (deliveries / 100).max(1) {
            faults.push(format!(
                "{} of {deliveries} deliveries found nothing to deliver in some district: one in a hundred may (2.7.4.2)",
                self.skipped.deliveries
            ));
        }
        let wrong = self.input.shares(self.setup.warehouses).into_iter().filter(|share| share.is_wrong());
        faults.extend(wrong.map(|share| format!("the input is not that of 5.5.1.5: {}", share.told())));
        faults
    }

    /// What a reader has to know.
    fn remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        if self.setup.wait > 0.0 && self.setup.ramp_seconds < PACED_RAMP_SECONDS as f64 {
            let ramp = self.setup.ramp_seconds;
            remarks.push(format!("a ramp of {ramp:.0} s is short: after {PACED_RAMP_SECONDS} s all users have had their turns"));
        }
        if let Some(possible) = self.possible {
            let chance = possible.most / possible.mean - 1.0;
            if chance > SHORT {
                remarks.push(format!(
                    "a short run: chance alone moves its figure by up to {:.0} %; the specification measures two hours",
                    100.0 * chance
                ));
            }
        }
        if self.setup.mix != Mix::STANDARD {
            remarks.push("the mix is not the default one: the figure is no tpmC of others".to_owned());
        }
        remarks
    }

    /// What stands below the table.
    pub fn told(&self, summary: &Summary, tpmc: f64, efficiency: Option<f64>) -> String {
        let mut out = format!("\ntpmC {tpmc:.1} ({})\n", self.basis);
        if let (Some(efficiency), Some(possible)) = (efficiency, self.possible) {
            let _ = writeln!(
                out,
                "{efficiency:.1} % of the most that users can do ({PACED_TPMC_MAX} a warehouse); a server without latency has {:.1}, single runs up to {:.1}",
                possible.mean, possible.most
            );
        }
        let of = |wanted: Verdict| -> Vec<&str> {
            let kinds = summary.kinds.iter().enumerate().filter(|(n, _)| self.setup.expects(*n) && self.verdicts.get(*n) == Some(&wanted));
            kinds.map(|(_, kind)| kind.name.as_str()).collect()
        };
        let (beyond, none) = (of(Verdict::Beyond), of(Verdict::NoSamples));
        out += "response times: ";
        out += &match (beyond.is_empty(), none.is_empty()) {
            (true, true) => "all within the limits of 5.2.5.7 and 2.7.2".to_owned(),
            (false, _) => format!("NOT all within the limits of 5.2.5.7 and 2.7.2: {}", beyond.join(", ")),
            (true, false) => "no verdict".to_owned(),
        };
        if !none.is_empty() {
            let _ = write!(out, "; there was no {}", none.join(", no "));
        }
        out.push('\n');
        if let Some(deferred) = summary.kinds.get(DEFERRED) {
            let _ = writeln!(
                out,
                "deliveries: {} done in the measurement, {} queued at its end, {} of them not done {:.0} s later",
                deferred.count, deferred.under_way_at_end, deferred.unanswered, summary.after_seconds
            );
        }
        if self.skipped.districts > 0 {
            let _ = writeln!(out, "deliveries found nothing to deliver in {} districts (2.7.4.2)", self.skipped.districts);
        }
        if !self.places.is_empty() {
            out += &told(&self.places);
        }
        let shares = self.input.shares(self.setup.warehouses);
        let told: Vec<String> = shares.iter().map(Share::told).collect();
        let _ = write!(out, "input (5.5.1.5): {}", told.join(", "));
        let chance = shares.iter().any(Share::is_beyond) && !shares.iter().any(Share::is_wrong);
        out += if chance { "; what is beyond its bounds is so by chance, of so few\n" } else { "\n" };
        out
    }
}
