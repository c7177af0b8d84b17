-- How often volatile arguments and items are computed.
create sequence s;
create table t (g int, x int, c bpchar);
insert into t select i % 2, i, 'a' || repeat(' ', i) from generate_series(1, 6) i;
create function tick() returns int language plpgsql as 'begin return nextval(''s''); end';

-- Direct arguments are computed once for each group, and keys and filters once for each row.
select g, percentile_disc(tick() * 0 + 0.5) within group (order by x) from t group by g order by g;
select nextval('s') - 1, setval('s', 1, false);
select percentile_cont(tick() / 4.0) within group (order by x desc), percentile_cont(array[0.5, tick() * 0]) within group (order by x * interval '1 h') from t;
select nextval('s') - 1, setval('s', 1, false);
select percentile_disc(tick() * 0.5) within group (order by array[x]), percentile_disc(tick() * 0.1) within group (order by c) = 'a' from t;
select nextval('s') - 1, setval('s', 1, false);
select percentile_disc(tick()) within group (order by x) from t where false;
select nextval('s') - 1, setval('s', 1, false);
select percentile_disc(tick() + 1) within group (order by x) from t where false;
select nextval('s') - 1, setval('s', 1, false);
select g from t group by g having percentile_disc(tick() * 0) within group (order by x) = 1;
select nextval('s') - 1, setval('s', 1, false);
select g, percentile_disc(tick() * 0 + g) within group (order by x) from t group by g order by g;
select nextval('s') - 1, setval('s', 1, false);
select rank(tick() + 2) within group (order by x), dense_rank(tick() * 0 + 1) within group (order by g) from t;
select nextval('s') - 1, setval('s', 1, false);
select rank(3) within group (order by tick()) from t;
select nextval('s') - 1, setval('s', 1, false);
select percent_rank(tick(), 4.5) within group (order by g desc, nullif(x, 3) nulls first) from t;
select nextval('s') - 1, setval('s', 1, false);
select cume_dist(3) within group (order by x) filter (where tick() > 2) from t;
select nextval('s') - 1, setval('s', 1, false);
select cume_dist('a', nullif(tick(), 1)) within group (order by c, nullif(x, 2) desc) from t;
select nextval('s') - 1, setval('s', 1, false);
select rank(tick()) within group (order by x), percent_rank(tick()) within group (order by x), cume_dist(tick()) within group (order by x) from t where false;
select nextval('s') - 1, setval('s', 1, false);
select g, rank(tick() * 0 + 4) within group (order by x) from t group by rollup (g) order by g;
select nextval('s') - 1, setval('s', 1, false);
select rank(tick() + x) within group (order by x) from t;

-- The base row of json_populate_recordset is computed once for each call.
create type pair as (a int, b int);
select * from json_populate_recordset(row(tick(), 0)::pair, '[{"b": 1}, {"b": 2}, {}]');
select nextval('s') - 1, setval('s', 1, false);
select * from jsonb_populate_recordset(row(tick(), 0)::pair, '[]');
select nextval('s') - 1, setval('s', 1, false);
select json_populate_recordset(row(tick(), 0)::pair, '[{"b": 1}, {"b": 2}]'), generate_series(1, 3);
select nextval('s') - 1, setval('s', 1, false);
select jsonb_populate_recordset(row(tick(), 0)::pair, jsonb_build_array(jsonb_build_object('b', tick()), '{}'::jsonb)) from generate_series(1, 2);
select nextval('s') - 1, setval('s', 1, false);
select json_populate_recordset(row(tick(), 0::numeric(3, 1)), '[{"f2": 1.26}, {}]');
select nextval('s') - 1, setval('s', 1, false);

-- An item beside a set is computed once more when the set has ended, unless an item computes with the set.
select tick(), generate_series(1, 3);
select nextval('s') - 1, setval('s', 1, false);
select nextval('s'), generate_series(1, 0);
select nextval('s') - 1, setval('s', 1, false);
select tick(), generate_series(1, x) from t where x < 3;
select nextval('s') - 1, setval('s', 1, false);
select tick() * 100 + generate_series(1, 3), tick();
select nextval('s') - 1, setval('s', 1, false);
select tick(), generate_series(1, generate_series(1, 2));
select nextval('s') - 1, setval('s', 1, false);
select tick(), generate_series(1, 2) from t where x < 3 order by x desc;
select nextval('s') - 1, setval('s', 1, false);
select tick(), generate_series(1, 2) from t where x < 3 order by 1 desc;
select nextval('s') - 1, setval('s', 1, false);
select tick(), generate_series(1, 2) from t where x < 3 order by 2, 1;
select nextval('s') - 1, setval('s', 1, false);
select tick(), generate_series(1, 2) from t where x < 3 order by 2, x;
select nextval('s') - 1, setval('s', 1, false);
select tick(), generate_series(1, 5) limit 2;
select nextval('s') - 1, setval('s', 1, false);
select nextval('s'), generate_series(1, 2) from t limit 3 offset 1;
select nextval('s') - 1, setval('s', 1, false);
select generate_series(tick(), 4), tick() from t where x < 3;
select nextval('s') - 1, setval('s', 1, false);
select count(*), max(n) from (select nextval('s') n, generate_series(1, 1023 + x) from t where x < 3) s;
select nextval('s') - 1, setval('s', 1, false);
select tick(), * from rows from (generate_series(1, 2), generate_series(1, 1));
select nextval('s') - 1, setval('s', 1, false);
