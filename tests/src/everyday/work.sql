-- What a day brings: pieces of ordinary work of an application, an administrator and an analyst, each as they would write it.
--
-- A piece begins with its name and who does it (`--- name | application`), and may have four parts. What is written first, or behind `-- work`, is timed:
--   -- first     once, before everything else of the piece
--   -- before    before each run
--   -- work      the work itself
--   -- after     after each run
-- Behind the name may stand `watched`: work that took several times as long as on PostgreSQL, whose mean is given apart; and `uncompared`: each server has its own answer.
--
-- Statements end with a `;` at the end of a line, and each is sent when the one before it is answered. Besides SQL there are:
--   -- params: 1 | a | \N                              the next statement is prepared, and only run when time is taken
--   fill TABLE with N rows of SELECT …;                COPY of what PostgreSQL answers for the numbers from ${first} to ${last}
--   \connect;                                          a new connection
--   \run PROGRAM …;                                    one of PostgreSQL's programs, connected to the server
-- and in all of them:
--   ${n * 7 % rows}                                    a number that is worked out; `n` is another one in each run
--   ${each 100 ", ": (${i}, 'name')}                   a text a hundred times, with 1, 2, 3 … for `i`, joined by what is quoted
-- Numbers: rows (lines), orders, customers, products, events; many (rows that bulk work writes: all, or a tenth if there are very many); small, terms,
-- thousand (10,000, 5,000 and 1,000; fewer on tiny tables).
--
-- Tables that a piece makes go to the schema `scratch` and are dropped with it. The common ones are left as they were found.

--- tables
create table customer (id int primary key, email text not null unique, name text not null, city text not null, country char(2) not null, segment smallint not null,
  joined date not null, balance numeric(12, 2) not null, settings jsonb not null, note text);
create table product (id int primary key, sku text not null unique, name text not null, category smallint not null, price numeric(10, 2) not null, stock int not null,
  tags text[] not null, description text not null);
create table orders (id int primary key, customer_id int not null, status text not null, placed timestamptz not null, shipped date, total numeric(12, 2) not null,
  channel smallint not null, comment text);
create index orders_customer on orders (customer_id);
create index orders_placed on orders (placed);
create index orders_open on orders (id) where status = 'open';
create table lines (order_id int not null, number smallint not null, product_id int not null, quantity smallint not null, price numeric(10, 2) not null,
  returned boolean not null, note text, primary key (order_id, number));
create index line_product on lines (product_id);
create table event (id bigint primary key, at timestamptz not null, kind text not null, customer_id int, took int not null, payload jsonb not null);
create index event_at on event (at);
fill customer with customers rows of
select g, 'user' || g || '@example.com',
  (array['Ann', 'Ben', 'Carla', 'David', 'Eva', 'Frank', 'Grace', 'Hugo', 'Ida', 'Jan'])[1 + g % 10] || ' ' || initcap(substr(md5(g::text), 1, (4 + g % 6)::int)),
  (array['Berlin', 'Paris', 'Hamburg', 'Lyon', 'Wien', 'Graz', 'Roma', 'Milano', 'Madrid', 'Porto', 'Oslo', 'Bergen'])[1 + least(g * 7919 % 12, g * 104729 % 11)],
  (array['DE', 'FR', 'DE', 'FR', 'AT', 'AT', 'IT', 'IT', 'ES', 'PT', 'NO', 'NO'])[1 + least(g * 7919 % 12, g * 104729 % 11)],
  case when g % 20 = 0 then 3 when g % 5 = 0 then 2 else 1 end, date '2019-01-01' + (g * 7919 % 2000)::int, g * 7919 % 1000000 / 100.0 - 1000,
  jsonb_build_object('theme', (array['light', 'dark'])[1 + g % 2], 'visits', g * 31 % 1000, 'tags', jsonb_build_array('t' || g % 10, 't' || g % 7),
    'address', jsonb_build_object('zip', lpad((g * 7919 % 100000)::text, 5, '0'))),
  case when g % 3 = 0 then repeat(md5(g::text) || ' ', (1 + g % 8)::int) end
from generate_series(${first}::bigint, ${last}) g;
fill product with products rows of
select g, 'P-' || lpad(g::text, 7, '0'), (array['red', 'green', 'heavy', 'light', 'old', 'new'])[1 + g % 6] || ' ' || (array['chair', 'table', 'lamp', 'shelf', 'door'])[1 + g % 5] || ' ' || g,
  1 + least(g * 7919 % 20, g * 104729 % 19), (100 + g * 7919 % 50000) / 100.0, g * 31 % 1000,
  array[(array['wood', 'steel', 'glass', 'paper'])[1 + g % 4], (array['small', 'medium', 'large'])[1 + g % 3]],
  (select string_agg((array['a', 'sturdy', 'piece', 'for', 'kitchen', 'garden', 'and', 'office', 'made', 'by', 'hand', 'with', 'care', 'delivered', 'fast', 'painted'])[(1 + (g * 31 + w * w * 7) % 16)::int], ' ' order by w)
    from generate_series(1, 40) w)
from generate_series(${first}::bigint, ${last}) g;
fill orders with orders rows of
select g, 1 + (g * 7919 % ${customers}) * (g * 7919 % ${customers}) / ${customers},
  case when g > ${orders * 95 / 100} then 'open' when g % 40 = 0 then 'cancelled' when g % 40 < 3 then 'returned' else 'done' end,
  timestamptz '2023-01-01 00:00:00+00' + (g * 63072000 / ${orders}) * interval '1 second',
  case when g <= ${orders * 95 / 100} then date '2023-01-01' + (g * 730 / ${orders} + g % 5)::int end,
  (500 + g * 7919 % 100000) / 100.0, 1 + g % 3, case when g % 10 = 0 then 'please ring ' || md5(g::text) end
