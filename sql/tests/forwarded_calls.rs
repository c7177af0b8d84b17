//! Calls that run at the node that leads their rows: what they keep of their session, what they change of it, and what a lost answer gives.

use std::time::Duration;

use meridian_txn::solo::NetworkFaults;

use crate::client::{Client, Gateways, simulated};

/// The gateway of the client. The first one leads all rows.
const FAR: usize = 1;

struct Far {
    gateways: Gateways,
    client: Client,
}

impl Far {
    async fn start() -> Far {
        let gateways = Gateways::start(1).await;
        (0..3).for_each(|gateway| gateways.start_upkeep(gateway));
        let mut client = gateways.client(FAR).await;
        client.all("create table t (id int primary key, n int); insert into t values (1, 0), (2, 0); create sequence s").await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        Far { gateways, client }
    }

    /// Creates `f()`, which increments the first row, runs `body`, and returns `result`.
    async fn function(&mut self, body: &str, result: &str) {
        let body = format!("begin update t set n = n + 1 where id = 1; {body} return {result}; end");
        self.client.run(&format!("create or replace function f() returns text language plpgsql as $$ {body} $$")).await.unwrap();
    }

    /// The values of a statement or its SQLSTATE, and how many calls it has forwarded.
    async fn run(&mut self, statement: &str) -> (String, u64) {
        let before = self.gateways.database(FAR).forwarded_calls();
        let answer = self.client.run(statement).await.map_or_else(|error| error.code.as_str().to_owned(), |rows| rows.concat().join(" "));
        (answer, self.gateways.database(FAR).forwarded_calls() - before)
    }

    async fn expect(&mut self, statement: &str, answer: &str, forwarded: u64) {
        assert_eq!(self.run(statement).await, (answer.to_owned(), forwarded), "{statement}");
    }

    async fn expect_increments(&mut self, count: u32) {
        self.expect("select n from t where id = 1", &count.to_string(), 0).await;
    }
}

fn far(test: impl AsyncFnOnce(&mut Far) + Send + 'static) {
    let run = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.unwrap().block_on(async { test(&mut Far::start().await).await });
    };
    if let Err(panic) = std::thread::Builder::new().stack_size(crate::client::STACK_BYTES).spawn(run).unwrap().join() {
        std::panic::resume_unwind(panic);
    }
}

#[test]
fn a_procedure_takes_one_trip_in_both_protocols() {
    far(async |far| {
        let body = "update t set n = n + by where id = 1; update t set n = n - by where id = 2; select sum(abs(n)) into total from t;";
        far.client.run(&format!("create procedure move(by int, out total int) language plpgsql as $$ begin {body} end $$")).await.unwrap();
        far.expect("call move(1, null)", "2", 1).await;
        far.client.prepare("move", "call move(2, null)").await.unwrap();
        for (is_prepared, total) in [(true, "6"), (false, "10")] {
            let before = far.gateways.nodes[FAR].trips().1;
            let rows = if is_prepared { far.client.execute("move").await } else { far.client.run("call move(2, null)").await };
            assert_eq!(rows.unwrap(), [[total]]);
            assert_eq!(far.gateways.nodes[FAR].trips().1 - before, 1);
        }
    });
}

#[test]
fn a_call_has_the_role_and_the_settings_of_its_session() {
    far(async |far| {
        far.function(
            "",
            "concat_ws(',', current_user, session_user, current_setting('app.x'), '2020-01-01 0:00Z'::text::timestamptz, pg_backend_pid())",
        )
        .await;
        far.client.all("create role clerk; set app.x = 'y'; set timezone = 'Asia/Tokyo'; set role clerk").await;
        far.expect("select f()", "42501", 0).await;
        far.client.all("reset role; grant all on t to clerk; set role clerk").await;
        let pid = far.run("select pg_backend_pid()").await.0;
        far.expect("select f()", &format!("clerk,root,y,2020-01-01 09:00:00+09,{pid}"), 1).await;
        far.client.all("reset role; set app.x = 'z'; set timezone = 'UTC'").await;
        far.expect("select f()", &format!("root,root,z,2020-01-01 00:00:00+00,{pid}"), 1).await;
    });
}

#[test]
fn a_call_returns_what_it_has_changed_of_its_session() {
    far(async |far| {
        far.function(
            "set work_mem = '7MB'; set local search_path = nowhere; perform set_config('app.x', 'set', false);",
            "nextval('public.s')",
        )
        .await;
        let (number, forwarded) = far.run("select f()").await;
        let state = "select current_setting('work_mem'), current_setting('app.x'), current_schema, currval('s'), lastval()";
        far.expect(state, &format!("7MB set public {number} {number}"), 0).await;
        assert_eq!(forwarded, 1);
        far.function("set work_mem = '9MB';", "1 / (select 0 from t limit 1)").await;
        far.expect("select f()", "22012", 1).await;
        far.expect("show work_mem", "7MB", 0).await;
        far.expect_increments(1).await;
    });
}

#[test]
fn a_result_is_printed_under_the_local_settings_of_its_call() {
    far(async |far| {
        let body = "update t set n = n + 1 where id = 1; set local timezone = 'Asia/Tokyo'; set local search_path = nowhere;";
        let body = format!("begin {body} at := '2020-01-01 00:00Z'; name := 'public.t'; end");
        far.client
            .run(&format!("create function g(out at timestamptz, out name regclass) language plpgsql as $$ {body} $$"))
            .await
            .unwrap();
        far.expect("select * from g()", "2020-01-01 09:00:00+09 public.t", 1).await;
        far.expect("select '2020-01-01 00:00Z'::timestamptz, 't'::regclass", "2020-01-01 00:00:00+00 t", 0).await;
    });
}

