-- Columns of FROM items: padded, unused, and named by a star.
create table t (a int primary key, b int);
insert into t values (1, 1), (2, 7), (3, null);
create table heap (a int);
insert into heap values (1), (2), (3) fetch first 1 row only;
select t.a, u.tableoid::regclass from t left join t u on u.a = t.b order by 1;
select t.a, heap.tableoid::regclass from t left join heap on heap.a = t.b order by 1;
select t.tableoid::regclass, heap.tableoid::regclass, count(*) from t full join heap on false group by 1, 2 order by 3;
select (select * from (select 1 as named) z), (select * from generate_series(1, 1)), (table heap);
select t.a, x.* from t left join lateral unnest(array[a, b], array['x']) with ordinality x (n, s, o) on true order by 1, o;
select a from (select a, 1 / (a - 1) from t union all select 5, 1) z order by 1;
select count(*) from (select a, 1 / (a - 1) from t union all select 5, 1) z;
select array(select '{}'::int[] from t);
select array(select case when a < 3 then array[a] end from t order by a);
-- An owner who is no superuser comments on a column by its full name.
create role from_items_owner;
create schema owned authorization from_items_owner;
set role from_items_owner;
create table owned.t (c int);
comment on column owned.t.c is 'described';
select col_description('owned.t'::regclass, 1);
comment on column public.t.a is 'not mine';
reset role;
drop schema owned cascade;
drop role from_items_owner;
