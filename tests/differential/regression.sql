-- One statement or a few for each cause that PostgreSQL's own regression files have shown.

-- Settings that only advise PostgreSQL are taken, checked and shown.
set enable_seqscan = off;
show enable_seqscan;
set local min_parallel_table_scan_size = 0;
set min_parallel_table_scan_size = 0;
show min_parallel_table_scan_size;
set work_mem = '4MB';
set hash_mem_multiplier = 0.5;
set enable_sort to perhaps;
reset enable_seqscan;
show enable_seqscan;
select name, setting from pg_settings where name like 'enable\_%' order by 1;
reset all;

-- A relation that an outer join leaves without a row has no row.
create table a (id int primary key, x text);
create table b (id int primary key, a_id int, y text);
insert into a values (1, 'one'), (2, 'two'), (3, 'three');
insert into b values (10, 1, 'p'), (11, 1, null);
select a.id, count(b.*), count(b) from a left join b on b.a_id = a.id group by a.id order by 1;
select a.id, row_to_json(b), to_jsonb(b.*) from a left join b on b.a_id = a.id order by a.id, b.id;
select a.id, json_agg(b order by b.id) from a left join b on b.a_id = a.id group by a.id order by 1;
select a.id, b from a left join b on b.a_id = a.id order by a.id, b.id;
select a, b.y from b right join a on b.a_id = a.id and b.y is not null order by a.id;
select x.id, s from a x full join (select null::int as k, 'never' as w where false) s on s.k = x.id order by 1;

-- Set-returning functions in GROUP BY, VALUES and COALESCE.
select unnest(array['p', 'q', 'p']) as tag, count(*) from a group by 1 order by 1;
select unnest('{1,1,3}'::int[]), count(*), min(id) from a group by unnest('{1,1,3}'::int[]) order by 1;
select g, sum(count(*)) over (order by g) from (values (1)) v (x), lateral (select generate_series(1, 3) g) s group by g order by g;
select coalesce(generate_series(1, 3), 0);
create table series (n int, t text);
insert into series values (generate_series(4, 6), 'x');
insert into series values (generate_series(7, 8), 'y'), (9, 'z');
select * from series order by n;

-- Columns merged by a join have the type that both sides agree on.
create table i4 (f int, g text);
create table i8 (f bigint, h text);
insert into i4 values (1, 'a'), (2, 'b');
insert into i8 values (1, 'c'), (3, 'd');
select f, pg_typeof(f), pg_typeof(i4.f) from i4 left join i8 using (f) order by f;
select f from i4 left join i8 using (f) group by i4.f order by 1;
select i4.f from i4 left join i8 using (f) group by f;

-- Cursors: those of a transaction that is rolled back, those that only go forward, those that have failed.
begin;
declare kept cursor with hold for select 1;
rollback;
fetch kept;
begin;
declare onward no scroll cursor with hold for select * from generate_series(1, 9) n order by n;
fetch 3 from onward;
fetch absolute 2 from onward;
rollback;
begin;
declare broken cursor for select 1 / (n - 2) from generate_series(1, 3) n;
savepoint s;
fetch all from broken;
rollback to s;
fetch broken;
rollback;

-- READ ONLY within a savepoint.
begin;
savepoint s;
set transaction read only;
show transaction_read_only;
rollback to s;
show transaction_read_only;
commit;

-- Casts take modifiers away.
create table priced (p numeric(18, 3), c char(4), v varchar(5));
select p::numeric, c::bpchar, v::varchar from priced;
select format_type('bpchar'::regtype, -1), format_type('bpchar'::regtype, null), format_type('bit'::regtype, -1), format_type('bit'::regtype, 7);

-- Names in reg* types.
select 'no_such.now'::regproc;
select 'no_such.t'::regclass, 1;
select to_regproc('no_such.now'), to_regprocedure('no_such.abs(numeric)'), to_regclass('no_such.t');
select to_regrole('foo.bar');
select 'Nobody'::regrole;
select '"Nobody"'::regrole;
select regcollation('"POSIX"'), to_regcollation('nothing');

-- Subscripts.
select (point(1.5, 2))[0], (point(1.5, 2))[1], (point(1.5, 2))[2], (box '(3,4),(1,2)')[0], (lseg '(0,0),(6,6)')[1];
select ('{}'::int[])[1][2][3][4][5][6][7];
select array(select array[i, i * 2] from generate_series(1, 3) i);

-- Geometry with numbers that are none.
select point 'NaN,NaN' = point 'NaN,NaN' as same, circle '<(3,5),NaN>' && circle '<(3,5),1>' as overlap;
select point 'NaN,NaN' ~= point 'NaN,NaN', circle '<(3,5),NaN>' <= circle '<(3,5),1>', lseg '(NaN,1),(NaN,90)' <= lseg '(0,0),(6,6)';
select point '0,0' ## lseg '(NaN,1),(NaN,90)', point '0,0' ## line '{3,NaN,5}', point '0,0' <-> lseg '(NaN,1),(NaN,90)';
select point '-3,4' <-> line '{-0.000184615384615,-1,15.3846153846}';

