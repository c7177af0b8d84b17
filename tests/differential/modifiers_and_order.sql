-- Modifiers in rare places, the types in IN lists, and the order of oidvector.
-- The fields of an interval decide what a bare number means, in parts of a column too.
create type pause as (days interval day, clock interval hour to minute, steps interval minute[]);
create table plan (one pause, days interval day[], many pause[]);
insert into plan (one.days, one.clock, days[1], many[1].days, one.steps[1]) values ('5', '1:30', '5', '5', '5') returning *;
insert into plan (one.days, days[1], many[1].days) select '6', '6', '6' returning *;
update plan set one.days = '7', days[2] = '8' returning *;
-- Folded conditionals, and domains.
create domain code as varchar(3);
create table item (name varchar(5), flag bool, code code, price numeric(5, 2));
insert into item values ('a', true, 'b', 1);
create view written as select coalesce(null, name) a, case when true then name end b, case when flag then code end c, coalesce(code, 'a'::varchar(3)) d from item;
create table folded as select coalesce(null, name) a, case when 1 = 2 then 0 else price end b, case when flag then code end c, coalesce(name, null, 'x') d from item;
create table folded_view as select * from written;
create table not_run as select coalesce(null, name) a from item with no data;
select attrelid::regclass::text, attname, format_type(atttypid, atttypmod) from pg_attribute
  where attnum > 0 and not attisdropped and attrelid::regclass::text in ('written', 'folded', 'folded_view', 'not_run') order by 1, 2;
select pg_typeof(case when flag then code end), pg_typeof(case when flag then code else code end) from item;
-- The length of a bit string is checked before its digits.
select * from json_to_record('{"a": "102"}') x (a bit(2));
select * from json_to_record('{"a": "102"}') x (a bit(3));
select * from json_to_record('{"a": "abc"}') x (a varbit(2));
select * from json_to_record('{"a": ["xZ"]}') x (a bit(3)[]);
-- An aggregate or window call over a column is no constant of an IN list.
create table reading (f real, m numeric);
insert into reading values (0.1, 0.1);
select f in (max(m), 0.3), f in (min(0.1), 0.3), f in (min(0.1) filter (where m > 0), 0.3) from reading group by f;
select f in (lag(m, 0) over (), 0.3), f in (min(0.1) over (order by m), 0.3) from reading;
-- The shorter oidvector comes first.
create table signature (v oidvector primary key, w oidvector);
insert into signature values ('1 2', '1 2'), ('3', null), ('0 0 0', '4'), ('', '');
select v from signature order by v;
select w from signature order by w desc nulls last limit 2;
select v from signature where v > '3' order by 1;
select v from signature where v = '3';
select v, rank() over (order by v), v < '3', sign(btoidvectorcmp(v, '3')), greatest(v, '3'), array[v] < array['3'::oidvector] from signature;
select string_agg(v::text, ',' order by v) from signature;
select percentile_disc(0.5) within group (order by v), mode() within group (order by v) from signature;
select string_agg(distinct v::text, ',') from signature;
select distinct on (v) v from signature order by v desc;
