-- Ranges of ctid that cover all blocks have each row once.
create table big as select n, repeat('x', 100) as pad from generate_series(1, 2000) n;
create table keyed (a text, b int, primary key (a, b));
insert into keyed select n, n from generate_series(1, 500) n;
select count(*), sum(n) from big where ctid between '(0,0)'::tid and '(4294967295,0)'::tid;
select count(*), sum(n) from (select n from big where ctid between '(0,0)' and '(10,0)' union all select n from big where ctid between '(10,0)' and '(20,0)'
  union all select n from big where ctid between '(20,0)' and '(4294967295,0)') s;
select count(*), sum(n) from (select n from big where ctid >= '(0,1)' and ctid < '(3,1)' union all select n from big where '(3,1)' <= ctid) s;
select count(*), sum(b) from generate_series(0, 9) block, keyed
  where ctid between format('(%s,1)', block)::tid and format('(%s,65535)', block)::tid;
prepare blocks(tid, tid) as select count(*) from keyed where ctid > $1 and ctid <= $2;
execute blocks('(0,0)', '(1000,0)');
execute blocks('(1000,0)', '(2000,0)');
execute blocks(null, '(2000,0)');
select count(*) from generate_series(499, 502) g left join keyed on b = g where keyed.ctid < '(1000,0)';
select count(*) from keyed where not ctid < '(1000,0)';
with changed as (update keyed set b = -b where ctid < '(1000,0)' returning b) select sum(b) from changed;
-- A handle has a block and an offset. PostgreSQL has no such setting, and needs none.
select count(set_config(name, 'on', false)) >= 0 from pg_settings where name = 'ctid_handles';
select bool_and(ctid::text ~ '^\(\d+,\d+\)$'), count(distinct ctid::text) from keyed;
begin;
create table seen as select ctid::text as handle, n from big where n <= 10;
update big set pad = 'y' from seen where big.ctid = handle::tid and seen.n <= 2 returning big.n;
delete from big where ctid in (select handle::tid from seen where n = 3) returning n;
select n from big where ctid = any ((select array_agg(ctid)::text from big where n in (4, 5))::tid[]) order by n;
select count(*) from big where ctid not in (select handle::tid from seen);
do $$declare h text := (select handle from seen where n = 6); begin execute format('delete from big where ctid = %L', h); end$$;
select n from big where n <= 7 order by n;
commit;
