-- Clients read from pg_rewrite which column of a table each column of a view shows.
create table author (id int primary key, gone int, name text);
alter table author drop gone;
create table book (id int primary key, author int references author, title varchar(20));
create view plain as select name, id as "1 (odd), {name}", id + 1 as next, name::varchar as converted from author;
create view joined as select b.id, a.name, b.author, b.title from book b left join author a on a.id = b.author;
create view merged as select id, title from author join book using (id);
create view nested as with c as (select title, id from book) select s.id, s.title, p.name from (select * from c) s, plain p;
create view grouped as select author, count(*) from book group by author order by max(title);
create view ranked as select distinct id, rank() over (order by title) from book limit 3;
create view united as select id from author union select id from book;
create view constants as values (1, 2);
create view of_catalog as select relname from pg_class;
create view bare as select;
create materialized view kept as select title, id from book;
select ev_class::regclass::text as view, m[1] as position, m[2] as name, m[3]::oid::regclass as origin, m[4] as number
  from pg_rewrite, regexp_matches(ev_action::text, ':resno (\d+) :resname ((?:\\.|[^ \\])+) (?::ressortgroupref \d+ )?:resorigtbl (\d+) :resorigcol (\d+) :resjunk false', 'g') m
  where m[2] <> '<>' and ev_class::regclass::text in ('plain', 'joined', 'merged', 'grouped', 'ranked', 'of_catalog', 'kept', 'bare') order by 1, 2;
select ev_class::regclass::text, substring(ev_action::text from '.*:resorigtbl (\d+) ')::oid::regclass, substring(ev_action::text from '.*:resorigcol (\d+) ')
  from pg_rewrite where ev_class::regclass::text in ('nested', 'united', 'constants') order by 1;
select bool_and(ev_action::text like '({QUERY :commandType 1 %:targetList %})') from pg_rewrite join pg_class on pg_class.oid = ev_class where relnamespace = 'public'::regnamespace;
