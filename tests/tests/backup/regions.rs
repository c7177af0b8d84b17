//! Localities in backups and dumps, and rows that must stay in a region.

use meridian_tests::process::next_port;

use super::*;

const MARKERS: [(&str, &str); 2] = [("eu", "Qz7-in-Lisbon"), ("us", "Xk2-at-Denver")];

fn two_regions(scratch: &Scratch) -> Result<Vec<Server>> {
    let nodes = start_cluster(scratch, &[(750, "region=eu"), (754, "region=us")])?;
    let create = |name: &str| format!("CREATE DATABASE {name} PRIMARY REGION eu REGIONS us");
    sql(&nodes[0], "defaultdb", &[&create("shop"), &create("again")])?;
    let schema = [
        "CREATE TABLE customer (id int PRIMARY KEY, note text UNIQUE) LOCALITY REGIONAL BY ROW",
        "ALTER TABLE customer ADD COLUMN later int DEFAULT 1",
        "CREATE TABLE visit (home crdb_internal_region NOT NULL, customer int REFERENCES customer) LOCALITY REGIONAL BY ROW AS home",
        "CREATE TABLE sale (id serial PRIMARY KEY, customer int REFERENCES customer) LOCALITY REGIONAL BY ROW",
        "ALTER TABLE sale SET (region_from = sale_customer_fkey, regional_sequences = on)",
        "CREATE TABLE product (id int PRIMARY KEY) LOCALITY REGIONAL BY ROW",
        "ALTER TABLE product SET LOCALITY GLOBAL",
        "CREATE TABLE ledger (id int) WITH (fillfactor = 90) LOCALITY REGIONAL BY TABLE IN us",
    ];
    sql(&nodes[0], "shop", &schema)?;
    for (id, (region, marker)) in MARKERS.into_iter().enumerate() {
        sql(&nodes[0], "shop", &[&format!("INSERT INTO customer (id, note, crdb_region) VALUES ({id}, '{marker}', '{region}')")])?;
    }
    sql(&nodes[0], "shop", &["INSERT INTO visit VALUES ('us', 0)", "INSERT INTO sale (customer) VALUES (0), (1)"])?;
    Ok(nodes)
}

fn describe(server: &Server, database: &str) -> Result<String> {
    let definitions = ["customer", "visit", "product", "ledger", "sale"].map(|table| format!("SHOW CREATE TABLE {table}"));
    let rows = ["SELECT *, crdb_region FROM customer ORDER BY id", "SELECT * FROM visit", "SELECT count(crdb_region) FROM product"];
    sql(server, database, &definitions.iter().map(String::as_str).chain(rows).collect::<Vec<&str>>())
}

/// The keys of the sales are still taken, their sequence goes on, and a new sale follows its customer.
fn ensure_sales_go_on(server: &Server, database: &str) -> Result<()> {
    ensure_fails(sql(server, database, &["INSERT INTO sale SELECT id, 0 FROM sale WHERE customer = 1"]), "duplicate key")?;
    ensure!(sql(server, database, &["INSERT INTO sale (customer) VALUES (1) RETURNING crdb_region"])? == "us");
    Ok(())
}

