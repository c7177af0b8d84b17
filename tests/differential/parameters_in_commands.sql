-- Numbered parameters in commands that contain a query.
do $$begin execute 'create temp table picked as select $1 as n, $2, $2 || ''!'' as loud' using 7, 'it''s'::text; end$$;
select * from picked;
do $$begin execute 'create temp table lacking as select $2' using 7; end$$;
do $$begin execute 'create view viewed as select $1' using 7; end$$;
create function keep(int, text[]) returns void language plpgsql as 'begin create temp table kept as select $1 as n, $2[2] as t, unnest($2) as u; end';
select keep(8, '{a,b}');
select * from kept;
create function keep_any(anyarray) returns void language plpgsql as 'begin create temp table kept_any as select $1[i] from generate_subscripts($1, 1) i; end';
select keep_any(array[1.5, null]);
select *, pg_typeof(k) from kept_any k;
create function keep_row(picked) returns void language plpgsql as 'begin create temp table kept_row as select $1.n, ($1).loud; end';
select keep_row(picked) from picked;
select * from kept_row;
create function keep_in_sql(int, name text) returns void language sql as 'create temp table kept_in_sql as select $1 as n, name';
select keep_in_sql(9, 'x');
select * from kept_in_sql;
create function declared(n int) returns int language plpgsql as
  $$declare c refcursor := 'c'; r int; begin execute 'declare c cursor for select $1 + 1' using n; fetch c into r; close c; return r; end$$;
select declared(4);
create function explained(n int) returns bool language plpgsql as
  $$declare plan text; begin execute 'explain select * from picked where n = $1' into plan using n; return plan is not null; end$$;
select explained(4);
