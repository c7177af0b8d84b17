-- Functions, procedures and aggregates of users.
create table account (id int primary key, owner text, balance numeric(10,2));
insert into account values (1, 'ann', 10), (2, 'bob', 20), (3, 'cy', 30);
create table journal (id serial, entry text);
create type pair as (a int, b text);
create domain positive as int check (value > 0);

-- Functions in SQL.
create function add(a int, b int default 10) returns int language sql immutable as 'select a + b';
select add(1, 2), add(1), add(b => 5, a => 1), add(null), public.add(id) from account order by id;
select add(1, 2, 3);
select add('x');
select public.missing(1, 'a');
select nowhere.add(1);
create function add(a text, b text) returns text language sql as $$ select $1 || $2 $$;
select add('a', 'b'), add(1, '2'), pg_typeof(add('1', '2'));
create function add(int, int) returns int language sql as 'select 1';
create or replace function add(a int, b int default 10) returns text language sql as 'select 1';
create or replace function add(x int, b int default 10) returns int language sql as 'select 1';
create or replace function add(a int, b int) returns int language sql as 'select 1';
create function zero_if_null(x int) returns int language sql strict as 'select coalesce(x, 0)';
select zero_if_null(null), zero_if_null(4), zero_if_null(nullif(id, 2)) from account order by id;
create function balance_of(id int) returns numeric language sql stable as 'select balance from account where account.id = balance_of.id';
select balance_of(2), balance_of(9), id from account where balance = balance_of(2);
create function shadowed(id int) returns int language sql as 'select max(id) from account';
select shadowed(100);
create function first_owner() returns text language sql as 'select owner from account order by id desc';
select first_owner();
create function twice(x bigint) returns bigint language sql as 'select x + x';
create sequence ticket;
select twice(nextval('ticket')), currval('ticket');
create function wrong() returns int language sql as 'select now()';
create function wrong() returns int language sql as 'select 1, 2';
create function wrong() returns int language sql as 'delete from journal';
create function wrong() returns pair language sql as 'select 1';
create function wrong() returns int language sql as 'select missing from account';
create function wrong() returns int language sql as 'selec 1';
create function wrong(a int default 1, b int) returns int language sql as 'select 1';
create function wrong(a int, a int) returns int language sql as 'select 1';
create function wrong(variadic a int) returns int language sql as 'select 1';
create function wrong(a int) returns anyelement language sql as 'select 1';
create function wrong(out a int) returns text language sql as 'select 1';
create function wrong() language sql as 'select 1';
create function wrong() returns int as 'select 1';
create function wrong() returns int language cobol as 'select 1';
create function wrong() returns int language sql stable volatile as 'select 1';
create function wrong() returns int language sql rows 5 as 'select 1';

-- Rows and sets.
create function rich(least_balance numeric) returns setof account language sql stable as 'select * from account where balance >= $1 order by id';
select * from rich(20);
select rich(20);
select (rich(30)).*;
select r.owner, n from rich(20) with ordinality r (id, owner, balance, n);
select a.id, r.id from account a, rich(a.balance + 1) r order by 1, 2;
create function split(x int, out half int, out rest int) language sql as 'select x / 2, x % 2';
select split(5), (split(7)).half;
select * from split(9);
select to_json(split(3));
create function numbered(n int) returns table (i int, label text) language sql as $$ select g, 'n' || g from generate_series(1, n) g $$;
select * from numbered(2);
select numbered(2), id from account where id = 1;
create function evens(n int) returns setof int language sql as 'select 2 * g from generate_series(1, n) g';
select * from evens(2);
select e from evens(2) e;
select evens(id), id from account where id < 3 order by 2, 1;
create function anything() returns setof record language sql as $$ select 1, 'a'::text union all select 2, 'b' $$;
select * from anything() as t (n int, s text);
select * from anything();
select anything();
select * from split(1) as t (a int, b int);
select * from evens(1) as t (a int);
create function swap(p pair) returns pair language sql as 'select -p.a, upper(($1).b)';
select swap((1, 'x')), (swap(row(2, 'y'))).b, swap(null);
create function nothing() returns pair language sql as $$ select 1, 'a' where false $$;
select nothing(), nothing() is null;
select * from nothing();
create function owner_of(a account) returns text language sql as 'select a.owner';
select owner_of(account), owner_of(account.*) from account order by id;
create function checked(x int) returns positive language sql as 'select x';
select checked(1);
select checked(0);

