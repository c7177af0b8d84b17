-- The system catalog: sizes, settings, vectors, gaps in column numbers, extensions in schemas, text search, information_schema.

-- Sizes follow the data at once, without ANALYZE, and the parts add up.
create table sized (id int primary key, body text);
create index sized_body on sized (body);
create table keyless (body text);
create table cut (id int primary key, body text) partition by range (id);
create table cut_low partition of cut for values from (0) to (1000);
create table cut_high partition of cut for values from (1000) to (2000);
create view unsized as select * from sized;
select pg_relation_size('sized'), pg_relation_size('keyless'), pg_relation_size('unsized'), pg_relation_size(1), pg_table_size(1);
create table before as select pg_database_size(current_database()) as bytes;
insert into sized select n, md5(n::text) || md5((-n)::text) from generate_series(1, 1000) n;
insert into keyless select body from sized;
insert into cut select * from sized where id < 1000;
select relname, pg_relation_size(oid) between 64000 and 200000 from pg_class where relname in ('sized', 'sized_body', 'keyless', 'cut_low') order by 1;
select pg_relation_size('sized_pkey') > 4000, pg_relation_size('cut_low_pkey') > 4000, pg_relation_size('cut'), pg_relation_size('cut_high');
select pg_indexes_size('sized') = pg_relation_size('sized_pkey') + pg_relation_size('sized_body'), pg_indexes_size('keyless');
select pg_total_relation_size('sized') = pg_table_size('sized') + pg_indexes_size('sized');
select pg_database_size(current_database()) - bytes > 250000 from before;
select relname from pg_class where relname in ('sized', 'cut_high') order by pg_total_relation_size(oid) desc;
select sum(pg_relation_size(relid)) > 64000 from pg_partition_tree('cut');
begin;
insert into cut values (1500, 'not committed');
select pg_relation_size('cut_high') > 0;
rollback;
truncate keyless;
select pg_relation_size('keyless'), pg_relation_size('sized', 'init');
select pg_relation_size('sized', 'other');
select pg_database_size('no such database');
select pg_tablespace_size('no such tablespace');

-- Settings are numbers of their unit.
set work_mem = '8MB';
set lock_timeout = '2s';
set temp_buffers = '16MB';
set log_min_duration_statement = '3s';
select name, setting, unit, vartype, source, min_val, max_val, category from pg_settings
  where name in ('work_mem', 'lock_timeout', 'temp_buffers', 'log_min_duration_statement', 'random_page_cost', 'extra_float_digits', 'block_size',
    'max_identifier_length', 'recursive_worktable_factor', 'effective_cache_size', 'integer_datetimes') order by name;
select name, boot_val, reset_val, context from pg_settings where name in ('lock_timeout', 'temp_buffers', 'block_size', 'maintenance_work_mem') order by name;
select name, vartype, enumvals from pg_settings where name in ('default_transaction_isolation', 'max_connections', 'jit') order by name;
select name from pg_settings where vartype = 'integer' and setting !~ '^-?[0-9]+$' or vartype = 'enum' and enumvals is null;
select name from pg_settings where name in ('role', 'is_superuser', 'session_authorization');
show log_min_duration_statement;
select set_config('work_mem', '2048', false), set_config('lock_timeout', null, false);
select setting, source from pg_settings where name = 'lock_timeout';
reset all;
show max_prepared_transactions;
select current_setting('max_function_args'), current_setting('shared_preload_libraries'), current_setting('port')::int = inet_server_port();
set max_function_args = 5;
select pg_postmaster_start_time() <= now(), pg_trigger_depth(), current_query();

-- Vectors.
select to_json('1 2'::int2vector), to_jsonb('1 2'::oidvector), to_json(''::oidvector), to_json(array['1 2'::int2vector]);
select ('1 2'::int2vector)[0], ('1 2'::int2vector)[0:0], pg_typeof(('1 2'::oidvector)[0:1]), ('1 2'::oidvector)[2];
select '1 2'::text::int2vector, '1 2'::int2vector::int4[], array(select '1 2'::oidvector), oidvectortypes('23 1043');
select indkey[0:0], to_json(indkey), json_build_object('a', indoption) from pg_index where indexrelid = 'sized_body'::regclass;

-- Column numbers have no gaps.
create table gaps (a int primary key, b int, c int);
alter table gaps drop column b;
create table heir (c serial, d int) inherits (gaps);
create type parts as (a int, b int, c int);
alter type parts drop attribute b;
select attrelid::regclass::text, attnum, attname, atttypid, attisdropped from pg_attribute
  where attrelid in ('gaps'::regclass, 'heir'::regclass, 'parts'::regclass) and attnum > 0 order by 1, 2;
insert into heir (a) values (1) returning *;
alter table keyless add column later int;
select count(*) = max(attnum) from pg_attribute where attrelid = 'keyless'::regclass and attnum > 0;

