//! Opens the stores and the backup that `scripts/store-fixture` writes for each release from 1b53b990 on.
//!
//! A slot is lost if all nodes start when it is older than `--gc-ttl`, and raising the TTL then does not bring it back. So each release wrote
//! its stores with a TTL of 50 years (`RELEASE-flags`), and the tests open them with the same.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, wait_until};
use serde_json::Value;

use super::{NEWEST, meridian, same, sql, stores, unpack, version};

/// Unpacks a store, and gives it the flags that it was written with.
pub(super) fn unpack_store(release: &str, name: &str, scratch: &Scratch, sql_port: u16) -> Result<ServerOptions> {
    let mut options = unpack(release, name, scratch, sql_port)?.flag("--locality", "region=eu-west");
    let flags = std::fs::read_to_string(stores().join(format!("{release}-flags")))?;
    options.flags.extend(flags.split_whitespace().map(str::to_owned));
    Ok(options)
}

/// The same for the encrypted store, with its key.
pub(super) fn unpack_encrypted_store(release: &str, scratch: &Scratch, sql_port: u16) -> Result<ServerOptions> {
    let key_file = scratch.path().join("store.key");
    std::fs::write(&key_file, format!("{:064x}\n", 1))?;
    Ok(unpack_store(release, "encrypted", scratch, sql_port)?.flag("--encryption-key", &key_file.display().to_string()))
}

/// Verifies the backup, a full one and an increment, and restores it into a new node. Backups have no slots.
pub(super) fn restore_backup(release: &str, scratch: &Scratch, sql_port: u16) -> Result<Server> {
    let options = ServerOptions { data_dir: scratch.path().join("restored"), ..unpack(release, "backup", scratch, sql_port)? };
    let options = options.flag("--locality", "region=eu-west").flag("--backup-dir", &scratch.path().display().to_string());
    let server = Server::start_ready(options)?;
    let url = server.url();
    for command in [&["backup", "verify"][..], &["restore"][..]] {
        let (is_done, said) = meridian(&[command, &["--from", "backup", "--url", url.as_str()][..]].concat())?;
        ensure!(is_done, "{said}");
    }
    same(&sql(sql_port, "SELECT count(*) FROM pg_replication_slots")?, "0", "the slots")?;
    Ok(server)
}

pub(super) fn start_upgraded(options: ServerOptions) -> Result<Server> {
    let server = Server::start_ready(options.flag("--finish-upgrade-after", "0s"))?;
    wait_until("the cluster version", Duration::from_secs(30), || version(server.http_port()) == Some(NEWEST))?;
    Ok(server)
}

/// The JSON lines of `meridian changes`, without the fields that depend on when a store was written.
fn without_timestamps(lines: &str) -> Result<Vec<Value>> {
    let mut changes = Vec::new();
    for line in lines.lines() {
        let mut change: Value = serde_json::from_str(line).with_context(|| line.to_owned())?;
        let fields = change.as_object_mut().with_context(|| line.to_owned())?;
        fields.retain(|name, _| !matches!(name.as_str(), "lsn" | "position" | "time"));
        changes.push(change);
    }
    Ok(changes)
}

/// Reads the slot's changes up to now, which advances it.
fn consume_slot(server: &Server, sql_port: u16) -> Result<Vec<Value>> {
    let (url, until) = (server.url(), sql(sql_port, "SELECT pg_current_wal_lsn()")?);
    let arguments = ["changes", "--url", url.as_str(), "--slot", "unread", "--publication", "feed", "--until", until.as_str()];
    let output = Command::new(binary()).args(arguments).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    without_timestamps(&String::from_utf8(output.stdout)?)
}

pub(super) fn ensure_slot_delivers_once(release: &str, server: &Server, sql_port: u16) -> Result<()> {
    same(&sql(sql_port, "SELECT slot_name, wal_status FROM pg_replication_slots")?, "unread|reserved", "the slot")?;
    let expected = without_timestamps(&std::fs::read_to_string(stores().join(format!("{release}-changes.jsonl")))?)?;
    let changes = consume_slot(server, sql_port)?;
    ensure!(changes == expected, "the slot has other changes than the release delivered: {changes:?}");
    let again = consume_slot(server, sql_port)?;
    ensure!(again.is_empty(), "the slot has not advanced: {again:?}");
    Ok(())
}
