-- With low thresholds, these statements take the paths of large loads, updates and joins.
CREATE TABLE item (id int PRIMARY KEY, code int UNIQUE, kind int CHECK (kind < 100), note text, tags int[]);
CREATE INDEX ON item (kind) INCLUDE (note);
CREATE INDEX ON item (upper(note)) WHERE kind > 1;
CREATE INDEX ON item USING gin (tags);

-- A load fails whole, whichever file has the other row.
INSERT INTO item SELECT g, g * 37 % 211, g % 7, 'n' || g % 13, ARRAY[g % 3, g % 5] FROM generate_series(1, 200) g UNION ALL SELECT 3, 900, 0, '', NULL;
INSERT INTO item SELECT g, g * 37 % 211, g % 7, 'n' || g % 13, ARRAY[g % 3, g % 5] FROM generate_series(1, 200) g UNION ALL SELECT 900, 37, 0, '', NULL;
INSERT INTO item SELECT g, g * 37 % 211, g % 7, 'n' || g % 13, ARRAY[g % 3, g % 5] FROM generate_series(1, 200) g UNION ALL SELECT 900, 900, 100, '', NULL;
SELECT count(*), md5(string_agg(t::text, '' ORDER BY id)) FROM item t;

-- The transaction reads and changes what it has loaded, and a savepoint takes the load back.
BEGIN;
SAVEPOINT empty;
INSERT INTO item SELECT g, g * 37 % 211, g % 7, 'n' || g % 13, ARRAY[g % 3, g % 5] FROM generate_series(1, 200) g;
SELECT (SELECT sum(id) FROM item WHERE kind = 3), (SELECT sum(id) FROM item WHERE upper(note) = 'N4' AND kind > 1), (SELECT sum(id) FROM item WHERE tags @> '{4}'), (SELECT sum(id) FROM item WHERE code < 50);
ROLLBACK TO empty;
SELECT count(*), md5(string_agg(t::text, '' ORDER BY id)) FROM item t;
DECLARE early CURSOR FOR SELECT count(*) FROM item;
INSERT INTO item SELECT g, g * 37 % 211, g % 7, 'n' || g % 13, ARRAY[g % 3, g % 5] FROM generate_series(1, 200) g ORDER BY 2;
FETCH early;
CLOSE early;
SAVEPOINT loaded;
INSERT INTO item (id) VALUES (7);
ROLLBACK TO loaded;
INSERT INTO item (id) VALUES (7) ON CONFLICT (id) DO UPDATE SET note = item.note || '!' RETURNING note;
DELETE FROM item WHERE code = 74 RETURNING id;
UPDATE item SET id = 2 WHERE id = 200;
COMMIT;
SELECT count(*), md5(string_agg(t::text, '' ORDER BY id)) FROM item t;
SELECT (SELECT sum(id) FROM item WHERE kind = 3), (SELECT sum(id) FROM item WHERE upper(note) = 'N4' AND kind > 1), (SELECT sum(id) FROM item WHERE tags @> '{4}'), (SELECT sum(id) FROM item WHERE code < 50);

-- An index that was rolled back leaves nothing to the next one.
BEGIN;
CREATE INDEX undone ON item (note, id);
ROLLBACK;
BEGIN;
CREATE INDEX kept ON item ((id + code));
UPDATE item SET code = 500 WHERE id = 9;
SELECT id FROM item WHERE id + code > 380 ORDER BY id;
COMMIT;
DROP INDEX kept;
BEGIN;
CREATE UNIQUE INDEX ON item ((id % 198));
ROLLBACK;