from generate_series(${first}::bigint, ${last}) g;
fill lines with rows rows of
select (g - 1) / 4 + 1, (g - 1) % 4 + 1, 1 + (g * 7919 % ${products}) * (g * 7919 % ${products}) / ${products}, 1 + least(g * 7919 % 10, g * 104729 % 13),
  (100 + g * 31 % 20000) / 100.0, g % 33 = 0, case when g % 20 = 0 then 'wrapped as a gift, ' || md5(g::text) end
from generate_series(${first}::bigint, ${last}) g;
fill event with events rows of
select g, timestamptz '2024-10-01 00:00:00+00' + (g * 7776000 / ${events}) * interval '1 second', (array['view', 'view', 'view', 'click', 'view', 'search', 'login', 'view', 'order', 'error'])[1 + g * 7919 % 10],
  case when g % 7 > 0 then 1 + g * 104729 % ${customers} end, (g * 7919 % 997) * (g * 7919 % 997) / 997,
  jsonb_build_object('page', '/p/' || g * 31 % 500, 'agent', (array['mobile', 'desktop', 'bot'])[1 + least(g % 3, g % 5)], 'bytes', g * 7919 % 100000)
from generate_series(${first}::bigint, ${last}) g;
alter table orders add foreign key (customer_id) references customer not valid;
alter table lines add foreign key (order_id) references orders not valid;
alter table lines add foreign key (product_id) references product not valid;
vacuum analyze;

--- say hello | application
select 1;

--- connect, and ask the first question | application
\connect;
select name from customer where id = ${n * 7919 % customers + 1};

--- read a row by its key | application
select * from customer where id = ${n * 7919 % customers + 1};

--- read a row by its key, prepared | application
-- params: ${n * 7919 % customers + 1}
select id, email, name, city, country, segment, joined, balance from customer where id = $1;

--- read a row by EXECUTE | application
-- first
prepare customer_of (int) as select id, email, name, city, country, segment, joined, balance from customer where id = $1;
-- work
execute customer_of (${n * 7919 % customers + 1});

--- find a customer by address | application
select id, name from customer where email = 'user${n * 7919 % customers + 1}@example.com';

--- newest orders of a customer | application
-- params: ${n * 7919 % customers + 1}
select id, placed, status, total from orders where customer_id = $1 order by placed desc, id desc limit 20;

--- an order with lines, products and customer | application
-- params: ${n * 7919 % orders + 1}
select o.id, o.placed, c.name, l.number, p.sku, p.name, l.quantity, l.price from orders o join customer c on c.id = o.customer_id join lines l on l.order_id = o.id join product p on p.id = l.product_id where o.id = $1 order by l.number;

--- the same as text, as an ORM writes it | application
select o.id as o_id, o.placed as o_placed, o.total as o_total, o.status as o_status, c.id as c_id, c.name as c_name, c.email as c_email, l.number as l_number, l.quantity as l_quantity,
  l.price as l_price, p.id as p_id, p.sku as p_sku, p.name as p_name, p.price as p_price
from orders o left outer join customer c on c.id = o.customer_id left outer join lines l on l.order_id = o.id left outer join product p on p.id = l.product_id
where o.id in (${n * 7919 % orders + 1}, ${n * 104729 % orders + 1}) order by o.id, l.number;

--- a page of a list by its offset | application
select id, placed, status, total from orders order by id desc limit 50 offset ${orders / 10};

--- a page of a list behind the last key | application
select id, placed, status, total from orders where id > ${n * 7919 % orders} order by id limit 50;

--- a page of a list with a join | application
select o.id, o.total, c.name from orders o join customer c on c.id = o.customer_id order by o.id limit 10 offset 40;

--- a page of a list through two relations | application
select id, took from event where customer_id in (select customer_id from orders where status <> 'open' and customer_id in (select id from customer where name ilike '%%'))
order by id limit 10;

--- newest reading of each of 100 devices | application
-- first
create table reading (id int primary key, device int not null, at timestamptz not null, value int not null);
fill reading with many rows of select g, g % 100, timestamptz '2024-01-01 00:00:00+00' + g * interval '1 second', g % 777 from generate_series(${first}::bigint, ${last}) g;
create index on reading (device, at);
analyze reading;
-- work
select d, r.at, r.value from generate_series(0, 99) d, lateral (select at, value from reading where device = d order by at desc limit 1) r order by d;

--- how many pages are there | application
select count(*) from orders where customer_id = ${n * 7919 % customers + 1} and status <> 'cancelled';

--- is there an open order | application
select exists (select 1 from orders where customer_id = ${n * 7919 % customers + 1} and status = 'open');

--- a hundred rows by a list of keys | application
select id, name, price from product where id in (${each 100 ", ": ${(n + i) * 7919 % products + 1}}) order by id;

--- a thousand rows by an array of keys | application
select count(*), sum(total) from orders where id = any ('{${each thousand ",": ${(n + i) * 7919 % orders + 1}}}');

--- a WHERE of 5,000 conditions | application, watched
select count(*), max(total) from orders where ${each terms " or ": id = ${i * 7919 % orders + 1}};

