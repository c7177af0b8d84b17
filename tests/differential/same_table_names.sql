-- Stored definitions that name two tables of one name, in different schemas.
create schema s;
create table public.t (id int primary key, v int);
create table s.t (id int primary key, v int, own int);
insert into public.t values (1, 1), (2, 2);
insert into s.t values (1, 11, 0), (4, 44, 1);

create view matched as select id, v from s.t where exists (select 1 from public.t where public.t.id = s.t.id) with check option;
create view unmatched as select id from s.t where not exists (select 1 from public.t where t.id = s.t.id);
create view beside as select s.t.id, l.v from s.t, lateral (select public.t.v from public.t where public.t.id = s.t.id) l;
create view joined as select s.t.id, public.t.v from s.t join public.t on public.t.id = s.t.id;
select pg_get_viewdef('matched'), pg_get_viewdef('unmatched'), pg_get_viewdef('beside'), pg_get_viewdef('joined');

-- Writes through such a view.
insert into matched values (2, 22);
insert into matched values (3, 33);
update matched set v = v + 1;
delete from matched where id = 2;
select * from s.t order by id;

-- The other table must not capture the columns of a target.
create function remove() returns setof s.t begin atomic
    delete from s.t where exists (select 1 from public.t where public.t.id = s.t.id) returning *; end;
create function take() returns void begin atomic
    update s.t set v = (select public.t.v from public.t where public.t.id = s.t.id); end;
create function take_joined() returns void begin atomic
    update s.t set v = public.t.v + 100 from public.t where public.t.id = s.t.id; end;
create function upsert() returns void begin atomic
    insert into s.t values (1, 0) on conflict (id) do update set v = (select max(x.v) + s.t.v from public.t x, public.t); end;
create function by_bare_name() returns void begin atomic
    delete from s.t where exists (select 1 from public.t as t where own = t.id); end;
select take();
select * from s.t order by id;
select take_joined();
select upsert();
select * from s.t order by id;
begin;
select * from remove();
select * from s.t order by id;
rollback;

-- The printed body means the same.
do $$ begin execute pg_get_functiondef('remove'::regproc); end $$;
begin;
select * from remove();
rollback;
select by_bare_name();
select * from s.t order by id;
