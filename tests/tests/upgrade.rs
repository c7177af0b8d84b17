//! Neighbouring releases: stores of the release before, and clusters whose nodes run two.
//!
//! `scripts/verify upgrade` does the second with the binary of the release before, under load. Here today's binary stands for it: a debug build does not go
//! beyond `MERIDIAN_NEWEST_VERSION`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, http_get, port, wait_until};

/// Output and errors of psql, errors without their details.
fn psql(port: u16, arguments: &[&str]) -> Result<String> {
    let url = format!("host=127.0.0.1 port={port} user=root dbname=defaultdb");
    let output = Command::new("psql").args(["-XqAt", "-v", "VERBOSITY=terse", &url]).args(arguments).output().context("running psql")?;
    Ok(format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr)))
}

fn sql(port: u16, statement: &str) -> Result<String> {
    psql(port, &["-c", statement]).map(|said| said.trim().to_owned())
}

/// Whether the store says that an older binary can open it.
fn may_go_back(data_dir: &Path) -> Result<bool> {
    let said = std::fs::read_to_string(data_dir.join("STORE"))?;
    Ok(said.contains("\nformat 2\n"))
}

fn version(http_port: u16) -> Option<u64> {
    let (_, text) = http_get(http_port, "/metrics").ok()?;
    text.lines().find_map(|line| line.strip_prefix("meridian_cluster_version ")?.trim().parse().ok())
}

/// `scripts/store-fixture` has made them with the binary of commit 889f304.
#[test]
fn stores_of_the_release_before_open_whole() -> Result<()> {
    let stores = Path::new(env!("CARGO_MANIFEST_DIR")).join("stores");
    let expected = std::fs::read_to_string(stores.join("questions.out"))?;
    for (name, at) in [("stopped", 960), ("killed", 962)] {
        let scratch = Scratch::new(name)?;
        let archive = stores.join(format!("889f304-{name}.tar.gz"));
        let unpacked = Command::new("tar").arg("-xzf").arg(&archive).arg("-C").arg(scratch.path()).status()?;
        ensure!(unpacked.success(), "unpacking {}", archive.display());
        let mut options = ServerOptions::single(scratch.path(), port(at));
        options.data_dir = scratch.path().join(name);
        let mut server = Server::start_ready(options.clone())?;
        let questions = stores.join("questions.sql");
        let answers = psql(port(at), &["-f", questions.to_str().context("a path in UTF-8")?])?;
        // psql writes errors apart: both are compared, each in its order.
        let sorted = |text: &str| {
            let strip = |line: &str| line.rsplit_once("ERROR: ").map_or(line.to_owned(), |(_, error)| format!("ERROR: {error}"));
            let (errors, rows): (Vec<_>, Vec<_>) = text.lines().map(strip).partition(|line| line.starts_with("ERROR: "));
            [rows, errors].concat().join("\n")
        };
        same(&sorted(&answers), &sorted(&expected), name)?;
        ensure!(may_go_back(&options.data_dir)?, "the old binary can open the store no more");
        server.terminate()?;
        ensure!(server.wait_end(Duration::from_secs(20))?, "drain failed");
        if name == "stopped" {
            // Once the upgrade is finished, which a single node does by itself, the store says so. Passwords are still those of the old binary.
            let certs = scratch.path().join("certs");
            let certs = certs.to_str().context("a path in UTF-8")?;
            for arguments in [&["create-ca", "--certs-dir", certs][..], &["create-node", "--certs-dir", certs, "127.0.0.1"]] {
                ensure!(meridian(&[&["cert"], arguments].concat())?.0);
            }
            server.options_mut().flags.extend(["--finish-upgrade-after", "0s", "--certs-dir", certs].map(str::to_owned));
            server.restart()?;
            server.wait_ready(Duration::from_secs(30))?;
            wait_until("the version rises", Duration::from_secs(30), || version(port(at + 1)) == Some(7))?;
            ensure!(!may_go_back(&options.data_dir)?);
            let login = |password: &str, statement: &str| {
                let url = format!("host=127.0.0.1 port={} user=reader dbname=defaultdb sslmode=require", port(at));
                Command::new("psql").args(["-XqAt", "-c", statement, &url]).env("PGPASSWORD", password).output()
            };
            ensure!(login("correct horse", "SELECT current_user")?.stdout == b"reader\n" && !login("wrong horse", "")?.status.success());
            // Tables of before go on being open to everybody.
            let made = login(
                "correct horse",
                "SELECT count(*) FROM children; CREATE TABLE made (a int); SELECT relacl FROM pg_class WHERE relname IN ('parents', 'made')",
            )?;
            let shown = String::from_utf8_lossy(&made.stdout).into_owned();
            ensure!(shown.contains("{root=arwdDxt/root,=arwdDxt/root}") && shown.lines().any(str::is_empty), "{shown}");
        }
    }
    Ok(())
}

fn same(found: &str, expected: &str, store: &str) -> Result<()> {
    let different = found.lines().zip(expected.lines()).find(|(f, e)| f != e);
    ensure!(different.is_none() && found.len() == expected.len(), "{store}: found, expected: {different:?}\n{found}");
    Ok(())
}

