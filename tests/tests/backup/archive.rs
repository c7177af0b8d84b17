//! The continuous archive on three nodes.

use meridian_tests::process::{metric, wait_replicated, wait_until};

use super::*;

pub(super) const LIMIT: Duration = Duration::from_secs(60);

fn three_nodes(scratch: &Scratch) -> Result<Vec<Server>> {
    let nodes = start_cluster(scratch, &[(630, "zone=a"), (634, "zone=b"), (638, "zone=c")])?;
    wait_replicated(&nodes, LIMIT)?;
    Ok(nodes)
}

/// The rest of the status line that begins with `label`.
pub(super) fn status(server: &Server, label: &str) -> Option<String> {
    meridian(server, &["backup", "archive", "status"]).ok()?.lines().find_map(|line| Some(line.strip_prefix(label)?.to_owned()))
}

/// Waits until the archive has everything that is committed.
pub(super) fn catch_up(server: &Server) -> Result<()> {
    let at = now(server)?;
    let is_past = |newest: String| sql(server, "defaultdb", &[&format!("SELECT '{}'::timestamptz >= '{at}'", &newest[..24])]).ok();
    wait_until("the archive catches up", LIMIT, || status(server, "restorable up to: ").and_then(is_past).as_deref() == Some("t")).map(drop)
}

/// Waits until the archiver has written another full backup, and has deleted it again.
pub(super) fn wait_for_expiry(server: &Server, target: &str) -> Result<()> {
    let fulls = || -> Result<Vec<String>> {
        let listed = meridian(server, &["backup", "list", "--from", target])?;
        Ok(listed.lines().filter_map(|line| Some(line.strip_prefix("full backup at ")?.split_once(',')?.0.to_owned())).collect())
    };
    let (before, mut next) = (fulls()?.pop(), None);
    wait_until("another full backup", LIMIT, || {
        next = fulls().unwrap_or_default().pop();
        next > before
    })?;
    wait_until("that backup expires", LIMIT, || fulls().is_ok_and(|left| left.iter().all(|at| Some(at) != next.as_ref()))).map(drop)
}

#[test]
fn another_node_continues_the_archive() -> Result<()> {
    let scratch = Scratch::new("archive")?;
    let mut nodes = three_nodes(&scratch)?;
    create_shop(&nodes[0])?;
    meridian(&nodes[0], &["backup", "archive", "start", "--to", "target"])?;
    catch_up(&nodes[0])?;
    let archiver: Option<u64> = status(&nodes[0], "archiver: node ").and_then(|id| id.parse().ok());
    let archiver = nodes.iter().position(|node| metric(node.http_port(), "meridian_node_id ") == archiver).context("an archiver")?;
    nodes.remove(archiver).kill()?;

    wait_until("a commit after the failover", LIMIT, || sql(&nodes[0], "shop", &["DELETE FROM item WHERE id > 400"]).is_ok())?;
    let at = now(&nodes[0])?;
    sql(&nodes[0], "shop", &["DROP TABLE item CASCADE"])?;
    catch_up(&nodes[0])?;
    ensure!(metric(nodes[1].http_port(), "meridian_backup_archive_age_seconds ").is_some());
    let listed = meridian(&nodes[0], &["backup", "list", "--from", "target"])?;
    ensure!(listed.contains("full backups: 1,") && listed.matches("restorable").count() == 1, "{listed}");
    let expected = dump(&nodes[0], "shop", Some(&at))?;
    drop(nodes);

    let restored = start(&scratch, "restored", port(642))?;
    meridian(&restored, &["restore", "--from", "target", "--at", &at])?;
    ensure_same(&dump(&restored, "shop", None)?, &expected)?;
    ensure!(meridian(&restored, &["backup", "archive", "status"])? == "there is no archive");
    Ok(())
}

#[test]
fn the_archive_deletes_only_its_own_expired_backups() -> Result<()> {
    let scratch = Scratch::new("archive-retention")?;
    let (server, target) = (start(&scratch, "node", port(644))?, scratch.path().join("target"));
    let create = |flags: &[&str]| meridian(&server, &[&["backup", "create", "--to", "target"], flags].concat());
    create(&[])?;
    create(&["--incremental"])?;
    // As an earlier release leaves them.
    files(&target, ".manual")?.iter().try_for_each(|marker| std::fs::remove_file(target.join(marker)))?;
    let mut manual = files(&target, ".manifest")?;
    std::fs::write(target.join("notes.txt"), "not ours")?;
    meridian(&server, &["backup", "archive", "start", "--to", "target", "--full-every", "1s", "--retention", "4s"])?;
    catch_up(&server)?;
    create(&[])?;
    wait_for_expiry(&server, "target")?;
    sql(&server, "defaultdb", &["CREATE TABLE pinned ()"])?;
    let increment = create(&["--incremental"])?;
    let pinned_at = increment.split([' ', ',']).nth(4).context("the end of the increment")?;
    manual.extend(files(&target, ".manual")?.iter().map(|marker| marker.replace(".manual", ".manifest")));
    wait_for_expiry(&server, "target")?;
    ensure!(manual.len() == 4 && manual.iter().all(|name| target.join(name).exists()), "{manual:?}");
    meridian(&server, &["restore", "--from", "target", "--at", pinned_at, "--database", "defaultdb", "--as", "copy"])?;
    sql(&server, "copy", &["TABLE pinned"])?;
    let at = sql(&server, "defaultdb", &["CREATE TABLE last ()", "SELECT now()"])?;
    meridian(&server, &["backup", "archive", "stop"])?;
    let restored = start(&scratch, "restored", port(646))?;
    meridian(&restored, &["restore", "--from", "target", "--at", &at])?;
    sql(&restored, "defaultdb", &["TABLE last"])?;
    ensure!(target.join("notes.txt").exists() && metric(server.http_port(), "meridian_backup_archive_age_seconds ").is_none());
    // The archiver notices the stop at its next heartbeat.
    wait_until("the rest is intact", LIMIT, || meridian(&server, &["backup", "verify", "--from", "target"]).is_ok()).map(drop)
}

#[test]
fn omitted_flags_keep_their_stored_values() -> Result<()> {
    let scratch = Scratch::new("archive-settings")?;
    let server = start(&scratch, "node", port(648))?;
    let ensure_started = |flags: &str, full_every: &str, retention: &str| -> Result<()> {
        let arguments: Vec<&str> = ["backup", "archive", "start"].into_iter().chain(flags.split(' ')).collect();
        let expected = format!("full backup every: {full_every}\nretention: {retention}");
        for said in [meridian(&server, &arguments)?, meridian(&server, &["backup", "archive", "status"])?] {
            ensure!(said.contains(&expected), "after {flags}: {said}");
        }
        Ok(())
    };
    ensure_started("--to first", "24h", "168h")?;
    ensure_started("--to first --retention 90d", "24h", "2160h")?;
    ensure_started("--to first --full-every 12h", "12h", "2160h")?;

    wait_until("the archive has a full backup", LIMIT, || status(&server, "restorable up to: ").is_some())?;
    meridian(&server, &["backup", "archive", "stop"])?;
    ensure_started("--to first", "12h", "2160h")?;

    // A new target gets the defaults. A known target gets its own settings back, under any of its names.
    ensure_started("--to second --retention 1h", "24h", "1h")?;
    ensure_started("--to third", "24h", "168h")?;
    ensure_started(&format!("--to file://{}", scratch.path().join("first").display()), "12h", "2160h")
}
