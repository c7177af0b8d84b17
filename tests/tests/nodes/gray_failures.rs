//! Nodes that are partly broken or misconfigured: the cluster routes around them, and the operator is told why.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, http_get, metric, port, rpc_address, wait_until};

use super::{found, meridian, start};

/// Long enough for any machine.
const SOON: Duration = Duration::from_secs(60);

fn sql(server: &Server, statement: &str) -> Result<()> {
    let (done, said) = meridian(&["sql", "--url", &server.url(), "-e", statement])?;
    ensure!(done, "{statement}: {said}");
    Ok(())
}

fn has_logged(server: &Server, level: &str, text: &str) -> bool {
    server.log().lines().any(|line| line.contains(&format!("\"level\":\"{level}\"")) && line.contains(text))
}

fn is_not_ready(server: &Server, reason: &str) -> bool {
    http_get(server.http_port(), "/health/ready").is_ok_and(|(status, body)| status == 503 && body.contains(reason))
}

fn leases(server: &Server) -> Option<u64> {
    metric(server.http_port(), "meridian_ranges_leaseholder ")
}

/// Compiles the library that stalls a node's syncs.
fn stall_library(directory: &Path) -> Result<PathBuf> {
    let (source, library) = (directory.join("stall_syncs.c"), directory.join("stall_syncs.so"));
    std::fs::write(&source, include_str!("stall_syncs.c"))?;
    ensure!(Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(&source).status()?.success(), "cc failed");
    Ok(library)
}

#[test]
fn a_node_with_a_stalled_disk_loses_its_leases_and_recovers() -> Result<()> {
    let scratch = Scratch::new("stalled-disk")?;
    let (ports, library) = ([810, 813, 816].map(port), stall_library(scratch.path())?);
    let marker = |number: usize| scratch.path().join(format!("stall-{number}"));
    let start = |number: usize| {
        let directory = scratch.path().join(number.to_string());
        std::fs::create_dir_all(&directory)?;
        let mut options = ServerOptions::member(&directory, ports[number], &ports);
        options.env.push(("LD_PRELOAD".into(), library.display().to_string()));
        options.env.push(("STALL_WHILE_EXISTS".into(), marker(number).display().to_string()));
        Server::start(options)
    };
    let mut servers = (0..3).map(start).collect::<Result<Vec<_>>>()?;
    found(&mut servers, &rpc_address(ports[0]))?;
    sql(&servers[0], "CREATE TABLE t (id int PRIMARY KEY)")?;
    let number = (0..3).max_by_key(|number| leases(&servers[*number])).context("no nodes")?;
    let (stalled, healthy) = (&servers[number], &servers[(number + 1) % 3]);

    std::fs::write(marker(number), "")?;
    sql(healthy, "INSERT INTO t VALUES (1)")?;
    wait_until("it names its disk", SOON, || is_not_ready(stalled, "the disk is stalled or slow"))?;
    wait_until("it holds no lease", SOON, || leases(stalled) == Some(0))?;
    wait_until("it logs why", SOON, || has_logged(stalled, "ERROR", "the disk is stalled or slow"))?;
    sql(healthy, "INSERT INTO t VALUES (2)")?;

    std::fs::remove_file(marker(number))?;
    servers[number].wait_ready(SOON)?;
    sql(&servers[number], "INSERT INTO t VALUES (3)")
}

#[test]
fn a_drain_that_would_cost_the_majority_is_refused_and_a_lost_majority_is_reported() -> Result<()> {
    let scratch = Scratch::new("safe-stop")?;
    let ports = [819, 822, 825].map(port);
    let mut servers = (0..3).map(|number| start(&scratch, &ports, number, "region=here")).collect::<Result<Vec<_>>>()?;
    let host = rpc_address(ports[0]);
    found(&mut servers, &host)?;
    let id = |server: &Server| metric(server.http_port(), "meridian_node_id ").context("no metrics");
    let (second, third) = (id(&servers[1])?, id(&servers[2])?);
    let lists_silent = |count: usize| {
        meridian(&["node", "list", "--host", &host]).is_ok_and(|(listed, said)| listed && said.matches(" silent ").count() == count)
    };

    servers[2].kill()?;
    wait_until("one node is silent", SOON, || lists_silent(1))?;
    let (drained, said) = meridian(&["node", "drain", "--host", &host, &second.to_string()])?;
    ensure!(!drained && said.contains(&format!("would lose their majority, because n{third} is down: r1, r2")), "{said}");
    sql(&servers[1], "CREATE TABLE still_served (id int PRIMARY KEY)")?;

    servers[1].kill()?;
    wait_until("the list shows two silent nodes", SOON, || lists_silent(2))?;
    wait_until("an error in the log", SOON, || has_logged(&servers[0], "ERROR", "the majority is lost"))?;
    wait_until("readiness names the cause", SOON, || is_not_ready(&servers[0], "the majority is lost"))?;
    Ok(())
}

