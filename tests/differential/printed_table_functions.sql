-- Definitions with functions in FROM, subscripts, fields and sort operators are printed as PostgreSQL prints them.
create type spot as (x int, label text);
create table route (id int, stops int[], start spot, spots spot[], name text, check (stops[1] > '0'), check ((start).label <> ''));
create function spots(n int) returns setof spot language sql as $$ select i, 's' || i from generate_series(1, n) i $$;
create function pairs(n int, out a int, out b text) returns setof record language sql as $$ select n, 'p' $$;
create function untyped() returns setof record language sql as $$ select 1, 'u'::text $$;
create function id_limit() returns bigint return 2;
create view v1 as select * from spots(2) s;
create view v2 as select * from pairs(1) with ordinality p (a, b, n) where b = 'p';
create view v3 as select * from unnest(array[1, 2], array['a', 'b']) u (n, t);
create view v4 as select * from rows from (unnest(array[1], array[2]), generate_series(1, 2), untyped() as (k int, v text)) with ordinality r (a, b, c, k, v, n);
create view v5 as select stops[1] as first, stops[2:id] as rest, (start).x, spots[1].label, (start).label = 'a' as is_a from route where stops[id] = '5';
create view v6 as select string_agg(name, ',' order by name using ~>~) as names, array_agg(id order by id using >) as ids from route;
create view v7 as select id from route order by name using ~<~ nulls first fetch first (id_limit()) rows with ties;
select relname, pg_get_viewdef(oid), pg_get_viewdef(oid, true) from pg_class where relname ~ '^v\d$' order by 1;
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'route'::regclass order by 1;
create function first_stop(stops int[]) returns int return stops[1];
create function parity(n int) returns text begin atomic select case when n % 2 = 0 then 'even' else 'odd' end; end;
select pg_get_function_sqlbody(oid) from pg_proc where proname in ('first_stop', 'parity') order by proname;
