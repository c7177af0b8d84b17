-- The stored form of a body is longer than the written one. A column must not be taken for the parameter that has its place there.
create domain quantity as int4 check (value >= 0);
create function f(arg1 quantity) returns int8 volatile begin atomic select ((select arg1 from rows from (regexp_split_to_table(left(pg_typeof(arg1)::text, 3), '')) with ordinality x2 (o3, o4) where (arg1 = x2.o4) order by x2::text limit 1))::int8; end;
select f(0), f(1);
-- Each distance between the parameter and the column.
do $$ begin for n in 1..20 loop execute format($f$create function g%s(a int) returns bigint return (select count(*) from regexp_split_to_table('abc', '') with ordinality x (c, n) where a + %s = x.n)$f$, n, repeat('0', n)); end loop; end $$;
create function count_of(n int) returns bigint language plpgsql as $$ declare found bigint; begin execute format('select g%s(2)', n) into found; return found; end $$;
select n, count_of(n) from generate_series(1, 20) n order by 1;
