-- Definitions that f8569f15 stores by name. f8569f15-definitions-changes.sql changes their meaning unless a migration has pinned them.
CREATE SCHEMA shop;
CREATE TYPE shop.mood AS ENUM ('sad', 'glad');
CREATE TYPE shop.place AS (city text, zip int);
CREATE SEQUENCE steps START 40;
CREATE TABLE shop.item (id serial PRIMARY KEY, old_label text, feels shop.mood DEFAULT 'glad', home shop.place, doc jsonb CHECK (doc ->> 'k' <> ''));
CREATE TABLE shop.stock (id int, amount int, kind regclass DEFAULT 'steps');
CREATE UNIQUE INDEX ON shop.stock (id) WHERE kind::oid::text <> 'none';
INSERT INTO shop.item (old_label, home, doc) VALUES ('A', '(Ulm,89073)', '{"k": "x"}'), ('a', '(Bern,3001)', '{"k": "y"}');
INSERT INTO shop.stock VALUES (1, 10), (2, 20);
CREATE VIEW counted AS SELECT lower(old_label) AS g, count(*) FROM shop.item GROUP BY g;
CREATE VIEW whole AS SELECT to_json(stock) ->> 'amount' AS amount FROM shop.stock;
CREATE VIEW pairs AS SELECT ROW(s.*)::text AS pair FROM (SELECT id, amount FROM shop.stock) s;
CREATE VIEW joined AS SELECT id, amount FROM shop.item JOIN shop.stock USING (id) JOIN (VALUES (10), (20)) v (amount) USING (amount);
CREATE VIEW cities AS SELECT (home).city, doc ->> 'k' AS k FROM shop.item WHERE feels = 'glad';
CREATE VIEW start AS SELECT seqstart FROM pg_sequence WHERE seqrelid = 'steps'::regclass;
CREATE VIEW next AS SELECT nextval('steps') < 500 AS is_low;
CREATE VIEW waits AS SELECT extract(epoch FROM interval '-1 2:00:00') AS seconds;
CREATE MATERIALIZED VIEW kept AS SELECT id / 9 AS stock, count(*) FROM shop.stock GROUP BY stock;
CREATE DOMAIN step AS bigint DEFAULT nextval('steps');
CREATE TABLE walk (n step);
ALTER TABLE shop.stock ENABLE ROW LEVEL SECURITY;
CREATE POLICY known ON shop.stock USING (EXISTS (SELECT FROM shop.item WHERE item.id * 10 = amount AND old_label = 'A'));
GRANT USAGE ON SCHEMA shop TO reader;
GRANT SELECT ON shop.stock, shop.item TO reader;
-- This release writes the former names into the views as aliases.
ALTER TABLE shop.item RENAME old_label TO label;
ALTER TABLE shop.item RENAME TO article;
ALTER TABLE shop.article ADD old_label int;
-- This release divides the integer, and later ones the numeric that NULLIF yields.
CREATE TABLE halved (id int PRIMARY KEY);
INSERT INTO halved VALUES (1), (2), (3);
CREATE INDEX halved_odd ON halved (id) WHERE nullif(id, 0.0) / 2 * 2 = id;
