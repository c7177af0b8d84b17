-- `op ANY (subquery)` over enough rows for a hash set, with operators that are no equality.
create table nets (net cidr);
insert into nets select ('10.' || g || '.0.0/16')::cidr from generate_series(1, 20) g;
select inet '10.3.4.5' <<= any (select net from nets), inet '10.33.4.5' <<= any (select net from nets);
select inet '10.0.0.0/8' >>= any (select net from nets), inet '11.0.0.0/8' >>= any (select net from nets);
select inet '10.3.0.0/16' = any (select net from nets), inet '10.3.0.1/16' in (select net from nets);
select a from (values (inet '10.3.4.5'), ('11.0.0.1')) v (a) where not a <<= any (select net from nets);
select point '(3.0000001,3)' ~= any (select point(g, g) from generate_series(1, 20) g);
select box '(0,30),(1,31)' >^ any (select box(point(g, g), point(g + 1, g + 1)) from generate_series(1, 20) g);
select box '(0,0),(1,1)' <^ any (select box(point(g, g), point(g + 1, g + 1)) from generate_series(1, 20) g);
create type amount as (n numeric);
select '(3.0)'::amount *= any (select row(g)::amount from generate_series(1, 20) g);
select 3::int2 in (select g::int8 from generate_series(1, 20) g), 0.5::float4 in (select g / 2::float8 from generate_series(1, 20) g);
-- What EXISTS evaluates of its query. The second column counts the calls.
create sequence q;
create table t(a int primary key);
insert into t values (1),(2),(3);
select exists(select nextval('q') from t offset 1), nextval('q');
select exists(select nextval('q') from t offset 0), nextval('q');
select exists(select nextval('q') from t limit 2), nextval('q');
select exists(select nextval('q') from t order by a), nextval('q');
select exists(select nextval('q') from t order by 1), nextval('q');
select exists(select distinct nextval('q') from t), nextval('q');
select exists(select nextval('q'), count(*) from t), nextval('q');
select exists(select nextval('q') from t group by a), nextval('q');
select exists(select nextval('q') from t group by a having a > 0), nextval('q');
select exists(select nextval('q') from t for update), nextval('q');
select exists(select nextval('q'), rank() over () from t), nextval('q');
select exists(select nextval('q') union all select 1), nextval('q');
select exists(select 1/(a-1) from t limit 1);
select exists(select distinct 1/(a-1) from t);
select exists(select 1/(a-1) from t order by 1);
select exists(select from t limit 0), exists(select from t limit null), exists(select from t order by a offset 3), exists(select from (select from t limit 0) s order by 1 + 1);
select exists(select distinct on (a) nextval('q') from t order by a, -a limit 1), exists(with w as (table t) select nextval('q') from w), nextval('q');
select a from t where exists (select u.a from t u where u.a > t.a order by t.a limit 1) order by a;
select exists(select generate_series(1, 0) from t), exists(select count(*) from t where false), exists(select from t where false group by ());
-- NOT IN of shapes is `<>`.
select circle '<(0,0),NaN>' not in (circle '<(0,0),1>', circle '<(0,0),2>'), circle '<(0,0),1>' not in (circle '<(0,0),NaN>', circle '<(0,0),2>');
select circle '<(0,0),NaN>' not in (circle '<(0,0),1>'), circle '<(0,0),NaN>' <> circle '<(0,0),1>',  circle '<(0,0),NaN>' = circle '<(0,0),1>';
select not (circle '<(0,0),NaN>' = circle '<(0,0),1>'), lseg '[(NaN,0),(1,1)]' not in (lseg '[(NaN,0),(1,1)]', lseg '[(2,0),(1,1)]');
select box '(NaN,0),(1,1)' not in (box '(0,0),(1,1)', box '(0,0),(2,2)');
select point '(NaN,0)' not in (point '(0,0)', point '(1,1)');
-- Patterns from a subquery.
select 'x7y' ~ any (select '^x' || g from generate_series(1, 20) g), 'X7y' ~* any (select '^x' || g from generate_series(1, 20) g);
