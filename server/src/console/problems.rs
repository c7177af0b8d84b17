//! Turns an overview into plain sentences: what is wrong, on which node, and what to do.

use meridian_replication::registry::Duty;
use serde::Serialize;

use super::monitor::Report;
use super::overview::{NodeView, Overview, Reachability};
use super::shortfalls::{self, Kind};

/// A disk is slow when its syncs take this long on average.
const SLOW_SYNC_MS: f64 = 100.0;
/// A disk is nearly full below this much free space.
const LOW_DISK_BYTES: u64 = 2 << 30;
/// A clock error above this slows every commit noticeably.
const CLOCK_ERROR_MICROS_MAX: u64 = 20_000;
const CERTIFICATE_WARNING_DAYS: u64 = 30;
const ARCHIVE_AGE_SECONDS_MAX: u64 = 60;
/// Errors are a problem from this share of a node's statements, and at least one a second.
const ERROR_SHARE_MAX: f64 = 0.05;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Severity {
    Critical,
    Warning,
    Notice,
}

#[derive(Debug, Serialize)]
pub(super) struct Problem {
    pub severity: Severity,
    /// The node that the problem is about.
    pub node: Option<u32>,
    pub text: String,
    /// Further sentences, such as one for each group of affected tables.
    pub details: Vec<String>,
    pub advice: &'static str,
}

/// The problems of the cluster, the most severe first.
pub(super) fn find(overview: &Overview) -> Vec<Problem> {
    let mut problems: Vec<Problem> = lost_majority(overview).into_iter().collect();
    for node in &overview.nodes {
        let name = match &node.region {
            Some(region) => format!("Node {} ({region})", node.id),
            None => format!("Node {}", node.id),
        };
        let mut add = |severity: Severity, predicate: String, advice: &'static str| {
            problems.push(Problem { severity, node: Some(node.id), text: format!("{name} {predicate}."), details: Vec::new(), advice });
        };
        of_membership(node, &mut add);
        of_disk(node, &mut add);
        of_errors(node, &mut add);
        if let Some(report) = &node.report {
            of_readiness(node, report, &mut add);
            of_resources(report, &mut add);
        }
    }
    problems.extend(leaderless_ranges(overview));
    problems.extend(of_ranges(overview));
    problems.extend(stale_archive(overview));
    problems.sort_by_key(|problem| problem.severity);
    problems
}

/// Records a problem of one node: severity, the sentence after the node's name, and advice.
type Add<'a> = dyn FnMut(Severity, String, &'static str) + 'a;

fn lost_majority(overview: &Overview) -> Option<Problem> {
    let up = overview.nodes.iter().filter(|node| node.reachability == Reachability::Up).count();
    // The replicas of long-dead nodes were replaced, unless the cluster could no longer do that.
    let is_serving = overview.nodes.iter().any(|node| node.report.as_ref().is_some_and(|report| report.not_ready.is_none()));
    let all = overview.nodes.iter().filter(|node| node.reachability != Reachability::Dead || !is_serving).count();
    (up < all && 2 * up <= all).then(|| Problem {
        severity: Severity::Critical,
        node: None,
        text: format!("The majority is lost: node {} reaches only {up} of {all} nodes, including itself.", overview.here),
        details: Vec::new(),
        advice: "Ranges without a majority of their replicas serve no reads or writes. Start the missing nodes, or repair the network.",
    })
}

fn of_membership(node: &NodeView, add: &mut Add<'_>) {
    match (node.reachability, node.duty) {
        (Reachability::Dead, _) => add(
            Severity::Warning,
            format!("at {} has been down for longer than --dead-after", node.address),
            "Other nodes take over its replicas if there are enough of them. Start it, or remove it with meridian node decommission.",
        ),
        (Reachability::Unreachable, _) => add(
            Severity::Critical,
            format!("at {} is not responding", node.address),
            "Its process has stopped or the network to it is cut. Ranges that still have a majority move their leases to other nodes.",
        ),
        (Reachability::Up, Duty::Draining | Duty::Drained) => {
            add(Severity::Notice, format!("is {} and takes no clients", node.duty.word()), "It serves again after a restart.");
        }
        (Reachability::Up, Duty::Leaving) => {
            let predicate = format!("is being decommissioned and still has {}", count(node.replicas, "replica"));
            add(Severity::Notice, predicate, "Its process ends when other nodes have them all.");
        }
        (Reachability::Up, Duty::Serving) => {}
    }
}

