-- When an expression is computed, and how often.
-- Sequence functions at several levels of a statement take turns, row by row.
create table ticket (id serial, seen bigint);
insert into ticket (seen) values (0);
insert into ticket (seen) select currval('ticket_id_seq') from generate_series(1, 3) returning *;
insert into ticket (seen) select lastval() from generate_series(1, 3) g order by g desc returning *;
insert into ticket (seen) select nextval('ticket_id_seq') from generate_series(1, 3) limit 2 returning *;
insert into ticket (seen) select g from generate_series(1, 3) g where nextval('ticket_id_seq') > 0 returning *;
insert into ticket (seen) select currval('ticket_id_seq') union all select currval('ticket_id_seq') returning *;
insert into ticket (seen) select x from (values (nextval('ticket_id_seq')), (nextval('ticket_id_seq'))) v (x) returning *;
insert into ticket (seen) select currval('ticket_id_seq') from generate_series(1, 1100);
select count(*) from ticket where seen = id - 1;
create sequence q;
select x, currval('q') from (select nextval('q') x from generate_series(1, 3)) s;
select currval('q') from generate_series(1, 3) where nextval('q') > 0;
-- Equal volatile keys of windows have one value.
select g, sum(g) over (partition by nextval('q')), count(*) over (partition by nextval('q') order by g) from generate_series(1, 3) g;
select nextval('q'), nextval('q') + 0, count(*) over (order by nextval('q')) from generate_series(1, 3);
select sum(nextval('q')) over (partition by nextval('q') order by nextval('q')) from generate_series(1, 3) order by nextval('q');
select currval('q');
-- A subquery's columns are computed for the rows that a join keeps.
create table attribute (id int, value text);
create table numeric_attribute (id int primary key, least int);
insert into attribute values (1, '1'), (2, 'x'), (3, '30');
insert into numeric_attribute values (1, 0), (3, 50), (4, 0);
create view number as select id, value::int as n from attribute;
select n from number join numeric_attribute using (id);
select a.id, n from numeric_attribute a left join number using (id);
select n from number s join numeric_attribute a on a.id = s.id and s.n > a.least;
select n from number join numeric_attribute a using (id) join numeric_attribute b using (id) order by n desc limit 1;
select sum(n) from number where id in (select id from numeric_attribute);
select n from number s where not exists (select from (values (2)) v (id) where v.id = s.id);
select sum(n) filter (where id <> 2), max(case when id <> 2 then n end) from number;
select case when a.id is not null then n end from number left join numeric_attribute a using (id);
select n from (select id, 1 / (id - 2) as n from attribute) s join numeric_attribute using (id);
select a.id, n from numeric_attribute a left join (select id, coalesce(sqrt(id), 0) as n from attribute) s using (id);
select a.id, s.id, n from numeric_attribute a full join (select id, id * 2 as n from attribute) s on a.id = s.id;
select n, m from (select id, id * 2 as n from attribute) s, lateral (select n + 1 as m offset 0) l;
update numeric_attribute a set least = n from number s where s.id = a.id returning a.*;
-- Dates and timestamps outside of the other side's range have no partner.
select count(*) from (values (date '5874897-01-01'), ('2020-01-01'), ('infinity')) x (v) join (values (timestamp '2020-01-01'), ('infinity')) y (v) using (v);
select x.v, y.v from (values (date '5874897-01-01'), ('2020-01-01')) x (v) left join (values (timestamptz '2020-01-01'), ('infinity')) y (v) on x.v = y.v;
select v from (values (date '5874897-01-01'), ('2020-01-01')) x (v) where not exists (select from (values (timestamp '2020-01-01'), ('2021-01-01')) y (w) where v = w);