-- Polymorphic and variadic parameters.
create function first_of(anyarray) returns anyelement language sql as 'select $1[1]';
select first_of(array[3, 4]), first_of(array['a']), pg_typeof(first_of(array[1.5]));
select first_of('{1}');
create function larger(a anycompatible, b anycompatible) returns anycompatible language plpgsql as $$
declare result alias for $0; begin result := greatest(a, b); return result; end $$;
select larger(1, 2.5), larger('a', 'b'), larger(2, 1);
create function total(variadic xs numeric[]) returns numeric language sql as 'select sum(x) from unnest(xs) x';
select total(1), total(1, 2.5), total(variadic array[1, 2]);
select total();
create function either(a int, b int default 0) returns int language sql as 'select 2';
create function either(a int) returns int language sql as 'select 1';
select either(1);
select either(1, 1), either(b => 1, a => 1);

-- A user's function beside a built-in one. A view keeps the one that it was made with.
create view lowered as select lower('A'::varchar) as v;
create function lower(varchar) returns text language sql as $$ select 'own' $$;
select lower('A'::varchar), lower('A'::text), pg_catalog.lower('A'::varchar), (select v from lowered);
drop function lower(varchar);

-- PL/pgSQL.
create function factorial_of(n int) returns numeric language plpgsql immutable strict as $$
begin if n <= 1 then return 1; end if; return n * factorial_of(n - 1); end $$;
select factorial_of(20), factorial_of(null);
create function forever(n int) returns int language plpgsql as $$ begin return forever(n + 1); end $$;
select forever(1);
create function silent() returns int language plpgsql as $$ begin null; end $$;
select silent();
create function both_ways(inout a int, b int, out c text) language plpgsql as $$ begin a := a + $2; c := 'c' || a; return; end $$;
select * from both_ways(1, 2);
create function listing(n int) returns table (i int, label text) language plpgsql as $$
begin
  for k in 1..n loop i := k; label := 'k' || k; return next; end loop;
  return query select id, owner from account where id = n;
  if found then return query execute 'select $1, ''x''::text' using -1; end if;
end $$;
select * from listing(2);
select * from listing(0);
create function accounts() returns setof account language plpgsql as $$
declare a account; begin for a in select * from account order by id loop a.balance := a.balance * 2.005; return next a; end loop; end $$;
select * from accounts();
create function misfit() returns setof pair language plpgsql as $$ begin return query select 1, 2; end $$;
select * from misfit();
create function a_record() returns record language plpgsql as $$ declare r record; begin select 1 as x, 'y'::text as y into r; return r; end $$;
select a_record(), to_json(a_record());
select * from a_record() as t (p int, q text);
select * from a_record() as t (p int);
create function wrong() returns int language plpgsql as $$ begin return; end $$;
create function wrong() returns void language plpgsql as $$ begin return 1; end $$;
create function wrong() returns int language plpgsql as $$ begin return next 1; end $$;
create function wrong() returns setof int language plpgsql as $$ begin return 1; end $$;
create function wrong(out a int) language plpgsql as $$ begin return 1; end $$;
create function wrong(a int) returns trigger language plpgsql as $$ begin end $$;
set check_function_bodies = off;
create function unchecked() returns int language sql as 'select n from later';
reset check_function_bodies;
select unchecked();
create table later as select 7 as n;
select unchecked();

-- Variables take the collation of the arguments.
create function precedes(a text, b text) returns boolean language plpgsql as $$ declare c text := b; begin return $1 < c; end $$;
select precedes('a', 'B'), precedes('a' collate "en-x-icu", 'B');

-- Writes, errors and volatility.
create function note(t text) returns int language sql as 'insert into journal (entry) values (t) returning id';
select note(owner) > 0 from account order by id;
select note('once') > 0 from account limit 1;
select note('unseen') > 0, (select count(*) from journal);
create function entries() returns bigint language plpgsql volatile as $$ begin return (select count(*) from journal); end $$;
create function entries_before() returns bigint language plpgsql stable as $$ begin return (select count(*) from journal); end $$;
select note('x') > 0, entries(), entries_before() from generate_series(1, 2);
create function not_stable() returns void language plpgsql stable as $$ begin delete from journal; end $$;
select not_stable();
create function guarded(k int) returns text language plpgsql as $$
begin perform note('tried'); insert into account values (k, 'new', 0); return 'added';
exception when unique_violation then return 'exists'; end $$;
select guarded(1), guarded(4), guarded(4);
select entry from journal order by id;
select note('lost'), 1 / (id - 2) from account order by id;
select count(*) from journal;
begin read only;
select note('refused');
rollback;
create function make_table() returns bigint language plpgsql as $$
begin create temp table scratch on commit drop as select * from account; return (select count(*) from scratch); end $$;
select make_table();
select make_table();
create function drop_account() returns int language plpgsql as $$ begin truncate account; return 1; end $$;
select drop_account() from account;
create function opened() returns refcursor language plpgsql as $$
declare c refcursor := 'of_accounts'; begin open c for select id from account order by id; return c; end $$;
begin;
select opened();
fetch 2 from of_accounts;
commit;