--- twenty rows one by one in a transaction | application
begin;
select name, price from product where id = ${n * 31 % products + 1};
select name, price from product where id = ${n * 37 % products + 1};
select name, price from product where id = ${n * 41 % products + 1};
select name, price from product where id = ${n * 43 % products + 1};
select name, price from product where id = ${n * 47 % products + 1};
select name, price from product where id = ${n * 53 % products + 1};
select name, price from product where id = ${n * 59 % products + 1};
select name, price from product where id = ${n * 61 % products + 1};
select name, price from product where id = ${n * 67 % products + 1};
select name, price from product where id = ${n * 71 % products + 1};
select name, price from product where id = ${n * 73 % products + 1};
select name, price from product where id = ${n * 79 % products + 1};
select name, price from product where id = ${n * 83 % products + 1};
select name, price from product where id = ${n * 89 % products + 1};
select name, price from product where id = ${n * 97 % products + 1};
select name, price from product where id = ${n * 101 % products + 1};
select name, price from product where id = ${n * 103 % products + 1};
select name, price from product where id = ${n * 107 % products + 1};
select name, price from product where id = ${n * 109 % products + 1};
select name, price from product where id = ${n * 113 % products + 1};
commit;

--- a start page of five figures | application
select (select count(*) from orders where status = 'open'), (select max(placed) from orders), (select count(*) from event where at >= timestamptz '2024-12-29 12:00:00+00'),
  (select sum(total) from orders where placed >= timestamptz '2024-12-30 00:00:00+00'), (select count(*) from product where stock < 10);

--- last order of each of fifty customers | application
select c.id, c.name, o.id, o.total from customer c left join lateral (select id, total from orders where customer_id = c.id order by placed desc, id desc limit 1) o on true
where c.id between ${n * 31 % customers} and ${n * 31 % customers + 49} order by c.id;

--- search in names | application
select id, name from customer where name ilike '%${n % 10}a%' order by name, id limit 20;

--- complete what somebody types | application
select email from customer where email like 'user${n % 9 + 1}%' order by email limit 10;

--- products with a tag | application
select id, name from product where tags @> array['steel', 'large'] order by price, id limit 20;

--- full text without an index | application
select id, name from product where to_tsvector('english', description) @@ plainto_tsquery('english', 'sturdy gardens') order by id limit 20;

--- full text with an index | application
-- first
create table article (id int primary key, body text not null);
fill article with products rows of
select g, (select string_agg((array['river', 'stone', 'garden', 'winter', 'engine', 'market', 'window', 'music'])[(1 + (g * 31 + w * w * 7) % 8)::int] || case when g % 500 = w then ' lighthouse' else '' end, ' ' order by w) from generate_series(1, 60) w)
from generate_series(${first}::bigint, ${last}) g;
create index on article using gin (to_tsvector('english', body));
analyze article;
-- work
select id from article where to_tsvector('english', body) @@ to_tsquery('english', 'lighthouses & winter') order by id limit 20;

--- a setting inside of JSON | application
select settings ->> 'theme', settings #>> '{address,zip}' from customer where id = ${n * 7919 % customers + 1};

--- JSON that contains something, with an index | application
-- first
create table document (id int primary key, body jsonb not null);
fill document with many rows of
select g, jsonb_build_object('owner', g * 7919 % 1000, 'state', (array['new', 'read', 'kept'])[1 + g % 3], 'labels', jsonb_build_array('l' || g % 100, 'l' || g % 37))
from generate_series(${first}::bigint, ${last}) g;
create index on document using gin (body jsonb_path_ops);
analyze document;
-- work
select count(*) from document where body @> '{"owner": ${n * 31 % 1000}}';

--- change a value inside of JSON | application
-- first
create table profile (id int primary key, body jsonb not null);
fill profile with thousand rows of
select g, jsonb_build_object('theme', 'light', 'visits', g, 'address', jsonb_build_object('zip', g)) from generate_series(${first}::bigint, ${last}) g;
-- work
update profile set body = jsonb_set(body, '{address,zip}', '"${n}"') where id = ${n * 7919 % thousand + 1};

--- insert a row with a serial key | application, watched
-- first
create table visit (id serial primary key, customer_id int not null, page text not null, at timestamptz not null default now());
-- work
insert into visit (customer_id, page) values (${n * 7919 % customers + 1}, '/p/${n}') returning id;

--- insert a row with a serial key, prepared | application, watched
-- first
create table visit (id bigserial primary key, customer_id int not null, page text not null, at timestamptz not null default now());
-- work
-- params: ${n * 7919 % customers + 1} | /p/${n}
insert into visit (customer_id, page) values ($1, $2) returning id;

--- insert a row with a random key | application
-- first
create table token (id uuid primary key default gen_random_uuid(), customer_id int not null, at timestamptz not null default now());
create index on token (customer_id);
-- work
insert into token (customer_id) values (${n * 7919 % customers + 1});

--- insert a row with two foreign keys and three indexes | application
-- first
create table review (customer_id int references customer, product_id int references product, n int, stars smallint not null check (stars between 1 and 5), body text, primary key (n));
create index on review (product_id);
create index on review (customer_id);
-- work
insert into review values (${n * 7919 % customers + 1}, ${n * 31 % products + 1}, ${n}, ${n % 5 + 1}, 'as it should be, number ${n}');

