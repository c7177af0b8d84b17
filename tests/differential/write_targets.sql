-- Assignments, updatable views and the targets of ON CONFLICT.

-- The type of the first subscript decides what a NULL jsonb becomes.
create table j (j jsonb, k varchar, n smallint, m name);
insert into j values (null, '5', 1, '2');
update j set j[k] = '1' returning j;
update j set j = null;
update j set j[m] = '1' returning j;
update j set j = null;
update j set j[n] = '1' returning j;

-- Several columns at once.
create table t (id int, a int default 7, b text, v int[], g int generated always as (id * 2) stored);
insert into t (id, a, b) values (1, 1, 'p');
update t set (a, b) = row(default, 'q') returning *;
update t set (v[1], v[2]) = (5, 6) returning v;
update t set (v[3], a) = (select 8, 9), v[1] = 0 returning v, a;
update t set (a, g) = (2, default) returning a, g;
update t set (a, b) = row(s.*) from (select 3, 'r') s returning a, b;
update t set (a, b, id) = (s.*, 4) from (select 5, 's') s returning *;
update t set (a) = row(6) returning a;
update t set (a, b) = row(1);
update t set (v[1], a) = (default, 1);
update t set (a, g) = (select 1, 2);
update t set (a, a) = (1, 2);

-- A star in VALUES stands for its columns.
create table pair (id int, a int);
insert into pair values ((row(1, 2)::pair).*), (3, default) returning *;
do $$ declare r pair := (5, 6); begin insert into pair values (r.*); insert into t (id, v[1], b) values (r.*, 'x'); end $$;
merge into pair using (select 7) s (x) on false when not matched then insert (id, a) values (s.*, 1);
merge into pair using (select 8, 9) s on false when not matched then insert values (s.*);
select * from pair order by id;
select id, v, b from t order by id;

-- Sorting or grouping makes an untyped literal a text.
insert into pair select 26, '4' order by 1 returning *;

-- Which views can be written.
create table w (id int, a varchar(3));
insert into w values (1, 'a'), (2, 'b');
create function several(int) returns setof int language sql as 'select generate_series(1, $1)';
create aggregate total(int) (sfunc = int4pl, stype = int);
create view by_set as select id, several(id) n from w;
create view by_aggregate as select total(id) from w;
create view by_hypothesis as select rank(1) within group (order by id) from w;
create view ordered_by_aggregate as select 1 one from w order by count(*);
create view ordered_by_set as select id from w order by generate_series(1, 2);
create view ordered_by_window as select id from w order by row_number() over ();
create view unlimited as select id from w limit all;
create view enclosed as (select id, a from w where id > 0) order by id;
create view recast as select id::int, a::varchar(3), a::varchar as wider, id::bigint as big from w;
create view of_row as select (w).id, (w).a from w;
create view twice as select id, id as again, a from w;
select table_name, is_updatable::text, is_insertable_into::text from information_schema.views where table_schema = 'public' order by 1;
delete from by_set where id = 2;
delete from by_aggregate;
delete from by_hypothesis;
delete from ordered_by_aggregate;
update ordered_by_set set id = 3;
insert into ordered_by_window values (3);
delete from unlimited;
select pg_get_viewdef('unlimited');
update enclosed set a = 'c' where id = 1 returning *;
update recast set id = 3, a = 'd' where id = 1 returning *;
update recast set wider = 'e';
update recast set big = 4;
update of_row set a = 'f' where id = 2 returning *;
insert into twice (id, again) values (5, default) returning *;
insert into twice values (default, 6, 'g') returning *;
insert into twice (id, again) values (7, 8);
insert into twice (id, again) select 7, 8;
insert into twice (id, id) values (7, default);
select * from w order by id;

-- A column without a table's name is in the old row and in the proposed one.
create table u (k text unique, c text collate "C" unique, p text, n int);
create unique index on u (p collate "POSIX" text_pattern_ops);
create unique index on u (lower(c));
insert into u values ('a', 'a', 'a', 1);
insert into u values ('a') on conflict (k) do update set n = (select max(n) + 1 from u) returning n;

-- The target may name a collation and an operator class.
insert into u values ('a') on conflict (k collate "default" text_ops) do nothing;
insert into u values ('a') on conflict (k collate missing) do nothing;
insert into u (c) values ('a') on conflict (c collate "C") do update set n = 3 returning n;
insert into u (c) values ('A') on conflict (lower(c) collate "C") do update set n = 4 returning n;
insert into u (p) values ('a') on conflict (p collate "POSIX" pg_catalog.text_pattern_ops) do update set n = 5 returning n;
insert into u (p) values ('a') on conflict (p) do nothing;
insert into u values ('a') on conflict (k) where (select true) do nothing;
insert into u values ('a') on conflict (((select 'a'))) do nothing;
insert into u values ('a') on conflict ((u.k)) do update set n = 6 returning n;

-- The target's condition must imply the predicate of a partial index.
create table p (a int, b int, c int, d int, e int, del bool, v int, st varchar, w numeric);
create unique index on p (a) where not del;
create unique index on p (b) where v > 0;
create unique index on p (c) where st in ('a', 'b');
create unique index on p (d) where w is not null;
create unique index on p (e) where v <> 3 and (del or a < b);
insert into p values (1, 2, 1, 1, 1, false, 9, 'a', 1);
insert into p (a, del) values (1, false) on conflict (a) where del = false do nothing;
insert into p (a, del) values (1, false) on conflict (a) where true <> del and v = 1 do nothing;
insert into p (a, del) values (1, false) on conflict (a) where del = true do nothing;
insert into p (a, del) values (1, false) on conflict (a) where del is false do nothing;
insert into p (b, v) values (2, 9) on conflict (b) where v > 5 do nothing;
insert into p (b, v) values (2, 9) on conflict (b) where 1::bigint <= v do nothing;
insert into p (b, v) values (2, 9) on conflict (b) where v in (1, 2) or v between 7 and 8 do nothing;
insert into p (b, v) values (2, 9) on conflict (b) where not v <= 0 do nothing;
insert into p (b, v) values (2, 9) on conflict (b) where v >= 0 do nothing;
insert into p (b, v) values (2, 9) on conflict (b) where v > 5 or del do nothing;
insert into p (c, st) values (1, 'a') on conflict (c) where st = 'a' do nothing;
insert into p (c, st) values (1, 'a') on conflict (c) where st in ('b', 'a') do nothing;
insert into p (c, st) values (1, 'a') on conflict (c) where st in ('a', 'c') do nothing;
insert into p (d, w) values (1, 1) on conflict (d) where w = 1 do nothing;
insert into p (d, w) values (1, 1) on conflict (d) where abs(w) > v do nothing;
insert into p (d, w) values (1, 1) on conflict (d) where coalesce(w, 0) = 1 do nothing;
insert into p (e, v, a, b) values (1, 0, -2, 0) on conflict (e) where v < 3 and b > a do nothing;
insert into p (e, v, a, b) values (1, 0, -2, 0) on conflict (e) where v <= 3 and del do nothing;
select count(*) from p;

-- PostgreSQL refuses these, and earlier releases ran them.
create table released (k int primary key, n int);
insert into released values (1, 1) on conflict (k) do update set n = n + 1;
insert into released values (1, 1) on conflict (k desc) do nothing;
update released set (n) = (7);
insert into released select 2, '4' order by 2;
