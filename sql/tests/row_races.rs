//! Races between sessions over rows ([`crate::race_script`] has the format). Each rule that has a control switch is also shown to be needed.

use std::time::Duration;

use meridian_clock::controls::Control;
use meridian_txn::solo::NetworkFaults;
use tokio::time::sleep;

use crate::client::{Gateways, simulated};
use crate::race_script::{needs, passes, switch_off_for_this_run};

const LEVELS: [&str; 3] = ["read committed", "repeatable read", "serializable"];
const TABLE: &str =
    "S: create table t (id int primary key, v int); create table log (n int primary key); insert into t values (1, 0), (2, 0)";
const FAMILY: &str = "S: create table p (id int primary key, n int); insert into p values (1, 0), (2, 0)";

#[test]
fn the_holder_of_a_lost_lock_does_not_commit() {
    let afterwards = ["select 1", "insert into log values (1)", "update t set v = 1 where id = 1"];
    for (level, then) in LEVELS.into_iter().flat_map(|level| afterwards.map(|then| (level, then))) {
        for lock in ["where id = 1 for update", "where id < 2 for share"] {
            let script = format!(
                "{TABLE}
                A: begin isolation level {level}; select * from t {lock}
                failover
                B: begin; select * from t where id = 1 for update; commit
                A: {then}
                A: commit => 40001"
            );
            needs(Control::UnbrokenLocks, &script);
        }
    }
}

#[test]
fn a_lock_that_is_handed_over_is_unbroken() {
    passes(&format!(
        "{TABLE}
        failover
        A: begin; select * from t for update
        transfer
        B: select * from t where id = 1 for update => waits
        A: update t set v = 1 where id = 1; commit
        B: ... => 1 1"
    ));
}

#[test]
fn plain_writes_and_references_survive_a_failover() {
    for level in LEVELS {
        passes(&format!(
            "{FAMILY}; create table c (id int primary key, p int references p)
            A: begin isolation level {level}; update p set n = 1 where id = 2; insert into c values (1, 1)
            failover
            A: commit"
        ));
    }
}

#[test]
fn a_lost_lock_on_a_parent_leaves_no_orphan() {
    for level in LEVELS {
        let tables = format!("{FAMILY}; create table c (id int primary key, p int references p on delete cascade)");
        let child_first = format!(
            "{tables}
            A: begin isolation level {level}; insert into c values (1, 1)
            failover
            B: begin; delete from p where id = 1
            A: commit => 40001
            B: commit"
        );
        needs(Control::UnbrokenLocks, &child_first);
        let parent_first = format!(
            "{tables}
            B: begin isolation level {level}; delete from p where id = 1
            failover
            A: insert into c values (1, 1)
            B: commit => 40001"
        );
        if level == "read committed" { needs(Control::UnbrokenLocks, &parent_first) } else { passes(&parent_first) }
    }
}

#[test]
fn a_cascade_through_a_unique_column_is_validated() {
    let script = format!(
        "{FAMILY}; create table c (id int primary key, p int unique references p on delete cascade)
        A: begin isolation level repeatable read; select count(*) from p
        B: insert into c values (10, 1)
        A: delete from p where id = 1; commit => 40001"
    );
    needs(Control::ConstraintPointReads, &script);
}

#[test]
fn a_check_that_was_rolled_back_is_not_validated() {
    passes(&format!(
        "{FAMILY}; create table c (id int primary key, p int references p); insert into c values (10, 1)
        A: begin isolation level repeatable read; update p set n = 1 where id = 2; savepoint s
        A: delete from p where id = 1 => 23503
        B: delete from c
        A: rollback to s; update p set n = 2 where id = 2; commit"
    ));
}

#[test]
fn a_cascade_follows_a_child_that_moves() {
    for change in ["update c set id = 11 where id = 10", "update c set id = 11 where id = 10; update c set id = 10 where id = 9"] {
        let script = format!(
            "{FAMILY}; create table c (id int primary key, p int references p on delete cascade); insert into c values (9, 1), (10, 1)
            S: create index on c (p)
            A: begin; {change}
            B: delete from p where id = 1 => waits
            A: commit
            B: ...
            S: select count(*) from c => 0"
        );
        needs(Control::MovedRows, &script);
    }
}

