//! Nodes that are partly broken or misconfigured: the cluster routes around them, and the operator is told why.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, http_get, metric, port, rpc_address, wait_until};

use super::{found, meridian, start};

/// Long enough for any machine.
const SOON: Duration = Duration::from_secs(60);

/// The output of a statement. One that hangs is an error.
fn sql(server: &Server, statement: &str) -> Result<String> {
    let mut command = Command::new("timeout");
    let output = command.arg(SOON.as_secs().to_string()).arg(binary()).args(["sql", "--url", &server.url(), "-e", statement]).output()?;
    ensure!(output.status.success(), "{statement}: {}: {}", output.status, String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn has_logged(server: &Server, level: &str, text: &str) -> bool {
    server.log().lines().any(|line| line.contains(&format!("\"level\":\"{level}\"")) && line.contains(text))
}

fn is_not_ready(server: &Server, reason: &str) -> bool {
    http_get(server.http_port(), "/health/ready").is_ok_and(|(status, body)| status == 503 && body.contains(reason))
}

/// Compiles `host_faults.c`. Returns the variable that preloads it.
fn preload_host_faults(directory: &Path) -> Result<(String, String)> {
    let (source, library) = (directory.join("host_faults.c"), directory.join("host_faults.so"));
    std::fs::write(&source, include_str!("host_faults.c"))?;
    ensure!(Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(&source).arg("-ldl").status()?.success(), "cc failed");
    Ok(("LD_PRELOAD".into(), library.display().to_string()))
}

/// The processors that a node has found. A cgroup's quota may allow fewer than `PROCESSORS` shows.
fn processors(server: &Server) -> Result<u32> {
    server.log().split("\"processors\":").nth(1).and_then(|rest| rest.split(',').next()?.parse().ok()).context("no processors in the log")
}

/// The position in `servers` of the leaseholder of table `t`.
fn leaseholder(servers: &[Server]) -> Result<usize> {
    let ranges = sql(&servers[0], "SHOW RANGES FROM TABLE t")?;
    let id = ranges.lines().rev().find_map(|row| row.split('|').nth(3)?.trim().parse::<u64>().ok());
    servers.iter().position(|server| id.is_some() && metric(server.http_port(), "meridian_node_id ") == id).context(ranges)
}

/// Stalls the disk of a table's leaseholder, in the way that the variable `fault` of `host_faults.c` names.
fn stall_a_leaseholder(fault: &str, visible_processors: &str, ports: [u16; 3]) -> Result<()> {
    let scratch = Scratch::new(fault)?;
    let preload = preload_host_faults(scratch.path())?;
    let marker = |number: usize| scratch.path().join(format!("stall-{number}"));
    let start = |number: usize| {
        let directory = scratch.path().join(number.to_string());
        std::fs::create_dir_all(&directory)?;
        let mut options = ServerOptions::member(&directory, ports[number], &ports);
        options.env =
            vec![preload.clone(), (fault.into(), marker(number).display().to_string()), ("PROCESSORS".into(), visible_processors.into())];
        Server::start(options)
    };
    let mut servers = (0..3).map(start).collect::<Result<Vec<_>>>()?;
    found(&mut servers, &rpc_address(ports[0]))?;
    sql(&servers[0], "CREATE TABLE t (id int PRIMARY KEY)")?;
    let number = leaseholder(&servers)?;
    let (stalled, healthy) = (&servers[number], [&servers[(number + 1) % 3], &servers[(number + 2) % 3]]);

    std::fs::write(marker(number), "")?;
    sql(healthy[0], "INSERT INTO t VALUES (1)")?;
    wait_until("the others hold all leases", SOON, || {
        let held: Option<u64> = healthy.iter().map(|server| metric(server.http_port(), "meridian_ranges_leaseholder ")).sum();
        held.is_some() && held == metric(healthy[0].http_port(), "meridian_replicas ")
    })?;
    // Where the runtime has no thread left, the node is silent as after a crash.
    if fault == "STALL_SYNCS" || processors(stalled)? >= 16 {
        wait_until("it names its disk", SOON, || is_not_ready(stalled, "the disk is stalled or slow"))?;
        wait_until("it logs why", SOON, || has_logged(stalled, "ERROR", "the disk is stalled or slow"))?;
    }
    sql(healthy[1], "INSERT INTO t VALUES (2)")?;

    std::fs::remove_file(marker(number))?;
    servers[number].wait_ready(SOON)?;
    let rows = sql(&servers[number], "INSERT INTO t VALUES (4); SELECT 'sum=' || sum(id) FROM t")?;
    ensure!(rows.contains("sum=7"), "{rows}");
    Ok(())
}

#[test]
fn a_node_whose_syncs_stall_loses_its_leases_and_recovers() -> Result<()> {
    stall_a_leaseholder("STALL_SYNCS", "2", [810, 813, 816].map(port))
}

/// Its Raft workers block, so it cannot step down. With many threads it still sends heartbeats, so it does not look dead either.
#[test]
fn a_node_whose_writes_stall_loses_its_leases_and_recovers() -> Result<()> {
    stall_a_leaseholder("STALL_WRITES", "16", [781, 784, 787].map(port))
}

#[test]
fn a_node_joins_although_each_lookup_takes_five_seconds() -> Result<()> {
    let scratch = Scratch::new("slow-names")?;
    let ports = [790, 793].map(port);
    let by_name = |number: usize| rpc_address(ports[number]).replace("127.0.0.1", "localhost");
    let mut first = Server::start(ServerOptions::member(scratch.path(), ports[0], &ports[..1]).flag("--advertise", &by_name(0)))?;

    let directory = scratch.path().join("second");
    std::fs::create_dir_all(&directory)?;
    let options = ServerOptions { command: "start", ..ServerOptions::single(&directory, ports[1]) };
    let mut options = options.flag("--rpc-listen", &rpc_address(ports[1])).flag("--join", &by_name(0)).flag("--shared-host-clock", "");
    options.env = vec![preload_host_faults(scratch.path())?, ("SLOW_NAME".into(), "localhost".into())];
    let mut second = Server::start(options)?;

    let (founded, said) = meridian(&["init", "--host", &rpc_address(ports[0])])?;
    ensure!(founded, "{said}");
    first.wait_ready(SOON)?;
    second.wait_ready(SOON)?;
    sql(&second, "CREATE TABLE t (id int PRIMARY KEY)")?;
    wait_until("a warning names the cause", SOON, || has_logged(&second, "WARN", "resolving the name is slow"))?;
    Ok(())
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
        meridian(&["node", "list", "--host", &host]).is_ok_and(|(listed, said)| listed && said.matches(" silent").count() == count)
    };

    let drain = |node: u64| meridian(&["node", "drain", "--host", &host, &node.to_string()]);

    // A rolling restart: the next node may go once the last one is back, and not before.
    let (drained, said) = drain(second)?;
    ensure!(drained, "{said}");
    let (drained, said) = drain(third)?;
    ensure!(!drained && said.contains(&format!("because n{second} is")), "{said}");
    servers[1].kill()?;
    servers[1].restart()?;
    servers[1].wait_ready(SOON)?;
    wait_until("all nodes serve", SOON, || {
        meridian(&["node", "list", "--host", &host]).is_ok_and(|(_, said)| said.matches(" live ").count() == 3)
    })?;
    let (drained, said) = drain(third)?;
    ensure!(drained, "{said}");

    servers[2].kill()?;
    wait_until("one node is silent", SOON, || lists_silent(1))?;
    let (drained, said) = drain(second)?;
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
fn the_defaults_follow_the_memory_budget_and_the_processors() -> Result<()> {
    let scratch = Scratch::new("defaults")?;
    let mut options = ServerOptions::single(scratch.path(), port(846)).flag("--memory-mib", "3000");
    options.env = vec![preload_host_faults(scratch.path())?, ("PROCESSORS".into(), "8".into())];
    let server = Server::start_ready(options)?;
    let cache = metric(server.http_port(), "meridian_memory_cache_limit_bytes ");
    ensure!(cache == Some(1000 << 20), "{cache:?}");

    let expected = format!("Options.max_background_jobs: {}\n", (processors(&server)? / 2 + 1).max(2));
    ensure!(std::fs::read_to_string(scratch.path().join("data/rocks/LOG"))?.contains(&expected), "RocksDB does not report {expected}");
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
