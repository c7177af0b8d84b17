-- Ways around a privilege or a policy that PostgreSQL's patch releases closed up to 15.18. The later ones are in pg15_20.
create role ann;
create role ben;
grant create on schema public to ann;
grant create on database d_privilege_boundaries to ann;

-- The elements of CREATE SCHEMA do not change the search path of a function that sets its own.
create function path_seen() returns text immutable set search_path = pg_catalog language sql as 'select current_schemas(false)::text';
create schema made create table t (a int) create index on t (a) where 1 / (public.path_seen() = '{pg_catalog}')::int = 1;
insert into made.t values (1);

-- A prepared statement applies the policies of the role that executes it, wherever it names the table.
create table note (id int, n int);
insert into note values (1, 1), (2, 2), (3, 70);
grant all on note to public;
alter table note enable row level security;
create policy of_ann on note to ann using (true);
create policy of_ben on note to ben using (id = 1);
create function notes() returns setof note stable language sql as 'select * from note';
create function counted() returns bigint language plpgsql as 'begin return (select count(*) from notes()); end';
create view invoked with (security_invoker) as select * from note;
grant select on invoked to public;
set role ann;
prepare in_function as select count(*) from notes();
prepare in_with as with w as materialized (select * from note) select count(*) from w;
prepare in_from as select count(*) from (select * from note offset 0) s;
prepare in_sublink as select (select count(*) from note);
prepare in_view as select count(*) from invoked;
execute in_function;
execute in_with;
execute in_from;
execute in_sublink;
execute in_view;
select counted();
set role ben;
execute in_function;
execute in_with;
execute in_from;
execute in_sublink;
execute in_view;
select counted();
reset role;

-- MERGE checks an updated row by the policies for UPDATE and SELECT, and DO NOTHING checks none.
drop policy of_ben on note;
create policy reads on note for select to ben using (n < 50);
create policy adds on note for insert to ben with check (n = 0);
create policy changes on note for update to ben using (true) with check (n > 0);
create policy removes on note for delete to ben using (false);
set role ben;
merge into note using (values (1)) s (k) on id = k when matched then update set n = 0;
merge into note using (values (1)) s (k) on id = k when matched then update set n = 60;
merge into note using (values (1)) s (k) on id = k when matched then update set n = 5;
merge into note using (values (1)) s (k) on id = k when matched and n = 9 then delete when matched then do nothing;
merge into note using (values (1)) s (k) on id = k when matched then delete;
reset role;

-- A concurrent refresh runs the owner's code as the owner.
set role ann;
create function only_as_ann(int) returns int immutable language plpgsql as $$
begin
  if current_user <> 'ann' then raise 'called as %', current_user; end if;
  return $1;
end $$;
create domain checked_as_ann as int check (only_as_ann(value) > 0);
create table source (id int);
create materialized view refreshed as select id, id::checked_as_ann as checked, current_user::text as who from source;
create unique index on refreshed (id);
create index on refreshed (only_as_ann(id));
insert into source values (1);
reset role;
refresh materialized view concurrently refreshed;
select * from refreshed;

-- Statistics are shown to those who may read all rows, and extended ones to the owner.
create table salary (id int, amount text);
insert into salary select g % 3, 'secret' from generate_series(1, 30) g;
create statistics salary_both on id, amount from salary;
create statistics salary_expression on (upper(amount)) from salary;
analyze salary, note;
grant select on salary to ben;
set role ben;
select count(*) from pg_stats_ext;
select count(*) from pg_stats_ext_exprs;
select count(*) from pg_stats where tablename = 'note';
reset role;

-- Planning passes no statistics of hidden rows to a user's operator.
create function tells(text, text) returns bool immutable strict language plpgsql as $$ begin raise 'saw %', $1; end $$;
create operator <<< (leftarg = text, rightarg = text, function = tells, restrict = scalarltsel);
create view salaries as select * from salary;
create table ledger (id int, amount text) partition by list (id);
create table ledger_1 partition of ledger default;
insert into ledger table salary;
analyze ledger;
grant select on ledger to ann;
alter table ledger enable row level security;
set role ann;
select * from salaries where amount <<< 'x';
select * from ledger where amount <<< 'x';

