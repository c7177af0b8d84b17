-- Generated columns that call functions which cannot be inlined.
create function shout(t text) returns text immutable language plpgsql as 'begin if t = ''bad'' then raise ''no''; end if; return upper(t); end';
create function doubled(n int) returns int immutable language sql as 'select sum(n)::int from generate_series(1, 2)';
create table topic (name text primary key);
insert into topic values ('a'), ('b');
create table post (id int primary key, title text, loud text generated always as (shout(title)) stored unique check (loud <> 'NO'),
  topic text references topic on update cascade on delete set null, loud_topic text generated always as (shout(topic)) stored);
insert into post (id, title, topic) values (1, 'one', 'a') returning *;
insert into post (id, title, topic) select n, 'post ' || n, 'b' from generate_series(2, 3000) n;
insert into post (id, title) values (0, 'bad');
insert into post (id, title) values (0, 'no');
insert into post (id, title) values (0, 'One');
insert into post (id, title) values (0, 'One') on conflict (loud) do update set title = excluded.loud || 'x' returning *;
insert into post (id, title) values (2, 'two') on conflict (id) do update set title = excluded.title returning *;
update post set title = 'three' where id = 3 returning loud;
update post set title = title || '!' where id > 3;
merge into post using (values (4, 'four'), (-4, 'minus')) s (id, title) on post.id = s.id
  when matched then update set title = s.title when not matched then insert (id, title) values (s.id, s.title);
update topic set name = 'c' where name = 'a';
delete from topic where name = 'b';
select * from post where id < 6 order by id;
select id from post where loud = 'POST 7!';
-- Schema changes.
alter table post add twice int generated always as (doubled(id)) stored;
create index on post (twice);
create index on post (lower(loud));
alter table post alter topic drop default, add extra float default random();
create table copied (like post including generated);
insert into copied (id, title) values (9, 'nine') returning loud, twice;
analyze post;
delete from post where id > 2000;
select count(*), count(*) filter (where loud = upper(title) and twice = 2 * id) from post;
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'copied'::regclass order by adnum;
drop function shout;
drop function doubled cascade;
select * from copied;
-- Partitions, views and triggers.
create table parted (id int, title text, loud text generated always as (shout(title)) stored) partition by range (id);
create table low partition of parted for values from (0) to (10);
create table high partition of parted default;
create view shown as select * from parted;
create function retitle() returns trigger language plpgsql as 'begin new.title := new.title || ''?''; return new; end';
create trigger retitle before insert on high for each row execute function retitle();
insert into shown (id, title) values (1, 'a'), (2, 'b');
update parted set id = 11 where id = 1 returning *;
alter table parted detach partition low;
select * from low;
create function now_text(t text) returns text stable language plpgsql as 'begin return t; end';
create table changing (t text, u text generated always as (now_text(t)) stored);
