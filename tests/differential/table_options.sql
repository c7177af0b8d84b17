-- ALTER TYPE … CASCADE changes the tables of the type, and their children.
create type person as (id int, name text);
create table people of person (primary key (id));
create table guests (since int) inherits (people);
insert into people values (1, 'Ann');
insert into guests values (2, 'Bo', 2020);
alter type person add attribute age int;
alter type person add attribute age int cascade;
update people set age = 30 + id;
alter type person alter attribute age type numeric(4, 1) cascade;
alter type person rename attribute name to title cascade;
select * from people order by id;
select * from guests;
alter type person drop attribute title cascade;
select p, pg_typeof(p::person) from only people p;
select reloftype::regtype from pg_class where relname = 'people';
alter table people add extra int;
create table base ();
alter table people inherit base;
-- A column cannot take the name of a system column.
alter table guests rename since to xmin;
-- A primary key that is made of an index keeps its included columns.
create table covered (a int, b int);
create unique index covered_key on covered (a) include (b);
alter table covered add primary key using index covered_key;
select pg_get_indexdef('covered_key'::regclass);
-- Partitions and children have their own ON COMMIT.
begin;
create temp table whole (a int) partition by list (a) on commit delete rows;
create temp table kept partition of whole for values in (1) on commit preserve rows;
create temp table emptied partition of whole for values in (2) on commit delete rows;
create temp table dropped partition of whole for values in (3) on commit drop;
create temp table parent (a int) on commit delete rows;
create temp table child () inherits (parent);
insert into whole values (1), (2), (3);
insert into parent values (4);
insert into child values (5);
commit;
select a from whole union all select a from parent order by 1;
select to_regclass('dropped');
insert into whole values (3);
