-- An OR whose branches test the same columns is read as one list of spans.
create table t (a int, b int, c text, d int, primary key (a, b));
insert into t select i / 10, i % 10, 'w' || i % 97, nullif(i % 50, 7) from generate_series(1, 5000) i;
create index on t (d desc, c);
create index on t (c);
analyze t;

select a, b from t where (a, b) in ((3, 4), (1, 2), (3, 4), (1, 4), (900, 1), (null, 2), (2, null)) order by 1, 2;
select a, b from t where (b, a) in ((4, 3), (2, 1)) order by 1 desc, 2 desc;
select a, b from t where (a, b, c) in ((3, 4, 'w34'), (1, 2, 'other')) order by 1, 2;
select a, b from t where (a, c) in ((3, 'w34'), (1, 'w35'), (3, 'w12')) order by 1, 2;
select a, b from t where (a, b) in ((3, 4), (1, 2)) and (a, b) in ((1, 2), (3, 2), (1, 4)) order by 1, 2;
select a, b from t where a = 3 and (b, c) in ((4, 'w34'), (5, 'w34')) order by 1, 2;
select a, b from t where a in (1, 7) and (a, b) in ((3, 4), (1, 2)) order by 1, 2;
select a, b from t where (a, b) in ((3::bigint, 4::smallint), (1::bigint, 2::smallint), (5000000000, 1::smallint)) order by 1, 2;
select count(*) from t where (a, b) not in ((3, 4), (1, 2));
select a, b from t where (d, c) in ((12, 'w12'), (34, 'w34'), (null, 'w7')) order by 1, 2;
select a, b from t where a = 1 and b = 2 or a = 3 and b = 4 and d > 1000 or a = 5 and b = 5 order by 1, 2;

-- Bounds that overlap, touch, are empty or are NULL.
select a, count(*) from t where a between 8 and 12 or a between 3 and 5 or a between 4 and 9 or a between 20 and 19 or a between null and 30 group by a order by a;
select a, b from t where a between 40 and 41 or a between 3 and 3 order by a desc, b desc limit 12;
select a, b from t where a > 2 and a < 4 or a > 3 and a < 5 order by a, b limit 12;
select a, b from t where a = 2 and b > 7 or a = 1 and b > 6 or a = 2 and b > 5 order by 1, 2;
select a, b from t where a = 2 and b >= 7 and b < 9 or a = 1 and b >= 0 and b < 2 order by 1, 2;
select d, count(*) from t where d between 5 and 8 or d between 47 and 60 or d between 6 and 6 group by d order by d desc;
select d from t where d < 2 or d < 1 order by d desc limit 101 offset 99;
select c, count(*) from t where c like 'w9%' or c like 'w95%' or c like 'w1\_%' group by c order by c;
select min(a), max(a) from t where a between 40 and 41 or a between 3 and 4;
select distinct a from t where a between 40 and 41 or a between 3 and 4 order by a;

-- Branches of several shapes, on several indexes.
select count(*) from t where a = 1 and b = 2 or c = 'w5' or a = 3 and b = 4 or c = 'w6' or a > 498 or d is null and c = 'w7';

prepare pairs (int, int, int, int) as select a, b from t where (a, b) in (($1, $2), ($3, $4)) order by 1, 2;
execute pairs (3, 4, 1, 2);
execute pairs (3, 4, 3, 4);
execute pairs (3, null, 1, 2);
select x, count(t.a) from generate_series(1, 3) x left join t on (t.a, t.b) in ((x, 1), (x + 1, 2), (x, x)) group by x order by x;
select x, (select count(*) from t where a between x and x + 1 or a between 2 and 3) from generate_series(1, 4) x;
select a, b from t where (a, b) in ((3, 4), (1, 2)) order by 1, 2 for update;
with changed as (update t set d = -1 where (a, b) in ((3, 4), (1, 2), (3, 4)) returning a, b) select * from changed order by 1, 2;
with gone as (delete from t where a between 1 and 2 or a between 2 and 3 returning a) select count(*) from gone;

create table parts (day int, id int, primary key (day, id)) partition by range (day);
create table parts_1 partition of parts for values from (0) to (10);
create table parts_2 partition of parts for values from (10) to (20);
create table parts_3 partition of parts default;
insert into parts select i % 30, i from generate_series(1, 3000) i;
analyze parts;
select tableoid::regclass, * from parts where (day, id) in ((1, 31), (15, 45), (1, 45), (25, 25)) order by 2, 3;
select day, count(*) from parts where day between 9 and 10 or day between 1 and 1 group by day order by day desc;
select * from parts where day between 19 and 20 or day between 1 and 1 order by day desc, id desc limit 2 offset 199;

-- A chain of UNION resolves its types from left to right.
select 1 union all select 2 union all select null union all select null union all select '5' order by 1;
select null union all select null union all select 1;
select pg_typeof(x), x from (select 16777217 union all select 1::real union all select 2 union all select 0.1::float8 union all select 3) s (x) order by 2;
select 1 union select 2 union select 1.0 union select 2 union select 3 union all select 3 union all select 3 except all select 3 order by 1;
select 1 union select 2 intersect select 2 union select 3 union select 4 union select 5, 6;
with recursive r (n) as (select 1 union all select 10 union all select 20 union all select 30 union all select n + 1 from r where n % 10 = 1 and n < 2) select * from r order by 1;
create view arms as select 'a'::varchar(3) as x union all select 'b'::varchar(3) union all select 'c'::varchar(3) union all select 'd'::varchar(3) union all select 'e'::varchar(3) union all select 'f'::varchar(3);
select pg_get_viewdef('arms'), format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'arms'::regclass and attnum = 1;

-- Long arrays are searched in sorted order.
SELECT a @> b, b @> a, a && b, a && c, a <@ a, a || NULL::numeric <@ (a || NULL::numeric), (c || NULL::numeric) && (a || NULL::numeric)
FROM (SELECT array_agg((i * 37 % 101)::numeric) AS a, array_agg(i % 50 * 2.00) AS b, array_agg(i + 0.5) AS c FROM generate_series(1, 101) i) arrays;
