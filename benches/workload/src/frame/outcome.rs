//! The figures of a run, of any workload: what `--json` writes, `--csv` has as a table, the table for people shows and the report draws.

use std::fmt::Write as _;

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::connect::Session;
use super::machine::ServerFigures;
use super::stats::Summary;
use crate::tpcc::figures::Figures;

/// The figures of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// `tpcc`, `bank`, …
    pub workload: String,
    /// What the server calls itself.
    pub server: String,
    /// What was asked for, in words.
    pub settings: String,
    /// Sessions.
    pub connections: usize,
    /// Gateways.
    pub gateways: usize,
    /// Transactions of all kinds a second, those that failed left out.
    pub rate: f64,
    /// TPC-C: New-Order transactions per minute, those rolled back on purpose included (5.4.2).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tpmc: Option<f64>,
    /// TPC-C with typing and thinking: `tpmc` of the most that is possible, in percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub efficiency: Option<f64>,
    /// TPC-C: whether every kind's 90th percentile is shown to be within the specification's limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within_limits: Option<bool>,
    /// TPC-C: districts in which a delivery found nothing to deliver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped_districts: Option<u64>,
    /// TPC-C: what was asked for, and what the figures are judged by.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tpcc: Option<Figures>,
    /// What is wrong with the run, or with the server, beyond transactions that failed.
    #[serde(default)]
    pub faults: Vec<String>,
    /// What a reader of the figures has to know.
    #[serde(default)]
    pub remarks: Vec<String>,
    /// CPU and disk of servers on this machine that were watched.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<ServerFigures>,
    /// By transaction and by second.
    pub summary: Summary,
}

/// What the server at this URL calls itself, shortened.
pub(crate) async fn server_name(session: &Session) -> Result<String> {
    let version: String = session.client.query_one("select version()", &[]).await?.get(0);
    Ok(version.split(',').next().unwrap_or_default().chars().take(60).collect())
}

impl Outcome {
    /// Of a run of this workload, without what only TPC-C has.
    pub fn new(workload: &str, server: String, settings: String, connections: usize, gateways: usize, summary: Summary) -> Self {
        let silent = summary.kinds.iter().filter(|kind| kind.unanswered > 0);
        let faults =
            silent.map(|k| format!("{}: {} had no answer {:.0} s after the end", k.name, k.unanswered, summary.after_seconds)).collect();
        Outcome {
            workload: workload.to_owned(),
            server,
            settings,
            connections,
            gateways,
            rate: summary.kinds.iter().map(|k| k.rate).sum(),
            tpmc: None,
            efficiency: None,
            within_limits: None,
            skipped_districts: None,
            tpcc: None,
            faults,
            remarks: Vec::new(),
            servers: Vec::new(),
            summary,
        }
    }

    /// Whether nothing failed, and the run is worth its figures.
    pub(crate) fn is_clean(&self) -> bool {
        self.faults.is_empty() && self.summary.kinds.iter().all(|k| k.failures() == 0)
    }

    /// The figures as a table for people.
    pub fn table(&self) -> String {
        let mut out = format!(
            "{}\n{}, {}, {} connections, {} gateways, {:.0} s measured\n\n",
            self.server, self.workload, self.settings, self.connections, self.gateways, self.summary.seconds
        );
        out += &format!(
            "{:<18}{:>9}{:>9}{:>9}{:>9}{:>9}{:>9}{:>9}{:>9}{:>9}{:>9}{:>8}\n",
            "transaction", "count", "/s", "mean", "p50", "p90", "p95", "p99", "p99.9", "max ms", "retries", "errors"
        );
        for kind in &self.summary.kinds {
            let _ = write!(out, "{:<18}{:>9}{:>9.1}", kind.name, kind.count, kind.rate);
            for ms in [kind.mean_ms, kind.p50_ms, kind.p90_ms, kind.p95_ms, kind.p99_ms, kind.p999_ms] {
                let _ = if kind.count > 0 { write!(out, "{ms:>9.2}") } else { write!(out, "{:>9}", "–") };
            }
            let _ = writeln!(out, "{:>9.1}{:>9}{:>8}", kind.max_ms, kind.restarts(), kind.failures());
            for (what, counts) in [("retry", &kind.retries), ("error", &kind.errors)] {
                for (code, count) in counts {
                    let _ = writeln!(out, "{:<18}{what} {code}: {count}", "");
                }
            }
        }
        out += &match (&self.tpcc, self.tpmc) {
            (Some(figures), Some(tpmc)) => figures.told(&self.summary, tpmc, self.efficiency),
            _ => format!("\n{:.1} transactions/s\n", self.rate),
        };
        for (word, all) in [("note", &self.remarks), ("FAULT", &self.faults)] {
            for one in all {
                let _ = writeln!(out, "{word}: {one}");
            }
        }
        out
    }

    /// The table for spreadsheets: a row a kind of transaction, latencies in milliseconds.
    pub fn csv(&self) -> String {
        let mut out = String::from(
            "workload,basis,server,settings,connections,seconds,transaction,count,per_second,mean_ms,p50_ms,p90_ms,p95_ms,p99_ms,p999_ms,max_ms,retries,errors\n",
        );
        let quoted = |text: &str| format!("\"{}\"", text.replace('"', "\"\""));
        let basis = self.tpcc.as_ref().map_or("", |figures| &figures.basis);
        for kind in &self.summary.kinds {
            let words = [&self.workload, basis, &self.server, &self.settings].map(quoted).join(",");
            let _ = write!(out, "{words},{},{:.3},{},{},{:.3}", self.connections, self.summary.seconds, kind.name, kind.count, kind.rate);
            for ms in [kind.mean_ms, kind.p50_ms, kind.p90_ms, kind.p95_ms, kind.p99_ms, kind.p999_ms, kind.max_ms] {
                let _ = write!(out, ",{ms:.3}");
            }
            let _ = writeln!(out, ",{},{}", kind.restarts(), kind.failures());
        }
        out
    }
}
