-- A small shop, spread over regions: what scripts/cluster loads. Orders are stored with their customers, and products in every region.
create table customers (
    customer_id int primary key,
    name        text not null,
    region      text not null,
    created_at  timestamptz not null default now()
) locality regional by row;
create table products (
    product_id int primary key,
    name       text not null unique,
    price      numeric(10, 2) not null check (price >= 0)
) locality global;
create table orders (
    order_id    bigint primary key,
    customer_id int not null references customers,
    ordered_on  date not null,
    total       numeric(12, 2) not null default 0
) locality regional by row;
create index orders_by_customer on orders (customer_id, ordered_on desc);
create table order_lines (
    order_id   bigint references orders on delete cascade,
    line       int,
    product_id int not null references products,
    quantity   int not null check (quantity > 0),
    primary key (order_id, line)
) locality regional by row;
insert into customers (customer_id, name, region, crdb_region)
    select i, 'Customer ' || i, region, region
    from generate_series(1, 300) i, enum_range(null::crdb_internal_region) regions,
        lateral (select regions[1 + i % cardinality(regions)] as region) home;
insert into products select i, 'Product ' || i, (i * 7 % 100) + 0.99 from generate_series(1, 50) i;
insert into orders (order_id, customer_id, ordered_on, total, crdb_region)
    select o, customer_id, date '2026-01-01' + (o % 300), sum((1 + (o + l) % 5) * price), customers.crdb_region
    from generate_series(1, 1000) o join customers on customer_id = 1 + o % 300, generate_series(1, 3) l, products
    where product_id = 1 + (o * 3 + l) % 50
    group by o, customer_id, customers.crdb_region;
insert into order_lines (order_id, line, product_id, quantity, crdb_region)
    select order_id, l, 1 + (order_id * 3 + l) % 50, 1 + (order_id + l) % 5, crdb_region from orders, generate_series(1, 3) l;
