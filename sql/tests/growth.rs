//! Work grows in proportion to a count, and does not jump at a threshold. The measure is the bytes that the cluster allocates.

use meridian_clock::thresholds::*;

use crate::allocations::allocated_bytes;
use crate::client::{Client, Gateways, simulated};

/// `pattern` for each number from 1 to `count`, which replaces `#`.
fn series(pattern: &str, count: usize, separator: &str) -> String {
    (1..=count).map(|n| pattern.replace('#', &n.to_string())).collect::<Vec<_>>().join(separator)
}

fn items(rows: usize) -> String {
    format!(
        "create table t (a int, b int, s text, primary key (a, b)); \
         insert into t select i, i, 'item ' || i from generate_series(1, {rows}) i; analyze t"
    )
}

async fn new_client() -> (Gateways, Client) {
    let gateways = Gateways::with_nodes(1, 1).await;
    let client = gateways.client(0).await;
    (gateways, client)
}

/// The work of `measured` on a new node, after `setup`. Each statement is a message.
async fn work(case: (String, String)) -> f64 {
    work_on(1, case).await
}

/// The same at the last of so many nodes. The first has the leases.
async fn work_on(nodes: usize, (setup, measured): (String, String)) -> f64 {
    let gateways = Gateways::with_nodes(1, nodes).await;
    let mut client = gateways.client(nodes - 1).await;
    client.all(&setup).await;
    let before = allocated_bytes();
    client.all(&measured).await;
    (allocated_bytes() - before) as f64
}

/// Eight times the count may take twelve times the work.
fn assert_linear(count: usize, case: fn(usize) -> (String, String)) {
    simulated(async move {
        // The first run in a process also builds its static tables.
        work(case(1)).await;
        let ratio = work(case(8 * count)).await / work(case(count)).await;
        assert!(ratio < 12.0, "{ratio:.1} times the work: {:.200}", case(2).1);
    });
}

#[test]
fn open_cursors() {
    assert_linear(150, |n| {
        (items(10), format!("begin; {}; commit", series("declare c# cursor for table t; fetch c#; savepoint s; release s", n, "; ")))
    });
}

#[test]
fn channels() {
    assert_linear(250, |n| ("select".into(), [series("listen c#", n, "; "), series("unlisten c#", n, "; ")].join("; ")));
}

#[test]
fn statements_beside_held_advisory_locks() {
    assert_linear(250, |n| (format!("select pg_advisory_lock(i) from generate_series(1, {n}) i"), series("select #", n, "; ")));
}

#[test]
fn max_after_each_own_insert() {
    assert_linear(500, |n| {
        (items(100), format!("do $$ begin for i in 1..{n} loop insert into t select max(a) + 1, 1 from t;end loop;end $$"))
    });
}

#[test]
fn arms_of_a_union() {
    assert_linear(250, |n| (items(10), series("select s from t where a = #", n, " union all ")));
    assert_linear(250, |n| ("select".into(), series("select #", n, " union ")));
}

#[test]
fn sliding_frames() {
    assert_linear(200, |n| {
        (items(n), format!("select max(s) over w, sum(a::numeric) over w from t window w as (order by a rows {} preceding)", n / 2))
    });
    assert_linear(100, |n| {
        let functions =
            "create function plus(int8, int) returns int8 return $1 + $2; create function minus(int8, int) returns int8 return $1 - $2";
        let aggregate = "create aggregate total(int) (sfunc = plus, stype = int8, initcond = 0, msfunc = plus, minvfunc = minus, mstype = int8, minitcond = 0)";
        let query = format!("select total(a) over (order by a), total(a) over (order by a rows {} preceding) from t", n / 2);
        (format!("{}; {functions}; {aggregate}", items(n)), query)
    });
}

#[test]
fn deep_views() {
    simulated(async {
        let (_gateways, mut client) = new_client().await;
        client.all(&format!("{}; create view v0 as select a, s from t", items(3))).await;
        for n in 1..=100 {
            client.all(&format!("create view v{n} as select a + 1 as a, s from v{} where a > 0", n - 1)).await;
        }
        assert_eq!(client.run("select min(a) from v100").await.unwrap(), [["101"]]);
        client.all("begin; lock v100; commit").await;
    });
}

