-- Stored definitions keep their meaning under later DDL and under the reader's settings.

-- A new column captures no name.
create table st_note (id int primary key, s text);
insert into st_note values (1, 'A'), (2, 'a');
create table st_tag (id int, label text);
insert into st_tag values (1, 'x'), (3, 'z');
create view st_json as select to_json(st_note) as j from st_note;
create view st_counted as select lower(s) as g, count(*) from st_note group by g;
create materialized view st_kept as select lower(s) as g, count(*) from st_note group by g;
create view st_rows as select row(n.*)::text as r, (n.*, 0)::text as t from st_note n;
create view st_using as select * from st_note join st_tag using (id) join (values ('x', 7)) v (label, n) using (label);
create view st_natural as select * from st_note natural full join st_tag;
create view st_outer as select id from st_tag where exists (select from st_note where label = 'x');
create view st_places as select j.a, j.c, j.d from (st_note cross join st_tag) j (a, b, c, d);
create view st_twice (a, b, c, d) as select * from (select * from st_note, st_tag) x;
alter table st_note add column st_note text default 'hello', add column g int, add column label text, add column n int;
select j::text from st_json order by 1;
select * from st_counted;
refresh materialized view st_kept;
select * from st_kept;
select * from st_rows order by 1;
select * from st_using;
select * from st_natural order by 1;
select * from st_outer;
select * from st_places order by 1, 2;
select * from st_twice order by 1, 3;
select pg_get_viewdef('st_json'), pg_get_viewdef('st_counted'), pg_get_viewdef('st_outer');

-- Renames, and other objects with the old names.
create schema st_moved;
alter table st_note rename s to body;
alter table st_note rename g to s;
alter table st_note rename to st_memo;
alter table st_memo set schema st_moved;
alter schema st_moved rename to st_archive;
create table st_note (id int, s text);
create temporary table st_tag (id int, label text);
select j::text from st_json order by 1;
select * from st_counted;
select * from st_using;
select * from st_natural order by 1;
select pg_get_viewdef('st_counted'), pg_get_viewdef('st_outer', true);
drop table pg_temp.st_tag;

-- A view depends on the columns that it uses, and on no others.
alter table st_archive.st_memo drop column s;
alter table st_archive.st_memo alter column body type varchar;
create table st_wide (a int, b int, c int);
insert into st_wide values (1, 2, 3);
create view st_last as select j.z from (st_wide cross join (values (9)) v (k)) j (x, y, z);
create view st_aliased as select w.r, to_json(w)::text as whole from st_wide w (p, q, r);
create view st_inner as select (select c from st_wide) from (values (0)) o (c);
alter table st_wide drop column a;
alter table st_wide rename c to a;
select * from st_last, st_aliased, st_inner;
alter table st_wide drop column a cascade;
select count(*) from pg_class where relname in ('st_last', 'st_aliased', 'st_inner');

-- Writing through a view.
create table st_item (id int primary key, price int);
create view st_cheap as select id, public.st_item.price from public.st_item where price < 10 with check option;
alter table st_item rename price to cost;
alter table st_item add column price int default 100;
insert into st_cheap values (1, 5);
insert into st_cheap values (2, 50);
update st_cheap set price = price + 1 returning *;
select * from st_item;
select column_name, is_updatable::text from information_schema.columns where table_name = 'st_cheap' order by 1;
select pg_get_viewdef('st_cheap');

-- Names that are keywords.
create table "user" ("order" int, "select" int);
insert into "user" values (1, 2);
create view st_keywords as select *, "order" + 1 as "from" from "user";
alter table "user" rename "order" to "group";
select * from st_keywords;
select pg_get_viewdef('st_keywords');

-- Two tables of one name.
create table st_archive.st_item (id int);
insert into st_archive.st_item values (8);
create view st_both as select public.st_item.id as a, st_archive.st_item.id as b from public.st_item, st_archive.st_item;
alter table st_archive.st_item rename to st_old_item;
select * from st_both;

-- A function in FROM and a table of its name; a field of EXTRACT that is a string.
create table generate_series (a int);
create view st_series as select * from generate_series(1, 2) g;
select * from st_series;
drop table generate_series;
create view st_extract as select extract('year' from date '2024-05-06') as y;
create view st_no_unit as select extract('a) from, b' from date '2024-05-06') as y;
select * from st_extract;
select * from st_no_unit;

-- Constants that name objects.
create sequence st_seq;
create view st_next as select nextval('st_seq');
create table st_draw (a bigint default nextval('st_seq'), b bigint default nextval('st_seq'::text), c regclass default 'st_item',
  constraint st_known check (c <> 'st_seq'::regclass));