-- Settings and rights.
create function zone() returns text language sql set timezone = 'Asia/Tokyo' as $$ select current_setting('timezone') $$;
select zone(), current_setting('timezone');
create role routine_user;
create function peek() returns text language sql security definer as 'select count(*) || current_user from account';
create function peek_invoker() returns bigint language sql as 'select count(*) from account';
create function escape() returns void language plpgsql security definer as $$ begin reset role; end $$;
revoke execute on function add(int, int) from public;
set role routine_user;
select peek() = '4' || session_user, current_user;
select peek_invoker();
select escape();
select current_user;
select add(1, 2);
drop function peek();
reset role;
grant execute on function add(a int, b int) to routine_user;
select has_function_privilege('routine_user', 'add(int, int)', 'execute');
drop role routine_user;
drop owned by routine_user;
drop role routine_user;

-- Definitions that call functions.
create function next_code() returns text language plpgsql as $$ begin return 'c' || nextval('ticket'); end $$;
create function folded(t text) returns text language sql immutable strict as 'select lower(t)';
create table coded (code text default next_code(), name text check (folded(name) <> 'bad'), key text generated always as (folded(name)) stored);
create unique index coded_name on coded (folded(name));
insert into coded (name) values ('A'), ('B') returning *;
insert into coded (name) values ('BAD');
insert into coded (name) values ('a');
select name from coded where folded(name) = folded('b');
create index on coded (balance_of(length(name)));
create view rich_view as select id, add(id) as more from rich(20);
alter function rich(numeric) rename to wealthy;
alter function folded(text) rename to folding;
select * from rich_view;
select indexdef from pg_indexes where indexname = 'coded_name';
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'coded'::regclass order by adnum;
drop function wealthy;
drop function next_code();
drop function folding(text) cascade;
insert into coded (name) values ('BAD') returning *;
drop type pair;
create function standard(x int) returns bigint return (select count(*) from later where n > x);
create function atomic_body(x int) returns int language sql begin atomic select 1; select case when x > 0 then add(x) else 0 end; end;
alter table later rename to sooner;
select standard(1), standard(9), atomic_body(1);
drop table sooner;
drop table sooner cascade;
select standard(1);
drop function add(int, int);
drop function add;
drop function if exists missing(int), add(text, text);
drop function missing(int);
begin;
create function undone() returns int return 1;
select undone();
rollback;
select undone();
create function pg_temp.mine() returns int return 5;
select pg_temp.mine();
select mine();

-- Procedures.
create procedure deposit(k int, amount numeric, inout new_balance numeric default null) language plpgsql as $$
begin update account set balance = balance + amount where id = k returning balance into new_balance; end $$;
call deposit(1, 5);
-- params: 2 | 1.5
call deposit($1, $2);
call deposit(amount => 1, k => 1);
select deposit(1, 5);
call twice(1);
call missing(1);
create procedure halves(x int, out half int, out rest int) language sql as 'select x / 2, x % 2';
call halves(5, null, null);
call halves(5);
do $$ declare h int; r int; begin call halves(7, h, r); perform note(h || '/' || r); end $$;
do $$ begin call halves(7, 1, 2); end $$;
create procedure batches() language plpgsql as $$
begin for i in 1..3 loop perform note('batch' || i); if i = 2 then rollback; else commit; end if; end loop; end $$;
call batches();
do $$ begin call batches(); end $$;
begin;
call batches();
rollback;
create function commits() returns void language plpgsql as $$ begin commit; end $$;
select commits();
select entry from journal where entry ~ 'batch|/' order by id;
drop function batches();
drop procedure batches, halves(int);