-- Templates and texts.
select format('>>%*1$s<<', 10, 'Hello');
select to_char(interval '12 months', 'RM'), to_char(interval '-12 months', 'rm'), to_char(interval '0', 'RM');
select to_char('inf'::float4, 'MI99.99'), to_char('-inf'::float8, 'MI99.99');
select pg_size_pretty(-10485247::bigint), pg_size_pretty(-11258449312612351::bigint);
select 'xyz' ~ 'x(\w)(?=\1)';

-- Dates and spans.
select '2202020-10-05'::date > '2020-10-05'::timestamp, '4714-11-24 BC'::date < '2020-10-05'::timestamptz;
select timestamp 'Jan 1, 4713 BC' + interval '107000000 days';
select timestamptz '20011227 040506-08', timestamptz '20011227T040506-08';
select interval '-9223372036854775808 microseconds', interval '2 millenniums 3 centuries';

-- Columns that are computed, and identities.
create table computed (a int, b int generated always as (b * 2) stored);
create table computed (a int, b int generated always as (a * 2) stored, c int generated always as (b * 3) stored);
create table computed (a int, b int generated always as (a * 2) stored references a on update cascade);
create table numbered (n serial generated by default as identity);
create table numbered (n smallint generated by default as identity);
alter table numbered alter n type bigint;
select seqtypid::regtype, seqmax from pg_sequence where seqrelid = 'numbered_n_seq'::regclass;
alter table numbered alter n type text;

-- Hashes that there are none of, and tables that there are none of.
select hash_array('{0}'::money[]);
vacuum a, no_such;

-- Arguments of aggregates where FILTER leaves the row out.
select sum(1 / n) filter (where n > 0), count(1 / n) filter (where n <> 0) from (values (0), (1)) v (n);
select n, sum(1 / n) filter (where n > 0) over (order by n) from (values (0), (1)) v (n);

-- New types of several columns at once: each USING reads the old row, and columns that go are still there.
create table swapped (a int, b text, c text);
insert into swapped values (1, '20', 'c');
alter table swapped alter a type text using b || c, alter b type int using a * 10, drop column c;
select * from swapped;
alter table swapped alter a type varchar, alter a type text;
select distinct attrelid::regclass from pg_attribute where attrelid::regclass in ('swapped', 'pg_class') order by 1;

-- Tables whose rows are in columns of others.
create table inner_row (a int, b text);
create table outer_row (x int, y inner_row);
alter table inner_row alter b type varchar(10);
alter table inner_row add c inner_row;
alter table inner_row add c outer_row[];

-- Foreign keys: MATCH FULL of rows that are there, keys that are equal and look different.
create table whole (a int, b int, unique (a, b));
create table half (a int, b int);
insert into half values (1, null);
alter table half add foreign key (a, b) references whole (a, b) match full;
alter table half add constraint later foreign key (a, b) references whole (a, b) match full not valid;
alter table half validate constraint later;
alter table half alter constraint later not deferrable initially deferred;
create table zero (x float8 primary key);
create table zeros (x float8 references zero on update cascade);
insert into zero values ('-0');
insert into zeros values ('-0');
update zero set x = '0';
select * from zeros;

-- SEARCH and CYCLE name each column once.
with recursive t (n) as (select 1 union all select n + 1 from t where n < 3) search depth first by n, n set s select * from t;
with recursive t (n) as (select 1 union all select n + 1 from t where n < 3) cycle n, n set c using p select * from t;
with recursive t (n) as (select 1 union all select n + 1 from t for update) select * from t;

-- All columns of a relation in VALUES, and its name as that of a cast.
select v.* from a, lateral (values (a.*), (0, 'zero')) v order by 1;
select (select (a.*)::text) from a order by 1;

-- VARIADIC with arrays that are computed.
select concat(variadic x), concat_ws('-', variadic x), format('none', variadic x), num_nulls(variadic x), num_nulls(x)
from (values (array['a', null, 'c']), ('{}'), (null)) v (x);
select format('%s %2$s', variadic x) from (values ('{a,1}'::text[])) v (x);
select json_build_array(variadic x), jsonb_build_object(variadic x), json_build_object(variadic x) from (values ('{a,1,b,2}'::text[])) v (x);
select concat('a', variadic array[1, 2] || 3);

