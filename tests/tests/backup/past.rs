//! `pg_dump --snapshot` with a time.

use super::*;

#[test]
fn a_dropped_database_is_dumped_through_a_new_one() -> Result<()> {
    let scratch = Scratch::new("dump-past")?;
    let server = start(&scratch, "node", port(610))?;
    create_shop(&server)?;
    sql(&server, "defaultdb", &["CREATE ROLE stranger LOGIN", "ALTER DATABASE shop OWNER TO clerk"])?;
    let (before, at) = (dump(&server, "shop", None)?, now(&server)?);
    sql(&server, "defaultdb", &["DROP DATABASE shop", "CREATE DATABASE shop"])?;
    ensure_same(&dump(&server, "shop", Some(&at))?, &before)?;

    sql(&server, "shop", &["CREATE TABLE item (id int)"])?;
    let (begin, count) = (format!("BEGIN AS OF SYSTEM TIME '{at}'"), "SELECT count(*) FROM item");
    ensure!(sql(&server, "shop", &[count, &begin, count, "COMMIT", count])? == "0\n500\n0", "the session returns to its own database");
    ensure!(sql_as(&server, "clerk", "shop", &[&begin, "SELECT count(*) FROM large"])? == "0");
    ensure_fails(sql_as(&server, "clerk", "shop", &[&begin, count]), "permission denied for table item")?;
    ensure_fails(sql_as(&server, "stranger", "shop", &[&begin, "SELECT relname FROM pg_class"]), "permission denied for database")?;
    ensure_fails(dump(&server, "shop", Some("-10s")).map(|_| String::new()), "invalid snapshot identifier")
}

#[test]
fn a_renamed_database_is_not_mistaken_for_its_successor() -> Result<()> {
    let scratch = Scratch::new("dump-renamed")?;
    let server = start(&scratch, "node", port(612))?;
    create_shop(&server)?;
    let begin = format!("BEGIN AS OF SYSTEM TIME '{}'", now(&server)?);
    sql(&server, "defaultdb", &["ALTER DATABASE shop RENAME TO old", "CREATE DATABASE shop"])?;
    let statements = [&begin, "PREPARE p AS SELECT count(*) FROM item", "EXECUTE p", "COMMIT", "EXECUTE p"];
    ensure!(sql(&server, "shop", &statements[..4])? == "500");
    ensure_fails(sql(&server, "shop", &statements), "relation \"item\" does not exist")
}

#[test]
fn a_sequence_that_was_restarted_since_covers_the_dumped_rows() -> Result<()> {
    let scratch = Scratch::new("dump-sequence")?;
    let server = start(&scratch, "node", port(624))?;
    sql(&server, "defaultdb", &["CREATE TABLE t (id serial PRIMARY KEY)", "INSERT INTO t SELECT FROM generate_series(1, 3)"])?;
    let at = now(&server)?;
    sql(&server, "defaultdb", &["TRUNCATE t RESTART IDENTITY"])?;
    let script = output_of(Command::new("pg_dump").args(["--data-only", "--inserts", "--snapshot", &at, &server.url()]))?;
    let statements: Vec<&str> = script.lines().filter(|line| line.starts_with("INSERT") || line.contains("setval")).collect();
    sql(&server, "defaultdb", &statements)?;
    ensure!(sql(&server, "defaultdb", &["INSERT INTO t DEFAULT VALUES", "SELECT count(*) FROM t"])? == "4");
    Ok(())
}
