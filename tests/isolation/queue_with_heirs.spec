# FOR UPDATE of an inheritance parent locks the rows that come out, in whichever table they are and whatever its key is.
setup drop table if exists task cascade
setup create table task (id int primary key, state text)
setup create table keyless_task () inherits (task)
setup create table coded_task (code text primary key) inherits (task)
setup insert into task values (3, 'free'), (6, 'free')
setup insert into keyless_task values (1, 'free'), (4, 'free')
setup insert into coded_task values (2, 'free', 'x'), (5, 'free', 'y')
A select id from task where state = 'free' order by id limit 2 for update skip locked
B update task set state = 'mine' where id in (select id from task where state = 'free' order by id limit 2 for update skip locked) returning id
C select t.id from task t join (values (1), (5)) wanted (id) using (id) for update of t skip locked
A update task set state = 'done' where id = 1
A commit
B commit
C commit
A select id, state from task order by id for update nowait