-- Rows in JSON keep the names of their columns.
select array_to_json(array_agg(q)), to_jsonb(array_agg(q)) from (select n as b, n * 2 as c from generate_series(1, 3) n) q;
select json_agg(q), json_agg(q order by b desc) from (select n as b, '{"x,":[1,2]}'::json as c from generate_series(1, 3) n) q;
select row_to_json(q, true), row_to_json(q, false) from (select 1 as b, '{"x,":[1,2],"y":"\""}'::json as c) q;

-- Columns of JSON objects that are arrays and rows.
create type pair as (x int, y text);
select * from json_to_record('{"a":[1,"2",null],"b":[[1,2],[3,4]],"c":{"x":1,"y":"z"},"d":["p",{"q":1}]}') as t (a int[], b int[][], c pair, d text[]);
select * from jsonb_to_recordset('[{"a":[1]},{"a":null},{}]') as t (a bigint[]);
select * from json_to_record('{"a":[[1],2]}') as t (a int[]);

-- What json shows as it was written, and escapes that it cannot show.
create type written as (a text, b json, c json[]);
select * from json_populate_record(null::written, '{"a":[1,2],"b":{ "k" : "v" },"c":["x", { "k" : 1 }]}');
select * from jsonb_populate_record(null::written, '{"a":[1,2],"b":{ "k" : "v" },"c":["x", { "k" : 1 }]}');
select json '{"a":"\ud83d\ud83d"}' -> 'a';
select json '{"a":"null \u0000"}' ->> 'a';
select json '{"a":"\u0041"}' -> 'a', json '{"a":"\\u0000"}' ->> 'a';

-- Frames that reach beyond what the type holds.
select x, last_value(x) over (order by x::smallint range between current row and 2147450884 following) from generate_series(32764, 32766) x;
select x, last_value(x) over (order by x desc range between current row and 5 following) from generate_series(-2147483646, -2147483644) x;

-- ON DELETE sets some columns of the key.
create table tenant (id int primary key);
create table member (tenant int references tenant on delete cascade, id int, primary key (tenant, id));
create table post (tenant int, author int, foreign key (tenant, author) references member on delete set null (author));
insert into tenant values (1);
insert into member values (1, 2);
insert into post values (1, 2);
delete from member where id = 2;
select * from post;
select pg_get_constraintdef(oid), confdelsetcols from pg_constraint where conrelid = 'post'::regclass;
create table wrong (tenant int, author int, other int, foreign key (tenant, author) references member on delete set null (other));
create table wrong (tenant int, author int, foreign key (tenant, author) references member on update set null (author));

-- Ranks of rows that are not there.
select rank(3) within group (order by x), dense_rank(3) within group (order by x), cume_dist(3) within group (order by x),
  percent_rank(3) within group (order by x) from (values (1), (1), (2), (2), (3), (3), (4)) v (x);
select rank(2, 'b') within group (order by x desc, y), rank(null::int) within group (order by x) filter (where x > 1)
from (values (1, 'a'), (2, 'a'), (2, 'c'), (3, 'a'), (null, 'a')) v (x, y);
select x, rank(x) within group (order by x) from (values (1), (2)) v (x) group by x order by x;
select rank(x) within group (order by x) from (values (1), (2)) v (x);
select rank(1) within group (order by x, x) from (values (1), (2)) v (x);

-- GROUPING from within, and columns that depend on the key of every grouping set.
select a.id, (select grouping(a.id)) from a group by rollup (a.id) order by 1;
select id, x, grouping(id, x) from a group by grouping sets ((id), (id, x)) order by 1, 3;

-- Views whose GROUP BY rests on a primary key keep it.
create view by_key as select id, x from a group by id;
alter table a drop constraint a_pkey;
drop view by_key;

-- How views are printed.
create table part (id int primary key, name text, weight numeric);
create table stock (id int, part int references part, n int);
create view printed as select * from part p where exists (select 1 from stock where stock.part = p.id) and name in (select name from part);
select pg_get_viewdef('printed'), pg_get_viewdef('printed', true);
create or replace view printed as select id, name, weight from (select p.*, s.n from part p join stock s using (id)) x where not exists (select from stock);
select pg_get_viewdef('printed'), pg_get_viewdef('printed', true);
create view ranked as select id, rank() over (partition by part order by n desc nulls last) as place, sum(n) filter (where n > 0) over w as up
from stock window w as (order by id rows between 1 preceding and current row exclude ties);
select pg_get_viewdef('ranked'), pg_get_viewdef('ranked', true);
create view grouped as select name, count(*), string_agg(name, ',' order by weight desc), percentile_cont(0.5) within group (order by weight) as middle, grouping(name)
from part group by rollup (name, (weight, id)) having count(distinct weight) > 1 order by 2 desc, name offset 1 fetch first 5 rows with ties;
select pg_get_viewdef('grouped'), pg_get_viewdef('grouped', true);
create view numbers as with recursive t (n) as (values (1) union all select n + 1 from t where n < 100), u as materialized (select n * 2 from t) select sum(n), (select max(id) from part) from t, u;
select pg_get_viewdef('numbers'), pg_get_viewdef('numbers', true);
create view series as select i, x.a, v.* from generate_series(1, 3) i, lateral (select i * 2 as a) x, (values (1, 'a'), (2, 'b')) v (p, q), unnest(array[1, 2]) with ordinality u;
select pg_get_viewdef('series'), pg_get_viewdef('series', true);
create view merged as select * from part join stock using (id) full join (select id, 'x' as mark from part) z using (id);
select pg_get_viewdef('merged'), pg_get_viewdef('merged', true);
create view sums as select id, id * 2 from part union all select id, 3 * id from stock order by 1;
select pg_get_viewdef('sums'), pg_get_viewdef('sums', true);
alter table part rename to piece;
alter table piece rename name to called;
select pg_get_viewdef('printed'), pg_get_viewdef('grouped', true), pg_get_viewdef('merged');
create view listed as values (1, 'a'), (2, 'b');
select pg_get_viewdef('listed');

