//! An error shows the values of a row only to a role that may read them.

use std::time::Duration;

use crate::client::{Client, Gateways, simulated};

const SECRET: &str = "Fernandez";

/// `app` sees only the guests of tenant 1, and no account's name.
const SCHEMA: &str = "create extension btree_gist; create role app login;
    create table guest (tenant int, name text, room int, exclude using gist (name with <>, room with =));
    insert into guest values (2, 'Fernandez', 1);
    alter table guest enable row level security; create policy own on guest using (tenant = 1); grant all on guest to app;
    create table account (name text primary key, id int unique, n int check (n < 100));
    insert into account values ('Fernandez', 1, 0), ('Fernandez jr', 2, 0);
    create view small as select id, n from account where n < 10 with check option;
    create view numbers as select id, n from account;
    grant all on small, numbers to app";

/// The SQLSTATE, and whether any field has the secret.
async fn failure(client: &mut Client, sql: &str) -> (String, bool) {
    let error = client.run(sql).await.expect_err(sql);
    client.all("rollback").await;
    let more = error.more.clone().unwrap_or_default();
    (error.code.as_str().to_owned(), format!("{} {:?} {:?}", error.message, more.detail, more.hint).contains(SECRET))
}

#[test]
fn a_violation_shows_hidden_values_to_their_owner_alone() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut root = gateways.client(0).await;
        root.all(SCHEMA).await;
        let mut app = gateways.client_as(1, "app", "defaultdb").await;
        for (sql, state) in [
            ("insert into guest values (1, 'mine', 1)", "23P01"),
            ("update small set n = 50 where id = 1", "44000"),
            ("update numbers set n = 500 where id = 1", "23514"),
        ] {
            assert_eq!(failure(&mut root, sql).await, (state.to_owned(), true), "{sql}");
            assert_eq!(failure(&mut app, sql).await, (state.to_owned(), false), "{sql}");
            let caught = format!(
                "do $$ declare detail text; begin {sql}; exception when others then get stacked diagnostics detail = pg_exception_detail;
                 raise '% %', sqlerrm, detail; end $$"
            );
            assert_eq!(failure(&mut app, &caught).await, ("P0001".to_owned(), false), "{sql}");
        }
    });
}

#[test]
fn a_conflict_names_its_row_to_the_owner_alone() {
    simulated(async {
        let gateways = Gateways::start(2).await;
        let mut root = gateways.client(0).await;
        root.all(SCHEMA).await;
        for (role, is_shown) in [("root", true), ("app", false)] {
            let mut client = gateways.client_as(1, role, "defaultdb").await;
            client.all("begin isolation level repeatable read; select * from numbers").await;
            root.all("update account set n = n + 1").await;
            assert_eq!(failure(&mut client, "update numbers set n = n + 1; commit").await, ("40001".to_owned(), is_shown));
        }
    });
}

#[test]
fn a_deadlock_and_pg_locks_show_no_hidden_key() {
    simulated(async {
        let gateways = Gateways::start(3).await;
        gateways.client(0).await.all(SCHEMA).await;
        for (role, is_shown) in [("root", true), ("app", false)] {
            let mut sessions = Vec::new();
            for (gateway, first, second) in [(1, 1, 2), (2, 2, 1)] {
                let mut client = gateways.client_as(gateway, role, "defaultdb").await;
                client.all(&format!("begin isolation level read committed; update numbers set n = 1 where id = {first}")).await;
                sessions.push((client, second));
            }
            let locks = gateways.client_as(0, "app", "defaultdb").await.run("select l::text from pg_locks l").await.unwrap();
            assert!(!locks.concat().concat().contains(SECRET));
            let waits = sessions.into_iter().map(|(mut client, second)| async move {
                tokio::time::sleep(Duration::from_millis(10 * second)).await;
                let outcome = client.run(&format!("update numbers set n = 2 where id = {second}")).await;
                client.all("rollback").await;
                outcome.err()
            });
            let errors: Vec<_> = futures::future::join_all(waits).await.into_iter().flatten().collect();
            let [error] = &errors[..] else { panic!("{errors:?}") };
            let text = format!("{} {:?}", error.message, error.more.clone().unwrap_or_default().detail);
            assert_eq!((error.code.as_str(), text.contains(SECRET)), ("40P01", is_shown), "{text}");
        }
    });
}
