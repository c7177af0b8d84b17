-- Whole rows and records are values: they keep the names and types of their fields, and are NULL only where there is no row.
create table dept (id int primary key, gone int, title varchar(10), code char(3));
alter table dept drop column gone;
create table staff (id int primary key, dept int, pay numeric(6, 2), since timestamptz);
create table loose (a int, b text);
create view paid as select id, pay from staff where pay is not null;
create type pair as (x int, y text);
insert into dept values (1, 'ops', 'a'), (2, null, null), (3, 'lab', 'c');
insert into staff values (1, 1, 10, '2024-03-01 12:00+00'), (2, 1, null, null), (3, 2, 30.5, '2024-08-01 12:00+00');
insert into loose values (null, null), (1, null), (1, null), (2, 'b');

-- Names of fields.
select to_json(q) from (select 7 as n, array_agg(d order by id) as depts from dept d) q;
select to_jsonb(array(select q from (select id as k, pay from staff order by id) q));
select json_build_array((select q from (select 1 as a, row(2, 'x') as b) q));
select to_json(coalesce(null, q)) from (select 1 as a) q;
select id, to_json(lead(q) over (order by id)) from (select id, pay from staff) q order by id;
select id, json_agg(q) over (order by id) from (select id, pay from staff) q order by id;
select to_json(r) from (select q as r from (select 1 as a) q union all select q from (select 2 as b) q) u;
with c as materialized (select q from (select id as k from staff) q) select to_json(q), (q).k from c order by 2;
select to_json(q) from (select 1, 2) q (m, n);
select to_json(d), (d).k from dept d (k) order by 2;
select row_to_json(q, true) from (select 1 as a, row(1, 2) as b, array[1] as c) q;
select to_json(jsonb_each('{"a": 1}'));
select to_json(e) from jsonb_each_text('{"a": 1}') e;
select to_json(g.*), g.* is null from generate_series(1, 1) g;
select to_json(row(d, 'pg_class'::regclass)), row(d, 'pg_class'::regclass)::text from dept d where id = 1;
select to_json(j) from (dept join paid using (id)) j order by id;
select (q).b, (q).a from (select 1 as b, 2 as a) q (a, b);
select (r).a, (r).b, (r).* from (select q as r from (select 1 as b, 2 as a) q (a, b)) o;
select (row(id, title)).f2 from dept order by id;
select (row(id, title)).title from dept;
select (r).f1 from (select row(id, title) as r from dept) q order by 1;
select (q).missing from (select 1 as a) q;
select (select dept from dept where id = 1) from (select 5 as dept) o;
select pg_typeof(d), pg_typeof(p), pg_typeof(q), pg_typeof(d.*) from dept d, paid p, (select 1) q limit 1;
select q::pair, (q::pair).y from (select 1, 'a') q;
select array_agg(p order by id) from paid p;

-- Outer joins.
select d.id, s, s is null, s is not null, to_json(s) from dept d left join staff s on s.dept = d.id order by 1, 2;
select d.id, l, l::text is null, count(l) over () from dept d left join loose l on d.id = 1 and l.a is null order by 1;
select d.id, q, to_json(q) from dept d left join (select dept, null::int as n from staff) q on q.dept = d.id order by 1;
select d.id, q from dept d left join lateral (select pay from staff where id = d.id + 1) q on true order by 1;
select d.id, p, coalesce(p, row(0, 0)::paid) from dept d left join paid p using (id) order by 1;
select x, y from (select null::int as a) x full join (select null::int as b) y on false order by x;
select count(q), count(*) from dept d left join (select s.id, o.id as k from dept o left join staff s on false) q on q.k = d.id and d.id < 3;
select d.id, j from dept d left join (paid p join loose l on l.a = p.id) j on j.id = d.id order by 1;
select d.id, l, p from dept d left join (loose l left join paid p on p.id = l.a) on l.a is null and d.id = 1 order by 1;
with c as (select null::int as n) select d.id, c from dept d left join c on d.id = 2 order by 1;
select d.id, v from (values (null::int)) v right join dept d on d.id = 2 order by 1;
select d.id, e from dept d left join (select) e on d.id = 2 order by 1;
select d.id, json_agg(q) from dept d left join (select dept, pay from staff) q on q.dept = d.id and q.dept = 2 group by d.id order by 1;
select d.id, (select to_json(q)) from dept d left join (select 1 as k, null::int as n) q on q.k = d.id order by 1;
select s, count(*) from dept d left join staff s on s.dept = d.id group by s order by 1;

