-- The extension ltree: paths, patterns, indexes.
select 'a.b'::ltree;
select nlevel('a.b');
select count(*) from pg_type where typname in ('ltree', '_ltree', 'lquery', 'ltxtquery');
select count(*) from pg_proc where proname in ('nlevel', 'subpath', 'lca');
select count(*) from pg_operator where oprname = '?@>';
create extension ltree;
select typname, typlen, typcategory, typnamespace::regnamespace::text from pg_type where typname ~ '^_?(ltree|lquery|ltxtquery)$' order by typname collate "C";
select opcname from pg_opclass where opcname like '%ltree%' order by opcname collate "C";

-- Text and binary forms.
select ''::ltree, 'Shop.books_2.Größe'::ltree, ltree('a.b'), ltree 'a', '{a.b,"",NULL}'::ltree[], to_json('a.b'::ltree);
select ltree_send('a.b'), lquery_send('a.*{2}'), ltxtq_send('a&b');
select 'a.'::ltree;
select 'a..b'::ltree;
select 'ä b'::ltree;
select 'x-y'::ltree;
select nlevel(repeat('x', 255)::ltree), nlevel((repeat('x.', 65534) || 'x')::ltree);
select repeat('x', 256)::ltree;
select (repeat('x.', 65535) || 'x')::ltree;
select (repeat('x.', 65534) || 'x')::ltree || 'y';
select q::lquery from unnest(array['*', '*{0,}', '*{,}', 'a{,}', 'a{1}', '*{02,3}', '*{,4}.b{2,}', '!a|b@*%.c*@', 'a%{0,65535}']) q;
select ''::lquery;
select 'a|'::lquery;
select '!.a'::lquery;
select 'a@b'::lquery;
select '*a'::lquery;
select 'a{}'::lquery;
select 'a{3,2}'::lquery;
select 'a{65536}'::lquery;
select (repeat('x|', 5000) || 'x')::lquery;
select q::ltxtquery from unnest(array['a', 'a|b|c', 'a&(b|c)', '!(a&b)|!!c', ' ( ( a*@% ) ) ', 'a|b&c|d', 'a&(b&c)']) q;
select ''::ltxtquery;
select 'a b'::ltxtquery;
select '(a'::ltxtquery;
select 'a)'::ltxtquery;
select 'a*b'::ltxtquery;
select repeat('x', 256)::ltxtquery;

-- Functions.
select subltree('a.b.c.d', 1, 3), subltree('a.b', 1, 1), subltree('a.b', 0, 9), ltree2text('a.b'), text2ltree('a.b'), nlevel('');
select subltree('a.b', 2, 3);
select subltree('a.b', 1, 0);
select o, subpath('a.b.c.d', o), subpath('a.b.c.d', o, 0), subpath('a.b.c.d', o, 2) from generate_series(-8, 3) o order by o;
select subpath('a.b.c.d', 1, -1), subpath('a.b.c.d', 1, -3);
select subpath('a.b.c.d', 2, -3);
select subpath('', 0);
select o, index('a.b.a.b.c', 'a.b', o) from generate_series(-6, 6) o order by o;
select index('a.b', 'b'), index('a.b', 'c'), index('a', ''), index('', 'a');
select lca('a.b.c', 'a.b.d'), lca('a.b', 'a.b.c'), lca('a', 'b'), lca('', 'a'), lca('a.b.c', 'a.b.c', 'a.x.y'), lca('{}'::ltree[]), lca('{a.b}'::ltree[]);
select lca('{a,NULL}'::ltree[]);
select lca('{{a}}'::ltree[]);
select 'a'::ltree || 'b.c'::ltree, ''::ltree || 'b'::text, 'a'::text || ''::ltree, 'a'::ltree || 'b', 'a'::varchar || 'b c';
select 'a'::ltree || 'b c'::text;

-- Operators.
create table paths (p ltree primary key);
insert into paths values (''), ('a'), ('A'), ('a.b'), ('a.bc'), ('a.b.c'), ('a.b.b.c'), ('ab'), ('a_b.c'), ('b_ac.Ä'), ('b.a'), ('a0');
insert into paths values ('a.b');
select p from paths order by p;
select p from paths where p > 'a' and p <= 'a_b.c' order by p desc;
select x.p, y.p, sign(ltree_cmp(x.p, y.p)), x.p < y.p, x.p @> y.p, x.p ^<@ y.p from paths x, paths y order by 1, 2;
select q, array(select p from paths where p ~ q::lquery order by p) from unnest(array['*', '*{0}', '*{2}', 'a.*', '*.c', 'a.b{1,}.c', 'a@.*{,1}',
  'a*', '!a.*', '!a|b{2}', '*.!c{,}', 'b%.*', 'a_b%*.*', '*.ä@', 'a.b*{,2}.*{1}']) with ordinality u (q, n) order by n;
