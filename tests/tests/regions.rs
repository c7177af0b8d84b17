//! The Django project in `tests/regions` on three regions, as `docs/sql/regions.md` describes it, and a region that is cut off.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::distance::{REGIONS, Regions};
use meridian_tests::pages::root;
use meridian_tests::process::{Scratch, binary, wait_until};

const CREATE: &str = r#"CREATE DATABASE shop PRIMARY REGION "us-east" REGIONS "eu-west", "ap-south""#;
const LIMIT: Duration = Duration::from_secs(60);

fn output_of(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("{command:?}; scripts/test installs what tests need"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

fn psql(url: &str, statements: &[&str]) -> Result<String> {
    output_of(Command::new("psql").args(["-XAtq", "-vON_ERROR_STOP=1", url]).args(statements.iter().flat_map(|sql| ["-c", sql])))
}

fn start(scratch: &Scratch, base_port: u16) -> Result<Regions> {
    let regions = Regions::up(&scratch.path().join("cluster"), base_port, 1, &["--cache-mib", "64", "--no-latency"])?;
    psql(&regions.url(1, "defaultdb"), &[CREATE])?;
    Ok(regions)
}

/// Runs Python in the project, with one node as its database server.
fn django(regions: &Regions, node: usize, arguments: &[&str]) -> Result<String> {
    let home = || std::env::home_dir().unwrap_or_default().join(".cache");
    let python = std::env::var_os("XDG_CACHE_HOME").map_or_else(home, PathBuf::from).join("meridian/django/bin/python");
    let port = regions.url(node, "shop").parse::<tokio_postgres::Config>()?.get_ports()[0].to_string();
    let variables = [("PGPORT", port.as_str()), ("DJANGO_SETTINGS_MODULE", "settings")];
    output_of(Command::new(python).arg("-B").args(arguments).envs(variables).current_dir(root().join("tests/regions")))
}

fn plan(url: &str, arguments: &[&str]) -> Result<String> {
    output_of(Command::new(binary()).args(["regions", "plan", "--url", url]).args(arguments))
}

/// The tables that the command alters.
fn place(url: &str) -> Result<Vec<String>> {
    let script = plan(url, &["--root", "shop_tenant", "--apply"])?;
    let mut tables: Vec<String> =
        script.lines().filter_map(|line| Some(line.strip_prefix("ALTER TABLE ")?.split(' ').next()?.into())).collect();
    tables.dedup();
    Ok(tables)
}

/// A range's first key ends with the number of its region, which is also that of the region's node.
fn are_leases_at_home(url: &str) -> Result<bool> {
    let ranges = psql(url, &["SHOW RANGES"])?;
    let is_at_home = |range: &str| {
        let columns: Vec<&str> = range.split('|').collect();
        let (leaseholder, start) = (columns[3], columns[8]);
        let home = ["2", "3"].into_iter().find(|region| start.ends_with(region)).unwrap_or("1");
        leaseholder == home || !start.starts_with("/Table/public.") && !start.starts_with("/Sequences/0xffffffff")
    };
    Ok(ranges.contains("django_session_pkey/3") && ranges.lines().all(is_at_home))
}

#[test]
fn a_django_shop_takes_the_trips_that_the_manual_says() -> Result<()> {
    let scratch = Scratch::new("django-regions")?;
    let regions = start(&scratch, 900)?;
    let (url, manual) = (regions.url(1, "shop"), std::fs::read_to_string(root().join("docs/sql/regions.md"))?);
    django(&regions, 2, &["-m", "django", "migrate", "shop"])?;
    psql(&url, &["INSERT INTO shop_product (price) VALUES (10), (20)"])?;
    ensure!(place(&url)?.len() == 10);
    django(&regions, 2, &["-m", "django", "migrate"])?;
    ensure!(place(&url)? == ["django_session"]);
    wait_until("each region leads its rows", LIMIT, || are_leases_at_home(&url).unwrap_or(false))?;
    for level in ["read committed", "serializable"] {
        psql(&url, &[&format!("ALTER DATABASE shop SET default_transaction_isolation = '{level}'")])?;
        for (node, region) in regions.nodes().zip(REGIONS) {
            let trips = django(&regions, node, &["customer.py", &format!("{region}-{}", &level[..4])])?;
            ensure!(trips.lines().filter(|row| manual.contains(row)).count() == 4, "{level} in {region}:\n{trips}");
        }
    }
    let lines = "SELECT count(*) FROM shop_line GROUP BY crdb_region ORDER BY crdb_region";
    ensure!(psql(&url, &[lines])? == "20\n20\n20");
    ensure!(psql(&url, &["UPDATE shop_tenant SET crdb_region = 'ap-south' WHERE slug = 'eu-west-read-0'", lines])? == "20\n18\n22");

    psql(&url, &["CREATE PUBLICATION shop FOR ALL TABLES", "SELECT pg_create_logical_replication_slot('shop', 'pgoutput')"])?;
    for (node, region) in regions.nodes().zip(REGIONS) {
        let trips = django(&regions, node, &["customer.py", &format!("{region}-published")])?;
        ensure!(trips.lines().filter(|row| manual.contains(row)).count() == 4, "with all tables published, in {region}:\n{trips}");
    }
    output_of(Command::new(binary()).args(["check", "--database", "shop", "--url", &url])).map(drop)
}

const TENANTS: &str = "\
    CREATE TABLE shop_tenant (id serial PRIMARY KEY); CREATE TABLE product (id serial PRIMARY KEY); CREATE TABLE job (id serial PRIMARY KEY);
    CREATE TABLE sale (id serial PRIMARY KEY, tenant_id int NOT NULL REFERENCES shop_tenant, product_id int NOT NULL REFERENCES product);
    CREATE TABLE ticket (id serial PRIMARY KEY, tenant_id int NOT NULL REFERENCES shop_tenant, state text);
    INSERT INTO shop_tenant DEFAULT VALUES; INSERT INTO product DEFAULT VALUES; INSERT INTO sale VALUES (DEFAULT, 1, 1)";

#[test]
fn a_plan_continues_after_a_failure_and_undo_removes_it() -> Result<()> {
    let scratch = Scratch::new("regions-plan")?;
    let regions = start(&scratch, 960)?;
    let url = regions.url(1, "shop");
    let definitions = "SELECT relname, reloptions, (SELECT count(*) FROM pg_attribute WHERE attrelid = c.oid AND attname = 'crdb_region') \
                       FROM pg_class c WHERE relnamespace = 'public'::regnamespace ORDER BY 1";
    let placement = || psql(&url, &["SET dump_localities = on", "SHOW local_reads", definitions]);
    psql(&url, &[TENANTS])?;
    psql(&url, &["SELECT id FROM ticket WHERE state = 'open'"; 30])?;
    let (before, script) = (placement()?, plan(&url, &["--root", "shop_tenant"])?);
    ensure!(script.contains("ticket: its 30 accesses would take 30 trips instead of 0") && placement()? == before, "{script}");

    // An orphan fails the second statement of its table's step.
    psql(&url, &["SET session_replication_role = replica", "INSERT INTO sale VALUES (DEFAULT, 7, 1)"])?;
    ensure!(place(&url).is_err_and(|error| error.to_string().contains("Run the command again")));
    ensure!(placement()?.lines().any(|line| line == "sale||0"), "{}", placement()?);
    psql(&url, &["DELETE FROM sale WHERE tenant_id = 7"])?;
    ensure!(place(&url)? == ["sale", "product"] && place(&url)?.is_empty());
    ensure!(placement()?.starts_with("auto"));

    psql(
        &regions.url(2, "shop"),
        &["WITH new AS (INSERT INTO shop_tenant DEFAULT VALUES RETURNING id) INSERT INTO ticket (tenant_id) TABLE new"],
    )?;
    plan(&url, &["--undo", "--apply"])?;
    ensure!(placement()? == before, "{}", placement()?);
    ensure!(psql(&url, &["INSERT INTO shop_tenant DEFAULT VALUES", "SELECT count(*) FROM shop_tenant"])? == "3");
    psql(&url, &["ALTER DATABASE shop SET local_reads = on"])?;
    ensure!(place(&url)? == ["shop_tenant", "sale", "product"] && placement()?.starts_with("on"));
    output_of(Command::new(binary()).args(["check", "--database", "shop", "--url", &url])).map(drop)
}

#[test]
fn a_region_that_is_cut_off_refuses_logins_or_serves_stale_reads() -> Result<()> {
    let scratch = Scratch::new("cut-off-region")?;
    let regions = start(&scratch, 930)?;
    let (america, europe) = (regions.url(1, "shop"), regions.url(2, "shop"));
    psql(&america, &["CREATE TABLE note (id int PRIMARY KEY)"])?;
    // Europe leads a range that is idle from before the row is written.
    psql(&america, &["CREATE TABLE idle () LOCALITY REGIONAL BY TABLE IN \"eu-west\""])?;
    let leaseholder = || psql(&america, &["SHOW RANGES FROM TABLE idle"]).ok()?.split('|').nth(3).map(str::to_owned);
    wait_until("Europe leads its table", LIMIT, || leaseholder().as_deref() == Some("2"))?;
    psql(&america, &["ALTER SYSTEM SET max_catalog_staleness = '30s'", "INSERT INTO note VALUES (7)"])?;
    let as_option = psql(&format!("{america}&options=-cmax_catalog_staleness%3D1h"), &["SELECT 1"]);
    ensure!(as_option.is_err_and(|error| error.to_string().contains("cannot be changed now")));
    let closed = "SELECT id FROM note AS OF SYSTEM TIME follower_read_timestamp()";
    let stale = || psql(&europe, &["SET default_transaction_max_staleness = '1h'", "TABLE note", "BEGIN; TABLE note; COMMIT"]);
    wait_until("Europe has the row", LIMIT, || psql(&europe, &[closed]).is_ok_and(|rows| rows == "7"))?;

    regions.cluster.run(&["partition", "eu-west"])?;
    // By then the gateway's lease on the catalog is over.
    std::thread::sleep(Duration::from_secs(12));
    ensure!(stale()? == "7\n7");
    let is_refused = || stale().is_err_and(|error| error.to_string().contains("region \"eu-west\" is cut off"));
    wait_until("the catalog is too old for logins", LIMIT, is_refused)?;
    regions.cluster.run(&["heal"])?;
    wait_until("Europe is back", LIMIT, || psql(&europe, &["TABLE note"]).is_ok()).map(drop)
}
