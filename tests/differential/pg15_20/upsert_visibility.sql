-- An upsert neither reads nor changes a conflicting row that a policy or a view hides.
create role tenant;
create table doc (id int primary key, owner text, body text check (body <> 'bad'));
insert into doc values (1, 'other', 'secret'), (2, 'tenant', '7'), (3, null, 'ownerless'), (4, 'tenant', 'frozen'), (5, 'shared', '5');
grant all on doc to tenant;
alter table doc enable row level security;
create policy reads on doc for select using (owner in (current_user, 'shared'));
create policy adds on doc for insert with check (true);
create policy changes on doc for update using (owner in (current_user, 'other'));
create policy not_frozen on doc as restrictive for update using (body <> 'frozen');
set role tenant;
-- The policies are checked before the condition, so the answer does not depend on the hidden row.
insert into doc values (1, 'tenant', 'x') on conflict (id) do update set body = 'x' where doc.body = 'secret';
insert into doc values (1, 'tenant', 'x') on conflict (id) do update set body = 'x' where doc.body = 'guess';
insert into doc values (1, 'tenant', 'x') on conflict (id) do update set body = 'x' where doc.body::int = 1;
insert into doc values (1, 'tenant', 'x') on conflict (id) do update set body = 'x' where false;
insert into doc values (1, 'tenant', 'x') on conflict (id) do update set body = (doc.body::int + 1)::text;
insert into doc values (1, 'tenant', 'x') on conflict on constraint doc_pkey do update set body = 'x' where excluded.body = 'y';
insert into doc values (3, 'tenant', 'x') on conflict (id) do update set body = 'x' where doc.body = 'guess';
insert into doc values (4, 'tenant', 'x') on conflict (id) do update set body = 'x' where doc.body = 'guess';
-- Readable, but not updatable.
insert into doc values (5, 'tenant', 'x') on conflict (id) do update set body = 'x' where doc.body = 'guess';
insert into doc select g, 'tenant', 'x' from generate_series(2, 1, -1) g on conflict (id) do update set body = 'x' where doc.body = 'guess';
-- params: 1 | guess
insert into doc values ($1, 'tenant', 'x') on conflict (id) do update set body = 'x' where doc.body = $2;
insert into doc values (1, 'tenant', 'x') on conflict do nothing;
insert into doc values (2, 'tenant', 'x') on conflict (id) do update set body = 'x' where doc.body = 'guess';
insert into doc values (2, 'tenant', 'x') on conflict (id) do update set body = '8' where doc.body::int = 7 returning *;
reset role;
select * from doc order by id;