-- Options and columns of VACUUM and ANALYZE.
vacuum (parallel) half;
vacuum (full, parallel 2) half;
vacuum (full, process_toast false) half;
vacuum half (a);
analyze half (a, a);
analyze half (none);
vacuum analyze half (b);

-- Extended statistics are kept and shown.
create table facts (a int, b int, c text);
create statistics facts_stats (dependencies, mcv) on a, b from facts;
create statistics facts_all on a, (b + 1), lower(c) from facts;
create statistics lonely on a from facts;
create statistics facts_stats on a, c from facts;
create statistics if not exists facts_stats on a, c from facts;
create statistics odd (everything) on a, c from facts;
select stxname, stxkeys, stxkind, pg_get_statisticsobjdef_columns(oid), pg_get_statisticsobjdef(oid) from pg_statistic_ext where stxrelid = 'facts'::regclass order by 1;
alter statistics facts_stats rename to facts_ab;
alter statistics facts_ab set statistics 100;
create table facts_too (like facts including all);
select stxname, stxkind from pg_statistic_ext where stxrelid = 'facts_too'::regclass order by 1;
alter table facts drop column b;
select count(*) from pg_statistic_ext where stxrelid = 'facts'::regclass;
drop statistics facts_ab;
drop statistics if exists facts_ab;

-- What can be written through a view.
create view entire as select * from facts;
create view partly as select a, lower(c) as low from entire with cascaded check option;
create view hardly as select lower(low) as l from partly;
create view few as select a from facts limit 1;
select table_name, is_insertable_into from information_schema.tables where table_name in ('facts', 'entire', 'partly', 'hardly', 'few') order by 1;
select table_name, check_option, is_updatable, is_insertable_into from information_schema.views where table_name in ('entire', 'partly', 'hardly', 'few') order by 1;
select table_name, column_name, is_updatable from information_schema.columns where table_name in ('entire', 'partly', 'hardly', 'few') order by 1, ordinal_position;
select pg_relation_is_updatable('hardly'::regclass, false), pg_column_is_updatable('partly'::regclass, 2::smallint, false);
create table kept (id int primary key, note text default 'table', more text);
create view outer_kept as select id, note, more, upper(note) as loud from kept;
create view outermost as select * from outer_kept;
alter view outer_kept alter column note set default 'view';
alter view outermost alter column more set default 'outermost';
insert into outermost (id) values (1) returning *;
insert into outer_kept (id) values (2), (3) returning *;
insert into outer_kept select 4;
update outer_kept set note = default where id = 1;
select * from kept order by id;
alter view outer_kept alter column loud set default 'x';
insert into outer_kept (id) values (5);

-- Tables that inherit from others.
create table town (name text not null, people float8 check (people > 0), height int default 3);
create table capital (state text, people float8) inherits (town);
create table harbour (depth int) inherits (town);
create table odd (name int) inherits (town);
create table twice_town () inherits (town, town);
create table port () inherits (capital, harbour);
insert into town values ('a', 10), ('b', 20);
insert into capital (name, people, state) values ('c', 30, 'x');
insert into port (name, people, depth) values ('p', 40, 7);
insert into capital (name, people) values ('c', -1);
select tableoid::regclass, * from town order by name;
select name from only town order by name;
select count(*), sum(people), max(height) from town where people > 10;
select t.name, c.state from town t join capital c using (name) order by 1;
update town set height = height + 1 where people > 10 returning tableoid::regclass, *;
update only town set height = 0 returning *;
delete from town where name = 'p' returning *;
select * from port;
alter table town add column note text default 'n';
select * from capital;
alter table capital drop column note;
alter table town rename column height to metres;
alter table town alter column people type numeric(10, 2);
select * from capital;
alter table only town add column more int;
alter table town drop column metres;
select column_name from information_schema.columns where table_name = 'port' order by ordinal_position;
alter table town add constraint short check (length(name) < 5);
insert into capital (name, people) values ('longer', 1);
alter table capital drop constraint short;
alter table port no inherit harbour;
alter table port no inherit harbour;
alter table port inherit harbour;
alter table town inherit port;
select inhrelid::regclass, inhparent::regclass, inhseqno from pg_inherits where inhparent in ('town'::regclass, 'capital'::regclass, 'harbour'::regclass) order by 1, 3;
select attname, attislocal, attinhcount from pg_attribute where attrelid = 'capital'::regclass and attnum > 0 and not attisdropped order by attnum;
create view towns as select name, people from town;
update towns set people = people + 1;
select name, people from only capital;
truncate only town;
select count(*) from town;
truncate town;
select count(*) from town;
drop table capital;
drop table town cascade;

