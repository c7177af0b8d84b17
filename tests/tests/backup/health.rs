//! Files that vanish from a target, or that expire while they are read.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use meridian_tests::process::wait_until;

use super::archive::{LIMIT, catch_up, status};
use super::bucket::{Bucket, TARGET, start_filled};
use super::*;

/// The manifests of full backups or of increments, oldest first.
fn manifests(target: &Path, are_full: bool) -> Result<Vec<String>> {
    Ok(files(target, ".manifest")?.into_iter().filter(|name| name.contains("-full-") == are_full).collect())
}

#[test]
fn the_archive_replaces_a_chain_that_has_lost_a_file() -> Result<()> {
    let scratch = Scratch::new("archive-health")?;
    let (server, target) = (start(&scratch, "node", port(796))?, scratch.path().join("target"));
    sql(&server, "defaultdb", &["CREATE TABLE t (line text)", &insert_large_rows("t", 4)])?;
    meridian(&server, &["backup", "archive", "start", "--to", "target", "--retention", "8s"])?;
    let newest_full = || manifests(&target, true).ok()?.pop();
    for suffix in ["manifest", "0.chunk"] {
        catch_up(&server)?;
        let base = newest_full().context("a full backup")?;
        // Otherwise the older backup and the increments would still restore the present.
        for name in manifests(&target, true)? {
            std::fs::remove_file(target.join(name.replace("manifest", suffix)))?;
        }
        wait_until("a new full backup", LIMIT, || newest_full().is_some_and(|newest| newest > base))?;
        let expected = if suffix == "manifest" { "no full backup" } else { "chunk\" is missing" };
        wait_until("a warning", LIMIT, || status(&server, "warning: ").is_some_and(|warning| warning.contains(expected)))?;
    }
    catch_up(&server)?;
    meridian(&server, &["restore", "--from", "target", "--database", "defaultdb", "--as", "copy"])?;
    ensure!(sql(&server, "copy", &["SELECT count(*) FROM t"])? == "4");
    Ok(())
}

#[test]
fn other_layers_replace_a_damaged_one_and_verify_names_it() -> Result<()> {
    let scratch = Scratch::new("backup-fallback")?;
    let (source, target) = (start(&scratch, "source", port(798))?, scratch.path().join("target"));
    create_shop(&source)?;
    sql(&source, "shop", &[&insert_large_rows("log", 12)])?;
    meridian(&source, &["backup", "archive", "start", "--to", "target"])?;
    for change in ["DELETE FROM item WHERE id < 9", "UPDATE item SET size = 'large' WHERE id < 99", "DELETE FROM item WHERE id > 400"] {
        catch_up(&source)?;
        sql(&source, "shop", &[change])?;
    }
    meridian(&source, &["backup", "create", "--to", "target"])?;
    sql(&source, "shop", &["DELETE FROM item WHERE id % 2 = 0"])?;
    meridian(&source, &["backup", "archive", "stop"])?;

    let increments = manifests(&target, false)?;
    let first_full = manifests(&target, true)?.remove(0);
    let lost = increments.iter().find(|name| **name > first_full).context("an increment")?;
    std::fs::rename(target.join(lost), scratch.path().join("aside"))?;
    ensure_fails(meridian(&source, &["backup", "verify", "--from", "target"]), &format!("{lost}\" is gone"))?;
    std::fs::rename(scratch.path().join("aside"), target.join(lost))?;

    let chunk = manifests(&target, true)?.remove(1).replace("manifest", "1.chunk");
    std::fs::write(target.join(&chunk), "damaged")?;
    let restored = start(&scratch, "restored", port(800))?;
    let said = meridian(&restored, &["restore", "--from", "target"])?;
    ensure!(said.contains(&format!("{chunk}\" is damaged")), "{said}");
    ensure_same(&dump(&restored, "shop", None)?, &dump(&source, "shop", None)?)
}

#[test]
fn a_backup_does_not_expire_while_it_is_read() -> Result<()> {
    let scratch = Scratch::new("archive-reader")?;
    let (bucket, server) = (Bucket::start(&scratch, port(802))?, start_filled(&scratch, port(804))?);
    meridian(&server, &["backup", "archive", "start", "--to", TARGET])?;
    catch_up(&server)?;
    meridian(&server, &["backup", "archive", "stop"])?;
    let (is_open, reader) = (Arc::new(AtomicBool::new(false)), s3::start_with_buckets(&scratch, "new", port(806))?);
    let gate = is_open.clone();
    let (sender, is_reading) = std::sync::mpsc::channel();
    bucket.set_hook(move |request| {
        while request.method == "GET" && request.key.ends_with(".chunk") && !gate.load(Ordering::SeqCst) {
            _ = sender.send(());
            std::thread::sleep(Duration::from_millis(50));
        }
        None
    });
    let list = || meridian(&server, &["backup", "list", "--from", TARGET]).unwrap_or_default();
    let first = list().lines().next().context("a backup")?.to_owned();
    std::thread::scope(|scope| {
        let restore = scope.spawn(|| meridian(&reader, &["restore", "--from", TARGET]));
        let waited = is_reading.recv_timeout(LIMIT).map_err(anyhow::Error::from).and_then(|()| {
            meridian(&server, &["backup", "archive", "start", "--to", TARGET, "--full-every", "1s", "--retention", "1s"])?;
            wait_until("later backups", LIMIT, || list().matches("full backup at").count() >= 4)
        });
        is_open.store(true, Ordering::SeqCst);
        waited.and(restore.join().unwrap())
    })?;
    wait_until("the first backup expires", LIMIT, || !list().contains(&first)).map(drop)
}

#[test]
fn the_status_names_the_job_of_a_paused_archive() -> Result<()> {
    let scratch = Scratch::new("archive-paused")?;
    let server = start(&scratch, "node", port(796))?;
    meridian(&server, &["backup", "archive", "start", "--to", "target"])?;
    catch_up(&server)?;
    sql(&server, "defaultdb", &["PAUSE JOBS SELECT job_id FROM meridian_jobs WHERE job_type = 'BACKUP ARCHIVE'"])?;
    let remedy = || status(&server, "warning: the archive is paused until ");
    wait_until("a warning", LIMIT, || remedy().is_some())?;
    sql(&server, "defaultdb", &[&remedy().context("a warning")?])?;
    catch_up(&server)?;
    ensure!(remedy().is_none());
    Ok(())
}
