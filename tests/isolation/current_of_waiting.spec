# WHERE CURRENT OF waits for the writer of its row. It skips a row that was replaced, and fails for one that has got another key.
setup drop table if exists seat
setup create table seat (id int primary key, who text)
setup insert into seat values (1, 'a'), (2, 'b')
A declare walk cursor for select * from seat
A fetch walk
B delete from seat where id = 1
B insert into seat values (1, 'new')
A update seat set who = 'wrong' where current of walk returning *
B commit
A fetch walk
B update seat set id = 20 where id = 2
A update seat set who = 'moved' where current of walk returning *
A rollback
