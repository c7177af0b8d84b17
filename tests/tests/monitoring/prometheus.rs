//! The alert rules and the dashboard in `server/deploy`, with Debian's Prometheus.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use meridian_tests::pages::{Page, root};
use meridian_tests::process::{Scratch, Server, ServerOptions, http_get, port, wait_until};
use meridian_tests::wire::Raw;
use regex::Regex;
use serde_json::{Value, json};

use super::{DEADLINE, run};

fn deployed(path: &str) -> PathBuf {
    root().join("server/deploy").join(path)
}

fn promtool(arguments: &[&str]) -> Result<()> {
    let output = Command::new("promtool").args(arguments).current_dir(deployed("prometheus")).output().context("running promtool")?;
    let said = String::from_utf8(output.stdout)?;
    ensure!(output.status.success(), "promtool {arguments:?}:\n{said}{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// A Prometheus server that scrapes one node and evaluates the rules.
struct Prometheus {
    process: Child,
    port: u16,
}

impl Prometheus {
    fn start(directory: &Path, port: u16, target_port: u16) -> Result<Self> {
        let config = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [deployed("prometheus/alerts.yml")],
            "scrape_configs": [{
                "job_name": "meridian",
                "static_configs": [{"targets": [format!("127.0.0.1:{target_port}")]}],
            }],
        });
        std::fs::write(directory.join("prometheus.yml"), config.to_string())?;
        let process = Command::new("prometheus")
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", "--log.level=error"])
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .current_dir(directory)
            .stdin(Stdio::null())
            .spawn()
            .context("starting prometheus")?;
        let prometheus = Prometheus { process, port };
        wait_until("Prometheus is ready", DEADLINE, || matches!(http_get(port, "/-/ready"), Ok((200, _))))?;
        Ok(prometheus)
    }

    /// Whether a query returns series, and all of them have a finite value.
    fn has_data(&self, query: &str) -> Result<bool> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let (status, body) = http_get(self.port, &format!("/api/v1/query?query={encoded}"))?;
        ensure!(status == 200, "{query}: {body}");
        // A long body comes in chunks, with their lengths on lines of their own.
        let body = if body.starts_with('{') { body } else { body.split("\r\n").skip(1).step_by(2).collect() };
        let answer: Value = serde_json::from_str(&body)?;
        let series = answer["data"]["result"].as_array().context("no result")?;
        let is_finite = |series: &Value| series["value"][1].as_str().and_then(|text| text.parse().ok()).is_some_and(f64::is_finite);
        Ok(!series.is_empty() && series.iter().all(is_finite))
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The queries of all panels, with Grafana's variables filled in.
fn dashboard_queries(instance: &str) -> Result<Vec<String>> {
    let dashboard: Value = serde_json::from_str(&std::fs::read_to_string(deployed("grafana/meridian.json"))?)?;
    let mut queries = Vec::new();
    for panel in dashboard["panels"].as_array().context("no panels")?.iter().filter(|panel| panel["type"] != "row") {
        for target in panel["targets"].as_array().context("a panel without queries")? {
            let query = target["expr"].as_str().context("a target without a query")?;
            queries.push(query.replace("$job", "meridian").replace("$instance", instance).replace("$__rate_interval", "5m"));
        }
    }
    ensure!(!queries.is_empty());
    Ok(queries)
}

#[test]
fn every_alert_is_tested_and_has_a_runbook() -> Result<()> {
    promtool(&["check", "rules", "alerts.yml"])?;
    promtool(&["test", "rules", "alerts_test.yml"])?;
    let rules = std::fs::read_to_string(deployed("prometheus/alerts.yml"))?;
    let tests = std::fs::read_to_string(deployed("prometheus/alerts_test.yml"))?;
    let manual = Page::read("docs/monitoring/watching.md")?.text;
    for rule in rules.split("- alert: ").skip(1) {
        let name = rule.lines().next().unwrap_or_default();
        assert!(rule.contains(" runbook: "), "{name} has no runbook");
        assert!(tests.contains(&format!("alertname=\"{name}\"")), "{name} fires in no test");
        assert!(manual.contains(&format!("`{name}`")), "{name} is not in the manual");
    }
    Ok(())
}

#[test]
fn the_dashboard_and_the_rules_find_their_series() -> Result<()> {
    let scratch = Scratch::new("prometheus")?;
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(920)))?;
    let prometheus = Prometheus::start(scratch.path(), port(922), server.http_port())?;
    let mut client = Raw::connect(port(920))?;
    run(&mut client, "CREATE TABLE t (k serial PRIMARY KEY)")?;

    let mut queries = dashboard_queries(&format!("127.0.0.1:{}", server.http_port()))?;
    let rules = std::fs::read_to_string(deployed("prometheus/alerts.yml"))?;
    let mut series: Vec<&str> =
        Regex::new(r"\b(job:)?(meridian|process)_[a-z0-9_:]+")?.find_iter(&rules).map(|name| name.as_str()).collect();
    series.sort_unstable();
    series.dedup();
    // Only a node with certificates, an audit log or a backup archive has these.
    series.retain(|name| {
        !["meridian_certificate_expiry_seconds", "meridian_audit_waiting", "meridian_backup_archive_age_seconds"].contains(name)
    });
    queries.extend(series.into_iter().map(str::to_owned));
    for query in &queries {
        let mut outcome = Ok(false);
        wait_until(query, DEADLINE, || {
            outcome = run(&mut client, "INSERT INTO t DEFAULT VALUES").and_then(|()| prometheus.has_data(query));
            !matches!(outcome, Ok(false))
        })?;
        outcome?;
    }
    Ok(())
}
