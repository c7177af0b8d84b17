//! What the pages say holds: the generated ones are what the binary prints, and what the others name exists.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::LazyLock;

use anyhow::{Context, Result, ensure};
use meridian_sql::manual::{Claim, entries};
use meridian_sql::session::settings::{PRESETS, REPORTING, SETTINGS};
use meridian_tests::pages::{Page, Walk, code, files, root};
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, http_get, port};
use regex::Regex;

/// To renew a page: `meridian reference page > docs/reference/commands.md`, `meridian reference sql > docs/sql/compatibility.md`.
#[test]
fn the_pages_are_what_the_binary_prints() -> Result<()> {
    for (what, page) in [("page", "docs/reference/commands.md"), ("sql", "docs/sql/compatibility.md")] {
        let printed = Command::new(binary()).args(["reference", what]).output()?;
        ensure!(printed.status.success());
        let printed = String::from_utf8(printed.stdout)?;
        let kept = Page::read(page)?.text;
        for (line, (kept, printed)) in kept.lines().zip(printed.lines()).enumerate() {
            ensure!(kept == printed, "{page}, line {}:\n{kept}\nand the binary prints:\n{printed}", line + 1);
        }
        ensure!(kept.lines().count() == printed.lines().count(), "{page} has another length than what `meridian reference {what}` prints");
    }
    Ok(())
}

#[test]
fn what_the_sql_page_claims_holds() -> Result<()> {
    let scratch = Scratch::new("manual")?;
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(520)))?;
    let run = |schema: &str, statement: &str| -> Result<(bool, String)> {
        let options = format!("-c search_path={schema}");
        let output = Command::new("psql")
            .args(["-X", "-q", "-v", "ON_ERROR_STOP=1", "-v", "VERBOSITY=verbose", &server.url(), "-c", statement])
            .env("PGOPTIONS", options)
            .output()?;
        Ok((output.status.success(), String::from_utf8_lossy(&output.stderr).into_owned()))
    };
    let (mut section, mut schema, mut wrong) = ("", String::new(), Vec::new());
    for entry in entries() {
        if entry.section != section {
            section = entry.section;
            schema = section.split(' ').next().unwrap_or_default().to_lowercase();
            ensure!(run("public", &format!("CREATE SCHEMA {schema}"))?.0);
        }
        for (nth, statement) in entry.examples.iter().enumerate() {
            let (succeeded, said) = run(&schema, statement)?;
            let refused = entry.claim == Claim::Missing && nth + 1 == entry.examples.len();
            if succeeded == refused || refused && !said.contains("0A000") {
                wrong.push(format!("{statement}\n  {}", if succeeded { "succeeded" } else { said.trim() }));
            }
        }
    }
    ensure!(wrong.is_empty(), "sql/session/src/manual/statements.txt says otherwise:\n{}", wrong.join("\n"));
    Ok(())
}

/// Somebody who reads the page and does what it says arrives.
#[test]
fn the_first_steps_can_be_taken() -> Result<()> {
    let said = Walk { page: "docs/start/first-steps.md", sql_port: port(530), http_port: port(531), ..Walk::default() }.go()?;
    ensure!(said.contains("ready") && said.contains("DELETE 2") && said.matches("Ben").count() == 2, "{said}");
    Ok(())
}