#[test]
fn long_lists_and_many_extremes_read_only_their_keys() {
    simulated(async {
        let (_gateways, mut client) = new_client().await;
        client.all(&format!("{}; create index on t (s); analyze t", items(10_000))).await;
        let conditions = [
            format!("(a, b) in ({})", series("(#, #)", 500, ", ")),
            series("a between #0 and #1", 250, " or "),
            series("a = #0 or s = 'item #1'", 250, " or "),
        ];
        for condition in conditions {
            let query = format!("select count(s) from t where {condition}");
            assert_eq!(client.run(&query).await.unwrap(), [["500"]]);
            let plan = client.run(&format!("explain {query}")).await.unwrap().concat().join("\n");
            assert!(!plan.contains("Seq Scan") && !plan.contains("Filter"), "{plan:.500}");
        }
        client.all(&format!("create table w as select {} from generate_series(1, 50000) i", series("i + # as c#", 5, ", "))).await;
        client.all(&format!("{}; analyze w", series("create index on w (c#)", 5, "; "))).await;
        let plan = client.run(&format!("explain select {} from w", series("min(c#), max(c#)", 5, ", "))).await.unwrap().concat().join("\n");
        assert!(!plan.contains("Seq Scan"), "{plan}");
    });
}

#[test]
fn a_long_message_is_checked_before_it_runs_in_parts() {
    simulated(async {
        let (_gateways, mut client) = new_client().await;
        client.all("create table t (a int, s text); create sequence n").await;
        let inserts = series(&format!("insert into t values (nextval('n'), 'é{}#');", "x".repeat(100)), 2000, "\n");
        let error = client.run(&format!("{inserts} selct")).await.unwrap_err();
        assert_eq!((error.code.as_str(), error.more.and_then(|more| more.position)), ("42601", Some(inserts.chars().count() as u32 + 2)));
        let error = client.run(&format!("{inserts} select nothing")).await.unwrap_err();
        assert_eq!((error.code.as_str(), error.more.and_then(|more| more.position)), ("42703", Some(inserts.chars().count() as u32 + 9)));
        client.run(&format!("{inserts} {}", ";".repeat(100_000))).await.unwrap();
        assert_eq!(client.run("select count(*), min(a) from t").await.unwrap(), [["2000", "2001"]]);
    });
}

type Case = fn(usize) -> (String, String);

fn on_rows(rows: usize, statement: &str) -> (String, String) {
    (items(rows), statement.to_owned())
}

fn with_children(rows: usize, statement: &str) -> (String, String) {
    let children = "create table c (a int, b int, foreign key (a, b) references t on delete cascade); create index on c (a, b)";
    (format!("{}; {children}; insert into c select a, b from t; analyze c", items(rows)), statement.to_owned())
}

fn in_list(count: usize) -> (String, String) {
    (items(5000), format!("select s from t where a in ({})", series("#", count, ", ")))
}

fn pairs(count: usize) -> (String, String) {
    (items(5000), format!("select s from t where (a, b) in ({})", series("(#, #)", count, ", ")))
}

/// The columns are cached, as the choice assumes. Decoding them first allocates nine times as much as the lookups.
fn lookups(count: usize) -> (String, String) {
    let query = |count: usize| format!("select s from generate_series(1, {count}) i join t on a = i and b = i");
    (format!("{}; {}", items(5000), series(&query(1000), 3, "; ")), query(count))
}

fn join(rows: usize) -> (String, String) {
    on_rows(rows, "select count(*) from t x join t y on x.s = y.s")
}

fn tags(rows: usize, tagged: usize) -> String {
    format!(
        "create table g (a int primary key, tags int[]); \
         insert into g select i, array[(i <= {tagged})::int, i % 2 + 2] from generate_series(1, {rows}) i; create index on g using gin (tags)"
    )
}

fn with_rows(rows: &str, measured: &str) -> (String, String) {
    (format!("create table t (a int, b int, primary key (a, b)); insert into t {rows}; analyze t"), measured.to_owned())
}