-- Comparisons.
select count(*) from loose a join loose b on a = b;
select count(*) from loose a join loose b on (a.a, a.b) = (b.a, b.b);
select count(*) from loose a, loose b where a.* < b.*;
select count(*) from loose a, loose b where row(a.*) < row(b.*);
select count(*) from loose a, loose b where a is distinct from b;
select l from loose l where l in (select m from loose m where a = 1);
select l from loose l where l not in (select m from loose m where a = 1);
select l from loose l where l = row(1, null::text);
select l from loose l where l in (row(1, null::text), row(2, 'b'::text));
select l from loose l where l between row(1, 'a'::text) and row(2, 'a'::text);
select l, nullif(l, row(1, null)::loose) from loose l;
select distinct l from loose l order by l;
select id from dept d where d = row(1, 'ops'::varchar, 'a'::char(1));
select id from dept d where d is not null order by 1;
select r is not null, r is null from (select d as r from dept d offset 0) q order by 1;
select q = row(1.5) from (select 1) q;
select q = row(1, 2) from (select 1) q;
select count(distinct r) from (values (row('a'::char(1))), (row('a'::char(4)))) v (r);
select row(null::pair) is null, row(row(null, null)::pair) is null, row() is null, row() is not null;
insert into staff values (2, 1, 20, null) on conflict (id) do update set pay = excluded.pay where staff.* <> excluded.* returning staff;
insert into staff values (2, 1, 20, null) on conflict (id) do update set pay = excluded.pay where staff <> excluded returning staff;
update staff s set pay = null where id = 2 returning to_json(s), s is not null;

-- IS NULL of a composite value asks about its fields, with and without an index.
create table holder (id int primary key, p pair);
insert into holder values (1, null), (2, row(null, null)), (3, row(1, null)), (4, row(1, 'a'));
select id, p is null, p is not null, not p is null, p is distinct from null, coalesce(p, row(0, '')::pair) from holder order by id;
create index on holder (p);
select id from holder where p is null order by id;
select id from holder where p is not null order by id;
select count(p) from holder;
select h.id from holder h left join holder g on g.id = h.id where g.p is null order by 1;
alter type pair add attribute z int;
insert into holder values (5, row(1, 'a', null)), (6, row(1, 'a', 2));
select id from holder where p is not null order by id;
select p, count(*) from holder group by p order by p;
select id from holder where p = row(1, 'a', null)::pair order by id;
alter type pair drop attribute x;
insert into holder values (7, row('a', null));
select p, count(*) from holder group by p order by p;
select id from holder where p = row('a', null)::pair order by id;
create table kept (id int primary key, l loose unique, ls loose[]);
insert into kept values (1, row(1, 'a'), array[row(1, 'a')::loose]), (2, row(2, 'b'), array[row(2, 'a')::loose]);
alter table loose add column c int;
insert into kept values (3, row(1, 'a', null), null);
alter table loose drop column a;
select count(distinct ls), count(distinct l) from kept;

-- A child's row as its parent's.
create table elder (a int, b int);
create table younger (c int, b int, a int);
alter table younger inherit elder;
insert into younger values (3, 2, 1);
select y::elder, y from younger y;
select e from elder e;

-- Records on disk.
set work_mem = '64kB';
select md5(string_agg(to_json(r)::text, '')) from (select q as r from (select g % 97 as m, g from generate_series(1, 4000) g) q order by 1) s;
reset work_mem;

-- Records in blocks.
do $$ declare r record; s record; begin select 1 as a, null::int as b into r; s := r;
  if to_json(s)::text <> '{"a":1,"b":null}' or not r = s then raise exception 'wrong'; end if; end $$;