--- insert a hundred rows in one statement | application
-- first
create table reading (sensor int, at int, value numeric(8, 2) not null, primary key (sensor, at));
-- work
insert into reading values ${each 100 ", ": (${i}, ${n}, ${i * 31 % 1000}.5)};

--- insert a thousand rows in one statement | application
-- first
create table reading (sensor int, at int, value numeric(8, 2) not null, primary key (sensor, at));
-- work
insert into reading values ${each thousand ", ": (${i}, ${n}, ${i * 31 % 1000}.5)};

--- update a row by its key | application
-- first
create table account (id int primary key, owner text not null, balance numeric(12, 2) not null, version int not null default 0);
fill account with small rows of select g, 'owner ' || g, 1000, 0 from generate_series(${first}::bigint, ${last}) g;
-- work
update account set balance = balance + 1.5 where id = ${n * 7919 % small + 1};

--- update a row if nobody else did, prepared | application
-- first
create table account (id int primary key, owner text not null, balance numeric(12, 2) not null, version int not null default 0);
fill account with small rows of select g, 'owner ' || g, 1000, 0 from generate_series(${first}::bigint, ${last}) g;
-- work
-- params: 12.50 | ${n * 7919 % small + 1} | 0
update account set balance = balance + $1, version = version + 1 where id = $2 and version = $3 returning balance;

--- insert or update a row | application
-- first
create table counter (name text primary key, n bigint not null);
-- work
insert into counter values ('page ${n * 7919 % 50}', 1) on conflict (name) do update set n = counter.n + excluded.n returning n;

--- insert or update a thousand rows, half of them there | application
-- first
create table price (id int primary key, amount numeric(10, 2) not null, changed int not null);
-- before
delete from price where id % 2 = ${n % 2};
-- work
insert into price values ${each thousand ", ": (${i}, ${i * 31 % 500}.25, ${n})} on conflict (id) do update set amount = excluded.amount, changed = excluded.changed;

--- delete a row by its key | application
-- first
create table cart (id int primary key, customer_id int not null, body text);
create index on cart (customer_id);
-- before
insert into cart values (${n}, ${n % 100}, 'three things');
-- work
delete from cart where id = ${n};

--- place an order | application
-- first
create table stock (id int primary key, left_over int not null);
fill stock with products rows of select g, 1000000 from generate_series(${first}::bigint, ${last}) g;
create table purchase (id serial primary key, customer_id int not null references customer, at timestamptz not null default now(), total numeric(12, 2));
create table item (purchase_id int references purchase, number int, product_id int not null references product, quantity int not null, primary key (purchase_id, number));
-- work
begin;
select left_over from stock where id in (${n % products + 1}, ${(n + 3) % products + 1}, ${(n + 7) % products + 1}) order by id for update;
insert into purchase (customer_id, total) values (${n * 7919 % customers + 1}, 99.5) returning id;
insert into item values (currval('purchase_id_seq'), 1, ${n % products + 1}, 1), (currval('purchase_id_seq'), 2, ${(n + 3) % products + 1}, 2), (currval('purchase_id_seq'), 3, ${(n + 7) % products + 1}, 1);
update stock set left_over = left_over - 1 where id in (${n % products + 1}, ${(n + 3) % products + 1}, ${(n + 7) % products + 1});
commit;

--- move money | application
-- first
create table account (id int primary key, balance bigint not null check (balance >= 0));
create table transfer (id serial primary key, source int not null references account, target int not null references account, amount bigint not null);
fill account with small rows of select g, 1000000 from generate_series(${first}::bigint, ${last}) g;
-- work
begin;
update account set balance = balance - 5 where id = ${n * 7919 % (small / 2) + 1};
update account set balance = balance + 5 where id = ${n * 7919 % (small / 2) + small / 2 + 1};
insert into transfer (source, target, amount) values (${n * 7919 % (small / 2) + 1}, ${n * 7919 % (small / 2) + small / 2 + 1}, 5);
commit;

--- a step that may fail, in a savepoint | application
-- first
create table label (name text primary key);
insert into label values ('taken');
-- work
begin;
savepoint step;
insert into label values ('taken') on conflict do nothing;
release savepoint step;
savepoint step;
insert into label values ('name ${n}');
rollback to savepoint step;
insert into label values ('other name ${n}');
commit;

--- take the next job of a queue | application
-- first
create table job (id int primary key, state text not null, body text not null);
create index on job (id) where state = 'waiting';
fill job with small rows of select g, 'waiting', 'job ' || g from generate_series(${first}::bigint, ${last}) g;
analyze job;
-- work
update job set state = 'taken' where id = (select id from job where state = 'waiting' order by id for update skip locked limit 1) returning id, body;

--- nextval, one after the other | application, watched
-- first
create sequence ticket;
-- work
select nextval('ticket');

--- a thousand numbers of a sequence at once | application, watched
-- first
create sequence ticket;
-- work
select max(nextval('ticket')) from generate_series(1, 1000);

--- read a large result through a cursor | application
begin;
declare long cursor for select id, status, total from orders order by id;
fetch 500 from long;
fetch 500 from long;
fetch 500 from long;
close long;
commit;

--- a temporary table for a selection | application
create temporary table chosen (id int primary key);
insert into chosen select id from customer where id % 50 = ${n % 50};
select count(*), sum(balance) from customer join chosen using (id);
drop table chosen;

--- settings of a transaction | application
begin;
set local statement_timeout = '30s';
set local application_name = 'worker ${n % 7}';
select current_setting('statement_timeout');
commit;

