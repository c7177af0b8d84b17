//! One cluster, whatever operators and playbooks do; and nodes that cannot live together say why, on both sides.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, http_get, port, rpc_address, wait_replicated, wait_until};

/// Waits; the debug build may be slow on a busy machine.
const LIMIT: Duration = Duration::from_secs(60);

/// The three nodes that most of the tests begin with.
const TRIO: [usize; 3] = [0, 1, 2];

fn sql_port(first: u16, node: usize) -> u16 {
    port(first + 4 * node as u16)
}

fn rpc(first: u16, node: usize) -> String {
    rpc_address(sql_port(first, node))
}

/// A node that names these nodes of its window to join.
fn options(directory: &Path, first: u16, node: usize, others: &[usize]) -> Result<ServerOptions> {
    let home = directory.join(format!("n{node}"));
    std::fs::create_dir_all(&home)?;
    let others: Vec<u16> = others.iter().map(|other| sql_port(first, *other)).collect();
    Ok(ServerOptions::member(&home, sql_port(first, node), &others))
}

/// The cluster to which a node belongs, by its log.
fn cluster_of(server: &Server) -> Option<String> {
    let log = server.log();
    let line = log.lines().rfind(|line| line.contains("identity established"))?;
    Some(line.split("\"cluster\":\"").nth(1)?.split('"').next()?.to_owned())
}

fn not_ready(server: &Server) -> String {
    match http_get(server.http_port(), "/health/ready") {
        Ok((503, reason)) => reason,
        other => format!("{other:?}"),
    }
}

/// Waits until a node that is not ready gives this reason, and until the other's log has it as well.
fn told(what: &str, reason: &str, told: &Server, log: &str, other: &Server) -> Result<()> {
    wait_until(what, LIMIT, || not_ready(told).contains(reason)).with_context(|| not_ready(told))?;
    wait_until(what, LIMIT, || other.log().contains(log))
        .with_context(|| format!("{log:?} is not in the other's log:\n{}", other.log()))?;
    ensure!(told.log().contains(reason), "{reason:?} is not in the log:\n{}", told.log());
    Ok(())
}

#[test]
fn there_is_one_cluster_whatever_a_playbook_does() -> Result<()> {
    const FIRST: u16 = 900;
    let scratch = Scratch::new("founding")?;
    let mut servers: Vec<Server> = (0..3).map(|node| Server::start(options(scratch.path(), FIRST, node, &TRIO)?)).collect::<Result<_>>()?;
    let init = |node: usize| {
        let mut command = Command::new(binary());
        command.args(["init", "--host", &rpc(FIRST, node)]).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn()
    };
    // At the same time on all.
    let inits = (0..3).map(init).collect::<std::io::Result<Vec<_>>>()?;
    let said: Vec<String> = inits
        .into_iter()
        .map(|child| {
            let output = child.wait_with_output()?;
            ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            Ok(String::from_utf8_lossy(&output.stdout).into_owned())
        })
        .collect::<Result<_>>()?;
    ensure!(said.iter().filter(|words| words.contains("founded by n1")).count() == 1, "{said:?}");
    servers.iter_mut().try_for_each(|server| server.wait_ready(LIMIT).map(drop))?;
    let cluster = cluster_of(&servers[0]).context("no cluster")?;
    ensure!(servers.iter().all(|server| cluster_of(server).as_ref() == Some(&cluster)), "more than one cluster");

    wait_replicated(&servers, LIMIT)?;

    // A node returns with an empty disk, and the playbook runs again.
    let last = servers.pop().context("three nodes")?;
    drop(last);
    let mut returned = options(scratch.path(), FIRST, 2, &TRIO)?;
    returned.data_dir = returned.data_dir.with_file_name("new-disk");
    let mut returned = Server::start(returned)?;
    let output = init(2)?.wait_with_output()?;
    let words = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(
        output.status.success() && words.contains("nothing founded") && words.contains(&cluster),
        "{words}{}\n{}",
        String::from_utf8_lossy(&output.stderr),
        returned.log()
    );
    returned.wait_ready(LIMIT)?;
    ensure!(cluster_of(&returned).as_ref() == Some(&cluster));

    // A node with another --gc-ttl is not let in.
    let other_ttl = Server::start(options(scratch.path(), FIRST, 3, &TRIO)?.flag("--gc-ttl", "1h"))?;
    told("another --gc-ttl", "--gc-ttl must be the same", &other_ttl, "--gc-ttl must be the same", &servers[0])?;
    drop(other_ttl);

    // A store of another cluster does not serve beside this one.
    let mut alone = Server::start(options(scratch.path(), FIRST, 4, &[4])?)?;
    ensure!(init(4)?.wait_with_output()?.status.success());
    alone.wait_ready(LIMIT)?;
    alone.kill()?;
    *alone.options_mut() = options(scratch.path(), FIRST, 4, &[0, 4])?;
    alone.restart()?;
    told("another cluster", "it belongs to another cluster", &alone, "it belongs to another cluster", &servers[0])?;
    ensure!(servers.iter().all(|server| http_get(server.http_port(), "/health/ready").is_ok_and(|(status, _)| status == 200)));
    Ok(())
}

