//! A schema change reads as many descriptors beside 2,000 unrelated objects of every kind as beside 20.

use meridian_sql_catalog::visits;

use crate::client::{Client, Gateways, simulated};

/// `#` is the number of the group.
const UNRELATED: &str = "create role r#; create schema s#; create type e# as enum ('a'); create domain d# as int check (value > 0);
    create type c# as (e e#); create function f#(int) returns int immutable return $1 + 1;
    create table u# (id serial primary key, e e#, d d# default f#(1)); create view v# as select id, f#(d) from u#;
    create statistics st# on e, d from u#; create policy p on u# using (id > 0);
    create trigger g before insert on u# for each row execute function pass(); comment on index u#_pkey is 'key';
    create materialized view m# as select id from u# with no data;
    create table w# (id int) partition by list (id); create table wp# partition of w# default;";

/// All objects of these kinds are stored in two descriptors, so creating them takes quadratic time.
/// Every twentieth group has them, or each group with `MERIDIAN_ALL_UNRELATED=1`.
const IN_SHARED_DESCRIPTORS: &str = "create operator s#.=== (leftarg = int, rightarg = int, function = int4eq);
    create cast (e# as int) with inout; create text search configuration ts# (copy = simple); create collation co# from \"C\";
    create publication pu# for table u#;";

async fn add_unrelated(client: &mut Client, groups: std::ops::Range<usize>) {
    let shared_step = if std::env::var_os("MERIDIAN_ALL_UNRELATED").is_some() { 1 } else { 20 };
    for (template, step) in [(UNRELATED, 1), (IN_SHARED_DESCRIPTORS, shared_step)] {
        let scripts: Vec<String> = groups.clone().step_by(step).map(|group| template.replace('#', &group.to_string())).collect();
        for batch in scripts.chunks(20) {
            client.run(&batch.concat()).await.unwrap();
        }
    }
}

/// The statements leave the catalog as they found it.
async fn visits_by_statement(client: &mut Client) -> Vec<(&'static str, u64)> {
    let mut counts = Vec::new();
    for statement in include_str!("ddl_visits.sql").lines().filter(|line| !line.is_empty()) {
        visits::take();
        client.run(statement).await.expect(statement);
        counts.push((statement, visits::take()));
    }
    counts
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only debug builds count")]
fn no_count_grows_with_unrelated_objects() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client(0).await;
        client.run("create function pass() returns trigger language plpgsql as 'begin return new; end'").await.unwrap();
        add_unrelated(&mut client, 0..20).await;
        // The first pass at each size fills the plan cache.
        visits_by_statement(&mut client).await;
        let few = visits_by_statement(&mut client).await;
        add_unrelated(&mut client, 20..2000).await;
        visits_by_statement(&mut client).await;
        let many = visits_by_statement(&mut client).await;
        assert!(few.iter().all(|(_, count)| *count > 0));
        let grown: Vec<_> =
            few.iter().zip(&many).filter(|(few, many)| many.1 > few.1).map(|(few, many)| format!("{few:?} {}", many.1)).collect();
        assert!(grown.is_empty(), "{grown:#?}");
    });
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only debug builds count")]
fn a_question_about_one_table_reads_no_table_of_that_name_in_other_schemas() {
    const QUESTIONS: [(&str, &str); 3] = [
        (
            "select count(*) from pg_constraint c join pg_class r on r.oid = c.conrelid join pg_namespace n on n.oid = r.relnamespace
             where (n.nspname, r.relname) = ('s1', 't')",
            "2",
        ),
        ("select count(*) from information_schema.columns where table_schema = 's1' and table_name = 't'", "2"),
        ("select count(*) from pg_indexes where schemaname = 's1' and tablename = 't'", "2"),
    ];
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut root = gateways.client(0).await;
        root.all("create user reader in role pg_read_all_data").await;
        let (mut reader, mut counts) = (gateways.client_as(0, "reader", "defaultdb").await, Vec::new());
        for tenants in [0..5, 5..100] {
            let tenant = |n| format!("create schema s{n}; create table s{n}.t (id int primary key, name text unique);");
            root.run(&tenants.map(tenant).collect::<String>()).await.unwrap();
            for (question, answer) in QUESTIONS {
                // These runs fill the plan cache.
                reader.all(&[question; 3].join("; ")).await;
                visits::take();
                assert_eq!(reader.run(question).await.unwrap(), [[answer]], "{question}");
                counts.push(visits::take());
            }
        }
        assert_eq!(counts[..QUESTIONS.len()], counts[QUESTIONS.len()..]);
    });
}