-- Pages.
UPDATE item SET kind = kind + id % 2, tags = tags[2:] || id % 6;
SELECT count(*), md5(string_agg(t::text, '' ORDER BY id)) FROM item t;
SELECT (SELECT sum(id) FROM item WHERE kind = 3), (SELECT sum(id) FROM item WHERE upper(note) = 'N4' AND kind > 1), (SELECT sum(id) FROM item WHERE tags @> '{4}'), (SELECT sum(id) FROM item WHERE code < 50);
UPDATE item SET kind = kind + 100 * (id / 199);
UPDATE item SET kind = 9 / (id - 150);
BEGIN;
UPDATE item SET note = 'n4' WHERE id % 3 > 0;
SELECT (SELECT sum(id) FROM item WHERE kind = 3), (SELECT sum(id) FROM item WHERE upper(note) = 'N4' AND kind > 1), (SELECT sum(id) FROM item WHERE tags @> '{4}'), (SELECT sum(id) FROM item WHERE code < 50);
SAVEPOINT updated;
DELETE FROM item WHERE id > 20;
SELECT (SELECT sum(id) FROM item WHERE kind = 3), (SELECT sum(id) FROM item WHERE upper(note) = 'N4' AND kind > 1), (SELECT sum(id) FROM item WHERE tags @> '{4}'), (SELECT sum(id) FROM item WHERE code < 50);
ROLLBACK TO updated;
COMMIT;
BEGIN;
SAVEPOINT whole;
DELETE FROM item WHERE id % 10 > 0;
INSERT INTO item (id, code) VALUES (151, 151 * 37 % 211);
SELECT (SELECT sum(id) FROM item WHERE kind = 3), (SELECT sum(id) FROM item WHERE upper(note) = 'N4' AND kind > 1), (SELECT sum(id) FROM item WHERE tags @> '{4}'), (SELECT sum(id) FROM item WHERE code < 50);
ROLLBACK TO whole;
COMMIT;
SELECT count(*), md5(string_agg(t::text, '' ORDER BY id)) FROM item t;
SELECT (SELECT sum(id) FROM item WHERE kind = 3), (SELECT sum(id) FROM item WHERE upper(note) = 'N4' AND kind > 1), (SELECT sum(id) FROM item WHERE tags @> '{4}'), (SELECT sum(id) FROM item WHERE code < 50);
CREATE TABLE document AS SELECT g AS id, 0 AS n, repeat('x', 1 + 9000 * (g % 50 / 49)) AS body FROM generate_series(1, 200) g;
UPDATE document SET n = n + 1, body = body || repeat('y', 9000 * (id % 70 / 69));
DELETE FROM document WHERE id % 4 > 0 AND id < 190;
SELECT count(*), md5(string_agg(t::text, '' ORDER BY id)) FROM document t;

-- Exchanges.
ANALYZE item;
SELECT count(*), sum(a.id * b.kind) FROM item a JOIN item b ON a.code = b.id + 1;
SELECT count(*), count(a.id), count(b.id) FROM item a FULL JOIN item b ON a.code::numeric = nullif(b.id, 5) * 1.0;
SELECT count(*) FROM item a WHERE NOT EXISTS (SELECT FROM item b WHERE b.code = a.id::bigint + 20);
SELECT note, avg(code), count(*) FROM item GROUP BY note ORDER BY 3 DESC, 1 LIMIT 4;
SELECT count(*), max(n) FROM (SELECT a.kind, b.kind, count(*) n FROM item a LEFT JOIN item b ON a.code = b.id GROUP BY 1, 2) s;
DELETE FROM item WHERE id > 10;
SELECT (SELECT sum(id) FROM item WHERE kind = 3), (SELECT sum(id) FROM item WHERE upper(note) = 'N4' AND kind > 1), (SELECT sum(id) FROM item WHERE tags @> '{4}'), (SELECT sum(id) FROM item WHERE code < 50);

-- More checks than stay in memory.
CREATE TABLE tree (id int PRIMARY KEY, parent int REFERENCES tree DEFERRABLE, place int UNIQUE DEFERRABLE);
INSERT INTO tree SELECT g, g + 1, g FROM generate_series(1, 100) g;
INSERT INTO tree SELECT g, g % 100 + 1, g FROM generate_series(1, 100) g;
UPDATE tree SET place = 101 - place;
BEGIN;
SET CONSTRAINTS ALL DEFERRED;
UPDATE tree SET parent = parent + 100;
SAVEPOINT orphans;
INSERT INTO tree SELECT g, 1, g FROM generate_series(101, 200) g;
SET CONSTRAINTS ALL IMMEDIATE;
ROLLBACK TO orphans;
INSERT INTO tree SELECT g, 1, g FROM generate_series(101, 200) g WHERE g <> 103;
COMMIT;
SELECT count(*), md5(string_agg(t::text, '' ORDER BY id)) FROM tree t;
