-- A user's function that fits a call better hides a built-in aggregate, window function or `unnest`.
create type pair as (x int, y text);
create table t (id int primary key, v varchar(3));
insert into t values (1, 'b'), (2, 'a');
create function count(pair) returns int language sql as 'select -1';
create function joined(text, varchar) returns text language sql as 'select concat($1, $2)';
create aggregate max(varchar) (sfunc = joined, stype = text);
create function unnest(int[]) returns setof text language sql as $$ select 'mine' $$;
select count(row(id, 'a')::pair) from t;
select count(id), count(*), max(v order by id), max(v::text), max(id), pg_catalog.max(v) from t;
select max(v) over (order by id), max(sum(id)) over () from t group by id order by id;
create sequence calls;
select max(sum(nextval('calls'))) over () from t;
create view concatenated as select max(v order by id) from t;
select * from concatenated;
select * from unnest(array[1]) with ordinality u (a), unnest(array['b']);
create view unnested as select * from unnest(array[1]);
create schema first;
create function first.sum(int) returns int language sql as 'select -2';
create function first.rank() returns int language sql as 'select -3';
select sum(id) from t;
set search_path = first, pg_catalog, public;
select sum(id), rank() from t;
reset search_path;

-- `t.*` is one argument of a user's aggregate.
create function appended(text, anyelement) returns text language sql as 'select concat($1, $2)';
create aggregate listed(anyelement) (sfunc = appended, stype = text);
select listed(t.* order by id), listed(s.* order by id) from t, lateral (select id + 1) s (n);
