//! Tables that the archive cannot copy or store, and the work of several nodes.

use meridian_tests::process::{metric, wait_replicated, wait_until};

use super::archive::{LIMIT, catch_up, status};
use super::bucket::{Bucket, TARGET};
use super::*;

fn restore_as(server: &Server, database: &str, name: &str, at: &str) -> Result<String> {
    meridian(server, &["restore", "--from", "target", "--database", database, "--as", name, "--at", at])
}

#[test]
fn a_range_that_is_away_delays_only_its_database() -> Result<()> {
    let scratch = Scratch::new("archive-lagging")?;
    let mut nodes = start_cluster(&scratch, &[(860, "region=a"), (864, "region=b"), (868, "region=c")])?;
    wait_replicated(&nodes, LIMIT)?;
    let (mut away, first) = (nodes.remove(2), &nodes[0]);
    sql(first, "defaultdb", &["CREATE DATABASE trial", "CREATE TABLE kept (n int PRIMARY KEY)"])?;
    let pin = "ALTER TABLE t CONFIGURE ZONE USING num_replicas = 1, constraints = '[+region=c]'";
    sql(first, "trial", &["CREATE TABLE t (n int PRIMARY KEY)", pin])?;
    let has_one_replica = |ranges: String| ranges.split('|').nth(4).is_some_and(|replicas| !replicas.contains(','));
    wait_until("the table has one replica", LIMIT, || sql(first, "trial", &["SHOW RANGES FROM TABLE t"]).is_ok_and(has_one_replica))?;
    meridian(first, &["backup", "archive", "start", "--to", "target", "--regional-target", "c=c"])?;
    catch_up(first)?;
    sql(first, "trial", &["INSERT INTO t VALUES (1)"])?;
    away.kill()?;

    wait_until("a commit after the failure", LIMIT, || {
        sql(first, "defaultdb", &["INSERT INTO kept VALUES (1) ON CONFLICT DO NOTHING"]).is_ok()
    })?;
    let at = now(first)?;
    wait_until("the other database is archived", LIMIT, || restore_as(first, "defaultdb", "copy", &at).is_ok())?;
    ensure!(sql(first, "copy", &["TABLE kept"])? == "1");
    ensure_fails(restore_as(first, "trial", "early", &at), "the changes of some tables after")?;
    wait_until("the status names the table", LIMIT, || status(first, "database \"trial\": ").is_some_and(|lag| lag.ends_with("public.t")))?;
    ensure!(meridian(first, &["backup", "list", "--from", "target"])?.contains("warning: later changes of some tables are missing"));

    // The archive goes on for the whole cluster once the table is dropped. When the node returns, it gets the instants before that too.
    sql(first, "trial", &["DROP TABLE t"])?;
    catch_up(first)?;
    let periods = || meridian(first, &["backup", "list", "--from", "target"]).map_or(0, |listed| listed.matches("restorable").count());
    ensure!(periods() == 2);
    away.restart()?;
    wait_until("the hole is closed", LIMIT, || periods() == 1)?;
    restore_as(first, "trial", "late", &at)?;
    ensure!(sql(first, "late", &["TABLE t"])? == "1");
    meridian(first, &["backup", "verify", "--from", "target"]).map(drop)
}

#[test]
fn a_placement_that_the_archive_cannot_store_is_refused() -> Result<()> {
    let scratch = Scratch::new("archive-placement")?;
    let _bucket = Bucket::start(&scratch, port(874))?;
    let options = options(&scratch, "node", port(872)).flag("--backup-s3-config", &scratch.path().join("s3.conf").display().to_string());
    let server = Server::start_ready(options.flag("--locality", "region=eu"))?;
    sql(&server, "defaultdb", &["CREATE TABLE t (n int PRIMARY KEY)", "CREATE DATABASE shop PRIMARY REGION eu"])?;
    sql(&server, "shop", &["CREATE TABLE t (n int PRIMARY KEY) LOCALITY REGIONAL BY ROW"])?;
    meridian(&server, &["backup", "archive", "start", "--to", TARGET])?;
    let confine = ["ALTER TABLE t CONFIGURE ZONE USING constraints = '[+region=eu]'", "ALTER DATABASE shop PLACEMENT RESTRICTED"];
    for statement in confine {
        ensure_fails(sql(&server, "defaultdb", &[statement]), "the backup archive has no target for rows that must stay in region \"eu\"")?;
    }
    meridian(&server, &["backup", "archive", "start", "--to", TARGET, "--regional-target", "eu=eu"])?;
    sql(&server, "defaultdb", &confine).map(drop)
}

