//! Existing clients that are wherever PostgreSQL 15 is, and so can be tried without a network. `scripts/clients` tries the others, which their package
//! managers bring; what those ask the catalog is in `catalog_queries`.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use meridian_tests::differential::client::{Answer, Client};
use meridian_tests::differential::servers::{DATABASE, Meridian, Postgres, USER, postgres_bin};

/// A schema with everything in it is dumped in every format, loaded here and by PostgreSQL, and dumped again to the same text.
#[test]
fn pg_dump_goes_there_and_back() -> Result<()> {
    let (meridian, postgres) = (Meridian::start()?, Postgres::start()?);
    let url = |port: u16, database: &str| format!("postgresql://{USER}@127.0.0.1:{port}/{database}");
    Client::connect(meridian.port, USER, DATABASE)?.simple("CREATE DATABASE clients_pg_dump")?;
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/pg_dump/program.sh");
    let told = Command::new("bash")
        .arg(program)
        .env("DATABASE_URL", url(meridian.port, "clients_pg_dump"))
        .env("REFERENCE_URL", url(postgres.port, DATABASE))
        .env("BRIEF", "1")
        .env("PGBIN", postgres_bin())
        .output()?;
    let steps = String::from_utf8_lossy(&told.stdout);
    ensure!(told.status.success(), "{steps}{}", String::from_utf8_lossy(&told.stderr));
    ensure!(steps.lines().count() == 5, "the program stopped early: {steps}");
    Ok(())
}

/// Every kind of object goes through `pg_dumpall` and `pg_restore --create`, into a second cluster and into PostgreSQL, and nothing is lost.
#[test]
fn every_kind_of_object_is_dumped_and_restored() -> Result<()> {
    let (source, copy, postgres) = (Meridian::start()?, Meridian::start()?, Postgres::start()?);
    let url = |port: u16| format!("postgresql://{USER}@127.0.0.1:{port}");
    let told = Command::new("bash")
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/pg_dump/cluster.sh"))
        .envs([("SOURCE_URL", url(source.port)), ("COPY_URL", url(copy.port)), ("REFERENCE_URL", url(postgres.port))])
        .env("PGBIN", postgres_bin())
        .output()?;
    let steps = String::from_utf8_lossy(&told.stdout);
    ensure!(told.status.success(), "{steps}{}", String::from_utf8_lossy(&told.stderr));
    ensure!(steps.lines().count() == 8, "the program stopped early: {steps}");
    Ok(())
}

/// Drivers bind the parameters of a query to the statement that contains it, as with server-side cursors.
#[test]
fn statements_have_the_parameters_of_their_queries() -> Result<()> {
    let statements: [(&str, &[&str]); 9] = [
        ("BEGIN", &[]),
        ("DECLARE c CURSOR FOR SELECT n, $2 || n FROM generate_series(1, $1) n ORDER BY n DESC", &["3", "no. "]),
        ("FETCH 2 FROM c", &[]),
        ("CREATE TABLE made AS SELECT $1::numeric AS price, $2::date AS day", &["1.50", "2024-02-29"]),
        ("SELECT * FROM made", &[]),
        ("COMMIT", &[]),
        ("DECLARE held CURSOR WITH HOLD FOR SELECT $1::text[]", &["{a,b}"]),
        ("FETCH ALL FROM held", &[]),
        ("DECLARE wrong CURSOR WITH HOLD FOR SELECT DISTINCT price FROM made ORDER BY coalesce(day, $1)", &["2024-01-01"]),
    ];
    let (meridian, postgres) = (Meridian::start()?, Postgres::start()?);
    let answers = |port: u16| -> Result<Vec<Answer>> {
        let mut client = Client::connect(port, USER, DATABASE)?;
        let mut run = |(sql, values): &(&str, &[&str])| {
            let values: Vec<Option<String>> = values.iter().map(|value| Some((*value).to_owned())).collect();
            client.extended(sql, &values).map_err(anyhow::Error::from)
        };
        statements.iter().map(&mut run).collect()
    };
    for ((ours, theirs), (sql, _)) in answers(meridian.port)?.iter().zip(&answers(postgres.port)?).zip(&statements) {
        ensure!(ours == theirs, "{sql}\n  {ours:?}\n  {theirs:?}");
    }
    Ok(())
}

/// A session that has been idle does not go on with the time of its last statement.
#[test]
fn prepared_statements_know_what_time_it_is() -> Result<()> {
    let meridian = Meridian::start()?;
    let (mut idle, mut other) = (Client::connect(meridian.port, USER, DATABASE)?, Client::connect(meridian.port, USER, DATABASE)?);
    idle.extended("SELECT now()", &[])?;
    let time = other.simple("SELECT clock_timestamp()")?.rows.into_iter().flatten().next().flatten();
    let answer = idle.extended("SELECT now() >= $1::timestamptz", &[time])?;
    ensure!(answer.rows == [[Some("t".to_owned())]], "{answer:?}");
    Ok(())
}

/// What `CREATE EXTENSION bloom` is for: equal values in any column of an index.
#[test]
fn bloom_indexes_answer_for_any_column() -> Result<()> {
    let meridian = Meridian::start()?;
    let mut client = Client::connect(meridian.port, USER, DATABASE)?;
    let mut rows = |sql: &str| -> Result<Vec<String>> {
        let answer = client.simple(sql)?;
        ensure!(answer.error.is_none(), "{sql}: {:?}", answer.error);
        Ok(answer.rows.into_iter().flatten().map(Option::unwrap_or_default).collect())
    };
    rows("CREATE EXTENSION bloom")?;
    rows("CREATE TABLE shoe (size int, colour text, maker varchar(20))")?;
    rows("INSERT INTO shoe SELECT n % 50, 'c' || n % 40, 'm' || n FROM generate_series(1, 3000) n")?;
    rows("CREATE INDEX shoe_any ON shoe USING bloom (size, colour, maker) WITH (length = 80)")?;
    rows("ANALYZE shoe")?;
    ensure!(rows("SELECT size FROM shoe WHERE maker = 'm77'")? == ["27"]);
    let plan = rows("EXPLAIN SELECT size FROM shoe WHERE maker = 'm77'")?.join("\n");
    ensure!(plan.contains("shoe_any"), "{plan}");
    let shown = rows(
        "SELECT amname, pg_get_indexdef('shoe_any'::regclass) FROM pg_class c JOIN pg_am a ON a.oid = c.relam WHERE relname = 'shoe_any'",
    )?;
    ensure!(shown == ["bloom", "CREATE INDEX shoe_any ON public.shoe USING bloom (size, colour, maker) WITH (length='80')"], "{shown:?}");
    Ok(())
}
