-- A foreign key with a PERIOD while another transaction changes the parents or the children.
create table room (id int4range, during int4range, primary key (id, during without overlaps));
create table stay (id int4range, during int4range, foreign key (id, period during) references room);
insert into room values ('[1,2)', '[1,5)'), ('[1,2)', '[5,9)'), ('[1,2)', '[20,30)');
-- An uncommitted child holds both parents that cover it, and no other.
set default_transaction_isolation = 'read committed';
begin;
insert into stay values ('[1,2)', '[2,7)');
-- session: b
set default_transaction_isolation = 'read committed';
set lock_timeout = '100ms';
delete from room where during = '[1,5)';
update room set during = '[6,9)' where during = '[5,9)';
update room set during = '[20,40)' where during = '[20,30)';
-- session: main
commit;
-- session: b
delete from room where during = '[1,5)';
-- A child waits for an uncommitted deletion of its parent.
-- session: main
begin;
delete from room where during = '[20,40)';
-- session: b
insert into stay values ('[1,2)', '[21,22)');
-- session: main
commit;
-- session: b
insert into stay values ('[1,2)', '[21,22)');
select * from stay;
