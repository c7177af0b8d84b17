-- LOCK TABLE ONLY leaves out the children.
create table parent (a int);
create table child () inherits (parent);
begin;
lock table only parent, pair * in share mode;
select relation::regclass::text from pg_locks where mode = 'ShareLock' and relation is not null order by 1;
lock pair, only child in share mode;
select relation::regclass::text from pg_locks where mode = 'ShareLock' and relation is not null order by 1;
commit;
