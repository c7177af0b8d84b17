//! The entry point of the container image, run as a local process.

use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use meridian_tests::pages::root;
use meridian_tests::process::{Scratch, binary, http_get, port, wait_until};

use super::{SOON, meridian};

const SQL_PORT: u16 = 544;

/// Ends the node when it is dropped.
struct Container(Child);

impl Drop for Container {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

fn entry_point(scratch: &Scratch) -> Result<Command> {
    let path = format!("{}:{}", binary().parent().context("the binary's directory")?.display(), std::env::var("PATH")?);
    let mut command = Command::new(root().join("scripts/package.d/container-entrypoint"));
    command.env("PATH", path).env("MERIDIAN_DATA", scratch.path()).stdin(Stdio::null());
    Ok(command)
}

fn start(command: &mut Command) -> Result<Container> {
    let (sql, http) = (format!("127.0.0.1:{}", port(SQL_PORT)), format!("--http=127.0.0.1:{}", port(SQL_PORT + 1)));
    let container =
        Container(command.args(["--listen", &sql, &http, "--memory-mib", "768"]).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
    wait_until("the node is ready", SOON, || http_get(port(SQL_PORT + 1), "/health/ready").is_ok_and(|(status, _)| status == 200))?;
    Ok(container)
}

fn logs_in(words: &str) -> bool {
    meridian(&["sql", "--url", &format!("port={} user=root dbname=defaultdb {words}", port(SQL_PORT)), "-c", "SELECT 1"]).is_ok()
}

#[test]
fn the_default_command_requires_a_password() -> Result<()> {
    let scratch = Scratch::new("container")?;
    let refused = entry_point(&scratch)?.args(["--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]).output()?;
    ensure!(!refused.status.success() && String::from_utf8(refused.stderr)?.contains("MERIDIAN_ROOT_PASSWORD"));
    ensure!(entry_point(&scratch)?.args(["reference", "service"]).output()?.status.success());

    let first = start(entry_point(&scratch)?.env("MERIDIAN_ROOT_PASSWORD", "change me"))?;
    ensure!(logs_in("password='change me' sslmode=disable") && !logs_in("password=wrong") && !logs_in(""));
    drop(first);
    let _again = start(&mut entry_point(&scratch)?)?;
    ensure!(logs_in(&format!("password='change me' sslmode=verify-full sslrootcert={}/certs/ca.crt", scratch.path().display())));
    ensure!(!logs_in(""));
    Ok(())
}
