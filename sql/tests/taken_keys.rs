//! An insert waits for the transaction that deletes or updates the row with its unique key, as in PostgreSQL.

use meridian_clock::controls::Control;

use crate::race_script::{needs, passes};

/// Tables whose column `k` is unique.
const TABLES: [&str; 5] = [
    "create table t (id int, k text primary key, n int)",
    "create table t (id int primary key, k text unique, n int)",
    "create table t (id int, k text, n int); create unique index on t (lower(k)) where n >= 0",
    "create table t (id int, k text unique, n int) partition by hash (k); create table t0 partition of t for values with (modulus 1, remainder 0)",
    "create table t (id int primary key, k text unique, n int) with (colocate_by = id)",
];
const FREEING: [&str; 2] = ["delete from t where id = 1", "update t set k = 'z' where id = 1"];
const INSERTS: [&str; 3] = [
    "insert into t values (2, 'a', 0) on conflict do nothing",
    "insert into t values (2, 'a', 0)",
    "insert into t select 2, 'a', 0 union all select 3, 'b', 0",
];

fn with_row(table: &str) -> String {
    format!("S: {table}\nS: insert into t values (1, 'a', 0)")
}

#[test]
fn an_insert_takes_the_key_that_a_commit_frees() {
    for (table, freeing) in TABLES.into_iter().flat_map(|table| FREEING.map(|freeing| (table, freeing))) {
        for (insert, block) in INSERTS.into_iter().flat_map(|insert| [(insert, "select"), (insert, "begin")]) {
            passes(&format!(
                "{}
                A: begin; {freeing}
                B: {block}
                B: {insert} => waits
                A: commit
                B: ...
                B: commit
                S: select id from t where k = 'a' => 2",
                with_row(table)
            ));
        }
    }
}

#[test]
fn a_task_that_is_queued_again_is_not_lost() {
    let script = format!(
        "{}
        A: begin; delete from t where id = 1
        B: begin; {} => waits
        A: commit
        B: ...
        B: commit
        S: select id from t => 2",
        with_row(TABLES[1]),
        INSERTS[0]
    );
    needs(Control::KeyWriters, &script);
}

#[test]
fn do_nothing_waits_at_serializable_too() {
    for (table, block) in TABLES.into_iter().flat_map(|table| [(table, "select"), (table, "begin; select")]) {
        passes(&format!(
            "{}
            A: begin; delete from t where id = 1
            B: set default_transaction_isolation = serializable
            B: {block}
            B: {} => waits
            A: commit
            B: ...
            B: commit
            S: select id from t => 2",
            with_row(table),
            INSERTS[0]
        ));
    }
}

#[test]
fn the_key_stays_taken_after_a_rollback() {
    for table in TABLES {
        passes(&format!(
            "{}
            A: begin; delete from t
            B: {} => waits
            C: {} => waits
            A: rollback
            B: ...
            C: ... => 23505
            S: select id from t => 1",
            with_row(table),
            INSERTS[0],
            INSERTS[1]
        ));
    }
}

#[test]
fn an_update_waits_for_the_key_too() {
    passes(&format!(
        "{}; insert into t values (2, 'b', 0)
        A: begin; delete from t where id = 1
        B: update t set k = 'a' where id = 2 => waits
        A: commit
        B: ...
        S: select id, k from t => 2 a",
        with_row(TABLES[1])
    ));
}

#[test]
fn do_nothing_does_not_wait_for_a_lock_alone_and_keeps_none() {
    for table in TABLES {
        passes(&format!(
            "{}
            A: begin; select from t for update
            B: begin; {}
            A: update t set n = 1; commit
            A: begin; update t set n = 2
            B: {} => waits
            A: commit
            B: ...
            A: delete from t
            B: commit",
            with_row(table),
            INSERTS[0],
            INSERTS[0]
        ));
    }
}

#[test]
fn the_deleter_may_insert_the_key_again_while_an_insert_waits() {
    for table in TABLES {
        passes(&format!(
            "{}
            A: begin; delete from t
            B: begin; {} => waits
            A: insert into t values (7, 'a', 0); commit
            B: ...
            B: commit
            S: select id from t => 7",
            with_row(table),
            INSERTS[0]
        ));
    }
}

#[test]
fn the_wait_obeys_the_lock_timeout_and_survives_a_lease_transfer() {
    passes(&format!(
        "{}
        A: begin; delete from t
        transfer
        C: set lock_timeout = '100ms'
        C: {} => 55P03
        B: {} => waits
        transfer
        A: commit
        B: ...
        S: select id from t => 2",
        with_row(TABLES[1]),
        INSERTS[0],
        INSERTS[0]
    ));
}
