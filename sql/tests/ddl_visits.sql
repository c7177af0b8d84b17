create extension ltree
create collation sorted (provider = icu, locale = 'de')
create type mood as enum ('sad', 'glad')
create domain positive as int check (value > 0)
create type pair as (a int, b mood)
create type span as range (subtype = int)
create sequence ticket
create function twice(int) returns int immutable return $1 * 2
create function plus(int, int) returns int immutable language sql as 'select $1 + $2'
create function fire() returns trigger language plpgsql as 'begin return new; end'
create function watch() returns event_trigger language plpgsql as 'begin end'
create procedure work() language sql as 'select 1'
create aggregate total(int) (sfunc = plus, stype = int)
create operator ### (function = plus, leftarg = int, rightarg = int)
create cast (mood as int) with inout
create text search configuration words (copy = english)
create table t (id serial primary key, n positive default nextval('ticket'), m mood, p pair, s text collate sorted, path ltree)
create table child (id int generated always as identity primary key, t int references t)
create table copied (like t including all)
create table heir () inherits (copied)
create table typed of pair
create table made as select id from t
create temporary table scratch (id int)
create table log (day int, id int, primary key (day, id)) partition by range (day)
create table log_1 partition of log for values from (1) to (2)
create table log_2 (id int not null, day int not null)
create index doubled on t (twice(id))
create view v as select id, twice(n) from t
create materialized view mv as select * from v
create statistics together on id, n from t
create policy own on t using (id in (select t from child))
create trigger fires before insert on t for each row execute function fire()
create publication changes for table child
create event trigger watches on ddl_command_end execute function watch()
alter table t add column extra int default 1
drop event trigger watches

alter table t alter extra type bigint
alter table t alter extra set not null
alter table t alter extra set default 2
alter table t add constraint small check (extra < 9)
alter table t add constraint single unique (extra)
alter table t rename constraint small to little
alter table t drop constraint single
alter table t rename extra to more
alter table t drop column more
alter table t enable row level security
alter table made add primary key (id)
alter table made add foreign key (id) references t
alter table made set (ttl_expire_after = '1 day')
alter table made rename to renamed
alter table renamed set schema s1
alter table child owner to r1
alter table heir no inherit copied
alter table log attach partition log_2 for values from (2) to (3)
alter table log detach partition log_1
alter table t split at values (5)
alter index doubled rename to by_double
alter sequence ticket restart
alter sequence ticket rename to counter
create or replace view v as select id, twice(n), 1 as one from t
alter view v rename to shown
alter type mood add value 'calm'
alter type mood rename value 'sad' to 'low'
alter type pair add attribute c int cascade
alter type pair drop attribute c cascade
alter type span rename to period
alter domain positive add check (value < 1000)
alter domain positive set not null
create or replace function plus(int, int) returns int immutable language sql as 'select $2 + $1'
alter function twice rename to double_it
alter collation sorted rename to german
alter statistics together rename to joint
alter policy own on t using (true)
alter trigger fires on t rename to fired
alter publication changes add table copied
alter text search configuration words alter mapping for word with simple
alter role r1 set work_mem = '8MB'
grant r2 to r1
revoke r2 from r1
grant select on t to r1
revoke select on t from r1
grant execute on function plus to r1
comment on column t.id is 'key'
comment on index by_double is 'index'
refresh materialized view mv
reindex table t
truncate child restart identity
select count(*) from pg_depend where refobjid = 't'::regclass
select count(*) from pg_depend where objid = 'shown'::regclass

drop publication changes
drop trigger fired on t
drop policy own on t
drop statistics joint
drop materialized view mv
drop view shown
drop index by_double
drop extension ltree cascade
drop sequence counter cascade
drop table log_2
drop table log, log_1, typed, heir, copied, scratch, s1.renamed, child
drop type pair cascade
drop table t
drop text search configuration words
drop cast (mood as int)
drop operator ### (int, int)
drop aggregate total(int)
drop procedure work
drop function double_it, plus, fire, watch
drop type mood, period
drop domain positive
drop collation german