#[test]
fn a_waiter_follows_a_row_to_another_partition() {
    for (index, update) in
        [("create index on c (id)", "where id = 10"), ("select 1", "where id = 10"), ("select 1", "from t where c.id = t.id * 10")]
    {
        let script = format!(
            "{TABLE}; create table c (id int, s text, n int) partition by list (s)
            S: create table c1 partition of c for values in ('done'); create table c2 partition of c for values in ('new')
            S: insert into c values (10, 'new', 0); {index}
            A: begin; update c set s = 'done'
            B: update c set n = n + 1 {update} returning s, n => waits
            S: select s from c => new
            A: commit
            B: ... => done 1"
        );
        needs(Control::MovedRows, &script);
    }
}

#[test]
fn every_kind_of_lock_follows_a_row_to_its_new_key() {
    for strength in ["key share", "share", "no key update", "update"] {
        let script = format!(
            "{TABLE}
            A: begin; update t set id = 3 where id = 2
            B: select id from t where random() >= v for {strength} => waits
            A: commit
            B: ... => 1 3"
        );
        needs(Control::MovedRows, &script);
    }
}

#[test]
fn a_waiter_does_not_take_a_new_row_for_a_deleted_one() {
    passes(&format!(
        "{TABLE}
        A: begin; delete from t where id = 1; insert into t values (3, 0)
        B: update t set v = 1 returning id => waits
        S: select count(*) from t => 2
        A: commit
        B: ... => 2"
    ));
}

#[test]
fn a_statement_has_one_snapshot_after_a_wait() {
    for rows in ["", "where id in (1, 2, 3)"] {
        let script = format!(
            "{TABLE}
            A: begin; update t set v = 1; insert into t values (3, 0)
            B: with d as (delete from t {rows}) insert into log select id from t {rows} => waits
            A: commit
            B: ...
            S: select (select count(*) from t) + (select count(*) from log) => 3"
        );
        needs(Control::StatementSnapshot, &script);
    }
}

#[test]
fn an_upsert_waits_for_the_delete_of_its_key() {
    let upserts = ["(2, 'a', 0) on conflict (e) do update set n = 9", "(1, 'a', 0) on conflict (id) do update set n = 9", "(1, 'a', 0)"];
    for upsert in upserts {
        passes(&format!(
            "S: create table t (id int primary key, e text unique, n int); insert into t values (1, 'a', 5)
            A: begin; delete from t where id = 1
            B: begin; insert into t values {upsert} returning n => waits
            A: commit
            B: ... => 0
            B: commit"
        ));
    }
}

#[test]
fn an_upsert_does_not_wait_for_children() {
    for key in ["id", "code"] {
        passes(&format!(
            "S: create table t (id int primary key, code int unique, n int); insert into t values (1, 1, 0)
            S: create table c (t int references t ({key}))
            A: begin; insert into c values (1)
            B: begin; insert into c values (1)
            A: insert into t values (1, 1, 0) on conflict ({key}) do update set n = t.n + 1
            B: insert into t values (1, 1, 0) on conflict ({key}) do update set n = t.n + 1 returning n => waits
            A: commit
            B: ... => 2
            B: commit"
        ));
    }
}

/// Upserts release locks and wait again. The reports of waits that are over must not add up to a deadlock.
#[test]
fn contended_upserts_over_a_slow_network_do_not_deadlock() {
    simulated(async {
        let gateways = Gateways::start(3).await;
        let mut admin = gateways.client(0).await;
        admin.all("create table t (id int primary key, name int unique, n int); insert into t values (1, 1, 0)").await;
        gateways.cluster.set_network(NetworkFaults { delay_ms_max: 80, ..NetworkFaults::default() });
        let mut writers = Vec::new();
        for writer in 0..6 {
            let mut client = gateways.client(writer % 3).await;
            writers.push(tokio::spawn(async move {
                for _ in 0..20 {
                    let upsert = "insert into t values (1, 1, 0) on conflict (id) do update set n = t.n + 1";
                    client.all(&format!("begin isolation level read committed; {upsert}; commit")).await;
                }
            }));
        }
        for writer in writers {
            writer.await.unwrap();
        }
        assert_eq!(admin.run("select n from t").await.unwrap(), [["120"]]);
    });
}

const BOOKINGS: &str = "S: create extension btree_gist; create table b (id int primary key, room int, d int4range, exclude using gist (room with =, d with &&))";

