-- A column that is named with its table and schema, in definitions and in statements that write.
create schema work;
create schema api;
create table work.counter (name text primary key, n int check (work.counter.n >= 0), twice int generated always as (work.counter.n * 2) stored);
create index on work.counter ((work.counter.n + 1)) where work.counter.n > 5;
create unique index on work.counter (n) where n > 100;
insert into work.counter values ('a', 1) on conflict (name) do update set n = work.counter.n + 1;
insert into work.counter values ('a', 1) on conflict (name) do update set n = work.counter.n + excluded.n returning work.counter.n;
insert into work.counter values ('a', 1) on conflict (name) do update set n = 5 where work.counter.n = 2 returning work.counter.*;
insert into work.counter values ('a', 1) on conflict (name) do update set n = (select work.counter.n + 1) returning n;
insert into work.counter values ('a', 1) on conflict (name) do update set n = length(row(work.counter.*)::text) returning n;
insert into work.counter values ('b', 101) on conflict (n) where work.counter.n > 100 do nothing;
insert into work.counter as c values ('a', 1) on conflict (name) do update set n = work.counter.n;
insert into work.counter values ('a', 1) on conflict (name) do update set n = work.excluded.n;
insert into work.counter values ('a', 1) on conflict (name) do update set n = api.counter.n;
update work.counter set n = work.counter.n + 1 where work.counter.name = 'a' returning work.counter.n;
merge into work.counter using (select 'a' as name) s on work.counter.name = s.name when matched and work.counter.n > 0 then update set n = work.counter.n + 1;
-- A view has its own schema.
create view api.shown as select name, n from work.counter;
insert into api.shown values ('a', 1) on conflict (name) do update set n = api.shown.n + 1 where api.shown.n > 0 returning api.shown.n;
update api.shown set n = api.shown.n + 1 where api.shown.name = 'a' returning api.shown.n;
update api.shown set n = work.shown.n + 1;
delete from api.shown where api.shown.name = 'b' returning api.shown.name;
-- So has a partition.
create table work.parted (id int primary key, n int) partition by list (id);
create table api.part partition of work.parted for values in (1);
insert into work.parted values (1, 1);
insert into api.part values (1, 1) on conflict (id) do update set n = api.part.n + 1 returning api.part.n;
insert into work.parted values (1, 1) on conflict (id) do update set n = work.parted.n + 1 returning work.parted.n;
-- Stored definitions survive a new schema.
create function bump() returns int begin atomic insert into work.counter values ('a', 1) on conflict (name) do update set n = work.counter.n + 1 returning work.counter.n; end;
alter table work.counter set schema api;
select bump();
select * from api.counter order by name;