--- tree of a discussion | application
-- first
create table post (id int primary key, parent int, body text not null);
create index on post (parent);
fill post with small rows of select g, case when g > 20 then g / 3 end, 'post ' || g from generate_series(${first}::bigint, ${last}) g;
analyze post;
-- work
with recursive thread (id, parent, depth) as (select id, parent, 0 from post where id = ${n % 20 + 1}
  union all select p.id, p.parent, t.depth + 1 from thread t join post p on p.parent = t.id)
select count(*), max(depth) from thread;

--- count(*) of all rows | analyst, watched
select count(*) from lines;

--- ten groups over all rows | analyst, watched
select quantity, count(*), sum(price) from lines group by quantity order by quantity;

--- string_agg over a twentieth of a table | analyst, watched
select length(string_agg(kind || ':' || took, ', ')) from event where id % 20 = 3;

--- join with a filter on both sides | analyst, watched
select count(*), sum(o.total) from orders o join customer c on c.id = o.customer_id where c.segment = 3 and o.status = 'returned';

--- join and group | analyst, watched
select c.country, count(*), sum(o.total) from orders o join customer c on c.id = o.customer_id group by c.country order by c.country;

--- the first hundred of an order without an index | analyst, watched
select order_id, number, price from lines order by price desc, order_id, number limit 100;

--- correlated subquery | analyst, watched
select count(*) from customer c where id <= ${customers / 10} and balance > (select sum(total) from orders where customer_id = c.id);

--- count with a filter | analyst
select count(*) from lines where returned and price > 150;

--- several counts in one pass | analyst
select count(*), count(*) filter (where returned), count(note), avg(price), max(price), min(price) from lines;

--- revenue by month | analyst
select date_trunc('month', placed) as month, count(*), sum(total) from orders group by 1 order by 1;

--- revenue by month and channel, as a pivot | analyst
select extract(year from placed) as year, extract(month from placed) as month, sum(case when channel = 1 then total else 0 end) as shop, sum(case when channel = 2 then total else 0 end) as web,
  sum(case when channel = 3 then total else 0 end) as phone from orders group by 1, 2 order by 1, 2;

--- many groups | analyst
select count(*), max(n), max(s) from (select customer_id, count(*) as n, sum(total) as s from orders group by customer_id) t;

--- groups of a text column with HAVING | analyst
select city, count(*), avg(balance) from customer group by city having count(*) > 3 order by count(*) desc, city;

--- subtotals | analyst
select country, segment, count(*), sum(balance) from customer group by rollup (country, segment) order by country nulls last, segment nulls last;

--- distinct values | analyst
select distinct city, country from customer order by city, country;

--- count of distinct values | analyst
select count(distinct customer_id), count(distinct date_trunc('day', placed)) from orders;

--- median and quartiles | analyst
select percentile_cont(array[0.25, 0.5, 0.75]) within group (order by took) from event;

--- best-selling products | analyst
select p.name, sum(l.quantity) as sold, sum(l.quantity * l.price) as revenue from lines l join product p on p.id = l.product_id group by p.id, p.name order by revenue desc, p.id limit 10;

--- revenue by category and country | analyst
select p.category, c.country, sum(l.quantity * l.price) as revenue from lines l join orders o on o.id = l.order_id join customer c on c.id = o.customer_id join product p on p.id = l.product_id
where o.placed >= timestamptz '2024-06-01 00:00:00+00' group by p.category, c.country order by p.category, c.country;

--- customers without orders this year | analyst
select count(*), min(c.id) from customer c where not exists (select 1 from orders o where o.customer_id = c.id and o.placed >= timestamptz '2024-01-01 00:00:00+00');

--- customers who bought a product of a category | analyst
select count(*) from customer where id in (select o.customer_id from orders o join lines l on l.order_id = o.id join product p on p.id = l.product_id where p.category = 7);

--- orders above the mean of their channel | analyst
select count(*) from orders o join (select channel, avg(total) as mean from orders group by channel) m on m.channel = o.channel where o.total > m.mean;

--- largest order of each customer | analyst
select count(*), sum(total) from (select distinct on (customer_id) customer_id, total from orders order by customer_id, total desc, id) t;

--- first three orders of each customer | analyst
select n, count(*), sum(total) from (select total, row_number() over (partition by customer_id order by placed, id) as n from orders) t where n <= 3 group by n order by n;

--- running total by day | analyst
select day, revenue, sum(revenue) over (order by day) as so_far, revenue - lag(revenue) over (order by day) as more
from (select placed::date as day, sum(total) as revenue from orders group by 1) t order by day;

--- moving average over seven days | analyst
select day, avg(n) over (order by day rows between 6 preceding and current row) from (select at::date as day, count(*) as n from event group by 1) t order by day;

--- days without sales are there, too | analyst
select d::date, coalesce(sum(o.total), 0) from generate_series(date '2024-01-01', date '2024-12-31', interval '1 day') d left join orders o on o.placed >= d and o.placed < d + interval '1 day' and o.status = 'returned'
group by d order by d;

--- a month of orders by index | analyst
select count(*), sum(total) from orders where placed >= timestamptz '2024-03-01 00:00:00+00' and placed < timestamptz '2024-04-01 00:00:00+00';

--- an hour of events, all columns | analyst
select * from event where at >= timestamptz '2024-11-05 10:00:00+00' and at < timestamptz '2024-11-05 11:00:00+00' order by at, id;