/// A node with a table, as the page about backups has it.
const SHOP: &str = r#"
start() { meridian start-single-node --data-dir "$1" --backup-dir backups --insecure >>node.log 2>&1 & node=$!; until curl -sf http://127.0.0.1:8080/health/ready; do sleep 0.1; done; }
mkdir backups
start data
export PGHOST=127.0.0.1 PGPORT=26257 PGUSER=root PGDATABASE=defaultdb
psql -c "CREATE DATABASE shop"
psql shop -c "CREATE TABLE item (id int PRIMARY KEY, name text)" -c "INSERT INTO item VALUES (1, 'bolt'), (2, 'nut'), (3, 'washer')"
"#;

/// Each way back ends with the three rows: a backup and the past, a dump, one by several processes, and a copy of the data directory of a node that was stopped.
const BACK: &str = r#"
count() { psql -At "$1" -c "SELECT count(*) || ' rows are back' FROM item"; }
count shop
count again
pg_dump --format directory --jobs 2 --file jobs shop
psql -c "CREATE DATABASE third"
pg_restore --jobs 2 --dbname third jobs
count third
kill $node
wait $node
cp -a restored copy
start copy
count shop
"#;

#[test]
fn a_backup_can_be_restored() -> Result<()> {
    let said = Walk { page: "docs/operations/backup.md", sql_port: port(532), http_port: port(533), before: SHOP, after: BACK }.go()?;
    ensure!(said.matches("3 rows are back").count() == 4 && said.contains("washer"), "{said}");
    Ok(())
}

/// Shown only once they have something to say, or only by a node with certificates.
const SOMETIMES: [&str; 3] =
    ["meridian_backup_archive_age_seconds", "meridian_gc_horizon_age_seconds", "meridian_certificate_expiry_seconds"];

#[test]
fn every_metric_has_its_line() -> Result<()> {
    let scratch = Scratch::new("metrics")?;
    let audit = scratch.path().join("audit.json").display().to_string();
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(534)).flag("--audit-log", &audit))?;
    let (_, text) = http_get(server.http_port(), "/metrics")?;
    let shown: BTreeSet<&str> = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()).chain(SOMETIMES).collect();
    let page = Page::read("docs/monitoring/watching.md")?;
    let own = page.column("metric").into_iter().flat_map(code).map(|name| format!("meridian_{name}"));
    let told: BTreeSet<String> = own.chain(page.column("standard metric").into_iter().flat_map(code).map(str::to_owned)).collect();
    let untold: Vec<_> = shown.iter().filter(|name| !told.contains(**name)).collect();
    let gone: Vec<_> = told.iter().filter(|name| !shown.contains(name.as_str())).collect();
    ensure!(untold.is_empty() && gone.is_empty(), "docs/monitoring/watching.md lacks {untold:?}, and these metrics do not exist: {gone:?}");
    let mut wrong = Vec::new();
    for page in Page::all()? {
        let named = page.names().filter_map(|name| METRIC.find(name)).map(|name| name.as_str().to_owned());
        wrong.extend(
            named.filter(|name| !told.contains(name) && !VIEWS.contains(&name.as_str())).map(|name| format!("{}: {name}", page.path)),
        );
    }
    ensure!(wrong.is_empty(), "metrics that do not exist:\n{}", wrong.join("\n"));
    Ok(())
}

/// Views whose names look like those of metrics.
const VIEWS: [&str; 2] = ["meridian_statement_statistics", "meridian_local_reads"];
static METRIC: LazyLock<Regex> = LazyLock::new(|| Regex::new("^meridian_[a-z]+_[a-z_]+").unwrap());
static FLAG: LazyLock<Regex> = LazyLock::new(|| Regex::new("--[a-z][a-z_-]+").unwrap());
static FILE: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"^[\w./{},*-]+\.(rs|md|txt|sql|out|spec|svg)$").unwrap());
static FOLDER: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^(clock|storage|replication|txn|sql|server|tests|benches|scripts|docs)/[\w./-]+").unwrap());

/// Flags of other programs that pages name, and second names of ours for those who know them from there.
const OF_OTHERS: &str = "--active-warehouses --conns --create --display-format --enable-foreign-keys --fks --histograms --isolation-level --lib --load --merge-results --metrics-addr --num-connections --output --output-raw --partition-affinity --prometheus-port --report_csv --start-warehouse-id --total-warehouses --trx_level --use-fk --use_fk --weight --workers";

