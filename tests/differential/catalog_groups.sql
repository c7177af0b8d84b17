-- The primary key of a system table determines its other columns.
create table thing (id int primary key, name text unique check (name <> ''));
select indisunique, indisprimary, indkey, count(*) from pg_index where indrelid = 'thing'::regclass group by indexrelid order by 2;
select relname, relacl, reloptions, count(*) from pg_class c join pg_attribute on attrelid = c.oid and attnum > 0 where c.oid = 'thing'::regclass group by c.oid;
select attname, atttypid::regtype from pg_attribute where attrelid = 'thing'::regclass and attnum > 0 group by attrelid, attnum order by attnum;
select attname from pg_attribute group by attrelid;
select n.name from pg_namespace n (id, name) where name = 'public' group by id;
select (n.*) is null from pg_namespace n where nspname = 'public' group by oid;
select conname, conkey, pg_get_expr(conbin, conrelid) from pg_constraint where conrelid = 'thing'::regclass group by oid order by 1;
select relname from pg_class group by rollup (oid);
select rolname from pg_roles group by oid;
create view counted as select relname, count(*) from pg_class c join pg_index on indrelid = c.oid group by c.oid;
select * from counted where relname = 'thing';
