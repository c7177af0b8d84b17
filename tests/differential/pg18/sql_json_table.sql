-- JSON_TABLE.
create table orders (id int primary key, j jsonb);
insert into orders values (1, '{"who": "ann", "lines": [{"n": 1, "tags": ["a", "b"]}, {"n": "x"}], "notes": ["late"]}'), (2, '{"who": "bob"}'), (3, null);
select id, t.* from orders, json_table(j, '$' columns (nested path '$.lines[*]' as lines columns (line for ordinality, n int default -1 on error, nested '$.tags[*]' columns (tag text path '$')),
  who text, has_notes int exists path '$.notes', nested '$.notes[*]' columns (note jsonb path '$'))) t order by id, line, tag;
select id, t.* from orders left join lateral json_table(j, '$.lines[*] ? (@.n == $n)' passing id as n columns (tags text[], first text path '$.tags[$n]', whole text format json path '$')) t on true order by id;
select * from json_table('[1, "two", [3]]', '$[*]' columns (plain text path '$', quoted text path '$' keep quotes, wrapped json path '$' with wrapper, short char(2) path '$')) as t (a, b);
select * from json_table('{}', 'strict $.a' columns (a int));
select * from json_table('{}', 'strict $.a' columns (a int) error on error);
select * from json_table('{}', '$' columns (a int error on empty));
select * from json_table('{"a": [1, 2]}', '$' columns (a int path '$.a[*]' error on error));
select * from json_table('{}', '$' columns (a int) null on error);
select * from json_table('{}', '$' columns (a int true on empty));
select * from json_table('{}', '$' as a columns (a int));
select * from json_table('{}', '$' columns (a for ordinality, b for ordinality));
select * from json_table('{}', '$' || '.a' columns (a int));
select * from json_table('{}', '$' columns (a int)) t (b, c);
select * from json_table(sum(1)::text, '$' columns (a int));
create domain needed as text not null;
select * from json_table('[{"a": ["x"]}, {}]', '$[*]' columns (nested '$.a[*]' columns (a needed path '$')));
create sequence counter;
select * from json_table('[1, 2]', '$[*]' passing nextval('counter') * 0 + 5 as n columns (a int path '$n', b int path '$ + $n'));
create view lines as select o.id, t.* from orders o, json_table(o.j, '$.lines[*]' columns (n int default 0 on error, "it's" text path '$.tags[0]', nested '$.tags[*]' columns (tag needed path '$'))) t;
alter table orders rename j to body;
select * from lines order by id, n, tag;
drop domain needed;
