//! Prepared statements share their syntax trees, lose them under memory pressure, and behave as before.

use meridian_clock::memory::{Budget, Charge};
use meridian_txn::Config;

use crate::client::{Gateways, simulated};

const BUDGET_BYTES: usize = 16 << 20;

/// A query whose tree is estimated at more than the part of the budget that statements always keep.
fn long_query(number: usize) -> String {
    format!("select {number} /* {} */", "x".repeat(6000))
}

#[test]
fn sessions_share_trees_until_the_last_one_closes_its_statement() {
    simulated(async {
        let gateways = Gateways::with_nodes(1, 1).await;
        let (mut first, mut second) = (gateways.client(0).await, gateways.client(0).await);
        first.prepare("a", &long_query(1)).await.unwrap();
        let bytes = gateways.database(0).prepared_statement_bytes();
        assert!(bytes > 0);
        second.prepare("b", &long_query(1)).await.unwrap();
        first.all("deallocate a").await;
        assert_eq!(gateways.database(0).prepared_statement_bytes(), bytes);
        drop(second);
        assert_eq!(gateways.database(0).prepared_statement_bytes(), 0);
    });
}

#[test]
fn an_evicted_statement_keeps_its_literals_and_result_type() {
    simulated(async {
        let memory = Budget::new(BUDGET_BYTES);
        let gateways = Gateways::with_config(1, 1, Config { memory: memory.clone(), ..Config::default() }).await;
        let (mut idle, mut other) = (gateways.client(0).await, gateways.client(0).await);
        idle.all("create table t (a int); insert into t values (7); prepare by_sql (int) as select a + $1 from t").await;
        idle.run("select 1; prepare among_others as select a from t").await.unwrap();
        idle.prepare("literal", "select extract(epoch from timestamptz '1970-01-01 01:00')::int -- a comment").await.unwrap();
        idle.prepare("all_columns", "table t").await.unwrap();
        idle.prepare("long", &long_query(1)).await.unwrap();

        let mut pressure = Charge::default();
        pressure.set(&memory, BUDGET_BYTES / 4 * 3 - 1);
        other.prepare("newest", "select 2").await.unwrap();
        other.all("deallocate newest; alter table t add b int").await;
        assert_eq!(gateways.database(0).prepared_statement_bytes(), 0);

        idle.all("set timezone = 'Asia/Tokyo'").await;
        assert_eq!(idle.run("select count(*) from pg_prepared_statements").await.unwrap(), [["5"]]);
        assert_eq!(idle.run("execute by_sql (1)").await.unwrap(), [["8"]]);
        assert_eq!(idle.run("execute among_others").await.unwrap(), [["7"]]);
        assert_eq!(idle.execute("literal").await.unwrap(), [["3600"]]);
        assert_eq!(idle.execute("long").await.unwrap(), [["1"]]);
        assert_eq!(idle.execute("all_columns").await.unwrap_err().message, "cached plan must not change result type");
    });
}
