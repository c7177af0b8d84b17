-- Targets of INSERT and UPDATE: arbiters, columns of views, DEFAULT, identities, cascaded keys.
create table part (id int primary key, a int default 7, s text, u int);
create unique index on part (u) where s = 'a';
create unique index on part (lower(s)) where a between 100 and 200 and u in (1, 2);
insert into part values (1, 1, 'a', 1);
insert into part values (2, 1, 'a', 1) on conflict (u) where s = 'A' do nothing;
insert into part values (2, 1, 'a', 1) on conflict (u) where a > 0 and part.s = 'a'::text do nothing;
insert into part as p values (2, 1, 'a', 1) on conflict (u) where 'a' = p.s do nothing;
insert into part as p values (3, 100, 'B', 2), (4, 100, 'b', 2) on conflict (lower(p.s)) where u in (1, 2) and a between 100 and 200 do nothing;
insert into part values (1) on conflict (id) where missing do nothing;
alter table part add constraint small check (a < 1000);
insert into part values (1) on conflict on constraint small do nothing;
-- Columns that a view computes.
create view plus as select id, a + 1 as b, a, u from part;
insert into plus values (10, 20, 30);
insert into plus select 10, 20;
insert into plus (id, b) values (10, 20);
insert into plus values (11) returning *;
update plus set b = 1;
update plus set a = default where id = 1 returning *;
create view big as select id, b, a from plus where b > 3 and b < 50;
update big set a = 9 returning *;
create view wide as select id, (a) as a, a as again, part as whole, (select max(id) from part) as top from part;
update wide set again = 2 where id = 1 and top > 0 returning id, a, again, whole::text, top;
update wide set a = 3 where id = 1 returning wide;
insert into wide (id, again) values (20, 5) returning id, a, again;
-- CHECK OPTION concerns the rows that are written.
create view few as select * from part where a < 10 with check option;
insert into few values (1, 50) on conflict do nothing;
insert into few values (1, 50) on conflict (id) do update set a = 2 returning *;
insert into few values (1, 5) on conflict (id) do update set a = 20;
insert into few values (30, 50);
insert into few select g, g / 500 from generate_series(100, 6000) g;
update few set a = 50 where id = 1;
alter view few alter a set default 3;
update few set a = default where id = 1 returning *;
-- DEFAULT and whole rows are those of the table that is named.
create table base (id int, a int, b int default 1);
create table heir (x int, a int default 5, b int default 2) inherits (base);
insert into base values (1, 1, 9);
insert into heir values (2, 2, 9, 9);
update base set a = default, b = (default) returning tableoid::regclass, base;
-- Identities.
create table numbered (id int generated always as identity, a int, marks int[]);
insert into numbered (a) values (1);
update numbered set (id, a) = row(5, 1);
update numbered set (id, a) = (select 5, 1);
-- The order in which volatile values are computed.
create sequence counter;
create table pair (a int, b int);
insert into pair (b, a) values (nextval('counter'), nextval('counter')) returning *;
insert into pair (b, a) values (nextval('counter'), nextval('counter')), (nextval('counter'), nextval('counter')) returning *;
update pair set b = nextval('counter'), a = nextval('counter') where a = 1 returning *;
-- The first violated constraint by name.
create table twice (a int constraint z check (a > 0) constraint b check (a > 1));
insert into twice values (0);
-- A cascaded key is assigned to the child's column.
create table code (k varchar(10) primary key, n numeric(6, 3) unique);
create table coded (k varchar(3) references code on update cascade, n numeric(4, 1) references code (n) on update cascade);
insert into code values ('abc', 1.5);
insert into coded values ('abc', 1.5);
update code set k = 'abcdef';
update code set n = 2.5;
update code set n = 3.555;
select * from coded;
create table chain (id int primary key, up int references chain on delete cascade);
create index on chain (up);
insert into chain select g, nullif(g - 1, 0) from generate_series(1, 1010) g;
delete from chain where id = 1;
select count(*) from chain;
-- Elements have the modifier of their array, and VALUES in parentheses is assigned like VALUES.
create table short (list varchar(2)[], amounts numeric(3, 1)[], word text);
insert into short (amounts[1]) values (1.25) returning amounts;
update short set list[1] = 'abc';
update short set list[1:2] = '{a,abc}';
insert into short (word) (values (1.0), ('012'), (default)) returning word;
-- A writing CTE stands at the top.
select (with i as (insert into short default values returning 1) select * from i);
with a as (with i as (insert into short default values returning 1) select * from i) select 1;
(with i as (insert into short default values returning 1) select * from i) union all select 1;
create table copied as with i as (insert into short (word) values ('kept') returning word) select * from i limit 1;
select * from copied;