select q, array(select p from paths where p @ q::ltxtquery order by p)
  from unnest(array['a', '!a', 'a & !c', 'a@ | c', 'b% & !(c | a)', 'a*%']) with ordinality u (q, n) order by n;
select 'a.b'::ltree ? '{x.*,*.b}'::lquery[], '{x.*}'::lquery[] ? 'a.b'::ltree, 'a.*'::lquery ~ 'a.b'::ltree, 'b'::ltxtquery @ 'a.b'::ltree;
select 'a'::ltree ? '{a,NULL}'::lquery[];
select l @> 'a.b.c'::ltree, l <@ 'a'::ltree, 'x'::ltree @> l, 'x'::ltree <@ l, l ~ '*.y'::lquery, l ? '{q,a.*}'::lquery[], l @ 'y & a'::ltxtquery,
  l ?@> 'a.b.c', l ?<@ 'x', l ?~ '*{2}', l ?@ 'q' from (values ('{x.y,a.b,a}'::ltree[]), ('{}')) v (l);
select nlevel(p), count(distinct subpath(p, 0, 1)) from paths where p <> '' group by 1 order by 1;

-- Indexes.
create table nodes (id int primary key, path ltree not null default '0', tags ltree[]);
insert into nodes select n, ('0.' || n % 7 || '.' || n % 31 || '.' || n)::ltree from generate_series(1, 6000) n;
insert into nodes values (-1, ''), (-2, '0'), (-3, '0.3'), (-4, '0.3.30'), (-5, (repeat('long.', 40) || 'a')::ltree), (-6, (repeat('long.', 40) || 'b.c')::ltree);
create index nodes_search on nodes using gist (path);
create index nodes_tags on nodes using gist (tags);
analyze nodes;
select id from nodes where path <@ '0.3.3' order by id;
select id from nodes where '0.3.3' @> path order by id;
select id from nodes where path @> '0.3.30.185' order by id;
select id from nodes where path ~ '0.3.3.*{1}' order by id;
select id from nodes where path ~ '0.3.3*.*{0}' order by id;
select id from nodes where path = '0.3' or path = '' order by id;
select id from nodes where path <@ (repeat('long.', 40) || 'b')::ltree order by id;
select id from nodes where path @> (repeat('long.', 40) || 'a.z')::ltree order by id;
select count(*) from nodes where path <@ '';
create function uses_index(condition text) returns boolean language plpgsql as $$
declare
  line text;
begin
  for line in execute 'explain select id from nodes where ' || condition loop
    if line like '%nodes_search%' then return true; end if;
  end loop;
  return false;
end $$;
select uses_index('path <@ ''0.3.3'''), uses_index('path @> ''0.3.30.185'''), uses_index('path ~ ''0.3.3.*'''), uses_index('nlevel(path) = 2');
drop function uses_index(text);
update nodes set path = '1' || subpath(path, 2) where path <@ '0.3.3';
select p.id, count(c.id) from nodes p left join nodes c on c.path <@ p.path where p.id < 0 group by 1 order by 1;
select path from nodes where path <@ '1' order by path;
create index nodes_order on nodes (path ltree_ops);
create index on nodes using gin (path);
select indexdef from pg_indexes where tablename = 'nodes' order by indexname;

-- Stored definitions keep their meaning under another search path, and keep the extension.
create view tops as select id, subpath(path, 0, 1) as top, id::text::ltree as own from nodes where path <@ '1';
create table checked (name text check (nlevel(ltree(name)) < 3));
select pg_get_viewdef('tops');
set search_path = pg_catalog;
select 'a'::ltree;
select pg_get_viewdef('public.tops'), 'a'::public.ltree operator(public.@>) 'a.b', public.nlevel('a');
select count(*) from public.tops;
select pg_get_constraintdef(oid) like '%::public.ltree%', public.ltree('a'::text) from pg_constraint where conrelid = 'public.checked'::regclass;
insert into public.checked values ('a.b.c');
reset search_path;
drop type ltree;
create table ltree (a int);
drop extension ltree;
drop extension ltree cascade;
select * from nodes where id = 1;
select * from tops;
insert into checked values ('not a path');
select nlevel('a');
drop table nodes, paths, checked;
