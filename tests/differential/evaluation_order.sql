-- The order within a statement: settings, sequences, foreign key actions and triggers.
create table tenant_row(id int primary key, tenant text);
insert into tenant_row select g, (g % 3)::text from generate_series(1, 12) g;
set app.tenant = '0';

-- A setter with one row runs before the scans beside it.
select id from tenant_row where tenant = current_setting('app.tenant') and (select set_config('app.tenant', '1', true)) is not null;
select id from tenant_row, (select set_config('app.tenant', '2', true)) s where tenant = current_setting('app.tenant');
with s as (select set_config('app.tenant', '1', true)) update tenant_row set tenant = tenant from s where tenant = current_setting('app.tenant') returning id;
with s as (select set_config('app.tenant', '2', true)) delete from tenant_row using s where tenant = current_setting('app.tenant') and id > 6 returning id;

-- A setter for each row.
select current_setting('app.tenant') from (select set_config('app.tenant', g::text, true) from generate_series(1, 3) g) s;
select x, n from (select set_config('app.tenant', g::text, true) x from generate_series(1, 3) g) s, lateral (select min(id) n from tenant_row where id = current_setting('app.tenant')::int and x is not null) l;
create table written(id int, tenant text default current_setting('app.tenant'));
insert into written(id) select set_config('app.tenant', g::text, true)::int from generate_series(1, 3) g returning *, current_setting('app.tenant');
create sequence counter;
update written set id = currval('counter') where nextval('counter') > 0 returning id;
merge into written using generate_series(7, 9) g on id = g when not matched and nextval('counter') > 0 then insert values (currval('counter'));
select id from written;

-- Cursors see the settings of each fetch. WITH HOLD reads its rest at the commit.
create table unchanged as select g as id, (g % 3)::text as tenant from generate_series(1, 12) g;
create function written_count() returns bigint language sql volatile as 'select count(*) from written';
begin;
declare seen cursor for select id, current_setting('app.tenant') from unchanged where tenant = current_setting('app.tenant');
declare held cursor with hold for select written_count();
set local app.tenant = '1';
fetch 1 from seen;
set local app.tenant = '0';
fetch 2 from seen;
insert into written values (0);
commit;
delete from written;
fetch all from held;
close held;

-- The trigger of one row can move the children of later rows.
create table shelf(id int primary key);
create table book(id int primary key, shelf int references shelf on delete cascade);
insert into shelf values (1), (2), (3);
insert into book values (1, 1), (2, 2);
create function move_books() returns trigger language plpgsql as $$ begin update book set shelf = 3; return null; end $$;
create trigger move_books after delete on shelf for each row execute function move_books();
delete from shelf where id < 3;
select * from book;

-- NO ACTION is checked before deeper cascades, and after earlier ones of its level.
create table top(id int primary key);
create table middle(id int primary key, top int references top on delete cascade);
create table bottom(middle int references middle on delete cascade, top int references top);
insert into top values (1), (2);
insert into middle values (1, 1);
insert into bottom values (1, 1);
delete from top;
delete from bottom;
create table twice(first int references top on delete cascade, second int references top);
insert into twice values (1, 2);
delete from top;

-- Deferred triggers and keys take turns under SET CONSTRAINTS too.
create table late(shelf int references shelf deferrable initially deferred);
create table request(id int);
create function add_shelf() returns trigger language plpgsql as $$ begin insert into shelf values (new.id); return null; end $$;
create constraint trigger add_shelf after insert on request deferrable initially deferred for each row execute function add_shelf();
begin;
insert into request values (9);
insert into late values (9);
set constraints all immediate;
commit;

-- ATTACH keeps the orphans of a NOT VALID key.
create table whole(k int, shelf int) partition by list (k);
create table piece(k int, shelf int);
insert into piece values (1, 77);
alter table piece add foreign key (shelf) references shelf not valid;
alter table whole attach partition piece for values in (1);
select * from whole;

-- A ctid does not find a later version of its row.
create table kept as select ctid as row_id from tenant_row where id < 3;
update tenant_row set tenant = 'moved' where id = 1;
select id from tenant_row where ctid in (select row_id from kept);
select id from tenant_row where ctid = any (array(select row_id from kept));
select id from tenant_row, kept where tenant_row.ctid = row_id;
with changed as (update tenant_row set tenant = 'again' where id = 1 returning ctid) insert into kept select * from changed;
delete from tenant_row where ctid in (select row_id from kept) returning id;

-- Clauses after parentheses join those inside.
(select id from tenant_row limit 2) order by id desc;
(select id from tenant_row order by id limit 3) offset 1;
with recursive w(x) as (select 1 union all (with w as (select 5 x) select x + 1 from w)) select * from w limit 5;
with recursive generate_series(x) as (select 1 union all select * from generate_series(2, 3)) select * from generate_series limit 6;

-- A cast reaches the elements of an array before they get a common type.
create domain integers as int[];
select (array[16777217, 2.5::float4])::float8[], array[(array[16777217, 1::float4])]::int[], array[16777217, 1::float4]::integers;
select '1'::xid is distinct from 1, '1'::xid is distinct from 2;
create extension citext;
select 'a'::citext ~<~ 'B', 'a'::citext ~>=~ 'B'::citext;

-- The optional checks of PL/pgSQL.
set plpgsql.extra_errors = 'bogus';
set plpgsql.extra_errors = 'all';
do $$ declare x int; begin select 1, 2 into x; end $$;
do $$ declare x int; begin select g into x from generate_series(1, 2) g; end $$;
create function hides(x int) returns int language plpgsql as $$ declare x int; begin return 1; end $$;
reset plpgsql.extra_errors;
