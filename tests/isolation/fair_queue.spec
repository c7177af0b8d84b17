# First come, first served: a share lock does not overtake an update lock that waits before it (PostgreSQL lets it).
setup drop table if exists test
setup create table test (id int primary key, value int)
setup insert into test values (1, 10), (2, 20)
A select * from test where id = 1 for share
B select * from test where id = 1 for update
C set local lock_timeout = '3s'
C select * from test where id = 1 for share
C commit
A commit
B commit
