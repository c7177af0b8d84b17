//! Backups and restores that outlive the node of their command.

use std::sync::mpsc;

use meridian_tests::process::wait_until;

use super::archive::LIMIT;
use super::bucket::{Bucket, Fault, TARGET, start_filled};
use super::*;

/// Runs a command, kills the node at its next request of this kind, and starts the node again.
fn kill_during(server: &mut Server, bucket: &Bucket, (method, part): (&'static str, &'static str), arguments: &[&str]) -> Result<()> {
    let (arrived, arrival) = mpsc::channel();
    bucket.set_hook(move |request| {
        (request.method == method && request.key.contains(part)).then(|| {
            _ = arrived.send(());
            Fault::Silence { takes_effect: true }
        })
    });
    let mut command = Command::new(binary()).args(arguments).args(["--quiet", "--url", &server.url()]).spawn()?;
    arrival.recv_timeout(LIMIT)?;
    server.kill()?;
    ensure!(!command.wait()?.success());
    bucket.set_hook(|_| None);
    server.restart()?;
    server.wait_ready(LIMIT).map(drop)
}

fn wait_for_job(server: &Server, job_type: &str) -> Result<()> {
    let query = format!("SELECT status, num_runs FROM meridian_jobs WHERE job_type = '{job_type}'");
    wait_until("the job has succeeded", LIMIT, || sql(server, "defaultdb", &[&query]).is_ok_and(|job| job == "succeeded|2")).map(drop)
}

#[test]
fn a_backup_and_a_restore_go_on_after_their_node_was_killed() -> Result<()> {
    let scratch = Scratch::new("backup-jobs")?;
    let bucket = Bucket::start(&scratch, port(892))?;
    let mut server = start_filled(&scratch, port(890))?;
    sql(&server, "defaultdb", &[&insert_large_rows("t", 4)])?;
    kill_during(&mut server, &bucket, ("PUT", ".1.chunk"), &["backup", "create", "--to", TARGET])?;
    wait_for_job(&server, "BACKUP")?;
    ensure!(!bucket.keys().iter().any(|key| key.matches('.').count() == 2 && key.ends_with(".chunk")), "chunks of the first run are left");

    let restore = ["restore", "--from", TARGET, "--database", "defaultdb", "--as", "copy"];
    kill_during(&mut server, &bucket, ("GET", ".1.chunk"), &restore)?;
    ensure!(meridian(&server, &restore)?.contains("of an earlier command"));
    wait_for_job(&server, "RESTORE")?;
    let digest = "SELECT count(*), sum(hashtext(line)) FROM t";
    ensure!(sql(&server, "copy", &[digest])? == sql(&server, "defaultdb", &[digest])?);
    Ok(())
}

#[test]
fn nodes_write_their_own_files_if_they_reach_the_target() -> Result<()> {
    let scratch = Scratch::new("backup-nodes")?;
    let ports = [port(894), port(898)];
    // A relative path names another directory on each node.
    let start = |number: usize, directory: &str| {
        std::fs::create_dir_all(scratch.path().join(directory))?;
        let options = ServerOptions::member(scratch.path(), ports[number], &ports).flag("--locality", &format!("region=r{number}"));
        let options = options.flag("--backup-dir", &scratch.path().join(directory).display().to_string());
        Server::start(ServerOptions { data_dir: scratch.path().join(format!("node{number}")), ..options })
    };
    let mut nodes = [start(0, "first")?, start(1, "first/second")?];
    output_of(Command::new(binary()).args(["init", "--host", &rpc_address(ports[0])]))?;
    nodes.iter_mut().try_for_each(|node| node.wait_ready(LIMIT).map(drop))?;
    let lease = "ALTER TABLE t CONFIGURE ZONE USING num_replicas = 2, lease_preferences = '[[+region=r1]]'";
    sql(&nodes[0], "defaultdb", &["CREATE TABLE t (line text)", lease, &insert_large_rows("t", 14)])?;
    let is_led = |ranges: String| ranges.split('|').nth(3) == Some("2");
    wait_until("the second node leads the table", LIMIT, || sql(&nodes[0], "defaultdb", &["SHOW RANGES FROM TABLE t"]).is_ok_and(is_led))?;

    meridian(&nodes[1], &["backup", "create", "--to", "own"])?;
    let before = files(&scratch.path().join("first/second/own"), "")?;
    meridian(&nodes[0], &["backup", "create", "--to", "own"])?;
    ensure!(files(&scratch.path().join("first/second/own"), "")? == before);
    meridian(&nodes[0], &["restore", "--from", "own", "--database", "defaultdb", "--as", "alone"])?;

    let shared = scratch.path().join("first/second/shared");
    let url = format!("file://{}", shared.display());
    meridian(&nodes[0], &["backup", "create", "--to", &url])?;
    let of_others = files(&shared, ".chunk")?.iter().filter(|name| name.matches('.').count() == 3).count();
    ensure!(of_others >= 3, "the second node has written {of_others} chunks");
    meridian(&nodes[0], &["restore", "--from", &url, "--database", "defaultdb", "--as", "together"])?;
    let digest = |database| sql(&nodes[0], database, &["SELECT count(*), sum(hashtext(line)) FROM t"]);
    ensure!([digest("alone")?, digest("together")?] == [digest("defaultdb")?, digest("defaultdb")?]);
    Ok(())
}
