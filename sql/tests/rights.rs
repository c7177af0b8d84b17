//! Privileges and row security in several sessions on several gateways, in simulated time.

#[path = "rights/limits.rs"]
mod limits;

use crate::client::{Client, Gateways, simulated};

/// The answer of one value, or the message of the error.
async fn one(client: &mut Client, sql: &str) -> String {
    match client.run(sql).await {
        Ok(rows) => rows.into_iter().flatten().collect::<Vec<_>>().join(" "),
        Err(error) => error.message,
    }
}

#[test]
fn what_is_taken_back_is_gone_with_the_next_statement() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut root = gateways.client(0).await;
        root.all("create table t (a int primary key); insert into t values (1); create role app; create role team").await;
        let mut app = gateways.client(1).await;
        app.all("set role app; prepare q as select a from t").await;
        // The same text each time: its plan is kept, and so is what it was refused with.
        for (change, answer) in [
            ("grant select on t to team", "permission denied for table t"),
            ("grant team to app", "1"),
            ("alter role app noinherit", "permission denied for table t"),
            ("alter role app inherit", "1"),
            ("revoke select on t from team", "permission denied for table t"),
            ("grant select (a) on t to public", "1"),
            ("alter table t enable row level security", ""),
            ("create policy p on t using (a > 0)", "1"),
            ("revoke select (a) on t from public", "permission denied for table t"),
            ("alter role app superuser", "1"),
        ] {
            root.all(change).await;
            assert_eq!(one(&mut app, "execute q").await, answer, "{change}");
            assert_eq!(one(&mut app, "select a from t").await, answer, "{change}");
        }
    });
}

#[test]
fn the_past_is_closed_to_whom_the_present_is() {
    simulated(async {
        let gateways = Gateways::start(3).await;
        let mut root = gateways.client(0).await;
        root.all("create table t (a int primary key); insert into t values (1); create role app; grant select on t to app").await;
        root.all("grant pg_read_history to app").await;
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
        let mut app = gateways.client(0).await;
        app.all("set role app").await;
        let past = "select a from t as of system time '-1s'";
        assert_eq!(one(&mut app, past).await, "1");
        root.all("alter table t enable row level security").await;
        assert_eq!(one(&mut app, past).await, "table \"t\" had other row security policies at that time");
        root.all("alter table t disable row level security; revoke select on t from app").await;
        assert_eq!(one(&mut app, past).await, "permission denied for table t");
    });
}

#[test]
fn indexes_answer_what_tells_nothing() {
    simulated(async {
        let gateways = Gateways::start(2).await;
        let mut root = gateways.client(0).await;
        root.all("create table t (a int primary key, tenant text, b text); create index t_b on t (b); create role app").await;
        root.all("grant select on t to app; alter table t enable row level security").await;
        root.all("create policy own on t using (tenant = current_setting('app.tenant'))").await;
        root.all(
            "insert into t select n, 'other', n::text from generate_series(1, 500) n; insert into t values (0, 'mine', 'x'); analyze t",
        )
        .await;
        let mut app = gateways.client(2).await;
        app.all("set role app; set app.tenant = 'mine'").await;
        for (condition, uses_index) in [("b = '7'", true), ("b > '7' and b < '8'", true), ("b::int = 7", false), ("1 / a > 0", false)] {
            let plan = one(&mut app, &format!("explain select a from t where {condition}")).await;
            assert_eq!(plan.contains("t_b"), uses_index, "{condition}: {plan}");
            assert!(!plan.contains("rows="), "{plan}");
        }
        assert_eq!(one(&mut app, "select count(*) from t where b::int > 0").await, "invalid input syntax for type integer: \"x\"");
        assert_eq!(one(&mut app, "select a from t where b = 'x'").await, "0");
        assert_eq!(one(&mut app, "select count(*) from t where 100 / (a - 7) <> 1000").await, "1", "7 is not there to be divided by");
    });
}
