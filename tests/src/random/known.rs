//! The list of differences that have a reason: `tests/random/KNOWN.txt`.
//!
//! ```text
//!   reason: floats are printed with one digit more
//!   example: select 0.1::float8::text      a statement that shows the difference
//!   postgres: 0.1                          both answers to it, which every run checks
//!   meridian: 0.10
//!   call: text(float8)                     optional: a function or operator that is never called
//! ```
//!
//! If Meridian's answer is an error (`ERROR 0A000 message`), exactly this error is accepted wherever PostgreSQL answers. Rows that differ are
//! never accepted.

use std::path::Path;

use anyhow::{Context, bail, ensure};

use super::catalog::Call;
use crate::differential::compare::Outcome;
use crate::differential::sides::Sides;

#[derive(Debug, Default)]
struct Entry {
    reason: String,
    example: String,
    postgres: String,
    meridian: String,
    calls: Vec<String>,
}

/// What is listed.
#[derive(Debug, Default)]
pub struct Known {
    entries: Vec<Entry>,
}

/// An answer as the list writes it.
fn pinned(outcome: &Outcome) -> String {
    let row = |row: &Vec<Option<String>>| row.iter().map(|cell| cell.as_deref().unwrap_or("NULL")).collect::<Vec<_>>().join(" | ");
    match outcome {
        Ok(answer) => match &answer.error {
            Some(error) => pinned_error(&error.sqlstate, &error.message),
            None => answer.rows.iter().map(row).collect::<Vec<_>>().join("; "),
        },
        Err(error) => format!("no answer: {error}"),
    }
}

fn pinned_error(sqlstate: &str, message: &str) -> String {
    format!("ERROR {sqlstate} {message}")
}

impl Known {
    /// Reads the list.
    pub fn read(path: &Path) -> anyhow::Result<Known> {
        Known::parse(&std::fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))?)
    }

    fn parse(text: &str) -> anyhow::Result<Known> {
        let mut entries: Vec<Entry> = Vec::new();
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("--")) {
            let (field, value) = line.split_once(": ").with_context(|| format!("a line without a field name: {line}"))?;
            if field == "reason" {
                entries.push(Entry::default());
            }
            let entry = entries.last_mut().with_context(|| format!("stands without its reason: {line}"))?;
            match field {
                "reason" => value.clone_into(&mut entry.reason),
                "example" => value.clone_into(&mut entry.example),
                "postgres" => value.clone_into(&mut entry.postgres),
                "meridian" => value.clone_into(&mut entry.meridian),
                "call" => entry.calls.push(value.to_owned()),
                _ => bail!("an unknown field: {line}"),
            }
        }
        for entry in &entries {
            ensure!(!entry.example.is_empty() && entry.postgres != entry.meridian, "needs an example with two answers: {}", entry.reason);
        }
        Ok(Known { entries })
    }

    /// Whether a function or operator is left out.
    pub fn call(&self, call: &Call) -> bool {
        let signature = call.signature();
        self.entries.iter().any(|entry| entry.calls.contains(&signature))
    }

    /// Why Meridian may give this error where PostgreSQL answers.
    pub fn refusal(&self, sqlstate: &str, message: &str) -> Option<&str> {
        let error = pinned_error(sqlstate, message);
        self.entries.iter().find(|entry| entry.meridian == error).map(|entry| entry.reason.as_str())
    }

    /// Runs every example, and describes those whose answers are not the listed ones.
    pub fn outdated(&self, sides: &mut Sides) -> Vec<String> {
        let examples: Vec<String> = self.entries.iter().map(|entry| entry.example.clone()).collect();
        let answers = sides.ask(&examples).into_iter().map(|(theirs, ours)| (pinned(&theirs), pinned(&ours)));
        let changed =
            self.entries.iter().zip(answers).filter(|(entry, (theirs, ours))| (&entry.postgres, &entry.meridian) != (theirs, ours));
        changed
            .map(|(entry, (theirs, ours))| format!("-- not as listed\n{};\npostgres: {theirs}\nmeridian: {ours}\n", entry.example))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_pinned_error_is_accepted() {
        let known = Known::parse("reason: why\nexample: select x\npostgres: 1\nmeridian: ERROR 0A000 no x\n").expect("a list");
        assert_eq!(known.refusal("0A000", "no x"), Some("why"));
        assert_eq!(known.refusal("0A000", "no y"), None);
        assert!(Known::parse("reason: why\ncall: abs(int4)").is_err());
    }
}
