-- Outside the search path, the operators and functions of `citext` are those of `text`. Stored definitions, keys and sorting ignore case anyway.
create schema ext;
create extension citext schema ext;
set search_path = public, ext;
create domain address as citext check (value <> 'NOBODY');
create table person (name citext primary key, alias citext check (alias <> 'ROOT'), mail address, host text generated always as (split_part(alias, 'X', 2)) stored, n int);
create unique index on person (n) where alias = 'BOSS';
create index on person ((name = 'ANN'), n);
create table note (name citext, body text);
create table part (name citext, n int, is_ann bool generated always as (name = 'ANN') stored) partition by list (n);
create table part_ann partition of part for values in (1);
create view ann as select name, alias is distinct from 'BOSS' as other from person where name = 'ANN';
create view constant as select 'a'::citext = 'A' as same;
create materialized view kept as select 'a'::citext = 'A' as same;
create function atomic(a citext) returns bool return a = 'ANN';
create function inlined(a citext) returns bool language sql stable as $$select a = 'ANN'$$;
create function called(a citext) returns bool language plpgsql as $$begin return a = 'ANN'; end$$;
create function own_path(a citext) returns bool language plpgsql set search_path = ext as $$begin return a = 'ANN'; end$$;
create function no_path(a citext) returns bool language plpgsql immutable set search_path = '' as $$begin return a = 'ANN'; end$$;
create function mark() returns trigger language plpgsql as $$begin new.body := 'marked'; return new; end$$;
create trigger mark before insert on note for each row when (new.name = 'ANN') execute function mark();
insert into person (name, alias, mail, n) values ('ann', 'boss', 'a@b', 1), ('Bob', 'axb', 'B@b', 2), ('cy', 'Boss', null, 3);
prepare find as select count(*) from person where name = 'ANN';
execute find;
select atomic('ann'), inlined('ann'), called('ann'), own_path('ann'), no_path('ann');
select count(*) from person where name = 'ANN';

set search_path = public;
execute find;
select atomic('ann'), inlined('ann'), called('ann'), own_path('ann'), no_path('ann');
select count(*) from person where name = 'ANN';
select count(*) from person where name = 'ann';
-- params: ANN
select count(*) from person where name = $1;
select name, name < 'a', name <> 'ANN', mail = 'A@B', name between 'A' and 'Z', name ~<~ 'a' from person order by name;
select name like 'A%', name ilike 'A%', name ~ 'A', name !~ 'A', name similar to 'A%' from person order by name;
select name in ('ANN', 'bob'), name not in ('ANN'), name = any ('{ANN}'), name <> all (array['ANN'::ext.citext]) from person order by name;
select name in (select 'ANN'::ext.citext), (name, n) in (select 'ANN'::ext.citext, 1), (name, n) = ('ANN', 1) from person order by name;
select name is distinct from 'ANN', nullif(name, 'ANN'), pg_typeof(nullif(name, 'ANN')), case name when 'ANN' then 1 end from person order by name;
select count(*) from person join (select 'ANN'::ext.citext as name) other using (name);
select strpos(name, 'A'), replace(name, 'A', 'x'), split_part(name, 'N', 1), regexp_replace(name, 'A', 'x'), translate(name, 'A', 'x') from person order by name;
select min(name), max(name), pg_typeof(min(name)), ext.min(name) from person;
select min(name) over (), ext.min(name) over () from person;
select * from regexp_split_to_table('aXb'::ext.citext, 'x') a, ext.regexp_split_to_table('aXb'::ext.citext, 'x') b order by a, b;
select * from strpos('aXb'::ext.citext, 'x') a, ext.strpos('aXb'::ext.citext, 'x') b;
select * from rows from (regexp_split_to_table('aXb'::ext.citext, 'x'), ext.regexp_split_to_table('aXb'::ext.citext, 'x'));
select name operator(ext.=) 'ANN', name operator(ext.=) any ('{ANN}'), ext.strpos(name, 'A'), (name = 'ANN') operator(pg_catalog.=) false from person order by name;
update person set n = 9 where name = 'ANN';

-- The type's own order needs no search path.
select count(distinct alias), greatest('a'::ext.citext, 'B'), array['a'::ext.citext] = array['A'::ext.citext] from person;
select count(*) from person group by alias order by alias;
insert into person (name) values ('ANN');
insert into person (name) values ('ANN') on conflict (name) do update set n = 4 returning name, n;

-- Neither do stored definitions, or the statements that a schema change runs.
select * from ann, constant;
refresh materialized view kept;
select * from kept;
insert into person (name, alias) values ('dee', 'root');
insert into person (name, mail) values ('dee', 'nobody');
insert into person (name, alias, n) values ('dee', 'boSS', 3);
insert into note values ('aNN') returning body;
alter table note add foreign key (name) references person;
insert into note values ('BOB');
delete from person where name = 'Bob';
alter table person alter n type bigint;
select name, host from person order by name;
create table copied (like person including all);
insert into copied (name, alias) values ('eve', 'axb') returning host;
create table part_rest partition of part default;
insert into part values ('ann', 1), ('bob', 2) returning tableoid::regclass, is_ann;
create table computed as select 'a'::ext.citext operator(ext.=) 'A' as same;
select * from computed;
create table qualified (a ext.citext check (a operator(ext.<>) 'ROOT' and a::text <> 'Admin'), b bool generated always as (a operator(ext.=) 'ADMIN') stored);
insert into qualified values ('admin') returning b;
insert into qualified values ('root');

-- A plan follows the extension, and the right to use its schema.
alter extension citext set schema public;
execute find;
alter extension citext set schema ext;
execute find;
set search_path = public, ext;
select pg_catalog.strpos(name, 'A'), strpos(name, 'A') from person order by name;

-- A position without a field, and an empty separator.
select n, ext.split_part('aXb'::ext.citext, 'x'::ext.citext, n), ext.split_part('ab'::ext.citext, ''::ext.citext, n) from generate_series(-1, 3) n order by n;
select ext.replace('ab'::ext.citext, ''::ext.citext, '-'::ext.citext);
