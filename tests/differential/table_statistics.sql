-- Counters of tables and indexes, and their resets.

create table parent (id int primary key, v int);
create table child (id int, parent int);
insert into parent select n, n from generate_series(1, 10) n;
insert into parent values (11, 11);
insert into parent values (11, 0), (12, 12) on conflict (id) do update set v = 0;
insert into child select n, 1 from generate_series(1, 5000) n;
update child set parent = 2 where id <= 3;
delete from child where id > 4990;
merge into parent using (values (1), (2), (20)) s (id) on parent.id = s.id when matched and s.id = 1 then delete when matched then update set v = -1 when not matched then insert values (s.id, 0);
begin;
delete from parent where v = 5;
rollback;
analyze child;
select pg_stat_force_next_flush();
select relname, n_tup_ins, n_tup_upd, n_tup_del, analyze_count, idx_scan is null from pg_stat_user_tables where relname in ('parent', 'child') order by 1;
select tup_inserted >= 5013, tup_deleted >= 12, xact_rollback > 0, sessions > 0, active_time > 0 from pg_stat_database where datname = current_database();

create table probed (id int primary key, v int, body text);
insert into probed select n, n, 'x' from generate_series(1, 5000) n;
create index probed_v on probed (v);
analyze probed;
select pg_stat_force_next_flush();
select pg_stat_reset_single_table_counters('probed'::regclass);
select sum(length(body)) > 0 from (select body from probed offset 0) s;
select body from probed where id = 7;
select body from probed where v = 8;
select body from probed where v = 9;
select pg_stat_force_next_flush();
select seq_scan, seq_tup_read, idx_scan, idx_tup_fetch, n_tup_ins from pg_stat_user_tables where relname = 'probed';
select indexrelname, idx_scan, idx_tup_read, idx_tup_fetch from pg_stat_user_indexes where relname = 'probed' order by 1;
select pg_stat_reset_single_table_counters('probed_v'::regclass);
select indexrelname, idx_scan from pg_stat_user_indexes where relname = 'probed' order by 1;
select pg_stat_reset(), pg_stat_clear_snapshot();
select sum(seq_scan + n_tup_ins) from pg_stat_user_tables where relname in ('parent', 'child', 'probed');

-- Utility statements find a name with a double quote in it.
create schema "a""b";
create table "a""b"."c""d" (k int);
begin;
lock table "a""b"."c""d";
commit;
analyze "a""b"."c""d";
select pg_stat_force_next_flush();
select analyze_count from pg_stat_user_tables where relname = 'c"d';

set log_min_duration_statement = 1500;
show log_min_duration_statement;
set log_min_duration_statement = -2;
set work_mem = 1;
set temp_buffers = 1;
set log_temp_files = -5;
reset log_min_duration_statement;

-- vacuumdb names every system catalog.
vacuum (analyze) pg_catalog.pg_class;
vacuum information_schema.sql_parts;
analyze pg_type;
analyze pg_catalog.no_such_catalog;
