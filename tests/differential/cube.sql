-- The extensions cube and earthdistance.
select '1'::cube;
select cube(1);
select earth();
select point '(0,0)' <@> point '(1,1)';
create extension earthdistance;
create extension cube;

-- Text and binary forms.
select c::cube from unnest(array['1', '1,2', ' ( 1 , -2.5e3 ) ', '()', '(),()', '(1,2),(1,2)', '[(3,1),(.5,2.)]', '(inf),(-Infinity)', 'NaN', '(nan),(nan)', '-0']) c;
select cube_send('1,2'), cube_send('(1),(2)'), cube('(1,2)'), array['(1),(2)'::cube];
select ''::cube;
select '(1'::cube;
select '1,(2)'::cube;
select '[(1)]'::cube;
select '(1,2),(3)'::cube;
select '1e'::cube;
select '1e999'::cube;
select cube_dim((repeat('0,', 99) || '0')::cube);
select (repeat('0,', 100) || '0')::cube;

-- Constructors.
select cube(1), cube(2, 1), cube(1, 1), cube(array[1, 2]), cube(array[1, 2], array[3, 2]), cube('{}'::float8[]), cube(cube(1, 2), 3), cube(cube(1), 3, 4);
select cube(array[1, null]);
select cube(array[1], array[1, 2]);
select cube(array_fill(0, array[101]));
select cube(cube(array_fill(0, array[100])), 1);
select cube_subset('(1,2,3),(4,2,6)', array[3, 1, 1]), cube_subset('(1,2,3),(4,2,6)', array[2]);
select cube_subset('1,2', array[3]);

-- Functions and operators.
create table boxes (id int primary key, c cube);
insert into boxes values (1, '0'), (2, '1,1'), (3, '(0,0),(2,2)'), (4, '(3,1),(1,4)'), (5, '(-1,-1,-1),(1,1,1)'), (6, '(5,5,0)'), (7, '(2,2),(0,0)'), (8, '()');
select id, cube_dim(c), cube_is_point(c), cube_size(c), cube_ll_coord(c, 1), cube_ur_coord(c, 3), c ~> 2, c ~> -3, c ~> 9,
  cube_enlarge(c, 1, 3), cube_enlarge(c, -1.25, 3) from boxes order by id;
select a.id, b.id, a.c = b.c, a.c < b.c, a.c @> b.c, a.c <@ b.c, a.c && b.c, a.c <-> b.c, a.c <#> b.c, a.c <=> b.c, cube_union(a.c, b.c), cube_inter(a.c, b.c)
  from boxes a, boxes b order by 1, 2;
select n, '(3,1),(1,4)'::cube -> n, '7,8'::cube -> n from generate_series(1, 4) n order by n;
select '7,8'::cube -> 5;
select '7,8'::cube ~> 0;
select id from boxes order by c, id;
select count(distinct c) from boxes;
select id from boxes order by c <-> '4,4', id limit 3;
create unique index on boxes (c);
create index boxes_order on boxes (c);
create index boxes_search on boxes using gist (c);
select id, c from boxes where c = '(0,2),(2,0)' order by id;
select id from boxes where c && '(2,2),(3,3)' order by id;
create table rooms (c cube, exclude using gist (c with &&));
insert into rooms values ('(0,0),(1,1)'), ('(2,2),(3,3)');
insert into rooms values ('0.5,0.5');
drop table rooms;

-- earthdistance
create extension earthdistance;
select typtype, typbasetype::regtype::text from pg_type where typname = 'earth';
select conname, pg_get_constraintdef(oid) from pg_constraint where contypid = 'earth'::regtype order by 1;
create table places (name text, latitude float8, longitude float8, location earth);
insert into places values ('Oslo', 59.91, 10.75), ('Lima', -12.05, -77.04), ('Bergen', 60.39, 5.32), ('Pole', 90, 0), ('Suva', -18.14, 178.44);
update places set location = ll_to_earth(latitude, longitude);
create index places_near on places using gist (ll_to_earth(latitude, longitude));
select name, location, latitude(location), longitude(location), pg_typeof(location)::text, pg_typeof(ll_to_earth(0, 0))::text from places order by name;
select a.name, b.name, earth_distance(a.location, b.location), point(a.longitude, a.latitude) <@> point(b.longitude, b.latitude)
  from places a, places b order by 1, 2;
select name from places where earth_box(ll_to_earth(60, 10), 400000) @> ll_to_earth(latitude, longitude) order by name;
select earth(), x, sec_to_gc(x), gc_to_sec(x) from unnest('{-1,0,1000,1e7,3e7,NaN}'::float8[]) x order by x;
select '(0,6378168)'::earth, latitude('(0,0,-6378169)');
select '(1),(2)'::earth;
select '(6378168,0,0,0)'::earth;
select latitude(cube(1));
insert into places (location) values (cube(1));
select ll_to_earth('NaN', 0);
select ll_to_earth(0, 'Infinity');
drop type earth;
drop extension cube;
drop extension earthdistance;
drop extension cube cascade;
select * from places order by name;
select indexname from pg_indexes where tablename in ('places', 'boxes');
select count(*) from pg_extension where extname in ('cube', 'earthdistance');
drop table places, boxes;

-- An application's own objects of the same names, with and without the extensions.
create table cube (side int);
create type earth as enum ('clay', 'sand');
create function latitude(earth) returns text language sql return 'own ' || $1;
create function earth() returns int language sql return 3;
create view own_names as select row(2)::cube as c, latitude('clay'), earth();
select * from own_names;
create extension cube;
create schema geo;
create extension earthdistance schema geo cascade;
select * from own_names;
select row(2)::cube, '1,2'::geo.cube, 'sand'::earth, latitude('clay'::earth), earth(), geo.earth(), pg_typeof('6378168'::geo.cube)::text;
drop schema geo;
drop schema geo cascade;
select * from own_names;
drop view own_names;
drop function earth(), latitude(earth);
drop table cube;
drop type earth;
