-- The check of a row's foreign key comes between its AFTER ROW triggers, by their names.
create table parent (id int primary key);
create table child (id int, parent int references parent, u int unique deferrable);
create table log (n serial, what text);
create function note() returns trigger language plpgsql as 'begin insert into log (what) values (tg_name || new.id); return null; end';
create trigger "Early" after insert or update on child for each row execute function note();
create trigger late after insert or update on child for each row execute function note();
insert into parent values (1), (2);
insert into child values (1, 1), (2, 2), (3, 1);
update child set parent = 3 - parent;
select string_agg(what, ' ' order by n) from log;

-- A late trigger can add the parent of a later row, and not that of its own.
create function add_parent() returns trigger language plpgsql as 'begin insert into parent values (new.parent + tg_argv[0]::int) on conflict do nothing; return null; end';
create trigger next_parent after insert on child for each row execute function add_parent(1);
insert into child values (4, 2), (5, 3), (6, 4);
insert into child values (7, 11), (8, 10);
drop trigger next_parent on child;
create trigger own_parent after insert on child for each row execute function add_parent(0);
insert into child values (9, 1), (10, 20);

-- An early trigger can add that of its own row, and comes too late for an earlier row.
alter trigger own_parent on child rename to "Own";
insert into child values (11, 21), (12, 22);
drop trigger "Own" on child;
create trigger "Before" after insert on child for each row execute function add_parent(-1);
insert into child values (13, 30), (14, 31);
drop trigger "Before" on child;

-- The same holds for a deferrable unique key.
create function make_room() returns trigger language plpgsql as 'begin update child set u = null where u = new.u + 1 and id < 100; return null; end';
create trigger room after insert on child for each row execute function make_room();
update child set u = id;
insert into child values (100, 1, 0), (101, 1, 1);
insert into child values (102, 1, 3), (103, 1, 2);
select id, parent, u from child order by id;

-- A nested statement that leaves a later row as it was has changed it all the same.
create table counted (id int primary key, n int);
insert into counted values (1, 0), (2, 0);
create function touch() returns trigger language plpgsql as $$ begin if pg_trigger_depth() = 1 and old.id = 1 then execute tg_argv[0]; end if; return coalesce(new, old); end $$;
create trigger touch before update or delete on counted for each row execute function touch('update counted set n = n where id = 2');
update counted set n = 1;
delete from counted;
update counted set n = 1 where id = 1;
create or replace trigger touch before update on counted for each row execute function touch('update counted set n = n where id = 1');
update counted set n = 2 where id = 1;
-- PostgreSQL must visit row 2 after row 1 again.
update counted set n = n where id = 2;
create or replace trigger touch before update on counted for each row execute function touch('delete from counted where id = 2; insert into counted values (2, 0)');
update counted set n = 3;
create or replace trigger touch before update on counted for each row execute function touch('do $d$ begin update counted set n = n where id = 2; raise division_by_zero; exception when others then null; end $d$');
update counted set n = 4;
create or replace trigger touch after update on counted for each row execute function touch('update counted set n = n where id = 2');
update counted set n = 5;
select * from counted order by id;
drop trigger touch on counted;
create function touched(int) returns int language sql as 'update counted set n = n where id = 2 and $1 = 1; select 7';
update counted set n = touched(id);
update counted set n = 8 where touched(id) = 7;
select * from counted order by id;
