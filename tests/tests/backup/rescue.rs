//! What a restore pauses and leaves out, and the drill.

use super::*;

#[test]
fn a_restore_pauses_what_deletes_rows_and_says_so() -> Result<()> {
    let scratch = Scratch::new("backup-rescue")?;
    let source = start(&scratch, "source", port(852))?;
    let schema = [
        "CREATE TABLE invoice (id int PRIMARY KEY, due timestamptz) WITH (ttl_expiration_expression = 'due')",
        "CREATE EXTENSION pg_cron",
        "SELECT cron.schedule(name, '0 0 1 1 *', 'DELETE FROM invoice') FROM unnest('{first,off,third}'::text[]) name",
        "SELECT cron.alter_job(2, active := false)",
        "CREATE PUBLICATION outflow FOR TABLE invoice",
        "CREATE DOMAIN mail AS text",
        "CREATE TABLE list AS SELECT array_agg((g || '@example.com')::mail) AS readers FROM generate_series(1, 700) g",
    ];
    sql(&source, "defaultdb", &schema)?;
    meridian(&source, &["backup", "create", "--to", "target"])?;
    let other = start(&scratch, "other", port(854))?;
    let whole = meridian(&other, &["restore", "--from", "target"])?;
    let one = meridian(&other, &["restore", "--from", "target", "--database", "defaultdb", "--as", "copy"])?;
    ensure!(one.contains("publications were left out: outflow"), "{one}");
    sql(&other, "defaultdb", &["DROP DOMAIN mail CASCADE"])?;
    let readers = "SELECT md5(readers::text), pg_typeof(readers[700]), readers[700], cardinality(readers || readers) FROM list";
    ensure!(sql(&other, "copy", &[readers])? == sql(&source, "defaultdb", &[readers])?);
    for (database, said) in [("defaultdb", whole), ("copy", one)] {
        ensure!(said.contains("row TTL is paused on public.invoice") && said.contains("WHERE jobid IN (1, 3)"), "{said}");
        let state =
            ["SELECT 'ttl_pause=true' = ANY (reloptions) FROM pg_class WHERE relname = 'invoice'", "SELECT bool_or(active) FROM cron.job"];
        ensure!(sql(&other, database, &state)? == "t\nf");
        sql(&other, database, &["ALTER TABLE invoice RESET (ttl_pause)", "UPDATE cron.job SET active = true WHERE jobid IN (1, 3)"])?;
    }
    Ok(())
}

#[test]
fn a_drill_restores_checks_and_leaves_nothing() -> Result<()> {
    let scratch = Scratch::new("backup-drill")?;
    let (key, room) = (scratch.path().join("key"), scratch.path().join("room"));
    std::fs::write(&key, "1f".repeat(32))?;
    std::fs::create_dir(&room)?;
    let source = Server::start_ready(options(&scratch, "source", port(856)).flag("--encryption-key", &key.display().to_string()))?;
    create_shop(&source)?;
    meridian(&source, &["backup", "create", "--to", "target", "--allow-unencrypted"])?;
    let drill = |target: &str| {
        let mut command = Command::new(binary());
        command.args(["backup", "drill", "--from", target, "--memory-mib", "1024", "--backup-dir"]).arg(scratch.path());
        output_of(command.arg("--backup-key-file").arg(&key).arg("--scratch-dir").arg(&room))
    };
    let report = drill("target")?;
    ensure!(report.starts_with("restored to ") && report.contains("the restore took "), "{report}");
    let manifest = scratch.path().join("target").join(files(&scratch.path().join("target"), ".manifest")?.remove(0));
    std::fs::write(manifest, "cut off")?;
    ensure_fails(drill("target"), "is damaged")?;
    ensure!(files(&room, "")?.is_empty());
    Ok(())
}

/// The small table shares its first page with the sequences, and the chunk with another database.
#[test]
fn one_database_gets_all_of_its_keys() -> Result<()> {
    let scratch = Scratch::new("backup-keys")?;
    let server = start(&scratch, "node", port(848))?;
    let schema = [
        "CREATE TABLE small AS SELECT 1 AS n",
        "CREATE TABLE member (id int PRIMARY KEY, mail text UNIQUE) WITH (colocate_by = id)",
        "INSERT INTO member VALUES (1, 'ann')",
        "CREATE DATABASE other",
    ];
    sql(&server, "defaultdb", &schema)?;
    sql(&server, "other", &["CREATE TABLE large (line text)", &insert_large_rows("large", 5)])?;
    meridian(&server, &["backup", "create", "--to", "target"])?;
    meridian(&server, &["restore", "--from", "target", "--database", "defaultdb", "--as", "copy"])?;
    ensure!(sql(&server, "copy", &["TABLE small"])? == "1");
    ensure_fails(sql(&server, "copy", &["INSERT INTO member VALUES (2, 'ann')"]), "duplicate key")
}