--- group by what JSON has | analyst
select payload ->> 'agent' as agent, count(*), sum((payload ->> 'bytes')::bigint) from event group by 1 order by 1;

--- slowest kinds of events | analyst
select kind, count(*), avg(took), max(took), stddev(took)::numeric(12, 4) from event where customer_id is not null group by kind order by avg(took) desc, kind;

--- histogram | analyst
select width_bucket(took, 0, 1000, 20) as bucket, count(*) from event group by bucket order by bucket;

--- text that matches a pattern | analyst
select count(*) from lines where note like '%as a gift%ab%';

--- regular expression over all names | analyst
select count(*) from customer where name ~* '^(ann|eva) [a-f]+[0-9]';

--- cut and put together texts | analyst
select split_part(email, '@', 2) as host, max(length(upper(name) || ' / ' || replace(city, 'r', 'R'))), count(*) from customer group by 1 order by 1;

--- sort all rows | analyst
select count(*), max(price) from (select price from lines order by price, quantity, order_id offset 1) t;

--- sort wide rows | analyst
select id, name, settings, note from customer order by city, name, id offset ${customers * 9 / 10};

--- union of two tables | analyst
select what, count(*) from (select 'order' as what, customer_id from orders union all select 'event', customer_id from event) t group by what order by what;

--- what one has and the other has not | analyst
select count(*) from (select customer_id from orders where status = 'returned' except select customer_id from orders where status = 'open') t;

--- products bought together | analyst
select a.product_id, b.product_id, count(*) from lines a join lines b on b.order_id = a.order_id and b.product_id > a.product_id where a.order_id <= ${orders / 10} group by 1, 2 order by 3 desc, 1, 2 limit 10;

--- a common table expression that is used twice | analyst
with month as (select date_trunc('month', placed) as month, sum(total) as revenue from orders group by 1)
select a.month, a.revenue, a.revenue - b.revenue from month a left join month b on b.month = a.month - interval '1 month' order by a.month;

--- compare two sides with a full join | analyst
select count(*), count(o.customer_id), count(e.customer_id) from (select customer_id from orders where channel = 2 group by 1) o full join (select customer_id from event where kind = 'order' group by 1) e on e.customer_id = o.customer_id;

--- first and last event of each customer | analyst
select count(*), max(last - first) from (select customer_id, min(at) as first, max(at) as last from event where customer_id is not null group by customer_id) t;

--- the smallest and the largest by index | analyst
select min(placed), max(placed) from orders;

--- arrays and JSON from rows | analyst
select length(jsonb_agg(jsonb_build_object('id', id, 'total', total))::text), cardinality(array_agg(id)) from orders where status = 'open';

--- COPY of a query to a file | analyst
copy (select o.id, o.placed, c.email, o.total from orders o join customer c on c.id = o.customer_id where o.placed >= timestamptz '2024-10-01 00:00:00+00') to stdout with (format csv, header);

--- CREATE INDEX on the largest table | administrator, watched
create index line_price on lines (price);
-- after
drop index line_price;

--- ADD CONSTRAINT … CHECK | administrator, watched
alter table lines add constraint line_quantity check (quantity > 0);
-- after
alter table lines drop constraint line_quantity;

--- ADD CHECK after an update | administrator
-- first
create table entry (id int primary key, amount int not null, note text);
fill entry with many rows of select g, g % 777, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- before
update entry set amount = amount + 1;
-- work
alter table entry add constraint entry_amount check (amount > 0);
-- after
alter table entry drop constraint entry_amount;

--- correlated subquery on a new table | analyst
-- first
create table entry (id int primary key, account int not null, amount int not null);
fill entry with many rows of select g, g % 1000, g % 777 from generate_series(${first}::bigint, ${last}) g;
create index on entry (account);
-- work
select count(*) from customer c where c.balance > (select max(amount) from entry e where e.account = c.id);

--- ADD FOREIGN KEY to a table that is full | administrator
alter table event add constraint event_customer foreign key (customer_id) references customer;
-- after
alter table event drop constraint event_customer;

--- INSERT … SELECT with a serial key and a unique column | administrator, watched
-- first
create table imported (id serial primary key, code text not null unique, name text not null, amount int not null);
-- work
insert into imported (code, name, amount) select 'c' || g::bigint * 7919 % 1000003 || '-' || g, 'row number ' || g, g % 1000 from generate_series(${n * many + 1}, ${(n + 1) * many}) g;

--- INSERT … SELECT of twice as many with a foreign key | administrator, watched
-- first
create table imported (id serial primary key, product_id int not null references product, amount int not null);
-- work
insert into imported (product_id, amount) select g % ${products} + 1, g % 1000 from generate_series(1, ${many * 2}) g;

--- INSERT … SELECT from another table | administrator
-- first
create table copied (like orders);
-- before
truncate copied;
-- work
insert into copied select * from orders where id <= ${many / 4};

--- COPY of rows from a file | administrator
-- first
create table loaded (id int primary key, name text not null, at timestamptz not null, amount numeric(10, 2));
-- before
truncate loaded;
-- work
fill loaded with many rows of select g, 'name ' || md5(g::text), timestamptz '2024-01-01 00:00:00+00' + g * interval '1 minute', g % 10000 / 100.0 from generate_series(${first}::bigint, ${last}) g;

--- COPY of a table to a file | administrator
copy lines to stdout;

--- CREATE TABLE AS | administrator
create table summary as select o.id, o.customer_id, o.total, c.country from orders o join customer c on c.id = o.customer_id;
-- after
drop table summary;