-- Extensions in a schema of their own.
create schema tools;
create extension pg_trgm schema tools;
create extension hstore schema tools;
select tools.similarity('word', 'words'), 'word' operator(tools.%) 'words', ('a=>1'::tools.hstore) operator(tools.->) 'a'::text;
select * from tools.each('a=>1'::tools.hstore);
create table tagged (tags tools.hstore, near real default tools.similarity('a', 'b'), title text);
create index tagged_title on tagged using gin (title tools.gin_trgm_ops);
select format_type(atttypid, atttypmod), pg_get_indexdef('tagged_title'::regclass) from pg_attribute where attrelid = 'tagged'::regclass and attnum = 1;
select data_type::text, udt_schema::text, udt_name::text, column_default::text from information_schema.columns where table_name = 'tagged' order by ordinal_position;
select pronamespace::regnamespace, oid::regprocedure, pg_function_is_visible(oid) from pg_proc where proname = 'show_trgm';
select extname from pg_extension e join pg_depend on refobjid = e.oid where deptype = 'e' and objid = 'tools.hstore'::regtype;
select name, installed_version from pg_available_extensions where name in ('hstore', 'plpgsql', 'unaccent') order by 1;
create schema moved;
alter extension pg_trgm set schema moved;
insert into tagged default values returning near;
select pg_get_indexdef('tagged_title'::regclass), pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'tagged'::regclass;
drop table tagged;
drop schema moved, tools cascade;
select extname from pg_extension where extname in ('pg_trgm', 'hstore');

-- Built-in objects.
select cfgname, pg_ts_config_is_visible(oid), oid = cfgname::text::regconfig from pg_ts_config where cfgname in ('simple', 'english') order by 1;
select maptokentype, mapdict::regdictionary from pg_ts_config_map where mapcfg = 'russian'::regconfig order by 1;
select dictname, tmplname from pg_ts_dict join pg_ts_template t on t.oid = dicttemplate where dictname in ('simple', 'german_stem') order by 1;
select prsname, prsstart, prslextype from pg_ts_parser;
select conname, conproc from pg_conversion where 8 in (conforencoding, contoencoding) and 6 in (conforencoding, contoencoding) order by 1;
select lanname, lanispl, lanpltrusted from pg_language where lanname = 'plpgsql';
select amname, p, pg_indexam_has_property(oid, p) from pg_am, unnest(array['can_order', 'can_unique', 'can_multi_col', 'can_exclude', 'can_include', 'x']) p
  where amname <> 'bloom' order by 1, 2;
select p, pg_index_has_property('sized_pkey', p), pg_index_has_property('sized', p) from unnest(array['clusterable', 'bitmap_scan', 'x']) p;
create sequence counter;
select pg_sequence_last_value('counter');
select nextval('counter');
select pg_sequence_last_value('counter'), pg_relation_is_publishable('sized'), pg_relation_is_publishable('unsized');
select pg_sequence_last_value('sized');

-- information_schema.
create domain short as varchar(7) not null;
create domain shorter as short;
create table facts (a bit(3), b numeric(7, 2), c interval day to second(2), d time(1), e short, f shorter, g float4, h int2vector, unique nulls not distinct (g, b));
select attname, information_schema._pg_char_max_length(atttypid, atttypmod), information_schema._pg_char_octet_length(atttypid, atttypmod),
  information_schema._pg_numeric_precision(atttypid, atttypmod), information_schema._pg_numeric_precision_radix(atttypid, atttypmod),
  information_schema._pg_numeric_scale(atttypid, atttypmod), information_schema._pg_datetime_precision(atttypid, atttypmod),
  information_schema._pg_interval_type(atttypid, atttypmod)
  from pg_attribute where attrelid = 'facts'::regclass and attnum > 0 order by attnum;
select attname, information_schema._pg_truetypid(a.*, t.*)::regtype::text, information_schema._pg_truetypmod(a, t)
  from pg_attribute a join pg_type t on t.oid = atttypid where attrelid = 'facts'::regclass and attnum > 0 order by attnum;
select information_schema._pg_index_position('facts_g_b_key'::regclass, n::int2) from generate_series(1, 2) n;
select column_name::text, data_type::text, udt_name::text, is_nullable::text, character_maximum_length::int from information_schema.columns
  where table_name = 'facts' order by ordinal_position;
select nulls_distinct::text from information_schema.table_constraints where table_name = 'facts';
create table of_parts of parts;
create temp table passing (a int);
select table_type::text, is_typed::text, user_defined_type_name::text, pg_my_temp_schema() <> 0 from information_schema.tables
  where table_name in ('of_parts', 'passing') order by table_name;
create view above as select body from unsized where id > 0;
create view by_key as select id, body, count(*) from sized group by id;
select view_name::text, table_name::text, column_name::text from information_schema.view_column_usage where view_name in ('above', 'by_key') order by 1, 2, 3;
select conname from pg_depend join pg_constraint c on c.oid = refobjid where classid = 'pg_rewrite'::regclass and conrelid = 'sized'::regclass;
select object_type::text, count(*) from information_schema.data_type_privileges where object_name in ('facts', 'short', 'parts') group by 1 order by 1;
