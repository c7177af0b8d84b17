//! Encrypted stores of real processes. `storage/tests` has the files one by one.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use meridian_tests::bank::{Bank, connect};
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, port, rpc_address, wait_replicated, wait_until};

const LIMIT: Duration = Duration::from_secs(60);
/// They share no four letters, so compression keeps the first occurrence of each.
const MARKERS: [&str; 3] = ["InPrimaryKey", "SecondIndex", "RowValueText"];

fn key(number: usize) -> String {
    format!("{number:064x}\n")
}

/// Writes the key file, and returns its path.
fn set_keys(scratch: &Scratch, numbers: impl IntoIterator<Item = usize>) -> Result<String> {
    let (next, path) = (scratch.path().join("next.key"), scratch.path().join("store.key"));
    std::fs::write(&next, numbers.into_iter().map(key).collect::<String>())?;
    std::fs::rename(next, &path)?;
    Ok(path.display().to_string())
}

/// Whether the command succeeds, and all its output.
fn store(command: &str, data: &Path, flags: &[&str]) -> Result<(bool, String)> {
    let output = Command::new(binary()).args(["store", command, "--data-dir"]).arg(data).args(flags).output()?;
    Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

/// The first column of `store encryption`.
fn keys_in_use(data: &Path) -> Vec<String> {
    let (_, table) = store("encryption", data, &[]).unwrap();
    table.lines().skip(1).map(|line| line.split(' ').next().unwrap().to_owned()).collect()
}

fn hang_up(server: &Server) -> Result<()> {
    ensure!(Command::new("kill").args(["-HUP", &server.pid().to_string()]).status()?.success());
    Ok(())
}

/// The markers that are in these files, or below these directories.
fn markers_in(paths: &[PathBuf]) -> Result<Vec<&'static str>> {
    let mut found = Vec::new();
    for marker in MARKERS {
        let status = Command::new("grep").args(["-rqaF", marker]).args(paths).status()?;
        ensure!(matches!(status.code(), Some(0 | 1)), "grep: {status}");
        found.extend(status.success().then_some(marker));
    }
    Ok(found)
}

/// Temporary files have no name, so they are read through the process.
fn temporary_files(server: &Server) -> Result<Vec<PathBuf>> {
    let open = std::fs::read_dir(format!("/proc/{}/fd", server.pid()))?.flatten().map(|entry| entry.path());
    Ok(open.filter(|path| std::fs::read_link(path).is_ok_and(|target| target.to_string_lossy().contains("/spill/"))).collect())
}