#[test]
fn bookings_wait_only_for_those_that_they_overlap() {
    passes(&format!(
        "{BOOKINGS}
        A: begin; insert into b values (1, 1, '[0,5)')
        B: begin; insert into b values (2, 2, '[0,5)')
        A: insert into b values (3, 2, '[10,12)')
        B: insert into b values (4, 1, '[10,12)')
        A: commit
        B: commit"
    ));
    for (end, outcome) in [("commit", "23P01"), ("rollback", "2")] {
        let script = format!(
            "{BOOKINGS}
            A: begin; insert into b values (1, 1, '[0,5)')
            B: insert into b values (2, 1, '[4,6)') returning id => waits
            A: insert into b values (3, 1, '[5,8)'); {end}
            B: ... => {outcome}"
        );
        needs(Control::ExclusionClaims, &script);
    }
}

#[test]
fn overlapping_bookings_never_both_commit() {
    let many = "insert into b select g, 1, int4range(g, g + 1) from generate_series(1, 100) g";
    for first in ["insert into b values (1, 1, '[0,5)')", many] {
        passes(&format!(
            "{BOOKINGS}
            A: begin; {first}
            failover
            B: insert into b values (0, 1, '[4,6)')
            A: commit => 40001"
        ));
    }
    for second in ["insert into b values (1, 1, '[0,5)')", many] {
        passes(&format!(
            "{BOOKINGS}
            A: begin isolation level repeatable read; select count(*) from b
            B: insert into b values (0, 1, '[4,6)')
            A: {second}; commit => 40001"
        ));
    }
}

#[test]
fn a_booking_beside_a_newer_one_commits_at_repeatable_read() {
    passes(&format!(
        "{BOOKINGS}
        A: begin isolation level repeatable read; select count(*) from b
        B: insert into b values (0, 1, '[4,6)')
        A: insert into b values (1, 1, '[6,8)')
        A: select id from b => 1
        B: insert into b values (2, 1, '[8,9)')
        A: commit"
    ));
}

#[test]
fn rollback_to_releases_the_locks_taken_since_the_savepoint() {
    let locks = ["update t set v = 2", "delete from t where id = 2", "select * from t for update", "insert into t values (3, 0)"];
    for (level, lock) in LEVELS.into_iter().flat_map(|level| locks.map(|lock| (level, lock))) {
        passes(&format!(
            "{TABLE}
            A: begin isolation level {level}; select * from t where id = 1 for share; savepoint s
            A: {lock}; select pg_advisory_xact_lock(7)
            A: rollback to s
            B: begin; update t set v = 3 where id = 2; insert into t values (3, 0); select pg_advisory_xact_lock(7)
            B: select * from t where id = 1 for share
            B: update t set v = 3 where id = 1 => waits
            A: commit
            B: ...
            B: commit"
        ));
    }
}

#[test]
fn a_statement_that_fails_after_a_savepoint_releases_its_locks() {
    passes(&format!(
        "{TABLE}
        B: begin; update t set v = 1 where id = 2
        A: begin; savepoint s; set lock_timeout = '100ms'
        A: update t set v = 2 => 55P03
        B: update t set v = 1 where id = 1; commit
        A: rollback to s; insert into log values (1); commit"
    ));
}

/// A session replaces rows under their unique keys while the index is being built. Every row must have its entry afterwards.
async fn rows_without_entry() -> Vec<String> {
    const ROWS: u32 = 400;
    let gateways = Gateways::start(5).await;
    let (mut builder, mut writer) = (gateways.client(1).await, gateways.client(0).await);
    builder.all(&format!("create table t (id int primary key, k int); insert into t select g, g from generate_series(1, {ROWS}) g")).await;
    // The builder is far from the leaseholder and the writers are beside it, so that many of them come between its steps.
    gateways.cluster.set_network(NetworkFaults { delay_ms_max: 40, ..NetworkFaults::default() });
    let mut writers = Vec::new();
    for k in 1..=100_u64 {
        let mut writer = gateways.client(0).await;
        writers.push(tokio::spawn(async move {
            sleep(Duration::from_millis(10 * k)).await;
            let (insert, delete) = (format!("insert into t values (-{k}, {k})"), format!("delete from t where id = {k}"));
            // Once the old row has its entry, the insert is a duplicate.
            let _ = writer.block(&[&insert, &delete], Duration::ZERO).await;
        }));
    }
    builder.all("create unique index on t (k)").await;
    for writer in writers {
        writer.await.unwrap();
    }
    let all = format!("insert into t select 1000 + g, g from generate_series(1, {ROWS}) g on conflict (k) do nothing returning k");
    writer.run(&all).await.unwrap().concat()
}

