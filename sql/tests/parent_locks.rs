//! A child's writer locks its parent's row, whichever unique key the foreign key refers to.

use meridian_clock::controls::Control;

use crate::race_script::{needs, passes};

const COLLATION: &str = "S: create collation ci (provider = icu, locale = 'und-u-ks-level2', deterministic = false)";
/// Parents whose key `k` lies in a secondary index.
const PARENTS: [&str; 4] = [
    "create table p (id int primary key, k text unique, n int)",
    "create table p (id int, k text collate ci primary key, n int)",
    "create table p (id int, k text unique, n int) partition by hash (k); create table p0 partition of p for values with (modulus 1, remainder 0)",
    "create table p (id int primary key, k text unique, n int) with (colocate_by = id)",
];

fn family(parent: &str) -> String {
    let collation = if parent.contains("collate") { "collate ci" } else { "" };
    format!(
        "{COLLATION}
        S: {parent}
        S: create table c (k text {collation} references p (k) on delete cascade); insert into p values (1, 'a', 0), (2, 'b', 0)"
    )
}

#[test]
fn for_update_keeps_new_children_out() {
    for parent in PARENTS {
        let script = format!(
            "{}
            A: begin; select from p where k = 'a' for update
            B: insert into c values ('b'), ('a') => waits
            A: delete from p where k = 'a'
            A: commit
            B: ... => 23503
            S: select count(*) from c => 0",
            family(parent)
        );
        needs(Control::ParentRowLock, &script);
    }
}

#[test]
fn a_child_goes_on_after_a_lock_that_changed_nothing() {
    for level in ["read committed", "repeatable read", "serializable"] {
        passes(&format!(
            "{}
            A: begin; select from p where id = 1 for update
            B: begin isolation level {level}
            B: insert into c values ('a') => waits
            A: commit
            B: ...
            B: commit
            S: select k from c => a",
            family(PARENTS[0])
        ));
    }
}

#[test]
fn a_new_child_holds_its_parent_against_for_update_but_not_against_updates() {
    let script = format!(
        "{}
        A: begin; insert into c values ('a')
        B: update p set n = 1 where id = 1
        B: select id from p for update skip locked => 2
        B: select from p where id = 1 for update nowait => 55P03
        A: commit
        B: begin; update p set n = 2 where id = 2
        A: insert into c values ('b')
        B: commit",
        family(PARENTS[0])
    );
    needs(Control::ParentRowLock, &script);
}

#[test]
fn a_child_gets_the_row_that_has_taken_over_the_key() {
    passes(&format!(
        "{}
        A: begin; select from p where id = 1 for update
        B: begin
        B: insert into c values ('a') => waits
        A: delete from p where id = 1; insert into p values (3, 'a', 0); commit
        B: ...
        A: select id from p for update skip locked => 2
        B: commit",
        family(PARENTS[0])
    ));
}

/// Statements that change no key of the parent `a`.
const KEEPING_KEYS: [&str; 4] = [
    "update p set k = 'a', n = n + 1 where k = 'a'",
    "update p set k = 'a', n = n + 1 where id = 1",
    "update p set k = k, n = n + 1 where n >= 0",
    "merge into p using (values ('a')) s (k) on p.k = s.k when matched then update set n = n + 1",
];

#[test]
fn writers_of_children_may_both_update_the_parent_if_its_keys_stay() {
    let covering = "create table p (id int primary key, k text, n int, unique (k) include (n))";
    let other_indexes = format!("{}; create unique index on p (id, (n + 1)); create unique index on p (id) where n = 0", PARENTS[0]);
    for parent in [PARENTS[0], PARENTS[1], PARENTS[3], covering, &other_indexes] {
        for update in KEEPING_KEYS {
            passes(&format!(
                "{}
                A: begin; insert into c values ('a')
                B: begin; insert into c values ('a')
                A: {update}
                B: {update} => waits
                A: commit
                B: ...
                B: commit
                S: select n, (select count(*) from c) from p where k = 'a' => 2 2",
                family(parent)
            ));
        }
    }
}

#[test]
fn a_change_of_a_key_waits_for_key_share() {
    let merge = "merge into p using (values (1)) s (id) on p.id = s.id when matched then";
    let changes = ["update p set k = 'z' where id = 1", "update p set k = k || 'z'"].map(str::to_owned);
    let merges = ["update set k = 'z'", "update set id = 9", "delete"].map(|action| format!("{merge} {action}"));
    for change in changes.into_iter().chain(merges) {
        passes(&format!(
            "{}
            A: begin; select from p where id = 1 for key share
            B: {change} => waits
            A: commit
            B: ...
            S: select count(*) from p where id = 1 and k = 'a' => 0",
            family(PARENTS[0])
        ));
    }
}

