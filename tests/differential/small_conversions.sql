-- Casts written as calls, comparisons across types, stored forms of rows, and names and modifiers of results.

create domain number as int check (value > 0);
create domain word as text;
create domain short as varchar(4);
create type mood as enum ('sad', 'glad');
create table d (i number, t word, v short, w varchar(3));
insert into d values (1, '1', '1', '1');
select text(i), text(t), text(v), text(w), int4(i), int4(t), int8(i), name(t), bpchar(t) from d;
select word(i), number(t), number(2), short('abcdef'), mood('sad'), text(mood('glad')) from d;
select number(0);
select number(1.5);
create view called as select text(t) as a, word(i) as b, mood('sad') as c from d;
alter domain word rename to term;
select * from called;
select pg_sleep(0)::text, pg_sleep(0)::varchar(2), text(pg_sleep(0)), ''::text::void;
select 'a'::information_schema.sql_identifier;

-- A date may lie beyond all timestamps.
create table moments (d date, t timestamp, z timestamptz);
insert into moments values ('5874897-01-01', '2000-01-01', '2000-01-01'), ('2000-01-01', '2000-01-01', null), (null, null, null), ('infinity', 'infinity', 'infinity');
select d is distinct from t, z is not distinct from d, t is distinct from z, (d, 1) is distinct from (t, 1) from moments order by d;
select date '5874897-01-01' is distinct from timestamp '2000-01-01';

-- The shorter oidvector comes first, also in an array that has an index.
create domain vector as oidvector;
create table vectors (a oidvector[] primary key, b vector unique);
insert into vectors values (array['1 2 3'::oidvector], '1 2 3'), (array['5'::oidvector], '5'), (array['2 2'::oidvector], '2 2');
select a from vectors where a > array['5'::oidvector] order by a;
select a from vectors where a <= array['2 2'::oidvector] order by a desc;
select b from vectors where b > '5' order by b;
select min(a), max(a) from vectors;
select v.a, w.a from vectors v join vectors w on w.a > v.a order by 1, 2;
select x from (select row(b) x from vectors) s order by x;

-- Rows by their stored forms.
select a *= b, a *<> b, a = b from (select 1.0) a, (select 1.00) b;
select a *= b, a *< b, a *<= b, a *> b, a *>= b from (values (1, 'a'), (-1, 'a'), (1, 'B'), (null, 'a'), (1, null)) a, (values (1, 'a')) b order by a;
select a *= b, a *< b from (select 0::float8, date '2000-01-01') a, (select '-0'::float8, date '1999-01-01') b;
select a *= b from (select interval '1 day', 'a'::char(2)) a, (select interval '24 hours', 'a'::char(2)) b;
select d *= d, d *< d, moments *= moments from d, moments where moments.t is null;
select a *= b from (select 1) a, (select 1::int8) b;
select a *= b from (select 1) a, (select 1, 2) b;
select a *< b from (select 1.0) a, (select 1.00) b;

-- Repeated columns of an index.
create table repeated (v text, v1 text);
create index thrice on repeated (v, v, v1) include (v);
select attname from pg_attribute where attrelid = 'thrice'::regclass order by attnum;

-- A UNION ALL in FROM has the modifiers of its only branch with rows.
create table codes (id int, c char(3));
insert into codes values (1, 'a');
create table one_branch as select id, k from (select id, c k from codes union all select 9, null) x where k = 'a ';
create table two_branches as select id, k from (select id, c k from codes union all select 9, null) x where id > 0;
create table empty_branch as select * from (select c from codes union all select null where false) x;
create table whole_union as select c from codes union all select null where false;
select attrelid::regclass::text, attname, atttypmod from pg_attribute where attrelid::regclass::text ~ 'branch|union' and attnum > 0 order by 1, 2;

do $$ begin discard all; end $$;

-- A field or an element of a domain is written like a value of the base type.
create domain relation as regclass;
select row('pg_class'::relation, '1 2'::vector), array['pg_class'::relation], to_json(row('pg_class'::relation));

-- A call with the name of a field selects it, also where a type has that name.
create type tool as (name text, date date);
select name(t), date(t) from (select row('saw', '2024-01-02')::tool) v (t);
select to_regcollation('nowhere."C"'), to_regcollation('pg_catalog."C"');
do $$ begin raise exception 'read as %', '-'::text::regoper::oid; exception when ambiguous_function then null; end $$;
