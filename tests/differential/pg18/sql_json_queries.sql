-- JSON_EXISTS, JSON_QUERY and JSON_VALUE.
create table doc (id int primary key, j jsonb);
insert into doc values (1, '{"a": 1, "s": "text", "l": [1, 2], "o": {"x": 1, "y": "b"}, "t": true, "n": null, "d": "2024-02-29"}'), (2, '[]'), (3, null);
select id, json_exists(j, '$.a'), json_exists(j, 'strict $.z'), json_exists(j, 'strict $.z' true on error), json_exists(j, 'strict $.z' unknown on error) from doc order by id;
select json_exists(j, 'strict $.z' error on error) from doc where id = 1;
select json_exists(j, '$.l[*] ? (@ > $low && $word == "w")' passing 1 as low, 'w' as word) from doc order by id;
select json_exists(j, '$missing') from doc;
select json_exists('{', '$');
select json_exists(1, '$');
select json_exists('1', 1);
select json_exists('1', '$' null on error);
select json_value(j, '$.a'), json_value(j, '$.s'), json_value(j, '$.t'), json_value(j, '$.n'), json_value(j, '$.l'), json_value(j, '$.s' returning jsonb),
  json_value(j, '$.a' returning numeric(4, 2)), json_value(j, '$.s' returning char(2)), json_value(j, '$.d' returning date) from doc order by id;
select json_value(j, '$.s' returning int default -1 on empty default 2 * 3 on error) from doc order by id;
select json_value(j, '$.l' error on error) from doc where id = 1;
select json_value(j, '$.l[*]' error on error) from doc where id = 1;
select json_value(j, '$.s' returning int error on error) from doc where id = 1;
select json_value(j, '$.z' error on empty) from doc where id = 1;
select json_value(j, '$.z' error on error) from doc where id = 1;
select json_value(j, '$.a' default id on error) from doc;
select json_value(j, '$.a' default id + 1 on error) from doc;
select json_value(j, '$.a' default sum(1) on error) from doc;
select json_value(j, '$.a' default generate_series(1, 2) on error) from doc;
select json_value(j, '$.a' returning date default 1 on error) from doc;
select json_value(j, '$.a' empty on error) from doc;
select json_value(j, '$.a' returning text format json) from doc;
select json_value('1', '$when' passing timestamp '2024-01-02 03:04:05' as when), json_value('1', '$x.k' passing '{"k": 2}' format json as x), json_value('1', '$x' passing null as x);
select json_query(j, '$.l'), json_query(j, '$.l[*]'), json_query(j, '$.l[*]' with wrapper), json_query(j, '$.a' with conditional array wrapper), json_query(j, '$.s' returning text),
  json_query(j, '$.s' returning text omit quotes), json_query(j, '$.s' omit quotes), json_query(j, '$.n'), json_query(j, '$.z' empty object on empty) from doc order by id;
create type pair as (x int, y text);
select json_query(j, '$.l' returning int[]), json_query(j, '$.o' returning pair), json_query(j, '$.a' returning int[] empty on error), json_query(j, '$.l' returning json) from doc where id = 1;
select json_query(j, '$.l[*]' error on error) from doc where id = 1;
select json_query(j, '$' with wrapper omit quotes) from doc;
select json_query(j, '$.z' returning int empty array on empty) from doc where id = 1;
create domain positive as int not null check (value > 0);
select json_value('5', '$' returning positive), json_value('-5', '$' returning positive default 7 on error);
select json_value('-5', '$' returning positive);
select json_value('-5', '$' returning positive error on error);
select json_value('-5', '$' returning positive default -7 on error);
-- Each operand runs once, and a default only when it is needed.
create sequence counter;
select json_value(to_jsonb(nextval('counter')), '$ ? (@ > $n)' passing nextval('counter') - 9 as n returning int default nextval('counter') on empty default nextval('counter') on error), currval('counter');
select json_value('1', '$.z' returning int default nextval('counter') on empty default nextval('counter') on error), currval('counter');
select json_value(j, '$.a' default 'none' on empty), count(*) from doc group by json_value(j, '$.a' default 'none' on empty) order by 1;
select * from json_value('{"a": 1}', '$.a' returning int);
-- Stored definitions.
create index on doc (json_value(j, '$.a' returning int));
select id from doc where json_value(j, '$.a' returning int) = 1;
select pg_get_indexdef(indexrelid) from pg_index where indrelid = 'doc'::regclass and not indisprimary;
create index on doc (json_value(j, '$.d.date()'));
create index on doc (json_exists(j, '$.d.datetime() < $x' passing date '2024-01-01' as x));
create index on doc (json_exists(j, '$.d.datetime("YYYY-MM-DD") < $x' passing date '2024-01-01' as x));
create index on doc (json_query(j, j ->> 'path'));
create view asked as select json_value(j, '$.a' passing id as "I d" returning positive default 1 on empty default 2 on error) as v, json_query(j, '$.l' with wrapper error on error) as q,
  json_exists(j, '$.s') as e from doc where id < 3;
select pg_get_viewdef('asked', true);
alter domain positive rename to above_zero;
select * from asked order by e;
drop domain above_zero;
create table derived (j jsonb check (json_exists(j, '$.a')), a int generated always as (json_value(j, '$.a' returning int)) stored);
insert into derived values ('{"a": "12"}') returning a;
insert into derived values ('{}');
-- The item methods and numbers of PostgreSQL 16 and 17.
select '0x1F + 0o17 - 0b1_01 * 1_000.0_1'::jsonpath, '$.date.date().decimal(+5, -1).time(2).time_tz().timestamp(0).timestamp_tz().string()'::jsonpath;
select '$.decimal(1, 2, 3)'::jsonpath;
select '$.time(-1)'::jsonpath;
select p, jsonb_path_query_array('[1.5, "2"]', p::jsonpath) from unnest(array['$.integer()', '$.bigint()', '$.number()', '$.decimal(3, 2)', '$.string()']) p;
select jsonb_path_query_array('[true, 0, 7, "no"]', '$.boolean()');
select jsonb_path_query('"1.5"', '$.integer()');
select jsonb_path_query('1234', '$.decimal(3)');
select jsonb_path_query('1', '$.decimal(0)', silent => true);
select jsonb_path_query('"inf"', '$.number()');
select jsonb_path_query('null', '$.string()');
set time zone 'Asia/Tokyo';
select p, jsonb_path_query_tz('"2024-03-01T22:30:00.126Z"', p::jsonpath) from unnest(array['$.date()', '$.time(2)', '$.time_tz()', '$.timestamp(1)', '$.timestamp_tz().string()']) p;
select jsonb_path_query_tz('"2024-03-01"', '$.timestamp_tz()'), json_value('"2024-03-01 10:00:00.5 EST"', '$.datetime()');
select jsonb_path_query('"2024-03-01"', '$.timestamp_tz()');
select jsonb_path_query('"2024-03-01"', '$.time()');