#[test]
fn a_unique_index_has_the_rows_that_were_replaced_while_it_was_built() {
    simulated(async {
        assert_eq!(rows_without_entry().await, Vec::<String>::new());
        switch_off_for_this_run(Control::IndexEntryOwner);
        assert_ne!(rows_without_entry().await, Vec::<String>::new());
    });
}

#[test]
fn a_waiter_does_not_keep_the_key_that_a_row_has_left() {
    for rows in ["name = 7", "name + 0 = 7"] {
        passes(&format!(
            "S: create table m (id int primary key, name int, n int); create index on m (name); insert into m values (1, 7, 0), (5, 8, 0)
            A: begin; update m set id = 2 where id = 1
            B: begin; select 1
            B: update m set n = n + 1 where {rows} => waits
            A: commit
            B: ...
            S: set lock_timeout = 100; insert into m values (1, 9, 0)
            B: commit
            S: select n from m where id = 2 => 1"
        ));
    }
}

#[test]
fn a_waiter_knows_the_types_of_the_row_that_it_gets() {
    for level in ["read committed", "serializable"] {
        passes(&format!(
            "S: create type e as enum ('a'); create type c as (x int)
            S: create table t (id int primary key, e e[], c c, s text); insert into t values (1, '{{a}}', row(1))
            A: begin; select * from t for update
            B: set default_transaction_isolation = '{level}'
            B: update t set s = e[1]::text, c.x = 5 returning s => waits
            S: alter type e add value 'b'
            S: alter type c add attribute y int => waits
            A: update t set e = '{{b}}', c = row(2); commit
            B: ... => b
            S: ...
            S: update t set c.y = 2
            S: select s, c from t => b (5,2)"
        ));
    }
}

#[test]
fn the_first_use_of_xmin_waits_for_writers_and_outlives_a_rollback() {
    for level in LEVELS {
        passes(&format!(
            "{TABLE}
            A: begin; update t set v = 1 where id = 1
            B: begin isolation level {level}; select count(*) from log
            B: select v from t where id = 1 and xmin is not null => waits
            A: commit
            B: ... => 1
            B: rollback
            A: begin; update t set v = 2 where id = 1
            B: select v from t where id = 1 and xmin is not null => 1"
        ));
    }
}

#[test]
fn of_two_updates_with_one_xmin_only_the_first_finds_its_row() {
    for id in ["id = 1", "v = 0 and id < 2"] {
        let update = format!("update t set v = 0 where {id} and xmin = (select version from seen) returning id");
        passes(&format!(
            "{TABLE}
            S: create table seen (version xid)
            S: insert into seen select xmin from t where id = 1
            A: begin
            A: {update} => 1
            B: with changed as ({update}) select count(*) from changed => waits
            A: commit
            B: ... => 0"
        ));
    }
}

#[test]
fn a_row_that_is_locked_by_ctid_is_one_that_still_matches() {
    passes(&format!(
        "{TABLE}
        A: begin; update t set v = 1 where id = 1
        B: with l as (select id from t where ctid in (select ctid from t where v = 0 and id = 1) for update) select count(*) from l => waits
        A: commit
        B: ... => 0"
    ));
}

#[test]
fn a_writer_with_an_older_snapshot_records_xmin() {
    for level in LEVELS {
        passes(&format!(
            "{TABLE}
            A: begin isolation level {level}; select * from t
            S: select count(distinct xmin::text) from t => 1
            A: update t set v = v where id = 1
            A: commit
            S: select count(distinct xmin::text) from t => 2"
        ));
    }
}

#[test]
fn a_row_that_was_found_by_ctid_is_not_changed_after_another_update() {
    for found in ["in (select ctid from t where v = 0)", "= any (array(select ctid from t where v = 0))"] {
        passes(&format!(
            "{TABLE}
            A: begin; update t set v = 1 where id = 1
            B: delete from t where ctid {found} => waits
            A: commit
            B: ...
            S: select id from t => 1"
        ));
    }
}

#[test]
fn a_write_through_a_view_locks_the_view() {
    for write in ["insert into v values (7, 7)", "update v set v = 7", "delete from v where v = 0"] {
        passes(&format!(
            "{TABLE}; create table o (like t); create view v as select * from t
            A: begin; create or replace view v as select * from o; insert into o table t
            B: {write} => waits
            A: commit
            B: ...
            S: select count(*), sum(v) from t => 2 0"
        ));
    }
}