-- ts_rewrite() with the rows of a query.
create table synonym (word tsquery, others tsquery);
insert into synonym values ('big', 'big | large'), ('york', 'york | nyc'), (null, 'x');
select ts_rewrite('big & apple', 'select word, others from synonym'), ts_rewrite('new <-> york'::tsquery, 'SELECT * FROM synonym'::text);

-- Upkeep of indexes that need none.
create table vast (a int, b int[]);
create index vast_a on vast using brin (a);
create index vast_b on vast using gin (b);
create index vast_plain on vast (a);
select brin_summarize_new_values('vast_a'), brin_desummarize_range('vast_a', 0), gin_clean_pending_list('vast_b');
select brin_summarize_new_values('vast');
select brin_summarize_range('vast_plain', 0);
select brin_summarize_range('vast_a', -1);

-- The table's own OID in its checks and generated columns.
create table itself (a int primary key, b bool generated always as (tableoid > 0) stored, check (not (a > 5 and tableoid::regclass::text = 'itself')));
insert into itself values (1), (6);
insert into itself values (2) returning *;

-- The first temporary table of a session may refer to itself; what a schema is made with comes in order.
create temp table part_of (id int primary key, whole int references part_of);
insert into part_of values (1, null), (2, 1);
create schema together create unique index abc_a on abc (a) create view abc_view as select a + 1 as a from abc create table abc (a int, b int unique);
insert into together.abc values (1, 2);
select * from together.abc_view;

-- Rows in arrays have the types of the fields.
create type reals as (r float8, i float8);
create table spots (d reals[]);
insert into spots values (array[row(1, 2)]::reals[]), (array[row(3, 4), row('5', null)]::reals[]);
update spots set d[1].r = d[1].r + 0.5;
select d, d[1].r + d[1].i as total from spots;

-- A WITH in a subquery is made anew for each row around it, and may be read from further down.
select f, (with c (foo) as (values (f)) select (select foo from c)) as value, (with c (foo) as (select f + 1) select (select max(foo) from c) + count(*) from c) as more from (values (1), (2), (3)) t (f) order by f;

-- A star in the second part of a recursive query with CYCLE is without the columns that CYCLE adds.
with recursive a as (select 1 as b union all select * from a) cycle b set c using p select * from a;
with recursive a as (select 1 as b union all select a.* from a, (values (1)) v) cycle b set c using p select * from a;

-- Frames of infinite size.
create table reals8 (id int, f float8, n numeric);
insert into reals8 values (0, '-inf', '-inf'), (1, -3, -3), (2, 0, 0), (3, 1.5, 1.5), (4, 'inf', 'inf'), (5, 'nan', 'nan');
select id, first_value(id) over w, last_value(id) over w from reals8 window w as (order by f range between 'inf' preceding and 'inf' following);
select id, first_value(id) over w, last_value(id) over w from reals8 window w as (order by f range between 'inf' preceding and 'inf' preceding);
select id, first_value(id) over w, last_value(id) over w from reals8 window w as (order by n desc range between 'inf' following and 'inf' following);
select id, first_value(id) over w from reals8 window w as (order by n range between 1.1 preceding and 'nan' following);
select max(d) over (order by d range between '1 year'::interval preceding and '-2 years'::interval following) from (values (date '2020-01-01')) t (d);
create view framed as select min(d) over (order by d range between '1 day' preceding and '10 days' following) from (values (date '2020-01-01')) t (d);
select pg_get_viewdef('framed');

-- An heir that comes from a table in two ways is altered once; one that has another parent too is not.
create table top_of (aa text, b int);
create table left_of () inherits (top_of);
create table right_of () inherits (top_of);
create table both_of () inherits (left_of, right_of);
insert into both_of values ('test', 1);
alter table top_of alter aa type int using length(aa);
alter table top_of rename aa to a;
select * from both_of;
create table elsewhere (b int);
alter table both_of inherit elsewhere;
alter table top_of rename b to bb;
alter table top_of alter b type bigint;
alter table top_of add constraint plus check (a > 0);
alter table left_of add constraint plus check (a > 0);
alter table left_of add constraint plus check (a > 1);

