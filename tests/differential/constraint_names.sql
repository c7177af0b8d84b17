-- Constraints and indexes have separate names, unless the index enforces the constraint.
create table kind (id int primary key);
create table thing (id int primary key, kind int constraint old references kind, size int, period int4range);
create index thing_kind on thing (kind);
alter table thing rename constraint old to thing_kind;
create index sized on thing (size);
alter table thing add constraint sized check (size > 0) not valid;
create index other on thing (kind);
alter table thing add constraint other foreign key (kind) references kind deferrable;
-- Generated names ignore indexes and tables.
create index thing_size_check on thing (size);
create table thing_size_fkey ();
alter table thing add check (size < 100), add foreign key (size) references kind;
-- A key needs both names.
alter table thing add constraint lone check (size <> 7);
alter table thing add constraint lone unique (size);
alter table thing add constraint lone exclude using gist (period with &&);
alter table thing add constraint sized unique (size);
alter table thing add constraint thing_pkey check (size <> 8);
alter table thing rename constraint thing_pkey to sized;
alter table thing rename constraint thing_pkey to lone;
alter index thing_pkey rename to lone;
create index plain on thing (size);
alter table thing rename constraint thing_pkey to plain;
alter table thing alter constraint plain deferrable;
alter table thing drop constraint plain;
alter index plain rename to lone;
-- Each statement finds its own kind of object.
alter table thing validate constraint sized;
comment on constraint sized on thing is 'the check';
comment on index sized is 'the index';
select obj_description('sized'::regclass), obj_description(oid, 'pg_constraint') from pg_constraint where conname = 'sized';
insert into thing values (1, null, -1);
insert into thing values (1, null, null) on conflict on constraint sized do nothing;
begin;
set constraints other deferred;
commit;
alter table thing drop constraint other;
drop index sized;
alter table thing rename constraint thing_kind to renamed;
select conname, contype from pg_constraint where conrelid = 'thing'::regclass order by 1;
select indexname from pg_indexes where tablename = 'thing' order by 1;
create unique index unique_size on thing (size);
do $$begin alter table thing add constraint renamed unique using index unique_size; exception when unique_violation or duplicate_object then null; end$$;
select contype from pg_constraint where conname = 'renamed';
-- Partitions and copies.
create table parted (id int, size int) partition by list (id);
create table part partition of parted for values in (1);
create index positive on parted (size);
alter table parted add constraint positive check (size > 0);
create index part_own on part (size);
alter table part add constraint part_own check (size < 9);
create table copied (like parted including all);
select conrelid::regclass, conname from pg_constraint where conname in ('positive', 'part_own') order by conrelid::regclass::text, 2;
