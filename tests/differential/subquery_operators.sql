-- `op ANY (subquery)` over enough rows for a hash set, with operators that are no equality.
create table nets (net cidr);
insert into nets select ('10.' || g || '.0.0/16')::cidr from generate_series(1, 20) g;
select inet '10.3.4.5' <<= any (select net from nets), inet '10.33.4.5' <<= any (select net from nets);
select inet '10.0.0.0/8' >>= any (select net from nets), inet '11.0.0.0/8' >>= any (select net from nets);
select inet '10.3.0.0/16' = any (select net from nets), inet '10.3.0.1/16' in (select net from nets);
select a from (values (inet '10.3.4.5'), ('11.0.0.1')) v (a) where not a <<= any (select net from nets);
select point '(3.0000001,3)' ~= any (select point(g, g) from generate_series(1, 20) g);
select box '(0,30),(1,31)' >^ any (select box(point(g, g), point(g + 1, g + 1)) from generate_series(1, 20) g);
select box '(0,0),(1,1)' <^ any (select box(point(g, g), point(g + 1, g + 1)) from generate_series(1, 20) g);
create type amount as (n numeric);
select row(3.0)::amount *= any (select row(g)::amount from generate_series(1, 20) g);
select 3::int2 in (select g::int8 from generate_series(1, 20) g), 0.5::float4 in (select g / 2::float8 from generate_series(1, 20) g);
