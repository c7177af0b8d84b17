//! Trips between regions, counted and not timed: what the usual statements and the five transactions of TPC-C wait for, one after the other, by where the catalog and the rows
//! are led.
//!
//! The tables stand in `docs/evidence/cost.md`. `UPDATE_COST=1 scripts/test -j1 trips::` writes them there.

use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use crate::client::{Client, Gateways, simulated};
use meridian_sql::catalog::keys;
use meridian_storage::Span;
use meridian_txn::solo::NetworkFaults;
use tokio::time::Instant;

/// The client's gateway, and a node in another region.
const HERE: usize = 0;
const ELSEWHERE: usize = 1;

/// The longest round trip where time is checked, and what a statement may wait for besides: the clock's error, and the rounding of timers.
const DELAY_MS_MAX: u32 = 50;
const WAITS_MS_MAX: u64 = 10;

/// Where things are led: the catalog, the rows, and whether the catalog closes timestamps ahead of the present.
const PLACES: [(&str, usize, usize, bool); 5] = [
    ("all here", HERE, HERE, false),
    ("catalog elsewhere", ELSEWHERE, HERE, false),
    ("rows elsewhere", HERE, ELSEWHERE, false),
    ("both elsewhere", ELSEWHERE, ELSEWHERE, false),
    ("both, catalog closed ahead", ELSEWHERE, ELSEWHERE, true),
];

const SCHEMA: &str = "create table t (id int primary key, v int, w int); create index on t (w); \
    create table numbered (id bigint generated always as identity primary key, v int); \
    create table child (id int primary key, parent int references t); \
    create table warehouse (w_id int primary key, w_tax int, w_ytd int); \
    create table district (d_w_id int, d_id int, d_tax int, d_ytd int, d_next_o_id int, primary key (d_w_id, d_id)); \
    create table customer (c_w_id int, c_d_id int, c_id int, c_last text, c_first text, c_balance int, primary key (c_w_id, c_d_id, c_id)); \
    create index on customer (c_w_id, c_d_id, c_last, c_first); \
    create table history (h_w_id int, h_amount int); \
    create table orders (o_w_id int, o_d_id int, o_id int, o_c_id int, o_carrier_id int, primary key (o_w_id, o_d_id, o_id)); \
    create index on orders (o_w_id, o_d_id, o_c_id, o_id); \
    create table new_order (no_w_id int, no_d_id int, no_o_id int, primary key (no_w_id, no_d_id, no_o_id)); \
    create table order_line (ol_w_id int, ol_d_id int, ol_o_id int, ol_number int, ol_i_id int, ol_amount int, primary key (ol_w_id, ol_d_id, ol_o_id, ol_number)); \
    create table item (i_id int primary key, i_price int); \
    create table stock (s_w_id int, s_i_id int, s_quantity int, primary key (s_w_id, s_i_id)); \
    create table cut (id int primary key, v int); insert into cut select n, n from generate_series(1, 80) n; \
    insert into t select n, n, n from generate_series(1, 500) n; \
    insert into warehouse values (1, 1, 0); insert into district select 1, n, 1, 0, 100 from generate_series(1, 10) n; \
    insert into customer select 1, n % 10 + 1, n, 'BAR', 'A', 0 from generate_series(1, 100) n; \
    insert into orders select 1, n % 10 + 1, n, n, null from generate_series(1, 99) n; \
    insert into new_order select 1, n % 10 + 1, n from generate_series(1, 99) n; \
    insert into order_line select 1, n % 10 + 1, n, 1, n, 5 from generate_series(1, 99) n; \
    insert into item select n, n from generate_series(1, 100) n; insert into stock select 1, n, 50 from generate_series(1, 100) n";

