-- Operators of users.
create type mood as enum ('sad', 'ok', 'glad');
create table t (id int primary key, m mood, n numeric, s text, tags int[]);
insert into t values (1, 'sad', 1.5, 'a', '{1,2}'), (2, 'ok', 2, 'B', '{}'), (3, 'glad', 3.25, 'c', '{3,null}'), (4, null, null, null, null);
create function near(int, numeric) returns boolean language sql immutable strict as 'select abs($1 - $2) < 0.3';
create function same_parity(a int, b int) returns boolean language plpgsql immutable as $$ begin return a % 2 = b % 2; end $$;
create function twice(int) returns int language sql immutable return $1 * 2;
create function either(anyelement, anyelement) returns anyelement language sql immutable as 'select coalesce($1, $2)';

-- Binary, prefix, polymorphic, and made of built-in functions.
create operator ~= (leftarg = int, rightarg = numeric, function = near, restrict = eqsel, join = eqjoinsel);
create operator === (leftarg = int, rightarg = int, procedure = same_parity, commutator = ===, negator = !==);
create operator !! (rightarg = int, function = twice);
create operator ?? (leftarg = anyelement, rightarg = anyelement, function = either);
create operator <+> (leftarg = int, rightarg = int, function = int4pl);
select id, id ~= n, id === 3, !! id, s ?? 'none', m ?? 'ok', id <+> 1 from t order by id;
select 1 operator(public.===) 3, operator(public.!!) 4, 2 === '4', 2::smallint === 3::smallint;
-- params: 3
select id from t where id === $1 order by id;
select 1 !== 2;
select 1 === 'a'::text;

select 'a' ?? 'b';
select oprname, oprkind, oprleft::regtype, oprright::regtype, oprresult::regtype, oprcom::regoperator, oprnegate::regoperator, oprcode, oprrest, oprjoin from pg_operator where oprnamespace = 'public'::regnamespace order by oprname collate "C";
select '===(int,int)'::regoperator, '??'::regoper, 'public.!!(none,int)'::regoperator;

-- ANY and ALL.
select id, id === any (array[2, 4]), id === all ('{1,3}'), id === any (tags), id === all (tags) from t order by id;
select id, id === any (select 2 union select null), id === all (select x.id from t x where x.id > t.id + 1) from t order by id;
select 1 <+> any (array[1]);

-- Wrong definitions.
create operator === (leftarg = int, rightarg = int, function = same_parity);
create operator #%# (leftarg = int, function = twice);
create operator #%# (function = twice);
create operator #%# (rightarg = int);
create operator #%# (rightarg = text, function = twice);
create operator #%# (rightarg = setof int, function = twice);
create operator #%# (rightarg = int, function = twice, commutator = #%#);
create operator #%# (leftarg = int, rightarg = int, function = int4pl, hashes);
create operator #%# (leftarg = int, rightarg = int, function = int4eq, restrict = nothing);
alter operator === (int, int) set (restrict = scalarltsel, join = none);
alter operator === (int, int) set (leftarg = int);
alter operator #%# (int, int) owner to current_user;
comment on operator === (int, int) is 'parity';
select obj_description('===(int,int)'::regoperator, 'pg_operator'), oprrest, oprjoin from pg_operator where oprname = '===';

-- A view from before an operator keeps its meaning.
create view before_it as select id, m = 'ok' as is_ok from t;
create materialized view stored_before as select id, m = 'ok' as is_ok from t;
create index on t (m);
create function body_before(a mood, b mood) returns boolean language sql security definer return a = b;
create function mood_eq(a mood, b mood) returns boolean language sql immutable strict as $$ select (a::text = 'sad') = (b::text = 'sad') $$;
create operator = (leftarg = mood, rightarg = mood, function = mood_eq);
refresh materialized view stored_before;
select body_before('ok', 'glad');
select * from before_it join stored_before using (id) order by id;

-- Constructs that look an operator up by its name.
select id from t where m = 'ok' order by id;
select id from t where m operator(pg_catalog.=) 'ok' order by id;
select id, m in ('ok', 'ok'), m not in ('ok', 'ok'), nullif(m, 'ok'), m is distinct from 'ok', case m when 'ok' then 1 else 0 end from t order by id;
select id, m in (select 'glad'::mood), m not in (select 'glad'::mood) from t order by id;
select a.id, b.id from t a join t b using (m) order by 1, 2;
select a.id, b.id from t a join t b on a.m = b.m order by 1, 2;
select m, count(*) from t group by m order by m;
select (m, 1) = ('ok'::mood, 1) from t;
create function mood_like(mood, text) returns boolean language sql immutable as 'select $1::text like $2';
create operator ~~ (leftarg = mood, rightarg = text, function = mood_like);
create function always(mood, mood) returns boolean language sql immutable as 'select true';
create operator >= (leftarg = mood, rightarg = mood, function = always);
select id, m like 'g%', m between 'glad' and 'ok', m not between 'ok' and 'glad' from t order by id;

-- The search path.
create schema other;
create function other.minus(int, int) returns int language sql immutable as 'select $1 operator(pg_catalog.-) $2';
create operator other.+ (leftarg = int, rightarg = int, function = other.minus);
select 5 + 2, 5 operator(other.+) 2;
set search_path = other, public;
select 5 + 2;
set search_path = other, pg_catalog, public;
select 5 + 2;
create view public.uses_plus as select id + 1 as less from t;
reset search_path;
select * from uses_plus order by 1;
select pg_get_viewdef('uses_plus');

-- Stored definitions and their dependencies.
create view uses_them as select id, id ~= n as near, id === 1 as odd from t where id === 1 or m = 'ok';
create table checked (a int default !! 2 check (a === 0), b int generated always as (!! a) stored);
create index checked_twice on checked ((a <+> 1));
create index checked_prefix on checked ((!! a));
insert into checked default values;
insert into checked values (1);
select * from checked where a <+> 1 = 5;
select pg_get_viewdef('uses_them'), pg_get_indexdef('checked_twice'::regclass), pg_get_indexdef('checked_prefix'::regclass);
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'checked'::regclass;
set search_path = '';
select * from public.uses_them order by id;
select pg_get_viewdef('public.uses_them');
reset search_path;
drop operator === (int, int);
drop function near;
drop operator <+> (int, int) cascade;
drop function same_parity cascade;
select oprname, oprnegate from pg_operator where oprname in ('===', '!==');
drop schema other;
drop schema other cascade;
alter operator ?? (anyelement, anyelement) set schema pg_temp_none;
drop operator if exists ?? (anyelement, anyelement), ?? (int, int);
drop operator + (int, int);
drop operator ?? (int);

-- Transactions.
begin;
create operator <+> (leftarg = int, rightarg = int, function = int4mi);
select 3 <+> 1;
rollback;
select 3 <+> 1;
-- session: b
select 3 <+> 1;
-- session: a
create operator <+> (leftarg = int, rightarg = int, function = int4mul);
-- session: b
select 3 <+> 1;
