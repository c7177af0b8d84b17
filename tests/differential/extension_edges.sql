-- Rare inputs of hstore, intarray, tablefunc and cube.
create extension hstore;
create extension intarray;
create extension tablefunc;
create extension cube;
-- Anonymous records keep the type modifiers of their fields.
create table price (amount numeric(4, 1), code varchar(2));
insert into price values (1, 'a');
select row(1.5::numeric(3, 1), 'a'::char(3)) #= 'f1=>2.77,f2=>b' #= 'f1=>3.33';
select populate_record(row(amount, code), 'f1=>2.77') from price;
select p #= 'amount=>2.77', json_populate_record(p, '{"amount": 2.77}') from (select amount, code from price) p;
select p #= 'code=>abc' from (select amount, code from price) p;
create function changed() returns text language plpgsql as $$ declare r record; begin select amount, code into r from price; r := r #= 'amount=>2.77'; return r #= 'code=>b'; end $$;
select changed();
-- The gist classes of intarray refuse NULL elements.
create table tagged (small int[], big int[], listed int[]);
create index on tagged using gist (small);
create index on tagged using gist (big gist__intbig_ops);
create index on tagged using gin (listed gin__int_ops);
insert into tagged (small) values ('{1,NULL}');
insert into tagged (big) values ('{NULL}');
insert into tagged (listed) values ('{1,NULL}');
update tagged set small = listed;
create index on tagged using gist (listed);
-- Only the first 62 bytes of a category count.
select * from crosstab($$ values ('r', repeat('c', 62) || 'x', 1), ('r', repeat('d', 61) || 'x', 2) $$, $$ values (repeat('c', 62) || 'y'), (repeat('d', 61) || 'y') $$) as t (name text, c int, d int);
select * from crosstab($$ values ('r', 'c', 1) $$, $$ values (repeat('c', 62) || 'x'), (repeat('c', 62) || 'y') $$) as t (name text, c int, d int);
-- The comparisons of cubes are not transitive.
create table shape (id int primary key, box cube);
insert into shape values (1, '(0,1),(1,1)'), (2, '(0),(2)'), (3, '(0,0),(3,0)');
select a.id, b.id, a.box < b.box, a.box >= b.box, cube_cmp(a.box, b.box) from shape a, shape b order by 1, 2;
create index on shape (box);
select id from shape where box < '(0),(2)' order by id;
