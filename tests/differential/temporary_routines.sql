-- A function that depends on a temporary object is found in its own schema, and goes with that object.
create temp table scratch (a int);
insert into scratch values (1), (2);
create function doubled(scratch) returns int language sql as 'select $1.a * 2';
create function from_scratch() returns int return (select max(a) from scratch);
create function indirect() returns int return from_scratch() + 1;
create function doubled(int) returns int language sql as 'select $1 * 20';
select doubled(scratch), public.doubled(scratch), doubled(a), from_scratch(), indirect() from scratch order by a;
select 'from_scratch'::regproc::text, 'public.doubled(scratch)'::regprocedure::text;
create function from_scratch() returns int return 0;
create or replace function from_scratch() returns int return (select min(a) from scratch);
select indirect();
create view over_function as select from_scratch();
select * from over_function;
create temp table with_default (n int default from_scratch());
insert into with_default default values returning n;

create function plain() returns int return 7;
alter function plain() rename to indirect;
alter function indirect() rename to plain;
alter function indirect() rename to renamed;
select renamed();
drop function renamed();
create function becomes_plain() returns int return (select count(*) from scratch);
create or replace function becomes_plain() returns int return 8;
drop table scratch;

discard temp;
select from_scratch();
select * from over_function;
select proname from pg_proc where proname in ('doubled', 'from_scratch', 'plain', 'becomes_plain') order by 1;
-- session: other
select doubled(1), plain(), becomes_plain();

-- Permanent objects that would depend on a temporary table.
create temp table scratch (a int);
create function from_scratch() returns int return (select max(a) from scratch);
create table lasting (n int default public.from_scratch());
create or replace function plain() returns int return (select max(a) from scratch);

-- They lose it with the temporary function.
insert into scratch values (3);
insert into lasting default values returning n;
create function pg_temp.one() returns int language sql as 'select 1';
create function pg_temp.nine() returns trigger language plpgsql as 'begin new.m := 9; return new; end';
create type pg_temp.passing as enum ('a');
create table calling (n int default pg_temp.one() check (n >= pg_temp.one()), m int);
create trigger nine before insert on calling for each row execute function pg_temp.nine();
insert into calling default values returning *;
discard temp;
select pg_temp.one();
select 'a'::pg_temp.passing;
-- session: third
insert into lasting default values returning n;
insert into calling default values returning *;
insert into calling values (0) returning *;
