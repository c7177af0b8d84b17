-- Casts and operators on edge values, and how a NULL of a domain is printed.
create extension citext;
create extension hstore;
select true::citext, false::citext, '10.0.0.1'::inet::citext, '::1'::inet::citext, array[true]::citext[], true::citext = 'TRUE';
select '{a,B}'::text[]::hstore, '{}'::text[]::hstore, '{{a,1},{b,NULL}}'::text[]::hstore, null::text[]::hstore;
select '{a}'::text[]::hstore;
select '{NULL,a}'::text[]::hstore;
select '{{a,b,c}}'::text[]::hstore;
select ''::money, '$'::money, ' - '::money, ','::money, '1.2,5'::money;
select 'a'::money;
select 'infinity'::date + '13:00+01'::timetz, '00:00-08'::timetz + '-infinity'::date, '2024-03-31'::date + '00:30+05:30'::timetz;
-- The text of a power of two reads back as the same float.
select e, 2::float8 ^ e, (2::float8 ^ e)::float4, (2::float8 ^ e)::text::float8 = 2::float8 ^ e from generate_series(-60, 60) e order by 1;

create domain quantity as int4 check (value >= 0);
create domain code as varchar(3);
create type mood as enum ('sad');
create table nulls (a quantity default null, b quantity default null::quantity, c code default null, d code default null::code, e text default null::mood);
select adnum, pg_get_expr(adbin, adrelid), pg_get_expr(adbin, adrelid, true) from pg_attrdef where adrelid = 'nulls'::regclass order by 1;
create domain amount as quantity default null;
select typdefault from pg_type where typname = 'amount';
create function optional(a quantity default null, b code default null) returns int return 1;
select pg_get_function_arguments('optional'::regproc);
