-- Rules of name resolution, grouping and typing in which a near miss gives other rows without an error.
create table item (id int primary key, grp int, qty int, name text, price numeric(6, 2), code varchar(6));
create table tag (id int primary key, grp int, word text);
create table spelled (id int primary key, de text collate "de-x-icu", sv text collate "sv-x-icu", raw text collate "C", plain text);
create type pair as (x int, y text);
create sequence counter;
insert into item values (1, 1, 10, 'a', 1.5, 'a '), (2, 1, null, 'B', 2, 'b'), (3, 2, 30, null, null, null), (4, null, 30, 'c', 1.5, 'a');
insert into tag values (1, 1, 'x'), (2, 2, null), (7, 1, 'y');
insert into spelled values (1, 'a', 'ä', 'a', 'a'), (2, 'B', 'z', 'B', 'B'), (3, 'ä', 'a', 'ä', 'ä'), (4, 'Z', 'B', 'Z', 'Z');

-- Literals and modifiers.
create table span (whole interval(0), days interval day);
insert into span values (interval '2.7 s', interval '3 days 4 hours');
select * from span;
select cast(interval '2 years 3 months' as interval year), bit '1101', length(n'ab  '), n'x ' = 'x';
select pg_typeof(-(2147483648)), - -2147483648, ('abc'::name)[-1], ('abc'::name)[1];
create table retyped as select (price::numeric) as a, coalesce(price::numeric, price) as b, null::varchar(3) as c, interval '1' day as d from item;
select format_type(atttypid, atttypmod) from pg_attribute where attrelid = 'retyped'::regclass and attnum > 0 order by attnum;
select price from item join (select 1.500::numeric as price) q using (price);
select substring(name for 1::int8) from item order by id;
create domain flag as bool;
select id from item where (id = 1)::flag;
create domain amount as numeric(5, 1);
prepare unused (amount) as select 1;
execute unused (2);

-- Positions and names in parentheses.
select id from item order by (1) desc;
select -id as id from item order by (id);
select grp, count(*) from item group by (1) order by (2), (grp);
select distinct on ((1)) grp from item order by 1;
(select id from item) order by qty desc, id;
select grp, qty, name from item group by ((grp, qty), name) order by 1, 2;

-- Which query an aggregate belongs to.
select (select sum(id)) from item full join tag using (id);
select (select sum(tag.grp + sum(item.grp)) from tag) from item;
select sum((select sum(item.grp))) from item;
select 1 from item full join tag using (id) limit id;
select 1 from item window w as (order by sum(grp));
select percentile_cont(grp / 10.0) within group (order by qty) from item;
select grp, percentile_disc(grp / 2.0) within group (order by qty) from item group by grp order by 1;
select string_agg(delimiter => ',', value => name) from item;
select lag(grp, "default" => 2) over (order by id) from item;
select mode(grp) over () from item;
select sum(generate_series(1, 2)) over () from item;
select count(*) from (select row_number() over (order by generate_series(1, 2)) from item) q;
select sum(grp) over (order by id rows count(*) preceding) from item group by id;
select * from item right join lateral (select item.grp as z) q on true;
select distinct sum(grp) over (partition by qty) from item order by sum(grp) over (partition by qty);
select distinct grp, grouping(grp) from item group by rollup (grp) order by grouping(grp), 1;
select code::text from item group by code::text having code = 'a';
select j.name from (item cross join (select 1 as z) q) j group by j.id order by 1;

-- Grouping sets tell apart what the statement tells apart.
select x, y from (select grp as x, grp as y from item) q group by rollup (x, y);
select tag from tag group by grouping sets ((id), (id, grp)) order by 1;
select tag from tag group by rollup (id, grp, word);
select case grp when 1 then 'x' end, nullif(grp, 1), (grp, 1) < (2, 2) from item group by rollup (grp = 1, grp < 2), grp order by 1, 2, 3;
select price::numeric, price from item group by grouping sets (price::numeric, price);
select name collate "C" as c, name from item group by grouping sets (name collate "C", name);

-- Rows inside rows are values.
select ((1, null::int), 3) = ((1, null::int), 3), ((1, null::int), 3) < ((1, null::int), 4), row(row(1, null::int)) = (select row(1, null::int));
select rank((1, null::int)) within group (order by (grp, qty)) from item;
select rank(16777217) within group (order by x) from (values (16777216::real)) q (x);
select box '(0,0),(1,4)' is distinct from box '(0,0),(2,2)', '{}'::json is distinct from null, null is not distinct from point(1, 2);
select * from unnest(array[(1, 'a')::pair], array[1, 2]);
select * from cast((1, 'a') as pair);
select * from coalesce(null, 1) c;
with recursive r (x) as (select 1 union all select x + 1 from r where x < 2) search breadth first by x set o select to_json(o) from r order by x;
with recursive r (x) as (select 1 union all select x from r) cycle x set seen to 1.5 default 0 using trail select seen from r order by 1;

-- Trailing blanks.
select rtrim(mode() within group (order by x)) from (values ('b'::char(2)), ('b'::char(3)), ('a')) q (x);
create table padded as select g as id, (case when g % 2 = 0 then 'a' else 'a ' end)::bpchar as c from generate_series(1, 300) g;
analyze padded;
select count(*) from (select (select count(*) from padded i where i.c = o.c) as n from padded o) q where n = 300;

-- Collations.
select id from spelled order by nullif(plain, sv), id;
select min(plain collate "de-x-icu") < min(sv) from spelled;
select collation for (de), collation for ('a'), collation for (raw), collation for (plain), collation for (de || sv) from spelled where id = 1;
select upper('ß' collate "de-x-icu"), lower('ΑΣ' collate "de-x-icu");
select 'a' collate "de-x-icu" = 'a' collate "sv-x-icu";

-- How often volatile calls run.
select nextval('counter') from item order by id offset 2;
select count(*) from (select sum(nextval('counter')) from item) q;
select exists (select nextval('counter') from item);
select nextval('counter');

-- Values inside other values.
create extension hstore;
select to_json(q), to_jsonb(q), to_json(array[h]) from (select 'a=>1, b=>NULL'::hstore as h) q;
select array['[0:1]={1,2}'::int[]]::text, array['[0:1]={1,2}'::int[], '[0:1]={3,4}']::text, parse_ident('Ä.Bc');
select array['[0:1]={1,2}'::int[], '{3,4}'];
insert into tag select distinct on (grp) 10 + grp, null, 'z' from item where grp > 0 returning *;
create table slashed (s text default 'a\b' check (s <> 'c\d')) partition by list (s);
create table slashed_one partition of slashed for values in ('e\f');
select pg_get_expr(relpartbound, oid) from pg_class where relname = 'slashed_one';
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'slashed'::regclass;
set work_mem = '64kB';
select percentile_disc(0.5) within group (order by g::text) from generate_series(1, 8000) g;
reset work_mem;
-- A writing CTE must be at the top level, so reading a view never writes.
create table written_by_cte (id int);
select * from (with i as (insert into written_by_cte values (1) returning id) select id from i) x;
create view writing_view as select * from (with i as (insert into written_by_cte values (2) returning id) select id from i) x;
select count(*) from written_by_cte;
-- The modifiers of a column definition list reach CREATE TABLE AS.
create function one_decimal() returns setof record language sql as $$ select 1.3::numeric(3,1) $$;
create table from_definition_list as select * from one_decimal() t (x numeric(3,1));
insert into from_definition_list values (1.26) returning x;
