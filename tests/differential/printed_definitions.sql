-- What the catalog prints of definitions and options, and so what a dump has.

-- Constants are printed in the session's time zone and output styles.
create table styled (at timestamptz default '2024-03-31 00:00+00', during tstzrange default '[2024-03-31 00:00+00,)', day date default '2024-01-02', pause interval default '1 day 2 hours', bytes bytea default 'ab', moments timestamptz[] default '{2024-03-31 00:00+00}', rounded timestamptz default '2024-03-31 00:00+00'::timestamptz(0), check (at > '2020-01-01 00:00+00')) partition by range (at);
create table styled_2020 partition of styled for values from ('2020-01-01 00:00+00') to ('2021-01-01 00:00+00');
create view styled_late as select day from styled where at > '2024-06-01 12:00+00';
set timezone = 'America/New_York';
select adnum, pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'styled'::regclass order by 1;
set datestyle = german;
set intervalstyle = iso_8601;
set bytea_output = escape;
select column_name, column_default from information_schema.columns where table_name = 'styled' order by 1;
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'styled'::regclass;
select pg_get_expr(relpartbound, oid), pg_get_partition_constraintdef(oid) from pg_class where relname = 'styled_2020';
select pg_get_viewdef('styled_late');
reset all;

-- A NULL default has its column's type without a length.
create table nulls (a bit(3) default null, b char(3) default null, c bit(3)[] default null, d interval day default null, e varchar(3) default null);
select adnum, pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'nulls'::regclass order by 1;

-- A literal that is an argument of type "any" gets no type.
create view untyped as select pg_typeof('a')::text as a, pg_typeof(null)::text as b, pg_typeof('a'::unknown)::text as c, pg_typeof('a'::text)::text as d, row('a', 1)::text as e;
select pg_get_viewdef('untyped');

-- A name is printed as the column that its place in the query can see.
create table outer_row (a int, b int);
create table inner_row (a int, c int);
create view grouped_inside as select x.k from (select a % 3 as k from outer_row group by rollup (k)) x;
create view joined_on as select o.a from outer_row o, inner_row i join (select 1 as one) s on a = one;
create view from_outside as select (select s.a from (select a) s, generate_series(1, b) g (b)) as a from outer_row o;
create view with_outside as select (with w as (select a as d) select i.a from inner_row i, w) as a from outer_row o;
select viewname, regexp_replace(definition, '\s+', ' ', 'g') from pg_views where viewname in ('joined_on', 'from_outside', 'with_outside') order by 1;
select pg_get_viewdef('grouped_inside') like '%ROLLUP((outer_row.a % 3))%';

-- The parameters of a TOAST table.
create table long_values (a int, b text) with (fillfactor = 70, toast.autovacuum_enabled = off);
create table short_values (a int) with (toast.autovacuum_enabled = off);
alter table long_values set (toast.vacuum_truncate = false);
select c.relname, c.reloptions, t.reloptions, t.relkind, n.nspname, t.oid::regclass::text = 'pg_toast.pg_toast_' || c.oid from pg_class c left join pg_class t on t.oid = c.reltoastrelid left join pg_namespace n on n.oid = t.relnamespace where c.relname in ('long_values', 'short_values') order by 1;

-- Options of columns.
create table sampled as select g as a, g as b, g as c from generate_series(1, 200) g;
alter table sampled alter a set (n_distinct = 5, n_distinct_inherited = 7), alter b set (n_distinct = -0.5), alter c set (n_distinct = 3);
alter table sampled alter c reset (n_distinct);
alter table sampled alter a set (n_distinct = 6);
alter table sampled alter a set (n_distinct = -2);
alter table sampled alter a set (n_distinct = many);
alter table sampled alter a set (fillfactor = 50);
alter table sampled alter a set (n_distinct = 1, n_distinct = 2);
alter table sampled alter missing set (n_distinct = 1);
alter table sampled alter b type bigint;
analyze sampled;
-- Since 15.20, PostgreSQL keeps the version of a column among its options.
select attname, array(select o from unnest(attoptions) o where o !~ '^pg_attver=') as options, n_distinct from pg_attribute join pg_stats using (attname) where attrelid = 'sampled'::regclass and tablename = 'sampled' order by 1;

