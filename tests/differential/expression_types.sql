-- An expression keeps its modifier and its collation, and `character` keeps its rules.
create table part (id int primary key, short char(2), long char(6), free bpchar, price numeric(7, 2), cost numeric(7, 2), tag varchar(4));
insert into part values (1, 'k', null, 'k ', 1, 2, 'a'), (2, null, 'k', 'k', 3, null, 'b'), (3, 'm', 'm', 'k  ', null, 4, null), (4, null, null, null, 5, 5, 'a');
create table derived as select coalesce(price, cost) as a, greatest(price, 1) as b, case when id = 1 then price else cost end as c,
  case when id = 1 then price end as d, array[tag] as e, (array[tag])[1] as f, (select tag from part limit 1) as g, tag collate "C" as h,
  (part).price as i, array(select short from part) as j, nullif(tag, 'a') as k, nullif(price, 1) as l from part;
select attname, format_type(atttypid, atttypmod), attcollation from pg_attribute where attrelid = 'derived'::regclass and attnum > 0 order by attnum;
create table listed as values (1.5::numeric(3, 1), 'a'::char(2)), (2::numeric(3, 1), 'b'::char(3));
select attname, format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'listed'::regclass and attnum > 0 order by attnum;

select count(distinct coalesce(short, long)), count(distinct free), count(distinct short) from part;
select cardinality(array_agg(distinct free)), array_agg(distinct short), array_agg(distinct short order by short desc) from part;
select coalesce(short, long)::text, count(*) from part group by coalesce(short, long) order by 1;
select free::text, grouping(free), count(*) from part group by rollup (free) order by 1, 2;
select pg_typeof(free), count(*) from part group by free having free = 'k';
select count(*) from (select distinct free, id > 0 from part) q;
select id from (select distinct on (free) id from part order by free, id desc) q order by 1;
select id, count(*) over (partition by free), rank() over (order by free) from part order by id;
select id, row_number() over (partition by coalesce(short, long) order by id) from part order by id;
select c::text, pg_typeof(c) from (select short from part union select long from part) q (c) order by 1;
select concat(c, '|') from (select short from part where id = 1 union select 'z'::char(4)) q (c) order by 1;
select concat(c, '|') from (select short from part intersect select long from part) q (c) order by 1;
select concat(c, '|') from (select short from part except select long from part where id = 2) q (c) order by 1;
select c::text from (select free from part intersect all select coalesce(short, long) from part) q (c) order by 1;
select c::text from (select free from part except all select short from part) q (c) order by 1;
select count(*) from part a join part b on a.free = b.long;
select count(*) from part where free in (select short from part);
select concat(greatest('k'::char(1), 'k'::char(3)), '|'), concat(least('k'::char(3), 'k'::char(1)), '|');

create table word (id int primary key, de text collate "de-x-icu", sv text collate "sv-x-icu", plain text);
insert into word values (1, 'z', 'z', 'z'), (2, 'Ä', 'Ä', 'Ä'), (3, 'b', 'b', 'b'), (4, 'B', 'B', 'B'), (5, null, null, null);
create table word_copy as select de, sv || '' as sv, plain collate "sv-x-icu" as named, de collate "C" as bytes, plain from word;
select array_agg(de order by de), array_agg(sv order by sv), array_agg(named order by named), array_agg(bytes order by bytes) from word_copy;
select de into word_into from word;
select de from word_into order by 1;
create materialized view word_kept as select upper(de) as u from word;
select u from word_kept order by u;
create view word_view as select de, plain from word;
select table_name, column_name, collation_name from information_schema.columns where table_name in ('word_copy', 'word_view') order by 1, 2;
create table undetermined as select de || sv as both from word;
select string_agg(distinct de, ''), array_agg(distinct sv), json_agg(distinct de) from word;
select id from word order by (de, id);
select id from word order by array[sv];
select id from (select de, id from word) w order by w;
select id from (select w, id from (select sv, id from word) w offset 0) q order by w desc;
select id from (select w, id from word w offset 0) q order by (w).de, id;
select count(*) from word where array[de] < array['c'];
select count(*) from word where de < any (string_to_array('a,c', ','));
select count(*) from (select de from word) a, (select de from word) b where a < b and a.de = 'Ä';
select count(*) from word where (de, 1) < (select plain, 1 from word where id = 3);
select count(*) from word where (plain, 1) < (select de, 1 from word where id = 3);
select plain from word union select de from word order by 1;
select de from word union all select sv collate "sv-x-icu" from word order by 1;
select de from word union select plain collate "C" from word order by 1;
select 'B' collate "C" < (select de from word where id = 3), 'B' < (select de from word where id = 3);
select count(*) from word where de < sv;
select id from word order by de || sv;
select 'a' collate "de-x-icu" < 'b' collate "sv-x-icu";
select mode() within group (order by de), percentile_disc(0.25) within group (order by de) from word;
select id from word order by nullif(de || '', 'b'), id;
select count(*) from word where upper(de) || lower(de) between 'a' and 'c';
select greatest(de, 'c'), least(sv, plain, null), greatest(array[de], array['c']) from word order by id;
select max(de), min(sv), max(array[sv]), min(distinct de), max(de) filter (where id > 9) from word;
select id, max(sv) over (order by id), min(de) over (order by id rows 1 preceding) from word order by id;
select id from word where plain > all (select de from word where id in (2, 3)) order by id;
select id from word where sv < any (select 'b') order by id;
select array_agg(w order by id)::text from (select id, de from word) w;
create table shelf (id int, de text collate "de-x-icu") partition by list (id);
create table shelf_all partition of shelf default;
insert into shelf select id, de from word;
select de from shelf_all order by de;

