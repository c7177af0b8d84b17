-- Index keys that are not their column's value, and indexes that cover a part of a foreign key.
create collation any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false);

-- A join that the planner takes for a few lookups turns to the whole table.
create table member (id int primary key, address text collate any_case unique, team bigint, name text, unique (team, address));
create table purchase (id int primary key, address text collate any_case, team int, facts jsonb);
insert into member select g, 'm' || g || '@x', g % 7, 'n' || g from generate_series(1, 2000) g;
insert into purchase select g, 'M' || g || '@X', g % 7, '{"paid": "yes"}' from generate_series(1, 2100) g;
analyze member, purchase;
select count(name) from purchase join member using (address) where facts ->> 'paid' = 'yes';
select count(name) from purchase join member using (team, address) where facts ->> 'paid' = 'yes';
select count(*), count(name) from purchase left join member using (address) where facts ->> 'paid' = 'yes';
select count(*) from purchase p where facts ->> 'paid' = 'yes' and exists (select from member m where m.address = p.address);
select id from purchase p where not exists (select from member m where m.address = p.address) order by id limit 3;

-- A primary key that is a secondary index decides the other columns of a group.
create table tag (label text collate any_case primary key, colour text);
insert into tag values ('Urgent', 'red'), ('later', 'grey');
select label, colour, count(*) from tag group by label order by label;
select t from tag t group by label order by label;
create view tag_counts as select label, colour, count(*) from tag group by label;
select count(*) from pg_depend d join pg_constraint c on c.oid = d.refobjid where c.conname = 'tag_pkey' and d.classid = 'pg_rewrite'::regclass;
alter table tag drop constraint tag_pkey;
alter table tag drop constraint tag_pkey cascade;
select * from tag_counts;
select label, colour from tag group by label;
create table slot (id int primary key deferrable, n int);
select id, n from slot group by id;

-- Each action reaches a child once, although several parents share the prefix that its index has.
create table fired (action text, child int);
create function note() returns trigger language plpgsql as $$ begin insert into fired values (tg_op, old.id); return null; end $$;
create table folder (tenant int, id int, primary key (tenant, id));
create table file (tenant int, id int, folder int, primary key (tenant, id), foreign key (tenant, folder) references folder on delete cascade on update cascade);
create table link (id int primary key, tenant int, folder int, foreign key (tenant, folder) references folder on delete set null (folder) on update set null);
create index on link (tenant);
create trigger note after update or delete on file for each row execute function note();
create trigger note after update or delete on link for each row execute function note();
insert into folder select t, f from generate_series(1, 3) t, generate_series(1, 100) f;
insert into file select tenant, 101 - id, id from folder;
insert into link select 1000 * tenant + id, tenant, id from folder;
delete from folder where tenant = 1 and id <= 3;
select action, child from fired order by 1, 2;
truncate fired;
update folder set id = id + 100 where tenant = 2;
delete from folder where tenant = 3;
select action, count(*), count(distinct child) from fired group by 1 order by 1;
select tenant, count(*), sum(folder) from file group by 1 order by 1;
select tenant, count(*), count(folder) from link group by 1 order by 1;

-- Prefixes that are equal without being the same text.
create table unit (code char(4), n numeric, id int, primary key (code, n, id));
create table measure (code bpchar, n numeric, unit int, id int primary key, foreign key (code, n, unit) references unit on delete cascade);
create index on measure (code, n);
create trigger note after delete on measure for each row execute function note();
insert into unit values ('m', 1.0, 1), ('m', 1.00, 2);
insert into measure values ('m', 1, 1, 1), ('m ', 1.000, 2, 2);
truncate fired;
delete from unit;
select child from fired order by 1;

-- Parent and child pad their keys to different lengths.
create table country (code char(5) primary key);
create table city (id int primary key, country char(3) references country on delete cascade on update cascade);
create table flag (country char(2) references country);
create table anthem (country char(8) references country on delete set null);
create index on anthem (country);
insert into country values ('a'), ('b'), ('c');
insert into city values (1, 'a'), (2, 'b');
insert into flag values ('c');
insert into anthem values ('a');
delete from country where code = 'a';
update country set code = 'z' where code = 'b';
delete from country where code = 'c';
select * from city;
select * from anthem;

-- RESTRICT refuses an equal key in another spelling, and NO ACTION takes it.
create table price (amount numeric primary key);
create table offer (amount numeric references price on update restrict);
create table bid (amount numeric references price);
insert into price values (1.0), (2.0);
insert into offer values (1.0);
insert into bid values (2.0);
update price set amount = 1.00 where amount = 1;
update price set amount = 2.00 where amount = 2;

-- A row that a cascade of its own statement has deleted needs no parent.
create table node (id int primary key, up int references node on delete cascade);
insert into node values (1, null), (2, 1), (3, 2);
with gone as (delete from node returning *) insert into node select * from gone;
select * from node;

-- A duplicate is reported before a missing parent.
insert into node values (1, 99);
insert into node values (7, 99), (1, null);
insert into node values (7, 99);

-- A child's value that the parent's column cannot hold has no parent.
create table narrow (id int primary key, other smallint unique nulls not distinct);
create table wide (id bigint references narrow, other bigint references narrow (other));
insert into narrow values (1, null);
insert into wide values (5000000000, null);
insert into wide values (null, 70000);

-- Generated statements and printed names quote every keyword.
create table "analyse" (id int primary key, "analyse" int, "verbose" int check ("verbose" > 0), "freeze" int unique, name text, "a$" int, v int);
insert into "analyse" values (1, 2, 3, 4, 'five', 6, 7);
alter table "analyse" alter v type bigint, alter "analyse" type text;
alter table "analyse" rename "verbose" to "notnull";
alter table "analyse" alter "freeze" set not null, add check ("analyse" <> '');
insert into "analyse" values (2, 2, -3, 5);
select * from "analyse";
create schema "order";
select 'order'::text::regnamespace;
set search_path = 'order', "user", public;
show search_path;
reset search_path;

set synchronous_commit = off;
show synchronous_commit;
set synchronous_commit = true;
show synchronous_commit;
set synchronous_commit = sometimes;
set temp_file_limit = '2GB';
show temp_file_limit;
select setting, unit from pg_settings where name = 'temp_file_limit';
set temp_file_limit = -1;
show temp_file_limit;

-- GROUP BY the primary key of an inheritance parent. Its heirs may repeat a key.
create table vehicle (id int primary key, name text collate "C", doc json);
create table truck (axles int) inherits (vehicle);
insert into vehicle values (1, 'one', '1'), (2, null, '2');
insert into truck values (1, 'one', '1', 3), (3, 'three', '3', 4);
select id, name, doc, count(*), (select upper(v.name)) from vehicle v group by id having name is distinct from 'x' order by name, id;
select v from vehicle v group by id order by id;
select name, count(*) from vehicle group by id, rollup (id % 2) order by 1, 2;
select name from vehicle group by rollup (id);
select name from (select * from vehicle) s group by id;

-- SET DEFAULT to the key that goes fails at the statement, also if the constraint is deferred.
create table shelf (id int primary key);
create table book (shelf int default 1 references shelf on delete set default on update set default deferrable initially deferred);
insert into shelf values (1), (2), (3);
insert into book values (1), (2), (3);
begin;
delete from shelf where id = 2;
update shelf set id = 4 where id = 3;
select * from book;
savepoint a;
delete from shelf where id = 1;
rollback to a;
update shelf set id = 5 where id = 1;
rollback;
