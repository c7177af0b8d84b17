//! Indexes that search within values, and constraints that exclude, in several sessions on several gateways, in simulated time.

#[path = "indexes/collated.rs"]
mod collated;

use std::time::Duration;

use crate::client::{Client, Gateways, simulated};
use meridian_clock::Rng;
use rand::Rng as _;
use rand::seq::IndexedRandom;

/// Rows that a transaction may bring without being told that another one was quicker.
const CONFLICTS: [&str; 3] = ["23P01", "40001", "40P01"];

/// A statement that books a room, moves a booking or gives it up.
fn change(id: i64, rng: &mut Rng) -> String {
    let (room, from) = (rng.random_range(1..=2), rng.random_range(0..200));
    let during = format!("int4range({from}, {})", from + rng.random_range(1..12));
    match rng.random_range(0..6) {
        0 => format!("update booking set room = {room}, during = {during} where id = (select min(id) from booking where id > {})", id - 3),
        1 => format!("delete from booking where id = {}", id - rng.random_range(1..9)),
        2 => format!("insert into booking values ({id}, {room}, {during}) on conflict do nothing"),
        _ => format!("insert into booking values ({id}, {room}, {during})"),
    }
}

/// EX1 of `exec/fk/exclude.rs`: whatever others do at the same time, no two bookings of a room overlap. At every level, whether the constraint is looked at at once or at the end.
#[test]
fn a_room_is_never_booked_twice() {
    simulated(async {
        for (seed, level) in [(1, "serializable"), (2, "repeatable read"), (3, "read committed")] {
            for deferred in ["", " deferrable initially deferred"] {
                let gateways = Gateways::start(seed).await;
                let mut admin = gateways.client(0).await;
                admin.all("create extension btree_gist").await;
                let constraint = format!("exclude using gist (during with &&, room with =){deferred}");
                admin.all(&format!("create table booking (id bigint primary key, room int, during int4range, {constraint})")).await;
                let mut writers = vec![];
                for writer in 0..6_i64 {
                    let mut client = gateways.client(writer as usize % 3).await;
                    let mut rng = gateways.entropy.fork(&format!("writer {writer}")).rng();
                    writers.push(tokio::spawn(async move {
                        client.all(&format!("set default_transaction_isolation = '{level}'")).await;
                        let mut booked = 0;
                        for n in 1..=25 {
                            let mut change = change(writer * 1_000_000 + n, &mut rng);
                            // Whether a row is in the way is not known at once.
                            if !deferred.is_empty() {
                                change = change.replace(" on conflict do nothing", "");
                            }
                            let outcome = match rng.random_bool(0.5) {
                                true => client.block(&[&change], Duration::from_millis(rng.random_range(0..20))).await,
                                false => client.run(&change).await,
                            };
                            match outcome {
                                Ok(_) => booked += 1,
                                Err(error) => {
                                    assert!(CONFLICTS.contains(&error.code.as_str()), "{change}: {} {}", error.code.as_str(), error.message)
                                }
                            }
                        }
                        booked
                    }));
                }
                let mut booked = 0;
                for writer in writers {
                    booked += writer.await.unwrap();
                }
                assert!(booked > 30, "only {booked} statements got through at {level}");
                let twice = "select a.*, b.* from booking a join booking b on a.id < b.id and a.room = b.room and a.during && b.during";
                assert_eq!(admin.run(twice).await.unwrap(), Vec::<Vec<String>>::new(), "{level}{deferred}");
            }
        }
    });
}

/// Rows of random documents, arrays and texts.
fn document(id: u32, rng: &mut Rng) -> String {
    let words = ["fox", "foxes", "dog", "lazy", "Quick", "x", "über"];
    let mut some = |from: &[&str], most: usize, by: &str| {
        let count = rng.random_range(0..=most);
        (0..count).filter_map(|_| from.choose(rng).copied()).collect::<Vec<_>>().join(by)
    };
    let tags = some(&["a", "b", "c", "NULL"], 3, ",");
    let text = some(&words, 4, " ");
    let inner = some(&["1", "2", "\"a\"", "null", "[1]", "{\"a\": 2}"], 3, ", ");
    let body = format!("{{\"a\": [{inner}], \"{}\": {}}}", ["a", "b", "c"][id as usize % 3], id % 4);
    format!("({id}, '{body}', '{{{tags}}}', '{text}', to_tsvector('simple', '{text}'))")
}

/// A random condition on one column.
fn condition(rng: &mut Rng) -> String {
    const CONDITIONS: [&str; 26] = [
        "body @> '{\"a\": [1]}'",
        "body @> '{\"b\": 1}'",
        "body @> '{\"a\": [{\"a\": 2}]}'",
        "body @> '{}'",
        "body ? 'b'",
        "body ?| '{b,c}'",
        "body ?& '{a,b}'",
        "body @@ '$.b == 1 || $.a[*] == 2'",
        "body @? '$.a[*] ? (@.a == 2)'",
        "tags @> '{a}'",
        "tags @> '{a,b}'",
        "tags && '{b,c}'",
        "tags <@ '{a,b}'",
        "tags = '{a,b}'",
        "tags = '{}'",
        "title like '%fox%'",
        "title like '%o_ %'",
        "title ilike 'quick%'",
        "title ~ 'fox(es)? +dog'",
        "title ~* 'QUICK|über'",
        "title % 'lazy foxes'",
        "title = 'dog'",
        "words @@ 'fox & !dog'",
        "words @@ 'fo:* | lazy'",
        "words @@ '!x'",
        "words @@ 'lazy <-> dog'",
    ];
    let one = |rng: &mut Rng| CONDITIONS.choose(rng).copied().unwrap_or_default();
    match rng.random_range(0..4) {
        0 => format!("{} and {}", one(rng), one(rng)),
        1 => format!("({} or {})", one(rng), one(rng)),
        2 => format!("{} and id % 2 = 0", one(rng)),
        _ => one(rng).to_owned(),
    }
}