#[test]
fn lock_table_on_a_view_locks_the_views_below_it() {
    passes(&format!(
        "{TABLE}; create table o (like t); create view below as select * from t; create view above as select * from below
        A: begin; lock table above in share mode
        B: create or replace view below as select * from o => waits
        A: commit
        B: ..."
    ));
}

#[test]
fn a_write_locks_related_tables_only_for_the_foreign_keys_that_it_needs() {
    passes(&format!(
        "{FAMILY}; create table c (id int primary key, p int references p on delete cascade, n int); insert into c values (1, 1, 0)
        A: begin; lock table c
        B: update p set n = 1
        B: insert into p values (1, 2) on conflict (id) do update set n = 2
        B: delete from p where id = 2 => waits
        A: commit; begin; lock table p
        B: ...
        B: update c set n = 1
        B: update c set p = null => waits
        A: commit
        B: ...
        A: begin; lock table p
        B: delete from c"
    ));
}

#[test]
fn a_change_of_an_unrelated_type_does_not_fail_a_writer() {
    passes(&format!(
        "{TABLE}; create type e as enum ('a'); insert into log values (1)
        A: begin isolation level repeatable read; select * from log
        B: update log set n = 2; alter type e add value 'b'; alter database defaultdb set work_mem = 999
        B: begin; lock table t; commit
        A: insert into t values (9, 9); commit"
    ));
}

#[test]
fn an_exported_snapshot_does_not_move() {
    for level in ["repeatable read", "serializable"] {
        passes(&format!(
            "{TABLE}
            A: begin isolation level {level}; select pg_export_snapshot()
            B: update t set v = 9; create table n (x int)
            A: select * from n => 40001"
        ));
    }
}

#[test]
fn system_tables_keep_their_rows_when_the_snapshot_moves() {
    let count = "select count(*) from pg_class where relname = 'n'";
    passes(&format!(
        "A: begin isolation level serializable; {count} => 0
        B: create table n (x int)
        A: select * from n
        A: {count} => 0
        A: select pg_advisory_xact_lock(1)
        A: {count} => 1"
    ));
}

#[test]
fn a_temporary_table_whose_type_was_dropped_is_not_read() {
    passes(
        "S: create type e as enum ('a')
        A: create temp table u (v e); insert into u values ('a')
        S: drop type e
        A: select * from u => 42704
        A: drop table u",
    );
}

#[test]
fn a_skipped_row_locks_none_of_its_keys() {
    passes(
        "S: create table t (id int primary key, k int unique); insert into t values (1, 1)
        A: begin; insert into t values (1, 7) on conflict do nothing
        B: insert into t values (7, 7)",
    );
}

#[test]
fn an_alter_table_that_changes_nothing_locks_its_table() {
    passes(&format!(
        "{TABLE}
        A: begin; alter table t drop column if exists z
        B: insert into t values (3, 3) => waits
        A: commit
        B: ..."
    ));
}

#[test]
fn a_writer_with_an_old_snapshot_obeys_the_present_types() {
    passes(
        "S: create domain d as int; create table t (id int primary key, v d)
        A: begin isolation level repeatable read; insert into t values (1, 1)
        B: alter domain d add check (value > 0) not valid
        A: insert into t values (2, -1) => 23514",
    );
}

#[test]
fn an_old_snapshot_keeps_no_access_that_a_view_or_a_dropped_table_gave() {
    for (relation, change, error) in [
        ("v", "alter view v set (security_invoker = true)", "42501"),
        ("v", "create or replace view v as select * from t where false", "40001"),
        ("log", "revoke select on log from r; drop table log", "40001"),
    ] {
        passes(&format!(
            "{TABLE}; create role r; create view v as table t; grant select on v, log to r
            A: set role r
            A: begin isolation level repeatable read; table {relation}
            B: {change}
            A: table {relation} => {error}"
        ));
    }
}

#[test]
fn a_schema_change_with_an_old_snapshot_lists_newer_tables() {
    passes(&format!(
        "{TABLE}; create role r
        A: begin isolation level repeatable read; table t
        B: create table n (i int); grant select on n to r
        A: revoke all on all tables in schema public from r; commit
        S: select has_table_privilege('r', 'n', 'select') => f"
    ));
}

const REGIONS: &str = "S: alter database defaultdb primary region \"us-east\"";

