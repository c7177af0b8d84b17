-- Triggers and volatile functions that read and write the table which their statement is changing.
create table log (n serial, entry text);
create function seen() returns text[] language sql as $$ with gone as (delete from log returning *) select array_agg(entry order by n) from gone $$;
create function tell() returns trigger language plpgsql as $$ begin insert into log (entry) values (format('%s %s %s %s %s: %s to %s', tg_name, tg_when, tg_level, tg_op, tg_table_name, old, new)); return coalesce(new, old); end $$;
create table t (id int primary key, v int, u int unique);
create index on t (v);
create function reset() returns void language sql as $$ delete from t; insert into t select g, g, g from generate_series(1, 3) g $$;
create function run(statement text) returns int language plpgsql as $$ begin execute statement; return 0; end $$;
create function nested() returns trigger language plpgsql as $$ begin if pg_trigger_depth() = 1 then execute tg_argv[0] using coalesce(old.id, new.id); end if; return coalesce(new, old); end $$;
create view indexed as select (select array_agg(t order by id) from t) as whole, (select array_agg(id order by id) from t where v between -1000 and 1000) as by_v, (select array_agg(u order by u) from t where u > -1000) as by_u;

-- A call sees the earlier rows of its statement.
create function total() returns int language sql as 'select coalesce(sum(v), 1)::int from t where v >= 0';
insert into t select g, total() from generate_series(1, 4) g returning *;
update t set v = total() returning *;
delete from t where total() > 100 returning id;
insert into t values (1, 0), (4, 0), (5, 0) on conflict (id) do update set v = total() returning *, total();
select reset();
merge into t using (values (1), (4), (5)) s (id) on t.id = s.id when matched then update set v = total() when not matched then insert values (s.id, total());
table indexed;

-- The statement does not see the rows of its calls.
select reset();
update t set v = v + 10 + run(format('insert into t values (%s, 0)', id + 100)) returning id;
table indexed;
select reset();
delete from t where run(format('insert into t values (%s, 0)', id + 100)) = 0 returning id;
table indexed;
select reset();
insert into t select id + 10, run(format('insert into t values (%s, 0)', id + 100)) from t returning id;
select reset();
select id, run(format('insert into t values (%s, 0)', id + 100)) from t for update;
table indexed;

-- A row that a call has changed is not written again.
select reset();
update t set u = -u + run(format('update t set v = 50 where id = %s', id));
update t set u = -u + run('update t set v = v + 50 where id = 3') where id > 1;
update t set u = -u + run('delete from t where id = 3');
delete from t where run('update t set v = v + 50 where id = 3') = 0;
merge into t using (values (1)) s (id) on t.id = s.id when matched then update set u = run('update t set v = 50 where id = 1');
update t set u = -u + run('update t set v = v + 50 where id = 1') where id > 1;
table indexed;
select reset();
create trigger n before update or delete on t for each row execute function nested('update t set v = v + 1 where id = $1');
update t set u = -u;
delete from t;
insert into t values (1, 0) on conflict (id) do update set u = 9;
create or replace trigger n before update or delete on t for each row execute function nested('delete from t where id = $1 + 1');
update t set u = -u;
delete from t;
create or replace trigger n before update or delete on t for each row execute function nested('update t set v = v + 100 where id = $1 - 1');
update t set u = -u;
table indexed;
create or replace trigger n after update on t for each row execute function nested('update t set v = v + 1');
update t set u = -u returning *;
table indexed;
create or replace trigger n before update on t execute function nested('update t set v = v + 1 where id = 2');
update t set u = -u;
create or replace trigger n before update on t execute function nested('insert into t values (9, 9, 9)');
update t set u = -u;
table indexed;

-- Constraints see the rows of both.
drop trigger n on t;
select reset();
create trigger n before insert on t for each row execute function nested('insert into t values ($1, 0)');
insert into t values (4, 4);
insert into t values (4, 4) on conflict do nothing;
insert into t values (5, 5) on conflict (id) do update set v = 55 returning *;
create or replace trigger n before insert on t for each row execute function nested('insert into t values ($1 + 100, 0, 7)');
insert into t values (6, 6, 7);
create or replace trigger n before insert on t for each row execute function nested('delete from t where id = $1');
insert into t values (1, 10, 1), (2, 20, 2), (1, 30, 1);
table indexed;
create table booking (id int primary key, during int4range, exclude using gist (during with &&));
create trigger n before insert on booking for each row execute function nested('insert into booking values ($1 + 100, ''[1,5)'')');
insert into booking values (1, '[4,6)');
insert into booking values (1, '[5,6)');
create table tree (id int primary key, parent int references tree on delete cascade);
insert into tree values (1, null), (2, 1), (3, 2);
create trigger n after insert on tree for each row execute function nested('delete from tree where id = 2');
insert into tree values (4, 3);
create or replace trigger n before insert on tree for each row execute function nested('delete from tree where id = 1');
insert into tree values (5, 1);
select * from tree order by id;

-- The table keeps its shape while it is in use.
create or replace trigger n before insert on t for each row execute function nested('alter table t add column w int');
insert into t values (8);
create or replace trigger n after insert on t for each row execute function nested('truncate t');
insert into t values (8);
create or replace trigger n before insert on t for each row execute function nested('create index on t (v, u)');
insert into t values (8);
create table bare (id int);
create trigger n before insert on bare for each row execute function nested('drop table bare');
insert into bare values (8);

-- Recursion, and errors that a handler catches.
drop trigger n on t;
create function countdown() returns trigger language plpgsql as $$ begin insert into t values (new.id - 1, pg_trigger_depth()); return new; end $$;
create trigger n after insert on t for each row when (new.id > 20) execute function countdown();
insert into t values (25, 0);
select * from t where id >= 20 order by id;
create or replace trigger n after insert on t for each row when (new.id < 0) execute function countdown();
insert into t values (-1, 0);
select pg_trigger_depth();
create function careful() returns trigger language plpgsql as $$ begin begin insert into t values (new.id + 100), (1); exception when unique_violation then new.v := pg_trigger_depth(); end; return new; end $$;
create or replace trigger n before insert on t for each row when (new.id between 30 and 39) execute function careful();
create trigger told after insert on t for each row execute function tell();
insert into t values (30), (31) returning *;
select seen();
table indexed;
