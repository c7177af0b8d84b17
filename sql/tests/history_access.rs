//! Who may name a past time.

use std::time::Duration;

use crate::client::{Client, Gateways, simulated};

/// The values of the answer, or its SQLSTATE. It ends the transaction.
async fn answer(client: &mut Client, sql: &str) -> String {
    let answer = client.run(sql).await.map_or_else(|error| error.code.as_str().to_owned(), |rows| rows.concat().join(" "));
    client.all("rollback").await;
    answer
}

/// Returns sessions of root and of `app`, whose view has shown two rows until 30 seconds ago.
async fn with_narrowed_view(gateways: &Gateways) -> (Client, Client) {
    let mut root = gateways.client(0).await;
    root.all("create role app login; create table t (id int primary key); insert into t values (1), (2)").await;
    root.all("create view v as select id from t; grant select on v to app").await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    root.all("create or replace view v as select id from t where id = 1").await;
    tokio::time::sleep(Duration::from_secs(30)).await;
    (root, gateways.client_as(1, "app", "defaultdb").await)
}

#[test]
fn naming_a_time_is_a_right() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let (mut root, mut app) = with_narrowed_view(&gateways).await;
        let time = answer(&mut root, "select now() - interval '60s'").await;
        let reads = [
            "select count(*) from v as of system time '-60s'".to_owned(),
            "begin as of system time '-60s'; select count(*) from v".to_owned(),
            "begin; set transaction as of system time '-60s'; select count(*) from v".to_owned(),
            format!("begin isolation level repeatable read; set transaction snapshot '{time}'; select count(*) from v"),
        ];
        for (change, outcome) in [
            ("select", "42501"),
            ("grant pg_read_history to app", "2"),
            ("revoke pg_read_history from app; grant pg_read_all_data to app", "42501"),
            ("alter database defaultdb owner to app", "2"),
        ] {
            root.all(change).await;
            // A read in the past obeys the newest catalog that its gateway knows, and looks for a newer one before it refuses.
            if outcome == "42501" {
                app.all("select from v").await;
            }
            for read in &reads {
                assert_eq!(answer(&mut app, read).await, outcome, "{change}: {read}");
            }
        }
    });
}

#[test]
fn every_role_keeps_bounded_staleness() {
    simulated(async {
        let gateways = Gateways::start(2).await;
        let (_root, mut app) = with_narrowed_view(&gateways).await;
        for time in ["follower_read_timestamp()", "with_max_staleness('1h')", "with_min_timestamp(now() - interval '1h')"] {
            assert_eq!(answer(&mut app, &format!("select count(*) from v as of system time {time}")).await, "1", "{time}");
        }
        assert_eq!(answer(&mut app, "select count(*) from v as of system time '-1ms'").await, "42501");
    });
}

#[test]
fn a_snapshot_can_be_imported_while_its_exporter_is_open() {
    simulated(async {
        let gateways = Gateways::start(3).await;
        let (mut root, mut app) = with_narrowed_view(&gateways).await;
        let mut exporter = gateways.client_as(1, "app", "defaultdb").await;
        // Beside a user's routine, a statement calls the session's functions in another way.
        root.run("create function one() returns int language plpgsql as 'begin return 1; end'").await.unwrap();
        let name = exporter
            .run("begin isolation level repeatable read; select pg_export_snapshot() where one() = 1")
            .await
            .unwrap()
            .concat()
            .concat();
        tokio::time::sleep(Duration::from_millis(10)).await;
        root.all("delete from t").await;
        let import =
            |name: &str| format!("begin isolation level repeatable read; set transaction snapshot '{name}'; select count(*) from v");
        assert_eq!(answer(&mut app, &import(&name)).await, "1");
        for (at, digit) in name.char_indices().filter(|(_, character)| character.is_ascii_hexdigit()) {
            let forged = format!("{}{}{}", &name[..at], u8::from(digit == '0'), &name[at + 1..]);
            assert_eq!(answer(&mut app, &import(&forged)).await, "22023", "{forged} for {name}");
        }
        exporter.all("commit").await;
        assert_eq!(answer(&mut app, &import(&name)).await, "22023");
        assert_eq!(answer(&mut root, &import(&name)).await, "1");
    });
}
