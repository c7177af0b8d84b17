//! Traces as a collector receives them.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, Result};
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, port, wait_until};
use meridian_tests::wire::{self, Raw};

use super::collector::{Collector, Mode, Span};
use super::{DEADLINE, run, sample, start_cluster};

const CALLER_SPAN: &str = "00f067aa0ba902b7";
const DROPPED: &str = "meridian_trace_spans_dropped_total";

fn trace_id(number: usize) -> String {
    format!("abc{number:029x}")
}

fn comment(trace: &str, flags: &str) -> String {
    format!("/*route='secret%2Fpath',traceparent='00-{trace}-{CALLER_SPAN}-{flags}'*/")
}

fn traced(options: ServerOptions, collector: &Collector, ratio: &str) -> ServerOptions {
    options.flag("--otlp-endpoint", &collector.url).flag("--trace-sample-ratio", ratio)
}

fn named<'a>(spans: &'a [Span], name: &str) -> Vec<&'a Span> {
    spans.iter().filter(|span| span.name == name).collect()
}

/// The names from the caller's span down to `span`. `None` while one of them has not arrived.
fn path<'a>(spans: &'a [Span], span: &'a Span) -> Option<Vec<&'a str>> {
    let mut names = if span.parent == CALLER_SPAN { vec![] } else { path(spans, spans.iter().find(|other| other.id == span.parent)?)? };
    names.push(span.name.as_str());
    Some(names)
}

#[test]
fn a_write_is_traced_from_the_caller_to_the_sync_on_every_node() -> Result<()> {
    let (scratch, collector) = (Scratch::new("trace-cluster")?, Collector::start(port(939))?);
    let ports = [port(930), port(933), port(936)];
    let _servers = start_cluster(scratch.path(), ports, |options| traced(options, &collector, "0"))?;
    run(&mut Raw::connect(ports[0])?, "CREATE TABLE t (k int PRIMARY KEY, v text)")?;
    let (mut count, mut remote_commits) = (0, 0);
    // A follower that lags gets an entry without its context, and a lease may move to the gateway: so the nodes take turns until both are seen.
    let mut complete = false;
    while !complete || remote_commits == 0 {
        count += 1;
        assert!(count < 100, "no trace reached every node: {:#?}", collector.spans());
        let trace = trace_id(count);
        run(&mut Raw::connect(ports[count % 3])?, &format!("INSERT INTO t VALUES ({count}, 'secret') {}", comment(&trace, "01")))?;
        let is_connected = |spans: &[Span]| spans.iter().all(|span| path(spans, span).is_some());
        let spans = collector.wait_for(&trace, |spans| named(spans, "raft.log_sync").len() >= 2 && is_connected(spans))?;
        assert_eq!(named(&spans, "INSERT")[0].attributes["db.query.text"], "INSERT INTO t VALUES (?, ?)");
        let local = ["INSERT", "commit", "kv.commit_one_phase", "raft.replicate", "raft.log_sync"];
        let remote = ["INSERT", "commit", "kv.call", "kv.serve", "kv.commit_one_phase", "raft.replicate", "raft.log_sync"];
        let paths: Vec<_> = spans.iter().filter_map(|span| path(&spans, span)).collect();
        remote_commits += paths.iter().filter(|path| **path == remote).count();
        assert!(paths.iter().any(|path| *path == local || *path == remote), "{paths:#?}");
        let all = collector.spans();
        let synced_on = |trace: &str| {
            named(&all, "raft.log_sync")
                .into_iter()
                .filter(|span| span.trace == trace)
                .map(|span| &span.node)
                .collect::<BTreeSet<_>>()
                .len()
        };
        complete = (1..=count).any(|number| synced_on(&trace_id(number)) == 3);
    }
    assert!(!collector.has_seen("secret"));
    Ok(())
}

