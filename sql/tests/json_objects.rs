//! JSON objects that are built from columns equal those that are built row by row.

use crate::client::{Gateways, simulated_with_low};

#[test]
fn objects_from_columns_equal_objects_from_rows() {
    simulated_with_low("COLUMN_SCAN_ROWS", async {
        let gateways = Gateways::with_nodes(1, 1).await;
        let mut client = gateways.client(0).await;
        client
            .run(
                r#"create type mood as enum ('sad', 'ok'); create domain label as varchar(20); create type pair as (x int, y text);
                create table t (id int primary key, gone int, "a ""b" text, c char(4), l label, m mood, p pair, n numeric, f float8,
                    at timestamptz, j json, jb jsonb, tags int[], b bytea);
                alter table t drop gone;
                insert into t select i, nullif(chr(9) || i % 5, chr(9) || 1), 'c', 'l"' || i, 'ok', row(i, 'y')::pair, i / 8.0, 1e20 / i,
                    to_timestamp(i), '{"z": 1,  "a": 2}', jsonb_build_array(i, null), array[i, null], 'ab' from generate_series(1, 40) i;
                analyze t; set timezone = 'Asia/Kolkata'"#,
            )
            .await
            .unwrap();
        let pairs = r#"'id', id, 'k"', c, 'a', p, 'jb', jb, 'j', j, 'at', at, 'none', null, 'text', 'x'"#;
        let objects =
            ["to_jsonb(r)", "to_json(r)", "row_to_json(r)", "jsonb_build_object('a', id, 'a', n)", "json_build_object('a', id, 'a', n)"];
        let built = [format!("jsonb_build_object({pairs})"), format!("json_build_object({pairs})")];
        for object in objects.into_iter().chain(built.iter().map(String::as_str)) {
            for source in ["t r", "(select *, 'u' as id2, 1 as x, 2 as x from t) r", "(select *, n::numeric(9, 2) as m2 from t) r"] {
                let from_columns = format!("select array_agg({object} order by id) from {source}");
                // A volatile condition keeps the expression row by row.
                let from_rows = format!("select array_agg(case when random() < 2 then {object} end order by id) from {source}");
                assert_eq!(client.run(&from_columns).await.unwrap(), client.run(&from_rows).await.unwrap(), "{from_columns}");
            }
        }
    });
}

#[test]
fn an_object_or_aggregate_above_the_deepest_value_is_refused() {
    simulated_with_low("COLUMN_SCAN_ROWS", async {
        let gateways = Gateways::with_nodes(1, 1).await;
        let mut client = gateways.client(0).await;
        let depth = "case when i = 20 then 10000 else 1 end";
        client.all(&format!("create table t as select i, (repeat('[', {depth}) || repeat(']', {depth}))::jsonb j from generate_series(1, 20) i; analyze t")).await;
        for query in
            ["select count(to_jsonb(t)) from t", "select jsonb_agg(j) is null from t", "select jsonb_object_agg(i, j) is null from t"]
        {
            assert_eq!(client.run(query).await.unwrap_err().code.as_str(), "54001", "{query}");
        }
    });
}
