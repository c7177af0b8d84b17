//! What a day took: a table for people, and a line of JSON for each piece.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::list::{Piece, Who};
use super::measure::{Measured, Taken};

/// The worst pieces that are named below the table.
const WORST: usize = 20;
/// First runs that take more than so many times as long are named too.
const SLOW_FIRST_RUN: f64 = 4.0;

/// A measured piece.
#[derive(Clone, Debug)]
pub struct Line {
    /// Its name.
    pub name: String,
    /// Who does it.
    pub who: Who,
    /// Whether its mean is given apart.
    pub watched: bool,
    /// PostgreSQL and Meridian.
    pub taken: [Taken; 2],
    /// In what the answers differ.
    pub difference: Option<String>,
}

/// The pieces of a run, and the ratios of an earlier one.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// In the order of the list.
    pub lines: Vec<Line>,
    earlier: BTreeMap<String, f64>,
    /// The seconds of the first run on both servers, by the name of the piece.
    first_runs: BTreeMap<String, [f64; 2]>,
}

impl Line {
    /// With what a piece took.
    pub fn new(piece: &Piece, measured: Measured) -> Self {
        Line { name: piece.name.clone(), who: piece.who, watched: piece.watched, taken: measured.taken, difference: measured.difference }
    }

    /// How many times as long it takes on Meridian. If one of them was ended, it is at least, or at most, so many.
    pub fn ratio(&self) -> Option<f64> {
        let [theirs, ours] = [self.taken[0].seconds()?, self.taken[1].seconds()?];
        (theirs > 0.0 && !(self.taken[0].ended() && self.taken[1].ended())).then_some(ours / theirs)
    }

    /// As JSON, with the rows of the largest table.
    pub fn json(&self, rows: u32) -> Value {
        let [theirs, ours] = [0, 1].map(|at| {
            let taken = &self.taken[at];
            let wait = (taken.waits.count() > 0).then(|| taken.waits.permille(990).as_secs_f64() * 1e3);
            let failure = taken.failure.as_ref().map(ToString::to_string);
            json!({ "seconds": taken.seconds(), "rounds": taken.rounds, "neighbour_p99_ms": wait, "failure": failure })
        });
        json!({ "work": self.name, "who": self.who.name(), "watched": self.watched, "rows": rows, "postgresql": theirs, "meridian": ours,
            "ratio": self.ratio(), "difference": self.difference })
    }

    /// When Meridian did its timed work: a line for each run, with the name, and beginning and end in seconds since 1970.
    pub fn periods(&self) -> String {
        let seconds = |at: SystemTime| at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
        let line = |period: &Range<SystemTime>| format!("{}\t{:.6}\t{:.6}\n", self.name, seconds(period.start), seconds(period.end));
        self.taken[1].periods.iter().map(line).collect()
    }

    /// One line, for who waits.
    pub fn brief(&self) -> String {
        let [theirs, ours] = self.taken.each_ref().map(shown);
        let difference = self.difference.as_ref().map(|what| format!("; answers differ: {what}")).unwrap_or_default();
        format!("{:<60} {theirs:>10} {ours:>10} {:>8}{difference}", self.name, self.shown_ratio())
    }

    fn shown_ratio(&self) -> String {
        let bound = match (self.taken[0].ended(), self.taken[1].ended()) {
            (false, true) => "≥ ",
            (true, false) => "≤ ",
            _ => "",
        };
        self.ratio().map_or_else(|| "–".into(), |ratio| format!("{bound}{}", figures(ratio)))
    }
}

