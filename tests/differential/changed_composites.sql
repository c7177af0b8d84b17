-- Views and prepared statements follow the attributes of a composite type.
create type pair as (x int, y int, z int);
create table holder (id int, one pair, many pair[]);
insert into holder values (1, null, array[(1, 2, 3)::pair]), (2, (7, 8, 9), null);
-- The row of a function has its type.
select pg_typeof(u), u, to_json(u) from holder, unnest(many) u (p, q);
select pg_typeof(u), u from holder, unnest(many) with ordinality u;
select id, u from holder left join unnest(many) u on true;
select id, s::pair from holder left join (select 1 a, 2 b, 3 c) s on a = id;
create view cast_row as select s::pair k, cast(s.* as pair) l from (select 1 a, 2 b, 3 c) s;
create view padded_row as select id, s::pair k from holder left join (select 1 a, 2 b, 3 c) s on a = id;
create type span as range (subtype = pair);
create view implicit_rows as select upper(span(row(1, 2, 3), (4, 5, 6)))::text a, lower(span(s, null))::text b from (select 4 p, 5 q, 6 r) s;
create view by_position as select q, r, n from holder, unnest(many) with ordinality u (p, q, r, n);
create view by_name as select id, y, u from holder, unnest(many) u;
create view without_alias as select z, ordinality from holder, unnest(many) with ordinality;
create view side_by_side as select u.b, u.f, u.g from holder, rows from (unnest(many), unnest(many), generate_series(1, 2)) u (a, b, c, d, e, f, g);
create view populated as select r.y from jsonb_populate_record(null::pair, '{"x": 1, "y": 2}') r;
create function twice(p pair) returns setof pair language sql as 'select p union all select p';
create view own_function as select q from twice(row(1, 2, 3)) t (p, q);
prepare literal as select '(1,2,3)'::pair::text;
execute literal;
alter type pair add attribute id int;
execute literal;
select * from cast_row;
select * from implicit_rows;
select * from by_position;
select * from by_name;
alter type pair drop attribute x;
execute literal;
select * from cast_row;
select * from padded_row;
select * from implicit_rows;
select * from by_position;
select * from by_name;
select * from without_alias;
select * from side_by_side;
select * from populated;
select * from own_function;
alter type pair rename attribute z to w;
select * from without_alias;
select * from by_position;
-- A view depends on the attributes that it reads.
drop view by_position, side_by_side;
alter type pair drop attribute w;
alter type pair drop attribute w cascade;
select * from without_alias;
select * from by_name;
-- A record keeps its other fields when its block drops one.
create table held (a int, b text, c int);
create function held_row() returns text language plpgsql as $$
declare r record;
begin
  r := row(1, 'two', 3)::held;
  alter table held drop column a;
  return r::text;
end $$;
select held_row();
