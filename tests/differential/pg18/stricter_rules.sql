-- Input and schema changes that release 15 accepts.
select t, pg_input_is_valid(t, 'xid'), pg_input_is_valid(t, 'xid8') from unnest(array['42', '010', '0x1F', '-1', '', 'abc', '4x', '0xffffffffff', '0xffffffffffffffffff']) t;
select 'nowhere.f'::regproc;
create unlogged table parts (a int) partition by range (a);
create table parts (a int not null, b int) partition by range (a);
alter table parts set unlogged;
create unlogged table scratch (id int primary key);
create unlogged table notes (id int references scratch);
alter table notes set logged;
alter table scratch set logged;
alter table notes set logged;
alter table scratch set unlogged;
-- An attached partition only inherits its parent's NOT NULL constraints.
create table part (a int constraint own not null, b int not null);
alter table parts attach partition part for values from (0) to (9);
select conname, conislocal, coninhcount from pg_constraint where conrelid = 'part'::regclass order by 1;
-- A primary key that is made of an index gives children NOT NULL.
create table parent (a int);
create unique index parent_key on parent (a);
create table child () inherits (parent);
alter table parent add primary key using index parent_key;
insert into child values (null);
-- Statistics objects need no name.
create statistics on a, b from parts;
create temp table recent (a int, b int);
create statistics (mcv) on a, (b + 1) from recent;
select stxname from pg_statistic_ext order by 1;
