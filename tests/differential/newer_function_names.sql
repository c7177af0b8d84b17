-- An application's routines keep the names that later releases of PostgreSQL give to built-in functions.
select count(*) from pg_proc where proname in ('uuidv7', 'any_value', 'to_bin');
create function uuidv7() returns uuid language sql as $$ select '00000000-0000-0000-0000-000000000007'::uuid $$;
create function to_bin(numeric) returns text language sql as $$ select 'own' $$;
create function last_of(anyelement, anyelement) returns anyelement language sql as $$ select $2 $$;
create aggregate any_value(anyelement) (sfunc = last_of, stype = anyelement);
select uuidv7(), to_bin(5), any_value(n order by n) from generate_series(1, 3) n;
select * from to_bin(5);
create table keyed (id uuid default uuidv7());
insert into keyed default values returning id;
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'keyed'::regclass;
select oid::regprocedure, pg_function_is_visible(oid) from pg_proc where proname = 'uuidv7';
select 'uuidv7'::regproc;
drop table keyed;
drop function uuidv7();