-- ONLY belongs to what a view says, not to who writes to it; a column that a view shows twice has one value.
create table elders (a int);
create table youngers (check (a > 0)) inherits (elders);
create view all_of_them as select * from elders;
create view elders_alone as select * from only elders;
insert into elders values (-1), (-2), (-3);
insert into youngers values (1), (2), (3);
update only all_of_them set a = a * 10 where a in (-1, 1);
update elders_alone set a = a * 10 where a in (-2, 2);
delete from elders_alone where a in (-3, 3);
select a, tableoid::regclass from elders order by a;
create table shown_twice (a int, b text);
create view twice as select a, b, a as aa from shown_twice;
insert into twice values (3, 'Row 3', 3);
insert into twice values (3, 'Row 3');
select * from twice;

-- What a view joins on stays what it was; so do the names it gives to the columns of a table.
create table one (a int, b int);
create table two (b int, c int);
insert into one values (1, 2);
insert into two values (2, 3);
create view alike as select * from one natural join two;
create view renamed_later as select * from one join two using (b);
alter table one add column d int default 4;
alter table two add column d int default 5;
select * from alike;
alter table two rename c to cc;
alter table two add column c int default 6;
select * from alike;
select * from renamed_later;

-- SET CONSTRAINTS means those of the first schema in the path that has any of the name.
create schema other_keys create table held (a int primary key) create table holder (a int constraint holds references held);
create table held (a int primary key);
create table holder (a int constraint holds references held deferrable);
begin;
set constraints holds deferred;
insert into holder values (1);
insert into held values (1);
commit;
set constraints other_keys.holds deferred;

-- What a view computes is in RETURNING, in conditions and in what a conflict excludes.
create table plainly (id int primary key, t text);
create view louder as select id, upper(t) as loud, t, 1 as one from plainly;
insert into louder (id, t) values (1, 'a'), (2, 'b') returning *;
update louder set t = 'c' || one where loud = 'A' returning loud, *;
insert into louder (id, t) values (2, 'z') on conflict (id) do update set t = excluded.loud || louder.loud returning *;
delete from louder where loud = 'C1' returning louder.*;

-- A view does not mind that another of its tables gets a column of the same name.
create table left_side (a int, k int);
create table right_side (b int);
insert into left_side values (1, 2);
insert into right_side values (3);
create view both_sides as select a, b from left_side, right_side where k = 2 order by a;
create view inner_side as select b, (select max(k) from left_side where a < b) as most from right_side;
alter table right_side add column a int default 7, add column k int default 8;
alter table left_side add column b int default 0;
select * from both_sides;
select * from inner_side;

-- A row among rows.
create table pairs (a int, b int);
insert into pairs values (1, 2), (3, 4);
select * from pairs p where p in (select q from pairs q where q.a = 1);
select * from pairs p where p.* in (values (p.*::pairs)) order by a;
select * from pairs p where (a, b) in (select b - 1, b from pairs) order by a;

-- Points beyond what numbers can say.
select point '(1e300,1)' * point '(1e300,1)';
select point '(1e-300,0)' * point '(1e-300,0)';
select point '(1,1)' / point '(1e300,inf)';
select point '(1e308,1)' + point '(1e308,1)';
select point '(1e308,1)' <-> point '(-1e308,1)';
select circle '<(0,0),1e200>' * point '(1e200,1e200)';
select count() over () from pairs;

-- What stands in the way of a new partition, an heir of itself, and keys of other types.
create table by_list (a int) partition by list (a);
create table all_others partition of by_list default;
insert into by_list values (11), (12);
create table eleven (a int);
alter table by_list attach partition eleven for values in (11);
create table twelve partition of by_list for values in (12);
alter table eleven inherit eleven;
create table numbered (a int primary key);
create table numbered_by (a int references numbered);
alter table numbered alter a type text;
alter table numbered_by alter a type text;
alter table numbered_by alter a type bigint;

-- The partition of a row that is written.
create table parted (id int, d date) partition by range (d);
create table parted1 partition of parted for values from ('2020-01-01') to ('2021-01-01');
create table parted2 partition of parted for values from ('2021-01-01') to ('2022-01-01');
insert into parted values (1,'2020-05-05') returning tableoid::regclass, *;
update parted set d = '2020-06-06' returning tableoid::regclass, *;
update parted set d = '2021-06-06' returning tableoid::regclass, *;
update parted set id=5 where tableoid = 'parted2'::regclass returning tableoid::regclass, *;
update parted2 set id=6 returning tableoid::regclass, *;
insert into parted2 values (7,'2021-05-05') returning tableoid::regclass, *;

