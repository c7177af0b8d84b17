-- The modes of a transaction are fixed by its first query, whatever tries to change them.
create table guarded (a int);
insert into guarded values (1);
set default_transaction_isolation = 'read committed';

-- set_config is a query itself.
begin read only;
select set_config('transaction_read_only', 'off', true);
delete from guarded;
rollback;
begin read only;
select set_config('transaction_read_only', 'off', false);
rollback;
begin;
select set_config('transaction_isolation', 'serializable', true);
rollback;
begin;
select set_config('transaction_isolation', 'read committed', true);
select set_config('transaction_deferrable', 'on', true);
rollback;
select set_config('transaction_isolation', 'serializable', true);
begin;
select set_config('transaction_read_only', 'on', true), current_setting('transaction_read_only');
delete from guarded;
rollback;

-- Functions and pg_settings show the modes of the open transaction.
begin isolation level repeatable read read only deferrable;
select current_setting('transaction_isolation'), current_setting('transaction_read_only'), current_setting('transaction_deferrable');
select name, setting from pg_settings where name in ('transaction_isolation', 'transaction_read_only', 'transaction_deferrable') order by 1;
commit;
select current_setting('transaction_isolation'), current_setting('transaction_read_only'), current_setting('transaction_deferrable');
set default_transaction_read_only = on;
select current_setting('transaction_read_only');
select set_config('transaction_read_only', 'off', true);
do $$ begin set transaction read write; delete from guarded; end $$;
reset default_transaction_read_only;

-- So is a block or a call.
begin read only;
do $$ begin set transaction read write; delete from guarded; end $$;
rollback;
begin read only;
do $$ begin perform set_config('transaction_read_only', 'off', true); delete from guarded; end $$;
rollback;
begin read only;
do $$ begin execute 'set transaction_read_only = off'; delete from guarded; end $$;
rollback;
begin;
do $$ begin set transaction isolation level serializable; end $$;
rollback;
create procedure unguard() language plpgsql as $$ begin set transaction read write; delete from guarded; end $$;
begin read only;
call unguard();
rollback;
do $$ begin commit; set transaction isolation level serializable; assert current_setting('transaction_isolation') = 'serializable'; end $$;

-- The SET clause of a routine lasts for its call.
create function writes() returns int language sql set transaction_read_only = off as 'delete from guarded returning a';
create function reads() returns text language sql set transaction_read_only = on as $$ select current_setting('transaction_read_only') $$;
create procedure writes_too() language sql set transaction_read_only = off as 'delete from guarded';
begin read only;
select writes();
rollback;
begin read only;
call writes_too();
rollback;
begin;
select reads();
show transaction_read_only;
insert into guarded values (2);
rollback;

-- Savepoints.
begin read only;
savepoint s;
select set_config('transaction_read_only', 'off', true);
rollback to s;
set transaction read write;
rollback;
begin;
savepoint s;
set transaction isolation level serializable;
rollback to s;
set transaction deferrable;
rollback to s;
select 1;
set transaction isolation level serializable;
rollback to s;
set transaction read only;
select current_setting('transaction_read_only');
rollback to s;
select current_setting('transaction_read_only');
set transaction read only;
release s;
select current_setting('transaction_read_only');
insert into guarded values (3);
rollback;

-- RESET ALL leaves them alone, and RESET sets the default.
begin read only;
select 1;
reset all;
delete from guarded;
rollback;
begin read only;
reset transaction_read_only;
show transaction_read_only;
rollback;
select * from guarded;
