# A row of an heir that changes while its lock is awaited is refreshed, and must pass the condition again.
setup drop table if exists task cascade
setup create table task (id int primary key, size int)
setup create table keyless_task (note text) inherits (task)
setup insert into task values (3, 1)
setup insert into keyless_task values (1, 1), (2, 1)
A update task set size = case id when 1 then 100 else 2 end where id < 3
B select id, size from task where size < 10 order by id limit 1 for update
A commit
C select id from task order by id for update skip locked
B commit
C commit
