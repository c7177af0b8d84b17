//! Row locks, upserts and sequences behave as in PostgreSQL, whatever the placement of their tables.

use crate::race_script::{passes, passes_with_low};

const REGIONS: &str = r#"S: alter database defaultdb primary region "us-east"; alter database defaultdb add region "eu-west"; alter database defaultdb add region "ap-south""#;

/// `GLOBAL` products, and order lines in every region.
fn catalog(products: u32) -> String {
    format!(
        "{REGIONS}
        S: create table product (id int primary key, sku int unique, stock int) locality global
        S: create table line (id uuid primary key default gen_random_uuid(), product int references product) locality regional by row
        S: insert into product select g, g, 9 from generate_series(1, {products}) g
        place"
    )
}

#[test]
fn an_open_child_holds_only_its_own_global_parent() {
    for (thresholds, products) in [("", 20), ("GLOBAL_PARENT_LOCKS", 20), ("", 1000)] {
        let (catalog, others) = (catalog(products), products - 1);
        let script = format!(
            "{catalog}
            C: begin; insert into line (product) values (1)
            A: select count(*) from (select from product for update skip locked) p => {others}
            A: select count(*) from (select from product where id > 1 for update nowait) p => {others}
            A: select id from product order by id limit 1 for update skip locked => 2
            A: select from product for update nowait => 55P03
            A: delete from product => waits
            C: commit
            A: ... => 23503"
        );
        passes_with_low(thresholds, &script);
    }
}

#[test]
fn a_child_updates_its_global_parent_while_another_waits_for_it() {
    for waiter in ["select stock from product where id = 1 for update", "update product set sku = 0 where id = 1 returning stock"] {
        passes(&format!(
            "{}
            C: begin; insert into line (product) values (1)
            A: begin
            A: {waiter} => waits
            C: update product set stock = stock - 1 where id = 1
            C: commit
            A: ... => 8
            A: commit",
            catalog(3)
        ));
    }
}

#[test]
fn a_parent_with_global_reads_keeps_no_orphans_after_a_failover() {
    let setup = format!(
        "{REGIONS}
        S: create table p (id int primary key); create table c (p int references p); insert into p values (1)
        S: alter table p configure zone using global_reads = true
        place"
    );
    passes(&format!(
        "{setup}
        A: begin; insert into c values (1)
        failover
        B: delete from p
        A: commit => 40001
        S: select count(*) from c => 0"
    ));
    passes(&format!(
        "{setup}
        A: begin; insert into c values (1)
        B: delete from p => waits
        A: commit
        B: ... => 23503"
    ));
}

fn tenants() -> String {
    format!(
        "{REGIONS}
        S: create table tenant (id serial primary key, slug text unique, n int) with (regional_sequences = on) locality regional by row
        place
        C: insert into tenant values (1, 'eu', 0)
        S: select setval('tenant_id_seq', 10)"
    )
}

#[test]
fn the_second_of_two_upserts_from_other_regions_waits_and_updates() {
    let add_one = "do update set n = tenant.n + 1 returning n";
    let by_slug = (0..4).map(|n| format!("(slug, n) values ('k{n}', 1) on conflict (slug) {add_one}"));
    let by_id = (100..103).map(|id| format!("(id, n) values ({id}, 1) on conflict (id) {add_one}"));
    let race = |upsert: String| {
        format!(
            "C: begin; insert into tenant {upsert} => 1
            A: begin; insert into tenant {upsert} => waits
            C: commit
            A: ... => 2
            A: commit\n"
        )
    };
    passes(&format!("{}\n{}", tenants(), by_slug.chain(by_id).map(race).collect::<String>()));
}

#[test]
fn an_upsert_finds_a_row_that_moves_to_another_region() {
    for (key, values) in [("slug", "9, 'eu'"), ("id", "1, 'x'")] {
        passes(&format!(
            "{}
            B: begin; update tenant set crdb_region = 'ap-south' where id = 1
            C: begin; insert into tenant values ({values}, 0) on conflict ({key}) do update set n = 5 => waits
            B: commit
            C: ...
            C: commit
            S: select id, n, crdb_region from tenant => 1 5 ap-south",
            tenants()
        ));
    }
}

#[test]
fn a_reserved_block_rewinds_no_other_region() {
    passes(&format!(
        "{}
        C: insert into tenant (n) select generate_series(1, 100)
        A: select setval('tenant_id_seq', nextval('tenant_id_seq') + 10)
        C: insert into tenant (n) values (1)",
        tenants()
    ));
}