/// Loads rows into one node, spills them, has two more nodes fetch them in snapshots, and kills all. Returns the markers in the temporary files, and in
/// the data directory of each node.
async fn load_spill_snapshot_kill(first_port: u16, is_encrypted: bool) -> Result<Vec<Vec<&'static str>>> {
    let (scratch, ports) = (Scratch::new("markers")?, [0, 4, 8].map(|offset| port(first_port + offset)));
    let (key_file, data) = (set_keys(&scratch, [1])?, |port: u16| scratch.path().join(port.to_string()));
    let start = |port: u16| {
        let options = ServerOptions { data_dir: data(port), ..ServerOptions::member(scratch.path(), port, &ports) };
        Server::start(if is_encrypted { options.flag("--encryption-key", &key_file) } else { options })
    };
    let mut servers = vec![start(ports[0])?];
    ensure!(Command::new(binary()).args(["init", "--alone", "--host", &rpc_address(ports[0])]).output()?.status.success());
    servers[0].wait_ready(LIMIT)?;
    let sql = connect(&servers[0].url()).await.map_err(anyhow::Error::msg)?;
    sql.batch_execute("CREATE TABLE t (id text PRIMARY KEY, name text UNIQUE, body text)").await?;
    let [primary, index, value] = MARKERS;
    sql.batch_execute(&format!("INSERT INTO t SELECT '{primary}' || g, '{index}' || g, '{value}' || g FROM generate_series(1, 10000) g"))
        .await?;
    sql.batch_execute("SET work_mem = '64kB'; BEGIN; DECLARE c CURSOR FOR SELECT * FROM t ORDER BY md5(body); FETCH 1 FROM c").await?;
    let spilled = temporary_files(&servers[0])?;
    ensure!(!spilled.is_empty(), "the sort has not spilled");
    let mut found = vec![markers_in(&spilled)?];
    let rest = sql.simple_query("FETCH ALL FROM c").await?;
    ensure!(rest.iter().filter(|message| matches!(message, tokio_postgres::SimpleQueryMessage::Row(_))).count() == 9999);
    sql.batch_execute("COMMIT").await?;

    servers.extend([start(ports[1])?, start(ports[2])?]);
    wait_replicated(&servers, LIMIT)?;
    servers.iter_mut().try_for_each(Server::kill)?;
    for port in ports {
        found.push(markers_in(&[data(port)])?);
    }
    Ok(found)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_file_has_a_marker_that_a_plain_store_shows() -> Result<()> {
    // Every node encrypts its temporary files.
    assert_eq!(load_spill_snapshot_kill(1050, false).await?, [&[][..], &MARKERS, &MARKERS, &MARKERS]);
    assert_eq!(load_spill_snapshot_kill(1062, true).await?, [[""; 0]; 4]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kills_during_a_conversion_and_during_rotations_lose_nothing() -> Result<()> {
    let scratch = Scratch::new("rotation")?;
    let mut server = Server::start_ready(ServerOptions::single(scratch.path(), port(1074)))?;
    let (url, data) = (server.url(), scratch.path().join("data"));
    Bank::create(&url).await?;
    let bank = Bank::start(vec![url.clone()], 4, 1);
    bank.next_commit(Instant::now(), &[0], LIMIT).await?;
    assert_eq!(keys_in_use(&data), ["none"]);
    server.options_mut().flags.extend(["--encryption-key-command".into(), format!("cat {}", set_keys(&scratch, [1])?)]);

    let rounds: usize = std::env::var("MERIDIAN_KILLS").map_or(Ok(5), |kills| kills.parse())?;
    for round in 1..=rounds {
        server.kill()?;
        server.restart()?;
        bank.next_commit(Instant::now(), &[0], LIMIT).await?;
        set_keys(&scratch, (1..=round + 1).rev())?;
        let before = keys_in_use(&data);
        hang_up(&server)?;
        // The next kill comes as soon as one file is under the new key.
        wait_until("the rotation begins", LIMIT, || keys_in_use(&data) != before)?;
    }
    set_keys(&scratch, (1..=rounds + 2).rev())?;
    hang_up(&server)?;
    let id = Command::new("sh").args(["-c", &format!("printf %s {} | sha256sum | head -c 16", key(rounds + 2).trim())]).output()?.stdout;
    let id = String::from_utf8(id)?;
    wait_until("the rotation ends", LIMIT, || keys_in_use(&data) == [id.clone()])?;
    set_keys(&scratch, [rounds + 2])?;
    server.kill()?;
    server.restart()?;
    bank.next_commit(Instant::now(), &[0], LIMIT).await?;
    bank.pause().await;
    bank.verify(&url).await?;
    bank.resume();
    bank.stop().await;
    Ok(())
}

/// A killed node's store with `contents.sql`, under key 1. `scripts/store-fixture` writes such stores.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_stored_fixture_needs_its_key_and_survives_damage() -> Result<()> {
    let scratch = Scratch::new("fixture")?;
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("stores/format-4-killed.tar.gz");
    ensure!(Command::new("tar").arg("-xpzf").arg(archive).arg("--no-same-owner").arg("-C").arg(scratch.path()).status()?.success());
    let data = scratch.path().join("killed");
    let needed = format!("encrypted under key {}", keys_in_use(&data)[0]);

    // A node with peers would set a damaged store aside.
    let key_file = set_keys(&scratch, [2])?;
    let member = ServerOptions { data_dir: data.clone(), ..ServerOptions::member(scratch.path(), port(1078), &[port(1078), port(1082)]) };
    for options in [member.clone(), member.flag("--encryption-key", &key_file)] {
        let mut server = Server::start(options)?;
        ensure!(!server.wait_end(LIMIT)? && server.log().lines().last().is_some_and(|line| line.contains(&needed)), "{}", server.log());
    }
    let (is_done, said) = store("accept-loss", &data, &["--encryption-key", &key_file])?;
    ensure!(!is_done && said.contains(&needed) && !data.join("damaged-1").exists() && !data.join("lost-1").exists(), "{said}");

    set_keys(&scratch, [1])?;
    let single = ServerOptions { data_dir: data.clone(), ..ServerOptions::single(scratch.path(), port(1078)) };
    let mut server = Server::start_ready(single.flag("--encryption-key", &key_file).flag("--locality", "region=eu-west"))?;
    crate::upgrade::answers_as_released(port(1078), "format-4-questions", "the encrypted store")?;
    server.kill()?;

    let logs =
        std::fs::read_dir(data.join("rocks"))?.flatten().map(|entry| entry.path()).filter(|path| path.to_string_lossy().ends_with(".log"));
    let log = logs.max_by_key(|path| path.metadata().map_or(0, |file| file.len())).unwrap();
    let mut bytes = std::fs::read(&log)?;
    let middle = (4096 + bytes.len()) / 2;
    bytes[middle] ^= 1;
    std::fs::write(&log, bytes)?;
    let (is_whole, said) = store("check", &data, &["--encryption-key", &key_file])?;
    ensure!(!is_whole && said.contains("synced records are lost"), "{said}");
    let (is_done, said) = store("accept-loss", &data, &["--encryption-key", &key_file])?;
    ensure!(is_done, "{said}");
    server.restart()?;
    server.wait_ready(LIMIT).map(drop)
}
