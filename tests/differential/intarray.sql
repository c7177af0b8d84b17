-- The extension intarray.
select '{1}'::int[] + 2;
select sort('{2,1}'::int[]);
select '{1,NULL}'::int[] @> '{1}';
create table lists (id int primary key, l int[], small smallint[]);
create index on lists using gist (l);
create index on lists using gin (l gin__int_ops);
create view small_lists as select id from lists where small @> '{1}'::smallint[];
create extension intarray;
select '{1,NULL}'::int[] @> '{1}';
insert into lists values (1, '{}', '{1}'), (2, '{3}', '{2}'), (3, '{3,1,1,2,3}', null), (4, '[5:7]={2,2,-1}', null), (5, '{{4,4},{2,1}}', null);
select * from small_lists;

select id, icount(l), # l, sort(l), sort(l, 'Desc'), sort_asc(l), sort_desc(l), uniq(l), idx(l, 2), l # 3, l + 1, l - 2, l | 2 from lists order by id;
select a.id, b.id, a.l @> b.l, a.l <@ b.l, a.l && b.l, a.l + b.l, a.l - b.l, a.l | b.l, a.l & b.l, _int_same(a.l, b.l) from lists a, lists b order by 1, 2;
select s, n, subarray('{1,2,3,4}', s, n), subarray('{1,2,3,4}', s) from generate_series(-5, 5) s, generate_series(-2, 2) n order by 1, 2;
select intset(7), icount('{1,NULL}'), sort('{1}', 'up');
select sort('{2,1}', 'up');
select uniq('{1,NULL}');

select q::query_int, array(select id from lists where l @@ q::query_int order by id), q::query_int ~~ '{1}'::int[]
  from unnest(array['3', '!3', '1&2', ' 1 | -1|3', '!(1|2)&!!3', '(4|3)&(1&2)', '010']) with ordinality u (q, n) order by n;
select ''::query_int;
select '1 2'::query_int;
select '(1'::query_int;
select '2147483648'::query_int;

alter table lists add constraint short check (# l < 9);
set search_path = pg_catalog;
select pg_get_constraintdef(oid), operator(public.#) '{1,2}'::int[] from pg_constraint where conname = 'short';
reset search_path;
alter table lists drop constraint short;

insert into lists select n, array[n % 50, 100 + n % 7, n] from generate_series(10, 1500) n;
create index lists_gin on lists using gin (l gin__int_ops);
analyze lists;
select id from lists where l @> '{3,103}' order by id;
select id from lists where l <@ '{1,2,3}' order by id;
drop index lists_gin;
create index lists_gist on lists using gist (l);
create index lists_big on lists using gist (l gist__intbig_ops);
select id from lists where l && '{-1,1400}' order by id;
select indexdef from pg_indexes where tablename = 'lists' order by indexname;
drop extension intarray;
drop extension intarray cascade;
select indexname from pg_indexes where tablename = 'lists';
select '{1}'::int[] + 2;
drop table lists cascade;
