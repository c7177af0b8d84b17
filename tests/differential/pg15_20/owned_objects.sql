-- DROP OWNED and REASSIGN OWNED need the privileges of the changes that they make.
create role guest;
create role visitor;
create role keeper;
create role both_roles in role guest, keeper;
create table stock (id int);
insert into stock values (1), (2), (3);
alter table stock owner to keeper;
grant select on stock to public;
alter table stock enable row level security;
create policy everything on stock using (true);
create policy only_guest on stock as restrictive to guest using (id < 3);
create policy two_roles on stock as restrictive to guest, visitor using (id > 1);
create policy permits on stock for update to guest using (true);
-- A role cannot leave the policies of a table that it does not own.
set role guest;
drop owned by guest;
select * from stock order by id;
drop owned by guest cascade;
reset role;
select policyname, roles from pg_policies order by 1;
drop role guest;
-- A member of the table's owner can.
set role both_roles;
drop owned by guest;
reset role;
select policyname, roles from pg_policies order by 1;
drop owned by visitor;
select policyname, roles from pg_policies order by 1;

-- Giving a database away needs CREATEDB, as in ALTER DATABASE.
create role giver;
create role taker;
grant taker to giver;
create database given owner giver;
set role giver;
alter database given owner to taker;
reassign owned by giver to taker;
reset role;
select datdba::regrole from pg_database where datname = 'given';
alter database given owner to giver;
alter role taker createdb;
set role giver;
reassign owned by giver to taker;
reset role;
alter database given owner to giver;
alter role taker nocreatedb;
alter role giver createdb;
set role giver;
reassign owned by giver to taker;
reset role;
select datdba::regrole from pg_database where datname = 'given';
drop database given;

-- Extended statistics keep their owner when another role changes a column's type.
grant create on schema public to giver;
set role giver;
create table measured (a int, b int);
create statistics measured_ab on a, b from measured;
reset role;
alter table measured alter a type bigint;
select stxowner::regrole from pg_statistic_ext;
