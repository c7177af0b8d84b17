# WHERE CURRENT OF of a cursor that locks nothing changes the row that it fetched, and no later row under the same key.
setup drop table if exists seat
setup create table seat (id int primary key, who text)
setup insert into seat values (1, 'a'), (2, 'b'), (3, 'c'), (4, 'd'), (5, 'e')
A declare walk cursor for select * from seat
A fetch walk
B update seat set who = 'updated' where id in (1, 3)
B delete from seat where id in (2, 5)
B insert into seat values (2, 'same transaction')
B commit
B delete from seat where id = 3
B insert into seat values (3, 'later transaction')
B update seat set who = who || ', updated' where id = 3
A update seat set who = who || ' by cursor' where current of walk returning *
A fetch walk
A delete from seat where current of walk returning *
A fetch walk
A update seat set who = 'wrong' where current of walk returning *
B update seat set who = who || ', not locked' where id = 3
A fetch forward 2 from walk
A delete from seat where current of walk returning *
A commit
A select * from seat order by id