fn of_disk(node: &NodeView, add: &mut Add<'_>) {
    let is_impaired = node.report.as_ref().is_some_and(|report| report.disk_impaired);
    let slow = node.sync_ms.filter(|ms| *ms >= SLOW_SYNC_MS).map(|ms| match ms < 2000.0 {
        true => format!("has a slow disk: a sync takes {ms:.0} ms"),
        false => format!("has a stalled disk: a sync has taken {:.0} s", ms / 1000.0),
    });
    match (slow, is_impaired) {
        (Some(predicate), true) => add(
            Severity::Critical,
            predicate,
            "The node is not ready, and other nodes take its leases. Check the device and what else uses it. The node returns by itself.",
        ),
        (Some(predicate), false) => add(
            Severity::Warning,
            predicate,
            "Commits that need this node wait for its disk. Check the device and what else uses it, or drain the node.",
        ),
        (None, true) => {
            add(
                Severity::Warning,
                "is recovering from a slow disk".into(),
                "It is ready again once its syncs have stayed fast for a while.",
            );
        }
        (None, false) => {}
    }
}

fn of_errors(node: &NodeView, add: &mut Add<'_>) {
    if let (Some(errors), Some(statements)) = (node.errors_per_second, node.statements_per_second)
        && errors >= 1.0
        && errors >= ERROR_SHARE_MAX * statements
    {
        let predicate = format!("returns errors for {:.0}% of its statements", 100.0 * errors / statements.max(errors));
        add(Severity::Warning, predicate, "The Statements page counts errors by statement.");
    }
}

fn of_readiness(node: &NodeView, report: &Report, add: &mut Add<'_>) {
    match &report.not_ready {
        // The reason includes the connection troubles. An impaired disk has a sentence of its own.
        Some(reason) if !report.disk_impaired && matches!(node.duty, Duty::Serving | Duty::Leaving) => {
            add(Severity::Critical, format!("is not ready: {reason}"), "Load balancers that check /health/ready send it no clients.");
        }
        _ => {
            for trouble in &report.troubles {
                add(Severity::Warning, format!("has a connection problem: {trouble}"), "The node's log has the details.");
            }
        }
    }
}

fn of_resources(report: &Report, add: &mut Add<'_>) {
    let gauges = &report.gauges;
    let mut warn = |predicate: String, advice: &'static str| add(Severity::Warning, predicate, advice);
    if let Some(free) = gauges.disk_free_bytes.filter(|free| *free < LOW_DISK_BYTES) {
        warn(format!("has only {} MiB of free disk space", free >> 20), "Writes fail below --min-free-mib. Add space or drop data.");
    }
    if gauges.waiting_for_memory > 0 {
        let predicate = format!("is short of memory, with {} waiting for it", count(gauges.waiting_for_memory, "statement"));
        warn(predicate, "Raise --memory-mib, or run fewer large statements at once.");
    }
    if gauges.waiting_for_audit_log > 1 {
        let predicate = format!("has {} waiting for its audit log", count(gauges.waiting_for_audit_log, "client"));
        warn(predicate, "Check the disk of the audit log.");
    }
    if gauges.clock_error_micros > CLOCK_ERROR_MICROS_MAX {
        let predicate = format!("has a clock error of {} ms", gauges.clock_error_micros / 1000);
        warn(predicate, "Every commit waits for twice as long. Check the time service.");
    }
    if let Some(days) = gauges.certificate_expiry_seconds.map(|seconds| seconds / 86_400).filter(|days| *days < CERTIFICATE_WARNING_DAYS) {
        warn(format!("has a certificate that expires in {}", count(days, "day")), "Replace it, and send the node SIGHUP.");
    }
}

fn leaderless_ranges(overview: &Overview) -> Option<Problem> {
    // Several nodes count the same range, so the largest count is a lower bound.
    let most = overview.nodes.iter().filter_map(|node| node.report.as_ref()).map(|report| report.gauges.ranges_leaderless).max()?;
    (most > 0).then(|| Problem {
        severity: Severity::Critical,
        node: None,
        text: format!("There is no leader for at least {}.", count(most, "range")),
        details: Vec::new(),
        advice: "Statements that need them wait. A majority of their replicas is down or cut off: bring those nodes back.",
    })
}

