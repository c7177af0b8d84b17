-- What the stores and the backup of 1b53b990 hold beside contents.sql: the stored forms of cluster version 9.

-- Large values: compressed in several chunks, not compressed, replaced and deleted.
CREATE TABLE documents (id int PRIMARY KEY, title text, body text, data jsonb, raw bytea);
INSERT INTO documents (id, title, body) SELECT n, 'document ' || n, repeat('page ' || n || ' ', 40000) FROM generate_series(1, 3) n;
INSERT INTO documents (id, data, raw)
SELECT 4, jsonb_build_object('text', repeat('ab', 6000), 'n', 4), string_agg(decode(md5(n::text), 'hex'), '' ORDER BY n) FROM generate_series(1, 520) n;
UPDATE documents SET body = body || 'end' WHERE id = 2;
DELETE FROM documents WHERE id = 3;

-- Co-located tables.
CREATE TABLE tenants (id int PRIMARY KEY, name text UNIQUE) WITH (colocate_by = id, colocate_buckets = 4);
CREATE TABLE invoices (tenant int REFERENCES tenants ON DELETE CASCADE, number int, amount numeric, PRIMARY KEY (tenant, number))
WITH (colocate_by = tenant, colocate_buckets = 4);
CREATE INDEX invoices_by_amount ON invoices (tenant, amount);
CREATE TABLE visits (site text PRIMARY KEY, hits int) WITH (colocate_by = site);
INSERT INTO tenants SELECT n, 'tenant ' || n FROM generate_series(1, 6) n;
INSERT INTO invoices SELECT t, n, t * 10 + n FROM generate_series(1, 6) t, generate_series(1, 3) n;
INSERT INTO visits VALUES ('north', 1), ('south', 2);

-- Vectors. 2,000 rows are the fewest for which an index has centroids.
CREATE EXTENSION vector;
CREATE TABLE points (id int PRIMARY KEY, v vector(2));
INSERT INTO points SELECT n, ARRAY[n / 50, n % 50]::vector FROM generate_series(0, 1999) n;
CREATE INDEX points_near ON points USING ivfflat (v vector_l2_ops) WITH (lists = 4);
CREATE TABLE embeddings (id int PRIMARY KEY, half halfvec(3), sparse sparsevec(5));
CREATE INDEX embeddings_near ON embeddings USING hnsw (half halfvec_cosine_ops);
INSERT INTO embeddings VALUES (1, '[1,2,3]', '{1:1.5,4:2}/5'), (2, '[3,0,0.5]', '{2:7}/5');

-- Row TTL. No job may delete a row, whenever a test runs.
CREATE TABLE tokens (id int PRIMARY KEY, ends timestamptz) WITH (ttl_expiration_expression = 'ends', ttl_job_cron = '@hourly', ttl_pause = true);
INSERT INTO tokens VALUES (1, '2020-01-01 00:00+00'), (2, NULL);
CREATE TABLE carts (id int PRIMARY KEY, items int) WITH (ttl_expire_after = '500 years', ttl_delete_batch_size = 10);
INSERT INTO carts (id, items) VALUES (1, 3), (2, 5);

-- Keys under a nondeterministic collation.
CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TABLE users (name text COLLATE caseless PRIMARY KEY, mail text COLLATE caseless UNIQUE);
CREATE TABLE posts (id int PRIMARY KEY, author text COLLATE caseless REFERENCES users ON DELETE CASCADE);
INSERT INTO users VALUES ('Ann', 'Ann@Example.com'), ('Émile', 'emile@example.com');
INSERT INTO posts VALUES (1, 'ANN'), (2, 'émile');

-- A subscription that never connects.
CREATE SUBSCRIPTION dormant CONNECTION 'host=publisher.invalid dbname=shop' PUBLICATION shop WITH (connect = false);

-- A slot with unread changes, which 1b53b990-changes.jsonl lists.
CREATE TABLE orders (id int PRIMARY KEY, state text, invoice text);
CREATE TABLE outbox (id int PRIMARY KEY, event text);
CREATE TABLE customers (id int PRIMARY KEY, name text, secret text);
CREATE PUBLICATION feed FOR TABLE orders, outbox, customers (id, name);
INSERT INTO orders VALUES (1, 'new', repeat('line ', 2000)), (2, 'new', NULL);
SELECT pg_create_logical_replication_slot('unread', 'pgoutput');
INSERT INTO customers VALUES (1, 'Ann', 'not published');
BEGIN;
UPDATE orders SET state = 'paid' WHERE id = 1;
INSERT INTO outbox VALUES (1, 'order 1 is paid');
DELETE FROM outbox;
COMMIT;
UPDATE orders SET id = 3 WHERE id = 2;
UPDATE visits SET hits = hits + 1;
DELETE FROM orders WHERE id = 3;
TRUNCATE customers;
ALTER TABLE orders ADD COLUMN total int;
INSERT INTO orders VALUES (4, 'new', NULL, 40);

-- Texts in xml columns. 1b53b990 stores them and cannot read them, so the tests have the expected rows.
CREATE DATABASE markup;
\connect markup
CREATE TABLE converted (id int PRIMARY KEY, v text);
INSERT INTO converted VALUES (1, '<a>one</a>'), (2, 'not < well-formed'), (3, NULL);
ALTER TABLE converted ALTER COLUMN v TYPE xml USING v::xml;
CREATE TABLE extended (id int PRIMARY KEY);
INSERT INTO extended VALUES (1);
ALTER TABLE extended ADD COLUMN x xml DEFAULT 'a'::text::xml;
