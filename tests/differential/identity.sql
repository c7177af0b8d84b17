-- A value is computed once and referred to by identity: shared operands, volatile subqueries, groups and sort keys.
create table item (id int primary key, done int, total int, label varchar(10), tags text[]);
insert into item values (1, 1, 3, 'a', '{old}'), (2, 7, 2, null, '{a,b,c}'), (3, 5, 0, 'a', '{}');
create sequence counter;
-- NULLIF returns its first argument as the comparison has promoted it.
select id, done / nullif(total, 0.0), nullif(total, 0::float8), nullif(total, 0::bigint), nullif(label, 'b') from item order by id;
select nullif('a', 'b'), nullif('1', 2), nullif(1, '1'), nullif(null, 1.5), nullif(date '2024-01-01', timestamp '2024-01-02');
-- Volatile operands.
select g, case (select nextval('counter') % 2 where g > 0) when 0 then 'even' when 1 then 'odd' end from generate_series(1, 3) g order by g;
select nullif((select nextval('counter') where g > 0), 5) from generate_series(1, 3) g order by g;
select nullif((select nextval('counter')), 0) from generate_series(1, 3) g;
select (nextval('counter'), nextval('counter'), 1) < (8, 9, 2), currval('counter');
select (nextval('counter'), 1) < (select g, 2) from generate_series(10, 11) g order by g;
select nextval('counter') between 12 and 12, currval('counter');
select x, x from (select nextval('counter') x from item) s order by 1;
select x, x from (select nextval('counter') x) s;
select sum(nextval('counter')) - sum(nextval('counter')) from item;
select count(*) from generate_series(1, 5) g where exists (select from item where id = 1 and g > 0 and nextval('counter') % 2 = 0 and id <= g) or g < 0;
select setval('counter', 100);
select count(*) from generate_series(1, 6) g where exists (select where g > 0 and nextval('counter') % 2 = 0);
select count(*) from generate_series(1, 6) g where g % 2 in (select nextval('counter') % 2 where g > 0);
select count(*) between 1700 and 2300 from generate_series(1, 4000) g where case when random() < 0.5 then (select g > 0) else false end;
create view numbered as select id, (select nextval('counter') where id > 0) as n from item;
select count(*) from numbered where n = n and n + 0 = n;
with numbers as (select (select nextval('counter') where id > 0) as n from item) select count(*) from numbers where n = n;
select currval('counter');
-- The columns of SET (a, b) = (SELECT …) come from one run of the subquery.
update item set (done, total) = (select n, -n from nextval('counter') n where item.id > 0) where id = 1 returning done, total;
insert into item (id) values (1) on conflict (id) do update set (done, total) = (select nextval('counter'), excluded.id) returning done, total;
merge into item using (values (1)) v (id) on item.id = v.id when matched then update set (done, total) = (select nextval('counter'), v.id);
update item set (done, total) = (select 1, 2 where item.id < 0) where id = 3 returning done, total;
select done, total, currval('counter') from item where id = 1;
-- Groups are items of the select list. (PostgreSQL 15 does not sort by a grouped constant or by a second alias of a column.)
select 'all' as scope, coalesce(label, 'all') as name, count(*) from item group by rollup (scope, item.label);
select 1 as level, 1 as one, count(*) + 1 from item group by rollup (1);
select 1 + 1 as two, count(*) + (1 + 1) from item group by rollup (two);
select id as a, id as b from item group by a, rollup (b);
select id as a, id as b, count(*) from item group by grouping sets (a, b);
select id + 1 as a, (id + 1) * 2, grouping(id + 1) from item group by rollup (a) order by id + 1;
select id as x, done as x from item group by x;
select id, (select count(*) from item other where other.id <= item.id) from item group by rollup (id) order by 1;
select id from item group by cube (id) having exists (select where item.id is null or item.id = 2) order by 1;
select distinct on (id % 2) id % 2, count(*) from item group by id % 2 order by id % 2;
select distinct on (id % 2) count(*) from item group by id % 2 order by id % 2;
select distinct on (done) count(*) from item group by id % 2;
select count(*) from (select nextval('counter') % 1 + random() as r from item group by 1 having true) s where r = r;
select b - a from (select nextval('counter') a, nextval('counter') b from item group by 1, 2) s;
-- Sort keys too.
select count(*) from (select b, lag(b) over () as before from (select random() a, random() b from generate_series(1, 50) order by b) s) t where before > b;
-- With ORDER BY, sets and volatile items are computed after DISTINCT ON.
select distinct on (id > 0) id, unnest(tags) from item where id < 3 order by id > 0, id desc;
select distinct on (id > 0) id, upper(unnest(tags)), generate_series(1, 2) from item where id < 3 order by id > 0, id desc limit 2;
select distinct on (id > 0) id, unnest(tags) from item order by id > 0, id desc;
select distinct on (id) id, unnest(tags) as tag from item order by id, tag desc;
select distinct on (id) id, unnest(array[done]) from item where id = 2;
select id, unnest(tags) from item order by id desc offset 1 fetch first 1 row with ties;
select distinct on (label) label, nextval('counter') from item order by label;
select label, generate_series(1, count(*)) from item group by label order by label;
-- A volatile value that is sorted by is the value that is returned, ranked or aggregated.
select setval('counter', 1000);
select nextval('counter') as n from item order by n desc for update;
select rank() over (order by nextval('counter') / 100), count(*) over (partition by nextval('counter') / 200) from item;
select percentile_disc(0.5) within group (order by nextval('counter')) from item;
select array_agg(nextval('counter') order by nextval('counter') desc) filter (where id > 1) from item;
select currval('counter');
-- A subquery that is written twice is one group and one sort key.
select (select max(id) from item other where other.label = item.label) + 1, count(*) from item group by (select max(id) from item other where other.label = item.label) order by 1;
select distinct exists (select from item other where other.id > item.id) from item order by exists (select from item other where other.id > item.id);
-- CASE compares rows as values.
select id, case (id, label::text) when (2, null::text) then 'null' when (1, 'a'::text) then 'a' end from item order by id;
select array[array[1]::int[], '{2}']::int[], array['1 2'::int2vector]::text[];
-- Copies of a subquery that can become a join.
create table big (id int primary key, k int);
insert into big select g, g % 100 from generate_series(1, 1000) g;
analyze big;
select k, (select b.k from big b where b.id = big.k + 1) from big group by k having (select b.k from big b where b.id = big.k + 1) > count(*) * 9 order by 1;
select k from big group by k having exists (select from big b where b.id = big.k) and exists (select from big b where b.id = big.k) and k < 3 order by 1;
select nullif((random() * 0)::numeric(4, 1), 1), nullif(1::numeric(4, 1), 2);