-- ALTER INDEX renames tables, too.
create table no_index (a int);
alter index no_index rename to still_none;
select * from still_none;

-- What replaces a part of a question stands beside it, whatever an index says of the order.
create table replaced (part tsquery unique, by tsquery);
insert into replaced values ('c', '1'), ('b', '2'), ('a', '3');
select ts_rewrite('a & b & c', 'select part, by from replaced');

-- Numbers of transactions are read as C reads numbers; dashes of a web search add up.
select '010'::xid, '0xffffffff'::xid, '-1'::xid, ''::xid, '42x'::xid, '010'::xid8, '0xffffffffffffffff'::xid8, '-1'::xid8, 'asdf'::xid8;
select cotd(180), cotd(0), cotd(135), cotd(-180), tand(180);
select websearch_to_tsquery('simple', 'this is ----fine'), websearch_to_tsquery('simple', 'a - b'), websearch_to_tsquery('simple', '-"a b" or -c');

-- Functions that answer a row of several columns.
create sequence counted increment 2 cache 3;
select start_value, increment, cache_size from pg_sequence_parameters('counted'::regclass);
select (pg_sequence_parameters('counted'::regclass)).increment;
select type, identity from pg_identify_object('pg_class'::regclass, 'counted'::regclass, 0);

-- What a schema tells PostgreSQL's storage is kept for dumps.
create table told (a text, b int not null, c text, unique (b) include (c));
alter table told alter a set statistics 200;
alter table told alter a set storage external;
alter table told alter b set storage main;
alter table told alter a set storage nowhere;
select attname, attstattarget, attstorage from pg_attribute where attrelid = 'told'::regclass and attnum > 0 order by attnum;
alter table told replica identity using index told_b_c_key;
select relreplident from pg_class where oid = 'told'::regclass;
alter table told alter b drop not null;
alter table told cluster on told_b_c_key;
select indisclustered, indisreplident from pg_index where indrelid = 'told'::regclass;
alter table told cluster on nothing;
alter table told replica identity full;
select relreplident from pg_class where oid = 'told'::regclass;
create table copied (like told including storage);
select attname, attstattarget, attstorage from pg_attribute where attrelid = 'copied'::regclass and attnum > 0 order by attnum;
create table held (a int, b int, c int, primary key (a) include (b, c));
select pg_get_indexdef(conindid), pg_get_constraintdef(oid) from pg_constraint where conrelid = 'held'::regclass;
alter table held drop column c;
select count(*) from pg_constraint where conrelid = 'held'::regclass;

-- What heirs have from above.
create table above (a int, b int generated always as (a * 2) stored);
create table below (b int generated always as (a * 3) stored) inherits (above);
create table below (b int default 3) inherits (above);
create table below () inherits (above);
alter table above add column c int check (c > 0);
select conrelid::regclass::text, conname from pg_constraint where contype = 'c' and conrelid in ('above'::regclass, 'below'::regclass) order by 1;
alter table above add primary key (a);
select attnotnull from pg_attribute where attrelid = 'below'::regclass and attname = 'a';
create table in_c (c text collate "C");
create table in_posix (c text collate "POSIX") inherits (in_c);
create table for_itself (a int check (a > 0) no inherit) partition by list (a);
create table for_itself (a int check (a > 0) no inherit);
create table for_itself_too (like for_itself including all);
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'for_itself_too'::regclass;

-- Queries as they are shown.
create table allowed (who text, level int);
create table guarded (who text, level int);
create policy up_to on guarded using (level <= (select level from allowed where allowed.who = guarded.who));
select pg_get_expr(polqual, polrelid) from pg_policy where polrelid = 'guarded'::regclass;
select qual from pg_policies where tablename = 'guarded';
create view some_of as select who from only guarded tablesample system (10) repeatable (1);
select pg_get_viewdef('some_of'::regclass), pg_get_viewdef('some_of'::regclass, 0);
create table flags (a bit default '1'::bit, b bpchar default 'x'::bpchar);
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'flags'::regclass order by adnum;

-- Who may only read locks nothing.
create role only_reads;
create materialized view kept_rows as select 1 as a;
select * from kept_rows for share;
create table locked_by_few (a int);
create view of_locked as select * from locked_by_few;
grant select on of_locked to only_reads;
grant select (rolname) on pg_authid to only_reads;
set role only_reads;
select * from of_locked;
select * from of_locked for update;
select count(rolname) > 0 from pg_authid;
select rolpassword from pg_authid;
reset role;
revoke select (rolname) on pg_authid from only_reads;
drop owned by only_reads;
drop role only_reads;

