-- Results that differ between PostgreSQL 15 and 18.
select 2.0 ^ 10, 0.1 ^ 5, 10.0 ^ -3, power(1.5, 100), 1.25 ^ 2.00, pow(123456789.0, 3), 0.0 ^ 0, 0.0 ^ 2, (-2.0) ^ 3, 2.0 ^ 0.5;
select 0.0 ^ -1;
select n, extract(quarter from n * interval '1 month'), date_part('QUARTER', n * interval '1 month') from generate_series(-13, 4) n;
create table powers (n numeric primary key);
create unique index on powers ((n ^ 3));
insert into powers values (0.001), (1.5), (1000);
insert into powers values (1.50) on conflict ((n ^ 3)) do nothing;
create view cubes as select n ^ 3 as cube from powers;
select * from cubes order by 1;
select n from powers where n ^ 3 = 3.375;
create function cubed(n numeric) returns numeric language plpgsql as 'begin return n ^ 3; end';
create function fixed_cube(n numeric) returns numeric immutable language plpgsql as 'begin return n ^ 3; end';
create function inlined_cube(n numeric) returns numeric immutable language sql as 'select n ^ 3';
create function quarter_of(i interval) returns numeric language sql as 'select extract(quarter from i) from powers limit 1';
create index on powers (fixed_cube(n), inlined_cube(n));
select cubed(n), fixed_cube(n), inlined_cube(n), quarter_of('-4 months') from powers order by n;
select n from powers where fixed_cube(n) = 0.000000001;
select jsonb_path_query('"2020-01-02 03:04:05 EST"', '$.datetime()'), '"12:00:00 CET"'::jsonb @? '$.datetime()';
select * from jsonb_path_query('"12:00:00 PST"', '$.datetime()');
select jsonb_path_query_first('"12:00:00Z"', p::jsonpath) from (values ('$.datetime()'), ('$.datetime().type()')) v (p);
set timezone = 'Asia/Kolkata';
select timestamp '2020-01-01' at time zone 'IST', timestamptz '2020-01-01 00:00+00' at time zone 'ist', timetz '12:00+00' at time zone 'IST';
select timestamptz '2020-01-01 00:00+00' at time zone z, date_trunc('day', timestamptz '2020-01-01 20:00+00', z) from (values ('IST'), ('CET'), ('Asia/Tokyo')) v (z);
select make_timestamptz(2020, 1, 1, 0, 0, 0, 'IST');

-- `*=` tells equal values apart, so it must see whole groups.
create type paid_amount as (n numeric);
create table paid (id int, a paid_amount);
insert into paid values (1, row(1.0)), (2, row(1.00));
select count(*) from paid group by a having a *= row(1.0)::paid_amount;
select id, n from (select id, a, count(*) over (partition by a) as n from paid) p where a *= row(1.0)::paid_amount;

-- Printed forms.
create table checked_once (a int constraint positive check (a > 0));
create domain small_number as int constraint below_ten check (value < 10);
select check_clause from information_schema.check_constraints where constraint_name in ('positive', 'below_ten') order by 1;
create view unnamed as select * from (select id from paid), (select a from checked_once) where id = a;
select pg_get_viewdef('unnamed');
