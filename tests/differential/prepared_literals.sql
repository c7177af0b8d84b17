-- A prepared statement keeps the values that its literals had under the settings of PREPARE.
set timezone = 'Asia/Tokyo';
set datestyle = 'ISO, DMY';
prepare moments as select '2024-03-01 12:00'::timestamptz as a, date '01/02/2024' as b, '-1 2:03:04'::interval as c, '{03/04/2024}'::date[] as d;
prepare compared (timestamptz) as select $1 < '2024-03-01 12:00' as early, '2024-03-01 08:00' between date '2024-03-01' and $1 as within;
prepare computed as select '2024-03-01 12:00'::timestamp::timestamptz as a, '01/02/2024'::text::date as b;
execute moments;
set timezone = 'America/New_York';
set datestyle = 'ISO, MDY';
set intervalstyle = sql_standard;
execute moments;
execute moments;
execute compared ('2024-03-01 05:00+00');
execute computed;
-- The same text, prepared now, has the present settings.
prepare again as select '2024-03-01 12:00'::timestamptz as a, date '01/02/2024' as b, '-1 2:03:04'::interval as c, '{03/04/2024}'::date[] as d;
execute again;
reset all;
execute moments;
execute again;
-- A text that becomes a range or a row is read when the statement runs.
create type stamped as (at timestamptz);
select lower('[now,)'::text::tstzrange) = now(), lower('{[today,)}'::text::datemultirange) = current_date, ('(now)'::text::stamped).at = now();
-- 'now' is the time of PREPARE. A text that is cast at run time reads the clock at each execution.
create table clock_readings (literal timestamptz, typed timestamp, list timestamptz[], late timestamptz);
prepare read_clock as insert into clock_readings values ('now', timestamp 'NOW', '{now}', 'now'::text::timestamptz);
prepare clock_is_past as select 'now'::timestamptz < now() as past;
execute read_clock;
select pg_sleep(0.01);
set timezone = 'Asia/Tokyo';
execute read_clock;
reset timezone;
select count(distinct literal), count(distinct typed), count(distinct list), count(distinct late) from clock_readings;
execute clock_is_past;
create table clock_copy as execute clock_is_past;
select * from clock_copy;