/// Name and text. `{n}` is another number each time.
const STATEMENTS: [(&str, &str); 16] = [
    ("`SELECT` by key", "select v from t where id = 7"),
    ("`SELECT` by an index", "select v from t where w = 7"),
    ("`SELECT` of a join by key", "select * from child c join t on t.id = c.parent where c.id = 1"),
    ("`SELECT` of five keys, with a filter", "select v from t where id in (1, 3, 5, 7, 9) and w > 0"),
    ("`SELECT` of all rows in eight ranges", "select * from cut"),
    ("`sum` over eight ranges", "select sum(v) from cut"),
    ("`INSERT` of a row", "insert into t values ({n}, 1, 1)"),
    ("the same with a number of a sequence", "insert into numbered (v) values (1)"),
    ("the same with a foreign key", "insert into child values ({n}, 7)"),
    ("`INSERT … ON CONFLICT DO UPDATE`", "insert into t values (7, 1, 1) on conflict (id) do update set v = t.v + 1"),
    ("`UPDATE` by key", "update t set v = v + 1 where id = 8"),
    ("`DELETE` by key", "delete from t where id = {m}"),
    (
        "`BEGIN`, a read, two updates, `COMMIT`",
        "begin; select v from t where id = 9; update t set v = 1 where id = 9; update t set v = 1 where id = 10; commit",
    ),
    (
        "Payment",
        "begin; select c_id from customer where c_w_id = 1 and c_d_id = 2 and c_last = 'BAR' order by c_first; \
        update warehouse set w_ytd = w_ytd + 1 where w_id = 1 returning w_tax; update district set d_ytd = d_ytd + 1 where d_w_id = 1 and d_id = 2 returning d_tax; \
        update customer set c_balance = c_balance - 1 where c_w_id = 1 and c_d_id = 2 and c_id = 1 returning c_balance; insert into history values (1, 1); commit",
    ),
    (
        "Order-Status",
        "begin read only; select c_id from customer where c_w_id = 1 and c_d_id = 2 and c_last = 'BAR' order by c_first; \
        select c_balance from customer where c_w_id = 1 and c_d_id = 2 and c_id = 1; \
        select o_id from orders where o_w_id = 1 and o_d_id = 2 and o_c_id = 1 order by o_id desc limit 1; \
        select * from order_line where ol_w_id = 1 and ol_d_id = 2 and ol_o_id = 1; commit",
    ),
    (
        "Stock-Level",
        "begin read only; select d_next_o_id from district where d_w_id = 1 and d_id = 2; \
        select count(distinct s_i_id) from order_line join stock on s_w_id = 1 and s_i_id = ol_i_id \
        where ol_w_id = 1 and ol_d_id = 2 and ol_o_id >= 80 and ol_o_id < 100 and s_quantity < 60; commit",
    ),
];

/// How many of them, from the first on, are one statement.
const SINGLE_STATEMENTS: usize = 12;

fn numbered(text: &str, n: usize) -> String {
    text.replace("{n}", &n.to_string()).replace("{m}", &(n - 800).to_string())
}

/// New-Order with two lines.
fn new_order(n: usize) -> String {
    let line = |i: usize| {
        format!(
            "update stock set s_quantity = s_quantity - 1 where s_w_id = 1 and s_i_id = {i} returning s_quantity; insert into order_line values (1, 2, {n}, {i}, {i}, 5); "
        )
    };
    format!(
        "begin; select w_tax, c_balance from warehouse, customer where w_id = 1 and c_w_id = 1 and c_d_id = 2 and c_id = 1; \
         update district set d_next_o_id = d_next_o_id + 1 where d_w_id = 1 and d_id = 2 returning d_next_o_id; \
         select i_price from item where i_id = any(array[1, 2]); insert into orders values (1, 2, {n}, 1, null); insert into new_order values (1, 2, {n}); {}{}commit",
        line(1),
        line(2)
    )
}

/// The same transaction as a procedure.
const NEW_ORDER_PROCEDURE: &str = "create procedure order_two(n int) language plpgsql as $$ declare v int; begin \
    perform w_tax, c_balance from warehouse, customer where w_id = 1 and c_w_id = 1 and c_d_id = 2 and c_id = 1; \
    update district set d_next_o_id = d_next_o_id + 1 where d_w_id = 1 and d_id = 2 returning d_next_o_id into v; \
    perform i_price from item where i_id = any(array[1, 2]); insert into orders values (1, 2, n, 1, null); insert into new_order values (1, 2, n); \
    for i in 1..2 loop update stock set s_quantity = s_quantity - 1 where s_w_id = 1 and s_i_id = i returning s_quantity into v; \
    insert into order_line values (1, 2, n, i, i, 5); end loop; end $$";

/// Delivery in one district of ten.
fn delivery(n: usize) -> String {
    let district = n % 10 + 1;
    format!(
        "begin; select no_o_id from new_order where no_w_id = 1 and no_d_id = {district} order by no_o_id limit 1 for update; \
         delete from new_order where no_w_id = 1 and no_d_id = {district} and no_o_id = {n}; \
         update orders set o_carrier_id = 1 where o_w_id = 1 and o_d_id = {district} and o_id = {n} returning o_c_id; \
         update order_line set ol_amount = 1 where ol_w_id = 1 and ol_d_id = {district} and ol_o_id = {n} returning ol_amount; \
         update customer set c_balance = c_balance + 1 where c_w_id = 1 and c_d_id = {district} and c_id = {n}; commit"
    )
}

struct Counting {
    gateways: Gateways,
    client: Client,
    next: usize,
}

