-- With low thresholds, these joins and groups are repartitioned by a hash of their keys. Equal keys must meet, however they are spelt.
CREATE EXTENSION citext;
CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TABLE l (id int PRIMARY KEY, i int4, n numeric, f float8, c char(4), t text, ci citext, folded text COLLATE any_case, span interval, day date, list numeric[], doc jsonb);
CREATE TABLE r (id int PRIMARY KEY, i int8, n numeric, f float4, c char(7), t varchar, ci citext, folded text COLLATE any_case, span interval, day timestamp, list numeric[], doc jsonb);
INSERT INTO l SELECT g, nullif(g % 23 - 5, 3), g % 17 * 1.0, CASE g % 9 WHEN 0 THEN 'NaN' WHEN 1 THEN '-0'::float8 ELSE g % 9 * 0.5 END, 'c' || g % 11, nullif('t' || g % 13, 't2'),
  'Key' || g % 12, 'Name' || g % 14, g % 8 * interval '1 day', date '2024-01-01' + g % 15, ARRAY[g % 6 * 1.0, NULL], jsonb_build_object('a', g % 7 * 1.0) FROM generate_series(1, 80) g;
INSERT INTO r SELECT g, nullif(g % 29 - 9, 4), g % 19 * 1.00, CASE g % 7 WHEN 0 THEN 'NaN' WHEN 1 THEN 0::float8 ELSE g % 7 * 0.5 END, 'c' || g % 9 || ' ', nullif('t' || g % 16, 't3'),
  'KEY' || g % 15, 'nAME' || g % 10, g % 10 * interval '24 hours', date '2024-01-01' + g % 12, ARRAY[g % 8 * 1.00, NULL], jsonb_build_object('a', g % 9 * 1.00) FROM generate_series(1, 75) g;
ANALYZE l, r;

-- Keys of each type.
SELECT count(*), sum(l.id * r.id) FROM l JOIN r USING (i);
SELECT count(*), sum(l.id * r.id) FROM l JOIN r ON l.i::int2 = r.i;
SELECT count(*), sum(l.id * r.id) FROM l JOIN r USING (n);
SELECT count(*), sum(l.id * r.id) FROM l JOIN r ON l.i = r.n;
SELECT count(*), sum(l.id * r.id) FROM l JOIN r USING (f);
SELECT count(*), sum(l.id * r.id) FROM l JOIN r ON l.c = r.c;
SELECT count(*), sum(l.id * r.id) FROM l JOIN r ON l.t = r.t;
SELECT count(*), sum(l.id * r.id) FROM l JOIN r USING (ci);
SELECT count(*), sum(l.id * r.id) FROM l JOIN r USING (folded);
SELECT count(*), sum(l.id * r.id) FROM l JOIN r USING (span);
SELECT count(*), sum(l.id * r.id) FROM l JOIN r ON l.day = r.day;
SELECT count(*), sum(l.id * r.id) FROM l JOIN r USING (list);
SELECT count(*), sum(l.id * r.id) FROM l JOIN r USING (doc);
SELECT count(*), sum(l.id * r.id) FROM l JOIN r ON l.ci = r.ci AND l.i % 2 = r.i % 2 AND l.id < r.id;
SELECT count(*), sum(l.id * r.id) FROM l JOIN r ON l.id = r.i;

-- Kinds of joins, with NULL keys on both sides.
SELECT count(*), count(r.id), sum(l.id) FROM l LEFT JOIN r USING (i);
SELECT count(*), count(r.id), sum(l.id) FROM l LEFT JOIN r ON l.t = r.t AND l.id > r.id + 30;
SELECT count(*), count(l.id), sum(r.id) FROM l RIGHT JOIN r USING (i);
SELECT count(*), count(l.id), count(r.id) FROM l FULL JOIN r ON l.t = r.t;
SELECT count(*), sum(id) FROM l WHERE EXISTS (SELECT FROM r WHERE r.t = l.t);
SELECT count(*), sum(id) FROM l WHERE NOT EXISTS (SELECT FROM r WHERE r.i = l.i);
SELECT count(*), sum(id) FROM l WHERE NOT EXISTS (SELECT FROM r WHERE r.folded = l.folded AND r.id > l.id);
SELECT count(*), sum(id) FROM l WHERE t NOT IN (SELECT t FROM r);
SELECT count(*), sum(id) FROM l WHERE t NOT IN (SELECT t FROM r WHERE t > 't4');
SELECT count(*), sum(l.id * r.id) FROM l JOIN r ON l.i IS NOT DISTINCT FROM r.i;
SELECT count(*), count(r.id) FROM l LEFT JOIN r ON l.i = r.i AND r.id % 100 = 99;
SELECT count(*), sum(other.id) FROM l JOIN r USING (i) JOIN l other ON other.n = r.n;
SELECT count(*), count(other.id) FROM l LEFT JOIN r USING (i) LEFT JOIN l other ON other.i = r.i;
SELECT l.id, r.id FROM l JOIN r USING (n) ORDER BY l.id + r.id DESC, 1 LIMIT 3;
SELECT DISTINCT l.id % 4, r.id % 3 FROM l JOIN r USING (ci);
SELECT sum(100 / (l.id - r.id - 17)) FROM l JOIN r USING (n);

-- Groups below a top-N sort or another aggregate. Each group is whole before HAVING tests it.
SELECT i, count(*), sum(id) FROM l GROUP BY i ORDER BY 2, 3 DESC LIMIT 3;
SELECT t, count(*), avg(id) FROM l GROUP BY t HAVING count(*) > 6 ORDER BY t NULLS FIRST LIMIT 3;
SELECT count(*), max(members) FROM (SELECT count(*) AS members FROM r GROUP BY i HAVING count(*) < 3) s;
SELECT count(*), max(members) FROM (SELECT count(*) AS members FROM l GROUP BY round(n, id % 3)) s;
SELECT count(*), max(members) FROM (SELECT count(*) AS members FROM l GROUP BY CASE WHEN id % 2 = 0 THEN upper(folded) ELSE folded END) s;
SELECT count(*), max(members) FROM (SELECT count(*) AS members FROM l GROUP BY CASE WHEN id % 5 = 0 THEN upper(ci::text)::citext ELSE ci END) s;
SELECT count(*), max(members) FROM (SELECT count(*) AS members FROM l GROUP BY f * (id % 2 * 2 - 1)) s;
SELECT r.t, count(*), count(DISTINCT l.id) FROM l JOIN r USING (i) GROUP BY r.t HAVING sum(l.id) > 300 ORDER BY 2 DESC, 1 LIMIT 2 OFFSET 1;
SELECT r.i, count(*) FROM l LEFT JOIN r USING (i) GROUP BY r.i ORDER BY r.i NULLS FIRST LIMIT 2;
SELECT count(*) FROM (SELECT FROM l WHERE id % 100 = 99 GROUP BY i) s;

-- The transaction's own writes.
BEGIN;
UPDATE l SET i = 19 WHERE id IN (2, 40);
DELETE FROM r WHERE id = 70;
INSERT INTO r (id, i) VALUES (100, 19), (0, NULL);
SELECT count(*), count(r.id), sum(l.id * r.id) FROM l LEFT JOIN r USING (i);
UPDATE r SET i = i + 1;
SELECT i, count(*) FROM l JOIN r USING (i) GROUP BY i ORDER BY 2 DESC, 1 LIMIT 3;
ROLLBACK;
