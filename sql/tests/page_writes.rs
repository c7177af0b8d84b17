//! Large UPDATE and DELETE statements write whole pages, and mean the same as with row locks.
#![cfg(debug_assertions)]

use std::time::Duration;

use meridian_clock::controls::{Control, switch_off};

use crate::client::{Client, Gateways, simulated_with_low};
use crate::race_script::passes_with_low;

const LOW: &str = "PAGE_WRITE_ROWS,WRITTEN_PAGE_ROWS,BATCH_ROWS,PAGE_BYTES";
const ROWS: i64 = 200;

async fn start() -> (Gateways, Client) {
    let gateways = Gateways::start(1).await;
    let mut client = gateways.client(1).await;
    client.all("create table t (id int primary key, n int, code int unique, body text); create index on t (n)").await;
    client.all(&format!("insert into t select g, 0, g, 'x' from generate_series(1, {ROWS}) g")).await;
    (gateways, client)
}

async fn number(client: &mut Client, query: &str) -> i64 {
    client.run(query).await.unwrap()[0][0].parse().unwrap()
}

async fn assert_indexes_are_whole(client: &mut Client) {
    assert_eq!(number(client, "select count(*) from meridian_check('t')").await, 0);
}

/// The sum after `statement` has added 1 to all rows at READ COMMITTED, and another session 100 to the last rows meanwhile.
async fn sum_after_race(statement: &str) -> i64 {
    let (gateways, mut client) = start().await;
    let (mut blocker, mut other) = (gateways.client(0).await, gateways.client(2).await);
    blocker.all("begin; select from t where id = 10 for update").await;
    let meanwhile = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        other.all("update t set n = n + 100 where id = 150").await;
        tokio::time::sleep(Duration::from_millis(500)).await;
        blocker.all("commit").await;
    };
    let block = format!("begin isolation level read committed; {statement}; commit");
    tokio::join!(client.all(&block), meanwhile);
    number(&mut client, "select sum(n) from t where body = 'x'").await
}

#[test]
fn a_page_with_a_newer_row_is_locked_row_by_row() {
    for statement in ["update t set n = n + 1", "update t set n = n + 1, code = -code where body = 'x'"] {
        simulated_with_low(LOW, async move {
            assert_eq!(sum_after_race(statement).await, ROWS + 100);
            // This also shows that the statement writes pages. The switch ends with the thread.
            std::mem::forget(switch_off(&[Control::PageUnchanged]));
            assert_eq!(sum_after_race(statement).await, ROWS);
        });
    }
}

#[test]
fn a_failed_statement_leaves_nothing_behind_its_savepoint() {
    simulated_with_low(LOW, async {
        let (_gateways, mut client) = start().await;
        client.all("begin; delete from t where id <= 50; savepoint s").await;
        for (failing, code) in [("update t set n = 1 / (id - 170)", "22012"), ("update t set n = 5, code = least(code, 170)", "23505")] {
            assert_eq!(client.run(failing).await.unwrap_err().code.as_str(), code);
            client.all("rollback to s").await;
        }
        client.all("update t set n = n + 1; commit").await;
        assert_eq!(number(&mut client, "select sum(n) from t").await, ROWS - 50);
        assert_indexes_are_whole(&mut client).await;
    });
}

#[test]
fn pages_count_as_scanned_and_changed_rows() {
    simulated_with_low(LOW, async {
        let (_gateways, mut client) = start().await;
        let plan = client.run("explain (analyze, costs off, timing off) delete from t where id % 2 = 0").await.unwrap().concat();
        assert!(plan.iter().any(|line| line.contains("Scan") && line.contains(&format!("rows={}", ROWS / 2))), "{plan:?}");
        assert_eq!(number(&mut client, "select count(*) from t where n = 0").await, ROWS / 2);
        assert_indexes_are_whole(&mut client).await;
    });
}

#[test]
fn a_page_that_changes_a_unique_key_blocks_key_share() {
    for (assignment, outcome) in [("code = -code", "55P03"), ("n = 1", "190")] {
        let script = format!(
            "S: create table t (id int primary key, n int, code int unique); insert into t select g, 0, g from generate_series(1, {ROWS}) g
            A: begin; update t set {assignment}
            B: select code from t where id = 190 for key share nowait => {outcome}"
        );
        passes_with_low(LOW, &script);
    }
}