#[test]
fn each_row_keeps_its_region_in_dumps_and_backups() -> Result<()> {
    let scratch = Scratch::new("backup-two-regions")?;
    let nodes = two_regions(&scratch)?;
    let (node, script) = (&nodes[0], scratch.path().join("shop.sql"));
    ensure!(!dump(node, "shop", None)?.concat().contains("locality"), "PostgreSQL can load an ordinary dump");
    output_of(Command::new("pg_dump").env("PGOPTIONS", "-c dump_localities=on").arg("-f").arg(&script).arg(url(node, "root", "shop")))?;
    sql(node, "again", &[&format!("\\i {}", script.display())])?;
    let (again, expected) = (describe(node, "again")?, describe(node, "shop")?);
    ensure!(again == expected, "{again}\ninstead of\n{expected}");
    ensure!(!dump(node, "shop", None)?.concat().contains("region_from"));
    ensure_sales_go_on(node, "again")?;

    sql(node, "defaultdb", &["DROP DATABASE again", "ALTER DATABASE shop PLACEMENT RESTRICTED"])?;
    let create = ["backup", "create", "--to", "main"];
    ensure_fails(meridian(node, &[&create[..], &["--regional-target", "us=one", "--regional-target", "eu=one"]].concat()), "in both")?;
    ensure_fails(meridian(node, &create), "--regional-target us=TARGET")?;
    meridian(node, &[&create[..], &["--regional-target", "us=us", "--regional-target", "eu=eu"]].concat())?;
    sql(node, "shop", &["UPDATE customer SET later = 2"])?;
    meridian(&nodes[1], &["backup", "create", "--incremental", "--to", "main"])?;
    ensure_fails(meridian(node, &[&create[..], &["--regional-target", "us=eu"]].concat()), "keeps the rows of region \"us\" in \"us\"")?;
    for (region, marker) in MARKERS {
        for store in ["main", "eu", "us"] {
            ensure!(contains_text(&scratch.path().join(store), marker)? == (store == region), "{marker} in {store}");
        }
    }
    meridian(node, &["restore", "--from", "main", "--database", "shop", "--as", "copy"])?;
    ensure!(describe(node, "copy")? == describe(node, "shop")?);
    ensure_sales_go_on(node, "copy")?;
    std::fs::remove_dir_all(scratch.path().join("us"))?;
    ensure_fails(meridian(node, &["backup", "verify", "--from", "main"]), "/us/")
}

#[test]
fn rows_that_must_stay_in_a_region_need_a_node_there() -> Result<()> {
    let scratch = Scratch::new("backup-regions")?;
    let start_in = |name: &str, offset: u16, region: &str| {
        Server::start_ready(options(&scratch, name, port(offset)).flag("--locality", &format!("region={region}")))
    };
    let source = start_in("source", 620, "eu")?;
    sql(&source, "defaultdb", &["CREATE DATABASE shop PRIMARY REGION eu PLACEMENT RESTRICTED"])?;
    sql(&source, "shop", &["CREATE TABLE t (id int PRIMARY KEY) LOCALITY REGIONAL BY ROW", "INSERT INTO t VALUES (1)"])?;
    meridian(&source, &["backup", "create", "--to", "target"])?;
    let restore = ["restore", "--from", "target"];
    let elsewhere = start_in("elsewhere", 622, "us")?;
    ensure_fails(meridian(&elsewhere, &restore), "needs a node with +region=eu")?;
    ensure_fails(meridian(&elsewhere, &[&restore[..], &["--database", "shop"]].concat()), "region \"eu\", and no node is there")?;
    drop(elsewhere);
    let restored = start_in("restored", 622, "eu")?;
    meridian(&restored, &restore)?;
    let questions = ["SELECT id, crdb_region FROM t", "SHOW CREATE TABLE t"];
    ensure!(sql(&restored, "shop", &questions)? == sql(&source, "shop", &questions)?);
    drop(source);
    let moved = start_in("source", 620, "us")?;
    ensure_fails(meridian(&moved, &["backup", "create", "--to", "target"]), "this node may not write them")
}

#[test]
fn a_dropped_partition_stays_in_its_region() -> Result<()> {
    let (scratch, marker) = (Scratch::new("backup-dropped-partition")?, MARKERS[0].1);
    let server = Server::start_ready(options(&scratch, "node", port(758)).flag("--locality", "region=eu"))?;
    let schema = [
        "CREATE TABLE event (id int, note text) PARTITION BY LIST (id)",
        "CREATE TABLE event_eu PARTITION OF event FOR VALUES IN (1)",
        "ALTER PARTITION event_eu OF TABLE event CONFIGURE ZONE USING constraints = '[+region=eu]'",
    ];
    sql(&server, "defaultdb", &schema)?;
    meridian(&server, &["backup", "create", "--to", "main", "--regional-target", "eu=eu"])?;
    sql(&server, "defaultdb", &[&format!("INSERT INTO event VALUES (1, '{marker}')")])?;
    let at = now(&server)?;
    sql(&server, "defaultdb", &["DROP TABLE event_eu"])?;
    meridian(&server, &["backup", "create", "--to", "main", "--incremental"])?;
    meridian(&server, &["backup", "create", "--to", "main"])?;
    ensure!(!contains_text(&scratch.path().join("main"), marker)?);
    meridian(&server, &["restore", "--from", "main", "--database", "defaultdb", "--as", "copy", "--at", &at])?;
    ensure!(sql(&server, "copy", &["SELECT note FROM event"])? == marker);
    Ok(())
}

