//! Plans for the first rows of a result read few rows, and end soon enough when the estimate was wrong.

use crate::client::{Client, Gateways, simulated};

async fn parcels() -> (Gateways, Client) {
    let gateways = Gateways::start(1).await;
    let mut client = gateways.client(0).await;
    client
        .all("create table shipment (id int primary key, city text); create table parcel (id int primary key, shipment int, grams int)")
        .await;
    client.all("insert into shipment select g, 'c' || g % 10 from generate_series(1, 4000) g").await;
    client.all("insert into parcel select g, 1 + g * 13 % 4000, g from generate_series(1, 20000) g").await;
    client.all("create index on parcel (shipment); analyze").await;
    (gateways, client)
}

/// The rows of the last statement, and the rows and index entries that all statements have read.
async fn read_by(client: &mut Client, sql: &str) -> (Vec<String>, u64) {
    let counts = "select (select sum(seq_tup_read) from pg_stat_user_tables) + (select sum(idx_tup_read) from pg_stat_user_indexes)";
    let before: u64 = client.run(counts).await.unwrap()[0][0].parse().unwrap();
    let rows = client.run(sql).await.expect(sql).concat();
    let after: u64 = client.run(counts).await.unwrap()[0][0].parse().unwrap();
    (rows, after - before)
}

#[test]
fn a_page_of_a_join_reads_few_rows() {
    simulated(async {
        let (_gateways, mut client) = parcels().await;
        for (query, expected) in [
            ("select p.id from parcel p join shipment s on s.id = p.shipment order by p.id limit 3 offset 40", ["41", "42", "43"]),
            ("select p.id from shipment s join parcel p on s.id = p.shipment where s.city <> 'c4' order by p.id limit 3", ["2", "3", "4"]),
            (
                "select id from parcel where shipment in (select id from shipment where city like 'c%') order by id desc limit 3",
                ["20000", "19999", "19998"],
            ),
            (
                "select id from shipment s where exists (select from parcel where shipment = s.id and grams > 0) order by id limit 3",
                ["1", "2", "3"],
            ),
            (
                "select id from shipment where id in (select shipment from parcel where grams <> 7 and shipment in \
                 (select id from shipment where city like '%%')) order by id limit 3",
                ["1", "2", "3"],
            ),
        ] {
            let (rows, read) = read_by(&mut client, query).await;
            assert!(rows == expected && (1..500).contains(&read), "{query}: {rows:?} after {read} rows");
        }
    });
}

#[test]
fn parameters_choose_the_plan_of_a_page() {
    simulated(async {
        let (_gateways, mut client) = parcels().await;
        let shipments = "select s.id from shipment s join shipment t on t.id = s.id + 1 where t.city like $1";
        client.all(&format!("prepare page as select id from parcel where shipment in ({shipments}) order by id limit $2 offset $3")).await;
        let (rows, read) = read_by(&mut client, "execute page('%%', 2, 10)").await;
        assert!(rows == ["11", "12"] && read < 1000, "{rows:?} after {read} rows");
        let (rows, read) = read_by(&mut client, "execute page('%%', 2, 19000)").await;
        assert!(rows.len() == 2 && read < 50_000, "{rows:?} after {read} rows");
    });
}

#[test]
fn a_cursor_is_planned_for_its_first_rows() {
    simulated(async {
        let (_gateways, mut client) = parcels().await;
        let declare = "declare c cursor for select p.id from parcel p join shipment s on s.id = p.shipment order by p.id";
        let (rows, read) =
            read_by(&mut client, &format!("begin; set local cursor_tuple_fraction = 0.001; {declare}; fetch 2 from c; commit")).await;
        assert!((1..3000).contains(&read), "{rows:?} after {read} rows");
    });
}

#[test]
fn a_wrong_estimate_costs_about_one_pass_over_both_tables() {
    simulated(async {
        let (_gateways, mut client) = parcels().await;
        let query = "select p.id from parcel p join shipment s on s.id = p.shipment where p.grams + s.id < 0 order by p.id limit 3";
        let (rows, read) = read_by(&mut client, query).await;
        assert!(rows.is_empty() && read < 36_000, "{read} rows");
    });
}
