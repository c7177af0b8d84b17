//! The stores and the backup that `scripts/store-fixture` has written with the binary of 1b53b990.
//!
//! A slot is lost if all nodes start when it is older than `--gc-ttl`, and raising the TTL then does not bring it back. So the release wrote
//! these stores with a TTL of 50 years (`1b53b990-flags`), and the tests open them with the same.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, port, wait_until};
use serde_json::Value;

use super::{NEWEST, answers_as_released, ensure_no_findings, meridian, psql, same, sql, stores, unpack, version};

const RELEASE: &str = "1b53b990";

/// Unpacks a store, and gives it the flags that it was written with.
fn unpack_store(name: &str, scratch: &Scratch, sql_port: u16) -> Result<ServerOptions> {
    let mut options = unpack(RELEASE, name, scratch, sql_port)?.flag("--locality", "region=eu-west");
    let flags = std::fs::read_to_string(stores().join("1b53b990-flags"))?;
    options.flags.extend(flags.split_whitespace().map(str::to_owned));
    Ok(options)
}

fn start_upgraded(options: ServerOptions) -> Result<Server> {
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

fn ensure_slot_delivers_once(server: &Server, sql_port: u16) -> Result<()> {
    same(&sql(sql_port, "SELECT slot_name, wal_status FROM pg_replication_slots")?, "unread|reserved", "the slot")?;
    let expected = without_timestamps(&std::fs::read_to_string(stores().join("1b53b990-changes.jsonl"))?)?;
    let changes = consume_slot(server, sql_port)?;
    ensure!(changes == expected, "the slot has other changes than the release delivered: {changes:?}");
    let again = consume_slot(server, sql_port)?;
    ensure!(again.is_empty(), "the slot has not advanced: {again:?}");
    Ok(())
}

/// The release stored these texts in `xml` columns, and could not read them.
fn ensure_xml_is_read_and_converted(sql_port: u16) -> Result<()> {
    let answers = |statement: &str, expected: &str| {
        let answer = psql(sql_port, &["-c", r"\connect markup", "-c", statement])?;
        same(answer.trim(), expected, statement)
    };
    let has_rows_of_type = |name: &str| {
        answers("SELECT id, v FROM converted ORDER BY id", "1|<a>one</a>\n2|not < well-formed\n3|")?;
        answers("SELECT id, x FROM extended", "1|a")?;
        answers("SELECT pg_typeof(v), pg_typeof(x) FROM converted JOIN extended USING (id)", &format!("{name}|{name}"))
    };
    has_rows_of_type("xml")?;
    answers("ALTER TABLE converted ALTER COLUMN v TYPE text", "")?;
    answers("ALTER TABLE extended ALTER COLUMN x TYPE text", "")?;
    has_rows_of_type("text")?;
    // The default is still a cast to `xml`, which fails.
    answers("ALTER TABLE extended ALTER COLUMN x DROP DEFAULT", "")?;
    answers("INSERT INTO extended (id) VALUES (2) RETURNING x IS NULL", "t")
}

fn ensure_contents(server: &Server, sql_port: u16, name: &str) -> Result<()> {
    ensure_no_findings(server)?;
    answers_as_released(sql_port, "1b53b990-questions", name)?;
    ensure_xml_is_read_and_converted(sql_port)?;
    ensure_no_findings(server)
}

/// The node stays at the release's cluster version, as during a rolling upgrade.
#[test]
fn the_stopped_store_opens_whole() -> Result<()> {
    let (scratch, sql_port) = (Scratch::new("1b53b990-stopped")?, port(994));
    let options = unpack_store("stopped", &scratch, sql_port)?;
    let identity_file = options.data_dir.join("STORE");
    let server = Server::start_ready(options)?;
    ensure_slot_delivers_once(&server, sql_port)?;
    ensure_contents(&server, sql_port, "the stopped store")?;
    let identity = std::fs::read_to_string(identity_file)?;
    let is_as_released = identity.contains("\nformat 3\n") && identity.contains("\nversion 9\n");
    ensure!(is_as_released, "the released binary can no longer open the store:\n{identity}");
    Ok(())
}

#[test]
fn the_killed_store_opens_whole() -> Result<()> {
    let (scratch, sql_port) = (Scratch::new("1b53b990-killed")?, port(996));
    let server = start_upgraded(unpack_store("killed", &scratch, sql_port)?)?;
    ensure_slot_delivers_once(&server, sql_port)?;
    ensure_contents(&server, sql_port, "the killed store")
}

#[test]
fn the_encrypted_store_opens_whole() -> Result<()> {
    let (scratch, sql_port) = (Scratch::new("1b53b990-encrypted")?, port(998));
    let key_file = scratch.path().join("store.key");
    std::fs::write(&key_file, format!("{:064x}\n", 1))?;
    let options = unpack_store("encrypted", &scratch, sql_port)?.flag("--encryption-key", &key_file.display().to_string());
    let server = start_upgraded(options)?;
    ensure_slot_delivers_once(&server, sql_port)?;
    ensure_contents(&server, sql_port, "the encrypted store")
}

/// A full backup and an increment. Backups have no slots.
#[test]
fn the_backup_is_restored_whole() -> Result<()> {
    let (scratch, sql_port) = (Scratch::new("1b53b990-backup")?, port(976));
    let options = ServerOptions { data_dir: scratch.path().join("restored"), ..unpack(RELEASE, "backup", &scratch, sql_port)? };
    let options = options.flag("--locality", "region=eu-west").flag("--backup-dir", &scratch.path().display().to_string());
    let server = Server::start_ready(options)?;
    let url = server.url();
    for command in [&["backup", "verify"][..], &["restore"][..]] {
        let (is_done, said) = meridian(&[command, &["--from", "backup", "--url", url.as_str()][..]].concat())?;
        ensure!(is_done, "{said}");
    }
    same(&sql(sql_port, "SELECT count(*) FROM pg_replication_slots")?, "0", "the slots")?;
    // A restore pauses row TTL, which `tokens` had paused before. Once it is resumed, the answers are those of the release.
    let paused = "SELECT relname FROM pg_class WHERE 'ttl_pause=true' = ANY (reloptions) ORDER BY 1";
    same(&sql(sql_port, paused)?, "carts\ntokens", "the paused tables")?;
    same(&sql(sql_port, "ALTER TABLE carts RESET (ttl_pause)")?, "", "resuming row TTL")?;
    ensure_contents(&server, sql_port, "the backup")
}