/// The requests that all nodes send to each other in a few seconds.
fn requests(nodes: &[Server]) -> u64 {
    let total = || nodes.iter().filter_map(|node| metric(node.http_port(), "meridian_kv_remote_requests_total ")).sum::<u64>();
    let before = total();
    std::thread::sleep(Duration::from_secs(4));
    total() - before
}

#[test]
fn an_idle_archive_sends_no_request_for_each_range() -> Result<()> {
    const RANGES: u64 = 90;
    let scratch = Scratch::new("archive-idle")?;
    let nodes = start_cluster(&scratch, &[(876, "region=a"), (880, "region=b"), (884, "region=c")])?;
    wait_replicated(&nodes, LIMIT)?;
    // Whichever node is the archiver, the others lead two thirds of the ranges.
    for region in ["a", "b", "c"] {
        let borders: Vec<String> = (0..RANGES / 3).map(|border| format!("({border})")).collect();
        let lease = format!("ALTER TABLE {region} CONFIGURE ZONE USING lease_preferences = '[[+region={region}]]'");
        sql(&nodes[0], "defaultdb", &[&format!("CREATE TABLE {region} (n int PRIMARY KEY)"), &lease])?;
        sql(&nodes[0], "defaultdb", &[&format!("ALTER TABLE {region} SPLIT AT VALUES {}", borders.join(", "))])?;
    }
    let leads_a_third = |node: &Server| metric(node.http_port(), "meridian_ranges_leaseholder ").is_some_and(|leases| leases >= RANGES / 3);
    wait_until("the leases are spread", LIMIT, || nodes.iter().all(leads_a_third))?;
    let without = requests(&nodes);
    meridian(&nodes[0], &["backup", "archive", "start", "--to", "target"])?;
    catch_up(&nodes[0])?;
    let with = requests(&nodes);
    // Four polls of each remote range would be 240.
    ensure!(with < without + RANGES, "{with} requests with the archive, and {without} without it");
    Ok(())
}

#[test]
fn the_files_of_each_second_are_merged() -> Result<()> {
    let scratch = Scratch::new("archive-merge")?;
    let (server, target) = (start(&scratch, "node", port(888))?, scratch.path().join("target"));
    sql(&server, "defaultdb", &["CREATE TABLE tick (n serial)", "CREATE TABLE large (line text)"])?;
    meridian(&server, &["backup", "archive", "start", "--to", "target", "--retention", "16s"])?;
    catch_up(&server)?;
    sql(&server, "defaultdb", &[&insert_large_rows("large", 4)])?;
    let (mut instants, mut with_chunk) = (Vec::new(), None);
    // Its chunk stays under the name of its layer, whose manifest goes.
    wait_until("the layer with the large rows is merged", LIMIT, || {
        instants.extend(sql(&server, "defaultdb", &["INSERT INTO tick DEFAULT VALUES", "SELECT now()"]));
        std::thread::sleep(Duration::from_millis(400));
        let chunks = files(&target, ".0.chunk").unwrap_or_default();
        let manifests = chunks.iter().map(|chunk| target.join(chunk.replace("0.chunk", "manifest")));
        with_chunk = with_chunk.take().or(manifests.into_iter().find(|manifest| manifest.exists()));
        with_chunk.as_ref().is_some_and(|manifest| !manifest.exists())
    })?;
    meridian(&server, &["backup", "archive", "stop"])?;
    ensure!(meridian(&server, &["backup", "verify", "--from", "target"])?.matches("restorable").count() == 1);
    for number in [0, 3] {
        restore_as(&server, "defaultdb", &format!("copy{number}"), &instants[number])?;
        let counts = sql(&server, &format!("copy{number}"), &["SELECT (SELECT count(*) FROM tick), (SELECT count(*) FROM large)"])?;
        ensure!(counts == format!("{}|4", number + 1), "{counts} at instant {number}");
    }
    Ok(())
}
