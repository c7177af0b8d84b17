-- A row IN a subquery of more than a few rows is probed by hash. NULLs on either side still make the result unknown.
create table l (id int primary key, a int, b char(3), c float4);
insert into l select n, nullif(n % 7, 6), nullif((n % 5)::text, '4'), n % 3 from generate_series(1, 105) n;
create table r (a bigint, b char(5), c float8);
insert into r select n % 4, n % 3, n % 2 from generate_series(1, 24) n;
select id, (a, b) in (select a, b from r), (a, b, c) not in (select * from r) from l order by id;
insert into r values (5, null, 1), (null, '3', 0);
select id, (a, b) in (select a, b from r), (a, b, c) not in (select * from r) from l order by id;
select id, (a::numeric, b::text) in (select a * 1.0, b::text from r), row(a) in (select a from r) from l order by id;
select id, (array[a], b) in (select array[nullif(a, 1)::int], b from r) from l order by id;
select count(*) from generate_series(1, 30000) n where (n, n % 9) not in (select m, m % 10 from generate_series(1, 30000) m);