#[test]
fn the_caller_decides_and_its_transaction_stays_in_its_trace() -> Result<()> {
    let (scratch, collector) = (Scratch::new("trace-sampling")?, Collector::start(port(942))?);
    let mut server = Server::start_ready(traced(ServerOptions::single(scratch.path(), port(940)), &collector, "1"))?;
    let mut client = Raw::connect(port(940))?;
    let [block, pipeline, unsampled, failing] = [1, 2, 3, 4].map(trace_id);
    run(&mut client, "CREATE TABLE t (k int PRIMARY KEY, v text DEFAULT 'secret')")?;
    for sql in ["BEGIN", &format!("INSERT INTO t VALUES (1) {};", comment(&block, "01")), "COMMIT"] {
        run(&mut client, sql)?;
    }
    // With a row limit the commit happens at Sync.
    let extended =
        |sql: &str| [wire::parse("", sql), wire::bind("", "", 0, &[Some(b"secret")]), wire::execute("", 5), wire::sync()].concat();
    assert_eq!(client.outcome(&extended(&format!("UPDATE t SET v = $1 {}", comment(&pipeline, "01"))))?.code, "");
    assert_eq!(client.outcome(&extended("SELECT $1::text, pg_sleep(0.05)"))?.code, "");
    run(&mut client, &format!("DELETE FROM t {}", comment(&unsampled, "00")))?;
    let bad_cast = format!("{} SELECT 'secret'::int", comment(&failing, "01"));
    assert_eq!(client.outcome(&wire::query(bad_cast.as_bytes()))?.code, "22P02");
    run(&mut client, "SET application_name = secret /*traceparent='00-malformed'*/")?;
    drop(client);
    // A node that stops exports what it has.
    server.terminate()?;
    assert!(server.wait_end(DEADLINE)?);

    let spans = collector.spans();
    let statements = |trace: &str| spans.iter().filter(|span| span.trace == trace && span.parent == CALLER_SPAN).collect::<Vec<_>>();
    let names = |spans: &[&Span]| spans.iter().map(|span| span.name.clone()).collect::<Vec<_>>();
    assert_eq!(names(&statements(&block)), ["INSERT", "COMMIT"]);
    assert_eq!(names(&statements(&pipeline)), ["UPDATE", "COMMIT"]);
    assert!(named(&spans, "DELETE").is_empty() && spans.iter().all(|span| span.trace != unsampled));
    let error = statements(&failing)[0];
    assert!(error.failed && error.attributes["db.response.status_code"] == "22P02", "{error:?}");
    let roots: Vec<&Span> = spans.iter().filter(|span| span.parent.is_empty()).collect();
    assert_eq!(names(&roots), ["CREATE", "BEGIN", "SELECT", "COMMIT", "SET"]);
    assert_eq!(roots[2].attributes["db.query.text"], "SELECT $1::text, pg_sleep(?)");
    assert!(roots[2].nanos >= 50_000_000 && !roots[2].failed && roots[2].attributes["db.namespace"] == "defaultdb");
    assert!(!collector.has_seen("secret"));
    Ok(())
}

#[test]
fn lost_spans_are_counted_and_statements_go_on() -> Result<()> {
    let (scratch, collector) = (Scratch::new("trace-loss")?, Collector::start(port(947))?);
    let server = Server::start_ready(traced(ServerOptions::single(scratch.path(), port(945)), &collector, "0"))?;
    let mut client = Raw::connect(port(945))?;
    run(&mut client, "CREATE TABLE t (k int)")?;
    let dropped_at_least = |count: f64| wait_until("spans are dropped", DEADLINE, || sample(&server, DROPPED).is_ok_and(|n| n >= count));
    for (mode, dropped) in [(Mode::Unavailable, 1.0), (Mode::RejectOne, 2.0)] {
        collector.set_mode(mode);
        run(&mut client, &format!("SHOW timezone {}", comment(&trace_id(1), "01")))?;
        dropped_at_least(dropped)?;
    }
    assert_eq!((sample(&server, DROPPED)?, sample(&server, "meridian_trace_spans_exported_total")?), (2.0, 0.0));

    collector.set_mode(Mode::Accept);
    let many_commits = |trace: &str| {
        format!("DO $$ BEGIN FOR i IN 1..300 LOOP INSERT INTO t VALUES (i); COMMIT; END LOOP; END $$ {}", comment(trace, "01"))
    };
    run(&mut client, &many_commits(&trace_id(2)))?;
    let spans = collector.wait_for(&trace_id(2), |spans| !named(spans, "DO").is_empty())?;
    assert_eq!(spans.len(), 1000, "the limit for one statement, with its own span");
    assert!(collector.spans().iter().all(|span| span.trace == trace_id(2)), "at a ratio of 0 nothing else is sampled");

    collector.set_mode(Mode::Silent);
    let (before, over_limit) = (sample(&server, DROPPED)?, sample(&server, DROPPED)? - 2.0);
    for _ in 0..6 {
        run(&mut client, &many_commits(&trace_id(3)))?;
    }
    // The queue and the batch in progress hold 4,352 of 6,000 spans.
    assert!(sample(&server, DROPPED)? - before - 6.0 * over_limit >= 1000.0);
    assert!(server.log().contains("trace spans could not be exported"));
    Ok(())
}

#[test]
fn invalid_flags_are_refused() -> Result<()> {
    let scratch = Scratch::new("trace-flags")?;
    let endpoint = format!("--otlp-endpoint=http://127.0.0.1:{}", port(949));
    for (flags, message) in [
        (&["--otlp-endpoint=127.0.0.1:1"][..], "must begin with http"),
        (&[&endpoint, "--trace-sample-ratio=NaN"][..], "from 0 to 1"),
        (&["--trace-sample-ratio=1"][..], "--otlp-endpoint"),
    ] {
        let output = Command::new(binary()).args(["start-single-node", "--data-dir"]).arg(scratch.path()).args(flags).output();
        let said = String::from_utf8(output.context("running meridian")?.stderr)?;
        assert!(said.contains(message), "{flags:?}: {said}");
    }
    Ok(())
}
