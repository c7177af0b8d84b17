-- DISTINCT with ORDER BY in a user's aggregate that has several arguments.
create function collect_step(text, int, text) returns text language sql as $$select $1 || '[' || coalesce($2::text, '-') || coalesce($3, '-') || ']'$$;
create aggregate collect(int, text) (sfunc = collect_step, stype = text, initcond = '');
create function collect_one_step(text, text) returns text language sql as $$select $1 || $2$$;
create aggregate collect_one(text) (sfunc = collect_one_step, stype = text, initcond = '');
create table pair (g int, n int, t text);
insert into pair values (1, 2, 'b'), (1, 1, 'b'), (1, 3, 'a'), (1, 2, 'b'), (2, null, 'c'), (2, 1, null), (2, null, 'c');
select collect(distinct n, t order by t) from pair;
select g, collect(distinct n, t order by t desc nulls last, n desc) from pair group by g order by g;
select collect(distinct n, t order by t using ~<~ nulls first) from pair;
select collect_one(distinct t order by t desc) from pair where t is not null;
select collect(distinct n, t order by g) from pair;
create view collected as select collect(distinct n, t order by t) from pair;
table collected;