#[test]
fn an_ordinary_dump_has_the_region_column_if_a_definition_needs_it() -> Result<()> {
    let scratch = Scratch::new("dump-region-column")?;
    let server = Server::start_ready(options(&scratch, "node", port(776)).flag("--locality", "region=eu"))?;
    sql(&server, "defaultdb", &["CREATE DATABASE shop PRIMARY REGION eu", "CREATE DATABASE plain"])?;
    sql(&server, "shop", &["CREATE TABLE t (id int PRIMARY KEY) LOCALITY REGIONAL BY ROW", "CREATE VIEW every AS SELECT * FROM t"])?;
    ensure!(!dump(&server, "shop", None)?.concat().contains("crdb_region"));
    sql(&server, "shop", &["INSERT INTO t VALUES (1)", "CREATE VIEW homes AS SELECT id, crdb_region FROM t"])?;
    let script = scratch.path().join("shop.sql");
    std::fs::write(&script, dump(&server, "shop", None)?.join("\n"))?;
    sql(&server, "plain", &[&format!("\\i {}", script.display())])?;
    ensure!(sql(&server, "plain", &["INSERT INTO t VALUES (2)", "SELECT * FROM homes ORDER BY id"])? == "1|eu\n2|eu");
    Ok(())
}

#[test]
fn the_dump_of_a_confined_table_loads_only_where_it_stays_confined() -> Result<()> {
    let scratch = Scratch::new("dump-confined")?;
    let server = Server::start_ready(options(&scratch, "node", next_port()?).flag("--locality", "region=eu"))?;
    let create = |name: &str, rest: &str| sql(&server, "defaultdb", &[&format!("CREATE DATABASE {name} {rest}")]);
    let load = |from: &str, into: &str| {
        let script = scratch.path().join("dump.sql");
        std::fs::write(&script, dump(&server, from, None)?.join("\n"))?;
        sql(&server, into, &[&format!("\\i {}", script.display())])
    };

    ["shop", "confined"].into_iter().try_for_each(|name| create(name, "PRIMARY REGION eu PLACEMENT RESTRICTED").map(drop))?;
    create("open", "PRIMARY REGION eu")?;
    sql(&server, "shop", &["CREATE TABLE t (id int PRIMARY KEY) LOCALITY REGIONAL BY ROW", "INSERT INTO t VALUES (1)"])?;
    ensure_fails(load("shop", "open"), "PLACEMENT RESTRICTED")?;
    load("shop", "confined")?;
    let questions = ["SELECT id, crdb_region FROM t", "SHOW CREATE TABLE t"];
    assert_eq!(sql(&server, "confined", &questions)?, sql(&server, "shop", &questions)?);

    ["zones", "copy"].into_iter().try_for_each(|name| create(name, "").map(drop))?;
    let schema = [
        "CREATE TABLE t (id int PRIMARY KEY)",
        "ALTER TABLE t CONFIGURE ZONE USING constraints = '[+region=eu]'",
        "CREATE TABLE event (id int PRIMARY KEY) PARTITION BY LIST (id)",
        "CREATE TABLE event_eu PARTITION OF event FOR VALUES IN (1)",
        "ALTER PARTITION event_eu OF TABLE event CONFIGURE ZONE USING constraints = '[+region=eu]'",
    ];
    sql(&server, "zones", &schema)?;
    load("zones", "copy")?;
    for object in ["TABLE t", "PARTITION event_eu OF TABLE event"] {
        let zone = sql(&server, "copy", &[&format!("SHOW ZONE CONFIGURATION FROM {object}")])?;
        ensure!(zone.contains("+region=eu"), "{object}: {zone}");
    }
    ensure_same(&dump(&server, "copy", None)?, &dump(&server, "zones", None)?)
}
