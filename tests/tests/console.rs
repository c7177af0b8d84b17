//! The web console in headless Chromium, against real nodes.

#[path = "console/browser.rs"]
mod browser;
#[path = "console/rights.rs"]
mod rights;

use std::process::Command;

use anyhow::{Context, Result, ensure};
use browser::{Browser, LONG, http};
use meridian_tests::differential::client::Client;
use meridian_tests::process::{LocalCluster, Scratch, binary, port, wait_until};
use meridian_tests::wire::{Raw, query};
use serde_json::Value;

/// The first port of three nodes, ten for each.
const CLUSTER: u16 = 880;
const DRIVER: u16 = 914;
const DEMO_CLUSTER: u16 = 270;
const DEMO_DRIVER: u16 = 295;
/// A statement whose text would add an element to a page that took it for HTML.
const MARKUP: &str = r#"UPDATE "<script>" SET "<img src=x>" = 1 WHERE id = 1"#;

fn run(client: &mut Client, sql: &str) -> Result<()> {
    let error = client.simple(sql)?.error;
    ensure!(error.is_none(), "{sql}: {error:?}");
    Ok(())
}

fn ensure_no_injected_elements(browser: &Browser) -> Result<()> {
    ensure!(browser.evaluate("return document.querySelectorAll('main script, main img').length")? == 0, "a name became markup");
    Ok(())
}