-- Views.
create table memo (id int primary key, owner text, body text check (body <> 'bad'));
insert into memo values (1, 'other', 'secret'), (2, 'tenant', '7'), (3, null, 'ownerless'), (4, 'tenant', 'archived');
create view plain as select * from memo where owner = current_user;
create view barrier with (security_barrier) as select * from memo where owner = current_user;
create view checked as select * from memo where owner = current_user with check option;
create view invoker with (security_invoker) as select * from memo where owner = current_user;
create view nested as select body as content, id as number, owner from plain where body <> 'archived';
create view unfiltered as select * from plain;
create view everything as select * from memo;
create view narrow as select id, body from memo where owner = current_user;
create view by_subquery as select * from memo m where exists (select from pg_roles where rolname = m.owner);
create view checked_above as select * from plain where body <> 'archived' with local check option;
grant all on all tables in schema public to tenant;
set role tenant;
insert into plain values (1, 'tenant', 'x') on conflict (id) do update set owner = excluded.owner returning body;
insert into barrier values (1, 'tenant', 'x') on conflict (id) do update set body = 'x' where barrier.body::int = 1;
insert into checked values (1, 'tenant', 'x') on conflict (id) do update set body = 'x';
insert into invoker values (1, 'tenant', 'x') on conflict (id) do update set body = 'x' where false;
insert into plain values (3, 'tenant', 'x') on conflict (id) do update set body = 'x' where plain.body = 'guess';
insert into plain values (3, 'tenant', 'x') on conflict (id) do update set body = 'bad';
insert into nested values ('x', 3, 'tenant') on conflict (number) do update set content = 'x' where false;
insert into nested values ('x', 4, 'tenant') on conflict (number) do update set content = 'x' where false;
insert into unfiltered values (3, 'tenant', 'x') on conflict (id) do update set body = 'x' where false;
insert into narrow values (3, 'x') on conflict (id) do update set body = 'x' where false;
insert into by_subquery values (3, 'tenant', 'x') on conflict (id) do update set body = 'x' where false;
insert into checked_above values (3, 'tenant', 'x') on conflict (id) do update set body = 'x' where false;
with w as (insert into plain as p values (3, 'tenant', 'x') on conflict (id) do update set body = p.body returning body) select * from w;
-- Both conditions hide this row.
reset role;
insert into memo values (5, 'other', 'archived');
set role tenant;
insert into nested values ('x', 5, 'tenant') on conflict (number) do update set content = 'x' where false;
-- The proposed row is checked by the table's constraints first.
insert into plain values (3, 'tenant', 'bad') on conflict (id) do update set body = 'x';
-- A row that the statement itself inserted outside the view.
insert into plain values (8, 'other', 'a'), (8, 'other', 'b') on conflict (id) do update set body = 'x';
insert into plain values (3, 'tenant', 'x') on conflict (id) do nothing;
insert into everything values (3, 'tenant', 'x') on conflict (id) do update set body = 'x' where false;
insert into plain values (2, 'other', 'x'), (6, 'other', 'new') on conflict (id) do update set body = '8' returning *;
insert into checked values (2, 'tenant', 'x') on conflict (id) do update set owner = 'other';
insert into plain values (2, 'tenant', 'x') on conflict (id) do update set owner = 'other' returning *;
reset role;
-- The view's condition binds a superuser too.
insert into plain values (3, 'root', 'x') on conflict (id) do update set body = 'x' where false;
select * from memo order by id;

-- A row that both a policy and a view hide.
create view doc_view with (security_invoker) as select * from doc where body::int > 5;
create view doc_barrier with (security_invoker, security_barrier) as select * from doc where body::int > 5;
grant all on doc_view, doc_barrier to tenant;
set role tenant;
insert into doc_view values (1, 'tenant', '9') on conflict (id) do update set body = '9' where false;
insert into doc_barrier values (1, 'tenant', '9') on conflict (id) do update set body = '9' where false;
insert into doc_view values (5, 'tenant', '9') on conflict (id) do update set body = '9' where false;
reset role;

-- The condition of an outer view does not see what an inner one hides.
create view numbers as select * from barrier where body::int > 0;
insert into numbers values (3, 'root', '1') on conflict (id) do update set body = '1';

-- A partition whose columns are in another order.
create table entry (id int primary key, owner text) partition by range (id);
create table entry_1 (owner text, id int not null);
alter table entry attach partition entry_1 default;
insert into entry values (1, 'other'), (2, 'root');
create view own_entry as select * from entry where owner = current_user;
insert into own_entry values (1, 'root') on conflict (id) do update set owner = 'root';
insert into own_entry values (2, 'root') on conflict (id) do update set owner = 'next' returning *;

-- A policy with a subquery.
create table room (name text primary key, keeper text);
create table seat (id int primary key, room text, note text);
insert into room values ('red', 'tenant'), ('blue', 'other');
insert into seat values (1, 'red', 'a'), (2, 'blue', 'b');
grant all on room, seat to tenant;
alter table seat enable row level security;
create policy kept on seat using (room in (select name from room where keeper = current_user)) with check (true);
set role tenant;
insert into seat values (2, 'red', 'x') on conflict (id) do update set note = excluded.note where seat.note = 'z';
insert into seat values (1, 'red', 'x') on conflict (id) do update set note = excluded.note where seat.note = 'z';