-- Under C, only the letters of ASCII have a case.
create table raw (c text collate "C");
insert into raw values ('été Ünd');
select upper(c), lower(c), initcap(c), c ilike 'ÉTÉ%', c not ilike 'éTé%', upper(c collate "default") from raw;
select upper('é' collate "C"), upper('é') collate "C", 'É' ilike 'é' collate "POSIX", upper(upper('éa' collate "C") || 'é');

-- Items of an IN list that have columns are compared in their own types.
select id from part where 'k '::varchar in (short, long) order by id;
select id from part where 'k '::varchar in (short, tag, 'x', 'y') order by id;
select id from part where id in (price, 2, '4') order by id;
select 0.1::real in (0.1, 2), 0.1::real in (0.1), 0.1::real in (price / 10, 2) from part where id = 1;

-- RANGE offsets are added in the type that holds the sum.
create table reading (day date, small int2, r real, clock timetz);
insert into reading values ('2024-05-01', 32767, 0.1, '01:00+00'), ('2024-05-02', 32766, 0.2, '23:00+00'), ('2024-05-03', -32768, 0.3, '00:30+00'),
  ('infinity', null, 'infinity', null), ('-infinity', 0, 'nan', '12:00+03');
select day, count(*) over (order by day range between '23 hours' preceding and '25 hours' following) from reading order by day;
select day, count(*) over (order by day desc range between '1 hour' following and '2 days' following) from reading order by day;
select small, count(*) over (order by small range between 1 following and 70000 following) from reading order by small;
select small, count(*) over (order by small range between 70000 preceding and 2 preceding) from reading order by small;
select r, count(*) over (order by r range between 0.1 preceding and 0.1 following) from reading order by r;
select clock, count(*) over (order by clock range between '2 hours' preceding and '2 hours' following) from reading order by clock;
select count(*) over (order by small range 1.5 preceding) from reading;
select count(*) over (order by small rows 1.5 preceding) from reading order by small;
create domain level as int;
select count(*) over (order by small::level range 1 preceding) from reading order by small;

-- Which of equal or padded values an aggregate yields.
select min(v), max(v) from (values ('a'::char(3)), (E'a\t'::char(3))) q (v);
select min(n), max(n) from (values (1.0), (1.00)) q (n);
select concat(v, '|') from (values ('a '::bpchar), ('a')) q (v) group by v;
select 'É' collate "C" ilike any (array['é']), 'Ab' collate "C" not ilike all (array['a%', null]);

-- A policy sees the value that MERGE assigns under the column's collation.
create role collation_reader;
grant all on word to collation_reader;
alter table word enable row level security;
create policy after_a on word using (true) with check (de > 'a');
set role collation_reader;
merge into word w using (values (3)) v (id) on w.id = v.id when matched then update set de = 'C';
merge into word w using (values (9)) v (id) on w.id = v.id when not matched then insert values (9, 'Ü');
reset role;
drop owned by collation_reader;
drop role collation_reader;

-- Two constants of an IN list take their common type with the left side, also beside a column of their own type.
select r in (0.1, 0.2, n), r in (0.1, n), r not in (0.1, 0.2, n) from (values (0.1::real, 5.0)) v(r, n);

-- Casts of constants, as a definition shows them.
create table constant_casts (a numeric(8,2) default 2.5::numeric(8,2), b numeric default 2::numeric(8,2), c bigint check (c > null::integer));
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'constant_casts'::regclass order by adnum;
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'constant_casts'::regclass;
drop table constant_casts;
