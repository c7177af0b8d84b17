-- A loop checks an expression's plan once after each statement. Whatever a statement changes must reach the next round.
create schema one;
create schema two;
create function one.answer() returns int language sql immutable as 'select 1';
create function two.answer() returns int language sql immutable as 'select 2';
create function by_path() returns text language plpgsql set search_path = one as $$ declare t text := ''; begin for i in 1..6 loop t := t || answer(); if i = 3 then perform set_config('search_path', 'two', true); end if; end loop; return t; end $$;
select by_path();
create function by_expression() returns text language plpgsql set search_path = one as $$ declare t text := ''; s text; begin for i in 1..6 loop t := t || answer(); if i = 3 then s := set_config('search_path', 'two', true); end if; end loop; return t; end $$;
select by_expression();
create function by_replacement() returns text language plpgsql as $$ declare t text := ''; begin for i in 1..6 loop t := t || one.answer(); if i = 3 then execute 'create or replace function one.answer() returns int language sql immutable as ''select 3'''; end if; end loop; return t; end $$;
select by_replacement();
create function by_rollback() returns text language plpgsql set search_path = one as $$ declare t text := ''; begin for i in 1..4 loop begin if i = 2 then set local search_path = two; end if; for j in 1..3 loop t := t || answer(); end loop; if i = 2 then t := t || 1 / (i - 2); end if; exception when division_by_zero then t := t || '!'; end; end loop; return t; end $$;
select by_rollback();
create role loop_reader;
create function by_role() returns text language plpgsql as $$ declare t text := ''; begin for i in 1..6 loop t := t || (current_user = 'loop_reader')::int; if i = 3 then set local role loop_reader; end if; end loop; return t; end $$;
select by_role();
drop role loop_reader;
-- A record changes its shape without a statement.
create function by_shape() returns text language plpgsql as $$ declare t text := ''; r record; begin for i in 1..6 loop if i % 3 = 0 then r := row(0.5, i); else r := row(i); end if; t := t || r::text; end loop; return t; end $$;
select by_shape();
-- An error in a later round names its own line, and leaves the variables as they were.
create function by_error() returns text language plpgsql as $$ declare n smallint := 1; c text; begin loop n := n * 2; end loop; exception when numeric_value_out_of_range then get stacked diagnostics c = pg_exception_context; return n || ' ' || c; end $$;
select by_error();
create function by_null() returns int language plpgsql as $$ declare n int not null := 0; begin for i in 1..200 loop n := nullif(i, 150); end loop; return n; exception when null_value_not_allowed then return -n; end $$;
select by_null();
set statement_timeout = '50ms';
do $$ declare n bigint := 0; begin loop n := n + 1; end loop; end $$;
do $$ begin loop end loop; end $$;
reset statement_timeout;
