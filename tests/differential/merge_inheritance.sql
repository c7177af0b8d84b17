-- MERGE matches the rows of all heirs, and inserts into the parent.
create table stock (id int primary key, n int);
create table cold (degrees int default 4) inherits (stock);
create table frozen (n int, id int not null, degrees int);
alter table frozen inherit cold;
insert into stock values (1, 10);
insert into cold values (2, 20), (1, 11);
insert into frozen values (30, 3, -18), (40, 4, -18);
create table delivery (id int, n int);
insert into delivery values (1, 1), (2, 2), (3, 0), (5, 5), (6, -1);
merge into stock s using delivery d on s.id = d.id when matched and d.n = 0 then delete when matched then update set n = s.n + d.n when not matched and d.n > 0 then insert values (d.id, d.n) when not matched then do nothing;
select tableoid::regclass::text, * from stock order by 1, 2;
merge into stock using (values (4), (7)) v (k) on id = k when not matched then insert (id) values (k);
merge into only stock using (values (4)) v (k) on id = k when not matched then insert (id) values (k);
merge into stock using (values (2), (2)) v (k) on id = k when matched then update set n = 0;
select tableoid::regclass::text, * from stock order by 1, 2;
-- The source is evaluated once.
create sequence counter;
merge into stock using (select nextval('counter') k from generate_series(1, 3)) v on id = k when matched then update set n = -k when not matched then insert values (k, 0);
select tableoid::regclass::text, * from stock order by 1, 2;
select currval('counter');
-- A CTE does not hide the target.
create table shadowed (id int, v int);
create table shadowed_child () inherits (shadowed);
insert into shadowed_child values (2, 2);
with shadowed as (select 9 id) merge into shadowed using (values (2), (9)) s (x) on id = x when not matched then insert values (x, 0);
select * from shadowed order by id;