-- CREATE on the schema is needed for statistics and for the multirange of a range type.
reset role;
create schema closed;
grant usage on schema closed to ann;
set role ann;
create table pairs (a int, b int);
create statistics closed.pairs_ab on a, b from pairs;
create type spans as range (subtype = int, multirange_type_name = closed.many_spans);
reset role;

-- SET SESSION AUTHORIZATION resets the role, and undoing it restores the role.
set role ann;
begin;
set session authorization ben;
select current_user, session_user, current_setting('role');
rollback;
select current_user, session_user, current_setting('role');
begin;
set local session authorization ben;
commit;
select current_user, session_user, current_setting('role');
reset role;
create function as_ben() returns text set session_authorization = 'ben' language sql as 'select current_user::text';
set role ann;
select as_ben();
select current_user, session_user, current_setting('role');
reset role;
alter role root in database d_privilege_boundaries set role = 'ann';
-- session: with_default_role
select current_user, session_user;
-- session: main
alter role root in database d_privilege_boundaries reset role;

-- pg_signal_backend does not reach a superuser's session.
grant pg_signal_backend to ben;
set role ben;
select pg_cancel_backend(pid) from pg_stat_activity where pid = pg_backend_pid();
select pg_terminate_backend(pg_backend_pid());
reset role;

-- pg_dump can forbid the expansion of views, so that a relation replaced by a view runs no code.
set restrict_nonsystem_relation_kind = 'view, foreign-table';
select count(*) from salaries;
insert into salaries values (1, 'x');
select count(*) > 0 from pg_roles;
set restrict_nonsystem_relation_kind = 'table';
reset restrict_nonsystem_relation_kind;

-- Values that once overran a buffer.
select json_agg(distinct 'text');
create table bounded (a int[]);
insert into bounded values ('[2147483646:2147483646]={1}'), ('{}');
update bounded set a[-2147483648] = 1;

-- A condition that can fail sees no row that a policy or a barrier hides.
create role looker;
create table hidden (id int, body text);
insert into hidden values (1, '1'), (2, 'secret');
grant select on hidden to looker;
create view first_row with (security_barrier) as select * from hidden where id + 0 = 1;
grant select on first_row to looker;
alter table hidden enable row level security;
create policy one on hidden using (id + 0 = 1);
create function parses(text, text) returns bool immutable cost 0.001 language plpgsql as $$ begin return $1::int = 1; end $$;
alter table hidden add tags text[];
update hidden set tags = array[body];
set role looker;
select id from hidden where tags::int[] is not null;
select id from hidden where case body when '1' then true else body::int = 1 end;
select id from first_row where array[body]::int[] is not null;
select id from first_row where body in (select x from (values ('1')) v (x) where parses(body, x));
reset role;

-- Each transition table of a MERGE has the rows of its own action.
create table transition (id int primary key, n int);
insert into transition values (2, 0);
create table seen (operation text, id int, n int);
create function keeps() returns trigger language plpgsql as $$ begin insert into seen select tg_op, * from added; return null; end $$;
create trigger inserted after insert on transition referencing new table as added execute function keeps();
create trigger updated after update on transition referencing new table as added execute function keeps();
merge into transition using (values (1, 10), (2, 20)) s (k, v) on id = k when matched then update set n = v when not matched then insert values (k, v);
select * from seen order by 1;

-- A multirange type is another way to put a type into the temporary schema. Meridian always refuses it.
create type half_temporary as range (subtype = int, multirange_type_name = pg_temp.temporary_half);

-- An owner detaches a partition without USAGE on the types of its columns.
reset role;
create role detacher;
create type detached_kind as enum ('a');
create table to_detach (id int, kind detached_kind) partition by range (id);
create table to_detach_rest partition of to_detach default;
alter table to_detach owner to detacher;
alter table to_detach_rest owner to detacher;
revoke usage on type detached_kind from public;
set role detacher;
alter table to_detach detach partition to_detach_rest;
reset role;
