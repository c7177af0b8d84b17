-- Functions beside schema changes, rights, and limits.

-- A filter calls a volatile function only until it has the wanted rows.
create table t (id int primary key);
insert into t select generate_series(1, 300);
create table jobs (k int);
create function claim(int) returns bool language plpgsql as 'begin insert into jobs values ($1); return $1 > 2; end';
select id from t where claim(id) limit 1;
select count(*) from jobs;
select exists (select from t where claim(9));
select count(*) from jobs;
create function twice_claimed(n int) returns setof int language sql as 'select claim(n); values (1), (2)';
select twice_claimed(id) from t limit 3;
select count(*) from jobs;

-- Bodies in standard SQL depend on the columns that they read, and survive a rename.
create table bt (a int, b int);
insert into bt values (1, 2);
create function reads_b() returns int return (select b from bt);
alter table bt drop b;
alter table bt alter b type text;
create function field_of(r bt) returns int return r.a + 1;
create function qualified(a int) returns int return qualified.a + 1;
alter function qualified rename to renamed;
select renamed(1), field_of(bt) from bt;
alter table bt drop b cascade;
select reads_b();

-- A view over a function that returns a table's rows follows the columns.
create table c (a int, b int);
insert into c values (1, 2);
create function all_c() returns setof c language sql as 'select * from c';
create view of_c as select a from all_c();
alter table c rename a to old_a;
alter table c rename b to a;
select * from of_c;
alter table c drop old_a;
alter table c alter old_a type text;

create table u (a text);
insert into u values ('1');
alter table u alter a type int using renamed(a::int);
select * from u;
create function listed(a int, variadic b text[] default '{x}') returns int return a;
select listed(a => 1);
create function runs(text) returns int language plpgsql as 'begin execute $1; return 1; end';
select runs('discard all');

-- A CHECK constraint calls any function.
create function is_small(n int) returns boolean language plpgsql as 'begin return n < 10; end';
create table checked (id int primary key, n int check (is_small(n)));
insert into checked values (1, 1), (2, null);
insert into checked values (3, 3), (4, 40);
update checked set n = n + 20;
insert into checked values (1, 2) on conflict (id) do update set n = 50;
merge into checked using (values (7, 70)) v (id, n) on v.id = checked.id when not matched then insert values (v.id, v.n);
alter table checked add check (is_small(id + 8));
select * from checked order by id;

-- Rights.
create role routine_user;
grant all on schema public to routine_user;
create function secret() returns text security definer language plpgsql as $$ begin return 'secret'; end $$;
revoke all on function secret from public;
set role routine_user;
create table own (a int);
insert into own values (1);
alter table own add b text default secret();
create domain guarded as text check (value <> secret());
select 'a'::guarded;
create function who() returns text language plpgsql as $$ begin return (current_user = 'routine_user')::text; end $$;
create table parent (a text primary key);
create table child (a text default who() references parent on delete set default);
insert into parent values ('x'), ('true'), ('false');
insert into child values ('x');
create materialized view planted as select runs('create temp table shadow (a int)') with no data;
create table later (a int);
create function late() returns trigger language plpgsql as $$ begin return null; end $$;
create constraint trigger late after insert on later deferrable initially deferred for each row execute function late();
create materialized view deferring as select runs('insert into later values (1)') with no data;
reset role;
refresh materialized view deferring;
delete from parent where a = 'x';
select * from child;
refresh materialized view planted;
drop owned by routine_user;
drop role routine_user;

-- An indexed function keeps its meaning, whatever the search path is.
create table indexed (id int primary key, v int);
create function plus_one(int) returns int immutable language sql as 'select $1 + 1';
create function by_path(int) returns int immutable language sql as 'select plus_one($1) * 2';
create function by_oid(int) returns int immutable return plus_one($1) * 2;
create index on indexed (by_oid(v));
create or replace function by_oid(int) returns int immutable return plus_one($1) * 2;
insert into indexed values (1, 2);
select id from indexed where by_oid(v) = 6;
create index on indexed (by_path(v));
create or replace function plus_one(int) returns int immutable language sql as 'select $1 + 2';
alter function by_oid security definer;