struct Trio {
    servers: Vec<Server>,
}

impl Trio {
    const FIRST: u16 = 964;

    fn sql(node: usize) -> u16 {
        port(Self::FIRST + 4 * node as u16)
    }

    fn rpc(node: usize) -> String {
        format!("127.0.0.1:{}", Self::sql(node) + 2)
    }

    fn start(directory: &Path) -> Result<Trio> {
        let join: Vec<String> = (0..3).map(Self::rpc).collect();
        let start = |node: usize| {
            let home = directory.join(format!("n{node}"));
            std::fs::create_dir_all(&home)?;
            let options = ServerOptions { command: "start", env: old(), ..ServerOptions::single(&home, Self::sql(node)) };
            Server::start(options.flag("--rpc-listen", &join[node]).flag("--join", &join.join(",")).flag("--shared-host-clock", ""))
        };
        Ok(Trio { servers: (0..3).map(start).collect::<Result<_>>()? })
    }

    /// Replaces a node's binary.
    fn replace(&mut self, node: usize, env: Vec<(String, String)>) -> Result<()> {
        let server = &mut self.servers[node];
        server.terminate()?;
        ensure!(server.wait_end(Duration::from_secs(20))?, "drain failed");
        server.options_mut().env = env;
        server.restart()
    }

    fn ready(&mut self, node: usize) -> Result<()> {
        self.servers[node].wait_ready(Duration::from_secs(60)).map(drop)
    }
}

/// What makes today's binary one that speaks version 6 alone.
fn old() -> Vec<(String, String)> {
    vec![("MERIDIAN_NEWEST_VERSION".into(), "6".into())]
}

fn meridian(arguments: &[&str]) -> Result<(bool, String)> {
    let output = Command::new(binary()).args(arguments).output()?;
    Ok((output.status.success(), format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))))
}

#[test]
fn nodes_are_replaced_one_by_one_and_can_go_back_until_the_upgrade_is_finished() -> Result<()> {
    let scratch = Scratch::new("upgrade")?;
    let mut trio = Trio::start(scratch.path())?;
    let (done, said) = meridian(&["init", "--host", &Trio::rpc(0)])?;
    ensure!(done, "{said}");
    (0..3).try_for_each(|node| trio.ready(node))?;
    sql(
        Trio::sql(0),
        "CREATE TABLE t (a int PRIMARY KEY, b int); CREATE INDEX i ON t (b); INSERT INTO t SELECT n, n FROM generate_series(1, 100) n",
    )?;
    let written = |count: &str, node: usize| -> Result<()> {
        let found = sql(Trio::sql(node), "SELECT count(b) FROM t WHERE b % 1 = 0")?;
        ensure!(found == count, "node {node}: {found}");
        Ok(())
    };

    trio.replace(1, vec![])?;
    trio.ready(1)?;
    ensure!(sql(Trio::sql(1), "INSERT INTO t VALUES (101, 101)")?.is_empty());
    (0..3).try_for_each(|node| written("101", node))?;
    // What only the newer release understands waits, and says for what.
    let early = sql(Trio::sql(1), "COMMENT ON INDEX i IS 'by b'")?;
    ensure!(early.contains("finish the upgrade"), "{early}");
    let (finished, said) = meridian(&["upgrade", "finish", "--host", &Trio::rpc(1)])?;
    ensure!(!finished && said.contains("speaks version 6 and no newer one"), "{said}");
    // And back.
    trio.replace(1, old())?;
    trio.ready(1)?;
    written("101", 1)?;

    for node in 0..3 {
        trio.replace(node, vec![])?;
        trio.ready(node)?;
    }
    ensure!((0..3).all(|node| version(Trio::sql(node) + 1) == Some(6)), "it has risen before it was told to");
    let mut said = String::new();
    wait_until("the upgrade is finished", Duration::from_secs(30), || {
        meridian(&["upgrade", "finish", "--host", &Trio::rpc(2)]).is_ok_and(|(finished, words)| {
            said = words;
            finished
        })
    })
    .with_context(|| said.clone())?;
    wait_until("everybody hears of it", Duration::from_secs(10), || (0..3).all(|node| version(Trio::sql(node) + 1) == Some(8)))?;
    ensure!(sql(Trio::sql(0), "COMMENT ON INDEX i IS 'by b'")?.is_empty());
    ensure!(sql(Trio::sql(2), "SELECT obj_description('i'::regclass)")? == "by b");

    // The way back is closed, says so, and costs nothing.
    trio.replace(0, old())?;
    ensure!(!trio.servers[0].wait_end(Duration::from_secs(30))?, "the old binary opened the store");
    let log = trio.servers[0].log();
    ensure!(log.contains("speaks up to 6: run a newer version"), "{log}");
    trio.servers[0].options_mut().env = vec![];
    trio.servers[0].restart()?;
    trio.ready(0)?;
    written("101", 0)
}
