-- What is computed or read once, and what a query string has in common with a block.
create sequence once_numbers;
select case nextval('once_numbers') when 5 then 'five' when 2 then 'two' when 1 then 'one' end;
select nullif(nextval('once_numbers'), 0);
select case nextval('once_numbers') when 4 then 'four' when 3 then case nextval('once_numbers') when 3 then 'outer' when 4 then 'inner' end end;
select case nextval('once_numbers') when (select 4) then 'four' when (select 5) then 'five' end;
select currval('once_numbers');
select count(*), count(side) from (select case floor(random() * 2)::int when 0 then 'heads' when 1 then 'tails' end side from generate_series(1, 3000)) tosses;
select count(*) from (select nullif(floor(random() * 2), 1) n from generate_series(1, 3000)) tosses where n = 1;
-- A time in a definition is read when the definition is made, by that session's settings.
set timezone = 'America/New_York';
set datestyle = 'ISO, DMY';
create table visit (id int primary key, at timestamptz check (at >= '2024-01-01'), day date default '02/03/2024', seen timestamptz default timestamptz '2024-01-01');
create unique index visit_late on visit (day) where at >= '2024-06-01';
create view visit_late_ones as select id from visit where at >= '2024-06-01';
set timezone = 'Asia/Tokyo';
set datestyle = 'ISO, MDY';
insert into visit (id, at) values (1, '2024-01-01 03:00:00+00');
insert into visit (id, at) values (2, '2024-06-01 00:00:00+00'), (3, '2024-06-01 01:00:00+00'), (4, '2024-06-01 04:00:00+00');
insert into visit (id, at) values (5, '2024-06-01 05:00:00+00');
select id, day, seen from visit order by id;
select id from visit where at >= '2024-06-01' and day = '2024-03-02' order by id;
select id from visit_late_ones order by id;
set timezone = 'UTC';
select pg_get_indexdef('visit_late'::regclass);
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'visit'::regclass order by adnum;
-- Several statements in one string are a block.
lock table visit; select 1;
lock table visit;
declare visits cursor for select id from visit order by id; fetch 1 from visits;
fetch 1 from visits;
set transaction read only; delete from visit;
set local work_mem = '5MB'; show work_mem;
select count(*) from visit;
