-- What must come out of the stores and the backup of 1b254b77: 1b254b77-questions.out.
SELECT md5(string_agg(k::text, '|' ORDER BY id)) FROM kinds k;
SELECT count(*), max(later), nextval('counter') >= 110 FROM keyless;
-- The ingested table.
SELECT count(*), md5(string_agg(body, '' ORDER BY id)) FROM loaded;
SELECT id, left(body, 7) FROM loaded WHERE id IN (7, 10, 4999) ORDER BY id;
INSERT INTO loaded VALUES (4000, 'again');
INSERT INTO loaded VALUES (10, 'back') RETURNING *;
-- Sharded indexes: a lookup computes the bucket.
SELECT indexdef FROM pg_indexes WHERE tablename = 'events' ORDER BY indexname;
SELECT count(*) FROM generate_series(1, 50) n WHERE (SELECT at FROM events WHERE id = n) IS NOT NULL;
SELECT id FROM events WHERE at = '2024-01-01 00:17';
SELECT id FROM events ORDER BY at DESC LIMIT 3;
INSERT INTO events VALUES (23, '2024-03-01');
-- Schedules.
SELECT jobid, jobname, schedule, command, username FROM cron.job ORDER BY jobid;
-- The published table.
SELECT * FROM orders ORDER BY id;
-- Region keys.
\connect regional
SELECT relname, reloptions FROM pg_class WHERE relnamespace = 'public'::regnamespace AND reloptions IS NOT NULL ORDER BY 1;
SELECT p.id, name, p.crdb_region FROM purchases p JOIN customers c ON c.id = customer ORDER BY 1;
INSERT INTO customers (name) VALUES ('Cy') RETURNING id > 2;
INSERT INTO customers SELECT id, 'twin' FROM customers WHERE name = 'Ben';
INSERT INTO purchases VALUES (5, -1);
ALTER TABLE purchases DISABLE TRIGGER ALL;
INSERT INTO purchases VALUES (6, -1);
ALTER TABLE purchases ENABLE TRIGGER ALL;
DELETE FROM customers WHERE name = 'Ann';
SELECT id FROM purchases ORDER BY id;