-- Aggregates.
create aggregate product(numeric) (sfunc = numeric_mul, stype = numeric, initcond = '1');
select product(id), product(id) filter (where id > 2), product(distinct id / 3 + 1) from account;
select product(id) from account where false;
select id, product(id) over (order by id) from account order by id;
create function keep_first(anyelement, anyelement) returns anyelement language sql immutable strict as 'select $1';
create aggregate first(anyelement) (sfunc = keep_first, stype = anyelement);
select id % 2, first(nullif(owner, 'ann') order by id), first(id order by id desc) from account group by 1 order by 1;
create function shout(text) returns text return upper($1);
create aggregate joined(text) (sfunc = textcat, stype = text, initcond = '', finalfunc = shout);
select joined(owner order by id) from account;
create function larger_uuid(uuid, uuid) returns uuid language sql strict as 'select greatest($1, $2)';
create aggregate max(uuid) (sfunc = larger_uuid, stype = uuid);
select max(md5(owner)::uuid), max(id) from account;
select 1 from account where product(id) > 0;
drop function shout(text);
drop function joined(text);
drop aggregate joined(text);

-- The catalog.
comment on function split(int) is 'halves';
alter function split(int) immutable cost 5 set search_path = public, "My Schema";
select proname, prokind, provolatile, proisstrict, proretset, prosecdef, pronargs, pronargdefaults, prorettype::regtype, proargtypes::text,
  proargmodes, proargnames, provariadic, procost, prorows, proconfig, obj_description(oid, 'pg_proc'), pg_get_function_arguments(oid),
  pg_get_function_identity_arguments(oid), pg_get_function_result(oid), oid::regprocedure, oid::regproc
from pg_proc where proname in ('add', 'split', 'numbered', 'total', 'deposit', 'product', 'zone', 'peek', 'both_ways') order by proname;
select pg_get_functiondef(name::regproc) from unnest(array['split', 'deposit', 'listing', 'zone', 'factorial_of']) name;
select routine_name, routine_type, data_type, external_language, security_type from information_schema.routines
where routine_schema = 'public' and routine_name in ('peek', 'deposit', 'split') order by 1;
create schema tools;
alter function twice set schema tools;
select tools.twice(2), 'tools.twice(bigint)'::regprocedure;
drop schema tools;
drop schema tools cascade;

-- Several functions side by side.
create function pairs(n int, out i int, out square int) returns setof record language sql as 'select i, i * i from generate_series(1, n) i';
create function loose() returns setof record language sql as $$ values (1, 'a'), (2, 'b') $$;
create function seven() returns int language plpgsql as 'begin return 7; end';
select * from rows from (pairs(3), loose() as (k int, v text), seven(), generate_series(1, 2)) with ordinality;
select * from rows from (loose() as (k int, v text)) t;
create view side_by_side as select * from rows from (pairs(2), seven());
select * from side_by_side;
-- An argument that the body does not reach is not computed.
create sequence reached;
create function either(boolean, bigint, bigint) returns bigint language sql as 'select case when $1 then $2 else $3 end';
select either(i = 1, nextval('reached'), 0) from generate_series(0, 2) i;
select last_value from reached;
create function rounded(a int = 1.6) returns int language sql as 'select a';
select rounded();
create function widest(r anycompatiblerange, x anycompatible) returns anycompatiblearray language sql as 'select array[lower(r), x]';
select widest(numrange(1.5, 3), 4);
select widest(int4range(1, 3), 4.5);
create table noted (n int);
create procedure note(n int) language sql as 'insert into noted values (n)';
create procedure note_twice(n int) language sql as 'call note(n); call note(n + 1)';
call note_twice(5);
select * from noted order by 1;
create function noted_above(least_n int default 5) returns bigint return (select count(*) + seven() from noted where n > least_n);
select routine_name, table_name, column_name from information_schema.routine_column_usage where routine_name = 'noted_above';
select routine_name, table_name from information_schema.routine_table_usage where routine_name = 'noted_above';
select count(*) from information_schema.view_routine_usage where table_name = 'side_by_side';
select parameter_default from information_schema.parameters where parameter_name = 'least_n';
-- SSPACE is kept, a list after a function's name is skipped, and BASETYPE may be the string 'any'.
create aggregate sized_sum(int) (sfunc = int4pl(int, int), stype = int, sspace = 64);
create aggregate old_count (sfunc = int8inc, basetype = 'ANY', stype = int8, initcond = '0');
select sized_sum(n), old_count(*), (select aggtransspace from pg_aggregate where aggfnoid = 'sized_sum'::regproc) from generate_series(1, 4) n;
