-- Statements over several batches of rows. `files::spilled` runs them in transactions that spill between the batches.
create table stock (id int primary key, n int, tag text unique);
create index on stock (n);
insert into stock select g, 0, 't' || g from generate_series(1, 3000) g;
create table moves (line int primary key, id int);
insert into moves select g, g % 3000 + 1 from generate_series(0, 8999) g;
analyze stock;
analyze moves;
-- A join gives each row three times, far apart.
update stock set n = n + 1 from moves where moves.id = stock.id;
select n, count(*) from stock group by n;
begin;
update stock set n = n + 1 from moves where moves.id = stock.id;
update stock set n = n + 1 from moves where moves.id = stock.id;
select n, count(*) from stock group by n;
savepoint before_delete;
with gone as (delete from stock using moves where moves.id = stock.id returning 1) select count(*) from gone;
rollback to before_delete;
update stock set n = n + 1 from moves where moves.id = stock.id;
commit;
select n, count(*) from stock where n > 0 group by n;
-- The second change of a row is an error, also many batches later.
insert into stock select id, 9, 't' || id from (select id from moves where line <= 3000 order by line) m on conflict (id) do update set n = excluded.n;
insert into stock select g % 4000 + 5000, 9, null from generate_series(0, 4000) g on conflict (id) do update set n = excluded.n;
merge into stock using (select id from moves where line <= 3000 order by line) m on m.id = stock.id when matched then update set n = 9;
select n, count(*) from stock group by n;
-- What an earlier statement has written may be changed again.
begin;
insert into stock select g, 5, 't' || g from generate_series(1, 4000) g on conflict (id) do update set n = excluded.n;
insert into stock select g, 6, 't' || g from generate_series(1, 4000) g on conflict (id) do update set n = excluded.n;
merge into stock using generate_series(1, 5000) g on g = stock.id when matched then update set n = n + 1 when not matched then insert values (g, 7);
commit;
select n, count(*) from stock group by n;
-- Rows move ahead of the scan.
update stock set id = id + 5000;
select min(id), max(id), count(*) from stock;
-- More parents than wait in memory for their actions, and than are checked at once.
create table parent (id int primary key);
create table child (id int primary key, parent int references parent on delete cascade on update cascade);
create table keeper (parent int references parent);
insert into parent select g from generate_series(1, 67000) g;
insert into child select g, g * 500 from generate_series(1, 134) g;
create table twin (id int primary key, parent int references parent);
insert into twin select g from generate_series(1, 67000) g;
update twin set parent = id - 1;
update twin set parent = id;
drop table twin;
update parent set id = -id;
select count(*), sum(parent) from child;
insert into keeper values (-1);
delete from parent;
delete from keeper;
delete from parent where id < -500;
select * from child;
