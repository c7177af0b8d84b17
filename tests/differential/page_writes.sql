-- With low thresholds, these updates and deletes write whole pages, and their index entries at the end of the statement.
CREATE TABLE part (id int PRIMARY KEY, code int UNIQUE, kind int CHECK (kind < 50), name text NOT NULL, tags int[], twice int GENERATED ALWAYS AS (kind * 2) STORED);
CREATE INDEX ON part (kind) INCLUDE (name) WHERE kind > 2;
CREATE INDEX ON part (twice DESC, lower(name));
CREATE UNIQUE INDEX part_one_of_a_name ON part (upper(name)) WHERE kind = 40;
CREATE INDEX ON part USING gin (tags);
CREATE VIEW summary AS SELECT count(*), md5(string_agg(p::text, '' ORDER BY id)), (SELECT sum(id) FROM part WHERE kind = 3) AS by_kind,
  (SELECT sum(id) FROM part WHERE twice = 4 AND lower(name) = 'n2') AS by_name, (SELECT sum(id) FROM part WHERE tags @> '{4}') AS by_tag,
  (SELECT sum(id) FROM part WHERE code BETWEEN 40 AND 70) AS by_code FROM part p;
INSERT INTO part SELECT g, g, g % 7, 'n' || g % 5, ARRAY[g % 3, g % 5] FROM generate_series(1, 90) g;

-- Each row takes the unique key that the row before it has given up.
UPDATE part SET code = code - 1;
TABLE summary;

-- Filters that keep all rows, some, a few distant ones and none.
UPDATE part SET kind = kind;
UPDATE part SET kind = (kind + 1) % 7, name = upper(name) WHERE id % 3 > 0;
UPDATE part SET tags = tags || 4 WHERE id < 6 OR id % 40 = 0;
UPDATE part SET tags = NULL WHERE id BETWEEN 20 AND 70 AND name LIKE '%1';
UPDATE part SET kind = 0 WHERE name = 'none';
TABLE summary;

-- Unique keys: with a row that stays, within a page, between pages, a swap, and a partial index.
UPDATE part SET code = CASE id WHEN 60 THEN 85 ELSE code + 1000 END WHERE id < 80;
UPDATE part SET code = CASE id WHEN 61 THEN 1059 ELSE code + 1000 END;
UPDATE part SET code = CASE id WHEN 88 THEN 1019 ELSE code + 1000 END;
UPDATE part SET code = CASE id WHEN 30 THEN 69 WHEN 70 THEN 29 ELSE code + 1000 END;
UPDATE part SET kind = CASE WHEN id IN (35, 80) THEN 40 ELSE kind END;
TABLE summary;
UPDATE part SET code = CASE WHEN id % 4 > 0 THEN code + 1000 END;
UPDATE part SET code = id;
UPDATE part SET kind = CASE WHEN id IN (35, 81) THEN 40 ELSE kind END;
TABLE summary;

-- A violation midway leaves nothing.
UPDATE part SET kind = CASE id WHEN 55 THEN 50 ELSE 3 END;
UPDATE part SET name = nullif('m' || id, 'm77');
DELETE FROM part WHERE 100 / (id - 66) < 1000;
TABLE summary;

-- Savepoints, and pages over the transaction's own writes.
BEGIN;
UPDATE part SET name = 'own' WHERE id = 50;
DELETE FROM part WHERE id = 51;
INSERT INTO part VALUES (200, 200, 3, 'n2', '{4}');
SAVEPOINT before_pages;
UPDATE part SET tags = tags || id % 6, code = -code;
TABLE summary;
SAVEPOINT updated;
UPDATE part SET kind = kind + 50 * (id / 85);
ROLLBACK TO updated;
DELETE FROM part WHERE id % 2 = 0;
TABLE summary;
ROLLBACK TO before_pages;
TABLE summary;
UPDATE part SET code = code + 500 WHERE id > 10;
INSERT INTO part VALUES (201, 45, 3, 'n2');
SAVEPOINT taken;
INSERT INTO part VALUES (202, 545, 3, 'n2');
ROLLBACK TO taken;
COMMIT;
TABLE summary;

-- A cursor keeps its rows, and another session sees none of the pages.
BEGIN ISOLATION LEVEL REPEATABLE READ;
DECLARE early CURSOR FOR SELECT count(*), sum(kind) FROM part;
DELETE FROM part WHERE id > 5;
FETCH early;
-- session: other
TABLE summary;
-- session: main
ROLLBACK;

-- A child's key is checked for each row. Its parent's deletes still find the children.
CREATE TABLE usage (id int PRIMARY KEY, part int REFERENCES part ON DELETE CASCADE, n int);
CREATE INDEX ON usage (part);
INSERT INTO usage SELECT g, g % 40 + 1, 0 FROM generate_series(1, 60) g;
UPDATE usage SET n = n + 1;
UPDATE usage SET part = part + 5;
UPDATE usage SET part = CASE id WHEN 47 THEN 51 ELSE part + 1 END;
DELETE FROM usage WHERE id % 5 = 0;
DELETE FROM part WHERE id % 3 = 0;
SELECT count(*), sum(part), sum(n), (SELECT sum(id) FROM usage WHERE part BETWEEN 10 AND 14) FROM usage;
TABLE summary;

-- Values that are stored apart: kept, replaced, grown, shrunk and deleted.
CREATE TABLE letter (id int PRIMARY KEY, n int, body text);
INSERT INTO letter SELECT g, 0, repeat(md5(g::text), 300 * (g % 4 / 3)) FROM generate_series(1, 11) g;
UPDATE letter SET n = n + 1;
UPDATE letter SET body = CASE id % 3 WHEN 0 THEN 'short' WHEN 1 THEN body || repeat('y', 9000) ELSE body END;
DELETE FROM letter WHERE id % 5 > 1;
SELECT id, n, length(body), md5(body) FROM letter ORDER BY id;

-- Partitions, with rows that stay and rows that move.
CREATE TABLE reading (id int, zone int, n int, PRIMARY KEY (id, zone)) PARTITION BY LIST (zone);
CREATE TABLE reading_0 PARTITION OF reading FOR VALUES IN (0);
CREATE TABLE reading_1 PARTITION OF reading (CHECK (n < 500)) FOR VALUES IN (1, 2);
CREATE INDEX ON reading (n);
INSERT INTO reading SELECT g, g % 3, g FROM generate_series(1, 60) g;
UPDATE reading SET n = n + 100;
UPDATE reading SET n = n + 350;
UPDATE reading_1 SET n = -n WHERE id > 9;
UPDATE reading SET zone = (zone + 1) % 3;
DELETE FROM reading WHERE id % 4 = 0;
SELECT tableoid::regclass::text, count(*), sum(n), (SELECT sum(id) FROM reading WHERE n BETWEEN -130 AND -110) FROM reading GROUP BY 1 ORDER BY 1;

-- Hidden row ids, and a key that descends in an index.
CREATE TABLE heap (a int, b text);
CREATE INDEX ON heap (a DESC);
INSERT INTO heap SELECT g % 20, 'b' FROM generate_series(1, 60) g;
UPDATE heap SET a = a + 1;
DELETE FROM heap WHERE a % 2 = 0;
ALTER TABLE heap ADD noise float8 DEFAULT random();
SELECT count(*), sum(a), count(DISTINCT noise), (SELECT count(*) FROM heap WHERE a = 7) FROM heap;