#[test]
fn an_update_by_key_locks_no_row_that_fails_its_condition() {
    for session in ['A', 'C'] {
        passes(&format!(
            "{}
            {session}: begin; update tenant set n = 1 where id = 1 and n = 5
            B: begin; select id from tenant where id = 1 for update skip locked => 1
            {session}: update tenant set n = 1 where id = 1 and n = 5",
            tenants()
        ));
    }
}

#[test]
fn an_upsert_locks_the_parent_only_of_a_row_that_it_inserts() {
    let upsert = |id: u32| format!("insert into sale values ({id}, 2, 0) on conflict (id) do update set n = 7 returning n, crdb_region");
    passes(&format!(
        "{}
        S: create table sale (id int primary key, tenant int references tenant, n int) with (region_from = sale_tenant_fkey) locality regional by row
        place
        B: insert into tenant values (2, 'us', 0); insert into sale values (1, 1, 0)
        B: begin; select from tenant where id = 2 for update
        A: begin; {} => 7 eu-west
        A: {} => waits
        B: commit
        A: ... => 0 us-east
        A: commit",
        tenants(),
        upsert(1),
        upsert(2)
    ));
}

#[test]
fn rows_of_one_upsert_conflict_across_regions() {
    let rows = "insert into tenant (id, n, crdb_region) values (7, 1, 'us-east'), (7, 2, 'eu-west') on conflict (id)";
    passes(&format!(
        "{}
        A: {rows} do update set n = 3 => 21000
        A: {rows} do nothing returning n, crdb_region => 1 us-east",
        tenants()
    ));
}

#[test]
fn an_upsert_by_a_key_with_the_parent_leaves_that_parent_alone() {
    let upsert = |k: u32| {
        format!(
            "insert into sale (tenant, k, n) values (1, {k}, 0) on conflict (tenant, k) do update set n = sale.n + 1 returning n, crdb_region"
        )
    };
    passes(&format!(
        "{}
        S: create table sale (tenant int references tenant, k int, n int, unique (tenant, k)) with (region_from = sale_tenant_fkey) locality regional by row
        place
        B: {one} => 0 eu-west
        B: begin; select from tenant for update
        C: {one} => 1 eu-west
        A: begin; {one} => 2 eu-west
        A: {} => waits
        B: commit
        A: ... => 0 eu-west
        A: commit",
        tenants(),
        upsert(2),
        one = upsert(1)
    ));
}

#[test]
fn an_upsert_holds_no_later_row_while_it_waits() {
    let upsert = |rows: &str| format!("insert into tenant (slug, n) values {rows} on conflict (slug) do update set n = tenant.n + 1");
    passes(&format!(
        "{}
        C: insert into tenant values (2, 'second', 0)
        C: begin; {}
        A: begin; {} => waits
        C: {}
        C: commit
        A: ...
        A: commit
        S: select n from tenant => 2 2",
        tenants(),
        upsert("('eu', 0)"),
        upsert("('eu', 0), ('second', 0)"),
        upsert("('second', 0)")
    ));
}

/// Children with two parents, all led in us-east.
fn two_parents() -> String {
    format!(
        "{REGIONS}
        S: create table p (id int primary key); create table q (id int primary key, k int unique)
        S: create table c (id int primary key, p int references p, q int references q, k int references q (k))
        S: insert into p values (1), (2); insert into q values (1, 1), (2, 2); insert into c values (1)
        place"
    )
}

#[test]
fn a_child_holds_no_later_parent_while_it_waits_for_an_earlier_one() {
    for session in ['B', 'C'] {
        passes(&format!(
            "{}
            A: begin; select from p where id = 1 for update
            {session}: begin; table c
            {session}: insert into c values (2, 1, 1, 2) => waits
            A: select id from q order by id for update nowait => 1 2
            A: commit
            {session}: ...
            A: select count(*) from (select from q for update skip locked) q => 0
            {session}: commit",
            two_parents()
        ));
    }
}

#[test]
fn a_duplicate_is_reported_before_a_parent_that_was_deleted_after_the_snapshot() {
    passes(&format!(
        "{}
        C: begin isolation level repeatable read; table p
        B: delete from p where id = 2
        C: insert into c values (1, 2, 1) => 23505",
        two_parents()
    ));
}
