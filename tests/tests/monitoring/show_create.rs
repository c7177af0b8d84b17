//! The script of `SHOW CREATE TABLE` creates the same table in another database.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::process::{Scratch, Server, ServerOptions, port};

const PORT: u16 = 950;

/// The rows of a statement that must succeed.
fn rows(client: &mut Client, sql: &str) -> Result<Vec<Vec<String>>> {
    let answer = client.simple(sql)?;
    ensure!(answer.error.is_none(), "{sql}: {:?}", answer.error);
    Ok(answer.rows.into_iter().map(|row| row.into_iter().map(Option::unwrap_or_default).collect()).collect())
}

/// A new database with what the tables need.
fn create_database(name: &str) -> Result<Client> {
    rows(&mut Client::connect(port(PORT), "root", "defaultdb")?, &format!("CREATE DATABASE {name} PRIMARY REGION \"eu\""))?;
    let mut client = Client::connect(port(PORT), "root", name)?;
    rows(&mut client, r#"CREATE SCHEMA "Odd ""Schema"; CREATE TYPE mood AS ENUM ('sad', 'ok')"#)?;
    Ok(client)
}

/// The scripts of all tables, in the order of their creation.
fn scripts(client: &mut Client) -> Result<Vec<String>> {
    let tables = "SELECT relid::regclass FROM pg_stat_user_tables ORDER BY relid";
    let script = |client: &mut Client, table: &str| rows(client, &format!("SHOW CREATE TABLE {table}"))?.concat().pop().context("no row");
    rows(client, tables)?.concat().iter().map(|table| script(client, table)).collect()
}

fn dump(database: &str) -> Result<Vec<String>> {
    let url = format!("postgresql://root@127.0.0.1:{}/{database}", port(PORT));
    let output = Command::new("pg_dump").args(["--schema-only", &url]).output().context("running pg_dump")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    // `\restrict` has a random key.
    let is_compared = |line: &&str| !line.starts_with("\\restrict") && !line.starts_with("\\unrestrict");
    Ok(String::from_utf8(output.stdout)?.lines().filter(is_compared).map(str::to_owned).collect())
}

#[test]
fn the_script_restores_the_table() -> Result<()> {
    let scratch = Scratch::new("show-create")?;
    let _server = Server::start_ready(ServerOptions::single(scratch.path(), port(PORT)).flag("--locality", "region=eu"))?;
    let (mut original, mut restored) = (create_database("original")?, create_database("restored")?);
    for statement in include_str!("show_create.sql").split_terminator(";\n") {
        rows(&mut original, statement)?;
    }
    let shown = scripts(&mut original)?;
    for script in &shown {
        rows(&mut restored, script)?;
    }
    assert_eq!(dump("restored")?, dump("original")?);
    // pg_dump knows nothing of localities and zones.
    assert_eq!(scripts(&mut restored)?, shown);
    let all = shown.concat();
    for words in ["GLOBAL", "BY TABLE IN eu", "BY ROW;", "BY ROW AS home", "num_replicas = 5", "num_replicas = 7", "lease_preferences"] {
        assert!(all.contains(words), "{words}: {all}");
    }
    Ok(())
}
