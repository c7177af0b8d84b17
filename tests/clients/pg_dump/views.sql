-- Views with syntax whose stored form is not PostgreSQL's. A subscript makes the printer keep the stored text of the whole query.
CREATE TYPE mood AS ENUM ('sad', 'happy');
CREATE TABLE link (id integer PRIMARY KEY, next integer);
INSERT INTO link VALUES (1, 2), (2, 1), (3, 3);
CREATE VIEW framed AS
  SELECT (ARRAY[id])[1] AS id, sum(next) OVER (ORDER BY id ROWS BETWEEN 1 PRECEDING AND 2 FOLLOWING EXCLUDE CURRENT ROW), max(next) OVER w,
    pg_typeof('a')::text
  FROM link WINDOW w AS (ORDER BY id GROUPS 1 PRECEDING EXCLUDE GROUP) ORDER BY 1;
CREATE VIEW walked AS
  WITH RECURSIVE w (a) AS (SELECT 1 UNION ALL SELECT next FROM link, w WHERE id = a) CYCLE a SET seen TO 'Y' DEFAULT 'N' USING path
  SELECT a, seen FROM w;
CREATE VIEW cycled AS
  WITH RECURSIVE w (a) AS (SELECT 1 UNION ALL SELECT next FROM link, w WHERE id = a)
    SEARCH DEPTH FIRST BY a SET rank CYCLE a SET seen TO mood 'sad' DEFAULT 'happy' USING path
  SELECT (ARRAY[a])[1] AS a, w.seen::text FROM w UNION ALL SELECT a, seen FROM walked ORDER BY 1, 2;
CREATE VIEW locked AS SELECT a.id FROM link a JOIN link b USING (id) ORDER BY 1 FOR NO KEY UPDATE OF a FOR KEY SHARE OF b NOWAIT;
CREATE VIEW sourced AS
  SELECT id, m, n, word
  FROM link TABLESAMPLE system (100) REPEATABLE (1 + 1), CAST('happy' AS mood) word,
    ROWS FROM (unnest('{sad}'::mood[]), generate_series(1, 2)) AS r (m, n)
  ORDER BY 1, 3;
CREATE VIEW nested_sets AS SELECT id, next FROM link GROUP BY GROUPING SETS (ROLLUP (id, next), GROUPING SETS ((next), ())) ORDER BY 1, 2;
CREATE EXTENSION citext;
CREATE EXTENSION hstore;
CREATE TABLE tagged (name citext CHECK (name IN ('A', 'B')), tags hstore);
INSERT INTO tagged VALUES ('a', 'k=>1');
CREATE VIEW extended AS
  SELECT (akeys(tags))[1] AS key, tags -> 'k' || '!' AS value, (tags || 'l=>2') @> 'l=>2' AS contains, name = 'A' AS equal, name LIKE 'A%' AS alike,
    name IN ('A', 'C') AS listed, name NOT IN (SELECT 'A'::citext) AS absent, name BETWEEN 'A' AND 'B' AS within, strpos(name, 'A'), skeys
  FROM tagged, skeys(tags);
CREATE VIEW extended_printed AS SELECT name IN (SELECT 'A'::citext) AS present, name = ANY (ARRAY['A'::citext]) AS listed FROM tagged;
