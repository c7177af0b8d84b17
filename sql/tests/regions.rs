//! A database in three regions: what SQL says there, and how often it travels.
//!
//! `regions/*.txt` begin a statement with the region of its gateway; what it answers follows. Of one with `trips` in front only that number is told, once everything is known that can be
//! remembered. `place` does what leaseholders do of their own accord: ranges are split where wishes differ, and led where it is wished. `UPDATE_REGIONS=1 cargo test -p meridian-sql --test
//! regions` writes what is answered.

use std::path::Path;
use std::time::Duration;

use crate::client::{Client, Gateways, simulated};
use meridian_sql::catalog::{keys, large_values};
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};
use meridian_txn::api::span_config::{LocalReads, SpanConfig, span_config_key, span_config_rows};
use meridian_txn::api::{Columns, Scan, TxnOptions};
use meridian_txn::solo::REGIONS;

/// How often a statement runs whose trips are counted: the last time counts.
const RUNS: usize = 4;

/// What is wished, by where it begins.
pub async fn wishes(gateways: &Gateways) -> Vec<(Vec<u8>, SpanConfig)> {
    let before = span_config_key(&[]).len();
    let mut txn = gateways.nodes[0].begin(TxnOptions::default());
    let (span, direction, columns) = (span_config_rows(), Direction::Forward, Columns::All);
    let page = txn.scan(Scan { span, direction, columns, limit_rows: 0, limit_bytes: 1 << 20, program: None, lock: None }).await;
    txn.rollback().await;
    let rows = page.expect("wishes are read").rows;
    rows.iter().map(|(key, wishes)| (key[before..].to_vec(), SpanConfig::from_stored(wishes).expect("wishes"))).collect()
}

pub async fn place(gateways: &Gateways) {
    let (wishes, kv) = (wishes(gateways).await, &gateways.nodes[0]);
    for (start, wished) in &wishes {
        for border in [start, &wished.end] {
            kv.split_at(Key::from(border.clone())).await.expect("splits");
        }
    }
    for range in kv.ranges(Span::all()).await.expect("ranges") {
        let start = &range.descriptor.span.start[..];
        let wished = wishes.iter().find(|(from, wished)| &from[..] <= start && start < &wished.end[..]);
        let home = wished.and_then(|(_, wished)| wished.leases.first()?.first()).map_or(REGIONS[0], |constraint| &constraint.value);
        let node = REGIONS.iter().position(|region| *region == home).expect("a region with a node");
        gateways.cluster.move_lease(range.descriptor.id, gateways.nodes[node].node()).await;
    }
    // The first range has the catalog, and what is before it.
    let start = |start: &[u8]| if start == keys::table_prefix(keys::CATALOG_STORAGE) { vec![] } else { start.to_vec() };
    let ahead = wishes.iter().filter(|(_, wished)| wished.closed_ahead);
    gateways.cluster.set_ahead(ahead.map(|(from, wished)| Span::new(start(from), wished.end.clone())));
    tokio::time::sleep(Duration::from_secs(1)).await;
}

async fn answer(client: &mut Client, statement: &str) -> String {
    match client.run(statement).await {
        Ok(rows) => rows.iter().map(|row| format!("    {}\n", row.join(" | "))).collect(),
        Err(error) => {
            let fields = error.more.unwrap_or_default();
            let detail = fields.detail.map(|detail| format!("    DETAIL: {detail}\n")).unwrap_or_default();
            let hint = fields.hint.map(|hint| format!("    HINT: {hint}\n")).unwrap_or_default();
            format!("    {}: {}\n{detail}{hint}", error.code.as_str(), error.message)
        }
    }
}