#[test]
fn too_few_answers_found_nothing_unless_the_operator_insists() -> Result<()> {
    const FIRST: u16 = 924;
    let scratch = Scratch::new("few")?;
    let mut server = Server::start(options(scratch.path(), FIRST, 0, &TRIO)?)?;
    let mut init = Command::new(binary());
    init.args(["init", "--host", &rpc(FIRST, 0)]);
    let mut trying = init.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    let refused = wait_until("the node says what is missing", LIMIT, || server.log().contains("more than half of the nodes must answer"));
    trying.kill()?;
    trying.wait()?;
    refused?;
    ensure!(server.log().contains(&rpc(FIRST, 2)) && cluster_of(&server).is_none(), "{}", server.log());
    ensure!(init.arg("--alone").status()?.success());
    server.wait_ready(LIMIT)?;
    Ok(())
}

#[test]
fn init_founds_nothing_without_a_majority_after_its_wait() -> Result<()> {
    const FIRST: u16 = 960;
    let scratch = Scratch::new("majority")?;
    // The node waits for two that never start.
    let server = Server::start(options(scratch.path(), FIRST, 0, &TRIO)?)?;
    let init = |flags: &[&str]| {
        Command::new(binary()).args(["init", "--host", &rpc(FIRST, 0)]).args(flags).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()
    };
    ensure!(init(&["--require-majority", "--alone"])?.wait_with_output()?.status.code() == Some(2));
    for command in [init(&[])?, init(&["--require-majority"])?] {
        let refused = command.wait_with_output()?;
        let said = String::from_utf8_lossy(&refused.stderr);
        ensure!(!refused.status.success() && said.contains("more than half of the nodes must answer"), "{said}");
    }
    ensure!(cluster_of(&server).is_none(), "{}", server.log());
    Ok(())
}

fn certificates(directory: &Path) -> Result<String> {
    let dir = directory.to_str().context("a path in UTF-8")?.to_owned();
    for arguments in
        [&["cert", "create-ca", "--certs-dir", &dir][..], &["cert", "create-node", "--certs-dir", &dir, "localhost", "127.0.0.1"]]
    {
        ensure!(Command::new(binary()).args(arguments).stdout(Stdio::null()).status()?.success(), "{arguments:?}");
    }
    Ok(dir)
}

#[test]
fn foreign_certificates_and_missing_tls_are_named_on_both_sides() -> Result<()> {
    const FIRST: u16 = 940;
    let scratch = Scratch::new("strangers")?;
    let (one, other) = (certificates(&scratch.path().join("one"))?, certificates(&scratch.path().join("other"))?);
    let start = |node: usize, certs: Option<&str>| {
        let options = options(scratch.path(), FIRST, node, &TRIO)?;
        Server::start(match certs {
            Some(dir) => options.flag("--certs-dir", dir),
            None => options,
        })
    };
    let (a, b, plain) = (start(0, Some(&one))?, start(1, Some(&other))?, start(2, None)?);
    told("another authority", "different authorities", &a, "different authorities", &b)?;
    told("no TLS here", "it wants TLS, and this node runs with --insecure", &plain, "it speaks without TLS, and this node wants it", &a)?;
    told("no TLS there", "it speaks without TLS, and this node with it", &a, "it speaks TLS, and this node runs with --insecure", &plain)
}
