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
-- Rows from before a column follow its type too.
create type mood as enum ('low', 'high');
create type note as (x int, y text, z mood);
create table early (id int primary key);
insert into early values (1);
alter table early add one note default '(1,two,high)', add many note[] default '{"(3,four,low)"}';
alter type note add attribute w int;
select * from early;
alter type note drop attribute w, drop attribute y, add attribute v text, add attribute u text;
select *, (one).z, (one).v from early;
create type replaced as (x int, y text);
create table early_parts (id int primary key) partition by range (id);
create table early_part partition of early_parts default;
insert into early_parts values (1);
alter table early_parts add one replaced default '(1,dropped)';
alter type replaced drop attribute y, add attribute z text;
select *, (one).z from early_parts;
select *, (one).z from early_part;
create table row_source (a int, b text);
create table early_rows (id int primary key);
insert into early_rows values (1);
alter table early_rows add one row_source default '(1,dropped)';
alter table early_rows alter one drop default;
alter table row_source drop b, add c text, add d int;
select *, (one).c from early_rows;
-- So do values, defaults and rows from before a column, when CASCADE drops an attribute or a column.
create type doomed as enum ('only');
create type with_doomed as (a doomed, b text, c text);
create table doomed_source (a doomed, b int);
create table survivor (id int primary key, stored with_doomed default '(only,b,c)', whole doomed_source, direct doomed);
insert into survivor (id, whole) values (1, '(only,2)');
alter table survivor add early with_doomed default '(only,d,e)', add early_whole doomed_source default '(only,3)';
drop type doomed cascade;
insert into survivor (id, whole) values (2, '(2)');
select * from survivor order by id;
select stored, whole, early, early_whole, count(*) from survivor group by 1, 2, 3, 4;
-- Rows from before a column of type regtype follow the type's name.
alter table survivor add kind regtype default 'with_doomed', add kinds regtype[] default '{with_doomed}';
alter type with_doomed rename to without_doomed;
select id, kind, kinds from survivor order by id;
