-- Trailing blanks do not count in an attribute of type bpchar.
create type code as (c bpchar, t text);
create domain loose as bpchar;
create type nested as (inside code, list code[], d loose);
select '("a ",x)'::code = '(a,x)'::code, '(a,"x ")'::code = '(a,x)'::code, row('a  ', 'x')::code <= row('a', 'x')::code, '("a ",x)'::code;
select row(row('a ', 'x'), array[row('b ', 'y')::code], 'c ')::nested = row(row('a', 'x'), array[row('b', 'y')::code], 'c  ')::nested;
select json_populate_record(null::code, '{"c": "a ", "t": "x"}') = '(a,x)'::code, array['("a ",x)'::code] @> array['(a,x)'::code];
create function made(text) returns code language plpgsql as 'declare r code; begin r.c := $1; r.t := ''x''; return r; end';
select made('a ') = made('a'), made('a ') in (select made('a   '));
create table stored (id int primary key, v code);
insert into stored values (1, '("a ",x)'), (2, '(a,x)'), (3, row('a   ', 'x')), (4, '(b,x)'), (5, row(e'a\t', 'x')), (6, '(a,"x ")');
select * from stored order by v, id;
select count(distinct v), count(*) filter (where v = '("a  ",x)'::code) from stored;
select array_agg(id order by id) from stored group by v order by 1;
select a.id, b.id from stored a join stored b on a.v = b.v and a.id < b.id order by 1, 2;
select count(*) from (select v from stored where id = 1 intersect select v from stored where id = 2) s;
update stored set v.c = 'b ' where id = 3;
create index on stored (v);
select * from stored where v = '("b  ",x)'::code order by id;
select id from stored where v > '("a ",x)'::code order by id;
create table keyed (v code primary key, w code unique);
insert into keyed values ('("a ",x)', '("k ",x)');
insert into keyed values ('(a,x)', null);
insert into keyed values ('(b,x)', '("k  ",x)');
insert into keyed values ('("a  ",x)', null) on conflict (v) do update set w = '("m ",x)' returning *;
create table referring (v code references keyed);
insert into referring values ('(a,x)');
delete from keyed;

-- Whole rows, and attributes of different lengths.
create table whole (c bpchar);
insert into whole values ('a'), ('a '), ('b');
select count(distinct whole), count(*) filter (where whole = '("a  ")'::whole) from whole;
create type short as (c char(2));
create type long as (c char(5));
select '(a)'::short = '(a)'::long, '(a)'::short < '(a)'::long, '(a,x)'::code is distinct from '("a ",x)'::code;
