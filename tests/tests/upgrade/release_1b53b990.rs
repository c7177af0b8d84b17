//! The stores and the backup that `scripts/store-fixture` has written with the binary of 1b53b990.

use anyhow::{Result, ensure};
use meridian_tests::process::{Scratch, Server, port};

use super::fixtures::{ensure_slot_delivers_once, restore_backup, start_upgraded, unpack_encrypted_store, unpack_store};
use super::{OLDEST_SERVED, answers_as_released, ensure_no_findings, psql, same, sql, store_version};

const RELEASE: &str = "1b53b990";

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

/// The upgrade is not finished, so the node rises only to version 10.
#[test]
fn the_stopped_store_opens_whole() -> Result<()> {
    let (scratch, sql_port) = (Scratch::new("1b53b990-stopped")?, port(994));
    let options = unpack_store(RELEASE, "stopped", &scratch, sql_port)?;
    let data_dir = options.data_dir.clone();
    let server = Server::start_ready(options)?;
    ensure_slot_delivers_once(RELEASE, &server, sql_port)?;
    ensure_contents(&server, sql_port, "the stopped store")?;
    ensure!(store_version(&data_dir)? == OLDEST_SERVED);
    Ok(())
}

#[test]
fn the_killed_store_opens_whole() -> Result<()> {
    let (scratch, sql_port) = (Scratch::new("1b53b990-killed")?, port(996));
    let server = start_upgraded(unpack_store(RELEASE, "killed", &scratch, sql_port)?)?;
    ensure_slot_delivers_once(RELEASE, &server, sql_port)?;
    ensure_contents(&server, sql_port, "the killed store")
}

#[test]
fn the_encrypted_store_opens_whole() -> Result<()> {
    let (scratch, sql_port) = (Scratch::new("1b53b990-encrypted")?, port(998));
    let options = unpack_encrypted_store(RELEASE, &scratch, sql_port)?;
    let server = start_upgraded(options)?;
    ensure_slot_delivers_once(RELEASE, &server, sql_port)?;
    ensure_contents(&server, sql_port, "the encrypted store")
}

#[test]
fn the_backup_is_restored_whole() -> Result<()> {
    let (scratch, sql_port) = (Scratch::new("1b53b990-backup")?, port(976));
    let server = restore_backup(RELEASE, &scratch, sql_port)?;
    // A restore pauses row TTL, which `tokens` had paused before. Once it is resumed, the answers are those of the release.
    let paused = "SELECT relname FROM pg_class WHERE 'ttl_pause=true' = ANY (reloptions) ORDER BY 1";
    same(&sql(sql_port, paused)?, "carts\ntokens", "the paused tables")?;
    same(&sql(sql_port, "ALTER TABLE carts RESET (ttl_pause)")?, "", "resuming row TTL")?;
    ensure_contents(&server, sql_port, "the backup")
}
