-- Definitions that would confuse two types, or print as other SQL.
create function returns_any(int) returns "any" language sql as 'select 1';
create function returns_any_out(a int, out b "any") language sql as 'select 1';
create function returns_any_too(int) returns "any" language plpgsql as 'begin return 1; end';
create function takes_internal(internal) returns int language sql as 'select 1';
select null::internal;
select int8_avg_accum(null, 1);

create function as_text(int, bigint) returns text language sql as $$select 'x'$$;
create function as_bool(bigint, int) returns bool language sql as 'select true';
create function as_bool(int, bigint) returns bool language sql as 'select true';
create operator <#< (leftarg = int, rightarg = bigint, function = as_text);
create operator >#> (leftarg = bigint, rightarg = int, function = as_bool, commutator = <#<);
create operator !#! (leftarg = int, rightarg = bigint, function = as_bool, negator = <#<);
create operator >%> (leftarg = bigint, rightarg = int, function = as_bool, commutator = <%<);
create operator <%< (leftarg = int, rightarg = bigint, function = as_text);
create operator !%! (leftarg = int, rightarg = bigint, function = as_bool, negator = =%=);
create operator =%= (leftarg = int, rightarg = bigint, function = as_text);
create operator #%# (leftarg = int, rightarg = int, function = int4eq, negator = #%#);
create operator =&= (leftarg = int, rightarg = bigint, function = as_bool);
create operator <&> (leftarg = int, rightarg = bigint, function = as_bool, negator = =&=);
create operator !&! (leftarg = int, rightarg = bigint, function = as_bool, negator = =&=);

create table sampled (a int, b int);
create statistics of_record on (row(a, b)), a from sampled;

create view odd_field as select extract('day from now()) as a, (1' from d) as n from (select now() as d) s;
select pg_get_viewdef('odd_field');
create view usual_fields as select extract(year from d) as a, extract('Day' from d) as b, extract(epoch from d) as c, extract('select' from d) as e from (select now() as d) s;
select pg_get_viewdef('usual_fields');

-- Printed definitions mean the same when they are loaded.
create view left_operands as select (not true) in (select true) as a, (1 = 1 and false) = any (select false) as b;
select pg_get_viewdef('left_operands', true);
create view zone_in_from as select * from cast(timestamptz '2024-01-01 00:00+02' at time zone 'UTC' as timestamp) t;
do $$ begin execute 'create view zone_loaded as ' || pg_get_viewdef('zone_in_from', true); end $$;
select * from zone_loaded;
create function with_alias() returns void begin atomic update sampled as set set a = 1; end;
do $$ begin execute pg_get_functiondef('with_alias'::regproc); end $$;

-- An extension cannot be installed in the temporary schema, where its objects could be replaced.
create temporary table opens_the_schema (a int);
create extension citext schema pg_temp;