#[test]
fn a_call_sees_the_channels_of_its_session() {
    far(async |far| {
        far.function("", "array(select pg_listening_channels())").await;
        far.client.all("listen news").await;
        far.expect("select f()", "{news}", 1).await;
        far.client.all("unlisten news").await;
        far.expect("select f()", "{}", 1).await;
    });
}

#[test]
fn notices_arrive_once_and_in_order() {
    far(async |far| {
        let body = "raise notice 'before'; perform from t; raise notice 'between'; perform pg_sleep(1); raise warning 'after';";
        far.client.run(&format!("create procedure p() language plpgsql as $$ begin {body} end $$")).await.unwrap();
        assert_eq!(far.client.notices("call p()").await, ["before", "between", "after"]);
        assert_eq!(far.gateways.database(FAR).forwarded_calls(), 1);
    });
}

#[test]
fn a_timeout_and_a_cancellation_reach_the_call() {
    far(async |far| {
        far.function("perform pg_sleep(100);", "1").await;
        far.client.all("set statement_timeout = '1s'").await;
        let error = far.client.run("select f()").await.unwrap_err();
        assert_eq!(error.message, "canceling statement due to statement timeout");
        far.client.all("reset statement_timeout").await;
        let (cancel, mut other) =
            (format!("select pg_cancel_backend({})", far.run("select pg_backend_pid()").await.0), far.gateways.client(FAR).await);
        let cancel = async {
            tokio::time::sleep(Duration::from_secs(20)).await;
            other.all(&cancel).await;
        };
        tokio::join!(far.expect("select f()", "57014", 1), cancel);
        far.expect("update t set n = n where id = 1 returning n", "0", 0).await;
    });
}

#[test]
fn a_session_with_state_of_its_own_stays_at_its_gateway() {
    far(async |far| {
        far.function("", "1").await;
        let states = [
            ("begin", "commit"),
            ("set forward_calls = off", "reset forward_calls"),
            ("select pg_advisory_lock(1)", "select pg_advisory_unlock(1)"),
            ("declare c cursor with hold for select 1", "close c"),
        ];
        for (begin, end) in states {
            far.client.all(begin).await;
            far.expect("select f()", "1", 0).await;
            far.client.all(end).await;
            far.expect("select f()", "1", 1).await;
        }
        far.client.all("create temporary table mine (n int)").await;
        far.expect("select f()", "1", 0).await;
        far.expect_increments(9).await;
    });
}

#[test]
fn a_call_that_creates_state_of_its_session_runs_once_at_its_gateway() {
    for (body, question, answer) in [
        ("create temporary table mine as select 7;", "table mine", "7"),
        ("perform pg_advisory_lock(1);", "select pg_advisory_unlock(1)", "t"),
        ("listen news;", "select pg_listening_channels()", "news"),
        ("begin perform pg_advisory_lock(1); exception when others then null; end;", "select pg_advisory_unlock(1)", "t"),
    ] {
        far(async move |far| {
            far.function(body, "1").await;
            far.expect("select f()", "1", 1).await;
            far.expect(question, answer, 0).await;
            far.expect_increments(1).await;
        });
    }
}

#[test]
fn after_a_lost_answer_only_a_call_that_cannot_write_runs_again() {
    far(async |far| {
        far.function("perform pg_sleep(0.1);", "1").await;
        let body = "declare v int; begin select n into v from t where id = 1; perform pg_sleep(0.1); return v; end";
        far.client.run(&format!("create function g() returns int stable language plpgsql as $$ {body} $$")).await.unwrap();
        far.expect("select f(), g()", "1 0", 1).await;
        for (statement, answer) in [("select f()", "40003"), ("select g()", "2")] {
            let cluster = far.gateways.cluster.clone();
            cluster.set_network(NetworkFaults { answer_lost: 1000, ..NetworkFaults::default() });
            let heal = async {
                tokio::time::sleep(Duration::from_millis(50)).await;
                cluster.set_network(NetworkFaults::default());
            };
            tokio::join!(far.expect(statement, answer, 1), heal);
            tokio::time::sleep(Duration::from_secs(10)).await;
            far.expect_increments(2).await;
        }
    });
}

#[test]
fn a_call_that_is_delivered_twice_runs_once() {
    simulated(async {
        let mut far = Far::start().await;
        far.function("", "1").await;
        far.gateways.cluster.set_network(NetworkFaults { twice: 1000, ..NetworkFaults::default() });
        assert_eq!(far.run("select f()").await.1, 1);
        tokio::time::sleep(Duration::from_secs(10)).await;
        far.expect_increments(1).await;
    });
}

#[test]
fn a_node_that_drains_answers_or_returns_every_call() {
    // The call ends within the first limit, and is cancelled at the second. Its gateway then runs it.
    for limit in [Duration::from_secs(10), Duration::from_millis(500)] {
        far(async move |far| {
            far.function("perform pg_sleep(2);", "1").await;
            let leaseholder = far.gateways.shared_database(0);
            let drain = async {
                tokio::time::sleep(Duration::from_millis(300)).await;
                let began = tokio::time::Instant::now();
                leaseholder.drain_forwarded_calls(limit).await;
                began.elapsed()
            };
            let ((), drained_after) = tokio::join!(far.expect("select f()", "1", 1), drain);
            let expected = limit.min(Duration::from_millis(1700));
            assert!(drained_after.abs_diff(expected) < Duration::from_millis(200), "drained after {drained_after:?}");
            far.expect_increments(1).await;
            assert_eq!(far.run("select f()").await.0, "1");
            far.expect_increments(2).await;
        });
    }
}
