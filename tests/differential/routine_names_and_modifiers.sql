-- A record keeps the modifiers of the variables and fields that it is filled from.
create table m (c varchar(5), n numeric(6, 2));
insert into m values ('a', 1);
create function assigned() returns setof text language plpgsql as $$ declare v numeric(4, 1) := 1; r record; q record; begin select * into r from m; select v as n into q; q.n := 1.239; return next q.n; select r.n into q; q.n := 1.239; return next q.n; select * into q from (select coalesce(v, v) n order by 1) s; q.n := 1.239; return next q.n; select v + 0 as n into q; q.n := 1.239; return next q.n; q := r; q.n := 1.239; return next q.n; q := row(v); q.f1 := 1.239; return next q.f1; end $$;
select * from assigned();

-- The table that EXECUTE makes without data has the modifiers of the plan.
prepare folded (bool) as select case when $1 then c else 'x' end c, nextval('counter'::text) from m limit 1;
create sequence counter;
create table made as execute folded (true) with no data;
select format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'made'::regclass and attname = 'c';
select (select count(*) from made), nextval('counter');

-- t.f is a call of f(t) before it is a parameter.
create table tf (a int);
insert into tf values (1);
create type pf as (f int, g int);
create function f(tf) returns int language sql as 'select 100';
create function of_field(t pf) returns int language sql as 'select t.f + t.g from tf t';
create function of_return(t pf) returns int return (select t.f + t.g from tf t);
create function t(f int) returns int language sql as 'select t.f from tf t';
create function ambiguous(t pf) returns int language plpgsql as 'begin return (select t.f from tf t); end';
select of_field(row(5, 6)), of_return(row(5, 6)), t(7);
select ambiguous(row(5, 6));

-- A call by the name of a type means the type that the search path finds.
create schema own;
create domain own.text as int;
create type own.date as enum ('a');
select pg_typeof(text(1));
set search_path = own, pg_catalog, public;
select pg_typeof(text('1')), pg_typeof(text(1)), pg_typeof(text(true)), pg_typeof(date('a')), pg_typeof(date(now())), pg_typeof(pg_catalog.text(1));
select text(1.5);
create view public.named as select text(1) n, date('a') d;
reset search_path;
select pg_typeof(n), pg_typeof(d) from named;

-- A user's cast to json reaches the fields of any record.
create type mood as enum ('ok', 'sad');
create type feeling as (m mood, list mood[]);
create function mood_json(mood) returns json language sql as 'select json_build_array($1::text)';
create cast (mood as json) with function mood_json(mood);
create table moods (id int, m mood);
insert into moods values (1, 'ok'), (2, 'sad'), (3, null);
select to_json(case when id = 1 then row(m, id) else row(id, array[m], 'x') end), row_to_json(coalesce(null, row(m))) from moods order by id;
select to_jsonb((select row(m, row(m, array[m, null])::feeling) from moods where id = 1));
select to_json(array_agg(row(id, m) order by id)), json_agg(case when id < 3 then row(m) end order by id) from moods;
select row_to_json(s), json_build_object('r', s.r) from (select row(row(m), 1) r from moods order by id) s;
select to_json(r) from (select row(m) r from moods where id = 1 union all select row(1, m) from moods where id = 2) s;
select to_json(case when id > 1 then row(id > 1, 'ok'::mood) end) from moods group by id > 1 order by id > 1;