--- DELETE of a tenth | administrator, watched
-- first
create table entry (id int primary key, account int not null, amount int not null, note text);
create index on entry (account);
fill entry with many rows of select g, g % 1000, g % 777, md5(g::text) from generate_series(${first}::bigint, ${last}) g where g % 10 > 0;
-- before
fill entry with ${many / 10} rows of select g * 10, g % 1000, g % 777, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
delete from entry where id % 10 = 0;

--- DELETE of all rows | administrator, watched
-- first
create table entry (id int primary key, account int not null, amount int not null, note text);
create index on entry (account);
-- before
fill entry with many rows of select g, g % 1000, g % 777, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
delete from entry;

--- DELETE of what is old, by index | administrator
-- first
create table log (id int primary key, at timestamptz not null, body text not null);
create index on log (at);
-- before
truncate log;
fill log with many rows of select g, timestamptz '2024-01-01 00:00:00+00' + g * interval '1 minute', md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
delete from log where at < timestamptz '2024-01-01 00:00:00+00' + ${many / 20} * interval '1 minute';

--- move old rows to an archive | administrator
-- first
create table log (id int primary key, at timestamptz not null, body text not null);
create table archive (like log);
-- before
truncate log, archive;
fill log with many rows of select g, timestamptz '2024-01-01 00:00:00+00' + g * interval '1 minute', md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
with old as (delete from log where id <= ${many / 10} returning *) insert into archive select * from old;

--- UPDATE of a tenth | administrator, watched
-- first
create table entry (id int primary key, account int not null, amount int not null, note text);
fill entry with many rows of select g, g % 1000, g % 777, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
update entry set amount = amount + 1 where id % 10 = ${n % 10};

--- UPDATE of all rows, with an index | administrator, watched
-- first
create table entry (id int primary key, account int not null, amount int not null, note text);
create index on entry (amount);
fill entry with many rows of select g, g % 1000, g % 777, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
update entry set amount = amount + 1;

--- UPDATE of all rows, without an index | administrator, watched
-- first
create table entry (id int primary key, account int not null, amount int not null, note text);
fill entry with many rows of select g, g % 1000, g % 777, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
update entry set note = 'changed ' || id;

--- UPDATE from another table | administrator
-- first
create table entry (id int primary key, customer_id int not null, country text);
fill entry with many rows of select g, 1 + g % ${customers}, null from generate_series(${first}::bigint, ${last}) g;
-- work
update entry e set country = c.country from customer c where c.id = e.customer_id and e.id % 10 = ${n % 10};

--- MERGE of a delivery | administrator
-- first
create table store (id int primary key, amount int not null);
create table delivery (id int primary key, amount int not null);
fill store with ${many / 2} rows of select g, 1 from generate_series(${first}::bigint, ${last}) g;
fill delivery with ${many / 10} rows of select g * 7, 2 from generate_series(${first}::bigint, ${last}) g;
-- work
merge into store s using delivery d on d.id = s.id when matched then update set amount = s.amount + d.amount when not matched then insert values (d.id, d.amount);

--- ALTER COLUMN TYPE | administrator, watched
-- first
create table entry (id int primary key, account int not null, amount int not null, note text);
fill entry with many rows of select g, g % 1000, g % 777, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
alter table entry alter column amount type bigint;
-- after
alter table entry alter column amount type int;

--- ADD COLUMN with a default | administrator
-- first
create table entry (id int primary key, amount int not null, note text);
fill entry with many rows of select g, g % 777, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
alter table entry add column state text not null default 'new';
-- after
alter table entry drop column state;

--- ADD COLUMN, fill it, SET NOT NULL | administrator
-- first
create table entry (id int primary key, amount int not null, note text);
fill entry with many rows of select g, g % 777, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
alter table entry add column doubled bigint;
update entry set doubled = amount * 2;
alter table entry alter column doubled set not null;
-- after
alter table entry drop column doubled;

--- ADD PRIMARY KEY | administrator
-- first
create table entry (id int not null, amount int not null, note text);
fill entry with many rows of select g, g % 777, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
alter table entry add constraint entry_key primary key (id);
-- after
alter table entry drop constraint entry_key;

--- CREATE UNIQUE INDEX on texts | administrator
-- first
create table entry (id int primary key, code text not null);
fill entry with many rows of select g, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
create unique index entry_code on entry (code);
-- after
drop index entry_code;

--- CREATE INDEX CONCURRENTLY on two columns | administrator
create index concurrently orders_status on orders (status, placed);
-- after
drop index orders_status;

--- partial index on an expression | administrator
create index customer_lower on customer (lower(name)) where segment > 1;
-- after
drop index customer_lower;

--- a table with constraints | administrator
create table invoice (id bigint generated always as identity primary key, customer_id int not null references customer on delete cascade, number text not null unique,
  amount numeric(12, 2) not null check (amount > 0), state text not null default 'new', made timestamptz not null default now());
create index on invoice (customer_id);
comment on table invoice is 'what customers have to pay';
-- after
drop table invoice;

--- a migration of ten steps in a transaction | administrator
begin;
create table team (id serial primary key, name varchar(100) not null);
create table member (id serial primary key, team_id int not null references team, email text not null);
create unique index member_email on member (email);
alter table team add column made timestamptz not null default now();
alter table member add column role text;
update member set role = 'user' where role is null;
alter table member alter column role set default 'user';
alter table member alter column role set not null;
create view team_size as select team_id, count(*) as size from member group by team_id;
commit;
-- after
drop view team_size;
drop table member, team;