#[test]
fn a_region_is_not_dropped_with_the_rows_of_a_new_table() {
    passes(&format!(
        "{REGIONS}; alter database defaultdb add region \"eu-west\"
        B: begin; create table t (id int primary key) locality regional by row; insert into t (id, crdb_region) values (1, 'eu-west')
        A: alter database defaultdb drop region \"eu-west\" => waits
        B: commit
        A: ... => 2BP01
        S: select count(*) from t => 1"
    ));
}

#[test]
fn a_scan_of_all_regions_does_not_hold_when_a_region_is_added() {
    passes(&format!(
        "{REGIONS}; create table t (id int primary key) locality regional by row; create table o (i int)
        A: begin isolation level serializable; select count(*) from t => 0
        S: alter database defaultdb add region \"eu-west\"
        B: begin isolation level serializable; table o; insert into t (id, crdb_region) values (2, 'eu-west'); commit
        A: insert into o values (1); commit => 40001"
    ));
}

#[test]
fn a_serializable_read_of_whole_rows_does_not_hold_when_a_column_is_added() {
    for (read, outcome) in [("t::text", " => 40001"), ("*", " => 40001"), ("id", "")] {
        passes(&format!(
            "{TABLE}
            A: begin isolation level serializable; select {read} from t where id = 1
            B: begin isolation level serializable; table log; alter table t add z int; update t set z = 1; commit
            A: insert into log values (1); commit{outcome}"
        ));
    }
}

#[test]
fn the_first_statement_of_a_block_is_retried_after_a_deadlock() {
    passes(&format!(
        "{TABLE}
        A: begin; update t set v = 1 where id = 2
        B: begin; update t set v = v + 10 => waits
        A: update t set v = 1 where id = 1
        A: commit
        B: ...
        B: commit; select sum(v) from t => 22"
    ));
}

const STAMPED: &str = "S: create table t (id int primary key, v int, doubled int unique); create table log (entry text)
    S: create function stamp() returns trigger language plpgsql as 'begin new.doubled := 2 * new.v; return new; end'
    S: create function tell() returns trigger language plpgsql as 'begin insert into log values (concat(old.v, ''>'', new.v)); return null; end'
    S: create trigger stamp before insert or update on t for each row execute function stamp(); insert into t values (1, 1), (2, 20)";

#[test]
fn triggers_fire_once_with_the_row_that_a_waiter_finds() {
    for write in [
        "update t set v = v + 1 where id = 1",
        "update t set v = v + 1 where v < 9",
        "insert into t values (1, 0) on conflict (id) do update set v = t.v + 1",
    ] {
        passes(&format!(
            "{STAMPED}
            S: create constraint trigger tell after update on t initially deferred for each row execute function tell()
            A: begin; update t set v = 5 where id = 1
            B: begin; select 1
            B: {write} => waits
            A: commit
            B: ...
            B: commit
            S: select entry from log order by 1 => 1>5 5>6
            S: select id from t where doubled = 12 => 1
            S: select count(*) from meridian_check('t') => 0"
        ));
    }
}

#[test]
fn a_key_that_a_trigger_sets_is_unique_among_transactions() {
    passes(&format!(
        "{STAMPED}
        A: begin; update t set v = 7 where id = 1
        B: update t set v = 7 where id = 2 => waits
        A: commit
        B: ... => 23505"
    ));
}

#[test]
fn a_new_trigger_waits_for_writers_and_binds_every_gateway() {
    passes(&format!(
        "{STAMPED}
        A: begin; update t set v = 2 where id = 1
        B: create trigger tell after update on t for each row execute function tell() => waits
        A: commit
        B: ...
        A: update t set v = 3 where id = 1
        S: select entry from log => 2>3"
    ));
}

#[test]
fn a_statement_does_not_overwrite_a_nested_write() {
    let script = format!(
        "{TABLE}
        S: create function bump(int) returns int language sql as 'update t set v = v + 1 where id = $1 returning 0'
        A: update t set v = v + bump(id) => 27000"
    );
    needs(Control::NestedWrites, &script);
}

#[test]
fn a_row_that_moves_within_the_scanned_range_is_updated() {
    passes(
        "S: create table x (id int primary key, a int, z int); create index on x (a)
        S: insert into x select i, i, 0 from generate_series(1, 1000) i; analyze x
        A: begin; update x set a = 5 where id = 1
        B: begin isolation level read committed
        B: update x set z = 1 where a between 1 and 5 => waits
        A: commit
        B: ...
        B: select count(*) from x where z = 1 => 5",
    );
}
