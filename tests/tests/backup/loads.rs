//! The archive has ingested rows, also those of a transaction that began before the archive's last instant.

use meridian_tests::differential::client::Client;
use meridian_tests::process::metric;

use super::archive::catch_up;
use super::*;

const LOW_THRESHOLDS: &str = "BULK_LOAD_ROWS,INGEST_LOAD_BYTES,INGEST_FILE_BYTES,INGEST_FILE_BYTES_MIN";
const LOAD: &str = "INSERT INTO item SELECT g, g * 7 % 500, md5(random()::text) FROM generate_series(1, 500) g";

fn run(client: &mut Client, statement: &str) -> Result<()> {
    let answer = client.simple(statement)?;
    ensure!(answer.error.is_none(), "{statement}: {:?}", answer.error);
    Ok(())
}

#[test]
fn a_restore_to_just_after_an_ingested_load_equals_its_source() -> Result<()> {
    let scratch = Scratch::new("archive-loads")?;
    let env = vec![("MERIDIAN_LOW_THRESHOLDS".to_owned(), LOW_THRESHOLDS.to_owned())];
    let source = Server::start_ready(ServerOptions { env, ..options(&scratch, "source", port(866)) })?;
    let ingested = || metric(source.http_port(), "meridian_storage_ingested_bytes_total ").context("no metrics");
    let mut client = Client::connect(port(866), "root", "defaultdb")?;
    run(&mut client, "CREATE TABLE item (id int PRIMARY KEY, code int UNIQUE, name text)")?;
    meridian(&source, &["backup", "archive", "start", "--to", "target"])?;

    let loads: [(&[&str], &[&str]); 3] = [
        (&[], &[LOAD]),
        (&["BEGIN", "TRUNCATE item"], &[LOAD, "DELETE FROM item WHERE id = 7", "COMMIT"]),
        (&["BEGIN", "SELECT count(*) FROM item"], &["ALTER TABLE item ALTER code TYPE bigint", "CREATE INDEX ON item (name)", "COMMIT"]),
    ];
    let mut instants = Vec::new();
    for (beginning, load) in loads {
        beginning.iter().try_for_each(|statement| run(&mut client, statement))?;
        catch_up(&source)?;
        let before = ingested()?;
        load.iter().try_for_each(|statement| run(&mut client, statement))?;
        let at = now(&source)?;
        instants.push((dump(&source, "defaultdb", None)?, at));
        ensure!(ingested()? > before, "nothing was ingested: {load:?}");
    }
    catch_up(&source)?;
    let listed = meridian(&source, &["backup", "list", "--from", "target"])?;
    ensure!(listed.contains("full backups: 1,"), "the loads must be in increments: {listed}");

    for (number, (expected, at)) in instants.iter().enumerate() {
        let restored = start(&scratch, &format!("restored{number}"), port(868))?;
        meridian(&restored, &["restore", "--from", "target", "--at", at])?;
        ensure_same(&dump(&restored, "defaultdb", None)?, expected)?;
        meridian(&restored, &["check", "--quiet"])?;
    }
    Ok(())
}