/// A tenth above each threshold, a statement takes at most three times the work that it takes a tenth below, and at least a fifth.
fn assert_no_cliffs(nodes: usize, cases: Vec<(&'static str, usize, Case)>) {
    simulated(async move {
        let mut cliffs = Vec::new();
        for (name, threshold, case) in cases {
            let ratio = work_on(nodes, case(threshold + threshold / 10)).await / work_on(nodes, case(threshold - threshold / 10)).await;
            println!("{name}: {ratio:.1}");
            if !(0.2..3.0).contains(&ratio) {
                cliffs.push(format!("{name}: {ratio:.1}"));
            }
        }
        assert!(cliffs.is_empty(), "{cliffs:?}");
    });
}

#[test]
fn no_threshold_is_a_cliff() {
    let cases: Vec<(&str, usize, Case)> = vec![
        ("BATCH_ROWS", BATCH_ROWS.usual(), |n| on_rows(n, "table t")),
        ("COLUMN_SCAN_ROWS", COLUMN_SCAN_ROWS.usual() as usize, |n| on_rows(n, "select s, count(*) from t group by s")),
        ("BATCHED_POINTS_MIN", BATCHED_POINTS_MIN.usual(), pairs),
        ("BATCHED_POINTS_MAX", BATCHED_POINTS_MAX.usual(), pairs),
        ("BATCHED_SPANS", BATCHED_SPANS.usual(), in_list),
        ("LINEAR_ARRAY_ELEMENTS", LINEAR_ARRAY_ELEMENTS.usual(), |n| {
            on_rows(500, &format!("select a from t where s in ({})", series("'#'", n, ", ")))
        }),
        ("DICTIONARY_TRIAL_ROWS", DICTIONARY_TRIAL_ROWS.usual(), |n| on_rows(n, "select count(distinct s) from t")),
        ("LOOKUPS_MIN", LOOKUPS_MIN.usual() as usize, lookups),
        ("COLUMN_JOIN_ROWS", COLUMN_JOIN_ROWS.usual(), join),
        ("COLUMN_LOOP_ROWS", COLUMN_LOOP_ROWS.usual(), |n| on_rows(n, "select count(*) from t x join t y on x.s < y.s")),
        ("REVERSED_SEMI_JOIN_ROWS", REVERSED_SEMI_JOIN_ROWS.usual() as usize, |n| {
            on_rows(n, "select a from t where s in (select s from t where a < 9)")
        }),
        ("SYSTEM_JOIN_KEYS", SYSTEM_JOIN_KEYS.usual(), |n| on_rows(n, "select relname from t join pg_class on oid = a::oid")),
        ("SORTED_TOGETHER_ROWS", SORTED_TOGETHER_ROWS.usual(), |n| on_rows(n, "select a from t order by s")),
        ("ABBREVIATED_SORT_ROWS", ABBREVIATED_SORT_ROWS.usual(), |n| on_rows(n, "select a from t order by s, random()")),
        ("BUFFERED_DELETES", BUFFERED_DELETES.usual(), |n| on_rows(n, "begin; delete from t where random() < 2; table t")),
        ("PRESORTED_ROWS", PRESORTED_ROWS.usual() as usize, |n| on_rows(n, "select array_agg(a order by s) from t group by a % 10")),
        ("STREAMED_WINDOW_OFFSET", STREAMED_WINDOW_OFFSET.usual(), |n| {
            on_rows(3000, &format!("select lag(s, {n}) over (order by a) from t"))
        }),
        ("WINDOW_WAITING_ROWS", WINDOW_WAITING_ROWS.usual(), |n| on_rows(n, "select count(*) over (), s from t")),
        ("CURSOR_SORT_ROWS", CURSOR_SORT_ROWS.usual() as usize, |n| {
            on_rows(n, "begin; declare c cursor for table t order by s; fetch all c")
        }),
        ("BULK_LOAD_ROWS", BULK_LOAD_ROWS.usual(), |n| on_rows(1, &format!("insert into t select i, 0 from generate_series(1, {n}) i"))),
        ("PAGE_WRITE_ROWS", PAGE_WRITE_ROWS.usual() as usize, |n| on_rows(n, "update t set s = 'new'")),
        ("FOREIGN_KEY_BATCH", FOREIGN_KEY_BATCH.usual(), |n| with_children(n, "insert into c select a, b from t")),
        ("DIRECT_ACTION_KEYS", DIRECT_ACTION_KEYS.usual(), |n| with_children(2000, &format!("delete from t where a <= {n}"))),
        ("CHILD_PAGE_ROWS", CHILD_PAGE_ROWS.usual() as usize, |n| with_children(n, "delete from t")),
    ];
    assert_no_cliffs(1, cases);
}

#[test]
fn no_threshold_of_a_special_access_path_is_a_cliff() {
    let cases: Vec<(&str, usize, Case)> = vec![
        ("PAGES_BEFORE_COLUMNS", PAGES_BEFORE_COLUMNS.usual() as usize * BATCH_ROWS.usual(), |n| {
            on_rows(5000, &format!("select a from t limit {n}"))
        }),
        ("SKIP_SCAN_ROWS", SKIP_SCAN_ROWS.usual() as usize, |n| {
            with_rows(&format!("select i % 4, i from generate_series(1, {n}) i"), "select * from t where b = 7")
        }),
        ("SKIP_SCAN_VALUES", SKIP_SCAN_VALUES.usual(), |n| {
            let (setup, measured) = with_rows("select 0, i from generate_series(1, 3000) i", "select * from t where b = 7");
            (format!("{setup}; insert into t select i, 0 from generate_series(1, {n}) i"), measured)
        }),
        ("INVERTED_FETCH_ROWS", INVERTED_FETCH_ROWS.usual(), |n| {
            (format!("{}; analyze g", tags(2000, n)), "select * from g where tags @> '{1}'".into())
        }),
        ("INVERTED_CANDIDATES", INVERTED_CANDIDATES.usual(), |n| {
            (format!("{}; analyze g", tags(1000, n)), "select * from g where tags @> '{1,2}'".into())
        }),
        ("EXISTENCE_ENTRIES", EXISTENCE_ENTRIES.usual() as usize, |n| {
            let query = format!("select * from generate_series(1, 3) i where exists (select from t where a = i and b + i >= {n})");
            with_rows(&format!("select i / {n}, i % {n} from generate_series(1, 1400) i"), &query)
        }),
        ("INLINE_BYTES", INLINE_BYTES.usual(), |n| on_rows(20, &format!("update t set s = repeat('x', {n}); table t"))),
        ("LINEAR_KNOWN_KEYS", LINEAR_KNOWN_KEYS.usual(), |n| {
            on_rows(8, &format!("insert into t select i, i from generate_series(1, {n}) i on conflict do nothing"))
        }),
        ("TRIGGER_PENDING_ROWS", TRIGGER_PENDING_ROWS.usual(), |n| {
            let function = "create function f() returns trigger language plpgsql as 'begin return null;end'";
            let trigger = "create trigger r after update on t for each row execute function f()";
            (format!("{}; {function}; {trigger}", items(n)), "update t set s = 'new'".into())
        }),
        ("CHILD_FILTER_KEYS", CHILD_FILTER_KEYS.usual(), |n| {
            let (setup, measured) = with_children(1000, &format!("delete from t where a <= {n}"));
            (format!("{setup}; drop index c_a_b_idx"), measured)
        }),
        ("CHILD_ENTRIES_PER_KEY", 10 * CHILD_ENTRIES_PER_KEY.usual(), |n| {
            with_children(1000, &format!("delete from t where a in (select i * {n} / 10 from generate_series(1, 100) i)"))
        }),
        ("EXCLUSION_CLAIMS", EXCLUSION_CLAIMS.usual(), |n| {
            let insert =
                |first: i32, last: usize| format!("insert into e select int4range(i, i + 1) from generate_series({first}, {last}) i");
            (format!("create table e (r int4range, exclude using gist (r with &&)); {}", insert(-200, 0)), insert(1, n))
        }),
    ];
    assert_no_cliffs(1, cases);
}

#[test]
#[ignore = "takes minutes; scripts/verify thresholds runs it"]
fn no_large_threshold_is_a_cliff() {
    let cases: Vec<(&str, usize, Case)> = vec![
        ("PARALLEL_SCAN_ROWS", PARALLEL_SCAN_ROWS.usual() as usize, |n| on_rows(n, "select sum(a) from t where s like '%1%'")),
        ("INVERTED_UNANALYZED_ROWS", INVERTED_UNANALYZED_ROWS.usual(), |n| {
            (tags(120_000, n), "select count(tags) from g where tags @> '{1}'".into())
        }),
        ("LEASEHOLDER_GROUPS", LEASEHOLDER_GROUPS.usual(), |n| {
            on_rows(40_000, &format!("select count(*) from (select count(*) from t group by a % {n}) g"))
        }),
        ("RECURSION_TABLE_ROWS", RECURSION_TABLE_ROWS.usual(), |n| {
            on_rows(n, "with recursive r(n) as (select 1 union all select b + 1 from r join t on s = 'item ' || n where n < 200) table r")
        }),
        ("TOP_SORT_ROWS", TOP_SORT_ROWS.usual() as usize, |n| {
            ("select".into(), format!("select count(i) from (select i from generate_series(1, 150000) i order by -i limit {n}) x"))
        }),
        ("CUSTOM_PLAN_ROWS", CUSTOM_PLAN_ROWS.usual() as usize, |n| {
            let prepare = "create index on t (s); analyze t; prepare p as select a from t where s < $1";
            (format!("{}; {prepare}", items(n)), series("execute p('item 101')", 10, "; "))
        }),
        ("INGEST_LOAD_BYTES", INGEST_LOAD_BYTES.usual(), |n| {
            let insert = format!("insert into w select i, repeat('x', 1000) from generate_series(1, {n} / 1024) i");
            ("create table w (a int primary key, s text)".into(), insert)
        }),
        ("CHECKS_IN_MEMORY", CHECKS_IN_MEMORY.usual(), |n| {
            let table = "create table u (a int primary key, b int unique deferrable initially deferred)";
            (table.into(), format!("insert into u select i, i from generate_series(1, {n}) i"))
        }),
        ("WRITTEN_KEYS_IN_MEMORY", WRITTEN_KEYS_IN_MEMORY.usual(), |n| {
            on_rows(n, "merge into t using t u on t.a = u.a and t.b = u.b when matched then update set s = 'new'")
        }),
        ("PARENT_KEYS_IN_MEMORY", PARENT_KEYS_IN_MEMORY.usual(), |n| {
            (
                format!("{}; create table c (a int, b int, foreign key (a, b) references t)", items(n)),
                "insert into c select a, b from t".into(),
            )
        }),
        ("PARENT_CHANGES_IN_MEMORY", PARENT_CHANGES_IN_MEMORY.usual(), |n| {
            (format!("{}; create table c (a int, b int, foreign key (a, b) references t)", items(n)), "delete from t".into())
        }),
    ];
    assert_no_cliffs(1, cases);
}

#[test]
#[ignore = "takes minutes; scripts/verify thresholds runs it"]
fn no_threshold_of_a_cluster_is_a_cliff() {
    let cases: Vec<(&str, usize, Case)> = vec![
        ("JOIN_FILTER_ROWS", JOIN_FILTER_ROWS.usual() as usize, |n| {
            on_rows(n, "select count(*) from t x join t y on x.s = y.s where y.a < 100")
        }),
        ("AUTO_FRAGMENT_ROWS", AUTO_FRAGMENT_ROWS.usual() as usize, join),
    ];
    assert_no_cliffs(3, cases);
}

/// A spilled row has the columns of its own set, and not those of all sets.
#[test]
fn grouping_sets_spill_narrow_rows() {
    simulated(async {
        let (_gateways, mut client) = new_client().await;
        client.all(&format!("{}; set work_mem = '64kB'; set temp_file_limit = '8MB'", items(500))).await;
        let groups = format!("select count(*) as n from t group by grouping sets ({})", series("((a + #) % 10)", 150, ", "));
        assert_eq!(client.run(&format!("select count(*), min(n), max(n) from ({groups}) g")).await.unwrap(), [["1500", "50", "50"]]);
    });
}

#[test]
fn keys_deleted_from_jsonb() {
    assert_linear(250, |n| ("select".into(), format!("select jsonb_object_agg(i, i) - array_agg(i::text) from generate_series(1, {n}) i")));
}

#[test]
fn aggregates_of_a_pivot() {
    assert_linear(50, |n| (items(10), format!("select {} from t", series("sum(b) filter (where a = #)", n, ", "))));
}

#[test]
fn custom_settings() {
    assert_linear(200, |n| ("select".into(), series("set app.v# = '#'", n, "; ")));
}

/// The row type is derived from the table once, and not for each row.
#[test]
fn whole_rows_cost_no_more_than_their_columns() {
    simulated(async {
        let whole = work(on_rows(2000, "select count(to_jsonb(t)) from t")).await;
        let built = work(on_rows(2000, "select count(jsonb_build_object('a', a, 'b', b, 's', s)) from t")).await;
        assert!(whole < 2.5 * built, "{whole} and {built} bytes");
    });
}