/// Flags in sentences and tables. Whole commands of `meridian` are parsed by a test of their own, `cli::manual`.
#[test]
fn every_flag_exists() -> Result<()> {
    let mut known: BTreeSet<String> = OF_OTHERS.split(' ').map(str::to_owned).collect();
    let completion = Command::new(binary()).args(["reference", "completion", "bash"]).output()?.stdout;
    known.extend(FLAG.find_iter(&String::from_utf8_lossy(&completion)).map(|flag| flag.as_str().to_owned()));
    let sources = |path: &&String| path.starts_with("scripts/") || ["rs", "py"].iter().any(|end| path.ends_with(end));
    for path in files()?.iter().filter(sources) {
        let text = std::fs::read(root().join(path)).unwrap_or_default();
        known.extend(FLAG.find_iter(&String::from_utf8_lossy(&text)).map(|flag| flag.as_str().to_owned()));
    }
    let mut wrong = Vec::new();
    for page in Page::all()? {
        let flags = page.names().filter(|name| name.starts_with("--")).filter_map(|name| FLAG.find(name));
        wrong.extend(flags.filter(|flag| !known.contains(flag.as_str())).map(|flag| format!("{}: {}", page.path, flag.as_str())));
        let settings = page.column("setting").into_iter().flat_map(code);
        wrong.extend(
            settings
                .filter(|name| SETTINGS.iter().chain(REPORTING).chain(PRESETS).all(|setting| setting.name != *name))
                .map(|name| format!("{}: {name}", page.path)),
        );
    }
    ensure!(wrong.is_empty(), "flags and settings that do not exist:\n{}", wrong.join("\n"));
    Ok(())
}

#[test]
fn every_link_and_file_exists() -> Result<()> {
    let (files, mut wrong) = (files()?, Vec::new());
    let index = Page::read("README.md")?;
    for page in Page::all()? {
        let folder = page.path.rsplit_once('/').map_or("", |(folder, _)| folder);
        for link in page.links() {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if path.is_empty() { page.path.clone() } else { whole(folder, path) };
            let there = files.contains(&target) && (anchor.is_empty() || Page::read(&target)?.anchors().contains(anchor));
            if !there {
                wrong.push(format!("{}: the link {link}", page.path));
            }
        }
        for name in page.names().map(|name| name.split(' ').next().unwrap_or_default()) {
            let named = FILE.find(name).or_else(|| FOLDER.find(name)).map(|found| found.as_str().trim_end_matches('/'));
            if let Some(named) = named.filter(|named| !NOT_OURS.contains(named)) {
                let missing = alternatives(named).into_iter().filter(|path| !files.iter().any(|file| matches(file, path)));
                wrong.extend(missing.map(|path| format!("{}: {path}", page.path)));
            }
        }
        // README.md links to every page. For the decisions, a link to their folder is enough.
        let listed = if folder == "docs/decisions" { folder } else { page.path.as_str() };
        if page.path != index.path && !index.links().any(|link| link == listed) {
            wrong.push(format!("README.md does not lead to {}", page.path));
        }
    }
    ensure!(wrong.is_empty(), "what is not there:\n{}", wrong.join("\n"));
    Ok(())
}

/// Files that a page speaks of and that are its reader's.
const NOT_OURS: [&str; 1] = ["requirements.txt"];

/// A link's target from the tree's root.
fn whole(folder: &str, link: &str) -> String {
    let mut parts: Vec<&str> = folder.split('/').filter(|part| !part.is_empty()).collect();
    for part in link.split('/') {
        match part {
            ".." => _ = parts.pop(),
            "." | "" => {}
            part => parts.push(part),
        }
    }
    parts.join("/")
}

/// `a/{b,c}.rs` is `a/b.rs` and `a/c.rs`.
fn alternatives(path: &str) -> Vec<String> {
    let parts = path.split_once('{').and_then(|(before, rest)| Some((before, rest.split_once('}')?)));
    match parts {
        Some((before, (choice, after))) => choice.split(',').map(|one| format!("{before}{one}{after}")).collect(),
        None => vec![path.to_owned()],
    }
}

/// Whether a name means this file: its path may begin anywhere, and `*` stands for anything.
fn matches(file: &str, name: &str) -> bool {
    match name.split_once('*') {
        Some((before, after)) => file.starts_with(before) && file.ends_with(after),
        None => file.strip_suffix(name).is_some_and(|rest| rest.is_empty() || rest.ends_with('/')),
    }
}

#[test]
fn statements_in_blocks_parse() -> Result<()> {
    let mut count = 0;
    for page in Page::all()? {
        for block in page.blocks("sql") {
            count += meridian_sql::front::parse(block).with_context(|| format!("{}:\n{block}", page.path))?.len();
        }
    }
    ensure!(count > 30, "only {count} statements were found");
    Ok(())
}
