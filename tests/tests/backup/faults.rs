//! Damaged files, interrupted restores, and requests that are refused.

use super::*;

#[test]
fn a_damaged_backup_is_named_and_never_served() -> Result<()> {
    let scratch = Scratch::new("backup-damage")?;
    let (source, target) = (start(&scratch, "source", port(614))?, scratch.path().join("target"));
    create_shop(&source)?;
    sql(&source, "shop", &[&insert_large_rows("log", 12)])?;
    meridian(&source, &["backup", "create", "--to", "target"])?;
    let (increment, verify) = (["backup", "create", "--incremental", "--to", "target"], ["backup", "verify", "--from", "target"]);
    for _ in 0..2 {
        sql(&source, "shop", &["DELETE FROM item WHERE id = (SELECT max(id) FROM item)"])?;
        meridian(&source, &increment)?;
    }
    let (restored, restore) = (start(&scratch, "restored", port(616))?, ["restore", "--from", "target"]);
    let (chunk, middle, aside) =
        (files(&target, ".chunk")?.remove(1), files(&target, ".manifest")?.remove(1), scratch.path().join("aside"));
    for (name, expected) in [(&chunk, chunk.as_str()), (&middle, "are missing")] {
        std::fs::rename(target.join(name), &aside)?;
        ensure_fails(meridian(&restored, &verify), expected)?;
        ensure_fails(meridian(&restored, &restore), expected)?;
        std::fs::rename(&aside, target.join(name))?;
    }

    // This restore has written the increments when it meets the damage.
    let intact = std::fs::read(target.join(&chunk))?;
    std::fs::write(target.join(&chunk), [&intact[..100], &[!intact[100]], &intact[101..]].concat())?;
    ensure_fails(meridian(&restored, &verify), &format!("{chunk}\" is damaged"))?;
    ensure_fails(meridian(&restored, &restore), &format!("{chunk}\" is damaged"))?;
    ensure_fails(sql(&restored, "shop", &["SELECT 1"]), "does not exist")?;
    ensure_fails(sql(&restored, "defaultdb", &["CREATE TABLE t ()"]), "the restore of this cluster is not complete")?;
    let at = now(&source)?;
    meridian(&source, &increment)?;
    ensure_fails(meridian(&restored, &[&restore[..], &["--at", &at]].concat()), "another restore has begun")?;

    std::fs::remove_file(target.join(files(&target, ".manifest")?.remove(3)))?;
    std::fs::write(target.join(&chunk), intact)?;
    meridian(&restored, &restore)?;
    ensure_same(&dump(&restored, "shop", None)?, &dump(&source, "shop", None)?)?;
    ensure_fails(meridian(&restored, &restore), "this cluster is not new")
}

#[test]
fn requests_are_refused_with_their_reason() -> Result<()> {
    let scratch = Scratch::new("backup-refused")?;
    let server = Server::start_ready(options(&scratch, "node", port(618)).flag("--gc-ttl", "2s"))?;
    sql(&server, "defaultdb", &["CREATE ROLE reader LOGIN IN ROLE pg_read_all_data"])?;
    let (create, increment) = (["backup", "create", "--to", "target"], ["backup", "create", "--incremental", "--to", "target"]);
    ensure_fails(
        output_of(Command::new(binary()).args(create).args(["--url", &url(&server, "reader", "defaultdb")])),
        "must be superuser",
    )?;
    ensure_fails(meridian(&server, &["backup", "create", "--to", "../outside"]), "outside of --backup-dir")?;
    ensure_fails(meridian(&server, &["backup", "create", "--to", "s3:/bucket"]), "begins like a URL")?;
    ensure_fails(meridian(&server, &increment), "the target holds no backup")?;
    meridian(&server, &create)?;
    ensure_fails(meridian(&server, &["restore", "--from", "target", "--at", "2025-01-01 00:00"]), "no full backup from before")?;
    ensure_fails(meridian(&server, &["restore", "--from", "target", "--at", "infinity"]), "the time is infinite")?;
    ensure_fails(meridian(&server, &["restore", "--from", "target", "--at", "2100-01-01 00:00"]), "the backups end at")?;
    sql(&server, "defaultdb", &["SELECT pg_sleep(2.1)"])?;
    ensure_fails(meridian(&server, &increment), "older than --gc-ttl")
}
