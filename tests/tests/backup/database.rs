//! `restore --database`: one database comes into a running cluster.

use meridian_tests::process::wait_until;

use super::*;

/// These read and write through the objects of `every_object.sql`, and compare stored values with new ones.
const USES: [&str; 10] = [
    "CALL sell(77)",
    "INSERT INTO item (name, title, sizes, days) VALUES ('new', 'jumping', '{large}', '[90,91)') RETURNING id > 40, grams, words, origin",
    "SELECT * FROM app.report ORDER BY name, source LIMIT 3",
    "SELECT count(*), count(DISTINCT parcel), count(DISTINCT sizes), max(pg_typeof(sizes[1])::text) FROM item WHERE sizes @> '{large}'",
    "SELECT count(*) FROM item WHERE parcel = ROW('large', '{large}', 'item', 'x')::parcel AND fits @> 'large'::size AND weeks @> 1",
    "SELECT count(*) FROM item WHERE size = 'large' AND weight(size) = 9 AND sizes = '{large,small}' AND extra = '{large}'",
    "SELECT (whole).class = 'item'::regclass, whole FROM copies",
    "INSERT INTO note SELECT id, ARRAY[size] FROM tenant WHERE id = 3 ON CONFLICT (tenant, sizes) DO UPDATE SET tenant = 3 RETURNING *",
    "REFRESH MATERIALIZED VIEW totals",
    "SELECT (SELECT count(*) FROM parent), (SELECT reltuples FROM pg_class WHERE relname = 'pointers'), current_setting('work_mem')",
];

fn create_every_object(server: &Server, database: &str) -> Result<()> {
    sql(server, "defaultdb", &["CREATE ROLE clerk LOGIN", "CREATE ROLE keeper"])?;
    sql(server, "postgres", &[&format!("ALTER ROLE root IN DATABASE {database} SET work_mem = '7MB'")])?;
    sql(server, database, &[&format!("\\i {}", root().join("tests/tests/backup/every_object.sql").display())]).map(drop)
}

fn restore_as(server: &Server, database: &str, new_name: &str) -> Result<String> {
    meridian(server, &["restore", "--from", "target", "--database", database, "--as", new_name])
}

/// The other cluster has none of the source's OIDs, and `defaultdb` has built-in ones.
#[test]
fn every_kind_of_object_works_under_new_oids() -> Result<()> {
    let scratch = Scratch::new("backup-database")?;
    let (source, other) = (start(&scratch, "source", port(740))?, start(&scratch, "other", port(742))?);
    create_every_object(&source, "defaultdb")?;
    meridian(&source, &["backup", "create", "--to", "target"])?;
    sql(&source, "defaultdb", &["UPDATE item SET sizes = sizes || sizes WHERE id = 4", "DELETE FROM sale WHERE day > 30"])?;
    meridian(&source, &["backup", "create", "--incremental", "--to", "target"])?;
    sql(&other, "defaultdb", &["DO $$ BEGIN FOR n IN 1..300 LOOP CREATE SCHEMA s; DROP SCHEMA s; END LOOP; END $$", "CREATE ROLE keeper"])?;
    ensure_fails(restore_as(&other, "defaultdb", "copy"), "roles that do not exist here: \"clerk\"")?;
    sql(&other, "defaultdb", &["CREATE ROLE clerk LOGIN"])?;

    let expected = dump(&source, "defaultdb", None)?;
    let used = sql(&source, "defaultdb", &USES)?;
    for server in [&other, &source] {
        restore_as(server, "defaultdb", "copy")?;
        ensure_same(&dump(server, "copy", None)?, &expected)?;
        let used_here = sql(server, "copy", &USES)?;
        ensure!(used_here == used, "{used_here}\ninstead of\n{used}");
        ensure!(sql_as(server, "clerk", "copy", &["SELECT count(*) FROM sale"])? == "15");
        ensure!(sql(server, "copy", &["SHOW RANGES FROM TABLE item"])?.lines().count() == 2);
        ensure_fails(sql(server, "copy", &["INSERT INTO item (name, days) VALUES ('clash', '[3,5)')"]), "exclusion constraint")?;
        ensure_fails(sql(server, "copy", &["INSERT INTO small_sale VALUES (1, 'small', 500)"]), "foreign key")?;
        meridian(server, &["check", "--quiet"])?;
    }
    let original = dump(&source, "defaultdb", None)?;
    sql(&source, "postgres", &["DROP DATABASE copy"])?;
    ensure_same(&dump(&source, "defaultdb", None)?, &original)
}

