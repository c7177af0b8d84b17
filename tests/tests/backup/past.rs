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
