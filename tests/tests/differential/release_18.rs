//! What `postgresql_version = 18` changes, where recorded answers (`recorded.rs`) cannot show it.

use anyhow::{Result, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::differential::servers::{DATABASE, Meridian, USER};
use tokio_postgres::NoTls;

#[test]
fn a_view_keeps_the_catalog_columns_of_the_release_it_was_written_for() -> Result<()> {
    let meridian = Meridian::start()?;
    let mut client = Client::connect(meridian.port, USER, DATABASE)?;
    let mut first_row = |sql: &str| -> Result<String> {
        let answer = client.simple(sql)?;
        ensure!(answer.error.is_none(), "{sql}: {:?}", answer.error);
        Ok(answer.rows.first().into_iter().flatten().map(|value| value.as_deref().unwrap_or("NULL")).collect::<Vec<_>>().join(" "))
    };
    let column = "FROM pg_attribute WHERE attrelid = 't'::regclass AND attname = 'a'";
    first_row(&format!("CREATE TABLE t (a int); CREATE MATERIALIZED VIEW of_15 AS SELECT attstattarget, attcacheoff {column}"))?;
    assert_eq!(first_row("SELECT current_setting('server_version_num'), version() ^@ 'PostgreSQL 15.0'")?, "150000 t");
    first_row(&format!("SET postgresql_version = 18; CREATE VIEW of_18 AS SELECT attstattarget, pg_typeof(attndims) {column}"))?;
    assert_eq!(first_row("SELECT current_setting('server_version_num'), version() ^@ 'PostgreSQL 18.0'")?, "180000 t");
    for release in [18, 15] {
        first_row(&format!("SET postgresql_version = {release}; REFRESH MATERIALIZED VIEW of_15"))?;
        assert_eq!(first_row("SELECT * FROM of_15, of_18")?, "-1 -1 NULL smallint", "read at {release}");
        assert!(first_row("SELECT pg_get_viewdef('of_18')")?.contains("FROM pg_attribute"));
    }
    Ok(())
}

#[tokio::test]
async fn transaction_timeout_ends_a_busy_and_an_idle_session() -> Result<()> {
    let meridian = Meridian::start()?;
    let url = format!("postgresql://{USER}@127.0.0.1:{}/{DATABASE}", meridian.port);
    let (observer, connection) = tokio_postgres::connect(&url, NoTls).await?;
    tokio::spawn(connection);
    observer.batch_execute("CREATE TABLE t (a int)").await?;
    for rest in ["SELECT pg_sleep(60)", "SELECT 1"] {
        let (client, connection) = tokio_postgres::connect(&url, NoTls).await?;
        let connection = tokio::spawn(connection);
        let sql = format!("SET transaction_timeout = 300; BEGIN; INSERT INTO t VALUES (1); {rest}");
        let error = match client.batch_execute(&sql).await {
            Err(error) => Some(error),
            Ok(()) => tokio::time::timeout(std::time::Duration::from_secs(60), connection).await??.err(),
        };
        assert_eq!(error.as_ref().and_then(|error| error.code()).map(|code| code.code()), Some("25P04"), "{rest}: {error:?}");
        assert!(client.batch_execute("COMMIT").await.is_err());
    }
    assert!(observer.query("SELECT 1 FROM t", &[]).await?.is_empty());
    Ok(())
}

#[test]
fn statement_statistics_have_the_columns_of_the_release() -> Result<()> {
    let meridian = Meridian::start()?;
    let mut client = Client::connect(meridian.port, USER, DATABASE)?;
    let mut code = |sql: &str| client.simple(sql).map(|answer| answer.error.map(|error| error.sqlstate).unwrap_or_default());
    let (of_15, of_18) =
        ("SELECT blk_read_time FROM pg_stat_statements", "SELECT shared_blk_read_time, stats_since FROM public.pg_stat_statements");
    assert_eq!(code("SET postgresql_version = 18")? + &code("TABLE pg_stat_statements")?, "42P01");
    assert_eq!(code("CREATE EXTENSION pg_stat_statements")?, "");
    assert_eq!([code(of_15)?, code(of_18)?, code(&format!("CREATE VIEW kept AS {of_18}"))?], ["42703", "", ""]);
    assert_eq!([code("SET postgresql_version = 15")?, code(of_15)?, code(of_18)?], ["", "", "42703"]);
    assert_eq!(code("TABLE kept; SET postgresql_version = 18")?, "");
    assert_eq!(client.simple("SELECT bool_and(stats_since <= now()) FROM kept")?.rows, [[Some("t".to_owned())]]);
    Ok(())
}
