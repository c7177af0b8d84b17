//! `pg_current_snapshot()` knows the open transactions of all gateways. The simulator's scenario `outbox` adds faults.

use crate::client::{Client, Gateways, simulated};

const READ: &str = "select body from outbox where tx < pg_snapshot_xmin(pg_current_snapshot()) order by tx, id";

async fn value(client: &mut Client, query: &str) -> String {
    client.run(query).await.expect(query).concat().join(" ")
}

#[test]
fn a_reader_stops_below_the_oldest_open_transaction() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let (mut reader, mut slow, mut quick) = (gateways.client(0).await, gateways.client(1).await, gateways.client(2).await);
        reader.all("create table outbox (id serial primary key, tx xid8 default pg_current_xact_id(), body text)").await;
        quick.all("insert into outbox (body) values ('first')").await;
        slow.all("begin; insert into outbox (body) values ('slow')").await;
        quick.all("insert into outbox (body) values ('quick')").await;
        assert_eq!(value(&mut reader, READ).await, "first");
        let open = value(&mut slow, "select pg_current_xact_id()").await;
        assert_eq!(value(&mut reader, "select pg_snapshot_xip(pg_current_snapshot())").await, open);
        assert_eq!(value(&mut slow, "select txid_snapshot_xmin(txid_current_snapshot())").await, open);
        slow.all("commit; begin; insert into outbox (body) values ('undone')").await;
        quick.all("insert into outbox (body) values ('last')").await;
        assert_eq!(value(&mut reader, READ).await, "first slow quick");
        slow.all("rollback").await;
        assert_eq!(value(&mut reader, READ).await, "first slow quick last");
    });
}

#[test]
fn a_transaction_that_ends_after_the_snapshot_is_open_in_it() {
    simulated(async {
        let gateways = Gateways::start(2).await;
        let (mut reader, mut writer) = (gateways.client(0).await, gateways.client(1).await);
        reader.all("create table t (id int primary key)").await;
        let id = value(&mut writer, "begin; insert into t values (1); select pg_current_xact_id()").await;
        reader.all("begin isolation level repeatable read; select * from t").await;
        writer.all("commit").await;
        let sees = format!("select count(*), pg_visible_in_snapshot('{id}', pg_current_snapshot()) from t");
        assert_eq!(value(&mut reader, &sees).await, "0 f");
        reader.all("commit").await;
        assert_eq!(value(&mut reader, &sees).await, "1 t");
    });
}

#[test]
fn a_snapshot_does_not_move_past_changes_that_an_unread_cursor_would_see() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let (mut reader, mut other) = (gateways.client(0).await, gateways.client(1).await);
        other.all("create table t (id int); create table watched (x int); insert into watched values (1)").await;
        for (change, outcome) in [("alter table t add a int", Ok("1")), ("update watched set x = 2; alter table t add b int", Err("40001"))]
        {
            reader.all("begin isolation level repeatable read; declare c cursor for select x from watched").await;
            other.all(change).await;
            let fetched = reader.run("insert into t values (0); fetch all from c").await.map(|rows| rows.concat().concat());
            assert_eq!(fetched.as_deref().map_err(|error| error.code.as_str()), outcome, "{change}");
            reader.all("rollback").await;
        }
    });
}