-- JSON aggregates use the session's settings.
set timezone = 'Asia/Tokyo';
set intervalstyle = 'iso_8601';
select json_agg(s order by id), jsonb_agg(s order by id), json_agg(since order by id) from staff s;
select json_agg(distinct since), jsonb_agg(distinct row(since)), json_agg(distinct array[since]) from staff;
select json_object_agg(since, tstzrange(since, null) order by id), jsonb_object_agg(since, interval '1 day') from staff where since is not null;
select json_agg(since) over (order by id), jsonb_object_agg(id, since) over (order by id) from staff order by id;
select json_agg(distinct i), jsonb_agg(i), json_agg(c) from (values (interval '1 day', 'dept'::regclass), ('1 day', 'staff'), ('2 hours', null)) v (i, c);
select json_build_object(since, 1), jsonb_build_object(since::timestamp, 1) from staff where id = 1;
select json_object_agg(array[since], 1) from staff;
reset timezone;
reset intervalstyle;

-- Column definition lists.
create domain positive as int not null check (value > 0);
select * from jsonb_to_record('{"a": null, "b": "x", "c": [1, 2], "d": 1.239}') t (a jsonb, b json, c int[], d numeric(4, 2));
select a is null from json_to_recordset('[{"a": null}, {}]') t (a json);
select count(*) from jsonb_to_recordset('[{"a": "four"}]') t (a varchar(3));
select * from json_to_record('{"a": ["four"]}') t (a varchar(3)[]);
select * from json_to_record('{"a": "1010"}') t (a bit(3));
select * from json_to_record('{"a": "ab   "}') t (a char(3));
select * from json_to_record('{}') t (a positive);
select * from jsonb_to_record('{"a": [1, null]}') t (a positive[]);
select * from jsonb_to_record('[1]') t (a int);
select * from json_to_record('1') t (a int);
select * from json_to_record(null) t (a int);
select * from json_to_recordset(null) t (a int);
select * from json_to_recordset('{}') t (a int);
select * from jsonb_to_recordset('{}') t (a int);
select * from json_to_recordset('[{}, 1]') t (a int);
select * from jsonb_to_recordset('[null]') t (a int);
select * from json_to_record('{"a": [[1], [2]], "b": [[], []]}') t (a json[], b int[]);
select * from json_to_record('{"a": [[1], 2]}') t (a int[]);
select * from json_to_record('{"a": [[1], [2, 3]]}') t (a int[]);
select * from json_to_record('{"a": [1, [2]]}') t (a text[]);
select * from json_to_record('{"a": 1}') t (a int, a int);
select * from jsonb_to_recordset('[{"p": {"y": "k"}}]') t (p pair);
select * from json_populate_record(null::record, '{"a": 1}') t (a int, b text);
select * from jsonb_populate_recordset(row(1, 2), '[{"b": 5}]') t (a int, b int);
select json_populate_record(row(1, 2), '{"f2": 5}');
select * from jsonb_populate_recordset(null::dept, '[{"title": "a title that is too long"}]');
select * from jsonb_populate_recordset(null::dept, '[1]');
select * from jsonb_populate_recordset(null::dept, '[{"id": 1, "code": "x"}]');

-- A dropped column plays no part in ANY, ALL and NULLIF.
create table thinned (a int, b int, c int);
insert into thinned values (1, 2, 3);
alter table thinned drop b;
select t = any (array[t]), t <> all (array[t]), row(1, 3) = any (array[t]), t = any (array[row(1, 3)]), t = any (array[null::thinned]) from thinned t;
select (nullif(t, '(0,0)'::thinned)).c, nullif(t, t), pg_typeof(nullif(t, t)) from thinned t;
drop table thinned;

-- A star in parentheses expands in a row and in VALUES, also in a view. As an argument of an aggregate it is one value.
create table starred (a int, b text);
insert into starred values (1, 'x');
select row((u.*)), row(((u.*)), 2), ((u.*), 3) from starred u;
select row((u.*)) = row(1, 'x'::text) from starred u;
select v.* from starred u, lateral (values ((u.*))) v;
create function count_starred(n int, r starred) returns int language sql as 'select n + r.a';
create aggregate sum_starred(starred) (sfunc = count_starred, stype = int, initcond = '0');
select sum_starred(u.*), sum_starred((u.*)) from starred u;
create view starred_rows as select row((u.*), 1)::text as r, v.column2 from starred u, lateral (values ((u.*)) union all values (2, 'y')) v;
alter table starred add c int;
select * from starred_rows order by column2;