create domain st_ticket as bigint default nextval('st_seq');
create table st_tickets (t st_ticket);
alter sequence st_seq rename to st_old_seq;
create sequence st_seq start 500;
select * from st_next;
insert into st_draw default values returning *;
insert into st_tickets default values returning *;
select pg_get_viewdef('st_next');
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'st_draw'::regclass and adnum <> 2 order by adnum;
select pg_get_constraintdef(oid) like '%''st_old_seq''::regclass%' from pg_constraint where conname = 'st_known';
select count(*) from pg_depend where refobjid = 'st_old_seq'::regclass and deptype = 'n';
drop sequence st_seq;
drop sequence st_old_seq;
drop sequence st_old_seq cascade;
select count(*) from pg_class where relname = 'st_next';
select count(*) from pg_constraint where conname = 'st_known';
select attname, atthasdef from pg_attribute where attrelid = 'st_draw'::regclass and attnum > 0 order by attnum;
create table st_named ();
create view st_naming as select 'st_named'::regclass::text as name;
alter table st_named rename to st_renamed;
select * from st_naming;
drop table st_renamed;
create table st_parted (id serial, k int) partition by list (k);
create table st_parted_1 partition of st_parted for values in (1);
alter table st_parted drop column id;

-- Types, labels, fields and constructors.
create type st_mood as enum ('sad', 'glad');
create type st_place as (city text, zip int);
create type st_span as range (subtype = int);
create table st_person (home st_place, city text, constraint st_lives check ((home).city <> city));
insert into st_person values ('(Ulm,89073)', 'Bern');
create view st_types as select st_mood, 'st_mood'::regtype::text as name, st_span(1, 3) as span from (select 'glad'::st_mood) m;
create view st_fields as select (home).city as c, (home).*, 0 as last from st_person;
create view st_defined as select * from json_to_record('{"m": "sad"}') as r (m st_mood);
create materialized view st_labels as select 'sad'::st_mood::text as label;
alter type st_mood rename to st_feeling;
alter type st_feeling rename value 'glad' to 'happy';
select public.st_span(1, 3)::text;
alter type st_span rename to st_stretch;
alter type st_place rename attribute city to town;
alter type st_place add attribute city int;
alter table st_person rename city to born;
select st_mood::text, name, span::text from st_types;
select * from st_fields;
select m::text from st_defined;
insert into st_person values ('(Ulm,1,1)', 'Ulm');
select pg_get_constraintdef(oid) from pg_constraint where conname = 'st_lives';
alter type st_place drop attribute zip;
alter type st_place drop attribute zip cascade;
drop type st_feeling cascade;
select count(*) from pg_class where relname in ('st_fields', 'st_types', 'st_defined', 'st_labels');

-- Collations.
create collation st_order (provider = icu, locale = 'sv');
create table st_word (w text collate st_order, v text);
insert into st_word values ('B', 'B'), ('a', 'a');
create view st_first as select min(w) as w, min(v collate st_order) as v from st_word;
alter collation st_order rename to st_swedish;
select * from st_first;
drop collation st_swedish;

-- Partitions get the column numbers of their table.
create table st_whole (gone int, k int, v text) partition by list (k);
alter table st_whole drop column gone;
create table st_part (v text, k int);
insert into st_part values ('one', 1);
create view st_of_part as select v, k, (r).v as field from st_part, (select p as r from st_part p) x;
alter table st_whole attach partition st_part for values in (1);
create table st_other partition of st_whole for values in (2);
insert into st_other values (2, 'two');
create view st_of_other as select v from st_other;
alter table st_whole rename v to word;
select * from st_of_part, st_of_other;
alter table st_whole alter column word type varchar;
alter table st_whole detach partition st_part;
select * from st_of_part;

-- Literals are read once, under the settings of their author.
set timezone = 'Asia/Tokyo';
set datestyle = 'ISO, DMY';
set intervalstyle = sql_standard;
create table st_event (at timestamptz default '01/02/2024 10:00', day date default date('03/04/2024'), pause interval default '-1 2:00:00',
  constraint st_recent check (at > greatest('01/02/2020', '02/01/2020'::timestamptz)));
create view st_times as select date_part('epoch', timezone('UTC', coalesce(null::timestamptz, '01/02/2024'))) as a, age('03/04/2024', date '01/02/2024')::text <> '' as b,
  extract(epoch from interval '-1 2:00:00') as c, justify_days('-1 2:00:00') = interval '-26 hours' as d, isfinite(date('13/01/2024')) as e,
  '01/02/2024' between date '2024-02-01' and timestamptz '2024-01-31 15:00+00' as f;
