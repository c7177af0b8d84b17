-- Domains through polymorphic calls, modifiers of rows, `VALUES … ORDER BY`, `t.function`, and renamed labels in prepared statements.
create domain positive as int check (value > 0);
create table t (id int primary key, p positive);
insert into t values (1, 5), (2, 6);
select pg_typeof(lag(p, 1, '7') over w)::text, lead(p, 1, '7') over w, pg_typeof(lag(p, 1, null) over w)::text, pg_typeof(lag(p, 1, 7) over w)::text from t window w as (order by id);
select lag(p, 1, '-1') over (order by id) from t;
select pg_typeof(array_append(array[p], '3'))::text, pg_typeof(array_prepend(null, array[p]))::text, array_position(array[p], '5') from t order by id;

create extension hstore;
select (r #= 'f1=>1.239')::text, populate_record(r, 'f1=>1.239')::text, jsonb_populate_record(r, '{"f1": 1.239}')::text from (select row(1::numeric(5, 2)) as r) s;
with w (r) as (values (row(1::numeric(5, 2))) union all select row(2::numeric(5, 1))) select (r #= 'f1=>1.239')::text from w;
select (coalesce(null, row('a'::varchar(2))) #= 'f1=>abc')::text;

values (1, 'b'), (2, 'a'), (3, 'c') order by -column1;
values (1, 'b'), (2, 'a'), (3, 'c') order by column1 % 2, "*VALUES*".column2 desc limit 2;
values (1), (2), (3) order by (select column1 / 2) desc fetch first 1 row with ties;
select array(values (1), (2) order by -column1), (values (id), (0) order by column1 - id limit 1) from t order by id;
values (1) order by missing;
create view ordered as values (1), (2) order by -column1;
select * from ordered;

create function doubled(t) returns int language sql as $$ select $1.id * 2 $$;
select t.doubled, public.t.doubled, t.row_to_json, t.to_jsonb from t where t.doubled > 2;
select x.doubled from t x order by x.doubled desc;
select t.count from t;
select t.name from t;
select t.text from t;
select t.max from t;
select t.length from t;
select s.doubled from (select 'a'::text) s;
create view notation as select x.doubled, x.to_jsonb from t x;
alter table t add doubled text;
select doubled, to_jsonb from notation order by 1;

create type state as enum ('new', 'old');
create table item (s state);
insert into item values ('new'), ('old'), ('old');
prepare fresh as select count(*) from item where s = 'new' or s = any ('{new}'::state[]);
execute fresh;
alter type state rename value 'new' to 'young';
execute fresh;
alter type state rename value 'old' to 'new';
execute fresh;

select jsonb_path_query(to_jsonb(x), '$.datetime()'), jsonb_path_query(to_jsonb(x), '$.datetime().type()') from unnest('{03:04:05.25,03:04:05.5+01,2020-01-02 03:04:05.123456,2020-01-02T03:04:05.1-02:30}'::text[]) x;
select '["2020-01-02T03:04:05.5"]'::jsonb @? '$[*] ? (@.datetime() > "2020-01-02T03:04:05".datetime())';
select jsonb_path_query('"03:04:05.1234567"', '$.datetime()');
