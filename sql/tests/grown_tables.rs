//! A gateway plans again when a table has grown far beyond its statistics, before any ANALYZE.

use crate::client::{Client, Gateways, simulated};

async fn plan(client: &mut Client, query: &str) -> String {
    client.run(&format!("explain {query}")).await.expect(query).concat().join("\n")
}

async fn empty_table() -> (Gateways, Client) {
    let gateways = Gateways::start(1).await;
    let mut client = gateways.client(0).await;
    client.all("create table job (id int primary key, owner int, body text); create index on job (owner); analyze job").await;
    (gateways, client)
}

const FILL: &str = "insert into job select g, g, 'x' from generate_series(1, 5000) g";
const BY_OWNER: &str = "select body from job where owner = 7";

#[test]
fn a_prepared_statement_stops_scanning_a_table_that_was_empty() {
    simulated(async {
        let (_gateways, mut client) = empty_table().await;
        client.prepare("by_owner", BY_OWNER).await.unwrap();
        assert!(client.execute("by_owner").await.unwrap().is_empty());
        assert!(!plan(&mut client, BY_OWNER).await.contains("job_owner_idx"));
        client.all(FILL).await;
        // The estimate survives a change of the catalog.
        client.all("create table other (id int primary key)").await;
        assert_eq!(client.execute("by_owner").await.unwrap(), [["x"]]);
        let counts = "select seq_tup_read, idx_scan, (select reltuples from pg_class where oid = relid) from pg_stat_user_tables where relname = 'job'";
        assert_eq!(client.run(counts).await.unwrap(), [["0", "1", "0"]]);
    });
}

#[test]
fn rows_that_were_deleted_or_rolled_back_are_no_growth() {
    simulated(async {
        let (_gateways, mut client) = empty_table().await;
        client.all(&format!("begin; {FILL}; rollback; begin; {FILL}; delete from job; commit")).await;
        assert!(plan(&mut client, "select * from job").await.contains("rows=1 "));
    });
}

#[test]
fn analyze_replaces_the_estimate() {
    simulated(async {
        let (_gateways, mut client) = empty_table().await;
        client.all(FILL).await;
        assert!(plan(&mut client, "select * from job").await.contains("rows=5000 "));
        client.all("delete from job where id > 20; analyze job").await;
        assert!(plan(&mut client, "select * from job").await.contains("rows=20 "));
    });
}