create table st_made (at timestamptz default 'now');
reset timezone;
reset datestyle;
reset intervalstyle;
insert into st_event default values returning *;
select * from st_times;
insert into st_made default values returning at < now();
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'st_event'::regclass order by adnum;

-- Printed literals have the types that they were read as.
create table st_doc (j jsonb, at timestamp, c char(3), v varchar(5), n numeric, tags text[]);
create view st_printed as select j ->> 'k' as k, at + '1 day' as later, c = 'ab' as c, v in ('a', 'b') as v, n > '5' as n, tags @> '{a, b}' as tags,
  'it''''s' as quoted, 'abc'::char as one, interval '1' day as day from st_doc;
select pg_get_viewdef('st_printed');
create view st_built as select array[]::int[] as a, row(n, 1)::text as r, case when n > 0 then j -> 'k' end as j, c = v as same from st_doc;
select pg_get_viewdef('st_built');
create view st_swapped (b, a) as select id as a, cost as b from st_item order by a;
select pg_get_viewdef('st_swapped');

-- Casts that depend on settings are not immutable.
create table st_cast (at timestamptz, t time, i interval, m money, a int[], s text, n int);
create index on st_cast ((at::date));
create index on st_cast ((t::timetz));
create index on st_cast ((i::text));
create index on st_cast ((s::interval));
create index on st_cast ((s::time));
create index on st_cast ((m::numeric));
create index on st_cast ((a::text));
create index on st_cast (n) where s::regclass is null;
create index on st_cast ((n::text), (s::int), (t::text), (t::interval), (a::bigint[]));

-- A conflict target finds a partial index by the meaning of its predicate.
create table st_job (id int, state text, day date);
create unique index on st_job (id) where state = 'open' and day > '2020-01-01';
insert into st_job values (1, 'open', '2024-01-01');
insert into st_job as j values (1, 'open', '2024-01-01') on conflict (id) where j.day > date 'Jan 1 2020' and state = 'open'::text do nothing;
insert into st_job values (1, 'open', '2024-01-01') on conflict (id) where state = 'OPEN' and day > '2020-01-01' do nothing;

-- Policies.
create role st_reader;
create table st_secret (id int, owner_id int);
insert into st_secret values (1, 1), (2, 2);
create table st_member (member int);
insert into st_member values (1);
alter table st_secret enable row level security;
create policy st_own on st_secret using (exists (select from st_member where member = owner_id) and to_json(st_secret) ->> 'id' <> '0');
grant select on st_secret, st_member to st_reader;
alter table st_member add column owner_id int;
alter table st_member rename member to person;
alter table st_secret rename owner_id to holder;
alter table st_secret add column owner_id int, add column st_secret int;
set role st_reader;
select id from st_secret;
reset role;
alter table st_member drop column owner_id;
alter table st_member drop column person;
drop table st_secret, st_member;
drop role st_reader;

-- A printed IN list has the types in which its items are compared.
create type st_level as enum ('low', 'high');
create table st_in (a int check (a in (1, 2.5)), b int2 check (b in (1, 100000)), r real check (r not in (0.1)), f float8, c char(3), v varchar(5),
  m st_level check (m in ('low', 'high')), j json, d date, tags text[]);
select pg_get_constraintdef(oid), pg_get_constraintdef(oid, true) from pg_constraint where conrelid = 'st_in'::regclass order by conname;
create view st_lists as select r in (0.1, 0.2) as a, r in ('0.1', f) as b, v in (c, 'zz') as c, c in ('a', 'b') as d, a not in (1, 2, b, f) as e,
  v not in ('a', 'b') as f, m in ('low') as g from st_in;
select pg_get_viewdef('st_lists'), pg_get_viewdef('st_lists', true);

-- So have NULLs and negative numbers.
create view st_nulls as select j is distinct from null as a, null is not distinct from a as b, tags || null as c, d - d + null as d,
  -(2147483648) as e, '{abc}'::varchar(2)[] as f, coalesce(null, f, f) as g from st_in;
select pg_get_viewdef('st_nulls');
create view st_bits as select bit '101' as b;
select * from st_bits;

-- A printed view keeps its meaning where the text is not PostgreSQL's.
create view st_unsure as select a in (1, (select 2.5)) as a from st_in;
select pg_get_viewdef('st_unsure') like '%2.5)::integer%';
create view st_row as select row(st_in, 1)::text as r from st_in;
select pg_get_viewdef('st_row') like '%st_in.*,%';
create view st_nested_row as select a from (select w, a from (select a from st_in) w) q;
select pg_get_viewdef('st_nested_row') like '%SELECT q.w%';
create view st_union as select round(x) as x from (select 1 as x union select 2.5) u;
select pg_get_viewdef('st_union') like '%double precision%';
with recursive e (a, b) as (values (1, 2), (2, 1)), r (x) as (select 1 union all select b from (e join r on a = x)) cycle x set seen using path
  select x, seen from r order by 1, 2;

-- Composite constants follow their type.
create type st_pair as (a text, b text);
create type st_nest as (p st_pair, n int);
create domain st_dom as st_pair default row('d', 'e') check (value is distinct from '(no,no)'::st_pair);
create table st_const (u st_pair default '(x,y)' check (u <> '(9,9)'::st_pair), w st_pair default row('x', 'y'), d st_dom);
create view st_consts as select row('1', '2')::st_pair as r, '(1,2)'::st_pair as l, (('1', '2'), 3)::st_nest as n, array[row('1', '2')]::st_pair[] as a,
  '{"(1,2)"}'::st_pair[] as t;
create table st_split (x st_pair) partition by list (x);
create table st_split1 partition of st_split for values in ('(1,2)');
insert into st_split values ('(1,2)');
alter type st_pair add attribute z int;
select * from st_consts;
insert into st_const default values returning *;
insert into st_split values ('(1,2,)') returning tableoid::regclass, x;
alter type st_pair drop attribute a, add attribute y text;
select * from st_consts;
insert into st_const default values returning *;
insert into st_const (u) values ('(9,,)');
select tableoid::regclass, x from st_split;

-- So do those of a table's row type.
create table st_shape (a int, b int);
create view st_shapes as select row(1, 2)::st_shape as r, '(1,2)'::st_shape as l;
alter table st_shape add column c int;
alter table st_shape drop column a;
select * from st_shapes;
alter table st_shape add column d int;
select * from st_shapes;

-- Values that were stored before ADD ATTRIBUTE are equal to newer ones, in keys too.
create type st_key as (a int, b int);
create type st_keys as range (subtype = st_key);
create table st_old (x st_key, r st_keys);
insert into st_old values ('(1,2)', st_keys('(1,2)', '(3,4)'));
alter type st_key add attribute c int;
create table st_keyed (x st_key primary key);
insert into st_keyed select x from st_old;
insert into st_keyed values ('(1,2,)');
alter type st_key drop attribute b;
select r = st_keys('(1,)', '(3,)') from st_old;
create table st_rowsplit (a int, b int) partition by list (a);
create table st_rowsplit1 partition of st_rowsplit for values in (1);
create table st_holder (r st_rowsplit1 primary key);
insert into st_holder values ('(1,2)');
alter table st_rowsplit add column c int;
insert into st_holder values ('(1,2,)');

-- A conflict target may name the collation of an expression.
create table st_term (w text);
create unique index on st_term (lower(w) collate "C");
insert into st_term values ('a'), ('A') on conflict (lower(w) collate "C") do nothing;

-- A policy keeps the types of the columns that it uses.
create table st_guarded (id int, free int);
create table st_guard (id int, free int);
create policy st_uses on st_guarded using (id > 0 and exists (select from st_guard g where g.id = 1));
alter table st_guarded alter id type bigint;
alter table st_guard alter id type bigint;
alter table st_guarded alter free type bigint;
alter table st_guard alter free type bigint;

-- The printed text of a view gives the view's rows.
create table printed_from (i int, f real, m numeric, dt date, ts timestamp, s text);
insert into printed_from values (3, 0.5, 2.55, '2024-01-31', '2024-01-31 10:00', 'a,b');
create view printed_1 as with w as (select replace(s, ',', E'\n') k from printed_from) select k from w;
create view printed_2 as (select 1 x union all select 1) fetch first 1 row only;
create view printed_3 as select (i + 1) ^ 2 a, (@ i) - 5 b, (~ i) + 1 c, (ts + interval '1 day') at time zone 'UTC' d from printed_from;
create view printed_4 as select array[f, m]::float8[] a, array[dt, ts]::text[] b, array[1, 'x']::text[] c, 1.1::float(10) d from printed_from;
do $$ begin for n in 1..4 loop execute format('create view reprinted_%s as %s', n, pg_get_viewdef(('printed_' || n)::regclass, true)); end loop; end $$;
table reprinted_1;
table reprinted_2;
table reprinted_3;
table reprinted_4;
drop view printed_1, printed_2, printed_3, printed_4, reprinted_1, reprinted_2, reprinted_3, reprinted_4;
drop table printed_from;
