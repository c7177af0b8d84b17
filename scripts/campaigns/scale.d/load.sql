-- A hundredth of TPC-C's rows. The warehouse is column w of every table, the district d, the customer c, the order o, and the item i.
ALTER SYSTEM SET autovacuum = off;
CREATE TABLE item (i int PRIMARY KEY, name text, price numeric(5, 2), data text);
CREATE TABLE warehouse (w int PRIMARY KEY, name text, address text, tax numeric(4, 4), ytd numeric(12, 2)) :parameters;
CREATE TABLE district (w int, d int, name text, address text, tax numeric(4, 4), ytd numeric(12, 2), next_order int, PRIMARY KEY (w, d)) :parameters;
CREATE TABLE customer (
    w int, d int, c int, first_name text, last_name int, address text, discount numeric(4, 4), balance numeric(12, 2), payments int, deliveries int, data text,
    PRIMARY KEY (w, d, c)
) :parameters;
CREATE TABLE history (w int, d int, customer_w int, c int, paid timestamp, amount numeric(6, 2), data text) :parameters;
CREATE TABLE orders (w int, d int, o int, c int, entered timestamp, carrier int, lines int, PRIMARY KEY (w, d, o)) :parameters;
CREATE TABLE new_order (w int, d int, o int, PRIMARY KEY (w, d, o)) :parameters;
CREATE TABLE order_line (
    w int, d int, o int, line int, i int, supplier int, delivered timestamp, quantity int, amount numeric(6, 2), info text, PRIMARY KEY (w, d, o, line)
) :parameters;
CREATE TABLE stock (w int, i int, quantity int, info text, ytd int, orders int, data text, PRIMARY KEY (w, i)) :parameters;
CREATE INDEX customer_by_name ON customer (w, d, last_name, first_name);
CREATE INDEX orders_by_customer ON orders (w, d, c, o);
\if :foreign_keys
ALTER TABLE stock ADD FOREIGN KEY (w) REFERENCES warehouse;
ALTER TABLE district ADD FOREIGN KEY (w) REFERENCES warehouse;
ALTER TABLE history ADD FOREIGN KEY (w, d) REFERENCES district;
ALTER TABLE customer ADD FOREIGN KEY (w, d) REFERENCES district;
ALTER TABLE orders ADD FOREIGN KEY (w, d, c) REFERENCES customer;
ALTER TABLE order_line ADD FOREIGN KEY (w, d, o) REFERENCES orders;
ALTER TABLE new_order ADD FOREIGN KEY (w, d, o) REFERENCES orders;
\endif

INSERT INTO item SELECT i, 'item', 10, md5('item' || i) FROM generate_series(1, 1000) i;
INSERT INTO warehouse SELECT w, 'main', lpad('', 60, 'x'), 0.1, 0 FROM generate_series(1, :warehouses) w;
INSERT INTO stock SELECT w, i, 10 + i % 90, repeat(data, 7), 0, 0, data FROM warehouse, item;
INSERT INTO district SELECT w, d, name, address, tax, 0, 31 FROM warehouse, generate_series(1, 10) d;
INSERT INTO customer
SELECT w, d, c, md5('first' || c), c % 10, lpad('', 100, 'x'), 0.1, 0, 0, 0, repeat(md5('data' || c), 12) FROM district, generate_series(1, 30) c;
INSERT INTO orders SELECT w, d, c, c, now(), NULL, 10 FROM customer;
INSERT INTO new_order SELECT w, d, o FROM orders;
INSERT INTO order_line
SELECT w, d, o, line, 1 + (o * 37 + d * 11 + line * 101) % 1000, w, NULL, 5, 1, lpad('', 24, 'x') FROM orders, generate_series(1, 10) line;
ANALYZE;
