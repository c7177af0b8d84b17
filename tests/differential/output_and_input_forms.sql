-- Names of columns, conversions by way of text, and rows at the edges of sets.
select (select * from (select 1 as y) s)::text, case when true then 1 else (select s.* from (select 1 as w) s) end, 'a' is not normalized;
select (select * from (select array[1] as r) s)[1], (select (select * from (select 1 as k) s));
create view through_star as select y, (select * from (select 2 as z) s)::text from (select (select * from (select 1 as y) s)) q;
select * from through_star;

select '\101'::"char", '\377'::"char"::int, '\377'::text::"char" > 'a', '\10'::"char", 'é'::"char"::text::"char"::int;
select ('é\a'::name)[0], ('é\a'::name)[1], ('é\a'::name)[2], ('é\a'::name)[3], ('é\a'::name)[4], ('é\a'::name)[64];
select (-1)::int2::oid, (-1)::int2 = 4294967295::oid;
select '1:2'::text::interval minute to second, '1:2'::interval minute to second, '5'::text::interval day, '{5}'::text[]::interval day[];
select 'a' || inet '10.0.0.1', inet '::1' || 'a'::text, quote_literal(inet '10.0.0.1'), quote_nullable(inet '10.0.0.1'), concat(inet '10.0.0.1');
select concat(variadic array[]::int[]), num_nulls(variadic array[]::int[]), json_build_array(variadic array[]::int[]);
set datestyle = 'German';
set timezone = 'America/Sao_Paulo';
select at, at::text::timestamptz = at from (values (timestamptz '2020-01-01 00:00+00')) v (at);
set datestyle = 'Postgres';
set timezone = 'Asia/Kathmandu';
select at, at::text::timestamptz = at from (values (timestamptz '2020-01-01 00:00+00')) v (at);
set datestyle = 'SQL';
set timezone = -3.5;
select at, at::text::timestamptz = at from (values (timestamptz '2020-01-01 00:00+00')) v (at);
set timezone = '+02:00';
select at, at::text::timestamptz = at from (values (timestamptz '2020-01-01 00:00+00')) v (at);
reset datestyle;
reset timezone;

create table ranked (id int primary key, a int, b int);
insert into ranked values (1, 1, 0), (2, 1, 1), (3, 2, 1);
select count(*) from (select distinct on (a, b) a from ranked order by a fetch first 1 row with ties) s;
select exists (select from ranked limit 2::bit(1)::int), exists (select from ranked limit 1::numeric(1, -1));
select a in (1, b), a, b from ranked group by rollup (a = 1), a, b order by 2, 3, 1;
select b, percentile_disc(b / 2.0) within group (order by id), rank(b) within group (order by id) from ranked group by b, rollup (a) order by 1, 2, 3;
select b, percentile_disc(b / 2.0) within group (order by id) from ranked group by rollup (b);
select b, rank(b) within group (order by id) from ranked group by rollup (b);

create function null_rows() returns setof ranked language plpgsql as $$ declare r ranked; begin return next r; return next null; end $$;
select null_rows();
select json_populate_recordset(ranked, '[{"a": 5}]'), generate_series(1, 2) from ranked where id = 1;

create table parted (k int, n int) partition by list (k);
create table middle (n int, k int) partition by list (n);
create table leaf partition of middle default;
alter table parted attach partition middle for values in (1);
insert into parted values (1, 2);
select leaf::parted, leaf::middle, middle::parted, leaf from leaf, middle;
