-- What must come out of the stores and the backup of 1b53b990: 1b53b990-questions.out.
SELECT md5(string_agg(k::text, '|' ORDER BY id)) FROM kinds k;
SELECT count(*), max(later), nextval('counter') >= 110 FROM keyless;
-- Definitions.
SELECT relname, reloptions FROM pg_class WHERE relnamespace = 'public'::regnamespace AND reloptions IS NOT NULL ORDER BY 1;
SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY indexname;
SELECT pubname, tablename, attnames FROM pg_publication_tables ORDER BY 1, 2;
SELECT subname, subenabled, subslotname, subpublications FROM pg_subscription;
-- Large values.
SELECT id, length(body), md5(body), data ->> 'n', length(data ->> 'text'), md5(raw) FROM documents ORDER BY id;
UPDATE documents SET title = 'renamed' WHERE id = 1 RETURNING md5(body);
UPDATE documents SET body = 'short' WHERE id = 2 RETURNING body;
-- Co-located tables: a lookup computes the bucket.
SELECT t, (SELECT name FROM tenants WHERE id = t), (SELECT sum(amount) FROM invoices WHERE tenant = t) FROM generate_series(1, 6) t ORDER BY t;
SELECT number FROM invoices WHERE tenant = 5 AND amount = 52;
SELECT hits FROM visits WHERE site = 'south';
INSERT INTO invoices VALUES (2, 1, 0);
INSERT INTO invoices VALUES (7, 1, 0);
DELETE FROM tenants WHERE id = 3;
SELECT count(*) FROM invoices;
-- Vectors.
SELECT * FROM embeddings ORDER BY half <=> '[3,0,1]' LIMIT 2;
SELECT id, v FROM points ORDER BY v <-> '[7.1,9.2]' LIMIT 3;
INSERT INTO points VALUES (2000, '[7.1,9.2]');
DELETE FROM points WHERE id = 359;
SELECT id FROM points ORDER BY v <-> '[7.1,9.2]' LIMIT 2;
-- Row TTL.
SELECT id FROM tokens ORDER BY id;
SELECT id, items, crdb_internal_expiration > '2500-01-01' FROM carts ORDER BY id;
UPDATE carts SET items = 4 WHERE id = 1;
SELECT id FROM carts ORDER BY crdb_internal_expiration;
-- Keys under a nondeterministic collation.
SELECT name FROM users WHERE name = 'ÉMILE';
SELECT name FROM users WHERE mail = 'ann@example.COM';
INSERT INTO users VALUES ('ann', NULL);
INSERT INTO posts VALUES (3, 'Emile');
DELETE FROM users WHERE name = 'aNN';
SELECT * FROM posts ORDER BY id;
-- The published tables.
SELECT id, state, length(invoice), total FROM orders ORDER BY id;
SELECT (SELECT count(*) FROM outbox), (SELECT count(*) FROM customers);