-- Small functions.
select setseed(0.5);
select random(), random() from generate_series(1, 3);
select setseed(-1), random();
select setseed(2);
select convert('\xc3a4'::bytea, 'UTF8', 'LATIN1'), convert('\xe4'::bytea, 'latin1', 'utf8');
select macaddr8(macaddr '08:00:2b:01:02:03'), macaddr(macaddr8 '08:00:2b:ff:fe:01:02:03');
select macaddr(macaddr8 '08:00:2b:01:02:03:04:05');
select family(inet_client_addr()), inet_client_port() > 0;
select inet_server_addr(), current_setting('listen_addresses');
select pg_typeof(null), pg_typeof('x'), pg_typeof('x' || 'y');

-- What differs each time is asked for the rows that are answered, in their order; what rows are sorted by is what they show.
create sequence in_order;
select nextval('in_order'), x from (values (3), (1), (2)) v(x) order by x;
select x * 10, nextval('in_order') + x as n from (values (3), (1), (2)) v(x) order by x desc limit 1;
select nextval('in_order');
select bool_and(r >= before) from (select r, lag(r, 1, r) over (order by n) as before from (select r, row_number() over () as n from (select random() as r from generate_series(1, 30) order by r) x) y) z;
select bool_and(r >= before) from (select r, lag(r, 1, r) over (order by n) as before from (select r, row_number() over () as n from (select random() as r from generate_series(1, 30) order by 1) x) y) z;

-- A partition that has an index keeps one.
create table indexed_twice (a int, b int) partition by range (a);
create table indexed_twice_1 partition of indexed_twice for values from (0) to (10);
create table indexed_twice_2 partition of indexed_twice for values from (10) to (20) partition by range (a);
create table indexed_twice_21 partition of indexed_twice_2 for values from (10) to (15);
insert into indexed_twice values (1, 1), (11, 2);
create index on indexed_twice_1 (b);
create index by_b on indexed_twice_2 (b);
create index on indexed_twice (b);
select indexname from pg_indexes where tablename like 'indexed_twice%' order by 1;
select * from indexed_twice_1 where b = 1;
select * from indexed_twice where b = 2;
drop table indexed_twice;

-- A unique constraint of a partitioned table is put off.
create table later_unique (i int unique deferrable) partition by range (i);
create table later_unique_1 partition of later_unique for values from (0) to (10);
insert into later_unique values (1);
begin;
set constraints later_unique_i_key deferred;
insert into later_unique values (1);
delete from later_unique where i = 1;
insert into later_unique values (1);
commit;
begin;
set constraints later_unique_i_key deferred;
insert into later_unique values (1);
commit;
drop table later_unique;
create table named_row (q1 int, q2 int);
insert into named_row values (1, 2);
select row_to_json(i) from named_row i(x, y);
select row_to_json(i) from (select q1, q2 from named_row) i(x, y);
create sequence wider as smallint minvalue -32768;
create sequence wider_down as smallint maxvalue 32767 increment -1;
alter sequence wider as int;
alter sequence wider_down as int;
select sequencename, start_value, min_value, max_value from pg_sequences where sequencename like 'wider%' order by 1;

-- Who locks a view locks what it reads, with the rights that it is read with.
create role locks_views;
create table locked_below (a int);
create view asks_owner as select * from locked_below;
create view asks_caller with (security_invoker) as select * from locked_below;
grant update on asks_owner, asks_caller to locks_views;
set role locks_views;
begin;
lock table asks_owner;
lock table asks_caller;
rollback;
reset role;
drop view asks_owner, asks_caller;
drop table locked_below;
drop role locks_views;

-- Storage parameters are those of PostgreSQL.
create table stored_so (a int) with (fillfactor = 2);
create table stored_so (a int) with (fill_factor = 70);
create table stored_so (a int) with (fillfactor = 70, autovacuum_enabled = off, toast.autovacuum_enabled = off);
alter table stored_so reset (toast.autovacuum_enabled);
select reloptions from pg_class where relname = 'stored_so';
create index stored_so_a on stored_so (a) with (fillfactor = 101);
create index stored_so_a on stored_so (a) with (fastupdate = on);
drop table stored_so;
set custom."bad-name" = 42;
set custom.good_name_1 = 42;
show custom.good_name_1;
set "1custom".x = 42;

-- What a view shows depends on another table, and so does what may be written through it.
create table listed (a int primary key);
create table shown_if_listed (a int, b text);
insert into listed select generate_series(1, 10);
create view only_listed as select * from shown_if_listed s where exists (select from listed l where l.a = s.a) with check option;
insert into only_listed values (5, 'x'), (6, 'y');
insert into only_listed values (15, 'z');
insert into only_listed select 10 + g, 'many' from generate_series(0, 3000) g;
update only_listed set a = a + 4;
update only_listed set a = a + 4;
select * from only_listed order by a;
drop view only_listed;
