-- The orders of hstore, tsvector, tsquery and cube, with and without an index.
create extension hstore;
create extension cube;
create table h (id serial, v hstore primary key);
insert into h (v) values (''), ('b=>1'), ('aa=>1'), ('a=>2, b=>1'), ('a=>NULL'), ('a=>""'), ('a=>b'), ('ab=>""'), ('ab=>NULL'), ('a=>"", b=>""'), ('""=>ab'), ('z=>1'), ('a=>1, zz=>2');
select v from h order by v;
select v from h order by v desc limit 3;
select id from h where v > 'a=>b' order by id;
select id from h where v between 'a=>1' and 'b=>1' order by id;
select id from h where v = 'ab=>NULL' or v in ('z=>1', 'y=>1') order by id;
select greatest('b=>1'::hstore, 'aa=>1'), min(array[v]), max(array[v]), hstore_cmp('b=>1', 'aa=>1') from h;
select array_agg(distinct v) from h;
select id, rank() over (order by row(v, 1)) from h order by id;
create type wrapped as (v hstore);
create table w (v wrapped primary key, list hstore[] unique);
insert into w select row(v)::wrapped, array[v] from h;
select v from w order by v;
select list from w where list >= array['ab=>""'::hstore] order by list;

create table v (id serial, v tsvector primary key);
insert into v (v) values (''), ('a'), ('b'), ('abcdefghijk'), ('a b'), ('a:1'), ('a:2'), ('a:1A'), ('ab:1'), ('a:1,2'), ('a:1 b'), ('a b:1'), ('abc de:3'), ('abcde'), ('abcdef'), ('ab cd');
select v from v order by v;
select id from v where v < 'a:1' order by id;
select tsvector_cmp('a:1', 'a:2'), least('a b'::tsvector, 'abcdefghijk');

create table q (id serial, v tsquery);
create index on q (v);
insert into q (v) values ('a'), ('b'), ('c'), ('zz'), ('!a'), ('a & b'), ('b & a'), ('a | b'), ('a <-> b'), ('a <2> b'), ('!!a'), ('aa & b'), ('a:*'), ('a:AB'), ('a:A & b'), ('(a | b) & c'), ('a | b & c');
select v from q order by v, id;
select id from q where v = 'a' order by id;
select id from q where v in ('a:C & b', 'c') order by id;
select id from q where v >= 'a | b' order by id;
select array_agg(id order by id) from q group by v order by 1;
select count(distinct v), 'a:*'::tsquery = 'a', tsquery_cmp('a', 'b') from q;
select id, (select 'ab'::tsvector @@ q.v) from q where id in (1, 13, 14) order by id;

-- Enough rows for merge joins and for sorts that spill.
create table many (v hstore primary key, n int);
insert into many select hstore(repeat('k', n % 5 + 1), n::text), n from generate_series(1, 3000) n;
analyze many;
set work_mem = '64kB';
select md5(string_agg(n::text, ',')) from (select n from many order by v) s;
select count(*) from many a join many b on a.v = b.v;
select count(*) from many a join (select v from many order by v limit 2500) b on a.v = b.v;
reset work_mem;

select c from (values ('(0),(2)'::cube), ('(0,1),(1,1)'), ('(-1)'), ('(1,0,5),(7,0,6)')) v (c) order by c;
select greatest('(0),(2)'::cube, '(0,1),(1,1)'), array['(0),(2)'::cube] < array['(0,1),(1,1)'::cube];
-- Boxes of different dimensions have no consistent order, and can be sorted all the same.
create table boxes as select cube(array_fill((n % 3)::float8, array[n % 4 + 1]) || (n % 7)::float8, array_fill((n % 11 + 3)::float8, array[n % 4 + 2])) c from generate_series(1, 3000) n;
select count(*), sum(cube_dim(c)) from (select c from boxes order by c offset 0) s;
select cardinality(array_agg(c order by c desc)) from boxes;
analyze boxes;
