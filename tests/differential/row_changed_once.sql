-- One statement changes a row at most once, and its indexes agree with it.
create table bin (id int primary key, n int, tag text unique);
create index on bin (n);
insert into bin select g, g, 't' || g from generate_series(1, 3000) g;
analyze bin;
-- Two CTEs, and a CTE with the statement proper.
with a as (update bin set n = -1 where id = 1 returning id), b as (update bin set n = -2 where id = 1 returning id) select (select count(*) from a), (select count(*) from b);
with a as (update bin set n = -3 where id = 2) update bin set n = -4 where id = 2 returning n;
with a as (update bin set n = -5 where id = 3), b as (update bin set n = -6 where id = 3) select 1;
with a as (delete from bin where id = 4) update bin set n = -7 where id = 4 returning n;
with a as (update bin set n = -8 where id = 5 returning id) delete from bin using a where bin.id = a.id;
with a as (update bin set n = 0 where id = 6 returning id) update bin set n = 1 / n where id in (select id from a) and 6 / n = 1;
with a as (update bin set n = -9 where id = 7 returning n) update bin set n = (select n - 1 from a) where id = 7;
with a as (update bin set id = 9008 where id = 8 returning id) delete from bin where id in (select id from a);
with a as (update bin set n = 20 where id = 9 returning id) update bin set tag = 'x' where n = 20 and exists (select from a) returning id;
with a as (update bin set tag = 'y' where tag = 't10' returning id) delete from bin where tag in ('t10', 'y') and exists (select from a);
with a as (update bin set n = n + 1 where id > 1000 and id % 2 = 0 returning id) update bin set n = n + 10 where id > 1000 and n % 1 = 0 and (select count(*) from a) > 0;
with a as (update bin set n = n + 1 where id > 1000 and id % 2 = 0) update bin set n = n + 10 where id > 1000 and id % 3 = 0;
-- New rows are invisible to the rest of the statement.
with a as (insert into bin values (9001, 1) returning id) update bin set n = 2 where id = (select id from a);
with a as (update bin set n = -10 where id = 9002) insert into bin values (9002, 1);
with a as (delete from bin where id = 11) insert into bin values (11, 1);
with a as (delete from bin where id = 11) insert into bin values (11, 1) on conflict do nothing;
with a as (delete from bin where id = 12 returning *) insert into bin select id, -11, tag from a;
with a as (delete from bin where id > 9000) insert into bin select g, 0 from generate_series(10001, 15000) g;
insert into bin select id + 5000, n from bin where id between 10001 and 30000 for update;
-- Locking reads skip what the statement has changed.
with a as (update bin set n = -12 where id = 13 returning id) select b.id from bin b where b.id in (13, 14) and exists (select from a) order by 1 for update;
with a as (update bin set n = -13 where id = 15 returning id), b as (select id from bin where id >= 15 order by id limit 1 for update) select (select id from a), (select id from b);
-- ON CONFLICT and MERGE refuse a second change.
with a as (update bin set n = -14 where id = 17 returning id) insert into bin select id, 1 from a on conflict (id) do update set n = -15;
with a as (insert into bin values (9003, 1) returning id) insert into bin select id, 2 from a on conflict (id) do update set n = -16;
with a as (insert into bin values (9003, 1) returning id) insert into bin select id, 2 from a on conflict do nothing;
with a as (update bin set n = -17 where id = 18) insert into bin values (18, 1) on conflict (id) do update set n = -18;
with a as (update bin set n = -19 where id = 19 returning id) merge into bin using a on bin.id = a.id when matched then delete;
with a as (delete from bin where id = 21 returning id) merge into bin using a on bin.id = a.id when matched then update set n = 0;
with a as (update bin set n = -20 where id = 22) merge into bin using (values (22)) v (id) on bin.id = v.id when matched then update set n = -21;
select id, n, tag from bin where n < 0 order by n;
select count(*), sum(n), count(tag) from bin;
select count(*), sum(n) from bin where n between -100 and 100000;
-- Through a view, a partition and a parent.
create view low_bin as select id, n from bin where id < 100;
with a as (update low_bin set n = -22 where id = 23 returning id) update bin set n = -23 from a where bin.id = a.id;
create table crate (k int, id int, n int, primary key (k, id)) partition by list (k);
create table crate_1 partition of crate for values in (1);
create table crate_2 partition of crate for values in (2);
insert into crate values (1, 1, 0), (1, 2, 0), (2, 3, 0);
with a as (update crate_1 set n = 1 where id = 1 returning id) update crate set n = 2 where (select count(*) from a) > 0;
with a as (update crate set k = 2 where id = 2 returning id) delete from crate_2 where (select count(*) from a) > 0;
select * from crate order by id;
insert into crate values (1, 1, 0) on conflict (k, id) do update set k = 2;
insert into crate_1 values (1, 1, 0) on conflict (k, id) do update set k = 2;
create table animal (id int, n int);
create table dog () inherits (animal);
insert into animal values (1, 0);
insert into dog values (2, 0);
with a as (update dog set n = 1 returning id) update animal set n = 2 where (select count(*) from a) > 0;
select * from animal order by id;
-- Foreign key actions come after the statement, and change its rows again.
create table team (id int primary key);
create table player (id int primary key, team int references team on update cascade on delete cascade, n int);
create index on player (team);
insert into team values (1), (2);
insert into player values (1, 1, 0), (2, 2, 0);
with a as (update player set n = 1) update team set id = 3 where id = 1;
with a as (update player set n = 2) delete from team where id = 2;
select * from player where team > 0;
-- A locking cursor skips the rows that its transaction writes later.
create table job (id int primary key, n int);
insert into job select g, g from generate_series(1, 8) g;
begin;
declare by_key cursor for select * from job order by id for update;
declare sorted cursor for select * from job where n > 0 order by id + 0 for update;
fetch 1 from by_key;
fetch 1 from sorted;
update job set n = 30 where id = 3;
update job set id = 50 where id = 4;
delete from job where id = 5;
insert into job values (9, 9);
fetch all from by_key;
fetch all from sorted;
select * from job order by id for update;
update job set n = 0 where current of by_key;
rollback;