-- A partition has its own statistics target, options and storage.
create table parted (k int, v text) partition by list (k);
create table parted_1 partition of parted for values in (1);
create table parted_2 partition of parted for values in (2, 3) partition by list (k);
create table parted_3 partition of parted_2 for values in (3);
alter table parted alter k set statistics 10;
alter table only parted alter v set statistics 20;
alter table parted_1 alter k set statistics 30, alter v set (n_distinct = 4), alter v set storage main;
alter table parted_2 alter v set statistics 40, alter v set storage external;
create table parted_4 partition of parted for values in (4);
create table parted_5 (k int, v text);
alter table parted_5 alter k set statistics 50, alter k set (n_distinct = 1);
alter table parted attach partition parted_5 for values in (5);
create index on parted (v, v desc);
select indexname from pg_indexes where tablename like 'parted%' order by 1;
alter table parted detach partition parted_1;
select relname, attname, attstattarget, array(select o from unnest(attoptions) o where o !~ '^pg_attver=') as options, attstorage from pg_attribute join pg_class c on c.oid = attrelid where relname like 'parted%' and relkind in ('r', 'p') and attnum > 0 order by 1, 2;

-- Collations and operator classes of types.
create domain code as text collate "C" check (value <> '');
create domain short_code as code;
create domain posix_code as varchar(5) not null collate "POSIX";
create domain plain_code as code collate "default";
create domain no_code as int collate "C";
create domain no_code as text collate "C" collate "POSIX";
select typname, typcollation from pg_type where typname in ('code', '_code', 'short_code', 'posix_code', 'plain_code') order by 1;
create table coded (a code, b code[], c code collate "POSIX", d text);
alter table coded alter d type short_code;
create type coded_pair as (a code, b text);
select attrelid::regclass::text, attname, attcollation from pg_attribute where attrelid in ('coded'::regclass, 'coded_pair'::regclass) and attnum > 0 order by 1, 2;
insert into coded (a) values ('äb');
select upper(a), collation for (a) from coded;
create type pattern_range as range (subtype = text, subtype_opclass = text_pattern_ops, collation = "C");
create type plain_range as range (subtype = text, subtype_opclass = text_ops);
create type no_range as range (subtype = text, subtype_opclass = int4_ops);
create type no_range as range (subtype = text, subtype_opclass = missing_ops);
create type no_range as range (subtype = int4, collation = "C");
select rngtypid::regtype::text, rngcollation, opcname from pg_range join pg_opclass c on c.oid = rngsubopc where rngsubtype = 'text'::regtype order by 1;
drop type pattern_range;
drop domain posix_code;

-- The check of a domain makes a constant an expression, which is matched with the equal key of a grouping set.
select 'a'::code as a, 'a'::code as b, 'a'::text as c group by rollup (a) order by 1;
select 'a'::code as a group by rollup (a) having 'a'::code is null;

-- BETWEEN SYMMETRIC is printed as comparisons.
create table either_order (i int check (i between symmetric 3 and 1), t text check (t not between symmetric 'b' and 'a'));
create index either_order_part on either_order (i) where t is null and i between symmetric 2 and 1;
select pg_get_constraintdef(oid), pg_get_constraintdef(oid, true) from pg_constraint where conrelid = 'either_order'::regclass order by conname;
select pg_get_expr(indpred, indrelid) from pg_index where indexrelid = 'either_order_part'::regclass;

-- A dump is restored with an empty search path.
create extension citext;
set search_path = '';
select 'a'::public.citext is distinct from 'A'::public.citext;

create table public.in_schema (place text default current_schema, called text default current_schema());
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'public.in_schema'::regclass order by adnum;
