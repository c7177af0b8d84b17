//! Data that must not leave its region: every file of every node is searched for values and keys of the others.
//!
//! Values are random texts, which stand in the clear in logs and, as the first of their kind, in compressed blocks as well; the stores are read through besides.
//! `scripts/verify domicile` runs it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_storage::rocks::{RocksEngine, RocksOptions};
use meridian_storage::{Reader, Space};
use meridian_tests::bank::connect;
use meridian_tests::process::{LocalCluster, Scratch, port};
use rand::distr::{Alphanumeric, SampleString};
use regex::bytes::Regex;
use tokio_postgres::Client;

/// The region of each node.
const REGIONS: [&str; 3] = ["us-east", "eu-west", "ap-south"];
/// Texts written in each of them.
const SECRETS: usize = 40;
/// In that time everything that goes on behind the clients' backs has gone on: statistics, garbage, closed timestamps.
const AFTERWARDS: Duration = Duration::from_secs(15);

const SCHEMA: &str = "
    ALTER DATABASE defaultdb PRIMARY REGION \"us-east\";
    ALTER DATABASE defaultdb ADD REGION \"eu-west\";
    ALTER DATABASE defaultdb ADD REGION \"ap-south\";
    ALTER DATABASE defaultdb PLACEMENT RESTRICTED;
    CREATE TABLE person (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), name text NOT NULL, note text) LOCALITY REGIONAL BY ROW;
    CREATE UNIQUE INDEX ON person (name);
    CREATE INDEX noted ON person (note);
    CREATE TABLE diary (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), entry text NOT NULL) LOCALITY REGIONAL BY TABLE IN \"eu-west\";
    CREATE INDEX ON diary (entry);
    CREATE TABLE passport (number text PRIMARY KEY, scan text) LOCALITY REGIONAL BY TABLE IN \"eu-west\";
    CREATE TABLE audit (id uuid PRIMARY KEY DEFAULT gen_random_uuid()) LOCALITY GLOBAL;
    CREATE TABLE ledger (id uuid PRIMARY KEY DEFAULT gen_random_uuid()) LOCALITY REGIONAL BY TABLE IN \"us-east\";
    CREATE TABLE visit (guest text PRIMARY KEY, code text UNIQUE, notes text) LOCALITY REGIONAL BY ROW;
    CREATE TABLE stay (guest text PRIMARY KEY, code text UNIQUE, notes text) WITH (colocate_by = guest) LOCALITY REGIONAL BY ROW;
    CREATE PUBLICATION passports FOR TABLE passport;";

/// Writes confined rows whose primary keys are secret: alone, beside rows of other places, into a change log and in a range that splits.
async fn write_secret_keys(client: &Client) -> Result<Vec<String>> {
    let numbers: Vec<String> = (0..SECRETS).map(|_| Alphanumeric.sample_string(&mut rand::rng(), 24)).collect();
    client.batch_execute("ALTER TABLE passport CONFIGURE ZONE USING range_max_bytes = 1048576").await?;
    for (n, number) in numbers.iter().enumerate() {
        if n == SECRETS / 2 {
            client.batch_execute("SELECT pg_create_logical_replication_slot('unread', 'pgoutput')").await?;
        }
        let other =
            ["SELECT", "INSERT INTO audit DEFAULT VALUES", "INSERT INTO ledger DEFAULT VALUES", "SELECT pg_notify('passports', '')"][n % 4];
        let scan = "(SELECT string_agg(md5(random()::text || page || line), '') FROM generate_series(1, 50) line)";
        let rows = format!("INSERT INTO passport SELECT '{number}' || page, {scan} FROM generate_series(1, 50) page");
        client.batch_execute(&format!("BEGIN; {rows}; {other}; COMMIT")).await?;
    }
    Ok(numbers)
}

/// Loads the empty tables with so many confined rows that they get new storage, and are written as files.
async fn load_secrets(client: &Client) -> Result<Vec<String>> {
    let mut secrets = Vec::new();
    for table in ["visit", "stay"] {
        let [guest, code] = [(); 2].map(|()| Alphanumeric.sample_string(&mut rand::rng(), 24));
        let storage = async || client.query_one(&format!("SELECT pg_relation_filenode('{table}')::text"), &[]).await.map(|row| row.get(0));
        let before: String = storage().await?;
        let rows = format!("SELECT '{guest}' || g, '{code}' || g, repeat(md5(g::text), 20) FROM generate_series(1, 10000) g");
        client.batch_execute(&format!("INSERT INTO {table} {rows}")).await?;
        ensure!(storage().await? != before, "{table} has got no new storage");
        secrets.extend([guest, code]);
    }
    Ok(secrets)
}

/// Whether every range of a table has one replica, and each region one of its ranges if it is `spread`.
async fn is_placed(client: &Client, table: &str, spread: bool) -> Result<bool> {
    let ranges = client.query(&format!("SHOW RANGES FROM TABLE {table}"), &[]).await?;
    let mut places: Vec<String> = ranges.iter().map(|range| range.get("replicas")).collect();
    places.sort();
    places.dedup();
    Ok(places.iter().all(|place| !place.contains(',')) && places.len() >= if spread { REGIONS.len() } else { 1 })
}

