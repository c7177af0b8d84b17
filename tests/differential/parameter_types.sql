-- The first use of a parameter, in the order in which PostgreSQL reads the clauses, decides its type.
create table item (id int primary key, n int, price numeric, name text, code char(4), label varchar(5), day date, at timestamp, big int8);
insert into item values (1, 1, 1.5, 'a', 'a', 'a', '2020-01-01', '2020-01-01 10:00', 1), (2, 3, 2.5, 'b ', 'b', 'b', '2020-03-01', null, 2);
prepare list_first as select n / $1 from item where price > $1;
execute list_first (2);
prepare where_before_set as update item set n = $1 where price > $1 and id = 1 returning id, n;
execute where_before_set (1.4);
prepare returning_before_set as update item set at = $1 where id = 1 returning day - $1, at;
execute returning_before_set ('2019-12-30 12:00');
prepare text_in_where as update item set label = $1 where label <> $1;
prepare when_before_else as select case when n > $1 then 1 else price * $1 end from item order by id;
execute when_before_else (1.4);
prepare order_before_group as select count(*) from item group by price + $1 order by sum(n) + $1;
prepare filter_before_order as select string_agg(name, ',' order by n + $1) filter (where price > $1) from item;
prepare subquery_first as select $1 in (select n from item where price > $1);
prepare subquery_first_any as select id + $1 < any (select n from item where price > $1) from item;
-- BETWEEN uses its operand twice.
prepare of_numbers as select $1 between 1 and 2.5;
execute of_numbers (2.4);
prepare of_days as select id from item where $1 between day and day + interval '1 day' order by id;
execute of_days ('2020-01-02 12:00');
prepare of_texts as select $1 between code and name from item order by id;
execute of_texts ('a  ');
prepare both_bounds as select id from item where at between $1 and $1 + interval '1 day';
execute both_bounds ('2019-12-29 12:00');
prepare subquery_of_row as select (n + $1, 1) = (select price + $1, 1 from item where id = 1) from item;
prepare as_written as insert into item (id, price, n) values (20, 1.5 + $1, 1 + $1) returning price, n;
execute as_written (0.4);
select name, parameter_types from pg_prepared_statements where from_sql order by name;