#[test]
fn a_dropped_database_comes_back_and_is_backed_up_again() -> Result<()> {
    let scratch = Scratch::new("backup-undrop")?;
    let server = start(&scratch, "source", port(744))?;
    create_shop(&server)?;
    sql(&server, "postgres", &["CREATE TABLE keyed (class regclass PRIMARY KEY)"])?;
    meridian(&server, &["backup", "create", "--to", "target"])?;
    ensure_fails(restore_as(&server, "shop", "shop"), "database \"shop\" already exists")?;
    ensure_fails(restore_as(&server, "shoe", "other"), "database \"shoe\" did not exist")?;
    ensure_fails(restore_as(&server, "postgres", "other"), "column \"class\" of table \"keyed\" is not supported")?;
    let (expected, at, increment) = (dump(&server, "shop", None)?, now(&server)?, ["backup", "create", "--incremental", "--to", "target"]);
    sql(&server, "defaultdb", &["DROP DATABASE shop"])?;
    meridian(&server, &increment)?;
    meridian(&server, &["restore", "--from", "target", "--database", "shop", "--at", &at])?;
    meridian(&server, &increment)?;
    let restored = start(&scratch, "restored", port(746))?;
    meridian(&restored, &["restore", "--from", "target"])?;
    [&server, &restored].into_iter().try_for_each(|server| ensure_same(&dump(server, "shop", None)?, &expected))
}

#[test]
fn a_failed_restore_leaves_its_rows_to_the_garbage_job() -> Result<()> {
    let scratch = Scratch::new("backup-abandoned")?;
    let server = start(&scratch, "node", port(748))?;
    let fill = ["CREATE TABLE t (line text)", &insert_large_rows("t", 12)];
    sql(&server, "defaultdb", &fill)?;
    meridian(&server, &["backup", "create", "--to", "target"])?;
    let mut chunks = files(&scratch.path().join("target"), ".chunk")?;
    let (count, last) = (chunks.len(), chunks.pop().context("a chunk")?);
    std::fs::write(scratch.path().join("target").join(last), "damaged")?;
    ensure_fails(restore_as(&server, "defaultdb", "copy"), "is damaged")?;
    ensure_fails(sql(&server, "copy", &["SELECT 1"]), "does not exist")?;
    // A full backup leaves out garbage, and nothing else.
    let mut targets = (0..).map(|number| format!("after{number}"));
    wait_until("the rows are garbage", Duration::from_secs(30), || {
        let target = targets.next().unwrap_or_default();
        let is_written = meridian(&server, &["backup", "create", "--to", &target]).is_ok();
        is_written && files(&scratch.path().join(target), ".chunk").is_ok_and(|chunks| chunks.len() == count)
    })
    .map(drop)
}

#[test]
fn the_rows_of_a_missing_role_pass_to_no_other() -> Result<()> {
    let scratch = Scratch::new("backup-roles")?;
    let (source, other) = (start(&scratch, "source", port(770))?, start(&scratch, "other", port(772))?);
    sql(&source, "defaultdb", &["CREATE ROLE alice", "CREATE TABLE note AS SELECT 'alice'::regrole AS author"])?;
    meridian(&source, &["backup", "create", "--to", "target"])?;
    let same_oid = sql(&other, "defaultdb", &["CREATE ROLE bob", "SELECT 'bob'::regrole::oid"])?;
    ensure!(sql(&source, "defaultdb", &["SELECT author::oid FROM note"])? == same_oid);
    restore_as(&other, "defaultdb", "copy")?;
    ensure!(sql(&other, "copy", &["SELECT author = 'bob'::regrole FROM note"])? == "f");
    Ok(())
}
