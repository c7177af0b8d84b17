-- A prepared statement follows changes of the role that another session makes.
create role reader;
create role readers;
grant readers to reader;
create table page (id int);
insert into page values (1), (2), (3);
grant select on page to public;
alter table page enable row level security;
create policy first_page on page using (id = 1);
create policy of_group on page to readers using (id = 2);
create policy of_database_owner on page to pg_database_owner using (id = 3);
-- session: reader
set role reader;
prepare pages as select array_agg(id order by id) from page;
execute pages;
-- session: main
revoke readers from reader;
-- session: reader
execute pages;
-- session: main
grant readers to reader;
-- session: reader
execute pages;
-- session: main
alter role reader noinherit;
-- session: reader
execute pages;
-- session: main
alter role reader inherit bypassrls;
-- session: reader
execute pages;
-- session: main
alter role reader nobypassrls;
-- session: reader
execute pages;
-- session: main
alter database d_role_changes owner to reader;
-- session: reader
execute pages;
-- session: main
alter database d_role_changes owner to root;
-- session: reader
execute pages;