#[test]
fn an_operator_diagnoses_a_cluster() -> Result<()> {
    let scratch = Scratch::new("console-cluster")?;
    let cluster = LocalCluster::up(&scratch.path().join("c"), port(CLUSTER), &["--no-latency", "--dead-after", "600"])?;
    let mut client = Client::connect(port(CLUSTER), "root", "defaultdb")?;
    run(&mut client, r#"CREATE TABLE "<script>" (id int PRIMARY KEY, "<img src=x>" int); INSERT INTO "<script>" VALUES (1, 0)"#)?;
    other_sites_are_refused(cluster.http_port(1))?;

    let browser = Browser::start(scratch.path(), port(DRIVER))?;
    browser.open(&format!("http://127.0.0.1:{}/", cluster.http_port(1)))?;
    browser.wait_for(&["3 of 3 nodes up", "Regions and round trips", "Statement latency", "Disk reads per second"])?;
    let round_trips = || browser.evaluate("return document.querySelectorAll('.map .trip').length");
    wait_until("round trips between the three regions", LONG, || round_trips().is_ok_and(|count| count == 3))?;

    a_missing_index_is_named(&browser, &mut client)?;
    a_blocking_transaction_is_named_and_terminated(&browser)?;
    the_data_page_shows_tables_and_ranges(&browser)?;
    a_failing_job_is_shown_and_paused(&browser, &mut client)?;
    a_lost_majority_is_shown(&browser, &cluster)?;
    browser.ensure_no_errors()
}

/// The cluster that `scripts/cluster` starts, with its distances.
#[test]
fn the_demo_is_healthy_and_a_placement_warning_names_its_table() -> Result<()> {
    let scratch = Scratch::new("console-demo")?;
    let cluster = LocalCluster::up(&scratch.path().join("c"), port(DEMO_CLUSTER), &["--sample-data"])?;
    let mut client = Client::connect(port(DEMO_CLUSTER), "root", "defaultdb")?;
    let browser = Browser::start(scratch.path(), port(DEMO_DRIVER))?;
    browser.open(&format!("http://127.0.0.1:{}/", cluster.http_port(1)))?;
    browser.wait_for(&["The cluster is healthy", "3 of 3 nodes up", "survives the loss of any one region"])?;

    let backup = Command::new(binary()).args(["backup", "create", "--to", "demo", "--url", &cluster.url(2)]).output()?;
    ensure!(backup.status.success(), "{}", String::from_utf8_lossy(&backup.stderr));
    ensure!(scratch.path().join("c/backups/demo").is_dir());

    run(&mut client, "CREATE TABLE visits (id serial PRIMARY KEY)")?;
    run(
        &mut client,
        r#"ALTER TABLE visits CONFIGURE ZONE USING num_replicas = 5, num_voters = 5, voter_constraints = '{"+region=eu-west": 2}'"#,
    )?;
    browser.wait_for(&[
        "2 problems need attention",
        "Ranges of table defaultdb.public.visits have 3 of 5 voters on healthy nodes.",
        "Ranges of table defaultdb.public.visits have 1 of 2 voters on nodes with +region=eu-west.",
    ])?;
    // The table and its sequence now follow the database's zone.
    run(&mut client, "ALTER TABLE visits CONFIGURE ZONE DISCARD")?;
    browser.wait_for(&["The cluster is healthy"])?;
    browser.ensure_no_errors()
}

fn other_sites_are_refused(port: u16) -> Result<()> {
    let log_in = |headers: &str| http(port, "POST", "/console/api/login", headers, r#"{"user": "root"}"#).map(|answer| answer.0);
    ensure!(log_in("Host: localhost\r\nX-Meridian-Session: none\r\n")? == 200);
    ensure!(log_in("Host: localhost\r\n")? == 403, "a form of another site can send this request");
    ensure!(log_in("Host: localhost\r\nX-Meridian-Session: none\r\nOrigin: http://other.test\r\n")? == 403);
    ensure!(log_in("Host: rebound.test\r\nX-Meridian-Session: none\r\n")? == 403, "DNS rebinding");
    ensure!(http(port, "GET", "/console/api/overview", "Host: localhost\r\nX-Meridian-Session: none\r\n", "")?.0 == 401);
    let (_, head, _) = http(port, "GET", "/console/", "Host: localhost\r\n", "")?;
    ensure!(head.contains("content-security-policy: default-src 'none'"), "{head}");
    Ok(())
}

fn a_missing_index_is_named(browser: &Browser, client: &mut Client) -> Result<()> {
    run(client, "CREATE TABLE orders (id int PRIMARY KEY, customer text)")?;
    run(client, "INSERT INTO orders SELECT n, repeat('x', 500) || n FROM generate_series(1, 2000) n")?;
    run(client, "ANALYZE orders")?;
    // The statement is repeated until it has enough of the total time, whatever the speed of the machine.
    let finding = "An index is probably missing on table orders";
    let waited = wait_until(finding, LONG, || {
        let lookup = "SELECT id FROM orders WHERE md5(upper(customer)) = 'none'";
        run(client, lookup).is_ok() && browser.text().is_ok_and(|text| text.contains(finding))
    });
    waited.with_context(|| browser.text().unwrap_or_default())?;
    browser.click("Details")?;
    let text = browser.wait_for(&["Total time", "Seq Scan on orders", r#"INSERT INTO "<script>""#])?;
    ensure!(!text.contains("meridian_statement_statistics"), "the console counts its own queries: {text}");
    ensure_no_injected_elements(browser)
}

fn a_blocking_transaction_is_named_and_terminated(browser: &Browser) -> Result<()> {
    let (mut blocker, mut waiter) = (Raw::connect(port(CLUSTER) + 10)?, Raw::connect(port(CLUSTER) + 20)?);
    let (blocker_pid, waiter_pid) = (blocker.key.0, waiter.key.0);
    ensure!(blocker.outcome(&query(format!("BEGIN; {MARKUP}").as_bytes()))?.code.is_empty());
    waiter.send(&query(MARKUP.as_bytes()))?;
    browser.click("Health")?;
    browser.wait_for(&[&format!("Session {blocker_pid} on node"), "idle in a transaction", "blocks 1 other session", MARKUP])?;
    ensure_no_injected_elements(browser)?;

    let mut indexer = Raw::connect(port(CLUSTER))?;
    indexer.send(&query(br#"CREATE INDEX ON "<script>" ("<img src=x>")"#))?;
    browser.click("Jobs")?;
    browser.wait_for(&[r#"CREATE INDEX ON "<script>""#, "Rebalancing", "The cluster runs version"])?;
    ensure_no_injected_elements(browser)?;

    browser.click("Sessions")?;
    browser.wait_for(&["Wait graph", &format!("Session {waiter_pid}"), &format!("behind {blocker_pid}"), "table <script>"])?;
    ensure_no_injected_elements(browser)?;
    // The first button belongs to the root of the graph.
    browser.click("Terminate")?;
    browser.confirm_dialog()?;
    browser.wait_for(&[&format!("Session {blocker_pid} was terminated"), "No session is waiting"])?;
    ensure!(blocker.finish()?.code == "57P01");
    ensure!(waiter.outcome(&[])?.code.is_empty() && indexer.outcome(&[])?.code.is_empty());
    Ok(())
}

fn the_data_page_shows_tables_and_ranges(browser: &Browser) -> Result<()> {
    browser.click("Data")?;
    browser.wait_for(&["public.<script>", "public.orders", "1 MiB", "Hot ranges", "Node 3"])?;
    browser.click("<script>")?;
    browser.wait_for(&["CREATE TABLE", r#""<img src=x>" integer"#, "Replicas"])?;
    ensure_no_injected_elements(browser)
}

fn a_failing_job_is_shown_and_paused(browser: &Browser, client: &mut Client) -> Result<()> {
    run(client, r#"CREATE EXTENSION pg_cron; SELECT cron.schedule('<script>', '5 seconds', 'TABLE "<img src=y>"')"#)?;
    browser.click("Jobs")?;
    browser.wait_for(&["is failing: cron job 1: <script>", r#"relation "<img src=y>" does not exist"#])?;
    ensure_no_injected_elements(browser)?;
    // Failing jobs come first.
    browser.click("Pause")?;
    browser.wait_for(&["is now pause", "Resume"])?;
    run(client, "DO $$ BEGIN ASSERT (SELECT status LIKE 'pause%' FROM meridian_jobs WHERE job_type = 'SCHEDULED SQL'); END $$")
}

fn a_lost_majority_is_shown(browser: &Browser, cluster: &LocalCluster) -> Result<()> {
    browser.click("Health")?;
    browser.wait_for(&["3 of 3 nodes up"])?;
    cluster.act("kill", 3)?;
    let text = browser.wait_for(&["2 of 3 nodes up", "is not responding"])?;
    ensure!(!text.contains("The majority is lost"), "{text}");
    cluster.act("kill", 2)?;
    browser.wait_for(&["The majority is lost", "Sessions and statements cannot be checked"])?;
    browser.reload()?;
    browser.wait_for(&["The majority is lost", "1 of 3 nodes up"])?;
    let history = browser.evaluate("return import('./api.js').then((api) => api.request('history'))")?;
    let is_busy = |point: &Value| point["statements_per_second"].as_f64() > Some(0.0) && point["p99_ms"].as_f64() > Some(0.0);
    ensure!(history["points"].as_array().is_some_and(|points| points.iter().any(is_busy)), "{history}");
    Ok(())
}
