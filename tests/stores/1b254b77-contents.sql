-- What the stores and the backup of 1b254b77 hold beside contents.sql: the stored forms of cluster version 10.

-- An ingested table: a load of more than 4 MiB into new storage. Later changes lie above the ingested files.
CREATE TABLE loaded (id int PRIMARY KEY, body text) WITH (autovacuum_enabled = false);
INSERT INTO loaded SELECT n, rpad(n::text, 1000, '.') FROM generate_series(1, 5000) n;
UPDATE loaded SET body = 'changed' WHERE id = 7;
DELETE FROM loaded WHERE id BETWEEN 10 AND 19;

-- A sharded primary key and a sharded secondary index.
CREATE TABLE events (id bigint PRIMARY KEY USING HASH WITH (bucket_count = 4), at timestamp NOT NULL);
CREATE INDEX events_by_time ON events (at) USING HASH WITH (bucket_count = 2);
INSERT INTO events SELECT n, timestamp '2024-01-01' + n * interval '1 minute' FROM generate_series(1, 40) n;

-- Scheduled SQL, and a role with the privileges that this release gave by default. The command changes nothing, whenever it runs.
CREATE EXTENSION pg_cron;
CREATE ROLE scheduler LOGIN;
GRANT USAGE ON SCHEMA cron TO scheduler;
SET ROLE scheduler;
SELECT cron.schedule('yearly', '0 3 1 1 *', 'SELECT 1');
RESET ROLE;

-- A job that has ended, and a paused one.
CREATE INDEX keyless_by_text ON keyless (v);
SELECT cron.schedule('paused', '0 4 1 1 *', 'SELECT 2');
DO $$
BEGIN
    FOR attempt IN 1..300 LOOP
        EXIT WHEN (SELECT count(*) FROM meridian_jobs WHERE job_type = 'SCHEDULED SQL') = 2;
        PERFORM pg_sleep(0.1);
        COMMIT;
    END LOOP;
END $$;
PAUSE JOBS SELECT job_id FROM meridian_jobs WHERE description LIKE 'cron job%paused';

-- A slot with unread changes, which 1b254b77-changes.jsonl lists.
CREATE TABLE orders (id int PRIMARY KEY, state text);
CREATE PUBLICATION feed FOR TABLE orders, events;
INSERT INTO orders VALUES (1, 'new'), (2, 'new');
SELECT pg_create_logical_replication_slot('unread', 'pgoutput');
BEGIN;
UPDATE orders SET state = 'paid' WHERE id = 1;
INSERT INTO events VALUES (41, '2024-02-01');
COMMIT;
DELETE FROM orders WHERE id = 2;
INSERT INTO orders VALUES (3, 'new');

-- Region keys and regional sequences.
CREATE DATABASE regional PRIMARY REGION "eu-west";
\connect regional
CREATE TABLE customers (id serial PRIMARY KEY, name text UNIQUE) WITH (regional_sequences = on) LOCALITY REGIONAL BY ROW;
CREATE TABLE purchases (id int PRIMARY KEY, customer int NOT NULL REFERENCES customers ON DELETE CASCADE)
WITH (region_from = purchases_customer_fkey) LOCALITY REGIONAL BY ROW;
INSERT INTO customers (name) VALUES ('Ann'), ('Ben');
INSERT INTO purchases SELECT n, (SELECT id FROM customers WHERE name = CASE WHEN n < 3 THEN 'Ann' ELSE 'Ben' END) FROM generate_series(1, 4) n;