impl Counting {
    async fn start() -> Self {
        let gateways = Gateways::start(1).await;
        gateways.cluster.set_apply_delay(None);
        let mut client = gateways.client(0).await;
        client.all(SCHEMA).await;
        client.run(NEW_ORDER_PROCEDURE).await.expect("creates");
        // This node runs the calls that are forwarded to it.
        gateways.start_upkeep(ELSEWHERE);
        client.all("alter table cut split at values (10), (20), (30), (40), (50), (60), (70)").await;
        client.prepare("by_key", "select v from t where id = 7").await.expect("prepares");
        Counting { gateways, client, next: 1000 }
    }

    /// Moves the leases, and lets everybody hear of it.
    async fn lead(&mut self, catalog: usize, rows: usize, ahead: bool) {
        let Gateways { cluster, nodes, .. } = &self.gateways;
        cluster.set_ahead(ahead.then(|| Span::new(&b""[..], keys::catalog_end())));
        // The first range has the catalog.
        for (n, range) in cluster.ranges().into_iter().enumerate() {
            cluster.move_lease(range, nodes[if n == 0 { catalog } else { rows }].node()).await;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }

    /// What the second run of a script takes: the first one finds out where everything is.
    async fn count(&mut self, script: impl Fn(usize) -> String) -> u64 {
        let mut taken = 0;
        for _ in 0..2 {
            self.next += 1;
            let before = self.gateways.nodes[0].trips().1;
            self.client.all(&script(self.next)).await;
            taken = self.gateways.nodes[0].trips().1 - before;
            // What goes on behind the client's back is over, what was closed ahead has arrived, and rows have settled.
            tokio::time::sleep(Duration::from_secs(2)).await;
        }
        taken
    }

    /// The trips of one run, which must explain its time.
    async fn count_against_clock(&mut self, text: &str) -> u64 {
        self.next += 1;
        let (before, began) = (self.gateways.nodes[0].trips().1, Instant::now());
        self.client.all(&numbered(text, self.next)).await;
        let (trips, taken) = (self.gateways.nodes[0].trips().1 - before, began.elapsed());
        assert!(taken <= Duration::from_millis(trips * u64::from(DELAY_MS_MAX) + WAITS_MS_MAX), "{trips} trips took {taken:?}: {text}");
        trips
    }

    async fn count_prepared(&mut self) -> u64 {
        let mut taken = 0;
        for _ in 0..2 {
            let before = self.gateways.nodes[0].trips().1;
            self.client.execute("by_key").await.expect("runs");
            taken = self.gateways.nodes[0].trips().1 - before;
        }
        taken
    }

    /// The column of one place.
    async fn column(&mut self) -> Vec<(&'static str, u64)> {
        let mut column = vec![("the same, prepared", self.count_prepared().await)];
        for (name, text) in STATEMENTS {
            column.push((name, self.count(|n| numbered(text, n)).await));
        }
        column.push(("New-Order of two lines", self.count(new_order).await));
        column.push(("the same as a procedure", self.count(|n| format!("call order_two({n})")).await));
        column.push(("Delivery in one district", self.count(|n| delivery(n % 99 + 1)).await));
        column.swap(0, 1);
        column
    }
}

fn print(columns: &[Vec<(&'static str, u64)>]) -> String {
    let mut table = format!("| |{}\n|---|{}\n", PLACES.map(|(name, ..)| format!(" {name} |")).concat(), "---:|".repeat(PLACES.len()));
    for (row, (name, _)) in columns[0].iter().enumerate() {
        let cells: String = columns.iter().map(|column| format!(" {} |", column[row].1)).collect();
        let _ = writeln!(table, "| {name} |{cells}");
    }
    table
}

#[test]
fn statements_travel_as_often_as_the_manual_says() {
    simulated(async {
        let mut counting = Counting::start().await;
        let mut columns = vec![];
        for (_, catalog, rows, ahead) in PLACES {
            counting.lead(catalog, rows, ahead).await;
            columns.push(counting.column().await);
        }
        compare_with_manual("trips", &print(&columns));
    });
}

/// Default placement at a far gateway. Each statement runs once, and then ten times without a pause.
#[test]
fn reported_trips_explain_the_time_of_first_and_repeated_runs() {
    simulated(async {
        let mut counting = Counting::start().await;
        counting.lead(ELSEWHERE, ELSEWHERE, false).await;
        counting.gateways.cluster.set_network(NetworkFaults { delay_ms_max: DELAY_MS_MAX, ..NetworkFaults::default() });
        let mut table = "| | first run | the most of ten more |\n|---|---:|---:|\n".to_owned();
        for (name, text) in &STATEMENTS[..SINGLE_STATEMENTS] {
            tokio::time::sleep(Duration::from_secs(2)).await;
            let (first, mut most) = (counting.count_against_clock(text).await, 0);
            for _ in 0..10 {
                most = most.max(counting.count_against_clock(text).await);
            }
            let _ = writeln!(table, "| {name} | {first} | {most} |");
        }
        compare_with_manual("repeated trips", &table);
    });
}

/// Name and text of the writes of an application, and the schema that they need.
const WRITES_IN_A_BLOCK: [(&str, &str); 5] = [
    ("`INSERT` with a serial key, a unique column and two foreign keys", "insert into post (slug, t, item) values ({n}, 7, 7)"),
    ("the same with a serial column that is in no key", "insert into note (slug, t, item) values ({n}, 7, 7)"),
    ("`UPDATE` by key", "update post set views = views + 1 where id = 1"),
    ("the same with a new unique value and a new parent", "update post set slug = -{n}, t = {m} where id = 1"),
    ("`DELETE` by key", "delete from post where id = {m}"),
];
const POSTS: &str = "create table post (id serial primary key, slug int unique, t int references t, item int references item, views int); \
    create table note (slug int primary key, position serial, t int references t, item int references item, check (slug <> 0)); \
    insert into post (slug, t, item, views) select n, 1, 1, 0 from generate_series(1, 300) n";

#[test]
fn the_writes_of_a_block_travel_as_often_as_the_manual_says() {
    simulated(async {
        let mut counting = Counting::start().await;
        counting.client.all(POSTS).await;
        counting.lead(ELSEWHERE, ELSEWHERE, false).await;
        let mut table = "| in a block | the statement | its commit |\n|---|---:|---:|\n".to_owned();
        for (name, text) in WRITES_IN_A_BLOCK {
            let whole = counting.count(|n| format!("begin; {}; commit", numbered(text, n))).await;
            let statement = counting.count(|n| format!("begin; {}; rollback", numbered(text, n))).await;
            let _ = writeln!(table, "| {name} | {statement} | {} |", whole - statement);
        }
        compare_with_manual("trips in a block", &table);
    });
}

#[test]
fn an_insert_that_locks_beside_its_sequence_reports_errors_in_order() {
    simulated(async {
        let mut counting = Counting::start().await;
        counting.client.all(POSTS).await;
        counting.lead(ELSEWHERE, ELSEWHERE, false).await;
        let client = &mut counting.client;
        client.all("begin; insert into note (slug, t, item) values (1, 7, 7); commit").await;
        for (slug, code) in [("null", "23502"), ("0", "23514"), ("1", "23505"), ("2", "23503")] {
            let error = client.run(&format!("begin; insert into note (slug, t, item) values ({slug}, -1, 7)")).await.unwrap_err();
            assert_eq!(error.code.as_str(), code);
            client.all("rollback").await;
        }
        client.all("begin; insert into note (slug, t, item) values (2, 7, 7); commit").await;
        assert_eq!(client.run("select slug, position from note order by 1").await.unwrap(), [["1", "1"], ["2", "6"]]);
        client.all("alter table note add check (t <> 8)").await;
        client.all("begin isolation level repeatable read; table note").await;
        counting.gateways.client(ELSEWHERE).await.all("delete from note").await;
        let error = counting.client.run("insert into note (slug, t, item) values (1, 8, 7)").await.unwrap_err();
        assert_eq!(error.code.as_str(), "23514");
    });
}

fn compare_with_manual(name: &str, table: &str) {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/evidence/cost.md");
    let text = std::fs::read_to_string(&page).expect("docs/evidence/cost.md");
    let (begin, end) = (format!("<!-- {name} -->\n"), format!("<!-- end of {name} -->"));
    let (before, rest) = text.split_once(&begin).expect("where the table begins");
    let (kept, after) = rest.split_once(&end).expect("where it ends");
    if std::env::var_os("UPDATE_COST").is_some() {
        std::fs::write(&page, format!("{before}{begin}{table}{end}{after}")).expect("written");
    } else {
        assert_eq!(kept, table, "docs/evidence/cost.md says otherwise; UPDATE_COST=1 writes what is");
    }
}

/// Default placement: one node leads the catalog and the rows, and no range closes timestamps ahead.
#[test]
fn the_first_statement_of_a_session_takes_no_trip_for_the_catalog() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        gateways.client(0).await.all("create table t (id int primary key, v int); insert into t values (1, 1)").await;
        for gateway in 0..3 {
            let to_rows = u64::from(gateway != 0);
            for (statement, expected) in [("select 1", 0), ("select v from t where id = 1", to_rows)] {
                for extended in [false, true] {
                    let mut client = gateways.client(gateway).await;
                    tokio::time::sleep(Duration::from_secs(1)).await;
                    let before = gateways.nodes[gateway].trips().1;
                    if extended {
                        client.prepare("", statement).await.expect("prepares");
                        client.execute("").await.expect("runs");
                    } else {
                        client.all(statement).await;
                    }
                    assert_eq!(
                        gateways.nodes[gateway].trips().1 - before,
                        expected,
                        "{statement} at gateway {gateway}, extended: {extended}"
                    );
                }
            }
        }
    });
}
