-- Infinite intervals.
select interval 'infinity', interval '-Infinity', interval ' +infinity ', 'infinity'::interval hour, '-infinity'::interval(0), '{infinity}'::interval[];
select interval 'infinity ago';
select interval '1 day infinity';
select interval_send('infinity'), interval_send('-infinity'), interval_hash('infinity'), to_json(interval '-infinity'), to_char(interval 'infinity', 'DD');
set intervalstyle = iso_8601;
select interval 'infinity', interval '-infinity';
reset intervalstyle;
create table wait (span interval primary key, n int);
insert into wait values ('infinity', 1), ('-infinity', 2), ('1 day', 3), ('-178000000 years', 4), ('178000000 years', 5);
insert into wait values ('infinity', 6);
select span, isfinite(span), -span, span + '1 day', span - '1 day', span / -2, justify_interval(span), justify_days(span), justify_hours(span) from wait order by span;
select n from wait where span > '178000000 years';
select span, date_trunc('hour', span), extract(epoch from span), extract(day from span), extract(month from span), date_part('week', span) from wait order by n;
select n from wait where extract(week from span) = 0 order by n;
select extract(dow from interval 'infinity');
select date_trunc('week', interval 'infinity');
select min(span), max(span), sum(span) filter (where n in (1, 3)), avg(span) filter (where n in (2, 3)) from wait;
select sum(span) from wait;
select n, sum(span) over w, avg(span) over w from wait where n <> 5 window w as (order by span rows 1 preceding) order by n;
select percentile_cont(0.25) within group (order by span) from (values (interval '1 month'), ('2 months 1 day')) v (span);
select n, count(*) over (order by span range between 'infinity' preceding and 'infinity' preceding),
    count(*) over (order by span desc range between 'infinity' following and 'infinity' following),
    count(*) over (order by span range between 'infinity' preceding and current row) from wait order by n;
select t, count(*) over (order by t range between current row and 'infinity' following)
    from unnest('{-infinity,2020-01-01,infinity,NULL}'::timestamp[]) t order by t;
select count(*) over (order by span range '-infinity' preceding) from wait;
select interval 'infinity' + interval '-infinity';
select interval 'infinity' - interval 'infinity';
select interval 'infinity' * 0;
select interval 'infinity' / 'infinity';
select interval '0' * 'infinity';
select interval '-1 day' * 'infinity', interval '1 day' / 'infinity', interval '-infinity' * '-infinity', interval '1 day' - interval '-infinity';
select interval '2147483647 months 2147483647 days 9223372036854775806 us' + '1 us';
select date '2020-01-01' + interval 'infinity', timestamp '2020-01-01' - interval 'infinity', timestamptz 'infinity' + interval 'infinity';
select timestamp 'infinity' - interval 'infinity';
select timestamp 'infinity' - timestamp '2020-01-01', timestamptz '2020-01-01' - 'infinity', age(timestamp '-infinity', 'infinity'), age(timestamptz 'infinity');
select timestamp 'infinity' - timestamp 'infinity';
create table period (id int primary key, since timestamp, until timestamp, length interval generated always as (until - since) stored);
insert into period values (1, '2020-01-01', 'infinity'), (2, '2020-01-01', '2020-01-02');
select id, length from period where until - since > '1 year';
select time '10:00' + interval 'infinity';
select timetz '10:00+01' - interval 'infinity';
select interval 'infinity'::time;
select timestamp '2020-01-01' at time zone interval 'infinity';
select timestamp 'infinity' at time zone interval '1 hour', timestamptz '-infinity' at time zone interval '1 hour';
select date_bin('infinity', timestamp '2020-01-01', '2019-01-01');
select generate_series(timestamp '2020-01-01', '2020-01-02', 'infinity');
create view endless as select n from wait where span = 'infinity';
select pg_get_viewdef('endless'), n from endless;
-- Fields that overflow, and the forms of ISO 8601.
select interval '2147483647 days 1 week';
select interval '-1 week 2147483648 days';
select interval '2147483647 years';
select interval '-2147483648 days ago';
select interval 'P1.5e2DT1e1S', interval 'P00010203T040506', interval 'P0001-02T04', interval 'PT', interval '1.5 us';
select interval 'P1Y2';
select interval '9223372036854775807 us'::interval(0);
