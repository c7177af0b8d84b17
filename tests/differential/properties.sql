-- Rewrites that rest on keys, order and nullability, where the property does not hold.
create table one (id int primary key, x int);
create table many (id int primary key, v int);
insert into one values (1, 0);
insert into many values (1, 0), (2, 1), (3, 2);
-- A computed column is a column of its side.
select count(*) from one left join (select id, v + 1 as w from many) r on r.id = r.w + one.x;
select one.id from one where exists (select from (select id, v + 1 as w from many) r where r.id = r.w + one.x);
select count(*) from one left join (select id, id as same from many) r on r.id = r.same;
select count(*) from one left join (select v, count(*) + v - 1 as n from many group by v) r on r.v = r.n + one.x;
select count(*) from one left join (select id::text::char(1) as c from many union all select '1') r on r.c = one.id::text::char(1);
select count(*) from one left join (select id from many group by grouping sets (id, id)) r on r.id = one.id;
select count(*) from one left join (select distinct v / 2 as half, id from many) r on r.half = one.x;
-- Different values can be equal to one value of another type.
set timezone = 'America/New_York';
create table local_time (at timestamp);
create table instant (id int primary key, at timestamptz);
insert into local_time values ('2024-03-10 02:30'), ('2024-03-10 03:30');
insert into instant values (1, '2024-03-10 07:30+00');
insert into instant select g, '2024-03-10 07:30+00' from generate_series(2, 1200) g;
analyze instant;
analyze local_time;
select count(*) from instant where at in (select at from local_time);
select count(*) from instant where (select count(*) from local_time where local_time.at = instant.at) = 2;
reset timezone;
create table wide (n bigint primary key);
insert into wide values (9007199254740992), (9007199254740993);
select count(*) from (values (9007199254740992::float8)) v (f) left join wide on wide.n = v.f;
create table named (n name primary key);
insert into named values (repeat('x', 63));
select count(*) from (select repeat('x', 62 + g) as t from generate_series(1, 3) g) s join named on s.t = named.n;
select count(*) from (select repeat('x', 62 + g) as t from generate_series(1, 3) g) s full join named on s.t = named.n where n is not null;
-- Indexes that do not hold for all rows at all times.
create table partly (id int primary key, k int, live bool);
create unique index on partly (k) where live;
insert into partly values (1, 1, true), (2, 1, false);
select count(*) from one left join partly on partly.k = one.id;
create table put_off (k int primary key deferrable initially deferred);
begin;
insert into put_off values (1), (1);
select count(*) from one left join put_off on put_off.k = one.id;
select count(*) from one where id in (select k from put_off);
rollback;
create table parent (k int primary key);
create table child () inherits (parent);
insert into parent values (1);
insert into child values (1);
select count(*) from one left join parent on parent.k = one.id;
-- A full join puts its unmatched right rows last.
select x.id, one.id from (select id from many order by id desc limit 5) x full join one on false order by x.id desc;
select x.id, count(*) from (select nullif(id, 1) as id from many order by 1 nulls first limit 5) x full join one on false group by x.id order by 1;
-- Outer joins and grouping sets make NULL of columns that are NOT NULL.
select id from many where id not in (select one.id from many m left join one on one.id = m.id);
select id from many where id not in (select id from one group by rollup (id));
select m.id from many m left join one on one.id = m.id where one.id not in (select id from many where id > 1) order by 1;
-- A condition above EXCEPT does not see the rows that are removed.
select * from (select 1.0 as n except select 1.00) s where n::text = '1.0';
select * from (select v from many except select x from one) s where 2 / v > 0 order by 1;

-- An array inside ANY is a list of its elements, however it is written.
create table spread (id int primary key, k int, v int);
insert into spread select g, g % 7, g % 13 from generate_series(1, 70) g;
create index on spread (k, v);
analyze spread;
select v from spread where k = any (array[(select array[3, 1])]) order by v limit 4;

-- A limit above a subquery does not change what the subquery computes.
create sequence numbering;
select n from (select nextval('numbering') as n, id from (select id from spread order by id) s) q order by id desc limit 1;

-- A correlated condition keeps rows away from a cast.
create table attribute (id int primary key, value text);
insert into attribute select g, case when g % 2 = 0 then g::text else 'none' end from generate_series(1, 40) g;
select count(*) from spread where id * 2 in (select value::int from attribute a where a.id = spread.id * 2);
select count(*) from spread where exists (select from (select value::int as n from attribute a where a.id = spread.id * 2) q where n > 4);
