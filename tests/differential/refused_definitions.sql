-- Definitions and calls that PostgreSQL refuses, because they would be skipped or have no clear meaning.

create table plain (a int not null, b int not null);
create index if not exists on plain (a);
create schema if not exists public create table skipped (a int);

create view ordered as select 'a'::text collate "C" as c;
create or replace view ordered as select 'a'::text collate "POSIX" as c;
create or replace view ordered as select 'b'::text collate "C" as c;

select array(select percentile_disc(a) within group (order by x) from (values (0.3), (0.7)) v (a) group by a) from generate_series(1, 5) g (x);
select array(select percentile_disc(0.5) within group (order by x) from (values (0.3), (0.7)) v (a)) from generate_series(1, 5) g (x);
select array(select percentile_disc(x / 10.0) within group (order by a) from (values (3), (7)) v (a)) from generate_series(1, 5) g (x);

create table parent (a int primary key, b int, twice int generated always as (a * 2) stored) partition by range (a);
create table other_key (a int not null, b int, twice int generated always as (a * 2) stored, primary key (a, b));
alter table parent attach partition other_key for values from (1) to (10);
create table both_keys (a int not null, b int, twice int generated always as (a * 2) stored, unique (a), primary key (a, b));
alter table parent attach partition both_keys for values from (10) to (20);
create table named_twice partition of parent (b not null, b default 1) for values from (20) to (30);
create table part partition of parent for values from (20) to (30);
alter table part alter twice set default 3;
select relname, relfilenode = 0 from pg_class where relname in ('parent_pkey', 'part_pkey') order by 1;

-- LIKE copies the comments of statistics objects.
create statistics pairs on a, b from plain;
comment on statistics pairs is 'a and b';
create table with_comments (like plain including all);
create table without_comments (like plain including statistics);
select stxname, obj_description(oid, 'pg_statistic_ext') from pg_statistic_ext order by 1;