impl Report {
    /// An empty one; `earlier` are the JSON lines of another run, whose ratios stand beside the new ones.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn beside(earlier: Option<&Path>) -> Result<Self> {
        let mut report = Report::default();
        let Some(path) = earlier else { return Ok(report) };
        for line in std::fs::read_to_string(path).with_context(|| path.display().to_string())?.lines() {
            let line: Value = serde_json::from_str(line).with_context(|| format!("{}: {line}", path.display()))?;
            if let (Some(name), Some(ratio)) = (line["work"].as_str(), line["ratio"].as_f64()) {
                report.earlier.insert(name.to_owned(), ratio);
            }
        }
        Ok(report)
    }

    /// Notes the seconds of a piece's first run on PostgreSQL and on Meridian.
    pub fn add_first_run(&mut self, name: &str, seconds: [f64; 2]) {
        self.first_runs.insert(name.to_owned(), seconds);
    }

    fn first_ratio(&self, line: &Line) -> Option<f64> {
        self.first_runs.get(&line.name).map(|[theirs, ours]| ours / theirs)
    }

    /// The table, the means, and what is wrong.
    pub fn markdown(&self) -> String {
        let waits = self.lines.iter().any(|line| line.taken.iter().any(|taken| taken.waits.count() > 0));
        let mut heads = vec!["work", "PostgreSQL s", "Meridian s", "×"];
        if !self.first_runs.is_empty() {
            heads.extend(["first run there, s", "here, s", "× first"]);
        }
        if !self.earlier.is_empty() {
            heads.push("× earlier");
        }
        if waits {
            heads.extend(["neighbour's p99 there, ms", "here, ms"]);
        }
        let mut text = format!("| {} |\n|---|{}\n", heads.join(" | "), "---:|".repeat(heads.len() - 1));
        for line in &self.lines {
            let [theirs, ours] = line.taken.each_ref().map(shown);
            let mut cells =
                vec![if line.watched { format!("{} *", line.name) } else { line.name.clone() }, theirs, ours, line.shown_ratio()];
            if !self.first_runs.is_empty() {
                let first = self.first_runs.get(&line.name).map(|[theirs, ours]| [*theirs, *ours, ours / theirs].map(figures));
                cells.extend(first.unwrap_or_default());
            }
            if !self.earlier.is_empty() {
                cells.push(self.earlier.get(&line.name).map_or_else(String::new, |ratio| figures(*ratio)));
            }
            if waits {
                cells.extend(line.taken.iter().map(|taken| figures(taken.waits.permille(990).as_secs_f64() * 1e3)));
            }
            let _ = writeln!(text, "| {} |", cells.join(" | "));
        }
        text + "\n" + &self.means() + &self.worst() + &self.worst_first_runs() + &self.wrong()
    }

    fn means(&self) -> String {
        let mut text = String::from("| geometric mean of | pieces | × | × first |\n|---|---:|---:|---:|\n");
        let mut mean = |name: &str, chosen: &dyn Fn(&Line) -> bool| {
            let ratios: Vec<f64> = self.lines.iter().filter(|line| chosen(line)).filter_map(Line::ratio).collect();
            if !ratios.is_empty() {
                let first: Vec<f64> = self.lines.iter().filter(|line| chosen(line)).filter_map(|line| self.first_ratio(line)).collect();
                let first = if first.is_empty() { "–".to_owned() } else { figures(geometric_mean(&first)) };
                let _ = writeln!(text, "| {name} | {} | **{}** | {first} |", ratios.len(), figures(geometric_mean(&ratios)));
            }
        };
        mean("all", &|_| true);
        mean("those marked with *", &|line| line.watched);
        mean("the rest", &|line| !line.watched);
        for who in Who::ALL {
            mean(&format!("the {}'s", who.name()), &|line| line.who == who);
        }
        text
    }

    fn worst(&self) -> String {
        let mut ratios: Vec<(f64, &Line)> = self.lines.iter().filter_map(|line| Some((line.ratio()?, line))).collect();
        ratios.sort_by(|a, b| b.0.total_cmp(&a.0));
        let above = ratios.iter().filter(|(ratio, _)| *ratio > 2.0).count();
        let worst: Vec<String> = ratios.iter().take(WORST).map(|(_, line)| format!("{} ({})", line.name, line.shown_ratio())).collect();
        format!("\nMore than twice as long: {above} pieces. The longest: {}.\n", worst.join("; "))
    }

    fn worst_first_runs(&self) -> String {
        let mut ratios: Vec<(f64, &Line)> = self.lines.iter().filter_map(|line| Some((self.first_ratio(line)?, line))).collect();
        ratios.retain(|(ratio, _)| *ratio > SLOW_FIRST_RUN);
        ratios.sort_by(|a, b| b.0.total_cmp(&a.0));
        let worst: Vec<String> = ratios.iter().map(|(ratio, line)| format!("{} ({})", line.name, figures(*ratio))).collect();
        if worst.is_empty() { String::new() } else { format!("\nFirst runs above {SLOW_FIRST_RUN} times: {}.\n", worst.join("; ")) }
    }

    /// What failed, and where answers differ.
    pub fn wrong(&self) -> String {
        let mut text = String::new();
        for line in &self.lines {
            for (name, taken) in ["PostgreSQL", "Meridian"].iter().zip(&line.taken) {
                if let Some(failure) = &taken.failure {
                    let _ = writeln!(text, "* {}, {name}: {failure}", line.name);
                }
            }
            if let Some(difference) = &line.difference {
                let _ = writeln!(text, "* {}, answers differ: {difference}", line.name);
            }
        }
        if text.is_empty() { text } else { format!("\n{text}") }
    }
}

/// The geometric mean.
pub fn geometric_mean(ratios: &[f64]) -> f64 {
    (ratios.iter().map(|ratio| ratio.ln()).sum::<f64>() / ratios.len().max(1) as f64).exp()
}

fn shown(taken: &Taken) -> String {
    match taken.seconds() {
        None => "failed".into(),
        Some(seconds) if taken.ended() => format!("> {}", figures(seconds)),
        Some(seconds) => figures(seconds),
    }
}

/// Three figures.
pub fn figures(value: f64) -> String {
    let before_point = if value > 0.0 { value.log10().floor() as i32 + 1 } else { 1 };
    format!("{value:.*}", (3 - before_point).clamp(0, 7) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_three_figures() {
        assert_eq!(
            [1234.4, 12.345, 1.2345, 0.12345, 0.000_123_45, 0.0].map(figures),
            ["1234", "12.3", "1.23", "0.123", "0.000123", "0.00"]
        );
    }

    #[test]
    fn means_are_geometric() {
        assert!((geometric_mean(&[0.5, 2.0, 8.0]) - 2.0).abs() < 1e-9);
    }
}