async fn trips(gateways: &Gateways, gateway: usize, client: &mut Client, statement: &str) -> String {
    let mut taken = 0;
    for _ in 0..RUNS {
        let before = gateways.nodes[gateway].trips().1;
        if let Err(error) = client.run(statement).await {
            return format!("    {}\n", error.message);
        }
        taken = gateways.nodes[gateway].trips().1 - before;
        // What goes on behind the client's back is over.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    format!("    {taken}\n")
}

/// The script with what is answered.
async fn played(script: &str) -> String {
    let gateways = Gateways::start(7).await;
    gateways.cluster.set_apply_delay(None);
    let mut clients = vec![];
    for gateway in 0..REGIONS.len() {
        clients.push(gateways.client(gateway).await);
    }
    let mut out = String::new();
    for line in script.lines().filter(|line| !line.starts_with("    ")) {
        out.push_str(line);
        out.push('\n');
        if line == "place" {
            place(&gateways).await;
        }
        let Some((at, statement)) = line.split_once("> ") else { continue };
        let region = at.trim_start_matches("trips ");
        let gateway = REGIONS.iter().position(|name| name.starts_with(region)).expect("a region");
        let said = match at.starts_with("trips ") {
            true => trips(&gateways, gateway, &mut clients[gateway], statement).await,
            false => answer(&mut clients[gateway], statement).await,
        };
        out.push_str(&said);
    }
    out
}

fn play(name: &'static str) {
    simulated(async move {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/regions").join(name);
        let script = std::fs::read_to_string(&path).expect("a script");
        let out = played(&script).await;
        if std::env::var_os("UPDATE_REGIONS").is_some() {
            std::fs::write(&path, out).expect("written");
        } else {
            assert_eq!(script, out, "UPDATE_REGIONS=1 writes what is");
        }
    });
}

#[test]
fn a_shop_in_three_regions() {
    play("shop.txt");
}

#[test]
fn regions_come_and_go() {
    play("database.txt");
}

#[test]
fn the_setting_local_reads() {
    play("local_reads.txt");
}

#[test]
fn local_reads_reach_the_spans_of_all_tables_and_of_nothing_else() {
    simulated(async {
        let (gateways, [mut us, mut eu, _]) = three(1, 3).await;
        us.all("create table before (id serial primary key, v text) locality regional by row").await;
        for (name, mode) in [("on", LocalReads::On), ("regional", LocalReads::Regional), ("off", LocalReads::Off)] {
            us.all(&format!("alter database defaultdb set local_reads = {name}; create table after_{name} (id int primary key)")).await;
            us.all(&format!("alter table after_{name} configure zone using range_max_bytes = 67108864")).await;
            for (start, config) in wishes(&gateways).await {
                let is_of_table = start >= keys::table_prefix(keys::SEQUENCE_STORAGE + 1);
                assert_eq!(config.local_reads, if is_of_table { mode } else { LocalReads::Off }, "{start:02x?}");
            }
            let plan = eu.run(&format!("explain select * from after_{name}")).await.expect("a plan").concat().join("\n");
            assert_eq!(plan.contains(&format!("read after_{name} in us-east")), mode == LocalReads::Off, "{plan}");
        }
    });
}

#[test]
fn colocated_tables() {
    play("colocation.txt");
}

#[test]
fn zones() {
    play("zones.txt");
}

#[test]
fn rows_follow_their_parent() {
    play("region_keys.txt");
}

#[test]
fn regional_sequences() {
    play("sequences.txt");
}

#[test]
fn one_round_for_each_statement() {
    play("rounds.txt");
}

const LEVELS: [&str; 3] = ["serializable", "repeatable read", "read committed"];

/// Gateways in three regions of one database, the first three of them with replicas, and a client of each of those.
async fn three(seed: u64, nodes: usize) -> (Gateways, [Client; 3]) {
    with_regions(Gateways::with_nodes(seed, nodes).await).await
}

async fn with_regions(gateways: Gateways) -> (Gateways, [Client; 3]) {
    let mut clients = [gateways.client(0).await, gateways.client(1).await, gateways.client(2).await];
    clients[0].all("alter database defaultdb primary region \"us-east\"; alter database defaultdb add region \"eu-west\"").await;
    clients[0].all("alter database defaultdb add region \"ap-south\"").await;
    (gateways, clients)
}

/// The statements in the examples of a page.
fn examples(page: &str) -> Vec<String> {
    let (mut inside, mut text) = (false, String::new());
    for line in page.lines().map(str::trim_start) {
        match line.strip_prefix("```") {
            Some(language) => inside = language == "sql",
            None if inside => text = text + line.split(" -- ").next().unwrap_or_default() + "\n",
            None => {}
        }
    }
    text.split(';').map(str::trim).filter(|statement| !statement.is_empty()).map(str::to_owned).collect()
}

/// What the page's examples take for granted.
const BEFORE_EXAMPLES: &str = "create role reports; create role dashboard; create table purchase_log (id int, bought date) partition by range (bought); \
    create table purchase_2020 partition of purchase_log for values from ('2020-01-01') to ('2021-01-01')";

/// Rows of the page's table of trips, by how they begin, and what such a statement is.
const FROM_EUROPE: [(&str, &str); 6] = [
    ("`SELECT … FROM purchase WHERE customer = …`", "select * from purchase where customer = '00000000-0000-0000-0000-000000000002'"),
    ("`SELECT … FROM customer WHERE id = …`, a European", "select email from customer where id = '00000000-0000-0000-0000-000000000002'"),
    ("the same, an American or no row", "select email from customer where id = '00000000-0000-0000-0000-000000000001'"),
    ("`INSERT INTO purchase …`", "insert into purchase (customer, sku) values ('00000000-0000-0000-0000-000000000002', 'tea')"),
    ("`INSERT INTO customer (email) …`", "insert into customer (email) values (clock_timestamp()::text)"),
    ("`SELECT email FROM customer`", "select email from customer"),
];

/// The manual's page on regions: its statements run, and travel as often as it says.
#[test]
fn the_page_on_regions_is_right() {
    simulated(async {
        let page =
            std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/sql/regions.md")).expect("docs/sql/regions.md");
        let gateways = Gateways::start(14).await;
        gateways.cluster.set_apply_delay(None);
        let statements = examples(&page);
        let (first, others) = statements.split_first().expect("examples");
        gateways.client(0).await.all(first).await;
        let [mut us, mut eu] = [gateways.client_of(0, "shop").await, gateways.client_of(1, "shop").await];
        us.all(BEFORE_EXAMPLES).await;
        for statement in others {
            us.run(statement).await.unwrap_or_else(|error| panic!("{statement}: {}", error.message));
        }
        us.all("insert into product values ('tea', 'Tea', 3); insert into customer values ('00000000-0000-0000-0000-000000000001', 'ann@example.com')").await;
        eu.all("insert into customer values ('00000000-0000-0000-0000-000000000002', 'bea@example.com')").await;
        place(&gateways).await;
        for (level, (row, statement)) in
            ["serializable", "read committed"].into_iter().flat_map(|level| FROM_EUROPE.map(|row| (level, row)))
        {
            eu.all(&format!("set default_transaction_isolation = '{level}'")).await;
            let line = page.lines().find_map(|line| line.strip_prefix("| ")?.strip_prefix(row)?.split(" | ").nth(1));
            let told: String = line.unwrap_or_else(|| panic!("no row of {row}")).chars().take_while(char::is_ascii_digit).collect();
            assert_eq!(trips(&gateways, 1, &mut eu, statement).await.trim(), told, "{level}: {row}");
            let plan = answer(&mut eu, &format!("explain {statement}")).await;
            let expected = if row.contains("American") {
                "0: more if a row of customer is not in eu-west".into()
            } else {
                format!("Region Trips: {told}")
            };
            assert!(plan.contains(&expected), "{row}: {plan}");
        }
    });
}

/// A gateway of a region whose replicas are on another node: nothing at home travels between regions.
#[test]
fn neighbours_answer_where_a_gateway_has_no_replica() {
    simulated(async {
        let (gateways, [mut us, ..]) = three(13, 6).await;
        us.all("create table product (sku int primary key, name text) locality global; insert into product values (1, 'tea')").await;
        us.all("create table stock (id int primary key, sku int references product, pieces int) locality regional by table in \"eu-west\"")
            .await;
        us.all("insert into stock values (1, 1, 5)").await;
        gateways.cluster.set_apply_delay(None);
        place(&gateways).await;
        // The fifth node is in the region of the second.
        let mut eu = gateways.client(4).await;
        for statement in [
            "select name from product where sku = 1",
            "select pieces from stock where id = 1",
            "update stock set pieces = pieces + 1 where id = 1",
            "insert into stock select max(id) + 1, 1, 1 from stock",
        ] {
            assert_eq!(trips(&gateways, 4, &mut eu, statement).await.trim(), "0", "{statement}");
        }
    });
}

/// Two regions write the same key at the same time: one row comes of it, at every level.
#[test]
fn a_key_is_given_once() {
    simulated(async {
        let (gateways, [mut a, mut b, mut c]) = three(11, 3).await;
        a.all("create table t (id int primary key, n int unique, by text) locality regional by row").await;
        place(&gateways).await;
        for (round, level) in LEVELS.iter().cycle().take(30).enumerate() {
            for client in [&mut a, &mut b] {
                client.all(&format!("set default_transaction_isolation = '{level}'")).await;
            }
            // By the primary key, by another one, and with a row that is there in a third region and moves.
            let (first, second) = match round / LEVELS.len() % 3 {
                0 => (format!("insert into t values ({round}, null, 'a')"), format!("insert into t values ({round}, null, 'b')")),
                1 => (format!("insert into t values ({round}, {round}, 'a')"), format!("insert into t values (-{round}, {round}, 'b')")),
                _ => {
                    c.all(&format!("insert into t values ({round}, {round}, 'c')")).await;
                    let moves = format!("update t set crdb_region = 'us-east', n = -{round} where id = {round}");
                    (moves, format!("insert into t values (-{round}, -{round}, 'b')"))
                }
            };
            let (one, other) = tokio::join!(a.run(&first), b.run(&second));
            let refused = [&one, &other].into_iter().filter_map(|outcome| outcome.as_ref().err()).map(|error| error.code.as_str());
            let refused: Vec<&str> = refused.collect();
            assert!(refused.len() <= 1 || refused.iter().all(|code| *code == "40001"), "{level}: {first}; {second}: {refused:?}");
            assert!(refused.iter().all(|code| ["23505", "40001"].contains(code)), "{level}: {refused:?}");
            for key in ["id", "n"] {
                let twice = c.run(&format!("select {key} from t where {key} is not null group by {key} having count(*) > 1")).await;
                assert_eq!(twice.expect("runs"), Vec::<Vec<String>>::new(), "{level}: {first}; {second}");
            }
        }
    });
}

/// Sessions in all regions lock one key, whose row is absent or moves between the regions.
#[test]
fn locks_on_one_key_do_not_deadlock() {
    simulated(async {
        let (gateways, [mut a, mut b, mut c]) = three(13, 3).await;
        a.all("create table t (id int primary key, n int) locality regional by row; insert into t values (1, 0)").await;
        place(&gateways).await;
        for round in 0..12 {
            let block = |at: usize| {
                let statement = match round % 2 {
                    0 => "select * from t where id = 2 for update".to_owned(),
                    _ => format!("update t set n = n + 1, crdb_region = '{}' where id = 1", REGIONS[(at + round / 2) % 3]),
                };
                format!("begin isolation level read committed; select 1; {statement}; select pg_sleep(0.1); commit")
            };
            let blocks = [block(0), block(1), block(2)];
            tokio::join!(a.all(&blocks[0]), b.all(&blocks[1]), c.all(&blocks[2]));
        }
        assert_eq!(a.run("select n from t").await.expect("runs"), [["18"]]);
    });
}

/// A transaction that deletes a `GLOBAL` parent and one that refers to it cannot both commit.
#[test]
fn no_child_loses_its_parent() {
    simulated(async {
        let (gateways, [mut a, mut b, mut c]) = three(12, 3).await;
        a.all("create table parent (id int primary key) locality global; insert into parent select * from generate_series(1, 40)").await;
        a.all("create table child (id int primary key, parent int references parent) locality regional by row").await;
        place(&gateways).await;
        let mut left = 0;
        for n in 1..=40 {
            let level = LEVELS[n % LEVELS.len()];
            b.all(&format!("set default_transaction_isolation = '{level}'")).await;
            let (delete, insert) = (format!("delete from parent where id = {n}"), format!("insert into child values ({n}, {n})"));
            let (deleted, inserted) = tokio::join!(a.run(&delete), b.run(&insert));
            let orphans = c.run("select c.id from child c left join parent p on p.id = c.parent where p.id is null").await.expect("runs");
            assert!(orphans.is_empty(), "{level}: child {orphans:?} has lost its parent: {deleted:?} {inserted:?}");
            left += usize::from(inserted.is_ok());
        }
        assert!(left > 0, "no child was ever written");
    });
}

/// Also in a table from before cluster version 9, whose stored placement says nothing of chunks.
#[test]
fn large_values_are_placed_with_their_rows() {
    simulated(async {
        let gateways = Gateways::start(7).await;
        let mut client = gateways.client(0).await;
        client.all("alter database defaultdb set primary region \"us-east\"; alter database defaultdb add region \"eu-west\"").await;
        client.all("create table t (id int primary key, doc text) locality regional by row").await;
        let storage = client.run("select 't'::regclass::oid").await.unwrap()[0][0].parse().unwrap();
        let stored = wishes(&gateways).await;
        let home = |index: u32| {
            let start = keys::partition_prefix(storage, index, 2);
            stored.iter().find(|(from, _)| *from == start).map(|(_, wished)| wished.leases[0][0].value.clone())
        };
        assert_eq!([home(1), home(large_values::INDEX)], [Some("eu-west".to_owned()), Some("eu-west".to_owned())]);

        let mut txn = gateways.nodes[0].begin(TxnOptions::default());
        let of_chunks = stored.iter().filter(|(start, _)| start.starts_with(&keys::index_prefix(storage, large_values::INDEX)));
        of_chunks.for_each(|(start, _)| txn.delete(span_config_key(start)).unwrap());
        txn.commit().await.unwrap();
        assert!(wishes(&gateways).await != stored);
        gateways.start_upkeep(0);
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert!(wishes(&gateways).await == stored);
    });
}

#[test]
fn default_zone() {
    play("default_zone.txt");
}

/// Also those from before cluster version 10, whose voters all lie in the primary region.
#[test]
fn global_tables_have_voters_in_all_regions() {
    simulated(async {
        let gateways = Gateways::start(7).await;
        let mut client = gateways.client(0).await;
        client.all(&format!("alter database defaultdb set primary region \"{}\"", REGIONS[0])).await;
        client.all(&format!("alter database defaultdb add region \"{}\"", REGIONS[1])).await;
        client.all("create table t (id int primary key) locality global").await;
        let (start, at_home) = wishes(&gateways).await.pop().unwrap();
        client.all(&format!("alter database defaultdb add region \"{}\"", REGIONS[2])).await;
        let stored = wishes(&gateways).await;
        let voters = |config: &SpanConfig| (config.voters, config.voters_placed[0].replicas);
        assert_eq!((voters(&at_home), voters(&stored.last().unwrap().1)), ((3, 0), (5, 2)));

        let mut txn = gateways.nodes[0].begin(TxnOptions::default());
        txn.put(span_config_key(&start), at_home.to_stored(), meridian_txn::api::Expect::AsRead).unwrap();
        txn.commit().await.unwrap();
        gateways.start_upkeep(0);
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert!(wishes(&gateways).await == stored);
    });
}

/// The name of an index on a new table is not locked.
#[test]
fn the_commit_finds_that_the_name_of_its_index_is_taken() {
    simulated(async {
        let (_gateways, [mut a, mut b, _]) = three(15, 3).await;
        a.all("begin isolation level read committed; create table fresh (n int); create index taken on fresh (n)").await;
        b.all("create table taken ()").await;
        a.all("insert into fresh values (1)").await;
        assert_eq!(a.run("commit").await.unwrap_err().code.as_str(), "40001");
        assert_eq!(a.run("select relkind from pg_class where relname in ('taken', 'fresh')").await.unwrap(), [["r"]]);
    });
}

/// The statement's snapshot has the parent at home, which lets it skip the other regions.
#[test]
fn a_writer_finds_the_row_whose_parent_has_moved_while_it_waited() {
    simulated(async {
        let (_gateways, [mut a, mut b, _]) = three(16, 3).await;
        a.all("create table p (id int primary key) locality regional by row; insert into p values (1)").await;
        a.all("create table c (id int primary key, p int references p, n int, unique (p, n)) with (region_from = c_p_fkey) locality regional by row").await;
        a.all("insert into c values (1, 1, 1); set default_transaction_isolation = 'read committed'").await;
        for statement in [
            "update c set n = 1 where p = 1 and id = 1 returning id",
            "update c set n = 1 where p = 1 and id in (1, 2) returning id",
            "update c set n = 1 where p = 1 and n = 1 returning id",
            "update c set n = 1 where p = 1 returning id",
            "update c set n = 1 from p where p.id = 1 and c.p = p.id and c.id = 1 returning c.id",
            "select c.id from p join c on c.p = p.id where p.id = 1 for update of c",
        ] {
            b.all("update p set crdb_region = 'us-east'").await;
            b.all("begin; update p set crdb_region = 'ap-south'").await;
            let (rows, ()) = tokio::join!(a.run(statement), b.all("select pg_sleep(1); commit"));
            assert_eq!(rows.unwrap(), [["1"]], "{statement}");
        }
    });
}

/// Two regions insert one key, and the first loses all its locks, or those in other regions. Returns the number of commits of each race.
async fn winners_after_lost_locks() -> Vec<usize> {
    let (gateways, [mut a, mut b, _]) = three(17, 3).await;
    a.all("create table t (id int primary key) locality regional by row").await;
    place(&gateways).await;
    let (home, mut winners) = (gateways.nodes[0].node(), Vec::new());
    let races = [(false, [0, 1]), (false, [1, 0]), (true, [0, 1]), (true, [1, 0])];
    for (id, (level, (loses_all, delays))) in LEVELS.into_iter().flat_map(|level| races.map(|race| (level, race))).enumerate() {
        b.all(&format!("begin isolation level {level}; select 1")).await;
        a.all(&format!("begin isolation level read committed; insert into t values ({id}); select 1")).await;
        for range in gateways.nodes[0].ranges(Span::all()).await.unwrap() {
            if !range.descriptor.span.start.is_empty() && (loses_all || range.leaseholder != Some(home)) {
                gateways.cluster.lose_lease(range.descriptor.id, range.leaseholder.unwrap(), Duration::ZERO);
            }
        }
        let commits = async |client: &mut Client, delay: u64, sql: &str| {
            tokio::time::sleep(Duration::from_secs(delay)).await;
            usize::from(client.run(sql).await.is_ok())
        };
        let insert = format!("insert into t values ({id}); commit");
        let (first, second) = tokio::join!(commits(&mut a, delays[0], "commit"), commits(&mut b, delays[1], &insert));
        winners.push(first + second);
        b.all("rollback").await;
    }
    winners
}

#[test]
fn a_key_stays_unique_when_the_locks_of_its_check_are_lost() {
    simulated(async { assert_eq!(winners_after_lost_locks().await, vec![1; 4 * LEVELS.len()]) });
}

#[cfg(debug_assertions)]
#[test]
fn lost_locks_allow_a_duplicate_without_validation() {
    use meridian_clock::controls::{Control, switch_off};
    simulated(async {
        // The switch ends with the thread of this test.
        std::mem::forget(switch_off(&[Control::AbsentKeyValidation]));
        assert!(winners_after_lost_locks().await.contains(&2));
    });
}

/// A cluster in which 1,024 locks cause a spill, with a table `t` by row.
async fn with_early_spills() -> (Gateways, [Client; 3]) {
    let config = meridian_txn::Config { proposal_bytes_max: 32 << 10, ..Default::default() };
    let (gateways, mut clients) = with_regions(Gateways::with_config(18, 3, config).await).await;
    clients[0].all("create table t (id int primary key, n int) locality regional by row").await;
    clients[0].all("create table child (t int references t)").await;
    place(&gateways).await;
    (gateways, clients)
}

#[test]
fn a_large_insert_keeps_few_locks_and_finds_a_concurrent_duplicate() {
    simulated(async {
        let (gateways, [mut a, mut b, _]) = with_early_spills().await;
        let load =
            "begin isolation level read committed; insert into t select 2 * g from generate_series(1, 5000) g; insert into t values (0)";
        a.all(load).await;
        assert!(gateways.nodes[0].locks().await.len() < 3000);
        // A serializable check pushes the spilled row, and takes no lock.
        b.all("begin isolation level serializable; insert into t values (2); commit").await;
        assert_eq!(a.run("commit").await.unwrap_err().code.as_str(), "40001");

        b.all("delete from t").await;
        a.all(load).await;
        b.all("begin isolation level read committed; insert into t values (3, 0)").await;
        let upsert = a.run("insert into t values (3, 1) on conflict (id) do update set n = 7 returning n");
        assert_eq!(tokio::join!(upsert, b.all("select pg_sleep(1); commit")).0.unwrap(), [["7"]]);
        a.all("commit").await;

        // These parents are not in the two other regions.
        b.all("begin isolation level read committed; insert into child select id from t; insert into child values (0)").await;
        assert!(gateways.nodes[0].locks().await.len() < 3000);
    });
}

#[test]
fn a_rollback_to_a_savepoint_releases_many_locks_in_one_round() {
    simulated(async {
        let (gateways, [mut a, ..]) = with_early_spills().await;
        a.all("begin isolation level read committed; savepoint s; insert into t select generate_series(1, 400)").await;
        let begun = tokio::time::Instant::now();
        a.all("rollback to s").await;
        // A simulated message takes at most 3 ms.
        assert!(begun.elapsed() < Duration::from_millis(20), "{:?}", begun.elapsed());
        assert_eq!(gateways.nodes[0].locks().await, []);
    });
}
