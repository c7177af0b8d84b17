-- Results that differ between PostgreSQL 15 and 18.
select 2.0 ^ 10, 0.1 ^ 5, 10.0 ^ -3, power(1.5, 100), 1.25 ^ 2.00, pow(123456789.0, 3), 0.0 ^ 0, 0.0 ^ 2, (-2.0) ^ 3, 2.0 ^ 0.5;
select 0.0 ^ -1;
select n, extract(quarter from n * interval '1 month'), date_part('QUARTER', n * interval '1 month') from generate_series(-13, 4) n;
create table powers (n numeric primary key);
create unique index on powers ((n ^ 3));
insert into powers values (0.001), (1.5), (1000);
insert into powers values (1.50) on conflict ((n ^ 3)) do nothing;
create view cubes as select n ^ 3 as cube from powers;
select * from cubes order by 1;
select n from powers where n ^ 3 = 3.375;