fn files(dir: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() { files(&path, found)? } else { found.push(path) }
    }
    Ok(())
}

/// Which of the texts are in the files of a node, and where.
fn search(dir: &Path, secrets: &Regex) -> Result<BTreeMap<String, String>> {
    let mut found = BTreeMap::new();
    let mut note = |bytes: &[u8], place: &dyn Fn() -> String| {
        for secret in secrets.find_iter(bytes) {
            found.entry(String::from_utf8_lossy(secret.as_bytes()).into_owned()).or_insert_with(place);
        }
    };
    let mut all = vec![];
    files(dir, &mut all)?;
    for path in all {
        note(&std::fs::read(&path)?, &|| path.display().to_string());
    }
    let engine = RocksEngine::open_to_look(dir.join("data"), &RocksOptions::default()).context("opening a store")?;
    for space in Space::ALL {
        let mut cursor = engine.cursor(space, &[], &[0xff; 16])?;
        cursor.seek_to_first();
        while cursor.valid() {
            note(cursor.key(), &|| format!("a key of {space:?}"));
            note(cursor.value(), &|| format!("a value of {space:?}"));
            cursor.next();
        }
        cursor.status()?;
    }
    Ok(found)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes a minute or two: scripts/verify domicile"]
async fn no_file_elsewhere_has_a_value() -> Result<()> {
    let scratch = Scratch::new("domicile")?;
    let dir = scratch.path().join("c");
    let cluster = LocalCluster::up(&dir, port(760), &["--no-latency"])?;
    let mut clients = vec![];
    for node in 1..=REGIONS.len() {
        clients.push(connect(&cluster.url(node)).await.map_err(anyhow::Error::msg)?);
    }
    clients[0].batch_execute(SCHEMA).await?;
    let placed = is_placed(&clients[0], "person", true).await? && is_placed(&clients[0], "diary", false).await?;
    ensure!(placed, "the tables are there, and their ranges not where they belong");

    let mut rng = rand::rng();
    let secrets: Vec<Vec<String>> =
        REGIONS.iter().map(|_| (0..SECRETS).map(|_| Alphanumeric.sample_string(&mut rng, 24)).collect()).collect();
    for (client, own) in clients.iter().zip(&secrets) {
        for (n, secret) in own.iter().enumerate() {
            match n % 4 {
                0 => client.execute("INSERT INTO person (name) VALUES ($1)", &[secret]).await?,
                1 => client.execute("INSERT INTO person (name, note) VALUES (gen_random_uuid(), $1)", &[secret]).await?,
                2 => client.execute("UPDATE person SET note = $1 WHERE name = $2", &[secret, &own[n - 2]]).await?,
                _ => client.execute("DELETE FROM person WHERE note = $1 OR name = $1", &[&own[n - 2]]).await?,
            };
        }
        // Sorted and joined where it is asked for.
        client.query("SELECT a.name FROM person a JOIN person b USING (note) WHERE a.crdb_region = rehome_row()::crdb_internal_region ORDER BY 1", &[]).await?;
    }
    let entry = Alphanumeric.sample_string(&mut rng, 24);
    clients[1].execute("INSERT INTO diary (entry) VALUES ($1)", &[&entry]).await?;
    clients[0].batch_execute("DROP INDEX noted; ANALYZE person; ANALYZE diary").await?;
    clients[1].execute("DELETE FROM diary", &[]).await?;
    let numbers = [load_secrets(&clients[1]).await?, write_secret_keys(&clients[1]).await?].concat();
    // Only flushed rows count towards the size of a range, and a restart flushes them.
    cluster.act("restart", 2)?;
    tokio::time::sleep(2 * AFTERWARDS).await;
    ensure!(clients[0].query("SHOW RANGES FROM TABLE passport", &[]).await?.len() > 1, "no range has split between secret keys");
    drop(clients);
    cluster.run(&["down", "--keep"])?;

    let every: Vec<&str> = secrets.iter().flatten().chain([&entry]).chain(&numbers).map(String::as_str).collect();
    let every = Regex::new(&every.join("|"))?;
    let mut abroad = vec![];
    for (at, region) in REGIONS.iter().enumerate() {
        let found = search(&dir.join(format!("n{}", at + 1)), &every)?;
        let own = |secret: &String| secrets[at].contains(secret) || *region == "eu-west" && (*secret == entry || numbers.contains(secret));
        let home = found.keys().filter(|secret| own(secret)).count();
        println!("{region}: {home} of its own texts, {} of others", found.len() - home);
        ensure!(home >= SECRETS / 2, "{region} lacks what was written there: the search finds nothing");
        abroad.extend(found.into_iter().filter(|(secret, _)| !own(secret)).map(|(secret, place)| format!("{region}: {secret} in {place}")));
    }
    ensure!(abroad.is_empty(), "texts that have left their region:\n{}", abroad.join("\n"));
    Ok(())
}