#[test]
fn a_change_of_a_key_does_not_hold_the_row_while_it_waits() {
    passes(&format!(
        "{}
        A: begin; insert into c values ('a')
        B: update p set k = 'z', n = n + 1 where id = 1 returning n => waits
        A: delete from c; update p set n = 5 where id = 1
        A: commit
        B: ... => 6",
        family(PARENTS[0])
    ));
}

#[test]
fn a_change_of_a_key_keeps_the_lock_of_an_earlier_statement_while_it_waits() {
    passes(&format!(
        "{}
        A: begin; select from p where id = 1 for key share
        B: begin; select from p where id = 1 for no key update
        B: update p set k = 'z' where id = 1 => waits
        C: select from p where id = 1 for share nowait => 55P03
        A: commit
        B: ...",
        family(PARENTS[0])
    ));
}

#[test]
fn an_upsert_needs_only_the_row_that_it_updates() {
    let upsert = "insert into p values (1, 'b', 0) on conflict (k) do update set n = 7";
    passes(&format!(
        "{}
        A: begin; {upsert}
        B: begin; select id from p for update skip locked => 1
        A: commit
        A: {upsert} returning id => 2
        A: insert into p values (1, 'c', 0) on conflict (k) do update set n = 7 => waits
        B: commit
        A: ... => 23505",
        family(PARENTS[0])
    ));
}

#[test]
fn the_locks_of_an_ended_transaction_are_free() {
    let round = |end: &str| {
        format!("A: begin; select from p for update; {end}; select count(*) from (select from p for update skip locked) p => 2\n")
    };
    passes(&format!("{}\n{}{}", family(PARENTS[0]), round("commit").repeat(20), round("rollback").repeat(20)));
}

#[test]
fn a_request_that_does_not_wait_gives_up_only_on_a_holder() {
    passes(&format!(
        "{}
        A: begin; select from p where id = 1 for share
        C: select from p where id = 1 for update => waits
        B: select id from p where id = 1 for key share skip locked => 1
        B: select id from p where id = 1 for share nowait => 1
        B: select id from p where id = 1 for share => waits",
        family(PARENTS[0])
    ));
}

#[test]
fn a_wait_is_listed_beside_very_many_locks() {
    passes(
        "S: create table t (id int primary key); insert into t select generate_series(1, 20500)
        A: begin; select count(*) from (select from t for update) t
        B: select from t where id = 20400 for update => waits
        E: select sum(cardinality(pg_blocking_pids(pid))) from pg_stat_activity => 1",
    );
}

#[test]
fn an_action_for_many_parents_locks_only_their_children() {
    let setup = "S: create table p (id int primary key); create table c (id int primary key, p int references p on delete cascade)
        S: insert into p select generate_series(1, 100); insert into c select id, id from p";
    passes(&format!(
        "{setup}
        B: begin; select from c where id = 100 for update
        A: begin; delete from p where id < 99
        C: select id from c for update skip locked => 99"
    ));
    passes(&format!(
        "{setup}
        B: begin; update c set id = -id where id = 50
        A: delete from p where id < 99 => waits
        B: commit
        A: ...
        S: select id from c => 99 100"
    ));
}

/// `A` and `C` are far from the rows, so they lock parents in the round of their unique keys.
const ORDERS: &str = "S: create table p (id int primary key); insert into p values (1), (2), (3)
    S: create table c (id int primary key, code int unique, p int references p); insert into c values (1, 1, 3)";

#[test]
fn a_distant_writer_holds_no_parent_while_it_waits_for_a_key() {
    for statement in ["insert into c values (3, 2, 1)", "update c set code = 2, p = 1 where id = 1"] {
        passes(&format!(
            "{ORDERS}
            B: begin; insert into c values (2, 2, 2)
            A: begin
            A: {statement} => waits
            B: delete from p where id = 1
            B: rollback
            A: ...
            C: select from p where id = 1 for update nowait => 55P03"
        ));
    }
}

#[test]
fn a_distant_writer_reports_a_duplicate_before_a_missing_parent() {
    passes(&format!(
        "{ORDERS}
        A: begin; savepoint s
        A: insert into c values (2, 1, 9) => 23505
        A: rollback to s
        A: insert into c values (2, 2, 9) => 23503
        A: rollback to s
        B: begin; delete from p where id = 1
        A: insert into c values (2, 2, 1) => waits
        B: commit
        A: ... => 23503"
    ));
}

#[test]
fn a_merge_that_changes_no_key_lets_others_lock_for_key_share() {
    for (assignment, outcome) in [("code = 5", "55P03"), ("p = 1", "1")] {
        passes(&format!(
            "{ORDERS}
            A: begin; merge into c using (values (1)) s (id) on c.id = s.id when matched then update set {assignment}
            B: select id from c where id = 1 for key share nowait => {outcome}"
        ));
    }
}
