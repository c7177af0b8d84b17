//! Encrypted backups, and the rotation of their keys.

use meridian_tests::process::{metric, wait_until};

use super::archive::{LIMIT, catch_up};
use super::*;

/// The key of `scripts/backup-fixture`, and its id.
const OLD_KEY: (&str, &str) = ("1111111111111111111111111111111111111111111111111111111111111111", "3138bb9bc78df27c");
const NEW_KEY: (&str, &str) = ("2222222222222222222222222222222222222222222222222222222222222222", "4f2e8d65483c6416");
const MARKER: &str = "Qz7-confidential-Xk2";

fn start_with_keys(scratch: &Scratch, name: &str, sql_port: u16, keys: &[&str]) -> Result<Server> {
    set_keys(scratch, keys)?;
    Server::start_ready(options(scratch, name, sql_port).flag("--backup-key-file", &scratch.path().join("keys").display().to_string()))
}

fn set_keys(scratch: &Scratch, keys: &[&str]) -> Result<()> {
    Ok(std::fs::write(scratch.path().join("keys"), keys.join("\n"))?)
}

#[test]
fn a_backup_needs_its_key_until_that_is_rotated() -> Result<()> {
    let scratch = Scratch::new("backup-keys")?;
    let source = start_with_keys(&scratch, "source", port(734), &[OLD_KEY.0])?;
    create_shop(&source)?;
    let large = format!("INSERT INTO log SELECT '{MARKER}' || g || {} FROM generate_series(1, 6) g", incompressible_text(1_000_000));
    sql(&source, "shop", &[&large, &format!("INSERT INTO item (name) VALUES ('{MARKER}')")])?;
    meridian(&source, &["backup", "create", "--to", "target"])?;
    set_keys(&scratch, &[NEW_KEY.0])?;
    ensure_fails(meridian(&source, &["backup", "create", "--incremental", "--to", "target"]), OLD_KEY.1)?;
    set_keys(&scratch, &[NEW_KEY.0, OLD_KEY.0])?;
    sql(&source, "shop", &["DELETE FROM item WHERE id < 9"])?;
    meridian(&source, &["backup", "create", "--incremental", "--to", "target"])?;
    let (verify, expected) = (["backup", "verify", "--from", "target"], dump(&source, "shop", None)?);
    let verified = meridian(&source, &verify)?;
    ensure!([OLD_KEY.1, NEW_KEY.1].iter().all(|id| verified.contains(&format!("encrypted with key {id}: 1"))), "{verified}");
    ensure!(!contains_text(&scratch.path().join("target"), MARKER)?);
    drop(source);

    let keyless = start(&scratch, "source", port(734))?;
    ensure_fails(meridian(&keyless, &["backup", "create", "--to", "target"]), "are encrypted, and this node has no key")?;
    meridian(&keyless, &["backup", "create", "--to", "plain"])?;
    ensure!(contains_text(&scratch.path().join("plain"), MARKER)?, "the search finds the marker in a plain backup");

    let (restored, restore) = (start_with_keys(&scratch, "restored", port(736), &[NEW_KEY.0])?, ["restore", "--from", "target"]);
    ensure_fails(meridian(&restored, &restore), &format!("encrypted with key {}, and this node has only {}", OLD_KEY.1, NEW_KEY.1))?;
    set_keys(&scratch, &[NEW_KEY.0, OLD_KEY.0])?;
    ensure!(meridian(&restored, &["backup", "rotate-key", "--from", "target"])?.starts_with("manifests encrypted anew: 1\n"));
    set_keys(&scratch, &[NEW_KEY.0])?;
    meridian(&restored, &restore)?;
    ensure_same(&dump(&restored, "shop", None)?, &expected)?;
    ensure!(meridian(&restored, &["restore", "--from", "plain", "--database", "shop", "--as", "copy"])?.contains("were not encrypted"));
    Ok(())
}

#[test]
fn a_rotation_waits_for_the_archiver() -> Result<()> {
    let scratch = Scratch::new("backup-archive-key")?;
    let server = start_with_keys(&scratch, "node", port(774), &[OLD_KEY.0])?;
    let uses = |id: &str| meridian(&server, &["backup", "archive", "status"]).is_ok_and(|status| status.contains(&format!("key: {id}")));
    let (start, rotate) = (["backup", "archive", "start", "--to", "target"], ["backup", "rotate-key", "--from", "target"]);
    meridian(&server, &start)?;
    wait_until("the archiver writes", Duration::from_secs(60), || uses(OLD_KEY.1))?;
    set_keys(&scratch, &[NEW_KEY.0, OLD_KEY.0])?;
    ensure_fails(meridian(&server, &rotate), "the archiver does not encrypt with key")?;
    // New settings make it read its keys at once.
    meridian(&server, &start)?;
    wait_until("the archiver has the new key", Duration::from_secs(60), || uses(NEW_KEY.1))?;
    meridian(&server, &rotate)?;
    set_keys(&scratch, &[NEW_KEY.0])?;
    meridian(&server, &["backup", "verify", "--from", "target"]).map(drop)
}

#[test]
fn an_encrypted_store_gets_an_unencrypted_backup_only_on_request() -> Result<()> {
    let (scratch, sql_port) = (Scratch::new("backup-unencrypted")?, port(540));
    let plain = start(&scratch, "node", sql_port)?;
    let archive = ["backup", "archive", "start", "--to", "archive"];
    meridian(&plain, &archive)?;
    catch_up(&plain)?;
    drop(plain);

    let key_command = format!("echo {}", OLD_KEY.0);
    let server = Server::start_ready(options(&scratch, "node", sql_port).flag("--encryption-key-command", &key_command))?;
    let alert = || metric(server.http_port(), "meridian_backup_archive_unencrypted ");
    catch_up(&server)?;
    wait_until("the running archive raises the alert", LIMIT, || alert() == Some(1))?;
    for command in [&archive[..], &["backup", "create", "--to", "manual"]] {
        ensure_fails(meridian(&server, command), "--allow-unencrypted")?;
        ensure!(!scratch.path().join("manual").exists());
        meridian(&server, &[command, &["--allow-unencrypted"]].concat())?;
    }
    wait_until("the alert ends", LIMIT, || alert() == Some(0))?;
    drop(server);

    let recover = |flags: &[&str]| {
        let mut command = Command::new(binary());
        command.args([
            "store",
            "recover",
            "--data-dir",
            "node",
            "--backup-dir",
            ".",
            "--encryption-key-command",
            &key_command,
            "--confirm",
        ]);
        output_of(command.args(flags).current_dir(scratch.path()))
    };
    ensure_fails(recover(&["--to", "plain"]), "--allow-unencrypted")?;
    recover(&["--to", "plain", "--allow-unencrypted"])?;
    recover(&["--to", "encrypted", "--backup-key-command", &key_command])?;
    ensure!(scratch.path().join("encrypted/ENCRYPTED").exists());
    Ok(())
}

#[test]
fn a_backup_of_format_2_is_restored() -> Result<()> {
    let scratch = Scratch::new("backup-fixture-2")?;
    let options = options(&scratch, "restored", port(738)).flag("--backup-key-command", &format!("echo {}", OLD_KEY.0));
    restore_fixture(&scratch, &Server::start_ready(options)?, 2)
}