#[test]
fn pages_behind_a_login_answer_without_a_majority() -> Result<()> {
    let scratch = Scratch::new("login-without-majority")?;
    let file = |name: &str| scratch.path().join(name).display().to_string();
    let (ports, certs) = ([828, 831, 834].map(port), file("certs"));
    ensure!(meridian(&["cert", "create-ca", "--certs-dir", &certs])?.0);
    ensure!(meridian(&["cert", "create-node", "--certs-dir", &certs, "localhost", "127.0.0.1"])?.0);
    std::fs::write(file("password"), "secret\n")?;
    let start = |number: usize| {
        let directory = scratch.path().join(number.to_string());
        std::fs::create_dir_all(&directory)?;
        let options = ServerOptions::member(&directory, ports[number], &ports).flag("--certs-dir", &certs).flag("--http-login", "");
        // By name, so that TLS is also checked against a name that the node has resolved itself.
        let options = options.flag("--advertise", &rpc_address(ports[number]).replace("127.0.0.1", "localhost"));
        Server::start(options.flag("--root-password-file", &file("password")))
    };
    let mut servers = (0..3).map(start).collect::<Result<Vec<_>>>()?;
    let (founded, said) = meridian(&["init", "--host", &rpc_address(ports[0]), "--certs-dir", &certs])?;
    ensure!(founded, "{said}");
    // The body, followed by the status.
    let page = |number: usize, login: &str, path: &str| {
        let url = format!("https://127.0.0.1:{}{path}", ports[number] + 1);
        let arguments = ["-s", "--noproxy", "*", "-m", "30", "-w", "%{http_code}", "--cacert", &file("certs/ca.crt"), "-u", login, &url];
        Command::new("curl").args(arguments).output().map_or(String::new(), |output| String::from_utf8_lossy(&output.stdout).into_owned())
    };
    wait_until("every range has three replicas", SOON, || {
        (0..3)
            .map(|number| page(number, "root:secret", "/metrics"))
            .all(|metrics| metrics.contains("\nmeridian_ranges_underreplicated 0\n") && !metrics.contains("\nmeridian_replicas 0\n"))
    })?;

    servers[1..].iter_mut().try_for_each(Server::kill)?;
    wait_until("readiness names the cause", SOON, || page(0, "root:secret", "/health/ready").contains("the majority is lost"))?;
    for (login, path, status) in
        [("root:secret", "/health/live", "200"), ("root:secret", "/metrics", "200"), ("root:wrong", "/metrics", "401")]
    {
        let answer = page(0, login, path);
        ensure!(answer.ends_with(status), "{login} {path}: {answer}");
    }
    Ok(())
}

#[test]
fn new_clients_are_served_during_the_shutdown_delay() -> Result<()> {
    let scratch = Scratch::new("shutdown-delay")?;
    let mut server = Server::start_ready(ServerOptions::single(scratch.path(), port(837)).flag("--shutdown-delay", "1h"))?;
    server.terminate()?;
    wait_until("it is not ready", SOON, || is_not_ready(&server, "draining"))?;
    sql(&server, "CREATE TABLE t (id int PRIMARY KEY)")?;
    server.terminate()?;
    ensure!(server.wait_end(SOON)?, "a second signal did not end the node cleanly");

    server.options_mut().flags = vec!["--shutdown-delay".into(), "200ms".into()];
    server.restart()?;
    server.wait_ready(SOON)?;
    server.terminate()?;
    ensure!(server.wait_end(SOON)?, "the node did not end cleanly after the delay");
    Ok(())
}

#[test]
fn a_wrong_advertised_address_is_named_in_a_warning() -> Result<()> {
    let scratch = Scratch::new("advertise")?;
    let (ports, wrong) = ([839, 842].map(port), format!("127.0.0.1:{}", port(845)));
    let _first = start(&scratch, &ports, 0, "region=here")?;
    let second = Server::start(ServerOptions::member(scratch.path(), ports[1], &ports[..1]).flag("--advertise", &wrong))?;
    let (founded, said) = meridian(&["init", "--host", &rpc_address(ports[0])])?;
    ensure!(founded, "{said}");
    wait_until("the warning", SOON, || has_logged(&second, "WARN", &format!("advertised address {wrong}")))?;
    Ok(())
}

#[test]
fn the_default_cache_follows_the_memory_budget() -> Result<()> {
    let scratch = Scratch::new("default-cache")?;
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(846)).flag("--memory-mib", "3000"))?;
    let cache = metric(server.http_port(), "meridian_memory_cache_limit_bytes ");
    ensure!(cache == Some(1000 << 20), "{cache:?}");
    Ok(())
}

#[test]
#[cfg(all(target_arch = "x86_64", target_feature = "avx2"))]
fn a_processor_without_avx2_gets_a_message() -> Result<()> {
    for (model, is_supported) in [("qemu64", false), ("IvyBridge", false), ("max,-bmi2", false), ("max", true)] {
        let mut qemu = Command::new("qemu-x86_64");
        let output =
            qemu.args(["-cpu", model]).arg(binary()).arg("--version").output().context("running qemu-x86_64 of the package qemu-user")?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.code() == Some(i32::from(!is_supported)), "{model}: {}: {said}", output.status);
        ensure!(said.contains("this processor lacks AVX2") != is_supported, "{model}: {said}");
    }
    Ok(())
}