fn stale_archive(overview: &Overview) -> Option<Problem> {
    overview.archive_age_seconds.filter(|age| *age > ARCHIVE_AGE_SECONDS_MAX).map(|age| Problem {
        severity: Severity::Warning,
        node: None,
        text: format!("The backup archive lacks the last {}.", count(age / 60, "minute")),
        details: Vec::new(),
        advice: "Its first full backup may still be running. Otherwise meridian backup archive status shows the error.",
    })
}

fn of_ranges(overview: &Overview) -> Vec<Problem> {
    let reports = || overview.nodes.iter().filter_map(|node| node.report.as_ref());
    let problem = |kind: Kind, field: fn(&Report) -> u64, what: &str, advice: &'static str| {
        let ranges = reports().map(field).fold(0, u64::saturating_add);
        (ranges > 0).then(|| Problem {
            severity: Severity::Warning,
            node: None,
            text: format!("{what} for {}.", count(ranges, "range")),
            details: shortfalls::sentences(reports().flat_map(|report| &report.shortfalls).filter(|shortfall| shortfall.kind == kind)),
            advice,
        })
    };
    let underreplicated = problem(
        Kind::Underreplicated,
        |report| report.ranges_underreplicated,
        "Too few replicas are on healthy nodes",
        "They tolerate fewer failures until those nodes recover or other nodes get the replicas.",
    );
    let misplaced = problem(
        Kind::Misplaced,
        |report| report.ranges_misplaced,
        "Replicas or leases are outside their configured regions",
        "If this lasts, add nodes there, or ask for less with CONFIGURE ZONE.",
    );
    underreplicated.into_iter().chain(misplaced).collect()
}

fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn up(id: u32) -> NodeView {
        NodeView { id, region: Some("eu".into()), report: Some(Report::default()), ..NodeView::default() }
    }

    fn down(id: u32, reachability: Reachability) -> NodeView {
        NodeView { id, reachability, address: format!("db{id}:26357"), ..NodeView::default() }
    }

    fn sentences(nodes: Vec<NodeView>) -> Vec<String> {
        find(&Overview { here: 1, nodes, ..Overview::default() }).into_iter().map(|problem| problem.text).collect()
    }

    #[test]
    fn a_problem_names_its_node_and_cause() {
        assert!(sentences(vec![up(1), NodeView { sync_ms: Some(4.0), ..up(2) }]).is_empty());
        assert_eq!(
            sentences(vec![up(1), NodeView { sync_ms: Some(702.4), ..up(2) }, down(3, Reachability::Unreachable)]),
            ["Node 3 at db3:26357 is not responding.", "Node 2 (eu) has a slow disk: a sync takes 702 ms."]
        );
    }

    #[test]
    fn an_archive_that_lags_is_a_problem() {
        let problems = |age| find(&Overview { nodes: vec![up(1)], archive_age_seconds: Some(age), ..Overview::default() });
        assert!(problems(12).is_empty());
        assert_eq!(problems(130)[0].text, "The backup archive lacks the last 2 minutes.");
    }

    #[test]
    fn an_impaired_disk_is_one_problem() {
        let impaired = |ms: f64| {
            let report = Report { disk_impaired: true, not_ready: Some("the disk is stalled or slow".into()), ..Report::default() };
            sentences(vec![NodeView { sync_ms: Some(ms), report: Some(report), ..up(1) }])
        };
        assert_eq!(impaired(12_000.0), ["Node 1 (eu) has a stalled disk: a sync has taken 12 s."]);
        assert_eq!(impaired(2.0), ["Node 1 (eu) is recovering from a slow disk."]);
    }

    #[test]
    fn nodes_that_were_replaced_do_not_count_against_the_majority() {
        let is_lost = |nodes| sentences(nodes)[0].starts_with("The majority is lost");
        let stuck = || NodeView { report: Some(Report { not_ready: Some("no catalog".into()), ..Report::default() }), ..up(1) };
        assert!(is_lost(vec![up(1), down(2, Reachability::Unreachable), down(3, Reachability::Unreachable)]));
        assert!(is_lost(vec![stuck(), down(2, Reachability::Dead), down(3, Reachability::Dead)]));
        assert!(!is_lost(vec![up(1), up(2), down(3, Reachability::Dead), down(4, Reachability::Dead)]));
    }
}
