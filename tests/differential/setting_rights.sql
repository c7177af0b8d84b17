-- Who may change which setting. `security::settings` compares the context of every setting.
create role tenant;
alter role tenant set app.tenant = '1';
alter role tenant set work_mem = '5MB';
alter role tenant set temp_file_limit = '5MB';
grant create on schema public to tenant;
create function logged() returns text language sql set log_statement = 'ddl' as $$ select current_setting('log_statement') $$;
create function logged_as_owner() returns text language sql security definer set log_statement = 'ddl' as $$ select current_setting('log_statement') $$;

-- Not even a superuser.
set fsync = off;
set max_connections = 5;
set server_version = 5;
reset autovacuum_naptime;
alter role tenant set autovacuum = off;
alter role tenant set max_connections = 5;
create function vacuums() returns int language sql set autovacuum = off as 'select 1';

set session authorization tenant;
set temp_file_limit = -1;
set temp_file_limit = 'junk';
set local temp_file_limit = -1;
reset temp_file_limit;
select set_config('TEMP_FILE_LIMIT', '-1', true);
select set_config('temp_file_limit', null, false);
set session_replication_role = origin;
select logged();
select logged_as_owner();

-- A role cannot replace or remove what a superuser has stored for it.
set app.tenant = '2';
alter role tenant set app.tenant = '2';
alter role tenant set app.tenant from current;
alter role tenant reset app.tenant;
alter role tenant set temp_file_limit = -1;
alter role tenant set temp_file_limit to default;
alter role tenant set lock_timeout = '1s';
alter role tenant reset all;
select setconfig from pg_db_role_setting where setrole = 'tenant'::regrole;

create function unlogged() returns int language sql set log_statement = 'none' as 'select 1';
create function as_other() returns int language sql set app.tenant = '3' as 'select 1';
create function as_present() returns int language sql set app.tenant from current as 'select 1';
create function plain() returns int language sql set work_mem = '1MB' as 'select 1';
alter function plain reset log_statement;
alter function plain reset work_mem;
reset session authorization;
drop owned by tenant;
drop role tenant;

-- Names of settings have no case.
begin;
select set_config('TimeZone', 'Asia/Tokyo', true);
set timezone = 'Europe/Paris';
commit;
show timezone;
begin;
select set_config('App.Kept', '1', true);
set app.kept = '2';
commit;
select current_setting('app.kept'), current_setting('APP.KEPT');

set track_activities = off;
select state, query, query_start, xact_start, state_change, wait_event from pg_stat_activity where pid = pg_backend_pid();
set track_activities = on;
select state from pg_stat_activity where pid = pg_backend_pid();
