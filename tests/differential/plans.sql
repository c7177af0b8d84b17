-- Plans that rest on statistics, and rewrites: none of them changes an answer. Tables are just large enough for them.
create table devices (id int primary key, name text unique, site varchar(10), owner int);
create table readings (id int primary key, device int, at int not null, value int, kind text, code numeric(6, 2)) with (autovacuum_enabled = false);
create index readings_device on readings (device, at);
create index readings_kind on readings (kind, value);
create index readings_value on readings (value);
create index readings_code on readings (code desc nulls last);
insert into devices select n, 'd' || n, case when n % 3 > 0 then 's' || n % 3 end, nullif(n % 4, 0) from generate_series(1, 20) n;
insert into readings select n, nullif(n % 13, 12), n * 7 % 3001, case when n % 10 > 0 then n % 500 end, 'k' || n % 4, n % 90 / 4.0 from generate_series(1, 3000) n;
create statistics readings_together on device, kind from readings;
analyze devices, readings;
-- A leading column with few values.
select distinct device from readings order by 1;
select distinct device, kind from readings order by 1, 2;
select distinct kind from readings order by kind;
select count(distinct device), count(distinct kind) from readings;
select count(distinct device) from readings;
select device, min(at) from readings group by device order by 1;
select device, max(at) from readings group by device order by 1;
select device, min(at), max(at) from readings group by device order by 1;
select kind, min(value) from readings group by kind order by 1;
select kind, max(value) from readings group by kind order by 1;
select distinct on (device) device, at, id from readings order by device, at;
select distinct on (device) device, at, id from readings order by device desc, at desc;
select distinct on (kind) kind, value from readings order by kind, value;
select id from readings where at = 77 order by id;
select id from readings where at between 5 and 7 order by id;
select id, kind from readings where value = 7 and kind > '' order by id;
select device from readings where device > 9 group by device order by device;
-- Ends of indexes.
select min(value), max(value) from readings;
select min(value), max(value), min(code), max(code), max(id) from readings;
select min(value), count(*) from readings;
select min(value), max(value) from readings where kind = 'k2';
select max(at) from readings where device = 3;
select max(at) from readings where device in (3, 5);
select min(value), max(value) from readings where false;
-- The first rows of each range, and of everything.
select id, device, at from readings where device in (2, 3, 11) order by at limit 7;
select id, device, at from readings where device in (2, 3, 11) order by at desc limit 7;
select id, device, at from readings where device in (2, 3, 11) and at > 2000 order by at limit 7 offset 3;
select id, device, at, kind from readings where device in (2, 3, 11) and kind <> 'k1' order by at limit 7;
-- params: {1,2,3} | 4
select at from readings where device = any ($1::int[]) order by at limit $2;
select device, at from readings where device in (2, 3) order by device desc, at limit 3;
select code, id from readings order by code desc, id limit 5;
select value, id from readings order by value desc nulls last, id limit 5;
select value, id from readings order by value desc, id limit 5;
select value + 1 as v, id from readings order by v, id limit 5;
select id, at from readings where value > 250 order by at limit 5;
select d.name, r.at from readings r join devices d on d.id = r.device order by r.at limit 5;
select d.name, r.id from readings r left join devices d on d.id = r.device order by r.id limit 5;
select d.name, r.id from readings r left join devices d on d.id = r.device order by r.at desc limit 5;
select d.name, r.id from readings r left join devices d on d.id = r.device order by d.name desc, r.id limit 5;
select d.name, r.id from devices d left join readings r on r.device = d.id order by d.id, r.at limit 5;
select id from readings where value < 9 union all select id from devices order by id limit 5;
(select id, at from readings union all select id, owner from devices) order by at desc nulls last, id limit 5;
select * from (select id, kind from readings union all select id, name from devices) u order by kind desc, id limit 4;
-- Several indexes.
select id from readings where value = 5 or id = 6 or code = 22.25 order by id limit 20;
select id from readings where (value = 5 or id = 6) and kind = 'k1' order by id;
select count(*) from readings where value = 5 or device = 5;
select count(*) from readings where value = 5 and device = 5;
select id from readings where value between 3 and 9 and device = 5 order by id;
select count(*) from readings where value = 5 or value is null;
select count(*) from readings where not (value = 5 or device = 5);
update readings set value = 499 where value = 5 and device > 3 or id = 6 or code = 0.25 and device = 1;
with gone as (delete from readings where id = 7 or value = 8 and device = 8 returning id) select count(*), sum(id) from gone;
select id from readings where value = 499 or id = 6 order by id for update;
-- Subqueries for each row.
select r.id, (select d.name from devices d where d.id = r.device) from readings r where r.id < 30 order by r.id;
select count(*), count(n) from (select (select d.name from devices d where d.id = r.device) as n from readings r) x;
select d.id, (select count(*) from readings r where r.device = d.id) from devices d order by d.id;
select d.id, (select sum(r.value) from readings r where r.device = d.id) from devices d order by d.id;
select d.id, (select coalesce(max(r.value), -1) + 1 from readings r where r.device = d.id) from devices d order by d.id;
select d.id, (select count(*) from readings r where r.device = d.id and r.value > d.owner) from devices d order by d.id;
select d.id, (select count(*) + 5 from readings r where r.device = d.id and r.kind = 'k3') from devices d order by d.id;
select d.id from devices d where 230 < (select count(*) from readings r where r.device = d.id) order by d.id;
select d.id from devices d where 0 = (select count(*) from readings r where r.device = d.id) order by d.id;
select count(*) from readings r where r.value > (select avg(s.value) from readings s where s.device = r.device);
select count(*) from readings r where r.value = (select max(s.value) from readings s where s.device = r.device and s.kind = r.kind);
select r.id, (select d.id from devices d where d.site = 's1' and d.owner = r.device) from readings r where r.id < 3 order by 1;
select d.id, (select r.value / (r.value - 5) from readings r where r.id = d.id) from devices d order by 1;
-- Joins that are not needed, and rows without a partner.
select count(*) from readings r left join devices d on d.id = r.device;
select count(*) from readings r left join devices d on d.site = 's1' and d.owner = r.device;
select count(*) from readings r left join (select owner, count(*) from devices group by owner) d on d.owner = r.device;
select d.id from devices d left join readings r on r.device = d.id where r.id is null order by d.id;
select d.id from devices d left join readings r on r.device = d.id where r.value is null order by d.id, r.id limit 5;
select d.id, r.id, r.at from devices d left join readings r on r.device = d.id and r.value > 490 where r.device is null order by d.id;
select d.id from devices d where not exists (select from readings r where r.device = d.id) order by d.id;
select d.id from devices d where d.id not in (select device from readings) order by d.id;
select d.id from devices d where d.id not in (select device from readings where device is not null) order by d.id;
select count(*) from readings where device in (select id from devices where site is null);
-- Values of subqueries as keys.
select id, at from readings where id = (select max(id) from readings);
select id, at from readings where id = (select id from devices where name = 'd7');
select id from readings where id = (select id from devices where name = 'nobody');
select id from readings where id = (select id from devices);
select id from readings where id = (select id from devices where id > 18);
select id from readings where id < (select min(id) + 3 from devices) order by id;
select id from readings where id between (select id from devices where name = 'd3') and (select id from devices where name = 'd6') order by id;
select id from readings where id > (select id from devices where name = 'd3') and id <= (select count(*) from devices) order by id;
select id from readings where id = any (array(select id from devices where site = 's1')) order by id;
select id from readings where id = any (array(select id from devices where false)) order by id;
select id from readings where device = (select owner from devices where id = 3) and at > (select at from readings where id = 5) order by id limit 5;
select count(*) from readings where value > (select avg(value) from readings);
select count(*) from readings where value > (select avg(value) from readings where id < 0);
select count(*) from readings where kind = (select kind from readings where id = 5) and value > 490;
select count(*) from readings where device = (select 3) or id = (select 4);
select count(*) from readings where id > 100000 and value = (select 1 / (id - 5) from devices where id = 5);
select count(*) from readings where value = (select 1 / (id - 5) from devices where id = 5);
select r.id, d.name from readings r join devices d on d.id = r.device where r.id = (select max(id) from readings) or r.id = (select min(id) from readings) order by r.id;
select r.id, d.name from readings r join devices d on d.id = r.device and d.site = (select site from devices where id = 1) where r.id < 20 order by r.id;
select r.id, d.name from readings r left join devices d on d.id = r.device and d.site = (select site from devices where id = 1) where r.id < 20 order by r.id;
select d.id, (select count(*) from readings r where r.device = (select e.owner from devices e where e.id = d.id)) from devices d order by d.id;
update readings set value = 77 where id = (select max(id) from readings) returning id, value;
update readings set value = 78 where id = (select id from readings where kind = 'k2' order by id for update skip locked limit 1) returning id, kind, value;
update readings set value = 79 where device = (select 5) and at < (select 60) returning id, device, at;
update readings set value = 80 where id = (select id from devices);
delete from readings where id = (select id from readings where value = 78 for update) returning id;
delete from readings where id = any (array(select id from readings order by id desc limit 3)) returning id;
select id from readings where id = (select max(id) from readings) for update;
create sequence numbers;
select id from readings where id = (select nextval('numbers') + 10);
select id from readings where kind = 'none' and value = (select nextval('numbers'));
select nextval('numbers') < 4;
-- Semi joins from either side.
select count(*) from readings where device in (select id from devices where name = 'd5');
select id from readings where device in (select owner from devices where site = 's1') and at < 20 order by id;
select id, at from readings where id in (select id * 100 from devices) order by id;
select count(*) from readings r join devices d on d.id = r.device where r.id in (select owner from devices);
select count(*) from readings r where exists (select from devices d where d.id = r.device and d.owner = r.id % 4);
select count(*) from readings r where exists (select from devices d where d.owner = r.device and d.site = 's2');
select count(*) from readings where (device, id) in (select owner, id from devices);
select count(*) from readings where code in (select id from devices) and id in (select id from devices where owner in (select id from devices));
update readings set value = 81 where id in (select id from readings where kind = 'k1' order by id limit 2 for update skip locked) returning id, value;
delete from readings where id in (select id from readings order by id limit 2 for update skip locked) returning id;
-- The first rows for each row.
select d.id, r.id, r.at from devices d left join lateral (select id, at from readings where device = d.id order by at desc limit 2) r on true order by d.id, r.at desc;
select d.id, r.id, r.value from devices d left join lateral (select id, value from readings where device = d.id order by value desc nulls last, id limit 1) r on true order by d.id;
select d.id, r.id, r.value from devices d, lateral (select id, value from readings where device = d.id and kind = 'k2' order by value, id limit 1) r order by d.id;
select d.id, r.n from devices d left join lateral (select id as n from readings where device = d.id and at > d.owner * 100 order by at limit 1) r on true order by d.id;
select d.id, r.a, r.b from devices d, lateral (select at + 1 as a, id as b from readings where device = d.id order by at limit 1) r order by d.id;
select d.id, r.id from devices d left join lateral (select id from readings where device = d.id order by at limit 0) r on true order by d.id limit 3;
select d.id, count(r.id) from devices d left join lateral (select id from readings where device = d.id limit 3) r on true group by d.id order by d.id;
-- params: 2
select d.id, r.at from devices d, lateral (select at from readings where device = d.id order by at limit $1) r order by d.id, r.at;
-- Many values.
select count(*) from readings where value in (1, 2, 3, 5, 8, 13, 21, 34, 55, 89, 144, 233, 377, 610, 987, 1597, 2584, null);
select count(*) from readings where at not in (1, 2, 3, 5, 8, 13, 21, 34, 55, 89, 144, 233, 377, 610, 987, 1597, 2584);
select count(*) from readings where at not in (1, 2, 3, 5, 8, 13, 21, 34, 55, 89, 144, 233, 377, 610, 987, 1597, null);
select count(*) from readings where kind in ('k1', 'a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i', 'j', 'k', 'l', 'm', 'n', 'o', 'p', 'q');
select count(*) from readings where code in (0.25, 1, 2.50, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18);
-- What is known is shown.
select tablename, attname, null_frac, avg_width, n_distinct, most_common_vals::text, most_common_freqs, correlation from pg_stats where tablename = 'devices' order by attname;
select attname, null_frac, n_distinct, array_length(most_common_vals::text::text[], 1), array_length(histogram_bounds::text::text[], 1) from pg_stats where tablename = 'readings' order by attname;
alter table readings alter column value set statistics 5;
select attstattarget from pg_attribute where attrelid = 'readings'::regclass and attname = 'value';
analyze readings;
select array_length(histogram_bounds::text::text[], 1) from pg_stats where tablename = 'readings' and attname = 'value';
alter table readings alter column value set statistics -2;
explain (timing) select 1;
explain (wal) select 1;
show default_statistics_target;
set default_statistics_target = 0;
set default_statistics_target = 20000;
-- An OR whose parts say more than the index knows.
create table task (id int primary key, state text);
insert into task select n, 'done' from generate_series(1, 1000) n;
select id from task where (id = 1 and state <> 'done') or id = 2;
delete from task where (id = 1 and state <> 'done') or id = 2;
select count(*) from task;
-- Conditions around a view count on those inside it.
create table item (id int primary key, total int, qty int);
insert into item values (1, 10, 0), (2, 10, 1);
create view sold as select * from item where qty > 0;
select id from sold where total / qty > 5;
-- A row with a field that is null is neither null nor not null.
select id from item where not (item is null) order by id;
-- Whole partitions go before their rows are numbered.
create view latest as select *, row_number() over (partition by total order by id desc) r from item;
select id from latest where total = 10 and r = 1;
drop view latest, sold;
drop table item, task;
-- Statistics objects correct the estimates of correlated columns and of expressions.
create function estimated_rows(query text) returns int language plpgsql as $$ declare line text; begin
  for line in execute 'explain ' || query loop return substring(line from 'rows=(\d+)'); end loop; end $$;
create table places (city int, country text, open bool, zone int) with (autovacuum_enabled = false);
insert into places select n % 40, n % 20, n % 2 = 0, nullif(n % 10, 0) from generate_series(1, 2000) n;
create statistics places_dependencies (dependencies) on city, country from places;
analyze places;
select estimated_rows($$select * from places where city in (3, 23) and country = '3'$$);
select estimated_rows($$select * from places where city < any (array[4, 8]) and zone is null$$);
drop statistics places_dependencies;
create statistics places_common (mcv) on city, country, open, zone from places;
analyze places;
select estimated_rows($$select * from places where city < 2 and country <= '1'$$);
select estimated_rows($$select * from places where city = 3 or country = '3' or zone = 3$$);
select estimated_rows($$select * from places where not open and zone is null$$);
drop statistics places_common;
create statistics places_expressions on (city / 8), length(country) from places;
analyze places;
alter table places rename city to town;
select estimated_rows($$select * from places where town / 8 = 1$$);
select estimated_rows($$select * from places where town / 8 = 0 and length(country) = 1$$);
select estimated_rows($$select count(*) from places group by town / 8, length(country)$$);