/// The rows of a condition as indexes find them, and as a look at every row does.
async fn compare(client: &mut Client, condition: &str) -> usize {
    let found = client.run(&format!("select id from doc where {condition} order by id")).await.unwrap();
    let all =
        client.run(&format!("with d as materialized (select * from doc) select id from d where {condition} order by id")).await.unwrap();
    assert_eq!(found, all, "{condition}");
    found.len()
}

/// N1 of `functions/terms`, through all that writes and reads: inserts, updates, deletes, own writes, an index that comes late, and one that is built anew.
#[test]
fn inverted_indexes_give_the_same_rows() {
    simulated(async {
        let gateways = Gateways::start(7).await;
        let (mut client, mut rng) = (gateways.client(1).await, gateways.entropy.fork("documents").rng());
        client
            .all("create extension pg_trgm; create table doc (id int primary key, body jsonb, tags text[], title text, words tsvector)")
            .await;
        client.all("create index on doc using gin (body, tags); create index on doc using gin (title gin_trgm_ops)").await;
        let insert = |ids: std::ops::Range<u32>, rng: &mut Rng| {
            format!("insert into doc values {}", ids.map(|id| document(id, rng)).collect::<Vec<_>>().join(", "))
        };
        client.run(&insert(0..150, &mut rng)).await.unwrap();
        let mut found = 0;
        for round in 0..4_u32 {
            for _ in 0..30 {
                found += compare(&mut client, &condition(&mut rng)).await;
            }
            client.all("begin").await;
            client.run(&insert(1000 * (round + 1)..1000 * (round + 1) + 30, &mut rng)).await.unwrap();
            client.run(&format!("delete from doc where {} and id % 5 = 0", condition(&mut rng))).await.unwrap();
            client
                .run(&format!("update doc set tags = tags || '{{c}}', title = 'lazy ' || title where {}", condition(&mut rng)))
                .await
                .unwrap();
            for _ in 0..10 {
                found += compare(&mut client, &condition(&mut rng)).await;
            }
            client.all(if round % 2 == 0 { "commit" } else { "rollback" }).await;
            client.all(["create index on doc using gin (words)", "reindex table doc", "analyze doc", "truncate doc"][round as usize]).await;
        }
        assert!(found > 500, "{found} rows were found");
        assert_eq!(compare(&mut client, "tags && '{a,b,c}'").await, 0, "nothing is left of a table that was truncated");
    });
}

/// Whoever looks for what is not there is told if it comes: two transactions that each make sure of a free name cannot both take it.
#[test]
fn a_search_depends_on_what_it_did_not_find() {
    simulated(async {
        let gateways = Gateways::start(9).await;
        let (mut one, mut two) = (gateways.client(1).await, gateways.client(2).await);
        one.all("create table page (id int primary key, names text[]); create index on page using gin (names)").await;
        for (client, id) in [(&mut one, 1), (&mut two, 2)] {
            client.all("begin isolation level serializable").await;
            assert_eq!(client.run("select id from page where names @> '{home}'").await.unwrap().len(), 0);
            client.all(&format!("insert into page values ({id}, '{{home}}')")).await;
        }
        let outcomes = [one.run("commit").await, two.run("commit").await];
        assert_eq!(outcomes.iter().filter(|o| o.is_ok()).count(), 1, "one of the two");
    });
}

/// Automatic ANALYZE runs outside of any session, and must know the user-defined types all the same.
#[test]
fn columns_of_user_defined_types_are_analyzed_automatically() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all("create domain count as int; create domain amount as numeric(6, 2); create domain word as text").await;
        client.all("create domain day as date; create domain small as count; create domain counts as count[]").await;
        client.all("create type mood as enum ('sad', 'glad'); create type pair as (n count, m mood)").await;
        client.all("create table typed (a count primary key, b amount, c word, d day, e small, f count[], g counts, h mood, i pair)").await;
        client.all("create index on typed ((e + 1))").await;
        let values = "n, n % 4, n % 4, date '2020-01-01' + n % 4, n % 4, array[n % 4], array[n % 4], 'glad', row(n % 4, 'sad')::pair";
        client.all(&format!("insert into typed select {values} from generate_series(1, 100) n")).await;
        gateways.start_upkeep(0);
        tokio::time::sleep(Duration::from_secs(90)).await;
        let distinct =
            client.run("select string_agg(n_distinct::text, ' ' order by attname) from pg_stats where tablename = 'typed'").await.unwrap();
        assert_eq!(distinct, [["-1 4 4 4 4 4 4 1 4"]]);
    });
}

#[test]
fn a_manual_analyze_is_not_repeated_automatically() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.all("create table loaded (k int primary key, v int)").await;
        client.all("insert into loaded select n, 0 from generate_series(1, 100) n").await;
        client.all("analyze loaded").await;
        gateways.start_upkeep(0);
        for (updated, distinct) in [(10, "1"), (100, "4")] {
            client.all(&format!("update loaded set v = k % 4 where k <= {updated}")).await;
            tokio::time::sleep(Duration::from_secs(90)).await;
            let found = client.run("select n_distinct::text from pg_stats where tablename = 'loaded' and attname = 'v'").await.unwrap();
            assert_eq!(found, [[distinct]], "after {updated} updates");
        }
    });
}
