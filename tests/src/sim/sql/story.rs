//! Violations in words: the first of each kind, with the statements of the transactions involved and of those that ran beside them.

use std::collections::BTreeMap;

use super::check::Violation;
use super::history::{Answer, Failure, Moment, Record};

/// Transactions that are shown because they overlap with the violation, at most.
const BYSTANDERS_MAX: usize = 6;
/// Characters of a statement or an answer that are shown.
const TEXT_MAX: usize = 260;

/// One text for each kind of violation and script. It begins with both in brackets, which is what campaigns count.
pub fn tell(violations: &[Violation], records: &[Record]) -> Vec<String> {
    let mut groups: BTreeMap<String, Vec<&Violation>> = BTreeMap::new();
    for violation in violations {
        let first = violation.involved.first().map(|id| &records[*id]);
        let place = first.map(|record| format!(" in {}: {}", record.scenario, record.script.label)).unwrap_or_default();
        groups.entry(format!("{}{place}", violation.kind)).or_default().push(violation);
    }
    let told = |(heading, group): (String, Vec<&Violation>)| {
        format!("[{heading}] {} (1 of {}){}", group[0].what, group.len(), timeline(group[0], records))
    };
    groups.into_iter().map(told).collect()
}

fn timeline(violation: &Violation, records: &[Record]) -> String {
    let mut shown = violation.involved.clone();
    // The last one involved is the cause where one is known, as the writer of a lost row is.
    if let Some(center) = shown.last().map(|id| &records[*id]) {
        let beside = |other: &&Record| other.scenario == center.scenario && other.script.label != "login" && overlap(center, other);
        let others = records.iter().rev().filter(beside).map(|other| other.id).filter(|id| !violation.involved.contains(id));
        shown.extend(others.take(BYSTANDERS_MAX));
    }
    let mut events: Vec<(Moment, String)> = Vec::new();
    for record in shown.iter().map(|id| &records[*id]) {
        let mark = if violation.involved.contains(&record.id) { '*' } else { ' ' };
        let who = format!("{mark}T{} n{} {}", record.id, record.gateway + 1, record.level.short());
        for (step, sent) in record.steps() {
            let reply = sent.reply.as_ref().map_or("no reply".into(), |(at, reply)| format!("{} at {}", reply_text(reply), at.millis));
            events.push((sent.at, format!("{who:<14} {}  => {reply}", shortened(&step.sql))));
        }
    }
    events.sort();
    events.into_iter().map(|(at, line)| format!("\n      {:>6} {line}", at.millis)).collect()
}

fn overlap(a: &Record, b: &Record) -> bool {
    let span = |record: &Record| Some((record.sent.first()?.at, record.sent.last().map(|last| last.replied().unwrap_or(last.at))?));
    span(a).zip(span(b)).is_some_and(|(a, b)| a.0 < b.1 && b.0 < a.1)
}

fn reply_text(reply: &Result<Answer, Failure>) -> String {
    match reply {
        Ok(answer) if answer.rows.is_empty() => format!("ok {}", answer.count),
        Ok(answer) => shortened(&answer.rows.iter().map(|row| row.join("|")).collect::<Vec<_>>().join(" ")),
        Err(failure) => shortened(&failure.to_string()),
    }
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(TEXT_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