--- TRUNCATE | administrator
-- first
create table entry (id int primary key, note text);
-- before
fill entry with thousand rows of select g, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
truncate entry;

--- DROP TABLE | administrator
-- before
create table entry (id int primary key, note text);
fill entry with thousand rows of select g, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- work
drop table entry;

--- refresh a materialized view | administrator
-- first
create materialized view revenue as select customer_id, count(*) as orders, sum(total) as total from orders group by customer_id;
-- work
refresh materialized view revenue;

--- load a partitioned table | administrator
-- first
create table measure (id int not null, at date not null, value int not null, primary key (id, at)) partition by range (at);
create table measure_1 partition of measure for values from ('2024-01-01') to ('2024-04-01');
create table measure_2 partition of measure for values from ('2024-04-01') to ('2024-07-01');
create table measure_3 partition of measure for values from ('2024-07-01') to ('2024-10-01');
create table measure_4 partition of measure for values from ('2024-10-01') to ('2025-01-01');
-- before
truncate measure;
-- work
fill measure with ${many / 2} rows of select g, date '2024-01-01' + (g % 366)::int, g % 100 from generate_series(${first}::bigint, ${last}) g;

--- ask one partition | analyst
-- first
create table measure (id int not null, at date not null, value int not null, primary key (id, at)) partition by range (at);
create table measure_1 partition of measure for values from ('2024-01-01') to ('2024-04-01');
create table measure_2 partition of measure for values from ('2024-04-01') to ('2024-07-01');
create table measure_3 partition of measure for values from ('2024-07-01') to ('2025-01-01');
fill measure with ${many / 2} rows of select g, date '2024-01-01' + (g % 366)::int, g % 100 from generate_series(${first}::bigint, ${last}) g;
analyze measure;
-- work
select count(*), sum(value) from measure where at between date '2024-04-10' and date '2024-04-19';

--- ANALYZE of a table | administrator
analyze orders;

--- VACUUM after changes | administrator
-- first
create table entry (id int primary key, amount int not null, note text);
fill entry with many rows of select g, g % 777, md5(g::text) from generate_series(${first}::bigint, ${last}) g;
-- before
update entry set amount = amount + 1 where id % 20 = 0;
-- work
vacuum entry;

--- EXPLAIN of a join | administrator, uncompared
explain (costs off) select p.name, sum(l.quantity) from lines l join product p on p.id = l.product_id join orders o on o.id = l.order_id where o.placed > timestamptz '2024-06-01 00:00:00+00' group by p.name;

--- list tables, as psql does | administrator
select n.nspname, c.relname, c.relkind, pg_catalog.pg_get_userbyid(c.relowner) from pg_catalog.pg_class c left join pg_catalog.pg_namespace n on n.oid = c.relnamespace
where c.relkind in ('r', 'p', 'v', 'm', 'S', 'f', '') and n.nspname <> 'pg_catalog' and n.nspname !~ '^pg_toast' and n.nspname <> 'information_schema' and pg_catalog.pg_table_is_visible(c.oid) order by 1, 2;

--- describe a table, as psql does | administrator
select a.attname, pg_catalog.format_type(a.atttypid, a.atttypmod), (select pg_catalog.pg_get_expr(d.adbin, d.adrelid, true) from pg_catalog.pg_attrdef d where d.adrelid = a.attrelid and d.adnum = a.attnum and a.atthasdef), a.attnotnull
from pg_catalog.pg_attribute a where a.attrelid = 'orders'::regclass and a.attnum > 0 and not a.attisdropped order by a.attnum;
select c2.relname, i.indisprimary, i.indisunique, pg_catalog.pg_get_indexdef(i.indexrelid, 0, true) from pg_catalog.pg_class c, pg_catalog.pg_class c2, pg_catalog.pg_index i
where c.oid = 'orders'::regclass and c.oid = i.indrelid and i.indexrelid = c2.oid order by i.indisprimary desc, c2.relname;
select conname, pg_catalog.pg_get_constraintdef(r.oid, true) from pg_catalog.pg_constraint r where r.conrelid = 'orders'::regclass and r.contype = 'f' order by 1;

--- columns of all tables, as an ORM asks | administrator
select table_name, column_name, data_type, is_nullable, column_default from information_schema.columns where table_schema = 'public' order by table_name, ordinal_position;

--- who is connected | administrator
select count(*) > 0 from pg_stat_activity where state = 'active';

--- sizes of tables | administrator
select bool_and(pg_total_relation_size(c.oid) > 0) from pg_class c where c.relname in ('customer', 'orders', 'lines', 'event') and c.relkind = 'r';

--- give rights and take them back | administrator
create role auditor_${n};
grant select on customer, orders to auditor_${n};
revoke select on customer, orders from auditor_${n};
drop role auditor_${n};

--- dump the schema | administrator
\run pg_dump --schema-only --no-owner --schema public;

--- dump the data of a table | administrator
\run pg_dump --data-only --table public.orders;

--- a script of many small statements | administrator
-- first
create table setting (name text primary key, value text not null);
-- before
truncate setting;
-- work
insert into setting values ('a', '1');
insert into setting values ('b', '2');
insert into setting values ('c', '3');
insert into setting values ('d', '4');
insert into setting values ('e', '5');
update setting set value = value || '0' where name in ('a', 'b');
delete from setting where name = 'c';
select * from setting order by name;
