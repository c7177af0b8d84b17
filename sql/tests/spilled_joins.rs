//! Joins and groups give the same rows with any amount of memory.

use crate::client::{Gateways, simulated};

#[test]
fn a_key_with_more_rows_than_work_mem_is_joined_in_blocks() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all("set enable_nestloop = off; set enable_mergejoin = off").await;
        // Key 1 has 5,000 right rows. The left rows of that key have partners in the first block, the last one, or none.
        let right =
            "(select case when g <= 5000 then 1 else g end::TYPE k, g, repeat('x', 100) || g pad from generate_series(1, 5100) g) r";
        let left = "(select case when g <= 6 then 1 else g end::TYPE k, (array[1, 2500, 5000, 0, 1, 0])[g] wanted from generate_series(1, 9000) g) l";
        let on = "l.k = r.k and (l.wanted - r.g = 0 and length(pad) > 0 or l.wanted is null)";
        let pairs = ["join", "left join", "full join"]
            .map(|join| format!("select count(*), count(r.g), sum(r.g), max(pad) from {left} {join} {right} on {on}"));
        let filters = ["exists", "not exists"]
            .map(|test| format!("select count(*), sum(wanted) from {left} where {test} (select from {right} where {on})"));
        for query in pairs.iter().chain(&filters).flat_map(|query| ["int", "numeric"].map(|ty| query.replace("TYPE", ty))) {
            client.all("set work_mem = '64MB'").await;
            let expected = client.run(&query).await.unwrap();
            client.all("set work_mem = '64kB'").await;
            assert_eq!(client.run(&query).await.unwrap(), expected, "{query}");
        }
    });
}

#[test]
fn a_grouped_subquery_needs_no_memory_beside_a_join() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all("set work_mem = '64kB'; set enable_nestloop = off; set enable_mergejoin = off").await;
        let grouped = "(select g % 20000 k, count(*) n from generate_series(1, 40000) g group by 1)";
        let query = format!("select count(*), sum(a.n + b.n) from {grouped} a join {grouped} b using (k)");
        assert_eq!(client.run(&query).await.unwrap(), [["20000", "80000"]]);
    });
}
