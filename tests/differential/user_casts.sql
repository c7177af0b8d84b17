-- Casts of users.
create type colour as enum ('red', 'green');
create table t (id int primary key, c colour, flag boolean, doc jsonb);
create function shade(colour) returns text language sql immutable as $$ select 'shade of ' || $1 $$;
insert into t values (1, 'red'::varchar);
create cast (varchar as colour) with inout as implicit;
create cast (text as jsonb) with inout as assignment;
create function truth(bigint) returns boolean language sql immutable strict as 'select $1 <> 0';
create cast (bigint as boolean) with function truth(bigint) as assignment;
insert into t values (1, 'red'::varchar, 5::bigint, '{"a": 1}'::text);
-- params: green | 0
insert into t values (2, $1::varchar, $2::bigint);
update t set doc = '[' || id || ']' where id = 2;
select * from t order by id;
select shade('green'::varchar), 7::bigint::boolean, cast(null::bigint as boolean);
select id from t where id::bigint - 1;
select not 1::bigint, shade('blue'::varchar);
select shade('red'::text);
select 1::bigint = true;
select castsource::regtype, casttarget::regtype, castfunc::regproc, castcontext, castmethod from pg_cast where oid >= 16384 order by oid;

-- By way of text, and with the modifier.
create type tf as enum ('t', 'f');
create cast (boolean as tf) with inout;
select true::tf, null::boolean::tf, (1 > 2)::tf;
create function spelled(c colour, modifier int, explicit boolean) returns numeric language plpgsql as $$ begin return length(c::text) + case when explicit then 0.5 else 0.25 end; end $$;
create cast (colour as numeric) with function spelled as assignment;
create table amounts (a numeric(4, 1));
insert into amounts select c from t;
select a, 'red'::colour::numeric from amounts order by a;
create cast (text as json) without function as implicit;
select json_typeof('[1]'::text);

-- PL/pgSQL.
create function assigned(n bigint) returns boolean language plpgsql as $$ declare b boolean; begin b := n; return b; end $$;
select assigned(17), assigned(0);

-- Wrong definitions.
create cast (varchar as colour) with inout;
create cast (int as boolean) with inout;
create cast (colour as colour) with inout;
create cast (anyelement as colour) with inout;
create cast (date as boolean) with function truth(bigint);
create cast (bigint as date) with function truth(bigint);
create cast (bigint as date) with function nothing(bigint);
create cast (text as colour) without function;
create cast (real as colour) without function;
comment on cast (bigint as boolean) is 'not zero';
select obj_description(oid, 'pg_cast') from pg_cast where castsource = 'bigint'::regtype and casttarget = 'boolean'::regtype;
comment on cast (date as boolean) is 'none';

-- Stored definitions outlive the cast, but not its function.
create view v as select id, id::bigint::boolean as is_set, shade(c::text::varchar) from t;
create table d (id int, flag boolean default 2::bigint);
drop function truth;
drop cast (bigint as boolean);
drop cast (varchar as colour);
select 1::bigint::boolean;
insert into d values (1);
select * from v, d order by v.id;
drop function truth cascade;
drop type tf;
drop type tf cascade;
drop cast (int as bigint);
drop cast if exists (bigint as boolean);
