-- Aggregates over frames that lose rows.
create table t (id int primary key, g int, v int, n numeric, s text, at timestamp, span interval);
insert into t select i, i / 4, nullif(i * 37 % 23, 5), case when i = 30 then 'NaN' else round(i * 1.37, i % 4) end, 'w' || i * 7 % 11,
    timestamp '2024-01-25' + i * interval '37 hours', i * interval '1 day 1 minute' from generate_series(1, 60) i;

select id, sum(v) over w, count(v) over w, avg(v) over w, min(v) over w, max(s) over w, sum(n) over w, var_samp(v) over w from t window w as (order by id rows 9 preceding) order by id;
select id, sum(v) over w, max(n) over w, avg(n) over w, bool_or(v > 21) over w, bit_xor(v) over w, avg(span) over w from t window w as (order by id rows between 6 preceding and 3 following) order by id;
select id, sum(v) filter (where id % 3 = 0) over w, count(*) over w from t window w as (partition by id % 2 order by id rows between 12 preceding and 4 preceding) order by id;
select id, sum(v) over w, max(v) over w from t window w as (order by id rows between current row and unbounded following) order by id;
select id, sum(v) over w, string_agg(s, '') over w, sum(v::float8) over w from t window w as (order by at range interval '30 days' preceding) order by id;
select id, sum(v) over w, min(v) over w from t window w as (order by g groups between 2 preceding and 2 following exclude ties) order by id;
select id, sum(v) over w, max(v) over w from t window w as (order by g range between 3 preceding and 1 following exclude group) order by id;
select id, sum(v) over w, array_agg(v) over w from t window w as (order by id rows between 7 preceding and 7 following exclude current row) order by id;
-- Of equal values, the last one is the result.
select id, max(round(1, id % 5)) over w, min(round(1, id % 5)) over w from t window w as (order by id rows 7 preceding) order by id;

-- A user's aggregate keeps its state from row to row.
create function log_add(text, int) returns text language sql as $$ select coalesce($1, '') || '+' || coalesce($2::text, 'null') $$;
create function log_remove(text, int) returns text language sql as $$ select case when $2 = 13 then null else $1 || '-' || coalesce($2::text, 'null') end $$;
create function strict_add(text, int) returns text language sql strict as $$ select $1 || '+' || $2 $$;
create function strict_remove(text, int) returns text language sql strict as $$ select $1 || '-' || $2 $$;
create aggregate plain(int) (sfunc = log_add, stype = text);
create aggregate logged(int) (sfunc = log_add, stype = text, initcond = 'plain', msfunc = log_add, minvfunc = log_remove, mstype = text, minitcond = 'm', mfinalfunc = reverse, msspace = 9);
create aggregate skipping(int) (sfunc = strict_add, stype = text, initcond = 'plain', msfunc = strict_add, minvfunc = strict_remove, mstype = text, minitcond = 'm');
create aggregate total(int) (sfunc = int4pl, stype = int, msfunc = int4pl, minvfunc = int4mi, mstype = int);
create view few as select * from t where id between 5 and 22;
select id, plain(v) over w, logged(v) over w, array_agg(row(v)) over w from few window w as (order by g, id) order by id;
select id, plain(v) over w, logged(v) over w, skipping(v) over w, total(v) over w from few window w as (order by id rows 2 preceding) order by id;
select id, logged(v) over w, skipping(v) over w, total(v) over w from few window w as (order by id rows between current row and current row) order by id;
select id, logged(v) filter (where id % 3 > 0) over w, total(v) filter (where id % 3 = 0) over w from few window w as (order by id rows between 1 preceding and 1 following) order by id;
select id, logged(v) over w from few window w as (order by id rows between 1 preceding and 1 following exclude current row) order by id;
select id, logged(v + (0 * random())::int) over w from few window w as (order by id rows 1 preceding) order by id;
select distinct g, total(v) over (partition by g) from few order by g, total(v) over (partition by g);
select g, logged(v order by id), total(sum(v)::int) over (order by g rows 1 preceding) from few group by g order by g;
select aggmtransfn, aggminvtransfn, aggmfinalfn::oid > 0, aggmtranstype::regtype, aggmtransspace, aggminitval from pg_aggregate where aggfnoid = 'logged'::regproc;
drop function log_remove(text, int);

create function least_text(text, text) returns text language sql as $$ select least($1, $2) $$;
create aggregate lowest(text) (sfunc = least_text, stype = text);
select x, lowest(x collate "en-x-icu") over w, lowest(x collate "C") over w from (values (1, 'B'), (2, 'a'), (3, 'C')) v (n, x) window w as (order by n) order by n;

create function nothing(text, int) returns text language sql as $$ select null::text $$;
create aggregate lost(int) (sfunc = log_add, stype = text, msfunc = nothing, minvfunc = log_remove, mstype = text);
select lost(v) over (order by id rows 1 preceding) from few;
create aggregate bad(int) (sfunc = log_add, stype = text, msfunc = log_add, mstype = text);
create aggregate bad(int) (sfunc = log_add, stype = text, minvfunc = log_remove, mstype = text);
create aggregate bad(int) (sfunc = log_add, stype = text, msfunc = log_add, minvfunc = log_remove);
create aggregate bad(int) (sfunc = log_add, stype = text, msfunc = log_add, minvfunc = strict_remove, mstype = text);
create aggregate bad(int) (sfunc = log_add, stype = text, msfunc = int4pl, minvfunc = int4mi, mstype = int);
