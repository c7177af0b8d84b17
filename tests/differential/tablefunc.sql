-- The extension tablefunc.
select * from normal_rand(1, 0, 1);
select * from crosstab('select 1, 2, 3') t (a int, b int);
create extension tablefunc;

select count(*), round(avg(x)), round(stddev(x)) from normal_rand(5000, 40, 3) x;
select * from normal_rand(2, 7, 0);
select count(*) from normal_rand(0, 0, 1);
select * from normal_rand(-1, 0, 1);

create table sales (shop text, town text, month int, amount int);
insert into sales values ('north', 'Oslo', 1, 10), ('north', 'Bodø', 2, null), ('north', 'Oslo', 3, 30), ('south', 'Lima', 2, 5), (null, null, 3, 1),
  (null, null, 4, 2), ('west', 'Cork', null, 9);

-- crosstab fills the columns from the left.
select * from crosstab('select shop, month, amount from sales order by 1, 2') t (shop text, a int, b int) order by shop;
select * from rows from (crosstab('select shop, month, amount from sales order by 2, 1', 7) as (shop text, a int)) with ordinality order by 3;
select * from crosstab2('select shop, month, town from sales order by 1, 2') order by 1;
select * from crosstab4('select shop, month, town from sales order by 1, 2') order by 1;
select * from crosstab('select 1 where false') t (a text);
select * from crosstab(null) t (a text, b text);
select * from crosstab('select 1, 2, 3');
select * from crosstab('select 1, 2') t (a int, b int);
select * from crosstab('select 1, 2, 3') t (a int);
select * from crosstab('select 1, 2, 3') t (a text, b int);
select * from crosstab('select 1, 2, 3') t (a int, b int, c bigint);
select a, b::text from crosstab('select 1, 2, 3.456') t (a int, b numeric(3, 1));
select * from crosstab('select * from nowhere') t (a int, b int);
select * from crosstab('delete from sales returning 1, 2, 3') t (a int, b int);
select * from crosstab2('select 1, 2, 3') t (a int, b int);
select n, t.* from generate_series(1, 2) n, crosstab(format('select 0, 0, generate_series(1, %s)', n)) t (k int, a int, b int) order by n;

-- With a query for the categories, each value goes to the column of its category.
create view by_month as select * from crosstab('select shop, town, month, amount from sales order by 1, 3', 'select generate_series(1, 3)')
  t (shop text, town text, jan int, feb numeric(4, 1), mar text);
select shop, town, jan, feb::text, mar from by_month order by shop;
select * from crosstab('select 1, 2, 3 where false', 'select 1 where false') t (a int, b int);
select * from crosstab('select 1, 2, 3', 'select 1 where false') t (a int, b int);
select * from crosstab('select 1, 2, 3', 'select 1, 2') t (a int, b int);
select * from crosstab('select 1, 2, 3', 'select null') t (a int, b int);
select * from crosstab('select 1, 2, 3', 'values (2), (2)') t (a int, b int, c int);
select * from crosstab('select 1, 2, 3', 'select 2') t (a int);
select * from crosstab('select 1, 2, 3', 'select 2') t (a int, b int, c int);
select * from crosstab('select 1, 2', 'select 2') t (a int, b int);
select * from crosstab('select 1, 2, 3.5', 'select 2') t (a int, b int);

-- connectby
create table staff (id int, boss int, rank int);
insert into staff values (1, 1, 0), (2, 1, 2), (3, 1, 1), (4, 2, 0), (5, 4, 0), (null, 1, 0), (7, 8, 0), (8, 7, 0);
select * from connectby('staff', 'id', 'boss', '1', 0) t (id int, boss int, level int) order by id;
select * from connectby('staff', 'id', 'boss', '1', 2, '/') t (id int, boss int, level int, branch text) order by id;
select * from connectby('staff', 'id', 'boss', 'rank', '1', 0) t (id int, boss int, level int, n int) order by n;
select * from connectby('public.staff', 'id', 'boss', 'rank desc', '1', 0, '~') t (id int, boss int, level int, branch text, n int) order by n;
select * from connectby('staff', 'id', 'boss', '5', 0) t (id int, boss int, level int);
select * from connectby('staff', 'id', 'boss', '99', 0) t (id int, boss int, level int);
select * from connectby('staff', 'id', 'boss', '7', 1) t (id int, boss int, level int) order by id;
select * from connectby('staff', 'id', 'boss', '7', 0) t (id int, boss int, level int);
select * from connectby('staff', 'id', 'boss', '1', 0) t (id int, boss int);
select * from connectby('staff', 'id', 'boss', '1', 0, '~') t (id int, boss int, level int);
select * from connectby('staff', 'id', 'boss', '1', 0) t (id int, boss text, level int);
select * from connectby('staff', 'id', 'boss', '1', 0) t (id text, boss text, level int);
select * from connectby('staff', 'id', 'boss::bigint', '1', 0) t (id int, boss int, level int);
select * from connectby('staff', 'id', 'boss', '1', 0) t (id int, boss int, level bigint);
select * from connectby('staff', 'id', 'boss', '1', 0, '~') t (id int, boss int, level int, branch int);
select * from connectby('staff', 'id', 'boss', 'rank', '1', 0) t (id int, boss int, level int, n text);
select * from connectby('staff', 'id', 'boss', 'rank', '1', 0, '~') t (id int, boss int, level int, branch text, n text);

-- The queries run with the rights of the caller.
create role tablefunc_reader;
set role tablefunc_reader;
select * from crosstab('select shop, month, amount from sales') t (shop text, a int);
reset role;
drop role tablefunc_reader;

drop extension tablefunc;
drop extension tablefunc cascade;
select * from by_month;
drop table sales, staff;
