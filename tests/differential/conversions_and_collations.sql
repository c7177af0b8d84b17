-- Types and collations that a value keeps or loses on its way through casts, rows, RETURNING and variables.

-- A cast of a domain's column has the type that it names.
create domain positive as int check (value > 0);
create domain short as varchar(5);
create domain label as text;
create domain net as cidr;
create table d (i positive primary key, v short, t label, n net);
insert into d values (23, 'a', 'a ', '10.0.0.1/32'), (25, 'a ', 'b', '10.0.0.0/8');
create table copied as select i::int, v::text, t::text from d;
create view shown as select i::int, v::varchar from d;
select attrelid::regclass::text, attname, format_type(atttypid, atttypmod) from pg_attribute where attrelid in ('copied'::regclass, 'shown'::regclass) and attnum > 0 and not attisdropped order by 1, 2;
insert into copied values (-1, 'longer than five', 'x');
select i::regtype, n::inet, i::regtype::text as name, concat(i::regtype) from d order by d.i;
select x = 'a' from (select t::bpchar x from d) s order by 1;
select count(*) from (select distinct v::bpchar from d) s;
select count(*) from d group by v::bpchar;
select pg_typeof(i::int), pg_typeof(i), i + 1 from d group by i order by i;
select i + 1, lower(v) from d group by i::int, v::text order by 1;
select distinct i::int from d where i::int = 23 order by i::int;
select pg_typeof(i) from d join copied using (i) order by i;
select i, pg_typeof(i) from d left join copied using (i) group by d.i order by i;
update d set t = t where i = 23 returning i::regtype, n::inet;

-- Domains over arrays and jsonb are used like their base types.
create domain numbers as int[];
create domain document as jsonb check (value <> '{"a": 0}');
create table held (a numbers, j document);
insert into held values ('{7,8}', '{"a": 1}');
select 7 = any (a), 7 < all (a), 8::bigint = any (a), j['a'], j[1] from held;
update held set j['b'] = '2' returning j;
update held set j = '{}';
update held set j['a'] = '0';

-- The collation of a key is that of the index, of the expression or of the column.
create collation ci (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
create collation base_letters (provider = icu, locale = 'und-u-ks-level1', deterministic = false);
create table keyed (plain text, loose text collate ci, n int);
create index on keyed (plain collate ci);
create unique index on keyed (loose collate "C");
insert into keyed values ('a', 'a', 1), ('A', 'A', 2);
insert into keyed values ('b', 'a', 3);
select count(*), count(distinct loose) from keyed where loose = 'a';
create unique index on keyed (lower(loose collate "default"));
create unique index on keyed ((plain || n));
insert into keyed values ('a', 'c', 1);
create index on keyed ((plain || current_date));
create index on keyed ((plain || make_date(n, 1, 1)));
create table refused (plain text, loose text collate ci, bare text collate base_letters);
create unique index on refused (plain collate ci);
create unique index on refused ((plain collate ci));
create unique index on refused (btrim(loose));
create unique index on refused (lower(bare));
alter table refused add exclude ((plain collate ci) with =);
create unique index on refused (lower(loose));
create table retyped (plain text);
create unique index on retyped ((plain || 'x'));
alter table retyped alter plain type text collate ci;
create table referring (x text references keyed (loose));

-- RETURNING passes collations on.
create table r (e text collate "en-x-icu", c text collate "C", i text collate ci);
insert into r values ('a', 'É', 'a'), ('B', 'é', 'A');
with u as (update r set e = e returning *) select e, lower(c), i = 'A' from u order by e;
with n as (insert into r values ('c', 'Ö', 'x'), ('D', 'ö', 'X') returning e || '' as e, c, i) select e, lower(c), i = 'X' from n order by e;
with g as (delete from r where i = 'x' returning *) select e, lower(c), i = 'X' from g order by e;

-- COLLATE leaves a literal untyped.
create extension citext;
create table typed (e citext, c char(4));
insert into typed values ('Bob', 'a');
select e = 'bob' collate "C", c = 'a   ' collate "C" from typed;
select e = 'bob' collate "en-x-icu", c = 'a   ' collate "en-x-icu" from typed;
select '1' collate "C" + 1, '1' collate "en-x-icu" + 1;
select lower(concat('É' collate "C")), collation for ('a' collate "C"), collation for ('a'), collation for ('a' collate "default");
select row('a' collate "en-x-icu", 1) < row('B', 1), 'a' collate "en-x-icu" < any (array['B']), null collate "en-x-icu";
select 'a' collate "en-x-icu" union select 'B' order by 1;
select x from (values ('a' collate "en-x-icu"), ('B')) v (x) order by x;
create view compared as select e = 'bob' collate "C" as same, 'a' collate "en-x-icu" < 'B' as less, 'a' collate "C" as a from typed;
select * from compared;

-- Fields have the collations that their row type declares.
create table rows_of_r (x r, xs r[]);
insert into rows_of_r select r, array[r] from r;
select (x).e, (x).i = 'A' from rows_of_r order by 1;
select (xs[1]).e from rows_of_r order by 1;
select '(a,,)'::r < '(B,,)'::r;
select e from jsonb_populate_recordset(null::r, '[{"e": "a"}, {"e": "B"}]') order by e;
create type wrapped as (e text);
create type around as (x r);
select e from r order by row(e)::wrapped;
select count(distinct row(i)::wrapped), lower((row('', 'É', '')::r).c) from r;
select ((row(x)::around).x).e from rows_of_r order by row(x)::around;

-- CREATE TABLE AS in a block keeps the names, modifiers and collations of variables.
do $$ declare k int := 2; m int := 3; v varchar(3) := 'a'; n numeric(4, 1) := 1; y int[] := '{5}'; j jsonb := '{"a": 1}';
begin create table of_variables as select k, m::text, v, n, y[1], j['a'], (select k) as q, k + 1; end $$;
select * from of_variables;
select attname, format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'of_variables'::regclass and attnum > 0 and not attisdropped order by attnum;
do $$ declare c text collate "C" := 'É'; e text collate "en-x-icu" := 'a';
begin create table of_collated as select lower(c), e < 'B' as less, e; end $$;
select *, collation for (e) from of_collated;

-- A name that is made from a text has the collation of that text.
create table texts (x text, declared name collate "default");
insert into texts values ('é', 'é');
create table names as select x::name as n, 'é'::name as own from texts;
select upper(n), upper(own), upper(declared) from names, texts;
select attname, attcollation::regcollation from pg_attribute where attrelid = 'names'::regclass and attnum > 0 and not attisdropped order by attnum;

-- The texts of the catalog are under "C".
comment on table texts is 'Élan';
select description ilike 'élan', lower(description) from pg_description where objoid = 'texts'::regclass;
select collation for (data_type) from information_schema.columns where table_name = 'texts';

select sum(g) over (order by g rows (case when 'a' < 'B' collate "en-x-icu" then 1 else 2 end) preceding) from generate_series(1, 3) g order by g;
select mode() within group (order by e) from r;
select mode() within group (order by i) from r;
select hashtext(i) = hashtext(upper(i)) from r;

select (select 1 a union select 1);
select to_char(date '2020-05-01', 'TMDay, TMDD TMMonth YYYY, Month|TMMon'), to_date('May 2020', 'TMMonth YYYY');
